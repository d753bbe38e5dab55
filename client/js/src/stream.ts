import type { Connection } from "./connection.js";
import { type Bytes, type Content, contentOf, percentEncode, query, toBytes } from "./encoding.js";
import { checkOptions, FOLLOW_OPTIONS } from "./options.js";
import type { Publisher } from "./publisher.js";
import { type FollowOptions, Subscription } from "./subscription.js";
import type { Receipt } from "./types.js";

export interface StreamRecord {
  type: "record";
  shard: number;
  offset: bigint;
  /** When the broker appended the record. */
  time: Date | undefined;
  /** The key decoded as UTF-8. `keyBytes` has the exact bytes. */
  key: string | undefined;
  keyBytes: Uint8Array | undefined;
  headers: [name: string, value: Content][];
  payload: Content;
  /** Set if the record deletes its key. The payload is then empty. */
  tombstone?: true;
}

/** The shard's records from offset `from` up to but excluding `to` are lost. With a key filter, none of them may have matched. */
export interface Gap {
  type: "gap";
  shard: number;
  from: bigint;
  to: bigint;
  /** `recreated`, `restored` or `truncated` if the log itself changed. Then `to` can be below `from`. `purged` if later tombstones may have expired. */
  reason?: string;
}

export type StreamEvent = StreamRecord | Gap;

/** Selects the records that match any key or prefix. Without either, all records match. */
export interface KeyFilter {
  key?: Bytes | readonly Bytes[] | undefined;
  keyPrefix?: Bytes | readonly Bytes[] | undefined;
}

export interface SubscribeOptions extends KeyFilter, FollowOptions {
  /** Defaults to all shards, including those added later. */
  shard?: number | undefined;
  /** Defaults to `latest`. An offset applies to `shard`, or else to shard 0. */
  from?: "earliest" | "latest" | bigint | undefined;
  /** Starts at the first record that was appended at or after this time. */
  since?: Date | undefined;
  /** Starts at the last records of a single key, or else at each shard's last matching records. */
  last?: number | undefined;
}

export interface PublishOptions {
  /** Selects the shard, and is stored with the record. */
  key?: Bytes | undefined;
  headers?: Record<string, Bytes> | [name: string, value: Bytes][] | undefined;
  /** The message ID. Defaults to a random one. With null, the record has none and is not retried after an unknown outcome. */
  id?: string | null | undefined;
  /** Deletes `key` from a compacted stream. The payload must be empty. */
  tombstone?: boolean | undefined;
  /** Fails the publish with the code `aborted`. The error has the class `outcome_unknown` if the record may be stored. */
  signal?: AbortSignal | undefined;
}

interface RecordBody {
  shard: number;
  offset: bigint;
  time?: string;
  key?: string;
  key_base64?: string;
  headers?: { name: string; value?: string; value_base64?: string }[];
  payload?: string;
  payload_base64?: string;
  null?: boolean;
}

function decode(type: string, data: unknown): StreamEvent | undefined {
  if (type !== "message") {
    return type === "gap" ? { ...(data as Gap), type } : undefined;
  }
  const body = data as RecordBody;
  const key = (body.key ?? body.key_base64) === undefined ? undefined : contentOf(body.key, body.key_base64);
  return {
    type: "record",
    shard: body.shard,
    offset: body.offset,
    time: body.time ? new Date(body.time) : undefined,
    key: key?.text(),
    keyBytes: key?.bytes(),
    headers: (body.headers ?? []).map((header) => [header.name, contentOf(header.value, header.value_base64)]),
    payload: contentOf(body.payload, body.payload_base64),
    ...(key && body.null ? { tombstone: true } : {}),
  };
}

/** Unlike crypto.randomUUID, this also works in pages that were loaded without TLS. */
function randomId(): string {
  return btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(18))));
}

/** A stream. Get one from `Client.stream`. */
export class Stream {
  readonly #connection: Connection;
  readonly #publisher: Publisher;
  readonly #path: string;

  /** @internal */
  constructor(connection: Connection, publisher: Publisher, path: string) {
    this.#connection = connection;
    this.#publisher = publisher;
    this.#path = path;
  }

  /**
   * Publishes a record and resolves after its commit. Publishes with the same key are batched and keep their order.
   * Retries store no duplicate.
   */
  async publish(payload: Bytes, options: PublishOptions = {}): Promise<Receipt> {
    checkOptions(options, "key headers id tombstone signal");
    const { key, headers = [], id = randomId(), tombstone = false, signal } = options;
    if (id !== null && typeof id !== "string") {
      throw new TypeError("id must be a string or null");
    }
    const pairs = (Array.isArray(headers) ? headers : Object.entries(headers)).map((pair) => pair.map(percentEncode).join("="));
    return this.#publisher.publish(this.#path, key, { payload: toBytes(payload), id: id ?? undefined, headers: pairs.join(",") || undefined, tombstone }, signal);
  }

  /** Starts a subscription that delivers each matching record once, or reports a gap. */
  subscribe(options: SubscribeOptions = {}): Subscription<StreamEvent> {
    checkOptions(options, `key keyPrefix shard from since last ${FOLLOW_OPTIONS}`);
    const { key, keyPrefix, shard, from, since, last } = options;
    if ((key ?? keyPrefix) !== undefined && [key ?? [], keyPrefix ?? []].flat().length === 0) {
      throw new RangeError("the key filter is empty; omit key and keyPrefix to receive all records");
    }
    const start = { from: from?.toString(), since: since?.toISOString(), last: last?.toString() };
    const parameters = query({ format: "json", key, key_prefix: keyPrefix, shard: shard?.toString(), ...start });
    return new Subscription(this.#connection, `${this.#path}/events${parameters}`, decode, options);
  }
}
