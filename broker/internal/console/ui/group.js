// The page of one consumer group.

import { request } from "./api.js";
import { h } from "./dom.js";
import { count } from "./format.js";
import { deadLetterCount, incomplete } from "./groups.js";
import { poll } from "./poll.js";
import { empty, hint, stats, streamLink, table } from "./widgets.js";

/** @import { GroupList, Name } from "./types.js" */

/**
 * @param {AbortSignal} signal
 * @param {Name} name
 * @param {string} group
 */
export function groupPage(signal, name, group) {
  const load = () => request(`v1/consumer-groups?${new URLSearchParams({ ...name, group })}`, signal);
  return [h("h1", {}, `Group ${group}`), h("p", {}, "Stream ", streamLink(name)), poll(signal, load, render).element];
}

/** @param {GroupList} list */
function render(list) {
  const group = list.groups?.at(0);
  if (!group) {
    return [incomplete(list), empty("No such group", "The group does not exist, or your token cannot manage its stream.")];
  }
  return [
    incomplete(list),
    h("div", { class: "card" }, stats({ Lag: count(group.lag), "In flight": count(group.in_flight), "Dead letters": count(group.dead_letters) })),
    table("Shards", group.shards, [
      { title: "Shard", cell: (s) => String(s.shard) },
      { title: "Broker", cell: (s) => s.broker ?? "–" },
      { title: "Committed offset", numeric: true, cell: (s) => String(s.committed) },
      { title: "Next offset", numeric: true, cell: (s) => String(s.tail) },
      { title: "Lag", numeric: true, cell: (s) => count(s.lag) },
      { title: "In flight", numeric: true, cell: (s) => count(s.in_flight) },
      { title: "Dead letters", numeric: true, cell: deadLetterCount },
    ]),
    group.dead_letters > 0 && hint("Use “felix group” to list, redrive or discard dead letters."),
  ];
}
