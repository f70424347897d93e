/* The reads of a copy (mirror_copy.h): whose turn it is, and what an answer means.
 *
 * A flow with a backlog waits for its turn and reserves memory for the answer. A flow that has read
 * everything waits at the source instead, without a reservation, because thousands may do so. If
 * such a read brings messages while the memory is used up, they are dropped and read again. */
#include <inttypes.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "tools/mirror/core/mirror_digest.h"
#include "tools/mirror/mirror_copy_private.h"
#include "tools/mirror/mirror_problem.h"

#define READ_MESSAGES_MAX   4096u
#define READ_BYTES_MIN      (16u << 10)
#define READ_AHEAD_BYTES    (MIRROR_BATCH_BYTES / 2) /* unsent; with more, a flow does not read */
#define MESSAGE_BYTES_GUESS (1u << 20)               /* before a topic's first read */
#define LATE_MESSAGES       64u /* may have arrived since the queue's end was seen */
#define READS_PER_S         8u  /* at least, with --rate: small reads keep the load even */
#define FAILURE_PAUSE_MS    1000u
#define EMPTY_PAUSE_MS      50u
/* Apache RocketMQ answers a waiting read when a message arrives, so the wait can be long. A TideMQ
 * source polls anyway, and short waits keep the lag of its idle queues exact. */
#define WAIT_MS_MAX      15000u
#define WAIT_MS_TIDEMQ   400u
#define WAIT_MS_PER_FLOW 5u

static void on_read(struct mirror_read *read);

/* ---- taking turns ---------------------------------------------------------------------------- */

static bool is_costly(const struct mirror_flow *flow)
{
    return flow->needs_check || flow->source_end > flow->read_offset;
}

/* Such a flow copies only what a look has seen, because later messages may come from a topic that
 * the picture lacks. */
static bool needs_origins(const struct mirror_flow *flow)
{
    return flow->track->kind != MIRROR_TOPIC && flow->copy->source->is_tidemq;
}

static bool wants_read(const struct mirror_flow *flow)
{
    size_t unsent_bytes = 0;

    if (needs_origins(flow) && !flow->needs_check && flow->read_offset == flow->known_end &&
        flow->read_failed_ms == 0)
        return false;
    for (const struct mirror_batch *batch = flow->batches; batch != NULL; batch = batch->next) {
        if (batch != flow->batches || !flow->is_calling)
            unsent_bytes += batch->used_bytes;
    }
    return flow->is_synced && flow->source != NULL && !flow->track->is_shut &&
           !flow->copy->is_ending && !flow->is_reading && !flow->is_read_paused &&
           unsent_bytes < READ_AHEAD_BYTES && !(flow->needs_drain && flow->batches != NULL);
}

static void turn_leave(struct mirror_flow *flow)
{
    if (flow->turns != NULL) /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): its list */
        DL_DELETE2(*flow->turns, flow, turn_prev, turn_next);
    flow->turns = NULL;
}

void mirror_copy_read_step(struct mirror_flow *flow)
{
    if (flow->turns != NULL || !wants_read(flow))
        return;
    flow->turns = is_costly(flow) ? &flow->copy->costly_turns : &flow->copy->cheap_turns;
    DL_APPEND2(*flow->turns, flow, turn_prev, turn_next);
}

static uint32_t message_bytes(const struct mirror_flow *flow)
{
    return flow->track->message_bytes != 0 ? flow->track->message_bytes : MESSAGE_BYTES_GUESS;
}

static uint32_t read_bytes(const struct mirror_flow *flow)
{
    const struct mirror_copy *copy = flow->copy;
    uint64_t size_bytes = MIRROR_COPY_READS_BYTES_MAX / u32_max(HASH_COUNT(copy->flows), 1);

    if (flow->needs_check)
        return 1;
    if (is_costly(flow))
        size_bytes =
            (u64_min(flow->source_end - flow->read_offset, READ_MESSAGES_MAX) + LATE_MESSAGES) *
            message_bytes(flow);
    size_bytes = u64_min(u64_max(size_bytes, READ_BYTES_MIN), MIRROR_BATCH_BYTES);
    if (copy->rate.bytes_per_s != 0)
        size_bytes = u64_min(size_bytes, copy->rate.bytes_per_s / READS_PER_S + 1);
    return (uint32_t)size_bytes;
}

static uint32_t wait_ms(const struct mirror_copy *copy)
{
    uint64_t short_ms = WAIT_MS_TIDEMQ + (uint64_t)WAIT_MS_PER_FLOW * HASH_COUNT(copy->flows);

    return copy->source->is_tidemq ? (uint32_t)u64_min(short_ms, WAIT_MS_MAX) : WAIT_MS_MAX;
}

