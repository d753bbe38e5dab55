// The page of one consumer group.

import { request } from "./api.js";
import { deadLetterList } from "./deadletters.js";
import { h, update } from "./dom.js";
import { count, encodeName } from "./format.js";
import { deadLetterCount, incomplete } from "./groups.js";
import { poll } from "./poll.js";
import { settings } from "./settings.js";
import { empty, stats, streamLink, table } from "./widgets.js";

/** @import { GroupList, Name } from "./types.js" */

const settingsTimeoutMs = 3000;

/**
 * @param {AbortSignal} signal
 * @param {Name} name
 * @param {string} group
 */
export function groupPage(signal, name, group) {
  const path = `v1/streams/${encodeName(name)}/groups/${encodeURIComponent(group)}`;
  const deadLetters = deadLetterList(path, signal);
  const policy = h("section", { class: "stack shards" });

  async function load() {
    /** @type {GroupList} */
    const list = await request(`v1/consumer-groups?${new URLSearchParams({ ...name, group })}`, signal);
    return { list, spec: list.groups?.length ? await readSettings(path, signal) : undefined };
  }

  const summary = poll(signal, load, ({ list, spec }) => {
    deadLetters.setGroup(list.groups?.at(0));
    update(policy, ...(spec ? settings(spec) : []));
    return render(list);
  });
  return [h("h1", {}, `Group ${group}`), h("p", {}, "Stream ", streamLink(name)), summary.element, deadLetters.element, policy];
}

/**
 * Returns a group's settings, or undefined if the broker cannot report them: while shard 0 is unavailable, and until
 * format version 7 is finalized. The group's progress is still worth showing then.
 * @param {string} path
 * @param {AbortSignal} signal
 * @returns {Promise<object | undefined>}
 */
function readSettings(path, signal) {
  return request(path, AbortSignal.any([signal, AbortSignal.timeout(settingsTimeoutMs)])).catch(() => undefined);
}

/** @param {GroupList} list */
function render(list) {
  const group = list.groups?.at(0);
  if (!group) {
    return [incomplete(list), empty("No such group", "The group does not exist, or your token cannot manage its stream.")];
  }
  return [
    incomplete(list),
    h("div", { class: "card" }, stats({ Lag: count(group.lag), "In flight": count(group.in_flight), "Dead letters": count(group.dead_letters), Lost: count(group.lost ?? 0) })),
    table("Shards", group.shards, [
      { title: "Shard", cell: (s) => String(s.shard) },
      { title: "Broker", cell: (s) => s.broker ?? "–" },
      { title: "Committed offset", numeric: true, cell: (s) => String(s.committed) },
      { title: "Next offset", numeric: true, cell: (s) => String(s.tail) },
      { title: "Lag", numeric: true, cell: (s) => count(s.lag) },
      { title: "In flight", numeric: true, cell: (s) => count(s.in_flight) },
      { title: "Dead letters", numeric: true, cell: deadLetterCount },
    ]),
  ];
}
