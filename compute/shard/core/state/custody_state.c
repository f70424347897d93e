/* See custody_state.h. */
#include "compute/shard/core/state/custody_state.h"

#include <stdlib.h>

#define TRIALS_SHIFT 4u

/* ---- the fold -------------------------------------------------------------------------------- */

static void fold_delivery(
    struct consumption *group, struct unacked *entry, const struct record_consume *record)
{
    consumption_move(group, entry, entry->attempt, record->visible_at_ms);
    consumption_set_custody(group, entry, record->custody);
    if (record->custody == CUSTODY_ALONE && entry->trial_count < CUSTODY_TRIALS_MAX)
        entry->trial_count++;
}

static void fold_stale(struct unacked *stale, const struct record_consume *record)
{
    if (record->custody == CUSTODY_FINISHED) {
        order_stale_end(stale);
    } else if (record->custody == CUSTODY_RETURNED) {
        stale->client = stale->renew_until_ms = stale->receive = 0;
        order_stale_move(stale, record->visible_at_ms);
    }
}

void custody_state_fold(struct consumption *group, const struct record_consume *record)
{
    for (uint32_t i = 0; i < record->count; i++) {
        const struct record_entry *named = &record->entries[i];
        struct unacked *entry = consumption_find(group, named->offset);
        struct unacked *stale = order_stale_find(group->order, named->offset, named->attempt);

        if (stale != NULL)
            fold_stale(stale, record);
        else if (entry != NULL && entry->attempt == named->attempt &&
                 record->custody != CUSTODY_FINISHED)
            fold_delivery(group, entry, record);
    }
}

void custody_state_renew(struct consumption *group, const struct record_consume *record)
{
    for (uint32_t i = 0; i < record->count; i++) {
        struct unacked *stale =
            order_stale_find(group->order, record->entries[i].offset, record->entries[i].attempt);

        if (stale == NULL)
            continue;
        stale->receive = 0;
        order_stale_move(stale, record->visible_at_ms);
    }
}

struct kept {
    uint64_t key;
    struct unacked entry;
};

/* A consumer works through a batch in order, so it has finished when its last message has. Returns
 * NULL if nobody holds anything of the lane. */
static const struct unacked *last_held(const struct order_lane *lane, uint64_t now_ms)
{
    if (lane->stale != NULL)
        return lane->stale->by_time.key > now_ms ? lane->stale : NULL;
    for (uint32_t i = lane->out_count; i-- > 0;) {
        const struct unacked *entry = lane->out[i];

        if (entry->by_time.key > now_ms && entry->custody != CUSTODY_SUSPECT &&
            entry->custody != CUSTODY_FAILED && !entry->is_suspended)
            return entry;
    }
    return NULL;
}

static int kept_compare(const void *left, const void *right)
{
    uint64_t a = ((const struct kept *)left)->entry.offset;
    uint64_t b = ((const struct kept *)right)->entry.offset;

    return (a > b) - (a < b);
}

/* A large position may have more lanes than can stay busy. It keeps those with a client first,
 * since most of the others only wait for a retry. */
static uint32_t keep_held(const struct order *order, uint64_t now_ms, struct kept *kept)
{
    const struct order_lane *lane;
    uint32_t count = 0;

    for (uint32_t pass = 0; pass < 2; pass++) {
        for (uint32_t at = 0;
            count < CONSUMPTION_UNACKED_MAX && (lane = order_next(order, &at)) != NULL;) {
            const struct unacked *held =
                heap_contains(&lane->by_time) ? last_held(lane, now_ms) : NULL;

            if (held != NULL && (held->client != 0) == (pass == 0))
                kept[count++] = (struct kept){ lane->key, *held };
        }
    }
    return count;
}

void custody_state_reset(struct consumption *group, uint64_t offset, uint64_t now_ms)
{
    struct order *order = group->order;
    struct kept *kept = NULL;
    uint32_t count = 0;

    if (order != NULL && order->busy.count > 0 && !consumption_is_partial(group)) {
        kept = (struct kept *)mem_alloc(
            order->mem, u64_min(order->busy.count, CONSUMPTION_UNACKED_MAX) * sizeof(*kept));
        count = keep_held(order, now_ms, kept);
    }
    consumption_reset(group, offset);
    if (kept == NULL)
        return;
    qsort(kept, count, sizeof(*kept), kept_compare);
    for (uint32_t i = 0; i < count; i++) /* it fails only if a corrupt log has an offset twice */
        (void)order_stale_add(order, kept[i].key, &kept[i].entry);
    mem_free(order->mem, kept);
}

