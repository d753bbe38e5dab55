// The list of streams.

import { request } from "./api.js";
import { sparkline } from "./chart.js";
import { h } from "./dom.js";
import { count, fullName } from "./format.js";
import { poll } from "./poll.js";
import { rateHistory, sample } from "./rates.js";
import { health, summarize } from "./summary.js";
import { empty, hint, streamLink, table } from "./widgets.js";

/** @import { Stream } from "./types.js" */

const maxRows = 200;

/** @param {AbortSignal} signal */
export function streamsPage(signal) {
  const filter = h("input", { type: "search", placeholder: "Filter (press /)", "aria-label": "Filter streams" });
  const list = poll(signal, () => load(signal), (streams) => render(streams, filter.value.trim().toLowerCase()));
  filter.addEventListener("input", list.redraw);
  return [h("div", { class: "row" }, h("h1", { class: "grow" }, "Streams"), filter), list.element];
}

/** @param {AbortSignal} signal */
async function load(signal) {
  const streams = [];
  let after = "";
  do {
    /** @type {{streams: Stream[], next?: string}} */
    const page = await request(`v1/streams?${new URLSearchParams({ after })}`, signal);
    sample(page.streams, performance.now());
    streams.push(...page.streams);
    after = page.next ?? "";
  } while (after);
  return streams;
}

/**
 * @param {Stream[]} streams
 * @param {string} filter
 */
function render(streams, filter) {
  if (streams.length === 0) {
    return [empty("No streams", "Create one with “felix stream create NAME”, or sign in with a token that can read existing streams.")];
  }
  const matching = streams.filter((s) => fullName(s.spec).toLowerCase().includes(filter));
  if (matching.length === 0) {
    return [empty("No matching streams", `No stream name contains “${filter}”.`)];
  }
  const rows = matching.slice(0, maxRows).map((s) => ({ ...s, ...summarize(s) }));
  return [
    table("Streams", rows, [
      { title: "Stream", cell: (s) => streamLink(s.spec) },
      { title: "Status", cell: (s) => health(s.shards) },
      { title: "Durability", cell: (s) => s.spec.durability },
      { title: "Shards", numeric: true, cell: (s) => count(s.shards.length) },
      { title: "Records", numeric: true, cell: (s) => s.records },
      { title: "Size", numeric: true, cell: (s) => s.size },
      { title: "Subscriptions", numeric: true, cell: (s) => s.subscriptions },
      { title: "Records/s", numeric: true, cell: (s) => s.rate },
      { title: "Trend", cell: (s) => sparkline(rateHistory(s)) },
    ]),
    matching.length > maxRows && hint(`Showing ${maxRows} of ${count(matching.length)} streams. Use the filter to find the others.`),
  ];
}
