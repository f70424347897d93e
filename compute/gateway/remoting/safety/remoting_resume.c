/* Corrects the first pull of a push consumer whose offset query has failed. That query may have
 * gone to another node, so only the pull itself can show the failure:
 *
 * - Orderly consumers query again after they have locked a queue. If that fails, Java 4 pulls at
 *   offset -1 and never queries again. Go does the same if its query for the queue's end fails.
 * - C++ guesses an offset, by default the queue's end. Its pull then carries no commit, and comes
 *   over a new connection. A consumer that has not finished its first message sends no commit
 *   either, so each queue is checked only once for each connection.
 *
 * The answer sends the consumer to its group's position. Other pulls go to remoting_pull.c. */
#include "compute/broker/consume/queue.h"
#include "compute/gateway/remoting/remoting_client.h"
#include "compute/gateway/remoting/remoting_offset.h"
#include "compute/gateway/remoting/remoting_pull.h"
#include "compute/gateway/remoting/safety/remoting_notes.h"

static bool has_flag(const struct remoting_op *op, uint32_t flag)
{
    return ((uint32_t)remoting_frame_number(&op->frame, "sysFlag", 0) & flag) != 0;
}

static int64_t offset_of(const struct remoting_op *op)
{
    return remoting_frame_number(&op->frame, "queueOffset", 0);
}

static uint64_t checked_key(const struct remoting_op *op)
{
    return remoting_notes_key(
        op, op->origin->id, (const char *const[]){ "consumerGroup", "topic", "queueId", NULL });
}

static bool may_be_guess(struct remoting_op *op)
{
    return remoting_pull_is_cpp_push(op) && !BUG(op->remoting->env, end_told_after_failed_query) &&
           !has_flag(op, PULL_COMMITS) &&
           remoting_notes_age_ms(op->remoting, checked_key(op)) == REMOTING_NO_NOTE;
}

static void accept_offset(struct remoting_op *op)
{
    remoting_notes_put(op->remoting, checked_key(op));
    remoting_pull(op);
}

/* After OFFSET_MOVED, Java would drop the queue for up to 30 s. This code has no such cost. */
static void send_to_position(struct remoting_op *op)
{
    int64_t position = (int64_t)((const struct queue_op *)op->base.state)->query.offset;
    struct remoting_out answer;

    remoting_out_init(&answer, REMOTING_PULL_RETRY_IMMEDIATELY);
    remoting_out_put_number(&answer, "suggestWhichBrokerId", 0);
    remoting_out_put_number(&answer, "nextBeginOffset", position);
    remoting_out_put_number(&answer, "minOffset", 0);
    remoting_out_put_number(&answer, "maxOffset", position);
    remoting_op_answer(op, &answer);
}

static void on_consumer(struct remoting_op *op, const struct remoting_consumer *consumer)
{
    if (consumer != NULL && (consumer->is_broadcast || !consumer->is_push))
        accept_offset(op);
    else
        send_to_position(op);
}

static void on_position(struct request *request)
{
    struct remoting_op *op = remoting_op_of(request);
    const struct shard_query *found = &((const struct queue_op *)request->state)->query;
    /* Without a position, the query would have told a member to read a young queue from 0. */
    bool has_start = found->start == SHARD_START_GROUP ||
                     (found->start == SHARD_START_YOUNG && found->group.value != 0);

    op->cancel = NULL;
    if (offset_of(op) < 0) /* a group without a position starts at the oldest message */
        send_to_position(op);
    else if (!has_start || found->offset == (uint64_t)offset_of(op))
        accept_offset(op);
    else
        remoting_client_ask_group(op, found->group, remoting_op_field(op, "topic"), on_consumer);
}

void remoting_resume_pull(struct remoting_op *op)
{
    /* A push consumer always waits. For other pulls, a negative offset is an error. */
    if ((offset_of(op) == -1 && has_flag(op, PULL_MAY_WAIT)) || may_be_guess(op))
        remoting_offset_find_start(op, on_position);
    else
        remoting_pull(op);
}
