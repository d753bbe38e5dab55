import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { launch, open, screenshot, shows } from "./support/browser.js";
import { eventually, freePort, root, Sandbox } from "./support/host.js";

test("examples/notifications shows each user their own notifications and who is online", async (t) => {
  const sandbox = new Sandbox();
  t.after(() => sandbox.close());
  const env = { ...sandbox.env, WEB_PORT: await freePort(), API_PORT: await freePort() };
  const script = sandbox.start(join(root, "examples/notifications/run.sh"), [], { env, stopSignal: "SIGTERM" });
  await eventually(() => assert.match(script.output, /Open http/));
  const url = `http://127.0.0.1:${env.WEB_PORT}/`;
  for (let i = 0; i < 21; i++) {
    assert.equal(await (await fetch(`${url}notify?user=eve&to=ann&text=${i}`, { method: "POST" })).text(), "sent");
  }
  const browser = await launch();
  const [ann, bob] = await Promise.all(["ann", "bob"].map((user) => open(t, browser, `${url}?user=${user}`))).finally(() => t.after(() => browser.close()));
  await shows(ann, /Online: ann, bob\n[^]*eve: 20/);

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
  }, `http://127.0.0.1:${env.API_PORT}`);
  assert.deepEqual(outcomes, ["forbidden", "forbidden"]);
  assert.equal((await fetch(`${url}token?user=*`)).status, 400);

  await bob.close();
  await shows(ann, /Online: ann\n/);
  assert.equal(await script.stop(), 0, script.output);
});
