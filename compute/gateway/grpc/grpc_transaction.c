/* EndTransaction, and the checks that go out on a producer's Telemetry stream
 * (compute/broker/transaction/transaction.h). */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "compute/broker/transaction/transaction.h"
#include "compute/broker/validate.h"
#include "compute/gateway/grpc/grpc_fit.h"
#include "compute/gateway/grpc/grpc_private.h"

/* ---- EndTransaction -------------------------------------------------------------------------- */

static_assert((int)RESOLUTION_COMMIT == (int)PB_ENUM(TRANSACTION_RESOLUTION__COMMIT) &&
                  (int)RESOLUTION_ROLLBACK == (int)PB_ENUM(TRANSACTION_RESOLUTION__ROLLBACK),
    "the protocol has the same numbers");

/* Some clients leave out `source` and `message_id`, and neither is needed. */
static void end_run(struct grpc_op *op)
{
    const PB(EndTransactionRequest) *request = (const PB(EndTransactionRequest) *)op->request;
    struct refusal refusal;

    if (!validate_send_topic(GRPC_NAME(request->topic), &refusal))
        grpc_op_refuse(op, &refusal);
    else if ((unsigned)request->resolution > RESOLUTION_ROLLBACK)
        request_refuse_with(&op->base, CODE_BAD_REQUEST,
            "resolution %d is not known: give COMMIT or ROLLBACK", (int)request->resolution);
    else
        transaction_resolve(&op->base, GRPC_NAME(request->topic),
            bytes_from_text(request->transaction_id),
            (enum transaction_resolution)request->resolution, grpc_op_answer_ok);
}

const struct grpc_op_rpc grpc_transaction_end_rpc = {
    .request = PB_DESCRIPTOR(end_transaction_request),
    .run = end_run,
    .cancel = transaction_resolve_cancel,
    .urgency = TENANT_FINISHING,
};

/* ---- checks ---------------------------------------------------------------------------------- */

/* The client's answer to a PING proves that the checks before it have arrived. */
struct ping {
    struct grpc_arrival arrival;
    struct mem *mem;
    void (*done)(void *context, bool has_arrived);
    void *context;
};

static bool stream_is_open(const void *stream)
{
    const struct grpc_op *op = (const struct grpc_op *)stream;

    return op->call != NULL && !op->is_answered;
}

static enum status stream_send(void *stream, struct arena *arena, const struct view_topic *topic,
    const struct transaction_id *id, struct record_message *message)
{
    struct grpc_op *op = (struct grpc_op *)stream;
    PB(RecoverOrphanedTransactionCommand) recover = PB_INIT(RECOVER_ORPHANED_TRANSACTION_COMMAND);
    PB(TelemetryCommand) command = PB_INIT(TELEMETRY_COMMAND);
    PB(Resource) resource = PB_INIT(RESOURCE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    const struct ProtobufCMessage *frame = &command.base;
    char id_text[TRANSACTION_ID_TEXT_BYTES];

    /* A check carries the message, and a client chooses its own id and the topics that it names. */
    if (!request_is_allowed(&op->base, ACCESS_PUB, ACCESS_TOPIC, bytes_from_text(topic->name)))
        return STATUS_DENIED;
    resource.name = (char *)(uintptr_t)topic->name;
    if (sdk_has(&op->base.sdk, SDK_LIMITS_FRAMES) && !grpc_fit_check(op, arena, &resource, message))
        return STATUS_TOO_LARGE;
    recover.message = grpc_messages_make(op, arena, message);
    if (recover.message == NULL)
        return STATUS_TOO_LARGE;
    recover.message->topic = &resource;
    transaction_id_format(id, id_text);
    recover.transaction_id = id_text;
    command.status = &ok;
    command.command_case = PB_ENUM(TELEMETRY_COMMAND__COMMAND_RECOVER_ORPHANED_TRANSACTION_COMMAND);
    command.recover_orphaned_transaction_command = &recover;
    return grpc_op_send_all(op, &frame, 1) ? STATUS_OK : STATUS_OVERLOAD;
}

static bool stream_is_flushed(const void *stream)
{
    return grpc_call_is_sent(((const struct grpc_op *)stream)->call);
}

static void on_arrival(struct grpc_arrival *arrival, bool has_arrived)
{
    struct ping *ping = CONTAINER_OF(arrival, struct ping, arrival);

    ping->done(ping->context, has_arrived);
    mem_free(ping->mem, ping);
}

static void stream_await_arrival(
    void *stream, void (*done)(void *context, bool has_arrived), void *context)
{
    struct grpc_op *op = (struct grpc_op *)stream;
    struct mem *mem = op->gateway->env->mem;
    struct ping *ping = (struct ping *)mem_alloc(mem, sizeof(*ping));

    *ping = (struct ping){ { .done = on_arrival }, mem, done, context };
    grpc_call_await_arrival(op->call, &ping->arrival);
}

const struct transaction_channel grpc_transaction_channel = { .is_open = stream_is_open,
    .send = stream_send,
    .is_flushed = stream_is_flushed,
    .await_arrival = stream_await_arrival };
