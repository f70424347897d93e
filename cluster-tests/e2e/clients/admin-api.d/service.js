'use strict';
// The official Node client on what Classic.java has made, and the service Admin by Apache's own definition of it: admin.proto is
// that of apache/rocketmq-apis (3e60073), unchanged. usage: node service.js ENDPOINT OTHER_NODE SECRET
const crypto = require('crypto');
const path = require('path');
const grpc = require('@grpc/grpc-js');
const loader = require('@grpc/proto-loader');
const { Producer, SimpleConsumer } = require('rocketmq-client-nodejs');
const [endpoints, otherNode, secret] = process.argv.slice(2);
const includeDirs = [path.join(path.dirname(require.resolve('rocketmq-client-nodejs/package.json')), 'proto')];
const definition = loader.loadSync(path.join(__dirname, 'admin.proto'), { includeDirs, longs: Number, enums: String, defaults: true });
const { Admin } = grpc.loadPackageDefinition(definition).apache.rocketmq.v2;
const admin = new Admin(otherNode, grpc.credentials.createInsecure());
const quiet = { debug() {}, info() {}, warn() {}, error() {} };
const base = { endpoints, namespace: '', logger: quiet, requestTimeout: 30000, sessionCredentials: { accessKey: 'app', accessSecret: secret } };
const topic = { name: 'json-NORMAL' }, group = { name: 'json-plain' };

function callOnce(method, request, user) {
  const metadata = new grpc.Metadata(), date = '20260101T000000Z';
  metadata.set('x-mq-date-time', date);
  metadata.set('authorization', `MQv2-HMAC-SHA1 Credential=${user}, SignedHeaders=x-mq-date-time, Signature=` +
    crypto.createHmac('sha1', secret).update(date).digest('hex'));
  return new Promise(done => admin[method](request, metadata, { deadline: Date.now() + 30000 },
    (error, answer) => done(error ? { status: { code: `grpc ${error.code}`, message: error.details } } : answer)));
}

// What says "try again" is tried again: the machine may stall.
async function call(method, request, user = 'app') {
  for (let attempt = 1; ; attempt++) {
    const answer = await callOnce(method, request, user);
    if (!/(try|ask) again/.test(answer.status.message) || attempt === 20) return answer;
    await new Promise(done => setTimeout(done, 250));
  }
}

function check(name, isGood, seen) {
  console.log(isGood ? `ok - admin: ${name}` : `not ok - admin: ${name}: ${JSON.stringify(seen).slice(0, 700)}`);
}

async function expect(name, method, request, judge, user) {
  const answer = await call(method, request, user);
  check(`${method}: ${name}`, answer.status.code === 'OK' && judge(answer), answer);
  return answer;
}

async function refused(name, method, request, code, words, user) {
  const { status } = await call(method, request, user);
  check(`${method}: ${name}`, status.code === code && words.test(status.message), status);
}

async function take(consumer, count) {
  const got = new Map();
  while (got.size < count) for (const message of await consumer.receive(count - got.size, 600000)) got.set(message.messageId, message);
  return [...got.values()];
}

async function topics() {
  for (const type of ['NORMAL', 'FIFO', 'DELAY', 'TRANSACTION'])
    await expect(type, 'DescribeTopicStatus', { topic: { name: `json-${type}` }, deploymentName: 'shop' },
      answer => answer.topicMessageType === type && answer.createTimestamp.seconds > 1e9);
  await expect("another instance's own", 'DescribeTopicStatus', { topic }, answer => answer.topicMessageType === 'DELAY', 'neighbour');
  await refused("another instance's name", 'DescribeTopicStatus', { topic, deploymentName: 'shop' }, 'FORBIDDEN', /"default"/, 'neighbour');
  await refused('an unknown user', 'DescribeTopicStatus', { topic }, 'UNAUTHORIZED', /wrong/, 'nobody');
  await expect('all queues', 'GetTopicRoute', { topic },
    answer => JSON.parse(answer.topicRouteData).queueDatas.reduce((sum, queues) => sum + queues.readQueueNums, 0) === 9);
}

