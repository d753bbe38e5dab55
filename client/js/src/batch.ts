import { concat, parseExact, toBytes, toText } from "./encoding.js";
import type { Request } from "./socket.js";
import type { Receipt } from "./types.js";

/** @internal A record to publish, without its key. */
export interface OutgoingRecord {
  payload: Uint8Array;
  id: string | undefined;
  /** In the syntax of `Felix-Headers`. */
  headers: string | undefined;
  tombstone: boolean;
}

type ReceiptBody = Omit<Receipt, "duplicate"> & Partial<Receipt>;

/** @internal Reports whether a record can join the batch that starts with `first`. A record with an invalid ID is rejected alone. */
export function canShareBatch(first: OutgoingRecord, record: OutgoingRecord): boolean {
  if (first.tombstone || record.tombstone) {
    return false;
  }
  const ids = [first.id, record.id];
  return ids.every((id) => id === undefined) || ids.every((id) => id && toBytes(id).length <= 255);
}

/** @internal Returns the request that publishes records. Every broker accepts the form for a single record. */
export function publishRequest(path: string, records: OutgoingRecord[]): Request {
  if (records.length > 1) {
    const parts = records.flatMap(({ payload, id, headers }) => [toBytes(`${JSON.stringify({ size: payload.length, id, headers })}\n`), payload]);
    return { op: "POST", path: `${path}&format=batch`, body: concat(parts) };
  }
  const { payload, id, headers, tombstone } = records[0]!;
  path += tombstone ? "&tombstone=true" : "";
  // The broker removes one pair of quotes, so these preserve any that the ID has.
  return { op: "POST", path, headers: { "Idempotency-Key": id === undefined ? id : `"${id}"`, "Felix-Headers": headers }, body: payload };
}

/** @internal Returns the receipts in the response to a publish of `count` records. */
export function parseReceipts(body: Uint8Array, count: number): Receipt[] {
  const whole = parseExact(toText(body)) as ReceiptBody & { records?: ReceiptBody[] };
  const { records = [whole] } = whole;
  if (records.length !== count) {
    throw new Error(`${records.length} receipts for ${count} records`);
  }
  return records.map(({ shard, offset, duplicate = false }) => ({ shard, offset, duplicate }));
}
