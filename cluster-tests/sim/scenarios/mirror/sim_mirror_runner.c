/* A process of the mirror (sim_mirror.h). It has one call at a time, to any compute node, and knows
 * only what the shards have told it since its last start. */
#include <inttypes.h>

#include "base/assert.h"
#include "cluster-tests/sim/scenarios/mirror/sim_mirror_model.h"

#define MS            UINT64_C(1000000)
#define CALL_MS       2000u
#define PAUSE_MS_MAX  60u
#define BATCH_MAX     12u
#define REQUEST_BYTES (sizeof(struct mirror_append) + BATCH_MAX * (SIM_MIRROR_BODY_BYTES + 256))

static void on_timer(struct env_timer *timer);

static void restart(struct sim_mirror_runner *runner)
{
    bool has_own_id = !runner->mirror->is_healed && prng_chance(&runner->prng, 50);

    runner->self.id = has_own_id ? 2 + prng_below(&runner->prng, 1000) : 1;
    runner->has_cursors = false;
}

/* ---- answers --------------------------------------------------------------------------------- */

static void take_cursor(struct sim_mirror_runner *runner, const struct mirror_cursor *cursor)
{
    struct sim_mirror *mirror = runner->mirror;
    uint32_t number = cursor->lane.queue;

    ASSERT(number < mirror->queue_count);
    struct sim_mirror_queue *queue = &mirror->queues[number];
    runner->next[number] = cursor->next;
    if (cursor->next == MIRROR_NO_OFFSET)
        return;
    if (cursor->next > queue->end || cursor->next < queue->first ||
        cursor->copied_count != sim_mirror_count(queue, cursor->next) ||
        cursor->copied_count + cursor->skipped_count != cursor->next - queue->first)
        sim_mirror_fail(
            mirror, "the cursor of queue %u counts other messages than the source has", number);
    if (queue->copied_end == MIRROR_NO_OFFSET || cursor->next > queue->copied_end)
        queue->copied_end = cursor->next;
    queue->max_offset = u64_max(queue->max_offset, cursor->max_offset);
}

/* An answer about this queue must include all that any runner was told before the call began. */
static void check_not_back(struct sim_mirror_runner *runner, uint32_t number)
{
    uint64_t before = runner->copied_ends[number], now = runner->next[number];

    if (before != MIRROR_NO_OFFSET && (now == MIRROR_NO_OFFSET || now < before))
        sim_mirror_fail(runner->mirror, "the cursor of queue %u has gone back", number);
}

static void take_cursors(struct sim_mirror_runner *runner, struct bytes bytes)
{
    struct mirror_cursor cursor;

    for (struct reader in = { bytes }; reader_copy(&in, &cursor, sizeof(cursor)) == STATUS_OK;) {
        take_cursor(runner, &cursor);
        check_not_back(runner, cursor.lane.queue);
    }
}

static void take_positions(struct sim_mirror_runner *runner, struct bytes bytes)
{
    struct sim_mirror *mirror = runner->mirror;
    struct mirror_position position;

    for (struct reader in = { bytes };
        reader_copy(&in, &position, sizeof(position)) == STATUS_OK;) {
        ASSERT(position.lane.queue < mirror->queue_count);
        struct sim_mirror_queue *queue = &mirror->queues[position.lane.queue];

        if (position.outcome == MIRROR_POSITION_MOVED && !mirror->is_moved)
            sim_mirror_fail(mirror, "a group that has not consumed here is said to have moved");
        if (runner->is_question && position.outcome == MIRROR_POSITION_COPIED && !mirror->is_moved)
            queue->is_confirmed = true;
    }
}

