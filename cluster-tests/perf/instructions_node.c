/* A workload for `instructions`: messages are sent, received and acknowledged through produce,
 * consume, the router, the entrance and the real shards of one compute node, without the gateway.
 * The cluster is simulated, so each run executes the same instructions.
 *
 * The machines take turns: the compute node runs while the others are paused, and the other way
 * round. So all that happens inside bench_compute_turn() is the compute node's work, with the
 * simulator in the place of its kernel. */
#include <stdio.h>

#include "base/assert.h"
#include "cluster-tests/perf/instructions_cluster.h"
#include "cluster-tests/sim/harness/sim_operator.h"
#include "compute/broker/consume/consume.h"
#include "compute/broker/produce/produce.h"

#define MESSAGE_COUNT  4096u /* `instructions` divides by it */
#define BODY_BYTES     256u
#define PRODUCER_COUNT 32u /* each has one send of one message on its way */
#define CONSUMER_COUNT 8u
#define BATCH_MAX      16u
#define MS             UINT64_C(1000000)
#define TURN_NS        (1 * MS)
#define TURNS_MAX      5000u
#define SETTLE_MS      3000u
#define PATIENCE_MS    60000u /* of each request: longer than the run */

struct bench;

struct producer {
    struct bench *bench;
    struct produce_op produce;
    struct record_message message;
    char id[33];
    uint8_t body[BODY_BYTES];
};

struct consumer {
    struct bench *bench;
    struct consume_op consume;
    struct shard_ack acks[BATCH_MAX];
    struct forward_call calls[BATCH_MAX];
    uint32_t open_count; /* of acks */
};

struct bench {
    struct sim_world world;
    struct sim_operator admin;
    struct sim_node *compute;
    struct compute_node *node;
    struct topic_id topic;
    struct group_id group;
    struct prng prng;
    struct producer producers[PRODUCER_COUNT];
    struct consumer consumers[CONSUMER_COUNT];
    uint32_t submitted_count, sent_count, acked_count;
};

static uint64_t deadline_ns(const struct bench *bench)
{
    return env_now_ns(bench->node->env) + PATIENCE_MS * MS;
}

/* ---- clients --------------------------------------------------------------------------------- */

static void producer_send(struct producer *producer);
static void consumer_poll(struct consumer *consumer);

static void producer_on_sent(struct produce_op *produce)
{
    struct producer *producer = (struct producer *)produce->context;

    ASSERT(produce->status == STATUS_OK);
    producer->bench->sent_count++;
    producer_send(producer);
}

static void producer_send(struct producer *producer)
{
    struct bench *bench = producer->bench;

    if (bench->submitted_count == MESSAGE_COUNT)
        return;
    uint32_t number = bench->submitted_count++;
    for (unsigned i = 0; i < 8; i++) /* by hand: this is counted too */
        producer->id[i] = "0123456789ABCDEF"[number >> 4 * i & 15];
    producer->produce = (struct produce_op){ .instance = bench->admin.instance,
        .topic = bench->topic,
        .messages = &producer->message,
        .message_count = 1,
        .deadline_ns = deadline_ns(bench),
        .done = producer_on_sent,
        .context = producer };
    produce_submit(&bench->node->broker, &producer->produce);
}

static void consumer_on_acked(struct shard_op *head)
{
    struct consumer *consumer = (struct consumer *)head->context;

    ASSERT(head->status == STATUS_OK);
    consumer->bench->acked_count++;
    if (--consumer->open_count == 0)
        consumer_poll(consumer);
}

static void consumer_on_messages(struct consume_op *consume)
{
    struct consumer *consumer = (struct consumer *)consume->context;
    struct bench *bench = consumer->bench;

    ASSERT(consume->status == STATUS_OK);
    consumer->open_count = consume->message_count;
    for (uint32_t i = 0; i < consume->message_count; i++) {
        const struct record_message *message = &consume->messages[i];
        struct router_target target = router_find(bench->node->router, consume->shard);

        ASSERT(message->attempt == 1);
        consumer->acks[i] = (struct shard_ack){
            .head = { .kind = SHARD_OP_ACK, .done = consumer_on_acked, .context = consumer },
            .group = bench->group,
            .topic = bench->topic,
            .queue = message->queue,
            .offset = message->offset,
            .attempt = message->attempt
        };
        router_submit(bench->node->router, &target, &consumer->calls[i], &consumer->acks[i].head,
            deadline_ns(bench));
    }
}

static void consumer_poll(struct consumer *consumer)
{
    struct bench *bench = consumer->bench;

    consumer->consume = (struct consume_op){ .instance = bench->admin.instance,
        .topic = bench->topic,
        .group = bench->group,
        .message_max = BATCH_MAX,
        .invisible_ms = PATIENCE_MS,
        .poll_until_ns = deadline_ns(bench),
        .done = consumer_on_messages,
        .context = consumer };
    consume_submit(&bench->node->broker, &consumer->consume);
}

/* ---- the cluster ----------------------------------------------------------------------------- */

