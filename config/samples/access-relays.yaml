# Allows the relays in felixbroker-relays.yaml to publish and subscribe to every stream and cache in the namespace.
# Subscribing to every stream also lets the relays fetch the revocation list.
# The operator does not grant this automatically. Relays also authorize each client individually.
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
