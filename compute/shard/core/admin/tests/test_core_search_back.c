/* Goal: a backward search finds what a forward search finds, in reverse order, from any bound, and
 * reads little of other topics. Method: a core over a log in memory, with a small cache. */
#include "compute/shard/core/tests/search_harness.h"

static struct harness h;
static uint32_t format = FORMAT_LAST;
static struct found forward;

static void open_harness(void)
{
    harness_init(&h, &(struct shard_limits){ .cache_bytes_max = 256u << 10 });
    search_own(&h, &format, 1);
}

static void close_harness(void)
{
    harness_deinit(&h);
}

TestSuite(core_search_back, .init = open_harness, .fini = close_harness);

static void send_other(uint32_t block_count)
{
    for (uint32_t i = 0; i < block_count; i++) {
        search_send(&h, 2, 0, 1000000 + (uint32_t)h.block_count, 4000);
        search_turn(&h);
    }
}

/* Sends bursts of 1 to 23 messages with equal times to topic 1, with another topic between them. */
static void send_bursts(uint32_t burst_count, uint32_t queue_count, uint32_t gap_blocks)
{
    static uint32_t number;

    for (uint32_t burst = 0; burst < burst_count; burst++, h.now_ms += 10) {
        for (uint32_t i = 0; i <= burst * 7 % 23; i++, number++) {
            search_send(&h, 1, number * number / 3 % queue_count, number, 20);
            if (number % 4 == 0)
                search_turn(&h);
        }
        send_other(gap_blocks);
    }
}

/* Returns the result of the backward search. */
static const struct found *expect_reverse(struct search_query query)
{
    forward = *search_with(&h, query, NULL);
    cr_assert_gt(forward.count, 0);
    query.is_backward = true;
    const struct found *found = search_with(&h, query, NULL);
    cr_assert_eq(found->count, forward.count);
    for (uint32_t i = 0; i < found->count; i++)
        cr_assert(
            search_place_equal(found->hits[i].place, forward.hits[found->count - 1 - i].place),
            "hit %u", i);
    return found;
}

Test(core_search_back, by_time_leaps_with_few_and_with_many_queues)
{
    struct search_query query = { .by = SEARCH_BY_TIME, .topic = { 1 } };

    send_bursts(20, 3, 100); /* 2,000 blocks of the other topic */
    for (query.hit_max = 1; query.hit_max < 1000; query.hit_max *= 9)
        cr_expect_lt(expect_reverse(query)->effort.block_count, 500);
    /* With so many queues, a step can use up its loads for leaps, and then reads every block. */
    send_bursts(20, 40, 100);
    for (query.hit_max = 1; query.hit_max < 1000; query.hit_max *= 9)
        (void)expect_reverse(query);
    query.hit_max = SEARCH_HITS_MAX;
    cr_expect_lt(expect_reverse(query)->effort.block_count, 2000);
    query.from_ms = HARNESS_START_MS + 50;
    query.to_ms = HARNESS_START_MS + 70;
    cr_expect_lt(expect_reverse(query)->effort.block_count, 100);
    for (uint64_t trim = 1; trim < 4000; trim += 211) {
        shard_core_trim(&h.core, trim);
        (void)expect_reverse(
            (struct search_query){ .by = SEARCH_BY_TIME, .topic = { 1 }, .hit_max = 50 });
    }
}

Test(core_search_back, an_idle_topic_costs_only_its_own_block)
{
    search_send(&h, 1, 0, 0, 20);
    h.now_ms += UINT64_C(5) * 86400000;
    send_other(2000);
    const struct search_query query = { .by = SEARCH_BY_TIME, .topic = { 1 } };
    cr_expect_eq(expect_reverse(query)->effort.block_count, 1);
}

