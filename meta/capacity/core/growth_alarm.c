/* See growth_alarm.h. */
#include "meta/capacity/core/growth_alarm.h"

#include "base/text.h"

static const char *rank_label(uint32_t rank, char out[PROBE_LABEL_BYTES])
{
    (void)text_format(out, PROBE_LABEL_BYTES, "rank=\"%u\"", rank);
    return out;
}

void growth_alarms_put(const struct growth_alarms *alarms, struct writer *out)
{
    char label[PROBE_LABEL_BYTES];

    for (uint32_t i = 0; i < alarms->count; i++) {
        probe_gauge_encode(out, "growth_hold", rank_label(i, label), alarms->all[i].hold);
        probe_gauge_encode(out, "growth_topic", label, alarms->all[i].topic.value);
        probe_gauge_encode(out, "growth_shard", label, alarms->all[i].shard_number);
    }
}

void growth_alarms_read(const struct probe *probe, struct growth_alarms *out)
{
    char label[PROBE_LABEL_BYTES];

    out->count = 0;
    for (uint32_t i = 0; i < GROWTH_ALARMS_MAX; i++) {
        uint64_t hold = probe_gauge(probe, "growth_hold", rank_label(i, label), GROWTH_HOLD_NONE);

        if (hold != GROWTH_HOLD_NONE && hold <= GROWTH_HOLD_COSTLY)
            out->all[out->count++] =
                (struct growth_alarm){ { probe_gauge(probe, "growth_topic", label, 0) },
                    (enum growth_hold)hold,
                    (uint32_t)probe_gauge(probe, "growth_shard", label, GROWTH_SHARD_UNKNOWN) };
    }
}
