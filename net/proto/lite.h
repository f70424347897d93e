/* Lite topics, as gateways and owners have to agree on them. A lite topic is a name within a topic
 * of type LITE. It lives in the shard that its name gives, as a queue of that topic whose number is
 * beyond those that a topic can have. Who subscribes to it is in that shard's log, too.
 *
 * The verb ASK_LITE_SYNC (ask.h), little endian; names are blobs, up to the end:
 *   request  topic, group, client u64, home, action, is_exclusive, start u8, start_value u64, names
 *   answer   for each subscription that was lost: client u64, name; then the verdict u8 */
#pragma once

#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/ids.h"
#include "net/proto/limits.h"

#define LITE_QUEUE_FIRST     QUEUE_RESENT_END
#define LITE_QUEUE_END       (1u << 31) /* clients read a queue's number as an int32 */
#define LITE_NAME_BYTES_MAX  64
#define LITE_CLIENT_MAX      2000u   /* subscriptions of one client */
#define LITE_SUBSCRIBERS_MAX 1024u   /* of one group to one lite topic */
#define LITE_SILENCE_MS      180000u /* clients repeat their subscriptions each 30 s */
#define LITE_SYNC_HEAD_BYTES 36

static_assert(SHARDS_PER_INSTANCE_MAX == 256, "a home is a byte");
static_assert(LITE_QUEUE_FIRST >= QUEUES_MAX, "no queue of a topic is a lite topic");

/* The protocol's numbers. */
enum lite_action { LITE_PARTIAL_ADD, LITE_PARTIAL_REMOVE, LITE_COMPLETE_ADD, LITE_COMPLETE_REMOVE };

/* Where a group goes on in a lite topic that a client adds. */
enum lite_start {
    LITE_START_LAST, /* where it stands; at the oldest message, if it stands nowhere */
    LITE_START_MIN,
    LITE_START_MAX,
    LITE_START_OFFSET,
    LITE_START_TAIL, /* so many messages before the end */
    LITE_START_TIME,
};

enum lite_verdict { LITE_DONE, LITE_TOO_MANY_TOPICS, LITE_TOO_MANY_SUBSCRIPTIONS };

struct lite_sync {
    struct topic_id topic;
    struct group_id group;
    uint64_t client;
    uint8_t home;   /* layout_lite_home() of its names */
    uint8_t action; /* enum lite_action */
    bool is_exclusive;
    uint8_t start; /* enum lite_start */
    uint64_t start_value;
    struct bytes names; /* borrowed */
};

/* 1 to 64 letters, digits, _ and -. */
bool lite_is_name(struct bytes name);

void lite_sync_encode(struct writer *out, const struct lite_sync *sync);
/* Checks the names too. */
MUST_USE enum status lite_sync_decode(struct bytes in, struct lite_sync *out);
/* False: there is no further one, or it is no name. */
bool lite_name_next(struct reader *in, struct bytes *out);
