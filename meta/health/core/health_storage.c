/* The judge's rules for storage nodes, for the copies of segments, and for zones. */
#include <stdlib.h>

#include "meta/health/core/health_private.h"
#include "net/proto/copies.h"

#define SCRUB_OVERDUE_SECONDS 86400u

static bool is_storage(const struct health_node *node)
{
    return node->row.role == META_ROLE_STORAGE;
}

/* ---- nodes ----------------------------------------------------------------------------------- */

static void judge_node(struct health_judge *judge, const struct health_node *node)
{
    const struct meta_node *row = &node->row;

    if (health_node_has(judge->facts, node, HEALTH_STORAGE_LOST)) {
        FIND(judge, HEALTH_STORAGE_LOST, row->name,
            "The metadata leader gets no heartbeat from this storage node (%.*s).", TEXT(row->rpc));
        ADVISE(judge,
            "Start the node. If its disk is lost, add a new node and run `tidectl storage replace "
            "%.*s NEW`.",
            TEXT(row->name));
        health_say_start(judge, "start", row);
        health_say_blocked(judge, node);
        health_say_replacement(judge, node);
    } else if (health_node_has(judge->facts, node, HEALTH_DISK_FAILED)) {
        FIND(judge, HEALTH_DISK_FAILED, row->name,
            "A write to the disk of this storage node failed. The node accepts no more writes.");
        ADVISE(judge,
            "Repair the disk and restart the node. Or add a new node and run `tidectl storage "
            "replace %.*s NEW`.",
            TEXT(row->name));
        health_say_start(judge, "restart", row);
    } else if (health_node_has(judge->facts, node, HEALTH_STORAGE_FULL)) {
        FIND(judge, HEALTH_STORAGE_FULL, row->name, "%s",
            node->is_full ? "The disk of this storage node is full. The node accepts no new blocks."
                          : "The disk of this storage node is nearly full or slow. New segments go "
                            "to other nodes.");
        ADVISE(judge, "Free space on the disk, or add a storage node. You can also shorten the "
                      "retention of an instance, which deletes older messages: `tidectl instance "
                      "update NAME --retention 24h`.");
        health_say_add(judge, META_ROLE_STORAGE);
    }
}

static void judge_limbo(struct health_judge *judge, const struct health_node *node)
{
    if (node->limbo_segments == 0 || node->is_failed)
        return;
    FIND(judge, HEALTH_STALE_COPY, node->row.name,
        "The data directory of %.*s is an old copy, or may have lost writes. The node does not "
        "count toward the ack quorum of %llu open segments, so these segments cannot tolerate "
        "another failure.",
        TEXT(node->row.name), (unsigned long long)node->limbo_segments);
    ADVISE(judge, "Do not stop any other storage node now. If the metadata service has a leader, "
                  "the shards switch to new segments within seconds.");
    health_say_log(judge, &node->row);
}

static void judge_blocks(struct health_judge *judge, const struct health_node *node)
{
    const struct meta_node *row = &node->row;

    if (health_node_has(judge->facts, node, HEALTH_BLOCKS_LOST)) {
        FIND(judge, HEALTH_BLOCKS_LOST, row->name,
            "The last scrub of this node found corrupt blocks that no other replica has: %llu.",
            (unsigned long long)node->lost_blocks);
        ADVISE(judge,
            "The node's log names the affected shards. Run `tidectl shard accept-loss SHARD "
            "--dry-run` to see what is lost. Then accept the loss, and scrub the node again.");
        health_say_log(judge, row);
        return;
    }
    if (node->bad_segments == 0 && node->unreadable_pages == 0)
        return;
    FIND(judge, HEALTH_BAD_BLOCKS, row->name,
        "On this node, %llu segments have a corrupt block, and %llu disk pages cannot be read.",
        (unsigned long long)node->bad_segments, (unsigned long long)node->unreadable_pages);
    ADVISE(judge, "%s",
        node->unreadable_pages > 0
            ? "The disk is failing. Add a new storage node, drain this node, and then remove it."
            : "A scrub repairs the blocks from other replicas. If corrupt blocks keep appearing, "
              "replace the disk.");
    COMMAND(judge, "tidectl storage %s %.*s", node->unreadable_pages > 0 ? "drain" : "scrub",
        TEXT(row->name));
}

