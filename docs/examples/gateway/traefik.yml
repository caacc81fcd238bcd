# Dynamic configuration of Traefik, for its file provider. Give each router one of the middlewares
# 'holdfast', 'holdfast-account', 'holdfast-aal2' (pages that need a second factor), 'holdfast-poll' and
# 'no-session' (pages without a login).
# Without a session the browser gets 401. Traefik takes /login/..%2fadmin for a page under /login: if your
# application does not, set 'http.encodedCharacters.allowEncodedSlash: false' on the entry point.

http:
  middlewares:
    holdfast-account:
      # For pages that set the session's cookie, as a step-up and a logout do. It passes no new id on.
      forwardAuth: &check
        # Traefik asks one address: a node on this machine, or a balancer such as traefik-balancer.yml.
        # A balancer that passes TLS through needs its name in the nodes' 'transport.names'.
        address: https://localhost:7401/auth/forward
        tls: {ca: ca.pem}                  # holdfast certs ca
        trustForwardHeader: false
        # Drops what the browser sent under these names, and copies the node's headers. To PHP and
        # WSGI, X_Session_Subject and X.Session.Subject are X-Session-Subject.
        authResponseHeadersRegex: (?i)^X[^a-z0-9]Session[^a-z0-9](Subject|Handle|Level|Places)$
    holdfast:
      forwardAuth:
        <<: *check
        # With 'rotate: on' in the nodes' configuration, also this line, and 'private' on the routers.
        # Traefik then replaces the application's own cookie with a new id: see 'holdfast-account'.
        # addAuthCookiesToResponse: [__Host-session]
    holdfast-aal2:
      forwardAuth:
        <<: *check
        address: https://localhost:7401/auth/forward?aal=2
    holdfast-poll:
      # For polling, which must not keep an idle user logged in.
      forwardAuth:
        <<: *check
        address: https://localhost:7401/auth/forward?touch=0
    cors:
      # The other origins whose scripts may act as the user. Put it first on a router: a preflight has no session.
      headers:
        accessControlAllowOriginList: [https://spa.example.com]
        accessControlAllowCredentials: true
        accessControlAllowMethods: [GET, POST, PUT, PATCH, DELETE]
        accessControlAllowHeaders: [Authorization, Content-Type, DPoP]
        accessControlExposeHeaders: [DPoP-Nonce, WWW-Authenticate]
        addVaryHeader: true
    private:
      # A reply with a new id must not be stored: a cache would give the id to other visitors.
      # Traefik cannot tell which replies have one, so this applies to all.
      headers:
        customResponseHeaders:
          Cache-Control: private, no-store
          CDN-Cache-Control: ""
          Surrogate-Control: ""
    no-session:
      headers:
        # Drops the same names. This middleware has no patterns, so a template lists them all.
        customRequestHeaders:
          # {{ $signs := splitList "" "-_.!#$%&'*+^`|~" }}{{ range $a := $signs }}{{ range $b := $signs }}
          "X{{ $a }}Session{{ $b }}Subject": ""
          "X{{ $a }}Session{{ $b }}Handle": ""
          "X{{ $a }}Session{{ $b }}Level": ""
          "X{{ $a }}Session{{ $b }}Places": ""
          # Also other spellings of the browser's address. {{ if ne (print $a $b) "--" }}
          "X{{ $a }}Forwarded{{ $b }}For": ""
          # {{ end }}{{ end }}{{ end }}
