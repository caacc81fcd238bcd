# shellcheck shell=bash
# scripts/prove phones [--short] [--refreshes N]
#
# Runs HoldfastTokens and backend.py of docs/guides/phones.md against three nodes, for a phone
# with DPoP and one without. Each has two processes that share a storage. They are stopped and
# resumed at random, also for longer than the grace period; every tenth reply is lost, and each node
# is killed once. Each phone must stay logged in until it has stored N pairs (default: 10,000). Then
# it steps up and logs out, and a copied token must be caught. A logout must outlast a late step-up and
# a maintenance page, and a change of the password must end a login in flight. Takes up to 20 minutes on two cores.
#
#   --short   15 pairs, two long pauses, no killed node, and nothing after the copied token
#
# Exit codes: 0 all passed, 1 something failed, 2 wrong arguments.

need_toolchain
need python3-cryptography
launch "$@"
