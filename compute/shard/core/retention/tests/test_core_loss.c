/* Goal: each message that a group loses is counted once with its cause, no other is counted, and
 * every later owner has the same counts. Method: a shard core with its log in memory. The last
 * test compares random histories with the acknowledgements of a model consumer. */
#include "base/prng.h"
#include "compute/shard/core/retention/core_unread.h"
#include "compute/shard/core/classic/tests/classic_harness.h"
#include "compute/shard/core/ops/core_loss.h"
#include "net/proto/purge.h"

#define RETENTION_MS UINT64_C(60000)
#define INVISIBLE_MS 20000u
#define SENT_MAX     2048u

static struct classic test;
static struct shard_core *const core = &test.harness.core;
static const struct bytes wanted_tag = BYTES_LITERAL("wanted");
static const struct filter wanted = { .tags = &wanted_tag, .tag_count = 1 };

static void set_up(void)
{
    test = (struct classic){ .format = FORMAT_LOSSES };
    harness_init(
        &test.harness, &(struct shard_limits){ .cache_bytes_max = 1, .checkpoint_part_bytes = 1 });
    core->format = &test.format;
    core->retention_ms = RETENTION_MS;
    classic_wait(&test, 0);
}

static void tear_down(void)
{
    classic_end(&test);
}

TestSuite(core_loss, .init = set_up, .fini = tear_down);

static void fail_over(void)
{
    classic_fail_over(&test);
    core->retention_ms = RETENTION_MS;
    cr_assert_eq(harness_replay(&test.harness, 0, false), shard_state_hash(&core->state));
}

/* Each message gets a block of its own. */
static void send_keyed(const char *tag, const char *key)
{
    struct record_message message = classic_message(&test, "body");
    struct shard_send op = { .topic = TOPIC, .messages = &message, .message_count = 1 };

    message.has_tag = true;
    message.tag = bytes_from_text(tag);
    message.has_message_group = key != NULL;
    message.message_group = key == NULL ? BYTES_NONE : bytes_from_text(key);
    cr_assert_eq(core_send(core, &op), STATUS_OK);
    core_loss_place(core);
    harness_flush(&test.harness);
}

static void send(uint32_t count)
{
    while (count-- > 0)
        send_keyed("wanted", NULL);
}

/* Returns the number of messages, and gives their offsets and attempts. */
static uint32_t receive_with(struct shard_receive op, struct record_entry *out)
{
    struct receive_work work;

    op.group = GROUP;
    op.topic = TOPIC;
    op.invisible_ms = INVISIBLE_MS;
    uint32_t count = harness_receive(&test.harness, &work, &op) == STATUS_OK ? op.message_count : 0;
    for (uint32_t i = 0; i < count; i++)
        out[i] = (struct record_entry){ op.messages[i].offset, op.messages[i].attempt };
    core_receive_deinit(&work);
    return count;
}

/* Returns the one message, or attempt 0. */
static struct record_entry receive(void)
{
    struct record_entry got = { 0 };

    (void)receive_with((struct shard_receive){ .message_max = 1 }, &got);
    return got;
}

static struct loss_count lost(enum loss_cause cause)
{
    const uint64_t request[] = { GROUP.value, 0 };
    struct loss_row row = { 0 };
    struct reader in;

    cr_assert_eq(harness_ask(&test.harness, ASK_GROUP_LOSSES, bytes_make(request, sizeof(request)),
                     &in.rest),
        STATUS_OK);
    if (reader_left(&in) > 0)
        cr_assert_eq(reader_copy(&in, &row, sizeof(row)), STATUS_OK);
    return row.by[cause];
}

static void reset_to(enum group_to to)
{
    const struct group_topic topic = { TOPIC, 1, 0 };
    uint8_t request[128];
    struct writer out = writer_make(request, sizeof(request));
    struct bytes answer;

    group_reset_encode(
        &out, &(struct group_reset){ GROUP, (uint8_t)to, 0, 1, bytes_make(&topic, sizeof(topic)) });
    cr_assert_eq(
        harness_ask(&test.harness, ASK_GROUP_RESET, writer_slice(&out), &answer), STATUS_OK);
}

static void purge(uint64_t before_ms)
{
    const struct purge_request request = { TOPIC, before_ms, 0 };
    struct bytes answer;

    cr_assert_eq(
        harness_ask(&test.harness, ASK_TOPIC_PURGE, bytes_make(&request, sizeof(request)), &answer),
        STATUS_OK);
}

