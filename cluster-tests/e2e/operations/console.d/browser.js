// Headless Chromium, driven by the DevTools protocol over a pipe. It resolves no name: it reaches 127.0.0.1 alone.
const { spawn } = require('node:child_process');
const fs = require('node:fs');

const FLAGS = ['--headless', '--no-sandbox', '--no-zygote', '--disable-gpu', '--disable-quic', '--no-first-run', '--no-proxy-server',
  '--disable-background-networking', '--disable-component-update', '--disable-sync', '--disable-extensions', '--disable-dev-shm-usage',
  '--hide-scrollbars', '--ignore-certificate-errors', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1', '--remote-debugging-pipe'];

class Browser {
  requests = []; // addresses that the page asked for
  complaints = []; // exceptions, and what the content security policy refused
  #calls = new Map();
  #count = 0;
  #forge = null;

  constructor(profile) {
    this.process = spawn('chromium', [...FLAGS, `--user-data-dir=${profile}`], { stdio: ['ignore', 'ignore', 'ignore', 'pipe', 'pipe'] });
    this.ended = new Promise((resolve) => this.process.on('exit', resolve));
    let rest = '';
    this.process.stdio[4].setEncoding('utf8').on('data', (data) => {
      const messages = (rest + data).split('\0');
      rest = messages.pop();
      for (const message of messages) this.#take(JSON.parse(message));
    });
  }

  #take({ id, result, error, method, params }) {
    if (id) return this.#calls.get(id)(result, error);
    if (method === 'Network.requestWillBeSent') this.requests.push(params.request.url);
    if (method === 'Runtime.exceptionThrown') this.complaints.push(params.exceptionDetails.exception?.description);
    if (method === 'Log.entryAdded' && params.entry.source === 'security') this.complaints.push(params.entry.text);
    if (method === 'Fetch.requestPaused') this.#answer(params).catch(() => {}); // the page may have given it up
  }

  async #answer({ requestId, responseStatusCode, responseHeaders }) {
    const { body } = await this.call('Fetch.getResponseBody', { requestId });
    const forged = JSON.stringify(JSON.parse(Buffer.from(body, 'base64'), this.#forge));
    await this.call('Fetch.fulfillRequest', { requestId, responseCode: responseStatusCode, body: Buffer.from(forged).toString('base64'),
      responseHeaders: responseHeaders.filter(({ name }) => name !== 'Content-Length') });
  }

  call(method, params = {}) {
    this.process.stdio[3].write(`${JSON.stringify({ id: ++this.#count, method, params, sessionId: this.session })}\0`);
    return new Promise((resolve, reject) => this.#calls.set(this.#count, (result, error) => (error ? reject(new Error(`${method}: ${error.message}`)) : resolve(result))));
  }

  // Opens a window, which all further calls address. Earlier ones stay open.
  async open() {
    this.session = undefined;
    const { targetId } = await this.call('Target.createTarget', { url: 'about:blank', newWindow: true });
    this.session = (await this.call('Target.attachToTarget', { targetId, flatten: true })).sessionId;
    await Promise.all(['Network', 'Runtime', 'Log'].map((domain) => this.call(`${domain}.enable`)));
    await this.call('Emulation.setFocusEmulationEnabled', { enabled: true });
    await this.become(1280, 'light');
  }

  async become(width, scheme, height = 800) {
    await this.call('Emulation.setDeviceMetricsOverride', { width, height, deviceScaleFactor: 1, mobile: width < 600 });
    await this.call('Emulation.setEmulatedMedia', { features: [{ name: 'prefers-color-scheme', value: scheme }] });
  }

  // The API's answers pass `reviver` on their way to the page; null ends that.
  forge(reviver) {
    this.#forge = reviver;
    return reviver ? this.call('Fetch.enable', { patterns: [{ urlPattern: '*/api/v1/*', requestStage: 'Response' }] }) : this.call('Fetch.disable');
  }

  async value(expression) {
    const { result, exceptionDetails } = await this.call('Runtime.evaluate', { expression, returnByValue: true, awaitPromise: true });
    if (exceptionDetails) throw new Error(exceptionDetails.exception.description);
    return result.value;
  }

  // What a person reads there: "" if it is not shown.
  text(selector) {
    return this.value(`((found) => (found?.checkVisibility() ? found.innerText : ''))(document.querySelector(${JSON.stringify(selector)}))`);
  }

  // Loads the page anew, even if only the fragment differs.
  async load(url) {
    await this.call('Page.navigate', { url: 'about:blank' });
    await this.call('Page.navigate', { url });
  }

  // Clicks with the mouse on the first match that shows `text`. It fails if there is none, or if something covers it.
  async click(selector, text = '') {
    const { x, y } = await this.value(`(() => {
      const [selector, text] = ${JSON.stringify([selector, text])};
      const found = [...document.querySelectorAll(selector)].find((one) => one.checkVisibility() && (text === '' || one.innerText.trim() === text));
      if (!found) throw new Error('nothing to click: ' + selector + ' ' + text);
      found.scrollIntoView({ block: 'center' });
      const box = found.getClientRects()[0], x = box.x + box.width / 2, y = box.y + box.height / 2;
      if (!found.contains(document.elementFromPoint(x, y))) throw new Error('covered: ' + selector + ' ' + text);
      return { x, y };
    })()`);
    for (const type of ['mousePressed', 'mouseReleased']) await this.call('Input.dispatchMouseEvent', { type, x, y, button: 'left', clickCount: 1 });
  }

  // Replaces the text of a field, or chooses the option of a list.
  async fill(selector, text) {
    const isTyped = await this.value(`((control, text) => {
      control.focus();
      if (control.tagName !== 'SELECT' && !/date|month/.test(control.type)) return control.select() ?? true;
      control.value = text;
      for (const name of ['input', 'change']) control.dispatchEvent(new Event(name, { bubbles: true }));
    })(document.querySelector(${JSON.stringify(selector)}), ${JSON.stringify(text)})`);
    if (isTyped) await this.type(text);
  }

  type(text) {
    return this.call('Input.insertText', { text });
  }

  async press(key) {
    const event = { key, code: key, windowsVirtualKeyCode: { Tab: 9, Enter: 13, Escape: 27 }[key] };
    await this.call('Input.dispatchKeyEvent', { type: 'keyDown', ...event, text: key === 'Enter' ? '\r' : undefined });
    await this.call('Input.dispatchKeyEvent', { type: 'keyUp', ...event });
  }

  async picture(name) {
    if (!process.env.TIDE_SCREENSHOTS) return;
    const { cssContentSize: { width, height } } = await this.call('Page.getLayoutMetrics');
    const { data } = await this.call('Page.captureScreenshot', { captureBeyondViewport: true, clip: { x: 0, y: 0, width, height, scale: 1 } });
    fs.writeFileSync(`${process.env.TIDE_SCREENSHOTS}/${name}.png`, data, 'base64');
  }

  close() {
    this.session = undefined;
    this.call('Browser.close').catch(() => {});
    return this.ended;
  }
}

module.exports = { Browser };
