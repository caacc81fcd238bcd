# Three nodes in the namespace 'holdfast'. Create the keys' Secret and the backups' claim first: see docs/operations/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# The host names in holdfast.yaml contain the namespace.
namespace: holdfast
resources: [services.yaml, statefulset.yaml, budget.yaml, backup.yaml]
images:
  # Add 'newName' with the image's name in your registry.
  - name: holdfast
    newTag: 0.5.0
configMapGenerator:
  - name: holdfast
    files: [holdfast.yaml]
generatorOptions:
  # A changed configuration reaches the running pods, and does not restart them.
  disableNameSuffixHash: true
