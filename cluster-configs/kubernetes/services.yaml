# Gives each pod a name, for other nodes and for clients that support Redis Cluster.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes
  labels: {app.kubernetes.io/name: holdfast}
spec:
  clusterIP: None
  # A node is ready only with a majority, which it must find by these names.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: holdfast}
  ports:
    - {name: cluster, port: 7101, targetPort: cluster}
    - {name: peer, port: 7301, targetPort: peer}
    - {name: https, port: 7401, targetPort: https}
    - {name: sentinel, port: 7501, targetPort: sentinel}
---
# Has an address while a pod is ready, and has not been told to stop. 'preStop' asks for it.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-staying
  labels: {app.kubernetes.io/name: holdfast}
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: holdfast}
---
# One address for clients, which leads to the ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  selector: {app.kubernetes.io/name: holdfast}
  ports:
    - {name: cluster, port: 7101, targetPort: cluster}
    - {name: standalone, port: 7201, targetPort: standalone}
    - {name: https, port: 7401, targetPort: https}
    - {name: sentinel, port: 7501, targetPort: sentinel}
