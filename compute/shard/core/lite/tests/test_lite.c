/* Goal: lite topics are made by a send or a subscription, go to their subscribers alone and in
 * order, expire, keep their quotas, and are the same for every later owner. Method: a shard core
 * with its log in memory. Names and bodies are single letters. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/lite/core_lite.h"
#include "compute/shard/core/receive/core_ack.h"
#include "compute/shard/core/tests/shard_harness.h"
#include "net/proto/group.h"

#define TOPIC        7
#define GROUP        3
#define HOME         2
#define INVISIBLE_MS 10000
#define TTL_MS       60000
#define ANN          11
#define BOB          12

static uint32_t format;
static struct harness h;
static struct record_receipt held[RECEIVE_MESSAGES_MAX]; /* of the last answer that had something */
static uint32_t held_count;
static struct bytes answer;

static void set_up(void)
{
    harness_init(
        &h, &(struct shard_limits){
                .lite_topics_max = 4, .lite_subscriptions_max = 6, .checkpoint_part_bytes = 1 });
    format = FORMAT_MESSAGING;
    h.core.format = &format;
}

/* Whatever a test did, the log says it. */
static void tear_down(void)
{
    harness_flush(&h);
    cr_expect_eq(harness_replay(&h, 0, false), shard_state_hash(&h.core.state));
    harness_deinit(&h);
}

TestSuite(core_lite, .init = set_up, .fini = tear_down);

static enum status send_to(const char *name, const char *bodies)
{
    struct record_message messages[SEND_MESSAGES_MAX];
    struct shard_send op = { .topic = { TOPIC }, .queue = HOME, .messages = messages };

    for (; bodies[op.message_count] != 0; op.message_count++)
        messages[op.message_count] = (struct record_message){ .message_type = META_TOPIC_LITE,
            .lite_topic = bytes_from_text(name),
            .body = bytes_make(bodies + op.message_count, 1) };
    shard_core_time(&h.core, h.now_ms);
    return core_send(&h.core, &op);
}

static void send(const char *name, const char *bodies)
{
    cr_assert_eq(send_to(name, bodies), STATUS_OK);
}

static enum lite_verdict sync_with(struct lite_sync sync, const char *names)
{
    uint8_t space[256];
    struct writer out = writer_make(space, sizeof(space));

    sync.topic.value = TOPIC;
    sync.group.value = sync.group.value == 0 ? GROUP : sync.group.value;
    sync.home = HOME;
    lite_sync_encode(&out, &sync);
    for (; *names != 0; names++)
        writer_blob(&out, bytes_make(names, 1));
    cr_assert_eq(harness_ask(&h, ASK_LITE_SYNC, writer_slice(&out), &answer), STATUS_OK);
    return (enum lite_verdict)answer.base[--answer.size_bytes];
}

static void sync(uint64_t client, enum lite_action action, const char *names)
{
    cr_assert_eq(
        sync_with((struct lite_sync){ .client = client, .action = (uint8_t)action }, names),
        LITE_DONE);
}

static const char *receive_with(uint64_t client, struct shard_receive op)
{
    static char got[RECEIVE_MESSAGES_MAX + 1];
    struct receive_work work;

    op.group.value = GROUP;
    op.topic.value = TOPIC;
    op.message_max = op.message_max == 0 ? RECEIVE_MESSAGES_MAX : op.message_max;
    op.invisible_ms = INVISIBLE_MS;
    op.order |= SHARD_ORDERED;
    op.filter.lite_client = client;
    enum status status = harness_receive(&h, &work, &op);
    memset(got, 0, sizeof(got));
    cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND);
    for (uint32_t i = 0; status == STATUS_OK && i < op.message_count; i++) {
        const struct record_message *message = &op.messages[i];

        got[i] = (char)message->body.base[0];
        held[i] = (struct record_receipt){ op.group, op.topic, message->queue, message->offset,
            message->attempt };
        held_count = i + 1;
    }
    core_receive_deinit(&work);
    return got;
}

static const char *receive(uint64_t client)
{
    return receive_with(client, (struct shard_receive){ .message_max = 0 });
}

static enum status ack(const struct record_receipt *delivery)
{
    return harness_ack(&h, GROUP, TOPIC, delivery->queue, delivery->offset, delivery->attempt);
}

static void ack_all(void)
{
    while (held_count > 0)
        cr_assert_eq(ack(&held[--held_count]), STATUS_OK);
}

