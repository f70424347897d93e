/* See group_metrics.h. The first family of a scrape fills the rows, and the last one drops all but
 * those that count dead letters: a counter must not fall when a shard leaves.
 *
 * All of that goes in steps (base/metrics.h). While a scrape is under way nothing else drops a row,
 * so it can keep its place by a pointer. */
#define uthash_malloc(size)    mem_alloc(metrics->sources->env->mem, size)
#define uthash_free(ptr, size) mem_free(metrics->sources->env->mem, ptr)

#include "compute/monitoring/group_metrics.h"

#include "base/hash.h"
#include "base/heap.h"
#include "base/metrics.h"
#include "base/text.h"
#include "compute/quota/sharing.h"
#include "compute/shard/shard_group.h"
#include "compute/monitoring/sleep_gauges.h"

#define POSITIONS_STEP 128u /* of one shard, between two looks at the work that is left */
#define SMALL_BONUS    (UINT64_C(1) << 62) /* added to a lag, so that the row is shown */
#define SESSIONS_UNIT  16u                 /* so many are one unit of work */

enum group_figure {
#define METRIC(kind, figure, name, help) figure,
#include "compute/monitoring/group_metrics.def"
#undef METRIC
};

/* How far a family has come. Only the first family has the stages before SERIES. */
enum stage { STAGE_BEGIN, STAGE_SHARDS, STAGE_CLIENTS, STAGE_CHOICE, STAGE_SERIES };

struct row_key {
    uint64_t instance; /* of clients; else 0 */
    struct topic_id topic;
    struct group_id group;
};

/* The row of a group's unhandled dead letters has topic 0, and their number in `sum.ready`. */
struct group_row {
    struct row_key key;
    bool has_position; /* in this scrape */
    struct group_queue sum;
    uint64_t count;         /* of dead letters, or of clients */
    struct heap_node shown; /* in `shown`, by its lag */
    UT_hash_handle hh;
};

struct group_metrics {
    const struct monitoring_sources *sources; /* borrowed */
    struct group_row *rows, *clients;
    struct sharing positions; /* the rows that have one */

    bool is_scraping;
    struct sleep_gauges_shards shards;
    struct state_key at;    /* in the next of these shards */
    struct heap shown;      /* the rows with the most lag */
    struct group_row *next; /* in this stage */
    struct sharing series;  /* in this family */
};

static struct group_row *row_at(
    struct group_metrics *metrics, struct group_row **rows, struct row_key key)
{
    struct group_row *row;

    HASH_FIND(hh, *rows, &key, sizeof(key), row);
    if (row != NULL)
        return row;
    row = (struct group_row *)mem_alloc(metrics->sources->env->mem, sizeof(*row));
    row->key = key;
    HASH_ADD(hh, *rows, key, sizeof(key), row);
    return row;
}

static void row_drop(struct group_metrics *metrics, struct group_row **rows, struct group_row *row)
{
    HASH_DELETE(hh, *rows, row);
    mem_free(metrics->sources->env->mem, row);
}

static struct instance_id instance_of(const struct group_metrics *metrics, struct row_key key)
{
    const struct view_group *group = cluster_view_group_by_id(metrics->sources->view, key.group);

    return group != NULL ? group->instance : (struct instance_id){ key.instance };
}

static void visit_queue(
    struct group_id group, const struct group_queue *queue, uint64_t buried_count, void *context)
{
    struct group_metrics *metrics = (struct group_metrics *)context;

    if (group.value == 0) { /* see core_gauges_step() */
        const struct row_key key = { .group = topic_owner_group(queue->topic) };

        row_at(metrics, &metrics->rows, key)->sum.ready += queue->ready;
        return;
    }
    struct group_row *row =
        row_at(metrics, &metrics->rows, (struct row_key){ 0, queue->topic, group });
    if (!row->has_position)
        sharing_add(&metrics->positions, instance_of(metrics, row->key), 1);
    row->has_position = true;
    row->count += buried_count;
    group_queue_add(&row->sum, queue);
}

