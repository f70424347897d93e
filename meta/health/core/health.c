/* See health.h. Here are the findings for any node, for compute and shards, time and versions. */
#include "meta/health/core/health_private.h"
#include "net/proto/space.h"

#define EXPIRES_SECONDS (7u * 86400u) /* as the nodes' own warning */
#define CLOCK_APART_MS  5000u

/* ---- any node -------------------------------------------------------------------------------- */

/* The cluster renews what it issues when a third of its life is left. */
static uint64_t seconds_wanted(const struct health_facts *facts, unsigned certificate)
{
    if (certificate == HEALTH_OF_CA || facts->certificate_life_ms == 0)
        return EXPIRES_SECONDS;
    return u64_min(EXPIRES_SECONDS, u64_max(facts->certificate_life_ms / 4000, 1));
}

static void judge_certificates(struct health_judge *judge, const struct health_node *node)
{
    static const char *const files[] = { "node.pem", "public.pem", "ca.pem" };

    for (unsigned i = 0; i < HEALTH_CERTIFICATES; i++) {
        uint64_t seconds = node->seconds_left[i];

        if (!node->has_certificate[i] || seconds >= seconds_wanted(judge->facts, i))
            continue;
        if (health_is_expired(node, i))
            FIND(judge, HEALTH_EXPIRED, node->row.name,
                "The certificate %s of this node has expired, so new connections fail.", files[i]);
        else
            FIND(judge, HEALTH_EXPIRES, node->row.name,
                "The certificate %s of this node expires in %llu h %llu min.", files[i],
                (unsigned long long)(seconds / 3600), (unsigned long long)(seconds % 3600 / 60));
        ADVISE(judge, "%s",
            i == HEALTH_OF_CA
                ? "Install a new CA next to the old one on every node. Then renew all certificates."
                : "If the cluster issued the certificate, the node's log says why the renewal "
                  "fails. If you issued it yourself, install a new one.");
        health_say_log(judge, &node->row);
    }
}

/* A node does small writes on its event loop (ADR 0014). If one of those hangs, the node cannot
 * report that, and from outside it looks like a paused process. */
void health_say_blocked(struct health_judge *judge, const struct health_node *node)
{
    if (node == NULL || !node->is_blocked)
        return;
    SAY(judge->finding->problem,
        "This node accepts connections at %.*s, but does not respond to requests. Its disk hangs, "
        "or its process is paused.",
        TEXT(node->row.rpc));
    ADVISE(judge, "Check the state of the process: D means that it waits for the disk, and T means "
                  "that it is paused. The node continues automatically when the disk responds or "
                  "the process is resumed.");
    COMMAND(judge, "ps -C tidemq-%s -o pid,stat,wchan,args",
        node->row.role == META_ROLE_META ? "meta" : "storage");
    health_say_host(judge, &node->row);
}

static void judge_hung(
    struct health_judge *judge, const struct health_node *node, enum health_kind kind)
{
    if (!health_node_has(judge->facts, node, kind))
        return;
    FIND(judge, kind, node->row.name,
        "The disk of %.*s hangs: a write has been pending for seconds, so the node does not count "
        "toward any quorum.",
        TEXT(node->row.name));
    ADVISE(judge, "Look for a frozen file system, a failing device or an unreachable network disk. "
                  "The node continues automatically when the disk responds.");
    COMMAND(judge, "dmesg --ctime | tail -n 50");
    health_say_host(judge, &node->row);
}

