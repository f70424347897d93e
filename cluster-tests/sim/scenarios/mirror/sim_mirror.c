/* See sim_mirror.h. This file has the source, the course of a run, and the judgement at its end. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/mirror/sim_mirror_model.h"

#define MS           UINT64_C(1000000)
#define TICK_MS      40u
#define COMMAND_MS   3000u
#define PATIENCE_MS  3000u   /* after the heal, for positions that can never be confirmed */
#define DRAIN_MS_MAX 120000u /* leases and invisible times run out */

void sim_mirror_fail(struct sim_mirror *mirror, const char *format, ...)
{
    va_list args;

    if (mirror->why[0] != 0)
        return;
    va_start(args, format);
    (void)vsnprintf(mirror->why, sizeof(mirror->why), format, args);
    va_end(args);
    sim_world_say(mirror->world, "%s", mirror->why);
}

static void run_ms(struct sim_mirror *mirror, uint64_t ms)
{
    sim_world_run_until(mirror->world, env_sim_now_ns(mirror->world->sim) + ms * MS);
}

/* ---- the source ------------------------------------------------------------------------------ */

struct record_message sim_mirror_message(const struct sim_mirror *mirror,
    struct sim_mirror_name name, char id[SIM_MIRROR_ID_BYTES], uint8_t body[SIM_MIRROR_BODY_BYTES])
{
    struct prng prng;

    prng_init(&prng, name.offset * 16 + name.queue);
    size_t size_bytes = 1 + (size_t)prng_below(&prng,
                                u64_min(mirror->world->options.body_bytes, SIM_MIRROR_BODY_BYTES));
    for (size_t i = 0; i < size_bytes; i++)
        body[i] = (uint8_t)(i % 23 == 0 ? prng_next(&prng) : 'a' + i % 23);
    (void)text_format(
        id, SIM_MIRROR_ID_BYTES, SIM_ID_FORMAT, name.queue, (unsigned long long)name.offset);
    return (struct record_message){ .message_id = bytes_from_text(id),
        .message_type = META_TOPIC_NORMAL,
        .body_encoding = V2_ENUM(ENCODING__IDENTITY),
        .born_time_ms = 1,
        .body = bytes_make(body, size_bytes) };
}

uint64_t sim_mirror_count(const struct sim_mirror_queue *queue, uint64_t offset)
{
    uint64_t lost_count =
        u64_min(u64_max(offset, queue->lost_first), queue->lost_end) - queue->lost_first;

    return offset - queue->first - lost_count;
}

static void source_step(struct sim_mirror *mirror)
{
    struct sim_mirror_queue *queue =
        &mirror->queues[prng_below(&mirror->prng, mirror->queue_count)];

    queue->end =
        u64_min(queue->end + prng_below(&mirror->prng, 5), queue->first + SIM_MIRROR_SOURCE_MAX);
    if (!mirror->has_left)
        queue->committed += prng_below(&mirror->prng, queue->end - queue->committed + 1);
}

/* ---- the operator ---------------------------------------------------------------------------- */

static struct meta_row topic_row(const struct sim_mirror *mirror, enum meta_mirror state)
{
    return (struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .instance = mirror->op->instance,
            .name = BYTES_LITERAL(SIM_MIRROR_TOPIC),
            .queue_count = mirror->queue_count,
            .mirror = (uint8_t)state,
            .mirror_source = BYTES_LITERAL("a model") } };
}

static void on_switched(struct meta_client_call *call)
{
    struct sim_mirror *mirror = (struct sim_mirror *)call->context;

    mirror->is_switch_open = false;
    mirror->is_switched = call->status == STATUS_OK;
    sim_world_say(mirror->world, "mirror: switch: %s", status_name(call->status));
}

static void switch_start(struct sim_mirror *mirror)
{
    for (uint32_t i = 0; i < mirror->queue_count && !mirror->is_switching; i++)
        mirror->queues[i].equal_end = mirror->queues[i].copied_end;
    mirror->is_switching = mirror->is_switch_open = true;
    mirror->switching = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_TOPIC_MIRROR, .row = topic_row(mirror, META_MIRROR_SWITCHED) },
        .deadline_ns = env_now_ns(mirror->env) + COMMAND_MS * MS,
        .done = on_switched,
        .context = mirror };
    meta_client_call(mirror->op->meta, &mirror->switching);
}

