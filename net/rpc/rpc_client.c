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
 * wait by a peer that is well: that one answers the cancel first.
 *
 * A call stands in exactly one place: QUEUED (made while down, or while the connection is
 * congested; its payload is copied), SENT (in the connection's buffer: whether the peer acts on it
 * is not known any more), SETTLING (its end is decided, done() follows from the loop). Only QUEUED
 * and SENT calls have a slot; an id is the slot and the count of the slot's uses, so that an answer
 * which comes too late finds nobody. */
#include "net/rpc/rpc_client.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/sm.h"
#include "net/rpc/frame.h"

#define RPC_INFLIGHT_LIMIT    1024
#define RPC_SLOTS_MIN         16
#define RPC_QUEUE_BYTES_MAX   (64u << 20) /* payloads of QUEUED calls */
#define RPC_BACKOFF_MS_MIN    20
#define RPC_BACKOFF_MS_MAX    1000
#define RPC_CONNECT_MS        1500
#define RPC_HANDSHAKE_MS      3000
#define RPC_SILENCE_MS        2000
#define RPC_UNHEARD_MS        5000 /* the same of short calls: who only paused is not cut off */
#define RPC_PROBE_MS          250  /* for the answer to a cancel */
#define RPC_ATTEMPTS_MAX      8    /* that are not back */

enum client_state { WAITING, CONNECTING, SECURING, UP, CLOSING };

static const struct sm_state client_states[] = {
    [WAITING] = { "waiting", SM_TO(CONNECTING) | SM_TO(CLOSING) },
    [CONNECTING] = { "connecting", SM_TO(WAITING) | SM_TO(SECURING) | SM_TO(UP) | SM_TO(CLOSING) },
    [SECURING] = { "securing", SM_TO(WAITING) | SM_TO(UP) | SM_TO(CLOSING) },
    [UP] = { "up", SM_TO(WAITING) | SM_TO(CLOSING) },
    [CLOSING] = { "closing", 0 },
};

enum rpc_place { RPC_IDLE, RPC_QUEUED, RPC_SENT, RPC_SETTLING };

struct rpc_slot {
    struct rpc_call *call; /* borrowed; NULL: free */
    uint32_t uses;
    uint32_t next_free; /* index + 1 */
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
    struct env_timer timer; /* back-off, or the attempt's limit, or for a cancel's answer */
    uint64_t backoff_ms;
    uint64_t heard_at_ns;
    uint64_t unheard_ns;   /* the first call left that timed out since then; before it: none */
    uint64_t silent_ns;    /* when it looked dead, and `timer` was started; 0: it does not */

    uint32_t inflight_count;                   /* queued and sent */
    struct rpc_call *queued, *sent, *settling; /* in order */
    struct rpc_slot *slots;
    uint32_t slot_count;
    uint32_t slot_free; /* index + 1; 0: none */
    uint64_t queued_bytes;
    struct env_req settle_req;
    bool is_settling; /* settle_req is in flight */
    void (*closed)(void *context);
    void *closed_context;
};

static void client_connect(struct rpc_client *client);
static void client_settle_later(struct rpc_client *client);
static void client_on_settle(struct env_req *req);

/* ---- where a call stands --------------------------------------------------------------------- */

static void calls_slot_take(struct rpc_client *client, struct rpc_call *call)
{
    if (client->slot_free == 0) {
        uint32_t count = client->slot_count == 0 ? RPC_SLOTS_MIN : client->slot_count * 2;

        client->slots = (struct rpc_slot *)mem_realloc(
            client->env->mem, client->slots, count * sizeof(client->slots[0]));
        for (uint32_t i = client->slot_count; i < count; i++)
            client->slots[i] = (struct rpc_slot){ NULL, 0, i + 1 < count ? i + 2 : 0 };
        client->slot_free = client->slot_count + 1;
        client->slot_count = count;
    }
    struct rpc_slot *slot = &client->slots[client->slot_free - 1];
    slot->call = call;
    slot->uses++;
    call->id = (uint64_t)slot->uses << 32 | client->slot_free;
    client->slot_free = slot->next_free;
    client->inflight_count++;
}

static void calls_slot_release(struct rpc_client *client, const struct rpc_call *call)
{
    uint32_t number = (uint32_t)call->id;
    struct rpc_slot *slot = &client->slots[number - 1];

    ASSERT(slot->call == call);
    slot->call = NULL;
    slot->next_free = client->slot_free;
    client->slot_free = number;
    client->inflight_count--;
}

