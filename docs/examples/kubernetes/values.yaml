# Values for the chart: see docs/operations/kubernetes.md.
image: {repository: holdfast}

settings:
  policies:
    web: {idle: 26m, touch: 5m, ttl: 12h}
  users:
    web: {role: app, passwordSecret: web}
