/* See membership.h. One call to meta at a time for each purpose: `call` registers and renews,
 * `leave_call` says good-bye. */
#include "compute/membership.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/tls_context.h"

#define RETRY_MS       100
#define REGISTER_MS    5000
#define RENEW_LIMIT_MS 1000
#define TIME_NS_MAX    30000000u
#define TIME_TRIES_MAX 10
#define EAGER_MS        10 /* while a cluster that starts has no time yet */
#define EAGER_TRIES_MAX 50
#define TELL_LIMIT_MS  1000
#define FLUSH_MS_MAX    30000u
#define HANDING_MS_MAX 8000 /* several shards, one release after the other */
#define LEAVE_TICK_MS  50

#define CPU_PERIOD_NS 1000000000u

enum membership_state { REGISTERING, ACTIVATING, MEMBER, TELLING, HANDING, FORWARDING, GONE };

static const struct sm_state membership_states[] = {
    [REGISTERING] = { "registering", SM_TO(ACTIVATING) | SM_TO(GONE) },
    [ACTIVATING] = { "activating", SM_TO(REGISTERING) | SM_TO(MEMBER) | SM_TO(GONE) },
    [MEMBER] = { "member", SM_TO(REGISTERING) | SM_TO(TELLING) | SM_TO(HANDING) | SM_TO(GONE) },
    [TELLING] = { "telling", SM_TO(HANDING) | SM_TO(GONE) },
    [HANDING] = { "handing", SM_TO(FORWARDING) | SM_TO(GONE) },
    [FORWARDING] = { "forwarding", SM_TO(GONE) },
    [GONE] = { "gone", 0 },
};

struct membership {
    struct membership_options options;
    struct env *env;
    struct sm sm;
    struct meta_client_call call, leave_call;
    struct env_timer timer, leave_timer;
    uint64_t flush_until_ms;
    struct env_req deferred;
    uint64_t started_ns, left_ns, operations, tps;
    uint64_t renewed_ns; /* when the renewal in flight left */
    bool renew_inflight, is_stopped;
    bool is_view_new;    /* since the last renewal left: a command may wait to hear it */
    bool has_time;       /* the cluster's: what an owner stamps with */
    bool is_drained;     /* it leaves because an operator said so */
    uint64_t surplus_ns; /* since when it is surplus and owns nothing; 0: it is not */
    uint64_t given_ms;   /* until when simple consumers may acknowledge what they got here */
    uint32_t late_count, eager_count;
    struct pool_uses uses;
    uint32_t refused_count; /* REGISTER in a row that may succeed later */
    struct {
        uint64_t (*clock_ns)(void *context); /* NULL: there is none */
        void *context;
        uint64_t read_ns, used_ns; /* the last reading */
        uint32_t in_thousand;
    } cpu;
};

static void membership_register(struct membership *membership);
static void look_for_drain(struct membership *membership);

struct membership *membership_create(const struct membership_options *options)
{
    struct membership *membership =
        (struct membership *)mem_alloc(options->env->mem, sizeof(*membership));

    membership->options = *options;
    membership->env = options->env;
    membership->started_ns = env_now_ns(options->env);
    sm_init(&membership->sm, membership_states, ARRAY_COUNT(membership_states), REGISTERING);
    return membership;
}

void membership_destroy(struct membership *membership)
{
    mem_free(membership->env->mem, membership);
}

void membership_stop(struct membership *membership)
{
    membership->is_stopped = true;
    env_timer_stop(membership->env, &membership->timer);
    env_timer_stop(membership->env, &membership->leave_timer);
}

void membership_gave(struct membership *membership, uint64_t invisible_ms)
{
    uint64_t most_ms = u64_min(invisible_ms, membership->options.config->linger_max_ms);

    membership->given_ms =
        u64_max(membership->given_ms, env_turn_ns(membership->env) / 1000000u + most_ms);
}

bool membership_has_time(const struct membership *membership)
{
    return membership->has_time;
}

bool membership_is_leaving(const struct membership *membership)
{
    return membership->sm.now >= TELLING;
}

