/* Life of a depot: see depot.h. */
#include "storage/depot_private.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "storage/journal_write.h"
#include "storage/volumes_return.h"

#define DEPOT_NEARLY_FULL_VOLUMES 2

struct depot *depot_create(const struct depot_options *options)
{
    struct depot *depot = (struct depot *)mem_alloc(options->env->mem, sizeof(struct depot));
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

    depot->env = options->env;
    depot->options = *options;
    volumes_init(&depot->volumes, &volumes);
    segment_table_init(&depot->table, options->env->mem);
    struct journal_options journal = {
        .env = options->env,
        .volumes = &depot->volumes,
        .table = &depot->table,
        .incarnation = options->incarnation,
        .queue_bytes_limit = options->queue_bytes_limit,
        .on_failed = options->on_failed,
        .context = options->context,
    };
    journal_init(&depot->journal, &journal);
    return depot;
}

void depot_destroy(struct depot *depot)
{
    ASSERT(depot->state == DEPOT_NEW || depot->state == DEPOT_CLOSED);
    depot_shards_clear(depot);
    journal_deinit(&depot->journal);
    segment_table_deinit(&depot->table);
    volumes_deinit(&depot->volumes);
    mem_free(depot->env->mem, depot);
}

static void depot_report(struct depot *depot, enum status status)
{
    depot_cb done = depot->done;

    depot->done = NULL;
    done(depot, status, depot->context);
}

/* ---- changes of our own ---------------------------------------------------------------------- */

static void depot_on_changed(struct journal_item *item)
{
    struct depot_part *part = CONTAINER_OF(item, struct depot_part, item);
    struct depot *depot = part->depot;
    struct segment *segment = item->segment;

    if (item->status == STATUS_OK && item->type == JOURNAL_ITEM_TRIM) {
        if (item->first == JOURNAL_TRIM_ALL && segment->pending_count == 0)
            segment_table_remove(&depot->table, segment);
        else if (item->first != JOURNAL_TRIM_ALL)
            segment_trim(&depot->table, segment, u64_min(item->first, segment->durable));
        depot->move.is_due = true;
    }
    if (item->status == STATUS_OK && item->type == JOURNAL_ITEM_SEALED) {
        depot->move.round++; /* a doubt may have ended, and no volume is filled on a full disk */
        depot->move.is_due = true;
    }
    ASSERT(depot->change_count > 0);
    depot->change_count--;
    mem_free(depot->env->mem, part);
}

struct depot_part *depot_change(
    struct depot *depot, enum journal_item_type type, struct segment *segment)
{
    struct depot_part *part =
        (struct depot_part *)mem_alloc(depot->env->mem, sizeof(struct depot_part));

    part->depot = depot;
    part->item.type = type;
    part->item.segment = segment;
    part->item.done = depot_on_changed;
    depot->change_count++;
    return part;
}

/* Before start nothing is written; what was found is marked when it starts. */
static bool depot_can_write(const struct depot *depot)
{
    return depot->state == DEPOT_SERVING && !depot->journal.is_failed;
}

void depot_mark(struct depot *depot, struct segment *segment)
{
    if (depot_can_write(depot))
        journal_submit(&depot->journal, &depot_change(depot, JOURNAL_ITEM_MARK, segment)->item);
}

/* ---- what meta knows ------------------------------------------------------------------------- */

void depot_floor(struct depot *depot, struct shard_id shard, uint64_t epoch, struct owner_id owner)
{
    if (epoch == 0 || (depot->state != DEPOT_RECOVERED && !depot_doubt_is_open(depot)))
        return;
    if (segment_table_fence(&depot->table, shard) == NULL && depot->table.fence_count >= FENCES_MAX)
        return;
    segment_table_raise(&depot->table, shard, epoch, owner);
}

