/* See console_judge.h. */
#include "meta/console/console_judge.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"
#include "meta/lease.h"

#define TEXT(slice)     (int)(slice).size_bytes, (const char *)(slice).base
#define META_FULL_BYTES MIB(64)
#define HUNG_SECONDS    2u
#define TIME_STEP_MS    60000u
#define SEGMENTS_MAX    20000u /* that one request reads, on the loop that Raft needs */
#define CLOSED_MAX      64u    /* shards whose last segment one request reads */
#define PROBLEM_BYTES   (2 * NAME_BYTES_MAX + 256)

enum severity { SEVERITY_CRITICAL, SEVERITY_WARNING, SEVERITY_INFO, SEVERITY_COUNT };

struct judged_node {
    struct uuid uuid;
    struct bytes name; /* in the arena */
    uint8_t role;
    bool is_there, is_lost;
    bool has_left;  /* a compute node that was drained or is not needed */
    bool was_asked; /* otherwise the report is zero */
    struct console_report report;
};

struct judge {
    const struct console_facts *facts;
    struct instance_id user;
    struct judged_node *nodes;
    uint32_t node_count;
    uint32_t storage_count; /* with removed nodes, which still fill up a replica set */
    uint32_t taking_count, compute_count, away_count;
    uint32_t segment_count, closed_count;
    bool may_lack_segments;
    uint64_t told_instance; /* one finding for the shards of an instance is enough */
    struct json_value *findings[SEVERITY_COUNT][CONSOLE_FINDINGS_MAX];
    uint32_t counts[SEVERITY_COUNT]; /* also those that found no place */
};

static bool is_set(const struct probe *probe, const char *name)
{
    return probe_gauge(probe, name, "", 0) != 0;
}

void console_report_read(const struct probe *probe, struct console_report *out)
{
    const char *const certificates[] = { "certificate=\"node\"", "certificate=\"public\"",
        "certificate=\"ca\"" };

    out->has_answered = true;
    for (size_t i = 0; i < ARRAY_COUNT(certificates); i++)
        out->has_expired_certificate |=
            probe_gauge(probe, "tidemq_certificate_expires_seconds", certificates[i], 1) == 0;
    out->is_full = is_set(probe, "tidemq_storage_disk_full") ||
                   probe_gauge(probe, "tidemq_meta_free_bytes", "", UINT64_MAX) < META_FULL_BYTES;
    out->is_failed = is_set(probe, "tidemq_storage_disk_failed");
    out->is_hung =
        is_set(probe, "tidemq_meta_disk_hung") ||
        probe_gauge(probe, "tidemq_storage_write_pending_seconds", "", 0) >= HUNG_SECONDS;
    out->has_closed_shard = is_set(probe, "tidemq_compute_shards_closed_count");
    out->has_stalled_shard = is_set(probe, "tidemq_compute_shards_stalled_count");
    out->has_lost_blocks = is_set(probe, "tidemq_storage_scrub_lost_blocks_count");
    out->is_stale = is_set(probe, "tidemq_meta_stale");
    out->is_unverified = is_set(probe, "tidemq_meta_unverified");
    out->differs = is_set(probe, "tidemq_meta_states_differing");
    out->is_time_apart = probe_gauge(probe, "tidemq_meta_clocks_apart_ms", "", 0) > TIME_STEP_MS;
    out->has_short_segments = is_set(probe, "tidemq_meta_segments_short");
    out->voter_count = (uint32_t)probe_gauge(probe, "tidemq_meta_voters", "", 0);
}

/* ---- findings -------------------------------------------------------------------------------- */

static const char *severity_name(enum severity severity)
{
    return severity == SEVERITY_CRITICAL  ? "critical"
           : severity == SEVERITY_WARNING ? "warning"
                                          : "info";
}

static void PRINTF_LIKE(5, 6) add(struct judge *judge, enum severity severity, const char *id,
    struct bytes subject, const char *format, ...)
{
    uint32_t index = judge->counts[severity]++;
    char problem[PROBLEM_BYTES];
    va_list values;

    if (index >= CONSOLE_FINDINGS_MAX)
        return;
    va_start(values, format);
    (void)vsnprintf(problem, sizeof(problem), format, values);
    va_end(values);
    struct json_value *finding = judge->findings[severity][index] = json_make_object();
    json_put_text(finding, "id", id);
    json_put_text(finding, "severity", severity_name(severity));
    if (subject.size_bytes > 0)
        json_put_bytes(finding, "subject", subject);
    else
        json_put_text(finding, "subject", NULL);
    json_put_text(finding, "problem", problem);
}

