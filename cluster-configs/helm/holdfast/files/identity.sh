#!/bin/sh
# Runs before each installation and upgrade. Checks the configuration, and gives a new cluster its keys and its id. These
# are no part of the release, so that no rendering, rollback or removal changes them. It never replaces anything.
set -eu
cd /var/tmp
account=/var/run/secrets/kubernetes.io/serviceaccount

fail() { echo "error: $*" >&2; exit 1; }

# api PATH [OPTION OF wget]: prints the status of the reply, or else why there is none.
api() {
    wget --output-file log --server-response --output-document /dev/null --timeout 20 --tries 5 --retry-connrefused \
        --retry-on-host-error --ca-certificate $account/ca.crt --header "Authorization: Bearer $(cat $account/token)" \
        --header 'Content-Type: application/json' ${2:+"$2"} \
        "https://kubernetes.default.svc/api/v1/namespaces/$(cat $account/namespace)/$1" || true
    sed -n 's|^  HTTP/[^ ]* \([0-9]*\).*|\1|p' log | tail -n 1 | grep . || tail -n 3 log
}

# Only a 404 means that something is missing.
exists() {
    status=$(api "$1")
    [ "$status" = 200 ] || [ "$status" = 404 ] || fail "Kubernetes does not say whether $1 exists ($status)"
    [ "$status" = 200 ]
}

# create KINDS NAME DATA
create() {
    printf '{"metadata": {"name": "%s"}, "data": {%s}}' "$2" "$3" >request
    status=$(api "$1" --post-file=request)
    [ "$status" = 201 ] || fail "Kubernetes has not created $1/$2 ($status)"
    echo "created $1/$2"
}

id=$(tee cluster-id authority-id </proc/sys/kernel/random/uuid)
printf '%s\n' "$CONFIGURATION" >holdfast.yaml
holdfast nodes --config holdfast.yaml >/dev/null

data='' backups=''
for number in 0 1 2 3 4; do
    if exists "persistentvolumeclaims/data-$NAME-$number"; then data=yes; fi
done
if exists "persistentvolumeclaims/$NAME-backups"; then backups=yes; fi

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
