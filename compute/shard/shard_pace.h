/* Consumers that catch up take turns with a node's producers. The answer to a receive is as much
 * work as thirty sends, and one durable block may release a hundred of them: sends would wait
 * for all. So while the node takes sends, answers with messages that were loaded from storage
 * leave few at a time: a full one, and two messages more for each that was sent. While sends
 * keep coming that is once a millisecond, so that storage and workers find a free core; else in
 * each turn of the loop.
 *
 * Loads are small then, too: to unpack a full one takes a core for milliseconds. A load has twice
 * what the log grew since the last one on top, for each group that waits. So all of them can still
 * outrun the producers. */
#pragma once

#include "base/env.h"

/* Beyond it the oldest leaves at once. */
#define SHARD_PACE_WAITERS_MAX 100u

/* One for all shards of a node; zero at first. */
struct shard_pace {
    uint64_t paced_count; /* out */

    /* private */
    struct shard_waiter *waiters; /* durable, oldest first */
    struct env_timer timer;       /* runs while there are some */
    uint32_t waiting_count;
    uint64_t sent_ns;    /* the last send; 0: none */
    uint64_t sent_count; /* messages, since its last turn */
};
