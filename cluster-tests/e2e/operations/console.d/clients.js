// Applications for the console to show: the official Node client, and a classic consumer's heartbeat.
const { once } = require('node:events');
const net = require('node:net');
const { bin, client, dir } = require('./harness');

process.env.GRPC_DEFAULT_SSL_ROOTS_FILE_PATH = `${dir}/ca.pem`;
const { Producer, SimpleConsumer } = require(`${bin}/../clients/node/node_modules/rocketmq-client-nodejs`);

const LONG_MS = 600000, HEARTBEAT = 34;
const quiet = () => {};
const options = {
  endpoints: client.endpoint, namespace: '', sslEnabled: true, requestTimeout: 60000, logger: { debug: quiet, info: quiet, warn: quiet, error: quiet },
  sessionCredentials: { accessKey: client.accessKey, accessSecret: client.secretKey },
};

async function startProducer(...topics) {
  const producer = new Producer({ ...options, topics });
  await producer.startup();
  return producer;
}

// `next` waits for a message, and `fail` gives it back at once, as a consumer does that cannot process it.
async function startConsumer(consumerGroup, topic, filter = '*') {
  const consumer = new SimpleConsumer({ ...options, consumerGroup, awaitDuration: 5000, subscriptions: new Map([[topic, filter]]) });
  await consumer.startup();
  async function next() {
    for (let tries = 0; tries < 8; tries++) {
      const [message] = await consumer.receive(1, LONG_MS);
      if (message) return message;
    }
    throw new Error(`${consumerGroup} got no message`);
  }
  return { next, ack: (message) => consumer.ack(message), fail: (message, ms = 1) => consumer.changeInvisibleDuration(message, ms) };
}

// The frame is written by hand, because no classic client lets an application choose all of its id. It has no signature, so a user must
// accept clients from the loopback address.
async function joinClassic(groupName, topic, subString, clientID) {
  const [host, port] = client.endpoint.split(':'), socket = net.connect(port, host).on('error', quiet);
  const header = Buffer.from(JSON.stringify({ code: HEARTBEAT, language: 'JAVA', version: 401, opaque: 1, flag: 0, extFields: {} }));
  const body = Buffer.from(JSON.stringify({ clientID, producerDataSet: [], consumerDataSet: [{
    groupName, consumeType: 'CONSUME_PASSIVELY', messageModel: 'CLUSTERING', consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET', unitMode: false,
    subscriptionDataSet: [{ topic, subString, expressionType: 'TAG', tagsSet: [], codeSet: [], subVersion: 1, classFilterMode: false }],
  }] }));
  const lengths = Buffer.alloc(8);
  lengths.writeUInt32BE(4 + header.length + body.length, 0);
  lengths.writeUInt32BE(header.length, 4);
  socket.write(Buffer.concat([lengths, header, body]));
  await once(socket, 'data');
  return socket;
}

module.exports = { joinClassic, startConsumer, startProducer };
