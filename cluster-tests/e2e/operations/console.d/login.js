// The checks of console-pages for a login that lasts, and for the pages of the audit log.
const assert = require('node:assert/strict');
const { secure, soon, told, visitorOf } = require('./harness');

const inOther = (...words) => told(...words, '--instance', 'other');

async function checkLastingLogin(browser) {
  const { click, fill, logIn, shows, submit } = visitorOf(browser);
  const stored = () => browser.value('JSON.stringify([localStorage, sessionStorage, document.cookie, location.href, history.state])');
  const secret = inOther('user', 'create', 'warden', '--admin').secretKey;
  await browser.load(`${secure}/#/other/topics`);
  await logIn('warden', secret);
  await shows('#logout', /Log out/);
  await browser.load(`${secure}/#/other/topics`);
  await click('button', 'Create topic');
  const kept = await stored();
  assert.match(kept, /tidemq\.token/);
  for (const form of [secret, btoa(`warden:${secret}`), Buffer.from(secret).toString('hex')]) assert.ok(!kept.includes(form), 'the browser stores the secret');

  // The rotation ends the login while the form is open. The page notices that at its next request.
  await fill('dialog', { topic: 'half-typed' });
  const { secretKey } = inOther('user', 'rotate', 'warden', '--yes');
  await shows('#login-error', /has expired/);
  assert.equal(await browser.text('dialog'), '');
  assert.doesNotMatch(await stored(), /tidemq\.token/);
  await logIn('warden', secretKey);
  await shows('dialog', /Create/);
  await submit();
  await soon(() => assert.ok(inOther('topic', 'list').some(({ topic }) => topic === 'half-typed')));
  await shows('main', /half-typed/);

  const first = browser.session;
  await browser.open();
  await browser.load(`${secure}/#/other/audit`);
  await shows('#audit', /topic_create\s+half-typed\s+type=normal queues=\d+ permission=read-write/);
  await click('#logout');
  await shows('#login', /Access key/);
  await browser.load('about:blank');
  browser.session = first;
  await shows('#login', /Access key/);
  assert.doesNotMatch(await stored(), /tidemq\.token/);
}

// The answer is padded, because a thousand real changes would take too long.
async function checkAuditPages(browser, base) {
  const { click, shows } = visitorOf(browser);
  const [oldest, cut, newest] = told('audit', 'list', '--instance', 'default', '--limit', '3');
  const padding = Array.from({ length: 998 }, (_, index) => ({ ...newest, id: `padding-${index}` }));
  let older;
  await browser.forge((key, value) => (key === '' && value[0]?.details !== undefined ? [oldest, cut, ...padding, newest] : value));
  try {
    await browser.load(`${base}/#/default/audit`);
    await shows('#audit-range', /newest 1,000 entries/);
    older = await browser.value('document.querySelector("#audit-range a").hash');
  } finally {
    await browser.forge(null);
  }
  assert.equal(older, `#/default/audit?before=${cut.id}`);
  await browser.load(`${base}/${older}`);
  await shows('#audit-range', /Newer entries are not shown/);
  await shows('#audit tbody tr', new RegExp(oldest.command));
  await click('#audit-range a', 'Show the newest entries');
  await soon(async () => assert.equal(await browser.text('#audit-range'), ''));
  await shows('#audit tbody tr', new RegExp(newest.command));
}

module.exports = { checkAuditPages, checkLastingLogin };
