/* Goal: with no command, a default instance follows its load up to twelve nodes and back to one,
 * and it grows only where that helps. Method: whole simulated clusters with the default times. All
 * rates are divided by 1,000, so a node carries 25 TPS. The clients stay connected to compute-1.
 * TIDE_SEED and TIDE_BUG choose a seed and a planted bug. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "cluster-tests/sim/harness/sim_caller.h"
#include "compute/membership.h"
#include "compute/ownership.h"
#include "meta/node/metadata_node_private.h"

#define SECOND_NS    UINT64_C(1000000000)
#define NODE_TPS     25u
#define MACHINES     14u
#define CLIENTS      5u /* of each kind */
#define MESSAGES_MAX (1u << 18)

static struct sim_world world;
static struct sim_operator op;
static struct sim_program programs[2 * CLIENTS];
static char topic_name[16], group_name[16];

static struct {
    uint32_t sends_a_second;
    bool are_consumers_paused;
    uint32_t delivery_ms; /* that a consumer needs for a message */
    uint32_t sent_count, failed_count, received_count;
    bool is_received[MESSAGES_MAX];
} load;

static uint32_t segment_kib = 65536;

/* These values are read from the metadata. */
static struct {
    struct pool_names desired;
    uint32_t wanted_count, scale_in_count, shard_count;
    uint32_t queue_count, open_count;
    uint8_t resource;
} seen;

/* ---- clients --------------------------------------------------------------------------------- */

static void produce(struct sim_program *program)
{
    struct sim_caller *caller = sim_caller_create(program, &world, &world.supervisor);
    char id[40];

    for (uint64_t due_us = 0;;) {
        V2(SystemProperties) system = V2_INIT(SYSTEM_PROPERTIES);
        uint64_t now_us = sim_world_now_ms(&world) * 1000;

        if (load.sends_a_second == 0)
            due_us = now_us + 100000;
        if (load.sends_a_second == 0 || due_us > now_us) {
            sim_program_sleep(program, (due_us - now_us) / 1000 + 1);
            continue;
        }
        due_us += CLIENTS * 1000000 / load.sends_a_second;
        (void)text_format(id, sizeof(id), "%034u", load.sent_count++);
        system.message_id = id;
        system.message_type = V2_ENUM(MESSAGE_TYPE__NORMAL);
        load.failed_count += !sim_caller_send(caller, topic_name, &system);
    }
}

static void acknowledge(struct sim_caller *caller, const V2(Message) * message)
{
    V2(AckMessageRequest) request = V2_INIT(ACK_MESSAGE_REQUEST);
    V2(AckMessageEntry) entry = V2_INIT(ACK_MESSAGE_ENTRY), *entries[] = { &entry };
    V2(Resource) group = V2_INIT(RESOURCE);
    uint64_t number = strtoull(message->system_properties->message_id, NULL, 10);

    ASSERT(number < MESSAGES_MAX);
    load.received_count += !load.is_received[number];
    load.is_received[number] = true;
    entry.message_id = message->system_properties->message_id;
    entry.receipt_handle = message->system_properties->receipt_handle;
    group.name = group_name;
    request.group = &group;
    request.topic = message->topic;
    request.n_entries = 1;
    request.entries = entries;
    sim_caller_call(caller, "AckMessage", &request.base,
        &apache__rocketmq__v2__ack_message_response__descriptor);
}

static void consume(struct sim_program *program)
{
    struct sim_caller *caller = sim_caller_create(program, &world, &world.supervisor);
    const V2(Message) * messages[SIM_CALLER_ANSWERS_MAX];

    for (;;) {
        uint32_t count = load.are_consumers_paused
                             ? 0
                             : sim_caller_receive(caller, topic_name, group_name, messages);

        for (uint32_t i = 0; i < count; i++)
            acknowledge(caller, messages[i]);
        sim_program_sleep(program, count == 0 ? 200 : 50 + count * load.delivery_ms);
    }
}

/* ---- the cluster ----------------------------------------------------------------------------- */

