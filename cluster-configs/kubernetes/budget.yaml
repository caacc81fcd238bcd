apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  # The majority of the members, as a whole number. A percentage or 'maxUnavailable' would follow 'replicas'.
  minAvailable: 2
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast}
