/* Requests of the client port that are valid protobuf and anything else otherwise: each check says
 * yes, or no with a code and a sentence; tags of a filter lie within its expression. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/assert.h"
#include "compute/broker/validate.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "net/grpc/grpc.h"

#define ARENA_BYTES (4 * 1024 * 1024)
#define V2(name)    &apache__rocketmq__v2__##name##__descriptor

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void check_refusal(bool is_fine, const struct refusal *refusal)
{
    ASSERT(is_fine || refusal->code >= 40000);
    ASSERT(is_fine || strnlen(refusal->text, sizeof(refusal->text)) > 0);
    ASSERT(is_fine || strnlen(refusal->text, sizeof(refusal->text)) < sizeof(refusal->text));
}

static void check_send(
    const struct Apache__Rocketmq__V2__SendMessageRequest *request, struct arena *arena)
{
    struct record_message messages[SEND_MESSAGES_MAX];
    struct refusal refusal = { .code = CODE_OK };
    bool is_fine = grpc_send_decode(request, arena, messages, &refusal);

    check_refusal(is_fine, &refusal);
    ASSERT(!is_fine || request->n_messages > 0);
    for (size_t i = 0; is_fine && i < request->n_messages; i++)
        ASSERT(messages[i].body.size_bytes > 0 && messages[i].message_id.size_bytes > 0);
}

static void check_receive(
    const struct Apache__Rocketmq__V2__ReceiveMessageRequest *request, struct arena *arena)
{
    struct refusal refusal = { .code = CODE_OK };
    struct filter filter;
    uint64_t ms = 0;

    check_refusal(validate_group(GRPC_NAME(request->group), &refusal), &refusal);
    if (request->message_queue != NULL)
        check_refusal(validate_topic(GRPC_NAME(request->message_queue->topic), &refusal), &refusal);
    bool is_fine = grpc_check_filter(request->filter_expression, arena, &filter, &refusal);
    check_refusal(is_fine, &refusal);
    for (uint32_t i = 0; is_fine && i < filter.tag_count; i++)
        ASSERT(filter.tags[i].size_bytes > 0);
    is_fine = grpc_check_invisible(request->invisible_duration, 1000, &ms, &refusal);
    check_refusal(is_fine, &refusal);
    ASSERT(!is_fine || ms >= 1000);
    ASSERT(!is_fine || ms <= VALIDATE_INVISIBLE_MS_MAX);
    (void)grpc_duration_ms(request->long_polling_timeout);
}

static void check_telemetry(
    const struct Apache__Rocketmq__V2__TelemetryCommand *command, struct arena *arena)
{
    struct refusal refusal = { .code = CODE_OK };

    if (command->command_case != APACHE__ROCKETMQ__V2__TELEMETRY_COMMAND__COMMAND_SETTINGS)
        return;
    check_refusal(grpc_check_client(command->settings, &refusal) &&
                      grpc_check_settings(command->settings, arena, &refusal),
        &refusal);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    static const ProtobufCMessageDescriptor *const types[] = { V2(send_message_request),
        V2(receive_message_request), V2(telemetry_command) };
    struct mem mem;
    struct arena arena;
    ProtobufCMessage *message;

    if (size_bytes < 1)
        return 0;
    mem_init(&mem, 0);
    arena_init(&arena, &mem, ARENA_BYTES);
    unsigned kind = data[0] % ARRAY_COUNT(types);
    if (grpc_unpack(types[kind], &arena, bytes_make(data + 1, size_bytes - 1), &message) ==
        STATUS_OK) {
        if (kind == 0)
            check_send((struct Apache__Rocketmq__V2__SendMessageRequest *)(void *)message, &arena);
        else if (kind == 1)
            check_receive(
                (struct Apache__Rocketmq__V2__ReceiveMessageRequest *)(void *)message, &arena);
        else
            check_telemetry(
                (struct Apache__Rocketmq__V2__TelemetryCommand *)(void *)message, &arena);
    }
    arena_deinit(&arena);
    mem_deinit(&mem);
    return 0;
}
