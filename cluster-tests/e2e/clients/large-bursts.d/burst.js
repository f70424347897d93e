'use strict';
// Bursts by the official Node client: all messages of one are sent at once.
// usage: node burst.js ENDPOINT ACCESS_KEY SECRET_KEY [COUNT BYTES]...
const { Producer } = require('rocketmq-client-nodejs');

async function send(endpoints, accessKey, accessSecret, ...bursts)
{
    const producer = new Producer({
        endpoints,
        namespace : '',
        sessionCredentials : { accessKey, accessSecret },
        topics : [ 'demo' ],
        maxAttempts : 1,
        requestTimeout : 120000
    });
    await producer.startup();
    for (let at = 0; at < bursts.length; at += 2) {
        const message = { topic : 'demo', body : Buffer.alloc(Number(bursts[at + 1])) };
        await Promise.all(
            Array.from({ length : Number(bursts[at]) }, () => producer.send(message)));
    }
}

send(...process.argv.slice(2)).then(() => process.exit(0), error => {
    console.log(String(error));
    process.exit(1);
});
