apiVersion: batch/v1
kind: CronJob
metadata:
  name: holdfast-backup
  labels: {app.kubernetes.io/name: holdfast-backup}
spec:
  # Change the alert HoldfastBackupOld with it.
  schedule: "17 * * * *"
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 1800
  jobTemplate:
    spec:
      backoffLimit: 2
      # While a job hangs, no other starts.
      activeDeadlineSeconds: 7200
      template:
        metadata:
          # Not the nodes' label: the Services and the disruption budget would take this pod for a node.
          labels: {app.kubernetes.io/name: holdfast-backup}
        spec:
          restartPolicy: Never
          # Only one machine can mount the volume, and the list of logouts is always written to it.
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector:
                    matchLabels: {app.kubernetes.io/name: holdfast-logouts}
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              image: holdfast
              command: [holdfast, backup, /var/backups/holdfast, --keep, "24"]
              resources:
                requests: {cpu: 100m, memory: 256Mi}
                limits: {memory: 512Mi}
              securityContext:
                readOnlyRootFilesystem: true
                allowPrivilegeEscalation: false
                capabilities: {drop: [ALL]}
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts:
                - {name: config, mountPath: /etc/holdfast, readOnly: true}
                - {name: backups, mountPath: /var/backups/holdfast}
          volumes:
            - name: config
              projected:
                # 0440, as for the nodes.
                defaultMode: 288
                sources:
                  - configMap: {name: holdfast}
                  - secret: {name: holdfast-keys}
            - name: backups
              persistentVolumeClaim: {claimName: holdfast-backups}
