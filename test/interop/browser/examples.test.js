// The examples that have a web page, started with their own scripts.

import assert from "node:assert/strict";
import { chownSync, existsSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { column, describeInBrowsers, open, screenshot, shows } from "./support/browser.js";
import { Example } from "./support/example.js";
import { felix } from "./support/felix.js";
import { eventually, freePort, root, which } from "./support/host.js";
import { startLink } from "./support/link.js";
import { assertNoGap, observed, observeFeeds } from "./support/observer.js";
import { findFiles } from "./support/pages.js";

/** Starts PostgreSQL on a Unix socket in the sandbox, and returns its connection string. */
async function startPostgres(sandbox) {
  const debian = "/usr/lib/postgresql";
  const directories = existsSync(debian) ? readdirSync(debian).map((version) => join(debian, version, "bin")) : [];
  const data = join(sandbox.dir, "postgres");
  mkdirSync(data);
  const user = {};
  if (process.getuid() === 0) {
    [user.uid, user.gid] = ["-u", "-g"].map((flag) => Number(sandbox.run("id", [flag, "postgres"])));
    chownSync(data, user.uid, user.gid);
  }
  sandbox.run(which("initdb", ...directories), ["-D", data, "-U", "postgres", "-E", "UTF8", "--locale=C", "--no-sync"], user);
  sandbox.start(which("postgres", ...directories), ["-D", data, "-k", data, "-h", "", "-F"], { ...user, stopSignal: "SIGQUIT" });
  const url = `postgres:///postgres?user=postgres&host=${data}`;
  await eventually(() => sandbox.run("psql", [url, "-c", "SELECT 1"]));
  return url;
}

/** The page shows the README's committed rows only. */
async function postgresWeb(example, openPage) {
  const database = await startPostgres(example.sandbox);
  const sql = (input) => example.sandbox.run("psql", [database, "--set", "ON_ERROR_STOP=1"], { input });
  const { url } = await example.start({ DATABASE_URL: database });
  const page = await openPage(url);
  await shows(page, /Live/);

  sql(/```sql\n([^`]*)```/.exec(readFileSync(join(example.dir, "README.md"), "utf8"))[1]);
  await shows(page, /desk/);
  await screenshot(page, "example");

  await example.restartBroker(page);
  sql("INSERT INTO example_orders (item) VALUES ('chair')");
  await shows(page, /Live[^]*chair/);
  assert.deepEqual(await page.locator("li").allTextContents(), ["Order 2: lamp", "Order 3: desk", "Order 4: chair"]);
  await assertNoGap(page);
}

/** Each user sees their own notifications and who is online. */
async function notifications(example, openPage) {
  const { url, api } = await example.start();
  for (let i = 0; i < 21; i++) {
    assert.equal(await (await fetch(`${url}notify?user=eve&to=ann&text=${i}`, { method: "POST" })).text(), "sent");
  }
  const [ann, bob] = [await openPage(`${url}?user=ann`), await openPage(`${url}?user=bob`)];
  await shows(ann, /Online: ann, bob\n[^]*eve: 20/);

  await example.restartBroker(ann);
  await bob.getByLabel("To").fill("ann");
  await bob.getByLabel("Text").fill("<b>lunch?</b>");
  await bob.getByRole("button").click();
  await shows(ann, /bob: <b>lunch/);
  const history = Array.from({ length: 20 }, (_, i) => `eve: ${20 - i}`);
  assert.deepEqual(await ann.locator("li").allTextContents(), ["bob: <b>lunch?</b>", ...history]);
  assert.deepEqual(await bob.locator("li").allTextContents(), []);
  await screenshot(ann, "notifications");

  const outcomes = await bob.evaluate(async (url) => {
    const { Client } = await import("@felix/client");
    const felix = new Client({ url, tenant: "dev", token: await (await fetch("/token?user=bob")).text() });
    const attempts = [felix.stream("notifications").subscribe({ key: "ann" }).ready, felix.cache("presence").put("ann", "x")];
    return (await Promise.allSettled(attempts)).map((result) => result.reason?.code);
  }, api);
  assert.deepEqual(outcomes, ["forbidden", "forbidden"]);
  assert.equal((await fetch(`${url}token?user=*`)).status, 400);

  await bob.close();
  await shows(ann, /Online: ann\n/);
  await assertNoGap(ann);
}

/** The board equals the log after the tutorial's commands, a crash, and an absence in which a tombstone expires. */
async function priceBoard(example, openPage, t) {
  const apiPort = await freePort();
  const link = await startLink(apiPort);
  t.after(() => link.close());
  const { url } = await example.start({ API_PORT: apiPort, PUBLIC_API_URL: link.url });
  const env = { ...example.sandbox.env, FELIX_CONTEXT: /FELIX_CONTEXT=(\S+)/.exec(example.script.output)[1] };
  const cli = (...args) => example.sandbox.run(felix, args, { env, maxBuffer: 16 << 20 });
  const readLog = () => cli("sub", "prices", "--from", "earliest", "--to-end", "--json").split("\n").map((line) => JSON.parse(line));
  const page = await openPage(url);
  const readBoard = () => page.locator("tbody").evaluate(({ rows }) => Object.fromEntries([...rows].map(({ cells }) => [cells[0].textContent, cells[1].textContent])));

  /** Waits for a simulated change, and compares the board with the log while the server is suspended. */
  async function assertCurrent() {
    await shows(page, /Live/);
    const before = await readBoard();
    await eventually(async () => assert.notDeepEqual(await readBoard(), before));
    const server = Number(example.findChild(".*/server.mjs ")[1]);
    process.kill(server, "SIGSTOP");
    await eventually(async () => {
      const latest = [...new Map(readLog().map((record) => [record.key, record])).values()];
      assert.deepEqual(await readBoard(), Object.fromEntries(latest.filter((record) => !record.null).map(({ key, payload }) => [key, payload])));
    }).finally(() => process.kill(server, "SIGCONT"));
  }

  await assertCurrent();
  await screenshot(page, "price-board");
  const commands = readFileSync(join(root, "docs/start/price-board.md"), "utf8").match(/.*bin\/felix pub .*/g);
  for (const [i, price] of ["912.50", "10000", undefined].entries()) {
    example.sandbox.run("sh", ["-ec", commands[i]], { env, cwd: root });
    await eventually(async () => assert.equal((await readBoard()).saffron, price));
  }

  ["<b>salt</b>", "mace"].forEach((key) => cli("pub", "prices", "--key", key, "1"));
  await shows(page, /<b>salt<\/b>[^]*mace/);
  await example.restartBroker(page, "SIGKILL");
  cli("pub", "prices", "--key", "<b>salt</b>", "--tombstone");
  await assertCurrent();

  link.setOffline(true);
  await shows(page, /Updating/);
  const { resets } = await observed(page);
  cli("pub", "prices", "--key", "mace", "--tombstone");
  assert.ok(readLog().some((record) => record.key === "mace" && record.null));
  cli("stream", "update", "prices", "--compaction-max-lag", "1ms", "--tombstone-lifetime", "1s");
  await eventually(async () => {
    await sleep(1000);
    assert.deepEqual(readLog().filter((record) => record.key === "mace"), [], "the value and its tombstone must be purged");
  });
  assert.ok((await column(page, "Prices", "Product")).includes("mace"));
  link.setOffline(false);
  await page.evaluate(() => dispatchEvent(new Event("online")));
  await assertCurrent();
  assert.ok((await observed(page)).resets > resets, "the broker must have sent a reset");
  await assertNoGap(page);
}

const scenarios = { "postgres-web": postgresWeb, notifications, "price-board": priceBoard };

test("every example with a page has a scenario", () => {
  const tested = [...Object.keys(scenarios), "fleet-tracker"]; // which has its own file
  assert.deepEqual(new Set(tested), new Set(findFiles("examples", ".html").map((file) => file.split("/")[1])));
});

describeInBrowsers("examples", (launch) => {
  let browser;
  before(async () => (browser = await launch()));
  after(() => browser?.close());

  for (const [name, scenario] of Object.entries(scenarios)) {
    test(`${name} works across a broker restart`, async (t) => {
      const example = new Example(name);
      t.after(() => example.sandbox.close());
      await scenario(example, (url) => open(t, browser, url, observeFeeds), t);
      assert.ok(example.restartedBroker, "the scenario must call restartBroker");
      await example.restartedBroker.stop();
      assert.equal(await example.script.stop(), 0, example.script.output);
    });
  }
});