static void judge_scrub(struct health_judge *judge, const struct health_node *node)
{
    if (node->scrub_overdue_seconds < SCRUB_OVERDUE_SECONDS)
        return;
    FIND(judge, HEALTH_SCRUB_OVERDUE, node->row.name,
        "The scrub of this node should have finished %llu hours ago, so corruption may stay "
        "undetected.",
        (unsigned long long)(node->scrub_overdue_seconds / 3600));
    ADVISE(judge, "Start a scrub now; it runs at the repair rate. If this finding returns, raise "
                  "the node's --scrub-rate or --scrub-period, or check whether its disk is slow.");
    COMMAND(judge, "tidectl storage scrub %.*s", TEXT(node->row.name));
}

static void judge_number(struct health_judge *judge)
{
    const struct health_facts *facts = judge->facts;
    char refused[NAMES_BYTES] = "", short_of[NAMES_BYTES] = "";
    const struct health_census *census = &judge->census;
    const struct health_node *lost = NULL, *hung = NULL, *unheard = census->unheard;
    uint32_t replicas = 0;

    for (const struct health_node *node = facts->nodes; node < facts->nodes + facts->node_count;
        node++) {
        if (lost == NULL && is_storage(node) && node->row.state == META_NODE_LOST &&
            !node->has_answered && !node->is_blocked)
            lost = node;
        hung = (node->is_hung || node->is_blocked) && is_storage(node) ? node : hung;
    }
    for (uint32_t i = 0; i < facts->instance_count; i++) {
        const struct meta_instance *instance = &facts->instances[i];

        if (health_lacks_quorum(census, instance))
            health_list_add(refused, sizeof(refused), instance->name);
        if (census->member_count < instance->replicas)
            health_list_add(short_of, sizeof(short_of), instance->name);
        replicas = u32_max(replicas, instance->replicas);
    }
    if (refused[0] != 0) {
        FIND(judge, HEALTH_NO_QUORUM, BYTES_NONE,
            "Too few storage nodes (%u) accept writes to form an ack quorum. Sends fail for these "
            "instances: %s.",
            census->taking_count, refused);
        health_say_named(judge, HEALTH_ABOUT_INSTANCE, refused);
        ADVISE(judge, "%s",
            hung != NULL && lost == NULL
                ? "Repair the disks that hang, or resume the nodes that are paused."
            : unheard != NULL && lost == NULL
                ? "Repair the network between the storage nodes and the other nodes."
                : "Start the storage nodes that are down, free disk space, or add nodes.");
        if (lost != NULL)
            health_say_start(judge, "start", &lost->row);
        else if (hung != NULL)
            health_say_log(judge, &hung->row);
        else if (unheard != NULL)
            health_say_log(judge, &unheard->row);
        else
            health_say_add(judge, META_ROLE_STORAGE);
    }
    if (short_of[0] == 0)
        return;
    FIND(judge, HEALTH_STORAGE_FEW, BYTES_NONE,
        "The cluster has fewer storage nodes (%u) than these instances have replicas: %s.",
        census->member_count, short_of);
    health_say_named(judge, HEALTH_ABOUT_INSTANCE, short_of);
    ADVISE(judge, "Add storage nodes until there are %u.", replicas);
    health_say_add(judge, META_ROLE_STORAGE);
}

/* ---- copies ---------------------------------------------------------------------------------- */

#define SHARDS_NAMED_MAX 8u

/* The first shards that have such segments. */
struct shard_names {
    struct shard_id ids[SHARDS_NAMED_MAX];
    uint32_t count;
    char list[NAMES_BYTES];
};

struct repair_need {
    uint64_t short_count;      /* with a replica that is not there, and one that is */
    uint64_t copying_count;    /* of these */
    uint64_t blocked_count;    /* one that will not come back is missing, and no node can take it */
    uint64_t unreadable_count; /* no replica is there */
    const struct health_node *needed;      /* has one of those; NULL: all were removed */
    const struct meta_segment *unreadable; /* one of those that the bucket lacks, or NULL */
    struct shard_names short_shards, blocked_shards, unreadable_shards;
};

