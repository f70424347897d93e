/* See sim_fifo.h. */
#include "cluster-tests/sim/scenarios/messages/sim_fifo.h"

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/messages/sim_filter.h"
#include "net/grpc/grpc.h"

#define KEYS_MAX      12u
#define KEY_BYTES     8
#define ANSWER_MS     4000u
#define MORE_QUEUES   3u
#define HELD_SLACK_US 50000u /* as in C6 */

#define MS             UINT64_C(1000000)
#define REORDER_MS_MAX 3000u /* between two changes of a group's order */
#define CONCURRENT_MS  4000u /* after the heal */
#define VIEWS_MS       500u  /* until every node's view has a change */

struct sim_fifo_reorder {
    struct sim_operator *op; /* borrowed */
    struct prng prng;
    struct env_timer timer;
    struct meta_client_call call;
    char name[16];
    bool is_stopped;
};

static bool is_ordered(const struct sim_process *process)
{
    return process->clients->world->options.fifo != 0 && process->group < SIM_GROUPS_MAX;
}

/* Low numbers are drawn more often: their lanes grow long. */
void sim_fifo_draw(struct sim_process *process)
{
    const struct sim_options *options = &process->clients->world->options;

    if (options->fifo != 0 && options->outage != 0)
        process->key = process->clients->next_value;
    else if (options->fifo != 0)
        process->key = 1 + prng_below(&process->prng, 1 + prng_below(&process->prng, KEYS_MAX));
}

void sim_fifo_message(struct sim_process *process, V2(SystemProperties) * system)
{
    if (process->key == 0)
        return;
    char *name = (char *)arena_alloc(&process->arena, KEY_BYTES);
    ASSERT(name != NULL);
    (void)text_format(name, KEY_BYTES, "%u", (unsigned)process->key);
    system->message_type = V2_ENUM(MESSAGE_TYPE__FIFO);
    system->has_message_group_case = V2_ENUM(SYSTEM_PROPERTIES__HAS_MESSAGE_GROUP_MESSAGE_GROUP);
    system->message_group = name;
}

bool sim_fifo_request(
    struct sim_process *process, V2(ReceiveMessageRequest) * request, char id[SIM_FIFO_ID_BYTES])
{
    bool is_repeating = process->is_repeating;

    if (!is_ordered(process))
        return false;
    if (process->asked == 0 || process->is_asked_used) {
        process->asked = 1 + (prng_next(&process->prng) >> 12); /* JSON keeps it */
        process->asked_count = request->batch_size;
    }
    process->is_asked_used = process->is_repeating = false;
    (void)text_format(id, SIM_FIFO_ID_BYTES, "%llu", (unsigned long long)process->asked);
    request->has_attempt_id_case = V2_ENUM(RECEIVE_MESSAGE_REQUEST__HAS_ATTEMPT_ID_ATTEMPT_ID);
    request->attempt_id = id;
    request->batch_size = process->asked_count;
    return is_repeating;
}

void sim_fifo_got(const struct sim_process *process, const V2(SystemProperties) * system,
    struct history_event *event)
{
    event->asked = process->asked;
    if (system->has_message_group_case != 0 &&
        text_parse_u64(bytes_from_text(system->message_group), &event->key) != STATUS_OK)
        event->hash = 0; /* not what was sent */
}

/* A consumer that has asked again is left out, because it may hold duplicates. */
void sim_fifo_check_held(const struct sim_process *process, const struct history_event *got)
{
    struct sim_clients *clients = process->clients;

    if (clients->world->options.fifo != 1 || clients->world->options.offsets == 0 ||
        !is_ordered(process))
        return;
    for (uint32_t i = 0; i < clients->process_count; i++) {
        const struct sim_process *other = &clients->processes[i];

        if (other == process || other->kind != SIM_CONSUMER ||
            other->next_held >= other->held_count)
            continue;
        const struct history_event *held = &other->held[other->held_count - 1].event;
        if (held->invoked_us == other->held[0].event.invoked_us && held->group == got->group &&
            held->topic == got->topic && held->key == got->key && held->queue == got->queue &&
            held->shard == got->shard &&
            got->completed_us + HELD_SLACK_US < held->invoked_us + held->hidden_ms * 1000)
            (void)text_format(clients->overtaken, sizeof(clients->overtaken),
                "C7: offset %llu of message group %llu came while another consumer held offset "
                "%llu",
                (unsigned long long)got->offset, (unsigned long long)got->key,
                (unsigned long long)held->offset);
    }
}

const char *sim_fifo_judge(const struct sim_clients *clients)
{
    return clients->overtaken[0] != 0 ? clients->overtaken : NULL;
}

bool sim_fifo_repeats(struct sim_process *process)
{
    if (!is_ordered(process) || process->held_count == 0)
        return false;
    process->is_repeating = process->held_count + (uint32_t)process->asked_count <= SIM_BATCH_MAX &&
                            !process->clients->only_drain && prng_chance(&process->prng, 200);
    process->is_asked_used = !process->is_repeating;
    return process->is_repeating;
}

bool sim_fifo_gives_up(struct sim_process *process)
{
    return is_ordered(process) && !process->clients->only_drain && prng_chance(&process->prng, 40);
}

