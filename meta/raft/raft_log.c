/* See raft_log.h. This file runs on the event loop; raft_log_job.c runs on raft.db's thread. */
#include "meta/raft/raft_log.h"

#include "base/assert.h"
#include "base/text.h"
#include "meta/raft/raft_log_job.h"

#define CACHE_ENTRIES_MIN 256u
#define SCRATCH_BYTES     (RAFT_ENTRY_BYTES_MAX + 64u)

/* ---- the cache ------------------------------------------------------------------------------- */

static struct raft_log_entry **cache_slot(const struct raft_log *log, uint64_t index)
{
    return &log->cache[index & (log->cache_capacity - 1)];
}

static void cache_grow(struct raft_log *log, uint64_t count)
{
    uint64_t capacity = log->cache_capacity == 0 ? CACHE_ENTRIES_MIN : log->cache_capacity;
    struct raft_log_entry **old = log->cache;
    uint64_t old_capacity = log->cache_capacity;

    while (capacity < count)
        capacity *= 2;
    if (capacity == old_capacity)
        return;
    log->cache = (struct raft_log_entry **)mem_alloc(
        log->env->mem, capacity * sizeof(struct raft_log_entry *));
    log->cache_capacity = capacity;
    for (uint64_t i = log->cache_first; old != NULL && i <= log->state.last_index; i++)
        *cache_slot(log, i) = old[i & (old_capacity - 1)];
    mem_free(log->env->mem, old);
}

/* The entry becomes the last one. */
static void cache_push(struct raft_log *log, struct raft_log_entry *entry)
{
    ASSERT(entry->index == log->state.last_index + 1);
    cache_grow(log, entry->index - log->cache_first + 1);
    *cache_slot(log, entry->index) = entry;
    log->state.last_index = entry->index;
    log->state.last_chain = entry->chain;
}

const struct raft_log_entry *raft_log_at(const struct raft_log *log, uint64_t index)
{
    if (index < log->cache_first || index > log->state.last_index)
        return NULL;
    return *cache_slot(log, index);
}

uint32_t raft_log_chain(const struct raft_log *log, uint64_t index)
{
    const struct raft_log_entry *entry = raft_log_at(log, index);

    if (entry != NULL)
        return entry->chain;
    return index == log->state.base_index ? log->state.base_chain : 0;
}

static void cache_forget(struct raft_log *log, uint64_t index)
{
    while (log->cache_first < index) {
        struct raft_log_entry **slot = cache_slot(log, log->cache_first);

        mem_free(log->env->mem, *slot);
        *slot = NULL;
        log->cache_first++;
    }
}

uint64_t raft_log_first(const struct raft_log *log)
{
    return log->state.base_index + 1;
}

uint64_t raft_log_last(const struct raft_log *log)
{
    return log->state.last_index;
}

/* ---- batches --------------------------------------------------------------------------------- */

static void batch_destroy(struct raft_log_batch *batch)
{
    struct mem *mem = batch->log->env->mem;

    for (uint32_t i = 0; i < batch->entry_count; i++)
        mem_free(mem, batch->entries[i]);
    mem_free(mem, batch->entries);
    mem_free(mem, batch->rows);
    mem_free(mem, batch->bytes);
    mem_free(mem, batch);
}

static void log_on_head_closed(struct raft_head_file *head, UNUSED enum status status)
{
    struct raft_log *log = CONTAINER_OF(head, struct raft_log, head);

    for (uint64_t i = log->cache_first; i <= log->state.last_index; i++)
        mem_free(log->env->mem, *cache_slot(log, i));
    mem_free(log->env->mem, log->cache);
    mem_free(log->env->mem, log->scratch);
    log->cache = NULL;
    log->scratch = NULL;
    log->cache_capacity = 0;
    log->closed(log->options.context);
}

static void log_on_thread_closed(struct env_req *req)
{
    struct raft_log *log = CONTAINER_OF(req, struct raft_log, req);

    log->head.env = log->env;
    raft_head_file_close(&log->head, log_on_head_closed);
}

static void log_on_sql_closed(struct env_req *req)
{
    struct raft_log *log = CONTAINER_OF(req, struct raft_log, req);

    env_sql_close(log->env, &log->req, log->thread, log_on_thread_closed);
}

static void close_if_idle(struct raft_log *log)
{
    if (log->closing && log->batch == NULL)
        env_sql(log->env, &log->req, log->thread, raft_log_job_close, log, log_on_sql_closed);
}

void raft_log_close(struct raft_log *log, void (*closed)(void *context))
{
    ASSERT(!log->closing);
    log->closing = true;
    log->closed = closed;
    close_if_idle(log);
}

