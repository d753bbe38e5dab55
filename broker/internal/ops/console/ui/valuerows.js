// The rows of a table of current values, in the order of their keys and within a limit in bytes.

import { preview } from "./recordtable.js";

/** @import { Preview } from "./recordtable.js" */
/** @import { StreamRecord } from "./types.js" */

export const maxBytes = 64 << 20;
// The memory of a row without its text.
const rowBytes = 200;

/** @type {(id: string, row: Preview) => number} */
const sizeOf = (id, row) => rowBytes + 2 * (id.length + (row.key?.length ?? 0) + row.payload.length + row.notes.length);

export class ValueRows {
  /** @type {Map<string, Preview>} */
  #rows = new Map();
  #bytes = 0;
  /**
   * The sorted IDs, or undefined if keys were added or deleted since.
   * @type {string[] | undefined}
   */
  #order;

  get size() {
    return this.#rows.size;
  }

  get overflows() {
    return this.#bytes > maxBytes;
  }

  /**
   * Stores a record or deletes its key. A record without a key is ignored.
   * @param {StreamRecord} record
   */
  apply(record) {
    if (record.key === undefined && record.key_base64 === undefined) {
      return;
    }
    const id = record.key === undefined ? `binary ${record.key_base64}` : `text ${record.key}`;
    if (record.null) {
      this.#delete(id);
      return;
    }
    const old = this.#rows.get(id);
    const row = preview(record);
    this.#rows.set(id, row);
    this.#bytes += sizeOf(id, row) - (old ? sizeOf(id, old) : 0);
    if (!old) {
      this.#order = undefined;
    }
  }

  /**
   * Deletes the keys whose records a shard no longer has.
   * @param {Pick<StreamRecord, "shard" | "offset">} oldest
   */
  dropBefore({ shard, offset }) {
    for (const [id, row] of this.#rows) {
      if (row.shard === shard && row.offset < offset) {
        this.#delete(id);
      }
    }
  }

  /**
   * @param {number} start
   * @param {number} end
   */
  slice(start, end) {
    this.#order ??= [...this.#rows.keys()].sort();
    return this.#order.slice(start, end).flatMap((id) => this.#rows.get(id) ?? []);
  }

  /** @param {string} id */
  #delete(id) {
    const row = this.#rows.get(id);
    if (row) {
      this.#rows.delete(id);
      this.#bytes -= sizeOf(id, row);
      this.#order = undefined;
    }
  }
}
