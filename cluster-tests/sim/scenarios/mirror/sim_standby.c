/* See sim_standby.h. An actor has one call at a time, and each answer leads to its next call. A
 * message's id and body are its value. The source gets its timers as live copies, which need no
 * client. */
#include "cluster-tests/sim/scenarios/mirror/sim_standby.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/text.h"
#include "net/proto/mirror.h"
#include "net/proto/mirror_read.h"
#include "net/proto/mirror_timers.h"

#define MS            UINT64_C(1000000)
#define VALUES_MAX    1024u
#define ACTORS        4u
#define DELAY_MS_MAX  2500u
#define STALL_MS_MAX  1000u
#define CALL_MS       2000u
#define DRAIN_MS_MAX  300000u
#define REQUEST_BYTES (512u << 10) /* the events of all values fit, also if they were carried */

enum side { SOURCE, TARGET, SIDE_COUNT };

struct value {
    uint64_t due_ms;
    uint64_t origin, number; /* at the source; origin 0: no runner has seen the timer */
    bool is_copied, is_recall_tried, is_recall_copied;
    uint32_t counts[SIDE_COUNT];
};

struct actor {
    struct sim_standby *standby;
    struct env_timer timer, stall;
    struct rpc_call call;
    void (*next)(struct actor *actor, struct reader answer); /* NULL: the errand is over */
    bool is_calling, is_fine;
    struct writer request; /* of the verb */
    uint64_t cursor;       /* of the lane or the timers, as this errand has read it */
    uint8_t bytes[REQUEST_BYTES];
};

struct sim_standby {
    struct sim_operator *op; /* borrowed */
    struct sim_world *world; /* borrowed */
    struct env *env;
    struct prng prng;
    struct rpc_peers *peers;
    struct meta_client_call switching;
    struct topic_id topics[SIDE_COUNT];
    uint32_t shards[SIDE_COUNT];
    uint64_t stop_ms, switch_ms; /* stop_ms: when the source is lost, or UINT64_MAX */
    bool is_switching, is_switch_open, is_switched, is_healed, is_stopped, is_closed;
    uint32_t value_count;
    uint32_t timer_actor_count; /* so many copy timers; if it is one, no request becomes stale */
    uint64_t read_ms;           /* the store time of the newest message that a runner has read */
    uint64_t span_end;          /* the highest of any request for the target */
    uint64_t copied_end;        /* the lane's cursor */
    uint64_t ends[SIDE_COUNT], waiting_counts[SIDE_COUNT]; /* of the last look */
    enum side side;                                        /* that is looked at or read */
    char why[200];
    struct value values[VALUES_MAX];
    struct actor actors[ACTORS];
};

static void fail(struct sim_standby *standby, const char *what, uint64_t number)
{
    if (standby->why[0] != 0)
        return;
    (void)text_format(standby->why, sizeof(standby->why), "%s %" PRIu64, what, number);
    sim_world_say(standby->world, "%s", standby->why);
}

static void run_ms(struct sim_standby *standby, uint64_t ms)
{
    sim_world_run_until(standby->world, env_sim_now_ns(standby->world->sim) + ms * MS);
}

static struct value *value_of(struct sim_standby *standby, const struct record_message *message)
{
    uint32_t number;

    ASSERT(message->body.size_bytes == sizeof(number));
    memcpy(&number, message->body.base, sizeof(number));
    ASSERT(number < standby->value_count);
    return &standby->values[number];
}

/* ---- calls ----------------------------------------------------------------------------------- */

static void on_timer(struct env_timer *timer);

static void rest(struct actor *actor)
{
    struct sim_standby *standby = actor->standby;

    if (!standby->is_stopped)
        env_timer_after_ms(
            standby->env, &actor->timer, 1 + prng_below(&standby->prng, 60), on_timer);
}

