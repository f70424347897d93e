# Node.js 26 or later
npm init -y >/dev/null && npm install --silent rocketmq-client-nodejs@1.0.8
cat >demo.js <<'END'
const { Producer, SimpleConsumer } = require('rocketmq-client-nodejs');
// Node.js refuses an IP address as a TLS server name, and grpc-js passes one. The certificate is still checked.
const net = require('node:net'), tls = require('node:tls'), { connect } = tls;
tls.connect = (...args) => {
  if (net.isIP(args[0].servername)) delete args[0].servername;
  return connect(...args);
};
const cluster = {
  endpoints: '@ENDPOINT@', namespace: '', sslEnabled: true,
  sessionCredentials: { accessKey: '@ACCESS_KEY@', accessSecret: '@SECRET_KEY@' },
  logger: { debug() {}, info() {}, warn: console.warn, error: console.error }, // its own writes into ~/logs
};
async function main() {
  const producer = new Producer({ ...cluster, topic: '@TOPIC@' });
  await producer.startup();
  const receipt = await producer.send({ topic: '@TOPIC@', tag: 'hello', body: Buffer.from('hello from Node') });
  console.log('sent', receipt.messageId);
  const consumer = new SimpleConsumer({ ...cluster, consumerGroup: '@GROUP@',
    subscriptions: new Map([['@TOPIC@', '*']]), awaitDuration: 5000 });
  await consumer.startup();
  for (let isMine = false; !isMine;) {
    for (const message of await consumer.receive(16, 20000)) {
      console.log('received', message.messageId, message.body.toString());
      await consumer.ack(message);
      isMine = isMine || message.messageId === receipt.messageId;
    }
  }
  await consumer.shutdown();
  await producer.shutdown();
}
main();
END
GRPC_DEFAULT_SSL_ROOTS_FILE_PATH='@CA@' node demo.js
