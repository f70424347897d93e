/* See probe.h. */
#include "net/proto/probe.h"

#include "base/text.h"

#include "net/proto/fields.h"

#define TEXT_BYTES_MAX 1024

struct gauge {
    struct bytes name, labels;
    uint64_t value;
};

static const struct fields_entry gauge_fields[] = {
    BLOB_FIELD(gauge, name, TEXT_BYTES_MAX),
    BLOB_FIELD(gauge, labels, TEXT_BYTES_MAX),
    FIXED_FIELD(gauge, value, 8),
};

void probe_gauge_encode(struct writer *out, const char *name, const char *labels, uint64_t value)
{
    const struct gauge gauge = { bytes_from_text(name),
        bytes_from_text(labels == NULL ? "" : labels), value };

    fields_encode(out, FIELDS(gauge_fields), &gauge);
}

enum status probe_decode(struct bytes in, struct probe *out)
{
    struct reader reader = { in };
    struct probe probe;
    struct gauge gauge;

    TRY(reader_u64_le(&reader, &probe.wall_ms));
    probe.gauges = reader.rest;
    while (reader_left(&reader) > 0)
        TRY(fields_decode(&reader, FIELDS(gauge_fields), &gauge));
    *out = probe;
    return STATUS_OK;
}

uint64_t probe_gauge(
    const struct probe *probe, const char *name, const char *labels, uint64_t fallback)
{
    struct reader reader = { probe->gauges };
    struct gauge gauge;

    while (fields_decode(&reader, FIELDS(gauge_fields), &gauge) == STATUS_OK) {
        if (bytes_equal_text(gauge.name, name) && bytes_equal_text(gauge.labels, labels))
            return gauge.value;
    }
    return fallback;
}

void probe_label(struct uuid node, char out[PROBE_LABEL_BYTES])
{
    char id[TEXT_UUID_BYTES];

    text_hex(node.bytes, sizeof(node.bytes), false, id);
    (void)text_format(out, PROBE_LABEL_BYTES, "node=\"%s\"", id);
}

void probe_node_encode(struct writer *out, const char *name, struct uuid node, uint64_t value)
{
    char label[PROBE_LABEL_BYTES];
    const size_t gauge_bytes = 2 * PROBE_LABEL_BYTES;

    probe_label(node, label);
    if (out->used_bytes + gauge_bytes <= PROBE_BYTES_MAX) /* a full answer leaves the rest out */
        probe_gauge_encode(out, name, label, value);
}
