/* See sim_threshold.h. */
#include "cluster-tests/sim/scenarios/tenants/sim_threshold.h"

#include "base/text.h"

#define MS 1000000ull

static const struct meta_config *config_of(const struct sim_threshold *threshold)
{
    return &threshold->check->world->nodes[0].meta_config;
}

/* The row, with the bounds that follow from what was asked for. */
static struct capacity by_rules(const struct meta_config *config, struct capacity row)
{
    uint64_t reserved = row.reserved, lossless = config->cumulative_lossless;
    uint64_t maximum = config->shared_maximum;

    if (row.mode == CAPACITY_RESERVED) {
        lossless = 3 * reserved;
        maximum = u64_min(10 * reserved, maximum);
    } else if (row.mode == CAPACITY_DEDICATED) {
        lossless = maximum = reserved * 3 / 2;
    }
    row.maximum = (uint32_t)(row.max_tps == 0 ? maximum : u64_min(maximum, row.max_tps));
    row.lossless = (uint32_t)u64_min(lossless, row.maximum);
    row.step = (uint32_t)(row.mode == CAPACITY_CUMULATIVE ? config->cumulative_step : reserved);
    return row;
}

static bool has_lasted(
    const struct sim_threshold *threshold, const struct capacity_change *change, uint64_t ms)
{
    return change->at_ms >= threshold->scaled_ms + ms / config_of(threshold)->elastic_speed;
}

static bool is_allowed(const struct sim_threshold *threshold, const struct capacity *row,
    const struct capacity_change *change)
{
    const struct meta_config *config = config_of(threshold);
    bool is_standard = row->policy == CAPACITY_STANDARD;
    bool was_rising = threshold->now.target > threshold->now.threshold;
    bool may_rise = change->need > change->from && change->to > change->from && !was_rising;
    uint32_t to = change->from;

    switch ((enum capacity_reason)change->reason) {
    case CAPACITY_CREATED:
    case CAPACITY_UPDATED:
        to = u32_max(to, row->lossless);
        return change->to == (row->max_tps == 0 ? to : u64_min(to, row->max_tps));
    case CAPACITY_OUT_BEGUN:
        return is_standard && may_rise && change->to == u64_min(to + row->step, row->maximum);
    case CAPACITY_OUT_COMPLETED:
        return is_standard && was_rising && change->to == threshold->now.target &&
               has_lasted(threshold, change, config->scale_out_ms);
    case CAPACITY_OUT_AT_ONCE:
        while (to < change->need && to < row->maximum)
            to += row->step;
        return !is_standard && may_rise && change->to == u64_min(to, row->maximum);
    case CAPACITY_STOP_PROVISIONER:
    case CAPACITY_STOP_MAX_COMPUTE:
    case CAPACITY_STOP_SHARDS:
        return false; /* there is no provisioner: it rises by time alone */
    case CAPACITY_IN:
        to = u32_max(to - (uint32_t)u64_min(to, threshold->step_in), row->lossless);
        return !was_rising && change->to == to && to < change->from && change->need <= to &&
               has_lasted(
                   threshold, change, is_standard ? config->window_ms : config->instant_window_ms);
    }
    return false;
}

static void breach(struct sim_threshold *threshold, const struct capacity *row, const char *what)
{
    struct sim_quota_check *check = threshold->check;

    if (check->why[0] == 0)
        (void)text_format(check->why, sizeof(check->why),
            "the threshold %s: %u after %u, lossless %u, maximum %u, step %u, at %llu ms", what,
            row->threshold, threshold->now.threshold, row->lossless, row->maximum, row->step,
            (unsigned long long)sim_world_now_ms(check->world));
}

static bool is_same(const struct capacity_change *a, const struct capacity_change *b)
{
    return a->at_ms == b->at_ms && a->from == b->from && a->to == b->to && a->reason == b->reason;
}

/* What is new in the history leads from the last row's threshold to this one's. */
static void follow_history(
    struct sim_threshold *threshold, const struct capacity *row, struct bytes history)
{
    struct capacity_change changes[CAPACITY_HISTORY_COUNT];
    struct reader in = { history };
    bool is_next = row->revision == threshold->now.revision + 1;
    uint32_t count = 0, first = 0, at = threshold->now.threshold;

