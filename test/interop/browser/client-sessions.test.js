// Tests of token renewal, user changes and network changes against a scripted WebSocket.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setUp } from "./support/scripted.js";

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const jwt = (sub, seconds = 5) => `${sub}.${Buffer.from(JSON.stringify({ sub, exp: Date.now() / 1000 + seconds })).toString("base64url")}.`;
const feed = 'event: start\ndata: {}\n\ndata: {"shard":0,"offset":0,"payload":"private"}\n\n';

function authenticate({ id, token }, socket, reportSubject) {
  const [subject] = token.split(".");
  return (socket.user ??= subject) === subject ? socket.end(id, reportSubject && { subject }) : socket.fail(id, "forbidden", "fatal");
}

const outcomeOf = (write) => write.then(() => "sent").catch(({ code }) => code);

/** Returns a session whose token callback fails while `user` is undefined. `writers` has the user of each write. */
function signIn(t, mint, user) {
  const session = { user, writers: [], disconnects: 0 };
  function serve({ op, id }, socket) {
    socket.data(id, op === "GET" ? feed : '{"shard":0,"offset":0}');
    if (op !== "GET") {
      session.writers.push(socket.user);
      socket.end(id);
    }
  }
  const token = () => (session.user ? mint(session.user) : Promise.reject(new Error("offline")));
  return Object.assign(session, setUp(t, serve, { token, auth: authenticate, onDisconnect: () => session.disconnects++ }));
}

for (const [name, mint, reportSubject, trigger] of [
  ["a scheduled renewal", jwt, false, () => {}],
  ["a reconnection", jwt, false, (_, socket) => socket.onclose()],
  ["a renewal of an opaque token", String, false, (client) => client.renewToken()],
  ["a reconnection with an opaque token", String, true, (_, socket) => socket.onclose()],
]) {
  test(`a new subject at ${name} ends the previous user's feeds and requests`, async (t) => {
    let user = "ann";
    const asBob = [];
    function serve({ op, id, path, body }, socket) {
      if (socket.user === "bob") {
        asBob.push(body);
        socket.data(id, '{"shard":0,"offset":0}');
        socket.end(id);
      } else if (op === "GET") {
        socket.data(id, feed);
        if (path.includes("failed")) {
          socket.fail(id, "invalid_request", "fatal");
        }
      }
    }
    const { client, sockets, run } = setUp(t, serve, { token: () => mint(user), auth: (request, socket) => authenticate(request, socket, reportSubject) });
    const feeds = [client.stream("s").subscribe(), client.stream("failed").subscribe(), client.cache("c").watch()];
    const results = Promise.allSettled(["sent", "queued"].map((payload) => client.stream("s").publish(payload)));
    await run(sleep(100));
    user = "bob";
    await run(trigger(client, sockets[0]));
    assert.deepEqual((await run(results)).map(({ reason }) => `${reason?.code} ${reason?.retry}`), ["user_changed outcome_unknown", "user_changed fatal"]);
    for (const subscription of feeds) {
      await assert.rejects(subscription.next(), { code: "user_changed" });
    }
    await run(client.stream("s").publish("from bob"));
    assert.deepEqual(asBob, ["from bob"]);
  });
}

function rejectRevoked({ id, token }, socket) {
  const error = { code: "unauthenticated", retry: "fatal", message: "the token was revoked", detail: { reason: "revoked" } };
  socket.end(id, token === "old" && { status: 401, error });
}

test("a fixed token that is revoked fails after one attempt", async (t) => {
  const { client, sockets, run } = setUp(t, () => {}, { token: "old", auth: rejectRevoked });
  await assert.rejects(run(client.stream("s").publish("x")), { code: "unauthenticated", reason: "revoked", retry: "fatal", status: 401 });
  await run(sleep(60_000));
  assert.equal(sockets.length, 1);
});

test("a subscription backs off while the callback's tokens are revoked, and then starts", async (t) => {
  let calls = 0;
  const token = () => (calls++, Date.now() < 60_000 ? "old" : "new");
  const { client, run } = setUp(t, ({ id }, socket) => socket.data(id, feed), { token, auth: rejectRevoked });
  await run(client.stream("s").subscribe().ready);
  assert.ok(calls <= 30, `${calls} calls of the token callback in a minute, want at most 30`);
});

test("a slow token callback cannot restore the previous user, and no request is sent during renewToken", async (t) => {
  const tokens = [() => sleep(1000).then(() => jwt("ann")), () => sleep(100).then(() => jwt("bob"))];
  const requests = [];
  const { client, sockets, run } = setUp(t, (request) => requests.push(request), { token: () => tokens.shift()(), auth: authenticate });
  const { ready } = client.stream("s").subscribe();
  await run(client.renewToken());
  await assert.rejects(ready, { code: "user_changed" });
  assert.deepEqual([sockets.map(({ user }) => user), requests], [["ann", "bob"], []]);
});

