/* Copies the groups' positions, and finds out which groups have moved. See mirror_run_private.h. */
#include "base/assert.h"
#include "base/bug.h"
#include "net/proto/mirror_retries.h"
#include "tools/mirror/mirror_run_private.h"
#include "tools/mirror/mirror_snapshot.h"

/* All positions are sent again so often. That repairs what a shard has lost, and frees the entries
 * of groups that are gone. A shard writes nothing for a position that it already has. */
#define FORGET_MS 60000u

struct sent_key {
    uint64_t group, topic, lane;
};

struct mirror_sent {
    struct sent_key key;
    uint64_t source_offset; /* MIRROR_NO_OFFSET: the shard was only asked, or did not answer */
    bool has_moved;
    bool is_answered;
    bool is_missing; /* the group has no position in that lane */
    UT_hash_handle hh;
};

struct sending {
    struct mirror_buffer positions; /* of struct mirror_position */
    struct mirror_buffer subjects;  /* of pointers: the group of each position */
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
    bool is_answered = position->outcome != 0 && position->outcome != MIRROR_POSITION_NO_LANE;
    sent->source_offset = is_answered ? position->source_offset : MIRROR_NO_OFFSET;
    sent->is_missing = is_answered && position->offset == MIRROR_NO_OFFSET;
    sent->is_answered = is_answered;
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

bool mirror_run_copies_positions(
    const struct mirror_run *run, const struct mirror_picture_topic *topic)
{
    return !topic->is_deferred && (topic->kind != MIRROR_DEAD || run->source->is_tidemq);
}

/* Until the check, the source's offsets may be those of other messages. */
bool mirror_run_takes_positions(const struct mirror_flow *flow)
{
    return flow->is_synced && !flow->needs_check;
}

/* Returns the lane's cursor, or MIRROR_NO_OFFSET if the lane takes no position now. */
static uint64_t cursor_of(const struct mirror_run *run, const struct mirror_lane *lane)
{
    if (mirror_queue_is_hidden(lane->topic, lane->queue)) {
        const struct mirror_copies *queue = mirror_copies_find(&run->picture->catalog, lane->key);

        return queue == NULL ? MIRROR_NO_OFFSET : queue->next;
    }
    const struct mirror_flow *flow = mirror_copy_flow_find(&run->copy, lane);
    return flow != NULL && mirror_run_takes_positions(flow) ? flow->next : MIRROR_NO_OFFSET;
}

/* A lane that has begun since the snapshot may be in another queue than the snapshot expects. */
static struct mirror_position position_at(
    const struct mirror_run *run, struct group_id group, const struct mirror_lane *lane)
{
    const struct mirror_flow *flow = mirror_copy_flow_find(&run->copy, lane);

    return (struct mirror_position){ .lane = flow != NULL ? flow->lane : *lane, .group = group };
}

static void sending_add(struct mirror_run *run, struct sending *sending,
    const struct mirror_position *position, struct mirror_subject *subject)
{
    mirror_buffer_add(&sending->positions, run->admin->mem, position, sizeof(*position));
    mirror_buffer_add(&sending->subjects, run->admin->mem, (const void *)&subject, sizeof(void *));
}

static void complete_collect(struct mirror_run *run, const struct mirror_picture_group *group,
    const struct mirror_snapshot *snapshot, bool is_waiting, struct sending *sending)
{
    struct mirror_subject *subject = mirror_run_subject(run, "group", group->source->name);
    struct mirror_point point;

    for (struct reader in = { mirror_buffer_bytes(&snapshot->positions) };
        reader_copy(&in, &point, sizeof(point)) == STATUS_OK;) {
        struct mirror_position position = position_at(run, group->row->id, &point.lane);
        const struct mirror_sent *sent = sent_find(run, &position);
        uint64_t next = cursor_of(run, &point.lane);

        position.source_offset = u64_min(point.offset, next);
        if (BUG(run->admin->env, mirror_position_never_back) && sent != NULL &&
            sent->source_offset != MIRROR_NO_OFFSET)
            position.source_offset = u64_max(position.source_offset, sent->source_offset);
        position.is_question = sent != NULL && sent->source_offset == position.source_offset;
        if (next == MIRROR_NO_OFFSET || (sent != NULL && sent->has_moved) ||
            (position.is_question && (!is_waiting || subject->has_moved)))
            continue;
        sending_add(run, sending, &position, subject);
    }
}

/* Without a position, a classic consumer would begin at the end of the queue after a failover. So a
 * group whose snapshot has to wait is first put at the beginning wherever it has no position. */
static void pending_collect(struct mirror_run *run, const struct mirror_picture_group *group,
    const struct mirror_snapshot *snapshot, struct sending *sending)
{
    struct mirror_subject *subject = mirror_run_subject(run, "group", group->source->name);
    struct mirror_point point;

    for (struct reader in = { mirror_buffer_bytes(&snapshot->positions) };
        reader_copy(&in, &point, sizeof(point)) == STATUS_OK;) {
        struct mirror_position position = position_at(run, group->row->id, &point.lane);
        const struct mirror_sent *sent = sent_find(run, &position);

        if (cursor_of(run, &point.lane) == MIRROR_NO_OFFSET ||
            (sent != NULL && sent->is_answered && (!sent->is_missing || sent->has_moved)))
            continue;
        position.is_question = sent == NULL || !sent->is_answered;
        position.source_offset = position.is_question ? MIRROR_NO_OFFSET : 0;
        sending_add(run, sending, &position, subject);
    }
}

static bool sending_run(
    struct mirror_run *run, struct sending *sending, struct mirror_problem *problem)
{
    struct mirror_position *positions = (struct mirror_position *)(void *)sending->positions.base;
    struct mirror_subject **subjects = (struct mirror_subject **)(void *)sending->subjects.base;
    uint32_t count = (uint32_t)(sending->positions.used_bytes / sizeof(*positions));
    bool is_fine = mirror_target_positions(run->target, positions, count, problem);

