/* What the tests of core/classic share: one shard of the last format, and one group that consumes
 * one topic by both protocols. */
#pragma once

#include <criterion/criterion.h>

#include "compute/shard/core/admin/core_group.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/timers/core_due.h"
#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC ((struct topic_id){ 7 })
#define GROUP ((struct group_id){ 3 })

struct classic {
    struct harness harness;
    uint32_t format;
    uint32_t serial;
    char bodies[128];                    /* the first byte of each message of the last answer */
    struct record_classic first_classic; /* of its first message */
};

static inline struct shard_core *classic_begin(struct classic *test)
{
    *test = (struct classic){ .format = FORMAT_CLASSIC };
    harness_init(&test->harness, &(struct shard_limits){ 0 });
    test->harness.core.format = &test->format;
    return &test->harness.core;
}

/* A replay of the log has to give the owner's state. */
static inline void classic_end(struct classic *test)
{
    harness_flush(&test->harness);
    cr_expect_eq(
        harness_replay(&test->harness, 0, false), shard_state_hash(&test->harness.core.state));
    harness_deinit(&test->harness);
}

static inline void classic_wait(struct classic *test, uint64_t ms)
{
    struct shard_core *core = &test->harness.core;
    struct timer_want want;
    enum status status;

    test->harness.now_ms += ms;
    shard_core_time(core, test->harness.now_ms);
    core_use_on_time(core);
    while ((status = core_due_step(core, &want)) != STATUS_NOT_FOUND) {
        if (status == STATUS_AGAIN)
            harness_load(&test->harness, want.position);
    }
    harness_flush(&test->harness);
}

/* The next owner starts from a checkpoint, with an empty cache. */
static inline void classic_fail_over(struct classic *test)
{
    struct shard_core *core = &test->harness.core;

    while (!core_dispatch_checkpoint_step(core))
        continue;
    harness_flush(&test->harness);
    test->harness.checkpoint = 1 + core->checkpoint_begin;
    harness_take_over(&test->harness);
    core->format = &test->format;
    classic_wait(test, 0);
}

/* One message for each letter of `bodies`, to queue 0 of the topic. */
static inline void classic_fill(struct classic *test, const char *bodies)
{
    for (; *bodies != 0; bodies++)
        (void)harness_send(&test->harness, TOPIC.value, 0, (const char[]){ *bodies, 0 }, NULL);
}

static inline struct record_message classic_message(struct classic *test, const char *body)
{
    return (struct record_message){ .message_id = bytes_from_text("one id for all"),
        .client = 5,
        .message_type = META_TOPIC_NORMAL,
        .body = bytes_from_text(body),
        .classic.serial = ++test->serial };
}

static inline void classic_note(
    struct classic *test, const struct record_message *messages, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        test->bodies[i] = (char)messages[i].body.base[0];
    test->bodies[count] = 0;
    if (count > 0)
        test->first_classic = messages[0].classic;
}

static inline struct shard_pull classic_pull_op(struct topic_id topic, uint64_t offset)
{
    return (struct shard_pull){ .topic = topic,
        .offset = offset,
        .message_max = RECEIVE_MESSAGES_MAX,
        .mode = SHARD_PULL_SHARED,
        .group = GROUP };
}

static inline enum status classic_pull_by(struct classic *test, struct shard_pull *op)
{
    struct pull_work work;
    enum status status;

    core_read_pull_init(&work, op, &test->harness.mem);
    while ((status = core_read_pull(&test->harness.core, &work)) == STATUS_AGAIN) {
        if (op->head.wait.load_position != SHARD_NO_POSITION)
            harness_load_for(&test->harness, &op->head.wait);
    }
    harness_flush(&test->harness);
    if (status == STATUS_OK)
        cr_assert_eq(core_read_pull_answer(&work), STATUS_OK);
    classic_note(test, op->messages, work.taken_count);
    op->next_offset = work.at;
    core_read_pull_deinit(&work);
    return status;
}

static inline const char *classic_pull(struct classic *test, struct topic_id topic, uint64_t offset)
{
    struct shard_pull op = classic_pull_op(topic, offset);
    enum status status = classic_pull_by(test, &op);

    cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND, "status %d", status);
    return test->bodies;
}

/* Returns whether the answer has to wait for a new record. */
static inline bool classic_commit(struct classic *test, struct topic_id topic, uint64_t offset)
{
    struct shard_offset_set op = {
        .group = GROUP, .topic = topic, .offset = offset, .is_commit = true
    };
    struct shard_core *core = &test->harness.core;

    shard_core_close(core);
    uint64_t next_position = core->next_position;
    cr_assert_eq(core_read_set(core, &op), STATUS_OK);
    return op.head.wait.position == next_position;
}

/* UINT64_MAX: the group has none in queue 0 of that topic. */
static inline uint64_t classic_position(struct classic *test, struct topic_id topic)
{
    const struct consumption *group =
        shard_state_consumption(&test->harness.core.state, GROUP, topic, 0);

    return group == NULL ? UINT64_MAX : consumption_committed(group);
}

static inline const char *classic_receive(struct classic *test)
{
    struct shard_receive op = {
        .group = GROUP, .topic = TOPIC, .message_max = RECEIVE_MESSAGES_MAX, .invisible_ms = 60000
    };
    struct receive_work work;
    enum status status = harness_receive(&test->harness, &work, &op);

    cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND, "status %d", status);
    classic_note(test, op.messages, status == STATUS_OK ? op.message_count : 0);
    core_receive_deinit(&work);
    return test->bodies;
}

/* Parks a poll of the group, which must find nothing now. */
static inline void classic_park(struct classic *test, struct shard_interest *poll)
{
    *poll = (struct shard_interest){ .group = GROUP, .topic = TOPIC };
    core_interest_add(&test->harness.core, poll);
    cr_assert_null(core_interest_take(&test->harness.core), "the poll would spin");
}
