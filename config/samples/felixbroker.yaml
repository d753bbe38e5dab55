apiVersion: felix.dev/v1alpha1
kind: FelixBroker
metadata:
  name: felix
spec:
  image: felix:latest
  replicas: 3
  listeners:
    - {name: quic, port: 5000, transport: Both} # TCP costs brokers less CPU than QUIC
  storage:
    size: 10Gi
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 1Gi}
