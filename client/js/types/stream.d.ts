import { type Bytes, type Content } from "./encoding.js";
import { type FollowOptions, Subscription } from "./subscription.js";
import type { Receipt } from "./types.js";
export interface StreamRecord {
    type: "record";
    shard: number;
    offset: bigint;
    /** When the broker appended the record. */
    time: Date | undefined;
    /** The key decoded as UTF-8. `keyBytes` has the exact bytes. */
    key: string | undefined;
    keyBytes: Uint8Array | undefined;
    headers: [name: string, value: Content][];
    payload: Content;
    /** Set if the record deletes its key. The payload is then empty. */
    tombstone?: true;
}
/** The shard's records from offset `from` up to but excluding `to` are lost. With a key filter, none of them may have matched. */
export interface Gap {
    type: "gap";
    shard: number;
    from: bigint;
    to: bigint;
    /** `recreated`, `restored` or `truncated` if the log itself changed. Then `to` can be below `from`. `purged` if later tombstones may have expired. */
    reason?: string;
}
export type StreamEvent = StreamRecord | Gap;
/** Selects the records that match any key or prefix. Without either, all records match. */
export interface KeyFilter {
    key?: Bytes | readonly Bytes[] | undefined;
    keyPrefix?: Bytes | readonly Bytes[] | undefined;
}
export interface SubscribeOptions extends KeyFilter, FollowOptions {
    /** Defaults to all shards, including those added later. */
    shard?: number | undefined;
    /** Defaults to `latest`. An offset applies to `shard`, or else to shard 0. */
    from?: "earliest" | "latest" | bigint | undefined;
    /** Starts at the first record that was appended at or after this time. */
    since?: Date | undefined;
    /** Starts at the last records of a single key, or else at each shard's last matching records. */
    last?: number | undefined;
}
export interface PublishOptions {
    /** Selects the shard, and is stored with the record. */
    key?: Bytes | undefined;
    headers?: Record<string, Bytes> | [name: string, value: Bytes][] | undefined;
    /** The message ID. Defaults to a random one. With null, the record has none and is not retried after an unknown outcome. */
    id?: string | null | undefined;
    /** Deletes `key` from a compacted stream. The payload must be empty. */
    tombstone?: boolean | undefined;
    /** Fails the publish with the code `aborted`. The error has the class `outcome_unknown` if the record may be stored. */
    signal?: AbortSignal | undefined;
}
/** A stream. Get one from `Client.stream`. */
export declare class Stream {
    #private;
    /**
     * Publishes a record and resolves after its commit. Publishes with the same key are batched and keep their order.
     * Retries store no duplicate.
     */
    publish(payload: Bytes, options?: PublishOptions): Promise<Receipt>;
    /** Starts a subscription that delivers each matching record once, or reports a gap. */
    subscribe(options?: SubscribeOptions): Subscription<StreamEvent>;
}
