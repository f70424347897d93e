/* See topic_metrics.h. The first family of a scrape fills the rows, and the last one drops those of
 * instances and mirrors. A topic's row stays as long as the topic: a counter must not fall.
 *
 * A scrape goes in steps (base/metrics.h). Only a scrape drops rows, so it can keep its place by a
 * pointer. */
#define uthash_malloc(size)    mem_alloc(metrics->sources->env->mem, size)
#define uthash_free(ptr, size) mem_free(metrics->sources->env->mem, ptr)

#include "compute/monitoring/topic_metrics.h"

#include "base/hash.h"
#include "base/metrics.h"
#include "compute/monitoring/group_metrics.h"
#include "compute/monitoring/mirror_lag.h"
#include "compute/monitoring/sleep_gauges.h"
#include "compute/quota/sharing.h"

#define PERMISSION_READ       4u /* as RocketMQ counts */
#define PERMISSION_READ_WRITE 6u
#define SMALL_STEPS_UNIT      8u /* so many visits of a tally or a name are one unit of work */

/* How far a family has come. Only the first family has the stages before SERIES. */
enum stage { STAGE_BEGIN, STAGE_SHARDS, STAGE_SERIES };

enum mirror_figure {
    MIRROR_LAG_MS = TALLY_FIGURES,
    MIRROR_LEFT,
    MIRROR_SKIPPED,
    MIRROR_UNKNOWN,
    TOPIC_FIGURES
};

enum instance_figure {
    INSTANCE_LATE_MS = TOPIC_FIGURES,
    INSTANCE_TOPICS,
    INSTANCE_GROUPS,
    INSTANCE_PERMISSION,
    ALL_FIGURES
};

struct topic_row {
    uint64_t id;              /* of a topic, or of an instance */
    struct instance_id owner; /* of a topic; 0 in the row of an instance */
    uint64_t figures[ALL_FIGURES];
    UT_hash_handle hh;
};

struct topic_metrics {
    const struct monitoring_sources *sources; /* borrowed */
    struct topic_row *topics, *mirrors, *instances;
    struct sharing topic_counts, mirror_counts;
    struct sleep_gauges_shards shards; /* of the scrape */
    const struct topic_row *next;      /* in the family that is being collected */
    uint32_t visit_count;              /* that are not counted as work yet */
};

/* Returns NULL for the rows of instances, each of which has one. */
static struct sharing *counts_of(struct topic_metrics *metrics, struct topic_row **rows)
{
    return rows == &metrics->topics    ? &metrics->topic_counts
           : rows == &metrics->mirrors ? &metrics->mirror_counts
                                       : NULL;
}

/* NULL: there are too many. */
static struct topic_row *row_at(struct topic_metrics *metrics, struct topic_row **rows, uint64_t id)
{
    struct topic_row *row;

    HASH_FIND(hh, *rows, &id, sizeof(id), row);
    if (row != NULL)
        return row;
    struct cluster_view *view = metrics->sources->view;
    struct sharing *counts = counts_of(metrics, rows);
    const struct view_topic *topic =
        counts == NULL ? NULL : cluster_view_topic_by_id(view, (struct topic_id){ id });
    const struct instance_id owner = topic == NULL ? (struct instance_id){ 0 } : topic->instance;

    if (counts != NULL && !sharing_take(view, counts, owner, TOPIC_METRICS_ROWS_MAX))
        return NULL;
    row = (struct topic_row *)mem_alloc(metrics->sources->env->mem, sizeof(*row));
    row->owner = owner;
    row->id = id;
    HASH_ADD(hh, *rows, id, sizeof(id), row);
    return row;
}

static void row_drop(struct topic_metrics *metrics, struct topic_row **rows, struct topic_row *row)
{
    if (counts_of(metrics, rows) != NULL)
        sharing_remove(counts_of(metrics, rows), row->owner, 1);
    HASH_DELETE(hh, *rows, row);
    mem_free(metrics->sources->env->mem, row);
}

static void rows_drop(struct topic_metrics *metrics, struct topic_row **rows)
{
    while (*rows != NULL)
        row_drop(metrics, rows, *rows);
}

