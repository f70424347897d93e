/* The node's metrics. Of an instance's thresholds and traffic the leader alone has series, so that
 * a sum over the voters counts nothing twice. */
#include "base/metrics.h"
#include "base/text.h"
#include "meta/elastic/core/usage.h"
#include "meta/node/metadata_node_private.h"

enum figure {
    THRESHOLD,
    LOSSLESS,
    MAXIMUM,
    SEND_TPS,
    SENT,
    RECEIVED,
    THROTTLED_SENT,
    THROTTLED_RECEIVED,
};

struct collection {
    const struct metrics_family *family;
    struct metrics_page *page;
    const struct usage *usage;
};

static bool instance_visit(void *context, const struct meta_row *row, UNUSED struct bytes encoded)
{
    const struct collection *collection = (const struct collection *)context;
    const struct capacity *capacity = &row->instance.capacity;
    const struct usage_total total = usage_total(collection->usage, row->instance.id);
    const uint64_t figures[] = {
        [THRESHOLD] = capacity->threshold,
        [LOSSLESS] = capacity->lossless,
        [MAXIMUM] = capacity->maximum,
        [SEND_TPS] = capacity_send_tps(capacity),
        [SENT] = total.sent,
        [RECEIVED] = total.received,
        [THROTTLED_SENT] = total.throttled_sent,
        [THROTTLED_RECEIVED] = total.throttled_received,
    };
    char labels[METRICS_FAMILY_LABELS_BYTES_MAX];

    metrics_spend(collection->page, 1); /* for reading the row */
    if (collection->family->kind == METRIC_GAUGE && capacity->threshold == 0)
        return !metrics_must_pause(collection->page);
    (void)text_format(labels, sizeof(labels), "instance_id=\"%.*s\"",
        (int)row->instance.name.size_bytes, (const char *)row->instance.name.base);
    metrics_put(collection->page, collection->family, labels, figures[collection->family->index]);
    return !metrics_must_pause(collection->page);
}

static void collect(const struct metrics_family *family, struct metrics_page *page)
{
    struct metadata_node *node = (struct metadata_node *)family->context;
    struct collection collection = { family, page, NULL };
    uint64_t *next_id = metrics_cursor(page), none = 0;
    bool is_done;

    if (node->sm.now != NODE_SERVING || (collection.usage = scaler_usage(node->scaler)) == NULL)
        return;
    enum status status = store_each(
        node->store, META_TABLE_INSTANCE, next_id, &none, instance_visit, &collection, &is_done);
    (*next_id)++; /* it was the id of the last row that was visited */
    if (status != STATUS_OK)
        LOG_EVENT(node->env, LOG_WARN, "metrics.incomplete", "status=%s", status_name(status));
}

void metadata_node_metrics_register(struct metadata_node *node)
{
    struct metrics *metrics = node->env->metrics;

#include "meta/metrics.def"
#define METRIC(type, figure, text, about)                                                          \
    metrics_register_family(                                                                       \
        metrics, &(struct metrics_family){ text, about, METRIC_##type, collect, node, figure });
#include "meta/instance_metrics.def"
#undef METRIC
    service_mirrors_register_metrics(node);
}