static void on_answer(struct rpc_call *call)
{
    struct actor *actor = CONTAINER_OF(call, struct actor, call);
    struct ask_answer answer = { .status = call->status };

    if (call->status == STATUS_OK)
        ASSERT(ask_answer_next(&(struct reader){ call->answer }, &answer) == STATUS_OK);
    if (answer.status == STATUS_INVALID || answer.status == STATUS_TOO_LARGE)
        fail(actor->standby, "a request was refused with status", answer.status);
    actor->is_calling = false;
    actor->is_fine = answer.status == STATUS_OK;
    if (actor->is_fine && actor->next != NULL)
        actor->next(actor, (struct reader){ answer.bytes });
    if (!actor->is_calling)
        rest(actor);
}

static struct writer *request_begin(struct actor *actor, const void *head, size_t size_bytes)
{
    actor->request = writer_make(actor->bytes, sizeof(actor->bytes));
    writer_bytes(&actor->request, bytes_make(head, size_bytes));
    return &actor->request;
}

/* To the cluster, a runner that is killed is a call that ends before its answer. */
static void ask(struct actor *actor, enum side side, uint16_t verb,
    void (*next)(struct actor *actor, struct reader answer))
{
    struct sim_standby *standby = actor->standby;
    const struct ask_request request = { .instance = standby->op->instance,
        .shard = standby->shards[side],
        .verb = verb,
        .note = { .subject = BYTES_LITERAL("standby"), .is_sequel = true },
        .bytes = writer_slice(&actor->request) };
    size_t size_bytes = ask_request_bytes(&request);
    struct writer out = writer_make(mem_alloc(standby->env->mem, size_bytes), size_bytes);
    bool is_killed = !standby->is_healed && prng_chance(&standby->prng, 50);
    uint32_t compute = 1 + (uint32_t)prng_below(&standby->prng, standby->world->options.compute);

    ask_request_encode(&out, &request);
    ASSERT(!actor->request.failed);
    actor->next = next;
    actor->is_calling = true;
    actor->call = (struct rpc_call){ .method = ASK_OPERATOR,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(standby->env) +
                       (is_killed ? 1 + prng_below(&standby->prng, 10) : CALL_MS) * MS,
        .done = on_answer };
    rpc_peers_call(
        standby->peers, sim_world_node(standby->world, SIM_COMPUTE, compute)->uuid, &actor->call);
    mem_free(standby->env->mem, out.base);
}

/* ---- the source's clients -------------------------------------------------------------------- */

static void send_delayed(struct actor *actor)
{
    struct sim_standby *standby = actor->standby;
    const uint32_t number = standby->value_count++;
    const struct mirror_timer_span span = { .topic_count = 1 };
    const struct mirror_timer_wish wish = { .topic = standby->topics[SOURCE], .is_switched = 1 };
    const struct mirror_timer event = { .topic = wish.topic,
        .origin = number + 1u,
        .due_ms = env_wall_ms(standby->env) + prng_below(&standby->prng, DELAY_MS_MAX),
        .kind = MIRROR_TIMER_WAITS };
    uint8_t record[256];
    struct writer message = writer_make(record, sizeof(record));
    struct writer *out = request_begin(actor, &span, sizeof(span));

    standby->values[number].due_ms = event.due_ms;
    record_message_encode(
        &message, &(struct record_message){ .message_id = bytes_make(&number, sizeof(number)),
                      .message_type = META_TOPIC_DELAY,
                      .delivery_time_ms = event.due_ms,
                      .body = bytes_make(&number, sizeof(number)) });
    writer_copy(out, &wish, sizeof(wish));
    writer_copy(out, &event, sizeof(event));
    writer_blob(out, bytes_after(writer_slice(&message), RECORD_HEADER_BYTES));
    ask(actor, SOURCE, ASK_MIRROR_TIMERS_COPY, NULL);
}

static void recall(struct actor *actor, struct value *value)
{
    const uint64_t handle[] = { actor->standby->topics[SOURCE].value, value->number, value->due_ms,
        0 };

    value->is_recall_tried = true;
    (void)request_begin(actor, handle, sizeof(handle));
    ask(actor, SOURCE, ASK_RECALL, NULL);
}

/* ---- copying timers -------------------------------------------------------------------------- */

