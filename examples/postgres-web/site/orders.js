/** @type {{api: string, token: string}} */
const { api, token } = await (await fetch("config.json", { cache: "no-store" })).json();

/** @param {string} text */
const showStatus = (text) => document.querySelector("[role=status]")?.replaceChildren(text);

/** @param {MessageEvent<string>} event */
function showOrder(event) {
  /** @type {{id: number, item: string}} */
  const order = JSON.parse(event.data);
  const line = document.createElement("li");
  line.textContent = `Order ${order.id}: ${order.item}`;
  document.querySelector("ul")?.append(line);
}

// EventSource usually reconnects automatically. It closes after an error status, and in Firefox after a refused
// connection, so the page then opens a new one at the last position.
function follow(lastEventId = "") {
  const query = new URLSearchParams({ from: "earliest", lastEventId, access_token: token });
  const events = new EventSource(`${api}/v1/streams/dev/default/example-orders/events?${query}`);
  for (const type of ["start", "message", "progress", "gap"]) {
    events.addEventListener(type, (event) => (lastEventId = event.lastEventId));
  }
  events.onopen = () => showStatus("Live");
  events.onmessage = showOrder;
  events.onerror = () => {
    showStatus("Reconnecting… If you restarted run.sh, reload the page.");
    if (events.readyState === EventSource.CLOSED) {
      setTimeout(follow, 2000, lastEventId);
    }
  };
}

follow();
