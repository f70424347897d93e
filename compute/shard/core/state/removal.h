/* Core. The fold of a REMOVE record, which takes a topic's oldest messages out of its queues while
 * their blocks stay in the log. A topic's own retention and a purge both write it (core_purge.h).
 *
 * A delivery that is not acknowledged is spared, because that is how a receive's retry waits. So a
 * group may have deliveries below its queue's `min_offset`, and the queue's index still leads to
 * them. A trim ends them like any others.
 *
 * The record's content is varints:
 *
 *   topic before_ms position free_below free_share (queue offset needed)...
 *
 * The first three are the topic's mark. Of the topic's bytes in blocks below `free_below`,
 * `free_share` parts of FOOTPRINT_WHOLE count as deleted. Each queue begins at `offset` now, and
 * its index at `needed`. The fold cannot compute `needed`: a checkpoint loads groups after queues.
 *
 * Each checkpoint repeats the marks after its BEGIN, in records without queues. */
#pragma once

#include "net/proto/record.h"

#define REMOVAL_HEAD_BYTES_MAX 50u

struct shard_state;

/* Tells searches which records without a queue offset are removed: the earlier records of delayed
 * and transactional messages, and the messages of lite topics that no longer exist. */
struct removal_mark {
    struct topic_id topic;
    uint64_t before_ms; /* a store time */
    uint64_t position;  /* no later block has such a record, so a trim past it ends the mark */
};

/* All zero is an empty table. */
struct removal_marks {
    struct removal_mark *at; /* owned, by topic */
    uint32_t count;
};

/* Returns the topic's mark, or NULL. */
const struct removal_mark *removal_find(const struct removal_marks *marks, struct topic_id topic);
/* Ends the marks whose blocks are all below `position`. */
void removal_trim(struct removal_marks *marks, uint64_t position);
/* Lowers the marks after the log's time was set back to `time_ms`. */
void removal_set_back(struct removal_marks *marks, uint64_t time_ms);
/* Writes the part of a record's content that comes before its queues. */
void removal_head_encode(
    struct writer *out, const struct removal_mark *mark, uint64_t free_below, uint64_t free_share);
/* Folds a record's content. Returns INVALID if it does not fit the state. */
MUST_USE enum status removal_fold(struct shard_state *state, struct bytes content);
/* Returns true if the message is removed, and no group has a delivery of it. For a timer or a half
 * message, the caller also has to check that it no longer waits. */
bool removal_covers(const struct shard_state *state, const struct record_message *message);
