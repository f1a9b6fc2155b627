// The reader of KafkaJS. support/clients/compacted_topics.py defines its arguments and its output.
const { Kafka, logLevel } = require("kafkajs");

const TIMEOUT_MS = 30_000;
const [bootstrap, topic, isolation, ...starts] = process.argv.slice(2);
const kafka = new Kafka({ brokers: bootstrap.split(","), logLevel: logLevel.NOTHING });

async function read(start) {
  const consumer = kafka.consumer({
    groupId: `reader-${process.pid}-${start}`,
    readUncommitted: isolation === "read_uncommitted",
    maxWaitTimeInMs: 10,
  });
  await consumer.connect();
  await consumer.subscribe({ topic });
  await new Promise((resolve, reject) => {
    setTimeout(() => reject(new Error("no record arrived")), TIMEOUT_MS).unref();
    consumer.on(consumer.events.CRASH, (event) => reject(event.payload.error));
    const eachMessage = async ({ message }) => {
      console.log(`${start} ${message.offset} ${message.key} ${message.value}`);
      if (String(message.key) === "end") resolve();
    };
    consumer.run({ autoCommit: false, eachMessage }).catch(reject);
    consumer.seek({ topic, partition: 0, offset: start });
  });
  await consumer.disconnect();
}

(async () => {
  for (const start of starts) await read(start);
})();
