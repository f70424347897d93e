/* Compaction (ADR 0017). The live blocks of an old volume, the *victim*, are appended once more.
 * When they are durable the index points there, and only then is the victim empty.
 *
 * Small commits are mostly padding, so copies among them would have to move again. Therefore sparse
 * volumes wait until their blocks fill a volume, and then move as a *batch*, right after a switch.
 * They do not wait while new commits are dense, and neither does a victim that is nearly empty.
 * gather.h copies what it can in one pass, and this file reads what is left block by block.
 *
 * Only other writes earn the budget for moves, so compaction cannot run in a loop. On a full
 * disk the little that frees a whole volume may use the space that is kept for what is not an
 * append. When nothing is written any more, volumes no longer grow old, so young ones move too. */
#include "base/assert.h"
#include "base/list.h"
#include "storage/segments/gather.h"
#include "storage/segments/segment_store_private.h"

#define MOVE_DENSE_PERCENT  70u /* a volume with more live bytes than this stays */
#define MOVE_EMPTY_PARTS    32u /* one with less than such a part moves without a batch */
#define MOVE_LOW_PARTS      4u  /* the same while space is low, when there are no batches */
#define MOVE_AGE_VOLUMES    4u  /* younger ones mostly empty themselves */
#define MOVE_OLD_VOLUMES    20u /* one of this age no longer waits for a full batch */
#define MOVE_BUDGET_VOLUMES 4u  /* so much budget can be saved up */
#define MOVE_PIECE_BYTES    KIB(128)
#define MOVE_SHARED_BYTES   KIB(64) /* a piece that shares the commit of an append */
#define MOVE_PATIENCE_MS    3u      /* so long a piece waits for one, */
#define MOVE_BUSY_NS        1000000000u /* if the last came so recently */
#define MOVE_AGAIN_MS    500u /* when too much else is read */
#define MOVE_ROUND_NS    300000000000u

static void move_next(struct segment_store *store);
static void move_on_timer(struct env_timer *timer);

struct move_rules {
    bool is_low;         /* no further file can be made */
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
        .is_low = is_low,
        .is_full = is_full,
        .is_reserve_low = is_full && volumes_reserve_count(&store->volumes) < VOLUMES_FOR_CONTROL,
        .little_bytes = moves_little ? journal_space_control_bytes(journal) / 2 : 0,
        .carried_bytes = journal_space_carried_max(journal),
    };
}

/* Returns the size of the volume's live blocks without padding. */
static uint64_t dense_bytes(const struct volume *volume)
{
    return volume->live_bytes +
           (uint64_t)volume->live_count * (JOURNAL_APPEND_BYTES + VOLUME_ROW_BYTES);
}

static bool is_dense(const struct volume *volume)
{
    return dense_bytes(volume) * 100 > volume->bytes * MOVE_DENSE_PERCENT;
}

static uint64_t age_of(const struct segment_store *store, const struct volume *volume)
{
    return store->journal.current->generation - volume->generation;
}

static bool can_move(const struct segment_store *store, const struct volume *volume)
{
    return volume->state == VOLUME_FULL && volume->live_count > 0 &&
           volume->stuck_at != store->move.round + 1 &&
           volume->generation < store->journal.current->generation;
}

static bool waits_for_batch(const struct segment_store *store, const struct volume *volume)
{
    return can_move(store, volume) && !is_dense(volume) &&
           volume != store->volumes.set.newest_full &&
           (store->move.is_still || age_of(store, volume) >= MOVE_AGE_VOLUMES);
}

