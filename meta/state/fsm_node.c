/* Nodes: who is there, in which life. A node's incarnation counts its starts: storage proves it
 * (node.id on its disk), compute is given one. An older life than the one registered is refused for
 * ever. */
#include "meta/state/fsm_call.h"
#include "meta/state/token.h"

/* The node that the command names; refuses with `why` if there is none. */
static MUST_USE enum status find(struct fsm_call *call, const char *why, struct meta_row *out)
{
    enum status status = STATUS_NOT_FOUND;

    if (call->command->row.table == META_TABLE_NODE)
        status = store_node(call->store, call->arena, call->command->row.node.uuid, out);
    return status == STATUS_NOT_FOUND ? fsm_call_refuse(call, status, "%s", why) : status;
}

static bool is_drained_compute(const struct meta_node *node)
{
    return node->role == META_ROLE_COMPUTE && node->mark == META_MARK_DRAIN;
}

static MUST_USE enum status register_new(struct fsm_call *call, struct meta_row row)
{
    struct enrol_member member;
    enum status status = STATUS_OK;
    uint64_t id;

    if (row.node.role == META_ROLE_COMPUTE && enrol_uuid_is_marked(row.node.uuid))
        status = token_member(call->store, call->arena, row.node.uuid, &member);
    if (status == STATUS_NOT_FOUND)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "another node has taken the name %.*s: join anew, with an empty directory",
            FSM_NAME(row.node.name));
    TRY(status);
    TRY(store_count(call->store, BYTES_LITERAL("node"), 1, &id));
    row.node.id = (uint32_t)id;
    row.node.state = META_NODE_JOINING;
    row.node.incarnation = u64_max(row.node.incarnation, 1);
    return fsm_call_put(call, &row);
}

enum status fsm_node_register(struct fsm_call *call)
{
    struct meta_row row = call->command->row;
    struct meta_row before;

    if (row.table != META_TABLE_NODE || uuid_is_zero(row.node.uuid) || row.node.role == 0 ||
        row.node.name.size_bytes == 0 || row.node.rpc.size_bytes == 0)
        return fsm_call_refuse(
            call, STATUS_INVALID, "a node registers with uuid, role, name and rpc address");
    row.node.mark = META_MARK_NONE; /* an operator's word, not the node's */
    row.node.surplus = META_SURPLUS_NONE;
    row.node.dedicated_to.value = 0;
    row.node.moved_bytes = row.node.recovered_bytes = 0;
    row.node.replaced_by = (struct uuid){ 0 };
    enum status status = store_node(call->store, call->arena, row.node.uuid, &before);
    if (status == STATUS_NOT_FOUND)
        return register_new(call, row);
    TRY(status);
    if (before.node.role != row.node.role)
        return fsm_call_refuse(
            call, STATUS_CONFLICT, "this uuid is a node of another role already");
    if (before.node.state == META_NODE_REMOVED)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "node %.*s was removed, and what its disk had is given up: add a new node instead",
            FSM_NAME(before.node.name));
    if (!uuid_is_zero(before.node.disk) && !uuid_equal(before.node.disk, row.node.disk) &&
        !BUG(call, wiped_disk_accepted))
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "node %.*s registered with another disk before: a disk cannot take another's place",
            FSM_NAME(before.node.name));
    if (row.node.incarnation != 0 && row.node.incarnation < before.node.incarnation)
        return fsm_call_refuse(call, STATUS_FENCED,
            "node %.*s: incarnation %llu is over, %llu registered since (a second process with this"
            " identity, or a restored disk)",
            FSM_NAME(before.node.name), (unsigned long long)row.node.incarnation,
            (unsigned long long)before.node.incarnation);
    bool is_same_life = row.node.incarnation == before.node.incarnation;
    if (row.node.incarnation == 0)
        row.node.incarnation = before.node.incarnation + 1;
    row.node.id = before.node.id;
    row.node.mark = before.node.mark;
    row.node.replaced_by = before.node.replaced_by;
    if (row.node.zone.size_bytes == 0) /* it tells that when it knows the cluster's format */
        row.node.zone = before.node.zone;
    if (is_same_life) {
        row.node.surplus = before.node.surplus;
        row.node.dedicated_to = before.node.dedicated_to;
    }
    row.node.moved_bytes = before.node.moved_bytes;
    row.node.recovered_bytes = before.node.recovered_bytes;
    if (!is_same_life && is_drained_compute(&row.node))
        row.node.mark = META_MARK_CORDON;
    row.node.state = is_same_life && before.node.state == META_NODE_ACTIVE ? META_NODE_ACTIVE
                                                                           : META_NODE_JOINING;
    return fsm_call_put(call, &row);
}

