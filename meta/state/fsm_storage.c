/* What an operator wants of storage nodes: that one is emptied, into any others or into a certain
 * one, and whether their use is evened out. The leader does the work (meta/replicas/). Refusals are
 * decided here and not by who asks: of two drains at once, the one that is too many is refused. */
#include "base/text.h"
#include "meta/state/fsm_call.h"

static MUST_USE enum status storage_get(
    struct fsm_call *call, struct uuid uuid, struct meta_row *out)
{
    enum status status = store_node(call->store, call->arena, uuid, out);

    if (status == STATUS_NOT_FOUND)
        return fsm_call_refuse(call, status, "there is no such node");
    TRY(status);
    if (out->node.role != META_ROLE_STORAGE)
        return fsm_call_refuse(call, STATUS_INVALID,
            "%.*s is no storage node: `tidectl storage list` shows those",
            FSM_NAME(out->node.name));
    return STATUS_OK;
}

struct census {
    struct uuid leaving;
    bool counts_lost;
    uint32_t staying_count; /* other storage nodes that are there and stay */
    uint32_t replicas;      /* the most that an instance wants */
    char instance[NAME_BYTES_MAX + 1];
};

static bool census_visit(void *context, const struct meta_row *row)
{
    struct census *census = (struct census *)context;

    if (row->table == META_TABLE_NODE) {
        census->staying_count += row->node.role == META_ROLE_STORAGE &&
                                 !meta_node_is_leaving(&row->node) &&
                                 (row->node.state != META_NODE_LOST || census->counts_lost) &&
                                 !uuid_equal(row->node.uuid, census->leaving);
    } else if (row->instance.replicas > census->replicas) {
        census->replicas = row->instance.replicas;
        (void)text_copy(census->instance, sizeof(census->instance), row->instance.name);
    }
    return true;
}

/* Of two nodes that are lost, the first may be replaced before the second has a successor. */
static MUST_USE enum status check_enough(struct fsm_call *call, const struct meta_node *node)
{
    struct census census = { .leaving = node->uuid, .counts_lost = node->state == META_NODE_LOST };

    TRY(store_all(call->store, META_TABLE_NODE, census_visit, &census));
    TRY(store_all(call->store, META_TABLE_INSTANCE, census_visit, &census));
    if (census.staying_count >= census.replicas)
        return STATUS_OK;
    return fsm_call_refuse(call, STATUS_CONFLICT,
        "instance %s keeps %u copies, and without %.*s only %u storage nodes would serve: add one"
        " first (`tidectl storage join` says how)",
        census.instance, census.replicas, FSM_NAME(node->name), census.staying_count);
}

static MUST_USE enum status check_successor(
    struct fsm_call *call, const struct meta_node *node, struct uuid uuid)
{
    struct meta_row row;

    if (uuid_equal(uuid, node->uuid))
        return fsm_call_refuse(call, STATUS_INVALID, "a node does not replace itself");
    TRY(storage_get(call, uuid, &row));
    if (meta_node_is_leaving(&row.node))
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "%.*s is drained or removed itself: name the old node first, then one that stays",
            FSM_NAME(row.node.name));
    if (row.node.state != META_NODE_ACTIVE)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "%.*s is down or full: name the old node first, then one that serves and has space",
            FSM_NAME(row.node.name));
    return STATUS_OK;
}

enum status fsm_storage_drain(struct fsm_call *call)
{
    const struct meta_node *wanted = &call->command->row.node;
    bool drains = wanted->mark == META_MARK_DRAIN;
    struct uuid successor = drains ? wanted->replaced_by : (struct uuid){ 0 };
    uint8_t mark = drains ? META_MARK_DRAIN : META_MARK_NONE;
    struct meta_row row;

    if (call->command->row.table != META_TABLE_NODE)
        return fsm_call_refuse(call, STATUS_INVALID, "the node is not named");
    call->is_read = call->command->epoch != 0; /* only asked whether it may */
    TRY(storage_get(call, wanted->uuid, &row));
    if (row.node.state == META_NODE_REMOVED && uuid_is_zero(successor))
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "%.*s was removed, which is not taken back; what it held is copied by itself",
            FSM_NAME(row.node.name));
    if (row.node.mark == mark && uuid_equal(row.node.replaced_by, successor))
        return fsm_call_unchanged(call, &row);
    if (!uuid_is_zero(successor))
        TRY(check_successor(call, &row.node, successor));
    if (drains && !meta_node_is_leaving(&row.node))
        TRY(check_enough(call, &row.node));
    row.node.mark = mark;
    row.node.replaced_by = successor;
    if (call->is_read) {
        fsm_call_add(call, &row);
        return STATUS_OK;
    }
    return fsm_call_put(call, &row);
}

struct naming {
    struct uuid node;
    bool is_named;
};

static bool naming_visit(void *context, const struct meta_row *row)
{
    struct naming *naming = (struct naming *)context;

    naming->is_named = meta_segment_place(&row->segment, naming->node) >= 0 ||
                       uuid_equal(row->segment.incoming, naming->node);
    return !naming->is_named;
}

enum status fsm_storage_check_empty(struct fsm_call *call, const struct meta_node *node)
{
    struct naming naming = { .node = node->uuid };

    if (node->mark != META_MARK_DRAIN)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "node %.*s is there: empty it first with `tidectl storage drain %.*s`; or stop it "
            "first,"
            " and what only its disk has is given up with it",
            FSM_NAME(node->name), FSM_NAME(node->name));
    if (!BUG(call, removed_while_named))
        TRY(store_all(call->store, META_TABLE_SEGMENT, naming_visit, &naming));
    if (naming.is_named)
        return fsm_call_refuse(call, STATUS_CONFLICT,
            "node %.*s still holds segments: `tidectl storage drain %.*s` waits for the last one",
            FSM_NAME(node->name), FSM_NAME(node->name));
    return STATUS_OK;
}

enum status fsm_storage_rebalance(struct fsm_call *call)
{
    bool is_off = call->command->position == 0;

    return store_item_put(
        call->store, STORE_KIND_REBALANCE_OFF, 0, is_off ? BYTES_LITERAL("\1") : BYTES_NONE);
}
