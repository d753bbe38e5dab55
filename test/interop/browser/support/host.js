// Processes, ports and files that belong to one test file.

import { execFileSync, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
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

/** Retries `check` until it stops throwing, and returns its result. The last attempt starts after the timeout, however slow the others were. */
export async function eventually(check) {
  const deadline = Date.now() + timeout;
  for (;;) {
    const isLast = Date.now() > deadline;
    try {
      return await check();
    } catch (error) {
      if (isLast) {
        throw error;
      }
      await sleep(100);
    }
  }
}

// Ports come from below the kernel's ephemeral range and that of `dev-cluster --free-ports`, so that neither takes one
// before its server starts. Test files run concurrently, so a UDP socket bound to port + portCount locks a port.
const firstPort = 7000;
export const portCount = 1500;

/** Returns a loopback port for TCP and UDP. It stays reserved until this process exits, also while its server is down. */
export async function freePort() {
  for (;;) {
    const port = firstPort + randomInt(portCount);
    const lock = createSocket("udp4").unref();
    try {
      await once(lock.bind(port + portCount, "127.0.0.1"), "listening");
      await probe(createServer().listen(port, "127.0.0.1"));
      await probe(createSocket("udp4").bind(port, "127.0.0.1"));
      return port;
    } catch (error) {
      lock.close();
      if (error.code !== "EADDRINUSE") {
        throw error;
      }
    }
  }
}

/** Closes a socket once it is bound, or throws if another program uses its port. */
async function probe(socket) {
  await once(socket, "listening").finally(() => socket.close());
  await once(socket, "close");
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
