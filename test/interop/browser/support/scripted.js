// A scripted WebSocket for the JavaScript client.

import assert from "node:assert/strict";
import { setImmediate as settle } from "node:timers/promises";
import { importClient } from "./package.js";

const { Client } = await importClient();

/** Returns a client with simulated time. `serve(request, socket)` receives every message except `auth`, which goes to the option `auth`. */
export function setUp(t, serve, { auth = ({ id }, socket) => socket.end(id), ...options } = {}) {
  t.mock.timers.enable({ apis: ["setTimeout", "setInterval", "Date"] });
  const sockets = [];
  globalThis.WebSocket = class {
    static OPEN = 1;
    readyState = 1;
    constructor() {
      sockets.push(Object.assign(this, { openedAt: Date.now() }));
    }
    send(message) {
      const [line, ...body] = Buffer.from(message).toString().split("\n");
      const request = { ...JSON.parse(line), body: body.join("\n") };
      queueMicrotask(() => (request.op === "auth" ? auth : serve)(request, this));
    }
    close() {}
    data(id, body, type = 1) {
      this.onmessage?.({ data: new Uint8Array([type, 0, 0, id >> 8, id, ...Buffer.from(body)]).buffer });
    }
    end(id, fields) {
      this.data(id, JSON.stringify({ status: 200, ...fields }), 2);
    }
    fail(id, code, retry) {
      this.end(id, { status: 500, error: { code, retry, message: code } });
    }
  };
  const client = new Client({ url: "http://127.0.0.1", tenant: "dev", token: "t", ...options });
  t.after(() => client.close());
  /** Advances time until the promise settles. */
  async function run(promise) {
    let settled = false;
    Promise.allSettled([promise]).then(() => (settled = true));
    for (await settle(); !settled; await settle()) {
      assert.ok(Date.now() < 3_600_000, "no result within an hour");
      t.mock.timers.tick(100);
    }
    return promise;
  }
  return { client, sockets, run };
}
