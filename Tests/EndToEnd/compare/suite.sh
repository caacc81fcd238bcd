# shellcheck shell=bash
# scripts/prove compare [--seed N] [--commands N] [--keep-going]
#
# Sends the same random commands to a redis-server 7.0 and to three nodes or their proxy, and compares every
# reply, error text, message and key event. It runs twice: with database 0 together, and with database 0 spread and one
# hash tag. differences.py lists what may differ, and commands.py what is left out. It also compares the
# results of random Lua scripts (lua.py), one script for each ten commands.
#
#   --seed N      repeats a run (default: 1)
#   --commands N  the least number of commands (default: 4000); a quarter of them go to the spread database. The run
#                 continues until it has sent every command on keys that COMMAND DOCS lists
#   --keep-going  reports each kind of difference once, instead of stopping at the first
#
# These ports of 127.0.0.1 must be free: those of cluster-configs/three-node.yaml plus 20000, 26379 and 26380.
# Exit codes: 0 no difference, 1 a difference or a command without a test, 64 wrong arguments.

seed=1 commands=4000 keep_going=''
while [ $# -gt 0 ]; do
    case $1 in
        --keep-going) keep_going=1; shift ;;
        --seed | --commands)
            [[ ${2:-} =~ ^[0-9]+$ ]] || wrong "$1 needs a whole number"
            printf -v "${1#--}" %s "$2"
            shift 2
            ;;
        *) wrong "unknown argument '$1'" ;;
    esac
done

need redis-server
launch "$BIN" "$seed" "$commands" "$keep_going"
