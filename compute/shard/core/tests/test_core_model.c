/* Goal: over any mix of sends, resends, receives, acknowledgements, renewals, expiries, trims and
 * checkpoints a group gets each message, never one twice within its invisible time, never an
 * acknowledged one, with attempts that grow by one and equal bytes, and after the last attempt it
 * is a dead letter, once; and folding the log again, from its start or from any complete
 * checkpoint, gives the owner's state. Method: random steps against a plain reference. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "base/tests/sweep.h"
#include "base/text.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/receive/core_ack.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC        7
#define QUEUES       3
#define GROUPS       2
#define MESSAGES_MAX 4096
#define STEPS        3000
#define INVISIBLE_MS 500
#define ATTEMPT_MAX  4 /* of group 1 */

struct reference_message {
    bool is_a;         /* tag */
    uint64_t position; /* of its block */
    uint32_t attempt[GROUPS];
    uint64_t visible_at_ms[GROUPS];
    bool is_done[GROUPS];
    bool is_dead; /* of group 1 */
};

struct model {
    struct harness harness;
    struct prng prng;
    uint32_t count[QUEUES];
    struct reference_message messages[QUEUES][MESSAGES_MAX];
    uint32_t next[GROUPS][QUEUES];
    uint64_t checkpoints[256]; /* where complete ones begin */
    uint32_t checkpoint_count;
    uint32_t last_queue, resent, dead;
    uint64_t leap_ms; /* all clocks are ahead by it */
    uint32_t received, redelivered, acked, expired, trimmed, set_back;
};

/* Group 1 takes tag "a" only. */
static bool is_for(uint32_t group, const struct reference_message *message)
{
    return group == 0 || message->is_a;
}

static bool is_gone(const struct model *model, const struct reference_message *message)
{
    return message->position < model->harness.core.state.trim;
}

static void body_text(uint32_t queue, uint64_t offset, char *out, size_t size_bytes)
{
    (void)text_format(out, size_bytes, "body-%u-%llu", queue, (unsigned long long)offset);
}

static void step_send(struct model *model)
{
    uint32_t queue = (uint32_t)prng_below(&model->prng, QUEUES);
    bool is_a = prng_chance(&model->prng, 500);
    char body[64];

    if (model->count[queue] == MESSAGES_MAX)
        return;
    body_text(queue, model->count[queue], body, sizeof(body));
    uint64_t offset = harness_send(&model->harness, TOPIC, queue, body, is_a ? "a" : "b");
    cr_assert_eq(offset, model->count[queue]);
    model->messages[queue][offset] = (struct reference_message){ .is_a = is_a,
        .position = shard_core_position(&model->harness.core) };
    model->count[queue]++;
    model->last_queue = queue;
}

/* A producer that did not hear the answer: the last message again, with its id. */
static void step_resend(struct model *model)
{
    struct harness *harness = &model->harness;
    uint32_t queue = (uint32_t)prng_below(&model->prng, QUEUES);
    uint64_t next = 0;
    const struct shard_queue *there =
        shard_state_queue(&harness->core.state, (struct topic_id){ TOPIC }, queue);

    if (model->count[queue] == 0 || model->last_queue != queue)
        return;
    next = there->next_offset;
    const struct reference_message *last = &model->messages[queue][model->count[queue] - 1];
    char body[64];
    body_text(queue, model->count[queue] - 1, body, sizeof(body));
    harness->send_count--; /* the same id */
    uint64_t offset = harness_send(harness, TOPIC, queue, body, last->is_a ? "a" : "b");
    cr_assert_eq(offset, model->count[queue] - 1);
    cr_assert_eq(there->next_offset, next);
    model->resent++;
}

static void check_delivery(
    struct model *model, uint32_t group, const struct record_message *message)
{
    struct reference_message *want = &model->messages[message->queue][message->offset];
    char body[64];

    cr_assert(message->queue < QUEUES);
    cr_assert_lt(message->offset, model->count[message->queue], "a phantom");
    body_text(message->queue, message->offset, body, sizeof(body));
    cr_assert(bytes_equal_text(message->body, body));
    cr_assert(is_for(group, want));
    cr_assert(!want->is_done[group], "acknowledged, and here again");
    cr_assert(!is_gone(model, want));
    cr_assert_eq(message->attempt, want->attempt[group] + 1);
    cr_assert(group == 0 || message->attempt <= ATTEMPT_MAX);
    if (want->attempt[group] > 0) {
        cr_assert(model->harness.now_ms >= want->visible_at_ms[group], "too early");
        model->redelivered++;
    } else {
        cr_assert(message->offset >= model->next[group][message->queue], "fresh ones are in order");
        model->next[group][message->queue] = (uint32_t)message->offset + 1;
    }
    want->attempt[group]++;
    want->visible_at_ms[group] = message->invisible_until_ms;
    model->received++;
}

