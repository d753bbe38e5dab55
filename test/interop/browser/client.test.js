// Tests of the installed JavaScript client against a standalone broker.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { felix, shortToken, startBroker } from "./support/felix.js";
import { eventually, freePort, root, Sandbox } from "./support/host.js";
import { installClient } from "./support/package.js";

async function take(subscription, count) {
  const events = [];
  while (events.length < count) {
    events.push((await subscription.next()).value);
  }
  return events;
}

const texts = async (subscription, count) => (await take(subscription, count)).map((event) => event.payload.text());

describe("JavaScript client", () => {
  const sandbox = new Sandbox();
  const context = ["--context", "data/dev/context.yaml"];
  const mint = (...flags) => sandbox.run(felix, ["token", "mint", ...flags]);
  let Client, broker, start, url;

  before(async () => {
    ({ Client } = await import(installClient(sandbox)));
    const [adminPort, http] = [await freePort(), `127.0.0.1:${await freePort()}`];
    url = `http://${http}`;
    start = async () => (broker = await startBroker(sandbox, adminPort, "--http", http));
    await start();
    sandbox.run(felix, ["cache", "create", "presence", ...context]);
  });
  after(() => sandbox.close());

  function connect(t, options) {
    const client = new Client({ url, tenant: "dev", token: broker.token, ...options });
    t.after(() => client.close());
    return client;
  }

  async function newStream(t, name, spec) {
    await broker.create(name, { durability: "Durable", ...spec });
    return connect(t).stream(name);
  }

  test("the manual's programs type-check against the package and run", async () => {
    await broker.create("inbox", {});
    await broker.create("prices", { compaction: { enabled: true } });
    const manual = readFileSync(join(root, "docs/start/javascript.md"), "utf8");
    const programs = [...manual.matchAll(/```js\n(import [^]*?)```[^]*?```text\n([^]*?)\n```/g)].map(([, code, output], i) => ({ file: `program${i}.mjs`, code, output }));
    assert.equal(programs.length, 2);
    programs.forEach(({ file, code }) => writeFileSync(join(sandbox.dir, file), code.replace("http://127.0.0.1:5080", url)));
    writeFileSync(join(sandbox.dir, "process.d.ts"), "declare const process: { env: { TOKEN: string } };");
    const misuses = `import type { LatestEvent, Stream } from "@felix/client";
      declare const stream: Stream, enabled: boolean;
      export const events: AsyncIterable<LatestEvent> = stream.subscribe({ latestPerKey: true });
      // @ts-expect-error: without the option, there can be gaps
      export const either: AsyncIterable<LatestEvent> = stream.subscribe({ latestPerKey: enabled });
      // @ts-expect-error: the broker rejects this combination
      stream.subscribe({ latestPerKey: true, last: 1 });`;
    writeFileSync(join(sandbox.dir, "misuses.mts"), misuses);
    const flags = ["--strict", "--checkJs", "--noEmit", "--skipDefaultLibCheck", "--module", "nodenext", "--target", "es2022"];
    sandbox.run(join(root, "test/interop/browser/node_modules/.bin/tsc"), [...flags, ...programs.map(({ file }) => file), "process.d.ts", "misuses.mts"]);
    for (const { file, output } of programs) {
      assert.equal(sandbox.run(process.execPath, ["--experimental-websocket", file], { env: { ...sandbox.env, TOKEN: broker.token } }), output);
    }
  });

  test("latestPerKey, value and a table read the current values of all shards", async (t) => {
    const stream = await newStream(t, "current", { shards: 3 });
    const binary = Uint8Array.of(255);
    await Promise.all(["a", "b", binary].flatMap((key) => ["old", "new"].map((payload) => stream.publish(payload, { key }))));
    assert.deepEqual((await take(stream.subscribe({ from: "earliest", synced: true }), 7)).map(({ type }) => type), [...Array(6).fill("record"), "synced"]);
    const latest = stream.subscribe({ latestPerKey: true, interval: 10, after: null });
    assert.deepEqual((await take(latest, 4)).map((event) => event.payload?.text() ?? event.type), ["new", "new", "new", "synced"]);
    await stream.publish("", { key: "b", tombstone: true });
    const [deletion] = await take(stream.subscribe({ latestPerKey: true, after: latest.position }), 1);
    assert.deepEqual([deletion.key, deletion.tombstone], ["b", true]);

    const table = stream.table();
    await table.ready;
    const values = await Promise.all(["a", binary, "b", "absent"].map((key) => stream.value(key)));
    assert.deepEqual(values.map((record) => record?.payload.text()), ["new", "new", undefined, undefined]);
    assert.deepEqual([table.size, table.get("a").offset, table.get(binary).offset], [2, values[0].offset, values[1].offset]);
    await assert.rejects(connect(t).stream("absent").value("a"), { code: "not_found" });
    await assert.rejects(connect(t).stream("absent").table().ready, { code: "not_found" });
  });

  test("keys, headers and payloads keep their bytes", async (t) => {
    const stream = await newStream(t, "bytes");
    const binary = Uint8Array.from({ length: 256 }, (_, i) => i);
    const cases = [binary, "", '\ufeff{"offset":1} é🐈\r\n', "a+b&c=%,"];
    for (const value of cases) {
      await stream.publish(value, { key: value.length ? value : "k", headers: [["n, =", value], ["n, =", "again"]] });
    }
    for (const value of cases) {
      const bytes = new Uint8Array(Buffer.from(value));
      const [record] = await take(stream.subscribe({ key: value.length ? value : "k", from: "earliest" }), 1);
      assert.deepEqual(record.payload.bytes(), bytes);
      assert.deepEqual(record.keyBytes, value.length ? bytes : Uint8Array.of(107));
      assert.deepEqual(record.headers.map(([name, content]) => [name, content.bytes()])[0], ["n, =", bytes]);
      assert.equal(record.headers[1][1].text(), "again");
    }
  });

  test("subscribes by key and prefix, from the last records, an offset, a time and a position", async (t) => {
    const stream = await newStream(t, "starts");
    for (const [i, key] of ["a/1", "b", "a/2", "c", "b"].entries()) {
      await stream.publish(`${i}`, { key });
    }
    assert.deepEqual(await texts(stream.subscribe({ key: "b", last: 1 }), 1), ["4"]);
    assert.deepEqual(await texts(stream.subscribe({ from: 3n }), 2), ["3", "4"]);
    assert.deepEqual(await texts(stream.subscribe({ since: new Date(Date.now() - 3_600_000) }), 1), ["0"]);
    const options = { key: ["c"], keyPrefix: "a/", last: 10 };
    const first = stream.subscribe(options);
    assert.deepEqual(await texts(first, 1), ["0"]);
    first.close();
    assert.deepEqual(await texts(stream.subscribe({ ...options, after: first.position }), 2), ["2", "3"]);
  });

  test("a repeated message ID stores nothing", async (t) => {
    const stream = await newStream(t, "ids");
    assert.deepEqual(await stream.publish("a", { id: "é 1" }), { shard: 0, offset: 0n, duplicate: false });
    assert.deepEqual(await stream.publish("a", { id: "é 1" }), { shard: 0, offset: 0n, duplicate: true });
    assert.equal((await stream.publish("a", { id: null })).offset, 1n);
  });

  test("pipelined publishes and their feeds keep each key's order while shards are added", async (t) => {
    const stream = await newStream(t, "growing");
    const keys = [..."abcdef"];
    const feeds = keys.map((key) => stream.subscribe({ key }));
    await Promise.all(feeds.map((feed) => feed.ready));
    const rounds = [];
    const publish = () => rounds.push(Promise.all(keys.map((key) => stream.publish(`${rounds.length}`, { key }))));
    for (const shards of [4, 16]) {
      const added = broker.request("PATCH", "streams/dev/default/growing", JSON.stringify({ shards }));
      for (let i = 0; i < 30; i++) {
        publish();
        publish();
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
      await added;
    }
    publish();
    const receipts = await Promise.all(rounds);
    assert.ok(receipts.at(-1).some(({ shard }) => shard > 0), "no key has moved");
    for (const [k, feed] of feeds.entries()) {
      const got = (await take(feed, rounds.length)).map(({ payload, shard, offset }) => [payload.text(), shard, offset]);
      assert.deepEqual(got, receipts.map((round, i) => [`${i}`, round[k].shard, round[k].offset]));
    }
  });

  test("a stalled subscription blocks no other, and records can exceed the buffer", async (t) => {
    const stream = await newStream(t, "credit");
    const [stalled, active] = [stream.subscribe({ bufferBytes: 100 }), stream.subscribe({ bufferBytes: 100 })];
    await Promise.all([stalled.ready, active.ready]);
    const payloads = Array.from({ length: 8 }, (_, i) => `${i}🐈`.repeat(30_000));
    await Promise.all(payloads.map((payload) => stream.publish(payload)));
    assert.deepEqual(await texts(active, 8), payloads);
    assert.deepEqual(await texts(stalled, 8), payloads);
  });

  test("holds more subscriptions than requests may be in flight, and ends them on the broker", async (t) => {
    const stream = await newStream(t, "many");
    const controller = new AbortController();
    const subscriptions = Array.from({ length: 300 }, (_, i) => stream.subscribe({ key: `${i}`, signal: i ? undefined : controller.signal }));
    await Promise.all(subscriptions.map((subscription) => subscription.ready));
    await Promise.all(subscriptions.map((_, i) => stream.publish(`${i}`, { key: `${i}` })));
    for (const [i, subscription] of [...subscriptions.entries()].slice(1)) {
      for await (const event of subscription) {
        assert.equal(event.payload.text(), `${i}`);
        break;
      }
    }
    controller.abort();
    assert.equal((await subscriptions[0].next()).done, true);
    await eventually(async () => assert.equal((await broker.request("GET", "subscriptions")).total, 0));
  });

  test("caches have conditions, TTLs and watches", async (t) => {
    const cache = connect(t).cache("default/presence");
    assert.equal(await cache.get("u/ann"), undefined);
    const version = await cache.put("u/ann", "online", { ifVersion: null });
    await assert.rejects(cache.put("u/ann", "x", { ifVersion: null }), { status: 412 });
    await assert.rejects(cache.delete("u/ann", { ifVersion: version + 1n }), { status: 412 });
    const entry = await cache.get("u/ann");
    assert.deepEqual([entry.value.text(), entry.version], ["online", version]);
    const watch = cache.watch({ prefix: "u/", snapshot: true });
    const next = async (count) => (await take(watch, count)).map((event) => `${event.type} ${event.key ?? event.shard}`);
    assert.deepEqual(await next(3), ["reset 0", "put u/ann", "synced 0"]);
    assert.equal(await cache.delete("u/ann", { ifVersion: version }), true);
    await cache.put("u/bob", "online", { ttlMs: 200 });
    assert.deepEqual(await next(3), ["delete u/ann", "put u/bob", "delete u/bob"]);
  });

  test("permanent errors reach the caller and leave the client usable", async (t) => {
    await broker.create("private", {});
    const client = connect(t, { token: mint("--read", "private", "--read-key", "ann", "--publish", "*") });
    const stream = client.stream("private");
    await assert.rejects(stream.subscribe({ key: "bob" }).next(), { name: "FelixError", code: "forbidden" });
    await assert.rejects(connect(t).stream("absent").subscribe().ready, { code: "not_found" });
    await assert.rejects(client.stream("absent").publish("x"), { code: "not_found" });
    await assert.rejects(stream.subscribe({ key: "k".repeat(100_000) }).next(), { code: "invalid_request" });
    await assert.rejects(stream.publish(new Uint8Array(5 << 20)), { reason: "too_large", retry: "fatal" });
    await assert.rejects(stream.publish({ an: "object" }), TypeError);
    assert.throws(() => stream.subscribe({ key: [] }), RangeError);
    assert.throws(() => stream.subscribe({ prefix: "ann" }), /unknown option prefix/);
    assert.throws(() => client.cache("presence").watch({ keyPrefix: "ann" }), /unknown option keyPrefix/);
    await assert.rejects(client.cache("presence").put("ann", "x", { ttl: 1000 }), /unknown option ttl/);
    await assert.rejects(stream.publish("x", { keys: "ann" }), /unknown option keys/);
    assert.equal((await stream.publish("x")).offset, 0n);

    const waiting = stream.subscribe({ key: "ann" }).next();
    client.close();
    assert.equal((await waiting).done, true);
    await assert.rejects(stream.publish("x"), { code: "closed" });
  });

  test("a failed token callback is retried, and rejected tokens are reported", async (t) => {
    const errors = [];
    const token = () => (errors.length < 2 ? Promise.reject(new Error("down")) : broker.token);
    assert.equal(await connect(t, { token, onError: (error) => errors.push(error.message) }).cache("presence").get("k"), undefined);
    assert.deepEqual(errors, ["down", "down"]);
    for (const token of ["invalid", () => "invalid"]) {
      await assert.rejects(connect(t, { token }).stream("any").subscribe().next(), { code: "unauthenticated" });
    }
  });

  test("onError reports why a subscription waits, and a deletion ends it", async (t) => {
    const own = new Sandbox();
    t.after(() => own.close());
    writeFileSync(join(own.dir, "felix.yaml"), "tenant_limits: { default: { subscriptions: 1 } }");
    const http = `127.0.0.1:${await freePort()}`;
    const limited = await startBroker(own, await freePort(), "--http", http, "--config", "felix.yaml");
    await limited.create("s", {});
    const reasons = [];
    const stream = connect(t, { url: `http://${http}`, token: limited.token, onError: (error) => reasons.push(error.reason) }).stream("s");
    const first = stream.subscribe();
    await first.ready;
    const second = stream.subscribe();
    await eventually(() => assert.equal(reasons[0], "tenant_subscriptions"));
    first.close();
    await second.ready;
    own.run(felix, ["stream", "delete", "s", ...context]);
    await assert.rejects(second.next(), { code: "not_found" });
  });

  test("a subscription fails when its only token expires", async (t) => {
    await broker.create("expiry", {});
    const token = shortToken(join(sandbox.dir, "data/dev/key.pem"), 4, ["stream.read:stream:dev/default/expiry"]);
    const subscription = connect(t, { token }).stream("expiry").subscribe();
    await subscription.ready;
    await assert.rejects(subscription.next(), { code: "unauthenticated", message: /expired/ });
  });

  test("after a restart, a Durable stream resumes and a Memory stream reports a gap", async (t) => {
    const [durable, memory] = [await newStream(t, "durable"), await newStream(t, "memory", { durability: "Memory" })];
    const [resumed, lossy] = [durable.subscribe(), memory.subscribe()];
    await Promise.all([resumed.ready, lossy.ready]);
    await Promise.all([durable.publish("before"), memory.publish("before")]);
    assert.deepEqual(await texts(lossy, 1), ["before"]);
    await broker.child.stop("SIGTERM");
    await assert.rejects(connect(t, { timeoutMs: 300 }).stream("durable").publish("x"), { code: "timeout", retry: "retry", message: /cannot connect/ });
    await Promise.all([durable.publish("after"), memory.publish("after"), start()]);
    assert.deepEqual(await texts(resumed, 2), ["before", "after"]);
    const [gap, record] = await take(lossy, 2);
    assert.deepEqual([gap.type, gap.from, gap.to, record.payload.text()], ["gap", 1n, record.offset, "after"]);
  });
});
