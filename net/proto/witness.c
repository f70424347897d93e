/* See witness.h. */
#include "net/proto/witness.h"

#include "net/proto/fields.h"
#include "net/proto/storage_rpc.h"

#define LIST_BYTES_MAX (32u << 20)
/* No real log gets near this, and sums of such numbers cannot overflow. */
#define NUMBER_MAX (UINT64_C(1) << 60)

/* NOLINTBEGIN(bugprone-macro-parentheses): `mark` is the name of a member */
#define MARK_FIELDS(type, mark)                                                                    \
    FIXED_FIELD(type, mark.index, 8), FIXED_FIELD(type, mark.term, 8),                             \
        FIXED_FIELD(type, mark.chain, 4)
/* NOLINTEND(bugprone-macro-parentheses) */

static bool is_plausible(struct witness_mark mark)
{
    return mark.index < NUMBER_MAX && mark.term < NUMBER_MAX &&
           (mark.index == 0) == (mark.term == 0);
}

void witness_mark_encode(struct writer *out, struct witness_mark mark)
{
    writer_u64_le(out, mark.index);
    writer_u64_le(out, mark.term);
    writer_u32_le(out, mark.chain);
}

enum status witness_mark_decode(struct reader *in, struct witness_mark *out)
{
    struct witness_mark mark;

    TRY(reader_u64_le(in, &mark.index));
    TRY(reader_u64_le(in, &mark.term));
    TRY(reader_u32_le(in, &mark.chain));
    if (!is_plausible(mark))
        return STATUS_INVALID;
    *out = mark;
    return STATUS_OK;
}

/* ---- WITNESS_REPORT -------------------------------------------------------------------------- */

static const struct fields_entry report_fields[] = {
    FIXED_FIELD(witness_report, node, 16),
    FIXED_FIELD(witness_report, role, 1),
    MARK_FIELDS(witness_report, mark),
    FIXED_FIELD(witness_report, needed_era, 8),
};

void witness_report_encode(struct writer *out, const struct witness_report *report)
{
    fields_encode(out, FIELDS(report_fields), report);
    writer_uuid(out, report->leader);
}

enum status witness_report_decode(struct bytes in, struct witness_report *out)
{
    struct reader reader = { in };
    struct witness_report report = { .role = 0 };

    TRY(fields_decode(&reader, FIELDS(report_fields), &report));
    if (reader_left(&reader) > 0)
        TRY(reader_uuid(&reader, &report.leader));
    if (report.role > META_ROLE_COMPUTE || !is_plausible(report.mark) ||
        report.needed_era > witness_era(NUMBER_MAX))
        return STATUS_INVALID;
    *out = report;
    return STATUS_OK;
}

static const struct fields_entry standing_fields[] = {
    FIXED_FIELD(witness_standing, node, 16),
    MARK_FIELDS(witness_standing, applied),
    MARK_FIELDS(witness_standing, last),
    MARK_FIELDS(witness_standing, floor),
    FIXED_FIELD(witness_standing, term, 8),
    FIXED_FIELD(witness_standing, watch_index, 8),
    FLAG_FIELD(witness_standing, is_leader),
    FLAG_FIELD(witness_standing, has_leader),
    FLAG_FIELD(witness_standing, is_alarmed),
    FLAG_FIELD(witness_standing, is_waiting),
    FLAG_FIELD(witness_standing, is_lacking),
    FLAG_FIELD(witness_standing, is_forked),
    FLAG_FIELD(witness_standing, is_restored),
};

void witness_standing_encode(struct writer *out, const struct witness_standing *standing)
{
    fields_encode(out, FIELDS(standing_fields), standing);
}

enum status witness_standing_decode(struct bytes in, struct witness_standing *out)
{
    struct reader reader = { in };
    struct witness_standing standing = { .term = 0 };

    TRY(fields_decode(&reader, FIELDS(standing_fields), &standing));
    if (!is_plausible(standing.applied) || !is_plausible(standing.last) ||
        !is_plausible(standing.floor) || standing.term >= NUMBER_MAX)
        return STATUS_INVALID;
    *out = standing;
    return STATUS_OK;
}

/* ---- WITNESS_HOLDINGS ------------------------------------------------------------------------ */

