/* See journal.h. journal_write.c puts a commit together; here is when, and what follows. */
#include "storage/journal/journal.h"

#include "base/assert.h"
#include "base/list.h"
#include "storage/journal/journal_space.h"

static void journal_step(struct journal *journal);
static void journal_kick(struct journal *journal);

#define JOURNAL_STALL_MS     100u
#define JOURNAL_KEEP_BACK_MS 2000u /* between two tries, and before the first of a new node */

void journal_deinit(struct journal *journal)
{
    ASSERT(!journal->is_writing);
    ASSERT(journal->items == NULL);
    mem_free(journal->env->mem, journal->buffer);
    mem_free(journal->env->mem, journal->placements);
}

/* ---- the end of items ------------------------------------------------------------------------ */

static void item_finish(struct journal *journal, struct journal_item *item, enum status status)
{
    if (item->segment != NULL) {
        ASSERT(item->segment->pending_count > 0);
        item->segment->pending_count--;
    }
    journal->queue_bytes -= item->blocks.size_bytes + JOURNAL_SMALL_ENTRY_BYTES;
    item->status = status;
    item->done(item);
}

static void items_finish(struct journal *journal, struct journal_item **list, enum status status)
{
    while (*list != NULL) {
        struct journal_item *item = *list;

        DL_DELETE(*list, item);
        item_finish(journal, item, status);
    }
}

static void journal_forget_queued(struct journal *journal)
{
    for (struct segment *segment = journal->table->segments; segment != NULL;
         segment = (struct segment *)segment->hh.next)
        segment_unqueue(segment);
}

/* The disk failed: nobody knows what the write left, so nothing is tried again. */
static void journal_fail(struct journal *journal, enum status status)
{
    ASSERT(!journal->is_failed);
    journal->is_failed = true;
    LOG_EVENT(journal->env, LOG_ERROR, "disk.failed", "status=%s volume=%u position=%llu",
        status_name(status), journal->current == NULL ? 0 : journal->current->number,
        (unsigned long long)journal->position);
    journal_forget_queued(journal);
    if (journal->on_failed != NULL)
        journal->on_failed(journal->context);
    items_finish(journal, &journal->inflight, STATUS_IO);
    items_finish(journal, &journal->items, STATUS_IO);
}

/* Blocks that do not fit the current volume, and get no other one. */
static bool journal_must_refuse(const struct journal *journal, const struct journal_item *item)
{
    if (item == NULL || item->type != JOURNAL_ITEM_APPEND || item->count == 0 ||
        journal->must_switch || journal->needs_table || volumes_is_preparing(journal->volumes) ||
        !journal_space_is_low(journal) || journal_space_has_next(journal))
        return false;
    if (!item->is_copy)
        return true;
    return volumes_spare(journal->volumes) == NULL &&
           (journal->is_emergency_tried || !journal_space_has_volume_for_copies(journal));
}

/* No space for another volume: what is queued to be appended is given back, the rest goes on. */
static void journal_refuse_appends(struct journal *journal)
{
    struct journal_item *item, *next, *refused = NULL;

    ASSERT(!journal->is_writing);
    journal_forget_queued(journal);
    DL_FOREACH_SAFE(journal->items, item, next)
    {
        if (item->type != JOURNAL_ITEM_APPEND || item->count == 0)
            continue;
        DL_DELETE(journal->items, item);
        DL_APPEND(refused, item);
    }
    items_finish(journal, &refused, STATUS_FULL);
}

static void journal_finish_close(struct journal *journal)
{
    void (*closed)(struct journal *) = journal->closed;

    if (closed == NULL || journal->is_writing || volumes_is_preparing(journal->volumes))
        return;
    if (journal->items != NULL || journal->is_kicked)
        return;
    journal->closed = NULL;
    closed(journal);
}

/* ---- writing --------------------------------------------------------------------------------- */

static void journal_on_prepared(struct volumes *volumes, void *context)
{
    struct journal *journal = (struct journal *)context;
    enum status status = volumes->status;

    if (status != STATUS_OK)
        journal->wants_next = false;
    if (status == STATUS_FULL)
        LOG_EVENT(journal->env, LOG_WARN, "volume.no_space", "room=%llu",
            (unsigned long long)journal_space_bytes(journal));
    else if (status != STATUS_OK && status != STATUS_CANCELLED && !journal->is_failed)
        journal_fail(journal, status);
    if (journal->is_emergency && status == STATUS_OK)
        volumes->status = STATUS_FULL; /* that was the reserve */
    else
        journal->is_emergency = false;
    journal_step(journal);
}

