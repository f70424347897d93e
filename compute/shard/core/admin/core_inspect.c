/* Core. Answers the questions of net/proto/inspect.h from memory. A walk over many queues takes
 * several turns. */
#include "compute/shard/core/ops/core_ask.h"
#include "compute/shard/core/state/timers/timer_page.h"
#include "net/proto/inspect.h"
#include "net/proto/mirror_retries.h"

#define QUEUES_PER_COST 16u /* see core_ask_spend() */

struct walk {
    struct topic_id topic; /* the next queue is not before this one */
    uint64_t queue;
    uint32_t step_count;
    struct inspect_summary summary;
};

/* Returns END behind the last queue, and AGAIN if the turn is used up. Topic 0 means all topics. */
static enum status walk_next(struct shard_core *core, struct ask_work *work, struct topic_id topic,
    const struct shard_queue **out)
{
    struct walk *walk = (struct walk *)core_ask_state(work, sizeof(*walk));
    const struct shard_state *state = &core->state;

    if (!core_ask_spend(work, ++walk->step_count % QUEUES_PER_COST == 0))
        return STATUS_AGAIN;
    walk->topic.value = u64_max(walk->topic.value, topic.value);
    uint32_t index = shard_state_queue_index(state, walk->topic, (uint32_t)walk->queue);
    if (walk->queue > UINT32_MAX)
        index = shard_state_queue_index(state, (struct topic_id){ walk->topic.value + 1 }, 0);
    if (index == state->queue_count ||
        (topic.value != 0 && state->queues[index]->topic.value != topic.value))
        return STATUS_END;
    *out = state->queues[index];
    walk->topic = (*out)->topic;
    walk->queue = (uint64_t)(*out)->queue + 1;
    return STATUS_OK;
}

static enum status read_topic(const struct ask_work *work, struct topic_id *out)
{
    struct reader in = { work->request };

    TRY(reader_u64_le(&in, &out->value));
    return out->value == 0 ? STATUS_INVALID : STATUS_OK;
}

enum status core_ask_topic_queues(struct shard_core *core, struct ask_work *work)
{
    const struct shard_queue *queue;
    struct topic_id topic;
    enum status status;

    TRY(read_topic(work, &topic));
    while ((status = walk_next(core, work, topic, &queue)) == STATUS_OK) {
        if (queue->queue >= QUEUES_MAX || mirror_queue_is_holding(topic, queue->queue))
            return STATUS_OK;
        const struct inspect_queue row = { queue->queue, queue->min_offset, queue->next_offset,
            queue->min_offset < queue->next_offset ? queue->last_time_ms : 0 };

        writer_copy(core_ask_answer(work, sizeof(row)), &row, sizeof(row));
    }
    return status == STATUS_END ? STATUS_OK : status;
}

/* The answer itself is the sorted set. */
static void add_group(struct ask_work *work, struct group_id group)
{
    struct writer *out = core_ask_answer(work, sizeof(group));
    size_t count = out->used_bytes / sizeof(group), at = 0;

    for (size_t end = count; at < end;) {
        size_t middle = (at + end) / 2;
        uint64_t known;

        memcpy(&known, out->base + middle * sizeof(group), sizeof(known));
        if (known == group.value)
            return;
        if (known < group.value)
            at = middle + 1;
        else
            end = middle;
    }
    writer_u64_le(out, group.value);
    if (out->failed)
        return;
    uint8_t *place = out->base + at * sizeof(group);
    memmove(place + sizeof(group), place, (count - at) * sizeof(group));
    memcpy(place, &group, sizeof(group));
}

/* Broadcasting consumers have no position, and others get one only with their first commit. So the
 * groups whose members subscribe to the topic count too. */
static void add_subscribers(struct shard_core *core, struct ask_work *work, struct bytes name)
{
    const struct member_set *set = &core->state.members;
    struct member_subscription subscription;
    uint64_t asked_group = 0;

    for (uint32_t i = 0; i < set->count; i++) {
        const struct member_claim *claim = set->at[i];

        if (member_set_is_lock(claim) || claim->group.value == asked_group)
            continue;
        asked_group = claim->group.value; /* its first member stands for the group */
        if (member_subscription_find(claim->description.subscriptions, name, &subscription, NULL))
            add_group(work, claim->group);
    }
}

enum status core_ask_topic_groups(struct shard_core *core, struct ask_work *work)
{
    const struct shard_queue *queue;
    struct topic_id topic;
    enum status status;

    TRY(read_topic(work, &topic));
    while ((status = walk_next(core, work, topic, &queue)) == STATUS_OK) {
        for (uint32_t i = 0; i < queue->group_count; i++)
            add_group(work, queue->groups[i]->group);
        (void)core_ask_spend(work, queue->group_count / QUEUES_PER_COST);
    }
    if (status != STATUS_END)
        return status;
    add_subscribers(core, work, bytes_after(work->request, sizeof(topic)));
    return STATUS_OK;
}

enum status core_ask_summary(struct shard_core *core, struct ask_work *work)
{
    struct inspect_summary *summary =
        &((struct walk *)core_ask_state(work, sizeof(struct walk)))->summary;
    const struct shard_queue *queue;
    enum status status;

    while ((status = walk_next(core, work, (struct topic_id){ 0 }, &queue)) == STATUS_OK) {
        const struct queue_index_entry *first = queue_index_first(&queue->index);

        if (queue->timers != NULL)
            summary->timer_count += queue->timers->waiting_count;
        if (first != NULL && (summary->oldest_ms == 0 || first->time_ms < summary->oldest_ms))
            summary->oldest_ms = first->time_ms;
    }
    if (status != STATUS_END)
        return status;
    summary->stored_bytes = footprint_live_bytes(&core->state.footprints);
    writer_copy(core_ask_answer(work, sizeof(*summary)), summary, sizeof(*summary));
    return STATUS_OK;
}

enum status core_ask_queues(struct shard_core *core, struct ask_work *work)
{
    const struct shard_state *state = &core->state;
    struct reader in = { work->request };
    struct topic_id topic;

    TRY(reader_u64_le(&in, &topic.value));
    for (uint32_t i = shard_state_queue_index(state, topic, 0);
        i < state->queue_count && state->queues[i]->topic.value == topic.value &&
        state->queues[i]->queue < (topic_is_retry(topic) ? SHARDS_PER_INSTANCE_MAX : QUEUES_MAX);
        i++) {
        struct writer *out = core_ask_answer(work, sizeof(uint32_t) + 2 * sizeof(uint64_t));

        writer_u32_le(out, state->queues[i]->queue);
        writer_u64_le(out, state->queues[i]->min_offset);
        writer_u64_le(out, state->queues[i]->next_offset);
    }
    return STATUS_OK;
}
