/* Calls to one peer. One connection, made again for as long as the client lives:
 *
 *   WAITING --timer--> CONNECTING --socket--> SECURING --TLS, role--> UP
 *      ^                   | refused, late        | refused              | lost
 *      +-------------------+----------------------+----------------------+     CLOSING: from each
 *
 * When an attempt fails, QUEUED calls end UNAVAILABLE. When the connection is lost, SENT calls end
 * DISCONNECTED and QUEUED ones UNAVAILABLE: nothing that was behind a lost call goes out before its
 * caller knows. A connection on which a call times out, and nothing came for so long, is given
 * up: behind a cut link TCP would wait for minutes. But a call may be held for as long as it may
 * wait by a peer that is well: that one answers the cancel first. */
#include "net/rpc_client.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/sm.h"
#include "net/frame.h"
#include "net/rpc_calls.h"

#define RPC_INFLIGHT_LIMIT    1024
#define RPC_WRITE_LIMIT_BYTES (16u << 20) /* x 4 holds a whole frame of the largest size */
#define RPC_BACKOFF_MS_MIN    20
#define RPC_BACKOFF_MS_MAX    1000
#define RPC_CONNECT_MS        1500
#define RPC_HANDSHAKE_MS      3000
#define RPC_SILENCE_MS        2000
#define RPC_UNHEARD_MS        5000 /* the same of short calls: who only paused is not cut off */
#define RPC_UNCERTAIN_MS      250  /* for the answer to a cancel */
#define RPC_ATTEMPTS_MAX      8    /* that are not back */

_Static_assert(RPC_WRITE_LIMIT_BYTES >= FRAME_PAYLOAD_BYTES_MAX / 2, "conn cuts off at 4 x limit");

enum client_state { WAITING, CONNECTING, SECURING, UP, CLOSING };

static const struct sm_state client_states[] = {
    [WAITING] = { "waiting", SM_TO(CONNECTING) | SM_TO(CLOSING) },
    [CONNECTING] = { "connecting", SM_TO(WAITING) | SM_TO(SECURING) | SM_TO(UP) | SM_TO(CLOSING) },
    [SECURING] = { "securing", SM_TO(WAITING) | SM_TO(UP) | SM_TO(CLOSING) },
    [UP] = { "up", SM_TO(WAITING) | SM_TO(CLOSING) },
    [CLOSING] = { "closing", 0 },
};

/* One attempt to connect. It cannot be called back: one that is late comes in some day and is
 * closed. The client waits for all of them before it goes. */
struct rpc_attempt {
    struct rpc_client *client;
    struct env_stream *stream;
    struct env_req req;
};

struct rpc_client {
    struct rpc_client_options options;
    struct env *env; /* borrowed */
    struct sm sm;
    struct rpc_attempt *attempt; /* the one that counts: CONNECTING */
    uint32_t attempt_count;      /* with those that are late */
    struct conn *conn;           /* SECURING, UP; after that until its on_close */
    enum status down_reason;     /* why we closed conn ourselves; OK: we did not */
    struct frame_reader reader;
    struct env_timer timer; /* back-off, or the attempt's limit, or an unknown outcome's */
    uint64_t backoff_ms;
    uint64_t heard_at_ns;
    uint64_t unheard_ns;   /* the first call left that timed out since then; before it: none */
    uint64_t uncertain_ns; /* when it looked dead, and `timer` was started; 0: it does not */

    struct rpc_calls calls;
    uint64_t stray_count; /* answers to nobody: cancelled or late */
    struct env_req settle_req;
    bool is_settling; /* settle_req is in flight */
    void (*closed)(void *context);
    void *closed_context;
};

static void client_connect(struct rpc_client *client);
static void client_settle_later(struct rpc_client *client);
static void client_on_settle(struct env_req *req);

/* ---- closing ----------------------------------------------------------------------------------
 */

static void client_free_if_over(struct rpc_client *client)
{
    struct mem *mem = client->env->mem;

    if (client->sm.now != CLOSING || client->conn != NULL || client->is_settling ||
        client->calls.settling != NULL || client->attempt_count > 0)
        return;
    void (*closed)(void *context) = client->closed;
    void *context = client->closed_context;
    frame_reader_deinit(&client->reader);
    rpc_calls_deinit(&client->calls);
    mem_free(mem, client);
    if (closed != NULL)
        closed(context);
}

