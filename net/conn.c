/* One buffered byte connection. See conn.h for the states and for who owns what.
 *
 * Output: a clear connection has one queue, `wire`: conn_write() copies into its last chunk, and at
 * the end of the turn everything that is there leaves as one write of up to ENV_WRITE_SLICES_MAX
 * chunks. One write is in flight at a time; what is written meanwhile goes out with the next. A TLS
 * connection has `plain` before it: records are made when they can leave, so that small writes of a
 * turn share a record, and no more than CONN_WIRE_BYTES_MAX lies encrypted. Chunks live only while
 * they hold bytes.
 *
 * Invariants: chunks are never empty; wire.bytes >= writing_bytes; at most one of write, turn and
 * close request is in flight each; conn is freed only after close and turn came back. */
#include "net/conn.h"

#include "base/sm.h"
#include "net/tls.h"

#define CONN_WRITE_LIMIT_BYTES (4u << 20)
#define CONN_CUT_OFF_FACTOR    4 /* x write_limit_bytes: the caller does not listen */
#define CONN_HANDSHAKE_MS      5000
#define CONN_NEW_MS            30000
#define CONN_ROUND_MS          1000
#define CONN_REFUSE_LINGER_MS  1000 /* for the alert that says why */
#define CONN_RECORD_BYTES      16384
#define CONN_WIRE_BYTES_MAX    (512u << 10)
#define CONN_PLAIN_BYTES       32768 /* given to on_data at once */
#define CONN_CHUNK_BYTES       16384 /* one full TLS record */
#define CONN_CHUNK_BUSY_BYTES  65536 /* once a queue holds more than this */

/* In this order: from CLOSING on nothing is read or written. */
enum conn_state { HANDSHAKING, OPEN, DRAINING, CLOSING, CLOSED };

static const struct sm_state conn_states[] = {
    [HANDSHAKING] = { "handshaking", SM_TO(OPEN) | SM_TO(DRAINING) | SM_TO(CLOSING) },
    [OPEN] = { "open", SM_TO(HANDSHAKING) | SM_TO(DRAINING) | SM_TO(CLOSING) },
    [DRAINING] = { "draining", SM_TO(CLOSING) },
    [CLOSING] = { "closing", SM_TO(CLOSED) },
    [CLOSED] = { "closed", 0 },
};

struct chunk {
    struct chunk *next;
    size_t start, end;
    uint8_t data[];
};

struct chunk_queue {
    struct chunk *head, *tail;
    size_t bytes;
    size_t free_bytes; /* of the tail */
};

struct conn {
    struct env *env;                      /* borrowed */
    struct env_stream *stream;            /* NULL once closed */
    struct tls *tls;                      /* NULL: clear, or closed */
    const struct conn_handlers *handlers; /* borrowed */
    void *context;
    void (*on_reset)(struct conn *conn, void *context); /* NULL: a failed write ends it */
    struct sm sm;
    enum status reason;
    enum status input_end; /* TLS: ends it when the reader has taken all bytes; OK: none yet */

    struct chunk_queue plain; /* TLS only: not encrypted yet */
    struct chunk_queue wire;
    size_t writing_bytes; /* first part of wire that is in flight; 0: no write in flight */
    size_t write_limit_bytes;
    uint64_t handshake_ms, created_ms;
    uint64_t answered_until_ms; /* the peer may take so long with our last part of the handshake */
    bool was_above;   /* on_drain is due */
    bool is_paused;   /* by the session */
    bool is_reading;  /* the stream was told to read */
    bool is_ended;    /* the stream reported its end: no more reads */
    bool is_reset;    /* a write has failed, and only reading goes on */
    bool closes_last;
    bool is_shut_down; /* our half is closed */
    bool is_turning;  /* turn_req is in flight */
    bool pump_wanted; /* TLS has something to do at the next turn */
    bool tls_failed;  /* nothing may be asked of tls but its last cipher bytes */
    bool notify_sent; /* close_notify is in wire */

    struct env_req write_req, turn_req, close_req;
    struct env_timer timer; /* handshake, then linger */
    struct env_address peer_address;
    struct tls_peer peer; /* while there is no `tls`: zero, or whom it had */
    bool was_secure;
};

/* ---- queues ---------------------------------------------------------------------------------- */

