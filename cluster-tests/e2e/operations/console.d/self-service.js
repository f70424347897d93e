// The checks of console-pages for what teams do themselves: instances, roles, rotation, removal, and logins through a proxy.
const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const http = require('node:http');
const { bin, clear, read, scratch, secure, soon, tidectl, told, visitorOf } = require('./harness');

const inTeam = (...words) => told(...words, '--instance', 'team');
const newKey = (name, role) => told('api-key', 'create', name, '--role', role).key;

// Shows the page or the dialog on a phone, where each control must be on the screen without scrolling sideways.
async function checkPhone(browser, name) {
  await browser.picture(name);
  await browser.become(390, 'light');
  try {
    await soon(async () => assert.deepEqual(await browser.value(`[...document.querySelectorAll('button, select, input, a.button, #menu a')]
      .filter((one) => !one.matches('.skip, th *') && (!one.checkVisibility() || one.getBoundingClientRect().right > 390))
      .map((one) => one.name || one.textContent)`), [], `${name} hides controls on a phone`));
    await browser.picture(`phone-${name}`);
  } finally {
    await browser.become(1280, 'light');
  }
}

async function checkBodyFilter(browser) {
  const { click, fill, shows, visit } = visitorOf(browser);
  const send = (key, body) => tidectl('message', 'send', 'long', body, '--key', key, '--instance', 'default');
  const keys = (expected) => soon(async () => assert.deepEqual(await browser.value(
    '[document.querySelector("#body-filter"), ...document.querySelector("#messages").innerText.match(/key-\\w+/g) ?? []]'), [null, ...expected]));
  tidectl('topic', 'create', 'long', '--queues', '1');
  send('key-short', 'a needle');
  send('key-other', 'x'.repeat(5000));
  send('key-long', `${'x'.repeat(100 * 1024)} Needle-7 针`);
  assert.deepEqual(told('message', 'query', 'long', '--contains', 'NEEDLE').messages.map((one) => one.keys[0]), ['key-long', 'key-short']);
  await visit('#/default/messages?topic=long&q=needle', '#messages', /key-long/);
  await keys(['key-long', 'key-short']);
  for (const [filter, expected] of [['针 key-l', ['key-long']], ['needle-8', []]]) {
    await browser.fill('#messages input', filter);
    await keys(expected);
  }
  await fill('#search', { contains: 'needle-7' });
  await click('#search button');
  await keys(['key-long']);

  await visit('#/default/topics/long', 'h1', /long/);
  await click('button', 'Change');
  await fill('dialog', { retention: '1m' });
  await click('dialog .primary', 'Save');
  await shows('#preview', /only 1 minute.*permanently: \d/s);
  assert.ok(!told('topic', 'show', 'long').retentionMs, 'nothing changes before the confirmation');
  await checkPhone(browser, 'retention');
  await click('dialog button', 'Cancel');
  await click('button', 'Delete');
  await shows('#preview', /permanently: 3\./);
  await click('dialog button', 'Cancel');
  await click('button', 'Purge');
  await shows('#preview', /permanently: 3\./);
  await checkPhone(browser, 'purge');
  send('key-late', 'after the count');
  await fill('dialog', { typed: 'long' });
  await click('dialog .primary', 'Purge');
  await shows('#toast', /removed: 3\./);
  assert.equal(told('topic', 'show', 'long').messages, 1);
  tidectl('topic', 'delete', 'long', '--yes');
}

// The program runs as the page shows it, except that the client is installed already.
async function runProgram(program) {
  const folder = fs.mkdtempSync(`${scratch}/program-`);
  fs.symlinkSync(`${bin}/../clients/node/node_modules`, `${folder}/node_modules`);
  return execFileSync('bash', ['-e'], { cwd: folder, input: program.replace(/^npm init .*\n/m, ''), encoding: 'utf8', timeout: 60000, stdio: 'pipe' });
}

