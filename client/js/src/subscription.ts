import type { Connection } from "./connection.js";
import { parseExact } from "./encoding.js";
import { asError, clientError, type ErrorBody, explainUnsupported, FelixError, isTransient } from "./errors.js";
import { EventParser } from "./events.js";
import { bindMembers } from "./proxy.js";
import type { Socket } from "./socket.js";
import { NOT_A_TOKEN } from "./token.js";
import { backoff, Condition, until } from "./wait.js";

export interface FollowOptions {
  /** A saved `position` of an equal subscription. It overrides the other start options. Null means that none is saved. */
  after?: string | null | undefined;
  /** Bytes that the broker may send ahead of the application. Defaults to 262,144. */
  bufferBytes?: number | undefined;
  /** Closes the subscription when it aborts. */
  signal?: AbortSignal | undefined;
}

/**
 * @internal Converts an event's type and data. It returns undefined to skip the event, or an error to end the subscription.
 * It also receives the type `interrupted` after the last event of each request, whose data is whether that was a hand-over.
 * The decoder of a table receives the type `suspect`, whose data is whether the socket may be dead, and the type `failure`,
 * whose data is an error of the request that the subscription retries.
 */
export type Decoder<T> = (type: string, data: unknown) => T | FelixError | undefined;

/** @internal The owner of a subscription. A store is the table of `Stream.tableStore`. */
export type Owner = "application" | "table" | "store";

/** An entry takes effect when the application has consumed the values up to and including its own. */
interface Entry<T> {
  value?: T | undefined;
  position?: string | undefined;
  returnCredit?: () => void;
}

/** Codes and reasons that end a started subscription without a fault of its shards. */
const ROUTINE_ENDS = ["disconnected", "draining", "unauthenticated", "lagged", "recreated", "reset"];

/** Events of a stream or cache. It resumes after failures, and iteration throws only errors that a retry cannot fix. */
export class Subscription<T> implements AsyncIterableIterator<T> {
  /** Resolves once the broker has fixed the start position. Rejects if the subscription ends before that. */
  readonly ready: Promise<void>;
  readonly #connection: Connection;
  readonly #user: AbortSignal;
  readonly #path: string;
  readonly #decode: Decoder<T>;
  readonly #isTable: boolean;
  readonly #window: number;
  readonly #controller = new AbortController();
  readonly #changed = new Condition();
  /** Credit limits its size. Its first entry always has a value. */
  #queue: Entry<T>[] = [];
  #position: string | undefined;
  #onStart!: () => void;
  #starts = 0;
  #ended = false;
  #error: Error | undefined;

  /** @internal */
  constructor(connection: Connection, path: string, decode: Decoder<T>, { after, bufferBytes = 262_144, signal }: FollowOptions, owner: Owner = "application") {
    if (!Number.isInteger(bufferBytes) || bufferBytes < 1 || bufferBytes > 2 ** 30) {
      throw new RangeError("bufferBytes must be an integer from 1 to 1,073,741,824");
    }
    if (typeof (after ?? "") !== "string") {
      throw new TypeError("after must be a subscription's position, null or undefined");
    }
    bindMembers(this, Subscription.prototype);
    this.#connection = connection;
    this.#user = connection.user;
    this.#path = path;
    this.#decode = decode;
    this.#isTable = owner !== "application";
    this.#window = bufferBytes;
    this.#position = after ?? undefined;
    const close = () => this.close();
    signal?.addEventListener("abort", close);
    if (signal?.aborted) {
      close();
    }
    // Programs wait for a table's `ready` or `error` to learn of a rejected token, but nothing would reopen a store.
    // A table that has started outlasts a login page, which a proxy can send while the application's backend restarts.
    const outlasts = ({ reason }: FelixError) => owner === "store" || (owner === "table" && this.#starts > 0 && reason === NOT_A_TOKEN);
    this.ready = new Promise((resolve, reject) => {
      this.#onStart = resolve;
      connection.run(this.#controller, () => this.#follow(), { outlasts }).catch((thrown: unknown) => {
        const error = explainUnsupported(asError(thrown));
        signal?.removeEventListener("abort", close);
        reject(error);
        if (error instanceof FelixError && error.code === "closed") {
          close();
        } else if (!this.#ended) {
          this.#error = error;
          this.#ended = true;
          this.#changed.notify();
        }
      });
    });
    this.ready.catch(() => undefined); // iteration reports the same error
  }

  /** The position after the last event that iteration returned. Pass it as `after` to continue there. */
  get position(): string | undefined {
    return this.#position;
  }

  /** Ends the subscription and its iteration, and discards buffered events. Leaving a `for await` loop does the same. */
  close(): void {
    this.#controller.abort(clientError("closed", "fatal", "the subscription is closed"));
    this.#queue = [];
    this.#error = undefined;
    this.#ended = true;
    this.#changed.notify();
  }

