import { Cache } from "./cache.js";
import { Connection } from "./connection.js";
import { percentEncode } from "./encoding.js";
import { bindMembers } from "./proxy.js";
import { Publisher } from "./publisher.js";
import { Requester } from "./requests.js";
import { Stream } from "./stream.js";
import type { ClientOptions } from "./types.js";

/** A client with one WebSocket, which it opens on first use and reopens after failures. */
export class Client {
  readonly #tenant: string;
  readonly #connection: Connection;
  readonly #requester: Requester;
  readonly #publisher: Publisher;

  constructor(options: ClientOptions) {
    const { url, tenant, token, timeoutMs = 30_000 } = options;
    if ((token as unknown) instanceof Promise) {
      throw new TypeError("the option token is a promise; pass your token function without calling it");
    }
    if (!url || !tenant || typeof tenant !== "string" || !["string", "function"].includes(typeof token)) {
      throw new TypeError("a Felix client requires the options url, tenant and token");
    }
    if (!(timeoutMs > 0 && timeoutMs < 2 ** 31)) {
      throw new RangeError("timeoutMs must be from 1 to 2,147,483,647");
    }
    if (typeof WebSocket === "undefined") {
      throw new Error("the Felix client requires WebSocket, which Node.js has from version 22");
    }
    bindMembers(this, Client.prototype);
    this.#tenant = tenant;
    this.#connection = new Connection(options);
    this.#requester = new Requester(this.#connection, timeoutMs);
    this.#publisher = new Publisher(this.#connection, this.#requester);
  }

  /** Returns the stream NAME or NAMESPACE/NAME, without contacting the broker. */
  stream(name: string): Stream {
    return new Stream(this.#connection, this.#requester, this.#publisher, this.#path("streams", name));
  }

  /** Returns the cache NAME or NAMESPACE/NAME, without contacting the broker. */
  cache(name: string): Cache {
    return new Cache(this.#connection, this.#requester, this.#path("caches", name));
  }

  /**
   * Gets a new token now, and resolves when the broker has accepted it. No request is sent meanwhile.
   * If its subject differs, all subscriptions and pending requests fail with the code `user_changed`.
   * If the token function returns null, they fail with `signed_out`, and this call resolves.
   * Pending writes also fail if the previous user is unknown. After a failure, the client reconnects with a new token.
   */
  renewToken(): Promise<void> {
    return this.#connection.renewToken();
  }

  /** Closes the connection. Subscriptions end, and pending requests fail with the code `closed`. */
  close(): void {
    this.#connection.close();
  }

  #path(kind: string, name: string): string {
    const [, namespace = "default", last] = /^(?:([^/]+)\/)?([^/]+)$/.exec(name || "") ?? [];
    if (!last) {
      throw new TypeError(`name "${name}" must be NAME or NAMESPACE/NAME`);
    }
    return `/v1/${kind}/${[this.#tenant, namespace, last].map(percentEncode).join("/")}`;
  }
}
