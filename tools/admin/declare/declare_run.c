/* See declare_run.h. */
#include "tools/admin/declare/declare_run.h"

#include "base/assert.h"
#include "base/text.h"
#include "tools/admin/admin_limit.h"
#include "tools/admin/admin_progress.h"
#include "tools/admin/admin_usable.h"
#include "tools/admin/tenants/admin_instance.h"

#define OPEN_MAX 32u

struct slot {
    struct meta_client_call call;
    struct declare_step *step; /* NULL: the slot is free */
};

struct running {
    struct admin_meta *meta;
    struct declare_failure *failure;
    bool is_pruning; /* so a trial may hit a limit that the real run would not */
    struct slot slots[OPEN_MAX];
    uint32_t open_count;
    size_t done_count;
};

static void on_done(struct meta_client_call *call)
{
    struct running *running = (struct running *)call->context;
    struct declare_failure *failure = running->failure;
    struct slot *slot = CONTAINER_OF(call, struct slot, call);
    struct declare_step *step = slot->step;
    bool is_trial = call->method == META_TRY;
    bool is_good = call->status == STATUS_OK ||
                   (call->status == STATUS_NOT_FOUND && step->phase == DECLARE_DELETE);

    if (is_trial && status_class(call->status) == STATUS_CLASS_UNCERTAIN) /* It has no effect. */
        call->status = STATUS_UNAVAILABLE;
    is_good |=
        is_trial && (call->status == STATUS_UNSUPPORTED ||
                        (running->is_pruning && admin_code_of(call->status) == ADMIN_REFUSED));
    step->is_done = is_good && !is_trial;
    running->done_count += is_good;
    failure->uncertain_count += status_class(call->status) == STATUS_CLASS_UNCERTAIN;
    if (!is_good && failure->step == NULL) {
        failure->step = step;
        failure->status = call->status;
        (void)text_copy(failure->text, sizeof(failure->text), call->answer.text);
    }
    slot->step = NULL;
    running->open_count--;
    admin_wake(running->meta->admin);
}

static void start(struct running *running, struct declare_step *step)
{
    struct admin_meta *meta = running->meta;
    struct admin *admin = meta->admin;
    struct slot *slot = running->slots;

    if (admin_limit_is_over(admin)) {
        running->failure->step = step;
        running->failure->status = STATUS_UNAVAILABLE;
        (void)text_copy(running->failure->text, sizeof(running->failure->text),
            BYTES_LITERAL("the time limit of --timeout is over"));
        return;
    }
    if (admin->is_dry_run && step->is_dependent)
        return;
    if ((step->sets & META_SETS_SHARDS) != 0 && meta->instance.is_asleep) {
        /* Only an instance that is awake grows. */
        running->failure->status =
            admin_instance_wake(meta, meta->instance.id, admin_deadline_ns(admin));
        if (running->failure->status != STATUS_OK) {
            running->failure->step = step;
            return;
        }
    }
    ASSERT(running->open_count < OPEN_MAX);
    while (slot->step != NULL)
        slot++;
    slot->step = step;
    slot->call = (struct meta_client_call){ .method = admin->is_dry_run ? META_TRY : META_COMMAND,
        .command = declare_plan_command(step),
        .deadline_ns = admin_limit_call_ns(admin, admin_deadline_ns(admin)),
        .done = on_done,
        .context = running };
    running->open_count++;
    meta_client_call(running->meta->client, &slot->call);
}

static void send_all(
    struct admin_meta *meta, struct declare_plan *plan, struct declare_failure *out)
{
    struct running *running = (struct running *)mem_alloc(meta->admin->mem, sizeof(*running));
    struct admin_progress progress;

    running->meta = meta;
    running->failure = out;
    running->is_pruning = plan->deleted_topic_count + plan->deleted_group_count > 0;
    admin_progress_start(
        &progress, meta->admin, meta->admin->is_dry_run ? "checking" : "applying", "changes");
    for (unsigned phase = 0; phase < DECLARE_PHASES; phase++) {
        for (size_t i = 0;
            running->open_count > 0 || (i < plan->step_count && out->step == NULL);) {
            if (i == plan->step_count || out->step != NULL || running->open_count == OPEN_MAX) {
                (void)admin_wait(meta->admin, 0); /* each call has a deadline of its own */
                admin_progress_update(&progress, running->done_count, plan->step_count);
            } else if (plan->steps[i++].phase == phase) {
                start(running, &plan->steps[i - 1]);
            }
        }
    }
    admin_progress_end(&progress);
    mem_free(meta->admin->mem, running);
}

