/* The gRPC clients of the mirrored topic (sim_mirror.h): two consumers of the group that moves, one
 * of the group that reads everything at the end, and a producer. */
#include <inttypes.h>

#include "base/text.h"
#include "cluster-tests/sim/scenarios/mirror/sim_mirror_model.h"
#include "net/grpc/grpc.h"

#define CALL_MS        4000u
#define POLL_MS        300
#define CODE_FORBIDDEN 40300
#define ID_QUEUE_AT    14u /* in SIM_ID_FORMAT */

static char topic_name[] = SIM_MIRROR_TOPIC;
static char group_names[2][8] = { [SIM_MIRROR_MOVER] = "mover", [SIM_MIRROR_READER] = "reader" };

static const void *unpack(
    struct sim_process *process, const ProtobufCMessageDescriptor *descriptor, struct bytes bytes)
{
    ProtobufCMessage *decoded;

    arena_reset(&process->arena);
    return grpc_unpack(descriptor, &process->arena, bytes, &decoded) == STATUS_OK ? decoded : NULL;
}

static void on_end(
    UNUSED struct grpc_client_call *call, UNUSED int code, UNUSED struct bytes text, void *context)
{
    struct sim_process *process = (struct sim_process *)context;

    process->is_busy = false;
    sim_client_next(
        process, 1 + prng_below(&process->prng, process->group == SIM_MIRROR_PRODUCER ? 400 : 20));
}

/* ---- what a consumer gets -------------------------------------------------------------------- */

/* Returns false unless it is a message that somebody has made, with its own body. */
static bool name_read(
    const struct sim_mirror *mirror, const V2(Message) * message, struct sim_mirror_name *out)
{
    struct bytes got_id = bytes_from_text(message->system_properties->message_id);
    uint8_t queue[2], body[SIM_MIRROR_BODY_BYTES];
    char id[SIM_MIRROR_ID_BYTES];

    if (got_id.size_bytes < ID_QUEUE_AT + 4 ||
        text_parse_hex(bytes_make(got_id.base + ID_QUEUE_AT, 4), queue, sizeof(queue)) != STATUS_OK)
        return false;
    *out = (struct sim_mirror_name){ queue[1], sim_client_value_of(got_id, BYTES_NONE) };
    const struct record_message made = sim_mirror_message(mirror, *out, id, body);
    return bytes_equal(made.message_id, got_id) &&
           bytes_equal(made.body, bytes_make(message->body.data, message->body.len)) &&
           (out->queue != SIM_MIRROR_SENT || out->offset < mirror->send_count);
}

/* `at` is its offset here, counted from the queue's first. */
static void check_copy(
    struct sim_process *process, uint32_t number, uint64_t at, struct sim_mirror_name name)
{
    struct sim_mirror *mirror = process->clients->mirror;
    const struct sim_mirror_queue *queue = &mirror->queues[number];

    if (name.queue != number)
        sim_mirror_fail(mirror, "a message of queue %u is in queue %u", name.queue, number);
    else if ((!mirror->is_switching || name.offset < queue->equal_end) &&
             at != sim_mirror_count(queue, name.offset))
        sim_mirror_fail(mirror, "source offset %" PRIu64 " of queue %u is at offset %" PRIu64,
            name.offset, number, queue->first + at);
    else if (process->group == SIM_MIRROR_MOVER && queue->is_confirmed &&
             queue->lost_first == queue->lost_end &&
             name.offset < u64_min(queue->committed, queue->uncertain_min))
        sim_mirror_fail(mirror,
            "the group gets offset %" PRIu64 " of queue %u, which it had "
            "consumed at the source",
            name.offset, number);
}

static void keep(struct sim_process *process, const V2(Message) * message)
{
    const V2(SystemProperties) *system = message->system_properties;
    struct sim_mirror *mirror = process->clients->mirror;
    uint32_t number = (uint32_t)system->queue_id;
    struct sim_mirror_name name;

    if (number >= mirror->queue_count || !name_read(mirror, message, &name) ||
        (uint64_t)system->queue_offset - mirror->queues[number].first >= SIM_MIRROR_PLACES_MAX ||
        process->held_count == SIM_BATCH_MAX) {
        sim_mirror_fail(mirror, "message %s has changed, or is in no queue", system->message_id);
        return;
    }
    uint64_t at = (uint64_t)system->queue_offset - mirror->queues[number].first;
    struct sim_mirror_place *place = &mirror->queues[number].places[at];
    if (name.queue != SIM_MIRROR_SENT)
        check_copy(process, number, at, name);
    if ((place->is_got[0] || place->is_got[1]) &&
        (place->name.queue != name.queue || place->name.offset != name.offset))
        sim_mirror_fail(mirror, "an offset of queue %u has had two messages", number);
    if (place->acked_us[process->group] != 0 &&
        place->acked_us[process->group] < process->invoked_us)
        sim_mirror_fail(mirror, "a message of queue %u comes again after its ack", number);
    place->name = name;
    place->is_got[process->group] = true;
    process->clients->got++;
    struct sim_held *held = &process->held[process->held_count++];
    held->event = (struct history_event){ .queue = number, .offset = at };
    (void)text_copy(held->id, sizeof(held->id), bytes_from_text(system->message_id));
    (void)text_copy(held->handle, sizeof(held->handle), bytes_from_text(system->receipt_handle));
}

static void on_received(UNUSED struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    const V2(ReceiveMessageResponse) *answer = (const V2(ReceiveMessageResponse) *)unpack(
        process, &apache__rocketmq__v2__receive_message_response__descriptor, bytes);

    if (answer != NULL &&
        answer->content_case == V2_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_MESSAGE) &&
        answer->message->system_properties != NULL)
        keep(process, answer->message);
}

