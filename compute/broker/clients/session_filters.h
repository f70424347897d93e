/* The filters with which one consumer has polled this node, one for each topic.
 *
 * Some healthy consumers do not poll a topic for minutes. A push consumer pauses while its cache is
 * full. A simple consumer pauses while it works, and polls its topics in turns. Their heartbeats
 * keep these filters live (group_filters.h), so that no other member skips their messages. */
#pragma once

#include "base/mem.h"
#include "net/proto/filter.h"
#include "net/proto/ids.h"

#define SESSION_FILTERS_MAX       256u
#define SESSION_FILTERS_BYTES_MAX (128u << 10)
/* A newer poll needs no renewal before the next heartbeat, which comes within 30 s. */
#define SESSION_FILTERS_FRESH_MS 20000u
/* A client that unsubscribes does not say so, so renewal must end by itself. */
#define SESSION_FILTERS_RENEW_MS 1800000u

struct session_filters {
    struct session_filter *list; /* the newest poll first */
    uint32_t count;
};

typedef void (*session_filters_visit)(
    struct group_id group, struct topic_id topic, const struct filter *filter, void *context);

/* Remembers a poll. At a limit, the topics that were polled longest ago are forgotten. */
void session_filters_polled(struct session_filters *filters, struct mem *mem, struct group_id group,
    struct topic_id topic, const struct filter *filter, uint64_t now_ms);
/* Visits each filter that needs a renewal now. */
void session_filters_each_paused(const struct session_filters *filters, struct mem *mem,
    uint64_t now_ms, session_filters_visit visit, void *context);
void session_filters_clear(struct session_filters *filters, struct mem *mem);
