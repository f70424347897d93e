/* See volumes.h. While a volume is prepared, the pause after each step is as long as the step took,
 * so that zero-filling gets at most half of the disk; an urgent one does not pause. */
#include "storage/volumes.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"

#define VOLUME_FILES_MAX       256u
#define VOLUME_FILES_MIN       4u
#define GIVEN_MAX              4u /* for the reserve, in vain */
#define VOLUME_FILL_STEP_BYTES KIB(256)
/* So much may pile up where the file system knows no direct writes. */
#define VOLUME_FILL_SYNC_BYTES MIB(8)

/* Not every step is synced: a growing file would write its inode each time. */
#define VOLUME_FILL_FLAGS (ENV_FILE_WRITE | ENV_FILE_DIRECT | ENV_FILE_CREATE | ENV_FILE_EXCLUSIVE)

/* The tables' own memory is the node's too: a node that loses its power takes it along. */
#undef uthash_malloc
#undef uthash_free
#define uthash_malloc(size)        mem_alloc(volumes->env->mem, size)
#define uthash_free(pointer, size) mem_free(volumes->env->mem, pointer)

static void volumes_step(struct volumes *volumes);

void volumes_init(struct volumes *volumes, const struct volume_options *options)
{
    *volumes = (struct volumes){ .env = options->env, .options = *options };
    bool fits = text_copy(volumes->dir, sizeof(volumes->dir), bytes_from_text(options->dir));

    ASSERT(fits);
    ASSERT(options->volume_bytes % JOURNAL_PAGE_BYTES == 0);
    ASSERT(options->first_volume_bytes % JOURNAL_PAGE_BYTES == 0);
    ASSERT(options->volume_bytes >= JOURNAL_VOLUME_BYTES_MIN);
    volumes->set.mem = options->env->mem;
    volumes->set.rows_bytes_limit =
        options->rows_bytes_limit == 0 ? VOLUME_ROWS_BYTES_MAX : options->rows_bytes_limit;
    if (options->files_limit == 0)
        volumes->options.files_limit = VOLUME_FILES_MAX;
    volumes->next_generation = 1;
    volumes->next_number = 1;
    volumes->space_bytes = UINT64_MAX; /* unknown */
}

/* Its file is closed, and nobody points at it. */
static void volumes_remove(struct volumes *volumes, struct volume *volume)
{
    ASSERT(volume->file == NULL);
    volume_rows_drop(volume);
    volume_set_state(volume, VOLUME_PREPARING); /* in no group */
    HASH_DELETE(hh, volumes->by_number, volume);
    DL_DELETE(volumes->set.list, volume);
    volumes->count--;
    volumes->set.bytes -= volume->bytes;
    mem_free(volumes->env->mem, volume);
}

void volumes_deinit(struct volumes *volumes)
{
    struct volume *volume, *next;

    ASSERT(volumes->step == VOLUME_IDLE);
    DL_FOREACH_SAFE(volumes->set.list, volume, next)
    volumes_remove(volumes, volume);
    mem_free(volumes->env->mem, volumes->buffer);
}

void volumes_path(const struct volumes *volumes, uint32_t number, const char *suffix, char *out)
{
    bool fits = text_format(out, ENV_PATH_BYTES_MAX, "%s/%08x.%s", volumes->dir, number, suffix);

    ASSERT(fits);
}

struct volume *volumes_add(struct volumes *volumes, uint32_t number)
{
    struct volume *volume = (struct volume *)mem_alloc(volumes->env->mem, sizeof(struct volume));

    ASSERT(volumes_by_number(volumes, number) == NULL);
    volume->number = number;
    volume->set = &volumes->set;
    DL_APPEND(volumes->set.list, volume);
    HASH_ADD(hh, volumes->by_number, number, sizeof(volume->number), volume);
    volumes->count++;
    if (number >= volumes->next_number)
        volumes->next_number = number + 1;
    return volume;
}

struct volume *volumes_by_number(const struct volumes *volumes, uint32_t number)
{
    struct volume *volume;

    HASH_FIND(hh, volumes->by_number, &number, sizeof(number), volume);
    return volume;
}

