#!/bin/sh
# shellcheck disable=SC2154
# Runs before a node's pod stops. Returns only on a clear yes: after an error, the node serves until its grace period ends.

# Whether the pod will not return, as after an uninstall.
is_unwanted() {
    api "apis/apps/v1/$namespace/statefulsets/$NAME"
    case $status in
        200) has '"deletionTimestamp":"' || [ "$(first '"spec":{"replicas":\([0-9]*\)')" -le "${HOLDFAST_NODE##*-}" ] \
            || { api "api/v1/$namespace" && has '"phase":"Terminating"'; } ;;
        # An uninstall also removes the pod's account.
        401 | 404) ! getent hosts "$NAME-nodes" >/dev/null ;;
        *) false ;;
    esac
}

until is_unwanted || holdfast can-stop "$HOLDFAST_NODE" --wait 15; do sleep 1; done 2>&1 | tee /proc/1/fd/2
