# An application team applies this file in its own namespace. It lets the relay pool "edge" serve the team's streams and
# caches. The relays still check each client's own permissions.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: edge-relays
rules:
  - apiGroups: [felix.dev]
    resources: [felixstreams, felixcaches]
    verbs: [publish, subscribe]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: edge-relays
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: edge-relays
subjects:
  - kind: ServiceAccount
    name: edge
    namespace: platform
