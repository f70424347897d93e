/* See mirror_lag.h. */
#include "compute/monitoring/mirror_lag.h"

#include "compute/shard/shard_group.h"
#include "net/proto/mirror_state.h"

/* A report is foreign input. With this limit the sum over any number of lanes cannot overflow. */
#define LEFT_COUNT_MAX (UINT64_C(1) << 40)

struct walk {
    struct cluster_view *view;
    mirror_lag_visit visit;
    void *context;
};

static void visit_cursor(const struct mirror_cursor *cursor, void *context)
{
    const struct walk *walk = (const struct walk *)context;
    const struct view_topic *topic = cluster_view_topic_by_id(walk->view, cursor->lane.topic);

    if (topic == NULL || topic->mirror != META_MIRROR_FOLLOWING)
        return;
    uint64_t left_count = cursor->source_end - u64_min(cursor->source_end, cursor->next);
    const struct mirror_lag lane = { .lane_count = 1,
        .lag_ms = cursor->lag_ms,
        .left_count = u64_min(left_count, LEFT_COUNT_MAX),
        .unknown_count = !mirror_cursor_is_reported(cursor) ||
                         (left_count == 0 && cursor->lag_ms > MIRROR_LEASE_MS),
        .skipped_count = cursor->skipped_count };
    walk->visit(topic->id, &lane, walk->context);
}

void mirror_lag_each(
    struct cluster_view *view, struct shard *shard, mirror_lag_visit visit, void *context)
{
    shard_group_lanes(shard, visit_cursor, &(struct walk){ view, visit, context });
}

static void add_lane(UNUSED struct topic_id topic, const struct mirror_lag *lane, void *context)
{
    struct mirror_lag *sum = (struct mirror_lag *)context;

    sum->lane_count += lane->lane_count;
    sum->lag_ms = u64_max(sum->lag_ms, lane->lag_ms);
    sum->left_count += lane->left_count;
    sum->unknown_count += lane->unknown_count;
    sum->skipped_count += lane->skipped_count;
}

struct mirror_lag mirror_lag_of(struct cluster_view *view, struct shard *shard)
{
    struct mirror_lag sum = { 0 };

    mirror_lag_each(view, shard, add_lane, &sum);
    return sum;
}
