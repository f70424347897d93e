/* Lanes in a sorted table; the free ones also in a list, the busy ones in a heap. What the fold and
 * a checkpoint bring is foreign: refused, never asserted. */
#include "compute/shard/core/state/order.h"

#include "base/assert.h"
#include "base/list.h"
#include "compute/shard/core/state/aside.h"
#include "compute/shard/core/state/shard_state.h"

#define CAPACITY_FIRST 4

/* ---- lanes ----------------------------------------------------------------------------------- */

struct order *order_make(struct consumption *group)
{
    struct mem *mem = group->by_time.mem;

    if (group->order != NULL)
        return group->order;
    group->order = (struct order *)mem_alloc(mem, sizeof(*group->order));
    *group->order = (struct order){ .group = group, .mem = mem, .sweep = 1 };
    heap_init(&group->order->busy, mem);
    heap_init(&group->order->by_from, mem);
    heap_init(&group->order->stale_by_time, mem);
    return group->order;
}

static void lane_free_out(struct order_lane *lane)
{
    if (lane->out != NULL)
        mem_free(lane->order->mem, lane->out - lane->out_skipped);
    lane->out = NULL;
    lane->tail_ms = lane->out_skipped = 0;
}

static void lane_free(struct order_lane *lane)
{
    struct mem *mem = lane->order->mem;

    lane_free_out(lane);
    mem_free(mem, lane->stale);
    mem_free(mem, lane->hints);
    mem_free(mem, lane);
}

void order_clear(struct order *order)
{
    struct order_lane *lane;

    heap_deinit(&order->busy);
    heap_deinit(&order->by_from);
    heap_deinit(&order->stale_by_time);
    for (uint32_t at = 0; (lane = order_next(order, &at)) != NULL;) {
        for (uint32_t k = 0; k < lane->out_count; k++)
            lane->out[k]->lane = NULL;
        lane_free(lane);
    }
    sorted_table_clear(&order->lanes, order->mem);
    sorted_table_clear(&order->attempts, order->mem);
    sorted_table_clear(&order->stale, order->mem);
    order->free_count = order->out_count = order->out_lane_count = 0;
    order->free = NULL;
    order->waiting_count = order->hint_count = order->laneless_from = 0;
    order->sweep_from = order->sweep_at = order->sweep_position = 0;
}

void order_destroy(struct order *order)
{
    order_clear(order);
    order->group->order = NULL;
    mem_free(order->mem, order);
}

struct order_lane *order_find(const struct order *order, uint64_t key)
{
    return order == NULL ? NULL : (struct order_lane *)sorted_table_find(&order->lanes, key);
}

static bool has_lane_space(const struct order *order)
{
    return order->lanes.count < consumption_max(order->group);
}

static struct order_lane *lane_create(struct order *order, uint64_t key)
{
    struct order_lane *lane = (struct order_lane *)mem_alloc(order->mem, sizeof(*lane));

    lane->key = key;
    lane->order = order;
    sorted_table_add(&order->lanes, order->mem, key, lane);
    return lane;
}

static void lane_set_attempt(struct order_lane *lane, uint64_t attempt_id, uint32_t given_count)
{
    if (lane->attempt_id != 0)
        sorted_table_remove(&lane->order->attempts, lane->order->mem, lane->attempt_id, lane);
    lane->attempt_id = attempt_id;
    lane->given_count = attempt_id == 0 ? 0 : given_count;
    if (attempt_id != 0)
        sorted_table_add(&lane->order->attempts, lane->order->mem, attempt_id, lane);
}

/* What waits begins at `from` now, and is about so much. */
static void lane_set_waiting(struct order_lane *lane, uint64_t from, uint64_t count)
{
    struct order *order = lane->order;

    order->waiting_count -= lane->waiting_count;
    lane->waiting_count = from > lane->last ? 0 : u64_min(u64_max(count, 1), lane->last - from + 1);
    order->waiting_count += lane->waiting_count;
    lane->from = lane->by_from.key = from;
    if (heap_contains(&lane->by_from))
        heap_remove(&order->by_from, &lane->by_from);
    if (lane->waiting_count > 0)
        heap_insert(&order->by_from, &lane->by_from);
    lane->hinted_to = u64_max(lane->hinted_to, from);
    while (lane->hint_count > 0 && order_hint_at(lane, 0)->offset < from) {
        lane->hint_first++;
        lane->hint_count--;
        order->hint_count--;
    }
    if (lane->hint_count > 0)
        return;
    mem_free(order->mem, lane->hints);
    lane->hints = NULL;
    lane->hint_first = lane->hint_capacity = 0;
}

