// The helpers that keep the other tests independent of the host's load and of each other.

import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { test } from "node:test";
import { eventually, freePort, portCount, timeout } from "./support/host.js";

test("eventually repeats an attempt that outlasted the timeout, once", async (t) => {
  let [now, attempts] = [0, 0];
  t.mock.method(Date, "now", () => now);
  function slowCheck() {
    now += timeout + 1;
    assert.fail(`attempt ${++attempts}`);
  }
  await assert.rejects(eventually(slowCheck), { message: "attempt 2" });
});

test("a free port has the lock that other test files respect", async (t) => {
  const port = await freePort();
  const lock = createSocket("udp4");
  t.after(() => lock.close());
  await assert.rejects(once(lock.bind(port + portCount, "127.0.0.1"), "listening"), { code: "EADDRINUSE" });
});
