/* See console_judge.h. */
#include "meta/console/console_judge.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/text.h"
#include "meta/console/finding_json.h"
#include "meta/lease.h"
#include "meta/mirrors.h"
#include "meta/state/store/store_instance.h"

#define TEXT(slice)   (int)(slice).size_bytes, (const char *)(slice).base
#define SEGMENTS_MAX  20000u /* that one request reads, on the loop that Raft needs */
#define CLOSED_MAX    64u    /* shards whose last segment one request reads */
#define MIRRORS_MAX   256u   /* instances whose mirrors one request reads */
#define PROBLEM_BYTES (2 * HEALTH_TEXT_BYTES)

struct judge {
    const struct console_facts *facts;
    struct instance_id user;
    struct health_node *nodes; /* in the arena */
    struct health_facts known; /* what the rules read: the nodes and the cluster's row */
    struct health_census census;
    uint32_t segment_count, closed_count;
    bool may_lack_segments;
    uint64_t told_instance; /* one finding for the shards of an instance is enough */
    struct json_value *findings[HEALTH_SEVERITY_COUNT][CONSOLE_FINDINGS_MAX];
    uint32_t counts[HEALTH_SEVERITY_COUNT]; /* also those that found no place */
};

/* ---- findings -------------------------------------------------------------------------------- */

#define ABOUT(KIND) (&(const struct health_about){ .kind = HEALTH_ABOUT_##KIND })

static void PRINTF_LIKE(5, 6) add(struct judge *judge, enum health_kind kind,
    const struct health_about *about, struct bytes subject, const char *format, ...)
{
    enum health_severity severity = health_rules[kind].severity;
    uint32_t index = judge->counts[severity]++;
    char problem[PROBLEM_BYTES];
    va_list values;

    if (index >= CONSOLE_FINDINGS_MAX)
        return;
    va_start(values, format);
    (void)vsnprintf(problem, sizeof(problem), format, values);
    va_end(values);
    judge->findings[severity][index] = finding_json(kind, subject, about, problem);
}

/* The most severe findings come first. */
static struct json_value *findings_json(const struct judge *judge)
{
    struct json_value *object = json_make_object(), *findings = json_make_array();
    uint64_t omitted_count = 0;

