/* One run for each operation, with one call for each shard:
 *
 *   BEGINNING -> NOTING (the audit) -> ASKING -> CORRECTING (the audit) -> done
 *
 * What is not for the audit has neither NOTING nor CORRECTING. An order that is cancelled before
 * its record is written has no ASKING. */
#include "compute/router/ask_all.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "base/sm.h"
#include "compute/router/ask_mirror.h"
#include "net/rpc/meta_client.h"
#include "net/proto/events.h"

#define ASK_CORRECT_MS 1000u /* for the second record */
#define ASK_AGAIN_MS   50u   /* after an owner said that it is busy, or has not seen the format */

enum run_state { BEGINNING, NOTING, ASKING, CORRECTING };

static const struct sm_state run_states[] = {
    [BEGINNING] = { "beginning", SM_TO(NOTING) | SM_TO(ASKING) },
    [NOTING] = { "noting", SM_TO(ASKING) | SM_TO(CORRECTING) },
    [ASKING] = { "asking", SM_TO(CORRECTING) },
    [CORRECTING] = { "correcting", 0 },
};

struct ask_all_call {
    struct ask_all_run *run;
    struct ask_answer *answer; /* borrowed from the run */
    struct router_request route;
    struct shard_ask ask;
    bool is_open;
};

struct ask_all_run {
    struct asker *asker; /* borrowed */
    struct ask_all *op;  /* borrowed */
    struct sm sm;
    struct env_req req;
    struct arena arena; /* of the answers' bytes */
    struct ask_answer *answers;
    struct ask_all_call *calls;
    uint32_t count, open_count;
    size_t answer_bytes;
    bool is_cancelled;
    struct meta_client_call note;
    uint8_t record[EVENTS_RECORD_BYTES_MAX];
};

static void run_end(struct ask_all_run *run, enum status status)
{
    struct mem *mem = run->asker->env->mem;
    struct ask_all *op = run->op;

    op->status = status;
    op->answers = run->answers;
    op->answer_count = status == STATUS_OK ? run->count : 0;
    op->run = NULL;
    op->done(op);
    arena_deinit(&run->arena);
    mem_free(mem, run->calls);
    mem_free(mem, run->answers);
    mem_free(mem, run);
}

/* ---- the audit ------------------------------------------------------------------------------- */

static bool is_audited(const struct ask_all *op)
{
    return (!uuid_is_zero(op->caller) || op->user.size_bytes > 0) &&
           ask_manner(op->request.verb) != ASK_QUESTION && !ask_mirror_is_routine(&op->request);
}

/* The record as a command that is ready to go; its hash. */
static uint64_t note_make(struct ask_all_run *run, enum status outcome)
{
    const struct ask_all *op = run->op;
    const struct view_instance *instance =
        cluster_view_instance(run->asker->view, op->request.instance);
    struct writer out = writer_make(run->record, sizeof(run->record));

    events_record_encode(
        &out, &(struct events_record){ .type = (uint16_t)(ASK_AUDIT_BASE + op->request.verb),
                  .status = (uint16_t)outcome,
                  .caller = op->caller,
                  .user = op->user,
                  .subject = op->request.note.subject,
                  .instance = instance == NULL ? BYTES_NONE : bytes_from_text(instance->name),
                  .detail = op->request.note.detail });
    ASSERT(!out.failed);
    run->note = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_ORDER_NOTE, .payload = writer_slice(&out) },
        .context = run };
    return checksum_xxh3(writer_slice(&out));
}

static void run_on_corrected(struct meta_client_call *call)
{
    struct ask_all_run *run = (struct ask_all_run *)call->context;

    run_end(run, run->answers != NULL ? STATUS_OK : STATUS_CANCELLED);
}

static void run_correct(struct ask_all_run *run, enum status outcome)
{
    sm_move(&run->sm, CORRECTING);
    (void)note_make(run, outcome);
    run->note.deadline_ns = env_now_ns(run->asker->env) + ASK_CORRECT_MS * UINT64_C(1000000);
    run->note.done = run_on_corrected;
    meta_client_call(run->asker->meta, &run->note);
}

/* An order about one thing is not found by the shards that do not have it. */
static enum status run_outcome(const struct ask_all_run *run)
{
    enum status outcome = STATUS_NOT_FOUND;

    for (uint32_t i = 0; i < run->count; i++) {
        if (run->answers[i].status == STATUS_OK)
            outcome = STATUS_OK;
        else if (run->answers[i].status != STATUS_NOT_FOUND)
            return run->answers[i].status;
    }
    return outcome;
}