static enum status suspend(const struct record_receipt *delivery, uint64_t ms)
{
    struct shard_invisible op = { .group = delivery->group,
        .topic = delivery->topic,
        .queue = delivery->queue,
        .offset = delivery->offset,
        .attempt = delivery->attempt,
        .invisible_ms = ms,
        .is_suspend = true };

    shard_core_time(&h.core, h.now_ms);
    return core_ack_invisible(&h.core, &op);
}

static uint64_t ttl_of(struct topic_id topic, void *context)
{
    cr_assert_eq(topic.value, TOPIC);
    return *(const uint64_t *)context;
}

static void sweep_after(uint64_t ms, uint64_t ttl_ms)
{
    shard_core_time(&h.core, h.now_ms += ms);
    cr_assert_not(core_lite_sweep(&h.core, ttl_of, &ttl_ms));
}

static void hand_over(void)
{
    while (!core_dispatch_checkpoint_step(&h.core))
        continue;
    h.checkpoint = 1 + h.core.checkpoint_begin;
    harness_flush(&h);
    harness_take_over(&h);
    h.core.format = &format;
}

Test(core_lite, a_client_gets_what_it_subscribes_to)
{
    send("a", "12");
    send("b", "3");
    cr_assert_str_eq(receive(ANN), "");
    sync(ANN, LITE_PARTIAL_ADD, "ac");
    sync(BOB, LITE_PARTIAL_ADD, "b");
    hand_over();
    send("c", "4");
    cr_assert_str_eq(receive(BOB), "3");
    cr_assert_eq(held[0].queue % SHARDS_PER_INSTANCE_MAX, HOME);
    ack_all();
    cr_assert_eq(strlen(receive(ANN)), 3);
    ack_all();
    sync(ANN, LITE_PARTIAL_REMOVE, "az");
    send("a", "5");
    send("b", "6");
    send("c", "7");
    cr_assert_str_eq(receive(ANN), "7");
    ack_all();
    sync(ANN, LITE_COMPLETE_ADD, "aa");
    send("c", "8");
    cr_assert_str_eq(receive(ANN), "5", "it goes on where its group stood");
    sync(BOB, LITE_COMPLETE_REMOVE, "b");
    cr_assert_str_eq(receive(BOB), "");
    cr_assert_eq(h.core.state.lite.subscription_count, 1);
}

Test(core_lite, one_batch_is_out_at_a_time_and_lite_topics_take_turns)
{
    struct shard_receive push = { .message_max = 2, .order = SHARD_ORDER_ONE_LANE };

    sync(ANN, LITE_COMPLETE_ADD, "ab");
    sync(BOB, LITE_COMPLETE_ADD, "a");
    send("a", "123");
    send("b", "x");
    push.attempt_id = 77;
    cr_assert_str_eq(receive_with(ANN, push), "12");
    cr_assert_str_eq(receive_with(ANN, push), "12", "its answer was lost");
    cr_assert_str_eq(receive(BOB), "");
    ack_all();
    push.attempt_id = 78;
    cr_assert_str_eq(receive_with(ANN, push), "x");
    cr_assert_str_eq(receive(BOB), "3");
}

Test(core_lite, a_suspended_message_counts_no_attempt)
{
    const struct shard_receive twice = { .retry.attempt_max = 2 };

    sync(ANN, LITE_PARTIAL_ADD, "a");
    send("a", "12");
    for (int round = 0; round < 4; round++) {
        cr_assert_str_eq(receive_with(ANN, twice), "12");
        cr_assert_eq(held[0].attempt + held[1].attempt, 2);
        cr_assert_eq(suspend(&held[0], 500), STATUS_OK);
        cr_assert_eq(suspend(&held[1], 500), STATUS_OK);
        if (round == 1)
            hand_over();
        cr_assert_str_eq(receive_with(ANN, twice), "");
        h.now_ms += 500;
    }
    cr_assert_str_eq(receive_with(ANN, twice), "12");
    h.now_ms += INVISIBLE_MS;
    cr_assert_eq(receive_with(ANN, twice)[0], '1');
    cr_assert_eq(held[0].attempt, 2, "one that fails does");
    cr_assert_eq(suspend(&held[0], 500), STATUS_OK);
    cr_assert_eq(ack(&held[0]), STATUS_OK, "its receipt holds");
}