    for (unsigned severity = HEALTH_SEVERITY_COUNT; severity-- > 0;) {
        uint64_t kept_count = u64_min(judge->counts[severity], CONSOLE_FINDINGS_MAX);

        for (uint32_t i = 0; i < kept_count; i++)
            json_append(findings, judge->findings[severity][i]);
        omitted_count += judge->counts[severity] - kept_count;
    }
    json_put_text(object, "status",
        judge->counts[HEALTH_CRITICAL] > 0  ? "critical"
        : judge->counts[HEALTH_WARNING] > 0 ? "warning"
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

    if (node->state == META_NODE_REMOVED) {
        judge->known.removed_storage_count += node->role == META_ROLE_STORAGE;
        return true;
    }
    const struct health_node *report = NULL;
    for (uint32_t i = 0; i < facts->report_count && report == NULL; i++)
        report = uuid_equal(facts->reports[i].row.uuid, node->uuid) ? &facts->reports[i] : NULL;
    struct health_node *judged = &judge->nodes[judge->known.node_count++];
    *judged = report != NULL ? *report : (struct health_node){ .is_skipped = true };
    judged->is_silent = report != NULL && !report->has_answered;
    /* The row's texts end with this visit. The shared rules read only the name. */
    judged->row = *node;
    judged->row.name = arena_copy(facts->arena, node->name);
    judge->may_lack_segments |= judged->detects[HEALTH_SHORT];
    return judge->known.node_count < LEASE_NODES_MAX;
}

static void judge_node(struct judge *judge, const struct health_node *node)
{
    const struct {
        enum health_kind kind;
        const char *prefix, *problem; /* before and after the node's name */
    } texts[] = {
        { HEALTH_VOTER_LOST, "Metadata node ", "is lost" },
        { HEALTH_STORAGE_LOST, "Storage node ", "is lost" },
        { HEALTH_COMPUTE_LOST, "Compute node ", "is lost" },
        { HEALTH_UNCHECKED, "",
            node->is_silent ? "was not checked: it does not answer this metadata node"
                            : "was not checked: it has just started, or runs an earlier version" },
        { HEALTH_STALE, "", "lacks metadata that other nodes have seen, so commands are refused" },
        { HEALTH_UNVERIFIED, "", "waits for other nodes to confirm its metadata" },
        { HEALTH_STATE_DIFFERS, "", "has a different state than another metadata node" },
        { HEALTH_TIME_WAITS, "", "reports that most nodes' clocks are far from cluster time" },
        { HEALTH_META_FULL, "", "has less than 64 MiB of free disk space" },
        { HEALTH_EXPIRED, "", "has an expired certificate, so new connections fail" },
        { HEALTH_BLOCKS_LOST, "", "has corrupt blocks with no intact replica" },
        { HEALTH_SHARD_STALLED, "", "has a shard that takes no writes, so its sends wait or fail" },
        { HEALTH_SHARD_CLOSED, "", "has a shard that does not serve or has lost blocks" },
        { HEALTH_EXPIRING, "",
            "has unread messages that will expire. `tidectl cluster health` names their groups" },
        { HEALTH_LOSING, "",
            "has messages that expired unread. `tidectl cluster health` names their groups" },
        { HEALTH_PARKED, "", "has parked transactions, which wait for a commit or a rollback" },
        { HEALTH_TOO_FEW_NODES, "",
            "reports that compute nodes are missing. `tidectl cluster health` says why" },
        { HEALTH_STORAGE_AT_LIMIT, "", "needs more storage nodes than max-storage allows" },
        { HEALTH_STORAGE_LATE, "", "has requested storage nodes that have not joined in time" },
        { HEALTH_STORAGE_WAITS, "", "requests no storage node while one is down or draining" },
        { HEALTH_SHARD_OVERLOADED, "",
            "reports a load that scaling cannot relieve. `tidectl cluster health` names its "
            "topic" },
        /* A disk that is only nearly full is shown in the list of nodes instead. */
        { HEALTH_STORAGE_FULL, "", node->is_full ? "has a full disk" : NULL },
        { HEALTH_BUCKET_FAILING, "",
            "cannot use the bucket, so readers of cold messages may wait" },
        { HEALTH_BUCKET_URGENT, "", "will have a full disk within an hour without the bucket" },
        { HEALTH_BUCKET_DAMAGED, "", "has segments with missing or damaged objects in the bucket" },
        { HEALTH_DISK_FAILED, "", "has a failed disk" },
        { HEALTH_META_HUNG, "", "has a disk that hangs" },
        { HEALTH_DISK_HUNG, "", "has a disk that hangs" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(texts); i++) {
        if (texts[i].problem != NULL && health_node_has(&judge->known, node, texts[i].kind))
            add(judge, texts[i].kind, ABOUT(NODE), node->row.name, "%s%.*s %s.", texts[i].prefix,
                TEXT(node->row.name), texts[i].problem);
    }
}

/* Rows do not say which metadata nodes vote. While one without a vote exists, this rule may miss a
 * lost voter, but it never invents one. */
static void judge_voters(struct judge *judge)
{
    uint32_t voter_count = 0, there_count = 0;
    struct health_about about = { .kind = HEALTH_ABOUT_METADATA, .named_kind = HEALTH_ABOUT_NODE };

    for (uint32_t i = 0; i < judge->known.node_count; i++) {
        const struct health_node *node = &judge->nodes[i];

        voter_count = u32_max(voter_count, node->voter_count);
        there_count += node->row.role == META_ROLE_META && node->row.state != META_NODE_LOST;
        if (node->row.role == META_ROLE_META && node->row.state == META_NODE_LOST)
            health_list_add(about.named, sizeof(about.named), node->row.name);
    }
    if (health_lacks_tolerance(there_count, voter_count))
        add(judge, HEALTH_NO_TOLERANCE, &about, BYTES_NONE,
            "%u of %u voters are left. One more loss stops the metadata service.", there_count,
            voter_count);
}

static MUST_USE enum status judge_nodes(struct judge *judge)
{
    struct meta_row row;

    TRY(store_get(judge->facts->store, judge->facts->arena, META_TABLE_CLUSTER, 1, 0, &row));
    judge->known.cluster = row.cluster;
    if (judge->facts->has_leader)
        judge_voters(judge);
    for (uint32_t i = 0; i < judge->known.node_count; i++)
        judge_node(judge, &judge->nodes[i]);
    return STATUS_OK;
}

/* ---- instances, shards and segments ---------------------------------------------------------- */

/* A mark has no name in it, so a user learns nothing about another instance. */
static void judge_ceilings(struct judge *judge, const struct meta_instance *instance)
{
    bool is_told[2] = { false, false };

    for (uint32_t i = 0; i < judge->known.node_count; i++) {
        for (uint32_t k = 0; k < judge->nodes[i].mark_count; k++) {
            const struct ceiling_mark *mark = &judge->nodes[i].marks[k];
            const struct ceiling_words *words = ceiling_words(mark->ceiling);

            if (mark->instance.value != instance->id.value || is_told[mark->is_starving])
                continue;
            is_told[mark->is_starving] = true;
            add(judge, mark->is_starving ? HEALTH_STARVED : HEALTH_REFUSED, ABOUT(INSTANCE),
                instance->name, "%s of instance %.*s %s, because %s. %s",
                mark->is_starving ? "A group" : "Requests", TEXT(instance->name),
                mark->is_starving ? "gets no new messages" : "are refused or held back",
                words->cause, words->remedy);
        }
    }
}

static bool instance_visit(void *context, const struct meta_row *row)
{
    struct judge *judge = (struct judge *)context;
    const struct meta_instance *instance = &row->instance;

    if (health_lacks_quorum(&judge->census, instance))
        add(judge, HEALTH_NO_QUORUM, ABOUT(INSTANCE), instance->name,
            "Sends fail for instance %.*s: too few storage nodes take its messages.",
            TEXT(instance->name));
    if (instance->is_full)
        add(judge, HEALTH_INSTANCE_FULL, ABOUT(INSTANCE), instance->name,
            "Sends fail for instance %.*s: it stores more than its limit.%s", TEXT(instance->name),
            instance->is_reserve_used ? " Retries and dead letters fail too." : "");
    judge_ceilings(judge, instance);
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

static void name_shard(struct health_about *about, struct bytes instance, uint32_t number)
{
    about->named_kind = HEALTH_ABOUT_SHARD;
    (void)text_format(about->named, sizeof(about->named), "%.*s-s%u", TEXT(instance), number);
}

static bool shard_visit(void *context, const struct meta_row *row)
{
    struct judge *judge = (struct judge *)context;
    const struct meta_shard *shard = &row->shard;
    struct meta_row instance;

    if (shard->is_asleep || shard->instance.value == judge->told_instance)
        return true;
    const struct health_node *node = health_node_of(&judge->known, shard->desired);
    bool has_owner = health_is_there(node);
    /* An operator has heard of these from the nodes' reports. */
    bool is_user = judge->user.value != 0;
    bool is_shut =
        has_owner && is_user && node->detects[HEALTH_SHARD_CLOSED] && is_closed(judge, shard);
    bool may_stall = has_owner && is_user && node->detects[HEALTH_SHARD_STALLED];
    if (has_owner && !is_shut && !may_stall)
        return true;
    judge->told_instance = shard->instance.value;
    enum status status = store_get(judge->facts->store, judge->facts->arena, META_TABLE_INSTANCE,
        shard->instance.value, 0, &instance);
    if (status != STATUS_OK) /* NOT_FOUND: it is being deleted */
        return status == STATUS_NOT_FOUND;
    struct bytes name = instance.instance.name;
    struct health_about about = { .kind = HEALTH_ABOUT_INSTANCE };
    name_shard(&about, name, shard->number);
    if (!has_owner || is_shut)
        add(judge, has_owner ? HEALTH_SHARD_CLOSED : HEALTH_NO_OWNER, &about, name,
            "Shard %.*s-s%u is not served, so its clients wait.", TEXT(name), shard->number);
    else
        add(judge, HEALTH_SHARD_STALLED, ABOUT(INSTANCE), name,
            "A compute node of instance %.*s has a shard that takes no writes. Sends may fail.",
            TEXT(name));
    return judge->counts[HEALTH_CRITICAL] < CONSOLE_FINDINGS_MAX;
}

static bool segment_visit(void *context, const struct meta_row *row)
{
    struct judge *judge = (struct judge *)context;
    const struct console_facts *facts = judge->facts;
    struct meta_row shard, instance;

    if (!health_is_unreadable(&judge->known, &row->segment))
        return ++judge->segment_count < SEGMENTS_MAX;
    struct health_about about = { .kind = HEALTH_ABOUT_CLUSTER };
    if (store_get(facts->store, facts->arena, META_TABLE_SHARD, row->segment.id.shard.value, 0,
            &shard) == STATUS_OK &&
        store_get(facts->store, facts->arena, META_TABLE_INSTANCE, shard.shard.instance.value, 0,
            &instance) == STATUS_OK)
        name_shard(&about, instance.instance.name, shard.shard.number);
    add(judge, HEALTH_UNREADABLE, &about, BYTES_NONE,
        "Some messages cannot be read, because all their storage nodes are down or removed.");
    return false;
}

static void mirror_visit(const struct health_finding *finding, void *context)
{
    add((struct judge *)context, finding->kind, &finding->about, bytes_from_text(finding->subject),
        "%s %s", finding->problem, finding->advice);
}

/* Only operators get these findings, because they name topics and users that a key may not see. */
static MUST_USE enum status judge_mirrors(struct judge *judge)
{
    struct store *store = judge->facts->store;
    uint64_t now_ms = u64_max(judge->facts->wall_ms, store_time_ms(store));
    struct mirror_states states = { .count = 0 };
    enum status status = STATUS_OK;
    struct meta_row row;
    struct arena arena;

    arena_init(&arena, judge->facts->arena->mem, MIRRORS_ARENA_BYTES);
    for (uint32_t i = 0; i < MIRRORS_MAX && status == STATUS_OK; i++) {
        arena_reset(&arena);
        status = mirrors_read(
            store, &arena, (struct instance_id){ states.instance.value + 1 }, now_ms, &states);
        if (status != STATUS_OK || states.instance.value == 0)
            break;
        status = store_get(store, &arena, META_TABLE_INSTANCE, states.instance.value, 0, &row);
        if (status == STATUS_OK)
            health_mirror_states_judge(row.instance.name, &states, mirror_visit, judge);
    }
    arena_deinit(&arena);
    return status;
}

/* Without a leader the rows may be stale, so only the nodes' own reports count. */
static MUST_USE enum status judge_all(struct judge *judge)
{
    struct store *store = judge->facts->store;

    TRY(store_all(store, META_TABLE_NODE, node_visit, judge));
    if (!judge->facts->has_leader) {
        add(judge, HEALTH_NO_LEADER, ABOUT(METADATA), BYTES_NONE,
            "No metadata node leads. Running shards keep serving, but commands and failovers "
            "wait.");
        return judge->user.value == 0 ? judge_nodes(judge) : STATUS_OK;
    }
    judge->census = health_census_of(&judge->known);
    TRY(store_instance_all(store, META_TABLE_INSTANCE, judge->user, instance_visit, judge));
    if (judge->census.compute_count == 0)
        add(judge, HEALTH_NO_COMPUTE, ABOUT(CLUSTER), BYTES_NONE,
            "No compute node serves, so clients cannot connect.");
    else
        TRY(store_instance_all(store, META_TABLE_SHARD, judge->user, shard_visit, judge));
    if (judge->user.value != 0)
        return STATUS_OK;
    if (judge->census.there_count < judge->census.known_count && judge->may_lack_segments)
        TRY(store_all(store, META_TABLE_SEGMENT, segment_visit, judge));
    TRY(judge_nodes(judge));
    return judge_mirrors(judge);
}

enum status console_judge(
    const struct console_facts *facts, struct instance_id user, struct json_value **out)
{
    struct health_node *nodes =
        (struct health_node *)arena_space(facts->arena, LEASE_NODES_MAX * sizeof(*nodes));
    struct judge judge = { .facts = facts,
        .user = user,
        .nodes = nodes,
        .known = { .has_leader = facts->has_leader, .nodes = nodes } };

    if (nodes == NULL)
        return STATUS_NO_MEMORY;
    enum status status = judge_all(&judge);
    struct json_value *object = findings_json(&judge);
    if (status == STATUS_OK)
        *out = object;
    else
        json_release(object);
    return status;
}
