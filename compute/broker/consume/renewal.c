/* See renewal.h. */
#include "compute/broker/consume/renewal.h"

#include <stdlib.h>

#include "base/mem.h"
#include "compute/shard/core/custody/core_renew.h"
#include "compute/shard/shard_private.h"
#include "net/rpc/rpc_server.h"

#define ARENA_BYTES      (64u << 20)
#define PLACES_MAX       1024u
#define HEARTBEAT_MS     12000u      /* Clients send one every ten seconds. */
#define PLACED_NS        1000000000u /* they are looked up so often at most */
#define INSTANCES_FORMAT 7u          /* from which other nodes are told whose the clients are */

struct heard {
    struct instance_id instance;
    uint64_t number;
    uint32_t index; /* as they were added */
};

struct renewal {
    struct renewal_options options;
    struct env_timer timer;
    /* Of one tick; `capacity` of each. */
    struct heard *heard;
    uint64_t *clients;
    struct forward_clients_of *instances;
    uint32_t count, capacity;
    uint64_t places[PLACES_MAX];
    uint32_t place_count;
    uint64_t placed_ns;
};

static uint64_t place_number(const struct view_node *node)
{
    return custody_place(bytes_from_text(node->advertise));
}

uint64_t renewal_receiver(
    const struct renewal *renewal, struct instance_id instance, struct bytes client_id)
{
    const struct renewal_options *options = &renewal->options;
    const struct view_instance *row = cluster_view_instance(options->view, instance);
    const struct view_node *self = cluster_view_node(options->view, options->self->uuid);
    uint64_t client = renewal_client(instance, client_id);

    if (row == NULL || row->route == META_ROUTE_ACCESS_POINT || self == NULL ||
        client == place_number(self))
        return client;
    return client ^ place_number(self);
}

/* Push consumers acknowledge only at the node where they received. If that node cannot pass the
 * acknowledgement on, its deliveries must expire so that another node can repeat them. */
static void add_place(const struct view_node *node, void *context)
{
    struct renewal *renewal = (struct renewal *)context;
    const struct reach *reach = renewal->options.reach;

    if (renewal->place_count < PLACES_MAX && !reach_is_cut(reach, node->uuid) &&
        !reach_is_refusing(reach, node->uuid))
        renewal->places[renewal->place_count++] = place_number(node);
}

static void find_places(struct renewal *renewal)
{
    uint64_t now_ns = env_now_ns(renewal->options.env);

    if (renewal->place_count > 0 && now_ns - renewal->placed_ns < PLACED_NS)
        return;
    renewal->placed_ns = now_ns;
    renewal->place_count = 0;
    cluster_view_each_compute(renewal->options.view, add_place, renewal);
}

struct taking {
    const struct renewal *renewal;
    const struct forward_clients *clients;
};

static struct shard_clients told_of(
    const struct forward_clients *clients, struct instance_id instance)
{
    struct shard_clients told = clients->told;
    uint32_t first = 0;

    if (!clients->has_instances)
        return told;
    for (uint32_t i = 0; i < clients->instance_count; i++) {
        if (clients->instances[i].instance.value == instance.value) {
            told.ids += first;
            told.count = clients->instances[i].count;
            return told;
        }
        first += clients->instances[i].count;
    }
    told.count = 0; /* which receives arrived is news for it all the same */
    return told;
}

static void take_one(const struct view_shard *row, void *context)
{
    const struct taking *taking = (const struct taking *)context;
    struct shard *shard = ownership_serving(taking->renewal->options.ownership, row->row.id);

    if (shard == NULL)
        return;
    struct shard_clients told = told_of(taking->clients, row->row.instance);
    told.places = taking->renewal->places;
    told.place_count = taking->renewal->place_count;
    if (!taking->clients->is_gone)
        shard_clients_seen(shard, &told);
    else if (told.count == 1)
        shard_client_gone(shard, &told);
}

static void renewal_take(struct renewal *renewal, const struct forward_clients *clients)
{
    struct taking taking = { renewal, clients };

    find_places(renewal);
    cluster_view_shards_desired_at(
        renewal->options.view, renewal->options.self->uuid, take_one, &taking);
}

static void on_clients(struct rpc_request *request, void *context)
{
    struct renewal *renewal = (struct renewal *)context;
    struct forward_clients clients;
    struct arena arena;

    arena_init(&arena, renewal->options.env->mem, ARENA_BYTES);
    enum status status = forward_codec_clients_decode(request->payload, &arena, &clients);
    if (status == STATUS_OK)
        renewal_take(renewal, &clients);
    arena_deinit(&arena);
    rpc_request_answer(request, status, BYTES_NONE);
}

void renewal_serve(struct renewal *renewal, struct rpc_server *server)
{
    rpc_server_handle(server, FORWARD_CLIENTS, 1u << TLS_ROLE_COMPUTE, on_clients, renewal);
}

static void tell_all(struct renewal *renewal, const struct forward_clients *clients)
{
    struct forward_clients sent = *clients;

    renewal_take(renewal, clients);
    sent.has_instances = *cluster_view_format(renewal->options.view) >= INSTANCES_FORMAT;
    forward_tell_clients(renewal->options.forwarder, &sent);
}

/* Streams and polls end with their connection: a client that has neither may be gone, and has to
 * say something each ten seconds, as its heartbeats do. */
