/* See backup_cut.h. */
#include "tools/backup/backup_cut.h"

#include <stdlib.h>

#include "tools/admin/cluster/admin_storage.h"

#define ASK_MS   2000u
#define READ_MS  10000u
#define AGAIN_MS 100u

/* The view at one index, in order: it changes with every call. */
struct snapshot {
    struct meta_row *rows;
    uint32_t count;
    uint64_t index;
    struct meta_cluster cluster;
};

struct mark {
    uint64_t shard;
    uint64_t epoch; /* when the backup began */
    uint64_t trim;  /* before its owner was asked */
    uint64_t position;
    bool is_confirmed;
};

struct marks {
    struct mark *list; /* by shard */
    uint32_t count, open_count;
    bool has_old_node;
};

/* ---- the metadata ---------------------------------------------------------------------------- */

struct key {
    uint64_t words[4];
};

/* Each instance with its shards, topics, groups and users; behind them all segments. */
static struct key key_of(const struct meta_row *row)
{
    if (row->table == META_TABLE_SEGMENT)
        return (struct key){ { 1, row->segment.id.shard.value, row->segment.id.seq, 0 } };
    if (row->table == META_TABLE_INSTANCE)
        return (struct key){ { 0, row->instance.id.value, row->table, 0 } };
    uint64_t id = row->table == META_TABLE_SHARD   ? row->shard.number
                  : row->table == META_TABLE_TOPIC ? row->topic.id.value
                  : row->table == META_TABLE_GROUP ? row->group.id.value
                                                   : row->user.id.value;
    return (struct key){ { 0, meta_row_instance(row).value, row->table, id } };
}

static int row_compare(const void *a, const void *b)
{
    const struct key x = key_of((const struct meta_row *)a), y = key_of((const struct meta_row *)b);

    for (size_t i = 0; i < ARRAY_COUNT(x.words); i++) {
        if (x.words[i] != y.words[i])
            return x.words[i] < y.words[i] ? -1 : 1;
    }
    return 0;
}

static int snapshot_take(struct admin_meta *meta, struct snapshot *snapshot)
{
    const struct admin_view *view = &meta->view;

    ADMIN_TRY(admin_meta_look(meta, "backup"));
    snapshot->rows = (struct meta_row *)mem_realloc(
        meta->admin->mem, snapshot->rows, (view->count + (size_t)1) * sizeof(view->rows[0]));
    snapshot->count = 0;
    snapshot->index = view->index;
    for (unsigned i = 0; i < view->count; i++) {
        if (view->rows[i].table == META_TABLE_CLUSTER)
            snapshot->cluster = view->rows[i].cluster;
        else if (view->rows[i].table != META_TABLE_NODE)
            snapshot->rows[snapshot->count++] = view->rows[i];
    }
    qsort(snapshot->rows, snapshot->count, sizeof(snapshot->rows[0]), row_compare);
    return ADMIN_DONE;
}