/* An empty chunk at the end. False: memory is at its limit. */
static bool queue_grow(struct chunk_queue *queue, struct mem *mem, size_t wanted_bytes)
{
    size_t capacity = u64_max(wanted_bytes,
        queue->bytes > CONN_CHUNK_BUSY_BYTES ? CONN_CHUNK_BUSY_BYTES : CONN_CHUNK_BYTES);
    struct chunk *chunk = (struct chunk *)mem_try_alloc(mem, sizeof(*chunk) + capacity);

    if (chunk == NULL)
        return false;
    *chunk = (struct chunk){ 0 };
    if (queue->tail == NULL)
        queue->head = chunk;
    else
        queue->tail->next = chunk;
    queue->tail = chunk;
    queue->free_bytes = capacity;
    return true;
}

static bool queue_append(struct chunk_queue *queue, struct mem *mem, struct bytes data)
{
    while (data.size_bytes > 0) {
        if (queue->free_bytes == 0 && !queue_grow(queue, mem, data.size_bytes))
            return false;
        struct chunk *tail = queue->tail;
        size_t take = (size_t)u64_min(queue->free_bytes, data.size_bytes);
        memcpy(tail->data + tail->end, data.base, take);
        tail->end += take;
        queue->bytes += take;
        queue->free_bytes -= take;
        data = bytes_after(data, take);
    }
    return true;
}

static void queue_consume(struct chunk_queue *queue, struct mem *mem, size_t size_bytes)
{
    ASSERT(size_bytes <= queue->bytes);
    queue->bytes -= size_bytes;
    while (size_bytes > 0) {
        struct chunk *head = queue->head;
        size_t take = (size_t)u64_min(head->end - head->start, size_bytes);
        head->start += take;
        size_bytes -= take;
        if (head->start < head->end)
            break;
        queue->head = head->next;
        if (queue->head == NULL)
            *queue = (struct chunk_queue){ 0 };
        mem_free(mem, head);
    }
}

static void queue_clear(struct chunk_queue *queue, struct mem *mem)
{
    while (queue->head != NULL) {
        struct chunk *head = queue->head;
        queue->head = head->next;
        mem_free(mem, head);
    }
    *queue = (struct chunk_queue){ 0 };
}

/* ---- the end --------------------------------------------------------------------------------- */

static void conn_on_turn(struct env_req *req);
static void conn_on_read(
    struct env_stream *stream, enum status status, struct bytes data, void *context);

static void conn_turn_wanted(struct conn *conn)
{
    if (conn->is_turning || conn->sm.now >= CLOSING)
        return;
    conn->is_turning = true;
    env_defer(conn->env, &conn->turn_req, conn_on_turn);
}

static void conn_read_start(struct conn *conn)
{
    if (conn->is_reading || conn->is_ended)
        return;
    conn->is_reading = true;
    env_stream_read_start(conn->env, conn->stream, conn_on_read, conn);
}

/* Both the stream and the turn came back: tell the owner, go. The session goes first, for it
 * needs its context to the end, and the owner may destroy that when it is told. */
static void conn_finish(struct conn *conn)
{
    struct mem *mem = conn->env->mem;

    if (conn->stream != NULL || conn->is_turning)
        return;
    sm_move(&conn->sm, CLOSED);
    queue_clear(&conn->plain, mem);
    queue_clear(&conn->wire, mem);
    if (conn->tls != NULL) {
        conn->peer = *tls_peer(conn->tls);
        conn->was_secure = true;
        tls_destroy(conn->tls);
        conn->tls = NULL;
    }
    conn->handlers->on_close(conn, conn->reason, conn->context);
    mem_free(mem, conn);
}

static void conn_on_closed(struct env_req *req)
{
    struct conn *conn = CONTAINER_OF(req, struct conn, close_req);

    conn->stream = NULL;
    conn_finish(conn);
}

/* Close at once. The first reason stands. */
static void conn_end(struct conn *conn, enum status reason)
{
    if (conn->sm.now >= CLOSING)
        return;
    if (conn->sm.now != DRAINING)
        conn->reason = reason;
    env_timer_stop(conn->env, &conn->timer);
    sm_move(&conn->sm, CLOSING);
    env_stream_close(conn->env, conn->stream, &conn->close_req, conn_on_closed);
}

bool conn_puts_off(struct conn *conn, struct env_timer *timer)
{
    uint64_t now_ms = env_now_ms(conn->env);

    if (conn->sm.now >= DRAINING || now_ms >= conn->created_ms + CONN_NEW_MS)
        return false;
    bool has_answered = conn->sm.now == HANDSHAKING && now_ms < conn->answered_until_ms;
    if (!has_answered && !env_stream_has_unread(conn->env, conn->stream))
        return false;
    env_timer_after_ms(conn->env, timer, CONN_ROUND_MS, timer->cb);
    return true;
}

