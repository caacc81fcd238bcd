{{- if .Values.podMonitor.enabled }}
{{- $secret := required "podMonitor needs 'secret'" .Values.podMonitor.secret }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson .Values.podMonitor.labels }}
spec:
  selector:
    matchLabels: {{ include "holdfast.labels" (list . "holdfast") }}
  podMetricsEndpoints:
    - port: https
      scheme: https
      tlsConfig:
        serverName: {{ .Release.Name }}.{{ .Release.Namespace }}.svc
        ca:
          configMap: {name: {{ .Values.podMonitor.caConfigMap | default (print .Release.Name "-ca") }}, key: ca.pem}
      basicAuth:
        username: {name: {{ quote $secret }}, key: username}
        password: {name: {{ quote $secret }}, key: password}
      # The alerts need one job for each cluster, whose name begins with 'holdfast'. A pod's address changes.
      relabelings:
        - {action: replace, targetLabel: job, replacement: holdfast/{{ .Release.Namespace }}/{{ .Release.Name }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson .Values.prometheusRule.labels }}
spec: {{- .Files.Get "files/holdfast.rules.yml" | nindent 2 }}
{{- end }}
