import { type Bytes, toBytes } from "./encoding.js";
import type { StreamRecord } from "./records.js";

export interface TableChange {
  key: string;
  /** Undefined if the key was deleted. */
  record: StreamRecord | undefined;
  /** Undefined if the key is new. */
  previous: StreamRecord | undefined;
}

/** The approximate memory of a row without its key, headers and payload. */
const ROW_BYTES = 512;

const strictDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** @internal Returns a key's text. The bytes of a key that is not UTF-8 become lone surrogates, which no valid key contains. */
export function rowKey(key: Bytes): string {
  if (typeof key === "string") {
    return key;
  }
  const bytes = toBytes(key);
  try {
    return strictDecoder.decode(bytes);
  } catch {
    return Array.from(bytes, (byte) => String.fromCharCode(0xdc00 + byte)).join("");
  }
}

function sizeOf(record: StreamRecord | undefined): number {
  if (!record) {
    return 0;
  }
  const headers = record.headers.reduce((size, [name, value]) => size + name.length + value.byteLength(), 0);
  return ROW_BYTES + (record.keyBytes?.length ?? 0) + headers + record.payload.byteLength();
}

/** A recreated stream can reuse an offset, so the offset alone does not identify a record. */
function isSame(a: StreamRecord, b: StreamRecord): boolean {
  return a.shard === b.shard && a.offset === b.offset && a.time?.getTime() === b.time?.getTime() && rowKey(a.payload.bytes()) === rowKey(b.payload.bytes());
}

/** @internal The content of a table. Changes are staged, and become visible together. */
export class Rows {
  readonly visible = new Map<string, StreamRecord>();
  /** The size that the rows will have after the next commit. */
  bytes = 0;
  /** Undefined deletes a visible key. */
  readonly #staged = new Map<string, StreamRecord | undefined>();

  /** Stages a record or a tombstone. A record without a key is not a row. */
  stage(record: StreamRecord): void {
    if (!record.keyBytes) {
      return;
    }
    this.#stageRow(rowKey(record.keyBytes), record.tombstone ? undefined : Object.freeze(record));
  }

  /** Stages the deletion of the keys whose records are below a shard's oldest offset. */
  stageRemoval(oldest: Pick<StreamRecord, "shard" | "offset">): void {
    const isRemoved = (row: StreamRecord | undefined): boolean => row?.shard === oldest.shard && row.offset < oldest.offset;
    for (const [key, row] of this.#staged) {
      if (isRemoved(row)) {
        this.#stageRow(key, undefined);
      }
    }
    for (const [key, row] of this.visible) {
      if (isRemoved(row) && !this.#staged.has(key)) {
        this.#stageRow(key, undefined);
      }
    }
  }

  #stageRow(key: string, row: StreamRecord | undefined): void {
    this.bytes += sizeOf(row) - sizeOf((this.#staged.has(key) ? this.#staged : this.visible).get(key));
    if (row || this.visible.has(key)) {
      this.#staged.set(key, row);
    } else {
      this.#staged.delete(key);
    }
  }

  /** Stages the deletion of every key. */
  stageClear(): void {
    this.#staged.clear();
    this.visible.forEach((_, key) => this.#staged.set(key, undefined));
    this.bytes = 0;
  }

  /** Drops the staged changes of a table that has ended. */
  abandon(): void {
    this.#staged.clear();
  }

  /** Makes the staged changes visible, and returns those that differ from the visible rows. */
  commit(): TableChange[] {
    const changes = [];
    for (const [key, record] of this.#staged) {
      const previous = this.visible.get(key);
      if (!record) {
        this.visible.delete(key);
      } else if (previous && isSame(previous, record)) {
        continue;
      } else {
        this.visible.set(key, record);
      }
      changes.push({ key, record, previous });
    }
    this.#staged.clear();
    return changes;
  }
}
