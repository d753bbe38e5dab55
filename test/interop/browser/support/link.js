// A TCP proxy between two loopback ports, which delays data and can fail.

import { once } from "node:events";
import { connect, createServer } from "node:net";

/**
 * Starts a proxy to a port. `stall` makes the open connections drop their data without closing, and `cut` closes them.
 * `setOffline(true)` also closes new connections.
 */
export async function startLink(port, roundTripMs = 0, onResponse = () => {}) {
  const sockets = new Set();
  let offline = false;
  const later = (action) => setTimeout(action, roundTripMs / 2);
  function forward(from, to) {
    sockets.add(from.setNoDelay());
    from.on("data", (data) => later(() => to.write(data)));
    from.on("error", () => from.destroy());
    from.on("close", () => sockets.delete(from) && later(() => to.destroy()));
  }
  const server = createServer((client) => {
    if (offline) {
      return client.destroy();
    }
    const broker = connect(port, "127.0.0.1");
    forward(client, broker);
    forward(broker, client);
    broker.on("data", onResponse);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const destroy = () => sockets.forEach((socket) => socket.destroy());
  return {
    url: `http://127.0.0.1:${server.address().port}`,
    stall: () => sockets.forEach((socket) => socket.removeAllListeners("data")),
    cut: () => new Promise((resolve) => later(() => resolve(destroy()))),
    setOffline: (value) => (offline = value) && destroy(),
    close() {
      server.close();
      destroy();
    },
  };
}
