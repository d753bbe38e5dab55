// The server replaces FELIX_URL with the broker's address.

import { Client } from "@felix/client";

const user = new URLSearchParams(location.search).get("user") ?? "ann";
const show = (id, text) => (document.getElementById(id).textContent = text);
const showError = (error) => show("status", error.message);

async function callServer(method, path, parameters) {
  const response = await fetch(`${path}?${new URLSearchParams({ user, ...parameters })}`, { method });
  if (!response.ok) {
    throw new Error(await response.text());
  }
  return response.text();
}

const felix = new Client({
  url: "FELIX_URL",
  tenant: "dev",
  token: () => callServer("GET", "/token"),
  onConnect: () => show("status", "Live"),
  onDisconnect: () => show("status", "Reconnecting"),
  onError: showError,
});
const presence = felix.cache("presence");

async function showNotifications() {
  for await (const event of felix.stream("notifications").subscribe({ key: user, last: 20 })) {
    const item = document.createElement("li");
    if (event.type === "gap") {
      item.textContent = "Some notifications may have expired.";
    } else {
      const { from, text } = event.payload.json();
      item.textContent = `${from}: ${text}`;
    }
    document.getElementById("notifications").prepend(item);
  }
}

async function showPresence() {
  const online = new Set();
  for await (const event of presence.watch({ snapshot: true })) {
    if (event.type === "put") {
      online.add(event.key);
    } else if (event.type === "delete") {
      online.delete(event.key);
    } else if (event.type === "reset") {
      online.clear(); // the cache has one shard
    }
    show("online", [...online].sort().join(", "));
  }
}

async function stayOnline() {
  await presence.put(user, "online", { ttlMs: 6000 }).catch(console.warn); // the next put replaces a failed one
  setTimeout(stayOnline, 2000);
}

document.querySelector("form").addEventListener("submit", (event) => {
  event.preventDefault();
  const { to, text } = event.target.elements;
  callServer("POST", "/notify", { to: to.value, text: text.value }).then(() => (text.value = ""), showError);
});

show("user", user);
Promise.all([showNotifications(), showPresence(), stayOnline()]).catch(showError);
