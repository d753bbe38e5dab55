import { asError, clientError, FelixError } from "./errors.js";
import { Socket } from "./socket.js";
import { claimsOf, fetchToken, renewalDelay } from "./token.js";
import type { ClientOptions } from "./types.js";
import { backoff, Condition, until } from "./wait.js";

const CONNECT_TIMEOUT_MS = 15_000;
const MAX_SPREAD_MS = 60_000;
/** Operations fail after this many consecutive results of the callback were rejected, unless they outlast that. */
const MAX_REJECTIONS = 3;

const isForbidden = (error: unknown) => error instanceof FelixError && error.code === "forbidden";

/** @internal Specifies how an operation depends on the token. */
export interface OperationKind {
  /** Whether it changes data, so that it must not pass to another user. */
  writes?: boolean;
  /** Reports whether it continues to wait after repeated rejections of the callback's results. */
  outlasts?: (rejection: FelixError) => boolean;
}

/** @internal Callbacks for the events of a connection. */
export interface Watcher {
  /** Receives each failure to connect. */
  onFailure?(error: Error): void;
  /** Runs when the broker has accepted a token, before any request uses it. */
  onAuthenticated?(): void;
}

/** Returns the WebSocket's URL, or undefined for a path on a server that renders a page, where no origin completes it. */
function socketUrl(given: string | URL): string | undefined {
  const page = (globalThis.location as Location | undefined)?.href;
  if (page === undefined && String(given).startsWith("/")) {
    return undefined;
  }
  const url = new URL(given, page);
  if (!/^(http|ws)s?:$/.test(url.protocol)) {
    throw new TypeError(`url ${url.href} must start with http://, https://, ws:// or wss://`);
  }
  return `${url.protocol.replace("http", "ws")}//${url.host}${url.pathname.replace(/(\/v1\/websocket)?\/?$/, "")}/v1/websocket`;
}

/** @internal Provides an authenticated socket. It connects on demand, reconnects with backoff and renews the token. */
export class Connection {
  readonly #options: ClientOptions;
  readonly #url: string | undefined;
  readonly #closer = new AbortController();
  readonly #changed = new Condition();
  readonly #operations = new Map<AbortController, OperationKind>();
  readonly #watchers = new Set<Watcher>();
  readonly #sockets = new Set<Socket>();
  /** Ends every backoff. */
  readonly #reachable = new Condition();
  #user = new AbortController();
  /** The user's subject in the token and at the broker. The first needs a JWT, and older brokers do not report the second. */
  #subjects: { token?: string; broker?: string } = {};
  /** Whether a broker has accepted a token of the user. */
  #authenticated = false;
  #disconnectsWhenIdle = false;
  /** Resolves when all queued connection attempts and renewals have finished. */
  #authentications: Promise<unknown> = Promise.resolve();
  #latestRenewal = { number: 0, done: Promise.resolve() };
  #renewalTimer: number | undefined;
  /** The calls of renewToken that are in progress. The user may be changing, so they block requests. */
  #requestedRenewals = 0;
  /** The number of the renewal that the latest call of renewToken awaits. */
  #latestRequested = 0;
  #current: Socket | undefined;
  /** The previous socket, whose redial spread applies until the client is connected again. */
  #lost: Socket | undefined;
  /** The position of this client's turn in the redial spread. */
  readonly #phase = Math.random();
  /** The number of operations that wait for a socket and ignore the redial spread. */
  #urgent = 0;
  /** Ends the wait for a turn. */
  readonly #hurry = new Condition();
  #connecting = false;
  #failures = 0;
  #connectedAt = Infinity;
  /** The reason for the latest failure to connect; undefined while connected. */
  lastError: Error | undefined;
  /** The number of token renewals that have started. */
  renewals = 0;