struct volume *volumes_find(const struct volumes *volumes, uint32_t number, uint64_t generation)
{
    struct volume *volume = volumes_by_number(volumes, number);

    return volume != NULL && volume->generation == generation ? volume : NULL;
}

uint64_t volumes_smallest_bytes(const struct volumes *volumes)
{
    uint64_t smaller_bytes =
        u64_max(volumes->options.volume_bytes - JOURNAL_PAGE_BYTES, JOURNAL_VOLUME_BYTES_MIN);

    return u64_min(smaller_bytes, volumes->options.first_volume_bytes);
}

uint32_t volumes_max(const struct volumes *volumes)
{
    uint64_t part = volumes_smallest_bytes(volumes) / 16; /* the last is for what a commit brings */
    uint64_t rows_bytes = 15 * part - u64_min(15 * part, volumes->table_bytes);

    return (uint32_t)u64_min(UINT32_MAX, u64_min(10 * part, rows_bytes) / JOURNAL_VOLUME_ROW_BYTES);
}

bool volumes_is_crowded(const struct volumes *volumes)
{
    bool is_coming = volumes->preparing != NULL && volumes->is_new;
    bool is_going = volumes->returning != NULL;

    return volumes->count - is_coming - is_going >= volumes_max(volumes);
}

static bool is_crowded(struct volumes *volumes)
{
    bool is_now = volumes_is_crowded(volumes);

    if (is_now && !volumes->is_crowded)
        LOG_EVENT(volumes->env, LOG_ERROR, "journal.volumes_crowded", "volumes=%u bytes=%llu",
            volumes->count - 1, (unsigned long long)volumes->set.bytes);
    volumes->is_crowded = is_now;
    return is_now;
}

uint64_t volumes_more_space(const struct volumes *volumes)
{
    const struct volume *spare = volumes_spare(volumes);
    const struct volume *next = spare != NULL ? spare : volumes_free_one(volumes);
    uint64_t filled_bytes = volumes->preparing == NULL ? 0 : volumes->position;

    return filled_bytes + volumes->set.usable_bytes - (next == NULL ? 0 : next->bytes);
}

uint32_t volumes_reserve_count(const struct volumes *volumes)
{
    uint32_t count = volumes->set.kept_back_count;
    const struct volume *volume;

    if (count >= VOLUMES_KEPT_BACK)
        return count;
    DL_FOREACH2(volumes->set.empties, volume, group_next)
    count += volume_is_of_reserve(volume);
    return count;
}

static struct volume *kept_large(const struct volumes *volumes)
{
    struct volume *volume;

    DL_FOREACH2(volumes->set.kept_back, volume, group_next)
    {
        if (!volume_is_small(volume))
            return volume;
    }
    return NULL;
}

bool volumes_is_reserve_whole(const struct volumes *volumes)
{
    return volumes->set.kept_back_count >= VOLUMES_KEPT_BACK && kept_large(volumes) == NULL;
}

/* A small one stands in for a larger one. */
static void keep_back(struct volume *volume)
{
    struct volumes *volumes = volumes_of(volume);
    struct volume *large = kept_large(volumes);

    if (volumes->set.kept_back_count >= VOLUMES_KEPT_BACK && large != NULL &&
        volume_is_small(volume))
        volume_let_go(large);
    volume_keep_back(volume);
}

bool volumes_keep_another(struct volumes *volumes)
{
    struct volume *volume, *smallest = NULL;

    DL_FOREACH(volumes->set.list, volume)
    {
        bool is_unused = volume->state == VOLUME_FREE || volume->state == VOLUME_SPARE ||
                         (volume->state == VOLUME_FULL && volume->live_count == 0);

        if (is_unused && !volume->is_kept_back && !volume_is_of_reserve(volume) &&
            (smallest == NULL || volume->bytes < smallest->bytes))
            smallest = volume;
    }
    if (smallest == NULL)
        return false;
    smallest->is_for_control = true;
    if (smallest->state != VOLUME_FULL) /* else it is kept when it is collected */
        volume_set_state(smallest, VOLUME_FREE);
    volume_keep_back(smallest);
    return true;
}

