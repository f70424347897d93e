/* The public port. A connection is ours until its first bytes say what it wants:
 *
 *   SNIFFING --TLS record--> SECURING --handshake--> SNIFFING (plain bytes now)
 *      |-- HTTP/2 preface and its first frame, whole --> HANDED (to the gRPC gateway)
 *      |-- the length of a classic frame --> HANDED (to remoting.c)
 *      |-- HTTP/1.1 --> answered in its words, then CLOSING
 *      +-- anything else, or nothing whole within 5 s --> CLOSING
 *
 * No session of gRPC exists before the first complete frame. A connection from `proxy-networks` may
 * begin with one header of the PROXY protocol. From then on it has the address of its client. */
#include "compute/gateway/port.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/sm.h"
#include "base/text.h"
#include "compute/broker/tenant.h"
#include "compute/gateway/grpc/grpc_gateway.h"
#include "compute/gateway/port_refuse.h"
#include "compute/gateway/remoting/remoting.h"
#include "compute/gateway/remoting/remoting_mapped.h"
#include "net/proto/networks.h"
#include "compute/reach.h"
#include "net/address.h"
#include "net/conn.h"
#include "net/listener.h"
#include "net/proxy_header.h"
#include "net/sniff.h"

#define PORT_FIRST_MS       5000         /* for the first frame; again after a handshake */
#define PORT_LINGER_MS      1000         /* for a refusal to leave */
#define PORT_WRITE_BYTES    (256u << 10) /* what waits beyond it waits in its stream */
#define PORT_RELEASE_MS_MIN 1000u
#define PORT_USUAL          8081
#define PORT_USUAL_FURTHER  "9876,8080,8079" /* Apache's name server and proxy; the VIP channel */
#define PORT_NODE_STEP      100              /* between the ports of a host's nodes */
#define PORT_VIP_DISTANCE   2 /* some classic clients connect to the broker's port less this */
#define HTTP2_PREFACE_BYTES 24
#define HTTP2_FRAME_BYTES   9
/* The first frame is SETTINGS, of some dozens of bytes: a longer one is not waited for. */
#define HTTP2_FIRST_BYTES_MAX 2048

enum port_state { SNIFFING, SECURING, HANDED, CLOSING };

static const struct sm_state port_states[] = {
    [SNIFFING] = { "sniffing", SM_TO(SECURING) | SM_TO(HANDED) | SM_TO(CLOSING) },
    [SECURING] = { "securing", SM_TO(SNIFFING) | SM_TO(CLOSING) },
    [HANDED] = { "handed", 0 },
    [CLOSING] = { "closing", 0 },
};

struct port_conn {
    struct port *port;
    struct conn *conn;
    struct sm sm;
    struct env_address peer;
    struct env_timer timer; /* while SNIFFING */
    uint8_t *buffer;        /* what came and does not say enough yet */
    size_t buffer_bytes;
    size_t proxy_bytes; /* of the PROXY header with which those bytes begin */
    struct port_conn *prev, *next;
};

struct port {
    struct port_options options;
    struct env *env;           /* borrowed */
    struct listener *listener; /* NULL: closed */
    struct listener *further[PORT_FURTHER_MAX];
    uint32_t further_count;
    struct remoting *remoting; /* NULL: closed */
    struct port_conn *conns;
    uint32_t conn_count;
    struct networks proxies;
    uint64_t proxy_refused_count;
    bool is_closing;
    void (*done)(void *context);
    void *done_context;
};

/* ---- the end --------------------------------------------------------------------------------- */

static void port_step_close(struct port *port)
{
    void (*done)(void *context) = port->done;
    void *context = port->done_context;

    if (!port->is_closing || port->listener != NULL || port->further_count > 0 ||
        port->remoting != NULL || port->conn_count > 0)
        return;
    mem_free(port->env->mem, port);
    done(context);
}

