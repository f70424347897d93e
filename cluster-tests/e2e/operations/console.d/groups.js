// The part of console-pages about clients and findings: the consumers of queues, a pause, producers, and grouped findings.
const assert = require('node:assert/strict');
const { joinClassic, startConsumer, startProducer } = require('./clients');
const { soon, tidectl, told, visitorOf } = require('./harness');

const PULL = 11, PULL_MS = 1000;

function pull(socket, consumerGroup, topic, queueId) {
  const extFields = { consumerGroup, topic, queueId, queueOffset: '0', sysFlag: '4', subscription: '*' };
  const header = Buffer.from(JSON.stringify({ code: PULL, language: 'JAVA', version: 401, opaque: 2, flag: 0, extFields })), lengths = Buffer.alloc(8);
  lengths.writeUInt32BE(4 + header.length, 0);
  lengths.writeUInt32BE(header.length, 4);
  socket.write(Buffer.concat([lengths, header]));
}

async function checkQueuesAndProducers(browser) {
  const { visit, refreshed } = visitorOf(browser);
  tidectl('topic', 'create', 'crates', '--queues', '2', '--instance', 'default');
  tidectl('group', 'create', 'packing', '--instance', 'default');
  const socket = await joinClassic('packing', 'crates', '*', 'packer@1'), pulling = setInterval(() => pull(socket, 'packing', 'crates', '0'), PULL_MS);
  try {
    await visit('#/default/groups/packing', 'h1', /packing/);
    await refreshed('#queues', /crates\s+0\s+packer@1.*crates\s+1\s+no consumer/s);
    await browser.picture('queues');
  } finally {
    clearInterval(pulling);
    socket.destroy();
  }
  await startConsumer('packing', 'crates');
  await refreshed('#queues-card', /share all queues.*crates\s+0\s+shared.*crates\s+1\s+shared/s);
  const producer = await startProducer('crates');
  await visit('#/default/topics/crates', 'h1', /crates/);
  await refreshed('#producers', /@\S+\s+gRPC\s+\S+ \d\S+\s+127\.0\.0\.1:\d+/);
  await browser.picture('producers');
  await producer.shutdown();
  await refreshed('#producers', /No producer is connected/);
}

// Precondition: checkQueuesAndProducers() has run, and the instance `other` exists.
async function checkPauseAndFindings(browser) {
  const { click, refreshed, shows, submit, visit } = visitorOf(browser);
  tidectl('group', 'create', 'sorting', '--instance', 'other');
  tidectl('group', 'pause', 'sorting', '--instance', 'other');
  await visit('#/default/groups/packing', 'h1', /packing/);
  await click('button', 'Pause');
  await submit();
  await soon(() => assert.ok(told('group', 'show', 'packing', '--settings', '--instance', 'default').paused));
  await visit('#/default/groups?q=packing', 'h1', /Groups/);
  await refreshed('#groups', /packing paused/);
  await click('#menu a', 'Overview');
  await click('#findings > details > summary');
  await refreshed('#findings', /Paused groups 2 Instance default · Group packing · Instance other · Group sorting/);
  assert.doesNotMatch(await browser.text('#findings'), /tidectl group resume/);
  await click('#findings summary b', 'Paused groups');
  await shows('#findings', /resume 'packing'.*resume 'sorting'/s);
  await browser.picture('findings');
  await click('#findings .finding a', 'sorting');
  await shows('main', /sorting.*This group is paused/s);
  await click('button', 'Resume');
  await submit();
  await soon(() => assert.ok(!told('group', 'show', 'sorting', '--settings', '--instance', 'other').paused));
  tidectl('group', 'resume', 'packing', '--instance', 'default');
  await visit('#/default/groups', 'h1', /Groups/);
}

module.exports = { checkPauseAndFindings, checkQueuesAndProducers };
