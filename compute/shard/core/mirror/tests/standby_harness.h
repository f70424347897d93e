/* A source shard and a target shard, and the steps of a mirror between them, for the tests that
 * include it once. A message's id and body are its value. */
#pragma once

#include <criterion/criterion.h>

#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/mirror/core_dormant.h"
#include "compute/shard/core/timers/core_due.h"
#include "compute/shard/core/state/timers/timer_fold.h"
#include "compute/shard/core/tests/shard_harness.h"
#include "net/proto/mirror.h"
#include "net/proto/mirror_read.h"
#include "net/proto/mirror_timers.h"

#define TOPIC    ((struct topic_id){ 7 })
#define QUEUE    3u
#define HOUR_MS  UINT64_C(3600000)
#define DAY_MS   (24 * HOUR_MS)
#define START_MS (20000 * DAY_MS)

static struct harness source, target;
static const uint32_t format = FORMAT_MIRROR;
static bool is_switched;
static uint8_t request_bytes[BLOCK_RAW_BYTES_MAX];

static inline void set_time(uint64_t now_ms)
{
    source.now_ms = target.now_ms = now_ms;
    shard_core_time(&source.core, now_ms);
    shard_core_time(&target.core, now_ms);
}

/* The caches keep no block, so each step has to load what it needs. */
static inline void begin(void)
{
    harness_init(&source, &(struct shard_limits){ .cache_bytes_max = 1 });
    harness_init(&target, &(struct shard_limits){ .cache_bytes_max = 1 });
    source.core.format = target.core.format = &format;
    set_time(START_MS);
}

static inline void end(void)
{
    harness_flush(&target);
    if (target.block_count > 0)
        cr_expect_eq(harness_replay(&target, 0, false), shard_state_hash(&target.core.state));
    harness_deinit(&source);
    harness_deinit(&target);
}

static inline void take_over(struct harness *shard, bool has_checkpoint)
{
    while (has_checkpoint && !core_dispatch_checkpoint_step(&shard->core))
        continue;
    harness_flush(shard);
    if (has_checkpoint)
        shard->checkpoint = 1 + shard->core.checkpoint_begin;
    uint64_t hash = shard_state_hash(&shard->core.state);
    harness_take_over(shard);
    cr_assert_eq(shard_state_hash(&shard->core.state), hash);
    shard->core.format = &format;
    shard_core_time(&shard->core, shard->now_ms);
}

/* Returns what the message's recall handle would have. */
static inline struct shard_recall send_at(struct harness *shard, uint64_t value, uint64_t due_ms)
{
    const struct record_message message = { .topic = TOPIC,
        .message_id = bytes_make(&value, sizeof(value)),
        .body = bytes_make(&value, sizeof(value)),
        .message_type = META_TOPIC_DELAY,
        .delivery_time_ms = due_ms };
    struct shard_send op = {
        .topic = TOPIC, .queue = QUEUE, .messages = &message, .message_count = 1
    };

    cr_assert_eq(core_dispatch_send(&shard->core, &op), STATUS_OK);
    return (struct shard_recall){
        .topic = TOPIC, .timer = op.offsets[0], .due_ms = due_ms, .key = sent_ids_key(&message)
    };
}

static inline bool tell_switched(UNUSED struct topic_id topic, UNUSED void *context)
{
    return is_switched;
}

/* Does all that an owner does for its timers. */
static inline void work(struct harness *shard)
{
    struct timer_want want;

    core_dormant_wake(&shard->core, tell_switched, NULL);
    for (;;) {
        enum status status = core_timer_carry(&shard->core, &want);

        if (status == STATUS_NOT_FOUND)
            status = core_due_step(&shard->core, &want);
        if (status == STATUS_NOT_FOUND)
            break;
        if (status == STATUS_AGAIN) {
            harness_flush(shard);
            harness_load(shard, want.position);
        }
    }
    harness_flush(shard);
}

static inline uint64_t queue_end(const struct harness *shard)
{
    const struct shard_queue *queue = shard_state_queue(&shard->core.state, TOPIC, QUEUE);

    return queue == NULL ? 0 : queue->next_offset;
}

static inline uint64_t waiting(const struct harness *shard)
{
    return timer_fold_waiting(&shard->core.state);
}

/* `blobs` then has the messages of the slice. */
static inline struct mirror_slice read_one(
    struct harness *shard, struct mirror_wish wish, struct reader *blobs)
{
    struct mirror_slice slice;

    cr_assert_eq(harness_ask(shard, ASK_MIRROR_READ, bytes_make(&wish, sizeof(wish)), &blobs->rest),
        STATUS_OK);
    cr_assert_eq(reader_copy(blobs, &slice, sizeof(slice)), STATUS_OK);
    return slice;
}

