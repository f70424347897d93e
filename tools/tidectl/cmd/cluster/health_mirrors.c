/* See health_mirrors.h. */
#include "tools/tidectl/cmd/cluster/health_mirrors.h"

#include "tools/mirror/mirror_picture.h"

static bool is_following(const struct meta_row *row)
{
    return row->topic.mirror == META_MIRROR_FOLLOWING;
}

static bool has_following_topic(const struct admin_view *view, struct instance_id instance)
{
    const struct meta_row *row = NULL;

    do
        row = admin_view_next_of(view, META_TABLE_TOPIC, instance, row);
    while (row != NULL && !is_following(row));
    return row != NULL;
}

static void add_topic(
    const struct mirror_cursors *cursors, const struct meta_topic *topic, struct health_mirror *out)
{
    const struct mirror_cursor *worst = NULL;

    for (const struct mirror_cursor *cursor = mirror_target_cursor_from(cursors, topic->id, 0);
        cursor < cursors->all + cursors->count && cursor->lane.topic.value == topic->id.value;
        cursor++) {
        if (worst == NULL || cursor->lag_ms > worst->lag_ms)
            worst = cursor;
    }
    if (worst == NULL || worst->lag_ms <= HEALTH_MIRROR_LAG_MS)
        return;
    out->topic_count++;
    if (worst->lag_ms <= out->lag_ms)
        return;
    out->topic = topic->name;
    out->lag_ms = worst->lag_ms;
    out->is_stopped = !mirror_picture_is_leased(worst);
}

/* An instance whose shards do not answer is left out, because other findings report those. */
static void ask_instance(struct admin_meta *meta, uint64_t limit_ms, struct health_mirror *out)
{
    struct mirror_target *target =
        (struct mirror_target *)mem_alloc(meta->admin->mem, sizeof(*target));
    struct mirror_cursors cursors = { .count = 0 };
    struct mirror_problem problem;
    const struct meta_row *row = NULL;

    meta->instance = *out->instance;
    if (!mirror_target_open(target, meta, &problem))
        return;
    target->patience_ms = limit_ms;
    if (!mirror_target_cursors(target, NULL, 0, &cursors, &problem))
        return;
    while (cursors.count > 0 && (row = admin_view_next_of(&meta->view, META_TABLE_TOPIC,
                                     target->instance, row)) != NULL) {
        if (is_following(row))
            add_topic(&cursors, &row->topic, out);
    }
    mem_free(meta->admin->mem, cursors.all);
}

void health_mirrors_gather(struct admin_meta *meta, uint64_t limit_ms, struct health_facts *facts)
{
    struct health_mirror *mirrors = (struct health_mirror *)mem_alloc(
        meta->admin->mem, (facts->instance_count + 1) * sizeof(*mirrors));

    facts->mirrors = mirrors;
    for (uint32_t i = 0; i < facts->instance_count; i++) {
        struct health_mirror mirror = { .instance = &facts->instances[i] };

        if (has_following_topic(&meta->view, mirror.instance->id))
            ask_instance(meta, limit_ms, &mirror);
        if (mirror.topic_count > 0)
            mirrors[facts->mirror_count++] = mirror;
    }
}
