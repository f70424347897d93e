/* The verbs of ask.def that are about a group's live filters. Numbers are little endian.
 *
 *   ASK_GROUP_POLLED   group u64, topic u64, the topic's layout (layout.h), and the filter
 *                      (filter.h). OK: a record was written. NOT_FOUND: none was needed
 *   ASK_GROUP_FILTERS  group u64. Answer, for each topic with several live filters and each of
 *                      these: topic u64, id u64, left_ms u64, is_sql u8, text blob */
#pragma once

#include "net/proto/filter.h"
#include "net/proto/layout.h"

#define FILTER_LIVE_MS         60000u /* after its last poll */
#define FILTER_LIVE_TELL_MS    5000u  /* a gateway tells the shards of a filter at most so often */
#define FILTER_LIVE_TEXT_BYTES 256u   /* a longer text is cut in an answer */

struct filter_live_poll {
    struct group_id group;
    struct topic_id topic;
    struct layout layout; /* borrowed; it says which shards have the topic */
    struct filter filter; /* borrowed */
};

size_t filter_live_poll_bytes(const struct filter_live_poll *poll); /* upper bound */
void filter_live_poll_encode(struct writer *out, const struct filter_live_poll *poll);
/* Points into `request` and `arena`. */
MUST_USE enum status filter_live_poll_decode(
    struct bytes request, struct arena *arena, struct filter_live_poll *out);

struct filter_live_line {
    struct topic_id topic;
    uint64_t id;
    uint64_t left_ms; /* it stays live for so long without another poll */
    bool is_sql;
    struct bytes text; /* borrowed: "*", "a || b", or an expression */
};

#define FILTER_LIVE_LINE_BYTES (32 + FILTER_LIVE_TEXT_BYTES) /* encoded, at most */

void filter_live_line_encode(struct writer *out, const struct filter_live_line *line);
/* END: there is no further one. */
MUST_USE enum status filter_live_line_next(struct reader *in, struct filter_live_line *out);
