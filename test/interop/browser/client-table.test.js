// Tests of tables and latestPerKey against a scripted WebSocket.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { setUp } from "./support/scripted.js";

const notice = (type, data = {}, id = "") => `event: ${type}\ndata: ${JSON.stringify(data)}\n${id && `id: ${id}\n`}\n`;
const [start, synced, reset] = [notice("start", { latest_per_key: true }), notice("synced"), notice("reset")];
const record = (offset, fields) => `data: ${JSON.stringify({ shard: 0, offset, ...fields })}\nid: ${offset + 1}\n\n`;
const put = (offset, key, payload) => record(offset, { key, payload });
const remove = (offset, key) => record(offset, { key, payload: "", null: true });
const texts = (rows) => Object.fromEntries([...rows].map(([key, { payload }]) => [key, payload.text()]));
const stateOf = (table) => [texts(table), table.synced, table.error?.code];

/** Returns a stream whose latest request receives the events that the test sends. */
function script(t, options) {
  const requests = [];
  const { client, run } = setUp(t, (request, socket) => request.op === "GET" && requests.push({ ...request, socket }), options);
  const wait = (ms) => run(new Promise((resolve) => setTimeout(resolve, ms)));
  async function act(action, ms) {
    await settle();
    action(requests.at(-1));
    await wait(ms);
  }
  return {
    client,
    requests,
    run,
    wait,
    stream: client.stream("s"),
    send: (...events) => act(({ id, socket }) => socket.data(id, events.join("")), 400),
    fail: (code, message = code) => act(({ id, socket }) => socket.end(id, { status: 400, error: { code, message, retry: "fatal" } }), 400),
    /** Returns when the client has sent its next request, or after the longest backoff. */
    async disconnect() {
      const sent = requests.length;
      await act(({ socket }) => socket.onclose(), 100);
      for (let i = 0; i < 110 && requests.length === sent; i++) {
        await wait(100);
      }
    },
  };
}

test("synced and reset reach only the subscriptions that ask for them", async (t) => {
  const { stream, send, run, requests } = script(t);
  for (const [options, want] of [[{ after: null }, "record"], [{ synced: true }, "synced record"], [{ latestPerKey: true, interval: 250 }, "reset synced record"]]) {
    const subscription = stream.subscribe(options);
    await send(start, reset, synced, put(0, "a", "1"));
    for (const type of want.split(" ")) {
      assert.equal((await run(subscription.next())).value.type, type, JSON.stringify(options));
    }
  }
  const sent = requests.map(({ path, credit, headers }) => [path.split("?")[1], credit, headers]);
  assert.deepEqual(sent, [["format=json", 262_144, {}], ["format=json", 262_144, {}], ["format=json&latest_per_key=true&interval=250ms", 16_384, {}]]);
});

test("a broker that ignores or rejects latest_per_key causes an error before any record", async (t) => {
  const { stream, send, fail } = script(t);
  const subscription = stream.subscribe({ latestPerKey: true });
  await send(notice("start", {}, "7"), put(7, "a", "1"));
  await assert.rejects(subscription.ready, { code: "unsupported" });
  await assert.rejects(subscription.next(), { code: "unsupported" });
  assert.equal(subscription.position, undefined);
  const table = stream.table();
  await fail("invalid_request", 'unknown query parameter "latest_per_key"; supported: shard, from');
  await assert.rejects(table.ready, { code: "unsupported" });
  assert.deepEqual(stateOf(table), [{}, false, "unsupported"]);
});

test("a gap ends a subscription with latestPerKey, which could otherwise miss deletions", async (t) => {
  const { stream, send } = script(t);
  const subscription = stream.subscribe({ latestPerKey: true });
  await send(start, notice("gap", { shard: 0, from: 1, to: 5 }, "5"));
  await assert.rejects(subscription.next(), { code: "internal", retry: "fatal" });
  assert.equal(subscription.position, undefined);
});