static void port_gone(struct port_conn *entry)
{
    struct port *port = entry->port;

    env_timer_stop(port->env, &entry->timer);
    if (port->listener != NULL)
        listener_released(port->listener, &entry->peer);
    DL_DELETE(port->conns, entry);
    port->conn_count--;
    mem_free(port->env->mem, entry->buffer);
    mem_free(port->env->mem, entry);
    port_step_close(port);
}

static void port_on_session_closed(void *context)
{
    port_gone((struct port_conn *)context);
}

static void port_on_close(struct conn *conn, enum status reason, void *context)
{
    (void)conn;
    MAYBE(reason == STATUS_END);
    port_gone((struct port_conn *)context);
}

static void port_drop(struct port_conn *entry, uint64_t linger_ms)
{
    if (entry->sm.now == CLOSING)
        return;
    sm_move(&entry->sm, CLOSING);
    env_timer_stop(entry->port->env, &entry->timer);
    conn_close(entry->conn, linger_ms);
}

static void port_on_timer(struct env_timer *timer)
{
    struct port_conn *entry = CONTAINER_OF(timer, struct port_conn, timer);

    if (!conn_puts_off(entry->conn, timer))
        port_drop(entry, 0);
}

/* ---- first bytes ----------------------------------------------------------------------------- */

/* Keeps what came for the next look. */
static void port_keep(struct port_conn *entry, struct bytes data)
{
    struct mem *mem = entry->port->env->mem;

    entry->buffer =
        (uint8_t *)mem_realloc(mem, entry->buffer, entry->buffer_bytes + data.size_bytes);
    memcpy(entry->buffer + entry->buffer_bytes, data.base, data.size_bytes);
    entry->buffer_bytes += data.size_bytes;
}

/* The preface and the first frame are there. */
static bool port_has_first_frame(struct bytes all)
{
    if (all.size_bytes < HTTP2_PREFACE_BYTES + HTTP2_FRAME_BYTES)
        return false;
    const uint8_t *frame = all.base + HTTP2_PREFACE_BYTES;
    size_t body_bytes = (size_t)frame[0] << 16 | (size_t)frame[1] << 8 | frame[2];
    return body_bytes > HTTP2_FIRST_BYTES_MAX ||
           all.size_bytes >= HTTP2_PREFACE_BYTES + HTTP2_FRAME_BYTES + body_bytes;
}

static void port_hand_over(struct port_conn *entry, struct bytes all, bool is_classic)
{
    const struct port_options *options = &entry->port->options;

    if (options->broker->self->is_stopping) {
        port_drop(entry, 0);
        return;
    }
    sm_move(&entry->sm, HANDED);
    env_timer_stop(entry->port->env, &entry->timer);
    if (is_classic)
        remoting_accept(entry->port->remoting, entry->conn, all, port_on_session_closed, entry);
    else
        grpc_gateway_accept(options->grpc, entry->conn, all, port_on_session_closed, entry);
}

static bool port_is_proxy(const struct env_address *peer, void *context)
{
    const struct port *port = (const struct port *)context;
    char text[ENV_HOST_BYTES_MAX + 16];

    address_format(peer, text, sizeof(text));
    return networks_has(&port->proxies, text);
}

static void port_refuse_proxy(struct port_conn *entry, const char *why)
{
    uint64_t count = ++entry->port->proxy_refused_count;

    if ((count & (count - 1)) == 0)
        LOG_EVENT(entry->port->env, LOG_WARN, "port.proxy_refused",
            "peer=%s reason=\"%s\" refused_count=%llu", entry->peer.host, why,
            (unsigned long long)count);
    port_drop(entry, 0);
}

/* Returns true if the header is complete and accepted. */
static bool port_take_proxy_header(struct port_conn *entry, struct bytes all)
{
    struct proxy_header header;
    enum status status = proxy_header_parse(all, &header);

    if (!port_is_proxy(&entry->peer, entry->port)) {
        port_refuse_proxy(entry, "its address is not in proxy-networks");
        return false;
    }
    if (status != STATUS_OK) {
        if (status != STATUS_AGAIN)
            port_refuse_proxy(entry, "its PROXY header is malformed");
        return false;
    }
    entry->proxy_bytes = header.size_bytes;
    /* Loopback may send credentials in clear text, but those of a remote proxy cross a network. */
    if (!header.has_client ||
        (address_is_loopback(header.client.host) && !address_is_loopback(entry->peer.host)))
        return true;
    if (!listener_recount(entry->port->listener, &entry->peer, &header.client)) {
        port_drop(entry, 0);
        return false;
    }
    entry->peer = header.client;
    conn_set_peer_address(entry->conn, &header.client);
    return true;
}