    ASSERT(sending->subjects.used_bytes == count * sizeof(void *));
    for (uint32_t i = 0; i < count; i++) {
        struct mirror_flow *flow = mirror_copy_flow_find(&run->copy, &positions[i].lane);

        sent_note(run, &positions[i]);
        subjects[i]->has_moved |= positions[i].outcome == MIRROR_POSITION_MOVED;
        if (flow != NULL && positions[i].outcome == 0)
            flow->settling_ms = 0;
    }
    mirror_buffer_free(&sending->positions, run->admin->mem);
    mirror_buffer_free(&sending->subjects, run->admin->mem);
    return is_fine;
}

bool mirror_run_positions_copy(struct mirror_run *run, struct mirror_problem *problem)
{
    const struct mirror_picture *picture = run->picture;
    bool *is_waiting = (bool *)mem_alloc(run->admin->mem, picture->group_count + 1);
    const struct mirror_snapshots *snapshots;
    struct sending sending = { 0 };

    if (mirror_copy_now_ms(&run->copy) - run->sent_ms >= FORGET_MS)
        mirror_run_positions_forget(run);
    waiting_groups_mark(picture, is_waiting);
    mirror_snapshots_date(run);
    for (uint32_t i = 0; i < picture->group_count; i++) {
        if ((snapshots = mirror_snapshots_of_group(run, &picture->groups[i])) != NULL)
            complete_collect(
                run, &picture->groups[i], &snapshots->complete, is_waiting[i], &sending);
    }
    mem_free(run->admin->mem, is_waiting);
    bool is_fine = sending_run(run, &sending, problem);
    mirror_copy_settle(&run->copy);
    for (uint32_t i = 0; is_fine && i < picture->group_count; i++) {
        if ((snapshots = mirror_snapshots_of_group(run, &picture->groups[i])) != NULL)
            pending_collect(run, &picture->groups[i], &snapshots->pending, &sending);
    }
    return is_fine && sending_run(run, &sending, problem);
}