static bool is_alive(const struct renewal *renewal, const struct session *session)
{
    uint64_t period_ms = renewal->options.config->invisible_push_ms;
    uint64_t silent_ms = (env_now_ns(renewal->options.env) - session->seen_ns) / 1000000u;
    bool is_connected = session->telemetry != NULL || session->poll_count > 0;

    return silent_ms <= (is_connected ? u64_max(period_ms / 3 * 2, HEARTBEAT_MS) : period_ms / 4);
}

static void add_number(struct renewal *renewal, struct instance_id instance, uint64_t number)
{
    struct env *env = renewal->options.env;

    if (renewal->count == FORWARD_CLIENTS_MAX)
        return;
    if (renewal->count == renewal->capacity) {
        renewal->capacity = renewal->capacity == 0 ? 64 : 2 * renewal->capacity;
        renewal->clients = (uint64_t *)mem_realloc(
            env->mem, renewal->clients, renewal->capacity * sizeof(renewal->clients[0]));
        renewal->heard = (struct heard *)mem_realloc(
            env->mem, renewal->heard, renewal->capacity * sizeof(renewal->heard[0]));
        renewal->instances = (struct forward_clients_of *)mem_realloc(
            env->mem, renewal->instances, renewal->capacity * sizeof(renewal->instances[0]));
    }
    renewal->heard[renewal->count] = (struct heard){ instance, number, renewal->count };
    renewal->count++;
}

static int heard_compare(const void *left, const void *right)
{
    const struct heard *a = (const struct heard *)left, *b = (const struct heard *)right;

    if (a->instance.value != b->instance.value)
        return a->instance.value < b->instance.value ? -1 : 1;
    return (a->index > b->index) - (a->index < b->index);
}

/* What was added, one instance after the other. */
static void list_clients(struct renewal *renewal, struct forward_clients *out)
{
    uint32_t count = 0;

    if (renewal->count > 1)
        qsort(renewal->heard, renewal->count, sizeof(renewal->heard[0]), heard_compare);
    for (uint32_t i = 0; i < renewal->count; i++) {
        struct instance_id instance = renewal->heard[i].instance;

        if (count == 0 || renewal->instances[count - 1].instance.value != instance.value)
            renewal->instances[count++] = (struct forward_clients_of){ instance, 0 };
        renewal->instances[count - 1].count++;
        renewal->clients[i] = renewal->heard[i].number;
    }
    out->has_instances = true;
    out->instances = renewal->instances;
    out->instance_count = count;
    out->told.ids = renewal->clients;
    out->told.count = renewal->count;
}

static void add_session(struct session *session, void *context)
{
    struct renewal *renewal = (struct renewal *)context;
    struct bytes client_id = bytes_from_text(session->client_id);

    if (session->kind == SESSION_PUSH && is_alive(renewal, session))
        add_number(renewal, session->instance, renewal_client(session->instance, client_id));
}

/* As deliveries of this node name it: most are found at once, and owners of version 0.5.0 compare
 * nothing else. */
static void add_receiver(struct session *session, void *context)
{
    struct renewal *renewal = (struct renewal *)context;
    struct bytes client_id = bytes_from_text(session->client_id);

    if (session->kind == SESSION_PUSH && is_alive(renewal, session))
        add_number(
            renewal, session->instance, renewal_receiver(renewal, session->instance, client_id));
}

void renewal_tell(struct renewal *renewal)
{
    const struct renewal_options *options = &renewal->options;
    struct forward_clients clients = { .has_receives = *cluster_view_format(options->view) >= 4 };

    renewal->count = 0;
    session_each(options->sessions, add_session, renewal);
    session_each(options->sessions, add_receiver, renewal); /* as many as fit */
    list_clients(renewal, &clients);
    clients.told.period_ms = options->config->invisible_push_ms;
    bool is_due = arrivals_tell(options->arrivals, options->env, &clients.told);
    if ((renewal->count > 0 || (is_due && clients.has_receives)) && options->self->is_registered)
        tell_all(renewal, &clients);
}

static void renewal_tick(struct env_timer *timer)
{
    struct renewal *renewal = CONTAINER_OF(timer, struct renewal, timer);
    const struct renewal_options *options = &renewal->options;

    renewal_tell(renewal);
    env_timer_after_ms(options->env, &renewal->timer,
        options->config->invisible_push_ms / CORE_RENEW_TICKS, renewal_tick);
}

struct renewal *renewal_create(const struct renewal_options *options)
{
    struct renewal *renewal = (struct renewal *)mem_alloc(options->env->mem, sizeof(*renewal));

    renewal->options = *options;
    env_timer_after_ms(options->env, &renewal->timer,
        options->config->invisible_push_ms / CORE_RENEW_TICKS, renewal_tick);
    return renewal;
}

void renewal_stop(struct renewal *renewal)
{
    env_timer_stop(renewal->options.env, &renewal->timer);
}

void renewal_destroy(struct renewal *renewal)
{
    mem_free(renewal->options.env->mem, renewal->heard);
    mem_free(renewal->options.env->mem, renewal->clients);
    mem_free(renewal->options.env->mem, renewal->instances);
    mem_free(renewal->options.env->mem, renewal);
}

void renewal_goodbye(struct renewal *renewal, struct instance_id instance, struct bytes client_id)
{
    uint64_t id = renewal_client(instance, client_id);
    const struct forward_clients_of own = { instance, 1 };
    const struct forward_clients clients = { .is_gone = true,
        .has_instances = true,
        .instance_count = 1,
        .instances = &own,
        .told = { .ids = &id, .count = 1 } };

    if (renewal->options.self->is_registered && !renewal->options.self->is_stopping)
        tell_all(renewal, &clients);
}