static void port_look(struct port_conn *entry, struct bytes all)
{
    /* Only the first header is the proxy's. A later one, or one inside TLS, is a client's. */
    if (entry->proxy_bytes == 0 && !conn_is_secure(entry->conn) &&
        sniff_bytes(all) == SNIFF_PROXY && !port_take_proxy_header(entry, all))
        return;
    all = bytes_after(all, entry->proxy_bytes);
    switch (sniff_bytes(all)) {
    case SNIFF_MORE:
        return;
    case SNIFF_TLS:
        if (conn_is_secure(entry->conn)) { /* TLS in TLS */
            port_drop(entry, 0);
            return;
        }
        sm_move(&entry->sm, SECURING);
        entry->proxy_bytes = 0; /* the decrypted bytes are sniffed from their beginning */
        env_timer_stop(entry->port->env, &entry->timer); /* conn has its own for handshakes */
        conn_secure(entry->conn, entry->port->options.tls, all);
        return;
    case SNIFF_HTTP2:
        if (port_has_first_frame(all))
            port_hand_over(entry, all, false);
        return;
    case SNIFF_REMOTING:
        port_hand_over(entry, all, true);
        return;
    case SNIFF_HTTP1:
        if (!entry->port->options.broker->config->dev_container)
            conn_write(entry->conn, port_refuse_http());
        else if (!remoting_mapped_serve(entry->port->remoting, entry->conn, all))
            return;
        port_drop(entry, PORT_LINGER_MS);
        return;
    case SNIFF_PROXY:
    case SNIFF_UNKNOWN:
    default:
        port_drop(entry, 0);
        return;
    }
}

static void port_on_data(struct conn *conn, struct bytes data, void *context)
{
    struct port_conn *entry = (struct port_conn *)context;

    (void)conn;
    if (entry->sm.now != SNIFFING)
        return; /* refused: what still comes is not read */
    if (entry->buffer_bytes == 0) {
        port_look(entry, data);
        if (entry->sm.now == SNIFFING)
            port_keep(entry, data);
        return;
    }
    port_keep(entry, data);
    /* Whoever is handed the buffer's bytes takes copies: the buffer may go. */
    uint8_t *buffer = entry->buffer;
    size_t buffer_bytes = entry->buffer_bytes;
    port_look(entry, bytes_make(buffer, buffer_bytes));
    if (entry->sm.now == SNIFFING)
        return;
    mem_free(entry->port->env->mem, buffer);
    entry->buffer = NULL;
    entry->buffer_bytes = 0;
}

static void port_on_secured(struct conn *conn, void *context)
{
    struct port_conn *entry = (struct port_conn *)context;

    (void)conn;
    if (entry->sm.now != SECURING)
        return;
    sm_move(&entry->sm, SNIFFING);
    env_timer_after_ms(entry->port->env, &entry->timer, PORT_FIRST_MS, port_on_timer);
}

static const struct conn_handlers port_handlers = {
    .on_secured = port_on_secured,
    .on_data = port_on_data,
    .on_close = port_on_close,
};

/* ---- life ------------------------------------------------------------------------------------ */