static void visit_session(struct session *session, void *context)
{
    struct group_metrics *metrics = (struct group_metrics *)context;

    if (session_is_connected(session) &&
        (session->kind == SESSION_PRODUCER || session->group.value != 0))
        row_at(metrics, &metrics->clients,
            (struct row_key){ .instance = session->instance.value, .group = session->group })
            ->count++;
}

/* After a scrape a row stays only for its dead letters. */
static void row_reset(struct group_metrics *metrics, struct group_row *row)
{
    struct cluster_view *view = metrics->sources->view;

    if (heap_contains(&row->shown))
        heap_remove(&metrics->shown, &row->shown);
    row->has_position = false;
    row->sum = (struct group_queue){ 0 };
    if (row->count == 0 || cluster_view_topic_by_id(view, row->key.topic) == NULL ||
        cluster_view_group_by_id(view, row->key.group) == NULL)
        row_drop(metrics, &metrics->rows, row);
}

static void visit_buried(
    struct group_id group, const struct group_queue *queue, uint64_t buried_count, void *context)
{
    struct group_metrics *metrics = (struct group_metrics *)context;

    if (buried_count > 0)
        row_at(metrics, &metrics->rows, (struct row_key){ 0, queue->topic, group })->count +=
            buried_count;
}

void group_metrics_shard_gone(struct group_metrics *metrics, struct shard *shard)
{
    struct group_row *row, *next;

    shard_group_each(shard, visit_buried, metrics);
    if (metrics->is_scraping)
        return;
    HASH_ITER(hh, metrics->rows, row, next)
    {
        row_reset(metrics, row); /* the node may never be scraped */
    }
}

/* False: something of it was deleted. Names have no character that a label would have to escape. */
static bool labels_of(const struct monitoring_sources *sources, struct row_key key, char *out)
{
    const struct view_topic *topic = cluster_view_topic_by_id(sources->view, key.topic);
    const struct view_group *group = cluster_view_group_by_id(sources->view, key.group);
    const struct view_instance *instance = cluster_view_instance(
        sources->view, group != NULL ? group->instance : (struct instance_id){ key.instance });
    const char *name = sources->config->name; /* an operator's, and may have any character */
    char cluster[TEXT_UUID_BYTES];

    if (instance == NULL || (topic == NULL) != (key.topic.value == 0) ||
        (group == NULL) != (key.group.value == 0))
        return false;
    text_hex(sources->self->cluster.bytes, sizeof(sources->self->cluster.bytes), false, cluster);
    return text_format(out, METRICS_FAMILY_LABELS_BYTES_MAX,
        "cluster=\"%s\",node_type=\"broker\",node_id=\"%.*s\",instance_id=\"%s%s%s%s%s\"", cluster,
        (int)u64_min(strcspn(name, "\"\\\n"), NAME_BYTES_MAX), name, instance->name,
        topic == NULL ? "" : "\",topic=\"", topic == NULL ? "" : topic->name,
        group == NULL ? "" : "\",consumer_group=\"", group == NULL ? "" : group->name);
}

bool group_metrics_labels(const struct monitoring_sources *sources, struct instance_id instance,
    struct topic_id topic, struct group_id group, char *out)
{
    return labels_of(sources, (struct row_key){ instance.value, topic, group }, out);
}

static uint64_t figure_of(const struct group_row *row, enum group_figure figure)
{
    const uint64_t figures[] = { [FIGURE_LAG] = group_queue_lag(&row->sum),
        [FIGURE_INFLIGHT] = row->sum.inflight,
        [FIGURE_READY] = row->sum.ready,
        [FIGURE_LAG_MS] = row->sum.lag_ms,
        [FIGURE_READY_MS] = row->sum.ready_ms,
        [FIGURE_LAG_MS_APACHE] = row->sum.lag_ms,
        [FIGURE_READY_MS_APACHE] = row->sum.ready_ms };

    if (figure == FIGURE_UNHANDLED)
        return row->sum.ready;
    return figure < ARRAY_COUNT(figures) ? figures[figure] : row->count;
}

