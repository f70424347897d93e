/* Finds the messages that a consumer would not get after a failover: those that are not copied,
 * those that a position here skips, and those that wait at the source for their time. See
 * mirror_missing_private.h. */
#include <inttypes.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "tools/mirror/core/mirror_compare.h"
#include "tools/mirror/verbs/mirror_result.h"
#include "tools/mirror/verbs/missing/mirror_missing_private.h"

/* A waiting copy whose time is nearer may belong to a message that has just become due. */
#define DUE_MARGIN_MS 60000u

/* `group` is empty for the queue itself. A topic that is created again has new keys. */
static uint64_t lane_id(
    const struct mirror_picture_topic *topic, uint32_t queue, struct bytes group)
{
    return checksum_xxh3_seeded(
        group, checksum_xxh3_seeded(topic->name, topic->lanes[queue].source->key));
}

/* ---- queues ---------------------------------------------------------------------------------- */

/* Returns the first offset that the target still needs. Consumed retries are not needed. */
static uint64_t first_needed(const struct mirror_picture *picture, uint32_t index, uint32_t queue)
{
    const struct mirror_picture_topic *topic = &picture->topics[index];
    const struct mirror_picture_lane *lane = &topic->lanes[queue];
    const struct mirror_picture_group *group =
        topic->kind == MIRROR_RETRY ? mirror_picture_group(picture, topic->source->group) : NULL;
    uint64_t first = lane->cursor != NULL && topic->verdict != MIRROR_REPLACED
                         ? lane->cursor->next
                         : lane->source->min_offset;

    for (uint32_t i = 0; group != NULL && i < group->source->commit_count; i++) {
        const struct mirror_commit *commit = &group->source->commits[i];

        if (commit->topic == index && commit->queue == queue)
            first = u64_max(first, commit->offset);
    }
    return first;
}

static void queues_compare(struct mirror_missing *missing, uint32_t index)
{
    static const char *const nouns[] = {
        [MIRROR_TOPIC] = "messages", [MIRROR_DEAD] = "dead letters", [MIRROR_RETRY] = "retries"
    };
    const struct mirror_picture *picture = &missing->picture;
    const struct mirror_picture_topic *topic = &picture->topics[index];
    const char *kind = topic->kind == MIRROR_TOPIC ? "topic" : "group";
    struct bytes name = topic->kind == MIRROR_TOPIC ? topic->name : topic->source->group;
    struct mirror_problem problem;
    uint64_t count = 0;
    bool is_seen = true;

    for (uint32_t i = 0; i < topic->source->queue_count; i++) {
        const struct mirror_picture_lane *lane = &topic->lanes[i];
        uint64_t goal = lane->source->max_offset;

        is_seen = is_seen && lane->source->is_seen;
        /* In a migration, a group's retries stay at the source until the group has left it. */
        if (topic->is_deferred && !picture->source->is_tidemq && lane->cursor == NULL)
            continue;
        uint64_t first = first_needed(picture, index, i);
        if (first < goal &&
            mirror_missing_is_suspect(missing, lane_id(topic, i, BYTES_NONE), &goal))
            count += goal - u64_min(first, goal);
    }
    if (count > 0) {
        (void)mirror_problem_set(&problem, ADMIN_FAILED, MIRROR_MISSING_HINT,
            "%" PRIu64 " of its %s %s not copied", count, nouns[topic->kind],
            count == 1 ? "is" : "are");
        mirror_missing_add(missing, kind, name, &problem, count);
    }
    if (!is_seen) {
        (void)mirror_problem_set(&problem, ADMIN_UNREACHABLE, NULL,
            "the source does not answer for some queues of its %s", nouns[topic->kind]);
        mirror_missing_add(missing, kind, name, &problem, 1);
    }
}

void mirror_missing_queues(struct mirror_missing *missing)
{
    const struct mirror_picture *picture = &missing->picture;
    struct mirror_problem problem;

    for (uint32_t i = 0; i < picture->catalog.topic_count; i++)
        queues_compare(missing, i);
    if (picture->absent_brokers[0] == 0)
        return;
    (void)mirror_problem_set(&problem, ADMIN_UNREACHABLE, NULL,
        "these brokers do not answer, so what they hold is not known: %s", picture->absent_brokers);
    mirror_missing_add(missing, "", BYTES_LITERAL("source"), &problem, 1);
}

/* ---- resent dead letters --------------------------------------------------------------------- */

