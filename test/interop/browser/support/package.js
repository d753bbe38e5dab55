// The JavaScript client's npm package.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./host.js";

/** Imports the committed build of the client. */
export const importClient = () => import(`data:text/javascript;base64,${readFileSync(join(root, "client/js/felix.js"), "base64")}`);

/** Packs the client as `make dist` does, installs it in the sandbox, and returns the path of its module. */
export function installClient(sandbox) {
  sandbox.run("bash", ["-c", '"$0" 1.2.3 >felix-client.tgz', join(root, "client/js/pack.sh")]);
  writeFileSync(join(sandbox.dir, "package.json"), '{"private": true, "type": "module"}');
  sandbox.run("npm", ["install", "--offline", "--no-audit", "--no-fund", "./felix-client.tgz"]);
  return join(sandbox.dir, "node_modules/@felix/client/felix.js");
}
