// The application's server. It serves the page, mints each user's token and publishes notifications.

import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { TokenIssuer } from "@felix/client/server";

const [port, felixURL, keyFile] = process.argv.slice(2);
const tokens = new TokenIssuer({ key: readFileSync(keyFile), tenant: "dev", lifetimeSeconds: 300 });
const site = (name) => readFileSync(new URL(`site/${name}`, import.meta.url), "utf8").replaceAll("FELIX_URL", felixURL);

/** Validates a user name. */
function userName(name) {
  if (!/^[a-z0-9]{1,32}$/.test(name ?? "")) {
    throw new RangeError("a user name must have 1 to 32 lowercase letters and digits");
  }
  return name;
}

function userToken(user) {
  return tokens.mint({
    subject: user,
    read: { stream: "notifications", key: user },
    readCache: "presence",
    writeCache: { cache: "presence", key: user },
  });
}

async function notify(from, to, text) {
  const response = await fetch(`${felixURL}/v1/streams/dev/default/notifications/records?key=${to}`, {
    method: "POST",
    headers: { Authorization: `Bearer ${await tokens.mint({ subject: "server", publish: "notifications" })}` },
    body: JSON.stringify({ from, text }),
    signal: AbortSignal.timeout(10_000),
  });
  const body = await response.text();
  if (!response.ok) {
    throw new Error(body);
  }
}

/** Returns the status, content type and body of a response. */
async function respond(request) {
  const { pathname, searchParams: query } = new URL(request.url, "http://127.0.0.1");
  const user = () => userName(query.get("user")); // a real application reads its login session here
  switch (`${request.method} ${pathname}`) {
    case "GET /":
      return [200, "text/html", site("index.html")];
    case "GET /app.js":
      return [200, "text/javascript", site("app.js")];
    case "GET /token":
      return [200, "text/plain", await userToken(user())];
    case "POST /notify":
      await notify(user(), userName(query.get("to")), query.get("text") ?? "");
      return [200, "text/plain", "sent"];
    default:
      return [404, "text/plain", "not found"];
  }
}

createServer(async (request, response) => {
  const [status, type, body] = await respond(request).catch((error) => [error instanceof RangeError ? 400 : 502, "text/plain", error.message]);
  response.writeHead(status, { "Content-Type": `${type}; charset=utf-8`, "Cache-Control": "no-store" }).end(body);
}).listen(Number(port), "127.0.0.1", () => {
  console.log(`Open http://127.0.0.1:${port}/?user=ann and http://127.0.0.1:${port}/?user=bob. Press Ctrl-C to stop.`);
});