/* The target leaves a timer out if its request is stale, or if its message may be there already. */
static void on_timers_copied(struct actor *actor, UNUSED struct reader answer)
{
    struct sim_standby *standby = actor->standby;
    struct reader in = { bytes_after(writer_slice(&actor->request),
        sizeof(struct mirror_timer_span) + sizeof(struct mirror_timer_wish)) };
    struct mirror_timer_span span;
    struct mirror_timer event;
    struct bytes body;

    memcpy(&span, actor->bytes, sizeof(span));
    while (mirror_timer_next(&in, &event, &body) == STATUS_OK) {
        for (struct value *value = standby->values; value < standby->values + standby->value_count;
            value++) {
            if (value->origin != event.origin)
                continue;
            if (event.kind == MIRROR_TIMER_RECALLED)
                value->is_recall_copied |= !standby->is_switching;
            else
                value->is_copied |=
                    span.end == standby->span_end && value->due_ms > standby->read_ms;
        }
    }
}

static void on_stalled(struct env_timer *timer)
{
    ask(CONTAINER_OF(timer, struct actor, stall), TARGET, ASK_MIRROR_TIMERS_COPY, on_timers_copied);
}

static void on_timers_read(struct actor *actor, struct reader in)
{
    struct sim_standby *standby = actor->standby;
    const struct mirror_timer_wish wish = {
        .topic = standby->topics[TARGET], .from = actor->cursor, .is_switched = standby->is_switched
    };
    struct record_message message;
    struct mirror_timer_span span;
    struct mirror_timer event;
    struct bytes body;

    ASSERT(reader_copy(&in, &span, sizeof(span)) == STATUS_OK);
    span.topic_count = 1;
    standby->span_end = u64_max(standby->span_end, span.end);
    struct writer *out = request_begin(actor, &span, sizeof(span));
    writer_copy(out, &wish, sizeof(wish));
    while (mirror_timer_next(&in, &event, &body) == STATUS_OK) {
        if (event.kind == MIRROR_TIMER_LOST)
            fail(standby, "the source has lost its log at position", actor->cursor);
        if (event.kind == MIRROR_TIMER_WAITS) {
            ASSERT(record_message_peek(body, &message) == STATUS_OK);
            value_of(standby, &message)->origin = event.origin;
            value_of(standby, &message)->number = message.offset;
        }
        event.topic = wish.topic;
        writer_copy(out, &event, sizeof(event));
        writer_blob(out, body);
    }
    /* While a runner stalls, the others may copy the messages and recalls of its timers. */
    actor->is_calling = true;
    env_timer_after_ms(standby->env, &actor->stall,
        prng_chance(&standby->prng, 100) ? prng_below(&standby->prng, STALL_MS_MAX) : 0,
        on_stalled);
}

static void on_timer_cursors(struct actor *actor, struct reader in)
{
    struct sim_standby *standby = actor->standby;
    struct mirror_timer_wish wish = { .topic = standby->topics[SOURCE],
        .recalls_from = MIRROR_TIMERS_NONE };
    struct mirror_timer_cursor cursor;

    while (reader_copy(&in, &cursor, sizeof(cursor)) == STATUS_OK) {
        if (cursor.topic.value != standby->topics[TARGET].value)
            continue;
        wish.from = cursor.position;
        if (cursor.has_timers != 0)
            wish.recalls_from = cursor.position;
    }
    actor->cursor = wish.from;
    (void)request_begin(actor, &wish, sizeof(wish));
    ask(actor, SOURCE, ASK_MIRROR_TIMERS, on_timers_read);
}

/* ---- copying messages ------------------------------------------------------------------------ */

static bool message_next(struct reader *in, struct record_message *out)
{
    struct bytes body;

    return reader_blob(in, BLOCK_RAW_BYTES_MAX, &body) == STATUS_OK &&
           record_message_peek(body, out) == STATUS_OK;
}