/* Sets `next` of the group's queues of copies. Their lanes are hidden (net/proto/mirror_retries.h),
 * so the picture lacks their cursors. */
static bool cursors_load(
    struct mirror_missing *missing, uint32_t group, struct mirror_problem *problem)
{
    struct mirror_target *target = missing->sides->target;
    const struct topic_id retries = topic_retry(missing->picture.groups[group].row->id);
    struct mirror_ask *asks = mirror_asks_create(missing->admin->mem, target->shard_count);
    struct mirror_cursor cursor;

    for (uint32_t i = 0; i < target->shard_count; i++) {
        asks[i] = (struct mirror_ask){ .verb = ASK_MIRROR_CURSORS, .shard = i };
        mirror_buffer_add(&asks[i].request, missing->admin->mem, &retries, sizeof(retries));
    }
    bool is_fine = mirror_asks_run(&target->link, "target", asks, target->shard_count, problem);
    for (uint32_t i = 0; is_fine && i < target->shard_count; i++) {
        struct reader in = { mirror_buffer_bytes(&asks[i].answer) };

        while (reader_copy(&in, &cursor, sizeof(cursor)) == STATUS_OK) {
            struct mirror_copies *queue =
                mirror_copies_find(&missing->picture.catalog, cursor.lane.key);

            if (queue != NULL && queue->group == group)
                queue->next = u64_max(queue->next, cursor.next);
        }
    }
    mirror_asks_destroy(missing->admin->mem, asks, target->shard_count);
    return is_fine;
}

/* A consumed copy counts too, because it marks its dead letter as resent. */
static void resent_compare(struct mirror_missing *missing, uint32_t group)
{
    const struct mirror_catalog *catalog = &missing->picture.catalog;
    struct mirror_problem problem;
    uint64_t count = 0;

    for (uint32_t i = 0; i < catalog->copies_count; i++) {
        const struct mirror_copies *queue = &catalog->copies[i];
        uint64_t first = u64_max(queue->min_offset, queue->next), goal = queue->max_offset;

        if (queue->group == group && first < goal &&
            mirror_missing_is_suspect(missing, queue->key, &goal))
            count += goal - u64_min(first, goal);
    }
    if (count == 0)
        return;
    (void)mirror_problem_set(&problem, ADMIN_FAILED, MIRROR_MISSING_HINT,
        "%" PRIu64 " of its resent dead letters or moved retries %s not copied", count,
        count == 1 ? "is" : "are");
    mirror_missing_add(missing, "group", catalog->groups[group].name, &problem, count);
}

/* Compares the marks of one group's dead letters. */
static bool handled_compare(struct mirror_missing *missing,
    const struct mirror_picture_topic *topic, struct mirror_problem *problem)
{
    struct mirror_source *source = missing->sides->source;
    struct mirror_target *target = missing->sides->target;
    struct mirror_letters letters;
    struct mirror_problem finding;
    uint64_t count = 0;

    for (uint32_t i = 0; i < topic->lane_count; i++) {
        if (!mirror_picture_handled(topic, i, &letters))
            continue;
        uint64_t lacked = letters.queue->handled_count, goal = lacked;
        if (mirror_target_has_settings(target) &&
            !source->ops->compare_handled(source, target->meta, &letters, &lacked, problem))
            return false;
        const uint64_t parts[] = { ASK_MIRROR_HANDLED, letters.group.value, letters.lane.key };
        if (lacked == 0 || !mirror_missing_is_suspect(
                               missing, checksum_xxh3(bytes_make(parts, sizeof(parts))), &goal))
            continue;
        /* The marks that are newer than the first look may still be on their way. */
        uint64_t newer = u64_max(letters.queue->handled_count, goal) - goal;
        count += lacked - u64_min(lacked, newer);
    }
    if (count == 0)
        return true;
    (void)mirror_problem_set(&finding, ADMIN_FAILED, MIRROR_MISSING_HINT,
        "%" PRIu64 " of its dead letters %s handled only at the source", count,
        count == 1 ? "is" : "are");
    mirror_missing_add(missing, "group", topic->source->group, &finding, count);
    return true;
}

