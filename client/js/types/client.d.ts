import { Cache } from "./cache.js";
import { Stream } from "./stream.js";
export interface ClientOptions {
    /** The HTTP port of a broker, relay or proxy, such as `https://felix.example.com`. In a page, it may be relative. */
    url: string | URL;
    tenant: string;
    /** A token, or a function that the client calls for each connection, before each token expires, and once after `forbidden`. */
    token: string | (() => string | Promise<string>);
    /** Time limit in milliseconds of a publish or cache request, including its retries. Defaults to 30,000. */
    timeoutMs?: number | undefined;
    onConnect?: (() => void) | undefined;
    onDisconnect?: ((cause: Error) => void) | undefined;
    /** Receives each failure to connect or to renew the token, and each temporary failure of a subscription or one of its shards. */
    onError?: ((error: Error) => void) | undefined;
}
/** A client with one WebSocket, which it opens on first use and reopens after failures. */
export declare class Client {
    #private;
    constructor(options: ClientOptions);
    /** Returns the stream NAME or NAMESPACE/NAME, without contacting the broker. */
    stream(name: string): Stream;
    /** Returns the cache NAME or NAMESPACE/NAME, without contacting the broker. */
    cache(name: string): Cache;
    /**
     * Gets a new token now, and resolves when the broker has accepted it. No request is sent meanwhile.
     * If its subject differs, all subscriptions and pending requests fail with the code `user_changed`.
     * Pending writes also fail if the previous user is unknown. After a failure, the client reconnects with a new token.
     */
    renewToken(): Promise<void>;
    /** Closes the connection. Subscriptions end, and pending requests fail with the code `closed`. */
    close(): void;
}
