/* A classic connection (remoting_peer.h).
 *
 * Reading pauses while answers wait for the client, while the connection's requests hold much
 * memory, and while its send buffer is full. A producer that is too fast is therefore slowed down
 * by TCP. Parked pulls do not count, so they never keep a heartbeat from being read.
 *
 * A client that closes right behind its requests makes the write of an answer fail. The frames that
 * have arrived are then still read, with the same pauses, for at most REMOTING_LAST_MS.
 *
 * The struct outlives its connection until its last op has ended. */
#include "base/bug.h"
#include "base/list.h"
#include "base/text.h"
#include "compute/gateway/remoting/buffer/remoting_buffer.h"
#include "compute/gateway/remoting/remoting_client.h"
#include "compute/gateway/remoting/remoting_trail.h"
#include "compute/quota/metering.h"
#include "net/address.h"

#define NS_PER_MS         UINT64_C(1000000)
#define PIECE_BYTES       (256u << 10) /* that are given to the connection's buffer at once */
#define INPUT_BYTES_FIRST 4096u
#define SMALL_FRAME_BYTES (16u << 10) /* such a frame is read even if memory is short */
#define SMALL_HEAD_BYTES  2048u
#define LINGER_MS         1000u
#define IDLE_TO_DROP_MS   1000u
#define NEEDED_MS         30000u
#define SLOWED_MS         20u /* between checks for space, which any connection can make */

/* A frame, or its rest, that waits for space in the connection's buffer. Its bytes follow. */
struct remoting_output {
    size_t size_bytes, written_bytes;
    struct remoting_output *prev, *next;
};

static void peer_step(struct remoting_peer *peer);

static bool is_stranger(const struct remoting_peer *peer)
{
    return peer->grant.instance.value == 0;
}

/* ---- time ------------------------------------------------------------------------------------ */

static bool may_read(const struct remoting_peer *peer)
{
    return !peer->is_ending && !peer->is_closing && !peer->is_slowed && peer->output == NULL &&
           peer->busy_bytes < REMOTING_BUSY_BYTES && (!is_stranger(peer) || peer->op_count == 0);
}

static uint64_t deadline_ns(const struct remoting_peer *peer)
{
    bool is_hurried = is_stranger(peer) && peer->op_count == 0;

    if (peer->is_gone)
        return peer->gone_ns + REMOTING_LAST_MS * NS_PER_MS;
    if (peer->output != NULL)
        return peer->wrote_ns + REMOTING_TRANSFER_MS * NS_PER_MS;
    if (peer->frame_ns != 0 && may_read(peer))
        return peer->frame_ns +
               (is_hurried ? REMOTING_STRANGER_MS : REMOTING_TRANSFER_MS) * NS_PER_MS;
    return peer->active_ns + (is_hurried ? REMOTING_STRANGER_MS : REMOTING_IDLE_MS) * NS_PER_MS;
}

static void peer_close(struct remoting_peer *peer, uint64_t linger_ms)
{
    if (peer->is_closing)
        return;
    peer->is_closing = true;
    env_timer_stop(peer->remoting->env, &peer->timer);
    conn_close(peer->conn, linger_ms);
}

static void on_timer(struct env_timer *timer)
{
    struct remoting_peer *peer = CONTAINER_OF(timer, struct remoting_peer, timer);

    peer->timer_ns = 0;
    if (peer->is_slowed && !peer->is_ending) {
        peer->active_ns = env_turn_ns(peer->remoting->env); /* the client is not idle */
        remoting_buffer_pace(peer);
    }
    if (env_now_ns(peer->remoting->env) >= deadline_ns(peer))
        peer_close(peer, 0);
    else
        peer_step(peer);
}

/* Most events only move the deadline further away. The timer then stays, and looks again. */
static void wake_by(struct remoting_peer *peer, uint64_t at_ns)
{
    if (peer->is_closing || (peer->timer_ns != 0 && peer->timer_ns <= at_ns))
        return;
    peer->timer_ns = u64_max(at_ns, 1);
    env_timer_start(peer->remoting->env, &peer->timer, peer->timer_ns, on_timer);
}

