# shellcheck shell=bash
# scripts/prove aging [--months N]
#
# Ages three nodes with `max-memory: 256MiB` through a year, by restarting them each month with later clocks. Each month
# has a flood of guests with devices, rotations, logouts, sessions that grow or shrink, a crash and a backup.
#
# It fails if a node's resident memory reaches twice the limit, if a write is refused while live data is below 70 % of the
# limit, if an ended session is valid, or if an old id no longer ends its session. It needs an optimized build.
#
# Exit codes: 0 passed, 1 failed, 2 wrong arguments.

need gcc libc6-dev
cc -shared -fPIC -O2 -o "$TOOLS/clock.so" "$ROOT/Tests/Tools/DiskFaults/clock_faults.c" -ldl -lpthread
launch "$TOOLS/clock.so" "$@"
