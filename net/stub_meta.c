/* Typed calls to the metadata service. One rpc client per address; a call goes to the address that
 * is believed to lead and moves on when it does not. What may be repeated is repeated with the same
 * request id, so that the service answers a command that had happened with its first answer.
 *
 * A call ends inside the callback of its last attempt, because the answer's bytes live no longer.
 * It is therefore decided there whether there is time for another one.
 *
 * The watch is one streamed call at a time: asking (from the index reached, in its history, or from
 * nothing) ->
 * items -> ended -> waiting -> asking the next address. A stream that is silent for
 * WATCH_SILENCE_MS is given up: META_WATCH_TIME comes every 500 ms. */
#include "net/stub_meta.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"

#define ATTEMPT_MS_MAX   2000u /* then somebody else is asked */
#define RENEW_MS_MAX     400u /* a leader that hangs must not make us look silent to the next one */
#define BACKOFF_MS_MIN   20u
#define BACKOFF_MS_MAX   80u /* an election is soon over */
#define TOLD_ATTEMPTS    4   /* so often a word of who leads is followed at once */
#define TOLD_NS          1000000u
#define WATCH_BACKOFF_MS 100u
#define WATCH_DOUBLINGS  6u /* of the back-off, while what comes cannot be read */
#define WATCH_SILENCE_MS 3000u
#define WATCH_SAID_NS    60000000000u /* the same reason is said once in that time */

struct stub_meta_watcher {
    const struct stub_meta_watch_handlers *handlers; /* borrowed; NULL: no watch */
    bool with_secrets;
    bool asking;          /* `call` is in flight */
    bool in_snapshot;     /* between BEGIN and END */
    uint64_t index;       /* reached; 0: nothing yet */
    uint64_t history;     /* of it */
    uint64_t whole_index; /* the last that was reached, also while a snapshot is broken off */
    uint32_t target;
    uint32_t refused_count; /* streams in a row that could not be read */
    enum status said;       /* why, as logged last */
    uint64_t said_at_ns;
    struct rpc_call call;
    struct env_timer timer; /* asking: silence; else: when to ask again */
};

struct stub_meta {
    struct env *env;
    struct stub_meta_options options;
    struct rpc_client *clients[STUB_META_ADDRESSES_MAX];
    bool is_down[STUB_META_ADDRESSES_MAX]; /* refused, or lost and not back yet */
    uint32_t client_count;                 /* not closed yet */
    uint32_t leader;                       /* index of the address that is asked first */
    struct stub_meta_call *calls;
    struct stub_meta_watcher watch;
    bool closing;
    void (*closed)(void *context);
    void *closed_context;
};

static void attempt_begin(struct stub_meta_call *call);

/* ---- life -------------------------------------------------------------------------------------
 */

static void client_on_state(
    struct rpc_client *client, bool is_up, enum status reason, void *context)
{
    struct stub_meta *stub = (struct stub_meta *)context;

    (void)reason;
    for (uint32_t i = 0; i < stub->options.address_count; i++) {
        if (stub->clients[i] == client)
            stub->is_down[i] = !is_up;
    }
}

struct stub_meta *stub_meta_create(const struct stub_meta_options *options)
{
    struct stub_meta *stub = (struct stub_meta *)mem_alloc(options->env->mem, sizeof(*stub));

    ASSERT(options->address_count > 0);
    ASSERT(options->address_count <= STUB_META_ADDRESSES_MAX);
    stub->env = options->env;
    stub->options = *options;
    for (uint32_t i = 0; i < options->address_count; i++) {
        struct rpc_client_options client = {
            .env = options->env,
            .address = options->addresses[i],
            .tls = options->tls,
            .expected_role = TLS_ROLE_META,
            .on_state = client_on_state,
            .context = stub,
        };

        memcpy(client.cluster_uuid, options->cluster.bytes, sizeof(client.cluster_uuid));
        stub->clients[i] = rpc_client_create(&client);
        stub->client_count++;
    }
    return stub;
}

static void close_if_done(struct stub_meta *stub)
{
    if (!stub->closing || stub->client_count > 0 || stub->calls != NULL)
        return;
    void (*closed)(void *context) = stub->closed;
    void *context = stub->closed_context;

    mem_free(stub->env->mem, stub);
    if (closed != NULL)
        closed(context);
}

static void client_on_closed(void *context)
{
    struct stub_meta *stub = (struct stub_meta *)context;

    ASSERT(stub->client_count > 0);
    stub->client_count--;
    close_if_done(stub);
}