/* ---- writing --------------------------------------------------------------------------------- */

void remoting_peer_expect_output(struct remoting_peer *peer, size_t size_bytes, bool is_expected)
{
    struct sharing *output = &peer->remoting->broker->output->bytes;

    if (is_expected) {
        peer->output_bytes += size_bytes;
        sharing_add(output, peer->account, size_bytes);
    } else {
        peer->output_bytes -= size_bytes;
        sharing_remove(output, peer->account, size_bytes);
    }
}

static void output_free_first(struct remoting_peer *peer)
{
    struct remoting_output *first = peer->output;

    remoting_peer_expect_output(peer, first->size_bytes, false);
    DL_DELETE(peer->output, first);
    mem_free(peer->remoting->env->mem, first);
}

static void output_flush(struct remoting_peer *peer)
{
    while (peer->output != NULL && conn_is_writable(peer->conn)) {
        struct remoting_output *first = peer->output;
        size_t size_bytes = (size_t)u64_min(first->size_bytes - first->written_bytes, PIECE_BYTES);

        conn_write(
            peer->conn, bytes_make((uint8_t *)(first + 1) + first->written_bytes, size_bytes));
        peer->wrote_ns = env_turn_ns(peer->remoting->env);
        first->written_bytes += size_bytes;
        if (first->written_bytes == first->size_bytes)
            output_free_first(peer);
    }
}

static void output_add(struct remoting_peer *peer, struct bytes head, struct bytes body)
{
    size_t size_bytes = head.size_bytes + body.size_bytes;
    struct remoting_output *output = (struct remoting_output *)mem_realloc(
        peer->remoting->env->mem, NULL, sizeof(*output) + size_bytes);
    struct writer copy = writer_make(output + 1, size_bytes);

    *output = (struct remoting_output){ .size_bytes = size_bytes };
    writer_bytes(&copy, head);
    writer_bytes(&copy, body);
    if (peer->output == NULL)
        peer->wrote_ns = env_turn_ns(peer->remoting->env);
    DL_APPEND(peer->output, output);
    remoting_peer_expect_output(peer, size_bytes, true);
    output_flush(peer);
    wake_by(peer, deadline_ns(peer));
}

void remoting_peer_write(struct remoting_peer *peer, const struct remoting_out *frame,
    int32_t opaque, uint32_t flags, bool is_binary)
{
    struct remoting *remoting = peer->remoting;
    size_t bound_bytes = remoting_frame_head_bytes(frame);
    uint8_t small[SMALL_HEAD_BYTES];

    if (peer->is_closing || peer->is_gone)
        return;
    struct writer head = writer_make(
        bound_bytes <= sizeof(small) ? small : mem_realloc(remoting->env->mem, NULL, bound_bytes),
        bound_bytes);
    remoting_frame_encode_head(&head, frame, opaque, flags, is_binary);
    ASSERT(!head.failed);
    size_t size_bytes = head.used_bytes + frame->body.size_bytes;
    if (peer->output == NULL && size_bytes <= 2 * PIECE_BYTES && conn_is_writable(peer->conn)) {
        conn_write(peer->conn, writer_slice(&head));
        if (frame->body.size_bytes > 0)
            conn_write(peer->conn, frame->body);
    } else {
        output_add(peer, writer_slice(&head), frame->body);
    }
    if (head.base != small)
        mem_free(remoting->env->mem, head.base);
    if (peer->is_billed)
        metering_outbound(remoting->broker->metering, peer->grant.instance, size_bytes);
}

/* When the instance's memory for answers is short, only clients that read at once get messages. */
bool remoting_peer_is_congested(const struct remoting_peer *peer)
{
    return peer->is_closing || peer->is_gone || peer->output_bytes > REMOTING_UNREAD_BYTES ||
           ((peer->output_bytes > 0 || !conn_is_writable(peer->conn)) &&
               output_is_short(peer->remoting->broker->output, peer->account));
}

bool remoting_peer_is_full(const struct remoting_peer *peer)
{
    return remoting_peer_is_congested(peer) ||
           output_is_overrun(peer->remoting->broker->output, peer->account);
}

