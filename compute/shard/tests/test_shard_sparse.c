/* Goal: readers of quiet topics load in parallel, and neither starve other work nor are starved by
 * it, however small the cache is. Method: one shard with peers in memory, whose log has a busy
 * topic and several quiet ones. Each message has a block of its own. */
#include "compute/shard/shard_fetch.h"
#include "compute/shard/tests/shard_scene.h"

#define BUSY_TOPIC   7u
#define QUIET_TOPICS 6u /* they follow the busy one */
#define ROUNDS       300u
#define BUSY_SENDS   10u /* in each round */
#define BODY_BYTES   4096u
#define READERS_MAX  16u

struct reader_of_topic {
    struct shard_receive receive;
    uint64_t topic, group;
    uint32_t message_count, answer_count;
    bool is_done;
};

static struct scene scene;
static struct reader_of_topic readers[READERS_MAX];
static uint32_t loads_most;

static void send_random(uint64_t topic)
{
    static uint8_t body[BODY_BYTES];

    prng_fill(&scene.prng, body, sizeof(body));
    send_body(&scene, topic, 0, bytes_make(body, sizeof(body)));
}

static void empty_cache(void)
{
    uint64_t size_bytes = scene.shard->core.limits.cache_bytes_max;

    shard_cache(scene.shard, 0);
    shard_cache(scene.shard, size_bytes);
    scene.fake->read_count = 0;
    scene.fake->read_bytes = 0;
}

static void open_shard(uint32_t format, struct shard_limits limits)
{
    scene_open(&scene, 1, 1);
    scene.format = format;
    scene.limits = limits;
    start_node(&scene);
    until_serving(&scene);
}

static void begin(uint32_t format, uint64_t cache_bytes)
{
    open_shard(format, (struct shard_limits){ .cache_bytes_max = cache_bytes,
                           .segment_bytes_max = MIB(8),
                           .index_entries = 256,
                           .checkpoint_bytes = MIB(1) });
    for (uint32_t i = 0; i < ROUNDS; i++) {
        for (uint32_t k = 0; k < BUSY_SENDS; k++)
            send_random(BUSY_TOPIC);
        for (uint32_t k = 0; k < QUIET_TOPICS; k++)
            send_random(BUSY_TOPIC + 1 + k);
    }
    run_ms(&scene, 2000);
    empty_cache();
}

static uint32_t loads_in_flight(void)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < SHARD_FETCH_LOADS_MAX; i++) {
        const struct shard_fetch_load *load = &scene.shard->fetch.loads[i];

        count += !shard_load_is_idle(&load->reader);
    }
    return count;
}

static void receive(struct reader_of_topic *reader);

static void on_received(struct shard_op *head)
{
    struct reader_of_topic *reader = CONTAINER_OF(head, struct reader_of_topic, receive.head);

    reader->is_done = head->status == STATUS_NOT_FOUND;
    if (reader->is_done)
        return;
    cr_assert_eq(head->status, STATUS_OK);
    reader->message_count += reader->receive.message_count;
    reader->answer_count++;
    receive(reader);
}

static void receive(struct reader_of_topic *reader)
{
    reader->receive = (struct shard_receive){ .group = { reader->group },
        .topic = { reader->topic },
        .queue_count = 1,
        .queue_step = 1,
        .message_max = RECEIVE_MESSAGES_MAX,
        .invisible_ms = 3600000,
        .head.done = on_received };
    shard_receive_submit(scene.shard, &reader->receive);
    loads_most = u32_max(loads_most, loads_in_flight());
}

static void start(uint32_t index, uint64_t topic, uint64_t group)
{
    readers[index] = (struct reader_of_topic){ .topic = topic, .group = group };
    receive(&readers[index]);
}

static void until_done(uint32_t index)
{
    cr_assert(env_sim_run_while_not(scene.world, &readers[index].is_done, 600 * SECOND_NS));
}

static void read_quiet_topics(void)
{
    for (uint32_t i = 0; i < QUIET_TOPICS; i++)
        start(i, BUSY_TOPIC + 1 + i, 3);
    for (uint32_t i = 0; i < QUIET_TOPICS; i++) {
        until_done(i);
        cr_expect_eq(readers[i].message_count, ROUNDS);
    }
}

