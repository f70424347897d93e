/* Consumers that catch up take turns with a node's producers. The answer to a receive is as much
 * work as thirty sends, and one durable block may release a hundred of them: sends would wait
 * for all. So while the node takes sends, answers with messages that were loaded from storage
 * leave few at a time: at `rate` while sends keep coming, else a full one in each turn of the loop.
 * For each message that is sent, two more leave for each group that waits, whatever else waits: so
 * all can outrun the producers. They leave just behind a block with sends, while it is written.
 *
 * While sends keep coming, the deliveries and acknowledgements of those groups begin no commit that
 * the next send would have to wait for. They go with that send's (append_rounds.h).
 *
 * Loads are small then, too: to unpack a full one takes a core for milliseconds. A load has twice
 * what the log grew since the last one on top, for each group that waits.
 *
 * An answer that waits holds its blocks in the cache. Were it full of those, a load would be pushed
 * out before it is read. So while they take half of what a shard keeps of loaded blocks, it loads
 * nothing for groups that have answers waiting. Each answer that leaves looks at that again. */
#pragma once

#include "base/env.h"
#include "compute/shard/core/operation.h"

/* Beyond it the oldest leaves at once. */
#define SHARD_PACE_WAITERS_MAX 100u
#define SHARD_PACE_GROUPS      256u /* by their ids: beyond it some share a place */

/* An answer leaves while there is any credit, and may leave a debt. */
struct shard_pace_group {
    int32_t credit; /* messages, earned by sends */
    uint32_t waiting_count;
};

/* One for all shards of a node; zero at first, but for `rate`. */
struct shard_pace {
    uint64_t rate;        /* in: messages a second */
    uint64_t paced_count; /* out */

    uint32_t summary_count; /* summaries that shard_summary.c is building */

    /* private */
    struct shard_waiter *waiters; /* durable, oldest first */
    struct env_timer timer;       /* runs while there are some */
    uint32_t waiting_count;
    uint64_t sent_ns;          /* the last send; 0: none */
    uint64_t sending_ns;       /* until then sends keep coming */
    struct instance_id sender; /* of the last send */
    uint64_t before_ns;        /* `sending_ns` when that instance followed another one */
    uint64_t rested_ns;        /* the end of the last slot of shard_pace_rest_ms() */
    uint64_t sent_count;       /* messages, since its last turn */
    uint64_t turn_ns;          /* that turn */
    int32_t credit;            /* thousandths of a message, earned by time */
    struct shard_pace_group groups[SHARD_PACE_GROUPS];
};

/* One shard's part in it. Zeroed. */
struct shard_pacing {
    uint64_t paced_bytes;    /* of the loaded blocks that answers hold while they wait */
    uint64_t load_log_bytes; /* the log's `payload_bytes` at the last load */
    bool is_hurried;         /* the open block has more than records of groups that catch up */
};

void shard_pace_sent(struct shard *shard, uint32_t message_count);
void shard_pace_appended(struct shard_op *op);         /* it waits for the open block */
bool shard_pace_is_patient(const struct shard *shard); /* that block may wait for a send's */
void shard_pace_closed(struct shard *shard);           /* it has closed */
/* A receive or a pull that is durable. True: it is told later. */
bool shard_pace_holds(struct shard_op *op);
bool shard_pace_is_sending(const struct shard *shard);    /* sends keep coming to its node */
bool shard_pace_has_neighbour(const struct shard *shard); /* those of another instance do */
/* Returns how long a shard rests after a turn at a burst of timers. Beside a neighbour, each such
 * turn on the node books a slot of several times its own length, so the loop is mostly free. */
uint64_t shard_pace_rest_ms(struct shard *shard, uint64_t took_ns);
/* How much the load that begins now may bring, packed. */
uint32_t shard_pace_load_bytes(struct shard *shard);
/* True: no load begins for it now. NULL: for a block that a receive passed over. */
bool shard_pace_defers_load(const struct shard *shard, struct shard_waiter *waiter);
void shard_pace_leave(struct shard_pace *pace, struct shard_waiter *waiter);
/* Those of this shard are told in its next turn. They are durable, so they keep their outcome. */
void shard_pace_release(struct shard *shard);
