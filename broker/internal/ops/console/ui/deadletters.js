// The dead letters of a consumer group, in pages of one shard.

import { BrokerError, describe, request } from "./api.js";
import { h, update } from "./dom.js";
import { count } from "./format.js";
import { decodeText, layoutPicker, payloadCell, preview } from "./recordtable.js";
import { button, empty, hint, notice, table } from "./widgets.js";

/** @import { Layout } from "./layout.js" */
/** @import { ConsumerGroup, DeadLetter } from "./types.js" */
/** @typedef {{rows: ReturnType<typeof rowOf>[], next: string, withRecords: boolean}} Page */

const pageSize = 50;

/**
 * Pages can be megabytes, so the list is not polled. It is reloaded when its shard's number of dead letters changes.
 * @param {string} path The path of the group.
 * @param {AbortSignal} pageSignal
 */
export function deadLetterList(path, pageSignal) {
  const shard = h("select", { "aria-label": "Shard" });
  const layout = layoutPicker();
  const list = h("div", { class: "stack" });
  const previous = button("Previous", () => show(cursors.slice(0, -1)));
  const next = button("Next", () => page?.next && show([...cursors, page.next]));
  const pager = h("div", { class: "row", hidden: "" }, h("span", { class: "grow" }), previous, next);
  const title = h("div", { class: "row" }, h("h2", { class: "grow" }, "Dead letters"), shard, layout, button("Reload", () => show(cursors)));
  const element = h("section", { class: "card stack records", hidden: "" }, title, list, pager);
  /** The first offsets of the pages up to the current one. */
  let cursors = ["0"];
  /** @type {Page | undefined} */
  let page;
  /** @type {Map<string, number>} Numbers of dead letters by shard. */
  let counts = new Map();
  let loading = new AbortController();

  /** @param {string[]} pages */
  async function show(pages) {
    loading.abort();
    loading = new AbortController();
    const signal = AbortSignal.any([pageSignal, loading.signal]);
    cursors = pages.length > 0 ? pages : ["0"];
    page = undefined;
    previous.disabled = cursors.length === 1;
    try {
      page = await readPage(path, shard.value, cursors[cursors.length - 1], signal);
      draw();
    } catch (error) {
      if (!signal.aborted) {
        update(list, notice("bad", describe(error)));
      }
    }
  }

  function draw() {
    if (page) {
      next.disabled = !page.next;
      pager.hidden = previous.disabled && next.disabled;
      update(list, ...render(page, /** @type {Layout} */ (layout.value)));
    }
  }

  /** @param {ConsumerGroup | undefined} group */
  function setGroup(group) {
    const [selected, before] = [shard.value, counts];
    counts = new Map(group?.shards.filter((s) => s.dead_letters > 0).map((s) => [String(s.shard), s.dead_letters]));
    element.hidden = counts.size === 0;
    shard.hidden = group?.shards.length === 1;
    update(shard, ...[...counts].map(([value, n]) => h("option", { value }, `Shard ${value} (${count(n)})`)));
    if (counts.has(selected)) {
      shard.value = selected;
      if (counts.get(selected) !== before.get(selected)) {
        show(cursors);
      }
    } else if (counts.size > 0) {
      showFirstPage();
    }
  }

  function showFirstPage() {
    update(list, hint("Loading…"));
    show([]);
  }

  shard.addEventListener("change", showFirstPage);
  layout.addEventListener("change", draw);
  return { element, setGroup };
}

/**
 * Returns a page, with its records if the token may read them.
 * @param {string} path
 * @param {string} shard
 * @param {string} from
 * @param {AbortSignal} signal
 * @returns {Promise<Page>}
 */
async function readPage(path, shard, from, signal, withRecords = true) {
  const query = new URLSearchParams({ shard, from, limit: String(pageSize), records: String(withRecords) });
  try {
    /** @type {{dead_letters: DeadLetter[], next?: bigint}} */
    const body = await request(`${path}/dead-letters?${query}`, signal);
    return { rows: body.dead_letters.map((letter) => rowOf(Number(shard), letter)), next: String(body.next ?? ""), withRecords };
  } catch (error) {
    if (withRecords && error instanceof BrokerError && error.code === "forbidden") {
      return readPage(path, shard, from, signal, false);
    }
    throw error;
  }
}

/**
 * @param {number} shard
 * @param {DeadLetter} letter
 */
function rowOf(shard, { record, ...letter }) {
  const text = (base64 = "") => decodeText(base64);
  const headers = record?.headers?.map((header) => ({ ...header, value: text(header.value_base64) }));
  const key = record?.key_base64 && text(record.key_base64);
  const shown = record && preview({ ...record, shard, offset: letter.offset, headers, key, payload: text(record.payload_base64) });
  return { ...letter, record: shown && { ...shown, notes: [shown.key && `key: ${shown.key}`, shown.notes].filter(Boolean).join(" · ") } };
}

/**
 * @param {Page} page
 * @param {Layout} layout
 */
function render({ rows, withRecords }, layout) {
  if (rows.length === 0) {
    return [empty("No more dead letters", "They have been redriven or discarded.")];
  }
  return [
    table("Dead letters", rows, [
      { title: "Offset", numeric: true, cell: (l) => String(l.offset) },
      { title: "Failed", cell: (l) => (l.time ? h("time", { datetime: l.time }, new Date(l.time).toLocaleString()) : "–") },
      { title: "Attempts", numeric: true, cell: (l) => (l.attempts ? count(l.attempts) : "–") },
      { title: "Reason", cell: (l) => h("pre", { class: "key" }, l.reason ?? "–") },
      { title: "Record", cell: (l) => (l.record ? payloadCell(l.record, layout) : hint(withRecords ? "Removed or too large" : "Hidden")) },
    ]),
    !withRecords && hint("Reading the records requires the permission stream.subscribe."),
    hint("Use “felix group redrive” or “felix group discard” to resolve dead letters."),
  ];
}
