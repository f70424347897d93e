/* The last live blocks of an old volume move forward, so that a quiet shard does not keep a volume
 * of which everything else has gone. They are read (and proven by their own checksums), appended
 * once more, and when that is durable the index points there; only then the old volume is empty.
 *
 * What moves is paid for by what is written: a quarter of each volume. On a full disk the little
 * that frees a whole volume may use the space that is kept for what is not an append. When nothing
 * is written any more, volumes no longer grow old: then the same little empties the young ones. */
#include "base/assert.h"
#include "base/list.h"
#include "storage/segments/segment_store_private.h"

#define MOVE_SHARE       4u /* of a volume: may move for each one written, may live in a victim */
#define MOVE_AGE_VOLUMES 4u /* younger ones mostly empty themselves */
#define MOVE_PIECE_BYTES KIB(128)
#define MOVE_AGAIN_MS    500u /* when too much else is read */
#define MOVE_ROUND_NS    300000000000u

static void move_next(struct segment_store *store);
static void move_on_timer(struct env_timer *timer);

struct move_rules {
    bool is_full;        /* nothing goes round by itself */
    bool is_reserve_low; /* and it has fewer than fences and trims need */
    uint64_t little_bytes;
    uint64_t carried_bytes;
};

static struct move_rules move_rules(const struct segment_store *store)
{
    const struct journal *journal = &store->journal;
    bool is_low = journal_space_is_low(journal);
    bool is_full = is_low && !journal_space_has_next(journal);
    bool moves_little = is_low || store->move.is_still;

    return (struct move_rules){
        .is_full = is_full,
        .is_reserve_low = is_full && volumes_reserve_count(&store->volumes) < VOLUMES_FOR_CONTROL,
        .little_bytes = moves_little ? journal_space_control_bytes(journal) / 2 : 0,
        .carried_bytes = journal_space_carried_max(journal),
    };
}

/* So much may live in it that moving that pays. */
static uint64_t move_live_max(
    const struct segment_store *store, const struct volume *volume, const struct move_rules *rules)
{
    bool is_young = volume->generation + MOVE_AGE_VOLUMES > store->journal.current->generation;
    uint64_t share_bytes = volume->bytes / MOVE_SHARE;

    if (rules->is_reserve_low && volume_is_of_reserve(volume))
        return rules->carried_bytes; /* so that it is empty when its turn comes */
    /* It stays until the next one is full; on a full disk until it is empty: journal.c. A still
     * node empties it all the same, so that it needs no further file when the load comes back. */
    if (volume == store->volumes.set.newest_full && !rules->is_full)
        return store->move.is_still ? rules->little_bytes : 0;
    /* One of the reserve takes what is left in some others: volumes_return_for_reserve() makes up
     * for it. */
    if (rules->is_full)
        return u64_max(rules->little_bytes, u64_min(share_bytes, rules->carried_bytes));
    if (is_young)
        return rules->little_bytes;
    return u64_max(rules->little_bytes, u64_min(share_bytes, store->move.budget_bytes));
}

/* The oldest that is nearly empty; NULL if moving would not pay. */
static struct volume *move_victim(struct segment_store *store)
{
    const struct move_rules rules = move_rules(store);
    struct volume *volume, *victim = NULL;

    DL_FOREACH(store->volumes.set.list, volume)
    {
        if (volume->state != VOLUME_FULL || volume->live_count == 0 ||
            volume->live_bytes > move_live_max(store, volume, &rules) ||
            volume->stuck_at == store->move.round + 1 ||
            volume->generation >= store->journal.current->generation)
            continue;
        if (victim == NULL || volume->generation < victim->generation)
            victim = volume;
    }
    return victim;
}

static void move_pause(struct segment_store *store)
{
    volume_unpin(store->move.victim);
    store->move.victim = NULL;
    store->move.is_busy = false;
    store->move.is_due = true; /* perhaps there is another one */
}

