#!/bin/sh
# shellcheck disable=SC2154
# Replaces the NODES pods of the StatefulSet, one at a time, whenever its template has changed. It only evicts, so Kubernetes
# refuses what would take the majority. GRACE also applies to pods that were created with a longer period.

# Evicts at most one pod, and prints the state.
step() {
    api "apis/apps/v1/$namespace/statefulsets/$NAME"
    [ "$status" = 200 ] || { echo "waiting: Kubernetes does not return the StatefulSet ($status)"; return; }
    revision=$(first '"updateRevision":"\([^"]*\)') available=$(first '"availableReplicas":\([0-9]*\)')
    [ "$revision" ] || { echo "waiting: the StatefulSet is new"; return; }
    [ "$(first '"updatedReplicas":\([0-9]*\)') $available" != "$NODES $NODES" ] || { echo "all pods are up to date"; return; }
    ready=0 old='' broken=''
    for pod in $(seq -f "$NAME-%g" 0 $((NODES - 1))); do
        api "api/v1/$namespace/pods/$pod"
        if [ "$status" != 200 ] || has '"deletionTimestamp":"'; then echo "waiting: $pod is being replaced"; return; fi
        its=$(first '"controller-revision-hash":"\([^"]*\)')
        if has '"type":"Ready",[^}]*"status":"True"'; then
            ready=$((ready + 1))
            [ "$its" = "$revision" ] || old=$pod
        elif [ "$its" = "$revision" ]; then
            echo "waiting: $pod is not ready; 'kubectl describe pod $pod' and its log say why"
            return
        else
            broken=$pod
        fi
    done
    # A pod that is not ready may need the update to start.
    pod=${broken:-$old}
    if [ -z "$pod" ] || [ "$ready" -gt "$available" ]; then echo "waiting: a pod has just become ready"; return; fi
    post "api/v1/$namespace/pods/$pod/eviction" --post-data="{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\",
        \"metadata\": {\"name\": \"$pod\"}, \"deleteOptions\": {\"gracePeriodSeconds\": $GRACE}}"
    case $status in
        201) echo "evicted $pod" ;;
        429) echo "waiting: the disruption budget cannot spare $pod" ;;
        *) echo "waiting: Kubernetes has not evicted $pod ($status)" ;;
    esac
}

# Otherwise Argo CD deletes the claims with the application. The StatefulSet's template for them cannot be changed.
protect_claims() {
    for claim in $(seq -f "data-$NAME-%g" 0 $((NODES - 1))); do
        patch "api/v1/$namespace/persistentvolumeclaims/$claim" \
            '{"metadata": {"annotations": {"argocd.argoproj.io/sync-options": "Delete=false,Prune=false"}}}'
    done
}

trap exit TERM
last=''
while :; do
    state=$(step)
    [ "$state" = "$last" ] || { echo "$state"; protect_claims; }
    last=$state
    sleep 3
done
