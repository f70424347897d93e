/* Typed calls to the metadata service. One rpc client per address; a call goes to the address that
 * is believed to lead and moves on when it does not. What may be repeated is repeated with the same
 * request id, so that the service answers a command that had happened with its first answer.
 *
 * A call ends inside the callback of its last attempt, because the answer's bytes live no longer.
 * It is therefore decided there whether there is time for another one.
 *
 * The watch is in meta_client_watch.c. */
#include "net/rpc/meta_client_private.h"

#include "base/assert.h"
#include "base/bug.h"
#include "base/list.h"
#include "base/text.h"
#include "net/proto/voters.h"

#define ATTEMPT_MS_MAX   2000u /* then somebody else is asked */
#define RENEW_MS_MAX     400u /* a leader that hangs must not make us look silent to the next one */
#define BACKOFF_MS_MIN   20u
#define BACKOFF_MS_MAX   80u /* an election is soon over */
#define TOLD_ATTEMPTS    4   /* so often a word of who leads is followed at once */
#define TOLD_NS          1000000u
#define SWEEP_MS         100u
#define COPY_MS          900u /* between two copies of a renewal; below a voter's memory of it */
#define COPY_EAGER_MS    300u /* the same while the leader does not answer */
#define COPY_DEADLINE_MS 1000u

static void attempt_begin(struct meta_client_call *call);

/* ---- life ------------------------------------------------------------------------------------ */

static void client_on_state(
    struct rpc_client *client, bool is_up, UNUSED enum status reason, void *context)
{
    struct meta_client *meta = (struct meta_client *)context;

    for (uint32_t i = 0; i < PLACES_MAX; i++) {
        if (meta->places[i].client == client)
            meta->places[i].is_down = !is_up;
    }
}

/* NULL: there is no space. */
static struct place *place_add(struct meta_client *meta, const struct env_address *address)
{
    struct rpc_client_options client = {
        .env = meta->env,
        .address = *address,
        .tls = meta->options.tls,
        .expected_role = TLS_ROLE_META,
        .on_state = client_on_state,
        .context = meta,
    };

    memcpy(client.cluster_uuid, meta->options.cluster.bytes, sizeof(client.cluster_uuid));
    for (uint32_t i = 0; i < PLACES_MAX && !meta->closing; i++) {
        if (meta->places[i].client != NULL)
            continue;
        meta->places[i] = (struct place){ .address = *address };
        meta->places[i].client = rpc_client_create(&client);
        meta->client_count++;
        return &meta->places[i];
    }
    return NULL;
}

enum status meta_client_parse(const char *text, struct meta_client_options *options)
{
    options->address_count = 0;
    while (*text != 0) {
        size_t length = strcspn(text, ",");

        if (options->address_count == META_CLIENT_ADDRESSES_MAX)
            return STATUS_INVALID;
        struct env_address *address = &options->addresses[options->address_count++];
        TRY(text_parse_address(
            bytes_make(text, length), address->host, sizeof(address->host), &address->port));
        text += length + (text[length] == ',');
    }
    return options->address_count > 0 ? STATUS_OK : STATUS_INVALID;
}

struct meta_client *meta_client_create(const struct meta_client_options *options)
{
    struct meta_client *meta = (struct meta_client *)mem_alloc(options->env->mem, sizeof(*meta));

    ASSERT(options->address_count > 0);
    ASSERT(options->address_count <= META_CLIENT_ADDRESSES_MAX);
    meta->env = options->env;
    meta->options = *options;
    for (uint32_t i = 0; i < options->address_count; i++)
        place_add(meta, &options->addresses[i])->is_given = true;
    return meta;
}

static void close_if_done(struct meta_client *meta)
{
    if (!meta->closing || meta->client_count > 0 || meta->calls != NULL)
        return;
    void (*closed)(void *context) = meta->closed;
    void *context = meta->closed_context;

    mem_free(meta->env->mem, meta);
    if (closed != NULL)
        closed(context);
}

static void client_on_closed(void *context)
{
    struct meta_client *meta = (struct meta_client *)context;

    ASSERT(meta->client_count > 0);
    meta->client_count--;
    close_if_done(meta);
}

/* ---- places ---------------------------------------------------------------------------------- */

