import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { launchers, open } from "./support/browser.js";
import { followFeeds } from "./support/feeds.js";
import { leeway, shortToken, startCluster } from "./support/felix.js";
import { eventually, Sandbox } from "./support/host.js";
import { startNginx } from "./support/nginx.js";
import { installClient } from "./support/package.js";

const tokenSeconds = 15;

test("Chromium, Firefox and a Node.js program each receive 50 keys once through nginx, across a token renewal and a leader kill", async (t) => {
  const sandbox = new Sandbox();
  t.after(() => sandbox.close());
  installClient(sandbox);
  const brokers = await startCluster(sandbox);
  await brokers[0].create("feed", { durability: "Quorum", shards: 3 });
  const leader = await eventually(async () => {
    const { shards } = await brokers[0].request("GET", "streams/dev/default/feed");
    return brokers.find((b) => b.node === shards[0].leader) ?? assert.fail("shard 0 has no leader");
  });
  const url = await startNginx(sandbox, leader, brokers.filter((b) => b !== leader));
  const pages = [];
  for (const launch of Object.values(launchers)) {
    const browser = await launch();
    pages.push(await open(t, browser, url).finally(() => t.after(() => browser.close())));
  }

  const grants = ["read", "publish"].map((action) => `stream.${action}:key:dev/default/feed/user/*`);
  const mint = [join(sandbox.dir, "cluster/key.pem"), tokenSeconds, grants];
  // The clients' clocks are set back by the brokers' leeway, so that the test need not wait for it.
  const setClock = `const now = Date.now; Date.now = () => now() - ${leeway * 1000};`;
  for (const page of pages) {
    await page.exposeFunction("mint", () => shortToken(...mint));
    await page.evaluate(`import("/v1/felix.js").then(({ Client }) => {
      ${setClock}
      window.events = [];
      window.app = (${followFeeds})(Client, "/", mint, (event) => events.push(event));
      return app.ready;
    })`);
  }
  writeFileSync(
    join(sandbox.dir, "app.js"),
    `import { once } from "node:events";
    import { Client } from "@felix/client";
    ${setClock}
    async function mint() {
      process.send({ type: "mint" });
      return (await once(process, "message"))[0];
    }
    await (${followFeeds})(Client, "${url}", mint, (event) => process.send(event)).ready;
    process.send({ type: "ready" });`,
  );
  const env = { ...sandbox.env, NODE_EXTRA_CA_CERTS: join(sandbox.dir, "tls.crt") };
  const program = sandbox.start(process.execPath, ["--experimental-websocket", "app.js"], { env, stdio: ["pipe", "pipe", "pipe", "ipc"] });
  const fromNode = [];
  program.on("message", (event) => (event.type === "mint" ? program.send(shortToken(...mint), () => {}) : fromNode.push(event)));
  await eventually(() => assert.ok(fromNode.some((event) => event.type === "ready"), program.output));
  const firstToken = shortToken(...mint); // outlasts those of the clients
  const firstTokensExpired = sleep((tokenSeconds + 1) * 1000);

  const sent = [];
  /** Publishes from every page at once. A text starts with the number of its page. */
  function publish(phase, count) {
    const publishes = pages.map((page, publisher) => {
      const texts = Array.from({ length: count }, (_, i) => `${publisher} ${phase} ${i}`);
      sent.push(...texts);
      return page.evaluate((texts) => window.app.publish(texts).then(() => undefined), texts);
    });
    return Promise.all(publishes);
  }
  const byPublisher = (texts) => texts.toSorted((a, b) => parseInt(a) - parseInt(b));
  async function checkAll(checkConnections) {
    for (const events of [...pages.map((page) => async () => JSON.parse(await page.evaluate(() => JSON.stringify(window.events)))), () => fromNode]) {
      const count = async (type) => (await events()).filter((event) => event.type === type).length;
      await eventually(async () => assert.ok((await count("record")) >= 50 * sent.length, program.output));
      const all = await events();
      for (let user = 0; user < 50; user++) {
        assert.deepEqual(byPublisher(all.filter((event) => event.user === user).map((event) => event.text)), byPublisher(sent).map((text) => `${text} for ${user}`));
      }
      checkConnections(await count("connect"));
    }
  }

  await publish("first token", 2);
  await firstTokensExpired;
  const response = await fetch(`http://${leader.http}/v1/streams/dev/default/feed/records?key=user/0`, { headers: { Authorization: `Bearer ${firstToken}` } });
  assert.equal(response.status, 401);
  await publish("renewed token", 2);
  await checkAll((connections) => assert.equal(connections, 1, "a renewal must not reconnect"));

  // The killed broker leads shard 0 and has all connections. Publishes are in flight.
  const before = fromNode.length;
  const killed = new Promise((resolve) => program.on("message", () => fromNode.length === before + 60 && resolve(leader.child.stop("SIGKILL"))));
  await Promise.all([publish("during the kill", 20), killed]);
  await publish("after the kill", 2);
  await checkAll((connections) => assert.ok(connections > 1));
});
