// The pages of the README and the manual, run as printed except for the broker's port.
//
// A page follows the key "ann" of the stream "orders", or the keys "user/..." of the cache "presence". It displays what it
// receives, passes records to show(), or stores keys in the Map `online`. A JavaScript block can use the globals in `wrap`.
// A page with latest_per_key instead follows all keys of its stream, and passes a Map of their values to draw().

import assert from "node:assert/strict";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { pathToFileURL } from "node:url";
import { describeInBrowsers, open } from "./support/browser.js";
import { felix, shortToken, startBroker } from "./support/felix.js";
import { eventually, freePort, root, Sandbox } from "./support/host.js";
import { startLink } from "./support/link.js";
import { assertNoGap, awaitRefusal, observed, observeFeeds } from "./support/observer.js";
import { findPages } from "./support/pages.js";

const isTable = ({ code }) => code.includes("latest_per_key");
const tables = findPages().filter(isTable);
const blocks = findPages().filter((block) => !isTable(block));
const recipe = blocks.find(({ code }) => code.startsWith("async function follow"));
const [freshToken] = /async function freshToken[^]*?\n}/.exec(readFileSync(join(root, "docs/reference/http-api.md"), "utf8"));

function wrap(code, { api, stream, token, userToken }) {
  return `<!doctype html><body>
    <script type="importmap">{"imports": {"@felix/client": "${api}/v1/felix.js"}}</script>
    <script>
      const url = "${api}/v1/streams/dev/default/${stream}", cache = "${api}/v1/caches/dev/default/presence";
      const token = "${token}", userToken = "${userToken}";
      const show = ({ payload }) => document.body.append(payload.text?.() ?? payload, " ");
      const draw = (values) => (document.body.textContent = [...values.values()].join(" "));
      ${freshToken}
    </script>
    <script type="module">
      import { Client as FelixClient } from "@felix/client";
      ${code.includes("felix.") ? `window.felix = new FelixClient({ url: "${api}", tenant: "dev", token: userToken });` : ""}
      window.onlineKeys = () => (typeof online === "undefined" ? [] : [...online.keys()].sort());
      ${code}
    </script>`;
}

/** Waits until a page has exactly the given items, in order. */
function showsItems(page, items) {
  return eventually(async () => {
    const text = await page.evaluate(() => `${document.body.innerText} ${window.onlineKeys?.()}`);
    assert.deepEqual({ page: page.url(), items: text.match(/item-\d+/g) }, { page: page.url(), items });
  });
}

/** Waits until a page that reads a stream has received an event with the given position. */
function reachesOffset(page, offset) {
  return eventually(async () => assert.deepEqual({ page: page.url(), offset: (await observed(page)).offset ?? offset }, { page: page.url(), offset }));
}

test("the search finds the pages of the README and the manual", () => {
  const found = blocks.map(({ name }) => name.split(":")[0]);
  assert.deepEqual(["README.md", "docs/reference/http-api.md", "docs/start/javascript.md"].filter((file) => !found.includes(file)), []);
});