static void batch_fail(struct raft_log *log, enum status status, const char *reason)
{
    log->failed = true;
    if (reason != log->reason)
        (void)text_format(log->reason, sizeof(log->reason), "%s", reason);
    batch_destroy(log->batch);
    log->batch = NULL;
    if (log->closing)
        close_if_idle(log);
    else
        log->options.on_failed(log->options.context, status);
}

static void batch_on_head(struct raft_head_file *head, enum status status)
{
    struct raft_log *log = CONTAINER_OF(head, struct raft_log, head);
    struct raft_log_batch *batch = log->batch;

    if (status != STATUS_OK) {
        batch_fail(log, status, "the head file could not be written");
        return;
    }
    struct raft_log_written written = batch->written;
    /* What was cut meanwhile does not count. */
    written.last_index = u64_min(written.last_index, log->pending_first - 1);
    log->durable_index = u64_max(log->durable_index, written.last_index);
    log->written_count++;
    log->written_ns += env_now_ns(log->env) - log->batch_begun_ns;
    batch_destroy(batch);
    log->batch = NULL;
    if (log->closing) {
        close_if_idle(log);
        return;
    }
    log->options.on_written(log->options.context, &written);
    if (!log->closing)
        raft_log_flush(log);
}

static void batch_on_sql(struct env_req *req)
{
    struct raft_log *log = CONTAINER_OF(req, struct raft_log, req);
    struct raft_log_batch *batch = log->batch;

    if (batch->status != STATUS_OK) {
        batch_fail(log, batch->status, batch->reason);
        return;
    }
    struct raft_head head = { .generation = batch->state.generation,
        .term = batch->state.term,
        .vote = batch->state.vote,
        .last_index = batch->state.last_index,
        .chain = batch->state.last_chain };
    raft_head_file_write(&log->head, &head, batch_on_head);
}

/* Copies the rows that wait: the cache may be cut while the thread reads them. */
static void batch_take_rows(struct raft_log *log, struct raft_log_batch *batch)
{
    uint64_t count = log->state.last_index + 1 - log->pending_first;
    size_t total_bytes = 0, used = 0;

    batch->first_index = log->pending_first;
    batch->row_count = (uint32_t)count;
    if (count == 0)
        return;
    for (uint64_t i = log->pending_first; i <= log->state.last_index; i++)
        total_bytes += (*cache_slot(log, i))->row.size_bytes;
    batch->rows = (struct bytes *)mem_alloc(log->env->mem, count * sizeof(struct bytes));
    batch->bytes = (uint8_t *)mem_alloc(log->env->mem, total_bytes);
    for (uint64_t i = 0; i < count; i++) {
        struct bytes row = (*cache_slot(log, log->pending_first + i))->row;

        memcpy(batch->bytes + used, row.base, row.size_bytes);
        batch->rows[i] = bytes_make(batch->bytes + used, row.size_bytes);
        used += row.size_bytes;
    }
    batch->written.last_index = log->state.last_index;
}

void raft_log_flush(struct raft_log *log)
{
    ASSERT(!log->closing);
    if (log->failed || log->batch != NULL || raft_log_is_idle(log))
        return;
    struct raft_log_batch *batch =
        (struct raft_log_batch *)mem_alloc(log->env->mem, sizeof(*batch));
    batch->log = log;
    log->state.generation++;
    if (log->state.generation % 2 == log->head.head.generation % 2)
        log->state.generation++; /* a cut kept a batch from its head: not over the newest one */
    batch->state = log->state;
    batch->cut = log->pending_cut;
    batch->trim = log->pending_trim;
    batch->written.has_vote = log->pending_vote;
    batch_take_rows(log, batch);
    if (log->pending_snapshot) {
        struct writer out = writer_make(batch->snapshot, sizeof(batch->snapshot));

        raft_record_snapshot_encode(&out, &log->snapshot);
        ASSERT(!out.failed);
        batch->snapshot_bytes = out.used_bytes;
        batch->written.snapshot_index = log->snapshot.index;
    }
    log->pending_first = log->state.last_index + 1;
    log->pending_cut = log->pending_trim = 0;
    log->pending_vote = log->pending_snapshot = false;
    log->batch = batch;
    log->batch_begun_ns = env_now_ns(log->env);
    env_sql(log->env, &log->req, log->thread, raft_log_job_write, batch, batch_on_sql);
}

bool raft_log_is_idle(const struct raft_log *log)
{
    return log->batch == NULL && log->pending_first > log->state.last_index &&
           log->pending_cut == 0 && log->pending_trim == 0 && !log->pending_vote &&
           !log->pending_snapshot;
}

/* ---- staging --------------------------------------------------------------------------------- */

void raft_log_append(
    struct raft_log *log, uint64_t term, enum raft_record_type type, struct bytes payload)
{
    struct raft_record_entry record = {
        .index = log->state.last_index + 1, .term = term, .type = (uint8_t)type, .payload = payload
    };
    struct writer out = writer_make(log->scratch, SCRATCH_BYTES);

