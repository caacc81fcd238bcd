{{- if .Values.backup.enabled }}
{{- $logouts := include "holdfast.labels" (list . "holdfast-logouts") -}}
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
# Keeps the list of logouts for a restore.
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "holdfast.metadata" (list . "-logouts") | nindent 2 }}
spec:
  # Only one process may write the list.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ $logouts }}
  template:
    metadata:
      labels: {{ $logouts }}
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
        - name: logouts
          {{- include "holdfast.container" . | nindent 10 }}
          command: [sh, -c, {{ .Files.Get "files/logouts.sh" | toJson }}]
          resources: {{ include "holdfast.toolResources" . }}
          volumeMounts: *mounts
      volumes:
        - {{ include "holdfast.configVolume" . | indent 10 | trim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ .Release.Name }}-backups}
---
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "holdfast.metadata" (list . "-backup") | nindent 2 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 1800
  jobTemplate:
    spec:
      backoffLimit: 2
      # While a job hangs, no other starts.
      activeDeadlineSeconds: 7200
      template:
        metadata:
          labels: {{ include "holdfast.labels" (list . "holdfast-backup") }}
        spec:
          {{- include "holdfast.pod" . | nindent 10 }}
          automountServiceAccountToken: false
          restartPolicy: Never
          # Only one machine can mount the volume, and the list of logouts is always written to it.
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector:
                    matchLabels: {{ $logouts }}
          containers:
            - name: backup
              {{- include "holdfast.container" . | nindent 14 }}
              command: [holdfast, backup, /var/backups/holdfast, --keep, {{ quote .Values.backup.keep }}]
              resources: {{ include "holdfast.toolResources" . }}
              volumeMounts:
                - {name: config, mountPath: /etc/holdfast, readOnly: true}
                - {name: backups, mountPath: /var/backups/holdfast}
          volumes:
            - {{ include "holdfast.configVolume" . | indent 14 | trim }}
            - name: backups
              persistentVolumeClaim: {claimName: {{ .Release.Name }}-backups}
{{- end }}
