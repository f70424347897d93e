/* Core. Predicts when the disks, an instance or a shard will be full, from samples of the segments'
 * sizes.
 *
 * A log that gets a steady rate ends up holding that rate times its retention. If this is more than
 * fits, the log will fill, and its recent growth tells when. The rate is an average over a third of
 * the retention. So a daily peak raises no alarm, and a lasting rise raises one while most of the
 * free space is left.
 *
 * With a bucket, the disks and the default limit hold only the hot bytes (meta/space.h). Those rise
 * and fall with each segment, so they raise an alarm only above the level that uploads maintain. */
#pragma once

#include "net/proto/bill.h"
#include "net/proto/meta_rpc.h"
#include "net/proto/probe.h"

#define FORECAST_SAMPLES_MIN 30u /* until the first prediction */
#define FORECAST_ALARMS_MAX  32u

enum forecast_kind { FORECAST_DISKS, FORECAST_INSTANCE, FORECAST_SHARD };

struct forecast_alarm {
    enum forecast_kind kind;
    uint64_t id;      /* of the instance or the shard */
    uint64_t seconds; /* until it is full; at least 1 */
    /* Only at the leader: the shard would also fill at its recent rate, and not because its
     * segments end early. So it helps to send a part of its messages elsewhere. */
    bool is_outgrown;
};

struct forecast_disks {
    uint64_t fits_bytes[REPLICAS_MAX + 1]; /* of one copy, by the number of replicas */
    uint64_t free_bytes, block_bytes;      /* of all nodes */
    uint32_t node_count;
    bool has_bucket;
};

struct forecast {
    struct mem *mem;      /* in: borrowed */
    uint64_t interval_ms; /* in: between two samples; the rest is zero at first */

    struct forecast_alarm alarms[FORECAST_ALARMS_MAX]; /* out: the soonest comes first */
    uint32_t alarm_count;

    /* private */
    struct forecast_shard *shards;
    struct forecast_instance *instances; /* only during a sample */
    uint64_t sampled_ms, elapsed_ms;
    struct forecast_disks disks;
    int64_t space_rate, block_rate; /* at which free space falls, and at which blocks grow */
};

/* Forgets everything, and frees its memory. */
void forecast_clear(struct forecast *forecast);

/* A sample is a begin, all instances, all shards and an end. Returns false if none is due. */
MUST_USE bool forecast_begin(struct forecast *forecast, uint64_t now_ms);
/* `limit_bytes` is 0 if there is no limit. `counted_bytes` count against it. */
void forecast_add_instance(struct forecast *forecast, const struct meta_instance *instance,
    uint64_t counted_bytes, uint64_t limit_bytes);
/* Each of `segments` has a segment's seq as its part, and its bytes. They are sorted by seq. */
void forecast_add_shard(struct forecast *forecast, const struct meta_shard *shard,
    const struct bill_tally *segments, uint32_t segment_count, uint64_t hot_bytes);
void forecast_end(struct forecast *forecast, const struct forecast_disks *disks);

/* Adds the alarms to the leader's answer to PROBE_GAUGES. */
void forecast_put_alarms(const struct forecast *forecast, struct writer *out);
/* Returns the number of alarms in such an answer. */
uint32_t forecast_read_alarms(
    const struct probe *probe, struct forecast_alarm out[FORECAST_ALARMS_MAX]);
