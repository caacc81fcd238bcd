#!/usr/bin/env bash
# scripts/prove tutorial [PAGE...]
#
# Runs the 'console' blocks of docs/guides/tutorial.md and of the guides to sessions, or those of the
# given pages, on 'holdfast dev' with free ports. Compares each reply with the one on the page.
#
# Exit codes: 0 all replies match, 1 something failed.

set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
case "${1:-}" in -h | --help) usage "$0"; exit 0 ;; esac

need curl python3 redis-tools
need_current_binaries
# The tutorial is last, because it kills a node.
[ $# -gt 0 ] || set -- "$ROOT"/docs/guides/{sessions,theft,sockets,gateway,introspection,tutorial}.md
PATH=$(realpath "$BIN"):$PATH
exec /usr/bin/python3 "$ROOT/Tests/EndToEnd/tutorial/main.py" "$@"