void depot_seal(struct depot *depot, struct segment_id id, uint64_t length, uint64_t index)
{
    struct segment *segment = segment_table_find(&depot->table, id);
    bool is_short;

    if (segment == NULL || segment->is_deleted || depot->state >= DEPOT_CLOSING)
        return;
    if (!segment_rules_seal(segment, length, index, &is_short)) {
        if (is_short) {
            depot->stats.seals_ignored++;
            LOG_EVENT(depot->env, LOG_ERROR, "seal.ignored",
                "shard=%llu epoch=%llu seq=%u length=%llu lac=%llu",
                (unsigned long long)id.shard.value, (unsigned long long)id.epoch, id.seq,
                (unsigned long long)length, (unsigned long long)segment->lac);
        }
        return;
    }
    /* The only replica, sealed at more than is here: it was here. */
    if (segment->replica_count == 1 && length > segment->durable && !segment->is_expected &&
        segment->stored == segment->durable && segment->health == STORAGE_CLEAN) {
        segment_doubt(segment, segment->durable);
        segment->suspect_length = u64_max(segment->suspect_length, length);
        segment->corrupt_at = SEGMENT_NOT_CORRUPT;
        depot->tail.must_switch = true;
        LOG_EVENT(depot->env, LOG_WARN, "segment.corrupt",
            "shard=%llu epoch=%llu seq=%u index=%llu", (unsigned long long)id.shard.value,
            (unsigned long long)id.epoch, id.seq, (unsigned long long)segment->durable);
        depot_mark(depot, segment);
    }
    if (depot_can_write(depot))
        journal_submit(&depot->journal, &depot_change(depot, JOURNAL_ITEM_SEALED, segment)->item);
}

void depot_trim(struct depot *depot, struct shard_id shard, uint64_t position)
{
    struct fence *fence = segment_table_fence(&depot->table, shard);

    if (depot->state >= DEPOT_CLOSING || fence == NULL || position <= fence->trim)
        return;
    fence->trim = position;
    depot_names_trim(depot, shard, position);
}

/* Not let go before that is durable: a volume that was used again and a table that still counts on
 * its blocks would look like a loss. */
void depot_trim_segment(struct depot *depot, struct segment *segment, uint64_t first)
{
    if (BUG(depot->env, trim_not_durable) && first != JOURNAL_TRIM_ALL) {
        segment_trim(&depot->table, segment, u64_min(first, segment->durable));
        return;
    }
    if (depot_can_write(depot)) {
        struct depot_part *part = depot_change(depot, JOURNAL_ITEM_TRIM, segment);

        part->item.first = first;
        journal_submit(&depot->journal, &part->item);
    } else if (first != JOURNAL_TRIM_ALL) {
        segment->trim_wanted = u64_max(segment->trim_wanted, first);
    }
}

void depot_delete(struct depot *depot, struct segment_id id)
{
    struct segment *segment = segment_table_find(&depot->table, id);

    if (segment == NULL || segment->is_deleted || depot->state >= DEPOT_CLOSING)
        return;
    segment->is_deleted = true;
    depot_trim_segment(depot, segment, JOURNAL_TRIM_ALL);
}

/* As a full disk: no new blocks until some are trimmed. Only what stays until then counts. `part`
 * in eighths of the limit. */
static bool index_is_full(const struct depot *depot, unsigned part)
{
    uint64_t limit_bytes = depot->options.index_bytes_limit;

    return limit_bytes != 0 && depot->table.runs_bytes >= limit_bytes / 8 * part;
}

bool depot_has_segment_room(const struct depot *depot)
{
    uint32_t most = journal_write_segments_max(&depot->journal);

    return journal_write_has_table_room(&depot->journal) &&
           depot->table.segment_count < most - most / 32;
}

void depot_limits(const struct depot *depot, struct segment_limits *out)
{
    bool is_serving = depot->state == DEPOT_SERVING;

    *out = (struct segment_limits){
        .is_failed = depot->journal.is_failed || !is_serving,
        .is_full = depot_is_full(depot),
        .has_copy_room = journal_room_for_copies(&depot->journal),
        .has_queue_room = journal_has_queue_room(&depot->journal),
        .has_segment_room = depot_has_segment_room(depot),
        .has_table_room = journal_write_has_table_room(&depot->journal),
        .block_bytes_max = journal_block_bytes_max(&depot->journal),
    };
}

/* ---- recover --------------------------------------------------------------------------------- */

/* Said before anybody is asked: a disk that cannot take the first volume is the operator's. */
static void depot_on_first_space(struct env_req *req)
{
    struct depot *depot = CONTAINER_OF(req, struct depot, req);
    uint64_t wanted = depot->volumes.options.first_volume_bytes;

    if (req->status != STATUS_OK || depot->space.free_bytes > wanted) {
        depot_report(depot, STATUS_OK);
        return;
    }
    (void)text_format(depot->error, sizeof(depot->error),
        "no space in %s: the first volume takes %llu KiB, %llu KiB are free", depot->volumes.dir,
        (unsigned long long)(wanted >> 10), (unsigned long long)(depot->space.free_bytes >> 10));
    depot_report(depot, STATUS_FULL);
}

