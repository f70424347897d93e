/* See health_gather.h. */
#include "tools/admin/cluster/health_gather.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/text.h"
#include "net/proto/replacement.h"
#include "net/proto/enrol.h"
#include "net/proto/probe.h"
#include "net/tls_context.h"
#include "tools/admin/admin_voters.h"
#include "tools/admin/cluster/admin_shard.h"
#include "tools/admin/cluster/admin_storage.h"
#include "tools/admin/cluster/core/rollout.h"
#include "tools/admin/cluster/health_alarms.h"
#include "tools/admin/cluster/health_mirrors.h"
#include "tools/admin/cluster/lost_blocks.h"

#define NODE_MS          2000u
#define LOST_MS          500u /* for a node that the leader has given up: it is usually down */
#define LOST_COMPUTE_MAX 4u   /* of them are asked */

static uint64_t after_ms(const struct admin_meta *meta, uint64_t ms)
{
    return env_now_ns(meta->admin->env) + u64_min(ms, meta->admin->timeout_ms) * 1000000u;
}

/* An operator's certificate of `tidectl dev` lies in the cluster's directory. The console runs with
 * a node's, which lies one level deeper. */
static bool is_dev(const struct admin_meta *meta)
{
    char path[ADMIN_PATH_BYTES + 32];

    (void)text_format(path, sizeof(path), "%s/../%scluster.json", meta->context.tls,
        meta->admin->actor != NULL ? "../" : "");
    return access(path, F_OK) == 0;
}

/* ---- rows ------------------------------------------------------------------------------------ */

/* The view changes during each call, so the facts get copies. */
static void *array_for(struct admin_meta *meta, enum meta_table table, size_t size_bytes)
{
    size_t count = 1;

    for (unsigned i = 0; i < meta->view.count; i++)
        count += meta->view.rows[i].table == table;
    return mem_alloc(meta->admin->mem, count * size_bytes);
}

static int by_id(const void *a, const void *b)
{
    uint64_t of_a = ((const struct health_shard *)a)->row.id.value;
    uint64_t of_b = ((const struct health_shard *)b)->row.id.value;

    return (of_a > of_b) - (of_a < of_b);
}

static void copy_shards(
    struct admin_meta *meta, struct health_shard *shards, struct health_facts *facts)
{
    ADMIN_VIEW_EACH (row, &meta->view, META_TABLE_SHARD) {
        for (uint32_t i = 0; i < facts->instance_count; i++) {
            if (facts->instances[i].id.value == row->shard.instance.value)
                shards[facts->shard_count++] =
                    (struct health_shard){ .row = row->shard, .instance = &facts->instances[i] };
        }
    }
    qsort(shards, facts->shard_count, sizeof(shards[0]), by_id);
    facts->shards = shards;
}

static void copy_rows(
    struct admin_meta *meta, struct health_node *nodes, struct health_facts *facts)
{
    struct meta_instance *instances =
        (struct meta_instance *)array_for(meta, META_TABLE_INSTANCE, sizeof(*instances));
    struct meta_segment *segments =
        (struct meta_segment *)array_for(meta, META_TABLE_SEGMENT, sizeof(*segments));
    struct meta_group *paused =
        (struct meta_group *)array_for(meta, META_TABLE_GROUP, sizeof(*paused));

    for (const struct meta_row *row = meta->view.rows; row < meta->view.rows + meta->view.count;
        row++) {
        if (row->table == META_TABLE_CLUSTER)
            facts->cluster = row->cluster;
        else if (row->table == META_TABLE_NODE && row->node.state != META_NODE_REMOVED)
            nodes[facts->node_count++].row = row->node;
        else if (row->table == META_TABLE_NODE)
            facts->removed_storage_count += row->node.role == META_ROLE_STORAGE;
        else if (row->table == META_TABLE_INSTANCE)
            instances[facts->instance_count++] = row->instance;
        else if (row->table == META_TABLE_SEGMENT && row->segment.state != META_SEGMENT_TRIMMED)
            segments[facts->segment_count++] = row->segment;
        else if (row->table == META_TABLE_GROUP && row->group.is_paused)
            paused[facts->paused_count++] = row->group;
    }
    for (uint32_t i = 0; i < facts->node_count; i++)
        nodes[i].row.format = rollout_format_of(&nodes[i].row);
    facts->paused_groups = paused;
    facts->nodes = nodes;
    facts->instances = instances;
    facts->segments = segments;
}

