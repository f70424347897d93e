/* What this node knows of the cluster, from its Watch: instances, topics, groups, users, shards,
 * nodes, by id and by name, and cluster time. A positive answer may be a second old; a negative one
 * is confirmed at the leader first: cluster_view_confirm(). Pointers stay valid until the row
 * changes, so nobody keeps them beyond the turn: keep ids. */
#pragma once

#include "base/env.h"
#include "net/proto/delay_levels.h"
#include "net/proto/layout.h"
#include "net/proto/meta_rpc.h"

#define DEAD_TOPIC_PREFIX  "%DLQ%"
#define RETRY_TOPIC_PREFIX "%RETRY%"

struct meta_client;
struct meta_client_watch_handlers;
struct cluster_view;

/* Rows with memory of their own; texts are NUL-terminated copies. */
struct view_node {
    struct uuid uuid;
    uint32_t id;
    uint8_t role, state, surplus;
    bool is_leaving; /* storage: drained or removed */
    uint32_t format; /* the last that it reads; 0: not known */
    uint64_t incarnation;
    struct instance_id dedicated_to; /* compute; 0: it is shared */
    char name[64], rpc[ENV_HOST_BYTES_MAX + 8], advertise[ENV_HOST_BYTES_MAX + 8];
    char zone[META_ZONE_BYTES_MAX + 1]; /* empty: one of its own */
};
struct view_instance {
    struct instance_id id;
    char name[NAME_BYTES_MAX + 1];
    uint32_t shard_count, initial_shard_count; /* neither is 0 */
    uint64_t grown_ms;
    uint8_t replicas, ack_quorum, route;
    bool is_full;          /* it stores more than it may */
    bool is_reserve_used;  /* it may not even store retries and dead letters */
    uint64_t purged_bytes; /* as of meta_instance */
    uint64_t retention_ms, max_storage_bytes, max_delay_ms, restored_ms;
    uint64_t deleted_topic_max, deleted_group_max; /* as of meta_instance */
    struct meta_receipt_key receipt_keys[2];
    struct capacity capacity;
    char broker_name[NAME_BYTES_MAX + 1]; /* never empty */
    bool auto_create_topics;
    uint8_t spare_broker; /* enum meta_spare */
    bool has_open_routes;
    uint32_t max_pull_messages;
    struct delay_levels delay_levels;
};
struct view_shard {
    struct meta_shard row;
    uint8_t *gauges;   /* owned: the memory of row.gauges */
    uint64_t moved_ns; /* when we saw another node become the desired one; 0: never */
    uint64_t woken_ns; /* when we saw its sleep end; 0: never */
};
struct view_topic {
    struct topic_id id;
    struct instance_id instance;
    char name[NAME_BYTES_MAX + 1];
    uint8_t type, permission;
    uint8_t mirror; /* enum meta_mirror */
    uint32_t queue_count, shard_base;
    uint64_t lite_ttl_ms;  /* 0: none */
    uint32_t max_send_tps; /* 0: no cap */
    uint64_t created_ms;
    uint64_t reused_ms;           /* as of meta_topic */
    uint32_t ordered_queue_count; /* as of meta_topic */
    uint32_t number;              /* 0: none yet. Dead letters and retries have their group's */
    uint32_t write_queue_count;   /* open for sends: read it with view_topic_write_queues() */
    uint32_t classic_queue_count; /* read it with view_topic_classic_queues() */
    /* The rest is as in meta_topic. A copy of this struct must not use the table after the turn. */
    uint32_t shard_span, placed_first;
    struct bytes placed_shards;
    uint32_t initial_queue_count, asked_queue_count;
    uint64_t grown_ms, retention_ms;
    uint8_t uses;
};
struct view_group {
    struct group_id id;
    struct instance_id instance;
    char name[NAME_BYTES_MAX + 1];
    bool fifo, is_lite_exclusive, is_paused;
    uint32_t max_attempts;
    uint8_t retry;
    uint64_t retry_fixed_ms, max_renew_ms, created_ms, reused_ms;
    uint32_t max_receive_tps;      /* 0: no cap */
    uint32_t number;               /* 0: none yet */
    struct view_topic *own_topics; /* dead letters and retries; NULL until they are asked for */
};
struct view_user {
    struct user_id id;
    struct instance_id instance;
    char access_key[NAME_BYTES_MAX + 1];
    char secret_key[NAME_BYTES_MAX + 1];
    char old_secret_key[NAME_BYTES_MAX + 1];
    uint64_t rotated_ms, old_until_ms, old_used_ms;
    bool enabled, is_admin, is_restricted;
    uint8_t role;
    struct bytes networks, rules; /* as in meta_user; they point into `access` */
    uint8_t *access;              /* owned */
};

/* Returns the number of queues that producers are offered. They are the topic's first queues. */
static inline uint32_t view_topic_write_queues(const struct view_topic *topic)
{
    return topic->write_queue_count != 0 ? topic->write_queue_count : topic->queue_count;
}

