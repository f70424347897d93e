/* Goal: a search finds all that the log has and nothing else, through owners, checkpoints, trims
 * and a part of an earlier format; it reads little, in bounded steps, and leaves the tail cached.
 * Method: a core over a log in memory, whose cache is too small for it. */
#include "compute/shard/core/timers/core_due.h"
#include "compute/shard/core/transaction/core_transaction.h"
#include "compute/shard/core/tests/search_harness.h"

static struct harness h;
static uint32_t format;
static uint64_t epoch;

static void open_harness(void)
{
    format = FORMAT_TYPES;
    harness_init(&h, &(struct shard_limits){ .cache_bytes_max = 256u << 10 });
    search_own(&h, &format, epoch = 1);
}

static void close_harness(void)
{
    harness_deinit(&h);
}

TestSuite(core_search, .init = open_harness, .fini = close_harness);

/* Ten to a block, a millisecond each, in the queues 0 and 1 of topic 1. */
static void send_range(uint32_t first, uint32_t end)
{
    for (uint32_t i = first; i < end; i++) {
        search_send(&h, 1, i % 2, i, 20);
        h.now_ms++;
        if (i % 10 == 9)
            search_turn(&h);
    }
    search_turn(&h);
}

static void fail_over(void)
{
    harness_flush(&h);
    uint64_t hash = shard_state_hash(&h.core.state);
    harness_take_over(&h);
    cr_assert_eq(shard_state_hash(&h.core.state), hash);
    search_own(&h, &format, ++epoch);
}

static void expect_found(uint32_t number)
{
    for (int by = SEARCH_BY_ID; by <= SEARCH_BY_KEY; by++) {
        const struct found *found =
            search_for(&h, (enum search_by)by, by == SEARCH_BY_ID ? "id" : "key", number);

        cr_assert_eq(found->count, 1, "%u by %d: %u", number, by, found->count);
        cr_assert(search_place_equal(
            found->hits[0].place, (struct search_place){ { 1 }, number % 2, number / 2 }));
    }
}

static enum record_type first_type(uint64_t position)
{
    struct reader in = { bytes_make(h.blocks[position].raw, h.blocks[position].raw_bytes) };
    struct record_frame frame;

    cr_assert_eq(record_next(&in, &frame), STATUS_OK);
    return (enum record_type)frame.type;
}

Test(core_search, an_epoch_begins_with_its_owner_when_it_first_writes)
{
    search_turn(&h);
    cr_assert_eq(h.block_count, 0);
    send_range(0, 5);
    fail_over();
    fail_over();
    uint64_t position = h.block_count;
    send_range(5, 10);
    cr_expect(first_type(0) == RECORD_OWNER && first_type(position) == RECORD_OWNER);
    cr_expect_str_eq(search_for(&h, SEARCH_BY_ID, "id", 4)->hits[0].owner.name, "node-1");
    const struct record_owner *owner = &search_for(&h, SEARCH_BY_ID, "id", 5)->hits[0].owner;
    cr_expect(strcmp(owner->name, "node-3") == 0 && owner->position == position);
}

Test(core_search, reads_filters_and_one_run)
{
    send_range(0, 60000);
    uint64_t hot_bytes = h.core.cache.hot_bytes, last = h.block_count - 1;
    const struct found *found = search_for(&h, SEARCH_BY_ID, "id", 777);
    cr_assert_eq(found->count, 1);
    cr_expect_geq(found->effort.filter_count, 10);
    cr_expect_lt(found->effort.block_count, h.block_count / 5);
    cr_expect_gt(found->step_count, 1);
    cr_expect_eq(found->effort.oldest_ms, HARNESS_START_MS);
    cr_expect_not_null(shard_core_block(&h.core, last - 100));
    cr_expect_gt(h.core.cache.hot_bytes, hot_bytes * 9 / 10);
    cr_expect_leq(h.core.state.index.count, LOG_INDEX_RUN_TERMS + 30);
    cr_expect_eq(search_for(&h, SEARCH_BY_ID, "id", 60000)->count, 0);
    cr_expect_eq(search_for(&h, SEARCH_BY_ID, "key", 5)->count, 0, "a key is no id");
    for (uint32_t i = 0; i < 60000; i += 5461)
        expect_found(i);
    found = search_with(&h,
        (struct search_query){
            .by = SEARCH_BY_ID, .text = BYTES_LITERAL("id-1"), .from_ms = h.now_ms - 100 },
        NULL);
    cr_expect(found->count == 0 && found->effort.filter_count == 1, "older runs are not read");
}