static void client_settle_later(struct rpc_client *client)
{
    if (client->is_settling)
        return;
    client->is_settling = true;
    env_defer(client->env, &client->settle_req, client_on_settle);
}

static void client_on_settle(struct env_req *req)
{
    struct rpc_client *client = CONTAINER_OF(req, struct rpc_client, settle_req);

    client->is_settling = false;
    if (rpc_calls_settle(&client->calls))
        client_settle_later(client);
    client_free_if_over(client);
}

void rpc_client_close(struct rpc_client *client, void (*closed)(void *context), void *context)
{
    ASSERT(client->sm.now != CLOSING);
    sm_move(&client->sm, CLOSING);
    client->closed = closed;
    client->closed_context = context;
    env_timer_stop(client->env, &client->timer);
    client->attempt = NULL;
    rpc_calls_decide_all(&client->calls, STATUS_CANCELLED, STATUS_CANCELLED);
    if (client->conn != NULL)
        conn_close(client->conn, 0);
    client_settle_later(client);
}

/* ---- output -----------------------------------------------------------------------------------
 */

static void client_write_frame(
    struct rpc_client *client, struct frame_header *header, struct bytes payload)
{
    uint8_t head[FRAME_HEADER_BYTES];

    memcpy(header->cluster_uuid, client->options.cluster_uuid, sizeof(header->cluster_uuid));
    header->payload_bytes = (uint32_t)payload.size_bytes;
    header->payload_crc = crc32c(0, payload.base, payload.size_bytes);
    frame_header_encode(header, head);
    conn_write(client->conn, bytes_make(head, sizeof(head)));
    conn_write(client->conn, payload);
}

static uint32_t client_deadline_ms(uint64_t deadline_ns, uint64_t now_ns)
{
    if (deadline_ns == 0)
        return 0;
    uint64_t left_ns = deadline_ns > now_ns ? deadline_ns - now_ns : 0;
    return (uint32_t)u64_min(u64_max((left_ns + 999999) / 1000000, 1), UINT32_MAX);
}

static void client_write_call(struct rpc_client *client, struct rpc_call *call)
{
    uint64_t now_ns = env_now_ns(client->env);
    struct frame_header header = {
        .kind = FRAME_REQUEST,
        .method = call->method,
        .call_id = call->id,
        .deadline_ms = client_deadline_ms(call->deadline_ns, now_ns),
    };

    client_write_frame(client, &header, call->payload);
    call->written_at_ns = now_ns;
}

static void client_write_queued(struct rpc_client *client)
{
    struct rpc_calls *calls = &client->calls;

    while (client->sm.now == UP && calls->queued != NULL && conn_is_writable(client->conn)) {
        client_write_call(client, calls->queued);
        rpc_calls_queued_to_sent(calls, calls->queued);
    }
}

static void client_write_cancel(struct rpc_client *client, const struct rpc_call *call)
{
    struct frame_header header = {
        .kind = FRAME_CANCEL,
        .method = call->method,
        .call_id = call->id,
    };

    if (client->sm.now == UP && call->place == RPC_SENT)
        client_write_frame(client, &header, BYTES_NONE);
}

/* ---- calls ------------------------------------------------------------------------------------
 */

/* We close the connection; its on_close reports `reason`. */
static void client_drop_conn(struct rpc_client *client, enum status reason)
{
    if (client->down_reason == STATUS_OK)
        client->down_reason = reason;
    conn_close(client->conn, 0);
}

static void client_on_uncertain(struct env_timer *timer)
{
    struct rpc_client *client = CONTAINER_OF(timer, struct rpc_client, timer);
    bool is_dead = client->heard_at_ns < client->uncertain_ns;

    client->uncertain_ns = 0;
    if (!is_dead)
        return;
    LOG_EVENT(client->env, LOG_WARN, "rpc_client.silent", "peer=%s port=%u",
        client->options.address.host, (unsigned)client->options.address.port);
    client_drop_conn(client, STATUS_TIMEOUT);
}

