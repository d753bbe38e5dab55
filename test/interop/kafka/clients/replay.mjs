// Prints the records of the stream "orders" as JSON lines until it is killed. The arguments are a URL and a token.
const [url, token] = process.argv.slice(2);
const source = await (await fetch(`${url}/v1/felix.js`)).text();
const { Client } = await import(`data:text/javascript,${encodeURIComponent(source)}`);

const orders = new Client({ url, tenant: "dev", token }).stream("orders");
for await (const event of orders.subscribe({ from: "earliest" })) {
  if (event.type === "gap") {
    throw new Error(`gap from ${event.from} to ${event.to} in shard ${event.shard}`);
  }
  const { key, payload, tombstone } = event;
  console.log(JSON.stringify({ key, payload: payload.text(), null: tombstone }));
}
