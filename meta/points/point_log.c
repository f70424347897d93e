/* See point_log.h. Each step reads the rows again, because they change between the calls. */
#include "meta/points/point_log.h"

#include "base/assert.h"
#include "base/text.h"

#define LENGTH_MS    2000u
#define SAVE_MS      15000u /* The replica keeps its progress after a timeout. */
#define AGAIN_MS     200u
#define FAILURES_MAX 3u /* Another replica would have to read the segment's tails first. */

bool point_log_reach(const struct point_context *context, struct uuid node)
{
    struct env_address address;
    struct meta_row row;

    if (store_node(context->store, store_scratch(context->store), node, &row) != STATUS_OK ||
        (row.node.state != META_NODE_ACTIVE && row.node.state != META_NODE_DRAINING) ||
        text_parse_address(row.node.rpc, address.host, sizeof(address.host), &address.port) !=
            STATUS_OK)
        return false;
    rpc_peers_node(context->peers, node, &address);
    return true;
}

static void wait_for(struct point_log *log, const char *obstacle)
{
    log->obstacle = obstacle;
    log->next_ms = env_now_ms(log->context->env) + AGAIN_MS;
}

static void start_over(struct point_log *log, const char *obstacle)
{
    log->is_cut = false;
    log->cut = (struct segment_id){ .seq = 0 };
    log->shard.piece_count = 0;
    wait_for(log, obstacle);
}

static void call(struct point_log *log, struct uuid node, uint16_t method,
    struct point_blocks blocks, rpc_call_cb done)
{
    uint64_t limit_ms = method == POINT_LENGTH ? LENGTH_MS : SAVE_MS;

    ASSERT(!log->is_calling);
    blocks.generation = log->context->generation;
    log->is_calling = true;
    log->call = (struct rpc_call){ .method = method,
        .payload = BACKUP_BYTES(blocks),
        .deadline_ns = env_now_ns(log->context->env) + limit_ms * 1000000u,
        .done = done,
        .context = log };
    rpc_peers_call(log->context->peers, node, &log->call);
}

static struct point_blocks blocks_of(struct segment_id id, uint64_t first, uint64_t end)
{
    return (struct point_blocks){
        .shard = id.shard.value, .epoch = id.epoch, .seq = id.seq, .first = first, .end = end
    };
}

/* ---- the cut --------------------------------------------------------------------------------- */

static void on_length(struct rpc_call *call)
{
    struct point_log *log = (struct point_log *)call->context;
    struct reader in = { call->answer };
    struct point_length told;

    ASSERT(log->is_calling);
    ASSERT(!log->is_cut);
    log->is_calling = false;
    if (call->status == STATUS_OK && BACKUP_TAKE(&in, told) == STATUS_OK &&
        told.length <= UINT32_MAX) {
        log->cut_length = u64_max(log->cut_length, told.length);
        log->clean_count += told.is_clean != 0;
    }
    point_log_run(log);
}

static bool last_visit(void *context, const struct meta_row *row)
{
    *(struct meta_segment *)context = row->segment;
    return true;
}

/* Returns true if enough replicas have reported their lengths. */
static bool measure(struct point_log *log, const struct meta_segment *open, uint32_t ack_quorum)
{
    while (log->replica < open->replica_count) {
        struct uuid node = open->replicas[log->replica++];

        if (point_log_reach(log->context, node)) {
            call(log, node, POINT_LENGTH, blocks_of(open->id, 0, 0), on_length);
            return false;
        }
    }
    if (log->clean_count + u64_min(ack_quorum, open->replica_count) > open->replica_count)
        return true;
    start_over(log, "too few replicas of its open segment answer");
    return false;
}