describeInBrowsers("pages of the manual", (launch) => {
  const sandbox = new Sandbox();
  const cli = (...args) => sandbox.run(felix, args);
  let browser, broker, adminPort, port;
  const start = async () => (broker = await startBroker(sandbox, adminPort, "--http", `127.0.0.1:${port}`, "--http-origin", "*"));

  before(async () => {
    browser = await launch();
    [adminPort, port] = [await freePort(), await freePort()];
    await start();
    symlinkSync(join(root, "bin"), join(sandbox.dir, "bin"));
  });
  after(() => Promise.all([browser?.close(), sandbox.close()]));

  /** Opens a block as a file, and waits until it has subscribed. */
  async function openBlock(t, { name, language, code }, stream = "orders", api = `http://127.0.0.1:${port}`) {
    let html = code.replace(/http:\/\/(127\.0\.0\.1|localhost):5080/g, api);
    if (language === "sh") {
      const [, created] = /> *(\S+\.html)/.exec(code) ?? assert.fail(`${name} writes no HTML file`);
      sandbox.run("sh", ["-ec", html]);
      html = readFileSync(join(sandbox.dir, created), "utf8");
    } else if (language !== "html") {
      const token = shortToken(join(sandbox.dir, "data/dev/key.pem"), 3600, [`stream.read:stream:dev/default/${stream}`, "cache.read:cache:dev/default/presence"]);
      html = wrap(html, { api, stream, token, userToken: broker.token });
    }
    const file = join(sandbox.dir, `${name.replace(/\W/g, "-")}.html`);
    writeFileSync(file, html);
    const page = await open(t, browser, pathToFileURL(file).href, observeFeeds);
    await eventually(async () => assert.ok((await observed(page)).starts > 0, `${name} did not subscribe`));
    return page;
  }

  /** Publishes records of another key, and removes all records once `awaitPosition` has seen the end of the stream. */
  async function passRetention(stream, awaitPosition) {
    await broker.publish(stream, "other", "bob");
    const end = (await broker.publish(stream, "other", "bob")).offset + 1;
    await awaitPosition(end);
    cli("stream", "trim", stream, "--before", String(end));
  }

  test(`no gap or duplicate after a crash and a restart: ${blocks.map(({ name }) => name).join(", ")}`, async (t) => {
    await broker.create("orders", { durability: "Durable" });
    cli("cache", "create", "presence");
    const pages = [];
    for (const block of blocks) {
      pages.push(await openBlock(t, block));
    }
    const eachPage = (check) => Promise.all(pages.map(check));
    const items = [];
    async function addItem() {
      items.push(`item-${items.length}`);
      await broker.publish("orders", items.at(-1), "ann");
      cli("cache", "put", "presence", `user/${items.at(-1)}`, "online");
      await eachPage((page) => showsItems(page, items));
      await eachPage(assertNoGap);
    }

    await addItem();
    await passRetention("orders", (end) => eachPage((page) => reachesOffset(page, end)));
    // The pages resume after a progress event, and then after a record.
    for (const signal of ["SIGKILL", "SIGTERM"]) {
      await broker.child.stop(signal);
      await eachPage(awaitRefusal);
      await start();
      await addItem();
    }
  });

  test(`tables apply changes, deletions and resets: ${tables.map(({ name }) => name).join(", ")}`, async (t) => {
    assert.ok(tables.length > 0);
    for (const [i, block] of tables.entries()) {
      const stream = `table${i}`;
      await broker.create(stream, { durability: "Durable" });
      await broker.publish(stream, "item-0", "ann");
      await broker.publish(stream, "item-1", "bob");
      const link = await startLink(port);
      t.after(() => link.close());
      const page = await openBlock(t, block, stream, link.url);
      await showsItems(page, ["item-0", "item-1"]);
      await broker.publish(stream, "item-2", "ann");
      cli("pub", stream, "--key", "bob", "--tombstone");
      await showsItems(page, ["item-2"]);

      link.stall();
      cli("pub", stream, "--key", "ann", "--tombstone");
      cli("stream", "trim", stream, "--before", String((await broker.publish(stream, "item-3", "cy")).offset));
      await link.cut();
      await showsItems(page, ["item-3"]);
    }
  });

  test("a plain EventSource on a quiet key resumes without a gap, and receives only records as messages", async (t) => {
    await broker.create("quiet", { durability: "Durable" });
    let sent = "";
    const link = await startLink(port, 0, (data) => (sent += data));
    t.after(() => link.close());
    const code = "window.messages = []; new EventSource(`${url}/events?key=ann&access_token=${token}`).onmessage = (e) => messages.push(e.data);";
    const page = await openBlock(t, { name: "plain", code }, "quiet", link.url);
    await broker.publish("quiet", "before", "ann");
    await passRetention("quiet", (end) => eventually(() => assert.match(sent, new RegExp(`^id: ${end}@`, "m"))));
    await link.cut();
    await broker.publish("quiet", "after", "ann");
    await eventually(async () => assert.deepEqual(await page.evaluate(() => window.messages), ["before", "after"]));
    await assertNoGap(page);
  });

  test("follow() survives an expired token, a failed token fetch and a restart of a Memory stream", async (t) => {
    await broker.create("ticks", { durability: "Memory" });
    const page = await openBlock(t, recipe, "ticks");
    await broker.publish("ticks", "item-0", "ann");
    await showsItems(page, ["item-0"]);

    // Reject the automatic reconnection, as a broker does once the token has expired, and then the request for a token.
    await broker.child.stop("SIGTERM");
    const requests = [];
    const server = createServer((request, response) => {
      requests.push(request.method);
      const headers = { "Access-Control-Allow-Origin": "*", "Access-Control-Allow-Headers": "Authorization", Connection: "close" };
      response.writeHead(request.method === "OPTIONS" ? 204 : 401, headers).end();
    }).listen(port, "127.0.0.1");
    await eventually(() => assert.match(requests.join(), /POST/)).finally(() => server.close().closeAllConnections());
    await start();
    await broker.publish("ticks", "item-1", "ann");
    await showsItems(page, ["item-0", "item-1"]);
  });
});
