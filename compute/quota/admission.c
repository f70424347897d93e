/* See admission.h. This file keeps the tenants and quotas that are in use at this node. */
#include "compute/quota/admission_private.h"

#define WEIGHT_MS         200u
#define QUOTAS_SINCE      7u /* the format from which a leader takes reports */

/* ---- tenants and their seconds --------------------------------------------------------------- */

static void tenant_set_capacity(struct admission_tenant *tenant, const struct capacity *capacity)
{
    tenant->capacity = *capacity;
    tenant->send_tps = capacity_send_tps(capacity);
    tenant->receive_tps = capacity_receive_tps(capacity);
    if (tenant->send != NULL)
        tenant->send->throttle.limit = tenant->send_tps;
    if (tenant->receive != NULL)
        tenant->receive->throttle.limit = tenant->receive_tps;
}

struct admission_tenant *admission_tenant_find(struct admission *admission, struct instance_id id)
{
    struct admission_tenant *tenant = admission->last;

    if (BUG(admission->env, quota_crossed))
        id.value = 1;
    if (tenant != NULL && tenant->id.value == id.value)
        return tenant;
    HASH_FIND(hh, admission->tenants, &id, sizeof(id), tenant);
    if (tenant == NULL) {
        const struct view_instance *instance = cluster_view_instance(admission->options.view, id);

        if (instance == NULL)
            return NULL;
        tenant = (struct admission_tenant *)mem_alloc(admission->env->mem, sizeof(*tenant));
        tenant->id = id;
        tenant_set_capacity(tenant, &instance->capacity);
        HASH_ADD(hh, admission->tenants, id, sizeof(id), tenant);
        admission_report_at(admission, admission_second_end_ms(admission));
    }
    admission->last = tenant;
    return tenant;
}

void admission_seconds_forget(struct admission *admission, uint32_t count)
{
    if (count == 0)
        return;
    admission->second_count -= count;
    admission->second_serial += count;
    memmove(admission->seconds, &admission->seconds[count],
        admission->second_count * sizeof(*admission->seconds));
}

void admission_second_close(struct admission *admission, struct admission_tenant *tenant)
{
    if (tenant->second.second != 0 &&
        *cluster_view_format(admission->options.view) >= QUOTAS_SINCE) {
        if (admission->second_count == QUOTA_SECONDS_MAX) /* no leader for long: the oldest go */
            admission_seconds_forget(admission, QUOTA_SECONDS_MAX / 4);
        if (admission->second_count == admission->second_capacity) {
            admission->second_capacity = u32_max(admission->second_capacity * 2, 8);
            admission->seconds = (struct quota_second *)mem_realloc(admission->env->mem,
                admission->seconds, admission->second_capacity * sizeof(*admission->seconds));
        }
        admission->seconds[admission->second_count++] = tenant->second;
    }
    tenant->second = (struct quota_second){ .instance = tenant->id };
}

struct quota_second *admission_tenant_second(
    struct admission *admission, struct admission_tenant *tenant)
{
    if (admission->turn_ns != env_turn_ns(admission->env)) {
        admission->turn_ns = env_turn_ns(admission->env);
        admission->turn_second = cluster_view_leader_ms(admission->options.view) / 1000;
    }
    if (tenant->second.second != admission->turn_second) {
        admission_second_close(admission, tenant);
        tenant->second.second = admission->turn_second;
    }
    return &tenant->second;
}

void admission_tenant_drop(struct admission *admission, struct admission_tenant *tenant)
{
    if (admission->last == tenant)
        admission->last = NULL;
    HASH_DELETE(hh, admission->tenants, tenant);
    mem_free(admission->env->mem, tenant);
}

uint32_t admission_tenant_weight(struct admission *admission, struct admission_tenant *tenant)
{
    const struct admission_options *options = &admission->options;
    uint64_t now_ms = admission_now_ms(admission);
    uint32_t here = 0;

    if (tenant->weighed_ms != 0 && now_ms < tenant->weighed_ms + WEIGHT_MS)
        return tenant->weight;
    const struct view_instance *instance = cluster_view_instance(options->view, tenant->id);
    for (uint32_t i = 0; instance != NULL && i < instance->shard_count; i++) {
        const struct view_shard *row = cluster_view_shard_by_number(options->view, tenant->id, i);

        here += row != NULL && ownership_serving(options->ownership, row->row.id) != NULL;
    }
    tenant->weight = here == 0 ? 0 : here * 1000 / instance->shard_count;
    tenant->weighed_ms = now_ms;
    return tenant->weight;
}

/* ---- quotas ---------------------------------------------------------------------------------- */

bool admission_has_loans(const struct admission *admission)
{
    return *cluster_view_format(admission->options.view) >= FORMAT_MESSAGING &&
           !BUG(admission->env, large_needs_idle_second);
}

