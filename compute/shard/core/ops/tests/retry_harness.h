/* The fixture of core/retry: one shard of FORMAT_TENANTS, and one group of one topic. */
#pragma once

#include <criterion/criterion.h>

#include "compute/shard/core/admin/core_group.h"
#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/ops/core_gate.h"
#include "compute/shard/core/receive/core_ack.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC     ((struct topic_id){ 5 })
#define GROUP     ((struct group_id){ 9 })
#define PUSH      77u /* a client's number; a simple consumer has 0 */
#define HIDDEN_MS 60000u
#define HOUR_MS   3600000u

static struct harness h;
static uint32_t format;
static struct shard_receive wish; /* what every receive of a test asks for */

/* The last answer. */
static struct {
    uint32_t count;
    struct record_receipt at[RECEIVE_MESSAGES_MAX];
} got;

static inline void begin_with(struct shard_limits limits)
{
    harness_init(&h, &limits);
    format = FORMAT_TENANTS;
    h.core.format = &format;
    wish = (struct shard_receive){ .group = GROUP,
        .topic = TOPIC,
        .client = PUSH,
        .message_max = RECEIVE_MESSAGES_MAX,
        .invisible_ms = HIDDEN_MS };
}

static inline void end(void)
{
    harness_deinit(&h);
}

static inline struct consumption *position(uint32_t queue)
{
    return shard_state_consumption(&h.core.state, GROUP, TOPIC, queue);
}

static inline void pass(uint64_t ms)
{
    shard_core_time(&h.core, h.now_ms += ms);
}

/* `key` is its message group, and `tag` one letter. Returns its offset. */
static inline uint64_t send_to(uint32_t queue, uint32_t key, char tag)
{
    const struct record_message message = { .has_message_group = true,
        .message_group = bytes_make(&key, sizeof(key)),
        .has_tag = true,
        .tag = bytes_make(&tag, 1) };
    struct shard_send op = {
        .topic = TOPIC, .queue = queue, .messages = &message, .message_count = 1
    };

    pass(0);
    if (core_send(&h.core, &op) != STATUS_OK)
        cr_assert_fail("a send was refused");
    if (h.core.pending_bytes > KIB(16))
        harness_flush(&h);
    return op.first_offset;
}

/* Each of these has a message group of its own. */
static inline void send_many(uint32_t count, char tag)
{
    for (uint32_t i = 0; i < count; i++)
        (void)send_to(0, (uint32_t)h.send_count++, tag);
}

/* Sets the filter of the next receives to one tag. */
static inline void subscribe(const char *tag)
{
    static struct bytes tags[1];

    tags[0] = bytes_from_text(tag);
    wish.filter = (struct filter){ .tags = tags, .tag_count = 1 };
}

static inline uint32_t receive(void)
{
    struct shard_receive op = wish;
    struct receive_work work;
    enum status status = harness_receive(&h, &work, &op);

    if (status != STATUS_OK && status != STATUS_NOT_FOUND && status != STATUS_OVERLOAD)
        cr_assert_fail("%s", status_text(status));
    got.count = status == STATUS_OK ? op.message_count : 0;
    for (uint32_t i = 0; i < got.count; i++)
        got.at[i] = (struct record_receipt){ op.group, op.topic, op.messages[i].queue,
            op.messages[i].offset, op.messages[i].attempt };
    core_receive_deinit(&work);
    return got.count;
}

static inline void give_back(struct record_receipt at, uint64_t ms)
{
    struct shard_invisible op = { .group = at.group,
        .topic = at.topic,
        .queue = at.queue,
        .offset = at.offset,
        .attempt = at.attempt,
        .invisible_ms = ms };

    if (core_ack_invisible(&h.core, &op) != STATUS_OK)
        cr_assert_fail("offset %llu was not given back", (unsigned long long)at.offset);
}

static inline void acknowledge(struct record_receipt at)
{
    if (harness_ack(&h, at.group.value, at.topic.value, at.queue, at.offset, at.attempt) !=
        STATUS_OK)
        cr_assert_fail("offset %llu was not acknowledged", (unsigned long long)at.offset);
}

/* Receives until nothing comes, and returns how many came. Each is retried after `retry_ms`, or is
 * held if that is 0. */
static inline uint32_t receive_all(uint64_t retry_ms)
{
    uint32_t count = 0;

    for (; receive() > 0; count += got.count) {
        for (uint32_t i = 0; retry_ms != 0 && i < got.count; i++)
            give_back(got.at[i], retry_ms);
    }
    return count;
}

/* Returns true when the checkpoint is complete. */
static inline bool checkpoint_step(void)
{
    bool is_whole = core_dispatch_checkpoint_step(&h.core);

    if (is_whole)
        h.checkpoint = 1 + h.core.checkpoint_begin;
    harness_flush(&h);
    return is_whole;
}

static inline void take_over(void)
{
    harness_flush(&h);
    uint64_t hash = shard_state_hash(&h.core.state);
    harness_take_over(&h);
    h.core.format = &format;
    pass(0);
    cr_assert_eq(shard_state_hash(&h.core.state), hash);
}