    ASSERT(term > 0);
    ASSERT(term <= log->state.term); /* the term is durable, or in the same batch */
    raft_record_entry_encode(&out, log->state.last_chain, &record);
    ASSERT(!out.failed);
    cache_push(log, raft_log_entry_make(log->env->mem, &record, writer_slice(&out)));
}

void raft_log_cut(struct raft_log *log, uint64_t index)
{
    ASSERT(index > log->state.base_index);
    if (index > log->state.last_index)
        return;
    ASSERT(index >= log->cache_first); /* what may be cut was not applied, so it is cached */
    ASSERT(raft_log_at(log, index - 1) != NULL || index - 1 == log->state.base_index);
    uint32_t chain = raft_log_chain(log, index - 1);
    for (uint64_t i = index; i <= log->state.last_index; i++) {
        struct raft_log_entry **slot = cache_slot(log, i);

        mem_free(log->env->mem, *slot);
        *slot = NULL;
    }
    log->state.last_index = index - 1;
    log->state.last_chain = chain;
    if (index < log->pending_first) { /* some of it was handed to a batch, or is on disk */
        log->pending_first = index;
        log->pending_cut = log->pending_cut == 0 ? index : u64_min(log->pending_cut, index);
    }
    log->durable_index = u64_min(log->durable_index, index - 1);
}

void raft_log_vote(struct raft_log *log, uint64_t term, uint64_t vote)
{
    ASSERT(term >= log->state.term);
    log->state.term = term;
    log->state.vote = vote;
    log->pending_vote = true;
}

void raft_log_snapshot(struct raft_log *log, const struct raft_record_snapshot *snapshot)
{
    ASSERT(snapshot->index > log->snapshot.index);
    ASSERT(snapshot->index <= log->durable_index);
    ASSERT(snapshot->configuration.size_bytes <= sizeof(log->snapshot_bytes));
    memmove(log->snapshot_bytes, snapshot->configuration.base, snapshot->configuration.size_bytes);
    log->snapshot = *snapshot;
    log->snapshot.configuration =
        bytes_make(log->snapshot_bytes, snapshot->configuration.size_bytes);
    log->pending_snapshot = true;
}

void raft_log_install(
    struct raft_log *log, const struct raft_record_snapshot *snapshot, uint32_t chain)
{
    ASSERT(snapshot->index > log->state.base_index);
    cache_forget(log, log->state.last_index + 1);
    log->state.base_index = log->state.last_index = snapshot->index;
    log->state.base_chain = log->state.last_chain = chain;
    log->cache_first = log->pending_first = snapshot->index + 1;
    log->pending_cut = 1; /* every row goes */
    log->pending_trim = 0;
    log->durable_index = snapshot->index;
    raft_log_snapshot(log, snapshot);
}

void raft_log_trim(struct raft_log *log, uint64_t first)
{
    const struct raft_log_entry *before = raft_log_at(log, first - 1);

    ASSERT(first <= log->snapshot.index + 1);
    if (first <= raft_log_first(log))
        return;
    ASSERT(before != NULL);
    log->state.base_index = first - 1;
    log->state.base_chain = before->chain;
    log->pending_trim = first - 1;
    cache_forget(log, first);
}

/* ---- opening --------------------------------------------------------------------------------- */

static void open_report(struct raft_log *log, enum status status)
{
    if (log->batch != NULL) {
        batch_destroy(log->batch);
        log->batch = NULL;
    }
    log->failed = status != STATUS_OK;
    if (log->closing)
        close_if_idle(log);
    else
        log->options.on_open(log->options.context, status);
}

/* False: the status tells of the disk or of permissions, and the file may be intact. */
static bool is_about_content(enum status status)
{
    return status == STATUS_NOT_FOUND || status == STATUS_CORRUPT || status == STATUS_VERSION;
}

static void open_fail_on_disk(struct raft_log *log, const char *file, enum status status)
{
    (void)text_format(
        log->reason, sizeof(log->reason), "%s cannot be opened: %s", file, refusal_of_file(status));
    open_report(log, status);
}

/* Is the database at least where the head has been? */
static enum status open_compare(struct raft_log *log, const struct raft_log_batch *batch)
{
    const struct raft_record_state *state = &batch->state;
    const struct raft_head *head = &log->head.head;

