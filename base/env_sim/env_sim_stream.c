/* Streams between simulated nodes. A connection is two endpoints that know each other. What one
 * writes is cut into pieces, which stand on the *wire* of the receiving endpoint, in order, each
 * with a drawn time of arrival; then in its *inbox* until its reader takes them.
 *
 *   write -> (pump) -> wire of the peer -> (arrive) -> inbox -> (deliver) -> on_read
 *
 * A cut holds the wire: nothing arrives until it is healed; a writer stops when UNREAD_BYTES_MAX
 * bytes were not read by the other side, as TCP's would. A reset is a piece of its own, so a cut
 * holds it, too. Linux keeps the bytes that arrived before a reset, and other systems drop them.
 * Here a reader that has paused finds them, and any other loses them. */
#include "base/env_sim/env_sim_private.h"

#include <stdio.h>

#include "base/assert.h"

#define PIECE_BYTES_MAX  KIB(64)
#define UNREAD_BYTES_MAX KIB(256)
#define WRITE_US_MIN     1
#define WRITE_US_MAX     20
#define CONNECT_HANG_NS  (127ull * 1000000000u) /* six SYNs of Linux */
#define PORT_ANY_FIRST   49152
#define HOLDER_PID_FIRST 1000 /* of node 0, for "port in use" */

enum piece_kind { PIECE_DATA, PIECE_END, PIECE_RESET };

struct sim_piece {
    struct sim_piece *prev, *next;
    enum piece_kind kind;
    uint64_t at_ns;
    bool is_large; /* part of a write that needs a packet above ENV_SIM_PACKET_BYTES */
    size_t size_bytes;
    uint8_t bytes[];
};

/* ---- pieces --------------------------------------------------------------------------------- */

static bool way_is_cut(const struct env_sim_node *from, const struct env_sim_node *to)
{
    return from->world->is_cut[from->index][to->index];
}

/* One delay of the network. */
static uint64_t delay_draw_ns(struct env_sim_world *world)
{
    return env_sim_draw_ns(
        &world->net, world->options.net_delay_us_min, world->options.net_delay_us_max);
}

static void arrive_start(struct env_stream *stream)
{
    if (stream->wire != NULL && !stream->is_held && !heap_contains(&stream->arrive.heap))
        env_sim_event_start(stream->node, &stream->arrive, SIM_STREAM_ARRIVE, stream->wire->at_ns);
}

/* On the wire to `to`; arrives behind what is there. */
static struct sim_piece *piece_send(struct env_stream *to, enum piece_kind kind, size_t size_bytes)
{
    struct env_sim_world *world = to->node->world;
    struct sim_piece *piece =
        (struct sim_piece *)mem_alloc(&to->node->backend_mem, sizeof(*piece) + size_bytes);

    piece->kind = kind;
    piece->size_bytes = size_bytes;
    piece->at_ns = world->now_ns + delay_draw_ns(world);
    if (world->jitter_us > 0)
        piece->at_ns += env_sim_draw_ns(&world->net, 0, world->jitter_us);
    to->unread_bytes += size_bytes;
    DL_APPEND(to->wire, piece);
    arrive_start(to);
    return piece;
}

static void piece_free(struct env_stream *stream, struct sim_piece **list, struct sim_piece *piece)
{
    DL_DELETE(*list, piece);
    stream->unread_bytes -= piece->size_bytes;
    mem_free(&stream->node->backend_mem, piece);
}

static void pieces_clear(struct env_stream *stream, struct sim_piece **list)
{
    while (*list != NULL)
        piece_free(stream, list, *list);
}

/* Sends the bytes in pieces of drawn sizes. */
static void bytes_send(struct env_stream *to, struct bytes bytes, bool is_large)
{
    struct env_sim_world *world = to->node->world;

    while (bytes.size_bytes > 0) {
        size_t part = (size_t)u64_min(bytes.size_bytes, PIECE_BYTES_MAX);
        if (part > 1 && prng_chance(&world->net, world->options.split_in_thousand))
            part = (size_t)prng_between(&world->net, 1, part - 1);
        struct sim_piece *piece = piece_send(to, PIECE_DATA, part);
        piece->is_large = is_large;
        memcpy(piece->bytes, bytes.base, part);
        bytes.base += part;
        bytes.size_bytes -= part;
    }
}

