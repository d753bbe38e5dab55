import type { Connection } from "./connection.js";
import { asError, clientError, FelixError, isTransient } from "./errors.js";
import type { Request, Response } from "./socket.js";
import { backoff, until } from "./wait.js";

/** @internal The state of a publish or another request across its attempts. */
export interface Operation {
  /** Aborts when the operation times out or is aborted, the user changes, or the client closes. */
  readonly signal: AbortSignal;
  /** `Connection.renewals` at the start. Undefined once the operation has used its one retry after `forbidden`. */
  renewals: number | undefined;
  lastError?: FelixError;
  /** Whether an attempt awaits its response. */
  inFlight?: boolean;
  /** Whether an attempt has ended with an unknown outcome. */
  possiblyApplied?: boolean;
}

const MAX_PENDING_BYTES = 32 << 20;
/** The approximate memory of a pending request without its body. */
const REQUEST_BYTES = 512;

/** @internal Reports whether a request may be sent again unchanged. A missing stream or cache is probably a mistake. */
export function isRetryable(error: FelixError): boolean {
  return isTransient(error) && error.code !== "not_found";
}

/** @internal Runs requests that have one response. It limits their memory and their time. */
export class Requester {
  readonly timeoutMs: number;
  readonly #connection: Connection;
  /** For each key with pending requests, a promise that resolves when all have finished. */
  readonly #tails = new Map<string, Promise<unknown>>();
  #pendingBytes = 0;

  constructor(connection: Connection, timeoutMs: number) {
    this.#connection = connection;
    this.timeoutMs = timeoutMs;
  }

  /** Requests with the same orderKey run one at a time, so that a retry cannot reorder them. */
  send(request: Request, orderKey: string): Promise<Response> {
    const previous = this.#tails.get(orderKey) ?? Promise.resolve();
    return this.admit(request, request.body?.length ?? 0, (operation) => {
      const response = until(previous, operation.signal).then(() => this.#retry(request, operation));
      const tail: Promise<unknown> = Promise.allSettled([previous, response]).then(() => this.#tails.get(orderKey) === tail && this.#tails.delete(orderKey));
      this.#tails.set(orderKey, tail);
      return response;
    });
  }

  /** Sends a GET that pending requests depend on, so their memory limit does not apply to it. */
  lookUp(path: string): Promise<Response> {
    const request = { op: "GET", path } as const;
    return this.#run(request, (operation) => this.#retry(request, operation));
  }

  /** Runs an operation that holds the given bytes. `perform` must reject when the operation's signal aborts. */
  async admit<T>(request: Request, bytes: number, perform: (operation: Operation) => Promise<T>, signal?: AbortSignal): Promise<T> {
    const size = REQUEST_BYTES + bytes;
    if (this.#pendingBytes > 0 && this.#pendingBytes + size > MAX_PENDING_BYTES) {
      throw clientError("overloaded", "retry", "the client has 32 MiB of pending requests; await some before sending more");
    }
    this.#pendingBytes += size;
    try {
      return await this.#run(request, perform, signal);
    } finally {
      this.#pendingBytes -= size;
    }
  }

  async #run<T>({ op, path }: Request, perform: (operation: Operation) => Promise<T>, signal?: AbortSignal): Promise<T> {
    const controller = new AbortController();
    const operation: Operation = { signal: controller.signal, renewals: this.#connection.renewals };
    const abort = () => controller.abort(clientError("aborted", "fatal", `${op} ${path} was aborted`));
    signal?.addEventListener("abort", abort);
    if (signal?.aborted) {
      abort();
    }
    const timer = setTimeout(() => {
      const cause = (this.#connection.lastError ?? operation.lastError)?.message ?? "no response";
      controller.abort(clientError("timeout", "retry", `${op} ${path} timed out after ${this.timeoutMs} ms: ${cause}`));
    }, this.timeoutMs);
    try {
      return await this.#connection.run(controller, () => perform(operation), { writes: op !== "GET" });
    } catch (error) {
      // The last error's class and message do not account for earlier attempts.
      const { inFlight, possiblyApplied, lastError } = operation;
      if ((inFlight || possiblyApplied) && op !== "GET" && error instanceof FelixError && error.retry !== "outcome_unknown") {
        const scope = lastError?.status !== undefined && lastError.retry !== "outcome_unknown" ? "that applies to one attempt, and " : "";
        const message = `${error.message}; ${scope}the ${op === "POST" ? "record" : "change"} may be stored`;
        throw new FelixError({ code: error.code, message, retry: "outcome_unknown", detail: { reason: error.reason } }, error.status);
      }
      throw asError(error);
    } finally {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
    }
  }

  async #retry(request: Request, operation: Operation): Promise<Response> {
    const { signal } = operation;
    const connection = this.#connection;
    for (let failures = 0; ; failures++) {
      const socket = await connection.socket(signal);
      const call = socket.start(request);
      try {
        return await until(call.ended, signal);
      } catch (thrown) {
        call.cancel();
        const error = (operation.lastError = thrown as FelixError);
        operation.possiblyApplied ||= signal.aborted || error.retry === "outcome_unknown";
        connection.observe(socket, error);
        if (connection.canRenew(error, operation.renewals)) {
          await connection.renewAfter(operation.renewals, signal);
          operation.renewals = undefined;
        } else if (!isRetryable(error) || (operation.possiblyApplied && request.op !== "GET")) {
          throw error;
        } else if (!socket.closed.aborted) {
          // A new connection has its own backoff.
          await connection.pause(backoff(failures, error.retryAfterMs), signal);
        }
      }
    }
  }
}