/* ---- nodes ----------------------------------------------------------------------------------- */

/* False: it does not answer. */
static bool ask_shard(
    struct admin_meta *meta, const struct meta_node *owner, struct health_shard *shard)
{
    struct shard_report report;
    enum status status = admin_shard_report(meta, owner, shard->row.id, &report);

    if (status != STATUS_OK)
        return status == STATUS_NOT_OWNER; /* it has moved on meanwhile */
    shard->state = report.state;
    shard->is_stalled = report.is_stalled;
    for (uint8_t i = 0; report.loss_count > 0 && i < report.losses[0].replica_count; i++) {
        const struct shard_report_replica *replica = &report.losses[0].replicas[i];

        if (!replica->is_there && !replica->is_removed)
            shard->awaited = replica->node;
    }
    return true;
}

/* The reason of a failed handshake is kept for the whole tool, and other connections may be failing
 * in the background. So it is believed only if this node's own connection was refused. */
static bool is_refused_by_clock(struct admin_meta *meta, const struct meta_node *node)
{
    return admin_meta_is_refused(meta, node) &&
           strstr(tls_context_refusal(meta->tls), TLS_CLOCK_HINT) != NULL;
}

/* What this node says about the others. */
static void read_peers(
    const struct probe *probe, struct health_node *node, struct health_node *nodes, uint32_t count)
{
    char label[PROBE_LABEL_BYTES];

    for (struct health_node *peer = nodes; peer < nodes + count; peer++) {
        probe_label(peer->row.uuid, label);
        if (probe_gauge(probe, PROBE_LINK_CUT, label, 0) != 0 && node->cut_count < HEALTH_CUTS_MAX)
            node->cuts[node->cut_count++] = peer->row.uuid;
        if (node->row.role != META_ROLE_META)
            continue;
        peer->is_stalled |= probe_gauge(probe, PROBE_STALLED, label, 0) != 0;
        peer->replacement =
            (uint8_t)probe_gauge(probe, REPLACEMENT_GAUGE, label, peer->replacement);
        uint64_t wall_ms = probe_gauge(probe, PROBE_WALL_MS, label, 0);
        if (wall_ms == 0 || peer->has_clock)
            continue;
        peer->has_clock = true;
        peer->clock_ahead_ms = node->clock_ahead_ms + (int64_t)(wall_ms - probe->wall_ms);
        peer->clock_error_ms = node->clock_error_ms;
    }
}

static void old_voter_add(struct health_facts *facts, struct bytes name)
{
    for (uint32_t i = 0; i < facts->old_voter_count; i++) {
        if (bytes_equal(facts->old_voters[i], name))
            return;
    }
    if (facts->old_voter_count < ARRAY_COUNT(facts->old_voters))
        facts->old_voters[facts->old_voter_count++] = name;
}

/* An old voter that joined in the lost commands has no row, and so no name. */
static void read_old_voters(
    const struct admin_meta *meta, const struct probe *probe, struct health_facts *facts)
{
    uint64_t unnamed_count = probe_gauge(probe, PROBE_OLD_VOTER, "", 0);
    char label[PROBE_LABEL_BYTES];

    ADMIN_VIEW_EACH (row, &meta->view, META_TABLE_NODE) {
        if (unnamed_count == 0)
            return;
        probe_label(row->node.uuid, label);
        if (probe_gauge(probe, PROBE_OLD_VOTER, label, 0) == 0)
            continue;
        old_voter_add(facts, row->node.name);
        unnamed_count--;
    }
    if (unnamed_count > 0)
        old_voter_add(facts, BYTES_LITERAL("a voter whose name is not known"));
}

