'use strict';
// The official Node client, unchanged, through the checks of cluster-tests/e2e/clients/send-receive.d/checks.txt. usage: node e2e.js CLIENT.JSON COUNT
const fs = require('fs');
const path = require('path');
const config = JSON.parse(fs.readFileSync(process.argv[2], 'utf8'));
const COUNT = Number(process.argv[3] || 10000);
process.env.GRPC_DEFAULT_SSL_ROOTS_FILE_PATH = path.resolve(path.dirname(process.argv[2]), config.ca);
const { Producer, SimpleConsumer, PushConsumer, ConsumeResult } = require('rocketmq-client-nodejs');
const corpus = require('./corpus');

// A frame of 4 MiB is this client's own receive limit, so its largest body stays a little below.
const BODY_MAX = (4 << 20) - 8192;
const quiet = { debug() {}, info() {}, warn() {}, error() {} };
const base = more => ({
  endpoints: config.endpoint, namespace: '', sslEnabled: true, logger: quiet, requestTimeout: 10000, // as Java's
  sessionCredentials: { accessKey: config.accessKey, accessSecret: config.secretKey }, ...more,
});
const sleep = ms => new Promise(done => setTimeout(done, ms));
let passed = 0, failed = 0;
const check = (name, complaint) => {
  if (complaint) failed++; else passed++;
  console.log(`${complaint ? 'not ok' : 'ok'} - node: ${name}${complaint ? ': ' + complaint : ''}`);
};

async function sendAll(topic, count, more = {}, first = 0) {
  const producer = new Producer(base({ topic, ...more }));
  await producer.startup();
  const ids = new Map();
  let next = first;
  await Promise.all(Array.from({ length: 32 }, async () => {
    while (next < first + count) {
      const i = next++;
      const receipt = await producer.send({ topic, body: corpus.body(i, BODY_MAX), tag: corpus.tag(i),
        keys: corpus.keys(i), properties: corpus.properties(i) });
      ids.set(receipt.messageId, i);
    }
  }));
  await producer.shutdown();
  return ids;
}

// A poll that ran out of time may have had messages: they come a second time, and rightly so. Each such poll excuses as many as it
// could have had; other errors excuse nothing.
let excuses = 0;
const excused = () => excuses > 0 && excuses-- > 0;
async function receive(consumer, invisible, limit = 32) {
  try {
    return await consumer.receive(limit, invisible);
  } catch (error) {
    if (/deadline|time.?out|timed out/i.test(`${error.name} ${error.message}`)) excuses += limit;
    console.log(`# node: receive: ${String(error.message).slice(0, 80)}`);
    return [];
  }
}

// Collects deliveries until `count` different ones came, or for 30 s nothing new.
class Collector {
  constructor(count) { this.count = count; this.seen = new Map(); this.trouble = []; this.last = Date.now(); }
  take(view) {
    const i = Number(view.properties.get('i'));
    const difference = corpus.difference(i, view, BODY_MAX);
    if (difference) this.trouble.push(difference);
    const isAgain = this.seen.has(i) || view.deliveryAttempt !== 1;
    if (isAgain && !excused()) this.trouble.push(`message ${i}: attempt ${view.deliveryAttempt}, came before: ${this.seen.has(i)}`);
    this.seen.set(i, view.messageId);
    this.last = Date.now();
  }
  get over() { return this.seen.size >= this.count || Date.now() - this.last > 30000; }
  verdict(ids) {
    if (ids.size !== this.count) this.trouble.push(`${this.count} sends have ${ids.size} ids`);
    for (const [id, i] of ids) if (this.seen.get(i) !== id) this.trouble.push(`message ${i} (${id}) did not come`);
    return this.trouble.length ? `${this.trouble.length} complaints, first: ${this.trouble.slice(0, 3).join('; ')}` : '';
  }
}

async function simple(topic, group, count, ids, more = {}) {
  const consumer = new SimpleConsumer(base({ consumerGroup: group, subscriptions: new Map([[topic, '*']]), awaitDuration: 3000, ...more }));
  await consumer.startup();
  const collector = new Collector(count);
  await Promise.all(Array.from({ length: 4 }, async () => { // one thread decodes: more only wait for it
    while (!collector.over) {
      const views = await receive(consumer, 20000);
      views.forEach(view => collector.take(view));
      await Promise.all(views.map(view => consumer.ack(view)));
    }
  }));
  await consumer.shutdown();
  return collector.verdict(ids);
}

