/* Core. Writes the records that change the deliveries of one position, and says what they mean. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

/* Collects deliveries. Those that get the same invisible time share a record. */
struct custody_batch {
    struct shard_core *core;
    const struct consumption *group;
    struct record record;
};

static inline bool core_custody_is_stored(const struct shard_core *core)
{
    return shard_core_format(core) >= FORMAT_CUSTODY;
}

/* CUSTODY_PLAIN renews the deliveries. Below FORMAT_CUSTODY, CUSTODY_RETURNED is written as an
 * INVISIBLE, and no other custody may be given. */
void core_custody_begin(struct custody_batch *batch, struct shard_core *core,
    const struct consumption *group, enum custody custody);
void core_custody_add(
    struct custody_batch *batch, const struct unacked *entry, uint64_t visible_at_ms);
/* Writes what has been added. The batch can be used further. */
void core_custody_flush(struct custody_batch *batch);
/* Writes a batch of one delivery. */
void core_custody_write(struct shard_core *core, const struct consumption *group,
    const struct unacked *entry, enum custody custody, uint64_t visible_at_ms);

/* Returns the record that moves a group to `offset`. An ordered group then continues each
 * message group only after its consumer has finished what it holds of it. */
struct record core_custody_reset(const struct shard_core *core, struct group_id group,
    struct topic_id topic, uint32_t queue, uint64_t offset);

/* Changes only the invisible time of a delivery. */
void core_custody_hide(
    struct shard_core *core, const struct record_receipt *delivery, uint64_t visible_at_ms);

/* Returns true if the message has used all attempts, but may not become a dead letter yet. */
bool core_custody_owes_trial(const struct shard_core *core, const struct unacked *entry);
/* Was the group reset in that queue after it was given something? `given` as in struct shard_op. */
bool core_custody_was_reset(const struct shard_core *core, struct group_id group,
    struct topic_id topic, uint32_t queue, uint64_t given);
