/* A producer: a batch of new messages, one request, a pause. What is uncertain is sent again, as
 * the official clients do, where that is promised to give one record: a try that goes to another
 * shard may be a second one. */
#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/messages/sim_delay.h"
#include "cluster-tests/sim/scenarios/messages/sim_fifo.h"
#include "cluster-tests/sim/scenarios/messages/sim_filter.h"
#include "cluster-tests/sim/scenarios/tenants/sim_isolation.h"
#include "cluster-tests/sim/scenarios/messages/sim_search.h"
#include "cluster-tests/sim/scenarios/messages/sim_sparse.h"
#include "net/grpc/grpc.h"

#define SEND_MS   4000u
#define TRIES_MAX 3u

static void send_on_message(struct grpc_client_call *call, struct bytes bytes, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    ProtobufCMessage *decoded;

    (void)call;
    arena_reset(&process->arena);
    if (grpc_unpack(&apache__rocketmq__v2__send_message_response__descriptor, &process->arena,
            bytes, &decoded) != STATUS_OK)
        return;
    const V2(SendMessageResponse) *answer = (const V2(SendMessageResponse) *)(const void *)decoded;
    process->code = answer->status == NULL ? 0 : (int)answer->status->code;
    if (process->code != 0 && process->code != SIM_CODE_OK)
        (void)text_format(process->clients->refusal, sizeof(process->clients->refusal), "%d %s",
            process->code, answer->status->message);
    for (size_t i = 0; i < answer->n_entries && i < SIM_BATCH_MAX; i++) {
        sim_delay_entry(process, process->offset_count, answer->entries[i]);
        process->offsets[process->offset_count++] = (uint64_t)answer->entries[i]->offset;
    }
}

static void send_on_end(struct grpc_client_call *call, int code, struct bytes text, void *context)
{
    struct sim_process *process = (struct sim_process *)context;
    struct sim_clients *clients = process->clients;
    enum history_outcome outcome = sim_client_outcome(process->code, code == 0);
    char name[16];

    (void)call;
    (void)text;
    uint32_t topic =
        history_name(&clients->history, bytes_from_text(sim_operator_topic(process->topic, name)));
    for (uint32_t i = 0; i < process->batch; i++) {
        struct history_event *event = history_add(&clients->history, HISTORY_SEND);

        event->outcome = (uint8_t)outcome;
        event->process = process->number;
        event->topic = topic;
        event->code = (uint32_t)(process->code != 0 ? process->code : code);
        event->invoked_us = process->invoked_us;
        event->completed_us = sim_client_now_us(clients);
        event->value = process->values[i];
        event->hash = process->hashes[i];
        if (outcome == HISTORY_OK && i < process->offset_count) {
            event->offset = process->offsets[i];
            clients->sends_ok++;
            sim_client_exists(clients, event->value);
        }
        sim_delay_sent(process, i, event);
    }
    process->is_busy = false;
    if (outcome != HISTORY_INFO || ++process->tries == TRIES_MAX ||
        clients->world->options.shards > 1 || clients->world->options.grow != 0)
        process->tries = 0;
    if (process->code == SIM_CODE_TOO_MANY &&
        (clients->world->options.quota != 0 || clients->world->options.elastic != 0))
        clients->sends_throttled++;
    else
        clients->calls_failed += outcome != HISTORY_OK;
    if (outcome != HISTORY_OK && prng_chance(&process->prng, 300))
        process->route_count = 0;
    sim_client_next(process, 1 + prng_below(&process->prng, 2 * sim_sparse_think_ms(process)));
}

static void *take(struct sim_process *process, size_t size_bytes)
{
    void *taken = arena_alloc(&process->arena, size_bytes);

    ASSERT(taken != NULL);
    return taken;
}

/* As containers on two hosts do: equal ids for equal bodies, of another client each. Producers of a
 * topic alternate between the machines if the number of topics is odd. */
static uint64_t twin_of(const struct sim_process *process)
{
    const struct sim_options *options = &process->clients->world->options;

    return options->topics % 2 == 0
               ? process->number
               : process->topic + process->number / options->topics / 2 * SIM_TOPICS_MAX;
}

static void name_value(struct sim_process *process, V2(Message) * message, uint64_t value)
{
    V2(Message__UserPropertiesEntry) *entry =
        (V2(Message__UserPropertiesEntry) *)take(process, sizeof(*entry));
    char *text = (char *)take(process, 20);

    *entry = (V2(Message__UserPropertiesEntry))V2_INIT(MESSAGE__USER_PROPERTIES_ENTRY);
    (void)text_format(text, 20, "%016llX", (unsigned long long)value);
    entry->key = (char *)(uintptr_t)SIM_VALUE;
    entry->value = text;
    message->user_properties =
        (V2(Message__UserPropertiesEntry) **)take(process, sizeof(*message->user_properties));
    message->user_properties[0] = entry;
    message->n_user_properties = 1;
}

