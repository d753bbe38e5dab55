# The tests in broker/admin check this file against the routes and Go types.
openapi: 3.1.0
info:
  title: Felix admin API
  version: v1
  description: >-
    Manages streams, subscriptions and cluster membership. See docs/reference/admin-api.md for permissions and
    retries. The format go-duration is a Go duration string, such as "1h30m".
  license: {name: Apache-2.0, identifier: Apache-2.0}
servers:
  - url: http://127.0.0.1:5001
security:
  - bearerToken: []
  - operatorCertificate: []
paths:
  /healthz:
    get:
      operationId: getLiveness
      summary: Check liveness
      security: []
      responses:
        '200':
          description: The broker is live.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Check'}
        '503':
          description: The broker should be restarted.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Check'}
  /readyz:
    get:
      operationId: getReadiness
      summary: Check readiness
      security: []
      responses:
        '200':
          description: The broker is ready.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Readiness'}
        '503':
          description: The broker is not ready.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Readiness'}
  /metrics:
    get:
      operationId: getMetrics
      summary: Scrape Prometheus metrics
      security: []
      responses:
        '200':
          description: Metrics in the Prometheus exposition format.
          content:
            text/plain:
              schema: {type: string}
  /v1/streams:
    get:
      operationId: listStreams
      summary: List streams
      parameters:
        - name: tenant
          in: query
          description: Filter by tenant.
          schema: {type: string}
        - name: namespace
          in: query
          description: Filter by namespace.
          schema: {type: string}
        - name: search
          in: query
          description: Text that TENANT/NAMESPACE/NAME must contain, ignoring case.
          schema: {type: string}
        - name: sort
          in: query
          description: Order of the list. Figures are sorted largest first. For a cache, records means keys.
          schema: {type: string, enum: [name, size, records, subscriptions], default: name}
        - name: after
          in: query
          description: The `next` value of the previous page.
          schema: {type: string}
        - name: limit
          in: query
          description: Maximum results. Larger values are reduced to 1000.
          schema: {type: integer, minimum: 1, default: 1000}
      responses:
        '200':
          description: A page of streams.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StreamList'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: createStream
      summary: Create a stream
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/CreateRequest'}
            example: {spec: {tenant: shop, stream: payments, shards: 4, retention: {max_age: 24h}}}
      responses:
        '200':
          description: The stream already exists with the same request id, or the same settings and owner.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Stream'}
        '201':
          description: The stream was created.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Stream'}
        default: {$ref: '#/components/responses/Error'}
  /v1/streams/{tenant}/{namespace}/{stream}:
    parameters:
      - name: tenant
        in: path
        required: true
        description: Tenant name.
        schema: {type: string}
        example: shop
      - name: namespace
        in: path
        required: true
        description: Namespace within the tenant.
        schema: {type: string}
        example: default
      - name: stream
        in: path
        required: true
        description: Stream name.
        schema: {type: string}
        example: orders
    get:
      operationId: getStream
      summary: Get a stream and its shards
      responses:
        '200':
          description: The stream.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Stream'}
        default: {$ref: '#/components/responses/Error'}
    patch:
      operationId: updateStream
      summary: Update a stream
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/StreamChange'}
            example: {queue: {on_full: CatchUp}}
      responses:
        '200':
          description: The updated stream.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Stream'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteStream
      summary: Delete a stream
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/DeleteRequest'}
            example: {if: {owner: {}}}
      responses:
        '204':
          description: The stream was deleted.
        default: {$ref: '#/components/responses/Error'}
  /v1/streams/{tenant}/{namespace}/{stream}/shards/{shard}/log:
    parameters:
      - name: tenant
        in: path
        required: true
        description: Tenant name.
        schema: {type: string}
        example: shop
      - name: namespace
        in: path
        required: true
        description: Namespace within the tenant.
        schema: {type: string}
        example: default
      - name: stream
        in: path
        required: true
        description: Stream name.
        schema: {type: string}
        example: orders
      - name: shard
        in: path
        required: true
        description: Shard index, from 0.
        schema: {type: integer, format: uint32}
        example: 0
      - name: incarnation
        in: query
        required: true
        description: Incarnation of the stream.
        schema: {type: string}
    get:
      operationId: readLog
      summary: Read a page of committed log records
      parameters:
        - name: from
          in: query
          description: First offset to return. Raised to the oldest retained offset.
          schema: {type: integer, format: uint64}
        - name: max_bytes
          in: query
          description: Size of the page, 1 MiB by default and up to 8 MiB. The first two records can exceed it.
          schema: {type: integer, format: uint64}
        - name: wait_ms
          in: query
          description: Time to wait while the committed mark is `wait_for`, up to 10 seconds. The page is empty unless the mark passes that offset.
          schema: {type: integer, format: uint64}
        - name: wait_for
          in: query
          description: Committed mark that the caller has reached.
          schema: {type: integer, format: uint64}
        - name: hold_tombstones
          in: query
          description: Delays the next removal of the shard's tombstones by 10 seconds, so that a slow copy can finish.
          schema: {type: boolean}
        - name: page_version
          in: query
          description: 2 returns records as they are stored. 1, the default, expands batches and fails for a compacted log, or for a DropOldest size limit with compaction or storage compression.
          schema: {type: integer}
      responses:
        '200':
          description: About 1 MiB of records, or one larger record, in the backup format. Empty at the end of the log.
          headers:
            Felix-Oldest-Offset:
              description: Oldest retained offset.
              schema: {type: integer, format: uint64}
            Felix-Compaction:
              description: Marks and size of a compacted log, as in `point=9, cleaned=9, purged=4, bytes=512`.
              schema: {type: string}
            Felix-Shards:
              description: Shard count after the read. Omitted if the broker could not sync the records.
              schema: {type: integer, format: uint32}
            Felix-Sealed-Epoch:
              description: Newest epoch that the shard had sealed after the read.
              schema: {type: integer, format: uint32}
            Felix-Has-State:
              description: Present if the shard also has state.
              schema: {type: boolean}
            Felix-Has-Message-Ids:
              description: Present if the shard had message IDs after the read.
              schema: {type: boolean}
            Felix-Next-Offset:
              description: Committed mark.
              schema: {type: integer, format: uint64}
          content:
            application/vnd.felix.log.v1: {}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: importLog
      summary: Append log records to a standby, or to a stream that is being restored
      description: A standby compares the last offset that it shares with the page. It cannot continue after a conflict with reason `diverged` or `overtaken`.
      parameters:
        - name: epoch
          in: query
          description: Mirror epoch of the standby.
          schema: {type: integer, format: uint64}
        - name: point
          in: query
          description: For a standby, this mark of the page's Felix-Compaction header.
          schema: {type: integer, format: uint64}
        - name: cleaned
          in: query
          description: For a standby, this mark of the page's Felix-Compaction header.
          schema: {type: integer, format: uint64}
        - name: purged
          in: query
          description: For a standby, this mark of the page's Felix-Compaction header.
          schema: {type: integer, format: uint64}
        - name: message_ids_end
          in: query
          description: For a standby, the offset up to which the caller has imported the message IDs of these records. The standby deletes any IDs that it has for the later records.
          schema: {type: integer, format: uint64}
      requestBody:
        description: Records in the backup format that expand to at most 16 MiB. Records that the shard already has are ignored.
        content:
          application/vnd.felix.log.v1: {}
      responses:
        '200':
          description: The records are durable.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ImportResult'}
        default: {$ref: '#/components/responses/Error'}
  /v1/streams/{tenant}/{namespace}/{stream}/shards/{shard}/bounds:
    parameters:
      - name: tenant
        in: path
        required: true
        description: Tenant name.
        schema: {type: string}
        example: shop
      - name: namespace
        in: path
        required: true
        description: Namespace within the tenant.
        schema: {type: string}
        example: default
      - name: stream
        in: path
        required: true
        description: Stream name.
        schema: {type: string}
        example: orders
      - name: shard
        in: path
        required: true
        description: Shard index, from 0.
        schema: {type: integer, format: uint32}
        example: 0
      - name: incarnation
        in: query
        required: true
        description: Incarnation of the stream.
        schema: {type: string}
    get:
      operationId: readBounds
      summary: Read what a shard has removed
      responses:
        '200':
          description: The bounds.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/LogBounds'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: followLog
      summary: Let a standby remove what its source has removed
      description: A standby that ends below `oldest` continues there if `trimmed` equals `oldest`, or if it has no records yet. Otherwise the request fails with the reason `overtaken`.
      parameters:
        - name: epoch
          in: query
          description: Mirror epoch of the standby.
          schema: {type: integer, format: uint64}
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/LogBounds'}
            example: {oldest: 100}
      responses:
        '200':
          description: The bounds are stored.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/LogBounds'}
        default: {$ref: '#/components/responses/Error'}
  /v1/streams/{tenant}/{namespace}/{stream}/shards/{shard}/state:
    parameters:
      - name: tenant
        in: path
        required: true
        description: Tenant name.
        schema: {type: string}
        example: shop
      - name: namespace
        in: path
        required: true
        description: Namespace within the tenant.
        schema: {type: string}
        example: default
      - name: stream
        in: path
        required: true
        description: Stream name.
        schema: {type: string}
        example: orders
      - name: shard
        in: path
        required: true
        description: Shard index, from 0.
        schema: {type: integer, format: uint32}
        example: 0
      - name: incarnation
        in: query
        required: true
        description: Incarnation of the stream.
        schema: {type: string}
    get:
      operationId: readState
      summary: Read a page of a snapshot of a shard's state
      parameters:
        - name: cursor
          in: query
          description: Cursor of the previous page. Omit it to take a new snapshot. `first` returns only the first page of a new snapshot. An expired cursor is a conflict.
          schema: {type: string}
      responses:
        '200':
          description: About 1 MiB of entries in the backup format.
          headers:
            Felix-Cursor:
              description: Selects the next page. Absent on the last page.
              schema: {type: string}
            Felix-Next-Offset:
              description: End of the records that the snapshot reflects.
              schema: {type: integer, format: uint64}
          content:
            application/vnd.felix.log.v1: {}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: importState
      summary: Add shard state to a stream that is being restored
      requestBody:
        description: A page of entries in the backup format.
        content:
          application/vnd.felix.log.v1: {}
      responses:
        '200':
          description: The entries are durable.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ImportResult'}
        default: {$ref: '#/components/responses/Error'}
  /v1/streams/{tenant}/{namespace}/{stream}/shards/{shard}/standby-state:
    parameters:
      - name: tenant
        in: path
        required: true
        description: Tenant name.
        schema: {type: string}
        example: shop
      - name: namespace
        in: path
        required: true
        description: Namespace within the tenant.
        schema: {type: string}
        example: default
      - name: stream
        in: path
        required: true
        description: Stream name.
        schema: {type: string}
        example: orders
      - name: shard
        in: path
        required: true
        description: Shard index, from 0.
        schema: {type: integer, format: uint32}
        example: 0
      - name: incarnation
        in: query
        required: true
        description: Incarnation of the stream.
        schema: {type: string}
    get:
      operationId: readStandbyState
      summary: Read the page of a shard's state that its standby requests
      parameters:
        - name: cursor
          in: query
          required: true
          description: Cursor that the standby returned.
          schema: {type: string}
      responses:
        '200':
          description: About 1 MiB of entries, or up to 8 MiB of producers. Empty if there is nothing to copy.
          content:
            application/vnd.felix.log.v1: {}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: importStandbyState
      summary: Replace a range of a standby's state
      parameters:
        - name: epoch
          in: query
          required: true
          description: Mirror epoch of the standby.
          schema: {type: integer, format: uint64}
          example: 1
        - name: scope
          in: query
          description: '`positions` (the default) for the groups of a writable source, `all` for the state of a demoted source, `producers` for its idempotent producers, or `message_ids` for the message IDs of a range of records.'
          schema: {type: string}
          example: positions
      requestBody:
        description: A page from the source. Omit it to obtain the first cursor.
        content:
          application/vnd.felix.log.v1: {}
      responses:
        '200':
          description: The page is durable, or was outdated and is requested again.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StateProgress'}
        default: {$ref: '#/components/responses/Error'}
  /v1/caches:
    get:
      operationId: listCaches
      summary: List caches
      parameters:
        - name: tenant
          in: query
          description: Filter by tenant.
          schema: {type: string}
        - name: namespace
          in: query
          description: Filter by namespace.
          schema: {type: string}
        - name: search
          in: query
          description: Text that TENANT/NAMESPACE/NAME must contain, ignoring case.
          schema: {type: string}
        - name: sort
          in: query
          description: Order of the list. Figures are sorted largest first. For a cache, records means keys.
          schema: {type: string, enum: [name, size, records, subscriptions], default: name}
        - name: after
          in: query
          description: The `next` value of the previous page.
          schema: {type: string}
        - name: limit
          in: query
          description: Maximum results. Larger values are reduced to 1000.
          schema: {type: integer, minimum: 1, default: 1000}
      responses:
        '200':
          description: A page of caches.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/CacheList'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: createCache
      summary: Create a cache
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/CreateCacheRequest'}
            example: {spec: {tenant: shop, cache: sessions}}
      responses:
        '200':
          description: The cache already exists with the same request id, or the same settings and owner.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Cache'}
        '201':
          description: The cache was created.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Cache'}
        default: {$ref: '#/components/responses/Error'}
  /v1/caches/{tenant}/{namespace}/{cache}:
    parameters:
      - name: tenant
        in: path
        required: true
        description: Tenant name.
        schema: {type: string}
        example: shop
      - name: namespace
        in: path
        required: true
        description: Namespace within the tenant.
        schema: {type: string}
        example: default
      - name: cache
        in: path
        required: true
        description: Cache name.
        schema: {type: string}
        example: orders
    get:
      operationId: getCache
      summary: Get a cache and its shards
      responses:
        '200':
          description: The cache.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Cache'}
        default: {$ref: '#/components/responses/Error'}
    patch:
      operationId: updateCache
      summary: Update a cache
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/CacheChange'}
            example: {limits: {max_bytes: 134217728}}
      responses:
        '200':
          description: The updated cache.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Cache'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteCache
      summary: Delete a cache
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/DeleteRequest'}
            example: {if: {owner: {}}}
      responses:
        '204':
          description: The cache was deleted.
        default: {$ref: '#/components/responses/Error'}
  /v1/restores:
    post:
      operationId: beginRestore
      summary: Begin or resume the restore of a stream
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RestoreRequest'}
            example: {spec: {tenant: shop, namespace: default, stream: invoices}, source: nightly, first_offsets: [0], highest_offset: 42}
      responses:
        '200':
          description: The stream, which rejects clients while the restore is pending.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Stream'}
        default: {$ref: '#/components/responses/Error'}
  /v1/restores/{tenant}/{namespace}/{stream}/finish:
    parameters:
      - name: tenant
        in: path
        required: true
        description: Tenant name.
        schema: {type: string}
        example: shop
      - name: namespace
        in: path
        required: true
        description: Namespace within the tenant.
        schema: {type: string}
        example: default
      - name: stream
        in: path
        required: true
        description: Stream name.
        schema: {type: string}
        example: orders
    post:
      operationId: finishRestore
      summary: Open a restored stream to clients
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/FinishRestoreRequest'}
            example: {incarnation: 5f0c2a9be1d34c7a8b6e4d2f1a3c5e7b, next_offsets: [42]}
      responses:
        '200':
          description: The restored stream.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Stream'}
        default: {$ref: '#/components/responses/Error'}
  /v1/standbys:
    post:
      operationId: createStandby
      summary: Create a standby stream
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/StandbyRequest'}
            example: {spec: {tenant: shop, namespace: default, stream: invoices}, source: 0b7e5c3a1f2d4e6b8a7c43d1eb9a2c0f, first_offsets: [0]}
      responses:
        '200':
          description: The stream after the request, which can be repeated.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Stream'}
        default: {$ref: '#/components/responses/Error'}
  /v1/standbys/{tenant}/{namespace}/{stream}:
    parameters:
      - name: tenant
        in: path
        required: true
        description: Tenant name.
        schema: {type: string}
        example: shop
      - name: namespace
        in: path
        required: true
        description: Namespace within the tenant.
        schema: {type: string}
        example: default
      - name: stream
        in: path
        required: true
        description: Stream name.
        schema: {type: string}
        example: orders
    patch:
      operationId: updateStandby
      summary: Copy settings, or stop copying
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/StandbyUpdate'}
            example: {incarnation: 5f0c2a9be1d34c7a8b6e4d2f1a3c5e7b, epoch: 1, stopped: diverged}
      responses:
        '200':
          description: The stream after the request, which can be repeated.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Stream'}
        default: {$ref: '#/components/responses/Error'}
  /v1/standbys/{tenant}/{namespace}/{stream}/demote:
    parameters:
      - name: tenant
        in: path
        required: true
        description: Tenant name.
        schema: {type: string}
        example: shop
      - name: namespace
        in: path
        required: true
        description: Namespace within the tenant.
        schema: {type: string}
        example: default
      - name: stream
        in: path
        required: true
        description: Stream name.
        schema: {type: string}
        example: orders
    post:
      operationId: demoteStream
      summary: Make a stream a standby
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/DemoteRequest'}
            example: {incarnation: 0b7e5c3a1f2d4e6b8a7c43d1eb9a2c0f, epoch: 0, successor: 5f0c2a9be1d34c7a8b6e4d2f1a3c5e7b}
      responses:
        '200':
          description: The stream after the request, which can be repeated.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Demoted'}
        default: {$ref: '#/components/responses/Error'}
  /v1/standbys/{tenant}/{namespace}/{stream}/promote:
    parameters:
      - name: tenant
        in: path
        required: true
        description: Tenant name.
        schema: {type: string}
        example: shop
      - name: namespace
        in: path
        required: true
        description: Namespace within the tenant.
        schema: {type: string}
        example: default
      - name: stream
        in: path
        required: true
        description: Stream name.
        schema: {type: string}
        example: orders
    post:
      operationId: promoteStream
      summary: Make a standby writable
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/PromoteRequest'}
            example: {incarnation: 5f0c2a9be1d34c7a8b6e4d2f1a3c5e7b, epoch: 1, next_offsets: [42]}
      responses:
        '200':
          description: The stream after the request, which can be repeated.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Stream'}
        default: {$ref: '#/components/responses/Error'}
  /v1/consumer-groups:
    get:
      operationId: listConsumerGroups
      summary: List the consumer groups of the cluster
      parameters:
        - name: tenant
          in: query
          description: Filter by tenant name.
          schema: {type: string}
        - name: namespace
          in: query
          description: Filter by namespace name.
          schema: {type: string}
        - name: stream
          in: query
          description: Filter by stream name.
          schema: {type: string}
        - name: group
          in: query
          description: Filter by group name.
          schema: {type: string}
      responses:
        '200':
          description: The groups of the streams that the caller may manage. A relay lists none.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ConsumerGroupList'}
        default: {$ref: '#/components/responses/Error'}
  /v1/streams/{tenant}/{namespace}/{stream}/groups/{group}:
    parameters:
      - name: tenant
        in: path
        required: true
        description: Tenant name.
        schema: {type: string}
        example: shop
      - name: namespace
        in: path
        required: true
        description: Namespace within the tenant.
        schema: {type: string}
        example: default
      - name: stream
        in: path
        required: true
        description: Stream name.
        schema: {type: string}
        example: orders
      - name: group
        in: path
        required: true
        description: Consumer group name.
        schema: {type: string}
        example: billing
    get:
      operationId: getGroupSettings
      summary: Get a consumer group's settings
      responses:
        '200':
          description: The settings in effect.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/GroupSettings'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: applyGroup
      summary: Create a consumer group or replace its settings
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/GroupConfig'}
            example: {max_attempts: 20, backoff: 2s, ordered: true}
      responses:
        '200':
          description: The settings in effect. Unset fields have returned to their defaults.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/GroupSettings'}
        default: {$ref: '#/components/responses/Error'}
    patch:
      operationId: updateGroup
      summary: Change the given settings of an existing consumer group
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/GroupConfig'}
            example: {max_attempts: 20, backoff: 2s, ordered: true}
      responses:
        '200':
          description: The settings in effect.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/GroupSettings'}
        default: {$ref: '#/components/responses/Error'}
  /v1/streams/{tenant}/{namespace}/{stream}/groups/{group}/dead-letters:
    parameters:
      - name: tenant
        in: path
        required: true
        description: Tenant name.
        schema: {type: string}
        example: shop
      - name: namespace
        in: path
        required: true
        description: Namespace within the tenant.
        schema: {type: string}
        example: default
      - name: stream
        in: path
        required: true
        description: Stream name.
        schema: {type: string}
        example: orders
      - name: group
        in: path
        required: true
        description: Consumer group name.
        schema: {type: string}
        example: billing
    get:
      operationId: listDeadLetters
      summary: List one shard's dead letters
      parameters:
        - name: shard
          in: query
          description: Shard number. Defaults to 0.
          schema: {type: integer, format: uint32}
        - name: from
          in: query
          description: Lowest offset to list.
          schema: {type: integer, format: uint64}
        - name: limit
          in: query
          description: Size of the page. Defaults to 100, and is capped at 1000.
          schema: {type: integer, format: uint32}
        - name: records
          in: query
          description: Include the records, which limits a page to about 4 MiB. Also requires `stream.subscribe`.
          schema: {type: boolean, default: false}
      responses:
        '200':
          description: A page in offset order.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/DeadLetterList'}
        default: {$ref: '#/components/responses/Error'}
  /v1/revocations:
    get:
      operationId: listRevocations
      summary: List revoked subjects
      parameters:
        - name: tenant
          in: query
          description: Select one tenant. Defaults to every tenant whose list the caller may read.
          schema: {type: string}
        - name: subject
          in: query
          description: Select one subject. Releases before 0.6.0 ignore it.
          schema: {type: string}
        - name: lifted
          in: query
          description: Include the entries that record a lift or an expiry, which a copy of the list needs.
          schema: {type: boolean, default: false}
        - name: copies_sign_outs
          in: query
          description: Declares that the caller copies the sign-outs too. With `lifted` alone, the broker logs a warning if there are any.
          schema: {type: boolean, default: false}
        - name: after
          in: query
          description: The `next` of the previous page.
          schema: {type: string}
        - name: unless_revision
          in: query
          description: Omit all entries if `revision` still has this value.
          schema: {type: string}
      responses:
        '200':
          description: A page of up to 250 entries.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RevocationList'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: revoke
      summary: Revoke a subject's tokens
      description: Requires format version 9. The response waits up to six seconds for brokers and relays to confirm.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RevokeRequest'}
            example: {tenant: shop, subject: ann, keep: 720h}
      responses:
        '200':
          description: The revocation is stored.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RevocationResult'}
        default: {$ref: '#/components/responses/Error'}
  /v1/revocations/lift:
    post:
      operationId: liftRevocation
      summary: Accept a subject's tokens again
      description: Returns `not_found` if the subject was never revoked.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/LiftRequest'}
            example: {tenant: shop, subject: ann}
      responses:
        '200':
          description: The lift is stored.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RevocationResult'}
        default: {$ref: '#/components/responses/Error'}
  /v1/revocations/merge:
    post:
      operationId: mergeRevocations
      summary: Merge up to 250 entries from a backup or another cluster
      description: Each subject keeps its highest cutoff that was not lifted, so the entries can be old.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RevocationList'}
            example: {revocations: [{tenant: shop, subject: ann, cutoff: '2027-01-01T12:01:00Z', revoked_at: '2027-01-01T12:00:00Z'}]}
      responses:
        '204':
          description: The entries are stored.
        default: {$ref: '#/components/responses/Error'}
  /v1/revocations/sign-outs:
    get:
      operationId: listSignOuts
      summary: List a tenant's signed-out tokens and sessions
      parameters:
        - name: tenant
          in: query
          required: true
          description: The tenant.
          example: shop
          schema: {type: string}
        - name: subject
          in: query
          description: Select one subject.
          schema: {type: string}
        - name: after
          in: query
          description: The `position` of an earlier response.
          schema: {type: string}
      responses:
        '200':
          description: A page of up to 2,000 entries.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SignOutList'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: signOut
      summary: Revoke one token or login session by its ID
      description: Requires format version 10. The response waits up to six seconds for brokers and relays to confirm.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SignOutRequest'}
            example: {tenant: shop, subject: ann, id: wDbzkpdyjoXEmivJu84FRQ, expires: '2027-01-01T12:15:00Z'}
      responses:
        '200':
          description: The sign-out is stored.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SignOutResult'}
        default: {$ref: '#/components/responses/Error'}
  /v1/revocations/sign-outs/merge:
    post:
      operationId: mergeSignOuts
      summary: Merge up to 200 sign-outs of one tenant from a backup or another cluster
      description: Entries that have expired are skipped.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SignOutList'}
            example: {sign_outs: [{tenant: shop, subject: ann, id: wDbzkpdyjoXEmivJu84FRQ, expires: '2027-01-01T12:15:00Z', revoked_at: '2027-01-01T12:00:00Z'}]}
      responses:
        '204':
          description: The entries are stored.
        default: {$ref: '#/components/responses/Error'}
  /v1/subscriptions:
    get:
      operationId: listSubscriptions
      summary: List subscriptions
      parameters:
        - name: scope
          in: query
          description: List this broker's subscriptions or those of the whole cluster. Outside a cluster, both are the same.
          schema: {type: string, enum: [broker, cluster], default: broker}
        - name: stream
          in: query
          description: Filter by `TENANT/NAMESPACE/STREAM`.
          schema: {type: string}
        - name: sort
          in: query
          description: Order by ascending id, descending lag or descending dropped records.
          schema: {type: string, enum: [id, lag, dropped], default: id}
        - name: limit
          in: query
          description: Maximum results. Larger values are reduced to 10000.
          schema: {type: integer, minimum: 1, default: 10000}
      responses:
        '200':
          description: The subscriptions.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SubscriptionList'}
        default: {$ref: '#/components/responses/Error'}
  /v1/subscriptions/{id}:
    parameters:
      - name: id
        in: path
        required: true
        description: Subscription id.
        schema: {type: integer, format: uint64}
        example: 7
    delete:
      operationId: endSubscription
      summary: End a subscription
      responses:
        '204':
          description: The event stream was reset. The connection stays open, and the client may resubscribe.
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/brokers/{node}/subscriptions/{id}:
    parameters:
      - name: node
        in: path
        required: true
        description: Node id of a broker.
        schema: {type: string}
        example: broker-2
      - name: id
        in: path
        required: true
        description: Subscription id on that broker.
        schema: {type: integer, format: uint64}
        example: 7
    delete:
      operationId: endClusterSubscription
      summary: End a subscription on any broker
      responses:
        '204':
          description: The event stream was reset. The connection stays open, and the client may resubscribe.
        default: {$ref: '#/components/responses/Error'}
  /v1/problems:
    get:
      operationId: listProblems
      summary: List the problems that a broker or relay knows of
      description: Requires the same permission as the cluster status. The broker sends no request to other brokers.
      responses:
        '200':
          description: The problems.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ProblemList'}
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster:
    get:
      operationId: getCluster
      summary: Get cluster status
      responses:
        '200':
          description: The cluster status.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ClusterStatus'}
        default: {$ref: '#/components/responses/Error'}
    patch:
      operationId: updateCluster
      summary: Set the replication factor or voter count
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SetClusterRequest'}
            example: {replicas: 5}
      responses:
        '204':
          description: The change was accepted.
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/format:
    get:
      operationId: getFormatVersions
      summary: Get the format versions of a cluster or standalone broker
      responses:
        '200':
          description: The format versions.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/FormatVersions'}
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/finalize:
    post:
      operationId: finalize
      summary: Finalize the upgrade of a cluster or standalone broker
      description: Raises the finalized version to the supported one, which cannot be undone. All brokers must be reachable and support it.
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRequest'}
            example: {request_id: upgrade-1}
      responses:
        '200':
          description: The supported version is finalized.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/FormatVersions'}
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/balance:
    post:
      operationId: balanceLeaders
      summary: Rebalance leaders
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRequest'}
            example: {request_id: maintenance-1}
      responses:
        '204':
          description: The change was accepted.
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/brokers/{node}:
    parameters:
      - name: node
        in: path
        required: true
        description: Node id of a broker.
        schema: {type: string}
        example: broker-2
    delete:
      operationId: removeBroker
      summary: Remove a drained broker
      parameters:
        - name: force
          in: query
          description: Abandon unreplicated shards on the broker. Their records are lost.
          schema: {type: boolean, default: false}
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRequest'}
            example: {request_id: maintenance-1}
      responses:
        '204':
          description: The change was accepted.
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/brokers/{node}/drain:
    parameters:
      - name: node
        in: path
        required: true
        description: Node id of a broker.
        schema: {type: string}
        example: broker-2
    post:
      operationId: drainBroker
      summary: Move all leaders, replicas and shards off a broker
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRequest'}
            example: {request_id: maintenance-1}
      responses:
        '204':
          description: The change was accepted.
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/brokers/{node}/cordon:
    parameters:
      - name: node
        in: path
        required: true
        description: Node id of a broker.
        schema: {type: string}
        example: broker-2
    post:
      operationId: cordonBroker
      summary: Move a broker's sole durable copies to other brokers
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRequest'}
            example: {request_id: maintenance-1}
      responses:
        '204':
          description: The change was accepted.
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/brokers/{node}/hold-repair:
    parameters:
      - name: node
        in: path
        required: true
        description: Node id of a broker.
        schema: {type: string}
        example: broker-2
    post:
      operationId: holdRepair
      summary: Postpone the rebuilding of a broker's replicas
      description: The time of the fault continues to count, and copies in progress continue. A restart of all brokers ends the hold.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/HoldRepairRequest'}
            example: {request_id: maintenance-1, seconds: 1800}
      responses:
        '204':
          description: The hold is in effect.
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/brokers/{node}/undrain:
    parameters:
      - name: node
        in: path
        required: true
        description: Node id of a broker.
        schema: {type: string}
        example: broker-2
    post:
      operationId: undrainBroker
      summary: Make a broker eligible for placement again
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRequest'}
            example: {request_id: maintenance-1}
      responses:
        '204':
          description: The change was accepted.
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/brokers/{node}/quarantine:
    parameters:
      - name: node
        in: path
        required: true
        description: Node id of a broker.
        schema: {type: string}
        example: broker-2
    delete:
      operationId: deleteQuarantined
      summary: Delete a broker's quarantined replicas
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRequest'}
            example: {request_id: maintenance-1}
      responses:
        '204':
          description: The data was deleted, or there was none.
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/groups/{group}/verify:
    parameters:
      - name: group
        in: path
        required: true
        description: Group number.
        schema: {type: integer, format: uint32}
        example: 1
    post:
      operationId: verifyGroup
      summary: Compare a group's replicas
      description: Each request works for about 2 seconds. Repeat it with the returned cursor until there is none.
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/VerifyRequest'}
            example: {}
      responses:
        '200':
          description: The result for the part that was compared.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Verification'}
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/groups/{group}/move:
    parameters:
      - name: group
        in: path
        required: true
        description: Raft group number.
        schema: {type: integer, format: uint32}
        example: 1
    post:
      operationId: moveReplica
      summary: Move a replica between brokers
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRequest'}
            example: {from: broker-2, to: broker-3}
      responses:
        '204':
          description: The change was accepted.
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/groups/{group}/transfer:
    parameters:
      - name: group
        in: path
        required: true
        description: Raft group number.
        schema: {type: integer, format: uint32}
        example: 1
    post:
      operationId: transferLeader
      summary: Transfer leadership, by default to the preferred leader
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRequest'}
            example: {to: broker-1}
      responses:
        '204':
          description: The change was accepted.
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/groups/{group}/pin:
    parameters:
      - name: group
        in: path
        required: true
        description: Raft group number.
        schema: {type: integer, format: uint32}
        example: 1
    post:
      operationId: pinLeader
      summary: Transfer leadership and pin it, by default to the current leader
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRequest'}
            example: {to: broker-1}
      responses:
        '204':
          description: The change was accepted.
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: unpinLeader
      summary: Unpin a leader
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRequest'}
            example: {request_id: maintenance-1}
      responses:
        '204':
          description: The change was accepted.
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/shards/{tenant}/{namespace}/{stream}/{shard}/pin:
    parameters:
      - name: tenant
        in: path
        required: true
        description: Tenant name.
        schema: {type: string}
        example: shop
      - name: namespace
        in: path
        required: true
        description: Namespace within the tenant.
        schema: {type: string}
        example: default
      - name: stream
        in: path
        required: true
        description: Stream name, or cache~NAME for a cache.
        schema: {type: string}
        example: orders
      - name: shard
        in: path
        required: true
        description: Shard index.
        schema: {type: integer, format: uint32}
        example: 0
    post:
      operationId: pinShard
      summary: Pin a Memory or Durable shard, and move it if necessary
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/PinRequest'}
            example: {to: broker-1}
      responses:
        '204':
          description: The change was accepted.
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: unpinShard
      summary: Unpin a shard
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRequest'}
            example: {request_id: maintenance-1}
      responses:
        '204':
          description: The change was accepted.
        default: {$ref: '#/components/responses/Error'}
  /v1/cluster/rebalance:
    get:
      operationId: getRebalance
      summary: Get the running and planned moves
      parameters:
        - name: dry_run
          in: query
          description: Plan as if a rebalance had been requested, even while automatic rebalancing is off.
          schema: {type: boolean, default: false}
      responses:
        '200':
          description: The moves, and the reasons why the cluster cannot be balanced further.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Rebalance'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: startRebalance
      summary: Start a rebalance
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRequest'}
            example: {request_id: maintenance-1}
      responses:
        '204':
          description: The change was accepted.
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: cancelRebalance
      summary: Cancel a rebalance and pause automatic rebalancing for an hour
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRequest'}
            example: {request_id: maintenance-1}
      responses:
        '204':
          description: The change was accepted.
        default: {$ref: '#/components/responses/Error'}
