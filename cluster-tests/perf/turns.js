'use strict';
// The client side of cluster-tests/perf/turns. usage: node turns.js ENDPOINT ACCESS_KEY SECRET posts|members TOPICS|list
const crypto = require('crypto');
const { once } = require('events');
const path = require('path');
const grpc = require('@grpc/grpc-js');
const loader = require('@grpc/proto-loader');
const { Producer } = require('rocketmq-client-nodejs');
const [endpoints, accessKey, accessSecret, step, topicCount] = process.argv.slice(2);

// Messages with a property of 12 KB, which a filter has to search through.
async function posts() {
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const producer = new Producer({ endpoints, namespace: '', logger, requestTimeout: 30000, sessionCredentials: { accessKey, accessSecret }, topics: ['posts'] });
  const properties = new Map([['text', crypto.randomBytes(6000).toString('hex')]]);
  await producer.startup();
  for (let round = 0; round < 40; round++)
    await Promise.all(Array.from({ length: 25 }, (_, i) =>
      producer.send({ topic: 'posts', messageGroup: `author-${round}-${i}`, body: Buffer.from('post'), properties })));
}

function connect(file, service) {
  const includeDirs = [path.join(path.dirname(require.resolve('rocketmq-client-nodejs/package.json')), 'proto')];
  const definition = loader.loadSync(file, { includeDirs, enums: String, defaults: true });
  const Service = grpc.loadPackageDefinition(definition).apache.rocketmq.v2[service];
  return new Service(endpoints, grpc.credentials.createInsecure(), { 'grpc.max_receive_message_length': -1 });
}

function signed(clientId) {
  const metadata = new grpc.Metadata(), date = '20260101T000000Z';
  metadata.set('x-mq-client-id', clientId);
  metadata.set('x-mq-date-time', date);
  metadata.set('authorization', `MQv2-HMAC-SHA1 Credential=${accessKey}, SignedHeaders=x-mq-date-time, Signature=` +
    crypto.createHmac('sha1', accessSecret).update(date).digest('hex'));
  return metadata;
}

// Twenty members of one group subscribe to every wide topic, and stay until they are stopped. They only send their
// settings, because the official client would need minutes for the routes.
async function members() {
  const service = connect('apache/rocketmq/v2/service.proto', 'MessagingService');
  const subscriptions = Array.from({ length: Number(topicCount) }, (_, i) =>
    ({ topic: { name: `wide-${i.toString(16).toUpperCase().padStart(4, '0')}` }, expression: { type: 'TAG', expression: '*' } }));
  for (let i = 0; i < 20; i++) {
    const stream = service.Telemetry(signed(`member-${i}`));
    stream.write({ settings: { clientType: 'SIMPLE_CONSUMER', subscription: { group: { name: 'everything' }, subscriptions } } });
    const [{ status }] = await once(stream, 'data');
    if (status.code !== 'OK') throw new Error(status.message);
  }
  console.log('subscribed');
  await new Promise(() => {});
}

async function list() {
  const admin = connect(path.join(__dirname, '../e2e/clients/admin-api.d/admin.proto'), 'Admin'), metadata = signed('operator');
  for (const method of ['ListSubscription', 'DescribeSubscription']) {
    const answer = await new Promise((done, fail) =>
      admin[method]({ group: { name: 'everything' } }, metadata, (error, value) => error ? fail(error) : done(value)));
    const entries = answer.subscriptionInfo ?? answer.clientSubscriptionInfo;
    if (answer.status.code !== 'OK' || entries.length === 0) throw new Error(`${method}: ${JSON.stringify(answer.status)}`);
    console.log(`# ${method}: ${entries.length} entries`);
  }
}

({ posts, members, list })[step]().then(() => process.exit(0), error => { console.error(error); process.exit(1); });
