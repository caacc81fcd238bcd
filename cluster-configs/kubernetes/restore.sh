#!/usr/bin/env bash
# restore.sh [--namespace NAMESPACE] [--name NAME] [--backup FILE] [--revoked FILE | --end-all]
#
# Replaces the data of all nodes by a backup, for the chart or the manifests. It needs only kubectl.
# See docs/operations/kubernetes.md. If it is interrupted, run it again.
#
#   --namespace, --name   of the StatefulSet; both are 'holdfast' by default
#   --backup FILE         a file of this machine, or else on the volume of the backups (default: the newest there)
#   --revoked FILE        a list of logouts on this machine (default: that on the volume)
#   --end-all             ends all sessions instead

set -euo pipefail

say() { printf '%s\n' "$*" >&2; }
die() { say "error: $*"; exit 1; }

namespace=holdfast name=holdfast backup='' revoked='' ending=(--revoked logouts)
while [ $# -gt 0 ]; do
    case $1 in
        -n | --namespace) namespace=${2:?$1 needs a value}; shift ;;
        --name) name=${2:?$1 needs a value}; shift ;;
        --backup) backup=${2:?$1 needs a value}; shift ;;
        --revoked) revoked=${2:?$1 needs a value}; shift ;;
        --end-all) ending=(--end-all) ;;
        -h | --help) sed -n '2,/^$/s/^# \{0,1\}//p' "$0"; exit 0 ;;
        *) say "error: unknown argument '$1'; see --help"; exit 64 ;;
    esac
    shift
done
[ -z "$revoked" ] || [ -r "$revoked" ] || die "$revoked cannot be read"
[ -z "$revoked" ] || [ "${ending[0]}" = --revoked ] || die "--revoked and --end-all cannot be combined"

k() { kubectl --namespace "$namespace" "$@"; }
exists() { local found; found=$(k get "$1" --ignore-not-found -o name) || exit; [ -n "$found" ]; }

# inside POD SCRIPT [ARGUMENT...]
inside() { k exec -i "$1" -c restore -- sh -ec "$2" sh "${@:3}"; }

# The pod that writes the list of logouts has the volume of the backups.
keeper() {
    k get pods -o 'go-template={{range .items}}{{if not .metadata.deletionTimestamp}}{{.metadata.name}}{{"\n"}}{{end}}{{end}}' \
        | sed -n "/^$name-logouts-[a-z0-9]*-[a-z0-9]\{5\}\$/p"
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

# fetch FILE PATTERN: copies the matching files of the volume, in one piece.
fetch() {
    inside "$(keeper)" "cd /var/backups/holdfast; cat $2" </dev/null >"$1"
    [ "$(cksum <"$1")" = "$(inside "$(keeper)" "cd /var/backups/holdfast; cat $2 | cksum" </dev/null)" ] \
        || die "$2 has not arrived whole"
}

count=$(k get statefulset "$name" -o 'jsonpath={.spec.replicas}')
pods=()
for ((number = 0; number < count; number++)); do pods+=("$name-$number"); done
has_volume=false
if exists "deployment/$name-logouts"; then has_volume=true; fi
if ! $has_volume && { [ ! -f "$backup" ] || [ "$revoked${ending[0]}" = --revoked ]; }; then
    die "there is no volume with backups: pass --backup FILE, and --revoked FILE or --end-all"
fi

work=$(mktemp -d)
advice="The nodes wait, with their data unchanged. Run this again, or let them start with that data:
    kubectl --namespace $namespace delete configmap $name-restore"
trap 'rm -rf "$work"; [ -z "$advice" ] || say "$advice"' EXIT

say "stopping the nodes ..."
exists "configmap/$name-restore" || k create configmap "$name-restore" --from-literal restore=yes >/dev/null
restart "${pods[@]}"
for pod in "${pods[@]}"; do await echo "$pod"; done
if $has_volume; then
    # shellcheck disable=SC2046
    restart $(keeper)
    await keeper
fi

if [ ! -f "$backup" ]; then
    [ -n "$backup" ] || backup=$(inside "$(keeper)" 'cd /var/backups/holdfast; ls -t holdfast-*Z.hfbk | head -n 1' </dev/null)
    [ -n "$backup" ] || die "the volume has no backup; pass --backup FILE"
    say "fetching $backup ..."
    fetch "$work/backup" "$backup"
    backup=$work/backup
fi
if [ "$revoked${ending[0]}" = --revoked ]; then
    revoked=$work/logouts
    fetch "$revoked" 'holdfast-logouts-*.txt'
fi

# The manifests have the new id in holdfast.yaml, and ignore this one.
id=$(inside "${pods[0]}" 'cat /proc/sys/kernel/random/uuid' </dev/null)
for pod in "${pods[@]}"; do
    say "restoring $pod ..."
    # shellcheck disable=SC2016
    inside "$pod" 'rm -rf restoring; mkdir -p restoring/config; cd restoring; ln -s /etc/holdfast/* config
        rm -f config/cluster-id; echo "$1" >config/cluster-id; cat >backup' "$id" <"$backup"
    if [ -n "$revoked" ]; then
        [ "$(inside "$pod" 'tee restoring/logouts | cksum' <"$revoked")" = "$(cksum <"$revoked")" ] \
            || die "the list of logouts has not arrived whole"
    fi
    inside "$pod" 'cd restoring; holdfast restore backup --config config/holdfast.yaml --data data "$@"' \
        --node "$pod" "${ending[@]}" </dev/null | tee -a "$work/reports"
done
[ "$(grep '^restored state' "$work/reports" | sort -u | wc -l)" -eq 1 ] || die "the nodes have restored different states"

advice="The nodes wait, and some may have the restored data. Run this again."
aside=before-restore-$(date -u +%Y%m%dT%H%M%SZ)
for pod in "${pods[@]}"; do
    inside "$pod" "[ ! -e data ] || mv data $aside; mv restoring/data data; rm -r restoring; sync" </dev/null
done
if exists "configmap/$name-identity"; then
    k patch configmap "$name-identity" --patch "{\"data\": {\"cluster-id\": \"$id\"}}" >/dev/null
fi
if $has_volume; then
    inside "$(keeper)" "cd /var/backups/holdfast; mkdir $aside; find . -maxdepth 1 -name 'holdfast-*' -exec mv -t $aside {} +" \
        </dev/null
fi

say "starting the nodes ..."
k delete configmap "$name-restore" >/dev/null
advice=''
# shellcheck disable=SC2046
restart "${pods[@]}" $(keeper)
for _ in $(seq 300); do
    if k exec "${pods[0]}" -c holdfast -- holdfast ready 2>"$work/reason"; then
        # The first backup of the new cluster.
        ! $has_volume || k create job "$name-backup-$(date +%s)" --from "cronjob/$name-backup" >/dev/null
        say "done. Restart each 'holdfast proxy'. The earlier files are in $aside on each volume: delete them later."
        exit 0
    fi
    sleep 1
done
die "the data is restored, but the cluster is not ready: $(cat "$work/reason")"
