'use strict';
// Did a client go on by itself while a node was killed? usage: node judge_recovery.js LANGUAGE HISTORY.JSONL KILLED_MS BACK_MS
// Prints one check. It went on when judge_load.py finds nothing to blame, and from the kill to the end nothing was stored
// for at most GAP_MS, and nothing received for at most GAP_MS; TIDE_GATES=10 allows ten times as much, for a machine with other work.
const fs = require('fs');
const { spawnSync } = require('child_process');

const GAP_MS = 15000 * Number(process.env.TIDE_GATES || 1); // clients wait up to 10 s in a dial or a back-off; the server's own gaps are gated in `failover`
const [language, history, killed, back] = process.argv.slice(2);
const lines = fs.readFileSync(history, 'utf8').split('\n').filter(line => line.trim());
const judged =
    spawnSync('python3', [ `${__dirname}/../../../lib/judge_load.py`, history ], { encoding : 'utf8' });
const breaches = judged.status === 0 ? [] : `${judged.stdout}${judged.stderr}`.trim().split('\n');
const events = lines.map(line => JSON.parse(line));
const count = kind => events.filter(event => event.t === kind).length;
const last = Math.max(...events.filter(event => event.t === 'send').map(event => event.at)); // then the load was told to end
const gap = kind => {
  let longest = 0, before = Number(killed);
  for (const { at } of events.filter(event => event.t === kind && event.at >= before && event.at <= last).concat({ at: last })) {
    longest = Math.max(longest, at - before);
    before = at;
  }
  return longest;
};
const gaps = { stored: gap('sent'), received: gap('got') };
for (const [what, ms] of Object.entries(gaps)) if (ms > GAP_MS) breaches.push(`nothing ${what} for ${ms} ms`);
if (!(last > Number(back) + 3000)) breaches.push('it sent nothing after the node was back');
console.log(`# ${language}: ${count('sent')} sent, ${
    count('uncertain') + count('receive-error')} errors, at most ${
    gaps.stored} ms without a send, ${gaps.received} ms without a receive`);
console.log(`${breaches.length ? 'not ok' : 'ok'} - ${language}: goes on by itself when the owner of its shards is killed${breaches.length ? ': ' + breaches.slice(0, 3).join('; ') : ''}`);
