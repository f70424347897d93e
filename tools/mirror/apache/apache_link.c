/* See apache_link.h.
 *
 * The first call on a connection to a broker asks for the broker's name. An answer to a pull does
 * not say who gave it, so without this check a broker that has taken over the address of another
 * one, as happens in Kubernetes, would have its messages copied into the wrong queues. */
#include "tools/mirror/apache/apache_link.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/list.h"
#include "base/text.h"
#include "net/hmac.h"
#include "net/tls_context.h"
#include "tools/mirror/apache/apache_names.h"
#include "tools/mirror/apache/apache_problem.h"
#include "tools/mirror/apache/apache_tables.h"

#define BUSY_CALLS_MAX    128u /* more would only fill the broker's queue of requests */
#define TICK_MS           250u
#define LATE_MS_MAX       60000u /* how late an answer may be while other answers arrive */
#define KEPT_BUFFER_BYTES (512u << 10)
#define FIELDS_BYTES_MAX  8192u
#define SIGNATURE_BYTES   32

struct apache_call {
    struct apache_call *prev, *next;
    UT_hash_handle hh;
    apache_call_cb done; /* NULL: it was cancelled */
    void *context;
    uint32_t opaque, hold_ms;
    uint64_t deadline_ms; /* 0: it was not sent yet */
    size_t frame_bytes;
    uint8_t frame[];
};

/* One attempt to connect, and its connection. It outlives a link that gives it up, because neither
 * dialling nor closing can be cancelled. */
struct apache_wire {
    struct env *env;
    struct apache_link *link;     /* NULL: it was given up */
    struct apache_client *client; /* set with `conn` */
    struct env_req dial;
    struct env_stream *stream;
    struct conn *conn;
    bool is_secured, is_ready;
    uint64_t heard_ms; /* of its last bytes, or of its start */
    uint8_t *buffer;   /* the frame that is arriving */
    size_t buffer_bytes, used_bytes;
};

static struct env *env_of(const struct apache_link *link)
{
    return link->client->admin->env;
}

/* ---- requests -------------------------------------------------------------------------------- */

/* ACL 1.0 and 2.0 both sign the values of all fields in the order of their keys. */
static void request_sign(
    const struct apache_client *client, struct remoting_out *request, char out[SIGNATURE_BYTES])
{
    struct mem *mem = client->admin->mem;
    uint8_t digest[HMAC_SHA1];

    remoting_out_put(request, "AccessKey", bytes_from_text(client->access_key));
    qsort(
        request->fields, request->field_count, sizeof(request->fields[0]), mirror_catalog_compare);
    size_t space_bytes = remoting_frame_head_bytes(request);
    struct writer values = writer_make(mem_alloc(mem, space_bytes), space_bytes);
    for (uint32_t i = 0; i < request->field_count; i++)
        writer_bytes(&values, request->fields[i].value);
    hmac_sign(client->secret, writer_slice(&values), digest);
    mem_free(mem, values.base);

    /* The signature is in standard Base64, where 20 bytes end with one '='. */
    enum status status = text_base64_url(bytes_make(digest, sizeof(digest)), out, SIGNATURE_BYTES);
    ASSERT(status == STATUS_OK);
    size_t at = 0;
    for (; out[at] != '\0'; at++)
        out[at] = (char)(out[at] == '-' ? '+' : out[at] == '_' ? '/' : out[at]);
    out[at++] = '=';
    remoting_out_put(request, "Signature", bytes_make(out, at));
}

static struct apache_call *call_create(struct apache_link *link, struct remoting_out *request)
{
    struct mem *mem = env_of(link)->mem;
    char signature[SIGNATURE_BYTES];

    if (link->client->access_key != NULL)
        request_sign(link->client, request, signature);
    link->last_opaque = link->last_opaque % INT32_MAX + 1;
    size_t space_bytes = remoting_frame_head_bytes(request);
    struct writer frame = writer_make(mem_alloc(mem, space_bytes), space_bytes);
    remoting_frame_encode_head(&frame, request, (int32_t)link->last_opaque, 0, false);
    ASSERT(!frame.failed);

    struct apache_call *call =
        (struct apache_call *)mem_alloc(mem, sizeof(*call) + frame.used_bytes);
    call->opaque = link->last_opaque;
    call->frame_bytes = frame.used_bytes;
    memcpy(call->frame, frame.base, frame.used_bytes);
    mem_free(mem, frame.base);
    return call;
}

static void call_send(struct apache_link *link, struct apache_call *call)
{
    call->deadline_ms = env_now_ms(env_of(link)) + link->client->timeout_ms + call->hold_ms;
    link->busy_count += call->hold_ms == 0;
    HASH_ADD(hh, link->sent, opaque, sizeof(call->opaque), call);
    conn_write(link->wire->conn, bytes_make(call->frame, call->frame_bytes));
}

