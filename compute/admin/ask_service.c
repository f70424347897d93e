/* See ask_service.h. The server does not close before each request is answered. */
#include "compute/admin/ask_service.h"

#define ASK_OPEN_MAX    64u /* of all operators, at this node */
#define ASK_WAIT_MS_MAX UINT64_C(600000)

struct service_call {
    struct ask_service *service; /* borrowed */
    struct rpc_request *request;
    struct ask_all ask;
};

static void call_on_done(struct ask_all *ask)
{
    struct service_call *call = CONTAINER_OF(ask, struct service_call, ask);
    struct mem *mem = call->service->env->mem;
    size_t size_bytes = 1;

    for (uint32_t i = 0; i < ask->answer_count; i++)
        size_bytes += ask_answer_bytes(&ask->answers[i]);
    struct writer out = writer_make(mem_realloc(mem, NULL, size_bytes), size_bytes);
    for (uint32_t i = 0; i < ask->answer_count; i++)
        ask_answer_encode(&out, &ask->answers[i]);
    call->service->open_count--;
    rpc_request_answer(call->request, ask->status, writer_slice(&out));
    mem_free(mem, out.base);
    mem_free(mem, call);
}

static void call_on_cancel(struct rpc_request *request)
{
    ask_all_cancel(&((struct service_call *)request->context)->ask);
}

/* A little before the caller gives up, so that it hears which shard did not answer. */
static uint64_t until_ns(struct env *env, const struct rpc_request *request)
{
    uint64_t now_ns = env_now_ns(env), left_ns = ASK_WAIT_MS_MAX * 1000000u;

    if (request->deadline_ns != 0)
        left_ns = u64_min(left_ns, u64_max(request->deadline_ns, now_ns) - now_ns);
    return now_ns + left_ns - left_ns / 8;
}

enum status ask_service_name_caller(const struct tls_peer *peer, struct ask_all *ask)
{
    struct bytes actor = ask->request.actor;
    bool is_voter = peer->role == TLS_ROLE_META;

    if (actor.size_bytes > 0 && !is_voter && peer->role != TLS_ROLE_NONE)
        return STATUS_DENIED;
    if (actor.size_bytes == 0 && is_voter && ask_manner(ask->request.verb) > ASK_QUESTION)
        return STATUS_DENIED;
    ask->user = actor;
    if (!meta_actor_is_tenant(actor)) /* a tenant's records push out none of an operator */
        memcpy(ask->caller.bytes, peer->node_uuid, sizeof(ask->caller.bytes));
    return STATUS_OK;
}

static void on_request(struct rpc_request *request, void *context)
{
    struct ask_service *service = (struct ask_service *)context;
    struct ask_all ask = { .until_ns = until_ns(service->env, request), .done = call_on_done };
    enum status status = ask_request_decode(request->payload, &ask.request);

    if (status == STATUS_OK && ask_manner(ask.request.verb) > ASK_QUESTION &&
        ask.request.note.subject.size_bytes == 0)
        status = STATUS_INVALID;
    if (status == STATUS_OK)
        status = ask_service_name_caller(&request->peer, &ask);
    if (status == STATUS_OK && service->open_count >= ASK_OPEN_MAX)
        status = STATUS_OVERLOAD;
    if (status != STATUS_OK) {
        rpc_request_answer(request, status, BYTES_NONE);
        return;
    }
    struct service_call *call = (struct service_call *)mem_alloc(service->env->mem, sizeof(*call));
    call->service = service;
    call->request = request;
    call->ask = ask;
    service->open_count++;
    request->context = call;
    request->on_cancel = call_on_cancel;
    ask_all_submit(service->asker, &call->ask);
}

void ask_service_serve(struct ask_service *service, struct rpc_server *server)
{
    rpc_server_handle(
        server, ASK_OPERATOR, 1u << TLS_ROLE_OPERATOR | 1u << TLS_ROLE_META, on_request, service);
}
