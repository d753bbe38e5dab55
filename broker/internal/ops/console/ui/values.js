// The current values of a stream: a live table with the latest record of each key.

import { BrokerError, describe, parse } from "./api.js";
import { h, update } from "./dom.js";
import { count } from "./format.js";
import { sleep } from "./poll.js";
import { keyColumn, layoutPicker, payloadCell, preview } from "./recordtable.js";
import { isCompacted } from "./summary.js";
import { connect, isPermanent, retryMs } from "./tail.js";
import { badge, empty, form, notice, table } from "./widgets.js";

/** @import { Layout } from "./layout.js" */
/** @import { Preview } from "./recordtable.js" */
/** @import { Stream, StreamRecord } from "./types.js" */

const maxKeys = 500;
const interval = "500ms";
const redrawMs = 100;
const tones = /** @type {const} */ ({ loading: "muted", live: "good", reconnecting: "warn", failed: "bad", incomplete: "warn" });

export class ValueView {
  #path;
  #pageSignal;
  #activity = new AbortController();
  #incarnation = "";
  #compacted = false;
  /** @type {Map<string, Preview>} */
  #rows = new Map();
  /** @type {keyof typeof tones} */
  #state = "loading";
  #problem = "";
  #redrawTimer = 0;
  /** The prefix of the rows that are shown. */
  #prefix = "";

  #status = h("span", { class: "grow", role: "status" });
  #list = h("div", { class: "stack" });
  #input = h("input", { type: "search", class: "grow", size: "12", "aria-label": "Key prefix", placeholder: "Key prefix (press /)" });
  #layout = layoutPicker();

  /**
   * @param {string} path
   * @param {AbortSignal} signal
   */
  constructor(path, signal) {
    this.#path = path;
    this.#pageSignal = signal;
    const title = h("div", { class: "row" }, h("h2", {}, "Current values"), this.#status, this.#layout);
    const filter = form("row", () => this.#follow(), this.#input, h("button", {}, "Filter"));
    this.element = h("section", { class: "card stack records" }, title, filter, this.#list);
    this.#input.addEventListener("input", () => !this.#input.value && this.#prefix && this.#follow());
    this.#layout.addEventListener("change", () => this.#draw());
  }

  /**
   * Starts following a new or recreated stream.
   * @param {Stream} stream
   */
  setStream(stream) {
    this.#compacted = isCompacted(stream);
    if (stream.incarnation !== this.#incarnation) {
      this.#incarnation = stream.incarnation;
      this.#follow();
    }
  }

  async #follow() {
    this.#activity.abort();
    this.#activity = new AbortController();
    const signal = AbortSignal.any([this.#pageSignal, this.#activity.signal]);
    this.#prefix = this.#input.value;
    this.#rows = new Map();
    this.#setState("loading");
    while (!signal.aborted) {
      try {
        await this.#readUntilFull(signal);
        return this.#setState("incomplete");
      } catch (error) {
        if (signal.aborted) {
          return;
        }
        if (isPermanent(error)) {
          return this.#setState("failed", describe(error));
        }
        this.#setState("reconnecting", error instanceof BrokerError ? describe(error) : "");
      }
      await sleep(retryMs);
    }
  }

  /**
   * Reads one connection. Returns if there are too many keys, and throws when the connection ends.
   * The table is small, so each connection loads all of it. The previous rows stay visible until then.
   * @param {AbortSignal} signal
   */
  async #readUntilFull(signal) {
    const query = new URLSearchParams({ format: "json", latest_per_key: "true", interval });
    // Without a filter, the console shares the broker's view with applications' tables. A stream that is not compacted can
    // consist of records without a key, which even an empty prefix excludes.
    if (this.#prefix || !this.#compacted) {
      query.set("key_prefix", this.#prefix);
    }
    /** @type {Map<string, Preview>} */
    let rows = new Map();
    for await (const { event = "message", data } of connect(`${this.#path}/events?${query}`, signal)) {
      signal.throwIfAborted();
      if (event === "end") {
        throw new BrokerError(parse(data ?? ""));
      } else if (event === "reset") {
        rows = new Map();
        this.#setState("loading");
      } else if (event === "synced") {
        this.#rows = rows;
        this.#setState("live");
      } else if (event === "message" && data) {
        if (!apply(rows, parse(data))) {
          this.#rows = rows;
          return;
        }
        this.#redrawTimer ||= setTimeout(() => this.#draw(), redrawMs);
      }
    }
    throw new Error("the event stream ended");
  }

  /** @param {keyof typeof tones} state */
  #setState(state, problem = "") {
    this.#state = state;
    this.#problem = problem;
    this.#draw();
  }

  #draw() {
    clearTimeout(this.#redrawTimer);
    this.#redrawTimer = 0;
    const { size } = this.#rows;
    const live = this.#state === "live";
    update(this.#status, badge(tones[this.#state], this.#state), live && h("span", { class: "muted" }, ` ${count(size)}\u00a0${size === 1 ? "key" : "keys"}`));
    const none = this.#prefix ? "No key has this prefix." : "Deleted keys and records without a key are not listed.";
    update(
      this.#list,
      this.#problem && notice("bad", this.#problem),
      this.#state === "incomplete" && notice("warn", `There are more than ${maxKeys} keys, so these values are not updated and may be out of date. Enter a longer prefix.`),
      size > 0 ? valueTable(this.#rows, /** @type {Layout} */ (this.#layout.value)) : live && empty("No keys", none),
    );
  }
}

/**
 * Stores a record or deletes its key, and ignores a record without a key. Returns false if the rows have no space for it.
 * @param {Map<string, Preview>} rows
 * @param {StreamRecord} record
 */
function apply(rows, record) {
  if (record.key === undefined && record.key_base64 === undefined) {
    return true;
  }
  const id = record.key === undefined ? `binary ${record.key_base64}` : `text ${record.key}`;
  if (record.null) {
    rows.delete(id);
  } else if (rows.size < maxKeys || rows.has(id)) {
    rows.set(id, preview(record));
  } else {
    return false;
  }
  return true;
}

/**
 * @param {Map<string, Preview>} rows
 * @param {Layout} layout
 */
function valueTable(rows, layout) {
  const sorted = [...rows].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, row]) => row);
  return table("Current values", sorted, [
    keyColumn,
    { title: "Updated", cell: (r) => (r.time ? h("time", { datetime: r.time, title: r.time }, new Date(r.time).toLocaleString()) : "–") },
    { title: "Value", cell: (r) => payloadCell(r, layout) },
  ]);
}
