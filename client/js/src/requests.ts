import type { Connection } from "./connection.js";
import { concat, toText } from "./encoding.js";
import { asError, clientError, FelixError, isTransient } from "./errors.js";
import { type ShardCount, ShardCounts } from "./shards.js";
import type { End, Request } from "./socket.js";
import { backoff, sleep, until } from "./wait.js";

/** @internal */
export interface Response extends End {
  body: Uint8Array;
}

interface PinnedRequest extends Request {
  /** The path of a stream. If set, the request gets its shard count, and keeps it once an attempt may have been applied. */
  pin?: string | undefined;
}

const MAX_PENDING_BYTES = 32 << 20;
/** The approximate memory of a pending request without its body. */
const REQUEST_BYTES = 512;

/** @internal Sends requests that have one response, and retries them until their timeout. */
export class Requester {
  readonly #connection: Connection;
  readonly #timeoutMs: number;
  /** For each key with pending requests, a promise that resolves when all have finished. */
  readonly #tails = new Map<string, Promise<unknown>>();
  readonly #shardCounts = new ShardCounts(async (stream) => {
    const controller = new AbortController();
    const { body } = await this.#connection.run(controller, () => this.#retry({ op: "GET", path: `${stream}/shards` }, true, Promise.resolve(), controller));
    return JSON.parse(toText(body)) as ShardCount;
  });
  #pendingBytes = 0;

  constructor(connection: Connection, timeoutMs: number) {
    this.#connection = connection;
    this.#timeoutMs = timeoutMs;
  }

  /** Requests with the same orderKey run one at a time, so that a retry cannot reorder them. */
  async send(request: PinnedRequest, orderKey: string, idempotent: boolean): Promise<Response> {
    const size = REQUEST_BYTES + (request.body?.length ?? 0);
    if (this.#pendingBytes > 0 && this.#pendingBytes + size > MAX_PENDING_BYTES) {
      throw clientError("overloaded", "retry", "the client has 32 MiB of pending requests; await some before sending more");
    }
    const controller = new AbortController();
    const previous = this.#tails.get(orderKey) ?? Promise.resolve();
    const response = this.#connection.run(controller, () => this.#retry(request, idempotent, previous, controller));
    const tail: Promise<unknown> = Promise.allSettled([previous, response]).then(() => this.#tails.get(orderKey) === tail && this.#tails.delete(orderKey));
    this.#tails.set(orderKey, tail);
    this.#pendingBytes += size;
    try {
      return await response;
    } finally {
      this.#pendingBytes -= size;
    }
  }

  async #retry({ pin, ...request }: PinnedRequest, idempotent: boolean, previous: Promise<unknown>, controller: AbortController): Promise<Response> {
    const { signal } = controller;
    const { path } = request;
    let lastError: FelixError | undefined;
    let possiblyApplied = false;
    const timer = setTimeout(() => {
      const cause = (this.#connection.lastError ?? lastError)?.message ?? "no response";
      controller.abort(clientError("timeout", "retry", `${request.op} ${request.path} timed out after ${this.#timeoutMs} ms: ${cause}`));
    }, this.#timeoutMs);
    try {
      await until(previous, signal);
      for (let failures = 0; ; failures++) {
        if (pin && !possiblyApplied) {
          await this.#connection.socket(signal); // so that the count does not age during an outage
          request.path = `${path}&shards=${await until(this.#shardCounts.get(pin), signal)}`;
        }
        const socket = await this.#connection.socket(signal);
        const chunks: Uint8Array[] = [];
        const call = socket.start(request, (chunk) => chunks.push(chunk));
        try {
          return { ...(await until(call.ended, signal)), body: concat(chunks) };
        } catch (error) {
          call.cancel();
          lastError = error as FelixError;
          possiblyApplied ||= signal.aborted || lastError.retry === "outcome_unknown";
          this.#connection.observe(socket, lastError);
          if (!isTransient(lastError) || lastError.code === "not_found" || (possiblyApplied && !idempotent)) {
            throw error;
          }
          // A new connection has its own backoff.
          if (!socket.closed.aborted) {
            await sleep(backoff(failures, lastError.retryAfterMs), signal);
          }
        }
      }
    } catch (error) {
      // The last error's class and message do not account for earlier attempts.
      if (possiblyApplied && request.op !== "GET" && error instanceof FelixError && error.retry !== "outcome_unknown") {
        const scope = lastError?.status !== undefined && lastError.retry !== "outcome_unknown" ? "that applies to one attempt, and " : "";
        const message = `${error.message}; ${scope}the ${request.op === "POST" ? "record" : "change"} may be stored`;
        throw new FelixError({ code: error.code, message, retry: "outcome_unknown", detail: { reason: error.reason } }, error.status);
      }
      throw asError(error);
    } finally {
      clearTimeout(timer);
    }
  }
}
