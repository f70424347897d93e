/* What a member does with one queue: it finds its start, pulls, calls its listener, sends failed
 * messages back, and commits. After a failed request, the member's kind decides the next step.
 *
 * A queue is named by its index in the member. The retries begin at SIM_CLASSIC_QUEUES_MAX. */
#pragma once

#include "cluster-tests/sim/scenarios/classic/sim_classic_link.h"

#define SIM_CLASSIC_COPY_BYTES 1024u

struct sim_classic_member;

enum sim_classic_step {
    SIM_CLASSIC_QUERY,  /* 14 */
    SIM_CLASSIC_SEARCH, /* 29 or 30 */
    SIM_CLASSIC_PULL,
    SIM_CLASSIC_SEND_BACK, /* 36 for `current` */
    SIM_CLASSIC_LISTEN,    /* the listener gets `current` again, because its send-back has failed */
    SIM_CLASSIC_COPY,      /* the member sends `current` to the retry topic */
};

struct sim_classic_queue {
    enum sim_classic_step step;
    bool is_assigned, is_busy, has_offset;
    bool may_commit;     /* a start that the client has chosen itself is not committed */
    bool began_at_zero;  /* so the group may have no position yet */
    bool was_dropped;    /* since the request that is in flight was sent */
    bool pulls_negative; /* the next pull has the offset -1 */
    bool may_hold;       /* the server may count this member as the holder of the lock */
    uint64_t offset, step_ms;
    uint64_t back_end; /* the offset after the highest one that this member has sent back */
    uint64_t held_until_ms, lock_from_ms;
    struct sim_classic_message current; /* its body and properties point into `space` */
    uint32_t local_retry_count, copy_attempt_count;
    uint8_t space[SIM_CLASSIC_COPY_BYTES];
};

/* Sends the queue's next request, if one is due. */
void sim_classic_queue_step(struct sim_classic_member *member, uint32_t index);
void sim_classic_queue_commit(struct sim_classic_member *member, uint32_t index);
/* Forgets the offset, so that the member asks for it before it pulls again. */
void sim_classic_queue_drop(struct sim_classic_queue *queue);
/* Returns true while the member waits for the start of a queue. A client asks for the members and
 * for these starts on one thread, so it asks for one at a time. */
bool sim_classic_queue_is_starting(const struct sim_classic_member *member);
