---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    controller-gen.kubebuilder.io/version: v0.23.0
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: felixcaches.felix.dev
spec:
  group: felix.dev
  names:
    categories:
    - felix
    kind: FelixCache
    listKind: FelixCacheList
    plural: felixcaches
    shortNames:
    - fxc
    singular: felixcache
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .spec.brokerRef.name
      name: Broker
      type: string
    - jsonPath: .spec.durability
      name: Durability
      type: string
    - description: Replication factor
      jsonPath: .status.replicationFactor
      name: RF
      type: integer
    - jsonPath: .status.shardSummary.total
      name: Shards
      type: integer
    - jsonPath: .status.maxBytes
      name: Limit
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: Full name that clients use
      jsonPath: .status.wireName
      name: Cache
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      priority: 1
      type: string
    - jsonPath: .status.state
      name: State
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: FelixCache is a key-value cache hosted by a FelixBroker in the
          same namespace.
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
            description: Desired state of the cache.
            properties:
              acceptSingleCopy:
                description: |-
                  Whether the cache may be created with durability Durable, which has one copy, on a FelixBroker that could replicate
                  it. Only a FelixBroker with the defaults of 0.6 requires this. Defaults to false. Can be changed, and has no effect
                  on an existing cache.
                type: boolean
              adoptionPolicy:
                default: Fail
                description: |-
                  Action when the cache already exists on the brokers and was not created by a FelixCache of this name. Fail
                  leaves the cache unchanged and reports AlreadyExists. Adopt takes ownership of the cache and its contents, and
                  applies this spec. Defaults to Fail. Can be changed.
                enum:
                - Fail
                - Adopt
                type: string
              brokerRef:
                description: FelixBroker that hosts the cache. It must not be a relay
                  pool. Immutable.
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
                - message: brokerRef cannot be changed
                  rule: self == oldSelf
              cacheName:
                description: CACHE part of the name that clients use, TENANT/NAMESPACE/CACHE.
                  Defaults to metadata.name. Immutable.
                maxLength: 128
                pattern: ^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$
                type: string
                x-kubernetes-validations:
                - message: cacheName cannot be changed
                  rule: self == oldSelf
              cacheNamespace:
                default: default
                description: |-
                  NAMESPACE part of the name that clients use, TENANT/NAMESPACE/CACHE. It is unrelated to the Kubernetes namespace.
                  Defaults to "default". Immutable.
                maxLength: 128
                pattern: ^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$
                type: string
                x-kubernetes-validations:
                - message: cacheNamespace cannot be changed
                  rule: self == oldSelf
              deletionPolicy:
                default: Retain
                description: |-
                  Effect of deleting this FelixCache. Retain leaves the cache and its contents on the brokers, and a new
                  FelixCache of the same name adopts them. Delete also deletes the cache from the brokers, if they are reachable.
                  Defaults to Retain. Can be changed.
                enum:
                - Retain
                - Delete
                type: string
              driftPolicy:
                default: Correct
                description: |-
                  Action when the cache is changed or deleted directly on the brokers. Correct restores the settings, and recreates
                  a deleted cache empty. Report only sets a condition with reason Drifted. Defaults to Correct. Can be changed.
                enum:
                - Correct
                - Report
                type: string
              durability:
                default: Durable
                description: |-
                  Where a write is stored before it is acknowledged. Durable uses one broker's disk, without replication. Quorum uses
                  the disks of a majority of the shard's replicas. Both require spec.storage on the FelixBroker. Defaults to Durable.
                  Immutable.
                enum:
                - Durable
                - Quorum
                type: string
                x-kubernetes-validations:
                - message: durability cannot be changed
                  rule: self == oldSelf
              historyBytes:
                anyOf:
                - type: integer
                - type: string
                default: 8Mi
                description: |-
                  Bytes of changes that each shard retains on disk, so that an interrupted watch can resume without a new snapshot.
                  Defaults to 8Mi. Can be changed.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: historyBytes must be between 64Ki and 1Ti
                  rule: '!quantity(string(self)).isLessThan(quantity(''64Ki'')) &&
                    !quantity(string(self)).isGreaterThan(quantity(''1Ti''))'
              maxBytes:
                anyOf:
                - type: integer
                - type: string
                default: 64Mi
                description: |-
                  Maximum size in bytes of the keys, values and counters, divided equally among the shards. Each replica holds its
                  shard in memory. A full shard rejects writes that would grow it. Defaults to 64Mi. Can be changed.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
              shards:
                default: 1
                description: Number of shards among which keys are distributed. Defaults
                  to 1. Immutable.
                format: int32
                maximum: 256
                minimum: 1
                type: integer
                x-kubernetes-validations:
                - message: shards cannot be changed
                  rule: self == oldSelf
              tenant:
                description: |-
                  TENANT part of the name that clients use, TENANT/NAMESPACE/CACHE. Defaults to metadata.namespace, which is the
                  only value allowed with a FelixBroker in another namespace. Immutable.
                maxLength: 128
                pattern: ^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$
                type: string
                x-kubernetes-validations:
                - message: tenant cannot be changed
                  rule: self == oldSelf
            required:
            - brokerRef
            type: object
            x-kubernetes-validations:
            - message: cacheName cannot be added or removed after creation
              rule: has(self.cacheName) == has(oldSelf.cacheName)
            - message: tenant cannot be added or removed after creation
              rule: has(self.tenant) == has(oldSelf.tenant)
            - fieldPath: .maxBytes
              message: maxBytes must be between 4Ki and 256Mi per shard
              rule: quantity(string(self.maxBytes)).sub(self.shards * 4096).compareTo(quantity('0'))
                >= 0 && quantity(string(self.maxBytes)).sub(self.shards * 268435456).compareTo(quantity('0'))
                <= 0
          status:
            default:
              observedGeneration: 0
            description: |-
              Most recently observed state of the cache. Set by the operator. Offsets and sizes are refreshed every five
              minutes.
            properties:
              applied:
                description: Hash of the settings last confirmed by the brokers. The
                  operator uses it to detect drift.
                maxLength: 128
                type: string
              cacheID:
                description: ID of this incarnation of the cache. It changes if the
                  cache is deleted from the brokers and recreated.
                maxLength: 128
                type: string
              conditions:
                description: 'Current conditions: Ready, InSync, ConfigApplied, Placed,
                  Supported, Reconciling, Stalled and MatchesSpec.'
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
              logBytes:
                anyOf:
                - type: integer
                - type: string
                description: Total log size of all shards in bytes, counting one replica
                  of each. Unset while the size of a shard is unknown.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
              maxBytes:
                anyOf:
                - type: integer
                - type: string
                description: Size limit that is in effect, in bytes.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
              observedGeneration:
                description: The metadata.generation that this status describes.
                format: int64
                type: integer
              replicationFactor:
                description: Highest number of replicas of any shard of the cache.
                format: int32
                type: integer
              shardSummary:
                description: Shard counts for the whole cache.
                properties:
                  inSync:
                    description: Number of shards whose replicas are all in sync.
                    format: int32
                    type: integer
                  led:
                    description: Number of shards that have a leader or owner. A PostgreSQL
                      shard is counted unless it reports an error.
                    format: int32
                    type: integer
                  total:
                    description: Total number of shards.
                    format: int32
                    type: integer
                type: object
              shards:
                description: Observed state of the first 64 shards.
                items:
                  description: ShardStatus is the observed state of one shard.
                  properties:
                    bytes:
                      description: Size of the shard's log in bytes.
                      format: int64
                      type: integer
                    firstSeq:
                      description: Offset of the oldest retained record. Omitted when
                        0.
                      format: int64
                      type: integer
                    inSync:
                      description: Number of in-sync replicas.
                      format: int32
                      type: integer
                    lastSeq:
                      description: Last offset written to the shard. Omitted when
                        0.
                      format: int64
                      type: integer
                    leader:
                      description: Node ID of the broker that leads or owns the shard.
                        Unset if there is none.
                      maxLength: 253
                      type: string
                    replicas:
                      description: Node IDs of the brokers that store the shard.
                      items:
                        type: string
                      maxItems: 16
                      type: array
                      x-kubernetes-list-type: atomic
                    shard:
                      description: Index of the shard, starting at 0.
                      format: int32
                      type: integer
                  required:
                  - shard
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - shard
                x-kubernetes-list-type: map
              state:
                description: 'Summary of the conditions for kubectl get: Applied,
                  Differs, Reconciling, Rejected, Stalled or Hibernated.'
                maxLength: 32
                type: string
              wireName:
                description: Full name that clients use, as TENANT/NAMESPACE/CACHE.
                maxLength: 400
                type: string
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: metadata.name is longer than the cache name limit of 128 characters;
            set spec.cacheName
          rule: has(self.spec.cacheName) || size(self.metadata.name) <= 128
    served: true
    storage: true
    subresources:
      status: {}
