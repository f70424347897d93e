/* See tenant.h. */
#define uthash_malloc(size)    mem_alloc(broker->env->mem, size)
#define uthash_free(ptr, size) mem_free(broker->env->mem, ptr)

#include "compute/broker/tenant.h"

#include "base/text.h"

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
    if (tenant->connection_count > 0 || tenant->request_count > 0)
        return;
    ASSERT(tenant->request_bytes == 0);
    ASSERT(broker->tenants != NULL);
    HASH_DELETE(hh, broker->tenants, tenant);
    mem_free(broker->env->mem, tenant);
}

static bool is_at_limit(
    const struct broker *broker, uint64_t used, uint64_t limit, bool is_preferred)
{
    return used >= u64_max(limit / 2, 1) && cluster_view_instance_count(broker->view) > 1 &&
           (!is_preferred || used >= limit - limit / 4);
}

/* Writes the reason into `why`. The log gets a line only when the count doubles, so a flood of
 * requests cannot fill it. */
static void explain(
    struct request *request, const char *setting, uint64_t limit, char why[TENANT_TEXT_BYTES])
{
    const struct view_instance *instance = request_instance(request);
    uint64_t count = ++request->broker->tenant_refused_count;

    if ((count & (count - 1)) == 0)
        LOG_EVENT(request->broker->env, LOG_WARN, "instance.refused",
            "instance=%llu limit=\"%s\" count=%llu",
            (unsigned long long)request->grant.instance.value, setting, (unsigned long long)count);
    (void)text_format(why, TENANT_TEXT_BYTES,
        "instance \"%.64s\" has half of this node's %s of %llu; the rest is kept for other "
        "instances",
        instance == NULL ? "?" : instance->name, setting, (unsigned long long)limit);
}

/* ---- connections and requests ---------------------------------------------------------------- */

static enum tenant_verdict admit_request(struct request *request, struct tenant *tenant,
    size_t request_bytes, bool is_preferred, char why[TENANT_TEXT_BYTES])
{
    const struct broker *broker = request->broker;

    if (is_at_limit(broker, tenant->request_count, broker->request_limit, is_preferred)) {
        explain(request, "limit on requests at once", broker->request_limit, why);
        return TENANT_TOO_MANY_REQUESTS;
    }
    /* This request's own size is left out, because one request may be larger than half. */
    if (is_at_limit(broker, tenant->request_bytes, broker->config->request_bytes, is_preferred)) {
        explain(request, "request-bytes", broker->config->request_bytes, why);
        return TENANT_TOO_MANY_REQUESTS;
    }
    request->tenant = tenant;
    request->tenant_bytes = request_bytes;
    tenant->request_count++;
    tenant->request_bytes += request_bytes;
    return TENANT_ADMITTED;
}

enum tenant_verdict tenant_admit(struct request *request, struct tenant **owner,
    size_t request_bytes, bool is_preferred, char why[TENANT_TEXT_BYTES])
{
    struct broker *broker = request->broker;
    uint64_t limit = broker->config->connection_limit;
    enum tenant_verdict verdict = TENANT_TOO_MANY_CONNECTIONS;

    ASSERT(request->tenant == NULL);
    if (*owner != NULL && (*owner)->instance.value == request->grant.instance.value)
        return admit_request(request, *owner, request_bytes, is_preferred, why);
    if (tenant_is_deleted(broker, *owner))
        tenant_end_connection(broker, owner);
    struct tenant *tenant = find_or_create(broker, request->grant.instance);
    if (*owner == NULL && (!is_at_limit(broker, tenant->connection_count, limit, is_preferred) ||
                              request->protocol->drop_idle(request, tenant))) {
        *owner = tenant;
        tenant->connection_count++;
    }
    if (*owner != NULL)
        verdict = admit_request(request, tenant, request_bytes, is_preferred, why);
    else
        explain(request, "connection-limit", limit, why);
    free_if_unused(broker, tenant);
    return verdict;
}

void tenant_end_request(struct request *request)
{
    struct tenant *tenant = request->tenant;

    if (tenant == NULL)
        return;
    ASSERT(tenant->request_count > 0);
    ASSERT(tenant->request_bytes >= request->tenant_bytes);
    tenant->request_count--;
    tenant->request_bytes -= request->tenant_bytes;
    request->tenant = NULL;
    free_if_unused(request->broker, tenant);
}

void tenant_end_connection(struct broker *broker, struct tenant **owner)
{
    struct tenant *tenant = *owner;

    if (tenant == NULL)
        return;
    ASSERT(tenant->connection_count > 0);
    tenant->connection_count--;
    *owner = NULL;
    free_if_unused(broker, tenant);
}

bool tenant_is_deleted(const struct broker *broker, const struct tenant *tenant)
{
    return tenant != NULL && cluster_view_instance(broker->view, tenant->instance) == NULL;
}

/* ---- clients --------------------------------------------------------------------------------- */

static bool has_too_many_clients(const struct request *request)
{
    const struct broker *broker = request->broker;

    return is_at_limit(broker, session_count_of(broker->sessions, request->grant.instance),
        broker->config->client_limit, false);
}

struct session *tenant_session(struct request *request)
{
    if (has_too_many_clients(request) && request_find_session(request) == NULL)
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

    if (!has_too_many_clients(request)) {
        request_refuse_with(request, CODE_TOO_MANY_REQUESTS, "too many clients on this node");
        return;
    }
    explain(request, "client-limit", request->broker->config->client_limit, why);
    request_refuse_with(request, CODE_TOO_MANY_REQUESTS, "too many clients: %s", why);
}
