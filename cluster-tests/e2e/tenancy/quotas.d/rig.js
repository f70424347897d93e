'use strict';
// The instances and loads of the tests of quotas and autoscaling. The official Node client makes one attempt for each send, so that
// client and server count the same, and no refusal is hidden by a retry.
const { execFile } = require('child_process');
const fs = require('fs');
const path = require('path');
const [root, dir, form, speed, part, ...words] = process.argv.slice(2);
const cluster = JSON.parse(fs.readFileSync(`${dir}/client.json`, 'utf8'));
process.env.GRPC_DEFAULT_SSL_ROOTS_FILE_PATH = path.resolve(dir, cluster.ca);
const { Producer, SimpleConsumer } = require('rocketmq-client-nodejs');

const UNIT_BYTES = 16;
const THROTTLED = 42900;
const PATIENCE_MS = 120000; // for what must come, on any machine
const REPORT_LATE_MS = 15000; // a node's report may still add to a second so long after it
const IN_FLIGHT_MAX = 500;
const sleep = ms => new Promise(done => setTimeout(done, Math.max(ms, 0)));
const secondOf = ms => Math.floor(ms / 1000);

const children = new Set();
process.on('exit', () => children.forEach(child => child.kill()));
const run = (program, args, options = {}) => new Promise(done => {
  const child = execFile(program, args.map(String), { timeout: 2 * PATIENCE_MS, maxBuffer: 1 << 26, ...options }, (error, out, err) => {
    children.delete(child);
    done({ code: error ? error.code ?? error.signal : 0, out, err });
  });
  children.add(child);
});
const tidectl = line => run(`${root}/build/bin/tidectl`, [...line.split(' ').filter(Boolean), '--dir', dir, '--timeout', '60s']);
async function must(line) {
  const { code, out, err } = await tidectl(line);
  if (code !== 0) throw new Error(`tidectl ${line}: exit ${code}: ${err}`);
  return out;
}
const ask = async line => JSON.parse(await must(`${line} -o json`));

// Asks until `holds` likes the answer.
async function until(what, look, holds) {
  for (const begun = Date.now(); ; await sleep(500)) {
    const found = await look();
    if (holds(found)) return found;
    if (Date.now() - begun > PATIENCE_MS) throw new Error(`${what} did not come: ${JSON.stringify(found).slice(0, 600)}`);
  }
}

class Load {
  stopped = false;
  passed = 0; // units that were acknowledged or received
  refused = 0;
  refusal = '';
  errors = []; // all but refusals
  lateMs = new Map(); // second: the longest that a request of it was late or waited for its answer

  constructor(units, perSecond) {
    Object.assign(this, { units, perSecond, tps: units * perSecond, begunMs: Date.now() });
  }

  waited(sinceMs) {
    const now = Date.now();
    for (let second = secondOf(sinceMs); second <= secondOf(now); second++) this.lateMs.set(second, Math.max(this.lateMs.get(second) ?? 0, now - sinceMs));
  }

  async stop() {
    this.stopped = true;
    this.stoppedMs ??= Date.now();
    await this.work;
    this.endedMs ??= Date.now();
    return this;
  }

  async lasts(seconds) {
    await sleep((secondOf(this.begunMs) + 1 + seconds) * 1000 + 20 - Date.now()); // so many whole ones
    return this.stop();
  }
}

// An instance with a user and a topic of its name.
class Tenant {
  static async create(name, flags, topicFlags = '') {
    const tenant = Object.assign(new Tenant(), { name });
    const { shards } = await ask(`instance create ${name} ${flags}`);
    [{ secretKey: tenant.secretKey }] = await Promise.all([ask(`user create ${name} --instance ${name}`),
      must(`topic create ${name} --instance ${name} --queues ${shards} ${topicFlags}`)]);
    tenant.keys = [cluster.endpoint, name, tenant.secretKey];
    tenant.file = `${dir}/${name}.client.json`;
    fs.writeFileSync(tenant.file, JSON.stringify({ ...cluster, accessKey: name, secretKey: tenant.secretKey }), { mode: 0o600 });
    await until(`the shards of ${name}`, () => ask('shard list'), all => all.filter(s => s.shard.startsWith(`${name}-s`) && s.state === 'serving').length === shards);
    return tenant;
  }

