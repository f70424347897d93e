/* See witness_file.h. */
#include "storage/witness_file.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/list.h"
#include "base/text.h"

#define MAGIC        0x57514D54u /* "TMQW" */
#define HEADER_BYTES 8u
#define LIST_BYTES   (512u << 10) /* of one list of rows; few rows have long tables */
#define PEERS_BYTES  (256u << 10) /* enough for thousands of storage nodes */
#define FILE_BYTES                                                                                 \
    (HEADER_BYTES + WITNESS_HOLDINGS_BYTES + 2 * LIST_BYTES + PEERS_BYTES +                        \
        WITNESS_FILE_SHARDS_MAX * WITNESS_SHARD_BYTES)
#define PAUSE_MS 250u /* between two writes: each one costs two syncs */

struct row_list {
    struct noted_row *rows; /* the first one is dropped first */
    uint32_t count;
    size_t size_bytes;
};

struct noted_row {
    struct noted_row *prev, *next;
    struct row_list *list;
    enum meta_table table;
    uint64_t id;
    uint64_t rank; /* see rank_of() */
    size_t size_bytes;
    uint8_t bytes[];
};

enum step {
    IDLE,
    PAUSING,
    OPENING,
    READING,
    CLOSING_READ,
    CREATING,
    TRUNCATING,
    WRITING,
    SYNCING,
    CLOSING_WRITTEN,
    RENAMING,
    NAMING
};

struct witness_file {
    struct env *env;
    char dir[ENV_PATH_BYTES_MAX], path[ENV_PATH_BYTES_MAX], next_path[ENV_PATH_BYTES_MAX];
    struct witness_mark mark;
    uint64_t highest_ids[WITNESS_NOTED_TABLES];
    struct row_list latest;       /* in the order of their changes */
    struct row_list grown;        /* other rows that have a rank, in its order */
    struct witness_shard *shards; /* in the order of their ids */
    uint32_t shard_count;
    uint32_t format; /* the cluster's, as the watch has shown it */
    uint8_t *peers;  /* encoded witness_peers */
    size_t peers_bytes;
    enum step step;
    bool is_dirty, is_failing;
    enum status status; /* of the write in flight */
    struct env_file *handle;
    uint8_t *buffer;
    size_t buffer_bytes;
    struct env_req req;
    struct env_timer timer;
    void (*on_open)(void *context);
    void (*closed)(void *context); /* not NULL: it is closing */
    void *context;
};

/* ---- rows ------------------------------------------------------------------------------------ */

static void row_unlist(struct row_list *list, struct noted_row *noted)
{
    ASSERT(list->rows != NULL);
    DL_DELETE(list->rows, noted);
    list->count--;
    list->size_bytes -= noted->size_bytes;
}

static void row_drop(struct witness_file *file, struct row_list *list, struct noted_row *noted)
{
    row_unlist(list, noted);
    mem_free(file->env->mem, noted);
}

/* Inserts the row before `next`, or at the end if that is NULL. */
static void row_enlist(struct row_list *list, struct noted_row *noted, struct noted_row *next)
{
    DL_PREPEND_ELEM(list->rows, next, noted);
    noted->list = list;
    list->count++;
    list->size_bytes += noted->size_bytes;
}

/* Returns the time of the row's last growth, or 1 for a topic that only has uses, or else 0. */
static uint64_t rank_of(const struct meta_row *row)
{
    if (row->table == META_TABLE_TOPIC)
        return u64_max(row->topic.grown_ms, row->topic.uses != 0);
    return row->table == META_TABLE_INSTANCE ? row->instance.grown_ms : 0;
}

/* Instances and users cannot be restored without their secrets, so their names and an instance's
 * growth and retention are enough. */
static struct meta_row row_essence(const struct meta_row *row)
{
    struct meta_row kept = *row;

    if (row->table == META_TABLE_INSTANCE)
        kept.instance = (struct meta_instance){ .id = row->instance.id,
            .name = row->instance.name,
            .retention_ms = row->instance.retention_ms,
            .shard_count = row->instance.shard_count,
            .initial_shard_count = row->instance.initial_shard_count,
            .grown_ms = row->instance.grown_ms };
    else if (row->table == META_TABLE_USER)
        kept.user = (struct meta_user){
            .id = row->user.id, .instance = row->user.instance, .access_key = row->user.access_key
        };
    return kept;
}