/* The shard's segments are rows [*first, return value). */
static uint32_t segments_of(const struct snapshot *snapshot, struct shard_id shard, uint32_t *first)
{
    const struct meta_row wanted = { .table = META_TABLE_SEGMENT, .segment.id.shard = shard };
    uint32_t low = 0, high = snapshot->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (row_compare(&snapshot->rows[middle], &wanted) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    while (high < snapshot->count && snapshot->rows[high].segment.id.shard.value == shard.value)
        high++;
    *first = low;
    return high;
}

static const struct meta_segment *last_segment(const struct snapshot *snapshot, struct shard_id id)
{
    uint32_t first, end = segments_of(snapshot, id, &first);

    return first == end ? NULL : &snapshot->rows[end - 1].segment;
}

/* ---- where the logs end ---------------------------------------------------------------------- */

/* Returns NULL for a node that is known to be gone, so that no call waits for it. */
static const struct meta_node *node_alive(const struct admin_meta *meta, struct uuid uuid)
{
    const struct meta_node *node = admin_view_node(&meta->view, uuid);

    return node == NULL || node->state >= META_NODE_LOST ? NULL : node;
}

enum status backup_cut_ask_owner(
    struct admin_meta *meta, const struct meta_shard *shard, struct backup_committed *out)
{
    const struct meta_node *owner = node_alive(meta, shard->owner.node);
    const uint64_t id = shard->id.value;
    struct reader in;

    if (owner == NULL)
        return STATUS_UNAVAILABLE;
    TRY(admin_meta_call_node(meta, owner, BACKUP_COMMITTED, BACKUP_BYTES(id), ASK_MS, &in.rest));
    return BACKUP_TAKE(&in, *out);
}

enum status backup_cut_read(struct admin_meta *meta, struct uuid node, struct segment_id segment,
    uint64_t index, uint32_t bytes_max, struct storage_read_result *out)
{
    const struct storage_read_request request = { segment, index, bytes_max };
    const struct meta_node *replica = node_alive(meta, node);

    return replica == NULL ? STATUS_UNAVAILABLE
                           : admin_storage_read(meta, replica, request, READ_MS, out);
}

static int mark_compare(const void *a, const void *b)
{
    uint64_t x = ((const struct mark *)a)->shard, y = ((const struct mark *)b)->shard;

    return (x > y) - (x < y);
}

/* NULL: the shard was made after the backup began. */
static struct mark *mark_find(const struct marks *marks, struct shard_id shard)
{
    const struct mark wanted = { .shard = shard.value };

    return (struct mark *)bsearch(&wanted, marks->list, marks->count, sizeof(wanted), mark_compare);
}

static void marks_begin(struct mem *mem, const struct snapshot *snapshot, struct marks *marks)
{
    marks->list =
        (struct mark *)mem_alloc(mem, (snapshot->count + (size_t)1) * sizeof(struct mark));
    for (uint32_t i = 0; i < snapshot->count; i++) {
        const struct meta_shard *shard = &snapshot->rows[i].shard;

        if (snapshot->rows[i].table == META_TABLE_SHARD)
            marks->list[marks->count++] =
                (struct mark){ shard->id.value, shard->epoch, shard->trim, 0, false };
    }
    qsort(marks->list, marks->count, sizeof(marks->list[0]), mark_compare);
}

static void marks_keep(struct marks *marks, const struct backup_cut *before)
{
    for (uint32_t i = 0; i < before->catalog.shard_count; i++) {
        const struct catalog_shard *shard = &before->catalog.shards[i];
        struct mark *mark = mark_find(marks, (struct shard_id){ shard->id });

        if (mark != NULL && !before->is_overtaken[i] && shard->is_unconfirmed == 0 &&
            mark->trim == shard->first) {
            mark->position = shard->end;
            mark->is_confirmed = true;
        }
    }
}

/* Seal covers acks. And an owner of the epoch that was when the backup began, or of a later one,
 * has all that was answered until then below its commit position. A trim since then may
 * rest on records behind the mark, so the owner is asked again while others are waited for. */
static void marks_ask(struct admin_meta *meta, const struct snapshot *snapshot, struct marks *marks)
{
    marks->open_count = 0;
    for (uint32_t i = 0; i < snapshot->count; i++) {
        const struct meta_shard *shard = &snapshot->rows[i].shard;
        struct mark *mark =
            snapshot->rows[i].table == META_TABLE_SHARD ? mark_find(marks, shard->id) : NULL;
        struct backup_committed committed = { 0 };

        if (mark == NULL || (mark->is_confirmed && mark->trim == shard->trim))
            continue;
        mark->trim = shard->trim;
        const struct meta_segment *last = last_segment(snapshot, shard->id);
        if (last == NULL || last->state != META_SEGMENT_OPEN) {
            mark->position = last == NULL ? shard->trim : last->base + last->length;
            mark->is_confirmed = true;
            continue;
        }
        enum status status = backup_cut_ask_owner(meta, shard, &committed);
        marks->has_old_node |= status == STATUS_UNSUPPORTED;
        mark->is_confirmed = status == STATUS_OK && committed.epoch >= mark->epoch;
        mark->position = mark->is_confirmed ? committed.position : 0;
        marks->open_count += !mark->is_confirmed;
    }
}

/* Each block says how many before it were committed when it was written. */
static uint64_t proven_length(
    struct admin_meta *meta, const struct meta_segment *open, uint64_t trim)
{
    uint64_t first = trim - u64_min(trim, open->base), length = first;

    for (uint8_t i = 0; i < open->replica_count; i++) {
        struct storage_read_result result;
        struct block_header header;

        if (backup_cut_read(meta, open->replicas[i], open->id, first, 1, &result) == STATUS_OK &&
            backup_cut_read(meta, open->replicas[i], open->id, result.durable_length - 1, 1,
                &result) == STATUS_OK &&
            block_header_decode(result.blocks, &header) == STATUS_OK &&
            segment_equal(header.segment, open->id))
            length = u64_max(length, header.lac);
    }
    return length;
}

/* ---- the catalog ----------------------------------------------------------------------------- */

static void add_shard(struct admin_meta *meta, const struct snapshot *snapshot,
    const struct meta_shard *row, const struct mark *mark, struct backup_cut *cut)
{
    struct catalog *catalog = &cut->catalog;
    struct catalog_shard *shard = &catalog->shards[catalog->shard_count];
    const struct meta_segment *last = last_segment(snapshot, row->id);
    uint64_t position = mark == NULL ? 0 : mark->position;
    uint32_t first, end = segments_of(snapshot, row->id, &first);

    cut->is_trimmed[catalog->shard_count++] = row->trim != (mark == NULL ? 0 : mark->trim);
    *shard = (struct catalog_shard){ .id = row->id.value, .first = row->trim, .end = row->trim };
    if (mark != NULL && !mark->is_confirmed && last != NULL) {
        shard->is_unconfirmed = last->state == META_SEGMENT_OPEN;
        position = last->base +
                   (shard->is_unconfirmed ? proven_length(meta, last, row->trim) : last->length);
    }
    for (uint32_t i = first; i < end && snapshot->rows[i].segment.base < position; i++) {
        const struct meta_segment *segment = &snapshot->rows[i].segment;
        uint64_t length = position - segment->base;

        if (segment->state != META_SEGMENT_OPEN)
            length = u64_min(length, segment->length);
        if (segment->base + length <= shard->end)
            continue;
        catalog->pieces[catalog->piece_count++] = (struct catalog_piece){ .shard = shard->id,
            .epoch = segment->id.epoch,
            .seq = segment->id.seq,
            .base = segment->base,
            .end = length };
        shard->piece_count++;
        shard->end = segment->base + length;
    }
}

static void build(struct admin_meta *meta, const struct snapshot *snapshot,
    const struct marks *marks, struct backup_cut *cut)
{
    struct catalog *catalog = &cut->catalog;
    struct mem *mem = meta->admin->mem;
    size_t count = (size_t)snapshot->count + 1;
    uint64_t instance = 0;

    catalog->cluster = snapshot->cluster.uuid;
    catalog->head.format = snapshot->cluster.format;
    catalog->head.index = snapshot->index;
    catalog->rows = (struct meta_row *)mem_alloc(mem, count * sizeof(catalog->rows[0]));
    catalog->shards = (struct catalog_shard *)mem_alloc(mem, count * sizeof(catalog->shards[0]));
    catalog->pieces = (struct catalog_piece *)mem_alloc(mem, count * sizeof(catalog->pieces[0]));
    cut->is_trimmed = (bool *)mem_alloc(mem, count);
    cut->is_overtaken = (bool *)mem_alloc(mem, count);
    for (uint32_t i = 0; i < snapshot->count; i++) {
        const struct meta_row *row = &snapshot->rows[i];

        if (row->table == META_TABLE_INSTANCE)
            instance = row->instance.id.value;
        else if (row->table == META_TABLE_SEGMENT || meta_row_instance(row).value != instance)
            continue; /* or left by a deleted instance */
        if (row->table == META_TABLE_SHARD) {
            add_shard(meta, snapshot, &row->shard, mark_find(marks, row->shard.id), cut);
            continue;
        }
        catalog->rows[catalog->row_count] = *row;
        meta_row_hide_secrets(&catalog->rows[catalog->row_count++]);
    }
}

int backup_cut_take(struct admin_meta *meta, struct backup_cut *cut)
{
    struct admin *admin = meta->admin;
    struct snapshot snapshot = { 0 };
    struct marks marks = { 0 };

    uint64_t begun_ms =
        cut->is_trimmed == NULL ? env_wall_ms(admin->env) : cut->catalog.head.begun_ms;
    int code = snapshot_take(meta, &snapshot);
    uint64_t deadline_ns = admin_deadline_ns(admin);
    if (code == ADMIN_DONE) {
        marks_begin(admin->mem, &snapshot, &marks);
        marks_keep(&marks, cut);
    }
    backup_cut_deinit(cut, admin->mem);
    cut->catalog.head.begun_ms = begun_ms;
    for (bool is_over = false; code == ADMIN_DONE && !is_over;) {
        marks_ask(meta, &snapshot, &marks);
        is_over = marks.open_count == 0 || !admin_pause(admin, AGAIN_MS, deadline_ns);
        code =
            marks.has_old_node
                ? admin_fail(meta->admin, ADMIN_FAILED, "backup", "upgrade all compute nodes first",
                      "a compute node runs a version that does not support backups")
                : snapshot_take(meta, &snapshot);
    }
    if (code == ADMIN_DONE)
        build(meta, &snapshot, &marks, cut);
    mem_free(admin->mem, marks.list);
    mem_free(admin->mem, snapshot.rows);
    return code;
}

void backup_cut_deinit(struct backup_cut *cut, struct mem *mem)
{
    catalog_deinit(&cut->catalog, mem);
    mem_free(mem, cut->is_trimmed);
    mem_free(mem, cut->is_overtaken);
    cut->is_trimmed = cut->is_overtaken = NULL;
}