  async next(): Promise<IteratorResult<T, undefined>> {
    while (this.#queue.length === 0 && !this.#ended) {
      await this.#changed.wait();
    }
    // A subscription that has already failed can still have buffered events.
    if (this.#user.aborted && this.#queue.length > 0) {
      this.#queue = [];
      this.#error = asError(this.#user.reason);
      this.#ended = true;
    }
    const value = this.#queue[0]?.value;
    if (value !== undefined) {
      do {
        this.#apply(this.#queue.shift());
      } while (this.#queue[0] && this.#queue[0].value === undefined);
      this.#changed.notify();
      return { value, done: false };
    }
    if (this.#error) {
      throw this.#error;
    }
    return { value: undefined, done: true };
  }

  return(): Promise<IteratorResult<T, undefined>> {
    this.close();
    return this.next();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  #apply(entry: Entry<T> | undefined): void {
    this.#position = entry?.position ?? this.#position;
    entry?.returnCredit?.();
  }

  #enqueue(entry: Entry<T>): void {
    if (entry.value === undefined && this.#queue.length === 0) {
      this.#apply(entry);
    } else {
      this.#queue.push(entry);
    }
  }

  /** Queues an event, and reports whether the subscription continues. */
  #accept(type: string, data: unknown, position?: string): boolean {
    const value = data === undefined ? undefined : this.#decode(type, data);
    if (value instanceof FelixError) {
      this.#controller.abort(value);
      return false;
    }
    this.#enqueue({ value, position });
    return true;
  }

  /** Subscribes and resumes until the subscription is closed or fails permanently. */
  async #follow(): Promise<never> {
    const { signal } = this.#controller;
    let renewed = false;
    for (let failures = 0; ; failures++) {
      // With an empty queue, the position is that of the last complete event, and the whole window is free.
      while (this.#queue.length > 0) {
        await this.#changed.wait(signal);
      }
      const socket = await this.#connection.socket(signal, true);
      const starts = this.#starts;
      const renewalsBefore: number | undefined = renewed ? undefined : this.#connection.renewals;
      renewed = false;
      let retryAfterMs;
      try {
        await this.#receive(socket, signal);
      } catch (error) {
        // A feed that had started was refused under the latest token, so no earlier renewal helps it.
        const renewals: number | undefined = this.#starts > starts ? this.#connection.renewals : renewalsBefore;
        if (this.#connection.canRenew(error, renewals)) {
          if (renewalsBefore === undefined) {
            await this.#connection.pause(backoff(failures), signal); // the previous request was forbidden too
          }
          await this.#connection.renewAfter(renewals, signal);
          renewed = true;
          continue;
        }
        if (!(error instanceof FelixError) || !this.#retries(error)) {
          throw error;
        }
        this.#connection.observe(socket, error);
        retryAfterMs = error.retryAfterMs;
        // A subscription to several shards starts without an unavailable one, and later ends with that shard's error.
        if (this.#starts > starts ? !ROUTINE_ENDS.some((end) => end === error.code || end === error.reason) : error.status !== undefined) {
          this.#report(error);
        }
      }
      if (this.#starts > starts) {
        failures = 0;
      }
      // A new connection has its own backoff.
      if (!socket.closed.aborted) {
        await this.#connection.pause(backoff(failures, retryAfterMs), signal);
      }
    }
  }

  #report(error: FelixError): void {
    this.#connection.report(error);
    if (this.#isTable) {
      this.#accept("failure", error);
      this.#changed.notify();
    }
  }

  #retries(error: FelixError): boolean {
    // A missing stream is probably a mistake at first. Later, the stream may be in the middle of a recreation.
    return error.code === "not_found" ? this.#starts > 0 && (this.#isTable || isTransient(error)) : isTransient(error);
  }

  /** Queues the events of one request, until the request ends. */
  async #receive(socket: Socket, signal: AbortSignal): Promise<void> {
    const parser = new EventParser();
    let failure: FelixError | undefined;
    let consumed = 0;
    const request = { op: "GET", path: this.#path, credit: this.#window, headers: { "Last-Event-ID": this.#position } } as const;
    const call = socket.start(request, (chunk) => {
      if (signal.aborted) {
        return;
      }
      for (const { event = "message", data, id } of parser.push(chunk)) {
        if (!this.#accept(event, data ? parseExact(data) : undefined, id)) {
          return;
        }
        if (event === "start") {
          this.#starts++;
          this.#onStart();
        } else if (event === "end") {
          failure = new FelixError(parseExact(data ?? "") as ErrorBody);
        }
      }
      const size = chunk.length;
      const returnCredit = () => {
        if ((consumed += size) >= this.#window / 2) {
          call.addCredit(consumed);
          consumed = 0;
        }
      };
      this.#enqueue({ returnCredit });
      this.#changed.notify();
    });
    const watcher = (suspect: boolean) => {
      this.#accept("suspect", suspect);
      this.#changed.notify();
    };
    if (this.#isTable) {
      socket.watchers.add(watcher);
    }
    try {
      await until(call.ended, signal);
    } finally {
      socket.watchers.delete(watcher);
      call.cancel();
      if (!signal.aborted) {
        this.#accept("interrupted", failure?.reason === "handed_over");
        this.#changed.notify();
      }
    }
    if (failure) {
      throw failure;
    }
  }
}
