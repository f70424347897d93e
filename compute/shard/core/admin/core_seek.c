/* Core. Resets a group to given offsets: the verb ASK_GROUP_SEEK (net/proto/inspect.h). It checks
 * the whole request before it writes. Unlike core_reset.c, it leaves lite topics and resent dead
 * letters as they are. */
#include "compute/shard/core/lite/core_lite.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/ops/core_custody.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_loss.h"
#include "compute/shard/core/ops/core_use.h"
#include "net/proto/inspect.h"

#define MESSAGES_PER_COST 8u /* that a RESET takes back; see core_ask_spend() */

struct seeking {
    bool is_checked;
    struct group_id group;
    struct topic_id topic;
    struct reader rest;
};

static enum status check(struct shard_core *core, struct ask_work *work, struct seeking *seeking)
{
    struct reader in = { work->request };
    struct inspect_seek seek;

    TRY(reader_u64_le(&in, &seeking->group.value));
    TRY(reader_u64_le(&in, &seeking->topic.value));
    if (seeking->group.value == 0 || seeking->topic.value == 0 || topic_is_half(seeking->topic) ||
        topic_is_timers(seeking->topic))
        return STATUS_INVALID;
    seeking->rest = in;
    while (reader_left(&in) > 0) {
        TRY(reader_copy(&in, &seek, sizeof(seek)));
        if (seek.queue >= QUEUES_MAX)
            return STATUS_INVALID;
        if (seek.shard == work->shard_number && core->restriction == SHARD_NO_GROWTH &&
            shard_state_consumption(&core->state, seeking->group, seeking->topic, seek.queue) ==
                NULL)
            return STATUS_OVERLOAD;
    }
    seeking->is_checked = true;
    return STATUS_OK;
}

static void write_position(struct shard_core *core, struct ask_work *work,
    const struct seeking *seeking, const struct inspect_seek *seek)
{
    const struct shard_queue *queue = shard_state_queue(&core->state, seeking->topic, seek->queue);
    const struct consumption *group =
        shard_state_consumption(&core->state, seeking->group, seeking->topic, seek->queue);
    uint64_t offset =
        queue == NULL ? 0 : u64_min(u64_max(seek->offset, queue->min_offset), queue->next_offset);

    (void)core_ask_spend(work, 1 + (group == NULL ? 0 : group->unacked_count / MESSAGES_PER_COST));
    work->has_written = true;
    core_lite_cancel_start(core, group);
    core_loss_reset(core, group, offset);
    struct record record =
        core_custody_reset(core, seeking->group, seeking->topic, seek->queue, offset);
    (void)shard_core_write(core, &record);
    core_use_on_moved(core, &record.offset, true);
}

enum status core_ask_group_seek(struct shard_core *core, struct ask_work *work)
{
    struct seeking *seeking = (struct seeking *)core_ask_state(work, sizeof(*seeking));
    struct inspect_seek seek;

    if (!seeking->is_checked)
        TRY(check(core, work, seeking));
    shard_core_close(core); /* a RESET begins a block: see core_group.h */
    while (reader_left(&seeking->rest) > 0) {
        if (!core_ask_spend(work, 0))
            return STATUS_AGAIN;
        TRY(reader_copy(&seeking->rest, &seek, sizeof(seek)));
        if (seek.shard == work->shard_number)
            write_position(core, work, seeking, &seek);
    }
    if (work->has_written)
        core_interest_look_again(core);
    return STATUS_OK;
}