const enum meta_table witness_noted_tables[WITNESS_NOTED_TABLES] = { META_TABLE_INSTANCE,
    META_TABLE_TOPIC, META_TABLE_GROUP, META_TABLE_USER };

uint64_t witness_row_id(const struct meta_row *row)
{
    if (row->table == META_TABLE_INSTANCE)
        return row->instance.id.value;
    if (row->table == META_TABLE_TOPIC)
        return row->topic.id.value;
    return row->table == META_TABLE_GROUP ? row->group.id.value : row->user.id.value;
}

bool witness_layouts_agree(const struct meta_topic *a, const struct meta_topic *b)
{
    const struct meta_topic *small = a->queue_count <= b->queue_count ? a : b;
    const struct meta_topic *large = small == a ? b : a;
    struct bytes table = large->placed_shards;

    if (a->shard_base != b->shard_base || a->shard_span != b->shard_span)
        return false;
    if (small->placed_shards.size_bytes == 0)
        return table.size_bytes == 0 || large->placed_first >= small->queue_count;
    table.size_bytes = u64_min(table.size_bytes, small->placed_shards.size_bytes);
    return a->placed_first == b->placed_first && bytes_equal(table, small->placed_shards);
}

/* Raises a limit in which 0 stands for all queues. */
static uint32_t limit_raise(uint32_t limit, uint32_t least, uint32_t queue_count)
{
    return limit == 0 || least >= queue_count ? 0 : u32_max(limit, least);
}

uint64_t witness_longer_retention(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms == 0 || b_ms == 0 ? 0 : u64_max(a_ms, b_ms);
}

bool witness_instance_merge(struct meta_instance *instance, const struct meta_instance *other)
{
    uint64_t before_ms = instance->retention_ms;
    bool is_later = other->grown_ms > instance->grown_ms;

    if (is_later)
        *instance = *other;
    /* Storage nodes before 0.20.1 noted an instance with the retention 0. */
    instance->retention_ms = u64_max(before_ms, other->retention_ms);
    return is_later || instance->retention_ms != before_ms;
}

bool witness_topic_merge(struct meta_topic *topic, const struct meta_topic *other)
{
    const struct meta_topic before = *topic;
    bool is_same =
        topic->instance.value == other->instance.value && bytes_equal(topic->name, other->name);
    bool agrees = is_same && witness_layouts_agree(topic, other);
    /* Queues are only added. Layouts differ if a recovery has given up the earlier growth, and
     * instances differ if a backup was restored. */
    bool is_later = agrees    ? other->queue_count > topic->queue_count
                    : is_same ? other->grown_ms > topic->grown_ms
                              : other->instance.value > topic->instance.value;
    const struct meta_topic *earlier = is_later ? &before : other;

    if (is_later)
        *topic = *other;
    if (is_same) {
        topic->uses |= earlier->uses;
        topic->retention_ms = witness_longer_retention(topic->retention_ms, earlier->retention_ms);
        topic->grown_ms = u64_max(topic->grown_ms, earlier->grown_ms);
    }
    if (agrees) {
        topic->open_queue_count = limit_raise(
            topic->open_queue_count, meta_topic_open_queues(earlier), topic->queue_count);
        topic->classic_queue_count = limit_raise(
            topic->classic_queue_count, meta_topic_classic_queues(earlier), topic->queue_count);
    }
    return is_later || topic->retention_ms != before.retention_ms || topic->uses != before.uses ||
           topic->grown_ms != before.grown_ms ||
           topic->open_queue_count != before.open_queue_count ||
           topic->classic_queue_count != before.classic_queue_count;
}

static_assert(SHARDS_PER_INSTANCE_MAX == UINT8_MAX + 1, "every byte is a shard's number");

static const struct fields_entry shard_fields[] = {
    FIXED_FIELD(witness_shard, id, 8),
    FIXED_FIELD(witness_shard, instance, 8),
    FIXED_FIELD(witness_shard, number, 1),
};

void witness_shard_encode(struct writer *out, const struct witness_shard *shard)
{
    fields_encode(out, FIELDS(shard_fields), shard);
}

enum status witness_shard_decode(struct reader *in, struct witness_shard *out)
{
    TRY(fields_decode(in, FIELDS(shard_fields), out));
    return (out->id.value | out->instance.value) < NUMBER_MAX ? STATUS_OK : STATUS_INVALID;
}

