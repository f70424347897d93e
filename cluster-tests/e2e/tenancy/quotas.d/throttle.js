'use strict';
// Cases of test_quotas.py in which the threshold stands still. T1 to T11 name the test vectors, with the same units in fewer messages.
const fs = require('fs');
const { root, dir, form, UNIT_BYTES, THROTTLED, sleep, secondOf, run, tidectl, must, ask, until, Tenant, steadily, spread, inBursts } = require('./rig');
const { sum, check, checkEqual, checkPaced, during, isPaced, lateUnits, checkAtMost, checkAtLeast, checkThrottled, checkSlowed } = require('./judge');

const SECONDS = form === 'full' ? 20 : 4;
const MESSAGES = form === 'full' ? 100 : 50; // that fill a second's quota
const clients = `${root}/build/clients`;
const java = (folder, main, args, options) => run('java', ['-Xmx256m', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', `-Drocketmq.log.root=${dir}`, '-cp',
  `${clients}/${folder}/classes:${fs.readFileSync(`${clients}/${folder}/classpath.txt`, 'utf8').trim()}`, main, ...args], options);
// Which quota, its limit, and when to try again.
const isSentence = (text, which, limit) => text.includes(which) && new RegExp(`\\b${limit}\\b`).test(text.replace(/(\d),(\d)/g, '$1$2')) && /\d+ ms/.test(text);
const isRefusal = (text, which, limit) => text.startsWith('TooManyRequestsException') && text.includes(`=${THROTTLED}]`) && isSentence(text, which, limit);

// Two of these messages do not fit one second.
async function refusals() {
  const tenant = await Tenant.create('refusals', '--mode cumulative --max-tps 1554'), bodyBytes = 700 * UNIT_BYTES;
  const { out, err } = await java('quota-java', 'Refused', [...tenant.keys, tenant.name, bodyBytes]);
  const said = out.trim().split('\n').at(-1);
  check('the Java client is told 42900 and why', isRefusal(said, 'instance', 777), out + err);
  console.log(`# ${said}`);
  const sent = await tidectl(`message send ${tenant.name} --client ${tenant.file} --count 20 --size ${bodyBytes}`);
  check('tidectl ends with 7 and says why', sent.code === 7 && isSentence(sent.err, 'instance', 777), sent);
  const stored = Number(/^sent (\d+),/.exec(sent.out)[1]);
  check('... and how many were stored all the same', sent.err.includes(`${stored} of the 20 messages were stored`) === stored > 0, sent);
}

async function halfAsMuchAgain() {
  const tenant = await Tenant.create('above', '--mode dedicated --reserved 20000');
  const load = await (await tenant.produce(steadily, 150, 150)).lasts(SECONDS);
  checkThrottled('1.5 x the quota', await tenant.usage(load.endedMs, load), load, 15000);
  checkPaced('the Node client is told 42900 and why', load.refused > 0, isRefusal(load.refusal, 'instance', 15000), load.refusal);
  checkEqual('a dedicated instance does not scale out', (await tenant.capacity()).history.map(one => one.to), [30000]);
}

async function nothingIsLent() {
  const tenant = await Tenant.create('t11', '--mode cumulative --max-tps 50000');
  const load =
            await (await tenant.produce(steadily, 25000 / MESSAGES, 1.2 * MESSAGES)).lasts(SECONDS),
        seconds = await tenant.usage(load.endedMs, load);
  checkThrottled('T11, 30,000 offered', seconds, load, 25000);
  const paced = during(seconds, load).filter(one => isPaced(seconds, load, one));
  const isRest = one => Math.abs(one.overSent - 5000) <= 0.02 * 25000 + Math.max(0.01 * load.tps, load.units) + lateUnits(load, one); // of the quota, and of the pace
  checkPaced('T11: 5,000 are throttled', paced.length > 0, paced.length > 0 && paced.every(isRest), during(seconds, load).map(one => one.overSent));
}

// Two groups want twice what is sent.
async function ratio(name, flags, sendTps, receiveTps) {
  const tenant = await Tenant.create(name.toLowerCase(), `--mode cumulative --max-tps 1000 ${flags}`), units = sendTps / MESSAGES;
  const capacity = await tenant.capacity();
  checkEqual(`${name}: the parts of 1,000`, [capacity.sendTps, capacity.receiveTps], [sendTps, receiveTps]);
  const consumers = await Promise.all(['one', 'two'].map(group => tenant.consume(group, units)));
  const load = await (await tenant.produce(steadily, units, 1.5 * MESSAGES)).lasts(SECONDS);
  await Promise.all(consumers.map(one => one.stop()));
  const seconds = await tenant.usage(Date.now(), load, ...consumers);
  checkThrottled(name, seconds, load, sendTps);
  checkSlowed(name, seconds, consumers, load, receiveTps);
}

// 20,000 of 25,000 sends a second. With a consumer that is T1: 40,000 TPS.
async function fourFifths(name, hasConsumer) {
  const pace = { spread, inBursts }[name];
  const tenant = await Tenant.create(pace.name.toLowerCase(), '--mode cumulative --max-tps 50000');
  const consumer = hasConsumer && await tenant.consume('all', 1000);
  const load = await (await tenant.produce(pace, 1000, 20)).lasts(SECONDS);
  if (consumer) {
    await until('each message', () => consumer.passed, units => units >= load.passed);
    await consumer.stop();
  }
  const seconds = await tenant.usage(Date.now(), load, ...(consumer ? [ consumer ] : [])),
        most = Math.max(...seconds.map(one => one.sent));
  checkEqual(`80 % ${name}: no refusal and no error`, [load.refusal, sum(seconds, 'throttledSent'), load.errors], ['', 0, []]);
  checkEqual(`80 % ${name}: each unit is counted`, sum(seconds, 'sent'), load.passed);
  checkPaced(`80 % ${name}: so much was offered (${most})`, most >= 19000, most >= 19000 && most <= 20000, most);
  if (consumer) checkEqual('T1: what goes in and out counts twice', [sum(seconds, 'sent') + sum(seconds, 'received'), consumer.errors], [2 * load.passed, []]);
}

