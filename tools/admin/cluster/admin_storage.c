/* See admin_storage.h. */
#include "tools/admin/cluster/admin_storage.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/admin_list.h"
#include "tools/admin/cluster/admin_cluster.h"
#include "tools/admin/cluster/cluster_json.h"

#define COPIES_NS 2000000000u /* a new leader hears the storage nodes within it */
#define SCRUB_MS  3000u

/* ---- what the rows say ----------------------------------------------------------------------- */

bool admin_storage_is_there(const struct meta_node *node)
{
    return node != NULL && (node->state == META_NODE_ACTIVE || node->state == META_NODE_DRAINING);
}

void admin_storage_members(const struct admin_view *view, struct admin_storage_members *out)
{
    const struct meta_row *row = NULL;

    out->count = 0;
    while (out->count < ARRAY_COUNT(out->nodes) &&
           (row = admin_view_next(view, META_TABLE_NODE, row)) != NULL) {
        if (row->node.role == META_ROLE_STORAGE && row->node.state != META_NODE_REMOVED)
            out->nodes[out->count++] = row->node;
    }
}

const struct meta_node *admin_storage_member(
    const struct admin_storage_members *members, struct uuid uuid)
{
    for (uint32_t i = 0; i < members->count; i++) {
        if (uuid_equal(members->nodes[i].uuid, uuid))
            return &members->nodes[i];
    }
    return NULL;
}

struct admin_storage_holding admin_storage_holding(const struct admin_view *view, struct uuid node)
{
    struct admin_storage_holding holding = { 0 };
    struct admin_storage_members members;

    admin_storage_members(view, &members);
    ADMIN_VIEW_EACH (row, view, META_TABLE_SEGMENT) {
        const struct meta_segment *segment = &row->segment;
        int place = meta_segment_place(segment, node);
        bool is_open = segment->state == META_SEGMENT_OPEN;
        bool is_only = is_open || (segment->length > 0 && !copies_bucket_has(segment));
        bool is_alone = is_only;

        holding.incoming_count += uuid_equal(segment->incoming, node);
        if (place < 0)
            continue;
        for (int i = 0; i < segment->replica_count; i++) {
            const struct meta_node *other = admin_storage_member(&members, segment->replicas[i]);

            is_only &= i == place || other == NULL;
            is_alone &= i == place || !admin_storage_is_there(other);
        }
        holding.count++;
        holding.open_count += is_open;
        holding.only_count += is_only;
        holding.alone_count += is_alone;
    }
    return holding;
}

uint64_t admin_storage_repairing(const struct admin_view *view)
{
    uint64_t count = 0;
    struct admin_storage_members members;

    admin_storage_members(view, &members);
    ADMIN_VIEW_EACH (row, view, META_TABLE_SEGMENT) {
        bool moves = !uuid_is_zero(row->segment.incoming);

        for (uint8_t i = 0; i < row->segment.replica_count; i++) {
            const struct meta_node *node = admin_storage_member(&members, row->segment.replicas[i]);

            moves |= node == NULL || meta_node_is_leaving(node);
        }
        count += moves;
    }
    return count;
}

int admin_storage_find(
    const struct admin_meta *meta, const char *name, bool prefers_there, struct meta_node *out)
{
    unsigned best_rank = 0, count = 0;
    uint64_t id = 0;
    bool is_id = text_parse_u64(bytes_from_text(name), &id) == STATUS_OK;

    ADMIN_VIEW_EACH (row, &meta->view, META_TABLE_NODE) {
        const struct meta_node *node = &row->node;
        unsigned rank = admin_storage_is_there(node) == prefers_there ? 4 : 3;

        if (node->state == META_NODE_REMOVED)
            rank = 2;
        if (node->role != META_ROLE_STORAGE)
            rank = 1;
        if ((!bytes_equal_text(node->name, name) && !(is_id && node->id == id)) || rank < best_rank)
            continue;
        count = rank == best_rank ? count + 1 : 1;
        best_rank = rank;
        *out = *node;
    }
    if (best_rank == 0)
        return admin_fail(meta->admin, ADMIN_NOT_FOUND, "storage",
            "`tidectl storage list` shows all storage nodes", "there is no node %s", name);
    if (best_rank == 1)
        return admin_fail(meta->admin, admin_code_of(STATUS_INVALID), "storage",
            "`tidectl storage list` shows all storage nodes", "%s is not a storage node", name);
    if (best_rank > 2 && count > 1)
        return admin_fail(meta->admin, ADMIN_CONFLICT, "storage",
            "use the node's id from `tidectl storage list`", "%u storage nodes are named %s", count,
            name);
    return ADMIN_DONE;
}

bool admin_storage_copies(struct admin_meta *meta, struct copies *out)
{
    struct admin_answer answer;

    if (admin_view_format(&meta->view) < META_ZONE_FORMAT)
        return false;
    admin_meta_call(
        meta, META_COPIES, BYTES_NONE, env_now_ns(meta->admin->env) + COPIES_NS, &answer);
    return answer.status == STATUS_OK && copies_decode(answer.result, out) == STATUS_OK;
}

/* ---- calls ----------------------------------------------------------------------------------- */

