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

/** @internal */
export function sleep(ms: number, signal: AbortSignal): Promise<void> {
  let timer: number;
  return until(new Promise<void>((resolve) => (timer = setTimeout(resolve, ms))), signal).finally(() => clearTimeout(timer));
}

/** @internal A condition variable. A waiter whose signal aborts leaves nothing behind. */
export class Condition {
  readonly #waiters = new Set<() => void>();

  async wait(signal?: AbortSignal): Promise<void> {
    let wake!: () => void;
    const woken = new Promise<void>((resolve) => this.#waiters.add((wake = resolve)));
    try {
      await (signal ? until(woken, signal) : woken);
    } finally {
      this.#waiters.delete(wake);
    }
  }

  notify(): void {
    this.#waiters.forEach((wake) => wake());
  }
}
