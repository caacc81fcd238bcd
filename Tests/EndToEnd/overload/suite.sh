# shellcheck shell=bash
# scripts/prove overload [--seed N] [--seconds N] [--only TEXT]
#
# Sends the most expensive requests within the limits to three nodes with `max-memory: 256MiB` and a limited address
# space: each line of Tests/CommandsTests/expensive.txt alone, in pipelines from three connections, as often as fits in a
# transaction, and in a script. Then crowds of clients, most with TLS, that idle, subscribe, or do not read; then random
# requests of the same kinds, from several clients at once. Before all that, other nodes get the largest transactions
# beside saves that keep their logs full.
#
# It fails if a node ends, if there is an election, if a node's resident memory reaches nine tenths of twice the limit, or if
# a turn of a reactor counts more than 150 million steps of work, about 50 ms. Uncounted work shows as a turn with more than
# 250 ms of processor time. It needs an optimized build.
#
#   --seed N      repeats the random requests (default: 1)
#   --seconds N   how long they run, and the first phase too (default: 60)
#   --only TEXT   sends only the lines that begin with TEXT, and no crowds; 'rewrites' runs only the first phase
#
# These ports of 127.0.0.1 must be free: those of cluster-configs/three-node.yaml plus 20000.
# Exit codes: 0 passed, 1 failed, 2 wrong arguments.

launch "$BIN" "$@"
