# The configuration of the three pods. It lacks 'cluster-id': append your own, as docs/operations/kubernetes.md shows.
at-rest: {keys-file: keys}

database-0: together

transport:
  peers: tls
  clients: tls
  # The names of the Service for clients.
  names: [holdfast, holdfast.holdfast, holdfast.holdfast.svc, holdfast.holdfast.svc.cluster.local]

timing:
  # After SIGTERM a node still serves for this long, while the Service stops sending it clients.
  drain: 5s

limits:
  # Well below the container's memory, so that the node refuses new sessions before it is killed.
  max-memory: 512MiB

# 'name' is the pod's name. With IPv6, set 'listen' to "::".
# 'data' is below the volume's root, which belongs to root and may contain lost+found.
nodes:
  - name: holdfast-0
    id: 1
    host: holdfast-0.holdfast-nodes.holdfast.svc
    listen: 0.0.0.0
    cluster-port: 7101
    standalone-port: 7201
    peer-port: 7301
    http-port: 7401
    sentinel-port: 7501
    data: /var/lib/holdfast/data
  - name: holdfast-1
    id: 2
    host: holdfast-1.holdfast-nodes.holdfast.svc
    listen: 0.0.0.0
    cluster-port: 7101
    standalone-port: 7201
    peer-port: 7301
    http-port: 7401
    sentinel-port: 7501
    data: /var/lib/holdfast/data
  - name: holdfast-2
    id: 3
    host: holdfast-2.holdfast-nodes.holdfast.svc
    listen: 0.0.0.0
    cluster-port: 7101
    standalone-port: 7201
    peer-port: 7301
    http-port: 7401
    sentinel-port: 7501
    data: /var/lib/holdfast/data
