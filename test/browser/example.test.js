import assert from "node:assert/strict";
import { chownSync, existsSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { launch, open, screenshot, shows } from "./support/browser.js";
import { eventually, freePort, root, Sandbox, which } from "./support/host.js";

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

describe("examples/postgres-web", () => {
  const sandbox = new Sandbox();
  const example = join(root, "examples/postgres-web");
  let browser;

  before(async () => (browser = await launch()));
  after(() => Promise.all([browser?.close(), sandbox.close()]));

  test("the page shows the README's committed rows only", async (t) => {
    const env = { ...sandbox.env, DATABASE_URL: await startPostgres(sandbox), WEB_PORT: await freePort(), API_PORT: await freePort() };
    const script = sandbox.start(join(example, "run.sh"), [], { env, stopSignal: "SIGTERM" });
    const url = `http://127.0.0.1:${env.WEB_PORT}/`;
    await eventually(() => fetch(url, { method: "HEAD" }).catch(() => assert.fail(script.output)));
    const page = await open(t, browser, url);
    await shows(page, /Live/);

    const [, input] = /```sql\n([^`]*)```/.exec(readFileSync(join(example, "README.md"), "utf8"));
    sandbox.run("psql", [env.DATABASE_URL, "--set", "ON_ERROR_STOP=1"], { input });
    await shows(page, /desk/);
    assert.deepEqual(await page.locator("li").allTextContents(), ["Order 2: lamp", "Order 3: desk"]);
    await screenshot(page, "example");
    assert.equal(await script.stop(), 0, script.output);
  });
});