Test(core_search, through_owners_checkpoints_and_a_trim)
{
    uint64_t trim = 0;

    for (uint32_t i = 0; i < 12; i++) {
        send_range(i * 50, i * 50 + 20);
        trim = i == 2 ? h.block_count : trim;
        send_range(i * 50 + 20, i * 50 + 50);
        if (i % 3 == 1)
            search_checkpoint(&h);
        if (i % 2 == 1)
            fail_over();
    }
    for (uint32_t i = 0; i < 600; i += 7)
        expect_found(i);
    shard_core_trim(&h.core, trim);
    fail_over();
    cr_expect_eq(search_for(&h, SEARCH_BY_ID, "id", 119)->count, 0);
    for (uint32_t i = 120; i < 600; i += 3)
        expect_found(i);
    cr_expect_str_eq(search_for(&h, SEARCH_BY_ID, "id", 120)->hits[0].owner.name, "node-2",
        "though its OWNER is trimmed");
    cr_expect_eq(harness_replay(&h, 0, false), shard_state_hash(&h.core.state));
}

Test(core_search, a_log_of_an_earlier_format_is_scanned)
{
    format = FORMAT_TYPES - 1;
    send_range(0, 3000);
    search_checkpoint(&h);
    cr_assert_eq(h.core.state.index.last, 0);
    format = FORMAT_TYPES;
    expect_found(3);
    send_range(3000, 3100);
    fail_over();
    const struct found *found = search_for(&h, SEARCH_BY_KEY, "tenth", 3);
    cr_expect(found->count == 310 && found->step_count > 1);
    cr_expect_eq(found->hits[0].owner.epoch, 1);
    cr_expect_eq(found->hits[309].owner.epoch, 0);
}

static void fail_over_and_send(void)
{
    fail_over();
    search_send(&h, 2, 0, 3, 20);
}

Test(core_search, pages_go_on_at_a_later_owner)
{
    bool is_seen[500] = { false };

    send_range(0, 500);
    search_checkpoint(&h);
    send_range(500, 1000);
    const struct found *found = search_with(&h,
        (struct search_query){
            .by = SEARCH_BY_KEY, .topic = { 1 }, .text = BYTES_LITERAL("tenth-3"), .hit_max = 7 },
        fail_over_and_send);
    cr_assert_eq(found->count, 100);
    for (uint32_t i = 0; i < found->count; i++) {
        cr_assert_not(is_seen[found->hits[i].place.offset]);
        is_seen[found->hits[i].place.offset] = true;
    }
}

Test(core_search, by_time_leaps_over_other_topics)
{
    for (uint32_t i = 0; i < 40; i++) {
        search_send(&h, 1, i % 2, i, 20);
        for (uint32_t k = 0; k < 20; k++) {
            search_send(&h, 2, 0, 1000 + i * 20 + k, 4000);
            search_turn(&h);
        }
        h.now_ms += 10;
    }
    struct search_query query = { .by = SEARCH_BY_TIME,
        .topic = { 1 },
        .from_ms = HARNESS_START_MS + 100,
        .to_ms = HARNESS_START_MS + 200,
        .hit_max = 3 };
    const struct found *found = search_with(&h, query, NULL);
    cr_assert_eq(found->count, 11);
    for (uint32_t i = 0; i < found->count; i++)
        cr_expect(search_place_equal(
            found->hits[i].place, (struct search_place){ { 1 }, i % 2, (10 + i) / 2 }));
    cr_expect_lt(found->effort.block_count, 20);
    query.from_ms = h.now_ms;
    query.to_ms = 0;
    cr_expect_eq(search_with(&h, query, NULL)->count, 0);
    for (uint32_t i = 0; i < 3 * SEARCH_PLACES_MAX; i++)
        search_send(&h, 1, i, 5000 + i, 20);
    cr_expect_eq(search_with(&h, query, NULL)->count, 3 * SEARCH_PLACES_MAX);
}

