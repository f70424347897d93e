/* See tenant.h. */
#define uthash_malloc(size)    mem_alloc(broker->env->mem, size)
#define uthash_free(ptr, size) mem_free(broker->env->mem, ptr)

#include "compute/broker/tenant.h"

#include "base/text.h"

#define NS_PER_MS       UINT64_C(1000000)
#define SEARCH_PAUSE_NS (100 * NS_PER_MS)
#define SEARCHES_MAX    4u  /* of other tenants' connections, for one new connection */
#define UNCLAIMED_PARTS 16u /* one such part of connection-limit belongs to no instance */

static struct tenant *find_or_create(struct broker *broker, struct instance_id instance)
{
    struct tenant *tenant;

    HASH_FIND(hh, broker->tenants, &instance, sizeof(instance), tenant);
    if (tenant != NULL)
        return tenant;
    tenant = (struct tenant *)mem_alloc(broker->env->mem, sizeof(*tenant));
    tenant->instance = instance;
    HASH_ADD(hh, broker->tenants, instance, sizeof(tenant->instance), tenant);
    return tenant;
}

static void free_if_unused(struct broker *broker, struct tenant *tenant)
{
    const struct broker_use *used = &tenant->used;

    if (used->connection_count > 0 || used->request_count > 0 || used->finishing_count > 0)
        return;
    ASSERT(used->request_bytes == 0);
    ASSERT(tenant->creator_count == 0);
    ASSERT(broker->tenants != NULL);
    HASH_DELETE(hh, broker->tenants, tenant);
    mem_free(broker->env->mem, tenant);
}

/* An instance that is alone meets only the limits of the gateways. */
static bool admits(
    const struct broker *broker, struct fair_use use, uint64_t amount, enum tenant_urgency urgency)
{
    return fair_share_admits(use, amount) || cluster_view_instance_count(broker->view) <= 1 ||
           (urgency != TENANT_USUAL && fair_share_admits_urgent(use));
}

/* The log gets a line only when the count doubles, so a flood of requests cannot fill it. */
void tenant_explain(struct request *request, enum ceiling ceiling, const char *setting,
    struct fair_use use, char why[TENANT_TEXT_BYTES])
{
    const struct view_instance *instance = request_instance(request);
    bool is_alone = cluster_view_instance_count(request->broker->view) <= 1;
    const char *part = is_alone ? "all" : use.own >= use.limit / 2 ? "half" : "its share";
    uint64_t count = ++request->broker->tenant_refused_count;

    request->ceiling = (uint8_t)ceiling;
    if ((count & (count - 1)) == 0)
        LOG_EVENT(request->broker->env, LOG_WARN, "instance.refused",
            "instance=%llu limit=\"%s\" count=%llu",
            (unsigned long long)request->grant.instance.value, setting, (unsigned long long)count);
    (void)text_format(why, TENANT_TEXT_BYTES,
        "instance \"%.64s\" has %s of this node's %s of %llu%s",
        instance == NULL ? "?" : instance->name, part, setting, (unsigned long long)use.limit,
        is_alone ? "" : "; the rest is kept for other instances");
}

/* ---- connections ----------------------------------------------------------------------------- */

/* A search looks at all connections, so one that has failed is not repeated at once. */
static bool close_connection(struct broker *broker, struct tenant *tenant, bool is_forced)
{
    uint64_t now_ns = env_turn_ns(broker->env);

    if (now_ns < tenant->searched_ns[is_forced] + SEARCH_PAUSE_NS)
        return false;
    if (broker->close_connection(broker->port, tenant, is_forced))
        return true;
    tenant->searched_ns[is_forced] = now_ns;
    return false;
}

/* Connections last for days, so refusing new ones would never even out the shares. */
static bool take_connection(struct broker *broker, const struct tenant *taker)
{
    uint64_t now_ns = env_turn_ns(broker->env);

    for (unsigned i = 0; i < SEARCHES_MAX; i++) {
        struct tenant *largest = NULL;

        for (struct tenant *tenant = broker->tenants; tenant != NULL;
            tenant = (struct tenant *)tenant->hh.next) {
            if (now_ns >= tenant->searched_ns[true] + SEARCH_PAUSE_NS &&
                (largest == NULL || tenant->used.connection_count > largest->used.connection_count))
                largest = tenant;
        }
        /* Only a much smaller tenant takes, or greedy ones would keep closing each other's. */
        if (largest == NULL || !fair_share_may_take(2 * taker->used.connection_count,
                                   largest->used.connection_count, 1))
            return false;
        const struct instance_id instance = largest->instance;
        if (close_connection(broker, largest, true)) {
            ceilings_hit(broker->ceilings, instance, CEILING_CONNECTIONS,
                "the node closed a connection for an instance with fewer connections");
            return true;
        }
    }
    return false;
}

