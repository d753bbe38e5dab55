// The subscribers of the whole cluster, slowest first.

import { request } from "./api.js";
import { h } from "./dom.js";
import { count, fullName } from "./format.js";
import { poll } from "./poll.js";
import { badge, empty, hint, missingBrokers, streamLink, table } from "./widgets.js";

/** @import { Subscription } from "./types.js" */
/** @import { Tone } from "./widgets.js" */

/** @typedef {Subscription[]} Subscriber The subscriptions to the shards of one stream. */

const maxSubscriptions = 2000;
const maxRows = 200;
/** A subscriber has the first of these states that one of its shards has. */
const states = ["blocked", "behind", "live"];
/** @type {Record<string, Tone | undefined>} */
const tones = { blocked: "bad", behind: "warn" };

/** @param {AbortSignal} signal */
export function subscribersPage(signal) {
  const load = () => request(`v1/subscriptions?scope=cluster&sort=lag&limit=${maxSubscriptions}`, signal);
  return [h("h1", {}, "Subscribers"), poll(signal, load, render).element];
}

/**
 * Combines the subscriptions that a connection has to one stream with one filter. If the connection has several to a
 * shard, each belongs to another subscriber, in the order in which they began.
 * @param {Subscription[]} subscriptions
 * @returns {Subscriber[]}
 */
function bySubscriber(subscriptions) {
  /** @type {Map<string, number>} */
  const earlier = new Map();
  /** @type {Map<string, Subscriber>} */
  const subscribers = new Map();
  for (const s of subscriptions.toSorted((a, b) => a.id - b.id)) {
    const reader = JSON.stringify([s.node, s.remote, s.principal, fullName(s), s.key_filter, s.latest_per_key]);
    const number = earlier.get(`${s.shard} ${reader}`) ?? 0;
    earlier.set(`${s.shard} ${reader}`, number + 1);
    subscribers.set(`${number} ${reader}`, [...(subscribers.get(`${number} ${reader}`) ?? []), s]);
  }
  return [...subscribers.values()].sort((a, b) => sum(b, "lag_records") - sum(a, "lag_records"));
}

/** @type {(subscriber: Subscriber, field: "lag_records" | "dropped" | "delivered") => number} */
const sum = (subscriber, field) => subscriber.reduce((total, s) => total + s[field], 0);

/**
 * Lists numbers as in "0–3, 7".
 * @param {number[]} numbers
 */
function ranges(numbers) {
  /** @type {{first: number, last: number}[]} */
  const runs = [];
  for (const n of numbers.toSorted((a, b) => a - b)) {
    const run = runs.at(-1);
    if (run && run.last === n - 1) {
      run.last = n;
    } else {
      runs.push({ first: n, last: n });
    }
  }
  return runs.map(({ first, last }) => (first === last ? `${first}` : `${first}–${last}`)).join(", ");
}

/** @param {Subscriber} subscriber */
function stateCell(subscriber) {
  const state = states.find((state) => subscriber.some((s) => s.state === state)) ?? subscriber[0].state;
  return badge(tones[state] ?? "good", state);
}

/** @param {Subscriber} subscriber */
function filterCell([{ key_filter, latest_per_key }]) {
  const keys = key_filter ? h("pre", { class: "key" }, key_filter) : h("span", { class: "muted" }, "none");
  return h("div", {}, keys, !!latest_per_key && h("div", {}, h("small", { class: "muted" }, "latest per key")));
}

/** @param {{subscriptions: Subscription[], total: number, missing_brokers?: string[]}} list */
function render({ subscriptions, total, missing_brokers }) {
  if (total === 0) {
    return [missingBrokers(missing_brokers), empty("No subscribers", "Subscribers of the streams that you can manage appear here.")];
  }
  const subscribers = bySubscriber(subscriptions);
  const shown = subscribers.slice(0, maxRows);
  const extent =
    subscriptions.length < total
      ? `Showing ${shown.length} subscribers, slowest first. Only the slowest ${count(subscriptions.length)} of ${count(total)} subscriptions to shards are counted.`
      : `Showing ${shown.length} of ${count(subscribers.length)}, slowest first.`;
  return [
    missingBrokers(missing_brokers),
    table("Subscribers", shown, [
      { title: "Stream", cell: ([s]) => streamLink(s) },
      { title: "Filter", cell: filterCell },
      { title: "Shards", numeric: true, cell: (all) => ranges(all.map((s) => s.shard)) },
      { title: "State", cell: stateCell },
      { title: "Lag", numeric: true, cell: (all) => count(sum(all, "lag_records")) },
      { title: "Dropped", numeric: true, cell: (all) => h("span", { class: sum(all, "dropped") ? "bad" : "" }, count(sum(all, "dropped"))) },
      { title: "Delivered", numeric: true, cell: (all) => count(sum(all, "delivered")) },
      { title: "Principal", cell: ([s]) => s.principal },
      { title: "Address", cell: ([s]) => s.remote },
      { title: "Broker", cell: ([s]) => s.node ?? "–" },
      { title: "IDs", numeric: true, cell: (all) => ranges(all.map((s) => s.id)) },
    ]),
    hint(`${extent} Lag is the number of committed records not yet sent.`),
  ];
}
