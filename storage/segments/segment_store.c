/* Life of a segment store: see segment_store.h. */
#include "storage/segments/segment_store_private.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "net/program/start_refusal.h"

#define SEGMENT_STORE_NEARLY_FULL_VOLUMES 2

struct segment_store *segment_store_create(const struct segment_store_options *options)
{
    struct segment_store *store =
        (struct segment_store *)mem_alloc(options->env->mem, sizeof(struct segment_store));
    struct volume_options volumes = {
        .env = options->env,
        .dir = options->dir,
        .cluster = options->cluster,
        .node = options->node,
        .disk = options->disk,
        .volume_bytes = options->volume_bytes,
        .grown_bytes_max = options->grown_bytes_max,
        .first_volume_bytes = options->first_volume_bytes,
        .files_limit = options->files_limit,
        .rows_bytes_limit = u64_min(options->index_bytes_limit / 4,
            u64_max(VOLUME_ROWS_BYTES_MAX, options->grown_bytes_max / 4)),
    };

    store->env = options->env;
    store->options = *options;
    volumes_init(&store->volumes, &volumes);
    store->spans =
        (struct read_spans){ .env = options->env, .bytes_max = options->read_bytes_limit / 4 };
    store->table = (struct segment_table){ .mem = options->env->mem };
    store->journal = (struct journal){
        .env = options->env,
        .volumes = &store->volumes,
        .table = &store->table,
        .incarnation = options->incarnation,
        .queue_bytes_limit = options->queue_bytes_limit,
        .on_failed = options->on_failed,
        .context = options->context,
    };
    store->catalog =
        (struct journal_catalog){ .journal = &store->journal, .span = options->catalog_span };
    return store;
}

void segment_store_destroy(struct segment_store *store)
{
    ASSERT(store->state == SEGMENT_STORE_NEW || store->state == SEGMENT_STORE_CLOSED);
    segment_store_shards_clear(store);
    segment_store_copy_forget_all(store);
    journal_catalog_deinit(&store->catalog);
    journal_deinit(&store->journal);
    segment_table_deinit(&store->table);
    volumes_deinit(&store->volumes);
    mem_free(store->env->mem, store);
}

static void segment_store_report(struct segment_store *store, enum status status)
{
    segment_store_cb done = store->done;

    store->done = NULL;
    done(store, status, store->context);
}

/* ---- changes of our own ---------------------------------------------------------------------- */

static void segment_store_on_changed(struct journal_item *item)
{
    struct segment_store *store = (struct segment_store *)item->context;
    struct segment *segment = item->segment;

    if (item->status == STATUS_OK && item->type == JOURNAL_ITEM_TRIM) {
        if (item->first == JOURNAL_TRIM_ALL && segment->pending_count == 0) {
            const struct segment old = *segment;

            segment_table_remove(&store->table, segment);
            segment_store_cold_on_deleted(store, &old);
        } else if (item->first != JOURNAL_TRIM_ALL) {
            segment_trim(&store->table, segment, u64_min(item->first, segment->durable));
        }
        store->move.is_due = true;
    }
    if (item->status != STATUS_OK && item->type == JOURNAL_ITEM_LOCATOR)
        segment->cold.is_recorded = false;
    if (item->status == STATUS_OK && item->type == JOURNAL_ITEM_SEALED) {
        store->move.round++; /* it may be clean now, and no volume is filled on a full disk */
        store->move.is_due = true;
    }
    mem_free(store->env->mem, item);
}

void segment_store_change(struct segment_store *store, enum journal_item_type type,
    struct segment *segment, uint64_t first)
{
    struct journal_item *item = (struct journal_item *)mem_alloc(store->env->mem, sizeof(*item));

    item->type = type;
    item->segment = segment;
    item->first = first;
    item->done = segment_store_on_changed;
    item->context = store;
    journal_submit(&store->journal, item);
}

void segment_store_mark(struct segment_store *store, struct segment *segment)
{
    if (segment_store_can_write(store))
        segment_store_change(store, JOURNAL_ITEM_MARK, segment, 0);
}