static struct shard_send send_waiting(uint8_t type, uint64_t topic, const char *id, uint64_t due_ms)
{
    const struct record_message message = {
        .message_id = bytes_from_text(id), .message_type = type, .delivery_time_ms = due_ms
    };
    struct shard_send op = { .topic = { topic }, .messages = &message, .message_count = 1 };

    shard_core_time(&h.core, h.now_ms += 10);
    cr_assert_eq(
        type == META_TOPIC_DELAY ? core_send(&h.core, &op) : core_transaction_send(&h.core, &op),
        STATUS_OK);
    search_turn(&h);
    op.messages = NULL;
    return op;
}

Test(core_search, by_time_finds_a_delayed_message_once_unless_it_was_recalled)
{
    const uint64_t far_ms = h.now_ms + 100000000;
    struct search_query by_time = { .by = SEARCH_BY_TIME, .topic = { 5 }, .hit_max = 1 };
    struct search_query by_id = { .by = SEARCH_BY_ID, .text = BYTES_LITERAL("recalled") };
    struct timer_want want;

    send_range(0, 500);
    by_time.from_ms = h.now_ms;
    (void)send_waiting(META_TOPIC_DELAY, 5, "far", far_ms);
    (void)send_waiting(META_TOPIC_DELAY, 5, "near", h.now_ms + 100);
    struct shard_recall recall = { .topic = { 5 },
        .timer = send_waiting(META_TOPIC_DELAY, 5, "recalled", far_ms).first_offset,
        .due_ms = far_ms };
    cr_expect_eq(search_with(&h, by_time, NULL)->count, 3);
    cr_assert_eq(core_timer_recall(&h.core, &recall), STATUS_OK);
    shard_core_time(&h.core, h.now_ms += 100);
    while (core_due_step(&h.core, &want) == STATUS_OK)
        continue;
    fail_over();
    const struct found *found = search_with(&h, by_time, NULL);
    cr_assert_eq(found->count, 2);
    cr_expect(found->hits[0].type == RECORD_TIMER && found->hits[1].type == RECORD_DUE);
    cr_expect_lt(found->effort.block_count, 20, "the older part of the log is not read");
    cr_expect_eq(search_with(&h, by_id, NULL)->count, 1);
    by_id.only_waiting = true;
    cr_expect_eq(search_with(&h, by_id, NULL)->count, 0);
}

Test(core_search, by_time_finds_the_half_messages_of_open_transactions)
{
    const struct search_query query = { .by = SEARCH_BY_TIME, .topic = { 5 } };

    (void)send_waiting(META_TOPIC_TRANSACTION, 5, "ended", 0);
    (void)send_waiting(META_TOPIC_TRANSACTION, 5, "open", 0);
    (void)shard_core_write(
        &h.core, &(struct record){ .type = RECORD_ROLLBACK, .half = { .topic = { 5 } } });
    fail_over();
    const struct found *found = search_with(&h, query, NULL);
    cr_expect(found->count == 1 && found->hits[0].place.offset == 1);
}

/* The turns that one step of the search takes, with all blocks in memory. */
static uint32_t turns_of(const struct search_query *query)
{
    uint8_t request[1024];
    struct writer out = writer_make(request, sizeof(request));
    struct ask_work work;
    uint32_t count = 1;

    search_query_encode(&out, query);
    struct shard_ask op = { .verb = ASK_SEARCH, .request = writer_slice(&out) };
    core_ask_init(&work, &op, &h.mem);
    for (; core_dispatch_ask(&h.core, &work) == STATUS_AGAIN; count++)
        cr_assert_eq(op.head.wait.load_position, SHARD_NO_POSITION);
    core_ask_deinit(&work);
    return count;
}

Test(core_search, a_full_block_and_many_queues_take_several_turns)
{
    struct search_query query = { .by = SEARCH_BY_ID, .text = BYTES_LITERAL("id-0"), .hit_max = 2 };

    h.core.limits.block_cut_bytes = BLOCK_RAW_BYTES_TARGET;
    for (uint32_t i = 0; i < 4 * SHARD_SCAN_MAX; i++)
        search_send(&h, 1, i / 2, i, 1);
    cr_assert_not_null(shard_core_block(&h.core, 0));
    cr_assert_leq(h.core.next_position, 1);
    cr_expect_geq(turns_of(&query), 8 + 4);
    query.text = BYTES_LITERAL("none");
    cr_expect_leq(turns_of(&query), 8 + 1, "the open run lacks the term, and is not read");
}

