/* QueryOffset, GetOffset, UpdateOffset: one queue each, addressed as QueryRoute names it; answered
 * by the shard's owner, wherever it is. */
#include <apache/rocketmq/v2/service.pb-c.h>

#include "compute/gateway/grpc_check.h"
#include "compute/gateway/grpc_private.h"
#include "compute/router/router.h"

struct offset_state {
    struct grpc_place place;
    union {
        struct shard_query query;
        struct shard_offset_set set;
    };
    struct topic_id topic;
    struct group_id group;
    uint8_t kind;
    uint64_t time_ms, offset;
};

static struct offset_state *offset_state(struct grpc_place *place)
{
    return CONTAINER_OF(place, struct offset_state, place);
}

static struct offset_state *offset_begin(struct grpc_op *op)
{
    struct offset_state *state = (struct offset_state *)grpc_op_alloc(op, sizeof(*state));

    op->state = state;
    return state;
}

static void offset_on_done(struct shard_op *head)
{
    grpc_place_outcome(&((struct offset_state *)head->context)->place, head->status);
}

static void offset_cancel(struct grpc_op *op)
{
    if (op->state != NULL)
        grpc_place_cancel(&((struct offset_state *)op->state)->place);
}

/* ---- asking ------------------------------------------------------------------------------------
 */

static void query_submit(struct grpc_place *place, const struct router_target *target)
{
    struct offset_state *state = offset_state(place);

    state->query = (struct shard_query){
        .head = { .kind = SHARD_OP_QUERY, .done = offset_on_done, .context = state },
        .topic = state->topic,
        .queue = place->queue,
        .kind = state->kind,
        .time_ms = state->time_ms,
        .group = state->group
    };
    router_submit(place->op->node, target, &place->call, &state->query.head, place->op->until_ns);
}

static void query_settle(struct grpc_place *place, enum status status)
{
    struct grpc_op *op = place->op;
    PB(QueryOffsetResponse) answer = PB_INIT(QUERY_OFFSET_RESPONSE); /* GetOffset's is the same */
    PB(Status) ok = PB_INIT(STATUS);

    if (!grpc_op_resume(op))
        return;
    if (status == STATUS_NOT_FOUND) {
        grpc_op_refuse_with(op, CODE_OFFSET_NOT_FOUND,
            "the group has no offset in this queue: it was never given a message of it");
        return;
    }
    if (status != STATUS_OK) {
        grpc_op_fail(op, status, ANSWER_RECEIVE);
        return;
    }
    ok.code = PB_ENUM(CODE__OK);
    ok.message = (char *)(uintptr_t) "OK";
    answer.status = &ok;
    answer.offset = (int64_t)offset_state(place)->query.offset;
    grpc_op_answer(op, &answer.base);
}

static void query_start(
    struct grpc_op *op, const struct view_topic *topic, const PB(MessageQueue) * queue)
{
    struct offset_state *state = (struct offset_state *)op->state;

    if (access_authorize(op->node->access, &op->grant, ACCESS_SUBSCRIBE, topic, NULL) !=
        STATUS_OK) {
        grpc_op_refuse_with(
            op, CODE_FORBIDDEN, "no readable queue: topic \"%s\" may not be read", topic->name);
        return;
    }
    if (!grpc_place_find(op, topic, queue, &state->place))
        return;
    state->topic = topic->id;
    state->place.submit = query_submit;
    state->place.settle = query_settle;
    grpc_place_start(op, &state->place);
}

/* ---- QueryOffset -------------------------------------------------------------------------------
 */

static void query_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    query_start(op, topic, ((const PB(QueryOffsetRequest) *)op->request)->message_queue);
}

static bool query_check(
    const PB(QueryOffsetRequest) * request, struct offset_state *state, struct refusal *refusal)
{
    const Google__Protobuf__Timestamp *time = request->timestamp;

    if (request->query_offset_policy == PB_ENUM(QUERY_OFFSET_POLICY__BEGINNING)) {
        state->kind = SHARD_OFFSET_MIN;
        return true;
    }
    if (request->query_offset_policy == PB_ENUM(QUERY_OFFSET_POLICY__END)) {
        state->kind = SHARD_OFFSET_MAX;
        return true;
    }
    if (request->query_offset_policy != PB_ENUM(QUERY_OFFSET_POLICY__TIMESTAMP))
        return grpc_answer_refuse(refusal, CODE_BAD_REQUEST, "the offset policy %d is not known",
            (int)request->query_offset_policy);
    if (time == NULL || time->seconds < 0 || time->seconds > INT64_MAX / 1000000)
        return grpc_answer_refuse(
            refusal, CODE_BAD_REQUEST, "an offset by time needs the timestamp");
    state->kind = SHARD_OFFSET_TIME;
    state->time_ms = (uint64_t)time->seconds * 1000u;
    if (time->nanos > 0)
        state->time_ms += (uint64_t)time->nanos / 1000000u;
    return true;
}

