/* See rpc_fixture.h. */
#include "net/tests/rpc_fixture.h"

#include <criterion/criterion.h>

/* ---- server ---------------------------------------------------------------------------------- */

static void rpc_on_echo(struct rpc_request *request, void *context)
{
    struct rpc_fixture *rpc = (struct rpc_fixture *)context;

    rpc->last_peer = request->peer;
    rpc->last_deadline_ns = request->deadline_ns;
    rpc_request_answer(request, STATUS_OK, request->payload);
}

static void rpc_on_fail(struct rpc_request *request, void *context)
{
    (void)context;
    rpc_request_answer(request, STATUS_FENCED, BYTES_LITERAL("epoch 7"));
}

static void rpc_on_held_cancel(struct rpc_request *request)
{
    struct rpc_fixture *rpc = (struct rpc_fixture *)request->context;

    rpc->cancel_count++;
    rpc->has_cancel = true;
    fixture_wake(rpc->fixture);
}

static void rpc_on_hold(struct rpc_request *request, void *context)
{
    struct rpc_fixture *rpc = (struct rpc_fixture *)context;

    cr_assert_lt(rpc->held_count, RPC_HELD_MAX);
    request->context = rpc;
    request->on_cancel = rpc_on_held_cancel;
    rpc->held[rpc->held_count++] = request;
    rpc->has_held = rpc->held_count >= rpc->wanted_held;
    fixture_wake(rpc->fixture);
}

static void rpc_items_step(struct env_timer *timer)
{
    static const uint8_t zeros[RPC_ITEM_BYTES] = { 0 };
    struct rpc_fixture *rpc = CONTAINER_OF(timer, struct rpc_fixture, items_timer);

    while (rpc->items_sent < rpc->items_wanted) {
        uint8_t *item = (uint8_t *)mem_alloc(rpc->fixture->env->mem, RPC_ITEM_BYTES);
        memcpy(item, zeros, RPC_ITEM_BYTES);
        item[0] = (uint8_t)rpc->items_sent;
        bool taken = rpc_request_item(rpc->items, bytes_make(item, RPC_ITEM_BYTES));
        mem_free(rpc->fixture->env->mem, item);
        if (!taken) {
            rpc->items_congested++;
            env_timer_after_ms(rpc->fixture->env, &rpc->items_timer, 1, rpc_items_step);
            return;
        }
        rpc->items_sent++;
    }
    rpc_request_answer(rpc->items, STATUS_OK, BYTES_LITERAL("end"));
    rpc->items = NULL;
}

static void rpc_on_items_cancel(struct rpc_request *request)
{
    struct rpc_fixture *rpc = (struct rpc_fixture *)request->context;

    rpc->items_cancelled = true;
}

static void rpc_on_items(struct rpc_request *request, void *context)
{
    struct rpc_fixture *rpc = (struct rpc_fixture *)context;

    cr_assert_null(rpc->items);
    request->context = rpc;
    request->on_cancel = rpc_on_items_cancel;
    rpc->items = request;
    rpc->items_wanted = request->payload.base[0];
    rpc->items_sent = 0;
    rpc_items_step(&rpc->items_timer);
}

void rpc_fixture_server(struct rpc_fixture *rpc, const struct rpc_server_options *given)
{
    struct rpc_server_options options = *given;
    const uint32_t all = UINT32_MAX;
    uint32_t holder_pid = 0;

    options.env = rpc->fixture->env;
    memcpy(options.address.host, rpc->fixture->host, sizeof(rpc->fixture->host));
    if (options.cluster_uuid[0] == 0)
        net_uuid(1, options.cluster_uuid);
    cr_assert_eq(rpc_server_open(&options, &rpc->server, &holder_pid), STATUS_OK);
    rpc_server_address(rpc->server, &rpc->address);
    memcpy(rpc->address.host, rpc->fixture->host, sizeof(rpc->fixture->host));
    rpc_server_handle(rpc->server, RPC_FAIL, all, rpc_on_fail, rpc);
    rpc_server_handle(rpc->server, RPC_ECHO, all, rpc_on_echo, rpc);
    rpc_server_handle(rpc->server, RPC_META_ONLY, 1u << TLS_ROLE_META, rpc_on_echo, rpc);
    rpc_server_handle(rpc->server, RPC_HOLD, all, rpc_on_hold, rpc);
    rpc_server_handle(rpc->server, RPC_ITEMS, all, rpc_on_items, rpc);
    rpc->is_server_closed = false;
}

static void rpc_on_server_closed(void *context)
{
    struct rpc_fixture *rpc = (struct rpc_fixture *)context;

    rpc->is_server_closed = true;
    fixture_wake(rpc->fixture);
}

/* Also answers what is still held: the server waits for it. */
void rpc_fixture_close_server(struct rpc_fixture *rpc)
{
    rpc_server_close(rpc->server, rpc_on_server_closed, rpc);
    cr_assert(!rpc->is_server_closed);
    rpc_fixture_answer_held(rpc, STATUS_CANCELLED);
    fixture_run(rpc->fixture, &rpc->is_server_closed);
    rpc->server = NULL;
}

void rpc_fixture_wait_held(struct rpc_fixture *rpc, unsigned count)
{
    rpc->wanted_held = count;
    rpc->has_held = rpc->held_count >= count;
    fixture_run(rpc->fixture, &rpc->has_held);
}