static void judge_node(struct health_judge *judge, const struct health_node *node)
{
    const struct meta_node *row = &node->row;

    if (row->state == META_NODE_JOINING && row->role != META_ROLE_META) {
        FIND(judge, HEALTH_JOIN_UNFINISHED, row->name,
            "This node has registered, but does not serve yet.");
        ADVISE(judge, "The node's log says what it is waiting for.");
        health_say_log(judge, row);
    } else if (health_node_has(judge->facts, node, HEALTH_UNCHECKED)) {
        FIND(judge, HEALTH_UNCHECKED, row->name,
            "This host gets no response from the node at %.*s. The node's disk, clock, "
            "certificates and shards were not checked.",
            TEXT(row->rpc));
        ADVISE(judge, "Run the check on a host that can reach the internal ports of the nodes.");
        COMMAND(judge, "tidectl cluster health");
    }
    if (health_node_has(judge->facts, node, HEALTH_META_FULL)) {
        FIND(judge, HEALTH_META_FULL, row->name,
            "This metadata node has less than 64 MiB of free disk space. If it is the leader, it "
            "hands over to a voter that can write. If no voter can take over, the leader creates "
            "nothing new, and below 16 MiB it accepts no commands.");
        ADVISE(judge,
            "Free space on the disk that holds the node's data directory. No restart is needed.");
        COMMAND(judge, "df -h");
        health_say_host(judge, row);
    }
    if (node->lacks_key) {
        FIND(judge, HEALTH_KEY_MISSING, row->name,
            "This metadata node does not have the key that encrypts the cluster's secrets.");
        ADVISE(judge, "The node normally fetches the key from a voter that has it. The node's log "
                      "says why that fails.");
        health_say_log(judge, row);
    }
    judge_certificates(judge, node);
}

/* ---- compute nodes and shards ---------------------------------------------------------------- */

static void judge_compute(struct health_judge *judge)
{
    const struct health_facts *facts = judge->facts;
    const struct health_node *lost = NULL;

    for (const struct health_node *node = facts->nodes; node < facts->nodes + facts->node_count;
        node++) {
        if (!health_node_has(facts, node, HEALTH_COMPUTE_LOST))
            continue;
        lost = node;
        FIND(judge, HEALTH_COMPUTE_LOST, node->row.name,
            "The metadata leader gets no heartbeat from this compute node (%.*s).",
            TEXT(node->row.rpc));
        ADVISE(judge,
            "Start the node. If it is permanently lost, run `tidectl compute remove %.*s`.",
            TEXT(node->row.name));
        health_say_start(judge, "start", &node->row);
    }
    if (facts->is_provisioner_late) {
        FIND(judge, HEALTH_PROVISIONER, BYTES_NONE,
            "The number of compute nodes should be %u, but is %u. The missing nodes have not "
            "started in time.",
            meta_cluster_nodes_wanted(&facts->cluster), judge->census.compute_count);
        ADVISE(judge,
            "The provisioner `%s` has not started the nodes. Read its log and the logs of the new "
            "nodes.",
            pool_provisioner_name((enum pool_provisioner)facts->cluster.provisioner));
        COMMAND(judge, "tidectl compute list");
    }
    for (uint32_t i = 0; i < facts->shortages.count && judge->census.compute_count > 0; i++)
        health_judge_shortage(judge, &facts->shortages.all[i]);
    if (judge->census.compute_count > 0)
        return;
    FIND(judge, HEALTH_NO_COMPUTE, BYTES_NONE,
        "No compute node is serving, so clients cannot connect.");
    ADVISE(judge, "Start a compute node, or add a new one.");
    if (lost != NULL)
        health_say_start(judge, "start", &lost->row);
    else
        health_say_add(judge, META_ROLE_COMPUTE);
}

