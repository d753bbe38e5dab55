import type { Connection } from "./connection.js";
import { type Bytes, Content, contentOf, parseExact, query, toBytes, toText } from "./encoding.js";
import { FelixError } from "./errors.js";
import { checkOptions, FOLLOW_OPTIONS } from "./options.js";
import { bindMembers } from "./proxy.js";
import type { Requester } from "./requests.js";
import type { Request, Response } from "./socket.js";
import { type FollowOptions, Subscription } from "./subscription.js";

export interface CacheEntry {
  value: Content;
  version: bigint;
  expiresAt: Date | undefined;
}

export type CacheEvent =
  | ({ type: "put"; shard: number; key: string } & CacheEntry)
  /** The key was deleted or has expired. */
  | { type: "delete"; shard: number; key: string; version: bigint }
  /** Discard the keys of the shard, or all keys if `shard` is undefined. A snapshot follows. */
  | { type: "reset"; shard: number | undefined }
  /** The shard's snapshot is complete. */
  | { type: "synced"; shard: number };

export interface PutOptions {
  /** Milliseconds after which the key expires. Defaults to never. */
  ttlMs?: number | undefined;
  /** Writes only if the key has this version or, with null, is absent. Otherwise the error has status 412. */
  ifVersion?: bigint | null | undefined;
}

/** Selects one key, a prefix, or by default all keys. */
export interface WatchOptions extends FollowOptions {
  key?: string | undefined;
  prefix?: string | undefined;
  /** Whether to begin with the current values. Defaults to false. */
  snapshot?: boolean | undefined;
}

interface ChangeBody {
  shard: number;
  key: string;
  version: bigint;
  deleted?: boolean;
  value?: string;
  value_base64?: string;
  expires_at?: string;
}

const dateOf = (text: string | undefined) => (text ? new Date(text) : undefined);

function decode(type: string, data: unknown): CacheEvent | undefined {
  const { shard, key, version, ...change } = data as ChangeBody;
  if (type !== "message") {
    return type === "reset" || type === "synced" ? { type, shard } : undefined;
  }
  if (change.deleted) {
    return { type: "delete", shard, key, version };
  }
  return { type: "put", shard, key, version, value: contentOf(change.value, change.value_base64), expiresAt: dateOf(change.expires_at) };
}

function condition(version: bigint | null | undefined): Request["headers"] {
  if (version === null) {
    return { "If-None-Match": "*" };
  }
  return version === undefined ? {} : { "If-Match": `"${version}"` };
}

/** A cache. Get one from `Client.cache`. A write is not retried after an unknown outcome. */
export class Cache {
  readonly #connection: Connection;
  readonly #requester: Requester;
  readonly #path: string;

  /** @internal */
  constructor(connection: Connection, requester: Requester, path: string) {
    bindMembers(this, Cache.prototype);
    this.#connection = connection;
    this.#requester = requester;
    this.#path = path;
  }

  /** Returns a key's entry, or undefined if it is absent. */
  async get(key: string): Promise<CacheEntry | undefined> {
    try {
      const { body, version = 0n, expires_at } = await this.#send(key, { op: "GET" });
      return { value: new Content(body), version, expiresAt: dateOf(expires_at) };
    } catch (error) {
      if (error instanceof FelixError && error.reason === "key_not_found") {
        return undefined;
      }
      throw error;
    }
  }

  /** Stores a value and returns its version. */
  async put(key: string, value: Bytes, options: PutOptions = {}): Promise<bigint> {
    checkOptions(options, "ttlMs ifVersion");
    const { ttlMs, ifVersion } = options;
    const ttl = ttlMs === undefined ? undefined : `${ttlMs}ms`;
    const { body } = await this.#send(key, { op: "PUT", headers: condition(ifVersion), body: toBytes(value) }, ttl);
    return (parseExact(toText(body)) as { version: bigint }).version;
  }

  /** Deletes a key and reports whether it existed. */
  async delete(key: string, options: { ifVersion?: bigint | undefined } = {}): Promise<boolean> {
    checkOptions(options, "ifVersion");
    const { body } = await this.#send(key, { op: "DELETE", headers: condition(options.ifVersion) });
    return (parseExact(toText(body)) as { deleted: boolean }).deleted;
  }

  /** Starts a watch. If it cannot resume at its position, it delivers a reset and a snapshot. */
  watch(options: WatchOptions = {}): Subscription<CacheEvent> {
    checkOptions(options, `key prefix snapshot ${FOLLOW_OPTIONS}`);
    const { key, prefix, snapshot } = options;
    return new Subscription(this.#connection, `${this.#path}/events${query({ key, prefix, snapshot: snapshot?.toString() })}`, decode, options);
  }

  #send(key: string, request: Request, ttl?: string): Promise<Response> {
    const path = `${this.#path}/value`;
    return this.#requester.send({ ...request, path: path + query({ key, ttl }) }, path + query({ key }));
  }
}