/* The most severe findings come first. */
static struct json_value *findings_json(const struct judge *judge)
{
    struct json_value *object = json_make_object(), *findings = json_make_array();
    uint64_t omitted_count = 0;

    for (unsigned severity = 0; severity < SEVERITY_COUNT; severity++) {
        uint64_t kept_count = u64_min(judge->counts[severity], CONSOLE_FINDINGS_MAX);

        for (uint32_t i = 0; i < kept_count; i++)
            json_append(findings, judge->findings[severity][i]);
        omitted_count += judge->counts[severity] - kept_count;
    }
    json_put_text(object, "status",
        judge->counts[SEVERITY_CRITICAL] > 0  ? "critical"
        : judge->counts[SEVERITY_WARNING] > 0 ? "warning"
                                              : "ok");
    json_put(object, "findings", findings);
    json_put_u64(object, "omitted", omitted_count);
    return object;
}

/* ---- nodes ----------------------------------------------------------------------------------- */

static bool node_visit(void *context, const struct meta_row *row)
{
    struct judge *judge = (struct judge *)context;
    const struct console_facts *facts = judge->facts;
    const struct meta_node *node = &row->node;
    bool is_there = node->state == META_NODE_ACTIVE || node->state == META_NODE_DRAINING;

    judge->storage_count += node->role == META_ROLE_STORAGE;
    judge->away_count += node->role == META_ROLE_STORAGE && !is_there;
    if (node->state == META_NODE_REMOVED)
        return true;
    struct judged_node *judged = &judge->nodes[judge->node_count++];
    *judged = (struct judged_node){ .uuid = node->uuid,
        .name = arena_copy(facts->arena, node->name),
        .role = node->role,
        .is_there = is_there,
        .is_lost = node->state == META_NODE_LOST,
        .has_left = node->role == META_ROLE_COMPUTE &&
                    (node->mark != META_MARK_NONE || node->surplus != META_SURPLUS_NONE) };
    for (uint32_t i = 0; i < facts->report_count && !judged->was_asked; i++) {
        judged->was_asked = uuid_equal(facts->reports[i].node, node->uuid);
        if (judged->was_asked)
            judged->report = facts->reports[i];
    }
    const struct console_report *report = &judged->report;
    judge->compute_count += node->role == META_ROLE_COMPUTE && is_there;
    judge->taking_count += node->role == META_ROLE_STORAGE && is_there && !report->is_full &&
                           !report->is_failed && !report->is_hung;
    judge->may_lack_segments |= report->has_short_segments;
    return judge->node_count < LEASE_NODES_MAX;
}

/* NULL: it was removed. */
static const struct judged_node *node_of(const struct judge *judge, struct uuid uuid)
{
    for (uint32_t i = 0; i < judge->node_count; i++) {
        if (uuid_equal(judge->nodes[i].uuid, uuid))
            return &judge->nodes[i];
    }
    return NULL;
}

static bool has_successor(const struct judge *judge, const struct judged_node *lost)
{
    for (uint32_t i = 0; i < judge->node_count; i++) {
        if (!judge->nodes[i].is_lost && bytes_equal(judge->nodes[i].name, lost->name))
            return true;
    }
    return false;
}

static void judge_presence(
    struct judge *judge, const struct judged_node *node, bool has_provisioner)
{
    bool is_silent = node->was_asked && !node->report.has_answered;

    if (node->role == META_ROLE_META && (judge->facts->has_leader ? node->is_lost : is_silent))
        add(judge, SEVERITY_WARNING, "meta.voter_lost", node->name, "Metadata node %.*s is lost.",
            TEXT(node->name));
    else if (node->role == META_ROLE_STORAGE && node->is_lost && !node->report.has_answered)
        add(judge, SEVERITY_WARNING, "storage.lost", node->name, "Storage node %.*s is lost.",
            TEXT(node->name));
    else if (node->role == META_ROLE_COMPUTE && node->is_lost && !node->has_left &&
             !has_provisioner && !has_successor(judge, node))
        add(judge, SEVERITY_WARNING, "compute.lost", node->name, "Compute node %.*s is lost.",
            TEXT(node->name));
    else if (node->is_there && !node->report.has_answered)
        add(judge, SEVERITY_INFO, "node.unchecked", node->name, "%.*s was not checked: it %s.",
            TEXT(node->name),
            is_silent ? "does not answer this metadata node"
                      : "has just started, or runs an earlier version");
}