static void read_held_topics(
    const struct admin_meta *meta, const struct probe *probe, struct health_facts *facts)
{
    struct growth_alarms alarms;

    growth_alarms_read(probe, &alarms);
    for (uint32_t i = 0; i < alarms.count; i++) {
        const struct meta_row *row =
            admin_view_by_id(&meta->view, META_TABLE_TOPIC, alarms.all[i].topic.value);
        const struct meta_instance *instance =
            row == NULL ? NULL : admin_view_instance(&meta->view, row->topic.instance);

        if (instance != NULL)
            facts->held[facts->held_count++] = (struct health_held){ instance, &row->topic,
                alarms.all[i].hold, alarms.all[i].shard_number };
    }
}

/* False: a compute node may have shards that do not serve. One of an earlier version has no gauges
 * to give, and would log the question as an offence. */
static bool ask_node(struct admin_meta *meta, struct health_node *node, struct health_node *nodes,
    struct health_facts *facts)
{
    struct env *env = meta->admin->env;
    uint64_t begun_ms = env_wall_ms(env), begun_ns = env_now_ns(env);
    struct bytes answer;
    struct probe probe = { 0 };

    if (node->row.format < PROBE_FORMAT)
        return false;
    uint64_t limit_ms = node->row.state == META_NODE_LOST || !facts->has_leader ? LOST_MS : NODE_MS;
    node->is_silent = admin_meta_call_node(meta, &node->row, PROBE_GAUGES, BYTES_NONE, limit_ms,
                          &answer) != STATUS_OK ||
                      probe_decode(answer, &probe) != STATUS_OK;
    node->is_refusing = node->is_silent && is_refused_by_clock(meta, &node->row);
    node->is_blocked = node->is_silent && admin_meta_is_accepted(meta, &node->row);
    if (node->is_silent)
        return true;
    node->has_clock = true;
    node->clock_error_ms = (env_now_ns(env) - begun_ns) / 2000000u + 1;
    node->clock_ahead_ms = (int64_t)(probe.wall_ms - begun_ms - node->clock_error_ms);
    health_node_read(&probe, node);
    read_peers(&probe, node, nodes, facts->node_count);
    read_old_voters(meta, &probe, facts);
    if (node->row.role == META_ROLE_META && facts->alarm_count == 0)
        facts->alarm_count = forecast_read_alarms(&probe, facts->alarms);
    if (node->row.role == META_ROLE_META && facts->held_count == 0)
        read_held_topics(meta, &probe, facts);
    if (node->row.role == META_ROLE_META && facts->shortages.count == 0)
        shortage_read_all(&probe, &facts->shortages);
    facts->is_provisioner_late |= probe_gauge(&probe, "tidemq_meta_compute_late", "", 0) != 0;
    facts->is_restoring |= probe_gauge(&probe, "tidemq_meta_restoring", "", 0) != 0;
    return !node->detects[HEALTH_SHARD_CLOSED] && !node->detects[HEALTH_SHARD_STALLED];
}

static void ask_nodes(struct admin_meta *meta, struct health_node *nodes,
    struct health_shard *shards, struct health_facts *facts)
{
    uint32_t lost_count = 0;

    for (struct health_node *node = nodes; node < nodes + facts->node_count; node++) {
        /* Compute nodes that come and go leave many rows behind. */
        bool has_left =
            node->row.role == META_ROLE_COMPUTE && node->row.state == META_NODE_LOST &&
            (node->row.mark != META_MARK_NONE || node->row.surplus != META_SURPLUS_NONE ||
                ++lost_count > LOST_COMPUTE_MAX);

        if (has_left || node->row.state == META_NODE_JOINING || ask_node(meta, node, nodes, facts))
            continue;
        for (uint32_t i = 0; shards != NULL && i < facts->shard_count && !node->is_silent; i++) {
            if (uuid_equal(shards[i].row.desired, node->row.uuid))
                node->is_silent = !ask_shard(meta, &node->row, &shards[i]);
        }
    }
}

static void ask_about_bucket(
    struct admin_meta *meta, struct health_node *nodes, const struct health_facts *facts)
{
    struct copies copies;
    bool has_space = facts->cluster.bucket.size_bytes > 0 && admin_storage_copies(meta, &copies);

