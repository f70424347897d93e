/* See core_timer.h. */
#include "compute/shard/core/timers/core_timer.h"

#include "base/assert.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_tally.h"
#include "compute/shard/core/state/timers/timer_fold.h"

#define LEAD_PARTS     7u          /* of timer_near_ms: so long before its time a chain is walked */
#define CARRIED_BYTES  (64u << 10) /* of a block: it may be read once for each of its messages */
#define UNAVAILABLE_MS 1000u
#define CORRUPT_MS     10000u
#define PATIENCE_MS    30000u     /* see core_timer_is_unreadable() */
#define ARENA_BYTES    (1u << 20) /* for the lists of one message */

static uint64_t log_time_ms(const struct shard_core *core)
{
    return u64_max(core->now_ms, core->state.time_ms);
}

/* Of the copy that is written next; `page` NULL: it begins one. */
static uint64_t link_of(
    const struct shard_core *core, const struct timer_page *page, uint64_t due_ms)
{
    if (due_ms <= core->cluster_ms + core->limits.timer_near_ms)
        return RECORD_LINK_NEAR;
    return RECORD_LINK_FAR + (page == NULL ? 0 : page->chain.end);
}

/* ---- what clients ask for -------------------------------------------------------------------- */

/* A restored log has lost its last timers, and their handles are still around. So timers after a
 * restore get higher numbers than those can have: no shard takes 2^28 messages a second. */
static uint64_t number_min(const struct shard_core *core)
{
    return u64_min(core->limits.restored_ms / 1000, UINT32_MAX) << 28;
}

static bool has_space(const struct shard_core *core, const struct timer_page *page, uint32_t count)
{
    return page->count + count <= TIMER_PAGE_COUNT && page->first >= number_min(core);
}

enum status core_timer_check(
    const struct shard_core *core, struct topic_id topic, uint64_t due_ms, bool is_dormant)
{
    const struct timer_page *last = timer_fold_page(&core->state, topic, due_ms, UINT64_MAX);
    bool is_last = last != NULL && (last->queue->queue + 1) % TIMER_PAGE_OF_HOUR == 0;

    /* The last page of an hour takes no mixture of dormant timers and others. */
    if (is_last && (last->is_dormant != is_dormant || !has_space(core, last, SEND_MESSAGES_MAX)))
        return STATUS_OVERLOAD;
    return STATUS_OK;
}

/* A page begins at the count of all messages so far. So no number comes twice in its hour, even
 * when the pages before it have gone: an old handle recalls no other message. */
void core_timer_place(const struct shard_core *core, struct record *record, bool is_dormant)
{
    struct record_message *message = &record->message;
    uint64_t due_ms = message->delivery_time_ms;
    const struct timer_page *last =
        timer_fold_page(&core->state, message->topic, due_ms, UINT64_MAX);
    const struct timer_page *page =
        last != NULL && has_space(core, last, 1) && last->is_dormant == is_dormant ? last : NULL;

    record->timer = (struct record_timer){ .queue = message->queue,
        .index = page == NULL ? 0 : page->count,
        .link = link_of(core, page, due_ms) };
    message->topic = topic_timers(message->topic);
    message->queue = last == NULL ? timer_page_number(due_ms) : last->queue->queue + (page == NULL);
    message->offset = last == NULL ? 0 : last->first + last->count;
    if (page == NULL)
        message->offset = u64_max(message->offset, number_min(core) + core->state.message_count);
}

uint64_t core_timer_start(struct shard_core *core, struct record *record)
{
    core_tally_add(core, record->message.topic, TALLY_TIMERS_SET);
    core_timer_place(core, record, false);
    record->type = RECORD_TIMER;
    (void)shard_core_write(core, record);
    return record->message.offset | SHARD_TIMER_BIT;
}

enum status core_timer_recall(struct shard_core *core, struct shard_recall *op)
{
    uint64_t number = op->timer & ~SHARD_TIMER_BIT;
    const struct timer_page *page = timer_fold_page(&core->state, op->topic, op->due_ms, number);

    if (shard_core_is_overloaded(core, RECORD_SMALL_BYTES_MAX, false))
        return STATUS_OVERLOAD;
    if (op->due_ms <= core->cluster_ms || number == op->timer || page == NULL ||
        number - page->first >= page->count)
        return STATUS_EXPIRED;
    if (!timer_page_is_waiting(page, number) ||
        (BUG(core, recall_misses_far) && page->chain.end != 0)) {
        if (op->due_ms <= page->fired_ms) /* by a clock that was ahead of this one */
            return STATUS_EXPIRED;
        op->head.wait.position = shard_core_barrier(core);
        return STATUS_OK;
    }
    op->head.wait.position = shard_core_write(
        core, &(struct record){ .type = RECORD_RECALL,
                  .timer_end = { op->topic, page->queue->queue, number, op->due_ms, op->key } });
    return STATUS_OK;
}

