import type { ClientOptions } from "./client.js";
import { fromBase64, toText } from "./encoding.js";
import { asError, clientError, FelixError } from "./errors.js";
import { Socket } from "./socket.js";
import { backoff, Condition, sleep, until } from "./wait.js";

const CONNECT_TIMEOUT_MS = 15_000;
/** Operations fail after the broker has rejected this many consecutive tokens from the callback. */
const MAX_REJECTIONS = 3;

/** Returns the time at which a token expires, or NaN if it has no readable expiry. */
function expiryOf(token: string): number {
  try {
    return Number((JSON.parse(toText(fromBase64(token.split(".")[1] ?? ""))) as { exp?: number }).exp) * 1000;
  } catch {
    return NaN;
  }
}

/** @internal Returns the milliseconds after which to renew a token, or undefined if it has no readable expiry. */
export function renewalDelay(token: string, now: number): number | undefined {
  const left = expiryOf(token) - now;
  // The broker has just accepted the token, so an expiry in the past means that the local clock is ahead.
  return left <= 0 ? 30_000 : Math.min(Math.max(left * (0.6 + 0.2 * Math.random()), 500), 86_400_000) || undefined;
}

/** @internal Provides an authenticated socket. It connects on demand, reconnects with backoff and renews the token. */
export class Connection {
  readonly #options: ClientOptions;
  readonly #url: string;
  readonly #closer = new AbortController();
  readonly #changed = new Condition();
  readonly #operations = new Set<AbortController>();
  readonly #sockets = new Set<Socket>();
  #current: Socket | undefined;
  #connecting = false;
  #failures = 0;
  #connectedAt = Infinity;
  /** The reason for the latest failure to connect; undefined while connected. */
  lastError: Error | undefined;

  constructor(options: ClientOptions) {
    const url = new URL(options.url, (globalThis.location as Location | undefined)?.href);
    if (!/^(http|ws)s?:$/.test(url.protocol)) {
      throw new TypeError(`url ${url.href} must start with http://, https://, ws:// or wss://`);
    }
    this.#url = `${url.protocol.replace("http", "ws")}//${url.host}${url.pathname.replace(/(\/v1\/websocket)?\/?$/, "")}/v1/websocket`;
    this.#options = options;
  }

  /** Runs an operation. Its controller aborts if the client closes or cannot authenticate. */
  async run<T>(controller: AbortController, operation: () => Promise<T>): Promise<T> {
    this.#closer.signal.throwIfAborted();
    this.#operations.add(controller);
    try {
      return await operation();
    } finally {
      this.#operations.delete(controller);
    }
  }

  async socket(signal: AbortSignal): Promise<Socket> {
    signal.throwIfAborted();
    while (!this.#current) {
      if (!this.#connecting) {
        void this.#connect();
      }
      await this.#changed.wait(signal);
    }
    return this.#current;
  }

  /** Replaces a socket if the error shows that its token has ended or its broker is shutting down. */
  observe(socket: Socket, error: FelixError): void {
    if (socket === this.#current && ["unauthenticated", "draining"].includes(error.code)) {
      this.#disconnect(socket, error);
      void this.#retire(socket, error.message);
    }
  }

  close(): void {
    const error = clientError("closed", "fatal", "the client is closed");
    this.#closer.abort(error);
    this.#current = undefined;
    this.#abortOperations(error);
    this.#sockets.forEach((socket) => socket.close(error.message));
  }

  #abortOperations(error: Error): void {
    this.#operations.forEach((controller) => controller.abort(error));
  }

  /** Tries to connect for as long as an operation needs it. */
  async #connect(): Promise<void> {
    this.#connecting = true;
    const { signal } = this.#closer;
    for (let rejections = 0; !this.#current && this.#operations.size > 0 && !signal.aborted; this.#failures++) {
      try {
        if (this.#failures > 0) {
          await sleep(backoff(this.#failures - 1), signal);
        }
        await this.#open();
      } catch (thrown) {
        const error = (this.lastError = asError(thrown));
        this.report(error);
        const rejected = error instanceof FelixError && error.retry === "fatal";
        if (rejected && (typeof this.#options.token === "string" || ++rejections >= MAX_REJECTIONS)) {
          this.#abortOperations(error);
          this.#failures++;
          break;
        }
      }
    }
    this.#connecting = false;
    this.#changed.notify();
  }

  async #open(): Promise<void> {
    const token = await this.#fetchToken(this.#closer.signal);
    this.#closer.signal.throwIfAborted();
    const socket = new Socket(this.#url);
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
    this.#connectedAt = Date.now();
    this.lastError = undefined;
    queueMicrotask(() => this.#options.onConnect?.());
    if (typeof this.#options.token === "function") {
      void this.#renew(socket, token);
    }
  }

  async #fetchToken(signal: AbortSignal): Promise<string> {
    const { token } = this.#options;
    let timer: number | undefined;
    const fetched = new Promise<string>((resolve, reject) => {
      timer = setTimeout(() => reject(new Error("the token callback timed out")), CONNECT_TIMEOUT_MS);
      Promise.resolve(typeof token === "string" ? token : token()).then(resolve, reject);
    });
    const result = await until(fetched, signal).finally(() => clearTimeout(timer));
    if (typeof result !== "string" || result.trim() === "") {
      throw clientError("unauthenticated", "fatal", "the token must be a string that is not empty");
    }
    return result.trim();
  }

  async #authenticate(socket: Socket, token: string): Promise<void> {
    try {
      await socket.start({ op: "auth", tenant: this.#options.tenant, token }).ended;
    } catch (error) {
      // The broker does not say why it rejects a token.
      if (error instanceof FelixError && error.code === "unauthenticated" && expiryOf(token) < Date.now()) {
        error.message += ": the token has expired";
      }
      throw error;
    }
  }

  /** Renews a socket's token until the socket closes. A failed renewal leaves the old token in use. */
  async #renew(socket: Socket, token: string): Promise<void> {
    for (let failures = 0; !socket.closed.aborted; ) {
      const delay = failures > 0 ? backoff(failures) : renewalDelay(token, Date.now());
      if (delay === undefined) {
        return;
      }
      try {
        await sleep(delay, socket.closed);
        token = await this.#fetchToken(socket.closed);
        await this.#authenticate(socket, token);
        failures = 0;
      } catch (error) {
        failures++;
        if (socket === this.#current) {
          this.report(asError(error));
        }
      }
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