static bool receive_start(struct sim_process *process)
{
    struct sim_receive receive;

    sim_client_receive_init(
        &receive, topic_name, group_names[process->group], SIM_BATCH_MAX, POLL_MS);
    process->invoked_us = sim_client_now_us(process->clients);
    return sim_client_call(
        process, "ReceiveMessage", &receive.request.base, CALL_MS, on_received, on_end);
}

/* ---- acknowledgements ------------------------------------------------------------------------ */

static void on_acked(UNUSED struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    const V2(AckMessageResponse) *answer = (const V2(AckMessageResponse) *)unpack(
        process, &apache__rocketmq__v2__ack_message_response__descriptor, bytes);

    for (size_t i = 0; answer != NULL && i < answer->n_entries && i < process->batch; i++) {
        const struct history_event *got = &process->held[i].event;
        struct sim_mirror_place *place =
            &process->clients->mirror->queues[got->queue].places[got->offset];

        if (answer->entries[i]->status != NULL &&
            (int)answer->entries[i]->status->code == SIM_CODE_OK)
            place->acked_us[process->group] = sim_client_now_us(process->clients);
    }
}

/* Acknowledges all that the consumer holds, once. */
static bool ack_start(struct sim_process *process)
{
    V2(AckMessageRequest) request = V2_INIT(ACK_MESSAGE_REQUEST);
    V2(Resource) topic = V2_INIT(RESOURCE), group = V2_INIT(RESOURCE);
    V2(AckMessageEntry) entries[SIM_BATCH_MAX], *pointers[SIM_BATCH_MAX];

    process->batch = process->held_count;
    process->held_count = 0;
    for (uint32_t i = 0; i < process->batch; i++) {
        entries[i] = (V2(AckMessageEntry))V2_INIT(ACK_MESSAGE_ENTRY);
        entries[i].message_id = process->held[i].id;
        entries[i].receipt_handle = process->held[i].handle;
        pointers[i] = &entries[i];
    }
    topic.name = topic_name;
    group.name = group_names[process->group];
    request.group = &group;
    request.topic = &topic;
    request.n_entries = process->batch;
    request.entries = pointers;
    return sim_client_call(process, "AckMessage", &request.base, CALL_MS, on_acked, on_end);
}

/* ---- the producer ---------------------------------------------------------------------------- */

static void on_sent(UNUSED struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    struct sim_mirror *mirror = process->clients->mirror;
    const V2(SendMessageResponse) *answer = (const V2(SendMessageResponse) *)unpack(
        process, &apache__rocketmq__v2__send_message_response__descriptor, bytes);

    if (answer == NULL || answer->status == NULL)
        return;
    if ((int)answer->status->code == CODE_FORBIDDEN) {
        mirror->refused_count++;
        if (strstr(answer->status->message, "tidectl mirror switch") == NULL)
            sim_mirror_fail(mirror, "a send was refused with \"%s\"", answer->status->message);
    }
    if ((int)answer->status->code != SIM_CODE_OK)
        return;
    if (!mirror->is_switching)
        sim_mirror_fail(mirror, "a send was accepted before the switch");
    mirror->is_sent[process->serial] = true;
    process->clients->sends_ok++;
}

static bool send_start(struct sim_process *process)
{
    struct sim_mirror *mirror = process->clients->mirror;
    V2(SendMessageRequest) request = V2_INIT(SEND_MESSAGE_REQUEST);
    V2(SystemProperties) system = V2_INIT(SYSTEM_PROPERTIES);
    V2(Resource) topic = V2_INIT(RESOURCE);
    V2(Message) message = V2_INIT(MESSAGE), *messages[] = { &message };
    uint8_t body[SIM_MIRROR_BODY_BYTES];
    char id[SIM_MIRROR_ID_BYTES];

    process->serial = mirror->send_count++;
    message.body.len = sim_mirror_message(
        mirror, (struct sim_mirror_name){ SIM_MIRROR_SENT, process->serial }, id, body)
                           .body.size_bytes;
    message.body.data = body;
    topic.name = topic_name;
    system.message_id = id;
    system.message_type = V2_ENUM(MESSAGE_TYPE__NORMAL);
    system.body_encoding = V2_ENUM(ENCODING__IDENTITY);
    message.topic = &topic;
    message.system_properties = &system;
    request.n_messages = 1;
    request.messages = messages;
    return sim_client_call(process, "SendMessage", &request.base, CALL_MS, on_sent, on_end);
}

/* ---- all of them ----------------------------------------------------------------------------- */

static bool has_work(const struct sim_process *process)
{
    const struct sim_mirror *mirror = process->clients->mirror;

    if (process->group == SIM_MIRROR_PRODUCER)
        return !mirror->is_healed && mirror->send_count < SIM_MIRROR_SENDS_MAX;
    return process->group == SIM_MIRROR_MOVER ? mirror->is_moved : mirror->is_auditing;
}

void sim_mirror_step(struct sim_process *process)
{
    uint64_t compute = 1 + prng_below(&process->prng, process->clients->world->options.compute);

    if (has_work(process)) {
        if (sim_client_link_to(process, (uint32_t)compute) == NULL)
            return;
        if (process->group == SIM_MIRROR_PRODUCER)
            process->is_busy = send_start(process);
        else
            process->is_busy =
                process->held_count > 0 ? ack_start(process) : receive_start(process);
    }
    if (!process->is_busy)
        sim_client_next(process, 50);
}
