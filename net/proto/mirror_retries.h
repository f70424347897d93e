/* How a TideMQ standby stores the messages that a group must get a second time: retries, and resent
 * dead letters. All of this needs format 17, and extends mirror.h and mirror_read.h.
 *
 * A position can be copied exactly only into a queue that has a single lane. So each such queue of
 * the source gets a queue of its own here, in the topic of the group's retries:
 *
 *   at the source, in shard s                here, in shard s % the initial shard count
 *   the retries, if s is below that count    queue s, which consumers read
 *   the retries, otherwise                   the holding queue MIRROR_SURPLUS_FIRST + s
 *   a queue of copies (resent_queue.h)       a holding queue from MIRROR_COPIES_FIRST on
 *
 * No route names a *holding queue*. When the group consumes here, the shard moves the messages
 * behind its position to where they are read (compute/shard/core/classic/core_retries.h).
 * Queues of copies come and go with the source's topics, so their lanes are *hidden*: they are not
 * reported, and are listed only for a question that names their topic. The lag of the group's
 * topics covers them.
 *
 *   ASK_MIRROR_READ    For a queue of copies or a holding queue, each blob is a whole record.
 *   ASK_MIRROR_APPEND  A hidden lane also takes RESEND records, which mark a dead letter as resent.
 *                      Their group, queue and offset are those of that letter at the source.
 *                      In a lane of dead letters, the `queue` of each message has the low 32 bits
 *                      of the group's id at the source.
 *   ASK_MIRROR_FORGET  Request: a group u64, which was created again at the source. The shard drops
 *                      the group's positions, retries and copies, and the lanes of its dead
 *                      letters. The letters stay. */
#pragma once

#include "base/checksum.h"
#include "net/proto/mirror.h"

#define MIRROR_SURPLUS_FIRST ((uint32_t)SHARDS_PER_INSTANCE_MAX)
#define MIRROR_COPIES_FIRST  (2 * MIRROR_SURPLUS_FIRST)

static inline bool mirror_queue_is_holding(struct topic_id topic, uint32_t queue)
{
    return topic_is_retry(topic) && queue >= MIRROR_SURPLUS_FIRST && queue < QUEUES_MAX;
}

static inline bool mirror_queue_is_hidden(struct topic_id topic, uint32_t queue)
{
    return mirror_queue_is_holding(topic, queue) && queue >= MIRROR_COPIES_FIRST;
}

/* Returns the queue here for the retries of a source shard. `shard_count` is the initial one. */
static inline uint32_t mirror_retries_queue(uint32_t source_shard, uint32_t shard_count)
{
    return source_shard < shard_count ? source_shard : MIRROR_SURPLUS_FIRST + source_shard;
}

/* Several lanes may share a queue of dead letters, so a copied letter's offset here does not follow
 * from its offset at the source. Its MOVE record therefore has a *name* as its source offset, and a
 * RESEND record may give that name instead of the letter's offset. */
#define MIRROR_LETTER_NAME_BIT (UINT64_C(1) << 62)

static inline bool mirror_letter_is_name(uint64_t offset)
{
    return offset / MIRROR_LETTER_NAME_BIT == 1;
}

/* The group and the offset are the source's, and `key` is that of the letter's lane. */
static inline uint64_t mirror_letter_name(uint32_t group, uint64_t key, uint64_t offset)
{
    const uint64_t parts[] = { group, key, offset };

    return checksum_xxh3(bytes_make(parts, sizeof(parts))) >> 2 | MIRROR_LETTER_NAME_BIT;
}

/* Returns false if a MOVE record with this source offset ends no known message of its shard. */
static inline bool mirror_letter_has_original(uint64_t offset)
{
    return offset != RECORD_NO_OFFSET && !mirror_letter_is_name(offset);
}

static_assert(MIRROR_COPIES_FIRST < QUEUES_MAX, "there are numbers left for the queues of copies");
static_assert(RECORD_START_OFFSET_MAX < MIRROR_LETTER_NAME_BIT, "a name is no offset");