bool membership_is_drained(const struct membership *membership)
{
    return membership->is_drained;
}

bool membership_is_surplus(const struct membership *membership)
{
    return membership->surplus_ns != 0;
}

/* ---- renewal --------------------------------------------------------------------------------- */

static void on_renewed(struct meta_client_call *call);

static void renew_call(struct membership *membership)
{
    const struct membership_options *options = &membership->options;

    if (membership->renew_inflight)
        return;
    membership->renew_inflight = true;
    membership->is_view_new = false;
    membership->renewed_ns = env_now_ns(options->env);
    membership->call = (struct meta_client_call){
        .method = META_RENEW,
        .renew = { .node = { options->self->uuid, options->self->incarnation },
            .watch_index = meta_client_watch_index(options->meta),
            .state = membership_is_leaving(membership) ? META_NODE_DRAINING : META_NODE_ACTIVE,
            .rss_bytes = options->env->mem->used_bytes,
            .wall_ms = env_wall_ms(options->env),
            .format = FORMAT_READ(options->env),
            .time_ms = cluster_view_told_ms(options->view),
            .tps = membership->tps,
            .cpu_in_thousand = membership->cpu.in_thousand,
            .has_uses = *cluster_view_format(options->view) >= FORMAT_TENANTS,
            .uses = membership->uses,
            .links = *reach_links(options->reach) },
        .deadline_ns = env_now_ns(options->env) + RENEW_LIMIT_MS * 1000000u,
        .done = on_renewed,
        .context = membership,
    };
    meta_client_call(options->meta, &membership->call);
}

void membership_set_cpu_clock(
    struct membership *membership, uint64_t (*cpu_ns)(void *context), void *context)
{
    membership->cpu.clock_ns = cpu_ns;
    membership->cpu.context = context;
    membership->cpu.read_ns = env_now_ns(membership->env);
    membership->cpu.used_ns = cpu_ns(context);
}

static void measure_cpu(struct membership *membership)
{
    uint64_t passed_ns = env_now_ns(membership->env) - membership->cpu.read_ns;

    if (membership->cpu.clock_ns == NULL || passed_ns < CPU_PERIOD_NS)
        return;
    uint64_t used_ns = membership->cpu.clock_ns(membership->cpu.context);
    membership->cpu.in_thousand =
        (uint32_t)u64_min((used_ns - membership->cpu.used_ns) / (passed_ns / 1000), 1000);
    membership->cpu.read_ns += passed_ns;
    membership->cpu.used_ns = used_ns;
}

static void renew(struct env_timer *timer)
{
    struct membership *membership = CONTAINER_OF(timer, struct membership, timer);
    const struct membership_options *options = &membership->options;
    uint64_t operations =
        options->metrics->send_message_count + options->metrics->receive_message_count;

    env_timer_after_ms(options->env, &membership->timer, options->config->renew_ms, renew);
    membership->tps = (operations - membership->operations) * 1000u / options->config->renew_ms;
    membership->operations = operations;
    measure_cpu(membership);
    membership->uses = options->measure(options->context);
    look_for_drain(membership);
    renew_call(membership);
}

void membership_on_index(struct membership *membership)
{
    if (membership->is_view_new && membership->sm.now == MEMBER && !membership->is_stopped)
        renew_call(membership);
}

void membership_on_row(struct membership *membership, const struct meta_row *row)
{
    membership->is_view_new |= row->table == META_TABLE_INSTANCE ||
                               row->table == META_TABLE_TOPIC || row->table == META_TABLE_GROUP ||
                               row->table == META_TABLE_USER;
}

/* Meta does not know this life any more: it was silent for too long. If a later one has registered,
 * registering says so. */
static void on_forgotten(struct membership *membership)
{
    LOG_EVENT(membership->env, LOG_WARN, "node.lost", "incarnation=%llu",
        (unsigned long long)membership->options.self->incarnation);
    env_timer_stop(membership->env, &membership->timer);
    if (membership->sm.now != MEMBER)
        return; /* it leaves, and still lets go of what the rows give to others */
    /* It may have slept with its machine: shards that come now wait until it has the time again.
     * Those that it has go on, as when meta is silent. */
    membership->has_time = false;
    membership->late_count = 0;
    sm_move(&membership->sm, REGISTERING);
    membership_register(membership);
}