static void lane_set_free(struct order_lane *lane, bool is_free)
{
    struct order *order = lane->order;

    if (is_free && lane->prev == NULL) {
        DL_APPEND(order->free, lane);
        order->free_count++;
    } else if (!is_free && lane->prev != NULL) {
        ASSERT(lane != order->free || lane->prev == lane || lane->next != NULL);
        DL_DELETE(order->free, lane);
        order->free_count--;
        lane->prev = lane->next = NULL;
    }
}

void order_set_aside(struct order_lane *lane)
{
    if (lane->aside != NULL)
        return;
    if (lane->out_count > 0)
        heap_remove(&lane->order->busy, &lane->by_time);
    lane_set_free(lane, false);
    lane->aside = aside_add(consumption_aside(lane->order->group), NULL, lane);
}

void order_put_back(struct order_lane *lane)
{
    if (lane->aside == NULL)
        return;
    aside_remove(lane->order->group->aside, lane->aside);
    lane->aside = NULL;
    if (lane->out_count > 0)
        heap_insert(&lane->order->busy, &lane->by_time);
    else
        lane_set_free(lane, true);
}

static void lane_set_time(struct order_lane *lane, uint64_t visible_at_ms)
{
    order_put_back(lane);
    if (heap_contains(&lane->by_time))
        heap_remove(&lane->order->busy, &lane->by_time);
    lane->by_time.key = visible_at_ms;
    heap_insert(&lane->order->busy, &lane->by_time);
}

/* The delivery that was the last to become visible is no longer so. */
static void lane_find_time(struct order_lane *lane)
{
    bool skips_tail = lane->out_count > ORDER_HEAD_COUNT && lane->tail_ms < lane->by_time.key;
    uint64_t latest_ms = skips_tail ? lane->tail_ms : 0;

    for (uint32_t i = skips_tail ? ORDER_HEAD_COUNT : lane->out_count; i-- > 0;) {
        if (lane->out[i]->by_time.key == lane->by_time.key)
            return;
        latest_ms = u64_max(latest_ms, lane->out[i]->by_time.key);
    }
    lane->tail_ms = u64_min(lane->tail_ms, latest_ms);
    lane_set_time(lane, latest_ms);
}

/* After a change it is free, or busy, or gone. */
static void lane_settle(struct order_lane *lane)
{
    struct order *order = lane->order;
    bool is_busy = lane->out_count > 0 || lane->stale != NULL;

    order_put_back(lane);
    lane_set_free(lane, !is_busy && lane->waiting_count > 0);
    if (is_busy || lane->waiting_count > 0)
        return;
    sorted_table_remove(&order->lanes, order->mem, lane->key, lane);
    lane_free(lane);
}

void order_yield(struct order_lane *lane)
{
    ASSERT(lane->prev != NULL);
    DL_DELETE(lane->order->free, lane);
    DL_APPEND(lane->order->free, lane);
}

uint32_t order_due(struct order *order, uint64_t now_ms, struct order_lane **out, uint32_t max)
{
    struct heap_node *first;
    uint32_t count = 0;

    while (count < max && (first = heap_first(&order->busy)) != NULL && first->key <= now_ms) {
        heap_remove(&order->busy, first);
        out[count++] = CONTAINER_OF(first, struct order_lane, by_time);
    }
    for (uint32_t i = 0; i < count; i++)
        heap_insert(&order->busy, &out[i]->by_time);
    return count;
}

uint64_t order_first_waiting(const struct order *order)
{
    const struct heap_node *first = heap_first(&order->by_from);

    return first == NULL ? UINT64_MAX : first->key;
}

