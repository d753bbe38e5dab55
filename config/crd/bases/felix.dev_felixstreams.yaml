---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    controller-gen.kubebuilder.io/version: v0.23.0
    kustomize.toolkit.fluxcd.io/prune: disabled
  name: felixstreams.felix.dev
spec:
  group: felix.dev
  names:
    categories:
    - felix
    kind: FelixStream
    listKind: FelixStreamList
    plural: felixstreams
    shortNames:
    - fxs
    singular: felixstream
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
    - jsonPath: .status.bytes
      name: Bytes
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: Full name that clients use
      jsonPath: .status.wireName
      name: Stream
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
        description: FelixStream is a stream hosted by a FelixBroker in the same namespace.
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
            description: Desired state of the stream.
            properties:
              acceptKeyEviction:
                description: |-
                  Whether the stream may be created with compaction, retention.maxBytes and retention.onFull DropOldest, which together
                  can remove the current values of keys. Only a FelixBroker with the defaults of 0.6 requires this. Defaults to false.
                  Can be changed, and has no effect on an existing stream.
                type: boolean
              acceptSingleCopy:
                description: |-
                  Whether the stream may be created with durability Durable, which has one copy, on a FelixBroker that could replicate
                  it. Only a FelixBroker with the defaults of 0.6 requires this. Defaults to false. Can be changed, and has no effect
                  on an existing stream.
                type: boolean
              adoptionPolicy:
                default: Fail
                description: |-
                  Action when the stream already exists on the brokers and was not created by a FelixStream of this name. Fail
                  leaves the stream unchanged and reports AlreadyExists. Adopt takes ownership of the stream and its records, and
                  applies this spec. Defaults to Fail. Can be changed.
                enum:
                - Fail
                - Adopt
                type: string
              brokerRef:
                description: FelixBroker that hosts the stream. It must not be a relay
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
              compaction:
                description: |-
                  Key compaction, which retains the latest record of each key. Requires format version 8
                  and durability Durable or Quorum. It is initially disabled. If unset, unsetPolicy applies. Can be changed.
                properties:
                  enabled:
                    description: Whether brokers remove superseded records, which
                      cannot be recovered. Can be changed.
                    type: boolean
                  maxLag:
                    description: |-
                      Age at which a record is due for compaction, as a duration such as 24h. If unset, compaction waits until enough of
                      the log is new. Can be changed.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: compaction.maxLag must be a positive duration in h,
                        m or s
                      rule: duration(self) > duration('0s')
                  minLag:
                    description: Age below which a record is not compacted, as a duration
                      such as 1h. Defaults to 0s. Can be changed.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: compaction.minLag must be a duration in h, m or s,
                        and not negative
                      rule: duration(self) >= duration('0s')
                  tombstoneLifetime:
                    description: |-
                      Duration for which a tombstone remains after compaction has reached it. A subscriber that lags by more receives an
                      error or a gap, except over Kafka. Defaults to 24h. Can be changed.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: compaction.tombstoneLifetime must be a positive duration
                        in h, m or s
                      rule: duration(self) > duration('0s')
                required:
                - enabled
                type: object
                x-kubernetes-validations:
                - message: compaction.maxLag must be at least minLag
                  rule: '!has(self.minLag) || !has(self.maxLag) || duration(self.minLag)
                    <= duration(self.maxLag)'
              compression:
                description: |-
                  Compression of deliveries. With Zstd, brokers and relays compress each batch once for all clients that support it,
                  and other clients receive plain frames. Defaults to None. Can be changed.
                enum:
                - None
                - Zstd
                type: string
              deletionPolicy:
                default: Retain
                description: |-
                  Effect of deleting this FelixStream. Retain leaves the stream and its records on the brokers, and a new
                  FelixStream of the same name adopts them. Delete also deletes the stream from the brokers, if they are reachable.
                  Defaults to Retain. Can be changed.
                enum:
                - Retain
                - Delete
                type: string
              driftPolicy:
                default: Correct
                description: |-
                  Action when the stream or a group in spec.groups is changed or deleted directly on the brokers. Correct restores
                  the settings, and recreates a deleted stream empty and a deleted group at its start. Report only sets a condition
                  with reason Drifted. Defaults to Correct. Can be changed.
                enum:
                - Correct
                - Report
                type: string
              durability:
                default: Durable
                description: |-
                  Where a record is stored before it is acknowledged. Memory uses one broker's memory. Durable uses one broker's
                  disk, without replication. Quorum uses the disks of a majority of the shard's replicas. Postgres uses a PostgreSQL
                  database. Durable and Quorum require spec.storage on the FelixBroker. Defaults to Durable. Immutable.
                enum:
                - Memory
                - Durable
                - Quorum
                - Postgres
                type: string
                x-kubernetes-validations:
                - message: durability cannot be changed
                  rule: self == oldSelf
              groups:
                description: |-
                  List of up to 64 consumer groups that the operator creates and configures, keyed by name. Removing an entry
                  leaves the group and its position, and unsetPolicy applies to its settings. Other groups are not changed.
                  Requires format version 7 and is not allowed with durability Memory. The GroupsApplied condition reports the
                  result. Can be changed.
                items:
                  description: |-
                    ConsumerGroup is the desired configuration of a consumer group. The FelixBroker's groupPolicy replaces the defaults of
                    its retry settings.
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
                        rule: duration(self) >= duration('1ms') && duration(self)
                          <= duration('12h')
                    maxAttempts:
                      description: Number of failed attempts after which a record
                        becomes a dead letter. Defaults to 15. Can be changed.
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
                        rule: duration(self) >= duration('1ms') && duration(self)
                          <= duration('12h')
                    name:
                      description: Name that consumers use to join the group, in up
                        to 255 bytes without control characters.
                      maxLength: 255
                      minLength: 1
                      pattern: ^[^\x00-\x1f\x7f-\x9f]*$
                      type: string
                    ordered:
                      description: |-
                        Whether at most one record per key is in progress, in offset order. Different keys are still processed in
                        parallel. Defaults to false. Can be changed.
                      type: boolean
                    start:
                      description: |-
                        Where the group begins if the operator creates it. Earliest is the oldest retained record. Latest skips the
                        existing records. Defaults to Earliest. Changing it does not move an existing group.
                      enum:
                      - Earliest
                      - Latest
                      type: string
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
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: maxBackoff must not be less than backoff
                    rule: '!has(self.backoff) || !has(self.maxBackoff) || duration(self.backoff)
                      <= duration(self.maxBackoff)'
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              postgres:
                description: Database that stores the stream. Required with durability
                  Postgres and not allowed otherwise. Immutable.
                properties:
                  secretRef:
                    description: |-
                      Secret key that contains the connection string. The Secret must be in the same namespace and have the label
                      felix.dev/postgres: "true". The reference is immutable, but the Secret's contents can be changed.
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
                    x-kubernetes-validations:
                    - message: 'postgres.secretRef is too long: the limit is 251 bytes
                        for the name and 254 for name and key'
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() || size(bytes(self.name)) <= 251 &&
                        (!has(self.key) || size(bytes(self.name + self.key)) <= 254)
                  stream:
                    description: Name of the stream in the database. Defaults to spec.streamName,
                      or to metadata.name if that is unset. Immutable.
                    maxLength: 128
                    pattern: ^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$
                    type: string
                required:
                - secretRef
                type: object
                x-kubernetes-validations:
                - message: postgres cannot be changed; to change the connection string,
                    update the Secret
                  rule: self == oldSelf
              replayRingMaxBytes:
                anyOf:
                - type: integer
                - type: string
                description: |-
                  Size in bytes of each shard's tail ring, the in-memory buffer of its newest records. Defaults to the FelixBroker's
                  delivery.replayRingMaxBytes. The operator clamps it to between 64Ki and 16Gi. Can be changed.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: replayRingMaxBytes must be greater than 0
                  rule: quantity(string(self)).isGreaterThan(quantity('0'))
              retention:
                default: {}
                description: |-
                  Size and age limits of the stream. By default, records on disk or in PostgreSQL are retained indefinitely. Can be
                  changed.
                properties:
                  compact:
                    description: |-
                      Whether the stream reports cleanup.policy=compact to Kafka clients. Without spec.compaction, such a stream keeps
                      all its records. True requires format version 7, and is not allowed with maxBytes, maxAge or durability Memory. It is
                      initially false. If unset, unsetPolicy applies, and limits are not applied to a stream that stays compact. Can be
                      changed.
                    type: boolean
                  maxAge:
                    description: |-
                      Age after which records are deleted, as a duration such as 168h (7 days). If unset, there is no age limit. With
                      durability Memory, it requires maxBytes. Can be changed.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: retention.maxAge must be a duration in h, m or s; for
                        7 days, write 168h
                      rule: self.matches(r'^([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                    - message: retention.maxAge must be at least 1s
                      rule: self.matches('[dwy]') || duration(self) >= duration('1s')
                  maxBytes:
                    anyOf:
                    - type: integer
                    - type: string
                    description: |-
                      Maximum size of the stream in bytes, divided among its shards. If unset, retention applies no size limit.
                      Can be changed.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: retention.maxBytes must be greater than 0
                      rule: quantity(string(self)).isGreaterThan(quantity('0'))
                  onFull:
                    default: DropOldest
                    description: |-
                      Action when a shard reaches its share of maxBytes. DropOldest deletes the oldest records. RejectNew rejects
                      publishes until space is available. RejectNew requires maxBytes and is not supported with durability Postgres,
                      where applications can append without a broker. Defaults to DropOldest. Can be changed.
                    enum:
                    - DropOldest
                    - RejectNew
                    type: string
                type: object
              routing:
                description: |-
                  Method that maps keys to shards. Modulo and JumpHash use Felix's hash, and JumpHash moves fewer keys when shards are
                  added. Murmur2 matches Kafka's Java client, and CRC32 matches librdkafka. Those two require format version 9, and
                  Felix clients and relays that support them. If unset, a new stream uses Modulo and an existing stream keeps its
                  routing. Immutable. The field can be added or removed, which does not change the stream.
                enum:
                - Modulo
                - JumpHash
                - Murmur2
                - CRC32
                type: string
                x-kubernetes-validations:
                - message: routing cannot be changed
                  rule: self == oldSelf
              shards:
                default: 1
                description: |-
                  Number of shards (partitions). Records are ordered within a shard. Must be 1 with durability Postgres. Defaults to
                  1. Can be changed, but added shards remain: a lower count only withdraws an addition that has not completed.
                format: int32
                maximum: 256
                minimum: 1
                type: integer
              storageCompression:
                description: |-
                  Compression of stored records. With Zstd, brokers compress new batches before replicating and storing them. That
                  requires format version 8 and durability Durable or Quorum. It is initially None. If unset, unsetPolicy applies.
                  Can be changed.
                enum:
                - None
                - Zstd
                type: string
              streamName:
                description: STREAM part of the name that clients use, TENANT/NAMESPACE/STREAM.
                  Defaults to metadata.name. Immutable.
                maxLength: 128
                pattern: ^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$
                type: string
                x-kubernetes-validations:
                - message: streamName cannot be changed
                  rule: self == oldSelf
              streamNamespace:
                default: default
                description: |-
                  NAMESPACE part of the name that clients use, TENANT/NAMESPACE/STREAM. It is unrelated to the Kubernetes namespace.
                  Defaults to "default". Immutable.
                maxLength: 128
                pattern: ^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$
                type: string
                x-kubernetes-validations:
                - message: streamNamespace cannot be changed
                  rule: self == oldSelf
              subscriberQueue:
                description: Overrides of the FelixBroker's delivery.subscriberQueue
                  for this stream. Can be changed.
                properties:
                  capacity:
                    description: |-
                      Maximum number of published batches by which a subscriber can lag before onFull applies. Defaults to the
                      FelixBroker's delivery.subscriberQueue.capacity. Can be changed.
                    format: int32
                    maximum: 1048576
                    minimum: 1
                    type: integer
                  maxBytes:
                    anyOf:
                    - type: integer
                    - type: string
                    description: |-
                      Maximum number of bytes by which a subscriber can lag before onFull applies. Defaults to the FelixBroker's
                      delivery.subscriberQueue.maxBytes. Can be changed.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: subscriberQueue.maxBytes must be greater than 0
                      rule: quantity(string(self)).isGreaterThan(quantity('0'))
                  onFull:
                    description: |-
                      Action when a subscriber exceeds capacity or maxBytes. DropNew ends the subscription with an offset to resume
                      from, or skips to the newest record if the client does not support that. Block applies backpressure to publishers.
                      CatchUp serves the subscriber from the log. CatchUp is not allowed with durability Memory. Defaults to the
                      FelixBroker's delivery.subscriberQueue.onFull. Can be changed.
                    enum:
                    - DropNew
                    - Block
                    - CatchUp
                    type: string
                type: object
              tenant:
                description: |-
                  TENANT part of the name that clients use, TENANT/NAMESPACE/STREAM. Defaults to metadata.namespace, which is the
                  only value allowed with a FelixBroker in another namespace. Immutable.
                maxLength: 128
                pattern: ^[A-Za-z0-9_][A-Za-z0-9._-]{0,127}$
                type: string
                x-kubernetes-validations:
                - message: tenant cannot be changed
                  rule: self == oldSelf
              unsetPolicy:
                description: |-
                  Effect of omitting compaction, storageCompression or retention.compact, and of removing an entry from groups. Keep
                  leaves the setting on the brokers, and the MatchesSpec condition names it. Reset restores its initial value, so
                  that applying an earlier manifest undoes a change. Defaults to Keep. Can be changed.
                enum:
                - Keep
                - Reset
                type: string
            required:
            - brokerRef
            type: object
            x-kubernetes-validations:
            - message: streamName cannot be added or removed after creation
              rule: has(self.streamName) == has(oldSelf.streamName)
            - message: tenant cannot be added or removed after creation
              rule: has(self.tenant) == has(oldSelf.tenant)
            - message: postgres is required with durability Postgres and not allowed
                otherwise
              rule: (self.durability == 'Postgres') == has(self.postgres)
            - fieldPath: .shards
              message: shards must be 1 with durability Postgres
              rule: self.durability != 'Postgres' || self.shards == 1
            - message: retention.maxAge requires retention.maxBytes with durability
                Memory
              rule: self.durability != 'Memory' || !has(self.retention.maxAge) ||
                has(self.retention.maxBytes)
            - fieldPath: .subscriberQueue.onFull
              message: 'onFull: CatchUp is not allowed with durability Memory, which
                has no log to read from'
              rule: self.durability != 'Memory' || !has(self.subscriberQueue) || !has(self.subscriberQueue.onFull)
                || self.subscriberQueue.onFull != 'CatchUp'
            - fieldPath: .retention.onFull
              message: 'retention.onFull: RejectNew requires retention.maxBytes'
              rule: '!has(self.retention.onFull) || self.retention.onFull != ''RejectNew''
                || has(self.retention.maxBytes)'
            - fieldPath: .retention.onFull
              message: 'retention.onFull: RejectNew is not supported with durability
                Postgres'
              optionalOldSelf: true
              rule: oldSelf.hasValue() || self.durability != 'Postgres' || self.retention.onFull
                != 'RejectNew'
            - fieldPath: .groups
              message: groups are not allowed with durability Memory, which has no
                log to read from
              rule: '!has(self.groups) || size(self.groups) == 0 || self.durability
                != ''Memory'''
            - fieldPath: .retention.compact
              message: retention.compact keeps all records, so it is not allowed with
                maxBytes, maxAge or durability Memory
              rule: '!has(self.retention.compact) || !self.retention.compact || (self.durability
                != ''Memory'' && !has(self.retention.maxBytes) && !has(self.retention.maxAge))'
            - fieldPath: .compaction
              message: compaction requires durability Durable or Quorum
              rule: '!has(self.compaction) || self.durability in [''Durable'', ''Quorum'']'
            - fieldPath: .storageCompression
              message: storageCompression requires durability Durable or Quorum
              rule: '!has(self.storageCompression) || self.storageCompression == ''None''
                || self.durability in [''Durable'', ''Quorum'']'
          status:
            default:
              observedGeneration: 0
            description: |-
              Most recently observed state of the stream. Set by the operator. Offsets and sizes are refreshed every five
              minutes.
            properties:
              applied:
                description: Hash of the settings last confirmed by the brokers. The
                  operator uses it to detect drift.
                maxLength: 128
                type: string
              bytes:
                anyOf:
                - type: integer
                - type: string
                description: Total log size of all shards in bytes, counting one replica
                  of each. Unset while the size of a shard is unknown.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
              conditions:
                description: |-
                  Current conditions: Ready, InSync, ConfigApplied, Placed, Supported, Reconciling, Stalled and MatchesSpec. Also
                  DatabaseReachable with durability Postgres, and GroupsApplied if spec.groups has entries.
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
              groups:
                description: Settings that the brokers last confirmed for the entries
                  of spec.groups.
                items:
                  description: |-
                    ConsumerGroupStatus is the configuration that the brokers last confirmed for an entry of spec.groups, including
                    defaults.
                  properties:
                    applied:
                      description: Hash of the entry that the brokers confirmed. The
                        operator uses it to detect drift.
                      maxLength: 128
                      type: string
                    backoff:
                      description: Delay before the first retry of a record, as a
                        duration.
                      maxLength: 32
                      type: string
                    maxAttempts:
                      description: Number of failed attempts after which a record
                        becomes a dead letter.
                      format: int64
                      type: integer
                    maxBackoff:
                      description: Longest delay between two attempts, as a duration.
                      maxLength: 32
                      type: string
                    name:
                      description: Name of the group.
                      maxLength: 255
                      type: string
                    ordered:
                      description: Whether the group is ordered by key. Omitted when
                        false.
                      type: boolean
                    visibility:
                      description: Time for which a delivered record is hidden from
                        other consumers, as a duration.
                      maxLength: 32
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              keyWarning:
                description: |-
                  Set if publishers select the shards of keys with different hashes. Kafka consumers and ordered groups can then see
                  a key in several shards. The text names the remedy.
                maxLength: 1024
                type: string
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
              removedGroups:
                description: Up to 128 groups that were removed from spec.groups and
                  may still have the settings of their entries.
                items:
                  maxLength: 255
                  type: string
                maxItems: 128
                type: array
                x-kubernetes-list-type: set
              replicationFactor:
                description: Highest number of replicas of any shard of the stream.
                format: int32
                type: integer
              shardSummary:
                description: Shard counts for the whole stream.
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
                  Differs, Standby, Drill, Reconciling, Rejected, Stalled or Hibernated.'
                maxLength: 32
                type: string
              streamID:
                description: ID of this incarnation of the stream. It changes if the
                  stream is deleted from the brokers and recreated.
                maxLength: 128
                type: string
              wireName:
                description: Full name that clients use, as TENANT/NAMESPACE/STREAM.
                maxLength: 400
                type: string
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: metadata.name is longer than the stream name limit of 128 characters;
            set spec.streamName
          rule: has(self.spec.streamName) || size(self.metadata.name) <= 128
    served: true
    storage: true
    subresources:
      status: {}
