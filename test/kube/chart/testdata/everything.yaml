# All that the chart can make, at once.
image: {repository: registry.example.com/felix, tag: "1.2", pullPolicy: Always}
imagePullSecrets: [{name: pull}]
watchNamespaces: [fx, shop]
namespace: shop
operator:
  replicas: 2
  logLevel: debug
  logFormat: text
  workers: 8
  pollInterval: 10s
  extraArgs: [--shutdown-timeout=10s]
  extraEnv: [{name: GOGC, value: "200"}]
  resources: {limits: {memory: 1Gi, cpu: "1"}, requests: {memory: 512Mi}}
  podAnnotations: {example.com/a: b}
  podLabels: {example.com/team: streams}
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: [{key: dedicated, operator: Exists}]
  affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {a: b}}}}]}}
  topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {a: b}}}]
  priorityClassName: system-cluster-critical
serviceAccount: {annotations: {example.com/role: felix}}
metrics:
  podMonitor: {enabled: true, labels: {release: prometheus}}
  prometheusRule: {enabled: true, labels: {release: prometheus}, disabled: [FelixOperatorAbsent]}
  dashboard: {enabled: true, annotations: {folder: streams}}
brokers:
  felix:
    annotations: {example.com/owner: shop}
    spec:
      replicas: 3
      storage: {size: 10Gi}
      listeners: [{name: quic, port: 6000}]
      resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {memory: 1Gi}}
  other:
    spec: {image: "registry.example.com/felix:1.1", replicas: 1, voters: 1, quorum: {replicationFactor: 1}}
caches:
  sessions:
    spec: {brokerRef: {name: felix}, durability: Quorum}
streams:
  orders:
    spec: {brokerRef: {name: felix}, durability: Quorum, shards: 4, retention: {maxAge: 24h, maxBytes: 1Gi}}
  ticks:
    annotations: {example.com/owner: desk}
    spec: {brokerRef: {name: other}, durability: Memory}
access:
  - {serviceAccount: shop, streams: [orders], verbs: [publish, subscribe]}
  - {name: desk-reads, serviceAccount: desk, namespace: desk, verbs: [subscribe]}
