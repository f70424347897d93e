/* ReceiveMessage, then one AckMessage for all that came, or with --push one for each. An empty poll
 * counts for nothing. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"
#include "tools/tidebench/bench_load.h"

#define BATCH_MAX      32
#define CALL_LIMIT_MS  10000
#define POLL_SECONDS   5
#define HIDDEN_SECONDS 60
#define NAME_BYTES     256
#define ID_BYTES       64
#define HANDLE_BYTES   512
#define CODE_NOTHING   40401

struct received {
    uint32_t count, asked, acked;
    char topic[NAME_BYTES], group[NAME_BYTES];
    char ids[BATCH_MAX][ID_BYTES];
    char handles[BATCH_MAX][HANDLE_BYTES];
};

static void name_make(const struct bench_call *call, const char *name, uint64_t count, char *out)
{
    const struct bench_config *config = call->connection->load->config;
    uint64_t number = call->connection->number;

    if (config->group_per_call)
        number += call->index * config->connections;
    if (config->topics == 0)
        (void)text_format(out, NAME_BYTES, "%s", name);
    else
        (void)text_format(out, NAME_BYTES, BENCH_NUMBERED, name, (unsigned)(number % count));
}

static struct received *received_of(struct bench_call *call)
{
    const struct bench_load *load = call->connection->load;
    struct received *received = (struct received *)call->state;

    if (received != NULL)
        return received;
    call->state = received =
        (struct received *)mem_alloc(load->options.env->mem, sizeof(*received));
    name_make(call, load->config->topic, load->config->topics, received->topic);
    name_make(call, load->config->group, UINT32_MAX, received->group);
    return received;
}

/* ---- acknowledge ---------------------------------------------------------------------------- */

static void on_ack_message(struct bench_call *call, const void *message)
{
    struct received *received = received_of(call);
    const Apache__Rocketmq__V2__AckMessageResponse *answer =
        (const Apache__Rocketmq__V2__AckMessageResponse *)message;

    if (answer == NULL)
        return;
    for (size_t i = 0; i < answer->n_entries; i++)
        received->acked += answer->entries[i]->status != NULL &&
                           (int)answer->entries[i]->status->code == BENCH_CODE_OK;
}

static void acknowledge(struct bench_call *call);

static void on_ack_end(struct bench_call *call, int code, struct bytes text)
{
    struct received *received = received_of(call);

    if (code == 0 && received->acked == received->asked && received->asked < received->count) {
        acknowledge(call);
        return;
    }
    call->message_count = received->acked;
    call->is_good = received->acked == received->count;
    if (code != 0 || !call->is_good)
        bench_load_fail(call->connection->load,
            code != 0 ? text : BYTES_LITERAL("not all messages were acknowledged"), code);
    bench_load_on_answer(call, code == 0);
}

static const struct bench_method acknowledging = { BENCH_SERVICE "AckMessage", CALL_LIMIT_MS,
    &apache__rocketmq__v2__ack_message_response__descriptor, on_ack_message, on_ack_end };

static void acknowledge(struct bench_call *call)
{
    struct bench_load *load = call->connection->load;
    struct received *received = received_of(call);
    Apache__Rocketmq__V2__AckMessageRequest request =
        APACHE__ROCKETMQ__V2__ACK_MESSAGE_REQUEST__INIT;
    Apache__Rocketmq__V2__Resource group = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    Apache__Rocketmq__V2__Resource topic = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    Apache__Rocketmq__V2__AckMessageEntry entries[BATCH_MAX];
    Apache__Rocketmq__V2__AckMessageEntry *list[BATCH_MAX];

    request.n_entries = load->config->push ? 1 : received->count;
    for (uint32_t i = 0; i < request.n_entries; i++, received->asked++) {
        apache__rocketmq__v2__ack_message_entry__init(&entries[i]);
        entries[i].message_id = received->ids[received->asked];
        entries[i].receipt_handle = received->handles[received->asked];
        list[i] = &entries[i];
    }
    group.name = received->group;
    topic.name = received->topic;
    request.group = &group;
    request.topic = &topic;
    request.entries = list;
    if (bench_grpc_call(
            (struct grpc_client *)call->connection->link, call, &acknowledging, &request.base))
        return;
    bench_load_fail(load, BYTES_LITERAL("cannot open a stream for the acknowledgement"), 1);
    bench_load_on_answer(call, false);
}

/* ---- receive -------------------------------------------------------------------------------- */

static void keep(struct received *received, const Apache__Rocketmq__V2__SystemProperties *system)
{
    if (received->count == BATCH_MAX || system == NULL || system->has_receipt_handle_case == 0)
        return;
    if (text_copy(received->ids[received->count], ID_BYTES, bytes_from_text(system->message_id)) &&
        text_copy(received->handles[received->count], HANDLE_BYTES,
            bytes_from_text(system->receipt_handle)))
        received->count++;
}

