// The checks of cluster-tests/e2e/operations/test_console.py.      run.js BIN CLUSTER-DIR SCRATCH-DIR HTTPS-PORT
const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const net = require('node:net');
const { setTimeout: sleep } = require('node:timers/promises');
const {
  PASSWORD, bin, check, clear, client, dir, httpsPort, read, restartWithHttps, run, secure, soon, start, tidectl, told,
} = require('./harness');

const OPERATOR = `@operator:${PASSWORD}`;
const bodies = [];

function get(url, options = {}) {
  return new Promise((resolve, reject) => {
    require(`node:${url.split(':')[0]}`).get(url, { ca: read('ca.pem'), agent: false, ...options }, async (response) => {
      const certificate = response.socket.getPeerCertificate?.().fingerprint256;
      const body = Buffer.concat(await response.toArray()).toString();
      bodies.push(body);
      resolve({ code: response.statusCode, headers: response.headers, body, certificate });
    }).on('error', reject);
  });
}
const codeOf = async (url, options) => (await get(url, options)).code;

async function api(base, path, auth) {
  const { code, body } = await get(`${base}/api/v1/${path}`, { auth });
  assert.equal(code, 200, `${path}: ${body}`);
  return JSON.parse(body);
}

// tidectl's answer, cut down to the fields that the API has.
function cut(all, like) {
  if (Array.isArray(like)) return all.map((item) => cut(item, like[0]));
  return like !== null && typeof like === 'object' ? Object.fromEntries(Object.keys(like).map((key) => [key, cut(all[key], like[key])])) : all;
}

function assertDescribed(value, schema, document) {
  if (schema.$ref) schema = document.components.schemas[schema.$ref.split('/').pop()];
  const type = value === null ? 'null' : Array.isArray(value) ? 'array' : Number.isInteger(value) ? 'integer' : typeof value;
  assert.ok(schema.enum ? schema.enum.includes(value) : [schema.type].flat().includes(type), `${JSON.stringify(value)} is no ${schema.type ?? schema.enum}`);
  if (type === 'array') for (const item of value) assertDescribed(item, schema.items, document);
  if (type !== 'object') return;
  for (const key of new Set([...schema.required, ...Object.keys(value)])) {
    assert.ok(key in schema.properties && key in value, `${key} is not in both`);
    assertDescribed(value[key], schema.properties[key], document);
  }
}