void rpc_fixture_answer_held(struct rpc_fixture *rpc, enum status status)
{
    for (unsigned i = 0; i < rpc->held_count; i++)
        rpc_request_answer(rpc->held[i], status, rpc->held[i]->payload);
    rpc->held_count = 0;
}

/* ---- client ---------------------------------------------------------------------------------- */

static void rpc_on_state(struct rpc_client *client, bool is_up, enum status reason, void *context)
{
    struct rpc_fixture *rpc = (struct rpc_fixture *)context;

    cr_assert(client == rpc->client);
    cr_assert_eq(rpc_client_is_up(client), is_up);
    rpc->is_up = is_up;
    rpc->is_down = !is_up;
    rpc->reason = reason;
    if (is_up)
        rpc->up_count++;
    else
        rpc->down_count++;
    fixture_wake(rpc->fixture);
}

void rpc_fixture_client(struct rpc_fixture *rpc, const struct rpc_client_options *given)
{
    struct rpc_client_options options = *given;

    options.env = rpc->fixture->client;
    options.address = rpc->address;
    if (options.cluster_uuid[0] == 0)
        net_uuid(1, options.cluster_uuid);
    options.on_state = rpc_on_state;
    options.context = rpc;
    rpc->is_client_closed = false;
    rpc->client = rpc_client_create(&options);
    cr_assert(!rpc_client_is_up(rpc->client));
    cr_assert_eq(rpc_client_address(rpc->client)->port, rpc->address.port);
}

static void rpc_on_client_closed(void *context)
{
    struct rpc_fixture *rpc = (struct rpc_fixture *)context;

    rpc->is_client_closed = true;
    fixture_wake(rpc->fixture);
}

void rpc_fixture_close_client(struct rpc_fixture *rpc)
{
    rpc_client_close(rpc->client, rpc_on_client_closed, rpc);
    cr_assert(!rpc->is_client_closed);
    fixture_run(rpc->fixture, &rpc->is_client_closed);
    rpc->client = NULL;
}

void rpc_fixture_close(struct rpc_fixture *rpc)
{
    rpc_fixture_close_client(rpc);
    rpc_fixture_close_server(rpc);
}

/* ---- calls ----------------------------------------------------------------------------------- */

static void rpc_probe_on_done(struct rpc_call *call)
{
    struct rpc_probe *probe = CONTAINER_OF(call, struct rpc_probe, call);

    cr_assert(!probe->is_submitting, "done inside rpc_client_call");
    cr_assert(!probe->is_done, "done twice");
    probe->is_done = true;
    probe->status = call->status;
    probe->answer_bytes = call->answer.size_bytes;
    if (probe->answer_bytes > 0) {
        probe->answer = (uint8_t *)mem_alloc(probe->rpc->fixture->client->mem, probe->answer_bytes);
        memcpy(probe->answer, call->answer.base, probe->answer_bytes);
    }
    if (probe->then != NULL)
        probe->then(probe);
    fixture_wake(probe->rpc->fixture);
}

static void rpc_probe_on_item(struct rpc_call *call, struct bytes item)
{
    struct rpc_probe *probe = CONTAINER_OF(call, struct rpc_probe, call);

    cr_assert(!probe->is_done);
    cr_assert_eq(item.size_bytes, RPC_ITEM_BYTES);
    cr_assert_eq(item.base[0], (uint8_t)probe->item_count);
    probe->item_count++;
}

void rpc_probe_start(struct rpc_probe *probe, struct rpc_fixture *rpc, uint16_t method,
    struct bytes payload, uint64_t deadline_ms)
{
    void (*then)(struct rpc_probe *) = probe->then;

    memset(probe, 0, sizeof(*probe));
    probe->then = then;
    probe->rpc = rpc;
    probe->call.method = method;
    probe->call.payload = payload;
    if (deadline_ms > 0)
        probe->call.deadline_ns = env_now_ns(rpc->fixture->client) + deadline_ms * 1000000;
    if (method == RPC_ITEMS)
        probe->call.on_item = rpc_probe_on_item;
    probe->call.done = rpc_probe_on_done;
    probe->is_submitting = true;
    rpc_client_call(rpc->client, &probe->call);
    probe->is_submitting = false;
}

void rpc_probe_wait(struct rpc_probe *probe)
{
    fixture_run(probe->rpc->fixture, &probe->is_done);
}

void rpc_probe_deinit(struct rpc_probe *probe)
{
    mem_free(probe->rpc->fixture->client->mem, probe->answer);
    probe->answer = NULL;
}

void rpc_probe_expect(struct rpc_fixture *rpc, uint16_t method, struct bytes payload,
    uint64_t deadline_ms, enum status status)
{
    struct rpc_probe probe = { .is_done = false };

    rpc_probe_start(&probe, rpc, method, payload, deadline_ms);
    rpc_probe_wait(&probe);
    cr_assert_eq(
        probe.status, status, "%s instead of %s", status_name(probe.status), status_name(status));
    if (status == STATUS_OK)
        cr_assert(bytes_equal(bytes_make(probe.answer, probe.answer_bytes), payload));
    rpc_probe_deinit(&probe);
}
