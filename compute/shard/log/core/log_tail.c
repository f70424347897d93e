/* The ack_quorum-th largest of what the replicas vouch for. */
#include "compute/shard/log/core/log_tail.h"

#include "base/assert.h"

void log_tail_init(struct log_tail *tail, uint8_t replica_count, uint8_t ack_quorum)
{
    ASSERT(replica_count >= 1 && replica_count <= REPLICAS_MAX);
    ASSERT(ack_quorum >= 1 && ack_quorum <= replica_count);
    *tail = (struct log_tail){ .replica_count = replica_count, .ack_quorum = ack_quorum };
}

/* The ack_quorum-th largest. */
static uint64_t quorum_count(const struct log_tail *tail)
{
    uint64_t best = 0;

    for (uint8_t i = 0; i < tail->replica_count; i++) {
        uint32_t as_long = 0;

        for (uint8_t k = 0; k < tail->replica_count; k++)
            as_long += tail->durable_count[k] >= tail->durable_count[i];
        if (as_long >= tail->ack_quorum)
            best = u64_max(best, tail->durable_count[i]);
    }
    return best;
}

uint64_t log_tail_step(struct log_tail *tail, const struct log_tail_event *event)
{
    if (event->kind == LOG_TAIL_STOP)
        tail->stopped = true;
    if (tail->stopped)
        return tail->lac_count;
    if (event->kind == LOG_TAIL_SENT) {
        ASSERT(event->count >= tail->sent_count);
        tail->sent_count = event->count;
        return tail->lac_count;
    }
    ASSERT(event->replica < tail->replica_count);
    if (event->kind == LOG_TAIL_LOST) {
        tail->durable_count[event->replica] = 0;
        return tail->lac_count; /* what was answered was on a quorum then */
    }
    if (event->health != STORAGE_CLEAN)
        return tail->lac_count;
    uint64_t *durable = &tail->durable_count[event->replica];
    *durable = u64_max(*durable, u64_min(event->count, tail->sent_count));
    tail->lac_count = u64_max(tail->lac_count, quorum_count(tail));
    return tail->lac_count;
}
