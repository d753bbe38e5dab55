import type { StreamRecord } from "@felix/client";
import { type Report, STATUSES } from "./report.ts";

export interface Vehicle extends Report {
  id: string;
  reported: Date | undefined;
}

/** A record keeps its identity until its key changes, so each is parsed once. */
const parsed = new WeakMap<StreamRecord, Vehicle | undefined>();

function parse(key: string, { payload, time }: StreamRecord): Vehicle | undefined {
  try {
    const report = payload.json() as Report;
    const isValid = STATUSES.includes(report.status) && [report.x, report.y, report.speed, report.charge].every(Number.isFinite);
    return isValid ? { ...report, id: key.slice(key.indexOf("/") + 1), reported: time } : undefined;
  } catch {
    return undefined;
  }
}

/** Returns the vehicles in the order of their IDs, without the records that are not reports. */
export function vehiclesOf(records: ReadonlyMap<string, StreamRecord>): Vehicle[] {
  const vehicles = [...records].flatMap(([key, record]) => {
    if (!parsed.has(record)) {
      parsed.set(record, parse(key, record));
    }
    return parsed.get(record) ?? [];
  });
  return vehicles.sort((a, b) => (a.id < b.id ? -1 : 1));
}
