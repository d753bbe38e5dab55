// The list of streams.

import { sparkline } from "./chart.js";
import { count } from "./format.js";
import { pagedList } from "./pagedlist.js";
import { rateHistory, sample } from "./rates.js";
import { health, summarize } from "./summary.js";
import { streamLink, table } from "./widgets.js";

/** @import { Stream } from "./types.js" */

/** @param {AbortSignal} signal */
export function streamsPage(signal) {
  return pagedList(signal, {
    title: "Streams",
    kind: "streams",
    sorts: { name: "By name", size: "Largest first", records: "Most records first", subscriptions: "Most subscriptions first" },
    advice: "Create one with “felix stream create NAME”, or sign in with a token that can read existing streams.",
    loaded: (streams) => sample(streams, performance.now()),
    render,
  });
}

/** @param {Stream[]} streams */
function render(streams) {
  const rows = streams.map((s) => ({ ...s, ...summarize(s) }));
  return table("Streams", rows, [
    { title: "Stream", cell: (s) => streamLink(s.spec) },
    { title: "Status", cell: (s) => health(s.shards) },
    { title: "Durability", cell: (s) => s.spec.durability },
    { title: "Shards", numeric: true, cell: (s) => count(s.shards.length) },
    { title: "Records", numeric: true, cell: (s) => s.records },
    { title: "Size", numeric: true, cell: (s) => s.size },
    { title: "Subscriptions", numeric: true, cell: (s) => s.subscriptions },
    { title: "Records/s", numeric: true, cell: (s) => s.rate },
    { title: "Trend", cell: (s) => sparkline(rateHistory(s)) },
  ]);
}
