// Drives KafkaJS. clients_test.go describes the arguments, input and output.

import { text } from "node:stream/consumers";
import kafkajs from "kafkajs";

const [addr, topic, action, count] = process.argv.slice(2);
const kafka = new kafkajs.Kafka({ brokers: [addr], logLevel: kafkajs.logLevel.NOTHING });

async function produce() {
  const lines = (await text(process.stdin)).trim().split("\n").map((line) => line.split(" "));
  const producer = kafka.producer({ idempotent: true });
  await producer.connect();
  for (const [codec, compression] of [["none", kafkajs.CompressionTypes.None], ["gzip", kafkajs.CompressionTypes.GZIP]]) {
    const messages = lines
      .filter((fields) => fields[0] === codec)
      .map(([, key, value]) => ({ key, value: value === "null" ? null : value, headers: { codec } }));
    await producer.send({ topic, compression, messages });
  }
  await producer.disconnect();
}

async function consume() {
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 200 });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  let left = Number(count);
  await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, (event) => reject(event.payload.error));
    const eachMessage = async ({ message }) => {
      console.log(`${message.headers.codec} ${message.key} ${message.value}`);
      if (--left === 0) {
        resolve();
      }
    };
    consumer.run({ eachMessage }).catch(reject);
  });
  await consumer.disconnect(); // waits for the last batch's commit
}

await { produce, consume }[action]();
