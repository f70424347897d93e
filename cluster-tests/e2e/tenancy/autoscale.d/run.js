'use strict';
// Runs one case of test_autoscale.py or test_autoscale_timed.py. The arguments are those of quotas.d/run.js.
const fs = require('fs');
const {get} = require('http');
const {text} = require('stream/consumers');
const {dir, part, partArguments, sleep, must, ask, until, Tenant, steadily} = require('../quotas.d/rig');

const check = (what, holds, found = '') => console.log(holds ? `ok - autoscale: ${what}` : `not ok - autoscale: ${what}: ${JSON.stringify(found)}`);
const named = (nodes, state) => nodes.filter(node => node.state === state).map(node => node.name).join();
const nodesAre = (what, holds) => until(what, () => ask('compute list'), holds);
const ALL = 'compute-1,compute-2,compute-3';
const allOwn = () => nodesAre('three owners', nodes => named(nodes, 'serving') === ALL && nodes.every(node => node.shards > 0));
const oneIsLeft = () => nodesAre('one node', nodes => nodes.every(node => node.state === (node.name === 'compute-1' ? 'serving' : 'stopped')));
const pids = async () => (await ask('dev status')).nodes.filter(node => node.role === 'compute').map(node => node.pid).join();
const places = async () => new Map((await ask('shard list')).flatMap(s => s.segments.map(g => [`${s.id}/${g.epoch}/${g.seq}`, g.replicas.join()])));

async function tide() {
  const shop = await Tenant.create('shop', '--mode cumulative');
  const low = await shop.produce(steadily, 25, 20), reading = await shop.consume('g', 0);
  await sleep(2000);
  const before = await places();
  check('1,000 TPS need one node', (await ask('compute list')).length === 1);

  const high = await shop.produce(steadily, 225, 20);
  await allOwn();
  const {history, ...now} = await ask('compute capacity');
  check('ten times as much needs three, and the history says why', now.wanted === 3 && /TPS need/.test(history.at(-1).reason), history);
  await Promise.all(['compute-2', 'compute-3'].map(firstAcknowledged));
  const at = ({address}) => Object.assign(Object.create(shop), {start: (Kind, more) => shop.start(Kind, {...more, endpoints: address})});
  const direct = await Promise.all((await ask('compute list')).slice(1).map(node => at(node).produce(steadily, 1, 20)));
  const late = await shop.produce(steadily, 1, 20), started = await pids(); // it keeps the route of the high tide for ever
  await high.stop();
  await nodesAre('scale-in', nodes => named(nodes, 'relaying') === 'compute-2,compute-3' && nodes[0].shards === 20);
  await sleep(3500);
  check('surplus nodes forward while clients use them', await pids() === started, await pids());
  const again = await shop.produce(steadily, 225, 20);
  await allOwn();
  check('and are taken back without a start', await pids() === started, await pids());

  await Promise.all([again, ...direct].map(load => load.stop()));
  await oneIsLeft();
  await sleep(1000);
  const loads = await Promise.all([low, high, late, again, reading, ...direct].map(load => load.stop()));
  check('no error and no refusal', loads.every(load => load.errors.length + load.refused === 0), loads.map(load => [load.errors[0], load.refused]));
  const after = await places(), status = await ask('cluster status');
  check('no stored byte moved', status.storageBytesMoved === 0 && [...before].every(([key, nodes]) => (after.get(key) ?? nodes) === nodes), status);
  check('at low tide two processes have ended', /^\d+,0,0$/.test(await pids()), await pids());
}

// Producers alone: 3,600 units a second need a threshold of 7,200.
async function stopped(name, flags, units, by, threshold) {
  const tenant = await Tenant.create(name, `--mode reserved ${flags}`), load = await tenant.produce(steadily, units, 20);
  const now = await until(`${name} stopped`, () => tenant.capacity(), found => found.stoppedBy === by && found.current >= threshold);
  check(`a scale-out that ${by} stops says so, at what the nodes carry`,
    now.current === threshold && now.state === 'scaling-out' && now.history.some(one => one.reason.includes(by)), now);
  await until('its sentence', () => load.refusal, text => /waits for compute nodes/.test(text));
  return {tenant, load};
}

