#!/usr/bin/env bash
# restore.sh [--namespace NAMESPACE] [--name NAME] [--backup PATH] [--end-all | --keep-sessions]
#
# Replaces the data of all nodes by a backup. It needs only kubectl.
# See docs/operations/kubernetes.md. If it is interrupted, run it again.
#
#   --namespace, --name   of the StatefulSet; both are 'holdfast' by default
#   --backup PATH         a file or folder of this machine, or else on the volume of the backups (default: that volume)
#   --end-all, --keep-sessions   as for 'holdfast restore', which asks for one unless the backup was current

set -euo pipefail

say() { printf '%s\n' "$*" >&2; }
die() { say "error: $*"; exit 1; }

namespace=holdfast name=holdfast backup='' ending=()
while [ $# -gt 0 ]; do
    case $1 in
        -n | --namespace) namespace=${2:?$1 needs a value}; shift ;;
        --name) name=${2:?$1 needs a value}; shift ;;
        --backup) backup=${2:?$1 needs a value}; shift ;;
        --end-all | --keep-sessions) ending+=("$1") ;;
        -h | --help) sed -n '2,/^$/s/^# \{0,1\}//p' "$0"; exit 0 ;;
        *) say "error: unknown argument '$1'; see --help"; exit 64 ;;
    esac
    shift
done

k() { kubectl --namespace "$namespace" "$@"; }
exists() { local found; found=$(k get "$1" --ignore-not-found -o name) || exit; [ -n "$found" ]; }

# inside POD SCRIPT [ARGUMENT...]
inside() { k exec -i "$1" -c restore -- sh -ec "$2" sh "${@:3}"; }

# The pod with the volume of the backups.
keeper() {
    k get pods -o 'go-template={{range .items}}{{if not .metadata.deletionTimestamp}}{{.metadata.name}}{{"\n"}}{{end}}{{end}}' \
        | sed -n "/^$name-backup-[a-z0-9]*-[a-z0-9]\{5\}\$/p"
}

# restart POD...: without the wait for a majority.
restart() { [ $# -eq 0 ] || k delete pod --grace-period 1 --ignore-not-found "$@" >/dev/null; }

# await COMMAND...: waits until the pod that COMMAND prints is in its container 'restore'.
await() {
    for _ in $(seq 300); do
        if inside "$("$@")" 'test -e /etc/holdfast/restore' </dev/null 2>/dev/null; then return; fi
        sleep 1
    done
    die "the pod '$("$@")' does not start; see 'kubectl --namespace $namespace get pods'"
}

# Writes an archive of the backup $1: of a file, or of a folder's newest backup and its log. Their checksums find any damage.
# shellcheck disable=SC2016
pack='if [ -d "$1" ]; then cd "$1"
    tar c --warning=no-file-changed "$(ls -t -- *.hfbk | head -n 1)" $(ls | grep "[.]hflog$") || [ $? = 1 ]
    else tar c -C "$(dirname "$1")" --transform "s/.*/one.hfbk/" "$(basename "$1")"; fi'

count=$(k get statefulset "$name" -o 'jsonpath={.spec.replicas}')
pods=()
for ((number = 0; number < count; number++)); do pods+=("$name-$number"); done
has_volume=false
if exists "deployment/$name-backup"; then has_volume=true; fi
$has_volume || [ -e "$backup" ] || die "there is no volume with backups: pass --backup PATH"

work=$(mktemp -d)
advice="The nodes wait, with their data unchanged. Run this again, or let them start with that data:
    kubectl --namespace $namespace delete configmap $name-restore"
trap 'rm -rf "$work"; [ -z "$advice" ] || say "$advice"' EXIT

say "stopping the nodes ..."
exists "configmap/$name-restore" || k create configmap "$name-restore" --from-literal restore=yes >/dev/null
restart "${pods[@]}"
for pod in "${pods[@]}"; do await echo "$pod"; done

if [ -e "$backup" ]; then
    fetch() { sh -ec "$pack" sh "$backup"; }
else
    # Only a copy straight from a running follower shows that the cluster has stopped, so it is restarted only if it is down.
    container=backup
    # shellcheck disable=SC2046
    k exec "$(keeper)" -c backup -- true 2>/dev/null || { restart $(keeper); await keeper; container=restore; }
    fetch() { k exec "$(keeper)" -c "$container" -- sh -ec "$pack" sh "/var/backups/holdfast/$backup"; }
fi

id=$(inside "${pods[0]}" 'cat /proc/sys/kernel/random/uuid' </dev/null)
for pod in "${pods[@]}"; do
    say "restoring $pod ..."
    # shellcheck disable=SC2016
    fetch | inside "$pod" 'rm -rf restoring; mkdir -p restoring/config; cd restoring; ln -s /etc/holdfast/* config
        rm -f config/cluster-id; echo "$1" >config/cluster-id; mkdir backup; tar x -C backup' "$id"
    inside "$pod" 'cd restoring; holdfast restore backup --config config/holdfast.yaml --data data "$@"' \
        --node "$pod" "${ending[@]}" </dev/null | tee -a "$work/reports"
done
[ "$(grep '^restored state' "$work/reports" | sort -u | wc -l)" -eq 1 ] || die "the nodes have restored different states"

advice="The nodes wait, and some may have the restored data. Run this again."
aside=before-restore-$(date -u +%Y%m%dT%H%M%SZ)
for pod in "${pods[@]}"; do
    inside "$pod" "[ ! -e data ] || mv data $aside; mv restoring/data data; rm -r restoring; sync" </dev/null
done
k patch configmap "$name-identity" --patch "{\"data\": {\"cluster-id\": \"$id\"}}" >/dev/null

say "starting the nodes ..."
k delete configmap "$name-restore" >/dev/null
advice=''
# shellcheck disable=SC2046
restart "${pods[@]}" $(keeper)
for _ in $(seq 300); do
    if k exec "${pods[0]}" -c holdfast -- holdfast ready 2>"$work/reason"; then
        say "done. The earlier data is in $aside on each node's volume: delete it later."
        exit 0
    fi
    sleep 1
done
die "the data is restored, but the cluster is not ready: $(cat "$work/reason")"
