export interface FollowOptions {
    /** A saved `position` of an equal subscription. It overrides the other start options. Null means that none is saved. */
    after?: string | null | undefined;
    /** Bytes that the broker may send ahead of the application. Defaults to 262,144. */
    bufferBytes?: number | undefined;
    /** Closes the subscription when it aborts. */
    signal?: AbortSignal | undefined;
}
/** Events of a stream or cache. It resumes after failures, and iteration throws only errors that a retry cannot fix. */
export declare class Subscription<T> implements AsyncIterableIterator<T> {
    #private;
    /** Resolves once the broker has fixed the start position. Rejects if the subscription ends before that. */
    readonly ready: Promise<void>;
    /** The position after the last event that iteration returned. Pass it as `after` to continue there. */
    get position(): string | undefined;
    /** Ends the subscription and its iteration, and discards buffered events. Leaving a `for await` loop does the same. */
    close(): void;
    next(): Promise<IteratorResult<T, undefined>>;
    return(): Promise<IteratorResult<T, undefined>>;
    [Symbol.asyncIterator](): this;
}