static void on_messages_read(struct actor *actor, struct reader in)
{
    struct sim_standby *standby = actor->standby;
    struct mirror_append head = { .lane = { standby->topics[TARGET], 1, 0,
                                      standby->shards[TARGET] },
        .expected = actor->cursor,
        .first = actor->cursor == MIRROR_NO_OFFSET ? 0 : actor->cursor };
    struct writer *out = request_begin(actor, &head, sizeof(head));
    struct record_message message;
    struct mirror_slice slice;

    ASSERT(reader_copy(&in, &slice, sizeof(slice)) == STATUS_OK);
    if (slice.status == STATUS_NOT_FOUND)
        fail(standby, "the source does not have the cursor's offset", head.first);
    while (message_next(&in, &message)) {
        record_message_encode(out, &message);
        head.last_time_ms = message.store_time_ms;
        standby->read_ms = u64_max(standby->read_ms, message.store_time_ms);
    }
    memcpy(actor->bytes, &head, sizeof(head));
    ask(actor, TARGET, ASK_MIRROR_APPEND, NULL);
}

static void on_lane_cursor(struct actor *actor, struct reader in)
{
    struct sim_standby *standby = actor->standby;
    struct mirror_wish wish = { .topic = standby->topics[SOURCE],
        .message_max = 1 + (uint32_t)prng_below(&standby->prng, 16),
        .bytes_max = REQUEST_BYTES / 2 };
    struct mirror_cursor cursor;

    actor->cursor = MIRROR_NO_OFFSET;
    if (reader_copy(&in, &cursor, sizeof(cursor)) == STATUS_OK) {
        actor->cursor = wish.offset = standby->copied_end = cursor.next;
        if (!standby->is_switching && cursor.max_offset != cursor.next)
            fail(standby, "a dormant timer has fired before offset", cursor.max_offset);
    }
    (void)request_begin(actor, &wish, sizeof(wish));
    ask(actor, SOURCE, ASK_MIRROR_READ, on_messages_read);
}

/* ---- the course of a run --------------------------------------------------------------------- */

static struct meta_row topic_row(const struct sim_standby *standby, enum side side, uint8_t mirror)
{
    return (struct meta_row){ .table = META_TABLE_TOPIC,
        .topic = { .instance = standby->op->instance,
            .name = bytes_from_text(side == SOURCE ? "east" : "west"),
            .type = META_TOPIC_DELAY,
            .queue_count = 1,
            .mirror = mirror,
            .mirror_source = BYTES_LITERAL("a region") } };
}

static void on_switched(struct meta_client_call *call)
{
    struct sim_standby *standby = (struct sim_standby *)call->context;

    standby->is_switch_open = false;
    standby->is_switched = call->status == STATUS_OK;
    sim_world_say(standby->world, "standby: switch: %s", status_name(call->status));
}

/* A queue that has messages takes no new lane, so the switch waits for the lane. */
static void switch_if_due(struct sim_standby *standby)
{
    if (sim_world_now_ms(standby->world) < standby->switch_ms || standby->is_switched ||
        standby->is_switch_open ||
        (standby->copied_end == MIRROR_NO_OFFSET && standby->stop_ms == UINT64_MAX))
        return;
    standby->is_switching = standby->is_switch_open = true;
    standby->switching = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_TOPIC_MIRROR,
            .row = topic_row(standby, TARGET, META_MIRROR_SWITCHED) },
        .deadline_ns = env_now_ns(standby->env) + CALL_MS * MS,
        .done = on_switched,
        .context = standby };
    meta_client_call(standby->op->meta, &standby->switching);
}

static void on_timer(struct env_timer *timer)
{
    struct actor *actor = CONTAINER_OF(timer, struct actor, timer);
    struct sim_standby *standby = actor->standby;
    uint64_t lot = prng_below(&standby->prng, 100), back = prng_below(&standby->prng, 20);
    struct value *value =
        &standby->values[standby->value_count - u64_min(standby->value_count, back + 1)];
    bool has_source = sim_world_now_ms(standby->world) < standby->stop_ms;

    switch_if_due(standby);
    if (!has_source) {
        rest(actor);
    } else if (lot < 40 && !standby->is_healed && standby->value_count < VALUES_MAX) {
        send_delayed(actor);
    } else if (lot < 50 && !standby->is_healed && value->origin != 0) {
        recall(actor, value);
    } else if (lot % 2 == 0 && actor < standby->actors + standby->timer_actor_count) {
        (void)request_begin(actor, NULL, 0);
        ask(actor, TARGET, ASK_MIRROR_TIMER_CURSORS, on_timer_cursors);
    } else {
        (void)request_begin(actor, &standby->topics[TARGET], sizeof(standby->topics[TARGET]));
        ask(actor, TARGET, ASK_MIRROR_CURSORS, on_lane_cursor);
    }
}

