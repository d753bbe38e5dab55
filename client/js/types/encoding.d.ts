/** A string, which is sent as UTF-8, or binary data. */
export type Bytes = string | Uint8Array;
/** A payload, a header's value or a cache value. */
export declare class Content {
    #private;
    constructor(value: Bytes);
    bytes(): Uint8Array;
    /** Decodes UTF-8. Invalid bytes become U+FFFD. */
    text(): string;
    json(): unknown;
}
