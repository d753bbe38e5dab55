// Consumer groups, highest lag first.

import { request } from "./api.js";
import { h } from "./dom.js";
import { count, encodeName } from "./format.js";
import { poll } from "./poll.js";
import { empty, hint, missingBrokers, notice, streamLink, table } from "./widgets.js";

/** @import { GroupList } from "./types.js" */

const maxRows = 200;

/** @type {(a: {lag: number}, b: {lag: number}) => number} */
const byLag = (a, b) => b.lag - a.lag;

/** @param {AbortSignal} signal */
export function groupsPage(signal) {
  return [h("h1", {}, "Consumer groups"), poll(signal, () => request("v1/consumer-groups", signal), render).element];
}

/** @param {GroupList} list */
export function incomplete({ unreachable, missing_shards }) {
  return missingBrokers(unreachable) || (!!missing_shards && notice("warn", "This list is incomplete. Some shards are unavailable."));
}

/** @type {(row: {dead_letters: number}) => HTMLElement} */
export const deadLetterCount = (row) => h("span", { class: row.dead_letters ? "bad" : "" }, count(row.dead_letters));

/** @param {GroupList} list */
function render(list) {
  const [groups, warning] = [list.groups, incomplete(list)];
  if (!groups?.length) {
    return [warning, empty("No consumer groups", "A group appears here once it consumes a stream that you can manage.")];
  }
  const rows = groups.toSorted(byLag).slice(0, maxRows);
  return [
    warning,
    table("Consumer groups", rows, [
      { title: "Group", cell: (g) => h("a", { href: `#/groups/${encodeName(g)}/${encodeURIComponent(g.group)}` }, g.group) },
      { title: "Stream", cell: streamLink },
      { title: "Lag", numeric: true, cell: (g) => count(g.lag) },
      { title: "In flight", numeric: true, cell: (g) => count(g.in_flight) },
      { title: "Dead letters", numeric: true, cell: deadLetterCount },
      { title: "Slowest shard", numeric: true, cell: (g) => (g.lag > 0 ? String(g.shards.toSorted(byLag)[0].shard) : "–") },
    ]),
    hint(`Showing ${rows.length} of ${count(groups.length)}, highest lag first.`),
  ];
}
