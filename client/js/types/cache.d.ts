import { type Bytes, Content } from "./encoding.js";
import { type FollowOptions, Subscription } from "./subscription.js";
export interface CacheEntry {
    value: Content;
    version: bigint;
    expiresAt: Date | undefined;
}
export type CacheEvent = ({
    type: "put";
    shard: number;
    key: string;
} & CacheEntry)
/** The key was deleted or has expired. */
 | {
    type: "delete";
    shard: number;
    key: string;
    version: bigint;
}
/** Discard the keys of the shard, or all keys if `shard` is undefined. A snapshot follows. */
 | {
    type: "reset";
    shard: number | undefined;
}
/** The shard's snapshot is complete. */
 | {
    type: "synced";
    shard: number;
};
export interface PutOptions {
    /** Milliseconds after which the key expires. Defaults to never. */
    ttlMs?: number | undefined;
    /** Writes only if the key has this version or, with null, is absent. Otherwise the error has status 412. */
    ifVersion?: bigint | null | undefined;
}
/** Selects one key, a prefix, or by default all keys. */
export interface WatchOptions extends FollowOptions {
    key?: string | undefined;
    prefix?: string | undefined;
    /** Whether to begin with the current values. Defaults to false. */
    snapshot?: boolean | undefined;
}
/** A cache. Get one from `Client.cache`. A write is not retried after an unknown outcome. */
export declare class Cache {
    #private;
    /** Returns a key's entry, or undefined if it is absent. */
    get(key: string): Promise<CacheEntry | undefined>;
    /** Stores a value and returns its version. */
    put(key: string, value: Bytes, options?: PutOptions): Promise<bigint>;
    /** Deletes a key and reports whether it existed. */
    delete(key: string, options?: {
        ifVersion?: bigint | undefined;
    }): Promise<boolean>;
    /** Starts a watch. If it cannot resume at its position, it delivers a reset and a snapshot. */
    watch(options?: WatchOptions): Subscription<CacheEvent>;
}
