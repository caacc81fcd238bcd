#!/usr/bin/env bash
# box.sh COMMAND...: runs a command in private mount, network, process, host name and cgroup namespaces with no way out.
# All that it starts ends with it. Inside, /run is empty, and the kernel's global settings are read-only.

set -euo pipefail
if [ $$ -ne 1 ]; then
    group=$(findmnt --types cgroup2 --noheadings --first-only --output TARGET)/holdfast-test-$RANDOM
    mkdir "$group"
    trap 'for _ in {1..50}; do find "$group" -depth -type d -exec rmdir {} + 2>/dev/null && break; sleep 0.2; done' EXIT
    # shellcheck disable=SC2016
    sh -c 'echo $$ >"$0/cgroup.procs"; exec "$@"' "$group" \
        unshare --mount --net --pid --uts --ipc --cgroup --fork --kill-child --mount-proc bash "$0" "$@"
    exit
fi
mount -t tmpfs tmpfs /run
umount --recursive --lazy /sys
mount -t sysfs sysfs /sys
mount -t cgroup2 none /sys/fs/cgroup
mkdir /sys/fs/cgroup/init
echo 1 >/sys/fs/cgroup/init/cgroup.procs
for folder in kernel vm fs; do mount -o bind,ro /proc/sys/$folder /proc/sys/$folder; done
mount --make-rshared /
ip link set lo up
# Not by exec: as process 1, this shell collects the orphans.
"$@" &
wait $!
