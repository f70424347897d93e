/* See core_sent_back.h. The table is a sent_ids of its own, because ordinary sends would push the
 * entries out of the shared one within seconds. An entry's offset is the copy's due time, and its
 * queue identifies the connection. */
#include "compute/shard/core/classic/core_sent_back.h"

#include "base/checksum.h"

/* The table keeps an entry for SENT_IDS_MS, so its clock runs slower. */
static uint64_t table_time(const struct shard_core *core)
{
    return core->now_ms / (CORE_SENT_BACK_MS / SENT_IDS_MS);
}

static uint64_t key_of(const struct shard_core *core, const struct shard_send *op)
{
    const struct record_receipt *source = op->source;
    const struct consumption *group =
        shard_state_consumption(&core->state, source->group, source->topic, source->queue);
    const uint64_t parts[] = { op->topic.value, source->topic.value, source->queue, source->offset,
        group == NULL ? 0 : group->moved_mark };

    return checksum_xxh3(bytes_make(parts, sizeof(parts)));
}

bool core_sent_back_is_duplicate(const struct shard_core *core, const struct shard_send *op)
{
    if (op->source == NULL || BUG(core, send_back_stored_twice))
        return false;
    const struct sent_id *before =
        sent_ids_find(&core->sent_back, key_of(core, op), table_time(core));

    return before != NULL && (topic_is_dead(op->topic) || core->now_ms < before->offset ||
                                 before->queue != (uint32_t)op->messages[0].client);
}

void core_sent_back_add(struct shard_core *core, const struct shard_send *op)
{
    if (op->source != NULL)
        sent_ids_add(&core->sent_back, core->mem,
            &(struct sent_id){ .key = key_of(core, op),
                .time_ms = table_time(core),
                .offset = op->messages[0].delivery_time_ms,
                .queue = (uint32_t)op->messages[0].client });
}
