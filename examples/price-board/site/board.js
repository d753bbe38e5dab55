// Draws the board. Keys and prices are always inserted as text.

/** Whether each product's latest change was "up" or "down". */
const trends = new Map();

function row([product, { payload, time }]) {
  const element = document.createElement("tr");
  element.className = trends.get(product) ?? "";
  for (const text of [product, payload.text(), time?.toLocaleTimeString() ?? ""]) {
    element.insertCell().textContent = text;
  }
  return element;
}

export function draw({ records, synced, error }, changes) {
  for (const { key, record, previous } of changes) {
    const difference = record?.payload.text() - previous?.payload.text(); // NaN for a new or deleted product
    if (difference) {
      trends.set(key, difference > 0 ? "up" : "down");
    } else {
      trends.delete(key);
    }
  }
  document.body.classList.toggle("stale", !synced);
  document.getElementById("status").textContent = error?.message ?? (synced ? "Live" : "Updating");
  document.querySelector("tbody").replaceChildren(...[...records].sort(([a], [b]) => a.localeCompare(b)).map(row));
}
