apiVersion: v2
name: felix
description: Installs the Felix operator and, optionally, brokers, streams and stream permissions.
type: application
version: 0.6.0
appVersion: "0.6.0"
# The CRDs' CEL validation rules require Kubernetes 1.30.
kubeVersion: ">=1.30.0-0"
keywords: [streaming, pubsub, quic, operator]
