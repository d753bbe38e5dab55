import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { column, describeInBrowsers, open, screenshot, shows, showsColumn } from "./support/browser.js";
import { felix, startCluster } from "./support/felix.js";
import { eventually, Sandbox } from "./support/host.js";
import { startNginx } from "./support/nginx.js";

describeInBrowsers("three-broker cluster", (launch) => {
  const sandbox = new Sandbox();
  const context = ["--context", "cluster/context.yaml"];
  let browser, brokers;

  before(async () => {
    browser = await launch();
    brokers = await startCluster(sandbox);
    await brokers[0].create("orders", { durability: "Quorum", shards: 3 });
  });
  after(() => Promise.all([browser?.close(), sandbox.close()]));

  test("console shows brokers, and the slowest subscriber of another broker first", async (t) => {
    await brokers[0].create("images", { queue: { on_full: "CatchUp" } });
    const { owner } = (await brokers[0].request("GET", "streams/dev/default/images")).shards[0];
    const other = brokers.find((b) => b.node !== owner);
    const page = await open(t, browser, other.link);
    await page.getByRole("link", { name: "Brokers" }).click();
    await showsColumn(page, "Brokers", "Status", ["in sync", "in sync", "in sync"]);
    await shows(page, /(free of[^]*){3}metadata/);
    // After an election, a broker can lead nothing until the balancer returns its groups.
    await eventually(async () => assert.deepEqual(new Set(await column(page, "Leaders", "Leader")), new Set(brokers.map((b) => b.node))));

    const subscribers = ["orders", "images"].map((stream) => sandbox.start(felix, ["sub", stream, ...context]));
    await eventually(async () => assert.equal((await other.request("GET", "subscriptions?scope=cluster")).total, 4));
    subscribers[1].stdout.pause();
    await eventually(async () => {
      await other.publish("images", "x".repeat(1 << 20));
      const { subscriptions } = await other.request("GET", "subscriptions?scope=cluster&sort=lag");
      assert.ok(subscriptions[0].lag_records > 0 && subscriptions[0].state === "blocked");
    });
    await page.getByRole("link", { name: "Subscribers" }).click();
    await eventually(async () => {
      // A subscriber has one row for each broker that it reads from, which depends on the shards' leaders.
      const { subscriptions } = await other.request("GET", "subscriptions?scope=cluster");
      const serving = new Set(subscriptions.filter((s) => s.stream === "orders").map((s) => s.node));
      assert.deepEqual(await column(page, "Subscribers", "State"), ["blocked", ...Array(serving.size).fill("waiting")]);
      assert.ok(serving.size > 0);
    });
    assert.equal((await column(page, "Subscribers", "Broker"))[0], owner);
    await screenshot(page, "subscribers");

    const [id] = await column(page, "Subscribers", "IDs");
    const subs = (...args) => sandbox.run(felix, ["subs", ...context, "--admin", other.admin, ...args]);
    assert.match(subs().split("\n")[1], new RegExp(`^images +0 +${owner}/${id} +blocked`));
    assert.doesNotMatch(subs("--local"), /images/);
    assert.equal(subs("--broker", owner, "--end", id), `ended subscription ${owner}/${id}`);
    await Promise.all(subscribers.map((child) => child.stop()));
  });

  test("a page holds more than six event streams through nginx", async (t) => {
    const token = sandbox.run(felix, ["token", "mint", "--key", "cluster/key.pem", "--tenant", "dev", "--subscribe", "orders"]);
    const page = await open(t, browser, await startNginx(sandbox, brokers[0], brokers.slice(1)));
    await page.evaluate((token) => {
      window.sources = Array.from({ length: 10 }, () => new EventSource(`/v1/streams/dev/default/orders/events?access_token=${token}`));
    }, token);
    await page.waitForFunction(() => window.sources.every((source) => source.readyState === EventSource.OPEN));
  });

  test("EventSource receives every record once through nginx across a leader kill", async (t) => {
    const { shards } = await brokers[0].request("GET", "streams/dev/default/orders");
    const leader = brokers.find((b) => b.node === shards[0].leader);
    const survivors = brokers.filter((b) => b !== leader);
    const token = sandbox.run(felix, ["token", "mint", "--key", "cluster/key.pem", "--tenant", "dev", "--read", "orders"]);
    const page = await open(t, browser, await startNginx(sandbox, leader, survivors));
    await page.evaluate((token) => {
      const state = (window.state = { connections: 0, received: [] });
      const source = new EventSource(`/v1/streams/dev/default/orders/events?from=earliest&access_token=${token}`);
      source.onopen = () => state.connections++;
      source.onmessage = (event) => state.received.push(event.data);
    }, token);

    // A failed publish may have been stored, so each attempt has its own payload.
    const acknowledged = [];
    let attempts = 0;
    async function publish(count) {
      for (let i = 0; i < count; i++) {
        await eventually(async () => {
          const payload = `record ${attempts++}`;
          await survivors[0].publish("orders", payload, `key-${i}`);
          acknowledged.push(payload);
        });
      }
    }
    await publish(50);
    await page.waitForFunction(() => window.state.received.length >= 50);
    await Promise.all([publish(100), publish(20).then(() => leader.child.stop("SIGKILL")).then(() => publish(30))]);
    await page.waitForFunction(() => window.state.connections > 1);
    await publish(50);

    await eventually(async () => {
      const received = await page.evaluate(() => window.state.received);
      assert.deepEqual(acknowledged.filter((payload) => !received.includes(payload)), []);
    });
    const received = await page.evaluate(() => window.state.received);
    assert.equal(new Set(received).size, received.length, "duplicates");
    let total = 0;
    for (const { shard } of shards) {
      const stored = sandbox.run(felix, ["sub", "orders", "--shard", String(shard), "--from", "earliest", "--to-end", "-o", "json", ...context]);
      const log = stored.split("\n").map((line) => JSON.parse(line).payload);
      assert.deepEqual(received.filter((payload) => log.includes(payload)), log, `shard ${shard}`);
      total += log.length;
    }
    assert.equal(received.length, total);

    await t.test("console reports the lost broker", async () => {
      await page.goto(survivors[0].link);
      await shows(page, /orders\s+under-replicated/);
      await screenshot(page, "streams");
      await page.keyboard.press("2");
      await shows(page, new RegExp(`did not report: ${leader.node}\\.`));
      await page.keyboard.press("4");
      await shows(page, new RegExp(`^${leader.node}\\s+down`, "m"));
      await shows(page, new RegExp(`broker_down\\s+broker/${leader.node}[^]*start the broker`));
      await screenshot(page, "brokers");
    });
  });
});
