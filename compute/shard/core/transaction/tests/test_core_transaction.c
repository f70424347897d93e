/* Transactions in a shard's core. Goal: hidden until committed, one outcome for every owner, checks
 * in their time and counted only when they arrived, and no trim loses one. Method: the harness;
 * after each test a replay has to give the same state. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "base/text.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/ops/core_tally.h"
#include "compute/shard/core/transaction/core_transaction.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC 5

static struct harness h;
static uint32_t format = FORMAT_TYPES;
static uint64_t sender; /* of the next half messages */

static void open_harness(void)
{
    harness_init(&h, &(struct shard_limits){ .transaction_check_count = 2,
                         .transaction_open_max = 300,
                         .checkpoint_part_bytes = 1 });
    h.core.format = &format;
}

static void close_harness(void)
{
    harness_flush(&h);
    cr_assert_eq(harness_replay(&h, 0, false), shard_state_hash(&h.core.state));
    harness_deinit(&h);
}

TestSuite(core_transaction, .init = open_harness, .fini = close_harness);

static void take_over(void)
{
    harness_flush(&h);
    uint64_t hash = shard_state_hash(&h.core.state);
    harness_take_over(&h);
    h.core.format = &format;
    cr_assert_eq(shard_state_hash(&h.core.state), hash);
}

static enum status try_half(
    uint64_t topic, const char *name, uint64_t first_ms, struct transaction_id *out)
{
    struct record_message message = { .message_id = bytes_from_text(name),
        .body = bytes_from_text(name),
        .client = sender,
        .delivery_time_ms = first_ms,
        .message_type = META_TOPIC_TRANSACTION };
    struct shard_send op = {
        .topic = { topic }, .queue = 1, .messages = &message, .message_count = 1
    };

    shard_core_time(&h.core, h.now_ms);
    enum status status = core_transaction_send(&h.core, &op);
    *out = (struct transaction_id){ op.topic, op.queue, op.first_offset,
        transaction_tag(message.message_id) };
    return status;
}

static struct transaction_id half(const char *name)
{
    struct transaction_id id;

    cr_assert_eq(try_half(TOPIC, name, 0, &id), STATUS_OK);
    return id;
}

static enum status end(struct transaction_id id, bool is_commit)
{
    uint8_t bytes[TRANSACTION_REQUEST_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct bytes answer;

    transaction_end_encode(
        &out, &(struct transaction_end){ id, is_commit, TRANSACTION_BY_PRODUCER });
    return harness_ask(&h, ASK_TRANSACTION_END, writer_slice(&out), &answer);
}

/* The first check that is due. */
static enum status fetch(struct transaction_check *out)
{
    const uint64_t topic = TOPIC;
    struct reader in;

    TRY(harness_ask(&h, ASK_TRANSACTION_CHECK, bytes_make(&topic, sizeof(topic)), &in.rest));
    return transaction_check_decode(&in, out);
}

static void arrived(struct transaction_check check)
{
    uint8_t bytes[64];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct bytes answer;

    check.message = BYTES_NONE;
    transaction_check_encode(&out, &check);
    cr_assert_eq(harness_ask(&h, ASK_TRANSACTION_CHECKED, writer_slice(&out), &answer), STATUS_OK);
}

static enum status give_up(void)
{
    return harness_ask(&h, ASK_TRANSACTION_GIVE_UP, BYTES_NONE, &(struct bytes){ 0 });
}

/* The bodies that a group gets now. */
static const char *received(void)
{
    static char text[256];

    text[0] = 0;
    for (bool has_some = true; has_some;) {
        struct shard_receive op = {
            .group = { 1 }, .topic = { TOPIC }, .message_max = 1, .invisible_ms = 86400000
        };
        struct receive_work work;
        size_t used = strlen(text);

        has_some = harness_receive(&h, &work, &op) == STATUS_OK;
        if (has_some) {
            cr_assert_eq(op.messages[0].message_type, META_TOPIC_TRANSACTION);
            cr_assert_eq(op.messages[0].delivery_time_ms, 0);
            (void)text_copy(text + used, sizeof(text) - used, op.messages[0].body);
        }
        core_receive_deinit(&work);
    }
    return text;
}

Test(core_transaction, one_outcome_for_every_owner)
{
    struct transaction_id a = half("a"), b = half("b"), c = half("c");

    cr_assert_eq(half("a").number, a.number, "a resend");
    cr_assert_str_eq(received(), "");
    cr_assert_eq(end(c, true), STATUS_OK);
    cr_assert_eq(end(b, false), STATUS_OK);
    take_over(); /* its block has to be loaded */
    cr_assert_eq(end(a, true), STATUS_OK);
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(end(a, true), STATUS_OK);
        cr_assert_eq(end(a, false), STATUS_CONFLICT);
        cr_assert_eq(end(b, false), STATUS_OK);
        cr_assert_eq(end(b, true), STATUS_CONFLICT);
        take_over();
    }
    cr_assert_str_eq(received(), "ca");
    cr_assert_eq(h.core.state.message_count, 3, "a commit is no send");
}