test("a failed scheduled renewal keeps the connection, and the next renewal follows the newest token's expiry", async (t) => {
  const down = () => Promise.reject(new Error("down"));
  const tokens = [() => jwt("ann", 1000), () => jwt("ann"), down, () => jwt("ann", 1000)];
  const { client, sockets, run } = setUp(t, () => {}, { token: () => tokens.shift()() });
  await client.renewToken();
  await client.renewToken();
  await run(sleep(5000));
  assert.deepEqual([tokens.length, sockets.length], [0, 1]);
  client.close();
  await assert.rejects(client.renewToken(), { code: "closed" });
});

for (const [name, mint, before, after, want] of [
  ["another user", jwt, "ann", "bob", "user_changed"],
  ["the same user", jwt, "ann", "ann", "sent"],
  ["an unidentified user", String, "ann", "bob", "user_changed"],
  ["the first user", jwt, undefined, "bob", "user_changed"],
]) {
  test(`a failed renewToken closes the socket before a token of ${name} arrives`, async (t) => {
    const session = signIn(t, mint, before);
    const { client, run, writers } = session;
    client.stream("s").subscribe();
    await run(sleep(100));
    session.user = undefined;
    const held = outcomeOf(client.cache("c").put("k", "v"));
    await run(assert.rejects(client.renewToken(), /offline/));
    await run(sleep(100));
    assert.deepEqual([writers, session.disconnects], [[], before ? 1 : 0]);
    session.user = after;
    assert.deepEqual([await run(held), writers], [want, want === "sent" ? [after] : []]);
  });
}

for (const [name, mint, before, want] of [
  ["fails writes that precede the first token", jwt, undefined, "user_changed"],
  ["keeps the writes of a user that the broker confirms", String, "bob", "sent"],
]) {
  test(`renewToken ${name}, and keeps feeds and later writes`, async (t) => {
    const session = signIn(t, mint, before);
    const { client, run, writers } = session;
    const subscription = client.stream("s").subscribe();
    await run(sleep(100));
    const earlier = [client.stream("s").publish("x"), client.cache("c").put("k", "v")];
    session.user = "bob";
    const renewal = client.renewToken();
    const outcomes = Promise.all([...earlier, client.stream("s").publish("y")].map(outcomeOf));
    await run(renewal);
    assert.deepEqual([await run(outcomes), writers.length], [[want, want, "sent"], want === "sent" ? 3 : 1]);
    assert.equal((await run(subscription.next())).value.payload.text(), "private");
  });
}

test("a running feed gets a new token each time it ends with forbidden", async (t) => {
  let [tokens, required, revoke] = [0, 0, undefined];
  function serve({ id }, socket) {
    revoke = () => socket.fail(id, "forbidden", "fatal");
    return tokens < required ? revoke() : socket.data(id, feed);
  }
  const { client, run } = setUp(t, serve, { token: () => String(++tokens) });
  const subscription = client.stream("s").subscribe();
  await run(subscription.next());
  await run(client.renewToken());
  for (required of [3, 4]) {
    revoke();
    await run(subscription.next());
    assert.equal(tokens, required);
  }
  required = Infinity;
  revoke();
  await run(assert.rejects(subscription.next(), { code: "forbidden" }));
  assert.equal(tokens, 5);
});

test("online ends the backoff, keeps a responsive socket and replaces a dead one", async (t) => {
  const window = new EventTarget();
  globalThis.addEventListener = window.addEventListener.bind(window);
  t.after(() => delete globalThis.addEventListener);
  let up = false;
  const serve = ({ op, id }, socket) => op === "ping" && !socket.dead && socket.end(id);
  const { client, sockets, run } = setUp(t, serve, { auth: ({ id }, socket) => (up ? socket.end(id) : socket.onclose()) });
  async function socketsOpenedWithin(ms) {
    const before = sockets.length;
    window.dispatchEvent(new Event("online"));
    await run(sleep(ms));
    return sockets.length - before;
  }
  client.stream("s").subscribe();
  while (sockets.length < 8) {
    await run(sleep(100));
  }
  up = true;
  assert.equal(await socketsOpenedWithin(100), 1);
  assert.equal(await socketsOpenedWithin(6000), 0);
  sockets.at(-1).dead = true;
  assert.equal(await socketsOpenedWithin(6000), 1);
});

test("a feed resumes at the broker's position, whichever shards it names", async (t) => {
  const positions = ["4@a", "4,,,9@a", ",,,10@a"];
  const resumed = [];
  const { client, run } = setUp(t, ({ id, headers }, socket) => {
    socket.data(id, `event: start\ndata: {"shards":4}\n\ndata: {"shard":3,"offset":9}\nid: ${positions[resumed.push(headers["Last-Event-ID"]) - 1]}\n\n`);
    socket.end(id);
  });
  const subscription = client.stream("s").subscribe({ key: "k" });
  while (resumed.length <= positions.length) {
    await run(subscription.next());
  }
  assert.deepEqual(resumed, [undefined, ...positions]);
});
