/* See grpc_priority.h. */
#include "compute/gateway/grpc/grpc_priority.h"

bool grpc_priority_check_send(struct grpc_op *op, const struct view_topic *topic,
    const struct record_message *messages, uint32_t count)
{
    if (*cluster_view_format(op->node->view) < FORMAT_TYPES) {
        grpc_op_refuse_with(op, CODE_UNSUPPORTED,
            "PRIORITY messages are taken after `tidectl cluster upgrade finalize`");
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (messages[i].priority > INT32_MAX) {
            grpc_op_refuse_with(op, CODE_BAD_REQUEST, "a priority is 0 or more; higher goes first");
            return false;
        }
        if (grpc_priority_queue(topic, &messages[i]) != grpc_priority_queue(topic, &messages[0])) {
            grpc_op_refuse_with(op, CODE_BAD_REQUEST,
                "the messages of one send must have one priority: send each priority by itself");
            return false;
        }
    }
    return true;
}