Test(core_lite, in_an_exclusive_group_the_newer_subscriber_takes_it)
{
    struct lite_sync ann = { .client = ANN, .is_exclusive = true }, bob = ann;

    bob.client = BOB;
    cr_assert_eq(sync_with(ann, "ab"), LITE_DONE);
    cr_assert_eq(answer.size_bytes, 0);
    send("a", "1");
    cr_assert_eq(sync_with(bob, "a"), LITE_DONE);
    cr_assert(bytes_equal(answer, BYTES_LITERAL("\x0b\0\0\0\0\0\0\0\1a")));
    hand_over();
    ann.action = LITE_COMPLETE_ADD; /* it has not heard of it */
    cr_assert_eq(sync_with(ann, "ab"), LITE_DONE);
    cr_assert(bytes_equal(answer, BYTES_LITERAL("\x0b\0\0\0\0\0\0\0\1a")));
    cr_assert_str_eq(receive(ANN), "");
    cr_assert_str_eq(receive(BOB), "1");
}

Test(core_lite, where_a_new_subscription_begins)
{
    const struct {
        uint8_t start;
        uint64_t value;
        const char *got;
    } cases[] = { { LITE_START_LAST, 0, "1234" }, { LITE_START_LAST, 0, "" },
        { LITE_START_OFFSET, 1, "234" }, { LITE_START_TAIL, 1, "4" },
        { LITE_START_TAIL, 9, "1234" }, { LITE_START_OFFSET, 9, "" }, { LITE_START_MIN, 0, "1234" },
        { LITE_START_MAX, 0, "" }, { LITE_START_TIME, HARNESS_START_MS + 1, "34" } };

    send("a", "12");
    h.now_ms += 5;
    send("a", "34");
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct lite_sync add = {
            .client = ANN, .start = cases[i].start, .start_value = cases[i].value
        };

        hand_over();
        cr_assert_eq(sync_with(add, "a"), LITE_DONE);
        cr_assert_str_eq(receive(ANN), cases[i].got, "case %u", i);
        ack_all();
        cr_assert_eq(sync_with(add, "a"), LITE_DONE); /* through another node */
        cr_assert_str_eq(receive(ANN), "", "case %u", i);
        sync(ANN, LITE_PARTIAL_REMOVE, "a");
    }
}

static void start(uint64_t client, enum lite_start at, bool is_exclusive)
{
    const struct lite_sync add = {
        .client = client, .start = (uint8_t)at, .is_exclusive = is_exclusive
    };

    cr_assert_eq(sync_with(add, "a"), LITE_DONE);
}

Test(core_lite, a_start_does_not_move_another_subscriber)
{
    const struct shard_receive one = { .message_max = 1 };

    send("a", "123");
    sync(ANN, LITE_PARTIAL_ADD, "a");
    cr_assert_str_eq(receive_with(ANN, one), "1");
    ack_all();
    cr_assert_str_eq(receive_with(ANN, one), "2");
    start(BOB, LITE_START_MIN, false);
    start(BOB + 1, LITE_START_MAX, false);
    cr_assert_str_eq(receive(BOB), "");
    ack_all();
    cr_assert_str_eq(receive(ANN), "3");
    ack_all();
    cr_assert_str_eq(receive(BOB), "");
    cr_assert_eq(h.core.state.reset_mark, 0);
}

Test(core_lite, a_client_that_has_said_goodbye_does_not_block_a_start)
{
    send("a", "12");
    sync(ANN, LITE_PARTIAL_ADD, "a");
    cr_assert_str_eq(receive(ANN), "12");
    ack_all();
    core_lite_on_goodbye(&h.core, ANN);
    start(BOB, LITE_START_MIN, false);
    cr_assert_str_eq(receive(BOB), "12");
}

Test(core_lite, a_start_waits_for_the_batch_that_is_out)
{
    struct shard_interest poll = {
        .group = { GROUP }, .topic = { TOPIC }, .filter.lite_client = BOB
    };

    send("a", "1");
    start(ANN, LITE_START_LAST, true);
    cr_assert_str_eq(receive(ANN), "1");
    ack_all();
    send("a", "2");
    cr_assert_str_eq(receive(ANN), "2");
    start(BOB, LITE_START_MIN, true);
    hand_over();
    cr_assert_str_eq(receive(BOB), "");
    cr_assert_eq(h.core.state.reset_mark, 0, "the receipts of the batch hold");
    core_interest_add(&h.core, &poll);
    ack_all();
    cr_assert_eq(core_interest_take(&h.core), &poll);
    cr_assert_eq(receive(BOB)[0], '1');

    start(ANN, LITE_START_MAX, true);
    send("a", "3");
    cr_assert_str_eq(receive(ANN), "");
    h.now_ms += INVISIBLE_MS;
    cr_assert_str_eq(receive(ANN), "3", "a batch that was given up does not hold it for longer");
    ack_all();
    cr_assert_str_eq(receive(ANN), "", "the start moves the group once");
}

