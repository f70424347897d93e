/* Decides where a consumer group stands, and whether a topic can be switched without harm. It does
 * no I/O: the commands gather the facts and put the results into words. */
#pragma once

#include <stdint.h>

#define MIRROR_SAFETY_LAG_MS_MAX 5000u /* a running mirror with less lag is close behind */

/* ---- groups ---------------------------------------------------------------------------------- */

struct mirror_safety_group {
    bool is_seen; /* all brokers of the source answered about it */
    uint32_t source_member_count, target_member_count;
    uint32_t moved_count;  /* queues in which it has consumed here */
    uint32_t behind_count; /* other queues, in which its position here is not that of the source */
};

enum mirror_safety_place {
    MIRROR_SAFETY_AT_SOURCE,
    MIRROR_SAFETY_WAITING, /* it has left the source, but its last positions are not here yet */
    MIRROR_SAFETY_READY,   /* it can start here */
    MIRROR_SAFETY_MOVED,
    MIRROR_SAFETY_BOTH, /* it runs on both sides, so each message is consumed twice */
};

enum mirror_safety_place mirror_safety_place_of(const struct mirror_safety_group *group);
const char *mirror_safety_place_name(enum mirror_safety_place place);

/* ---- topics ---------------------------------------------------------------------------------- */

struct mirror_safety_topic {
    bool is_seen;        /* the source answered about each of its queues */
    bool is_stuck;       /* the mirror cannot continue, for example because messages have expired */
    bool has_every_lane; /* the copy of each queue has begun */
    bool has_runner;     /* each queue has one */
    bool is_ordered;
    bool is_growing; /* the source got messages while it was being watched */
    uint64_t left_count, lag_ms;
};

/* Reasons against a switch, as bits. */
enum mirror_safety_reason {
    MIRROR_SAFETY_UNSEEN = 1 << 0,
    MIRROR_SAFETY_STUCK = 1 << 1,
    MIRROR_SAFETY_NOT_BEGUN = 1 << 2,
    MIRROR_SAFETY_NO_RUNNER = 1 << 3,
    MIRROR_SAFETY_FAR_BEHIND = 1 << 4,
    MIRROR_SAFETY_ORDERED_GROWING = 1 << 5,
    MIRROR_SAFETY_ORDERED_LEFT = 1 << 6,
    MIRROR_SAFETY_GROUP_UNSEEN = 1 << 7,
    MIRROR_SAFETY_GROUP_AT_SOURCE = 1 << 8,
    MIRROR_SAFETY_GROUP_BEHIND = 1 << 9,
};

/* These return 0 if nothing speaks against the switch. The second takes a group of the topic, with
 * the counts of that topic's queues alone. */
unsigned mirror_safety_check_topic(const struct mirror_safety_topic *topic);
unsigned mirror_safety_check_group(const struct mirror_safety_group *group);
