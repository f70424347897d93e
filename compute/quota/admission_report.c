/* Reports to the metadata leader: a claim for each quota every 50 ms, and each second of usage when
 * that second is over. The answer grants this node its shares.
 *
 * One report is in flight at a time. A node without traffic sends none. A node that stops goes on
 * reporting until its windows are empty, so that a new leader learns of them too. */
#include "compute/quota/admission_private.h"
#include "compute/shard/shard_meter.h"

#define REPORT_MS         50u
#define REPORT_PRESSED_MS 10u /* while shares move */
#define REPORT_URGENT_MS  4u
#define REPORT_LIMIT_MS   200u
#define ARENA_BYTES       (4u << 20)

static void on_timer(struct env_timer *timer);

void admission_report_at(struct admission *admission, uint64_t at_ms)
{
    if (admission->is_last || (admission->due_ms != 0 && admission->due_ms <= at_ms))
        return;
    admission->due_ms = u64_max(at_ms, 1);
    env_timer_start(admission->env, &admission->timer, at_ms * 1000000u, on_timer);
}

uint64_t admission_second_end_ms(const struct admission *admission)
{
    return admission_now_ms(admission) + 1001 -
           cluster_view_leader_ms(admission->options.view) % 1000;
}

void admission_report_soon(struct admission *admission)
{
    admission->is_urgent = true;
    if (admission->payload == NULL)
        admission_report_at(admission, admission->reported_ms + REPORT_URGENT_MS);
}

static void take_answer(struct admission *admission, const struct quota_answer *answer)
{
    admission->is_pressed = answer->is_pressed;
    for (uint32_t i = 0; i < answer->grant_count; i++) {
        const struct quota_grant *grant = &answer->grants[i];
        struct admission_quota *quota;

        HASH_FIND(hh, admission->quotas, &grant->key, sizeof(grant->key), quota);
        if (quota != NULL)
            throttle_grant(
                &quota->throttle, grant, admission->reported_ms, admission_now_ms(admission));
    }
    if (admission->reported_end > admission->second_serial)
        admission_seconds_forget(
            admission, (uint32_t)(admission->reported_end - admission->second_serial));
    admission->has_claims = admission->quotas != NULL || answer->grant_count > 0;
    admission_release(admission);
}

static bool has_news(const struct admission *admission)
{
    return admission->quotas != NULL || admission->has_claims || admission->second_count > 0;
}

static void plan(struct admission *admission)
{
    uint64_t after_ms = admission->is_urgent    ? REPORT_URGENT_MS
                        : admission->is_pressed ? REPORT_PRESSED_MS
                                                : REPORT_MS;

    if (admission->tenants != NULL)
        admission_report_at(admission, admission_second_end_ms(admission));
    if (admission->payload != NULL) /* its end plans again; until then quotas look at the time */
        admission_report_at(admission, admission_now_ms(admission) + REPORT_MS);
    else if (has_news(admission) || admission->closed != NULL)
        admission_report_at(admission, admission->reported_ms + after_ms);
}

static void on_closed(struct env_timer *timer)
{
    struct admission *admission = CONTAINER_OF(timer, struct admission, timer);

    admission->closed(admission->closed_context);
}

static void on_answer(struct meta_client_call *call)
{
    struct admission *admission = (struct admission *)call->context;
    struct quota_answer answer;
    struct arena arena;

    mem_free(admission->env->mem, admission->payload);
    admission->payload = NULL;
    if (admission->is_last) { /* the client is not closed from within its own call */
        env_timer_after_ms(admission->env, &admission->timer, 0, on_closed);
        return;
    }
    arena_init(&arena, admission->env->mem, ARENA_BYTES);
    if (call->status == STATUS_OK &&
        quota_answer_decode(call->result, &arena, &answer) == STATUS_OK)
        take_answer(admission, &answer);
    else
        admission->is_urgent = admission->is_pressed = false;
    arena_deinit(&arena);
    plan(admission);
}

static void load_visit(struct shard *shard, void *context)
{
    struct quota_report *report = (struct quota_report *)context;
    struct quota_load load =
        shard_meter_load(shard, report->seconds[report->second_count - 1].second);

    if (load.tps > 0 && report->load_count < QUOTA_LOADS_MAX)
        report->loads[report->load_count++] = load;
}