components:
  securitySchemes:
    bearerToken:
      type: http
      scheme: bearer
      description: A signed Felix token or a Kubernetes ServiceAccount token.
    operatorCertificate:
      type: mutualTLS
      description: A certificate with the URI felix://operator, issued by a CA in admin.client_ca_file.
  responses:
    Error:
      description: The request failed. See docs/reference/errors.md#admin-api-codes.
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Error'}
  schemas:
    CreateRequest:
      description: A request to create a stream.
      type: object
      required: [spec]
      properties:
        request_id:
          description: Idempotency key of up to 128 bytes. Without it, a retry succeeds only if the settings match.
          type: string
        spec:
          description: Settings of the new stream.
          $ref: '#/components/schemas/StreamSpec'
    DeleteRequest:
      description: The optional body of a stream deletion.
      type: object
      properties:
        if:
          description: Precondition for the deletion.
          $ref: '#/components/schemas/StreamCondition'
    StreamSpec:
      description: The name and settings of a stream.
      type: object
      required: [tenant, stream]
      properties:
        tenant:
          description: Tenant name.
          type: string
        namespace:
          description: Namespace within the tenant. Defaults to "default" when creating a stream.
          type: string
        stream:
          description: Stream name.
          type: string
        shards:
          description: Number of shards, up to 256. Defaults to 1.
          type: integer
          format: uint32
        durability:
          description: Storage mode. Defaults to cluster.default_durability, or else to Quorum in a cluster with the defaults of 0.6, or else to Durable. Quorum requires a cluster. Immutable.
          type: string
          enum: [Memory, Durable, Quorum, Postgres]
        routing:
          description: Mapping from key to shard. Defaults to modulo. Immutable.
          type: string
          enum: [modulo, jump_hash, murmur2, crc32]
        retention:
          description: Retention limits.
          $ref: '#/components/schemas/Retention'
        queue:
          description: Lag limits for subscriptions.
          $ref: '#/components/schemas/Queue'
        tail_bytes:
          description: Tail ring size per shard, 64 KiB to 16 GiB. Defaults to the broker's setting.
          type: integer
          format: int64
        fsync:
          description: Sync policy. Durable streams only.
          $ref: '#/components/schemas/Fsync'
        database:
          description: Database location. Postgres streams only. Immutable.
          $ref: '#/components/schemas/Database'
        topic_config:
          description: Further Kafka topic settings, as sorted NAME=VALUE entries separated by semicolons. Only Kafka clients change them.
          type: string
        storage_compression:
          description: Compression that brokers apply before storing a batch. Defaults to none. Durable and Quorum streams only.
          type: string
          enum: [none, zstd]
        compaction:
          description: Key compaction. Durable and Quorum streams only.
          $ref: '#/components/schemas/Compaction'
        compression:
          description: Compression of delivered records. Defaults to none.
          type: string
          enum: [none, zstd]
        cache:
          description: Limits of a cache. Only in backups and restores, which name a cache "cache~NAME".
          $ref: '#/components/schemas/CacheLimits'
        owner:
          description: Owning FelixStream. Setting it requires permission to change the cluster.
          $ref: '#/components/schemas/Owner'
    Retention:
      description: A stream's retention policy. Zero means unlimited.
      type: object
      properties:
        max_bytes:
          description: Maximum size in bytes, divided among the shards.
          type: integer
          format: int64
        max_age:
          description: Maximum record age. At least 1s.
          type: string
          format: go-duration
        on_full:
          description: Action at the size limit. Defaults to DropOldest, or with the defaults of 0.6, to RejectNew for a stream that is created with compaction.
          type: string
          enum: [DropOldest, RejectNew]
        compact:
          description: Whether the stream has Kafka's cleanup.policy=compact. It cannot have a size or age limit, and keeps all records unless compaction is enabled.
          type: boolean
    Compaction:
      description: The removal of records that a later record with the same key supersedes.
      type: object
      properties:
        enabled:
          description: Whether to remove superseded records. They cannot be recovered.
          type: boolean
        min_lag:
          description: Age below which a record is not compacted.
          type: string
          format: go-duration
        max_lag:
          description: Age at which a record is due for compaction. Defaults to no deadline.
          type: string
          format: go-duration
        opt_out:
          description: Whether compaction stays off when a Kafka client sets a compact cleanup.policy. Enabling compaction clears it.
          type: boolean
        tombstone_lifetime:
          description: Time for which a tombstone remains after compaction has reached it. Defaults to 24h.
          type: string
          format: go-duration
    ShardCompaction:
      description: The progress of compaction on the broker that serves a shard.
      type: object
      properties:
        state:
          description: Activity of the cleaner.
          type: string
          enum: [idle, running, paused, stalled]
        detail:
          description: Why the cleaner is paused, or the error of its last attempt.
          type: string
        target_offset:
          description: Offset below which superseded records are due for removal.
          type: integer
          format: uint64
        cleaned_offset:
          description: Offset below which they have been removed.
          type: integer
          format: uint64
        pending_bytes:
          description: Stored size of the records from the cleaned offset on.
          type: integer
          format: int64
        counted_bytes:
          description: Stored size that counts toward a DropOldest size limit.
          type: integer
          format: int64
        removed_bytes:
          description: Bytes freed since the broker opened the shard.
          type: integer
          format: int64
    Queue:
      description: The lag limit of each subscription. Unset fields use the broker's defaults.
      type: object
      properties:
        entries:
          description: Maximum lag in frames.
          type: integer
          format: int64
        bytes:
          description: Maximum lag in bytes.
          type: integer
          format: int64
        on_full:
          description: Action at the lag limit. Memory streams cannot use CatchUp.
          type: string
          enum: [DropNew, Block, CatchUp]
    Fsync:
      description: A log's sync policy. Unset fields use the broker's defaults.
      type: object
      properties:
        mode:
          description: Whether to sync before each acknowledgement or periodically.
          type: string
          enum: [Always, Interval]
        every:
          description: Sync interval. Requires mode Interval.
          type: string
          format: go-duration
    Database:
      description: The location of a Postgres stream's records.
      type: object
      properties:
        dsn_file:
          description: File on every broker that contains the connection string.
          type: string
        stream:
          description: Stream name in the database. Defaults to the Felix stream name.
          type: string
    Owner:
      description: The FelixStream that owns a stream. An empty value means no owner.
      type: object
      properties:
        namespace:
          description: Kubernetes namespace.
          type: string
        name:
          description: Object name.
          type: string
        uid:
          description: Object UID, which changes when the object is recreated.
          type: string
    CacheLimits:
      description: A cache's size limits.
      type: object
      properties:
        max_bytes:
          description: Maximum size of keys, values and counters, divided equally among the shards. Defaults to 64 MiB.
          type: integer
          format: int64
        history_bytes:
          description: Bytes of changes that each shard retains for watches. Defaults to 8 MiB.
          type: integer
          format: int64
    CacheSpec:
      description: The name and settings of a cache.
      type: object
      properties:
        tenant:
          description: Tenant name.
          type: string
        namespace:
          description: Namespace within the tenant. Defaults to "default" when creating a cache.
          type: string
        cache:
          description: Cache name.
          type: string
        shards:
          description: Number of shards, up to 256. Defaults to 1. Immutable.
          type: integer
          format: uint32
        durability:
          description: Storage mode, Durable or Quorum. Defaults to cluster.default_durability, or else to Quorum in a cluster with the defaults of 0.6, or else to Durable. Immutable.
          type: string
        limits:
          description: Size limits.
          $ref: '#/components/schemas/CacheLimits'
        owner:
          description: Owning FelixCache. Setting it requires permission to change the cluster.
          $ref: '#/components/schemas/Owner'
    CacheChange:
      description: An update to a cache. Each field that is set replaces that whole setting.
      type: object
      properties:
        limits:
          description: New size limits.
          $ref: '#/components/schemas/CacheLimits'
        owner:
          description: New owner. An empty value removes the owner.
          $ref: '#/components/schemas/Owner'
        if:
          description: Precondition for the update.
          $ref: '#/components/schemas/StreamCondition'
    Cache:
      description: A cache's settings and state.
      type: object
      properties:
        spec:
          description: Current settings.
          $ref: '#/components/schemas/CacheSpec'
        warnings:
          description: Warnings about a new cache, such as that it is not replicated. Only in the response to its creation.
          type: array
          items: {type: string}
        incarnation:
          description: Random id that changes when the cache is recreated.
          type: string
        created_at:
          description: Creation time.
          type: string
          format: date-time
        shards:
          description: State of each shard. Its log holds the changes, and its subscriptions are watches.
          type: array
          items: {$ref: '#/components/schemas/Shard'}
        restore:
          description: Restore that created the cache, if any.
          $ref: '#/components/schemas/Restore'
    CreateCacheRequest:
      description: A request to create a cache.
      type: object
      properties:
        request_id:
          description: Idempotency key of up to 128 bytes. Without it, a retry succeeds only if the settings match.
          type: string
        spec:
          description: Settings of the new cache.
          $ref: '#/components/schemas/CacheSpec'
    CacheList:
      description: One page of caches, ordered by tenant, namespace and name unless the request specifies a sort.
      type: object
      properties:
        caches:
          description: Caches visible to the caller.
          type: array
          items: {$ref: '#/components/schemas/Cache'}
        next:
          description: Value of the "after" parameter for the next page. Unset on the last page.
          type: string
    StreamChange:
      description: An update to a stream. Each field that is set replaces that whole setting.
      type: object
      properties:
        shards:
          description: New shard count. Cannot decrease.
          type: integer
          format: uint32
        retention:
          description: New retention policy.
          $ref: '#/components/schemas/Retention'
        queue:
          description: New lag limits.
          $ref: '#/components/schemas/Queue'
        tail_bytes:
          description: New tail ring size per shard.
          type: integer
          format: int64
        fsync:
          description: New sync policy.
          $ref: '#/components/schemas/Fsync'
        storage_compression:
          description: New storage compression. It applies to new records.
          type: string
          enum: [none, zstd]
        compaction:
          description: New compaction settings.
          $ref: '#/components/schemas/Compaction'
        compression:
          description: New compression.
          type: string
          enum: [none, zstd]
        owner:
          description: New owner. An empty value removes the owner.
          $ref: '#/components/schemas/Owner'
        if:
          description: Precondition for the update.
          $ref: '#/components/schemas/StreamCondition'
    StreamCondition:
      description: A precondition checked atomically with a change. A mismatch returns code conflict.
      type: object
      properties:
        incarnation:
          description: Expected incarnation. Not checked if unset.
          type: string
        owner:
          description: Expected owner. Not checked if unset; an empty value requires no owner.
          $ref: '#/components/schemas/Owner'
        compaction:
          description: Expected compaction settings. Not checked if unset.
          $ref: '#/components/schemas/Compaction'
        mirror_epoch:
          description: Expected mirror epoch, which is 0 for a stream that never had a role. Not checked if unset. It requires format version 9.
          type: integer
          format: uint64
    StreamList:
      description: One page of streams, ordered by tenant, namespace and name unless the request specifies a sort.
      type: object
      properties:
        streams:
          description: Streams visible to the caller.
          type: array
          items: {$ref: '#/components/schemas/Stream'}
        next:
          description: Value of the "after" parameter for the next page. Unset on the last page.
          type: string
    Stream:
      description: A stream's settings and state.
      type: object
      properties:
        spec:
          description: Current settings.
          $ref: '#/components/schemas/StreamSpec'
        incarnation:
          description: Random id that changes when the stream is recreated.
          type: string
        created_at:
          description: Creation time.
          type: string
          format: date-time
        shards:
          description: State of each shard.
          type: [array, 'null']
          items: {$ref: '#/components/schemas/Shard'}
        first_offset:
          description: Offset at which this incarnation begins in the database. Postgres streams only.
          type: integer
          format: uint64
        shard_history:
          description: Additions of shards since format version 7 was finalized, oldest first.
          type: array
          items: {$ref: '#/components/schemas/ShardAddition'}
        mirror:
          description: Role in mirroring between clusters, if the stream has ever been a standby.
          $ref: '#/components/schemas/Mirror'
        version:
          description: Counter that rises with each update since format version 8 was finalized. A standby has the version of its source.
          type: integer
          format: uint64
        ended_epochs:
          description: Number of routing epochs that have ended. Each attempt to add shards ends one.
          type: integer
          format: uint32
        placements:
          description: How publishers have placed keys since the stream stopped being routed.
          type: [array, 'null']
          items: {$ref: '#/components/schemas/KeyPlacement'}
        routed_tails:
          description: Next offset of each shard when the stream stopped being routed, if known.
          type: [array, 'null']
          items: {type: integer, format: uint64}
        warnings:
          description: Records that an update discards or a new stream shares or does not replicate. Only in the responses to those requests.
          type: array
          items: {type: string}
        pending_shards:
          type: integer
          format: uint32
          description: Shard count of an accepted addition that is not complete yet.
        routed:
          type: boolean
          description: Whether every key is in the shards that the routing selects, so that a subscription by key reads only those.
        key_hashes:
          description: Hashes whose shards a subscription by key reads, beginning with the routing. Absent if it reads every shard.
          type: [array, 'null']
          items: {type: string}
        key_warning:
          type: string
          description: Why a key can be in several shards at once, and the remedy. The wording may change between releases.
        unrouted_cause:
          type: string
          description: Why the stream is not routed. The wording may change between releases.
        shard_max_bytes:
          type: integer
          format: int64
          description: Size limit of each shard in bytes, if it is above the equal share of the stream's limit. It falls as the stream fills.
        restore:
          description: Restore that created the stream, if any.
          $ref: '#/components/schemas/Restore'
    Restore:
      description: The restore that created a stream.
      type: object
      properties:
        source:
          description: Identifier of the restored data.
          type: string
        pending:
          description: Whether the restore is incomplete, in which case the stream rejects clients.
          type: boolean
        resume_offset:
          description: Offset of each shard's first record published after the restore.
          type: integer
          format: uint64
    RestoreRequest:
      description: A request to begin or resume the restore of a stream.
      type: object
      properties:
        spec:
          description: Settings of the stream. A standalone broker restores a Quorum stream as Durable.
          $ref: '#/components/schemas/StreamSpec'
        source:
          description: Identifier of the restored data, up to 512 bytes. Repeating it returns the existing stream.
          type: string
        first_offsets:
          description: First offset of each shard. Not for Memory streams. A Postgres stream is rejected if it would begin at another offset, by default 0.
          type: [array, 'null']
          items: {type: integer, format: uint64}
        highest_offset:
          description: Highest offset that the original stream is known to have reached.
          type: integer
          format: uint64
        placement:
          description: Flags of all placements of the original stream. They are ignored until format version 9 is finalized.
          type: integer
          format: uint32
        shard_history:
          description: Shard history of the original stream. It is ignored until format version 7 is finalized.
          type: array
          items: {$ref: '#/components/schemas/ShardAddition'}
        state_bytes:
          description: Memory that the shard state of the Durable streams still to be restored needs. The request is rejected if the brokers lack it.
          type: integer
          format: uint64
        quorum_state_bytes:
          description: The same for one replica of the Quorum streams.
          type: integer
          format: uint64
        unequal_shards:
          description: Whether a shard still to be restored exceeds its equal share of a size limit. The request is then rejected before format version 8.
          type: boolean
    KeyPlacement:
      description: A new way in which publishers began to select the shards of keys.
      type: object
      properties:
        flags:
          description: Bits that docs/internals/key-order.md lists.
          type: integer
          format: uint32
        tails:
          description: Offset of each shard below which no record was placed in that way.
          type: [array, 'null']
          items: {type: integer, format: uint64}
      required: [flags]
    ShardAddition:
      description: One increase of a stream's shard count.
      type: object
      properties:
        from:
          description: Shard count before the increase.
          type: integer
          format: uint32
        to:
          description: Shard count after the increase.
          type: integer
          format: uint32
        time_micros:
          description: Time of the increase in Unix microseconds.
          type: integer
          format: int64
        sealed:
          description: Whether the shards rejected the previous routing from their tails on.
          type: boolean
        tails:
          description: Next offset of each existing shard just before the increase. Unless sealed, only for Durable and Quorum streams.
          type: array
          items: {type: integer, format: uint64}
    Mirror:
      description: A stream's role in mirroring between clusters.
      type: object
      properties:
        standby:
          description: Whether the stream accepts only the records and settings of its peer.
          type: boolean
        epoch:
          description: Counter that rises with each change of the role. A request with another value fails with a conflict.
          type: integer
          format: uint64
        origin:
          description: Identity of the stream that assigned the first offsets, which subscribers see. Empty if that is this stream.
          type: string
        peer:
          description: Incarnation of the stream in the other cluster.
          type: string
        turn:
          description: Number of promotions in the shared history. A demoted stream already counts that of its successor.
          type: integer
          format: uint64
        demoted:
          description: Whether the stream was demoted and has not begun to follow its successor.
          type: boolean
        promoting:
          description: Whether a promotion is incomplete. The stream then accepts neither imports nor writes.
          type: boolean
        forced:
          description: Whether the current or last promotion was forced.
          type: boolean
        stopped:
          description: Why copying has stopped permanently.
          type: string
        reason:
          description: 'Why the stream has its role: switch, switch_aborted, failover, drill, source_deleted or incomplete. Empty for an ordinary standby, and for a role that was set before format version 9 was finalized.'
          type: string
    SourceLayout:
      description: The state of a source stream that a standby adopts together with its settings.
      type: object
      properties:
        ended_epochs:
          description: Number of routing epochs that have ended.
          type: integer
          format: uint32
        routed:
          description: Whether every key is in the shards that the routing selects.
          type: boolean
        placements:
          description: How publishers have placed keys since the stream stopped being routed.
          type: [array, 'null']
          items: {$ref: '#/components/schemas/KeyPlacement'}
        routed_tails:
          description: Next offset of each shard when the stream stopped being routed.
          type: [array, 'null']
          items: {type: integer, format: uint64}
        shard_max_bytes:
          description: Size limit of each shard in bytes, if it is above the equal share.
          type: integer
          format: int64
    StandbyRequest:
      description: A request to create a standby stream.
      type: object
      properties:
        spec:
          description: Settings of the source. The owner is ignored. A standalone broker stores a Quorum stream as Durable.
          $ref: '#/components/schemas/StreamSpec'
        source:
          description: Incarnation of the source.
          type: string
        restored:
          description: Whether the source was restored from a backup.
          type: boolean
        origin:
          description: Origin of the source, if it has one.
          type: string
        turn:
          description: Turn of the source.
          type: integer
          format: uint64
        first_offsets:
          description: Offset at which each shard's copy begins. Ignored for Memory streams.
          type: [array, 'null']
          items: {type: integer, format: uint64}
        shard_history:
          description: Shard history of the source.
          type: [array, 'null']
          items: {$ref: '#/components/schemas/ShardAddition'}
        layout:
          description: Routing state and shard limit of the source.
          $ref: '#/components/schemas/SourceLayout'
        source_version:
          description: Version of the source's settings.
          type: integer
          format: uint64
        incomplete:
          description: Whether to mark the standby as incomplete. The caller removes the mark once the standby has caught up.
          type: boolean
        resync:
          description: Whether to copy the source even if a stream that replaced it in a failover was deleted.
          type: boolean
        source_created_at:
          description: Creation time of the source. A source that is older than such a deletion is rejected, unless resync is set or its turn has reached that of the deleted stream.
          type: string
          format: date-time
    StandbyUpdate:
      description: A request to copy a source's settings to its standby, or to stop the standby.
      type: object
      properties:
        incarnation:
          description: Incarnation of the standby.
          type: string
        epoch:
          description: Mirror epoch of the standby.
          type: integer
          format: uint64
        spec:
          description: Settings of the source. The standby retains its name, owner, durability and database.
          $ref: '#/components/schemas/StreamSpec'
        shard_history:
          description: Shard history of the source.
          type: [array, 'null']
          items: {$ref: '#/components/schemas/ShardAddition'}
        first_offsets:
          description: One offset for each shard of the source. The copy of an added shard begins there.
          type: [array, 'null']
          items: {type: integer, format: uint64}
        layout:
          description: Routing state and shard limit of the source.
          $ref: '#/components/schemas/SourceLayout'
        source_version:
          description: Version of the source's settings. Settings older than the standby's are ignored.
          type: integer
          format: uint64
        stopped:
          description: Why copying must stop. The first reason is retained, and settings in the same request are ignored.
          type: string
        role_reason:
          description: New reason for the role, instead of any other change. A standby accepts incomplete, source_deleted and an empty string. A stream in a drill accepts failover.
          type: string
        abort_switch:
          description: Whether to give up the planned switch for which the source was demoted, instead of any other change.
          type: boolean
    DemoteRequest:
      description: A request to turn a writable stream into a standby.
      type: object
      properties:
        incarnation:
          description: Incarnation of the stream.
          type: string
        epoch:
          description: Mirror epoch of the stream.
          type: integer
          format: uint64
        successor:
          description: Incarnation of the only standby that may be promoted in its place.
          type: string
        force:
          description: Whether to proceed although a shard is unavailable. It is fenced when it returns. The response has no offsets.
          type: boolean
    Demoted:
      description: A stream whose shards all reject writes.
      type: object
      properties:
        stream:
          description: The stream with its final settings.
          $ref: '#/components/schemas/Stream'
        next_offsets:
          description: Final next offset of each shard. Durable and Quorum streams only.
          type: [array, 'null']
          items: {type: integer, format: uint64}
    PromoteRequest:
      description: A request to make a standby writable, or to complete an interrupted promotion.
      type: object
      properties:
        incarnation:
          description: Incarnation of the standby.
          type: string
        epoch:
          description: Mirror epoch of the standby.
          type: integer
          format: uint64
        next_offsets:
          description: Next offsets of the demoted source, which the standby's must equal unless the promotion is forced.
          type: [array, 'null']
          items: {type: integer, format: uint64}
        force:
          description: Whether to promote without the source. The shards then skip the offsets that the source may have assigned.
          type: boolean
        highest_offset:
          description: Highest offset that the source is known to have reached.
          type: integer
          format: uint64
        role_reason:
          description: 'Purpose of a forced promotion: failover or drill. It requires format version 9.'
          type: string
        abort_switch:
          description: Whether to make a demoted stream writable as it is. The caller must have aborted the switch in its successor.
          type: boolean
    FinishRestoreRequest:
      description: A request to complete the restore of a stream.
      type: object
      properties:
        incarnation:
          description: Incarnation of the stream being restored.
          type: string
        next_offsets:
          description: Offset that each shard must have reached.
          type: [array, 'null']
          items: {type: integer, format: uint64}
    StateProgress:
      description: The progress of a copy of state to a standby.
      type: object
      properties:
        cursor:
          description: Request for the source's next page. Absent when the copy is finished.
          type: string
          format: byte
    LogBounds:
      description: The records that retention, trims and compaction have removed from a shard.
      type: object
      properties:
        oldest:
          description: Oldest retained offset.
          type: integer
          format: uint64
        trimmed:
          description: First offset that the newest trim retained.
          type: integer
          format: uint64
        trim_headers:
          description: Headers of the newest trim.
          type: string
          format: byte
        compacted:
          description: Offset below which a record replaces the earlier records with its key.
          type: integer
          format: uint64
        purged:
          description: Offset below which tombstones may be missing.
          type: integer
          format: uint64
        kept:
          description: Encoded list of the tombstones that remain below that offset, because they delete values in other shards.
          type: string
          format: byte
    ImportResult:
      description: The state of a shard after an import.
      type: object
      properties:
        next_offset:
          description: Offset at which the next import continues.
          type: integer
          format: uint64
    Shard:
      description: >-
        The state of one shard. If error is set, next_offset is 0 and reason is not follower_fault, no broker has reported
        the shard. Its offsets, sizes and counts are then unknown, and returned as 0.
      type: object
      properties:
        shard:
          description: Shard index, from 0.
          type: integer
          format: uint32
        oldest_offset:
          description: Oldest retained offset.
          type: integer
          format: uint64
        next_offset:
          description: Offset of the next record.
          type: integer
          format: uint64
        keyless_records:
          description: Records stored without a key while the broker has served the shard. Subscriptions by key cannot receive them.
          type: integer
          format: uint64
        confirmed_ms_ago:
          description: >-
            Milliseconds since a mirror last copied from the source or found nothing to copy, at least 1. It is -1 if no mirror
            has done so through the broker that serves the shard. Standbys only. Release 0.4.0 omits it.
          type: integer
          format: int64
        positions_pending:
          description: >-
            Whether the shard is waiting for its first complete copy of the source's group positions. Standbys only.
            Releases before 0.6.0 omit it.
          type: boolean
        write_error:
          description: >-
            Why the shard rejects records for lack of space, such as a full disk, and the remedy. It is set even if no publish
            has failed. For a standby, it is why a promotion would not make it writable. Releases before 0.6.0 omit it.
          type: string
        gap_offsets:
          description: Offsets between the oldest and the next that a restore or recovery skipped.
          type: integer
          format: uint64
        expanded_bytes:
          description: Size that the log would have without compression. Omitted if nothing is compressed.
          type: integer
          format: int64
        compaction:
          description: Progress of compaction. Omitted until the cleaner has examined the shard.
          $ref: '#/components/schemas/ShardCompaction'
        log_bytes:
          description: Size of the log.
          type: integer
          format: int64
        tail_bytes:
          description: Bytes in the tail ring.
          type: integer
          format: int64
        subscriptions:
          description: Number of subscriptions.
          type: integer
          format: int64
        tail_record_bytes:
          description: Part of the tail ring that records occupy, without free space and the encodings cached for subscribers.
          type: integer
          format: int64
        state_bytes:
          description: Memory of the shard's state on its leader, by kind, such as message_ids or dead_letters.
          type: object
          additionalProperties:
            type: integer
            format: int64
        keys:
          description: Number of keys and counters. Caches only.
          type: integer
          format: int64
        cache_bytes:
          description: Size that counts toward the limit. Caches only.
          type: integer
          format: int64
        group:
          description: Quorum group of a replicated shard.
          type: integer
          format: uint32
        leader:
          description: Node id of the group's leader, if known.
          type: string
        owner:
          description: Node id of the broker that stores an unreplicated shard. Clusters only.
          type: string
        moving:
          description: Node id of the broker that the shard is migrating to.
          type: string
        replicas:
          description: Brokers that store the shard. Clusters only.
          type: array
          items: {type: string}
        in_sync:
          description: Replicas known to be reachable and caught up.
          type: array
          items: {type: string}
        error:
          description: Why the shard cannot be read or written, and the remedy.
          type: string
        reason:
          description: >-
            Machine-readable cause of some errors, "lost", "not_reported" or "follower_fault". With "follower_fault", the
            shard works, and the error describes only the responding broker's replica.
          type: string
        detail:
          description: Underlying cause of the error.
          type: string
        note:
          description: Warning about a shard that is still usable.
          type: string
        pinned:
          description: Whether the shard is pinned, so that rebalancing does not move it.
          type: boolean
    ConsumerGroupList:
      description: A list of consumer groups.
      type: object
      properties:
        groups:
          description: Sorted by stream and name.
          type: array
          items: {$ref: '#/components/schemas/ConsumerGroup'}
        lag:
          description: Total lag of the listed groups.
          type: integer
          format: uint64
        missing_shards:
          description: Number of shards that could not be queried. The totals omit them.
          type: integer
          format: int64
        unreachable:
          description: Brokers that did not respond.
          type: array
          items: {type: string}
    ConsumerGroup:
      description: A group's progress on all shards.
      type: object
      properties:
        tenant:
          description: Tenant name.
          type: string
        namespace:
          description: Namespace name.
          type: string
        stream:
          description: Stream name.
          type: string
        group:
          description: Group name. The name of a Kafka consumer group has the prefix `kafka:`, repeated if another group has that name.
          type: string
        kafka_group:
          description: The name that Kafka clients use for the group. Omitted for a native group.
          type: string
        lag:
          description: Unfinished records, including those in flight.
          type: integer
          format: uint64
        in_flight:
          description: Claimed and delayed records.
          type: integer
          format: uint64
        dead_letters:
          description: Number of dead letters.
          type: integer
          format: uint64
        lost:
          description: Records that retention, compaction or a trim removed before the group finished them. On a Quorum stream, it can be too high by one for each leader change among them.
          type: integer
          format: uint64
        shards:
          description: A shard that the group has not polled counts from its oldest record.
          type: array
          items: {$ref: '#/components/schemas/ConsumerGroupShard'}
    ConsumerGroupShard:
      description: A group's progress on one shard.
      type: object
      properties:
        shard:
          description: Shard number.
          type: integer
          format: uint32
        broker:
          description: Node id of the reporting cluster member.
          type: string
        committed:
          description: Offset below which all records are finished, except redriven ones.
          type: integer
          format: uint64
        tail:
          description: End offset of the shard.
          type: integer
          format: uint64
        lag:
          description: Unfinished records, including those in flight.
          type: integer
          format: uint64
        in_flight:
          description: Claimed and delayed records.
          type: integer
          format: uint64
        dead_letters:
          description: Number of dead letters.
          type: integer
          format: uint64
        lost:
          description: Records that retention, compaction or a trim removed before the group finished them. On a Quorum stream, it can be too high by one for each leader change among them.
          type: integer
          format: uint64
    GroupConfig:
      description: Requested settings of a consumer group.
      type: object
      properties:
        max_attempts:
          description: Failed attempts after which a record becomes a dead letter. Defaults to 15.
          type: integer
          format: uint32
        backoff:
          description: Delay after the first failure. It doubles with each failure. Defaults to 1s.
          type: string
          format: go-duration
        max_backoff:
          description: Limit of the delay. Defaults to 1m.
          type: string
          format: go-duration
        visibility:
          description: Length of a claim. Defaults to 30s.
          type: string
          format: go-duration
        ordered:
          description: Whether the records of one key are delivered one at a time, in offset order.
          type: boolean
        start:
          description: Where a new group begins, `earliest` (the default) or `latest`.
          type: string
    GroupSettings:
      description: Settings of a consumer group, including defaults.
      type: object
      properties:
        max_attempts:
          description: Failed attempts after which a record becomes a dead letter. Defaults to 15.
          type: integer
          format: uint32
        backoff:
          description: Delay after the first failure. It doubles with each failure. Defaults to 1s.
          type: string
          format: go-duration
        max_backoff:
          description: Limit of the delay. Defaults to 1m.
          type: string
          format: go-duration
        visibility:
          description: Length of a claim. Defaults to 30s.
          type: string
          format: go-duration
        ordered:
          description: Whether the records of one key are delivered one at a time, in offset order.
          type: boolean
        created:
          description: Whether the request created the group.
          type: boolean
    DeadLetterList:
      description: A page of one shard's dead letters.
      type: object
      properties:
        dead_letters:
          description: Dead letters in offset order.
          type: array
          items: {$ref: '#/components/schemas/DeadLetter'}
        next:
          description: The value of `from` for the next page. Omitted on the last page.
          type: integer
          format: uint64
    DeadLetter:
      description: A record that a consumer group gave up on.
      type: object
      properties:
        offset:
          description: Offset of the record.
          type: integer
          format: uint64
        reason:
          description: Why the record failed.
          type: string
        attempts:
          description: Number of deliveries.
          type: integer
          format: uint32
        time:
          description: When the record became a dead letter. Omitted if an earlier release created it.
          type: string
          format: date-time
        stored:
          description: Whether the group has a copy of the record, which outlasts retention.
          type: boolean
        record:
          description: The record, with `records=true`. Omitted if it has no copy and is too large or was removed.
          $ref: '#/components/schemas/DeadLetterRecord'
    DeadLetterRecord:
      description: The content of a dead letter.
      type: object
      properties:
        time:
          description: When the record was appended.
          type: string
          format: date-time
        key_base64:
          description: The key. Omitted if the record has none.
          type: string
          format: byte
        headers:
          description: Headers in their published order.
          type: array
          items: {$ref: '#/components/schemas/RecordHeader'}
        payload_base64:
          description: The payload. Omitted if it is empty.
          type: string
          format: byte
        "null":
          description: True if a Kafka producer sent a null value.
          type: boolean
        producer_time_ms:
          description: The time that a Kafka producer gave the record, in Unix milliseconds.
          type: integer
          format: int64
    RecordHeader:
      description: A header of a record.
      type: object
      properties:
        name:
          description: Name of the header.
          type: string
        value_base64:
          description: The value. Omitted if it is empty.
          type: string
          format: byte
        "null":
          description: True if a Kafka producer sent a null value.
          type: boolean
    SubscriptionList:
      description: A list of subscriptions on one broker or in a cluster.
      type: object
      properties:
        subscriptions:
          description: Subscriptions in the requested order.
          type: array
          items: {$ref: '#/components/schemas/Subscription'}
        total:
          description: Number of matching subscriptions visible to the caller, before the limit.
          type: integer
          format: int64
        missing_brokers:
          description: Brokers whose subscriptions are not listed, because they are unreachable or run an older release.
          type: array
          items: {type: string}
    Subscription:
      description: The delivery state of one subscription.
      type: object
      properties:
        node:
          description: Node id of the broker that serves the subscription. Only in a cluster-wide list.
          type: string
        id:
          description: Identifier on this broker, as used in logs.
          type: integer
          format: uint64
        tenant:
          description: Tenant name.
          type: string
        namespace:
          description: Namespace within the tenant. Defaults to "default" when creating a stream.
          type: string
        stream:
          description: Stream name.
          type: string
        shard:
          description: Shard index.
          type: integer
          format: uint32
        remote:
          description: Client address.
          type: string
        principal:
          description: Authenticated identity of the subscriber.
          type: string
        key_filter:
          description: Keys and prefixes that the subscription selects, as text for people. A long filter is shortened. It is "hidden" unless the caller may read the stream. Omitted if the subscription selects every record.
          type: string
        latest_per_key:
          description: Whether the subscription receives only the latest record of each key.
          type: boolean
        state:
          description: Sending new records (live), replaying or reading the log (behind), idle (waiting), or stalled for 1 s (blocked).
          type: string
          enum: [live, behind, waiting, blocked]
        on_full:
          description: Action at the lag limit.
          type: string
          enum: [DropNew, Block, CatchUp]
        next_offset:
          description: First offset not yet sent.
          type: integer
          format: uint64
        lag_records:
          description: Lag in records.
          type: integer
          format: uint64
        follower:
          description: Whether a follower serves the subscription.
          type: boolean
        proxied:
          description: Whether the broker proxies the subscription from the shard's leader.
          type: boolean
        lag_entries:
          description: Lag in frames.
          type: integer
          format: uint64
        lag_bytes:
          description: Lag in bytes.
          type: integer
          format: uint64
        delivered:
          description: Records sent.
          type: integer
          format: uint64
        dropped:
          description: Records dropped because of lag.
          type: integer
          format: uint64
        since:
          description: Start time.
          type: string
          format: date-time
    ClusterRequest:
      description: The body of a cluster operation.
      type: object
      properties:
        request_id:
          description: Identifier for the log, up to 128 bytes.
          type: string
        from:
          description: Node id of the source broker. Required for a move.
          type: string
        to:
          description: Node id of the destination broker. Required for a move.
          type: string
    SetClusterRequest:
      description: A request to change cluster settings.
      type: object
      properties:
        request_id:
          description: Identifier for the log, up to 128 bytes.
          type: string
        replicas:
          description: Replication factor (1, 3, 5 or 7). With fewer brokers, their count is used, rounded down to odd above two.
          type: integer
          format: int64
        voters:
          description: Metadata group voters (1, 3 or 5). Cannot decrease.
          type: integer
          format: int64
        groups:
          description: Number of data groups, up to 256. Cannot decrease.
          type: integer
          format: uint32
        auto_rebalance:
          description: Whether the cluster rebalances automatically.
          type: boolean
    ClusterStatus:
      description: One broker's view of the cluster.
      type: object
      properties:
        cluster:
          description: Cluster id.
          type: string
        asked:
          description: Node id of the responding broker.
          type: string
        leader:
          description: Leader of the metadata group, if known.
          type: string
        problem:
          description: Why the cluster cannot accept changes.
          type: string
        index:
          description: Last catalog index applied on the responding broker.
          type: integer
          format: uint64
        replicas:
          description: Configured replication factor.
          type: integer
          format: int64
        voters:
          description: Configured number of metadata group voters.
          type: integer
          format: int64
        format:
          description: Finalized and supported format versions. Releases without finalization omit them.
          $ref: '#/components/schemas/FormatVersions'
        brokers:
          description: Cluster members.
          type: [array, 'null']
          items: {$ref: '#/components/schemas/ClusterBroker'}
        groups:
          description: Raft groups.
          type: [array, 'null']
          items: {$ref: '#/components/schemas/ClusterGroup'}
        moves:
          description: Shard migrations in progress.
          type: array
          items: {$ref: '#/components/schemas/ClusterMove'}
        lost_streams:
          description: Durable streams that have lost a shard with a replaced or removed volume. At most 100 are listed.
          type: array
          items: {type: string}
        diverged:
          description: Replicas that diverged from the majority. Each is listed until its quarantined data is deleted.
          type: array
          items: {$ref: '#/components/schemas/DivergedReplica'}
        rebalancing:
          description: State of rebalancing. Older releases omit it.
          $ref: '#/components/schemas/Rebalancing'
        pinned_shards:
          description: Shards that rebalancing does not move. At most 1000 are listed.
          type: array
          items:
            $ref: '#/components/schemas/PinnedShard'
        problems:
          description: What is wrong, with the critical problems first. Empty if everything works. Releases up to 0.5.0 omit it.
          type: array
          items: {$ref: '#/components/schemas/Problem'}
        problems_omitted:
          description: Number of further problems. Each has the reason of a listed problem.
          type: integer
          format: int64
    ProblemList:
      description: The problems that one broker knows of.
      type: object
      properties:
        problems:
          description: The problems, with the critical ones first. Empty if everything works.
          type: array
          items: {$ref: '#/components/schemas/Problem'}
        omitted:
          description: Number of further problems. Each has the reason of a listed problem.
          type: integer
          format: int64
    Problem:
      description: Something that is broken, or that will break on a known date.
      type: object
      properties:
        reason:
          description: Stable identifier of the kind of problem, such as broker_down. Later releases may add reasons.
          type: string
        severity:
          description: A problem is critical if clients fail or data is at risk now.
          type: string
          enum: [critical, warning]
        object:
          description: What is affected, such as broker/n2, group/3, stream/dev/default/orders, certificate/n2/peer or cluster.
          type: string
        cause:
          description: What was observed. It can contain users' text.
          type: string
        remedy:
          description: The next step.
          type: string
    Revocation:
      description: Rejects the tokens of a subject that were issued before a cutoff.
      type: object
      properties:
        tenant:
          description: Tenant of the tokens. It is empty for the certificates of mirrors, whose subject is felix://mirror.
          type: string
        subject:
          description: Subject of the tokens.
          type: string
        cutoff:
          description: Tokens with an earlier iat claim, or without one, are rejected. Omitted if the revocation was lifted or has expired.
          type: string
          format: date-time
        expires:
          description: When the revocation ends. Omitted if it lasts until it is lifted.
          type: string
          format: date-time
        revoked_at:
          description: When the subject was last revoked.
          type: string
          format: date-time
        lifted_through:
          description: The revoked_at of the latest revocation that was lifted. Copies of it and of earlier ones have no effect.
          type: string
          format: date-time
        expired_through:
          description: The expires of the latest revocation that has expired. Copies that expire no later have no effect.
          type: string
          format: date-time
        ended_at:
          description: When a revocation of the subject was last lifted or expired.
          type: string
          format: date-time
    RevokeRequest:
      description: Revokes a subject. Repeating it only raises the cutoff and the expiry.
      type: object
      properties:
        tenant:
          description: Tenant of the tokens.
          type: string
        subject:
          description: Subject of the tokens.
          type: string
        cutoff:
          description: Tokens issued before this time are rejected. Defaults to one minute from now, which allows for clock skew.
          type: string
          format: date-time
        keep:
          description: Time after which the revocation ends. Defaults to never.
          type: string
          format: go-duration
    LiftRequest:
      description: Lifts a subject's revocation.
      type: object
      properties:
        tenant:
          description: Tenant of the tokens.
          type: string
        subject:
          description: Subject of the tokens.
          type: string
    RevocationResult:
      description: A stored revocation or lift.
      type: object
      properties:
        revocation:
          description: The subject's entry after the change.
          $ref: '#/components/schemas/Revocation'
        unconfirmed:
          description: Brokers and connected relays that have not confirmed the change. Repeat the request to check again.
          type: array
          items: {$ref: '#/components/schemas/Unconfirmed'}
    Unconfirmed:
      description: A broker or relay that may still use an earlier revocation list.
      type: object
      properties:
        kind:
          description: Either broker or relay.
          type: string
        name:
          description: Node id or address.
          type: string
        reason:
          description: Explanation, whose wording may change between releases.
          type: string
        ignores:
          type: boolean
          description: Whether the relay will not apply the change until it is upgraded or reconfigured.
    RevocationList:
      description: A page of revocations, ordered by tenant and subject.
      type: object
      properties:
        revocations:
          description: The entries.
          type: array
          items: {$ref: '#/components/schemas/Revocation'}
        next:
          description: Value of the parameter after for the next page. Omitted on the last page.
          type: string
        revision:
          description: Changes whenever an entry of the selected tenants does. Set only in responses.
          type: string
        sign_outs:
          type: array
          items: {$ref: '#/components/schemas/SignOutSummary'}
          description: The selected tenants that have sign-outs, which have their own list and do not affect the revision. Set only in responses.
    SignOut:
      type: object
      properties:
        tenant:
          type: string
          description: Tenant of the tokens.
        subject:
          type: string
          description: Subject of the tokens.
        id:
          type: string
          description: The jti claim of one token, or the sid claim that a session's tokens share.
        expires:
          type: string
          format: date-time
          description: When the last of the tokens expires. Brokers remove the entry about two minutes later.
        revoked_at:
          type: string
          format: date-time
          description: When the tokens were revoked.
    SignOutList:
      type: object
      properties:
        sign_outs:
          type: array
          items: {$ref: '#/components/schemas/SignOut'}
          description: The entries.
        position:
          type: string
          description: Value of the parameter after that selects the later entries, including future ones. Set only in responses.
        more:
          type: boolean
          description: Whether later entries exist already.
    SignOutRequest:
      type: object
      properties:
        tenant:
          type: string
          description: Tenant of the tokens.
        subject:
          type: string
          description: Subject of the tokens.
        id:
          type: string
          description: The jti claim of one token, or the sid claim that a session's tokens share.
        expires:
          type: string
          format: date-time
          description: When the last of the tokens expires. A token with a later expiry would be accepted again.
    SignOutResult:
      type: object
      properties:
        sign_out:
          $ref: '#/components/schemas/SignOut'
          description: The stored entry.
        unconfirmed:
          type: array
          items: {$ref: '#/components/schemas/Unconfirmed'}
          description: Brokers and connected relays that have not confirmed the change. Repeat the request to check again.
    SignOutSummary:
      type: object
      properties:
        tenant:
          type: string
          description: The tenant.
        count:
          type: integer
          format: int64
          description: Number of entries.
        position:
          type: string
          description: Position after the latest entry.
    FormatVersions:
      description: The state of an upgrade, which can be rolled back while finalized is below supported.
      type: object
      properties:
        finalized:
          description: Highest format version that brokers may write. It never falls, and brokers that do not support it are refused.
          type: integer
          format: int64
        supported:
          description: Highest format version that any broker supports.
          type: integer
          format: int64
        blockers:
          description: Reasons why the supported version cannot be finalized now.
          type: array
          items: {type: string}
        changes:
          description: Changes of behaviour that finalizing brings to existing applications, as sentences.
          type: array
          items: {type: string}
    DivergedReplica:
      description: A replica whose history conflicted with the majority's.
      type: object
      properties:
        node:
          description: Node id.
          type: string
        group:
          description: Group number.
          type: integer
          format: uint32
        directory:
          description: Location of the quarantined data in the broker's data directory. Unset until it is quarantined.
          type: string
        detected:
          description: Time of detection. Unset until the replica is quarantined.
          type: string
          format: date-time
    VerifyRequest:
      description: A request to compare a group's replicas.
      type: object
      properties:
        cursor:
          description: Cursor of the previous response. Unset in the first request.
          type: string
    Verification:
      description: The result of comparing part of a group's replicas.
      type: object
      properties:
        group:
          description: Group number.
          type: integer
          format: uint32
        records:
          description: Number of records that are equal on the compared replicas.
          type: integer
          format: uint64
        differences:
          description: Differences between replicas.
          type: array
          items: {type: string}
        skipped:
          description: Replicas or shards that could not be compared, with the reason.
          type: array
          items: {type: string}
        cursor:
          description: Position for the next request. Unset when the group is complete.
          type: string
    ClusterBroker:
      description: The state of one cluster member.
      type: object
      properties:
        node:
          description: Node id.
          type: string
        instance:
          description: Id of the broker's data directory.
          type: string
        peer:
          description: Address for other brokers.
          type: string
        client:
          description: Address for clients.
          type: string
        admin:
          description: Address of the admin API.
          type: string
        zone:
          description: Failure domain.
          type: string
        version:
          description: Broker version.
          type: string
        joined:
          description: Time at which the broker joined.
          type: string
          format: date-time
        draining:
          description: Whether the broker is marked for draining.
          type: boolean
        cordoned:
          description: Whether the broker is cordoned, which moves its sole durable copies to other brokers.
          type: boolean
        up:
          description: Whether the broker is reachable.
          type: boolean
        trouble:
          description: Why the broker is unreachable.
          type: string
        heard:
          description: Time of the last response.
          type: string
          format: date-time
        replicas:
          description: Number of group replicas on the broker. For a draining broker, it includes assigned replicas that block its removal.
          type: integer
          format: int64
        leads:
          description: Number of groups that the broker leads.
          type: integer
          format: int64
        shards:
          description: Number of unreplicated shards that the broker owns. For a draining broker, it includes shards that are moving to it.
          type: integer
          format: int64
        voter:
          description: Whether the broker votes in the metadata group.
          type: boolean
        in_sync:
          description: Whether all of the broker's replicas are caught up.
          type: boolean
        can_stop:
          description: Whether every group keeps its majority if the broker stops now.
          type: boolean
        because:
          description: Reasons why the broker is not in sync or cannot stop.
          type: array
          items: {type: string}
        clock_problem:
          description: What is wrong with the broker's clock. Omitted if nothing is.
          type: string
        facts:
          description: Last status report, if the broker has sent one.
          $ref: '#/components/schemas/BrokerFacts'
        memory_shards:
          description: Number of Memory shards among those. A drain discards their records.
          type: integer
          format: int64
        drain_blocked:
          description: Why moves of the broker's drain cannot proceed, with one entry for each cause. At most 10 are listed.
          type: array
          items:
            type: string
        memory_streams:
          description: Streams of the Memory shards. At most 5 are listed.
          type: array
          items:
            type: string
        usage:
          description: Traffic and storage. Omitted if the broker is down, starting or runs an older release.
          $ref: '#/components/schemas/BrokerUsage'
        repair_held_until:
          description: Time at which a hold of the broker's repair ends. Omitted if there is no hold.
          type: string
          format: date-time
        repair:
          description: Progress of rebuilding the broker's unusable replicas on other brokers. Omitted if all of its replicas work.
          $ref: '#/components/schemas/BrokerRepair'
    HoldRepairRequest:
      description: A request to postpone the repair of a broker.
      type: object
      required: [seconds]
      properties:
        request_id:
          description: Identifier that the broker logs with the request, up to 128 bytes.
          type: string
        seconds:
          description: Duration of the hold, up to 3600. It replaces an earlier hold, which 0 ends.
          type: integer
          format: int64
    BrokerRepair:
      description: The progress of rebuilding a broker's unusable replicas on other brokers.
      type: object
      required: [state]
      properties:
        state:
          description: Stage of the repair.
          type: string
          enum: [waiting, repairing, repaired, blocked]
        cause:
          description: Why the replicas are unusable.
          type: string
        since:
          description: Time at which the fault began. Periods without a metadata leader move it forward.
          type: string
          format: date-time
        starts:
          description: Time at which the repair starts if the fault lasts. Set only in the state `waiting`.
          type: string
          format: date-time
        blocked:
          description: Why the repair cannot proceed, and the remedy. In the state `waiting`, it is set if the repair will be blocked.
          type: string
        "off":
          description: Whether the repair is blocked because `cluster.repair_after` turns repair off.
          type: boolean
    BrokerFacts:
      description: A broker's report on its process and host.
      type: object
      properties:
        started:
          description: Process start time.
          type: string
          format: date-time
        ready:
          description: Result of the readiness probe.
          type: boolean
        clients:
          description: Number of client connections.
          type: integer
          format: int64
        udp:
          description: Socket buffer sizes.
          $ref: '#/components/schemas/UDPBuffers'
        disk:
          description: Disk usage. Unset without a data directory.
          $ref: '#/components/schemas/Disk'
        certificates:
          description: Certificates in use.
          type: array
          items: {$ref: '#/components/schemas/Certificate'}
        load:
          description: Load counters. Older releases omit them.
          $ref: '#/components/schemas/Load'
        shards:
          description: Health of the shards on the broker's disk. Older releases and relays omit it.
          $ref: '#/components/schemas/ShardHealth'
        unconfirmed_copies:
          description: Number of old copies of moved shards that the broker deletes once their new owners have verified their logs.
          type: integer
          format: int64
        retained_copies:
          description: Number of old copies that the broker retains, because they may be the only intact ones.
          type: integer
          format: int64
        failing:
          description: Background work that keeps failing.
          type: array
          items:
            $ref: '#/components/schemas/FailingTask'
    FailingTask:
      description: A kind of background work that has failed on a broker for a minute or longer.
      type: object
      properties:
        task:
          description: Kind of work, such as raft_snapshot or retention.
          type: string
        count:
          description: Number of groups, shards or files for which it fails.
          type: integer
          format: int64
        subject:
          description: The group, shard or file that has failed longest.
          type: string
        since:
          description: Time of the subject's first failure.
          type: string
          format: date-time
        error:
          description: The subject's latest error.
          type: string
    ShardHealth:
      description: Counts of the shards that a broker stores but cannot serve. It is complete once the broker is ready.
      type: object
      properties:
        unreadable:
          description: Number of shards that cannot be opened or have corrupt records.
          type: integer
          format: int64
        poisoned:
          description: Number of shards that reject publishes until the broker restarts.
          type: integer
          format: int64
        unloaded:
          description: Number of shards whose state does not fit in the broker's memory.
          type: integer
          format: int64
        problem:
          description: Stream, shard and cause of one problem. Unreadable shards take precedence.
          type: string
    Load:
      description: A sample of a broker's load. Counters reset when the process starts.
      type: object
      properties:
        at:
          description: Sample time, by the broker's clock.
          type: string
          format: date-time
        ingress_bytes:
          description: Total payload bytes of successful publishes.
          type: integer
          format: uint64
        egress_bytes:
          description: Total event bytes written to QUIC.
          type: integer
          format: uint64
        cpu_seconds:
          description: Total CPU time, or 0 if the platform does not report it.
          type: number
        queue_fill:
          description: Mean subscription lag as a fraction of the limit, from 0 to 1. Up to 5 s old.
          type: number
        hand_over:
          $ref: "#/components/schemas/HandOver"
    HandOver:
      description: The state of a broker's or relay's moves of clients to others that have fewer. Releases up to 0.5.0 omit it.
      type: object
      required: [state]
      properties:
        state:
          description: Whether the clients are level, are spreading, or cannot spread.
          type: string
          enum: [level, spreading, blocked, "off"]
        cause:
          description: Why clients do not move, and the remedy. Set only in the states `blocked` and `off`.
          type: string
    UDPBuffers:
      description: The buffer configuration of the client socket. Zero means unknown.
      type: object
      properties:
        wanted:
          description: Requested bytes for each buffer.
          type: integer
          format: int64
        receive:
          description: Receive buffer bytes granted by the kernel.
          type: integer
          format: int64
        send:
          description: Send buffer bytes granted by the kernel.
          type: integer
          format: int64
    Disk:
      description: The file system of a broker's data directory.
      type: object
      properties:
        total:
          description: Capacity in bytes.
          type: integer
          format: int64
        free:
          description: Bytes available to the broker.
          type: integer
          format: int64
        full:
          description: Whether a write failed for lack of space and none has succeeded since.
          type: boolean
        problem:
          description: Why writes are failing.
          type: string
    Certificate:
      description: A certificate or CA bundle that a broker uses.
      type: object
      properties:
        name:
          description: Purpose. "admin" is the CA bundle for admin clients.
          type: string
          enum: [server, peer, admin]
        serial:
          description: Serial number in hexadecimal.
          type: string
        not_after:
          description: Expiry time.
          type: string
          format: date-time
        trusts:
          description: Sorted serial numbers of the trusted CAs, for tracking a CA rotation.
          type: array
          items: {type: string}
        problem:
          description: Why the files could not be reloaded. The last valid version stays in use.
          type: string
    ClusterGroup:
      description: The state of one Raft group.
      type: object
      properties:
        group:
          description: Group number. Group 0 is the metadata group.
          type: integer
          format: uint32
        target:
          description: Assigned brokers, with the preferred leader first.
          type: [array, 'null']
          items: {type: string}
        leader:
          description: Current leader, if known.
          type: string
        term:
          description: Raft term.
          type: integer
          format: uint64
        members:
          description: Current members.
          type: [array, 'null']
          items: {$ref: '#/components/schemas/ClusterMember'}
        next:
          description: Membership change that is pending or in progress.
          type: string
        pin:
          description: Node id of the pinned leader, if there is one.
          type: string
        pending:
          description: Whether the group was added and has not started yet.
          type: boolean
    ClusterMember:
      description: One replica of a Raft group.
      type: object
      properties:
        node:
          description: Node id.
          type: string
        instance:
          description: Id of the broker's data directory.
          type: string
        voter:
          description: Whether the replica is a voter. Otherwise it is a learner.
          type: boolean
        up:
          description: Whether the broker is reachable.
          type: boolean
        caught_up:
          description: Whether the replica has caught up with the leader.
          type: boolean
        lag:
          description: Entries behind the leader.
          type: integer
          format: uint64
        applied:
          description: Last applied index.
          type: integer
          format: uint64
        state:
          description: Current activity, or why the replica is stalled.
          type: string
    ClusterMove:
      description: The migration of an unreplicated shard.
      type: object
      properties:
        tenant:
          description: Tenant name.
          type: string
        namespace:
          description: Namespace within the tenant. Defaults to "default" when creating a stream.
          type: string
        stream:
          description: Stream name.
          type: string
        shard:
          description: Shard index.
          type: integer
          format: uint32
        from:
          description: Current owner.
          type: string
        to:
          description: Destination broker.
          type: string
        problem:
          description: Error of the last attempt.
          type: string
    Rebalancing:
      description: The cluster-wide state of rebalancing.
      type: object
      properties:
        automatic:
          description: Whether automatic rebalancing is turned on.
          type: boolean
        paused_until:
          description: End of the pause in automatic rebalancing that follows a cancellation. Omitted if there is no pause.
          type: string
          format: date-time
        request:
          description: Latest requested rebalance, if there was one.
          $ref: '#/components/schemas/RebalanceRequest'
    RebalanceRequest:
      description: A rebalance that an administrator started.
      type: object
      properties:
        id:
          description: Number of the request, from 1.
          type: integer
          format: uint64
        started:
          description: Start time.
          type: string
          format: date-time
        ended:
          description: End time. Omitted while the request is active.
          type: string
          format: date-time
        active:
          description: Whether the request is still running.
          type: boolean
        cancelled:
          description: Whether the request was cancelled.
          type: boolean
    Rebalance:
      description: Lists the moves that are running or planned, and explains the imbalance that they cannot remove.
      type: object
      properties:
        automatic:
          description: Whether automatic rebalancing is turned on.
          type: boolean
        paused_until:
          description: End of the pause in automatic rebalancing that follows a cancellation. Omitted if there is no pause.
          type: string
          format: date-time
        request:
          description: Latest requested rebalance, if there was one.
          $ref: '#/components/schemas/RebalanceRequest'
        settled:
          description: Whether no move is running, waiting or postponed. Blocked moves may remain.
          type: boolean
        ratio:
          description: Traffic of the busiest broker divided by the mean. Omitted if the traffic is unknown or negligible.
          type: number
        planned_ratio:
          description: Expected ratio after the moves.
          type: number
        moves:
          description: Running moves, then the others in the order in which they will start.
          type: array
          items:
            $ref: '#/components/schemas/RebalanceMove'
        limits:
          description: Reasons why the cluster cannot be balanced further.
          type: array
          items:
            $ref: '#/components/schemas/RebalanceLimit'
    RebalanceMove:
      description: The move of a shard, a group's replica or a group's leadership.
      type: object
      properties:
        kind:
          description: What is moved. One of shard, replica, leader.
          type: string
        stream:
          description: Stream of the shard. Set only for a shard.
          $ref: '#/components/schemas/Name'
        shard:
          description: Shard index. 0 unless a shard is moved.
          type: integer
          format: uint32
        group:
          description: Group number. 0 if a shard is moved.
          type: integer
          format: uint32
        from:
          description: Node id of the source broker. Omitted for an additional replica.
          type: string
        to:
          description: Node id of the destination broker. Omitted if no broker can receive the move.
          type: string
        bytes:
          description: Estimated bytes to copy.
          type: integer
          format: int64
        copied_bytes:
          description: Bytes that the destination has stored so far.
          type: integer
          format: int64
        traffic:
          description: Client traffic that changes brokers, in bytes per second.
          type: integer
          format: int64
        drops_records:
          description: Whether the move discards records, as it does for a Memory shard.
          type: boolean
        reason:
          description: Why the move is made. One of drain, repair, pin, count, traffic, storage, memory, balance.
          type: string
        state:
          description: One of running, waiting, blocked.
          type: string
        problem:
          description: Why the move is blocked, or the error of its last attempt.
          type: string
    RebalanceLimit:
      description: A reason why a cluster cannot be balanced further.
      type: object
      properties:
        kind:
          description: One of hot_shard, groups, zones, pins, space, memory_full, memory_shards, shard_sizes, cool_down, paused, unfinalized, disabled.
          type: string
        broker:
          description: Node id of the broker that the limit concerns, if there is one.
          type: string
        message:
          description: Explanation.
          type: string
    BrokerUsage:
      description: A broker's smoothed traffic and its storage, as placement measures them.
      type: object
      properties:
        ingress_rate:
          description: Bytes per second published to the shards that the broker owns or leads.
          type: integer
          format: int64
        egress_rate:
          description: Bytes per second delivered from those shards.
          type: integer
          format: int64
        steady:
          description: Whether the broker has served long enough for the rates to be representative.
          type: boolean
        stored_bytes:
          description: Bytes of shard logs on the broker, including replicas.
          type: integer
          format: int64
        disk_total:
          description: Capacity of the data volume in bytes. Omitted if it is unknown.
          type: integer
          format: int64
        disk_free:
          description: Free bytes on the data volume.
          type: integer
          format: int64
        memory_full:
          description: Whether shards use at least 95% of the memory allowed for them. Writes that add state may then fail.
          type: boolean
    PinnedShard:
      description: An unreplicated shard that rebalancing does not move.
      type: object
      properties:
        tenant:
          description: Tenant name.
          type: string
        namespace:
          description: Namespace within the tenant. Defaults to "default" when creating a stream.
          type: string
        stream:
          description: Stream name.
          type: string
        shard:
          description: Shard index.
          type: integer
          format: uint32
        node:
          description: Node id of the broker to which the shard is pinned. The shard may still be moving there.
          type: string
    PinRequest:
      description: A request to pin a shard or a group's leader.
      type: object
      properties:
        request_id:
          description: Identifier that the broker logs with the request, up to 128 bytes.
          type: string
        to:
          description: Node id of the broker. Defaults to the current owner or leader.
          type: string
        drop_records:
          description: Confirms that the records of a Memory shard are discarded. Required to move such a shard.
          type: boolean
    Name:
      description: The full name of a stream.
      type: object
      properties:
        tenant:
          description: Tenant name.
          type: string
        namespace:
          description: Namespace within the tenant. Defaults to "default" when creating a stream.
          type: string
        stream:
          description: Stream name.
          type: string
    Check:
      description: The result of one health check.
      type: object
      properties:
        name:
          description: Name of the check.
          type: string
        ready:
          description: Whether the check passed.
          type: boolean
        message:
          description: Failure cause or warning.
          type: string
    Readiness:
      description: The result of the readiness probe.
      type: object
      properties:
        ready:
          description: Whether all checks passed.
          type: boolean
        checks:
          description: Individual results.
          type: array
          items: {$ref: '#/components/schemas/Check'}
    Error:
      description: The body of an error response.
      type: object
      required: [code, message, retry]
      properties:
        code:
          description: Machine-readable error code.
          type: string
        message:
          description: Explanation, whose wording may change between releases.
          type: string
        retry:
          description: Retry class.
          type: string
          enum: [retry, retry_after, redirect, outcome_unknown, fatal]
        detail:
          description: Reason and retry delay, if any.
          $ref: '#/components/schemas/Detail'
    Detail:
      description: Additional information about an error.
      type: object
      properties:
        reason:
          description: Machine-readable cause.
          type: string
        retry_after_ms:
          description: Suggested delay before retrying, in milliseconds.
          type: integer
          format: uint64
