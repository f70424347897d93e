/* One request is one forward_op, in service->ops until it is answered:
 *
 *   held (the shard is on its way here) <--> at the shard --> answered, gone
 *
 * An operation that its shard has taken goes its way even if the caller is gone: then its answer is
 * dropped. Interests are taken back. */
#include "compute/router/forward_service.h"

#include "base/assert.h"
#include "base/list.h"
#include "compute/quota/sharing.h"
#include "compute/router/forward_codec.h"
#include "net/rpc/rpc_server.h"

#define SEND_HOLD_MS            250u
#define FORWARD_REQUESTS_MAX    65536
#define FORWARD_INTERESTS_MAX   (FORWARD_REQUESTS_MAX / 4 * 3) /* parked polls and pulls */
#define FORWARD_OP_ARENA_BYTES  (64u << 20)
#define FORWARD_WAIT_MS_MAX     20000 /* for a request without a deadline */

struct forward_op {
    uint64_t begun_ns;
    struct forward_service *service;
    struct rpc_request *request;
    struct router_request route;
    struct instance_id parker; /* its instance, if it may park and so counts */
    bool is_counted;
    bool may_not_park;        /* a pull that wanted to, when too many were parked */
    struct arena arena;
    union {
        union forward_any_op any;
        struct shard_interest interest; /* of FORWARD_INTEREST */
    };
    struct forward_op *prev, *next;
};

struct forward_service {
    struct forward_service_options options;
    struct env *env;
    struct rpc_server *server; /* NULL: closed */
    struct forward_op *ops;
    struct sharing interests; /* the ops that may park */
    bool is_closing;
    void (*closed)(void *context);
    void *context;
};

/* ---- answers --------------------------------------------------------------------------------- */

static void op_answer(struct forward_op *op, enum status status, struct bytes payload)
{
    struct forward_service *service = op->service;

    if (op->is_counted)
        sharing_remove(&service->interests, op->parker, 1);
    rpc_request_answer(op->request, status, payload);
    DL_DELETE(service->ops, op);
    arena_deinit(&op->arena);
    mem_free(service->env->mem, op);
}

static void op_on_done(struct shard_op *head)
{
    struct forward_op *op = (struct forward_op *)head->context;
    struct mem *mem = op->service->env->mem;
    struct forward_buffer buffer;

    if (!op->request->is_cancelled && router_request_retry(&op->route, head->status))
        return;
    if (op->may_not_park && head->status == STATUS_NOT_FOUND &&
        op->any.pull.next_offset == op->any.pull.offset)
        head->status = STATUS_OVERLOAD; /* or its gateway would ask again at once */
    forward_buffer_init(&buffer, mem, forward_codec_answer_bytes(head));
    forward_codec_answer_encode(&buffer.out, head);
    op_answer(op, head->status, writer_slice(&buffer.out));
    forward_buffer_deinit(&buffer, mem);
}

static void op_on_ready(struct shard_interest *interest)
{
    op_answer((struct forward_op *)interest->context, STATUS_OK, BYTES_NONE);
}

/* ---- steps ----------------------------------------------------------------------------------- */

/* A shard that is on its way here is waited for. No other node is asked. */
static enum status op_find(struct router_request *route, struct router_target *out)
{
    struct forward_op *op = CONTAINER_OF(route, struct forward_op, route);
    const struct forward_service_options *options = &op->service->options;

    out->shard = ownership_serving(options->ownership, route->shard);
    if (out->shard != NULL) {
        out->place = ROUTER_HERE;
        return STATUS_OK;
    }
    route->until_ns = op->request->deadline_ns != 0
                          ? op->request->deadline_ns
                          : env_now_ns(options->env) + (uint64_t)FORWARD_WAIT_MS_MAX * 1000000u;
    /* It may have been sent here for balance alone, by a node that has a shard that serves. */
    if (op->request->method == FORWARD_SEND && cluster_view_is_elastic(options->view))
        route->until_ns = u64_min(route->until_ns, op->begun_ns + SEND_HOLD_MS * UINT64_C(1000000));
    const struct view_shard *row = cluster_view_shard(options->view, route->shard);
    bool is_ours = row != NULL && uuid_equal(row->row.desired, options->self->uuid);
    return is_ours && !op->service->is_closing ? STATUS_OK : STATUS_NOT_OWNER;
}

static void op_attempt(struct router_request *route)
{
    struct forward_op *op = CONTAINER_OF(route, struct forward_op, route);

    if (op->request->method == FORWARD_INTEREST)
        shard_interest_add(route->target.shard, &op->interest);
    else
        router_enter(op->service->options.router, route->target.shard, route->shard, &op->any.head,
            op->request->deadline_ns);
}

static void op_give_up(struct router_request *route, enum status status)
{
    (void)status;
    op_answer(CONTAINER_OF(route, struct forward_op, route), STATUS_NOT_OWNER, BYTES_NONE);
}

static const struct router_steps op_steps = {
    .find = op_find, .attempt = op_attempt, .give_up = op_give_up
};

static void op_on_cancel(struct rpc_request *request)
{
    struct forward_op *op = (struct forward_op *)request->context;

    if (router_request_cancel(&op->route)) {
        op_answer(op, STATUS_CANCELLED, BYTES_NONE);
    } else if (request->method == FORWARD_INTEREST) {
        shard_interest_remove(&op->interest);
        op_answer(op, STATUS_CANCELLED, BYTES_NONE);
    } else {
        router_cancel_entered(op->service->options.router, &op->any.head);
    }
}

/* ---- requests -------------------------------------------------------------------------------- */

static enum status op_decode(struct forward_op *op)
{
    const struct rpc_request *request = op->request;

