{{- $name := include "holdfast.name" . }}
{{- $hook := dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- /* A chart of 0.5.0 had the release's name also as a dependency. */}}
{{- $release := ternary "" .Release.Name (not (empty .Values.fullnameOverride)) }}
{{- $maps := list (print $name "-identity") (print $name "-restore") (print .Release.Name "-identity") | uniq }}
{{- $claims := list (print $name "-backups") }}
{{- range until 5 }}{{ $claims = append $claims (print "data-" $name "-" .) }}{{ end }}
{{- $rolls := dig "spec" "updateStrategy" "rollingUpdate" nil (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
{{- include "holdfast.account" (list . "-identity" $hook) }}
rules:
  # Kubernetes cannot limit this verb to names.
  - {apiGroups: [""], resources: [secrets, configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ include "holdfast.keysSecret" . }}], verbs: [get]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: {{ toJson $maps }}, verbs: [get]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], resourceNames: {{ toJson $claims }}, verbs: [get]}
  - {apiGroups: [batch], resources: [jobs], resourceNames: [{{ $name }}-identity], verbs: [get]}
  {{- if $rolls }}
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ quote $name }}], verbs: [patch]}
  {{- end }}
---
apiVersion: batch/v1
kind: Job
{{- $hook = merge (dict "helm.sh/hook-weight" "1" "helm.sh/hook-output-log-policy" "hook-failed") $hook }}
metadata: {{- include "holdfast.metadata" (list . "-identity" $hook) | nindent 2 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 600
  template:
    metadata: {{- include "holdfast.podMetadata" (list . "holdfast-identity" dict) | nindent 6 }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}-identity
      restartPolicy: Never
      containers:
        - name: identity
          {{- include "holdfast.tool" . | nindent 10 }}
          command: {{ include "holdfast.script" (list . "identity") }}
          env:
            - {name: NAME, value: {{ quote $name }}}
            - {name: RELEASE, value: {{ quote $release }}}
            - {name: ROLLS, value: "{{ if $rolls }}yes{{ end }}"}
            - {name: KEYS, value: {{ include "holdfast.keysSecret" . | quote }}}
            - {name: CONFIGURATION, value: {{ include "holdfast.configuration" . | toJson }}}
          volumeMounts: [{name: scratch, mountPath: /var/tmp}]
      volumes: [{name: scratch, emptyDir: {medium: Memory}}]
