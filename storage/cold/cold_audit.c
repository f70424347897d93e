/* Checks uploads: once in each scrub period, before a drop, and after a reader has met a bad
 * object. Damage goes into the segment's row. There it stops drops, and makes a replica with all
 * blocks upload them again. A damaged upload is checked again, since its objects may come back. */
#include "storage/cold/cold_audit.h"

#include "net/proto/upload_audit.h"
#include "storage/cold/cold_private.h"

#define AUDITS_MAX      2u
#define DROP_AUDITS_MAX 2u /* more, so that a drop never waits behind all older uploads */
#define FAILURES_MAX    3u /* One unreadable object must not hold up the other audits. */

/* An operator's request for an audit. One that began before the request does not fulfil it. */
enum request { REQUEST_NONE, REQUEST_DUE, REQUEST_RUNNING, REQUEST_DONE };

struct cold_audit {
    struct cold_verify verify;
    uint64_t generation;
    struct meta_client_call report;
    struct cold_audit *prev, *next;
};

static struct cold_audit *audit_of(struct cold_task *task)
{
    return CONTAINER_OF(task, struct cold_audit, verify.task);
}

/* Returns NULL if the segment no longer has the upload that is being checked. */
static struct segment *segment_of(const struct cold_verify *verify)
{
    struct segment *segment = cold_segment(verify->task.cold, &verify->name);

    return segment != NULL && segment->cold.upload.id == verify->name.id ? segment : NULL;
}

static bool lacks_bucket(const struct s3_call *call)
{
    return call->status == STATUS_UNAVAILABLE && call->outcome.fault == BUCKET_FAULT_NO_BUCKET;
}

/* A missing bucket counts as an outage, until an operator asks what is left of the upload. */
static bool is_bucket_gone(struct cold_task *task)
{
    const struct segment *segment = segment_of(&audit_of(task)->verify);

    return segment != NULL && segment->cold.plan.request == REQUEST_RUNNING &&
           task->cold->settings.generation == audit_of(task)->generation &&
           lacks_bucket(&task->call);
}

static bool is_wanted(struct cold_task *task)
{
    return segment_of(&audit_of(task)->verify) != NULL && task->failure_count < FAILURES_MAX &&
           task->cold->settings.generation == audit_of(task)->generation &&
           !lacks_bucket(&task->call);
}

static void audit_free(struct cold *cold, struct cold_audit *audit)
{
    DL_DELETE(cold->audits, audit);
    mem_free(cold->env->mem, audit->verify.chunks);
    mem_free(cold->env->mem, audit);
}

static void finish(struct cold_task *task)
{
    struct segment *segment = cold_segment(task->cold, &audit_of(task)->verify.name);

    if (segment != NULL)
        segment->cold.plan.is_busy = false;
    if (segment != NULL && segment->cold.plan.request == REQUEST_RUNNING)
        segment->cold.plan.request = REQUEST_DONE;
    audit_free(task->cold, audit_of(task));
}

static void postpone(struct cold_task *task)
{
    const struct cold_verify *verify = &audit_of(task)->verify;
    struct segment *segment = segment_of(verify);

    if (segment != NULL) {
        segment->cold.plan.audit = (uint8_t)u32_max(segment->cold.plan.audit, verify->depth);
        segment->cold.plan.next_ms = env_now_ms(task->cold->env) + COLD_RETRY_MS;
        if (segment->cold.plan.request == REQUEST_RUNNING)
            segment->cold.plan.request = REQUEST_DUE;
    }
    finish(task);
}

static void on_reported(struct meta_client_call *call)
{
    struct cold_task *task = &CONTAINER_OF(call, struct cold_audit, report)->verify.task;

    if (task->cold->is_closing)
        return;
    if (call->status == STATUS_OK || status_class(call->status) == STATUS_CLASS_FINAL)
        finish(task);
    else
        postpone(task);
}

static void note_result(
    struct cold *cold, struct segment *segment, const struct cold_verify *verify)
{
    struct segment_cold_plan *plan = &segment->cold.plan;

