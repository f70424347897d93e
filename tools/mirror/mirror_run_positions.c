/* Copies the groups' positions, and finds out which groups have moved. See mirror_run_private.h. */
#include "base/assert.h"
#include "tools/mirror/mirror_run_private.h"

/* All positions are sent again so often. That repairs what a shard has lost, and frees the entries
 * of groups that are gone. A shard writes nothing for a position that it already has. */
#define FORGET_MS 60000u

struct sent_key {
    uint64_t group, topic, lane;
};

struct mirror_sent {
    struct sent_key key;
    uint64_t source_offset;
    bool has_moved;
    UT_hash_handle hh;
};

struct sending {
    struct mirror_position *positions;
    struct mirror_subject **subjects; /* the group of each position */
    uint32_t count;
};

void mirror_run_positions_forget(struct mirror_run *run)
{
    struct mirror_sent *sent = run->sent;

    HASH_CLEAR(hh, run->sent);
    while (sent != NULL) {
        struct mirror_sent *after = (struct mirror_sent *)sent->hh.next;

        mem_free(run->admin->mem, sent);
        sent = after;
    }
    run->sent_ms = mirror_copy_now_ms(&run->copy);
}

static struct sent_key key_of(const struct mirror_position *position)
{
    return (
        struct sent_key){ position->group.value, position->lane.topic.value, position->lane.key };
}

static struct mirror_sent *sent_find(struct mirror_run *run, const struct mirror_position *position)
{
    const struct sent_key key = key_of(position);
    struct mirror_sent *sent;

    HASH_FIND(hh, run->sent, &key, sizeof(key), sent);
    return sent;
}

static void sent_note(struct mirror_run *run, const struct mirror_position *position)
{
    struct mirror_sent *sent = sent_find(run, position);

    if (sent == NULL) {
        sent = (struct mirror_sent *)mem_alloc(run->admin->mem, sizeof(*sent));
        sent->key = key_of(position);
        HASH_ADD(hh, run->sent, key, sizeof(sent->key), sent);
    }
    sent->source_offset = position->source_offset;
    sent->has_moved = position->outcome == MIRROR_POSITION_MOVED;
}

bool mirror_run_has_left(struct mirror_run *run, const struct mirror_picture_group *group)
{
    const struct mirror_group *source = group->source;

    if (!source->is_seen || source->member_count > 0)
        return false;
    for (uint32_t i = 0; i < source->commit_count; i++) {
        const struct mirror_picture_topic *topic = &run->picture->topics[source->commits[i].topic];

        if (mirror_picture_is_switched(topic) && topic->verdict != MIRROR_OTHER_SOURCE)
            return true;
    }
    return mirror_run_subject(run, "group", source->name)->has_moved;
}

/* Marks the groups whose deferred retries wait only for the news that they have moved. Their
 * positions no longer change at the source, so the shards have to be asked. */
static void waiting_groups_mark(const struct mirror_picture *picture, bool *is_waiting)
{
    for (uint32_t i = 0; i < picture->catalog.topic_count; i++) {
        const struct mirror_topic *topic = &picture->catalog.topics[i];
        const struct mirror_picture_group *group =
            picture->topics[i].is_deferred ? mirror_picture_group(picture, topic->group) : NULL;

        if (group == NULL || group->source->member_count > 0)
            continue;
        for (uint32_t k = 0; k < topic->queue_count; k++)
            is_waiting[group - picture->groups] |=
                topic->queues[k].max_offset > topic->queues[k].min_offset;
    }
}

/* A classic consumer's position passes a message that it has sent back. Until the group's retries
 * are copied, a failover would lose that message, so its positions in topics stay where they are.
 * The wait ends within FORGET_MS, so stuck retries cannot hold a group back for ever. */