    for (struct health_node *node = nodes; node < nodes + facts->node_count; node++) {
        struct copies_node space = { .free_bytes = 0 };
        struct bytes answer;

        node->bucket.has_free_bytes =
            has_space && copies_node_find(&copies, node->row.uuid, &space);
        node->bucket.free_bytes = space.free_bytes;
        if (node->bucket.failing_seconds == 0 ||
            admin_meta_call_node(meta, &node->row, BUCKET_STATE, BYTES_NONE, NODE_MS, &answer) !=
                STATUS_OK)
            continue;
        struct bucket_outcome *failure =
            (struct bucket_outcome *)mem_alloc(meta->admin->mem, sizeof(*failure));
        if (bucket_outcome_decode(answer, failure) == STATUS_OK &&
            failure->fault != BUCKET_FAULT_NONE)
            node->bucket.failure = failure;
    }
}

static void ask_for_losses(
    struct admin_meta *meta, struct health_shard *shards, const struct health_facts *facts)
{
    struct lost_blocks search = { .is_moving = false };
    bool is_suspect = false;

    for (uint32_t i = 0; i < facts->node_count; i++)
        is_suspect |= facts->nodes[i].bad_segments + facts->nodes[i].unfinished_segments > 0;
    if (is_suspect)
        lost_blocks_find(meta, &search);
    for (uint8_t k = 0; k < search.lost.loss_count; k++) {
        for (uint32_t i = 0; i < facts->shard_count; i++)
            shards[i].has_lost_blocks |=
                shards[i].row.id.value == search.lost.losses[k].segment.shard.value;
    }
}

/* ---- voters ---------------------------------------------------------------------------------- */

/* Of a metadata service that does not list its members: its nodes, or where the tool looks. */
static void guess_members(
    const struct admin_meta *meta, const struct health_facts *facts, struct voters_list *list)
{
    const struct voters_member voter = { .role = VOTERS_ROLE_VOTER, .is_caught_up = true };

    list->count = 0;
    for (uint32_t i = 0; i < facts->node_count && list->count < VOTERS_LISTED_MAX; i++) {
        const struct meta_node *node = &facts->nodes[i].row;

        if (node->role != META_ROLE_META)
            continue;
        struct voters_member *member = &list->members[list->count++];
        *member = voter;
        member->is_alive = node->state != META_NODE_LOST;
        member->name = node->name;
        member->zone = node->zone;
        member->rpc = node->rpc;
    }
    for (const char *at = meta->context.meta;
        !facts->has_leader && *at != 0 && list->count < VOTERS_LISTED_MAX; at += strspn(at, ",")) {
        struct voters_member *member = &list->members[list->count++];

        *member = voter;
        member->name = member->rpc = bytes_make(at, strcspn(at, ","));
        at += member->rpc.size_bytes;
    }
}

static void ask_voters(struct admin_meta *meta, struct health_facts *facts)
{
    struct voters_list *list = (struct voters_list *)mem_alloc(meta->admin->mem, sizeof(*list));
    const uint8_t is_any = !facts->has_leader;
    struct admin_answer answer = { .status = STATUS_UNSUPPORTED };
    bool is_listed = true;

    for (uint32_t i = 0; i < facts->node_count; i++)
        is_listed &= facts->nodes[i].row.role != META_ROLE_META ||
                     facts->nodes[i].row.format >= PROBE_FORMAT;
    if (is_listed)
        admin_meta_call(
            meta, VOTERS_LIST, bytes_make(&is_any, 1), after_ms(meta, NODE_MS), &answer);
    if (answer.status != STATUS_OK || voters_list_decode(answer.result, list) != STATUS_OK)
        guess_members(meta, facts, list);
    for (struct voters_member *member = list->members; member < list->members + list->count;
        member++) {
        if (member->name.size_bytes == 0) /* it never registered */
            member->name = member->raft;
        if (facts->has_leader && !member->is_alive)
            continue;
        admin_meta_status_of(meta, member->rpc.size_bytes > 0 ? member->rpc : member->raft,
            after_ms(meta, NODE_MS / 2), &answer);
        if (!facts->has_leader)
            member->is_alive = answer.status == STATUS_OK;
        if (answer.status == STATUS_OK && answer.meta.time_ms != 0) { /* Only the leader has it. */
            facts->time_ms = answer.meta.time_ms;
            facts->time_apart_ms = answer.meta.apart_ms;
        }
    }
    struct witness_answer *standings = (struct witness_answer *)mem_alloc(
        meta->admin->mem, VOTERS_LISTED_MAX * sizeof(*standings));
    if (!facts->has_leader || facts->newest_format >= FORMAT_PARTITIONS)
        admin_voters_standings(meta, list, standings);
    facts->standings = standings;
    facts->members = list->members;
    facts->member_count = list->count;
}