static void name_shard(
    const struct health_facts *facts, struct shard_id id, struct shard_names *names)
{
    char name[NAME_BYTES_MAX + 16];

    for (uint32_t i = 0; i < names->count; i++) {
        if (names->ids[i].value == id.value)
            return;
    }
    if (names->count == SHARDS_NAMED_MAX)
        return;
    names->ids[names->count++] = id;
    for (uint32_t i = 0; i < facts->shard_count; i++) {
        const struct health_shard *shard = &facts->shards[i];

        if (shard->row.id.value != id.value)
            continue;
        SAY(name, "%.*s-s%u", TEXT(shard->instance->name), shard->row.number);
        health_list_add(names->list, sizeof(names->list), bytes_from_text(name));
    }
}

static bool has_taker(const struct health_facts *facts, const struct meta_segment *segment)
{
    for (const struct health_node *node = facts->nodes; node < facts->nodes + facts->node_count;
        node++) {
        if (health_takes_blocks(node) && node->row.state == META_NODE_ACTIVE &&
            !meta_node_is_leaving(&node->row) && meta_segment_place(segment, node->row.uuid) < 0)
            return true;
    }
    return false;
}

/* Only the leader knows the sizes of segments and the free space. */
static bool lacks_space(const struct health_facts *facts)
{
    for (uint32_t i = 0; i < facts->node_count; i++) {
        if (facts->nodes[i].has_blocked_moves)
            return true;
    }
    return false;
}

static void shortage_add(
    const struct health_facts *facts, const struct meta_segment *segment, struct repair_need *out)
{
    const struct health_node *lost = NULL;
    uint32_t there_count = 0;
    bool must_move = false;

    if (!health_needs_replica(segment))
        return;
    for (uint8_t i = 0; i < segment->replica_count; i++) {
        const struct health_node *node = health_node_of(facts, segment->replicas[i]);

        there_count += health_is_there(node);
        must_move |= node == NULL || meta_node_is_leaving(&node->row);
        lost = node != NULL && !health_is_there(node) ? node : lost;
    }
    if (health_is_unreadable(facts, segment)) {
        out->unreadable_count++;
        name_shard(facts, segment->id.shard, &out->unreadable_shards);
        if (copies_bucket_has(segment))
            return;
        out->unreadable = segment;
        out->needed = lost != NULL ? lost : out->needed;
        return;
    }
    bool is_copied = !uuid_is_zero(segment->incoming);
    out->short_count += there_count < segment->replica_count;
    out->copying_count += there_count < segment->replica_count && is_copied;
    bool is_blocked = must_move && !is_copied &&
                      (facts->cluster.format < META_ZONE_FORMAT || !has_taker(facts, segment) ||
                          (there_count == segment->replica_count && lacks_space(facts)));
    out->blocked_count += is_blocked;
    if (there_count < segment->replica_count)
        name_shard(facts, segment->id.shard, &out->short_shards);
    if (is_blocked)
        name_shard(facts, segment->id.shard, &out->blocked_shards);
}

static void judge_unreadable(struct health_judge *judge, const struct repair_need *shortage)
{
    FIND(judge, HEALTH_UNREADABLE, BYTES_NONE,
        "Some segments (%llu) have no available replica, so they cannot be read.",
        (unsigned long long)shortage->unreadable_count);
    health_say_named(judge, HEALTH_ABOUT_SHARD, shortage->unreadable_shards.list);
    if (shortage->unreadable == NULL) {
        ADVISE(judge, "These segments are in the bucket, so nothing is lost. Start their storage "
                      "nodes, or remove those nodes so that others take over.");
        COMMAND(judge, "tidectl storage list");
        return;
    }
    if (shortage->needed != NULL) {
        ADVISE(judge, "Start %.*s, which has some of these segments. Do not remove that node.",
            TEXT(shortage->needed->row.name));
        health_say_start(judge, "start", &shortage->needed->row);
        return;
    }
    ADVISE(judge, "All nodes that held these segments were removed. This command shows what is "
                  "lost. Without --dry-run, it accepts the loss permanently.");
    COMMAND(judge, "tidectl shard accept-loss %llu --dry-run",
        (unsigned long long)shortage->unreadable->id.shard.value);
}

