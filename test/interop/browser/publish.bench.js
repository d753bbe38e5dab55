// Prints the time of 500 concurrent publishes to a Durable stream, in round trips of a delayed link. The link does not
// delay the TCP handshake. Run it with: test/bench/table.sh -only JavaScript

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { eventually, freePort, Sandbox } from "./support/host.js";
import { startLink } from "./support/link.js";
import { importClient } from "./support/package.js";

const [records, roundTripMs] = [500, 100];
const [felix, dir] = process.argv.slice(2).map((path) => path && resolve(path));
if (dir) {
  process.env.TMPDIR = dir;
}

const { Client } = await importClient();
const port = await freePort();
const link = await startLink(port, roundTripMs);
const sandbox = new Sandbox();
const client = new Client({ url: link.url, tenant: "dev", token: () => readFileSync(join(sandbox.dir, "data/dev/token"), "utf8") });

async function measure(name, key) {
  await eventually(() => sandbox.run(felix, ["stream", "create", name, "--durability", "Durable", "--context", "data/dev/context.yaml"]));
  const stream = client.stream(name);
  const payloads = Array.from({ length: records }, (_, i) => String(i).padEnd(256));
  const start = performance.now();
  await Promise.all(payloads.map((payload) => stream.publish(payload, { key })));
  const elapsed = performance.now() - start;
  const stored = stream.subscribe({ from: "earliest" });
  for (const payload of payloads) {
    assert.equal((await stored.next()).value.payload.text(), payload);
  }
  stored.close();
  return `${name}=${(elapsed / roundTripMs).toFixed(2)}`;
}

try {
  sandbox.start(felix, ["serve", "--dev", "--listen", "127.0.0.1:0", "--admin", `127.0.0.1:${await freePort()}`, "--http", `127.0.0.1:${port}`]);
  console.log(await measure("cold", "k"), await measure("keyed", "k"), await measure("keyless"));
} finally {
  client.close();
  link.close();
  await sandbox.close();
}
