/* A consumer: one receive, then for each message of it an ack, a change of its invisible time, or
 * nothing. In the drain, and for auditors, always an ack. A push consumer says something of each
 * message until it is heard, at whichever node: what it has is renewed as long as it lives. */
#include "base/assert.h"
#include "base/reader.h"
#include "base/text.h"
#include "cluster-tests/sim/harness/sim_client.h"
#include "cluster-tests/sim/scenarios/messages/sim_delay.h"
#include "cluster-tests/sim/scenarios/messages/sim_fifo.h"
#include "cluster-tests/sim/scenarios/messages/sim_filter.h"
#include "cluster-tests/sim/scenarios/messages/sim_outage.h"
#include "cluster-tests/sim/scenarios/messages/sim_poison.h"
#include "cluster-tests/sim/scenarios/messages/sim_sparse.h"
#include "cluster-tests/sim/scenarios/tenants/sim_sleep.h"
#include "net/grpc/grpc.h"

#define ANSWER_MS    4000u
#define POLL_MS_MAX  5000u
#define GRACE_MS     3000u
#define INVISIBLE_MS 10000u
#define TRIES_MAX    60
#define LOST_PER_MILLE 50u /* of the answers behind a proxy */

#define CODE_INVALID_RECEIPT 40013

#define RECEIPT_BYTES 256
#define RECEIPT_SHARD 26 /* shard u64, queue u32, offset u64, attempt u32, epoch u64 */

static void consumer_answer(struct sim_process *process);

static bool is_draining(const struct sim_process *process)
{
    return process->clients->only_drain || process->group >= SIM_GROUPS_MAX;
}

static bool is_push(const struct sim_process *process)
{
    const struct sim_options *options = &process->clients->world->options;

    return options->push != 0 &&
           (!is_draining(process) || (options->poison != 0 && process->group == 0));
}

static uint32_t name_topic(struct sim_process *process)
{
    char name[16];

    return history_name(
        &process->clients->history, bytes_from_text(sim_operator_topic(process->topic, name)));
}

static uint32_t name_group(struct sim_process *process)
{
    char name[16];

    return history_name(
        &process->clients->history, bytes_from_text(sim_operator_group(process->group, name)));
}

/* ---- receive -----------------------------------------------------------------------------------
 */

static void event_from_receipt(struct history_event *event, const char *handle)
{
    uint8_t raw[RECEIPT_BYTES];
    size_t raw_bytes = sizeof(raw);
    struct reader in;

    if (text_parse_base64_url(bytes_from_text(handle), raw, &raw_bytes) != STATUS_OK ||
        raw_bytes < RECEIPT_SHARD + 32)
        return;
    in.rest = bytes_make(raw + RECEIPT_SHARD, raw_bytes - RECEIPT_SHARD);
    if (reader_u64_le(&in, &event->shard) != STATUS_OK ||
        reader_u32_le(&in, &event->queue) != STATUS_OK ||
        reader_u64_le(&in, &event->offset) != STATUS_OK ||
        reader_u32_le(&in, &event->attempt) != STATUS_OK ||
        reader_u64_le(&in, &event->epoch) != STATUS_OK)
        event->attempt = 0;
}

static struct bytes value_named(const V2(Message) * message)
{
    for (size_t i = 0; i < message->n_user_properties; i++) {
        if (strcmp(message->user_properties[i]->key, SIM_VALUE) == 0)
            return bytes_from_text(message->user_properties[i]->value);
    }
    return BYTES_NONE;
}

