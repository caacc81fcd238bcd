{{- if .Values.backup.enabled }}
{{- $labels := include "holdfast.labels" (list . "holdfast-backup") -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "holdfast.metadata" (list . "-backups") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.backup.storage.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests: {storage: {{ .Values.backup.storage.size }}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "holdfast.metadata" (list . "-backup") | nindent 2 }}
spec:
  # Only one process may write to the volume.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      initContainers:
        - {{ include "holdfast.restore" . | indent 10 | trim }}
          resources: {{ include "holdfast.toolResources" . }}
          volumeMounts: &mounts
            - {name: config, mountPath: /etc/holdfast, readOnly: true}
            - {name: backups, mountPath: /var/backups/holdfast}
      containers:
        - name: backup
          {{- include "holdfast.container" . | nindent 10 }}
          command: [holdfast, backup, /var/backups/holdfast, --follow, --keep, {{ quote .Values.backup.keep }}]
          resources: {{ include "holdfast.toolResources" . }}
          volumeMounts: *mounts
      volumes:
        - {{ include "holdfast.configVolume" . | indent 10 | trim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ .Release.Name }}-backups}
{{- end }}