bool mirror_missing_resent(struct mirror_missing *missing, struct mirror_problem *problem)
{
    struct mirror_picture *picture = &missing->picture;
    bool *has_any = (bool *)mem_alloc(missing->admin->mem, picture->group_count + 1);
    bool is_fine = true;

    for (uint32_t i = 0; i < picture->catalog.copies_count; i++) {
        struct mirror_copies *queue = &picture->catalog.copies[i];

        ASSERT(queue->group < picture->group_count);
        queue->next = 0;
        has_any[queue->group] |= queue->min_offset < queue->max_offset;
    }
    for (uint32_t i = 0; is_fine && i < picture->group_count; i++) {
        if (has_any[i] && picture->groups[i].row != NULL)
            is_fine = cursors_load(missing, i, problem);
        if (has_any[i] && is_fine)
            resent_compare(missing, i);
    }
    for (uint32_t i = 0; is_fine && i < picture->catalog.topic_count; i++)
        is_fine = handled_compare(missing, &picture->topics[i], problem);
    mem_free(missing->admin->mem, has_any);
    return is_fine;
}

/* ---- positions ------------------------------------------------------------------------------- */

/* Returns how many messages of the queue the group would miss here.
 *
 * The source was asked first, so a position here may rightly be ahead of the answer. A later look
 * then shows that the source has reached the position that the first look found here. */
static uint64_t skipped_count(
    struct mirror_missing *missing, const struct mirror_picture_group *group, uint32_t index)
{
    const struct mirror_commit *commit = &group->source->commits[index];
    const struct mirror_position *position = &group->positions[index];
    const struct mirror_picture_topic *topic = &missing->picture.topics[commit->topic];
    const struct mirror_picture_lane *lane = &topic->lanes[commit->queue];
    bool is_standby = missing->picture.source->is_tidemq && topic->kind == MIRROR_TOPIC &&
                      !mirror_picture_is_switched(topic);
    uint64_t offset = position->offset;

    /* A group of a migration, or of a switched topic, is meant to go on here. */
    if (position->outcome == 0 || position->outcome == MIRROR_POSITION_NO_LANE ||
        topic->verdict == MIRROR_REPLACED ||
        (position->outcome == MIRROR_POSITION_MOVED && !is_standby))
        return 0;
    ASSERT(lane->cursor != NULL);
    /* Without a position, a group may begin behind the newest message. */
    if (offset == MIRROR_NO_OFFSET)
        offset = lane->cursor->max_offset;
    if (mirror_compare_skipped(lane->cursor, commit->offset, offset) == 0)
        return 0;
    uint64_t first_offset = offset;
    if (!mirror_missing_is_suspect(
            missing, lane_id(topic, commit->queue, group->source->name), &first_offset))
        return 0;
    return mirror_compare_skipped(lane->cursor, commit->offset, u64_min(offset, first_offset));
}

static void group_compare(struct mirror_missing *missing, const struct mirror_picture_group *group)
{
    char topics[MIRROR_TEXT_BYTES] = "";
    struct mirror_problem problem;
    uint64_t count = 0;
    bool has_moved = false;

    for (uint32_t i = 0; i < group->source->commit_count; i++) {
        uint64_t skipped = skipped_count(missing, group, i);

        if (skipped == 0)
            continue;
        count += skipped;
        has_moved = has_moved || group->positions[i].outcome == MIRROR_POSITION_MOVED;
        mirror_problem_list(topics, missing->picture.topics[group->source->commits[i].topic].name);
    }
    if (count == 0)
        return;
    (void)mirror_problem_set(&problem, ADMIN_FAILED,
        has_moved
            ? "it has consumed here or was reset here, so its positions are no longer copied; "
              "unless you are moving it, delete it here, and the mirror copies it again"
            : MIRROR_MISSING_HINT,
        "it would skip %" PRIu64 " message%s here that it has not consumed at the source, in %s",
        count, mirror_result_plural(count), topics);
    mirror_missing_add(missing, "group", group->source->name, &problem, count);
}

void mirror_missing_positions(struct mirror_missing *missing)
{
    for (uint32_t i = 0; i < missing->picture.group_count; i++)
        group_compare(missing, &missing->picture.groups[i]);
}

/* ---- waiting messages ------------------------------------------------------------------------ */

struct side {
    const struct mirror_catalog *catalog;
    struct mirror_buffer waiting; /* sorted */
};

/* Adds to `counts`, for each topic of `own`, its suspects that `other` lacks and that are due after
 * `due_ms`. */