/* ---- the owner's records --------------------------------------------------------------------- */

/* The whole message, stored now. */
static void message_read(
    struct shard_core *core, struct bytes body, struct arena *arena, struct record_message *out)
{
    arena_init(arena, core->mem, ARENA_BYTES);
    ASSERT(record_message_decode(body, arena, out) == STATUS_OK);
    out->store_time_ms = log_time_ms(core);
}

void core_timer_write_due(struct shard_core *core, struct bytes body, uint32_t queue)
{
    struct record record; /* not zeroed: most of it is other types' */
    struct record_message *message = &record.message;
    struct arena arena;

    message_read(core, body, &arena, message);
    record.type = RECORD_DUE;
    record.timer_end =
        (struct record_timer_end){ .page = message->queue, .number = message->offset };
    message->topic = topic_of_timers(message->topic);
    message->queue = queue;
    const struct shard_queue *to = shard_state_queue(&core->state, message->topic, queue);
    message->offset = to == NULL ? 0 : to->next_offset;
    if (record_bytes(&record) <= BLOCK_RAW_BYTES_MAX) { /* no send takes a larger one */
        (void)shard_core_write(core, &record);
        core_tally_add(core, message->topic, TALLY_TIMERS_DUE);
        if (core->interest_count > 0)
            core_interest_on_message(core, message);
    }
    arena_deinit(&arena);
}

void core_timer_write_copy(struct shard_core *core, struct bytes body, struct record_timer timer)
{
    struct record record; /* not zeroed, as above */
    struct arena arena;

    message_read(core, body, &arena, &record.message);
    record.type = RECORD_CARRY;
    record.timer = timer;
    if (record_bytes(&record) <= BLOCK_RAW_BYTES_MAX)
        (void)shard_core_write(core, &record);
    arena_deinit(&arena);
}

static void write_step(struct shard_core *core, const struct timer_page *page,
    enum record_step_kind kind, uint64_t position, uint64_t due_ms)
{
    (void)shard_core_write(core, &(struct record){ .type = RECORD_STEP,
                                     .step = { topic_of_timers(page->queue->topic),
                                         page->queue->queue, kind, position, due_ms + 1 } });
}

void core_timer_write_spot(
    struct shard_core *core, const struct timer_page *page, uint64_t position, uint64_t due_ms)
{
    write_step(core, page, RECORD_STEP_SPOT, position, due_ms);
}

/* ---- the messages of a page in one block ----------------------------------------------------- */

struct visit {
    struct shard_core *core;
    struct topic_id topic; /* the users' */
    uint32_t number;       /* of the page */
    struct raw_block *block;
    uint32_t next;        /* in the block's directory */
    struct record record; /* the one that was found last, without its lists */
};

/* False: *want. */
static bool visit_begin(struct visit *visit, struct shard_core *core, struct timer_page *page,
    uint64_t position, struct timer_want *want)
{
    struct raw_block *block = shard_core_block(core, position);

    *want = (struct timer_want){ page, position, false };
    if (block == NULL && position >= core->state.trim)
        return false;
    if (block != NULL && block == core->open)
        shard_core_close(core); /* what is written moves an open block's bytes */
    visit->core = core;
    visit->topic = topic_of_timers(page->queue->topic);
    visit->number = page->queue->queue;
    visit->block = block == NULL ? NULL : raw_block_ref(block);
    visit->next = 0;
    core->due.work_count += block == NULL ? 0 : block->message_count;
    return true;
}

/* NULL: it has gone with its last timer. */
static struct timer_page *visit_page(const struct visit *visit)
{
    const struct shard_queue *queue =
        shard_state_queue(&visit->core->state, topic_timers(visit->topic), visit->number);

    return queue == NULL ? NULL : queue->timers;
}

/* To the next copy that is near, or far, whether it waits or not. A block's records were checked
 * when it was loaded. */