static const struct fields_entry fence_fields[] = {
    FIXED_FIELD(witness_fence, shard, 8),
    FIXED_FIELD(witness_fence, epoch, 8),
    FIXED_FIELD(witness_fence, trim, 8),
};

void witness_fence_encode(struct writer *out, const struct witness_fence *fence)
{
    fields_encode(out, FIELDS(fence_fields), fence);
}

enum status witness_fence_decode(struct reader *in, struct witness_fence *out)
{
    TRY(fields_decode(in, FIELDS(fence_fields), out));
    return (out->shard.value | out->epoch | out->trim) < NUMBER_MAX ? STATUS_OK : STATUS_INVALID;
}

static const struct fields_entry copy_fields[] = {
    FIXED_FIELD(witness_copy, base, 8),
    FIXED_FIELD(witness_copy, first, 8),
    FIXED_FIELD(witness_copy, length, 8),
    FIXED_FIELD(witness_copy, lac, 8),
    FIXED_FIELD(witness_copy, sealed_length, 8),
};

void witness_copy_encode(struct writer *out, const struct witness_copy *copy)
{
    writer_segment(out, copy->id);
    fields_encode(out, FIELDS(copy_fields), copy);
    storage_replicas_encode(out, copy->replica_count, copy->replicas);
}

enum status witness_copy_decode(struct reader *in, struct witness_copy *out)
{
    TRY(reader_segment(in, &out->id));
    TRY(fields_decode(in, FIELDS(copy_fields), out));
    TRY(storage_replicas_decode(in, &out->replica_count, out->replicas));
    uint64_t sealed = out->sealed_length == UINT64_MAX ? 0 : out->sealed_length;
    uint64_t all = out->id.shard.value | out->id.epoch | out->base | out->first | out->length;
    return (all | sealed) < NUMBER_MAX && out->id.seq < UINT32_MAX ? STATUS_OK : STATUS_INVALID;
}

static const struct fields_entry peer_fields[] = {
    FIXED_FIELD(witness_peer, node, 16),
    BLOB_FIELD(witness_peer, name, WITNESS_PEER_TEXT_BYTES_MAX),
    BLOB_FIELD(witness_peer, rpc, WITNESS_PEER_TEXT_BYTES_MAX),
};

void witness_peer_encode(struct writer *out, const struct witness_peer *peer)
{
    fields_encode(out, FIELDS(peer_fields), peer);
}

enum status witness_peer_decode(struct reader *in, struct witness_peer *out)
{
    return fields_decode(in, FIELDS(peer_fields), out);
}

static const struct fields_entry holdings_fields[] = {
    FIXED_FIELD(witness_holdings, node, 16),
    MARK_FIELDS(witness_holdings, mark),
    FLAG_FIELD(witness_holdings, has_leader),
    FIXED_FIELD(witness_holdings, highest_ids, sizeof(uint64_t) * WITNESS_NOTED_TABLES),
    BLOB_FIELD(witness_holdings, rows, LIST_BYTES_MAX),
    BLOB_FIELD(witness_holdings, fences, LIST_BYTES_MAX),
    BLOB_FIELD(witness_holdings, copies, LIST_BYTES_MAX),
};

void witness_holdings_encode(struct writer *out, const struct witness_holdings *holdings)
{
    fields_encode(out, FIELDS(holdings_fields), holdings);
    writer_blob(out, holdings->peers);
    if (holdings->shards.size_bytes > 0)
        writer_blob(out, holdings->shards);
}

static MUST_USE enum status check_rows(struct reader rows)
{
    struct meta_row row;

    while (reader_left(&rows) > 0) {
        bool is_noted = false;

        TRY(meta_row_decode(&rows, &row));
        for (uint32_t i = 0; i < WITNESS_NOTED_TABLES; i++)
            is_noted |= row.table == witness_noted_tables[i];
        if (!is_noted || row.deleted || witness_row_id(&row) >= NUMBER_MAX)
            return STATUS_INVALID;
    }
    return STATUS_OK;
}

enum status witness_holdings_decode(struct bytes in, struct witness_holdings *out)
{
    struct reader reader = { in };
    struct witness_holdings holdings = { .has_leader = false };
    struct witness_fence fence;
    struct witness_copy copy;
    struct witness_peer peer;
    struct witness_shard shard;

