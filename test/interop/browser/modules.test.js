// Tests of the console's modules that need no browser.

import assert from "node:assert/strict";
import { test } from "node:test";
import { EventParser } from "../../../broker/internal/ops/console/ui/events.js";
import { layOut } from "../../../broker/internal/ops/console/ui/layout.js";
import { rateHistory, sample } from "../../../broker/internal/ops/console/ui/rates.js";
import { storageFigures, summarize } from "../../../broker/internal/ops/console/ui/summary.js";

test("fuzz: events survive arbitrary text and chunk boundaries", () => {
  let seed = 1;
  const random = (n) => (seed = (seed * 48271) % 2147483647) % n;
  const pieces = ["\n", " ", ":", "data: ", "id: 9", "event", "é", "🐈", "\u2028", "\0"];
  const text = () => Array.from({ length: random(8) }, () => pieces[random(pieces.length)]).join("");
  const events = Array.from({ length: 2000 }, (_, i) => ({ data: text(), id: String(i) }));
  const encoded = Buffer.from(events.map((e) => `: keep-alive\n\ndata: ${e.data.replaceAll("\n", "\ndata: ")}\nid: ${e.id}\n\n`).join(""));
  const parser = new EventParser();
  const parsed = [];
  for (let at = 0; at < encoded.length; ) {
    parsed.push(...parser.push(encoded.subarray(at, (at += random(40)))));
  }
  assert.deepEqual(parsed, events);
});

test("rates ignore unavailable shards and skipped offsets", () => {
  const gap = 1n << 60n;
  const states = [
    { next_offset: 100n },
    { next_offset: 120n },
    { next_offset: 0n, error: "unavailable" },
    { next_offset: 140n },
    { next_offset: gap + 140n, gap_offsets: gap },
    { next_offset: gap + 142n, gap_offsets: gap },
  ];
  states.forEach((shard, i) => sample([{ incarnation: "a", shards: [shard] }], 2000 * i));
  assert.deepEqual(rateHistory({ incarnation: "a" }).map((p) => p.rate), [10, 5, 1]);
});

test("layouts change only the white space of JSON", () => {
  const value = { a: [1, {}, [], [[null]], { "b c": 'd, "e": [\\' }], f: true };
  assert.equal(layOut(JSON.stringify(value), "pretty"), JSON.stringify(value, null, 2));
  assert.equal(layOut(JSON.stringify(value, null, 4), "compact"), JSON.stringify(value));
  assert.equal(layOut('{ "n": 12345678901234567890, "n": 1.0 }', "compact"), '{"n":12345678901234567890,"n":1.0}');
  assert.equal(layOut("{ not: json }", "pretty"), "{ not: json }");
});

test("storage figures sum the shards and show the worst state of compaction", () => {
  assert.deepEqual(storageFigures([{ log_bytes: 10 }]), {});
  const shards = [
    { log_bytes: 10, expanded_bytes: 50, compaction: { state: "idle", pending_bytes: 1 } },
    { log_bytes: 10, compaction: { state: "stalled", pending_bytes: 2 } },
  ];
  assert.deepEqual(storageFigures(shards), { "Expanded size": "60 B", Compaction: "stalled", "Not yet compacted": "3 B" });
  const unreported = { next_offset: 0n, log_bytes: 0, error: "down" };
  const partial = { "Expanded size": "60 B (partial)", Compaction: "stalled", "Not yet compacted": "3 B (partial)" };
  assert.deepEqual(storageFigures([...shards, unreported]), partial);
});

test("totals do not count an unreported shard as empty", () => {
  const empty = { oldest_offset: 0n, next_offset: 0n, log_bytes: 0, tail_bytes: 0, subscriptions: 0 };
  const healthy = { ...empty, next_offset: 7n, log_bytes: 70 };
  const unreported = { ...empty, error: "down" };
  const totals = (shards, spec = {}) => {
    const { records, size } = summarize({ incarnation: "totals", spec, shards });
    return [records, size];
  };
  assert.deepEqual(totals([empty]), ["0", "0 B"]);
  assert.deepEqual(totals([unreported]), ["unknown", "unknown"]);
  assert.deepEqual(totals([healthy, unreported]), ["7 (partial)", "70 B (partial)"]);
  assert.deepEqual(totals([healthy, unreported], { compaction: { enabled: true } }), ["7 (partial)", "70 B (partial)"]);
  assert.deepEqual(totals([{ ...healthy, error: "disk full" }]), ["7", "70 B"]);
  assert.deepEqual(totals([{ ...unreported, reason: "follower_fault" }]), ["0", "0 B"]);
});
