# See docs/operations/kubernetes.md.

# All objects begin with NAME. That is the release's name, or RELEASE-holdfast for a dependency. Do not change it later.
# With 'sessions' here, NAME is RELEASE-sessions.
nameOverride: ""
# Replaces NAME.
fullnameOverride: ""
# For all objects and pods.
commonLabels: {}
commonAnnotations: {}
podLabels: {}

image:
  repository: holdfast
  # Default: the chart's appVersion.
  tag: ""
  # Such as sha256:0123...; it takes precedence over the tag.
  digest: ""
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
# Of the nodes' pods.
podAnnotations: {}
# Of the nodes' pods. A required 'podAntiAffinity' replaces the chart's, which gives each a machine of its own.
affinity: {}
# For so long, a node whose pod is deleted by hand serves until the others can spare it. Keep it below the limits of the platform.
terminationGracePeriodSeconds: 600

# Added to: user, group and fsGroup 10001, which OpenShift chooses itself. Any user works, together with an fsGroup.
podSecurityContext: {}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}

# Of each node. 'limits.max-memory' is a little below half of it.
memory: 2Gi
cpu: 500m
storage: {size: 10Gi, className: ""}
# Of the jobs, the updater and the backups. The backups may take 'memory', for 'holdfast verify'.
toolResources:
  requests: {cpu: 20m, memory: 64Mi}
  limits: {memory: 512Mi}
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
  # Whole backups: one each hour, and more under many writes. Fewer are kept if so many of a full store would not fit.
  keep: 24
  # At least twice 'memory'. Choose a class that retains its volumes, and that does not fail together with the nodes'.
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