static void give_up_on_message(struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    ProtobufCMessage *decoded;

    (void)call;
    arena_reset(&process->arena);
    if (grpc_unpack(
            &apache__rocketmq__v2__forward_message_to_dead_letter_queue_response__descriptor,
            &process->arena, bytes, &decoded) != STATUS_OK)
        return;
    const V2(Status) *status =
        ((const V2(ForwardMessageToDeadLetterQueueResponse) *)(const void *)decoded)->status;
    process->code = status == NULL ? 0 : (int)status->code;
}

bool sim_fifo_give_up(struct sim_process *process, struct sim_held *held, sim_end_cb on_end)
{
    V2(ForwardMessageToDeadLetterQueueRequest)
    request = V2_INIT(FORWARD_MESSAGE_TO_DEAD_LETTER_QUEUE_REQUEST);
    V2(Resource) topic = V2_INIT(RESOURCE), group = V2_INIT(RESOURCE);
    char topic_name[16], group_name[16];

    topic.name = (char *)(uintptr_t)sim_operator_topic(process->topic, topic_name);
    group.name = (char *)(uintptr_t)sim_operator_group(process->group, group_name);
    request.group = &group;
    request.topic = &topic;
    request.receipt_handle = held->handle;
    request.message_id = held->id;
    process->pending.kind = HISTORY_DEAD;
    return sim_client_call(process, "ForwardMessageToDeadLetterQueue", &request.base, ANSWER_MS,
        give_up_on_message, on_end);
}

const char *sim_fifo_grow(struct sim_operator *op)
{
    const struct sim_options *options = &op->world->options;
    char name[16];

    for (uint32_t i = 0; options->fifo != 0 && options->grow == 0 && i < options->topics; i++) {
        const struct meta_row row = { .table = META_TABLE_TOPIC,
            .topic = { .instance = op->instance,
                .name = bytes_from_text(sim_operator_topic(i, name)),
                .queue_count = (uint32_t)options->queues + MORE_QUEUES } };

        if (sim_operator_command(op, &row, META_TOPIC_UPDATE) != STATUS_OK)
            return "a FIFO topic did not get more queues";
    }
    return NULL;
}

/* ---- groups change their order --------------------------------------------------------------- */

static struct meta_row group_row(
    const struct sim_operator *op, uint32_t group, bool is_fifo, char name[16])
{
    struct meta_row row = sim_operator_group_row(op, group, name);

    row.group.fifo = is_fifo;
    return row;
}

static void reorder_on_time(struct env_timer *timer);

static void reorder_on_done(struct meta_client_call *call)
{
    struct sim_fifo_reorder *reorder = CONTAINER_OF(call, struct sim_fifo_reorder, call);

    sim_world_say(reorder->op->world, "group %s is to be %s: %s", reorder->name,
        call->command.row.group.fifo ? "ordered" : "concurrent", status_name(call->status));
    if (!reorder->is_stopped)
        env_timer_after_ms(reorder->op->world->operator_env, &reorder->timer,
            prng_below(&reorder->prng, REORDER_MS_MAX / reorder->op->world->options.groups),
            reorder_on_time);
}

static void reorder_on_time(struct env_timer *timer)
{
    struct sim_fifo_reorder *reorder = CONTAINER_OF(timer, struct sim_fifo_reorder, timer);
    struct sim_operator *op = reorder->op;
    uint32_t group = (uint32_t)prng_below(&reorder->prng, op->world->options.groups);
    bool is_fifo = prng_chance(&reorder->prng, 500);

    reorder->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_GROUP_UPDATE,
            .row = group_row(op, group, is_fifo, reorder->name) },
        .deadline_ns = env_now_ns(op->world->operator_env) + REORDER_MS_MAX * MS,
        .done = reorder_on_done };
    meta_client_call(op->meta, &reorder->call);
}

struct sim_fifo_reorder *sim_fifo_start(struct sim_operator *op)
{
    if (op->world->options.fifo != 2)
        return NULL;
    struct sim_fifo_reorder *reorder =
        (struct sim_fifo_reorder *)mem_alloc(op->world->operator_env->mem, sizeof(*reorder));
    reorder->op = op;
    prng_init(&reorder->prng, op->world->options.seed ^ 0x0f1f0u);
    reorder_on_time(&reorder->timer);
    return reorder;
}

void sim_fifo_stop(struct sim_fifo_reorder *reorder)
{
    if (reorder == NULL)
        return;
    reorder->is_stopped = true;
    env_timer_stop(reorder->op->world->operator_env, &reorder->timer);
}

static bool order_all(struct sim_operator *op, bool is_fifo, uint64_t then_ms)
{
    char name[16];

    for (uint32_t i = 0; i < op->world->options.groups; i++) {
        const struct meta_row row = group_row(op, i, is_fifo, name);

        if (sim_operator_command(op, &row, META_GROUP_UPDATE) != STATUS_OK)
            return false;
    }
    sim_world_run_until(op->world, env_sim_now_ns(op->world->sim) + then_ms * MS);
    return true;
}

const char *sim_fifo_order(struct sim_operator *op, struct sim_clients *clients)
{
    if (op->world->options.fifo != 2)
        return NULL;
    if (!order_all(op, false, CONCURRENT_MS) || !order_all(op, true, VIEWS_MS))
        return "a group's order was not changed";
    clients->ordered_us = sim_client_now_us(clients);
    return NULL;
}

bool sim_fifo_is_judged(const struct sim_options *options)
{
    return options->fifo == 1 || (options->fifo == 2 && options->filters != SIM_FILTERS_ROLLOUT);
}
