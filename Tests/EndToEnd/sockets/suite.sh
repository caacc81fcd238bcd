# shellcheck shell=bash
# scripts/prove sockets [--short] [--sockets N]
#
# Runs the server of docs/guides/sockets.md on a cluster of four nodes with three replicas and with
# users. Its sockets (default: 5,000) must survive rotations, refreshes and a killed leader, and
# close within the guide's bound after a logout. Also tries SESSION ALIVE at each port, in each role.
#
#   --short   24 sockets, a looser bound for busy machines, and no loss of the quorum
#
# HOLDFAST_PYTHON names a Python with another version of websockets than Debian's.
# Exit codes: 0 all passed, 1 something failed, 2 wrong arguments.

need python3-websockets
ulimit -n "$(ulimit -Hn)"
PYTHON=${HOLDFAST_PYTHON:-$PYTHON} launch "$@"
