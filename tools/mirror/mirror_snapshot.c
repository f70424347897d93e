/* See mirror_snapshot.h. The snapshots of a source that is not TideMQ are complete at once: its
 * retries stay there until their group has left it. */
#include "tools/mirror/mirror_snapshot.h"

#include "base/assert.h"
#include "base/bug.h"
#include "net/proto/mirror_retries.h"
#include "tools/mirror/mirror_run_private.h"

static struct mirror_snapshots *find(const struct mirror_run *run, struct topic_id id)
{
    struct mirror_snapshots *found;

    HASH_FIND(hh, run->snapshots, &id, sizeof(id), found);
    return found;
}

const struct mirror_snapshots *mirror_snapshots_of_group(
    const struct mirror_run *run, const struct mirror_picture_group *group)
{
    return group->row == NULL ? NULL : find(run, topic_retry(group->row->id));
}

/* Returns the id of the snapshots that wait for the topic's lanes, or 0. */
static struct topic_id id_of(struct mirror_run *run, const struct mirror_picture_topic *topic)
{
    uint32_t type = topic->source->settings.type;

    if (topic->kind != MIRROR_TOPIC)
        return topic->group == NULL ? (struct topic_id){ 0 } : topic_retry(topic->group->id);
    bool has_timers = run->source->ops->timers_copied_ms != NULL &&
                      (type == META_TOPIC_DELAY || type == META_TOPIC_MIXED) &&
                      mirror_run_copies_timers(run, topic);
    return has_timers ? topic->row->id : (struct topic_id){ 0 };
}

static void snapshot_free(struct mirror_run *run, struct mirror_snapshot *snapshot)
{
    mirror_buffer_free(&snapshot->positions, run->admin->mem);
    mirror_buffer_free(&snapshot->ends, run->admin->mem);
    *snapshot = (struct mirror_snapshot){ 0 };
}

static void destroy(struct mirror_run *run, struct mirror_snapshots *snapshots)
{
    ASSERT(run->snapshots != NULL);
    HASH_DELETE(hh, run->snapshots, snapshots);
    snapshot_free(run, &snapshots->pending);
    snapshot_free(run, &snapshots->complete);
    mem_free(run->admin->mem, snapshots);
}

void mirror_snapshots_drop(struct mirror_run *run, struct topic_id id)
{
    struct mirror_snapshots *snapshots, *after;

    HASH_ITER(hh, run->snapshots, snapshots, after)
    {
        if (id.value == 0 || snapshots->id.value == id.value)
            destroy(run, snapshots);
    }
}

static void point_add(struct mirror_run *run, struct mirror_buffer *points,
    const struct mirror_lane *lane, uint64_t offset)
{
    const struct mirror_point point = { *lane, offset };

    if (lane->topic.value != 0)
        mirror_buffer_add(points, run->admin->mem, &point, sizeof(point));
}

/* ---- taking ---------------------------------------------------------------------------------- */

/* Returns the new snapshot, or NULL if an earlier one is pending. */
static struct mirror_snapshot *begin(struct mirror_run *run, struct topic_id id, uint64_t began_ms)
{
    struct mirror_snapshots *snapshots = find(run, id);

    if (snapshots == NULL) {
        snapshots = (struct mirror_snapshots *)mem_alloc(run->admin->mem, sizeof(*snapshots));
        snapshots->id = id;
        HASH_ADD(hh, run->snapshots, id, sizeof(id), snapshots);
    }
    snapshots->is_listed = true;
    if (snapshots->pending.taken_ms != 0)
        return NULL;
    snapshots->pending.began_ms = run->picture->catalog.is_outdated ? 0 : began_ms;
    snapshots->pending.taken_ms = mirror_copy_now_ms(&run->copy);
    return &snapshots->pending;
}

static void commits_add(
    struct mirror_run *run, const struct mirror_group *group, struct mirror_snapshot *snapshot)
{
    for (uint32_t i = 0; i < group->commit_count; i++) {
        const struct mirror_commit *commit = &group->commits[i];
        const struct mirror_picture_topic *topic = &run->picture->topics[commit->topic];

        if (mirror_run_copies_positions(run, topic))
            point_add(run, &snapshot->positions, &topic->lanes[commit->queue].lane, commit->offset);
    }
}

