/* The fixture of the tests in core/mirror: one shard, and a runner that copies into its queue 0. */
#pragma once

#include "compute/shard/core/classic/tests/classic_harness.h"
#include "net/proto/mirror.h"

#define NEW MIRROR_NO_OFFSET

static struct classic test; /* tests are processes of their own */
static struct shard_core *const core = &test.harness.core;
static struct mirror_append head;   /* of the next append, but for its offsets */
static struct record_message model; /* of its messages, but for their bodies */
static struct mirror_cursor cursor; /* of the last answer */
static alignas(uint64_t) uint8_t request[ASK_APPEND_BYTES_MAX];

static inline void mirror_begin(void)
{
    (void)classic_begin(&test);
    test.format = FORMAT_MIRROR;
    head = (struct mirror_append){
        .lane = { TOPIC, 11, 0, 0 }, .runner = { 1, "one" }, .last_time_ms = 5, .last_digest = 6
    };
    model = (struct record_message){ .message_id = BYTES_LITERAL("one id for all"),
        .message_type = META_TOPIC_NORMAL };
}

static inline void mirror_end(void)
{
    classic_end(&test);
}

static inline enum status mirror_ask(uint16_t verb, struct bytes bytes)
{
    struct bytes answer;
    enum status status = harness_ask(&test.harness, verb, bytes, &answer);

    memset(&cursor, 0, sizeof(cursor));
    memcpy(&cursor, answer.base, u64_min(answer.size_bytes, sizeof(cursor)));
    return status;
}

static inline struct writer append_begin(uint64_t expected, uint64_t first)
{
    struct writer out = writer_make(request, sizeof(request));

    head.expected = expected;
    head.first = first;
    writer_copy(&out, &head, sizeof(head));
    return out;
}

/* One message for each letter of `bodies`. */
static inline enum status append(uint64_t expected, uint64_t first, const char *bodies)
{
    struct writer out = append_begin(expected, first);

    for (; *bodies != 0; bodies++) {
        model.body = bytes_make(bodies, 1);
        record_message_encode(&out, &model);
    }
    return mirror_ask(ASK_MIRROR_APPEND, writer_slice(&out));
}

static inline struct mirror_position position_ask(uint64_t source_offset, bool is_question)
{
    struct mirror_position position = { head.lane, GROUP, source_offset, is_question, 0, 0 };
    struct bytes answer;

    cr_assert_eq(harness_ask(&test.harness, ASK_MIRROR_POSITIONS,
                     bytes_make(&position, sizeof(position)), &answer),
        STATUS_OK);
    cr_assert_eq(answer.size_bytes, sizeof(position));
    memcpy(&position, answer.base, sizeof(position));
    return position;
}

#define EXPECT_POSITION(source_offset, wanted_outcome, wanted_offset)                              \
    do {                                                                                           \
        const struct mirror_position found = position_ask(source_offset, false);                   \
        cr_expect_eq(found.outcome, MIRROR_POSITION_##wanted_outcome);                             \
        cr_expect_eq(found.offset, wanted_offset);                                                 \
    } while (0)