static void send_queued(struct apache_link *link)
{
    while (link->queued != NULL && link->wire != NULL && link->wire->is_ready &&
           link->busy_count < BUSY_CALLS_MAX && conn_is_writable(link->wire->conn)) {
        struct apache_call *call = link->queued;

        DL_DELETE(link->queued, call);
        call_send(link, call);
    }
}

/* ---- failures -------------------------------------------------------------------------------- */

/* Gives up the connection. Returns all calls as a list; a cancellation only marks them now. */
static struct apache_call *link_reset(struct apache_link *link)
{
    struct apache_call *calls = NULL, *call;

    if (link->wire != NULL) {
        link->wire->link = NULL;
        if (link->wire->conn != NULL)
            conn_close(link->wire->conn, 0);
        link->wire = NULL;
    }
    for (call = link->sent; call != NULL; call = (struct apache_call *)call->hh.next)
        DL_APPEND(calls, call);
    HASH_CLEAR(hh, link->sent);
    DL_FOREACH(link->queued, call)
    call->deadline_ms = UINT64_MAX;
    DL_CONCAT(calls, link->queued);
    link->queued = NULL;
    link->busy_count = 0;
    return calls;
}

static void link_fail(struct apache_link *link, const char *hint, const char *reason)
{
    struct mirror_problem problem;
    struct apache_call *calls = link_reset(link), *call, *next;

    if (hint == NULL)
        hint = link->broker.size_bytes == 0
                   ? "check --from, and that the name server is running"
                   : "check that the broker is running, and that this machine can reach it";
    apache_problem_set(&problem, ADMIN_UNREACHABLE, hint, "%s %s", link->title, reason);
    link->problem = problem;
    link->is_down = true;
    link->failed_ms = env_now_ms(env_of(link));
    DL_FOREACH_SAFE(calls, call, next)
    {
        if (call->done != NULL)
            call->done(call->context, NULL, &problem);
        mem_free(env_of(link)->mem, call);
    }
}

static void link_fail_closed(
    struct apache_link *link, const struct apache_wire *wire, enum status why)
{
    const struct tls_context *tls = link->client->tls;
    char reason[MIRROR_TEXT_BYTES];

    if (tls != NULL && why == STATUS_INVALID) {
        (void)text_format(reason, sizeof(reason), "failed in TLS: %s", tls_context_refusal(tls));
        link_fail(link,
            "give the source's CA with --from-tls-ca and the name in its certificates with "
            "--from-tls-name; if it asks for a client certificate, add --from-tls-cert and "
            "--from-tls-key",
            reason);
    } else if (link->wire->is_ready && wire->buffer != NULL) {
        link_fail(link, NULL, "closed the connection");
    } else {
        link_fail(link,
            tls == NULL        ? "if the source requires TLS, add --from-tls"
            : wire->is_secured ? "if the source asks for a client certificate, add --from-tls-cert "
                                 "and --from-tls-key"
                               : "if the source does not use TLS, leave out the TLS flags",
            "closed the connection before its first answer");
    }
}

/* ---- answers --------------------------------------------------------------------------------- */

static void frame_deliver(struct apache_link *link, const struct remoting_frame *frame)
{
    uint32_t opaque = (uint32_t)frame->opaque;
    struct apache_call *call;

    if ((frame->flags & REMOTING_FLAG_RESPONSE) == 0)
        return;
    HASH_FIND(hh, link->sent, &opaque, sizeof(opaque), call);
    if (call == NULL)
        return;
    HASH_DELETE(hh, link->sent, call);
    ASSERT(call->hold_ms != 0 || link->busy_count > 0);
    link->busy_count -= call->hold_ms == 0;
    link->is_down = false;
    if (call->done != NULL)
        call->done(call->context, frame, NULL);
    mem_free(env_of(link)->mem, call);
    send_queued(link);
}

/* Returns false if the buffer does not hold a valid frame. */
static bool frame_take(struct apache_wire *wire)
{
    struct remoting_frame frame;
    struct arena arena;

    arena_init(&arena, wire->env->mem, FIELDS_BYTES_MAX);
    bool is_valid =
        remoting_frame_decode(wire->buffer, wire->used_bytes, &arena, &frame) == STATUS_OK;
    if (is_valid)
        frame_deliver(wire->link, &frame);
    arena_deinit(&arena);
    wire->used_bytes = 0;
    if (wire->buffer_bytes > KEPT_BUFFER_BYTES) {
        wire->buffer_bytes = REMOTING_PREFIX_BYTES;
        mem_free(wire->env->mem, wire->buffer);
        wire->buffer = (uint8_t *)mem_alloc(wire->env->mem, wire->buffer_bytes);
    }
    return is_valid;
}