void mirror_snapshots_take(struct mirror_run *run, uint64_t began_ms)
{
    const struct mirror_picture *picture = run->picture;
    const struct mirror_catalog *catalog = &picture->catalog;
    struct mirror_snapshot **taken = (struct mirror_snapshot **)mem_alloc(
        run->admin->mem, (picture->group_count + 1) * sizeof(void *));
    struct mirror_snapshots *snapshots, *after;

    ASSERT(began_ms != 0);
    for (uint32_t i = 0; i < picture->group_count; i++) {
        if (picture->groups[i].row != NULL)
            taken[i] = begin(run, topic_retry(picture->groups[i].row->id), began_ms);
        if (taken[i] != NULL)
            commits_add(run, picture->groups[i].source, taken[i]);
    }
    for (uint32_t i = 0; i < catalog->copies_count; i++) {
        const struct mirror_copies *queue = &catalog->copies[i];

        if (taken[queue->group] != NULL && queue->commit != MIRROR_NO_OFFSET)
            point_add(run, &taken[queue->group]->positions, &queue->lane, queue->commit);
    }
    mem_free(run->admin->mem, (void *)taken);
    for (uint32_t i = 0; i < catalog->topic_count; i++) {
        const struct topic_id id = id_of(run, &picture->topics[i]);

        if (picture->topics[i].kind == MIRROR_TOPIC && id.value != 0)
            (void)begin(run, id, began_ms);
    }
    HASH_ITER(hh, run->snapshots, snapshots, after)
    {
        if (snapshots->is_listed)
            snapshots->is_listed = false;
        else
            destroy(run, snapshots);
    }
}

/* ---- sealing --------------------------------------------------------------------------------- */

/* Returns the pending snapshot if it is not sealed yet, or NULL. */
static struct mirror_snapshot *unsealed(const struct mirror_run *run, struct topic_id id)
{
    struct mirror_snapshots *snapshots = find(run, id);

    if (snapshots == NULL || snapshots->pending.taken_ms == 0 || snapshots->pending.is_sealed)
        return NULL;
    return &snapshots->pending;
}

/* Returns true if the timers that the topic had at `taken_ms` are here, or are in its queues. */
static bool has_timers_of(
    struct mirror_run *run, const struct mirror_picture_topic *topic, uint64_t taken_ms)
{
    struct mirror_source *source = run->source;

    return topic->kind == MIRROR_DEAD || source->ops->timers_copied_ms == NULL ||
           source->ops->timers_copied_ms(source, topic->source) >= taken_ms;
}

/* The target leaves out a delayed message that was due when it was copied, because its message may
 * be here already (core_dormant.c). Returns true if the last look shows that all of those have
 * fired, so that they are before the ends. */
static bool have_due_timers_fired(const struct mirror_run *run,
    const struct mirror_picture_topic *topic, struct mirror_snapshot *snapshot)
{
    if (snapshot->scanned_ms == 0)
        snapshot->scanned_ms = run->looked_ms;
    ASSERT(snapshot->scanned_ms <= run->looked_ms);
    return topic->source->overdue_ms <= run->looked_ms - snapshot->scanned_ms;
}

static void ends_add(struct mirror_run *run, const struct mirror_picture_topic *topic,
    struct mirror_snapshot *snapshot)
{
    bool may_seal = has_timers_of(run, topic, snapshot->taken_ms);

    if (may_seal && topic->kind == MIRROR_TOPIC)
        may_seal = have_due_timers_fired(run, topic, snapshot);
    for (uint32_t i = 0; may_seal && i < topic->source->queue_count; i++) {
        const struct mirror_queue *queue = &topic->source->queues[i];

        may_seal = queue->is_seen;
        if (queue->max_offset > queue->min_offset)
            point_add(run, &snapshot->ends, &topic->lanes[i].lane, queue->max_offset);
    }
    snapshot->is_blocked = snapshot->is_blocked || !may_seal;
}

void mirror_snapshots_seal(struct mirror_run *run)
{
    const struct mirror_picture *picture = run->picture;
    const struct mirror_catalog *catalog = &picture->catalog;
    struct mirror_snapshots *snapshots, *after;
    struct mirror_snapshot *snapshot;

    for (uint32_t i = 0; run->source->is_tidemq && i < catalog->topic_count; i++) {
        snapshot = unsealed(run, id_of(run, &picture->topics[i]));
        if (snapshot != NULL && !picture->topics[i].is_deferred)
            ends_add(run, &picture->topics[i], snapshot);
    }
    for (uint32_t i = 0; i < catalog->copies_count; i++) {
        const struct mirror_copies *queue = &catalog->copies[i];

        snapshot = unsealed(run, queue->lane.topic);
        if (snapshot != NULL)
            point_add(run, &snapshot->ends, &queue->lane, queue->max_offset);
    }
    HASH_ITER(hh, run->snapshots, snapshots, after)
    {
        snapshot = &snapshots->pending;
        if (catalog->may_lack_shards && !snapshot->is_sealed)
            snapshot_free(run, snapshot);
        if (snapshot->is_blocked)
            snapshot->ends.used_bytes = 0;
        snapshot->is_sealed = snapshot->taken_ms != 0 && !snapshot->is_blocked;
        snapshot->is_blocked = false;
    }
    mirror_snapshots_settle(run);
}

