/* Makes one volume ready at a time: see volumes.h. The pause after each step is at least as long as
 * the step took, so that zero-filling gets at most half of the disk; an urgent one does not pause.
 *
 * A commit that finds a step at the disk waits for it. So while commits come, the next volume is
 * paced: a step begins when a commit has just ended and has made it due, or after VOLUME_QUIET_NS.
 * The latter sets the pace below some 6 MB/s of commits. */
#include "base/assert.h"
#include "storage/core/disk_sizing.h"
#include "storage/journal/volumes.h"

#define VOLUME_FILL_STEP_BYTES KIB(256)
/* A journal without a commit for so long is quiet. It is also the longest pause of a paced volume:
 * no other one is prepared meanwhile. */
#define VOLUME_QUIET_NS 20000000u
/* So much may pile up where the file system knows no direct writes. */
#define VOLUME_FILL_SYNC_BYTES MIB(8)
#define VOLUME_SPACE_PARTS     16u

/* Not every step is synced: a growing file would write its inode each time. */
#define VOLUME_FILL_FLAGS (ENV_FILE_WRITE | ENV_FILE_DIRECT | ENV_FILE_CREATE | ENV_FILE_EXCLUSIVE)

static void volumes_step(struct volumes *volumes);

static bool is_crowded(struct volumes *volumes)
{
    bool is_now = volumes_is_crowded(volumes);

    if (is_now && !volumes->is_crowded)
        LOG_EVENT(volumes->env, LOG_ERROR, "journal.volumes_crowded", "volumes=%u bytes=%llu",
            volumes->count - 1, (unsigned long long)volumes->set.bytes);
    volumes->is_crowded = is_now;
    return is_now;
}

static void volumes_on_io(struct env_req *req)
{
    struct volumes *volumes = CONTAINER_OF(req, struct volumes, req);

    volumes_step(volumes);
}

static void volumes_on_timer(struct env_timer *timer)
{
    struct volumes *volumes = CONTAINER_OF(timer, struct volumes, timer);

    volumes->req.status = STATUS_OK;
    volumes_step(volumes);
}

/* Commits must not wait for the zeroes of a large volume. So it has at most twice the size of the
 * last one, and is not made in a hurry. The last free space goes to volumes of the usual size. */
static uint64_t new_volume_bytes(const struct volumes *volumes, bool is_urgent)
{
    const struct volume *last = volumes->set.newest_full;
    uint64_t limit_bytes = is_urgent || last == NULL ? 0 : 2 * last->bytes;

    limit_bytes = u64_min(limit_bytes, volumes->options.grown_bytes_max);
    limit_bytes = u64_min(limit_bytes, volumes->space_bytes / VOLUME_SPACE_PARTS);
    return disk_sizing_volume_bytes(volumes->options.volume_bytes, volumes->count, limit_bytes);
}

/* `volume` NULL: a new one. */
static void prepare(struct volumes *volumes, struct volume *volume, bool is_small, bool is_urgent,
    volumes_cb done, void *context)
{
    char path[ENV_PATH_BYTES_MAX];

    ASSERT(volumes->step == VOLUME_IDLE);
    volumes->done = done;
    volumes->context = context;
    volumes->is_urgent = is_urgent;
    volumes->status = STATUS_OK;
    volumes->position = volumes->due_bytes = 0;
    volumes->is_new = volume == NULL;
    if (volumes->is_new) {
        bool is_first = volumes->count == 0; /* appends begin in it: it may be as large as others */
        uint64_t small_bytes =
            is_first ? volumes->options.first_volume_bytes : volumes_smallest_bytes(volumes);

        volume = volumes_add(volumes, volumes->next_number);
        volume_set_bytes(volume, is_small ? small_bytes : new_volume_bytes(volumes, is_urgent));
    }
    volume_set_state(volume, VOLUME_PREPARING);
    volume_rows_drop(volume);
    volumes->preparing = volume;
    struct uuid uuid;
    env_secret(volumes->env, uuid.bytes, sizeof(uuid.bytes));
    volumes_identify(volume, uuid, volumes->next_generation);
    volumes->buffer =
        (uint8_t *)mem_alloc_aligned(volumes->env->mem, VOLUME_FILL_STEP_BYTES, JOURNAL_PAGE_BYTES);
    memset(volumes->buffer, 0, VOLUME_FILL_STEP_BYTES);
    if (!volumes->is_new)
        volumes->position = volume->bytes;
    if (volumes->is_new && !is_small && (volumes_is_space_low(volumes) || is_crowded(volumes)))
        volumes->status = STATUS_FULL;
    volumes->step = volume->file == NULL ? VOLUME_OPENING : VOLUME_FILLING;
    if (volume->file != NULL || volumes->status != STATUS_OK) {
        env_defer(volumes->env, &volumes->req, volumes_on_io);
        return;
    }
    volumes_path(volumes, volume->number, volumes->is_new ? "new" : "vol", path);
    env_file_open(volumes->env, &volumes->req, path,
        volumes->is_new ? VOLUME_FILL_FLAGS : VOLUME_FILE_FLAGS, &volume->file, volumes_on_io);
}