/* The other side is gone without a word: a drawn part of what is on the wire, then a reset. */
static void stream_reset(struct env_stream *stream)
{
    struct env_sim_world *world = stream->node->world;
    struct sim_piece *piece;
    uint64_t count = 0;

    DL_COUNT(stream->wire, piece, count);
    for (uint64_t i = prng_below(&world->net, count + 1); i < count; i++)
        piece_free(stream, &stream->wire, stream->wire->prev);
    env_sim_event_stop(stream->node, &stream->arrive);
    (void)piece_send(stream, PIECE_RESET, 0);
    arrive_start(stream);
}

/* ---- writing -------------------------------------------------------------------------------- */

static void pump_start(struct env_stream *stream)
{
    struct env_sim_world *world = stream->node->world;

    if (stream->writes == NULL || stream->is_stalled || stream->is_closing ||
        heap_contains(&stream->pump.heap))
        return;
    env_sim_event_start(stream->node, &stream->pump, SIM_STREAM_PUMP,
        world->now_ns + env_sim_draw_ns(&world->net, WRITE_US_MIN, WRITE_US_MAX));
}

static void unstall(struct env_stream *stream)
{
    if (stream == NULL || !stream->is_stalled)
        return;
    stream->is_stalled = false;
    pump_start(stream);
}

static void write_finish(struct env_stream *stream, enum status status)
{
    struct env_sim_node *node = stream->node;
    struct env_req *req = stream->writes;

    DL_DELETE(stream->writes, req);
    mem_free(&node->backend_mem, sim_req(req)->stream.slices);
    pump_start(stream);
    env_sim_fire(node, req, status);
}

/* Nobody is there to read it: the kernel takes it and gets a reset as the answer. */
static void write_lost(struct env_stream *stream, size_t size_bytes)
{
    struct sim_piece *piece;

    stream->lost_bytes += size_bytes;
    DL_FOREACH(stream->wire, piece)
    {
        if (piece->kind == PIECE_RESET)
            return;
    }
    (void)piece_send(stream, PIECE_RESET, 0);
}

static void pump_execute(struct env_stream *stream)
{
    const struct env_sim_observer *observer = &stream->node->world->observer;
    struct env_req *req = stream->writes;
    struct sim_req *sim = sim_req(req);
    uint64_t size_bytes = 0;

    if (stream->end == STATUS_DISCONNECTED) {
        write_finish(stream, STATUS_DISCONNECTED);
        return;
    }
    size_t waiting = stream->peer != NULL ? stream->peer->unread_bytes : stream->lost_bytes;
    if (waiting > UNREAD_BYTES_MAX) {
        stream->is_stalled = true;
        return;
    }
    for (unsigned i = 0; i < sim->stream.slice_count; i++) {
        size_bytes += sim->stream.slices[i].size_bytes;
        if (observer->on_write != NULL)
            observer->on_write(observer->context, &stream->tap, sim->stream.slices[i]);
    }
    for (unsigned i = 0; i < sim->stream.slice_count && stream->peer != NULL; i++)
        bytes_send(stream->peer, sim->stream.slices[i], size_bytes > ENV_SIM_PACKET_BYTES);
    if (stream->peer == NULL)
        write_lost(stream, (size_t)size_bytes);
    env_sim_trace(stream->node, SIM_STREAM_PUMP, size_bytes, BYTES_NONE);
    req->result = size_bytes;
    write_finish(stream, STATUS_OK);
}

static void op_stream_write(struct env_stream *stream, struct env_req *req,
    const struct bytes *slices, unsigned slice_count)
{
    struct env_sim_node *node = stream->node;

    ASSERT(slice_count <= ENV_WRITE_SLICES_MAX);
    if (!node->is_up)
        return;
    ASSERT(!stream->is_closing);
    ASSERT(!req->inflight);
    req->inflight = true;
    memset(req->impl, 0, sizeof(struct sim_req));
    struct sim_req *sim = sim_req(req);
    sim->stream.stream = stream;
    sim->stream.slice_count = slice_count;
    sim->stream.slices =
        (struct bytes *)mem_alloc(&node->backend_mem, (slice_count + 1) * sizeof(struct bytes));
    memcpy(sim->stream.slices, slices, slice_count * sizeof(struct bytes));
    DL_APPEND(stream->writes, req);
    pump_start(stream);
}

/* ---- reading -------------------------------------------------------------------------------- */

static void deliver_start(struct env_stream *stream, uint64_t delay_ns)
{
    if (!stream->is_reading || stream->is_end_told || heap_contains(&stream->deliver.heap))
        return;
    if (stream->inbox == NULL && stream->end == STATUS_OK)
        return;
    env_sim_event_start(
        stream->node, &stream->deliver, SIM_STREAM_DELIVER, stream->node->world->now_ns + delay_ns);
}

