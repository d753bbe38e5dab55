import { asError } from "./errors.js";

/** @internal Returns the milliseconds to wait after consecutive failures. Jitter spreads the clients of a failed broker. */
export function backoff(failures: number, atLeast = 0): number {
  return atLeast + Math.min(10_000, 250 * 2 ** failures) * (0.25 + 0.75 * Math.random());
}

/** @internal Waits for a promise, or rejects when the signal aborts. */
export function until<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(asError(signal.reason));
    if (signal.aborted) {
      abort();
    }
    signal.addEventListener("abort", abort);
    void promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}

/** @internal A condition variable. A waiter whose signal aborts leaves nothing behind. */
export class Condition {
  readonly #waiters = new Set<() => void>();

  /** Resolves at the next notification or, if it is set, after timeoutMs. */
  async wait(signal?: AbortSignal, timeoutMs?: number): Promise<void> {
    let wake!: () => void;
    const woken = new Promise<void>((resolve) => this.#waiters.add((wake = resolve)));
    const timer = timeoutMs === undefined ? undefined : setTimeout(wake, timeoutMs);
    try {
      await (signal ? until(woken, signal) : woken);
    } finally {
      clearTimeout(timer);
      this.#waiters.delete(wake);
    }
  }

  notify(): void {
    this.#waiters.forEach((wake) => wake());
  }
}
