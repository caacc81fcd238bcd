#!/bin/sh
# shellcheck disable=SC2034
# Precedes each script that calls Kubernetes. NAME is the StatefulSet.
account=/var/run/secrets/kubernetes.io/serviceaccount
namespace=namespaces/$(cat $account/namespace)

# api PATH [OPTION OF wget...]: sets 'reply', and 'status' to its code, or else to why there is none.
# The token goes by a file, because the machine's other users can read arguments.
api() {
    url="https://kubernetes.default.svc/$1?pretty=false" login=$(mktemp -p /dev/shm)
    shift
    echo "header = Authorization: Bearer $(cat $account/token)" >"$login"
    reply=$(wget --config "$login" --no-verbose --no-hsts --server-response --content-on-error --output-document - --timeout 10 \
        --tries 3 --retry-connrefused --retry-on-host-error --ca-certificate $account/ca.crt "$@" "$url" 2>&1) || true
    rm "$login"
    status=$(first '^  HTTP/[^ ]* \([0-9]*\)')
    status=${status:-$(printf '%s\n' "$reply" | tail -n 1)}
}

# post PATH OPTION: sends the body that the option gives.
post() { api "$1" --header 'Content-Type: application/json' "$2"; }

# patch PATH JSON
patch() { api "$1" --method PATCH --header 'Content-Type: application/merge-patch+json' --body-data "$2"; }

# first PATTERN: prints the pattern's group at its first match in the reply. Texts within JSON cannot match a quoted name.
first() { printf '%s\n' "$reply" | grep -o "$1" | sed -n "1s|$1|\1|p"; }

has() { printf '%s\n' "$reply" | grep -q "$1"; }
