# See docs/operations/kubernetes.md. All objects are named after the release: NAME below.

image:
  repository: holdfast
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# 3 or 5. Changing it later does not change the cluster's members.
nodes: 3
# For a pod that joins the running cluster, by its number: an id above all earlier ones. Keep the entries.
ids: {}
# 'hosts': one node on each machine, in different zones if possible. 'zones': also evenly over the zones.
spread: hosts
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}

# Of each node. 'limits.max-memory' is a little below half of it.
memory: 2Gi
cpu: 500m
storage: {size: 10Gi, className: ""}
# "::" with IPv6.
listen: 0.0.0.0
clusterDomain: cluster.local

# The Secret whose entry 'keys' is the keys file. Default: NAME-keys. The first installation creates it if it is missing.
keysSecret: ""

# Settings of docs/reference/configuration.md, such as 'limits: {expire-slack: 60s}'. A change restarts the nodes.
config: {}

# The file of 'holdfast apply' (docs/operations/apply.md). In place of 'password-file', a user has 'passwordSecret', and
# optionally 'passwordKey' (default: password).
settings:
  policies: {}
  apps: {}
  users: {}

# A backup that is at most a second old.
backup:
  enabled: true
  # Whole backups. There is one each hour, and more under many writes.
  keep: 24
  # For three backups more than are kept. Choose a class whose volumes do not fail together with those of the nodes.
  storage: {size: 20Gi, className: ""}

# These two need the Prometheus operator.
podMonitor:
  enabled: false
  labels: {}
  # Has 'username' and 'password' of a user with the role 'monitor'.
  secret: ""
  # Has 'ca.pem'. Default: NAME-ca.
  caConfigMap: ""
prometheusRule:
  enabled: false
  labels: {}

networkPolicy:
  enabled: false
  # The pods that may reach the ports for clients and HTTP, as in the 'from' of a NetworkPolicy. Include Prometheus.
  clients: []
