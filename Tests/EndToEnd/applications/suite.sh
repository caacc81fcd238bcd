# shellcheck shell=bash
# scripts/prove applications
#
# Runs Django and the phones example on one cluster, twice, as two applications with equal subjects and key names. The
# first is moved into its application while it runs. Then nodes are killed, one application fills its share of the memory,
# and the cluster is restored from a backup. Takes about two minutes.
# It needs root, for a network of its own.
#
# HOLDFAST_BIN names a directory with holdfastd and holdfast.
# Exit codes: 0 passed, 1 something failed (the logs are kept).

need_pypi 'Django>=5.2,<6' gunicorn redis 'requests>=2,<3'
launch --apart
