/* The judge's rules for the bucket: outages, uploads that fall behind, and a detach. */
#include "meta/health/core/health_private.h"
#include "net/proto/copies.h"
#include "net/proto/point.h"

#define SEGMENTS_PERCENT 60u

static void judge_failure(struct health_judge *judge, const struct health_node *node)
{
    const struct health_bucket *bucket = &node->bucket;
    char when[HEALTH_WHEN_BYTES],
        left[NAMES_BYTES] = "Nothing is being written, so its disk will last.";

    if (bucket->left_seconds > 0)
        SAY(left, "At the current rate, its disk will last %s.%s",
            health_when(bucket->left_seconds, when),
            judge->facts->instance_count > 1
                ? " An instance can reach its default storage limit sooner."
                : "");
    FIND(judge, HEALTH_BUCKET_FAILING, node->row.name,
        "This node has been unable to use the bucket for %llu s (%s). Readers of cold messages may "
        "wait. %s",
        (unsigned long long)bucket->failing_seconds,
        bucket->failure != NULL ? bucket_fault_name(bucket->failure->fault) : "unknown cause",
        left);
    ADVISE(judge, "Uploads continue automatically when the bucket works again.%s%s",
        bucket->failure != NULL ? " The node reports: " : "",
        bucket->failure != NULL ? bucket->failure->reason : "");
    COMMAND(judge, "tidectl bucket status");
    if (!health_node_has(judge->facts, node, HEALTH_BUCKET_URGENT))
        return;
    FIND(judge, HEALTH_BUCKET_URGENT, node->row.name,
        "Without the bucket, the disk of this node will be full in %s. Sends may then be refused.",
        health_when(bucket->left_seconds, when));
    ADVISE(judge, "Repair the bucket now. To gain time, enlarge the disks or add storage nodes.");
    health_say_add(judge, META_ROLE_STORAGE);
}

/* A node reports only its share of each waiting segment, but its disk holds the whole segment. */
static void judge_backlog(
    struct health_judge *judge, const struct health_node *node, uint32_t replicas)
{
    const struct health_bucket *bucket = &node->bucket;

    if (!bucket->has_free_bytes || bucket->waiting_bytes <= bucket->free_bytes / 2 / replicas)
        return;
    FIND(judge, HEALTH_BUCKET_BEHIND, node->row.name,
        "Up to %llu MiB on this node wait for their upload, and only %llu MiB of its disk are "
        "left.",
        (unsigned long long)(bucket->waiting_bytes * replicas >> 20),
        (unsigned long long)(bucket->free_bytes >> 20));
    ADVISE(judge, "This is normal for a while after an outage or with a new bucket. If the backlog "
                  "keeps growing, check the bandwidth to the bucket, or add storage nodes.");
    COMMAND(judge, "tidectl bucket status");
}

/* With a bucket, a node can run out of segments while its disk is nearly empty. */
static void judge_segment_count(struct health_judge *judge, const struct health_node *node)
{
    const struct health_bucket *bucket = &node->bucket;

    if (bucket->segment_count * 100 <= bucket->segment_limit * SEGMENTS_PERCENT)
        return;
    FIND(judge, HEALTH_MANY_SEGMENTS, node->row.name,
        "This node has %llu segments, including those in the bucket. It takes no new ones at its "
        "limit, which is now %llu and falls with each upload.",
        (unsigned long long)bucket->segment_count, (unsigned long long)bucket->segment_limit);
    ADVISE(judge, "Add storage nodes, or shorten an instance's --retention. Larger disks and a "
                  "larger --segment-bytes give fewer segments.");
    health_say_add(judge, META_ROLE_STORAGE);
}

static void judge_rules(struct health_judge *judge)
{
    char rule[BUCKET_REASON_BYTES] = "";

    for (uint32_t i = 0; i < judge->facts->node_count && rule[0] == 0; i++) {
        const struct health_bucket *bucket = &judge->facts->nodes[i].bucket;

        bucket_rules_text(bucket->expiry_seconds / BUCKET_DAY_SECONDS,
            bucket->archive_seconds / BUCKET_DAY_SECONDS, rule);
    }
    if (rule[0] == 0)
        return;
    FIND(judge, HEALTH_BUCKET_RULE, BYTES_NONE, "%s", rule);
    ADVISE(judge, "Remove the rule, or exclude the cluster's prefix from it. The cluster deletes "
                  "its objects itself. Then check that none is missing:");
    COMMAND(judge, "tidectl storage scrub --all");
}

