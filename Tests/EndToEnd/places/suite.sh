#!/usr/bin/env bash
# scripts/prove places [PART...]
#
# Tries places, new devices and erasure on three nodes without encryption, through the files in docs/examples.
# Without a part it runs all, which takes less than three minutes. It needs root, for networks of its own.
#
#   networks  curl through nginx from several namespaces: only an alternating copy causes 'two-places'
#   labels    the same with labels from nginx, which no client can forge
#   caddy     Caddy reports the copy too
#   pool      thousands of addresses for one session cause few log entries and events
#   webhooks  the relay against the package standardwebhooks, while the receiver, a node and the relay fail
#   erasure   searches replies, pages, disks and backups around SESSION FORGET, and follows docs/operations/erasure.md
#
# HOLDFAST_BIN names a directory with holdfastd and holdfast.
# Exit codes: 0 all passed, 1 something failed (the logs are kept), 2 wrong arguments.

set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
case "${1:-}" in -h | --help) usage "$0"; exit 0 ;; esac

need caddy curl iproute2 libnginx-mod-http-js nginx openssl python3-venv
tools=$BUILD_DIR/places
[ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
"$tools/bin/pip" install --quiet 'lz4>=4,<5' 'requests>=2,<3' 'standardwebhooks>=1,<2' >&2 \
    || die "could not install the Python packages"
need_current_binaries
BIN=$(realpath "$BIN")
export HOLDFAST_BIN=$BIN PATH=$tools/bin:$BIN:$PATH PYTHONPATH=$ROOT/scripts PYTHONDONTWRITEBYTECODE=1
exec unshare --net --mount sh "$ROOT/Tests/EndToEnd/places/apart" "$@"