static void visit_lane(struct topic_id topic, const struct mirror_lag *lane, void *context)
{
    struct topic_metrics *metrics = (struct topic_metrics *)context;
    struct topic_row *row = row_at(metrics, &metrics->mirrors, topic.value);

    metrics->visit_count++;
    if (row == NULL)
        return;
    row->figures[MIRROR_LAG_MS] = u64_max(row->figures[MIRROR_LAG_MS], lane->lag_ms);
    row->figures[MIRROR_LEFT] += lane->left_count;
    row->figures[MIRROR_UNKNOWN] += lane->unknown_count;
    row->figures[MIRROR_SKIPPED] += lane->skipped_count;
}

static void visit_tally(
    struct topic_id topic, enum tally_figure figure, uint64_t count, void *context)
{
    struct topic_metrics *metrics = (struct topic_metrics *)context;
    struct topic_row *row = row_at(metrics, &metrics->topics, topic.value);

    metrics->visit_count++;
    if (row != NULL)
        row->figures[figure] += count;
}

static void add_shard(struct topic_metrics *metrics, struct shard_id id)
{
    const struct monitoring_sources *sources = metrics->sources;
    struct shard *shard = ownership_serving(sources->ownership, id);
    const struct view_shard *view = cluster_view_shard(sources->view, id);
    const struct view_instance *instance =
        view == NULL ? NULL : cluster_view_instance(sources->view, view->row.instance);
    struct shard_figures figures;

    if (instance == NULL)
        return;
    if (shard != NULL) {
        shard_group_tallies(shard, visit_tally, metrics);
        mirror_lag_each(sources->view, shard, visit_lane, metrics);
        shard_figures(shard, &figures);
    } else {
        sleep_gauges_topics(&view->row, visit_tally, metrics);
        figures.timer_late_ms =
            sleep_gauges_late_ms(&view->row, cluster_view_time_ms(sources->view));
    }
    struct topic_row *row = row_at(metrics, &metrics->instances, instance->id.value);
    if (row == NULL)
        return;
    row->figures[INSTANCE_LATE_MS] = u64_max(row->figures[INSTANCE_LATE_MS], figures.timer_late_ms);
    row->figures[INSTANCE_PERMISSION] = instance->is_full ? PERMISSION_READ : PERMISSION_READ_WRITE;
}

static void visit_name(struct instance_id instance, enum meta_table table, void *context)
{
    struct topic_metrics *metrics = (struct topic_metrics *)context;
    struct topic_row *row;

    metrics->visit_count++;
    HASH_FIND(hh, metrics->instances, &instance.value, sizeof(instance.value), row);
    if (row != NULL)
        row->figures[table == META_TABLE_TOPIC ? INSTANCE_TOPICS : INSTANCE_GROUPS]++;
}

static void spend(struct topic_metrics *metrics, struct metrics_page *page)
{
    metrics_spend(page, 1 + metrics->visit_count / SMALL_STEPS_UNIT);
    metrics->visit_count = 0;
}

static void rows_reset(struct topic_metrics *metrics)
{
    struct topic_row *row, *next;

    rows_drop(metrics, &metrics->mirrors); /* a scrape that was given up has left them */
    HASH_ITER(hh, metrics->topics, row, next)
    {
        metrics->visit_count++;
        row->figures[TALLY_HALVES] = row->figures[TALLY_TIMERS] = 0;
        if (cluster_view_topic_by_id(metrics->sources->view, (struct topic_id){ row->id }) == NULL)
            row_drop(metrics, &metrics->topics, row);
    }
}

/* False: it goes on in the next step. */
static bool rows_fill(struct topic_metrics *metrics, struct metrics_page *page)
{
    struct sleep_gauges_shards *shards = &metrics->shards;
    uint64_t *stage = metrics_cursor(page);

    if (*stage == STAGE_BEGIN) {
        rows_reset(metrics);
        sleep_gauges_list(metrics->sources, shards);
        *stage = STAGE_SHARDS;
    }
    for (spend(metrics, page); !metrics_must_pause(page); spend(metrics, page)) {
        if (shards->next == shards->count) {
            sleep_gauges_list_free(metrics->sources, shards);
            cluster_view_each_name(metrics->sources->view, visit_name, metrics);
            spend(metrics, page);
            return true;
        }
        add_shard(metrics, shards->ids[shards->next++]);
    }
    return false;
}

