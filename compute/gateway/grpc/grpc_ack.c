/* AckMessage, ChangeInvisibleDuration and ForwardMessageToDeadLetterQueue
 * (compute/broker/consume/ack.h). */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"
#include "compute/broker/consume/ack.h"
#include "compute/gateway/grpc/grpc_check.h"
#include "compute/gateway/grpc/grpc_private.h"

/* The error goes out as it is, even if the node is leaving. */
static void refuse_entry(struct request *base, enum status status)
{
    struct refusal refusal;

    refusal_from_status(status, ANSWER_RECEIPT, &refusal);
    request_refuse(base, &refusal);
}

/* ---- AckMessage ------------------------------------------------------------------------------ */

/* A heartbeat is no proof, because a push consumer may call itself a simple consumer there. */
static bool is_simple_consumer(const struct request *base)
{
    const struct session *session = request_find_session(base);

    return session != NULL && session->kind != SESSION_PUSH &&
           (session->telemetry != NULL || session->busy_until_ns != 0);
}

bool grpc_ack_fail_call(struct grpc_op *op, enum client_code code, const char *text)
{
    char message[REFUSAL_TEXT_BYTES + 16];

    /* A push consumer does read the code. It needs this one to stop its retries. */
    if (!sdk_has(&op->base.sdk, SDK_IGNORES_ACK_CODE) ||
        (code == CODE_INVALID_RECEIPT_HANDLE && !is_simple_consumer(&op->base)))
        return false;
    (void)text_format(message, sizeof(message), "%d: %s", (int)code, text);
    /* After UNAVAILABLE, the client would close the connection of its other calls. */
    grpc_op_finish(op,
        code == CODE_TOO_MANY_REQUESTS      ? GRPC_RESOURCE_EXHAUSTED
        : code < CODE_INTERNAL_SERVER_ERROR ? GRPC_INVALID_ARGUMENT
                                            : GRPC_INTERNAL,
        message);
    return true;
}