static void journal_on_kept(struct volumes *volumes, void *context)
{
    struct journal *journal = (struct journal *)context;

    if (volumes->set.kept_back_count > journal->kept_back_count)
        journal->keep_back_at_ns = 0; /* the next one at once */
    journal_on_prepared(volumes, context);
}

static void journal_prepare(struct journal *journal, bool is_urgent)
{
    if (journal->is_closing && !is_urgent)
        return;
    if (volumes_is_preparing(journal->volumes)) {
        if (is_urgent)
            volumes_hurry(journal->volumes);
        return;
    }
    if (volumes_spare(journal->volumes) == NULL && !journal->is_failed)
        volumes_prepare(journal->volumes, false, is_urgent, journal_on_prepared, journal);
}

/* All that a full disk holds was trimmed, but the newest full volume stays until the next one is.
 * On a small disk that is all there is for appends: so the next one is, although there is space. */
static void journal_free_newest(struct journal *journal)
{
    const struct volume *newest = journal->volumes->set.newest_full;
    uint32_t needed = journal->is_control_only ? 1 : 2; /* one stays for what is no append */

    if (!journal_space_is_full(journal) || journal->needs_table ||
        journal_space_has_next(journal) || newest == NULL || newest->live_count > 0 ||
        journal->volumes->set.kept_back_count < needed)
        return;
    /* One of the reserve is nothing for appends, but the current one may be: it is emptied then. */
    if (newest->is_for_control &&
        (journal->is_control_only ||
            journal->current->live_bytes > journal_space_carried_max(journal)))
        return;
    journal->wants_next = true;
}

/* One of the reserve was made ready, and then there was space without it: others may go on. */
static void journal_put_back(struct journal *journal)
{
    struct volume *spare = volumes_spare(journal->volumes);

    if (!journal->is_emergency || volumes_is_preparing(journal->volumes) || spare == NULL ||
        journal_space_is_over(journal))
        return;
    journal->is_emergency = false;
    volume_set_state(spare, VOLUME_FREE);
    volume_keep_back(spare);
}

void journal_retry_space(struct journal *journal)
{
    if (!journal->is_started || journal->is_closing)
        return;
    journal->volumes->table_bytes = segment_table_row_bytes(journal->table);
    if (!journal->is_writing && !journal->needs_table && !journal->must_switch)
        volumes_collect(journal->volumes); /* a commit does it, but none comes to a full node */
    if (!journal->is_writing) {
        journal_put_back(journal);
        journal_free_newest(journal);
    }
    if (journal->volumes->status != STATUS_FULL && !journal->wants_next)
        return;
    journal->is_emergency_tried = false;
    if (journal_space_is_over(journal))
        journal_kick(journal);
    else
        journal_prepare(journal, true);
}

void journal_keep_back(struct journal *journal, uint64_t free_bytes)
{
    struct volumes *volumes = journal->volumes;
    uint64_t now_ns = env_now_ns(journal->env);
    uint32_t needed =
        journal_space_is_low(journal) ? 1 : 2; /* what appends can use is left to them */

    if (free_bytes <= needed * volumes->options.first_volume_bytes) {
        volumes_return_for_reserve(volumes);
        return;
    }
    if (!journal->is_started || journal->is_closing || journal->is_failed ||
        volumes_is_preparing(volumes) || volumes_is_reserve_whole(volumes) ||
        now_ns < journal->keep_back_at_ns)
        return;
    journal->keep_back_at_ns = now_ns + JOURNAL_KEEP_BACK_MS * 1000000u;
    journal->kept_back_count = volumes->set.kept_back_count;
    volumes_prepare_kept(volumes, journal_on_kept, journal);
}

void journal_renew_suspect(struct journal *journal)
{
    struct volumes *volumes = journal->volumes;

    if (!journal->is_closing && !journal->is_failed && !journal->is_emergency &&
        !volumes_is_preparing(volumes) && volumes->status == STATUS_OK)
        volumes_prepare_suspect(volumes, journal_on_prepared, journal);
}

