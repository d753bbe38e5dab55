interface Grant {
    /** Defaults to `default`. */
    namespace?: string;
    /** Grants only this key. */
    key?: string;
    /** Grants only the keys that begin with this text. End it with a separator, because `acme` also covers `acme2`. */
    keyPrefix?: string;
}
/** A stream's name, or some of its keys. */
export type StreamGrant = string | (Grant & {
    stream: string;
});
/** A cache's name, or some of its keys. */
export type CacheGrant = string | (Grant & {
    cache: string;
});
export interface Permissions {
    /** Allows subscriptions, tables and reads. */
    read?: StreamGrant | readonly StreamGrant[];
    publish?: StreamGrant | readonly StreamGrant[];
    /** Allows reading a whole stream, and taking records from its consumer groups. It is meant for workers. */
    consume?: StreamGrant | readonly StreamGrant[];
    readCache?: CacheGrant | readonly CacheGrant[];
    writeCache?: CacheGrant | readonly CacheGrant[];
}
export {};