async function push(topic, group, count, ids) {
  const collector = new Collector(count);
  const consumer = new PushConsumer(base({ consumerGroup: group, subscriptions: new Map([[topic, '*']]),
    messageListener: { async consume(view) { collector.take(view); return ConsumeResult.SUCCESS; } } }));
  await consumer.startup();
  while (!collector.over) await sleep(50);
  await consumer.shutdown();
  return collector.verdict(ids);
}

// What is not acknowledged comes back with the next attempt after its invisible time; the rest never.
async function redelivery(topic, group) {
  const ids = await sendAll(topic, 40, {}, 20); // none of megabytes: what is timed does not wait for one
  const consumer = new SimpleConsumer(base({ consumerGroup: group, subscriptions: new Map([[topic, '*']]), awaitDuration: 1000 }));
  await consumer.startup();
  const complaints = [], seen = new Map(), acked = new Set();
  const take = async until => {
    while (!until()) {
      const asked = Date.now(); // it is invisible from a later time on
      for (const view of await receive(consumer, 10000)) {
        const i = Number(view.properties.get('i')), before = seen.get(i), attempt = view.deliveryAttempt;
        if (acked.has(i)) complaints.push(`${i} was acknowledged and came again`);
        if (attempt !== (before ? before.attempt : 0) + 1 && !excused()) complaints.push(`${i}: attempt ${attempt} after ${before ? before.attempt : 'none'}`);
        if (before && Date.now() - before.asked < 9900) complaints.push(`${i} came back after ${Date.now() - before.asked} ms`);
        seen.set(i, { attempt, asked });
        if (i % 2 === 0 || before) { await consumer.ack(view); acked.add(i); }
      }
    }
  };
  const started = Date.now();
  await take(() => acked.size === ids.size || Date.now() - started > 90000);
  if (acked.size !== ids.size) complaints.push(`${seen.size} of ${ids.size} came, ${acked.size} as often as they should`);
  const ended = Date.now();
  await take(() => Date.now() - ended > 12000);
  await consumer.shutdown();
  return complaints.slice(0, 3).join('; ');
}

// 1 s instead of two minutes.
async function invisible(topic, group) {
  await sendAll(topic, 1);
  const consumer = new SimpleConsumer(base({ consumerGroup: group, subscriptions: new Map([[topic, '*']]), awaitDuration: 2000 }));
  await consumer.startup();
  const next = async () => {
    for (const started = Date.now(); Date.now() - started < 60000;) {
      const [view] = await receive(consumer, 120000, 1);
      if (view) return view;
    }
  };
  const first = await next(), at = Date.now();
  if (!first) return 'nothing came';
  await consumer.changeInvisibleDuration(first, 1000);
  const again = await next(), took = Date.now() - at;
  if (again) await consumer.ack(again);
  await consumer.shutdown();
  if (!again) return 'it did not come back';
  if (again.deliveryAttempt !== 2) return `attempt ${again.deliveryAttempt}`;
  return took < 950 ? `it came back after ${took} ms` : '';
}

// A listener that fails twice: again by the steps that this client is told for a group's ladder.
async function nack(topic, group) {
  await sendAll(topic, 1);
  const came = [];
  const consumer = new PushConsumer(base({ consumerGroup: group, subscriptions: new Map([[topic, '*']]),
    messageListener: { async consume(view) {
      came.push({ at: Date.now(), attempt: view.deliveryAttempt });
      return came.length < 3 ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
    } } }));
  await consumer.startup();
  for (const started = Date.now(); came.length < 3 && Date.now() - started < 100000;) await sleep(50);
  await consumer.shutdown();
  const gaps = came.slice(1).map((now, n) => now.at - came[n].at);
  const good = came.length === 3 && came.every((now, n) => now.attempt === n + 1) &&
    [10000, 20000].every((step, n) => gaps[n] > step - 100) && gaps[0] < 19900; // the first step is not the second
  return good ? '' : `attempts ${came.map(now => now.attempt)} after ${gaps} ms`;
}

