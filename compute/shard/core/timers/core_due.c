/* See core_due.h. While a topic has its turn, its pages are out of the heap `state.timers.due`. The
 * fold puts them back when they change. So the heap says whether another topic waits. */
#include "compute/shard/core/timers/core_due.h"

#include "base/assert.h"
#include "compute/shard/core/state/timers/timer_fold.h"

#define STEP_MESSAGES 256u
#define STEP_BYTES    KIB(256)
#define TURN_BYTES    KIB(64) /* a topic may write so much although another one waits */
#define SORTED_PARTS  64u     /* so many sorted blocks fit into the merge */
#define KEEP_MS       1000u   /* a batch stays in memory if it is needed again within this */
#define WALK_MS       100u    /* a topic that waits for a walk is looked at so often */
#define SWEEP_MS      1000u   /* small spots that are overdue within this are read in log order */
#define PREPARE_MS    30000u  /* a burst is sorted so long before its time */
#define BURST_SPOTS   16u     /* a burst has at least so many spots that are due within SWEEP_MS */

/* No waiting message of the topic that is outside the merge comes before `key`. */
struct bound {
    struct timer_key key;
    struct timer_page *page;
    bool is_far;
};

static uint64_t merge_bytes_max(const struct shard_core *core)
{
    return core->limits.cache_bytes_max / 2;
}

/* The cache makes space for the merge, so that the node's limit on both holds. */
static void share_memory(struct shard_core *core)
{
    raw_cache_limit(&core->cache, core->limits.cache_bytes_max -
                                      u64_min(core->due.merge.memory_bytes, merge_bytes_max(core)));
}

/* The merge is not empty. */
static const struct timer_batch *first_batch(const struct shard_core *core)
{
    const struct timer_batch *batch = timer_merge_first(&core->due.merge);

    ASSERT(batch != NULL);
    return batch;
}

/* NULL: it has gone with its last timer, or with its topic. */
static struct timer_page *page_of(const struct shard_core *core, const struct timer_batch *batch)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, core->due.topic, batch->page);

    return queue == NULL ? NULL : queue->timers;
}

/* Walks the pages of the topic whose turn it is: *at is 0 at first. */
static struct timer_page *next_page(const struct shard_core *core, uint32_t *at)
{
    if (*at == 0)
        *at = shard_state_queue_index(&core->state, core->due.topic, 0);
    struct timer_page *page = timer_fold_next(&core->state, at);

    while (page != NULL && page->is_dormant && page->queue->topic.value == core->due.topic.value)
        page = timer_fold_next(&core->state, at);
    return page != NULL && page->queue->topic.value == core->due.topic.value ? page : NULL;
}

static struct timer_key first_key(const struct shard_core *core)
{
    const struct timer_batch *batch = timer_merge_first(&core->due.merge);

    return batch == NULL ? (struct timer_key){ UINT64_MAX, 0 } : batch->items[batch->next].key;
}

static struct bound find_bound(const struct shard_core *core)
{
    struct bound bound = { .key = { UINT64_MAX, 0 } };
    struct timer_page *page;

    for (uint32_t at = 0; (page = next_page(core, &at)) != NULL;) {
        const struct timer_key near = { timer_page_due_ms(page), timer_page_due_number(page) };
        const struct timer_key far = { timer_page_far_ms(page), page->first };

        if (timer_key_is_before(near, bound.key))
            bound = (struct bound){ near, page, false };
        if (timer_key_is_before(far, bound.key) && !(page->is_walk_stuck && page->walk.end != 0) &&
            !BUG(core, timer_overtakes_far))
            bound = (struct bound){ far, page, true };
    }
    return bound;
}

/* ---- out of the merge ------------------------------------------------------------------------ */

/* Drops the first batch. Its spot is left with the items from `next` on. */
static void let_go(struct shard_core *core, uint32_t next)
{
    const struct timer_batch *batch = first_batch(core);
    const struct timer_page *before = page_of(core, batch);
    bool has_more = next < batch->count;

    if (before != NULL && before->waiting_count > 0)
        core_timer_write_spot(
            core, before, batch->position, has_more ? batch->items[next].key.due_ms : UINT64_MAX);
    struct timer_page *page = page_of(core, batch);
    if (page != NULL && has_more)
        timer_page_refine(page, batch->position, batch->items[next].key.number);
    timer_merge_drop(&core->due.merge, core->mem);
    core->due.work_count++;
}

/* Behind the lowest item. Its batch stays if the next item is due by `keep_ms`. */
static void advance(struct shard_core *core, uint64_t keep_ms)
{
    const struct timer_batch *batch = first_batch(core);
    uint32_t next = batch->next + 1;

    if (next < batch->count && batch->items[next].key.due_ms <= keep_ms)
        timer_merge_advance(&core->due.merge);
    else
        let_go(core, next);
    core->due.work_count++;
}

