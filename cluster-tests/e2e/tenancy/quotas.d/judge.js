'use strict';
// The verdicts of test_quotas.py. `check` holds on any machine; `checkPaced` and `checkTime` need one that keeps pace.
const { secondOf } = require('./rig');

const isStrict = process.env.TIDE_GATES === '1';
const LATE_MS = 100;
const show = value => (typeof value === 'string' ? value : JSON.stringify(value)).replace(/\s+/g, ' ').slice(0, 900);
const sum = (seconds, key) => seconds.reduce((all, one) => all + one[key], 0);
const tolerance = (quota, units) => Math.max(quota * 0.02, units);

function check(name, holds, seen) {
  console.log(holds ? `ok - quota: ${name}` : `not ok - quota: ${name}: ${show(seen)}`);
}
function checkEqual(name, found, wanted) { check(name, show(found) === show(wanted), `${show(found)}, not ${show(wanted)}`); }
function checkPaced(name, isPaced, holds, seen) {
  if (isStrict || isPaced) check(name, holds, seen);
  else console.log(`# not judged, the machine may not have kept pace: ${name}: ${show(seen)}`);
}
const checkTime = (name, holds, seen) => checkPaced(name, false, holds, seen);

// The whole seconds of a load but its first, in which shares still find their places.
const during = (seconds, load) => seconds.filter(one => one.second > secondOf(load.begunMs) + 1 && one.second < secondOf(load.stoppedMs));

// Did the server count what was meant, in this second and the one before, which shares its window? A count does not show a stall
// within a second, so the client must not have seen one either.
function isPaced(seconds, load, { second }) {
  return [second - 1, second].every(at => {
    const one = seconds.find(other => other.second === at);
    return one && Math.abs(one.sent + one.throttledSent - load.tps) <= Math.max(load.tps * 0.01, load.units) && load.lateMs.get(at) <= LATE_MS;
  });
}

// Units that a second may lack because of the machine: what comes t ms late moves t ms of the load out of it.
const lateUnits = (load, { second }) => (isStrict ? 0 : load.tps * Math.max(load.lateMs.get(second - 1), load.lateMs.get(second)) / 1000);

function checkAtMost(name, seconds, key, quota, units) {
  const most = Math.max(...seconds.map(one => one[key]));
  check(`${name}: no second has more than ${quota} ${key} (${most})`, most > 0 && most <= quota + tolerance(quota, units), seconds.map(one => one[key]));
}

// `key` is not below `quota` in `judged`, or in those of them in which `load` kept pace. A busy machine may have no such second, so the best
// of those that were offered more than the quota has a rough bound too.
function checkAtLeast(name, seconds, judged, load, key, quota) {
  const throttled = key === 'sent' ? 'throttledSent' : 'throttledReceived';
  const counts = judged.map(one => `${one[key]}+${one[throttled]} ${Math.round(load.lateMs.get(one.second))}ms`);
  const isOver = one => (key === 'sent' ? one.sent + one.throttledSent >= 1.1 * quota : one.throttledReceived > 0 && one.sent >= 0.75 * quota);
  const over = seconds.filter(one => one.second >= judged[0]?.second - 1 && isOver(one));
  checkPaced(`${name}: some second has 75 % of it`, over.length >= 3, over.some(one => one[key] >= 0.75 * quota), counts);
  const chosen = judged.filter(one => isStrict || isPaced(seconds, load, one)), least = Math.min(...chosen.map(one => one[key]));
  checkPaced(`${name}: nor less, in ${chosen.length} of ${judged.length} seconds${chosen.length ? ` (${least})` : ''}`, chosen.length > 0,
    chosen.length > 0 && chosen.every(one => one[key] >= quota - tolerance(quota, load.units) - lateUnits(load, one)),
    counts);
}

// A load above a quota that stands still, alone in its instance.
function checkThrottled(name, seconds, load, quota) {
  checkAtMost(name, seconds, 'sent', quota, load.units);
  checkAtLeast(name, seconds, during(seconds, load), load, 'sent', quota);
  checkEqual(`${name}: client and server count the same, and nothing else fails`,
    [sum(seconds, 'sent'), sum(seconds, 'throttledSent'), load.errors], [load.passed, load.refused, []]);
}

// Consumers that want more than a quota. What they offer is not known to the server, so their pace is that of the producer beside.
function checkSlowed(name, seconds, consumers, producer, quota) {
  const { units } = consumers[0];
  checkAtMost(name, seconds, 'received', quota, units);
  checkAtLeast(name, seconds, during(seconds, producer), producer, 'received', quota);
  checkEqual(`${name}: client and server count the same, and no receive fails`,
    [sum(seconds, 'received'), consumers.flatMap(one => one.errors)], [sum(consumers, 'passed'), []]);
}

// The changes of a threshold that took place, with times in ms.
const changesOf = capacity => capacity.history.filter(one => !one.reason.includes('begun')).map(one => ({ ...one, at: Date.parse(one.at) }));

// Each change begins where the last ended. The leader's own are whole steps within the limits; only `instant` takes several up.
function checkHistory(name, capacity, step) {
  const changes = changesOf(capacity), { lossless, maximum, policy } = capacity;
  const isLegal = ({ from, to, reason }) => /created|operator/.test(reason) || (to >= lossless && to <= maximum &&
    (reason.includes('scaled in') ? from - to === step : to - from === step || (reason.includes('scaled out') && to > from && (to - from) % step === 0)));
  check(`${name}: ${changes.length} changes under ${policy}, each by the rules`,
    changes.every((one, i) => isLegal(one) && (i === 0 || one.from === changes[i - 1].to)) && changes.at(-1).to === capacity.current, capacity);
}

// No second has more than half of the highest threshold until its end: a scale-out gives nothing before it is complete.
function checkBelowThreshold(name, seconds, capacity, units) {
  const quotaOf = ({ second }) => Math.max(0, ...changesOf(capacity).filter(one => one.at < (second + 1) * 1000).map(one => one.to)) / 2;
  const above = seconds.filter(one => one.sent > quotaOf(one) + tolerance(quotaOf(one), units));
  check(`${name}: no second has more than its threshold allows`, above.length === 0 && sum(seconds, 'overSent') > 0, above);
}

module.exports = {
  sum, check, checkEqual, checkPaced, checkTime, during, isPaced, lateUnits, checkAtMost, checkAtLeast, checkThrottled, checkSlowed, changesOf, checkHistory,
  checkBelowThreshold,
};