void volumes_prepare(
    struct volumes *volumes, bool is_small, bool is_urgent, volumes_cb done, void *context)
{
    struct volume *volume = volumes_free_one(volumes);

    /* There may be no more of them, but larger ones: a small one makes space. */
    if (volume != NULL && !is_small && volume->bytes < volumes->options.volume_bytes &&
        volumes_is_crowded(volumes) && !volumes_is_space_low(volumes) &&
        volumes->returning == NULL) {
        volumes_return(volumes, volume);
        volume = NULL;
    }
    volumes->purpose = VOLUME_TO_USE;
    prepare(volumes, volume, is_small, is_urgent, done, context);
}

void volumes_prepare_kept(struct volumes *volumes, volumes_cb done, void *context)
{
    volumes->purpose = VOLUME_TO_KEEP;
    prepare(volumes, NULL, true, false, done, context);
}

static struct volume *suspect_of(struct volume *group)
{
    while (group != NULL && !group->is_suspect)
        group = group->group_next;
    return group;
}

void volumes_prepare_suspect(struct volumes *volumes, volumes_cb done, void *context)
{
    struct volume *volume = suspect_of(volumes->set.kept_back);

    if (volume == NULL)
        volume = suspect_of(volumes->set.frees);
    if (volume == NULL || !volumes->is_boot_durable)
        return;
    volumes->purpose = volume->is_kept_back ? VOLUME_TO_KEEP : VOLUME_TO_FREE;
    prepare(volumes, volume, true, false, done, context);
}

void volumes_hurry(struct volumes *volumes)
{
    volumes->is_urgent = true;
    if (volumes->step != VOLUME_PAUSING)
        return;
    env_timer_start(volumes->env, &volumes->timer, env_now_ns(volumes->env), volumes_on_timer);
}

/* The next step may wait for a commit that makes it due. Not where space is low: what is not taken
 * now may be gone later. Nor while a volume of the reserve waits for its turn. */
static bool is_ahead(const struct volumes *volumes, uint64_t now_ns)
{
    return volumes->purpose == VOLUME_TO_USE && now_ns < volumes->quiet_at_ns &&
           volumes->position >= volumes->due_bytes && !volumes_is_space_low(volumes) &&
           volumes_is_reserve_whole(volumes);
}

void volumes_note_commit(struct volumes *volumes, const struct volume *current, uint64_t used_bytes)
{
    uint64_t now_ns = env_now_ns(volumes->env);
    uint64_t begin_bytes = volumes_prepare_at_bytes(current);

    volumes->quiet_at_ns = now_ns + VOLUME_QUIET_NS;
    if (volumes->preparing == NULL || used_bytes <= begin_bytes)
        return;
    /* All of it when three quarters are used: the last one is for the head and the syncs. Behind a
     * smaller volume there is no time to spare. */
    volumes->due_bytes = volumes->preparing->bytes > current->bytes
                             ? volumes->preparing->bytes
                             : 2 * (used_bytes - begin_bytes);
    if (volumes->step == VOLUME_PAUSING && !volumes->is_urgent && !is_ahead(volumes, now_ns))
        env_timer_start(
            volumes->env, &volumes->timer, u64_max(now_ns, volumes->rested_ns), volumes_on_timer);
}

void volumes_cancel(struct volumes *volumes)
{
    if (volumes->step == VOLUME_IDLE)
        return;
    volumes->is_cancelled = true;
    volumes_hurry(volumes);
}

static void volumes_fill(struct volumes *volumes)
{
    struct volume *volume = volumes->preparing;
    uint64_t size_bytes = u64_min(VOLUME_FILL_STEP_BYTES, volume->bytes - volumes->position);

    volumes->step = VOLUME_FILLING;
    volumes->step_at_ns = env_now_ns(volumes->env);
    env_file_write(volumes->env, &volumes->req, volume->file, volumes->buffer, size_bytes,
        volumes->position, volumes_on_io);
    volumes->position += size_bytes;
    volumes->filled_bytes += size_bytes;
    if (volumes->space_bytes != UINT64_MAX) /* known */
        volumes->space_bytes -= u64_min(size_bytes, volumes->space_bytes);
}

