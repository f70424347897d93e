/* Goal: a reader of a backlog gets every message in full batches, and loads few blocks that it does
 * not need. Method: a log in memory, in which a topic has a random share of the messages. Loads
 * follow the plans, as those of a shard do, and are counted. */
#include "base/prng.h"
#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/ops/loads/core_find.h"
#include "compute/shard/core/ops/loads/load_reads.h"
#include "compute/shard/core/ops/loads/core_page.h"
#include "compute/shard/core/tests/search_harness.h"

#define TOPIC        7
#define OTHER_TOPIC  8
#define GROUP        3
#define BLOCK_SENDS  8u
#define BODY_BYTES   1000u
#define RANGE_BLOCKS 80u /* about 256 KiB of such blocks when they are compressed */
#define MANY_QUEUES  64u

static const uint32_t format = FORMAT_READS, format_before = FORMAT_READS - 1;
static struct harness h;
static struct prng prng;
static uint32_t sent_count;

static struct counts {
    uint64_t loads, ranges, blocks, answers, messages;
} counts;

static void begin(const uint32_t *of, uint64_t index_entries)
{
    harness_init(&h, &(struct shard_limits){ .index_entries = index_entries });
    search_own(&h, of, 1);
    prng_init(&prng, 1);
    sent_count = 0;
}

static struct shard_queue *queue_of(uint32_t number)
{
    return shard_state_queue(&h.core.state, (struct topic_id){ TOPIC }, number);
}

static void empty_cache(void)
{
    raw_cache_limit(&h.core.cache, 0);
    raw_cache_limit(&h.core.cache, h.core.limits.cache_bytes_max);
    counts = (struct counts){ 0 };
}

static void send_one(uint64_t topic, uint32_t queue)
{
    h.now_ms++;
    search_send(&h, topic, queue, sent_count++, BODY_BYTES);
    if (sent_count % BLOCK_SENDS == 0)
        search_turn(&h);
}

/* The topic gets `count` messages in bursts of `burst`, which are one in `share` of all bursts. */
static void send_share(uint32_t count, uint32_t share, uint32_t queue_count, uint32_t burst)
{
    for (uint32_t sent = 0; sent < count;) {
        bool is_own = sent < queue_count || prng_below(&prng, share) == 0;

        for (uint32_t i = 0; i < burst; i++)
            send_one(is_own ? TOPIC : OTHER_TOPIC, is_own ? sent / burst % queue_count : 0);
        sent += is_own ? burst : 0;
        if (is_own && (sent == queue_count * burst || sent % 256 == 0))
            search_checkpoint(&h);
    }
    search_turn(&h);
    empty_cache();
}

static void load(struct shard_waiter *waiter)
{
    struct load_plan plan;

    load_reads_plan(&h.core, waiter, &plan);
    const struct load_list *list = plan.hints.count > 0 ? &plan.hints : &plan.blocks;
    uint64_t count =
        plan.is_dense ? u64_min(RANGE_BLOCKS, h.block_count - plan.first) : list->count;

    cr_assert_eq(plan.blocks.positions[0], waiter->load_position);
    for (uint64_t i = count; i-- > 0;)
        harness_load(&h, plan.is_dense ? plan.first + i : list->positions[i]);
    counts.loads++;
    counts.ranges += plan.is_dense;
    counts.blocks += count;
    cr_assert_lt(counts.loads, 100000, "it makes no progress");
}

/* Returns how many messages it got. */
static uint32_t pull(uint32_t queue, uint64_t offset, uint32_t count, enum shard_pull_mode mode)
{
    struct shard_pull op = { .head.wait.kind = SHARD_OP_PULL,
        .topic = { TOPIC },
        .queue = queue,
        .offset = offset,
        .message_max = count,
        .mode = (uint8_t)mode };
    struct pull_work work;
    enum status status;

    op.work = &work;
    core_read_pull_init(&work, &op, &h.mem);
    while ((status = core_read_pull(&h.core, &work)) == STATUS_AGAIN)
        load(&op.head.wait);
    cr_assert_eq(status, STATUS_OK);
    harness_flush(&h);
    cr_assert_eq(core_read_pull_answer(&work), STATUS_OK);
    for (uint32_t i = 0; i < op.message_count; i++)
        cr_assert_eq(op.messages[i].offset, offset + i);
    core_read_pull_deinit(&work);
    counts.answers++;
    counts.messages += op.message_count;
    return op.message_count;
}

