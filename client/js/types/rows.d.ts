import type { StreamRecord } from "./records.js";
export interface TableChange {
    key: string;
    /** Undefined if the key was deleted. */
    record: StreamRecord | undefined;
    /** Undefined if the key is new. */
    previous: StreamRecord | undefined;
}