/* One call: what is in the inbox, at most one piece's worth; or the end. */
static void deliver_execute(struct env_stream *stream)
{
    struct env_sim_node *node = stream->node;
    struct sim_piece *piece;
    size_t size_bytes = 0, capacity = 0;

    if (!stream->is_reading)
        return;
    if (stream->inbox == NULL) {
        ASSERT(stream->end != STATUS_OK);
        stream->is_end_told = true;
        env_sim_trace(node, SIM_STREAM_DELIVER, (uint64_t)stream->end, BYTES_NONE);
        stream->on_read(stream, stream->end, BYTES_NONE, stream->context);
        return;
    }
    /* No larger than what it holds: a sanitizer sees a read beyond it, and has less to fill. */
    for (piece = stream->inbox; piece != NULL && capacity + piece->size_bytes <= PIECE_BYTES_MAX;
         piece = piece->next)
        capacity += piece->size_bytes;
    uint8_t *buffer = (uint8_t *)mem_try_alloc(&node->backend_mem, capacity);
    ASSERT(buffer != NULL);
    while ((piece = stream->inbox) != NULL && size_bytes + piece->size_bytes <= capacity) {
        memcpy(buffer + size_bytes, piece->bytes, piece->size_bytes);
        size_bytes += piece->size_bytes;
        piece_free(stream, &stream->inbox, piece);
    }
    if (stream->unread_bytes <= UNREAD_BYTES_MAX)
        unstall(stream->peer);
    deliver_start(stream, 0);
    env_sim_trace(node, SIM_STREAM_DELIVER, size_bytes, bytes_make(buffer, size_bytes));
    stream->on_read(stream, STATUS_OK, bytes_make(buffer, size_bytes), stream->context);
    mem_free(&node->backend_mem, buffer);
}

/* The first piece of the wire is there. */
static void arrive_execute(struct env_stream *stream)
{
    struct env_sim_world *world = stream->node->world;
    struct sim_piece *piece = stream->wire;
    uint64_t delay_ns = 0;

    if (way_is_cut(stream->peer_node, stream->node) ||
        (piece->is_large && world->drops_large[stream->peer_node->index][stream->node->index])) {
        stream->is_held = true;
        return;
    }
    switch (piece->kind) {
    case PIECE_DATA:
        DL_DELETE(stream->wire, piece);
        DL_APPEND(stream->inbox, piece);
        /* Now and then it waits for the next one, and both come in one call. */
        if (prng_chance(&world->net, world->options.split_in_thousand))
            delay_ns = delay_draw_ns(world);
        break;
    case PIECE_END:
        stream->end = STATUS_END;
        piece_free(stream, &stream->wire, piece);
        break;
    case PIECE_RESET:
        stream->end = STATUS_DISCONNECTED;
        pieces_clear(stream, &stream->wire);
        if (stream->is_reading || stream->on_read == NULL)
            pieces_clear(stream, &stream->inbox);
        if (stream->peer != NULL)
            stream->peer->peer = NULL;
        stream->peer = NULL;
        unstall(stream);
        break;
    }
    arrive_start(stream);
    deliver_start(stream, delay_ns);
}

static void op_stream_read_start(struct env_stream *stream, env_read_cb on_read, void *context)
{
    ASSERT(!stream->is_closing);
    stream->on_read = on_read;
    stream->context = context;
    stream->is_reading = true;
    deliver_start(stream, 0);
}

static void op_stream_read_stop(struct env_stream *stream)
{
    stream->is_reading = false;
    env_sim_event_stop(stream->node, &stream->deliver);
}

/* ---- opening and closing --------------------------------------------------------------------- */

static struct env_stream *stream_create(
    struct env_sim_node *node, struct env_sim_node *peer_node, const char *host, uint16_t port)
{
    struct env_stream *stream = (struct env_stream *)mem_alloc(&node->backend_mem, sizeof(*stream));

    stream->node = node;
    stream->peer_node = peer_node;
    stream->end = STATUS_OK;
    stream->peer_address.port = port;
    (void)snprintf(stream->peer_address.host, sizeof(stream->peer_address.host), "%s", host);
    DL_APPEND(node->streams, stream);
    return stream;
}

static void stream_free(struct env_stream *stream)
{
    struct env_sim_node *node = stream->node;

    pieces_clear(stream, &stream->wire);
    pieces_clear(stream, &stream->inbox);
    env_sim_event_stop(node, &stream->accept);
    env_sim_event_stop(node, &stream->arrive);
    env_sim_event_stop(node, &stream->deliver);
    env_sim_event_stop(node, &stream->pump);
    DL_DELETE(node->streams, stream);
    mem_free(&node->backend_mem, stream);
}

