// The keys of a cache, read from the snapshot of a watch.

import { BrokerError, describe, parse } from "./api.js";
import { h, update } from "./dom.js";
import { hex, truncate } from "./recordtable.js";
import { connect } from "./tail.js";
import { empty, form, hint, notice, table } from "./widgets.js";

/** @import { CacheChange } from "./types.js" */
/** @typedef {{shard: number, key: string, version: bigint, value: string, expires?: string}} Row */

const maxKeys = 200;

/**
 * @param {string} path
 * @param {AbortSignal} pageSignal
 */
export function keyBrowser(path, pageSignal) {
  const prefix = h("input", { type: "search", placeholder: "Prefix (press /)", "aria-label": "Key prefix" });
  const list = h("div", { class: "stack" });
  let loading = new AbortController();

  async function show() {
    loading.abort();
    loading = new AbortController();
    const signal = AbortSignal.any([pageSignal, loading.signal]);
    update(list, hint("Loading…"));
    try {
      const rows = await readKeys(path, prefix.value, signal);
      signal.throwIfAborted();
      update(list, ...render(rows));
    } catch (error) {
      if (!signal.aborted) {
        update(list, notice("bad", describe(error)));
      }
    }
  }

  show();
  return h("section", { class: "card stack records" }, form("row", show, h("h2", { class: "grow" }, "Keys"), prefix, h("button", {}, "Load")), list);
}

/**
 * Returns the keys with a prefix. It stops once it has more than `maxKeys`.
 * @param {string} path
 * @param {string} prefix
 * @param {AbortSignal} signal
 */
async function readKeys(path, prefix, signal) {
  /** @type {Map<string, Row>} */
  const rows = new Map();
  const synced = new Set();
  let shards = Infinity;
  for await (const { event = "message", data } of connect(`${path}/events?${new URLSearchParams({ prefix, snapshot: "true" })}`, signal)) {
    const body = data && parse(data);
    if (event === "end") {
      throw new BrokerError(body);
    } else if (event === "start") {
      shards = body.shards;
    } else if (event === "synced") {
      synced.add(body.shard);
    } else if (event === "reset") {
      synced.delete(body.shard);
      rows.forEach((row, key) => row.shard === body.shard && rows.delete(key));
    } else if (body?.deleted) {
      rows.delete(body.key);
    } else if (body) {
      rows.set(body.key, rowOf(body));
    }
    if (synced.size === shards || rows.size > maxKeys) {
      return [...rows.values()];
    }
  }
  throw new Error("the event stream ended");
}

/** @type {(change: CacheChange) => Row} */
const rowOf = (c) => ({ shard: c.shard, key: c.key, version: c.version, expires: c.expires_at, value: truncate(c.value ?? hex(c.value_base64 ?? "")) });

/** @param {Row[]} rows */
function render(rows) {
  if (rows.length === 0) {
    return [empty("No keys", "No key has this prefix. Counters are not listed.")];
  }
  const sorted = rows.slice(0, maxKeys).toSorted((a, b) => (a.key < b.key ? -1 : 1));
  return [
    table("Keys", sorted, [
      { title: "Key", cell: (r) => h("pre", { class: "key" }, r.key) },
      { title: "Version", numeric: true, cell: (r) => String(r.version) },
      { title: "Expires", cell: (r) => (r.expires ? h("time", { datetime: r.expires }, new Date(r.expires).toLocaleString()) : "–") },
      { title: "Value", cell: (r) => h("pre", {}, r.value) },
    ]),
    rows.length > maxKeys && hint(`Showing ${maxKeys} keys. Enter a longer prefix to find the others.`),
  ];
}
