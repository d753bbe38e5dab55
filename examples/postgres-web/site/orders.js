/** @type {{api: string, token: string}} */
const { api, token } = await (await fetch("config.json", { cache: "no-store" })).json();

/** @param {string} text */
const showStatus = (text) => document.querySelector("[role=status]")?.replaceChildren(text);

// EventSource reconnects automatically and resumes after the last record it received.
const events = new EventSource(`${api}/v1/streams/dev/default/example-orders/events?from=earliest&access_token=${token}`);
events.onopen = () => showStatus("Live");
events.onerror = () => showStatus(events.readyState === EventSource.CLOSED ? "Disconnected. Reload the page." : "Reconnecting…");
/** @param {MessageEvent<string>} event */
events.onmessage = (event) => {
  /** @type {{id: number, item: string}} */
  const order = JSON.parse(event.data);
  const line = document.createElement("li");
  line.textContent = `Order ${order.id}: ${order.item}`;
  document.querySelector("ul")?.append(line);
};