/* The gauges are left alone: a scrape that is under way may have counted them already. */
static void visit_total(
    struct topic_id topic, enum tally_figure figure, uint64_t count, void *context)
{
    visit_tally(topic, figure, figure < TALLY_HALVES ? count : 0, context);
}

void topic_metrics_shard_gone(struct topic_metrics *metrics, struct shard *shard)
{
    shard_group_tallies(shard, visit_total, metrics);
}

/* A topic has the figures of its type. */
static bool labels_of(
    const struct monitoring_sources *sources, uint64_t id, unsigned figure, char *out)
{
    const struct group_id none = { 0 };

    if (figure >= TOPIC_FIGURES)
        return group_metrics_labels(
            sources, (struct instance_id){ id }, (struct topic_id){ 0 }, none, out);
    const struct view_topic *topic =
        cluster_view_topic_by_id(sources->view, (struct topic_id){ id });
    bool is_of_timers =
        figure == TALLY_TIMERS || figure == TALLY_TIMERS_SET || figure == TALLY_TIMERS_DUE;
    return topic != NULL &&
           (figure >= TALLY_FIGURES || topic->type == META_TOPIC_MIXED ||
               topic->type == (is_of_timers ? META_TOPIC_DELAY : META_TOPIC_TRANSACTION)) &&
           group_metrics_labels(sources, topic->instance, topic->id, none, out);
}

static void collect(const struct metrics_family *family, struct metrics_page *page)
{
    struct topic_metrics *metrics = (struct topic_metrics *)family->context;
    char labels[METRICS_FAMILY_LABELS_BYTES_MAX];
    unsigned figure = family->index;
    uint64_t *stage = metrics_cursor(page);

    if (*stage != STAGE_SERIES) {
        if (figure == TALLY_HALVES && !rows_fill(metrics, page))
            return;
        *stage = STAGE_SERIES;
        metrics->next = figure < TALLY_FIGURES   ? metrics->topics
                        : figure < TOPIC_FIGURES ? metrics->mirrors
                                                 : metrics->instances;
    }
    for (; metrics->next != NULL;
        metrics->next = (const struct topic_row *)metrics->next->hh.next) {
        if (metrics_must_pause(page))
            return;
        if (figure == MIRROR_LEFT && metrics->next->figures[MIRROR_LEFT] == 0 &&
            metrics->next->figures[MIRROR_UNKNOWN] > 0)
            continue; /* an unknown amount is not 0 */
        if (labels_of(metrics->sources, metrics->next->id, figure, labels))
            metrics_put(page, family, labels, metrics->next->figures[figure]);
    }
    if (figure == INSTANCE_PERMISSION) {
        rows_drop(metrics, &metrics->mirrors);
        rows_drop(metrics, &metrics->instances);
    }
}

struct topic_metrics *topic_metrics_create(const struct monitoring_sources *sources)
{
    struct topic_metrics *metrics =
        (struct topic_metrics *)mem_alloc(sources->env->mem, sizeof(*metrics));

    metrics->sources = sources;
#define METRIC(type, figure, text, about)                                                          \
    metrics_register_family(sources->env->metrics,                                                 \
        &(struct metrics_family){ text, about, METRIC_##type, collect, metrics, figure });
#include "compute/monitoring/topic_metrics.def"
#undef METRIC
    return metrics;
}

void topic_metrics_destroy(struct topic_metrics *metrics)
{
    rows_drop(metrics, &metrics->topics);
    rows_drop(metrics, &metrics->mirrors);
    rows_drop(metrics, &metrics->instances);
    sleep_gauges_list_free(metrics->sources, &metrics->shards);
    mem_free(metrics->sources->env->mem, metrics);
}