static void judge_shard(struct health_judge *judge, const struct health_shard *shard)
{
    const struct health_node *desired = health_node_of(judge->facts, shard->row.desired);
    const struct health_node *awaited = health_node_of(judge->facts, shard->awaited);
    const struct health_node *owner = health_node_of(judge->facts, shard->row.owner.node);
    /* The assigned node reports nothing while it has not heard of the shard. */
    bool is_orphan = owner != NULL && !health_is_there(owner);
    char text[NAME_BYTES_MAX + 16];

    SAY(text, "%.*s-s%u", TEXT(shard->instance->name), shard->row.number);
    struct bytes name = bytes_from_text(text);
    if (!health_is_there(desired)) {
        FIND(judge, HEALTH_NO_OWNER, name,
            "No running compute node is assigned to this shard, so its requests wait or fail.");
        ADVISE(judge,
            "Fix the other findings first. Then check whether the compute nodes are down, "
            "draining or cut off from the network. Start a compute node, or add a new one.");
        COMMAND(judge, "tidectl compute list");
    } else if (shard->state == SHARD_REPORT_WAITS && awaited != NULL) {
        FIND(judge, HEALTH_SHARD_WAITS, name,
            "This shard waits for %.*s, which may have the only copy of some blocks.",
            TEXT(awaited->row.name));
        ADVISE(judge,
            "Start that node, and no data is lost. If its disk is permanently lost, run `tidectl "
            "shard accept-loss %s --dry-run`.",
            text);
        health_say_start(judge, "start", &awaited->row);
    } else if (shard->state == SHARD_REPORT_LOST || shard->state == SHARD_REPORT_DIFFERS) {
        bool is_lost = shard->state == SHARD_REPORT_LOST;

        FIND(judge, is_lost ? HEALTH_SHARD_LOSS : HEALTH_SHARD_DIFFERS, name, "%s",
            is_lost ? "Some blocks of this shard are on no replica, or the shard cannot prove that "
                      "it has all its blocks."
                    : "The replicas of this shard hold different blocks at the same position. The "
                      "shard is closed.");
        ADVISE(judge, "%s",
            is_lost ? "This command shows what is lost. Without --dry-run, it accepts the loss "
                      "permanently, and the shard continues without those blocks."
                    : "Keep all data directories. Stop the storage node whose data is wrong, and "
                      "remove it. This command shows what each replica has:");
        COMMAND(judge, "tidectl shard accept-loss %s --dry-run", text);
    } else if (shard->state == 0 ? is_orphan : shard->state != SHARD_REPORT_SERVES) {
        FIND(judge, HEALTH_SHARD_CLOSED, name,
            "%.*s has not opened this shard, so its requests wait or fail.",
            TEXT(desired->row.name));
        ADVISE(judge, "Fix the storage findings first. Then read the log of that compute node.");
        health_say_log(judge, &desired->row);
    } else if (shard->is_stalled) {
        FIND(judge, HEALTH_SHARD_STALLED, name,
            "This shard is open on %.*s but cannot write, so its sends wait or fail.",
            TEXT(desired->row.name));
        ADVISE(judge, "Too few of the shard's replicas respond or have space. Repair the network "
                      "links and disks that the other findings name.");
        health_say_log(judge, &desired->row);
    }
}

/* The tool could not ask this owner about its shards, but the leader has heard from it. */
static void judge_silent_owner(struct health_judge *judge, const struct health_node *node)
{
    if (!node->is_stalled || !node->is_silent)
        return;
    FIND(judge, HEALTH_SHARD_STALLED, node->row.name,
        "A shard on this compute node cannot write, so its sends wait or fail.");
    judge->finding->about.kind = HEALTH_ABOUT_NODE;
    ADVISE(judge, "The node's log names the storage nodes that do not respond.");
    health_say_log(judge, &node->row);
}

/* Its owner need not know of them, and it need not have one. */
static void judge_lost_blocks(struct health_judge *judge, const struct health_shard *shard)
{
    char text[NAME_BYTES_MAX + 16];

    if (!shard->has_lost_blocks || shard->state == SHARD_REPORT_LOST)
        return;
    SAY(text, "%.*s-s%u", TEXT(shard->instance->name), shard->row.number);
    FIND(judge, HEALTH_SHARD_BLOCKS, bytes_from_text(text),
        "Some blocks of this shard are on no replica. Their segments cannot be copied, so a drain "
        "or a repair of those segments cannot finish.");
    ADVISE(judge, "This command shows what is lost. Without --dry-run, it accepts the loss "
                  "permanently, and copying continues.");
    COMMAND(judge, "tidectl shard accept-loss %s --dry-run", text);
}

