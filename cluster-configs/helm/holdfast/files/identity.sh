#!/bin/sh
# shellcheck disable=SC2154
# Runs before each installation and upgrade. Checks the configuration, and gives a new cluster its keys and its id. These
# are no part of the release, so that no rendering, rollback or removal changes them. It never replaces anything.
set -eu
cd /var/tmp

fail() { echo "error: $*" >&2; exit 1; }

# exists KINDS/NAME [API]: only a 404 means that something is missing.
exists() {
    api "${2:-api/v1}/$namespace/$1"
    [ "$status" = 200 ] || [ "$status" = 404 ] || fail "Kubernetes does not say whether $1 exists ($status)"
    [ "$status" = 200 ]
}

created_at() { date +%s -d "$(first '"creationTimestamp":"\([^"]*\)')"; }

# A rendered chart creates its empty claims together with this job.
is_earlier_claim() { exists "persistentvolumeclaims/$1" && [ "$(created_at)" -lt $((started - 30)) ]; }

# create KINDS NAME DATA
create() {
    printf '{"metadata": {"name": "%s"}, "data": {%s}}' "$2" "$3" >request
    post "api/v1/$namespace/$1" --post-file=request
    [ "$status" = 201 ] || fail "Kubernetes has not created $1/$2 ($status)"
    echo "created $1/$2"
}

id=$(tee cluster-id authority-id </proc/sys/kernel/random/uuid)
printf '%s\n' "$CONFIGURATION" >holdfast.yaml
holdfast nodes --config holdfast.yaml >/dev/null

if [ "$RELEASE" ] && ! exists "configmaps/$NAME-identity" && exists "configmaps/$RELEASE-identity"; then
    fail "this release has a cluster named $RELEASE, and $NAME would be a new one. Set 'fullnameOverride' to one of the two"
fi

exists "jobs/$NAME-identity" apis/batch/v1 || fail "this job has been deleted"
started=$(created_at) data='' backups=''
for number in 0 1 2 3 4; do
    if is_earlier_claim "data-$NAME-$number"; then data=yes; fi
done
if is_earlier_claim "$NAME-backups"; then backups=yes; fi

if ! exists "secrets/$KEYS"; then
    [ -z "$data$backups" ] || fail "the volumes of $NAME exist, but the Secret $KEYS with their keys does not: create it" \
        "from your copy. To begin again without the data, delete the volumes' claims"
    holdfast keys new keys >/dev/null
    create secrets "$KEYS" "\"keys\": \"$(base64 -w 0 keys)\""
fi
if ! exists "configmaps/$NAME-identity"; then
    [ -z "$data" ] || fail "the volumes of $NAME exist, but the ConfigMap $NAME-identity does not: create it from your copy"
    create configmaps "$NAME-identity" "\"cluster-id\": \"$id\", \"authority-id\": \"$id\""
fi
# An empty cluster would log everybody out, and its backups would displace the good ones.
if [ -z "$data" ] && [ -n "$backups" ] && ! exists "configmaps/$NAME-restore"; then
    create configmaps "$NAME-restore" '"restore": "yes"'
fi
# A StatefulSet of 0.5.0 has this default, which 'OnDelete' forbids, and which a server-side apply cannot remove.
[ -z "$ROLLS" ] || patch "apis/apps/v1/$namespace/statefulsets/$NAME" '{"spec": {"updateStrategy": {"rollingUpdate": null}}}'
