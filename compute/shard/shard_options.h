/* The options that a node passes to a shard. Standbys and loss reports use them too. */
#pragma once

#include "base/env.h"
#include "compute/shard/core/blocked.h"
#include "compute/shard/core/operation.h"
#include "net/proto/meta_rpc.h"
#include "net/proto/shard_report.h"

struct core_filter_hooks;
struct standby;
struct shard_pace;
struct storage_link; /* the node's one link to storage: one APPEND per storage node and turn */
struct meta_client;

/* Cluster time in ms (from Watch, extrapolated); the shard keeps it monotone in its log. */
typedef uint64_t (*shard_time_fn)(void *context);

struct shard_options {
    struct env *env;
    struct shard_id id;
    uint32_t number; /* in its instance */
    struct instance_id instance;
    struct owner_id owner;
    const char *owner_name; /* the node's, for the log; borrowed; NULL: none */
    uint8_t replica_count;  /* RF and ack quorum of the instance */
    uint8_t ack_quorum;
    uint64_t retention_ms;     /* sealed segments older than this are trimmed; 0: never */
    struct meta_client *meta;  /* borrowed */
    struct storage_link *link; /* borrowed */
    struct shard_pace *pace;   /* borrowed; NULL: every answer leaves at once */
    shard_time_fn time;
    void *time_context;
    const uint64_t *drift_ms;   /* `time` is so far ahead of the leader's; borrowed; NULL: 0 */
    uint64_t *lost_count;       /* counts waiting messages that are lost; borrowed; NULL: none */
    const uint32_t *format;     /* the cluster's, as it rises; borrowed; NULL: the first */
    struct shard_limits limits; /* 0: the default of each */
    /* SERVING reached, or the shard is over: DEPOSED (someone else owns it), or a failure. After
     * the latter every operation ends NOT_OWNER or UNCERTAIN; call shard_close(). */
    void (*on_serving)(struct shard *shard, void *context);
    void (*on_deposed)(struct shard *shard, enum status reason, void *context);
    /* The segment's set with other storage nodes in the places of replicas that bit i of `leave`
     * names, as far as there are some; false: there is none. NULL: never. */
    bool (*replace)(
        const struct meta_segment *segment, uint32_t leave, struct uuid *out, void *context);
    /* The replicas whose nodes are drained or removed, as bits. NULL: none. */
    uint32_t (*leaving)(const struct meta_segment *segment, void *context);
    /* The replicas that a spare in a further zone should replace, as bits. NULL: none. */
    uint32_t (*misplaced)(const struct meta_segment *segment, void *context);
    /* Another number when one of the segment's storage nodes began another life. NULL: never. */
    uint64_t (*lives)(const struct meta_segment *segment, void *context);
    /* After so long without a message a lite topic of this topic expires; 0, NULL: never. */
    uint64_t (*lite_ttl_ms)(struct topic_id topic, void *context);
    /* The topic's own retention; 0, NULL: it has none. */
    uint64_t (*topic_retention_ms)(struct topic_id topic, void *context);
    /* The topic's name, until the end of this turn; NULL: not known. */
    struct bytes (*topic_name)(struct topic_id topic, void *context);
    /* Whether the topic's mirror is switched, which wakes its copied timers. NULL: never. */
    bool (*is_switched)(struct topic_id topic, void *context);
    void *context;
    uint32_t alike_count;    /* tries before this one, in a row, that ended with the same report */
    struct standby *standby; /* gives up what it has read; borrowed during create; NULL: none */
};

/* What keeps a shard closed may do so for days, and each try meets it again: the log has a line for
 * each doubling, and one an hour or so. */
static inline bool shard_is_told(uint32_t alike_count)
{
    return (alike_count & (alike_count - 1)) == 0 || alike_count % 256 == 0;
}