static bool address_parse(struct bytes text, struct env_address *out)
{
    return voters_reach(text) != VOTERS_REACH_NOBODY &&
           text_parse_address(text, out->host, sizeof(out->host), &out->port) == STATUS_OK;
}

static struct place *place_find(struct meta_client *meta, const struct env_address *address)
{
    for (uint32_t i = 0; i < PLACES_MAX; i++) {
        struct place *place = &meta->places[i];

        if (place->client != NULL && place->address.port == address->port &&
            strcmp(place->address.host, address->host) == 0)
            return place;
    }
    return NULL;
}

struct rpc_client *meta_client_place(const struct meta_client *meta, uint32_t place)
{
    return !meta->closing && place_is_asked(&meta->places[place]) ? meta->places[place].client
                                                                  : NULL;
}

struct uuid meta_client_place_node(const struct meta_client *meta, uint32_t place)
{
    return meta->places[place].node;
}

/* The next address that is not down: a call to one that is would wait for its next attempt. */
uint32_t meta_client_address_after(const struct meta_client *meta, uint32_t asked)
{
    uint32_t down = asked;

    for (uint32_t i = 1; i <= PLACES_MAX; i++) {
        uint32_t at = (asked + i) % PLACES_MAX;

        if (!place_is_asked(&meta->places[at]))
            continue;
        if (!meta->places[at].is_down)
            return at;
        if (down == asked)
            down = at;
    }
    return down;
}

static bool place_is_used(const struct meta_client *meta, uint32_t at)
{
    const struct meta_client_call *call;

    DL_FOREACH(meta->calls, call)
    {
        if (!call->waiting && call->target == at)
            return true;
    }
    return meta->leader == at || (meta->watch.handlers != NULL && meta->watch.target == at);
}

/* Calls go elsewhere than to a retired place; those that are there end by themselves. */
static void sweep_on_timer(struct env_timer *timer)
{
    struct meta_client *meta = CONTAINER_OF(timer, struct meta_client, sweep);
    struct meta_client_watcher *watch = &meta->watch;

    if (!place_is_asked(&meta->places[meta_client_address_after(meta, meta->leader)]))
        return; /* there is no other */
    if (meta->places[meta->leader].is_retired)
        meta->leader = meta_client_address_after(meta, meta->leader);
    if (watch->asking && meta->places[watch->target].is_retired) {
        rpc_client_cancel(meta->places[watch->target].client, &watch->call);
        watch->asking = false;
        meta_client_watch_retry(meta);
    }
    for (uint32_t i = 0; i < PLACES_MAX; i++) {
        struct place *place = &meta->places[i];

        if (place->client == NULL || !place->is_retired)
            continue;
        if (place_is_used(meta, i)) {
            env_timer_after_ms(meta->env, &meta->sweep, SWEEP_MS, sweep_on_timer);
            continue;
        }
        rpc_client_close(place->client, client_on_closed, meta);
        place->client = NULL;
    }
}

static void sweep_soon(struct meta_client *meta)
{
    if (!meta->closing)
        env_timer_start(meta->env, &meta->sweep, env_now_ns(meta->env), sweep_on_timer);
}

void meta_client_set_addresses(
    struct meta_client *meta, const struct env_address *addresses, uint32_t count)
{
    ASSERT(count > 0);
    for (uint32_t i = 0; i < PLACES_MAX; i++)
        meta->places[i].is_retired = true;
    for (uint32_t i = 0; i < count; i++) {
        struct place *place = place_find(meta, &addresses[i]);

        if (place != NULL)
            place->is_retired = false;
        else
            (void)place_add(meta, &addresses[i]);
    }
    sweep_soon(meta);
}

/* A node that has not served yet is not asked. One that was removed takes its address with it,
 * unless another node has that by now. */
void meta_client_places_on_node(struct meta_client *meta, const struct meta_node *node)
{
    bool is_removed = node->state == META_NODE_REMOVED;
    struct env_address address;

    if (node->role != META_ROLE_META || node->state == META_NODE_JOINING ||
        !address_parse(node->rpc, &address) || BUG(meta->env, first_voters_kept))
        return;
    struct place *here = place_find(meta, &address);
    if (here == NULL && !is_removed)
        here = place_add(meta, &address);
    for (struct place *place = meta->places; place < meta->places + PLACES_MAX; place++) {
        bool was_its = place->client != NULL && uuid_equal(place->node, node->uuid);

        if (place == here && !is_removed) {
            meta->has_news |= !was_its || place->is_retired;
            place->node = node->uuid;
            place->is_retired = false;
        } else if (was_its || (place == here && uuid_is_zero(place->node))) {
            meta->has_news = true;
            place->node = (struct uuid){ 0 };
            place->is_retired = true;
        }
    }
}

