/* The cursor of `message tail --cursor`: the next record to read in the log of each shard. Its text
 * is base64url of a version byte and varints: topic, count, and for each shard its position and
 * number.
 *
 * The cursor of --before has the same form, with a struct search_bound for each shard. */
#pragma once

#include "base/bytes.h"
#include "base/status.h"
#include "net/proto/ids.h"
#include "net/proto/limits.h"

#define TAIL_CURSOR_RAW_BYTES  (20 + SHARDS_PER_INSTANCE_MAX * 15)
#define TAIL_CURSOR_TEXT_BYTES (TAIL_CURSOR_RAW_BYTES / 3 * 4 + 8)

struct tail_cursor {
    bool is_backward; /* it is a cursor of --before */
    struct topic_id topic;
    uint32_t shard_count; /* a shard that was added later is read from its beginning */
    uint64_t positions[SHARDS_PER_INSTANCE_MAX];
    uint32_t numbers[SHARDS_PER_INSTANCE_MAX]; /* of the record in its block */
};

/* `out` has TAIL_CURSOR_TEXT_BYTES. */
void tail_cursor_format(const struct tail_cursor *cursor, char *out);
MUST_USE enum status tail_cursor_parse(struct bytes text, struct tail_cursor *out);
