// Requests to the broker that serves the console.

import { signOut, token } from "./session.js";

/** @import { ErrorBody } from "./types.js" */

const timeoutMs = 15_000;
const offsetFields = new Set(["offset", "oldest_offset", "next_offset", "gap_offsets", "next", "end", "from", "to", "version", "committed", "tail"]);

/** An error that the broker reported. Other errors mean that it did not respond. */
export class BrokerError extends Error {
  /** @param {ErrorBody} body */
  constructor(body) {
    super(body.message);
    this.code = body.code;
    this.retry = body.retry;
    this.reason = body.detail?.reason;
  }
}

/** @param {unknown} error */
export function describe(error) {
  return error instanceof BrokerError ? `Error: ${error.message} (${error.code}).` : "Disconnected from the broker.";
}

/**
 * Parses a response. Offsets become BigInts, because they can exceed 2^53.
 * @param {string} text
 */
export function parse(text) {
  /** @type {(key: string, value: unknown, context?: {source: string}) => unknown} */
  const revive = (key, value, context) => (typeof value === "number" && offsetFields.has(key) ? BigInt(context?.source ?? value) : value);
  return JSON.parse(text, revive);
}

/**
 * Sends a request and returns the response if it succeeded. A rejected token ends the session.
 * @param {string} path Relative to the API root, so that a proxy can add a prefix.
 * @param {RequestInit} init
 */
export async function send(path, init) {
  const response = await fetch(`../${path}`, { ...init, cache: "no-store", headers: { Authorization: `Bearer ${token()}` } });
  const notReady = path === "readyz" && response.status === 503;
  if (response.ok || notReady) {
    return response;
  }
  const body = await response.json();
  if (response.status === 401) {
    signOut(`Authentication failed: ${body.message}.`);
  }
  throw new BrokerError(body);
}

/**
 * Sends a request and returns its parsed response.
 * @param {string} path
 * @param {AbortSignal} signal
 * @param {RequestInit} [init]
 */
export async function request(path, signal, init) {
  const response = await send(path, { ...init, signal: AbortSignal.any([signal, AbortSignal.timeout(timeoutMs)]) });
  return parse(await response.text());
}