/* The node in the life that the command names; refuses if it is in another. */
static MUST_USE enum status find_life(struct fsm_call *call, struct meta_row *out)
{
    uint64_t incarnation = call->command->row.node.incarnation;

    TRY(find(call, "no such node: it has to register first", out));
    if (out->node.incarnation != incarnation)
        return fsm_call_refuse(call, STATUS_FENCED, "node %.*s: incarnation %llu is not %llu",
            FSM_NAME(out->node.name), (unsigned long long)incarnation,
            (unsigned long long)out->node.incarnation);
    return STATUS_OK;
}

static MUST_USE enum status set_state(
    struct fsm_call *call, struct meta_row *row, enum meta_node_state state)
{
    if (row->node.state == (uint8_t)state)
        return fsm_call_unchanged(call, row);
    row->node.state = (uint8_t)state;
    return fsm_call_put(call, row);
}

enum status fsm_node_activate(struct fsm_call *call)
{
    struct meta_row row;

    TRY(find_life(call, &row));
    if (row.node.state == META_NODE_REMOVED)
        return fsm_call_refuse(call, STATUS_CONFLICT, "the node was removed");
    bool leaves = call->command->row.node.state == META_NODE_DRAINING;
    if (leaves && row.node.surplus == META_SURPLUS_FORWARDS) { /* it is not taken back any more */
        row.node.surplus = META_SURPLUS_STOPS;
        row.node.state = META_NODE_DRAINING;
        return fsm_call_put(call, &row);
    }
    bool drains = leaves || is_drained_compute(&row.node) || row.node.surplus != META_SURPLUS_NONE;
    return set_state(call, &row, drains ? META_NODE_DRAINING : META_NODE_ACTIVE);
}

enum status fsm_node_journal(struct fsm_call *call)
{
    struct meta_row row;

    TRY(find_life(call, &row));
    row.node.journal = u64_max(row.node.journal, call->command->row.node.journal);
    return fsm_call_put(call, &row);
}

enum status fsm_node_zone(struct fsm_call *call)
{
    struct bytes zone = call->command->row.node.zone;
    struct meta_row row;

    TRY(find_life(call, &row));
    if (bytes_equal(row.node.zone, zone))
        return fsm_call_unchanged(call, &row);
    row.node.zone = zone;
    return fsm_call_put(call, &row);
}

/* Totals, so that a repeated or a late one changes nothing. */
enum status fsm_node_copied(struct fsm_call *call)
{
    const struct meta_node *told = &call->command->row.node;
    struct meta_row row;

    TRY(find_life(call, &row));
    row.node.moved_bytes = u64_max(row.node.moved_bytes, told->moved_bytes);
    row.node.recovered_bytes = u64_max(row.node.recovered_bytes, told->recovered_bytes);
    return fsm_call_put(call, &row);
}

enum status fsm_node_lose(struct fsm_call *call)
{
    struct meta_row row;

    TRY(find_life(call, &row));
    if (row.node.state == META_NODE_REMOVED)
        return fsm_call_refuse(call, STATUS_CONFLICT, "the node was removed");
    return set_state(call, &row, META_NODE_LOST);
}

/* Its disk is gone for good, says a person: recovery stops waiting for what only it may have had.
 * A node that lives is removed only at the end of a drain. */
enum status fsm_node_remove(struct fsm_call *call)
{
    struct meta_row row;

    TRY(find(call, "there is no such node", &row));
    if (row.node.role != META_ROLE_STORAGE)
        return fsm_call_refuse(call, STATUS_INVALID, "only storage nodes are removed");
    bool is_there = row.node.state != META_NODE_LOST && row.node.state != META_NODE_REMOVED;
    if (call->format >= META_ZONE_FORMAT && (is_there || call->command->epoch != 0))
        TRY(fsm_storage_check_empty(call, &row.node));
    else if (is_there)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "node %.*s is there: stop it first; what only its disk has is given up with it",
            FSM_NAME(row.node.name));
    return set_state(call, &row, META_NODE_REMOVED);
}

