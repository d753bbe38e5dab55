import { type Content } from "./encoding.js";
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
/** The history of all shards has been delivered. It follows the start and each reconnection. */
export interface Synced {
    type: "synced";
}
/** Discard all keys, because deletions may have been missed. The current values follow, and then `synced`. */
export interface Reset {
    type: "reset";
}
/** An event of a subscription with `latestPerKey`. The broker sends `reset` instead of a gap. */
export type LatestEvent = StreamRecord | Synced | Reset;
