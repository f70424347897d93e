/* The group that a request names. One that is not there is created, if the node may. Only so many
 * creations are on their way at once: thousands would keep the node's renewals waiting. */
#include "base/list.h"
#include "base/text.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "net/rpc/meta_client.h"
#include "net/proto/group_defaults.h"

#define OP_CREATE_LIMIT_MS 2000

static void op_find_group(struct grpc_op *op);

static void refuse_uncreated(struct grpc_op *op)
{
    grpc_op_refuse_with(op, CODE_INTERNAL_SERVER_ERROR,
        "the metadata service does not answer, so group \"%.*s\" cannot be created: try again",
        (int)op->name.size_bytes, (const char *)op->name.base);
}

/* One creation has ended. The group of the next may be there by now, or its client gone. */
static void creators_go_on(struct grpc_gateway *gateway)
{
    gateway->creating_count--;
    while (gateway->creators != NULL && gateway->creating_count < GATEWAY_CREATIONS_MAX) {
        struct grpc_op *op = gateway->creators;

        DL_DELETE2(gateway->creators, op, creator_prev, creator_next);
        if (!grpc_op_resume(op))
            continue;
        /* Without a deadline: Telemetry of the clients for Node and Rust. */
        if (op->call->deadline_ns == 0 || env_turn_ns(gateway->env) < op->until_ns)
            op_find_group(op);
        else
            refuse_uncreated(op);
    }
}

/* The group is there now (or somebody else's was first): the view only has to see it. */
static void op_on_group_created(struct meta_client_call *call)
{
    struct grpc_op *op = (struct grpc_op *)call->context;
    enum status status = call->status;
    char text[META_TEXT_BYTES_MAX + 1];

    (void)text_copy(text, sizeof(text), call->answer.text);
    creators_go_on(op->gateway);
    if (!grpc_op_resume(op))
        return;
    if (status == STATUS_OK || status == STATUS_EXISTS || status == STATUS_CONFLICT) {
        grpc_op_reach(op, call->answer.index, op_find_group);
    } else if (status_class(status) == STATUS_CLASS_FINAL) {
        grpc_op_refuse_with(op, CODE_ILLEGAL_CONSUMER_GROUP, "group \"%.*s\" cannot be created: %s",
            (int)op->name.size_bytes, (const char *)op->name.base,
            text[0] != 0 ? text : status_text(status));
    } else {
        refuse_uncreated(op);
    }
}

static void op_create_group(struct grpc_op *op)
{
    if (op->gateway->creating_count == GATEWAY_CREATIONS_MAX) {
        grpc_op_hold(op);
        DL_APPEND2(op->gateway->creators, op, creator_prev, creator_next);
        return;
    }
    op->create = (struct meta_client_call *)grpc_op_alloc(op, sizeof(*op->create));
    if (op->create == NULL)
        return;
    op->gateway->creating_count++;
    op->create->method = META_COMMAND;
    op->create->command = (struct meta_command){ .type = META_GROUP_CREATE,
        .row = { .table = META_TABLE_GROUP,
            .group = { .instance = op->grant.instance,
                .name = op->name,
                .max_attempts = GROUP_ATTEMPTS_DEFAULT,
                .retry = META_RETRY_LADDER } } };
    op->create->deadline_ns = env_now_ns(op->gateway->env) + OP_CREATE_LIMIT_MS * 1000000u;
    op->create->done = op_on_group_created;
    op->create->context = op;
    grpc_op_hold(op);
    meta_client_call(op->node->meta, op->create);
}

static void op_find_group(struct grpc_op *op)
{
    const struct view_group *group =
        cluster_view_group(op->node->view, op->grant.instance, op->name);

    if (group != NULL) {
        op->is_confirmed = false;
        op->on_group(op, group);
    } else if (op->node->config->auto_create_group && op->create == NULL && !op->rpc->is_admin) {
        op_create_group(op); /* which leaves an equal one alone: no question before it */
    } else if (!op->is_confirmed && op->create == NULL) {
        grpc_op_confirm(op, op_find_group);
    } else {
        grpc_op_refuse_missing(op, CODE_CONSUMER_GROUP_NOT_FOUND, "group");
    }
}

void grpc_op_group(struct grpc_op *op, struct bytes name, grpc_op_group_next next)
{
    op->name = name;
    op->on_group = next;
    op->create = NULL;
    op_find_group(op);
}
