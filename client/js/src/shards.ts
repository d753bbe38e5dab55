/** How long publishes use a stream's shard count before they look it up again. */
const MAX_AGE_MS = 1000;
/** How long brokers must report a lower count of the same stream before it is used. A forced recovery can lose added shards. */
const MAX_LAG_MS = 60_000;
/** The number of streams whose counts are remembered. The least recently used is dropped. */
const MAX_KNOWN = 10_000;

/** @internal The response of `GET /shards`. */
export interface ShardCount {
  shards: number;
  incarnation?: string;
}

interface KnownCount extends ShardCount {
  /** The time since which brokers have reported only lower counts. */
  contradictedAt?: number;
}

/** @internal Caches the shard counts of the streams that were recently published to. */
export class ShardCounts {
  readonly #lookUp: (stream: string) => Promise<ShardCount>;
  readonly #known = new Map<string, KnownCount>();
  readonly #counts = new Map<string, Promise<number>>();
  #clearedAt = 0;

  constructor(lookUp: (stream: string) => Promise<ShardCount>) {
    this.#lookUp = lookUp;
  }

  get(stream: string): Promise<number> {
    if (Math.abs(Date.now() - this.#clearedAt) >= MAX_AGE_MS) {
      this.#counts.clear();
      this.#clearedAt = Date.now();
    }
    let count = this.#counts.get(stream);
    if (!count) {
      count = this.#lookUp(stream).then((reported) => this.#adopt(stream, reported));
      this.#counts.set(stream, count);
      count.catch(() => this.#counts.delete(stream));
    }
    return count;
  }

  /** Returns the count to use. A lower count from a lagging broker would send a key's newer records to its previous shard. */
  #adopt(stream: string, reported: ShardCount): number {
    const known = this.#known.get(stream);
    let adopted = reported;
    if (known?.incarnation && known.incarnation === reported.incarnation && known.shards > reported.shards) {
      known.contradictedAt ??= Date.now();
      if (Date.now() - known.contradictedAt < MAX_LAG_MS) {
        adopted = known;
      }
    }
    this.#known.delete(stream); // a Map keeps the order of insertion
    this.#known.set(stream, adopted);
    for (const oldest of this.#known.keys()) {
      if (this.#known.size <= MAX_KNOWN) {
        break;
      }
      this.#known.delete(oldest);
    }
    return adopted.shards;
  }
}
