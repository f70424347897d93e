/* Life of a segment store: see segment_store.h. */
#include "storage/segment_store_private.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "storage/journal_write.h"
#include "storage/volumes_return.h"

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
        .first_volume_bytes = options->first_volume_bytes,
        .files_limit = options->files_limit,
        .rows_bytes_limit = u64_min(options->index_bytes_limit / 4, VOLUME_ROWS_BYTES_MAX),
    };

    store->env = options->env;
    store->options = *options;
    volumes_init(&store->volumes, &volumes);
    segment_table_init(&store->table, options->env->mem);
    struct journal_options journal = {
        .env = options->env,
        .volumes = &store->volumes,
        .table = &store->table,
        .incarnation = options->incarnation,
        .queue_bytes_limit = options->queue_bytes_limit,
        .on_failed = options->on_failed,
        .context = options->context,
    };
    journal_init(&store->journal, &journal);
    return store;
}

void segment_store_destroy(struct segment_store *store)
{
    ASSERT(store->state == SEGMENT_STORE_NEW || store->state == SEGMENT_STORE_CLOSED);
    segment_store_shards_clear(store);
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
    struct segment_store_part *part = CONTAINER_OF(item, struct segment_store_part, item);
    struct segment_store *store = part->store;
    struct segment *segment = item->segment;

    if (item->status == STATUS_OK && item->type == JOURNAL_ITEM_TRIM) {
        if (item->first == JOURNAL_TRIM_ALL && segment->pending_count == 0)
            segment_table_remove(&store->table, segment);
        else if (item->first != JOURNAL_TRIM_ALL)
            segment_trim(&store->table, segment, u64_min(item->first, segment->durable));
        store->move.is_due = true;
    }
    if (item->status == STATUS_OK && item->type == JOURNAL_ITEM_SEALED) {
        store->move.round++; /* it may be verified now, and no volume is filled on a full disk */
        store->move.is_due = true;
    }
    ASSERT(store->change_count > 0);
    store->change_count--;
    mem_free(store->env->mem, part);
}

struct segment_store_part *segment_store_change(
    struct segment_store *store, enum journal_item_type type, struct segment *segment)
{
    struct segment_store_part *part =
        (struct segment_store_part *)mem_alloc(store->env->mem, sizeof(struct segment_store_part));

    part->store = store;
    part->item.type = type;
    part->item.segment = segment;
    part->item.done = segment_store_on_changed;
    store->change_count++;
    return part;
}

/* Before start nothing is written; what was found is marked when it starts. */
static bool segment_store_can_write(const struct segment_store *store)
{
    return store->state == SEGMENT_STORE_SERVING && !store->journal.is_failed;
}

void segment_store_mark(struct segment_store *store, struct segment *segment)
{
    if (segment_store_can_write(store))
        journal_submit(
            &store->journal, &segment_store_change(store, JOURNAL_ITEM_MARK, segment)->item);
}

/* ---- what meta knows ------------------------------------------------------------------------- */

void segment_store_floor(
    struct segment_store *store, struct shard_id shard, uint64_t epoch, struct owner_id owner)
{
    if (epoch == 0 ||
        (store->state != SEGMENT_STORE_RECOVERED && !segment_store_unverified_is_open(store)))
        return;
    if (segment_table_fence(&store->table, shard) == NULL && store->table.fence_count >= FENCES_MAX)
        return;
    segment_table_raise(&store->table, shard, epoch, owner);
}

void segment_store_seal(
    struct segment_store *store, struct segment_id id, uint64_t length, uint64_t index)
{
    struct segment *segment = segment_table_find(&store->table, id);
    bool is_short;

