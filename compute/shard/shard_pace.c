/* See shard_pace.h. */
#include "compute/shard/shard_pace.h"

#include "base/list.h"
#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/receive/core_receive.h"
#include "compute/shard/shard_private.h"

#define PACE_AFTER_SEND_NS 1000000000u
#define PACE_SENDING_NS    5000000u  /* for so long each send counts as "sends keep coming" */
#define PACE_STALL_NS      50000000u /* ... in sum: producers that stall come back all at once */
#define PACE_PAUSE_MS      3u        /* if no block with sends closes meanwhile */
#define PACE_SLOT_FACTOR   4u        /* a turn at timers also causes loads, blocks and deliveries */
#define PACE_SLOT_NS_MAX   3000000u
#define PACE_REST_NS_MAX   100000000u
#define PACE_MESSAGES_MAX  1024u   /* in a turn: by the rate, and of each group */
#define PACE_LOAD_BYTES    KIB(32) /* packed */
#define PACE_HELD_SHARE    2u    /* of the cache for loaded blocks: the rest is for the next load */
#define PACE_ANSWER_COST   3u    /* beside its messages: as so many more */
#define PACE_CREDIT        1000u /* of a message */
#define NS_PER_S           1000000000u

static bool is_sending(const struct shard_pace *pace, struct env *env)
{
    return env_turn_ns(env) < pace->sending_ns;
}

bool shard_pace_is_sending(const struct shard *shard)
{
    return shard->options.pace != NULL && is_sending(shard->options.pace, shard->env);
}

bool shard_pace_has_neighbour(const struct shard *shard)
{
    const struct shard_pace *pace = shard->options.pace;

    if (pace == NULL || pace->sent_ns == 0)
        return false;
    bool is_own = pace->sender.value == shard->options.instance.value;
    uint64_t until_ns = is_own ? pace->before_ns : pace->sending_ns;
    return until_ns != 0 && env_turn_ns(shard->env) < until_ns + PACE_STALL_NS;
}

uint64_t shard_pace_rest_ms(struct shard *shard, uint64_t took_ns)
{
    struct shard_pace *pace = shard->options.pace;
    uint64_t now_ns = env_now_ns(shard->env);
    uint64_t slot_ns = u64_min(took_ns * PACE_SLOT_FACTOR, PACE_SLOT_NS_MAX);

    if (!shard_pace_has_neighbour(shard))
        return 0;
    pace->rested_ns =
        u64_min(u64_max(pace->rested_ns, now_ns) + slot_ns, now_ns + PACE_REST_NS_MAX);
    return (pace->rested_ns - now_ns) / (NS_PER_S / 1000);
}

void shard_pace_sent(struct shard *shard, uint32_t message_count)
{
    struct shard_pace *pace = shard->options.pace;

    if (pace == NULL)
        return;
    if (pace->sender.value != shard->options.instance.value) {
        pace->sender = shard->options.instance;
        pace->before_ns = pace->sending_ns;
    }
    pace->sent_ns = env_turn_ns(shard->env);
    pace->sending_ns = u64_min(
        u64_max(pace->sending_ns, pace->sent_ns) + PACE_SENDING_NS, pace->sent_ns + PACE_STALL_NS);
    pace->sent_count += message_count;
}

/* ---- what receives and the pulls of groups have in common ------------------------------------ */

static struct shard_receive *receive_of(struct shard_waiter *waiter)
{
    return (struct shard_receive *)shard_op_of(waiter);
}

static struct shard_pull *pull_of(struct shard_waiter *waiter)
{
    return (struct shard_pull *)shard_op_of(waiter);
}

static struct group_id consumer_group(struct shard_waiter *waiter)
{
    return waiter->kind == SHARD_OP_RECEIVE ? receive_of(waiter)->group : pull_of(waiter)->group;
}

static uint32_t taken_count(struct shard_waiter *waiter)
{
    return waiter->kind == SHARD_OP_RECEIVE ? receive_of(waiter)->work->taken_count
                                            : pull_of(waiter)->work->taken_count;
}