/* ---- calls ------------------------------------------------------------------------------------
 */

static void call_finish(struct stub_meta_call *call, enum status status)
{
    struct stub_meta *stub = call->stub;

    env_timer_stop(stub->env, &call->timer);
    DL_DELETE(stub->calls, call);
    call->stub = NULL;
    call->status = status;
    call->done(call);
    close_if_done(stub);
}

static void call_on_timer(struct env_timer *timer)
{
    struct stub_meta_call *call = CONTAINER_OF(timer, struct stub_meta_call, timer);

    call->waiting = false;
    if (call->stub->closing)
        call_finish(call, call->doubtful ? STATUS_DISCONNECTED : STATUS_CANCELLED);
    else
        attempt_begin(call);
}

static enum status answer_decode(struct stub_meta_call *call, struct bytes payload)
{
    struct reader in = { payload };

    switch ((enum meta_method)call->method) {
    case META_COMMAND:
        return meta_answer_decode(payload, &call->answer);
    case META_RENEW:
        return meta_renew_result_decode(&in, &call->renew_result); /* may have grown at its end */
    case META_BARRIER:
        TRY(reader_u64_le(&in, &call->barrier_index));
        break;
    case META_STATUS:
        return meta_status_decode(&in, &call->status_result); /* as well */
    case META_SHARES:
    case META_USAGE:
    case META_IDLE:
    case META_WAKE:
    case META_SPACE:
    case META_STORED:
    case META_METER:
    case META_LEDGER:
        call->result = payload;
        return STATUS_OK;
    case META_WATCH:
        return STATUS_UNSUPPORTED;
    }
    return reader_left(&in) == 0 ? STATUS_OK : STATUS_INVALID;
}

/* The next address that is not down: a call to one that is would wait for its next attempt. */
static uint32_t address_after(const struct stub_meta *stub, uint32_t asked)
{
    for (uint32_t i = 1; i <= stub->options.address_count; i++) {
        uint32_t address = (asked + i) % stub->options.address_count;

        if (!stub->is_down[address])
            return address;
    }
    return (asked + 1) % stub->options.address_count;
}

/* Who leads, by a voter's word (true); otherwise the next address. */
static bool leader_look_elsewhere(struct stub_meta *stub, uint32_t asked, struct bytes hint)
{
    char host[ENV_HOST_BYTES_MAX];
    uint16_t port;

    if (stub->leader != asked)
        return false; /* another call has moved it already */
    stub->leader = address_after(stub, asked);
    if (text_parse_address(hint, host, sizeof(host), &port) != STATUS_OK)
        return false;
    for (uint32_t i = 0; i < stub->options.address_count; i++) {
        const struct env_address *address = &stub->options.addresses[i];

        if (i != asked && !stub->is_down[i] && address->port == port &&
            strcmp(address->host, host) == 0) {
            stub->leader = i;
            return true;
        }
    }
    return false;
}

/* May the same call be made again after this outcome? FULL and THROTTLED are for a person to see.
 */
static bool outcome_can_repeat(enum status status)
{
    switch (status_class(status)) {
    case STATUS_CLASS_RETRY:
        return status != STATUS_FULL && status != STATUS_THROTTLED;
    case STATUS_CLASS_REROUTE:
        return status == STATUS_NOT_LEADER;
    case STATUS_CLASS_IN_DOUBT:
        return true;
    case STATUS_CLASS_OK:
    case STATUS_CLASS_FINAL:
    case STATUS_CLASS_FATAL:
        return false;
    }
    return false;
}

static uint64_t backoff_ns(struct stub_meta *stub, uint32_t attempt_count)
{
    uint64_t ms = (uint64_t)BACKOFF_MS_MIN << (attempt_count < 6 ? attempt_count - 1 : 5);

    ms = u64_min(ms, BACKOFF_MS_MAX);
    return (ms / 2 + env_random(stub->env) % ms) * 1000000u;
}