static void judge_report(struct judge *judge, const struct judged_node *node)
{
    const struct console_report *report = &node->report;
    const bool is_meta = node->role == META_ROLE_META;
    const struct {
        bool holds;
        enum severity severity;
        const char *id, *problem;
    } rules[] = {
        { report->is_stale, SEVERITY_CRITICAL, "meta.stale",
            "lacks metadata that other nodes have seen, so commands are refused" },
        { report->is_unverified && !judge->facts->has_leader, SEVERITY_CRITICAL, "meta.unverified",
            "waits for other nodes to confirm its metadata" },
        { report->differs, SEVERITY_CRITICAL, "meta.state_differs",
            "has a different state than another metadata node" },
        { report->is_time_apart, SEVERITY_CRITICAL, "clock.time_waits",
            "reports that most nodes' clocks are far from cluster time" },
        { report->is_full && is_meta, SEVERITY_CRITICAL, "meta.disk_full",
            "has less than 64 MiB of free disk space" },
        { report->has_expired_certificate, SEVERITY_CRITICAL, "certificate.expired",
            "has an expired certificate, so new connections fail" },
        { report->has_lost_blocks, SEVERITY_CRITICAL, "storage.blocks_lost",
            "has corrupt blocks with no intact replica" },
        { report->has_stalled_shard, SEVERITY_CRITICAL, "shard.stalled",
            "has a shard that takes no writes, so its sends wait or fail" },
        { report->has_closed_shard, SEVERITY_CRITICAL, "shard.closed",
            "has a shard that does not serve or has lost blocks" },
        { report->is_full && !is_meta, SEVERITY_WARNING, "storage.full", "has a full disk" },
        { report->is_failed, SEVERITY_WARNING, "storage.failed", "has a failed disk" },
        { report->is_hung, SEVERITY_WARNING, is_meta ? "meta.disk_hung" : "storage.disk_hung",
            "has a disk that hangs" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(rules); i++) {
        if (rules[i].holds)
            add(judge, rules[i].severity, rules[i].id, node->name, "%.*s %s.", TEXT(node->name),
                rules[i].problem);
    }
}

/* Rows do not say which metadata nodes vote. While one without a vote exists, this rule may miss a
 * lost voter, but it never invents one. */
static void judge_voters(struct judge *judge)
{
    uint32_t voter_count = 0, there_count = 0;

    for (const struct judged_node *node = judge->nodes; node < judge->nodes + judge->node_count;
        node++) {
        voter_count = u32_max(voter_count, node->report.voter_count);
        there_count += node->role == META_ROLE_META && !node->is_lost;
    }
    if (there_count < voter_count && there_count <= voter_count / 2 + 1)
        add(judge, SEVERITY_CRITICAL, "meta.no_tolerance", BYTES_NONE,
            "%u of %u voters are left. One more loss stops the metadata service.", there_count,
            voter_count);
}

static MUST_USE enum status judge_nodes(struct judge *judge)
{
    struct meta_row row;

    TRY(store_get(judge->facts->store, judge->facts->arena, META_TABLE_CLUSTER, 1, 0, &row));
    if (judge->facts->has_leader)
        judge_voters(judge);
    for (uint32_t i = 0; i < judge->node_count; i++) {
        judge_presence(judge, &judge->nodes[i], row.cluster.provisioner != POOL_NONE);
        judge_report(judge, &judge->nodes[i]);
    }
    return STATUS_OK;
}

/* ---- instances, shards and segments ---------------------------------------------------------- */

static bool is_shown(const struct judge *judge, struct instance_id instance)
{
    return judge->user.value == 0 || judge->user.value == instance.value;
}

static bool instance_visit(void *context, const struct meta_row *row)
{
    struct judge *judge = (struct judge *)context;
    const struct meta_instance *instance = &row->instance;

    if (!is_shown(judge, instance->id))
        return true;
    if (judge->taking_count < instance->ack_quorum || judge->storage_count < instance->replicas)
        add(judge, SEVERITY_CRITICAL, "storage.no_quorum", instance->name,
            "Sends fail for instance %.*s: too few storage nodes take its messages.",
            TEXT(instance->name));
    if (instance->is_full)
        add(judge, SEVERITY_CRITICAL, "instance.full", instance->name,
            "Sends fail for instance %.*s: it stores more than its limit.%s", TEXT(instance->name),
            instance->is_reserve_used ? " Retries and dead letters fail too." : "");
    return true;
}

/* The owner says only that one of its shards is closed. The rows tell whether it is this one. */
static bool is_closed(struct judge *judge, const struct meta_shard *shard)
{
    struct meta_row last;

    if (judge->closed_count++ >= CLOSED_MAX)
        return false;
    enum status status = store_get(judge->facts->store, judge->facts->arena, META_TABLE_SEGMENT,
        shard->id.value, shard->next_seq - 1, &last);
    return status == STATUS_NOT_FOUND ||
           (status == STATUS_OK &&
               (last.segment.state != META_SEGMENT_OPEN || last.segment.id.epoch != shard->epoch));
}

static bool shard_visit(void *context, const struct meta_row *row)
{
    struct judge *judge = (struct judge *)context;
    const struct meta_shard *shard = &row->shard;
    struct meta_row instance;

    if (shard->is_asleep || !is_shown(judge, shard->instance) ||
        shard->instance.value == judge->told_instance)
        return true;
    const struct judged_node *node = node_of(judge, shard->desired);
    bool has_owner = node != NULL && node->is_there;
    /* An operator has heard of these from the nodes' reports. */
    bool is_user = judge->user.value != 0;
    bool is_shut = has_owner && is_user && node->report.has_closed_shard && is_closed(judge, shard);
    bool may_stall = has_owner && is_user && node->report.has_stalled_shard;
    if (has_owner && !is_shut && !may_stall)
        return true;
    judge->told_instance = shard->instance.value;
    enum status status = store_get(judge->facts->store, judge->facts->arena, META_TABLE_INSTANCE,
        shard->instance.value, 0, &instance);
    if (status != STATUS_OK) /* NOT_FOUND: it is being deleted */
        return status == STATUS_NOT_FOUND;
    struct bytes name = instance.instance.name;
    if (!has_owner || is_shut)
        add(judge, SEVERITY_CRITICAL, has_owner ? "shard.closed" : "shard.no_owner", name,
            "Shard %.*s-s%u is not served, so its clients wait.", TEXT(name), shard->number);
    else
        add(judge, SEVERITY_CRITICAL, "shard.stalled", name,
            "A compute node of instance %.*s has a shard that takes no writes. Sends may fail.",
            TEXT(name));
    return judge->counts[SEVERITY_CRITICAL] < CONSOLE_FINDINGS_MAX;
}

static bool segment_visit(void *context, const struct meta_row *row)
{
    struct judge *judge = (struct judge *)context;
    const struct meta_segment *segment = &row->segment;
    bool is_readable = segment->state == META_SEGMENT_TRIMMED ||
                       (segment->state == META_SEGMENT_SEALED &&
                           (segment->length == 0 ||
                               (segment->lost_first == 0 && segment->lost_end >= segment->length)));

    for (uint8_t i = 0; i < segment->replica_count && !is_readable; i++) {
        const struct judged_node *node = node_of(judge, segment->replicas[i]);

        is_readable = node != NULL && node->is_there;
    }
    if (!is_readable)
        add(judge, SEVERITY_CRITICAL, "segments.unreadable", BYTES_NONE,
            "Some messages cannot be read, because all their storage nodes are down or removed.");
    return is_readable && ++judge->segment_count < SEGMENTS_MAX;
}

/* Without a leader the rows may be stale, so only the nodes' own reports count. */
static MUST_USE enum status judge_all(struct judge *judge)
{
    struct store *store = judge->facts->store;

    TRY(store_all(store, META_TABLE_NODE, node_visit, judge));
    if (!judge->facts->has_leader) {
        add(judge, SEVERITY_CRITICAL, "meta.no_leader", BYTES_NONE,
            "No metadata node leads. Running shards keep serving, but commands and failovers "
            "wait.");
        return judge->user.value == 0 ? judge_nodes(judge) : STATUS_OK;
    }
    TRY(store_all(store, META_TABLE_INSTANCE, instance_visit, judge));
    if (judge->compute_count == 0)
        add(judge, SEVERITY_CRITICAL, "compute.none", BYTES_NONE,
            "No compute node serves, so clients cannot connect.");
    else
        TRY(store_all(store, META_TABLE_SHARD, shard_visit, judge));
    if (judge->user.value != 0)
        return STATUS_OK;
    if (judge->away_count > 0 && judge->may_lack_segments)
        TRY(store_all(store, META_TABLE_SEGMENT, segment_visit, judge));
    return judge_nodes(judge);
}

enum status console_judge(
    const struct console_facts *facts, struct instance_id user, struct json_value **out)
{
    struct judge judge = { .facts = facts,
        .user = user,
        .nodes = (struct judged_node *)arena_space(
            facts->arena, LEASE_NODES_MAX * sizeof(struct judged_node)) };

    if (judge.nodes == NULL)
        return STATUS_NO_MEMORY;
    enum status status = judge_all(&judge);
    struct json_value *object = findings_json(&judge);
    if (status == STATUS_OK)
        *out = object;
    else
        json_release(object);
    return status;
}
