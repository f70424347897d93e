/* See shortage.h. */
#include "meta/capacity/core/shortage.h"

#include "base/text.h"

static const char *rank_label(uint32_t rank, char out[PROBE_LABEL_BYTES])
{
    (void)text_format(out, PROBE_LABEL_BYTES, "rank=\"%u\"", rank);
    return out;
}

void shortage_put_all(const struct shortages *shortages, struct writer *out)
{
    char label[PROBE_LABEL_BYTES];

    for (uint32_t i = 0; i < shortages->count; i++) {
        const struct shortage *shortage = &shortages->all[i];

        probe_gauge_encode(out, "shortage_cause", rank_label(i, label), shortage->cause);
        probe_gauge_encode(out, "shortage_instance", label, shortage->instance.value);
        probe_gauge_encode(out, "shortage_resource", label, shortage->resource);
        probe_gauge_encode(out, "shortage_needed", label, shortage->needed_count);
        probe_gauge_encode(out, "shortage_serving", label, shortage->serving_count);
        probe_gauge_encode(out, "shortage_busiest", label, shortage->busiest.value);
    }
}

static uint32_t read_count(const struct probe *probe, const char *name, const char *label)
{
    return (uint32_t)u64_min(probe_gauge(probe, name, label, 0), INT32_MAX);
}

void shortage_read_all(const struct probe *probe, struct shortages *out)
{
    char label[PROBE_LABEL_BYTES];

    out->count = out->missing_count = 0;
    for (uint32_t i = 0; i < SHORTAGES_MAX; i++) {
        uint32_t cause = read_count(probe, "shortage_cause", rank_label(i, label));

        if (cause == SHORTAGE_NONE || cause > SHORTAGE_NOT_STARTED)
            continue;
        out->all[out->count++] =
            (struct shortage){ .instance = { probe_gauge(probe, "shortage_instance", label, 0) },
                .cause = (enum shortage_cause)cause,
                .resource = (enum pool_resource)read_count(probe, "shortage_resource", label),
                .needed_count = read_count(probe, "shortage_needed", label),
                .serving_count = read_count(probe, "shortage_serving", label),
                .busiest = { probe_gauge(probe, "shortage_busiest", label, 0) } };
    }
}