static void topics_make(struct sim_standby *standby)
{
    const struct meta_row rows[] = { topic_row(standby, SOURCE, META_MIRROR_FOLLOWING),
        topic_row(standby, TARGET, META_MIRROR_FOLLOWING),
        topic_row(standby, SOURCE, META_MIRROR_SWITCHED) };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) /* no fault has begun */
        ASSERT(sim_operator_command(standby->op, &rows[i], META_TOPIC_MIRROR) == STATUS_OK);
    run_ms(standby, 1000);
    struct cluster_view *view = sim_world_node(standby->world, SIM_COMPUTE, 1)->compute->view;
    for (unsigned side = 0; side < SIDE_COUNT; side++) {
        const struct view_topic *topic =
            cluster_view_topic(view, standby->op->instance, rows[side].topic.name);

        ASSERT(topic != NULL);
        standby->topics[side] = topic->id;
        standby->shards[side] =
            cluster_view_shard_number(topic, (uint32_t)standby->world->options.shards, 0);
    }
}

struct sim_standby *sim_standby_start(struct sim_operator *op)
{
    struct sim_world *world = op->world;
    struct sim_standby *standby =
        (struct sim_standby *)mem_alloc(world->operator_env->mem, sizeof(*standby));
    uint64_t span_ms = world->options.seconds * 1000;

    standby->op = op;
    standby->world = world;
    standby->env = world->operator_env;
    standby->copied_end = MIRROR_NO_OFFSET;
    prng_init(&standby->prng, world->options.seed ^ 0x312203u);
    standby->timer_actor_count = prng_chance(&standby->prng, 500) ? 1 : ACTORS;
    topics_make(standby);
    standby->switch_ms =
        sim_world_now_ms(world) + span_ms / 2 + prng_below(&standby->prng, span_ms / 2 + 1);
    standby->stop_ms = prng_chance(&standby->prng, 500)
                           ? standby->switch_ms - prng_below(&standby->prng, span_ms / 4 + 1)
                           : UINT64_MAX;
    standby->peers = rpc_peers_create(&(struct rpc_peers_options){ .env = standby->env,
        .role = TLS_ROLE_COMPUTE,
        .tls = world->operator_tls,
        .cluster = world->cluster });
    for (uint32_t i = 1; i <= world->options.compute; i++) {
        struct env_address address = { .port = 9721 };

        (void)text_format(address.host, sizeof(address.host), "c%u", i);
        rpc_peers_node(standby->peers, sim_world_node(world, SIM_COMPUTE, i)->uuid, &address);
    }
    for (uint32_t i = 0; i < ACTORS; i++) {
        standby->actors[i].standby = standby;
        rest(&standby->actors[i]);
    }
    return standby;
}

/* ---- the end --------------------------------------------------------------------------------- */

static void actors_stop(struct sim_standby *standby)
{
    standby->is_stopped = true;
    for (uint32_t i = 0; i < ACTORS; i++) {
        env_timer_stop(standby->env, &standby->actors[i].timer);
        while (standby->actors[i].is_calling || standby->is_switch_open)
            run_ms(standby, 10);
    }
}

/* Asks with the first actor, which is stopped, and waits. Returns true if `next` has the answer. */
static bool ask_and_wait(struct sim_standby *standby, uint16_t verb, struct bytes request,
    void (*next)(struct actor *actor, struct reader answer))
{
    struct actor *actor = &standby->actors[0];

    (void)request_begin(actor, request.base, request.size_bytes);
    ask(actor, standby->side, verb, next);
    while (actor->is_calling)
        run_ms(standby, 10);
    return actor->is_fine;
}

static void on_looked(struct actor *actor, struct reader in)
{
    struct sim_standby *standby = actor->standby;
    struct mirror_fact fact;

    standby->waiting_counts[standby->side] = 0;
    while (reader_copy(&in, &fact, sizeof(fact)) == STATUS_OK) {
        if (fact.topic.value != standby->topics[standby->side].value)
            continue;
        if (fact.kind == MIRROR_FACT_TIMERS)
            standby->waiting_counts[standby->side] += fact.count;
        else
            standby->ends[standby->side] = fact.offset + fact.count;
    }
}

