// The Node.js client of ONS. test_classic_integrations.py describes the arguments and the output.
'use strict';
const { Consumer, Message, Producer } = require('ali-ons');

const [nameSrv, accessKeyId, accessKeySecret, topic] = process.argv.slice(2);
// The client demands an HTTP client, which it would use only to look for a name server.
const httpclient = { request: () => Promise.reject(new Error('the name server is given')) };
const options = { nameSrv, accessKeyId, accessKeySecret, httpclient };

async function main() {
  const consumer = new Consumer({ ...options, consumerGroup: `GID_${topic}` });
  consumer.on('error', console.error);
  consumer.subscribe(topic, '*', async message => console.log(`received ${message.body} ${message.tags} ${message.keys}`));
  const producer = new Producer({ ...options, producerGroup: `GID_${topic}_producer` });
  for (let i = 1; i <= 20; i++) {
    const message = new Message(topic, `tag${i}`, `body${i}`);
    message.keys = [`key${i}`];
    await producer.send(message);
  }
}
main();
