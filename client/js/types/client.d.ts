import { Cache } from "./cache.js";
import { Stream } from "./stream.js";
import type { ClientOptions } from "./types.js";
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
     * If the token function returns null, they fail with `signed_out`, and this call resolves.
     * Pending writes also fail if the previous user is unknown. After a failure, the client reconnects with a new token.
     */
    renewToken(): Promise<void>;
    /** Closes the connection. Subscriptions end, and pending requests fail with the code `closed`. */
    close(): void;
}