/* Returns whether every shard has answered OK. */
static bool take_answers(struct sim_mirror_runner *runner, struct reader in)
{
    struct sim_mirror *mirror = runner->mirror;
    struct ask_answer answer;
    bool is_whole = true;

    while (ask_answer_next(&in, &answer) == STATUS_OK) {
        is_whole &= answer.status == STATUS_OK;
        mirror->conflict_count += answer.status == STATUS_CONFLICT;
        if (answer.status == STATUS_INVALID || answer.status == STATUS_TOO_LARGE)
            sim_mirror_fail(
                mirror, "%s was refused: %s", ask_name(runner->verb), status_name(answer.status));
        if (runner->verb == ASK_MIRROR_POSITIONS)
            take_positions(runner, answer.bytes);
        else if (runner->verb != ASK_MIRROR_REPORT) /* whose answer nothing proves */
            take_cursors(runner, answer.bytes);
    }
    return is_whole;
}

static void on_answer(struct rpc_call *call)
{
    struct sim_mirror_runner *runner = CONTAINER_OF(call, struct sim_mirror_runner, call);
    struct sim_mirror *mirror = runner->mirror;
    bool is_whole =
        call->status == STATUS_OK && take_answers(runner, (struct reader){ call->answer });

    for (uint32_t i = 0; i < mirror->queue_count; i++) {
        struct sim_mirror_queue *queue = &mirror->queues[i];

        if (runner->verb == ASK_MIRROR_CURSORS && is_whole)
            check_not_back(runner, i);
        if (runner->verb == ASK_MIRROR_POSITIONS && !is_whole)
            queue->uncertain_min = u64_min(queue->uncertain_min, runner->commits[i]);
    }
    if (runner->verb == ASK_MIRROR_CURSORS) {
        runner->has_cursors = is_whole;
        mirror->cursors_count += is_whole;
    }
    mem_free(mirror->env->mem, runner->payload);
    runner->is_calling = runner->is_early = false;
    mirror->kill_count += runner->is_killed;
    if (runner->is_killed || (mirror->is_healed && runner->self.id != 1))
        restart(runner);
    if (!mirror->is_stopped)
        env_timer_after_ms(mirror->env, &runner->timer,
            (mirror->is_auditing ? 200 : 1) + prng_below(&runner->prng, PAUSE_MS_MAX), on_timer);
}

/* ---- requests -------------------------------------------------------------------------------- */

/* Returns false if the runner believes that the queue has nothing to copy. */
static bool append_write(struct sim_mirror_runner *runner, uint32_t number, struct writer *out)
{
    const struct sim_mirror_queue *queue = &runner->mirror->queues[number];
    struct mirror_append head = { .lane = queue->lane,
        .runner = runner->self,
        .expected = runner->next[number],
        .first = runner->next[number] == MIRROR_NO_OFFSET ? queue->first : runner->next[number] };
    uint8_t body[SIM_MIRROR_BODY_BYTES];
    char id[SIM_MIRROR_ID_BYTES];

    if (head.expected == queue->end)
        return false;
    if (head.first >= queue->lost_first && head.first < queue->lost_end)
        head.first = u64_min(queue->lost_end, queue->end);
    uint64_t end = u64_min(head.first + prng_below(&runner->prng, BATCH_MAX + 1), queue->end);
    if (head.first < queue->lost_end)
        end = u64_min(end, u64_max(queue->lost_first, head.first));
    writer_copy(out, &head, sizeof(head));
    for (uint64_t offset = head.first; offset < end; offset++) {
        const struct record_message message = sim_mirror_message(
            runner->mirror, (struct sim_mirror_name){ number, offset }, id, body);

        record_message_encode(out, &message);
    }
    return true;
}

static void positions_write(struct sim_mirror_runner *runner, struct writer *out)
{
    const struct sim_mirror *mirror = runner->mirror;

    runner->is_early = !mirror->has_left;
    runner->is_question = prng_chance(&runner->prng, 400);
    /* An older position that is still on its way would undo what the question confirms. */
    for (uint32_t i = 0; i < SIM_MIRROR_RUNNERS; i++)
        runner->is_question &= !mirror->runners[i].is_early;
    for (uint32_t i = 0; i < mirror->queue_count; i++) {
        const struct mirror_position position = { .lane = mirror->queues[i].lane,
            .group = mirror->mover,
            .source_offset = mirror->queues[i].committed,
            .is_question = runner->is_question };

        runner->commits[i] = position.source_offset;
        writer_copy(out, &position, sizeof(position));
    }
}