Test(core_search, by_place_tells_deliveries_owners_and_where_groups_stand)
{
    struct shard_receive op = {
        .group = { 7 }, .topic = { 1 }, .message_max = 1, .invisible_ms = 100000
    };
    const struct search_query query = {
        .by = SEARCH_BY_PLACE, .place_count = 1, .places = { { { 1 }, 0, 0 } }
    };
    struct receive_work work;

    search_send(&h, 1, 0, 0, 20);
    cr_assert_eq(harness_receive(&h, &work, &op), STATUS_OK);
    core_receive_deinit(&work);
    const struct found *found = search_with(&h, query, NULL);
    cr_expect(found->standing_count == 1 && found->standings[0].state == SEARCH_IN_FLIGHT);
    fail_over();
    send_range(1, 20000);
    cr_assert_eq(harness_ack(&h, 7, 1, 0, 0, 1), STATUS_OK);
    search_checkpoint(&h);
    found = search_with(&h, query, NULL);
    cr_assert_eq(found->count, 3);
    cr_expect(found->hits[0].type == RECORD_ACK && found->hits[0].owner.epoch == 2);
    cr_expect(found->hits[1].type == RECORD_OWNER && found->hits[1].owner.epoch == 2);
    cr_expect(found->hits[2].type == RECORD_DELIVERY && found->hits[2].owner.epoch == 1);
    cr_expect_lt(found->effort.block_count, h.block_count / 3);
    cr_expect_eq(found->standings[0].state, SEARCH_DONE);
}

Test(core_search, the_largest_bodies_come_whole_or_cut)
{
    struct search_query query = {
        .by = SEARCH_BY_KEY, .text = BYTES_LITERAL("tenth-1"), .body_bytes_max = UINT32_MAX
    };

    for (uint32_t i = 0; i < 3; i++) {
        search_send(&h, 1, 0, 10 * i + 1, BODY_BYTES_MAX);
        search_turn(&h);
    }
    const struct found *found = search_with(&h, query, NULL);
    cr_expect(found->count == 3 && found->hits[2].kept_bytes == BODY_BYTES_MAX);
    query.body_bytes_max = 9;
    found = search_with(&h, query, NULL);
    cr_expect(found->hits[2].kept_bytes == 9 && found->hits[2].body_bytes == BODY_BYTES_MAX);
}

Test(core_search, a_lost_index_costs_a_scan_and_is_told)
{
    send_range(0, 100);
    search_checkpoint(&h);
    uint64_t lost = h.core.state.index.last - 1;
    send_range(100, 200);
    search_checkpoint(&h);
    fail_over();
    shard_core_mark_unreadable(&h.core, lost, STATUS_CORRUPT);
    const struct found *found = search_for(&h, SEARCH_BY_ID, "id", 5);
    cr_expect(found->count == 1 && found->effort.unread_count == 1);
}

Test(core_search, refuses_what_is_no_question_of_this_log)
{
    uint8_t request[256];
    struct bytes answer;
    struct writer out = writer_make(request, sizeof(request));

    send_range(0, 10);
    search_query_encode(
        &out, &(struct search_query){ .by = SEARCH_BY_ID,
                  .text = BYTES_LITERAL("id-1"),
                  .hit_max = 1,
                  .cursor = BYTES_LITERAL("\x00\x7f\x00\x00\x00\x00\x00\x00\x00") });
    cr_expect_eq(harness_ask(&h, ASK_SEARCH, writer_slice(&out), &answer), STATUS_INVALID);
    cr_expect_eq(harness_ask(&h, ASK_SEARCH, BYTES_LITERAL("\x01"), &answer), STATUS_INVALID);
    request[out.used_bytes - 8] = 1; /* its end is in the log now */
    cr_expect_eq(harness_ask(&h, ASK_SEARCH, writer_slice(&out), &answer), STATUS_OK);
}
