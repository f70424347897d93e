/* The part of a round that concerns the groups of a TideMQ source as a whole: it copies their
 * resent and handled dead letters, says what an earlier format cannot copy, and begins a group
 * anew. See mirror_run_private.h and net/proto/mirror_retries.h. */
#include "base/assert.h"
#include "net/proto/layout.h"
#include "net/proto/mirror_retries.h"
#include "tools/mirror/mirror_run_private.h"
#include "tools/mirror/mirror_snapshot.h"

#define STEPS_MS   500u   /* of one round */
#define WAITING_MS 10000u /* a snapshot that is older gets a remark */
#define FORMAT_HINT(side)                                                                          \
    "upgrade all nodes of the " side ", then run `tidectl cluster upgrade finalize` there"

struct mirror_copies *mirror_copies_find(const struct mirror_catalog *catalog, uint64_t key)
{
    const struct mirror_buffer all = { .base = (uint8_t *)catalog->copies,
        .used_bytes = catalog->copies_count * sizeof(*catalog->copies) };

    return (struct mirror_copies *)mirror_buffer_find(&all, sizeof(*catalog->copies), key);
}

/* Returns the side that cannot copy resent dead letters, or NULL. */
static const char *old_side(const struct mirror_run *run)
{
    if (!mirror_target_has_settings(run->target))
        return "standby";
    return run->picture->catalog.can_read_copies ? NULL : "source";
}

/* The copies of a topic that has no copy here yet wait for it. That topic is a gap meanwhile. */
static bool awaits_topic(const struct mirror_run *run, const struct mirror_copies *queue)
{
    const struct mirror_catalog *catalog = &run->picture->catalog;

    ASSERT(queue->topic_index < catalog->topic_count);
    return mirror_copy_awaits_origin(
        &run->copy, catalog->topics[queue->topic_index].name, queue->topic);
}

void mirror_run_copies_place(struct mirror_run *run)
{
    struct mirror_picture *picture = run->picture;
    bool is_possible = old_side(run) == NULL;

    for (uint32_t i = 0; i < picture->catalog.copies_count; i++) {
        struct mirror_copies *queue = &picture->catalog.copies[i];

        ASSERT(queue->group < picture->group_count);
        const struct meta_group *row = picture->groups[queue->group].row;
        queue->lane = (struct mirror_lane){ 0 };
        if (awaits_topic(run, queue))
            continue;
        if (row == NULL || !is_possible)
            continue;
        /* Copies name their topic here, so a new copy of that topic needs a new lane. Two lanes may
         * get the same queue. Their positions then stay behind, which is safe. */
        const struct meta_topic *topic = picture->topics[queue->topic_index].row;
        uint64_t number = queue->key + (topic == NULL ? 0 : topic->id.value);
        queue->lane = (struct mirror_lane){ topic_retry(row->id), queue->key,
            MIRROR_COPIES_FIRST + (uint32_t)(number % (QUEUES_MAX - MIRROR_COPIES_FIRST)),
            layout_spread(queue->shard, run->target->initial_shard_count) };
    }
}

/* A `problem` of NULL says that the subject has none. */
static void tell(struct mirror_run *run, const char *name, const struct mirror_problem *problem)
{
    struct mirror_subject *subject = mirror_run_subject(run, "", bytes_from_text(name));

    subject->is_listed = true;
    mirror_copy_tell(&run->copy, &subject->problem, problem, subject->name);
}

void mirror_run_shards_judge(struct mirror_run *run)
{
    uint32_t source_count = run->picture->catalog.shard_count, count = run->target->shard_count;
    struct mirror_problem problem;

    if (source_count <= count)
        return;
    (void)mirror_problem_set(&problem, ADMIN_DONE, NULL,
        "the standby has fewer shards than the source (%u of %u), so it may not carry the source's "
        "load after a failover",
        count, source_count);
    if (mirror_target_can_grow(run->target))
        (void)mirror_problem_hint(&problem,
            "check the standby's setting max-shards, and run `tidectl instance update %s --shards "
            "%u` there",
            run->target->name, source_count);
    else
        (void)mirror_problem_hint(&problem, FORMAT_HINT("standby"));
    tell(run, "shards", &problem);
    (void)mirror_problem_set(&problem, ADMIN_CONFLICT, FORMAT_HINT("standby"),
        "a standby with fewer shards than the source needs format %u to copy the retries of "
        "classic consumers, so a failover would lose them",
        FORMAT_SETTINGS);
    /* A run that ends by itself precedes a planned switch, which copies the retries later. */
    if (run->is_until_caught_up)
        problem.code = ADMIN_DONE;
    tell(run, "retries", mirror_target_has_settings(run->target) ? NULL : &problem);
}

/* Says why a group's other topics lag while one of its topics waits for an operator. */
static void waiting_judge(struct mirror_run *run)
{
    const struct mirror_picture *picture = run->picture;
    struct mirror_problem problem, *found = NULL;

    for (uint32_t i = 0; found == NULL && i < picture->group_count; i++) {
        const struct mirror_group *group = picture->groups[i].source;
        const struct mirror_snapshots *own = mirror_snapshots_of_group(run, &picture->groups[i]);

        if (own == NULL || own->pending.taken_ms == 0 ||
            own->pending.taken_ms + WAITING_MS > mirror_copy_now_ms(&run->copy))
            continue;
        for (uint32_t k = 0; found == NULL && k < group->commit_count; k++) {
            const struct mirror_picture_topic *topic = &picture->topics[group->commits[k].topic];

            if (topic->kind != MIRROR_TOPIC || topic->verdict != MIRROR_REPLACED)
                continue;
            (void)mirror_problem_set(&problem, ADMIN_DONE, "follow the hint of that topic",
                "the retries, dead letters and positions of group %.*s wait for topic %.*s, so the "
                "lag of the group's other topics grows too",
                ADMIN_TEXT(group->name), ADMIN_TEXT(topic->name));
            found = &problem;
        }
    }
    tell(run, "positions", found);
}