/* ---- requests to the client ------------------------------------------------------------------ */

bool remoting_peer_tell(struct remoting_peer *peer, const struct remoting_out *request)
{
    if (peer->is_ending || remoting_peer_is_congested(peer))
        return false;
    peer->opaque = (int32_t)((uint32_t)peer->opaque + 1);
    remoting_peer_write(peer, request, peer->opaque, REMOTING_FLAG_ONEWAY, peer->is_binary);
    return true;
}

static void call_on_timer(struct env_timer *timer)
{
    struct remoting_peer_call *call = CONTAINER_OF(timer, struct remoting_peer_call, timer);

    if (call->peer != NULL)
        DL_DELETE(call->peer->calls, call);
    call->done(call, NULL);
}

void remoting_peer_call(
    struct remoting_peer *peer, const struct remoting_out *request, struct remoting_peer_call *call)
{
    struct env *env = peer->remoting->env;

    call->peer = NULL;
    call->timer = (struct env_timer){ 0 };
    if (peer->is_ending || remoting_peer_is_congested(peer)) {
        env_timer_after_ms(env, &call->timer, 0, call_on_timer);
        return;
    }
    call->peer = peer;
    call->opaque = peer->opaque = (int32_t)((uint32_t)peer->opaque + 1);
    DL_APPEND(peer->calls, call);
    env_timer_start(env, &call->timer, call->until_ns, call_on_timer);
    remoting_peer_write(peer, request, call->opaque, 0, peer->is_binary);
}

void remoting_peer_on_response(struct remoting_peer *peer, const struct remoting_frame *response)
{
    struct remoting_peer_call *call;

    DL_SEARCH_SCALAR(peer->calls, call, opaque, response->opaque);
    if (call == NULL) /* it has timed out */
        return;
    DL_DELETE(peer->calls, call);
    env_timer_stop(peer->remoting->env, &call->timer);
    call->done(call, response);
}

static void calls_fail(struct remoting_peer *peer)
{
    while (peer->calls != NULL) {
        struct remoting_peer_call *call = peer->calls;

        DL_DELETE(peer->calls, call);
        call->peer = NULL;
        env_timer_after_ms(peer->remoting->env, &call->timer, 0, call_on_timer);
    }
}

/* ---- reading --------------------------------------------------------------------------------- */

static void input_resize(struct remoting_peer *peer, size_t capacity)
{
    struct remoting *remoting = peer->remoting;

    sharing_remove(&remoting->input_bytes, peer->account, peer->input_capacity);
    sharing_add(&remoting->input_bytes, peer->account, capacity);
    peer->input_capacity = capacity;
    if (capacity > 0) {
        peer->input = (uint8_t *)mem_realloc(remoting->env->mem, peer->input, capacity);
        return;
    }
    mem_free(remoting->env->mem, peer->input);
    peer->input = NULL;
}

/* The buffer grows with the bytes that arrive, never with the size that a frame claims. */
static void input_add(struct remoting_peer *peer, struct bytes data)
{
    size_t needed_bytes = peer->input_bytes + data.size_bytes;

    if (data.size_bytes == 0)
        return;
    if (needed_bytes > peer->input_capacity)
        input_resize(peer, (size_t)u64_max(needed_bytes + needed_bytes / 2, INPUT_BYTES_FIRST));
    memcpy(peer->input + peer->input_bytes, data.base, data.size_bytes);
    peer->input_bytes = needed_bytes;
}

/* An instance's incomplete frames may use a quarter of request-bytes, and all strangers' an eighth.
 * The connection's own are left out, so that a frame is never refused for its size alone. */
static bool is_memory_short(const struct remoting_peer *peer, size_t frame_bytes)
{
    const struct remoting *remoting = peer->remoting;
    struct fair_use use = sharing_use(&remoting->input_bytes, peer->account,
        remoting->broker->config->request_bytes / (is_stranger(peer) ? 4 : 2));

    use.total -= peer->input_capacity;
    use.own -= peer->input_capacity;
    if (is_stranger(peer))
        use.own = use.total;
    return !fair_share_admits(use, frame_bytes);
}

