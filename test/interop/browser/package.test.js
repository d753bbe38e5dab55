// Tests of the JavaScript client's npm package. They need no broker.

import assert from "node:assert/strict";
import { cpSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { root, Sandbox } from "./support/host.js";
import { installClient } from "./support/package.js";

function install(sandbox, source) {
  writeFileSync(join(sandbox.dir, "package.json"), '{"private": true}');
  sandbox.run("npm", ["install", "--offline", "--no-audit", "--no-fund", source]);
}

function copyClient(sandbox) {
  cpSync(join(root, "client/js"), join(sandbox.dir, "copy"), { recursive: true });
  return "./copy";
}

const methods = {
  "npm pack in a copy of client/js": (sandbox) => install(sandbox, `./${sandbox.run("npm", ["pack", "--silent", copyClient(sandbox)])}`),
  "npm install of the directory": (sandbox) => install(sandbox, copyClient(sandbox)),
  "the release's package": installClient,
};

for (const [name, method] of Object.entries(methods)) {
  test(`${name} gives a client that can be imported`, (t) => {
    const sandbox = new Sandbox();
    t.after(() => sandbox.close());
    method(sandbox);
    const program = 'import { Client } from "@felix/client"; console.log(typeof Client)';
    assert.equal(sandbox.run(process.execPath, ["--input-type=module", "--eval", program]), "function");
    const installed = join(sandbox.dir, "node_modules/@felix/client");
    assert.ok(existsSync(join(installed, "types/index.d.ts")), "types/index.d.ts: got no file, want the declarations");
    assert.equal(readFileSync(join(installed, "LICENSE"), "utf8"), readFileSync(join(root, "LICENSE"), "utf8"));
  });
}
