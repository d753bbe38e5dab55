import type { Connection } from "./connection.js";
import { type Bytes, keyBytes, parseExact, percentEncode, query, toBytes, toText } from "./encoding.js";
import { FelixError } from "./errors.js";
import { checkOptions, FOLLOW_OPTIONS } from "./options.js";
import { bindMembers } from "./proxy.js";
import type { Publisher } from "./publisher.js";
import { decodeEvent, decodeLatest, decodeRecord, decodeWithSynced, type Gap, type LatestEvent, type StreamEvent, type StreamRecord, type Synced } from "./records.js";
import type { Requester } from "./requests.js";
import { emptyStore, tableStore, type TableStore } from "./store.js";
import { type FollowOptions, type Owner, Subscription } from "./subscription.js";
import { Table } from "./table.js";
import type { Receipt } from "./types.js";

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

export interface LatestOptions extends SubscribeOptions {
  /**
   * Omits the records that a later record of the same key has replaced, and adds the events `synced` and `reset`.
   * `from` then defaults to `earliest`, and `bufferBytes` to 16,384.
   */
  latestPerKey: boolean;
  /** The minimum milliseconds between two rounds of changes, up to an hour. Defaults to 0. */
  interval?: number | undefined;
  /** Not allowed, because a start at the last records would omit keys. */
  last?: undefined;
}

export interface SyncedOptions extends SubscribeOptions {
  /** Adds the event `synced`, which marks the end of the history. Older brokers do not send it. */
  synced: boolean;
}

export interface TableOptions extends KeyFilter {
  /** The minimum milliseconds between two rounds of changes, up to an hour. Defaults to 0. */
  interval?: number | undefined;
  /** Deletes a key a few seconds after retention has removed its last record, so that the table equals a new one. */
  followRetention?: boolean | undefined;
  /** The size at which the table fails. Each key counts as its record's bytes plus 512. Defaults to 64 MiB. */
  maxBytes?: number | undefined;
  /** Bytes that the broker may send ahead of the table. Defaults to 65,536. */
  bufferBytes?: number | undefined;
  /** Closes the table when it aborts. */
  signal?: AbortSignal | undefined;
}

export interface TableStoreOptions extends Omit<TableOptions, "signal"> {
  /**
   * The signed-in user, as in the subject of their tokens. The store never has rows that were read with another user's token.
   * If the option is present but null or undefined, the user is signed out and the store is empty.
   */
  user?: string | null | undefined;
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

type AnyOptions = Partial<Omit<LatestOptions, "last"> & SyncedOptions & Pick<TableOptions, "followRetention">>;

/** The broker cannot replace a record that it has sent, so a slow loop's values are as old as its buffer is long. */
const LATEST_BUFFER_BYTES = 16_384;
/** A table never leaves events in its buffer, and loads faster with more credit. */
const TABLE_BUFFER_BYTES = 65_536;
const TABLE_OPTIONS = "key keyPrefix interval followRetention maxBytes bufferBytes";
const MAX_INTERVAL_MS = 3_600_000;

/** Validates a subscription's options, and returns its query string. */
function eventsQuery({ key, keyPrefix, shard, from, since, last, latestPerKey, interval, followRetention }: AnyOptions): string {
  if ((key ?? keyPrefix) !== undefined && [key ?? [], keyPrefix ?? []].flat().length === 0) {
    throw new RangeError("the key filter is empty; omit key and keyPrefix to receive all records");
  }
  if (interval !== undefined && !latestPerKey) {
    throw new TypeError("interval requires latestPerKey");
  }
  if (interval !== undefined && !(Number.isInteger(interval) && interval >= 0 && interval <= MAX_INTERVAL_MS)) {
    throw new RangeError("interval must be an integer from 0 to 3,600,000 milliseconds");
  }
  const start = { from: from?.toString(), since: since?.toISOString(), last: last?.toString() };
  const rounds = { latest_per_key: latestPerKey ? "true" : undefined, interval: interval ? `${interval}ms` : undefined };
  return query({ format: "json", key, key_prefix: keyPrefix, shard: shard?.toString(), ...start, ...rounds, follow_retention: followRetention ? "true" : undefined });
}

/** Unlike crypto.randomUUID, this also works in pages that were loaded without TLS. */
function randomId(): string {
  return btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(18))));
}

