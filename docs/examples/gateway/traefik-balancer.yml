# Traefik as its own balancer in front of the nodes. Add an entry point to its static configuration:
#
#     entryPoints:
#       holdfast: {address: "127.0.0.1:7400", forwardedHeaders: {trustedIPs: [127.0.0.1]}}
#
# Then ask http://127.0.0.1:7400 in traefik.yml, and name the entry points of your own routers: a
# router without 'entryPoints' listens on all.

http:
  routers:
    holdfast:
      entryPoints: [holdfast]
      rule: Path(`/auth/forward`)
      middlewares: [holdfast-retry]
      service: holdfast
  middlewares:
    holdfast-retry:
      retry: {attempts: 3, status: ["502-504"]}
  services:
    holdfast:
      loadBalancer:
        servers:
          - url: https://127.0.0.1:7401
          - url: https://127.0.0.1:7402
          - url: https://127.0.0.1:7403
        serversTransport: holdfast
        healthCheck: {path: /auth/ready, interval: 1s, timeout: 3s}
  serversTransports:
    holdfast:
      rootCAs: [ca.pem]                    # holdfast certs ca
      serverName: localhost                # stands in every node's certificate
      maxIdleConnsPerHost: 512
      forwardingTimeouts: {dialTimeout: 1s, responseHeaderTimeout: 2500ms}
