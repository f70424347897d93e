// The checks of cluster-tests/e2e/operations/test_console_pages.py. The browser acts by mouse and keyboard, and tidectl confirms each effect.
const assert = require('node:assert/strict');
const { randomBytes } = require('node:crypto');
const fs = require('node:fs');
const { joinClassic, startConsumer } = require('./clients');
const { checkPauseAndFindings, checkQueuesAndProducers } = require('./groups');
const { bin, check, clear, client, dir, read, restartWithHttps, run, scratch, secure, soon, start, tidectl, told, visitorOf } = require('./harness');
const { checkAuditPages, checkLastingLogin } = require('./login');
const { checkBodyFilter, checkInstanceLife, checkPhone, checkProxy } = require('./self-service');

const SOURCES = `${__dirname}/../../../../tools/console`;
const MARKUP = '"><img id=in src=in onerror=window.ran=1>', HOSTILE = `${MARKUP}\u202egpj.exe`, HOSTILE_SHOWN = /"><img id=in src=in onerror=window\.ran=1>\\u202egpj\.exe/;
const base = clear('meta-1');
let browser, shows, click, fill, visit, submit, refreshed, logIn;

const send = (topic, ...words) => told('message', 'send', topic, ...words, '--instance', 'default').receipts[0].messageId;
const names = (noun, ...words) => told(noun, 'list', ...words).map((row) => row[noun] ?? row.accessKey);
const column = (table) => browser.value(`[...document.querySelectorAll('${table} tbody td:first-child')].map((cell) => cell.innerText)`);
const closed = () => soon(async () => assert.equal(await browser.text('dialog'), ''));
const step = (name, test) => check(name, () => test().finally(() => browser.value('document.querySelector("dialog")?.close()')));
const fullStep = (name, test) => process.argv.at(-1) === 'full' && step(name, test);

async function downloaded(button) {
  const folder = fs.mkdtempSync(`${scratch}/download-`);
  await browser.call('Browser.setDownloadBehavior', { behavior: 'allow', downloadPath: folder });
  await click('button', button);
  return soon(() => fs.readFileSync(`${folder}/${fs.readdirSync(folder).find((name) => !/^\.|\.crdownload$/.test(name))}`));
}