static void held_groups_mark(struct mirror_run *run, bool *is_held)
{
    const struct mirror_picture *picture = run->picture;

    for (uint32_t i = 0; i < picture->catalog.topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];
        const struct mirror_picture_group *group =
            topic->kind == MIRROR_RETRY && !topic->is_deferred
                ? mirror_picture_group(picture, topic->source->group)
                : NULL;

        for (uint32_t k = 0; group != NULL && k < topic->source->queue_count; k++) {
            const struct mirror_queue *queue = &topic->source->queues[k];
            const struct mirror_flow *flow =
                mirror_copy_flow_find(&run->copy, &topic->lanes[k].lane);

            is_held[group - picture->groups] |=
                queue->max_offset > queue->min_offset &&
                (flow == NULL || !flow->is_synced || flow->next < queue->max_offset);
        }
    }
}

static void group_collect(struct mirror_run *run, const struct mirror_picture_group *group,
    bool is_waiting, bool is_held, struct sending *sending)
{
    struct mirror_subject *subject = mirror_run_subject(run, "group", group->source->name);

    for (uint32_t i = 0; i < group->source->commit_count; i++) {
        const struct mirror_commit *commit = &group->source->commits[i];
        const struct mirror_picture_topic *topic = &run->picture->topics[commit->topic];
        const struct mirror_flow *flow =
            mirror_copy_flow_find(&run->copy, &topic->lanes[commit->queue].lane);

        /* Until the check, the source's offsets may be those of other messages. */
        if (topic->kind == MIRROR_DEAD || topic->is_deferred || flow == NULL || !flow->is_synced ||
            flow->needs_check)
            continue;
        struct mirror_position position = { .lane = flow->lane,
            .group = group->row->id,
            .source_offset = u64_min(commit->offset, flow->next) };
        const struct mirror_sent *sent = sent_find(run, &position);

        position.is_question = sent != NULL && sent->source_offset == position.source_offset;
        if (is_held && sent != NULL && topic->kind == MIRROR_TOPIC &&
            position.source_offset > sent->source_offset)
            continue;
        if ((sent != NULL && sent->has_moved) ||
            (position.is_question && (!is_waiting || subject->has_moved)))
            continue;
        sending->subjects[sending->count] = subject;
        sending->positions[sending->count++] = position;
    }
}

bool mirror_run_positions_copy(struct mirror_run *run, struct mirror_problem *problem)
{
    const struct mirror_picture *picture = run->picture;
    struct mem *mem = run->admin->mem;
    bool *is_waiting = (bool *)mem_alloc(mem, picture->group_count + 1);
    bool *is_held = (bool *)mem_alloc(mem, picture->group_count + 1);
    size_t count_max = 1;

    if (mirror_copy_now_ms(&run->copy) - run->sent_ms >= FORGET_MS)
        mirror_run_positions_forget(run);
    for (uint32_t i = 0; i < picture->group_count; i++)
        count_max += picture->groups[i].source->commit_count;
    struct sending sending = { (struct mirror_position *)mem_realloc(
                                   mem, NULL, count_max * sizeof(*sending.positions)),
        (struct mirror_subject **)mem_realloc(mem, NULL, count_max * sizeof(void *)), 0 };

    waiting_groups_mark(picture, is_waiting);
    held_groups_mark(run, is_held);
    for (uint32_t i = 0; i < picture->group_count; i++) {
        if (picture->groups[i].row != NULL)
            group_collect(run, &picture->groups[i], is_waiting[i], is_held[i], &sending);
    }
    ASSERT(sending.count < count_max);
    bool is_fine = mirror_target_positions(run->target, sending.positions, sending.count, problem);
    for (uint32_t i = 0; i < sending.count; i++) {
        const struct mirror_position *position = &sending.positions[i];

        if (position->outcome != 0 && position->outcome != MIRROR_POSITION_NO_LANE)
            sent_note(run, position);
        sending.subjects[i]->has_moved |= position->outcome == MIRROR_POSITION_MOVED;
    }
    mem_free(mem, (void *)sending.subjects);
    mem_free(mem, sending.positions);
    mem_free(mem, is_held);
    mem_free(mem, is_waiting);
    return is_fine;
}