static struct fair_use connections_of(const struct broker *broker, const struct tenant *tenant)
{
    return (struct fair_use){ .limit = broker->config->connection_limit,
        .total = broker->used.connection_count,
        .own = tenant->used.connection_count };
}

/* Some connections stay free, because a client must connect before it can name its instance. The
 * reserve for small instances ends before those, or greedy ones would use all of it. A connection
 * with an incomplete send cannot be taken from them. */
static bool admit_connection(
    struct broker *broker, struct tenant *tenant, enum tenant_urgency urgency)
{
    struct fair_use use = connections_of(broker, tenant);
    uint64_t claimable = use.limit - use.limit / UNCLAIMED_PARTS;

    if (urgency == TENANT_USUAL && use.total >= use.limit / 4 * 3)
        use.limit = claimable;
    if (cluster_view_instance_count(broker->view) <= 1 ||
        (admits(broker, use, 1, urgency) && use.total < claimable))
        return true;
    return (use.own > 0 && close_connection(broker, tenant, false)) ||
           take_connection(broker, tenant);
}

void tenant_end_connection(struct broker *broker, struct tenant **owner)
{
    struct tenant *tenant = *owner;

    if (tenant == NULL)
        return;
    ASSERT(tenant->used.connection_count > 0);
    tenant->used.connection_count--;
    broker->used.connection_count--;
    *owner = NULL;
    free_if_unused(broker, tenant);
}

struct instance_id tenant_with_most_connections(const struct broker *broker)
{
    const struct tenant *largest = broker->tenants;

    for (const struct tenant *tenant = largest; tenant != NULL;
        tenant = (const struct tenant *)tenant->hh.next) {
        if (tenant->used.connection_count > largest->used.connection_count)
            largest = tenant;
    }
    return largest == NULL ? (struct instance_id){ 0 } : largest->instance;
}

/* ---- requests -------------------------------------------------------------------------------- */

static uint64_t *count_in(struct broker_use *used, bool is_finishing)
{
    return is_finishing ? &used->finishing_count : &used->request_count;
}

void tenant_add_bytes(struct request *request, size_t size_bytes)
{
    if (request->tenant == NULL)
        return;
    request->tenant_bytes += size_bytes;
    request->tenant->used.request_bytes += size_bytes;
    request->broker->used.request_bytes += size_bytes;
}

static enum tenant_verdict admit_request(struct request *request, struct tenant *tenant,
    size_t request_bytes, enum tenant_urgency urgency, char why[TENANT_TEXT_BYTES])
{
    struct broker *broker = request->broker;
    bool is_finishing = urgency == TENANT_FINISHING;
    uint64_t *own = count_in(&tenant->used, is_finishing);
    uint64_t *total = count_in(&broker->used, is_finishing);
    const struct fair_use requests = {
        .limit = broker->request_limit, .total = *total, .own = *own
    };
    const struct fair_use bytes = { .limit = broker->config->request_bytes,
        .total = broker->used.request_bytes,
        .own = tenant->used.request_bytes };

    if (!admits(broker, requests, 1, urgency)) {
        tenant_explain(request, CEILING_REQUESTS, "limit on requests at once", requests, why);
        return TENANT_TOO_MANY_REQUESTS;
    }
    if (!admits(broker, bytes, request_bytes, urgency)) {
        tenant_explain(request, CEILING_REQUEST_BYTES, "request-bytes", bytes, why);
        return TENANT_TOO_MANY_REQUESTS;
    }
    request->tenant = tenant;
    request->is_finishing = is_finishing;
    ++*own;
    ++*total;
    tenant_add_bytes(request, request_bytes);
    return TENANT_ADMITTED;
}