static bool visit_next(struct visit *visit, bool is_near)
{
    const struct raw_block *block = visit->block;
    struct record *record = &visit->record;
    int64_t found;

    while (block != NULL && (found = raw_block_find(block, visit->next, topic_timers(visit->topic),
                                 visit->number, 0)) >= 0) {
        struct reader in = { bytes_after(
            bytes_make(block->raw, block->raw_bytes), block->messages[found].at) };
        struct record_frame frame;

        visit->next = (uint32_t)found + 1;
        ASSERT(record_next(&in, &frame) == STATUS_OK);
        ASSERT(record_decode(&frame, record) == STATUS_OK);
        if ((record->type == RECORD_TIMER || record->type == RECORD_CARRY) &&
            (record->timer.link == RECORD_LINK_NEAR) == is_near)
            return true;
    }
    return false;
}

static bool visit_is_waiting(const struct visit *visit)
{
    const struct timer_page *page = visit_page(visit);

    return page != NULL && timer_page_is_waiting(page, visit->record.message.offset);
}

static void visit_end(
    struct visit *visit, enum record_step_kind kind, uint64_t position, uint64_t due_ms)
{
    struct timer_page *page = visit_page(visit);

    if (page != NULL && kind == RECORD_STEP_SPOT && page->put_off.position == position)
        page->put_off.due_ms = 0;
    if (page != NULL && page->waiting_count > 0)
        write_step(visit->core, page, kind, position, due_ms);
    if (visit->block != NULL)
        raw_block_unref(visit->block);
}

/* ---- blocks that cannot be read -------------------------------------------------------------- */

uint64_t core_timer_retry_ms(const struct shard_core *core, enum status status)
{
    return core->cluster_ms + (status == STATUS_CORRUPT ? CORRUPT_MS : UNAVAILABLE_MS);
}

/* A barrier probes whether the log can be written. A failure long after the last one, or after time
 * was set back, belongs to another fault. */
bool core_timer_is_unreadable(
    struct shard_core *core, struct timer_patience *patience, uint64_t position, enum status status)
{
    uint64_t now_ms = core->cluster_ms;

    if (status == STATUS_CORRUPT)
        return true;
    patience->position = position;
    if (patience->since_ms == 0 || now_ms - patience->probe_ms >= UNAVAILABLE_MS) {
        bool is_durable = core->state.raw_bytes - core->pending_bytes >= patience->written_bytes;

        if (patience->since_ms == 0 || !is_durable || now_ms - patience->probe_ms > 2 * PATIENCE_MS)
            patience->since_ms = now_ms;
        patience->probe_ms = now_ms;
        if (is_durable && now_ms - patience->since_ms < PATIENCE_MS) {
            (void)shard_core_barrier(core);
            patience->written_bytes = core->state.raw_bytes;
        }
    }
    return patience->probe_ms - patience->since_ms >= PATIENCE_MS;
}

void core_timer_was_read(struct timer_patience *patience, uint64_t position)
{
    if (patience->position == position)
        patience->since_ms = 0;
}

uint64_t core_timer_late_ms(const struct shard_core *core)
{
    const struct timer_batch *batch = timer_merge_first(&core->due.merge);
    uint64_t due_ms = core->cluster_ms;
    const struct timer_page *page;

    if (batch != NULL)
        due_ms = u64_min(due_ms, batch->items[batch->next].key.due_ms);
    for (uint32_t at = 0; (page = timer_fold_next(&core->state, &at)) != NULL;) {
        const struct timer_spot *spot = timer_page_find(page, page->put_off.position);

        if (page->is_dormant)
            continue;
        due_ms = u64_min(due_ms, u64_min(timer_page_due_ms(page), timer_page_far_ms(page)));
        if (page->unread.end != 0)
            due_ms = u64_min(due_ms, page->unread.due_ms);
        if (page->put_off.due_ms != 0 && spot != NULL && spot->position == page->put_off.position)
            due_ms = u64_min(due_ms, page->put_off.due_ms);
    }
    return core->cluster_ms - due_ms;
}

/* ---- what is carried forward ----------------------------------------------------------------- */

/* On full storage nothing else makes messages due, and those that fill it would never leave. There
 * is no space to sort them either. So they give up their order, but only after a retention. */
static void carry(struct visit *visit)
{
    struct shard_core *core = visit->core;
    struct record_timer timer = visit->record.timer;
    uint64_t due_ms = visit->record.message.delivery_time_ms;

    if (!visit_is_waiting(visit))
        return;
    if (core->open != NULL && core->open->raw_bytes >= CARRIED_BYTES)
        shard_core_close(core);
    struct bytes body = raw_block_body(visit->block, visit->next - 1);
    const struct timer_page *page = visit_page(visit);
    ASSERT(page != NULL);
    timer.link = link_of(core, page, due_ms);
    if (core->is_full && core->is_tight && core->retention_ms != 0 && !page->is_dormant &&
        due_ms + core->retention_ms <= core->cluster_ms)
        core_timer_write_due(core, body, timer.queue);
    else
        core_timer_write_copy(core, body, timer);
}