static void client_on_deadline(struct env_timer *timer)
{
    struct rpc_call *call = CONTAINER_OF(timer, struct rpc_call, timer);
    struct rpc_client *client = call->client;
    uint64_t now_ns = env_now_ns(client->env);
    bool is_unheard = call->place == RPC_SENT && client->sm.now == UP &&
                      client->heard_at_ns <= call->written_at_ns;

    /* Most wait for less than that: then it counts how long none of them was answered. */
    if (is_unheard &&
        (client->unheard_ns < client->heard_at_ns || client->unheard_ns > call->written_at_ns))
        client->unheard_ns = call->written_at_ns;
    bool is_silent = is_unheard && (now_ns - call->written_at_ns >= RPC_SILENCE_MS * 1000000ull ||
                                       now_ns - client->unheard_ns >= RPC_UNHEARD_MS * 1000000ull);
    client_write_cancel(client, call);
    rpc_calls_decide(
        &client->calls, call, call->place == RPC_SENT ? STATUS_TIMEOUT : STATUS_UNAVAILABLE);
    if (is_silent && client->uncertain_ns == 0) {
        client->uncertain_ns = now_ns;
        env_timer_after_ms(client->env, &client->timer, RPC_UNCERTAIN_MS, client_on_uncertain);
    }
    client_settle_later(client);
}

/* OK: the call is under way. */
static enum status client_admit(struct rpc_client *client, struct rpc_call *call)
{
    if (client->sm.now == CLOSING)
        return STATUS_CANCELLED;
    if (client->calls.inflight_count >= client->options.inflight_limit)
        return STATUS_OVERLOAD;
    if (call->deadline_ns != 0 && call->deadline_ns <= env_now_ns(client->env))
        return STATUS_UNAVAILABLE;
    if (client->sm.now == UP && client->calls.queued == NULL && conn_is_writable(client->conn)) {
        rpc_calls_send(&client->calls, call);
        client_write_call(client, call);
        call->payload = BYTES_NONE;
    } else if (!rpc_calls_queue(&client->calls, call)) {
        return STATUS_OVERLOAD;
    }
    if (call->deadline_ns != 0)
        env_timer_start(client->env, &call->timer, call->deadline_ns, client_on_deadline);
    return STATUS_OK;
}

void rpc_client_call(struct rpc_client *client, struct rpc_call *call)
{
    ASSERT(call->done != NULL);
    ASSERT(call->payload.size_bytes <= FRAME_PAYLOAD_BYTES_MAX);
    call->client = client;
    call->status = STATUS_OK;
    call->answer = BYTES_NONE;
    call->queued_payload = NULL;
    call->place = RPC_IDLE;
    memset(&call->timer, 0, sizeof(call->timer));
    enum status status = client_admit(client, call);
    if (status == STATUS_OK)
        return;
    rpc_calls_decide(&client->calls, call, status);
    client_settle_later(client);
}

void rpc_client_cancel(struct rpc_client *client, struct rpc_call *call)
{
    ASSERT(call->client == client);
    client_write_cancel(client, call);
    rpc_calls_detach(&client->calls, call);
}

/* ---- input ------------------------------------------------------------------------------------
 */

static bool client_is_ours(const struct rpc_client *client, const uint8_t uuid[16])
{
    static const uint8_t unknown[16] = { 0 };

    return memcmp(client->options.cluster_uuid, uuid, 16) == 0 ||
           memcmp(client->options.cluster_uuid, unknown, 16) == 0;
}

static enum status client_on_frame(struct rpc_client *client, const struct frame *frame)
{
    const struct frame_header *header = &frame->header;

    if (header->kind != FRAME_ANSWER && header->kind != FRAME_ITEM)
        return STATUS_INVALID;
    if (!client_is_ours(client, header->cluster_uuid))
        return STATUS_DENIED;
    client->backoff_ms = RPC_BACKOFF_MS_MIN;
    struct rpc_call *call = rpc_calls_find(&client->calls, header->call_id);
    if (call == NULL || call->place != RPC_SENT) {
        client->stray_count++;
        return STATUS_OK;
    }
    if (header->method != call->method)
        return STATUS_INVALID;
    if (header->kind == FRAME_ITEM) {
        if (call->on_item == NULL)
            return STATUS_INVALID;
        call->on_item(call, frame->payload);
        return STATUS_OK;
    }
    rpc_calls_detach(&client->calls, call);
    call->status = status_from_u32(header->status);
    call->answer = frame->payload;
    call->done(call);
    return STATUS_OK;
}

