{{- $name := include "holdfast.name" . }}
{{- $labels := include "holdfast.selector" (list . "holdfast") }}
# Gives each pod a name, for other nodes, proxies, and clients that support Redis Cluster.
apiVersion: v1
kind: Service
metadata: {{- include "holdfast.metadata" (list . "-nodes" dict) | nindent 2 }}
spec:
  clusterIP: None
  # A node is ready only with a majority, which it must find by these names.
  publishNotReadyAddresses: true
  selector: {{ $labels }}
  ports:
    - {name: cluster, port: 7101, targetPort: cluster}
    - {name: peer, port: 7301, targetPort: peer}
    - {name: https, port: 7401, targetPort: https}
    - {name: sentinel, port: 7501, targetPort: sentinel}
---
# One address for clients, which leads to the ready nodes.
apiVersion: v1
kind: Service
metadata: {{- include "holdfast.metadata" (list . "" dict) | nindent 2 }}
spec:
  selector: {{ $labels }}
  ports:
    - {name: cluster, port: 7101, targetPort: cluster}
    - {name: standalone, port: 7201, targetPort: standalone}
    - {name: https, port: 7401, targetPort: https}
    - {name: sentinel, port: 7501, targetPort: sentinel}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "holdfast.metadata" (list . "" dict) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{ $labels }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/instance: {{ quote $name }}}
    {{- with .Values.networkPolicy.clients }}
    - from: {{ toJson . }}
      ports: [{port: 7101}, {port: 7201}, {port: 7401}, {port: 7501}]
    {{- end }}
{{- end }}