async function checkInstanceLife(browser) {
  const { click, fill, logIn, shows, submit, visit } = visitorOf(browser);
  const adminKey = newKey('boss', 'administrator');
  async function become(key, secret, address = '') {
    await click('#logout');
    await shows('#login', /Access key/);
    await browser.load(`${secure}/${address}`);
    await logIn(key, secret);
  }
  await browser.load(`${secure}/#/default/instances`);
  await logIn('@key', adminKey);
  await click('button', 'Create instance');
  await fill('dialog', { instance: 'team', mode: 'reserved', reserved: '1000', replicas: '1' });
  await checkPhone(browser, 'instance-create');
  await submit();
  await shows('#missing', /Create a topic/);
  await click('#menu a', 'Instances');
  await click('button', 'Change capacity');
  await submit({ maxTps: '5000' });
  await shows('#capacity-card', /Highest threshold\s+5,000/);
  await click('button', 'Change capacity');
  await submit({ mode: 'unlimited' });
  await shows('#capacity-card', /no quota/);
  await click('button', 'Change capacity');
  await submit({ mode: 'reserved', reserved: '2000' });
  await shows('#capacity-card', /Reserved TPS\s+2,000/);
  await click('button', 'Change settings');
  await checkPhone(browser, 'instance-settings');
  await click('dialog [name=autoQueues]');
  await submit({ maxStorage: '2GiB', maxPullMessages: '64' });
  await shows('#preview', /order of its messages/);
  await submit({ typed: 'team' });
  await shows('main', /Storage limit\s+2 GiB.*classic pull\s+64.*under load\s+yes/s);
  await click('#menu a', 'Users');
  await click('button', 'Create user');
  await submit({ user: 'lead', role: 'owner' });
  await shows('#new-secret', /^\S{16,}$/);
  const secret = await browser.text('#new-secret');
  await click('dialog button', 'Done');
  await shows('#users', /lead\s+owner/);
  inTeam('topic', 'create', 'first', '--queues', '1');
  inTeam('group', 'create', 'readers');

  await become('lead', secret);
  await shows('#endpoint', new RegExp(`^${told('instance', 'endpoints', 'team').endpoints[0]}$`));
  assert.equal((await browser.text('#ca')).trim(), read('ca.pem').trim());
  await click('#example button', 'Node.js');
  await shows('#program', /YOUR_GROUP/);
  await fill('#values', { TOPIC: 'first', GROUP: 'readers', SECRET_KEY: secret });
  await shows('#program', /require\('rocketmq/);
  assert.match(await runProgram(await browser.text('#program')), /received \w+ hello from Node/);
  await checkPhone(browser, 'start');
  await click('#menu a', 'Instances');
  await click('button[aria-disabled]', 'Change capacity');
  await shows('#toast', /Only an administrator/);
  await click('button', 'Change settings');
  await click('dialog [name=autoCreateTopics]');
  await submit({ retention: '2h', ratio: '0.6' });
  await shows('#preview', /only 2 hour.*permanently: 0\./s);
  await submit({ typed: 'team' });
  await shows('#settings', /Retention\s+2 h.*create topics\s+yes/s);
  await checkPhone(browser, 'instance');

  const viewerSecret = inTeam('user', 'create', 'guest', '--role', 'viewer').secretKey;
  await click('#menu a', 'Users');
  await shows('#users', /guest\s+viewer/);
  await click('#users button', 'Rotate');
  await submit({ keepOld: '1h', typed: 'guest' });
  await click('dialog button', 'Done');
  await shows('#old-secrets', /guest.*not since the rotation/s);
  await checkPhone(browser, 'users');
  await become('guest', viewerSecret, '#/team/topics');
  await click('button[aria-disabled]', 'Create topic');
  await shows('#toast', /role viewer/);

  await become('@key', adminKey, '#/team/users');
  await shows('#old-secrets', /guest\s+\d{4}-[\d: -]+\s+\d{4}-/);
  await click('#old-secrets button', 'End now');
  await submit();
  await soon(async () => assert.equal(await browser.text('#old-secrets'), ''));
  await visit('#/team/instance', '#capacity-card', /Share for sends\s+0\.6/);
  await click('button', 'Delete team');
  await shows('#preview', /permanently: 1\./);
  await submit({ typed: 'team' });
  await shows('#instances', /^(?!.*team).*default/s);
  const token = await browser.value('localStorage.getItem("tidemq.token /")');
  await click('#logout');
  await shows('#login', /Access key/);
  assert.equal(await browser.value(`fetch('api/v1/session', { credentials: 'omit', headers: { Authorization: 'Bearer ${token}' } }).then(({ status }) => status)`), 401);
}

// The proxy wants a cookie as oauth2-proxy does, and gives the session a role for each instance. The port behind it has no login.
async function checkProxy(browser) {
  const { click, shows } = visitorOf(browser);
  let cookie = 'login=1';
  const proxy = http.createServer(async ({ url, headers }, response) => {
    const { pathname, searchParams } = new URL(url, 'http://proxy');
    if (pathname === '/oauth2/sign_out') return response.end('signed out');
    if (pathname !== '/' && headers.cookie !== cookie) return response.writeHead(401).end('{}');
    if (pathname === '/api/v1/session') {
      const isOwner = searchParams.get('instance') === 'other';
      return response.end(JSON.stringify({ user: 'sso:ann', isPerson: true, role: isOwner ? 'owner' : 'viewer', mayChange: isOwner }));
    }
    const answer = await fetch(`${clear('meta-1')}${url}`);
    return response.writeHead(answer.status, { 'Content-Type': answer.headers.get('Content-Type'), ...(pathname === '/' && { 'Set-Cookie': cookie }) })
      .end(Buffer.from(await answer.arrayBuffer()));
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  const address = `http://127.0.0.1:${proxy.address().port}/`;
  try {
    await browser.load(`${address}#/default/topics`);
    await shows('#who', /ann viewer/);
    await shows('button[aria-disabled].primary', /Create topic/);
    await browser.fill('#instance', 'other');
    await shows('#who', /ann owner/);
    await shows('button:not([aria-disabled]).primary', /Create topic/);
    await checkPhone(browser, 'person');
    await click('#logout');
    await shows('body', /signed out/);
    await browser.load(address);
    await shows('#who', /ann/);
    cookie = 'login=2';
    await browser.value('dispatchEvent(new Event("reload-cluster"))'); // what the timer does, without its wait
    await click('#login button', 'Log in again');
    await shows('body', /signed out/);
  } finally {
    await browser.call('Network.clearBrowserCookies');
    browser.requests = browser.requests.filter((url) => !url.startsWith(address));
    proxy.close().closeAllConnections();
  }
}

module.exports = { checkBodyFilter, checkInstanceLife, checkPhone, checkProxy };
