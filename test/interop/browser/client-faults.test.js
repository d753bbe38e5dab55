// Tests of the JavaScript client against a scripted WebSocket, for cases that a broker does not produce on demand.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { setUp } from "./support/scripted.js";

test("fuzz: records with 64-bit offsets arrive once despite arbitrary chunks and disconnections", async (t) => {
  let seed = 1;
  const random = (n) => (seed = (seed * 48271) % 2147483647) % n;
  const pieces = ["\n", "data: ", "id: 9", '"offset":1', "\\", "é", "🐈", "\u2028"];
  const first = 2n ** 64n - 1000n;
  const records = Array.from({ length: 500 }, (_, i) => [first + BigInt(i), Array.from({ length: random(8) }, () => pieces[random(8)]).join("")]);
  const { client, sockets, run } = setUp(t, ({ op, id, headers }, socket) => {
    if (op === "GET") {
      const rest = records.filter(([offset]) => offset >= BigInt(headers["Last-Event-ID"] ?? 0));
      const events = rest.map(([offset, text]) => `event: future\ndata: {}\n\ndata: {"shard":0,"offset":${offset},"payload":${JSON.stringify(text)}}\nid: ${offset + 1n}\n\n`);
      const bytes = Buffer.from(`event: start\ndata: {}\n\n${events.join("")}`).subarray(0, random(3000));
      for (let at = 0; at < bytes.length; ) {
        socket.data(id, bytes.subarray(at, (at += 1 + random(40))));
      }
      socket.onclose?.();
    }
  });
  const subscription = client.stream("s").subscribe();
  for (const record of records) {
    const { value } = await run(subscription.next());
    assert.deepEqual([value.offset, value.payload.text()], record);
  }
  assert.ok(sockets.length > 10);
});

test("credit returns only as the application consumes events", async (t) => {
  const event = 'data: {"shard":0,"offset":1,"payload":"x"}\n\n';
  let returned = 0;
  const serve = ({ op, id, credit }, socket) => (op === "GET" ? [1, 2].forEach(() => socket.data(id, event)) : (returned += credit ?? 0));
  const subscription = setUp(t, serve).client.stream("s").subscribe({ bufferBytes: 2 * event.length });
  for (const consumed of [0, 1]) {
    await settle();
    assert.equal(returned, consumed * event.length);
    await subscription.next();
  }
});

test("a publish repeats its ID after a lost response, and other writes report the unknown outcome", async (t) => {
  const ids = [];
  const { client, run } = setUp(t, ({ id, headers }, socket) => {
    if (ids.push(headers["Idempotency-Key"]) !== 2) {
      return socket.onclose();
    }
    socket.data(id, '{"shard":0,"offset":9007199254740993,"duplicate":true}');
    socket.end(id);
  });
  assert.deepEqual(await run(client.stream("s").publish("x")), { shard: 0, offset: 9007199254740993n, duplicate: true });
  await assert.rejects(run(client.stream("s").publish("x", { id: null })), { retry: "outcome_unknown" });
  await assert.rejects(run(client.cache("c").put("k", "v")), { retry: "outcome_unknown" });
  assert.ok(ids[0]);
  assert.deepEqual(ids, [ids[0], ids[0], undefined, undefined]);
});

test("a publish without a response times out with an unknown outcome, and the one behind it as not applied", async (t) => {
  const { client, run } = setUp(t, () => {}, { timeoutMs: 1000 });
  const results = await run(Promise.allSettled(["a", "b"].map((payload) => client.stream("s").publish(payload))));
  assert.deepEqual(results.map(({ reason }) => `${reason.code} ${reason.retry}`), ["timeout outcome_unknown", "timeout retry"]);
});

test("a publish that is rejected after an unknown outcome reports that the record may be stored", async (t) => {
  let attempts = 0;
  const { client, run } = setUp(t, ({ id }, socket) => {
    const error = attempts++ === 0
      ? { code: "unacknowledged", retry: "outcome_unknown", message: "no response from the owner" }
      : { code: "shard_unavailable", retry: "retry", message: "no owner; nothing was written" };
    socket.data(id, JSON.stringify({ status: 503, error }), 2);
  });
  await assert.rejects(run(client.stream("s").publish("x")), { retry: "outcome_unknown", message: /ms: no owner; nothing was written; that applies to one attempt, and the record may be stored$/ });
  await assert.rejects(run(client.stream("s").publish("x")), { retry: "retry", message: /ms: no owner; nothing was written$/ });
});

