#!/usr/bin/env bash
# scripts/prove api [year] [schemathesis] [client] [oauth]
#
# Uses the HTTP API of the three nodes of cluster-configs/three-node.yaml from outside, with users. Without
# arguments it runs all parts, which takes some minutes. The ports of that configuration must be free.
#
#   year          35,040 refreshes of one session, through crashes of its leader and with every tenth reply dropped
#   schemathesis  generates requests from the OpenAPI document, and checks the replies against it
#   client        generates a Python client from the document, and logs in and out with it
#   oauth         introspects and revokes with Authlib
#
# Installs these programs from PyPI into the build directory. Exit codes: 0 all passed, 1 one failed, 64 wrong
# arguments.

set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/lib.sh"
case "${1:-}" in -h | --help) usage "$0"; exit 0 ;; esac

need python3 python3-venv
need_current_binaries
tools=$BUILD_DIR/api-tools
if [ ! -e "$tools/installed" ]; then
    say "installing: schemathesis, openapi-python-client, Authlib"
    python3 -m venv "$tools"
    "$tools/bin/pip" install --quiet 'schemathesis>=4,<5' openapi-python-client Authlib requests
    touch "$tools/installed"
fi
work=$(mktemp -d "$ROOT/.build-api-XXXXXX")
trap 'rm -rf "$work"' EXIT
PATH=$tools/bin:$PATH PYTHONDONTWRITEBYTECODE=1 python3 "$ROOT/scripts/prove_api.py" "$BIN" "$work" "$@"