uint64_t order_memory(const struct order *order)
{
    const size_t lane_bytes = sizeof(struct order_lane) + 3 * sizeof(struct sorted_slot);

    return sizeof(*order) + order->lanes.count * lane_bytes +
           order->stale.count * sizeof(struct unacked) +
           order->hint_count * sizeof(struct order_hint);
}

bool order_hint_add(struct order_lane *lane, const struct order_hint *hint)
{
    struct order *order = lane->order;

    ASSERT(hint->offset >= lane->hinted_to);
    if (lane->hint_count >= ORDER_LANE_HINTS_MAX ||
        (lane->hint_count >= RECEIVE_MESSAGES_MAX && order->hint_count >= ORDER_HINTS_MAX))
        return false;
    if (lane->hint_first + lane->hint_count == lane->hint_capacity) {
        uint32_t capacity = u32_max(CAPACITY_FIRST, 2 * lane->hint_count);

        if (lane->hint_first > 0)
            memmove(lane->hints, order_hint_at(lane, 0), lane->hint_count * sizeof(*hint));
        lane->hints =
            (struct order_hint *)mem_realloc(order->mem, lane->hints, capacity * sizeof(*hint));
        lane->hint_first = 0;
        lane->hint_capacity = capacity;
    }
    lane->hints[lane->hint_first + lane->hint_count++] = *hint;
    lane->hinted_to = hint->offset + 1;
    lane->hinted_position = hint->position;
    order->hint_count++;
    return true;
}

/* ---- what happens to deliveries -------------------------------------------------------------- */

void order_on_move(const struct unacked *entry, uint64_t before_ms)
{
    struct order_lane *lane = entry->lane;

    if (lane->out_count > ORDER_HEAD_COUNT && entry->offset >= lane->out[ORDER_HEAD_COUNT]->offset)
        lane->tail_ms = u64_max(lane->tail_ms, entry->by_time.key);
    if (entry->by_time.key > lane->by_time.key)
        lane_set_time(lane, entry->by_time.key);
    else if (before_ms == lane->by_time.key)
        lane_find_time(lane);
}

/* It has nothing out any more, and may be gone afterwards. */
static void lane_end_batch(struct order_lane *lane)
{
    heap_remove(&lane->order->busy, &lane->by_time);
    lane_free_out(lane);
    lane_settle(lane);
}

void order_on_drop(const struct unacked *entry)
{
    struct order_lane *lane = entry->lane;
    uint32_t i = 0;

    while (i < lane->out_count && lane->out[i] != entry)
        i++;
    ASSERT(i < lane->out_count);
    order_put_back(lane);
    lane->order->out_count--;
    lane->out_count--;
    lane->order->out_lane_count -= lane->out_count == 0;
    memmove(lane->out + 1, lane->out, i * sizeof(lane->out[0]));
    lane->out++;
    lane->out_skipped++;
    lane_set_attempt(lane, 0, 0);
    if (lane->out_count > 0) {
        if (entry->by_time.key == lane->by_time.key)
            lane_find_time(lane);
        return;
    }
    lane_end_batch(lane);
}

static void lane_release(struct order_lane *lane)
{
    if (lane->stale != NULL) {
        order_stale_end(lane->stale);
        return;
    }
    order_put_back(lane);
    for (uint32_t i = 0; i < lane->out_count; i++)
        lane->out[i]->lane = NULL;
    lane->order->out_count -= lane->out_count;
    lane->order->out_lane_count--;
    lane->order->laneless_from = 0;
    lane->out_count = 0;
    lane_set_attempt(lane, 0, 0);
    lane_end_batch(lane);
}

static void order_release(struct order *order)
{
    const struct aside *aside = order->group->aside;
    struct heap_node *first;

    while ((first = heap_first(&order->busy)) != NULL)
        lane_release(CONTAINER_OF(first, struct order_lane, by_time));
    for (struct aside_item *item = aside == NULL ? NULL : aside->items, *next;
        item != NULL && order->out_count > 0; item = next) {
        next = item->next;
        if (item->lane != NULL && item->lane->out_count > 0)
            lane_release(item->lane);
    }
}

