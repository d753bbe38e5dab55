// A live subscription that resumes after errors.

import { BrokerError, describe, parse, send } from "./api.js";
import { EventParser } from "./events.js";
import { sleep } from "./poll.js";

/** @import { StreamRecord } from "./types.js" */

/**
 * @typedef {object} Listener
 * @property {(record: StreamRecord) => void} record
 * @property {(state: "live" | "reconnecting" | "failed", problem?: string) => void} state
 * @property {(message: string) => void} skipped
 */

export const retryMs = 1000;
// Several of the broker's keep-alive intervals.
const silenceMs = 60_000;
// Above this rate the console skips ahead, so that it does not become the stream's slowest subscriber.
const maxRecordsPerSecond = 2000;

/**
 * An expired token is retried, because a proxy may renew it. Otherwise the retry ends the session.
 * @param {unknown} error
 */
export const isPermanent = (error) => error instanceof BrokerError && error.retry === "fatal" && error.code !== "unauthenticated";

/**
 * Delivers a stream's records until `signal` aborts or the broker reports a permanent error.
 * @param {string} path
 * @param {URLSearchParams} query Its start position is advanced as events arrive.
 * @param {AbortSignal} signal
 * @param {Listener} listener
 */
export async function tail(path, query, signal, listener) {
  while (!signal.aborted) {
    try {
      await readUntilOverrun(path, query, signal, listener);
      resumeAt(query, "latest");
      listener.skipped("Records arrived too quickly to display, so some were skipped. Use Seek to read them all.");
    } catch (error) {
      if (signal.aborted) {
        return;
      }
      if (error instanceof BrokerError && (error.reason === "too_old" || error.reason === "in_future")) {
        resumeAt(query, "latest");
        listener.skipped("The last position is no longer available. Showing new records.");
      } else if (error instanceof BrokerError && error.code === "limit_exceeded" && error.reason === "key_filter" && query.has("last")) {
        resumeAt(query, "latest");
        listener.skipped("The search for earlier matches took too long. Showing new records. Use Seek to read the others.");
      } else if (isPermanent(error)) {
        listener.state("failed", describe(error));
        return;
      } else {
        listener.state("reconnecting", error instanceof BrokerError ? describe(error) : "");
      }
    }
    await sleep(retryMs);
  }
}

/**
 * @param {URLSearchParams} query
 * @param {string} position
 */
function resumeAt(query, position) {
  query.delete("last"); // the broker rejects it together with "from"
  query.set("from", position);
}

/**
 * Reads one connection. Returns if records arrive too quickly, and throws when the connection ends.
 * @type {typeof tail}
 */
async function readUntilOverrun(path, query, signal, listener) {
  let windowStart = 0;
  let received = 0;
  for await (const { event = "message", data, id } of connect(`${path}/events?format=json&${query}`, signal)) {
    signal.throwIfAborted();
    if (id) {
      resumeAt(query, id);
    }
    const body = data && parse(data);
    if (event === "start") {
      listener.state("live");
    } else if (event === "end") {
      throw new BrokerError(body);
    } else if (event === "gap") {
      listener.skipped(`Records of shard ${body.shard} were missed between offsets ${body.from} and ${body.to}.`);
    } else if (event === "message" && body) {
      listener.record(body);
    }
    if (performance.now() - windowStart > 1000) {
      windowStart = performance.now();
      received = 0;
    }
    if (++received > maxRecordsPerSecond) {
      return;
    }
  }
  throw new Error("the event stream ended");
}

/**
 * Yields the events of one response.
 * @param {string} url
 * @param {AbortSignal} signal
 */
export async function* connect(url, signal) {
  const connection = new AbortController();
  const close = () => connection.abort();
  let watchdog = setTimeout(close, silenceMs);
  try {
    const response = await send(url, { signal: AbortSignal.any([signal, connection.signal]) });
    const reader = response.body?.getReader();
    const parser = new EventParser();
    for (let chunk = await reader?.read(); chunk?.value; chunk = await reader?.read()) {
      clearTimeout(watchdog);
      watchdog = setTimeout(close, silenceMs);
      yield* parser.push(chunk.value);
    }
  } finally {
    clearTimeout(watchdog);
    close();
  }
}