static void port_on_stream(struct listener *listener, struct env_stream *stream, void *context)
{
    struct port *port = (struct port *)context;
    struct port_conn *entry = (struct port_conn *)mem_alloc(port->env->mem, sizeof(*entry));
    const struct conn_options options = { .env = port->env,
        .stream = stream,
        .closes_last = true, /* clients send PING and WINDOW_UPDATE while they read */
        .handlers = &port_handlers,
        .context = entry,
        .write_limit_bytes = PORT_WRITE_BYTES };

    (void)listener;
    entry->port = port;
    env_stream_peer(port->env, stream, &entry->peer);
    sm_init(&entry->sm, port_states, ARRAY_COUNT(port_states), SNIFFING);
    DL_APPEND(port->conns, entry);
    port->conn_count++;
    entry->conn = conn_create(&options);
    /* Until it says whose it is. Other nodes must not wait behind thousands that have just come. */
    conn_read_group(entry->conn, compute_read_group((struct instance_id){ 0 }, false));
    if (port->options.broker->self->is_stopping || reach_refuses_clients(port->options.reach))
        port_drop(entry, 0);
    else
        env_timer_after_ms(port->env, &entry->timer, PORT_FIRST_MS, port_on_timer);
}

/* Node.js opens a connection for each route it gets, and leaves the last one as it is. */
static bool port_make_space(const struct env_address *peer, void *context)
{
    struct port *port = (struct port *)context;
    const char *host = peer == NULL ? NULL : peer->host;
    struct broker *broker = port->options.broker;
    char text[CEILING_TEXT_BYTES];

    if (remoting_drop_refused(port->remoting, host) ||
        grpc_gateway_drop_refused(port->options.grpc, host) ||
        remoting_drop_idle(port->remoting, host, NULL) ||
        grpc_gateway_drop_idle(port->options.grpc, host, NULL))
        return true;
    if (host == NULL) {
        ceilings_hit(broker->ceilings, tenant_with_most_connections(broker), CEILING_PORT,
            "too many connections");
        return false;
    }
    /* An address without valid credentials is no application. The listener counts its refusal. */
    const struct tenant *tenant = remoting_tenant_at(port->remoting, host);
    if (tenant == NULL)
        tenant = grpc_gateway_tenant_at(port->options.grpc, host);
    (void)text_format(text, sizeof(text), "too many connections from %s", host);
    if (tenant != NULL)
        ceilings_hit(broker->ceilings, tenant->instance, CEILING_ADDRESS, text);
    return false;
}

static bool port_close_connection(void *context, const struct tenant *tenant, bool is_forced)
{
    struct port *port = (struct port *)context;

    if (port->remoting == NULL)
        return false;
    return is_forced ? remoting_evict(port->remoting, tenant) ||
                           grpc_gateway_evict(port->options.grpc, tenant)
                     : remoting_drop_idle(port->remoting, NULL, tenant) ||
                           grpc_gateway_drop_idle(port->options.grpc, NULL, tenant);
}

enum status port_open(const struct port_options *given, const struct env_address *address,
    struct port **out, uint32_t *holder_pid)
{
    struct broker *broker = given->broker;
    struct port *port = (struct port *)mem_alloc(broker->env->mem, sizeof(*port));
    const struct listener_options options = { .env = broker->env,
        .address = *address,
        .connection_limit = (uint32_t)broker->config->connection_limit,
        .per_ip_limit = (uint32_t)broker->config->connection_limit_per_address,
        .make_space = port_make_space,
        .is_proxy = port_is_proxy,
        .on_stream = port_on_stream,
        .context = port };

    port->options = *given;
    port->env = broker->env;
    enum status status = networks_parse(broker->config->proxy_networks, &port->proxies);
    if (status == STATUS_OK)
        status = listener_open(&options, &port->listener, holder_pid);
    if (status != STATUS_OK) {
        mem_free(broker->env->mem, port);
        return status;
    }
    port->remoting = remoting_create(broker, port->options.reach);
    broker->close_connection = port_close_connection;
    broker->port = port;
    *out = port;
    return STATUS_OK;
}

static MUST_USE enum status port_open_one(
    struct port *port, struct bytes number, uint32_t *holder_pid)
{
    struct listener_options options = {
        .env = port->env, .counted_by = port->listener, .on_stream = port_on_stream, .context = port
    };
    uint64_t value;

