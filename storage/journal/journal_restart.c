/* See journal_restart.h. The steps are:
 *
 *   LIST -> (OPEN -> SIZE -> READ -> CLOSE)* -> RECOVER -> (RESET -> RECOVER)* */
#include "storage/journal/journal_restart.h"

#include <stdlib.h>

#include "base/assert.h"

#define ATTEMPTS_MAX  6u
#define ENTRIES_FIRST 256u

static void attempt(struct journal_restart *op);

static void finish(struct journal_restart *op)
{
    const struct volumes *volumes = op->catalog->journal->volumes;

    for (uint32_t i = 0; i < op->entry_count; i++) {
        struct volume *volume = volumes_by_number(volumes, op->entries[i].row.number);

        if (volume == NULL)
            continue;
        op->unread_count += volume->entry != NULL;
        volume->entry = NULL;
        volume->is_cataloged = uuid_equal(volume->uuid, op->entries[i].row.volume);
    }
    for (uint32_t i = 0; i < op->file_index; i++)
        mem_free(op->env->mem, op->files[i]);
    mem_free(op->env->mem, op->files);
    mem_free(op->env->mem, op->entries);
    if (op->entry_count > 0 && op->recover->status == STATUS_OK)
        LOG_EVENT(op->env, LOG_INFO, "journal.read", "volumes=%u read=%u attempts=%u",
            volumes->count, volumes->count - op->unread_count, op->attempt_count);
    op->done(op);
}

/* ---- attempts -------------------------------------------------------------------------------- */

static void reset_when_closed(struct env_timer *timer)
{
    struct journal_restart *op = CONTAINER_OF(timer, struct journal_restart, timer);
    struct journal *journal = op->catalog->journal;

    if (journal->volumes->closing_count > 0) {
        env_timer_after_ms(op->env, timer, 1, reset_when_closed);
        return;
    }
    segment_table_deinit(journal->table);
    *journal->table = (struct segment_table){ .mem = op->env->mem };
    volumes_reset(journal->volumes);
    attempt(op);
}

static void on_recovered(struct journal_recover *recover)
{
    struct journal_restart *op = (struct journal_restart *)recover->context;

    if (recover->status != STATUS_AGAIN) {
        finish(op);
        return;
    }
    volumes_close_files(recover->volumes);
    reset_when_closed(&op->timer);
}

static void attempt(struct journal_restart *op)
{
    ASSERT(op->attempt_count < ATTEMPTS_MAX);
    ASSERT(op->catalog->journal->volumes->count == 0);
    op->attempt_count++;
    *op->recover = (struct journal_recover){ .env = op->env,
        .volumes = op->catalog->journal->volumes,
        .table = op->catalog->journal->table,
        .entries = op->entries,
        .entry_count = op->attempt_count < ATTEMPTS_MAX ? op->entry_count : 0,
        .done = on_recovered,
        .context = op };
    journal_recover_start(op->recover);
}

/* ---- loading the catalog --------------------------------------------------------------------- */

static int by_number_and_newest(const void *left, const void *right)
{
    const struct journal_volume_row *a = &((const struct catalog_entry *)left)->row;
    const struct journal_volume_row *b = &((const struct catalog_entry *)right)->row;

    if (a->number != b->number)
        return a->number < b->number ? -1 : 1;
    return (a->generation < b->generation) - (a->generation > b->generation);
}

/* A reused volume can have entries in several files. */
static void keep_newest_entries(struct journal_restart *op)
{
    uint32_t kept_count = 0;

    if (op->entry_count > 0)
        qsort(op->entries, op->entry_count, sizeof(*op->entries), by_number_and_newest);
    for (uint32_t i = 0; i < op->entry_count; i++) {
        if (kept_count == 0 || op->entries[kept_count - 1].row.number != op->entries[i].row.number)
            op->entries[kept_count++] = op->entries[i];
    }
    op->entry_count = kept_count;
}

