'use strict';
// Load by the official Node client with a history of what it asked and heard, for the chaos runs.
// usage: node load.js CLIENT.JSON TOPIC GROUP HISTORY.JSONL STOPFILE
const fs = require('fs');
const path = require('path');
const [configPath, topic, group, historyPath, stopPath] = process.argv.slice(2);
const config = JSON.parse(fs.readFileSync(configPath, 'utf8'));
process.env.GRPC_DEFAULT_SSL_ROOTS_FILE_PATH = path.resolve(path.dirname(configPath), config.ca);
const { Producer, SimpleConsumer } = require('rocketmq-client-nodejs');

const quiet = { debug() {}, info() {}, warn() {}, error() {} };
const base = more => ({
  endpoints: config.endpoint, namespace: '', sslEnabled: true, logger: quiet,
  sessionCredentials: { accessKey: config.accessKey, accessSecret: config.secretKey }, ...more,
});
const sleep = ms => new Promise(done => setTimeout(done, ms));
const out = fs.createWriteStream(historyPath);
const write = event => out.write(JSON.stringify(event) + '\n');
process.on('uncaughtException', error => write({ t: 'client-error', text: String(error).slice(0, 200) }));
process.on('unhandledRejection', error => write({ t: 'client-error', text: String(error).slice(0, 200) }));

// Our receipts say where a message stands: shard u64 at 26, queue u32 at 34, offset u64 at 38, attempt u32 at 46.
exports.place = receipt => {
  const raw = Buffer.from(receipt, 'base64url');
  return { place: `${raw.readBigUInt64LE(26)}/${raw.readUInt32LE(34)}`, offset: Number(raw.readBigUInt64LE(38)), attempt: raw.readUInt32LE(46) };
};

const pause = Number(process.env.TIDE_LOAD_PAUSE_MS || 0); // after each send
const body = n => Buffer.from(`${n}:`.padEnd(20 + n % 3000, `${n % 10}`));
let stopped = false, next = 0;
const sent = new Set(), got = new Set(), left = new Set(); // left: not acknowledged, to come again
let lastNews = Date.now();

async function produce(producer) {
  while (!stopped) {
    const n = next++;
    write({ t: 'send', n, at: Date.now() });
    try {
      const receipt = await producer.send({ topic, body: body(n), properties: new Map([['n', String(n)]]) });
      sent.add(n);
      write({ t: 'sent', n, offset: receipt.offset, at: Date.now() });
      if (pause) await sleep(pause);
    } catch (error) {
      write({ t: 'uncertain', n, at: Date.now(), text: String(error.message).slice(0, 120) });
      await sleep(20);
    }
  }
}

async function consume(consumer) {
  for (;;) {
    const started = Date.now();
    let views = [];
    try {
      views = await consumer.receive(16, 10000);
    } catch (error) {
      write({ t: 'receive-error', at: Date.now(), text: String(error.message).slice(0, 120) });
      await sleep(50);
    }
    for (const view of views) {
      const n = Number(view.properties.get('n'));
      got.add(n);
      lastNews = Date.now();
      const stands = exports.place(view.receiptHandle);
      write({ t: 'got', n, ...stands, told: view.deliveryAttempt, started, at: Date.now(), good: view.body.equals(body(n)) });
      if (n % 50 === 9 && view.deliveryAttempt === 1) { left.add(n); continue; }
      left.delete(n);
      consumer.ack(view).then(() => write({ t: 'acked', n, ...stands, at: Date.now() }),
        error => write({ t: 'ack-uncertain', n, ...stands, at: Date.now(), text: String(error.message).slice(0, 120) }));
    }
    if (stopped && !left.size && [...sent].every(n => got.has(n)) && Date.now() - lastNews > 13000) return;
    if (stopped && Date.now() - lastNews > 45000) return;
  }
}

async function main() {
  const producer = new Producer(base({ topic }));
  await producer.startup();
  const consumer = new SimpleConsumer(base({ consumerGroup: group, subscriptions: new Map([[topic, '*']]), awaitDuration: 2000 }));
  await consumer.startup();
  const watch = setInterval(() => { if (fs.existsSync(stopPath)) stopped = true; }, 100);
  const consumers = Array.from({ length: 4 }, () => consume(consumer));
  await Promise.all(Array.from({ length: 8 }, () => produce(producer)));
  lastNews = Date.now();
  await Promise.all(consumers);
  clearInterval(watch);
  await new Promise(done => out.end(done));
  process.exit(0);
}
if (require.main === module) main().catch(error => { console.error(error); process.exit(1); });