test("invalid options throw before a request is sent", async (t) => {
  const { stream, requests } = script(t);
  assert.throws(() => stream.subscribe({ interval: 5 }), /interval requires latestPerKey/);
  assert.throws(() => stream.subscribe({ after: 5 }), /after must be/);
  for (const options of [{ interval: "1s" }, { interval: -1 }, { interval: 3_600_001 }, { maxBytes: NaN }, { bufferBytes: 0 }, { key: [] }]) {
    assert.throws(() => stream.table(options), RangeError, JSON.stringify(options));
  }
  assert.throws(() => stream.table({ from: "latest" }), /unknown option from/);
  await assert.rejects(stream.value(), TypeError);
  await settle();
  assert.deepEqual(requests, []);
});

test("a table applies deletions, ignores records without a key, and resumes", async (t) => {
  const { stream, send, disconnect, requests } = script(t);
  const table = stream.table();
  await send(start, put(0, "a", "1"), put(1, "b", ""), record(2, { payload: "keyless" }), remove(3, "never"));
  assert.deepEqual(stateOf(table), [{}, false, undefined]);
  await send(synced);
  await table.ready;
  await disconnect();
  assert.deepEqual(stateOf(table), [{ a: "1", b: "" }, false, undefined]);
  assert.equal(requests.at(-1).headers["Last-Event-ID"], "4");
  await send(start, remove(4, "a"), synced);
  assert.deepEqual([...stateOf(table), table.size, table.has("a")], [{ b: "" }, true, undefined, 1, false]);
});

const startWith = (shards) => notice("start", { shards, latest_per_key: true });

/** Returns an array that receives the table's values at each notification. */
function renders(table) {
  const seen = [];
  table.subscribe(() => seen.push(texts(table)));
  return seen;
}

test("the first load renders once, without the values that it replaces or deletes", async (t) => {
  const { stream, send, disconnect } = script(t);
  const seen = renders(stream.table());
  await send(startWith(4), put(0, "deleted", "1"), put(1, "replaced", "1"));
  await disconnect();
  await send(startWith(4), remove(2, "deleted"));
  await send(put(3, "replaced", "2"), synced);
  assert.deepEqual(seen, [{ replaced: "2" }]);
});

test("a table that ends during its first load stays empty", async (t) => {
  const { stream, send, fail } = script(t);
  const table = stream.table();
  await send(start, put(0, "deleted", "1"));
  await fail("forbidden");
  assert.deepEqual(stateOf(table), [{}, false, "forbidden"]);
});

for (const [name, shards, want] of [
  ["a table that resumes across added shards hides the changes until it is synced", 4, { a: "1" }],
  ["an unavailable shard does not freeze the keys of the other shards", 2, { a: "2" }],
]) {
  test(name, async (t) => {
    const { stream, send, disconnect, wait } = script(t);
    const table = stream.table();
    await send(startWith(2), put(0, "a", "1"), synced);
    await disconnect();
    await send(startWith(shards), put(1, "a", "2"));
    assert.deepEqual(stateOf(table), [{ a: "1" }, false, undefined]);
    await wait(3000);
    assert.deepEqual(stateOf(table), [want, false, undefined]);
    await send(put(2, "a", "3"), synced);
    assert.deepEqual(stateOf(table), [{ a: "3" }, true, undefined]);
  });
}

test("after a slow listener, a table applies the waiting records before it notifies again", async (t) => {
  const { stream, send, requests } = script(t);
  const table = stream.table();
  await send(start, synced);
  const seen = renders(table);
  table.subscribe(() => seen.length === 1 && t.mock.timers.setTime(Date.now() + 250));
  // One record arrives in each millisecond, as if from a backlog that takes longer than one batch.
  for (let i = 0; seen.length < 2; i++) {
    requests[0].socket.data(requests[0].id, put(i, "a", `${Math.min(i, 150)}`));
    await settle();
    t.mock.timers.tick(1);
    await settle();
  }
  assert.equal(seen[1].a, "150");
});