async function checkPage(browser, base) {
  const shows = (selector, pattern) => soon(async () => assert.match(await browser.text(selector), pattern));
  await browser.call('Page.navigate', { url: `${base}/#/default/capacity` });
  await check('the page of a follower shows the tide', async () => {
    await shows('#tile-traffic b', /^[1-9]\d* TPS$/);
    await shows('#tile-throttled', /[1-9]\d* units in (3 min|the \d+ s that are known)/);
    await shows('#legend', /Threshold 100\s+Lossless 30\s+Maximum 100/);
    await shows('#changes', /Threshold \d+ → 100\s+\w/);
    await shows('#changes', /Nodes wanted 1 → 2\s+\d+ TPS need/);
    await shows('#pool', /advice only/);
    await shows('#nodes', /meta-1.*storage-1.*compute-1/s);
    await soon(async () => assert.deepEqual((await api(base, 'health')).findings, []));
    await shows('#bill-lines', /reserved-tps\s+10/);
    const peak = (label) => browser.value(`Math.max(...Chart.getChart('traffic').data.datasets.find((set) => set.label === '${label}').data.map((point) => point.own ?? 0))`);
    assert.ok(await peak('Sent') > 0 && await peak('Throttled') > 0);
    await browser.picture('light');
  });
  await check('in the dark, and on a phone', async () => {
    const colour = `Chart.getChart('traffic').data.datasets[0].borderColor`, light = await browser.value(colour);
    await browser.become(1280, 'dark');
    await soon(async () => assert.notEqual(await browser.value(colour), light));
    await browser.picture('dark');
    await browser.become(360, 'light');
    await soon(async () => assert.deepEqual(await browser.value(`[document.documentElement.scrollWidth, ${colour}]`), [360, light]));
    await browser.picture('phone');
    await browser.become(1280, 'light');
  });
  // Names cannot hold markup today, so it is put into the answers. The page must not rely on that rule.
  await check('names and texts stay text', async () => {
    const markup = '"><img id=in src=in><script>window.ran=1</script>';
    const texts = ['name', 'reason', 'item', 'unit', 'currency', 'region', 'leader', 'answeredBy', 'state', 'mode', 'error'];
    await browser.forge((key, value) => (texts.includes(key) || value === 'shop' ? markup : value));
    for (const selector of ['#instance', '#changes', '#nodes', '#bill', '#plan', '#about']) await shows(selector, /<img id=in/);
    await browser.value(`location.hash = ${JSON.stringify(`no${markup}`)}`);
    await shows('#notice', /no instance.*img/);
    assert.deepEqual(await browser.value('[document.querySelectorAll("#in").length, window.ran ?? 0]'), [0, 0]);
    await browser.forge(null);
  });
  await check('changes keep their order, and one that did not happen is not shown as done', async () => {
    const change = (second, from, to, applied) => ({ at: `2026-01-01T00:00:0${second}.000Z`, from, to, applied, reason: 'why' });
    const history = [change(5, 0, 10, true), change(5, 10, 20, true), change(4, 20, 30, true), change(6, 30, 40, false)];
    await browser.value('location.hash = "default"');
    await browser.forge((key, value) => (key === '' && value.history ? { ...value, history: value.instance ? history : [] } : value));
    await shows('#changes', /stays 30, target 40.*20 → 30.*10 → 20.*none → 10/s);
    await browser.forge((key, value) => (value === 'awake' ? 'asleep' : value));
    await shows('#instance', /default \(asleep\)/);
    await shows('#tile-nodes', /it sleeps/);
    await browser.forge(null);
  });
  await check('an instance without traffic says so', async () => {
    await browser.value('location.hash = "shop"');
    await shows('#traffic-note', /No traffic/);
    await shows('#tile-threshold b', /none/);
    assert.doesNotMatch(await browser.text('body'), /undefined|NaN|null/);
  });
  await check('nothing failed in the page, and nothing left its origin', async () => {
    assert.deepEqual(browser.complaints, []);
    assert.deepEqual(browser.requests.filter((url) => !url.startsWith(`${base}/`)), []);
    await assert.rejects(browser.value('document.body.innerHTML = "<b>"'), /TrustedHTML/);
  });
  return shows;
}

async function checkLogin(browser, shows, secret) {
  const logIn = (key, text) => browser.value(`document.getElementById('key').value = '${key}'; document.getElementById('secret').value = '${text}';
    document.querySelector('#login button').click()`);
  await browser.call('Page.navigate', { url: `${secure}/#//capacity` });
  await check('with TLS the page wants a login, and shows a user his instance alone', async () => {
    await shows('#login', /Access key/);
    await logIn('app', 'wrong');
    await shows('#login-error', /wrong/);
    await browser.picture('login');
    await logIn('app', secret);
    await shows('#tile-threshold b', /none/);
    assert.equal(await browser.text('#instance'), 'shop');
    assert.doesNotMatch(await browser.value('document.body.textContent'), /default|compute-1/);
    await browser.value('document.getElementById("logout").click()');
    await shows('#login', /Access key/);
    await logIn('@operator', PASSWORD);
    await shows('#instance', /default\s+shop/);
  });
}