    /* An archived object that can be read is only restored for some days. */
    plan->is_suspect = verify->damaged_end != 0 || verify->is_archived;
    plan->checked_ms = plan->is_suspect ? 0 : env_now_ms(cold->env);
    if (verify->depth == COLD_DEPTH_ALL) {
        plan->read_ms = plan->is_suspect ? 0 : verify->began_ms;
        plan->proof_ms = 0;
    }
    if (plan->is_suspect)
        cold_back_off(cold, segment);
    else
        plan->failure_count = 0;
    if (verify->depth == COLD_DEPTH_SAMPLE)
        LOG_EVENT(cold->env, LOG_INFO, "upload.sampled",
            "shard=%llu seq=%u read_bytes=%llu of_bytes=%llu",
            (unsigned long long)verify->name.shard, verify->name.seq,
            (unsigned long long)verify->read_bytes, (unsigned long long)verify->upload.size_bytes);
}

static void on_verified(struct cold_verify *verify)
{
    struct cold_audit *audit = audit_of(&verify->task);
    struct cold *cold = verify->task.cold;
    struct segment *segment = segment_of(verify);

    ASSERT(segment != NULL);
    struct segment_cold *state = &segment->cold;
    bool is_news = verify->damaged_first != state->damaged_first ||
                   verify->damaged_end != state->damaged_end ||
                   (verify->damaged_end != 0 && cold->store->format >= FORMAT_CUSTODY &&
                       verify->damaged_object != state->damaged_object);
    bool is_read = verify->depth == COLD_DEPTH_ALL && verify->damaged_end == 0;
    uint64_t read_ms = cold_storable_ms(cold, is_read ? verify->began_ms : 0);
    note_result(cold, segment, verify);
    /* A listing of damaged objects must not become the expected one. A metadata recovery keeps the
     * listing but forgets the damage, so later audits would see no difference. */
    if (verify->damaged_end != 0)
        verify->upload.listing_sum = state->upload.listing_sum;
    if (verify->depth != COLD_DEPTH_ALL ||
        (!is_news && read_ms == 0 && verify->upload.listing_sum == state->upload.listing_sum)) {
        finish(&verify->task);
        return;
    }
    char object[UPLOAD_OBJECT_TEXT_BYTES];
    upload_object_text(&verify->upload, verify->damaged_object, object);
    if (is_news && verify->damaged_end != 0)
        LOG_EVENT(cold->env, LOG_WARN, "upload.damaged",
            "shard=%llu seq=%u first=%u end=%u object=%s", (unsigned long long)verify->name.shard,
            verify->name.seq, verify->damaged_first, verify->damaged_end, object);
    audit->report.command = (struct meta_command){ .type = META_SEGMENT_AUDITED,
        .row = { .table = META_TABLE_SEGMENT,
            .segment = { .id = segment->id,
                .upload = verify->upload,
                .damaged_first = verify->damaged_first,
                .damaged_end = verify->damaged_end,
                .damaged_object =
                    cold->store->format >= FORMAT_CUSTODY ? verify->damaged_object : 0,
                .read_ms = read_ms } } };
    cold_command(cold, &audit->report, on_reported);
}

static void on_aborted(struct cold_task *task)
{
    struct cold_verify *verify = &audit_of(task)->verify;

    if (!is_bucket_gone(task)) {
        postpone(task);
        return;
    }
    verify->depth = COLD_DEPTH_ALL;
    verify->damaged_first = verify->upload.first;
    verify->damaged_end = verify->upload.length;
    on_verified(verify);
}