static void on_row(const struct meta_row *row, UNUSED void *context)
{
    if (row->table == META_TABLE_CLUSTER) {
        seen.desired = row->cluster.nodes_desired;
        seen.resource = row->cluster.nodes_resource;
        seen.scale_in_count += meta_cluster_nodes_wanted(&row->cluster) < seen.wanted_count;
        seen.wanted_count = meta_cluster_nodes_wanted(&row->cluster);
    } else if (row->table == META_TABLE_INSTANCE) {
        seen.shard_count = row->instance.shard_count;
    } else if (row->table == META_TABLE_TOPIC) {
        seen.queue_count = row->topic.queue_count;
        seen.open_count = meta_topic_open_queues(&row->topic);
    }
}

static uint64_t units_of(const struct sim_node *node)
{
    return node->env == NULL
               ? 0
               : node->compute->metrics.sent_units + node->compute->metrics.received_units;
}

/* NODE_TPS take a whole core. */
static uint64_t cpu_ns(void *context)
{
    return units_of((const struct sim_node *)context) * (SECOND_NS / NODE_TPS);
}

static void give_cpu_clock(struct sim_node *node, UNUSED void *context)
{
    if (node->role == SIM_COMPUTE && node->env != NULL)
        membership_set_cpu_clock(node->compute->membership, cpu_ns, node);
}

/* Acts as the provisioner. Returns the number of nodes whose shards had traffic. */
static uint32_t run_s(uint32_t seconds)
{
    const struct sim_node *first = sim_world_node(&world, SIM_COMPUTE, 1);
    uint64_t units[MACHINES];
    uint32_t busy_count = 0;

    for (uint32_t i = 0; i < MACHINES; i++)
        units[i] = units_of(&first[i]);
    for (; seconds > 0; seconds--) {
        for (uint32_t number = 1; number <= MACHINES; number++)
            sim_world_node(&world, SIM_COMPUTE, number)->is_surplus &=
                !pool_names_has(&seen.desired, number);
        sim_world_run_until(&world, env_sim_now_ns(world.sim) + SECOND_NS);
    }
    for (uint32_t i = 0; i < MACHINES; i++)
        busy_count += units_of(&first[i]) > units[i];
    return busy_count;
}

static uint32_t running_count(void)
{
    uint32_t count = 0;

    for (uint32_t number = 1; number <= MACHINES; number++)
        count += sim_world_node(&world, SIM_COMPUTE, number)->env != NULL;
    return count;
}

static struct shortages shortages(void)
{
    struct shortages all;

    scaler_shortages(sim_world_node(&world, SIM_META, 1)->voter->scaler, &all);
    return all;
}

static uint32_t alarm_count(void)
{
    return grower_alarms(sim_world_node(&world, SIM_META, 1)->voter->grower)->count;
}