static enum status carry_spot(
    struct shard_core *core, struct timer_page *page, uint64_t position, struct timer_want *want)
{
    struct visit visit;

    if (!visit_begin(&visit, core, page, position, want))
        return STATUS_AGAIN;
    while (visit_next(&visit, true))
        carry(&visit);
    visit_end(&visit, RECORD_STEP_SPOT, position, UINT64_MAX);
    return STATUS_OK;
}

/* Where no record names the block before, since blocks were lost, each one is looked into. */
static enum status carry_walk(struct shard_core *core, struct timer_page *page,
    enum record_step_kind kind, struct timer_want *want)
{
    uint64_t position = (kind == RECORD_STEP_WALK ? page->walk.end : page->unread.end) - 1;
    uint64_t end = position;
    struct visit visit;

    if (!visit_begin(&visit, core, page, position, want))
        return STATUS_AGAIN;
    if (kind == RECORD_STEP_WALK) {
        core_timer_was_read(&core->due.walk_patience, position);
        page->is_walk_stuck = false;
    }
    while (visit_next(&visit, false)) {
        if (visit.record.timer.link > RECORD_LINK_FAR)
            end = u64_min(end, visit.record.timer.link - RECORD_LINK_FAR);
        carry(&visit);
    }
    if (position < core->state.trim || BUG(core, timer_walk_stops))
        end = 0;
    visit_end(&visit, kind, end, UINT64_MAX);
    return STATUS_OK;
}

static uint64_t walk_at_ms(const struct shard_core *core, const struct timer_chain *chain)
{
    if (chain->end == 0)
        return UINT64_MAX;
    return chain->due_ms - u64_min(chain->due_ms, core->limits.timer_near_ms / LEAD_PARTS);
}

static void walk_begin(struct shard_core *core, const struct timer_page *page)
{
    if (core->open != NULL && core->open->position < page->chain.end)
        shard_core_close(core); /* no block is in two chains */
    write_step(core, page, RECORD_STEP_BEGIN, 0, UINT64_MAX);
}

static bool has_expired_spot(const struct shard_core *core, const struct timer_page *page)
{
    const struct timer_spot *oldest = timer_page_find(page, 0);

    return oldest != NULL && oldest->position < core->carry_below;
}

/* It is carried now, although its time may be far. */
static bool is_in_the_way(const struct shard_core *core, const struct timer_page *page)
{
    return !core->is_tight && (page->walk.end != 0 ||
                                  (page->chain.end != 0 && page->chain.first < core->carry_below) ||
                                  (core->carry_below != 0 && has_expired_spot(core, page)));
}

/* The page that has to be carried first, or NULL; sets when that is. Of several whose time has come
 * it is the one whose messages are due first. */
static struct timer_page *look(struct shard_core *core)
{
    struct timer_page *page, *best = NULL;
    uint64_t best_ms = UINT64_MAX, look_ms = UINT64_MAX;

    for (uint32_t at = 0; (page = timer_fold_next(&core->state, &at)) != NULL;) {
        uint64_t near_ms = u64_min(walk_at_ms(core, &page->chain), walk_at_ms(core, &page->walk));
        uint64_t at_ms = u64_max(is_in_the_way(core, page) ? 0 : near_ms, page->retry_ms);

        if (page->unread.end != 0)
            at_ms = u64_min(at_ms, page->unread_ms);
        look_ms = u64_min(look_ms, at_ms);
        if (at_ms <= core->cluster_ms && (best == NULL || near_ms < best_ms)) {
            best = page;
            best_ms = near_ms;
        }
    }
    core->state.timers.look_ms = look_ms;
    return best;
}

uint64_t core_timer_carry_at_ms(struct shard_core *core)
{
    if (core->state.timers.look_ms == 0)
        (void)look(core);
    return core->state.timers.look_ms;
}

enum status core_timer_carry(struct shard_core *core, struct timer_want *want)
{
    struct timer_page *page = core->state.timers.look_ms > core->cluster_ms ? NULL : look(core);