static void begin(struct cold *cold, struct segment *segment)
{
    struct cold_audit *audit = (struct cold_audit *)mem_alloc(cold->env->mem, sizeof(*audit));

    audit->verify =
        (struct cold_verify){ .task = { .cold = cold, .is_wanted = is_wanted, .abort = on_aborted },
            .name = cold_name(segment, &segment->cold.upload),
            .upload = segment->cold.upload,
            .depth = (enum cold_depth)segment->cold.plan.audit,
            .done = on_verified };
    audit->generation = cold->settings.generation;
    segment->cold.plan.audit = COLD_DEPTH_NONE;
    segment->cold.plan.is_busy = true;
    if (segment->cold.plan.request == REQUEST_DUE)
        segment->cold.plan.request = REQUEST_RUNNING;
    if (segment->cold.damaged_end != 0) /* Only reading everything can change the row. */
        audit->verify.depth = COLD_DEPTH_ALL;
    DL_APPEND(cold->audits, audit);
    cold_verify_start(&audit->verify);
}

/* An upload's random id gives it a fixed moment in each period, so no schedule has to be stored. */
static void schedule(const struct cold *cold, struct segment *segment, uint64_t time_ms)
{
    struct segment_cold *state = &segment->cold;
    uint64_t period_ms = cold->config->scrub_period_ms;
    enum cold_depth depth = COLD_DEPTH_NONE;

    if (period_ms != 0 && cold->audited_ms != 0 &&
        (time_ms + state->upload.id % period_ms) / period_ms >
            (cold->audited_ms + state->upload.id % period_ms) / period_ms)
        depth = COLD_DEPTH_SAMPLE;
    if (state->damaged_end != 0 && !state->plan.is_busy && !segment_accepts_damage(segment))
        depth = COLD_DEPTH_ALL;
    if (depth > state->plan.audit && cold_rank(cold, segment) == 0)
        state->plan.audit = (uint8_t)depth;
}

/* Ends an operator's request that another replica's read has fulfilled. */
static void share_read(struct segment_cold *state)
{
    struct segment_cold_plan *plan = &state->plan;

    if (plan->request != REQUEST_DUE || plan->requested_ms == 0 ||
        state->read_ms < plan->requested_ms || plan->is_suspect)
        return;
    plan->request = REQUEST_DONE;
    plan->audit = COLD_DEPTH_NONE;
}

void cold_audit_tick(struct cold *cold)
{
    uint64_t time_ms = storage_meta_client_time_ms(cold->meta), now_ms = env_now_ms(cold->env);
    struct segment *known = NULL, *shared = NULL;
    const struct cold_audit *audit;
    uint32_t count;

    if (cold->settings.generation == 0 || !cold_is_current(cold))
        return;
    DL_COUNT(cold->audits, audit, count);
    COLD_FOR_SEGMENTS(cold, segment)
    {
        const struct segment_cold_plan *plan = &segment->cold.plan;

        if (segment->cold.upload.id == 0 || segment->is_deleted)
            continue;
        share_read(&segment->cold);
        schedule(cold, segment, time_ms);
        if (plan->audit == COLD_DEPTH_NONE || plan->is_busy || now_ms < plan->next_ms)
            continue;
        if (segment->cold.damaged_end != 0 && plan->request != REQUEST_DUE)
            known = known == NULL || plan->next_ms < known->cold.plan.next_ms ? segment : known;
        else if (plan->request == REQUEST_DUE && segment_is_dropped(segment) &&
                 cold_rank(cold, segment) > 0)
            shared = segment;
        else if (count < AUDITS_MAX + (segment_is_dropped(segment) ? 0 : DROP_AUDITS_MAX))
            begin(cold, segment);
        count += plan->is_busy;
    }
    /* A scrub takes the node's own segments first, because the other replicas may read the rest.
     * Checks of known damage repeat without end, so they must not hold up the others. */
    if (shared != NULL && count < AUDITS_MAX)
        begin(cold, shared);
    else if (known != NULL && count == 0)
        begin(cold, known);
    cold->audited_ms = time_ms;
}

void cold_audit_after_failure(struct cold *cold, const struct upload_name *name)
{
    struct segment *segment = cold_segment(cold, name);

    if (segment != NULL && segment->cold.upload.id == name->id && segment->cold.damaged_end == 0 &&
        !segment->cold.plan.is_busy)
        segment->cold.plan.audit = COLD_DEPTH_ALL;
}

