# Installs an operator that watches only the namespace "felix", which must already exist. To watch more namespaces,
# list them in --namespaces and add a RoleBinding to each. In other namespaces, config/rbac/policy.yaml lets the operator
# change only the metadata of Felix resources, and only while the namespace is being deleted.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../default
  - binding.yaml
patches:
  - patch: |
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRoleBinding
      metadata:
        name: felix-operator
      $patch: delete
  - target:
      kind: Deployment
      name: felix-operator
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --namespaces=felix