enum status admin_storage_read(struct admin_meta *meta, const struct meta_node *node,
    struct storage_read_request wanted, uint64_t timeout_ms, struct storage_read_result *out)
{
    uint8_t bytes[DISK_REQUEST_BYTES];
    struct writer request = writer_make(bytes, sizeof(bytes));
    struct reader answer;

    storage_read_encode(&request, &wanted);
    ASSERT(!request.failed);
    TRY(admin_meta_call_node(
        meta, node, STORAGE_READ, writer_slice(&request), timeout_ms, &answer.rest));
    return out == NULL ? STATUS_OK : storage_read_result_decode(&answer, out);
}

enum status admin_storage_scrub(struct admin_meta *meta, const struct meta_node *node,
    const struct disk_scrub *scrub, struct disk_state *out)
{
    uint8_t bytes[DISK_REQUEST_BYTES];
    struct writer request = writer_make(bytes, sizeof(bytes));
    struct bytes answer;

    if (node->format < DISK_FORMAT)
        return STATUS_VERSION;
    disk_scrub_encode(&request, scrub);
    TRY(admin_meta_call_node(meta, node, DISK_SCRUB, writer_slice(&request), SCRUB_MS, &answer));
    return disk_state_decode(answer, out);
}

/* ---- list ------------------------------------------------------------------------------------ */

const char *admin_storage_state(const struct meta_node *node, struct admin_storage_holding holding)
{
    if (node->state == META_NODE_REMOVED)
        return "removed";
    if (node->mark == META_MARK_DRAIN && holding.count + holding.incoming_count == 0)
        return "drained";
    if (!admin_storage_is_there(node))
        return node->state == META_NODE_LOST ? "lost" : "joining";
    if (node->mark == META_MARK_DRAIN)
        return "draining";
    return node->state == META_NODE_DRAINING ? "full" : "serving";
}

struct json_value *admin_storage_json(const struct admin_view *view, const struct meta_node *node)
{
    struct json_value *object = json_make_object();
    struct admin_storage_holding holding = admin_storage_holding(view, node->uuid);

    json_put_bytes(object, "node", node->name);
    api_json_put_id(object, "id", node->id);
    json_put_text(object, "state", admin_storage_state(node, holding));
    cluster_json_name(object, "zone", node->zone);
    json_put_bytes(object, "address", node->rpc);
    json_put_bytes(object, "version", node->version);
    json_put_u64(object, "segments", holding.count);
    json_put_u64(object, "incoming", holding.incoming_count);
    json_put_u64(object, "onlyCopies", holding.only_count);
    json_put_text(object, "replacedBy", NULL);
    if (!uuid_is_zero(node->replaced_by))
        json_put_bytes(object, "replacedBy", admin_view_node_name(view, node->replaced_by));
    return object;
}

void admin_storage_note_lost(
    struct admin *admin, const struct meta_node *node, uint64_t count, const char *verb)
{
    if (count > 0)
        admin_note(admin,
            "%" PRIu64 " segments %s lost with %.*s, which had their last replica: `tidectl "
            "shard accept-loss SHARD --dry-run` shows what is missing",
            count, verb, ADMIN_TEXT(node->name));
}

static int list(struct admin *admin, const struct admin_args *args, struct json_value **out)
{
    struct admin_meta *meta = admin->service;
    struct admin_list rows = { .mem = admin->mem, .key = "node", .pattern = args->words[0] };
    struct copies copies = { 0 };
    bool is_told = admin_storage_copies(meta, &copies);

    ADMIN_VIEW_EACH (row, &meta->view, META_TABLE_NODE) {
        bool is_removed = row->node.state == META_NODE_REMOVED;
        struct copies_node space;

        if (row->node.role != META_ROLE_STORAGE)
            continue;
        struct json_value *object = admin_storage_json(&meta->view, &row->node);
        if (is_removed && json_get_u64(object, "segments", 0) == 0 &&
            !admin_args_has(args, "all")) {
            json_release(object);
            continue;
        }
        if (is_removed)
            admin_storage_note_lost(
                admin, &row->node, json_get_u64(object, "onlyCopies", 0), "are");
        json_put_text(object, "usedBytes", NULL);
        json_put_text(object, "blockBytes", NULL);
        json_put_text(object, "freeBytes", NULL);
        if (is_told && copies_node_find(&copies, row->node.uuid, &space)) {
            json_put_u64(object, "usedBytes", u64_max(space.file_bytes, space.used_bytes));
            json_put_u64(object, "blockBytes", space.used_bytes);
            json_put_u64(object, "freeBytes", space.free_bytes);
        }
        admin_list_add(&rows, object);
    }
    if (copies.blocked_count > 0)
        admin_note(admin,
            "%" PRIu64 " segments wait for a node that can take a replica: add one with "
            "`tidectl storage join`",
            copies.blocked_count);
    *out = admin_list_finish(&rows);
    return ADMIN_DONE;
}

static const struct admin_flag list_flags[] = {
    ADMIN_FLAG(BOOL, "all", "", "also list removed nodes to which no segment refers"),
    { 0 },
};

const struct admin_command admin_storage_list = ADMIN_COMMAND("storage", "list",
    "[PATTERN] [--all]", "List the storage nodes with their state, zone, segments and space",
    "tidectl storage list -o json", list_flags, 0, 1, .kind = &admin_cluster_nodes, .is_view = true,
    .run = list);
