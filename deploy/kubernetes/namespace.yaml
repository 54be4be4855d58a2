# Apply this file separately. Deleting the namespace deletes the database's disk, so "kubectl delete -k" must not include it.
apiVersion: v1
kind: Namespace
metadata:
  name: bank
  annotations: # Argo CD and Flux never delete the namespace
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    pod-security.kubernetes.io/enforce: restricted