/* ---- limits ---------------------------------------------------------------------------------- */

/* As a full disk: no new blocks until some are trimmed. Only what stays until then counts. `part`
 * in eighths of the limit. */
static bool index_is_full(const struct segment_store *store, unsigned part)
{
    uint64_t limit_bytes = store->options.index_bytes_limit;

    return limit_bytes != 0 && store->table.runs_bytes >= limit_bytes / 8 * part;
}

bool segment_store_has_segment_space(const struct segment_store *store)
{
    uint32_t most = journal_space_segments_max(&store->journal);

    return journal_space_table_can_grow(&store->journal) &&
           store->table.segment_count < most - most / 32;
}

struct segment_limits segment_store_limits(const struct segment_store *store)
{
    return (struct segment_limits){
        .is_failed = !segment_store_can_write(store),
        .is_full = segment_store_is_full(store),
        .has_copy_space = journal_space_for_copies(&store->journal),
        .has_queue_space = store->journal.queue_bytes < store->journal.queue_bytes_limit,
        .has_segment_space = segment_store_has_segment_space(store),
        .has_table_space = journal_space_table_can_grow(&store->journal),
        .block_bytes_max =
            (uint32_t)u64_min(volumes_smallest_bytes(&store->volumes) / 2, BLOCK_BYTES_MAX),
    };
}

/* ---- recover --------------------------------------------------------------------------------- */

/* Said before anybody is asked: a disk that cannot take the first volume is the operator's. */
static void segment_store_on_first_space(struct env_req *req)
{
    struct segment_store *store = CONTAINER_OF(req, struct segment_store, req);
    uint64_t wanted = store->volumes.options.first_volume_bytes;

    if (req->status != STATUS_OK || store->space.free_bytes > wanted) {
        segment_store_report(store, STATUS_OK);
        return;
    }
    (void)text_format(store->error, sizeof(store->error),
        "no space in %s: the first volume takes %llu KiB, %llu KiB are free. Free some space",
        store->volumes.dir, (unsigned long long)(wanted >> 10),
        (unsigned long long)(store->space.free_bytes >> 10));
    segment_store_report(store, STATUS_FULL);
}

static void segment_store_on_recovered(struct journal_restart *restart)
{
    struct segment_store *store = CONTAINER_OF(restart, struct segment_store, restart);
    const struct journal_recover *op = &store->recover;

    store->state = SEGMENT_STORE_RECOVERED;
    store->tail = op->tail;
    store->stats.unreadable_pages = op->unreadable;
    if (op->is_tail_lost) /* of any segment */
        segment_store_set_unverified(store);
    if (op->status != STATUS_OK)
        (void)text_copy(store->error, sizeof(store->error), bytes_from_text(op->error));
    if (op->status != STATUS_OK || op->tail.volume != NULL ||
        volumes_spare(&store->volumes) != NULL) {
        segment_store_report(store, op->status);
        return;
    }
    env_path_space(
        store->env, &store->req, store->volumes.dir, &store->space, segment_store_on_first_space);
}

static void segment_store_on_dir_synced(struct env_req *req)
{
    struct segment_store *store = CONTAINER_OF(req, struct segment_store, req);

    if (req->status != STATUS_OK) {
        (void)text_format(store->error, sizeof(store->error), "cannot create %s: %s",
            store->volumes.dir, refusal_of_file(req->status));
        store->state = SEGMENT_STORE_RECOVERED;
        segment_store_report(store, req->status);
        return;
    }
    store->restart = (struct journal_restart){ .catalog = &store->catalog,
        .recover = &store->recover,
        .bytes_limit = store->options.index_bytes_limit / 2,
        .done = segment_store_on_recovered };
    journal_restart_start(&store->restart);
}

static void segment_store_on_dir_made(struct env_req *req)
{
    struct segment_store *store = CONTAINER_OF(req, struct segment_store, req);
    char parent[ENV_PATH_BYTES_MAX];

    if (req->status != STATUS_OK && req->status != STATUS_EXISTS) {
        segment_store_on_dir_synced(req);
        return;
    }
    (void)text_copy(parent, sizeof(parent), bytes_from_text(store->volumes.dir));
    char *slash = strrchr(parent, '/');
    if (slash != NULL && slash != parent)
        *slash = 0;
    else
        (void)text_copy(parent, sizeof(parent), bytes_from_text(slash == NULL ? "." : "/"));
    env_dir_sync(store->env, req, parent, segment_store_on_dir_synced);
}