/* Returns NULL if the row is too long. A recovery still counts it, by the highest id. */
static struct noted_row *row_create(struct witness_file *file, const struct meta_row *row)
{
    const struct meta_row kept = row_essence(row);
    uint8_t bytes[META_ROW_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    meta_row_encode(&out, &kept);
    if (out.failed)
        return NULL;
    struct noted_row *noted =
        (struct noted_row *)mem_alloc(file->env->mem, sizeof(*noted) + out.used_bytes);
    noted->table = row->table;
    noted->id = witness_row_id(row);
    noted->rank = rank_of(row);
    noted->size_bytes = out.used_bytes;
    memcpy(noted->bytes, bytes, out.used_bytes);
    return noted;
}

/* These two take a row that is in no list, or NULL. */
static void grown_add(struct witness_file *file, struct noted_row *noted)
{
    struct row_list *list = &file->grown;
    struct noted_row *next = list->rows;

    if (noted == NULL || noted->rank == 0) {
        mem_free(file->env->mem, noted);
        return;
    }
    while (next != NULL && next->rank <= noted->rank)
        next = next->next;
    row_enlist(list, noted, next);
    while (list->count > WITNESS_FILE_GROWN_MAX || list->size_bytes > LIST_BYTES)
        row_drop(file, list, list->rows);
}

static void latest_add(struct witness_file *file, struct noted_row *noted)
{
    struct row_list *list = &file->latest;

    if (noted != NULL)
        row_enlist(list, noted, NULL);
    while (list->count > WITNESS_FILE_ROWS_MAX || list->size_bytes > LIST_BYTES) {
        struct noted_row *oldest = list->rows;

        row_unlist(list, oldest);
        grown_add(file, oldest);
    }
}

static struct noted_row *row_find(const struct row_list *list, const struct meta_row *row)
{
    uint64_t id = witness_row_id(row);

