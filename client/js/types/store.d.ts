import type { TableSnapshot } from "./table.js";
/** A table for a user interface. It is open only while it has listeners. Get one from `Stream.tableStore`. */
export interface TableStore {
    /** Equal for the stores that share a table. */
    readonly id: string;
    /** Calls the listener when the snapshot may have changed. Returns a function that removes it. */
    readonly subscribe: (listener: () => void) => () => void;
    /** Returns the same object until something changes. It opens nothing, so a server can call it. */
    readonly getSnapshot: () => TableSnapshot;
}
