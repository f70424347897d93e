'use strict';
// What faults cost, from a history of a load. usage: node gaps.js HISTORY.JSONL FAULTS.TSV [LOG OF A COMPUTE NODE]...
// FAULTS.TSV: start in ms, kind, node, allowed ms; `back` when a node comes back, `answered` when a command sent after the fault was answered, `end`
// when the fault's time is over before the next one begins. For each fault: the longest time without a stored message, the longest that one of them
// waited, until when a command and, by the logs, the last shard that changed hands waited, and the errors that the client saw. Faults that came again
// are summed up. Exit 1 when a time is above what is allowed, or when a `join` or a `leave` brought an error. TIDE_GATES=10 allows ten
// times as much: on a machine with other work the times are the host's as much as ours.
const fs = require('fs');

const events = fs.readFileSync(process.argv[2], 'utf8').split('\n').filter(line => line.trim()).map(line => JSON.parse(line));
const lines = fs.readFileSync(process.argv[3], 'utf8').split('\n').filter(line => line.trim())
  .map(line => line.split('\t')).map(([at, kind, node, allowed]) => ({ at: Number(at), kind, node, allowed: Number(allowed) }));
const served = process.argv.slice(4).flatMap(log => fs.readFileSync(log, 'utf8').split('\n')
  .map(line => /^(\S+) INFO shard\.serving shard=(\d+) /.exec(line)).filter(Boolean).map(m => ({ at: Date.parse(m[1]), shard: m[2] })));
const errors = events.filter(e => ['uncertain', 'doubt' /* tidebench's word */, 'receive-error', 'ack-uncertain', 'client-error'].includes(e.t));
const sent = events.filter(e => e.t === 'sent').sort((a, b) => a.at - b.at);
const marks = ['back', 'answered'];
const gates = Number(process.env.TIDE_GATES || 1);
const kinds = new Map(); // of fault and role: the figures of each trial
let bad = 0;

const longest = (times, from, until) => {
  let gap = 0, last = from;
  for (const at of [...times, until]) {
    gap = Math.max(gap, at - last);
    last = at;
  }
  return gap;
};
// A shard's first new owner; later moves even the load out.
const servedAgain = (from, until) => {
  const first = new Map();
  for (const e of served) if (e.at >= from && e.at < until && !(first.get(e.shard) < e.at)) first.set(e.shard, e.at);
  return Math.max(0, ...first.values()) - from;
};
const judge = (fault, next) => {
  const { at: from, kind, node, allowed } = fault, until = next.at;
  const within = e => e.at >= from && e.at < until;
  const mark = name => lines.find(line => line.kind === name && line.node === node && within(line));
  const stored = sent.filter(within), seen = errors.filter(within);
  const times = { gap: longest(stored.map(e => e.at), from, until) };
  if (stored.some(e => 'waited' in e)) times.waited = stored.reduce((most, e) => Math.max(most, e.waited), 0);
  if (mark('answered')) times.command = mark('answered').at - from;
  if (node.startsWith('compute') && ['kill', 'pause'].includes(kind)) times.shards = Math.max(0, servedAgain(from, (mark('back') || next).at));
  const worst = Math.max(...Object.values(times));
  const broken = worst > allowed * gates || stored.length === 0 || (['join', 'leave'].includes(kind) && seen.length > 0);
  bad += broken ? 1 : 0;
  const said = Object.entries(times).map(([name, ms]) => `${name} ${String(ms).padStart(4)}`).join(', ');
  console.log(`${kind.padEnd(6)} ${node.padEnd(10)} ms: ${said}; ${stored.length} stored, ${seen.length} errors seen by the client${broken ? '  <-- not allowed' : worst > allowed ? `  (above ${allowed} ms)` : ''}`);
  if (broken) seen.slice(0, 5).forEach(e => console.log(`  ${e.t} ${e.text || 'in three attempts'}`));
  const name = `${node.replace(/-\d+$/, '')} ${kind}`;
  kinds.set(name, [...(kinds.get(name) || []), times]);
};

const faults = lines.filter(line => !marks.includes(line.kind));
faults.forEach((fault, i) => { if (fault.kind !== 'end' && faults[i + 1]) judge(fault, faults[i + 1]); });
if ([...kinds.values()].some(trials => trials.length > 1)) {
  const median = list => {
    const sorted = [...list].sort((a, b) => a - b), n = sorted.length;
    return Math.round((sorted[Math.floor((n - 1) / 2)] + sorted[Math.floor(n / 2)]) / 2);
  };
  const cell = (trials, name) => {
    const all = trials.filter(times => name in times).map(times => times[name]);
    return all.length ? `${median(all)} (${Math.max(...all)})` : '';
  };
  console.log('\n| ms: median (maximum) | trials | no message stored | one message waited | last shard served again | command answered |\n|---|---|---|---|---|---|');
  for (const [name, trials] of kinds) console.log(`| ${name} | ${trials.length} | ${['gap', 'waited', 'shards', 'command'].map(figure => cell(trials, figure)).join(' | ')} |`);
}
process.exit(bad ? 1 : 0);
