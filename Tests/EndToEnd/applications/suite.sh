# shellcheck shell=bash
# scripts/prove applications
#
# Runs Django and the phones example on one cluster, twice, as two applications with equal subjects and key names. The
# cluster begins with release 0.2.0, and is upgraded node by node. Then nodes are killed, one application fills its share of
# the memory, and the cluster is restored from a backup. Takes about two minutes, after the first build of that release.
# It needs root, for a network of its own.
#
# HOLDFAST_BIN names a directory with holdfastd and holdfast, and HOLDFAST_RELEASED_BIN one with the release's holdfastd.
# Exit codes: 0 passed, 1 something failed (the logs are kept).

need_pypi 'Django>=5.2,<6' gunicorn redis 'requests>=2,<3'
released=$(HOLDFAST_RELEASE=e0f48ce released_programs)
launch --apart "$released"
