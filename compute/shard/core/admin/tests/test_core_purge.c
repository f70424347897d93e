/* Goal: a purge removes exactly the older messages of one topic for every kind of reader, spares
 * what waits, and leaves the same state for every later owner. Method: a shard core with its log in
 * memory and no cache. Message n has the id "id-n", its own block and its own millisecond. */
#include "base/prng.h"
#include "compute/shard/core/admin/core_group.h"
#include "compute/shard/core/admin/core_purge.h"
#include "compute/shard/core/timers/core_due.h"
#include "compute/shard/core/lite/core_lite.h"
#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/transaction/core_transaction.h"
#include "compute/shard/core/tests/search_harness.h"

#define TOPIC        7u
#define GROUP        3u
#define INVISIBLE_MS 10000u
#define NOTHING      UINT64_MAX

static struct harness h;
static uint32_t format, sent_count;

static void set_up(void)
{
    harness_init(&h, &(struct shard_limits){
                         .cache_bytes_max = 1, .checkpoint_part_bytes = 1, .index_entries = 32 });
    format = FORMAT_GROWTH;
    search_own(&h, &format, 1);
}

static void tear_down(void)
{
    harness_flush(&h);
    cr_expect_eq(harness_replay(&h, 0, false), shard_state_hash(&h.core.state));
    harness_deinit(&h);
}

TestSuite(core_purge, .init = set_up, .fini = tear_down);

static void take_over(void)
{
    uint64_t epoch = h.core.owner.epoch;

    harness_flush(&h);
    uint64_t hash = shard_state_hash(&h.core.state);
    harness_take_over(&h);
    cr_assert_eq(shard_state_hash(&h.core.state), hash);
    search_own(&h, &format, epoch + 1);
}

static void send_as(struct record_message message)
{
    struct shard_send op = { .topic = { TOPIC }, .messages = &message, .message_count = 1 };
    char id[24];

    (void)text_format(id, sizeof(id), "id-%u", sent_count++);
    message.message_id = message.body = bytes_from_text(id);
    shard_core_time(&h.core, h.now_ms++);
    cr_assert_eq(message.message_type == META_TOPIC_TRANSACTION
                     ? core_transaction_send(&h.core, &op)
                     : core_send(&h.core, &op),
        STATUS_OK);
    search_turn(&h);
}

static void send(uint32_t count)
{
    while (count-- > 0)
        send_as((struct record_message){ .message_type = META_TOPIC_NORMAL });
}

static struct purge_counts ask(enum ask_verb verb, uint64_t before_ms)
{
    const struct purge_request request = { { TOPIC }, before_ms, 0 };
    struct purge_counts counts;
    struct reader in;

    cr_assert_eq(harness_ask(&h, (uint16_t)verb, bytes_make(&request, sizeof(request)), &in.rest),
        STATUS_OK);
    cr_assert_eq(reader_copy(&in, &counts, sizeof(counts)), STATUS_OK);
    return counts;
}

static struct purge_counts purge_all(void)
{
    return ask(ASK_TOPIC_PURGE, h.now_ms);
}

/* Returns the offset of one message, or NOTHING. */
static uint64_t receive_with(struct shard_receive op)
{
    struct receive_work work;

    op.group.value += GROUP;
    op.topic.value = TOPIC;
    op.message_max = 1;
    op.invisible_ms = INVISIBLE_MS;
    enum status status = harness_receive(&h, &work, &op);
    cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND);
    uint64_t offset = status == STATUS_OK ? op.messages[0].offset : NOTHING;
    core_receive_deinit(&work);
    return offset;
}

static uint64_t receive(void)
{
    return receive_with((struct shard_receive){ .order = 0 });
}

static const struct shard_queue *queue(void)
{
    return shard_state_queue(&h.core.state, (struct topic_id){ TOPIC }, 0);
}

static uint64_t lag(void)
{
    const struct group_queue row = core_group_counts(&h.core, queue(), queue()->groups[0]);

    return group_queue_lag(&row);
}

static uint32_t hits(uint32_t number)
{
    return search_for(&h, SEARCH_BY_ID, "id", number)->count;
}

static uint64_t live_bytes(void)
{
    return footprint_live_bytes(&h.core.state.footprints);
}

