#!/usr/bin/env bash
# scripts/prove sockets [--short] [--sockets N] [--old DIRECTORY]
#
# Runs the server of docs/guides/sockets.md on a cluster of four nodes with three replicas and with
# users. Its sockets (default: 5,000) must survive rotations, refreshes and a killed leader, and
# close within the guide's bound after a logout. Also tries SESSION ALIVE at each port, in each role.
#
#   --short   24 sockets, a looser bound for busy machines, and no loss of the quorum
#   --old     only tries the command on a cluster in which all nodes but one run these programs
#
# HOLDFAST_PYTHON names a Python with another version of websockets than Debian's.
# Exit codes: 0 all passed, 1 something failed, 2 wrong arguments.

set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
case "${1:-}" in -h | --help) usage "$0"; exit 0 ;; esac

need python3 python3-websockets
need_current_binaries
ulimit -n "$(ulimit -Hn)"
export HOLDFAST_BIN=$BIN PYTHONPATH=$ROOT/scripts PYTHONDONTWRITEBYTECODE=1
exec "${HOLDFAST_PYTHON:-/usr/bin/python3}" "$ROOT/Tests/EndToEnd/sockets/main.py" "$@"