/* Handles the first frame of `rest`, if enough of it is there. Returns the bytes that it has
 * used. */
static size_t read_frame(
    struct remoting_peer *peer, struct bytes rest, struct remoting_op_ahead *ahead)
{
    struct remoting_prefix prefix;
    enum status status = remoting_frame_prefix(rest, &prefix);
    enum remoting_cut cut = REMOTING_WHOLE;

    if (status != STATUS_OK) {
        peer->is_ending = status != STATUS_AGAIN;
        return 0;
    }
    if (prefix.frame_bytes > REMOTING_REQUEST_BYTES_MAX)
        cut = REMOTING_CUT_TOO_LARGE;
    else if (prefix.frame_bytes > u64_max(rest.size_bytes, SMALL_FRAME_BYTES) &&
             is_memory_short(peer, prefix.frame_bytes))
        cut = REMOTING_CUT_NO_MEMORY;
    size_t used_bytes =
        cut == REMOTING_WHOLE ? prefix.frame_bytes : REMOTING_PREFIX_BYTES + prefix.header_bytes;
    if (used_bytes > rest.size_bytes) {
        /* Not even the header fits, so the request cannot be answered. */
        peer->is_ending = cut != REMOTING_WHOLE && used_bytes > SMALL_FRAME_BYTES &&
                          is_memory_short(peer, used_bytes);
        return 0;
    }
    peer->active_ns = env_turn_ns(peer->remoting->env);
    peer->frame_ns = 0;
    peer->skip_bytes = prefix.frame_bytes - used_bytes;
    /* A stranger cannot cause work for several frames, and a refusal needs no signature. */
    if (peer->grant.user.value != 0 && !peer->is_overloading)
        remoting_op_read_ahead(peer, rest, SMALL_FRAME_BYTES, ahead);
    if (!remoting_op_begin(peer, bytes_make(rest.base, used_bytes), cut, ahead))
        peer->is_ending = true;
    return used_bytes;
}

/* Returns what is left. */
static struct bytes read_frames(struct remoting_peer *peer, struct bytes rest)
{
    struct remoting_op_ahead ahead = { .count = 0 };

    peer->is_reading = true;
    while (rest.size_bytes > 0 && may_read(peer)) {
        size_t used_bytes = (size_t)u64_min(peer->skip_bytes, rest.size_bytes);

        peer->skip_bytes -= used_bytes;
        if (used_bytes == 0)
            used_bytes = read_frame(peer, rest, &ahead);
        if (used_bytes == 0)
            break;
        rest = bytes_after(rest, used_bytes);
    }
    remoting_op_drop_ahead(peer, &ahead);
    peer->is_reading = false;
    return rest;
}

static void read_input(struct remoting_peer *peer)
{
    struct bytes rest = read_frames(peer, bytes_make(peer->input, peer->input_bytes));

    if (rest.size_bytes > 0 && rest.size_bytes < peer->input_bytes)
        memmove(peer->input, rest.base, rest.size_bytes);
    peer->input_bytes = rest.size_bytes;
    if (rest.size_bytes == 0 || peer->input_capacity > 4 * rest.size_bytes + INPUT_BYTES_FIRST)
        input_resize(peer, rest.size_bytes);
}

/* After an orderly close, Java 4.x lets its unanswered requests time out, and then has no time left
 * to retry them. A reset fails them at once. It must wait until the answers have left. */
static void reset_when_flushed(struct remoting_peer *peer)
{
    const uint64_t now_ns = env_turn_ns(peer->remoting->env);

    if (peer->reset_ns == 0)
        peer->reset_ns = now_ns + LINGER_MS * NS_PER_MS;
    if (conn_pending_bytes(peer->conn) > 0 && now_ns < peer->reset_ns) {
        wake_by(peer, now_ns + NS_PER_MS);
        return;
    }
    conn_reset(peer->conn);
    peer_close(peer, 0);
}