static bool is_shown(const struct group_row *row, enum group_figure figure)
{
    if (figure == FIGURE_CONSUMERS || figure == FIGURE_PRODUCERS)
        return (row->key.group.value == 0) == (figure == FIGURE_PRODUCERS);
    if (figure == FIGURE_UNHANDLED)
        return row->key.topic.value == 0;
    return figure == FIGURE_DEAD ? row->count > 0 || heap_contains(&row->shown)
                                 : heap_contains(&row->shown);
}

/* ---- a scrape: each stage returns true when it is done --------------------------------------- */

/* Takes the row at the scrape's place. NULL: the rows have ended, or the step has. */
static struct group_row *row_next(struct group_metrics *metrics, struct metrics_page *page)
{
    struct group_row *row = metrics->next;

    if (row == NULL || metrics_must_pause(page))
        return NULL;
    metrics->next = (struct group_row *)row->hh.next;
    metrics_spend(page, 1);
    return row;
}

static bool add_shard(struct group_metrics *metrics, struct metrics_page *page, struct shard_id id)
{
    const struct monitoring_sources *sources = metrics->sources;
    struct shard *shard = ownership_serving(sources->ownership, id);
    const struct view_shard *view = cluster_view_shard(sources->view, id);
    bool has_begun = metrics->at.topic != 0;
    uint32_t left = POSITIONS_STEP;

    metrics_spend(page, 1);
    if (shard == NULL) {
        if (view != NULL && !has_begun)
            metrics_spend(page, sleep_gauges_groups(&view->row, cluster_view_time_ms(sources->view),
                                    visit_queue, metrics));
        return true;
    }
    bool is_done = shard_gauges_step(shard, &metrics->at, &left, visit_queue, metrics);
    metrics_spend(page, POSITIONS_STEP - left);
    return is_done;
}

static bool add_shards(struct group_metrics *metrics, struct metrics_page *page)
{
    struct sleep_gauges_shards *shards = &metrics->shards;

    while (shards->next < shards->count) {
        if (metrics_must_pause(page))
            return false;
        if (!add_shard(metrics, page, shards->ids[shards->next]))
            continue;
        shards->next++;
        metrics->at = (struct state_key){ 0 };
    }
    sleep_gauges_list_free(metrics->sources, shards);
    return true;
}

static bool add_clients(struct group_metrics *metrics, struct metrics_page *page)
{
    if (metrics_must_pause(page))
        return false;
    session_each(metrics->sources->sessions, visit_session, metrics);
    metrics_spend(page, session_count(metrics->sources->sessions) / SESSIONS_UNIT);
    return true;
}

/* An instance within its equal share keeps all rows. Of rows with equal lag the earlier one stays,
 * so the choice is the same from scrape to scrape. */
static bool choose_rows(struct group_metrics *metrics, struct metrics_page *page)
{
    uint64_t share =
        GROUP_METRICS_ROWS_MAX / u64_max(cluster_view_instance_count(metrics->sources->view), 1);
    struct group_row *row;

    while ((row = row_next(metrics, page)) != NULL) {
        struct heap_node *least = heap_first(&metrics->shown);
        bool is_full = metrics->shown.count == GROUP_METRICS_ROWS_MAX;

        row->shown.key = u64_min(group_queue_lag(&row->sum), SMALL_BONUS);
        if (sharing_use(&metrics->positions, instance_of(metrics, row->key), 0).own <= share)
            row->shown.key += SMALL_BONUS;
        if (!row->has_position || (is_full && row->shown.key <= least->key))
            continue;
        if (is_full)
            heap_remove(&metrics->shown, least);
        heap_insert(&metrics->shown, &row->shown);
    }
    return metrics->next == NULL;
}

static bool fill_rows(struct group_metrics *metrics, struct metrics_page *page)
{
    uint64_t *stage = metrics_cursor(page);

    if (*stage == STAGE_BEGIN) {
        metrics->is_scraping = true;
        sleep_gauges_list(metrics->sources, &metrics->shards);
        *stage = STAGE_SHARDS;
    }
    if (*stage == STAGE_SHARDS && add_shards(metrics, page))
        *stage = STAGE_CLIENTS;
    if (*stage == STAGE_CLIENTS && add_clients(metrics, page)) {
        metrics->next = metrics->rows;
        *stage = STAGE_CHOICE;
    }
    return *stage == STAGE_CHOICE && choose_rows(metrics, page);
}

