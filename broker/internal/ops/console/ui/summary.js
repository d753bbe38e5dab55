// Figures for a whole stream.

import { bytes, count } from "./format.js";
import { rateHistory } from "./rates.js";
import { badge } from "./widgets.js";

/** @import { Shard, Stream } from "./types.js" */

/**
 * Reports whether compaction removes records, so that the stream can have fewer records than offsets.
 * @param {Stream} stream
 */
export const isCompacted = (stream) => !!stream.spec.compaction?.enabled || stream.shards.some((s) => s.compaction);

/**
 * Reports whether a shard's offsets and sizes are unknown. The admin API returns them as 0. A shard with an error can
 * still have figures, as when its disk is full or only a follower has failed.
 * @param {Shard} shard
 */
export const isUnreported = (shard) => !!shard.error && !shard.next_offset && shard.reason !== "follower_fault";

/**
 * Formats a sum over shards, and marks it if it lacks an unreported shard.
 * @param {Shard[]} shards
 * @param {number} sum
 * @param {(n: number) => string} format
 */
export function formatTotal(shards, sum, format) {
  if (!shards.some(isUnreported)) {
    return format(sum);
  }
  return sum > 0 ? `${format(sum)} (partial)` : "unknown";
}

/** @param {Stream} stream */
export function summarize(stream) {
  /** @param {(shard: Shard) => number} value */
  const sum = (value) => stream.shards.reduce((total, shard) => total + value(shard), 0);
  const latest = rateHistory(stream).at(-1);
  const offsets = sum((s) => Number(s.next_offset - s.oldest_offset - (s.gap_offsets ?? 0n)));
  const isUpperLimit = offsets > 0 && isCompacted(stream) && !stream.shards.some(isUnreported);
  return {
    rate: latest && !stream.shards.some((s) => s.error) ? count(latest.rate) : "–",
    records: `${isUpperLimit ? "≤ " : ""}${formatTotal(stream.shards, offsets, count)}`,
    size: formatTotal(stream.shards, sum((s) => s.log_bytes || s.tail_bytes), bytes),
    subscriptions: count(sum((s) => s.subscriptions)),
  };
}

/**
 * Returns the figures of compression and compaction that apply to a stream, by label.
 * @param {Shard[]} shards
 */
export function storageFigures(shards) {
  /** @type {Record<string, string>} */
  const figures = {};
  if (shards.some((s) => s.expanded_bytes)) {
    figures["Expanded size"] = formatTotal(shards, shards.reduce((total, s) => total + (s.expanded_bytes ?? s.log_bytes), 0), bytes);
  }
  const state = ["stalled", "paused", "running", "idle"].find((worst) => shards.some((s) => s.compaction?.state === worst));
  if (state) {
    figures["Compaction"] = state;
    figures["Not yet compacted"] = formatTotal(shards, shards.reduce((total, s) => total + (s.compaction?.pending_bytes ?? 0), 0), bytes);
  }
  return figures;
}

/** @param {Shard[]} shards */
export function health(shards) {
  if (shards.some((s) => s.error)) {
    return badge("bad", "unavailable");
  }
  const degraded = shards.some((s) => (s.in_sync?.length ?? 0) < (s.replicas?.length ?? 0));
  return degraded ? badge("warn", "under-replicated") : badge("good", "healthy");
}