static void report_write(const struct sim_mirror_runner *runner, struct writer *out)
{
    const struct sim_mirror *mirror = runner->mirror;

    writer_copy(out, &runner->self, sizeof(runner->self));
    for (uint32_t i = 0; i < mirror->queue_count; i++) {
        const struct mirror_report report = { mirror->queues[i].lane, mirror->queues[i].end, 0 };

        writer_copy(out, &report, sizeof(report));
    }
}

/* Chooses the verb and writes its request. Returns the shard to ask. */
static uint32_t request_write(struct sim_mirror_runner *runner, struct writer *out)
{
    const struct sim_mirror *mirror = runner->mirror;
    uint32_t number = (uint32_t)prng_below(&runner->prng, mirror->queue_count);
    uint64_t lot = prng_below(&runner->prng, 100);

    if (!runner->has_cursors || mirror->is_auditing || (mirror->is_healed && lot >= 90)) {
        runner->verb = ASK_MIRROR_CURSORS;
        for (uint32_t i = 0; i < mirror->queue_count; i++)
            runner->next[i] = MIRROR_NO_OFFSET;
    } else if (lot < 75 && append_write(runner, number, out)) {
        runner->verb = ASK_MIRROR_APPEND;
        return mirror->queues[number].lane.shard;
    } else if (lot % 2 == 0) {
        runner->verb = ASK_MIRROR_POSITIONS;
        positions_write(runner, out);
    } else {
        runner->verb = ASK_MIRROR_REPORT;
        report_write(runner, out);
    }
    return ASK_EVERY_SHARD;
}

static void on_timer(struct env_timer *timer)
{
    struct sim_mirror_runner *runner = CONTAINER_OF(timer, struct sim_mirror_runner, timer);
    struct sim_mirror *mirror = runner->mirror;
    uint8_t bytes[REQUEST_BYTES];
    struct writer inner = writer_make(bytes, sizeof(bytes));
    struct ask_request request = { .instance = mirror->op->instance,
        .shard = request_write(runner, &inner),
        .note = { .subject = BYTES_LITERAL(SIM_MIRROR_TOPIC), .is_sequel = true } };

    request.verb = runner->verb;
    request.bytes = writer_slice(&inner);
    runner->payload = (uint8_t *)mem_alloc(mirror->env->mem, ask_request_bytes(&request));
    struct writer out = writer_make(runner->payload, ask_request_bytes(&request));
    ask_request_encode(&out, &request);
    ASSERT(!inner.failed && !out.failed);
    for (uint32_t i = 0; i < mirror->queue_count; i++)
        runner->copied_ends[i] = mirror->queues[i].copied_end;
    /* To the cluster, a process that is killed is a call that ends before its answer. */
    runner->is_killed =
        runner->verb == ASK_MIRROR_APPEND && !mirror->is_healed && prng_chance(&runner->prng, 100);
    uint64_t call_ms = runner->is_killed ? 1 + prng_below(&runner->prng, 10) : CALL_MS;
    uint32_t compute = 1 + (uint32_t)prng_below(&runner->prng, mirror->world->options.compute);
    runner->is_calling = true;
    runner->call = (struct rpc_call){ .method = ASK_OPERATOR,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(mirror->env) + call_ms * MS,
        .done = on_answer };
    rpc_peers_call(
        mirror->peers, sim_world_node(mirror->world, SIM_COMPUTE, compute)->uuid, &runner->call);
}

void sim_mirror_runner_start(struct sim_mirror *mirror, uint32_t number)
{
    struct sim_mirror_runner *runner = &mirror->runners[number];

    runner->mirror = mirror;
    runner->self = (struct mirror_runner){ .name = "a runner" };
    prng_init(&runner->prng, prng_next(&mirror->prng));
    restart(runner);
    env_timer_after_ms(mirror->env, &runner->timer, 1 + number, on_timer);
}