void order_trim(struct order *order, uint64_t offset)
{
    while (order_first_waiting(order) < offset) {
        struct order_lane *lane =
            CONTAINER_OF(heap_first(&order->by_from), struct order_lane, by_from);

        /* The sweep has passed it over, and would seem to have served it from here on. */
        if (lane->hinted_to < order->sweep_from)
            lane->missed_sweep = order->sweep;
        lane_set_waiting(lane, offset, lane->waiting_count);
        lane_settle(lane);
    }
    if (order->lanes.count == 0) /* the group may go back from here */
        order->sweep_from = order->sweep_at = order->sweep_position = 0;
}

void order_set_back(struct order *order, uint64_t back_ms)
{
    struct order_lane *lane;

    for (uint32_t at = 0; (lane = order_next(order, &at)) != NULL;) {
        struct heap_node *node = &lane->by_time;
        struct unacked *stale = lane->stale;

        node->key -= u64_min(node->key, back_ms); /* in place, as the deliveries' */
        lane->tail_ms -= u64_min(lane->tail_ms, back_ms);
        if (stale == NULL)
            continue;
        stale->by_time.key = node->key;
        stale->renew_until_ms -= u64_min(stale->renew_until_ms, back_ms);
    }
}

/* ---- stale deliveries ------------------------------------------------------------------------ */

static struct order_lane *stale_lane(const struct order *order, uint64_t offset)
{
    return (struct order_lane *)sorted_table_find(&order->stale, offset);
}

bool order_stale_add(struct order *order, uint64_t key, const struct unacked *entry)
{
    struct order_lane *lane = order_find(order, key);

    if (order->group->unacked_count + order->stale.count >= consumption_max(order->group) ||
        order->stale.count == CONSUMPTION_UNACKED_MAX || stale_lane(order, entry->offset) != NULL ||
        (lane == NULL ? !has_lane_space(order) : lane->out_count > 0 || lane->stale != NULL))
        return false;
    if (lane == NULL)
        lane = lane_create(order, key);
    lane->stale = (struct unacked *)mem_alloc(order->mem, sizeof(*lane->stale));
    *lane->stale = (struct unacked){ .attempt = entry->attempt,
        .offset = entry->offset,
        .client = entry->client,
        .renew_until_ms = entry->renew_until_ms,
        .receive = entry->receive,
        .lane = lane };
    sorted_table_add(&order->stale, order->mem, entry->offset, lane);
    order_stale_move(lane->stale, entry->by_time.key);
    lane_settle(lane);
    return true;
}

struct unacked *order_stale_find(const struct order *order, uint64_t offset, uint32_t attempt)
{
    const struct order_lane *lane = order == NULL ? NULL : stale_lane(order, offset);

    return lane != NULL && lane->stale->attempt == attempt ? lane->stale : NULL;
}

void order_stale_move(struct unacked *stale, uint64_t visible_at_ms)
{
    struct order *order = stale->lane->order;

    ASSERT(stale->lane->stale == stale);
    ASSERT(stale->lane->out_count == 0);
    if (heap_contains(&stale->by_time))
        heap_remove(&order->stale_by_time, &stale->by_time);
    stale->by_time.key = visible_at_ms;
    heap_insert(&order->stale_by_time, &stale->by_time);
    lane_set_time(stale->lane, visible_at_ms);
}

void order_stale_end(struct unacked *stale)
{
    struct order_lane *lane = stale->lane;

    ASSERT(lane->stale == stale);
    ASSERT(lane->aside == NULL);
    if (heap_contains(&stale->by_time))
        heap_remove(&lane->order->stale_by_time, &stale->by_time);
    sorted_table_remove(&lane->order->stale, lane->order->mem, stale->offset, lane);
    mem_free(lane->order->mem, stale);
    lane->stale = NULL;
    lane_end_batch(lane);
}

uint32_t order_announce(struct order *order, uint64_t now_ms)
{
    struct heap_node *first;
    uint32_t count = 0;

    for (; (first = heap_first(&order->stale_by_time)) != NULL && first->key <= now_ms; count++)
        heap_remove(&order->stale_by_time, first);
    return count;
}

