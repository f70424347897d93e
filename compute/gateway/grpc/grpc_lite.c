/* SyncLiteSubscription (compute/broker/consume/subscription.h). */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "base/text.h"
#include "compute/broker/consume/subscription.h"
#include "compute/broker/validate.h"
#include "compute/gateway/grpc/grpc_private.h"

static void on_lost(struct session *session, struct bytes name)
{
    PB(NotifyUnsubscribeLiteCommand) notice = PB_INIT(NOTIFY_UNSUBSCRIBE_LITE_COMMAND);
    PB(TelemetryCommand) command = PB_INIT(TELEMETRY_COMMAND);
    PB(Status) ok = grpc_op_status(CODE_OK, "OK");
    char text[LITE_NAME_BYTES_MAX + 1];

    (void)text_copy(text, sizeof(text), name);
    command.status = &ok;
    notice.lite_topic = text;
    command.command_case = PB_ENUM(TELEMETRY_COMMAND__COMMAND_NOTIFY_UNSUBSCRIBE_LITE_COMMAND);
    command.notify_unsubscribe_lite_command = &notice;
    grpc_session_notify(session, &command.base);
}

/* Returns false if the option is not valid. */
static bool sync_start(const PB(OffsetOption) * option, struct lite_sync *sync)
{
    int64_t value = 0;

    if (option == NULL)
        return true;
    if (option->offset_type_case == PB_ENUM(OFFSET_OPTION__OFFSET_TYPE_POLICY)) {
        static_assert((int)PB_ENUM(OFFSET_OPTION__POLICY__MAX) == (int)LITE_START_MAX, "");
        sync->start = (uint8_t)option->policy;
        return (unsigned)option->policy <= LITE_START_MAX;
    }
    if (option->offset_type_case == PB_ENUM(OFFSET_OPTION__OFFSET_TYPE_OFFSET)) {
        sync->start = LITE_START_OFFSET;
        value = option->offset;
    } else if (option->offset_type_case == PB_ENUM(OFFSET_OPTION__OFFSET_TYPE_TAIL_N)) {
        sync->start = LITE_START_TAIL;
        value = option->tail_n;
    } else if (option->offset_type_case == PB_ENUM(OFFSET_OPTION__OFFSET_TYPE_TIMESTAMP)) {
        sync->start = LITE_START_TIME;
        value = option->timestamp;
    }
    sync->start_value = (uint64_t)value;
    return value >= 0;
}

static bool sync_check(
    const PB(SyncLiteSubscriptionRequest) * request, struct lite_sync *sync, struct refusal *out)
{
    if (!validate_topic(GRPC_NAME(request->topic), out) ||
        !validate_group(GRPC_NAME(request->group), out))
        return false;
    if ((unsigned)request->action > LITE_COMPLETE_REMOVE)
        return refusal_set(
            out, CODE_BAD_REQUEST, "action %d is not known: 0 to 3", (int)request->action);
    if (request->n_lite_topic_set > LITE_CLIENT_MAX)
        return refusal_set(out, CODE_LITE_SUBSCRIPTION_QUOTA_EXCEEDED,
            "%zu lite topics in one request: a client may subscribe to %u",
            request->n_lite_topic_set, LITE_CLIENT_MAX);
    sync->action = (uint8_t)request->action;
    return sync_start(request->offset_option, sync) ||
           refusal_set(out, CODE_ILLEGAL_OFFSET,
               "the offset option is LAST, MIN, MAX, or a number that is not negative");
}

static void sync_run(struct grpc_op *op)
{
    const PB(SyncLiteSubscriptionRequest) *request =
        (const PB(SyncLiteSubscriptionRequest) *)op->request;
    struct subscription_op *change =
        (struct subscription_op *)request_alloc(&op->base, sizeof(*change));
    struct refusal refusal;

    if (change == NULL)
        return;
    grpc_route_release_access_point(op);
    if (!sync_check(request, &change->sync, &refusal)) {
        op->base.ceiling = CEILING_NONE; /* the request is invalid, whatever its code says */
        grpc_op_refuse(op, &refusal);
        return;
    }
    struct bytes *names =
        (struct bytes *)request_alloc(&op->base, (request->n_lite_topic_set + 1) * sizeof(*names));
    if (names == NULL)
        return;
    for (size_t i = 0; i < request->n_lite_topic_set; i++)
        names[i] = bytes_from_text(request->lite_topic_set[i]);
    change->topic_name = GRPC_NAME(request->topic);
    change->group_name = GRPC_NAME(request->group);
    change->names = names;
    change->name_count = (uint32_t)request->n_lite_topic_set;
    change->on_lost = on_lost;
    change->done = grpc_op_answer_ok;
    subscription_sync(&op->base, change);
}

const struct grpc_op_rpc grpc_lite_sync_rpc = {
    .request = PB_DESCRIPTOR(sync_lite_subscription_request),
    .run = sync_run,
    .cancel = subscription_cancel,
};
