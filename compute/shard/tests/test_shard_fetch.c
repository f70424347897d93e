/* Goal: receives come first at a shard's loads, but no other operation waits for a whole backlog.
 * Method: groups that catch up in one topic, and pulls or a search of single old messages of
 * another. */
#include "compute/shard/core/ops/loads/core_find.h"
#include "compute/shard/shard_private.h"
#include "compute/shard/tests/shard_scene.h"
#include "net/proto/ask.h"
#include "net/proto/search.h"

#define SENDS      6000u
#define BODY_BYTES 16384u
#define POLLS      4u /* of a group */
#define PULLS      60u

static struct scene scene;
static struct shard_receive polls[2 * POLLS];
static bool is_told;

static void begin_with(uint32_t send_count, uint32_t topic_count)
{
    static uint8_t body[BODY_BYTES];

    scene_open(&scene, 1, 1);
    scene.format = FORMAT_READS;
    scene.limits = (struct shard_limits){ .segment_bytes_max = MIB(2) };
    start_node(&scene);
    until_serving(&scene);
    for (uint32_t i = 0; i < send_count; i++) {
        prng_fill(&scene.prng, body, sizeof(body));
        send_body(&scene, 7 + i % topic_count, 0, bytes_make(body, sizeof(body)));
    }
    run_ms(&scene, 2000);
    shard_cache(scene.shard, 0);
    shard_cache(scene.shard, SHARD_CACHE_BYTES_DEFAULT);
}

static void begin(void)
{
    begin_with(SENDS, 2);
}

static void poll(struct shard_receive *op, uint64_t group, bool is_filtered);

static void on_received(struct shard_op *head)
{
    struct shard_receive *op = (struct shard_receive *)head;

    if (head->status == STATUS_OK)
        poll(op, op->group.value, false);
}

static void poll(struct shard_receive *op, uint64_t group, bool is_filtered)
{
    static const struct bytes rare = { (const uint8_t *)"rare", 4 };

    *op = (struct shard_receive){ .group = { group },
        .topic = { 7 },
        .queue_count = 1,
        .queue_step = 1,
        .message_max = RECEIVE_MESSAGES_MAX,
        .invisible_ms = 3600000,
        .filter = { .tags = &rare, .tag_count = is_filtered },
        .head.done = on_received };
    shard_receive_submit(scene.shard, op);
}

static void on_told(UNUSED struct shard_op *op)
{
    is_told = true;
}

static void told_soon(const struct shard_op *op)
{
    cr_assert(env_sim_run_while_not(scene.world, &is_told, 60 * SECOND_NS));
    cr_expect_eq(op->status, STATUS_OK);
    cr_expect_lt(scene.fake->read_count, 30, "after %u loads", scene.fake->read_count);
    scene_close(&scene);
}

static void pull_is_told_soon(void)
{
    struct shard_pull pull = {
        .topic = { 8 }, .offset = SENDS / 2 - 16, .message_max = 1, .head.done = on_told
    };

    scene.fake->read_count = 0;
    shard_pull_submit(scene.shard, &pull);
    told_soon(&pull.head);
}

Test(shard_fetch, a_pull_gets_its_load_beside_a_receive_that_filters)
{
    begin();
    poll(&polls[0], 3, true);
    run_ms(&scene, 5);
    pull_is_told_soon();
}

Test(shard_fetch, a_pull_gets_its_load_beside_two_groups_that_catch_up)
{
    begin();
    for (unsigned group = 0; group < 2; group++) {
        for (unsigned i = 0; i < POLLS; i++)
            poll(&polls[group * POLLS + i], 3 + group, false);
        run_ms(&scene, 60);
    }
    pull_is_told_soon();
}

Test(shard_fetch, a_search_gets_its_load_beside_a_receive_that_filters)
{
    const struct search_query query = { .by = SEARCH_BY_TIME, .topic = { 8 }, .hit_max = 1 };
    uint8_t request[2048];
    struct writer out = writer_make(request, sizeof(request));

    begin();
    poll(&polls[0], 3, true);
    run_ms(&scene, 200); /* it is past the oldest blocks, which the search wants */
    search_query_encode(&out, &query);
    struct shard_ask ask = {
        .verb = ASK_SEARCH, .request = writer_slice(&out), .head.done = on_told
    };
    scene.fake->read_count = 0;
    shard_ask_submit(scene.shard, &ask);
    told_soon(&ask.head);
}

static unsigned pulled_count;

static void on_one_of_many(struct shard_op *op)
{
    cr_assert_eq(op->status, STATUS_OK);
    is_told = ++pulled_count == PULLS;
}

/* Far apart, so that each needs a load of its own. The cache has space for one load at a time. */
Test(shard_fetch, a_receive_gets_most_loads_and_many_pulls_the_rest)
{
    static struct shard_pull pulls[PULLS];

    begin();
    shard_cache(scene.shard, MIB(8));
    poll(&polls[0], 3, true);
    run_ms(&scene, 5);
    scene.fake->read_count = 0;
    for (unsigned i = 0; i < PULLS; i++) {
        pulls[i] = (struct shard_pull){ .topic = { 8 },
            .offset = SENDS / 2 - 16 * (i + 1),
            .message_max = 1,
            .head.done = on_one_of_many };
        shard_pull_submit(scene.shard, &pulls[i]);
    }
    cr_assert(env_sim_run_while_not(scene.world, &is_told, 60 * SECOND_NS));
    cr_expect_gt(scene.fake->read_count, 3 * PULLS, "%u loads", scene.fake->read_count);
    cr_expect_lt(scene.fake->read_count, 5 * PULLS, "%u loads", scene.fake->read_count);
    scene_close(&scene);
}

/* Returns how many loads the pull of one message causes, also after its answer. */
static uint32_t loads_for(enum shard_pull_mode mode, uint64_t offset)
{
    struct shard_pull pull = { .topic = { 7 },
        .group = { 3 },
        .mode = (uint8_t)mode,
        .offset = offset,
        .message_max = 1,
        .head.done = on_told };

    scene.fake->read_count = 0;
    is_told = false;
    shard_pull_submit(scene.shard, &pull);
    cr_assert(env_sim_run_while_not(scene.world, &is_told, 60 * SECOND_NS));
    cr_assert_eq(pull.head.status, STATUS_OK);
    run_ms(&scene, 500);
    return scene.fake->read_count;
}

Test(shard_fetch, a_group_in_a_dense_backlog_stays_one_range_ahead)
{
    uint32_t load_count = 0;

    begin_with(200, 1);
    cr_expect_eq(loads_for(SHARD_PULL_SHARED, 0), 2);
    cr_expect_eq(loads_for(SHARD_PULL_SHARED, 1), 0);
    for (uint64_t offset = 2; offset < 100; offset++) {
        const struct shard_queue *queue =
            shard_state_queue(&scene.shard->core.state, (struct topic_id){ 7 }, 0);

        cr_assert_not_null(
            shard_core_block(&scene.shard->core, core_find_from(queue, offset).position));
        load_count += loads_for(SHARD_PULL_SHARED, offset);
    }
    cr_expect_leq(load_count, 100 * BODY_BYTES / KIB(256) + 2);
    cr_expect_eq(loads_for(SHARD_PULL_LOOKUP, 170), 1);
    scene_close(&scene);
}
