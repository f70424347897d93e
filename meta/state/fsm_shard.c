/* Shards: who should own one, who does, under which epoch. Epochs only rise, each has one owner
 * (docs/internals/invariants.md: "one owner per epoch"). */
#include "meta/state/fsm_call.h"

/* Refuses with `why` if it is no compute node. */
static MUST_USE enum status compute_get(
    struct fsm_call *call, struct uuid uuid, const char *why, struct meta_row *out)
{
    enum status status = store_node(call->store, call->arena, uuid, out);

    if (status == STATUS_NOT_FOUND || (status == STATUS_OK && out->node.role != META_ROLE_COMPUTE))
        return fsm_call_refuse(call, STATUS_NOT_FOUND, "%s", why);
    return status;
}

/* Segments are gone from the store when they are trimmed: all that is there counts. */
static bool segment_visit(void *context, const struct meta_row *row)
{
    struct fsm_call *call = (struct fsm_call *)context;

    fsm_call_add(call, row);
    return call->row_count < META_ANSWER_ROWS_MAX;
}

static MUST_USE enum status answer_with_segments(
    struct fsm_call *call, const struct meta_row *shard)
{
    fsm_call_add(call, shard);
    return store_segments(call->store, shard->shard.id, segment_visit, call);
}

enum status fsm_shard_assign(struct fsm_call *call)
{
    struct meta_row row, node;

    TRY(fsm_call_get(call, META_TABLE_SHARD, call->command->shard.value, &row));
    TRY(compute_get(call, call->command->desired, "no compute node has this uuid", &node));
    if (row.shard.is_asleep || uuid_equal(row.shard.desired, call->command->desired))
        return fsm_call_unchanged(call, &row);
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

    if (!is_standby || !uuid_is_zero(to))
        TRY(compute_get(call, to, "no compute node has this uuid", &row));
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

/* Refuses unless the caller is the shard's standby. */
static MUST_USE enum status standby_get(struct fsm_call *call, struct meta_row *out)
{
    TRY(fsm_call_get(call, META_TABLE_SHARD, call->command->shard.value, out));
    if (uuid_is_zero(out->shard.standby) ||
        !uuid_equal(out->shard.standby, call->command->owner.node))
        return fsm_call_refuse(call, STATUS_NOT_OWNER, "this node is not the shard's standby");
    return STATUS_OK;
}

enum status fsm_shard_follow(struct fsm_call *call)
{
    struct meta_row row;

    call->is_read = true;
    TRY(standby_get(call, &row));
    return answer_with_segments(call, &row);
}

enum status fsm_shard_ready(struct fsm_call *call)
{
    struct meta_row row;

    TRY(standby_get(call, &row));
    row.shard.desired = row.shard.standby;
    memset(&row.shard.standby, 0, sizeof(row.shard.standby));
    return fsm_call_put(call, &row);
}

/* ---- owners ---------------------------------------------------------------------------------- */

enum status fsm_shard_acquire(struct fsm_call *call)
{
    const struct owner_id *owner = &call->command->owner;
    struct meta_row row, node;

    TRY(fsm_call_get(call, META_TABLE_SHARD, call->command->shard.value, &row));
    TRY(compute_get(call, owner->node, "the node has to register first", &node));
    if (node.node.incarnation != owner->incarnation)
        return fsm_call_refuse(call, STATUS_FENCED,
            "incarnation %llu is over: node %.*s has registered %llu",
            (unsigned long long)owner->incarnation, FSM_NAME(node.node.name),
            (unsigned long long)node.node.incarnation);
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

    TRY(fsm_call_get(call, META_TABLE_SHARD, call->command->shard.value, &row));
    if (row.shard.epoch != epoch)
        return fsm_call_refuse(call, STATUS_FENCED,
            "epoch %llu was acquired and is over, %llu is now", (unsigned long long)epoch,
            (unsigned long long)row.shard.epoch);
    return answer_with_segments(call, &row);
}

enum status fsm_shard_check_owner(
    struct fsm_call *call, struct shard_id id, uint64_t epoch, struct meta_row *out)
{
    TRY(fsm_call_get(call, META_TABLE_SHARD, id.value, out));
    if (out->shard.epoch != epoch || !owner_equal(out->shard.owner, call->command->owner))
        return fsm_call_refuse(call, STATUS_FENCED,
            "epoch %llu of this owner is over: the shard is at epoch %llu",
            (unsigned long long)epoch, (unsigned long long)out->shard.epoch);
    return STATUS_OK;
}

enum status fsm_shard_release(struct fsm_call *call)
{
    struct meta_row row;

    TRY(fsm_call_get(call, META_TABLE_SHARD, call->command->shard.value, &row));
    if (row.shard.epoch == call->command->epoch && uuid_is_zero(row.shard.owner.node))
        return fsm_call_unchanged(call, &row);
    TRY(fsm_shard_check_owner(call, call->command->shard, call->command->epoch, &row));
    memset(&row.shard.owner, 0, sizeof(row.shard.owner));
    return fsm_call_put(call, &row);
}

struct trim {
    struct meta_row shard;
    struct meta_row *below; /* in the arena: sealed segments that end at or below the trim */
    uint32_t below_count;
    uint64_t position;
};

static bool trim_visit(void *context, const struct meta_row *row)
{
    struct trim *trim = (struct trim *)context;
    const struct meta_segment *segment = &row->segment;

    if (segment->state != META_SEGMENT_SEALED || segment->base + segment->length > trim->position)
        return false;
    trim->below[trim->below_count++] = *row; /* a segment's row has no slices */
    return trim->below_count < META_ANSWER_ROWS_MAX;
}

enum status fsm_shard_trim(struct fsm_call *call)
{
    uint64_t position = call->command->position;
    struct trim trim = { .position = position };

    TRY(fsm_shard_check_owner(call, call->command->shard, call->command->epoch, &trim.shard));
    if (position <= trim.shard.shard.trim)
        return fsm_call_unchanged(call, &trim.shard);
    trim.below =
        (struct meta_row *)arena_alloc(call->arena, META_ANSWER_ROWS_MAX * sizeof(struct meta_row));
    ASSERT(trim.below != NULL);
    TRY(store_segments(call->store, call->command->shard, trim_visit, &trim));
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
    memset(&row.shard.owner, 0, sizeof(row.shard.owner));
    if (row.shard.is_asleep)
        row.shard.sleep = (struct meta_shard_sleep){ .is_sealed = true,
            .kept_ms = told->kept_ms,
            .oldest_ms = told->oldest_ms,
            .due_ms = told->due_ms,
            .metered = told->metered };
    row.shard.gauges = call->command->row.shard.gauges;
    return fsm_call_put(call, &row);
}
