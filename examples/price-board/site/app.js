import { Client } from "@felix/client";
import { draw } from "./board.js";

async function token() {
  const response = await fetch("/token");
  if (!response.ok) {
    throw new Error(await response.text());
  }
  return response.text();
}

// The server replaces FELIX_URL with the broker's address.
const felix = new Client({ url: "FELIX_URL", tenant: "dev", token, onError: console.warn });
const prices = felix.stream("prices").table({ interval: 250 });
prices.subscribe((changes) => draw(prices.getSnapshot(), changes));
