/* A person accepts that blocks of a segment are lost. What is given up stands in the segment's
 * row, and nothing else is: the next owner finds it in the answer to ACQUIRE, and refuses as before
 * if it misses more. The shard's row says that the owner of this epoch has to open it again.
 *
 * Metadata knows no blocks. It knows who serves, what is sealed, and which replicas are away
 * and were not removed: these may have what is missing, so they are given up by name, or it is
 * refused. */
#include "meta/state/fsm_call.h"

struct loss {
    struct fsm_call *call;
    const struct meta_segment *asked;
    struct meta_row shard, segment;
};

static MUST_USE enum status find(struct loss *loss)
{
    struct fsm_call *call = loss->call;
    const struct segment_id *id = &loss->asked->id;
    enum status status =
        store_get(call->store, call->arena, META_TABLE_SHARD, id->shard.value, 0, &loss->shard);

    if (status == STATUS_NOT_FOUND)
        return fsm_call_refuse(call, STATUS_NOT_FOUND, "no shard has the id %llu",
            (unsigned long long)id->shard.value);
    TRY(status);
    status = store_get(
        call->store, call->arena, META_TABLE_SEGMENT, id->shard.value, id->seq, &loss->segment);
    if (status == STATUS_NOT_FOUND ||
        (status == STATUS_OK && !segment_equal(loss->segment.segment.id, *id)))
        return fsm_call_refuse(call, STATUS_NOT_FOUND,
            "the shard has no segment %u of epoch %llu: look again with --dry-run", id->seq,
            (unsigned long long)id->epoch);
    return status;
}

/* What is asked for fits the segment as it is now: a repeated or late command gives up nothing. */
static MUST_USE enum status check(struct loss *loss)
{
    const struct meta_segment *asked = loss->asked, *segment = &loss->segment.segment;
    struct fsm_call *call = loss->call;

    if (asked->lost_first >= asked->lost_end)
        return fsm_call_refuse(call, STATUS_INVALID, "it names no blocks that are lost");
    if (segment->state == META_SEGMENT_OPEN) {
        if (segment->id.epoch == loss->shard.shard.epoch)
            return fsm_call_refuse(
                call, STATUS_CONFLICT, "the shard is served: there is nothing to accept");
    } else if (asked->lost_end > segment->length) {
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "the segment was sealed at %llu entries meanwhile: look again with --dry-run",
            (unsigned long long)segment->length);
    }
    return STATUS_OK;
}

static MUST_USE enum status check_replicas(struct loss *loss)
{
    const struct meta_segment *segment = &loss->segment.segment;
    struct fsm_call *call = loss->call;

    for (uint8_t i = 0; i < segment->replica_count; i++) {
        struct meta_row node;
        enum status status = store_find(call->store, call->arena, META_TABLE_NODE, 0,
            bytes_make(segment->replicas[i].bytes, sizeof(struct uuid)), &node);

        if (status == STATUS_NOT_FOUND || (loss->asked->lost_without >> i & 1) != 0)
            continue;
        TRY(status);
        if (node.node.state != META_NODE_LOST && node.node.state != META_NODE_JOINING)
            continue;
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "%.*s is down and may have what is missing: start it, or remove it if its disk is lost",
            fsm_call_name(node.node.name), (const char *)node.node.name.base);
    }
    return STATUS_OK;
}

void fsm_shard_accept_seal(struct meta_segment *segment)
{
    if (segment->lost_end != META_LOST_ALL && segment->lost_first < segment->length)
        return;
    segment->lost_first = segment->lost_end = 0;
    segment->lost_without = 0;
}

/* One range for a segment: what lies between two losses is there, and is read as before. */
static void join(struct meta_segment *segment, const struct meta_segment *asked)
{
    bool is_first = segment->lost_end == 0 || asked->lost_end == META_LOST_ALL ||
                    segment->lost_end == META_LOST_ALL;

    segment->lost_first =
        is_first ? asked->lost_first : u64_min(segment->lost_first, asked->lost_first);
    segment->lost_end = is_first ? asked->lost_end : u64_max(segment->lost_end, asked->lost_end);
    segment->lost_without = asked->lost_without;
}

enum status fsm_shard_accept_loss(struct fsm_call *call)
{
    struct loss loss = { .call = call, .asked = &call->command->row.segment };
    struct meta_segment *segment = &loss.segment.segment;

    TRY(find(&loss));
    if (call->status == STATUS_OK)
        TRY(check(&loss));
    if (call->status == STATUS_OK)
        TRY(check_replicas(&loss));
    if (call->status != STATUS_OK)
        return STATUS_OK;
    join(segment, loss.asked);
    loss.shard.shard.loss_epoch = loss.shard.shard.epoch;
    TRY(fsm_call_put(call, &loss.shard));
    return fsm_call_put(call, &loss.segment);
}