static bool is_drained(struct sim_standby *standby)
{
    const struct mirror_look look = { 0 };

    for (unsigned side = 0; side < SIDE_COUNT; side++) {
        standby->side = (enum side)side;
        if (!ask_and_wait(standby, ASK_MIRROR_LOOK, bytes_make(&look, sizeof(look)), on_looked) ||
            standby->waiting_counts[side] > 0)
            return false;
    }
    return standby->is_switched &&
           (standby->stop_ms != UINT64_MAX || standby->copied_end == standby->ends[SOURCE]);
}

const char *sim_standby_drain(struct sim_standby *standby)
{
    standby->is_healed = true;
    actors_stop(standby);
    for (uint64_t ms = 0; ms < DRAIN_MS_MAX; ms += DELAY_MS_MAX) {
        standby->is_stopped = false;
        for (uint32_t i = 0; i < ACTORS; i++)
            rest(&standby->actors[i]);
        run_ms(standby, DELAY_MS_MAX);
        sim_operator_replace(standby->op);
        actors_stop(standby);
        if (standby->why[0] != 0 || is_drained(standby))
            return NULL;
    }
    return "timers still wait, or the runners have not caught up";
}

static void on_audited(struct actor *actor, struct reader in)
{
    struct sim_standby *standby = actor->standby;
    struct record_message message;
    struct mirror_slice slice;

    ASSERT(reader_copy(&in, &slice, sizeof(slice)) == STATUS_OK);
    for (; message_next(&in, &message); actor->cursor++)
        value_of(standby, &message)->counts[standby->side]++;
}

static void audit(struct sim_standby *standby, enum side side)
{
    struct actor *actor = &standby->actors[0];

    standby->side = side;
    actor->cursor = 0;
    for (uint64_t ms = 0; actor->cursor < standby->ends[side] && standby->why[0] == 0; ms += 100) {
        const struct mirror_wish wish = { standby->topics[side], actor->cursor, 0, VALUES_MAX,
            REQUEST_BYTES, 0 };

        if (ms >= DRAIN_MS_MAX)
            fail(standby, "a topic cannot be read from offset", actor->cursor);
        (void)ask_and_wait(standby, ASK_MIRROR_READ, bytes_make(&wish, sizeof(wish)), on_audited);
        run_ms(standby, 100);
    }
}

const char *sim_standby_judge(struct sim_standby *standby)
{
    uint32_t copied_count = 0, recalled_count = 0;

    audit(standby, SOURCE);
    audit(standby, TARGET);
    for (uint32_t i = 0; i < standby->value_count; i++) {
        const struct value *value = &standby->values[i];
        bool is_owed = (value->is_copied && !value->is_recall_tried) ||
                       (standby->stop_ms == UINT64_MAX && value->counts[SOURCE] > 0);

        if (value->counts[TARGET] > 1)
            fail(standby, "the standby has more than one copy of message", i);
        if (value->counts[TARGET] > 0 && value->is_recall_copied)
            fail(standby, "the standby has the recalled message", i);
        if (value->counts[TARGET] == 0 && is_owed)
            fail(standby, "the standby lacks message", i);
        copied_count += value->is_copied;
        recalled_count += value->is_recall_copied;
    }
    sim_world_say(standby->world, "standby: %u timers, %u copied, %u recalls copied",
        standby->value_count, copied_count, recalled_count);
    if (standby->world->options.faults == 0 && standby->world->options.seconds >= 10 &&
        (copied_count == 0 || recalled_count == 0))
        fail(standby, "a run without faults has copied no timer or no recall, of",
            standby->value_count);
    return standby->why[0] != 0 ? standby->why : NULL;
}

static void on_closed(void *context)
{
    ((struct sim_standby *)context)->is_closed = true;
}

void sim_standby_destroy(struct sim_standby *standby)
{
    rpc_peers_close(standby->peers, on_closed, standby);
    while (!standby->is_closed)
        run_ms(standby, 1);
    mem_free(standby->env->mem, standby);
}
