// The display of records.

import { h } from "./dom.js";
import { bytes, count } from "./format.js";
import { layOut } from "./layout.js";
import { table } from "./widgets.js";

/** @import { Layout } from "./layout.js" */
/** @import { StreamRecord } from "./types.js" */
/** @typedef {ReturnType<typeof preview>} Preview */

const maxCharacters = 4096;
const maxBinaryBytes = 64;

/** @param {string} text */
export function truncate(text) {
  if (text.length <= maxCharacters) {
    return text;
  }
  // A slice alone would keep the whole payload in memory.
  return `${structuredClone(text.slice(0, maxCharacters))}… (${count(text.length - maxCharacters)} more characters)`;
}

/** @param {string} base64 */
export function hex(base64) {
  const binary = atob(base64);
  const digits = [...binary.slice(0, maxBinaryBytes)].map((c) => c.charCodeAt(0).toString(16).padStart(2, "0"));
  return digits.join(" ") + (binary.length > maxBinaryBytes ? ` … (${bytes(binary.length)})` : "");
}

/**
 * Reduces a record to text of limited size.
 * @param {StreamRecord} record
 */
export function preview(record) {
  const key = record.key ?? hex(record.key_base64 ?? "");
  const payload = record.payload ?? hex(record.payload_base64 ?? "");
  const headers = (record.headers ?? []).map((header) => `${header.name}: ${header.value ?? hex(header.value_base64 ?? "")}`);
  const notes = [record.payload_base64 && "binary", !payload && "empty", key && `key: ${key}`, ...headers];
  return { shard: record.shard, offset: record.offset, time: record.time, payload: truncate(payload), notes: truncate(notes.filter(Boolean).join(" · ")) };
}

/**
 * @param {Preview[]} records
 * @param {Layout} layout
 */
export function recordTable(records, layout) {
  return table("Records", records, [
    { title: "Shard", numeric: true, cell: (r) => String(r.shard) },
    { title: "Offset", numeric: true, cell: (r) => String(r.offset) },
    { title: "Time", cell: (r) => (r.time ? h("time", { datetime: r.time, title: r.time }, new Date(r.time).toTimeString().slice(0, 8)) : "–") },
    { title: "Payload", cell: (r) => h("div", { class: `row ${layout}` }, h("pre", { class: "grow" }, layOut(r.payload, layout)), r.notes && h("small", { class: "muted" }, r.notes)) },
  ]);
}