static struct raw_block *taken_block(struct shard_waiter *waiter, uint32_t i)
{
    return waiter->kind == SHARD_OP_RECEIVE ? receive_of(waiter)->work->taken[i].block
                                            : core_read_pull_taken(pull_of(waiter)->work, i)->block;
}

/* What it took had left the cache, and was loaded from storage. */
static bool takes_backlog(struct shard_waiter *waiter)
{
    if (waiter->kind == SHARD_OP_RECEIVE)
        return core_receive_is_behind(receive_of(waiter)->work);
    return shard_waiter_is_consumer(waiter) && taken_count(waiter) > 0 &&
           taken_block(waiter, 0)->is_cold;
}

/* ---- pacing ---------------------------------------------------------------------------------- */

/* At least as many as there are: a group counts again if others stand between its receives. */
static uint64_t reader_count(const struct shard *shard)
{
    struct shard_waiter *waiter;
    uint64_t count = 0, last = 0;

    DL_FOREACH(shard->ops.waiters[WAITER_LOADING], waiter)
    {
        uint64_t group = shard_waiter_is_consumer(waiter) ? consumer_group(waiter).value : 0;

        count += group == 0 || group != last;
        last = group;
    }
    return u64_max(count, 1);
}

uint32_t shard_pace_load_bytes(struct shard *shard)
{
    uint64_t grown_bytes = shard->log.payload_bytes - shard->pacing.load_log_bytes;

    shard->pacing.load_log_bytes = shard->log.payload_bytes;
    if (!shard_pace_is_sending(shard))
        return shard->loads.bytes_max;
    return (uint32_t)u64_min(
        shard->loads.bytes_max, PACE_LOAD_BYTES + 2 * grown_bytes * reader_count(shard));
}

static struct shard_pace_group *group_of(struct shard_pace *pace, struct group_id group)
{
    return &pace->groups[group.value % SHARD_PACE_GROUPS];
}

/* Answers share blocks: each counts once. */
static void count_held(struct shard_waiter *waiter, bool is_held)
{
    struct shard *shard = shard_op_of(waiter)->shard;

    for (uint32_t i = 0; i < taken_count(waiter); i++) {
        struct raw_block *block = taken_block(waiter, i);

        if (!block->is_cold)
            continue;
        if (is_held && block->paced_count++ == 0)
            shard->pacing.paced_bytes += raw_block_memory_bytes(block);
        if (!is_held && --block->paced_count == 0)
            shard->pacing.paced_bytes -= raw_block_memory_bytes(block);
    }
}

static bool holds_much(const struct shard *shard)
{
    return shard->pacing.paced_bytes >
           raw_cache_cold_bytes_max(&shard->core.cache) / PACE_HELD_SHARE;
}

bool shard_pace_defers_load(const struct shard *shard, struct shard_waiter *waiter)
{
    if (!holds_much(shard))
        return false;
    return waiter == NULL ||
           (shard_waiter_is_consumer(waiter) &&
               group_of(shard->options.pace, consumer_group(waiter))->waiting_count > 0);
}

void shard_pace_leave(struct shard_pace *pace, struct shard_waiter *waiter)
{
    struct shard *shard = shard_op_of(waiter)->shard;

    DL_DELETE(pace->waiters, waiter);
    pace->waiting_count--;
    group_of(pace, consumer_group(waiter))->waiting_count--;
    count_held(waiter, false);
    if (shard_is_serving(shard))
        shard_fetch_next(shard); /* a load may have waited for this */
}

/* What has been earned since the last turn. What that one left is gone, and its debts stay. */
static void credit_add(struct shard_pace *pace, struct env *env)
{
    uint64_t now_ns = env_turn_ns(env);
    uint64_t passed_ns = u64_min(now_ns - pace->turn_ns, PACE_SENDING_NS);
    uint64_t credit = pace->rate * passed_ns / (NS_PER_S / PACE_CREDIT);
    int32_t earned = (int32_t)u64_min(2 * pace->sent_count, PACE_MESSAGES_MAX);

    if (!is_sending(pace, env))
        credit = u64_max(credit, (RECEIVE_MESSAGES_MAX + PACE_ANSWER_COST) * PACE_CREDIT);
    pace->credit = (pace->credit < 0 ? pace->credit : 0) +
                   (int32_t)u64_min(credit, PACE_MESSAGES_MAX * PACE_CREDIT);
    for (uint32_t i = 0; i < SHARD_PACE_GROUPS; i++)
        pace->groups[i].credit = (pace->groups[i].credit < 0 ? pace->groups[i].credit : 0) + earned;
    pace->sent_count = 0;
    pace->turn_ns = now_ns;
}

