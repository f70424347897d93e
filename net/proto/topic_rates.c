/* See topic_rates.h. */
#include "net/proto/topic_rates.h"

#include "net/proto/fields.h"

static const struct fields_entry head_fields[] = {
    FIXED_FIELD(topic_rates, node, 16),
    FIXED_FIELD(topic_rates, period_ms, 4),
};

static const struct fields_entry rate_fields[] = {
    FIXED_FIELD(topic_rate, instance, 8),
    FIXED_FIELD(topic_rate, topic, 8),
    FIXED_FIELD(topic_rate, group, 8),
    FIXED_FIELD(topic_rate, kind, 1),
    FIXED_FIELD(topic_rate, units, 4),
    FIXED_FIELD(topic_rate, kibibytes, 4),
};

void topic_rates_begin(struct writer *out, struct uuid node, uint32_t period_ms)
{
    fields_encode(
        out, FIELDS(head_fields), &(struct topic_rates){ .node = node, .period_ms = period_ms });
}

void topic_rates_add(struct writer *out, const struct topic_rate *rate)
{
    fields_encode(out, FIELDS(rate_fields), rate);
}

bool topic_rates_next(struct reader *in, struct topic_rate *out)
{
    return fields_decode(in, FIELDS(rate_fields), out) == STATUS_OK;
}

enum status topic_rates_decode(struct bytes in, struct topic_rates *out)
{
    struct reader reader = { in };
    struct topic_rates report;
    struct topic_rate rate;

    TRY(fields_decode(&reader, FIELDS(head_fields), &report));
    report.rates = reader.rest;
    if (report.period_ms < TOPIC_RATES_PERIOD_MS ||
        reader_left(&reader) > (size_t)TOPIC_RATES_MAX * TOPIC_RATE_BYTES)
        return STATUS_INVALID;
    while (reader_left(&reader) > 0) {
        if (!topic_rates_next(&reader, &rate) || rate.kind > TOPIC_RATE_DELIVERED)
            return STATUS_INVALID;
    }
    *out = report;
    return STATUS_OK;
}
