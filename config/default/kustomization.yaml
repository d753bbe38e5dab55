# Installs the CRDs and an operator that watches all namespaces: kubectl apply --server-side -k config/default
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: felix-system
resources:
  - ../crd
  - ../rbac
  - ../manager
