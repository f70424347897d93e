/* Goal: however many messages many queues get, their indexes stay small, and each message is found
 * with as few loads as before. Method: queues in turn, so that each message wants an entry; a log
 * in memory; loads as a shard makes them. */
#include "base/prng.h"
#include "compute/shard/core/ops/loads/core_page.h"
#include "compute/shard/core/receive/core_ack.h"
#include "compute/shard/core/tests/search_harness.h"

#define TOPIC       7
#define QUEUES      40u
#define BLOCK_SENDS 4u /* a queue is in each tenth block */
#define BODY_BYTES  2000u

static const uint32_t format = FORMAT_INDEX_PAGES, format_before = FORMAT_INDEX_PAGES - 1;
static struct harness h;
static uint32_t sent_count;

static void begin(const uint32_t *of, uint64_t cache_bytes)
{
    harness_init(&h, &(struct shard_limits){ .index_entries = 256,
                         .checkpoint_bytes = MIB(1),
                         .checkpoint_part_bytes = 2000,
                         .cache_bytes_max = cache_bytes });
    search_own(&h, of, 1);
    sent_count = 0;
}

static const struct shard_queue *queue_of(uint32_t number)
{
    return shard_state_queue(&h.core.state, (struct topic_id){ TOPIC }, number);
}

/* A message for each queue in each round, `gap_ms` apart. A checkpoint goes on between them. */
static void send_rounds(uint32_t count, uint64_t gap_ms)
{
    for (uint32_t i = 0; i < count * QUEUES; i++, sent_count++) {
        h.now_ms += gap_ms;
        search_send(&h, TOPIC, sent_count % QUEUES, sent_count, BODY_BYTES);
        if (sent_count % BLOCK_SENDS < BLOCK_SENDS - 1)
            continue;
        bool is_due = h.core.state.raw_bytes - h.core.state.checkpoint_raw_bytes > MIB(1);
        if ((is_due || h.core.checkpoint.is_open) && core_dispatch_checkpoint_step(&h.core))
            h.checkpoint = 1 + h.core.checkpoint_begin;
        search_turn(&h);
    }
}

static uint32_t most_entries(void)
{
    uint32_t most = 0;

    for (uint32_t i = 0; i < QUEUES; i++)
        most = u32_max(most, queue_of(i)->index.count);
    return most;
}

static void take_over(void)
{
    uint64_t hash = shard_state_hash(&h.core.state);

    cr_assert_eq(harness_replay(&h, 0, false), hash);
    harness_take_over(&h);
    cr_assert_eq(shard_state_hash(&h.core.state), hash);
    search_own(&h, &format, 2);
    h.load_count = 0;
}

static void load(uint64_t position)
{
    static struct shard_waiter waiter;

    core_find_wait(&h.core, &waiter, position);
    harness_load_for(&h, &waiter);
}

static uint64_t find(uint32_t queue, uint64_t offset)
{
    struct message_cursor cursor = core_find_from(queue_of(queue), offset);
    enum status status;

    while ((status = core_find(&h.core, queue_of(queue), offset, &cursor)) == STATUS_AGAIN)
        load(cursor.position);
    cr_assert_eq(status, STATUS_OK);
    return core_find_offset(&cursor);
}

static uint64_t find_time(uint32_t queue, uint64_t time_ms)
{
    struct message_walk walk = { 0 };
    uint32_t left = UINT32_MAX;

    while (core_find_time(&h.core, queue_of(queue), time_ms, &walk, &left) == STATUS_AGAIN)
        load(walk.position);
    return walk.offset;
}

static void empty_cache(void)
{
    raw_cache_limit(&h.core.cache, 0);
    raw_cache_limit(&h.core.cache, h.core.limits.cache_bytes_max);
    h.load_count = 0;
}

Test(core_page, indexes_stay_small_and_each_message_is_found_at_once)
{
    begin(&format, 0);
    send_rounds(1200, 1);
    cr_expect_lt(most_entries(), 100);
    cr_expect_eq(queue_index_level(queue_index_first(&queue_of(0)->index)), 2);
    take_over();
    for (uint64_t offset = 0; offset < 1200; offset++) {
        uint32_t queue = (uint32_t)(offset * 7 % QUEUES);

        empty_cache();
        cr_assert_eq(find(queue, offset), offset);
        cr_assert_leq(h.load_count, 3, "two pages and its block");
        empty_cache();
        cr_assert_eq(find_time(queue, HARNESS_START_MS + 1 + offset * QUEUES + queue), offset);
        cr_assert_leq(h.load_count, 5, "and the message before, which may be of another page");
    }
    empty_cache();
    for (uint64_t offset = 0; offset < 1200; offset++)
        cr_assert_eq(find(3, offset), offset);
    cr_expect_lt(h.load_count, 1200 + 1200 / 10);
    harness_deinit(&h);
}

