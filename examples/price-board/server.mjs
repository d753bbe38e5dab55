// The application's server. It serves the page, mints read-only tokens and publishes simulated prices.

import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { TokenIssuer } from "@felix/client/server";

const [port, felixURL, publicURL, keyFile] = process.argv.slice(2);
const tokens = new TokenIssuer({ key: readFileSync(keyFile), tenant: "dev", lifetimeSeconds: 300 });
const site = (name) => readFileSync(new URL(`site/${name}`, import.meta.url), "utf8").replaceAll("FELIX_URL", publicURL);
const prices = { barley: 21.4, cocoa: 88.15, coffee: 64.3, oats: 17.85, rice: 29.6, sugar: 12.75, tea: 41.2, wheat: 23.9 };

async function publish(product) {
  const response = await fetch(`${felixURL}/v1/streams/dev/default/prices/records?key=${product}`, {
    method: "POST",
    headers: { Authorization: `Bearer ${await tokens.mint({ subject: "server", publish: "prices" })}` },
    body: prices[product].toFixed(2),
    signal: AbortSignal.timeout(10_000),
  });
  const body = await response.text();
  if (!response.ok) {
    throw new Error(body);
  }
}

async function changePrices() {
  const products = Object.keys(prices);
  for (;;) {
    const product = products[Math.floor(Math.random() * products.length)];
    prices[product] *= Math.exp((Math.random() - 0.5) / 100);
    try {
      await publish(product);
      await sleep(100);
    } catch (error) {
      console.warn(`publish the price of ${product}: ${error.message}`); // its next price replaces this one
      await sleep(1000);
    }
  }
}

/** Returns the status, content type and body of a response. */
async function respond({ method, url }) {
  const [path] = url.split("?");
  switch (`${method} ${path}`) {
    case "GET /":
      return [200, "text/html", site("index.html")];
    case "GET /app.js":
    case "GET /board.js":
      return [200, "text/javascript", site(path.slice(1))];
    case "GET /token":
      return [200, "text/plain", await tokens.mint({ subject: "visitor", read: "prices" })];
    default:
      return [404, "text/plain", "not found"];
  }
}

await Promise.all(Object.keys(prices).map(publish));
changePrices();
createServer(async (request, response) => {
  const [status, type, body] = await respond(request);
  response.writeHead(status, { "Content-Type": `${type}; charset=utf-8`, "Cache-Control": "no-store" }).end(body);
}).listen(Number(port), "127.0.0.1", () => {
  console.log(`Open http://127.0.0.1:${port}/. Press Ctrl-C to stop.`);
});
