'use strict';
// The official Node client beside `tidectl group`. usage: node groups.js DIR TIDECTL HISTORY KILLS
// Prints a line for each step that went as it should, and writes a history for tide-check.
const assert = require('assert').strict;
const fs = require('fs');
const path = require('path');
const { execFile } = require('child_process');
const [dir, program, historyPath, kills] = process.argv.slice(2);
const read = name => JSON.parse(fs.readFileSync(path.join(dir, name), 'utf8'));
const config = read('client.json');
process.env.GRPC_DEFAULT_SSL_ROOTS_FILE_PATH = path.resolve(dir, config.ca);
const { Producer, SimpleConsumer, PushConsumer, ConsumeResult } = require('rocketmq-client-nodejs');
const computes = read('cluster.json').nodes.filter(node => node.role === 'compute');
const base = {
    endpoints : config.endpoint,
    namespace : '',
    sslEnabled : true,
    logger : { debug() {}, info() {}, warn() {}, error() {} },
    requestTimeout : 60000,
    sessionCredentials : { accessKey : config.accessKey, accessSecret : config.secretKey }
};
const INVALID_RECEIPT = 40013;
const pause = ms => new Promise(done => setTimeout(done, ms));
const now = () => Number(process.hrtime.bigint() / 1000n);
const step = text => console.log(`step: ${text} (at ${Math.round(process.uptime())} s)`);
const started = async client => {
    await client.startup();
    return client;
};
const run = (...words) => new Promise(done => execFile(program, [...words, '--timeout', '60s' ],
                                          (error, out, said) => done({ error, out, said })));
async function tidectl(...words)
{
    const { error, out, said } = await run(...words, '-o', 'json');
    assert(!error, `${words.join(' ')}: ${said}`);
    return out.trim() ? JSON.parse(out) : null;
}
async function until(condition)
{
    while (!await condition())
        await pause(50);
}
const simple = (consumerGroup, topic, filter, awaitDuration) => started(new SimpleConsumer(
    {...base, consumerGroup, awaitDuration, subscriptions : new Map([ [ topic, filter ] ]) }));
const counts = async group => {
    const { lag, inflight, ready } = await tidectl('group', 'show', group, '--lag');
    return [ lag, inflight, ready ];
};
async function metric(name, group)
{
    const pages = await Promise.all(
        computes.map(async node => (await fetch(`http://${node.http}/metrics`)).text()));
    return pages.join('')
        .split('\n')
        .filter(line => line.startsWith(`${name}{`) && line.includes(`consumer_group="${group}"`))
        .reduce((sum, line) => sum + Number(line.split(' ').pop()), 0);
}