Test(core_page, none_before_its_format_and_then_a_long_index_shrinks)
{
    begin(&format_before, 0);
    send_rounds(600, 1);
    cr_expect_eq(most_entries(), 600);
    h.core.format = &format;
    send_rounds(100, 1);
    cr_expect_lt(most_entries(), 100);
    take_over();
    for (uint64_t offset = 0; offset < 700; offset++)
        cr_assert_eq(find(QUEUES - 1, offset), offset);
    harness_deinit(&h);
}

Test(core_page, none_within_the_budget_or_on_a_full_disk)
{
    begin(&format, 0);
    h.core.limits.index_entries = 100 * QUEUES;
    send_rounds(100, 1);
    cr_expect_not(core_page_step(&h.core));
    cr_expect_eq(most_entries(), 100);
    h.core.limits.index_entries = 256;
    h.core.is_full = true;
    cr_expect_not(core_page_step(&h.core));
    h.core.is_full = false;
    cr_expect(core_page_step(&h.core));
    harness_deinit(&h);
}

/* Pauses leave runs of all lengths and levels side by side. */
Test(core_page, bursts_and_pauses_leave_no_entries_behind)
{
    struct prng prng;

    prng_init(&prng, 1);
    begin(&format, 0);
    while (sent_count < 3000 * QUEUES) {
        send_rounds((uint32_t)prng_between(&prng, 1, 40), 1);
        h.now_ms += prng_below(&prng, UINT64_C(1) << prng_between(&prng, 4, 14));
    }
    cr_expect_lt(most_entries(), 130);
    cr_expect_leq(queue_index_level(queue_index_first(&queue_of(0)->index)), 3);
    take_over();
    for (uint64_t offset = 0; offset < 3000; offset += 7)
        cr_assert_eq(find((uint32_t)(offset % QUEUES), offset), offset);
    harness_deinit(&h);
}

Test(core_page, after_a_trim_the_lowest_offset_is_off_by_a_part_of_the_retention_at_most)
{
    begin(&format, 0);
    h.core.retention_ms = 1280 * QUEUES; /* a part is 40 rounds */
    send_rounds(1280, 1);
    cr_expect_lt(most_entries(), 120);
    for (uint64_t position = 1000; position < h.checkpoint; position += 777) {
        shard_core_trim(&h.core, position);
        harness_flush(&h);
        empty_cache();
        uint64_t min_offset = queue_of(5)->min_offset, first = find(5, min_offset);
        cr_assert_leq(first - min_offset, 40);
        cr_assert_eq(find(5, first + 1), first + 1);
    }
    take_over();
    harness_deinit(&h);
}

Test(core_page, a_page_that_is_lost_or_not_kept_only_makes_a_walk_longer)
{
    begin(&format, 1); /* each load takes the place of the one before */
    send_rounds(700, 1);
    take_over();
    cr_assert_eq(find(9, 200), 200);
    uint64_t page = queue_index_page(queue_index_first(&queue_of(9)->index));
    h.blocks[page].raw_bytes = h.blocks[page].record_count = 0; /* as an accepted loss */
    empty_cache();
    cr_assert_eq(find(9, 100), 100);
    cr_expect_gt(h.load_count, 900);

    empty_cache();
    struct message_cursor cursor = core_find_from(queue_of(9), 100);
    shard_core_mark_unreadable(&h.core, page, STATUS_UNAVAILABLE);
    cr_assert_eq(core_find(&h.core, queue_of(9), 100, &cursor), STATUS_AGAIN);
    load(cursor.position);
    cr_expect_null(shard_core_block(&h.core, page));
    harness_deinit(&h);
}

/* Pages keep the times of before. */
Test(core_page, a_time_is_found_after_time_was_set_back)
{
    begin(&format, 0);
    send_rounds(600, 100);
    uint64_t back_ms = HARNESS_START_MS + 100 * 100 * QUEUES;
    h.now_ms = back_ms;
    shard_core_time(&h.core, h.now_ms);
    cr_assert(core_dispatch_set_back(&h.core));
    send_rounds(300, 100);
    take_over();
    cr_expect_eq(find_time(0, back_ms - 50 * 100 * QUEUES + 1), 50);
    cr_expect_eq(find_time(0, back_ms), 100);
    cr_expect_eq(find_time(0, back_ms + 20 * 100 * QUEUES + 1), 620);
    harness_deinit(&h);
}