void volumes_encode_head(const struct volume *volume, uint8_t *page)
{
    const struct volume_options *mine = &volumes_of(volume)->options;
    const struct journal_head head = {
        .cluster = mine->cluster,
        .node = mine->node,
        .disk = mine->disk,
        .volume = volume->uuid,
        .number = volume->number,
        .generation = volume->generation,
        .bytes = volume->bytes,
    };

    journal_format_head_encode(&head, page);
}

/* With zeroes for the page behind it: damage of an earlier life there would seem to be a first
 * commit that is destroyed. */
static void volumes_write_head(struct volumes *volumes)
{
    struct volume *volume = volumes->preparing;

    if (volume->is_unmeasured) {
        volumes->step = VOLUME_MEASURING;
        env_file_size(volumes->env, &volumes->req, volume->file, volumes_on_io);
        return;
    }
    volumes->step = VOLUME_HEAD;
    volumes_encode_head(volume, volumes->buffer);
    env_file_write(volumes->env, &volumes->req, volume->file, volumes->buffer,
        2 * JOURNAL_PAGE_BYTES, 0, volumes_on_io);
}

/* A restart refuses a head that does not match its file's size. */
static void volumes_measured(struct volumes *volumes)
{
    struct volume *volume = volumes->preparing;
    uint64_t file_bytes = volumes->req.result;

    if (file_bytes == volume->bytes) {
        volume->is_unmeasured = false;
        volumes_write_head(volumes);
        return;
    }
    LOG_EVENT(volumes->env, LOG_WARN, "volume.resized", "volume=%u found_bytes=%llu",
        volume->number, (unsigned long long)file_bytes);
    volumes->position = 0;
    volumes->step = VOLUME_RESIZING;
    env_file_truncate(volumes->env, &volumes->req, volume->file, volume->bytes, volumes_on_io);
}

static void volumes_settle(struct volumes *volumes)
{
    struct volume *volume = volumes->preparing;

    volumes->preparing = NULL;
    volumes->step = VOLUME_IDLE;
    mem_free(volumes->env->mem, volumes->buffer);
    volumes->buffer = NULL;
    if (volumes->status == STATUS_OK) {
        volume->has_head = true;
        volume->is_suspect = false;
        volume_set_state(volume, volumes->purpose == VOLUME_TO_USE ? VOLUME_SPARE : VOLUME_FREE);
        if (volumes->purpose == VOLUME_TO_KEEP) {
            volumes_keep(volume);
            volumes->given_count = 0;
        }
        if (!volumes->is_new)
            volumes->recycled_count++;
    } else if (volumes->is_new) {
        volumes_remove(volumes, volume);
    } else {
        volume_set_state(volume, VOLUME_FREE);
    }
    if (volumes->purpose == VOLUME_TO_KEEP && volumes->status == STATUS_FULL)
        volumes->status = STATUS_OK; /* nobody needs it yet */
    volumes->done(volumes, volumes->context);
}

/* A new file that did not come to be is taken away; of a used one nothing is known: it stays out of
 * use, since a failed write fails the disk. */
static void volumes_give_up(struct volumes *volumes)
{
    struct volume *volume = volumes->preparing;
    char path[ENV_PATH_BYTES_MAX];

    if (volumes->is_new && volume->file != NULL) {
        struct env_file *file = volumes_file_take(volume);
        volumes->step = VOLUME_CLOSING;
        env_file_close(volumes->env, &volumes->req, file, volumes_on_io);
        return;
    }
    if (volumes->is_new && volumes->step != VOLUME_OPENING) {
        volumes->step = VOLUME_UNLINKING;
        volumes_path(volumes, volume->number, "new", path);
        env_path_unlink(volumes->env, &volumes->req, path, volumes_on_io);
        return;
    }
    volumes_settle(volumes);
}

static void volumes_synced(struct volumes *volumes)
{
    if (!volumes->is_new) {
        volumes_settle(volumes);
        return;
    }
    volumes->step = VOLUME_FILLED;
    env_file_close(
        volumes->env, &volumes->req, volumes_file_take(volumes->preparing), volumes_on_io);
}