/* Made if it is not in use yet. NULL: too many are. */
static struct admission_quota *quota_find(struct admission *admission,
    struct admission_tenant *tenant, struct quota_key key, uint32_t limit)
{
    struct admission_quota *quota;

    HASH_FIND(hh, admission->quotas, &key, sizeof(key), quota);
    if (quota == NULL) {
        const struct fair_use use = { .limit = QUOTA_CLAIMS_MAX,
            .total = HASH_COUNT(admission->quotas),
            .own = tenant->quota_count };

        if (!fair_share_admits(use, 1))
            return NULL;
        quota = (struct admission_quota *)mem_alloc(admission->env->mem, sizeof(*quota));
        throttle_init(&quota->throttle, key, admission_now_ms(admission));
        quota->throttle.has_loans = admission_has_loans(admission);
        quota->tenant = tenant;
        tenant->quota_count++;
        HASH_ADD(hh, admission->quotas, throttle.key, sizeof(key), quota);
        admission_report_soon(admission);
    }
    quota->throttle.limit = limit;
    return quota;
}

void admission_quota_drop(struct admission *admission, struct admission_quota *quota)
{
    struct admission_tenant *tenant = quota->tenant;

    ASSERT(quota->waiting == NULL);
    ASSERT(quota->borrowers == NULL);
    if (tenant->send == quota)
        tenant->send = NULL;
    if (tenant->receive == quota)
        tenant->receive = NULL;
    tenant->quota_count--;
    HASH_DELETE(hh, admission->quotas, quota);
    mem_free(admission->env->mem, quota);
}

struct instance_id admission_instance_of(struct admission *admission, struct shard_id id)
{
    const struct view_shard *row = cluster_view_shard(admission->options.view, id);

    return row == NULL ? (struct instance_id){ 0 } : row->row.instance;
}

bool admission_find_quotas(struct admission *admission, struct admission_tenant *tenant,
    struct quota_key cap_key, uint32_t cap, struct admission_quota *out[2])
{
    bool is_send = cap_key.kind == QUOTA_TOPIC_SEND;
    uint32_t limit = is_send ? tenant->send_tps : tenant->receive_tps;
    struct admission_quota **own = is_send ? &tenant->send : &tenant->receive;

    if (limit != 0 && *own == NULL)
        *own = quota_find(admission, tenant,
            (struct quota_key){
                is_send ? QUOTA_INSTANCE_SEND : QUOTA_INSTANCE_RECEIVE, tenant->id.value },
            limit);
    out[0] = cap == 0 ? NULL : quota_find(admission, tenant, cap_key, cap);
    out[1] = limit == 0 ? NULL : *own;
    return (cap == 0 || out[0] != NULL) && (limit == 0 || out[1] != NULL);
}

void admission_charge(struct admission *admission, struct admission_quota *quotas[2],
    const enum throttle_verdict verdicts[2], const struct throttle_request *request)
{
    for (unsigned i = 0; i < 2; i++) {
        if (quotas[i] == NULL)
            continue;
        throttle_charge(&quotas[i]->throttle, request, verdicts[i], admission_now_ms(admission));
        observe(admission, ADMISSION_ADMITTED, quotas[i], request->units);
        if (verdicts[i] != THROTTLE_BORROW)
            continue;
        observe(admission, ADMISSION_BORROWED, quotas[i], request->units);
        if (BUG(admission->env, loan_not_repaid))
            throttle_forgive(&quotas[i]->throttle);
        admission_report_soon(admission);
    }
}

/* ---- life ------------------------------------------------------------------------------------ */

struct admission *admission_create(const struct admission_options *options)
{
    struct admission *admission =
        (struct admission *)mem_alloc(options->env->mem, sizeof(*admission));

    admission->options = *options;
    admission->env = options->env;
    return admission;
}

void admission_on_instance(struct admission *admission, const struct view_instance *instance)
{
    struct admission_tenant *tenant;

    HASH_FIND(hh, admission->tenants, &instance->id, sizeof(instance->id), tenant);
    if (tenant == NULL)
        return;
    tenant_set_capacity(tenant, &instance->capacity);
    if (tenant->quota_count > 0)
        admission_report_soon(admission);
}

void admission_observe(struct admission *admission, admission_observer observer, void *context)
{
    admission->observer = observer;
    admission->observer_context = context;
}

void admission_stop(struct admission *admission)
{
    admission->is_stopped = true;
    admission_release(admission);
}

void admission_destroy(struct admission *admission)
{
    ASSERT(admission->waiting_count == 0);
    ASSERT(!admission->is_ending);
    ASSERT(admission->payload == NULL);
    while (admission->quotas != NULL)
        admission_quota_drop(admission, admission->quotas);
    while (admission->tenants != NULL)
        admission_tenant_drop(admission, admission->tenants);
    mem_free(admission->env->mem, admission->seconds);
    mem_free(admission->env->mem, admission);
}