async function checkApi(bases) {
  await check('each voter answers as tidectl does', () => soon(async () => {
    const answers = [['instances', told('instance', 'list')], ['instances/default/capacity', told('instance', 'capacity', 'default')],
      ['instances/default/bill', told('bill', 'show')], ['compute/capacity', told('compute', 'capacity')]];
    const usage = told('instance', 'usage', 'default');
    assert.ok(answers[2][1].usage.sent > 0 && answers[2][1].usage.received > 0 && usage.seconds.some((one) => one.throttledSent > 0));
    for (const base of bases) {
      for (const [path, all] of answers) await api(base, path).then((answer) => assert.deepEqual(answer, cut(all, answer)));
      const answer = await api(base, 'instances/default/usage');
      assert.deepEqual({ ...answer, seconds: answer.seconds.slice(0, usage.seconds.length) }, cut(usage, answer));
      assert.equal((await api(base, 'instances/default/usage?since=2s')).seconds.length, 2);
    }
  }));
  await check('and as openapi.json says', async () => {
    const document = await api(bases[0], 'openapi.json');
    // These are the routes that the node answers itself. The API's own test covers those of tidectl.
    for (const path of ['/cluster', '/health', '/compute/capacity', '/instances', ...['capacity', 'usage', 'bill'].map((noun) => `/instances/{instance}/${noun}`)]) {
      const { responses } = document.paths[path].get;
      assertDescribed(await api(bases[0], path.slice(1).replace('{instance}', 'default')), responses[200].content['application/json'].schema, document);
    }
  });
  await check('bad requests are refused', async () => {
    const at = `${bases[0]}/api/v1/instances`;
    for (const since of ['0', '-1', '2h', 'x', '%ff', '9'.repeat(30)]) assert.equal(await codeOf(`${at}/default/usage?since=${since}`), 400);
    for (const name of ['nobody', '%3Cb%3E', '%ff', '..%2f..', 'default%00x', 'a'.repeat(3000)]) assert.equal(await codeOf(`${at}/${name}/bill`), 404);
    assert.equal(await codeOf(`${at}/default/usage`, { method: 'DELETE' }), 405);
    for (const [port, bytes] of [[httpsPort, 'GET / HTTP/1.1\r\n\r\n'], [new URL(at).port, '\x16\x03\x01\xff\r\n\r\n'],
      [new URL(at).port, 'GET /api/v1/cluster HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\nshort'],
      [new URL(at).port, 'GET /api/v1/instances/default/bill HTTP/1.1\r\nHost: localhost\r\n\r\n']]) {
      await new Promise((resolve) => net.connect(port, '127.0.0.1').on('error', () => {}).on('close', resolve).resume().end(bytes));
    }
    assert.equal(await codeOf(at), 200);
  });
}

async function checkMetrics(leader, follower) {
  const sum = (text, name, label) => text.split('\n').filter((line) => line.startsWith(`${name}{`) && line.includes(label))
    .reduce((total, line) => total + Number(line.split(' ').pop()), 0);
  const { usage } = told('bill', 'show');
  await check("RocketMQ's metrics count what the bill does", async () => {
    const { body } = await get(`${clear('compute-1')}/metrics`), of = 'node_id="compute-1",instance_id="default",topic="tide"';
    const all = ['messages_in', 'messages_out'].map((name) => sum(body, `rocketmq_${name}_total`, 'instance_id="default"'));
    assert.deepEqual(all, [usage.sent, usage.received]);
    assert.equal(sum(body, 'rocketmq_throughput_in_total', `${of},message_type="normal"`), 100 * sum(body, 'rocketmq_messages_in_total', of));
    assert.equal(sum(body, 'rocketmq_throughput_out_total', `${of},consumer_group="reader"`), 100 * 5);
  });
  await check('the leader alone has those of instances', () => soon(async () => {
    const { body } = await get(`${clear(leader)}/metrics`), of = (name) => sum(body, `tidemq_instance_${name}`, 'instance_id="default"');
    const capacity = told('instance', 'capacity', 'default'), { seconds } = told('instance', 'usage', 'default');
    assert.deepEqual(['lossless_tps', 'threshold_tps', 'maximum_tps'].map(of), [30, capacity.current, 100]);
    assert.equal(of('units_throttled_sent_total'), seconds.reduce((total, one) => total + one.throttledSent, 0));
    assert.doesNotMatch((await get(`${clear(follower)}/metrics`)).body, /^tidemq_instance_/m);
  }));
}

