// An application that runs unchanged in a page and in Node.js. It must not refer to anything outside its function.

/** Follows 50 keys on one client, and calls `report` with each event. `publish` sends records without pausing for failures. */
export function followFeeds(Client, url, token, report) {
  const felix = new Client({ url, tenant: "dev", token, timeoutMs: 60_000, onConnect: () => report({ type: "connect" }) });
  const feed = felix.stream("feed");
  const subscriptions = Array.from({ length: 50 }, (_, i) => feed.subscribe({ key: `user/${i}` }));
  subscriptions.forEach(async (subscription, user) => {
    for await (const event of subscription) {
      report({ type: event.type, user, text: event.payload?.text() });
    }
  });
  return {
    ready: Promise.all(subscriptions.map((subscription) => subscription.ready)),
    async publish(texts) {
      const receipts = [];
      for (const text of texts) {
        receipts.push(...subscriptions.map((_, i) => feed.publish(`${text} for ${i}`, { key: `user/${i}` })));
        await new Promise((resolve) => setTimeout(resolve, 50)); // spreads a key's records over several batches
      }
      await Promise.all(receipts);
    },
  };
}
