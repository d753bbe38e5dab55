import type { Bytes } from "./encoding.js";
import { type StreamRecord } from "./records.js";
import { type TableChange } from "./rows.js";
/** A table at one moment. Later changes do not affect it. */
export interface TableSnapshot {
    /** Each key's current record. The map's identity changes only with its content. */
    readonly records: ReadonlyMap<string, StreamRecord>;
    readonly synced: boolean;
    /** The permanent error that ended the table. */
    readonly error: Error | undefined;
    /** The latest failure that the table is retrying. Undefined while the table is synced, and after it has ended. */
    readonly lastError: Error | undefined;
}
/**
 * A map of each key's current record. It resumes or rebuilds itself after a failure. Get one from `Stream.table`.
 * A key that is not UTF-8 appears as a string of lone surrogates, and its record's `keyBytes` has the exact bytes.
 */
export declare class Table implements Iterable<[string, StreamRecord]> {
    #private;
    /** Resolves when the table is first synced. Rejects if it fails or is closed before that. */
    readonly ready: Promise<void>;
    /** Whether the table has the current values and follows their changes. It is false while loading, disconnected, rebuilding or ended. */
    get synced(): boolean;
    /** The permanent error that ended the table. Its last values remain, except after `user_changed` and `signed_out`. */
    get error(): Error | undefined;
    /** The latest failure that the table is retrying. Undefined while the table is synced, and after it has ended. */
    get lastError(): Error | undefined;
    get size(): number;
    get(key: Bytes): StreamRecord | undefined;
    has(key: Bytes): boolean;
    [Symbol.iterator](): IterableIterator<[string, StreamRecord]>;
    /**
     * Calls the listener after each batch of changes, and when `synced`, `error` or `lastError` changes. Returns a function that removes it.
     * An exception from the listener goes to `console.error`.
     */
    readonly subscribe: (listener: (changes: readonly TableChange[]) => void) => (() => void);
    /** Returns the same object until the content, `synced`, `error` or `lastError` changes. */
    readonly getSnapshot: () => TableSnapshot;
    /** Stops following the stream. The last values remain readable. */
    close(): void;
}