    if (segment == NULL || segment->is_deleted || store->state >= SEGMENT_STORE_CLOSING)
        return;
    if (!segment_rules_seal(segment, length, index, &is_short)) {
        if (is_short) {
            store->stats.seals_ignored++;
            LOG_EVENT(store->env, LOG_ERROR, "seal.ignored",
                "shard=%llu epoch=%llu seq=%u length=%llu lac=%llu",
                (unsigned long long)id.shard.value, (unsigned long long)id.epoch, id.seq,
                (unsigned long long)length, (unsigned long long)segment->lac);
        }
        return;
    }
    /* The only replica, sealed at more than is here: it was here. */
    if (segment->replica_count == 1 && length > segment->durable && !segment->is_expected &&
        segment->stored == segment->durable && segment->health == STORAGE_CLEAN) {
        segment_unverified(segment, segment->durable);
        segment->suspect_length = u64_max(segment->suspect_length, length);
        segment->corrupt_at = SEGMENT_NOT_CORRUPT;
        store->tail.must_switch = true;
        LOG_EVENT(store->env, LOG_WARN, "segment.corrupt",
            "shard=%llu epoch=%llu seq=%u index=%llu", (unsigned long long)id.shard.value,
            (unsigned long long)id.epoch, id.seq, (unsigned long long)segment->durable);
        segment_store_mark(store, segment);
    }
    if (segment_store_can_write(store))
        journal_submit(
            &store->journal, &segment_store_change(store, JOURNAL_ITEM_SEALED, segment)->item);
}

void segment_store_trim(struct segment_store *store, struct shard_id shard, uint64_t position)
{
    struct fence *fence = segment_table_fence(&store->table, shard);

    if (store->state >= SEGMENT_STORE_CLOSING || fence == NULL || position <= fence->trim)
        return;
    fence->trim = position;
    segment_store_names_trim(store, shard, position);
}

/* Not let go before that is durable: a volume that was used again and a table that still counts on
 * its blocks would look like a loss. */
void segment_store_trim_segment(
    struct segment_store *store, struct segment *segment, uint64_t first)
{
    if (BUG(store->env, trim_not_durable) && first != JOURNAL_TRIM_ALL) {
        segment_trim(&store->table, segment, u64_min(first, segment->durable));
        return;
    }
    if (segment_store_can_write(store)) {
        struct segment_store_part *part = segment_store_change(store, JOURNAL_ITEM_TRIM, segment);

        part->item.first = first;
        journal_submit(&store->journal, &part->item);
    } else if (first != JOURNAL_TRIM_ALL) {
        segment->trim_wanted = u64_max(segment->trim_wanted, first);
    }
}

void segment_store_delete(struct segment_store *store, struct segment_id id)
{
    struct segment *segment = segment_table_find(&store->table, id);

    if (segment == NULL || segment->is_deleted || store->state >= SEGMENT_STORE_CLOSING)
        return;
    segment->is_deleted = true;
    segment_store_trim_segment(store, segment, JOURNAL_TRIM_ALL);
}

/* As a full disk: no new blocks until some are trimmed. Only what stays until then counts. `part`
 * in eighths of the limit. */
static bool index_is_full(const struct segment_store *store, unsigned part)
{
    uint64_t limit_bytes = store->options.index_bytes_limit;

    return limit_bytes != 0 && store->table.runs_bytes >= limit_bytes / 8 * part;
}

bool segment_store_has_segment_space(const struct segment_store *store)
{
    uint32_t most = journal_write_segments_max(&store->journal);

    return journal_write_has_table_space(&store->journal) &&
           store->table.segment_count < most - most / 32;
}

void segment_store_limits(const struct segment_store *store, struct segment_limits *out)
{
    bool is_serving = store->state == SEGMENT_STORE_SERVING;

    *out = (struct segment_limits){
        .is_failed = store->journal.is_failed || !is_serving,
        .is_full = segment_store_is_full(store),
        .has_copy_space = journal_space_for_copies(&store->journal),
        .has_queue_space = journal_has_queue_space(&store->journal),
        .has_segment_space = segment_store_has_segment_space(store),
        .has_table_space = journal_write_has_table_space(&store->journal),
        .block_bytes_max = journal_block_bytes_max(&store->journal),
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
        "no space in %s: the first volume takes %llu KiB, %llu KiB are free", store->volumes.dir,
        (unsigned long long)(wanted >> 10), (unsigned long long)(store->space.free_bytes >> 10));
    segment_store_report(store, STATUS_FULL);
}

