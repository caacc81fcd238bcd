# shellcheck shell=bash
# scripts/prove proxy [--short]
#
# Runs holdfast proxy before three nodes with TLS and users. It checks the messages for a wrong start, malformed and oversized
# requests, large replies, subscribers, the reuse of links, the reload of password and certificate authority, and the
# replies without a majority. `scripts/chaos proxied` and `scripts/prove middlewares` inject the other faults.
# With an old Redis it moves in and back, and stops each side.
#
# Then it measures pages (a GET and a SETEX of 16 KB) beside haproxy, and its memory with 1,000 clients. It fails
# below 0.8 of haproxy's rate, and from 50 MiB on while the clients take turns.
#
#   --short  leaves out the measurements and the outage
#
# These ports of 127.0.0.1 must be free: those of cluster-configs/three-node.yaml plus 14000, and 20379 to 20383.
# Exit codes: 0 passed, 1 failed, 64 wrong arguments.

case ${1:-} in
    '') need haproxy redis-tools ;;
    --short) ;;
    *) wrong "unknown argument '$1'" ;;
esac
need redis-server openssl
launch "$@"
