# shellcheck shell=bash
# scripts/prove tokens [PART...] [--caddy]
#
# Runs unmodified OAuth libraries and Chromium against three nodes, through the files in docs/examples/gateway.
# Without a part it runs all, which takes about a quarter of an hour. It needs root, for a network of its own.
#
#   routes         the proxy passes only the four public routes, and reports an outage as 503
#   libraries      Authlib, requests-oauthlib and requests-oauth2client (with DPoP) refresh while each node is
#                  killed and frozen in turn. No user may be logged out.
#   flood          bad proofs are refused and change nothing, while other clients are served
#   introspection  the caches of Apache and nginx keep an active user logged in, and no id beyond its end
#   uploads        nginx, Caddy, Traefik and Apache pass large and streamed bodies, and a page's limit gives 413
#   rotation       the gateway's new ids survive lost replies and WebSockets, and yield to the application's cookie
#   bearers        nginx-api.conf answers 401 without a valid bearer token, and 503 in an outage
#   origins        in Chromium: CORS, bound logins at sibling hosts, and one that returns from another site
#   polling        polling lets a session expire, and no browser can mark another request as polling
#   browser        Chromium binds, refreshes, survives an outage and logs out; copied cookies stop working
#   expiry         copied cookies also stop working if their owner is idle (waits ten minutes)
#
#   --caddy        uses the Caddyfile instead of nginx.conf
#
# Exit codes: 0 all passed, 1 something failed (the logs are kept), 2 wrong arguments.

need apache2-bin caddy chromium libapache2-mod-auth-openidc libnginx-mod-http-js libnss3-tools nginx openssl
need_conda traefik
need_pypi 'Authlib>=1.10,<2' 'requests-oauthlib>=2,<3' 'requests-oauth2client>=1.8,<2'
launch --apart "$@"