  constructor(options: ClientOptions) {
    this.#url = socketUrl(options.url);
    this.#options = options;
    globalThis.addEventListener?.("online", () => this.#onOnline(), { signal: this.#closer.signal });
    globalThis.addEventListener?.("offline", () => this.#probe(), { signal: this.#closer.signal });
  }

  /** Aborts when the current user is replaced or signs out. */
  get user(): AbortSignal {
    return this.#user.signal;
  }

  /** Reports whether a broker has accepted a token of the current user, and that user is known not to be this one. */
  hasOtherUser(user: string): boolean {
    const subjects = [this.#subjects.token, this.#subjects.broker].filter((subject) => subject !== undefined);
    return this.#authenticated && subjects.length > 0 && !subjects.includes(user);
  }

  /** Closes the sockets as soon as no operation is running. A later operation connects again. */
  disconnectWhenIdle(): void {
    this.#disconnectsWhenIdle = true;
    this.#disconnectIfIdle();
  }

  /** Calls the watcher until the signal aborts. */
  watch(watcher: Watcher, signal: AbortSignal): void {
    if (!signal.aborted) {
      this.#watchers.add(watcher);
      signal.addEventListener("abort", () => this.#watchers.delete(watcher));
    }
  }

  /** Runs an operation. Its controller aborts if the user changes, or the client closes or cannot authenticate. */
  async run<T>(controller: AbortController, operation: () => Promise<T>, kind: OperationKind): Promise<T> {
    this.#closer.signal.throwIfAborted();
    controller.signal.throwIfAborted();
    this.#requireUrl();
    this.#operations.set(controller, kind);
    try {
      return await operation();
    } finally {
      this.#operations.delete(controller);
      this.#disconnectIfIdle();
    }
  }

  /** Returns the socket. Only a paced caller waits for the client's turn to reconnect. */
  async socket(signal: AbortSignal, paced = false): Promise<Socket> {
    signal.throwIfAborted();
    while (!this.#current || this.#requestedRenewals > 0) {
      if (!this.#current && !this.#connecting) {
        void this.#connect();
      }
      if (!paced) {
        this.#urgent++;
        this.#hurry.notify();
      }
      try {
        await this.#changed.wait(signal);
      } finally {
        this.#urgent -= paced ? 0 : 1;
      }
      signal.throwIfAborted();
    }
    return this.#current;
  }

  /** Waits before a retry. The wait ends early if the network returns. */
  pause(ms: number, signal: AbortSignal): Promise<void> {
    return this.#reachable.wait(signal, ms);
  }

  async renewToken(): Promise<void> {
    const socket = this.#current;
    const identified = (this.#subjects.token ?? this.#subjects.broker) !== undefined;
    const unattributed = identified ? [] : this.#operationsWhere((kind) => kind.writes === true);
    this.#requestedRenewals++;
    this.#latestRequested = this.renewals + 1;
    try {
      await this.#renew(this.renewals);
    } finally {
      // Without a subject, only a renewal on the same socket shows that the user is the same.
      if (!socket || socket !== this.#current) {
        const error = clientError("user_changed", "fatal", "the new token may belong to another user");
        unattributed.forEach((controller) => controller.abort(error));
      }
      this.#requestedRenewals--;
      this.#disconnectIfIdle();
      this.#changed.notify();
    }
  }

  /** Reports whether to retry with a new token. `renewals` is undefined if the operation has already done so. */
  canRenew(error: unknown, renewals: number | undefined): renewals is number {
    return isForbidden(error) && renewals !== undefined && typeof this.#options.token === "function";
  }

  /** Waits for a renewal later than the given count, so that concurrent operations share one. Its failure goes to `onError`. */
  renewAfter(renewals: number, signal: AbortSignal): Promise<unknown> {
    return until(Promise.allSettled([this.#renew(renewals)]), signal);
  }

  /** Replaces a socket if the error shows that its token has ended or its broker is shutting down. */
  observe(socket: Socket, error: FelixError): void {
    if (socket === this.#current && ["unauthenticated", "draining"].includes(error.code)) {
      socket.draining = error.code === "draining";
      if (socket.draining && socket.spread !== undefined) {
        socket.start({ op: "ping" }).ended.catch(() => undefined); // the response has the final spread
      }
      this.#disconnect(socket, error);
      void this.#retire(socket, error.message);
    }
  }

  close(): void {
    const error = clientError("closed", "fatal", "the client is closed");
    this.#closer.abort(error);
    this.#current = undefined;
    clearTimeout(this.#renewalTimer);
    this.#abortOperations(error);
    this.#sockets.forEach((socket) => socket.close(error.message));
  }

  #requireUrl(): string {
    if (this.#url === undefined) {
      throw new TypeError(`url ${String(this.#options.url)} is relative, which works only in a page; use one such as https://felix.example.com`);
    }
    return this.#url;
  }

  #disconnectIfIdle(): void {
    const isIdle = this.#operations.size === 0 && this.#requestedRenewals === 0 && !this.#connecting;
    if (this.#disconnectsWhenIdle && isIdle) {
      this.#disconnectsWhenIdle = false;
      this.#sockets.forEach((socket) => socket.close("the client is idle"));
      this.#forgetFailures();
    }
  }

  /** Lets the next connection attempt start at once. */
  #forgetFailures(): void {
    this.#failures = 0;
    this.#lost = undefined;
  }

  #operationsWhere(matches: (kind: OperationKind) => boolean): AbortController[] {
    return [...this.#operations].filter(([, kind]) => matches(kind)).map(([controller]) => controller);
  }

  #abortOperations(error: Error): void {
    this.#operations.forEach((_, controller) => controller.abort(error));
  }

  /** Checks the sockets after a change of network. They may be dead, but a local broker needs no network. */
  #probe(): void {
    this.#sockets.forEach((socket) => socket.probe());
  }

  #onOnline(): void {
    this.#forgetFailures();
    this.#hurry.notify();
    this.#reachable.notify();
    this.#probe();
  }

  #changeUser(keep?: Socket): void {
    this.#endUser(clientError("user_changed", "fatal", "the new token belongs to another user"), keep);
  }

  /** Ends the user's operations. The next operation calls the token function again, without a backoff. */
  #signOut(): void {
    this.#endUser(clientError("signed_out", "fatal", "the user is signed out, because the token function returned null"));
    this.#forgetFailures();
  }

  /** Ends the previous user's operations and sockets. `keep` is a socket of the new user. */
  #endUser(error: Error, keep?: Socket): void {
    this.#user.abort(error);
    this.#user = new AbortController();
    this.#subjects = {};
    this.#authenticated = false;
    this.#abortOperations(error);
    this.#sockets.forEach((socket) => socket !== keep && socket.close(error.message));
  }

