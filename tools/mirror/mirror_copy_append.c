/* The batches of a flow (mirror_copy.h), and their way to the shard.
 *
 * Every append names the cursor that it expects, so it can be repeated after any outcome. An append
 * without messages is the flow's *question*: it creates the lane or confirms its cursor, and takes
 * the lease. A flow begins with a question, and returns to it whenever it is unsure. */
#include "base/assert.h"
#include "base/list.h"
#include "tools/mirror/core/mirror_digest.h"
#include "tools/mirror/mirror_copy_private.h"
#include "tools/mirror/mirror_problem.h"

#define BATCH_MESSAGES_MAX 8192u /* the shard adds a little to each, and all go into one block */
#define APPEND_MS          20000u
#define QUICK_PAUSE_MS     50u
#define SLOW_PAUSE_MS      500u
/* After so long without a shard, a flow gives its memory to the flows of other shards. */
#define HOLD_MS 2000u
/* A lease that lasts longer than this belongs to a mirror that is alive. */
#define RIVAL_MS (MIRROR_LEASE_MS + 2000u)

/* ---- batches --------------------------------------------------------------------------------- */

static void batch_grow(struct mirror_copy *copy, struct mirror_batch *batch, size_t capacity_bytes)
{
    batch->bytes = (uint8_t *)mem_realloc(copy->env->mem, batch->bytes, capacity_bytes);
    copy->held_bytes += capacity_bytes - batch->capacity_bytes;
    batch->capacity_bytes = capacity_bytes;
}

static struct mirror_batch *batch_add(struct mirror_flow *flow)
{
    struct mirror_batch *batch =
        (struct mirror_batch *)mem_alloc(flow->copy->env->mem, sizeof(*batch));

    batch->first = flow->read_offset;
    batch->used_bytes = sizeof(struct mirror_append);
    batch_grow(flow->copy, batch, batch->used_bytes);
    ASSERT(flow->batches == NULL || flow->batches->prev != NULL);
    DL_APPEND(flow->batches, batch);
    return batch;
}

static void batch_remove_first(struct mirror_flow *flow)
{
    struct mirror_batch *batch = flow->batches;

    ASSERT(flow->copy->held_bytes >= batch->capacity_bytes);
    DL_DELETE(flow->batches, batch);
    flow->copy->held_bytes -= batch->capacity_bytes;
    mem_free(flow->copy->env->mem, batch->bytes);
    mem_free(flow->copy->env->mem, batch);
}

void mirror_copy_append_add(struct mirror_flow *flow, const struct record_message *message,
    size_t bound_bytes, size_t expected_bytes)
{
    struct mirror_batch *batch = flow->batches == NULL ? NULL : flow->batches->prev;

    if (batch == NULL || batch->is_sealed || batch->count == BATCH_MESSAGES_MAX ||
        batch->used_bytes + bound_bytes > MIRROR_BATCH_BYTES)
        batch = batch_add(flow);
    ASSERT(message->offset == flow->read_offset);
    ASSERT(message->offset == batch->first + batch->count);
    batch->is_sealed = flow->read_offset < flow->single_end;
    if (batch->used_bytes + bound_bytes > batch->capacity_bytes)
        batch_grow(flow->copy, batch,
            u64_max(batch->used_bytes + bound_bytes,
                batch->is_sealed
                    ? 0
                    : u64_min(batch->used_bytes + expected_bytes, MIRROR_BATCH_BYTES)));
    struct writer out = writer_make(batch->bytes + batch->used_bytes, bound_bytes);

    record_message_encode(&out, message);
    ASSERT(!out.failed);
    batch->used_bytes += out.used_bytes;
    batch->count++;
    batch->last_time_ms = message->store_time_ms;
    batch->last_digest = flow->read_digest = mirror_digest(message);
    flow->read_offset++;
}

void mirror_copy_append_skip(struct mirror_flow *flow, uint64_t end)
{
    flow->read_offset = end;
    flow->read_digest = 0;
    batch_add(flow)->is_sealed = true;
}

void mirror_copy_append_drop(struct mirror_flow *flow)
{
    ASSERT(!flow->is_calling || flow->batches == NULL);
    while (flow->batches != NULL)
        batch_remove_first(flow);
}

/* ---- answers --------------------------------------------------------------------------------- */

static void on_pause_timer(struct env_timer *timer)
{
    struct mirror_flow *flow = CONTAINER_OF(timer, struct mirror_flow, call_timer);

    flow->is_call_paused = false;
    mirror_copy_step(flow);
}