    if (request->method == FORWARD_INTEREST) {
        op->interest.ready = op_on_ready;
        op->interest.context = op;
        return forward_codec_interest_decode(
            request->payload, &op->arena, &op->route.shard, &op->interest);
    }
    op->any.head.done = op_on_done;
    op->any.head.context = op;
    return forward_codec_request_decode(
        request->method, request->payload, &op->arena, &op->route.shard, &op->any);
}

/* Tells an operator why a shard of this node is not served. */
static void service_on_report(struct rpc_request *request, void *context)
{
    struct forward_service *service = (struct forward_service *)context;
    struct reader in = { request->payload };
    uint8_t bytes[SHARD_REPORT_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct shard_report report;
    struct shard_id id;

    if (reader_u64_le(&in, &id.value) != STATUS_OK) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    if (!ownership_report(service->options.ownership, id, &report)) {
        rpc_request_answer(request, STATUS_NOT_OWNER, BYTES_NONE);
        return;
    }
    shard_report_encode(&out, &report);
    ASSERT(!out.failed);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
}

static enum status op_count_interest(struct forward_op *op)
{
    struct forward_service *service = op->service;
    struct cluster_view *view = service->options.view;
    const struct view_shard *row = cluster_view_shard(view, op->route.shard);

    op->parker = row == NULL ? (struct instance_id){ 0 } : row->row.instance;
    op->is_counted = sharing_take(view, &service->interests, op->parker, FORWARD_INTERESTS_MAX);
    return op->is_counted ? STATUS_OK : STATUS_OVERLOAD;
}

static void service_on_request(struct rpc_request *request, void *context)
{
    struct forward_service *service = (struct forward_service *)context;
    struct forward_op *op;

    if (service->is_closing) {
        rpc_request_answer(request, STATUS_NOT_OWNER, BYTES_NONE);
        return;
    }
    op = (struct forward_op *)mem_alloc(service->env->mem, sizeof(*op));
    op->service = service;
    op->request = request;
    op->begun_ns = env_turn_ns(service->env);
    op->route.steps = &op_steps;
    arena_init(&op->arena, service->env->mem, FORWARD_OP_ARENA_BYTES);
    DL_APPEND(service->ops, op);
    request->context = op;
    request->on_cancel = op_on_cancel;
    service->options.self->used_ns = env_turn_ns(service->options.env);
    service->options.metrics->forward_served_count += request->method != FORWARD_INTEREST;
    enum status status = op_decode(op);
    if (status == STATUS_OK && request->method == FORWARD_INTEREST)
        status = op_count_interest(op);
    if (status == STATUS_OK && request->method == FORWARD_PULL && op->any.pull.is_waiting) {
        op->may_not_park = op_count_interest(op) != STATUS_OK; /* it still gets what is there */
        op->any.pull.is_waiting = !op->may_not_park;
    }
    if (status != STATUS_OK)
        op_answer(op, status, BYTES_NONE);
    else
        router_request_start(service->options.router, &op->route, NULL);
}

/* ---- life ------------------------------------------------------------------------------------ */

enum status forward_service_open(const struct forward_service_options *options,
    const struct env_address *address, struct forward_service **out, uint32_t *holder_pid)
{
    struct rpc_server_options server = { .env = options->env,
        .address = *address,
        .tls = options->tls,
        .inflight_limit = FORWARD_REQUESTS_MAX };
    struct forward_service *service =
        (struct forward_service *)mem_alloc(options->env->mem, sizeof(*service));

    memcpy(server.cluster_uuid, options->self->cluster.bytes, sizeof(server.cluster_uuid));
    service->options = *options;
    service->env = options->env;
    enum status status = rpc_server_open(&server, &service->server, holder_pid);
    if (status != STATUS_OK) {
        mem_free(options->env->mem, service);
        return status;
    }
    for (uint16_t method = FORWARD_SEND; method < FORWARD_CLIENTS; method++)
        rpc_server_handle(
            service->server, method, 1u << TLS_ROLE_COMPUTE, service_on_request, service);
    rpc_server_handle(
        service->server, FORWARD_RECALL, 1u << TLS_ROLE_COMPUTE, service_on_request, service);
    rpc_server_handle(service->server, SHARD_REPORT, 1u << TLS_ROLE_OPERATOR | 1u << TLS_ROLE_META,
        service_on_report, service);
    rpc_server_handle(
        service->server, FORWARD_ASK, 1u << TLS_ROLE_COMPUTE, service_on_request, service);
    *out = service;
    return STATUS_OK;
}

struct rpc_server *forward_service_server(struct forward_service *service)
{
    return service->server;
}

void forward_service_shard_gone(struct forward_service *service, const struct shard *shard)
{
    struct forward_op *op, *next;

    DL_FOREACH_SAFE(service->ops, op, next)
    {
        if (op->request->method != FORWARD_INTEREST || op->interest.shard != shard)
            continue;
        shard_interest_remove(&op->interest);
        op_answer(op, STATUS_NOT_OWNER, BYTES_NONE);
    }
}

static void service_on_closed(void *context)
{
    struct forward_service *service = (struct forward_service *)context;
    void (*closed)(void *context) = service->closed;
    void *closed_context = service->context;

    ASSERT(service->ops == NULL);
    mem_free(service->env->mem, service);
    closed(closed_context);
}

void forward_service_close(
    struct forward_service *service, void (*closed)(void *context), void *context)
{
    ASSERT(!service->is_closing);
    service->is_closing = true;
    service->closed = closed;
    service->context = context;
    rpc_server_close(service->server, service_on_closed, service);
}
