/* Which answers to push consumers reached their client. Each receive that may take messages has a
 * number of this life of the node; the owner of the shard keeps it with the deliveries. Every ten
 * seconds all owners hear up to which number everything has arrived, and which below it did not:
 * they renew what arrived, and nothing else (compute/shard/core/core_renew.h). */
#pragma once

#include "base/env.h"
#include "compute/shard/shard.h"

#define RECEIVES_LOST_MAX 1024u /* known at a time; more: older numbers mean nothing any more */

struct receive {
    uint64_t number; /* 0: not open */
    struct receive *prev, *next;
};

struct receives {
    uint64_t first, next;                                         /* of this life */
    uint64_t last_ns;                                             /* when the last one began */
    struct receive *open;                                         /* by number */
    uint64_t lost[RECEIVES_LOST_MAX], lost_ns[RECEIVES_LOST_MAX]; /* the oldest first */
    uint32_t lost_count;
};

void receives_init(struct receives *receives, struct env *env);
void receives_begin(struct receives *receives, struct env *env, struct receive *receive);
/* `to` stands for it from here on. */
void receives_move(struct receives *receives, struct receive *from, struct receive *to);
/* Fine if not open. is_lost: what it took, if anything, is not known to have reached a client. */
void receives_end(
    struct receives *receives, struct env *env, struct receive *receive, bool is_lost);
/* What owners are told: fills `first`, `next` and `lost`, which is borrowed until the next call.
 * False: whatever was taken has been told, or has come again, for two periods. */
bool receives_tell(struct receives *receives, struct env *env, struct shard_clients *out);
