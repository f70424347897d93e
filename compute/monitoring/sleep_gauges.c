/* See sleep_gauges.h. A snapshot comes from another node: it is read as far as it is valid. */
#include "compute/monitoring/sleep_gauges.h"

#include "net/proto/sleep.h"
#include "net/proto/space.h"

/* ---- which node shows a shard ---------------------------------------------------------------- */

struct listing {
    const struct monitoring_sources *sources;
    struct sleep_gauges_shards *list;
    const struct view_node *own; /* NULL: this node is not active */
    uint32_t active_count;       /* 0: not counted yet */
    uint32_t rank;               /* of this node among them */
};

static void rank_visit(const struct view_node *other, void *context)
{
    struct listing *listing = (struct listing *)context;

    if (other->state != META_NODE_ACTIVE)
        return;
    listing->active_count++;
    listing->rank += memcmp(&other->uuid, &listing->own->uuid, sizeof(other->uuid)) < 0;
}

static bool is_shown_here(struct listing *listing, const struct meta_shard *row)
{
    if (listing->own == NULL || (!row->is_asleep && row->gauges.size_bytes == 0))
        return false;
    if (BUG(listing->sources->env, gauges_shown_by_all))
        return true;
    if (listing->active_count == 0)
        cluster_view_each_compute(listing->sources->view, rank_visit, listing);
    return listing->active_count > 0 &&
           row->instance.value % listing->active_count == listing->rank;
}

static void list_visit(const struct view_shard *shard, void *context)
{
    struct listing *listing = (struct listing *)context;

    if (ownership_serving(listing->sources->ownership, shard->row.id) != NULL ||
        is_shown_here(listing, &shard->row))
        listing->list->ids[listing->list->count++] = shard->row.id;
}

void sleep_gauges_list(const struct monitoring_sources *sources, struct sleep_gauges_shards *list)
{
    const struct view_node *own = cluster_view_node(sources->view, sources->self->uuid);
    struct listing listing = { .sources = sources,
        .list = list,
        .own = own != NULL && own->state == META_NODE_ACTIVE ? own : NULL };

    sleep_gauges_list_free(sources, list);
    list->ids = (struct shard_id *)mem_alloc(
        sources->env->mem, (cluster_view_shard_count(sources->view) + 1) * sizeof(*list->ids));
    cluster_view_shards(sources->view, list_visit, &listing);
}

void sleep_gauges_list_free(
    const struct monitoring_sources *sources, struct sleep_gauges_shards *list)
{
    mem_free(sources->env->mem, list->ids);
    *list = (struct sleep_gauges_shards){ 0 };
}

/* ---- reading a snapshot ---------------------------------------------------------------------- */

static uint64_t slept_ms(const struct sleep_gauges *head, uint64_t now_ms)
{
    return now_ms - u64_min(now_ms, head->time_ms);
}

/* Deliveries are assumed to become visible evenly between the first and the last. */
static uint64_t visible_count(const struct sleep_group *pair, uint64_t after_ms)
{
    if (pair->inflight == 0 || after_ms < pair->first_visible_ms)
        return 0;
    if (after_ms >= pair->last_visible_ms)
        return pair->inflight;
    return 1 + space_part(pair->inflight - 1, after_ms - pair->first_visible_ms,
                   pair->last_visible_ms - pair->first_visible_ms);
}

static struct group_queue pair_after(const struct sleep_group *pair, uint64_t after_ms)
{
    uint64_t visible = visible_count(pair, after_ms);
    struct group_queue row = { .topic = { pair->topic },
        .has_position = 1,
        .inflight = pair->inflight - visible,
        .ready = pair->ready + visible };

    if (group_queue_lag(&row) > 0)
        row.lag_ms = pair->lag_ms + after_ms;
    if (pair->ready > 0)
        row.ready_ms = pair->ready_ms + after_ms;
    else if (visible > 0)
        row.ready_ms = after_ms - pair->first_visible_ms;
    return row;
}

/* Returns what follows the snapshot's topics, which is nothing if there is no snapshot. */
static struct reader skip_topics(const struct meta_shard *row, struct sleep_gauges *head)
{
    struct reader in = { row->gauges };
    struct sleep_topic topic;