/** A stream. Get one from `Client.stream`. */
export class Stream {
  readonly #connection: Connection;
  readonly #requester: Requester;
  readonly #publisher: Publisher;
  readonly #path: string;

  /** @internal */
  constructor(connection: Connection, requester: Requester, publisher: Publisher, path: string) {
    bindMembers(this, Stream.prototype);
    this.#connection = connection;
    this.#requester = requester;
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

  /** Starts a subscription that delivers each key's current record, and then its latest changes. */
  subscribe(options: LatestOptions & { latestPerKey: true }): Subscription<LatestEvent>;
  /** Starts a subscription that reports gaps if `latestPerKey` is false. */
  subscribe(options: LatestOptions): Subscription<LatestEvent | Gap>;
  /** Starts a subscription that also marks the end of the history. */
  subscribe(options: SyncedOptions): Subscription<StreamEvent | Synced>;
  /** Starts a subscription that delivers each matching record once, or reports a gap. */
  subscribe(options?: SubscribeOptions): Subscription<StreamEvent>;
  subscribe(options: AnyOptions = {}): Subscription<LatestEvent | Gap> {
    checkOptions(options, `key keyPrefix shard from since last latestPerKey interval synced ${FOLLOW_OPTIONS}`);
    const path = `${this.#path}/events${eventsQuery(options)}`;
    if (options.latestPerKey) {
      return new Subscription(this.#connection, path, decodeLatest, { ...options, bufferBytes: options.bufferBytes ?? LATEST_BUFFER_BYTES });
    }
    return new Subscription(this.#connection, path, options.synced ? decodeWithSynced : decodeEvent, options);
  }

  /** Opens a map of each matching key's current record, which follows the stream until it is closed. */
  table(options: TableOptions = {}): Table {
    checkOptions(options, `${TABLE_OPTIONS} signal`);
    return this.#openTable(options, "table");
  }

  /**
   * Returns a table for a user interface, without contacting the broker. It opens with its first listener and closes after
   * its last. Stores with equal options share one table, which reopens when the client has a new user.
   */
  tableStore(options: TableStoreOptions = {}): TableStore {
    checkOptions(options, `${TABLE_OPTIONS} user`);
    const { user, ...rest } = options;
    if (typeof (user ?? "") !== "string") {
      throw new TypeError("user must be the subject of the user's tokens as a string, or null");
    }
    if ("user" in options && !user) {
      return emptyStore;
    }
    const { key, keyPrefix, ...settings } = rest;
    const given = Object.entries(settings).filter(([, value]) => value !== undefined);
    const selection = `${this.#path}${eventsQuery({ key, keyPrefix })} ${given.sort().join()}`;
    return tableStore(this.#connection, user ?? undefined, selection, () => this.#openTable(rest, "store"));
  }

  #openTable(options: TableOptions, owner: Owner): Table {
    const { maxBytes, bufferBytes = TABLE_BUFFER_BYTES, signal } = options;
    return new Table(this.#connection, `${this.#path}/events${eventsQuery({ ...options, latestPerKey: true })}`, { bufferBytes, signal }, owner, maxBytes);
  }

  /** Returns a key's current record, or undefined if the key is absent or deleted. */
  async value(key: Bytes): Promise<StreamRecord | undefined> {
    const path = `${this.#path}/value${query({ format: "json", key: keyBytes(key) })}`;
    try {
      const { body } = await this.#requester.send({ op: "GET", path }, path);
      return decodeRecord(parseExact(toText(body)));
    } catch (error) {
      if (error instanceof FelixError && error.reason === "key_not_found") {
        return undefined;
      }
      throw error;
    }
  }
}