/* A producer that wrote into a queue before its lane began would keep the mirror out for ever. */
static bool has_all_lanes(const struct sim_mirror *mirror)
{
    for (uint32_t i = 0; i < mirror->queue_count; i++) {
        if (mirror->queues[i].copied_end == MIRROR_NO_OFFSET)
            return false;
    }
    return true;
}

static bool are_confirmed(const struct sim_mirror *mirror)
{
    for (uint32_t i = 0; i < mirror->queue_count; i++) {
        const struct sim_mirror_queue *queue = &mirror->queues[i];

        if (!queue->is_confirmed && queue->lost_first == queue->lost_end)
            return false;
    }
    return true;
}

static void on_timer(struct env_timer *timer)
{
    struct sim_mirror *mirror = CONTAINER_OF(timer, struct sim_mirror, timer);
    uint64_t now_ms = sim_world_now_ms(mirror->world);

    if (!mirror->is_healed)
        source_step(mirror);
    mirror->has_left |= now_ms >= mirror->leave_ms;
    mirror->is_moved |= mirror->has_left && (!mirror->is_patient || are_confirmed(mirror));
    if (now_ms >= mirror->switch_ms && !mirror->is_switched && !mirror->is_switch_open &&
        has_all_lanes(mirror))
        switch_start(mirror);
    env_timer_after_ms(mirror->env, &mirror->timer, TICK_MS, on_timer);
}

/* ---- the beginning --------------------------------------------------------------------------- */

static void make_rows(struct sim_mirror *mirror)
{
    const char *const names[] = { [SIM_MIRROR_MOVER] = "mover", [SIM_MIRROR_READER] = "reader" };
    struct meta_row row = topic_row(mirror, META_MIRROR_FOLLOWING);
    enum status status = sim_operator_command(mirror->op, &row, META_TOPIC_MIRROR);

    for (size_t i = 0; i < ARRAY_COUNT(names) && status == STATUS_OK; i++) {
        row = (struct meta_row){ .table = META_TABLE_GROUP,
            .group = { .instance = mirror->op->instance,
                .name = bytes_from_text(names[i]),
                .max_attempts = 1000 } };
        status = sim_operator_command(mirror->op, &row, META_GROUP_CREATE);
    }
    ASSERT(status == STATUS_OK); /* no fault has begun */
    run_ms(mirror, 1000);
}

static void make_queues(struct sim_mirror *mirror)
{
    struct cluster_view *view = sim_world_node(mirror->world, SIM_COMPUTE, 1)->compute->view;
    const struct view_topic *topic =
        cluster_view_topic(view, mirror->op->instance, BYTES_LITERAL(SIM_MIRROR_TOPIC));
    const struct view_group *group =
        cluster_view_group(view, mirror->op->instance, BYTES_LITERAL("mover"));

    ASSERT(topic != NULL && group != NULL);
    mirror->mover = group->id;
    for (uint32_t i = 0; i < mirror->queue_count; i++) {
        struct sim_mirror_queue *queue = &mirror->queues[i];

        queue->first = prng_below(&mirror->prng, UINT64_C(1) << 20 * prng_below(&mirror->prng, 3));
        queue->end = queue->first + prng_below(&mirror->prng, 40);
        queue->committed = queue->lost_first = queue->lost_end = queue->first;
        queue->copied_end = queue->uncertain_min = MIRROR_NO_OFFSET;
        queue->lane = (struct mirror_lane){ topic->id, prng_next(&mirror->prng), i,
            view_topic_shard(topic,
                &(struct view_instance){
                    .initial_shard_count = (uint32_t)mirror->world->options.shards },
                i) };
    }
    if (prng_chance(&mirror->prng, 500)) {
        struct sim_mirror_queue *queue = &mirror->queues[0];

        queue->lost_first = queue->first + 1 + prng_below(&mirror->prng, 50);
        queue->lost_end = queue->lost_first + 1 + prng_below(&mirror->prng, 10);
    }
}