static void conn_on_timer(struct env_timer *timer)
{
    struct conn *conn = CONTAINER_OF(timer, struct conn, timer);

    if (!conn_puts_off(conn, timer))
        conn_end(conn, STATUS_TIMEOUT);
}

/* Flush what is there, then close. Bytes that still come are read and dropped, so that closing does
 * not reset the connection under the bytes we are sending. */
static void conn_drain(struct conn *conn, enum status reason, uint64_t linger_ms)
{
    conn->reason = reason;
    sm_move(&conn->sm, DRAINING);
    env_timer_after_ms(conn->env, &conn->timer, linger_ms, conn_on_timer);
    conn_read_start(conn);
    conn_turn_wanted(conn);
}

/* Memory is short or the caller does not listen to conn_is_writable(). */
static void conn_cut_off(struct conn *conn, const char *why)
{
    LOG_EVENT(conn->env, LOG_WARN, "conn.cut_off",
        "peer=%s port=%u pending_bytes=%zu reason=\"%s\"", conn->peer_address.host,
        (unsigned)conn->peer_address.port, conn_pending_bytes(conn), why);
    conn_end(conn, STATUS_CANCELLED);
}

/* ---- output ---------------------------------------------------------------------------------- */

/* What the TLS session wants sent goes behind the wire queue. */
static bool conn_take_cipher(struct conn *conn)
{
    size_t pending;

    while ((pending = tls_cipher_pending(conn->tls)) > 0) {
        if (conn->wire.free_bytes == 0 && !queue_grow(&conn->wire, conn->env->mem, pending)) {
            conn_cut_off(conn, "memory limit");
            return false;
        }
        struct chunk *tail = conn->wire.tail;
        size_t taken = tls_take_cipher(conn->tls, tail->data + tail->end, conn->wire.free_bytes);
        tail->end += taken;
        conn->wire.bytes += taken;
        conn->wire.free_bytes -= taken;
    }
    return true;
}

/* TLS said no: send its alert, then close. */
static void conn_refuse(struct conn *conn)
{
    uint32_t count = tls_count_refusal(conn->tls, env_now_ns(conn->env));

    conn->tls_failed = true;
    LOG_EVENT(conn->env, tls_is_internal(conn->tls) && count > 0 ? LOG_WARN : LOG_DEBUG,
        "tls.refused", "peer=%s port=%u state=%s reason=\"%s\" count=%u", conn->peer_address.host,
        (unsigned)conn->peer_address.port, sm_name(&conn->sm), tls_error(conn->tls), count);
    queue_clear(&conn->plain, conn->env->mem);
    if (!conn_take_cipher(conn))
        return;
    if (conn->sm.now == DRAINING)
        conn_end(conn, STATUS_INVALID);
    else
        conn_drain(conn, STATUS_INVALID, CONN_REFUSE_LINGER_MS);
}

/* If memory is short, the session keeps the rest, and conn_take_cipher() reports the failure. */
static size_t conn_on_cipher(void *context, struct bytes cipher)
{
    struct conn *conn = (struct conn *)context;
    size_t before_bytes = conn->wire.bytes;
    bool is_whole = queue_append(&conn->wire, conn->env->mem, cipher);

    return is_whole ? cipher.size_bytes : conn->wire.bytes - before_bytes;
}

/* Plain to wire, as much as may lie encrypted. False: the connection ended. */
static bool conn_encrypt(struct conn *conn)
{
    while (conn->plain.bytes > 0 && conn->wire.bytes < CONN_WIRE_BYTES_MAX) {
        struct chunk *head = conn->plain.head;
        size_t size = (size_t)u64_min(head->end - head->start, CONN_RECORD_BYTES);

        if (tls_write_plain_to(conn->tls, bytes_make(head->data + head->start, size),
                conn_on_cipher, conn) != STATUS_OK) {
            conn_refuse(conn);
            return false;
        }
        queue_consume(&conn->plain, conn->env->mem, size);
        if (!conn_take_cipher(conn))
            return false;
    }
    if (conn->sm.now == DRAINING && conn->plain.bytes == 0 && !conn->notify_sent) {
        conn->notify_sent = true;
        tls_close_notify(conn->tls);
        return conn_take_cipher(conn);
    }
    return true;
}

