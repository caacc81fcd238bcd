# shellcheck shell=bash
# scripts/prove saves [--nodes 1|3] [--seconds N]
#
# 50 workers save sessions of 2 to 30 KB (800 a second), and then of 100 to 300 KB (80 a second), in a store of 435 MiB.
# Another client makes ten small writes a second. Each load runs without a limit, and with `max-memory: 512MiB`.
#
# It fails at any error, or if the limit costs over a tenth of the rate, triples the median of the small writes, or lets a
# node need twice the limit. It needs an optimized build and a quiet machine.
#
# Exit codes: 0 passed, 1 failed, 2 wrong arguments.

launch "$@"