/* Runs a whole pass, and returns the age that it has found. */
static uint64_t unread_ms(uint64_t trim_position)
{
    struct unread_pass pass = { .trim_position = trim_position };
    struct shard_waiter wait = { 0 };

    while (core_unread_step(core, &pass, &wait) == STATUS_AGAIN) {
        harness_flush(&test.harness);
        if (wait.load_position != SHARD_NO_POSITION)
            harness_load_for(&test.harness, &wait);
    }
    harness_flush(&test.harness);
    const struct loss_row *row = loss_table_find(&pass.rows, TOPIC, GROUP);
    uint64_t age_ms = row == NULL ? 0 : row->unread_ms;
    loss_table_free(&pass.rows, core->mem);
    return age_ms;
}

/* A trim never passes the newest checkpoint. */
static void trim(uint64_t position)
{
    fail_over();
    core_loss_trim(core, position);
    harness_flush(&test.harness);
}

static uint64_t dead_count(void)
{
    const struct shard_queue *dead = shard_state_queue(&core->state, topic_dead(GROUP), 0);

    return dead == NULL ? 0 : dead->next_offset;
}

static uint64_t lag(void)
{
    const struct group_queue row =
        core_group_guess(core, shard_state_consumption(&core->state, GROUP, TOPIC, 0));

    return group_queue_lag(&row);
}

Test(core_loss, a_group_that_polled_an_empty_topic_loses_what_expires_while_it_is_away)
{
    cr_expect_eq(receive().attempt, 0);
    send(37);
    classic_wait(&test, RETENTION_MS / 2);
    cr_expect_eq(unread_ms(0), RETENTION_MS / 2);
    classic_wait(&test, RETENTION_MS);
    send(1);
    cr_expect_eq(receive().offset, 37);
    fail_over();
    cr_expect(lost(LOSS_RETENTION).count == 37 && !lost(LOSS_RETENTION).is_bound);
}

Test(core_loss, a_trim_within_an_index_entry_is_counted_although_the_retention_was_raised)
{
    (void)receive();
    send(5);
    uint64_t position = core->next_position;
    send(5);
    trim(position);
    core->retention_ms = 0;
    cr_expect_eq(receive().offset, 5);
    cr_expect_eq(lost(LOSS_RETENTION).count, 5);
}

Test(core_loss, a_purge_spares_deliveries_and_a_reset_counts_them)
{
    send(10);
    (void)receive();
    classic_wait(&test, 1);
    purge(test.harness.now_ms);
    purge(test.harness.now_ms);
    send(3);
    reset_to(GROUP_TO_LATEST);
    cr_expect_eq(lost(LOSS_PURGE).count, 9);
    cr_expect_eq(lost(LOSS_RESET).count, 4);
    cr_expect_eq(lost(LOSS_RETENTION).count, 0);
}

Test(core_loss, a_replay_and_a_new_group_lose_nothing)
{
    send(3);
    classic_wait(&test, 2 * RETENTION_MS);
    send(1);
    cr_assert_eq(receive().offset, 3);
    cr_assert_eq(harness_ack(&test.harness, GROUP.value, TOPIC.value, 0, 3, 1), STATUS_OK);
    reset_to(GROUP_TO_EARLIEST);
    classic_wait(&test, 2 * RETENTION_MS);
    cr_expect_eq(unread_ms(0), 0);
    trim(core->next_position);
    cr_expect_eq(lost(LOSS_RETENTION).count + lost(LOSS_RESET).count, 0);
}

Test(core_loss, skipped_messages_age_again_after_a_reset_back_to_them)
{
    send(3);
    cr_assert_eq(receive().offset, 0);
    reset_to(GROUP_TO_LATEST);
    classic_wait(&test, RETENTION_MS / 2);
    cr_expect_eq(unread_ms(0), 0);
    reset_to(GROUP_TO_EARLIEST);
    fail_over();
    cr_expect_eq(unread_ms(0), RETENTION_MS / 2);
    classic_wait(&test, RETENTION_MS);
    cr_expect_eq(unread_ms(0), 0);
    trim(core->next_position);
    cr_expect(lost(LOSS_RESET).count == 3 && lost(LOSS_RETENTION).count == 0);
}

Test(core_loss, skipped_messages_of_a_classic_group_age_again_after_a_reset_back_to_them)
{
    send(1);
    (void)classic_commit(&test, TOPIC, 1);
    send(3);
    reset_to(GROUP_TO_LATEST);
    classic_wait(&test, RETENTION_MS / 2);
    cr_expect_eq(unread_ms(0), 0);
    reset_to(GROUP_TO_EARLIEST);
    fail_over();
    cr_expect_eq(unread_ms(0), RETENTION_MS / 2);
    classic_wait(&test, RETENTION_MS);
    cr_expect_eq(unread_ms(0), 0);
    trim(core->next_position);
    cr_expect(lost(LOSS_RESET).count == 3 && lost(LOSS_RETENTION).count == 0);
}