enum tenant_verdict tenant_admit(struct request *request, struct tenant **owner,
    size_t request_bytes, enum tenant_urgency urgency, char why[TENANT_TEXT_BYTES])
{
    struct broker *broker = request->broker;
    enum tenant_verdict verdict = TENANT_TOO_MANY_CONNECTIONS;

    ASSERT(request->tenant == NULL);
    if (*owner != NULL && (*owner)->instance.value == request->grant.instance.value)
        return admit_request(request, *owner, request_bytes, urgency, why);
    if (tenant_is_deleted(broker, *owner))
        tenant_end_connection(broker, owner);
    struct tenant *tenant = find_or_create(broker, request->grant.instance);
    tenant->used.finishing_count++; /* closing its last connection must not free it */
    if (*owner == NULL && admit_connection(broker, tenant, urgency)) {
        *owner = tenant;
        tenant->used.connection_count++;
        broker->used.connection_count++;
    }
    tenant->used.finishing_count--;
    if (*owner != NULL)
        verdict = admit_request(request, tenant, request_bytes, urgency, why);
    else
        tenant_explain(
            request, CEILING_CONNECTIONS, "connection-limit", connections_of(broker, tenant), why);
    free_if_unused(broker, tenant);
    return verdict;
}

void tenant_end_request(struct request *request)
{
    struct tenant *tenant = request->tenant;
    struct broker *broker = request->broker;

    if (tenant == NULL)
        return;
    ASSERT(*count_in(&tenant->used, request->is_finishing) > 0);
    ASSERT(tenant->used.request_bytes >= request->tenant_bytes);
    --*count_in(&tenant->used, request->is_finishing);
    --*count_in(&broker->used, request->is_finishing);
    tenant->used.request_bytes -= request->tenant_bytes;
    broker->used.request_bytes -= request->tenant_bytes;
    request->tenant = NULL;
    free_if_unused(broker, tenant);
}

bool tenant_is_overloading(struct broker *broker, const struct tenant *tenant,
    struct overload_sender *sender, uint64_t born_ms)
{
    struct env *env = broker->env;
    const struct overload_send send = { .now_ms = env_turn_ns(env) / NS_PER_MS,
        .wall_ms = cluster_view_time_ms(broker->view),
        .born_ms = born_ms,
        .behind_ms = env->read_delay.behind_ns / NS_PER_MS,
        .waited_ms = env->read_delay.waited_ns / NS_PER_MS };

    if (!overload_refuses(sender, &send, broker->config->overload_wait_ms))
        return false;
    broker->metrics->send_count++;
    broker->metrics->send_failed_count++;
    if (!BUG(env, overload_unreported))
        ceilings_hit(broker->ceilings, tenant->instance, CEILING_OVERLOAD, NULL);
    return true;
}

bool tenant_is_deleted(const struct broker *broker, const struct tenant *tenant)
{
    return tenant != NULL && cluster_view_instance(broker->view, tenant->instance) == NULL;
}

/* ---- clients --------------------------------------------------------------------------------- */

static struct fair_use clients_of(const struct request *request)
{
    const struct broker *broker = request->broker;

    return (struct fair_use){ .limit = broker->config->client_limit,
        .total = session_count(broker->sessions),
        .own = session_count_of(broker->sessions, request->grant.instance) };
}

struct session *tenant_session(struct request *request)
{
    if (!sharing_admits(request->broker->view, clients_of(request), 1) &&
        request_find_session(request) == NULL &&
        !session_drop_idle(request->broker->sessions, request->grant.instance))
        return NULL;
    struct session *session = session_touch(
        request->broker->sessions, request->grant.instance, bytes_from_text(request->client_id));

    /* A new session has 0 here, so the stored number is one higher. */
    if (session != NULL && !request->is_abandoned &&
        session->connection != request->connection + 1) {
        session->connection = request->connection + 1;
        (void)text_copy(session->language, sizeof(session->language),
            bytes_from_text(sdk_language_name(&request->sdk)));
        (void)text_copy(
            session->version, sizeof(session->version), bytes_from_text(request->sdk.version));
        request->protocol->attach(request, session);
    }
    return session;
}

void tenant_refuse_session(struct request *request)
{
    char why[TENANT_TEXT_BYTES];

    tenant_explain(request, CEILING_CLIENTS, "client-limit", clients_of(request), why);
    request_refuse_with(request, CODE_TOO_MANY_REQUESTS, "too many clients%s: %s",
        cluster_view_instance_count(request->broker->view) > 1 ? "" : " on this node", why);
}