Test(core_purge, removes_only_older_messages_also_when_it_is_repeated)
{
    send(100);
    uint64_t all_bytes = live_bytes();
    cr_expect_eq(ask(ASK_PURGE_PLAN, HARNESS_START_MS + 75).removed_count, 75);
    cr_expect_eq(queue()->min_offset, 0);
    cr_expect_eq(ask(ASK_TOPIC_PURGE, HARNESS_START_MS + 75).removed_count, 75);
    cr_expect(live_bytes() > all_bytes / 5 && live_bytes() < all_bytes / 3);
    cr_expect_eq(live_bytes() + footprint_deleted(&h.core.state.footprints).bytes, all_bytes);
    search_checkpoint(&h);
    take_over();
    cr_expect(hits(74) == 0 && hits(75) == 1);
    cr_expect_eq(
        search_with(&h, (struct search_query){ .by = SEARCH_BY_TIME, .topic = { TOPIC } }, NULL)
            ->count,
        25);
    search_send(&h, TOPIC + 1, 0, 1000, 1);
    uint64_t before_ms = ++h.now_ms;
    cr_expect_eq(purge_all().removed_count, 25);
    send(2);
    take_over();
    cr_expect_eq(ask(ASK_TOPIC_PURGE, before_ms).newer_count, 2);
    cr_expect_eq(receive(), 100);
    cr_expect_eq(hits(1000), 1);
}

Test(core_purge, an_unacknowledged_delivery_is_retried_until_it_is_a_dead_letter)
{
    const struct shard_receive twice = { .retry = {
                                             .attempt_max = 2, .topic_name = BYTES_LITERAL("t") } };

    search_send(&h, TOPIC + 1, 0, 1000, 1);
    search_turn(&h);
    send(50);
    cr_assert(receive() == 0 && receive() == 1);
    cr_expect_eq(purge_all().delivery_count, 2);
    cr_expect(lag() == 2 && hits(1) == 1 && hits(2) == 0);
    cr_expect_eq(harness_ack(&h, GROUP, TOPIC, 0, 0, 1), STATUS_OK);
    cr_expect(hits(0) == 0 && receive() == NOTHING);
    cr_expect_eq(receive_with((struct shard_receive){ .group = { 1 } }), NOTHING);
    search_checkpoint(&h);
    shard_core_trim(&h.core, 1);
    take_over();
    h.now_ms += INVISIBLE_MS;
    cr_expect_eq(receive_with(twice), 1);
    h.now_ms += INVISIBLE_MS;
    cr_expect_eq(receive_with(twice), NOTHING);
    h.now_ms++;
    cr_expect_eq(purge_all().delivery_count, 0);
    cr_expect(lag() == 0 && queue()->index.count == 0 && live_bytes() > 0);
    cr_expect_eq(search_for(&h, SEARCH_BY_ID, "id", 1)->hits[0].type, RECORD_MOVE);
}

Test(core_purge, a_trim_ends_a_spared_delivery)
{
    send(3);
    cr_assert_eq(receive(), 0);
    (void)purge_all();
    shard_core_trim(&h.core, h.block_count);
    cr_expect(lag() == 0 && h.core.state.removals.count == 0);
}

Test(core_purge, a_spared_delivery_holds_up_its_message_group)
{
    const struct shard_receive ordered = { .order = SHARD_ORDERED };

    send(10);
    cr_assert_eq(receive_with(ordered), 0);
    (void)ask(ASK_TOPIC_PURGE, HARNESS_START_MS + 8);
    cr_expect(lag() == 3 && receive_with(ordered) == NOTHING);
    cr_expect_eq(harness_ack(&h, GROUP, TOPIC, 0, 0, 1), STATUS_OK);
    cr_expect_eq(receive_with(ordered), 8);
}

Test(core_purge, messages_that_wait_for_a_filter_are_removed)
{
    const struct bytes tags[] = { BYTES_LITERAL("a"), BYTES_LITERAL("b") };
    const struct shard_receive a = { .filter = { .tags = &tags[0], .tag_count = 1 } };
    const struct shard_receive b = { .filter = { .tags = &tags[1], .tag_count = 1 } };

    cr_assert(receive_with(a) == NOTHING && receive_with(b) == NOTHING);
    for (uint32_t i = 0; i < 6; i++)
        send_as((struct record_message){ .has_tag = true, .tag = tags[i == 5] });
    cr_assert_eq(receive_with(b), 5);
    (void)ask(ASK_TOPIC_PURGE, HARNESS_START_MS + 3);
    cr_expect_eq(lag(), 3);
    cr_expect_eq(receive_with(a), 3);
}

Test(core_purge, a_pull_is_sent_to_the_first_message_that_stays)
{
    struct shard_pull op = { .topic = { TOPIC }, .offset = 2, .message_max = 1 };
    struct pull_work work;

    send(10);
    (void)ask(ASK_TOPIC_PURGE, HARNESS_START_MS + 8);
    core_read_pull_init(&work, &op, &h.mem);
    cr_expect_eq(core_read_pull(&h.core, &work), STATUS_INVALID);
    cr_expect_eq(work.at, 8);
    core_read_pull_deinit(&work);
}

