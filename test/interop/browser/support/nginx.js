// A reverse proxy with TLS. Its certificate is tls.crt in the sandbox.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually, freePort, root, which } from "./host.js";

/** Starts nginx with the manual's configuration, changed to prefer one broker, and returns its URL. */
export async function startNginx(sandbox, preferred, others) {
  const address = `127.0.0.1:${await freePort()}`;
  const servers = [preferred.http, ...others.map((broker) => `${broker.http} backup`)];
  const blankPage = 'location / { default_type text/html; return 200 "<!doctype html>"; }';
  const [, documented] = /```nginx\n([^`]*)```/.exec(readFileSync(join(root, "docs/guides/http-proxies.md"), "utf8"));
  const site = documented.replace(/server \S+;/g, () => `server ${servers.shift()};`).replace(/listen 443(.*?);/, `listen ${address}$1; ${blankPage}`).replaceAll("/etc/nginx", sandbox.dir);
  sandbox.run("openssl", ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=nginx", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "tls.key", "-out", "tls.crt"]);
  writeFileSync(
    join(sandbox.dir, "nginx.conf"),
    `daemon off;
    master_process off;
    pid nginx.pid;
    events {}
    http {
      access_log off;
      ${["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path temp;`).join(" ")}
      ${site}
    }`,
  );
  const nginx = sandbox.start(which("nginx", "/usr/sbin"), ["-p", sandbox.dir, "-c", "nginx.conf", "-e", "stderr"]);
  await eventually(() => fetch(`http://${address}/`, { method: "HEAD" }).catch(() => assert.fail(nginx.output))); // any status will do
  return `https://${address}/`;
}
