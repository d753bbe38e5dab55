// Tests of batched publishes against a model of a broker, in simulated time.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { setUp } from "./support/scripted.js";

const auth = ({ id }, socket) => socket.end(id, { features: ["batch", "after"] });
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const outcome = (publish) => publish.catch(({ code, retry }) => `${code} ${retry}`);

function recordsOf({ path, headers, body }) {
  if (!path.includes("format=batch")) {
    return [{ id: headers["Idempotency-Key"]?.slice(1, -1), payload: body }];
  }
  return [...body.matchAll(/(\{.*\})\n([^{]*)/g)].map(([, line, payload]) => ({ id: JSON.parse(line).id, payload }));
}

function acknowledge(socket, id, records) {
  socket.data(id, JSON.stringify(records.length > 1 ? { records } : records[0]));
  socket.end(id);
}

/** A cluster in which some brokers are old, each added shard moves every key, and requests fail and overtake each other. */
function unreliableCluster(random) {
  const log = [];
  let shards = 1;

  function store({ id, payload }, key, shard) {
    const offset = log.findIndex((record) => id && record.id === id && record.shard === shard);
    return offset < 0 ? { shard, offset: log.push({ id, payload, key, shard }) - 1 } : { shard, offset, duplicate: true };
  }

  async function write(request, socket) {
    const records = recordsOf(request);
    assert.ok(!socket.old || (records.length === 1 && !request.after), "an old broker received a batch or after");
    if (request.after && !(await socket.writes.get(request.after)).receipts) {
      return { error: ["shard_unavailable", "retry"] };
    }
    await sleep(random(300));
    if (records.some(({ payload }) => payload === "bad")) {
      return { error: ["invalid_request", "fatal"] };
    }
    const fault = random(20);
    if (fault < 3) {
      return { error: [["overloaded", "retry_after"], ["shard_unavailable", "retry"], ["unacknowledged", "outcome_unknown"]][fault] };
    }
    const query = new URLSearchParams(request.path.split("?")[1]);
    const receipts = records.map((record) => store(record, query.get("key") ?? undefined, Number(query.get("shards"))));
    return fault === 3 ? { error: ["unacknowledged", "outcome_unknown"] } : { receipts };
  }

  return {
    log,
    auth(request, socket) {
      Object.assign(socket, { old: random(4) === 0, writes: new Map() });
      return socket.old ? socket.end(request.id) : auth(request, socket);
    },
    async serve(request, socket) {
      const { op, id } = request;
      if (op === "GET") {
        await sleep(random(200));
        socket.data(id, JSON.stringify({ shards: (shards += random(2)) }));
        socket.end(id);
      } else if (op === "POST") {
        socket.writes.set(id, write(request, socket));
        if (random(30) === 0) {
          socket.onclose?.(); // the socket's writes continue
        }
        const { error, receipts } = await socket.writes.get(id);
        await sleep(random(300));
        return error ? socket.fail(id, ...error) : acknowledge(socket, id, receipts);
      }
    },
  };
}

for (let seed = 1; seed <= Number(process.env.SEEDS ?? 10); seed++) {
  test(`fuzz: each key's records are stored once and in order despite faults, seed ${seed}`, async (t) => {
    let state = seed;
    const random = (n) => (state = (state * 48271) % 2147483647) % n;
    t.mock.method(Math, "random", () => random(1000) / 1000);
    const { log, auth, serve } = unreliableCluster(random);
    const { client, run } = setUp(t, serve, { auth, timeoutMs: 3_000_000 });
    const keys = ["a", "b", undefined];
    const publishes = [];
    for (let i = 0; i < 200; i++) {
      const [key, payload, controller] = [keys[random(3)], random(40) ? `${i}` : "bad", new AbortController()];
      const id = !key && random(5) === 0 ? null : undefined;
      publishes.push({ key, payload, id, result: outcome(client.stream("s").publish(payload, { key, id, signal: controller.signal })) });
      if (random(20) === 0) {
        setTimeout(() => controller.abort(), random(1000));
      }
      if (random(5) === 0) {
        await run(sleep(100));
      }
    }
    await run(Promise.all(publishes.map(({ result }) => result)).then(() => sleep(5000)));
    const latest = new Map();
    for (const { key, payload, id, result } of publishes) {
      const [got, copies] = [await result, log.filter((record) => record.payload === payload).length];
      if (typeof got === "string") {
        const unknown = got.endsWith("outcome_unknown");
        assert.ok(got.startsWith("aborted") || payload === "bad" || (id === null && unknown), `record ${payload} failed with ${got}`);
        assert.ok(copies <= Number(unknown), `record ${payload} has ${copies} copies after ${got}`);
        continue;
      }
      assert.deepEqual([copies, log[got.offset].payload, log[got.offset].key, log[got.offset].shard], [1, payload, key, got.shard]);
      const previous = latest.get(key) ?? { shard: 0, offset: -1n };
      assert.ok(got.shard >= previous.shard && got.offset > previous.offset, `record ${payload} precedes an earlier one`);
      latest.set(key, got);
    }
  });
}

test("concurrent publishes share a batch, and up to eight batches are in flight", async (t) => {
  const posts = [];
  const { client } = setUp(t, (request) => posts.push(request), { auth });
  for (let turn = 0; turn < 10; turn++) {
    Array.from({ length: turn ? 2 : 1500 }, () => outcome(client.stream("s").publish("x")));
    await settle();
  }
  assert.deepEqual(posts.map((post) => recordsOf(post).length), [1024, 476, 2, 2, 2, 2, 2, 2]);
  assert.deepEqual(posts.map(({ after }) => after), posts.map((_, i) => posts[i - 1]?.id));
});

test("each record of a batch has its own timeout and signal", async (t) => {
  const [sent, queued] = [new AbortController(), new AbortController()];
  const payloads = [];
  async function serve(request, socket) {
    payloads.push(...recordsOf(request).map(({ payload }) => payload));
    sent.abort();
    await sleep(500);
    acknowledge(socket, request.id, payloads.map((_, offset) => ({ shard: 7, offset })));
  }
  const { client, run } = setUp(t, serve, { auth, timeoutMs: 1000, token: () => sleep(700).then(() => "t") });
  const publish = (payload, signal) => outcome(client.stream("s").publish(payload, { signal }));
  const results = [publish("early")];
  await run(sleep(500));
  results.push(publish("never", AbortSignal.abort()), publish("queued", queued.signal), publish("sent", sent.signal), publish("late"));
  queued.abort();
  const failures = ["timeout outcome_unknown", "aborted fatal", "aborted fatal", "aborted outcome_unknown"];
  assert.deepEqual(await run(Promise.all(results)), [...failures, { shard: 7, offset: 2n, duplicate: false }]);
  assert.deepEqual(payloads, ["early", "sent", "late"]);
});

test("a batch without a response blocks later ones only until its timeout", async (t) => {
  const serve = ({ id, body, after }, socket) => body === "next" && !after && acknowledge(socket, id, [{ shard: 0, offset: 0 }]);
  const { client, run } = setUp(t, serve, { auth, timeoutMs: 2000 });
  const lost = outcome(client.stream("s").publish("lost"));
  await run(sleep(1000));
  assert.equal((await run(client.stream("s").publish("next"))).offset, 0n);
  assert.equal(await lost, "timeout outcome_unknown");
});

test("a tombstone is sent alone, in its key's order", async (t) => {
  const posts = [];
  const respond = (request, socket) => {
    if (request.op === "POST") {
      posts.push(request);
      return;
    }
    socket.data(request.id, '{"shards":1}');
    socket.end(request.id);
  };
  const { client, run } = setUp(t, respond, { auth });
  for (const tombstone of [false, false, true, false]) {
    outcome(client.stream("s").publish("", { key: "k", tombstone }));
  }
  await run(sleep(100));
  assert.deepEqual(posts.map((post) => [recordsOf(post).length, post.path.includes("&tombstone=true")]), [[2, false], [1, true], [1, false]]);
});
