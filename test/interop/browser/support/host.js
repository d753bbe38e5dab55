// Processes, ports and files that belong to one test file.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

export const root = fileURLToPath(new URL("../../../..", import.meta.url));
export const timeout = Number(process.env.WAIT_SECONDS ?? 60) * 1000;

/** Returns the path of a program on PATH or in one of the other directories. */
export function which(program, ...directories) {
  const path = [...process.env.PATH.split(":"), ...directories].map((dir) => join(dir, program)).find(existsSync);
  if (!path) {
    throw new Error(`${program} is not on PATH; run make test-browser`);
  }
  return path;
}

/** Retries `check` until it stops throwing, and returns its result. */
export async function eventually(check) {
  const deadline = Date.now() + timeout;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) {
        throw error;
      }
      await sleep(100);
    }
  }
}

// Ports come from below the kernel's ephemeral range, so that no outgoing connection takes one before its server starts.
let nextPort = 7000 + (process.pid % 140) * 20;

export async function freePort() {
  for (;;) {
    const port = nextPort++;
    const server = createServer().listen(port, "127.0.0.1");
    try {
      await once(server, "listening");
      await once(server.close(), "close");
      return port;
    } catch (error) {
      if (error.code !== "EADDRINUSE") {
        throw error;
      }
    }
  }
}

/** A temporary directory and the processes that run in it. */
export class Sandbox {
  dir = mkdtempSync(join(tmpdir(), "felix-browser-"));
  #children = [];
  // A developer's FELIX_* settings must not point the commands at another broker.
  env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("FELIX_")));

  constructor() {
    chmodSync(this.dir, 0o711); // PostgreSQL may run as another user
  }

  run(program, args, options) {
    return execFileSync(program, args, { cwd: this.dir, env: this.env, encoding: "utf8", stdio: "pipe", timeout, ...options }).trim();
  }

  start(program, args, { stopSignal = "SIGKILL", ...options } = {}) {
    const child = spawn(program, args, { cwd: this.dir, env: this.env, ...options });
    const exited = once(child, "exit");
    child.output = "";
    child.stdout.on("data", (text) => (child.output += text));
    child.stderr.on("data", (text) => (child.output += text));
    child.stop = async (signal = stopSignal) => {
      child.kill(signal);
      return (await exited)[0];
    };
    this.#children.push(child);
    return child;
  }

  async close() {
    for (const child of this.#children.toReversed()) {
      await child.stop();
    }
    rmSync(this.dir, { recursive: true });
  }
}