static void read_start(struct mirror_flow *flow)
{
    struct mirror_copy *copy = flow->copy;

    ASSERT(!flow->is_reading);
    ASSERT(flow->reserved_bytes == 0);
    ASSERT(flow->read_offset >= flow->next);
    ASSERT(!flow->needs_check || flow->read_offset > 0);
    flow->read = (struct mirror_read){ .topic = flow->source,
        .queue = flow->source_index,
        .offset = flow->read_offset - flow->needs_check,
        .bytes_max = read_bytes(flow),
        .message_max = flow->needs_check ? 1 : READ_MESSAGES_MAX,
        /* After a failure, only an answer tells that the source is back. */
        .wait_ms = is_costly(flow) || flow->read_failed_ms != 0 ? 0 : wait_ms(copy),
        .done = on_read,
        .context = flow };
    if (is_costly(flow)) {
        flow->charged_bytes = flow->read.bytes_max;
        flow->reserved_bytes = flow->read.bytes_max + message_bytes(flow);
    }
    copy->reserved_bytes += flow->reserved_bytes;
    mirror_rate_charge(&copy->rate, flow->charged_bytes);
    flow->is_reading = true;
    flow->needs_drain = false;
    flow->read_began_ms = mirror_copy_now_ms(copy);
    copy->source->ops->read(copy->source, &flow->read);
}

static bool has_space(const struct mirror_copy *copy, const struct mirror_flow *flow)
{
    return copy->held_bytes < MIRROR_COPY_HELD_BYTES_MAX &&
           copy->reserved_bytes + read_bytes(flow) + message_bytes(flow) <=
               MIRROR_COPY_READS_BYTES_MAX;
}

static void on_rate_timer(struct env_timer *timer)
{
    mirror_copy_read_pump(CONTAINER_OF(timer, struct mirror_copy, rate_timer));
}

void mirror_copy_read_pump(struct mirror_copy *copy)
{
    while (copy->cheap_turns != NULL || copy->costly_turns != NULL) {
        struct mirror_flow *flow =
            copy->cheap_turns != NULL ? copy->cheap_turns : copy->costly_turns;

        /* The flow's state may have changed while it waited. */
        if (!wants_read(flow) || (flow == copy->cheap_turns && is_costly(flow))) {
            turn_leave(flow);
            mirror_copy_read_step(flow);
            continue;
        }
        if (is_costly(flow) && !has_space(copy, flow))
            return; /* the end of a read or of an append pumps again */
        uint64_t pause_ms = mirror_rate_wait_ms(&copy->rate, mirror_copy_now_ms(copy));
        if (pause_ms > 0) {
            env_timer_after_ms(copy->env, &copy->rate_timer, pause_ms, on_rate_timer);
            return;
        }
        turn_leave(flow);
        read_start(flow);
    }
}

static void read_end(struct mirror_flow *flow)
{
    ASSERT(flow->copy->reserved_bytes >= flow->reserved_bytes);
    flow->copy->reserved_bytes -= flow->reserved_bytes;
    mirror_rate_charge(&flow->copy->rate, -(int64_t)flow->charged_bytes);
    flow->reserved_bytes = flow->charged_bytes = 0;
    flow->is_reading = false;
}

void mirror_copy_read_cancel(struct mirror_flow *flow)
{
    if (flow->is_reading)
        flow->copy->source->ops->cancel(flow->copy->source, &flow->read);
    read_end(flow);
    turn_leave(flow);
    env_timer_stop(flow->copy->env, &flow->read_timer);
    flow->is_read_paused = false;
}

static void on_pause_timer(struct env_timer *timer)
{
    struct mirror_flow *flow = CONTAINER_OF(timer, struct mirror_flow, read_timer);

    flow->is_read_paused = false;
    mirror_copy_step(flow);
}

static void read_pause(struct mirror_flow *flow, uint64_t pause_ms)
{
    flow->is_read_paused = true;
    env_timer_after_ms(flow->copy->env, &flow->read_timer, pause_ms, on_pause_timer);
}

/* ---- what cannot be copied ------------------------------------------------------------------- */

/* Returns true if batches are left. The read is then repeated when they are stored, so that a topic
 * stops right before the message that is to blame. */
static bool drains_first(struct mirror_flow *flow)
{
    flow->needs_drain = flow->batches != NULL;
    return flow->needs_drain;
}

