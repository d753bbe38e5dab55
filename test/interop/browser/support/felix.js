// Broker processes and their HTTP APIs.

import assert from "node:assert/strict";
import { sign } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { eventually, freePort, root, timeout } from "./host.js";

export const felix = join(root, "bin/felix");

/** Seconds for which brokers accept a token after its expiry. */
export const leeway = 60;

/** Returns a token that brokers accept for the given seconds. Its expiry is earlier by their leeway. */
export function shortToken(keyFile, seconds, perms, sub = "test") {
  const encode = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const claims = { iss: "felix-auth", aud: "felix-broker", tid: "dev", sub, exp: Math.floor(Date.now() / 1000) + seconds - leeway, perms };
  const signed = `${encode({ alg: "EdDSA", typ: "JWT" })}.${encode(claims)}`;
  return `${signed}.${sign(null, Buffer.from(signed), readFileSync(keyFile)).toString("base64url")}`;
}

class Broker {
  constructor(fields) {
    Object.assign(this, fields);
  }

  get link() {
    return `${this.admin}/ui/#token=${this.token}`;
  }

  async request(method, path, body, type = "application/json") {
    const headers = { Authorization: `Bearer ${this.token}`, "Content-Type": type };
    const response = await fetch(`${this.admin}/v1/${path}`, { method, body, headers, signal: AbortSignal.timeout(timeout) });
    const text = await response.text();
    assert.ok(response.ok, `${method} ${path}: ${text}`);
    return text && JSON.parse(text);
  }

  create(stream, spec) {
    return this.request("POST", "streams", JSON.stringify({ spec: { tenant: "dev", stream, ...spec } }));
  }

  publish(stream, payload, key) {
    return this.request("POST", `streams/dev/default/${stream}/records${key ? `?key=${key}` : ""}`, payload, "application/octet-stream");
  }

  publishLines(stream, values) {
    return this.request("POST", `streams/dev/default/${stream}/records`, values.map((v) => JSON.stringify(v)).join("\n"), "application/x-ndjson");
  }
}

/** Starts a development broker, and takes its address and token from the console link that it prints. */
export async function startBroker(sandbox, adminPort, ...flags) {
  const child = sandbox.start(felix, ["serve", "--dev", "--listen", "127.0.0.1:0", "--admin", `127.0.0.1:${adminPort}`, ...flags]);
  const link = /(http:\S+)\/ui\/#token=(\S+)\n/;
  await eventually(() => assert.match(child.output, link));
  const [, admin, token] = link.exec(child.output);
  return new Broker({ child, admin, token });
}

/** Starts three brokers with plain HTTP listeners, and waits until every Raft group has three voters and its preferred leader. */
export async function startCluster(sandbox) {
  const commands = sandbox.run(felix, ["dev-cluster", "--prepare", "--free-ports", "--data", "cluster"]).split("\n");
  const field = (file, name) => new RegExp(`^${name}: (.*)`, "m").exec(readFileSync(file, "utf8"))[1];
  const context = join(sandbox.dir, "cluster/context.yaml");
  const brokers = [];
  for (const [i, command] of commands.entries()) {
    const config = command.split(" --config ")[1];
    const http = `127.0.0.1:${await freePort()}`;
    const child = sandbox.start(felix, ["serve", "--config", config, "--http", http, "--http-plaintext"]);
    const admin = `http://${field(context, "admin").split(",")[i]}`;
    brokers.push(new Broker({ child, http, admin, node: field(config, "node_id"), token: field(context, "token") }));
  }
  for (const broker of brokers) {
    await eventually(async () => {
      await broker.request("POST", "cluster/balance");
      const { groups } = await broker.request("GET", "cluster");
      assert.ok(groups.length > 1);
      for (const group of groups) {
        assert.equal(group.members.filter((m) => m.voter && m.caught_up).length, 3);
        assert.ok(group.group === 0 || group.leader === group.target[0]);
      }
    });
  }
  return brokers;
}