Test(core_purge, timers_and_open_transactions_are_spared_and_count_on)
{
    struct timer_want want;
    enum status status;

    send_as((struct record_message){
        .message_type = META_TOPIC_DELAY, .delivery_time_ms = h.now_ms + 3000 });
    send_as((struct record_message){ .message_type = META_TOPIC_TRANSACTION });
    uint64_t all_bytes = live_bytes();
    const struct purge_counts counts = purge_all();
    cr_expect(counts.timer_count == 1 && counts.transaction_count == 1);
    cr_expect(live_bytes() == all_bytes && hits(0) == 1 && hits(1) == 1);
    shard_core_time(&h.core, h.now_ms += 4000);
    while ((status = core_due_step(&h.core, &want)) != STATUS_NOT_FOUND) {
        if (status == STATUS_AGAIN)
            harness_load(&h, want.position);
    }
    h.now_ms++;
    cr_expect_eq(purge_all().removed_count, 1);
    cr_expect(hits(0) == 0 && hits(1) == 1);
}

Test(core_purge, the_messages_of_many_lite_topics_stay_hidden_when_those_end)
{
    for (uint32_t i = 0; i < 600; i++) {
        char name[16];

        (void)text_format(name, sizeof(name), "lite%u", i);
        send_as((struct record_message){
            .message_type = META_TOPIC_LITE, .lite_topic = bytes_from_text(name) });
    }
    cr_expect_eq(purge_all().removed_count, 600);
    cr_expect_eq(live_bytes(), 0);
    while (core_lite_sweep(&h.core, NULL, NULL))
        harness_flush(&h);
    cr_assert_eq(h.core.state.lite.names.count, 0);
    send_as((struct record_message){
        .message_type = META_TOPIC_LITE, .lite_topic = BYTES_LITERAL("lite0") });
    search_checkpoint(&h);
    take_over();
    cr_expect(hits(0) == 0 && hits(599) == 0 && hits(600) == 1);
}

/* Purges fall between the parts of checkpoints, and cut into index pages. The groups are
 * concurrent, ordered and by priority. Each gets exactly the next message that is left. */
Test(core_purge, random_purges_amid_checkpoints_and_failovers)
{
    uint64_t next[3] = { 0 }, first = 0;
    bool is_out[3] = { false };
    struct prng prng;

    prng_init(&prng, 60);
    send(1500);
    for (uint32_t round = 0; round < 1500; round++) {
        uint64_t lot = prng_below(&prng, 10), k = prng_below(&prng, 3);

        send(1);
        if (lot == 0) {
            first += prng_below(&prng, 15);
            (void)ask(ASK_TOPIC_PURGE, HARNESS_START_MS + first);
            cr_assert_eq(queue()->min_offset, first);
        } else if (lot < 4 && core_dispatch_checkpoint_step(&h.core)) {
            h.checkpoint = 1 + h.core.checkpoint_begin;
            take_over();
        } else if (is_out[k]) {
            cr_assert_eq(harness_ack(&h, GROUP + k, TOPIC, 0, next[k]++, 1), STATUS_OK);
            is_out[k] = false;
        } else {
            const struct shard_receive op = {
                .group = { k }, .order = k == 1 ? SHARD_ORDERED : 0, .filter.is_by_priority = k == 2
            };

            next[k] = u64_max(next[k], first);
            cr_assert_eq(receive_with(op), next[k]);
            is_out[k] = true;
        }
    }
}

Test(core_purge, invalid_requests_and_records_are_refused)
{
    const struct purge_request wrong[] = { { { 0 }, 1, 0 },
        { topic_dead((struct group_id){ GROUP }), 1, 0 },
        { topic_retry((struct group_id){ GROUP }), 1, 0 }, { { TOPIC }, HARNESS_START_MS + 2, 0 } };
    static const uint8_t records[][8] = { { 0 }, { TOPIC, 0, 0, 0, 0, 0, 2, 2 },
        { TOPIC, 0, 0, 0, 0, 0, 0, 1 }, { TOPIC, 0, 0, 0, 0, 0, 1, 128 } };
    struct bytes answer;

    send(1);
    for (size_t i = 0; i < ARRAY_COUNT(wrong); i++)
        cr_expect_eq(
            harness_ask(&h, ASK_TOPIC_PURGE, bytes_make(&wrong[i], sizeof(wrong[i])), &answer),
            STATUS_INVALID);
    cr_expect_eq(harness_ask(&h, ASK_TOPIC_PURGE, BYTES_LITERAL("short"), &answer), STATUS_INVALID);
    for (size_t i = 0; i < ARRAY_COUNT(records); i++)
        cr_expect_eq(removal_fold(&h.core.state, bytes_make(records[i], sizeof(records[i]))),
            STATUS_INVALID);
    format = FORMAT_GROWTH - 1;
    cr_expect_eq(harness_ask(&h, ASK_TOPIC_PURGE, BYTES_NONE, &answer), STATUS_VERSION);
    cr_expect_eq(queue()->min_offset, 0);
}
