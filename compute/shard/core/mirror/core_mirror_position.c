/* Core. The verb ASK_MIRROR_POSITIONS (net/proto/mirror.h). A copied position is never behind a
 * message that the group has not consumed at the source. If the exact place is not known, the group
 * stands earlier and gets some messages twice. */
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_use.h"
#include "compute/shard/core/state/lane_set.h"

#define POSITIONS_PER_COST 4u /* that stay as they are; see core_ask_spend() */

struct copying {
    size_t done_bytes;
    bool has_question;
};

/* Returns false if *out is only a lower bound. */
static bool translate(const struct shard_queue *queue, const struct record_cursor *cursor,
    uint64_t source_offset, uint64_t *out)
{
    bool is_exact = source_offset <= cursor->run_end;

    if (cursor->is_founder == 0) { /* other messages stand before the run */
        *out = queue->min_offset;
        return false;
    }
    if (source_offset >= cursor->run_first) {
        *out = cursor->run_target + (u64_min(source_offset, cursor->run_end) - cursor->run_first);
    } else {
        /* Each source offset before the run has at most one message here. */
        *out = cursor->run_target - u64_min(cursor->run_target, cursor->run_first - source_offset);
        is_exact = cursor->skipped_count == 0;
    }
    *out = u64_max(*out, queue->min_offset);
    return is_exact;
}

static bool has_moved(const struct shard_core *core, const struct mirror_position *position,
    const struct consumption *group)
{
    if (BUG(core, mirror_overrides_consumers))
        return false;
    return group != NULL ? !group->is_copied
                         : core_use_find(core, position->group, position->lane.topic,
                               position->lane.queue) != NULL;
}

/* Fills in the outcome and the offset. */
static enum status copy(
    struct shard_core *core, struct ask_work *work, struct mirror_position *position)
{
    const struct mirror_lane *name = &position->lane;
    const struct shard_queue *queue = shard_state_queue(&core->state, name->topic, name->queue);
    const struct consumption *group =
        queue == NULL ? NULL : shard_state_group(queue, position->group);
    const struct lane *lane = queue == NULL ? NULL : lane_set_find(queue->lanes, name->key);
    uint64_t offset;

    position->offset = group == NULL ? MIRROR_NO_OFFSET : consumption_committed(group);
    position->outcome = lane == NULL ? MIRROR_POSITION_NO_LANE : MIRROR_POSITION_MOVED;
    if (lane == NULL || has_moved(core, position, group))
        return STATUS_OK;
    bool is_exact = translate(queue, &lane->cursor, position->source_offset, &offset);
    if (BUG(core, mirror_position_ahead))
        offset = u64_min(offset + 1, queue->next_offset);
    /* A position that the founder has copied is better than the lower bound of another lane. */
    bool is_wanted = group == NULL || lane->cursor.is_founder == 1;
    if (position->is_question == 0 && is_wanted && offset != position->offset) {
        if (group == NULL && core->restriction == SHARD_NO_GROWTH)
            return STATUS_FULL;
        (void)shard_core_write(
            core, &(struct record){ .type = RECORD_POSITION,
                      .offset = { position->group, name->topic, name->queue, offset, true } });
        core_interest_offer(core, name->topic, position->group);
        (void)core_ask_spend(work, 1);
        position->offset = offset;
    }
    position->outcome =
        is_exact && position->offset == offset ? MIRROR_POSITION_COPIED : MIRROR_POSITION_BEHIND;
    return STATUS_OK;
}

static enum status check(struct bytes request, struct copying *copying)
{
    struct mirror_position position;

    for (struct reader in = { request }; reader_left(&in) > 0;) {
        TRY(reader_copy(&in, &position, sizeof(position)));
        if (position.group.value == 0 || position.group.value >= TOPIC_RETRY_BIT ||
            position.is_question > 1 ||
            (position.source_offset == MIRROR_NO_OFFSET && position.is_question == 0))
            return STATUS_INVALID;
        copying->has_question |= position.is_question == 1;
    }
    return STATUS_OK;
}

enum status core_ask_mirror_positions(struct shard_core *core, struct ask_work *work)
{
    struct copying *copying = (struct copying *)core_ask_state(work, sizeof(*copying));
    struct reader in = { bytes_after(work->request, copying->done_bytes) };
    struct mirror_position position;

    if (shard_core_format(core) < FORMAT_MIRROR)
        return STATUS_VERSION;
    if (copying->done_bytes == 0)
        TRY(check(work->request, copying));
    for (uint32_t i = 1; reader_left(&in) > 0; i++) {
        if (!core_ask_spend(work, i % POSITIONS_PER_COST == 0))
            return STATUS_AGAIN;
        TRY(reader_copy(&in, &position, sizeof(position)));
        copying->done_bytes += sizeof(position);
        if (position.lane.shard != work->shard_number)
            continue;
        TRY(copy(core, work, &position));
        writer_copy(core_ask_answer(work, sizeof(position)), &position, sizeof(position));
    }
    /* All that the answer says is durable already, so an idle mirror writes nothing. A question
     * decides about a switch, so only the present owner may answer it. */
    work->needs_no_proof = core->pending_bytes == 0 && !copying->has_question;
    return STATUS_OK;
}
