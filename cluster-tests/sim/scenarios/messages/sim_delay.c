/* See sim_delay.h. */
#include "cluster-tests/sim/scenarios/messages/sim_delay.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/grpc/grpc.h"

#define LONG_MS   45000u /* two short retentions, and more */
#define SOON_MS   500u
#define RECALL_MS 4000u
#define BURST_MS  4000u /* a burst is due at each multiple of it */
#define OUTAGE_MS 5000u
#define LATE_US   1000000u
#define READ_US   10000000u /* for a consumer to get to what is due */
#define PAUSE_US  5000000u  /* at most between two receives of a consumer that has a backlog */

bool sim_delay_is_topic(const struct sim_options *options, uint32_t topic)
{
    return options->delay_ms != 0 && topic == 0;
}

static bool is_delayed(const struct sim_process *process)
{
    return sim_delay_is_topic(&process->clients->world->options, process->topic);
}

/* The operator's clock is never touched. Equal times of it give equal times of the history. */
static uint64_t history_us(const struct sim_clients *clients, uint64_t wall_ms)
{
    uint64_t now_ms = env_wall_ms(clients->world->operator_env);

    return (sim_client_now_us(clients) / 1000 + wall_ms - now_ms) * 1000;
}

/* ---- sending --------------------------------------------------------------------------------- */

void sim_delay_draw(struct sim_process *process)
{
    struct sim_clients *clients = process->clients;
    uint64_t now_ms = env_wall_ms(clients->world->operator_env);
    bool is_over = clients->delay.calm_us != 0;

    for (uint32_t i = 0; i < process->batch && is_delayed(process); i++) {
        uint64_t lot = prng_below(&process->prng, 100);
        uint64_t ms =
            prng_below(&process->prng, is_over ? SOON_MS : clients->world->options.delay_ms);
        uint64_t due_ms = lot < 5 ? now_ms - ms % SOON_MS : now_ms + ms;

        if (lot >= 90 && !is_over)
            due_ms += LONG_MS;
        if (lot % 3 == 2 && !is_over)
            due_ms += BURST_MS - due_ms % BURST_MS + ms % 3;
        if (process->clients->world->options.bursts != 0 && !is_over)
            due_ms += 2 * (uint64_t)BURST_MS - due_ms % (2 * (uint64_t)BURST_MS) + ms % 1000;
        process->delay.due_ms[i] = due_ms;
        process->delay.due_us[i] = history_us(clients, due_ms);
        clients->delay.last_us = u64_max(clients->delay.last_us, process->delay.due_us[i]);
    }
}

void sim_delay_fill(struct sim_process *process, uint32_t index, V2(SystemProperties) * system)
{
    if (!is_delayed(process))
        return;
    Google__Protobuf__Timestamp *due =
        (Google__Protobuf__Timestamp *)arena_alloc(&process->arena, sizeof(*due));

    ASSERT(due != NULL);
    *due = (Google__Protobuf__Timestamp)GOOGLE__PROTOBUF__TIMESTAMP__INIT;
    due->seconds = (int64_t)(process->delay.due_ms[index] / 1000);
    due->nanos = (int32_t)(process->delay.due_ms[index] % 1000) * 1000000;
    system->delivery_timestamp = due;
    system->message_type = V2_ENUM(MESSAGE_TYPE__DELAY);
}

void sim_delay_entry(struct sim_process *process, uint32_t index, const V2(SendResultEntry) * entry)
{
    struct sim_delay_process *delay = &process->delay;

    if (!is_delayed(process) || delay->value != 0 || process->clients->delay.calm_us != 0 ||
        !prng_chance(&process->prng, 250))
        return;
    ASSERT(text_copy(delay->handle, sizeof(delay->handle), bytes_from_text(entry->recall_handle)));
    delay->value = process->values[index];
}

void sim_delay_sent(const struct sim_process *process, uint32_t index, struct history_event *event)
{
    if (!is_delayed(process))
        return;
    event->due_us = process->delay.due_us[index];
    event->offset = HISTORY_NO_OFFSET;
}

static uint64_t timestamp_us(
    const struct sim_clients *clients, const Google__Protobuf__Timestamp *at)
{
    return history_us(clients, (uint64_t)at->seconds * 1000 + (uint64_t)at->nanos / 1000000);
}

/* What is due behind the calm meets the stops of the run's end: how late it is says nothing. */
void sim_delay_got(const struct sim_clients *clients, const V2(SystemProperties) * system,
    struct history_event *event)
{
    if (system->delivery_timestamp == NULL || system->store_timestamp == NULL)
        return;
    if (clients->delay.calm_us == 0 ||
        timestamp_us(clients, system->delivery_timestamp) <= clients->delay.calm_end_us)
        event->stored_us = timestamp_us(clients, system->store_timestamp);
}

/* ---- recalling ------------------------------------------------------------------------------- */

static void recall_on_message(struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    ProtobufCMessage *decoded;

    (void)call;
    arena_reset(&process->arena);
    if (grpc_unpack(&apache__rocketmq__v2__recall_message_response__descriptor, &process->arena,
            bytes, &decoded) != STATUS_OK)
        return;
    const V2(RecallMessageResponse) *answer =
        (const V2(RecallMessageResponse) *)(const void *)decoded;
    process->code = answer->status == NULL ? 0 : (int)answer->status->code;
    /* Only the text distinguishes this refusal from other internal errors. */
    if (answer->status != NULL && strstr(answer->status->message, "handle is not valid") != NULL)
        process->clients->delay.has_stale_handle = true;
}

