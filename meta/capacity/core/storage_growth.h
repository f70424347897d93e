/* Core. Decides when the cluster needs more storage nodes.
 *
 * A node that was added is never taken away, so a wrong forecast must cost little. The forecast
 * therefore counts only while the disks are half used. A new node's space counts as soon as the
 * node has joined, so a forecast alone leads to at most twice the used space, plus one step.
 *
 * A plan belongs to one term. A request follows from the number of members, so a new leader that
 * decides again asks for the same total. */
#pragma once

#include "net/proto/space.h"

#define STORAGE_GROWTH_FORECAST_PERCENT 50u /* of all space; below it, the forecast is ignored */
#define STORAGE_GROWTH_FULL_PERCENT     80u /* of all space */
#define STORAGE_GROWTH_TIGHT_PERCENT    90u /* of one node's space */
/* These count intervals of the forecast. The first two begin with a term or a change of members. */
#define STORAGE_GROWTH_FULL_INTERVALS   5u
#define STORAGE_GROWTH_SETTLE_INTERVALS 30u
#define STORAGE_GROWTH_START_INTERVALS  10u /* for requested nodes to join */

enum storage_growth_need {
    STORAGE_GROWTH_ENOUGH,
    STORAGE_GROWTH_FILLING, /* by the forecast */
    STORAGE_GROWTH_NEARLY_FULL,
    STORAGE_GROWTH_CROWDED, /* Too few nodes have space for the replicas of a new segment. */
};

/* Why the cluster does not get the nodes that it needs. */
enum storage_growth_stop {
    STORAGE_GROWTH_FREE,
    STORAGE_GROWTH_AT_LIMIT,
    STORAGE_GROWTH_LATE,  /* Requested nodes have not joined in time. */
    STORAGE_GROWTH_WAITS, /* for a member that is away or is being drained */
};

struct storage_growth_rules {
    uint32_t max_count; /* 0: scaling is off */
    uint32_t zone_count;
    uint64_t interval_ms; /* of the forecast */
    uint64_t start_ms;    /* the least time that a node gets to join */
};

/* A storage node that was not removed. */
struct storage_growth_node {
    bool is_there; /* It runs, and has reported its space. */
    bool is_leaving;
    bool is_refusing; /* It wants no new segments, whatever its sizes say. */
    uint64_t used_bytes, free_bytes;
};

struct storage_growth_facts {
    bool will_fill; /* in: The forecast has an alarm for the disks. */
    /* Sums of storage_growth_add_node(), which are zero at first. */
    uint32_t member_count, away_count, leaving_count, tight_count, refusing_count, roomy_count;
    uint64_t used_bytes, free_bytes;
};

/* It is zero at the start of a term. */
struct storage_growth {
    uint32_t wanted_count;         /* out: the total of the open request; 0: there is none */
    enum storage_growth_need need; /* out */
    enum storage_growth_stop stop; /* out */

    /* private */
    uint32_t member_count;
    uint64_t changed_ms, requested_ms;
    uint64_t placeable_ms; /* when refusing nodes last left enough others */
};

void storage_growth_add_node(
    struct storage_growth_facts *facts, const struct storage_growth_node *node);
/* Returns true if it has made a new request. */
MUST_USE bool storage_growth_look(struct storage_growth *plan,
    const struct storage_growth_rules *rules, const struct storage_growth_facts *facts,
    uint64_t now_ms);
/* Returns a clause such as "the disks are nearly full". */
const char *storage_growth_need_text(enum storage_growth_need need);
