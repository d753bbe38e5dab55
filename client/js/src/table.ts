import { BatchTimer } from "./batchtimer.js";
import type { Connection } from "./connection.js";
import type { Bytes } from "./encoding.js";
import { asError, clientError } from "./errors.js";
import { bindMembers } from "./proxy.js";
import { decodeLatest, type LatestEvent, type StreamRecord } from "./records.js";
import { rowKey, Rows, type TableChange } from "./rows.js";
import { type Decoder, type FollowOptions, type Owner, Subscription } from "./subscription.js";

/** A table at one moment. Later changes do not affect it. */
export interface TableSnapshot {
  /** Each key's current record. The map's identity changes only with its content. */
  readonly records: ReadonlyMap<string, StreamRecord>;
  readonly synced: boolean;
  /** The permanent error that ended the table. */
  readonly error: Error | undefined;
  /** The latest failure that the table is retrying. Undefined while the table is synced, and after it has ended. */
  readonly lastError: Error | undefined;
}

type TableEvent = LatestEvent | { type: "start" | "oldest" | "interrupted" | "suspect" | "failure"; data: unknown };
interface Start {
  shards?: number;
  /** The shards without which the response has started. Brokers before 0.6.0 do not report them. */
  unavailable?: number[];
}
type Listener = (changes: readonly TableChange[]) => void;

/** How long a table that resumes waits for all shards, before it shows the changes of those that are available. */
const PARTIAL_AFTER_MS = 2000;
/** A table stays synced for this long while it moves to an emptier broker. */
const HAND_OVER_GRACE_MS = 2000;
/** A table that is not synced reports a silence of this length, because the broker may be waiting for a shard. */
const STALLED_AFTER_MS = 5000;

const decode: Decoder<TableEvent> = (type, data) => {
  switch (type) {
    case "start":
      return decodeLatest(type, data) ?? { type, data };
    case "oldest":
    case "interrupted":
    case "suspect":
    case "failure":
      return { type, data };
    default:
      return decodeLatest(type, data);
  }
};

/**
 * A map of each key's current record. It resumes or rebuilds itself after a failure. Get one from `Stream.table`.
 * A key that is not UTF-8 appears as a string of lone surrogates, and its record's `keyBytes` has the exact bytes.
 */
export class Table implements Iterable<[string, StreamRecord]> {
  /** Resolves when the table is first synced. Rejects if it fails or is closed before that. */
  readonly ready: Promise<void>;
  readonly #subscription: Subscription<TableEvent>;
  readonly #maxBytes: number;
  readonly #rows = new Rows();
  readonly #listeners = new Set<Listener>();
  readonly #closer = new AbortController();
  #onReady!: () => void;
  #onEnd!: (error: Error) => void;
  readonly #batch = new BatchTimer(() => this.#publish());
  /** The state of the subscription. It is ahead of the visible state by up to one batch. Changes are hidden while it is `loading`. */
  #phase: "loading" | "partial" | "synced" | "ended" = "loading";
  /** The stream's shard count at the start of the latest request. */
  #shards: number | undefined;
  /** The value of #shards at the latest `synced`. Undefined during the first load and a rebuild. */
  #syncedShards: number | undefined;
  /** The next value of `lastError`. */
  #failure: Error | undefined;
  /** Whether the connection may be dead. If it responds after all, the subscription continues. */
  #suspect = false;
  #partialTimer: number | undefined;
  #stallTimer: number | undefined;
  /** Runs while the table is moving to another broker and still counts as synced. */
  #graceTimer: number | undefined;
  #synced = false;
  #error: Error | undefined;
  #lastError: Error | undefined;
  #records: ReadonlyMap<string, StreamRecord> | undefined;
  #snapshot: TableSnapshot | undefined;

