/* Consumers that catch up take turns with a node's producers. The answer to a receive is as much work
 * as thirty sends, and one durable block may release a hundred of them: sends would wait for all.
 * So while the node takes sends, answers with messages that were loaded from storage leave one in
 * each turn of the loop; or more, up to a third of the loop's time, where turns are long. */
#pragma once

#include "base/env.h"

/* One for all shards of a node; zero at first. */
struct shard_pace {
    uint64_t paced_count; /* out */

    /* private, in shard.c */
    struct shard_waiter *waiters; /* durable, oldest first */
    struct env_timer timer;       /* runs while there are some */
    uint64_t until_ns;            /* a while after the last send */
    uint64_t yielded_ns;
};
