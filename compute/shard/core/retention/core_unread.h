/* Core. Looks at the oldest unfinished message of each group. One pass does three things:
 *
 * - It finds the message's age, so that health can warn before the message expires.
 * - It counts the messages that a trim has taken without their offsets (core_loss_drop_gone()).
 * - It makes dead letters of the deliveries whose blocks the next trim will take. Otherwise a
 *   message whose retries outlast the retention would vanish. A delivery that cannot become a dead
 *   letter, because storage is full or its block is unreadable, is counted as lost by the trim. */
#pragma once

#include "compute/shard/core/ops/loads/core_find.h"
#include "compute/shard/core/ops/shard_core.h"

enum unread_phase { UNREAD_GONE, UNREAD_BURY, UNREAD_DATE };

struct unread_pass {
    uint64_t trim_position; /* 0: no trim waits */
    uint32_t dead_queue;    /* as in struct shard_retry */
    /* Returns the topic's name, for its dead letters. NULL: they name no topic. */
    struct bytes (*topic_name)(struct topic_id topic, void *context);
    void *context;
    /* out, owned: the rows that have an `unread_ms`, as of `time_ms` */
    struct loss_table rows;
    uint64_t time_ms;

    /* private; zero at first */
    struct state_key at;
    enum unread_phase phase;
    struct message_walk walk;
};

/* Does one turn's work. Returns AGAIN if the caller has to call again, after loading
 * wait->load_position if that is set. */
MUST_USE enum status core_unread_step(
    struct shard_core *core, struct unread_pass *pass, struct shard_waiter *wait);
/* Returns true if a trim to `position` may take a message that is delivered and not finished. */
bool core_unread_is_delivered_below(const struct shard_core *core, uint64_t position);
/* Returns the age of the oldest message that the group could lose, or 0 if there is none. It loads
 * no block, so the age may be too high. */
uint64_t core_unread_age_ms(struct shard_core *core, struct consumption *group);
