/* A compute node's report on the traffic of its own clients, from which the metadata leader decides
 * which topics grow. The gateway reports, because a shard's owner cannot know who has chosen the
 * queue of a forwarded send. It is sent from FORMAT_GROWTH on, and is not stored. Little endian.
 *
 *   report   node 16, period_ms u32, then rates up to the end. The answer is empty.
 *   rate     instance, topic, group u64, kind u8, units, kibibytes u32 */
#pragma once

#include "base/reader.h"
#include "base/writer.h"
#include "net/proto/ids.h"

#define TOPIC_RATES_REPORT     0x0108 /* to the leader */
#define TOPIC_RATES_PERIOD_MS  5000u
#define TOPIC_RATES_MAX        16384u /* in one report */
#define TOPIC_RATES_HEAD_BYTES 20u
#define TOPIC_RATE_BYTES       33u

enum topic_rate_kind {
    TOPIC_RATE_FREE,    /* sends for which the server may choose any open queue */
    TOPIC_RATE_CLASSIC, /* sends for which the producer has chosen the queue */
    TOPIC_RATE_PINNED,  /* sends whose message type determines the queue */
    TOPIC_RATE_DELIVERED,
};
#define TOPIC_RATE_SEND_KINDS 3u

/* The traffic of one kind in the report's period. */
struct topic_rate {
    struct instance_id instance;
    struct topic_id topic;
    struct group_id group; /* 0 for sends, and for pulls without a group */
    uint8_t kind;
    uint32_t units, kibibytes;
};

struct topic_rates {
    struct uuid node;
    uint32_t period_ms; /* at least TOPIC_RATES_PERIOD_MS */
    struct bytes rates; /* borrowed; all are valid */
};

void topic_rates_begin(struct writer *out, struct uuid node, uint32_t period_ms);
void topic_rates_add(struct writer *out, const struct topic_rate *rate);
MUST_USE enum status topic_rates_decode(struct bytes in, struct topic_rates *out);
/* Reads from `rates`. Returns false at the end. */
MUST_USE bool topic_rates_next(struct reader *in, struct topic_rate *out);
