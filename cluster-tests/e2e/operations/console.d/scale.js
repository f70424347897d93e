// The measurements of test_console_scale.py with many topics and groups.
const assert = require('node:assert/strict');
const fs = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { check, clear, read, run, scratch, tidectl, told, visitorOf } = require('./harness');
const { cpuSecondsOf, loadMs, switchMs } = require('./timing');

const COUNT = 5000, ACTIVE = 50, LOADS = 3, IDLE_SECONDS = 30, OPEN_SECONDS = 120;
const base = clear('meta-1'), numbers = Array.from({ length: COUNT }, (_, index) => index + 1);

// Each page with what it must show to count as usable.
const pagesOf = (id) => [
  ['overview', '#behind', /group-\d+/], ['topics', '#topics .pager', /of 5,001/], ['groups', '#groups .pager', /of 5,001/],
  ['topics/topic-7', '#readers', /group-7/], ['groups/group-7', '#topics', /topic-7/], ['dead-letters', '#groups', /no dead letters/],
  ['nodes', '#node-list', /storage-1/], ['users', '#users', /default/], ['capacity', '#bill-lines', /messages/], ['messages?key=order-7', '#messages', /order-7/],
  [`messages/${id}`, '#timeline', /Sent/], ['dead-letters/group-7', '#letters', /no dead letters/], ['audit', '#audit', /group_create/], ['bills', '#hours', /draft/],
];

const cpuSeconds = () => JSON.parse(read('cluster.json')).nodes.map(({ name, pid }) => [name, cpuSecondsOf(pid)]);

async function percentOfCore(what, seconds) {
  const before = cpuSeconds(), begun = performance.now();
  await sleep(seconds * 1000);
  const shares = cpuSeconds().map(([name, used], index) => [name, (used - before[index][1]) * 1e5 / (performance.now() - begun)]);
  const total = shares.reduce((sum, [, share]) => sum + share, 0);
  console.log(`# ${what}: ${total.toFixed(1)} % of a core (${shares.map(([name, share]) => `${name} ${share.toFixed(1)}`).join(', ')})`);
  return total;
}

// A request's process can end between the two reads.
function readProc(path) {
  try {
    return fs.readFileSync(`/proc/${path}`, 'utf8');
  } catch {
    return '';
  }
}

// The highest peak among the child processes of a node, which are sampled every millisecond while `action` runs.
async function peakMibOfChildren(pid, action) {
  let kib = 0;
  const timer = setInterval(() => {
    for (const child of readProc(`${pid}/task/${pid}/children`).split(' ').filter(Boolean)) {
      const status = readProc(`${child}/status`);
      if (/^Name:\s+tidectl$/m.test(status)) kib = Math.max(kib, Number(/^VmHWM:\s+(\d+)/m.exec(status)?.[1] ?? 0));
    }
  }, 1);
  await action().finally(() => clearInterval(timer));
  return Math.round(kib / 1024);
}

run(async (browser) => {
  const { shows } = visitorOf(browser);
  fs.writeFileSync(`${scratch}/all.json`, JSON.stringify({ topics: numbers.map((n) => ({ name: `topic-${n}` })), groups: numbers.map((n) => ({ name: `group-${n}` })) }));
  tidectl('apply', '-f', `${scratch}/all.json`, '--timeout', '10m');
  const ids = numbers.slice(0, ACTIVE).map((n) => {
    const { receipts } = told('message', 'send', `topic-${n}`, 'order', '--key', `order-${n}`, '--count', '5');
    tidectl('message', 'receive', `topic-${n}`, '--group', `group-${n}`, '--ack');
    return receipts[0].messageId;
  });
  const pages = pagesOf(ids[0]), idle = await percentOfCore('the nodes without a console', IDLE_SECONDS);
  await browser.open();
  await browser.call('Page.enable');
  for (const page of pages) {
    await check(`${page[0]} is usable with ${COUNT} topics and groups`, async () => {
      const times = [];
      while (times.length < LOADS) times.push(Math.round(await loadMs(browser, `${base}/#/default`, page)));
      console.log(`# ${page[0]}: usable after ${times.join(', ')} ms when loaded anew, and ${Math.round(await switchMs(browser, 'default', page))} ms after a link (target: 1000 ms)`);
    });
  }
  await check('requests run in child processes of the metadata node', async () => {
    const { pid } = JSON.parse(read('cluster.json')).nodes.find(({ name }) => name === 'meta-1');
    const mib = await peakMibOfChildren(pid, async () => {
      for (const page of pages) await loadMs(browser, `${base}/#/default`, page);
    });
    assert.ok(mib > 0);
    console.log(`# a request's process takes up to ${mib} MiB`);
  });
  await check('the filter finds one of the topics', async () => {
    await loadMs(browser, `${base}/#/default`, pages[1]);
    const ms = await browser.value(`(() => { const input = document.querySelector('#topics input'), begun = performance.now();
      input.value = 'topic-4711'; input.dispatchEvent(new Event('input')); return performance.now() - begun; })()`);
    assert.match(await browser.text('#topics tbody'), /^topic-4711\s(?!.*topic-)/s);
    console.log(`# filtering takes ${Math.round(ms)} ms`);
  });
  await check('ten open consoles keep refreshing', async () => {
    await browser.load('about:blank');
    for (const [address, selector, pattern] of pages.slice(0, 10)) {
      await browser.open();
      await browser.load(`${base}/#/default/${address}`);
      await shows(selector, pattern);
    }
    const before = browser.requests.length, open = await percentOfCore('the nodes with ten consoles, each on another page', OPEN_SECONDS);
    console.log(`# ten consoles cost ${(open - idle).toFixed(1)} % of a core (target: 5 %), for ${browser.requests.length - before} requests in ${OPEN_SECONDS} s`);
    for (const end of ['/topics/topic-7', '/groups/group-7', '/nodes', '/users', '/capacity']) assert.ok(browser.requests.slice(before).some((url) => url.endsWith(end)), end);
    assert.deepEqual(browser.complaints, []);
  });
});