static bool may_fire(const struct shard_core *core, const struct bound *bound)
{
    const struct timer_key key = first_key(core);

    if (core->due.merge.count == 0)
        return false;
    if (BUG(core, timer_fires_with_block))
        return true;
    if (BUG(core, timer_overdue_by_block) && !bound->is_far)
        return key.due_ms <= core->cluster_ms;
    return key.due_ms <= core->cluster_ms && !timer_key_is_before(bound->key, key);
}

static bool has_step_left(const struct shard_core *core, uint32_t count, uint64_t before_bytes)
{
    return core->due.merge.count > 0 && count < STEP_MESSAGES &&
           core->state.raw_bytes - before_bytes < STEP_BYTES;
}

/* A shard that is behind keeps every batch, because it cannot afford to read a block again. */
static void fire_some(struct shard_core *core, struct bound bound)
{
    uint64_t before_bytes = core->state.raw_bytes;

    for (uint32_t i = 0; has_step_left(core, i, before_bytes) && may_fire(core, &bound); i++) {
        const struct timer_batch *batch = first_batch(core);
        const struct timer_item *item = &batch->items[batch->next];
        const struct timer_page *page = page_of(core, batch);
        bool is_behind = item->key.due_ms + KEEP_MS < core->cluster_ms;

        if (page != NULL && timer_page_is_waiting(page, item->key.number))
            core_timer_write_due(core, item->body, item->queue);
        /* A batch that goes is not due yet, so `bound` still holds for all that is. */
        advance(core, is_behind ? UINT64_MAX : core->cluster_ms + KEEP_MS);
    }
}

/* A batch that is not written again stays where it is. That is as good for one large message. The
 * limit on spots is reached only by the copies that many crashes leave. */
static void sort_one(struct shard_core *core)
{
    const struct timer_batch *batch = first_batch(core);
    const struct timer_item *item = &batch->items[batch->next];
    struct timer_page *page = page_of(core, batch);
    uint64_t block_bytes = u64_min(merge_bytes_max(core) / SORTED_PARTS, STEP_BYTES);

    if (page == NULL || !timer_page_is_waiting(page, item->key.number) ||
        !timer_key_is_before(core->due.sorted, item->key)) { /* it has ended, or is a duplicate */
        advance(core, UINT64_MAX);
        return;
    }
    if ((batch->next + 1 == batch->count && item->body.size_bytes >= block_bytes) ||
        page->spot_count >= TIMER_PAGE_SPOTS_MAX - TIMER_PAGE_COUNT) {
        timer_page_set_dense(page, batch->position);
        let_go(core, batch->next);
        return;
    }
    if (core->open != NULL && core->open->raw_bytes >= block_bytes)
        shard_core_close(core);
    core_timer_write_copy(core, item->body,
        (struct record_timer){ .queue = item->queue,
            .index = (uint32_t)(item->key.number - page->first),
            .link = RECORD_LINK_NEAR });
    if (core->open != NULL)
        timer_page_set_dense(page, core->open->position);
    core->due.sorted = item->key;
    advance(core, UINT64_MAX);
}

static void sort_begin(struct shard_due *due)
{
    due->after_sorting = due->phase;
    due->phase = DUE_SORTING;
    due->sorted = (struct timer_key){ 0 };
}

static void sort_some(struct shard_core *core)
{
    uint64_t before_bytes = core->state.raw_bytes;

    for (uint32_t i = 0; has_step_left(core, i, before_bytes); i++)
        sort_one(core);
    if (core->due.merge.count > 0)
        return;
    shard_core_close(core); /* the next sorted run must not widen the last block of this one */
    core->due.phase = core->due.after_sorting;
}

/* ---- turns ----------------------------------------------------------------------------------- */

/* The topic's next turn comes after that of every topic that is due by `at_ms`. */
static void turn_end(struct shard_core *core, uint64_t at_ms)
{
    core->due.phase = DUE_ENDING;
    core->due.again_ms = at_ms;
}

static void end_some(struct shard_core *core)
{
    struct shard_due *due = &core->due;
    struct timer_page *page;

    for (uint32_t i = 0; i < STEP_MESSAGES && due->merge.count > 0; i++)
        let_go(core, first_batch(core)->next);
    if (due->merge.count > 0)
        return;
    for (uint32_t at = 0; (page = next_page(core, &at)) != NULL;)
        timer_fold_schedule(&core->state, page, u64_max(timer_page_due_ms(page), due->again_ms));
    timer_merge_deinit(&due->merge, core->mem);
    due->phase = DUE_IDLE;
}

/* NULL: no page in the heap is due. */
static struct timer_page *due_page(const struct shard_core *core)
{
    struct heap_node *first = heap_first(&core->state.timers.due);

    return first == NULL || first->key > core->cluster_ms
               ? NULL
               : CONTAINER_OF(first, struct timer_page, due);
}