/* The leader packs shards to nodes by them. */
static void add_loads(const struct admission_options *options, struct quota_report *report)
{
    if (report->second_count == 0)
        return;
    report->loads = (struct quota_load *)mem_alloc(
        options->env->mem, (ownership_count(options->ownership) + 1) * sizeof(*report->loads));
    ownership_each_serving(options->ownership, load_visit, report);
}

static void report(struct admission *admission)
{
    const struct admission_options *options = &admission->options;
    struct mem *mem = admission->env->mem;
    struct quota_report report = { .node = { options->self->uuid, options->self->incarnation },
        .serial = ++admission->serial,
        .claims = (struct quota_claim *)mem_alloc(
            mem, (HASH_COUNT(admission->quotas) + 1) * sizeof(struct quota_claim)),
        .second_serial = admission->second_serial,
        .second_count = admission->second_count,
        .seconds = admission->seconds,
        .has_loans = admission_has_loans(admission) };

    admission->reported_ms = admission_now_ms(admission);
    admission->reported_end = report.second_serial + report.second_count;
    admission->is_urgent = false;
    for (struct admission_quota *quota = admission->quotas; quota != NULL;
        quota = (struct admission_quota *)quota->hh.next)
        report.claims[report.claim_count++] =
            throttle_claim(&quota->throttle, admission->reported_ms);
    add_loads(options, &report);
    size_t size_bytes = quota_report_bytes(&report);
    admission->payload = (uint8_t *)mem_alloc(mem, size_bytes);
    struct writer out = writer_make(admission->payload, size_bytes);
    quota_report_encode(&out, &report);
    ASSERT(!out.failed);
    mem_free(mem, report.claims);
    mem_free(mem, report.loads);
    admission->call = (struct meta_client_call){ .method = META_SHARES,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(admission->env) + REPORT_LIMIT_MS * UINT64_C(1000000),
        .done = on_answer,
        .context = admission };
    meta_client_call(options->meta, &admission->call);
}

/* Nothing is forgotten while a report is out: its answer would be taken for a newer claim's. */
static void look_at_tables(struct admission *admission)
{
    uint64_t now_ms = admission_now_ms(admission);
    uint64_t second = cluster_view_leader_ms(admission->options.view) / 1000;
    struct admission_quota *quota, *next_quota;
    struct admission_tenant *tenant, *next_tenant;

    HASH_ITER(hh, admission->quotas, quota, next_quota)
    {
        quota->throttle.weight = admission_tenant_weight(admission, quota->tenant);
        quota->throttle.has_loans = admission_has_loans(admission);
        throttle_tick(&quota->throttle, now_ms);
        bool is_done = admission->closed != NULL ? throttle_is_empty(&quota->throttle, now_ms) ||
                                                       BUG(admission->env, left_too_soon)
                                                 : throttle_is_idle(&quota->throttle, now_ms);
        if (admission->payload == NULL && is_done)
            admission_quota_drop(admission, quota);
    }
    HASH_ITER(hh, admission->tenants, tenant, next_tenant)
    {
        if (tenant->second.second != second || admission->closed != NULL)
            admission_second_close(admission, tenant);
        if (tenant->second.second == 0 && tenant->quota_count == 0)
            admission_tenant_drop(admission, tenant);
    }
}

static void on_timer(struct env_timer *timer)
{
    struct admission *admission = CONTAINER_OF(timer, struct admission, timer);

    admission->due_ms = 0;
    look_at_tables(admission);
    admission->is_last =
        admission->closed != NULL && admission->payload == NULL && admission->quotas == NULL;
    if (admission->payload == NULL && has_news(admission))
        report(admission);
    if (admission->is_last && admission->payload == NULL)
        on_closed(timer);
    else
        plan(admission);
}

void admission_close(struct admission *admission, void (*closed)(void *context), void *context)
{
    ASSERT(admission->is_stopped);
    admission->closed = closed;
    admission->closed_context = context;
    env_timer_stop(admission->env, &admission->timer);
    on_timer(&admission->timer);
}
