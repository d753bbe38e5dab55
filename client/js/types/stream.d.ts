import { type Bytes } from "./encoding.js";
import { type Gap, type LatestEvent, type StreamEvent, type StreamRecord, type Synced } from "./records.js";
import { type TableStore } from "./store.js";
import { type FollowOptions, Subscription } from "./subscription.js";
import { Table } from "./table.js";
import type { Receipt } from "./types.js";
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
export interface LatestOptions extends SubscribeOptions {
    /**
     * Omits the records that a later record of the same key has replaced, and adds the events `synced` and `reset`.
     * `from` then defaults to `earliest`, and `bufferBytes` to 16,384.
     */
    latestPerKey: boolean;
    /** The minimum milliseconds between two rounds of changes, up to an hour. Defaults to 0. */
    interval?: number | undefined;
    /** Not allowed, because a start at the last records would omit keys. */
    last?: undefined;
}
export interface SyncedOptions extends SubscribeOptions {
    /** Adds the event `synced`, which marks the end of the history. Older brokers do not send it. */
    synced: boolean;
}
export interface TableOptions extends KeyFilter {
    /** The minimum milliseconds between two rounds of changes, up to an hour. Defaults to 0. */
    interval?: number | undefined;
    /** Deletes a key a few seconds after retention has removed its last record, so that the table equals a new one. */
    followRetention?: boolean | undefined;
    /** The size at which the table fails. Each key counts as its record's bytes plus 512. Defaults to 64 MiB. */
    maxBytes?: number | undefined;
    /** Bytes that the broker may send ahead of the table. Defaults to 65,536. */
    bufferBytes?: number | undefined;
    /** Closes the table when it aborts. */
    signal?: AbortSignal | undefined;
}
export interface TableStoreOptions extends Omit<TableOptions, "signal"> {
    /**
     * The signed-in user, as in the subject of their tokens. The store never has rows that were read with another user's token.
     * If the option is present but null or undefined, the user is signed out and the store is empty.
     */
    user?: string | null | undefined;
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
    /** Starts a subscription that delivers each key's current record, and then its latest changes. */
    subscribe(options: LatestOptions & {
        latestPerKey: true;
    }): Subscription<LatestEvent>;
    /** Starts a subscription that reports gaps if `latestPerKey` is false. */
    subscribe(options: LatestOptions): Subscription<LatestEvent | Gap>;
    /** Starts a subscription that also marks the end of the history. */
    subscribe(options: SyncedOptions): Subscription<StreamEvent | Synced>;
    /** Starts a subscription that delivers each matching record once, or reports a gap. */
    subscribe(options?: SubscribeOptions): Subscription<StreamEvent>;
    /** Opens a map of each matching key's current record, which follows the stream until it is closed. */
    table(options?: TableOptions): Table;
    /**
     * Returns a table for a user interface, without contacting the broker. It opens with its first listener and closes after
     * its last. Stores with equal options share one table, which reopens when the client has a new user.
     */
    tableStore(options?: TableStoreOptions): TableStore;
    /** Returns a key's current record, or undefined if the key is absent or deleted. */
    value(key: Bytes): Promise<StreamRecord | undefined>;
}