void segment_store_recover(struct segment_store *store, segment_store_cb done, void *context)
{
    ASSERT(store->state == SEGMENT_STORE_NEW);
    store->done = done;
    store->context = context;
    env_dir_make(store->env, &store->req, store->volumes.dir, segment_store_on_dir_made);
}

/* ---- space ----------------------------------------------------------------------------------- */

static uint64_t segment_store_reserve(const struct segment_store *store)
{
    uint64_t kept_back_bytes = VOLUMES_KEPT_BACK * store->options.first_volume_bytes;

    return u64_min(
        u64_max(store->space.total_bytes / 20, kept_back_bytes), store->options.reserve_bytes);
}

static void segment_store_limit_space(struct segment_store *store)
{
    uint64_t limit_bytes = store->options.disk_bytes_limit;

    if (limit_bytes == 0)
        return;
    store->space.total_bytes = u64_min(store->space.total_bytes, limit_bytes);
    store->space.free_bytes = u64_min(
        store->space.free_bytes, limit_bytes - u64_min(limit_bytes, store->volumes.set.bytes));
}

static void segment_store_on_space_timer(struct env_timer *timer);

static void segment_store_on_space(struct env_req *req)
{
    struct segment_store *store = CONTAINER_OF(req, struct segment_store, space_req);

    store->is_space_asked = false;
    if (store->state >= SEGMENT_STORE_CLOSING)
        return;
    if (req->status == STATUS_OK) {
        segment_store_limit_space(store);
        uint64_t free_bytes = store->space.free_bytes;
        store->volumes.space_bytes = free_bytes - u64_min(free_bytes, segment_store_reserve(store));
        store->volumes.is_reserve_gone =
            free_bytes < VOLUMES_KEPT_BACK * store->options.first_volume_bytes;
        journal_retry_space(&store->journal);
        journal_renew_suspect(&store->journal);
        journal_keep_back(&store->journal, free_bytes);
        volumes_return_idle(&store->volumes, store->options.volume_idle_ms * 1000000u);
        journal_catalog_update(&store->catalog);
    }
    bool is_crowded = !segment_store_has_segment_space(store);
    if (is_crowded != store->is_crowded)
        LOG_EVENT(store->env, is_crowded ? LOG_ERROR : LOG_WARN,
            is_crowded ? "journal.crowded" : "journal.not_crowded", "segments=%u most=%u",
            store->table.segment_count, journal_space_segments_max(&store->journal));
    store->is_crowded = is_crowded;
    /* Before it comes to that, new segments go elsewhere. */
    uint64_t parts = (uint64_t)store->table.segment_count * 16;
    uint64_t most = journal_space_segments_max(&store->journal);
    store->is_nearly_crowded = parts >= most * (store->is_nearly_crowded ? 14 : 15);
    env_timer_after_ms(store->env, &store->space_timer, store->options.space_interval_ms,
        segment_store_on_space_timer);
    segment_store_move_begin(store);
}

static void segment_store_on_space_timer(struct env_timer *timer)
{
    struct segment_store *store = CONTAINER_OF(timer, struct segment_store, space_timer);

    store->is_space_asked = true;
    env_path_space(
        store->env, &store->space_req, store->volumes.dir, &store->space, segment_store_on_space);
}

bool segment_store_is_full(const struct segment_store *store)
{
    return store->state == SEGMENT_STORE_SERVING &&
           (journal_space_is_full(&store->journal) || index_is_full(store, 8));
}

uint64_t segment_store_space_bytes(const struct segment_store *store)
{
    if (store->state != SEGMENT_STORE_SERVING || store->volumes.space_bytes == UINT64_MAX)
        return UINT64_MAX;
    return journal_space_bytes(&store->journal) + volumes_more_space(&store->volumes) +
           store->volumes.space_bytes;
}