static void attempt_on_done(struct rpc_call *rpc)
{
    struct stub_meta_call *call = CONTAINER_OF(rpc, struct stub_meta_call, rpc);
    struct stub_meta *stub = call->stub;
    enum status status = rpc->status;
    struct bytes hint = BYTES_NONE;

    if (status == STATUS_OK && answer_decode(call, rpc->answer) != STATUS_OK) {
        LOG_EVENT(stub->env, LOG_WARN, "meta.answer_unreadable", "method=%u bytes=%zu",
            call->method, rpc->answer.size_bytes);
        status = STATUS_DISCONNECTED; /* it may have happened */
    } else if (status == STATUS_NOT_LEADER) {
        hint = rpc->answer;
    } else if (status != STATUS_OK) {
        /* A refusal's sentence; whoever cannot be reached has none. */
        if (meta_answer_decode(rpc->answer, &call->answer) != STATUS_OK)
            memset(&call->answer, 0, sizeof(call->answer));
    }
    if (!outcome_can_repeat(status)) {
        /* FULL says that this attempt did nothing; one before it may have. */
        bool is_doubt = call->doubtful && status_class(status) == STATUS_CLASS_RETRY;

        call_finish(call, is_doubt ? STATUS_TIMEOUT : status);
        return;
    }
    if (status_class(status) == STATUS_CLASS_IN_DOUBT)
        call->doubtful = true;
    if (stub->closing) {
        call_finish(call, call->doubtful ? STATUS_DISCONNECTED : STATUS_CANCELLED);
        return;
    }
    bool is_reached = rpc->answer.size_bytes > 0 && status != STATUS_NOT_LEADER;
    bool is_told = !is_reached && leader_look_elsewhere(stub, call->target, hint);
    uint64_t again_ns = env_now_ns(stub->env) + (is_told && call->attempt_count < TOLD_ATTEMPTS
                                                        ? TOLD_NS
                                                        : backoff_ns(stub, call->attempt_count));
    if (again_ns >= call->deadline_ns) {
        call_finish(call, call->doubtful ? STATUS_TIMEOUT : status);
        return;
    }
    call->waiting = true;
    env_timer_start(stub->env, &call->timer, again_ns, call_on_timer);
}

/* A clock that waits for a connection, or for a leader, is late when it comes: it is read for each
 * attempt, and not told where the attempt has to wait. */
static void renew_encode(const struct stub_meta_call *call, struct writer *out)
{
    const struct stub_meta *stub = call->stub;
    struct meta_renew renew = call->renew;
    bool is_up = rpc_client_is_up(stub->clients[stub->leader]);

    if (renew.wall_ms != 0)
        renew.wall_ms = is_up ? env_wall_ms(stub->env) : 0;
    if (renew.time_ms != 0)
        renew.time_ms =
            is_up ? renew.time_ms + (env_now_ns(stub->env) - call->begun_ns) / 1000000u : 0;
    meta_renew_encode(out, &renew);
}

static void payload_encode(const struct stub_meta_call *call, struct writer *out)
{
    switch ((enum meta_method)call->method) {
    case META_COMMAND:
        meta_command_encode(out, &call->command);
        return;
    case META_RENEW:
        renew_encode(call, out);
        return;
    case META_BARRIER:
    case META_STATUS:
    case META_SHARES: /* the caller has encoded them */
    case META_USAGE:
    case META_IDLE:
    case META_WAKE:
    case META_SPACE:
    case META_STORED:
    case META_METER:
    case META_LEDGER:
        return;
    case META_WATCH:
        break;
    }
    ASSERT(false && "stub_meta_call() makes no such call");
}

static void attempt_begin(struct stub_meta_call *call)
{
    struct stub_meta *stub = call->stub;
    uint8_t payload[META_COMMAND_BYTES_MAX];
    struct writer out = writer_make(payload, sizeof(payload));
    uint64_t now_ns = env_now_ns(stub->env);

    payload_encode(call, &out);
    if (writer_done(&out) != STATUS_OK) { /* a text of the caller's above NAME_BYTES_MAX */
        call_finish(call, STATUS_TOO_LARGE);
        return;
    }
    memset(&call->answer, 0, sizeof(call->answer));
    memset(&call->rpc, 0, sizeof(call->rpc));
    call->attempt_count++;
    call->target = stub->leader;
    call->rpc.method = call->method;
    call->rpc.payload = call->payload.size_bytes > 0 ? call->payload : writer_slice(&out);
    uint64_t attempt_ms = call->method == META_RENEW ? RENEW_MS_MAX : ATTEMPT_MS_MAX;
    call->rpc.deadline_ns = u64_min(call->deadline_ns, now_ns + attempt_ms * 1000000u);
    call->rpc.done = attempt_on_done;
    rpc_client_call(stub->clients[call->target], &call->rpc);
}