Test(core_lite, a_reset_overrules_a_start_that_waits)
{
    const struct group_topic topic = { { TOPIC }, 1, 0 };
    uint8_t bytes[64];
    struct writer out = writer_make(bytes, sizeof(bytes));

    send("a", "1");
    start(ANN, LITE_START_LAST, true);
    cr_assert_str_eq(receive(ANN), "1");
    start(BOB, LITE_START_MIN, true);
    group_reset_encode(&out, &(struct group_reset){ { GROUP }, GROUP_TO_LATEST, 0, 1,
                                 bytes_make(&topic, sizeof(topic)) });
    cr_assert_eq(harness_ask(&h, ASK_GROUP_RESET, writer_slice(&out), &answer), STATUS_OK);
    cr_assert_str_eq(receive(BOB), "");
}

Test(core_lite, an_id_that_went_to_another_lite_topic_is_another_message)
{
    struct record_message messages[2];

    for (unsigned i = 0; i < 2; i++) {
        struct shard_send op = {
            .topic = { TOPIC }, .queue = HOME, .messages = messages, .message_count = i + 1
        };

        for (unsigned k = 0; k <= i; k++)
            messages[k] = (struct record_message){ .message_type = META_TOPIC_LITE,
                .lite_topic = bytes_make(&"ab"[i], 1),
                .message_id = bytes_make(&"12"[k], 1),
                .body = bytes_make(&"12"[k], 1) };
        shard_core_time(&h.core, h.now_ms);
        cr_assert_eq(core_send(&h.core, &op), STATUS_OK);
    }
    sync(ANN, LITE_PARTIAL_ADD, "b");
    cr_assert_str_eq(receive(ANN), "12");
}

Test(core_lite, quotas_and_names)
{
    sync(ANN, LITE_PARTIAL_ADD, "abc");
    send("d", "1");
    cr_assert_eq(send_to("e", "1"), STATUS_DENIED);
    cr_assert_eq(send_to("a b", "1"), STATUS_INVALID);
    send("a", "1");
    cr_assert_eq(sync_with((struct lite_sync){ .client = BOB }, "e"), LITE_TOO_MANY_TOPICS);
    cr_assert_eq(
        sync_with((struct lite_sync){ .client = BOB }, "abcd"), LITE_TOO_MANY_SUBSCRIPTIONS);
    sync(ANN, LITE_COMPLETE_ADD, "abd"); /* what it gives up makes space */
    cr_assert_eq(h.core.state.lite.subscription_count, 6);
    cr_assert_eq(harness_ask(&h, ASK_LITE_SYNC, BYTES_LITERAL("short"), &answer), STATUS_INVALID);
}

Test(core_lite, what_gets_no_message_for_its_ttl_expires)
{
    sync(ANN, LITE_PARTIAL_ADD, "a");
    send("a", "1");
    send("b", "2");
    send("c", "3");
    cr_assert_str_eq(receive(ANN), "1");
    sweep_after(TTL_MS - 1, TTL_MS);
    send("c", "4");
    sweep_after(1, 0);
    cr_assert_eq(h.core.state.lite.names.count, 3, "without a TTL nothing does");
    sweep_after(0, TTL_MS);
    cr_assert_eq(h.core.state.lite.names.count, 2);
    cr_assert_str_eq(receive(ANN), "");
    send("a", "5");
    cr_assert_str_eq(receive(ANN), "5", "its subscription has stayed");
    send("b", "6");
    sync(BOB, LITE_PARTIAL_ADD, "bc");
    cr_assert_str_eq(receive(BOB), "634");
}

/* Each message has a block of its own, and other traffic lies between two: each wants an entry. */
static void send_far_apart(uint32_t count)
{
    static char other[QUEUE_INDEX_RAW_BYTES];

    memset(other, 'x', sizeof(other) - 1);
    for (uint32_t i = 0; i < count; i++) {
        send("a", (const char[]){ (char)('A' + i % 26), 0 });
        (void)harness_send(&h, TOPIC + 1, 0, other, NULL);
        harness_flush(&h);
    }
}

static const struct queue_index *index_of_a(void)
{
    return &lite_state_find(&h.core.state, (struct topic_id){ TOPIC }, BYTES_LITERAL("a"))->index;
}