  capacity() { return ask(`instance capacity ${this.name}`); }
  update(flags) { return must(`instance update ${this.name} ${flags}`); }
  reaches(threshold) { return until(`threshold ${threshold} of ${this.name}`, () => this.capacity(), now => now.current === threshold); }

  // Its seconds as the server counted them, once those up to `ms` are complete. They are kept for whoever looks into a failure.
  // The leader shows a second before a late node has reported it, so it waits for what the stopped `loads` have counted.
  async usage(ms, ...loads) {
    const units = loads.reduce((all, load) => all + load.passed + load.refused, 0);
    const isReported = seconds => seconds.reduce((all, one) => all + one.sent + one.throttledSent + one.received, 0) >= units;
    await sleep((secondOf(ms) + 1) * 1000 + 300 - Date.now());
    const usage = await until('usage', () => ask(`instance usage ${this.name}`),
      ({ seconds }) => Date.parse(seconds.at(-1)?.at) >= secondOf(ms) * 1000 && (isReported(seconds) || Date.now() > ms + REPORT_LATE_MS));
    fs.writeFileSync(`${dir}/${this.name}.usage.json`, JSON.stringify(usage));
    return usage.seconds.map(one => ({ ...one, second: secondOf(Date.parse(one.at)) }));
  }

  async start(Kind, more) {
    const quiet = { debug() {}, info() {}, warn() {}, error() {} };
    const client = new Kind({
      endpoints: cluster.endpoint, namespace: '', sslEnabled: true, logger: quiet, requestTimeout: 30000,
      sessionCredentials: { accessKey: this.name, accessSecret: this.secretKey }, ...more,
    });
    await client.startup();
    return client;
  }

  // `pace(load, send)` sends until the load is stopped. Bodies end one byte into their last unit.
  async produce(pace, units, perSecond, topic = this.name) {
    const producer = await this.start(Producer, { topic, maxAttempts: 1 });
    const load = new Load(units, perSecond), body = Buffer.alloc((units - 1) * UNIT_BYTES + 1, 'q');
    load.work = pace(load, async (dueMs = Date.now()) => {
      try {
        await producer.send({ topic, body });
        load.passed += units;
      } catch (error) {
        if (error.code !== THROTTLED) load.errors.push(String(error).slice(0, 200));
        else Object.assign(load, { refused: load.refused + units, refusal: `${error.name}: ${error.message}` });
      }
      load.waited(dueMs);
    });
    return load;
  }

  // Takes all it gets, by `lanes` requests at a time.
  async consume(group, units, lanes = 4) {
    const consumer = await this.start(SimpleConsumer, { consumerGroup: group, subscriptions: new Map([[this.name, '*']]), awaitDuration: 1000 });
    const load = new Load(units, 0);
    const fail = error => { load.errors.push(String(error).slice(0, 200)); return sleep(100).then(() => []); };
    load.work = Promise.all(Array.from({ length: lanes }, async () => {
      while (!load.stopped) {
        const views = await consumer.receive(16, 300000).catch(fail);
        load.passed += views.length * units;
        await Promise.all(views.map(view => consumer.ack(view).catch(fail)));
      }
    }));
    return load;
  }
}

// By the clock, whatever the answers are.
async function steadily(load, send) {
  const flying = new Set();
  for (let n = 0; !load.stopped; n++) {
    const dueMs = load.begunMs + n * 1000 / load.perSecond;
    if (dueMs > Date.now()) await sleep(dueMs - Date.now());
    if (flying.size >= IN_FLIGHT_MAX) await Promise.race(flying);
    const one = send(dueMs).then(() => flying.delete(one));
    flying.add(one);
  }
  await Promise.all(flying);
}

// A send comes a second after the answer to the one before it in its lane, so no second at the server holds more than one of each
// lane, however late anybody is.
const spread = (load, send) => Promise.all(Array.from({ length: load.perSecond }, async (_, lane) => {
  for (await sleep(lane * 1000 / load.perSecond); !load.stopped; await sleep(1002)) await send();
}));

async function inBursts(load, send) {
  for (; !load.stopped; await sleep(1002)) await Promise.all(Array.from({ length: load.perSecond }, () => send()));
}

module.exports = {
  root, dir, form, part, partArguments: words.map(word => JSON.parse(word)), speed: Number(speed), UNIT_BYTES, THROTTLED,
  sleep, secondOf, run, tidectl, must, ask, until, Tenant, steadily, spread, inBursts,
};