void stub_meta_call(struct stub_meta *stub, struct stub_meta_call *call)
{
    static const uint8_t none[sizeof(call->command.request)] = { 0 };

    ASSERT(call->method != META_WATCH);
    ASSERT(call->done != NULL);
    ASSERT(call->deadline_ns > 0);
    call->stub = stub;
    call->begun_ns = env_now_ns(stub->env);
    call->attempt_count = 0;
    call->doubtful = false;
    memset(&call->timer, 0, sizeof(call->timer));
    if (call->method == META_COMMAND && memcmp(call->command.request, none, sizeof(none)) == 0)
        env_secret(stub->env, call->command.request, sizeof(call->command.request));
    DL_APPEND(stub->calls, call);
    call->waiting = true;
    env_timer_start(stub->env, &call->timer, env_now_ns(stub->env), call_on_timer);
}

/* ---- watch ------------------------------------------------------------------------------------
 */

static void watch_ask(struct stub_meta *stub);

static void watch_on_timer(struct env_timer *timer)
{
    struct stub_meta_watcher *watch = CONTAINER_OF(timer, struct stub_meta_watcher, timer);
    struct stub_meta *stub = CONTAINER_OF(watch, struct stub_meta, watch);

    if (watch->asking) {
        LOG_EVENT(stub->env, LOG_WARN, "meta.watch_silent", "index=%llu",
            (unsigned long long)watch->index);
        rpc_client_cancel(stub->clients[watch->target], &watch->call);
        watch->asking = false;
        watch->target = address_after(stub, watch->target);
    }
    watch_ask(stub);
}

/* The stream has ended or is given up: another voter, a little later. */
static void watch_retry(struct stub_meta *stub)
{
    struct stub_meta_watcher *watch = &stub->watch;
    uint64_t ms = WATCH_BACKOFF_MS / 2 + env_random(stub->env) % WATCH_BACKOFF_MS;

    ms <<= u64_min(watch->refused_count, WATCH_DOUBLINGS);
    ASSERT(!watch->asking);
    if (watch->in_snapshot)
        watch->index = 0; /* half a snapshot is nothing to go on from */
    watch->in_snapshot = false;
    watch->target = address_after(stub, watch->target);
    env_timer_after_ms(stub->env, &watch->timer, ms, watch_on_timer);
}

static void watch_on_done(struct rpc_call *call)
{
    struct stub_meta *stub = (struct stub_meta *)call->context;

    stub->watch.asking = false;
    if (!stub->closing)
        watch_retry(stub);
}

/* Bytes of a peer that make no sense here: nothing of its stream is trusted any more. A row of a
 * later version comes again each time, until that version is started here. */
static void watch_refuse(struct stub_meta *stub, enum status status)
{
    struct stub_meta_watcher *watch = &stub->watch;
    uint64_t now_ns = env_now_ns(stub->env);

    if (status != watch->said || now_ns - watch->said_at_ns >= WATCH_SAID_NS) {
        LOG_EVENT(stub->env, LOG_WARN, "meta.watch_unreadable", "index=%llu reason=\"%s\"",
            (unsigned long long)watch->index,
            status == STATUS_VERSION ? "it is of a later version: start that version here"
                                     : status_text(status));
        watch->said = status;
        watch->said_at_ns = now_ns;
    }
    rpc_client_cancel(stub->clients[watch->target], &watch->call);
    watch->asking = false;
    watch->in_snapshot = true; /* begin again from nothing */
    watch_retry(stub);
    watch->refused_count++;
}

static bool watch_item_fits(const struct stub_meta_watcher *watch, const struct meta_watch *item)
{
    if (item->kind != META_WATCH_SNAPSHOT_BEGIN && item->history != watch->history)
        return false;
    switch (item->kind) {
    case META_WATCH_SNAPSHOT_BEGIN: /* in the midst of one too: changes have outrun it */
        return true;
    case META_WATCH_ROWS:
        return watch->in_snapshot || (watch->index > 0 && item->index > watch->index);
    case META_WATCH_SNAPSHOT_END:
        return watch->in_snapshot;
    case META_WATCH_TIME:
        return watch->in_snapshot || (watch->index > 0 && item->index >= watch->index);
    }
    return false;
}

