// The record view: a live tail, or pages of history from an offset or a time. Both can be filtered by key.

import { describe, request } from "./api.js";
import { h, update } from "./dom.js";
import { layoutPicker, preview, recordTable } from "./recordtable.js";
import { isCompacted } from "./summary.js";
import { tail } from "./tail.js";
import { badge, button, empty, form, notice } from "./widgets.js";

/** @import { Layout } from "./layout.js" */
/** @import { Preview } from "./recordtable.js" */
/** @import { Stream, StreamRecord } from "./types.js" */
/** @typedef {{key?: string, key_prefix?: string}} Filter */
/** @typedef {{from: string} | {since: string}} Start */

const pageSize = 100;
const recentRecords = 20;
const redrawMs = 100;
// A filtered page can be empty before the end of the shard. A seek reads further pages for this long.
const searchMs = 3000;
const tones = /** @type {const} */ ({ loading: "muted", live: "good", reconnecting: "warn", failed: "bad", paused: "muted", history: "muted" });

export class RecordView {
  #path;
  #pageSignal;
  #activity = new AbortController();
  /** @type {Stream | undefined} */
  #stream;
  /** @type {Preview[]} */
  #records = [];
  /** @type {keyof typeof tones} */
  #state = "loading";
  #following = false;
  #problem = "";
  #warning = "";
  #nextOffset = "";
  #redrawTimer = 0;
  /** @type {Filter} The filter of the records that are shown. */
  #filter = {};

  #status = h("span", { class: "grow", role: "status" });
  #list = h("div", { class: "stack" });
  #match = h("select", { "aria-label": "Match" }, h("option", { value: "key" }, "Key"), h("option", { value: "key_prefix" }, "Prefix"));
  #key = h("input", { type: "search", class: "grow", size: "12", "aria-label": "Filter by key", placeholder: "All keys (press /)" });
  #shard = h("select", { "aria-label": "Shard" });
  #offset = h("input", { "aria-label": "Offset", placeholder: "Offset", size: "9", pattern: "\\s*(\\d*|earliest)\\s*", title: "An offset, or empty for the earliest record" });
  #time = h("input", { "aria-label": "Time", type: "datetime-local", step: "1", title: "A local time to seek to, instead of an offset" });
  #layout = layoutPicker();
  #toggle = button("Pause", () => (this.#following ? this.#pause() : this.#follow()));
  #next = button("Next page", () => this.#seek({ from: this.#nextOffset }, this.#filter));