static void volumes_reopen(struct volumes *volumes)
{
    char path[ENV_PATH_BYTES_MAX];

    volumes->step = VOLUME_REOPENING;
    volumes_path(volumes, volumes->preparing->number, "new", path);
    env_file_open(volumes->env, &volumes->req, path, VOLUME_FILE_FLAGS, &volumes->preparing->file,
        volumes_on_io);
}

static void volumes_rename(struct volumes *volumes)
{
    char from[ENV_PATH_BYTES_MAX], to[ENV_PATH_BYTES_MAX];

    volumes_file_adopt(volumes->preparing);
    volumes->step = VOLUME_RENAMING;
    volumes_path(volumes, volumes->preparing->number, "new", from);
    volumes_path(volumes, volumes->preparing->number, "vol", to);
    env_path_rename(volumes->env, &volumes->req, from, to, volumes_on_io);
}

static void volumes_opened(struct volumes *volumes)
{
    volumes_file_adopt(volumes->preparing);
    if (volumes->is_new)
        volumes_fill(volumes);
    else
        volumes_write_head(volumes);
}

static void volumes_pause(struct volumes *volumes)
{
    uint64_t now_ns = env_now_ns(volumes->env);
    uint64_t paced_ns = is_ahead(volumes, now_ns) ? now_ns + VOLUME_QUIET_NS : now_ns;

    volumes->step = VOLUME_PAUSING;
    volumes->rested_ns = now_ns + (now_ns - volumes->step_at_ns);
    env_timer_start(
        volumes->env, &volumes->timer, u64_max(volumes->rested_ns, paced_ns), volumes_on_timer);
}

static void volumes_step_filled(struct volumes *volumes)
{
    if (volumes->position == volumes->preparing->bytes) {
        volumes_write_head(volumes);
    } else if (volumes->step == VOLUME_FILLING && volumes->position % VOLUME_FILL_SYNC_BYTES == 0) {
        volumes->step = VOLUME_FLUSHING;
        env_file_sync(volumes->env, &volumes->req, volumes->preparing->file, volumes_on_io);
    } else if (volumes->is_urgent) {
        volumes_fill(volumes);
    } else {
        volumes_pause(volumes);
    }
}

static void volumes_step(struct volumes *volumes)
{
    struct env *env = volumes->env;

    if (volumes->step == VOLUME_UNLINKING) {
        volumes_settle(volumes);
        return;
    }
    bool is_filling = volumes->step == VOLUME_FILLING || volumes->step == VOLUME_PAUSING;
    if (volumes->is_cancelled && is_filling && volumes->req.status == STATUS_OK)
        volumes->status = STATUS_CANCELLED;
    if (volumes->status != STATUS_OK || volumes->req.status != STATUS_OK) {
        if (volumes->status == STATUS_OK)
            volumes->status = volumes->req.status;
        if (volumes->status == STATUS_OVERLOAD) {
            /* No descriptor: nothing is wrong with the disk, there is no volume for now. */
            LOG_EVENT(env, LOG_WARN, "volume.no_descriptor", "open=%u", volumes->opened_count);
            (void)volumes_file_spare(volumes);
            volumes->status = STATUS_FULL;
        }
        volumes_give_up(volumes);
        return;
    }
    switch (volumes->step) {
    case VOLUME_OPENING:
        volumes_opened(volumes);
        return;
    case VOLUME_MEASURING:
        volumes_measured(volumes);
        return;
    case VOLUME_RESIZING:
    case VOLUME_PAUSING:
        volumes_fill(volumes);
        return;
    case VOLUME_FILLING:
    case VOLUME_FLUSHING:
        volumes_step_filled(volumes);
        return;
    case VOLUME_HEAD:
        volumes->step = VOLUME_SYNCING;
        env_file_sync(env, &volumes->req, volumes->preparing->file, volumes_on_io);
        return;
    case VOLUME_SYNCING:
        volumes_synced(volumes);
        return;
    case VOLUME_FILLED:
        volumes_reopen(volumes);
        return;
    case VOLUME_REOPENING:
        volumes_rename(volumes);
        return;
    case VOLUME_RENAMING:
        volumes->step = VOLUME_DIR;
        if (BUG(env, directory_not_synced))
            env_defer(env, &volumes->req, volumes_on_io);
        else
            env_dir_sync(env, &volumes->req, volumes->dir, volumes_on_io);
        return;
    case VOLUME_DIR:
        volumes_settle(volumes);
        return;
    case VOLUME_IDLE:
    case VOLUME_CLOSING:
    case VOLUME_UNLINKING:
        break;
    }
    ASSERT(false && "stepped after it settled");
}