static void ask_authority(struct admin_meta *meta, struct health_facts *facts)
{
    struct enrol_greeting greeting;
    struct admin_answer answer;

    if (facts->cluster.format < PROBE_FORMAT)
        return;
    admin_meta_call(meta, META_GREET, BYTES_NONE, after_ms(meta, NODE_MS), &answer);
    if (answer.status == STATUS_OK && enrol_greeting_decode(answer.result, &greeting) == STATUS_OK)
        facts->certificate_life_ms = greeting.life_ms;
}

/* Any voter's rows tell where the nodes are, and the nodes tell what is wrong with them. */
static void gather_without_leader(
    struct admin_meta *meta, bool has_barrier, struct health_facts *out)
{
    bool has_voter = false;

    ask_voters(meta, out);
    for (uint32_t i = 0; i < out->member_count; i++)
        has_voter |= out->members[i].is_alive;
    if (!has_voter) {
        out->refusal = tls_context_refusal(meta->tls);
        return;
    }
    meta->barrier = 0;
    if (admin_meta_view_any(meta, after_ms(meta, NODE_MS)) != STATUS_OK) {
        if (has_barrier)
            out->refusal = "a leader responds, but tidectl cannot read its metadata. Check whether "
                           "the leader runs a newer version than tidectl.";
        return;
    }
    struct health_node *nodes =
        (struct health_node *)array_for(meta, META_TABLE_NODE, sizeof(*nodes));
    copy_rows(meta, nodes, out);
    ask_nodes(meta, nodes, NULL, out);
    health_ceilings_gather(meta, NODE_MS, out);
}

void health_gather(struct admin_meta *meta, struct health_facts *out)
{
    struct admin_answer barrier;

    *out = (struct health_facts){ .is_dev = is_dev(meta), .refusal = "" };
    admin_meta_call(meta, META_BARRIER, BYTES_NONE, after_ms(meta, HEALTH_LEADER_MS), &barrier);
    out->has_leader = barrier.status == STATUS_OK &&
                      admin_meta_view(meta, admin_deadline_ns(meta->admin)) == STATUS_OK;
    if (!out->has_leader) {
        gather_without_leader(meta, barrier.status == STATUS_OK, out);
        return;
    }
    const struct rollout_facts rollout = { .rows = meta->view.rows, .row_count = meta->view.count };
    struct health_node *nodes =
        (struct health_node *)array_for(meta, META_TABLE_NODE, sizeof(*nodes));
    struct health_shard *shards =
        (struct health_shard *)array_for(meta, META_TABLE_SHARD, sizeof(*shards));

    struct rollout plan;
    rollout_plan(&rollout, &plan);
    out->has_mixed_versions = plan.is_mixed;
    out->newest_format = plan.newest_format;
    copy_rows(meta, nodes, out);
    copy_shards(meta, shards, out);
    ask_voters(meta, out);
    ask_authority(meta, out);
    ask_nodes(meta, nodes, shards, out);
    ask_about_bucket(meta, nodes, out);
    ask_for_losses(meta, shards, out);
    health_mirrors_gather(meta, NODE_MS, out);
    health_losses_gather(meta, NODE_MS, out);
    health_ceilings_gather(meta, NODE_MS, out);
}