static void create(struct bench *bench, const struct meta_row *row, enum meta_command_type type)
{
    enum status status = sim_operator_command(&bench->admin, row, type);

    if (status != STATUS_OK)
        (void)fprintf(stderr, "%s: %s\n", status_name(status), bench->admin.text);
    ASSERT(status == STATUS_OK);
}

/* It has a quota, so that the throttle is paid for. It admits the whole workload: all
 * messages pass in less than a virtual second, and a refusal fails the run. */
static void create_instance(struct bench *bench)
{
    const struct meta_row row = { .table = META_TABLE_INSTANCE,
        .instance = { .name = BYTES_LITERAL("default"),
            .shard_count = 4,
            .replicas = 1,
            .ack_quorum = 1,
            .retention_ms = 86400000,
            .capacity = { .mode = CAPACITY_CUMULATIVE } } };

    create(bench, &row, META_INSTANCE_CREATE);
}

static void create_topic_and_group(struct bench *bench)
{
    const struct meta_row topic = { .table = META_TABLE_TOPIC,
        .topic = { .instance = bench->admin.instance,
            .name = BYTES_LITERAL("t"),
            .type = META_TOPIC_NORMAL,
            .permission = META_PERM_READ_WRITE,
            .queue_count = 8 } };
    const struct meta_row group = { .table = META_TABLE_GROUP,
        .group = { .instance = bench->admin.instance,
            .name = BYTES_LITERAL("g"),
            .max_attempts = 16,
            .retry = META_RETRY_FIXED,
            .retry_fixed_ms = 2000,
            .max_renew_ms = 900000 } };

    create(bench, &topic, META_TOPIC_CREATE);
    create(bench, &group, META_GROUP_CREATE);
    instructions_run_ms(&bench->world, SETTLE_MS);
    bench->topic.value = bench->admin.topics[0].id;
    bench->group.value = bench->admin.groups[0].id;
}

/* Ends with all shards served and all consumers parked. */
static void bench_open(struct bench *bench)
{
    const struct sim_options options = instructions_options();

    sim_world_create(&bench->world, &options, false);
    sim_operator_open(&bench->admin, &bench->world);
    instructions_run_ms(&bench->world, SETTLE_MS);
    bench->compute = sim_world_node(&bench->world, SIM_COMPUTE, 1);
    bench->node = bench->compute->compute;
    create_instance(bench);
    create_topic_and_group(bench);
    prng_init(&bench->prng, 1);
    for (uint32_t i = 0; i < PRODUCER_COUNT; i++) {
        struct producer *producer = &bench->producers[i];

        producer->bench = bench;
        memset(producer->id, '0', sizeof(producer->id) - 1);
        for (uint32_t k = 0; k < BODY_BYTES; k++)
            producer->body[k] = (uint8_t)prng_below(&bench->prng, 256);
        producer->message = (struct record_message){ .message_id = bytes_from_text(producer->id),
            .body = bytes_make(producer->body, BODY_BYTES) };
    }
    for (uint32_t i = 0; i < CONSUMER_COUNT; i++) {
        bench->consumers[i].bench = bench;
        consumer_poll(&bench->consumers[i]);
    }
    instructions_run_ms(&bench->world, SETTLE_MS);
    ASSERT(bench->node->metrics.poll_parked == CONSUMER_COUNT);
}

/* ---- turns ----------------------------------------------------------------------------------- */

/* Callgrind counts inside this function, by its name. */
void bench_compute_turn(struct bench *bench, uint64_t until_ns);
__attribute__((noinline)) void bench_compute_turn(struct bench *bench, uint64_t until_ns)
{
    bool is_first = bench->submitted_count == 0;

    for (uint32_t i = 0; is_first && i < PRODUCER_COUNT; i++)
        producer_send(&bench->producers[i]);
    env_sim_run_until(bench->world.sim, until_ns - 1);
}

static void take_turns(struct bench *bench)
{
    struct sim_world *world = &bench->world;
    uint64_t until_ns = env_sim_now_ns(world->sim) + TURN_NS;

    env_sim_node_pause(world->operator_machine, until_ns);
    for (uint32_t i = 0; i < world->count; i++) {
        if (&world->nodes[i] != bench->compute)
            env_sim_node_pause(world->nodes[i].machine, until_ns);
    }
    bench_compute_turn(bench, until_ns);
    env_sim_node_pause(bench->compute->machine, until_ns + TURN_NS);
    env_sim_run_until(world->sim, until_ns + TURN_NS - 1);
}

int main(void)
{
    static struct bench bench;
    uint32_t turn_count = 0;

    bench_open(&bench);
    for (; bench.acked_count < MESSAGE_COUNT && turn_count < TURNS_MAX; turn_count++)
        take_turns(&bench);
    printf("%u messages sent, %u acknowledged, in %u turns\n", bench.sent_count, bench.acked_count,
        turn_count);
    bool is_whole = bench.sent_count == MESSAGE_COUNT && bench.acked_count == MESSAGE_COUNT &&
                    env_sim_log_errors(bench.world.sim) == 0;
    sim_operator_close(&bench.admin);
    sim_world_destroy(&bench.world);
    return is_whole ? 0 : 1;
}
