/* See slice.h. */
#include "compute/shard/core/state/slice.h"

#include "base/assert.h"
#include "compute/shard/core/state/custody_state.h"
#include "compute/shard/core/state/shard_state.h"

#define FRAME_BYTES 40u /* all of a slice but its items and stale deliveries, at most */

#define IS_ITEM     1u
#define HAS_CLIENT  2u
#define HAS_LANE    4u
#define HAS_CUSTODY 8u
#define HAS_WAITING 2u
#define HAS_ATTEMPT 4u

size_t slice_bytes(const struct consumption *group, uint32_t item_max)
{
    return FRAME_BYTES + (size_t)item_max * SLICE_ITEM_BYTES +
           (size_t)order_stale_count(group) * CUSTODY_STALE_BYTES;
}

/* ---- writing --------------------------------------------------------------------------------- */

/* The base values for the next delivery's deltas. */
struct before {
    uint64_t offset, visible_at_ms;
};

static void delivery_encode(struct writer *out, const struct unacked *entry, struct before *before)
{
    uint8_t custody = custody_state_byte(entry);
    uint64_t step_ms = entry->by_time.key - before->visible_at_ms;

    writer_u8(
        out, (uint8_t)(IS_ITEM | (entry->client != 0 ? HAS_CLIENT : 0) |
                       (entry->lane != NULL ? HAS_LANE : 0) | (custody != 0 ? HAS_CUSTODY : 0)));
    writer_varint(out, entry->offset - before->offset);
    writer_varint(out, entry->attempt);
    writer_varint(out, (step_ms << 1) ^ (0 - (step_ms >> 63)));
    if (entry->client != 0) {
        writer_u64_le(out, entry->client);
        writer_varint(out, entry->renew_until_ms);
        writer_u64_le(out, entry->receive);
    }
    if (entry->lane != NULL)
        writer_u64_le(out, entry->lane->key);
    if (custody != 0)
        writer_u8(out, custody);
    *before = (struct before){ entry->offset, entry->by_time.key };
}

/* A lane that has neither field is known from its deliveries. */
static void lane_encode(struct writer *out, const struct order_lane *lane)
{
    if (lane->waiting_count == 0 && lane->attempt_id == 0)
        return;
    writer_u8(out, (uint8_t)(IS_ITEM | (lane->waiting_count > 0 ? HAS_WAITING : 0) |
                             (lane->attempt_id != 0 ? HAS_ATTEMPT : 0)));
    writer_u64_le(out, lane->key);
    if (lane->waiting_count > 0) {
        writer_varint(out, lane->waiting_count);
        writer_varint(out, lane->from);
        writer_varint(out, lane->last - lane->from);
    }
    if (lane->attempt_id != 0) {
        writer_u64_le(out, lane->attempt_id);
        writer_u8(out, (uint8_t)lane->given_count);
    }
}

static struct consumption_slice next_kind(enum consumption_slice_kind kind)
{
    return (struct consumption_slice){
        .kind = kind == CONSUMPTION_DELIVERIES ? CONSUMPTION_LANES : CONSUMPTION_NO_SLICE
    };
}

void slice_encode(struct writer *out, const struct consumption *group, uint32_t item_max,
    struct consumption_slice *cursor)
{
    static const struct sorted_table no_lanes = { 0 };
    bool is_lanes = cursor->kind == CONSUMPTION_LANES;
    const struct sorted_table *table = !is_lanes              ? &group->deliveries
                                       : group->order != NULL ? &group->order->lanes
                                                              : &no_lanes;
    uint32_t at = sorted_table_seek(table, cursor->from);
    struct before before = { .offset = cursor->from };
    const struct sorted_slot *slot;

    ASSERT(cursor->kind != CONSUMPTION_NO_SLICE);
    ASSERT(item_max > 0);
    writer_u8(out, (uint8_t)cursor->kind);
    writer_varint(out, cursor->from);
    for (; (slot = sorted_table_next(table, &at)) != NULL && item_max > 0; item_max--) {
        if (is_lanes)
            lane_encode(out, (const struct order_lane *)slot->item);
        else
            delivery_encode(out, (const struct unacked *)slot->item, &before);
    }
    writer_u8(out, 0);
    writer_u8(out, slot != NULL);
    if (slot != NULL) {
        cursor->from = slot->key;
        writer_varint(out, cursor->from);
        return;
    }
    *cursor = next_kind(cursor->kind);
    if (!is_lanes)
        return;
    writer_u8(out, group->order != NULL);
    custody_state_stale_encode(out, group);
}

/* ---- loading --------------------------------------------------------------------------------- */