void mirror_copy_lose(struct mirror_flow *flow, uint64_t end, const char *why)
{
    struct mirror_track *track = flow->track;
    struct mirror_problem problem;
    char place[MIRROR_PLACE_BYTES];

    ASSERT(flow->batches == NULL);
    ASSERT(flow->read_offset == flow->next);
    ASSERT(end > flow->next);
    mirror_copy_place(flow, place);
    if (end - flow->next == 1)
        (void)mirror_problem_set(&problem, ADMIN_CONFLICT, NULL,
            "the message at offset %" PRIu64 " of %s %s", flow->next, place, why);
    else
        (void)mirror_problem_set(&problem, ADMIN_CONFLICT, NULL,
            "the %" PRIu64 " messages at offsets %" PRIu64 " to %" PRIu64 " of %s %s",
            end - flow->next, flow->next, end - 1, place, why);
    if (track->accepts_loss) {
        admin_note(flow->copy->target->meta->admin, "topic %s: loss accepted: %s", track->name,
            problem.why);
        mirror_copy_append_skip(flow, end);
        return;
    }
    (void)mirror_problem_hint(&problem,
        "to go on without what is lost, run the mirror again with --accept-loss '%s'", track->name);
    mirror_copy_track_stop(flow->copy, track, &problem);
}

static void on_expired(struct mirror_flow *flow, uint64_t end)
{
    if (!drains_first(flow))
        mirror_copy_lose(flow, end, "expired at the source before the copy");
}

static void on_unstorable(struct mirror_flow *flow, const char *reason)
{
    struct mirror_problem text;

    if (drains_first(flow))
        return;
    (void)mirror_problem_set(&text, ADMIN_CONFLICT, NULL, "cannot be stored: %s", reason);
    mirror_copy_lose(flow, flow->read_offset + 1, text.why);
}

/* A TideMQ topic or group that was deleted looks as if it had lost its messages. Only a later
 * picture can tell the two apart. Returns true if the flow waits for one. */
static bool awaits_picture(struct mirror_flow *flow)
{
    const struct mirror_picture *picture = flow->copy->picture;

    if (flow->uncertain_ms == 0)
        flow->uncertain_ms = mirror_copy_now_ms(flow->copy);
    if (picture != NULL &&
        (!flow->copy->source->is_tidemq || picture->began_ms > flow->uncertain_ms))
        return false;
    flow->needs_check = true;
    read_pause(flow, FAILURE_PAUSE_MS);
    return true;
}

/* The source's queue is not the one that was copied so far. */
static void on_replaced(struct mirror_flow *flow, const struct mirror_read *read)
{
    const struct mirror_picture *picture = flow->copy->picture;
    struct mirror_problem problem;
    char place[MIRROR_PLACE_BYTES], evidence[MIRROR_TEXT_BYTES];

    if (drains_first(flow) || awaits_picture(flow))
        return;
    mirror_copy_place(flow, place);
    if (read->status != STATUS_CORRUPT && read->status != STATUS_TOO_LARGE &&
        read->max_offset < flow->read_offset)
        (void)text_format(evidence, sizeof(evidence),
            "%s ends at offset %" PRIu64 " at the source, but the copy has reached %" PRIu64, place,
            read->max_offset, flow->read_offset);
    else
        (void)text_format(evidence, sizeof(evidence),
            "the message at offset %" PRIu64 " of %s is not the one that was copied", read->offset,
            place);
    (void)mirror_picture_explain_replaced(
        picture, flow->track->kind, bytes_from_text(flow->track->name), evidence, &problem);
    mirror_copy_track_stop(flow->copy, flow->track, &problem);
}

/* A topic that the source does not know is the owner's case: its next catalog shows why. */
static void on_failure(struct mirror_flow *flow, const struct mirror_problem *problem)
{
    if (problem->code != ADMIN_UNREACHABLE && problem->code != ADMIN_NOT_FOUND) {
        if (!drains_first(flow))
            mirror_copy_track_stop(flow->copy, flow->track, problem);
        return;
    }
    flow->copy->read_problem = *problem;
    if (flow->read_failed_ms == 0)
        flow->read_failed_ms = mirror_copy_now_ms(flow->copy);
    flow->needs_check = flow->read_offset > 0; /* a broker may come back with less than it had */
    read_pause(flow, FAILURE_PAUSE_MS);
}

/* ---- answers --------------------------------------------------------------------------------- */

/* After a loss and at the beginning of a lane there is no digest, so only the bounds count. */
static void on_check(struct mirror_flow *flow, const struct mirror_read *read)
{
    bool has_message = read->message_count > 0 && read->messages[0].offset == read->offset;

    if (has_message && flow->read_digest != 0 &&
        mirror_digest(&read->messages[0]) != flow->read_digest)
        on_replaced(flow, read);
    else if (has_message || read->message_count > 0 || read->offset < read->min_offset)
        flow->needs_check = false; /* an expired message cannot be compared */
    else
        read_pause(flow, EMPTY_PAUSE_MS);
    if (!flow->needs_check)
        flow->uncertain_ms = 0;
}

