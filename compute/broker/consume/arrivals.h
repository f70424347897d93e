/* Which answers to push consumers reached their client. Each receive that may take messages has a
 * number of this life of the node; the owner of the shard keeps it with the deliveries. Every ten
 * seconds all owners hear up to which number everything has arrived, and which below it did not:
 * they renew what arrived, and nothing else (compute/shard/core/custody/core_renew.h). */
#pragma once

#include "base/env.h"
#include "compute/shard/shard.h"

#define ARRIVALS_LOST_MAX 1024u /* known at a time; more: older numbers mean nothing any more */

struct arrival {
    uint64_t number; /* 0: not open */
    struct arrival *prev, *next;
};

struct arrivals {
    uint64_t first, next;                                         /* of this life */
    uint64_t last_ns;                                             /* when the last one began */
    struct arrival *open;                                         /* by number */
    uint64_t lost[ARRIVALS_LOST_MAX], lost_ns[ARRIVALS_LOST_MAX]; /* the oldest first */
    uint32_t lost_count;
};

void arrivals_init(struct arrivals *arrivals, struct env *env);
void arrivals_begin(struct arrivals *arrivals, struct env *env, struct arrival *receive);
/* `to` stands for it from here on. */
void arrivals_move(struct arrivals *arrivals, struct arrival *from, struct arrival *to);
/* Fine if not open. is_lost: what it took, if anything, is not known to have reached a client. */
void arrivals_end(
    struct arrivals *arrivals, struct env *env, struct arrival *receive, bool is_lost);
/* What owners are told: fills `first`, `next` and `lost`, which is borrowed until the next call.
 * False: whatever was taken has been told, or has come again, for two periods. */
bool arrivals_tell(struct arrivals *arrivals, struct env *env, struct shard_clients *out);