Test(core_search_back, a_bound_continues_within_a_block_and_a_run)
{
    struct search_query query = { .by = SEARCH_BY_KEY,
        .topic = { 1 },
        .text = BYTES_LITERAL("tenth-3"),
        .is_backward = true,
        .hit_max = 7 };

    for (uint32_t i = 0; i < 600; i++) {
        search_send(&h, 1, 0, 10 * i + 3, 20);
        if (i % 50 == 49)
            search_turn(&h);
        if (i % 200 == 199)
            search_checkpoint(&h);
    }
    for (int by = SEARCH_BY_KEY; by <= SEARCH_BY_TIME; by++) {
        query.by = (enum search_by)by;
        query.before = (struct search_bound){ 0 };
        forward = *search_with(&h, query, NULL);
        cr_assert_eq(forward.count, 600);
        for (uint32_t i = 0; i < 600; i += 37) {
            query.before =
                (struct search_bound){ forward.hits[i].position + 1, forward.hits[i].number + 1 };
            const struct found *found = search_with(&h, query, NULL);
            cr_assert_eq(found->count, 600 - i);
            cr_assert_eq(found->hits[0].place.offset, 599 - i);
        }
    }
}

Test(core_search_back, an_offset_is_found_near_its_index_entry)
{
    struct search_query query = {
        .by = SEARCH_BY_TIME, .topic = { 1 }, .is_backward = true, .place_count = 1
    };

    send_bursts(40, 1, 50);
    for (uint64_t offset = 0; offset < 400; offset += 13) {
        query.places[0] = (struct search_place){ { 1 }, 0, offset };
        const struct found *found = search_with(&h, query, NULL);
        cr_assert_eq(found->count, 1);
        cr_expect_eq(found->hits[0].place.offset, offset);
        cr_expect_lt(found->effort.block_count, 40);
    }
    query.places[0].queue = 1;
    cr_expect_eq(search_with(&h, query, NULL)->count, 0);
}

Test(core_search_back, finds_waiting_timers_and_a_rare_tag_in_bounded_steps)
{
    struct record_message message = { .message_id = BYTES_LITERAL("id"),
        .message_type = META_TOPIC_DELAY,
        .has_tag = true,
        .tag = BYTES_LITERAL("rare") };
    struct search_query query = { .by = SEARCH_BY_TIME, .topic = { 5 } };

    for (uint64_t delay_ms = 60000; delay_ms < 100000000; delay_ms *= 1000) { /* near and far */
        struct shard_send op = { .topic = { 5 }, .messages = &message, .message_count = 1 };

        message.message_id.size_bytes = delay_ms == 60000 ? 1 : 2; /* equal ids are duplicates */
        message.delivery_time_ms = h.now_ms + delay_ms;
        cr_assert_eq(core_send(&h.core, &op), STATUS_OK);
        send_other(300);
    }
    cr_expect_lt(expect_reverse(query)->effort.block_count, 10);
    for (uint32_t i = 0; i < 5000; i++) {
        search_send(&h, 5, 0, i, 1);
        search_turn(&h);
    }
    query.is_backward = true;
    query.tags = BYTES_LITERAL("other || rare");
    const struct found *found = search_with(&h, query, NULL);
    cr_expect_eq(found->count, 2);
    cr_expect_gt(found->step_count, 1);
}

Test(core_search_back, tags_match_whole)
{
    const char *yes[] = { "", "*", "a", " a ", "b||a", "a || b", "||a" };
    const char *no[] = { "b", "ab", "a|", "|a", "a|b", "||", "|||", "A" };
    struct record_message message = { .has_tag = true, .tag = BYTES_LITERAL("a") };

    for (size_t i = 0; i < ARRAY_COUNT(yes); i++)
        cr_expect(search_has_tag(bytes_from_text(yes[i]), &message), "%s", yes[i]);
    for (size_t i = 0; i < ARRAY_COUNT(no); i++)
        cr_expect_not(search_has_tag(bytes_from_text(no[i]), &message), "%s", no[i]);
    message.has_tag = false;
    cr_expect_not(search_has_tag(BYTES_LITERAL("a"), &message));
}