/* ---- the shards ------------------------------------------------------------------------------ */

static void run_on_asked(struct env_req *req)
{
    struct ask_all_run *run = CONTAINER_OF(req, struct ask_all_run, req);
    enum status outcome = run_outcome(run);

    if (outcome == STATUS_OK || !is_audited(run->op) || run->asker->self->is_stopping)
        run_end(run, STATUS_OK);
    else
        run_correct(run, outcome);
}

static void call_end(struct ask_all_call *call, enum status status, struct bytes bytes)
{
    struct ask_all_run *run = call->run;

    call->is_open = false;
    call->answer->status = status;
    if (run->answer_bytes + bytes.size_bytes > ASK_ANSWERS_BYTES_MAX) {
        call->answer->status = STATUS_TOO_LARGE;
    } else if (bytes.size_bytes > 0) {
        run->answer_bytes += bytes.size_bytes;
        call->answer->bytes = arena_copy(&run->arena, bytes);
        ASSERT(call->answer->bytes.base != NULL);
    }
    if (--run->open_count == 0)
        env_defer(run->asker->env, &run->req, run_on_asked);
}

/* An order that may have been carried out is never said to have failed for sure. */
static void call_fail(struct ask_all_call *call, enum status status)
{
    bool is_order = ask_manner(call->run->op->request.verb) != ASK_QUESTION;

    if (status_class(status) == STATUS_CLASS_REROUTE)
        status = STATUS_UNAVAILABLE;
    if (is_order && status_class(call->answer->status) == STATUS_CLASS_UNCERTAIN)
        status = call->answer->status;
    call_end(call, status, BYTES_NONE);
}

static void call_on_done(struct shard_op *head)
{
    struct ask_all_call *call = (struct ask_all_call *)head->context;
    enum status_class kind = status_class(head->status);

    if (kind == STATUS_CLASS_UNCERTAIN)
        call->answer->status = head->status;
    if ((head->status == STATUS_OVERLOAD || head->status == STATUS_VERSION) &&
        router_request_has_time(&call->route))
        router_request_restart(
            &call->route, env_now_ns(call->run->asker->env) + ASK_AGAIN_MS * UINT64_C(1000000));
    else if (kind == STATUS_CLASS_OK || kind == STATUS_CLASS_FINAL)
        call_end(call, head->status, call->ask.answer);
    else if (!router_request_retry(&call->route, head->status))
        call_fail(call, head->status);
}

/* The row of a shard is gone with its instance. */
static enum status call_find(struct router_request *route, struct router_target *out)
{
    struct ask_all_call *call = CONTAINER_OF(route, struct ask_all_call, route);
    struct asker *asker = call->run->asker;
    const struct ask_request *request = &call->run->op->request;
    const struct view_shard *row =
        cluster_view_shard_by_number(asker->view, request->instance, call->answer->shard);

    if (asker->self->is_stopping)
        return STATUS_UNAVAILABLE;
    if (row != NULL)
        *out = router_find(asker->router, row->row.id);
    return cluster_view_instance(asker->view, request->instance) != NULL ? STATUS_OK
                                                                         : STATUS_UNAVAILABLE;
}

static void call_attempt(struct router_request *route)
{
    struct ask_all_call *call = CONTAINER_OF(route, struct ask_all_call, route);
    const struct ask_all *op = call->run->op;

    call->ask = (struct shard_ask){
        .head = { .kind = SHARD_OP_ASK, .done = call_on_done, .context = call },
        .verb = op->request.verb,
        .shard_number = call->answer->shard,
        .request = op->request.bytes,
    };
    router_request_submit(route, &call->ask.head, op->until_ns);
}

static void call_give_up(struct router_request *route, enum status status)
{
    call_fail(CONTAINER_OF(route, struct ask_all_call, route), status);
}

static const struct router_steps once_steps = {
    .find = call_find, .attempt = call_attempt, .give_up = call_give_up, .is_persistent = true
};

static const struct router_steps repeating_steps = { .find = call_find,
    .attempt = call_attempt,
    .give_up = call_give_up,
    .repeats_uncertain = true,
    .is_persistent = true };