/* ---- completing ------------------------------------------------------------------------------ */

enum reach { REACHED, BEHIND, NO_LANE };

static enum reach reach_of(const struct mirror_run *run, const struct mirror_point *end)
{
    if (mirror_queue_is_hidden(end->lane.topic, end->lane.queue)) {
        const struct mirror_copies *queue =
            mirror_copies_find(&run->picture->catalog, end->lane.key);

        if (queue == NULL)
            return NO_LANE;
        return mirror_copies_reach(queue, end->offset) ? REACHED : BEHIND;
    }
    const struct mirror_flow *flow = mirror_copy_flow_find(&run->copy, &end->lane);
    if (flow == NULL)
        return NO_LANE;
    return flow->has_cursor && flow->next >= end->offset ? REACHED : BEHIND;
}

/* A snapshot that waits for a missing lane is given up. The next one shows whether the source still
 * has that queue. */
static void settle(struct mirror_run *run, struct mirror_snapshots *snapshots)
{
    struct mirror_snapshot *pending = &snapshots->pending;
    enum reach reach = REACHED;
    struct mirror_point end;

    ASSERT(pending->taken_ms != 0);
    ASSERT(pending->taken_ms >= snapshots->complete.taken_ms);
    for (struct reader in = { mirror_buffer_bytes(&pending->ends) };
        reach == REACHED && reader_copy(&in, &end, sizeof(end)) == STATUS_OK;)
        reach =
            BUG(run->admin->env, mirror_position_outruns_letters) ? REACHED : reach_of(run, &end);
    if (reach == NO_LANE)
        snapshot_free(run, pending);
    if (reach != REACHED)
        return;
    pending->began_ms = u64_max(pending->began_ms, snapshots->complete.began_ms);
    snapshot_free(run, &snapshots->complete);
    snapshots->complete = *pending;
    *pending = (struct mirror_snapshot){ 0 };
}

void mirror_snapshots_settle(struct mirror_run *run)
{
    struct mirror_snapshots *snapshots, *after;

    HASH_ITER(hh, run->snapshots, snapshots, after)
    {
        if (snapshots->pending.is_sealed)
            settle(run, snapshots);
    }
}

/* ---- what is proven -------------------------------------------------------------------------- */

static void date_lower(uint64_t *date_ms, const struct mirror_snapshots *snapshots)
{
    if (snapshots != NULL)
        *date_ms = u64_min(*date_ms, snapshots->complete.began_ms);
}

/* Dead letters and retries may have no lane yet, so a group's snapshots also date its topics. */
void mirror_snapshots_date(struct mirror_run *run)
{
    const struct mirror_picture *picture = run->picture;
    uint32_t count = picture->catalog.topic_count;
    bool is_partial = picture->catalog.is_outdated || picture->catalog.may_lack_shards;
    uint64_t *dates_ms = (uint64_t *)mem_alloc(run->admin->mem, (count + 1) * sizeof(*dates_ms));

    for (uint32_t i = 0; i < count; i++) {
        dates_ms[i] = is_partial ? 0 : run->looked_ms;
        date_lower(&dates_ms[i], find(run, id_of(run, &picture->topics[i])));
    }
    for (uint32_t i = 0; i < picture->group_count; i++) {
        const struct mirror_picture_group *group = &picture->groups[i];
        const struct mirror_snapshots *snapshots = mirror_snapshots_of_group(run, group);

        for (uint32_t k = 0; k < group->source->commit_count; k++)
            date_lower(&dates_ms[group->source->commits[k].topic], snapshots);
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct mirror_picture_topic *topic = &picture->topics[i];

        for (uint32_t k = 0; k < topic->lane_count; k++) {
            struct mirror_flow *flow = mirror_copy_flow_find(&run->copy, &topic->lanes[k].lane);

            if (flow != NULL)
                flow->settling_ms = mirror_run_takes_positions(flow) ? dates_ms[i] : 0;
        }
    }
    mem_free(run->admin->mem, dates_ms);
}

bool mirror_snapshots_cover(const struct mirror_run *run, uint64_t since_ms)
{
    const struct mirror_snapshots *snapshots = run->snapshots;

    while (snapshots != NULL && snapshots->complete.began_ms >= since_ms)
        snapshots = (const struct mirror_snapshots *)snapshots->hh.next;
    return snapshots == NULL;
}