static void keep(struct sim_process *process, const V2(Message) * message)
{
    const V2(SystemProperties) *system = message->system_properties;
    struct sim_clients *clients = process->clients;
    struct bytes id = bytes_from_text(system->message_id);

    if (process->held_count == SIM_BATCH_MAX)
        return;
    uint32_t topic = name_topic(process), group = name_group(process);
    struct sim_held *held = &process->held[process->held_count++];
    struct history_event *event = history_add(&clients->history, HISTORY_GOT);
    event->process = process->number;
    event->topic = topic;
    event->group = group;
    event->invoked_us = process->invoked_us;
    event->completed_us = sim_client_now_us(clients);
    event->value = sim_client_value_of(id, value_named(message));
    event->hash = sim_client_hash(id, bytes_make(message->body.data, message->body.len));
    event->hidden_ms = process->hidden_ms;
    event->is_renewed = process->is_push;
    event->told = (uint32_t)(system->has_delivery_attempt_case == 0 ? 1 : system->delivery_attempt);
    if (system->has_receipt_handle_case != 0)
        event_from_receipt(event, system->receipt_handle);
    sim_delay_got(clients, system, event);
    sim_fifo_got(process, system, event);
    sim_fifo_check_held(process, event);
    sim_filter_got(process, system, event);
    clients->got++;
    sim_client_exists(clients, event->value);
    held->event = *event;
    (void)text_copy(held->id, sizeof(held->id), id);
    (void)text_copy(held->handle, sizeof(held->handle), bytes_from_text(system->receipt_handle));
}

static void receive_on_message(struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    ProtobufCMessage *decoded;

    (void)call;
    if (process->is_lost)
        return;
    arena_reset(&process->arena);
    if (grpc_unpack(&apache__rocketmq__v2__receive_message_response__descriptor, &process->arena,
            bytes, &decoded) != STATUS_OK)
        return;
    const V2(ReceiveMessageResponse) *answer =
        (const V2(ReceiveMessageResponse) *)(const void *)decoded;
    if (answer->content_case == V2_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_STATUS))
        process->code = (int)answer->status->code;
    else if (answer->content_case == V2_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_MESSAGE) &&
             answer->message->system_properties != NULL)
        keep(process, answer->message);
}

static void receive_on_end(
    struct grpc_client_call *call, int code, struct bytes text, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    struct sim_clients *clients = process->clients;
    bool is_uncertain = code != 0 || sim_client_outcome(process->code, true) == HISTORY_INFO;

    (void)call;
    (void)text;
    process->is_busy = false;
    if (is_uncertain) {
        uint32_t topic = name_topic(process), group = name_group(process);
        struct history_event *event = history_add(&clients->history, HISTORY_RECEIVE);

        event->outcome = HISTORY_INFO;
        event->process = process->number;
        event->topic = topic;
        event->group = group;
        event->code = (uint32_t)(process->code != 0 ? process->code : code);
        event->invoked_us = process->invoked_us;
        event->completed_us = sim_client_now_us(clients);
    }
    if (code == 0 && (process->code == SIM_CODE_OK || process->code == SIM_CODE_NOTHING))
        sim_filter_polled(process, name_topic(process), name_group(process));
    clients->receives_throttled += process->code == SIM_CODE_TOO_MANY;
    clients->polls_empty += process->code == SIM_CODE_NOTHING;
    if (process->held_count == 0 && process->code != SIM_CODE_OK) {
        if (process->code != SIM_CODE_NOTHING && prng_chance(&process->prng, 300))
            process->route_count = 0;
        sim_client_next(process, 20 + prng_below(&process->prng, 100));
        return;
    }
    process->next_held = 0;
    if (sim_fifo_repeats(process))
        sim_client_next(process, 1 + prng_below(&process->prng, 1000));
    else
        consumer_answer(process);
}

