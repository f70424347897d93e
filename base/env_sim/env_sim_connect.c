/* How streams between simulated nodes come to be. A connect finds, after a drawn delay, a listener
 * of the node of that name (a node knows itself by the loopback names too), makes both endpoints,
 * and the accept follows after another delay. While the way there or back is cut it hangs, until it
 * is healed or for CONNECT_HANG_NS. */
#include "base/env_sim/env_sim_private.h"

#include "base/assert.h"

#define CONNECT_HANG_NS  (127ull * 1000000000u) /* six SYNs of Linux */
#define PORT_ANY_FIRST   49152
#define HOLDER_PID_FIRST 1000 /* of node 0, for "port in use" */

struct env_listener {
    struct env_listener *prev, *next; /* of the node */
    struct env_sim_node *node;
    struct env_address address;
    env_accept_cb on_accept;
    void *context;
};

/* ---- listeners, connects --------------------------------------------------------------------- */

static struct env_listener *listener_find(struct env_sim_node *node, uint16_t port)
{
    struct env_listener *listener;

    DL_FOREACH(node->listeners, listener)
    {
        if (listener->address.port == port)
            return listener;
    }
    return NULL;
}

static uint16_t port_take(struct env_sim_node *node)
{
    do {
        node->port_next =
            node->port_next == UINT16_MAX ? PORT_ANY_FIRST : (uint16_t)(node->port_next + 1);
    } while (listener_find(node, node->port_next) != NULL);
    return node->port_next;
}

enum status env_sim_connect_listen(struct env *env, const struct env_listen_options *options,
    struct env_listener **out, uint32_t *holder_pid)
{
    struct env_sim_node *node = sim_node(env);

    ASSERT(options->inherited_fd < 0);
    if (!node->is_up)
        return STATUS_IO;
    if (options->address.port != 0 && listener_find(node, options->address.port) != NULL) {
        if (holder_pid != NULL)
            *holder_pid = HOLDER_PID_FIRST + node->index;
        return STATUS_IN_USE;
    }
    struct env_listener *listener =
        (struct env_listener *)mem_alloc(&node->space_mem, sizeof(*listener));
    listener->node = node;
    listener->address = options->address;
    listener->on_accept = options->on_accept;
    listener->context = options->context;
    if (listener->address.port == 0)
        listener->address.port = port_take(node);
    DL_APPEND(node->listeners, listener);
    *out = listener;
    return STATUS_OK;
}

void env_sim_connect_listener_address(struct env_listener *listener, struct env_address *out)
{
    *out = listener->address;
}

void env_sim_connect_listener_close(
    struct env *env, struct env_req *req, struct env_listener *listener)
{
    struct env_stream *stream;

    if (!env_sim_submit(sim_node(env), req, SIM_LISTENER_CLOSE, 1000))
        return;
    sim_req(req)->listener = listener;
    DL_DELETE(listener->node->listeners, listener);
    DL_FOREACH(listener->node->streams, stream)
    {
        if (stream->listener == listener)
            stream->listener = NULL; /* its accept event finds that out */
    }
}

void env_sim_connect_submit(struct env *env, struct env_req *req, const struct env_address *address,
    struct env_stream **out)
{
    struct env_sim_node *node = sim_node(env);

    if (!env_sim_submit(node, req, SIM_CONNECT, env_sim_stream_draw_ns(node->world)))
        return;
    sim_req(req)->connect.out = out;
    sim_req(req)->connect.address = *address;
}

/* Itself by its loopback names; NULL: no such name. */
static struct env_sim_node *node_find(struct env_sim_node *self, const char *host)
{
    static const char *const own[] = { "127.0.0.1", "localhost", "::1", "0.0.0.0", "::" };