static void depot_on_recovered(struct journal_recover *op)
{
    struct depot *depot = CONTAINER_OF(op, struct depot, recover);

    depot->state = DEPOT_RECOVERED;
    depot->tail = op->tail;
    depot->stats.unreadable_at_boot = op->unreadable;
    if (op->is_tail_lost) /* of any segment */
        depot_doubt(depot);
    if (op->status != STATUS_OK)
        (void)text_copy(depot->error, sizeof(depot->error), bytes_from_text(op->error));
    if (op->status != STATUS_OK || op->tail.volume != NULL ||
        volumes_spare(&depot->volumes) != NULL) {
        depot_report(depot, op->status);
        return;
    }
    env_path_space(
        depot->env, &depot->req, depot->volumes.dir, &depot->space, depot_on_first_space);
}

static void depot_on_dir_synced(struct env_req *req)
{
    struct depot *depot = CONTAINER_OF(req, struct depot, req);

    if (req->status != STATUS_OK) {
        (void)text_format(depot->error, sizeof(depot->error), "cannot make %s: %s",
            depot->volumes.dir, status_text(req->status));
        depot->state = DEPOT_RECOVERED;
        depot_report(depot, req->status);
        return;
    }
    depot->recover.env = depot->env;
    depot->recover.volumes = &depot->volumes;
    depot->recover.table = &depot->table;
    depot->recover.done = depot_on_recovered;
    journal_recover_start(&depot->recover);
}

static void depot_on_dir_made(struct env_req *req)
{
    struct depot *depot = CONTAINER_OF(req, struct depot, req);
    char parent[ENV_PATH_BYTES_MAX];

    if (req->status != STATUS_OK && req->status != STATUS_EXISTS) {
        depot_on_dir_synced(req);
        return;
    }
    (void)text_copy(parent, sizeof(parent), bytes_from_text(depot->volumes.dir));
    char *slash = strrchr(parent, '/');
    if (slash != NULL && slash != parent)
        *slash = 0;
    else
        (void)text_copy(parent, sizeof(parent), bytes_from_text(slash == NULL ? "." : "/"));
    env_dir_sync(depot->env, req, parent, depot_on_dir_synced);
}

void depot_recover(struct depot *depot, depot_cb done, void *context)
{
    ASSERT(depot->state == DEPOT_NEW);
    depot->done = done;
    depot->context = context;
    env_dir_make(depot->env, &depot->req, depot->volumes.dir, depot_on_dir_made);
}

/* ---- space ----------------------------------------------------------------------------------- */

static uint64_t depot_reserve(const struct depot *depot)
{
    uint64_t kept_back_bytes = VOLUMES_KEPT_BACK * depot->options.first_volume_bytes;

    return u64_min(
        u64_max(depot->space.total_bytes / 20, kept_back_bytes), depot->options.reserve_bytes);
}

static void depot_on_space_timer(struct env_timer *timer);

static void depot_on_space(struct env_req *req)
{
    struct depot *depot = CONTAINER_OF(req, struct depot, space_req);

    depot->is_space_asked = false;
    if (depot->state >= DEPOT_CLOSING)
        return;
    if (req->status == STATUS_OK) {
        uint64_t free_bytes = depot->space.free_bytes;
        depot->volumes.space_bytes = free_bytes - u64_min(free_bytes, depot_reserve(depot));
        depot->volumes.is_reserve_gone =
            free_bytes < VOLUMES_KEPT_BACK * depot->options.first_volume_bytes;
        journal_retry_space(&depot->journal);
        journal_keep_back(&depot->journal, free_bytes);
        volumes_return_idle(&depot->volumes, depot->options.volume_idle_ms * 1000000u);
    }
    bool is_crowded = !depot_has_segment_room(depot);
    if (is_crowded != depot->is_crowded)
        LOG_EVENT(depot->env, is_crowded ? LOG_ERROR : LOG_WARN,
            is_crowded ? "journal.crowded" : "journal.not_crowded", "segments=%u most=%u",
            depot->table.segment_count, journal_write_segments_max(&depot->journal));
    depot->is_crowded = is_crowded;
    /* Before it comes to that, new segments go elsewhere. */
    uint64_t parts = (uint64_t)depot->table.segment_count * 16;
    uint64_t most = journal_write_segments_max(&depot->journal);
    depot->is_nearly_crowded = parts >= most * (depot->is_nearly_crowded ? 14 : 15);
    env_timer_after_ms(
        depot->env, &depot->space_timer, depot->options.space_interval_ms, depot_on_space_timer);
    depot_move_begin(depot);
}