Test(core_transaction, a_commit_in_the_block_of_its_half_message)
{
    cr_assert_eq(end(half("a"), true), STATUS_OK);
    cr_assert_str_eq(received(), "a");
}

Test(core_transaction, a_message_is_tried_again_after_its_rollback)
{
    struct transaction_id first = half("a");

    cr_assert_eq(end(first, false), STATUS_OK);
    struct transaction_id second = half("a");
    h.now_ms += 1000;
    cr_assert_eq(half("a").number, second.number, "a resend");
    cr_assert_eq(end(second, true), STATUS_OK);
    cr_assert_eq(half("a").number, second.number, "a late one");
    cr_assert_str_eq(received(), "a");
}

static void add_tally(struct topic_id topic, enum tally_figure figure, uint64_t count, void *sums)
{
    cr_assert_eq(topic.value, TOPIC);
    ((uint64_t *)sums)[figure] += count;
}

Test(core_transaction, metrics_count_each_end_once)
{
    struct transaction_id ids[] = { half("a"), half("b"), half("c"), half("d") };
    uint64_t sums[TALLY_FIGURES] = { 0 };

    for (unsigned i = 0; i < 6; i++)
        cr_assert_eq(end(ids[i / 2], i < 4), STATUS_OK);
    core_tally_each(&h.core, add_tally, sums);
    cr_expect_eq(sums[TALLY_COMMITS], 2);
    cr_expect_eq(sums[TALLY_ROLLBACKS], 1);
    cr_expect_eq(sums[TALLY_HALVES], 1);
}

Test(core_transaction, ids_that_never_were)
{
    const struct transaction_id a = half("a");
    const struct transaction_id wrong[] = { { { TOPIC + 1 }, 1, 0, a.tag },
        { { TOPIC }, 2, 0, a.tag }, { { TOPIC }, 1, 1, a.tag }, { { TOPIC }, 1, 0, a.tag + 2 } };

    for (size_t i = 0; i < ARRAY_COUNT(wrong); i++)
        cr_assert_eq(end(wrong[i], true), STATUS_NOT_FOUND);
    cr_assert_eq(
        end((struct transaction_id){ topic_half(a.topic), 1, 0, a.tag }, true), STATUS_INVALID);
    cr_assert_str_eq(received(), "");
}

Test(core_transaction, only_checks_that_arrived_count)
{
    struct transaction_check check;
    struct record_message message;

    cr_assert_eq(fetch(&check), STATUS_NOT_FOUND);
    cr_assert_eq(h.block_count, 0, "a look writes nothing");
    struct transaction_id a = half("a");
    h.now_ms += 5999;
    cr_assert_eq(fetch(&check), STATUS_IN_USE);
    h.now_ms += 1;
    for (uint32_t i = 0; i < 20; i++) {
        cr_assert_eq(fetch(&check), STATUS_OK);
        cr_assert_eq(check.attempt, i < 19 ? 1 : 2);
        cr_assert_eq(record_message_peek(check.message, &message), STATUS_OK);
        cr_assert(bytes_equal_text(message.body, "a"));
        for (int k = 0; k < 2 && i >= 18; k++)
            arrived(check);
        take_over();
        h.now_ms += 29999;
        cr_assert_eq(fetch(&check), STATUS_IN_USE);
        cr_assert_eq(give_up(), STATUS_NOT_FOUND);
        h.now_ms += 1;
    }
    cr_assert_eq(fetch(&check), STATUS_IN_USE, "it has had its last");
    cr_assert_eq(give_up(), STATUS_OK);
    cr_assert_eq(end(a, true), STATUS_CONFLICT);
    cr_assert_eq(fetch(&check), STATUS_NOT_FOUND);
}

/* ---- parking --------------------------------------------------------------------------------- */

#define SLOW_MS (TRANSACTION_SLOW_INTERVALS * 30000u)

/* Uses up the checks of all open transactions, and parks them. */
static void park_all(void)
{
    struct transaction_check check;
    uint8_t bytes[20];
    struct writer request = writer_make(bytes, sizeof(bytes));

    writer_u64_le(&request, TOPIC);
    writer_u32_le(&request, TRANSACTION_CHECKS_MAX);
    writer_u64_le(&request, sender);
    format = FORMAT_LOSSES;
    for (int round = 0; round < 2; round++) {
        struct reader in;
        uint8_t kept[TRANSACTION_CHECKS_MAX * 64];

        h.now_ms += 30000;
        while (
            harness_ask(&h, ASK_TRANSACTION_CHECK, writer_slice(&request), &in.rest) == STATUS_OK) {
            struct writer out = writer_make(kept, sizeof(kept));

            while (transaction_check_decode(&in, &check) == STATUS_OK) {
                check.message = BYTES_NONE;
                transaction_check_encode(&out, &check);
            }
            cr_assert_eq(
                harness_ask(&h, ASK_TRANSACTION_CHECKED, writer_slice(&out), &in.rest), STATUS_OK);
        }
    }
    h.now_ms += 30000;
    cr_assert_eq(give_up(), STATUS_OK);
}