static enum status holder_decode(
    struct reader *in, struct consumption *group, struct unacked *entry, uint8_t flags)
{
    uint64_t client, renew_until_ms, receive, key;
    uint8_t custody;

    if ((flags & HAS_CLIENT) != 0) {
        TRY(reader_u64_le(in, &client));
        TRY(reader_varint(in, &renew_until_ms));
        TRY(reader_u64_le(in, &receive));
        consumption_set_client(group, entry, client, renew_until_ms, receive);
    }
    if ((flags & HAS_LANE) != 0) {
        TRY(reader_u64_le(in, &key));
        if (group->waiting.count > 0 || order_attach(group, key, entry) != STATUS_OK)
            return STATUS_INVALID;
    }
    if ((flags & HAS_CUSTODY) == 0)
        return STATUS_OK;
    TRY(reader_u8(in, &custody));
    return custody_state_restore(group, entry, custody);
}

static enum status delivery_decode(
    struct reader *in, struct consumption *group, uint8_t flags, struct before *before)
{
    uint64_t step, attempt, step_ms;

    TRY(reader_varint(in, &step));
    TRY(reader_varint(in, &attempt));
    TRY(reader_varint(in, &step_ms));
    if (flags > (IS_ITEM | HAS_CLIENT | HAS_LANE | HAS_CUSTODY) || attempt == 0 ||
        attempt > UINT32_MAX || step >= group->next - u64_min(group->next, before->offset))
        return STATUS_INVALID;
    before->offset += step;
    before->visible_at_ms += (step_ms >> 1) ^ (0 - (step_ms & 1));
    struct unacked *entry =
        consumption_add(group, before->offset, (uint32_t)attempt, before->visible_at_ms);
    return entry == NULL ? STATUS_INVALID : holder_decode(in, group, entry, flags);
}

static enum status lane_decode(
    struct reader *in, struct consumption *group, uint8_t flags, uint64_t *key)
{
    struct order_stored stored = { 0 };

    TRY(reader_u64_le(in, &stored.key));
    if ((flags & HAS_WAITING) != 0) {
        TRY(reader_varint(in, &stored.waiting_count));
        TRY(reader_varint(in, &stored.from));
        TRY(reader_varint(in, &stored.span));
    }
    if ((flags & HAS_ATTEMPT) != 0) {
        TRY(reader_u64_le(in, &stored.attempt_id));
        TRY(reader_u8(in, &stored.given_count));
    }
    if (flags > (IS_ITEM | HAS_WAITING | HAS_ATTEMPT) || stored.key < *key ||
        group->waiting.count > 0)
        return STATUS_INVALID;
    *key = stored.key;
    return order_restore(group, &stored);
}

static enum status end_decode(struct reader *in, struct consumption *group)
{
    uint8_t is_ordered;

    TRY(reader_u8(in, &is_ordered));
    if (is_ordered > 1 || (is_ordered == 1 ? group->waiting.count > 0 : group->order != NULL))
        return STATUS_INVALID;
    if (is_ordered == 1)
        (void)order_make(group);
    return custody_state_stale_decode(in, group);
}

enum status slice_decode(struct reader *in, struct consumption *group)
{
    struct consumption_slice *missing = &group->missing;
    struct before before = { 0 };
    uint8_t kind, flags, has_more;
    uint64_t end;

    TRY(reader_u8(in, &kind));
    TRY(reader_varint(in, &before.offset));
    if (kind == CONSUMPTION_NO_SLICE || kind != missing->kind || before.offset != missing->from)
        return STATUS_INVALID;
    for (uint32_t count = 0;; count++) {
        TRY(reader_u8(in, &flags));
        if (flags == 0)
            break;
        if (count == SLICE_ITEMS_MAX)
            return STATUS_INVALID;
        TRY(kind == CONSUMPTION_LANES ? lane_decode(in, group, flags, &before.offset)
                                      : delivery_decode(in, group, flags, &before));
    }
    TRY(reader_u8(in, &has_more));
    if (has_more == 0) {
        *missing = next_kind(missing->kind);
        return kind == CONSUMPTION_LANES ? end_decode(in, group) : STATUS_OK;
    }
    TRY(reader_varint(in, &end));
    if (has_more > 1 || end <= before.offset)
        return STATUS_INVALID;
    missing->from = end;
    return STATUS_OK;
}

void slice_give_up(struct consumption *group)
{
    group->missing = (struct consumption_slice){ .kind = CONSUMPTION_NO_SLICE };
    consumption_reset(group, u64_min(group->next, group->queue->min_offset));
}
