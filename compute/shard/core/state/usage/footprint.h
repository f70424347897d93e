/* Core. How many raw bytes of the retained log belong to each topic, and how many to topics and
 * groups that were deleted. It is an estimate for the storage limit and the bill: no message
 * depends on it, and it is not in the state's hash.
 *
 * A footprint counts the records that carry a message. It is a short list of runs of blocks, so a
 * trim can take the right part away. Within a run the bytes are assumed to be spread evenly.
 *
 * FOOTPRINT records follow the BEGIN of each checkpoint. Each replaces the footprints that it
 * lists, so they need no place in the checkpoint's order of keys. The content is varints:
 *
 *   (topic group count (first, last - first, bytes)...)...
 *
 * Topic 0 is the footprint of all that was deleted. */
#pragma once

#include "base/mem.h"
#include "net/proto/record.h"

#define FOOTPRINT_RUNS_MAX         12u
#define FOOTPRINT_DELETED_RUNS_MAX 64u
/* With so many footprints, further dead letters count only for their group. */
#define FOOTPRINT_COUNT_MAX 32768u
#define FOOTPRINT_WHOLE     (1u << 30) /* see footprint_free() */

/* Dead letters and resent letters have a group: deleting either the topic or the group frees
 * them. */
struct footprint_key {
    struct topic_id topic;
    struct group_id group; /* 0: none */
};

struct footprint_run {
    uint64_t first, last; /* log positions */
    uint64_t bytes;
};

struct footprint;

/* All zero is an empty table. */
struct footprints {
    /* The fold began at a checkpoint and has seen no FOOTPRINT record: older messages are not
     * counted. */
    bool is_partial;

    /* private */
    struct footprint *all;              /* owned */
    struct footprint *recent, *deleted; /* borrowed from `all`, or NULL */
};

void footprint_deinit(struct footprints *table, struct mem *mem);

/* The topic that clients know, for the id of any of its internal queues. */
static inline struct topic_id footprint_topic(struct topic_id topic)
{
    return topic_of_half(topic_of_timers(topic));
}

/* Counts one record in the block at `position`. The log begins at `trim`. */
void footprint_add(struct footprints *table, struct mem *mem, struct footprint_key key,
    uint64_t size_bytes, uint64_t position, uint64_t trim);
void footprint_add_run(
    struct footprints *table, struct mem *mem, struct footprint_key key, struct footprint_run run);
/* The bytes of the topic, or of the group if the topic is 0, count as deleted from now on. */
void footprint_forget(
    struct footprints *table, struct mem *mem, struct topic_id topic, struct group_id group);
/* Counts `share` parts of FOOTPRINT_WHOLE of the topic's bytes below `position` as deleted. The
 * bytes of its dead letters and resent letters stay. */
void footprint_free(struct footprints *table, struct mem *mem, struct topic_id topic,
    uint64_t position, uint64_t share);
/* Blocks below `position` are gone. */
void footprint_trim(struct footprints *table, struct mem *mem, uint64_t position);
/* Drops all footprints except that of deleted data. */
void footprint_drop_live(struct footprints *table, struct mem *mem);

/* Returns the position of the first bytes that footprint_free() could free, or UINT64_MAX. */
uint64_t footprint_first(const struct footprints *table, struct topic_id topic);
/* Would footprint_forget() find something? */
bool footprint_has(const struct footprints *table, struct topic_id topic, struct group_id group);
/* Visits each topic (with group 0) and each group (with topic 0), some of them more than once. */
void footprint_each(const struct footprints *table,
    void (*visit)(struct topic_id topic, struct group_id group, void *context), void *context);
/* One run that covers all deleted data. Its bytes are 0 if there is none. */
struct footprint_run footprint_deleted(const struct footprints *table);
uint64_t footprint_live_bytes(const struct footprints *table);
/* Visits each footprint except that of deleted data. */
void footprint_each_size(const struct footprints *table,
    void (*visit)(struct footprint_key key, uint64_t size_bytes, void *context), void *context);
/* The mean size of the records that footprint_add() has counted for the key; 0: there was none. */
uint64_t footprint_mean_bytes(const struct footprints *table, struct footprint_key key);

/* Writes as many footprints as fit, from *next on (NULL: from the first). Afterwards *next is NULL
 * if all are written. Between two calls the table may only fold what was written. */
void footprint_encode(
    struct writer *out, const struct footprints *table, const struct footprint **next);
/* The fold of a FOOTPRINT record. INVALID. */
MUST_USE enum status footprint_fold(
    struct footprints *table, struct mem *mem, struct bytes content);