/* The queues take turns, as the pulls of one client do. */
static void pull_all(uint32_t queue_count)
{
    uint64_t offsets[MANY_QUEUES] = { 0 };

    for (uint64_t before = UINT64_MAX; before != counts.messages;) {
        before = counts.messages;
        for (uint32_t i = 0; i < queue_count; i++) {
            if (offsets[i] < queue_of(i)->next_offset)
                offsets[i] += pull(i, offsets[i], PULL_MESSAGES_DEFAULT, SHARD_PULL_PLAIN);
        }
    }
}

/* Acknowledges all messages but each `kept_step`th; 0: all. */
static void receive_all(struct shard_receive model, uint32_t kept_step)
{
    static struct receive_work work;
    enum status status;

    do {
        struct shard_receive op = model;

        op.head.wait.kind = SHARD_OP_RECEIVE;
        op.work = &work;
        core_receive_init(&work, &op, &h.mem);
        shard_core_time(&h.core, h.now_ms);
        while ((status = core_dispatch_receive(&h.core, &work)) == STATUS_AGAIN) {
            if (op.head.wait.load_position != SHARD_NO_POSITION)
                load(&op.head.wait);
        }
        if (status == STATUS_OK && op.head.wait.load_position != SHARD_NO_POSITION)
            load(&op.head.wait);
        for (uint32_t i = 0; i < work.taken_count; i++) {
            const struct receive_taken *taken = &work.taken[i];

            if (kept_step == 0 || taken->offset % kept_step != 0)
                cr_assert_eq(
                    harness_ack(&h, GROUP, TOPIC, taken->queue, taken->offset, taken->attempt),
                    STATUS_OK);
        }
        harness_flush(&h);
        counts.answers += status == STATUS_OK;
        counts.messages += work.taken_count;
        core_receive_deinit(&work);
    } while (status == STATUS_OK);
    cr_assert_eq(status, STATUS_NOT_FOUND);
}

static const struct shard_receive plain = { .group = { GROUP },
    .topic = { TOPIC },
    .queue_count = 1,
    .queue_step = 1,
    .message_max = RECEIVE_MESSAGES_MAX,
    .invisible_ms = 60000 };

/* `percent_max`: blocks that may be loaded for 100 messages. */
static void expect_read(const char *name, uint64_t count, uint64_t percent_max, uint64_t batch_min)
{
    char text[160];

    (void)text_format(text, sizeof(text),
        "%s: %llu blocks in %llu loads (%llu ranges), %llu answers", name,
        (unsigned long long)counts.blocks, (unsigned long long)counts.loads,
        (unsigned long long)counts.ranges, (unsigned long long)counts.answers);
    cr_expect_eq(counts.messages, count, "%s", text);
    cr_expect_leq(100 * counts.blocks, percent_max * count, "%s", text);
    cr_expect_geq(count, batch_min * counts.answers, "%s", text);
}

static void expect_both(uint32_t queue_count, uint64_t count, uint64_t percent_max)
{
    pull_all(queue_count);
    expect_read("pulls", count, percent_max, 24);
    empty_cache();
    receive_all(plain, 0);
    expect_read("receives", count, percent_max, 24);
}

Test(load_reads, a_quiet_topic_costs_about_one_block_for_each_message)
{
    begin(&format, 0);
    send_share(400, 136, 1, 1);
    expect_both(1, 400, 115);
    cr_expect_eq(counts.ranges, 0);
    harness_deinit(&h);
}

Test(load_reads, so_does_a_quiet_topic_with_many_queues)
{
    begin(&format, 0);
    send_share(1024, 100, 8, 1);
    expect_both(8, 1024, 115);
    harness_deinit(&h);
}

