'use strict';
// Cases of test_quotas.py in which the threshold moves. E1 to E16 name the test vectors.
const { speed, sleep, secondOf, must, ask, until, Tenant, steadily } = require('./rig');
const { check, checkEqual, checkPaced, checkTime, changesOf, checkHistory, checkBelowThreshold } = require('./judge');

const SCALE_OUT_MS = 180000 / speed, WINDOW_MS = 600000 / speed;
const inSeconds = ms => Math.ceil(ms / 1000) * 1000; // the leader decides once a second
const scaleIns = capacity => changesOf(capacity).filter(one => one.reason.includes('scaled in'));

// Policy standard from the lossless threshold to the maximum. The load goes on: it holds the threshold for leaderDies().
async function climbs() {
  const tenant = await Tenant.create('climbs', '--mode cumulative --policy standard');
  const { lossless, current, maximum, state } = await tenant.capacity();
  checkEqual('E1: a new cumulative instance', [lossless, current, maximum, state], [50000, 50000, 300000, 'steady']);
  const load = await tenant.produce(steadily, 6250, 30);
  await sleep(10 * SCALE_OUT_MS);
  const topMs = changesOf(await tenant.reaches(300000)).at(-1).at;
  const isOverAtTop = one => one.second * 1000 > topMs && one.overSent > 0;
  const seconds = await until('a load above the maximum', () => tenant.usage(Date.now() - 1000), all => all.some(isOverAtTop));
  const capacity = await tenant.capacity(), { history } = capacity;
  const outs = history.flatMap((one, i) => (one.reason.includes('completed') ? [{ ...one, begun: history[i - 1] }] : []));
  const tookMs = outs.map(one => Date.parse(one.at) - Date.parse(one.begun.at));

  checkEqual('E2: one scale-out', [outs[0].from, outs[0].to], [50000, 75000]);
  checkEqual('E3: ten lead to 300,000', outs.length - scaleIns(capacity).length, 10 - (300000 - capacity.current) / 25000);
  check('E4: there is no eleventh', history.every(one => one.to <= 300000 && (one.from < 300000 || one.to < one.from)), history);
  checkHistory('E3', capacity, 25000);
  check('E16: each is announced, and takes its time', outs.every(one => one.begun.reason.includes('begun') && one.begun.to === one.to) &&
    tookMs.every(ms => ms >= SCALE_OUT_MS), history);
  checkTime('E16: and no longer', tookMs.every(ms => ms === inSeconds(SCALE_OUT_MS)), tookMs);
  checkBelowThreshold('E16', seconds, capacity, load.units);
  checkEqual('E16: the excess is refused, and nothing else fails', [load.refused > 0, load.errors], [true, []]);
  await leaderDies(tenant, load);
}

async function leaderDies(tenant, load) {
  const before = await tenant.reaches(300000), { leader } = await ask('cluster status');
  await must(`dev kill ${leader}`);
  await until('a second under the next leader', () => ask(`instance usage ${tenant.name}`), ({ seconds }) => seconds.length > 0);
  const after = await tenant.capacity(), seconds = await tenant.usage(Date.now() - 1000);
  await load.stop();
  checkEqual(`the history outlives ${leader}, which led`, JSON.stringify(after.history.slice(0, before.history.length)) === JSON.stringify(before.history), true);
  checkHistory('under the next leader', after, 25000);
  checkPaced('so does the threshold', seconds.every(one => one.sent + one.overSent > 150000), after.current === 300000, after);
  check('and it still holds', seconds.every(one => one.sent <= 150000 + load.units), seconds);
}

// A reserved instance whose load has raised it to `threshold`, under policy standard from then on.
async function raised(name, reserved, threshold) {
  const tenant = await Tenant.create(name, `--mode reserved --reserved ${reserved} --max-tps ${threshold}`);
  const load = await tenant.produce(steadily, threshold / 20, 15);
  await tenant.reaches(threshold);
  await tenant.update('--policy standard');
  await tenant.reaches(threshold);
  return { tenant, load };
}

async function reservationChanges() {
  const { tenant, load } = await raised('changes', 10000, 60000);
  const change = async (name, flags, lossless, from, to) => {
    await tenant.update(flags);
    const capacity = await tenant.capacity(), last = changesOf(capacity).findLast(one => one.reason.includes('operator'));
    // A machine that stood still for a window has scaled in meanwhile: then the rule is judged from there.
    const wanted = last.from === from ? to : Math.max(last.from, lossless);
    checkEqual(`${name}: ${flags} at ${last.from} gives ${wanted}`, [capacity.lossless, last.to], [lossless, wanted]);
  };
  await change('E10', '--reserved 15000', 45000, 60000, 60000);
  await tenant.update('--reserved 10000');
  await change('E11', '--reserved 30000 --max-tps 90000', 90000, 60000, 90000);
  await change('E12', '--reserved 10000', 30000, 90000, 90000);
  checkEqual('E10 to E12: no send fails but by the quota', (await load.stop()).errors, []);
}

async function falls(name, threshold) {
  const { tenant, load } = await raised(name.toLowerCase(), 5000, threshold);
  await load.stop();
  await sleep(2 * inSeconds(WINDOW_MS));
  const isLate = one => one.at > load.stoppedMs, count = threshold === 20000 ? 1 : 2;
  await until('a scale-in', () => tenant.capacity(), now => now.current === 15000 || scaleIns(now).filter(isLate).length >= count);
  if (count === 1) await tenant.usage(scaleIns(await tenant.capacity()).at(-1).at + WINDOW_MS); // a further window has passed
  const capacity = await tenant.capacity(), ins = scaleIns(capacity), first = ins.findLast(one => one.from === threshold);
  checkEqual(`${name}: idle at ${threshold}, it falls one step`, first.to, threshold - 5000);
  checkHistory(name, capacity, 5000);
  const idleMs = first.at - secondOf(load.stoppedMs) * 1000;
  checkTime(`${name}: after one window`, idleMs >= WINDOW_MS && idleMs <= inSeconds(WINDOW_MS) + 1000, idleMs);
  if (count === 1) checkEqual(`${name}: and never below the lossless threshold`, [capacity.current, capacity.state], [15000, 'steady']);
  else check(`${name}: and the next a window later`, ins.at(-1).at - ins.at(-2).at >= WINDOW_MS, ins);
}

// 60,000 sends a second need 120,000, though nobody receives.
async function producersAlone() {
  const tenant = await Tenant.create('alone', '--mode cumulative');
  const load = await tenant.produce(steadily, 2000, 30);
  await until('the way up', () => tenant.usage(Date.now() - 1000), all => all.some(one => one.sent >= 56000 && one.throttledSent === 0));
  await load.stop();
  const capacity = await tenant.reaches(50000), seconds = await tenant.usage(load.endedMs);
  const top = changesOf(capacity).find(one => one.to >= 125000), refusing = seconds.filter(one => one.throttledSent > 0).length;
  check('instant: producers alone find their way up, and it comes back down', top !== undefined && load.errors.length === 0, [load.errors, capacity]);
  checkHistory('instant', capacity, 25000);
  checkBelowThreshold('instant', seconds, capacity, load.units);
  checkTime('instant: they are throttled in four seconds at most', refusing <= 4, refusing);
}

module.exports = { climbs, reservationChanges, falls, producersAlone };