static void hear_time(struct membership *membership, uint64_t time_ms)
{
    const struct membership_options *options = &membership->options;

    cluster_view_time_set(options->view, time_ms);
    if (options->tls != NULL)
        tls_context_set_time(options->tls, time_ms);
    if (membership->has_time)
        return;
    /* An answer that took long is late by as much: perhaps the next one does not. */
    if (env_now_ns(options->env) - membership->renewed_ns > TIME_NS_MAX &&
        ++membership->late_count < TIME_TRIES_MAX)
        return;
    membership->has_time = true;
    if (membership->sm.now == MEMBER || options->self->is_registered) /* it may leave by now */
        options->on_registered(options->context);
}

static void on_renewed(struct meta_client_call *call)
{
    struct membership *membership = (struct membership *)call->context;

    membership->renew_inflight = false;
    if (membership->is_stopped || call->status != STATUS_OK)
        return; /* a silent meta stops nothing here */
    reach_on_renewed(membership->options.reach, &call->renew_result);
    if (!call->renew_result.is_known) {
        on_forgotten(membership);
        return;
    }
    if (call->renew_result.time_ms != 0)
        hear_time(membership, call->renew_result.time_ms);
    else if (!membership->has_time && membership->sm.now == MEMBER &&
             ++membership->eager_count <= EAGER_TRIES_MAX)
        env_timer_after_ms(membership->env, &membership->timer, EAGER_MS, renew);
    membership_on_index(membership);
}

/* ---- registration ---------------------------------------------------------------------------- */

static void command(struct membership *membership, struct meta_client_call *call,
    enum meta_command_type type, enum meta_node_state state, uint64_t limit_ms,
    void (*done)(struct meta_client_call *call))
{
    const struct membership_options *options = &membership->options;

    *call = (struct meta_client_call){
        .method = META_COMMAND,
        .command = { .type = type,
            .row = { .table = META_TABLE_NODE,
                .node = { .uuid = options->self->uuid,
                    .role = META_ROLE_COMPUTE,
                    .state = (uint8_t)state,
                    .incarnation = options->self->incarnation,
                    .name = bytes_from_text(options->config->name),
                    .rpc = bytes_from_text(options->self->rpc),
                    .advertise = bytes_from_text(options->self->advertise),
                    .http = bytes_from_text(options->self->http_address),
                    .version = bytes_from_text(TIDE_VERSION),
                    .format = FORMAT_READ(options->env) } } },
        .deadline_ns = env_now_ns(options->env) + limit_ms * 1000000u,
        .done = done,
        .context = membership,
    };
    meta_client_call(options->meta, call);
}

static void on_retry(struct env_timer *timer)
{
    membership_register(CONTAINER_OF(timer, struct membership, timer));
}

static void on_activated(struct meta_client_call *call)
{
    struct membership *membership = (struct membership *)call->context;
    const struct membership_options *options = &membership->options;

    if (membership->is_stopped || membership->sm.now != ACTIVATING)
        return;
    if (call->status != STATUS_OK) { /* meta forgot us meanwhile, or is silent: from the start */
        sm_move(&membership->sm, REGISTERING);
        env_timer_after_ms(membership->env, &membership->timer, RETRY_MS, on_retry);
        return;
    }
    sm_move(&membership->sm, MEMBER);
    LOG_EVENT(membership->env, LOG_INFO, "node.serving",
        "advertise=%s incarnation=%llu start_us=%llu", options->self->advertise,
        (unsigned long long)options->self->incarnation,
        (unsigned long long)(env_now_ns(membership->env) - membership->started_ns) / 1000u);
    renew(&membership->timer);
    if (membership->has_time)
        options->on_registered(options->context); /* else shards wait for the time: on_renewed() */
}

