{{- $name := include "holdfast.name" . }}
{{- if .Values.podMonitor.enabled }}
{{- $secret := required "podMonitor needs 'secret'" .Values.podMonitor.secret }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ merge dict .Values.podMonitor.labels .Values.commonLabels | toJson }}
  annotations: {{ toJson .Values.commonAnnotations }}
spec:
  selector:
    matchLabels: {{ include "holdfast.selector" (list . "holdfast") }}
  podMetricsEndpoints:
    - port: https
      scheme: https
      tlsConfig:
        serverName: {{ $name }}.{{ .Release.Namespace }}.svc
        ca:
          configMap: {name: {{ .Values.podMonitor.caConfigMap | default (print $name "-ca") }}, key: ca.pem}
      basicAuth:
        username: {name: {{ quote $secret }}, key: username}
        password: {name: {{ quote $secret }}, key: password}
      # The alerts need one job for each cluster, whose name begins with 'holdfast'. A pod's address changes.
      relabelings:
        - {action: replace, targetLabel: job, replacement: holdfast/{{ .Release.Namespace }}/{{ $name }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ merge dict .Values.prometheusRule.labels .Values.commonLabels | toJson }}
  annotations: {{ toJson .Values.commonAnnotations }}
spec: {{- .Files.Get "files/holdfast.rules.yml" | nindent 2 }}
{{- end }}
