/* Goal: records that cannot follow what was folded are refused as corrupt, unknown ones as a
 * version; nothing is guessed. (That good ones give the owner's state is test_core_model.c.)
 * Method: a short good log, then one record by table. */
#include <criterion/criterion.h>

#include "compute/shard/core/state/shard_state.h"

#define TOPIC 7

static enum status apply(struct shard_state *state, const struct writer *out, uint64_t position)
{
    return shard_state_fold(state, writer_slice(out), 1, position);
}

static enum status message(
    struct shard_state *state, uint64_t offset, uint64_t time_ms, uint64_t position)
{
    uint8_t buffer[256];
    struct writer out = writer_make(buffer, sizeof(buffer));
    struct record_message record = {
        .topic = { TOPIC }, .offset = offset, .store_time_ms = time_ms
    };

    record_message_encode(&out, &record);
    return apply(state, &out, position);
}

static enum status consume(struct shard_state *state, enum record_type type, uint64_t next,
    uint64_t offset, uint32_t attempt)
{
    uint8_t buffer[256];
    struct writer out = writer_make(buffer, sizeof(buffer));
    struct record_consume record = { .group = { 3 },
        .topic = { TOPIC },
        .next = next,
        .visible_at_ms = 1000,
        .count = 1,
        .entries = { { offset, attempt } } };

    record_encode(&out, &(struct record){ .type = type, .time_ms = 10, .consume = record });
    return apply(state, &out, 1);
}

static enum status offset_record(struct shard_state *state, uint64_t offset)
{
    uint8_t buffer[256];
    struct writer out = writer_make(buffer, sizeof(buffer));
    struct record_offset record = { { 3 }, { TOPIC }, 0, offset, false };

    record_encode(&out, &(struct record){ .type = RECORD_OFFSET, .time_ms = 10, .offset = record });
    return apply(state, &out, 1);
}

static enum status trim(struct shard_state *state, uint64_t to, uint64_t position)
{
    uint8_t buffer[256];
    struct writer out = writer_make(buffer, sizeof(buffer));

    record_encode(
        &out, &(struct record){ .type = RECORD_TRIM, .time_ms = 10, .trim_position = to });
    return apply(state, &out, position);
}

/* BEGIN, or an END of one part. */
static enum status checkpoint(struct shard_state *state, uint8_t kind, uint64_t id, uint64_t to)
{
    uint8_t buffer[256];
    struct writer out = writer_make(buffer, sizeof(buffer));
    struct record_checkpoint record = { .kind = kind, .id = id, .trim = to, .part_count = 1 };

    record_encode(&out, &(struct record){ .type = RECORD_CHECKPOINT, .checkpoint = record });
    return apply(state, &out, 5);
}

/* Offsets 0..4 in block 0; the group got 0, 2 and 3, and 2 is done. */
static void good(struct shard_state *state, struct mem *mem)
{
    shard_state_init(state, mem, false);
    for (uint64_t i = 0; i < 5; i++)
        cr_assert_eq(message(state, i, 5, 0), STATUS_OK);
    cr_assert_eq(offset_record(state, 0), STATUS_OK);
    cr_assert_eq(consume(state, RECORD_DELIVERY, 1, 0, 1), STATUS_OK);
    cr_assert_eq(consume(state, RECORD_DELIVERY, 3, 2, 1), STATUS_OK);
    cr_assert_eq(consume(state, RECORD_DELIVERY, 4, 3, 1), STATUS_OK);
    cr_assert_eq(consume(state, RECORD_ACK, 0, 2, 1), STATUS_OK);
}