/* Pauses, resumes or closes the connection, as its state demands. */
static void peer_settle(struct remoting_peer *peer)
{
    /* A node that stops does not wait for a client that reads slowly. */
    if (peer->is_ending && !peer->is_closing && peer->ops == NULL &&
        (peer->output == NULL || peer->remoting->done != NULL)) {
        if (peer->is_released)
            reset_when_flushed(peer);
        else
            peer_close(peer, LINGER_MS);
    }
    if (peer->is_closing)
        return;
    bool is_paused = !may_read(peer);
    if (is_paused && !peer->is_paused)
        conn_read_pause(peer->conn);
    else if (!is_paused && peer->is_paused)
        conn_read_resume(peer->conn);
    peer->is_paused = is_paused;
    if (peer->is_slowed)
        wake_by(peer, env_turn_ns(peer->remoting->env) + SLOWED_MS * NS_PER_MS);
    if (is_paused || (peer->input_bytes == 0 && peer->skip_bytes == 0))
        peer->frame_ns = 0;
    else if (peer->frame_ns == 0)
        peer->frame_ns = env_turn_ns(peer->remoting->env);
    wake_by(peer, deadline_ns(peer));
}

static void peer_step(struct remoting_peer *peer)
{
    if (peer->input_bytes > 0)
        read_input(peer);
    peer_settle(peer);
}

/* Returns how many bytes the incomplete frame in the buffer lacks. Returns 0 if the buffer holds
 * more than that frame, or too little to tell. */
static size_t missing_bytes(const struct remoting_peer *peer)
{
    struct remoting_prefix prefix;

    if (peer->skip_bytes > 0 ||
        remoting_frame_prefix(bytes_make(peer->input, peer->input_bytes), &prefix) != STATUS_OK)
        return 0;
    return prefix.frame_bytes - (size_t)u64_min(prefix.frame_bytes, peer->input_bytes);
}

static void on_data(UNUSED struct conn *conn, struct bytes data, void *context)
{
    struct remoting_peer *peer = (struct remoting_peer *)context;

    if (peer->is_ending || peer->is_closing)
        return;
    size_t first_bytes = missing_bytes(peer);
    if (first_bytes > 0 && first_bytes < data.size_bytes) { /* Only that frame needs the buffer. */
        input_add(peer, bytes_make(data.base, first_bytes));
        data = bytes_after(data, first_bytes);
        read_input(peer);
    }
    if (peer->input_bytes == 0) { /* the usual case: whole frames need no copy here */
        input_add(peer, read_frames(peer, data));
        peer_settle(peer);
        return;
    }
    input_add(peer, data);
    peer_step(peer);
}

static void on_drain(UNUSED struct conn *conn, void *context)
{
    struct remoting_peer *peer = (struct remoting_peer *)context;

    if (peer->is_closing)
        return;
    output_flush(peer);
    if (peer->output == NULL)
        wake_by(peer, 0);
}

/* ---- life cycle ------------------------------------------------------------------------------ */

void remoting_peer_on_admitted(struct remoting_peer *peer)
{
    struct remoting *remoting = peer->remoting;
    struct sharing *const tables[] = { &remoting->input_bytes, &remoting->broker->output->bytes,
        &remoting->trails };
    const uint64_t amounts[] = { peer->input_capacity, peer->output_bytes,
        remoting_trail_count(peer) };

    for (size_t i = 0; i < ARRAY_COUNT(tables); i++) {
        sharing_remove(tables[i], peer->account, amounts[i]);
        sharing_add(tables[i], peer->grant.instance, amounts[i]);
    }
    peer->account = peer->grant.instance;
    if (!peer->is_closing)
        conn_read_group(peer->conn, compute_read_group(peer->grant.instance, peer->is_producer));
}

/* An op may end deep inside a shard's callback, so further frames are read in the next turn. */
void remoting_peer_on_op_end(struct remoting_peer *peer)
{
    struct remoting *remoting = peer->remoting;

    if (peer->conn != NULL) {
        if (!peer->is_reading && (peer->is_ending || (peer->is_paused && may_read(peer))))
            wake_by(peer, 0);
    } else if (peer->op_count == 0) {
        remoting_buffer_detach(peer);
        tenant_end_connection(remoting->broker, &peer->tenant);
        mem_free(remoting->env->mem, peer);
    }
    remoting_step_close(remoting);
}