/* NULL: nobody (any more). */
static struct rpc_call *calls_find(const struct rpc_client *client, uint64_t id)
{
    uint32_t number = (uint32_t)id;

    if (number == 0 || number > client->slot_count)
        return NULL;
    struct rpc_call *call = client->slots[number - 1].call;
    return call != NULL && call->id == id ? call : NULL;
}

/* Takes a slot and a copy of the payload; false: too much is queued already, nothing changed. */
static bool calls_queue(struct rpc_client *client, struct rpc_call *call)
{
    size_t size = call->payload.size_bytes;

    ASSERT(call->place == RPC_IDLE);
    if (size > 0) {
        if (client->queued_bytes + size > RPC_QUEUE_BYTES_MAX)
            return false;
        call->queued_payload = (uint8_t *)mem_try_alloc(client->env->mem, size);
        if (call->queued_payload == NULL)
            return false;
        memcpy(call->queued_payload, call->payload.base, size);
        call->payload.base = call->queued_payload;
        client->queued_bytes += size;
    }
    calls_slot_take(client, call);
    call->place = RPC_QUEUED;
    DL_APPEND(client->queued, call);
    return true;
}

static void calls_drop_payload(struct rpc_client *client, struct rpc_call *call)
{
    if (call->queued_payload != NULL)
        client->queued_bytes -= call->payload.size_bytes;
    mem_free(client->env->mem, call->queued_payload);
    call->queued_payload = NULL;
    call->payload = BYTES_NONE;
}

/* Out of its place, slot, payload and timer given back: nobody will hear of it. */
static void calls_detach(struct rpc_client *client, struct rpc_call *call)
{
    switch ((enum rpc_place)call->place) {
    case RPC_QUEUED:
        DL_DELETE(client->queued, call);
        calls_drop_payload(client, call);
        break;
    case RPC_SENT:
        DL_DELETE(client->sent, call);
        break;
    case RPC_SETTLING:
        DL_DELETE(client->settling, call);
        call->place = RPC_IDLE;
        return;
    case RPC_IDLE:
        ASSERT(false && "the call is not under way");
    }
    env_timer_stop(client->env, &call->timer);
    calls_slot_release(client, call);
    call->place = RPC_IDLE;
}

/* Its end is decided; done() comes from calls_settle(). */
static void calls_decide(struct rpc_client *client, struct rpc_call *call, enum status status)
{
    if (call->place != RPC_IDLE)
        calls_detach(client, call);
    call->status = status;
    call->answer = BYTES_NONE;
    call->place = RPC_SETTLING;
    DL_APPEND(client->settling, call);
}

static void calls_decide_all(struct rpc_client *client, enum status if_sent, enum status if_queued)
{
    while (client->sent != NULL)
        calls_decide(client, client->sent, if_sent);
    while (client->queued != NULL)
        calls_decide(client, client->queued, if_queued);
}

/* Reports what is decided by now; what the callbacks decide is for a later turn. */
static void calls_settle(struct rpc_client *client)
{
    struct rpc_call *call;
    uint64_t due = 0;

    DL_COUNT(client->settling, call, due);
    for (; due > 0 && client->settling != NULL; due--) {
        call = client->settling;
        calls_detach(client, call);
        call->done(call);
    }
    if (client->settling != NULL)
        client_settle_later(client);
}

/* ---- closing --------------------------------------------------------------------------------- */

static void client_free_if_over(struct rpc_client *client)
{
    struct mem *mem = client->env->mem;

    if (client->sm.now != CLOSING || client->conn != NULL || client->is_settling ||
        client->settling != NULL || client->attempt_count > 0)
        return;
    void (*closed)(void *context) = client->closed;
    void *context = client->closed_context;
    frame_reader_deinit(&client->reader);
    ASSERT(client->inflight_count == 0);
    mem_free(mem, client->slots);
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
    calls_settle(client);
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
    calls_decide_all(client, STATUS_CANCELLED, STATUS_CANCELLED);
    if (client->conn != NULL)
        conn_close(client->conn, 0);
    client_settle_later(client);
}

/* ---- output ---------------------------------------------------------------------------------- */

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

    frame_write(client->conn, client->options.cluster_uuid, header, call->payload);
    call->written_at_ns = now_ns;
    calls_drop_payload(client, call);
    call->place = RPC_SENT;
    DL_APPEND(client->sent, call);
}

