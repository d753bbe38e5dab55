// The record view: a live tail, or pages of history from an offset or a time.

import { describe, request } from "./api.js";
import { h, update } from "./dom.js";
import { preview, recordTable } from "./recordtable.js";
import { tail } from "./tail.js";
import { badge, button, empty, form, notice } from "./widgets.js";

/** @import { Layout } from "./layout.js" */
/** @import { Preview } from "./recordtable.js" */
/** @import { Stream, StreamRecord } from "./types.js" */

const pageSize = 100;
const recentRecords = 20;
const redrawMs = 100;
const layouts = { raw: "As published", compact: "Compact", pretty: "Pretty JSON" };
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

  #status = h("span", { class: "grow", role: "status" });
  #list = h("div", { class: "stack" });
  #shard = h("select", { "aria-label": "Shard" });
  #offset = h("input", { "aria-label": "Offset", placeholder: "Offset", size: "9", pattern: "\\s*(\\d*|earliest)\\s*", title: "An offset, or empty for the earliest record" });
  #time = h("input", { "aria-label": "Time", type: "datetime-local", step: "1", title: "A local time to seek to, instead of an offset" });
  #layout = h("select", { "aria-label": "Layout" }, ...Object.entries(layouts).map(([value, label]) => h("option", { value }, label)));
  #toggle = button("Pause", () => (this.#following ? this.#pause() : this.#follow()));
  #next = button("Next page", () => this.#seek({ from: this.#nextOffset }));

  /**
   * @param {string} path
   * @param {AbortSignal} signal
   */
  constructor(path, signal) {
    this.#path = path;
    this.#pageSignal = signal;
    const seek = () => this.#seek(this.#time.value ? { since: new Date(this.#time.value).toISOString() } : { from: this.#offset.value.trim() || "earliest" });
    const title = h("div", { class: "row" }, h("h2", {}, "Records"), this.#status, this.#layout, this.#toggle);
    const controls = form("row", seek, this.#shard, this.#offset, this.#time, h("button", {}, "Seek"), this.#next);
    this.element = h("section", { class: "card stack records" }, title, controls, this.#list);
    this.#offset.addEventListener("input", () => (this.#time.value = ""));
    this.#time.addEventListener("input", () => (this.#offset.value = ""));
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

  /**
   * Cancels the current tail or seek, and returns the signal for the next one.
   * @param {boolean} following
   */
  #restart(following) {
    this.#activity.abort();
    this.#activity = new AbortController();
    this.#following = following;
    this.#warning = "";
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
    this.#nextOffset = "";
    const signal = this.#restart(true);
    // Browsers freeze hidden tabs, which would block the publishers of a stream with the Block policy.
    if (document.hidden || !this.#stream) {
      return;
    }
    tail(this.#path, recentQuery(this.#stream, this.#shard.value), signal, {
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

  /** @param {{from: string} | {since: string}} start */
  async #seek(start) {
    const signal = this.#restart(false);
    this.#shard.value ||= "0"; // offsets are per shard
    const query = new URLSearchParams({ shard: this.#shard.value, ...start, limit: String(pageSize) });
    try {
      /** @type {{records: StreamRecord[], next: bigint, end: bigint}} */
      const page = await request(`${this.#path}/records?${query}`, signal);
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
    const advice = this.#following ? "Records appear here as they are published." : "This position is at the end of the shard.";
    update(
      this.#list,
      this.#problem && notice("bad", this.#problem),
      this.#warning && notice("warn", this.#warning),
      this.#records.length > 0 ? recordTable(this.#records, /** @type {Layout} */ (this.#layout.value)) : settled && empty("No records", advice),
    );
  }
}

/**
 * Returns the query that starts a subscription shortly before the end.
 * @param {Stream} stream
 * @param {string} shard Empty for all shards.
 */
function recentQuery(stream, shard) {
  const shards = shard ? [stream.shards[Number(shard)]] : stream.shards;
  const back = BigInt(Math.ceil(recentRecords / shards.length));
  const offsets = shards.map((s) => (s.next_offset - back > s.oldest_offset ? s.next_offset - back : s.oldest_offset));
  const from = shards.some((s) => s.error) ? "latest" : offsets.join(",");
  return new URLSearchParams(shard ? { from, shard } : { from });
}