static void client_on_data(struct conn *conn, struct bytes data, void *context)
{
    struct rpc_client *client = (struct rpc_client *)context;
    enum status status = STATUS_OK;

    client->heard_at_ns = env_now_ns(client->env);
    while (status == STATUS_OK && conn_is_open(conn)) {
        struct frame frame;
        bool is_ready;

        status = frame_reader_next(&client->reader, &data, &frame, &is_ready);
        if (status != STATUS_OK || !is_ready)
            break;
        status = client_on_frame(client, &frame);
        mem_free(client->env->mem, frame.owned);
    }
    if (status == STATUS_OK)
        return;
    LOG_EVENT(client->env, LOG_WARN, "rpc_client.frame_refused", "peer=%s port=%u reason=%s",
        client->options.address.host, (unsigned)client->options.address.port, status_name(status));
    client_drop_conn(client, status == STATUS_DENIED ? STATUS_DENIED : STATUS_INVALID);
}

/* ---- connection -------------------------------------------------------------------------------
 */

static void client_report(struct rpc_client *client, bool is_up, enum status reason)
{
    if (client->options.on_state != NULL && client->sm.now != CLOSING)
        client->options.on_state(client, is_up, reason, client->options.context);
}

static void client_on_backoff(struct env_timer *timer)
{
    client_connect(CONTAINER_OF(timer, struct rpc_client, timer));
}

/* The attempt failed or the connection is lost. */
static void client_down(struct rpc_client *client, enum status reason)
{
    uint64_t half_ms = client->backoff_ms / 2;
    uint64_t wait_ms = half_ms + env_random(client->env) % (half_ms + 1);

    sm_move(&client->sm, WAITING);
    client->backoff_ms = u64_min(client->backoff_ms * 2, RPC_BACKOFF_MS_MAX);
    env_timer_after_ms(client->env, &client->timer, wait_ms, client_on_backoff);
    rpc_calls_decide_all(&client->calls, STATUS_DISCONNECTED, STATUS_UNAVAILABLE);
    client_report(client, false, reason);
    if (rpc_calls_settle(&client->calls))
        client_settle_later(client);
}

static void client_on_close(struct conn *conn, enum status reason, void *context)
{
    struct rpc_client *client = (struct rpc_client *)context;

    ASSERT(client->conn == conn);
    client->conn = NULL;
    if (client->sm.now == CLOSING) {
        client_free_if_over(client);
        return;
    }
    client_down(client, client->down_reason != STATUS_OK ? client->down_reason : reason);
}

static void client_up(struct rpc_client *client)
{
    sm_move(&client->sm, UP);
    client->heard_at_ns = env_now_ns(client->env);
    client->uncertain_ns = 0;
    client_write_queued(client);
    client_report(client, true, STATUS_OK);
}

/* The certificate is of somebody else of this cluster: an address that was given away, or a lie. */
static bool client_is_expected(const struct rpc_client *client, const struct tls_peer *peer)
{
    static const uint8_t any[16] = { 0 };
    const uint8_t *expected = client->options.expected_node;

    if (memcmp(expected, any, sizeof(any)) == 0 || memcmp(expected, peer->node_uuid, 16) == 0)
        return true;
    LOG_EVENT(client->env, LOG_WARN, "rpc_client.node_refused",
        "peer=%s port=%u reason=\"another node's certificate\" node=%02x%02x%02x%02x "
        "expected=%02x%02x%02x%02x",
        client->options.address.host, (unsigned)client->options.address.port, peer->node_uuid[0],
        peer->node_uuid[1], peer->node_uuid[2], peer->node_uuid[3], expected[0], expected[1],
        expected[2], expected[3]);
    return false;
}

static void client_on_secured(struct conn *conn, void *context)
{
    struct rpc_client *client = (struct rpc_client *)context;
    enum tls_role role = conn_peer(conn)->role;

    if (client->sm.now != SECURING)
        return;
    if (client->options.expected_role != TLS_ROLE_NONE && role != client->options.expected_role) {
        LOG_EVENT(client->env, LOG_WARN, "rpc_client.role_refused",
            "peer=%s port=%u role=%d expected=%d", client->options.address.host,
            (unsigned)client->options.address.port, (int)role, (int)client->options.expected_role);
        client_drop_conn(client, STATUS_DENIED);
        return;
    }
    if (!client_is_expected(client, conn_peer(conn))) {
        client_drop_conn(client, STATUS_DENIED);
        return;
    }
    client_up(client);
}