static void check_nothing_left(struct model *model, uint32_t group)
{
    for (uint32_t queue = 0; queue < QUEUES; queue++) {
        for (uint32_t i = 0; i < model->count[queue]; i++) {
            const struct reference_message *message = &model->messages[queue][i];
            bool is_hidden = message->attempt[group] > 0 &&
                             message->visible_at_ms[group] > model->harness.now_ms;

            bool is_dead = group == 1 && message->attempt[group] == ATTEMPT_MAX;

            cr_assert(is_hidden || is_dead || message->is_done[group] || !is_for(group, message) ||
                          is_gone(model, message),
                "NOT_FOUND, but queue %u offset %u is there", queue, i);
        }
    }
}

static void step_receive(struct model *model)
{
    uint32_t group = (uint32_t)prng_below(&model->prng, GROUPS);
    struct bytes tag = BYTES_LITERAL("a");
    struct receive_work work;
    struct shard_receive op = { .group = { 1 + group },
        .topic = { TOPIC },
        .queue_count = QUEUES,
        .queue_step = 1,
        .message_max = 1 + (uint32_t)prng_below(&model->prng, RECEIVE_MESSAGES_MAX),
        .invisible_ms = prng_between(&model->prng, 1, INVISIBLE_MS),
        .retry = { .attempt_max = group == 0 ? 0 : ATTEMPT_MAX,
            .dead_queue = 3,
            .topic_name = BYTES_LITERAL("t") },
        .filter.tags = &tag,
        .filter.tag_count = group == 0 ? 0 : 1 };
    enum status status = harness_receive(&model->harness, &work, &op);

    if (status == STATUS_OK) {
        cr_assert(op.message_count >= 1 && op.message_count <= op.message_max);
        for (uint32_t i = 0; i < op.message_count; i++)
            check_delivery(model, group, &op.messages[i]);
    } else {
        cr_assert_eq(status, STATUS_NOT_FOUND);
        check_nothing_left(model, group);
    }
    core_receive_deinit(&work);
}

/* It may have become a dead letter. */
static void look_for_death(struct model *model, uint32_t group, uint32_t queue, uint32_t offset)
{
    struct reference_message *message = &model->messages[queue][offset];
    const struct consumption *found = shard_state_consumption(&model->harness.core.state,
        (struct group_id){ 1 + group }, (struct topic_id){ TOPIC }, queue);

    if (group == 1 && message->attempt[1] == ATTEMPT_MAX && !message->is_done[1] &&
        !is_gone(model, message) && found != NULL && consumption_find(found, offset) == NULL)
        message->is_dead = true;
}

static bool is_over(
    const struct model *model, uint32_t group, const struct reference_message *message)
{
    return message->is_done[group] || (group == 1 && message->is_dead) || is_gone(model, message);
}

/* A delivery that happened, now or long ago. */
static struct reference_message *draw(
    struct model *model, uint32_t group, uint32_t *queue, uint32_t *offset)
{
    *queue = (uint32_t)prng_below(&model->prng, QUEUES);
    if (model->count[*queue] == 0)
        return NULL;
    uint32_t back = (uint32_t)prng_below(&model->prng, u64_min(64, model->count[*queue]));
    *offset = model->count[*queue] - 1 - back;
    look_for_death(model, group, *queue, *offset);
    return model->messages[*queue][*offset].attempt[group] == 0 ? NULL
                                                                : &model->messages[*queue][*offset];
}

static void step_ack(struct model *model)
{
    uint32_t group = (uint32_t)prng_below(&model->prng, GROUPS), queue, offset;
    struct reference_message *message = draw(model, group, &queue, &offset);

    if (message == NULL)
        return;
    bool is_late = message->visible_at_ms[group] <= model->harness.now_ms;
    if (message->attempt[group] > 1 && !is_over(model, group, message))
        cr_assert_eq(harness_ack(&model->harness, 1 + group, TOPIC, queue, offset,
                         message->attempt[group] - 1),
            STATUS_EXPIRED, "an older delivery's receipt");
    enum status status =
        harness_ack(&model->harness, 1 + group, TOPIC, queue, offset, message->attempt[group]);
    if (is_over(model, group, message)) {
        cr_assert(status == STATUS_OK || status == STATUS_EXPIRED);
    } else {
        cr_assert_eq(status, is_late ? STATUS_EXPIRED : STATUS_OK,
            "%s queue %u offset %u attempt %u min %llu", status_name(status), queue, offset,
            message->attempt[group],
            (unsigned long long)shard_state_queue(
                &model->harness.core.state, (struct topic_id){ TOPIC }, queue)
                ->min_offset);
        message->is_done[group] = !is_late;
        model->acked += is_late ? 0 : 1;
        model->expired += is_late ? 1 : 0;
    }
    cr_assert_eq(harness_ack(&model->harness, 1 + group, TOPIC, queue, model->count[queue], 1),
        STATUS_NOT_FOUND);
}

