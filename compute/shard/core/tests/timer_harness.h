/* Timers on a shard_harness, for the tests that include it once. A message's id and body are its
 * value. */
#pragma once

#include <criterion/criterion.h>

#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/timers/core_due.h"
#include "compute/shard/core/tests/shard_harness.h"
#include "compute/shard/core/state/timers/timer_fold.h"

#define TOPIC    7u
#define QUEUE    3u
#define HOUR_MS  UINT64_C(3600000)
#define DAY_MS   (24 * HOUR_MS)
#define START_MS HARNESS_START_MS

static struct harness harness;
static const uint32_t format = FORMAT_TYPES;

static inline void begin_with(struct shard_limits limits)
{
    harness_init(&harness, &limits);
    harness.core.format = &format;
}

static inline void begin(void)
{
    begin_with((struct shard_limits){ .cache_bytes_max = 1 });
}

static inline void end(void)
{
    harness_deinit(&harness);
}

static inline void set_time(uint64_t now_ms)
{
    harness.now_ms = now_ms;
    shard_core_time(&harness.core, now_ms);
}

static inline void take_over(void)
{
    harness_flush(&harness);
    harness_take_over(&harness);
    harness.core.format = &format;
    set_time(harness.now_ms);
}

/* What its handle would have. */
static inline struct shard_recall send_at(uint64_t value, uint64_t due_ms)
{
    struct record_message message = { .topic = { TOPIC },
        .message_id = bytes_make(&value, sizeof(value)),
        .body = bytes_make(&value, sizeof(value)),
        .message_type = META_TOPIC_DELAY,
        .delivery_time_ms = due_ms };
    struct shard_send op = {
        .topic = { TOPIC }, .queue = QUEUE, .messages = &message, .message_count = 1
    };

    cr_assert_eq(core_send(&harness.core, &op), STATUS_OK);
    return (struct shard_recall){
        .topic = { TOPIC }, .timer = op.offsets[0], .due_ms = due_ms, .key = sent_ids_key(&message)
    };
}

static inline enum status recall(struct shard_recall op)
{
    return core_timer_recall(&harness.core, &op);
}

/* False: there was nothing to do. */
static inline bool step(enum status (*work)(struct shard_core *core, struct timer_want *want))
{
    struct timer_want want;
    enum status status = work(&harness.core, &want);

    if (status == STATUS_AGAIN)
        harness_load(&harness, want.position);
    return status != STATUS_NOT_FOUND;
}

static inline void work_at(uint64_t now_ms)
{
    set_time(now_ms);
    while (step(core_timer_carry) || step(core_due_step))
        continue;
    harness_flush(&harness);
}

static inline uint64_t due_count(void)
{
    const struct shard_queue *queue =
        shard_state_queue(&harness.core.state, (struct topic_id){ TOPIC }, QUEUE);

    return queue == NULL ? 0 : queue->next_offset;
}

static inline void checkpoint(void)
{
    while (!core_dispatch_checkpoint_step(&harness.core))
        continue;
    harness_flush(&harness);
    harness.checkpoint = 1 + harness.core.checkpoint_begin;
}