// A group of two attempts: then the message is in %DLQ%group, whole, and no longer the group's.
async function dead(topic, group) {
  const ids = await sendAll(topic, 1);
  const subscribe = (from, as) => new SimpleConsumer(base({ consumerGroup: as, subscriptions: new Map([[from, '*']]), awaitDuration: 2000 }));
  const failing = subscribe(topic, group), letters = subscribe(`%DLQ%${group}`, `${group}-letters`);
  await failing.startup();
  const attempts = [];
  for (let until = Date.now() + 60000; Date.now() < until;) {
    for (const view of await receive(failing, 30000)) {
      attempts.push(view.deliveryAttempt);
      await failing.changeInvisibleDuration(view, 1000);
      if (attempts.length === 2) until = Date.now() + 5000; // would a third come, it were by then
    }
  }
  await failing.shutdown();
  await letters.startup();
  const got = [];
  for (const started = Date.now(); !got.length && Date.now() - started < 60000;) got.push(...await receive(letters, 30000));
  for (const view of got) await letters.ack(view);
  await letters.shutdown();
  const whole = got.length === 1 && ids.has(got[0].messageId) && got[0].deliveryAttempt === 1 && !corpus.difference(0, got[0], BODY_MAX);
  return whole && `${attempts}` === '1,2' ? '' : `attempts ${attempts}, ${got.length} letters`;
}

async function filtered(topic, group) {
  const ids = await sendAll(topic, 100);
  const consumer = new SimpleConsumer(base({ consumerGroup: group, subscriptions: new Map([[topic, 'red || blue']]), awaitDuration: 1000 }));
  await consumer.startup();
  const wanted = [...ids.values()].filter(i => ['red', 'blue'].includes(corpus.tag(i))).length;
  const got = [];
  for (let until = Date.now() + 60000; Date.now() < until;) {
    for (const view of await receive(consumer, 120000)) {
      got.push(view.tag);
      await consumer.ack(view);
      if (got.length === wanted) until = Date.now() + 3000; // would the others come, it were by then
    }
  }
  await consumer.shutdown();
  const wrong = got.filter(tag => tag !== 'red' && tag !== 'blue');
  return got.length === wanted && !wrong.length ? '' : `${got.length} of ${wanted}, ${wrong.length} with another tag`;
}

// Its error says only that the start failed; the answer's code is in its log.
async function refusal(options, wanted) {
  let said = '';
  const note = (...words) => { said += `${words.map(String).join(' ')}\n`; };
  const producer = new Producer({ ...options, logger: { ...quiet, warn: note, error: note } });
  const limit = sleep(60000).then(() => { throw new Error('no answer in 60 s'); });
  try {
    await Promise.race([producer.startup(), limit]);
    await producer.shutdown();
    return 'it started';
  } catch (error) {
    return wanted.test(said) ? '' : `another error: ${error.message} ${said.slice(0, 300)}`;
  }
}

async function main() {
  const topic = name => `e2e-node-${name}`;
  const clear = { sslEnabled: false };
  const ids = await sendAll(topic('all'), COUNT);
  const sets = {
    'exact set by simple consumers': () => simple(topic('all'), topic('simple'), COUNT, ids),
    'exact set by a push consumer': () => push(topic('all'), topic('push'), COUNT, ids),
    'exact set in clear text': async () => simple(topic('clear'), topic('clear'), 200, await sendAll(topic('clear'), 200, clear), clear),
  };
  const waits = {
    'tags filter': () => filtered(topic('tags'), topic('tags')),
    'unacknowledged comes again after its time, acknowledged never': () => redelivery(topic('again'), topic('again')),
    'a changed invisible time holds': () => invisible(topic('invisible'), topic('invisible')),
    'a nack comes again by the ladder\'s first two steps': () => nack(topic('nack'), topic('nack')),
    'after the last attempt it is a dead letter': () => dead(topic('dead'), topic('dead')),
  };
  const all = works => Promise.all(Object.entries(works).map(async ([name, work]) => check(name, await work().catch(error => `${error.stack}`))));
  await all(sets);
  console.log('# node: from now on it mostly waits');
  await all(waits);
  check('a wrong secret is refused', await refusal(base({ topic: topic('all'),
    sessionCredentials: { accessKey: config.accessKey, accessSecret: 'wrong' } }), /response-code=401\d\d/));
  check('an unknown topic is refused', await refusal(base({ topic: 'no-such-topic' }), /response-code=404\d\d/));
  console.log(`${passed} passed, ${failed} failed`);
  process.exit(failed ? 1 : 0);
}

main().catch(error => {
  console.log(`not ok - node: ${error.stack}`);
  console.log(`${passed} passed, ${failed + 1} failed`);
  process.exit(1);
});
