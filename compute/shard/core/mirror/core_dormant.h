/* Core. The timers that a mirror has copied from a TideMQ source (net/proto/mirror_timers.h).
 * They are ordinary timers in ordinary pages, so retention carries them forward. But a *dormant*
 * page makes nothing due. It wakes when its topic is switched.
 *
 *   copied --> dormant --the topic is switched--> waits --DUE--> has fired here
 *                 |                                 |                 |
 *                 '----------------+----------------'                 | the source fires it too:
 *                                  | it is recalled at the source,    | that copy is not stored
 *                                  v or its message is copied         v
 *                                ended                              ended
 *
 * A timer ends in the block that stores its copied message. So the message is here exactly once,
 * whenever the mirror or the source stops. A copied message is recognized by its key
 * (timer_origins.h). The key of a timer that has fired here is kept for TIMER_FIRED_KEEP_MS.
 *
 * A group's retries have no switch. Their timers wake when the group consumes here. */
#pragma once

#include "compute/shard/core/ops/shard_core.h"

#define CORE_DORMANT_RECORD_BYTES 48u /* that core_dormant_take() may write */

/* Precedes the storing of each copied message, which has its topic and queue here. Returns true if
 * its timer has fired here already, so that the message must not be stored again. */
bool core_dormant_take(struct shard_core *core, const struct record_message *message);

/* Wakes the dormant pages of switched topics, and those of retries whose group consumes here. */
void core_dormant_wake(struct shard_core *core,
    bool (*is_switched)(struct topic_id topic, void *context), void *context);
/* Wakes the group's retries for one of its receives. Returns true if some were dormant. */
bool core_dormant_wake_retries(struct shard_core *core, struct group_id group);
bool core_dormant_has_any(const struct shard_core *core);
