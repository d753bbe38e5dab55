// Periodic refresh, with the loading, error and disconnected states of a page.

import { describe } from "./api.js";
import { h, update } from "./dom.js";
import { hint, notice } from "./widgets.js";

/** @import { Child } from "./dom.js" */

const intervalMs = 2000;

/** @type {(ms: number) => Promise<void>} */
export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/**
 * Shows the result of `load` until `signal` aborts. After a failure, the last result stays visible, dimmed.
 * @template Data
 * @param {AbortSignal} signal
 * @param {() => Promise<Data>} load
 * @param {(data: Data) => Child[]} render
 */
export function poll(signal, load, render) {
  const status = h("div", { class: "stack" }, hint("Loading…"));
  const content = h("div", { class: "stack" });
  /** @type {Data | undefined} */
  let data;
  let latest = 0;

  async function refresh() {
    const attempt = ++latest;
    try {
      const result = await load();
      if (attempt !== latest) {
        return; // the user has changed the query meanwhile
      }
      data = result;
      update(status);
    } catch (error) {
      if (attempt !== latest) {
        return;
      }
      update(status, notice("bad", `${describe(error)} Retrying…`));
    }
    content.classList.toggle("stale", status.hasChildNodes());
    if (data) {
      update(content, ...render(data));
    }
  }

  async function run() {
    while (!signal.aborted) {
      if (!document.hidden || !data) {
        await refresh();
      }
      await sleep(intervalMs);
    }
  }

  run();
  return { element: h("div", { class: "stack" }, status, content), refresh };
}