static void step_invisible(struct model *model)
{
    uint32_t group = (uint32_t)prng_below(&model->prng, GROUPS), queue, offset;
    struct reference_message *message = draw(model, group, &queue, &offset);

    if (message == NULL || is_gone(model, message))
        return;
    bool is_live =
        !is_over(model, group, message) && message->visible_at_ms[group] > model->harness.now_ms;
    struct shard_invisible op = { .group = { 1 + group },
        .topic = { TOPIC },
        .queue = queue,
        .offset = offset,
        .attempt = message->attempt[group],
        .invisible_ms = prng_below(&model->prng, INVISIBLE_MS) };
    cr_assert_eq(
        core_ack_invisible(&model->harness.core, &op), is_live ? STATUS_OK : STATUS_EXPIRED);
    if (is_live)
        message->visible_at_ms[group] = op.invisible_until_ms;
}

static void step_checkpoint(struct model *model)
{
    struct harness *harness = &model->harness;

    if (core_dispatch_checkpoint_step(&harness->core)) {
        harness_flush(harness);
        harness->checkpoint = 1 + harness->core.checkpoint_begin;
        cr_assert(model->checkpoint_count < ARRAY_COUNT(model->checkpoints));
        model->checkpoints[model->checkpoint_count++] = harness->core.checkpoint_begin;
    }
}

static void step_trim(struct model *model)
{
    struct harness *harness = &model->harness;

    if (model->checkpoint_count == 0 || !prng_chance(&model->prng, 100))
        return;
    uint64_t limit = model->checkpoints[model->checkpoint_count - 1];
    uint64_t position = harness->core.state.trim;
    position += prng_below(&model->prng, limit - position + 1) / 2;
    shard_core_trim(&harness->core, position);
    model->trimmed++;
}

/* All clocks are set wrong together, for a while; then a person sets cluster time back. */
static void step_leap(struct model *model)
{
    struct harness *harness = &model->harness;

    model->last_queue = QUEUES; /* a resend that spans it may be a message of its own */
    if (model->leap_ms == 0) {
        model->leap_ms = prng_between(&model->prng, SHARD_AHEAD_MS + 1000, 10 * SHARD_AHEAD_MS);
        harness->now_ms += model->leap_ms;
        shard_core_time(&harness->core, harness->now_ms);
        return;
    }
    harness->now_ms -= model->leap_ms;
    shard_core_time(&harness->core, harness->now_ms);
    cr_assert(core_dispatch_set_back(&harness->core));
    cr_assert_eq(harness->core.now_ms, harness->now_ms);
    for (uint32_t queue = 0; queue < QUEUES; queue++) {
        for (uint32_t i = 0; i < GROUPS * model->count[queue]; i++) {
            uint64_t *visible_at_ms = &model->messages[queue][i / GROUPS].visible_at_ms[i % GROUPS];

            *visible_at_ms -= u64_min(*visible_at_ms, model->leap_ms);
        }
    }
    model->leap_ms = 0;
    model->set_back++;
}

/* Each message that group 1 failed on to the end, and that its state let go, is one dead letter. */
static void check_dead(struct model *model)
{
    const struct shard_state *state = &model->harness.core.state;
    const struct shard_queue *dead =
        shard_state_queue(state, topic_dead((struct group_id){ 2 }), 3);
    uint64_t want = 0;

    for (uint32_t queue = 0; queue < QUEUES; queue++) {
        for (uint32_t i = 0; i < model->count[queue]; i++) {
            look_for_death(model, 1, queue, i);
            want += model->messages[queue][i].is_dead;
        }
    }
    if (model->trimmed == 0)
        cr_assert_eq(dead == NULL ? 0 : dead->next_offset, want);
    model->dead = (uint32_t)want;
}

static void check_replays(struct model *model)
{
    struct harness *harness = &model->harness;

    check_dead(model);
    harness_flush(harness);
    uint64_t want = shard_state_hash(&harness->core.state);
    cr_assert_eq(harness_replay(harness, 0, false), want, "from the start");
    for (uint32_t i = 0; i < model->checkpoint_count; i++)
        cr_assert_eq(harness_replay(harness, model->checkpoints[i], true), want, "from %u", i);
}

