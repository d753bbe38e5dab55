import { canShareBatch, type OutgoingRecord, parseReceipts, publishRequest } from "./batch.js";
import type { Connection } from "./connection.js";
import { asError, clientError, FelixError } from "./errors.js";
import { isRetryable, type Operation } from "./requests.js";
import type { Call, Socket } from "./socket.js";
import type { Receipt } from "./types.js";
import { backoff, Condition, until } from "./wait.js";

const MAX_BATCH_RECORDS = 1024;
/** A larger record is sent alone. */
const MAX_BATCH_BYTES = 256 << 10;
const MAX_BATCHES_IN_FLIGHT = 8;

interface Entry extends OutgoingRecord {
  /** The number of records that were added to the queue before this one. */
  index: number;
  size: number;
  operation: Operation;
  /** The shard count of an attempt that may have been applied. Retries repeat it, so that the same shard deduplicates them. */
  pinned?: number | undefined;
  /** Ends the publish and removes it from the queue. Only the first call counts. */
  settle(result: Receipt | Error): void;
}

interface Batch {
  entries: Entry[];
  shards: number | undefined;
  socket: Socket;
  call: Call;
  sentAt: number;
  error?: FelixError;
}

/** Reports whether an error can be due to one record or to the batch's size, so that a part of the batch may succeed. */
function isPartial({ code, reason }: FelixError): boolean {
  return ["invalid_request", "limit_exceeded", "overloaded"].includes(code) && reason !== "message_id";
}

/**
 * @internal Publishes the records of one key in order.
 *
 * Each batch names the previous one in `after`, so the broker starts it only when that one is committed. After a failure,
 * the queue starts again at its oldest record, and message IDs remove the repeats.
 */
export class PublishQueue {
  readonly #connection: Connection;
  readonly #path: string;
  readonly #timeoutMs: number;
  readonly #shardCount: (() => Promise<number>) | undefined;
  /** The pending publishes, oldest first. Those in flight precede the others. */
  readonly #entries = new Set<Entry>();
  readonly #changed = new Condition();
  readonly #emptied = new AbortController();
  /** The unacknowledged batches, oldest first. All use one socket. */
  #batches: Batch[] = [];
  /** Halves after a rejected batch, which isolates a bad record, and doubles after a success. */
  #maxRecords = MAX_BATCH_RECORDS;
  #failures = 0;
  #added = 0;

  /** shardCount is undefined for records without a key. The queue must not be used after it has called onEmpty. */
  constructor(connection: Connection, path: string, timeoutMs: number, shardCount: (() => Promise<number>) | undefined, onEmpty: () => void) {
    this.#connection = connection;
    this.#path = path;
    this.#timeoutMs = timeoutMs;
    this.#shardCount = shardCount;
    this.#emptied.signal.addEventListener("abort", onEmpty);
    queueMicrotask(() => void this.#run());
  }

  add(record: OutgoingRecord, size: number, operation: Operation): Promise<Receipt> {
    return new Promise((resolve, reject) => {
      const settle = (result: Receipt | Error) => {
        this.#entries.delete(entry);
        if (this.#entries.size === 0) {
          this.#emptied.abort();
        }
        this.#changed.notify();
        return result instanceof Error ? reject(result) : resolve(result);
      };
      const entry = { ...record, index: this.#added++, size, operation, settle };
      operation.signal.addEventListener("abort", () => settle(asError(operation.signal.reason)));
      this.#entries.add(entry);
      this.#changed.notify();
    });
  }

  async #run(): Promise<void> {
    const { signal } = this.#emptied;
    try {
      for (;;) {
        signal.throwIfAborted();
        const [oldest] = this.#batches;
        if (oldest?.error) {
          await this.#recover(oldest, oldest.error, signal);
        } else if (oldest && Date.now() - oldest.sentAt >= this.#timeoutMs) {
          oldest.error = clientError("timeout", "outcome_unknown", "no response");
        } else {
          const [next] = this.#hasCapacity() ? this.#unsent() : [];
          await (next ? this.#sendFrom(next, signal) : this.#changed.wait(signal));
        }
      }
    } catch (error) {
      this.#entries.forEach((entry) => entry.settle(asError(error)));
      this.#batches.forEach(({ call }) => call.cancel());
    }
  }

  *#unsent(): Generator<Entry> {
    for (const entry of this.#entries) {
      if (!entry.operation.inFlight) {
        yield entry;
      }
    }
  }

  #hasCapacity(): boolean {
    const batches = this.#batches;
    const healthy = this.#failures === 0 && !batches.some(({ error }) => error);
    return !batches[0] || (healthy && batches.length < MAX_BATCHES_IN_FLIGHT && batches[0].socket.canPipeline);
  }