static void call_pause(struct mirror_flow *flow, uint64_t pause_ms)
{
    flow->is_call_paused = true;
    env_timer_after_ms(flow->copy->env, &flow->call_timer, pause_ms, on_pause_timer);
}

static void cursor_take(struct mirror_flow *flow, const struct mirror_cursor *cursor)
{
    flow->has_cursor = true;
    flow->next = cursor->next;
    flow->last_time_ms = cursor->last_time_ms;
    flow->last_digest = cursor->last_digest;
}

static void on_cursor(struct mirror_flow *flow, const struct mirror_cursor *cursor)
{
    const struct mirror_batch *batch = flow->batches;
    struct mirror_copy *copy = flow->copy;
    /* With CONFLICT this is an earlier attempt of the same append, whose answer was lost. */
    bool is_stored = batch != NULL && cursor->next == batch->first + batch->count &&
                     cursor->last_digest == batch->last_digest;

    if (is_stored) {
        flow->track->copied_count += batch->count;
        flow->track->skipped_count += batch->first - flow->next;
        copy->copied_count += batch->count;
        copy->skipped_count += batch->first - flow->next;
        copy->copied_bytes += batch->used_bytes - sizeof(struct mirror_append);
        batch_remove_first(flow);
    }
    cursor_take(flow, cursor);
    flow->is_synced = true;
    flow->leased_ms = 0;
    if (!is_stored)
        mirror_copy_rewind(flow);
    if (!flow->needs_check)
        mirror_lag_pass(&flow->lag, flow->next);
}

static void unsync(struct mirror_flow *flow)
{
    flow->is_synced = false;
    mirror_copy_rewind(flow);
}

/* Mirrors of different topics may share a group. The first of them copies its dead letters and
 * retries, and the others stand by. Two mirrors of one topic are a mistake. */
static void on_leased(struct mirror_flow *flow, const struct mirror_cursor *cursor)
{
    struct mirror_copy *copy = flow->copy;
    uint64_t now_ms = mirror_copy_now_ms(copy);
    /* If two mirrors began together and each has some lanes, one of them must give up first. */
    uint64_t patience_ms = copy->runner.id < cursor->runner.id ? 3 * RIVAL_MS : RIVAL_MS;
    struct mirror_problem problem;

    cursor_take(flow, cursor);
    unsync(flow);
    mirror_lag_pass(&flow->lag, flow->next);
    if (flow->leased_ms == 0)
        flow->leased_ms = now_ms;
    if (flow->track->kind != MIRROR_TOPIC || now_ms - flow->leased_ms < patience_ms) {
        call_pause(flow, SLOW_PAUSE_MS);
        return;
    }
    (void)mirror_picture_explain_lease(cursor, &problem);
    mirror_copy_track_stop(copy, flow->track, &problem);
}

/* The shard has no such lane. */
static void on_no_lane(struct mirror_flow *flow)
{
    struct mirror_problem problem;

    flow->track->has_lost_lane = flow->has_cursor;
    if (flow->has_cursor)
        (void)mirror_problem_set(&problem, ADMIN_CONFLICT, "run the mirror again",
            "queue %u here has lost its cursor, as after a restore", flow->lane.queue);
    else
        (void)mirror_problem_set(&problem, ADMIN_CONFLICT,
            "delete the topic here with `tidectl topic delete` and run the mirror again, or open "
            "it "
            "as it is with `tidectl mirror switch --force`",
            "queue %u already has messages here, and a mirror needs an empty queue",
            flow->lane.queue);
    mirror_copy_track_stop(flow->copy, flow->track, &problem);
}

/* The shard refuses a message of the first batch. Single messages show which one it is. */
static void on_refused(struct mirror_flow *flow)
{
    uint32_t count = flow->batches->count;

    flow->single_end = u64_max(flow->single_end, flow->next + count);
    mirror_copy_rewind(flow);
    if (count > 1)
        return;
    flow->needs_check = false;
    mirror_copy_lose(flow, flow->next + 1, "cannot be stored: the shard refuses its contents");
}