/* It keeps nothing, so only its certificate is given up. */
enum status fsm_compute_remove(struct fsm_call *call)
{
    struct meta_row row;

    TRY(find(call, "there is no such node", &row));
    if (row.node.role != META_ROLE_COMPUTE)
        return fsm_call_refuse(call, STATUS_INVALID, "this is no compute node");
    if (row.node.state == META_NODE_REMOVED)
        return fsm_call_unchanged(call, &row);
    row.node.mark = META_MARK_NONE;
    row.node.surplus = META_SURPLUS_NONE;
    row.node.dedicated_to.value = 0;
    return set_state(call, &row, META_NODE_REMOVED);
}

struct others {
    struct uuid but;
    uint32_t free_count, cordoned_count; /* compute nodes that serve */
};

static bool other_visit(void *context, const struct meta_row *row)
{
    struct others *others = (struct others *)context;

    if (row->node.role != META_ROLE_COMPUTE || row->node.state != META_NODE_ACTIVE ||
        uuid_equal(row->node.uuid, others->but))
        return true;
    others->free_count += row->node.mark == META_MARK_NONE;
    others->cordoned_count += row->node.mark != META_MARK_NONE;
    return true;
}

/* Decided here and not by who asks: of two drains at once, the one of the last node is refused. */
static MUST_USE enum status drain(struct fsm_call *call, struct meta_row *row)
{
    struct others others = { .but = row->node.uuid };

    TRY(store_all(call->store, META_TABLE_NODE, other_visit, &others));
    if (others.free_count == 0)
        return fsm_call_refuse(call, STATUS_CONFLICT, "no other compute node could take over: %s",
            others.cordoned_count > 0 ? "all that serve are cordoned, uncordon one first"
                                      : "start another one first");
    row->node.mark = META_MARK_DRAIN;
    row->node.surplus = META_SURPLUS_NONE; /* the operator's drain is not taken back */
    if (row->node.state == META_NODE_ACTIVE)
        row->node.state = META_NODE_DRAINING;
    return fsm_call_put(call, row);
}

enum status fsm_node_mark(struct fsm_call *call)
{
    uint8_t mark = call->command->row.node.mark;
    struct meta_row row;

    TRY(find(call, "there is no such node", &row));
    if (row.node.role != META_ROLE_COMPUTE)
        return fsm_call_refuse(call, STATUS_INVALID, "only compute nodes are cordoned or drained");
    bool is_drained = row.node.mark == META_MARK_DRAIN;
    if (mark == row.node.mark || (mark == META_MARK_CORDON && is_drained))
        return fsm_call_unchanged(call, &row);
    if (mark == META_MARK_DRAIN)
        return drain(call, &row);
    if (is_drained && row.node.state != META_NODE_LOST)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "a drain is not taken back: uncordon the node when it has stopped, and start it again");
    row.node.mark = mark;
    return fsm_call_put(call, &row);
}

/* The autoscaler decided on rows that may have changed since: an operator's word, the node's own
 * end and the last node that serves all go before it. */
enum status fsm_node_pool(struct fsm_call *call)
{
    const struct meta_node *wanted = &call->command->row.node;
    struct meta_row row;
    struct others others = { .but = wanted->uuid };

    TRY(find_life(call, &row));
    bool forwards =
        row.node.state == META_NODE_DRAINING && row.node.surplus == META_SURPLUS_FORWARDS;
    if (row.node.role != META_ROLE_COMPUTE || row.node.mark != META_MARK_NONE ||
        (row.node.state != META_NODE_ACTIVE && !forwards))
        return fsm_call_refuse(call, STATUS_CONFLICT, "the node is not the autoscaler's now");
    bool leaves = wanted->surplus != META_SURPLUS_NONE;
    TRY(store_all(call->store, META_TABLE_NODE, other_visit, &others));
    if (leaves && others.free_count == 0)
        return fsm_call_refuse(call, STATUS_CONFLICT, "no other compute node could take over");
    row.node.surplus = leaves ? META_SURPLUS_FORWARDS : META_SURPLUS_NONE;
    row.node.state = leaves ? META_NODE_DRAINING : META_NODE_ACTIVE;
    row.node.dedicated_to = leaves ? (struct instance_id){ 0 } : wanted->dedicated_to;
    return fsm_call_put(call, &row);
}