static void client_write_queued(struct rpc_client *client)
{
    while (client->sm.now == UP && client->queued != NULL && conn_is_writable(client->conn)) {
        struct rpc_call *call = client->queued;

        DL_DELETE(client->queued, call);
        client_write_call(client, call);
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
        frame_write(client->conn, client->options.cluster_uuid, header, BYTES_NONE);
}

/* ---- calls ----------------------------------------------------------------------------------- */

/* We close the connection; its on_close reports `reason`. */
static void client_drop_conn(struct rpc_client *client, enum status reason)
{
    if (client->down_reason == STATUS_OK)
        client->down_reason = reason;
    conn_close(client->conn, 0);
}

static void client_on_silent(struct env_timer *timer)
{
    struct rpc_client *client = CONTAINER_OF(timer, struct rpc_client, timer);
    bool is_dead = client->heard_at_ns < client->silent_ns;

    client->silent_ns = 0;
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
    calls_decide(client, call, call->place == RPC_SENT ? STATUS_TIMEOUT : STATUS_UNAVAILABLE);
    if (is_silent && client->silent_ns == 0) {
        client->silent_ns = now_ns;
        env_timer_after_ms(client->env, &client->timer, RPC_PROBE_MS, client_on_silent);
    }
    client_settle_later(client);
}

/* OK: the call is under way. */
static enum status client_admit(struct rpc_client *client, struct rpc_call *call)
{
    if (client->sm.now == CLOSING)
        return STATUS_CANCELLED;
    if (client->inflight_count >= client->options.inflight_limit)
        return STATUS_OVERLOAD;
    if (call->deadline_ns != 0 && call->deadline_ns <= env_now_ns(client->env))
        return STATUS_UNAVAILABLE;
    if (client->sm.now == UP && client->queued == NULL && conn_is_writable(client->conn)) {
        calls_slot_take(client, call);
        client_write_call(client, call);
    } else if (!calls_queue(client, call)) {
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
    calls_decide(client, call, status);
    client_settle_later(client);
}

void rpc_client_cancel(struct rpc_client *client, struct rpc_call *call)
{
    ASSERT(call->client == client);
    client_write_cancel(client, call);
    calls_detach(client, call);
}

/* ---- input ----------------------------------------------------------------------------------- */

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
    struct rpc_call *call = calls_find(client, header->call_id);
    if (call == NULL || call->place != RPC_SENT)
        return STATUS_OK; /* cancelled, or late */
    if (header->method != call->method)
        return STATUS_INVALID;
    if (header->kind == FRAME_ITEM) {
        if (call->on_item == NULL)
            return STATUS_INVALID;
        call->on_item(call, frame->payload);
        return STATUS_OK;
    }
    calls_detach(client, call);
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

/* ---- connection ------------------------------------------------------------------------------ */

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
    calls_decide_all(client, STATUS_DISCONNECTED, STATUS_UNAVAILABLE);
    client_report(client, false, reason);
    calls_settle(client);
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
    client->silent_ns = 0;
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

static void client_on_drain(UNUSED struct conn *conn, void *context)
{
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
        .write_limit_bytes = FRAME_WRITE_LIMIT_BYTES,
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

    /* One that was given up, for a slow name server perhaps, is better than none. */
    if (status == STATUS_OK && client->sm.now == WAITING)
        sm_move(&client->sm, CONNECTING);
    if (status == STATUS_OK && client->sm.now == CONNECTING)
        client->attempt = attempt;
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
    env_timer_after_ms(env, &client->timer, client->options.connect_ms, client_on_attempt_late);
    env_connect(env, &attempt->req, &client->options.address, &attempt->stream, attempt_on_done);
}

struct rpc_client *rpc_client_create(const struct rpc_client_options *options)
{
    struct rpc_client *client = (struct rpc_client *)mem_alloc(options->env->mem, sizeof(*client));

    client->env = options->env;
    client->options = *options;
    if (client->options.inflight_limit == 0)
        client->options.inflight_limit = RPC_INFLIGHT_LIMIT;
    if (client->options.connect_ms == 0)
        client->options.connect_ms = RPC_CONNECT_MS;
    client->backoff_ms = RPC_BACKOFF_MS_MIN;
    frame_reader_init(&client->reader, client->env->mem);
    sm_init(&client->sm, client_states, ARRAY_COUNT(client_states), WAITING);
    client_connect(client);
    return client;
}

bool rpc_client_is_accepted(const struct rpc_client *client)
{
    return client->sm.now == SECURING || client->sm.now == UP;
}

bool rpc_client_is_up(const struct rpc_client *client)
{
    return client->sm.now == UP;
}

const struct env_address *rpc_client_address(const struct rpc_client *client)
{
    return &client->options.address;
}
