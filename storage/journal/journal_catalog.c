/* See journal_catalog.h. An entry is made from the footer on the disk, so the same steps also
 * catalog the volumes of an earlier version, and replace a damaged file. */
#include "storage/journal/journal_catalog.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "storage/journal/journal_scan.h"

#define RETRY_NS UINT64_C(60000000000)

void journal_catalog_deinit(struct journal_catalog *catalog)
{
    ASSERT(!catalog->is_busy);
    mem_free(catalog->journal->env->mem, catalog->files);
}

void journal_catalog_path(const struct journal_catalog *catalog, uint64_t generation, char *out)
{
    char name[CATALOG_NAME_BYTES];

    catalog_format_name(generation, name);
    if (!text_format(out, ENV_PATH_BYTES_MAX, "%s/%s", catalog->journal->volumes->dir, name))
        out[0] = 0; /* A truncated path could name another file. */
}

static uint32_t lower_bound(const struct journal_catalog *catalog, uint64_t generation)
{
    uint32_t low = 0, high = catalog->file_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (catalog->files[middle].generation < generation)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct journal_catalog_file *find_file(
    const struct journal_catalog *catalog, uint64_t generation)
{
    uint32_t index = lower_bound(catalog, generation);

    if (index == catalog->file_count || catalog->files[index].generation != generation)
        return NULL;
    return &catalog->files[index];
}

void journal_catalog_add_file(struct journal_catalog *catalog, uint64_t generation)
{
    uint32_t index = lower_bound(catalog, generation);

    if (find_file(catalog, generation) != NULL)
        return;
    catalog->files = (struct journal_catalog_file *)mem_realloc(catalog->journal->env->mem,
        catalog->files, (catalog->file_count + 1) * sizeof(*catalog->files));
    memmove(&catalog->files[index + 1], &catalog->files[index],
        (catalog->file_count++ - index) * sizeof(*catalog->files));
    catalog->files[index] = (struct journal_catalog_file){ .generation = generation };
}

/* Returns the generation that names the volume's file. */
static uint64_t file_of(const struct journal_catalog *catalog, const struct volume *volume)
{
    return volume->generation - volume->generation % catalog->span;
}

static bool needs_entry(const struct volume *volume)
{
    return volume->state == VOLUME_FULL && volume->live_count > 0 && !volume->is_suspect &&
           volume_has_footer(volume);
}

/* ---- writing a file -------------------------------------------------------------------------- */

static void finish(struct journal_catalog *catalog, enum status status)
{
    struct env *env = catalog->journal->env;
    struct volume *volume;

    mem_free(env->mem, catalog->bytes);
    mem_free(env->mem, catalog->numbers);
    catalog->bytes = NULL;
    catalog->numbers = NULL;
    catalog->is_busy = false;
    if (status == STATUS_CANCELLED)
        return;
    if (status != STATUS_OK) {
        LOG_EVENT(env, LOG_WARN, "catalog.not_written", "status=%s", status_name(status));
        memset(catalog->newest, 0, sizeof(catalog->newest));
        catalog->retry_ns = env_now_ns(env) + RETRY_NS;
    } else if (catalog->generation != CATALOG_NEWEST) {
        /* A volume with an unreadable footer is marked too, to avoid endless retries. */
        DL_FOREACH(catalog->journal->volumes->set.list, volume)
        {
            volume->is_cataloged |= file_of(catalog, volume) == catalog->generation;
        }
    }
}

static void update_files(struct journal_catalog *catalog);

static void on_closed(struct env_req *req)
{
    struct journal_catalog *catalog = CONTAINER_OF(req, struct journal_catalog, req);

    finish(catalog, catalog->status);
    /* A fast journal changes newest.cat before every update, which must not starve the others. */
    if (catalog->status == STATUS_OK && catalog->generation == CATALOG_NEWEST &&
        !catalog->journal->is_closing)
        update_files(catalog);
}

static void on_written(struct env_req *req)
{
    struct journal_catalog *catalog = CONTAINER_OF(req, struct journal_catalog, req);

    catalog->status = req->status;
    env_file_close(catalog->journal->env, req, catalog->file, on_closed);
}

static void on_created(struct env_req *req)
{
    struct journal_catalog *catalog = CONTAINER_OF(req, struct journal_catalog, req);

    if (req->status != STATUS_OK) {
        finish(catalog, req->status);
        return;
    }
    journal_catalog_add_file(catalog, catalog->generation);
    env_file_write(catalog->journal->env, req, catalog->file, catalog->bytes, catalog->size_bytes,
        0, on_written);
}

static void file_begin(struct journal_catalog *catalog, uint64_t generation)
{
    catalog->is_busy = true;
    catalog->generation = generation;
    catalog->size_bytes = CATALOG_HEADER_BYTES;
    catalog->bytes = (uint8_t *)mem_alloc(catalog->journal->env->mem, CATALOG_HEADER_BYTES);
}

static struct writer file_extend(struct journal_catalog *catalog, size_t more_bytes)
{
    more_bytes = u64_min(more_bytes, CATALOG_FILE_BYTES_MAX - catalog->size_bytes);
    catalog->bytes = (uint8_t *)mem_realloc(
        catalog->journal->env->mem, catalog->bytes, catalog->size_bytes + more_bytes);
    return writer_make(catalog->bytes + catalog->size_bytes, more_bytes);
}

static void file_write(struct journal_catalog *catalog)
{
    char path[ENV_PATH_BYTES_MAX];

    catalog_format_seal(catalog->bytes, catalog->size_bytes, catalog->span);
    journal_catalog_path(catalog, catalog->generation, path);
    env_file_open(catalog->journal->env, &catalog->req, path,
        ENV_FILE_WRITE | ENV_FILE_CREATE | ENV_FILE_DSYNC, &catalog->file, on_created);
}

/* ---- reading the footers of a file's volumes ------------------------------------------------- */

static void read_next_footer(struct journal_catalog *catalog);

static void add_entry(
    struct journal_catalog *catalog, const struct volume *volume, struct bytes bytes)
{
    const struct journal_volume_row row = volume_table_row(volume);
    struct journal_footer footer;
    struct reader runs;

    if (!journal_fill_is_footer(volume, bytes, &runs, &footer))
        return;
    struct writer out =
        file_extend(catalog, CATALOG_ENTRY_BYTES + (size_t)footer.run_count * CATALOG_RUN_BYTES);
    if (catalog_format_entry_encode(&out, &row, bytes.base, runs, footer.run_count) == STATUS_OK)
        catalog->size_bytes += out.used_bytes;
}

static void on_footer(struct env_req *req)
{
    struct journal_catalog *catalog = CONTAINER_OF(req, struct journal_catalog, req);
    struct volume *volume = catalog->open.volume;

    if (req->status == STATUS_OK && req->result == volume->footer_bytes)
        add_entry(catalog, volume, bytes_make(catalog->footer, volume->footer_bytes));
    mem_free(catalog->journal->env->mem, catalog->footer);
    volume_unpin(volume);
    read_next_footer(catalog);
}

static void read_footer(struct journal_catalog *catalog)
{
    struct env *env = catalog->journal->env;
    const struct volume *volume = catalog->open.volume;

    catalog->footer =
        (uint8_t *)mem_alloc_aligned_raw(env->mem, volume->footer_bytes, JOURNAL_PAGE_BYTES);
    env_file_read(env, &catalog->req, volume->file, catalog->footer, volume->footer_bytes,
        volume->footer_position, on_footer);
}

static void on_volume_opened(struct volume_open *open)
{
    struct journal_catalog *catalog = CONTAINER_OF(open, struct journal_catalog, open);

    if (open->status == STATUS_OK) {
        read_footer(catalog);
        return;
    }
    volume_unpin(open->volume);
    read_next_footer(catalog);
}

static void read_next_footer(struct journal_catalog *catalog)
{
    if (catalog->journal->is_closing) {
        finish(catalog, STATUS_CANCELLED);
        return;
    }
    while (catalog->number_count > 0) {
        struct volume *volume =
            volumes_by_number(catalog->journal->volumes, catalog->numbers[--catalog->number_count]);

        if (volume == NULL || !needs_entry(volume) ||
            file_of(catalog, volume) != catalog->generation)
            continue; /* It was freed since the list was made. */
        volume_pin(volume);
        catalog->open = (struct volume_open){ .volume = volume, .done = on_volume_opened };
        if (volumes_file_open(&catalog->open))
            read_footer(catalog);
        return;
    }
    file_write(catalog);
}

static void write_entries(struct journal_catalog *catalog, uint64_t generation)
{
    const struct volume *volume;

    file_begin(catalog, generation);
    catalog->numbers = (uint32_t *)mem_alloc(
        catalog->journal->env->mem, catalog->span * sizeof(*catalog->numbers));
    catalog->number_count = 0;
    DL_FOREACH(catalog->journal->volumes->set.list, volume)
    {
        if (needs_entry(volume) && file_of(catalog, volume) == generation &&
            catalog->number_count < catalog->span)
            catalog->numbers[catalog->number_count++] = volume->number;
    }
    read_next_footer(catalog);
}

/* ---- choosing the next file ------------------------------------------------------------------ */

/* A file that could not be deleted is found again at the next start. */
static void on_deleted(struct env_req *req)
{
    CONTAINER_OF(req, struct journal_catalog, req)->is_busy = false;
}

static void delete_file(struct journal_catalog *catalog, uint32_t index)
{
    char path[ENV_PATH_BYTES_MAX];

    journal_catalog_path(catalog, catalog->files[index].generation, path);
    memmove(&catalog->files[index], &catalog->files[index + 1],
        (--catalog->file_count - index) * sizeof(*catalog->files));
    catalog->is_busy = true;
    env_path_unlink(catalog->journal->env, &catalog->req, path, on_deleted);
}

/* This visits all volumes, so it runs only when the journal has passed another file's range. */
static void update_files(struct journal_catalog *catalog)
{
    const struct volumes *volumes = catalog->journal->volumes;
    const uint64_t end = file_of(catalog, catalog->journal->current);
    uint64_t missing = end;
    const struct volume *volume;

    if (catalog->complete_below == end)
        return;
    for (uint32_t i = 0; i < catalog->file_count; i++)
        catalog->files[i].is_needed = catalog->files[i].generation == CATALOG_NEWEST;
    DL_FOREACH(volumes->set.list, volume)
    {
        struct journal_catalog_file *file = find_file(catalog, file_of(catalog, volume));

        if (needs_entry(volume) && file != NULL)
            file->is_needed = true;
        if (needs_entry(volume) && !volume->is_cataloged)
            missing = u64_min(missing, file_of(catalog, volume));
    }
    for (uint32_t i = 0; i < catalog->file_count; i++) {
        if (!catalog->files[i].is_needed) {
            delete_file(catalog, i);
            return;
        }
    }
    if (missing < end && volumes->count >= catalog->span && !volumes->is_reserve_gone)
        write_entries(catalog, missing);
    else
        catalog->complete_below = end;
}

static uint32_t number_of(const struct volume *volume)
{
    return volume == NULL ? 0 : volume->number;
}

void journal_catalog_update(struct journal_catalog *catalog)
{
    const struct journal *journal = catalog->journal;

    if (catalog->span == 0 || catalog->is_busy || journal->is_failed || journal->is_closing ||
        env_now_ns(journal->env) < catalog->retry_ns)
        return;
    const uint32_t newest[CATALOG_NEWEST_COUNT] = { number_of(journal->current),
        number_of(volumes_spare(journal->volumes)), number_of(journal->volumes->set.newest_full) };
    if (catalog->file_count == 0 || memcmp(newest, catalog->newest, sizeof(newest)) == 0) {
        update_files(catalog);
        return;
    }
    memcpy(catalog->newest, newest, sizeof(newest));
    file_begin(catalog, CATALOG_NEWEST);
    struct writer out = file_extend(catalog, sizeof(newest));
    for (uint32_t i = 0; i < CATALOG_NEWEST_COUNT; i++)
        writer_u32_le(&out, newest[i]);
    catalog->size_bytes += out.used_bytes;
    file_write(catalog);
}