static void judge_instance(struct health_judge *judge, const struct meta_instance *instance)
{
    char purged[SPACE_PURGED_TEXT_BYTES] = "";

    if (!instance->is_full)
        return;
    if (judge->facts->cluster.format >= FORMAT_TENANTS)
        space_purged_text(
            instance->purged_bytes, instance->max_storage_bytes, instance->retention_ms, purged);
    FIND(judge, HEALTH_INSTANCE_FULL, instance->name,
        "This instance has reached its storage limit, so its sends are refused%s%s.%s",
        purged[0] != 0 ? "; " : "", purged,
        instance->is_reserve_used ? " Its reserve for retries and dead letters is used up too, so "
                                    "failed messages hold up its consumers."
                                  : "");
    ADVISE(judge,
        "Raise --max-storage, or shorten --retention. A shorter retention deletes older "
        "messages.%s",
        instance->purged_bytes == 0 ? ""
                                    : " To free the purged bytes, also purge the older messages of "
                                      "the instance's other topics.");
    if (instance->max_storage_bytes == 0)
        COMMAND(judge, "tidectl instance show %.*s", TEXT(instance->name));
    else
        COMMAND(judge, "tidectl instance update %.*s --max-storage %lluMiB", TEXT(instance->name),
            (unsigned long long)(instance->max_storage_bytes >> 19));
}

/* No node knows whether the tool is still at work, nor from which directory. */
static void judge_restore(struct health_judge *judge)
{
    if (!judge->facts->is_restoring)
        return;
    FIND(judge, HEALTH_RESTORE, BYTES_NONE,
        "A restore is still running or was interrupted. Instances or users may be missing, and no "
        "instance can be created or deleted.");
    ADVISE(judge, "If the restore was interrupted, run it again with the same flags to resume it. "
                  "To cancel it, run `tidectl cluster restore --abort`.");
    COMMAND(judge, "tidectl cluster restore DIR_OR_URL");
}

/* ---- time and versions ----------------------------------------------------------------------- */

static uint64_t distance(int64_t a, int64_t b)
{
    return a < b ? (uint64_t)b - (uint64_t)a : (uint64_t)a - (uint64_t)b;
}

/* The node whose clock is the median; of two in the middle the earlier. NULL: none has answered. */
static const struct health_node *median_of(const struct health_facts *facts)
{
    const struct health_node *end = facts->nodes + facts->node_count;

    for (const struct health_node *node = facts->nodes; node < end; node++) {
        uint32_t count = 0, below_count = 0, above_count = 0;

        for (const struct health_node *other = facts->nodes; other < end; other++) {
            count += other->has_clock;
            below_count += other->has_clock && other->clock_ahead_ms < node->clock_ahead_ms;
            above_count += other->has_clock && other->clock_ahead_ms > node->clock_ahead_ms;
        }
        if (node->has_clock && below_count <= (count - 1) / 2 && above_count <= count / 2)
            return node;
    }
    return NULL;
}

static void judge_clocks(struct health_judge *judge)
{
    const struct health_facts *facts = judge->facts;
    const struct health_node *median = median_of(facts);

    if (health_time_waits(distance(facts->time_apart_ms, 0))) {
        FIND(judge, HEALTH_TIME_WAITS, BYTES_NONE,
            "The clocks of most nodes are %llu s %s cluster time. Cluster time does not follow "
            "such a large jump automatically.",
            (unsigned long long)(distance(facts->time_apart_ms, 0) / 1000),
            facts->time_apart_ms < 0 ? "behind" : "ahead of");
        ADVISE(judge, "If the clocks are wrong, correct them. Run this command only if the clocks "
                      "are right:");
        COMMAND(judge, "tidectl cluster time accept");
    }
    for (uint32_t i = 0; median != NULL && i < facts->node_count; i++) {
        const struct health_node *node = &facts->nodes[i];
        uint64_t apart_ms = distance(node->clock_ahead_ms, median->clock_ahead_ms);

        if (node->has_clock
                ? apart_ms <= CLOCK_APART_MS + node->clock_error_ms + median->clock_error_ms
                : !node->is_refusing)
            continue;
        if (node->has_clock)
            FIND(judge, HEALTH_CLOCK_APART, node->row.name,
                "The clock of this node is %llu s %s the clocks of the other nodes.",
                (unsigned long long)(apart_ms / 1000),
                node->clock_ahead_ms < median->clock_ahead_ms ? "behind" : "ahead of");
        else
            FIND(judge, HEALTH_CLOCK_APART, node->row.name,
                "The clock of this node is far ahead. The node treats valid certificates as "
                "expired, and so refuses new connections.");
        ADVISE(judge, "Synchronize the clock of the node's host with a time server.");
        COMMAND(judge, "timedatectl set-ntp true");
        health_say_host(judge, &node->row);
    }
}