/* Returns true if a batch fills the current volume, or begins to do so now. */
static bool has_batch(struct segment_store *store)
{
    struct segment_store_move *move = &store->move;
    const struct volume *volume, *current = store->journal.current;
    uint64_t live_bytes = 0, gain_bytes = 0, age = 0;

    if (journal_space_is_low(&store->journal))
        return false;
    if (move->batch_generation == current->generation)
        return true;
    DL_FOREACH(store->volumes.set.list, volume)
    {
        if (!waits_for_batch(store, volume))
            continue;
        live_bytes += dense_bytes(volume);
        gain_bytes += volume->bytes - dense_bytes(volume);
        age = u64_max(age, age_of(store, volume));
    }
    bool is_urgent = move->is_still || gain_bytes > segment_store_space_bytes(store) / 4;
    bool is_due =
        store->journal.position < current->bytes / 4 &&
        (live_bytes >= current->bytes || age >= MOVE_OLD_VOLUMES || move->is_traffic_dense) &&
        move->budget_bytes >= u64_min(live_bytes, current->bytes);
    if (live_bytes == 0 || !(is_urgent || is_due))
        return false;
    move->batch_generation = current->generation;
    return true;
}

/* So much may live in a victim that moves without a batch. */
static uint64_t move_live_max(
    const struct segment_store *store, const struct volume *volume, const struct move_rules *rules)
{
    uint64_t share_bytes = volume->bytes / (rules->is_low ? MOVE_LOW_PARTS : MOVE_EMPTY_PARTS);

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
    if (age_of(store, volume) < MOVE_AGE_VOLUMES)
        return rules->little_bytes;
    return u64_max(rules->little_bytes, u64_min(share_bytes, store->move.budget_bytes));
}

/* Returns the oldest volume that should move now, or NULL. */
static struct volume *move_victim(struct segment_store *store)
{
    const struct move_rules rules = move_rules(store);
    struct segment_store_move *move = &store->move;
    struct volume *volume, *victim = NULL;
    bool is_batch = has_batch(store);

    DL_FOREACH(store->volumes.set.list, volume)
    {
        if (!can_move(store, volume) || (victim != NULL && victim->generation < volume->generation))
            continue;
        bool is_little = volume->live_bytes <= move_live_max(store, volume, &rules);
        if (is_little || (is_batch && waits_for_batch(store, volume) &&
                             volume->live_bytes <= move->budget_bytes)) {
            victim = volume;
            move->is_batch = !is_little;
        }
    }
    if (victim == NULL)
        move->batch_generation = 0;
    return victim;
}

static void gather_end(struct segment_store *store)
{
    if (store->move.gather != NULL)
        gather_destroy(store->move.gather);
    store->move.gather = NULL;
}

static void move_pause(struct segment_store *store)
{
    struct segment_store_move *move = &store->move;

    gather_end(store);
    if (move->victim->live_count == 0)
        store->stats.compaction_freed_bytes += move->victim->bytes;
    volume_unpin(move->victim);
    move->victim = NULL;
    move->is_due = true; /* perhaps there is another one */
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
        store->stats.compaction_moved_bytes += item->position == 0 ? 0 : item->blocks.size_bytes;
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

    store->stats.compaction_read_bytes += read->span_bytes;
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

/* ---- one pass through the victim ------------------------------------------------------------- */

/* A batch must not fill the volume before the next one is ready, or appends would wait for that. */
static bool waits_for_spare(const struct segment_store *store)
{
    const struct journal *journal = &store->journal;

    return store->move.is_batch && volumes_is_preparing(&store->volumes) &&
           volumes_spare(&store->volumes) == NULL &&
           journal->position > journal->current->bytes - journal->current->bytes / 8;
}

static bool has_piece(const struct segment_store *store)
{
    return store->move.gather != NULL && gather_is_ready(store->move.gather);
}

static void write_piece(struct segment_store *store)
{
    env_timer_stop(store->env, &store->move.timer);
    store->move.is_waiting = false;
    if (waits_for_spare(store))
        move_later(store, MOVE_PATIENCE_MS);
    else
        gather_write(store->move.gather);
}

/* A commit of copies alone would make the next append wait for it. */
static void on_gather(struct segment_store *store, enum gather_event event)
{
    struct segment_store_move *move = &store->move;
    bool is_busy = env_now_ns(store->env) - move->appended_ns < MOVE_BUSY_NS;

    if (event == GATHER_STOPPED || !segment_store_can_write(store)) {
        move_pause(store); /* FULL: again when there is space */
    } else if (event == GATHER_READY && is_busy && move->is_batch) {
        move_later(store, MOVE_PATIENCE_MS);
    } else if (event == GATHER_READY) {
        write_piece(store);
    } else if (event == GATHER_DONE) {
        gather_end(store);
        move_next(store);
    } else if (move->is_batch && move->victim->live_count > 0 && !has_batch(store)) {
        move_pause(store); /* the rest of it belongs to the next batch */
    } else {
        gather_read(move->gather);
    }
}

static void move_on_timer(struct env_timer *timer)
{
    struct segment_store *store = CONTAINER_OF(timer, struct segment_store, move.timer);

    store->move.is_waiting = false;
    store->move.is_due = true;
    if (has_piece(store))
        write_piece(store);
    else
        segment_store_move_begin(store);
}

void segment_store_move_on_append(struct segment_store *store)
{
    store->move.appended_ns = env_now_ns(store->env);
    if (has_piece(store))
        write_piece(store);
    segment_store_move_begin(store);
}

void segment_store_move_stop(struct segment_store *store)
{
    env_timer_stop(store->env, &store->move.timer);
    if (has_piece(store))
        move_pause(store);
}

/* ---- beginning ------------------------------------------------------------------------------- */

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
    move->still_fresh_bytes = store->journal.stats.fresh_bytes;
}