async function provisionerDies() {
  const {provisioner} = await ask('dev status');
  process.kill(provisioner, 'SIGSTOP');
  const late = await stopped('late', '--reserved 1000', 180, 'provisioner', 4000);
  process.kill(provisioner, 'SIGKILL');
  const now = await until('the threshold', () => late.tenant.capacity(), found => found.current >= 8000 && found.nodes >= 2);
  check(
    'a provisioner that died is started again, and the threshold rises with the nodes', late.load.errors.length === 0, [now, late.load.errors[0]]);
}

async function dedicated() {
  const bank = await Tenant.create('bank', '--mode dedicated --reserved 1000'), load = await bank.produce(steadily, 1, 20);
  const {own} = await until('a node of its own', async () => ({
    own: (await ask('compute list')).filter(node => node.dedicatedTo === 'bank').map(node => node.name),
    shards: await ask('shard list'),
  }),
    ({own, shards}) => own.length === 1 && shards.every(s => s.owner && (s.owner === own[0]) === s.shard.startsWith('bank-s')));
  await load.stop();
  check('a dedicated instance is alone on a node of its own', own[0] !== 'compute-1' && load.errors.length === 0, [own, load.errors[0]]);
  await oneIsLeft();
  check('asleep it has no process', (await ask('instance show bank')).state === 'asleep' && /^\d+(,0)+$/.test(await pids()), await pids());
  const woken = await bank.produce(steadily, 1, 20);
  await nodesAre('its node again', nodes => nodes.some(node => node.dedicatedTo === 'bank' && node.shards === 4));
  await woken.stop();
  check('the shared node serves it until its own is back', woken.passed > 0 && woken.errors.length === 0, woken.errors[0]);
  await must('instance delete bank --yes');
  await until('its node to go', () => ask('compute capacity'), now => now.wanted === 1 && now.nodes === 1);
}

// Until the node has admitted a send to a shard of its own, and all sends that were under way then are acknowledged.
const flying = new Set();
const watched = (load, send) => steadily(load, dueMs => {
  const one = send(dueMs).then(() => flying.delete(one));
  flying.add(one);
  return one;
});
const metricsAt = address => new Promise(done => get(`http://${address}/metrics`, answer => done(text(answer))).on('error', () => done(''))).catch(() => '');
async function firstAcknowledged(name) {
  for (const begun = Date.now(); Date.now() - begun < 60000; await sleep(10)) {
    const http = JSON.parse(fs.readFileSync(`${dir}/cluster.json`)).nodes.find(node => node.name === name && node.pid > 0)?.http;
    const metrics = http ? await metricsAt(http) : '';
    if (/^tidemq_compute_units_sent_total [1-9]/m.test(metrics)) return Promise.all(flying).then(() => Date.now());
  }
  throw new Error(`${name} has admitted nothing`);
}

async function timed(trials) {
  const shop = await Tenant.create('shop', '--mode cumulative'), times = [], loads = [];
  for (let trial = 0; trial < trials; trial++) {
    const these = [await shop.produce(watched, 5, 100), await shop.consume('g', 0)];
    await sleep(1000);
    these.push(await shop.produce(watched, 45, 100));
    const acknowledged = await firstAcknowledged('compute-2'), {history} = await ask('compute capacity');
    times.push(acknowledged - Date.parse(history.findLast(one => one.from === 1).at));
    await these[2].stop();
    await nodesAre('scale-in', nodes => named(nodes, 'serving') === 'compute-1');
    loads.push(...await Promise.all(these.map(load => load.stop())));
    await oneIsLeft();
  }
  const median = times.toSorted((a, b) => a - b)[trials >> 1];
  console.log(`# from the decision to the first acknowledgement: median ${median} ms, of ${times.join(' ')}`);
  check('no error and no refusal', loads.every(load => load.errors.length + load.refused === 0), loads.flatMap(load => load.errors)[0]);
  check('no stored byte moved', (await ask('cluster status')).storageBytesMoved === 0);
  if (median > 300) console.log(`goal missed - ${median} ms to the first acknowledgement, at most 300`);
}

// The clients' timers would keep the process alive.
({tide, stopped, provisionerDies, dedicated, timed})[part](...partArguments).then(() => process.exit(0));
