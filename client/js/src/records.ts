import { type Content, contentOf } from "./encoding.js";
import { clientError, type FelixError, latestUnsupported } from "./errors.js";

export interface StreamRecord {
  type: "record";
  shard: number;
  offset: bigint;
  /** When the broker appended the record. */
  time: Date | undefined;
  /** The key decoded as UTF-8. `keyBytes` has the exact bytes. */
  key: string | undefined;
  keyBytes: Uint8Array | undefined;
  headers: [name: string, value: Content][];
  payload: Content;
  /** Set if the record deletes its key. The payload is then empty. */
  tombstone?: true;
}

/** The shard's records from offset `from` up to but excluding `to` are lost. With a key filter, none of them may have matched. */
export interface Gap {
  type: "gap";
  shard: number;
  from: bigint;
  to: bigint;
  /** `recreated`, `restored` or `truncated` if the log itself changed. Then `to` can be below `from`. `purged` if later tombstones may have expired. */
  reason?: string;
}

export type StreamEvent = StreamRecord | Gap;

/** The history of all shards has been delivered. It follows the start and each reconnection. */
export interface Synced {
  type: "synced";
}

/** Discard all keys, because deletions may have been missed. The current values follow, and then `synced`. */
export interface Reset {
  type: "reset";
}

/** An event of a subscription with `latestPerKey`. The broker sends `reset` instead of a gap. */
export type LatestEvent = StreamRecord | Synced | Reset;

interface RecordBody {
  shard: number;
  offset: bigint;
  time?: string;
  key?: string;
  key_base64?: string;
  headers?: { name: string; value?: string; value_base64?: string }[];
  payload?: string;
  payload_base64?: string;
  null?: boolean;
}

/** @internal Converts a record's JSON form. */
export function decodeRecord(data: unknown): StreamRecord {
  const body = data as RecordBody;
  const key = (body.key ?? body.key_base64) === undefined ? undefined : contentOf(body.key, body.key_base64);
  return {
    type: "record",
    shard: body.shard,
    offset: body.offset,
    time: body.time ? new Date(body.time) : undefined,
    key: key?.text(),
    keyBytes: key?.bytes(),
    headers: (body.headers ?? []).map((header) => [header.name, contentOf(header.value, header.value_base64)]),
    payload: contentOf(body.payload, body.payload_base64),
    ...(key && body.null ? { tombstone: true } : {}),
  };
}

/** @internal */
export function decodeEvent(type: string, data: unknown): StreamEvent | undefined {
  if (type === "gap") {
    return { ...(data as Gap), type };
  }
  return type === "message" ? decodeRecord(data) : undefined;
}

/** @internal */
export function decodeWithSynced(type: string, data: unknown): StreamEvent | Synced | undefined {
  return type === "synced" ? { type } : decodeEvent(type, data);
}

/** @internal Requires the start event to confirm that `latest_per_key` is in effect. */
export function decodeLatest(type: string, data: unknown): LatestEvent | FelixError | undefined {
  if (type === "start" && !(data as { latest_per_key?: boolean }).latest_per_key) {
    return latestUnsupported();
  }
  const event = type === "reset" ? ({ type } as const) : decodeWithSynced(type, data);
  return event?.type === "gap" ? clientError("internal", "fatal", "the broker sent a gap instead of a reset, so deletions may have been missed") : event;
}