test("a client, its streams, tables and subscriptions work through a Proxy", async (t) => {
  const { client, send, run } = script(t);
  const wrap = (object) => new Proxy(object, {});
  const stream = wrap(wrap(client).stream("s"));
  const table = wrap(stream.table());
  await send(start, put(0, "a", "1"), synced);
  assert.deepEqual([...stateOf(table), table.size, table.has("a"), table.get("a").key], [{ a: "1" }, true, undefined, 1, true, "a"]);
  table.close();
  const subscription = wrap(stream.subscribe());
  await send(start, put(0, "a", "1"));
  assert.deepEqual([(await run(subscription.next())).value.key, subscription.position], ["a", "1"]);
  wrap(wrap(client).cache("c")).watch().close();
});

test("a token function that returns null empties the tables, and the client can sign in again", async (t) => {
  let token = "ann";
  let calls = 0;
  const { client, stream, send, fail, disconnect, run, wait } = script(t, { token: () => (calls++, token) });
  const table = stream.table();
  await send(start, put(0, "a", "1"), synced);
  const subscription = stream.subscribe();
  await send(start, put(0, "a", "1"));
  token = null;
  await disconnect();
  assert.deepEqual(stateOf(table), [{}, false, "signed_out"]);
  await assert.rejects(subscription.next(), { code: "signed_out" });
  await wait(60_000);
  assert.equal(calls, 2);
  await assert.rejects(run(stream.publish("x")), { code: "signed_out", retry: "fatal" });
  await assert.rejects(run(stream.table().ready), { code: "signed_out" });

  token = "ann";
  const again = stream.table();
  await send(start, put(0, "a", "2"), synced);
  assert.deepEqual(stateOf(again), [{ a: "2" }, true, undefined]);
  await fail("invalid_request");
  token = null;
  await run(client.renewToken());
  assert.deepEqual(stateOf(again), [{}, false, "signed_out"]);
});

for (const [name, failure, message, startedCode, newCode] of [
  ["a login page", () => "<!doctype html><title>Sign in</title>", /returned HTML/, undefined, "unauthenticated"],
  ["an exception", () => Promise.reject(new Error("status 502")), /status 502/],
  ["a rejected token", () => "rejected", /unauthenticated/, "unauthenticated", "unauthenticated"],
  ["a missing result", () => undefined, /must be a string.* but is undefined; return only the token/, "unauthenticated", "unauthenticated"],
  ["a parsed response", () => ({ token: "good" }), /must be a string.* but is object; return only the token/, "unauthenticated", "unauthenticated"],
]) {
  test(`after ${name} from the token function, a store retries, and a table ends only for a rejection`, async (t) => {
    let token = () => "good";
    const auth = ({ id, token }, socket) => (token === "good" ? socket.end(id) : socket.fail(id, "unauthenticated", "fatal"));
    const { stream, send, disconnect, wait, requests } = script(t, { token: () => token(), auth });
    const started = stream.table();
    await send(start, synced);
    token = failure;
    await disconnect();
    const [table, subscription, store] = [stream.table(), stream.subscribe(), stream.tableStore({ key: "a" })];
    const rejections = [];
    [table, subscription].forEach(({ ready }, i) => ready.catch((error) => (rejections[i] = error.code)));
    store.subscribe(() => undefined);
    await wait(120_000);
    assert.deepEqual([started.error?.code, table.error?.code, rejections[0], rejections[1]], [startedCode, newCode, newCode, newCode]);
    assert.match(store.getSnapshot().lastError.message, message);

    token = () => "good";
    await wait(11_000);
    const { id, socket } = requests.findLast(({ path }) => path.includes("key=a"));
    socket.data(id, start + put(0, "a", "1") + synced);
    await wait(400);
    const { records, error, lastError } = store.getSnapshot();
    assert.deepEqual([texts(records), error, lastError], [{ a: "1" }, undefined, undefined]);
  });
}

