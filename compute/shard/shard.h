/* One owned shard: acquire -> fence -> recover -> replay -> open -> serve, until it is deposed. It
 * decides (shard_core), appends (shard_log) and folds (shard_state); nothing is answered above LAC:
 * every outcome waits until its record is durable on the ack quorum.
 *
 * Everything here runs on the node's loop. Submit returns void; done fires exactly once, never
 * inside submit. Until `serving` operations end NOT_OWNER (nothing happened). After a record has
 * entered an append only OK or an UNCERTAIN status may come. */
#pragma once

#include "compute/shard/shard_options.h"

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

/* Calls core_filter_sweep() and core_member_sweep(), if the shard serves. It does not count as use,
 * so the shard may sleep. */
void shard_filter_sweep(struct shard *shard, const struct core_filter_hooks *hooks);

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
