/* Decides where the queues of a source go in the target, and whether a topic can be copied.
 *
 * A topic's *queue map* lists its brokers at the source with their numbers of queues, in the order
 * that these queues have here: "broker-a:4,broker-b:4". A TideMQ source has no broker names, so
 * its map is one number. The topic's row stores the map when the mirror begins. */
#pragma once

#include "tools/mirror/mirror_source.h"

#define MIRROR_MAP_BYTES (META_MIRROR_QUEUES_BYTES_MAX + 1)

enum mirror_verdict {
    /* The topic can be copied. */
    MIRROR_NEW,       /* it has no row here yet; for dead letters and retries, the group has none */
    MIRROR_EMPTY,     /* it exists here, is empty, and only needs the mark */
    MIRROR_RESUMABLE, /* it is a mirror of this source already, following or switched */
    MIRROR_QUEUES_ADDED, /* it is resumable, but the source has further queues, which stay behind */
    /* The mirror has to wait. */
    MIRROR_BROKER_MISSING, /* it is resumable, but only the queues of some brokers can be read */
    MIRROR_MAP_UNKNOWN,    /* it is not marked yet, and a silent broker may have more queues */
    /* The topic cannot be copied. */
    MIRROR_NOT_ALLOWED,    /* TideMQ refuses its name or its settings, or those of its group */
    MIRROR_HAS_MESSAGES,   /* it exists here, is no mirror, and has or had messages */
    MIRROR_OTHER_SHAPE,    /* it exists here and is empty, but has another number of queues */
    MIRROR_OTHER_SOURCE,   /* it is a mirror of another cluster */
    MIRROR_QUEUES_CHANGED, /* a broker has fewer queues than the stored map says */
    MIRROR_REPLACED,       /* its cursors belong to an earlier topic of that name at the source */
    MIRROR_GONE,           /* it is a mirror of this source, which does not list it any more */
};

/* What the verdict for a topic of the kind MIRROR_TOPIC depends on. */
struct mirror_facts {
    const struct mirror_topic *source; /* NULL: the source does not list it */
    const struct meta_topic *row;      /* NULL: the target has none */
    struct bytes identity;             /* of the source */
    bool is_allowed;                   /* by the rules for names and settings */
    bool has_messages;                 /* of a row without a mark */
    bool has_silent_brokers;
};

/* Precondition: facts->source or facts->row is set. */
enum mirror_verdict mirror_layout_verdict(const struct mirror_facts *facts);

/* Returns true if `mirror run` copies at least some queues of such a topic. */
static inline bool mirror_layout_is_copied(enum mirror_verdict verdict)
{
    return verdict <= MIRROR_BROKER_MISSING;
}

/* Writes the topic's queue map into `out` (MIRROR_MAP_BYTES). Returns false if the map is too long,
 * or if the queues of a broker are not numbered from 0 without gaps. */
bool mirror_layout_map(const struct mirror_topic *topic, char *out);
/* Finds the number that a queue of the source has here. Returns false if the map lacks it. */
bool mirror_layout_place(struct bytes map, const struct mirror_queue *queue, uint32_t *out);
/* The reverse: finds the broker and the id of the queue that has the number `place` here. */
bool mirror_layout_origin(struct bytes map, uint32_t place, struct bytes *broker, uint32_t *id);

/* Takes the first broker off a map. Returns false at the map's end. */
bool mirror_layout_next_broker(struct bytes *map, struct bytes *broker);

/* Returns the number of a copy's queues that are the source's. A switched topic may have more. */
uint32_t mirror_layout_copied_queues(const struct meta_topic *row);

/* In the next two, `shard_count` is the target's initial count, so no lane moves when it grows.
 * Returns the lane into the queue `place` of a topic. */
struct mirror_lane mirror_layout_topic_lane(
    const struct meta_topic *row, uint32_t shard_count, uint32_t place, uint64_t key);
/* Returns the lane for queue `index` of a group's dead letters or retries. It applies only to a new
 * lane: a lane with a cursor stays where it is, even if the source's queues have changed. */
struct mirror_lane mirror_layout_group_lane(
    const struct mirror_topic *topic, struct group_id group, uint32_t shard_count, uint32_t index);

/* Returns true for retries that are copied only after their group has left the source. Positions
 * are copied for topics, and for the retries for which this returns false. */
bool mirror_layout_is_deferred(
    const struct mirror_topic *topic, bool is_tidemq, uint32_t shard_count);
