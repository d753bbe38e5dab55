/** Specifies whether a failed request was applied and can be repeated. */
export type RetryClass = "retry" | "retry_after" | "redirect" | "outcome_unknown" | "fatal";
/** An error from a broker, or from the client with the code `disconnected`, `timeout`, `aborted`, `user_changed`, `signed_out`, `unsupported`, `table_full` or `closed`. */
export declare class FelixError extends Error {
    readonly name = "FelixError";
    readonly code: string;
    /** `outcome_unknown` means that a write may have been applied. With any other class, it was not. */
    readonly retry: RetryClass;
    readonly reason: string | undefined;
    readonly retryAfterMs: number | undefined;
    /** The nearest valid offset, if the requested one is out of range. */
    readonly available: bigint | undefined;
    /** The HTTP status, if the broker rejected a request. 412 is a failed cache condition. */
    readonly status: number | undefined;
}