static void on_registered(struct meta_client_call *call)
{
    struct membership *membership = (struct membership *)call->context;
    const struct membership_options *options = &membership->options;
    struct meta_row row;

    if (membership->is_stopped || membership->sm.now != REGISTERING)
        return;
    if (call->status == STATUS_FENCED) {
        options->on_refused(STATUS_CONFLICT,
            "another process has registered with this node's certificate: stop one of the two",
            options->context);
        return;
    }
    if (call->status != STATUS_OK && status_class(call->status) != STATUS_CLASS_FINAL) {
        membership->refused_count++; /* some refusals come at once: a line for each doubling */
        if ((membership->refused_count & (membership->refused_count - 1)) == 0)
            LOG_EVENT(
                options->env, LOG_WARN, "meta.unreachable", "status=%s", status_name(call->status));
        env_timer_after_ms(options->env, &membership->timer, RETRY_MS, on_retry);
        return;
    }
    if (call->status != STATUS_OK || call->answer.row_count == 0 ||
        meta_row_decode(&call->answer.rows, &row) != STATUS_OK || row.table != META_TABLE_NODE) {
        char text[256];

        (void)text_format(text, sizeof(text), "meta refused this node: %.*s",
            (int)call->answer.text.size_bytes, (const char *)call->answer.text.base);
        options->on_refused(STATUS_DENIED, text, options->context);
        return;
    }
    options->self->incarnation = row.node.incarnation;
    membership->refused_count = 0;
    sm_move(&membership->sm, ACTIVATING);
    command(membership, &membership->call, META_NODE_ACTIVATE, META_NODE_ACTIVE, REGISTER_MS,
        on_activated);
}

static void membership_register(struct membership *membership)
{
    command(membership, &membership->call, META_NODE_REGISTER, META_NODE_JOINING, REGISTER_MS,
        on_registered);
}

void membership_start(struct membership *membership)
{
    if (!membership->is_stopped)
        membership_register(membership);
}

/* ---- leaving --------------------------------------------------------------------------------- */

static void on_gone(struct env_req *req)
{
    struct membership *membership = CONTAINER_OF(req, struct membership, deferred);

    membership->options.on_left(membership->options.context);
}

/* No client repeats a one-way send, so the node first stores those that it has buffered. */
static void flush_tick(struct env_timer *timer)
{
    struct membership *membership = CONTAINER_OF(timer, struct membership, leave_timer);

    if (membership->options.self->has_buffered_sends &&
        env_now_ms(membership->env) < membership->flush_until_ms)
        env_timer_after_ms(membership->env, timer, LEAVE_TICK_MS, flush_tick);
    else
        env_defer(membership->env, &membership->deferred, on_gone);
}

static void leave_end(struct membership *membership)
{
    if (membership->sm.now == GONE)
        return;
    sm_move(&membership->sm, GONE);
    env_timer_stop(membership->env, &membership->leave_timer);
    membership->flush_until_ms = env_now_ms(membership->env) + FLUSH_MS_MAX;
    flush_tick(&membership->leave_timer);
}

/* A node that shards can go to, and clients. */
static bool somebody_stays(const struct membership *membership)
{
    return cluster_view_live_compute(membership->options.view, membership->options.self->uuid) !=
           NULL;
}

static uint64_t linger_since_ns(const struct membership *membership)
{
    return membership->surplus_ns != 0 ? membership->surplus_ns : membership->left_ns;
}

static bool linger_is_over(const struct membership *membership)
{
    const struct compute_config *config = membership->options.config;
    uint64_t now_ns = env_now_ns(membership->env);
    uint64_t from_ns = linger_since_ns(membership);
    uint64_t left_ms = (now_ns - from_ns) / 1000000u;
    uint64_t used_ns = u64_max(membership->options.self->used_ns, from_ns);

    return left_ms >= config->linger_max_ms ||
           (left_ms >= config->linger_min_ms &&
               (now_ns - used_ns) / 1000000u >= config->linger_idle_ms);
}