static void journal_switch(struct journal *journal)
{
    struct volume *spare = volumes_spare(journal->volumes);

    ASSERT(spare != NULL);
    segment_table_fold(journal->table); /* with a footer nothing is left to be folded */
    if (journal->current != NULL)
        volume_set_state(journal->current, VOLUME_FULL);
    volume_set_state(spare, VOLUME_CURRENT);
    journal->current = spare;
    journal->position = JOURNAL_PAGE_BYTES;
    journal->run_count = journal->block_count = 0;
    journal->needs_table = true;
    journal->must_switch = journal->wants_next = false;
    journal->is_control_only =
        journal->is_emergency ||
        (journal_space_is_low(journal) && !volumes_has_reserve(journal->volumes) &&
            journal->volumes->set.usable_count == 0);
    journal->is_emergency = false;
    journal->stats.volumes_switched++;
}

static void journal_settle_moves(struct journal *journal)
{
    const struct journal_item *item;
    uint64_t fresh_bytes = journal->commit_bytes;
    bool has_other = journal->placement_count > 0;

    DL_FOREACH(journal->inflight, item)
    {
        has_other |= item->type != JOURNAL_ITEM_MOVE;
        if (item->type != JOURNAL_ITEM_MOVE || item->position == 0)
            continue;
        segment_table_move(journal->table, item->segment, journal->current, item->position,
            item->first, item->blocks, JOURNAL_APPEND_BYTES);
        journal->stats.moved_bytes += item->blocks.size_bytes;
        fresh_bytes -= item->blocks.size_bytes + (uint64_t)item->count * JOURNAL_APPEND_BYTES;
    }
    journal->stats.fresh_bytes += has_other ? fresh_bytes : 0;
}

static void journal_settle_commit(struct journal *journal)
{
    for (uint32_t i = 0; i < journal->placement_count; i++) {
        struct journal_placement *placed = &journal->placements[i];
        uint32_t position = placed->position;

        for (uint32_t k = 0; k < placed->count; k++) {
            uint32_t bytes = segment_tail_bytes(placed->segment, placed->first + k);

            segment_place(placed->segment, placed->first + k, journal->current, position);
            position += bytes;
        }
        placed->segment->durable = placed->first + placed->count;
        segment_settle_seal(placed->segment); /* the last that was missing */
        segment_invariants(placed->segment);
    }
    journal_settle_moves(journal);
    journal->run_count += journal->placement_count;
    journal->placement_count = 0;
    if (journal->is_writing_footer) {
        journal->current->footer_position = journal->position;
        journal->current->footer_bytes = (uint32_t)journal->commit_bytes;
        volume_rows_let_go(journal->current);
    }
    journal->position += journal->commit_bytes;
    journal->last_durable_seq = journal->seq;
    journal->stats.commits++;
    journal->has_begun = true;
    journal->stats.commit_bytes += journal->commit_bytes;
    uint64_t now_ns = env_now_ns(journal->env);
    metrics_histogram_add(&journal->stats.commit_ns, now_ns - journal->write_at_ns);
    if (now_ns - journal->write_at_ns >= JOURNAL_SLOW_NS)
        journal->slow_at_ns = now_ns;
}

static void journal_on_written(struct env_req *req);

static void journal_submit_write(struct journal *journal)
{
    env_file_write(journal->env, &journal->write_req, journal->current->file, journal->buffer,
        journal->write_bytes, journal->position, journal_on_written);
}

/* Nobody waits for the disk any more. The bytes that may have reached it are a torn tail. */
static void journal_give_up_write(struct journal *journal)
{
    journal->is_stalled = journal->is_writing = journal->is_writing_footer = false;
    journal->needs_table = journal->wants_next = false;
    journal->placement_count = 0;
    journal_forget_queued(journal);
    items_finish(journal, &journal->inflight, STATUS_CANCELLED);
    items_finish(journal, &journal->items, STATUS_CANCELLED);
    journal_step(journal);
}

static void journal_on_stall_timer(struct env_timer *timer)
{
    struct journal *journal = CONTAINER_OF(timer, struct journal, stall_timer);

    if (journal->is_closing || journal->is_ending)
        journal_give_up_write(journal);
    else
        journal_submit_write(journal);
}