/* The nodes' own addresses first; then those that were given and are no node's: a load balancer. */
void meta_client_places_tell(struct meta_client *meta)
{
    char text[META_CLIENT_TEXT_BYTES] = "";
    uint32_t count = 0;

    meta->has_news = false;
    sweep_soon(meta);
    for (uint32_t i = 0; i < 2 * PLACES_MAX && count < META_CLIENT_ADDRESSES_MAX; i++) {
        const struct place *place = &meta->places[i % PLACES_MAX];
        bool is_v6 = strchr(place->address.host, ':') != NULL;
        size_t used = strlen(text);

        if (!place_is_asked(place) || uuid_is_zero(place->node) != (i >= PLACES_MAX) ||
            (i >= PLACES_MAX && !place->is_given))
            continue;
        if (text_format(text + used, sizeof(text) - used, "%s%s%s%s:%u", count > 0 ? "," : "",
                is_v6 ? "[" : "", place->address.host, is_v6 ? "]" : "",
                (unsigned)place->address.port))
            count++;
        else
            text[used] = 0;
    }
    if (count > 0 && meta->options.on_addresses != NULL)
        meta->options.on_addresses(meta->options.addresses_context, text);
}

/* ---- calls ----------------------------------------------------------------------------------- */

static void call_finish(struct meta_client_call *call, enum status status)
{
    struct meta_client *meta = call->meta;

    env_timer_stop(meta->env, &call->timer);
    DL_DELETE(meta->calls, call);
    call->meta = NULL;
    call->status = status;
    call->done(call);
    close_if_done(meta);
}

static void call_on_timer(struct env_timer *timer)
{
    struct meta_client_call *call = CONTAINER_OF(timer, struct meta_client_call, timer);

    call->waiting = false;
    if (call->meta->closing)
        call_finish(call, call->uncertain ? STATUS_DISCONNECTED : STATUS_CANCELLED);
    else
        attempt_begin(call);
}

static enum status answer_decode(struct meta_client_call *call, struct bytes payload)
{
    struct reader in = { payload };

    switch (call->method) {
    case META_COMMAND:
    case META_TRY:
        return meta_answer_decode(payload, &call->answer);
    case META_RENEW:
        return meta_renew_result_decode(&in, &call->renew_result); /* may have grown at its end */
    case META_STATUS:
        return meta_status_decode(&in, &call->status_result); /* as well */
    case META_BARRIER:
        TRY(reader_u64_le(&in, &call->barrier_index));
        return reader_left(&in) == 0 ? STATUS_OK : STATUS_INVALID;
    default: /* the caller decodes it */
        call->result = payload;
        return STATUS_OK;
    }
}

/* Who leads, by a voter's word (true); otherwise the next address. */
static bool leader_look_elsewhere(struct meta_client *meta, uint32_t asked, struct bytes hint)
{
    struct env_address address;

    if (meta->leader != asked)
        return false; /* another call has moved it already */
    meta->leader = meta_client_address_after(meta, asked);
    if (!address_parse(hint, &address))
        return false;
    struct place *place = place_find(meta, &address);
    if (place == NULL && !BUG(meta->env, first_voters_kept))
        place = place_add(meta, &address);
    if (place == NULL || place == &meta->places[asked] || place->is_down)
        return false;
    place->is_retired = false;
    meta->leader = (uint32_t)(place - meta->places);
    return true;
}

/* May the same call be made again after it? FULL and THROTTLED are for a person to see. */
static bool outcome_can_repeat(enum status status)
{
    if (status_class(status) == STATUS_CLASS_RETRY)
        return status != STATUS_FULL && status != STATUS_THROTTLED;
    return status == STATUS_NOT_LEADER || status_class(status) == STATUS_CLASS_UNCERTAIN;
}

