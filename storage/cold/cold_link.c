/* The node's calls to the cluster's bucket. Their results, and regular reads of the owner marker,
 * tell whether the bucket works and whether it is still this cluster's. */
#include "storage/cold/cold_private.h"

#define FAILURE_CHECKS 8u  /* A failure that is not repeated counts for so many checks. */
#define RULES_CHECKS   40u /* The lifecycle rules are read once in so many checks. */

void cold_link_submit(struct cold *cold, struct s3_call *call, void (*done)(struct s3_call *call))
{
    call->timeout_ms = COLD_CALL_MS + (call->size_bytes + call->body.size_bytes) / COLD_RATE_MIN;
    call->done = done;
    s3_client_submit(cold->link.s3, call);
}

bool cold_link_note(struct cold *cold, const struct s3_call *call)
{
    struct cold_link *link = &cold->link;

    if (cold->is_closing)
        return false;
    /* The other methods may not be used again soon, so their equal failures end with this one. */
    enum bucket_fault before = link->failures[call->method].fault;
    for (size_t i = 0; call->status != STATUS_UNAVAILABLE && i < ARRAY_COUNT(link->failures); i++) {
        if (link->failures[i].fault == before)
            link->failures[i].fault = BUCKET_FAULT_NONE;
    }
    if (call->status == STATUS_UNAVAILABLE) {
        link->failures[call->method] = call->outcome;
        link->failed_ms[call->method] = env_now_ms(cold->env);
        link->marker_ms = u64_min(link->marker_ms, env_now_ms(cold->env) + COLD_RETRY_MS);
    }
    if (call->rules.expiry_days != 0 && !call->is_lifecycle) {
        link->announced_days = call->rules.expiry_days;
        link->announced_until_ms =
            env_now_ms(cold->env) + RULES_CHECKS * cold->config->bucket_check_ms;
    }
    return true;
}

struct s3_rules cold_link_rules(const struct cold *cold)
{
    struct s3_rules rules = cold->link.rules;

    if (rules.expiry_days == 0 && env_now_ms(cold->env) < cold->link.announced_until_ms)
        rules.expiry_days = cold->link.announced_days;
    return cold->settings.generation != 0 ? rules : (struct s3_rules){ 0 };
}

const struct bucket_outcome *cold_link_outcome(const struct cold *cold)
{
    static const struct bucket_outcome fine = { .fault = BUCKET_FAULT_NONE };
    static const struct bucket_outcome not_set = { BUCKET_FAULT_NOT_SET,
        "some segments are in a bucket that the metadata has forgotten. Run `tidectl bucket set`"
        " again with the same URL" };

    if (cold->settings.generation == 0)
        return cold->has_uploads ? &not_set : &fine;
    for (size_t i = 0; i < ARRAY_COUNT(cold->link.failures); i++) {
        if (cold->link.failures[i].fault != BUCKET_FAULT_NONE)
            return &cold->link.failures[i];
    }
    return &cold->link.owner;
}

/* ---- tasks ----------------------------------------------------------------------------------- */

static void on_task_call(struct s3_call *call)
{
    struct cold_task *task = CONTAINER_OF(call, struct cold_task, call);

    if (!cold_link_note(task->cold, call))
        return;
    if (!task->is_wanted(task)) {
        task->abort(task);
    } else if (call->status == STATUS_UNAVAILABLE) {
        if (task->on_failure != NULL && task->on_failure(task))
            return;
        task->failure_count++;
        task->retry_ms = env_now_ms(task->cold->env) + COLD_RETRY_MS;
        DL_APPEND(task->cold->link.paused, task);
    } else {
        task->done(task);
    }
}

void cold_link_run(struct cold_task *task, void (*done)(struct cold_task *task))
{
    task->done = done;
    task->failure_count = 0;
    cold_link_submit(task->cold, &task->call, on_task_call);
}

