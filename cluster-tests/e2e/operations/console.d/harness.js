// What the console's tests share: their cluster, their checks, and a visitor's steps in the browser.
// Each of them is started as      FILE BIN CLUSTER-DIR SCRATCH-DIR HTTPS-PORT
const assert = require('node:assert/strict');
const { execFileSync, spawn } = require('node:child_process');
const fs = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { Browser } = require('./browser');

const [bin, dir, scratch, httpsPort] = process.argv.slice(2);
const PASSWORD = 'a password: lông enough';
const read = (name) => fs.readFileSync(`${dir}/${name}`, 'utf8');
const client = JSON.parse(read('client.json')), { nodes } = JSON.parse(read('cluster.json'));
const tidectl = (...words) => execFileSync(`${bin}/tidectl`, [...words, '--dir', dir], { encoding: 'utf8', stdio: 'pipe', maxBuffer: 1 << 28 });
const told = (...words) => JSON.parse(tidectl(...words, '-o', 'json'));
const clear = (name) => `http://${nodes.find((node) => node.name === name).http}`, secure = `https://127.0.0.1:${httpsPort}`;
const children = [];
let passed = 0, failed = 0;

function start(program, words) {
  children.push(spawn(program, words, { stdio: ['ignore', 'ignore', fs.openSync(`${dir}/console.log`, 'a')] }));
  return children.at(-1);
}

async function soon(test) {
  for (const until = Date.now() + 20000; ; await sleep(100)) {
    try {
      return await test();
    } catch (error) {
      if (Date.now() > until) throw error;
    }
  }
}

async function check(name, test) {
  try {
    await test();
    passed++;
    console.log(`ok - console: ${name}`);
  } catch (error) {
    failed++;
    console.log(`not ok - console: ${name}: ${error.message.slice(0, 900)}`);
  }
}

// `dev up` gives all voters the same settings, so this one is started by hand, with a port of its own.
async function restartWithHttps(name, isKept = () => true) {
  const { pid } = nodes.find((node) => node.name === name);
  const words = fs.readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0').slice(1, -1);
  tidectl('dev', 'kill', name);
  fs.writeFileSync(`${dir}/${name}/tls/console.password`, `${PASSWORD}\r\n`);
  const child = start(`${bin}/tidemq-meta`, [...words.filter(isKept), '--https', `127.0.0.1:${httpsPort}`]);
  await soon(async () => assert.equal((await fetch(`${clear(name)}/readyz`)).status, 200));
  return child;
}

// Each step waits until the page is ready for it.
function visitorOf(browser) {
  const shows = (selector, pattern) => soon(async () => assert.match(await browser.text(selector), pattern));
  const click = (selector, text) => soon(() => browser.click(selector, text));
  async function fill(form, values) {
    for (const [name, value] of Object.entries(values)) await soon(() => browser.fill(`${form} [name="${name}"]`, value));
  }
  return {
    shows, click, fill,
    async visit(address, selector, pattern) {
      await browser.value(`new Promise((resolve) => { location.hash = ${JSON.stringify(address)}; setTimeout(resolve); })`);
      await shows(selector, pattern);
    },
    // Fills in the open dialog, and presses its main button.
    async submit(values = {}) {
      await fill('dialog', values);
      await click('dialog .primary');
    },
    // For a page that waits longer than a test should before it refreshes itself.
    refreshed: (selector, pattern) => soon(async () => {
      if (pattern.test(await browser.text(selector))) return;
      await browser.click('#refresh[aria-busy="false"]');
      assert.match(await browser.text(selector), pattern);
    }),
    async logIn(key, secret) {
      await fill('#login', { key, secret });
      await browser.press('Enter');
    },
  };
}

function run(main) {
  const browser = new Browser(`${scratch}/profile`);
  process.on('exit', () => [...children, browser.process].forEach((child) => child.kill('SIGKILL')));
  process.on('SIGTERM', () => process.exit(1));
  main(browser).catch((error) => check('it ran to its end', () => { throw error; })).then(async () => {
    await browser.close();
    console.log(`${passed} passed, ${failed} failed`);
    process.exit(failed === 0 ? 0 : 1);
  });
}

module.exports = {
  PASSWORD, bin, check, clear, client, dir, httpsPort, read, restartWithHttps, run, scratch, secure, soon, start, tidectl, told, visitorOf,
};