static void judge_copies(struct health_judge *judge)
{
    const struct health_facts *facts = judge->facts;
    struct repair_need shortage = { 0 };

    for (uint32_t i = 0; i < facts->segment_count; i++)
        shortage_add(facts, &facts->segments[i], &shortage);
    if (shortage.unreadable_count > 0)
        judge_unreadable(judge, &shortage);
    if (shortage.blocked_count > 0) {
        bool is_early = facts->cluster.format < META_ZONE_FORMAT;

        FIND(judge, HEALTH_REPAIR_BLOCKED, BYTES_NONE,
            "Some segments (%llu) need a new replica, but repair is blocked. %s",
            (unsigned long long)shortage.blocked_count,
            is_early ? "Repair needs cluster format 9."
                     : "No other storage node can take the replicas.");
        health_say_named(judge, HEALTH_ABOUT_SHARD, shortage.blocked_shards.list);
        ADVISE(judge, "%s. Repair then continues automatically.",
            is_early ? "Finish the upgrade" : "Add a storage node, or free space on one");
        if (is_early)
            COMMAND(judge, "tidectl cluster upgrade status");
        else
            health_say_add(judge, META_ROLE_STORAGE);
    } else if (shortage.short_count > 0) {
        FIND(judge, HEALTH_SHORT, BYTES_NONE,
            "Segments with too few replicas: %llu. Being copied now: %llu.",
            (unsigned long long)shortage.short_count, (unsigned long long)shortage.copying_count);
        health_say_named(judge, HEALTH_ABOUT_SHARD, shortage.short_shards.list);
        ADVISE(judge,
            "Repair starts automatically if another storage node can take the replicas: "
            "immediately for a removed node, and after `repair-after` for a node that is down.");
        COMMAND(judge, "tidectl storage list");
    }
}

static void judge_uploads(struct health_judge *judge)
{
    const struct health_facts *facts = judge->facts;
    struct shard_names shards = { .count = 0 };
    char object[UPLOAD_OBJECT_TEXT_BYTES], from[TEXT_TIME_BYTES], to[TEXT_TIME_BYTES];
    const char *cause = "";
    uint32_t count = 0;

    for (uint32_t i = 0; i < facts->segment_count; i++) {
        const struct meta_segment *segment = &facts->segments[i];

        if (!copies_upload_is_damaged(segment))
            continue;
        if (count++ == 0) {
            upload_object_text(&segment->upload, segment->damaged_object, object);
            cause = upload_object_cause(segment->damaged_object);
            text_time(segment->upload.first_time_ms, from);
            text_time(segment->upload.last_time_ms, to);
        }
        name_shard(facts, facts->segments[i].id.shard, &shards);
    }
    if (count == 0)
        return;
    FIND(judge, HEALTH_BUCKET_DAMAGED, BYTES_NONE,
        "Some segments (%u) have missing or damaged objects in the bucket. Their readers wait, "
        "unless a replica still has the blocks. The first is %s, which is %s, of a segment from %s "
        "to %s.",
        count, object, cause, from, to);
    health_say_named(judge, HEALTH_ABOUT_SHARD, shards.list);
    ADVISE(judge, "A replica that has the blocks uploads them again. Otherwise restore the "
                  "objects, or accept the loss. This command shows the affected topics:");
    COMMAND(judge, "tidectl bucket status");
}

void health_judge_storage(struct health_judge *judge)
{
    judge_number(judge);
    for (uint32_t i = 0; i < judge->facts->node_count; i++) {
        if (!is_storage(&judge->facts->nodes[i]))
            continue;
        judge_node(judge, &judge->facts->nodes[i]);
        judge_limbo(judge, &judge->facts->nodes[i]);
        judge_blocks(judge, &judge->facts->nodes[i]);
        judge_scrub(judge, &judge->facts->nodes[i]);
    }
    judge_copies(judge);
    judge_uploads(judge);
}

/* ---- zones ----------------------------------------------------------------------------------- */

static struct bytes zone_of(struct bytes zone, struct bytes rpc)
{
    return zone.size_bytes > 0 ? zone : health_host(rpc);
}

static bool outlasts(const struct health_node *node, struct bytes zone)
{
    return health_is_there(node) && !bytes_equal(zone_of(node->row.zone, node->row.rpc), zone);
}

