// A list of streams or caches that the broker filters, sorts and pages.

import { request } from "./api.js";
import { h } from "./dom.js";
import { poll } from "./poll.js";
import { button, empty } from "./widgets.js";

/** @import { Child } from "./dom.js" */

const pageSize = 50;
const typingMs = 200;

/**
 * @template Entry
 * @typedef {object} List
 * @property {string} title
 * @property {"streams" | "caches"} kind The last segment of the path, and the field of the response.
 * @property {Record<string, string>} sorts Labels by value of the "sort" parameter.
 * @property {string} advice Shown if there are no entries at all.
 * @property {(entries: Entry[]) => Child} render
 * @property {(entries: Entry[]) => void} [loaded]
 */

/**
 * @template Entry
 * @param {AbortSignal} signal
 * @param {List<Entry>} list
 */
export function pagedList(signal, { title, kind, sorts, advice, render, loaded }) {
  const filter = h("input", { type: "search", placeholder: "Filter (press /)", "aria-label": `Filter ${kind}` });
  const sort = h("select", { "aria-label": "Sort" }, ...Object.entries(sorts).map(([value, label]) => h("option", { value }, label)));
  /** The "after" parameters of the pages up to the current one. */
  let cursors = [""];
  let nextCursor = "";
  let typing = 0;

  const previous = button("Previous", () => show(cursors.slice(0, -1)));
  const next = button("Next", () => nextCursor && show([...cursors, nextCursor]));
  const position = h("span", { class: "muted grow" });
  const pager = h("div", { class: "row", hidden: "" }, position, previous, next);

  /** @param {string[]} pages */
  function show(pages) {
    cursors = pages.length > 0 ? pages : [""];
    nextCursor = "";
    view.refresh();
  }

  async function load() {
    const [search, number] = [filter.value.trim(), cursors.length];
    const query = new URLSearchParams({ search, sort: sort.value, after: cursors[number - 1], limit: String(pageSize) });
    const page = await request(`v1/${kind}?${query}`, signal);
    loaded?.(page[kind]);
    return /** @type {{entries: Entry[], after: string, search: string, number: number}} */ ({ entries: page[kind], after: page.next ?? "", search, number });
  }

  const view = poll(signal, load, ({ entries, after, search, number }) => {
    nextCursor = number === cursors.length ? after : "";
    position.textContent = `Page ${number}`;
    previous.disabled = number === 1;
    next.disabled = !after;
    pager.hidden = previous.disabled && next.disabled;
    if (entries.length > 0) {
      return [render(entries)];
    }
    if (number > 1) {
      return [empty(`No more ${kind}`, "Return to the previous page.")];
    }
    return [search ? empty(`No matching ${kind}`, `No name contains “${search}”.`) : empty(`No ${kind}`, advice)];
  });

  // Forget the cursors at once, because a periodic refresh would otherwise combine them with the new filter.
  filter.addEventListener("input", () => {
    cursors = [""];
    clearTimeout(typing);
    typing = setTimeout(show, typingMs, []);
  });
  sort.addEventListener("change", () => show([]));
  return [h("div", { class: "row" }, h("h1", { class: "grow" }, title), sort, filter), view.element, pager];
}
