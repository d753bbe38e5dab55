# Grants the operator access to all namespaces. config/one-namespace uses RoleBindings instead.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: felix-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: felix-operator
subjects:
  - kind: ServiceAccount
    name: felix-operator
    namespace: felix-system