static bool closes_metadata(const struct health_facts *facts, struct bytes zone)
{
    uint32_t voter_count = 0, left_count = 0;

    for (uint32_t i = 0; i < facts->member_count; i++) {
        const struct voters_member *member = &facts->members[i];

        if (member->role != VOTERS_ROLE_VOTER)
            continue;
        voter_count++;
        left_count += member->is_alive && !bytes_equal(zone_of(member->zone, member->rpc), zone);
    }
    return left_count <= voter_count / 2;
}

/* An open segment needs an ack quorum, a sealed one any copy. What is closed already is not the
 * zone's doing. */
static bool closes_segment(const struct health_facts *facts, const struct meta_segment *segment,
    const struct meta_instance *instance, struct bytes zone)
{
    uint32_t needed = segment->state == META_SEGMENT_OPEN ? instance->ack_quorum
                                                          : (uint32_t)(segment->length > 0);
    uint32_t there_count = 0, left_count = 0;

    for (uint8_t i = 0; i < segment->replica_count; i++) {
        const struct health_node *node = health_node_of(facts, segment->replicas[i]);

        there_count += health_is_there(node);
        left_count += outlasts(node, zone);
    }
    return left_count < needed && there_count >= needed;
}

static int by_id(const void *id, const void *shard)
{
    uint64_t wanted = ((const struct shard_id *)id)->value;
    uint64_t found = ((const struct health_shard *)shard)->row.id.value;

    return (wanted > found) - (wanted < found);
}

static void list_closed(
    const struct health_facts *facts, struct bytes zone, char names[NAMES_BYTES])
{
    const struct meta_instance *listed[NAMES_BYTES / 2]; /* more than fit */
    uint32_t count = 0;

    for (uint32_t i = 0; i < facts->segment_count && count < ARRAY_COUNT(listed); i++) {
        const struct health_shard *shard = (const struct health_shard *)bsearch(
            &facts->segments[i].id.shard, facts->shards, facts->shard_count, sizeof(*shard), by_id);
        bool is_new = shard != NULL;

        for (uint32_t k = 0; k < count && is_new; k++)
            is_new = listed[k] != shard->instance;
        if (!is_new || !closes_segment(facts, &facts->segments[i], shard->instance, zone))
            continue;
        listed[count++] = shard->instance;
        health_list_add(names, NAMES_BYTES, shard->instance->name);
    }
}

static void judge_zone(struct health_judge *judge, struct bytes zone)
{
    const struct health_facts *facts = judge->facts;
    bool is_metadata = closes_metadata(facts, zone);
    char names[NAMES_BYTES] = "";

    list_closed(facts, zone, names);
    if (!is_metadata && names[0] == 0)
        return;
    FIND(judge, HEALTH_ZONE, zone, "The loss of this zone would stop %s%s%s%s.",
        is_metadata ? "the metadata service" : "", is_metadata && names[0] != 0 ? ", and " : "",
        names[0] != 0 ? "the shards of these instances: " : "", names);
    if (facts->is_dev) { /* `dev add` would only add another node on the same host. */
        ADVISE(judge, "A local cluster runs on one host, so it cannot avoid this. In production, "
                      "use three zones (--zone).");
        COMMAND(judge, "tidectl dev status");
        return;
    }
    ADVISE(judge, "%s",
        is_metadata ? "Run voters and storage nodes in three zones (--zone)."
                    : "Run storage nodes in three zones (--zone). The cluster then spreads the "
                      "three replicas of each segment over the zones automatically.");
    health_say_add(judge, is_metadata ? META_ROLE_META : META_ROLE_STORAGE);
}

static bool holds_data(const struct health_node *node)
{
    return node->row.role != META_ROLE_COMPUTE && health_is_there(node);
}

void health_judge_zones(struct health_judge *judge)
{
    const struct health_node *nodes = judge->facts->nodes;

    for (uint32_t i = 0; i < judge->facts->node_count; i++) {
        struct bytes zone = zone_of(nodes[i].row.zone, nodes[i].row.rpc);
        bool is_first = holds_data(&nodes[i]);

        for (uint32_t k = 0; k < i && is_first; k++)
            is_first = !holds_data(&nodes[k]) || outlasts(&nodes[k], zone);
        if (is_first)
            judge_zone(judge, zone);
    }
}