/* Returns the message as the shard wants it (net/proto/mirror.h). */
static struct record_message message_for_target(
    const struct mirror_flow *flow, const struct record_message *message)
{
    const struct mirror_picture *picture = flow->copy->picture;
    struct record_message made = *message;
    const struct meta_topic *origin =
        flow->track->kind != MIRROR_TOPIC && message->has_origin_topic && picture != NULL
            ? mirror_picture_row(picture, message->origin_topic)
            : NULL;

    made.topic.value = origin != NULL ? origin->id.value : 0;
    made.classic.origin.value = 0;
    if (flow->track->kind == MIRROR_DEAD) /* see net/proto/mirror_retries.h */
        made.queue = (uint32_t)flow->source_id.value;
    return made;
}

static void on_messages(struct mirror_flow *flow, const struct mirror_read *read, size_t all_bytes)
{
    if (read->messages[0].offset > flow->read_offset) {
        on_expired(flow, read->messages[0].offset);
        return;
    }
    for (uint32_t i = 0; i < read->message_count; i++) {
        const struct record_message message = message_for_target(flow, &read->messages[i]);
        size_t bound_bytes = record_message_check(&message);

        if (message.offset != flow->read_offset) {
            read_pause(flow, EMPTY_PAUSE_MS); /* the next read meets the gap */
            return;
        }
        if (needs_origins(flow) && (message.offset >= flow->known_end ||
                                       mirror_copy_awaits_origin(flow->copy, message.origin_topic,
                                           (struct topic_id){ 0 }))) {
            if (message.offset != flow->known_end)
                read_pause(flow, FAILURE_PAUSE_MS);
            return;
        }
        if (bound_bytes == 0) {
            on_unstorable(flow, "its body or its properties are larger than TideMQ allows");
            return;
        }
        mirror_copy_append_add(flow, &message, bound_bytes, all_bytes);
        all_bytes -= u64_min(bound_bytes, all_bytes);
    }
}

/* Charges the rate and notes the messages' size. Returns the upper bound of all their records. */
static size_t messages_measure(struct mirror_flow *flow, const struct mirror_read *read)
{
    size_t all_bytes = 0, largest_bytes = 0;

    for (uint32_t i = 0; i < read->message_count; i++) {
        size_t size_bytes = record_message_bytes(&read->messages[i]);

        all_bytes += size_bytes;
        largest_bytes = u64_max(largest_bytes, size_bytes);
    }
    if (largest_bytes > 0)
        flow->track->message_bytes = (uint32_t)u64_min(largest_bytes, BLOCK_RAW_BYTES_MAX);
    mirror_rate_charge(&flow->copy->rate, (int64_t)all_bytes);
    return all_bytes;
}

static void on_answer(struct mirror_flow *flow, struct mirror_read *read, bool is_reserved)
{
    struct mirror_copy *copy = flow->copy;

    if (read->status != STATUS_OK)
        read->message_count = 0;
    size_t all_bytes = messages_measure(flow, read);
    if (read->message_count > 0)
        read->max_offset =
            u64_max(read->max_offset, read->messages[read->message_count - 1].offset + 1);
    flow->read_failed_ms = 0;
    flow->source_end = read->max_offset;
    if (read->max_offset < flow->read_offset) {
        on_replaced(flow, read);
        return;
    }
    mirror_lag_mark(&flow->lag, read->max_offset, flow->read_began_ms);
    if (flow->needs_check)
        on_check(flow, read);
    else if (read->message_count == 0 && read->offset < read->min_offset)
        on_expired(flow, read->min_offset);
    else if (read->message_count == 0 && (is_reserved || read->max_offset == read->offset))
        read_pause(flow, EMPTY_PAUSE_MS); /* a source that does not wait must not make us spin */
    else if (read->message_count > 0 &&
             (is_reserved || copy->held_bytes < MIRROR_COPY_HELD_BYTES_MAX))
        on_messages(flow, read, all_bytes);
    if (!flow->needs_check)
        mirror_lag_pass(&flow->lag, flow->next);
}

static void on_read(struct mirror_read *read)
{
    struct mirror_flow *flow = (struct mirror_flow *)read->context;
    bool is_reserved = flow->reserved_bytes > 0;

    ASSERT(flow->is_reading);
    read_end(flow);
    if (read->status == STATUS_OK || read->status == STATUS_NOT_FOUND) {
        on_answer(flow, read, is_reserved);
    } else if (read->status != STATUS_TOO_LARGE && read->status != STATUS_CORRUPT) {
        on_failure(flow, read->problem);
    } else {
        flow->read_failed_ms = 0;
        if (flow->needs_check && flow->read_digest == 0)
            flow->needs_check = false; /* the loss of that message was accepted */
        else if (flow->needs_check)
            on_replaced(flow, read);
        else
            on_unstorable(flow, read->problem->why);
    }
    mirror_copy_step(flow);
}