async function commands(producer)
{
    const topic = 'orders';
    for (let i = 0; i < 12; i++)
        await producer.send({ topic, tag : 'a', body : Buffer.from(`${i}`) });
    const consumer = await simple('billing', topic, 'a||b', 60000);
    const held = [];
    while (held.length < 5)
        held.push(...await consumer.receive(1, 600000));
    await consumer.ack(held[0]);
    await consumer.ack(held[1]);
    const shown = await tidectl('group', 'show', 'billing', '--lag');
    assert.deepEqual(
        [ shown.lag, shown.inflight, shown.ready, shown.complete ], [ 10, 3, 7, true ]);
    assert(shown.lagMs >= shown.inflightMs && shown.inflightMs > 0 && shown.readyMs > 0);
    assert.equal(shown.topics[0].queues.reduce((sum, queue) => sum + queue.maxOffset, 0), 12);
    step('lag, in flight and ready are exact');
    assert.equal(shown.members.length, 1);
    const [member] = shown.members;
    assert.deepEqual(
        [ member.clientId, member.type, member.connected ], [ consumer.clientId, 'simple', true ]);
    assert.match(
        `${member.address} ${member.language} ${member.version}`, /^127\.0\.0\.1:\d+ \w+ \d/);
    assert.deepEqual(member.subscriptions, [ { topic, filterType : 'tag', filter : 'a||b' } ]);
    step('a member, with its address, version and subscription');
    await until(async () => await metric('rocketmq_consumer_lag_messages', 'billing') === 10 &&
                            await metric('rocketmq_consumer_inflight_messages', 'billing') === 3);
    step('the metrics of both nodes add up to it');

    const plan = await tidectl('group', 'reset', 'billing', '--to', 'latest', '--dry-run');
    assert.deepEqual([ plan.topics[0].lagBefore, plan.topics[0].lag ], [ 10, 0 ]);
    assert.deepEqual(await counts('billing'), [ 10, 3, 7 ]);
    step('a dry run changes nothing');
    const stored = (await tidectl('message', 'receive', topic, '--group', 'reader', '--count', '12',
                        '--wait', '60s'))
                       .messages.map(message => message.stored)
                       .sort();
    await tidectl('group', 'reset', 'billing', '--to', stored[7]);
    assert.equal((await counts('billing'))[2], stored.filter(time => time >= stored[7]).length);
    step('a reset to a time');
    await tidectl('group', 'reset', 'billing', '--to', 'latest');
    assert.deepEqual(await counts('billing'), [ 0, 0, 0 ]);
    const parked = consumer.receive(12, 600000);
    await until(async () => (await (await fetch(`http://${computes[0].http}/metrics`)).text() +
                             await (await fetch(`http://${computes[1].http}/metrics`)).text())
                                .includes('tidemq_compute_polls_parked_count 1'));
    await tidectl('group', 'reset', 'billing', '--to', 'earliest', '--topic', topic);
    const again = await parked;
    assert(again.length > 0);
    step('a poll that waits gets what a reset brings back');
    while (again.length < 12)
        again.push(...await consumer.receive(12, 600000));
    await assert.rejects(consumer.ack(held[2]), error => error.code === INVALID_RECEIPT);
    assert.deepEqual(await counts('billing'), [ 12, 12, 0 ]);
    await consumer.ack(again.find(view => view.messageId === held[2].messageId));
    assert.deepEqual(await counts('billing'), [ 11, 11, 0 ]);
    step('an old receipt does not fit the new delivery');
    const audit =
        (await run('audit', 'list')).out.split('\n').filter(line => line.includes('group_reset'));
    assert.equal(audit.length, 3);
    assert.match(audit[2], /OK +group_reset default\/billing +topic=orders to=earliest/);
    step('the audit has each reset, and no dry run');

    await tidectl('group', 'create', 'failing', '--max-attempts', '1', '--retry', 'fixed:1s');
    await started(new PushConsumer({
        ...base,
        consumerGroup : 'failing',
        subscriptions : new Map([ [ topic, '*' ] ]),
        messageListener : {
            consume : async view =>
                view.body.toString() === '3' ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS
        }
    }));
    await until(async () => {
        const { members, deadLetters, lag } = await tidectl('group', 'show', 'failing', '--lag');
        return members.some(one => one.type === 'push') && deadLetters >= 1 && lag === 0;
    });
    assert(await metric('rocketmq_send_to_dlq_messages_total', 'failing') >= 1);
    step('a push consumer, and its dead letter');
}

// ---- under load and kills

const history = [];
const topic = 'load', group = 'again';
const QUEUES = 4;
const note = (f, t0, rest) => history.push({ f, t0, t1 : now(), topic, ...rest });
const noted = f => history.filter(event => event.f === f && !event.o).length;

async function produce(producer, isOn)
{
    for (let value = 1; isOn(); value++) {
        const t0 = now();
        await producer.send({ topic, body : Buffer.from(`${value}`) })
            .then(sent => note('send', t0, { value, offset : sent.offset }),
                () => note('send', t0, { value, o : 'info' }));
        await pause(10);
    }
}

