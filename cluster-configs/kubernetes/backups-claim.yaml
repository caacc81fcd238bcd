# Not in kustomization.yaml, so that 'kubectl delete -k' keeps the backups. Apply it once.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: holdfast-backups
  labels: {app.kubernetes.io/name: holdfast-backup}
spec:
  # Add a 'storageClassName' whose volumes do not fail together with those of the nodes.
  accessModes: [ReadWriteOnce]
  resources:
    # For three backups more than are kept, each of about 'limits.max-memory' at most.
    requests: {storage: 20Gi}