static bool has_other_topic(struct shard_core *core)
{
    struct timer_page *page;

    while ((page = due_page(core)) != NULL && page->queue->topic.value == core->due.topic.value)
        timer_fold_schedule(&core->state, page, UINT64_MAX);
    return page != NULL;
}

/* ---- into the merge -------------------------------------------------------------------------- */

/* One read for each small block would be slow. So when the first spot is small, the small spots
 * that are due with it are read in the order of the log, many at a time. */
static uint64_t choose(struct shard_core *core, const struct bound *bound)
{
    struct timer_page *page = bound->page;
    const struct timer_spot *first = timer_page_first(page);
    uint64_t until_ms = u64_min(core->cluster_ms, bound->key.due_ms + SWEEP_MS);

    if (timer_spot_is_dense(first) || shard_core_block(core, first->position) != NULL)
        return first->position;
    const struct timer_spot *spot = timer_page_sweep(page, page->swept, until_ms);
    if (spot == NULL)
        spot = timer_page_sweep(page, 0, until_ms);
    ASSERT(spot != NULL);
    page->swept = spot->position;
    return spot->position;
}

static enum status load(struct shard_core *core, const struct timer_want *want)
{
    struct timer_page *page = want->page;
    uint64_t position = want->position;
    const struct raw_block *block = shard_core_block(core, position);

    if (block == NULL && position >= core->state.trim)
        return STATUS_AGAIN;
    core_timer_was_read(&core->due.fire_patience, position);
    if (page->put_off.position == position)
        page->put_off.due_ms = 0;
    core->due.work_count += block == NULL ? 0 : block->message_count;
    bool is_open = block != NULL && block == core->open;
    bool is_added = block != NULL && timer_merge_add(&core->due.merge, core->mem, page, block);
    if (is_open)
        shard_core_close(core); /* a spot that is in the merge must get no more messages */
    if (is_added)
        timer_page_hold(page, position);
    else
        core_timer_write_spot(core, page, position, UINT64_MAX);
    return STATUS_OK;
}

/* ---- before a burst -------------------------------------------------------------------------- */

static bool is_burst(const struct timer_page *page, uint64_t first_ms)
{
    uint64_t position = 0;

    for (uint32_t count = 0; count < BURST_SPOTS; count++) {
        const struct timer_spot *spot = timer_page_find_due(page, position, first_ms + SWEEP_MS);

        if (spot == NULL)
            return false;
        position = spot->position + 1;
    }
    return true;
}

/* Begins a turn if the next messages to become due are a burst. Each burst gets one such turn. */
static bool prepare_begin(struct shard_core *core)
{
    struct heap_node *first = heap_first(&core->state.timers.due);
    struct shard_due *due = &core->due;

    if (due->phase != DUE_IDLE || first == NULL || core->is_tight ||
        first->key <= core->cluster_ms + KEEP_MS || first->key > core->cluster_ms + PREPARE_MS)
        return false;
    const struct timer_page *page = CONTAINER_OF(first, struct timer_page, due);
    struct topic_id topic = page->queue->topic;
    if ((due->burst.topic.value == topic.value && first->key + SWEEP_MS >= due->burst.first_ms &&
            first->key <= due->burst.first_ms + SWEEP_MS) ||
        !is_burst(page, first->key))
        return false;
    due->burst =
        (struct due_burst){ .topic = topic, .first_ms = first->key, .end = core->next_position };
    due->topic = topic;
    due->phase = DUE_PREPARING;
    due->written_bytes = 0;
    return true;
}

/* False: all of the burst's spots have been loaded. */
static bool prepare_next(struct shard_core *core, struct timer_want *want)
{
    struct due_burst *burst = &core->due.burst;
    struct timer_page *page;

    for (uint32_t at = 0; (page = next_page(core, &at)) != NULL;) {
        if (page->queue->queue < burst->page)
            continue;
        if (page->queue->queue > burst->page)
            burst->position = 0;
        burst->page = page->queue->queue;
        const struct timer_spot *spot =
            timer_page_find_due(page, burst->position, burst->first_ms + SWEEP_MS);
        if (spot != NULL && spot->position < burst->end) {
            *want = (struct timer_want){ .page = page, .position = spot->position };
            return true;
        }
    }
    return false;
}

/* A burst that fits the merge, or that lies in the log in order, is not written again. */
static enum status prepare_step(struct shard_core *core, struct timer_want *want)
{
    struct shard_due *due = &core->due;
    bool is_full = due->merge.memory_bytes > merge_bytes_max(core);

