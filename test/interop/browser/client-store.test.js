// Tests of table stores against a scripted WebSocket.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setUp } from "./support/scripted.js";

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const stateOf = (store) => {
  const { records, synced, error } = store.getSnapshot();
  return [[...records.keys()].join(), synced, error?.code];
};

/** Returns a session whose token is `user`. Each table has one key, which is the user of its connection. */
function signIn(t, user) {
  const session = { user, loads: 0, connected: false };
  const auth = ({ id, token }, socket) => ((socket.user ??= token) === token ? socket.end(id, { subject: token }) : socket.fail(id, "forbidden", "fatal"));
  function serve({ op, id }, socket) {
    if (op === "GET") {
      session.loads++;
      socket.data(id, `event: start\ndata: {"latest_per_key":true}\n\ndata: {"shard":0,"offset":0,"key":"${socket.user}"}\n\nevent: synced\ndata: {}\n\n`);
    } else if (op === "ping") {
      socket.end(id);
    }
  }
  const token = () => (session.user instanceof Error ? Promise.reject(session.user) : session.user);
  const { client, run } = setUp(t, serve, { auth, token, onConnect: () => (session.connected = true), onDisconnect: () => (session.connected = false) });
  return Object.assign(session, { client, run, wait: (ms = 1000) => run(sleep(ms)), store: (options) => client.stream("s").tableStore(options) });
}

/** Subscribes to a store, and returns the set of its keys at every notification. */
function watch(store) {
  const seen = new Set();
  seen.stop = store.subscribe(() => store.getSnapshot().records.forEach((_, key) => seen.add(key)));
  return seen;
}

test("equal stores share a table, which closes with its connection after the last listener", async (t) => {
  const session = signIn(t, "ann");
  const [a, b] = [session.store({ keyPrefix: "a", interval: 5 }), session.store({ interval: 5, keyPrefix: ["a"], maxBytes: undefined })];
  assert.notEqual(a.id, session.store({ keyPrefix: "a", interval: 6 }).id);
  await session.wait();
  assert.deepEqual([session.connected, stateOf(a)], [false, ["", false, undefined]]);
  watch(a).stop();
  const listeners = [watch(a), watch(b)];
  await session.wait();
  assert.equal(a.getSnapshot(), b.getSnapshot());
  listeners[0].stop();
  await session.wait();
  assert.deepEqual([session.loads, stateOf(b)], [1, ["ann", true, undefined]]);
  listeners[1].stop();
  await session.wait();
  assert.deepEqual([session.connected, stateOf(b)], [false, ["", false, undefined]]);
});

test("a closing store leaves the connection to a subscription", async (t) => {
  const session = signIn(t, "ann");
  const subscription = session.client.stream("s").subscribe();
  watch(session.store()).stop();
  await session.wait();
  assert.equal(session.connected, true);
  subscription.close();
  await session.wait();
  assert.equal(session.connected, false);
});

test("a store waits for its user's token, through a stale token and a failing token function", async (t) => {
  const session = signIn(t, "ann");
  const ann = session.store({ user: "ann" });
  const seenByAnn = watch(ann);
  await session.wait();
  const bob = session.store({ user: "bob" });
  seenByAnn.stop();
  const seenByBob = watch(bob);
  assert.deepEqual(stateOf(bob), ["", false, undefined]);
  await session.wait();
  assert.deepEqual(stateOf(bob), ["", false, "user_changed"]);
  session.user = new Error("down");
  await session.wait(11_000);
  assert.deepEqual([...stateOf(bob), bob.getSnapshot().lastError.message], ["", false, undefined, "down"]);
  session.user = "bob";
  await session.wait(11_000);
  assert.deepEqual([stateOf(bob), [...seenByBob], [...seenByAnn]], [["bob", true, undefined], ["bob"], ["ann"]]);
});

test("after the client's user changes, only a store without a user follows", async (t) => {
  const session = signIn(t, "ann");
  const [ann, anyone] = [session.store({ user: "ann" }), session.store()];
  const [seenByAnn] = [watch(ann), watch(anyone)];
  await session.wait();
  for (const [user, wantAnn, wantAnyone] of [
    ["bob", ["", false, "user_changed"], ["bob", true, undefined]],
    [null, ["", false, "signed_out"], ["", false, "signed_out"]],
    ["ann", ["ann", true, undefined], ["ann", true, undefined]],
  ]) {
    session.user = user;
    await session.run(session.client.renewToken());
    await session.wait(11_000);
    assert.deepEqual([stateOf(ann), stateOf(anyone)], [wantAnn, wantAnyone], `token of ${user}`);
  }
  assert.deepEqual([...seenByAnn], ["ann"]);
});

test("a store opens nothing for a user who is signed out, and reports invalid options", async (t) => {
  const session = signIn(t, "ann");
  [null, undefined].forEach((user) => watch(session.store({ user })));
  assert.throws(() => session.store({ users: "ann" }), /unknown option users/);
  assert.throws(() => session.store({ user: 7 }), /user must be/);
  const invalid = session.store({ maxBytes: -1 });
  watch(invalid);
  await session.wait();
  assert.match(invalid.getSnapshot().error.message, /maxBytes must be/);
  assert.equal(session.connected, false);
});

test("a client with a relative URL can be created on a server, and fails when it is used", async (t) => {
  const { client, run } = setUp(t, () => {}, { url: "/" });
  await assert.rejects(run(client.stream("s").table().ready), /is relative/);
});
