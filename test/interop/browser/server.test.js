// Tests of @felix/client/server, installed from the release's package.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { pathToFileURL } from "node:url";
import { startBroker } from "./support/felix.js";
import { freePort, Sandbox, timeout } from "./support/host.js";
import { installClient } from "./support/package.js";

const sandbox = new Sandbox();
let TokenIssuer, FelixError, broker, api, key, tokens;

before(async () => {
  const client = installClient(sandbox);
  ({ FelixError } = await import(pathToFileURL(client)));
  ({ TokenIssuer } = await import(pathToFileURL(join(dirname(client), "server.js"))));
  const address = `127.0.0.1:${await freePort()}`;
  api = `http://${address}`;
  broker = await startBroker(sandbox, await freePort(), "--http", address);
  key = readFileSync(join(sandbox.dir, "data/dev/key.pem"));
  tokens = new TokenIssuer({ key, tenant: "dev", admin: broker.admin });
});
after(() => sandbox.close());

const get = (path, token) => fetch(`${api}/v1/streams/dev/default/demo/${path}`, { headers: { Authorization: `Bearer ${token}` }, signal: AbortSignal.timeout(timeout) });
const status = async (token, query = "") => (await get(`records?${new URLSearchParams(query)}`, token)).status;

test("a user's text does not widen a grant", async () => {
  const token = await tokens.mint({ subject: "ann", read: [{ stream: "demo", key: "a*" }, { stream: "demo", keyPrefix: "%62*/" }] });
  for (const [query, want] of [[{ key: "a*" }, 200], [{ key: "ab" }, 403], [{ key_prefix: "%62*/1" }, 200], [{ key_prefix: "b*/" }, 403], [{}, 403]]) {
    assert.equal(await status(token, query), want, JSON.stringify(query));
  }
});

test("mint rejects options that would grant more than intended", async () => {
  for (const options of [
    {},
    { read: { stream: "demo", keyPrefix: undefined } },
    { read: { stream: "demo", keyPrefix: "" } },
    { read: { stream: "demo", prefix: "a" } },
    { read: "*" },
    { read: "other/demo" },
    { consume: { stream: "demo", key: "a" } },
    { writeCache: { cache: "c", key: "a*" } },
    { writeCache: { cache: "c", key: "\ud800" } },
    { read: "demo", subject: 42 },
    { read: "demo", subject: "system:serviceaccount:a:b" },
    { read: "demo", subject: "felix://operator" },
    { read: "demo", subject: "felix-token-issuer" },
    { read: "demo", session: undefined },
  ]) {
    await assert.rejects(tokens.mint({ subject: "ann", ...options }), (e) => e instanceof TypeError || e instanceof RangeError, JSON.stringify(options));
  }
  assert.throws(() => new TokenIssuer({ key: "data/dev/key.pem", tenant: "dev" }), /content of a private key file/);
});

test("signOut ends every token of one session, and revoke ends one token", async () => {
  const mint = (session) => tokens.mint({ subject: "ann", session, read: "demo" });
  const [first, renewed, phone, secondOnPhone] = await Promise.all(["laptop", "laptop", "phone", "phone"].map(mint));
  const events = await get("events", first);
  assert.deepEqual(await tokens.signOut({ subject: "ann", session: "laptop" }), { unconfirmed: [] });
  await events.text(); // the broker ends the response
  await tokens.revoke(phone);
  assert.deepEqual(await Promise.all([first, renewed, phone, secondOnPhone].map((token) => status(token))), [401, 401, 401, 200]);
  await assert.rejects(tokens.revoke(`${first.slice(0, first.lastIndexOf("."))}.${phone.split(".")[2]}`), /has signed/);
});

test("signOut tries the next broker, and explains a wrong address", async () => {
  const login = { subject: "bo", session: "1" };
  const stopped = `http://127.0.0.1:${await freePort()}`;
  await new TokenIssuer({ key, tenant: "dev", admin: [stopped, broker.admin] }).signOut(login);
  assert.equal(await status(await tokens.mint({ ...login, read: "demo" })), 401);
  await assert.rejects(new TokenIssuer({ key, tenant: "dev", admin: api }).signOut(login), (e) => e instanceof FelixError && e.code === "unsupported");
  await assert.rejects(new TokenIssuer({ key, tenant: "shop", admin: broker.admin }).signOut(login), /not signed with a key that the broker trusts/);
});
