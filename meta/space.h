/* The leader's duty for storage limits: it sums what the storage nodes report by instance, and
 * marks those that store more than they may, or do not any more. The mark is in the
 * instance's row, so it holds without a leader; the sums are of one term. The bytes of deleted
 * topics are left out (net/proto/space.h).
 *
 * *Hot* bytes are the stored bytes that are not cold, and so need a disk. */
#pragma once

#include "meta/billing/core/tallies.h"
#include "meta/capacity/core/forecast.h"
#include "meta/reconcile.h"
#include "net/proto/space.h"
#include "net/rpc/rpc_server.h"

struct space;

struct space *space_create(struct env *env, struct propose *propose, struct reconcile *reconcile,
    uint64_t forecast_interval_ms);
void space_destroy(struct space *space); /* nothing in flight */
/* META_SPACE or META_STORED. OK: it was answered; otherwise the caller does. */
MUST_USE enum status space_on_call(struct space *space, struct rpc_request *request);

/* A compute node reports the deleted bytes of a shard. It repeats that until the row has them, so
 * a report that cannot be used yet is ignored. */
void space_on_deleted(struct space *space, struct uuid node, const struct space_deleted *told);
/* The instance's limit at the last look; 0: none. A default limit is raised by the cold bytes. */
uint64_t space_limit(struct space *space, struct instance_id instance);

/* It has no alarms on a follower. */
const struct forecast *space_forecast(struct space *space);

/* Have the storage nodes told this leader what they hold? */
bool space_is_known(struct space *space);
/* By its last report. Blocks that it can drop count as free. False: there is no report. */
MUST_USE bool space_of_node(
    const struct space *space, struct uuid uuid, uint64_t *used_bytes, uint64_t *free_bytes);
uint64_t space_file_bytes(const struct space *space, struct uuid uuid);  /* 0: not known */
uint64_t space_segment_bytes(struct space *space, struct segment_id id); /* 0: not known */

/* The rules. Sizes are of one copy, as in the bill. */
/* What fits on nodes of these sizes, each byte on `replicas` of them or on all that there are.
 * The largest comes first. */
uint64_t space_rule_fits(const uint64_t *space_bytes, uint32_t count, uint32_t replicas);
/* Its own limit, or half of what fits while other instances store something. 0: none. */
uint64_t space_rule_limit(
    const struct meta_instance *instance, uint64_t fits_bytes, uint64_t others_bytes);
bool space_rule_is_full(
    const struct meta_instance *instance, uint64_t stored_bytes, uint64_t limit_bytes);
/* A full instance has a reserve for retries and dead letters, so that its consumers can go on. The
 * reserve counts from `full_bytes`, because an operator may have set the limit far below that. */
bool space_rule_is_reserve_used(
    const struct meta_instance *instance, uint64_t stored_bytes, uint64_t limit_bytes);
/* Returns the figure for the instance's row. Small changes are not worth a command. */
uint64_t space_rule_purged(const struct meta_instance *instance, uint64_t purged_bytes);
/* A shard's new figures, from its owner's report and its bytes on disk. Bytes that were deleted
 * earlier keep the ratio of that time, so it does not matter how later messages compress. */
struct meta_shard_deleted space_rule_deleted(const struct meta_shard_deleted *before,
    const struct space_deleted *told, uint64_t stored_bytes);
/* How many of them are in `segments` (by shard and seq). The row follows a trim some seconds after
 * the storage nodes. */
uint64_t space_rule_on_disk(
    struct tallies *segments, uint64_t shard, const struct meta_shard_deleted *deleted);
/* The most that is forgiven; 0: all. That is one limit. But the default limit is half of the space,
 * so only half of it is forgiven: a quarter of the space always stays for other instances. */
uint64_t space_rule_forgiven(const struct meta_instance *instance, uint64_t limit_bytes);
