{{- $name := include "holdfast.name" . }}
{{- if .Values.backup.enabled }}
{{- /* The log and an unfinished backup need the space of three. */}}
{{- $data := include "holdfast.dataMebibytes" . | atoi }}
{{- $keep := min .Values.backup.keep (sub (div (include "holdfast.mebibytes" .Values.backup.storage.size | atoi) $data) 3) }}
{{- if lt $keep 1 }}{{ fail (printf "for this 'memory', 'backup.storage.size' must be at least %dMi" (mul 4 $data)) }}{{ end }}
apiVersion: v1
kind: PersistentVolumeClaim
{{- $kept := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Delete=false,Prune=false" }}
metadata: {{- include "holdfast.metadata" (list . "-backups" $kept) | nindent 2 }}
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
metadata: {{- include "holdfast.metadata" (list . "-backup" dict) | nindent 2 }}
spec:
  # Only one process may write to the volume.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ include "holdfast.selector" (list . "holdfast-backup") }}
  template:
    metadata: {{- include "holdfast.podMetadata" (list . "holdfast-backup" dict) | nindent 6 }}
    spec:
      {{- include "holdfast.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      initContainers:
        - {{ include "holdfast.restore" . | indent 10 | trim }}
          {{- include "holdfast.tool" . | nindent 10 }}
          volumeMounts: &mounts
            - {name: config, mountPath: /etc/holdfast, readOnly: true}
            - {name: backups, mountPath: /var/backups/holdfast}
      containers:
        - name: backup
          {{- include "holdfast.container" . | nindent 10 }}
          command: [holdfast, backup, /var/backups/holdfast, --follow, --keep, {{ quote $keep }}]
          # 'holdfast verify' loads the data, as a node does.
          resources: {{ merge (dict "limits" (dict "memory" .Values.memory)) (deepCopy .Values.toolResources) | toJson }}
          workingDir: /var/backups/holdfast
          volumeMounts: *mounts
      volumes:
        - {{ include "holdfast.configVolume" . | indent 10 | trim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ $name }}-backups}
{{- end }}
