/* See group_admin.h. */
#include "compute/admin/group_admin.h"

#include "base/text.h"
#include "compute/broker/clients/members.h"
#include "net/proto/mirror_read.h"

#define GROUP_ARENA_BYTES (128u << 20)
#define GROUP_MEMBERS_MS  UINT64_C(2000)

/* ---- lag, reset ------------------------------------------------------------------------------ */

static void lag_on_done(struct ask_all *ask)
{
    struct group_admin_lag *op = CONTAINER_OF(ask, struct group_admin_lag, ask);
    struct arena arena;

    arena_init(&arena, op->admin->env->mem, GROUP_ARENA_BYTES);
    op->status = ask_all_status(ask);
    if (op->status == STATUS_OK)
        op->status =
            group_lag_collect(op->group, ask->answers, ask->answer_count, &arena, &op->lag);
    op->done(op);
    arena_deinit(&arena);
}

void group_admin_lag_submit(struct group_admin *admin, struct group_admin_lag *op)
{
    op->admin = admin;
    op->ask = (struct ask_all){ .request = { .instance = op->instance,
                                    .shard = ASK_EVERY_SHARD,
                                    .verb = ASK_GROUP_LAG,
                                    .bytes = bytes_make(&op->group, sizeof(op->group)) },
        .until_ns = op->until_ns,
        .done = lag_on_done };
    ask_all_submit(admin->asker, &op->ask);
}

static void reset_on_done(struct ask_all *ask)
{
    struct group_admin_reset *op = CONTAINER_OF(ask, struct group_admin_reset, ask);

    op->status = ask_all_status(ask);
    op->done(op);
}

void group_admin_reset_submit(struct group_admin *admin, struct group_admin_reset *op)
{
    const struct view_instance *instance = cluster_view_instance(admin->view, op->group->instance);
    const struct group_reset reset = { op->group->id, (uint8_t)op->to, op->time_ms,
        instance == NULL ? 0 : instance->shard_count, BYTES_NONE };
    struct writer out = writer_make(op->request, sizeof(op->request));

    group_reset_encode(&out, &reset);
    if (instance != NULL)
        group_topic_encode(
            &out, reset.shard_count, op->topic->id, view_topic_layout(op->topic, instance));
    group_reset_text(&reset, op->topic->name, op->detail, sizeof(op->detail));
    (void)text_format(op->access_key, sizeof(op->access_key), "%s", op->user);
    (void)text_format(op->subject, sizeof(op->subject), "%s", op->group->name);
    op->ask = (struct ask_all){ .request = { .instance = op->group->instance,
                                    .shard = ASK_EVERY_SHARD,
                                    .verb = op->is_plan ? ASK_GROUP_PLAN : ASK_GROUP_RESET,
                                    .note = { .subject = bytes_from_text(op->subject),
                                        .detail = bytes_from_text(op->detail) },
                                    .bytes = writer_slice(&out) },
        .user = bytes_from_text(op->access_key),
        .until_ns = op->until_ns,
        .done = reset_on_done };
    ask_all_submit(admin->asker, &op->ask);
}

/* ---- members --------------------------------------------------------------------------------- */

struct members_call {
    struct group_admin_members *op;
    struct rpc_call rpc;
};

/* The answer of this node; its base is the caller's to free. */
static struct writer members_here(
    struct group_admin *admin, struct instance_id instance, struct group_id group)
{
    struct writer out = writer_make(
        mem_realloc(admin->env->mem, NULL, GROUP_MEMBERS_BYTES_MAX), GROUP_MEMBERS_BYTES_MAX);

    members_list(admin->env, admin->sessions, instance, group, &out);
    return out;
}

static void members_take(struct group_admin_members *op, enum status status, struct bytes answer)
{
    if (status != STATUS_OK || group_members_add(&op->members, answer, &op->arena) != STATUS_OK)
        op->silent_count++;
    if (--op->open_count > 0)
        return;
    struct arena arena = op->arena;
    if (op->keep_in != NULL) {
        *op->keep_in = arena;
        op->done(op);
        return;
    }
    op->done(op);
    arena_deinit(&arena);
}

static void members_on_answer(struct rpc_call *rpc)
{
    struct members_call *call = CONTAINER_OF(rpc, struct members_call, rpc);
    struct mem *mem = call->op->admin->env->mem;

    members_take(call->op, rpc->status, rpc->answer);
    mem_free(mem, call);
}

static void members_ask(const struct view_node *row, void *context)
{
    struct group_admin_members *op = (struct group_admin_members *)context;
    struct group_admin *admin = op->admin;
    const uint64_t request[] = { op->instance.value, op->group.value };

    if (uuid_equal(row->uuid, admin->self->uuid))
        return;
    if (!forward_is_up(admin->forwarder, row->uuid) ||
        *cluster_view_format(admin->view) < ASK_FORMAT) {
        op->silent_count++;
        return;
    }
    struct members_call *call = (struct members_call *)mem_alloc(admin->env->mem, sizeof(*call));
    call->op = op;
    call->rpc = (struct rpc_call){ .method = GROUP_MEMBERS,
        .payload = bytes_make(request, sizeof(request)),
        .deadline_ns = env_now_ns(admin->env) + GROUP_MEMBERS_MS * 1000000u,
        .done = members_on_answer };
    op->open_count++;
    forward_call_node(admin->forwarder, row->uuid, &call->rpc);
}

static void members_on_begun(struct env_req *req)
{
    struct group_admin_members *op = CONTAINER_OF(req, struct group_admin_members, req);
    struct mem *mem = op->admin->env->mem;
    struct writer here = members_here(op->admin, op->instance, op->group);

    cluster_view_each_compute(op->admin->view, members_ask, op);
    members_take(op, STATUS_OK, writer_slice(&here));
    mem_free(mem, here.base);
}

void group_admin_members_submit(struct group_admin *admin, struct group_admin_members *op)
{
    op->admin = admin;
    op->members = (struct group_members){ 0 };
    op->silent_count = 0;
    op->open_count = 1; /* this node */
    arena_init(&op->arena, admin->env->mem, GROUP_ARENA_BYTES);
    env_defer(admin->env, &op->req, members_on_begun);
}

static void members_on_request(struct rpc_request *request, void *context)
{
    struct group_admin *admin = (struct group_admin *)context;
    struct reader in = { request->payload };
    struct instance_id instance;
    struct group_id group;

    if (reader_u64_le(&in, &instance.value) != STATUS_OK ||
        reader_u64_le(&in, &group.value) != STATUS_OK || group.value == 0) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    struct writer out = members_here(admin, instance, group);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
    mem_free(admin->env->mem, out.base);
}

static void clients_on_request(struct rpc_request *request, void *context)
{
    struct group_admin *admin = (struct group_admin *)context;
    struct reader in = { request->payload };
    struct instance_id instance;

    if (reader_u64_le(&in, &instance.value) != STATUS_OK) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    struct writer out = writer_make(
        mem_realloc(admin->env->mem, NULL, GROUP_MEMBERS_BYTES_MAX), GROUP_MEMBERS_BYTES_MAX);
    members_list_instance(admin->env, admin->sessions, instance, &out);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
    mem_free(admin->env->mem, out.base);
}

void group_admin_serve(struct group_admin *admin, struct rpc_server *server)
{
    rpc_server_handle(server, MIRROR_CLIENTS, 1u << TLS_ROLE_OPERATOR, clients_on_request, admin);
    rpc_server_handle(server, GROUP_MEMBERS,
        1u << TLS_ROLE_OPERATOR | 1u << TLS_ROLE_META | 1u << TLS_ROLE_COMPUTE, members_on_request,
        admin);
}
