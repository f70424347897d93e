/* Requests that wait for other nodes, and their calls. */
#include "base/assert.h"
#include "base/text.h"
#include "meta/console/console_private.h"

#define WAITING_MAX 64u
#define CALL_NS     UINT64_C(2000000000)

bool console_call_has_space(struct console *console, struct http_admin_request *request)
{
    if (console->waiting_count < WAITING_MAX)
        return true;
    console_refuse(console, request, CONSOLE_UNAVAILABLE, "too many requests wait for other nodes");
    return false;
}

static void wait_on_cancel(struct http_admin_request *request)
{
    ((struct console_wait *)request->context)->request = NULL;
}

void console_call_wait(
    struct console *console, struct http_admin_request *request, struct console_wait *wait)
{
    *wait = (struct console_wait){ console, request };
    request->context = wait;
    request->on_cancel = wait_on_cancel;
    console->waiting_count++;
}

struct http_admin_request *console_call_end(struct console_wait *wait)
{
    ASSERT(wait->console->waiting_count > 0);
    wait->console->waiting_count--;
    return wait->request;
}

void console_call(struct console *console, const struct meta_node *node, struct rpc_call *call)
{
    struct rpc_peers *client =
        node->role == META_ROLE_META ? console->voters.client : console->owners.client;
    struct env_address address = { 0 };

    /* Without an address the call ends UNAVAILABLE. */
    if (text_parse_address(node->rpc, address.host, sizeof(address.host), &address.port) ==
        STATUS_OK)
        rpc_peers_node(client, node->uuid, &address);
    call->deadline_ns = env_now_ns(console->env) + CALL_NS;
    rpc_peers_call(client, node->uuid, call);
}
