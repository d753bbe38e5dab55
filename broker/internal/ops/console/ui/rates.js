// Publish rates, derived from the growth of offsets between refreshes.

/** @import { Stream } from "./types.js" */
/** @typedef {{at: number, rate: number}} Point */

const windowMs = 300_000;
const minIntervalMs = 1000;

/** @type {Map<string, {at: number, end: bigint, gaps: bigint, points: Point[]}>} */
const byIncarnation = new Map();

/**
 * Records the current offsets of streams.
 * @param {Stream[]} streams
 * @param {number} at Monotonic time in milliseconds.
 */
export function sample(streams, at) {
  for (const [incarnation, series] of byIncarnation) {
    if (at - series.at > windowMs) {
      byIncarnation.delete(incarnation);
    }
  }
  for (const { incarnation, shards } of streams) {
    const last = byIncarnation.get(incarnation);
    // An unavailable shard reports offset 0, so its recovery would look like a burst.
    if (shards.some((s) => s.error) || (last && at - last.at < minIntervalMs)) {
      continue;
    }
    const end = shards.reduce((n, s) => n + s.next_offset, 0n);
    const gaps = shards.reduce((n, s) => n + (s.gap_offsets ?? 0n), 0n);
    if (last && end < last.end) {
      continue; // a shard is between leaders
    }
    const points = last?.points.filter((p) => at - p.at <= windowMs) ?? [];
    if (last && gaps <= last.gaps) {
      points.push({ at, rate: (Number(end - last.end) * 1000) / (at - last.at) });
    }
    byIncarnation.set(incarnation, { at, end, gaps, points });
  }
}

/** @param {Stream} stream */
export const rateHistory = (stream) => byIncarnation.get(stream.incarnation)?.points ?? [];