static void shrink_cache(void)
{
    raw_cache_limit(&h.core.cache, h.core.limits.cache_bytes_max = 1);
}

Test(core_lite, its_memory_does_not_grow_with_its_messages)
{
    const uint32_t count = 3 * QUEUE_INDEX_SHORT_MAX, newest = QUEUE_INDEX_SHORT_MAX / 2;
    const struct shard_receive one = { .message_max = 1 };

    send_far_apart(count / 2);
    hand_over();
    shard_core_trim(&h.core, 5);
    send_far_apart(count / 2);
    cr_assert_eq(index_of_a()->count, QUEUE_INDEX_SHORT_MAX);
    for (uint64_t offset = 5; offset < count; offset++) {
        uint64_t walked = offset - queue_index_find(index_of_a(), offset)->offset;

        cr_assert_leq(walked, offset >= count - newest ? 0 : 2 * count / newest);
    }
    harness_flush(&h);
    cr_assert_eq(harness_replay(&h, h.checkpoint - 1, true), shard_state_hash(&h.core.state));
    shrink_cache();
    sync(ANN, LITE_PARTIAL_ADD, "a");
    for (uint64_t offset = 5; offset < count; offset++) {
        cr_assert_eq(receive_with(ANN, one)[0], (char)('A' + offset % (count / 2) % 26));
        cr_assert_eq(held[0].offset, offset);
        ack_all();
    }
}

Test(core_lite, a_dead_letter_is_found_by_a_walk_that_is_longer_than_the_cache)
{
    uint64_t offset = 0;
    struct bytes outcome;
    enum status status;

    send_far_apart(3 * QUEUE_INDEX_SHORT_MAX);
    while (offset + 1 < 3 * QUEUE_INDEX_SHORT_MAX &&
           offset - queue_index_find(index_of_a(), offset)->offset < 3)
        offset++;
    const struct lite_sync add = {
        .client = ANN, .start = LITE_START_OFFSET, .start_value = offset
    };
    cr_assert_eq(sync_with(add, "a"), LITE_DONE);
    cr_assert_eq(strlen(receive_with(ANN, (struct shard_receive){ .message_max = 1 })), 1);
    hand_over();
    shrink_cache();
    struct shard_dead op = { .group = { GROUP },
        .topic = { TOPIC },
        .queue = held[0].queue,
        .offset = offset,
        .attempt = 1,
        .retry.topic_name = BYTES_LITERAL("t") };
    for (int loads = 0; (status = core_dead(&h.core, &op)) == STATUS_AGAIN && loads < 99; loads++)
        harness_load(&h, op.head.wait.load_position);
    cr_assert_eq(status, STATUS_OK);

    uint8_t order[SEARCH_RESEND_BYTES_MAX];
    struct writer out = writer_make(order, sizeof(order));
    search_resend_encode(&out, &(struct search_resend){ { GROUP }, 0, 1, { 0 } });
    format = FORMAT_MESSAGING - 1;
    cr_assert_eq(harness_ask(&h, ASK_RESEND, writer_slice(&out), &outcome), STATUS_OK);
    cr_assert_eq(outcome.base[0], SEARCH_OF_LITE, "an older node could not read its copy");
    format = FORMAT_MESSAGING;
    cr_assert_eq(harness_ask(&h, ASK_RESEND, writer_slice(&out), &outcome), STATUS_OK);
    cr_assert_eq(outcome.base[0], SEARCH_RESENT);
}

Test(core_lite, a_silent_client_loses_its_subscriptions)
{
    sync(ANN, LITE_PARTIAL_ADD, "ab");
    sync(BOB, LITE_PARTIAL_ADD, "c");
    h.now_ms += LITE_SILENCE_MS;
    hand_over();
    sweep_after(0, 0);
    sweep_after(LITE_SILENCE_MS - 1, 0);
    cr_assert_eq(h.core.state.lite.subscription_count, 3, "a new owner waits the whole time");
    cr_assert_str_eq(receive(BOB), "");
    sweep_after(1, 0);
    cr_assert_eq(h.core.state.lite.subscription_count, 1);
    cr_assert_eq(h.core.state.lite.names.count, 1);
}

static struct shard_interest parked(uint64_t client)
{
    return (struct shard_interest){
        .group = { GROUP }, .topic = { TOPIC }, .filter.lite_client = client
    };
}