async function checkAccess(follower, voter, secret) {
  const user = `app:${secret}`, at = `${secure}/api/v1`;
  await check('without TLS it is for loopback, under that name and not through a proxy', async () => {
    for (const path of ['/', '/api/v1/instances']) {
      assert.equal(await codeOf(clear(follower) + path, { headers: { Host: 'localhost:1' } }), 200);
      for (const headers of [{ Host: 'rebound.test' }, { Host: '127.0.0.1.rebound.test' }, { 'X-Forwarded-For': '192.0.2.1' }]) {
        assert.equal(await codeOf(clear(follower) + path, { headers }), 403);
      }
    }
  });
  await check('with TLS nothing is told without a login', async () => {
    for (const path of ['cluster', 'health', 'instances', 'compute/capacity', 'instances/shop/usage']) assert.equal(await codeOf(`${at}/${path}`), 401);
    for (const Authorization of ['Basic', 'Basic !!!', `Basic ${'A'.repeat(4000)}`, `Bearer ${secret}`]) {
      assert.equal(await codeOf(`${at}/instances`, { headers: { Authorization } }), 401);
    }
    for (const auth of ['@operator:', 'nobody:', `@operator:${secret}`]) assert.equal(await codeOf(`${at}/instances`, { auth }), 401);
    assert.equal(await codeOf(`${secure}/metrics`, { auth: user }), 404);
  });
  await check("for a user another tenant's instance is like one that is not there", async () => {
    for (const noun of ['capacity', 'usage', 'bill']) {
      assert.equal((await api(secure, `instances/shop/${noun}`, user)).instance, 'shop');
      assert.equal((await api(secure, `instances/default/${noun}`, OPERATOR)).instance, 'default');
      const [other, absent] = await Promise.all(['default', 'nobody'].map((name) => get(`${at}/instances/${name}/${noun}`, { auth: user })));
      assert.deepEqual([other.code, other.body], [404, absent.body]);
    }
    assert.deepEqual((await api(secure, 'instances', user)).map(({ instance }) => instance), ['shop']);
    assert.equal((await api(secure, 'cluster', user)).nodes, undefined);
    assert.equal(await codeOf(`${at}/compute/capacity`, { auth: user }), 403);
  });
  await check('a deleted user is out', async () => {
    tidectl('user', 'delete', 'app', '--instance', 'shop', '--yes');
    await soon(async () => assert.equal(await codeOf(`${at}/instances`, { auth: user }), 401));
  });
  await check('guessing ends, for that address', async () => {
    const from = { localAddress: '127.0.0.2' }, codes = [];
    while (codes.length < 20) codes.push(await codeOf(`${at}/instances`, { ...from, auth: `@operator:${codes.length}` }));
    assert.deepEqual([codes[0], codes.includes(429)], [401, true]);
    assert.equal(await codeOf(`${at}/instances`, { auth: OPERATOR }), 200);
  });
  await check('a new certificate is taken up', async () => {
    const { certificate } = await get(`${secure}/`);
    for (const end of ['pem', 'key']) fs.copyFileSync(`${dir}/compute-1/tls/public.${end}`, `${dir}/${follower}/tls/public.${end}`);
    voter.kill('SIGHUP');
    await soon(async () => assert.notEqual((await get(`${secure}/`)).certificate, certificate));
  });
  await check('no secret was served or logged', () => {
    for (const text of [secret, client.secretKey, PASSWORD, 'PRIVATE KEY']) assert.ok(![...bodies, read('console.log')].some((body) => body.includes(text)));
  });
}