test("an unresponsive connection is replaced, and a quiet one is kept", async (t) => {
  const { client, sockets, run } = setUp(t, ({ op, id }, socket) => op === "ping" && socket !== sockets[0] && socket.end(id));
  client.stream("s").subscribe();
  await run(new Promise((resolve) => setTimeout(resolve, 300_000)));
  assert.equal(sockets.length, 2);
  assert.ok(sockets[1].openedAt <= 46_000);
});

test("reconnections back off to between 2.5 and 10 s, with jitter", async (t) => {
  const { client, sockets, run } = setUp(t, (_, socket) => socket.onclose?.());
  client.stream("s").subscribe();
  await run(new Promise((resolve) => setTimeout(resolve, 600_000)));
  const delays = sockets.slice(1).map((socket, i) => socket.openedAt - sockets[i].openedAt).slice(8);
  assert.ok(delays.every((delay) => delay >= 2500 && delay <= 10_500), String(delays));
  assert.ok(new Set(delays).size > 5);
});

test("a keyed publish keeps its shard count after a lost response, and later publishes adopt the new one", async (t) => {
  let shards = 2;
  const pins = [];
  const { client, run } = setUp(t, ({ op, id, path }, socket) => {
    if (op === "POST" && pins.push(/shards=(\d+)/.exec(path)?.[1]) === 1) {
      shards = 3;
      return setTimeout(() => socket.onclose(), 2000);
    }
    if (op === "POST" && pins.at(-1) > shards) {
      return socket.data(id, '{"status":503,"error":{"code":"shard_unavailable","retry":"retry","message":"mismatch"}}', 2);
    }
    socket.data(id, op === "GET" ? `{"shards":${shards}}` : '{"shard":0,"offset":1}');
    socket.end(id);
  });
  const publish = () => run(client.stream("s").publish("x", { key: "k" }));
  await publish();
  await publish();
  assert.deepEqual(pins, ["2", "2", "3"]);
  shards = 1; // the stream was recreated
  await publish();
  assert.equal(pins.at(-1), "1");
});

test("a keyed publish keeps the higher shard count at a lagging broker, unless the stream was recreated or the lower count persists", async (t) => {
  let stream = { shards: 3, incarnation: "a" };
  let pin;
  const { client, run } = setUp(t, ({ op, id, path }, socket) => {
    pin = Number(/shards=(\d+)/.exec(path)?.[1]);
    socket.data(id, op === "GET" ? JSON.stringify(stream) : '{"shard":0,"offset":1}');
    socket.end(id);
  });
  for (const [afterMs, shards, incarnation, want] of [
    [0, 3, "a", 3],
    [2000, 2, "a", 3],
    [40_000, 3, "a", 3],
    [40_000, 2, "a", 3],
    [40_000, 2, "a", 3],
    [40_000, 2, "a", 2],
    [2000, 1, "b", 1],
  ]) {
    await run(new Promise((resolve) => setTimeout(resolve, afterMs)));
    stream = { shards, incarnation };
    await run(client.stream("s").publish("x", { key: "k" }));
    assert.equal(pin, want, `at ${Date.now()} ms`);
  }
});

test("onError reports a shard that ends a started subscription, but not a routine end", async (t) => {
  const ends = [
    { code: "shard_unavailable", retry: "retry", message: "reset", detail: { reason: "reset" } },
    { code: "overloaded", retry: "retry_after", message: "lagged", detail: { reason: "lagged" } },
    { code: "shard_unavailable", retry: "retry", message: "recreated", detail: { reason: "recreated" } },
    { code: "shard_unavailable", retry: "retry", message: "shard 0: offset 999999 is out of range" },
    { code: "storage", retry: "retry", message: "the broker could not read the log" },
    { code: "draining", retry: "retry", message: "draining" },
  ];
  const errors = [];
  const serve = ({ op, id }, socket) => {
    if (op === "GET" && ends.length > 0) {
      socket.data(id, `event: start\ndata: {"shards":2}\n\nevent: end\ndata: ${JSON.stringify(ends.shift())}\n\n`);
      socket.end(id);
    }
  };
  const { client, run } = setUp(t, serve, { onError: (error) => errors.push(error.message) });
  client.stream("s").subscribe({ after: "999999,17" });
  await run(new Promise((resolve) => setTimeout(resolve, 10_000)));
  assert.deepEqual([ends, errors], [[], ["shard 0: offset 999999 is out of range", "the broker could not read the log"]]);
});
