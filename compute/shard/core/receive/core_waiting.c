/* See core_waiting.h. A WAIT record and its DELIVERY are always in one block: a crash between them
 * would skip a message, or use up an attempt. */
#include "compute/shard/core/receive/core_waiting.h"

#include "compute/shard/core/ops/core_gate.h"
#include "compute/shard/core/order/core_order.h"
#include "compute/shard/core/state/aside.h"

#define RECORDS_BYTES (3 * (uint64_t)RECORD_SMALL_BYTES_MAX)

static void write_wait(struct shard_core *core, const struct consumption *group,
    enum record_wait_kind kind, struct offset_word word)
{
    const struct shard_queue *queue = group->queue;

    if (word.bits != 0)
        (void)shard_core_write(core, &(struct record){ .type = RECORD_WAIT,
                                         .wait = { group->group, queue->topic, queue->queue, kind,
                                             word.number, word.bits } });
}

void core_waiting_write(struct shard_core *core, struct receive_work *work,
    struct receive_plan *plan, struct consumption *group, struct offset_word left)
{
    struct aside_cursor *seen =
        work->own == NULL ? NULL : aside_cursor(consumption_aside(group), work->own);

    if (seen != NULL && offset_set_next(&group->waiting, seen->offset) == OFFSET_SET_NONE)
        seen->offset = plan->delivery.consume.next;
    shard_core_batch(core, RECORDS_BYTES);
    core_plan_write(core, work, plan, group, CONSUMPTION_FRESH);
    if (!BUG(core, other_filters_ignored))
        write_wait(core, group, RECORD_WAIT_BEGIN, left);
    group->is_draining = false;
    work->has_left = true;
}

void core_waiting_tidy(struct consumption *group)
{
    if (group->aside->items != NULL || group->waiting.count > 0)
        return;
    aside_destroy(group->aside);
    group->aside = NULL;
}

/* ---- messages that were never delivered ------------------------------------------------------ */

/* One word of consumption.waiting, while it is examined. */
struct word_walk {
    struct receive_plan plan;
    struct message_cursor cursor;
    struct offset_word taken, skipped;
};

/* END: the receive stops here for now. */
static enum status examine(struct shard_core *core, struct receive_work *work,
    struct consumption *group, struct word_walk *walk, uint64_t offset)
{
    struct aside_cursor *seen = aside_cursor(group->aside, work->own);
    enum look look = LOOK_SKIP; /* if it is gone */

    if (!core_plan_may_take(work) || work->scan_left == 0 ||
        walk->plan.delivery.consume.count >= core_gate_space(core, group))
        return STATUS_END;
    enum status status = core_find(core, group->queue, offset, &walk->cursor);
    if (status != STATUS_NOT_FOUND)
        seen->position = walk->cursor.position;
    if (status == STATUS_AGAIN) {
        core_plan_miss(core, work, group->queue, group, offset, walk->cursor.position);
        return STATUS_END;
    }
    if (status == STATUS_OK && core_find_offset(&walk->cursor) == offset)
        TRY(core_plan_look(work, &walk->cursor, &look));
    else
        walk->cursor.block = NULL; /* the message under it has not been examined */
    if (look == LOOK_STOP)
        return STATUS_END;
    work->scan_left--;
    seen->offset = offset + 1;
    if (look == LOOK_SKIP)
        walk->skipped.bits |= offset_set_bit(offset);
    if (look == LOOK_TAKE) {
        walk->taken.bits |= offset_set_bit(offset);
        core_plan_take(work, &walk->plan, &walk->cursor, 1);
    }
    return STATUS_OK;
}

/* From `offset` to the end of its word. */
static enum status take_word(
    struct shard_core *core, struct receive_work *work, struct consumption *group, uint64_t offset)
{
    uint64_t word = offset_set_word(offset);
    uint64_t bits = offset_set_bits(&group->waiting, word) & ~(offset_set_bit(offset) - 1);
    enum status status = STATUS_OK;
    struct word_walk walk; /* not zeroed: the plan is large */

    core_plan_init(&walk.plan, work, group->queue, group);
    walk.plan.delivery.consume.visible_at_ms = core_plan_visible_ms(core, work->op, 1);
    walk.cursor = core_find_from(group->queue, offset);
    walk.cursor.position =
        u64_max(walk.cursor.position, aside_cursor(group->aside, work->own)->position);
    walk.taken = walk.skipped = (struct offset_word){ word, 0 };
    for (; bits != 0 && status == STATUS_OK; bits &= bits - 1)
        status = examine(core, work, group, &walk, offset_set_lowest(word, bits));
    if (walk.taken.bits != 0)
        shard_core_batch(core, RECORDS_BYTES);
    write_wait(core, group, RECORD_WAIT_SKIP, walk.skipped);
    write_wait(core, group, RECORD_WAIT_TAKE, walk.taken);
    core_plan_write(core, work, &walk.plan, group, CONSUMPTION_FRESH);
    return status;
}

enum status core_waiting_take(
    struct shard_core *core, struct receive_work *work, struct consumption *group)
{
    enum status status = STATUS_OK;
    uint64_t offset;

    if (work->own == NULL)
        return STATUS_OK;
    const struct aside_cursor *seen = aside_cursor(consumption_aside(group), work->own);
    while (status == STATUS_OK &&
           (offset = offset_set_next(&group->waiting, seen->offset)) != OFFSET_SET_NONE) {
        status = take_word(core, work, group, offset);
        work->has_left = true;
    }
    return status == STATUS_END ? STATUS_OK : status;
}

/* ---- deliveries and lanes that are set aside ------------------------------------------------- */

/* An item whose block cannot be read is put back, so that it does not hide those behind it. END:
 * the item is as it was. */
static enum status take_item(struct shard_core *core, struct receive_work *work,
    struct consumption *group, const struct aside_item *item)
{
    bool is_lane = item->lane != NULL;
    uint64_t key = is_lane ? item->lane->key : item->entry->offset;
    enum status before = work->failure;

    work->failure = STATUS_OK;
    enum status status = is_lane ? core_order_take_lane(core, work, group, item->lane)
                                 : core_plan_take_due(core, work, group, &item->entry, 1);
    struct order_lane *lane = is_lane ? order_find(group->order, key) : NULL;
    struct unacked *entry = is_lane ? NULL : consumption_find(group, key);
    if (work->failure != STATUS_OK || status != STATUS_OK) {
        if (lane != NULL)
            order_put_back(lane);
        if (entry != NULL)
            consumption_put_back(group, entry);
        return status;
    }
    work->failure = before;
    const struct aside_item *next = aside_next(group->aside, aside_cursor(group->aside, work->own));
    bool is_same = next != NULL && (is_lane ? next->lane == lane : next->entry == entry) &&
                   (lane != NULL || entry != NULL);
    return is_same ? STATUS_END : STATUS_OK;
}

enum status core_waiting_take_aside(
    struct shard_core *core, struct receive_work *work, struct consumption *group)
{
    enum status status = STATUS_OK;
    const struct aside_item *item;

    while (status == STATUS_OK && work->own != NULL && core_plan_may_take(work) &&
           (item = aside_next(group->aside, aside_cursor(group->aside, work->own))) != NULL) {
        if (work->scan_left == 0)
            break;
        work->scan_left--;
        work->has_left = true;
        status = take_item(core, work, group, item);
    }
    return status == STATUS_END ? STATUS_OK : status;
}