static void note_late(struct bench_load *load, const Apache__Rocketmq__V2__SystemProperties *system)
{
    if (system == NULL || system->delivery_timestamp == NULL)
        return;
    uint64_t now_ms = env_wall_ms(load->options.env);
    uint64_t due_ms = (uint64_t)system->delivery_timestamp->seconds * 1000u +
                      (uint64_t)system->delivery_timestamp->nanos / 1000000u;

    load->result.early_count += now_ms < due_ms;
    bench_histogram_add(&load->result.late, (now_ms - u64_min(now_ms, due_ms)) * 1000u);
}

static void on_poll_message(struct bench_call *call, const void *message)
{
    struct bench_load *load = call->connection->load;
    const Apache__Rocketmq__V2__ReceiveMessageResponse *answer =
        (const Apache__Rocketmq__V2__ReceiveMessageResponse *)message;

    if (answer == NULL)
        return;
    if (answer->content_case == APACHE__ROCKETMQ__V2__RECEIVE_MESSAGE_RESPONSE__CONTENT_MESSAGE) {
        keep(received_of(call), answer->message->system_properties);
        note_late(load, answer->message->system_properties);
    } else if (answer->content_case ==
                   APACHE__ROCKETMQ__V2__RECEIVE_MESSAGE_RESPONSE__CONTENT_STATUS &&
               (int)answer->status->code != BENCH_CODE_OK &&
               (int)answer->status->code != CODE_NOTHING) {
        bench_load_fail(load, bytes_from_text(answer->status->message), (int)answer->status->code);
    }
}

static void on_poll_end(struct bench_call *call, int code, struct bytes text)
{
    if (code != 0)
        bench_load_fail(call->connection->load, text, code);
    if (code == 0 && received_of(call)->count > 0)
        acknowledge(call);
    else
        bench_load_on_answer(call, code == 0);
}

static const struct bench_method receiving = { BENCH_SERVICE "ReceiveMessage", CALL_LIMIT_MS,
    &apache__rocketmq__v2__receive_message_response__descriptor, on_poll_message, on_poll_end };

static bool receive_start(struct bench_call *call, uint32_t body)
{
    struct bench_load *load = call->connection->load;
    struct received *received = received_of(call);
    Apache__Rocketmq__V2__ReceiveMessageRequest request =
        APACHE__ROCKETMQ__V2__RECEIVE_MESSAGE_REQUEST__INIT;
    Apache__Rocketmq__V2__Resource group = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    Apache__Rocketmq__V2__Resource topic = APACHE__ROCKETMQ__V2__RESOURCE__INIT;
    Apache__Rocketmq__V2__MessageQueue queue = APACHE__ROCKETMQ__V2__MESSAGE_QUEUE__INIT;
    Apache__Rocketmq__V2__FilterExpression filter = APACHE__ROCKETMQ__V2__FILTER_EXPRESSION__INIT;
    Google__Protobuf__Duration hidden = GOOGLE__PROTOBUF__DURATION__INIT;
    Google__Protobuf__Duration polling = GOOGLE__PROTOBUF__DURATION__INIT;
    char all[] = "*", attempt_id[ID_BYTES];

    (void)body;
    received->count = received->asked = received->acked = 0;
    call->message_count = 0;
    group.name = received->group;
    topic.name = received->topic;
    queue.topic = &topic;
    queue.id = -1;
    filter.type = APACHE__ROCKETMQ__V2__FILTER_TYPE__TAG;
    filter.expression = all;
    hidden.seconds = HIDDEN_SECONDS;
    polling.seconds = POLL_SECONDS;
    request.group = &group;
    request.message_queue = &queue;
    request.filter_expression = &filter;
    request.batch_size = (int32_t)load->config->batch;
    request.invisible_duration = &hidden;
    request.long_polling_timeout = &polling;
    if (load->config->push) {
        (void)text_format(attempt_id, sizeof(attempt_id), "%llx-%llx",
            (unsigned long long)load->corpus.run, (unsigned long long)load->sequence);
        request.auto_renew = true;
        request.has_attempt_id_case =
            APACHE__ROCKETMQ__V2__RECEIVE_MESSAGE_REQUEST__HAS_ATTEMPT_ID_ATTEMPT_ID;
        request.attempt_id = attempt_id;
        queue.id = (int32_t)call->index; /* each call stands for a queue of an assignment */
    }
    return bench_grpc_call(
        (struct grpc_client *)call->connection->link, call, &receiving, &request.base);
}

const struct bench_protocol bench_receive = { bench_grpc_open, receive_start, bench_grpc_close };
