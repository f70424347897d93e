/* Counters are kept where they happen; here they are copied. */
#include "storage/storage_metrics.h"

void storage_metrics_register(struct storage_metrics *metrics, struct metrics *registry)
{
#define METRIC_COUNTER_(field, text, about)                                                        \
    { .name = text, .help = about, .kind = METRIC_COUNTER, .value = &metrics->field },
#define METRIC_GAUGE_(field, text, about)                                                          \
    { .name = text, .help = about, .kind = METRIC_GAUGE, .value = &metrics->field },
#define METRIC_HISTOGRAM_(field, text, about)                                                      \
    { .name = text, .help = about, .kind = METRIC_HISTOGRAM, .histogram = &metrics->field },
#define METRIC(kind, field, text, about) METRIC_##kind##_(field, text, about)
    const struct metric all[] = {
#include "storage/metrics.def"
    };
#undef METRIC
    for (unsigned i = 0; i < ARRAY_COUNT(all); i++)
        metrics_register(registry, &all[i]);
}

void storage_metrics_refresh(struct storage_metrics *metrics, const struct segment_store *store,
    const struct storage_service *service)
{
    struct segment_store_gauges gauges;

    metrics->requests = service->requests;
    metrics->requests_refused = service->refused;
    metrics->segments_limit = SEGMENTS_MAX;
    if (store == NULL)
        return;
    const struct segment_store_stats *stats = segment_store_stats(store);
    const struct journal_stats *journal = segment_store_journal_stats(store);
    segment_store_gauges(store, &gauges);
    metrics->segments_limit = gauges.segments_max;
    metrics->appends = stats->appends;
    metrics->appends_refused = stats->appends_refused;
    metrics->fences = stats->fences;
    metrics->reads = stats->reads;
    metrics->read_bytes = stats->read_bytes;
    metrics->reads_corrupt = stats->reads_corrupt;
    metrics->reads_failed = stats->reads_failed;
    metrics->moved_bytes = stats->moved_bytes;
    metrics->recovered_bytes = stats->recovered_bytes;
    metrics->seals_ignored = stats->seals_ignored;
    metrics->unreadable_pages = stats->unreadable_at_boot;
    metrics->append_ns = stats->append_ns;
    metrics->commits = journal->commits;
    metrics->commit_bytes = journal->commit_bytes;
    metrics->blocks = journal->blocks;
    metrics->block_bytes = journal->block_bytes;
    metrics->volumes_switched = journal->volumes_switched;
    metrics->commit_ns = journal->commit_ns;
    metrics->filled_bytes = gauges.filled_bytes;
    metrics->volumes_recycled = gauges.recycled;
    metrics->volumes_returned = gauges.returned;
    metrics->volumes = gauges.volumes;
    metrics->journal_bytes = gauges.journal_bytes;
    metrics->free_bytes = gauges.free_bytes;
    metrics->queue_bytes = gauges.queue_bytes;
    metrics->segments = gauges.segments;
    metrics->live_blocks = gauges.blocks;
    metrics->index_bytes = gauges.index_bytes;
    metrics->corrupt_segments = gauges.corrupt_segments;
    metrics->disk_failed = segment_store_is_failed(store);
    metrics->disk_full = segment_store_is_full(store);
}
