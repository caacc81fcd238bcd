# shellcheck shell=bash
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
#   backends  the Python backends for phones and sockets pass address, agent and device
#   erasure   searches replies, pages, disks and backups around SESSION FORGET, and follows docs/operations/erasure.md
#
# HOLDFAST_BIN names a directory with holdfastd and holdfast.
# Exit codes: 0 all passed, 1 something failed (the logs are kept), 2 wrong arguments.

need caddy curl libnginx-mod-http-js nginx openssl
need_pypi 'lz4>=4,<5' 'requests>=2,<3' 'standardwebhooks>=1,<2' 'websockets>=14,<16'
launch --apart "$@"