  /**
   * @param {string} path
   * @param {AbortSignal} signal
   */
  constructor(path, signal) {
    this.#path = path;
    this.#pageSignal = signal;
    const start = () => (this.#time.value ? { since: new Date(this.#time.value).toISOString() } : { from: this.#offset.value.trim() || "earliest" });
    const seek = () => this.#seek(start(), this.#enteredFilter());
    const applyFilter = () => (this.#state === "history" ? seek() : this.#follow());
    const filter = form("row", applyFilter, this.#match, this.#key, h("button", {}, "Filter"));
    const title = h("div", { class: "row" }, h("h2", {}, "Records"), this.#status, this.#layout, this.#toggle);
    const controls = form("row", seek, this.#shard, this.#offset, this.#time, h("button", {}, "Seek"), this.#next);
    this.element = h("section", { class: "card stack records" }, title, filter, controls, this.#list);
    this.#offset.addEventListener("input", () => (this.#time.value = ""));
    this.#time.addEventListener("input", () => (this.#offset.value = ""));
    this.#match.addEventListener("change", () => this.#key.value && applyFilter());
    this.#key.addEventListener("input", () => !this.#key.value && isFiltered(this.#filter) && applyFilter());
    this.#layout.addEventListener("change", () => this.#draw());
    this.#shard.addEventListener("change", () => (this.#state === "history" && this.#shard.value ? seek() : this.#follow()));
    document.addEventListener("visibilitychange", () => this.#following && this.#follow(), { signal });
  }

  /**
   * Updates the stream's shards, and starts the tail of a new or recreated stream.
   * @param {Stream} stream
   */
  setStream(stream) {
    const previous = this.#stream;
    this.#stream = stream;
    const options = stream.shards.map(({ shard }) => h("option", { value: String(shard) }, `Shard ${shard}`));
    update(this.#shard, h("option", { value: "" }, "All shards"), ...options);
    this.#shard.hidden = options.length === 1;
    if (stream.incarnation !== previous?.incarnation) {
      this.#follow();
    }
  }

  #enteredFilter() {
    return this.#key.value ? { [this.#match.value]: this.#key.value } : {};
  }

  /**
   * Cancels the current tail or seek, and returns the signal for the next one.
   * @param {boolean} following
   */
  #restart(following) {
    this.#activity.abort();
    this.#activity = new AbortController();
    this.#following = following;
    this.#warning = "";
    this.#nextOffset = "";
    this.#records = [];
    this.#setState("loading");
    return AbortSignal.any([this.#pageSignal, this.#activity.signal]);
  }

  #pause() {
    this.#activity.abort();
    this.#following = false;
    this.#setState("paused");
  }

  #follow() {
    this.#filter = this.#enteredFilter();
    const signal = this.#restart(true);
    // Browsers freeze hidden tabs, which would block the publishers of a stream with the Block policy.
    if (document.hidden || !this.#stream) {
      return;
    }
    tail(this.#path, recentQuery(this.#stream, this.#shard.value, this.#filter), signal, {
      state: (state, problem) => this.#setState(state, problem),
      skipped: (message) => {
        this.#warning = message;
        this.#draw();
      },
      record: (record) => {
        this.#records.unshift(preview(record));
        this.#records.splice(pageSize);
        this.#redrawTimer ||= setTimeout(() => this.#draw(), redrawMs);
      },
    });
  }

  /**
   * @param {Start} start
   * @param {Filter} filter
   */
  async #seek(start, filter) {
    const signal = this.#restart(false);
    this.#filter = filter;
    // Offsets are per shard. Without a shard, a search for an exact key selects the first shard that may have it.
    this.#shard.value ||= filter.key ? "" : "0";
    let shard = Number(this.#shard.value);
    const last = this.#shard.value ? shard : (this.#stream?.shards.length ?? 1) - 1;
    const read = () => readPage(this.#path, { ...filter, shard: String(shard) }, start, signal);
    try {
      let page = await read();
      for (; shard < last && page.records.length === 0 && page.next >= page.end; page = await read()) {
        shard++;
      }
      if (shard < last) {
        this.#warning = `These results are from shard ${shard}. Higher shards can also have records of this key.`;
      }
      if (page.next < page.end) {
        this.#shard.value = String(shard); // the next page's offset applies to this shard
      }
      this.#records = page.records.map(preview);
      this.#nextOffset = page.next < page.end ? String(page.next) : "";
      this.#setState("history");
    } catch (error) {
      if (!signal.aborted) {
        this.#setState("failed", describe(error));
      }
    }
  }

  /** @param {keyof typeof tones} state */
  #setState(state, problem = "") {
    this.#state = state;
    this.#problem = problem;
    this.#following &&= state !== "failed";
    this.#draw();
  }

  #draw() {
    clearTimeout(this.#redrawTimer);
    this.#redrawTimer = 0;
    this.#toggle.textContent = this.#following ? "Pause" : "Go live";
    this.#next.hidden = !this.#nextOffset;
    update(this.#status, badge(tones[this.#state], this.#state));
    const settled = this.#state === "live" || this.#state === "history";
    update(
      this.#list,
      this.#problem && notice("bad", this.#problem),
      this.#warning && notice("warn", this.#warning),
      this.#records.length > 0 ? recordTable(this.#records, /** @type {Layout} */ (this.#layout.value)) : settled && this.#noRecords(),
    );
  }

  #noRecords() {
    const filtered = isFiltered(this.#filter);
    const title = filtered ? "No matching records" : "No records";
    if (this.#following) {
      return empty(title, "Records appear here as they are published.");
    }
    if (this.#nextOffset) {
      return empty(title, `The search stopped at offset ${this.#nextOffset}. Select Next page to continue.`);
    }
    return empty(title, filtered ? "The search reached the end of the shard." : "This position is at the end of the shard.");
  }
}

/** @param {Filter} filter */
const isFiltered = (filter) => Object.keys(filter).length > 0;

/**
 * Returns the first page that has records, reaches the end of the shard or arrives after `searchMs`.
 * @param {string} path
 * @param {Record<string, string>} selection
 * @param {Start} start
 * @param {AbortSignal} signal
 */
async function readPage(path, selection, start, signal) {
  const deadline = Date.now() + searchMs;
  for (;;) {
    /** @type {{records: StreamRecord[], next: bigint, end: bigint}} */
    const page = await request(`${path}/records?${new URLSearchParams({ ...selection, ...start, limit: String(pageSize) })}`, signal);
    if (page.records.length > 0 || page.next >= page.end || Date.now() > deadline) {
      return page;
    }
    start = { from: String(page.next) };
  }
}

/**
 * Returns the query that starts a subscription shortly before the end.
 * @param {Stream} stream
 * @param {string} shard Empty for all shards.
 * @param {Filter} filter
 */
function recentQuery(stream, shard, filter) {
  const shards = shard ? [stream.shards[Number(shard)]] : stream.shards;
  const back = BigInt(Math.ceil(recentRecords / shards.length));
  const selection = { ...filter, ...(shard && { shard }) };
  if (isFiltered(filter) || (isCompacted(stream) && !shards.some((s) => s.error))) {
    // "last" counts records instead of offsets. It counts in each shard, and an exact key is usually in only one.
    return new URLSearchParams({ ...selection, last: String(filter.key ? recentRecords : back) });
  }
  const offsets = shards.map((s) => (s.next_offset - back > s.oldest_offset ? s.next_offset - back : s.oldest_offset));
  const from = shards.some((s) => s.error) ? "latest" : offsets.join(",");
  return new URLSearchParams({ ...selection, from });
}