void sim_consumer_step(struct sim_process *process)
{
    V2(ReceiveMessageRequest) request = V2_INIT(RECEIVE_MESSAGE_REQUEST);
    V2(Resource) topic = V2_INIT(RESOURCE), group = V2_INIT(RESOURCE);
    V2(MessageQueue) queue = V2_INIT(MESSAGE_QUEUE);
    Google__Protobuf__Duration invisible = GOOGLE__PROTOBUF__DURATION__INIT;
    Google__Protobuf__Duration polling = GOOGLE__PROTOBUF__DURATION__INIT;
    char topic_name[16], group_name[16], attempt_id[SIM_FIFO_ID_BYTES];
    uint64_t poll_ms = prng_below(&process->prng, is_draining(process) ? 200 : POLL_MS_MAX);

    if (process->clients->conduct[process->group] == SIM_CONDUCT_AWAY) {
        process->held_count = process->next_held = 0;
        sim_client_next(process, 100);
        return;
    }
    if (process->next_held < process->held_count && !process->is_repeating) {
        consumer_answer(process);
        return;
    }
    if (process->clients->world->options.sleep_ms != 0)
        poll_ms %= SIM_SLEEP_POLL_MS;
    if (sim_sparse_rests(process) || sim_filter_rests(process) ||
        sim_client_link(process) == NULL || sim_filter_sync(process))
        return;
    request.filter_expression = sim_filter_expression(process);
    topic.name = (char *)(uintptr_t)sim_operator_topic(process->topic, topic_name);
    group.name = (char *)(uintptr_t)sim_operator_group(process->group, group_name);
    queue.topic = &topic;
    queue.id = -1;
    process->hidden_ms = INVISIBLE_MS + prng_below(&process->prng, 5) * 1000;
    process->is_push = is_push(process);
    process->is_lost = process->is_push &&
                       process->clients->world->options.push == SIM_PUSH_PROXIED &&
                       prng_chance(&process->prng, LOST_PER_MILLE);
    request.auto_renew = process->is_push;
    if (process->is_push)
        process->hidden_ms = SIM_PUSH_MS;
    invisible.seconds = (int64_t)(process->hidden_ms / 1000);
    polling.seconds = (int64_t)(poll_ms / 1000);
    polling.nanos = (int32_t)(poll_ms % 1000) * 1000000;
    request.group = &group;
    request.message_queue = &queue;
    request.batch_size = 1 + (int32_t)prng_below(&process->prng, SIM_BATCH_MAX);
    request.invisible_duration = &invisible;
    request.long_polling_timeout = &polling;
    if (!sim_fifo_request(process, &request, attempt_id))
        process->held_count = 0;
    process->code = 0;
    process->next_held = process->held_tries = 0;
    process->held_from = process->link->compute;
    process->invoked_us = sim_client_now_us(process->clients);
    process->is_busy = true;
    if (sim_client_call(process, "ReceiveMessage", &request.base, poll_ms + GRACE_MS,
            receive_on_message, receive_on_end))
        return;
    process->is_busy = false;
    sim_client_next(process, 50);
}

/* ---- ack, hide ---------------------------------------------------------------------------------
 */

static void answer_on_ack(struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    ProtobufCMessage *decoded;

    (void)call;
    arena_reset(&process->arena);
    if (grpc_unpack(&apache__rocketmq__v2__ack_message_response__descriptor, &process->arena, bytes,
            &decoded) != STATUS_OK)
        return;
    const V2(AckMessageResponse) *answer = (const V2(AckMessageResponse) *)(const void *)decoded;
    process->code = answer->status == NULL ? 0 : (int)answer->status->code;
    if (answer->n_entries > 0 && answer->entries[0]->status != NULL)
        process->code = (int)answer->entries[0]->status->code;
}

static void answer_on_hide(struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    ProtobufCMessage *decoded;

    (void)call;
    arena_reset(&process->arena);
    if (grpc_unpack(&apache__rocketmq__v2__change_invisible_duration_response__descriptor,
            &process->arena, bytes, &decoded) != STATUS_OK)
        return;
    const V2(ChangeInvisibleDurationResponse) *answer =
        (const V2(ChangeInvisibleDurationResponse) *)(const void *)decoded;
    process->code = answer->status == NULL ? 0 : (int)answer->status->code;
}

static void answer_on_end(struct grpc_client_call *call, int code, struct bytes text, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    struct sim_clients *clients = process->clients;
    enum history_outcome outcome = sim_client_outcome(process->code, code == 0);
    struct history_event *event =
        history_add(&clients->history, (enum history_kind)process->pending.kind);

    (void)call;
    (void)text;
    *event = process->pending;
    event->outcome = (uint8_t)outcome;
    event->completed_us = sim_client_now_us(clients);
    event->code = (uint32_t)(process->code != 0 ? process->code : code);
    if (event->kind == HISTORY_ACK && outcome != HISTORY_FAIL) { /* uncertain: nobody need come */
        clients->acks_ok += outcome == HISTORY_OK;
        sim_client_done(process, event->value);
    }
    process->is_busy = false;
    if (process->is_push && event->code != CODE_INVALID_RECEIPT && outcome != HISTORY_OK &&
        process->held_count > 0) {
        process->next_held--; /* again */
        sim_client_next(process, 200);
        return;
    }
    consumer_answer(process);
}