static void start_clients(struct sim_mirror *mirror)
{
    const enum sim_mirror_role roles[] = { SIM_MIRROR_MOVER, SIM_MIRROR_MOVER, SIM_MIRROR_READER,
        SIM_MIRROR_PRODUCER };
    struct sim_clients *clients = mirror->clients;

    clients->mirror = mirror;
    for (size_t i = 0; i < ARRAY_COUNT(roles); i++) {
        sim_client_add(clients, SIM_MIRROR_CLIENT, 0, roles[i]);
        clients->processes[clients->process_count - 1].is_on = true;
        sim_client_next(&clients->processes[clients->process_count - 1], 1);
    }
    mirror->peers = rpc_peers_create(&(struct rpc_peers_options){ .env = mirror->env,
        .role = TLS_ROLE_COMPUTE,
        .tls = mirror->world->operator_tls,
        .cluster = mirror->world->cluster });
    for (uint32_t i = 1; i <= mirror->world->options.compute; i++) {
        struct env_address address = { .port = 9721 };

        (void)text_format(address.host, sizeof(address.host), "c%u", i);
        rpc_peers_node(
            mirror->peers, sim_world_node(mirror->world, SIM_COMPUTE, i)->uuid, &address);
    }
    for (uint32_t i = 0; i < SIM_MIRROR_RUNNERS; i++)
        sim_mirror_runner_start(mirror, i);
}

struct sim_mirror *sim_mirror_start(struct sim_operator *op, struct sim_clients *clients)
{
    struct sim_world *world = op->world;
    struct sim_mirror *mirror =
        (struct sim_mirror *)mem_alloc(world->operator_env->mem, sizeof(*mirror));
    uint64_t span_ms = world->options.seconds * 1000;

    mirror->op = op;
    mirror->clients = clients;
    mirror->world = world;
    mirror->env = world->operator_env;
    mirror->queue_count = (uint32_t)u64_min(world->options.queues, SIM_MIRROR_QUEUES_MAX);
    prng_init(&mirror->prng, world->options.seed ^ 0x312202u);
    make_rows(mirror);
    make_queues(mirror);
    mirror->leave_ms = sim_world_now_ms(world) + prng_below(&mirror->prng, span_ms * 2 / 3 + 1);
    mirror->switch_ms = mirror->leave_ms + prng_below(&mirror->prng, span_ms / 2 + 1);
    mirror->is_patient = prng_chance(&mirror->prng, 700);
    start_clients(mirror);
    on_timer(&mirror->timer);
    return mirror;
}

/* ---- the end --------------------------------------------------------------------------------- */

/* The queue's offset here, counted from its first, from which on the group must get everything. */
static uint64_t owed_from(const struct sim_mirror_queue *queue, enum sim_mirror_role group)
{
    return group == SIM_MIRROR_READER ? 0 : sim_mirror_count(queue, queue->committed);
}

/* Whether the group has got as many messages as it is owed. Messages that it had consumed at the
 * source may stand between them after the switch, and it gets those too. */
static bool has_got_all(const struct sim_mirror *mirror, enum sim_mirror_role group)
{
    for (uint32_t i = 0; i < mirror->queue_count; i++) {
        const struct sim_mirror_queue *queue = &mirror->queues[i];

        for (uint64_t at = owed_from(queue, group); queue->first + at < queue->max_offset; at++) {
            if (at >= SIM_MIRROR_PLACES_MAX || !queue->places[at].is_got[group])
                return false;
        }
    }
    return true;
}

static bool is_caught_up(const struct sim_mirror *mirror)
{
    for (uint32_t i = 0; i < mirror->queue_count; i++) {
        if (mirror->queues[i].copied_end != mirror->queues[i].end)
            return false;
    }
    return mirror->is_switched;
}

/* Waits until the ends of the queues have been told anew, and the group has got all before them. */
static bool await_group(struct sim_mirror *mirror, enum sim_mirror_role group)
{
    uint64_t wanted_count = mirror->cursors_count + SIM_MIRROR_RUNNERS + 1;

    for (uint64_t ms = 0; ms < DRAIN_MS_MAX && mirror->why[0] == 0; ms += 100) {
        if (mirror->cursors_count >= wanted_count && has_got_all(mirror, group))
            return true;
        run_ms(mirror, 100);
    }
    return mirror->why[0] != 0;
}

