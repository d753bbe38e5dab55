// The page of one stream.

import { request } from "./api.js";
import { chart } from "./chart.js";
import { h, update } from "./dom.js";
import { encodeName, fullName } from "./format.js";
import { poll } from "./poll.js";
import { publishForm } from "./publish.js";
import { rateHistory, sample } from "./rates.js";
import { RecordView } from "./records.js";
import { settings } from "./settings.js";
import { health, isUnreported, storageFigures, summarize } from "./summary.js";
import { ValueView } from "./values.js";
import { button, hint, stats, table } from "./widgets.js";

/** @import { Name, Shard, Stream } from "./types.js" */

/**
 * @param {AbortSignal} signal
 * @param {Name} name
 */
export function streamPage(signal, name) {
  const path = `v1/streams/${encodeName(name)}`;
  const records = viewSwitch(path, signal);
  const tools = h("div", { class: "columns", hidden: "" }, records.element, publishForm(path, signal));
  const shards = h("section", { class: "stack shards" });

  async function load() {
    /** @type {Stream} */
    const stream = await request(path, signal);
    sample([stream], performance.now());
    return stream;
  }

  const summary = poll(signal, load, (stream) => {
    tools.hidden = false;
    records.setStream(stream);
    update(shards, h("h2", {}, "Shards"), shardTable(stream.shards), ...settings(stream.spec));
    return [overview(stream)];
  });
  return [h("h1", {}, fullName(name)), summary.element, tools, shards];
}

/**
 * Shows either the records or the current values. Only the visible view has a subscription.
 * The records come first, because the current values make the broker scan the stream.
 * @param {string} path
 * @param {AbortSignal} pageSignal
 */
function viewSwitch(path, pageSignal) {
  const choices = [
    { View: RecordView, tab: button("Records", () => open(RecordView)) },
    { View: ValueView, tab: button("Current values", () => open(ValueView)) },
  ];
  const content = h("div", { class: "stack" });
  let visible = new AbortController();
  /** @type {RecordView | ValueView | undefined} */
  let view;
  /** @type {Stream} */
  let latest;

  /** @param {typeof RecordView | typeof ValueView} View */
  function open(View) {
    visible.abort();
    visible = new AbortController();
    view = new View(path, AbortSignal.any([pageSignal, visible.signal]));
    choices.forEach((choice) => choice.tab.setAttribute("aria-pressed", String(choice.View === View)));
    content.replaceChildren(view.element);
    view.setStream(latest);
  }

  /** @param {Stream} stream */
  function setStream(stream) {
    latest = stream;
    if (view) {
      view.setStream(stream);
    } else {
      open(RecordView);
    }
  }

  return { element: h("div", { class: "stack" }, h("div", { class: "row" }, ...choices.map((choice) => choice.tab)), content), setStream };
}

/** @param {Stream} stream */
function overview(stream) {
  const { rate, records, size, subscriptions } = summarize(stream);
  const figures = { "Records/s": rate, Records: records, Size: size, Subscriptions: subscriptions, Durability: stream.spec.durability };
  return h("div", { class: "card stack" }, stats({ ...figures, ...storageFigures(stream.shards) }), chart(rateHistory(stream)));
}

/** @param {Shard[]} shards */
function shardTable(shards) {
  return table("Shards", shards, [
    { title: "Shard", cell: (s) => String(s.shard) },
    { title: "Status", cell: (s) => h("div", {}, health([s]), hint(s.error ?? s.note ?? s.compaction?.detail ?? "")) },
    { title: "Leader", cell: (s) => s.leader ?? s.owner ?? "–" },
    { title: "In-sync replicas", cell: (s) => s.in_sync?.join(", ") ?? "–" },
    { title: "Oldest offset", numeric: true, cell: (s) => (isUnreported(s) ? "unknown" : String(s.oldest_offset)) },
    { title: "Next offset", numeric: true, cell: (s) => (isUnreported(s) ? "unknown" : String(s.next_offset)) },
  ]);
}
