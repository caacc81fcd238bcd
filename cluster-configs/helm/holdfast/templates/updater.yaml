{{- $name := include "holdfast.name" . }}
{{- $pods := list }}{{ $claims := list }}
{{- range until (int .Values.nodes) }}
  {{- $pods = append $pods (print $name "-" .) }}{{ $claims = append $claims (print "data-" $name "-" .) }}
{{- end }}
{{- include "holdfast.account" (list . "-updater" dict) }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ quote $name }}], verbs: [get]}
  - {apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [get]}
  - {apiGroups: [""], resources: [pods/eviction], resourceNames: {{ toJson $pods }}, verbs: [create]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], resourceNames: {{ toJson $claims }}, verbs: [patch]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "holdfast.metadata" (list . "-updater" dict) | nindent 2 }}
spec:
  replicas: 1
  # So no node is replaced while the new image cannot be pulled.
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ include "holdfast.selector" (list . "holdfast-updater") }}
  template:
    metadata: {{- include "holdfast.podMetadata" (list . "holdfast-updater" dict) | nindent 6 }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}-updater
      containers:
        - name: updater
          {{- include "holdfast.tool" . | nindent 10 }}
          command: {{ include "holdfast.script" (list . "update") }}
          env:
            - {name: NAME, value: {{ quote $name }}}
            - {name: NODES, value: {{ quote .Values.nodes }}}
            - {name: GRACE, value: {{ int .Values.terminationGracePeriodSeconds | quote }}}