Test(core_loss, a_reset_counts_the_open_delivery_of_an_expired_message)
{
    send(3);
    (void)receive();
    classic_wait(&test, 2 * RETENTION_MS);
    (void)receive();
    (void)receive();
    cr_assert_eq(lost(LOSS_RETENTION).count, 2);
    reset_to(GROUP_TO_EARLIEST);
    cr_expect_eq(receive().attempt, 0);
    reset_to(GROUP_TO_EARLIEST);
    trim(core->next_position);
    cr_expect_eq(lost(LOSS_RETENTION).count + lost(LOSS_RESET).count + dead_count(), 3);
}

Test(core_loss, a_retry_keeps_its_attempts_until_a_trim_makes_it_a_dead_letter)
{
    send(2);
    (void)receive();
    classic_wait(&test, 2 * RETENTION_MS);
    const struct record_entry again = receive();
    cr_expect(again.offset == 0 && again.attempt == 2);
    uint64_t position = core->next_position;
    cr_expect(core_unread_is_delivered_below(core, position));
    (void)unread_ms(position);
    trim(position);
    cr_expect_eq(dead_count(), 1);
    cr_expect_eq(lost(LOSS_RETENTION).count, 1);
}

Test(core_loss, a_delivery_that_finds_no_space_among_the_dead_letters_is_counted)
{
    send(1);
    (void)receive();
    core->is_reserve_used = true;
    (void)unread_ms(core->next_position);
    trim(core->next_position);
    cr_expect(dead_count() == 0 && lost(LOSS_RETENTION).count == 1);
}

Test(core_loss, pulls_count_an_upper_bound_and_a_repeated_pull_counts_nothing)
{
    send(1);
    (void)classic_commit(&test, TOPIC, 1);
    send(37);
    classic_wait(&test, 2 * RETENTION_MS);
    for (int i = 0; i < 2; i++)
        cr_expect_str_eq(classic_pull(&test, TOPIC, 1), "");
    trim(core->next_position);
    cr_expect(lost(LOSS_RETENTION).count == 37 && lost(LOSS_RETENTION).is_bound);
}

Test(core_loss, a_lite_pull_consumer_has_no_lag_behind_filtered_messages)
{
    struct shard_pull op = classic_pull_op(TOPIC, 0);

    op.filter = wanted;
    op.stores_start = true;
    send(1);
    for (int i = 0; i < 5; i++)
        send_keyed("other", NULL);
    cr_assert_eq(classic_pull_by(&test, &op), STATUS_OK);
    op.offset = op.next_offset;
    cr_assert_eq(classic_pull_by(&test, &op), STATUS_NOT_FOUND);
    cr_expect_eq(classic_position(&test, TOPIC), 0);
    (void)classic_commit(&test, TOPIC, 1);
    cr_expect_eq(lag(), 0);
    fail_over();
    (void)classic_commit(&test, TOPIC, 1);
    send_keyed("other", NULL);
    op.offset = op.next_offset;
    cr_assert_eq(classic_pull_by(&test, &op), STATUS_NOT_FOUND);
    cr_expect_eq(lag(), 0);
    (void)classic_commit(&test, TOPIC, 0);
    cr_expect_eq(classic_position(&test, TOPIC), 0);
}

Test(core_loss, a_deleted_subscription_has_no_position_and_no_losses)
{
    const uint64_t request[] = { GROUP.value, TOPIC.value };
    struct bytes answer;

    send(2);
    (void)receive();
    reset_to(GROUP_TO_LATEST);
    cr_assert_eq(harness_ask(&test.harness, ASK_GROUP_UNSUBSCRIBE,
                     bytes_make(request, sizeof(request)), &answer),
        STATUS_OK);
    send(1);
    fail_over();
    cr_expect_eq(classic_position(&test, TOPIC), UINT64_MAX);
    cr_expect_eq(lost(LOSS_RESET).count, 0);
}

Test(core_loss, nothing_is_counted_or_written_before_the_format)
{
    test.format = FORMAT_LOSSES - 1;
    send(2);
    (void)receive();
    reset_to(GROUP_TO_LATEST);
    send(2);
    trim(core->next_position);
    cr_expect_eq(core->state.accounts.count, 0);
    cr_expect_eq(shard_state_consumption(&core->state, GROUP, TOPIC, 0)->settled, 0);
}

