/* See ceiling_report.h. */
#include "compute/monitoring/ceiling_report.h"

#include "base/bug.h"
#include "base/metrics.h"
#include "base/text.h"

#define BLOCKED_MS_MIN 5000u /* short blocks of different groups must not add up to a series */

enum ceiling_figure {
#define METRIC(kind, figure, name, help) figure,
#include "compute/monitoring/ceiling_metrics.def"
#undef METRIC
};

static void collect(const struct metrics_family *family, struct metrics_page *page)
{
    const struct ceiling_report *report = (const struct ceiling_report *)family->context;
    char labels[METRICS_FAMILY_LABELS_BYTES_MAX];

    for (unsigned ceiling = CEILING_NONE + 1; ceiling < CEILING_COUNT; ceiling++) {
        (void)text_format(labels, sizeof(labels), "ceiling=\"%s\"", ceiling_words(ceiling)->label);
        metrics_put(page, family, labels, report->ceilings->counts[ceiling]);
    }
}

void ceiling_report_register(struct ceiling_report *report)
{
#define METRIC(type, figure, text, about)                                                          \
    metrics_register_family(report->sources->env->metrics,                                         \
        &(struct metrics_family){ text, about, METRIC_##type, collect, report, figure });
#include "compute/monitoring/ceiling_metrics.def"
#undef METRIC
}

static void put_hit(const struct ceiling_hit *hit, void *context)
{
    struct writer *out = (struct writer *)context;

    if (out->used_bytes < CEILING_HITS_MAX * sizeof(*hit))
        writer_bytes(out, bytes_make(hit, sizeof(*hit)));
}

static void on_request(struct rpc_request *request, void *context)
{
    const struct ceiling_report *report = (const struct ceiling_report *)context;
    struct mem *mem = report->sources->env->mem;
    const size_t size_bytes = CEILING_HITS_MAX * sizeof(struct ceiling_hit);
    struct writer out = writer_make(mem_alloc(mem, size_bytes), size_bytes);

    ceilings_each(report->ceilings, put_hit, &out);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
    mem_free(mem, out.base);
}

void ceiling_report_serve(struct ceiling_report *report, struct rpc_server *server)
{
    rpc_server_handle(
        server, CEILING_REPORT, 1u << TLS_ROLE_OPERATOR | 1u << TLS_ROLE_META, on_request, report);
}

static void on_blocked(const struct blocked_group *blocked, void *context)
{
    static const enum ceiling ceilings[] = { [BLOCKED_HELD] = CEILING_UNACKED,
        [BLOCKED_MEMORY] = CEILING_MEMORY,
        [BLOCKED_FILTER] = CEILING_FILTERS,
        [BLOCKED_RETRIES] = CEILING_RETRIES,
        [BLOCKED_REORDER] = CEILING_REORDER,
        [BLOCKED_CLASSIC] = CEILING_PROTOCOLS };
    const struct ceiling_report *report = (const struct ceiling_report *)context;
    const struct view_group *group =
        cluster_view_group_by_id(report->sources->view, blocked->group);

    if (group != NULL && !group->is_paused && blocked->for_ms >= BLOCKED_MS_MIN &&
        !BUG(report->sources->env, starved_group_unreported))
        ceilings_starve(
            report->ceilings, group->instance, ceilings[blocked->cause], blocked->topic, group->id);
}

static void look_at_shard(struct shard *shard, void *context)
{
    shard_each_blocked(shard, on_blocked, context);
}

void ceiling_report_sweep(struct ceiling_report *report)
{
    ownership_each_serving(report->sources->ownership, look_at_shard, report);
    ceilings_sweep(report->ceilings);
}

static void count_hit(const struct ceiling_hit *hit, void *context)
{
    struct compute_metrics *metrics = (struct compute_metrics *)context;

    metrics->starving_count += hit->group.value != 0;
    metrics->refusing_count += hit->group.value == 0;
}

void ceiling_report_show(const struct ceiling_report *report, struct compute_metrics *metrics)
{
    metrics->starving_count = metrics->refusing_count = 0;
    ceilings_each(report->ceilings, count_hit, metrics);
}

struct marking {
    struct writer *out;
    uint32_t count;
};

static void put_mark(const struct ceiling_hit *hit, void *context)
{
    struct marking *marking = (struct marking *)context;

    ceiling_mark_put(marking->out, marking->count++, hit);
}

void ceiling_report_put(const struct ceiling_report *report, struct writer *out)
{
    ceilings_each(report->ceilings, put_mark, &(struct marking){ out, 0 });
}
