/* Shards: who should own one, who does, under which epoch. Epochs only rise, each has one owner
 * (I8). */
#include "meta/state/fsm_call.h"

static MUST_USE enum status shard_get(
    struct fsm_call *call, struct shard_id id, struct meta_row *out, bool *is_there)
{
    enum status status = store_get(call->store, call->arena, META_TABLE_SHARD, id.value, 0, out);

    *is_there = status == STATUS_OK;
    if (status == STATUS_NOT_FOUND)
        return fsm_call_refuse(
            call, STATUS_NOT_FOUND, "no shard has the id %llu", (unsigned long long)id.value);
    return status;
}

/* Segments are gone from the store when they are trimmed: all that is there counts. */
static bool segment_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct fsm_call *call = (struct fsm_call *)context;
    struct meta_row shard;
    struct reader rows = { bytes_make(call->rows, call->rows_bytes) };

    (void)encoded;
    enum status status = meta_row_decode(&rows, &shard);
    ASSERT(status == STATUS_OK); /* the first row is the shard's */
    if (row->segment.id.shard.value != shard.shard.id.value)
        return false;
    fsm_call_add(call, row);
    return call->row_count < META_ANSWER_ROWS_MAX;
}

static MUST_USE enum status answer_with_segments(
    struct fsm_call *call, const struct meta_row *shard)
{
    uint64_t a = shard->shard.id.value, b = 0;
    bool is_done;

    fsm_call_add(call, shard);
    return store_each(call->store, META_TABLE_SEGMENT, &a, &b, segment_visit, call, &is_done);
}

enum status fsm_shard_assign(struct fsm_call *call)
{
    struct meta_row row, node;
    bool is_there;

    TRY(shard_get(call, call->command->shard, &row, &is_there));
    if (!is_there)
        return STATUS_OK;
    enum status status = store_find(call->store, call->arena, META_TABLE_NODE, 0,
        bytes_make(call->command->desired.bytes, sizeof(struct uuid)), &node);
    if (status == STATUS_NOT_FOUND || (status == STATUS_OK && node.node.role != META_ROLE_COMPUTE))
        return fsm_call_refuse(call, STATUS_NOT_FOUND, "no compute node has this uuid");
    TRY(status);
    if (row.shard.is_asleep || uuid_equal(row.shard.desired, call->command->desired)) {
        fsm_call_add(call, &row);
        fsm_call_say(call, "unchanged");
        return STATUS_OK;
    }
    row.shard.desired = call->command->desired;
    return fsm_call_put(call, &row);
}

/* ---- hand-over: none of it touches owner or epoch, so none of it bears on safety ------------- */

/* Shards that were deleted or fell asleep since the leader looked are passed over. The answer has
 * no rows. */
static MUST_USE enum status change_batch(struct fsm_call *call, bool is_standby)
{
    struct reader ids = { call->command->shards };
    struct uuid to = call->command->desired;
    struct meta_row row;
    uint64_t id;

    if (!is_standby || !uuid_is_zero(to)) {
        enum status status = store_find(
            call->store, call->arena, META_TABLE_NODE, 0, bytes_make(to.bytes, sizeof(to)), &row);

        if (status == STATUS_NOT_FOUND ||
            (status == STATUS_OK && row.node.role != META_ROLE_COMPUTE))
            return fsm_call_refuse(call, STATUS_NOT_FOUND, "no compute node has this uuid");
        TRY(status);
    }
    while (reader_u64_le(&ids, &id) == STATUS_OK) {
        enum status status = store_get(call->store, call->arena, META_TABLE_SHARD, id, 0, &row);

        if (status == STATUS_NOT_FOUND || (status == STATUS_OK && row.shard.is_asleep))
            continue;
        TRY(status);
        struct uuid desired = is_standby ? row.shard.desired : to;
        struct uuid standby = uuid_equal(desired, to) ? (struct uuid){ { 0 } } : to;
        if (uuid_equal(row.shard.desired, desired) && uuid_equal(row.shard.standby, standby))
            continue;
        row.shard.desired = desired;
        row.shard.standby = standby;
        TRY(store_put(call->store, &row));
    }
    return STATUS_OK;
}

