import type { OutgoingRecord } from "./batch.js";
import type { Connection } from "./connection.js";
import { type Bytes, query, toText } from "./encoding.js";
import { PublishQueue } from "./publishqueue.js";
import type { Operation, Requester } from "./requests.js";
import { type ShardCount, ShardCounts } from "./shards.js";
import type { Receipt } from "./types.js";

/** @internal Passes each publish to the queue of its stream and key. A queue exists only while it has records. */
export class Publisher {
  readonly #connection: Connection;
  readonly #requester: Requester;
  readonly #queues = new Map<string, PublishQueue>();
  readonly #shardCounts: ShardCounts;

  constructor(connection: Connection, requester: Requester) {
    this.#connection = connection;
    this.#requester = requester;
    this.#shardCounts = new ShardCounts(async (stream) => JSON.parse(toText((await requester.lookUp(`${stream}/shards`)).body)) as ShardCount);
  }

  publish(stream: string, key: Bytes | undefined, record: OutgoingRecord, signal: AbortSignal | undefined): Promise<Receipt> {
    const path = `${stream}/records${query({ key })}`;
    // The path stands for the key, which the broker stores with each record, and for the record's framing.
    const size = path.length + record.payload.length + (record.id?.length ?? 0) + (record.headers?.length ?? 0);
    const enqueue = (operation: Operation) => {
      let queue = this.#queues.get(path);
      if (!queue) {
        const shardCount = key === undefined ? undefined : () => this.#shardCounts.get(stream);
        queue = new PublishQueue(this.#connection, path, this.#requester.timeoutMs, shardCount, () => this.#queues.delete(path));
        this.#queues.set(path, queue);
      }
      return queue.add(record, size, operation);
    };
    return this.#requester.admit({ op: "POST", path }, size, enqueue, signal);
  }
}