void volumes_collect(struct volumes *volumes)
{
    bool is_low = volumes_is_space_low(volumes) || volumes->status == STATUS_FULL;
    struct volume *volume, *next;

    DL_FOREACH_SAFE2(volumes->set.empties, volume, next, group_next)
    {
        /* A suspect one has no TABLE to fall back on. */
        if (volume->is_suspect ? !volumes->is_boot_durable : volume == volumes->set.newest_full)
            continue;
        volume_set_state(volume, VOLUME_FREE);
        if (volume_is_of_reserve(volume) || (is_low && volumes->set.kept_back_count == 0))
            keep_back(volume);
    }
}

bool volumes_collect_oldest(struct volumes *volumes, const struct volume *current)
{
    struct volume *volume, *oldest = NULL;
    uint64_t before = 0; /* the generation of the one before `current` */

    DL_FOREACH(volumes->set.list, volume)
    {
        if (volume->state == VOLUME_FULL && volume->generation < current->generation)
            before = u64_max(before, volume->generation);
    }
    DL_FOREACH2(volumes->set.empties, volume, group_next)
    {
        /* One without a head may be all that tells of a loss. */
        if (volume->is_head_read && !volume->is_suspect && volume->generation < before &&
            (oldest == NULL || volume->generation < oldest->generation))
            oldest = volume;
    }
    if (oldest == NULL)
        return false;
    volume_set_state(oldest, VOLUME_FREE);
    volume_keep_back(oldest);
    return true;
}

static int by_generation(const struct volume *a, const struct volume *b)
{
    if (a->generation != b->generation)
        return a->generation < b->generation ? -1 : 1;
    return a->number < b->number ? -1 : 1;
}

void volumes_sort(struct volumes *volumes)
{
    DL_SORT(volumes->set.list, by_generation);
}

void volumes_identify(struct volume *volume, struct uuid uuid, uint64_t generation)
{
    struct volumes *volumes = volumes_of(volume);

    volumes->next_generation = u64_max(volumes->next_generation, generation + 1);
    volume->uuid = uuid;
    volume->generation = generation;
    volume->seed = journal_format_seed(uuid, generation);
    volume->footer_position = 0;
    volume->footer_bytes = 0;
    volume->is_dirty = false;
    volume->stuck_at = 0;
}

/* ---- open files ------------------------------------------------------------------------------ */

struct file_closing {
    struct volumes *volumes;
    struct env_req req;
};

static void file_on_closed(struct env_req *req)
{
    struct file_closing *closing = CONTAINER_OF(req, struct file_closing, req);
    struct volumes *volumes = closing->volumes;

    ASSERT(volumes->closing_count > 0);
    volumes->closing_count--;
    mem_free(volumes->env->mem, closing);
}

static void file_close(struct volumes *volumes, struct env_file *file)
{
    struct file_closing *closing =
        (struct file_closing *)mem_alloc(volumes->env->mem, sizeof(struct file_closing));

    closing->volumes = volumes;
    volumes->closing_count++;
    env_file_close(volumes->env, &closing->req, file, file_on_closed);
}

struct env_file *volumes_file_take(struct volume *volume)
{
    struct volumes *volumes = volumes_of(volume);
    struct env_file *file = volume->file;

    ASSERT(file != NULL);
    DL_DELETE2(volumes->opened, volume, opened_prev, opened_next);
    volumes->opened_count--;
    volume->file = NULL;
    return file;
}

/* Those that were used last stay, and those in use. */
static void close_idle(struct volumes *volumes, const struct volume *but)
{
    struct volume *other, *next;

    DL_FOREACH_SAFE2(volumes->opened, other, next, opened_next)
    {
        bool is_idle = (other->state == VOLUME_FULL || other->state == VOLUME_FREE) &&
                       other->pin_count == 0 && other != but;

        if (volumes->opened_count <= volumes->options.files_limit)
            return;
        if (is_idle)
            file_close(volumes, volumes_file_take(other));
    }
}

