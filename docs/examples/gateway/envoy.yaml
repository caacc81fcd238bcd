# Parts of Envoy's HttpConnectionManager. Unlike the other examples, this one is not tested: it was only
# compared with Envoy's source.
#
# - 'holdfast' is a cluster with the nodes' HTTP ports, and health checks on /auth/ready with a
#   timeout of three seconds. Raise 'max_retries' of its circuit breakers: by default, only three
#   checks are repeated at a time.
# - Set 'gateway.wait: 2s' in the nodes' configuration, which bridges an election.
# - The HttpConnectionManager needs 'use_remote_address: true', or browsers choose their own address.
# - It must also drop forged headers, on all routes and before this filter: an early header mutation
#   with 'remove_on_match' for the pattern ^x[^a-z0-9]session[^a-z0-9].*$. To PHP and WSGI,
#   X_Session_Subject and X.Session.Subject are X-Session-Subject.

http_filters:
  # First, because a preflight has no session.
  - name: envoy.filters.http.cors
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors
  - name: envoy.filters.http.ext_authz
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
      # Without an answer nobody gets in, and nobody is sent to the login.
      failure_mode_allow: false
      status_on_error: {code: ServiceUnavailable}
      allowed_headers:
        patterns:
          - exact: authorization
          - exact: cookie
          - exact: user-agent
          - exact: x-forwarded-for
      http_service:
        server_uri:
          uri: https://holdfast:7401
          cluster: holdfast
          # For all three tries.
          timeout: 8s
        path_prefix: /auth/envoy
        authorization_request:
          # If a node cannot answer, the check is repeated. Envoy reads these headers, and removes them.
          headers_to_add:
            - {key: x-envoy-retry-on, value: "5xx,reset"}
            - {key: x-envoy-max-retries, value: "2"}
            - {key: x-envoy-upstream-rq-per-try-timeout-ms, value: "2500"}
        authorization_response:
          allowed_upstream_headers:
            patterns:
              - prefix: x-session-
  - name: envoy.filters.http.router
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router

route_config:
  virtual_hosts:
    - name: application
      domains: ["*"]
      routes: [{match: {prefix: /}, route: {cluster: application}}]
      typed_per_filter_config:
        envoy.filters.http.cors:
          "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.CorsPolicy
          # The other origins whose scripts may act as the user.
          allow_origin_string_match: [{exact: "https://spa.example.com"}]
          allow_credentials: true
          allow_methods: GET, POST, PUT, PATCH, DELETE
          allow_headers: Authorization, Content-Type, DPoP
          expose_headers: DPoP-Nonce, WWW-Authenticate
