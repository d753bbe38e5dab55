---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    controller-gen.kubebuilder.io/version: v0.23.0
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: felixbrokers.felix.dev
spec:
  group: felix.dev
  names:
    categories:
    - felix
    kind: FelixBroker
    listKind: FelixBrokerList
    plural: felixbrokers
    shortNames:
    - fxb
    singular: felixbroker
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: Number of ready brokers
      jsonPath: .status.readyReplicas
      name: Brokers
      type: integer
    - description: Desired number of brokers
      jsonPath: .status.targetReplicas
      name: Target
      type: integer
    - description: Whether all brokers are active and all groups are fully replicated
      jsonPath: .status.conditions[?(@.type=="Healthy")].status
      name: In-sync
      type: string
    - description: Leader of the metadata Raft group
      jsonPath: .status.metadataLeader
      name: Leader
      type: string
    - description: Felix versions that the brokers run
      jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: Number of zones in which brokers run
      jsonPath: .status.zones
      name: Zones
      priority: 1
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: FelixBroker is a cluster of Felix brokers or, if spec.upstream
          is set, a pool of stateless relays.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          spec:
            description: Desired state of the broker cluster or relay pool.
            properties:
              alwaysProxy:
                description: |-
                  If true, any broker serves all shards to the Python and Rust clients instead of redirecting them, so one address is
                  enough. It applies to all listeners. The Go client and the felix command do not need it, and relays ignore it.
                  Defaults to false. Changing it restarts the brokers.
                type: boolean
              assignedUID:
                description: |-
                  If true, pods specify no runAsUser, runAsGroup or fsGroup, so that the platform can assign them, as OpenShift's
                  restricted-v2 policy does. The platform or podTemplate must then set fsGroup. If false, all three are 65532.
                  Changing it restarts the brokers.
                type: boolean
              auth:
                description: OpenID Connect issuers and the handling of expired tokens.
                  Changing it restarts the brokers.
                properties:
                  keepExpiredSessions:
                    description: |-
                      If true, an authenticated connection keeps its access after its token expires or its signing key is removed. If
                      false, clients must renew their tokens. Changing it restarts the brokers.
                    type: boolean
                  oidc:
                    description: |-
                      OpenID Connect issuers whose tokens the brokers accept. The brokers must be able to reach them. Changing them
                      restarts the brokers.
                    items:
                      description: OIDCIssuer is an OpenID Connect issuer that one
                        tenant trusts.
                      properties:
                        audienceClaim:
                          description: Claim that audiences is matched against, such
                            as client_id for Amazon Cognito access tokens. Defaults
                            to aud.
                          maxLength: 253
                          type: string
                        audiences:
                          description: Accepted values of the tokens' aud claim, or
                            of the claim that audienceClaim names.
                          items:
                            maxLength: 253
                            minLength: 1
                            type: string
                          maxItems: 8
                          minItems: 1
                          type: array
                          x-kubernetes-list-type: set
                        caBundle:
                          description: |-
                            PEM-encoded CA certificates that verify the issuer's TLS certificate. Defaults to the image's public roots. If it
                            contains no certificate, the operator omits the issuer and sets the Supported condition to False.
                          maxLength: 16384
                          type: string
                        groupsClaim:
                          description: 'Claim that a rule''s group is matched against:
                            a list, or an object with a key for each group. Defaults
                            to groups.'
                          maxLength: 253
                          type: string
                        issuer:
                          description: Exact value of the tokens' iss claim, an HTTPS
                            URL.
                          maxLength: 512
                          pattern: ^https://[A-Za-z0-9][-A-Za-z0-9.]*(:[0-9]{1,5})?(/([-A-Za-z0-9._~/:@?=&+]|%[0-9A-Fa-f]{2})*)?$
                          type: string
                        jwksURL:
                          description: HTTPS URL of the issuer's keys. If unset, it
                            is discovered.
                          maxLength: 512
                          pattern: ^https://[A-Za-z0-9][-A-Za-z0-9.]*(:[0-9]{1,5})?(/([-A-Za-z0-9._~/:@?=&+]|%[0-9A-Fa-f]{2})*)?$
                          type: string
                        permissionsClaim:
                          description: Claim that lists Felix permissions. If unset,
                            only rules grant permissions.
                          maxLength: 253
                          minLength: 1
                          type: string
                        rules:
                          description: Rules that grant permissions. A token has the
                            permissions of every rule that it matches.
                          items:
                            description: OIDCRule grants permissions to tokens that
                              meet all of its conditions. Without conditions, it matches
                              every token.
                            properties:
                              claims:
                                additionalProperties:
                                  type: string
                                description: Claim names, and the values that those
                                  claims must equal or contain.
                                maxProperties: 16
                                type: object
                              everyToken:
                                description: |-
                                  Whether the rule is meant to have no condition. The defaults of 0.6 require true for a rule without group and claims.
                                  Defaults to false. An image before 0.6.0 does not start with true.
                                type: boolean
                              group:
                                description: Group that the token's groups claim must
                                  contain. If unset, groups are not checked.
                                maxLength: 253
                                minLength: 1
                                type: string
                              permissions:
                                description: |-
                                  Permissions to grant, as ACTION:RESOURCE, such as stream.publish:stream:shop/default/*. ACTION is stream.publish,
                                  stream.read, stream.subscribe, stream.manage, stream.trim, cache.read, cache.write, cache.manage, group.consume,
                                  group.manage, ns.manage, tenant.manage or node.view. The RESOURCE of node.view must be cluster:*. For
                                  stream.read and stream.publish, the RESOURCE key:TENANT/NAMESPACE/STREAM/KEY grants only the records with that
                                  key. KEY is percent-encoded, a final * makes it a prefix, and ${CLAIM} in it stands for a claim of the token.
                                items:
                                  maxLength: 512
                                  pattern: ^stream\.(publish|subscribe|manage):\S+$|^(stream\.(read|trim)|cache\.(read|write|manage)|group\.(consume|manage)|(ns|tenant)\.manage):\S+$|^node\.view:cluster:\*$
                                  type: string
                                maxItems: 32
                                minItems: 1
                                type: array
                                x-kubernetes-list-type: set
                            required:
                            - permissions
                            type: object
                            x-kubernetes-validations:
                            - message: everyToken cannot be combined with group or
                                claims
                              rule: '!has(self.everyToken) || !self.everyToken ||
                                !has(self.group) && (!has(self.claims) || size(self.claims)
                                == 0)'
                          maxItems: 64
                          minItems: 1
                          type: array
                          x-kubernetes-list-type: atomic
                        subjectClaim:
                          description: Claim that identifies the client. Defaults
                            to sub.
                          maxLength: 253
                          type: string
                        tenant:
                          description: Tenant for which the tokens are valid. The
                            tenant of a FelixStream defaults to its Kubernetes namespace.
                          maxLength: 128
                          pattern: ^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$
                          type: string
                      required:
                      - audiences
                      - issuer
                      - tenant
                      type: object
                      x-kubernetes-validations:
                      - message: an OIDC issuer requires rules or permissionsClaim
                        rule: has(self.rules) || has(self.permissionsClaim)
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - tenant
                    - issuer
                    x-kubernetes-list-type: map
                    x-kubernetes-validations:
                    - message: tenants that trust the same issuer must have different
                        audiences
                      rule: self.all(a, self.all(b, a.tenant == b.tenant || a.issuer
                        != b.issuer || !a.audiences.exists(x, x in b.audiences)))
                type: object
              autoRebalance:
                description: |-
                  Whether the brokers automatically move Durable shards, replicas and leaders to even out traffic and stored bytes.
                  Drains and repairs continue if it is false. If unset, the operator keeps the cluster's setting, which is initially
                  true and which kubectl felix rebalance --auto changes. Can be changed without a restart. Not allowed for relay pools.
                type: boolean
              autoscaling:
                description: |-
                  Settings of the built-in autoscaler. If unset, autoscaling is disabled. Leave it unset when a
                  HorizontalPodAutoscaler or KEDA scales this FelixBroker. Can be changed.
                properties:
                  maxReplicas:
                    description: Maximum number of brokers. A larger quorum.replicationFactor
                      takes precedence. Can be changed.
                    format: int32
                    maximum: 99
                    minimum: 1
                    type: integer
                  metrics:
                    description: |-
                      Load metrics and their per-broker targets. The autoscaler uses the metric that requires the most brokers. Required
                      unless mode is "Off". Can be changed.
                    items:
                      description: AutoscalingMetric is a load metric with its per-broker
                        target.
                      properties:
                        target:
                          anyOf:
                          - type: integer
                          - type: string
                          description: |-
                            Target value per broker, in the metric's unit: bytes per second, connections or a ratio. Write 70% as 700m,
                            including for CPUUtilization. Targets for ingress, egress and storage apply to the busiest broker. The others, and
                            all targets of a relay pool, apply to the average. Can be changed.
                          pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          x-kubernetes-int-or-string: true
                          x-kubernetes-validations:
                          - message: target must be greater than 0
                            rule: quantity(string(self)).isGreaterThan(quantity('0'))
                        type:
                          description: |-
                            Metric to scale on. IngressBytesPerSecond is the rate of published payload bytes. EgressBytesPerSecond is the rate
                            of bytes sent to subscribers. Connections is the number of client connections. QueueFillRatio is the average fill
                            level of subscriber queues. StorageUsedRatio is the fraction of the volume in use. CPUUtilization is CPU usage
                            divided by the CPU request. Can be changed.
                          enum:
                          - IngressBytesPerSecond
                          - EgressBytesPerSecond
                          - Connections
                          - QueueFillRatio
                          - StorageUsedRatio
                          - CPUUtilization
                          type: string
                      required:
                      - target
                      - type
                      type: object
                    maxItems: 6
                    type: array
                    x-kubernetes-list-map-keys:
                    - type
                    x-kubernetes-list-type: map
                  minReplicas:
                    description: |-
                      Minimum number of brokers. The autoscaler also never scales below voters or quorum.replicationFactor. Defaults to
                      the larger of those two, or to 1 for relay pools. Can be changed.
                    format: int32
                    maximum: 99
                    minimum: 1
                    type: integer
                  mode:
                    description: |-
                      Autoscaler mode. "Off" disables it (quote the value, or YAML reads a boolean). Recommend only sets
                      status.recommendedReplicas. Internal scales the brokers by setting status.targetReplicas. Can be changed.
                    enum:
                    - "Off"
                    - Recommend
                    - Internal
                    type: string
                  onMetricsMissing:
                    default: Hold
                    description: |-
                      Action when metrics are missing or stale. Hold keeps the current number of brokers. MaxReplicas scales up in steps
                      to maxReplicas. Defaults to Hold. Can be changed.
                    enum:
                    - Hold
                    - MaxReplicas
                    type: string
                  scaleDown:
                    default:
                      cooldown: 15m
                      maxStep: 1
                      stabilizationWindow: 30m
                    description: Rate limits for removing brokers. Defaults to maxStep
                      1, stabilizationWindow 30m and cooldown 15m. Can be changed.
                    properties:
                      cooldown:
                        description: |-
                          Minimum time after a scaling step before the next step in this direction. Defaults to 0s for scaleUp and 15m for
                          scaleDown. Can be changed.
                        maxLength: 32
                        pattern: ^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$
                        type: string
                        x-kubernetes-validations:
                        - message: cooldown must be at least 0s
                          rule: duration(self) >= duration('0s')
                      maxStep:
                        description: Maximum number of brokers added or removed in
                          one step. Defaults to 1. Can be changed.
                        format: int32
                        maximum: 10
                        minimum: 1
                        type: integer
                      stabilizationWindow:
                        description: |-
                          How long the load must call for a change before the autoscaler acts. Defaults to 60s for scaleUp and 30m for
                          scaleDown. Can be changed.
                        maxLength: 32
                        pattern: ^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$
                        type: string
                        x-kubernetes-validations:
                        - message: stabilizationWindow must be at least 0s
                          rule: duration(self) >= duration('0s')
                    type: object
                  scaleUp:
                    default:
                      cooldown: 0s
                      maxStep: 1
                      stabilizationWindow: 60s
                    description: Rate limits for adding brokers. Defaults to maxStep
                      1, stabilizationWindow 60s and cooldown 0s. Can be changed.
                    properties:
                      cooldown:
                        description: |-
                          Minimum time after a scaling step before the next step in this direction. Defaults to 0s for scaleUp and 15m for
                          scaleDown. Can be changed.
                        maxLength: 32
                        pattern: ^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$
                        type: string
                        x-kubernetes-validations:
                        - message: cooldown must be at least 0s
                          rule: duration(self) >= duration('0s')
                      maxStep:
                        description: Maximum number of brokers added or removed in
                          one step. Defaults to 1. Can be changed.
                        format: int32
                        maximum: 10
                        minimum: 1
                        type: integer
                      stabilizationWindow:
                        description: |-
                          How long the load must call for a change before the autoscaler acts. Defaults to 60s for scaleUp and 30m for
                          scaleDown. Can be changed.
                        maxLength: 32
                        pattern: ^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$
                        type: string
                        x-kubernetes-validations:
                        - message: stabilizationWindow must be at least 0s
                          rule: duration(self) >= duration('0s')
                    type: object
                required:
                - maxReplicas
                - mode
                type: object
                x-kubernetes-validations:
                - message: autoscaling.minReplicas must be at most maxReplicas
                  rule: '!has(self.minReplicas) || self.minReplicas <= self.maxReplicas'
                - message: autoscaling.metrics must not be empty unless mode is Off
                  rule: self.mode == 'Off' || (has(self.metrics) && size(self.metrics)
                    > 0)
              backup:
                description: Scheduled backups to S3-compatible storage. Requires
                  storage. Can be changed without restarting the brokers.
                properties:
                  destination:
                    description: Location to which backups are written. Use a separate
                      one for each FelixBroker.
                    properties:
                      caConfigMap:
                        description: Name of a ConfigMap whose key ca.crt contains
                          the CA certificates of the server. Defaults to the system
                          roots.
                        maxLength: 253
                        type: string
                      credentialsSecret:
                        description: |-
                          Name of a Secret with the keys AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and optionally AWS_SESSION_TOKEN. If
                          unset, the pod uses the workload identity of the brokers' ServiceAccount or the instance role of its node.
                        maxLength: 253
                        type: string
                      endpoint:
                        description: URL of the S3-compatible server. Defaults to
                          Amazon S3.
                        maxLength: 1024
                        pattern: ^https?://[^/@\s]+/?$
                        type: string
                      region:
                        description: Region of the bucket. If unset, it is detected.
                        maxLength: 63
                        type: string
                      url:
                        description: Bucket and optional prefix, as s3://BUCKET/PREFIX.
                          The bucket must exist.
                        maxLength: 1024
                        pattern: ^s3://[^/@\s]+(/.*)?$
                        type: string
                    required:
                    - url
                    type: object
                  exclude:
                    description: Streams to omit, as TENANT/NAMESPACE/NAME.
                    items:
                      maxLength: 800
                      pattern: ^[^/]+/[^/]+/[^/]+$
                      type: string
                    maxItems: 100
                    type: array
                    x-kubernetes-list-type: set
                  podTemplate:
                    description: |-
                      Overrides for the backup pod. It inherits the brokers' labels, annotations, proxy variables, priority class, DNS
                      settings, security contexts and node placement.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Additional pod annotations. They override those
                          inherited from the brokers.
                        maxProperties: 64
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Additional pod labels. They cannot override the
                          operator's labels.
                        maxProperties: 64
                        type: object
                      spec:
                        description: |-
                          Strategic merge patch applied to the pod spec. Settings of the container "felix" apply to every step of the Job.
                          The patch cannot add containers other than init containers, or change the ServiceAccount or the arguments.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                  resources:
                    description: Compute resources of the backup pod. If unset, it
                      requests 50m CPU and 256Mi of memory and is limited to 1Gi.
                    properties:
                      claims:
                        description: |-
                          Dynamic resource claims that the broker container uses, defined in podTemplate.spec.resourceClaims. Changing them
                          restarts the brokers.
                        items:
                          description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                          properties:
                            name:
                              description: |-
                                Name must match the name of one entry in pod.spec.resourceClaims of
                                the Pod where this field is used. It makes that resource available
                                inside a container.
                              type: string
                            request:
                              description: |-
                                Request is the name chosen for a request in the referenced claim.
                                If empty, everything from the claim is made available, otherwise
                                only the result of this request.
                              type: string
                          required:
                          - name
                          type: object
                        maxItems: 8
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          x-kubernetes-int-or-string: true
                        description: Resource limits of the broker container, such
                          as cpu and memory. Changing them restarts the brokers.
                        maxProperties: 8
                        type: object
                        x-kubernetes-validations:
                        - message: resources.limits must be valid quantities
                          rule: self.all(name, isQuantity(string(self[name])))
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          x-kubernetes-int-or-string: true
                        description: Resource requests of the broker container, such
                          as cpu and memory. Changing them restarts the brokers.
                        maxProperties: 8
                        type: object
                        x-kubernetes-validations:
                        - message: resources.requests must be valid quantities
                          rule: self.all(name, isQuantity(string(self[name])))
                    type: object
                  retention:
                    description: Backups to retain. The others are deleted after each
                      successful backup. If unset, all are retained.
                    properties:
                      keep:
                        description: Number of newest backups to retain.
                        format: int32
                        maximum: 100000
                        minimum: 1
                        type: integer
                      keepWithin:
                        description: Age up to which backups are retained, as a duration
                          such as 720h (30 days).
                        maxLength: 32
                        pattern: ^([0-9]+(\.[0-9]+)?(s|m|h))+$
                        type: string
                        x-kubernetes-validations:
                        - message: backup.retention.keepWithin must be at least 1m
                          rule: duration(self) >= duration('1m')
                    type: object
                  schedule:
                    description: Schedule in the cron format of a CronJob, in UTC,
                      such as "0 3 * * *" or "@hourly".
                    maxLength: 128
                    type: string
                    x-kubernetes-validations:
                    - message: backup.schedule must have five cron fields or be a
                        macro such as @daily
                      rule: self.matches(r'^(@[a-z]+( \S+)?|\S+( +\S+){4})$')
                  staleAfter:
                    default: 26h
                    description: |-
                      Time without a successful backup after which status.backup.stale is set and the alert FelixBackupStale fires. It
                      must exceed the interval of the schedule. Defaults to 26h.
                    maxLength: 32
                    pattern: ^([0-9]+(\.[0-9]+)?(s|m|h))+$
                    type: string
                    x-kubernetes-validations:
                    - message: backup.staleAfter must be at least 1m
                      rule: duration(self) >= duration('1m')
                  suspend:
                    description: If true, scheduled backups do not start. You can
                      still start one with kubectl felix backup.
                    type: boolean
                  timeout:
                    description: |-
                      Time after which a backup Job is stopped and fails, including its retries. A running Job blocks the
                      schedule. Defaults to 24h.
                    maxLength: 32
                    pattern: ^([0-9]+(\.[0-9]+)?(s|m|h))+$
                    type: string
                    x-kubernetes-validations:
                    - message: timeout must be at least 1m
                      rule: duration(self) >= duration('1m')
                required:
                - destination
                - schedule
                type: object
              defaultDurability:
                description: |-
                  Durability of a stream or cache that is created with the CLI or the admin API and specifies none. Durable stores
                  each shard on one broker, and Quorum replicates it. A FelixStream or FelixCache always uses its own spec.durability.
                  Defaults to Quorum with the defaults of 0.6, and otherwise to Durable. Has no effect on relay pools. Changing it
                  restarts the brokers.
                enum:
                - Durable
                - Quorum
                type: string
              defaults:
                description: |-
                  Release whose defaults apply: "0.5" or "0.6". With "0.6", streams that are created with the CLI are replicated, a
                  new FelixStream or FelixCache with one copy must accept that explicitly, and the first listener also serves TCP.
                  docs/reference/defaults.md lists all changes. Existing streams are not changed. Defaults to "0.5". An image before
                  0.6.0 does not start with it. Changing it restarts the brokers.
                enum:
                - "0.5"
                - "0.6"
                type: string
              deletionPolicy:
                default: Protect
                description: |-
                  Deletion protection. Protect blocks deletion while a FelixStream or FelixCache references this FelixBroker, unless
                  the namespace is being deleted. Delete ignores them. With either value, deletion waits while it would destroy a volume
                  that storage.whenDeleted retains, because its PersistentVolumeClaim is terminating. Defaults to Protect. Can be
                  changed.
                enum:
                - Protect
                - Delete
                type: string
              delivery:
                default: {}
                description: Settings for delivering records to subscribers. A FelixStream
                  can override subscriberQueue and replayRingMaxBytes.
                properties:
                  egress:
                    default: {}
                    description: Memory limits for records waiting to be sent to subscribers.
                    properties:
                      maxBytesPerConnection:
                        anyOf:
                        - type: integer
                        - type: string
                        default: 256Mi
                        description: |-
                          Maximum number of bytes read from logs but not yet sent, across all subscriptions of one connection. Defaults to
                          256Mi. Changing it restarts the brokers.
                        pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        x-kubernetes-int-or-string: true
                    type: object
                  fanoutBatch:
                    default: {}
                    description: Limits for combining small publishes into one frame
                      for delivery.
                    properties:
                      flushDelay:
                        default: 200us
                        description: |-
                          Longest time that the records of a busy shard wait to share a write to a subscriber, up to 1s. A lone record is
                          sent at once. 0s disables the wait. Defaults to 200us. Changing it restarts the brokers.
                        maxLength: 32
                        pattern: ^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$
                        type: string
                        x-kubernetes-validations:
                        - message: fanoutBatch.flushDelay must be between 0s and 1s
                          rule: duration(self) >= duration('0s') && duration(self)
                            <= duration('1s')
                      maxBytes:
                        anyOf:
                        - type: integer
                        - type: string
                        default: 256Ki
                        description: |-
                          Maximum number of bytes combined into one frame. Must not exceed subscriberQueue.maxBytes. The operator caps it at
                          the frame limit, just under 16Mi. Defaults to 256Ki. Changing it restarts the brokers.
                        pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: fanoutBatch.maxBytes must be greater than 0
                          rule: quantity(string(self)).isGreaterThan(quantity('0'))
                      maxEvents:
                        default: 64
                        description: Maximum number of records combined into one frame.
                          Defaults to 64. Changing it restarts the brokers.
                        format: int32
                        maximum: 65536
                        minimum: 1
                        type: integer
                    type: object
                  lanes:
                    default: {}
                    description: Settings of the delivery lanes, the workers that
                      notify subscriptions of new records.
                    properties:
                      count:
                        default: 4
                        description: Number of delivery lanes per broker. Defaults
                          to 4. Changing it restarts the brokers.
                        format: int32
                        maximum: 64
                        minimum: 1
                        type: integer
                      shardPolicy:
                        default: Auto
                        description: |-
                          Method of assigning subscriptions to lanes. SubscriberIDHash hashes the subscription ID. ConnectionIDHash hashes
                          the connection ID. RoundRobinPin assigns lanes in rotation. Auto uses the broker's default, SubscriberIDHash.
                          Defaults to Auto. Changing it restarts the brokers.
                        enum:
                        - Auto
                        - SubscriberIDHash
                        - ConnectionIDHash
                        - RoundRobinPin
                        type: string
                      singleWriterPerConnection:
                        default: true
                        description: |-
                          If true, all subscriptions of a connection use the lane of its first subscription. Defaults to true. Changing it
                          restarts the brokers.
                        type: boolean
                    type: object
                  pollInterval:
                    default: 5s
                    description: |-
                      Interval at which brokers check for new records in case a notification was missed. It also sets how often
                      PostgreSQL streams are polled. Defaults to 5s. Changing it restarts the brokers.
                    maxLength: 32
                    pattern: ^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$
                    type: string
                    x-kubernetes-validations:
                    - message: delivery.pollInterval must be greater than 0
                      rule: duration(self) > duration('0s')
                  replayRingMaxBytes:
                    anyOf:
                    - type: integer
                    - type: string
                    default: 64Mi
                    description: |-
                      Size in bytes of each shard's tail ring, the in-memory buffer of its newest records. Subscribers within the ring
                      are served without disk reads. A FelixStream can override it. Defaults to 64Mi. Changing it restarts the brokers.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: delivery.replayRingMaxBytes must be greater than 0
                      rule: quantity(string(self)).isGreaterThan(quantity('0'))
                  slowConsumerTimeout:
                    default: 30s
                    description: |-
                      Duration after which the broker ends a subscription that has records pending but reads none. It applies under
                      every onFull policy. Defaults to 30s. Changing it restarts the brokers.
                    maxLength: 32
                    pattern: ^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$
                    type: string
                    x-kubernetes-validations:
                    - message: delivery.slowConsumerTimeout must be greater than 0
                      rule: duration(self) > duration('0s')
                  subscriberQueue:
                    default: {}
                    description: |-
                      Limits on how far a live subscriber can lag, and the action when it exceeds them. A FelixStream can override these
                      settings.
                    properties:
                      capacity:
                        default: 4096
                        description: |-
                          Maximum number of published batches by which a subscriber can lag before onFull applies. Defaults to 4096.
                          Changing it restarts the brokers.
                        format: int32
                        maximum: 1048576
                        minimum: 1
                        type: integer
                      maxBytes:
                        anyOf:
                        - type: integer
                        - type: string
                        default: 128Mi
                        description: |-
                          Maximum number of bytes by which a subscriber can lag before onFull applies. Must not exceed
                          egress.maxBytesPerConnection. Defaults to 128Mi. Changing it restarts the brokers.
                        pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: subscriberQueue.maxBytes must be greater than 0
                          rule: quantity(string(self)).isGreaterThan(quantity('0'))
                      onFull:
                        default: DropNew
                        description: |-
                          Action when a subscriber exceeds capacity or maxBytes. DropNew ends the subscription with an offset to resume
                          from, or skips to the newest record if the client does not support that. Block applies backpressure to publishers.
                          CatchUp serves the subscriber from the log. CatchUp requires spec.storage or spec.upstream. For a relay pool, the
                          operator replaces Block in this field with DropNew. Defaults to DropNew. Changing it restarts the brokers.
                        enum:
                        - DropNew
                        - Block
                        - CatchUp
                        type: string
                    type: object
                type: object
              disableHandOver:
                description: |-
                  If true, a crowded relay or broker does not move clients to pods that have fewer, so added pods receive only new
                  clients. Defaults to false. An image before 0.6.0 never moves them. Changing it restarts the pods.
                type: boolean
              groupPolicy:
                description: |-
                  Retry settings for the consumer groups that do not set their own, including existing groups. Relays ignore it.
                  Defaults to 15 attempts with a backoff from 1s to 1m. Changing it restarts the brokers.
                properties:
                  backoff:
                    description: |-
                      Delay before the first retry of a record, as a duration from 1ms to 12h. It doubles with each failure, up to
                      maxBackoff. Defaults to 1s, or to maxBackoff if that is less. Can be changed.
                    maxLength: 32
                    pattern: ^([0-9]+(\.[0-9]+)?(ms|s|m|h))+$
                    type: string
                    x-kubernetes-validations:
                    - message: backoff must be between 1ms and 12h
                      rule: duration(self) >= duration('1ms') && duration(self) <=
                        duration('12h')
                  maxAttempts:
                    description: Number of failed attempts after which a record becomes
                      a dead letter. Defaults to 15. Can be changed.
                    format: int32
                    minimum: 1
                    type: integer
                  maxBackoff:
                    description: |-
                      Longest delay between two attempts, as a duration from 1ms to 12h. Defaults to 1m, or to backoff if that is
                      greater. Can be changed.
                    maxLength: 32
                    pattern: ^([0-9]+(\.[0-9]+)?(ms|s|m|h))+$
                    type: string
                    x-kubernetes-validations:
                    - message: maxBackoff must be between 1ms and 12h
                      rule: duration(self) >= duration('1ms') && duration(self) <=
                        duration('12h')
                  visibility:
                    description: |-
                      Time for which a delivered record is hidden from other consumers, as a duration from 100ms to 12h. A record whose
                      consumer neither settles nor extends it in that time is delivered again. Defaults to 30s. Can be changed.
                    maxLength: 32
                    pattern: ^([0-9]+(\.[0-9]+)?(ms|s|m|h))+$
                    type: string
                    x-kubernetes-validations:
                    - message: visibility must be between 100ms and 12h
                      rule: duration(self) >= duration('100ms') && duration(self)
                        <= duration('12h')
                type: object
                x-kubernetes-validations:
                - message: maxBackoff must not be less than backoff
                  rule: '!has(self.backoff) || !has(self.maxBackoff) || duration(self.backoff)
                    <= duration(self.maxBackoff)'
              http:
                description: |-
                  HTTP data API for curl, browsers and languages without a Felix client. If unset, it is disabled. Adding, changing
                  or removing it restarts the brokers.
                properties:
                  allowedOrigins:
                    description: |-
                      Origins whose web pages may use the API (CORS), such as https://app.example.com, or * for all. If unset, only
                      pages of the API's own origin may. Changing them restarts the brokers.
                    items:
                      maxLength: 300
                      pattern: ^(\*|[a-z][-a-z0-9+.]*://[-A-Za-z0-9._]+(:[0-9]+)?)$
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: set
                  plaintext:
                    description: |-
                      If true, the port serves plain HTTP, for an Ingress or Gateway that terminates TLS. Tokens are then unencrypted
                      inside the cluster, and tls.clientAuth does not apply to the port. Defaults to false. Changing it restarts the
                      brokers.
                    type: boolean
                  port:
                    default: 5080
                    description: TCP port of the pods and of the ClusterIP Service
                      BROKER-http. Defaults to 5080. Changing it restarts the brokers.
                    format: int32
                    maximum: 65535
                    minimum: 1024
                    type: integer
                    x-kubernetes-validations:
                    - message: ports 5001, 5002 and 8080 are reserved for admin, peer
                        and health traffic
                      rule: '!(self in [5001, 5002, 8080])'
                type: object
              image:
                description: Container image of the brokers. Changing it restarts
                  the brokers.
                maxLength: 512
                minLength: 1
                type: string
              kafka:
                description: |-
                  Listener for Kafka clients, which authenticate with a token over SASL. If unset, it is disabled. An image that
                  predates the listener does not start with it. Adding or removing it restarts the brokers.
                properties:
                  acceptAnyMinInSyncReplicas:
                    description: |-
                      Whether a topic may have a min.insync.replicas above its replicas, which the defaults of 0.6 otherwise refuse. The
                      value adds no copies. Defaults to false. An image before 0.6.0 does not start with true. Changing it restarts the
                      brokers.
                    type: boolean
                  advertisedHostTemplate:
                    description: |-
                      Host name or IPv4 address that all clients receive, inside and outside Kubernetes. With {pod} or {ordinal}, each
                      broker advertises its own name and, unless type is NodePort, gets the Service BROKER-kafka-ORDINAL. Without them, the
                      brokers share one address and forward requests to each other. Relay pools must use one address. If unset, brokers
                      advertise their pods' DNS names, and relays the bootstrap Service. Changing it restarts the brokers.
                    maxLength: 253
                    pattern: ^([-A-Za-z0-9.]|\{pod\}|\{ordinal\})+$
                    type: string
                  annotations:
                    additionalProperties:
                      type: string
                    description: |-
                      Annotations for the Services. Values that contain {pod} or {ordinal} are expanded and applied only to per-pod
                      Services. Can be changed.
                    maxProperties: 64
                    type: object
                  autoCreateTopics:
                    description: |-
                      If true, brokers create a missing topic when a client with the verb manage requests it. Such a topic has no
                      FelixStream, and needs spec.storage. Relays ignore the setting. Defaults to false. Changing it restarts the brokers.
                    type: boolean
                  compaction:
                    description: |-
                      Whether brokers compact a topic when a Kafka client gives it a compact cleanup.policy. Existing topics are not
                      changed. Defaults to true, unless the cluster was created by a release without compaction. Changing it restarts the
                      brokers.
                    type: boolean
                  defaultRetention:
                    description: |-
                      Maximum record age, such as 168h, of a topic that a Kafka client creates without retention.ms. Existing topics are
                      not changed. Defaults to no limit. Changing it restarts the brokers.
                    maxLength: 7
                    pattern: ^[1-9][0-9]{0,5}[smh]$
                    type: string
                  defaultRouting:
                    description: |-
                      Routing of a topic that a Kafka client creates without felix.routing: Modulo, JumpHash, Murmur2 or CRC32, as in a
                      FelixStream. Murmur2 and CRC32 apply once format version 9 is finalized. Existing topics are not changed. Defaults to
                      Modulo. Changing it restarts the brokers.
                    enum:
                    - Modulo
                    - JumpHash
                    - Murmur2
                    - CRC32
                    type: string
                  externalTrafficPolicy:
                    default: Local
                    description: |-
                      External traffic policy of a NodePort or LoadBalancer Service. Local preserves client IP addresses. Cluster can
                      route through any node and hides them. Defaults to Local. Can be changed.
                    enum:
                    - Local
                    - Cluster
                    type: string
                  fetchCompression:
                    description: |-
                      When consumers receive stored batches compressed: Auto for client libraries known to support the codec, Always or
                      Never. Defaults to Auto. Changing it restarts the brokers.
                    enum:
                    - Auto
                    - Always
                    - Never
                    type: string
                  followerFetching:
                    description: |-
                      If true, a replica in a consumer's client.rack serves it. Requires an address for each broker. Defaults to false.
                      Changing it restarts the brokers.
                    type: boolean
                  loadBalancerClass:
                    description: |-
                      Load balancer implementation of the Services, such as service.k8s.aws/nlb. Requires type LoadBalancer. If unset,
                      the cluster's default is used. Kubernetes cannot change the class of a Service, so after changing it, delete the
                      Services. The operator recreates them.
                    maxLength: 317
                    pattern: ^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$
                    type: string
                  plaintext:
                    description: |-
                      If true, the port uses SASL without TLS, for a proxy or service mesh that encrypts the traffic. tls.clientAuth then
                      does not apply to the port. Defaults to false. Changing it restarts the brokers.
                    type: boolean
                  port:
                    default: 9092
                    description: |-
                      TCP port of the pods, the Services and the advertised addresses. With type NodePort, it is also the node port.
                      Defaults to 9092. Changing it restarts the brokers.
                    format: int32
                    maximum: 65535
                    minimum: 1024
                    type: integer
                    x-kubernetes-validations:
                    - message: ports 5001, 5002 and 8080 are reserved for admin, peer
                        and health traffic
                      rule: '!(self in [5001, 5002, 8080])'
                  type:
                    default: Internal
                    description: |-
                      Type of the bootstrap Service BROKER-kafka. Internal uses a ClusterIP Service. NodePort and LoadBalancer require
                      advertisedHostTemplate. Defaults to Internal. Can be changed.
                    enum:
                    - Internal
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
                x-kubernetes-validations:
                - message: kafka.advertisedHostTemplate is required with type NodePort
                    or LoadBalancer, because Kafka clients connect only to advertised
                    addresses
                  rule: self.type == 'Internal' || has(self.advertisedHostTemplate)
                - message: kafka.port must be between 30000 and 32767 with type NodePort
                  rule: self.type != 'NodePort' || (self.port >= 30000 && self.port
                    <= 32767)
                - message: kafka.loadBalancerClass requires type LoadBalancer
                  rule: '!has(self.loadBalancerClass) || self.type == ''LoadBalancer'''
              limits:
                description: |-
                  Limits on each broker's or relay's connections, publishes, streams and memory. They apply to all listeners.
                  Changing them restarts the brokers.
                properties:
                  authTimeout:
                    description: Time in which a new connection must authenticate,
                      from 1s to 24h. Defaults to 10s.
                    maxLength: 32
                    pattern: ^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$
                    type: string
                    x-kubernetes-validations:
                    - message: must be between 1s and 24h
                      rule: duration(self) >= duration('1s') && duration(self) <=
                        duration('24h')
                  connectionIngressBytes:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Bytes of uncommitted publishes of one connection,
                      at most ingressBytes. Defaults to 16Mi.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be between 1 and 1Pi bytes
                      rule: '!quantity(string(self)).isLessThan(quantity(''1'')) &&
                        !quantity(string(self)).isGreaterThan(quantity(''1Pi''))'
                  connections:
                    description: |-
                      Maximum number of client connections, over all listeners and protocols. The memory budget and, for TCP, the open-
                      file limit also apply. Defaults to 8192.
                    format: int32
                    minimum: 1
                    type: integer
                  connectionsPerAddress:
                    description: |-
                      Maximum number of connections from one IPv4 address or IPv6 /64. Raise it behind a proxy that hides client
                      addresses. Defaults to half of connections.
                    format: int32
                    minimum: 1
                    type: integer
                  idleTimeout:
                    description: |-
                      Time without packets after which a connection is closed, from 1s to 24h. If unset, it is between 30s and 156s,
                      depending on the client.
                    maxLength: 32
                    pattern: ^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$
                    type: string
                    x-kubernetes-validations:
                    - message: must be between 1s and 24h
                      rule: duration(self) >= duration('1s') && duration(self) <=
                        duration('24h')
                  ingressBytes:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Bytes of uncommitted publishes in the broker. Defaults
                      to 64Mi, or less on a broker with little memory.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be between 1 and 1Pi bytes
                      rule: '!quantity(string(self)).isLessThan(quantity(''1'')) &&
                        !quantity(string(self)).isGreaterThan(quantity(''1Pi''))'
                  maxBatchBytes:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Maximum size of a batch in bytes, including 4 bytes
                      per record. Defaults to the largest allowed value, 16777196.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be between 1 and 16777196 bytes
                      rule: '!quantity(string(self)).isLessThan(quantity(''1'')) &&
                        !quantity(string(self)).isGreaterThan(quantity(''16777196''))'
                  maxRecordBytes:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Maximum size of a record in bytes. Defaults to the
                      largest allowed value, 16777192.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be between 1 and 16777192 bytes
                      rule: '!quantity(string(self)).isLessThan(quantity(''1'')) &&
                        !quantity(string(self)).isGreaterThan(quantity(''16777192''))'
                  memoryBytes:
                    anyOf:
                    - type: integer
                    - type: string
                    description: |-
                      Bytes of memory that the broker may use, at least 16Mi. If unset, the broker follows its container's memory limit,
                      also when the pod is resized in place.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be between 16Mi and 1Pi bytes
                      rule: '!quantity(string(self)).isLessThan(quantity(''16Mi''))
                        && !quantity(string(self)).isGreaterThan(quantity(''1Pi''))'
                  partialFrameBytes:
                    anyOf:
                    - type: integer
                    - type: string
                    description: |-
                      Bytes of partially received frames on all connections. One tenant can use half. Defaults to 256Mi, or less on a
                      broker with little memory.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be between 1 and 1Pi bytes
                      rule: '!quantity(string(self)).isLessThan(quantity(''1'')) &&
                        !quantity(string(self)).isGreaterThan(quantity(''1Pi''))'
                  publishIngressWait:
                    description: Time that a publish waits for the ingress limits
                      before it fails as overloaded, from 1ms to 24h. Defaults to
                      2s.
                    maxLength: 32
                    pattern: ^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$
                    type: string
                    x-kubernetes-validations:
                    - message: must be between 1ms and 24h
                      rule: duration(self) >= duration('1ms') && duration(self) <=
                        duration('24h')
                  shardIngressBytes:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Bytes of uncommitted publishes of one connection
                      to one shard, at most connectionIngressBytes. Defaults to 4Mi.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be between 1 and 1Pi bytes
                      rule: '!quantity(string(self)).isLessThan(quantity(''1'')) &&
                        !quantity(string(self)).isGreaterThan(quantity(''1Pi''))'
                  streams:
                    description: |-
                      Maximum number of streams and caches in the cluster, or open on one relay. If unset, a cluster keeps its current
                      limit, which is initially 10000, and a relay uses 10000. An existing cluster ignores a value below its limit.
                    format: int32
                    minimum: 1
                    type: integer
                  streamsPerConnection:
                    description: Maximum number of bidirectional transport streams
                      of one connection. Defaults to 2048.
                    format: int32
                    minimum: 1
                    type: integer
                  subscriptionsPerConnection:
                    description: Maximum number of subscriptions of one connection.
                      Defaults to 1024.
                    format: int32
                    minimum: 1
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: limits.connectionIngressBytes (default 16Mi) must be at
                    most ingressBytes (default 64Mi)
                  rule: '(has(self.connectionIngressBytes) ? quantity(string(self.connectionIngressBytes))
                    : quantity(''16Mi'')).compareTo(has(self.ingressBytes) ? quantity(string(self.ingressBytes))
                    : quantity(''64Mi'')) <= 0'
                - message: limits.shardIngressBytes (default 4Mi) must be at most
                    connectionIngressBytes (default 16Mi)
                  rule: '(has(self.shardIngressBytes) ? quantity(string(self.shardIngressBytes))
                    : quantity(''4Mi'')).compareTo(has(self.connectionIngressBytes)
                    ? quantity(string(self.connectionIngressBytes)) : quantity(''16Mi''))
                    <= 0'
              listeners:
                default:
                - externalTrafficPolicy: Local
                  name: quic
                  port: 5000
                  type: Internal
                description: |-
                  Endpoints for clients. Brokers bind and advertise only the first listener. Each additional listener is
                  a Service that forwards to the first listener's port. The admin API and metrics use a separate Service. Defaults
                  to one Internal listener named quic on port 5000. Can be changed.
                items:
                  description: Listener is an endpoint for clients.
                  properties:
                    advertisedHostTemplate:
                      description: |-
                        Host name that each broker advertises to clients, with {pod} and {ordinal} replaced by the pod's name and ordinal.
                        It is advertised only for the first listener, and only with type NodePort or LoadBalancer. If unset, brokers
                        advertise their in-cluster DNS names. Changing the advertised name restarts the brokers.
                      maxLength: 253
                      type: string
                    annotations:
                      additionalProperties:
                        type: string
                      description: |-
                        Annotations for the listener's Services. Values that contain {pod} or {ordinal} are expanded and applied only to
                        per-pod Services. Can be changed.
                      maxProperties: 64
                      type: object
                    externalTrafficPolicy:
                      default: Local
                      description: |-
                        External traffic policy of a NodePort or LoadBalancer Service. Local preserves client IP addresses. Cluster can
                        route through any node and hides them. Defaults to Local. Can be changed.
                      enum:
                      - Local
                      - Cluster
                      type: string
                    loadBalancerClass:
                      description: |-
                        Load balancer implementation of the listener's Services, such as service.k8s.aws/nlb. Requires type LoadBalancer.
                        If unset, the cluster's default is used. Kubernetes cannot change the class of a Service, so after changing it,
                        delete the listener's Services. The operator recreates them.
                      maxLength: 317
                      pattern: ^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$
                      type: string
                    name:
                      description: |-
                        Unique name of the listener. Its Service is named BROKER-LISTENER, except that a first listener of type Internal
                        uses the Service named after the FelixBroker. Can be changed.
                      maxLength: 15
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    port:
                      description: |-
                        Port, unique among the listeners. Brokers run unprivileged and cannot bind ports below 1024. With type
                        NodePort, a port from 30000 to 32767 is also used as the node port. Changing the first listener's port restarts
                        the brokers.
                      format: int32
                      maximum: 65535
                      minimum: 1024
                      type: integer
                    transport:
                      description: |-
                        Transports that the listener's Services expose. QUIC exposes the port for UDP, TCP for TCP, and Both for both, which
                        some load balancers do not support. The Service named after the FelixBroker always includes UDP. If unset, QUIC is
                        used. With the defaults of 0.6, a first listener without a transport also exposes TCP, except through a load
                        balancer. Can be changed without restarting the brokers.
                      enum:
                      - QUIC
                      - TCP
                      - Both
                      type: string
                    type:
                      default: Internal
                      description: |-
                        How the listener is exposed. Internal uses a ClusterIP Service. NodePort uses a NodePort Service. LoadBalancer
                        uses a LoadBalancer Service, plus one per pod if advertisedHostTemplate is set. Defaults to Internal. Can be
                        changed.
                      enum:
                      - Internal
                      - NodePort
                      - LoadBalancer
                      type: string
                  required:
                  - name
                  - port
                  type: object
                  x-kubernetes-validations:
                  - message: loadBalancerClass requires type LoadBalancer
                    rule: '!has(self.loadBalancerClass) || self.type == ''LoadBalancer'''
                maxItems: 8
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
                x-kubernetes-validations:
                - message: listener ports must be unique
                  rule: self.all(l, self.exists_one(o, o.port == l.port))
              mirror:
                description: |-
                  Continuous copy of another cluster's streams, which you can promote with kubectl felix mirror. Requires storage.
                  Can be changed without restarting the brokers. Removing it leaves the standby streams as they are.
                properties:
                  createStreams:
                    description: |-
                      If true, a new FelixStream creates its stream here instead of waiting for the mirror to copy it. When two clusters
                      mirror each other, set it only on the one that receives writes. It promotes nothing, and has no effect while all
                      mirrored streams here are standbys after a switch or a failover. Defaults to false.
                    type: boolean
                  podTemplate:
                    description: Overrides for the mirror pod, which inherits the
                      same settings from the brokers as a backup pod.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Additional pod annotations. They override those
                          inherited from the brokers.
                        maxProperties: 64
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Additional pod labels. They cannot override the
                          operator's labels.
                        maxProperties: 64
                        type: object
                      spec:
                        description: |-
                          Strategic merge patch applied to the pod spec. Settings of the container "felix" apply to every step of the Job.
                          The patch cannot add containers other than init containers, or change the ServiceAccount or the arguments.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                  resources:
                    description: Compute resources of the mirror pod. If unset, it
                      requests 50m CPU and 256Mi of memory and is limited to 1Gi.
                    properties:
                      claims:
                        description: |-
                          Dynamic resource claims that the broker container uses, defined in podTemplate.spec.resourceClaims. Changing them
                          restarts the brokers.
                        items:
                          description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                          properties:
                            name:
                              description: |-
                                Name must match the name of one entry in pod.spec.resourceClaims of
                                the Pod where this field is used. It makes that resource available
                                inside a container.
                              type: string
                            request:
                              description: |-
                                Request is the name chosen for a request in the referenced claim.
                                If empty, everything from the claim is made available, otherwise
                                only the result of this request.
                              type: string
                          required:
                          - name
                          type: object
                        maxItems: 8
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          x-kubernetes-int-or-string: true
                        description: Resource limits of the broker container, such
                          as cpu and memory. Changing them restarts the brokers.
                        maxProperties: 8
                        type: object
                        x-kubernetes-validations:
                        - message: resources.limits must be valid quantities
                          rule: self.all(name, isQuantity(string(self[name])))
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          x-kubernetes-int-or-string: true
                        description: Resource requests of the broker container, such
                          as cpu and memory. Changing them restarts the brokers.
                        maxProperties: 8
                        type: object
                        x-kubernetes-validations:
                        - message: resources.requests must be valid quantities
                          rule: self.all(name, isQuantity(string(self[name])))
                    type: object
                  sourceSecret:
                    description: |-
                      Name of a Secret whose key context.yaml is a context file for the source's admin API. The file can refer to the
                      Secret's other keys by relative path. kubectl felix mirror secret generates such a Secret.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                  streams:
                    description: Streams to copy, as TENANT/NAMESPACE/NAME. If unset,
                      all streams are copied, including new ones.
                    items:
                      maxLength: 800
                      pattern: ^[^/]+/[^/]+/[^/]+$
                      type: string
                    maxItems: 1000
                    type: array
                    x-kubernetes-list-type: set
                required:
                - sourceSecret
                type: object
              mirrorAccess:
                description: Network access for the mirrors that copy from this cluster.
                  Can be changed without restarting the brokers.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations of the Service, for example to request
                      a private load balancer. It must not terminate TLS.
                    maxProperties: 64
                    type: object
                  namespaces:
                    description: Namespaces of this Kubernetes cluster whose mirror
                      pods may connect.
                    items:
                      maxLength: 63
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    maxItems: 64
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: set
                  sourceRanges:
                    description: |-
                      Address ranges, in CIDR notation, that may connect through the Service BROKER-mirror-access. Include the load
                      balancer's range if it replaces client addresses. If unset, the Service is not created.
                    items:
                      maxLength: 43
                      pattern: ^[0-9a-f.:]+/[0-9]{1,3}$
                      type: string
                    maxItems: 64
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: set
                  type:
                    description: |-
                      Type of the Service, LoadBalancer or NodePort. A node port is served by the nodes that run a broker, and only the
                      NetworkPolicy restricts it to sourceRanges. Defaults to LoadBalancer.
                    enum:
                    - LoadBalancer
                    - NodePort
                    type: string
                type: object
                x-kubernetes-validations:
                - message: mirrorAccess requires sourceRanges or namespaces
                  rule: has(self.sourceRanges) || has(self.namespaces)
              networkPolicy:
                description: Settings of the NetworkPolicy that restricts access to
                  the brokers' ports. Can be changed.
                properties:
                  additionalPorts:
                    description: |-
                      Additional TCP ports to allow from any source, such as 15008 for Istio ambient mode or a sidecar's port. Can be
                      changed.
                    items:
                      format: int32
                      maximum: 65535
                      minimum: 1
                      type: integer
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: set
                  disabled:
                    description: If true, the operator deletes its NetworkPolicy,
                      so that you can use your own or none. Can be changed.
                    type: boolean
                  from:
                    description: |-
                      Sources that may connect to each port, in addition to the Felix pods that need the port. Unlike in a Kubernetes
                      NetworkPolicy, an empty list admits no additional source. Can be changed without restarting the brokers.
                    properties:
                      admin:
                        description: |-
                          Sources that may connect to the admin API. The operator's namespace, the brokers, backup Jobs and mirrors are
                          always admitted. If unset, no other source is admitted. Can be changed.
                        items:
                          description: NetworkPeer is a source of connections, with
                            the fields of a Kubernetes NetworkPolicyPeer.
                          properties:
                            ipBlock:
                              description: Addresses to admit. Not allowed with a
                                selector.
                              properties:
                                cidr:
                                  description: Network address and prefix length,
                                    such as 192.0.2.0/24.
                                  maxLength: 43
                                  type: string
                                except:
                                  description: Smaller ranges within cidr to exclude.
                                  items:
                                    maxLength: 43
                                    type: string
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: atomic
                              required:
                              - cidr
                              type: object
                            namespaceSelector:
                              description: Namespaces of the pods. An empty selector
                                matches all namespaces. If unset, the FelixBroker's
                                namespace is used.
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label
                                    selector requirements. The requirements are ANDed.
                                  items:
                                    description: |-
                                      A label selector requirement is a selector that contains values, a key, and an operator that
                                      relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the
                                          selector applies to.
                                        type: string
                                      operator:
                                        description: |-
                                          operator represents a key's relationship to a set of values.
                                          Valid operators are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: |-
                                          values is an array of string values. If the operator is In or NotIn,
                                          the values array must be non-empty. If the operator is Exists or DoesNotExist,
                                          the values array must be empty. This array is replaced during a strategic
                                          merge patch.
                                        items:
                                          type: string
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: |-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                                    map is equivalent to an element of matchExpressions, whose key field is "key", the
                                    operator is "In", and the values array contains only "value". The requirements are ANDed.
                                  type: object
                              type: object
                              x-kubernetes-map-type: atomic
                            podSelector:
                              description: Pods to admit. If unset, all pods of the
                                selected namespaces are admitted.
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label
                                    selector requirements. The requirements are ANDed.
                                  items:
                                    description: |-
                                      A label selector requirement is a selector that contains values, a key, and an operator that
                                      relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the
                                          selector applies to.
                                        type: string
                                      operator:
                                        description: |-
                                          operator represents a key's relationship to a set of values.
                                          Valid operators are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: |-
                                          values is an array of string values. If the operator is In or NotIn,
                                          the values array must be non-empty. If the operator is Exists or DoesNotExist,
                                          the values array must be empty. This array is replaced during a strategic
                                          merge patch.
                                        items:
                                          type: string
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: |-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                                    map is equivalent to an element of matchExpressions, whose key field is "key", the
                                    operator is "In", and the values array contains only "value". The requirements are ANDed.
                                  type: object
                              type: object
                              x-kubernetes-map-type: atomic
                          type: object
                          x-kubernetes-validations:
                          - message: a source must set either ipBlock or selectors,
                              but not both
                            rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                        maxItems: 64
                        type: array
                        x-kubernetes-list-type: atomic
                      client:
                        description: |-
                          Sources that may connect to the client port of all listeners. The brokers and relays in this namespace and the
                          client pods of kubectl felix are always admitted. If unset, all sources are admitted. Can be changed.
                        items:
                          description: NetworkPeer is a source of connections, with
                            the fields of a Kubernetes NetworkPolicyPeer.
                          properties:
                            ipBlock:
                              description: Addresses to admit. Not allowed with a
                                selector.
                              properties:
                                cidr:
                                  description: Network address and prefix length,
                                    such as 192.0.2.0/24.
                                  maxLength: 43
                                  type: string
                                except:
                                  description: Smaller ranges within cidr to exclude.
                                  items:
                                    maxLength: 43
                                    type: string
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: atomic
                              required:
                              - cidr
                              type: object
                            namespaceSelector:
                              description: Namespaces of the pods. An empty selector
                                matches all namespaces. If unset, the FelixBroker's
                                namespace is used.
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label
                                    selector requirements. The requirements are ANDed.
                                  items:
                                    description: |-
                                      A label selector requirement is a selector that contains values, a key, and an operator that
                                      relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the
                                          selector applies to.
                                        type: string
                                      operator:
                                        description: |-
                                          operator represents a key's relationship to a set of values.
                                          Valid operators are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: |-
                                          values is an array of string values. If the operator is In or NotIn,
                                          the values array must be non-empty. If the operator is Exists or DoesNotExist,
                                          the values array must be empty. This array is replaced during a strategic
                                          merge patch.
                                        items:
                                          type: string
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: |-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                                    map is equivalent to an element of matchExpressions, whose key field is "key", the
                                    operator is "In", and the values array contains only "value". The requirements are ANDed.
                                  type: object
                              type: object
                              x-kubernetes-map-type: atomic
                            podSelector:
                              description: Pods to admit. If unset, all pods of the
                                selected namespaces are admitted.
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label
                                    selector requirements. The requirements are ANDed.
                                  items:
                                    description: |-
                                      A label selector requirement is a selector that contains values, a key, and an operator that
                                      relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the
                                          selector applies to.
                                        type: string
                                      operator:
                                        description: |-
                                          operator represents a key's relationship to a set of values.
                                          Valid operators are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: |-
                                          values is an array of string values. If the operator is In or NotIn,
                                          the values array must be non-empty. If the operator is Exists or DoesNotExist,
                                          the values array must be empty. This array is replaced during a strategic
                                          merge patch.
                                        items:
                                          type: string
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: |-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                                    map is equivalent to an element of matchExpressions, whose key field is "key", the
                                    operator is "In", and the values array contains only "value". The requirements are ANDed.
                                  type: object
                              type: object
                              x-kubernetes-map-type: atomic
                          type: object
                          x-kubernetes-validations:
                          - message: a source must set either ipBlock or selectors,
                              but not both
                            rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                        maxItems: 64
                        type: array
                        x-kubernetes-list-type: atomic
                      http:
                        description: |-
                          Sources that may connect to the HTTP data API. An empty list closes the port. If unset, all sources are admitted.
                          Can be changed.
                        items:
                          description: NetworkPeer is a source of connections, with
                            the fields of a Kubernetes NetworkPolicyPeer.
                          properties:
                            ipBlock:
                              description: Addresses to admit. Not allowed with a
                                selector.
                              properties:
                                cidr:
                                  description: Network address and prefix length,
                                    such as 192.0.2.0/24.
                                  maxLength: 43
                                  type: string
                                except:
                                  description: Smaller ranges within cidr to exclude.
                                  items:
                                    maxLength: 43
                                    type: string
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: atomic
                              required:
                              - cidr
                              type: object
                            namespaceSelector:
                              description: Namespaces of the pods. An empty selector
                                matches all namespaces. If unset, the FelixBroker's
                                namespace is used.
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label
                                    selector requirements. The requirements are ANDed.
                                  items:
                                    description: |-
                                      A label selector requirement is a selector that contains values, a key, and an operator that
                                      relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the
                                          selector applies to.
                                        type: string
                                      operator:
                                        description: |-
                                          operator represents a key's relationship to a set of values.
                                          Valid operators are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: |-
                                          values is an array of string values. If the operator is In or NotIn,
                                          the values array must be non-empty. If the operator is Exists or DoesNotExist,
                                          the values array must be empty. This array is replaced during a strategic
                                          merge patch.
                                        items:
                                          type: string
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: |-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                                    map is equivalent to an element of matchExpressions, whose key field is "key", the
                                    operator is "In", and the values array contains only "value". The requirements are ANDed.
                                  type: object
                              type: object
                              x-kubernetes-map-type: atomic
                            podSelector:
                              description: Pods to admit. If unset, all pods of the
                                selected namespaces are admitted.
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label
                                    selector requirements. The requirements are ANDed.
                                  items:
                                    description: |-
                                      A label selector requirement is a selector that contains values, a key, and an operator that
                                      relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the
                                          selector applies to.
                                        type: string
                                      operator:
                                        description: |-
                                          operator represents a key's relationship to a set of values.
                                          Valid operators are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: |-
                                          values is an array of string values. If the operator is In or NotIn,
                                          the values array must be non-empty. If the operator is Exists or DoesNotExist,
                                          the values array must be empty. This array is replaced during a strategic
                                          merge patch.
                                        items:
                                          type: string
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: |-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                                    map is equivalent to an element of matchExpressions, whose key field is "key", the
                                    operator is "In", and the values array contains only "value". The requirements are ANDed.
                                  type: object
                              type: object
                              x-kubernetes-map-type: atomic
                          type: object
                          x-kubernetes-validations:
                          - message: a source must set either ipBlock or selectors,
                              but not both
                            rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                        maxItems: 64
                        type: array
                        x-kubernetes-list-type: atomic
                      kafka:
                        description: |-
                          Sources that may connect to the Kafka port. An empty list closes the port. If unset, all sources are admitted. Can
                          be changed.
                        items:
                          description: NetworkPeer is a source of connections, with
                            the fields of a Kubernetes NetworkPolicyPeer.
                          properties:
                            ipBlock:
                              description: Addresses to admit. Not allowed with a
                                selector.
                              properties:
                                cidr:
                                  description: Network address and prefix length,
                                    such as 192.0.2.0/24.
                                  maxLength: 43
                                  type: string
                                except:
                                  description: Smaller ranges within cidr to exclude.
                                  items:
                                    maxLength: 43
                                    type: string
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: atomic
                              required:
                              - cidr
                              type: object
                            namespaceSelector:
                              description: Namespaces of the pods. An empty selector
                                matches all namespaces. If unset, the FelixBroker's
                                namespace is used.
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label
                                    selector requirements. The requirements are ANDed.
                                  items:
                                    description: |-
                                      A label selector requirement is a selector that contains values, a key, and an operator that
                                      relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the
                                          selector applies to.
                                        type: string
                                      operator:
                                        description: |-
                                          operator represents a key's relationship to a set of values.
                                          Valid operators are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: |-
                                          values is an array of string values. If the operator is In or NotIn,
                                          the values array must be non-empty. If the operator is Exists or DoesNotExist,
                                          the values array must be empty. This array is replaced during a strategic
                                          merge patch.
                                        items:
                                          type: string
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: |-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                                    map is equivalent to an element of matchExpressions, whose key field is "key", the
                                    operator is "In", and the values array contains only "value". The requirements are ANDed.
                                  type: object
                              type: object
                              x-kubernetes-map-type: atomic
                            podSelector:
                              description: Pods to admit. If unset, all pods of the
                                selected namespaces are admitted.
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label
                                    selector requirements. The requirements are ANDed.
                                  items:
                                    description: |-
                                      A label selector requirement is a selector that contains values, a key, and an operator that
                                      relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the
                                          selector applies to.
                                        type: string
                                      operator:
                                        description: |-
                                          operator represents a key's relationship to a set of values.
                                          Valid operators are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: |-
                                          values is an array of string values. If the operator is In or NotIn,
                                          the values array must be non-empty. If the operator is Exists or DoesNotExist,
                                          the values array must be empty. This array is replaced during a strategic
                                          merge patch.
                                        items:
                                          type: string
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: |-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                                    map is equivalent to an element of matchExpressions, whose key field is "key", the
                                    operator is "In", and the values array contains only "value". The requirements are ANDed.
                                  type: object
                              type: object
                              x-kubernetes-map-type: atomic
                          type: object
                          x-kubernetes-validations:
                          - message: a source must set either ipBlock or selectors,
                              but not both
                            rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                        maxItems: 64
                        type: array
                        x-kubernetes-list-type: atomic
                      metrics:
                        description: |-
                          Sources that may connect to the metrics and health port of the brokers and the mirror. The operator's namespace is
                          always admitted, and kubelet probes are not affected. If unset, all sources are admitted. Can be changed.
                        items:
                          description: NetworkPeer is a source of connections, with
                            the fields of a Kubernetes NetworkPolicyPeer.
                          properties:
                            ipBlock:
                              description: Addresses to admit. Not allowed with a
                                selector.
                              properties:
                                cidr:
                                  description: Network address and prefix length,
                                    such as 192.0.2.0/24.
                                  maxLength: 43
                                  type: string
                                except:
                                  description: Smaller ranges within cidr to exclude.
                                  items:
                                    maxLength: 43
                                    type: string
                                  maxItems: 64
                                  type: array
                                  x-kubernetes-list-type: atomic
                              required:
                              - cidr
                              type: object
                            namespaceSelector:
                              description: Namespaces of the pods. An empty selector
                                matches all namespaces. If unset, the FelixBroker's
                                namespace is used.
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label
                                    selector requirements. The requirements are ANDed.
                                  items:
                                    description: |-
                                      A label selector requirement is a selector that contains values, a key, and an operator that
                                      relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the
                                          selector applies to.
                                        type: string
                                      operator:
                                        description: |-
                                          operator represents a key's relationship to a set of values.
                                          Valid operators are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: |-
                                          values is an array of string values. If the operator is In or NotIn,
                                          the values array must be non-empty. If the operator is Exists or DoesNotExist,
                                          the values array must be empty. This array is replaced during a strategic
                                          merge patch.
                                        items:
                                          type: string
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: |-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                                    map is equivalent to an element of matchExpressions, whose key field is "key", the
                                    operator is "In", and the values array contains only "value". The requirements are ANDed.
                                  type: object
                              type: object
                              x-kubernetes-map-type: atomic
                            podSelector:
                              description: Pods to admit. If unset, all pods of the
                                selected namespaces are admitted.
                              properties:
                                matchExpressions:
                                  description: matchExpressions is a list of label
                                    selector requirements. The requirements are ANDed.
                                  items:
                                    description: |-
                                      A label selector requirement is a selector that contains values, a key, and an operator that
                                      relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the
                                          selector applies to.
                                        type: string
                                      operator:
                                        description: |-
                                          operator represents a key's relationship to a set of values.
                                          Valid operators are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: |-
                                          values is an array of string values. If the operator is In or NotIn,
                                          the values array must be non-empty. If the operator is Exists or DoesNotExist,
                                          the values array must be empty. This array is replaced during a strategic
                                          merge patch.
                                        items:
                                          type: string
                                        type: array
                                        x-kubernetes-list-type: atomic
                                    required:
                                    - key
                                    - operator
                                    type: object
                                  type: array
                                  x-kubernetes-list-type: atomic
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  description: |-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                                    map is equivalent to an element of matchExpressions, whose key field is "key", the
                                    operator is "In", and the values array contains only "value". The requirements are ANDed.
                                  type: object
                              type: object
                              x-kubernetes-map-type: atomic
                          type: object
                          x-kubernetes-validations:
                          - message: a source must set either ipBlock or selectors,
                              but not both
                            rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                        maxItems: 64
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                type: object
              podTemplate:
                description: |-
                  Overrides merged into the broker pods. The operator ignores overrides of settings it depends on, such as its
                  labels, volumes, ports, arguments and ServiceAccount, and lists them in the PodTemplateAccepted condition.
                  Changing it restarts the brokers.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Additional pod annotations. They cannot override
                      the operator's annotations. Changing them restarts the brokers.
                    maxProperties: 64
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: Additional pod labels. They cannot override the operator's
                      labels. Changing them restarts the brokers.
                    maxProperties: 64
                    type: object
                  spec:
                    description: |-
                      Strategic merge patch applied to the pod spec. The broker container is named "felix". Changing it restarts the
                      brokers.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
              preferSameZone:
                description: |-
                  If true, the client, listener and HTTP Services prefer pods in the caller's zone (trafficDistribution). Requires
                  Kubernetes 1.31. Defaults to false. Can be changed without restarting the brokers.
                type: boolean
              quorum:
                description: Raft replication settings for streams with durability
                  Quorum. Not allowed for relay pools.
                properties:
                  groups:
                    description: |-
                      Number of Raft groups across which the shards of Quorum streams are distributed. Defaults to 8. Can be increased
                      without a restart once any upgrade is finalized, but never decreased. Existing shards stay in their groups. A
                      cluster that already has more groups keeps them.
                    format: int32
                    maximum: 256
                    minimum: 1
                    type: integer
                  replicationFactor:
                    description: |-
                      Number of replicas in each Raft group: 1, 3 or 5. Cannot be set or raised above spec.replicas. Defaults to 3. Can be changed
                      without a restart or data loss.
                    enum:
                    - 1
                    - 3
                    - 5
                    format: int32
                    type: integer
                type: object
              rackTopologyKey:
                description: |-
                  Label whose value is a broker's zone, used to spread pods and replicas. Defaults to topology.kubernetes.io/zone.
                  A broker reads the label at start-up from its pod or, if the pod lacks it, from its node. Changing it restarts the
                  brokers.
                maxLength: 317
                pattern: ^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$
                type: string
              recordPublishers:
                description: |-
                  Whether brokers store the subject of the publisher's token with each record, where subscribers can read it. Relays
                  ignore it. Defaults to false. Changing it restarts the brokers.
                type: boolean
              recovery:
                description: |-
                  Forced recovery from one broker after quorum is permanently lost. It can lose acknowledged records and cannot be
                  undone. Set it with kubectl felix recover --survivor, which lists the losses. Remove it when the cluster is healthy
                  again, which restarts the brokers.
                properties:
                  attempt:
                    description: Counter that you increase to repeat a rejected request.
                    format: int32
                    maximum: 1000000
                    minimum: 0
                    type: integer
                  clusterID:
                    description: ID of the cluster that lost quorum, from status.clusterID.
                      It confirms the request and limits it to one recovery.
                    maxLength: 128
                    minLength: 1
                    type: string
                  survivor:
                    description: Name of the pod whose volume becomes the only source
                      of data.
                    maxLength: 63
                    minLength: 1
                    type: string
                required:
                - clusterID
                - survivor
                type: object
              repairAfter:
                description: |-
                  How long a broker may be down or unusable before its Raft replicas are rebuilt on other brokers. At least 1m, or 0s
                  to turn repair off. The operator postpones the repair of a pod that is being replaced, for up to
                  updateStrategy.perBrokerTimeout. Defaults to 10m. Has no effect on relay pools. An image before 0.6.0 does not start
                  with it. Changing it restarts the brokers.
                maxLength: 32
                pattern: ^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$
                type: string
                x-kubernetes-validations:
                - message: repairAfter must be at least 1m, or 0s to turn repair off
                  rule: duration(self) == duration('0s') || duration(self) >= duration('1m')
              replicas:
                default: 3
                description: |-
                  Desired number of brokers. Defaults to 3. Can be changed, also through the scale subresource. A scale-down drains
                  and removes one broker at a time, highest ordinal first. It stops at voters or quorum.replicationFactor, even if
                  this count is lower. With autoscaling.mode Internal, this is only the initial count. The operator never writes this
                  field.
                format: int32
                maximum: 99
                minimum: 0
                type: integer
              resources:
                description: |-
                  Compute resources of the broker container. Go's memory limit is 85% of the container's, also after an in-place
                  resize, unless podTemplate sets GOMEMLIMIT. Changing it restarts the brokers.
                properties:
                  claims:
                    description: |-
                      Dynamic resource claims that the broker container uses, defined in podTemplate.spec.resourceClaims. Changing them
                      restarts the brokers.
                    items:
                      description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                      properties:
                        name:
                          description: |-
                            Name must match the name of one entry in pod.spec.resourceClaims of
                            the Pod where this field is used. It makes that resource available
                            inside a container.
                          type: string
                        request:
                          description: |-
                            Request is the name chosen for a request in the referenced claim.
                            If empty, everything from the claim is made available, otherwise
                            only the result of this request.
                          type: string
                      required:
                      - name
                      type: object
                    maxItems: 8
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  limits:
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    description: Resource limits of the broker container, such as
                      cpu and memory. Changing them restarts the brokers.
                    maxProperties: 8
                    type: object
                    x-kubernetes-validations:
                    - message: resources.limits must be valid quantities
                      rule: self.all(name, isQuantity(string(self[name])))
                  requests:
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    description: Resource requests of the broker container, such as
                      cpu and memory. Changing them restarts the brokers.
                    maxProperties: 8
                    type: object
                    x-kubernetes-validations:
                    - message: resources.requests must be valid quantities
                      rule: self.all(name, isQuantity(string(self[name])))
                type: object
              restore:
                description: |-
                  Backup to restore once, after the cluster is bootstrapped. FelixStreams and scheduled backups wait until the
                  restore has completed. Requires storage. Can be changed or removed, but not added after creation.
                properties:
                  backup:
                    description: ID of the backup. Defaults to the newest backup or,
                      with until, to the first one after that time.
                    maxLength: 128
                    type: string
                  podTemplate:
                    description: |-
                      Overrides for the restore pod. It inherits the brokers' labels, annotations, proxy variables, priority class, DNS
                      settings, security contexts and node placement.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Additional pod annotations. They override those
                          inherited from the brokers.
                        maxProperties: 64
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Additional pod labels. They cannot override the
                          operator's labels.
                        maxProperties: 64
                        type: object
                      spec:
                        description: |-
                          Strategic merge patch applied to the pod spec. Settings of the container "felix" apply to every step of the Job.
                          The patch cannot add containers other than init containers, or change the ServiceAccount or the arguments.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                  resources:
                    description: Compute resources of the restore pod. If unset, it
                      requests 50m CPU and 256Mi of memory and is limited to 1Gi.
                    properties:
                      claims:
                        description: |-
                          Dynamic resource claims that the broker container uses, defined in podTemplate.spec.resourceClaims. Changing them
                          restarts the brokers.
                        items:
                          description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                          properties:
                            name:
                              description: |-
                                Name must match the name of one entry in pod.spec.resourceClaims of
                                the Pod where this field is used. It makes that resource available
                                inside a container.
                              type: string
                            request:
                              description: |-
                                Request is the name chosen for a request in the referenced claim.
                                If empty, everything from the claim is made available, otherwise
                                only the result of this request.
                              type: string
                          required:
                          - name
                          type: object
                        maxItems: 8
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          x-kubernetes-int-or-string: true
                        description: Resource limits of the broker container, such
                          as cpu and memory. Changing them restarts the brokers.
                        maxProperties: 8
                        type: object
                        x-kubernetes-validations:
                        - message: resources.limits must be valid quantities
                          rule: self.all(name, isQuantity(string(self[name])))
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          x-kubernetes-int-or-string: true
                        description: Resource requests of the broker container, such
                          as cpu and memory. Changing them restarts the brokers.
                        maxProperties: 8
                        type: object
                        x-kubernetes-validations:
                        - message: resources.requests must be valid quantities
                          rule: self.all(name, isQuantity(string(self[name])))
                    type: object
                  source:
                    description: Location from which the backup is read.
                    properties:
                      caConfigMap:
                        description: Name of a ConfigMap whose key ca.crt contains
                          the CA certificates of the server. Defaults to the system
                          roots.
                        maxLength: 253
                        type: string
                      credentialsSecret:
                        description: |-
                          Name of a Secret with the keys AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and optionally AWS_SESSION_TOKEN. If
                          unset, the pod uses the workload identity of the brokers' ServiceAccount or the instance role of its node.
                        maxLength: 253
                        type: string
                      endpoint:
                        description: URL of the S3-compatible server. Defaults to
                          Amazon S3.
                        maxLength: 1024
                        pattern: ^https?://[^/@\s]+/?$
                        type: string
                      region:
                        description: Region of the bucket. If unset, it is detected.
                        maxLength: 63
                        type: string
                      url:
                        description: Bucket and optional prefix, as s3://BUCKET/PREFIX.
                          The bucket must exist.
                        maxLength: 1024
                        pattern: ^s3://[^/@\s]+(/.*)?$
                        type: string
                    required:
                    - url
                    type: object
                  timeout:
                    description: |-
                      Time after which a restore Job is stopped and fails, including its retries. Changing it starts a new Job
                      that continues the restore. Defaults to 24h.
                    maxLength: 32
                    pattern: ^([0-9]+(\.[0-9]+)?(s|m|h))+$
                    type: string
                    x-kubernetes-validations:
                    - message: timeout must be at least 1m
                      rule: duration(self) >= duration('1m')
                  until:
                    description: RFC 3339 time after which appended records are omitted.
                      If unset, all records are restored.
                    format: date-time
                    maxLength: 64
                    type: string
                required:
                - source
                type: object
              state:
                default: Reconcile
                description: |-
                  Operating state. Reconcile applies the spec. Paused leaves the brokers running and only updates the status and the
                  PodDisruptionBudget. Hibernated stops all pods and retains their volumes; records held only in memory are lost.
                  Defaults to Reconcile. Can be changed.
                enum:
                - Reconcile
                - Paused
                - Hibernated
                type: string
              storage:
                description: |-
                  Persistent volume of each broker. If unset, only streams with durability Memory or Postgres can be created. Cannot
                  be added or removed after creation.
                properties:
                  size:
                    anyOf:
                    - type: integer
                    - type: string
                    description: |-
                      Requested size in bytes of each broker's PersistentVolumeClaim, such as 100Gi. A higher value expands existing
                      PVCs if their StorageClass allows it. A lower value applies to new PVCs and withdraws a refused expansion. Larger
                      volumes keep their size until you run kubectl felix replace-volume.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: storage.size must be greater than 0
                      rule: quantity(string(self)).isGreaterThan(quantity('0'))
                  storageClassName:
                    description: |-
                      StorageClass of the PersistentVolumeClaims. Defaults to the cluster's default StorageClass. A change applies to
                      new PVCs. Existing volumes keep their class until you run kubectl felix replace-volume.
                    maxLength: 253
                    type: string
                  whenCordoned:
                    description: |-
                      Policy for node drains if volumes are bound to their nodes and some data has only one copy. Evacuate moves a
                      broker's sole copies off a cordoned node before its pod may be evicted. Keep leaves the data there, which suits reboots
                      but loses the data if the node is removed. Defaults to Evacuate, or to Keep if the operator cannot list
                      nodes. Can be changed without a restart.
                    enum:
                    - Evacuate
                    - Keep
                    type: string
                  whenDeleted:
                    default: Retain
                    description: |-
                      Policy for the PersistentVolumeClaims when the FelixBroker is deleted. Retain keeps them, and a new FelixBroker of
                      the same name reuses them. Delete deletes them. Defaults to Retain. Can be changed.
                    enum:
                    - Retain
                    - Delete
                    type: string
                  whenScaled:
                    default: Delete
                    description: |-
                      Policy for a broker's PersistentVolumeClaim after a scale-down has drained and removed the broker. Retain keeps
                      the PVC and Delete deletes it. Defaults to Delete. Can be changed.
                    enum:
                    - Retain
                    - Delete
                    type: string
                required:
                - size
                type: object
              tenantLimits:
                description: |-
                  Per-tenant limits on each broker's connections, subscriptions and publish rate. If unset, there are none. Changing
                  them restarts the brokers.
                properties:
                  default:
                    description: Limits that apply separately to each tenant without
                      an entry in tenants.
                    properties:
                      connections:
                        description: Maximum number of connections per broker. If
                          unset or 0, there is no limit.
                        format: int32
                        minimum: 0
                        type: integer
                      publishBurstBytes:
                        allOf:
                        - pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        - pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?([KMGTPE]i|[kMGTPE])?$
                        anyOf:
                        - type: integer
                        - type: string
                        description: Number of bytes by which a tenant can get ahead
                          of its publish rate. Defaults to publishBytesPerSecond.
                        x-kubernetes-int-or-string: true
                      publishBytesPerSecond:
                        allOf:
                        - pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        - pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?([KMGTPE]i|[kMGTPE])?$
                        anyOf:
                        - type: integer
                        - type: string
                        description: Maximum publish rate per broker, in bytes per
                          second, such as 10Mi. If unset or not positive, there is
                          no limit.
                        x-kubernetes-int-or-string: true
                      subscriptions:
                        description: Maximum number of subscriptions per broker. If
                          unset or 0, there is no limit.
                        format: int32
                        minimum: 0
                        type: integer
                    type: object
                  tenants:
                    additionalProperties:
                      description: TenantLimit contains one tenant's limits on one
                        broker.
                      properties:
                        connections:
                          description: Maximum number of connections per broker. If
                            unset or 0, there is no limit.
                          format: int32
                          minimum: 0
                          type: integer
                        publishBurstBytes:
                          allOf:
                          - pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          - pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?([KMGTPE]i|[kMGTPE])?$
                          anyOf:
                          - type: integer
                          - type: string
                          description: Number of bytes by which a tenant can get ahead
                            of its publish rate. Defaults to publishBytesPerSecond.
                          x-kubernetes-int-or-string: true
                        publishBytesPerSecond:
                          allOf:
                          - pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          - pattern: ^[0-9]{1,18}(\.[0-9]{1,9})?([KMGTPE]i|[kMGTPE])?$
                          anyOf:
                          - type: integer
                          - type: string
                          description: Maximum publish rate per broker, in bytes per
                            second, such as 10Mi. If unset or not positive, there
                            is no limit.
                          x-kubernetes-int-or-string: true
                        subscriptions:
                          description: Maximum number of subscriptions per broker.
                            If unset or 0, there is no limit.
                          format: int32
                          minimum: 0
                          type: integer
                      type: object
                    description: Limits by tenant name. An entry replaces default
                      as a whole.
                    maxProperties: 256
                    type: object
                type: object
              tls:
                default:
                  clientAuth: None
                  duration: 2160h
                  mode: Managed
                  renewBefore: 720h
                description: |-
                  Source and lifetime of certificates, and client certificate authentication. Defaults to certificates issued by the
                  operator.
                properties:
                  adminClientAuth:
                    description: |-
                      Whether clientAuth Required also applies to tokens on the admin port. Required applies it, which excludes kubectl
                      felix --account, and None does not. Defaults to Required with the defaults of 0.6, and otherwise to None. An image
                      before 0.6.0 does not start with it. Changing it restarts the brokers.
                    enum:
                    - None
                    - Required
                    type: string
                  clientAuth:
                    default: None
                    description: |-
                      Client certificate policy (mutual TLS). None does not request a certificate. Optional verifies a certificate if
                      the client presents one. Required rejects clients without a valid certificate. Certificates are verified against
                      ca.crt in the server certificate's Secret. Defaults to None. Changing it restarts the brokers.
                    enum:
                    - None
                    - Optional
                    - Required
                    type: string
                  duration:
                    default: 2160h
                    description: Validity period of issued certificates, excluding
                      the CA. Defaults to 2160h (90 days). Can be changed.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: tls.duration must be a duration in h, m or s; for 90
                        days, write 2160h
                      rule: self.matches(r'^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                    - message: tls.duration must be at least 10m
                      rule: self.matches('[dwy]') || duration(self) >= duration('10m')
                  issuerRef:
                    description: |-
                      The cert-manager issuer of the server certificate. Required with mode CertManager and not allowed otherwise. Can
                      be changed.
                    properties:
                      group:
                        default: cert-manager.io
                        description: API group of the issuer. Defaults to cert-manager.io.
                          Can be changed.
                        maxLength: 253
                        type: string
                      kind:
                        default: Issuer
                        description: Kind of the issuer, such as Issuer or ClusterIssuer.
                          Defaults to Issuer. Can be changed.
                        maxLength: 63
                        type: string
                      name:
                        description: Name of the issuer. Can be changed.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  mode:
                    default: Managed
                    description: |-
                      Source of the server certificate presented to clients. Managed issues it from the operator's CA. CertManager
                      requests it from the cert-manager issuer in issuerRef. Secret reads it from the Secret in secretName. Traffic
                      between brokers always uses the operator's CA. Defaults to Managed. Can be changed.
                    enum:
                    - Managed
                    - CertManager
                    - Secret
                    type: string
                  public:
                    description: |-
                      Second server certificate, typically from a public CA. Brokers present it to clients that connect to one of its
                      names. In-cluster names and the admin API keep the certificate that mode selects. Adding or removing it restarts
                      the brokers.
                    properties:
                      dnsNames:
                        description: |-
                          Names to request from the issuer: the bootstrap name and the advertised names, such as *.felix.example.com. The
                          operator adds no others. Can be changed.
                        items:
                          maxLength: 253
                          type: string
                        maxItems: 100
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: set
                      issuerRef:
                        description: The cert-manager issuer of the certificate, such
                          as an ACME issuer. Requires dnsNames. Can be changed.
                        properties:
                          group:
                            default: cert-manager.io
                            description: API group of the issuer. Defaults to cert-manager.io.
                              Can be changed.
                            maxLength: 253
                            type: string
                          kind:
                            default: Issuer
                            description: Kind of the issuer, such as Issuer or ClusterIssuer.
                              Defaults to Issuer. Can be changed.
                            maxLength: 63
                            type: string
                          name:
                            description: Name of the issuer. Can be changed.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                      secretName:
                        description: |-
                          Name of a Secret in the same namespace with the keys tls.crt and tls.key. Set exactly one of issuerRef and
                          secretName. Changing it restarts the brokers.
                        maxLength: 253
                        minLength: 1
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: tls.public must set either issuerRef or secretName,
                        but not both
                      rule: has(self.issuerRef) != has(self.secretName)
                    - message: tls.public.dnsNames is required with issuerRef and
                        not allowed otherwise
                      rule: has(self.issuerRef) == has(self.dnsNames)
                  renewBefore:
                    default: 720h
                    description: |-
                      How long before expiry a certificate is renewed. Must be less than duration. Defaults to 720h (30 days). Can be
                      changed.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: tls.renewBefore must be a duration in h, m or s; for
                        30 days, write 720h
                      rule: self.matches(r'^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                    - message: tls.renewBefore must be greater than 0
                      rule: self.matches('[dwy]') || duration(self) > duration('0s')
                  secretName:
                    description: |-
                      Name of a Secret in the same namespace with the keys tls.crt, tls.key and ca.crt. Required with mode Secret and
                      not allowed otherwise. Can be changed.
                    maxLength: 253
                    minLength: 1
                    type: string
                type: object
                x-kubernetes-validations:
                - message: tls.issuerRef is required with mode CertManager and not
                    allowed otherwise
                  rule: (self.mode == 'CertManager') == has(self.issuerRef)
                - message: tls.secretName is required with mode Secret and not allowed
                    otherwise
                  rule: (self.mode == 'Secret') == has(self.secretName)
                - message: tls.renewBefore must be less than tls.duration
                  rule: duration(self.renewBefore) < duration(self.duration)
              topologySpreadConstraints:
                description: |-
                  Topology spread constraints of the broker pods. A constraint without a labelSelector selects this FelixBroker's
                  pods. Defaults to a best-effort spread over rackTopologyKey with maxSkew 1. Changing it restarts the brokers.
                items:
                  description: TopologySpreadConstraint specifies how to spread matching
                    pods among the given topology.
                  properties:
                    labelSelector:
                      description: |-
                        LabelSelector is used to find matching pods.
                        Pods that match this label selector are counted to determine the number of pods
                        in their corresponding topology domain.
                      properties:
                        matchExpressions:
                          description: matchExpressions is a list of label selector
                            requirements. The requirements are ANDed.
                          items:
                            description: |-
                              A label selector requirement is a selector that contains values, a key, and an operator that
                              relates the key and values.
                            properties:
                              key:
                                description: key is the label key that the selector
                                  applies to.
                                type: string
                              operator:
                                description: |-
                                  operator represents a key's relationship to a set of values.
                                  Valid operators are In, NotIn, Exists and DoesNotExist.
                                type: string
                              values:
                                description: |-
                                  values is an array of string values. If the operator is In or NotIn,
                                  the values array must be non-empty. If the operator is Exists or DoesNotExist,
                                  the values array must be empty. This array is replaced during a strategic
                                  merge patch.
                                items:
                                  type: string
                                type: array
                                x-kubernetes-list-type: atomic
                            required:
                            - key
                            - operator
                            type: object
                          type: array
                          x-kubernetes-list-type: atomic
                        matchLabels:
                          additionalProperties:
                            type: string
                          description: |-
                            matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                            map is equivalent to an element of matchExpressions, whose key field is "key", the
                            operator is "In", and the values array contains only "value". The requirements are ANDed.
                          type: object
                      type: object
                      x-kubernetes-map-type: atomic
                    matchLabelKeys:
                      description: |-
                        MatchLabelKeys is a set of pod label keys to select the pods over which
                        spreading will be calculated. The keys are used to lookup values from the
                        incoming pod labels, those key-value labels are ANDed with labelSelector
                        to select the group of existing pods over which spreading will be calculated
                        for the incoming pod. The same key is forbidden to exist in both MatchLabelKeys and LabelSelector.
                        MatchLabelKeys cannot be set when LabelSelector isn't set.
                        Keys that don't exist in the incoming pod labels will
                        be ignored. A null or empty list means only match against labelSelector.

                        This is a beta field and requires the MatchLabelKeysInPodTopologySpread feature gate to be enabled (enabled by default).
                      items:
                        type: string
                      type: array
                      x-kubernetes-list-type: atomic
                    maxSkew:
                      description: |-
                        MaxSkew describes the degree to which pods may be unevenly distributed.
                        When `whenUnsatisfiable=DoNotSchedule`, it is the maximum permitted difference
                        between the number of matching pods in the target topology and the global minimum.
                        The global minimum is the minimum number of matching pods in an eligible domain
                        or zero if the number of eligible domains is less than MinDomains.
                        For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same
                        labelSelector spread as 2/2/1:
                        In this case, the global minimum is 1.
                        | zone1 | zone2 | zone3 |
                        |  P P  |  P P  |   P   |
                        - if MaxSkew is 1, incoming pod can only be scheduled to zone3 to become 2/2/2;
                        scheduling it onto zone1(zone2) would make the ActualSkew(3-1) on zone1(zone2)
                        violate MaxSkew(1).
                        - if MaxSkew is 2, incoming pod can be scheduled onto any zone.
                        When `whenUnsatisfiable=ScheduleAnyway`, it is used to give higher precedence
                        to topologies that satisfy it.
                        It's a required field. Default value is 1 and 0 is not allowed.
                      format: int32
                      type: integer
                    minDomains:
                      description: |-
                        MinDomains indicates a minimum number of eligible domains.
                        When the number of eligible domains with matching topology keys is less than minDomains,
                        Pod Topology Spread treats "global minimum" as 0, and then the calculation of Skew is performed.
                        And when the number of eligible domains with matching topology keys equals or greater than minDomains,
                        this value has no effect on scheduling.
                        As a result, when the number of eligible domains is less than minDomains,
                        scheduler won't schedule more than maxSkew Pods to those domains.
                        If value is nil, the constraint behaves as if MinDomains is equal to 1.
                        Valid values are integers greater than 0.
                        When value is not nil, WhenUnsatisfiable must be DoNotSchedule.

                        For example, in a 3-zone cluster, MaxSkew is set to 2, MinDomains is set to 5 and pods with the same
                        labelSelector spread as 2/2/2:
                        | zone1 | zone2 | zone3 |
                        |  P P  |  P P  |  P P  |
                        The number of domains is less than 5(MinDomains), so "global minimum" is treated as 0.
                        In this situation, new pod with the same labelSelector cannot be scheduled,
                        because computed skew will be 3(3 - 0) if new Pod is scheduled to any of the three zones,
                        it will violate MaxSkew.
                      format: int32
                      type: integer
                    nodeAffinityPolicy:
                      description: |-
                        NodeAffinityPolicy indicates how we will treat Pod's nodeAffinity/nodeSelector
                        when calculating pod topology spread skew. Options are:
                        - Honor: only nodes matching nodeAffinity/nodeSelector are included in the calculations.
                        - Ignore: nodeAffinity/nodeSelector are ignored. All nodes are included in the calculations.

                        If this value is nil, the behavior is equivalent to the Honor policy.
                      type: string
                    nodeTaintsPolicy:
                      description: |-
                        NodeTaintsPolicy indicates how we will treat node taints when calculating
                        pod topology spread skew. Options are:
                        - Honor: nodes without taints, along with tainted nodes for which the incoming pod
                        has a toleration, are included.
                        - Ignore: node taints are ignored. All nodes are included.

                        If this value is nil, the behavior is equivalent to the Ignore policy.
                      type: string
                    topologyKey:
                      description: |-
                        TopologyKey is the key of node labels. Nodes that have a label with this key
                        and identical values are considered to be in the same topology.
                        We consider each <key, value> as a "bucket", and try to put balanced number
                        of pods into each bucket.
                        We define a domain as a particular instance of a topology.
                        Also, we define an eligible domain as a domain whose nodes meet the requirements of
                        nodeAffinityPolicy and nodeTaintsPolicy.
                        e.g. If TopologyKey is "kubernetes.io/hostname", each Node is a domain of that topology.
                        And, if TopologyKey is "topology.kubernetes.io/zone", each zone is a domain of that topology.
                        It's a required field.
                      type: string
                    whenUnsatisfiable:
                      description: |-
                        WhenUnsatisfiable indicates how to deal with a pod if it doesn't satisfy
                        the spread constraint.
                        - DoNotSchedule (default) tells the scheduler not to schedule it.
                        - ScheduleAnyway tells the scheduler to schedule the pod in any location,
                          but giving higher precedence to topologies that would help reduce the
                          skew.
                        A constraint is considered "Unsatisfiable" for an incoming pod
                        if and only if every possible node assignment for that pod would violate
                        "MaxSkew" on some topology.
                        For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same
                        labelSelector spread as 3/1/1:
                        | zone1 | zone2 | zone3 |
                        | P P P |   P   |   P   |
                        If WhenUnsatisfiable is set to DoNotSchedule, incoming pod can only be scheduled
                        to zone2(zone3) to become 3/2/1(3/1/2) as ActualSkew(2-1) on zone2(zone3) satisfies
                        MaxSkew(1). In other words, the cluster can still be imbalanced, but scheduler
                        won't make it *more* imbalanced.
                        It's a required field.
                      type: string
                  required:
                  - maxSkew
                  - topologyKey
                  - whenUnsatisfiable
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-type: atomic
              updateStrategy:
                default: {}
                description: Strategy for replacing broker pods after their image,
                  configuration or pod template changes.
                properties:
                  finalize:
                    description: |-
                      When to finalize an upgrade, which enables its new features and prevents a return to the previous image. Delayed
                      finalizes finalizeDelay after the rollout is complete and healthy. Immediate finalizes as soon as it is. Manual
                      waits for kubectl felix finalize. Defaults to Delayed. Relay pools ignore it. Can be changed.
                    enum:
                    - Delayed
                    - Immediate
                    - Manual
                    type: string
                  finalizeDelay:
                    description: Time between a healthy rollout and its finalization
                      when finalize is Delayed. Defaults to 24h. Can be changed.
                    maxLength: 32
                    pattern: ^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$
                    type: string
                    x-kubernetes-validations:
                    - message: 'updateStrategy.finalizeDelay must be greater than
                        0; use finalize: Immediate instead'
                      rule: duration(self) > duration('0s')
                  perBrokerTimeout:
                    default: 15m
                    description: |-
                      Time allowed for a restarted broker to get back in sync. After this duration, the Progressing condition reports
                      the update as stalled, with reason BrokerNotRecovering. Defaults to 15m. Can be changed.
                    maxLength: 32
                    pattern: ^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$|^0$
                    type: string
                    x-kubernetes-validations:
                    - message: updateStrategy.perBrokerTimeout must be greater than
                        0
                      rule: duration(self) > duration('0s')
                  type:
                    default: Ordered
                    description: |-
                      Update method. Ordered restarts one broker at a time, leaders last. Supervised does the same, but waits for you to
                      delete the metadata leader's pod. OnDelete updates a pod only when you delete it. Defaults to Ordered. Can be
                      changed.
                    enum:
                    - Ordered
                    - Supervised
                    - OnDelete
                    type: string
                type: object
              upstream:
                description: |-
                  Source of the streams that a relay pool serves. If set, the pods run as stateless relays, and voters, quorum and
                  storage must be unset. Cannot be added or removed after creation.
                properties:
                  address:
                    description: |-
                      HOST:PORT of an upstream broker or relay, which can be outside this Kubernetes cluster. Requires caBundle and
                      tokenSecretRef. Immutable.
                    maxLength: 261
                    minLength: 1
                    pattern: ^[^:/\s]+:[0-9]{1,5}$|^\[[0-9A-Fa-f:.]+\]:[0-9]{1,5}$
                    type: string
                    x-kubernetes-validations:
                    - message: upstream.address cannot be changed
                      rule: self == oldSelf
                    - message: the port of upstream.address must be between 1 and
                        65535
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() || int(self.find('[0-9]+$')) >= 1 &&
                        int(self.find('[0-9]+$')) <= 65535
                  brokerRef:
                    description: |-
                      Upstream FelixBroker in the same namespace. The relays authenticate to it with their own ServiceAccount. Set
                      exactly one of brokerRef and address. Immutable.
                    properties:
                      name:
                        description: Name of the FelixBroker. Immutable.
                        maxLength: 253
                        minLength: 1
                        type: string
                      namespace:
                        description: |-
                          Namespace of the FelixBroker. Defaults to this object's namespace. A FelixBroker in another namespace must grant the
                          verb store to the group system:serviceaccounts:NAMESPACE of this object's namespace. Not allowed in a relay pool's
                          upstream. Immutable.
                        maxLength: 63
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-validations:
                    - message: upstream.brokerRef cannot be changed
                      rule: self == oldSelf
                    - message: upstream.brokerRef cannot have a namespace; create
                        the relay pool in the namespace of its upstream, or set upstream.address
                      rule: '!has(self.__namespace__)'
                  caBundle:
                    description: |-
                      PEM-encoded CA certificates used to verify the upstream's certificate. Required with address and not allowed
                      otherwise. Can be changed.
                    maxLength: 65536
                    minLength: 1
                    type: string
                  tokenSecretRef:
                    description: |-
                      Secret key that contains the token the relays present to the upstream. Required with address and not allowed
                      otherwise. Can be changed.
                    properties:
                      key:
                        description: Key within the Secret. Defaults to "token" in
                          upstream.tokenSecretRef and to "uri" in postgres.secretRef.
                        maxLength: 253
                        type: string
                      name:
                        description: Name of a Secret in the same namespace.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  transport:
                    description: |-
                      Transport with which the relays dial the upstream: QUIC or TCP. If unset,
                      the relays dial TCP and fall back to QUIC. Can be changed, which restarts the relays.
                    enum:
                    - QUIC
                    - TCP
                    type: string
                type: object
                x-kubernetes-validations:
                - message: upstream must set either brokerRef or address, but not
                    both
                  rule: has(self.brokerRef) != has(self.address)
                - message: caBundle and tokenSecretRef are required with address and
                    not allowed otherwise
                  rule: has(self.address) == has(self.caBundle) && has(self.address)
                    == has(self.tokenSecretRef)
                - message: upstream cannot be changed from brokerRef to address or
                    back
                  rule: has(self.brokerRef) == has(oldSelf.brokerRef)
              voters:
                description: |-
                  Number of brokers that vote in the metadata Raft group: 1, 3 or 5. Defaults to 3. Can only be increased, but you
                  can withdraw an increase until enough brokers have joined. Scaling does not change it. Not allowed for relay pools.
                enum:
                - 1
                - 3
                - 5
                format: int32
                type: integer
            required:
            - image
            type: object
            x-kubernetes-validations:
            - fieldPath: .replicas
              message: 'replicas must be at least voters (default 3) when the FelixBroker
                is created or voters is raised; a single broker needs voters: 1 and
                quorum.replicationFactor: 1'
              optionalOldSelf: true
              rule: 'oldSelf.hasValue() && (has(self.voters) ? self.voters : 3) <=
                (has(oldSelf.value().voters) ? oldSelf.value().voters : 3) || has(self.upstream)
                || self.replicas >= (has(self.voters) ? self.voters : 3)'
            - fieldPath: .replicas
              message: replicas must be at least quorum.replicationFactor (default
                3) when the FelixBroker is created or that factor is raised
              optionalOldSelf: true
              rule: 'oldSelf.hasValue() && (has(self.quorum) && has(self.quorum.replicationFactor)
                ? self.quorum.replicationFactor : 3) <= (has(oldSelf.value().quorum)
                && has(oldSelf.value().quorum.replicationFactor) ? oldSelf.value().quorum.replicationFactor
                : 3) || has(self.upstream) || self.replicas >= (has(self.quorum) &&
                has(self.quorum.replicationFactor) ? self.quorum.replicationFactor
                : 3)'
            - fieldPath: .replicas
              message: 'replicas must not be 0 except for a relay pool; to stop the
                brokers, set state: Hibernated; with KEDA, set minReplicaCount'
              rule: 'self.replicas != 0 || has(self.upstream) || self.replicas >=
                (has(self.voters) ? self.voters : 3)'
            - fieldPath: .quorum
              message: quorum.groups cannot be decreased (default 8)
              rule: '(has(self.quorum) && has(self.quorum.groups) ? self.quorum.groups
                : 8) > (has(oldSelf.quorum) && has(oldSelf.quorum.groups) ? oldSelf.quorum.groups
                : 8) || (has(self.quorum) && has(self.quorum.groups) ? self.quorum.groups
                : 8) == (has(oldSelf.quorum) && has(oldSelf.quorum.groups) ? oldSelf.quorum.groups
                : 8)'
            - message: upstream cannot be added or removed after creation; create
                a separate FelixBroker instead
              rule: has(self.upstream) == has(oldSelf.upstream)
            - fieldPath: .voters
              message: voters must not be set for a relay pool (upstream is set)
              rule: '!has(self.upstream) || !has(self.voters)'
            - fieldPath: .quorum
              message: quorum must not be set for a relay pool (upstream is set)
              rule: '!has(self.upstream) || !has(self.quorum)'
            - fieldPath: .autoRebalance
              message: autoRebalance must not be set for a relay pool (upstream is
                set)
              rule: '!has(self.autoRebalance) || !has(self.upstream)'
            - fieldPath: .storage
              message: storage must not be set for a relay pool (upstream is set)
              rule: '!has(self.upstream) || !has(self.storage)'
            - message: storage cannot be added or removed after creation
              rule: has(self.storage) == has(oldSelf.storage)
            - fieldPath: .delivery.subscriberQueue.onFull
              message: 'onFull: CatchUp requires spec.storage, because it reads from
                the log on disk'
              rule: has(self.upstream) || self.delivery.subscriberQueue.onFull !=
                'CatchUp' || has(self.storage)
            - fieldPath: .delivery.subscriberQueue.maxBytes
              message: subscriberQueue.maxBytes must be at most egress.maxBytesPerConnection
              rule: quantity(string(self.delivery.subscriberQueue.maxBytes)).compareTo(quantity(string(self.delivery.egress.maxBytesPerConnection)))
                <= 0
            - fieldPath: .delivery.fanoutBatch.maxBytes
              message: fanoutBatch.maxBytes must be at most subscriberQueue.maxBytes
              rule: quantity(string(self.delivery.fanoutBatch.maxBytes)).compareTo(quantity(string(self.delivery.subscriberQueue.maxBytes)))
                <= 0
            - fieldPath: .autoscaling.minReplicas
              message: autoscaling.minReplicas must be at least voters (default 3)
              rule: '!has(self.autoscaling) || has(self.upstream) || !has(self.autoscaling.minReplicas)
                || self.autoscaling.minReplicas >= (has(self.voters) ? self.voters
                : 3)'
            - fieldPath: .autoscaling.maxReplicas
              message: autoscaling.maxReplicas must be at least voters (default 3)
              rule: '!has(self.autoscaling) || has(self.upstream) || self.autoscaling.maxReplicas
                >= (has(self.voters) ? self.voters : 3)'
            - message: backup, restore and recovery require spec.storage
              rule: '!has(self.backup) || has(self.storage)'
            - message: backup, restore and recovery require spec.storage
              rule: '!has(self.restore) || has(self.storage)'
            - message: backup, restore and recovery require spec.storage
              rule: '!has(self.recovery) || has(self.storage)'
            - fieldPath: .restore
              message: restore cannot be added after creation; create a new FelixBroker,
                or run felix backup restore
              rule: '!has(self.restore) || has(oldSelf.restore)'
            - fieldPath: .http
              message: with spec.http, no listener may be named http or use http.port
              rule: '!has(self.http) || self.listeners.all(l, l.name != ''http'' &&
                l.port != self.http.port)'
            - fieldPath: .kafka
              message: with spec.kafka, no listener may be named kafka or kafka-NUMBER,
                or use kafka.port
              rule: '!has(self.kafka) || self.listeners.all(l, !l.name.matches(''^kafka(-[0-9]+)?$'')
                && l.port != self.kafka.port)'
            - fieldPath: .kafka.port
              message: kafka.port must differ from http.port
              rule: '!has(self.kafka) || !has(self.http) || self.kafka.port != self.http.port'
            - fieldPath: .kafka.advertisedHostTemplate
              message: kafka.advertisedHostTemplate of a relay pool must not contain
                {pod} or {ordinal}, because relays share one address
              rule: '!has(self.kafka) || !has(self.upstream) || !has(self.kafka.advertisedHostTemplate)
                || !self.kafka.advertisedHostTemplate.contains(''{'')'
            - fieldPath: .mirror
              message: mirror requires spec.storage
              rule: '!has(self.mirror) || has(self.storage)'
            - fieldPath: .mirrorAccess
              message: mirrorAccess requires spec.storage
              rule: '!has(self.mirrorAccess) || has(self.storage)'
            - fieldPath: .mirrorAccess
              message: with spec.mirrorAccess, no listener may be named mirror-access
              rule: '!has(self.mirrorAccess) || self.listeners.all(l, l.name != ''mirror-access'')'
            - fieldPath: .auth.oidc
              message: 'an OIDC rule without a condition would match every token for
                the audience; set its group or claims, or everyToken: true if you
                intend that'
              rule: '!has(self.defaults) || self.defaults == ''0.5'' || !has(self.auth)
                || !has(self.auth.oidc) || self.auth.oidc.all(i, !has(i.rules) ||
                i.rules.all(r, has(r.group) || has(r.claims) && size(r.claims) > 0
                || has(r.everyToken) && r.everyToken))'
          status:
            default:
              observedGeneration: 0
            description: Most recently observed state of the broker cluster or relay
              pool. Set by the operator.
            properties:
              backup:
                description: Last success and last error of the backups that spec.backup
                  configures.
                properties:
                  enabledTime:
                    description: Time at which the operator first observed spec.backup.
                    format: date-time
                    type: string
                  error:
                    description: Why the most recent attempt failed or cannot start.
                      Cleared by a successful backup.
                    maxLength: 1024
                    type: string
                  lastSuccessTime:
                    description: Time at which the last successful backup Job completed.
                    format: date-time
                    type: string
                  stale:
                    description: Whether no backup has succeeded for spec.backup.staleAfter.
                      Never set while the FelixBroker is hibernated.
                    type: boolean
                type: object
              brokers:
                description: Observed state of each broker.
                items:
                  description: BrokerStatus is the observed state of one broker.
                  properties:
                    leaderCount:
                      description: Number of Raft groups that the broker leads.
                      format: int32
                      type: integer
                    name:
                      description: Name of the broker's pod, or its node ID if the
                        broker matches no pod of this FelixBroker.
                      maxLength: 253
                      type: string
                    nodeID:
                      description: ID of the broker within the Felix cluster. It is
                        unrelated to the Kubernetes node.
                      maxLength: 253
                      type: string
                    phase:
                      description: |-
                        Lifecycle phase. Joining means starting or catching up. Active means up and in sync. Draining means moving
                        leaders, replicas and shards to other brokers. Drained means that this move is complete. Down means unreachable.
                        A running broker is also Draining while it is cordoned for node maintenance. Unset if the phase is unknown.
                      enum:
                      - Joining
                      - Active
                      - Draining
                      - Drained
                      - Down
                      type: string
                    replicaCount:
                      description: Number of Raft groups that have a replica on the
                        broker.
                      format: int32
                      type: integer
                    revision:
                      description: StatefulSet revision of the broker's pod.
                      maxLength: 253
                      type: string
                    role:
                      description: Role in the metadata Raft group. A Voter counts
                        toward the quorum and a NonVoter does not. Unset for relays.
                      enum:
                      - Voter
                      - NonVoter
                      type: string
                    soleCopies:
                      description: |-
                        Set if the broker's volume is bound to its node and may store the only copy of some data. Protected means that
                        the pod's eviction waits until that data has moved. Unprotected means that nothing delays a node drain, for the
                        reason in the DrainSafe condition. Kept means that spec.storage.whenCordoned is Keep, so the data stays on the node.
                      enum:
                      - Protected
                      - Unprotected
                      - Kept
                      type: string
                    volumeLost:
                      description: Why the broker's volume is considered lost, for
                        example because its node was deleted. Unset otherwise.
                      maxLength: 1024
                      type: string
                    zone:
                      description: Zone of the broker, from the label named by spec.rackTopologyKey.
                      maxLength: 253
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 100
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              certificates:
                description: Serial number and expiry time of each certificate.
                items:
                  description: CertificateStatus describes a certificate of a FelixBroker.
                  properties:
                    name:
                      description: |-
                        Role of the certificate: ca, server (presented to clients), public (spec.tls.public), peer (used between brokers)
                        or operator (used to call the admin API).
                      maxLength: 63
                      type: string
                    notAfter:
                      description: Time at which the certificate expires.
                      format: date-time
                      type: string
                    serial:
                      description: Serial number of the certificate.
                      maxLength: 128
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              clusterID:
                description: |-
                  ID assigned when the cluster was bootstrapped. The operator uses it to detect volumes that belong to another
                  cluster. A forced recovery adds a suffix.
                maxLength: 128
                type: string
              conditions:
                description: |-
                  Current conditions: Ready, Healthy, QuorumHealthy, Progressing, ScaleSafe, StorageReady, CertificatesValid,
                  AutoscalingActive, UDPBuffersSufficient, Paused, PodTemplateAccepted, Supported, HistoryConsistent,
                  OIDCRulesRestricted, QuorumSpread, DrainSafe, ProblemFree, MirrorHealthy (with spec.mirror), Reconciling and Stalled.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date
                        with respect to the current state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: |-
                        reason contains a programmatic identifier indicating the reason for the condition's last transition.
                        Producers of specific condition types may define expected values and meanings for this field,
                        and whether the values are considered a guaranteed API.
                        The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              format:
                description: |-
                  Finalized and supported format versions, and when the operator finalizes an upgrade. Unset for relay pools and for
                  images without finalization.
                properties:
                  finalizeTime:
                    description: Time from which the operator finalizes the upgrade,
                      if the brokers are healthy. Unset if that is not scheduled.
                    format: date-time
                    type: string
                  finalized:
                    description: Highest format version that the brokers may write.
                      It never falls, and images that do not support it cannot start.
                    format: int32
                    type: integer
                  message:
                    description: Why the upgrade is not finalized yet.
                    maxLength: 1024
                    type: string
                  revision:
                    description: StatefulSet revision that rolledOutTime refers to.
                      Another rollout restarts the delay.
                    maxLength: 253
                    type: string
                  rolledOutTime:
                    description: |-
                      Time at which all brokers first ran the pod template in revision and were healthy. Unset if no upgrade awaits
                      finalization.
                    format: date-time
                    type: string
                  supported:
                    description: Highest format version that any broker supports.
                    format: int32
                    type: integer
                required:
                - finalized
                - supported
                type: object
              initialGroups:
                description: |-
                  Number of Raft groups in the brokers' configuration file, which applies when the cluster is bootstrapped. The
                  operator adds further groups for spec.quorum.groups while the brokers run. Unset for relay pools.
                format: int32
                type: integer
              listeners:
                description: Client addresses of each listener, including spec.kafka.
                items:
                  description: ListenerStatus lists the addresses of a listener.
                  properties:
                    addresses:
                      description: Addresses that clients can connect to, as HOST:PORT.
                      items:
                        type: string
                      maxItems: 100
                      type: array
                      x-kubernetes-list-type: atomic
                    name:
                      description: Name of the listener in spec.listeners, or kafka
                        for spec.kafka.
                      maxLength: 15
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 9
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              metadataLeader:
                description: Node ID of the broker that leads the metadata Raft group.
                maxLength: 253
                type: string
              mirror:
                description: Lag and stream counts of spec.mirror. The condition MirrorHealthy
                  reports its problems.
                properties:
                  lagRecords:
                    description: Records that the standbys are known to lack, in total.
                      Unset while the mirror does not report.
                    format: int64
                    type: integer
                  lagSeconds:
                    description: Longest time in seconds since a standby was known
                      to be complete. Unset while the mirror does not report.
                    format: int64
                    type: integer
                  standby:
                    description: Number of streams that are, or are about to become,
                      standbys in this cluster.
                    format: int32
                    type: integer
                  unprotected:
                    description: Number of the source's streams and caches that are
                      not fully copied. kubectl felix mirror status lists them.
                    format: int32
                    type: integer
                  updateTime:
                    description: Time at which these values last changed.
                    format: date-time
                    type: string
                  writable:
                    description: Number of mirrored streams that accept writes in
                      this cluster.
                    format: int32
                    type: integer
                type: object
              observedGeneration:
                description: The metadata.generation that this status describes.
                format: int64
                type: integer
              operator:
                description: When the operator last confirmed this status, and where
                  it runs. Operators before 0.6.0 do not set or update it.
                properties:
                  heartbeatTime:
                    description: |-
                      Time at which the operator last wrote the status. It does so at least every 5 minutes, so a much older time means
                      that no operator reconciles the FelixBroker, and that the status is stale.
                    format: date-time
                    type: string
                  namespace:
                    description: Namespace of the operator. Unset if the operator
                      runs outside the Kubernetes cluster.
                    maxLength: 63
                    type: string
                required:
                - heartbeatTime
                type: object
              problems:
                description: |-
                  Problems that the brokers report, with the critical ones first. Empty if there are none, or if no broker is
                  reachable. A cause can be up to 5 minutes old.
                items:
                  description: ProblemStatus is something that is broken, or that
                    will break on a known date.
                  properties:
                    cause:
                      description: What the brokers observed.
                      maxLength: 1024
                      type: string
                    object:
                      description: What is affected, such as broker/felix-2, group/3,
                        stream/shop/default/orders or cluster.
                      maxLength: 1024
                      type: string
                    reason:
                      description: Stable identifier of the kind of problem, such
                        as disk_full. Later releases of the brokers can add reasons.
                      maxLength: 64
                      type: string
                    remedy:
                      description: The next step to take.
                      maxLength: 1024
                      type: string
                    severity:
                      description: Either critical, if clients fail or data is at
                        risk now, or warning.
                      maxLength: 64
                      type: string
                  required:
                  - cause
                  - object
                  - reason
                  - remedy
                  - severity
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
              problemsOmitted:
                description: Number of further problems. Each has the reason of a
                  listed problem.
                format: int32
                type: integer
              readyReplicas:
                description: Number of ready broker pods.
                format: int32
                type: integer
              recommendedReplicas:
                description: Number of brokers that the autoscaler recommends.
                format: int32
                type: integer
              recovery:
                description: Progress of spec.recovery. The phase is Failed if the
                  operator rejected the request.
                properties:
                  message:
                    description: Details of the phase, including the last error.
                    maxLength: 1024
                    type: string
                  phase:
                    description: |-
                      Pending means not started, Running means in progress, Completed means successful, and Failed means that you must
                      intervene.
                    enum:
                    - Pending
                    - Running
                    - Completed
                    - Failed
                    type: string
                  request:
                    description: The value of spec.recovery that this status describes.
                    properties:
                      attempt:
                        description: Counter that you increase to repeat a rejected
                          request.
                        format: int32
                        maximum: 1000000
                        minimum: 0
                        type: integer
                      clusterID:
                        description: ID of the cluster that lost quorum, from status.clusterID.
                          It confirms the request and limits it to one recovery.
                        maxLength: 128
                        minLength: 1
                        type: string
                      survivor:
                        description: Name of the pod whose volume becomes the only
                          source of data.
                        maxLength: 63
                        minLength: 1
                        type: string
                    required:
                    - clusterID
                    - survivor
                    type: object
                required:
                - phase
                - request
                type: object
              replicas:
                description: Number of existing broker pods.
                format: int32
                type: integer
              restore:
                description: Progress of spec.restore.
                properties:
                  message:
                    description: Details of the phase, including the last error.
                    maxLength: 1024
                    type: string
                  phase:
                    description: |-
                      Pending means not started, Running means in progress, Completed means successful, and Failed means that you must
                      intervene.
                    enum:
                    - Pending
                    - Running
                    - Completed
                    - Failed
                    type: string
                required:
                - phase
                type: object
              selector:
                description: Label selector of the broker pods, used by the scale
                  subresource.
                maxLength: 1024
                type: string
              targetReplicas:
                description: 'Number of brokers that the operator is scaling to: spec.replicas,
                  the autoscaler''s decision, or 0 when hibernated.'
                format: int32
                type: integer
              underReplicated:
                description: Number of Raft groups with fewer in-sync replicas than
                  desired.
                format: int32
                type: integer
              updatedReplicas:
                description: Number of broker pods that run the current pod template.
                format: int32
                type: integer
              version:
                description: Felix version that the brokers report. Lists several
                  versions during an upgrade.
                maxLength: 256
                type: string
              volumes:
                description: |-
                  PersistentVolume of each broker. An entry outlives the PersistentVolumeClaim of a hibernated broker, so that you
                  can find the volume after its claim was deleted.
                items:
                  description: VolumeStatus names the PersistentVolume that stores
                    a broker's data.
                  properties:
                    claim:
                      description: Name of the broker's PersistentVolumeClaim.
                      maxLength: 253
                      type: string
                    lastInSync:
                      description: |-
                        Name of the PersistentVolume on which the broker was last seen in sync. It differs from volume until a broker has
                        caught up on a replaced or restored volume.
                      maxLength: 253
                      type: string
                    volume:
                      description: Name of the PersistentVolume to which the PersistentVolumeClaim
                        was last bound.
                      maxLength: 253
                      type: string
                  required:
                  - claim
                  - volume
                  type: object
                maxItems: 100
                type: array
                x-kubernetes-list-map-keys:
                - claim
                x-kubernetes-list-type: map
              zones:
                description: Number of distinct zones in which brokers run.
                format: int32
                type: integer
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: metadata.name must be at most 40 characters, because pod host names
            are derived from it
          rule: size(self.metadata.name) <= 40
        - message: metadata.name must start with a letter and contain no dots, because
            Service names are derived from it
          optionalOldSelf: true
          rule: oldSelf.hasValue() || self.metadata.name.matches('^[a-z][-a-z0-9]*$')
        - fieldPath: .spec.voters
          message: voters cannot be decreased (default 3), except to withdraw an increase
            for which too few brokers have joined
          rule: 'has(oldSelf.status) && has(oldSelf.status.brokers) && size(oldSelf.status.brokers.filter(b,
            has(b.role))) < (has(oldSelf.spec.voters) ? oldSelf.spec.voters : 3) &&
            size(oldSelf.status.brokers.filter(b, has(b.role) && b.role == ''Voter''))
            == (has(self.spec.voters) ? self.spec.voters : 3) || (has(self.spec.voters)
            ? self.spec.voters : 3) >= (has(oldSelf.spec.voters) ? oldSelf.spec.voters
            : 3)'
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