Test(core_page, a_search_by_time_reads_no_block_long_before_it)
{
    begin(&format, 0);
    send_rounds(1200, 1);
    take_over();
    uint64_t from_ms = HARNESS_START_MS + 1 + 230 * QUEUES;
    const struct found *found = search_with(&h,
        (struct search_query){
            .by = SEARCH_BY_TIME, .topic = { TOPIC }, .from_ms = from_ms, .to_ms = from_ms + 79 },
        NULL);
    cr_expect_eq(found->count, 80);
    cr_expect_eq(found->hits[0].place.offset, 230);
    cr_expect_lt(h.load_count, 60);
    harness_deinit(&h);
}

Test(core_page, a_search_by_time_leaps_in_a_quiet_topic)
{
    begin(&format, 0);
    for (uint32_t i = 0; i < 200; i++) {
        search_send(&h, TOPIC + 1, i % 2, 1000000 + i, 10);
        send_rounds(5, 1);
    }
    take_over();
    uint64_t from_ms = HARNESS_START_MS + 25 * 5 * QUEUES;
    const struct found *found = search_with(&h,
        (struct search_query){
            .by = SEARCH_BY_TIME, .topic = { TOPIC + 1 }, .from_ms = from_ms, .to_ms = from_ms },
        NULL);
    cr_expect_eq(found->count, 1);
    cr_expect_lt(h.load_count, 10, "%llu", (unsigned long long)h.load_count);
    harness_deinit(&h);
}

static enum status receive(struct shard_receive *op, struct receive_work *work)
{
    *op = (struct shard_receive){ .group = { 3 },
        .topic = { TOPIC },
        .queue_count = 1,
        .queue_step = 1,
        .message_max = RECEIVE_MESSAGES_MAX,
        .invisible_ms = 3600000 };
    return harness_receive(&h, work, op);
}

Test(core_page, a_dead_letter_is_found_by_a_walk_that_is_longer_than_the_cache)
{
    struct shard_receive op;
    struct receive_work work;

    begin(&format, 1);
    for (uint32_t i = 0; i < 10; i++) {
        send_rounds(1, 1);
        for (uint32_t count = 0; count < QUEUES; core_receive_deinit(&work)) {
            cr_assert_eq(receive(&op, &work), STATUS_OK);
            count += op.message_count;
        }
    }
    send_rounds(100, 1);
    uint64_t page = queue_index_page(queue_index_first(&queue_of(9)->index));
    cr_assert_neq(page, 0);
    h.blocks[page].raw_bytes = h.blocks[page].record_count = 0;
    empty_cache();
    struct shard_dead dead = {
        .group = { 3 }, .topic = { TOPIC }, .queue = 9, .offset = 8, .attempt = 1
    };
    enum status status;
    while ((status = core_dead(&h.core, &dead)) == STATUS_AGAIN && h.load_count < 2000)
        harness_load_for(&h, &dead.head.wait);
    cr_expect_eq(status, STATUS_OK);
    harness_deinit(&h);
}

/* Only one unreadable block is remembered. */
Test(core_page, queues_at_unreadable_blocks_hold_no_other_back)
{
    struct shard_receive op = { .group = { 3 },
        .topic = { TOPIC },
        .queue_count = 1,
        .queue_step = 1,
        .message_max = 1,
        .invisible_ms = 1000 };
    struct receive_work work;
    enum status status;

    begin(&format_before, 0);
    for (uint32_t queue = 3; queue-- > 0;) {
        search_send(&h, TOPIC, queue, queue, 10);
        harness_flush(&h);
    }
    take_over();
    core_receive_init(&work, &op, &h.mem);
    for (uint32_t i = 0; (status = core_dispatch_receive(&h.core, &work)) == STATUS_AGAIN && i < 10;
        i++) {
        if (op.head.wait.load_position == queue_of(0)->last_position)
            harness_load_for(&h, &op.head.wait);
        else
            shard_core_mark_unreadable(&h.core, op.head.wait.load_position, STATUS_UNAVAILABLE);
    }
    cr_expect_eq(status, STATUS_OK);
    core_receive_deinit(&work);
    harness_deinit(&h);
}
