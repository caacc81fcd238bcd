# shellcheck shell=bash
# scripts/prove defaults [--short] [CHECK...]
#
# Tries clusters for which nothing was configured, with clients at other addresses: access, a first start that is killed at a
# hundred moments (--short: five), the limit of memory, erasure, the tool, invitations, the doctor, and twenty
# restores after the loss of all nodes (--short: two).
# It needs root, for a network of its own.
#
# HOLDFAST_BIN names a directory with holdfastd and holdfast. With HOLDFAST_RELEASED_BIN, those of the last release, it also
# upgrades clusters that a new default would harm.
# Exit codes: 0 passed, 1 something failed (the logs are kept).

need nftables
launch --apart "$@"