/* ---- checkpoints ----------------------------------------------------------------------------- */

uint8_t custody_state_byte(const struct unacked *entry)
{
    return (uint8_t)(entry->custody | entry->trial_count << TRIALS_SHIFT);
}

static uint32_t count_with_custody(const struct consumption *group)
{
    const struct unacked *entry;
    uint32_t count = 0;

    for (uint32_t at = 0; group->has_custody && (entry = consumption_next(group, &at)) != NULL;)
        count += custody_state_byte(entry) != 0;
    return count;
}

bool custody_state_is_empty(const struct consumption *group)
{
    return group->is_large || (order_stale_count(group) == 0 && count_with_custody(group) == 0);
}

size_t custody_state_bytes(const struct consumption *group)
{
    if (group->is_large)
        return 0;
    return (size_t)count_with_custody(group) * CUSTODY_ENTRY_BYTES +
           (size_t)order_stale_count(group) * CUSTODY_STALE_BYTES;
}

void custody_state_encode(struct writer *out, const struct consumption *group)
{
    const struct unacked *entry;

    writer_varint(out, count_with_custody(group));
    for (uint32_t at = 0, step = 0; (entry = consumption_next(group, &at)) != NULL; step++) {
        if (custody_state_byte(entry) == 0)
            continue;
        writer_varint(out, step);
        writer_u8(out, custody_state_byte(entry));
        step = 0;
    }
    custody_state_stale_encode(out, group);
}

void custody_state_stale_encode(struct writer *out, const struct consumption *group)
{
    writer_varint(out, order_stale_count(group));
    for (uint32_t i = 0; i < order_stale_count(group); i++) {
        const struct unacked *entry = order_stale_at(group, i);

        writer_u64_le(out, entry->lane->key);
        writer_varint(out, entry->offset);
        writer_varint(out, entry->attempt);
        writer_varint(out, entry->by_time.key);
        writer_u64_le(out, entry->client);
        if (entry->client == 0)
            continue;
        writer_varint(out, entry->renew_until_ms);
        writer_u64_le(out, entry->receive);
    }
}

enum status custody_state_restore(struct consumption *group, struct unacked *entry, uint8_t byte)
{
    uint8_t custody = byte & ((1u << TRIALS_SHIFT) - 1), trial_count = byte >> TRIALS_SHIFT;

    if (byte == 0 || custody_state_byte(entry) != 0 || custody >= CUSTODY_FINISHED ||
        trial_count > CUSTODY_TRIALS_MAX)
        return STATUS_INVALID;
    entry->trial_count = trial_count;
    consumption_set_custody(group, entry, custody);
    return STATUS_OK;
}

static enum status deliveries_decode(struct reader *in, struct consumption *group)
{
    uint32_t at = 0;
    uint64_t count;

    TRY(reader_varint(in, &count));
    struct unacked *entry = consumption_next(group, &at);
    for (uint64_t i = 0; i < count; i++) {
        uint64_t step;
        uint8_t byte;

        TRY(reader_varint(in, &step));
        TRY(reader_u8(in, &byte));
        for (; step > 0 && entry != NULL; step--)
            entry = consumption_next(group, &at);
        TRY(entry == NULL ? STATUS_INVALID : custody_state_restore(group, entry, byte));
    }
    return STATUS_OK;
}

static enum status stale_decode(struct reader *in, struct order *order)
{
    struct unacked entry = { 0 };
    uint64_t key, attempt;

    TRY(reader_u64_le(in, &key));
    TRY(reader_varint(in, &entry.offset));
    TRY(reader_varint(in, &attempt));
    TRY(reader_varint(in, &entry.by_time.key));
    TRY(reader_u64_le(in, &entry.client));
    if (entry.client != 0) {
        TRY(reader_varint(in, &entry.renew_until_ms));
        TRY(reader_u64_le(in, &entry.receive));
    }
    entry.attempt = (uint32_t)attempt;
    if (order == NULL || attempt == 0 || attempt > UINT32_MAX ||
        !order_stale_add(order, key, &entry))
        return STATUS_INVALID;
    return STATUS_OK;
}

enum status custody_state_stale_decode(struct reader *in, struct consumption *group)
{
    uint64_t count;

    TRY(reader_varint(in, &count));
    for (uint64_t i = 0; i < count; i++)
        TRY(stale_decode(in, group->order));
    return STATUS_OK;
}

enum status custody_state_decode(struct reader *in, struct consumption *group)
{
    TRY(deliveries_decode(in, group));
    TRY(custody_state_stale_decode(in, group));
    return custody_state_is_empty(group) ? STATUS_INVALID : STATUS_OK;
}
