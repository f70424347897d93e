'use strict';
// The official Node client does what it is told and says what happened, in the words of cluster-tests/lib/application/agent.py.
// usage: node agent.js ENDPOINTS ACCESS_KEY SECRET_KEY OUT
const fs = require('fs');
const readline = require('readline');
const { Producer, SimpleConsumer, PushConsumer, ConsumeResult } = require('rocketmq-client-nodejs');
const { TransactionResolution } =
    require('rocketmq-client-nodejs/proto/apache/rocketmq/v2/definition_pb');

const [endpoints, accessKey, accessSecret, outPath] = process.argv.slice(2);
const out = fs.openSync(outPath, 'w');
const say = (...words) => fs.writeFileSync(out, words.join(' ').replaceAll('\n', ' ') + '\n');
const logger = {
    debug() {},
    info() {},
    warn : console.error,
    error : console.error
};
const options = more => ({
    endpoints,
    namespace : '',
    logger,
    sessionCredentials : { accessKey, accessSecret },
    ...more
});
const subscription = text => text.includes('=') ? text.split('=') : [ text, '*' ];
const consuming = (consumerGroup, topics, more) =>
    options({ consumerGroup, subscriptions : new Map(topics.map(subscription)), ...more });
const word = view => [view.body, view.messageId, view.receiptHandle, view.deliveryAttempt,
    view.messageGroup, Number(view.deliveryTimestamp ?? 0)]
                         .join(',');
const consumers = {}, views = {}, transactions = {}, decisions = {}, calls = {};
let producer;

async function check(view)
{
    const decision = decisions[view.body] ?? 'unknown';
    say('checked', view.body, decision);
    return TransactionResolution[decision.toUpperCase()] ??
           TransactionResolution.TRANSACTION_RESOLUTION_UNSPECIFIED;
}

async function listen(group, view)
{
    const key = group + view.body;
    calls[key] = (calls[key] ?? 0) + 1;
    const fails = calls[key] <= Number(String(view.body)[0]);
    say('pushed', group, word(view), fails ? 'failure' : 'success');
    return fails ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
}

const verbs = {
    producer : (...topics) =>
        (producer = new Producer(options({ topics, checker : { check } }))).startup(),
    async send(topic, body, group, due) {
        const receipt = await producer.send({
            topic,
            body : Buffer.from(body),
            messageGroup : group === '-' ? undefined : group,
            deliveryTimestamp : due === '0' ? undefined : new Date(Number(due))
        });
        return `${receipt.messageId} ${receipt.recallHandle}`;
    },
    recall : async (topic, handle) => (await producer.recallMessage(topic, handle)).messageId,
    begin : async (topic, body) => (await producer.send({ topic, body : Buffer.from(body) },
                                        transactions[body] = producer.beginTransaction()))
                                       .messageId,
    decide(body, decision) {
        decisions[body] = decision;
    },
    commit : body => transactions[body].commit(),
    rollback : body => transactions[body].rollback(),
    push : (group, ...topics) => new PushConsumer(consuming(group, topics, {
        messageListener : { consume : view => listen(group, view) }
    })).startup(),
    simple : (group, topic) => (consumers[group] = new SimpleConsumer(consuming(group, [ topic ], {
        awaitDuration : 5000
    }))).startup(),
    async receive(group, topic, count, ms) {
        return (await consumers[group].receive(Number(count), Number(ms)))
            .map(view => word(views[view.receiptHandle] = view))
            .join(' ');
    },
    async ack(group, receipt) {
        await consumers[group].ack(views[receipt]);
    },
    hide : (group, receipt, ms) =>
        consumers[group].changeInvisibleDuration(views[receipt], Number(ms)),
};

process.on('uncaughtException', console.error); // of the client's own timers
readline.createInterface({ input : process.stdin })
    .on('close', () => process.exit(0))
    .on('line', async line => {
        const [number, verb, ...words] = line.split(' ');
        try {
            say(number, 'ok', await verbs[verb](...words) ?? '');
        } catch (error) {
            say(number, 'error', error);
        }
    });