Test(load_reads, and_one_whose_index_is_in_pages)
{
    begin(&format, 256);
    send_share(1024, 60, 2, 1);
    cr_assert_gt(queue_index_level(queue_index_first(&queue_of(0)->index)), 0);
    expect_both(2, 1024, 120);
    harness_deinit(&h);
}

/* Reading all blocks would take 250 for 100 messages. */
Test(load_reads, a_twentieth_of_the_traffic_costs_three_fifths_of_the_log)
{
    begin(&format, 0);
    send_share(2000, 20, 1, 1);
    expect_both(1, 2000, 150);
    harness_deinit(&h);
}

/* Reading all blocks would take 1,700 for 100 messages. */
Test(load_reads, an_index_of_an_earlier_format_needs_a_few_blocks_more)
{
    begin(&format_before, 0);
    send_share(600, 136, 1, 1);
    cr_assert_not(queue_of(0)->index.is_fine);
    expect_both(1, 600, 350);
    harness_deinit(&h);
}

/* Reading all blocks would take 625 for 100 messages. */
Test(load_reads, bursts_of_a_quiet_topic_share_their_blocks)
{
    begin(&format, 0);
    send_share(512, 50, 1, 16);
    expect_both(1, 512, 100);
    harness_deinit(&h);
}

Test(load_reads, a_dense_reader_loads_large_ranges_and_each_block_once)
{
    for (uint32_t queue_count = 1; queue_count <= MANY_QUEUES; queue_count *= 8) {
        begin(&format, 0);
        send_share(8192, queue_count == 1 ? 2 : 1, queue_count, 1);
        uint64_t percent = 110 * h.block_count / 8192 + 1;

        pull_all(queue_count);
        expect_read("pulls", 8192, percent, 1);
        cr_expect_leq(counts.loads - counts.ranges, 3);
        empty_cache();
        receive_all(plain, 0);
        expect_read("receives", 8192, percent, 1);
        cr_expect_leq(counts.loads - counts.ranges, 3);
        harness_deinit(&h);
    }
}

/* A fifth of the blocks have none of its messages. */
Test(load_reads, so_does_a_reader_whose_messages_come_in_short_bursts)
{
    begin(&format, 0);
    send_share(4096, 2, 1, 4);
    pull_all(1);
    expect_read("pulls", 4096, 28, 24);
    cr_expect_leq(counts.loads - counts.ranges, 2);
    harness_deinit(&h);
}

Test(load_reads, retries_that_have_left_the_cache_come_in_batches)
{
    begin(&format, 0);
    send_share(20000, 2, 2, 1);
    receive_all(plain, 100);
    empty_cache();
    h.now_ms += plain.invisible_ms;
    receive_all(plain, 0);
    expect_read("retries", 200, 450, 10);
    cr_expect_eq(counts.ranges, 0);
    harness_deinit(&h);
}

Test(load_reads, ordered_and_priority_reads_load_lists_too)
{
    for (uint32_t i = 0; i < 2; i++) {
        struct shard_receive model = plain;

        model.order = i == 0;
        model.filter.is_by_priority = i == 1;
        begin(&format, 0);
        send_share(256, 136, 2, 1);
        receive_all(model, 0);
        expect_read(i == 0 ? "ordered" : "priority", 256, 115, 24);
        harness_deinit(&h);
    }
}

Test(load_reads, a_cache_that_keeps_one_block_only_makes_a_reader_slower)
{
    begin(&format, 256);
    send_share(512, 30, 2, 1);
    h.core.limits.cache_bytes_max = 1;
    empty_cache();
    pull_all(2);
    cr_expect_eq(counts.messages, 512);
    empty_cache();
    receive_all(plain, 0);
    cr_expect_eq(counts.messages, 512);
    harness_deinit(&h);
}