/* Moves bytes from `data` to the buffer, until that has `wanted_bytes`. Returns whether it has. */
static bool buffer_fill(struct apache_wire *wire, struct bytes *data, size_t wanted_bytes)
{
    if (wire->used_bytes >= wanted_bytes)
        return true;
    if (wanted_bytes > wire->buffer_bytes) {
        wire->buffer = (uint8_t *)mem_realloc(wire->env->mem, wire->buffer, wanted_bytes);
        wire->buffer_bytes = wanted_bytes;
    }
    size_t taken_bytes = (size_t)u64_min(wanted_bytes - wire->used_bytes, data->size_bytes);
    memcpy(wire->buffer + wire->used_bytes, data->base, taken_bytes);
    wire->used_bytes += taken_bytes;
    *data = bytes_after(*data, taken_bytes);
    return wire->used_bytes == wanted_bytes;
}

static void on_data(UNUSED struct conn *conn, struct bytes data, void *context)
{
    struct apache_wire *wire = (struct apache_wire *)context;
    struct remoting_prefix prefix;

    wire->heard_ms = env_now_ms(wire->env);
    while (wire->link != NULL && data.size_bytes > 0 &&
           buffer_fill(wire, &data, REMOTING_PREFIX_BYTES)) {
        if (remoting_frame_prefix(bytes_make(wire->buffer, wire->used_bytes), &prefix) !=
                STATUS_OK ||
            (buffer_fill(wire, &data, prefix.frame_bytes) && !frame_take(wire)))
            link_fail(wire->link,
                "check that --from names a name server of RocketMQ, usually on port 9876",
                "sent something that is not RocketMQ's classic protocol, or is larger than 16 MiB");
    }
}

/* ---- connecting ------------------------------------------------------------------------------ */

/* A broker that refuses to show its settings cannot be checked, and is trusted. */
static void on_greeted(
    void *context, const struct remoting_frame *answer, UNUSED const struct mirror_problem *problem)
{
    struct apache_link *link = (struct apache_link *)context;
    char reason[MIRROR_TEXT_BYTES];

    if (answer == NULL)
        return;
    struct bytes name = apache_tables_setting(answer->body, "brokerName");
    if (name.size_bytes == 0 || bytes_equal(name, link->broker)) {
        link->wire->is_ready = true;
        return;
    }
    (void)text_format(
        reason, sizeof(reason), "is gone: broker %.*s has that address now", ADMIN_TEXT(name));
    link_fail(link, "start the broker, so that it registers its new address", reason);
}

static void link_greet(struct apache_link *link)
{
    struct remoting_out request;

    if (link->broker.size_bytes == 0) {
        link->wire->is_ready = true;
        send_queued(link);
        return;
    }
    remoting_out_init(&request, APACHE_SETTINGS);
    struct apache_call *call = call_create(link, &request);
    call->done = on_greeted;
    call->context = link;
    call_send(link, call);
}

static void on_secured(UNUSED struct conn *conn, void *context)
{
    struct apache_wire *wire = (struct apache_wire *)context;

    wire->is_secured = true;
    if (wire->link != NULL)
        link_greet(wire->link);
}

static void on_drain(UNUSED struct conn *conn, void *context)
{
    const struct apache_wire *wire = (const struct apache_wire *)context;

    if (wire->link != NULL)
        send_queued(wire->link);
}

static void on_close(UNUSED struct conn *conn, enum status reason, void *context)
{
    struct apache_wire *wire = (struct apache_wire *)context;
    struct apache_link *link = wire->link;

    wire->conn = NULL;
    if (link != NULL && link->sent == NULL && link->queued == NULL)
        link->wire = NULL; /* servers close idle connections */
    else if (link != NULL)
        link_fail_closed(link, wire, reason);
    if (--wire->client->conn_count == 0 && wire->client->is_closing)
        admin_wake(wire->client->admin);
    mem_free(wire->env->mem, wire->buffer);
    mem_free(wire->env->mem, wire);
}

static void on_abandoned(struct env_req *req)
{
    struct apache_wire *wire = CONTAINER_OF(req, struct apache_wire, dial);

    mem_free(wire->env->mem, wire);
}

static void on_dialled(struct env_req *req)
{
    static const struct conn_handlers handlers = { on_secured, on_data, on_drain, on_close };
    struct apache_wire *wire = CONTAINER_OF(req, struct apache_wire, dial);
    struct apache_link *link = wire->link;

    if (req->status != STATUS_OK) {
        if (link != NULL)
            link_fail(link, NULL,
                req->status == STATUS_NOT_FOUND ? "has a host name that does not exist"
                                                : "does not accept connections");
        mem_free(wire->env->mem, wire);
        return;
    }
    if (link == NULL) {
        env_stream_close(wire->env, wire->stream, &wire->dial, on_abandoned);
        return;
    }
    struct apache_client *client = link->client;
    const struct conn_options options = { .env = wire->env,
        .stream = wire->stream,
        .tls = client->tls,
        .is_client = true,
        .server_name = client->tls_name != NULL ? client->tls_name : link->address.host,
        .handlers = &handlers,
        .context = wire,
        .handshake_ms = 2 * client->timeout_ms }; /* the link's own timeout comes first */
    wire->client = client;
    client->conn_count++;
    wire->conn = conn_create(&options);
    if (client->tls == NULL)
        link_greet(link);
}