/* Some file systems (btrfs, zfs, thin volumes) need space to overwrite what a file has already.
 * That is a full disk, not a failed one: nothing of this write was answered, and the same bytes at
 * the same place are right whatever the first try left there. */
static void journal_stall(struct journal *journal)
{
    if (!journal->is_stalled)
        LOG_EVENT(journal->env, LOG_WARN, "disk.no_space", "volume=%u position=%llu",
            journal->current->number, (unsigned long long)journal->position);
    journal->is_stalled = true;
    env_timer_after_ms(
        journal->env, &journal->stall_timer, JOURNAL_STALL_MS, journal_on_stall_timer);
}

static void journal_on_written(struct env_req *req)
{
    struct journal *journal = CONTAINER_OF(req, struct journal, write_req);
    bool was_footer = journal->is_writing_footer;

    if (BUG(journal->env, sync_retried) && req->status == STATUS_IO) {
        env_file_sync(journal->env, req, journal->current->file, journal_on_written);
        return;
    }
    if (req->status == STATUS_FULL && !journal->is_failed) {
        journal_stall(journal);
        return;
    }
    journal->is_writing = journal->is_stalled = false;
    if (journal->is_failed || req->status != STATUS_OK) {
        if (!journal->is_failed)
            journal_fail(journal, req->status);
        journal_step(journal);
        return;
    }
    journal_settle_commit(journal);
    volumes_note_commit(journal->volumes, journal->current, journal->position);
    journal->is_writing_footer = false;
    if (was_footer)
        journal_switch(journal);
    items_finish(journal, &journal->inflight, STATUS_OK); /* durable before answered */
    if (!journal->needs_table) { /* the current volume's table is durable */
        journal->current->is_suspect = false;
        volumes_collect(journal->volumes);
    }
    journal_step(journal);
}

static void journal_write(struct journal *journal)
{
    uint64_t size_bytes = journal->commit_bytes;

    if (journal->current->is_dirty)
        size_bytes = u64_max(size_bytes, JOURNAL_WIPE_BYTES);
    size_bytes = u64_min(size_bytes, journal->current->bytes - journal->position);
    memset(journal->buffer + journal->commit_bytes, 0, size_bytes - journal->commit_bytes);
    journal->current->is_dirty = false;
    journal->is_writing = true;
    journal->write_at_ns = env_now_ns(journal->env);
    journal->write_bytes = size_bytes;
    journal_submit_write(journal);
    if (BUG(journal->env, ack_before_sync)) {
        for (uint32_t i = 0; i < journal->placement_count; i++)
            journal->placements[i].segment->durable =
                journal->placements[i].first + journal->placements[i].count;
        items_finish(journal, &journal->inflight, STATUS_OK);
    }
}

/* No volume, no space for one: what is no append gets one that was kept back, or a small one out of
 * the reserve. */
static bool journal_roll_full(struct journal *journal)
{
    if (!journal->is_emergency_tried) {
        journal->is_emergency_tried = journal->is_emergency = true;
        (void)volume_use_kept(&journal->volumes->set);
        volumes_prepare(journal->volumes, true, true, journal_on_prepared, journal);
        return false;
    }
    if (journal->has_begun)
        return false; /* it waits: journal_retry_space() */
    if (volumes_collect_oldest(journal->volumes, journal->current)) {
        journal->is_emergency_tried = false;
        return true;
    }
    journal_refuse_appends(journal);
    items_finish(journal, &journal->items, STATUS_FULL); /* a boot that cannot even begin */
    journal->needs_table = false;
    return true;
}

/* The next item does not fit the current volume. True: a write began or something can be tried
 * again at once. */
static bool journal_roll(struct journal *journal)
{
    const struct journal_item *item = journal->items;

    if (journal_must_refuse(journal, item)) {
        journal_refuse_appends(journal);
        return true;
    }
    if (item != NULL && item->type == JOURNAL_ITEM_MOVE && !journal->must_switch &&
        !journal->needs_table && journal_space_is_low(journal) &&
        !volumes_is_preparing(journal->volumes) && journal->volumes->set.usable_count == 0) {
        struct journal_item *moving = journal->items; /* worth no volume of the reserve */

        DL_DELETE(journal->items, moving);
        item_finish(journal, moving, STATUS_FULL);
        return true;
    }
    if (volumes_spare(journal->volumes) != NULL) {
        if (journal->must_switch) { /* behind the tail lies evidence: no footer over it */
            journal_switch(journal);
            return true;
        }
        journal_write_footer(journal, volumes_spare(journal->volumes));
        journal_write(journal);
        return true;
    }
    if (journal->is_closing || journal->is_ending) {
        journal_forget_queued(journal);
        items_finish(journal, &journal->items, STATUS_CANCELLED);
        journal->needs_table = journal->wants_next = false;
        return true;
    }
    if (!volumes_is_preparing(journal->volumes) && journal->volumes->status == STATUS_FULL &&
        volumes_free_one(journal->volumes) == NULL)
        return journal_roll_full(journal);
    journal_prepare(journal, true);
    return false;
}

