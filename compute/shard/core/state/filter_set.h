/* Core. The filters with which each group polls each topic, as FILTER records tell them.
 * core_filter.h decides how long a filter is live.
 *
 * They are no objects of a checkpoint. The owner writes their records again between a checkpoint's
 * BEGIN and its END, and the fold of such a record is idempotent. */
#pragma once

#include "net/proto/filter.h"

/* Of one group and topic. The filter that takes all messages has a place of its own. */
#define FILTER_SET_CHOOSY_MAX 32u
#define FILTER_SET_MAX        (FILTER_SET_CHOOSY_MAX + 1)

struct live_filter {
    uint64_t id;          /* filter_id() */
    uint64_t until_ms;    /* as its record says; 0: open-ended */
    struct bytes encoded; /* owned */

    /* Not of the log. */
    uint32_t slot;    /* below FILTER_SET_MAX, and unique in its set */
    uint64_t serial;  /* unique in the shard; a new one restarts its cursors (aside.h) */
    uint64_t live_ms; /* until when it is live; 0: this owner has not decided yet */
    bool is_heard;    /* this owner has seen a poll with it */

    /* private */
    bool is_decoded;
    struct filter filter;
    struct arena arena;
};

struct filter_set {
    struct topic_id topic;
    struct group_id group;
    uint32_t count; /* at least 1 */
    struct live_filter *filters[FILTER_SET_MAX];

    /* Not of the log. */
    uint64_t version; /* changes when a filter comes or goes */
    bool is_reported; /* the node has been told that these filters differ */
};

/* Zeroed: empty. */
struct filter_sets {
    struct filter_set **at; /* owned, by topic and group */
    uint32_t count, capacity;
    uint64_t memory_bytes;

    /* Not of the log. */
    uint64_t serial;   /* the last one given to a filter or a version */
    uint64_t swept_ms; /* 0: never */
    /* The open checkpoint has the sets below this one. */
    struct topic_id restate_topic;
    struct group_id restate_group;
    bool is_restating;
};

void filter_sets_deinit(struct filter_sets *sets, struct mem *mem);
/* The index of the first set that is not before (topic, group). */
uint32_t filter_sets_index(
    const struct filter_sets *sets, struct topic_id topic, struct group_id group);
struct filter_set *filter_sets_find(
    const struct filter_sets *sets, struct topic_id topic, struct group_id group);
/* A set goes with its last filter. CORRUPT: it would have too many. */
MUST_USE enum status filter_sets_fold(
    struct filter_sets *sets, struct mem *mem, const struct record_filter *record);

/* `set` may be NULL. */
static inline struct live_filter *filter_set_find(const struct filter_set *set, uint64_t id)
{
    for (uint32_t i = 0; set != NULL && i < set->count; i++) {
        if (set->filters[i]->id == id)
            return set->filters[i];
    }
    return NULL;
}

/* Decodes it at the first call. A filter that cannot be decoded takes all messages, so that none
 * is lost because of it. */
const struct filter *filter_set_decoded(struct live_filter *live);