static inline struct record_message message_next(struct reader *blobs)
{
    struct record_message message;
    struct bytes body;

    cr_assert_eq(reader_blob(blobs, BLOCK_RAW_BYTES_MAX, &body), STATUS_OK);
    cr_assert_eq(record_message_peek(body, &message), STATUS_OK);
    return message;
}

/* Copies up to `count` messages from the lane's cursor on. */
static inline void copy_messages(uint32_t count)
{
    struct mirror_append head = { .lane = { TOPIC, 1, QUEUE, 0 }, .expected = MIRROR_NO_OFFSET };
    struct writer out = writer_make(request_bytes, sizeof(request_bytes));
    struct mirror_cursor cursor;
    struct reader in;

    cr_assert_eq(harness_ask(&target, ASK_MIRROR_CURSORS, BYTES_NONE, &in.rest), STATUS_OK);
    if (reader_copy(&in, &cursor, sizeof(cursor)) == STATUS_OK)
        head.first = head.expected = cursor.next;
    const struct mirror_slice slice = read_one(
        &source, (struct mirror_wish){ TOPIC, head.first, QUEUE, count, 1u << 20, 0 }, &in);
    cr_assert_eq(slice.status, STATUS_OK);
    writer_copy(&out, &head, sizeof(head));
    for (uint64_t i = 0; i < slice.message_count; i++) {
        const struct record_message message = message_next(&in);

        record_message_encode(&out, &message);
        head.last_time_ms = message.store_time_ms;
    }
    memcpy(out.base, &head, sizeof(head));
    cr_assert_eq(harness_ask(&target, ASK_MIRROR_APPEND, writer_slice(&out), &in.rest), STATUS_OK);
}

/* Makes the request for the target from the source's next events, as a mirror that has just started
 * would. It is valid until the next call with the same `space`. */
static inline struct bytes read_timers(struct writer space, bool *has_more)
{
    struct mirror_timer_wish wish = { .topic = TOPIC, .recalls_from = MIRROR_TIMERS_NONE };
    struct mirror_timer_cursor cursor;
    struct mirror_timer_span span;
    struct reader in;

    harness_flush(&source);
    cr_assert_eq(harness_ask(&target, ASK_MIRROR_TIMER_CURSORS, BYTES_NONE, &in.rest), STATUS_OK);
    if (reader_copy(&in, &cursor, sizeof(cursor)) == STATUS_OK) {
        wish.from = cursor.position;
        wish.recalls_from = cursor.has_timers != 0 ? cursor.position : MIRROR_TIMERS_NONE;
    }
    cr_assert_eq(harness_ask(&source, ASK_MIRROR_TIMERS, bytes_make(&wish, sizeof(wish)), &in.rest),
        STATUS_OK);
    cr_assert_eq(reader_copy(&in, &span, sizeof(span)), STATUS_OK);
    *has_more = span.has_more != 0;
    struct reader events = in;
    struct mirror_timer first = { 0 };
    if (reader_copy(&events, &first, sizeof(first)) == STATUS_OK &&
        first.kind == MIRROR_TIMER_LOST) {
        span.begin = span.end = 0;
        *has_more = true;
    }
    span.topic_count = 1;
    wish.is_switched = is_switched;
    writer_copy(&space, &span, sizeof(span));
    writer_copy(&space, &wish, sizeof(wish));
    writer_bytes(&space, in.rest);
    cr_assert(!space.failed);
    return writer_slice(&space);
}

static inline enum status give_timers(struct bytes request)
{
    struct bytes answer;

    return harness_ask(&target, ASK_MIRROR_TIMERS_COPY, request, &answer);
}

static inline void copy_timers(void)
{
    for (bool has_more = true; has_more;)
        cr_assert_eq(
            give_timers(read_timers(writer_make(request_bytes, sizeof(request_bytes)), &has_more)),
            STATUS_OK);
}

/* Counts how often each value below `value_end` is in the target's queue. */
static inline void count_values(uint8_t *counts, uint64_t value_end)
{
    struct reader in;

    memset(counts, 0, value_end);
    for (uint64_t offset = 0; offset < queue_end(&target);) {
        const struct mirror_slice slice =
            read_one(&target, (struct mirror_wish){ TOPIC, offset, QUEUE, 9999, 1u << 20, 0 }, &in);

        cr_assert_gt(slice.message_count, 0);
        for (uint64_t i = 0; i < slice.message_count; i++, offset++) {
            uint64_t value;

            memcpy(&value, message_next(&in).body.base, sizeof(value));
            cr_assert_lt(value, value_end);
            counts[value]++;
        }
    }
}