/* The client stays in its groups until the close, so its commits come before a rebalance. */
static void on_reset(UNUSED struct conn *conn, void *context)
{
    struct remoting_peer *peer = (struct remoting_peer *)context;

    if (peer->is_ending) {
        peer_close(peer, 0);
        return;
    }
    peer->is_gone = true;
    peer->gone_ns = env_turn_ns(peer->remoting->env);
    while (peer->output != NULL)
        output_free_first(peer);
    calls_fail(peer);
    remoting_op_hurry_all(peer);
    wake_by(peer, 0);
}

static void on_close(UNUSED struct conn *conn, UNUSED enum status reason, void *context)
{
    struct remoting_peer *peer = (struct remoting_peer *)context;
    struct remoting *remoting = peer->remoting;
    bool is_by_client = peer->is_gone || (!peer->is_closing && !peer->is_ending);
    struct remoting_op *op;

    peer->is_closing = true;
    env_timer_stop(remoting->env, &peer->timer);
    DL_DELETE(remoting->peers, peer);
    DL_FOREACH(peer->ops, op)
    {
        op->peer = NULL;
    }
    remoting_op_hurry_all(peer);
    calls_fail(peer);
    remoting_client_on_close(peer, is_by_client);
    remoting_trail_on_close(peer);
    mem_free(remoting->env->mem, peer->welcomed_groups);
    input_resize(peer, 0);
    while (peer->output != NULL)
        output_free_first(peer);
    peer->conn = NULL;
    peer->closed(peer->context);
    remoting_peer_on_op_end(peer);
}

void remoting_peer_end(struct remoting_peer *peer)
{
    peer->is_ending = true;
    calls_fail(peer);
    remoting_op_hurry_all(peer);
    wake_by(peer, 0);
}

/* A reset discards the requests that are on their way. Only Java then retries them at once. Go and
 * C++ wait for a timeout, and that of an asynchronous send can crash a Go application. Even Java
 * retries no ordered send, so the node first looks for a pause, and then for a quiet moment. */
static bool may_release(
    const struct remoting_peer *peer, uint64_t now_ns, uint64_t due_ns, uint64_t step_ns)
{
    if (now_ns < due_ns || peer->is_ending || peer->is_closing ||
        peer->language != REMOTING_LANGUAGE_JAVA || peer->buffer != NULL ||
        now_ns < peer->needed_until_ns)
        return false;
    if (now_ns >= due_ns + 2 * step_ns)
        return true;
    return peer->busy_bytes == 0 && peer->input_bytes == 0 && peer->calls == NULL &&
           (now_ns >= due_ns + step_ns ||
               now_ns >= peer->active_ns + IDLE_TO_DROP_MS * NS_PER_MS) &&
           !conn_has_unread(peer->conn);
}

void remoting_release(struct remoting *remoting, uint64_t since_ns, uint64_t wait_ns)
{
    const uint64_t now_ns = env_now_ns(remoting->env);
    struct remoting_peer *peer;

    DL_FOREACH(remoting->peers, peer)
    {
        if (!may_release(peer, now_ns, u64_max(since_ns, peer->opened_ns) + wait_ns, wait_ns / 2))
            continue;
        remoting->broker->metrics->remoting_released_count++;
        peer->is_released = true;
        remoting_peer_end(peer);
    }
}

void remoting_peer_keep(struct remoting_peer *peer)
{
    peer->needed_until_ns = env_turn_ns(peer->remoting->env) + NEEDED_MS * NS_PER_MS;
}