    if (BILL_TAKE(&in, BILL_GAUGES, *head) != STATUS_OK)
        return (struct reader){ BYTES_NONE };
    while (BILL_TAKE(&in, BILL_GAUGES_TOPIC, topic) == STATUS_OK)
        continue;
    return in;
}

void sleep_gauges_losses(
    const struct meta_shard *row, uint64_t now_ms, struct mem *mem, struct loss_table *table)
{
    struct sleep_gauges head = { 0 };
    struct reader in = skip_topics(row, &head);
    struct sleep_group pair;
    struct loss_row loss;

    while (BILL_TAKE(&in, BILL_GAUGES_LOSS, loss) == STATUS_OK) {
        for (unsigned cause = 0; cause < LOSS_CAUSES; cause++)
            loss.by[cause].age_ms += slept_ms(&head, now_ms);
        loss_table_add(table, mem, &loss);
    }
    while (BILL_TAKE(&in, BILL_GAUGES_GROUP, pair) == STATUS_OK && pair.ready + pair.inflight > 0) {
        if (pair.unread_ms != 0)
            loss_table_add(table, mem,
                &(struct loss_row){ .topic = { pair.topic },
                    .group = { pair.group },
                    .unread_ms = pair.unread_ms + slept_ms(&head, now_ms) });
    }
}

uint32_t sleep_gauges_groups(
    const struct meta_shard *row, uint64_t now_ms, core_group_visit visit, void *context)
{
    struct sleep_gauges head = { 0 };
    struct reader in = skip_topics(row, &head);
    struct sleep_group pair;
    struct loss_row loss;
    uint32_t count = 0;

    while (BILL_TAKE(&in, BILL_GAUGES_LOSS, loss) == STATUS_OK)
        continue;
    for (; BILL_TAKE(&in, BILL_GAUGES_GROUP, pair) == STATUS_OK; count++) {
        const struct group_queue now = pair_after(&pair, slept_ms(&head, now_ms));

        visit((struct group_id){ pair.group }, &now, 0, context);
    }
    return count;
}

void sleep_gauges_topics(const struct meta_shard *row, core_tally_visit visit, void *context)
{
    struct reader in = { row->gauges };
    struct sleep_gauges head;
    struct sleep_topic topic;

    if (BILL_TAKE(&in, BILL_GAUGES, head) != STATUS_OK)
        return;
    while (BILL_TAKE(&in, BILL_GAUGES_TOPIC, topic) == STATUS_OK) {
        visit((struct topic_id){ topic.topic }, TALLY_HALVES, topic.half_count, context);
        visit((struct topic_id){ topic.topic }, TALLY_TIMERS, topic.timer_count, context);
    }
}

uint64_t sleep_gauges_late_ms(const struct meta_shard *row, uint64_t now_ms)
{
    return row->sleep.due_ms == 0 ? 0 : now_ms - u64_min(now_ms, row->sleep.due_ms);
}

void sleep_gauges_add_totals(
    const struct monitoring_sources *sources, struct compute_metrics *metrics)
{
    struct sleep_gauges_shards list = { 0 };
    uint64_t now_ms = cluster_view_time_ms(sources->view);

    sleep_gauges_list(sources, &list);
    for (uint32_t i = 0; i < list.count; i++) {
        const struct meta_shard *row = &cluster_view_shard(sources->view, list.ids[i])->row;
        struct reader in = { row->gauges };
        struct sleep_gauges head;

        if (ownership_serving(sources->ownership, row->id) != NULL)
            continue;
        metrics->timer_late_ms = u64_max(metrics->timer_late_ms, sleep_gauges_late_ms(row, now_ms));
        if (BILL_TAKE(&in, BILL_GAUGES, head) != STATUS_OK)
            continue;
        metrics->timer_count += head.timer_count;
        metrics->transaction_open_count += head.half_count;
        metrics->transaction_parked_count += head.parked_count;
        if (head.half_count > 0)
            metrics->transaction_oldest_s = u64_max(metrics->transaction_oldest_s,
                (head.oldest_half_ms + slept_ms(&head, now_ms)) / 1000);
    }
    sleep_gauges_list_free(sources, &list);
}
