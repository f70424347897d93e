'use strict';
// The parts of cluster-tests/e2e/tenancy/quotas. Each case has an instance of its own; those of a lane run one after the other, lanes side by side.
// usage: node run.js ROOT CLUSTER_DIR short|full SPEED vectors|nodes|clients
const { form, part, spread, inBursts } = require('./rig');
const { check } = require('./judge');
const elastic = require('./elastic');
const throttle = require('./throttle');

async function lane(...cases) {
  let result;
  for (const one of cases) result = await one().catch(error => check('a case runs to its end', false, error.stack));
  return result;
}

// The short form has no time to count one load after the other.
const together = (...lanes) => Promise.all(lanes.map(cases => lane(...cases)));
const counted = (...lanes) => (form === 'full' ? lane(...lanes.flat()) : together(...lanes));

const parts = {
  async vectors() {
    const refusals = lane(throttle.refusals), afterJava = () => refusals; // a JVM that starts takes a core
    const still = counted(
      [afterJava, throttle.halfAsMuchAgain, throttle.nothingIsLent, () => throttle.ratio('T4', '', 500, 500)],
      [afterJava, () => throttle.ratio('T3', '--ratio 0.8', 800, 200), throttle.caps],
      [() => throttle.fourFifths('spread', spread, true), () => throttle.fourFifths('in bursts', inBursts, false)]);
    if (form === 'full') await still;
    const [climbed] = await together(
      [elastic.climbs],
      [elastic.reservationChanges, () => elastic.falls('E13', 40000)],
      [elastic.producersAlone, () => elastic.falls('E14', 20000)]);
    await still;
    if (climbed) await lane(() => elastic.leaderDies(climbed)); // last: usage dies with it
  },
  nodes: () => lane(throttle.nodes),
  clients: () => Promise.all(Object.entries({ java: 4, go: 8, python: 4, node: 8, rust: 4 })
    .map(([language, producers]) => lane(() => throttle.officialClient(language, producers)))),
};

parts[part]().then(() => {
  const { user, system } = process.cpuUsage();
  console.log(`# ${part}: ${process.uptime().toFixed(0)} s, of them ${((user + system) / 1e6).toFixed(1)} s of CPU in this process`);
  process.exit(0); // the clients' timers know no end
});