/* Returns the same for classic producers, which get more queues only with the user's consent. */
static inline uint32_t view_topic_classic_queues(const struct view_topic *topic)
{
    return topic->classic_queue_count != 0 ? topic->classic_queue_count
                                           : view_topic_write_queues(topic);
}

struct cluster_view_handlers {
    void (*on_ready)(void *context); /* first snapshot is complete */
    void (*on_shard)(const struct view_shard *shard, void *context);          /* new or changed */
    void (*on_node)(const struct view_node *node, void *context);             /* new or changed */
    void (*on_instance)(const struct view_instance *instance, void *context); /* new or changed */
    void (*on_user)(struct user_id user, void *context);                      /* changed or gone */
    /* The group has got another order, number of attempts or retry schedule. */
    void (*on_policy)(const struct view_group *group, void *context);
    /* It got more. Topic 0: an instance got more shards, so its dead letters have more queues. */
    void (*on_queues)(struct topic_id topic, void *context);
    /* Its row is still there, and goes after the call. */
    void (*on_shard_gone)(const struct view_shard *shard, void *context);
    void (*on_instance_gone)(const struct view_instance *instance, void *context);
    void (*on_row)(const struct meta_row *row, void *context); /* each, as it comes; may be NULL */
    void (*on_index)(void *context); /* behind the rows of each change; may be NULL */
    void (*on_snapshot)(bool is_end, void *context);     /* around its rows; may be NULL */
    void (*on_revoked)(struct bytes why, void *context); /* as meta_client.h has it */
    void *context;
    /* Of segments, which are not kept here. May be NULL. */
    const struct meta_client_watch_handlers *segments;
};

struct cluster_view *cluster_view_create(
    struct env *env, struct meta_client *meta, const struct cluster_view_handlers *handlers);
void cluster_view_destroy(struct cluster_view *view); /* after the client was closed */
bool cluster_view_is_ready(const struct cluster_view *view);
/* Cluster time in ms: the leader's word, and from then on our monotonic clock. It falls only where
 * a person has set it back. Before a leader speaks it is what the watch says. */
uint64_t cluster_view_time_ms(struct cluster_view *view);
uint64_t cluster_view_clock(void *view); /* the same for shards, which know no view */
void cluster_view_time_set(struct cluster_view *view, uint64_t time_ms); /* a renew's answer */
/* The leader's own: ours does not follow it back by less than 30 s. */
uint64_t cluster_view_leader_ms(struct cluster_view *view);
/* How far our time may be ahead of the leader's clock. Timers wait that long, so none is early. */
const uint64_t *cluster_view_drift_ms(const struct cluster_view *view);
uint64_t cluster_view_told_ms(struct cluster_view *view); /* 0: no leader has told it yet */
uint32_t cluster_view_instance_count(const struct cluster_view *view);
/* Of all instances. */
uint32_t cluster_view_shard_count(const struct cluster_view *view);
/* Returns true if sealed segments are uploaded to a bucket. */
bool cluster_view_has_bucket(const struct cluster_view *view);
/* What may be written (net/proto/format.h). It rises while somebody borrows it. */
const uint32_t *cluster_view_format(const struct cluster_view *view);
/* Do compute nodes come and go by themselves? */
bool cluster_view_is_elastic(const struct cluster_view *view);

const struct view_instance *cluster_view_instance(struct cluster_view *view, struct instance_id id);
const struct view_instance *cluster_view_instance_by_name(
    struct cluster_view *view, struct bytes name);
/* Dead letters included: "%DLQ%" and a group's name is the topic of what that group failed on. It
 * has no row and one queue in each shard, and lasts as long as the group. Only shards write it.
 * The same holds for the group's retries, "%RETRY%" and its name. */
const struct view_topic *cluster_view_topic(
    struct cluster_view *view, struct instance_id instance, struct bytes name);
const struct view_topic *cluster_view_topic_by_id(struct cluster_view *view, struct topic_id id);
const struct view_group *cluster_view_group(
    struct cluster_view *view, struct instance_id instance, struct bytes name);
const struct view_group *cluster_view_group_by_id(struct cluster_view *view, struct group_id id);
/* Cheap enough to ask for each message, as long as no group was ever paused. */
bool cluster_view_is_paused(struct cluster_view *view, struct group_id group);
/* Return NULL if no row of the instance has that number. Dead letters and retries have no row. */
const struct view_topic *cluster_view_topic_by_number(
    struct cluster_view *view, struct instance_id instance, uint32_t number);
const struct view_group *cluster_view_group_by_number(
    struct cluster_view *view, struct instance_id instance, uint32_t number);
/* Visits the instance's topics, without dead letters and retries. */
void cluster_view_each_topic(struct cluster_view *view, struct instance_id instance,
    void (*visit)(const struct view_topic *topic, void *context), void *context);
/* Visits the instances that answer route queries without credentials. */
void cluster_view_each_open_instance(struct cluster_view *view,
    void (*visit)(const struct view_instance *instance, void *context), void *context);
