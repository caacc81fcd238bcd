# The HTTP filter of Envoy. Unlike the other examples, this one is not tested.
#
# - 'holdfast' is a cluster with the nodes' HTTP ports, and health checks on /auth/ready with a
#   timeout of three seconds.
# - Set 'gateway.wait: 2s' in the nodes' configuration, which bridges an election.
# - The HttpConnectionManager needs 'use_remote_address: true', or browsers choose their own address.
# - It must also drop forged headers, on all routes and before this filter: an early header mutation
#   with 'remove_on_match' for the pattern ^x[^a-z0-9]session[^a-z0-9].*$. To PHP and WSGI,
#   X_Session_Subject and X.Session.Subject are X-Session-Subject.

name: envoy.filters.http.ext_authz
typed_config:
  "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
  # Without an answer nobody gets in, and nobody is sent to the login.
  failure_mode_allow: false
  status_on_error: {code: ServiceUnavailable}
  http_service:
    server_uri:
      uri: https://holdfast:7401
      cluster: holdfast
      timeout: 2.5s
    path_prefix: /auth/envoy
    authorization_request:
      allowed_headers:
        patterns:
          - exact: authorization
          - exact: cookie
          - exact: user-agent
          - exact: x-forwarded-for
    authorization_response:
      allowed_upstream_headers:
        patterns:
          - prefix: x-session-
