/* Core. What a gateway can tell about the messages that a push consumer has cached for one queue,
 * from its pulls and its commits. */
#pragma once

#include <stdint.h>

/* It starts zeroed. A time of 0 means never. */
struct remoting_cache {
    uint64_t from, end;            /* it holds unfinished messages from and below these offsets */
    uint64_t from_ns;              /* since when it has worked on the message at `from` */
    uint64_t filled_ns;            /* when it got messages, if it has not pulled since */
    uint64_t checked_ns;           /* when the shard was last asked about it */
    uint64_t told_ns, told_offset; /* of the last request to drop it */
    bool is_known;                 /* a pull has been seen */
    bool is_sent_back;             /* the last pull was told another offset */
    bool is_new;                   /* it has been dropped, and no pull was served since */
};

/* How a pull has ended. */
enum remoting_cache_answer {
    REMOTING_CACHE_MESSAGES,
    REMOTING_CACHE_NOTHING,
    REMOTING_CACHE_SENT_BACK,
};

void remoting_cache_on_pull(struct remoting_cache *cache, uint64_t offset, uint64_t now_ns);
void remoting_cache_on_answer(struct remoting_cache *cache, enum remoting_cache_answer answer,
    uint64_t next_offset, uint64_t now_ns);
void remoting_cache_on_commit(struct remoting_cache *cache, uint64_t offset, uint64_t now_ns);

/* Returns true if the consumer would not notice a reset or a purge soon, so the shard should be
 * asked now. `outlives_moves`: the client keeps its cache when a pull is sent back. */
bool remoting_cache_begin_check(struct remoting_cache *cache, bool outlives_moves, uint64_t now_ns);
/* Returns true if the consumer should be told now to continue at `offset`. */
bool remoting_cache_begin_drop(struct remoting_cache *cache, uint64_t offset, uint64_t now_ns);