static void move_later(struct segment_store *store, uint64_t wait_ms)
{
    if (store->move.is_waiting)
        return;
    store->move.is_waiting = true;
    env_timer_after_ms(store->env, &store->move.timer, wait_ms, move_on_timer);
}

/* What is left cannot be moved now: once more in the next round. */
static void move_give_up(struct segment_store *store)
{
    store->move.victim->stuck_at = store->move.round + 1;
    move_pause(store);
}

static void move_on_written(struct journal_item *item)
{
    struct segment_store *store = (struct segment_store *)item->context;

    mem_free(store->env->mem, store->move.blocks);
    store->move.blocks = NULL;
    const struct segment *segment = segment_table_find(&store->table, store->move.segment);
    if (item->status == STATUS_OK && item->position == 0 && segment != NULL &&
        !segment->is_deleted) {
        move_give_up(store); /* it was found damaged since it was read: nothing was written */
        return;
    }
    if (item->status == STATUS_OK) {
        move_next(store);
        return;
    }
    move_pause(store); /* FULL: again when there is space */
}

static void move_write(
    struct segment_store *store, struct segment *segment, const struct segment_store_read *read)
{
    struct bytes blocks = read->result.blocks;

    store->move.blocks = (uint8_t *)mem_realloc(store->env->mem, NULL, blocks.size_bytes);
    memcpy(store->move.blocks, blocks.base, blocks.size_bytes);
    store->move.budget_bytes -= u64_min(store->move.budget_bytes, blocks.size_bytes);
    store->move.item = (struct journal_item){
        .type = JOURNAL_ITEM_MOVE,
        .segment = segment,
        .first = read->request.index,
        .count = read->result.count,
        .blocks = bytes_make(store->move.blocks, blocks.size_bytes),
        .done = move_on_written,
        .context = store,
    };
    journal_submit(&store->journal, &store->move.item);
}

static void move_on_read(struct segment_store_read *read)
{
    struct segment_store *store = (struct segment_store *)read->context;
    struct segment *segment = segment_table_find(&store->table, read->request.segment);

    if (!segment_store_can_write(store)) {
        move_pause(store);
    } else if (read->status == STATUS_OK && segment != NULL && !segment->is_deleted &&
               read->volume == store->move.victim) {
        move_write(store, segment, read);
    } else if (read->status == STATUS_CORRUPT && read->req.status == STATUS_OK && segment != NULL &&
               segment->has_bad && read->volume == store->move.victim &&
               read->request.index < segment->tail_first) {
        /* Nobody gets it from here any more: it keeps no volume. */
        segment_table_lose(&store->table, segment, read->request.index, read->request.index + 1);
        move_next(store);
    } else if (read->status == STATUS_OVERLOAD) {
        move_pause(store); /* nothing is wrong with it */
        store->move.is_due = false;
        move_later(store, MOVE_AGAIN_MS);
    } else {
        move_give_up(store);
    }
}

/* The first run of `segment` in the victim that is to be moved. */
static const struct segment_run *move_run(struct segment_store *store, struct segment *segment)
{
    uint64_t length = segment_effective_length(segment);

    for (uint32_t i = 0; i < segment->runs.count && !segment->is_deleted; i++) {
        const struct segment_run *run = &segment->runs.items[i];

        if (run->volume != store->move.victim)
            continue;
        if (u64_max(run->first, segment->first) < length)
            return run;
        if (segment->sealed_length <= length && segment->pending_count == 0) {
            /* Behind the seal: no part of the log. */
            segment_table_lose(&store->table, segment, run->first, segment_run_end(run));
            i = UINT32_MAX; /* the runs are others now */
        }
    }
    return NULL;
}