static void conn_on_write_failed(struct conn *conn)
{
    if (conn->on_reset == NULL || conn->sm.now != OPEN) {
        conn_end(conn, STATUS_DISCONNECTED);
        return;
    }
    conn->is_reset = true;
    conn_flush(conn);
    conn->on_reset(conn, conn->context);
}

static void conn_on_written(struct env_req *req)
{
    struct conn *conn = CONTAINER_OF(req, struct conn, write_req);
    size_t written = conn->writing_bytes;

    conn->writing_bytes = 0;
    if (conn->sm.now >= CLOSING)
        return;
    if (req->status != STATUS_OK) {
        conn_on_write_failed(conn);
        return;
    }
    if (conn_pending_bytes(conn) > conn->write_limit_bytes)
        conn->was_above = true; /* encrypted it is longer than it was in conn_write() */
    queue_consume(&conn->wire, conn->env->mem, written);
    conn_flush(conn);
    if (conn->was_above && conn->sm.now == OPEN &&
        conn_pending_bytes(conn) < conn->write_limit_bytes / 2) {
        conn->was_above = false;
        if (conn->handlers->on_drain != NULL)
            conn->handlers->on_drain(conn, conn->context);
    }
}

/* DRAINING, and the kernel has all. */
static void conn_drained(struct conn *conn)
{
    if (!conn->closes_last || conn->is_ended) {
        conn_end(conn, conn->reason);
    } else if (!conn->is_shut_down) {
        conn->is_shut_down = true;
        env_stream_shutdown(conn->env, conn->stream);
    }
}

void conn_flush(struct conn *conn)
{
    struct bytes slices[ENV_WRITE_SLICES_MAX];
    unsigned count = 0;

    if (conn->writing_bytes > 0 || conn->sm.now >= CLOSING)
        return;
    if (conn->is_reset) {
        queue_clear(&conn->plain, conn->env->mem);
        queue_clear(&conn->wire, conn->env->mem);
        if (conn->sm.now == DRAINING)
            conn_end(conn, conn->reason);
        return;
    }
    if (conn->tls != NULL && conn->sm.now != HANDSHAKING && !conn->tls_failed) {
        if (!conn_encrypt(conn))
            return;
    }
    if (conn->wire.bytes == 0) {
        if (conn->sm.now == DRAINING)
            conn_drained(conn);
        return;
    }
    for (struct chunk *chunk = conn->wire.head; chunk != NULL && count < ENV_WRITE_SLICES_MAX;
         chunk = chunk->next) {
        size_t size = chunk->end - chunk->start;

        slices[count++] = bytes_make(chunk->data + chunk->start, size);
        conn->writing_bytes += size;
    }
    env_stream_write(conn->env, conn->stream, &conn->write_req, slices, count, conn_on_written);
}

void conn_write(struct conn *conn, struct bytes data)
{
    if (data.size_bytes == 0 || conn->is_reset ||
        (conn->sm.now != OPEN && conn->sm.now != HANDSHAKING))
        return;
    size_t pending = conn->plain.bytes + conn->wire.bytes + data.size_bytes;
    if (pending > conn->write_limit_bytes * CONN_CUT_OFF_FACTOR) {
        conn_cut_off(conn, "output limit");
        return;
    }
    if (!queue_append(conn->tls != NULL ? &conn->plain : &conn->wire, conn->env->mem, data)) {
        conn_cut_off(conn, "memory limit");
        return;
    }
    if (pending > conn->write_limit_bytes)
        conn->was_above = true;
    if (conn->writing_bytes == 0 && conn->sm.now == OPEN)
        conn_turn_wanted(conn);
}

bool conn_is_writable(const struct conn *conn)
{
    return (conn->sm.now == OPEN || conn->sm.now == HANDSHAKING) &&
           conn->plain.bytes + conn->wire.bytes <= conn->write_limit_bytes;
}

size_t conn_pending_bytes(const struct conn *conn)
{
    return conn->plain.bytes + conn->wire.bytes;
}

/* ---- input ----------------------------------------------------------------------------------- */