    if (text_parse_u64(number, &value) != STATUS_OK || value == 0 || value > UINT16_MAX ||
        port->further_count == PORT_FURTHER_MAX)
        return STATUS_INVALID;
    listener_address(port->listener, &options.address);
    options.address.port = (uint16_t)value;
    TRY(listener_open(&options, &port->further[port->further_count], holder_pid));
    port->further_count++;
    return STATUS_OK;
}

/* A node on another port is one of several on its host, or of a second cluster there: by default
 * it leaves the usual ports to the first. It opens its VIP port only in the usual layout of a
 * host's nodes, because elsewhere that port may be meant for another program. */
enum status port_open_further(struct port *port, const char *list, uint32_t *holder_pid)
{
    bool is_auto = strcmp(list, "auto") == 0;
    struct env_address address;
    char vip[16];

    listener_address(port->listener, &address);
    bool is_usual = address.port >= PORT_USUAL && (address.port - PORT_USUAL) % PORT_NODE_STEP == 0;
    if (strcmp(list, "none") == 0 || (is_auto && !is_usual))
        return STATUS_OK;
    (void)text_format(vip, sizeof(vip), "%d", address.port - PORT_VIP_DISTANCE);
    if (is_auto)
        list = address.port == PORT_USUAL ? PORT_USUAL_FURTHER : vip;
    for (const char *at = list; *at != 0; at += strspn(at, ", ")) {
        struct bytes number = bytes_make(at, strcspn(at, ", "));

        *holder_pid = 0;
        enum status status = port_open_one(port, number, holder_pid);
        if (status != STATUS_OK && !is_auto)
            return status;
        if (status != STATUS_OK)
            LOG_EVENT(port->env, LOG_WARN, "port.skipped", "port=%.*s reason=\"%s\" holder_pid=%u",
                (int)number.size_bytes, at, status_text(status), *holder_pid);
        at += number.size_bytes;
    }
    return STATUS_OK;
}

void port_address(struct port *port, struct env_address *out)
{
    listener_address(port->listener, out);
}

bool port_is_resolving(const struct port *port)
{
    return remoting_is_resolving(port->remoting);
}

uint64_t port_classic_client_count(const struct port *port)
{
    return remoting_count_clients(port->remoting);
}

uint32_t port_connection_count(const struct port *port)
{
    return port->conn_count;
}

static void port_on_listener_closed(void *context)
{
    struct port *port = (struct port *)context;

    port->listener = NULL;
    port_step_close(port);
}

static void port_on_further_closed(void *context)
{
    struct port *port = (struct port *)context;

    port->further_count--;
    port_step_close(port);
}

static void port_on_remoting_closed(void *context)
{
    struct port *port = (struct port *)context;

    port->remoting = NULL;
    port_step_close(port);
}

static void port_drop_unhanded(struct port *port)
{
    struct port_conn *entry;

    DL_FOREACH(port->conns, entry)
    {
        if (entry->sm.now != HANDED)
            port_drop(entry, 0);
    }
}

void port_release_clients(struct port *port, uint64_t since_ns)
{
    const struct compute_config *config = port->options.broker->config;

    /* The node is then idle when its linger-min ends. A surplus node stays in the balancer, so some
     * clients return, and are released again. */
    if (config->remoting_advertise[0] != 0 && !port->is_closing)
        remoting_release(port->remoting, since_ns,
            u64_max(config->linger_min_ms / 2, PORT_RELEASE_MS_MIN) * 1000000u);
}

void port_drop_clients(struct port *port)
{
    port_drop_unhanded(port);
    remoting_drop_all(port->remoting);
    grpc_gateway_drop_all(port->options.grpc);
}

void port_close(struct port *port, void (*done)(void *context), void *context)
{
    ASSERT(!port->is_closing);
    port->is_closing = true;
    port->done = done;
    port->done_context = context;
    port_drop_unhanded(port);
    remoting_close(port->remoting, port_on_remoting_closed, port);
    for (uint32_t i = 0; i < port->further_count; i++)
        listener_close(port->further[i], port_on_further_closed, port);
    listener_close(port->listener, port_on_listener_closed, port);
}