static void query_run(struct grpc_op *op)
{
    const PB(QueryOffsetRequest) *request = (const PB(QueryOffsetRequest) *)op->request;
    struct offset_state *state = offset_begin(op);
    struct refusal refusal;

    if (state == NULL)
        return;
    if (!grpc_check_topic(
            request->message_queue == NULL ? NULL : request->message_queue->topic, &refusal) ||
        !query_check(request, state, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    if (BUG(op->node->env, count_crossed))
        op->grant.instance = (struct instance_id){ 1 };
    grpc_op_topic(op, bytes_from_text(request->message_queue->topic->name), query_on_topic);
}

static const struct grpc_op_rpc query_rpc = { PB_DESCRIPTOR(query_offset_request), query_run,
    offset_cancel, NULL, false };

void grpc_offset_on_query(struct grpc_call *call, struct bytes message, void *context)
{
    grpc_op_begin((struct grpc_gateway *)context, call, message, &query_rpc);
}

/* ---- GetOffset ---------------------------------------------------------------------------------
 */

static bool offset_check(
    const PB(Resource) * group, const PB(MessageQueue) * queue, struct refusal *refusal)
{
    return grpc_check_group(group, refusal) &&
           grpc_check_topic(queue == NULL ? NULL : queue->topic, refusal);
}

static void get_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    query_start(op, topic, ((const PB(GetOffsetRequest) *)op->request)->message_queue);
}

static void get_on_group(struct grpc_op *op, const struct view_group *group)
{
    const PB(GetOffsetRequest) *request = (const PB(GetOffsetRequest) *)op->request;
    struct offset_state *state = (struct offset_state *)op->state;

    state->group = group->id;
    state->kind = SHARD_OFFSET_GROUP;
    grpc_op_topic(op, bytes_from_text(request->message_queue->topic->name), get_on_topic);
}

static void get_run(struct grpc_op *op)
{
    const PB(GetOffsetRequest) *request = (const PB(GetOffsetRequest) *)op->request;
    struct refusal refusal;

    if (offset_begin(op) == NULL)
        return;
    if (BUG(op->node->env, offset_crossed))
        op->grant.instance = (struct instance_id){ 1 };
    if (!offset_check(request->group, request->message_queue, &refusal))
        grpc_op_refuse(op, &refusal);
    else
        grpc_op_group(op, bytes_from_text(request->group->name), get_on_group);
}

static const struct grpc_op_rpc get_rpc = { PB_DESCRIPTOR(get_offset_request), get_run,
    offset_cancel, NULL, false };

void grpc_offset_on_get(struct grpc_call *call, struct bytes message, void *context)
{
    grpc_op_begin((struct grpc_gateway *)context, call, message, &get_rpc);
}

/* ---- UpdateOffset ------------------------------------------------------------------------------
 */

static void update_submit(struct grpc_place *place, const struct router_target *target)
{
    struct offset_state *state = offset_state(place);

    state->set = (struct shard_offset_set){
        .head = { .kind = SHARD_OP_OFFSET_SET, .done = offset_on_done, .context = state },
        .group = state->group,
        .topic = state->topic,
        .queue = place->queue,
        .offset = state->offset
    };
    router_submit(place->op->node, target, &place->call, &state->set.head, place->op->until_ns);
}

static void update_settle(struct grpc_place *place, enum status status)
{
    struct grpc_op *op = place->op;
    PB(UpdateOffsetResponse) answer = PB_INIT(UPDATE_OFFSET_RESPONSE);
    PB(Status) ok = PB_INIT(STATUS);

    if (!grpc_op_resume(op))
        return;
    if (status == STATUS_INVALID) {
        grpc_op_refuse_with(
            op, CODE_ILLEGAL_OFFSET, "the offset is behind the queue's newest message");
        return;
    }
    if (status != STATUS_OK) {
        grpc_op_fail(op, status, ANSWER_RECEIPT);
        return;
    }
    ok.code = PB_ENUM(CODE__OK);
    ok.message = (char *)(uintptr_t) "OK";
    answer.status = &ok;
    grpc_op_answer(op, &answer.base);
}

static void update_on_topic(struct grpc_op *op, const struct view_topic *topic)
{
    const PB(UpdateOffsetRequest) *request = (const PB(UpdateOffsetRequest) *)op->request;
    struct offset_state *state = (struct offset_state *)op->state;

    if (access_authorize(op->node->access, &op->grant, ACCESS_SUBSCRIBE, topic, NULL) !=
        STATUS_OK) {
        grpc_op_refuse_with(
            op, CODE_FORBIDDEN, "no readable queue: topic \"%s\" may not be read", topic->name);
        return;
    }
    if (!grpc_place_find(op, topic, request->message_queue, &state->place))
        return;
    state->topic = topic->id;
    state->place.submit = update_submit;
    state->place.settle = update_settle;
    grpc_place_start(op, &state->place);
}

static void update_on_group(struct grpc_op *op, const struct view_group *group)
{
    const PB(UpdateOffsetRequest) *request = (const PB(UpdateOffsetRequest) *)op->request;

    ((struct offset_state *)op->state)->group = group->id;
    grpc_op_topic(op, bytes_from_text(request->message_queue->topic->name), update_on_topic);
}

static void update_run(struct grpc_op *op)
{
    const PB(UpdateOffsetRequest) *request = (const PB(UpdateOffsetRequest) *)op->request;
    struct offset_state *state = offset_begin(op);
    struct refusal refusal;

    if (state == NULL)
        return;
    if (!offset_check(request->group, request->message_queue, &refusal)) {
        grpc_op_refuse(op, &refusal);
        return;
    }
    if (request->offset < 0) {
        grpc_op_refuse_with(op, CODE_ILLEGAL_OFFSET, "an offset is not negative");
        return;
    }
    state->offset = (uint64_t)request->offset;
    grpc_op_group(op, bytes_from_text(request->group->name), update_on_group);
}

static const struct grpc_op_rpc update_rpc = { PB_DESCRIPTOR(update_offset_request), update_run,
    offset_cancel, NULL, false };

void grpc_offset_on_update(struct grpc_call *call, struct bytes message, void *context)
{
    grpc_op_begin((struct grpc_gateway *)context, call, message, &update_rpc);
}
