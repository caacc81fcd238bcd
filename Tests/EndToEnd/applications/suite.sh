#!/usr/bin/env bash
# scripts/prove applications
#
# Runs Django and the phones example on one cluster, twice, as two applications with equal subjects and key names. The
# cluster begins with release 0.2.0, and is upgraded node by node. Then nodes are killed, one application fills its share of
# the memory, and the cluster is restored from a backup. Takes about two minutes, after the first build of that release.
# It needs root, for a network of its own.
#
# HOLDFAST_BIN names a directory with holdfastd and holdfast, and HOLDFAST_RELEASED_BIN one with the release's holdfastd.
# Exit codes: 0 passed, 1 something failed (the logs are kept).

set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
case "${1:-}" in -h | --help) usage "$0"; exit 0 ;; esac

need iproute2 python3-venv
tools=$BUILD_DIR/applications
[ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
"$tools/bin/pip" install --quiet 'Django>=5.2,<6' gunicorn redis 'requests>=2,<3' >&2 \
    || die "could not install the Python packages"
need_current_binaries
released=$(HOLDFAST_RELEASE=e0f48ce released_programs)
BIN=$(realpath "$BIN")
export HOLDFAST_BIN=$BIN PATH=$tools/bin:$PATH PYTHONPATH=$ROOT/scripts PYTHONDONTWRITEBYTECODE=1
exec unshare --net --mount sh "$ROOT/Tests/EndToEnd/applications/apart" "$released"