    for (struct noted_row *noted = list->rows; noted != NULL; noted = noted->next) {
        if (noted->table == row->table && noted->id == id)
            return noted;
    }
    return NULL;
}

/* Returns true if a snapshot's instance or topic shows a growth or a longer retention that
 * `before` lacks. `row` is then what to note, and may borrow from `before`. */
static bool row_merge(const struct noted_row *before, struct meta_row *row)
{
    struct reader in = { bytes_make(before->bytes, before->size_bytes) };
    struct meta_row known;

    if (meta_row_decode(&in, &known) != STATUS_OK)
        return true;
    bool is_changed = row->table == META_TABLE_INSTANCE
                          ? witness_instance_merge(&known.instance, &row->instance)
                          : witness_topic_merge(&known.topic, &row->topic);
    *row = known;
    return is_changed;
}

/* Returns true if the file has changed. A snapshot may be stale, so it takes nothing back. */
static bool row_note(struct witness_file *file, struct meta_row row, bool may_be_stale)
{
    if (may_be_stale && row.table != META_TABLE_TOPIC && row.table != META_TABLE_INSTANCE)
        return false;
    struct noted_row *before = row_find(&file->latest, &row);
    if (before == NULL)
        before = row_find(&file->grown, &row);
    if (may_be_stale && before == NULL) { /* this node may have been down during its growth */
        grown_add(file, row_create(file, &row));
        return rank_of(&row) != 0;
    }
    if (may_be_stale && !row_merge(before, &row))
        return false;
    struct noted_row *noted = row.deleted ? NULL : row_create(file, &row);
    if (before != NULL)
        row_drop(file, before->list, before);
    latest_add(file, noted);
    return true;
}

/* Returns the index of the first shard whose id is not below `id`, or the count. */
static uint32_t shard_search(const struct witness_file *file, struct shard_id id)
{
    uint32_t low = 0, high = file->shard_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (file->shards[middle].id.value < id.value)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void shard_drop(struct witness_file *file, uint32_t at)
{
    file->shard_count--;
    memmove(&file->shards[at], &file->shards[at + 1],
        (file->shard_count - at) * sizeof(file->shards[0]));
}

/* Returns true if the list has changed. Like a peer, a shard stays if a snapshot lacks it. */
static bool shard_note(struct witness_file *file, struct witness_shard shard, bool is_deleted)
{
    uint32_t at = shard_search(file, shard.id);

    if (at < file->shard_count && file->shards[at].id.value == shard.id.value) {
        if (is_deleted)
            shard_drop(file, at);
        return is_deleted;
    }
    if (is_deleted || (at == 0 && file->shard_count == WITNESS_FILE_SHARDS_MAX))
        return false;
    file->shards = (struct witness_shard *)mem_realloc(
        file->env->mem, file->shards, (file->shard_count + 1) * sizeof(shard));
    memmove(&file->shards[at + 1], &file->shards[at], (file->shard_count - at) * sizeof(shard));
    file->shards[at] = shard;
    if (++file->shard_count > WITNESS_FILE_SHARDS_MAX)
        shard_drop(file, 0);
    return true;
}

/* A peer leaves the list only when it is removed from the cluster. It stays if a snapshot lacks it,
 * because that snapshot may be stale. */
static void peer_note(struct witness_file *file, const struct meta_row *row)
{
    const struct witness_peer now = { row->node.uuid, row->node.name, row->node.rpc };
    bool is_member = !row->deleted && row->node.state != META_NODE_REMOVED;
    size_t capacity_bytes = u64_min(file->peers_bytes + WITNESS_PEER_BYTES_MAX, PEERS_BYTES);
    struct writer out = writer_make(mem_alloc(file->env->mem, capacity_bytes), capacity_bytes);
    struct reader in = { bytes_make(file->peers, file->peers_bytes) };
    struct witness_peer peer;
    bool is_listed = false;

    while (reader_left(&in) > 0 && witness_peer_decode(&in, &peer) == STATUS_OK) {
        bool is_same = uuid_equal(peer.node, now.node);

        is_listed |= is_same;
        if (!is_same || is_member)
            witness_peer_encode(&out, is_same ? &now : &peer);
    }
    if (!is_listed && is_member)
        witness_peer_encode(&out, &now);
    if (out.failed || bytes_equal(writer_slice(&out), bytes_make(file->peers, file->peers_bytes))) {
        mem_free(file->env->mem, out.base);
        return;
    }
    mem_free(file->env->mem, file->peers);
    file->peers = out.base;
    file->peers_bytes = out.used_bytes;
    witness_file_set_mark(file, file->mark);
}

void witness_file_note(struct witness_file *file, const struct meta_row *row, bool is_snapshot)
{
    uint32_t table = 0;

    if (row->table == META_TABLE_NODE && row->node.role == META_ROLE_STORAGE)
        peer_note(file, row);
    if (row->table == META_TABLE_CLUSTER)
        file->format = row->cluster.format;
    if (row->table == META_TABLE_SHARD && file->format >= FORMAT_GROWTH) {
        const struct witness_shard shard = { row->shard.id, row->shard.instance,
            (uint8_t)row->shard.number };

        if (shard_note(file, shard, row->deleted))
            witness_file_set_mark(file, file->mark);
    }
    while (table < WITNESS_NOTED_TABLES && witness_noted_tables[table] != row->table)
        table++;
    if (table == WITNESS_NOTED_TABLES)
        return;
    bool is_new = witness_row_id(row) > file->highest_ids[table];
    file->highest_ids[table] = u64_max(file->highest_ids[table], witness_row_id(row));
    if (is_new && !row->deleted)
        latest_add(file, row_create(file, row));
    if (is_new || row_note(file, *row, is_snapshot && !row->deleted))
        witness_file_set_mark(file, file->mark);
}

static void list_encode(const struct row_list *list, struct writer *out)
{
    for (const struct noted_row *noted = list->rows; noted != NULL; noted = noted->next)
        writer_copy(out, noted->bytes, noted->size_bytes);
}

uint8_t *witness_file_holdings(const struct witness_file *file, struct witness_holdings *out)
{
    size_t size_bytes = file->grown.size_bytes + file->latest.size_bytes +
                        (size_t)file->shard_count * WITNESS_SHARD_BYTES;
    uint8_t *bytes = (uint8_t *)mem_alloc(file->env->mem, size_bytes + 1);
    struct writer lists = writer_make(bytes, size_bytes);

    list_encode(&file->grown, &lists);
    list_encode(&file->latest, &lists);
    out->rows = writer_slice(&lists);
    for (uint32_t i = 0; i < file->shard_count; i++)
        witness_shard_encode(&lists, &file->shards[i]);
    out->shards = bytes_after(writer_slice(&lists), out->rows.size_bytes);
    out->mark = file->mark;
    memcpy(out->highest_ids, file->highest_ids, sizeof(out->highest_ids));
    out->peers = bytes_make(file->peers, file->peers_bytes);
    return bytes;
}

/* ---- bytes ----------------------------------------------------------------------------------- */

static MUST_USE enum status decode(struct witness_file *file, struct bytes bytes)
{
    struct reader in = { bytes };
    struct witness_holdings holdings;
    struct meta_row row;
    struct witness_shard shard;
    uint32_t magic, crc;

    TRY(reader_u32_le(&in, &magic));
    TRY(reader_u32_le(&in, &crc));
    if (magic != MAGIC || crc != crc32c(0, in.rest.base, in.rest.size_bytes))
        return STATUS_CORRUPT;
    TRY(witness_holdings_decode(in.rest, &holdings));
    file->mark = holdings.mark;
    memcpy(file->highest_ids, holdings.highest_ids, sizeof(file->highest_ids));
    file->peers_bytes = holdings.peers.size_bytes;
    file->peers = (uint8_t *)mem_realloc(file->env->mem, file->peers, file->peers_bytes + 1);
    if (file->peers_bytes > 0)
        memcpy(file->peers, holdings.peers.base, file->peers_bytes);
    for (in.rest = holdings.rows; reader_left(&in) > 0;) {
        TRY(meta_row_decode(&in, &row));
        latest_add(file, row_create(file, &row));
    }
    for (in.rest = holdings.shards; reader_left(&in) > 0;) {
        TRY(witness_shard_decode(&in, &shard));
        (void)shard_note(file, shard, false);
    }
    return STATUS_OK;
}

static void encode(struct witness_file *file)
{
    struct witness_holdings holdings = { .has_leader = false };
    uint8_t *rows = witness_file_holdings(file, &holdings);
    size_t body_bytes = WITNESS_HOLDINGS_BYTES + holdings.rows.size_bytes +
                        holdings.peers.size_bytes + holdings.shards.size_bytes;

    file->buffer = (uint8_t *)mem_alloc(file->env->mem, HEADER_BYTES + body_bytes);
    struct writer header = writer_make(file->buffer, HEADER_BYTES);
    struct writer body = writer_make(file->buffer + HEADER_BYTES, body_bytes);
    witness_holdings_encode(&body, &holdings);
    ASSERT(!body.failed);
    writer_u32_le(&header, MAGIC);
    writer_u32_le(&header, crc32c(0, body.base, body.used_bytes));
    file->buffer_bytes = HEADER_BYTES + body.used_bytes;
    mem_free(file->env->mem, rows);
}

/* ---- reading and writing --------------------------------------------------------------------- */

static void on_io(struct env_req *req);

static struct env_req *enter(struct witness_file *file, enum step step)
{
    file->step = step;
    return &file->req;
}

static void destroy(struct witness_file *file)
{
    void (*closed)(void *context) = file->closed;
    void *context = file->context;

    env_timer_stop(file->env, &file->timer);
    while (file->latest.rows != NULL)
        row_drop(file, &file->latest, file->latest.rows);
    while (file->grown.rows != NULL)
        row_drop(file, &file->grown, file->grown.rows);
    mem_free(file->env->mem, file->shards);
    mem_free(file->env->mem, file->peers);
    mem_free(file->env->mem, file);
    closed(context);
}

static void on_pause_over(struct env_timer *timer)
{
    struct witness_file *file = CONTAINER_OF(timer, struct witness_file, timer);

    file->step = IDLE;
    if (!file->is_dirty)
        return;
    file->is_dirty = false;
    file->status = STATUS_OK;
    encode(file);
    env_file_open(file->env, enter(file, CREATING), file->next_path,
        ENV_FILE_WRITE | ENV_FILE_CREATE, &file->handle, on_io);
}

static void transfer_end(struct witness_file *file)
{
    bool was_read = file->step <= CLOSING_READ, is_failing = file->status != STATUS_OK;

    mem_free(file->env->mem, file->buffer);
    file->buffer = NULL;
    if (file->closed != NULL) {
        destroy(file);
        return;
    }
    if (is_failing && !file->is_failing)
        LOG_EVENT(file->env, LOG_WARN, "witness.file_failed", "path=%s access=%s status=%s",
            file->path, was_read ? "read" : "write", status_name(file->status));
    file->is_failing = is_failing;
    file->is_dirty |= is_failing && !was_read;
    file->step = PAUSING;
    env_timer_after_ms(file->env, &file->timer, was_read ? 0 : PAUSE_MS, on_pause_over);
    if (was_read)
        file->on_open(file->context);
}

static void read_step(struct witness_file *file, enum status status)
{
    if (file->step == OPENING && status == STATUS_OK) {
        file->buffer = (uint8_t *)mem_alloc(file->env->mem, FILE_BYTES);
        env_file_read(
            file->env, enter(file, READING), file->handle, file->buffer, FILE_BYTES, 0, on_io);
    } else if (file->step == READING) {
        file->status =
            status == STATUS_OK ? decode(file, bytes_make(file->buffer, file->req.result)) : status;
        env_file_close(file->env, enter(file, CLOSING_READ), file->handle, on_io);
    } else {
        if (file->step == OPENING && status != STATUS_NOT_FOUND)
            file->status = status;
        transfer_end(file);
    }
}

static void write_step(struct witness_file *file, enum status status)
{
    struct env *env = file->env;
    bool is_open = (file->step == CREATING && status == STATUS_OK) ||
                   (file->step > CREATING && file->step < CLOSING_WRITTEN);

    if (file->status == STATUS_OK)
        file->status = status;
    if (is_open && (file->status != STATUS_OK || file->step == SYNCING))
        env_file_close(env, enter(file, CLOSING_WRITTEN), file->handle, on_io);
    else if (file->status != STATUS_OK || file->step == NAMING)
        transfer_end(file);
    else if (file->step == CREATING) /* an interrupted write may have left a longer file */
        env_file_truncate(env, enter(file, TRUNCATING), file->handle, 0, on_io);
    else if (file->step == TRUNCATING)
        env_file_write(
            env, enter(file, WRITING), file->handle, file->buffer, file->buffer_bytes, 0, on_io);
    else if (file->step == WRITING)
        env_file_sync(env, enter(file, SYNCING), file->handle, on_io);
    else if (file->step == CLOSING_WRITTEN)
        env_path_rename(env, enter(file, RENAMING), file->next_path, file->path, on_io);
    else
        env_dir_sync(env, enter(file, NAMING), file->dir, on_io);
}

static void on_io(struct env_req *req)
{
    struct witness_file *file = CONTAINER_OF(req, struct witness_file, req);

    if (file->step <= CLOSING_READ)
        read_step(file, req->status);
    else
        write_step(file, req->status);
}

struct witness_file *witness_file_open(
    struct env *env, const char *dir, void (*on_open)(void *context), void *context)
{
    struct witness_file *file = (struct witness_file *)mem_alloc(env->mem, sizeof(*file));

    file->env = env;
    file->on_open = on_open;
    file->context = context;
    (void)text_format(file->dir, sizeof(file->dir), "%s", dir);
    (void)text_format(file->path, sizeof(file->path), "%s/witness", dir);
    (void)text_format(file->next_path, sizeof(file->next_path), "%s/witness.next", dir);
    env_file_open(env, enter(file, OPENING), file->path, ENV_FILE_READ, &file->handle, on_io);
    return file;
}

void witness_file_close(struct witness_file *file, void (*closed)(void *context))
{
    file->closed = closed;
    if (file->step == IDLE || file->step == PAUSING) { /* a clean stop writes what is pending */
        env_timer_stop(file->env, &file->timer);
        on_pause_over(&file->timer);
    }
    if (file->step == IDLE)
        destroy(file);
}

struct witness_mark witness_file_mark(const struct witness_file *file)
{
    return file->mark;
}

void witness_file_set_mark(struct witness_file *file, struct witness_mark mark)
{
    file->mark = mark;
    file->is_dirty = true;
    if (file->step != IDLE)
        return;
    file->step = PAUSING;
    env_timer_after_ms(file->env, &file->timer, 0, on_pause_over);
}
