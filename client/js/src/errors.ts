/** Specifies whether a failed request was applied and can be repeated. */
export type RetryClass = "retry" | "retry_after" | "redirect" | "outcome_unknown" | "fatal";

/** @internal */
export interface ErrorBody {
  code: string;
  message: string;
  retry: RetryClass;
  detail?: { reason?: string; retry_after_ms?: number; available?: bigint };
}

/** An error from a broker, or from the client with the code `disconnected`, `timeout`, `aborted`, `user_changed`, `signed_out`, `unsupported`, `table_full` or `closed`. */
export class FelixError extends Error {
  override readonly name = "FelixError";
  readonly code: string;
  /** `outcome_unknown` means that a write may have been applied. With any other class, it was not. */
  readonly retry: RetryClass;
  readonly reason: string | undefined;
  readonly retryAfterMs: number | undefined;
  /** The nearest valid offset, if the requested one is out of range. */
  readonly available: bigint | undefined;
  /** The HTTP status, if the broker rejected a request. 412 is a failed cache condition. */
  readonly status: number | undefined;

  /** @internal */
  constructor(body: ErrorBody, status?: number) {
    super(body.message);
    this.code = body.code;
    this.retry = body.retry;
    this.reason = body.detail?.reason;
    this.retryAfterMs = body.detail?.retry_after_ms;
    this.available = body.detail?.available;
    this.status = status;
  }
}

/** @internal */
export function clientError(code: string, retry: RetryClass, message: string): FelixError {
  return new FelixError({ code, retry, message });
}

/** @internal */
export function latestUnsupported(): FelixError {
  return clientError("unsupported", "fatal", "the broker does not support latestPerKey or tables; upgrade it");
}

/** @internal Replaces an older broker's rejection of the parameters of latestPerKey, which names no remedy. */
export function explainUnsupported(error: Error): Error {
  if (error.message.startsWith('unknown query parameter "follow_retention"')) {
    return clientError("unsupported", "fatal", "the broker does not support followRetention; upgrade it to 0.6.0, or omit the option");
  }
  return /^unknown query parameter "(latest_per_key|interval)"/.test(error.message) ? latestUnsupported() : error;
}

/** @internal Reports whether another attempt can succeed, possibly with a new token. */
export function isTransient(error: FelixError): boolean {
  return error.code === "unauthenticated" || ["retry", "retry_after", "redirect", "outcome_unknown"].includes(error.retry);
}

/** @internal */
export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}
