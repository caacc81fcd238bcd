# Keeps the list of ended sessions for 'holdfast restore --revoked', beside the backups.
# It starts once its Secret exists: see docs/operations/kubernetes.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: holdfast-logouts
  labels: {app.kubernetes.io/name: holdfast-logouts}
spec:
  # Only one process may write the list.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast-logouts}
  template:
    metadata:
      labels: {app.kubernetes.io/name: holdfast-logouts}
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
        - name: logouts
          image: holdfast
          # Ends once a day and begins a new file, so that 'holdfast backup --keep' can delete those that no backup needs.
          command:
            - sh
            - -c
            - >-
              cd /var/backups/holdfast && exec timeout 1d holdfast session events --handles --all
              --cursor holdfast-logouts.cursor >>"holdfast-logouts-`date -u +%F`.txt"
          env:
            - {name: HOLDFAST_USER, value: logouts}
            - name: HOLDFAST_PASSWORD
              valueFrom: {secretKeyRef: {name: holdfast-logouts, key: password}}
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