/* Every message that is left, and that a group has not done, is still to come to it. */
static void check_pending(
    const struct model *model, const struct shard_state *state, uint64_t first, uint64_t end)
{
    for (uint32_t i = 0; i < GROUPS * QUEUES; i++) {
        uint32_t group = i % GROUPS, queue = i / GROUPS;
        const struct consumption *consumption = shard_state_consumption(
            state, (struct group_id){ group + 1 }, (struct topic_id){ TOPIC }, queue);
        const struct shard_queue *in = shard_state_queue(state, (struct topic_id){ TOPIC }, queue);

        for (uint32_t k = 0; k < model->count[queue]; k++) {
            const struct reference_message *message = &model->messages[queue][k];

            if (is_gone(model, message) || (message->position >= first && message->position < end))
                continue;
            cr_assert_gt(in->next_offset, k, "offsets never fall");
            if (consumption != NULL && is_for(group, message) && !message->is_done[group] &&
                !(group == 1 && message->is_dead))
                cr_assert(k >= consumption->next || consumption_find(consumption, k) != NULL,
                    "group %u, queue %u, message %u in %llu without [%llu, %llu)", group, queue, k,
                    (unsigned long long)message->position, (unsigned long long)first,
                    (unsigned long long)end);
        }
    }
}

/* Blocks of the log are lost, and given up: the rest is folded all the same, and nobody misses a
 * message that is there. */
static void check_gap(struct model *model, uint64_t from, bool from_checkpoint)
{
    struct harness *harness = &model->harness;
    uint64_t first = prng_between(&model->prng, from, harness->block_count - 1);
    uint64_t end = first + prng_below(&model->prng, 6);
    struct shard_state state;

    shard_state_init(&state, &harness->mem, from_checkpoint);
    for (uint64_t i = from; i < harness->block_count; i++) {
        const struct harness_block *block = &harness->blocks[i];

        if (i >= first && i < end && !state.is_loading) {
            state.has_gap = true;
            continue;
        }
        cr_assert_eq(shard_state_fold(
                         &state, bytes_make(block->raw, block->raw_bytes), block->record_count, i),
            STATUS_OK, "block %llu without [%llu, %llu)", (unsigned long long)i,
            (unsigned long long)first, (unsigned long long)end);
    }
    cr_assert(!state.is_loading);
    check_pending(model, &state, first, end);
    shard_state_deinit(&state);
}

static void check_gaps(struct model *model)
{
    for (uint32_t i = 0; i < 20; i++)
        check_gap(model, 0, false);
    for (uint32_t i = 0; i < model->checkpoint_count; i++)
        check_gap(model, model->checkpoints[i], true);
}

static uint32_t run(uint64_t seed, uint64_t cache_bytes)
{
    struct shard_limits limits = { .cache_bytes_max = cache_bytes,
        .unacked_max = 5000,
        .checkpoint_part_bytes = seed % 2 == 0 ? 600 : 0 };
    static const uint32_t format = 3;
    static struct model model; /* large; one run at a time */

    model = (struct model){ 0 };
    harness_init(&model.harness, &limits);
    model.harness.core.format = &format;
    prng_init(&model.prng, seed);
    for (uint32_t i = 0; i < STEPS; i++) {
        uint64_t draw_step = prng_below(&model.prng, 100);

        model.harness.now_ms += prng_below(&model.prng, 20);
        shard_core_time(&model.harness.core, model.harness.now_ms);
        if (prng_chance(&model.prng, 4))
            step_leap(&model);
        if (draw_step < 36)
            step_send(&model);
        else if (draw_step < 40)
            step_resend(&model);
        else if (draw_step < 60)
            step_receive(&model);
        else if (draw_step < 80)
            step_ack(&model);
        else if (draw_step < 90)
            step_invisible(&model);
        else if (draw_step < 94)
            harness_flush(&model.harness);
        else if (draw_step < 98)
            step_checkpoint(&model);
        else
            step_trim(&model);
        if (i % 500 == 499)
            check_replays(&model);
    }
    check_replays(&model);
    check_gaps(&model);
    cr_expect_gt(model.received, 100);
    cr_expect_gt(model.redelivered, 10);
    cr_expect_gt(model.acked, 10);
    cr_expect_gt(model.set_back, 0);
    cr_expect_gt(model.expired, 1);
    cr_expect_gt(model.checkpoint_count, 2);
    cr_expect_gt(model.trimmed, 0);
    cr_expect_gt(model.resent, 10);
    if (cache_bytes < 100000)
        cr_expect_gt(model.harness.load_count, 10);
    harness_deinit(&model.harness);
    return model.dead;
}

Test(core_model, random_steps_from_memory)
{
    uint32_t dead = 0;

    for (uint64_t seed = 1; seed <= sweep_count(20); seed++)
        dead += run(seed, 64u << 20);
    cr_expect_gt(dead, sweep_count(20));
}

Test(core_model, random_steps_with_a_cache_of_a_few_blocks)
{
    for (uint64_t seed = 100; seed < 100 + sweep_count(21); seed++)
        (void)run(seed, 24u << 10);
}