Test(load_reads, lost_pages_only_make_a_reader_slower)
{
    begin(&format, 256);
    send_share(1024, 30, 2, 1);
    for (uint32_t i = 0; i < queue_of(0)->index.count; i++) {
        const struct queue_index_entry *entry = queue_index_first(&queue_of(0)->index) + i;
        struct harness_block *page = &h.blocks[queue_index_page(entry)];

        if (queue_index_level(entry) > 0)
            page->raw_bytes = page->record_count = 0; /* as an accepted loss */
    }
    pull_all(2);
    cr_expect_eq(counts.messages, 1024);
    cr_expect_gt(counts.blocks, 2 * 1024);
    empty_cache();
    receive_all(plain, 0);
    cr_expect_eq(counts.messages, 1024);
    harness_deinit(&h);
}

/* ---- the precision of an old queue's index --------------------------------------------------- */

/* Each message of the two queues gets an entry, because each second block has one. */
static void send_entries(uint32_t count)
{
    for (uint32_t i = 0; i < 2 * count; i++) {
        h.now_ms += 20;
        (void)harness_send(&h, TOPIC, i % 2, "m", NULL);
        if (shard_core_wants_checkpoint(&h.core) && core_dispatch_checkpoint_step(&h.core))
            h.checkpoint = 1 + h.core.checkpoint_begin;
        harness_flush(&h);
    }
}

Test(load_reads, after_200000_entries_in_two_queues_any_offset_needs_six_loads_at_most)
{
    begin(&format, 0);
    h.core.retention_ms = 72 * 3600000u;
    send_entries(1);
    search_checkpoint(&h);
    send_entries(200000);
    cr_expect_lt(queue_of(0)->index.count, QUEUE_INDEX_ENTRIES_MAX / 2);
    uint64_t hash = shard_state_hash(&h.core.state);
    harness_take_over(&h);
    cr_assert_eq(shard_state_hash(&h.core.state), hash);
    search_own(&h, &format, 2);
    for (uint64_t offset = 0; offset <= 200000; offset += 37) {
        empty_cache();
        cr_assert_eq(pull((uint32_t)(offset % 2), offset, 1, SHARD_PULL_LOOKUP), 1);
        cr_assert_leq(counts.blocks, 6, "offset %llu", (unsigned long long)offset);
    }
    harness_deinit(&h);
}

Test(load_reads, an_index_that_has_decayed_is_precise_again_after_a_checkpoint)
{
    begin(&format_before, 0);
    send_share(2, 136, 1, 1);
    queue_of(0)->index.shift = 5;
    search_checkpoint(&h);
    cr_expect_eq(queue_of(0)->index.shift, 5, "earlier versions could not follow");
    h.core.format = &format;
    search_checkpoint(&h);
    uint32_t before = queue_of(0)->index.count;
    send_entries(100);
    cr_expect_geq(queue_of(0)->index.count, before + 99);
    uint64_t hash = shard_state_hash(&h.core.state);
    cr_expect_eq(harness_replay(&h, h.checkpoint - 1, true), hash);
    harness_deinit(&h);
}

static void send_singly(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        search_send(&h, TOPIC, i % 2, sent_count++, BODY_BYTES);
        search_turn(&h);
    }
    empty_cache();
}

Test(load_reads, queues_that_take_turns_share_ranges_and_load_each_block_once)
{
    begin(&format, 0);
    send_singly(2000);
    for (uint32_t queue = 0; queue < 2; queue++)
        cr_assert_not_null(
            core_use_touch(&h.core, (struct group_id){ 0 }, (struct topic_id){ TOPIC }, queue));
    pull_all(2);
    cr_expect_eq(counts.messages, 2000);
    cr_expect_geq(counts.ranges, 2000 / RANGE_BLOCKS / 2);
    cr_expect_leq(counts.blocks, 2200);
    harness_deinit(&h);
}

Test(load_reads, a_range_ends_before_blocks_that_are_in_memory)
{
    struct load_plan plan;

    begin(&format, 0);
    send_singly(200);
    for (uint64_t position = 103; position < 150; position++)
        harness_load(&h, position);
    harness_load(&h, 10);
    for (uint64_t first = 5; first <= 100; first += 95) {
        load_plan_begin(&plan, first);
        plan.is_dense = true;
        load_plan_fit_gap(&h.core, &plan);
        cr_expect_eq(plan.is_dense, first == 5);
    }
    cr_expect_eq(plan.blocks.count, 3);
    harness_deinit(&h);
}