static void link_dial(struct apache_link *link)
{
    struct env *env = env_of(link);
    struct apache_wire *wire = (struct apache_wire *)mem_alloc(env->mem, sizeof(*wire));

    wire->env = env;
    wire->link = link;
    wire->heard_ms = env_now_ms(env);
    link->wire = wire;
    env_connect(env, &wire->dial, &link->address, &wire->stream, on_dialled);
}

/* ---- timeouts -------------------------------------------------------------------------------- */

/* On a slow network an answer waits behind others, so it may be late while bytes are arriving. */
static bool is_overdue(const struct apache_link *link, uint64_t now_ms)
{
    bool is_silent = now_ms - link->wire->heard_ms > link->client->timeout_ms;

    if (!link->wire->is_ready)
        return is_silent;
    for (const struct apache_call *call = link->sent; call != NULL;
        call = (const struct apache_call *)call->hh.next) {
        if (now_ms > call->deadline_ms + (is_silent ? 0 : LATE_MS_MAX))
            return true;
    }
    return false;
}

static void on_tick(struct env_timer *timer)
{
    struct apache_link *link = CONTAINER_OF(timer, struct apache_link, timer);
    struct env *env = env_of(link);

    if (link->wire == NULL && link->queued != NULL) {
        if (link->address.port != 0)
            link_dial(link);
        else
            link_fail(
                link, "start its master: the mirror does not read from slaves", "has no master");
    } else if (link->wire != NULL && is_overdue(link, env_now_ms(env)) &&
               (link->wire->conn == NULL || !env_stream_has_unread(env, link->wire->stream))) {
        link_fail(link, NULL, "did not answer in time");
    }
    link->is_timer_running = link->queued != NULL || link->sent != NULL;
    if (link->is_timer_running)
        env_timer_after_ms(env, &link->timer, TICK_MS, on_tick);
}

/* ---- the link -------------------------------------------------------------------------------- */

static void link_place(struct apache_link *link, const struct env_address *address)
{
    char text[ADDRESS_TEXT_BYTES] = "";

    link->address = *address;
    if (address->port != 0)
        address_format(address, text, sizeof(text));
    if (link->broker.size_bytes == 0)
        (void)text_format(link->title, sizeof(link->title), "the name server %s", text);
    else
        (void)text_format(link->title, sizeof(link->title), "broker %.*s%s%s",
            ADMIN_TEXT(link->broker), address->port != 0 ? " at " : "", text);
}

void apache_link_init(struct apache_link *link, struct apache_client *client, struct bytes broker,
    const struct env_address *address)
{
    *link = (struct apache_link){ .client = client, .broker = broker };
    link_place(link, address);
}

void apache_link_deinit(struct apache_link *link)
{
    struct apache_call *calls = link_reset(link), *call, *next;

    DL_FOREACH_SAFE(calls, call, next)
    mem_free(env_of(link)->mem, call);
    env_timer_stop(env_of(link), &link->timer);
}

void apache_link_move(struct apache_link *link, const struct env_address *address)
{
    link_fail(link, "the mirror continues at the new address", "has moved to another address");
    link_place(link, address);
    link->is_down = false;
}

struct apache_call *apache_link_call(struct apache_link *link, struct remoting_out *request,
    uint32_t hold_ms, apache_call_cb done, void *context)
{
    struct env *env = env_of(link);
    struct apache_call *call = call_create(link, request);

    call->done = done;
    call->context = context;
    call->hold_ms = hold_ms;
    DL_APPEND(link->queued, call);
    /* Right after a failure the next tick dials, so that callers who retry do not spin. */
    if (link->wire == NULL && link->address.port != 0 &&
        env_now_ms(env) - link->failed_ms >= TICK_MS)
        link_dial(link);
    send_queued(link);
    if (!link->is_timer_running)
        env_timer_after_ms(env, &link->timer, TICK_MS, on_tick);
    link->is_timer_running = true;
    return call;
}

void apache_link_cancel(struct apache_link *link, struct apache_call *call)
{
    call->done = NULL;
    if (call->deadline_ms != 0)
        return;
    DL_DELETE(link->queued, call);
    mem_free(env_of(link)->mem, call);
}