/* Visits the users of all instances. It walks all rows. */
void cluster_view_each_user(struct cluster_view *view,
    void (*visit)(const struct view_user *user, void *context), void *context);
/* In the order in which they came. */
void cluster_view_each_group(struct cluster_view *view, struct instance_id instance,
    void (*visit)(const struct view_group *group, void *context), void *context);
/* Visits the topics of that type in all instances. */
void cluster_view_each_topic_of_type(struct cluster_view *view, enum meta_topic_type type,
    void (*visit)(const struct view_topic *topic, void *context), void *context);
/* Each topic and each group of all instances. It walks all rows. */
void cluster_view_each_name(struct cluster_view *view,
    void (*visit)(struct instance_id instance, enum meta_table table, void *context),
    void *context);
const struct view_user *cluster_view_user(struct cluster_view *view, struct bytes access_key);
const struct view_user *cluster_view_user_by_id(struct cluster_view *view, struct user_id id);
const struct view_shard *cluster_view_shard(struct cluster_view *view, struct shard_id id);
const struct view_shard *cluster_view_shard_by_number(
    struct cluster_view *view, struct instance_id instance, uint32_t number);
/* Visits the shards that are desired at the node. Only these can be serving there. */
void cluster_view_shards_desired_at(struct cluster_view *view, struct uuid node,
    void (*visit)(const struct view_shard *shard, void *context), void *context);
/* Returns true if the row of some shard names the node as its owner. */
bool cluster_view_owns_shards(const struct cluster_view *view, struct uuid node);
/* Visits each such compute node, whatever its state is. */
void cluster_view_each_owner(struct cluster_view *view,
    void (*visit)(const struct view_node *node, void *context), void *context);
/* Visits the shards of the whole cluster, in the order in which they came. Periodic work should use
 * one of the functions above. */
void cluster_view_shards(struct cluster_view *view,
    void (*visit)(const struct view_shard *shard, void *context), void *context);
/* Another compute node says that it serves the shard in this epoch. A later epoch than the row's
 * replaces the row's owner, until the watch brings the row again. False: that epoch is over. */
bool cluster_view_adopt(
    struct cluster_view *view, struct shard_id id, uint64_t epoch, struct owner_id owner);
const struct view_node *cluster_view_node(struct cluster_view *view, struct uuid node);
/* A replica set in which ACTIVE storage nodes take the places of those that bit i of `leave` names,
 * as far as there are some; `spread`: others for other shards. False: there is none. */
bool cluster_view_replace(const struct cluster_view *view, const struct uuid *replicas,
    uint32_t replica_count, uint32_t leave, uint64_t spread, struct uuid *out);
/* Replicas, as bits, that share a zone with one that stays: one for each further zone that has a
 * spare. None while one of them is down or leaves: that is seen to first. */
uint32_t cluster_view_misplaced(const struct cluster_view *view, const struct uuid *replicas,
    uint32_t replica_count, uint64_t spread);
uint32_t cluster_view_storage_count(const struct cluster_view *view); /* that are not removed */
/* An ACTIVE compute node that is not `but`: the first of them in the order in which they came. */
const struct view_node *cluster_view_live_compute(struct cluster_view *view, struct uuid but);

/* Of compute nodes that clients can reach. */
void cluster_view_each_compute(struct cluster_view *view,
    void (*visit)(const struct view_node *node, void *context), void *context);

/* The results of these two borrow from the view. */
static inline struct layout view_topic_layout_from(
    const struct view_topic *topic, uint32_t initial_shard_count)
{
    struct layout layout =
        layout_make(topic->shard_span != 0 ? topic->shard_span : initial_shard_count,
            topic->shard_base, topic->queue_count);

    layout.placed_first = topic->placed_first;
    layout.placed = topic->placed_shards;
    return layout;
}

static inline struct layout view_topic_layout(
    const struct view_topic *topic, const struct view_instance *instance)
{
    return view_topic_layout_from(topic, instance->initial_shard_count);
}

/* Returns the number of the shard that has the queue. */
static inline uint32_t view_topic_shard(
    const struct view_topic *topic, const struct view_instance *instance, uint32_t queue)
{
    return layout_shard(view_topic_layout(topic, instance), queue);
}

/* After a negative look-up: done fires when this view is at least as new as the leader was at the
 * call (cached 100 ms, coalesced): look again then. status UNAVAILABLE/TIMEOUT: the leader is
 * silent. */
struct cluster_view_confirm {
    void (*done)(struct cluster_view_confirm *op);
    void *context;
    bool is_strict; /* only a barrier that begins after the call counts */
    enum status status;
    /* private */
    struct cluster_view_confirm *prev, *next;
    bool skips_barrier; /* the one in flight began before the call */
    uint64_t index, until_ns;
};
void cluster_view_confirm_submit(struct cluster_view *view, struct cluster_view_confirm *op);
/* After a command of ours: done fires when this view has reached the index of its answer. */
void cluster_view_confirm_reach(
    struct cluster_view *view, struct cluster_view_confirm *op, uint64_t index);