static void ack_answer(struct request *base)
{
    struct grpc_op *op = grpc_op_of(base);
    const PB(AckMessageRequest) *request = (const PB(AckMessageRequest) *)op->request;
    const struct ack_batch *batch = (const struct ack_batch *)base->state;
    size_t count = batch->entry_count;
    PB(AckMessageResponse) answer = PB_INIT(ACK_MESSAGE_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK"), mixed;
    PB(Status) *codes = (PB(Status) *)request_alloc(base, count * sizeof(*codes));
    PB(AckMessageResultEntry) *entries =
        (PB(AckMessageResultEntry) *)request_alloc(base, count * sizeof(*entries));
    PB(AckMessageResultEntry) **list =
        (PB(AckMessageResultEntry) **)request_alloc(base, count * sizeof(void *));

    if (codes == NULL || entries == NULL || list == NULL)
        return;
    mixed =
        grpc_op_status(CODE_MULTIPLE_RESULTS, "each entry has its own result (MULTIPLE_RESULTS)");
    answer.status = &codes[0];
    for (size_t i = 0; i < count; i++) {
        codes[i] = ok;
        if (batch->entries[i].status != STATUS_OK) {
            struct refusal *refusal = (struct refusal *)request_alloc(base, sizeof(*refusal));

            if (refusal == NULL)
                return;
            refusal_from_status(batch->entries[i].status, ANSWER_RECEIPT, refusal);
            if (count == 1 && grpc_ack_fail_call(op, refusal->code, refusal->text))
                return;
            codes[i] = grpc_op_status(refusal->code, refusal->text);
        }
        if (codes[i].code != codes[0].code)
            answer.status = &mixed;
        entries[i] = (PB(AckMessageResultEntry))PB_INIT(ACK_MESSAGE_RESULT_ENTRY);
        entries[i].message_id = request->entries[i]->message_id;
        entries[i].receipt_handle = request->entries[i]->receipt_handle;
        entries[i].status = &codes[i];
        list[i] = &entries[i];
    }
    answer.n_entries = count;
    answer.entries = list;
    grpc_op_answer(op, &answer.base);
}

static void ack_run(struct grpc_op *op)
{
    const PB(AckMessageRequest) *request = (const PB(AckMessageRequest) *)op->request;
    struct ack_batch *batch = ack_create(&op->base, SHARD_OP_ACK, GRPC_NAME(request->group),
        GRPC_NAME(request->topic), request->n_entries);

    if (batch == NULL)
        return;
    for (size_t i = 0; i < request->n_entries; i++)
        batch->entries[i].handle = bytes_from_text(request->entries[i]->receipt_handle);
    ack_submit(batch, ack_answer);
}

const struct grpc_op_rpc grpc_ack_rpc = { .request = PB_DESCRIPTOR(ack_message_request),
    .run = ack_run,
    .cancel = ack_cancel,
    .urgency = TENANT_FINISHING };

/* ---- ChangeInvisibleDuration ----------------------------------------------------------------- */

static void invisible_answer(struct request *base)
{
    struct ack_batch *batch = (struct ack_batch *)base->state;
    PB(ChangeInvisibleDurationResponse) answer = PB_INIT(CHANGE_INVISIBLE_DURATION_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    char handle[RECEIPT_TEXT_BYTES];
    enum status status = ack_new_handle(batch, &batch->entries[0], handle);

    answer.status = &ok;
    answer.receipt_handle = handle;
    if (status == STATUS_OK)
        grpc_op_answer(grpc_op_of(base), &answer.base);
    else
        refuse_entry(base, status);
}

static void invisible_run(struct grpc_op *op)
{
    const PB(ChangeInvisibleDurationRequest) *request =
        (const PB(ChangeInvisibleDurationRequest) *)op->request;
    struct ack_batch *batch = ack_create(
        &op->base, SHARD_OP_INVISIBLE, GRPC_NAME(request->group), GRPC_NAME(request->topic), 1);
    struct refusal refusal;

    if (batch == NULL)
        return;
    if (request->invisible_duration != NULL && /* in protobuf, an absent field means 0 */
        !grpc_check_invisible(request->invisible_duration, 0, &batch->invisible_ms, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    grpc_op_protect(op, op->base.begun_ns + batch->invisible_ms * UINT64_C(1000000));
    batch->entries[0].handle = bytes_from_text(request->receipt_handle);
    batch->is_suspend = request->has_suspend_case != 0 && request->suspend;
    ack_submit(batch, invisible_answer);
}

const struct grpc_op_rpc grpc_ack_invisible_rpc = {
    .request = PB_DESCRIPTOR(change_invisible_duration_request),
    .run = invisible_run,
    .cancel = ack_cancel,
    .urgency = TENANT_FINISHING,
};

/* ---- ForwardMessageToDeadLetterQueue --------------------------------------------------------- */

static void dead_answer(struct request *base)
{
    enum status status = ((const struct ack_batch *)base->state)->entries[0].status;

    if (status == STATUS_OK)
        grpc_op_answer_ok(base);
    else
        refuse_entry(base, status);
}

static void dead_run(struct grpc_op *op)
{
    const PB(ForwardMessageToDeadLetterQueueRequest) *request =
        (const PB(ForwardMessageToDeadLetterQueueRequest) *)op->request;
    struct ack_batch *batch = ack_create(
        &op->base, SHARD_OP_DEAD, GRPC_NAME(request->group), GRPC_NAME(request->topic), 1);

    if (batch == NULL)
        return;
    batch->entries[0].handle = bytes_from_text(request->receipt_handle);
    ack_submit(batch, dead_answer);
}

const struct grpc_op_rpc grpc_ack_dead_rpc = {
    .request = PB_DESCRIPTOR(forward_message_to_dead_letter_queue_request),
    .run = dead_run,
    .cancel = ack_cancel,
    .urgency = TENANT_FINISHING,
};
