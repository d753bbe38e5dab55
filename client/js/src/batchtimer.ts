const BATCH_MS = 16;
/** A snapshot copies the keys once per batch, so a larger table has longer batches. */
const KEYS_PER_BATCH_MS = 1000;
const MAX_CATCH_UP_MS = 1000;

/**
 * @internal Decides when a table's batch of changes ends.
 *
 * While a listener or the rendering that it causes blocks the thread, records wait in the socket and, for lack of credit,
 * at the broker. A batch of fixed length would apply only the oldest of them, and the table would fall behind. A timer
 * that fires late reveals such a pause, so the batch then continues for as long as the pause lasted.
 */
export class BatchTimer {
  readonly #onEnd: () => void;
  #timer: number | undefined;

  constructor(onEnd: () => void) {
    this.#onEnd = onEnd;
  }

  /** Starts a batch for a table with this many keys, unless one is in progress. */
  start(keys: number): void {
    if (this.#timer !== undefined) {
      return;
    }
    const duration = BATCH_MS + keys / KEYS_PER_BATCH_MS;
    const due = Date.now() + duration;
    this.#timer = setTimeout(() => {
      const pause = Date.now() - due;
      if (pause > BATCH_MS) {
        this.#timer = setTimeout(() => this.#end(), Math.min(pause, MAX_CATCH_UP_MS));
      } else {
        this.#end();
      }
    }, duration);
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #end(): void {
    this.#timer = undefined;
    this.#onEnd();
  }
}
