// Runs the scripted cases that the Python client also runs. ../cases/README.md describes their steps.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { root } from "./support/host.js";
import { setUp } from "./support/scripted.js";

const SETTLE_SECONDS = 0.05;
const TICK_MS = 10;

function describe(event) {
  if (event.type === "record") {
    return `${event.shard}:${event.offset} ${event.key}=${event.tombstone ? "deleted" : event.payload.text()}`;
  }
  return event.type === "gap" ? `gap ${event.shard}:${event.from}-${event.to} ${event.reason ?? ""}`.trim() : event.type;
}

/** Returns an event of the step `send` in the format of Server-Sent Events. */
function encode([type, data, id]) {
  const end = id ? `\nid: ${id}\n\n` : "\n\n";
  if (type !== "record") {
    return `event: ${type}\ndata: ${JSON.stringify(data)}${end}`;
  }
  const [, shard, offset, key, value] = /^(\d+):(\d+) (.*)=(.*)$/.exec(data);
  const content = value === "deleted" ? '"payload":"","null":true' : `"payload":${JSON.stringify(value)}`;
  return `data: {"shard":${shard},"offset":${offset},"key":${JSON.stringify(key)},${content}}${end}`;
}

function stepsOf(t, { subscribe, table, tokens }) {
  const requests = [];
  let token;
  const auth = (request, socket) => {
    token = request.token;
    socket.end(request.id);
  };
  const serve = (request, socket) => {
    if (request.op === "GET") {
      requests.push({ ...request, socket });
    } else if (request.op === "ping") {
      socket.end(request.id);
    }
  };
  const { client, sockets, run } = setUp(t, serve, { auth, token: tokens ? () => (tokens.length > 1 ? tokens.shift() : tokens[0]) : "t" });
  const subject = table ? client.stream("s").table(table) : client.stream("s").subscribe(subscribe);
  let call, reading;

  function next() {
    const result = reading ?? subject.next();
    reading = undefined;
    return run(result);
  }

  const steps = {
    async wait(seconds) {
      await settle();
      for (let ms = 0; ms < seconds * 1000; ms += TICK_MS) {
        t.mock.timers.tick(TICK_MS);
        await settle();
      }
    },
    async request(want) {
      for (const deadline = Date.now() + 600_000; requests.length === 0; ) {
        assert.ok(Date.now() < deadline, "no request");
        await steps.wait(TICK_MS / 1000);
      }
      call = requests.shift();
      const query = Object.fromEntries(new URLSearchParams(call.path.split("?")[1]));
      const got = { after: call.headers["Last-Event-ID"] ?? null, query, connection: sockets.indexOf(call.socket) + 1, token };
      assert.deepEqual(Object.fromEntries(Object.keys(want).map((name) => [name, got[name]])), want);
    },
    send: (events) => call.socket.data(call.id, events.map(encode).join("")),
    raw: (text) => call.socket.data(call.id, text),
    end(error) {
      if (error) {
        steps.send([["end", { message: error.code, ...error }]]);
      }
      call.socket.end(call.id);
    },
    reject: (error) => call.socket.end(call.id, { status: 500, error: { message: error.code, ...error } }),
    disconnect: () => call.socket.onclose(),
    async quiet(seconds) {
      await steps.wait(seconds);
      assert.deepEqual(requests, []);
    },
    async events(want) {
      const got = [];
      while (got.length < want.length) {
        got.push(describe((await next()).value));
      }
      assert.deepEqual(got, want);
    },
    async idle() {
      reading ??= subject.next();
      assert.equal(await Promise.race([reading, steps.wait(SETTLE_SECONDS)]), undefined);
    },
    position: (want) => assert.equal(subject.position, want),
    fails: (code) => assert.rejects(next(), { code }),
    table(want) {
      const rows = Object.fromEntries([...subject].map(([key, record]) => [key, record.payload.text()]));
      assert.deepEqual({ rows, synced: subject.synced, error: subject.error?.code ?? null }, { error: null, ...want });
    },
  };
  return steps;
}

const directory = join(root, "test/interop/cases");
for (const file of readdirSync(directory).filter((name) => name.endsWith(".json"))) {
  for (const script of JSON.parse(readFileSync(join(directory, file), "utf8"))) {
    test(`${file}: ${script.name}`, async (t) => {
      const steps = stepsOf(t, script);
      for (const [index, step] of script.steps.entries()) {
        const [[name, argument]] = Object.entries(step);
        try {
          await steps[name](argument);
        } catch (cause) {
          throw new Error(`step ${index + 1}: ${JSON.stringify(step)}`, { cause });
        }
        await steps.wait(SETTLE_SECONDS);
      }
    });
  }
}