/* ---- the fold -------------------------------------------------------------------------------- */

static enum status fold_run(struct order *order, const struct record_run *run)
{
    struct order_lane *lane = order_find(order, run->key);

    if (lane == NULL && !has_lane_space(order))
        return STATUS_CORRUPT; /* no owner writes that */
    if (lane == NULL)
        lane = lane_create(order, run->key);
    lane->last = run->offset + run->count - 1;
    if (lane->waiting_count > 0) {
        lane->waiting_count += run->count;
        order->waiting_count += run->count;
        return STATUS_OK;
    }
    lane_set_waiting(lane, run->offset, run->count);
    if (lane->aside == NULL) /* otherwise its first delivery still waits for a filter */
        lane_settle(lane);
    return STATUS_OK;
}

static enum status fold_line(struct order *order, const struct record_line *line, bool has_gap)
{
    struct consumption *group = order->group;

    if (has_gap)
        group->queue->next_offset = u64_max(group->queue->next_offset, line->next);
    if (has_gap && line->from < group->next) /* it was set back */
        consumption_reset(group, u64_min(line->from, consumption_committed(group)));
    if (line->from != group->next || line->next > group->queue->next_offset)
        return STATUS_CORRUPT;
    for (uint32_t i = 0; i < line->count; i++) {
        group->next = line->runs[i].offset;
        if (consumption_knows_lane(group, line->runs[i].key))
            TRY(fold_run(order, &line->runs[i]));
    }
    group->next = line->next;
    return STATUS_OK;
}

static bool batch_fits(const struct order_lane *lane, const struct record_batch *batch)
{
    const struct consumption *group = lane->order->group;

    if (lane->waiting_count == 0 || lane->out_count > 0 || lane->stale != NULL ||
        batch->from < lane->from ||
        group->unacked_count + lane->order->stale.count + batch->count > consumption_max(group))
        return false;
    for (uint32_t i = 0; i < batch->count; i++) {
        if (batch->offsets[i] < lane->from || batch->offsets[i] > lane->last ||
            consumption_find(group, batch->offsets[i]) != NULL)
            return false;
    }
    return true;
}

/* A later slice brings the lane's own fields. */
static enum status fold_partial_batch(struct consumption *group, const struct record_batch *batch)
{
    for (uint32_t i = 0; i < batch->count; i++) {
        uint64_t offset = batch->offsets[i];

        if (!consumption_knows_offset(group, offset))
            continue;
        if (offset >= group->next || consumption_find(group, offset) != NULL ||
            group->unacked_count == consumption_max(group))
            return STATUS_CORRUPT;
        TRY(order_attach(group, batch->key, consumption_insert(group, offset)));
    }
    return STATUS_OK;
}

/* They are out and visible, until the DELIVERY behind this record says more. */
static enum status fold_batch(struct order *order, const struct record_batch *batch)
{
    struct order_lane *lane = order_find(order, batch->key);

    if (lane == NULL || !batch_fits(lane, batch))
        return STATUS_CORRUPT;
    order->out_count += batch->count;
    if (batch->count > 0) {
        order->out_lane_count++;
        lane->out = (struct unacked **)mem_alloc(order->mem, batch->count * sizeof(lane->out[0]));
        lane_set_time(lane, 0);
        lane_set_attempt(lane, batch->attempt_id, batch->count);
    }
    for (; lane->out_count < batch->count; lane->out_count++) {
        struct unacked *entry = consumption_insert(order->group, batch->offsets[lane->out_count]);

        entry->lane = lane;
        lane->out[lane->out_count] = entry;
    }
    lane_set_waiting(lane, u64_min(batch->from, lane->last + 1), batch->waiting_count);
    lane_settle(lane);
    return STATUS_OK;
}

static enum status fold_again(struct order *order, const struct record_batch *again)
{
    struct order_lane *lane = order_find(order, again->key);

    if (lane == NULL || again->count > lane->out_count)
        return STATUS_CORRUPT;
    lane_set_attempt(lane, again->attempt_id, again->count);
    return STATUS_OK;
}