static void lacking_count(struct mirror_missing *missing, const struct side *own,
    const struct side *other, uint64_t due_ms, uint64_t *counts)
{
    const struct tidemq_waiting *all =
        (const struct tidemq_waiting *)(const void *)own->waiting.base;
    uint64_t unused = 0;

    for (size_t i = 0; i < own->waiting.used_bytes / sizeof(*all); i++) {
        ASSERT(all[i].topic < own->catalog->topic_count);
        if ((i == 0 || all[i].key != all[i - 1].key) && all[i].due_ms > due_ms &&
            mirror_buffer_find(&other->waiting, sizeof(*all), all[i].key) == NULL &&
            mirror_missing_is_suspect(missing, all[i].key, &unused))
            counts[all[i].topic]++;
    }
}

static void uncopied_tell(
    struct mirror_missing *missing, const struct mirror_topic *topic, uint64_t count)
{
    bool is_topic = topic->kind == MIRROR_TOPIC;
    struct mirror_problem problem;

    (void)mirror_problem_set(&problem, ADMIN_FAILED, MIRROR_MISSING_HINT,
        "%" PRIu64 " of its waiting %s %s not copied", count,
        is_topic ? "delayed messages" : "retries", count == 1 ? "is" : "are");
    mirror_missing_add(missing, is_topic ? "topic" : "group", is_topic ? topic->name : topic->group,
        &problem, count);
}

/* Only a following copy has no delayed messages but the source's. */
static void unrecalled_tell(struct mirror_missing *missing, struct bytes name, uint64_t count)
{
    const struct mirror_picture *picture = &missing->picture;
    struct mirror_problem problem;

    for (uint32_t i = 0; i < picture->catalog.topic_count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        if (topic->kind != MIRROR_TOPIC || !bytes_equal(topic->name, name) ||
            topic->verdict != MIRROR_RESUMABLE || mirror_picture_is_switched(topic))
            continue;
        (void)mirror_problem_set(&problem, ADMIN_FAILED, MIRROR_MISSING_HINT,
            "the recall of %" PRIu64 " delayed message%s is not copied", count,
            mirror_result_plural(count));
        mirror_missing_add(missing, "topic", name, &problem, count);
    }
}

static void sides_compare(struct mirror_missing *missing, struct side *there, struct side *here)
{
    struct mem *mem = missing->admin->mem;
    uint32_t there_count = there->catalog->topic_count, here_count = here->catalog->topic_count;
    uint64_t *counts = (uint64_t *)mem_alloc(mem, (there_count + here_count + 1) * sizeof(*counts));
    uint64_t open_count = missing->open_count;

    mirror_buffer_sort(&there->waiting, sizeof(struct tidemq_waiting));
    mirror_buffer_sort(&here->waiting, sizeof(struct tidemq_waiting));
    lacking_count(missing, there, here, 0, counts);
    lacking_count(missing, here, there, env_wall_ms(missing->admin->env) + DUE_MARGIN_MS,
        counts + there_count);
    for (uint32_t i = 0; i < there_count; i++) {
        if (counts[i] > 0)
            uncopied_tell(missing, &there->catalog->topics[i], counts[i]);
    }
    for (uint32_t i = 0; i < here_count; i++) {
        if (counts[there_count + i] > 0)
            unrecalled_tell(missing, here->catalog->topics[i].name, counts[there_count + i]);
    }
    missing->has_waiting_suspects = missing->open_count > open_count;
    mem_free(mem, counts);
}

bool mirror_missing_waiting(struct mirror_missing *missing, struct mirror_problem *problem)
{
    const struct mirror_missing_sides *sides = missing->sides;
    struct mirror_catalog catalog = { 0 };
    struct side there = { .catalog = &missing->picture.catalog }, here = { .catalog = &catalog };

    ASSERT(sides->source->is_tidemq);
    if (!missing->is_first && !missing->has_waiting_suspects)
        return true;
    arena_init(&catalog.arena, missing->admin->mem, SIZE_MAX / 2);
    bool is_fine = sides->list_waiting(sides->source, there.catalog, &there.waiting, problem) &&
                   sides->copy->ops->catalog(
                       sides->copy, &(struct mirror_selection){ 0 }, &catalog, problem) &&
                   sides->list_waiting(sides->copy, &catalog, &here.waiting, problem);
    if (is_fine)
        sides_compare(missing, &there, &here);
    mirror_buffer_free(&there.waiting, missing->admin->mem);
    mirror_buffer_free(&here.waiting, missing->admin->mem);
    arena_deinit(&catalog.arena);
    return is_fine;
}