/* Orderly, unless bytes are lost by it: then the peer sees a reset, as TCP's would. */
static void stream_part(struct env_stream *stream)
{
    struct env_stream *peer = stream->peer;

    if (peer == NULL)
        return;
    peer->peer = NULL;
    stream->peer = NULL;
    bool resets = stream->unread_bytes > 0 || stream->is_aborted;
    (void)piece_send(peer, resets ? PIECE_RESET : PIECE_END, 0);
    unstall(peer);
}

/* Its listener is gone. */
static void stream_refuse(struct env_stream *stream)
{
    if (stream->peer != NULL) {
        stream->peer->peer = NULL;
        (void)piece_send(stream->peer, PIECE_RESET, 0);
    }
    stream_free(stream);
}

static void op_stream_shutdown(struct env_stream *stream)
{
    if (!stream->node->is_up)
        return;
    ASSERT(!stream->is_closing);
    ASSERT(stream->writes == NULL);
    if (stream->peer != NULL)
        (void)piece_send(stream->peer, PIECE_END, 0);
}

static void op_stream_abort(struct env_stream *stream)
{
    stream->is_aborted = true;
}

static void op_stream_close(struct env_stream *stream, struct env_req *req)
{
    struct env_sim_node *node = stream->node;

    ASSERT_IF(node->is_up, !stream->is_closing);
    if (!env_sim_submit(node, req, SIM_STREAM_CLOSE, 1000))
        return;
    sim_req(req)->stream.stream = stream;
    stream->is_closing = true;
    op_stream_read_stop(stream);
    env_sim_event_stop(node, &stream->pump);
}

static void close_execute(struct env_sim_node *node, struct env_req *req)
{
    struct env_stream *stream = sim_req(req)->stream.stream;

    env_sim_trace(node, SIM_STREAM_CLOSE, 0, BYTES_NONE);
    stream_part(stream);
    while (stream->writes != NULL && node->is_up)
        write_finish(stream, STATUS_CANCELLED);
    if (!node->is_up)
        return;
    stream_free(stream);
    env_sim_fire(node, req, STATUS_OK);
}

static void op_stream_peer(struct env_stream *stream, struct env_address *out)
{
    *out = stream->peer_address;
}

/* ---- listeners, connects --------------------------------------------------------------------- */

/* A connect finds, after a drawn delay, a listener of the node of that name (a node knows itself by
 * the loopback names too), makes both endpoints, and the accept follows after another delay. While
 * the way there or back is cut it hangs, until it is healed or for CONNECT_HANG_NS. */
struct env_listener {
    struct env_listener *prev, *next; /* of the node */
    struct env_sim_node *node;
    struct env_address address;
    env_accept_cb on_accept;
    void *context;
};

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

static enum status op_listen(struct env *env, const struct env_listen_options *options,
    struct env_listener **out, uint32_t *holder_pid)
{
    struct env_sim_node *node = sim_node(env);

    if (!node->is_up)
        return STATUS_IO;
    if (options->address.port != 0 && listener_find(node, options->address.port) != NULL) {
        if (holder_pid != NULL)
            *holder_pid = HOLDER_PID_FIRST + node->index;
        return STATUS_IN_USE;
    }
    struct env_listener *listener =
        (struct env_listener *)mem_alloc(&node->backend_mem, sizeof(*listener));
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

static void op_listener_address(struct env_listener *listener, struct env_address *out)
{
    *out = listener->address;
}

static void op_listener_close(struct env *env, struct env_req *req, struct env_listener *listener)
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

static void op_connect(struct env *env, struct env_req *req, const struct env_address *address,
    struct env_stream **out)
{
    struct env_sim_node *node = sim_node(env);

    if (!env_sim_submit(node, req, SIM_CONNECT, delay_draw_ns(node->world)))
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

/* A node finds itself at 127.0.0.1, and the other nodes in 10.0.0.0/8. */
static void op_resolve(
    struct env *env, struct env_req *req, const char *host, struct env_ipv4_list *out)
{
    struct env_sim_node *node = sim_node(env), *found = node_find(node, host);