    if (due_page(core) != NULL || first_key(core).due_ms <= core->cluster_ms) {
        due->phase = DUE_FIRING;
    } else if (!is_full && prepare_next(core, want)) {
        TRY(load(core, want));
        due->burst.position = want->position + 1;
    } else if ((is_full || due->burst.has_sorted) && timer_merge_is_interleaved(&due->merge)) {
        due->burst.has_sorted = true;
        sort_begin(due);
        if (BUG(core, prepared_burst_loses_first))
            due->sorted = first_key(core);
    } else {
        turn_end(core, 0);
    }
    return STATUS_OK;
}

/* ---- the step -------------------------------------------------------------------------------- */

/* Ending a turn costs the reads of what is in the merge. So a topic first writes twice as much. */
static enum status fire_step(struct shard_core *core, struct timer_want *want)
{
    struct shard_due *due = &core->due;
    bool has_other = has_other_topic(core);
    const struct bound bound = find_bound(core);
    uint64_t now_ms = core->cluster_ms, first_ms = first_key(core).due_ms;

    if (has_other && due->written_bytes >= 2 * due->merge.memory_bytes + TURN_BYTES) {
        turn_end(core, now_ms);
    } else if (may_fire(core, &bound)) {
        fire_some(core, bound);
    } else if (bound.key.due_ms > now_ms && (has_other || first_ms > now_ms + KEEP_MS)) {
        turn_end(core, 0);
    } else if (bound.key.due_ms > now_ms) {
        due->at_ms = u64_min(first_ms, bound.key.due_ms);
        return STATUS_NOT_FOUND;
    } else if (bound.is_far) {
        turn_end(core, now_ms + WALK_MS);
    } else if (due->merge.memory_bytes > merge_bytes_max(core)) {
        sort_begin(due);
    } else {
        ASSERT(bound.page != NULL); /* without a page, the bound is never due */
        *want = (struct timer_want){ .page = bound.page, .position = choose(core, &bound) };
        return load(core, want);
    }
    return STATUS_OK;
}

enum status core_due_step(struct shard_core *core, struct timer_want *want)
{
    struct shard_due *due = &core->due;
    uint64_t before_bytes = core->state.raw_bytes;
    enum status status = STATUS_OK;

    if (core_due_at_ms(core) > core->cluster_ms && !prepare_begin(core))
        return STATUS_NOT_FOUND;
    if (due->phase == DUE_IDLE) {
        const struct timer_page *page = due_page(core);

        ASSERT(page != NULL);
        due->topic = page->queue->topic;
        due->phase = DUE_FIRING;
        due->written_bytes = 0;
    }
    due->at_ms = 0;
    if (due->phase == DUE_FIRING)
        status = fire_step(core, want);
    else if (due->phase == DUE_PREPARING)
        status = prepare_step(core, want);
    else if (due->phase == DUE_SORTING)
        sort_some(core);
    if (due->phase == DUE_ENDING)
        end_some(core);
    due->written_bytes += core->state.raw_bytes - before_bytes;
    share_memory(core);
    return status;
}

/* Small spots are loaded up to SWEEP_MS before their time, so that a steady flow of timers needs
 * about one load a second. Dense spots are read in the order of their times, and so one by one. */
void core_due_plan(struct shard_core *core, const struct timer_want *want, struct load_plan *plan)
{
    const struct timer_spot *spot = timer_page_find(want->page, want->position);
    bool is_burst = core->due.phase == DUE_PREPARING;

    if (spot == NULL || (!is_burst && timer_spot_is_dense(spot)))
        return;
    uint64_t until_ms = (is_burst ? core->due.burst.first_ms : spot->due_ms) + SWEEP_MS;
    for (uint32_t i = 1; i < LOAD_PLAN_BLOCKS_MAX; i++) {
        spot = is_burst ? timer_page_find_due(want->page, spot->position + 1, until_ms)
                        : timer_page_sweep(want->page, spot->position + 1, until_ms);
        if (spot == NULL)
            break;
        (void)load_plan_add_block(core, plan, spot->position);
    }
    plan->is_dense = load_plan_is_dense(plan);
}

uint64_t core_due_at_ms(const struct shard_core *core)
{
    const struct heap_node *first = heap_first(&core->state.timers.due);

    return u64_min(first == NULL ? UINT64_MAX : first->key,
        core->due.phase == DUE_IDLE ? UINT64_MAX : core->due.at_ms);
}

void core_due_later(struct shard_core *core, const struct timer_want *want, enum status status)
{
    const struct timer_spot *spot = timer_page_find(want->page, want->position);
    uint64_t retry_ms = core_timer_retry_ms(core, status);

    if (core->due.phase == DUE_PREPARING) {
        turn_end(core, 0);
        return;
    }
    if (!core_timer_is_unreadable(core, &core->due.fire_patience, want->position, status)) {
        turn_end(core, retry_ms);
        return;
    }
    if (spot != NULL && want->page->put_off.due_ms == 0)
        want->page->put_off = *spot;
    core_timer_write_spot(core, want->page, want->position, retry_ms);
}
