// Runs an example with its own script.

import assert from "node:assert/strict";
import { mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { felix } from "./felix.js";
import { eventually, freePort, root, Sandbox } from "./host.js";
import { awaitRefusal } from "./observer.js";

export class Example {
  constructor(name) {
    this.dir = join(root, "examples", name);
    this.sandbox = new Sandbox();
    this.temp = join(this.sandbox.dir, "temp");
    mkdirSync(this.temp);
  }

  async start(variables) {
    const env = { ...this.sandbox.env, TMPDIR: this.temp, WEB_PORT: await freePort(), API_PORT: await freePort(), ...variables };
    this.script = this.sandbox.start(join(this.dir, "run.sh"), [], { env, stopSignal: "SIGTERM" });
    const url = `http://127.0.0.1:${env.WEB_PORT}/`;
    await eventually(() => fetch(url, { method: "HEAD" }).catch(() => assert.fail(this.script.output)));
    return { url, api: `http://127.0.0.1:${env.API_PORT}` };
  }

  /** Returns the pid and arguments of the script's child whose command line matches a pattern. */
  findChild(pattern) {
    return new RegExp(`^ *${this.script.pid} +(\\d+) ${pattern}`, "m").exec(this.sandbox.run("ps", ["-Aww", "-o", "ppid,pid,args"]));
  }

  /** Stops the script's broker, and starts it with the same arguments once `whileDown` has finished, by default when the page has failed to connect. */
  async restartBroker(page, signal = "SIGTERM", whileDown = awaitRefusal) {
    const findBroker = () => this.findChild(".*/felix (serve .*)");
    const [, pid, args] = findBroker() ?? assert.fail("run.sh has not started a broker");
    process.kill(Number(pid), signal);
    await eventually(() => assert.equal(findBroker(), null));
    await whileDown(page);
    const work = readdirSync(this.temp).find((name) => name.startsWith("tmp.")); // Node.js also has a cache here
    const broker = this.sandbox.start(felix, args.split(" "), { cwd: join(this.temp, work) });
    await eventually(() => assert.match(broker.output, /#token=/));
    this.restartedBroker = broker;
  }
}