    if (state->generation < head->generation) {
        (void)text_format(log->reason, sizeof(log->reason),
            "raft.db is behind its head file: it ends with transaction %llu, the head has seen "
            "%llu."
            " It was deleted, is an older copy, or has lost the end of raft.db-wal. The voter may "
            "have lost entries that it acknowledged." REFUSAL_VOTER,
            (unsigned long long)state->generation, (unsigned long long)head->generation);
        return STATUS_CORRUPT;
    }
    if (state->generation == head->generation &&
        (state->term != head->term || state->vote != head->vote ||
            state->last_index != head->last_index || state->last_chain != head->chain)) {
        (void)text_format(log->reason, sizeof(log->reason),
            "raft.db and its head file disagree about transaction %llu: one of them is from"
            " another copy." REFUSAL_VOTER,
            (unsigned long long)state->generation);
        return STATUS_CORRUPT;
    }
    return STATUS_OK;
}

/* What was loaded becomes the log's. */
static void open_adopt(struct raft_log *log, struct raft_log_batch *batch)
{
    uint32_t count = batch->entry_count;

    log->state = batch->state;
    log->state.last_index = log->state.base_index; /* cache_push() counts up again */
    log->cache_first = log->state.base_index + 1;
    cache_grow(log, count + 1u);
    for (uint32_t i = 0; i < count; i++)
        cache_push(log, batch->entries[i]);
    batch->entry_count = 0;
    ASSERT(log->state.last_index == batch->state.last_index);
    log->durable_index = log->state.last_index;
    log->pending_first = log->state.last_index + 1;
    if (batch->loaded_snapshot.index > 0) {
        log->snapshot = batch->loaded_snapshot;
        memcpy(log->snapshot_bytes, batch->loaded_configuration, sizeof(log->snapshot_bytes));
        log->snapshot.configuration =
            bytes_make(log->snapshot_bytes, batch->loaded_snapshot.configuration.size_bytes);
    }
}

static void open_on_head(struct raft_head_file *head, enum status status)
{
    struct raft_log *log = CONTAINER_OF(head, struct raft_log, head);
    struct raft_log_batch *batch = log->batch;

    if (log->options.create && status == STATUS_NOT_FOUND) {
        log->cache_first = log->pending_first = 1;
        cache_grow(log, 1);
        open_report(log, STATUS_OK);
        return;
    }
    if (status != STATUS_OK && !is_about_content(status)) {
        open_fail_on_disk(log, "the head file beside raft.db", status);
        return;
    }
    if (status == STATUS_VERSION) {
        (void)text_format(log->reason, sizeof(log->reason),
            "the head file beside raft.db is of a later version: start that version here");
        open_report(log, status);
        return;
    }
    if (status != STATUS_OK) {
        (void)text_format(log->reason, sizeof(log->reason),
            "the head file beside raft.db cannot be read (%s): the Raft log cannot be "
            "verified." REFUSAL_VOTER,
            status_text(status));
        open_report(log, status);
        return;
    }
    if (batch->status == STATUS_NOT_FOUND) { /* an empty database: transaction 0 */
        memset(&batch->state, 0, sizeof(batch->state));
        batch->status = STATUS_OK;
    }
    if (batch->status == STATUS_OK)
        batch->status = open_compare(log, batch);
    else
        (void)text_format(log->reason, sizeof(log->reason), "%s." REFUSAL_VOTER, batch->reason);
    if (batch->status == STATUS_OK)
        open_adopt(log, batch);
    open_report(log, batch->status);
}

static void open_on_load(struct env_req *req)
{
    struct raft_log *log = CONTAINER_OF(req, struct raft_log, req);
    struct raft_log_batch *batch = log->batch;
    char path[ENV_PATH_BYTES_MAX];

    if (batch->status != STATUS_OK && !is_about_content(batch->status)) {
        open_fail_on_disk(log, "raft.db or raft.db-wal", batch->status);
        return;
    }
    if (log->options.create && batch->status == STATUS_OK) { /* somebody was here before */
        (void)text_format(log->reason, sizeof(log->reason),
            "raft.db already exists: a new node needs an empty directory");
        open_report(log, STATUS_EXISTS);
        return;
    }
    (void)text_format(path, sizeof(path), "%s/head", log->options.directory);
    raft_head_file_open(&log->head, log->env, path, log->options.create, open_on_head);
}

void raft_log_open(struct raft_log *log, const struct raft_log_options *options)
{
    log->options = *options;
    log->env = options->env;
    log->scratch = (uint8_t *)mem_alloc(log->env->mem, SCRATCH_BYTES);
    bool fits = text_format(log->path, sizeof(log->path), "%s/raft.db", options->directory);
    ASSERT(fits); /* the directory's length was checked by the node */
    log->cache_first = log->pending_first = 1;
    log->thread = env_sql_open(log->env, "raft");
    log->batch = (struct raft_log_batch *)mem_alloc(log->env->mem, sizeof(*log->batch));
    log->batch->log = log;
    env_sql(log->env, &log->req, log->thread, raft_log_job_load, log->batch, open_on_load);
}