static void move_next(struct segment_store *store)
{
    struct segment_store_move *move = &store->move;
    struct segment *segment = segment_table_find(&store->table, move->segment);

    if (!segment_store_can_write(store)) {
        move_pause(store);
        return;
    }
    if (segment == NULL)
        segment = store->table.segments;
    for (; segment != NULL; segment = (struct segment *)segment->hh.next) {
        const struct segment_run *run = move_run(store, segment);

        if (run == NULL)
            continue;
        move->segment = segment->id;
        move->read = (struct segment_store_read){
            .request = { segment->id, u64_max(run->first, segment->first), MOVE_PIECE_BYTES },
            .done = move_on_read,
            .context = store,
        };
        segment_store_read(store, &move->read);
        return;
    }
    if (move->victim->live_count > 0)
        move_give_up(store);
    else
        move_pause(store);
    move_later(store, 1);
}

static void move_on_timer(struct env_timer *timer)
{
    struct segment_store *store = CONTAINER_OF(timer, struct segment_store, move.timer);

    store->move.is_waiting = false;
    store->move.is_due = true;
    segment_store_move_begin(store);
}

void segment_store_move_hold(struct segment_store *store, bool is_held)
{
    store->move.is_held = is_held;
    segment_store_move_begin(store);
}

/* What its live blocks take when they are written once more: each piece is a commit. */
static uint64_t move_bytes(struct segment_store *store, const struct volume *victim)
{
    uint64_t bytes = 0;

    for (struct segment *segment = store->table.segments; segment != NULL;
         segment = (struct segment *)segment->hh.next) {
        for (uint32_t i = 0; i < segment->runs.count; i++) {
            const struct segment_run *run = &segment->runs.items[i];
            uint64_t pieces = 2 + 2 * run->bytes / MOVE_PIECE_BYTES + victim->bytes / MIB(8);

            if (run->volume == victim)
                bytes += run->bytes + JOURNAL_RUN_BYTES +
                         run->count * (uint64_t)(JOURNAL_APPEND_BYTES + VOLUME_ROW_BYTES) +
                         u64_min(run->count, pieces) * JOURNAL_PAGE_BYTES;
        }
    }
    return bytes;
}

/* A part of what is left in the victim frees nothing: on a full disk all of it has to fit. */
static bool move_fits(struct segment_store *store)
{
    struct journal *journal = &store->journal;

    return !journal_space_is_low(journal) || journal_space_has_next(journal) ||
           journal_space_for_moving(
               journal, store->move.victim, move_bytes(store, store->move.victim));
}

static void move_look_at_time(struct segment_store *store)
{
    struct segment_store_move *move = &store->move;
    uint64_t now_ns = env_now_ns(store->env), idle_ns = store->options.volume_idle_ms * 1000000u;

    /* What failed may have failed for a moment only, and on a full disk no volume is filled. */
    if (now_ns - move->round_since_ns >= MOVE_ROUND_NS) {
        move->round_since_ns = now_ns;
        move->round++;
        move->is_due = true;
    }
    if (move->still_since_ns == 0)
        move->still_since_ns = now_ns;
    if (move->is_still || idle_ns == 0 || now_ns - move->still_since_ns < idle_ns)
        return;
    move->is_still = move->is_due = true;
}

void segment_store_move_begin(struct segment_store *store)
{
    struct segment_store_move *move = &store->move;
    uint64_t switched = store->journal.stats.volumes_switched;

    if (switched != move->seen_switched) {
        uint64_t volume_bytes = u64_max(store->options.volume_bytes, store->journal.current->bytes);

        move->budget_bytes = u64_min(volume_bytes,
            move->budget_bytes + (switched - move->seen_switched) * volume_bytes / MOVE_SHARE);
        move->seen_switched = switched;
        move->round++;
        move->is_due = true;
        move->is_still = false;
        move->still_since_ns = 0;
    }
    move_look_at_time(store);
    if (!move->is_due || move->is_busy || move->is_held || !segment_store_can_write(store))
        return;
    move->is_due = false;
    move->victim = move_victim(store);
    if (move->victim == NULL)
        return;
    volume_pin(move->victim); /* it may become free meanwhile, and go */
    move->is_busy = true;
    move->segment = (struct segment_id){ { 0 }, 0, 0 };
    if (move_fits(store))
        move_next(store);
    else
        move_give_up(store);
}