  /** @internal */
  constructor(connection: Connection, path: string, { bufferBytes, signal }: FollowOptions, owner: Owner, maxBytes = 64 << 20) {
    if (!Number.isSafeInteger(maxBytes) || maxBytes < 1) {
      throw new RangeError("maxBytes must be a positive integer");
    }
    bindMembers(this, Table.prototype);
    this.#maxBytes = maxBytes;
    this.#subscription = new Subscription(connection, path, decode, { bufferBytes, signal }, owner);
    this.ready = new Promise((resolve, reject) => {
      this.#onReady = resolve;
      this.#onEnd = reject;
    });
    this.ready.catch(() => undefined); // `error` has the same error
    const { user } = connection;
    const untilClosed = { signal: this.#closer.signal };
    signal?.addEventListener("abort", () => this.close(), untilClosed);
    // This outlasts a failure, because a failed table still has the previous user's values.
    user.addEventListener("abort", () => this.#end(asError(user.reason), true), untilClosed);
    connection.watch({ onFailure: (error) => this.#noteFailure(error) }, this.#closer.signal);
    this.#watchForStall(true);
    void this.#follow();
  }

  /** Whether the table has the current values and follows their changes. It is false while loading, disconnected, rebuilding or ended. */
  get synced(): boolean {
    return this.#synced;
  }

  /** The permanent error that ended the table. Its last values remain, except after `user_changed` and `signed_out`. */
  get error(): Error | undefined {
    return this.#error;
  }

  /** The latest failure that the table is retrying. Undefined while the table is synced, and after it has ended. */
  get lastError(): Error | undefined {
    return this.#lastError;
  }

  get size(): number {
    return this.#rows.visible.size;
  }

  get(key: Bytes): StreamRecord | undefined {
    return this.#rows.visible.get(rowKey(key));
  }

  has(key: Bytes): boolean {
    return this.#rows.visible.has(rowKey(key));
  }

  [Symbol.iterator](): IterableIterator<[string, StreamRecord]> {
    return this.#rows.visible.entries();
  }

  /**
   * Calls the listener after each batch of changes, and when `synced`, `error` or `lastError` changes. Returns a function that removes it.
   * An exception from the listener goes to `console.error`.
   */
  readonly subscribe = (listener: (changes: readonly TableChange[]) => void): (() => void) => {
    if (typeof listener !== "function") {
      throw new TypeError("a table's listener must be a function");
    }
    const own: Listener = (changes) => listener(changes); // a function can be subscribed twice
    this.#listeners.add(own);
    return () => void this.#listeners.delete(own);
  };

  /** Returns the same object until the content, `synced`, `error` or `lastError` changes. */
  readonly getSnapshot = (): TableSnapshot => {
    this.#records ??= new Map(this.#rows.visible);
    return (this.#snapshot ??= Object.freeze({ records: this.#records, synced: this.#synced, error: this.#error, lastError: this.#lastError }));
  };

  /** Stops following the stream. The last values remain readable. */
  close(): void {
    this.#closer.abort();
    this.#end(this.#error);
  }

  async #follow(): Promise<void> {
    try {
      for await (const event of this.#subscription) {
        if (this.#phase === "ended") {
          return;
        }
        this.#apply(event);
        this.#batch.start(this.size);
      }
      if (this.#phase !== "ended") {
        this.close(); // the client was closed
      }
    } catch (error) {
      if (this.#phase !== "ended") {
        this.#end(asError(error));
      }
    }
  }

  #apply(event: TableEvent): void {
    switch (event.type) {
      case "record":
        this.#rows.stage(event);
        if (this.#rows.bytes > this.#maxBytes) {
          this.#rows.abandon();
          throw clientError("table_full", "fatal", `the table exceeds ${this.#maxBytes} bytes; select fewer keys or raise maxBytes`);
        }
        break;
      case "oldest":
        this.#rows.stageRemoval(event.data as Pick<StreamRecord, "shard" | "offset">);
        break;
      case "start":
        this.#start(event.data as Start);
        break;
      case "reset":
        this.#syncedShards = undefined;
        this.#expectLoad();
        this.#endGrace();
        this.#rows.stageClear();
        break;
      case "synced":
        this.#endGrace();
        this.#stopPartialTimer();
        this.#phase = "synced";
        this.#syncedShards = this.#shards;
        this.#failure = undefined;
        break;
      case "interrupted":
        this.#interrupt(event.data === true);
        this.#publish(); // outdated values must not count as synced for another batch
        break;
      case "suspect":
        this.#suspect = event.data === true;
        this.#publish();
        break;
      case "failure":
        this.#noteFailure(asError(event.data));
        break;
    }
  }

  #start({ shards, unavailable }: Start): void {
    this.#shards = shards;
    this.#expectLoad();
    if (unavailable) {
      this.#noteFailure(clientError("shard_unavailable", "retry", `the table is waiting for unavailable shards: ${unavailable.join(", ")}`));
    }
  }

  /**
   * Prepares for a load, whose records stay hidden until `synced`. Among them can be a key's value from before shards were
   * added, which a later record of the load replaces or deletes.
   *
   * An unavailable shard delays `synced` for as long as its outage lasts, and must not freeze the keys of the other shards.
   * If the table was synced with the same shards, no key has changed its shard, so a load that takes too long becomes visible.
   */
  #expectLoad(): void {
    const resumesSameShards = this.#syncedShards !== undefined && this.#syncedShards === this.#shards;
    if (!resumesSameShards) {
      this.#stopPartialTimer();
      this.#beginLoad();
    } else if (this.#phase === "loading") {
      this.#partialTimer ??= setTimeout(() => {
        this.#phase = "partial";
        this.#publish();
      }, PARTIAL_AFTER_MS);
    }
  }

  /** Hides further changes. It first publishes the earlier ones, so that they do not wait for the load. */
  #beginLoad(): void {
    if (this.#phase !== "loading") {
      this.#publish();
      this.#phase = "loading";
    }
  }

  #interrupt(handedOver: boolean): void {
    const wasSynced = this.#phase === "synced";
    if (wasSynced) {
      this.#beginLoad();
    }
    this.#suspect = false;
    if (!handedOver) {
      this.#endGrace();
    } else if (wasSynced) {
      this.#graceTimer = setTimeout(() => {
        this.#endGrace();
        this.#publish();
      }, HAND_OVER_GRACE_MS);
    }
  }

  /** Records a failure that the client retries. A repeated one does not notify the listeners again. */
  #noteFailure(error: Error): void {
    if (this.#phase !== "ended" && error.message !== this.#failure?.message) {
      this.#failure = error;
      this.#batch.start(this.size);
    }
  }

  /** Starts to measure a silence again, or stops. */
  #watchForStall(isWaiting: boolean): void {
    clearTimeout(this.#stallTimer);
    if (isWaiting && !this.#failure) {
      const message = `the table has received nothing for ${STALLED_AFTER_MS / 1000} s; the broker or one of the stream's shards may be unavailable`;
      this.#stallTimer = setTimeout(() => this.#noteFailure(this.#failure ?? clientError("timeout", "retry", message)), STALLED_AFTER_MS);
    }
  }

  #endGrace(): void {
    clearTimeout(this.#graceTimer);
    this.#graceTimer = undefined;
  }

  #stopPartialTimer(): void {
    clearTimeout(this.#partialTimer);
    this.#partialTimer = undefined;
  }

  #end(error: Error | undefined, clear = false): void {
    if (clear) {
      this.#rows.stageClear();
    } else if (this.#phase === "loading") {
      this.#rows.abandon();
    }
    this.#endGrace();
    this.#stopPartialTimer();
    this.#phase = "ended";
    this.#failure = undefined;
    this.#subscription.close();
    this.#onEnd(error ?? clientError("closed", "fatal", "the table is closed"));
    this.#publish(error);
  }

  /** Makes a batch visible, and notifies the listeners. A load becomes visible only as a whole. */
  #publish(error?: Error): void {
    this.#batch.stop();
    const changes = this.#phase === "loading" ? [] : this.#rows.commit();
    const isLive = this.#phase === "synced" && !this.#suspect;
    const synced = isLive || this.#graceTimer !== undefined;
    this.#watchForStall(this.#phase === "loading" || this.#phase === "partial");
    const lastError = synced ? undefined : this.#failure;
    const sameStatus = synced === this.#synced && error === this.#error && lastError === this.#lastError;
    if (changes.length > 0) {
      this.#records = undefined;
    } else if (sameStatus) {
      return;
    }
    this.#synced = synced;
    this.#error = error;
    this.#lastError = lastError;
    this.#snapshot = undefined;
    if (synced) {
      this.#onReady();
    }
    if (this.#phase !== "ended") {
      this.#batch.start(this.size); // before the listeners run, so that it measures them
    }
    // Listeners run later, so that they can use the client even if it is in the middle of changing its user.
    for (const listener of this.#listeners) {
      Promise.resolve().then(() => this.#listeners.has(listener) && listener(changes)).catch(console.error);
    }
  }
}