static struct shard_transactions tally(void)
{
    struct shard_transactions sum = { 0 };

    shard_core_time(&h.core, h.now_ms);
    core_transaction_tally(&h.core, &sum);
    return sum;
}

/* Returns the status of a greeting, and the number of its first check. */
static enum status greet(struct transaction_greeting greeting, uint64_t *number)
{
    uint8_t bytes[TRANSACTION_GREETING_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct transaction_check check;
    struct reader in;

    greeting.count_max = 1;
    transaction_greeting_encode(&out, &greeting);
    TRY(harness_ask(&h, ASK_TRANSACTION_GREET, writer_slice(&out), &in.rest));
    TRY(transaction_check_decode(&in, &check));
    *number = check.id.number;
    return STATUS_OK;
}

Test(core_transaction, a_parked_one_can_still_end_either_way)
{
    const struct transaction_id a = half("a"), b = half("b");

    park_all();
    cr_expect_str_eq(received(), "");
    take_over();
    cr_expect(tally().open_count == 0 && tally().parked_count == 2 && tally().hopeless_count == 0);
    cr_expect_eq(end(a, true), STATUS_OK);
    cr_expect_eq(end(b, false), STATUS_OK);
    cr_expect_eq(end(b, true), STATUS_CONFLICT);
    cr_expect_str_eq(received(), "a");
}

Test(core_transaction, checks_of_a_parked_one_are_rare_and_write_nothing)
{
    struct transaction_check check;

    (void)half("a");
    park_all();
    harness_flush(&h);
    uint64_t block_count = h.block_count;
    for (int i = 0; i < 3; i++) {
        h.now_ms += SLOW_MS - 1;
        cr_assert_eq(fetch(&check), TRANSACTION_ONLY_PARKED);
        h.now_ms += 1;
        cr_assert_eq(fetch(&check), STATUS_OK);
        arrived(check);
    }
    harness_flush(&h);
    cr_expect_eq(h.block_count, block_count);
    cr_expect_eq(give_up(), STATUS_NOT_FOUND);
}

Test(core_transaction, a_parked_one_expires_a_retention_later)
{
    const struct transaction_id a = half("a");

    park_all();
    h.core.retention_ms = 100000;
    h.now_ms += 99999;
    cr_expect_eq(tally().hopeless_count, 0);
    cr_expect_eq(give_up(), STATUS_NOT_FOUND);
    h.now_ms += 1;
    cr_expect_eq(tally().hopeless_count, 1);
    struct transaction_open line;
    struct reader in;
    cr_assert_eq(harness_ask(&h, ASK_TRANSACTION_GIVE_UP, BYTES_NONE, &in.rest), STATUS_OK);
    cr_assert_eq(transaction_open_decode(&in, &line), STATUS_OK);
    cr_expect(line.stage == TRANSACTION_EXPIRED && bytes_equal_text(line.message_id, "a"));
    cr_expect_eq(end(a, true), STATUS_CONFLICT);
}

Test(core_transaction, parked_ones_refuse_no_send_and_the_oldest_expires_at_their_limit)
{
    h.core.limits.transaction_open_max = 2;
    h.core.limits.transaction_parked_max = 3;
    const struct transaction_id a = half("a"), b = half("b");
    park_all();
    uint64_t memory_bytes = shard_state_memory(&h.core.state);
    const struct transaction_id c = half("c"), d = half("d");
    park_all();
    cr_expect_eq(tally().parked_count, 3);
    cr_expect_lt(shard_state_memory(&h.core.state), memory_bytes + 2 * sizeof(struct half) + 512);
    cr_expect_eq(end(a, true), STATUS_CONFLICT);
    h.core.limits.transaction_parked_max = 2;
    cr_expect_eq(tally().hopeless_count, 1);
    cr_expect_eq(give_up(), STATUS_OK);
    cr_expect_eq(end(b, true), STATUS_CONFLICT);
    cr_expect(end(c, true) == STATUS_OK && end(d, true) == STATUS_OK);
}

Test(core_transaction, a_parked_one_is_carried_over_a_trim)
{
    const struct transaction_id a = half("a");
    uint64_t position;

    park_all();
    harness_flush(&h);
    uint64_t tail = h.block_count;
    while (core_transaction_carry(&h.core, tail, &position) == STATUS_AGAIN)
        harness_load(&h, position);
    shard_core_trim(&h.core, tail);
    take_over();
    cr_expect_eq(tally().parked_count, 1);
    cr_expect_eq(end(a, true), STATUS_OK);
    cr_expect_str_eq(received(), "a");
}

Test(core_transaction, a_greeting_waits_for_the_sender_and_then_offers_each_parked_one)
{
    struct transaction_greeting greeting = { .client = UINT64_C(1) << 40, .is_patient = true };
    uint64_t number;

    sender = 7;
    const struct transaction_id a = half("a"), b = half("b");
    park_all();
    (void)half("c");
    cr_expect_eq(greet(greeting, &number), STATUS_IN_USE);
    cr_expect_eq(greet((struct transaction_greeting){ .client = greeting.client }, &number),
        STATUS_NOT_FOUND);
    for (int second = 0; second < 31; second++, h.now_ms += 1000)
        (void)tally();
    cr_expect_eq(greet((struct transaction_greeting){ .group = 9 }, &number), STATUS_NOT_FOUND);
    cr_assert(greet(greeting, &number) == STATUS_OK && number == a.number);
    greeting.from = b;
    cr_assert(greet(greeting, &number) == STATUS_OK && number == b.number);
    greeting.from.number++;
    cr_expect_eq(greet(greeting, &number), STATUS_NOT_FOUND, "the open one has its own checks");
}

/* Each part of the checkpoint is one slice, and transactions change on both sides of it. */
Test(core_transaction, many_change_amid_a_checkpoint_in_slices)
{
    static struct transaction_id ids[110000];
    const uint32_t parked_count = 3000, first_count = 103000;
    uint32_t count = 0, committed = 0;
    struct prng prng;
    char name[16];

    prng_init(&prng, 1);
    format = FORMAT_LOSSES;
    h.core.limits.transaction_open_max = 100000;
    for (; count < first_count; count++) {
        (void)text_format(name, sizeof(name), "m%u", count);
        if (count == parked_count)
            park_all();
        ids[count] = half(name);
        if (count % 1000 == 0)
            harness_flush(&h);
    }
    cr_assert_eq(try_half(TOPIC, "one more", 0, &ids[count]), STATUS_IN_USE);
    h.core.limits.transaction_open_max = 200000;
    while (!core_dispatch_checkpoint_step(&h.core)) {
        for (int i = 0; i < 5; i++, count++) {
            (void)end(ids[1 + prng_below(&prng, i == 0 ? parked_count : count - 1)], false);
            (void)text_format(name, sizeof(name), "m%u", count);
            ids[count] = half(name);
        }
        committed += end(ids[1 + prng_below(&prng, count - 1)], true) == STATUS_OK;
        harness_flush(&h);
    }
    cr_assert_gt(committed, 50);
    h.checkpoint = 1 + h.core.checkpoint_begin;
    take_over();
    cr_expect_gt(tally().open_count, 99000);
    cr_expect_eq(end(ids[0], true), STATUS_OK);
}

Test(core_transaction, the_last_parked_one_ends_behind_the_head_of_its_queue)
{
    const struct transaction_id a = half("a");

    park_all();
    const struct transaction_id b = half("b");
    for (int step = 0; !core_dispatch_checkpoint_step(&h.core); step++) {
        if (step == 1)
            cr_assert_eq(end(a, false), STATUS_OK);
    }
    h.checkpoint = 1 + h.core.checkpoint_begin;
    take_over();
    cr_expect_eq(end(a, true), STATUS_CONFLICT);
    cr_expect_eq(end(b, true), STATUS_OK);
}

/* ---- other checks ---------------------------------------------------------------------------- */

Test(core_transaction, a_message_names_its_first_check_and_time_is_set_back)
{
    struct transaction_check check;
    struct transaction_id id;

    cr_assert_eq(try_half(TOPIC, "a", 500, &id), STATUS_OK);
    h.now_ms -= 600000;
    shard_core_time(&h.core, h.now_ms);
    cr_assert(core_dispatch_set_back(&h.core));
    h.now_ms += 499;
    cr_assert_eq(fetch(&check), STATUS_IN_USE);
    h.now_ms += 1;
    cr_assert_eq(fetch(&check), STATUS_OK);
}

Test(core_transaction, without_space_nothing_is_committed_checked_or_given_up)
{
    struct transaction_id a = half("a");
    struct transaction_check check;

    h.core.is_full = true;
    h.now_ms += 6000;
    cr_assert_eq(end(a, true), STATUS_FULL);
    cr_assert_eq(fetch(&check), STATUS_FULL);
    h.core.is_full = false;
    cr_assert_eq(end(a, true), STATUS_OK);
}

Test(core_transaction, the_limit_and_the_pages_of_the_list)
{
    struct transaction_list list = { 0 };
    struct transaction_open open;
    struct transaction_id id;
    uint32_t count = 0;
    char name[16];

    for (int i = 0; i <= 300; i++) {
        (void)text_format(name, sizeof(name), "m%d", i);
        cr_assert_eq(try_half(TOPIC, name, 0, &id), i < 300 ? STATUS_OK : STATUS_IN_USE);
    }
    cr_assert_eq(try_half(TOPIC + 1, "other", 0, &id), STATUS_OK);
    for (int page = 0; page < 2; page++) {
        uint8_t bytes[TRANSACTION_REQUEST_BYTES_MAX];
        struct writer out = writer_make(bytes, sizeof(bytes));
        struct reader in;

        transaction_list_encode(&out, &list);
        cr_assert_eq(
            harness_ask(&h, ASK_TRANSACTION_LIST, writer_slice(&out), &in.rest), STATUS_OK);
        for (; transaction_open_decode(&in, &open) == STATUS_OK; count++)
            list.from =
                (struct transaction_id){ open.id.topic, open.id.queue, open.id.number + 1, 0 };
        cr_assert_eq(count, page == 0 ? TRANSACTION_LINES_MAX : 301);
    }
    cr_assert(bytes_equal_text(open.message_id, "other"));
    cr_assert_eq(end(half("m7"), false), STATUS_OK, "a resend is answered at the limit");
    (void)half("m300");
}

/* Each object is a part of its own, so each record falls on both sides of what is loaded. */
Test(core_transaction, ends_amid_a_checkpoint)
{
    struct transaction_id ids[8], other;
    char name[2] = "a";

    for (int i = 0; i < 8; i++, name[0]++)
        ids[i] = half(name);
    cr_assert_eq(try_half(TOPIC + 1, "other", 0, &other), STATUS_OK);
    cr_assert_eq(end(ids[0], true), STATUS_OK);
    for (int i = 1; !core_dispatch_checkpoint_step(&h.core); i++) {
        cr_assert_eq(end(ids[i], i != 2), STATUS_OK);
        name[0]++;
        (void)half(name);
    }
    h.checkpoint = 1 + h.core.checkpoint_begin;
    take_over();
    cr_assert_eq(end(ids[2], true), STATUS_CONFLICT);
    cr_assert_eq(end(ids[7], true), STATUS_OK);
    cr_assert_str_eq(received(), "abdeh");
}

Test(core_transaction, carried_over_a_trim)
{
    struct transaction_id a = half("a"), b = half("b");
    struct transaction_check check;
    uint64_t position;

    h.now_ms += 6000;
    cr_assert_eq(fetch(&check), STATUS_OK);
    arrived(check);
    cr_assert_eq(end(b, false), STATUS_OK);
    take_over();
    uint64_t tail = h.block_count;
    cr_assert_eq(core_transaction_carry(&h.core, tail, &position), STATUS_AGAIN);
    harness_load(&h, position);
    cr_assert_eq(core_transaction_carry(&h.core, tail, &position), STATUS_OK);
    cr_assert_eq(core_transaction_lowest(&h.core.state), tail);
    shard_core_trim(&h.core, tail);
    take_over();
    h.now_ms += 30000;
    cr_assert_eq(fetch(&check), STATUS_OK);
    cr_assert(check.attempt == 2 && check.id.number == a.number);
    cr_assert_eq(end(b, true), STATUS_CONFLICT);
    cr_assert_eq(end(a, true), STATUS_OK);
    cr_assert_str_eq(received(), "a");
    cr_assert_eq(core_transaction_lowest(&h.core.state), UINT64_MAX);
}

Test(core_transaction, one_whose_message_is_lost_is_not_called_committed)
{
    struct transaction_id a = half("a");

    harness_flush(&h);
    shard_core_trim(&h.core, h.block_count);
    cr_assert_eq(end(a, true), STATUS_CONFLICT);
    cr_assert_eq(end(a, false), STATUS_OK);
    cr_assert_eq(end(half("b"), false), STATUS_OK);
    cr_assert(h.core.lost_halves.count == 1 && h.core.lost_halves.topic.value == TOPIC);
}

/* The core remembers one unreadable block, and the last is whole. */
Test(core_transaction, blocks_that_cannot_be_read_hold_up_no_check)
{
    const uint64_t topic = TOPIC;
    struct shard_ask op = { .verb = ASK_TRANSACTION_CHECK,
        .request = bytes_make(&topic, sizeof(topic)) };
    struct transaction_check check;
    struct ask_work work;
    enum status status;

    for (char name[2] = "a"; name[0] <= 'd'; name[0]++) {
        (void)half(name);
        harness_flush(&h);
    }
    take_over();
    h.now_ms += 6000;
    shard_core_time(&h.core, h.now_ms);
    core_ask_init(&work, &op, &h.mem);
    for (unsigned loads = 0; (status = core_dispatch_ask(&h.core, &work)) == STATUS_AGAIN;
        loads++) {
        cr_assert_lt(loads, 4, "each block once");
        if (op.head.wait.load_position == h.block_count - 1)
            harness_load(&h, op.head.wait.load_position);
        else
            shard_core_mark_unreadable(&h.core, op.head.wait.load_position, STATUS_CORRUPT);
    }
    cr_assert_eq(status, STATUS_OK);
    cr_assert_eq(transaction_check_decode(&(struct reader){ op.answer }, &check), STATUS_OK);
    cr_assert_eq(check.id.number, 3);
    core_ask_deinit(&work);
    cr_assert_eq(fetch(&check), STATUS_OK, "the next ask tries them again");
    cr_assert_eq(check.id.number, 0);
}

Test(core_transaction, forgotten_with_its_topic)
{
    struct transaction_id a = half("a");

    cr_assert(core_transaction_is_used(&h.core.state));
    shard_core_forget(&h.core, topic_half(a.topic), (struct group_id){ 0 });
    cr_assert(!core_transaction_is_used(&h.core.state));
    cr_assert_eq(end(a, true), STATUS_NOT_FOUND);
}

/* ---- a transaction is checked at its sender -------------------------------------------------- */

#define SENDER   (UINT64_C(5) << 40)
#define STRANGER (UINT64_C(9) << 40)
#define WAIT_MS  360000u

enum presence { GONE, CONNECTED, LISTENING };

static void half_of_sender(void)
{
    format = FORMAT_MESSAGING;
    sender = SENDER;
    (void)half("a");
}

static enum status fetch_for(uint64_t client)
{
    uint8_t bytes[20];
    struct writer out = writer_make(bytes, sizeof(bytes));

