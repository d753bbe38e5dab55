// The display of records.

import { h } from "./dom.js";
import { bytes, count } from "./format.js";
import { layOut } from "./layout.js";
import { badge, table } from "./widgets.js";

/** @import { Layout } from "./layout.js" */
/** @import { StreamRecord } from "./types.js" */
/** @import { Column } from "./widgets.js" */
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
 * Returns the text that base64 encodes, or undefined for bytes that the HTTP data API would not send as text.
 * @param {string} base64
 */
export function decodeText(base64) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(Uint8Array.from(atob(base64), (c) => c.charCodeAt(0)));
    return /[^\P{Cc}\t\n\r]/u.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

/**
 * Reduces a record to text of limited size.
 * @param {StreamRecord} record
 */
export function preview(record) {
  const key = record.key ?? (record.key_base64 && hex(record.key_base64));
  const payload = record.payload ?? hex(record.payload_base64 ?? "");
  const deleted = key !== undefined && !!record.null;
  const headers = (record.headers ?? []).map((header) => `${header.name}: ${header.null ? "null" : (header.value ?? hex(header.value_base64 ?? ""))}`);
  const binary = [record.key === undefined && key && "binary key", record.payload === undefined && payload && "binary"];
  const notes = truncate([...binary, !payload && !deleted && (record.null ? "null" : "empty"), ...headers].filter(Boolean).join(" · "));
  return { shard: record.shard, offset: record.offset, time: record.time, key: key && truncate(key), payload: truncate(payload), deleted, notes };
}

/** Returns a control that selects a Layout. */
export function layoutPicker() {
  const layouts = { raw: "As published", compact: "Compact", pretty: "Pretty JSON" };
  return h("select", { "aria-label": "Layout" }, ...Object.entries(layouts).map(([value, label]) => h("option", { value }, label)));
}

/** @type {(record: Preview, layout: Layout) => HTMLElement} */
export function payloadCell(r, layout) {
  const content = r.deleted ? badge("warn", "deleted") : h("pre", { class: "grow" }, layOut(r.payload, layout));
  return h("div", { class: `row ${layout}` }, content, r.notes && h("small", { class: "muted" }, r.notes));
}

/** @type {Column<Preview>} */
export const keyColumn = { title: "Key", cell: (r) => (r.key ? h("pre", { class: "key" }, r.key) : h("span", { class: "muted" }, r.key === "" ? "empty" : "none")) };

/**
 * @param {Preview[]} records
 * @param {Layout} layout
 */
export function recordTable(records, layout) {
  return table("Records", records, [
    { title: "Shard", numeric: true, cell: (r) => String(r.shard) },
    { title: "Offset", numeric: true, cell: (r) => String(r.offset) },
    { title: "Time", cell: (r) => (r.time ? h("time", { datetime: r.time, title: r.time }, new Date(r.time).toTimeString().slice(0, 8)) : "–") },
    ...(records.some((r) => r.key !== undefined) ? [keyColumn] : []),
    { title: "Payload", cell: (r) => payloadCell(r, layout) },
  ]);
}