    TRY(fields_decode(&reader, FIELDS(holdings_fields), &holdings));
    if (reader_left(&reader) > 0)
        TRY(reader_blob(&reader, LIST_BYTES_MAX, &holdings.peers));
    if (reader_left(&reader) > 0)
        TRY(reader_blob(&reader, LIST_BYTES_MAX, &holdings.shards));
    if (!is_plausible(holdings.mark))
        return STATUS_INVALID;
    for (uint32_t i = 0; i < WITNESS_NOTED_TABLES; i++) {
        if (holdings.highest_ids[i] >= NUMBER_MAX)
            return STATUS_INVALID;
    }
    TRY(check_rows((struct reader){ holdings.rows }));
    for (reader.rest = holdings.fences; reader_left(&reader) > 0;)
        TRY(witness_fence_decode(&reader, &fence));
    for (reader.rest = holdings.copies; reader_left(&reader) > 0;)
        TRY(witness_copy_decode(&reader, &copy));
    for (reader.rest = holdings.peers; reader_left(&reader) > 0;)
        TRY(witness_peer_decode(&reader, &peer));
    for (reader.rest = holdings.shards; reader_left(&reader) > 0;)
        TRY(witness_shard_decode(&reader, &shard));
    *out = holdings;
    return STATUS_OK;
}

/* ---- WITNESS_RECOVER ------------------------------------------------------------------------- */

static const struct fields_entry order_fields[] = {
    FLAG_FIELD(witness_order, is_dry_run),
    FLAG_FIELD(witness_order, is_forced),
    FIXED_FIELD(witness_order, term, 8),
    BLOB_FIELD(witness_order, holdings, LIST_BYTES_MAX),
};

void witness_order_encode(struct writer *out, const struct witness_order *order)
{
    fields_encode(out, FIELDS(order_fields), order);
}

enum status witness_order_decode(struct bytes in, struct witness_order *out)
{
    struct reader reader = { in };
    struct witness_order order = { .term = 0 };
    struct witness_holdings holdings;
    struct bytes one;

    TRY(fields_decode(&reader, FIELDS(order_fields), &order));
    if (order.term >= NUMBER_MAX)
        return STATUS_INVALID;
    for (reader.rest = order.holdings; reader_left(&reader) > 0;) {
        TRY(reader_blob(&reader, LIST_BYTES_MAX, &one));
        TRY(witness_holdings_decode(one, &holdings));
    }
    *out = order;
    return STATUS_OK;
}

static const struct fields_entry item_fields[] = {
    FIXED_FIELD(witness_item, kind, 1),
    BLOB_FIELD(witness_item, subject, META_TEXT_BYTES_MAX),
    BLOB_FIELD(witness_item, text, META_TEXT_BYTES_MAX),
};

void witness_item_encode(struct writer *out, const struct witness_item *item)
{
    fields_encode(out, FIELDS(item_fields), item);
}

enum status witness_item_decode(struct reader *in, struct witness_item *out)
{
    TRY(fields_decode(in, FIELDS(item_fields), out));
    return out->kind >= WITNESS_RECOVERED && out->kind <= WITNESS_NOTE ? STATUS_OK : STATUS_INVALID;
}

static const struct fields_entry outcome_fields[] = {
    FIXED_FIELD(witness_outcome, missing_count, 8),
    FIXED_FIELD(witness_outcome, omitted_count, 8),
    BLOB_FIELD(witness_outcome, items, WITNESS_ITEMS_BYTES_MAX),
};

void witness_outcome_encode(struct writer *out, const struct witness_outcome *outcome)
{
    fields_encode(out, FIELDS(outcome_fields), outcome);
}

enum status witness_outcome_decode(struct bytes in, struct witness_outcome *out)
{
    struct reader reader = { in };
    struct witness_outcome outcome = { .missing_count = 0 };
    struct witness_item item;

    TRY(fields_decode(&reader, FIELDS(outcome_fields), &outcome));
    for (reader.rest = outcome.items; reader_left(&reader) > 0;)
        TRY(witness_item_decode(&reader, &item));
    *out = outcome;
    return STATUS_OK;
}