// Our receipts say where a message stands: queue u32 at 34, offset u64 at 38, attempt u32 at 46.
async function consume(consumer, p, isOn)
{
    while (isOn()) {
        const asked = now();
        const views = await consumer.receive(8, 10000).catch(async () => {
            note('receive', asked, { p, group, o : 'info' });
            await pause(50);
            return [];
        });
        const got = views.map(view => {
            const raw = Buffer.from(view.receiptHandle, 'base64url');
            const place = {
                p,
                group,
                queue : raw.readUInt32LE(34),
                offset : Number(raw.readBigUInt64LE(38)),
                attempt : raw.readUInt32LE(46)
            };
            note('got', asked, {...place, value : Number(view.body.toString()), ms : 10000 });
            return { view, place };
        });
        for (const { view, place } of got) {
            await pause(5);
            const t0 = now();
            await consumer.ack(view).then(() => note('ack', t0, place),
                error => note(
                    'ack', t0, {...place, o : error.code === INVALID_RECEIPT ? 'fail' : 'info' }));
        }
    }
}

// Whatever its exit code: the queues that it names have answered.
async function queuesOf(...words)
{
    const { out } = await run('group', ...words, '--topic', topic, '-o', 'json');
    return out.trim() ? JSON.parse(out).topics.flatMap(one => one.queues) : [];
}

async function look()
{
    const t0 = now();
    const queues = await queuesOf('show', group);
    for (const { queue, consumed, maxOffset, lag, inflight } of queues)
        note('lag', t0, { group, queue, offset : consumed, end : maxOffset, lag, inflight });
    return queues.length === QUEUES && queues.every(queue => queue.lag === 0);
}

async function reset(to)
{
    const t0 = now();
    const queues = await queuesOf('reset', group, `--to=${to}`);
    for (let queue = 0; queue < QUEUES; queue++) {
        const moved = queues.find(one => one.queue === queue);
        note('reset', t0,
            moved ? { group, queue, offset : moved.to } : { group, queue, o : 'info' });
    }
    return queues.length === QUEUES;
}

async function faults(producer)
{
    let isSending = true, isReceiving = true;
    const consumer = await simple(group, topic, '*', 1000);
    const work = [
        produce(producer, () => isSending),
        ...[1, 2].map(p => consume(consumer, p, () => isReceiving))
    ];
    const operator = (async () => {
        for (let turn = 0; isSending; turn++) {
            await look();
            await look();
            await reset([ '-300ms', 'latest', '-1s' ][turn % 3]);
        }
    })();
    const goesOn = async () => {
        const resets = noted('reset'), acks = noted('ack');
        await until(() => noted('reset') >= resets + 3 * QUEUES && noted('ack') >= acks + 30);
    };
    for (let i = 0; i < Number(kills); i++) {
        await goesOn();
        const { name } = computes[(i + 1) % computes.length];
        assert.ifError((await run('dev', 'kill', name)).error);
        assert.ifError((await run('dev', 'start', name)).error);
    }
    await goesOn();
    isSending = false;
    await Promise.all([ operator, work[0] ]);
    await until(() => reset('earliest'));
    await until(look);
    isReceiving = false;
    await Promise.all(work);
    history.push({ f : 'group', topic, group, drained : true });
    fs.writeFileSync(historyPath, history.map(event => `${JSON.stringify(event)}\n`).join(''));
    step(`${noted('reset')} resets and ${noted('lag')} lags of a queue, through ${kills} kills`);
}

async function main()
{
    for (const name of ['orders', topic])
        await tidectl('topic', 'create', name, '--queues', `${QUEUES}`);
    const producer =
        await started(new Producer({...base, topics : [ 'orders', topic ], maxAttempts : 1 }));
    await commands(producer);
    await faults(producer);
}

process.on('unhandledRejection', error => console.log(`the client: ${error}`));
main().then(() => process.exit(0), error => {
    console.log(error.stack);
    process.exit(1);
});