    if (page == NULL)
        return STATUS_NOT_FOUND;
    if (page->unread.end != 0 && page->unread_ms <= core->cluster_ms)
        return carry_walk(core, page, RECORD_STEP_RETRY, want);
    if (page->walk.end != 0)
        return carry_walk(core, page, RECORD_STEP_WALK, want);
    if (has_expired_spot(core, page) && walk_at_ms(core, &page->chain) > core->cluster_ms)
        return carry_spot(core, page, timer_page_find(page, 0)->position, want);
    walk_begin(core, page);
    return STATUS_OK;
}

/* A walk passes one run of damaged blocks. To remember two as one would carry what lies between
 * them twice. */
void core_timer_carry_later(
    struct shard_core *core, const struct timer_want *want, enum status status)
{
    struct timer_page *page = want->page;
    uint64_t end = want->position + 1;

    if (end == page->unread.end && page->unread_ms <= core->cluster_ms) {
        page->unread_ms = core_timer_retry_ms(core, status);
    } else if (status == STATUS_CORRUPT && end == page->walk.end &&
               (page->unread.end == 0 || page->unread.first == end)) {
        page->unread_ms = core_timer_retry_ms(core, status);
        page->is_walk_stuck = false;
        write_step(core, page, RECORD_STEP_PASS, want->position, UINT64_MAX);
    } else {
        page->retry_ms = core_timer_retry_ms(core, status);
        if (end == page->walk.end)
            page->is_walk_stuck =
                core_timer_is_unreadable(core, &core->due.walk_patience, want->position, status);
    }
}

/* ---- the oldest block first ------------------------------------------------------------------ */

bool core_timer_has_early_walk(const struct shard_core *core)
{
    const struct timer_page *page;

    for (uint32_t at = 0; (page = timer_fold_next(&core->state, &at)) != NULL;) {
        if (page->walk.end != 0 && walk_at_ms(core, &page->walk) > core->cluster_ms)
            return true;
    }
    return false;
}

uint64_t core_timer_oldest(const struct shard_core *core, uint64_t from)
{
    const struct timer_page *page;
    uint64_t oldest = UINT64_MAX;

    for (uint32_t at = 0; (page = timer_fold_next(&core->state, &at)) != NULL;) {
        const struct timer_spot *spot = timer_page_find(page, 0);

        oldest = u64_min(oldest, timer_page_far_from(page, from));
        if (spot != NULL)
            oldest = u64_min(oldest, spot->position);
    }
    return oldest;
}

/* The copies begin a chain of their own where they can, so that the old one ends where it did. */
static void carry_far(struct shard_core *core, struct timer_page *page, uint64_t position)
{
    struct timer_want want;
    struct visit visit;

    if (page->walk.end == 0 && page->chain.end != 0 && page->chain.first <= position)
        walk_begin(core, page);
    ASSERT(visit_begin(&visit, core, page, position, &want));
    while (visit_next(&visit, false))
        carry(&visit);
    visit_end(&visit, RECORD_STEP_FIRST, position + 1, UINT64_MAX);
}

void core_timer_carry_block(struct shard_core *core, uint64_t position)
{
    const struct raw_block *block = shard_core_block(core, position);
    struct timer_page *page;
    struct timer_want want;

    for (uint32_t i = 0; block != NULL && i < block->message_count; i++) {
        const struct topic_id topic = { block->messages[i].topic };
        const struct shard_queue *queue =
            topic_is_timers(topic)
                ? shard_state_queue(&core->state, topic, block->messages[i].queue)
                : NULL;

        if (queue != NULL && queue->timers != NULL &&
            timer_page_far_from(queue->timers, position) == position)
            carry_far(core, queue->timers, position);
    }
    for (uint32_t at = 0; (page = timer_fold_next(&core->state, &at)) != NULL;) {
        const struct timer_spot *spot = timer_page_find(page, 0);
        uint32_t page_count = core->state.timers.page_count;

        if (spot != NULL && spot->position == position)
            ASSERT(carry_spot(core, page, position, &want) == STATUS_OK);
        at -= page_count - core->state.timers.page_count;
    }
}

void core_timer_let_go(struct shard_core *core, uint64_t position)
{
    const struct timer_page *page;

    for (uint32_t at = 0; (page = timer_fold_next(&core->state, &at)) != NULL;) {
        uint32_t page_count = core->state.timers.page_count;

        if (timer_page_far_from(page, 0) < position)
            write_step(core, page, RECORD_STEP_FIRST, position, UINT64_MAX);
        at -= page_count - core->state.timers.page_count;
    }
}