static void watch_take(struct stub_meta_watcher *watch, const struct meta_watch *item)
{
    const struct stub_meta_watch_handlers *handlers = watch->handlers;
    struct reader rows = item->rows;
    bool is_end = item->kind == META_WATCH_SNAPSHOT_END;

    if (item->kind == META_WATCH_SNAPSHOT_BEGIN) {
        watch->in_snapshot = true;
        watch->history = item->history;
        handlers->on_snapshot_begin(handlers->context);
        return;
    }
    for (uint32_t i = 0; i < item->row_count; i++) {
        struct meta_row row;
        enum status status = meta_row_decode(&rows, &row);

        ASSERT(status == STATUS_OK); /* meta_watch_decode() has checked them */
        handlers->on_row(&row, handlers->context);
    }
    if (watch->in_snapshot && !is_end)
        return;
    watch->in_snapshot = false;
    watch->refused_count = 0;
    watch->index = watch->whole_index = item->index;
    handlers->on_index(item->index, item->time_ms, is_end, handlers->context);
}

/* The decoder has read every row; this node may be one of the version before (simulation). */
static MUST_USE enum status watch_read(
    const struct stub_meta *stub, struct bytes payload, struct meta_watch *out)
{
    TRY(meta_watch_decode(payload, out));
    struct reader rows = out->rows;
    for (uint32_t i = 0; FORMAT_READ(stub->env) < FORMAT_LAST && i < out->row_count; i++) {
        struct meta_row row;

        TRY(meta_row_decode(&rows, &row));
        if (meta_row_format(&row) > FORMAT_READ(stub->env))
            return STATUS_VERSION;
    }
    return watch_item_fits(&stub->watch, out) ? STATUS_OK : STATUS_INVALID;
}

static void watch_on_item(struct rpc_call *call, struct bytes payload)
{
    struct stub_meta *stub = (struct stub_meta *)call->context;
    struct meta_watch item;

    enum status status = watch_read(stub, payload, &item);
    if (status != STATUS_OK) {
        watch_refuse(stub, status);
        return;
    }
    env_timer_after_ms(stub->env, &stub->watch.timer, WATCH_SILENCE_MS, watch_on_timer);
    watch_take(&stub->watch, &item);
}

static void watch_ask(struct stub_meta *stub)
{
    struct stub_meta_watcher *watch = &stub->watch;
    struct meta_watch_request request = { watch->index, watch->with_secrets, watch->history };
    uint8_t payload[32];
    struct writer out = writer_make(payload, sizeof(payload));

    if (stub->closing)
        return;
    if (watch->in_snapshot)
        watch->index = 0;
    /* A history that nobody has brings a snapshot, and the index keeps a voter that is cut off from
     * giving an older one: what that lacks would be taken for deleted. */
    if (watch->index == 0)
        request = (struct meta_watch_request){ watch->whole_index, watch->with_secrets, 0 };
    watch->in_snapshot = false;
    meta_watch_request_encode(&out, &request);
    memset(&watch->call, 0, sizeof(watch->call));
    watch->call.method = META_WATCH;
    watch->call.payload = writer_slice(&out);
    watch->call.on_item = watch_on_item;
    watch->call.done = watch_on_done;
    watch->call.context = stub;
    watch->asking = true;
    env_timer_after_ms(stub->env, &watch->timer, WATCH_SILENCE_MS, watch_on_timer);
    rpc_client_call(stub->clients[watch->target], &watch->call);
}

void stub_meta_watch(
    struct stub_meta *stub, const struct stub_meta_watch_handlers *handlers, bool with_secrets)
{
    ASSERT(stub->watch.handlers == NULL);
    stub->watch.handlers = handlers;
    stub->watch.with_secrets = with_secrets;
    watch_ask(stub);
}

uint64_t stub_meta_watch_index(const struct stub_meta *stub)
{
    return stub->watch.in_snapshot ? 0 : stub->watch.index;
}

void stub_meta_close(struct stub_meta *stub, void (*closed)(void *context), void *context)
{
    struct stub_meta_call *call;
    uint64_t now_ns = env_now_ns(stub->env);

    ASSERT(!stub->closing);
    stub->closing = true;
    stub->closed = closed;
    stub->closed_context = context;
    env_timer_stop(stub->env, &stub->watch.timer);
    if (stub->watch.asking) {
        stub->watch.asking = false;
        rpc_client_cancel(stub->clients[stub->watch.target], &stub->watch.call);
    }
    DL_FOREACH(stub->calls, call)
    {
        if (call->waiting)
            env_timer_start(stub->env, &call->timer, now_ns, call_on_timer);
    }
    for (uint32_t i = 0; i < stub->options.address_count; i++)
        rpc_client_close(stub->clients[i], client_on_closed, stub);
}
