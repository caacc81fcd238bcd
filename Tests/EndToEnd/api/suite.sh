# shellcheck shell=bash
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

need_pypi 'schemathesis>=4,<5' openapi-python-client Authlib requests
work=$(mktemp -d "$TOOLS/run-XXXXXX")
trap 'rm -rf "$work"' EXIT
(launch "$BIN" "$work" "$@")
