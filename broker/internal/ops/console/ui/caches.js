// The list of caches, and the page of one cache.

import { request } from "./api.js";
import { keyBrowser } from "./cachekeys.js";
import { h, update } from "./dom.js";
import { bytes, count, encodeName, fullName } from "./format.js";
import { pagedList } from "./pagedlist.js";
import { poll } from "./poll.js";
import { settings } from "./settings.js";
import { formatTotal, health } from "./summary.js";
import { cacheLink, hint, stats, table } from "./widgets.js";

/** @import { Cache, Name, Shard } from "./types.js" */

/** @type {(cache: Cache) => Name} */
const nameOf = ({ spec }) => ({ tenant: spec.tenant, namespace: spec.namespace, stream: spec.cache });

/** @param {Shard[]} shards */
function totals(shards) {
  /** @param {(shard: Shard) => number | undefined} value */
  const sum = (value) => shards.reduce((total, shard) => total + (value(shard) ?? 0), 0);
  return {
    Keys: formatTotal(shards, sum((s) => s.keys), count),
    Size: formatTotal(shards, sum((s) => s.cache_bytes), bytes),
    Watches: count(sum((s) => s.subscriptions)),
  };
}

/** @param {AbortSignal} signal */
export function cachesPage(signal) {
  return pagedList(signal, {
    title: "Caches",
    kind: "caches",
    sorts: { name: "By name", size: "Largest first", records: "Most keys first", subscriptions: "Most watches first" },
    advice: "Create one with “felix cache create NAME”, or sign in with a token that can read existing caches.",
    render: (/** @type {Cache[]} */ caches) =>
      table("Caches", caches, [
        { title: "Cache", cell: (c) => cacheLink(nameOf(c)) },
        { title: "Status", cell: (c) => health(c.shards) },
        { title: "Durability", cell: (c) => c.spec.durability },
        { title: "Shards", numeric: true, cell: (c) => count(c.shards.length) },
        { title: "Keys", numeric: true, cell: (c) => totals(c.shards).Keys },
        { title: "Size", numeric: true, cell: (c) => totals(c.shards).Size },
        { title: "Watches", numeric: true, cell: (c) => totals(c.shards).Watches },
      ]),
  });
}

/**
 * @param {AbortSignal} signal
 * @param {Name} name
 */
export function cachePage(signal, name) {
  const path = `v1/caches/${encodeName(name)}`;
  const keys = h("div", { hidden: "" }, keyBrowser(path, signal));
  const details = h("section", { class: "stack shards" });
  const summary = poll(
    signal,
    () => request(path, signal),
    (/** @type {Cache} */ cache) => {
      keys.hidden = false;
      update(details, h("h2", {}, "Shards"), shardTable(cache.shards), ...settings(cache.spec));
      return [h("div", { class: "card" }, stats({ ...totals(cache.shards), Durability: cache.spec.durability }))];
    },
  );
  return [h("h1", {}, `Cache ${fullName(name)}`), summary.element, keys, details];
}

/** @param {Shard[]} shards */
function shardTable(shards) {
  return table("Shards", shards, [
    { title: "Shard", cell: (s) => String(s.shard) },
    { title: "Status", cell: (s) => h("div", {}, health([s]), hint(s.error ?? s.note ?? "")) },
    { title: "Leader", cell: (s) => s.leader ?? s.owner ?? "–" },
    { title: "Keys", numeric: true, cell: (s) => totals([s]).Keys },
    { title: "Size", numeric: true, cell: (s) => totals([s]).Size },
    { title: "Watches", numeric: true, cell: (s) => totals([s]).Watches },
  ]);
}