#define WITHIN_S(seconds, condition)                                                               \
    for (uint64_t end_ms = sim_world_now_ms(&world) + (seconds) * UINT64_C(1000); !(condition);    \
        run_s(1))                                                                                  \
    cr_assert_lt(sim_world_now_ms(&world), end_ms, "not in time: %s, with %u shards on %u nodes",  \
        #condition, seen.shard_count, running_count())

/* `queue_count` 0 creates the topic without flags. */
static void begin(uint32_t node_tps, uint32_t queue_count)
{
    static char names[2 * CLIENTS][16];
    const char *seed = getenv("TIDE_SEED");
    const struct sim_options options = { .seed = seed == NULL ? 1 : strtoull(seed, NULL, 10),
        .bug = getenv("TIDE_BUG"),
        .meta = 1,
        .storage = 3,
        .compute = MACHINES,
        .replicas = 3,
        .quorum = 2,
        .topics = 1,
        .queues = queue_count,
        .groups = 1,
        .attempts = 16,
        .segment_kib = segment_kib,
        .checkpoint_kib = 1024,
        .cache_kib = 16384,
        .volume_kib = 4096,
        .snapshot = 512,
        .disk_us = 500,
        .net_us = 500,
        .trouble_ms = 30000 };

    sim_world_create(&world, &options, false);
    struct sim_node *voter = sim_world_node(&world, SIM_META, 1);
    sim_world_stop(voter, false);
    (void)text_copy(voter->meta_config.provisioner, sizeof(voter->meta_config.provisioner),
        BYTES_LITERAL("process"));
    voter->meta_config.node_tps = node_tps;
    sim_world_start(voter);
    for (uint32_t number = 2; number <= MACHINES; number++) {
        sim_world_stop(sim_world_node(&world, SIM_COMPUTE, number), false);
        sim_world_node(&world, SIM_COMPUTE, number)->is_surplus = true;
    }
    world.options.compute = 1; /* the nodes that clients connect to */
    sim_operator_open(&op, &world);
    op.observer = on_row;
    cr_assert(sim_operator_setup(&op), "%s", op.text);
    (void)sim_operator_topic(0, topic_name);
    (void)sim_operator_group(0, group_name);
    for (uint32_t i = 0; i < 2 * CLIENTS; i++) {
        (void)text_format(names[i], sizeof(names[i]), "client%u", i);
        sim_program_init(&programs[i], &world, names[i]);
        sim_program_start(&programs[i], i < CLIENTS ? produce : consume);
    }
    run_s(10);
    cr_assert(seen.shard_count == 4 && running_count() == 1);
    cr_assert_eq(seen.queue_count, queue_count == 0 ? 8 : queue_count);
}

static void end(void)
{
    load.sends_a_second = 0;
    cr_expect_eq(load.failed_count, 0);
    WITHIN_S(60, load.received_count == load.sent_count);
    WITHIN_S(180, running_count() == 1);
    cr_expect_eq(
        ownership_serving_count(sim_world_node(&world, SIM_COMPUTE, 1)->compute->ownership),
        seen.shard_count);
    cr_expect_eq(env_sim_log_errors(world.sim), 0);
    for (uint32_t i = 0; i < 2 * CLIENTS; i++)
        sim_program_deinit(&programs[i]);
    sim_operator_close(&op);
    sim_world_destroy(&world);
}

/* ---- tests ----------------------------------------------------------------------------------- */

TestSuite(surge, .timeout = 600);

Test(surge, from_idle_to_twelve_nodes_and_back)
{
    begin(NODE_TPS, 0);
    uint64_t begun_ms = sim_world_now_ms(&world);
    load.sends_a_second = 150;
    WITHIN_S(600, run_s(1) >= 12);
    cr_log_info(
        "twelve nodes carry traffic after %lu s", (sim_world_now_ms(&world) - begun_ms) / 1000);
    uint32_t before = load.sent_count + load.received_count;
    cr_expect_geq(run_s(30), 12);
    cr_expect_geq(load.sent_count + load.received_count - before, 30 * 295);
    cr_expect_eq(seen.shard_count, 16);
    end();
}

/* With these segments a shard holds about 50 MiB, which is less than its retention needs. */
Test(surge, bytes_alone_add_shards_but_no_nodes)
{
    segment_kib = 1;
    begin(1000 * NODE_TPS, 0);
    load.sends_a_second = 15;
    run_s(1200);
    cr_assert_eq(seen.shard_count, 4, "the forecast has too few samples for a decision");
    WITHIN_S(1200, seen.open_count > 8);
    cr_expect_gt(seen.shard_count, 4);
    run_s(60);
    cr_expect_eq(running_count(), 1);
    end();
}

Test(surge, saturated_nodes_overrule_a_wrong_setting)
{
    begin(1000 * NODE_TPS, 0);
    world.on_life = give_cpu_clock;
    give_cpu_clock(sim_world_node(&world, SIM_COMPUTE, 1), NULL);
    load.sends_a_second = 50;
    WITHIN_S(240, run_s(1) >= 5);
    run_s(60);
    cr_expect_leq(seen.wanted_count, 9, "four cores are in use");
    cr_expect_leq(seen.scale_in_count, 1);
    cr_expect_eq(seen.shard_count, 8);
    end();
}

Test(surge, a_backlog_adds_nodes_but_no_shards)
{
    begin(NODE_TPS, 0);
    load.are_consumers_paused = true;
    load.sends_a_second = 20;
    run_s(150);
    load.are_consumers_paused = false;
    load.delivery_ms = 30;
    run_s(40);
    cr_assert_eq(seen.shard_count, 4, "a backlog has added shards");
    cr_expect_eq(running_count(), 4);
    end();
}

Test(surge, an_instance_leaves_half_of_the_clusters_shards)
{
    begin(NODE_TPS, 0);
    struct sim_node *voter = sim_world_node(&world, SIM_META, 1);
    voter->meta_config.cluster_shards = 8;
    load.sends_a_second = 60;
    WITHIN_S(30, grower_alarms(voter->voter->grower)->count == 1);
    cr_expect_eq(grower_alarms(voter->voter->grower)->all[0].hold, GROWTH_HOLD_CLUSTER_SHARDS);
    cr_expect_eq(seen.shard_count, 4);
    end();
}

Test(surge, a_fixed_topic_is_named_and_grows_after_the_consent)
{
    begin(NODE_TPS, 8);
    struct sim_node *voter = sim_world_node(&world, SIM_META, 1);
    load.sends_a_second = 60;
    WITHIN_S(30, grower_alarms(voter->voter->grower)->count == 1);
    cr_expect_eq(grower_alarms(voter->voter->grower)->all[0].hold, GROWTH_HOLD_BAR);
    cr_expect_eq(seen.shard_count, 4);
    const struct meta_row consent = { .table = META_TABLE_INSTANCE,
        .instance = { .name = BYTES_LITERAL("default"), .auto_queues = META_SWITCH_ON } };
    cr_assert_eq(sim_operator_command(&op, &consent, META_INSTANCE_UPDATE), STATUS_OK);
    WITHIN_S(10, seen.queue_count == 16);
    cr_expect_eq(grower_alarms(voter->voter->grower)->count, 0);

    load.sends_a_second = 5;
    run_s(20);
    sim_world_stop(voter, false);
    run_s(60);
    cr_expect_eq(seen.open_count, 8, "a new leader repeats the wait");
    WITHIN_S(15, seen.open_count == 16);
    end();
}

Test(surge, an_ordinary_growth_is_no_finding)
{
    begin(NODE_TPS, 0);
    load.sends_a_second = 60;
    for (unsigned second = 0; second < 240; second++) {
        run_s(1);
        cr_assert(shortages().count == 0 && alarm_count() == 0, "after %u s", second);
    }
    cr_expect_eq(seen.shard_count, 8);
    end();
}

Test(surge, a_burst_on_one_queue_is_no_finding)
{
    begin(NODE_TPS, 1);
    for (unsigned second = 0; second < 120; second++) {
        load.sends_a_second = second % 61 < 15 ? 40 : 1;
        run_s(1);
        cr_assert(shortages().count == 0 && alarm_count() == 0, "after %u s", second);
    }
    end();
}

Test(surge, one_queue_that_saturates_its_node_is_named)
{
    begin(1000 * NODE_TPS, 1);
    world.on_life = give_cpu_clock;
    give_cpu_clock(sim_world_node(&world, SIM_COMPUTE, 1), NULL);
    load.sends_a_second = 15;
    WITHIN_S(45, alarm_count() == 1);
    load.sends_a_second = 1;
    WITHIN_S(20, alarm_count() == 0);
    end();
}

/* The clients stay on compute-1, so a second node does not relieve it, and no third one comes. */
Test(surge, connections_add_a_node_and_keep_it)
{
    begin(NODE_TPS, 0);
    struct compute_config *config = &sim_world_node(&world, SIM_COMPUTE, 1)->compute_config;
    load.sends_a_second = 5;
    run_s(10);
    config->connection_limit = 2 * CLIENTS + 2;
    WITHIN_S(15, running_count() == 2);
    run_s(120);
    sim_world_stop(sim_world_node(&world, SIM_META, 1), false);
    run_s(120);
    cr_expect(seen.wanted_count == 2 && seen.scale_in_count == 0);
    cr_expect_eq(seen.resource, POOL_CONNECTIONS);
    config->connection_limit = 1000;
    end();
    cr_expect_eq(seen.resource, POOL_TPS);
}
