// Turns the options of a token into its permissions. Any value can be a user's text, so none may act as a wildcard, and
// a value that is missing or empty is an error instead of a wider grant.

import { checkOptions } from "./options.js";

interface Grant {
  /** Defaults to `default`. */
  namespace?: string;
  /** Grants only this key. */
  key?: string;
  /** Grants only the keys that begin with this text. End it with a separator, because `acme` also covers `acme2`. */
  keyPrefix?: string;
}

/** A stream's name, or some of its keys. */
export type StreamGrant = string | (Grant & { stream: string });

/** A cache's name, or some of its keys. */
export type CacheGrant = string | (Grant & { cache: string });

export interface Permissions {
  /** Allows subscriptions, tables and reads. */
  read?: StreamGrant | readonly StreamGrant[];
  publish?: StreamGrant | readonly StreamGrant[];
  /** Allows reading a whole stream, and taking records from its consumer groups. It is meant for workers. */
  consume?: StreamGrant | readonly StreamGrant[];
  readCache?: CacheGrant | readonly CacheGrant[];
  writeCache?: CacheGrant | readonly CacheGrant[];
}

type Kind = "stream" | "cache";

const ACTIONS: readonly (readonly [keyof Permissions, string, Kind])[] = [
  ["read", "stream.read", "stream"],
  ["publish", "stream.publish", "stream"],
  ["consume", "stream.subscribe", "stream"],
  ["readCache", "cache.read", "cache"],
  ["writeCache", "cache.write", "cache"],
];

/** @internal */
export const PERMISSION_OPTIONS = ACTIONS.map(([option]) => option).join(" ");

/** @internal Returns the perms claim. */
export function permissionsOf(tenant: string, options: Permissions): string[] {
  const permissions = ACTIONS.flatMap(([option, action, kind]) => {
    const grants: unknown[] = [options[option] ?? []].flat();
    return grants.map((grant) => `${action}:${resourceOf(tenant, option, kind, grant)}`);
  });
  if (permissions.length === 0) {
    throw new TypeError(`a token needs a permission; use one of: ${PERMISSION_OPTIONS}`);
  }
  return permissions;
}

function resourceOf(tenant: string, option: string, kind: Kind, grant: unknown): string {
  const fields = (typeof grant === "object" && grant !== null ? grant : { [kind]: grant }) as Record<string, unknown>;
  checkOptions(fields, option === "consume" ? "stream namespace" : `${kind} namespace key keyPrefix`);
  const namespace = "namespace" in fields ? checkName(`${option}.namespace`, fields.namespace) : "default";
  const path = `${tenant}/${namespace}/${checkName(`${option}.${kind}`, fields[kind])}`;
  const isPrefix = "keyPrefix" in fields;
  if (!isPrefix && !("key" in fields)) {
    return `${kind}:${path}`;
  }
  if (isPrefix && "key" in fields) {
    throw new TypeError(`${option} has both key and keyPrefix; use an array of two grants`);
  }
  const key = isPrefix ? requireText(`${option}.keyPrefix`, fields.keyPrefix) : requireText(`${option}.key`, fields.key);
  const wildcard = isPrefix ? "*" : "";
  if (kind === "stream") {
    return `key:${path}/${encodeURIComponent(key).replaceAll("*", "%2A")}${wildcard}`;
  }
  if (!isPrefix && key.endsWith("*")) { // permissions on cache keys have no escape
    throw new RangeError(`${option}.key must not end with *, which would grant other keys too`);
  }
  return `cache:${path}/${key}${wildcard}`;
}

/** @internal Returns a tenant's, namespace's, stream's or cache's name. */
export function checkName(option: string, value: unknown): string {
  const name = requireText(option, value);
  if (!/^\w[\w.-]*$/.test(name)) {
    const hint = name.includes("/") ? "; pass a namespace as the option namespace" : "";
    throw new RangeError(`${option} ${JSON.stringify(name)} must consist of A-Z a-z 0-9 . _ - and must not start with . or -${hint}`);
  }
  return name;
}

/** @internal */
export function requireText(option: string, value: unknown): string {
  if (typeof value !== "string" || value === "") {
    throw new TypeError(`${option} must be a string that is not empty, but is ${value === "" ? "empty" : typeof value}`);
  }
  if (/\p{Surrogate}/u.test(value)) { // UTF-8 would turn different texts into the same one
    throw new RangeError(`${option} must be valid Unicode`);
  }
  return value;
}
