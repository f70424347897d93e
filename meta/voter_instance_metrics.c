/* Thresholds and traffic of each instance as metrics. The leader alone has series, so that a sum
 * over the voters counts nothing twice. */
#include "base/metrics_family.h"
#include "base/text.h"
#include "meta/elastic/core/usage.h"
#include "meta/voter_private.h"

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

static bool instance_visit(void *context, const struct meta_row *row, struct bytes encoded)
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

    (void)encoded;
    if (collection->family->kind == METRIC_GAUGE && capacity->threshold == 0)
        return true;
    (void)text_format(labels, sizeof(labels), "instance_id=\"%.*s\"",
        (int)row->instance.name.size_bytes, (const char *)row->instance.name.base);
    metrics_put(collection->page, collection->family, labels, figures[collection->family->index]);
    return true;
}

static void collect(const struct metrics_family *family, struct metrics_page *page)
{
    struct voter *voter = (struct voter *)family->context;
    struct collection collection = { family, page, NULL };
    uint64_t a = 0, b = 0;
    bool is_done;

    if (voter->sm.now != VOTER_SERVING || (collection.usage = scaler_usage(voter->scaler)) == NULL)
        return;
    enum status status = store_each(
        voter->store, META_TABLE_INSTANCE, &a, &b, instance_visit, &collection, &is_done);
    if (status != STATUS_OK)
        LOG_EVENT(voter->env, LOG_WARN, "metrics.incomplete", "status=%s", status_name(status));
}

void voter_instance_metrics(struct voter *voter)
{
#define METRIC(type, figure, text, about)                                                          \
    metrics_register_family(voter->env->metrics,                                                   \
        &(struct metrics_family){ text, about, METRIC_##type, collect, voter, figure });
#include "meta/voter_instance_metrics.def"
#undef METRIC
}
