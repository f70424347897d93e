/* Goal: resends and resets give each message once, in any order of the two and for each kind of
 * queue that holds copies; a copy keeps its priority and its lite topic; no turn does much work.
 * Method: a core over a log in memory, whose cache holds one block. Bodies are single letters, and
 * every message dies at its first failure. */
#include <criterion/criterion.h>

#include "compute/shard/core/admin/core_group.h"
#include "compute/shard/core/lite/core_lite.h"
#include "compute/shard/core/state/resent_queue.h"
#include "compute/shard/core/tests/search_harness.h"

#define TOPIC        7u
#define OURS         3u
#define OTHER        4u
#define QUEUES       4u
#define INVISIBLE_MS 1000u
#define STEP_MS      10u

static const uint8_t types[] = { META_TOPIC_NORMAL, META_TOPIC_FIFO, META_TOPIC_PRIORITY,
    META_TOPIC_LITE };

static struct harness h;
static uint32_t format;
static uint8_t type;
static uint64_t group; /* that acts; its client of lite topics has the same number */
static uint64_t lag_after;
static struct record_receipt held;

static void sync_lite(enum lite_action action, const char *name)
{
    uint8_t space[128];
    struct writer out = writer_make(space, sizeof(space));
    struct bytes answer;

    lite_sync_encode(&out,
        &(struct lite_sync){
            .topic = { TOPIC }, .group = { group }, .client = group, .action = (uint8_t)action });
    writer_blob(&out, bytes_from_text(name));
    cr_assert_eq(harness_ask(&h, ASK_LITE_SYNC, writer_slice(&out), &answer), STATUS_OK);
}

static void begin(uint8_t of_type)
{
    harness_init(&h, &(struct shard_limits){ .cache_bytes_max = 1, .checkpoint_part_bytes = 1 });
    format = FORMAT_MESSAGING;
    h.core.format = &format;
    type = of_type;
    for (group = OTHER; type == META_TOPIC_LITE && group >= OURS; group--)
        sync_lite(LITE_PARTIAL_ADD, "chat");
    group = OURS;
}

static void hand_over(void)
{
    while (!core_dispatch_checkpoint_step(&h.core))
        continue;
    h.checkpoint = 1 + h.core.checkpoint_begin;
    harness_flush(&h);
    uint64_t hash = shard_state_hash(&h.core.state);
    cr_assert_eq(harness_replay(&h, 0, false), hash);
    harness_take_over(&h);
    h.core.format = &format;
    cr_assert_eq(shard_state_hash(&h.core.state), hash);
}

static void end(void)
{
    hand_over();
    harness_deinit(&h);
}

static void send_to(const char *lite_topic, uint32_t priority, struct bytes body)
{
    const struct record_message message = { .message_type = type,
        .has_message_group = type == META_TOPIC_FIFO,
        .message_group = bytes_from_text(type == META_TOPIC_FIFO ? lite_topic : NULL),
        .has_priority = type == META_TOPIC_PRIORITY,
        .priority = priority,
        .lite_topic = bytes_from_text(type == META_TOPIC_LITE ? lite_topic : NULL),
        .body = body };
    struct shard_send op = { .topic = { TOPIC },
        .queue = (uint32_t)u64_min(priority, QUEUES - 1),
        .messages = &message,
        .message_count = 1 };

    shard_core_time(&h.core, h.now_ms += STEP_MS);
    cr_assert_eq(core_send(&h.core, &op), STATUS_OK);
    harness_flush(&h);
}

static void send(const char *bodies)
{
    for (; *bodies != 0; bodies++)
        send_to("chat", 0, bytes_make(bodies, 1));
}

/* The body of one message, which is `held` then; 0: none came. */
static char receive_as(uint64_t attempt_id)
{
    bool is_ordered = type == META_TOPIC_FIFO || type == META_TOPIC_LITE;
    struct shard_receive op = { .group = { group },
        .topic = { TOPIC },
        .message_max = 1,
        .invisible_ms = INVISIBLE_MS,
        .order = is_ordered ? SHARD_ORDERED : 0,
        .attempt_id = attempt_id,
        .filter = { .is_by_priority = type == META_TOPIC_PRIORITY,
            .lite_client = type == META_TOPIC_LITE ? group : 0 },
        .retry = { .attempt_max = 1, .topic_name = BYTES_LITERAL("t") } };
    struct receive_work work;
    char body = 0;

    enum status status = harness_receive(&h, &work, &op);
    cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND, "%s", status_name(status));
    if (status == STATUS_OK) {
        const struct record_message *got = &op.messages[0];

        held = (struct record_receipt){ op.group, op.topic, got->queue, got->offset, got->attempt };
        body = (char)got->body.base[0];
    }
    core_receive_deinit(&work);
    return body;
}

