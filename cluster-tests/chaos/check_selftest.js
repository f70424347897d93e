'use strict';
// Tests soon.js and gaps.js: each must object to a history that is broken in one known way.
const { spawnSync } = require('child_process');
const fs = require('fs');
const os = require('os');
const path = require('path');
const soon = require('./soon');

let passed = 0, failed = 0;
const say = (good, name) => {
    if (good)
        passed++;
    else {
        failed++;
        console.log(`not ok - ${name}`);
    }
};

// A push consumer's: nodes are killed until 50 s, 200 s and 500 s; of each message the one delivery is 5 ms after its acknowledgement.
const kills = [10, 50, 200, 500].map(second => ({ at: second * 1000 }));
const pushed = () => Array.from({ length: 700 }, (_, n) => [{ t: 'send', n, at: n * 1000 }, { t: 'sent', n, at: n * 1000 + 1 },
  { t: 'got', n, at: n * 1000 + 6, good: true }]).flat();
const late = (which, seconds) => pushed().map(e => (e.t === 'got' && e.n === which ? { ...e, at: e.at + seconds * 1000 } : e));
const complaints = (history, deaths = kills) => soon.judge(history, deaths, 90).breaches;
const isSeen = (history, complaint, deaths) => complaints(history, deaths).some(b => b.includes(complaint));
say(complaints(pushed()).length === 0 && complaints(late(5, 130)).length === 0, 'what comes within 90 s of the last kill is soon');
say(complaints(late(100, 89)).length === 0, '... or of its acknowledgement');
say(isSeen(late(5, 140), '5 was delivered 95006 ms after the last kill'), 'a delivery 95 s after the last kill is late');
say(isSeen(late(100, 95), '100 was delivered 95005 ms after its acknowledgement'), '... and 95 s after its acknowledgement');
say(isSeen(late(60, 445), '60 was delivered'), 'a later kill excuses nothing that was late before it');
say(isSeen(pushed().filter(e => !(e.t === 'got' && e.n === 650)), '650 was acknowledged and never delivered'), 'a message that never comes is seen');
say(isSeen(pushed().map(e => (e.t === 'got' && e.n === 3 ? { ...e, good: false } : e)), '3 was received with other bytes'), '... and other bytes');
say(isSeen(pushed().filter(e => !(e.t === 'send' && e.n === 4)), '4 was received and never sent'), '... and an invented message');
say(isSeen(pushed(), 'no proof', []) && isSeen(pushed().slice(0, 90), 'no proof'), 'without kills or messages nothing is proven');

// A storage node dies, and for `ms` nothing is stored.
const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'tidemq-gaps-'));
const isAllowed = (ms, gates) => {
  fs.writeFileSync(`${folder}/history`, [1000, 1000 + ms].map(at => JSON.stringify({ t: 'sent', n: at, at })).join('\n'));
  fs.writeFileSync(`${folder}/faults`, `1000\tkill\tstorage-1\t3000\n${1001 + ms}\tend\t-\t0\n`);
  return spawnSync(process.execPath, [`${__dirname}/gaps.js`, `${folder}/history`, `${folder}/faults`],
    { env: { ...process.env, TIDE_GATES: gates } }).status === 0;
};
say(isAllowed(2900, '1') && !isAllowed(3100, '1'), 'a gap of 3.1 s is too long');
say(isAllowed(29000, '10') && !isAllowed(60000, '10'), 'a gap of 60 s is too long for a busy machine');
fs.rmSync(folder, { recursive: true });
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed ? 1 : 0);
