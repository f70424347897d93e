/* Core. Parks the transactions whose last check is over, ends those that have expired, and lists
 * transactions. See core_transaction.h. */
#include "base/assert.h"
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/transaction/core_transaction.h"
#include "compute/shard/core/transaction/core_transaction_private.h"

#define GIVEN_UP_MAX 4096u /* in one call, which the owner makes about once a second */

static_assert(2 * GIVEN_UP_MAX * TRANSACTION_OPEN_BYTES_MAX < ASK_ANSWER_BYTES_MAX, "they fit");

static const struct topic_id any_topic = { 0 };

static uint64_t expires_ms(const struct shard_core *core, uint64_t parked_ms)
{
    return core->retention_ms == 0 ? UINT64_MAX : parked_ms + core->retention_ms;
}

static void answer_line(const struct shard_core *core, struct ask_work *work,
    const struct shard_queue *queue, const struct half *half, enum transaction_stage stage)
{
    size_t id_bytes = shard_core_format(core) >= FORMAT_LOSSES
                          ? half->id_bytes
                          : u64_min(half->id_bytes, TRANSACTION_SHORT_ID_BYTES);

    transaction_open_encode(core_ask_answer(work, TRANSACTION_OPEN_BYTES_MAX),
        &(struct transaction_open){ core_half_id(queue, half), half->stored_ms,
            core_half_next_check_ms(half), half->check_count, bytes_make(half->id, id_bytes),
            (uint8_t)stage, core->retention_ms == 0 ? 0 : expires_ms(core, half->parked_ms) });
}

/* ---- expiry ---------------------------------------------------------------------------------- */

static uint64_t parked_count(const struct shard_state *state)
{
    const struct shard_queue *queue;
    uint64_t count = 0;

    for (uint32_t i = 0; (queue = core_half_queue_next(state, any_topic, &i)) != NULL;)
        count += queue->halves->parked.count;
    return count;
}

uint64_t core_transaction_expiry_ms(const struct shard_core *core)
{
    const struct shard_queue *queue;
    uint64_t first_ms = UINT64_MAX;

    for (uint32_t i = 0; (queue = core_half_queue_next(&core->state, any_topic, &i)) != NULL;) {
        const struct half_list *parked = &queue->halves->parked;

        for (uint32_t k = 0; k < parked->count; k++)
            first_ms = u64_min(first_ms, expires_ms(core, parked->at[k].parked_ms));
    }
    return parked_count(&core->state) > core->limits.transaction_parked_max ? 0 : first_ms;
}

static void expire(struct shard_core *core, struct ask_work *work, const struct shard_queue *queue,
    const struct half *half)
{
    answer_line(core, work, queue, half, TRANSACTION_EXPIRED);
    core_half_roll_back(core, core_half_id(queue, half), TRANSACTION_BY_EXPIRY);
}

/* Precondition: the shard has a parked transaction. */
static void expire_oldest(struct shard_core *core, struct ask_work *work)
{
    const struct shard_queue *queue, *oldest = NULL;

    for (uint32_t i = 0; (queue = core_half_queue_next(&core->state, any_topic, &i)) != NULL;) {
        const struct half_list *parked = &queue->halves->parked;

        if (parked->count > 0 &&
            (oldest == NULL || parked->at->stored_ms < oldest->halves->parked.at->stored_ms))
            oldest = queue;
    }
    ASSERT(oldest != NULL);
    expire(core, work, oldest, oldest->halves->parked.at);
}

static void expire_queue(
    struct shard_core *core, struct ask_work *work, const struct shard_queue *queue, uint32_t *left)
{
    const struct half_list *parked = &queue->halves->parked;

    for (uint32_t k = 0; k < parked->count && *left > 0;) {
        if (expires_ms(core, parked->at[k].parked_ms) > core->now_ms) {
            k++;
            continue;
        }
        expire(core, work, queue, &parked->at[k]);
        --*left;
    }
}

/* ---- parking --------------------------------------------------------------------------------- */

static void park(struct shard_core *core, struct transaction_id id, uint32_t check_count)
{
    (void)shard_core_write(core,
        &(struct record){ .type = RECORD_CHECK,
            .half = { .topic = id.topic,
                .queue = id.queue,
                .number = id.number,
                .check_at_ms =
                    core->now_ms + TRANSACTION_SLOW_INTERVALS * core->limits.transaction_check_ms,
                .check_count = check_count,
                .parks = true } });
}

/* `*parked` counts the parked transactions of the shard. */
static void give_up_queue(struct shard_core *core, struct ask_work *work,
    const struct shard_queue *queue, uint64_t *parked, uint32_t *left)
{
    const struct half_list *open = &queue->halves->open;

    for (uint32_t k = 0; k < open->count && *left > 0;) {
        const struct half *half = &open->at[k];
        const struct transaction_id id = core_half_id(queue, half);

        if (!core_half_is_hopeless(core, half)) {
            k++;
            continue;
        }
        --*left;
        if (shard_core_format(core) < FORMAT_LOSSES) {
            answer_line(core, work, queue, half, TRANSACTION_OPEN);
            core_half_roll_back(core, id, TRANSACTION_BY_CHECKS);
            continue;
        }
        if (*parked >= core->limits.transaction_parked_max)
            expire_oldest(core, work); /* this moves no open one */
        else
            ++*parked;
        park(core, id, half->check_count);
        answer_line(core, work, queue, half_set_find(queue->halves, id.number), TRANSACTION_PARKED);
    }
}

enum status core_ask_transaction_give_up(struct shard_core *core, struct ask_work *work)
{
    const struct shard_queue *queue;
    uint32_t left = GIVEN_UP_MAX;

    for (uint32_t i = 0; (queue = core_half_queue_next(&core->state, any_topic, &i)) != NULL;)
        expire_queue(core, work, queue, &left);
    uint64_t parked = parked_count(&core->state);
    for (; parked > core->limits.transaction_parked_max && left > 0; parked--, left--)
        expire_oldest(core, work); /* the limit was lowered */
    for (uint32_t i = 0; (queue = core_half_queue_next(&core->state, any_topic, &i)) != NULL;)
        give_up_queue(core, work, queue, &parked, &left);
    return left < GIVEN_UP_MAX ? STATUS_OK : STATUS_NOT_FOUND;
}

/* ---- listing --------------------------------------------------------------------------------- */

enum status core_ask_transaction_list(struct shard_core *core, struct ask_work *work)
{
    const struct shard_queue *queue;
    struct transaction_list list;
    uint32_t count = 0;

    TRY(transaction_list_decode(work->request, &list));
    struct topic_id from = topic_half(list.from.topic);
    for (uint32_t i = shard_state_queue_index(&core->state, from, list.from.queue);
        (queue = core_half_queue_next(&core->state, list.topic, &i)) != NULL;) {
        bool is_first = queue->topic.value == from.value && queue->queue == list.from.queue;

        for (const struct half *half =
                 half_set_from(queue->halves, is_first ? list.from.number : 0);
            half != NULL && count < TRANSACTION_LINES_MAX;
            half = half_set_from(queue->halves, half->number + 1)) {
            if (list.from.tag != 0 && half->tag != list.from.tag)
                continue;
            answer_line(core, work, queue, half,
                half->parked_ms != 0 ? TRANSACTION_PARKED : TRANSACTION_OPEN);
            count++;
        }
    }
    return STATUS_OK;
}