static bool has_copies(const struct mirror_catalog *catalog)
{
    for (uint32_t i = 0; i < catalog->copies_count; i++) {
        if (catalog->copies[i].max_offset > catalog->copies[i].min_offset)
            return true;
    }
    return false;
}

static bool has_all_copies(const struct mirror_catalog *catalog, struct group_id group)
{
    for (uint32_t i = 0; i < catalog->copies_count; i++) {
        const struct mirror_copies *queue = &catalog->copies[i];

        if (catalog->groups[queue->group].settings.id.value == group.value &&
            !mirror_copies_reach(queue, queue->max_offset))
            return false;
    }
    return !catalog->is_outdated;
}

/* Call it after the copies of this round's look were copied. */
static int handled_copy(struct mirror_run *run)
{
    const struct mirror_picture *picture = run->picture;
    uint64_t began_ms = mirror_copy_now_ms(&run->copy);
    struct mirror_buffer lanes = { 0 };
    struct mirror_problem problem;
    struct mirror_letters letters;
    bool is_fine = true;

    for (uint32_t i = 0; i < picture->catalog.topic_count; i++) {
        for (uint32_t k = 0; k < picture->topics[i].lane_count; k++) {
            if (!mirror_picture_handled(&picture->topics[i], k, &letters))
                continue;
            letters.is_ready = has_all_copies(&picture->catalog, letters.group);
            mirror_buffer_add(&lanes, run->admin->mem, &letters, sizeof(letters));
        }
    }
    uint32_t count = (uint32_t)(lanes.used_bytes / sizeof(letters));
    if (count > 0 && mirror_target_has_settings(run->target))
        is_fine = run->source->ops->copy_handled(run->source, run->target->meta,
            (const struct mirror_letters *)(const void *)lanes.base, count, &run->has_extras,
            &problem);
    else if (count > 0)
        is_fine = mirror_problem_set(&problem,
            run->is_until_caught_up ? ADMIN_DONE : ADMIN_CONFLICT, FORMAT_HINT("standby"),
            "their marks are not copied until the standby has format %u", FORMAT_SETTINGS);
    mirror_buffer_free(&lanes, run->admin->mem);
    if (!is_fine && problem.code == ADMIN_UNREACHABLE)
        return mirror_run_failure(run, &run->source_outage, &problem, began_ms);
    if (count > 0)
        tell(run, "handled dead letters", is_fine ? NULL : &problem);
    return MIRROR_GOES_ON;
}

int mirror_run_copies_copy(struct mirror_run *run)
{
    struct mirror_catalog *catalog = &run->picture->catalog;
    uint64_t began_ms = mirror_copy_now_ms(&run->copy);
    const char *side = old_side(run);
    struct mirror_problem problem;
    bool is_fine = true, has_more = side == NULL && run->source->ops->copy_copies != NULL;

    waiting_judge(run);
    mirror_run_copies_place(run);
    while (has_more) {
        is_fine = run->source->ops->copy_copies(
            run->source, run->target->meta, catalog, &has_more, &problem);
        if (!is_fine || run->is_interrupted ||
            mirror_copy_now_ms(&run->copy) - began_ms >= STEPS_MS)
            break;
    }
    run->has_extras = run->has_extras || (is_fine && has_more);
    if (!is_fine && problem.code == ADMIN_UNREACHABLE)
        return mirror_run_failure(run, &run->source_outage, &problem, began_ms);
    if (side != NULL && has_copies(catalog)) {
        is_fine =
            mirror_problem_set(&problem, run->is_until_caught_up ? ADMIN_DONE : ADMIN_CONFLICT,
                NULL, "they are not copied until the %s has format %u", side, FORMAT_SETTINGS);
        (void)mirror_problem_hint(&problem, FORMAT_HINT("%s"), side);
    }
    tell(run, "resent dead letters", is_fine ? NULL : &problem);
    return handled_copy(run);
}

bool mirror_run_positions_restart(
    struct mirror_run *run, struct group_id group, struct mirror_problem *problem)
{
    struct mirror_target *target = run->target;
    struct mem *mem = run->admin->mem;
    struct mirror_ask *asks = mirror_asks_create(mem, target->shard_count);
    bool is_fine = true;

    ASSERT(group.value != 0);
    mirror_snapshots_drop(run, topic_retry(group));
    mirror_run_positions_forget(run);
    for (uint32_t i = 0; i < target->shard_count; i++) {
        asks[i] = (struct mirror_ask){ .verb = ASK_MIRROR_FORGET, .shard = i };
        mirror_buffer_add(&asks[i].request, mem, &group, sizeof(group));
    }
    mirror_asks_send(&target->link, asks, target->shard_count,
        env_now_ns(run->admin->env) + target->patience_ms * MIRROR_NS_PER_MS, false);
    for (uint32_t i = 0; is_fine && i < target->shard_count; i++)
        is_fine = asks[i].call.status == STATUS_OK || mirror_target_explain(&asks[i].call, problem);
    mirror_asks_destroy(mem, asks, target->shard_count);
    return is_fine;
}
