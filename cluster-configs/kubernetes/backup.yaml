# Keeps a backup that is at most a second old.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: holdfast-backup
  labels: {app.kubernetes.io/name: holdfast-backup}
spec:
  # Only one process may write to the volume.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast-backup}
  template:
    metadata:
      # Not the nodes' label: the Services and the disruption budget would take this pod for a node.
      labels: {app.kubernetes.io/name: holdfast-backup}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # restore.sh works here, while its ConfigMap exists.
        - name: restore
          image: holdfast
          command:
            - sh
            - -c
            - >-
              trap exit TERM; [ ! -e /etc/holdfast/restore ] || echo "waiting for restore.sh: see docs/operations/kubernetes.md";
              while [ -e /etc/holdfast/restore ]; do sleep 1; done
          resources:
            requests: {cpu: 20m, memory: 64Mi}
            limits: {memory: 512Mi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/holdfast, readOnly: true}
            - {name: backups, mountPath: /var/backups/holdfast}
      containers:
        - name: backup
          image: holdfast
          command: [holdfast, backup, /var/backups/holdfast, --follow]
          resources:
            requests: {cpu: 20m, memory: 64Mi}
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
              - configMap: {name: holdfast-restore, optional: true}
        - name: backups
          persistentVolumeClaim: {claimName: holdfast-backups}
