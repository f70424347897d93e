/* A metadata node tells its zone. That is not part of registering: a leader of format 8 cannot read
 * a row with a zone, and the format may rise at any time after. */
#include "meta/node/metadata_node_private.h"

#define CALL_NS 3000000000u

static void on_done(struct meta_client_call *call)
{
    ((struct metadata_node *)call->context)->zone.count--;
}

void metadata_node_zone_look(struct metadata_node *node)
{
    const struct node_identity *id = &node->id.identity;
    struct bytes zone = bytes_from_text(node->config->zone);
    struct meta_row row;

    if (node->zone.count > 0 || zone.size_bytes == 0 ||
        store_format(node->store) < META_ZONE_FORMAT ||
        store_node(node->store, store_scratch(node->store), id->node, &row) != STATUS_OK ||
        row.node.incarnation != id->incarnation || bytes_equal(row.node.zone, zone))
        return;
    const struct meta_command command = { .type = META_NODE_ZONE,
        .row = { .table = META_TABLE_NODE,
            .node = { .uuid = id->node,
                .role = META_ROLE_META,
                .incarnation = id->incarnation,
                .zone = zone } } };
    if (node->registration.client == NULL) { /* a sole voter */
        struct propose_command *op = (struct propose_command *)propose_create(
            &node->propose, sizeof(*op), &node->zone.count, NULL, NULL);

        op->command = command;
        propose_submit(&node->propose, NULL, op);
        return;
    }
    node->zone.count++;
    node->zone.call = (struct meta_client_call){ .method = META_COMMAND,
        .command = command,
        .deadline_ns = env_now_ns(node->env) + CALL_NS,
        .done = on_done,
        .context = node };
    meta_client_call(node->registration.client, &node->zone.call);
}
