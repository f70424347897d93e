'use strict';
// The official Node client in the life of one message. usage: node search.js CLIENT.JSON ENDPOINT TOPIC GROUP fail|finish
// `fail` sends it, receives it and nacks it. `finish` receives and acknowledges it. Both print its id.
const fs = require('fs');
const path = require('path');
const [configPath, endpoints, topic, group, step] = process.argv.slice(2);
const config = JSON.parse(fs.readFileSync(configPath, 'utf8'));
process.env.GRPC_DEFAULT_SSL_ROOTS_FILE_PATH = path.resolve(path.dirname(configPath), config.ca);
const { Producer, SimpleConsumer } = require('rocketmq-client-nodejs');
const quiet = {
    debug() {},
    info() {},
    warn() {},
    error() {}
};
const base = {
    endpoints,
    namespace : '',
    sslEnabled : true,
    logger : quiet,
    requestTimeout : 60000,
    sessionCredentials : { accessKey : config.accessKey, accessSecret : config.secretKey }
};
const LONG_MS = 600000;

async function main()
{
    if (step === 'fail') {
        const producer = new Producer({...base, topic });
        await producer.startup();
        await producer.send(
            { topic, keys : [ 'order-7' ], tag : 'paid', body : Buffer.from('hello') });
    }
    const consumer = new SimpleConsumer({
        ...base,
        consumerGroup : group,
        awaitDuration : 5000,
        subscriptions : new Map([ [ topic, '*' ] ])
    });
    await consumer.startup();
    let message;
    while (!message)
        [message] = await consumer.receive(1, LONG_MS);
    await (
        step === 'fail' ? consumer.changeInvisibleDuration(message, 1000) : consumer.ack(message));
    console.log(message.messageId);
}
main().then(() => process.exit(0), error => {
    console.error(error);
    process.exit(1);
});