Test(shard_sparse, quiet_topics_are_loaded_in_parallel_and_only_once)
{
    begin(FORMAT_READS, 0);
    read_quiet_topics();
    cr_expect_eq(loads_most, 4);
    cr_expect_lt(scene.fake->read_bytes, QUIET_TOPICS * ROUNDS * BODY_BYTES / 10 * 12);
    cr_expect_lt(scene.fake->read_count, QUIET_TOPICS * ROUNDS / 16);
    for (uint32_t i = 0; i < QUIET_TOPICS; i++)
        cr_expect_leq(readers[i].answer_count, ROUNDS / 24);
    scene_close(&scene);
}

Test(shard_sparse, the_same_blocks_are_loaded_before_the_format_has_lists)
{
    begin(FORMAT_READS - 1, 0);
    read_quiet_topics();
    cr_expect_lt(scene.fake->read_bytes, QUIET_TOPICS * ROUNDS * BODY_BYTES / 10 * 12);
    scene_close(&scene);
}

Test(shard_sparse, all_readers_finish_with_a_tiny_cache_and_one_load_at_a_time)
{
    begin(FORMAT_READS, KIB(64));
    start(QUIET_TOPICS, BUSY_TOPIC, 4);
    read_quiet_topics();
    until_done(QUIET_TOPICS);
    cr_expect_eq(readers[QUIET_TOPICS].message_count, ROUNDS * BUSY_SENDS);
    cr_expect_eq(loads_most, 1);
    scene_close(&scene);
}

Test(shard_sparse, one_group_has_one_load_however_many_receives_wait)
{
    begin(FORMAT_READS, 0);
    for (uint32_t i = 0; i < READERS_MAX; i++)
        start(i, BUSY_TOPIC + 1, 3);
    for (uint32_t i = 0; i < READERS_MAX; i++)
        until_done(i);
    cr_expect_eq(loads_most, 1);
    cr_expect_lt(scene.fake->read_bytes, ROUNDS * BODY_BYTES / 10 * 13);
    scene_close(&scene);
}

/* All of them begin at the same blocks, where a range keeps the lists near it waiting. */
Test(shard_sparse, sparse_and_dense_readers_do_not_wait_for_each_other_to_finish)
{
    begin(FORMAT_READS, 0);
    for (uint32_t i = 0; i < QUIET_TOPICS; i++)
        start(i, BUSY_TOPIC + 1 + i, 3);
    for (uint32_t i = QUIET_TOPICS; i < READERS_MAX; i++)
        start(i, BUSY_TOPIC, i);
    for (bool has_half = false; !has_half;) {
        run_ms(&scene, 1);
        for (uint32_t i = 0; i < READERS_MAX; i++)
            has_half |=
                readers[i].message_count >= ROUNDS * (i < QUIET_TOPICS ? 1 : BUSY_SENDS) / 2;
    }
    for (uint32_t i = 0; i < READERS_MAX; i++)
        cr_expect_geq(readers[i].message_count, RECEIVE_MESSAGES_MAX, "reader %u", i);
    for (uint32_t i = 0; i < READERS_MAX; i++)
        until_done(i);
    scene_close(&scene);
}

Test(shard_sparse, beside_sends_the_loads_are_fewer_and_the_answers_are_paced)
{
    begin(FORMAT_READS, 0);
    send_random(BUSY_TOPIC);
    for (uint32_t i = 0; i < QUIET_TOPICS; i++)
        start(i, BUSY_TOPIC + 1 + i, 3);
    for (uint32_t i = 0, send_count = 0; i < QUIET_TOPICS; send_count++) {
        send_random(BUSY_TOPIC);
        cr_assert_leq(loads_in_flight(), 2);
        cr_assert_lt(send_count, 3000);
        i += readers[i].is_done;
    }
    cr_expect_geq(scene.pace.paced_count, QUIET_TOPICS * ROUNDS / RECEIVE_MESSAGES_MAX);
    for (uint32_t i = 0; i < QUIET_TOPICS; i++) {
        cr_expect_eq(readers[i].message_count, ROUNDS);
        cr_expect_leq(readers[i].answer_count, ROUNDS / 20);
    }
    scene_close(&scene);
}

static void damage(uint64_t position)
{
    cr_assert_eq(scene.fake->segment_count, 1);
    scene.fake->segments[0].replicas[0]->blocks[position].frame[BLOCK_HEADER_BYTES] ^= 1;
}

