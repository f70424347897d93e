// The measurements of test_console_scale.py with many instances. Each instance has a user, a topic and a group.
const assert = require('node:assert/strict');
const { execFile } = require('node:child_process');
const https = require('node:https');
const { setTimeout: sleep } = require('node:timers/promises');
const { promisify } = require('node:util');
const { PASSWORD, bin, check, dir, read, restartWithHttps, run, secure, soon, tidectl, told, visitorOf } = require('./harness');
const { cpuSecondsOf, loadMs, switchMs } = require('./timing');

const COUNT = 1000, AT_ONCE = 8, LOADS = 3, REQUESTS = 20;
const TENANT_PAGES = [
  ['overview', '#tile-stored', /Topics: 1/], ['topics', '#topics', /orders/], ['topics/orders', '#readers', /billing/], ['groups', '#groups', /billing/],
  ['messages?key=order-7', '#messages', /order-7/], ['users', '#users', /owner/], ['audit', '#audit', /topic_create/], ['capacity', '#bill-lines', /messages/],
];
const OPERATOR_PAGES = [TENANT_PAGES[0], TENANT_PAGES[1], ['nodes', '#node-list', /storage-1/], ['audit?of=cluster', '#audit', /group_create/]];
const PATHS = ['health', ...['overview', 'topics', 'audit', 'capacity', 'bill'].map((end) => `instances/shop/${end}`)];

async function addInstances() {
  const later = (...words) => promisify(execFile)(`${bin}/tidectl`, [...words, '--dir', dir, '--timeout', '60s']);
  let count = told('instance', 'list').length;
  await Promise.all(Array.from({ length: AT_ONCE }, async () => {
    while (count < COUNT) {
      const name = `tenant-${++count}`;
      await later('instance', 'create', name, '--shards', '1', '--replicas', '1');
      for (const [kind, row] of [['user', `user${name.slice(7)}`], ['topic', 'orders'], ['group', 'billing']]) await later(kind, 'create', row, '--instance', name);
    }
  }));
}

const statusOf = (path, auth, localAddress) => new Promise((resolve, reject) => {
  https.get(`${secure}/api/v1/${path}`, { auth, localAddress, ca: read('ca.pem') }, (response) => response.resume().on('end', () => resolve(response.statusCode))).on('error', reject);
});

// CPU time depends less on the machine's load than the time of a page does. Each path has an address of its own, because the node
// limits the requests of an address.
async function printCosts(what, voter, auth, paths) {
  const costs = [];
  for (const [index, path] of paths.entries()) {
    const ask = async () => assert.equal(await statusOf(path, auth, `127.0.0.${2 + index}`), 200, path);
    await soon(ask);
    const before = cpuSecondsOf(voter.pid), begun = performance.now();
    for (let count = 0; count < REQUESTS; count++) await soon(ask);
    const used = cpuSecondsOf(voter.pid) - before;
    await sleep(performance.now() - begun); // the node's other work in the same time is subtracted
    costs.push(`${path.split('/').at(-1)} ${Math.round((2 * used - (cpuSecondsOf(voter.pid) - before)) * 1000 / REQUESTS)}`);
  }
  console.log(`# ${what}, ms of CPU time for a request in the metadata node and its child: ${costs.join(', ')}`);
}

async function printTimes(browser, who, key, secret, pages) {
  const { click, logIn, shows } = visitorOf(browser);
  await browser.load(`${secure}/#/shop/topics`);
  await logIn(key, secret);
  await shows('#topics', /orders/);
  for (const page of pages) {
    await check(`${page[0]} is usable for ${who} with ${COUNT} instances`, async () => {
      const times = [], before = browser.requests.length;
      while (times.length < LOADS) times.push(Math.round(await loadMs(browser, `${secure}/#/shop`, page)));
      const requests = Math.round(browser.requests.slice(before).filter((url) => url.includes('/api/')).length / LOADS);
      console.log(`# ${page[0]}, ${who}: usable after ${times.join(', ')} ms and ${requests} API requests when loaded anew, and ${Math.round(await switchMs(browser, 'shop', page))} ms after a link (target: 1000 ms)`);
    });
  }
  await click('#logout');
  await shows('#login', /Access key/);
}

run(async (browser) => {
  const inShop = (...words) => told(...words, '--instance', 'shop');
  tidectl('instance', 'create', 'shop', '--shards', '1', '--replicas', '1');
  const secret = inShop('user', 'create', 'owner', '--admin').secretKey;
  inShop('topic', 'create', 'orders');
  inShop('group', 'create', 'billing');
  inShop('message', 'send', 'orders', 'order', '--key', 'order-7');
  inShop('group', 'reset', 'billing', '--topic', 'orders', '--to', 'earliest', '--yes');
  const voter = await restartWithHttps('meta-1');
  await printCosts('a tenant with 2 instances', voter, `owner:${secret}`, PATHS);
  await addInstances();
  await printCosts(`a tenant with ${COUNT} instances`, voter, `owner:${secret}`, PATHS);
  await printCosts(`an operator with ${COUNT} instances`, voter, `@operator:${PASSWORD}`, [...PATHS.slice(0, 3), 'instances', 'findings', 'nodes', 'audit?limit=1000']);
  await browser.open();
  await browser.call('Page.enable');
  await printTimes(browser, 'a tenant', 'owner', secret, TENANT_PAGES);
  await printTimes(browser, 'an operator', '@operator', PASSWORD, OPERATOR_PAGES);
});