/* Returns the step that deletes the topic or shortens its time, or NULL. */
static const struct declare_step *removal_of(const struct declare_plan *plan, struct topic_id topic)
{
    for (size_t i = 0; i < plan->step_count; i++) {
        const struct declare_step *step = &plan->steps[i];

        if ((step->type == META_TOPIC_DELETE && step->row.topic.id.value == topic.value) ||
            (step->keep_ms != 0 && step->topic.value == topic.value))
            return step;
    }
    return NULL;
}

/* Each topic is counted once, even if both it and its instance change. */
bool declare_run_count(
    struct admin *admin, const struct declare_plan *plan, struct admin_removal *sum)
{
    const struct admin_meta *meta = admin->service;
    uint64_t instance_ms = 0;
    bool removes = false;
    size_t count = 0;
    /* The view changes while the shards are asked. */
    struct topic_id *topics =
        (struct topic_id *)mem_alloc(admin->mem, (meta->view.count + 1) * sizeof(*topics));

    ADMIN_VIEW_EACH_OF (row, &meta->view, META_TABLE_TOPIC, meta->instance.id)
        topics[count++] = row->topic.id;
    for (size_t i = 0; i < plan->step_count; i++) {
        const struct declare_step *step = &plan->steps[i];

        if (step->type == META_GROUP_DELETE)
            admin_removal_add_group(admin, step->row.group.id, sum);
        if (step->type == META_INSTANCE_UPDATE)
            instance_ms = step->keep_ms;
        removes |= step->keep_ms != 0 || step->phase == DECLARE_DELETE;
    }
    for (size_t i = 0; i < count && removes && !sum->is_partial; i++) {
        const struct declare_step *step = removal_of(plan, topics[i]);

        if (step != NULL || instance_ms != 0)
            admin_removal_add_topic(admin, topics[i],
                step == NULL ? instance_ms
                             : u64_min(step->keep_ms, instance_ms != 0 ? instance_ms : UINT64_MAX),
                sum);
    }
    mem_free(admin->mem, topics);
    return removes;
}

struct json_value *declare_run(
    struct admin_meta *meta, struct declare_plan *plan, struct declare_failure *out)
{
    struct json_value *result = json_make_object();

    *out = (struct declare_failure){ .status = STATUS_OK };
    send_all(meta, plan, out);
    for (size_t i = 0; i < plan->step_count; i++) {
        const struct declare_step *step = &plan->steps[i];

        for (size_t k = 0; k < step->change_count; k++)
            json_put_bool(json_at(plan->changes, step->first_change + k), "done", step->is_done);
    }
    json_put_bytes(result, "instance", meta->instance.name);
    json_put_bool(result, "dryRun", meta->admin->is_dry_run);
    json_put(result, "changes", json_share(plan->changes));
    json_put_u64(result, "unchanged", plan->unchanged_count);
    json_put_u64(result, "notInFile", plan->kept_count);
    return result;
}

static int report_failure(struct admin *admin, const struct declare_failure *failure)
{
    enum admin_code code = admin_code_of(failure->status);
    struct bytes name = meta_row_name(&failure->step->row);
    char what[NAME_BYTES_MAX + 16];

    (void)text_format(what, sizeof(what), "%s %.*s", meta_row_table_name(failure->step->row.table),
        ADMIN_TEXT(name));
    (void)admin_fail(admin, code, what,
        admin->is_dry_run
            ? NULL
            : "running the same command again is safe, and makes only the missing changes",
        "%s",
        failure->text[0] != 0       ? failure->text
        : code == ADMIN_UNREACHABLE ? "the metadata service is not reachable"
                                    : status_text(failure->status));
    if (failure->uncertain_count == 0)
        return (int)code;
    admin_note(admin, "The outcome of %u more command(s) is unknown.", failure->uncertain_count);
    return ADMIN_UNCERTAIN;
}

int declare_run_conclude(
    struct admin_meta *meta, const struct declare_plan *plan, const struct declare_failure *failure)
{
    bool has_new_topic = false;

    if (failure->step != NULL)
        return report_failure(meta->admin, failure);
    for (size_t i = 0; i < plan->step_count; i++)
        has_new_topic |= plan->steps[i].type == META_TOPIC_CREATE && plan->steps[i].is_done;
    if (has_new_topic)
        admin_usable_instance(meta, &meta->instance);
    return ADMIN_DONE;
}