static void move_look_at_journal(struct segment_store *store)
{
    struct segment_store_move *move = &store->move;
    const struct journal_stats *stats = &store->journal.stats;
    uint64_t volume_bytes = u64_max(store->options.volume_bytes, store->journal.current->bytes);
    uint64_t earned_bytes = (stats->fresh_bytes - move->seen_fresh_bytes) / 4 * 3;
    uint64_t spent_bytes = store->stats.compaction_moved_bytes - move->seen_moved_bytes;

    move->budget_bytes -= u64_min(move->budget_bytes, spent_bytes);
    move->budget_bytes =
        u64_min(move->budget_bytes + earned_bytes, MOVE_BUDGET_VOLUMES * volume_bytes);
    move->seen_fresh_bytes = stats->fresh_bytes;
    move->seen_moved_bytes = store->stats.compaction_moved_bytes;
    if (stats->volumes_switched == move->seen_switched)
        return;
    move->seen_switched = stats->volumes_switched;
    const struct volume *last = store->volumes.set.newest_full;
    move->is_traffic_dense = last != NULL && is_dense(last) &&
        move->seen_moved_bytes - move->switched_moved_bytes < last->bytes / MOVE_LOW_PARTS;
    move->switched_moved_bytes = move->seen_moved_bytes;
    move->round++;
    move->is_due = true;
    /* A volume that a still node has filled with copies does not end its rest. */
    if (!move->is_still || stats->fresh_bytes - move->still_fresh_bytes >= volume_bytes / 8) {
        move->is_still = false;
        move->still_since_ns = 0;
    }
}

void segment_store_move_begin(struct segment_store *store)
{
    struct segment_store_move *move = &store->move;

    if (!segment_store_can_write(store))
        return;
    move_look_at_journal(store);
    move_look_at_time(store);
    if (!move->is_due || move->victim != NULL || move->is_held)
        return;
    move->is_due = false;
    move->victim = move_victim(store);
    store->journal.expects_free = move->victim != NULL && move->is_batch;
    if (move->victim == NULL)
        return;
    volume_pin(move->victim); /* it may become free meanwhile, and go */
    move->segment = (struct segment_id){ { 0 }, 0, 0 };
    if (!move_fits(store)) {
        move_give_up(store);
        return;
    }
    uint64_t piece_bytes = move->is_batch
                               ? u64_min(MOVE_SHARED_BYTES, store->options.volume_bytes / 8)
                               : MOVE_PIECE_BYTES;
    move->gather = gather_create(store, move->victim, piece_bytes, on_gather);
    gather_read(move->gather);
}

void segment_store_move_metrics(const struct segment_store *store, struct storage_metrics *out)
{
    const struct volume *volume;

    DL_FOREACH(store->volumes.set.list, volume)
    {
        if (volume->state != VOLUME_FULL || !is_dense(volume))
            continue;
        out->settled_bytes += volume->bytes;
        out->settled_block_bytes += volume->live_bytes;
    }
}