  /** Sends the batch that starts with `first`, unless the queue changes while it waits for a socket and the shard count. */
  async #sendFrom(first: Entry, signal: AbortSignal): Promise<void> {
    let shards = first.pinned;
    if (this.#shardCount && first.id !== undefined && !shards) {
      await this.#connection.socket(signal); // so that the count does not age during an outage
      const added = this.#added;
      try {
        shards = await until(this.#shardCount(), signal);
      } catch (error) {
        // The lookup is shared, so its time can end before that of the records.
        if (!(error instanceof FelixError && error.code === "timeout")) {
          [...this.#unsent()].forEach((entry) => entry.index < added && entry.settle(asError(error)));
        }
        return;
      }
    }
    const socket = await this.#connection.socket(signal);
    if (!this.#entries.has(first) || !this.#hasCapacity()) {
      return;
    }
    if (this.#batches.some((batch) => batch.socket !== socket)) {
      return this.#changed.wait(signal); // `after` cannot refer to another connection
    }
    this.#send(socket, this.#nextBatch(first, socket.features.includes("batch") ? this.#maxRecords : 1), shards);
  }

  #nextBatch(first: Entry, maxRecords: number): Entry[] {
    const entries = [];
    let bytes = 0;
    for (const entry of this.#unsent()) {
      bytes += entry.size;
      if (entry !== first && (entries.length >= maxRecords || bytes > MAX_BATCH_BYTES || entry.pinned !== first.pinned || !canShareBatch(first, entry))) {
        break;
      }
      entries.push(entry);
    }
    return entries;
  }

  #send(socket: Socket, entries: Entry[], shards: number | undefined): void {
    const request = publishRequest(shards ? `${this.#path}&shards=${shards}` : this.#path, entries);
    const call = socket.start({ ...request, after: this.#batches.at(-1)?.call.id });
    const batch: Batch = { entries, shards, socket, call, sentAt: Date.now() };
    this.#batches.push(batch);
    entries.forEach(({ operation }) => (operation.inFlight = true));
    call.ended
      .then(({ body }) => {
        parseReceipts(body, entries.length).forEach((receipt, i) => entries[i]?.settle(receipt));
        this.#batches = this.#batches.filter((other) => other !== batch);
        this.#maxRecords = Math.min(2 * this.#maxRecords, MAX_BATCH_RECORDS);
        this.#failures = 0;
      })
      .catch((error: unknown) => {
        batch.error = error instanceof FelixError ? error : clientError("internal", "outcome_unknown", `invalid response: ${String(error)}`);
        this.#changed.notify();
      });
  }

  /** Returns the records in flight to the queue, except those that may be stored and have no ID. */
  #recall(cause: FelixError): void {
    let started = true;
    for (const { entries, shards, call, error = cause } of this.#batches.splice(0)) {
      const unknown: boolean = started && error.retry === "outcome_unknown";
      // The broker does not start the successor of a batch that it has failed or never received.
      started = unknown && error.status === undefined;
      call.cancel();
      for (const entry of entries) {
        entry.operation.inFlight = false;
        if (unknown) {
          entry.operation.possiblyApplied = true;
          entry.pinned = shards;
          if (entry.id === undefined) {
            entry.settle(error);
          }
        }
      }
    }
  }

  /** Handles the failure of the oldest batch, and returns when the queue may send again. */
  async #recover({ entries, socket }: Batch, error: FelixError, signal: AbortSignal): Promise<void> {
    const connection = this.#connection;
    const failures = this.#failures++;
    const split = entries.length > 1 && isPartial(error);
    this.#recall(error);
    connection.observe(socket, error);
    if (split) {
      this.#maxRecords = entries.length >> 1;
    }
    if (isRetryable(error)) {
      this.#entries.forEach(({ operation }) => (operation.lastError = error));
      // A new connection has its own backoff.
      if (!socket.closed.aborted) {
        await connection.pause(backoff(failures, error.retryAfterMs), signal);
      }
      return;
    }
    this.#failures = 1; // stops pipelining without lengthening the backoff
    let renewals;
    for (const entry of split ? [] : entries) {
      const { operation } = entry;
      operation.lastError = error;
      if (connection.canRenew(error, operation.renewals)) {
        renewals = operation.renewals;
        operation.renewals = undefined;
      } else {
        entry.settle(error);
      }
    }
    if (renewals !== undefined) {
      await connection.renewAfter(renewals, signal);
    }
  }
}