static void client_on_drain(struct conn *conn, void *context)
{
    (void)conn;
    client_write_queued((struct rpc_client *)context);
}

static const struct conn_handlers client_handlers = {
    .on_secured = client_on_secured,
    .on_data = client_on_data,
    .on_drain = client_on_drain,
    .on_close = client_on_close,
};

static void client_connected(struct rpc_client *client, struct env_stream *stream)
{
    struct conn_options options = {
        .env = client->env,
        .stream = stream,
        .tls = client->options.tls,
        .is_client = true,
        .handlers = &client_handlers,
        .context = client,
        .write_limit_bytes = RPC_WRITE_LIMIT_BYTES,
        .handshake_ms = RPC_HANDSHAKE_MS,
    };

    frame_reader_deinit(&client->reader);
    frame_reader_init(&client->reader, client->env->mem);
    client->down_reason = STATUS_OK;
    client->conn = conn_create(&options);
    if (client->options.tls != NULL)
        sm_move(&client->sm, SECURING);
    else
        client_up(client);
}

static void attempt_end(struct rpc_attempt *attempt)
{
    struct rpc_client *client = attempt->client;

    mem_free(client->env->mem, attempt);
    client->attempt_count--;
    client_free_if_over(client);
}

static void attempt_on_closed(struct env_req *req)
{
    attempt_end(CONTAINER_OF(req, struct rpc_attempt, req));
}

static void attempt_on_done(struct env_req *req)
{
    struct rpc_attempt *attempt = CONTAINER_OF(req, struct rpc_attempt, req);
    struct rpc_client *client = attempt->client;
    struct env_stream *stream = attempt->stream;
    enum status status = req->status;

    if (client->attempt != attempt) {
        if (status == STATUS_OK)
            env_stream_close(client->env, stream, &attempt->req, attempt_on_closed);
        else
            attempt_end(attempt);
        return;
    }
    client->attempt = NULL;
    client->attempt_count--;
    mem_free(client->env->mem, attempt);
    env_timer_stop(client->env, &client->timer);
    if (status == STATUS_OK)
        client_connected(client, stream);
    else
        client_down(client, status);
}

static void client_on_attempt_late(struct env_timer *timer)
{
    struct rpc_client *client = CONTAINER_OF(timer, struct rpc_client, timer);

    client->attempt = NULL;
    client_down(client, STATUS_TIMEOUT);
}

static void client_connect(struct rpc_client *client)
{
    struct env *env = client->env;

    sm_move(&client->sm, CONNECTING);
    if (client->attempt_count >= RPC_ATTEMPTS_MAX) { /* a name server hangs: no more for it */
        client_down(client, STATUS_UNAVAILABLE);
        return;
    }
    struct rpc_attempt *attempt = (struct rpc_attempt *)mem_alloc(env->mem, sizeof(*attempt));
    attempt->client = client;
    client->attempt = attempt;
    client->attempt_count++;
    env_timer_after_ms(env, &client->timer, RPC_CONNECT_MS, client_on_attempt_late);
    env_connect(env, &attempt->req, &client->options.address, &attempt->stream, attempt_on_done);
}

struct rpc_client *rpc_client_create(const struct rpc_client_options *options)
{
    struct rpc_client *client = (struct rpc_client *)mem_alloc(options->env->mem, sizeof(*client));

    client->env = options->env;
    client->options = *options;
    if (client->options.inflight_limit == 0)
        client->options.inflight_limit = RPC_INFLIGHT_LIMIT;
    client->backoff_ms = RPC_BACKOFF_MS_MIN;
    frame_reader_init(&client->reader, client->env->mem);
    rpc_calls_init(&client->calls, client->env);
    sm_init(&client->sm, client_states, ARRAY_COUNT(client_states), WAITING);
    client_connect(client);
    return client;
}

bool rpc_client_is_up(const struct rpc_client *client)
{
    return client->sm.now == UP;
}

const struct env_address *rpc_client_address(const struct rpc_client *client)
{
    return &client->options.address;
}
