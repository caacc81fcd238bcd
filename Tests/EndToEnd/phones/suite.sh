# shellcheck shell=bash
# scripts/prove phones [--short] [--refreshes N]
#
# Runs the examples of docs/guides/phones.md, and then HoldfastTokens and backend.py against three nodes
# under the default policy. One phone has DPoP, and one has not. Each has two processes that share a storage.
#
# - Lost and overlapping logins must leave one session, and a thief must be out once the owner uses its next id.
# - A logout must outlast a late step-up and a maintenance page; a new password must end a login in flight.
# - No phone may be logged out while its processes are stopped and resumed at random, also for longer than the
#   grace period. Every tenth reply is lost, and each node is killed. This runs again with a grace period of one
#   second, until each phone has stored N pairs (default: 10,000).
#
# Takes up to 25 minutes on two cores.
#
#   --short   only the grace period of one second: 15 pairs, two long pauses, and fewer thieves
#
# Exit codes: 0 all passed, 1 something failed, 2 wrong arguments.

need_toolchain
need curl python3-cryptography redis-tools
launch "$@"
