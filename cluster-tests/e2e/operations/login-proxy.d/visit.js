// The browser's part of test_login_proxy.py. Its HTTPS port is that of the proxy.
const assert = require('node:assert/strict');
const fs = require('node:fs');
const { check, run, scratch, secure, soon, told, visitorOf } = require('../console.d/harness');

const topics = () => told('topic', 'list', '--instance', 'shop').map(({ topic }) => topic);
const setGroups = (groups) => fs.writeFileSync(`${scratch}/groups.json`, JSON.stringify(groups));

run(async (browser) => {
  const { shows, click, fill, visit, submit } = visitorOf(browser);
  const statusOf = (path, options = {}) => browser.value(`fetch('/api/v1/${path}', ${JSON.stringify(options)}).then(({ status }) => status)`);
  const create = (topic) => statusOf('instances/shop/topics', { method: 'POST', headers: { 'X-TideMQ-Request': '1' }, body: JSON.stringify({ topic }) });
  const step = (name, test) => check(name, () => test().catch(async (error) => {
    throw new Error(`${error.message}\nThe page shows: ${await browser.text('body')}`);
  }));

  // A button moves when its page's style sheet arrives, so a click before that would miss it.
  const press = (text) => soon(async () => {
    assert.ok(await browser.value(`document.readyState === 'complete' && document.body.innerText.includes('${text}')`), `no button ${text}`);
    await browser.click('button', text);
  });

  async function logIn(login) {
    await browser.call('Network.clearBrowserCookies');
    await browser.load(secure);
    await press('Sign in with OpenID Connect');
    await fill('form', { login, password: 'any' });
    await press('Sign-in');
    await press('Continue');
  }

  setGroups({ 'owner@example.com': ['team-shop'], 'viewer@example.com': ['mq-shop-readers'] });
  await browser.open();

  await step('an owner logs in and creates a topic', async () => {
    await logIn('owner@example.com');
    await shows('#who', /owner@example\.com\s+owner/);
    await visit('#/shop/topics', 'h1', /Topics/);
    await click('button', 'Create topic');
    await submit({ topic: 'invoices' });
    await shows('h1', /^invoices$/);
    assert.deepEqual(topics(), ['invoices']);
    assert.equal(await statusOf('instances/default/topics'), 404);
  });

  await step('the audit log names the owner', async () => {
    assert.equal(told('audit', 'list', '--instance', 'shop').find(({ object }) => object === 'invoices').user, 'sso:owner@example.com');
    await visit('#/shop/audit', 'main', /sso:owner@example\.com/);
    await browser.picture('sso-owner');
  });

  await step('a refreshed token has the new groups', async () => {
    setGroups({ 'owner@example.com': ['on-call'], 'viewer@example.com': ['mq-shop-readers'] });
    await shows('#who', /owner@example\.com\s+viewer/);
  });

  await step('logging out ends the session', async () => {
    await click('#logout');
    await shows('body', /Sign in with OpenID Connect/);
    assert.equal(await statusOf('session', { headers: { Accept: 'application/json' } }), 401);
  });

  await step('a viewer is refused, by the page and by the node', async () => {
    await logIn('viewer@example.com');
    await shows('#who', /viewer@example\.com\s+viewer/);
    await visit('#/shop/topics', '#topics', /invoices/);
    await click('button', 'Create topic');
    await shows('#toast', /role viewer/);
    await browser.picture('sso-viewer');
    assert.equal(await create('refused'), 403);
    assert.deepEqual(topics(), ['invoices']);
  });

  await step('a person without a role is told so', async () => {
    await logIn('guest@example.com');
    await shows('#login-error', /none of your groups has a role/i);
  });

  await step('the pages threw no exception', () => soon(() => assert.deepEqual(browser.complaints, [])));
});