    writer_u64_le(&out, TOPIC);
    writer_u32_le(&out, 1);
    writer_u64_le(&out, client);
    return harness_ask(&h, ASK_TRANSACTION_CHECK, writer_slice(&out), &(struct bytes){ 0 });
}

static enum status report(enum presence presence, bool wants_dues, struct bytes *answer)
{
    const struct transaction_sender list[] = { { SENDER, presence == LISTENING },
        { STRANGER, true } };
    uint8_t bytes[32];
    struct writer out = writer_make(bytes, sizeof(bytes));
    uint32_t first = presence == GONE;

    transaction_senders_encode(&out, WAIT_MS, wants_dues, list + first, 2 - first);
    return harness_ask(&h, ASK_TRANSACTION_SENDERS, writer_slice(&out), answer);
}

/* Runs gateways for up to `limit_s` seconds. Returns the second in which the stranger got a check,
 * or 0. */
static uint32_t stranger_is_asked_after(enum presence presence, uint32_t limit_s)
{
    for (uint32_t second = 1; second <= limit_s; second++) {
        h.now_ms += 1000;
        if (fetch_for(STRANGER) == STATUS_OK)
            return second;
        (void)report(presence, false, &(struct bytes){ 0 });
    }
    return 0;
}

Test(core_transaction, only_the_sender_is_asked_while_it_takes_checks)
{
    struct transaction_due due;
    struct reader in;

    half_of_sender();
    cr_assert_eq(report(LISTENING, true, &in.rest), STATUS_IN_USE, "nothing is due yet");
    cr_assert_eq(stranger_is_asked_after(LISTENING, 1000), 0);
    cr_assert_eq(fetch(&(struct transaction_check){ 0 }), STATUS_IN_USE, "it names no client");
    cr_assert_eq(report(LISTENING, false, &in.rest), STATUS_IN_USE);
    cr_assert_eq(report(CONNECTED, true, &in.rest), STATUS_NOT_FOUND);
    cr_assert_eq(report(LISTENING, true, &in.rest), STATUS_OK);
    cr_assert_eq(transaction_due_decode(&in, &due), STATUS_OK);
    cr_assert(due.topic.value == TOPIC && due.client == SENDER && reader_left(&in) == 0);
    cr_assert_eq(fetch_for(SENDER), STATUS_OK);
}

Test(core_transaction, another_is_asked_when_the_sender_was_gone_for_an_interval)
{
    half_of_sender();
    cr_assert_eq(stranger_is_asked_after(GONE, 29), 0);
    cr_assert_eq(stranger_is_asked_after(CONNECTED, 10), 0, "it has reconnected");
    cr_assert_eq(stranger_is_asked_after(GONE, 100), 31);
    cr_assert_eq(stranger_is_asked_after(LISTENING, 100), 0, "it is back for the next check");
}

Test(core_transaction, a_sender_without_a_stream_is_gone_after_six_minutes)
{
    half_of_sender();
    cr_assert_eq(stranger_is_asked_after(CONNECTED, 300), 0);
    cr_assert_eq(stranger_is_asked_after(LISTENING, 1), 0);
    cr_assert_eq(stranger_is_asked_after(CONNECTED, 1000), 360 + 30);
}

Test(core_transaction, a_new_or_paused_owner_waits_for_the_sender_anew)
{
    half_of_sender();
    cr_assert_eq(stranger_is_asked_after(GONE, 29), 0);
    take_over();
    cr_assert_eq(stranger_is_asked_after(GONE, 29), 0);
    h.now_ms += 600000;
    cr_assert_eq(stranger_is_asked_after(GONE, 200), 32 + 120, "the longest backoff of a client");
}

Test(core_transaction, a_short_outage_gives_the_sender_as_long_again)
{
    half_of_sender();
    h.now_ms += 40000;
    take_over();
    unsigned seconds = stranger_is_asked_after(GONE, 200);
    cr_assert_geq(seconds, 32 + 34, "the first check was due after 6 s");
    cr_assert_leq(seconds, 32 + 42);
}

Test(core_transaction, an_owner_that_runs_needs_no_gateway_to_count_the_time)
{
    half_of_sender();
    for (unsigned second = 0; second < 40; second++) {
        shard_core_time(&h.core, h.now_ms += 1000);
        core_transaction_tally(&h.core, &(struct shard_transactions){ 0 });
    }
    cr_assert_eq(fetch_for(STRANGER), STATUS_OK);
}

Test(core_transaction, the_sender_is_known_behind_a_checkpoint)
{
    half_of_sender();
    cr_assert_eq(end(half("a"), false), STATUS_OK);
    (void)half("a"); /* a repetition, whose client field is not the sender's plain number */
    harness_flush(&h);
    while (!core_dispatch_checkpoint_step(&h.core))
        continue;
    h.checkpoint = 1 + h.core.checkpoint_begin;
    take_over();
    h.now_ms += 6000;
    cr_assert_eq(report(LISTENING, true, &(struct bytes){ 0 }), STATUS_OK);
    take_over();
    cr_assert_eq(stranger_is_asked_after(LISTENING, 100), 0);
    cr_assert_eq(fetch_for(SENDER), STATUS_OK);
}

/* ---- producer groups of classic clients ------------------------------------------------------ */

#define OUR_GROUP   70
#define OTHER_GROUP 90
#define CONNECTION  (UINT64_C(7) << 40)
#define COLLEAGUE   (UINT64_C(9) << 40)

static struct transaction_id classic_half(const char *name, uint64_t group)
{
    const struct record_property properties[] = {
        { bytes_from_text("PGROUP"), bytes_from_text("payers") },
        { bytes_from_text("color"), bytes_from_text("red") },
        { bytes_from_text("CHECK_IMMUNITY_TIME_IN_SECONDS"), bytes_from_text("6") },
    };
    struct record_message message = { .message_id = bytes_from_text(name),
        .body = bytes_from_text(name),
        .client = CONNECTION,
        .message_type = META_TOPIC_TRANSACTION,
        .properties = properties,
        .property_count = ARRAY_COUNT(properties),
        .classic = { .serial = 1, .flag = 3, .producer_group = group } };
    struct shard_send op = {
        .topic = { TOPIC }, .queue = 1, .messages = &message, .message_count = 1
    };

