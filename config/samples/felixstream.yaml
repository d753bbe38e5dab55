apiVersion: felix.dev/v1alpha1
kind: FelixStream
metadata:
  name: orders
spec:
  brokerRef:
    name: felix
  durability: Quorum
  shards: 4
  unsetPolicy: Reset # removing a field undoes it
  retention:
    maxAge: 24h
    maxBytes: 1Gi
