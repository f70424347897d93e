/* The table of findings, and the rules that both `tidectl cluster health` and the console apply.
 * A voter runs these on the loop that Raft needs, so they read nothing but the nodes and their
 * arguments. */
#include "base/assert.h"
#include "meta/cluster_time.h"
#include "meta/health/core/health.h"
#include "net/proto/format.h"

#define HUNG_SECONDS    2u
#define META_FULL_BYTES MIB(64) /* below it a voter logs disk.full */

#define PASSES true
#define STAYS  false

const struct health_rule health_rules[HEALTH_KIND_COUNT] = {
#define FINDING(NAME, id, severity, lasts, about, title, runbook)                                  \
    { id, HEALTH_##severity, lasts, HEALTH_ABOUT_##about, title, runbook },
#include "meta/health/core/health.def"
#undef FINDING
};

const char *const health_severities[HEALTH_SEVERITY_COUNT] = { "info", "warning", "critical" };

/* ---- nodes ----------------------------------------------------------------------------------- */

static uint64_t gauge(const struct probe *probe, const char *name)
{
    return probe_gauge(probe, name, "", 0);
}

static void read_storage_scaling(const struct probe *probe, struct health_node *node)
{
    node->storage_max_count = (uint32_t)gauge(probe, "tidemq_meta_storage_max");
    node->storage_wanted_count = (uint32_t)gauge(probe, "tidemq_meta_storage_wanted");
    node->detects[HEALTH_STORAGE_AT_LIMIT] = gauge(probe, "tidemq_meta_storage_limited") != 0;
    node->detects[HEALTH_STORAGE_LATE] = gauge(probe, "tidemq_meta_storage_late") != 0;
    node->detects[HEALTH_STORAGE_WAITS] = gauge(probe, "tidemq_meta_storage_waiting") != 0;
}

void health_node_read(const struct probe *probe, struct health_node *node)
{
    static const char *const labels[HEALTH_CERTIFICATES] = { "certificate=\"node\"",
        "certificate=\"public\"", "certificate=\"ca\"" };

    node->has_answered = true;
    for (unsigned i = 0; i < HEALTH_CERTIFICATES; i++) {
        node->seconds_left[i] =
            probe_gauge(probe, "tidemq_certificate_expires_seconds", labels[i], UINT64_MAX);
        node->has_certificate[i] = node->seconds_left[i] != UINT64_MAX;
    }
    node->is_full = gauge(probe, "tidemq_storage_disk_full") != 0 ||
                    probe_gauge(probe, "tidemq_meta_free_bytes", "", UINT64_MAX) < META_FULL_BYTES;
    node->is_failed = gauge(probe, "tidemq_storage_disk_failed") != 0;
    node->is_hung = gauge(probe, "tidemq_meta_disk_hung") != 0 ||
                    gauge(probe, "tidemq_storage_write_pending_seconds") >= HUNG_SECONDS;
    node->limbo_segments = gauge(probe, "tidemq_storage_unverified_segments_count");
    node->lacks_key = gauge(probe, "tidemq_meta_seal_key_missing") != 0;
    node->bad_segments = gauge(probe, "tidemq_storage_corrupt_segments_count");
    node->lost_blocks = gauge(probe, "tidemq_storage_scrub_lost_blocks_count");
    node->unfinished_segments = gauge(probe, "tidemq_storage_short_segments_count") +
                                gauge(probe, "tidemq_storage_incoming_segments_count");
    node->scrub_overdue_seconds = gauge(probe, "tidemq_storage_scrub_overdue_seconds");
    node->mirror_lag_ms = gauge(probe, "tidemq_compute_mirror_lag_max_milliseconds");
    node->has_stable_address = gauge(probe, "tidemq_compute_stable_address") != 0;
    node->unreadable_pages = gauge(probe, "tidemq_storage_unreadable_pages_count");
    node->one_way = (struct health_one_way){
        .overflow_count = gauge(probe, "tidemq_compute_one_way_recent_overflow_count"),
        .invalid_count = gauge(probe, "tidemq_compute_one_way_recent_invalid_count"),
        .expired_count = gauge(probe, "tidemq_compute_one_way_recent_expired_count"),
        .late_count = gauge(probe, "tidemq_compute_one_way_late_queues_count"),
    };
    node->bucket = (struct health_bucket){
        .failing_seconds = gauge(probe, "tidemq_storage_bucket_failing_seconds"),
        .left_seconds = gauge(probe, "tidemq_storage_bucket_disk_left_seconds"),
        .expiry_seconds = gauge(probe, "tidemq_storage_bucket_expiry_seconds"),
        .archive_seconds = gauge(probe, "tidemq_storage_bucket_archive_seconds"),
        .waiting_bytes = gauge(probe, "tidemq_storage_bucket_waiting_bytes"),
        .absent_bytes = gauge(probe, "tidemq_storage_bucket_absent_bytes"),
        .droppable_bytes = gauge(probe, "tidemq_storage_bucket_droppable_bytes"),
        .segment_count = gauge(probe, "tidemq_storage_segments_count"),
        .segment_limit = gauge(probe, "tidemq_storage_segments_limit"),
    };
    node->detects[HEALTH_BUCKET_DAMAGED] =
        gauge(probe, "tidemq_storage_bucket_damaged_segments_count") != 0;
    node->voter_count = (uint32_t)gauge(probe, "tidemq_meta_voters");
    node->detects[HEALTH_STALE] = gauge(probe, "tidemq_meta_stale") != 0;
    node->is_unverified = gauge(probe, "tidemq_meta_unverified") != 0;
    node->detects[HEALTH_STATE_DIFFERS] = gauge(probe, "tidemq_meta_states_differing") != 0;
    node->detects[HEALTH_TIME_WAITS] =
        health_time_waits(gauge(probe, "tidemq_meta_clocks_apart_ms"));
    node->detects[HEALTH_SHORT] = gauge(probe, "tidemq_meta_segments_short") != 0;
    node->has_blocked_moves = gauge(probe, "tidemq_meta_segments_blocked") != 0;
    node->detects[HEALTH_SHARD_CLOSED] = gauge(probe, "tidemq_compute_shards_closed_count") != 0;
    node->detects[HEALTH_SHARD_STALLED] = gauge(probe, "tidemq_compute_shards_stalled_count") != 0;
    node->detects[HEALTH_EXPIRING] =
        gauge(probe, "tidemq_compute_expiring_subscriptions_count") != 0;
    node->detects[HEALTH_LOSING] = gauge(probe, "tidemq_compute_losing_subscriptions_count") != 0;
    node->mark_count = ceiling_marks_read(probe, node->marks);
    node->detects[HEALTH_PARKED] = gauge(probe, "tidemq_compute_transactions_parked_count") != 0;
    node->detects[HEALTH_TOO_FEW_NODES] = gauge(probe, "tidemq_meta_compute_missing") != 0;
    node->detects[HEALTH_SHARD_OVERLOADED] = gauge(probe, "tidemq_meta_topics_overloaded") != 0;
    read_storage_scaling(probe, node);
}

const struct health_node *health_node_of(const struct health_facts *facts, struct uuid uuid)
{
    for (uint32_t i = 0; i < facts->node_count; i++) {
        if (uuid_equal(facts->nodes[i].row.uuid, uuid))
            return &facts->nodes[i];
    }
    return NULL;
}

bool health_is_there(const struct health_node *node)
{
    return node != NULL &&
           (node->row.state == META_NODE_ACTIVE || node->row.state == META_NODE_DRAINING ||
               (node->row.role == META_ROLE_STORAGE &&
                   health_is_unheard(node))); /* owners use it */
}

bool health_is_unheard(const struct health_node *node)
{
    return node->row.state == META_NODE_LOST && node->has_answered;
}

/* DRAINING alone does not refuse blocks: such a node is chosen last. */
bool health_takes_blocks(const struct health_node *node)
{
    return node->row.role == META_ROLE_STORAGE && health_is_there(node) && !node->is_full &&
           !node->is_failed && !node->is_hung;
}

static bool has_successor(const struct health_facts *facts, const struct health_node *lost)
{
    for (uint32_t i = 0; i < facts->node_count; i++) {
        if (facts->nodes[i].row.state != META_NODE_LOST &&
            bytes_equal(facts->nodes[i].row.name, lost->row.name))
            return true;
    }
    return false;
}

bool health_node_has(
    const struct health_facts *facts, const struct health_node *node, enum health_kind kind)
{
    const struct meta_node *row = &node->row;
    bool is_meta = row->role == META_ROLE_META, is_lost = row->state == META_NODE_LOST;
    /* Without a leader, no row is updated. */
    bool is_lost_voter = is_meta && (facts->has_leader ? is_lost : node->is_silent);
    /* A wrong clock and a disk that hangs have findings of their own, which name the cause. */
    bool is_down = is_lost && !node->has_answered && !node->is_refusing;
    bool has_disk = row->role == META_ROLE_STORAGE && !node->is_hung && !node->is_refusing;
    const bool has[HEALTH_KIND_COUNT] = {
        [HEALTH_VOTER_LOST] = is_lost_voter,
        [HEALTH_STORAGE_LOST] = row->role == META_ROLE_STORAGE && is_down,
        /* Not one that was drained or not needed, nor where a provisioner starts others. The
         * kind is tested first, because has_successor() reads all nodes. */
        [HEALTH_COMPUTE_LOST] =
            kind == HEALTH_COMPUTE_LOST && row->role == META_ROLE_COMPUTE && is_down &&
            row->mark == META_MARK_NONE && row->surplus == META_SURPLUS_NONE &&
            facts->cluster.provisioner == POOL_NONE && !has_successor(facts, node),
        [HEALTH_UNCHECKED] = (node->is_silent || node->is_skipped) && !is_lost && !is_lost_voter &&
                             row->state != META_NODE_JOINING,
        [HEALTH_UNVERIFIED] = node->is_unverified && health_wait_blocks(facts, node->voter_count),
        [HEALTH_META_FULL] = is_meta && node->is_full,
        [HEALTH_META_HUNG] = is_meta && node->is_hung,
        [HEALTH_DISK_HUNG] = !is_meta && node->is_hung,
        [HEALTH_DISK_FAILED] = has_disk && node->is_failed,
        [HEALTH_STORAGE_FULL] =
            has_disk && !node->is_failed && (node->is_full || row->state == META_NODE_DRAINING),
        [HEALTH_BLOCKS_LOST] = node->lost_blocks > 0,
        [HEALTH_BUCKET_FAILING] = node->bucket.failing_seconds > 0,
        [HEALTH_BUCKET_URGENT] = node->bucket.failing_seconds > 0 &&
                                 node->bucket.left_seconds > 0 &&
                                 node->bucket.left_seconds < HEALTH_DISK_LEFT_SECONDS,
        [HEALTH_EXPIRED] = health_is_expired(node, HEALTH_OF_NODE) ||
                           health_is_expired(node, HEALTH_OF_PUBLIC) ||
                           health_is_expired(node, HEALTH_OF_CA),
    };

    ASSERT(kind < HEALTH_KIND_COUNT);
    return has[kind] || node->detects[kind];
}

/* ---- the cluster ----------------------------------------------------------------------------- */

/* Compute and metadata nodes from before version 0.12 do not report stalled shards. */
static bool are_stalls_reported(const struct health_facts *facts)
{
    for (uint32_t i = 0; i < facts->node_count; i++) {
        const struct health_node *node = &facts->nodes[i];

        if (node->row.role != META_ROLE_STORAGE && health_is_there(node) &&
            node->row.format < FORMAT_PARTITIONS)
            return false;
    }
    return true;
}

struct health_census health_census_of(const struct health_facts *facts)
{
    struct health_census census = { .known_count = facts->removed_storage_count };
    /* Owners may still reach a node that the leader does not hear. Only their reports show that. */
    bool unheard_counts = are_stalls_reported(facts);

    for (uint32_t i = 0; i < facts->node_count; i++) {
        const struct health_node *node = &facts->nodes[i];

        census.compute_count += node->row.role == META_ROLE_COMPUTE && health_is_there(node);
        if (node->row.role != META_ROLE_STORAGE)
            continue;
        census.known_count++;
        census.member_count += !meta_node_is_leaving(&node->row);
        census.there_count += health_is_there(node);
        if (health_takes_blocks(node) && health_is_unheard(node) && !unheard_counts)
            census.unheard = node;
        else
            census.taking_count += health_takes_blocks(node);
    }
    return census;
}

bool health_time_waits(uint64_t apart_ms)
{
    return apart_ms > CLUSTER_TIME_STEP_MS;
}

bool health_needs_replica(const struct meta_segment *segment)
{
    bool is_given_up = segment->lost_first == 0 && segment->lost_end >= segment->length;

    if (segment->state == META_SEGMENT_SEALED)
        return segment->length > 0 && !is_given_up;
    return segment->state != META_SEGMENT_TRIMMED;
}

bool health_is_unreadable(const struct health_facts *facts, const struct meta_segment *segment)
{
    for (uint8_t i = 0; i < segment->replica_count; i++) {
        if (health_is_there(health_node_of(facts, segment->replicas[i])))
            return false;
    }
    return health_needs_replica(segment);
}