void volumes_file_adopt(struct volume *volume)
{
    struct volumes *volumes = volumes_of(volume);

    ASSERT(volume->file != NULL);
    DL_APPEND2(volumes->opened, volume, opened_prev, opened_next);
    volumes->opened_count++;
    close_idle(volumes, volume);
}

bool volumes_file_spare(struct volumes *volumes)
{
    uint32_t opened_count = volumes->opened_count;

    if (opened_count <= volumes->options.files_limit)
        volumes->options.files_limit = u32_max(opened_count * 3 / 4, VOLUME_FILES_MIN);
    close_idle(volumes, NULL);
    return volumes->opened_count < opened_count;
}

static void file_on_opened(struct env_req *req)
{
    struct volume_open *op = CONTAINER_OF(req, struct volume_open, req);
    struct volume *volume = op->volume;

    op->status = req->status;
    if (req->status == STATUS_OK && volume->file != NULL) {
        file_close(volumes_of(volume), op->file); /* another reader was faster */
    } else if (req->status == STATUS_OK) {
        volume->file = op->file;
        volumes_file_adopt(volume);
    } else if (req->status == STATUS_OVERLOAD) {
        (void)volumes_file_spare(volumes_of(volume)); /* who asked comes again */
    } else {
        op->status = STATUS_IO;
    }
    op->done(op);
}

bool volumes_file_open(struct volume_open *op)
{
    struct volumes *volumes = volumes_of(op->volume);
    char path[ENV_PATH_BYTES_MAX];

    ASSERT(op->volume->pin_count > 0);
    if (op->volume->file != NULL) { /* it is the one that was used last now */
        DL_DELETE2(volumes->opened, op->volume, opened_prev, opened_next);
        DL_APPEND2(volumes->opened, op->volume, opened_prev, opened_next);
        return true;
    }
    volumes_path(volumes, op->volume->number, "vol", path);
    env_file_open(volumes->env, &op->req, path, VOLUME_FILE_FLAGS, &op->file, file_on_opened);
    return false;
}

/* ---- back to the file system ----------------------------------------------------------------- */

static void on_unlinked(struct env_req *req)
{
    struct volumes *volumes = CONTAINER_OF(req, struct volumes, return_req);
    struct volume *volume = volumes->returning;

    volumes->returning = NULL;
    if (req->status != STATUS_OK && req->status != STATUS_NOT_FOUND) {
        LOG_EVENT(volumes->env, LOG_WARN, "volume.not_returned", "volume=%u status=%s",
            volume->number, status_name(req->status));
        volume_set_state(volume, VOLUME_FREE);
        return;
    }
    volumes->returned_count++;
    volumes_remove(volumes, volume);
}

static void unlink_file(struct volumes *volumes)
{
    char path[ENV_PATH_BYTES_MAX];

    volumes_path(volumes, volumes->returning->number, "vol", path);
    env_path_unlink(volumes->env, &volumes->return_req, path, on_unlinked);
}

static void on_closed(struct env_req *req)
{
    unlink_file(CONTAINER_OF(req, struct volumes, return_req));
}

void volumes_return(struct volumes *volumes, struct volume *volume)
{
    ASSERT(volumes->returning == NULL);
    volume_set_state(volume, VOLUME_RETURNING);
    volumes->returning = volume;
    if (volume->file == NULL)
        unlink_file(volumes);
    else
        env_file_close(volumes->env, &volumes->return_req, volumes_file_take(volume), on_closed);
}

static void count_surplus(struct volumes *volumes, uint64_t idle_ns)
{
    uint64_t now_ns = env_now_ns(volumes->env);

    if (volumes->set.usable_count < volumes->least_usable)
        volumes->least_usable = volumes->set.usable_count;
    if (now_ns - volumes->counted_at_ns < idle_ns)
        return;
    volumes->surplus = volumes->least_usable > 1 ? volumes->least_usable - 1 : 0;
    volumes->least_usable = volumes->set.usable_count;
    volumes->counted_at_ns = now_ns;
}

void volumes_return_idle(struct volumes *volumes, uint64_t idle_ns)
{
    struct volume *volume = volumes->set.frees;

    if (idle_ns == 0)
        return;
    count_surplus(volumes, idle_ns);
    if (volumes->surplus == 0 || volumes->returning != NULL || volumes->set.usable_count < 2 ||
        volume == NULL || volumes_is_space_low(volumes))
        return;
    volumes->surplus--;
    volumes_return(volumes, volume);
}

