# Default values of the Felix chart. See README.md for an example.

# Value of the app.kubernetes.io/name label. Defaults to the chart name. Cannot be changed after installation.
nameOverride: ""
# Prefix of resource names. Defaults to the release name, followed by the chart name unless the release name contains
# it.
fullnameOverride: ""

image:
  # Image repository for the operator and for the brokers that this chart creates.
  repository: felix
  # Image tag. Defaults to the chart's appVersion.
  tag: ""
  # Image digest (sha256:...). Takes precedence over the tag.
  digest: ""
  # Pull policy for the operator and the chart's Jobs: Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent
# Pull secrets for the operator, the chart's Jobs and the test broker. For other brokers, set them in spec.podTemplate.
imagePullSecrets: []

# Not used by this chart. A parent chart can name it in its dependency's condition.
enabled: true

# Omit user and group IDs from all pods, including those of brokers, so that OpenShift can assign them.
assignedUID: false

# Overrides of the pod security context of the operator, the chart's Jobs and the test broker.
podSecurityContext: {}

# Namespaces that the operator manages, each with a RoleBinding. If empty, it manages all namespaces.
watchNamespaces: []

operator:
  # Number of operator pods. One is elected leader and the others stand by.
  replicas: 1
  # Log level: debug, info, warn or error.
  logLevel: info
  # Log format: json or text.
  logFormat: json
  # Maximum number of concurrent reconciles per resource kind.
  workers: 8
  # Interval at which the operator polls broker status.
  pollInterval: 5s
  # Additional operator flags. See felix-operator --help.
  extraArgs: []
  # Additional environment variables for the operator container.
  extraEnv: []
  # Compute resources of the operator. A memory limit in Mi or Gi also sets GOMEMLIMIT to 85% of the limit.
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}
  # Additional annotations for the operator pods.
  podAnnotations: {}
  # Additional labels for the operator pods.
  podLabels: {}
  # Node selector for the operator, the chart's Jobs and the test broker.
  nodeSelector: {}
  # Tolerations for the operator, the chart's Jobs and the test broker.
  tolerations: []
  # Affinity rules for the operator pods.
  affinity: {}
  # Topology spread constraints for the operator pods.
  topologySpreadConstraints: []
  # PriorityClass of the operator pods.
  priorityClassName: ""

serviceAccount:
  # Create the operator's ServiceAccount.
  create: true
  # Name of the ServiceAccount. Defaults to the Deployment's name. Required if create is false.
  name: ""
  # Annotations for the ServiceAccount.
  annotations: {}

rbac:
  # Create the operator's roles and bindings.
  create: true
  # With the roles, create the ValidatingAdmissionPolicies that stop the operator from changing other owners' objects.
  admissionPolicy: true
  # Create the ClusterRole felix-broker, which brokers need to authenticate clients. It is retained on uninstall.
  brokerRole: true
  # Add permissions on Felix resources to the built-in view, edit and admin roles.
  userRoles: true

crds:
  # Install and upgrade the CRDs. They are retained on uninstall.
  install: true

metrics:
  # Create a Service for the operator's metrics.
  service: true
  podMonitor:
    # Create a PodMonitor for the operator. The operator creates the brokers' PodMonitors.
    enabled: false
    # Scrape interval for the operator.
    interval: 30s
    # Labels for the operator's and the brokers' PodMonitors, to match your Prometheus podMonitorSelector.
    labels: {}
  prometheusRule:
    # Create a PrometheusRule with the Felix alerts.
    enabled: false
    # Additional labels, to match your Prometheus ruleSelector.
    labels: {}
    # Names of alerts to omit.
    disabled: []
  dashboard:
    # Create a ConfigMap that contains the Grafana dashboard.
    enabled: false
    # Labels by which the Grafana sidecar discovers the ConfigMap.
    labels: {grafana_dashboard: "1"}
    # Annotations for the dashboard ConfigMap.
    annotations: {}

# Namespace for brokers, streams, caches, access and helm test. Defaults to the release namespace or, if that is not watched,
# the first of watchNamespaces.
namespace: ""
# FelixBrokers to apply, as NAME: {spec, annotations}. spec.image defaults to the chart's image.
brokers: {}
# FelixStreams to apply, as NAME: {spec, annotations}.
streams: {}
# FelixCaches to apply, as NAME: {spec, annotations}.
caches: {}
# Stream permissions. Each entry creates a Role and RoleBinding that grant verbs (publish, read, subscribe, manage) to
# serviceAccount. Optional keys are caches, streams (defaults to all unless caches is set), namespace (of the
# ServiceAccount) and name (of the Role).
access: []

wait:
  # Wait until the operator has rolled out brokers, streams and caches, and fail the release if one stalls.
  enabled: false
  # Time limit for that wait. Helm's --timeout also applies.
  timeoutSeconds: 1800

test:
  # FelixBroker that helm test uses. Defaults to the alphabetically first of brokers, or to a temporary single broker.
  broker: ""