  /** Records a token's subjects, after changing the user if one of them differs. */
  #identify(token: string, socket?: Socket, broker?: string): void {
    const { subject } = claimsOf(token);
    const differ = (a?: string, b?: string) => a !== undefined && b !== undefined && a !== b;
    if (differ(subject, this.#subjects.token) || differ(broker, this.#subjects.broker)) {
      this.#changeUser(socket);
    }
    this.#subjects.token ??= subject;
    this.#subjects.broker ??= broker;
  }

  /** Runs one authentication at a time, so that a slow callback cannot bring back the previous user's token. */
  #serialize<T>(task: () => Promise<T>): Promise<T> {
    const done = this.#authentications.then(task);
    this.#authentications = done.catch(() => undefined);
    return done;
  }

  /** Tries to connect for as long as an operation needs it. */
  async #connect(): Promise<void> {
    this.#connecting = true;
    const { signal } = this.#closer;
    let unreachable = false;
    for (let rejections = 0; !this.#current && this.#operations.size > 0 && !signal.aborted; this.#failures++) {
      try {
        if (this.#failures > 0) {
          await this.pause(backoff(this.#failures - 1), signal);
          // A script cannot tell a crash from a fault of its own network, so it tries once before it takes turns.
          if (unreachable || this.#lost?.draining) {
            await this.#awaitTurn(signal);
          }
        }
        const signedIn = await this.#serialize(async () => this.#current !== undefined || this.#presentNewToken());
        if (!signedIn) {
          break;
        }
      } catch (thrown) {
        const error = (this.lastError = asError(thrown));
        this.report(error);
        this.#watchers.forEach((watcher) => watcher.onFailure?.(error));
        unreachable = error instanceof FelixError && ["disconnected", "draining"].includes(error.code);
        const rejected = error instanceof FelixError && error.retry === "fatal";
        // By default a revocation also rejects the tokens of the following minute, so those rejections do not count.
        rejections += rejected && error.reason !== "revoked" ? 1 : 0;
        const isFixed = typeof this.#options.token === "string";
        if (rejected && (isFixed || rejections >= MAX_REJECTIONS)) {
          // An operation that remains starts this loop again.
          const failed = this.#operationsWhere((kind) => isFixed || !kind.outlasts?.(error));
          failed.forEach((controller) => controller.abort(error));
          this.#failures++;
          break;
        }
      }
    }
    this.#connecting = false;
    this.#disconnectIfIdle();
    this.#changed.notify();
  }

  /** Waits for a turn that recurs once per spread, so that clients arrive at a constant rate whenever the broker returns. */
  async #awaitTurn(signal: AbortSignal): Promise<void> {
    while (this.#lost?.spread && this.#lost.busy && !this.#urgent) {
      await this.#hurry.wait(signal, 50); // the final spread may be shorter
    }
    const spread = Math.min(this.#lost?.spread ?? 0, MAX_SPREAD_MS);
    if (spread > 0 && !this.#urgent) {
      await this.#hurry.wait(signal, spread - ((Date.now() + this.#phase * spread) % spread));
    }
  }

  /** Fetches a token, and authenticates with it on the current socket or, failing that, on a new one. Returns false if the user is signed out. */
  async #presentNewToken(): Promise<boolean> {
    const token = await fetchToken(this.#options.token, this.#current?.closed ?? this.#closer.signal);
    if (token === null) {
      this.#signOut();
      return false;
    }
    this.#identify(token);
    try {
      if (this.#current) {
        await this.#authenticate(this.#current, token);
      }
    } catch (error) {
      // A renewal is forbidden only if the subject differs.
      if (!isForbidden(error)) {
        throw error;
      }
      this.#changeUser();
    }
    if (!this.#current) {
      await this.#open(token);
    }
    this.#scheduleRenewal(renewalDelay(token, Date.now()), 0);
    return true;
  }

  async #open(token: string): Promise<void> {
    this.#closer.signal.throwIfAborted();
    const socket = new Socket(this.#requireUrl());
    this.#sockets.add(socket);
    socket.closed.addEventListener("abort", () => {
      this.#sockets.delete(socket);
      this.#disconnect(socket, asError(socket.closed.reason));
    });
    const timer = setTimeout(() => socket.close(`timed out connecting to ${this.#url}`), CONNECT_TIMEOUT_MS);
    try {
      await this.#authenticate(socket, token);
      socket.closed.throwIfAborted();
    } catch (error) {
      socket.close("authentication failed");
      throw error;
    } finally {
      clearTimeout(timer);
    }
    this.#current = socket;
    this.#lost = undefined;
    this.#hurry.notify();
    this.#connectedAt = Date.now();
    this.lastError = undefined;
    queueMicrotask(() => this.#options.onConnect?.());
    this.#changed.notify();
    this.#reachable.notify();
  }

  async #authenticate(socket: Socket, token: string): Promise<void> {
    try {
      const { subject, features = [] } = await socket.start({ op: "auth", tenant: this.#options.tenant, token }).ended;
      socket.features = features;
      this.#identify(token, socket, subject);
      this.#authenticated = true;
      this.#watchers.forEach((watcher) => watcher.onAuthenticated?.());
    } catch (error) {
      // The broker does not say why it rejects a token.
      if (error instanceof FelixError && error.code === "unauthenticated" && claimsOf(token).expiry < Date.now()) {
        error.message += ": the token has expired";
      }
      throw error;
    }
  }

  /** Returns the result of a renewal later than the given count. It starts one if there is none. */
  #renew(renewals: number): Promise<void> {
    if (this.#latestRenewal.number <= renewals) {
      const done = this.#serialize(async () => {
        const requested = ++this.renewals === this.#latestRequested;
        try {
          await this.#presentNewToken();
        } catch (error) {
          // The user may have changed. A new connection fetches a token and identifies its user.
          if (requested) {
            this.#sockets.forEach((socket) => socket.close("renewToken failed"));
          }
          throw error;
        }
      });
      done.catch((error: unknown) => this.report(asError(error)));
      this.#latestRenewal = { number: renewals + 1, done };
    }
    return this.#latestRenewal.done;
  }

  #scheduleRenewal(delay: number | undefined, failures: number): void {
    clearTimeout(this.#renewalTimer);
    if (delay !== undefined && this.#current && typeof this.#options.token === "function") {
      const retry = () => this.#scheduleRenewal(backoff(failures + 1), failures + 1);
      this.#renewalTimer = setTimeout(() => void this.#renew(this.renewals).catch(retry), delay);
    }
  }

  /** Closes a socket after giving its requests up to 5 s to finish, so that their outcome is known. */
  async #retire(socket: Socket, cause: string): Promise<void> {
    for (let i = 0; i < 100 && socket.busy; i++) {
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    socket.close(cause);
  }

  #disconnect(socket: Socket, cause: Error): void {
    if (socket !== this.#current) {
      return;
    }
    this.#current = undefined;
    clearTimeout(this.#renewalTimer);
    this.#lost = socket;
    this.lastError = cause;
    // A connection that ends soon after it opened does not reset the backoff.
    if (Date.now() - this.#connectedAt > 10_000) {
      this.#failures = 1;
    }
    queueMicrotask(() => this.#options.onDisconnect?.(cause));
  }

  /** Passes an error that the client retries to `onError`. */
  report(error: Error): void {
    if (!this.#closer.signal.aborted) {
      queueMicrotask(() => this.#options.onError?.(error));
    }
  }
}