/* A consumer that has parked no pull at the moment still has its place in a group to lose. */
bool remoting_drop_idle(struct remoting *remoting, const char *host, const struct tenant *tenant)
{
    uint64_t host_hash = checksum_xxh3(bytes_from_text(host));
    struct remoting_peer *peer, *oldest = NULL;

    DL_FOREACH(remoting->peers, peer)
    {
        if (!peer->is_closing && peer->op_count == 0 && peer->client == NULL &&
            peer->buffer == NULL && (host == NULL || host_hash == peer->host_hash) &&
            (tenant == NULL || tenant == peer->tenant) &&
            (oldest == NULL || peer->active_ns < oldest->active_ns))
            oldest = peer;
    }
    if (oldest == NULL ||
        env_now_ns(remoting->env) < oldest->active_ns + IDLE_TO_DROP_MS * NS_PER_MS)
        return false;
    tenant_end_connection(remoting->broker, &oldest->tenant);
    peer_close(oldest, 0);
    return true;
}

bool remoting_drop_refused(struct remoting *remoting, const char *host)
{
    uint64_t host_hash = checksum_xxh3(bytes_from_text(host));
    struct remoting_peer *peer;

    DL_FOREACH(remoting->peers, peer)
    {
        if (!peer->was_refused || peer->tenant != NULL || peer->conn == NULL ||
            (host != NULL && host_hash != peer->host_hash))
            continue;
        peer->was_refused = false;
        peer_close(peer, 0);
        conn_close(peer->conn, 0); /* it may have been lingering already */
        return true;
    }
    return false;
}

const struct tenant *remoting_tenant_at(const struct remoting *remoting, const char *host)
{
    uint64_t host_hash = checksum_xxh3(bytes_from_text(host));
    const struct remoting_peer *peer = remoting->peers;

    while (peer != NULL && (peer->tenant == NULL || peer->host_hash != host_hash))
        peer = peer->next;
    return peer == NULL ? NULL : peer->tenant;
}

bool remoting_evict(struct remoting *remoting, const struct tenant *tenant)
{
    struct remoting_peer *peer, *newest = NULL;

    DL_FOREACH(remoting->peers, peer)
    {
        if (peer->tenant == tenant && !peer->is_closing && !peer->is_reading &&
            peer->buffer == NULL && peer->busy_bytes == 0 && peer->input_bytes == 0 &&
            env_turn_ns(remoting->env) >= peer->holding_until_ns)
            newest = peer;
    }
    if (newest == NULL)
        return false;
    tenant_end_connection(remoting->broker, &newest->tenant);
    peer_close(newest, 0);
    return true;
}

static const struct conn_handlers handlers = {
    .on_data = on_data,
    .on_drain = on_drain,
    .on_close = on_close,
};

/* A listener on both IPv4 and IPv6 reports an IPv4 client with this prefix. */
static void peer_set_address(struct remoting_peer *peer, struct env_address address)
{
    static const char mapped[] = "::ffff:";
    const size_t mapped_bytes = sizeof(mapped) - 1;

    if (strncmp(address.host, mapped, mapped_bytes) == 0 && strchr(address.host, '.') != NULL)
        memmove(address.host, address.host + mapped_bytes, sizeof(address.host) - mapped_bytes);
    address_format(&address, peer->address, sizeof(peer->address));
    access_source_parse(address.host, &peer->source);
    peer->host_hash = checksum_xxh3(bytes_from_text(address.host));
    peer->is_loopback = address_is_loopback(address.host);
    peer->is_billed = !metering_is_internal(peer->remoting->broker->metering, peer->address);
}

void remoting_accept(struct remoting *remoting, struct conn *conn, struct bytes received,
    void (*closed)(void *context), void *context)
{
    struct remoting_peer *peer =
        (struct remoting_peer *)mem_alloc(remoting->env->mem, sizeof(*peer));
    struct env_address address;

    ASSERT(remoting->done == NULL);
    peer->remoting = remoting;
    peer->id = env_random(remoting->env) | 1;
    peer->conn = conn;
    peer->is_secure = conn_is_secure(conn);
    peer->closed = closed;
    peer->context = context;
    peer->active_ns = peer->opened_ns = env_now_ns(remoting->env);
    conn_peer_address(conn, &address);
    peer_set_address(peer, address);
    DL_APPEND(remoting->peers, peer);
    conn_set_handlers(conn, &handlers, peer);
    if (!BUG(remoting->env, last_requests_dropped))
        conn_read_past_reset(conn, on_reset);
    on_data(conn, received, peer);
}