/* ---- random histories ------------------------------------------------------------------------ */

enum reader_kind { PLAIN, ORDERED, FILTERED, PULLS, READER_KINDS };

struct model {
    enum reader_kind kind;
    struct prng prng;
    uint32_t sent_count;
    bool is_owed[SENT_MAX];
    uint64_t pull_offset;
};

static void model_receive(struct model *model)
{
    struct record_entry got[RECEIVE_MESSAGES_MAX];
    uint32_t count = receive_with(
        (struct shard_receive){ .message_max = 1 + (uint32_t)prng_below(&model->prng, 4),
            .order = model->kind == ORDERED ? SHARD_ORDERED : 0,
            .filter = model->kind == FILTERED ? wanted : (struct filter){ 0 },
            .retry.attempt_max = 3 },
        got);

    for (uint32_t i = 0; i < count && prng_chance(&model->prng, 700); i++) {
        cr_assert_eq(
            harness_ack(&test.harness, GROUP.value, TOPIC.value, 0, got[i].offset, got[i].attempt),
            STATUS_OK);
        model->is_owed[got[i].offset] = false;
    }
}

/* The consumer finishes the messages of a pull and commits, or it crashes and starts again. */
static void model_pull(struct model *model)
{
    struct shard_pull op = classic_pull_op(TOPIC, model->pull_offset);

    op.message_max = 3;
    op.stores_start = true;
    enum status status = classic_pull_by(&test, &op);
    model->pull_offset = op.next_offset;
    if (status == STATUS_INVALID)
        return;
    if (prng_chance(&model->prng, 300)) {
        model->pull_offset = classic_position(&test, TOPIC);
        return;
    }
    for (size_t i = 1; i <= strlen(test.bodies); i++)
        model->is_owed[op.next_offset - i] = false;
    if (prng_chance(&model->prng, 600))
        (void)classic_commit(&test, TOPIC, op.next_offset);
}

static void model_step(struct model *model)
{
    static const char *const keys[] = { "a", "b", "c" };
    uint64_t lot = prng_below(&model->prng, 100);
    uint64_t position =
        core->state.trim + prng_below(&model->prng, core->next_position - core->state.trim + 1);

    for (uint64_t i = lot < 40 ? 1 + lot % 8 : 0; i > 0 && model->sent_count < SENT_MAX; i--) {
        bool is_wanted = prng_chance(&model->prng, 700);

        send_keyed(is_wanted ? "wanted" : "other", keys[prng_below(&model->prng, 3)]);
        model->is_owed[model->sent_count++] = is_wanted || model->kind != FILTERED;
    }
    if (lot >= 40 && lot < 80)
        (model->kind == PULLS ? model_pull : model_receive)(model);
    else if (lot >= 80 && lot < 92)
        classic_wait(&test, prng_below(&model->prng, RETENTION_MS / 2));
    else if (lot == 92)
        purge(test.harness.now_ms - prng_below(&model->prng, RETENTION_MS));
    else if (lot == 93)
        reset_to(GROUP_TO_LATEST);
    else if (lot == 94)
        fail_over();
    if (lot > 96)
        (void)unread_ms(position);
    if (lot > 94)
        trim(position);
}

Test(core_loss, random_histories_balance)
{
    for (uint64_t seed = 0; seed < 120; seed++) {
        static struct model model;
        uint64_t owed_count = 0, lost_count = 0, exact_count = 0;

        model = (struct model){ .kind = (enum reader_kind)(seed % READER_KINDS) };
        prng_init(&model.prng, seed);
        (model.kind == PULLS ? model_pull : model_receive)(&model);
        classic_wait(&test, 20000);
        for (int i = 0; i < 200; i++)
            model_step(&model);
        trim(core->next_position);
        for (uint32_t i = 0; i < model.sent_count; i++)
            owed_count += model.is_owed[i];
        for (unsigned cause = 0; cause < LOSS_CAUSES; cause++) {
            const struct loss_count count = lost((enum loss_cause)cause);

            lost_count += count.count;
            exact_count += count.is_bound ? 0 : count.count;
        }
        cr_assert_geq(lost_count + dead_count(), owed_count, "seed %lu", seed);
        cr_assert_leq(exact_count + dead_count(), owed_count, "seed %lu", seed);
        cr_assert(model.kind != PLAIN || exact_count == lost_count, "seed %lu", seed);
        cr_assert_leq(lost_count, (model.kind == PULLS ? 2 : 1) * (uint64_t)model.sent_count);
        tear_down();
        set_up();
    }
}
