// Presentation elements that several pages share.

import { h } from "./dom.js";
import { encodeName, fullName } from "./format.js";

/** @import { Child } from "./dom.js" */
/** @import { Name } from "./types.js" */
/** @typedef {"good" | "warn" | "bad" | "muted"} Tone */

/**
 * @template Row
 * @typedef {{title: string, numeric?: boolean, cell: (row: Row) => Child}} Column
 */

/**
 * @template Row
 * @param {string} label
 * @param {Row[]} rows
 * @param {Column<Row>[]} columns
 */
export function table(label, rows, columns) {
  const titles = columns.map((c) => h("th", { scope: "col", class: c.numeric ? "number" : "" }, c.title));
  const body = rows.map((row) => h("tr", {}, ...columns.map((c) => h("td", { class: c.numeric ? "number" : "", "data-title": c.title }, c.cell(row)))));
  return h("div", { class: "table" }, h("table", { "aria-label": label }, h("thead", {}, h("tr", {}, ...titles)), h("tbody", {}, ...body)));
}

/** @type {(tone: Tone, text: string) => HTMLElement} */
export const badge = (tone, text) => h("span", { class: `badge ${tone}` }, text);

/** @type {(tone: Tone, text: string) => HTMLElement} */
export const notice = (tone, text) => h("p", { class: `notice ${tone}`, role: tone === "bad" ? "alert" : "status" }, text);

/** @type {(text: string) => HTMLElement} */
export const hint = (text) => h("p", { class: "muted" }, text);

/** @type {(title: string, advice: string) => HTMLElement} */
export const empty = (title, advice) => h("div", { class: "empty" }, h("h2", {}, title), hint(advice));

/** @type {(name: Name) => HTMLElement} */
export const cacheLink = (name) => h("a", { href: `#/caches/${encodeName(name)}` }, fullName(name));

/**
 * Links to a stream, or to a cache if the name is that of its change log.
 * @param {Name} name
 */
export function streamLink(name) {
  const [, cache] = /^cache~(.*)/.exec(name.stream) ?? [];
  return h("a", { href: cache ? `#/caches/${encodeName({ ...name, stream: cache })}` : `#/streams/${encodeName(name)}` }, fullName(name));
}

/** @param {Record<string, string>} values */
export function stats(values) {
  const items = Object.entries(values).map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value)));
  return h("dl", { class: "stats" }, ...items);
}

/** @param {string[] | undefined} brokers */
export function missingBrokers(brokers) {
  return !!brokers?.length && notice("warn", `This list is incomplete. These brokers did not report: ${brokers.join(", ")}.`);
}

/**
 * @param {string} label
 * @param {() => void} action
 */
export function button(label, action) {
  const element = h("button", { type: "button" }, label);
  element.addEventListener("click", action);
  return element;
}

/**
 * @param {string} className
 * @param {() => void} submit
 * @param {Child[]} children
 */
export function form(className, submit, ...children) {
  const element = h("form", { class: className, autocomplete: "off" }, ...children);
  element.addEventListener("submit", (event) => {
    event.preventDefault();
    submit();
  });
  return element;
}
