/** How long publishes use a stream's shard count before they look it up again. */
const MAX_AGE_MS = 1000;

/** @internal Caches the shard counts of the streams that were recently published to. */
export class ShardCounts {
  readonly #lookUp: (stream: string) => Promise<number>;
  readonly #counts = new Map<string, Promise<number>>();
  #clearedAt = 0;

  constructor(lookUp: (stream: string) => Promise<number>) {
    this.#lookUp = lookUp;
  }

  get(stream: string): Promise<number> {
    if (Math.abs(Date.now() - this.#clearedAt) >= MAX_AGE_MS) {
      this.#counts.clear();
      this.#clearedAt = Date.now();
    }
    let count = this.#counts.get(stream);
    if (!count) {
      count = this.#lookUp(stream);
      this.#counts.set(stream, count);
      count.catch(() => this.#counts.delete(stream));
    }
    return count;
  }
}