static char receive(void)
{
    return receive_as(0);
}

static void ack(void)
{
    cr_assert_eq(harness_ack(&h, group, TOPIC, held.queue, held.offset, held.attempt), STATUS_OK);
}

/* All that the group gets now. Each is acknowledged, or left to become a dead letter. */
static const char *consume(bool fails)
{
    static char got[16];
    size_t count = 0;

    while ((got[count] = receive()) != 0) {
        cr_assert_lt(++count, sizeof(got));
        if (fails)
            h.now_ms += INVISIBLE_MS;
        else
            ack();
    }
    return got;
}

#define DRAINS(expected) cr_expect_str_eq(consume(false), expected, "type %u", type)
#define FAILS(expected)  cr_assert_str_eq(consume(true), expected, "type %u", type)

/* For a reset to a time: what was sent before it, and what is sent after. */
static uint64_t now(void)
{
    return h.now_ms += STEP_MS;
}

static enum status resend_some(uint64_t first, uint32_t count, struct bytes *answer)
{
    struct search_resend order = { .group = { group }, .count = count };
    uint8_t bytes[SEARCH_RESEND_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    for (uint32_t i = 0; i < count; i++)
        order.offsets[i] = first + i;
    search_resend_encode(&out, &order);
    (void)now();
    return harness_ask(&h, ASK_RESEND, writer_slice(&out), answer);
}

static void resend_is(uint64_t offset, enum search_resent expected)
{
    struct bytes answer;

    cr_assert_eq(resend_some(offset, 1, &answer), STATUS_OK);
    cr_assert_eq(answer.base[0], expected, "type %u: %u", type, answer.base[0]);
}

static void resend(uint64_t offset)
{
    resend_is(offset, SEARCH_RESENT);
}

static struct bytes reset_request(enum group_to to, uint64_t time_ms)
{
    static uint8_t bytes[64];
    const struct group_topic topic = { { TOPIC }, QUEUES, 0 };
    struct writer out = writer_make(bytes, sizeof(bytes));

    group_reset_encode(&out, &(struct group_reset){ { group }, (uint8_t)to, time_ms, 1,
                                 bytes_make(&topic, sizeof(topic)) });
    return writer_slice(&out);
}

static enum status reset_as(uint16_t verb, enum group_to to, uint64_t time_ms)
{
    struct group_move move;
    struct reader in;

