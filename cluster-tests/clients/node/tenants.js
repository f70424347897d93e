'use strict';
// The official Node client beside another tenant. usage: node tenants.js ENDPOINTS.JSON ACCESS_KEY SECRET_KEY crowd|traffic|fill
//   crowd     makes consumers until one is refused, prints why, and shows that the first one still works
//   traffic   sends and receives, prints "running", and goes on until both are refused; prints why
//   fill      sends bodies that do not compress, a few MiB a second, until it is refused; prints why
const crypto = require('crypto');
const fs = require('fs');
const [endpointsPath, accessKey, accessSecret, what] = process.argv.slice(2);
const { endpoints, ca } = JSON.parse(fs.readFileSync(endpointsPath, 'utf8'));
fs.writeFileSync(process.env.GRPC_DEFAULT_SSL_ROOTS_FILE_PATH = `${endpointsPath}.pem`, ca);
const { Producer, SimpleConsumer } = require('rocketmq-client-nodejs');
const quiet = { debug() {}, info() {}, warn() {}, error() {} };
const base = { endpoints: endpoints.join(';'), namespace: '', sslEnabled: true, logger: quiet, requestTimeout: 10000,
  sessionCredentials: { accessKey, accessSecret } };
const topic = 'orders';
const consumer = awaitDuration => new SimpleConsumer({ ...base, consumerGroup: 'g', awaitDuration, subscriptions: new Map([[topic, '*']]) });
const started = async client => { await client.startup(); return client; };

// A start that is refused in its Telemetry stream is told to the logger alone.
async function crowd() {
  const first = await started(consumer(100));
  await first.receive(1, 10000);
  const refused = new Promise(done => {
    quiet.info = quiet.warn = quiet.error = (...words) => {
      const text = words.map(word => word?.message ?? JSON.stringify(word)).join(' ');
      if (/half of/.test(text)) done(text);
    };
  });
  const more = async () => {
    for (let i = 0; i < 8; i++) await (await started(consumer(100))).receive(1, 10000);
    return 'nobody';
  };
  console.log(`refused: ${await Promise.race([refused, more().catch(error => error.message)])}`);
  await first.receive(1, 10000);
  console.log('the first one goes on');
}

async function untilRefused(name, step) {
  try {
    for (;;) await step();
  } catch (error) {
    console.log(`${name}: ${error.code} ${error.message}`);
  }
}

async function traffic() {
  const [producer, reader] = await Promise.all([started(new Producer({ ...base, topic, maxAttempts: 1 })), started(consumer(5000))]);
  let count = 0;
  await Promise.all([
    untilRefused('send', () => producer.send({ topic, body: Buffer.from('old') })),
    untilRefused('receive', async () => {
      for (const message of await reader.receive(16, 30000)) {
        await reader.ack(message);
        if (++count === 20) console.log('running');
      }
    }),
  ]);
}

async function fill()
{
    const producer = await started(new Producer({...base, topic }));
    await untilRefused('send', async () => {
        await producer.send({ topic, body : crypto.randomBytes(256 << 10) });
        await new Promise(done => setTimeout(done, 50));
    });
    await producer.shutdown();
}

({ crowd, traffic, fill })[what]().then(() => process.exit(0), error => {
    console.log(error.stack);
    process.exit(1);
});
