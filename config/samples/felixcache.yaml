apiVersion: felix.dev/v1alpha1
kind: FelixCache
metadata:
  name: sessions
spec:
  brokerRef:
    name: felix
  durability: Quorum
  maxBytes: 64Mi
