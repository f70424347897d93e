/* What the tests of core/custody share: a shard of FORMAT_CUSTODY, and consumers with numbers. */
#pragma once

#include "compute/shard/core/classic/tests/classic_harness.h"
#include "compute/shard/core/custody/core_renew.h"
#include "net/proto/custody.h"

#define PERIOD_MS 60000u
#define RENEW_MS  (10 * PERIOD_MS)
#define ORDERED   (SHARD_ORDERED | SHARD_ORDER_ONE_LANE)

static struct classic test;
static struct shard_core *const core = &test.harness.core;
static struct shard_receive wish; /* what every receive of a test asks for */

/* The last receive. */
static struct {
    enum status status;
    uint64_t given;
    struct record_entry entries[RECEIVE_MESSAGES_MAX];
} got;

static inline void custody_begin(void)
{
    (void)classic_begin(&test);
    test.format = FORMAT_CUSTODY;
    wish = (struct shard_receive){ .group = GROUP,
        .topic = TOPIC,
        .message_max = RECEIVE_MESSAGES_MAX,
        .invisible_ms = PERIOD_MS,
        .renew_ms_max = RENEW_MS,
        .retry = { .kind = META_RETRY_FIXED, .fixed_ms = 1000, .attempt_max = 2 } };
    classic_wait(&test, 0);
}

static inline void custody_end(void)
{
    classic_end(&test);
}

/* One message for each letter. A letter's case does not matter for its message group. */
static inline void send(const char *bodies)
{
    for (; *bodies != 0; bodies++) {
        const char body[] = { *bodies, 0 }, key[] = { (char)(*bodies | 0x20), 0 };
        struct record_message message = classic_message(&test, body);
        struct shard_send op = { .topic = TOPIC, .messages = &message, .message_count = 1 };

        message.has_message_group = message.has_tag = true;
        message.message_group = message.tag = bytes_from_text(key);
        cr_assert_eq(core_send(core, &op), STATUS_OK);
    }
    harness_flush(&test.harness);
}

/* Returns the letters of the messages. */
static inline const char *receive(uint64_t client)
{
    struct shard_receive op = wish;
    struct receive_work work;

    op.client = client;
    got.status = harness_receive(&test.harness, &work, &op);
    got.given = op.head.wait.position + 1;
    classic_note(&test, op.messages, got.status == STATUS_OK ? op.message_count : 0);
    for (uint32_t i = 0; test.bodies[i] != 0; i++)
        got.entries[i] = (struct record_entry){ op.messages[i].offset, op.messages[i].attempt };
    core_receive_deinit(&work);
    return test.bodies;
}

static inline void acknowledge(struct record_entry entry)
{
    cr_assert_eq(
        harness_ack(&test.harness, GROUP.value, TOPIC.value, 0, entry.offset, entry.attempt),
        STATUS_OK);
}

/* Time passes while a gateway hears this client. */
static inline void live(uint64_t client, uint64_t ms)
{
    for (; ms > 0; ms -= u64_min(ms, PERIOD_MS / CORE_RENEW_TICKS)) {
        classic_wait(&test, u64_min(ms, PERIOD_MS / CORE_RENEW_TICKS));
        core_renew_seen(
            core, &(struct shard_clients){ .ids = &client, .count = 1, .period_ms = PERIOD_MS });
    }
}

static inline void say_goodbye(uint64_t client)
{
    core_renew_gone(core, &(struct shard_clients){ .ids = &client, .count = 1 });
    classic_wait(&test, CORE_RENEW_GONE_MS);
}

static inline void fail_over(void)
{
    harness_flush(&test.harness);
    uint64_t hash = shard_state_hash(&core->state);
    cr_assert_eq(harness_replay(&test.harness, 0, false), hash);
    classic_fail_over(&test);
    cr_assert_eq(harness_replay(&test.harness, 0, false), shard_state_hash(&core->state));
}