async function checkTranslations() {
  const source = (name) => fs.readFileSync(`${SOURCES}/${name}`, 'utf8'), holes = (text) => (text.match(/\{\w+\}/g) ?? []).sort();
  const { default: chinese } = await import(`data:text/javascript,${encodeURIComponent(source('texts-zh.js'))}`);
  const code = fs.readdirSync(SOURCES, { recursive: true }).filter((name) => /(?<!^texts|^texts-zh)\.js$/.test(name)).map(source).join('\n');
  const used = new Set([...code.matchAll(/\bt\('([^']*)'[,)]/g)].map(([, text]) => text));
  assert.deepEqual(code.match(/\bt\((?!'[^']*'[,)]).*/g), null, 'a text is no plain literal');
  assert.deepEqual([...used].filter((text) => !chinese[text]), [], 'texts lack their translation');
  assert.deepEqual(Object.keys(chinese).filter((text) => !used.has(text)), [], 'translations are not used');
  for (const text of used) assert.deepEqual(holes(chinese[text]), holes(text), text);
}

async function checkTopics() {
  await click('#menu a', 'Topics');
  await click('button', 'Create topic');
  await submit({ topic: 'no spaces' });
  await shows('dialog .notice', /name/i);
  await submit({ topic: 'invoices', queues: '2' });
  await shows('h1', /^invoices$/);
  await click('button', 'Change');
  await submit({ queues: '3', maxSendTps: '500' });
  await shows('#settings', /Queues\s+3.*500 TPS/s);
  assert.deepEqual((({ queues, maxSendTps }) => [queues, maxSendTps])(told('topic', 'show', 'invoices')), [3, 500]);
  await click('button', 'Send a test message');
  await submit({ body: ' -two\nlines ', key: 'invoice-1', tag: 'new', properties: 'shop=a=b\n\nlang=zh' });
  await shows('#toast', /is sent/);
  const [sent] = told('message', 'query', 'invoices', '--key', 'invoice-1').messages;
  assert.deepEqual([sent.body, sent.tag, sent.properties], [' -two\nlines ', 'new', { shop: 'a=b', lang: 'zh' }]);
  await click('#menu a', 'Topics');
  await refreshed('#topics', /invoices\s+normal\s+(< )?[\d.]+\s+0\s+1\s+[1-9][\d.]* (Ki)?B\s+3\s+0/);
  await click('#topics a', 'invoices');
  await click('button', 'Delete');
  await submit({ typed: 'invoice' });
  assert.ok(await browser.value('document.querySelector("dialog .primary").ariaDisabled') && names('topic').includes('invoices'));
  await submit({ typed: 'invoices' });
  await shows('#topics', /^(?!.*invoices).*orders/s);
  assert.ok(!names('topic').includes('invoices'));
}

async function checkLists() {
  const create = (topic) => fetch(`${base}/api/v1/instances/default/topics`, { method: 'POST', headers: { 'X-TideMQ-Request': '1' }, body: JSON.stringify({ topic, queues: 1 }) });
  for (let first = 1; first < 28; first += 9) await Promise.all(Array.from({ length: 9 }, (_, index) => create(`log-${first + index}`)));
  await visit('#/default/topics', 'h1', /Topics/);
  await refreshed('#topics .pager', /1–25 of 3\d/);
  await browser.fill('#topics input', 'LOG-');
  await click('#topics th button', 'Topic');
  await click('#topics button', 'Next');
  assert.deepEqual(await column('#topics'), ['log-2', 'log-1']);
  await browser.load(await browser.value('location.href'));
  await shows('#topics .pager', /26–27 of 27/);
  assert.deepEqual(await column('#topics'), ['log-2', 'log-1']);

  await browser.fill('#topics input', 'log');
  await browser.value('scrollTo(0, 60)');
  tidectl('topic', 'create', 'log-99');
  await browser.value('dispatchEvent(new Event("reload"))'); // what the timer does, without its wait
  await shows('#topics', /log-99/);
  assert.deepEqual(await browser.value('[document.activeElement.value, scrollY]'), ['log', 60]);
}

async function checkGroups() {
  await click('#menu a', 'Groups');
  await click('button', 'Create group');
  await submit({ group: 'shipping', maxAttempts: '5' });
  await shows('#members-card', /No consumer is connected/);
  await click('button', 'Change');
  await submit({ retry: 'fixed:7s' });
  await shows('#settings', /Attempts\s+5\s+Retry schedule\s+fixed:7s/);
  for (let i = 0; i < 4; i++) send('parcels', 'parcel', '--tag', 'paid');
  const consumer = await startConsumer('shipping', 'parcels', 'paid');
  await consumer.ack(await consumer.next());
  await joinClassic('shipping', 'parcels', 'paid || free', 'old-shop@17');
  await refreshed('#members', /^(?=.*gRPC[^\n]*\s+parcels: paid\n)(?=.*old-shop@17\s+classic.*parcels: paid \|\| free)/s);
  await refreshed('#tile-lag b', /^3$/);
  await shows('#tile-age b', /^\d+ (ms|s)$/);
  const lags = await browser.value('Chart.getChart(document.querySelector("canvas#lag")).data.datasets[0].data.map(({ y }) => y)');
  assert.deepEqual([lags[0], lags.at(-1)], [0, 3]);
}

async function checkOverview() {
  await click('#menu a', 'Overview');
  await refreshed('#behind', /shipping\s+3\s+\d+ m?s/);
  await shows('#tile-lag b', /^3$/);
  await shows('#events', /node\.joined · storage-1/);
  await click('#findings summary');
  await shows('#findings', /only one voter.*add two more metadata nodes.*tidectl dev add meta/s);
  assert.ok(await browser.value('Chart.getChart(document.querySelector("#flow canvas")).data.datasets[0].data.some(({ own }) => own > 0)'));
}

async function checkReset() {
  const lag = () => told('group', 'show', 'shipping').lag;
  await click('#behind a', 'shipping');
  await click('button', 'Reset offsets');
  await submit({ to: 'earliest' });
  await shows('#preview', /again: 1\. Messages skipped: 0\..*parcels\s+3\s+4/s);
  await fill('dialog', { to: 'latest' });
  assert.deepEqual([await browser.text('#preview'), await browser.text('dialog .primary')], ['', 'Preview']);
  await submit();
  await shows('#preview', /again: 0\. Messages skipped: 3\./);
  await browser.picture('reset');
  assert.equal(lag(), 3);
  await submit({ typed: 'shipping' });
  await shows('#tile-lag b', /^0$/);
  assert.equal(lag(), 0);
}

async function checkFailedOrder() {
  const consumer = await startConsumer('billing', 'orders');
  const id = send('orders', '{"order":9007199254740993,"items":[]}', '--key', 'order-4711');
  for (let attempt = 1; attempt <= 2; attempt++) await consumer.fail(await consumer.next());
  const resent = consumer.next(); // the message becomes a dead letter when the group next asks for one
  await soon(() => assert.equal(told('message', 'dlq', 'list', 'billing').messages.length, 1));
  await click('#menu a', 'Messages');
  await fill('#search', { key: 'order-4711' });
  await browser.press('Enter');
  await click('#messages a.id');
  await shows('#timeline', /Sent.*Delivered · billing.*Failed.*Retried.*Failed.*Became a dead letter/s);
  assert.deepEqual([await browser.text('h1'), await browser.text('#body')], [id, '{\n  "order": 9007199254740993,\n  "items": []\n}']);
  await click('#timeline a', 'Show the dead letter');
  await shows('#letters', /orders\s+order-4711.*\s2\s/s);
  await click('#letters button', 'Resend');
  await submit();
  await shows('#letters', /Resent/);
  const message = await resent;
  assert.equal(message.messageId, id);
  await consumer.ack(message);
  await click('#letters a.id');
  await shows('#timeline', /Became a dead letter.*Resent.*Delivered.*Acknowledged/s);
}

async function checkDeadLetters() {
  tidectl('group', 'create', 'mailer', '--max-attempts', '1');
  const consumer = await startConsumer('mailer', 'mails'), ids = [send('mails', 'one'), send('mails', 'two')].sort();
  for (const message of [await consumer.next(), await consumer.next()]) await consumer.fail(message);
  const first = consumer.next();
  await click('#menu a', 'Dead letters');
  await refreshed('#groups', /mailer\s+2/);
  assert.ok(!(await column('#groups')).includes('shipping'));
  await click('#groups a', 'mailer');
  await click('#letters input.pick');
  await click('#letters button', 'Mark 1 as handled');
  await submit();
  await shows('#letters tbody', /Handled.*Unhandled/s);
  assert.deepEqual(told('message', 'dlq', 'list', 'mailer', '--newest').messages.map(({ handled }) => handled), [true, false], 'the newest is the first row');
  await click('button', 'Mark all as handled');
  await submit({ typed: 'mailer' });
  await shows('#toast', /marked as handled: 1\./);
  await click('#show button', 'Unhandled');
  await shows('#letters', /There are no unhandled dead letters/);
  await click('button', 'Resend all');
  await click('dialog [name=includeHandled]');
  await submit({ typed: 'mailer' });
  await shows('#toast', /resent: 2\./);
  const again = [await first, await consumer.next()];
  assert.deepEqual(again.map(({ messageId }) => messageId).sort(), ids);

  for (const message of again) await consumer.ack(message);
  const more = ['three', 'four', `${'x'.repeat(3000)} five`].map((body) => send('mails', body));
  for (const message of [await consumer.next(), await consumer.next(), await consumer.next()]) await consumer.fail(message);
  const next = consumer.next();
  await refreshed('#letters tbody', /(Unhandled.*){3}/s);
  for (const word of ['three', 'five']) {
    await browser.fill('#letters input', word);
    await shows('#letters tbody', word === 'five' ? /^(?!.*three).*xxx/s : /^(?!.*xxx).*three/s);
    await click('#letters input.pick');
  }
  await checkPhone(browser, 'dead-letters');
  await click('#letters button', 'Resend 2');
  await submit();
  await shows('#toast', /resent: 2\./);
  assert.deepEqual([await next, await consumer.next()].map(({ messageId }) => messageId).sort(), [more[0], more[2]].sort());
}

async function checkMessages() {
  const bytes = Buffer.concat([Buffer.from([0xff, 0, 0x41]), randomBytes(4 * 1024 * 1024 - 3)]);
  fs.writeFileSync(`${scratch}/large`, bytes);
  const id = send('files', '--file', `${scratch}/large`);
  await click('#menu a', 'Messages');
  await fill('#search', { topic: 'nowhere' });
  await click('#search button');
  await shows('#notice', /nowhere/);
  await fill('#search', { topic: 'files', range: '-1h' });
  await click('#search button');
  await shows('#messages', /\(binary\)\s+4 MiB/);
  await fill('#search', { range: 'between', since: '2020-01-01T00:00', until: '2020-01-02T00:00' });
  await click('#search button');
  await shows('#messages', /No message matches/);
  await fill('#by-id', { messageId: id });
  await browser.press('Enter');
  await shows('#body', /^00000000 {2}ff 00 41 /);
  await shows('#content', /first 64 KiB of 4 MiB/);
  await click('#as button', 'Text');
  await shows('#body', /^\ufffd\\u0000A/);
  assert.ok((await downloaded('Download')).equals(bytes));
}

async function checkNewest() {
  tidectl('topic', 'create', 'paged', '--queues', '8');
  const [{ queue, offset }] = told('message', 'send', 'paged', 'oldest-one', '--tag', 'rare', '--instance', 'default').receipts;
  tidectl('message', 'send', 'paged', 'filler', '--count', '205');
  send('paged', 'newest-one');
  await visit('#/default/messages?topic=paged', '#extent', /newest 200/);
  await shows('#messages', /newest-one/);
  await browser.picture('newest');
  await click('#older');
  await shows('#extent', /no older ones/);
  await shows('#messages', /oldest-one/);
  assert.equal((await column('#messages')).length, 7);
  await fill('#search', { tag: 'rare' });
  await click('#search button');
  await soon(async () => assert.equal((await column('#messages')).length, 1));
  assert.equal(await browser.value('location.hash'), '#/default/messages?topic=paged&tag=rare');
  await fill('#search', { queue: String(queue), offset: '999' });
  await click('#search button');
  await shows('#notice', /999 .* does not exist yet/);
  await visit(`#/default/messages?topic=paged&queue=${queue}&offset=${offset}`, '#messages', /oldest-one/);
  tidectl('topic', 'delete', 'paged', '--yes');
}

async function checkTail() {
  await visit('#/default/topics/files', 'h1', /files/);
  await click('a', 'Live tail');
  await shows('#messages', /Waiting for messages/);
  await soon(async () => {
    send('files', 'first');
    assert.match(await browser.text('#messages'), /first/);
  });
  await click('button', 'Pause');
  send('files', 'meanwhile');
  await click('button', 'Resume');
  await shows('#messages', /meanwhile.*first/s);
  assert.doesNotMatch(await browser.text('#messages'), /binary/);
  await browser.fill('#messages input', 'at-the-end');
  send('files', `long ${'x'.repeat(3000)} at-the-end`);
  await shows('#messages tbody', /^(?!.*first).*long x/s);
}

// No search of this small log takes 25 s, so the page gets a made-up timeout until it sends `until`.
async function checkSearchFurther() {
  const id = send('files', 'far back'), until = new Date(Date.now() + 60000).toISOString();
  await browser.value(`window.realFetch = fetch, window.fetch = async (url, options) => (url.includes('${id}') && !url.includes('until=')
    ? Response.json({ error: 'late', continue: { until: '${until}' } }, { status: 503 }) : realFetch(url, options)), true`);
  await visit(`#/default/messages/${id}`, '#main', /The search ran out of time/);
  await click('#main a', 'Search further.');
  await shows('#timeline', /Sent/);
  await shows('#content', /far back/);
  await browser.value('window.fetch = realFetch, true');
}

async function checkRecallAndResolve() {
  const lastEvent = (id) => told('message', 'story', id).events.at(-1).event;
  const delayed = send('reminders', 'later', '--delay', '1h');
  await visit(`#/default/messages/${delayed}`, '#timeline', /Waiting\s+to be delivered at/);
  await click('button', 'Recall');
  await submit({ typed: delayed.slice(-6) });
  await shows('#timeline', /Recalled/);
  assert.equal(lastEvent(delayed), 'recalled');
  for (const [action, word, event] of [['Commit', /Committed/, 'committed'], ['Roll back', /Rolled back/, 'rolled-back']]) {
    const id = send('payments', 'open', '--leave-open');
    await click('#menu a', 'Messages');
    await click('.tabs a', 'Open transactions');
    await click(`#transactions a[title="${id}"]`);
    await click('button', action);
    await submit({ typed: id.slice(-6) });
    await shows('#timeline', word);
    assert.equal(lastEvent(id), event);
  }
}

async function checkHostileText() {
  const id = send('files', `${HOSTILE}\x1b[2J</pre><script>window.ran=1</script>`, '--key', HOSTILE.replaceAll(' ', '/'), '--tag', HOSTILE, '--property', `note=${HOSTILE}`);
  await visit(`#/default/messages?key=${encodeURIComponent(HOSTILE.replaceAll(' ', '/'))}`, '#messages', /<img\/id=in.*\\u202e.*<img id=in.*\\u202e.*\\u001b/s);
  await visit(`#/default/messages/${id}`, '#body', /\\u202egpj\.exe\\u001b\[2J<\/pre><script>/);
  for (const part of ['#details', '#properties']) await shows(part, HOSTILE_SHOWN);
  await joinClassic('demo-group', 'demo', HOSTILE, HOSTILE);
  await visit('#/default/groups/demo-group', 'h1', /demo-group/);
  await refreshed('#members', new RegExp(`${HOSTILE_SHOWN.source}.*demo: ${HOSTILE_SHOWN.source}`, 's'));
  assert.doesNotMatch(await browser.value('document.body.textContent'), /[\u202e\x1b]/);
  await visit(`#/default/topics/${encodeURIComponent(HOSTILE)}`, 'h1', HOSTILE_SHOWN);
  await shows('#notice', /\w/);
  await visit(`#/default/messages/${send('files', `${'['.repeat(2000)}${']'.repeat(2000)}`)}`, '#body', /^\[\n {2}\[\n/);
  assert.deepEqual(await browser.value('[document.querySelectorAll("#in").length, window.ran ?? 0]'), [0, 0]);
}

// Gives the secret of a user that may see and use the topic `orders`, and nothing else.
async function checkUsers() {
  async function secretShown() {
    await shows('#new-secret', /^\S{16,}$/);
    const secret = await browser.text('#new-secret');
    await browser.picture('secret');
    await click('dialog button', 'Done');
    await soon(async () => assert.ok(!(await browser.value('document.body.textContent + location.href + JSON.stringify(localStorage)')).includes(secret)));
    return secret;
  }
  const rules = () => told('acl', 'list').filter(({ user }) => user === 'clerk').map(({ pattern, actions }) => `${pattern} ${actions}`).sort();
  await click('#menu a', 'Users');
  await click('button', 'Create user');
  await submit({ user: 'clerk' });
  const first = await secretShown();
  await shows('#users', /clerk/);
  await click('#users tbody tr:first-child button', 'Rotate');
  await submit({ typed: 'clerk' });
  const secret = await secretShown();
  assert.notEqual(secret, first);
  for (const pattern of ['orders', 'mails']) {
    await click('button', 'Grant access');
    for (const action of ['pub', 'sub']) await click(`dialog [name=${action}]`);
    await submit({ user: 'clerk', pattern });
    await shows('#rules', new RegExp(`clerk\\s+allow\\s+Topic\\s+${pattern}\\s+pub, sub`));
  }
  assert.deepEqual(rules(), ['mails pub,sub', 'orders pub,sub']);
  await visit('#/default/users?rules.q=mails', '#rules', /^(?!.*orders).*mails/s);
  await click('#rules button', 'Revoke');
  await submit({ typed: 'clerk' });
  await closed();
  assert.deepEqual(rules(), ['orders pub,sub']);
  await click('.tabs a', 'Audit log');
  await shows('#audit', /@local\s+user_rotate\s+clerk.*@local\s+user_create\s+clerk/s);
  return secret;
}

async function checkBills() {
  tidectl('message', 'send', 'demo', 'billed'); // The earlier messages may belong to the previous hour.
  await click('#menu a', 'Capacity and bill');
  await shows('#bill-lines', /messages\s+[1-9]/);
  await click('.tabs a', 'Past hours and totals');
  for (const period of ['Day', 'Month']) {
    await click('#by button', period);
    await shows('#tile-total b', /^0\.0[1-9]\d+ USD$/);
  }
  await click('#hours tbody a');
  await shows('#items', /Items of \d{4}-\d\d-\d\d \d\d:00.*instance\s+1/s);
  assert.match((await downloaded('Download CSV')).toString(), /^instance,hour,item,.*"default",[^\n]*"messages".*"\d{4}-\d\d","total"/s);
  await fill('#forms', { month: '2020-01' });
  await shows('#hours', /no bill for this period/);
}

async function checkKeyboard() {
  const focused = () => browser.value('document.activeElement.name || document.activeElement.innerText');
  await browser.load(`${base}/#/default/groups`);
  await shows('#groups', /billing/);
  await browser.press('Tab');
  await browser.press('Enter'); // skips the menu
  await browser.press('Tab');
  assert.deepEqual([await focused(), await browser.value('getComputedStyle(document.activeElement).outlineStyle')], ['Create group', 'solid']);
  await browser.press('Enter');
  assert.equal(await focused(), 'group');
  await browser.press('Escape');
  await closed();
  assert.equal(await focused(), 'Create group');
  await browser.press('Enter');
  await browser.type('typed');
  await browser.press('Enter');
  await shows('h1', /^typed$/);
}

async function checkPagesFit(language, pattern) {
  const [{ messageId }] = told('message', 'query', '--key', 'order-4711').messages;
  for (const page of ['start', 'overview', 'topics', 'topics/orders', 'groups', 'groups/shipping', 'messages?key=order-4711', `messages/${messageId}`, 'tail', 'transactions',
    'dead-letters', 'dead-letters/mailer', 'nodes', 'users', 'audit', 'capacity', 'bills', 'instance', 'instances']) {
    await browser.become(375, 'light');
    await visit(`#/default/${page}`, 'main:not(:has(#loading)) .card', pattern);
    assert.doesNotMatch(await browser.text('main'), /undefined|NaN|null(?! &&)|\[object/, page);
    assert.deepEqual(await browser.value(`[document.documentElement.scrollWidth, [...document.querySelectorAll('input, select, button, a')]
      .filter((one) => !one.labels?.length && !one.ariaLabel && !one.textContent).length]`), [375, 0], `${page} is too wide, or a control has no label`);
    await browser.become(1280, 'light');
    await checkPhone(browser, `${language}-${page.replace('?', '-list?').replace('/', '-one?').split('?')[0]}`);
  }
}

async function checkLooks() {
  const background = () => browser.value('getComputedStyle(document.body).backgroundColor'), light = await background();
  await checkPagesFit('en', /[a-z]/);
  await browser.fill('#language', 'zh-CN');
  await browser.fill('#theme', 'dark');
  await browser.load(`${base}/`);
  await shows('h1', /概览/);
  assert.notEqual(await background(), light);
  await checkPagesFit('zh', /\p{Script=Han}/u);
  await browser.value('localStorage.clear()');
}

async function checkNodes() {
  tidectl('dev', 'add', 'meta');
  tidectl('meta', 'join', 'meta-2', '--timeout', '60s');
  tidectl('meta', 'remove', 'meta-2', '--yes', '--timeout', '60s');
  await browser.load(`${base}/#/default/nodes`);
  const { version, nodes: [{ zone }] } = told('cluster', 'status');
  await shows('#node-list', new RegExp(`meta-1 leader.*Metadata\\s+serving\\s+${zone}\\s+${version}.*storage-1.*used, .* free.*compute-1.*${version}\\s+\\d`, 's'));
  assert.doesNotMatch(await browser.text('#node-list'), /meta-2/, 'a removed node is not listed');
  await shows('#tile-repair b', /^0$/);
  tidectl('dev', 'kill', 'storage-1');
  await refreshed('#node-list', /storage-1\s+\S+\s+Storage\s+lost/);
  await click('#menu a', 'Overview');
  await shows('#findings', /critical.*Start storage-1.*tidectl dev start storage-1/s);
  await browser.picture('remedies');
}

async function checkTenant(secret) {
  await browser.load(`${secure}/#/default/topics`);
  await logIn('clerk', secret);
  await shows('#topics', /orders/);
  assert.deepEqual([await column('#topics'), await browser.text('#instance')], [['orders'], 'default']);
  assert.doesNotMatch(await browser.text('#menu'), /Nodes/);
  await click('#topics a', 'orders');
  await click('button[aria-disabled]', 'Delete');
  await shows('#toast', /lack the right "delete"/);
  assert.equal(await browser.text('dialog'), '');
  await click('button', 'Send a test message');
  await submit({ body: 'from the clerk' });
  await click('#toast a');
  await shows('#body', /^from the clerk$/);
  assert.equal((await downloaded('Download')).toString(), 'from the clerk');
  for (const page of ['default/topics/mails', 'default/users', 'default/nodes', 'other/topics']) {
    await visit(`#/${page}`, '#notice', /\w/);
    assert.equal(await browser.text('main .card'), '', page);
  }
  await click('#logout');
  await shows('#login', /Access key/);
}

async function checkMirror() {
  tidectl('instance', 'create', 'standby', '--replicas', '1', '--shards', '1');
  send('parcels', 'a parcel to copy');
  const { rpc } = JSON.parse(read('cluster.json')).nodes.find(({ name }) => name === 'meta-1');
  const flags = ['--instance', 'standby', '--from-meta', rpc, '--from-keys', `${dir}/operator`, '--from-instance', 'default'];
  const mirror = start(`${bin}/tidectl`, ['mirror', 'run', '--dir', dir, '--topic', 'parcels', ...flags]);
  await browser.load(`${base}/#/standby/overview`);
  await refreshed('#mirror', new RegExp(`parcels\\s+caught up\\s.*pid ${mirror.pid}\\s+\\d+ m?s\\s+0\\s+0`, 's'));
  await click('#mirror a', 'parcels');
  await shows('#mirror', /refuses sends.*Source\s+\S.*Copied\s+[1-9].*Accepted losses\s+0/s);
  mirror.kill('SIGKILL');
  await refreshed('#mirror .badge', /^stopped$/);
  tidectl('mirror', 'switch', 'parcels', '--instance', 'standby', '--source-gone');
  await refreshed('#mirror', /switched.*open to producers(?!.*Behind)/s);
}

async function checkOwnRotation() {
  await browser.load(`${secure}/#/other/users`);
  await logIn('owner', told('user', 'create', 'owner', '--admin', '--instance', 'other').secretKey);
  await click('#users button', 'Rotate');
  await submit({ typed: 'owner' });
  await shows('#login', /Access key/);
  const secret = await browser.text('#new-secret');
  await click('dialog button', 'Done');
  await logIn('owner', secret);
  await shows('#users', /owner/);
  await browser.value(`window.fetch = async () => Response.json({ error: 'the leader is away' }, { status: 503 }), true`);
  await click('#logout');
  await shows('#login-error', /could not end it.*leader is away/);
}

async function checkWithoutChanges() {
  await browser.load(`${base}/#/default/topics`);
  await click('button[aria-disabled]', 'Create topic');
  const { why } = await (await fetch(`${base}/api/v1/session`)).json();
  assert.deepEqual([await browser.text('#toast'), await browser.text('dialog')], [why, '']);
}

run(async (opened) => {
  browser = opened;
  ({ shows, click, fill, visit, submit, refreshed, logIn } = visitorOf(browser));
  const isOpen = browser.open();
  for (const [topic, type = 'normal'] of [['orders'], ['parcels'], ['mails'], ['files'], ['reminders', 'delay'], ['payments', 'transaction']]) tidectl('topic', 'create', topic, '--type', type, '--queues', '1');
  tidectl('group', 'create', 'billing', '--max-attempts', '2');
  tidectl('user', 'update', client.accessKey, '--from', '127.0.0.1/32');
  tidectl('instance', 'create', 'other', '--replicas', '1', '--shards', '1');
  await isOpen;
  await browser.load(`${base}/`);
  let secret;
  await check('every text has its translation', checkTranslations);
  await step('Topics: a topic is created, changed, sent to and deleted', checkTopics);
  await fullStep('a list sorts, filters and pages by its address, and a refresh keeps focus and position', checkLists);
  await fullStep('Groups: a group is created and changed, and shows its lag and the members of both protocols', checkGroups);
  await fullStep('Overview: it shows remedies, traffic, who is behind and events', checkOverview);
  await fullStep('Groups: a reset shows its effect first', checkReset);
  await step('a failed order is followed from its key to its dead letter, resent and consumed', checkFailedOrder);
  await fullStep('Dead letters: they are marked as handled, and resent', checkDeadLetters);
  await fullStep('Messages: a binary body of 4 MiB is found by time and id, shown and downloaded', checkMessages);
  await step('Messages: the newest come first, and older ones are found by page, tag and offset', checkNewest);
  await step('Messages: the filter searches whole bodies, and what removes messages counts them first', () => checkBodyFilter(browser));
  await fullStep('Messages: the live tail loses nothing in a pause', checkTail);
  await step('A message: a search that ran out of time is continued', checkSearchFurther);
  await fullStep('A message: a delayed one is recalled, and transactions are resolved', checkRecallAndResolve);
  await step('hostile bodies, keys, tags and client names stay text', checkHostileText);
  await step('Users: a secret is shown once, rules are granted and revoked, and the audit has it', async () => { secret = await checkUsers(); });
  await fullStep('the audit log shows its newest entries, and leads to older ones', () => checkAuditPages(browser, base));
  await step('a group shows the consumer of each queue, and a topic its producers', () => checkQueuesAndProducers(browser));
  await step('a group is paused, and its finding is grouped with an equal one and links to it', () => checkPauseAndFindings(browser));
  await fullStep('Capacity and bill: hours, totals and the CSV file', checkBills);
  await fullStep('the keyboard alone creates a group', checkKeyboard);
  await fullStep('every page fits a phone, in English, and in Chinese in the dark', checkLooks);
  await fullStep('a mirror shows its source, runner and lag, and when it has stopped or is switched', checkMirror);
  await restartWithHttps('meta-1', (word) => !word.includes('open-changes'));
  await step('a tenant logs in over https, and sees and does only what its rules allow', () => checkTenant(secret));
  await step('a login lasts without its secret, and a form outlives its end', () => checkLastingLogin(browser));
  await fullStep('an instance is created, used by its owner and a viewer, and deleted', () => checkInstanceLife(browser));
  await step('behind a login proxy, a person has a role in each instance, and logs out there', () => checkProxy(browser));
  await fullStep('an admin that rotates its own secret is logged out, still sees the new one, and learns of a failed logout', checkOwnRotation);
  await step('without a login, changes are disabled with the reason', checkWithoutChanges);
  await fullStep('Nodes: every role is shown, and so is a lost node with its remedy', checkNodes);
  await check('nothing failed in the pages, and nothing left their origin', () => {
    assert.deepEqual(browser.complaints, []);
    assert.deepEqual(browser.requests.filter((url) => ![`${base}/`, `${secure}/`, 'data:image/svg+xml'].some((start) => url.startsWith(start))), []);
  });
});