Test(core_lite, a_subscriber_is_woken_and_nobody_else)
{
    struct shard_interest ann = parked(ANN), bob = parked(BOB);

    send("a", "1");
    core_interest_add(&h.core, &ann);
    core_interest_add(&h.core, &bob);
    cr_assert_null(core_interest_take(&h.core));
    sync(BOB, LITE_PARTIAL_ADD, "a");
    cr_assert_eq(core_interest_take(&h.core), &bob, "by its subscription");
    cr_assert_str_eq(receive(BOB), "1");
    core_interest_add(&h.core, &bob);
    cr_assert_null(core_interest_take(&h.core));
    shard_core_time(&h.core, h.now_ms += INVISIBLE_MS);
    core_interest_on_time(&h.core);
    cr_assert_eq(core_interest_take(&h.core), &bob, "by the end of an invisible time");
    send("a", "2");
    cr_assert_str_eq(receive(BOB), "1");
    cr_assert_str_eq(receive(BOB), "");
    core_interest_add(&h.core, &bob);
    cr_assert_null(core_interest_take(&h.core));
    ack_all();
    cr_assert_eq(core_interest_take(&h.core), &bob, "by the end of the batch before");
    cr_assert_str_eq(receive(BOB), "2");
    ack_all();
    core_interest_add(&h.core, &bob);
    send("b", "x");
    cr_assert_null(core_interest_take(&h.core));
    send("a", "3");
    cr_assert_eq(core_interest_take(&h.core), &bob, "by a send");
    cr_assert_null(core_interest_take(&h.core));
    core_interest_remove(&h.core, &ann);
}

Test(core_lite, a_deleted_group_or_topic_leaves_nothing)
{
    sync(ANN, LITE_PARTIAL_ADD, "ab");
    cr_assert_eq(sync_with((struct lite_sync){ .client = BOB, .group = { 4 } }, "a"), LITE_DONE);
    shard_core_forget(&h.core, (struct topic_id){ 0 }, (struct group_id){ GROUP });
    cr_assert_eq(h.core.state.lite.subscription_count, 1);
    shard_core_forget(&h.core, (struct topic_id){ TOPIC }, (struct group_id){ 0 });
    cr_assert_eq(shard_state_memory(&h.core.state), 0);
}

static enum search_resent resend(uint64_t offset)
{
    uint8_t order[SEARCH_RESEND_BYTES_MAX];
    struct writer out = writer_make(order, sizeof(order));

    search_resend_encode(&out, &(struct search_resend){ { GROUP }, 0, 1, { offset } });
    cr_assert_eq(harness_ask(&h, ASK_RESEND, writer_slice(&out), &answer), STATUS_OK);
    return (enum search_resent)answer.base[0];
}

/* Each object is a part of its own, and anything happens between two parts. */
Test(core_lite, a_checkpoint_amid_changes_gives_the_same_state)
{
    struct prng prng;
    const struct shard_receive once = { .retry.attempt_max = 1 };
    uint32_t checkpoint_count = 0;
    uint64_t letter = 0;

    prng_init(&prng, 1);
    for (int step = 0; step < 6000; step++) {
        const char name[] = { (char)('a' + prng_below(&prng, 5)), 0 };
        uint64_t client = ANN + prng_below(&prng, 3), what = prng_below(&prng, 10);

        if (what < 2) {
            enum status status = send_to(name, "12");
            cr_assert(status == STATUS_OK || status == STATUS_DENIED);
        } else if (what < 4) {
            (void)sync_with((struct lite_sync){ .client = client,
                                .group = { GROUP + prng_below(&prng, 2) },
                                .action = (uint8_t)prng_below(&prng, 4),
                                .is_exclusive = prng_chance(&prng, 300),
                                .start = (uint8_t)prng_below(&prng, LITE_START_TIME + 1) },
                name);
        } else if (what < 6 && receive_with(client, once)[0] != 0) {
            cr_assert_eq(what == 4 ? ack(&held[0]) : suspend(&held[0], 3000), STATUS_OK);
            letter += resend(letter) != SEARCH_LETTER_GONE;
        } else if (what == 6) {
            sweep_after(prng_below(&prng, 20000), TTL_MS / 2);
        } else if (what > 6 && core_dispatch_checkpoint_step(&h.core)) {
            harness_flush(&h);
            cr_assert_eq(
                harness_replay(&h, h.core.checkpoint_begin, true), shard_state_hash(&h.core.state));
            checkpoint_count++;
        }
    }
    cr_assert_gt(checkpoint_count, 50);
    cr_assert_gt(letter, 10);
}