static void on_unavailable(struct mirror_flow *flow, const struct mirror_call *call)
{
    struct mirror_copy *copy = flow->copy;
    uint64_t now_ms = mirror_copy_now_ms(copy);

    if (call->status == STATUS_OVERLOAD || call->status == STATUS_THROTTLED) {
        call_pause(flow, QUICK_PAUSE_MS); /* the shard is working, so this is no failure */
        return;
    }
    (void)mirror_target_explain(call, &copy->append_problem);
    copy->append_problem.code = ADMIN_UNREACHABLE;
    if (flow->append_failed_ms == 0)
        flow->append_failed_ms = now_ms;
    bool is_long = now_ms - flow->append_failed_ms >= HOLD_MS;
    /* A full shard still answers questions, so dropping the batch would only read it again. */
    if (is_long && call->status != STATUS_FULL)
        unsync(flow);
    call_pause(flow, is_long ? SLOW_PAUSE_MS : QUICK_PAUSE_MS);
}

static void on_done(struct mirror_call *call)
{
    struct mirror_flow *flow = CONTAINER_OF(call, struct mirror_flow, call);
    struct mirror_cursor cursor = { 0 };
    struct mirror_problem problem;
    bool has_answer = call->is_answered && call->answer.size_bytes == sizeof(cursor);
    enum status status = call->status;

    ASSERT(flow->is_calling);
    flow->is_calling = false;
    if (has_answer) {
        memcpy(&cursor, call->answer.base, sizeof(cursor));
        cursor.runner.name[sizeof(cursor.runner.name) - 1] = 0;
    }
    if (has_answer &&
        (status == STATUS_OK || status == STATUS_CONFLICT || status == STATUS_IN_USE)) {
        flow->append_failed_ms = 0;
        if (cursor.next == MIRROR_NO_OFFSET)
            on_no_lane(flow);
        else if (status == STATUS_IN_USE)
            on_leased(flow, &cursor);
        else
            on_cursor(flow, &cursor);
    } else if (mirror_link_is_transient(call) || status == STATUS_DENIED) {
        on_unavailable(flow, call); /* DENIED: that node has not seen the topic's mark yet */
    } else if ((status == STATUS_INVALID || status == STATUS_TOO_LARGE) && call->is_answered &&
               flow->batches != NULL && flow->batches->count > 0) {
        on_refused(flow);
    } else {
        call->status = status == STATUS_OK ? STATUS_CORRUPT : status;
        (void)mirror_target_explain(call, &problem);
        mirror_copy_track_stop(flow->copy, flow->track, &problem);
    }
    mirror_copy_step(flow);
}

/* ---- calls ----------------------------------------------------------------------------------- */

void mirror_copy_append_step(struct mirror_flow *flow)
{
    struct mirror_copy *copy = flow->copy;
    struct mirror_batch *batch = flow->batches;
    struct mirror_append *head = &flow->question;

    if (flow->is_calling || flow->is_call_paused || (flow->is_synced && batch == NULL))
        return;
    *head = (struct mirror_append){ .lane = flow->lane,
        .runner = copy->runner,
        .expected = flow->has_cursor ? flow->next : MIRROR_NO_OFFSET,
        .first = flow->next };
    if (!flow->has_cursor && flow->joins)
        head->expected = MIRROR_JOINS;
    flow->call = (struct mirror_call){ .verb = ASK_MIRROR_APPEND,
        .shard = flow->lane.shard,
        .bytes = bytes_make(head, sizeof(*head)),
        .deadline_ns = env_now_ns(copy->env) + APPEND_MS * MIRROR_NS_PER_MS,
        .done = on_done };
    if (batch != NULL) {
        /* The cursor only advances, and only a batch without messages moves it over a gap. */
        ASSERT(batch->count > 0 ? batch->first == flow->next : batch->first > flow->next);
        ASSERT(flow->is_synced);
        head->first = batch->first;
        head->last_time_ms = batch->last_time_ms;
        head->last_digest = batch->last_digest;
        memcpy(batch->bytes, head, sizeof(*head));
        batch->is_sealed = true;
        flow->call.bytes = bytes_make(batch->bytes, batch->used_bytes);
    }
    if (batch != NULL && batch->count == 0)
        flow->call.note = (struct ask_note){ .subject = bytes_from_text(flow->track->name),
            .detail = BYTES_LITERAL("accept-loss") };
    flow->is_calling = true;
    mirror_link_call(&copy->target->link, &flow->call);
}

void mirror_copy_append_cancel(struct mirror_flow *flow)
{
    if (flow->is_calling)
        mirror_link_cancel(&flow->call);
    env_timer_stop(flow->copy->env, &flow->call_timer);
    flow->is_calling = flow->is_call_paused = false;
}
