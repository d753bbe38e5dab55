import type { Connection } from "./connection.js";
import { asError, clientError, FelixError } from "./errors.js";
import type { Table, TableSnapshot } from "./table.js";
import { backoff } from "./wait.js";

/** @internal The snapshot of a table that is not open yet. */
export const EMPTY: TableSnapshot = Object.freeze({ records: new Map(), synced: false, error: undefined, lastError: undefined });

const endedWith = (table: Table | undefined, code: string): boolean => table?.error instanceof FelixError && table.error.code === code;

/**
 * @internal Keeps one table open for a user, across sign-outs and changes of the client's user.
 *
 * The application and the client learn of a new user at different times. If the application is first, the client still
 * has the previous user's token, so a renewal precedes the table. If the client is first, its rows are not for the user
 * that the application is rendering. In both cases there is no table until the two agree.
 */
export class SharedTable {
  readonly #connection: Connection;
  readonly #user: string | undefined;
  readonly #open: () => Table;
  readonly #onChange: () => void;
  readonly #closer = new AbortController();
  #table: Table | undefined;
  /** The snapshot while there is no table. */
  #status = EMPTY;
  #awaitingUser = false;

  /** Without a user, the table is that of whichever user the client has. */
  constructor(connection: Connection, user: string | undefined, open: () => Table, onChange: () => void) {
    this.#connection = connection;
    this.#user = user;
    this.#open = open;
    this.#onChange = onChange;
    connection.watch({ onAuthenticated: () => this.#reconcile() }, this.#closer.signal);
    this.#reconcile();
  }

  get snapshot(): TableSnapshot {
    return this.#table?.getSnapshot() ?? this.#status;
  }

  close(): void {
    this.#closer.abort();
    this.#table?.close();
  }

  #hasOtherUser(): boolean {
    return this.#user !== undefined && this.#connection.hasOtherUser(this.#user);
  }

  /** Opens or closes the table. The connection calls it before it sends any request with a new token. */
  #reconcile(): void {
    if (this.#closer.signal.aborted) {
      return;
    }
    if (this.#hasOtherUser()) {
      this.#replace(undefined);
      void this.#awaitUser();
    } else if (!this.#table || endedWith(this.#table, "user_changed") || endedWith(this.#table, "signed_out")) {
      this.#status = EMPTY;
      this.#reopen();
    }
  }

  #reopen(): void {
    try {
      this.#replace(this.#open());
    } catch (error) {
      // An invalid option must not fail the authentication that led here.
      this.#status = Object.freeze({ ...EMPTY, error: asError(error) });
      queueMicrotask(this.#onChange);
    }
  }

  #replace(table: Table | undefined): void {
    const previous = this.#table;
    this.#table = table;
    previous?.close();
    table?.subscribe(() => {
      if (table === this.#table && endedWith(table, "user_changed")) {
        this.#reconcile();
      }
      this.#onChange();
    });
    if (previous !== table) {
      queueMicrotask(this.#onChange);
    }
  }

  /** Fetches tokens until one is not another user's. */
  async #awaitUser(): Promise<void> {
    if (this.#awaitingUser) {
      return;
    }
    this.#awaitingUser = true;
    const { signal } = this.#closer;
    for (let failures = 0; !signal.aborted && this.#hasOtherUser(); failures++) {
      const failure = await this.#connection.renewToken().catch(asError);
      if (failure instanceof FelixError && failure.code === "closed") {
        return;
      }
      if (this.#hasOtherUser()) {
        this.#showWaiting(failure ?? undefined);
        await this.#connection.pause(backoff(failures), signal).catch(() => undefined);
      }
    }
    this.#awaitingUser = false;
    this.#reconcile();
  }

  /** Reports a failed renewal or, without one, that the new token is another user's too. */
  #showWaiting(lastError: Error | undefined): void {
    const message = `the token's subject is not ${JSON.stringify(this.#user)}; set the option user to the signed-in user's subject`;
    const error = lastError ? undefined : clientError("user_changed", "fatal", message);
    if (error?.message !== this.#status.error?.message || lastError?.message !== this.#status.lastError?.message) {
      this.#status = Object.freeze({ ...EMPTY, error, lastError });
      this.#onChange();
    }
  }
}
