# shellcheck shell=bash
# scripts/prove tutorial [PAGE...]
#
# Runs the 'console' blocks of docs/guides/tutorial.md and of the guides to sessions, or those of the
# given pages, on 'holdfast dev' with free ports. Compares each reply with the one on the page.
#
# Exit codes: 0 all replies match, 1 something failed.

need curl redis-tools
# The tutorial is last, because it kills a node.
[ $# -gt 0 ] || set -- "$ROOT"/docs/guides/{sessions,theft,sockets,gateway,introspection,tutorial}.md
launch "$@"
