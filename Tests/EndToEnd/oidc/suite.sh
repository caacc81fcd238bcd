# shellcheck shell=bash
# scripts/prove oidc
#
# Runs the site of docs/guides/identity-providers.md against the OpenID provider idpyoidc, on three nodes with users.
# Tries logins and every kind of logout, before and after a node is killed, and while all nodes are down.
#
# Installs Flask, Authlib and idpyoidc from PyPI into the build directory.
# Exit codes: 0 all passed, 1 something failed, 64 wrong arguments.

[ $# -eq 0 ] || wrong "this proof takes no arguments"
need_pypi Authlib==1.10.0 joserfc==1.8.0 Flask==3.1.3 Werkzeug==3.1.9 requests==2.34.2 idpyoidc==5.0.0 cryptojwt==1.11.0
launch
