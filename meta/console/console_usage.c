/* An instance's last seconds, from the leader's memory. The leader calls itself, as others do. */
#include "meta/console/console_private.h"
#include "meta/console/console_route.h"

#define ARENA_BYTES (1u << 20)

struct usage_request {
    struct console_wait wait;
    struct rpc_call call;
    uint32_t second_count; /* asked for */
    struct json_value *object;
};

static void on_answer(struct rpc_call *call)
{
    struct usage_request *op = CONTAINER_OF(call, struct usage_request, call);
    struct console *console = op->wait.console;
    struct http_admin_request *request = console_call_end(&op->wait);
    struct quota_usage usage;
    struct arena arena;

    arena_init(&arena, console->env->mem, ARENA_BYTES);
    if (request != NULL && call->status == STATUS_OK &&
        quota_usage_decode(call->answer, &arena, &usage) == STATUS_OK) {
        json_put(op->object, "seconds", api_json_seconds(&usage, op->second_count));
        console_answer(console, request, op->object);
        op->object = NULL;
    } else if (request != NULL) {
        console_refuse(console, request, CONSOLE_UNAVAILABLE,
            call->status == STATUS_DENIED
                ? "the metadata leader is of an earlier version, which tells no console"
                : "the metadata leader, which counts the traffic, gives no figures now");
    }
    json_release(op->object);
    arena_deinit(&arena);
    mem_free(console->env->mem, op);
}

void console_usage(struct console *console, struct http_admin_request *request,
    const struct meta_instance *instance)
{
    uint8_t payload[16];
    struct writer out = writer_make(payload, sizeof(payload));
    struct meta_row leader;
    uint32_t second_count;

    if (console_route_since(http_admin_argument(request, "since"), &second_count) != STATUS_OK) {
        console_refuse(console, request, CONSOLE_BAD_REQUEST, "since is 1s to 1h, as 90s or 5m");
        return;
    }
    if (console_rows_leader(console, &leader) != STATUS_OK) {
        console_refuse(console, request, CONSOLE_UNAVAILABLE,
            "no metadata node leads, and only a leader counts the traffic");
        return;
    }
    if (!console_call_admit(console, request))
        return;
    struct usage_request *op = (struct usage_request *)mem_alloc(console->env->mem, sizeof(*op));
    console_call_wait(console, request, &op->wait);
    op->second_count = second_count;
    op->object = api_json_usage(instance);
    writer_u64_le(&out, instance->id.value);
    writer_u64_le(&out, 0); /* all of them: only the leader knows which second it is */
    op->call =
        (struct rpc_call){ .method = META_USAGE, .payload = writer_slice(&out), .done = on_answer };
    console_call(console, &leader.node, &op->call);
}