static void journal_finish_waiting(struct journal *journal)
{
    while (journal->items != NULL && journal->items->type == JOURNAL_ITEM_WAIT) {
        struct journal_item *item = journal->items;

        DL_DELETE(journal->items, item);
        journal->has_begun = true;
        item_finish(journal, item, STATUS_OK);
    }
}

static void journal_step(struct journal *journal)
{
    while (!journal->is_writing && journal->is_started) {
        if (journal->is_failed) {
            items_finish(journal, &journal->items, STATUS_IO);
            break;
        }
        if (!journal->needs_table && !journal->must_switch)
            journal_finish_waiting(journal);
        if (journal->items == NULL && !journal->needs_table && !journal->wants_next)
            break;
        if (!journal->must_switch && !journal->wants_next && journal_write_commit(journal)) {
            journal_write(journal);
            break;
        }
        if (!journal_roll(journal))
            break;
    }
    /* A volume that is about to be free is a better spare than a new file, which needs zeroes. */
    if (journal->is_started && !journal->is_failed &&
        journal->position >=
            volumes_prepare_at_bytes(journal->current) * (journal->expects_free ? 3 : 1) &&
        (journal->volumes->status != STATUS_FULL || volumes_free_one(journal->volumes) != NULL))
        journal_prepare(journal, false);
    journal_finish_close(journal);
}

static void journal_on_kick(struct env_req *req)
{
    struct journal *journal = CONTAINER_OF(req, struct journal, kick_req);

    journal->is_kicked = false;
    journal_step(journal);
}

static void journal_kick(struct journal *journal)
{
    if (journal->is_kicked || journal->is_writing)
        return;
    journal->is_kicked = true;
    env_defer(journal->env, &journal->kick_req, journal_on_kick);
}

void journal_submit(struct journal *journal, struct journal_item *item)
{
    ASSERT(!journal->is_closing);
    item->written_count = 0;
    item->written_bytes = 0;
    item->position = 0;
    item->status = STATUS_OK;
    if (item->segment != NULL)
        item->segment->pending_count++;
    journal->queue_bytes += item->blocks.size_bytes + JOURNAL_SMALL_ENTRY_BYTES;
    DL_APPEND(journal->items, item);
    journal_kick(journal);
}

void journal_stop_waiting(struct journal *journal)
{
    journal->is_ending = true;
    if (journal->is_started)
        journal_kick(journal);
}

void journal_start(struct journal *journal, const struct journal_tail *tail)
{
    ASSERT(!journal->is_started);
    journal->seq = journal->last_durable_seq = tail->last_seq;
    journal->current = tail->volume;
    journal->position = tail->position;
    journal->must_switch = tail->must_switch || tail->is_full;
    journal->run_count = tail->run_count;
    journal->block_count = tail->block_count;
    journal->is_started = true;
    if (journal->current == NULL) {
        journal->keep_back_at_ns = env_now_ns(journal->env) + JOURNAL_KEEP_BACK_MS * 1000000u;
        journal_switch(journal);
    } else {
        volume_set_state(journal->current, VOLUME_CURRENT);
        journal->needs_table = tail->position == JOURNAL_PAGE_BYTES;
        journal_space_find_reserve(journal);
    }
    journal_kick(journal);
}

void journal_close(struct journal *journal, void (*closed)(struct journal *journal))
{
    ASSERT(!journal->is_closing);
    journal->is_closing = true;
    journal->closed = closed;
    volumes_cancel(journal->volumes);
    if (!journal->is_started)
        items_finish(journal, &journal->items, STATUS_CANCELLED);
    journal_kick(journal);
}