static void segment_store_on_recovered(struct journal_recover *op)
{
    struct segment_store *store = CONTAINER_OF(op, struct segment_store, recover);

    store->state = SEGMENT_STORE_RECOVERED;
    store->tail = op->tail;
    store->stats.unreadable_at_boot = op->unreadable;
    if (op->is_tail_lost) /* of any segment */
        segment_store_unverified(store);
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
        (void)text_format(store->error, sizeof(store->error), "cannot make %s: %s",
            store->volumes.dir, status_text(req->status));
        store->state = SEGMENT_STORE_RECOVERED;
        segment_store_report(store, req->status);
        return;
    }
    store->recover.env = store->env;
    store->recover.volumes = &store->volumes;
    store->recover.table = &store->table;
    store->recover.done = segment_store_on_recovered;
    journal_recover_start(&store->recover);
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

static void segment_store_on_space_timer(struct env_timer *timer);

static void segment_store_on_space(struct env_req *req)
{
    struct segment_store *store = CONTAINER_OF(req, struct segment_store, space_req);

    store->is_space_asked = false;
    if (store->state >= SEGMENT_STORE_CLOSING)
        return;
    if (req->status == STATUS_OK) {
        uint64_t free_bytes = store->space.free_bytes;
        store->volumes.space_bytes = free_bytes - u64_min(free_bytes, segment_store_reserve(store));
        store->volumes.is_reserve_gone =
            free_bytes < VOLUMES_KEPT_BACK * store->options.first_volume_bytes;
        journal_retry_space(&store->journal);
        journal_keep_back(&store->journal, free_bytes);
        volumes_return_idle(&store->volumes, store->options.volume_idle_ms * 1000000u);
    }
    bool is_crowded = !segment_store_has_segment_space(store);
    if (is_crowded != store->is_crowded)
        LOG_EVENT(store->env, is_crowded ? LOG_ERROR : LOG_WARN,
            is_crowded ? "journal.crowded" : "journal.not_crowded", "segments=%u most=%u",
            store->table.segment_count, journal_write_segments_max(&store->journal));
    store->is_crowded = is_crowded;
    /* Before it comes to that, new segments go elsewhere. */
    uint64_t parts = (uint64_t)store->table.segment_count * 16;
    uint64_t most = journal_write_segments_max(&store->journal);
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
    struct segment_store_part *part = CONTAINER_OF(item, struct segment_store_part, item);
    struct segment_store *store = part->store;
    enum status status = item->status;

    store->change_count--;
    mem_free(store->env->mem, part);
    if (status != STATUS_OK)
        (void)text_format(store->error, sizeof(store->error),
            "the journal in %s cannot be written: %s", store->volumes.dir, status_text(status));
    segment_store_report(store, status);
}

static void segment_store_begin(struct segment_store *store)
{
    struct segment_store_part *part;
    struct volume *volume;

    DL_FOREACH(store->volumes.list, volume)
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
    part = segment_store_change(store, JOURNAL_ITEM_WAIT, NULL);
    part->item.done = segment_store_on_started;
    journal_submit(&store->journal, &part->item);
    if (store->options.space_interval_ms > 0)
        segment_store_on_space_timer(&store->space_timer);
}

static void segment_store_on_first(struct volumes *volumes, void *context)
{
    struct segment_store *store = (struct segment_store *)context;

    if (volumes->status != STATUS_OK) {
        (void)text_format(store->error, sizeof(store->error),
            "cannot make the first volume in %s: %s", volumes->dir, status_text(volumes->status));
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
            "%u segments are too many for volumes of %llu bytes: each begins with all of them; "
            "volume-bytes and first-volume-bytes must be what they were",
            store->table.segment_count, (unsigned long long)smallest);
        segment_store_report(store, STATUS_TOO_LARGE);
        return;
    }
    if (store->tail.volume == NULL && volumes_spare(&store->volumes) == NULL)
        volumes_prepare(&store->volumes, true, true, segment_store_on_first, store);
    else
        segment_store_begin(store);
}