static uint32_t out_capacity(uint32_t count)
{
    return count <= ORDER_HEAD_COUNT ? count : UINT32_C(1) << (32 - __builtin_clz(count - 1));
}

/* Makes space for one more delivery. A long array grows in steps, so it is not copied each time. */
static void lane_reserve(struct order_lane *lane)
{
    uint32_t skipped = lane->out_skipped, count = skipped + lane->out_count;

    if (out_capacity(count) > count)
        return;
    struct unacked **base = skipped == 0 ? lane->out : lane->out - skipped;
    base = (struct unacked **)mem_realloc(
        lane->order->mem, base, out_capacity(count + 1) * sizeof(base[0]));
    lane->out = base + skipped;
}

enum status order_attach(struct consumption *group, uint64_t key, struct unacked *entry)
{
    struct order *order = order_make(group);
    struct order_lane *lane = order_find(order, key);
    uint64_t offset = entry->offset;

    if (entry->lane != NULL || (lane != NULL && lane->stale != NULL) ||
        (lane == NULL ? !has_lane_space(order) : lane->waiting_count > 0 && offset >= lane->from))
        return STATUS_CORRUPT;
    if (lane == NULL)
        lane = lane_create(order, key);
    consumption_put_back(order->group, entry);
    lane_set_time(lane, u64_max(entry->by_time.key, lane->out_count > 0 ? lane->by_time.key : 0));
    lane_set_attempt(lane, 0, 0);
    lane_reserve(lane);
    lane->tail_ms = lane->by_time.key;
    order->out_lane_count += lane->out_count == 0;
    uint32_t i = lane->out_count++;
    for (; i > 0 && lane->out[i - 1]->offset > offset; i--)
        lane->out[i] = lane->out[i - 1];
    lane->out[i] = entry;
    entry->lane = lane;
    order->out_count++;
    lane_settle(lane);
    return STATUS_OK;
}

static enum status fold_adopt(struct order *order, const struct record_line *line)
{
    for (uint32_t i = 0; i < line->count; i++) {
        for (uint32_t k = 0; k < line->runs[i].count; k++) {
            uint64_t offset = line->runs[i].offset + k;
            struct unacked *entry = consumption_find(order->group, offset);

            if (entry != NULL)
                TRY(order_attach(order->group, line->runs[i].key, entry));
            else if (consumption_knows_offset(order->group, offset))
                return STATUS_CORRUPT;
        }
    }
    return STATUS_OK;
}

static void fold_release(struct order *order)
{
    order_release(order);
    if (order->lanes.count == 0)
        order_destroy(order);
}

enum status order_fold(struct consumption *group, const struct record *record, bool has_gap)
{
    if (record->type == RECORD_RELEASE) {
        if (group->order != NULL)
            fold_release(group->order);
        return STATUS_OK;
    }
    if (group->waiting.count > 0 ||
        (group->order == NULL && group->unacked_count > 0 && record->type != RECORD_ADOPT &&
            !consumption_is_partial(group))) {
        if (!has_gap) /* it has messages that no lane knows of */
            return STATUS_CORRUPT;
        consumption_reset(group, consumption_committed(group));
    }
    struct order *order = order_make(group);
    if ((record->type == RECORD_BATCH || record->type == RECORD_AGAIN) &&
        !consumption_knows_lane(group, record->batch.key))
        return record->type == RECORD_BATCH ? fold_partial_batch(group, &record->batch) : STATUS_OK;
    enum status status = record->type == RECORD_LINE    ? fold_line(order, &record->line, has_gap)
                         : record->type == RECORD_BATCH ? fold_batch(order, &record->batch)
                         : record->type == RECORD_ADOPT ? fold_adopt(order, &record->line)
                                                        : fold_again(order, &record->batch);

    return has_gap ? STATUS_OK : status;
}

/* ---- checkpoints ----------------------------------------------------------------------------- */

size_t order_bytes(const struct order *order)
{
    return 10 + (size_t)order->lanes.count * ORDER_LANE_BYTES +
           (size_t)order->group->unacked_count * ORDER_ENTRY_BYTES;
}