test("a client rejects the promise of a token function that was called by mistake", (t) => {
  assert.throws(() => script(t, { token: Promise.resolve("good") }), /token is a promise/);
});

test("a new table names the shards that it waits for", async (t) => {
  const { stream, send } = script(t);
  const table = stream.table();
  await send(notice("start", { shards: 3, latest_per_key: true, unavailable: [1, 2] }), put(0, "a", "1"));
  assert.deepEqual([table.size, table.lastError?.code, table.lastError?.message.endsWith("1, 2")], [0, "shard_unavailable", true]);
  await send(synced);
  assert.deepEqual([...stateOf(table), table.lastError], [{ a: "1" }, true, undefined, undefined]);
});

test("a table reports a load that has stalled, but not a slow one", async (t) => {
  const { stream, send, wait } = script(t);
  const [unanswered, table] = [stream.table(), stream.table()];
  await send(start);
  for (let i = 0; i < 3; i++) {
    await wait(4000);
    await send(put(i, "a", "1"));
    assert.equal(table.lastError, undefined);
  }
  await wait(6000);
  assert.deepEqual([unanswered.lastError?.code, table.lastError?.code], ["timeout", "timeout"]);
  await send(synced);
  await wait(6000);
  assert.deepEqual([table.synced, table.lastError], [true, undefined]);
});

test("a table reports the failure of a shard that it retries", async (t) => {
  const { stream, send, wait, requests } = script(t);
  const table = stream.table();
  await send(start, synced);
  requests[0].socket.fail(requests[0].id, "shard_unavailable", "retry");
  await wait(1000);
  assert.deepEqual([table.synced, table.error, table.lastError?.code], [false, undefined, "shard_unavailable"]);
});

test("a rebuild keeps the old values through a disconnection, and reports only the differences", async (t) => {
  const { stream, send, disconnect } = script(t);
  const table = stream.table();
  await send(start, put(0, "same", "1"), put(1, "gone", "1"), put(2, "changed", "1"), put(3, "reused", "1"), synced);
  const changes = [];
  table.subscribe((batch) => changes.push(...batch.map(({ key, previous, record }) => `${key}: ${previous?.payload.text()} ${record?.payload.text()}`)));
  await send(reset, put(0, "abandoned", "1"), reset, put(0, "same", "1"), put(1, "changed", "superseded"));
  await disconnect();
  await send(start, put(3, "reused", "2"), put(4, "changed", "2"), put(5, "new", "2"));
  assert.deepEqual(stateOf(table), [{ same: "1", gone: "1", changed: "1", reused: "1" }, false, undefined]);
  await send(synced);
  assert.deepEqual(stateOf(table), [{ same: "1", changed: "2", reused: "2", new: "2" }, true, undefined]);
  assert.deepEqual(changes, ["gone: 1 undefined", "changed: 1 2", "reused: 1 2", "new: undefined 2"]);
});

test("snapshots are immutable and change once per batch", async (t) => {
  const { stream, send, disconnect } = script(t);
  const { subscribe, getSnapshot } = stream.table();
  const snapshots = [getSnapshot()];
  const unsubscribe = subscribe(() => snapshots.push(getSnapshot()));
  await send(start, ...Array.from({ length: 500 }, (_, i) => put(i, "a", `${i}`)), synced);
  await send(remove(500, "never"), notice("progress", {}, "600"));
  assert.equal(getSnapshot(), snapshots[1]);
  await disconnect();
  assert.equal(getSnapshot().records, snapshots[1].records);
  unsubscribe();
  await send(start, remove(600, "a"), synced);
  const states = [...snapshots, getSnapshot()].map((snapshot) => [texts(snapshot.records), snapshot.synced, Object.isFrozen(snapshot)]);
  assert.deepEqual(states, [[{}, false, true], [{ a: "499" }, true, true], [{ a: "499" }, false, true], [{}, true, true]]);
});