/* False: not open yet, or ended. */
static bool conn_step_handshake(struct conn *conn)
{
    bool is_done = false;
    enum status status = tls_handshake(conn->tls, &is_done);

    if (status != STATUS_OK) {
        conn_refuse(conn);
        return false;
    }
    if (tls_cipher_pending(conn->tls) > 0)
        conn->answered_until_ms = env_now_ms(conn->env) + CONN_ROUND_MS;
    if (!conn_take_cipher(conn))
        return false;
    conn_turn_wanted(conn);
    if (!is_done)
        return false;
    env_timer_stop(conn->env, &conn->timer);
    sm_move(&conn->sm, OPEN);
    if (conn->is_paused)
        conn_read_pause(conn); /* what was asked for during the handshake */
    if (conn->handlers->on_secured != NULL)
        conn->handlers->on_secured(conn, conn->context);
    return conn->sm.now == OPEN;
}

/* Steps the TLS session as far as its cipher bytes and the reader allow. */
static void conn_pump(struct conn *conn)
{
    uint8_t buffer[CONN_PLAIN_BYTES];

    if (conn->sm.now == HANDSHAKING && !conn_step_handshake(conn))
        return;
    while (conn->sm.now == OPEN && !conn->is_paused) {
        size_t size = 0;
        size_t got = 1;
        enum status status = STATUS_OK;

        while (status == STATUS_OK && got > 0 && size < sizeof(buffer)) {
            status = tls_read_plain(conn->tls, buffer + size, sizeof(buffer) - size, &got);
            if (status == STATUS_OK)
                size += got;
        }
        if (size > 0)
            conn->handlers->on_data(conn, bytes_make(buffer, size), conn->context);
        if (conn->sm.now != OPEN)
            return;
        if (status == STATUS_END) {
            conn->input_end = STATUS_END;
            break;
        }
        if (status != STATUS_OK) {
            conn_refuse(conn);
            return;
        }
        if (size < sizeof(buffer))
            break;
    }
    if (conn->sm.now == OPEN && conn->input_end != STATUS_OK &&
        (conn->on_reset == NULL || !conn->is_paused))
        conn_end(conn, conn->input_end);
    if (conn->sm.now == OPEN && tls_cipher_pending(conn->tls) > 0 && conn_take_cipher(conn))
        conn_turn_wanted(conn);
}

static void conn_on_turn(struct env_req *req)
{
    struct conn *conn = CONTAINER_OF(req, struct conn, turn_req);

    conn->is_turning = false;
    if (conn->sm.now >= CLOSING) {
        conn_finish(conn);
        return;
    }
    if (conn->pump_wanted) {
        conn->pump_wanted = false;
        if (conn->sm.now != DRAINING)
            conn_pump(conn);
    }
    conn_flush(conn);
}

static void conn_on_read(
    struct env_stream *stream, enum status status, struct bytes data, void *context)
{
    struct conn *conn = (struct conn *)context;

    ASSERT(conn->stream == stream);
    if (conn->sm.now >= CLOSING)
        return;
    if (status != STATUS_OK) {
        conn->is_ended = true;
        conn->is_reading = false;
        /* A peer that closed its half still reads what we are draining. */
        if (status == STATUS_END && conn->sm.now == DRAINING && !conn->is_shut_down)
            return;
        bool is_cut = conn->tls != NULL && conn->sm.now == OPEN; /* without close_notify */
        if (is_cut && conn->on_reset != NULL && conn->pump_wanted) {
            /* Reading has just resumed, and the session may still hold bytes. */
            if (conn->input_end == STATUS_OK)
                conn->input_end = STATUS_DISCONNECTED;
            return;
        }
        conn_end(conn, status == STATUS_END && !is_cut ? STATUS_END : STATUS_DISCONNECTED);
        return;
    }
    if (conn->sm.now == DRAINING)
        return;
    if (conn->tls == NULL) {
        conn->handlers->on_data(conn, data, conn->context);
        return;
    }
    tls_lend_cipher(conn->tls, data);
    conn_pump(conn);
    tls_keep_cipher(conn->tls);
}

void conn_read_pause(struct conn *conn)
{
    conn->is_paused = true;
    /* A handshake goes on: only plain bytes are the reader's. */
    if (!conn->is_reading || conn->sm.now != OPEN)
        return;
    conn->is_reading = false;
    env_stream_read_stop(conn->env, conn->stream);
}

void conn_read_resume(struct conn *conn)
{
    conn->is_paused = false;
    if (conn->sm.now != OPEN && conn->sm.now != HANDSHAKING)
        return;
    conn_read_start(conn);
    if (conn->tls != NULL && conn->sm.now == OPEN) {
        conn->pump_wanted = true; /* decrypted or not, bytes may wait in the session */
        conn_turn_wanted(conn);
    }
}

