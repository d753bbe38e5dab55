// The publish form.

import { BrokerError, describe, request } from "./api.js";
import { h, update } from "./dom.js";
import { form, notice } from "./widgets.js";

/**
 * @param {string} path
 * @param {AbortSignal} signal
 */
export function publishForm(path, signal) {
  const key = h("input", { placeholder: "Optional; selects the shard" });
  const payload = h("textarea", { rows: "5", required: "", spellcheck: "false", placeholder: "Ctrl+Enter publishes" });
  const result = h("div", { class: "stack" });
  let pending = false;

  async function publish() {
    if (pending) {
      return;
    }
    pending = true;
    update(result, notice("muted", "Publishing…"));
    try {
      const query = new URLSearchParams(key.value ? { key: key.value } : {});
      /** @type {{shard: number, offset: bigint}} */
      const receipt = await request(`${path}/records?${query}`, signal, { method: "POST", body: payload.value });
      update(result, notice("good", `Published to shard ${receipt.shard} at offset ${receipt.offset}.`));
    } catch (error) {
      const rejected = error instanceof BrokerError && error.retry !== "outcome_unknown";
      update(result, notice("bad", describe(error) + (rejected ? "" : " The record may have been published.")));
    } finally {
      pending = false;
    }
  }

  const fields = [h("label", {}, "Key", key), h("label", {}, "Payload", payload)];
  const element = form("card stack", publish, h("h2", {}, "Publish a record"), ...fields, h("button", { class: "primary" }, "Publish"), result);
  payload.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && !event.repeat) {
      element.requestSubmit();
    }
  });
  return element;
}