static void depot_on_space_timer(struct env_timer *timer)
{
    struct depot *depot = CONTAINER_OF(timer, struct depot, space_timer);

    depot->is_space_asked = true;
    env_path_space(
        depot->env, &depot->space_req, depot->volumes.dir, &depot->space, depot_on_space);
}

bool depot_is_full(const struct depot *depot)
{
    return depot->state == DEPOT_SERVING &&
           (journal_room_is_full(&depot->journal) || index_is_full(depot, 8));
}

uint64_t depot_room_bytes(const struct depot *depot)
{
    if (depot->state != DEPOT_SERVING || depot->volumes.space_bytes == UINT64_MAX)
        return UINT64_MAX;
    return journal_room_bytes(&depot->journal) + volumes_more_room(&depot->volumes) +
           depot->volumes.space_bytes;
}

bool depot_is_nearly_full(const struct depot *depot)
{
    if (depot->state != DEPOT_SERVING || depot->volumes.status == STATUS_FULL)
        return depot->state == DEPOT_SERVING; /* no next volume could be made */
    if (index_is_full(depot, 7))
        return true;
    if (depot->volumes.space_bytes == UINT64_MAX)
        return false; /* nobody looked yet */
    return depot_room_bytes(depot) <
           DEPOT_NEARLY_FULL_VOLUMES * depot->volumes.options.volume_bytes;
}

/* ---- start ----------------------------------------------------------------------------------- */

static void depot_on_started(struct journal_item *item)
{
    struct depot_part *part = CONTAINER_OF(item, struct depot_part, item);
    struct depot *depot = part->depot;
    enum status status = item->status;

    depot->change_count--;
    mem_free(depot->env->mem, part);
    if (status != STATUS_OK)
        (void)text_format(depot->error, sizeof(depot->error),
            "the journal in %s cannot be written: %s", depot->volumes.dir, status_text(status));
    depot_report(depot, status);
}

static void depot_begin(struct depot *depot)
{
    struct depot_part *part;
    struct volume *volume;

    DL_FOREACH(depot->volumes.list, volume)
    {
        bool is_next = volume->state == VOLUME_SPARE && depot->tail.volume == NULL;

        if (!volume_is_small(volume) || is_next)
            continue;
        if (volume->state == VOLUME_SPARE)
            volume_set_state(volume, VOLUME_FREE);
        volume_keep_back(volume);
    }
    depot->state = DEPOT_SERVING;
    depot->move.is_due = true; /* what was trimmed before the restart comes to no end by itself */
    journal_start(&depot->journal, &depot->tail);
    depot_doubt_begin(depot);
    part = depot_change(depot, JOURNAL_ITEM_WAIT, NULL);
    part->item.done = depot_on_started;
    journal_submit(&depot->journal, &part->item);
    if (depot->options.space_interval_ms > 0)
        depot_on_space_timer(&depot->space_timer);
}

static void depot_on_first(struct volumes *volumes, void *context)
{
    struct depot *depot = (struct depot *)context;

    if (volumes->status != STATUS_OK) {
        (void)text_format(depot->error, sizeof(depot->error),
            "cannot make the first volume in %s: %s", volumes->dir, status_text(volumes->status));
        depot_report(depot, volumes->status);
        return;
    }
    depot_begin(depot);
}

void depot_start(struct depot *depot, depot_cb done, void *context)
{
    ASSERT(depot->state == DEPOT_RECOVERED);
    depot->done = done;
    depot->context = context;
    uint64_t smallest =
        u64_min(depot->volumes.options.volume_bytes, depot->volumes.options.first_volume_bytes);
    if (segment_table_row_bytes(&depot->table) > smallest / 2) {
        (void)text_format(depot->error, sizeof(depot->error),
            "%u segments are too many for volumes of %llu bytes: each begins with all of them; "
            "volume-bytes and first-volume-bytes must be what they were",
            depot->table.segment_count, (unsigned long long)smallest);
        depot_report(depot, STATUS_TOO_LARGE);
        return;
    }
    if (depot->tail.volume == NULL && volumes_spare(&depot->volumes) == NULL)
        volumes_prepare(&depot->volumes, true, true, depot_on_first, depot);
    else
        depot_begin(depot);
}