static void take_entries(struct journal_restart *op, struct reader body)
{
    struct catalog_entry entry;

    while (catalog_format_entry_decode(&body, &entry) == STATUS_OK) {
        if (op->entry_count == op->entry_capacity) {
            op->entry_capacity = u32_max(ENTRIES_FIRST, 2 * op->entry_capacity);
            op->entries = (struct catalog_entry *)mem_realloc(
                op->env->mem, op->entries, op->entry_capacity * sizeof(entry));
        }
        op->entries[op->entry_count++] = entry;
    }
}

/* This file is loaded last, so all entries are known. */
static void take_newest(struct journal_restart *op, struct reader body)
{
    uint32_t number;

    for (uint32_t k = 0; k < CATALOG_NEWEST_COUNT; k++) {
        if (reader_u32_le(&body, &number) != STATUS_OK)
            return;
        for (uint32_t i = 0; i < op->entry_count; i++)
            op->entries[i].is_trusted &= op->entries[i].row.number != number;
    }
}

static void load_file(struct journal_restart *op);

static void on_file_done(struct env_req *req)
{
    struct journal_restart *op = CONTAINER_OF(req, struct journal_restart, req);

    op->file_index++;
    load_file(op);
}

static void on_read(struct env_req *req)
{
    struct journal_restart *op = CONTAINER_OF(req, struct journal_restart, req);
    struct bytes file =
        bytes_make(op->files[op->file_index], req->status == STATUS_OK ? req->result : 0);
    struct reader body;

    if (catalog_format_open(file, op->catalog->span, &body) == STATUS_OK) {
        if (op->catalog->files[op->file_index].generation == CATALOG_NEWEST)
            take_newest(op, body);
        else
            take_entries(op, body);
    }
    env_file_close(op->env, req, op->file, on_file_done);
}

static void on_size(struct env_req *req)
{
    struct journal_restart *op = CONTAINER_OF(req, struct journal_restart, req);
    uint64_t size_bytes = u64_min(req->result, CATALOG_FILE_BYTES_MAX);

    /* Beyond the memory limit, the restart reads the volumes themselves. newest.cat is tiny. */
    bool fits = op->bytes_limit == 0 || op->loaded_bytes + size_bytes <= op->bytes_limit ||
                size_bytes < CATALOG_ENTRY_BYTES;
    if (req->status != STATUS_OK || size_bytes == 0 || !fits) {
        env_file_close(op->env, req, op->file, on_file_done);
        return;
    }
    op->loaded_bytes += size_bytes;
    op->files[op->file_index] = (uint8_t *)mem_realloc(op->env->mem, NULL, size_bytes);
    env_file_read(op->env, req, op->file, op->files[op->file_index], size_bytes, 0, on_read);
}

static void on_opened(struct env_req *req)
{
    struct journal_restart *op = CONTAINER_OF(req, struct journal_restart, req);

    if (req->status == STATUS_OK)
        env_file_size(op->env, req, op->file, on_size);
    else
        on_file_done(req);
}

static void load_file(struct journal_restart *op)
{
    char path[ENV_PATH_BYTES_MAX];

    if (op->file_index == op->catalog->file_count) {
        keep_newest_entries(op);
        attempt(op);
        return;
    }
    journal_catalog_path(op->catalog, op->catalog->files[op->file_index].generation, path);
    env_file_open(op->env, &op->req, path, ENV_FILE_READ, &op->file, on_opened);
}

/* Recovery lists the directory again, and reports any error. */
static void on_listed(struct env_req *req)
{
    struct journal_restart *op = CONTAINER_OF(req, struct journal_restart, req);
    struct mem *mem = op->env->mem;
    uint64_t generation;

    for (uint32_t i = 0; i < op->names.count; i++) {
        if (catalog_format_parse_name(op->names.names[i], &generation))
            journal_catalog_add_file(op->catalog, generation);
        mem_free(mem, op->names.names[i]);
    }
    mem_free(mem, op->names.names);
    op->files = (uint8_t **)mem_alloc(mem, op->catalog->file_count * sizeof(*op->files));
    load_file(op);
}

void journal_restart_start(struct journal_restart *op)
{
    const struct journal *journal = op->catalog->journal;

    op->env = journal->env;
    if (op->catalog->span == 0)
        attempt(op);
    else
        env_dir_list(op->env, &op->req, journal->volumes->dir, &op->names, on_listed);
}
