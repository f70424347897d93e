// The shop and the pictures of docs/examples/console-pictures.
const fs = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { joinClassic, startConsumer } = require('./clients');
const { bin, clear, client, run, start, tidectl, told, visitorOf } = require('./harness');

const DOCS = `${__dirname}/../../../../docs`, TRAFFIC_SECONDS = Number(process.env.TIDE_TRAFFIC_SECONDS ?? 180);
const ORDER = { order: 4711, customer: 'C-20815', currency: 'EUR', total: 129.9, items: [{ sku: 'KETTLE-17', quantity: 1 }], paid: true };

function bench(seconds, ...words) {
  start(`${bin}/tidebench`, ['--endpoint', client.endpoint, '--access-key', client.accessKey, '--secret-key', client.secretKey,
    '--connections', '1', '--warmup', '0s', '--seconds', `${Math.ceil(seconds)}s`, ...words]);
}

// A consumer that takes `pauseMs` for each message, and so falls behind.
async function consumeSlowly(group, topic, pauseMs) {
  const consumer = await startConsumer(group, topic);
  for (; ; await sleep(pauseMs)) await consumer.ack(await consumer.next());
}

// Gives the id of an order that failed three times, and was resent and finished.
async function failOrders() {
  const consumer = await startConsumer('billing', 'payments');
  const send = (order) => told('message', 'send', 'payments', JSON.stringify({ ...ORDER, order }), '--key', `order-${order}`, '--tag', 'paid', '--property', 'shop=berlin').receipts[0].messageId;
  const [id] = [4711, 4718, 4730].map(send);
  for (let failures = 0; failures < 9; failures++) await consumer.fail(await consumer.next(), 1000);
  const resent = consumer.next();
  await sleep(4000);
  tidectl('message', 'dlq', 'resend', 'billing', id);
  await consumer.ack(await resent);
  return id;
}

async function openShop() {
  tidectl('topic', 'delete', 'demo', '--yes');
  tidectl('group', 'delete', 'demo-group', '--yes');
  for (const [topic, type = 'normal'] of [['orders'], ['payments'], ['page-views'], ['inventory'], ['shipments', 'fifo'], ['reminders', 'delay'], ['refunds', 'transaction']]) {
    tidectl('topic', 'create', topic, '--type', type, '--queues', '4');
  }
  for (const group of ['billing', 'shipping', 'search-index', 'fraud-check', 'analytics']) tidectl('group', 'create', group, '--max-attempts', group === 'billing' ? '3' : '17');
  for (const user of ['checkout', 'warehouse']) tidectl('user', 'create', user);
  tidectl('acl', 'grant', 'checkout', '--topic', 'orders*', '--actions', 'pub,get');
  tidectl('acl', 'grant', 'warehouse', '--topic', 'orders', '--group', 'shipping', '--actions', 'sub');
  tidectl('user', 'update', client.accessKey, '--from', '127.0.0.1/32');
  const lasting = 600; // the most that tidebench takes
  for (const [topic, rate, size] of [['orders', '24', '600'], ['page-views', '85', '200'], ['inventory', '9', '300']]) bench(lasting, '--topic', topic, '--rate', rate, '--size', size);
  bench(lasting, '--topic', 'page-views', '--group', 'analytics', '--mode', 'receive');
  for (const [group, topic, pauseMs] of [['shipping', 'orders', 45], ['fraud-check', 'orders', 110], ['search-index', 'inventory', 125]]) consumeSlowly(group, topic, pauseMs).catch(() => {});
  const failed = failOrders();
  for (const rate of ['20', '35', '15', '40', '10']) { // the waves of a busy day
    await sleep(TRAFFIC_SECONDS * 200);
    bench(TRAFFIC_SECONDS * 0.3, '--topic', 'page-views', '--rate', rate, '--size', '200');
  }
  await joinClassic('shipping', 'orders', '*', '10.0.4.17@warehouse');
  return failed;
}

run(async (browser) => {
  const id = await openShop(), { shows, visit } = visitorOf(browser);
  async function open(page) {
    await visit(`#/default/${page}`, 'main:not(:has(#loading)) .card', /\S/);
    await sleep(500);
  }
  async function become(width, height, scheme, language) {
    await browser.become(width, scheme, height);
    await browser.fill('#language', language);
    await browser.value('document.activeElement.blur()');
  }
  await browser.open();
  await browser.load(`${clear('meta-1')}/`);
  for (const [name, page, scheme, language] of [['overview', 'overview', 'light', 'en'], ['overview-zh', 'overview', 'light', 'zh-CN'], ['message', `messages/${id}`, 'dark', 'en']]) {
    await open(page);
    await become(1200, 740, scheme, language);
    await shows('#live.good', /./);
    fs.writeFileSync(`${DOCS}/console-${name}.png`, (await browser.call('Page.captureScreenshot')).data, 'base64');
  }
  if (!process.env.TIDE_SCREENSHOTS) return;
  for (const page of ['overview', 'topics', 'topics/orders', 'groups', 'groups/shipping', 'messages?topic=payments', `messages/${id}`, 'tail?topic=orders', 'transactions',
    'dead-letters', 'dead-letters/billing', 'nodes', 'users', 'audit', 'capacity', 'bills']) {
    await open(page);
    for (const [look, ...how] of [['light', 1280, 720, 'light', 'en'], ['dark', 1280, 720, 'dark', 'zh-CN'], ['phone', 375, 720, 'light', 'en']]) {
      await become(...how);
      await sleep(300);
      await browser.picture(`${look}-${page.replace(/\?.*/, '').replace(/\/.*/, '-one')}`);
    }
  }
});