async function messages(ids) {
  const sent = await expect('it has an id', 'AdminSendMessage', { topic, tag: 'a', key: 'by-hand', body: Buffer.from('hand'), userProperties: { p: 'q' } },
    answer => answer.messageId.length === 34);
  ids.push(sent.messageId);
  await refused('no body', 'AdminSendMessage', { topic }, 'MESSAGE_BODY_EMPTY', /body/);
  const all = async request => {
    const found = [];
    for (let scrollId; ; ) {
      const answer = await call('QueryMessage', { topic, ...request, scrollId });
      found.push(...answer.messages ?? [answer]);
      if (!(scrollId = answer.scrollId)) return found;
    }
  };
  let found = await all({ messageKey: 'by-hand' });
  check('QueryMessage: by key', found.length === 1 && `${found[0].body}` === 'hand' && found[0].userProperties.p === 'q', found);
  found = await all({ messageId: ids[3] });
  check('QueryMessage: by id', found.length === 1 && `${found[0].body}` === 'm3', found);
  found = await all({ beginTimestamp: { seconds: 1 }, maxMessageNums: 3 });
  check('QueryMessage: by time, in pages', `${found.map(one => one.systemProperties.messageId).sort()}` === `${[...ids].sort()}`, found);
  await expect('nothing of another instance', 'QueryMessage', { topic, messageId: ids[3] }, answer => answer.messages.length === 0, 'neighbour');
  await refused('a scroll id that is none', 'QueryMessage', { topic, scrollId: 'x' }, 'BAD_REQUEST', /scroll_id/);
}

async function groups(consumer, ids) {
  const lag = (inflight, ready) => ({ accumulation: all, topicAccumulation: each }) => all.inflightMessages === inflight &&
    all.readyMessages === ready && each[topic.name].accumulation === inflight + ready;
  await expect('2 in flight, 1 ready', 'DescribeGroupAccumulation', { group }, lag(2, 1));
  await expect('times of the queues', 'QueryTimeSpan', { group, topics: [topic] }, ({ queueTimeSpanList: spans }) =>
    spans.some(span => span.delayTimeMs > 0) && spans.every(span => span.minTimestamp <= span.consumeTimestamp && span.consumeTimestamp <= span.maxTimestamp));
  const { clientInfo } = await expect('the consumer', 'ListConsumerConnection', { group, topic },
    answer => answer.clientInfo.length === 1 && answer.clientInfo[0].clientId === consumer.clientId && answer.clientInfo[0].egressIp === '127.0.0.1');
  await expect('its filter', 'GetConsumerRunningInfo', { group, clientId: clientInfo[0]?.clientId },
    answer => answer.consumerRunningInfo.subscriptions[topic.name].expression === 'a');
  await refused('a client that is none', 'GetConsumerRunningInfo', { group, clientId: 'x' }, 'NOT_FOUND', /client_id/);
  await expect('of a topic', 'ListSubscription', { topic }, ({ subscriptionInfo: [one, more] }) => !more && one.group.name === group.name &&
    one.online && one.subscriptionConsistency && one.expression.expression === 'a');
  await expect('of a group', 'DescribeSubscription', { group }, ({ clientSubscriptionInfo: [one, more] }) => !more &&
    one.clientInfo.clientId === consumer.clientId && one.subscriptionInfo.topic.name === topic.name);
  await refused("another instance's group", 'DescribeGroupAccumulation', { group }, 'CONSUMER_GROUP_NOT_FOUND', /"default"/, 'neighbour');
  await expect('its instance alone', 'GetProxyRuntimeStats', {}, answer => answer.proxyName === 'compute-2' && answer.consumers === 0, 'neighbour');
  const reset = { group, topic, resetTimestamp: { seconds: 1 } };
  await refused('no admin', 'ResetGroupOffset', reset, 'FORBIDDEN', /only admin users/);
  await expect('an admin', 'ResetGroupOffset', reset, () => true, 'boss');
  await expect('all is ready again', 'DescribeGroupAccumulation', { group, topics: [topic] }, lag(0, ids.length));
  const again = (await take(consumer, ids.length)).map(message => message.messageId);
  check('and comes again', `${again.sort()}` === `${[...ids].sort()}`, again);
}

async function main() {
  const producer = new Producer({ ...base, topic: topic.name, maxAttempts: 1 });
  const consumer = new SimpleConsumer({ ...base, consumerGroup: group.name, awaitDuration: 1000, subscriptions: new Map([[topic.name, 'a']]) });
  await Promise.all([producer.startup(), consumer.startup()]);
  const ids = [];
  for (let i = 0; i < 8; i++) ids.push((await producer.send({ topic: topic.name, tag: 'a', body: Buffer.from(`m${i}`) })).messageId);
  const got = await take(consumer, ids.length);
  check('the gRPC client sends and receives by what was made', got.every(message => ids.includes(message.messageId)), got);
  for (const message of got.slice(2)) await consumer.ack(message);
  await topics();
  await messages(ids);
  await groups(consumer, ids);
  for (const method of ['DeleteSubscription', 'PrintThreadStackTrace', 'VerifyMessage']) await refused('a sentence', method, {}, 'UNSUPPORTED', /tidectl/);
  await refused('a sentence', 'ChangeLogLevel', {}, 'grpc 7', /--log-level/);
}

main().then(() => process.exit(0), error => {
  console.log(error.stack);
  process.exit(1);
});
