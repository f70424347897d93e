/* See shard_pace.h. */
#include "compute/shard/shard_pace.h"

#include "base/list.h"
#include "compute/shard/shard_private.h"

#define PACE_AFTER_SEND_NS 1000000000u
#define PACE_SENDING_NS    5000000u
#define PACE_PAUSE_MS      1u
#define PACE_MESSAGES_MAX  1024u /* in a turn */
#define PACE_LOAD_BYTES    KIB(32) /* packed */
#define PACE_ANSWER_COST   3u    /* beside its messages: as so many more */

void shard_pace_sent(struct shard *shard, uint32_t message_count)
{
    struct shard_pace *pace = shard->options.pace;

    if (pace == NULL)
        return;
    pace->sent_ns = env_turn_ns(shard->env);
    pace->sent_count += message_count;
}

/* At least as many as there are: a group counts again if others stand between its receives. */
static uint64_t reader_count(const struct shard *shard)
{
    const struct shard_receive *last = NULL;
    struct shard_waiter *waiter;
    uint64_t count = 0;

    DL_FOREACH(shard->waiters[WAITER_LOADING], waiter)
    {
        const struct shard_receive *receive =
            waiter->kind == SHARD_OP_RECEIVE ? (struct shard_receive *)shard_op_of(waiter) : NULL;

        count += receive == NULL || last == NULL || receive->group.value != last->group.value;
        last = receive;
    }
    return u64_max(count, 1);
}

uint32_t shard_pace_load_bytes(struct shard *shard)
{
    const struct shard_pace *pace = shard->options.pace;
    uint64_t grown_bytes = shard->log.payload_bytes - shard->load_log_bytes;

    shard->load_log_bytes = shard->log.payload_bytes;
    if (pace == NULL || pace->sent_ns == 0 ||
        env_turn_ns(shard->env) >= pace->sent_ns + PACE_SENDING_NS)
        return shard->load_bytes_max;
    return (uint32_t)u64_min(
        shard->load_bytes_max, PACE_LOAD_BYTES + 2 * grown_bytes * reader_count(shard));
}

void shard_pace_leave(struct shard_pace *pace, struct shard_waiter *waiter)
{
    DL_DELETE(pace->waiters, waiter);
    pace->waiting_count--;
}

/* A timer that is due when it is started runs in the next turn. */
static void pace_on_turn(struct env_timer *timer)
{
    struct shard_pace *pace = CONTAINER_OF(timer, struct shard_pace, timer);
    struct env *env = shard_op_of(pace->waiters)->shard->env;
    uint64_t due_count = u64_min(RECEIVE_MESSAGES_MAX + 2 * pace->sent_count, PACE_MESSAGES_MAX);

    pace->sent_count = 0;
    for (uint64_t count = 0; pace->waiters != NULL && count < due_count;) {
        struct shard_op *op = shard_op_leave(pace->waiters);

        count += PACE_ANSWER_COST + ((struct shard_receive *)op)->work->taken_count;
        shard_op_tell(op);
    }
    bool is_sending = env_now_ns(env) < pace->sent_ns + PACE_SENDING_NS;
    if (pace->waiters != NULL)
        env_timer_after_ms(env, timer, is_sending ? PACE_PAUSE_MS : 0, pace_on_turn);
}

bool shard_pace_holds(struct shard_op *op)
{
    struct shard_pace *pace = op->shard->options.pace;
    struct env *env = op->shard->env;

    if (pace == NULL || pace->sent_ns == 0 ||
        env_turn_ns(env) >= pace->sent_ns + PACE_AFTER_SEND_NS ||
        !core_receive_is_behind(((struct shard_receive *)op)->work))
        return false;
    if (pace->waiters == NULL) {
        pace->sent_count = 0;
        env_timer_after_ms(env, &pace->timer, 0, pace_on_turn);
    }
    op->wait.state = WAITER_PACED;
    DL_APPEND(pace->waiters, &op->wait);
    pace->paced_count++;
    if (++pace->waiting_count > SHARD_PACE_WAITERS_MAX)
        shard_op_tell(shard_op_leave(pace->waiters));
    return true;
}

void shard_pace_release(struct shard *shard)
{
    struct shard_pace *pace = shard->options.pace;
    struct shard_waiter *waiter, *next;

    if (pace == NULL)
        return;
    DL_FOREACH_SAFE(pace->waiters, waiter, next)
    {
        if (shard_op_of(waiter)->shard == shard)
            shard_op_wait(shard_op_leave(waiter), WAITER_FINISHED, waiter->status);
    }
    if (pace->waiters == NULL)
        env_timer_stop(shard->env, &pace->timer);
}
