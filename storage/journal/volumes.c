/* See volumes.h. */
#include "storage/journal/volumes.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"

#define VOLUME_FILES_MAX 256u
#define VOLUME_FILES_MIN 4u
#define GIVEN_MAX        4u /* for the reserve, in vain */

/* The tables' own memory is the node's too: a node that loses its power takes it along. */
#undef uthash_malloc
#undef uthash_free
#define uthash_malloc(size)        mem_alloc(volumes->env->mem, size)
#define uthash_free(pointer, size) mem_free(volumes->env->mem, pointer)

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

void volumes_remove(struct volumes *volumes, struct volume *volume)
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

void volumes_reset(struct volumes *volumes)
{
    while (volumes->set.list != NULL)
        volumes_remove(volumes, volumes->set.list);
    volumes->set = (struct volume_set){ .mem = volumes->set.mem,
        .rows_bytes_limit = volumes->set.rows_bytes_limit };
    volumes->next_generation = 1;
    volumes->next_number = 1;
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

void volumes_keep(struct volume *volume)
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
            volumes_keep(volume);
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
    volume->is_dirty = volume->is_cataloged = false;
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

void volumes_close_files(struct volumes *volumes)
{
    while (volumes->opened != NULL)
        file_close(volumes, volumes_file_take(volumes->opened));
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
