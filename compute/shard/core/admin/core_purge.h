/* Core. Removes the messages of one topic that were stored before a time, for a purge
 * (net/proto/purge.h) or for the topic's own retention (shard_expiry.h). It writes REMOVE records
 * (removal.h), and leaves out the queues of resent dead letters and moved retries. */
#pragma once

#include "compute/shard/core/ops/loads/core_find.h"
#include "compute/shard/core/ops/shard_core.h"
#include "net/proto/purge.h"

enum purge_kind {
    PURGE_PLAN,   /* only counts */
    PURGE_ORDER,  /* fails at a block that cannot be read */
    PURGE_EXPIRY, /* removes less at such a block */
};

/* One pass through the queues of a topic. */
struct purge_pass {
    struct purge_request request;
    enum purge_kind kind;
    struct purge_counts counts;

    /* private */
    uint32_t queue; /* the next one has this number or a higher one */
    struct message_walk walk;
    uint64_t free_below; /* no message that stays in a queue is in an earlier block */
    /* Messages in those blocks: the ones that this pass has ended, and the spared ones. */
    uint64_t ended_count, spared_count;
};

struct purge_pass core_purge_begin(
    const struct shard_core *core, enum purge_kind kind, struct purge_request request);
/* Does one turn's work. Returns AGAIN if the caller has to call again, after loading
 * wait->load_position if that is set. CORRUPT, UNAVAILABLE: a block cannot be read. */
MUST_USE enum status core_purge_step(
    struct shard_core *core, struct purge_pass *pass, struct shard_waiter *wait);
/* Returns a time before which an expiry would remove nothing from the queue, or UINT64_MAX. */
uint64_t core_purge_oldest_ms(const struct shard_queue *queue);