    if (!env_sim_submit(node, req, SIM_DEFER, 1000))
        return;
    out->count = 0;
    if (found != NULL)
        out->addresses[out->count++] = found == node ? 0x7F000001 : 0x0A000001 + found->index;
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
    struct env_stream *here = stream_create(node, other, address->host, address->port);
    struct env_stream *there = stream_create(other, node, peer_host, port_take(node));
    here->peer = there;
    there->peer = here;
    there->listener = listener;
    here->tap = (struct env_sim_tap){ node->index, other->index, address->port, { 0 } };
    there->tap = (struct env_sim_tap){ other->index, node->index, address->port, { 0 } };
    env_sim_event_start(
        other, &there->accept, SIM_STREAM_ACCEPT, node->world->now_ns + delay_draw_ns(node->world));
    *sim->connect.out = here;
    return STATUS_OK;
}

static void connect_execute(struct env_sim_node *node, struct env_req *req)
{
    struct sim_req *sim = sim_req(req);
    struct env_sim_node *other = node_find(node, sim->connect.address.host);
    enum status status;

    if (other != NULL && (way_is_cut(node, other) || way_is_cut(other, node))) {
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
        stream_refuse(stream);
        return;
    }
    stream->listener = NULL;
    listener->on_accept(listener, stream, listener->context);
}

/* Connects of `node` to `other` that hang try again. */
static void connect_heal(struct env_sim_node *node, struct env_sim_node *other)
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
            node, event, SIM_CONNECT, node->world->now_ns + delay_draw_ns(node->world));
    }
}

/* ---- from the world ------------------------------------------------------------------------- */

void env_sim_stream_execute(struct env_sim_node *node, struct sim_event *event)
{
    switch (event->kind) {
    case SIM_STREAM_ACCEPT:
        accept_execute(CONTAINER_OF(event, struct env_stream, accept));
        return;
    case SIM_CONNECT:
        connect_execute(node, sim_req_of(event));
        return;
    case SIM_LISTENER_CLOSE:
        mem_free(&node->backend_mem, sim_req(sim_req_of(event))->listener);
        env_sim_fire(node, sim_req_of(event), STATUS_OK);
        return;
    case SIM_STREAM_ARRIVE:
        arrive_execute(CONTAINER_OF(event, struct env_stream, arrive));
        return;
    case SIM_STREAM_DELIVER:
        deliver_execute(CONTAINER_OF(event, struct env_stream, deliver));
        return;
    case SIM_STREAM_PUMP:
        pump_execute(CONTAINER_OF(event, struct env_stream, pump));
        return;
    case SIM_STREAM_CLOSE:
        close_execute(node, sim_req_of(event));
        return;
    default:
        ASSERT(false && "an event of another file");
    }
}

void env_sim_stream_stop(struct env_sim_node *node)
{
    struct env_stream *stream;

    DL_FOREACH(node->streams, stream)
    {
        struct env_stream *peer = stream->peer;
        if (peer == NULL || peer->node == node)
            continue;
        stream->peer = NULL;
        peer->peer = NULL;
        stream_reset(peer);
        unstall(peer);
    }
    node->streams = NULL;
    node->listeners = NULL;
}

void env_sim_stream_heal(struct env_sim_node *from, struct env_sim_node *to)
{
    struct env_sim_world *world = from->world;
    struct env_stream *stream;

    DL_FOREACH(to->streams, stream)
    {
        if (stream->peer_node != from || !stream->is_held)
            continue;
        stream->is_held = false;
        stream->wire->at_ns = world->now_ns + delay_draw_ns(world);
        arrive_start(stream);
    }
    connect_heal(from, to);
    connect_heal(to, from);
}

void env_sim_stream_break(struct env_sim_node *a, struct env_sim_node *b)
{
    struct env_stream *stream;

    DL_FOREACH(a->streams, stream)
    {
        struct env_stream *peer = stream->peer;
        if (peer == NULL || peer->node != b)
            continue;
        stream->peer = NULL;
        peer->peer = NULL;
        stream_reset(stream);
        stream_reset(peer);
        unstall(stream);
        unstall(peer);
    }
}

void env_sim_stream_ops(struct env_ops *ops)
{
    ops->listen = op_listen;
    ops->listener_address = op_listener_address;
    ops->listener_close = op_listener_close;
    ops->connect = op_connect;
    ops->resolve = op_resolve;
    ops->stream_peer = op_stream_peer;
    ops->stream_read_start = op_stream_read_start;
    ops->stream_read_stop = op_stream_read_stop;
    ops->stream_write = op_stream_write;
    ops->stream_shutdown = op_stream_shutdown;
    ops->stream_abort = op_stream_abort;
    ops->stream_close = op_stream_close;
}
