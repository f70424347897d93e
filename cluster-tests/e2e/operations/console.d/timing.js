// Measures how soon a page of the console is usable, and the CPU time of a node. A page is [address, selector, pattern]: it counts
// as usable when the selected element shows the pattern.
const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { soon } = require('./harness');

const TICKS = Number(execFileSync('getconf', ['CLK_TCK']));

// The result includes the child processes that have ended.
function cpuSecondsOf(pid) {
  const fields = fs.readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1).split(' ');
  return fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0) / TICKS;
}

// From the start of the navigation, with all files and requests, to the frame that shows the content.
async function loadMs(browser, instanceUrl, [address, selector, pattern]) {
  const { identifier } = await browser.call('Page.addScriptToEvaluateOnNewDocument', { source: `new MutationObserver(() => {
    if (${pattern}.test(document.querySelector('${selector}')?.textContent)) requestAnimationFrame(() => setTimeout(() => { window.usableMs ??= performance.now(); }));
  }).observe(document, { childList: true, subtree: true });` });
  await browser.load(`${instanceUrl}/${address}`);
  try {
    return await soon(async () => (await browser.value('window.usableMs')) ?? assert.fail(`${selector} does not show ${pattern}`));
  } finally {
    await browser.call('Page.removeScriptToEvaluateOnNewDocument', { identifier });
  }
}

// From a click on a link, in a console that loadMs() has opened on the same page.
async function switchMs(browser, instance, [address]) {
  await browser.value(`location.hash = '#/${instance}/none'`);
  await sleep(500);
  const begun = await browser.value(`window.usableMs = null; location.hash = '#/${instance}/${address}'; performance.now()`);
  return await soon(async () => (await browser.value('window.usableMs')) ?? assert.fail(`${address} is not shown`)) - begun;
}

module.exports = { cpuSecondsOf, loadMs, switchMs };
