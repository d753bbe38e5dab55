openapi: 3.0.3
info:
  title: Felix HTTP data API
  version: v1
  description: Publish, read, subscribe and use caches on any broker or relay. http-api.md describes the behaviour in detail.
servers:
  - url: http://127.0.0.1:5080
    description: felix serve --dev --http :5080
paths:
  /v1/streams/{tenant}/{namespace}/{stream}/records:
    post:
      operationId: publish
      summary: Publish a record or a batch
      security: [{bearer: []}]
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Stream"
        - name: key
          in: query
          description: Selects the shard of all records in the body. Without it, they go to shard 0.
          schema: {type: string, maxLength: 65535}
        - name: shards
          in: query
          description: Shard count with which to route the key. Defaults to the current count. Repeat it in a retry, so that the same shard deduplicates it.
          schema: {type: integer, minimum: 1, maximum: 256}
        - name: format
          in: query
          description: With batch, each record in the body follows a JSON line with its size and, optionally, its id and headers.
          schema: {type: string, enum: [batch]}
        - name: tombstone
          in: query
          description: Publishes one null value, which deletes the key from a compacted stream. Requires key and an empty body.
          schema: {type: boolean}
        - name: Felix-Headers
          in: header
          description: Headers of all records in the body, as comma-separated NAME=VALUE pairs that are percent-encoded.
          schema: {type: string, example: "trace=4bf92f35, raw=%00%FF"}
        - name: Idempotency-Key
          in: header
          description: Message ID of the whole body. A repeat with the same key parameter is not stored while the shard remembers the ID.
          schema: {type: string, minLength: 1, maxLength: 255}
      requestBody:
        content:
          application/x-ndjson:
            schema: {type: string, description: One record for each line that is not empty.}
          "*/*":
            schema: {type: string, format: binary, description: One record.}
      responses:
        "200":
          description: The records are committed.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Receipt"}
        default:
          $ref: "#/components/responses/Error"
    get:
      operationId: readPage
      summary: Read a page of one shard
      security: [{bearer: []}, {query: []}, {cookie: []}]
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Stream"
        - name: shard
          in: query
          description: Defaults to 0. It is required with a key filter if the stream has several shards, except for one key with last=1.
          schema: {type: integer, minimum: 0, maximum: 255}
        - name: from
          in: query
          description: earliest, latest or an offset.
          schema: {type: string, default: earliest}
        - $ref: "#/components/parameters/Since"
        - $ref: "#/components/parameters/Last"
        - $ref: "#/components/parameters/RecordKey"
        - $ref: "#/components/parameters/RecordKeyPrefix"
        - $ref: "#/components/parameters/RecordKeyBase64"
        - $ref: "#/components/parameters/RecordKeyPrefixBase64"
        - name: limit
          in: query
          description: Maximum number of records. A page also ends at 1 MiB.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      responses:
        "200":
          description: The page, which can be empty.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Page"}
        default:
          $ref: "#/components/responses/Error"
  /v1/streams/{tenant}/{namespace}/{stream}/shards:
    get:
      operationId: countShards
      summary: Get the shard count to pin in a publish
      security: [{bearer: []}]
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Stream"
      responses:
        "200":
          description: The stream's current shard count.
          content:
            application/json:
              schema:
                type: object
                required: [shards]
                properties:
                  shards: {type: integer}
                  incarnation:
                    type: string
                    description: Changes when the stream is deleted and recreated. Omitted if a relay's upstream is too old to report it.
        default:
          $ref: "#/components/responses/Error"
  /v1/streams/{tenant}/{namespace}/{stream}/events:
    get:
      operationId: subscribe
      summary: Subscribe with Server-Sent Events
      security: [{bearer: []}, {query: []}, {cookie: []}]
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Stream"
        - name: shard
          in: query
          description: If unset, all shards are read, including those added later.
          schema: {type: integer, minimum: 0, maximum: 255}
        - name: from
          in: query
          description: earliest, latest, an offset or an event id. Defaults to latest, or with latest_per_key to earliest.
          schema: {type: string}
        - $ref: "#/components/parameters/Since"
        - $ref: "#/components/parameters/Last"
        - $ref: "#/components/parameters/RecordKey"
        - $ref: "#/components/parameters/RecordKeyPrefix"
        - $ref: "#/components/parameters/RecordKeyBase64"
        - $ref: "#/components/parameters/RecordKeyPrefixBase64"
        - name: format
          in: query
          description: With text, an event's data is the payload. With json, it is a Record.
          schema: {type: string, enum: [text, json], default: text}
        - name: latest_per_key
          in: query
          description: Sends each key's latest record, and then its changes. A record is omitted if a later one of its key replaces it before it is sent.
          schema: {type: boolean, default: false}
        - name: interval
          in: query
          description: The least time between two rounds of a shard's changes. Requires latest_per_key.
          schema: {type: string, example: 250ms}
        - name: follow_retention
          in: query
          description: Sends an oldest event, with a shard and an offset, when retention has removed the records below that offset. Requires latest_per_key and format=json.
          schema: {type: boolean, default: false}
        - $ref: "#/components/parameters/LastEventIDQuery"
        - $ref: "#/components/parameters/LastEventID"
      responses:
        "200":
          description: >-
            Events of the types start, message (a record), base64 (a payload that is binary or contains CR), gap (a Gap),
            progress (only its id matters), synced (the history of all shards has been sent) and end (an Error). With latest_per_key, reset (discard all keys)
            replaces gap, and the text format has tombstone. The data of progress, synced, reset and tombstone is an empty object.
            If the response starts without some shards, the start event lists them as unavailable.
            An id lists the next offset of each shard and a tag for the incarnation. If the Accept header names text/event-stream,
            a retryable error also has this status, with an end event.
          headers:
            Content-Encoding:
              description: gzip, if the stream has delivery compression and the request's Accept-Encoding names gzip.
              schema: {type: string, enum: [gzip]}
          content:
            text/event-stream:
              schema: {type: string}
              example: "data: hello\nid: 42,0,17@kqdmtbsh\n\n"
        default:
          $ref: "#/components/responses/Error"
  /v1/streams/{tenant}/{namespace}/{stream}/value:
    get:
      operationId: getStreamValue
      summary: Read the latest record of a key, from whichever shard has it
      security: [{bearer: []}, {query: []}, {cookie: []}]
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Stream"
        - name: key
          in: query
          description: The key. Either key or key_base64 is required.
          schema: {type: string}
        - name: key_base64
          in: query
          description: The key in base64, with either alphabet.
          schema: {type: string}
        - name: format
          in: query
          description: With text, the body is the payload. With json, it is a Record.
          schema: {type: string, enum: [text, json], default: text}
      responses:
        "200":
          description: The value. If the key has no record, or its latest is a tombstone, the status is 404 with the reason key_not_found.
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
            application/json:
              schema: {$ref: "#/components/schemas/Record"}
        default:
          $ref: "#/components/responses/Error"
  /v1/caches/{tenant}/{namespace}/{cache}/value:
    get:
      operationId: getValue
      summary: Read a key
      security: [{bearer: []}, {query: []}, {cookie: []}]
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Cache"
        - $ref: "#/components/parameters/Key"
      responses:
        "200":
          description: The value. An absent key has status 404 with the reason key_not_found.
          headers:
            ETag: {description: The version in quotes., schema: {type: string}}
            Felix-Expires-At: {description: Set if the value has a TTL., schema: {type: string, format: date-time}}
          content:
            application/octet-stream:
              schema: {type: string, format: binary}
        default:
          $ref: "#/components/responses/Error"
    put:
      operationId: putValue
      summary: Set a key
      security: [{bearer: []}]
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Cache"
        - $ref: "#/components/parameters/Key"
        - name: ttl
          in: query
          description: Time to live, at least 1ms. Without it, the value does not expire.
          schema: {type: string, example: 30s}
        - $ref: "#/components/parameters/IfMatch"
        - name: If-None-Match
          in: header
          description: Writes only if the key is absent.
          schema: {type: string, enum: ["*"]}
      requestBody:
        content:
          "*/*":
            schema: {type: string, format: binary, description: The value.}
      responses:
        "200":
          description: The value is committed.
          headers:
            ETag: {description: The version in quotes., schema: {type: string}}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/PutResult"}
        default:
          $ref: "#/components/responses/Error"
    delete:
      operationId: deleteValue
      summary: Remove a key
      security: [{bearer: []}]
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Cache"
        - $ref: "#/components/parameters/Key"
        - $ref: "#/components/parameters/IfMatch"
      responses:
        "200":
          description: The key is now absent.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/DeleteResult"}
        default:
          $ref: "#/components/responses/Error"
  /v1/caches/{tenant}/{namespace}/{cache}/events:
    get:
      operationId: watch
      summary: Watch a cache with Server-Sent Events
      security: [{bearer: []}, {query: []}, {cookie: []}]
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Cache"
        - name: key
          in: query
          description: Watches one key. Cannot be combined with prefix.
          schema: {type: string}
        - name: prefix
          in: query
          description: Watches the keys with this prefix, in all shards. Defaults to all keys.
          schema: {type: string}
        - name: snapshot
          in: query
          description: Whether to begin with the current values.
          schema: {type: boolean, default: false}
        - $ref: "#/components/parameters/LastEventIDQuery"
        - $ref: "#/components/parameters/LastEventID"
      responses:
        "200":
          description: >-
            Events of the types start, message (a Change), reset (discard the keys of a shard, or of all shards if it names
            none), synced (a shard's snapshot is complete) and end (an Error).
          content:
            text/event-stream:
              schema: {type: string}
        default:
          $ref: "#/components/responses/Error"
  /v1/streams/{tenant}/{namespace}/{stream}/read-token:
    post:
      operationId: readToken
      summary: Exchange the bearer token for one that can only read this stream
      security: [{bearer: []}]
      parameters:
        - $ref: "#/components/parameters/Tenant"
        - $ref: "#/components/parameters/Namespace"
        - $ref: "#/components/parameters/Stream"
        - name: ttl
          in: query
          description: Lifetime in seconds. The token never outlives the original.
          schema: {type: integer, minimum: 1, maximum: 86400, default: 3600}
      responses:
        "200":
          description: The read token.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ReadToken"}
        default:
          $ref: "#/components/responses/Error"
  /v1/websocket:
    get:
      operationId: openWebSocket
      summary: Open a WebSocket that carries many requests
      description: The token is sent in the first message. websocket.md describes the messages.
      security: []
      parameters:
        - {name: Sec-WebSocket-Protocol, in: header, required: true, schema: {type: string, enum: [felix.v1]}}
      responses:
        "101": {description: The connection is a WebSocket.}
        "400": {description: The request is not a WebSocket handshake with the subprotocol felix.v1.}
        "403": {description: The origin is not allowed.}
        "503": {description: The broker is shutting down.}
components:
  securitySchemes:
    bearer: {type: http, scheme: bearer, bearerFormat: JWT}
    query: {type: apiKey, in: query, name: access_token, description: A token that grants only read permissions.}
    cookie: {type: apiKey, in: cookie, name: felix_token, description: A token that grants only read permissions.}
  parameters:
    Tenant: {name: tenant, in: path, required: true, schema: {type: string}}
    Namespace: {name: namespace, in: path, required: true, schema: {type: string}}
    Stream: {name: stream, in: path, required: true, schema: {type: string}}
    Cache: {name: cache, in: path, required: true, schema: {type: string}}
    Key: {name: key, in: query, required: true, description: UTF-8 of at most 4096 bytes., schema: {type: string}}
    Since:
      name: since
      in: query
      description: Starts at the first record that was appended at or after this time. Cannot be combined with from.
      schema: {type: string, format: date-time}
    Last:
      name: last
      in: query
      description: Starts at this many last matching records of each shard, or of a single key. Cannot be combined with from or since.
      schema: {type: integer, minimum: 1, maximum: 10000}
    RecordKey:
      name: key
      in: query
      description: Selects the records with one of these keys.
      schema: {type: array, items: {type: string}}
    RecordKeyPrefix:
      name: key_prefix
      in: query
      description: Selects the records whose key starts with one of these prefixes.
      schema: {type: array, items: {type: string}}
    RecordKeyBase64:
      name: key_base64
      in: query
      description: Like key, in base64.
      schema: {type: array, items: {type: string}}
    RecordKeyPrefixBase64:
      name: key_prefix_base64
      in: query
      description: Like key_prefix, in base64.
      schema: {type: array, items: {type: string}}
    IfMatch:
      name: If-Match
      in: header
      description: Writes only if the key has this version.
      schema: {type: string, example: '"42"'}
    LastEventIDQuery:
      name: lastEventId
      in: query
      description: Like the Last-Event-ID header, which takes precedence.
      schema: {type: string}
    LastEventID:
      name: Last-Event-ID
      in: header
      description: Resumes after this event, instead of at the position that other parameters specify.
      schema: {type: string, example: "42,0,17@kqdmtbsh"}
  responses:
    Error:
      description: >-
        400, 405 or 415 for an invalid request, 401 for an invalid token, 403 for a missing permission, 404 for an unknown
        stream, cache or key, 412 for a failed condition, 413 for an oversized body or key, 416 for an offset out of range, 429 for a limit, 503 for a temporary failure,
        and 500 for a permanent failure or an unknown outcome.
      headers:
        Retry-After:
          description: Suggested delay in seconds.
          schema: {type: integer}
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Error"}
  schemas:
    ReadToken:
      type: object
      required: [access_token, expires_in]
      properties:
        access_token: {type: string}
        expires_in: {type: integer, description: Seconds until the token expires.}
    Receipt:
      type: object
      required: [shard, offset, count]
      properties:
        shard: {type: integer}
        offset: {type: integer, format: int64, description: Offset of the first record.}
        count: {type: integer, description: Number of records.}
        duplicate: {type: boolean, description: Present if nothing was stored because of Idempotency-Key. The offset is then that of the original.}
        records: {type: array, items: {$ref: "#/components/schemas/RecordReceipt"}, description: Present with format=batch.}
    RecordReceipt:
      type: object
      required: [shard, offset]
      properties:
        shard: {type: integer}
        offset: {type: integer, format: int64}
        duplicate: {type: boolean, description: Present if the record was not stored because of its id. The offset is then that of the original.}
    Page:
      type: object
      required: [records, next, end]
      properties:
        shard: {type: integer, description: The shard of next and end. Set only if the broker selected the shard for one key with last=1.}
        records: {type: array, items: {$ref: "#/components/schemas/Record"}}
        next: {type: integer, format: int64, description: Start of the following page.}
        end: {type: integer, format: int64, description: Committed mark of the shard.}
        horizon: {type: integer, format: int64, description: Omitted if 0. Continue with from=NEXT~HORIZON to detect expired tombstones.}
    Record:
      type: object
      description: The payload and the key each appear as text or as base64.
      required: [shard, offset]
      properties:
        shard: {type: integer}
        offset: {type: integer, format: int64}
        time: {type: string, format: date-time, description: Time at which the record was appended.}
        key: {type: string}
        key_base64: {type: string, format: byte}
        headers: {type: array, items: {$ref: "#/components/schemas/Header"}, description: "If a Kafka record has too many, a final header felix-headers-omitted counts the rest."}
        payload: {type: string}
        payload_base64: {type: string, format: byte}
        "null": {type: boolean, description: Set for a tombstone or another null value. The payload is then empty.}
        producer_time_ms: {type: integer, format: int64, description: Unix time that a Kafka producer gave the record.}
    Header:
      type: object
      required: [name]
      properties:
        name: {type: string}
        value: {type: string}
        value_base64: {type: string, format: byte}
        "null": {type: boolean, description: Set if a Kafka producer sent a null value.}
    Gap:
      type: object
      required: [shard, from, to]
      properties:
        shard: {type: integer}
        from: {type: integer, format: int64, description: First offset that is no longer retained.}
        to: {type: integer, format: int64, description: Offset at which delivery continues.}
        reason: {type: string, enum: [recreated, restored, truncated, purged], description: Set if the offsets were not simply removed.}
    PutResult:
      type: object
      required: [version]
      properties:
        version: {type: integer, format: int64}
    DeleteResult:
      type: object
      required: [deleted]
      properties:
        deleted: {type: boolean, description: Whether the key existed.}
    Change:
      type: object
      description: A put, whose value appears as text or as base64, or a delete.
      required: [shard, key, version]
      properties:
        shard: {type: integer}
        key: {type: string}
        version: {type: integer, format: int64, description: Offset of the change in its shard's log.}
        deleted: {type: boolean, description: Set if the key was deleted or has expired.}
        value: {type: string}
        value_base64: {type: string, format: byte}
        expires_at: {type: string, format: date-time}
    Error:
      type: object
      required: [code, message, retry]
      properties:
        code: {type: string, description: Error code of the native protocol., example: forbidden}
        message: {type: string, description: Explanation. Its wording can change.}
        retry: {type: string, enum: [retry, retry_after, redirect, outcome_unknown, fatal]}
        detail: {$ref: "#/components/schemas/Detail"}
    Detail:
      type: object
      properties:
        reason: {type: string, example: too_old}
        retry_after_ms: {type: integer, format: int64}
        available: {type: integer, format: int64, description: Nearest valid offset. Set with status 416.}