static void leave_tick(struct env_timer *timer)
{
    struct membership *membership = CONTAINER_OF(timer, struct membership, leave_timer);
    uint32_t owned = ownership_count(membership->options.ownership);
    /* Nobody waits for the end of a drained node: it serves on while its shards cannot go. */
    bool is_needed = membership->is_drained && membership->sm.now == HANDING && owned > 0 &&
                     !somebody_stays(membership);

    if (owned > 0) /* it was taken back in the last moment: clients may have heard of it */
        membership->surplus_ns = 0;
    if (is_needed)
        membership->left_ns = env_now_ns(membership->env);
    uint64_t left_ms = (env_now_ns(membership->env) - membership->left_ns) / 1000000u;
    if (membership->sm.now == HANDING && (owned == 0 || left_ms >= HANDING_MS_MAX)) {
        LOG_EVENT(membership->env, LOG_INFO, "node.handed_over", "left=%u after_ms=%llu", owned,
            (unsigned long long)left_ms);
        sm_move(&membership->sm, FORWARDING);
    }
    if ((!somebody_stays(membership) && !is_needed) ||
        (membership->sm.now == FORWARDING && (owned > 0 || linger_is_over(membership)))) {
        leave_end(membership);
        return;
    }
    if (membership->sm.now == FORWARDING)
        membership->options.on_lingering(linger_since_ns(membership), membership->options.context);
    env_timer_after_ms(membership->env, &membership->leave_timer, LEAVE_TICK_MS, leave_tick);
}

static void on_told(struct meta_client_call *call)
{
    struct membership *membership = (struct membership *)call->context;

    if (membership->is_stopped || membership->sm.now != TELLING)
        return;
    if (call->status != STATUS_OK) { /* nobody will take anything over now */
        leave_end(membership);
        return;
    }
    sm_move(&membership->sm, HANDING);
    leave_tick(&membership->leave_timer);
}

void membership_leave(struct membership *membership)
{
    membership->left_ns = env_now_ns(membership->env);
    if (membership->sm.now != MEMBER || !somebody_stays(membership)) {
        leave_end(membership);
        return;
    }
    LOG_EVENT(membership->env, LOG_INFO, "node.leaving", "owned=%u drained=%u",
        ownership_count(membership->options.ownership), membership->is_drained);
    if (membership->is_drained) { /* meta knows */
        sm_move(&membership->sm, HANDING);
        leave_tick(&membership->leave_timer);
        return;
    }
    sm_move(&membership->sm, TELLING);
    command(membership, &membership->leave_call, META_NODE_ACTIVATE, META_NODE_DRAINING,
        TELL_LIMIT_MS, on_told);
}

static void held_visit(struct session *session, void *context)
{
    *(bool *)context |= session->kind == SESSION_PUSH && session->held_count > 0;
}

/* Clients acknowledge where they have received, and nobody waits for the end of a surplus node. */
static bool surplus_is_over(const struct membership *membership)
{
    uint64_t now_ms = env_now_ms(membership->env);
    bool is_held = now_ms < membership->given_ms;

    if (membership->surplus_ns == 0 || !linger_is_over(membership))
        return false;
    if (!is_held)
        session_each(membership->options.sessions, held_visit, &is_held);
    return !is_held ||
           now_ms - membership->surplus_ns / 1000000u >= membership->options.config->linger_max_ms;
}

/* The row of this life says that it drains, and this node has not said so: an operator has, or the
 * autoscaler. */
static void look_for_drain(struct membership *membership)
{
    const struct membership_options *options = &membership->options;
    const struct view_node *row = cluster_view_node(options->view, options->self->uuid);

    if (membership->sm.now != MEMBER)
        return;
    bool drains = row != NULL && row->state == META_NODE_DRAINING &&
                  row->incarnation == options->self->incarnation && somebody_stays(membership);
    bool is_surplus = drains && row->surplus != META_SURPLUS_NONE;
    if (!is_surplus || ownership_count(options->ownership) > 0)
        membership->surplus_ns = 0;
    else if (membership->surplus_ns == 0)
        membership->surplus_ns = env_now_ns(membership->env);
    membership->is_drained = drains && !is_surplus;
    if (membership->is_drained || surplus_is_over(membership))
        options->on_drained(options->context);
    else if (membership->surplus_ns != 0)
        options->on_lingering(membership->surplus_ns, options->context);
}