    for (size_t i = 0; i < ARRAY_COUNT(own); i++) {
        if (strcmp(host, own[i]) == 0)
            return self;
    }
    for (uint32_t i = 0; i < self->world->node_count; i++) {
        if (strcmp(host, self->world->nodes[i]->name) == 0)
            return self->world->nodes[i];
    }
    return NULL;
}

static enum status connect_pair(struct env_sim_node *node, struct sim_req *sim)
{
    const struct env_address *address = &sim->connect.address;
    struct env_sim_node *other = node_find(node, address->host);

    if (other == NULL)
        return STATUS_NOT_FOUND;
    struct env_listener *listener = other->is_up ? listener_find(other, address->port) : NULL;
    if (listener == NULL)
        return STATUS_UNAVAILABLE;
    const char *peer_host = other == node ? "127.0.0.1" : node->name;
    struct env_stream *here = env_sim_stream_create(node, other, address->host, address->port);
    struct env_stream *there = env_sim_stream_create(other, node, peer_host, port_take(node));
    here->peer = there;
    there->peer = here;
    there->listener = listener;
    env_sim_event_start(other, &there->accept, SIM_STREAM_ACCEPT,
        node->world->now_ns + env_sim_stream_draw_ns(node->world));
    *sim->connect.out = here;
    return STATUS_OK;
}

static void connect_execute(struct env_sim_node *node, struct env_req *req)
{
    struct sim_req *sim = sim_req(req);
    struct env_sim_node *other = node_find(node, sim->connect.address.host);
    enum status status;

    if (other != NULL &&
        (env_sim_stream_is_cut(node, other) || env_sim_stream_is_cut(other, node))) {
        if (!sim->connect.is_hanging) {
            sim->connect.is_hanging = true;
            env_sim_event_start(
                node, &sim->event, SIM_CONNECT, node->world->now_ns + CONNECT_HANG_NS);
            return;
        }
        status = STATUS_UNAVAILABLE;
    } else {
        status = connect_pair(node, sim);
    }
    env_sim_trace(node, SIM_CONNECT, (uint64_t)status, BYTES_NONE);
    env_sim_fire(node, req, status);
}

static void accept_execute(struct env_stream *stream)
{
    struct env_listener *listener = stream->listener;

    env_sim_trace(stream->node, SIM_STREAM_ACCEPT, 0, BYTES_NONE);
    if (listener == NULL) { /* closed meanwhile */
        env_sim_stream_refuse(stream);
        return;
    }
    stream->listener = NULL;
    listener->on_accept(listener, stream, listener->context);
}

void env_sim_connect_execute(struct env_sim_node *node, struct sim_event *event)
{
    switch (event->kind) {
    case SIM_STREAM_ACCEPT:
        accept_execute(CONTAINER_OF(event, struct env_stream, accept));
        return;
    case SIM_CONNECT:
        connect_execute(node, sim_req_of(event));
        return;
    case SIM_LISTENER_CLOSE:
        mem_free(&node->space_mem, sim_req(sim_req_of(event))->listener);
        env_sim_fire(node, sim_req_of(event), STATUS_OK);
        return;
    default:
        ASSERT(false && "an event of another file");
    }
}

/* Connects of `node` to `other` that hang try again. */
void env_sim_connect_heal(struct env_sim_node *node, struct env_sim_node *other)
{
    struct sim_event *event, *next;
    uint32_t count = 0;

    DL_COUNT(node->events, event, count);
    DL_FOREACH_SAFE(node->events, event, next)
    {
        if (count-- == 0)
            break; /* those started anew stand at the end */
        if (event->kind != SIM_CONNECT)
            continue;
        struct sim_req *sim = CONTAINER_OF(event, struct sim_req, event);
        if (!sim->connect.is_hanging || node_find(node, sim->connect.address.host) != other)
            continue;
        env_sim_event_stop(node, event);
        sim->connect.is_hanging = false;
        env_sim_event_start(
            node, event, SIM_CONNECT, node->world->now_ns + env_sim_stream_draw_ns(node->world));
    }
}
