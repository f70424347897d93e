'use strict';
// Judges a history of load.js or Load.java. usage: node check.js HISTORY.JSONL
//
//  C1 every acknowledged send was received with its bytes     C2 nothing was received that was never sent
//  C3 an offset names one value for ever                      C4 no delivery after its acknowledgement
//  C5 each attempt is delivered once, none is left out but by a poll that failed, and what was not acknowledged comes again
//  C6 not before its invisible time is over
// Exit 1 with one line per breach; a history without kills' worth of work (under 100 sends) is no proof.
const fs = require('fs');

const INVISIBLE_MS = 10000; // what every load asks for
const SLACK_MS = 50;

// The deliveries of one message, in the order of their attempts. `failed`: when polls ended without an answer.
function judgeStory(at, story, answered, failed) {
  const breaches = [];
  story.sort((a, b) => a.attempt - b.attempt);
  story.forEach((got, i) => {
    const before = story[i - 1];
    const missing = got.attempt - (before ? before.attempt : 0) - 1;
    if (missing > 0 && !failed.some(when => !before || when >= before.started)) breaches.push(`C5: ${got.n} at ${at} came as attempt ${got.attempt} after ${before ? before.attempt : 'none'}`);
    if (before && got.attempt > before.attempt && got.at + SLACK_MS < before.started + INVISIBLE_MS) breaches.push(`C6: ${got.n} at ${at} came again after ${got.at - before.started} ms`);
  });
  const last = story[story.length - 1];
  if (!answered.has(at) && !answered.has(`${at}#${last.attempt}`)) breaches.push(`C5: ${last.n} at ${at} was not acknowledged and never came again`);
  return breaches;
}

function judge(lines) {
  const asked = new Set(), sent = new Map(), received = new Map(), valueAt = new Map(), acked = new Map(), attempts = new Set();
  const breaches = [];
  const count = { sent: 0, uncertain: 0, got: 0, acked: 0, again: 0, 'receive-error': 0, 'ack-uncertain': 0, 'client-error': 0 };
  const events = lines.filter(line => line.trim()).map(line => JSON.parse(line));
  for (const e of events) {
    if (e.t in count) count[e.t]++;
    if (e.t === 'send') asked.add(e.n);
    if (e.t === 'sent') sent.set(e.n, e.offset);
    if (e.t !== 'got' && e.t !== 'acked') continue;
    const at = `${e.place}@${e.offset}`;
    if (e.t === 'acked') { if (!acked.has(at)) acked.set(at, e.at); continue; }
    if (!received.has(e.n)) received.set(e.n, new Set());
    received.get(e.n).add(e.offset);
    if (!asked.has(e.n)) breaches.push(`C2: ${e.n} was received and never sent`);
    if (!e.good) breaches.push(`C1: ${e.n} was received with other bytes`);
    if (valueAt.has(at) && valueAt.get(at) !== e.n) breaches.push(`C3: ${at} is ${valueAt.get(at)} and ${e.n}`);
    valueAt.set(at, e.n);
    if (e.told !== e.attempt) breaches.push(`C5: ${e.n} says attempt ${e.told}, its receipt ${e.attempt}`);
    if (attempts.has(`${at}#${e.attempt}`)) breaches.push(`C5: ${e.n} at ${at} came twice as attempt ${e.attempt}`);
    attempts.add(`${at}#${e.attempt}`);
    if (e.attempt > 1) count.again++;
  }
  for (const e of events) {
    const at = `${e.place}@${e.offset}`;
    if (e.t === 'got' && acked.has(at) && e.started > acked.get(at)) breaches.push(`C4: ${e.n} at ${at} came after its acknowledgement`);
  }
  const stories = new Map(), answered = new Set(); // acknowledged for good, or perhaps as this attempt
  for (const e of events) {
    const at = `${e.place}@${e.offset}`;
    if (e.t === 'got') stories.set(at, [...(stories.get(at) || []), e]);
    if (e.t === 'acked') answered.add(at);
    if (e.t === 'ack-uncertain') answered.add(`${at}#${e.attempt}`);
  }
  const failed = events.filter(e => e.t === 'receive-error').map(e => e.at);
  for (const [at, story] of stories) breaches.push(...judgeStory(at, story, answered, failed));
  for (const [n, offset] of sent) {
    if (!received.has(n)) breaches.push(`C1: ${n} was acknowledged and never received`);
    else if (offset !== undefined && !received.get(n).has(offset)) breaches.push(`C3: ${n} was stored at ${offset} and received at ${[...received.get(n)]}`);
  }
  if (sent.size < 100) breaches.push(`only ${sent.size} sends were acknowledged: no proof`);
  if (count.again === 0) breaches.push('nothing came a second time: no proof');
  return { breaches, count };
}
exports.judge = judge;

if (require.main === module) {
  const { breaches, count } = judge(fs.readFileSync(process.argv[2], 'utf8').split('\n'));
  console.log(Object.entries(count).map(([name, value]) => `${name}=${value}`).join(' '));
  breaches.slice(0, 20).forEach(breach => console.log(breach));
  process.exit(breaches.length ? 1 : 0);
}