// Caps hold in an instance without a quota, and are not its need.
async function caps() {
  const tenant = await Tenant.create('caps', '', '--max-send-tps 6000');
  await must('group create slow --instance caps --max-receive-tps 3000');
  const units = 6000 / MESSAGES, consumer = await tenant.consume('slow', units);
  const load = await (await tenant.produce(steadily, units, 1.5 * MESSAGES)).lasts(SECONDS);
  await consumer.stop();
  const seconds = await tenant.usage(Date.now(), load, consumer);
  checkThrottled("a topic's cap", seconds, load, 6000);
  checkPaced("a topic's cap: the refusal names it", load.refused > 0, isRefusal(load.refusal, 'topic', 6000), load.refusal);
  checkSlowed("a group's cap", seconds, [consumer], load, 3000);
  checkEqual('caps are no reason to scale out', [sum(seconds, 'overSent'), sum(seconds, 'overReceived')], [0, 0]);
  await must('topic create free --instance caps');
  const free = await (await tenant.produce(inBursts, 1000, 10, 'free')).lasts(0);
  checkEqual('another topic has none', [free.passed >= 10000, free.refused, free.errors], [true, 0, []]);
}

// One quota over all compute nodes. Behind an access point the client goes on offering all of it when another node dies.
async function nodes() {
  const count = (await ask('cluster status')).nodes.filter(one => one.role === 'compute').length;
  const flags = '--mode cumulative --max-tps 30000 --shards 16', name = `${count} compute node${count > 1 ? 's' : ''}`;
  const direct = await Tenant.create('direct', flags);
  await until(`a shard on each of ${name}`, () => direct.capacity(), now => now.nodes === count);
  const whole = await (await direct.produce(steadily, 75, 300)).lasts(SECONDS);
  checkThrottled(name, await direct.usage(whole.endedMs, whole), whole, 15000);
  if (count === 1) return;

  const tenant = await Tenant.create('killed', `${flags} --route access-point`);
  await until(`a shard on each of ${name}`, () => tenant.capacity(), now => now.nodes === count);
  const load = await tenant.produce(steadily, 75, 300);
  await sleep(5000 - Date.now() % 1000 - 100); // shortly before a second ends: 2 s later one begins
  const killedMs = Date.now();
  await must(`dev kill compute-${count}`);
  await load.lasts(SECONDS);
  const seconds = await tenant.usage(load.endedMs), isFailover = one => one.second >= secondOf(killedMs) && one.second * 1000 < killedMs + 2000;
  checkAtMost(`${name}, one killed`, seconds.filter(one => !isFailover(one)), 'sent', 15000, load.units);
  checkAtLeast(`${name}, from 2 s after the kill`, seconds, during(seconds, load).filter(one => one.second * 1000 >= killedMs + 2000), load, 'sent', 15000);
  checkAtMost(`${name}, meanwhile with the dead one's share`, seconds.filter(isFailover), 'sent', 15000 + 15000 / count, load.units);
  checkEqual(`${name}: the others have its shards`, (await tenant.capacity()).nodes, count - 1);
  console.log(`# ${load.errors.length} sends failed otherwise than by the quota${load.errors.length ? `: ${load.errors[0]}` : ''}`);
}

// The load programs of cluster-tests/e2e/clients/test_send_receive.py. Each of their producers pauses 200 ms after a send:
// five a second at most, which is 80 % of the quota.
// They retry by themselves, so it is the server that says whether one was refused.
async function officialClient(language, producers) {
  const quota = producers * 5 / 0.8, tenant = await Tenant.create(language, `--mode cumulative --max-tps ${2 * quota}`);
  const history = `${dir}/${language}.jsonl`, stop = `${dir}/${language}.stop`, args = [language, language, history, stop];
  const options = { cwd: `${clients}/${language}`, env: { ...process.env, TIDE_LOAD_PAUSE_MS: '200', SSL_CERT_FILE: `${dir}/ca.pem` } };
  const running = {
    java: () => java('java', 'Load', [...tenant.keys, ...args], options),
    python: () => run('venv/bin/python', ['load.py', tenant.file, ...args], options),
    node: () => run('node', ['load.js', tenant.file, ...args], options),
  }[language]?.() ?? run('./load', [...tenant.keys, ...args], options);
  await until(`the load of ${language}`, () => tenant.usage(Date.now()), all => all.filter(one => one.sent > 0).length >= SECONDS);
  fs.writeFileSync(stop, '');
  const { code, err } = await running, seconds = await tenant.usage(Date.now()), most = Math.max(...seconds.map(one => one.sent));
  const events = fs.readFileSync(history, 'utf8').trim().split('\n').map(line => JSON.parse(line));
  const failures = events.filter(one => ['uncertain', 'receive-error', 'client-error'].includes(one.t));
  checkEqual(`${language} at 80 %: no refusal and no error`, [sum(seconds, 'throttledSent'), failures, code && err], [0, [], 0]);
  checkPaced(`${language} at 80 %: so much was offered (${most} of ${quota})`, most >= 0.75 * quota, most >= 0.75 * quota && most <= 0.8 * quota, most);
}

module.exports = { refusals, halfAsMuchAgain, nothingIsLent, ratio, fourFifths, caps, nodes, officialClient };
