# Permissions that the operator needs regardless of which namespaces it watches.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: felix-operator-cluster
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: felix-operator-cluster
subjects:
  - kind: ServiceAccount
    name: felix-operator
    namespace: felix-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: felix-operator-lease
  namespace: felix-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: felix-operator-lease
subjects:
  - kind: ServiceAccount
    name: felix-operator
    namespace: felix-system