test("keys that are not UTF-8 do not collide", async (t) => {
  const { stream, send } = script(t);
  const table = stream.table();
  const keys = [[0xff], [0xfe], [0xef, 0xbf, 0xbd], [0xc3, 0xbf], [0xed, 0xb3, 0xbf], [0xef, 0xbb, 0xbf], [0], []].map((bytes) => Buffer.from(bytes));
  await send(start, ...keys.map((key, i) => record(i, { key_base64: key.toString("base64"), payload: `${i}` })), synced);
  assert.deepEqual(keys.map((key) => table.get(key).payload.text()), [..."01234567"]);
  assert.deepEqual([...table].map(([key]) => table.get(key).payload.text()), [..."01234567"]);
  assert.equal(table.get("ÿ").payload.text(), "3");
});

test("a binary key's name in a table selects that key", async (t) => {
  const { stream, send, requests } = script(t);
  const table = stream.table();
  await send(start, record(0, { key_base64: "/wA=", payload: "" }), synced);
  stream.table({ key: [...table][0][0] });
  await send(start);
  assert.match(requests.at(-1).path, /[?&]key=%ff%00(&|$)/);
});

test("a table rebuilds when its deleted stream returns", async (t) => {
  const { stream, send, fail, disconnect } = script(t, { onError() {} });
  const table = stream.table();
  await send(start, put(0, "old", "1"), synced);
  await fail("not_found");
  await disconnect();
  assert.deepEqual(stateOf(table), [{ old: "1" }, false, undefined]);
  await send(start, reset, put(0, "new", "1"), synced);
  assert.deepEqual(stateOf(table), [{ new: "1" }, true, undefined]);
});

test("a listener that throws stops neither the table nor other listeners", async (t) => {
  const logged = t.mock.method(console, "error", () => {});
  const { stream, send } = script(t);
  const table = stream.table();
  const [failure, seen] = [new Error("listener"), []];
  table.subscribe(() => {
    throw failure;
  });
  table.subscribe(() => seen.push(texts(table)));
  await send(start, put(0, "a", "1"), synced);
  await send(put(1, "a", "2"));
  assert.deepEqual(seen, [{ a: "1" }, { a: "2" }]);
  assert.equal(logged.mock.calls.filter((call) => call.arguments[0] === failure).length, 2);
});

test("the size limit counts only current values", async (t) => {
  const { stream, send } = script(t);
  const table = stream.table({ maxBytes: 2 * (512 + 2) });
  await send(start, put(0, "a", "1"), put(1, "b", "1"), put(2, "a", "2"), synced);
  await send(remove(3, "b"), put(4, "c", "1"));
  await send(reset, put(5, "d", "1"), put(6, "e", "1"), synced);
  assert.deepEqual(stateOf(table), [{ d: "1", e: "1" }, true, undefined]);
  await send(put(7, "e", "12"));
  assert.deepEqual(stateOf(table), [{ d: "1", e: "1" }, false, "table_full"]);
  assert.match(table.getSnapshot().error.message, /exceeds 1028 bytes/);
});

test("the size limit counts the bytes of text and binary data without copying them", async (t) => {
  const { stream, send } = script(t);
  const table = stream.table({ maxBytes: 512 + 1 + 10 + (1 + 3) });
  await send(start, put(0, "a", "1"), synced);
  const copies = t.mock.method(Object.getPrototypeOf(table.get("a").payload), "bytes");
  const headers = [{ name: "h", value_base64: "/v7+" }];
  await send(record(1, { key: "a", payload: "aé€😀", headers }));
  assert.deepEqual(stateOf(table), [{ a: "aé€😀" }, true, undefined]);
  assert.deepEqual(copies.mock.calls.map((call) => call.this.text()), ["a"]); // the record's keyBytes
  await send(record(2, { key: "a", payload: "aé€😀!", headers }));
  assert.equal(table.error?.code, "table_full");
});