bool segment_store_is_nearly_full(const struct segment_store *store)
{
    if (store->state != SEGMENT_STORE_SERVING || store->volumes.status == STATUS_FULL)
        return store->state == SEGMENT_STORE_SERVING; /* no next volume could be made */
    if (index_is_full(store, 7))
        return true;
    if (store->volumes.space_bytes == UINT64_MAX)
        return false; /* nobody looked yet */
    return segment_store_space_bytes(store) <
           SEGMENT_STORE_NEARLY_FULL_VOLUMES * store->volumes.options.volume_bytes;
}

/* ---- start ----------------------------------------------------------------------------------- */

static void segment_store_on_started(struct journal_item *item)
{
    struct segment_store *store = CONTAINER_OF(item, struct segment_store, started);

    if (item->status != STATUS_OK)
        (void)text_format(store->error, sizeof(store->error),
            "the journal in %s cannot be written: %s", store->volumes.dir,
            refusal_of_file(item->status));
    store->volumes.is_boot_durable = item->status == STATUS_OK;
    segment_store_report(store, item->status);
}

static void segment_store_begin(struct segment_store *store)
{
    struct volume *volume;

    DL_FOREACH(store->volumes.set.list, volume)
    {
        bool is_next = volume->state == VOLUME_SPARE && store->tail.volume == NULL;

        if (!volume_is_small(volume) || is_next)
            continue;
        if (volume->state == VOLUME_SPARE)
            volume_set_state(volume, VOLUME_FREE);
        volume_keep_back(volume);
    }
    store->state = SEGMENT_STORE_SERVING;
    store->move.is_due = true; /* what was trimmed before the restart comes to no end by itself */
    journal_start(&store->journal, &store->tail);
    segment_store_unverified_begin(store);
    store->started =
        (struct journal_item){ .type = JOURNAL_ITEM_WAIT, .done = segment_store_on_started };
    journal_submit(&store->journal, &store->started);
    if (store->options.space_interval_ms > 0)
        segment_store_on_space_timer(&store->space_timer);
}

static void segment_store_on_first(struct volumes *volumes, void *context)
{
    struct segment_store *store = (struct segment_store *)context;

    if (volumes->status != STATUS_OK) {
        (void)text_format(store->error, sizeof(store->error),
            "cannot create the first volume in %s: %s", volumes->dir,
            refusal_of_file(volumes->status));
        segment_store_report(store, volumes->status);
        return;
    }
    segment_store_begin(store);
}

void segment_store_start(struct segment_store *store, segment_store_cb done, void *context)
{
    ASSERT(store->state == SEGMENT_STORE_RECOVERED);
    store->done = done;
    store->context = context;
    uint64_t smallest =
        u64_min(store->volumes.options.volume_bytes, store->volumes.options.first_volume_bytes);
    if (segment_table_row_bytes(&store->table) > smallest / 2) {
        (void)text_format(store->error, sizeof(store->error),
            "%s: %u segments are too many for volumes of %llu bytes, because each volume lists "
            "them all. Set --volume-bytes and --first-volume-bytes back to their earlier values",
            store->volumes.dir, store->table.segment_count, (unsigned long long)smallest);
        segment_store_report(store, STATUS_TOO_LARGE);
        return;
    }
    if (store->tail.volume == NULL && volumes_spare(&store->volumes) == NULL)
        volumes_prepare(&store->volumes, true, true, segment_store_on_first, store);
    else
        segment_store_begin(store);
}

/* ---- close ----------------------------------------------------------------------------------- */

static void segment_store_close_next(struct segment_store *store);

static void segment_store_on_file_closed(struct env_req *req)
{
    struct segment_store *store = CONTAINER_OF(req, struct segment_store, req);

    segment_store_close_next(store);
}

static void segment_store_on_idle(struct env_timer *timer)
{
    segment_store_close_next(CONTAINER_OF(timer, struct segment_store, space_timer));
}

