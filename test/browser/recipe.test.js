import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { launch, open } from "./support/browser.js";
import { felix, startBroker } from "./support/felix.js";
import { eventually, freePort, root, Sandbox } from "./support/host.js";

const [, recipe] = /```js\n(async function follow[^]*?)```/.exec(readFileSync(join(root, "docs/reference/http-api.md"), "utf8"));

test("the manual's follow() survives an expired token, a failed token fetch and a restart of a Memory stream", async (t) => {
  const sandbox = new Sandbox();
  const browser = await launch();
  const [adminPort, http] = [await freePort(), `127.0.0.1:${await freePort()}`];
  let broker = await startBroker(sandbox, adminPort, "--http", http);
  await broker.create("ticks", { durability: "Memory" });
  const page = await open(t, browser, `http://${http}/healthz`);
  t.after(() => Promise.all([browser.close(), sandbox.close()]));

  const token = sandbox.run(felix, ["token", "mint", "--subscribe", "ticks"]);
  const tokens = [token, undefined, token];
  await page.exposeFunction("freshToken", () => tokens.shift() ?? Promise.reject(new Error("the token service is down")));
  await page.evaluate(`const url = "/v1/streams/dev/default/ticks"; window.seen = []; const show = (r) => seen.push(r.payload); ${recipe} follow()`);
  await eventually(async () => assert.equal((await broker.request("GET", "subscriptions")).total, 1));
  await broker.publish("ticks", "before");
  await page.waitForFunction(() => window.seen.length === 1);

  // Reject the automatic reconnection, as a broker does once the token has expired.
  await page.route(/events/, (route) => route.fulfill({ status: 401 }));
  await broker.child.stop("SIGTERM");
  await eventually(() => assert.equal(tokens.length, 1));
  await page.unroute(/events/);
  broker = await startBroker(sandbox, adminPort, "--http", http);
  await broker.publish("ticks", "after");
  await eventually(async () => assert.deepEqual(await page.evaluate(() => window.seen), ["before", "after"]));
});