test("a permanent error keeps the values, and a change of user removes them", async (t) => {
  let subject = "ann";
  const { client, stream, send, fail, run } = script(t, { auth: ({ id }, socket) => socket.end(id, { subject }) });
  const failed = stream.table();
  const errors = [];
  failed.subscribe(() => errors.push(failed.error?.code));
  await send(start, put(0, "a", "1"), synced);
  await send(reset);
  await fail("forbidden");
  assert.deepEqual(stateOf(failed), [{ a: "1" }, false, "forbidden"]);
  const live = stream.table();
  await send(start, put(0, "a", "1"), synced);
  subject = "bob";
  await run(client.renewToken());
  assert.deepEqual([failed, live].map(stateOf), Array(2).fill([{}, false, "user_changed"]));
  assert.deepEqual([live.getSnapshot().records.size, errors], [0, [undefined, undefined, "forbidden", "user_changed"]]);
});

test("closing a table, its signal or its client ends it without an error", async (t) => {
  const { client, stream, send } = script(t);
  await assert.rejects(stream.table({ signal: AbortSignal.abort() }).ready, { code: "closed" });
  for (const close of [(table) => table.close(), (_, controller) => controller.abort(), () => client.close()]) {
    const controller = new AbortController();
    const table = stream.table({ signal: controller.signal });
    await send(start, put(0, "a", "1"), synced);
    close(table, controller);
    await send(put(1, "a", "2"));
    assert.deepEqual(stateOf(table), [{ a: "1" }, false, undefined], String(close));
  }
});

for (const [name, reason, resumes, want] of [
  ["a table stays synced during a hand-over", "handed_over", true, [true, true]],
  ["a table loses its sync if a hand-over takes over 2 s", "handed_over", false, [true, false]],
  ["a table loses its sync at a shutdown", undefined, true, [false, true]],
]) {
  test(name, async (t) => {
    const { stream, send, run, requests } = script(t);
    const wait = (ms) => run(new Promise((resolve) => setTimeout(resolve, ms)));
    const table = stream.table();
    await send(start, put(0, "a", "1"), synced);
    await send(notice("end", { code: "draining", retry: "retry", message: "", detail: { reason } }));
    requests[0].socket.end(requests[0].id);
    await wait(1000);
    const moving = table.synced;
    if (resumes) {
      await send(start, put(1, "a", "2"), synced);
    }
    await wait(3000);
    assert.deepEqual([moving, table.synced], want);
    assert.deepEqual([requests.length, texts(table)], [2, { a: resumes ? "2" : "1" }]);
  });
}

test("with followRetention, a table deletes the keys whose records were removed", async (t) => {
  const { stream, send, fail, requests } = script(t);
  const table = stream.table({ followRetention: true });
  await send(start, put(0, "quiet", "1"), put(1, "busy", "1"), put(2, "kept", "1"), record(0, { shard: 1, key: "other", payload: "1" }), synced);
  assert.match(requests[0].path, /&follow_retention=true$/);
  const changes = [];
  table.subscribe((batch) => changes.push(...batch.map(({ key, record }) => [key, record?.payload.text()])));
  await send(put(3, "busy", "2"), notice("oldest", { shard: 0, offset: 2 }, "4"));
  assert.deepEqual(changes, [["busy", "2"], ["quiet", undefined]]);
  await send(put(4, "brief", "1"), notice("oldest", { shard: 0, offset: 5 }, "5"));
  assert.deepEqual(stateOf(table), [{ other: "1" }, true, undefined]);

  const rejected = stream.table({ followRetention: true });
  await fail("invalid_request", 'unknown query parameter "follow_retention"; supported: shard, from');
  await assert.rejects(rejected.ready, { code: "unsupported", message: /followRetention; upgrade/ });
});