static void judge_versions(struct health_judge *judge)
{
    const struct health_facts *facts = judge->facts;

    if (facts->has_mixed_versions) {
        FIND(judge, HEALTH_MIXED, BYTES_NONE, "The nodes run different versions.");
        ADVISE(judge,
            "Finish the upgrade, or roll it back. This command names the next node to restart:");
        COMMAND(judge, "tidectl cluster upgrade status");
    } else if (facts->cluster.format < facts->newest_format) {
        FIND(judge, HEALTH_NOT_FINALIZED, BYTES_NONE,
            "The upgrade is not finalized: the nodes support format %u, but the cluster still uses "
            "format %u. Features that need the new format are refused.",
            facts->newest_format, facts->cluster.format);
        ADVISE(judge, "Finalize the upgrade when the new version works well. You cannot roll back "
                      "afterwards.");
        COMMAND(judge, "tidectl cluster upgrade finalize");
    }
}

/* Within a severity, a cause stands before what follows from it. */
void health_judge(const struct health_facts *facts, struct health_report *out)
{
    struct health_judge judge = {
        .facts = facts, .report = out, .census = health_census_of(facts)
    };

    out->count = out->omitted_count = 0;
    health_judge_voters(&judge);
    health_judge_links(&judge);
    for (uint32_t i = 0; i < facts->node_count; i++) {
        judge_hung(&judge, &facts->nodes[i], HEALTH_META_HUNG);
        judge_hung(&judge, &facts->nodes[i], HEALTH_DISK_HUNG);
    }
    for (uint32_t i = 0; i < facts->ceiling_count; i++)
        health_judge_ceiling(&judge, &facts->ceilings[i]);
    if (!facts->has_leader) { /* the rows may be stale, so only what the nodes say counts */
        judge_clocks(&judge);
        return;
    }
    health_judge_bucket(&judge);
    health_judge_storage(&judge);
    judge_compute(&judge);
    for (uint32_t i = 0; i < facts->node_count; i++) {
        judge_node(&judge, &facts->nodes[i]);
        judge_silent_owner(&judge, &facts->nodes[i]);
        health_judge_one_way(&judge, &facts->nodes[i]);
    }
    judge_clocks(&judge);
    for (uint32_t i = 0; i < facts->instance_count; i++)
        judge_instance(&judge, &facts->instances[i]);
    for (uint32_t i = 0; i < facts->shard_count; i++)
        judge_lost_blocks(&judge, &facts->shards[i]);
    for (uint32_t i = 0; i < facts->shard_count && judge.census.compute_count > 0; i++) {
        if (!facts->shards[i].row.is_asleep)
            judge_shard(&judge, &facts->shards[i]);
    }
    health_judge_storage_scaling(&judge);
    for (uint32_t i = 0; i < facts->alarm_count; i++)
        health_judge_forecast(&judge, &facts->alarms[i]);
    for (uint32_t i = 0; i < facts->held_count; i++)
        health_judge_growth(&judge, &facts->held[i]);
    judge_restore(&judge);
    judge_versions(&judge);
    health_judge_zones(&judge);
    health_judge_spares(&judge);
    health_judge_groups(&judge);
    for (uint32_t i = 0; i < facts->mirror_count; i++)
        health_judge_mirror(&judge, &facts->mirrors[i]);
}
