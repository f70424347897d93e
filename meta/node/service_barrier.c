/* Read barriers: the answer is an index at or behind all that was answered before the call. An
 * empty entry in the log proves that we still lead; the calls of one moment share one. */
#include "base/list.h"
#include "meta/node/metadata_node_private.h"

#define BARRIERS_MAX 4096

struct service_barrier {
    struct service_barrier *prev, *next;
    struct rpc_request *request;
    rpc_handler serve; /* NULL: the caller has gone */
};

static void barriers_answer(
    struct metadata_node *node, struct service_barrier *list, enum status status)
{
    struct service_barrier *barrier, *next;

    DL_FOREACH_SAFE(list, barrier, next)
    {
        node->barriers.count--;
        barrier->request->on_cancel = NULL;
        if (status == STATUS_OK && barrier->serve != NULL)
            barrier->serve(barrier->request, node);
        else
            service_refuse(node, barrier->request, status == STATUS_OK ? STATUS_CANCELLED : status);
        mem_free(node->env->mem, barrier);
    }
}

static void barrier_on_done(struct raft_proposal *proposal)
{
    struct metadata_node *node = CONTAINER_OF(proposal, struct metadata_node, barriers.entry);
    struct service_barrier *list = node->barriers.sent;

    node->barriers.sent = NULL;
    node->barriers.has_entry = false;
    barriers_answer(node, list, proposal->status);
    service_barrier_submit(node);
}

void service_barrier_submit(struct metadata_node *node)
{
    if (node->barriers.has_entry || node->barriers.gathered == NULL)
        return;
    if (node->sm.now == NODE_CLOSING) {
        struct service_barrier *list = node->barriers.gathered;

        node->barriers.gathered = NULL;
        barriers_answer(node, list, STATUS_UNAVAILABLE);
        return;
    }
    node->barriers.sent = node->barriers.gathered;
    node->barriers.gathered = NULL;
    node->barriers.has_entry = true;
    node->barriers.entry_count++;
    node->barriers.entry = (struct raft_proposal){ .done = barrier_on_done };
    raft_node_propose(node->raft, &node->barriers.entry);
}

static void barrier_turn(struct env_req *req)
{
    struct metadata_node *node = CONTAINER_OF(req, struct metadata_node, barriers.req);

    node->barriers.has_turn = false;
    service_barrier_submit(node);
}

/* A cancellation is reported only once, so a stream that began afterwards would never end. */
static void on_cancel(struct rpc_request *request)
{
    ((struct service_barrier *)request->context)->serve = NULL;
}

static void barrier_gather(
    struct metadata_node *node, struct rpc_request *request, rpc_handler serve)
{
    if (node->sm.now == NODE_CLOSING || node->barriers.count == BARRIERS_MAX) {
        rpc_request_answer(request,
            node->sm.now == NODE_CLOSING ? STATUS_UNAVAILABLE : STATUS_OVERLOAD, BYTES_NONE);
        return;
    }
    service_operators_note(node, &request->peer); /* tidectl begins with a barrier */
    struct service_barrier *barrier =
        (struct service_barrier *)mem_alloc(node->env->mem, sizeof(*barrier));
    barrier->request = request;
    barrier->serve = serve;
    request->context = barrier;
    request->on_cancel = on_cancel;
    node->barriers.count++;
    DL_APPEND(node->barriers.gathered, barrier);
    if (node->barriers.has_turn)
        return;
    node->barriers.has_turn = true;
    env_defer(node->env, &node->barriers.req, barrier_turn);
}

/* The barrier's own entry is no command: a watch never reaches its index, so the answer is the last
 * command's, which is applied by now. */
static void answer_index(struct rpc_request *request, void *context)
{
    uint8_t bytes[8];
    struct writer out = writer_make(bytes, sizeof(bytes));

    writer_u64_le(&out, watch_index(((struct metadata_node *)context)->watch));
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
}

void service_barrier_on_request(struct rpc_request *request, void *context)
{
    barrier_gather((struct metadata_node *)context, request, answer_index);
}

void service_barrier_before(
    struct metadata_node *node, struct rpc_request *request, rpc_handler serve)
{
    if (metadata_node_is_several(node))
        barrier_gather(node, request, serve);
    else /* A sole voter applies its log before it serves, and it has no successor. */
        serve(request, node);
}
