/* One owned shard: acquire -> fence -> recover -> replay -> open -> serve, until it is deposed. It
 * decides (shard_core), appends (shard_log) and folds (shard_state); nothing is answered above LAC:
 * every outcome waits until its record is durable on the ack quorum.
 *
 * Everything here runs on the node's loop. Submit returns void; done fires exactly once, never
 * inside submit. Until `serving` operations end NOT_OWNER (nothing happened). After a record has
 * entered an append only OK or an UNCERTAIN status may come. */
#pragma once

#include "base/env.h"
#include "compute/shard/core/operation.h"
#include "compute/shard/core/retry/blocked.h"
#include "net/proto/meta_rpc.h"
#include "net/proto/shard_report.h"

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

/* Starts acquiring at once. */
struct shard *shard_create(const struct shard_options *options);
/* Fails what is pending (UNCERTAIN where a record was appended), waits for what is in flight, then
 * `closed`; the shard is gone. `release`: seal at LAC and give the epoch back (SIGTERM). */
void shard_close(struct shard *shard, bool release, void (*closed)(void *context), void *context);
/* Before a release of a shard whose writes do not get through: the release does not wait for them.
 * The segment then stays open, and the next owner recovers it. */
void shard_abandon(struct shard *shard);
struct shard_id shard_id_of(const struct shard *shard);
bool shard_is_serving(const struct shard *shard);
/* What keeps it from serving, as far as it has come. */
void shard_loss_report(const struct shard *shard, struct shard_report *out);
/* Messages are kept for so long from now on; 0: for ever. */
void shard_retain(struct shard *shard, uint64_t retention_ms);
/* What `leaving`, `misplaced` or `replace` answer may have changed. */
void shard_storage_changed(struct shard *shard);
/* Tells it the floors of its row, and whether the cluster uploads to a bucket. */
void shard_cold_on_row(struct shard *shard, const struct meta_shard *row, bool has_bucket);
/* Memory for recent blocks, from now on. */
void shard_cache(struct shard *shard, uint64_t bytes_max);

/* Memory of what it knows of its queues and groups. That is a function of the log and cannot be
 * dropped: it can only be kept from growing. */
uint64_t shard_state_bytes(struct shard *shard);
void shard_restrict(struct shard *shard, enum shard_restriction restriction);
/* While the instance has used up its storage reserve, messages wait to become dead letters. */
void shard_set_reserve_used(struct shard *shard, bool is_used);

/* ---- operations: core/operation.h says what each takes and gives ----------------------------- */

void shard_send_submit(struct shard *shard, struct shard_send *op);
void shard_receive_submit(struct shard *shard, struct shard_receive *op);
void shard_ack_submit(struct shard *shard, struct shard_ack *op);
void shard_invisible_submit(struct shard *shard, struct shard_invisible *op);
void shard_dead_submit(struct shard *shard, struct shard_dead *op);
void shard_query_submit(struct shard *shard, struct shard_query *op);
void shard_offset_set_submit(struct shard *shard, struct shard_offset_set *op);
void shard_pull_submit(struct shard *shard, struct shard_pull *op);
void shard_ask_submit(struct shard *shard, struct shard_ask *op);
void shard_recall_submit(struct shard *shard, struct shard_recall *op);
/* The client went away before done: what the op was given returns to visibility at once (1 s), done
 * still fires. */
void shard_receive_cancel(struct shard_receive *op);
void shard_pull_cancel(struct shard_pull *op); /* done still comes, with NOT_FOUND */

void shard_interest_add(struct shard *shard, struct shard_interest *interest);
void shard_interest_remove(struct shard_interest *interest); /* fine if not added */

void shard_clients_seen(struct shard *shard, const struct shard_clients *clients);
/* The first of them said goodbye. */
void shard_client_gone(struct shard *shard, const struct shard_clients *clients);

/* ---- what metadata deletes ------------------------------------------------------------ */

/* Each topic (group 0) and each group (topic 0) of which the shard knows something, some twice. */
void shard_each_known(struct shard *shard,
    void (*visit)(struct topic_id topic, struct group_id group, void *context), void *context);
/* It is gone for good: so is what the shard knew of it, here and for later owners. */
void shard_forget(struct shard *shard, struct topic_id topic, struct group_id group);
/* Ends lite topics that have expired, and subscriptions of clients that are silent. */
void shard_lite_sweep(struct shard *shard);

/* ---- figures ------------------------------------------------------------------------- */

struct shard_figures {
    uint64_t epoch;
    uint64_t lac; /* log position: durable up to here */
    uint64_t pending_bytes;
    uint64_t message_count, delivery_count, ack_count; /* since it serves */
    uint64_t duplicate_count, dead_count, renew_count;
    uint64_t timer_count;   /* messages that wait for their time now */
    uint64_t timer_late_ms; /* how long the earliest of them is overdue */
    uint64_t held_ms;       /* how long retention has waited for the same block to be carried */
    uint64_t block_count, raw_bytes, payload_bytes;
    uint64_t replay_ns, acquire_ns;
    const char *state;
    bool is_full; /* too few of its replicas have space, so it refuses sends */
    const struct meta_segment
        *segment; /* the one that it writes; borrowed for this turn, or NULL */
};
void shard_figures(const struct shard *shard, struct shard_figures *out);
/* Visits each pair of a group and a topic whose live consumers are denied new messages now. Call it
 * at least every ten seconds, because it also notes that a waiting poll is still denied. */
void shard_each_blocked(struct shard *shard, blocked_visit visit, void *context);
/* Adds what is open, and what happened since the last call. */
void shard_transactions(struct shard *shard, struct shard_transactions *sum);