enum status fsm_shard_move(struct fsm_call *call)
{
    return change_batch(call, false);
}

enum status fsm_shard_standby(struct fsm_call *call)
{
    return change_batch(call, true);
}

/* The caller is the shard's standby; else the answer is a refusal and *is_standby false. */
static MUST_USE enum status standby_get(
    struct fsm_call *call, struct meta_row *out, bool *is_standby)
{
    TRY(shard_get(call, call->command->shard, out, is_standby));
    if (!*is_standby)
        return STATUS_OK;
    *is_standby = !uuid_is_zero(out->shard.standby) &&
                  uuid_equal(out->shard.standby, call->command->owner.node);
    if (!*is_standby)
        return fsm_call_refuse(call, STATUS_NOT_OWNER, "this node is not the shard's standby");
    return STATUS_OK;
}

enum status fsm_shard_follow(struct fsm_call *call)
{
    struct meta_row row;
    bool is_standby;

    call->is_read = true;
    TRY(standby_get(call, &row, &is_standby));
    return is_standby ? answer_with_segments(call, &row) : STATUS_OK;
}

enum status fsm_shard_ready(struct fsm_call *call)
{
    struct meta_row row;
    bool is_standby;

    TRY(standby_get(call, &row, &is_standby));
    if (!is_standby)
        return STATUS_OK;
    row.shard.desired = row.shard.standby;
    memset(&row.shard.standby, 0, sizeof(row.shard.standby));
    return fsm_call_put(call, &row);
}

/* ---- owners ---------------------------------------------------------------------------------- */

enum status fsm_shard_acquire(struct fsm_call *call)
{
    const struct owner_id *owner = &call->command->owner;
    struct meta_row row, node;
    bool is_there;

    TRY(shard_get(call, call->command->shard, &row, &is_there));
    if (!is_there)
        return STATUS_OK;
    enum status status = store_find(call->store, call->arena, META_TABLE_NODE, 0,
        bytes_make(owner->node.bytes, sizeof(struct uuid)), &node);
    if (status == STATUS_NOT_FOUND || (status == STATUS_OK && node.node.role != META_ROLE_COMPUTE))
        return fsm_call_refuse(call, STATUS_NOT_FOUND, "the node has to register first");
    TRY(status);
    if (node.node.incarnation != owner->incarnation)
        return fsm_call_refuse(call, STATUS_FENCED,
            "incarnation %llu is over: node %.*s has registered %llu",
            (unsigned long long)owner->incarnation, fsm_call_name(node.node.name),
            (const char *)node.node.name.base, (unsigned long long)node.node.incarnation);
    if (row.shard.is_asleep)
        return fsm_call_refuse(call, STATUS_NOT_OWNER, "the shard is asleep");
    if (uuid_is_zero(row.shard.desired))
        row.shard.desired = owner->node;
    if (!uuid_equal(row.shard.desired, owner->node))
        return fsm_call_refuse(
            call, STATUS_NOT_OWNER, "another node is the one that should own this shard");
    if (!BUG(call, old_epoch_resumed) || !uuid_equal(row.shard.owner.node, owner->node))
        row.shard.epoch++;
    row.shard.owner = *owner;
    call->is_acquire = true;
    TRY(store_put(call->store, &row));
    return answer_with_segments(call, &row);
}

enum status fsm_shard_acquired(struct fsm_call *call, uint64_t epoch)
{
    struct meta_row row;
    bool is_there;

    TRY(shard_get(call, call->command->shard, &row, &is_there));
    if (!is_there)
        return STATUS_OK;
    if (row.shard.epoch != epoch)
        return fsm_call_refuse(call, STATUS_FENCED,
            "epoch %llu was acquired and is over, %llu is now", (unsigned long long)epoch,
            (unsigned long long)row.shard.epoch);
    return answer_with_segments(call, &row);
}