void segment_store_stop_waiting(struct segment_store *store)
{
    journal_stop_waiting(&store->journal);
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
        store->volumes.returning != NULL) {
        env_timer_after_ms(store->env, &store->space_timer, 1, segment_store_on_idle);
        return;
    }
    if (volume != NULL) {
        env_file_close(
            store->env, &store->req, volume_file_take(volume), segment_store_on_file_closed);
        return;
    }
    store->state = SEGMENT_STORE_CLOSED;
    segment_store_report(store, STATUS_OK);
}

static void segment_store_on_journal_closed(struct journal *journal, void *context)
{
    (void)journal;
    segment_store_close_next((struct segment_store *)context);
}

void segment_store_close(struct segment_store *store, segment_store_cb done, void *context)
{
    ASSERT(store->state == SEGMENT_STORE_RECOVERED || store->state == SEGMENT_STORE_SERVING);
    ASSERT(store->done == NULL);
    store->state = SEGMENT_STORE_CLOSING;
    store->done = done;
    store->context = context;
    env_timer_stop(store->env, &store->space_timer);
    env_timer_stop(store->env, &store->move.timer);
    journal_close(&store->journal, segment_store_on_journal_closed, store);
}

/* ---- to look at ------------------------------------------------------------------------------ */

const char *segment_store_error(const struct segment_store *store)
{
    return store->error;
}

const struct segment_store_stats *segment_store_stats(const struct segment_store *store)
{
    return &store->stats;
}

const struct journal_stats *segment_store_journal_stats(const struct segment_store *store)
{
    return &store->journal.stats;
}

bool segment_store_is_nearly_crowded(const struct segment_store *store)
{
    return store->is_nearly_crowded;
}

bool segment_store_is_slow(const struct segment_store *store)
{
    const struct journal *journal = &store->journal;
    uint64_t now_ns = env_now_ns(store->env);

    if (journal->is_writing && now_ns - journal->write_at_ns >= JOURNAL_SLOW_NS)
        return true;
    return journal->slow_at_ns != 0 && now_ns - journal->slow_at_ns < JOURNAL_SLOW_NS;
}

bool segment_store_is_failed(const struct segment_store *store)
{
    return store->journal.is_failed;
}

struct segment_table *segment_store_table(struct segment_store *store)
{
    return &store->table;
}

const struct journal_scan *segment_store_scan(const struct segment_store *store)
{
    return &store->recover.scan;
}

uint64_t segment_store_journal_seq(const struct segment_store *store)
{
    return store->journal.is_started ? store->journal.last_durable_seq : store->tail.last_seq;
}

bool segment_store_was_torn(const struct segment_store *store)
{
    return store->recover.is_torn;
}

void segment_store_gauges(const struct segment_store *store, struct segment_store_gauges *out)
{
    const struct segment *segment;

    *out = (struct segment_store_gauges){
        .segments_max = journal_write_segments_max(&store->journal),
        .volumes = store->volumes.count,
        .queue_bytes = store->journal.queue_bytes,
        .segments = store->table.segment_count,
        .journal_bytes = store->volumes.bytes,
        .index_bytes =
            store->table.index_bytes + store->volumes.rows_bytes + store->volumes.rows_kept_bytes,
        .free_bytes = store->space.free_bytes,
        .filled_bytes = store->volumes.filled_bytes,
        .recycled = store->volumes.recycled_count,
        .returned = store->volumes.returned_count,
    };
    for (segment = store->table.segments; segment != NULL;
         segment = (const struct segment *)segment->hh.next) {
        out->blocks += segment->durable - segment->first;
        out->corrupt_segments += segment->health == STORAGE_CORRUPT || segment->has_bad;
    }
}
