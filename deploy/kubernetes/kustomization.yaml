# The demo bank on three pods, with their PostgreSQL:
#
#   kubectl apply -f deploy/kubernetes/namespace.yaml
#   kubectl apply -k deploy/kubernetes
#
# docs/how-to/kubernetes.md lists what to change for production.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: bank
resources:
  - access.yaml
  - bank.yaml
  - postgres.yaml
images:
  - name: demo-bank
    newName: demo-bank # your registry's name for the image
    newTag: latest
secretGenerator:
  - name: bank
    files: [secrets/password, secrets/token]
generatorOptions:
  disableNameSuffixHash: true # nodes read the files again, so a new secret needs no new pods