enum status fsm_shard_check_owner(
    struct fsm_call *call, struct shard_id id, uint64_t epoch, struct meta_row *out)
{
    bool is_there;

    TRY(shard_get(call, id, out, &is_there));
    if (!is_there)
        return STATUS_OK;
    if (out->shard.epoch != epoch || !owner_equal(out->shard.owner, call->command->owner))
        return fsm_call_refuse(call, STATUS_FENCED,
            "epoch %llu of this owner is over: the shard is at epoch %llu",
            (unsigned long long)epoch, (unsigned long long)out->shard.epoch);
    return STATUS_OK;
}

enum status fsm_shard_release(struct fsm_call *call)
{
    struct meta_row row;
    bool is_there;

    TRY(shard_get(call, call->command->shard, &row, &is_there));
    if (!is_there)
        return STATUS_OK;
    if (row.shard.epoch == call->command->epoch && uuid_is_zero(row.shard.owner.node)) {
        fsm_call_add(call, &row);
        fsm_call_say(call, "unchanged");
        return STATUS_OK;
    }
    TRY(fsm_shard_check_owner(call, call->command->shard, call->command->epoch, &row));
    if (call->status != STATUS_OK)
        return STATUS_OK;
    memset(&row.shard.owner, 0, sizeof(row.shard.owner));
    return fsm_call_put(call, &row);
}

struct trim {
    struct fsm_call *call;
    struct meta_row shard;
    struct meta_row *below; /* in the arena: sealed segments that end at or below the trim */
    uint32_t below_count;
    uint64_t position;
};

static bool trim_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct trim *trim = (struct trim *)context;
    const struct meta_segment *segment = &row->segment;

    (void)encoded;
    if (segment->id.shard.value != trim->shard.shard.id.value ||
        segment->state != META_SEGMENT_SEALED || segment->base + segment->length > trim->position)
        return false;
    trim->below[trim->below_count++] = *row; /* a segment's row has no slices */
    return trim->below_count < META_ANSWER_ROWS_MAX;
}

enum status fsm_shard_trim(struct fsm_call *call)
{
    uint64_t position = call->command->position;
    struct trim trim = { .call = call, .position = position };
    uint64_t a = call->command->shard.value, b = 0;
    bool is_done;

    TRY(fsm_shard_check_owner(call, call->command->shard, call->command->epoch, &trim.shard));
    if (call->status != STATUS_OK)
        return STATUS_OK;
    if (position <= trim.shard.shard.trim) {
        fsm_call_add(call, &trim.shard);
        fsm_call_say(call, "unchanged");
        return STATUS_OK;
    }
    trim.below =
        (struct meta_row *)arena_alloc(call->arena, META_ANSWER_ROWS_MAX * sizeof(struct meta_row));
    ASSERT(trim.below != NULL);
    TRY(store_each(call->store, META_TABLE_SEGMENT, &a, &b, trim_visit, &trim, &is_done));
    for (uint32_t i = 0; i < trim.below_count; i++) {
        trim.below[i].segment.state = META_SEGMENT_TRIMMED;
        trim.below[i].deleted = true;
        TRY(store_put(call->store, &trim.below[i]));
    }
    trim.shard.shard.trim = position;
    return fsm_call_put(call, &trim.shard);
}

/* A release. The instance may have woken meanwhile: then it is no more than that. */
enum status fsm_shard_sleep(struct fsm_call *call)
{
    const struct meta_shard_sleep *told = &call->command->row.shard.sleep;
    struct meta_row row;

    TRY(fsm_shard_check_owner(call, call->command->shard, call->command->epoch, &row));
    if (call->status != STATUS_OK)
        return STATUS_OK;
    memset(&row.shard.owner, 0, sizeof(row.shard.owner));
    if (row.shard.is_asleep)
        row.shard.sleep = (struct meta_shard_sleep){ .is_sealed = true,
            .kept_ms = told->kept_ms,
            .oldest_ms = told->oldest_ms,
            .metered = told->metered };
    return fsm_call_put(call, &row);
}