const char *sim_mirror_drain(struct sim_mirror *mirror)
{
    mirror->is_healed = true;
    for (uint64_t ms = 0; !is_caught_up(mirror) && mirror->why[0] == 0; ms += 100) {
        if (ms >= DRAIN_MS_MAX)
            return "the mirror has not caught up, or the topic was not switched";
        run_ms(mirror, 100);
        sim_operator_replace(mirror->op);
    }
    for (uint64_t ms = 0; !mirror->is_moved && ms < PATIENCE_MS; ms += 100)
        run_ms(mirror, 100);
    mirror->is_moved = true;
    if (!await_group(mirror, SIM_MIRROR_MOVER))
        sim_mirror_fail(
            mirror, "the group misses a message that it had not consumed at the source");
    return NULL;
}

static bool is_calling(const struct sim_mirror *mirror)
{
    for (uint32_t i = 0; i < SIM_MIRROR_RUNNERS; i++) {
        if (mirror->runners[i].is_calling)
            return true;
    }
    return mirror->is_switch_open;
}

static void on_closed(void *context)
{
    ((struct sim_mirror *)context)->is_closed = true;
}

const char *sim_mirror_audit(struct sim_mirror *mirror)
{
    mirror->is_auditing = true;
    bool is_read = await_group(mirror, SIM_MIRROR_READER);

    mirror->is_stopped = true;
    env_timer_stop(mirror->env, &mirror->timer);
    for (uint32_t i = 0; i < SIM_MIRROR_RUNNERS; i++)
        env_timer_stop(mirror->env, &mirror->runners[i].timer);
    sim_client_stop(mirror->clients);
    while (is_calling(mirror))
        run_ms(mirror, 10);
    rpc_peers_close(mirror->peers, on_closed, mirror);
    while (!mirror->is_closed)
        run_ms(mirror, 1);
    return is_read ? NULL : "the topic could not be read to its end";
}

/* Strikes the producer's messages off `is_sent`. The others must be the source's, in order. */
static void judge_queue(struct sim_mirror *mirror, uint32_t number)
{
    const struct sim_mirror_queue *queue = &mirror->queues[number];
    uint64_t count = 0;

    for (uint64_t at = 0; at < SIM_MIRROR_PLACES_MAX; at++) {
        const struct sim_mirror_place *place = &queue->places[at];

        if (!place->is_got[SIM_MIRROR_READER])
            continue;
        if (place->name.queue == SIM_MIRROR_SENT)
            mirror->is_sent[place->name.offset] = false;
        else if (sim_mirror_count(queue, place->name.offset) != count++)
            sim_mirror_fail(mirror, "queue %u has source offset %" PRIu64 " twice or out of order",
                number, place->name.offset);
    }
    if (count != sim_mirror_count(queue, queue->end))
        sim_mirror_fail(mirror, "queue %u has %" PRIu64 " copies of %" PRIu64 " messages", number,
            count, sim_mirror_count(queue, queue->end));
}

const char *sim_mirror_judge(struct sim_mirror *mirror)
{
    const struct sim_options *options = &mirror->world->options;
    uint64_t sent_count = mirror->clients->sends_ok;

    sim_world_say(mirror->world,
        "mirror: %" PRIu64 " conflicts, %" PRIu64 " kills, %" PRIu64 " sends refused, %" PRIu64
        " accepted, %" PRIu64 " deliveries",
        mirror->conflict_count, mirror->kill_count, mirror->refused_count, sent_count,
        mirror->clients->got);
    if (!is_caught_up(mirror) || !has_got_all(mirror, SIM_MIRROR_READER))
        return mirror->why[0] != 0 ? mirror->why : NULL; /* the run has not come to its end */
    for (uint32_t i = 0; i < mirror->queue_count; i++)
        judge_queue(mirror, i);
    for (uint32_t i = 0; i < SIM_MIRROR_SENDS_MAX; i++) {
        if (mirror->is_sent[i])
            sim_mirror_fail(mirror, "send %u was accepted after the switch, and is lost", i);
    }
    if (options->faults == 0 && options->seconds >= 10 &&
        (mirror->conflict_count == 0 || mirror->kill_count == 0))
        sim_mirror_fail(mirror, "a run without faults had no conflict, or no runner was killed");
    return mirror->why[0] != 0 ? mirror->why : NULL;
}

void sim_mirror_destroy(struct sim_mirror *mirror)
{
    mirror->clients->mirror = NULL;
    mem_free(mirror->env->mem, mirror);
}