static void lane_encode(struct writer *out, const struct order_lane *lane)
{
    writer_u64_le(out, lane->key);
    writer_varint(out, lane->waiting_count);
    if (lane->waiting_count > 0) {
        writer_varint(out, lane->from);
        writer_varint(out, lane->last - lane->from);
    }
    writer_varint(out, lane->out_count);
    if (lane->out_count == 0)
        return;
    writer_u64_le(out, lane->attempt_id);
    writer_u8(out, (uint8_t)lane->given_count);
    for (uint32_t i = 0; i < lane->out_count; i++)
        writer_varint(out, lane->out[i]->offset - (i == 0 ? 0 : lane->out[i - 1]->offset));
}

/* A lane with nothing but a stale delivery is stored with that (custody_state.h). */
void order_encode(struct writer *out, const struct order *order)
{
    const struct order_lane *lane;
    uint32_t count = order->lanes.count;

    for (uint32_t i = 0; i < order->stale.count; i++)
        count -= order_stale_at(order->group, i)->lane->waiting_count == 0;
    writer_varint(out, count);
    for (uint32_t at = 0; (lane = order_next(order, &at)) != NULL;) {
        if (lane->stale == NULL || lane->waiting_count > 0)
            lane_encode(out, lane);
    }
}

enum status order_restore(struct consumption *group, const struct order_stored *stored)
{
    struct order *order = order_make(group);
    struct order_lane *lane = order_find(order, stored->key);
    uint32_t out_count = lane == NULL ? 0 : lane->out_count;

    if (stored->given_count > u64_min(out_count, RECEIVE_MESSAGES_MAX) ||
        (stored->given_count == 0) != (stored->attempt_id == 0) ||
        (lane == NULL && (stored->waiting_count == 0 || !has_lane_space(order))))
        return STATUS_INVALID;
    if (stored->waiting_count > 0 &&
        (stored->from >= group->next || stored->span >= group->next - stored->from ||
            stored->waiting_count > stored->span + 1 ||
            (out_count > 0 && lane->out[out_count - 1]->offset >= stored->from)))
        return STATUS_INVALID;
    if (lane == NULL)
        lane = lane_create(order, stored->key);
    if (stored->waiting_count > 0) {
        lane->last = stored->from + stored->span;
        lane_set_waiting(lane, stored->from, stored->waiting_count);
    }
    lane_set_attempt(lane, stored->attempt_id, stored->given_count);
    lane_settle(lane);
    return STATUS_OK;
}

static enum status out_decode(
    struct reader *in, struct consumption *group, struct order_stored *stored)
{
    uint64_t count, offset = 0;

    TRY(reader_varint(in, &count));
    if (count == 0)
        return STATUS_OK;
    TRY(reader_u64_le(in, &stored->attempt_id));
    TRY(reader_u8(in, &stored->given_count));
    for (uint64_t i = 0; i < count; i++) {
        uint64_t step;

        TRY(reader_varint(in, &step));
        if (step > UINT64_MAX - offset)
            return STATUS_INVALID;
        offset += step;
        struct unacked *entry = consumption_find(group, offset);
        if (entry == NULL || order_attach(group, stored->key, entry) != STATUS_OK)
            return STATUS_INVALID;
    }
    return STATUS_OK;
}

enum status order_decode(struct reader *in, struct consumption *group)
{
    struct order *order = order_make(group);
    uint64_t count;

    TRY(reader_varint(in, &count));
    for (uint64_t i = 0; i < count; i++) {
        struct order_stored stored = { 0 };

        TRY(reader_u64_le(in, &stored.key));
        if (!sorted_table_is_below(&order->lanes, stored.key))
            return STATUS_INVALID;
        TRY(reader_varint(in, &stored.waiting_count));
        if (stored.waiting_count > 0) {
            TRY(reader_varint(in, &stored.from));
            TRY(reader_varint(in, &stored.span));
        }
        TRY(out_decode(in, group, &stored));
        TRY(order_restore(group, &stored));
    }
    return STATUS_OK;
}