async function checkFaults(browser, shows, [leader, follower, third], voter) {
  await browser.call('Page.navigate', { url: `${clear(follower)}/#default` });
  await shows('#live', /live/);
  await check('lost storage is shown, and so is its return', async () => {
    tidectl('dev', 'kill', 'storage-1');
    await shows('#health', /Sends fail for instance default.*Storage node storage-1 is lost/s);
    await shows('#nodes', /storage-1 lost/);
    await shows('#live', /critical/);
    await browser.picture('critical');
    tidectl('dev', 'start', 'storage-1');
    await shows('#live', /live/);
  });
  await check('a bill without its owners says so', async () => {
    tidectl('dev', 'kill', 'compute-1');
    assert.equal((await api(clear(follower), 'instances/default/bill')).silentShards, 4);
    await shows('#health', /No compute node serves/);
    await shows('#tile-nodes b', /^0$/);
  });
  await check('without a leader the page shows no traffic, and says why', async () => {
    for (const name of [leader, third]) tidectl('dev', 'kill', name);
    await shows('#notice', /No metadata node leads/);
    assert.equal(await browser.text('#tile-traffic b'), '–');
    await shows('#nodes', new RegExp(`${third} lost`));
    await browser.picture('no-leader');
  });
  await check('with the next leader it goes on', async () => {
    tidectl('dev', 'start', leader);
    await shows('#tile-traffic b', /^0 TPS/);
  });
  await check('a voter stops in order while requests wait, and the page says that it is gone', async () => {
    tidectl('dev', 'start', 'compute-1');
    await soon(async () => assert.equal((await api(clear(follower), 'instances/default/bill')).silentShards, 0));
    const { pid } = JSON.parse(read('cluster.json')).nodes.find(({ name }) => name === 'compute-1');
    process.kill(pid, 'SIGSTOP');
    try {
      const waiting = get(`${clear(follower)}/api/v1/instances/default/bill`).catch(() => {}), ended = once(voter, 'exit');
      await sleep(200);
      voter.kill('SIGTERM');
      assert.deepEqual((await Promise.all([ended, waiting]))[0], [0, null]);
    } finally {
      process.kill(pid, 'SIGKILL');
    }
    await shows('#notice', /does not answer.*old/);
  });
  await check('--console-open=false shuts it for loopback, too', async () => {
    const shut = start(voter.spawnfile, [...voter.spawnargs.slice(1), '--console-open=false']);
    await soon(async () => assert.equal(await codeOf(`${clear(follower)}/api/v1/instances`), 403));
    assert.deepEqual([await codeOf(`${clear(follower)}/metrics`), await codeOf(`${secure}/`)], [200, 200]);
    shut.kill();
    await once(shut, 'exit');
  });
  await check('--https with a broken certificate is refused', () => {
    fs.writeFileSync(`${dir}/${follower}/tls/public.pem`, 'none');
    assert.throws(() => execFileSync(voter.spawnfile, voter.spawnargs.slice(1), { stdio: 'pipe', timeout: 20000 }), /public\.pem is damaged: .*no valid PEM certificate\. Put/);
  });
}

async function main(browser) {
  // Usage leaves out the second in which the leader began, and its counters do not. So nothing is throttled in that one.
  await soon(() => {
    tidectl('message', 'send', 'demo', 'first');
    assert.notEqual(told('instance', 'usage', 'default').seconds.length, 0);
  });
  tidectl('instance', 'update', 'default', '--mode', 'reserved', '--reserved', '10');
  tidectl('topic', 'create', 'tide');
  tidectl('group', 'create', 'reader');
  const load = start(`${bin}/tidebench`, ['--endpoint', client.endpoint, '--access-key', client.accessKey, '--secret-key', client.secretKey,
    '--topic', 'tide', '--size', '100', '--rate', '80', '--connections', '1', '--warmup', '0s', '--seconds', '150s']);
  tidectl('instance', 'create', 'shop', '--replicas', '1');
  const secret = told('user', 'create', 'app', '--instance', 'shop').secretKey, { leader } = told('cluster', 'status');
  const voters = [leader, ...['meta-1', 'meta-2', 'meta-3'].filter((name) => name !== leader)], follower = voters[1];
  const [voter] = await Promise.all([restartWithHttps(follower), browser.open()]);
  for (let i = 0; i < 5; i++) tidectl('message', 'receive', 'tide', '--group', 'reader', '--count', '1', '--ack');
  const shows = await checkPage(browser, clear(follower));
  load.kill();
  await checkLogin(browser, shows, secret);
  await checkApi(voters.map(clear));
  await checkMetrics(told('cluster', 'status').leader, voters.findLast((name) => name !== told('cluster', 'status').leader));
  await checkAccess(follower, voter, secret);
  await checkFaults(browser, shows, voters, voter);
}

run(main);