void depot_stop_waiting(struct depot *depot)
{
    journal_stop_waiting(&depot->journal);
}

/* ---- close ----------------------------------------------------------------------------------- */

static void depot_close_next(struct depot *depot);

static void depot_on_file_closed(struct env_req *req)
{
    struct depot *depot = CONTAINER_OF(req, struct depot, req);

    depot_close_next(depot);
}

static void depot_on_idle(struct env_timer *timer)
{
    depot_close_next(CONTAINER_OF(timer, struct depot, space_timer));
}

static void depot_close_next(struct depot *depot)
{
    struct volume *volume = depot->volumes.opened;

    if (depot->reading_count > 0 || depot->is_space_asked || depot->volumes.closing_count > 0 ||
        depot->volumes.returning != NULL) {
        env_timer_after_ms(depot->env, &depot->space_timer, 1, depot_on_idle);
        return;
    }
    if (volume != NULL) {
        env_file_close(depot->env, &depot->req, volume_file_take(volume), depot_on_file_closed);
        return;
    }
    depot->state = DEPOT_CLOSED;
    depot_report(depot, STATUS_OK);
}

static void depot_on_journal_closed(struct journal *journal, void *context)
{
    (void)journal;
    depot_close_next((struct depot *)context);
}

void depot_close(struct depot *depot, depot_cb done, void *context)
{
    ASSERT(depot->state == DEPOT_RECOVERED || depot->state == DEPOT_SERVING);
    ASSERT(depot->done == NULL);
    depot->state = DEPOT_CLOSING;
    depot->done = done;
    depot->context = context;
    env_timer_stop(depot->env, &depot->space_timer);
    env_timer_stop(depot->env, &depot->move.timer);
    journal_close(&depot->journal, depot_on_journal_closed, depot);
}

/* ---- to look at ------------------------------------------------------------------------------ */

const char *depot_error(const struct depot *depot)
{
    return depot->error;
}

const struct depot_stats *depot_stats(const struct depot *depot)
{
    return &depot->stats;
}

const struct journal_stats *depot_journal_stats(const struct depot *depot)
{
    return &depot->journal.stats;
}

bool depot_is_nearly_crowded(const struct depot *depot)
{
    return depot->is_nearly_crowded;
}

bool depot_is_slow(const struct depot *depot)
{
    const struct journal *journal = &depot->journal;
    uint64_t now_ns = env_now_ns(depot->env);

    if (journal->is_writing && now_ns - journal->write_at_ns >= JOURNAL_SLOW_NS)
        return true;
    return journal->slow_at_ns != 0 && now_ns - journal->slow_at_ns < JOURNAL_SLOW_NS;
}

bool depot_is_failed(const struct depot *depot)
{
    return depot->journal.is_failed;
}

struct segment_table *depot_table(struct depot *depot)
{
    return &depot->table;
}

const struct journal_scan *depot_scan(const struct depot *depot)
{
    return &depot->recover.scan;
}

uint64_t depot_journal_seq(const struct depot *depot)
{
    return depot->journal.is_started ? depot->journal.last_durable_seq : depot->tail.last_seq;
}

bool depot_was_torn(const struct depot *depot)
{
    return depot->recover.is_torn;
}

void depot_gauges(const struct depot *depot, struct depot_gauges *out)
{
    const struct segment *segment;

    *out = (struct depot_gauges){
        .segments_max = journal_write_segments_max(&depot->journal),
        .volumes = depot->volumes.count,
        .queue_bytes = depot->journal.queue_bytes,
        .segments = depot->table.segment_count,
        .journal_bytes = depot->volumes.bytes,
        .index_bytes =
            depot->table.index_bytes + depot->volumes.rows_bytes + depot->volumes.rows_kept_bytes,
        .free_bytes = depot->space.free_bytes,
        .filled_bytes = depot->volumes.filled_bytes,
        .recycled = depot->volumes.recycled_count,
        .returned = depot->volumes.returned_count,
    };
    for (segment = depot->table.segments; segment != NULL;
         segment = (const struct segment *)segment->hh.next) {
        out->blocks += segment->durable - segment->first;
        out->corrupt_segments += segment->health == STORAGE_CORRUPT || segment->has_bad;
    }
}