static MUST_USE enum status cut(struct point_log *log, struct meta_shard shard)
{
    struct store *store = log->context->store;
    struct meta_segment last = { .base = shard.trim, .state = META_SEGMENT_SEALED };
    struct meta_row row;

    /* A later segment has nothing that was confirmed before this cut began. */
    if (log->cut.shard.value != 0) {
        TRY(store_get(
            store, store_scratch(store), META_TABLE_SEGMENT, shard.id.value, log->cut.seq, &row));
        last = row.segment;
    } else {
        TRY(store_segments(store, shard.id, last_visit, &last));
        log->cut = last.id;
        log->cut_length = log->replica = log->clean_count = 0;
        log->shard.first = shard.trim; /* A later trim may rely on blocks after the cut. */
    }
    TRY(store_get(store, store_scratch(store), META_TABLE_INSTANCE, shard.instance.value, 0, &row));
    if (last.state == META_SEGMENT_OPEN && !measure(log, &last, row.instance.ack_quorum))
        return STATUS_OK;
    log->shard.end = u64_max(log->shard.first,
        last.base + (last.state == META_SEGMENT_OPEN ? log->cut_length : last.length));
    log->position = log->shard.first;
    log->replica = log->failure_count = log->unknown_count = 0;
    log->is_cut = true;
    return STATUS_OK;
}

/* ---- the pieces ------------------------------------------------------------------------------ */

static void on_saved(struct rpc_call *call)
{
    struct point_log *log = (struct point_log *)call->context;

    ASSERT(log->is_calling);
    ASSERT(log->is_cut);
    log->is_calling = false;
    if (call->status == STATUS_OK) {
        log->position = log->saving_end;
        log->failure_count = 0;
        point_log_run(log);
    } else if (call->status == STATUS_OVERLOAD) {
        wait_for(log, "its blocks are waiting for their upload");
    } else {
        bool is_lacking = call->status == STATUS_CORRUPT || call->status == STATUS_NOT_FOUND;

        log->unknown_count += call->status == STATUS_NOT_FOUND;
        if (++log->failure_count == FAILURES_MAX || is_lacking ||
            call->status == STATUS_UNAVAILABLE) {
            log->failure_count = 0;
            log->replica++;
        }
        wait_for(log, is_lacking ? "the replicas cannot read some of its blocks"
                                 : "no replica can copy its newest blocks to the bucket");
    }
}

/* Asks for tails with the blocks up to `end`. Returns true if none is needed. A range that was
 * given up may still have blocks, unless no replica is left that knows the segment. */
static bool save(struct point_log *log, const struct meta_segment *segment, uint64_t end)
{
    uint64_t first = log->shard.first - u64_min(log->shard.first, segment->base);
    bool is_given_up = first >= segment->lost_first && end <= segment->lost_end;
    uint32_t down_count = 0;

    if (log->position >= segment->base + end ||
        (is_given_up && log->unknown_count >= segment->replica_count))
        return true;
    for (; down_count < segment->replica_count; down_count++, log->replica++) {
        struct uuid node =
            segment->replicas[(segment->id.seq + log->replica) % segment->replica_count];

        if (point_log_reach(log->context, node)) {
            log->saving_end = segment->base + end;
            call(log, node, POINT_SAVE, blocks_of(segment->id, first, end), on_saved);
            return false;
        }
    }
    if (!is_given_up)
        wait_for(log, "all replicas of a segment are down");
    return is_given_up;
}

static void add_piece(struct point_log *log, const struct meta_segment *segment, uint64_t end)
{
    struct mem *mem = log->context->env->mem;
    size_t count = log->shard.piece_count++;

    ASSERT(end > 0);
    ASSERT(segment->base + end <= log->shard.end);
    if ((count & (count - 1)) == 0) {
        log->pieces = (struct catalog_piece *)mem_realloc(
            mem, log->pieces, (2 * count + 1) * sizeof(log->pieces[0]));
        log->uploads = (struct upload *)mem_realloc(
            mem, log->uploads, (2 * count + 1) * sizeof(log->uploads[0]));
    }
    log->pieces[count] = (struct catalog_piece){ .shard = log->shard.id,
        .epoch = segment->id.epoch,
        .seq = segment->id.seq,
        .base = segment->base,
        .end = end,
        .lost_first = u64_min(segment->lost_first, end),
        .lost_end = u64_min(segment->lost_end, end) };
    log->uploads[count] = segment->upload.id != 0 ? segment->upload : (struct upload){ .id = 0 };
    log->position = segment->base + end;
    log->replica = log->failure_count = log->unknown_count = 0;
}

