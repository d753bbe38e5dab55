// Observes a page's connections without changing the page's code.

import assert from "node:assert/strict";
import { eventually } from "./host.js";

/** An init script that records the events of each EventSource and WebSocket in `window.observed`. */
export function observeFeeds() {
  const observed = (window.observed = { starts: 0, refusals: 0, resets: 0, gaps: [], offset: null });
  function record(path, type, data, id) {
    if (type === "start") {
      observed.starts++;
      observed.refusals = 0;
    } else if (type === "reset") {
      observed.resets++;
    } else if (type === "gap") {
      observed.gaps.push(data);
    }
    if (path.includes("/streams/")) {
      observed.offset = parseInt(id);
    }
  }
  function countRefusals(connection) {
    let open = false;
    connection.addEventListener("open", () => (open = true));
    connection.addEventListener("error", () => {
      observed.refusals += open ? 0 : 1;
      open = false;
    });
  }
  window.EventSource = class extends EventSource {
    constructor(...args) {
      super(...args);
      countRefusals(this);
      for (const type of ["start", "message", "progress", "gap"]) {
        this.addEventListener(type, (event) => record(this.url, type, event.data, event.lastEventId));
      }
    }
  };
  const text = (data) => (typeof data === "string" ? data : new TextDecoder().decode(data));
  window.WebSocket = class extends WebSocket {
    #paths = new Map();
    constructor(...args) {
      super(...args);
      countRefusals(this);
      // The tests' events are small, so none is split between messages.
      this.addEventListener("message", (message) => {
        for (const [, type, data, id] of text(message.data).matchAll(/(?:event: (.*)\n)?data: (.*)\nid: (.*)/g)) {
          record(this.#paths.get(new DataView(message.data).getUint32(1)), type, data, id);
        }
      });
    }
    send(message) {
      const { id, path } = JSON.parse(text(message).split("\n")[0]);
      this.#paths.set(id, path ?? this.#paths.get(id));
      super.send(message);
    }
  };
}

/** Returns what `observeFeeds` has recorded. `offset` is the position in shard 0, or null if the page reads no stream. */
export const observed = (page) => page.evaluate(() => window.observed);

/** Waits until a connection attempt has failed since a subscription last started. */
export async function awaitRefusal(page) {
  await eventually(async () => assert.ok((await observed(page)).refusals > 0, `${page.url()} did not try to reconnect`));
}

export async function assertNoGap(page) {
  assert.deepEqual({ page: page.url(), gaps: (await observed(page)).gaps }, { page: page.url(), gaps: [] });
}
