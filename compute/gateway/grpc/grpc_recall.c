/* RecallMessage (compute/broker/produce/delay.h). */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "compute/broker/produce/delay.h"
#include "compute/gateway/grpc/grpc_private.h"

static void answer(struct request *base, const char *message_id)
{
    PB(RecallMessageResponse) response = PB_INIT(RECALL_MESSAGE_RESPONSE);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");

    response.status = &ok;
    response.message_id = (char *)(uintptr_t)message_id;
    grpc_op_answer(grpc_op_of(base), &response.base);
}

static void run(struct grpc_op *op)
{
    const PB(RecallMessageRequest) *request = (const PB(RecallMessageRequest) *)op->request;

    grpc_route_release_access_point(op);
    delay_recall(
        &op->base, GRPC_NAME(request->topic), bytes_from_text(request->recall_handle), answer);
}

const struct grpc_op_rpc grpc_recall_rpc = {
    .request = PB_DESCRIPTOR(recall_message_request), .run = run, .cancel = delay_cancel
};