void cold_audit_suspect(struct cold *cold, bool is_moved)
{
    COLD_FOR_SEGMENTS(cold, segment)
    {
        struct segment_cold_plan *plan = &segment->cold.plan;

        if (segment->cold.upload.id == 0 || (segment_is_dropped(segment) && !is_moved))
            continue;
        plan->is_suspect = true;
        plan->audit = (uint8_t)u32_max(plan->audit, COLD_DEPTH_LISTING);
        plan->next_ms = plan->failure_count = 0;
    }
}

void cold_audit_free(struct cold *cold)
{
    while (cold->audits != NULL)
        audit_free(cold, cold->audits);
}

/* ---- an operator's requests ------------------------------------------------------------------ */

static bool has_upload(const struct segment *segment)
{
    return segment != NULL && segment->cold.upload.id != 0 && !segment->is_deleted;
}

static void request_audit(const struct cold *cold, struct segment_cold_plan *plan)
{
    plan->audit = COLD_DEPTH_ALL;
    plan->requested_ms = cold->meta == NULL ? 0 : storage_meta_client_time_ms(cold->meta);
    plan->next_ms = plan->failure_count = 0;
    plan->request = REQUEST_DUE;
}

void cold_audit_all(struct cold *cold)
{
    cold_point_hurry(cold);
    COLD_FOR_SEGMENTS(cold, segment)
    {
        segment->cold.plan.tail_generation = 0; /* The next restore point reads its tails. */
        if (has_upload(segment))
            request_audit(cold, &segment->cold.plan);
    }
}

static bool has_damaged_blocks(const struct segment *segment)
{
    const struct segment_cold *state = &segment->cold;

    return state->damaged_end != 0 && !segment_is_dropped(segment) &&
           segment->durable >= state->damaged_end &&
           segment_first_bad(segment, state->damaged_first) >= state->damaged_end;
}

static void visit(
    const struct cold *cold, struct segment *segment, bool starts, struct upload_audit *out)
{
    if (segment != NULL && starts)
        segment->cold.plan.tail_generation = 0;
    if (!has_upload(segment))
        return;
    struct segment_cold_plan *plan = &segment->cold.plan;
    if (starts)
        request_audit(cold, plan);
    out->upload_count++;
    out->pending_count += plan->request == REQUEST_DUE || plan->request == REQUEST_RUNNING;
    out->checked_count += plan->request == REQUEST_DONE;
    out->held_count += has_damaged_blocks(segment);
}

static void on_request(struct rpc_request *request, void *context)
{
    struct cold *cold = (struct cold *)context;
    struct reader in = { request->payload };
    struct upload_audit_request asked;
    struct upload_audit audit = { 0 };

    if (reader_copy(&in, &asked, sizeof(asked)) != STATUS_OK || reader_left(&in) != 0 ||
        asked.seq > UINT32_MAX) {
        rpc_request_answer(request, STATUS_INVALID, BYTES_NONE);
        return;
    }
    if (cold->is_closing || !cold_is_current(cold)) {
        rpc_request_answer(request, STATUS_AGAIN, BYTES_NONE);
        return;
    }
    if (asked.shard != 0) {
        const struct segment_id id = { { asked.shard }, asked.epoch, (uint32_t)asked.seq };

        visit(cold, segment_table_find(&cold->store->table, id), asked.starts != 0, &audit);
    } else {
        COLD_FOR_SEGMENTS(cold, segment)
        {
            visit(cold, segment, asked.starts != 0, &audit);
        }
    }
    rpc_request_answer(request, STATUS_OK, bytes_make(&audit, sizeof(audit)));
}

void cold_audit_attach(struct cold *cold, struct rpc_server *server)
{
    rpc_server_handle(server, UPLOAD_AUDIT, 1u << TLS_ROLE_OPERATOR, on_request, cold);
}