    while (count < CAPACITY_HISTORY_COUNT &&
           capacity_change_decode(&in, &changes[count]) == STATUS_OK) {
        if (is_same(&changes[count++], &threshold->last))
            first = count;
    }
    for (uint32_t i = first; i < count; i++) {
        const struct capacity_change *change = &changes[i];

        threshold->check->figures.changes++;
        threshold->check->figures.changes_unseen += !is_next;
        if (change->from != at)
            breach(threshold, row, "has a gap in its history");
        if (is_next && !is_allowed(threshold, row, change))
            breach(threshold, row, "changed against the rules");
        if (change->reason != CAPACITY_OUT_BEGUN)
            at = change->to;
        if (change->reason > CAPACITY_UPDATED)
            threshold->scaled_ms = change->at_ms;
        threshold->last = *change;
    }
    if (at != row->threshold)
        breach(threshold, row, "is not where its history leads");
    if (is_next && row->threshold > u32_max(row->maximum, threshold->now.threshold))
        breach(threshold, row, "rose above its maximum");
    if (row->threshold <= row->lossless)
        threshold->step_in = row->step;
    else
        threshold->step_in = is_next ? u32_max(threshold->step_in, row->step) : row->step_in;
}

static void on_instance(struct sim_threshold *threshold, const struct meta_instance *instance)
{
    const struct capacity *said = &instance->capacity;
    const struct capacity row = by_rules(config_of(threshold), *said);
    uint64_t ratio = row.ratio == 0 ? CAPACITY_RATIO : row.ratio;

    if (row.revision <= threshold->now.revision)
        return;          /* a watch begins again, perhaps at a voter that is behind */
    if (row.mode == 0) { /* no quota yet */
        threshold->now.revision = row.revision;
        return;
    }
    sim_world_say(threshold->check->world, "threshold %u (%u to %u, step %u, ratio %llu) target %u",
        row.threshold, row.lossless, row.maximum, row.step, (unsigned long long)ratio, row.target);
    if (said->lossless != row.lossless || said->maximum != row.maximum || said->step != row.step)
        breach(threshold, &row, "has other bounds than its mode");
    if (row.threshold < row.lossless)
        breach(threshold, &row, "is below the lossless one");
    follow_history(threshold, &row, instance->history);
    threshold->now = row;
    sim_quota_check_limit(threshold->check,
        (struct quota_key){ QUOTA_INSTANCE_SEND, instance->id.value },
        (uint32_t)u64_max(row.threshold * ratio / 1000, 1));
    sim_quota_check_limit(threshold->check,
        (struct quota_key){ QUOTA_INSTANCE_RECEIVE, instance->id.value },
        (uint32_t)u64_max(row.threshold * (1000 - ratio) / 1000, 1));
}

static void on_row(const struct meta_row *row, void *context)
{
    struct sim_threshold *threshold = (struct sim_threshold *)context;

    if (row->deleted)
        return;
    if (row->table == META_TABLE_INSTANCE &&
        bytes_equal(row->instance.name, BYTES_LITERAL("default")))
        on_instance(threshold, &row->instance);
    if (row->table == META_TABLE_TOPIC && row->topic.max_send_tps != 0)
        sim_quota_check_limit(threshold->check,
            (struct quota_key){ QUOTA_TOPIC_SEND, row->topic.id.value }, row->topic.max_send_tps);
    if (row->table == META_TABLE_GROUP && row->group.max_receive_tps != 0)
        sim_quota_check_limit(threshold->check,
            (struct quota_key){ QUOTA_GROUP_RECEIVE, row->group.id.value },
            row->group.max_receive_tps);
}

static void on_snapshot(void *context)
{
    (void)context;
}

static void on_index(uint64_t index, uint64_t time_ms, bool is_snapshot, void *context)
{
    (void)index;
    (void)time_ms;
    (void)is_snapshot;
    (void)context;
}

void sim_threshold_open(struct sim_threshold *threshold, struct sim_quota_check *check)
{
    const struct sim_world *world = check->world;
    struct meta_client_options options = {
        .env = world->operator_env, .tls = world->operator_tls, .cluster = world->cluster
    };

    for (uint32_t i = 0; i < world->options.meta; i++) {
        struct env_address *address = &options.addresses[options.address_count++];

        (void)text_format(address->host, sizeof(address->host), "m%u", i + 1);
        address->port = 9701;
    }
    *threshold = (struct sim_threshold){ .check = check,
        .meta = meta_client_create(&options),
        .handlers = { .on_snapshot_begin = on_snapshot,
            .on_row = on_row,
            .on_index = on_index,
            .context = threshold } };
    meta_client_watch(threshold->meta, &threshold->handlers, false);
}

static void on_closed(void *context)
{
    ((struct sim_threshold *)context)->is_closed = true;
}

void sim_threshold_close(struct sim_threshold *threshold)
{
    struct sim_world *world = threshold->check->world;

    meta_client_close(threshold->meta, on_closed, threshold);
    while (!threshold->is_closed)
        sim_world_run_until(world, env_sim_now_ns(world->sim) + MS);
}
