// The entry point @felix/client/react.

"use client";

import type { Stream, TableSnapshot, TableStoreOptions } from "@felix/client";
import { useMemo, useSyncExternalStore } from "react";

const SERVER_SNAPSHOT: TableSnapshot = Object.freeze({ records: new Map(), synced: false, error: undefined, lastError: undefined });
const getServerSnapshot = (): TableSnapshot => SERVER_SNAPSHOT;

/**
 * Returns the current records of a stream's keys, and renders the component again when they change.
 *
 * Components with the same client, stream and options share a table. Neither argument needs to be memoized, but the
 * client must be created outside of rendering. The result is empty from the first render with another stream, filter or
 * user until the new table has loaded. It is also empty on a server, where the hook opens no connection.
 */
export function useTable(stream: Stream, options: TableStoreOptions = {}): TableSnapshot {
  if (typeof stream?.tableStore !== "function") {
    throw new TypeError('useTable requires a stream, such as felix.stream("prices")');
  }
  const latest = stream.tableStore(options);
  const store = useMemo(() => latest, [latest.id]);
  return useSyncExternalStore(store.subscribe, store.getSnapshot, getServerSnapshot);
}