static void end_scrape(
    struct group_metrics *metrics, const struct metrics_family *family, struct metrics_page *page)
{
    char labels[METRICS_FAMILY_LABELS_BYTES_MAX];
    struct group_row *row;

    while ((row = row_next(metrics, page)) != NULL)
        row_reset(metrics, row);
    if (metrics->next != NULL)
        return;
    for (; metrics->clients != NULL; metrics_spend(page, 1)) {
        if (metrics_must_pause(page))
            return;
        row_drop(metrics, &metrics->clients, metrics->clients);
    }
    (void)text_format(labels, sizeof(labels), "limit=\"%u\"", GROUP_METRICS_ROWS_MAX);
    metrics_put(page, family, labels,
        u64_max(metrics->positions.total, GROUP_METRICS_ROWS_MAX) - GROUP_METRICS_ROWS_MAX);
    memset(&metrics->positions, 0, sizeof(metrics->positions));
    metrics->is_scraping = false;
}

/* Returns false if the row's instance has its share of the series that were not chosen by lag. */
static bool take_series(struct group_metrics *metrics, const struct group_row *row)
{
    return sharing_take(metrics->sources->view, &metrics->series, instance_of(metrics, row->key),
        GROUP_METRICS_ROWS_MAX);
}

static void collect(const struct metrics_family *family, struct metrics_page *page)
{
    struct group_metrics *metrics = (struct group_metrics *)family->context;
    enum group_figure figure = (enum group_figure)family->index;
    bool is_of_clients = figure == FIGURE_CONSUMERS || figure == FIGURE_PRODUCERS;
    char labels[METRICS_FAMILY_LABELS_BYTES_MAX];
    uint64_t *stage = metrics_cursor(page);
    const struct group_row *row;

    if (*stage != STAGE_SERIES) {
        if (figure == FIGURE_LAG && !fill_rows(metrics, page))
            return;
        *stage = STAGE_SERIES;
        metrics->next = is_of_clients ? metrics->clients : metrics->rows;
        memset(&metrics->series, 0, sizeof(metrics->series));
    }
    if (figure == FIGURE_LEFT_OUT) {
        end_scrape(metrics, family, page);
        return;
    }
    while ((row = row_next(metrics, page)) != NULL) {
        if (is_shown(row, figure) && (heap_contains(&row->shown) || take_series(metrics, row)) &&
            labels_of(metrics->sources, row->key, labels))
            metrics_put(page, family, labels, figure_of(row, figure));
    }
}

/* ---- life ------------------------------------------------------------------------------------ */

struct group_metrics *group_metrics_create(const struct monitoring_sources *sources)
{
    struct group_metrics *metrics =
        (struct group_metrics *)mem_alloc(sources->env->mem, sizeof(*metrics));

    metrics->sources = sources;
    heap_init(&metrics->shown, sources->env->mem);
#define METRIC(type, figure, text, about)                                                          \
    metrics_register_family(sources->env->metrics,                                                 \
        &(struct metrics_family){ text, about, METRIC_##type, collect, metrics, figure });
#include "compute/monitoring/group_metrics.def"
#undef METRIC
    return metrics;
}

void group_metrics_destroy(struct group_metrics *metrics)
{
    while (metrics->shown.count > 0) /* a scrape was cut short */
        heap_remove(&metrics->shown, heap_first(&metrics->shown));
    heap_deinit(&metrics->shown);
    while (metrics->rows != NULL)
        row_drop(metrics, &metrics->rows, metrics->rows);
    while (metrics->clients != NULL)
        row_drop(metrics, &metrics->clients, metrics->clients);
    sleep_gauges_list_free(metrics->sources, &metrics->shards);
    mem_free(metrics->sources->env->mem, metrics);
}