static uint64_t backoff_ns(struct meta_client *meta, uint32_t attempt_count)
{
    uint64_t ms = (uint64_t)BACKOFF_MS_MIN << (attempt_count < 6 ? attempt_count - 1 : 5);

    ms = u64_min(ms, BACKOFF_MS_MAX);
    return (ms / 2 + env_random(meta->env) % ms) * 1000000u;
}

static void attempt_on_done(struct rpc_call *rpc)
{
    struct meta_client_call *call = CONTAINER_OF(rpc, struct meta_client_call, rpc);
    struct meta_client *meta = call->meta;
    enum status status = rpc->status;
    struct bytes hint = BYTES_NONE;

    if (status == STATUS_OK && answer_decode(call, rpc->answer) != STATUS_OK) {
        LOG_EVENT(meta->env, LOG_WARN, "meta.answer_unreadable", "method=%u bytes=%zu",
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
        bool is_uncertain = call->uncertain && status_class(status) == STATUS_CLASS_RETRY;

        call_finish(call, is_uncertain ? STATUS_TIMEOUT : status);
        return;
    }
    if (status_class(status) == STATUS_CLASS_UNCERTAIN)
        call->uncertain = true;
    if (meta->closing) {
        call_finish(call, call->uncertain ? STATUS_DISCONNECTED : STATUS_CANCELLED);
        return;
    }
    bool is_reached = rpc->answer.size_bytes > 0 && status != STATUS_NOT_LEADER;
    bool is_told = !is_reached && leader_look_elsewhere(meta, call->target, hint);
    uint64_t again_ns = env_now_ns(meta->env) + (is_told && call->attempt_count < TOLD_ATTEMPTS
                                                        ? TOLD_NS
                                                        : backoff_ns(meta, call->attempt_count));
    if (again_ns >= call->deadline_ns) {
        call_finish(call, call->uncertain ? STATUS_TIMEOUT : status);
        return;
    }
    call->waiting = true;
    env_timer_start(meta->env, &call->timer, again_ns, call_on_timer);
}

/* A clock that waits for a connection, or for a leader, is late when it comes: it is read for each
 * attempt, and not told where the attempt has to wait. */
static struct meta_renew renew_now(const struct meta_client_call *call, bool is_up)
{
    const struct meta_client *meta = call->meta;
    struct meta_renew renew = call->renew;

    if (renew.wall_ms != 0)
        renew.wall_ms = is_up ? env_wall_ms(meta->env) : 0;
    if (renew.time_ms != 0)
        renew.time_ms =
            is_up ? renew.time_ms + (env_now_ns(meta->env) - call->begun_ns) / 1000000u : 0;
    return renew;
}

static void renew_encode(const struct meta_client_call *call, struct writer *out)
{
    const struct meta_client *meta = call->meta;
    struct meta_renew renew = renew_now(call, rpc_client_is_up(meta->places[meta->leader].client));

    meta_renew_encode(out, &renew);
}

static void copy_on_done(struct rpc_call *rpc)
{
    mem_free((struct mem *)rpc->context, rpc);
}

/* False: the call says nothing of this node. A node that cannot register sends no renewals, so its
 * repeated attempts stand in for them. */
static bool copy_make(const struct meta_client_call *call, struct meta_renew *out)
{
    const struct meta_node *node = &call->command.row.node;
    bool registers = call->method == META_COMMAND && call->command.type == META_NODE_REGISTER;

    if (call->method == META_RENEW)
        *out = renew_now(call, true);
    else if (registers && call->attempt_count > 1)
        *out = (struct meta_renew){ .node = { node->uuid, node->incarnation },
            .state = META_NODE_JOINING,
            .format = node->format };
    else
        return false;
    out->is_copy = true;
    return true;
}

/* Every voter learns which nodes reach it, so that a leader that is cut from them can find a better
 * one (meta/voters/succession.h). A copy also keeps the lease alive while slow answers make this
 * client ask followers in turn. The answers are of no interest. */
static void copies_send(const struct meta_client_call *call)
{
    struct meta_client *meta = call->meta;
    uint64_t now_ns = env_now_ns(meta->env);
    uint64_t pause_ms = call->attempt_count > 1 ? COPY_EAGER_MS : COPY_MS;
    uint8_t payload[META_COMMAND_BYTES_MAX];
    struct writer out = writer_make(payload, sizeof(payload));
    struct meta_renew renew;

    if (now_ns - meta->copied_ns < pause_ms * 1000000u || !copy_make(call, &renew))
        return;
    meta->copied_ns = now_ns;
    meta_renew_encode(&out, &renew);
    for (uint32_t i = 0; i < PLACES_MAX; i++) {
        const struct place *place = &meta->places[i];

        if ((i == call->target && call->method == META_RENEW) || !place_is_asked(place) ||
            uuid_is_zero(place->node) || !rpc_client_is_up(place->client))
            continue;
        struct rpc_call *rpc = (struct rpc_call *)mem_alloc(meta->env->mem, sizeof(*rpc));
        *rpc = (struct rpc_call){ .method = META_RENEW,
            .payload = writer_slice(&out),
            .deadline_ns = now_ns + COPY_DEADLINE_MS * UINT64_C(1000000),
            .done = copy_on_done,
            .context = meta->env->mem };
        rpc_client_call(place->client, rpc);
    }
}

static void attempt_begin(struct meta_client_call *call)
{
    struct meta_client *meta = call->meta;
    uint8_t payload[META_COMMAND_BYTES_MAX];
    struct writer out = writer_make(payload, sizeof(payload));
    uint64_t now_ns = env_now_ns(meta->env);

    /* Other methods have no payload, or one that the caller has encoded. */
    if (call->method == META_COMMAND || call->method == META_TRY)
        meta_command_encode(&out, &call->command);
    else if (call->method == META_RENEW)
        renew_encode(call, &out);
    if (writer_done(&out) != STATUS_OK) { /* a text of the caller's above NAME_BYTES_MAX */
        call_finish(call, STATUS_TOO_LARGE);
        return;
    }
    memset(&call->answer, 0, sizeof(call->answer));
    memset(&call->rpc, 0, sizeof(call->rpc));
    call->attempt_count++;
    call->target = meta->leader;
    call->rpc.method = call->method;
    call->rpc.payload = call->payload.size_bytes > 0 ? call->payload : writer_slice(&out);
    uint64_t attempt_ms = call->method == META_RENEW ? RENEW_MS_MAX : ATTEMPT_MS_MAX;
    call->rpc.deadline_ns = u64_min(call->deadline_ns, now_ns + attempt_ms * 1000000u);
    call->rpc.done = attempt_on_done;
    rpc_client_call(meta->places[call->target].client, &call->rpc);
    copies_send(call);
}

void meta_client_call(struct meta_client *meta, struct meta_client_call *call)
{
    static const uint8_t none[sizeof(call->command.request)] = { 0 };

    ASSERT(call->method != META_WATCH);
    ASSERT(call->done != NULL);
    ASSERT(call->deadline_ns > 0);
    call->meta = meta;
    call->begun_ns = env_now_ns(meta->env);
    call->attempt_count = 0;
    call->uncertain = false;
    memset(&call->timer, 0, sizeof(call->timer));
    if (call->method == META_COMMAND && memcmp(call->command.request, none, sizeof(none)) == 0)
        env_secret(meta->env, call->command.request, sizeof(call->command.request));
    DL_APPEND(meta->calls, call);
    call->waiting = true;
    env_timer_start(meta->env, &call->timer, env_now_ns(meta->env), call_on_timer);
}

void meta_client_close(struct meta_client *meta, void (*closed)(void *context), void *context)
{
    struct meta_client_call *call;
    uint64_t now_ns = env_now_ns(meta->env);

    ASSERT(!meta->closing);
    meta->closing = true;
    meta->closed = closed;
    meta->closed_context = context;
    env_timer_stop(meta->env, &meta->watch.timer);
    env_timer_stop(meta->env, &meta->sweep);
    if (meta->watch.asking) {
        meta->watch.asking = false;
        rpc_client_cancel(meta->places[meta->watch.target].client, &meta->watch.call);
    }
    DL_FOREACH(meta->calls, call)
    {
        if (call->waiting)
            env_timer_start(meta->env, &call->timer, now_ns, call_on_timer);
    }
    for (uint32_t i = 0; i < PLACES_MAX; i++) {
        if (meta->places[i].client != NULL)
            rpc_client_close(meta->places[i].client, client_on_closed, meta);
    }
}