static void resume_tasks(struct cold *cold)
{
    struct cold_task *task;

    while ((task = cold->link.paused) != NULL && task->retry_ms <= env_now_ms(cold->env)) {
        DL_DELETE(cold->link.paused, task);
        if (task->is_wanted(task))
            cold_link_submit(cold, &task->call, on_task_call);
        else
            task->abort(task);
    }
}

/* ---- the owner marker ------------------------------------------------------------------------ */

static void on_marker(struct s3_call *call)
{
    struct cold *cold = CONTAINER_OF(call, struct cold, link.marker);
    struct cold_link *link = &cold->link;
    uint64_t generation = link->marker_generation;

    link->marker_generation = 0;
    if (!cold_link_note(cold, call) || generation != cold->settings.generation)
        return;
    if (call->status != STATUS_UNAVAILABLE)
        cold_layout_judge_marker(cold->cluster, generation,
            call->status == STATUS_OK ? &call->data : NULL, &link->owner);
    else if (call->outcome.fault == BUCKET_FAULT_NO_BUCKET)
        link->owner = call->outcome;
    else
        return; /* An outage proves nothing about the objects. */
    link->owned_generation = link->owner.fault == BUCKET_FAULT_NONE ? generation : 0;
    if (link->owned_generation == 0)
        link->marker_ms = u64_min(link->marker_ms, env_now_ms(cold->env) + COLD_RETRY_MS);
}

/* A failure says nothing about the bucket's health, because the key may lack this permission. */
static void on_rules(struct s3_call *call)
{
    struct cold_link *link = CONTAINER_OF(call, struct cold_link, lifecycle);

    link->is_reading_rules = false;
    if (call->status == STATUS_OK)
        link->rules = call->rules;
}

static void read_rules(struct cold *cold)
{
    struct cold_link *link = &cold->link;

    if (!cold_owns_bucket(cold) || link->is_reading_rules || env_now_ms(cold->env) < link->rules_ms)
        return;
    link->is_reading_rules = true;
    link->rules_ms = env_now_ms(cold->env) + RULES_CHECKS * cold->config->bucket_check_ms;
    link->lifecycle = (struct s3_call){ .method = S3_GET, .is_lifecycle = true };
    cold_link_submit(cold, &link->lifecycle, on_rules);
}

static void log_changes(struct cold *cold)
{
    const struct bucket_outcome *outcome = cold_link_outcome(cold);
    struct cold_link *link = &cold->link;

    if (outcome->fault == link->logged)
        return;
    link->logged = outcome->fault;
    if (outcome->fault == BUCKET_FAULT_NONE) {
        LOG_EVENT(cold->env, LOG_INFO, "bucket.working", "after_ms=%llu",
            (unsigned long long)(env_now_ms(cold->env) - link->failing_ms));
        link->failing_ms = 0;
        return;
    }
    if (link->failing_ms == 0)
        link->failing_ms = env_now_ms(cold->env);
    LOG_EVENT(cold->env, LOG_WARN, "bucket.failing", "fault=%s reason=\"%s\"",
        bucket_fault_name(outcome->fault), outcome->reason);
}

void cold_link_tick(struct cold *cold)
{
    uint64_t now_ms = env_now_ms(cold->env), check_ms = cold->config->bucket_check_ms;
    struct cold_link *link = &cold->link;

    for (size_t i = 0; i < ARRAY_COUNT(link->failures); i++) {
        if (now_ms > link->failed_ms[i] + COLD_CALL_MS + FAILURE_CHECKS * check_ms)
            link->failures[i].fault = BUCKET_FAULT_NONE;
    }
    log_changes(cold);
    resume_tasks(cold);
    read_rules(cold);
    if (cold->settings.generation == 0 || link->marker_generation != 0 || now_ms < link->marker_ms)
        return;
    link->marker_generation = cold->settings.generation;
    link->marker_ms = now_ms + check_ms;
    link->marker = (struct s3_call){
        .method = S3_GET, .key = COLD_MARKER_KEY, .size_bytes = COLD_MARKER_BYTES
    };
    cold_link_submit(cold, &link->marker, on_marker);
}
