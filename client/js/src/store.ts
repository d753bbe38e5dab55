import type { Connection } from "./connection.js";
import { EMPTY, SharedTable } from "./sharedtable.js";
import type { Table, TableSnapshot } from "./table.js";

/** A table for a user interface. It is open only while it has listeners. Get one from `Stream.tableStore`. */
export interface TableStore {
  /** Equal for the stores that share a table. */
  readonly id: string;
  /** Calls the listener when the snapshot may have changed. Returns a function that removes it. */
  readonly subscribe: (listener: () => void) => () => void;
  /** Returns the same object until something changes. It opens nothing, so a server can call it. */
  readonly getSnapshot: () => TableSnapshot;
}

interface Entry {
  table: SharedTable;
  listeners: Set<() => void>;
  /** Runs while there are no listeners. */
  closeTimer?: number;
}

/** A table outlives its last listener by this time, because frameworks remove a listener just before they add its successor. */
const LINGER_MS = 100;

/** The open tables by store ID. */
const entries = new Map<string, Entry>();
const connectionIds = new WeakMap<Connection, number>();
let lastConnectionId = 0;

function idOf(connection: Connection): number {
  if (!connectionIds.has(connection)) {
    connectionIds.set(connection, ++lastConnectionId);
  }
  return connectionIds.get(connection)!;
}

/** @internal The store of a user who is signed out. */
export const emptyStore: TableStore = Object.freeze({ id: "", subscribe: () => () => undefined, getSnapshot: () => EMPTY });

/** @internal Returns a store. `selection` is equal for the stores of a connection whose `open` gives equal tables. */
export function tableStore(connection: Connection, user: string | undefined, selection: string, open: () => Table): TableStore {
  const id = JSON.stringify([idOf(connection), user, selection]);

  function create(): Entry {
    const listeners = new Set<() => void>();
    const notify = () => listeners.forEach((listener) => void Promise.resolve().then(() => listeners.has(listener) && listener()).catch(console.error));
    const entry = { table: new SharedTable(connection, user, open, notify), listeners };
    entries.set(id, entry);
    return entry;
  }

  function close(entry: Entry): void {
    entries.delete(id);
    entry.table.close();
    // Hot reloading replaces the module that created the client, and nothing would close the previous client's socket.
    connection.disconnectWhenIdle();
  }

  function subscribe(listener: () => void): () => void {
    if (typeof listener !== "function") {
      throw new TypeError("a store's listener must be a function");
    }
    const entry = entries.get(id) ?? create();
    const own = () => listener(); // a function can be subscribed twice
    clearTimeout(entry.closeTimer);
    entry.listeners.add(own);
    return () => {
      const wasListening = entry.listeners.delete(own);
      if (!wasListening || entry.listeners.size > 0) {
        return;
      }
      if (entry.table.snapshot.error) {
        close(entry); // so that the next listener starts again
      } else {
        entry.closeTimer = setTimeout(() => close(entry), LINGER_MS);
      }
    };
  }

  return Object.freeze({ id, subscribe, getSnapshot: () => entries.get(id)?.table.snapshot ?? EMPTY });
}