/* A value's message, the same each time: text that compresses. */
static V2(Message) * message_make(struct sim_process *process, uint32_t index, V2(Resource) * topic)
{
    const struct sim_options *options = &process->clients->world->options;
    uint64_t value = process->values[index];
    struct prng prng;
    V2(Message) *message = (V2(Message) *)take(process, sizeof(*message));
    V2(SystemProperties) *system = (V2(SystemProperties) *)take(process, sizeof(*system));

    uint64_t sender = process->number, number = value;
    if (options->twins != 0) {
        sender = twin_of(process);
        number = sender << 32 | (process->serial + index);
    }
    prng_init(&prng, options->seed ^ number * 104729u);
    size_t size_bytes = 1 + (size_t)prng_below(&prng, options->body_bytes);
    uint8_t *body = (uint8_t *)take(process, size_bytes);
    char *id = (char *)take(process, 40);

    ASSERT(value < SIM_VALUES_MAX);
    (void)text_format(id, 40, SIM_ID_FORMAT, (unsigned)sender & 0xFFFF, (unsigned long long)number);
    for (size_t i = 0; i < size_bytes; i++)
        body[i] =
            (uint8_t)(i % 23 == 0 || process->clients->is_noise ? prng_next(&prng) : 'a' + i % 23);
    sim_isolation_mark(process->clients, body, size_bytes);
    *message = (V2(Message))V2_INIT(MESSAGE);
    *system = (V2(SystemProperties))V2_INIT(SYSTEM_PROPERTIES);
    message->topic = topic;
    message->system_properties = system;
    message->body.data = body;
    message->body.len = size_bytes;
    if (options->twins != 0)
        name_value(process, message, value);
    if (options->search != 0) {
        system->keys = (char **)take(process, sizeof(*system->keys));
        system->keys[system->n_keys++] = (char *)take(process, SIM_SEARCH_TEXT_BYTES);
        sim_search_key(value, system->keys[0]);
    }
    system->message_id = id;
    system->message_type = V2_ENUM(MESSAGE_TYPE__NORMAL);
    system->body_encoding = V2_ENUM(ENCODING__IDENTITY);
    sim_delay_fill(process, index, system);
    sim_fifo_message(process, system);
    sim_filter_fill(process, value, message);
    process->hashes[index] = sim_client_hash(bytes_from_text(id), bytes_make(body, size_bytes));
    return message;
}

static void draw_values(struct sim_process *process)
{
    struct sim_clients *clients = process->clients;

    sim_fifo_draw(process);
    process->serial += process->batch;
    process->batch = 1;
    if ((prng_chance(&process->prng, 200) && clients->world->options.filters <= SIM_FILTERS_SQL) ||
        (clients->world->options.sparse != 0 && process->topic == 0))
        process->batch = 1 + (uint32_t)prng_below(&process->prng, clients->world->options.batch);
    for (uint32_t i = 0; i < process->batch; i++)
        process->values[i] = sim_filter_next_value(process);
    sim_delay_draw(process);
}

void sim_producer_step(struct sim_process *process)
{
    struct sim_clients *clients = process->clients;
    V2(SendMessageRequest) request = V2_INIT(SEND_MESSAGE_REQUEST);
    V2(Resource) topic = V2_INIT(RESOURCE);
    V2(Message) * messages[SIM_BATCH_MAX];
    char name[16];

    if (clients->only_drain || clients->next_value + SIM_BATCH_MAX >= SIM_VALUES_MAX)
        return;
    if (sim_delay_recall(process) || sim_client_link(process) == NULL)
        return;
    arena_reset(&process->arena);
    topic.name = (char *)(uintptr_t)sim_operator_topic(process->topic, name);
    if (process->tries == 0)
        draw_values(process);
    for (uint32_t i = 0; i < process->batch; i++)
        messages[i] = message_make(process, i, &topic);
    request.n_messages = process->batch;
    request.messages = messages;
    process->code = 0;
    process->offset_count = 0;
    process->invoked_us = sim_client_now_us(clients);
    process->is_busy = true;
    if (sim_client_call(
            process, "SendMessage", &request.base, SEND_MS, send_on_message, send_on_end))
        return;
    process->is_busy = false;
    sim_client_next(process, 50);
}