/* The first position that no piece has yet. */
static uint64_t pieces_end(const struct point_log *log)
{
    uint64_t count = log->shard.piece_count;

    return count == 0 ? log->shard.first : log->pieces[count - 1].base + log->pieces[count - 1].end;
}

struct search {
    uint64_t position;
    struct meta_segment found;
};

static bool search_visit(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    struct search *search = (struct search *)context;
    const struct meta_segment *segment = &row->segment;

    if (segment->id.shard.value != search->found.id.shard.value)
        return false;
    search->found = *segment;
    return segment->state != META_SEGMENT_OPEN &&
           segment->base + segment->length <= search->position;
}

/* Adds the next piece, or asks for what it lacks. */
static MUST_USE enum status advance(struct point_log *log)
{
    struct store *store = log->context->store;
    uint64_t count = log->shard.piece_count, position = pieces_end(log), shard = log->shard.id;
    uint64_t seq = count == 0 ? 0 : log->pieces[count - 1].seq + 1;
    struct search search = { position, { .id.shard.value = shard, .base = UINT64_MAX } };
    const struct meta_segment *segment = &search.found;
    struct meta_row row;
    bool is_done;

    /* A seal below the cut has left out only blocks that were never confirmed. */
    if (store_get(store, store_scratch(store), META_TABLE_SEGMENT, shard, log->cut.seq, &row) ==
            STATUS_OK &&
        row.segment.state != META_SEGMENT_OPEN)
        log->shard.end =
            u64_max(position, u64_min(log->shard.end, row.segment.base + row.segment.length));
    log->is_done = position >= log->shard.end;
    if (log->is_done)
        return STATUS_OK;
    TRY(store_each(store, META_TABLE_SEGMENT, &shard, &seq, search_visit, &search, &is_done));
    bool is_open = segment->state == META_SEGMENT_OPEN;
    if (segment->base > position || (!is_open && segment->base + segment->length <= position) ||
        (segment->upload.id != 0 && segment->base + segment->upload.first > position))
        return STATUS_NOT_FOUND;
    uint64_t end = u64_min(log->shard.end - segment->base, is_open ? UINT64_MAX : segment->length);
    if (segment->upload.id != 0 || save(log, segment, end))
        add_piece(log, segment, end);
    return STATUS_OK;
}

bool point_log_is_ready(const struct point_log *log)
{
    return log->is_done || (log->is_cut && log->context->is_cutting);
}

void point_log_run(struct point_log *log)
{
    struct store *store = log->context->store;
    struct meta_row row;

    while (!point_log_is_ready(log) && !log->is_calling &&
           env_now_ms(log->context->env) >= log->next_ms) {
        enum status status =
            store_get(store, store_scratch(store), META_TABLE_SHARD, log->shard.id, 0, &row);

        log->is_done = status == STATUS_NOT_FOUND;
        if (status == STATUS_OK && log->is_cut && row.shard.trim > log->position &&
            log->obstacle != NULL)
            status = STATUS_NOT_FOUND; /* The replicas have deleted what the cut needs. */
        if (status == STATUS_OK)
            status = log->is_cut ? advance(log) : cut(log, row.shard);
        if (status != STATUS_OK)
            start_over(log, "retention deletes its blocks before they are uploaded");
        else if (log->is_cut && !log->is_calling && env_now_ms(log->context->env) >= log->next_ms)
            log->obstacle = NULL;
    }
}

void point_log_deinit(struct point_log *log)
{
    if (log->is_calling)
        rpc_peers_cancel(log->context->peers, &log->call);
    mem_free(log->context->env->mem, log->pieces);
    mem_free(log->context->env->mem, log->uploads);
}
