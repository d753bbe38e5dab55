# Allows the ServiceAccount "shop" to publish and subscribe to the stream "orders". A client pod mounts the brokers'
# CA certificate and a projected token with the audience felix.dev/NAMESPACE/NAME, which the kubelet renews:
#
#   serviceAccountName: shop
#   containers:
#     - name: shop
#       volumeMounts:
#         - {name: felix, mountPath: /var/run/felix, readOnly: true}
#   volumes:
#     - name: felix
#       projected:
#         sources:
#           - serviceAccountToken: {audience: felix.dev/NAMESPACE/felix, path: token}
#           - configMap: {name: felix-ca}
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