static void run_ask(struct ask_all_run *run)
{
    const struct ask_request *request = &run->op->request;
    struct mem *mem = run->asker->env->mem;

    if (run->is_cancelled || run->op->is_note_only) {
        run->count = 0;
        run_end(run, run->is_cancelled ? STATUS_CANCELLED : STATUS_OK);
        return;
    }
    sm_move(&run->sm, ASKING);
    run->answers = (struct ask_answer *)mem_alloc(mem, run->count * sizeof(*run->answers));
    run->calls = (struct ask_all_call *)mem_alloc(mem, run->count * sizeof(*run->calls));
    run->open_count = run->count;
    for (uint32_t i = 0; i < run->count; i++) {
        struct ask_all_call *call = &run->calls[i];

        run->answers[i].shard = request->shard == ASK_EVERY_SHARD ? i : request->shard;
        call->run = run;
        call->answer = &run->answers[i];
        call->is_open = true;
        call->route.steps = ask_manner(request->verb) == ASK_ORDER ? &once_steps : &repeating_steps;
        call->route.until_ns = run->op->until_ns;
        router_request_start(run->asker->router, &call->route, NULL);
    }
}

/* ---- the beginning --------------------------------------------------------------------------- */

static void run_on_noted(struct meta_client_call *call)
{
    struct ask_all_run *run = (struct ask_all_run *)call->context;

    if (call->status != STATUS_OK) {
        run_end(run, STATUS_UNAVAILABLE);
        return;
    }
    if (run->is_cancelled && !run->asker->self->is_stopping) {
        run_correct(run, STATUS_CANCELLED);
        return;
    }
    run->asker->noted_order = note_make(run, STATUS_OK);
    run_ask(run);
}

static enum status run_check(struct ask_all_run *run)
{
    const struct ask_request *request = &run->op->request;
    const struct view_instance *instance =
        cluster_view_instance(run->asker->view, request->instance);

    if (run->asker->self->is_stopping || !cluster_view_is_ready(run->asker->view))
        return STATUS_UNAVAILABLE;
    if (*cluster_view_format(run->asker->view) < ASK_FORMAT)
        return STATUS_VERSION;
    if (ask_manner(request->verb) == ASK_UNKNOWN)
        return STATUS_UNSUPPORTED;
    if (request->bytes.size_bytes > ask_request_bytes_max(request->verb) ||
        request->note.subject.size_bytes > NAME_BYTES_MAX ||
        request->note.detail.size_bytes > ASK_DETAIL_BYTES_MAX)
        return STATUS_TOO_LARGE;
    if (instance == NULL || instance->shard_count == 0 ||
        (request->shard != ASK_EVERY_SHARD && request->shard >= instance->shard_count))
        return STATUS_NOT_FOUND;
    run->count = request->shard == ASK_EVERY_SHARD ? instance->shard_count : 1;
    return ask_mirror_check(run->asker->view, instance, request);
}

static void run_on_begun(struct env_req *req)
{
    struct ask_all_run *run = CONTAINER_OF(req, struct ask_all_run, req);
    enum status status = run_check(run);

    if (status != STATUS_OK) {
        run_end(run, status);
        return;
    }
    if (run->op->outcome != STATUS_OK) {
        sm_move(&run->sm, NOTING);
        run_correct(run, run->op->outcome);
        return;
    }
    if (!is_audited(run->op) ||
        (note_make(run, STATUS_OK) == run->asker->noted_order && run->op->request.note.is_sequel)) {
        run_ask(run);
        return;
    }
    sm_move(&run->sm, NOTING);
    run->note.deadline_ns = run->op->until_ns;
    run->note.done = run_on_noted;
    meta_client_call(run->asker->meta, &run->note);
}

void ask_all_submit(struct asker *asker, struct ask_all *op)
{
    struct ask_all_run *run = (struct ask_all_run *)mem_alloc(asker->env->mem, sizeof(*run));

    run->asker = asker;
    run->op = op;
    op->run = run;
    sm_init(&run->sm, run_states, ARRAY_COUNT(run_states), BEGINNING);
    arena_init(&run->arena, asker->env->mem, 2 * ASK_ANSWERS_BYTES_MAX);
    env_defer(asker->env, &run->req, run_on_begun);
}

void ask_all_cancel(struct ask_all *op)
{
    struct ask_all_run *run = op->run;

    if (run == NULL)
        return;
    run->is_cancelled = true;
    for (uint32_t i = 0; run->sm.now == ASKING && i < run->count; i++) {
        struct ask_all_call *call = &run->calls[i];

        if (call->is_open && router_request_cancel(&call->route))
            call_fail(call, STATUS_UNAVAILABLE);
        else if (call->is_open)
            router_cancel(run->asker->router, &call->route.call, &call->ask.head);
    }
}

enum status ask_all_status(const struct ask_all *op)
{
    TRY(op->status);
    for (uint32_t i = 0; i < op->answer_count; i++)
        TRY(op->answers[i].status);
    return STATUS_OK;
}
