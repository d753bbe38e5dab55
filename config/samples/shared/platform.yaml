# The platform team applies this file. It admits the namespaces team-a and team-b to the FelixBroker "felix" in the
# namespace "platform".
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: felix-store
  namespace: platform
rules:
  - apiGroups: [felix.dev]
    resources: [felixbrokers]
    resourceNames: [felix]
    verbs: [store]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: felix-teams
  namespace: platform
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: felix-store
subjects:
  - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:serviceaccounts:team-a"}
  - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:serviceaccounts:team-b"}