void volumes_return_for_reserve(struct volumes *volumes)
{
    struct volume *volume = volumes->set.frees;

    if (volume == NULL || volumes->set.usable_count < 2 || volumes->returning != NULL ||
        volumes_reserve_count(volumes) >= VOLUMES_KEPT_BACK)
        return;
    if (volumes->given_count < GIVEN_MAX) {
        volumes->given_count++;
        volumes_return(volumes, volume);
    } else {
        volume_keep_back(volume); /* others took the space: a larger one, then */
    }
}

/* ---- preparing one --------------------------------------------------------------------------- */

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
    volumes->position = 0;
    volumes->is_new = volume == NULL;
    if (volumes->is_new) {
        bool is_first = volumes->count == 0; /* appends begin in it: it may be as large as others */
        uint64_t small_bytes =
            is_first ? volumes->options.first_volume_bytes : volumes_smallest_bytes(volumes);

        volume = volumes_add(volumes, volumes->next_number);
        volume_set_bytes(volume, is_small ? small_bytes : volumes->options.volume_bytes);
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
    volumes->is_to_keep = false;
    volumes->is_to_use = true;
    prepare(volumes, volume, is_small, is_urgent, done, context);
}

void volumes_prepare_kept(struct volumes *volumes, volumes_cb done, void *context)
{
    volumes->is_to_keep = true;
    volumes->is_to_use = false;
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
    volumes->is_to_keep = volume->is_kept_back;
    volumes->is_to_use = false;
    prepare(volumes, volume, true, false, done, context);
}

void volumes_hurry(struct volumes *volumes)
{
    volumes->is_urgent = true;
    if (volumes->step != VOLUME_PAUSING)
        return;
    env_timer_start(volumes->env, &volumes->timer, env_now_ns(volumes->env), volumes_on_timer);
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

/* With zeroes for the page behind it: damage of an earlier life there would seem to be a first
 * commit that is destroyed. */
static void volumes_write_head(struct volumes *volumes)
{
    struct volume *volume = volumes->preparing;
    struct journal_head head = {
        .cluster = volumes->options.cluster,
        .node = volumes->options.node,
        .disk = volumes->options.disk,
        .volume = volume->uuid,
        .number = volume->number,
        .generation = volume->generation,
        .bytes = volume->bytes,
    };

    volumes->step = VOLUME_HEAD;
    journal_format_head_encode(&head, volumes->buffer);
    env_file_write(volumes->env, &volumes->req, volume->file, volumes->buffer,
        2 * JOURNAL_PAGE_BYTES, 0, volumes_on_io);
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
        volume_set_state(volume, volumes->is_to_use ? VOLUME_SPARE : VOLUME_FREE);
        if (volumes->is_to_keep) {
            keep_back(volume);
            volumes->given_count = 0;
        }
        if (!volumes->is_new)
            volumes->recycled_count++;
    } else if (volumes->is_new) {
        volumes_remove(volumes, volume);
    } else {
        volume_set_state(volume, VOLUME_FREE);
    }
    if (volumes->is_to_keep && volumes->status == STATUS_FULL)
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

static void volumes_step_filled(struct volumes *volumes)
{
    uint64_t now_ns = env_now_ns(volumes->env);

    if (volumes->position == volumes->preparing->bytes) {
        volumes_write_head(volumes);
    } else if (volumes->step == VOLUME_FILLING && volumes->position % VOLUME_FILL_SYNC_BYTES == 0) {
        volumes->step = VOLUME_FLUSHING;
        env_file_sync(volumes->env, &volumes->req, volumes->preparing->file, volumes_on_io);
    } else if (volumes->is_urgent) {
        volumes_fill(volumes);
    } else {
        volumes->step = VOLUME_PAUSING;
        env_timer_start(volumes->env, &volumes->timer, now_ns + (now_ns - volumes->step_at_ns),
            volumes_on_timer);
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
