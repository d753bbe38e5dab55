# An application team applies this file in its own namespace. The operator then creates the ConfigMap "felix.platform"
# there, with the brokers' address and CA.
apiVersion: felix.dev/v1alpha1
kind: FelixStream
metadata:
  name: orders
spec:
  brokerRef:
    name: felix
    namespace: platform
  durability: Quorum
  retention:
    maxAge: 24h
    maxBytes: 100Mi
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: orders
rules:
  - apiGroups: [felix.dev]
    resources: [felixstreams]
    resourceNames: [orders]
    verbs: [publish, subscribe]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: orders
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: orders
subjects:
  - kind: ServiceAccount
    name: shop