static void segment_store_close_next(struct segment_store *store)
{
    struct volume *volume = store->volumes.opened;

    if (store->reading_count > 0 || store->is_space_asked || store->volumes.closing_count > 0 ||
        store->volumes.returning != NULL || store->catalog.is_busy) {
        env_timer_after_ms(store->env, &store->space_timer, 1, segment_store_on_idle);
        return;
    }
    if (volume != NULL) {
        env_file_close(
            store->env, &store->req, volumes_file_take(volume), segment_store_on_file_closed);
        return;
    }
    read_spans_clear(&store->spans);
    store->state = SEGMENT_STORE_CLOSED;
    segment_store_report(store, STATUS_OK);
}

static void segment_store_on_journal_closed(struct journal *journal)
{
    segment_store_close_next(CONTAINER_OF(journal, struct segment_store, journal));
}

void segment_store_close(struct segment_store *store, segment_store_cb done, void *context)
{
    ASSERT(store->state == SEGMENT_STORE_RECOVERED || store->state == SEGMENT_STORE_SERVING);
    ASSERT(store->done == NULL);
    store->state = SEGMENT_STORE_CLOSING;
    store->done = done;
    store->context = context;
    env_timer_stop(store->env, &store->space_timer);
    segment_store_move_stop(store);
    journal_close(&store->journal, segment_store_on_journal_closed);
}

/* ---- to look at ------------------------------------------------------------------------------ */

bool segment_store_is_slow(const struct segment_store *store)
{
    const struct journal *journal = &store->journal;
    uint64_t now_ns = env_now_ns(store->env);

    if (journal->is_writing && now_ns - journal->write_at_ns >= JOURNAL_SLOW_NS)
        return true;
    return journal->slow_at_ns != 0 && now_ns - journal->slow_at_ns < JOURNAL_SLOW_NS;
}

uint64_t segment_store_journal_seq(const struct segment_store *store)
{
    return store->journal.is_started ? store->journal.last_durable_seq : store->tail.last_seq;
}

void segment_store_metrics(const struct segment_store *store, struct storage_metrics *out)
{
    const struct journal *journal = &store->journal;
    const struct volumes *volumes = &store->volumes;

    *out = store->stats;
    out->commits = journal->stats.commits;
    out->commit_bytes = journal->stats.commit_bytes;
    out->commit_ns = journal->stats.commit_ns;
    out->blocks = journal->stats.blocks;
    out->block_bytes = journal->stats.block_bytes;
    out->volumes_switched = journal->stats.volumes_switched;
    out->queue_bytes = journal->queue_bytes;
    out->disk_failed = journal->is_failed;
    if (journal->is_writing)
        out->write_pending_s = (env_now_ns(store->env) - journal->write_at_ns) / 1000000000u;
    out->disk_full = segment_store_is_full(store);
    out->free_bytes = store->space.free_bytes;
    out->volumes = volumes->count;
    out->journal_bytes = volumes->set.bytes;
    out->filled_bytes = volumes->filled_bytes;
    out->volumes_recycled = volumes->recycled_count;
    out->volumes_returned = volumes->returned_count;
    out->segments = store->table.segment_count;
    out->segments_limit = journal_space_segments_max(journal);
    out->index_bytes =
        store->table.index_bytes + volumes->set.rows_bytes + volumes->set.rows_kept_bytes;
    for (const struct segment *segment = store->table.segments; segment != NULL;
         segment = (const struct segment *)segment->hh.next) {
        out->live_blocks += segment->durable - segment->first;
        out->limbo_segments += segment->health == STORAGE_LIMBO &&
                               segment->sealed_length == SEGMENT_OPEN && !segment->is_deleted;
        if (segment_is_written_off(segment))
            continue;
        out->corrupt_segments +=
            segment->health == STORAGE_CORRUPT || (segment->has_bad && !segment_is_whole(segment));
        out->short_segments += segment->sealed_length != SEGMENT_OPEN &&
                               segment->durable < segment->sealed_length && !segment->is_deleted &&
                               (segment->made_for == 0 || segment->made_for != segment->set_index);
    }
    out->incoming_segments = segment_store_copy_count(store);
    segment_store_move_metrics(store, out);
}