    TRY(harness_ask(&h, verb, reset_request(to, time_ms), &in.rest));
    cr_assert_leq(reader_left(&in), (QUEUES + 1) * sizeof(move));
    for (lag_after = 0; reader_copy(&in, &move, sizeof(move)) == STATUS_OK;)
        lag_after += move.max_offset - move.to;
    return STATUS_OK;
}

static uint64_t lag(void)
{
    struct group_queue row;
    struct reader in;
    uint64_t sum = 0;

    cr_assert_eq(
        harness_ask(&h, ASK_GROUP_LAG, bytes_make(&group, sizeof(group)), &in.rest), STATUS_OK);
    while (reader_copy(&in, &row, sizeof(row)) == STATUS_OK)
        sum += row.has_position != 0 ? group_queue_lag(&row) : 0;
    return sum;
}

/* The dry run, the reset and the lag have to agree. */
static void reset(enum group_to to, uint64_t time_ms)
{
    cr_assert_eq(reset_as(ASK_GROUP_PLAN, to, time_ms), STATUS_OK);
    uint64_t planned = lag_after;
    cr_assert_eq(reset_as(ASK_GROUP_RESET, to, time_ms), STATUS_OK);
    cr_expect_eq(lag_after, planned, "type %u", type);
    cr_expect_eq(lag(), planned, "type %u", type);
}

static void for_each_type(void (*run)(void))
{
    for (size_t i = 0; i < ARRAY_COUNT(types); i++) {
        begin(types[i]);
        run();
        end();
    }
}

#define TestEachType(name)                                                                         \
    static void name##_run(void);                                                                  \
    Test(resent, name)                                                                             \
    {                                                                                              \
        for_each_type(name##_run);                                                                 \
    }                                                                                              \
    static void name##_run(void)

TestEachType(a_copy_comes_to_its_group_alone)
{
    struct shard_interest ours = { .group = { OURS }, .topic = { TOPIC } }, other = ours;

    send("ab");
    FAILS("ab");
    other.group.value = group = OTHER;
    DRAINS("ab");
    ours.filter.lite_client = type == META_TOPIC_LITE ? OURS : 0;
    other.filter.lite_client = type == META_TOPIC_LITE ? OTHER : 0;
    core_interest_add(&h.core, &other);
    core_interest_add(&h.core, &ours);
    group = OURS;
    resend(0);
    resend(1);
    cr_expect_eq(core_interest_take(&h.core), &ours, "type %u", type);
    cr_expect_null(core_interest_take(&h.core));
    core_interest_remove(&h.core, &other);
    hand_over();
    cr_expect_eq(lag(), 2);
    group = OTHER;
    cr_expect_eq(lag(), 0);
    reset(GROUP_TO_EARLIEST, 0);
    DRAINS("ab");
    group = OURS;
    DRAINS("ab");
}

TestEachType(a_replay_gives_each_message_once)
{
    send("abc");
    FAILS("abc");
    for (uint64_t letter = 0; letter < 3; letter++)
        resend(letter);
    cr_assert_eq(receive(), 'a');
    ack();
    cr_assert_eq(receive(), 'b');
    reset(GROUP_TO_EARLIEST, 0);
    DRAINS("abc");
    h.now_ms += INVISIBLE_MS;
    DRAINS("");
}

TestEachType(a_reset_past_a_copy_ends_it)
{
    send("ab");
    FAILS("ab");
    resend(0);
    reset(GROUP_TO_LATEST, 0);
    DRAINS("");
    resend(1);
    reset(GROUP_TO_TIME, now());
    DRAINS("");
}

/* Only c is replayed. Of the other copies, a is finished, and b and d have to stay in order. */
TestEachType(a_copy_stays_if_its_original_is_not_replayed)
{
    send("abd");
    uint64_t time_ms = now();
    send("c");
    FAILS("abdc");
    resend(0);
    DRAINS("a");
    resend(1);
    resend(3);
    resend(2);
    h.core.is_full = true;
    cr_expect_eq(reset_as(ASK_GROUP_RESET, GROUP_TO_TIME, time_ms), STATUS_FULL);
    cr_expect_eq(lag(), 3, "a refusal changes nothing");
    h.core.is_full = false;
    for (int round = 0; round < 2; round++) {
        reset(GROUP_TO_TIME, time_ms);
        cr_expect_eq(lag_after, 3);
        hand_over();
    }
    const char *got = consume(false);
    cr_expect(strcmp(got, "bdc") == 0 || strcmp(got, "cbd") == 0 || strcmp(got, "bcd") == 0,
        "type %u: %s", type, got);
}

TestEachType(a_copy_outlives_its_original)
{
    for (int is_trimmed = 0; is_trimmed < 2; is_trimmed++) {
        send("a");
        uint64_t sent_ms = now(), position = h.block_count;
        FAILS("a");
        resend((uint64_t)is_trimmed);
        if (is_trimmed != 0)
            shard_core_trim(&h.core, position);
        h.core.retention_ms = is_trimmed != 0 ? 0 : h.now_ms - sent_ms;
        reset(GROUP_TO_EARLIEST, 0);
        DRAINS("a");
    }
}

TestEachType(a_message_that_died_twice_is_followed_to_its_original)
{
    send("a");
    FAILS("a");
    resend(0);
    FAILS("a");
    resend(1);
    FAILS("a");
    reset(GROUP_TO_EARLIEST, 0);
    resend_is(2, SEARCH_PENDING);
    DRAINS("a");
    resend(2);
    reset(GROUP_TO_EARLIEST, 0);
    DRAINS("a");
}

Test(resent, a_copy_keeps_its_priority)
{
    begin(META_TOPIC_PRIORITY);
    send_to(NULL, 0, BYTES_LITERAL("l"));
    send_to(NULL, 1, BYTES_LITERAL("m"));
    send_to(NULL, 99, BYTES_LITERAL("h"));
    FAILS("hml");
    for (uint64_t round = 0; round < 2; round++) {
        for (uint64_t letter = 3; letter-- > 0;)
            resend(3 * round + letter);
        if (round == 0)
            FAILS("hml");
    }
    send_to(NULL, 1, BYTES_LITERAL("n"));
    send_to(NULL, 2, BYTES_LITERAL("i"));
    hand_over();
    DRAINS("himnl");
    end();
}

Test(resent, the_next_group_reuses_the_level_queue_of_a_deleted_one)
{
    begin(META_TOPIC_PRIORITY);
    send("a");
    FAILS("a");
    resend(0);
    shard_core_forget(&h.core, (struct topic_id){ 0 }, (struct group_id){ OURS });
    group = OTHER;
    FAILS("a");
    resend(0);
    DRAINS("a");
    cr_expect_eq(held.queue, RESENT_LEVELS_FIRST);
    end();
}

Test(resent, before_format_13_nothing_new_is_written)
{
    begin(META_TOPIC_PRIORITY);
    format = FORMAT_MESSAGING - 1;
    send("a");
    FAILS("a");
    resend(0);
    DRAINS("a");
    cr_expect_eq(held.queue, queue_resent((struct group_id){ OURS }));
    end();
}

Test(resent, a_lite_topic_has_one_batch_out_with_its_copies_too)
{
    struct shard_interest poll = {
        .group = { OURS }, .topic = { TOPIC }, .filter.lite_client = OURS
    };

    begin(META_TOPIC_LITE);
    send("a");
    FAILS("a");
    send("bc");
    cr_assert_eq(receive(), 'b');
    resend(0);
    cr_expect_eq(receive(), 0);
    ack();
    cr_assert_eq(receive_as(77), 'a');
    hand_over();
    cr_expect_eq(receive_as(77), 'a', "its answer was lost");
    cr_expect_eq(receive(), 0);
    core_interest_add(&h.core, &poll);
    cr_expect_null(core_interest_take(&h.core));
    ack();
    cr_expect_eq(core_interest_take(&h.core), &poll);
    DRAINS("c");
    end();
}

static uint64_t short_ttl(UNUSED struct topic_id topic, UNUSED void *context)
{
    return INVISIBLE_MS;
}

static void sweep_after(uint64_t ms)
{
    shard_core_time(&h.core, h.now_ms += ms);
    cr_assert_not(core_lite_sweep(&h.core, short_ttl, NULL));
}

Test(resent, a_copy_waits_for_a_subscriber_of_its_lite_topic)
{
    begin(META_TOPIC_LITE);
    send("ab");
    FAILS("ab");
    for (group = OTHER; group >= OURS; group--)
        sync_lite(LITE_COMPLETE_ADD, "elsewhere");
    group = OURS;
    sweep_after(INVISIBLE_MS);
    cr_assert_null(
        lite_state_find(&h.core.state, (struct topic_id){ TOPIC }, BYTES_LITERAL("chat")));
    resend(0);
    DRAINS("");
    hand_over();
    h.now_ms += INVISIBLE_MS;
    send("c");
    sweep_after(1); /* the new message keeps the copy alive too */
    sync_lite(LITE_PARTIAL_ADD, "chat");
    DRAINS("ac");
    resend(1);
    sweep_after(INVISIBLE_MS);
    DRAINS("");
    cr_expect_eq(h.core.state.lite.resent_count, 0);
    end();
}

Test(resent, a_reset_skips_lite_topics_that_the_group_has_not_subscribed_to_yet)
{
    begin(META_TOPIC_LITE);
    send_to("later", 0, BYTES_LITERAL("a"));
    reset(GROUP_TO_EARLIEST, 0);
    cr_expect_eq(lag_after, 0, "nothing is skipped, so the group needs no position");
    reset(GROUP_TO_LATEST, 0);
    send_to("later", 0, BYTES_LITERAL("b"));
    sync_lite(LITE_PARTIAL_ADD, "later");
    DRAINS("b");
    end();
}

Test(resent, a_reset_of_many_lite_topics_takes_many_short_turns)
{
    const uint32_t count = 8 * CORE_ASK_TURN_COST;
    struct shard_ask op = { .verb = ASK_GROUP_RESET };
    enum status status = STATUS_AGAIN;
    struct ask_work work;
    uint64_t written = 0;
    char name[16];

    begin(META_TOPIC_LITE);
    for (uint32_t i = 0; i < count; i++) {
        (void)text_format(name, sizeof(name), "chat-%u", i);
        send_to(name, 0, BYTES_LITERAL("a"));
    }
    op.request = reset_request(GROUP_TO_LATEST, 0);
    core_ask_init(&work, &op, &h.mem);
    while (status == STATUS_AGAIN) {
        status = core_dispatch_ask(&h.core, &work);
        uint32_t record_count = h.core.open == NULL ? 0 : h.core.open->record_count;
        cr_assert_leq(record_count, CORE_ASK_TURN_COST + 1);
        cr_assert_eq(work.has_written, written + record_count > 0);
        written += record_count;
        harness_flush(&h);
    }
    core_ask_deinit(&work);
    cr_expect(status == STATUS_OK && written > count);
    end();
}

Test(resent, large_dead_letters_are_resent_in_bursts)
{
    static uint8_t body[1u << 20] = { 'a' };
    struct bytes answer;

    begin(META_TOPIC_NORMAL);
    raw_cache_limit(&h.core.cache, h.core.limits.cache_bytes_max = 64u << 20);
    for (int i = 0; i < 6; i++)
        send_to(NULL, 0, bytes_make(body, sizeof(body)));
    FAILS("aaaaaa");
    cr_expect_eq(resend_some(0, 6, &answer), STATUS_OVERLOAD);
    cr_expect_eq(lag(), 4);
    cr_expect_eq(resend_some(0, 6, &answer), STATUS_OK);
    DRAINS("aaaaaa");
    end();
}
