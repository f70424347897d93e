/* See sim_fifo.h. */
#include "cluster-tests/sim/sim_fifo.h"

#include "base/assert.h"
#include "base/text.h"
#include "net/grpc.h"

#define KEYS_MAX    12u
#define KEY_BYTES   8
#define ANSWER_MS   4000u
#define MORE_QUEUES 3u

static bool is_ordered(const struct sim_process *process)
{
    return process->clients->world->options.fifo != 0 && process->group < SIM_GROUPS_MAX;
}

/* Low numbers are drawn more often: their lanes grow long. */
void sim_fifo_draw(struct sim_process *process)
{
    if (process->clients->world->options.fifo != 0)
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

    for (uint32_t i = 0; options->fifo != 0 && i < options->topics; i++) {
        const struct meta_row row = { .table = META_TABLE_TOPIC,
            .topic = { .instance = op->instance,
                .name = bytes_from_text(sim_operator_topic(i, name)),
                .queue_count = (uint32_t)options->queues + MORE_QUEUES } };

        if (sim_operator_command(op, &row, META_TOPIC_UPDATE) != STATUS_OK)
            return "a FIFO topic did not get more queues";
    }
    return NULL;
}