static void recall_on_end(struct grpc_client_call *call, int code, struct bytes text, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    struct sim_clients *clients = process->clients;
    struct history_event *event = history_add(&clients->history, HISTORY_RECALL);

    (void)call;
    (void)text;
    event->outcome = (uint8_t)sim_client_outcome(process->code, code == 0);
    event->process = process->number;
    event->value = process->delay.value;
    event->code = (uint32_t)(process->code != 0 ? process->code : code);
    event->invoked_us = process->invoked_us;
    event->completed_us = sim_client_now_us(clients);
    if (event->outcome != HISTORY_FAIL)
        sim_client_unsure(clients, event->value);
    if (event->outcome != HISTORY_INFO || prng_chance(&process->prng, 500))
        process->delay.value = 0;
    process->is_busy = false;
    sim_client_next(process, 1 + prng_below(&process->prng, clients->think_ms));
}

bool sim_delay_recall(struct sim_process *process)
{
    V2(RecallMessageRequest) request = V2_INIT(RECALL_MESSAGE_REQUEST);
    V2(Resource) topic = V2_INIT(RESOURCE);
    const struct sim_options *options = &process->clients->world->options;
    char name[16];

    if (process->delay.value == 0 || process->clients->delay.calm_us != 0 ||
        prng_chance(&process->prng, 700))
        return false;
    if (sim_client_link_to(process, 1 + (uint32_t)prng_below(&process->prng, options->compute)) ==
        NULL)
        return true;
    topic.name = (char *)(uintptr_t)sim_operator_topic(process->topic, name);
    request.topic = &topic;
    request.recall_handle = process->delay.handle;
    process->code = 0;
    process->invoked_us = sim_client_now_us(process->clients);
    process->is_busy = sim_client_call(
        process, "RecallMessage", &request.base, RECALL_MS, recall_on_message, recall_on_end);
    if (!process->is_busy)
        sim_client_next(process, 50);
    return true;
}

/* ---- the end --------------------------------------------------------------------------------- */

/* Near and far messages fall due while no compute node runs. */
static void outage(struct sim_world *world)
{
    bool was_held[SIM_NODES_OF_CLUSTER] = { false };

    sim_world_say(world, "delay: all compute nodes are down");
    for (uint32_t i = 0; i < world->count; i++) {
        was_held[i] = world->nodes[i].is_held;
        if (world->nodes[i].role != SIM_COMPUTE)
            continue;
        world->nodes[i].is_held = true;
        sim_world_stop(&world->nodes[i], false);
    }
    sim_world_run_until(world, env_sim_now_ns(world->sim) + OUTAGE_MS * UINT64_C(1000000));
    for (uint32_t i = 0; i < world->count; i++)
        world->nodes[i].is_held = was_held[i];
    sim_world_run_until(world, env_sim_now_ns(world->sim) + OUTAGE_MS * UINT64_C(1000000));
}

const char *sim_delay_end(struct sim_clients *clients)
{
    struct sim_world *world = clients->world;
    const struct sim_options *options = &world->options;
    uint64_t think_ms = clients->think_ms;

    if (options->delay_ms == 0)
        return NULL;
    if (options->retention_s != 0) /* storage may have been full */
        clients->history.overdue_us = options->retention_s * 1000000;
    if (options->faults != 0)
        outage(world);
    if (options->faults == 0 && options->drains == 0 && options->stays_full == 0 &&
        options->restore == 0 && options->retention_s == 0 &&
        options->bursts == 0) /* a burst takes as long as its size needs */
        clients->history.late_us = LATE_US;
    clients->delay.calm_us = sim_client_now_us(clients);
    clients->delay.calm_end_us = u64_max(clients->delay.calm_us, clients->delay.last_us);
    world->is_pause = options->sleep_ms != 0;
    clients->think_ms = 10 * think_ms;
    sim_world_run_until(world, (clients->delay.calm_end_us + READ_US) * 1000);
    clients->think_ms = think_ms;
    world->is_pause = false;
    sim_world_run_until(world, env_sim_now_ns(world->sim) + 20 * think_ms * 1000000);
    return clients->delay.has_stale_handle ? "C11: the handle of a receipt was refused" : NULL;
}

/* Messages enter their queues in the order of their due times, even if a burst is released late. */
static bool is_older(
    const struct history *history, const struct history_event *got, uint64_t due_us)
{
    for (size_t i = 0; i < history->count && got->stored_us > due_us; i++) {
        const struct history_event *send = &history->events[i];

        if (send->kind == HISTORY_SEND && send->value == got->value)
            return send->due_us <= due_us && send->completed_us <= due_us;
    }
    return got->stored_us <= due_us;
}

/* True if a consumer was still reading older messages shortly before this one could expire. */
static bool is_behind_backlog(const struct sim_clients *clients, const struct history_event *send)
{
    uint64_t retention_us = clients->world->options.retention_s * 1000000;

    for (size_t i = 0; i < clients->history.count; i++) {
        const struct history_event *got = &clients->history.events[i];

        if (got->kind == HISTORY_GOT && got->topic == send->topic && got->attempt == 1 &&
            got->stored_us != 0 &&
            got->completed_us + PAUSE_US >= u64_max(send->due_us, got->stored_us) + retention_us &&
            is_older(&clients->history, got, send->due_us))
            return true;
    }
    return false;
}

bool sim_delay_is_promised(const struct sim_clients *clients, const struct history_event *send)
{
    return clients->world->options.sleep_ms == 0 && send->due_us > clients->delay.calm_us &&
           send->due_us <= clients->delay.calm_end_us && !is_behind_backlog(clients, send);
}