    format = FORMAT_CLASSIC;
    shard_core_time(&h.core, h.now_ms);
    cr_assert_eq(core_transaction_send(&h.core, &op), STATUS_OK);
    return (struct transaction_id){ op.topic, op.queue, op.first_offset,
        transaction_tag(message.message_id) };
}

static enum status fetch_as(uint64_t group, uint64_t client)
{
    uint8_t bytes[32];
    struct writer out = writer_make(bytes, sizeof(bytes));

    writer_u64_le(&out, TOPIC);
    writer_u32_le(&out, 1);
    writer_u64_le(&out, client);
    writer_u64_le(&out, group);
    return harness_ask(&h, ASK_TRANSACTION_CHECK, writer_slice(&out), &(struct bytes){ 0 });
}

/* Reports one member between two of other groups. */
static enum status report_member(uint64_t group, uint64_t client, struct transaction_group_due *due)
{
    uint8_t bytes[3 * TRANSACTION_MEMBER_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct reader in;

    transaction_member_encode(&out, &(struct transaction_member){ group - 1, CONNECTION });
    transaction_member_encode(&out, &(struct transaction_member){ group, client });
    transaction_member_encode(&out, &(struct transaction_member){ group + 1, CONNECTION });
    TRY(harness_ask(&h, ASK_TRANSACTION_MEMBERS, writer_slice(&out), &in.rest));
    return transaction_group_due_decode(&in, due);
}

/* Reports that member once a second. Returns the seconds until a check is due for it, or 0. */
static uint32_t member_is_due_after(uint64_t group, uint64_t client, uint32_t limit_s)
{
    struct transaction_group_due due;

    for (uint32_t second = 1; second <= limit_s; second++) {
        h.now_ms += 1000;
        if (report_member(group, client, &due) != STATUS_OK)
            continue;
        cr_assert_eq(due.topic.value, TOPIC);
        cr_assert_eq(due.member.group, group);
        cr_assert_eq(due.member.client, client == CONNECTION ? CONNECTION : 0);
        return second;
    }
    return 0;
}

Test(core_transaction, a_classic_check_goes_to_the_sender_and_then_to_its_group)
{
    struct transaction_group_due due;

    (void)classic_half("a", OUR_GROUP);
    cr_assert_eq(member_is_due_after(OUR_GROUP, CONNECTION, 10), 6);
    for (uint32_t second = 0; second < 100; second++) {
        cr_assert_eq(member_is_due_after(OUR_GROUP, CONNECTION, 1), 1);
        cr_assert_eq(report_member(OUR_GROUP, COLLEAGUE, &due), STATUS_IN_USE);
        cr_assert_eq(fetch_as(OUR_GROUP, COLLEAGUE), STATUS_IN_USE);
    }
    cr_assert_eq(member_is_due_after(OUR_GROUP, COLLEAGUE, 100), 31);
    cr_assert_eq(fetch_as(OUR_GROUP, COLLEAGUE), STATUS_OK);
    cr_assert_eq(fetch_as(OUR_GROUP, COLLEAGUE), STATUS_IN_USE, "not before the next interval");
}

Test(core_transaction, no_check_goes_to_another_group_or_protocol)
{
    struct transaction_group_due due;
    struct transaction_id id = classic_half("a", OUR_GROUP);

    take_over(); /* the new owner has to read the group from the message */
    cr_assert_eq(report_member(OTHER_GROUP, CONNECTION, &due), STATUS_NOT_FOUND, "it may sleep");
    cr_assert_eq(member_is_due_after(OTHER_GROUP, CONNECTION, 100), 0);
    cr_assert_eq(fetch_as(OTHER_GROUP, CONNECTION), STATUS_NOT_FOUND);
    cr_assert_eq(fetch_for(COLLEAGUE), STATUS_NOT_FOUND, "a gRPC producer");
    cr_assert_eq(fetch_as(OUR_GROUP, COLLEAGUE), STATUS_OK);
    cr_assert_eq(end(id, false), STATUS_OK);

    sender = CONNECTION;
    (void)half("of gRPC");
    cr_assert_eq(member_is_due_after(OUR_GROUP, CONNECTION, 100), 0);
    cr_assert_eq(fetch_as(OUR_GROUP, CONNECTION), STATUS_NOT_FOUND);
    cr_assert_eq(fetch_for(COLLEAGUE), STATUS_OK);
}

#ifdef TIDE_BUGS
Test(core_transaction, the_planted_bug_asks_another_group)
{
    (void)classic_half("a", OUR_GROUP);
    cr_assert_eq(member_is_due_after(OTHER_GROUP, COLLEAGUE, 100), 0);
    h.core.bug = "check_asks_other_group";
    cr_assert_eq(fetch_as(OTHER_GROUP, COLLEAGUE), STATUS_OK);
}
#endif

Test(core_transaction, a_commit_drops_only_the_producer_group_of_a_classic_half)
{
    struct transaction_id a = classic_half("a", OUR_GROUP);
    struct shard_receive op = {
        .group = { 1 }, .topic = { TOPIC }, .message_max = 8, .invisible_ms = 86400000
    };
    struct receive_work work;

    format = FORMAT_SETTINGS;
    cr_assert_eq(end(a, true), STATUS_OK);
    cr_assert_eq(harness_receive(&h, &work, &op), STATUS_OK);
    cr_assert_eq(op.message_count, 1);
    cr_assert_eq(op.messages[0].property_count, 2);
    for (unsigned i = 0; i < 2; i++)
        cr_assert_not(bytes_equal_text(op.messages[0].properties[i].key, "PGROUP"));
    cr_assert_eq(op.messages[0].classic.producer_group, 0);
    core_receive_deinit(&work);
}

Test(core_transaction, a_commit_drops_the_properties_of_a_classic_half_in_older_formats)
{
    struct transaction_id a = classic_half("a", OUR_GROUP), b = classic_half("b", OUR_GROUP);
    struct shard_receive op = {
        .group = { 1 }, .topic = { TOPIC }, .message_max = 8, .invisible_ms = 86400000
    };
    struct receive_work work;

    b.number = a.number;
    cr_assert_eq(end(b, false), STATUS_NOT_FOUND, "the offset of another message");
    cr_assert_eq(end(a, true), STATUS_OK);
    cr_assert_eq(end(a, true), STATUS_OK);
    cr_assert_eq(harness_receive(&h, &work, &op), STATUS_OK);
    cr_assert_eq(op.message_count, 1);
    cr_assert_eq(op.messages[0].property_count, 1);
    cr_assert(bytes_equal(op.messages[0].properties[0].key, bytes_from_text("color")));
    cr_assert_eq(op.messages[0].classic.producer_group, 0);
    cr_assert_eq(op.messages[0].classic.flag, 3);
    core_receive_deinit(&work);
}
