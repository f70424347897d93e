'use strict';
// The official Node client and an instance that sleeps. usage: node sleep.js CLIENT.JSON TIDECTL TRIALS
// Prints a line for each step that went as it should, and `wake_ms=` with the time from a new client's start to its first receipt.
const fs = require('fs');
const path = require('path');
const execFile = require('util').promisify(require('child_process').execFile);
const [configPath, tidectl, trials] = process.argv.slice(2);
const config = JSON.parse(fs.readFileSync(configPath, 'utf8'));
process.env.GRPC_DEFAULT_SSL_ROOTS_FILE_PATH = path.resolve(path.dirname(configPath), config.ca);
const { Producer, SimpleConsumer, PushConsumer, ConsumeResult } = require('rocketmq-client-nodejs');
const quiet = {
    debug() {},
    info() {},
    warn() {},
    error() {}
};
const base = {
    endpoints : config.endpoint,
    namespace : '',
    sslEnabled : true,
    logger : quiet,
    requestTimeout : 10000,
    sessionCredentials : { accessKey : config.accessKey, accessSecret : config.secretKey }
};
const topic = 'demo';
const subscriptions = new Map([ [ topic, '*' ] ]);
const pause = ms => new Promise(done => setTimeout(done, ms));
const started = async client => {
    await client.startup();
    return client;
};
const producer = () =>
    started(new Producer({...base, topic, maxAttempts : 1 })); // no second try hides an error
const send = (client, text) => client.send({ topic, body : Buffer.from(text) });
const shards = async () =>
    JSON.parse((await execFile(tidectl, [ 'shard', 'list', '-o', 'json' ])).stdout)
        .filter(s => s.shard.startsWith('default-'));
async function asleep()
{
    while (!(await shards()).every(s => s.state === 'idle' && s.desired === '-'))
        await pause(50);
}

async function main()
{
    const old = await producer();
    await send(old, 'first');
    const times = [];
    for (let i = 0; i < trials; i++) {
        await asleep();
        const begun = performance.now();
        await send(await producer(), 'new');
        times.push(Math.round(performance.now() - begun));
    }
    console.log(`wake_ms=${times.sort((a, b) => a - b)[times.length >> 1]} of ${times}`);
    await asleep();
    await send(old, 'old');
    console.log('a producer stays connected');

    const simple = await started(
        new SimpleConsumer({...base, consumerGroup : 'simple', awaitDuration : 0, subscriptions }));
    await asleep();
    const [held] = await simple.receive(1, 60000);
    if (held)
        console.log('a poll that does not wait gets a message');
    await asleep();
    await simple.ack(held);
    console.log('a receipt outlasts the sleep');

    await asleep();
    const got = [];
    await started(new PushConsumer({
        ...base,
        consumerGroup : 'push',
        subscriptions,
        messageListener : {
            async consume(view) {
                got.push(view.body.toString());
                return ConsumeResult.SUCCESS;
            }
        }
    }));
    while (got.length < Number(trials) + 2)
        await pause(20);
    console.log('a push consumer gets all');
    const epochs = async () => (await shards()).map(s => `${s.state} ${s.epoch}`).join();
    // The bill may have woken the instance just before the consumer came, and the leader may
    // still act on what the owners reported then. The consumer wakes it again: count from there.
    await pause(500);
    let before;
    while (/idle|moving/.test(before = await epochs()))
        await pause(20);
    await pause(1200);
    const after = await epochs();
    console.log(before === after ? 'and keeps it awake' : `shards were ${before}, then ${after}`);
}

main().then(() => process.exit(0), error => {
    console.log(error.stack);
    process.exit(1);
});