static bool is_pulled;

static void on_pulled(UNUSED struct shard_op *op)
{
    is_pulled = true;
}

static enum status pull(uint64_t offset)
{
    struct shard_pull op = {
        .topic = { BUSY_TOPIC }, .offset = offset, .message_max = 1, .head.done = on_pulled
    };

    is_pulled = false;
    shard_pull_submit(scene.shard, &op);
    cr_assert(env_sim_run_while_not(scene.world, &is_pulled, 30 * SECOND_NS));
    cr_assert(op.head.status != STATUS_OK || op.next_offset == offset + 1);
    return op.head.status;
}

/* One index entry covers all these messages, so a walk meets each block between them. */
Test(shard_sparse, a_walk_passes_corrupt_blocks_of_others_but_never_its_own)
{
    uint64_t positions[6];

    open_shard(FORMAT_READS, (struct shard_limits){ 0 });
    for (uint32_t i = 0; i < ARRAY_COUNT(positions); i++) {
        uint64_t topic = i == 1 || i == 2 ? BUSY_TOPIC + 1 : BUSY_TOPIC;

        send_random(topic);
        positions[i] = shard_state_queue(&scene.shard->core.state, (struct topic_id){ topic }, 0)
                           ->last_position;
    }
    run_ms(&scene, 2000);
    damage(positions[1]);
    damage(positions[2]);
    empty_cache();
    cr_expect_eq(pull(1), STATUS_OK);
    damage(positions[1]);
    damage(positions[2]);
    damage(positions[4]);
    run_ms(&scene, SHARD_UNREADABLE_MS);
    empty_cache();
    cr_expect_eq(pull(2), STATUS_CORRUPT);
    cr_expect_eq(pull(3), STATUS_OK);
    scene_close(&scene);
}

Test(shard_sparse, timers_between_other_messages_are_loaded_as_lists)
{
    static struct one_send timer;

    open_shard(FORMAT_READS, (struct shard_limits){ 0 });
    uint64_t due_ms = env_wall_ms(scene.env) + 60000;
    for (uint32_t i = 0; i < ROUNDS; i++) {
        for (uint32_t k = 0; k < BUSY_SENDS; k++)
            send_random(BUSY_TOPIC + 1);
        timer = (struct one_send){ .message = { .message_id = bytes_make(&i, sizeof(i)),
                                       .body = BYTES_LITERAL("later"),
                                       .delivery_time_ms = due_ms + 100 * i } };
        timer.op = (struct shard_send){ .topic = { BUSY_TOPIC },
            .messages = &timer.message,
            .message_count = 1,
            .head.done = on_one };
        shard_send_submit(scene.shard, &timer.op);
        cr_assert(env_sim_run_while_not(scene.world, &timer.is_done, 5 * SECOND_NS));
    }
    empty_cache();
    run_ms(&scene, 60000 + 100 * ROUNDS);
    cr_expect_eq(messages_left(&scene), ROUNDS);
    cr_expect_lt(scene.fake->read_count, ROUNDS / 5, "%u loads", scene.fake->read_count);
    cr_expect_lt(scene.fake->read_bytes, ROUNDS * BODY_BYTES / 4);
    scene_close(&scene);
}

Test(shard_sparse, a_load_of_blocks_that_compress_well_fits_the_cache)
{
    static uint8_t zeroes[KIB(30)];

    open_shard(FORMAT_READS, (struct shard_limits){ .cache_bytes_max = MIB(1) });
    for (uint32_t i = 0; i < ROUNDS; i++) {
        for (uint32_t k = 0; k < BUSY_SENDS; k++)
            send_random(BUSY_TOPIC);
        send_body(&scene, BUSY_TOPIC + 1, 0, bytes_make(zeroes, sizeof(zeroes)));
    }
    run_ms(&scene, 2000);
    empty_cache();
    start(0, BUSY_TOPIC + 1, 3);
    until_done(0);
    cr_expect_eq(readers[0].message_count, ROUNDS);
    cr_expect_gt(scene.shard->fetch.recent_bytes, sizeof(zeroes));
    cr_expect_leq(scene.shard->fetch.recent_bytes, scene.shard->core.cache.cold_bytes_max);
    scene_close(&scene);
}