static bool ack_start(struct sim_process *process, struct sim_held *held)
{
    V2(AckMessageRequest) request = V2_INIT(ACK_MESSAGE_REQUEST);
    V2(Resource) topic = V2_INIT(RESOURCE), group = V2_INIT(RESOURCE);
    V2(AckMessageEntry) entry = V2_INIT(ACK_MESSAGE_ENTRY);
    V2(AckMessageEntry) * entries[] = { &entry };
    char topic_name[16], group_name[16];

    topic.name = (char *)(uintptr_t)sim_operator_topic(process->topic, topic_name);
    group.name = (char *)(uintptr_t)sim_operator_group(process->group, group_name);
    entry.message_id = held->id;
    entry.receipt_handle = held->handle;
    request.group = &group;
    request.topic = &topic;
    request.n_entries = 1;
    request.entries = entries;
    process->pending.kind = HISTORY_ACK;
    return sim_client_call(
        process, "AckMessage", &request.base, ANSWER_MS, answer_on_ack, answer_on_end);
}

/* With `ms` 0, it draws a short time. */
static bool hide_start(struct sim_process *process, struct sim_held *held, uint64_t ms)
{
    V2(ChangeInvisibleDurationRequest) request = V2_INIT(CHANGE_INVISIBLE_DURATION_REQUEST);
    V2(Resource) topic = V2_INIT(RESOURCE), group = V2_INIT(RESOURCE);
    Google__Protobuf__Duration invisible = GOOGLE__PROTOBUF__DURATION__INIT;
    char topic_name[16], group_name[16];

    topic.name = (char *)(uintptr_t)sim_operator_topic(process->topic, topic_name);
    group.name = (char *)(uintptr_t)sim_operator_group(process->group, group_name);
    process->pending.hidden_ms = ms != 0 ? ms : 1000 + prng_below(&process->prng, 5000);
    invisible.seconds = (int64_t)(process->pending.hidden_ms / 1000);
    invisible.nanos = (int32_t)(process->pending.hidden_ms % 1000) * 1000000;
    request.group = &group;
    request.topic = &topic;
    request.receipt_handle = held->handle;
    request.message_id = held->id;
    request.invisible_duration = &invisible;
    process->pending.kind = HISTORY_HIDE;
    return sim_client_call(process, "ChangeInvisibleDuration", &request.base, ANSWER_MS,
        answer_on_hide, answer_on_end);
}

/* The next of what is held; then the next receive. */
static void consumer_answer(struct sim_process *process)
{
    if (process->clients->conduct[process->group] != SIM_CONDUCT_USUAL)
        process->held_count = 0;
    while (process->next_held < process->held_count && process->is_on) {
        if (sim_poison_works(process))
            return;
        struct sim_held *held = &process->held[process->next_held++];
        uint64_t lot = prng_below(&process->prng, 100);
        uint64_t delay_ms = sim_outage_delay_ms(process, held->event.value);

        if (lot < 10 && !is_draining(process) && !process->is_push)
            continue; /* left to come again */
        if (process->is_push) {
            if (sim_client_link(process) == NULL) {
                process->next_held--;
                return;
            }
        } else if (sim_client_link_to(process, process->held_from) == NULL) {
            if (++process->held_tries == TRIES_MAX) /* that node is gone: it comes again */
                process->held_count = process->next_held = 0;
            else
                process->next_held--;
            return; /* the timer goes on here */
        }
        process->pending = held->event;
        process->pending.hidden_ms = 0;
        process->pending.told = 0;
        process->pending.is_renewed = false;
        process->pending.invoked_us = sim_client_now_us(process->clients);
        process->code = 0;
        process->is_busy = true;
        if (delay_ms != 0                       ? hide_start(process, held, delay_ms)
            : sim_fifo_gives_up(process)        ? sim_fifo_give_up(process, held, answer_on_end)
            : lot < 18 && !is_draining(process) ? hide_start(process, held, 0)
                                                : ack_start(process, held))
            return;
        process->is_busy = false;
        process->next_held--;
        sim_client_next(process, 50);
        return;
    }
    process->held_count = process->next_held = 0;
    sim_client_next(process, 1 + prng_below(&process->prng, 50));
}
