/* Core. The verbs of net/proto/operator_message.h. */
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/timers/core_timer.h"
#include "net/proto/operator_message.h"

enum status core_ask_send(UNUSED struct shard_core *core, UNUSED struct ask_work *work)
{
    return STATUS_UNSUPPORTED;
}

enum status core_ask_recall(struct shard_core *core, struct ask_work *work)
{
    struct reader in = { work->request };
    struct shard_recall recall = { 0 };

    TRY(reader_u64_le(&in, &recall.topic.value));
    TRY(reader_u64_le(&in, &recall.timer));
    TRY(reader_u64_le(&in, &recall.due_ms));
    TRY(reader_u64_le(&in, &recall.key));
    recall.timer |= SHARD_TIMER_BIT;
    return core_timer_recall(core, &recall);
}

/* A topic can have too many lite topics for one turn. It then counts as having news, and the search
 * that follows decides. */
static bool has_news(const struct shard_state *state, struct topic_id topic, uint64_t position)
{
    uint32_t first = shard_state_queue_index(state, topic, 0);

    for (uint32_t i = first; i < state->queue_count && state->queues[i]->topic.value == topic.value;
        i++) {
        const struct shard_queue *queue = state->queues[i];

        if (i - first == QUEUES_MAX ||
            (queue->next_offset > queue->min_offset && queue->last_position >= position))
            return true;
    }
    return false;
}

enum status core_ask_topic_news(struct shard_core *core, struct ask_work *work)
{
    struct reader in = { work->request };
    struct topic_id topic;
    uint64_t position;

    TRY(reader_u64_le(&in, &topic.value));
    for (uint32_t i = 0; i <= work->shard_number; i++)
        TRY(reader_u64_le(&in, &position));
    bool is_new = has_news(&core->state, topic, position);
    if (!is_new && position <= core->next_position &&
        core->next_position - position <= OPERATOR_NEWS_BLOCKS_MAX)
        return STATUS_NOT_FOUND;
    struct writer *out = core_ask_answer(work, 1 + sizeof(uint64_t));
    writer_u8(out, is_new);
    writer_u64_le(out, core->next_position);
    return STATUS_OK;
}