void conn_read_group(struct conn *conn, uint64_t group)
{
    if (conn->sm.now < CLOSING)
        env_stream_group(conn->env, conn->stream, group);
}

/* ---- life ------------------------------------------------------------------------------------ */

static void conn_start_tls(
    struct conn *conn, struct tls_context *tls, bool is_client, const char *server_name)
{
    conn->tls = tls_create(conn->env->mem, tls, is_client, server_name);
    env_timer_after_ms(conn->env, &conn->timer, conn->handshake_ms, conn_on_timer);
    conn->pump_wanted = true;
    conn_turn_wanted(conn);
}

struct conn *conn_create(const struct conn_options *options)
{
    ASSERT(options->stream != NULL);
    ASSERT(options->handlers->on_data != NULL);
    ASSERT(options->handlers->on_close != NULL);
    struct conn *conn = (struct conn *)mem_alloc(options->env->mem, sizeof(*conn));

    conn->env = options->env;
    conn->stream = options->stream;
    conn->handlers = options->handlers;
    conn->context = options->context;
    conn->closes_last = options->closes_last;
    conn->write_limit_bytes =
        options->write_limit_bytes != 0 ? options->write_limit_bytes : CONN_WRITE_LIMIT_BYTES;
    conn->handshake_ms = options->handshake_ms != 0 ? options->handshake_ms : CONN_HANDSHAKE_MS;
    conn->created_ms = env_now_ms(conn->env);
    env_stream_peer(conn->env, conn->stream, &conn->peer_address);
    sm_init(&conn->sm, conn_states, ARRAY_COUNT(conn_states),
        options->tls != NULL ? HANDSHAKING : OPEN);
    if (options->tls != NULL)
        conn_start_tls(conn, options->tls, options->is_client, options->server_name);
    if (options->tls != NULL && options->admits_newcomers)
        tls_admit_newcomers(conn->tls);
    conn_read_start(conn);
    return conn;
}

void conn_secure(struct conn *conn, struct tls_context *tls, struct bytes received)
{
    ASSERT(conn->tls == NULL);
    if (conn->sm.now != OPEN)
        return;
    sm_move(&conn->sm, HANDSHAKING);
    conn_start_tls(conn, tls, false, NULL);
    conn_read_start(conn);
    tls_feed_cipher(conn->tls, received);
    /* The first step is the costly one. Within the read, it counts for the read group. */
    (void)conn_step_handshake(conn);
}

void conn_set_handlers(struct conn *conn, const struct conn_handlers *handlers, void *context)
{
    conn->handlers = handlers;
    conn->context = context;
}

void conn_read_past_reset(struct conn *conn, void (*on_reset)(struct conn *conn, void *context))
{
    conn->on_reset = on_reset;
}

void conn_close(struct conn *conn, uint64_t linger_ms)
{
    if (conn->sm.now >= CLOSING)
        return;
    if (conn->sm.now == OPEN && linger_ms > 0 &&
        (conn->tls != NULL || conn->wire.bytes > 0 || conn->closes_last)) {
        conn_drain(conn, STATUS_CANCELLED, linger_ms);
        return;
    }
    if (conn->sm.now == DRAINING && linger_ms > 0)
        return;
    conn_end(conn, STATUS_CANCELLED);
}

void conn_reset(struct conn *conn)
{
    if (conn->sm.now >= CLOSING)
        return;
    env_stream_abort(conn->env, conn->stream);
    conn_end(conn, STATUS_CANCELLED);
}

bool conn_has_unread(struct conn *conn)
{
    return conn->sm.now < CLOSING && env_stream_has_unread(conn->env, conn->stream);
}

bool conn_is_open(const struct conn *conn)
{
    return conn->sm.now == OPEN;
}

const struct tls_peer *conn_peer(const struct conn *conn)
{
    return conn->tls != NULL ? tls_peer(conn->tls) : &conn->peer;
}

const char *conn_alpn(const struct conn *conn)
{
    return conn->tls != NULL ? tls_alpn(conn->tls) : "";
}

bool conn_is_secure(const struct conn *conn)
{
    return conn->tls != NULL || conn->was_secure;
}

void conn_peer_address(struct conn *conn, struct env_address *out)
{
    *out = conn->peer_address;
}

void conn_set_peer_address(struct conn *conn, const struct env_address *address)
{
    conn->peer_address = *address;
}