/* The oldest answer that its group has credit for, else the oldest of all; it is charged. */
static struct shard_waiter *next_due(struct shard_pace *pace)
{
    struct shard_waiter *waiter;

    DL_FOREACH(pace->waiters, waiter)
    {
        struct shard_pace_group *group = group_of(pace, consumer_group(waiter));

        if (group->credit > 0) {
            group->credit -= (int32_t)taken_count(waiter);
            return waiter;
        }
    }
    if (pace->waiters == NULL || pace->credit <= 0)
        return NULL;
    uint32_t cost = PACE_ANSWER_COST + taken_count(pace->waiters);
    pace->credit -= (int32_t)(cost * PACE_CREDIT);
    return pace->waiters;
}

/* A timer that is due when it is started runs in the next turn. */
static void pace_on_turn(struct env_timer *timer)
{
    struct shard_pace *pace = CONTAINER_OF(timer, struct shard_pace, timer);
    struct env *env = shard_op_of(pace->waiters)->shard->env;
    struct shard_waiter *waiter;

    credit_add(pace, env);
    while ((waiter = next_due(pace)) != NULL)
        shard_op_tell(shard_op_leave(waiter));
    if (pace->waiters != NULL)
        env_timer_after_ms(env, timer, is_sending(pace, env) ? PACE_PAUSE_MS : 0, pace_on_turn);
}

void shard_pace_closed(struct shard *shard)
{
    struct shard_pace *pace = shard->options.pace;

    if (shard->pacing.is_hurried && pace != NULL && pace->waiters != NULL)
        env_timer_after_ms(shard->env, &pace->timer, 0, pace_on_turn);
    shard->pacing.is_hurried = false;
}

void shard_pace_appended(struct shard_op *op)
{
    struct shard_pace *pace = op->shard->options.pace;
    bool is_behind = false;

    if (op->wait.kind == SHARD_OP_RECEIVE || op->wait.kind == SHARD_OP_PULL)
        is_behind = takes_backlog(&op->wait);
    else if (op->wait.kind == SHARD_OP_ACK && pace != NULL)
        is_behind = group_of(pace, ((struct shard_ack *)op)->group)->waiting_count > 0;
    op->shard->pacing.is_hurried |= !is_behind;
    op->shard->env->is_shared |= shard_pace_has_neighbour(op->shard);
}

bool shard_pace_is_patient(const struct shard *shard)
{
    const struct shard_pace *pace = shard->options.pace;

    return pace != NULL && pace->waiters != NULL && !shard->pacing.is_hurried &&
           shard->sm.now == SHARD_SERVING && !shard->is_closing && is_sending(pace, shard->env);
}

bool shard_pace_holds(struct shard_op *op)
{
    struct shard_pace *pace = op->shard->options.pace;
    struct env *env = op->shard->env;

    if (pace == NULL || pace->sent_ns == 0 ||
        env_turn_ns(env) >= pace->sent_ns + PACE_AFTER_SEND_NS || !takes_backlog(&op->wait))
        return false;
    if (pace->waiters == NULL) {
        pace->sent_count = u64_min(pace->sent_count, RECEIVE_MESSAGES_MAX); /* pays a debt */
        env_timer_after_ms(env, &pace->timer, 0, pace_on_turn);
    }
    op->wait.state = WAITER_PACED;
    DL_APPEND(pace->waiters, &op->wait);
    count_held(&op->wait, true);
    pace->paced_count++;
    group_of(pace, consumer_group(&op->wait))->waiting_count++;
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
