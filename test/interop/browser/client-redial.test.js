// Tests of the JavaScript client's redial spread, against a scripted WebSocket.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setUp } from "./support/scripted.js";

/** Subscribes at a broker with a spread of 40 s, in which the client's turn is at 20 s. */
async function subscribe(t) {
  t.mock.method(Math, "random", () => 0.5);
  const broker = { spread: 40_000, down: false, subscription: 0 };
  const report = ({ id }, socket) => (broker.down ? socket.onclose() : socket.end(id, { redial_spread_ms: broker.spread }));
  const serve = (request, socket) => (request.op === "GET" ? (broker.subscription = request.id) : report(request, socket));
  const { client, sockets, run } = setUp(t, serve, { auth: report });
  const sleep = (ms) => run(new Promise((resolve) => setTimeout(resolve, ms)));
  client.stream("s").subscribe().next().catch(() => undefined);
  await sleep(100);
  const drain = () => sockets[0].fail(broker.subscription, "draining", "retry");
  const dialSeconds = () => sockets.slice(1).map((socket) => Math.floor(socket.openedAt / 1000));
  return { broker, client, socket: sockets[0], sleep, drain, dialSeconds };
}

for (const [name, interrupt, want] of [
  ["a subscriber of a draining broker waits for its turn", (s) => s.drain(), [20]],
  ["a draining broker can withdraw the spread", (s) => ((s.broker.spread = 0), s.drain()), [0]],
  ["the closing message replaces the spread", (s) => s.socket.end(0, { error: { code: "draining" }, redial_spread_ms: 10_000 }), [5]],
  ["the spread is limited to a minute", (s) => ((s.broker.spread = 1e9), s.drain()), [30]],
  ["a dropped connection is replaced at once", (s) => s.socket.onclose(), [0]],
  ["the turn recurs during an outage", (s) => ((s.broker.down = true), s.socket.onclose()), [0, 20, 60]],
]) {
  test(name, async (t) => {
    const s = await subscribe(t);
    interrupt(s);
    await s.sleep(61_000);
    assert.deepEqual(s.dialSeconds(), want);
  });
}

test("a write ends the wait for a turn", async (t) => {
  const s = await subscribe(t);
  s.drain();
  await s.sleep(3000);
  s.client.cache("c").put("k", "v").catch(() => undefined);
  await s.sleep(1000);
  assert.deepEqual(s.dialSeconds(), [3]);
});

test("a busy connection refreshes the spread", async (t) => {
  const s = await subscribe(t);
  s.broker.spread = 10_000;
  for (let i = 0; i < 7; i++) {
    s.socket.data(s.broker.subscription, ":\n\n");
    await s.sleep(10_000);
  }
  s.broker.down = true;
  s.socket.onclose();
  await s.sleep(6000);
  assert.deepEqual(s.dialSeconds(), [70, 75]);
});
