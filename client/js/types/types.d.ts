export interface ClientOptions {
    /** The HTTP port of a broker, relay or proxy, such as `https://felix.example.com`. In a page, it may be relative. */
    url: string | URL;
    tenant: string;
    /**
     * A token, or a function that the client calls for each connection, before each token expires, and once after `forbidden`.
     * The function returns null if the user is signed out, which empties all tables. If it throws, the client tries again.
     */
    token: string | (() => string | null | Promise<string | null>);
    /** Time limit in milliseconds of a publish or cache request, including its retries. Defaults to 30,000. */
    timeoutMs?: number | undefined;
    onConnect?: (() => void) | undefined;
    onDisconnect?: ((cause: Error) => void) | undefined;
    /** Receives each failure to connect or to renew the token, and each temporary failure of a subscription or one of its shards. */
    onError?: ((error: Error) => void) | undefined;
}
export interface Receipt {
    shard: number;
    offset: bigint;
    /** Whether an earlier attempt or publish had stored this message ID. `offset` is then the original's. */
    duplicate: boolean;
}
