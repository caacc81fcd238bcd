{{- define "holdfast.before" -}}
{{- $root := index . 0 -}}
{{ include "holdfast.metadata" (list $root "-identity") }}
annotations:
  helm.sh/hook: pre-install,pre-upgrade
  helm.sh/hook-weight: {{ index . 1 | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  helm.sh/hook-output-log-policy: hook-failed
{{- end -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "holdfast.before" (list . -1) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "holdfast.before" (list . -1) | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets, configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [secrets], resourceNames: [{{ include "holdfast.keysSecret" . }}], verbs: [get]}
  - {apiGroups: [""], resources: [configmaps, persistentvolumeclaims], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "holdfast.before" (list . 0) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name }}-identity}
subjects: [{kind: ServiceAccount, name: {{ .Release.Name }}-identity, namespace: {{ quote .Release.Namespace }}}]
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "holdfast.before" (list . 1) | nindent 2 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 600
  template:
    metadata:
      labels: {{ include "holdfast.labels" (list . "holdfast-identity") }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      serviceAccountName: {{ .Release.Name }}-identity
      restartPolicy: Never
      containers:
        - name: identity
          {{- include "holdfast.container" . | nindent 10 }}
          command: [sh, -c, {{ .Files.Get "files/identity.sh" | toJson }}]
          env:
            - {name: NAME, value: {{ quote .Release.Name }}}
            - {name: KEYS, value: {{ include "holdfast.keysSecret" . | quote }}}
            - {name: CONFIGURATION, value: {{ include "holdfast.configuration" . | toJson }}}
          resources: {{ include "holdfast.toolResources" . }}
          volumeMounts: [{name: scratch, mountPath: /var/tmp}]
      volumes: [{name: scratch, emptyDir: {medium: Memory}}]
