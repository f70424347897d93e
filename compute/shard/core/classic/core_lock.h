/* Core. The queue locks of orderly classic consumers: the verbs ASK_LOCK_* of net/proto/member.h.
 *
 * A grant and a release are records. A renewal is only in the owner's memory, and is answered
 * behind a barrier. The next owner starts later than that answer, and counts MEMBER_LOCK_MS from
 * its own start. So no owner ends a lock earlier than its client expects. core_member.h has the
 * sweep. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

/* Returns true if a client of the group has locked the queue. */
static inline bool core_lock_is_held(
    const struct shard_core *core, struct group_id group, struct topic_id topic, uint32_t queue)
{
    return core->state.members.count > 0 &&
           member_set_find(&core->state.members,
               &(struct record_claim){ .group = group, .topic = topic, .queue = queue }) != NULL;
}
