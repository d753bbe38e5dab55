// Consumer groups, highest lag first.

import { request } from "./api.js";
import { h } from "./dom.js";
import { count } from "./format.js";
import { poll } from "./poll.js";
import { empty, hint, missingBrokers, notice, streamLink, table } from "./widgets.js";

/** @import { ConsumerGroup } from "./types.js" */

const maxRows = 200;

/** @type {(a: {lag: number}, b: {lag: number}) => number} */
const byLag = (a, b) => b.lag - a.lag;

/** @param {AbortSignal} signal */
export function groupsPage(signal) {
  return [h("h1", {}, "Consumer groups"), poll(signal, () => request("v1/consumer-groups", signal), render).element];
}

/** @param {{groups: ConsumerGroup[] | null, unreachable?: string[], missing_shards?: number}} list */
function render({ groups, unreachable, missing_shards }) {
  const warning = missingBrokers(unreachable) || (!!missing_shards && notice("warn", "This list is incomplete. Some shards are unavailable."));
  if (!groups?.length) {
    return [warning, empty("No consumer groups", "A group appears here once it consumes a stream that you can manage.")];
  }
  const rows = groups.toSorted(byLag).slice(0, maxRows);
  return [
    warning,
    table("Consumer groups", rows, [
      { title: "Group", cell: (g) => g.group },
      { title: "Stream", cell: streamLink },
      { title: "Lag", numeric: true, cell: (g) => count(g.lag) },
      { title: "In flight", numeric: true, cell: (g) => count(g.in_flight) },
      { title: "Dead letters", numeric: true, cell: (g) => h("span", { class: g.dead_letters ? "bad" : "" }, count(g.dead_letters)) },
      { title: "Slowest shard", numeric: true, cell: (g) => (g.lag > 0 ? String(g.shards.toSorted(byLag)[0].shard) : "–") },
    ]),
    hint(`Showing ${rows.length} of ${count(groups.length)}, highest lag first.`),
  ];
}
