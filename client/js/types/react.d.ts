import type { Stream, TableSnapshot, TableStoreOptions } from "@felix/client";
/**
 * Returns the current records of a stream's keys, and renders the component again when they change.
 *
 * Components with the same client, stream and options share a table. Neither argument needs to be memoized, but the
 * client must be created outside of rendering. The result is empty from the first render with another stream, filter or
 * user until the new table has loaded. It is also empty on a server, where the hook opens no connection.
 */
export declare function useTable(stream: Stream, options?: TableStoreOptions): TableSnapshot;