static void judge_point(struct health_judge *judge)
{
    const struct meta_cluster *cluster = &judge->facts->cluster;
    uint64_t age_ms = point_age_ms(cluster, judge->facts->time_ms);
    uint64_t limit_ms = point_age_limit_ms(cluster);

    if (limit_ms == 0 || age_ms <= limit_ms)
        return;
    if (cluster->point.index == 0)
        FIND(judge, HEALTH_POINT_OLD, BYTES_NONE,
            "The bucket has no restore point after %llu s, so it cannot restore this cluster yet.",
            (unsigned long long)(age_ms / 1000));
    else
        FIND(judge, HEALTH_POINT_OLD, BYTES_NONE,
            "The newest restore point is %llu s old, and the limit is %llu s. A restore from the "
            "bucket would lack all that came after it.",
            (unsigned long long)(age_ms / 1000), (unsigned long long)(limit_ms / 1000));
    ADVISE(judge, "A point waits for the uploads, and for the replicas of every shard. The event "
                  "restore_point.delayed in the metadata leader's log has the cause.");
    COMMAND(judge, "tidectl bucket status");
}

/* Returns why a replica cannot download its segments, or NULL. */
static const char *detach_obstacle(const struct health_node *node)
{
    const struct health_bucket *bucket = &node->bucket;

    if (!health_is_there(node))
        return "is down";
    if (bucket->absent_bytes == 0)
        return NULL;
    if (bucket->failing_seconds > 0)
        return "cannot use the bucket";
    if (!health_takes_blocks(node))
        return "cannot write to its disk";
    return bucket->has_free_bytes &&
                   bucket->absent_bytes + bucket->droppable_bytes > bucket->free_bytes
               ? "has too little disk space"
               : NULL;
}

/* Leaves `out` unchanged if nothing keeps the segment in the bucket. */
static void find_obstacle(
    const struct health_facts *facts, const struct meta_segment *segment, char out[NAMES_BYTES])
{
    for (uint8_t i = 0; i < segment->replica_count; i++) {
        const struct health_node *node = health_node_of(facts, segment->replicas[i]);

        if (node == NULL && uuid_is_zero(segment->incoming))
            (void)text_format(out, NAMES_BYTES, "a removed node's replicas have not been replaced");
        else if (node != NULL && detach_obstacle(node) != NULL)
            (void)text_format(
                out, NAMES_BYTES, "%.*s %s", TEXT(node->row.name), detach_obstacle(node));
    }
    if (copies_upload_is_damaged(segment))
        (void)text_format(out, NAMES_BYTES, "some objects are missing or damaged");
}

static void judge_detach(struct health_judge *judge)
{
    const struct health_facts *facts = judge->facts;
    char obstacle[NAMES_BYTES] = "";
    uint32_t left_count = 0;

    for (uint32_t i = 0; i < facts->segment_count; i++) {
        if (facts->segments[i].upload.id == 0)
            continue;
        left_count++;
        if (obstacle[0] == 0)
            find_obstacle(facts, &facts->segments[i], obstacle);
    }
    if (obstacle[0] != 0) {
        FIND(judge, HEALTH_DETACH_STUCK, BYTES_NONE,
            "The detach of the bucket cannot finish, because %s. Segments left: %u.", obstacle,
            left_count);
        ADVISE(judge, "Fix that cause, or cancel the detach with `tidectl bucket set URL`. Nothing "
                      "is uploaded during a detach.");
    } else {
        FIND(judge, HEALTH_DETACHING, BYTES_NONE,
            "The bucket is being detached. Segments left: %u.", left_count);
        ADVISE(judge, "Keep the bucket until this command shows none:");
    }
    COMMAND(judge, "tidectl bucket status");
}

void health_judge_bucket(struct health_judge *judge)
{
    const struct health_facts *facts = judge->facts;
    bool uploads = meta_cluster_uploads(&facts->cluster);
    uint32_t replicas = 1;

    for (uint32_t i = 0; i < facts->instance_count; i++)
        replicas = u32_max(replicas, facts->instances[i].replicas);
    for (uint32_t i = 0; i < facts->node_count; i++) {
        if (health_node_has(facts, &facts->nodes[i], HEALTH_BUCKET_FAILING))
            judge_failure(judge, &facts->nodes[i]);
        else if (uploads)
            judge_backlog(judge, &facts->nodes[i], replicas);
        if (uploads)
            judge_segment_count(judge, &facts->nodes[i]);
    }
    judge_rules(judge);
    judge_point(judge);
    if (facts->cluster.detach_index != 0)
        judge_detach(judge);
}