Test(fold, what_cannot_follow_is_corrupt)
{
    struct mem mem;
    struct shard_state state;

    mem_init(&mem, 0);
    for (uint32_t i = 0; i < 18; i++) {
        enum status status = STATUS_OK;

        good(&state, &mem);
        switch (i) {
        case 0: /* a hole */
            status = message(&state, 6, 6, 1);
            break;
        case 1: /* the same offset again */
            status = message(&state, 4, 6, 1);
            break;
        case 2: /* time falls */
            status = message(&state, 5, 4, 1);
            break;
        case 3: /* position falls */
            cr_assert_eq(message(&state, 5, 6, 9), STATUS_OK);
            status = message(&state, 6, 6, 8);
            break;
        case 4: /* next falls */
            status = consume(&state, RECORD_DELIVERY, 3, 0, 2);
            break;
        case 5: /* delivered beyond next */
            status = consume(&state, RECORD_DELIVERY, 4, 4, 1);
            break;
        case 6: /* what is done is delivered */
            status = consume(&state, RECORD_DELIVERY, 4, 2, 2);
            break;
        case 7: /* the group begins before where it is */
            status = offset_record(&state, 1);
            break;
        case 8: { /* a record of a later version */
            uint8_t bytes[] = { 1, 0, 0, 0, RECORD_TRIM, 9, 0, 0, 0 };
            status = shard_state_fold(&state, bytes_make(bytes, sizeof(bytes)), 1, 5);
            break;
        }
        case 9: /* what does not exist yet is trimmed */
            status = trim(&state, 6, 5);
            break;
        case 10:
            status = trim(&state, UINT64_MAX, 5);
            break;
        case 11: /* more than there is was delivered */
            status = consume(&state, RECORD_DELIVERY, 6, 3, 2);
            break;
        case 12: /* a group begins behind what there is */
            status = offset_record(&state, 6);
            break;
        case 13: /* a checkpoint without a name */
            status = checkpoint(&state, RECORD_CHECKPOINT_BEGIN, 0, 0);
            break;
        case 14: /* one that trims what is to come */
            status = checkpoint(&state, RECORD_CHECKPOINT_BEGIN, 1, 6);
            break;
        case 15: /* one that lacks a part */
            cr_assert_eq(checkpoint(&state, RECORD_CHECKPOINT_BEGIN, 1, 0), STATUS_OK);
            status = checkpoint(&state, RECORD_CHECKPOINT_END, 1, 0);
            break;
        case 16: /* offsets at their end */
            shard_state_queue(&state, (struct topic_id){ TOPIC }, 0)->next_offset =
                QUEUE_OFFSET_MAX;
            status = message(&state, QUEUE_OFFSET_MAX, 6, 1);
            break;
        case 17: { /* a group with the number of the queue itself */
            struct record_offset record = { { 0 }, { TOPIC }, 0, 0, false };
            uint8_t buffer[64];
            struct writer out = writer_make(buffer, sizeof(buffer));

            record_encode(
                &out, &(struct record){ .type = RECORD_OFFSET, .time_ms = 10, .offset = record });
            status = apply(&state, &out, 1);
            break;
        }
        }
        cr_expect_eq(status, i == 8 ? STATUS_VERSION : STATUS_CORRUPT, "case %u", i);
        shard_state_deinit(&state);
    }
    mem_deinit(&mem);
}

Test(fold, repeated_acks_and_stale_changes_are_nothing)
{
    struct mem mem;
    struct shard_state state;

    mem_init(&mem, 0);
    good(&state, &mem);
    struct consumption *group =
        shard_state_consumption(&state, (struct group_id){ 3 }, (struct topic_id){ TOPIC }, 0);
    cr_assert_neq(group, NULL);
    cr_expect_eq(consumption_committed(group), 0);
    cr_expect_eq(group->unacked_count, 2);
    cr_expect_eq(consume(&state, RECORD_ACK, 0, 2, 1), STATUS_OK);
    cr_expect_eq(consume(&state, RECORD_INVISIBLE, 0, 2, 1), STATUS_OK);
    consumption_move(group, consumption_find(group, 3), 1, 7777);
    cr_expect_eq(consume(&state, RECORD_INVISIBLE, 0, 3, 9), STATUS_OK);
    cr_expect_eq(consumption_find(group, 3)->attempt, 1);
    cr_expect_eq(consumption_find(group, 3)->by_time.key, 7777, "another delivery's");
    cr_expect_eq(consume(&state, RECORD_INVISIBLE, 0, 3, 1), STATUS_OK);
    cr_expect_eq(consumption_find(group, 3)->by_time.key, 1000);
    cr_expect_eq(group->unacked_count, 2);
    cr_expect_eq(consume(&state, RECORD_ACK, 0, 0, 1), STATUS_OK);
    cr_expect_eq(consumption_committed(group), 3);
    shard_state_deinit(&state);
    mem_deinit(&mem);
}

Test(fold, a_block_is_whole_or_corrupt)
{
    uint8_t buffer[256];
    struct writer out = writer_make(buffer, sizeof(buffer));
    struct mem mem;
    struct shard_state state;

    mem_init(&mem, 0);
    record_encode(&out, &(struct record){ .type = RECORD_TRIM, .time_ms = 1, .trim_position = 2 });
    for (uint32_t count = 0; count < 3; count++) {
        shard_state_init(&state, &mem, false);
        cr_expect_eq(shard_state_fold(&state, writer_slice(&out), count, 5),
            count == 1 ? STATUS_OK : STATUS_CORRUPT);
        shard_state_deinit(&state);
    }
    for (size_t cut = 1; cut < out.used_bytes; cut++) {
        shard_state_init(&state, &mem, false);
        cr_expect_eq(shard_state_fold(&state, bytes_make(buffer, cut), 1, 5), STATUS_CORRUPT);
        shard_state_deinit(&state);
    }
    mem_deinit(&mem);
}
