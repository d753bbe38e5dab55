// The subscribers of the whole cluster, slowest first.

import { request } from "./api.js";
import { h } from "./dom.js";
import { count } from "./format.js";
import { poll } from "./poll.js";
import { badge, empty, hint, missingBrokers, streamLink, table } from "./widgets.js";

/** @import { Subscription } from "./types.js" */
/** @import { Tone } from "./widgets.js" */

/** @type {Record<string, Tone | undefined>} */
const tones = { blocked: "bad", behind: "warn" };

/** @param {AbortSignal} signal */
export function subscribersPage(signal) {
  const load = () => request("v1/subscriptions?scope=cluster&sort=lag&limit=200", signal);
  return [h("h1", {}, "Subscribers"), poll(signal, load, render).element];
}

/** @param {{subscriptions: Subscription[], total: number, missing_brokers?: string[]}} list */
function render({ subscriptions, total, missing_brokers }) {
  if (total === 0) {
    return [missingBrokers(missing_brokers), empty("No subscribers", "Subscribers of the streams that you can manage appear here.")];
  }
  return [
    missingBrokers(missing_brokers),
    table("Subscribers", subscriptions, [
      { title: "Stream", cell: streamLink },
      { title: "Shard", numeric: true, cell: (s) => String(s.shard) },
      { title: "State", cell: (s) => badge(tones[s.state] ?? "good", s.state) },
      { title: "Lag", numeric: true, cell: (s) => count(s.lag_records) },
      { title: "Dropped", numeric: true, cell: (s) => h("span", { class: s.dropped ? "bad" : "" }, count(s.dropped)) },
      { title: "Delivered", numeric: true, cell: (s) => count(s.delivered) },
      { title: "Principal", cell: (s) => s.principal },
      { title: "Address", cell: (s) => s.remote },
      { title: "Broker", cell: (s) => s.node ?? "–" },
      { title: "ID", numeric: true, cell: (s) => String(s.id) },
    ]),
    hint(`Showing ${subscriptions.length} of ${count(total)}, slowest first. Lag is the number of committed records not yet sent.`),
  ];
}
