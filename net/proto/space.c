/* See space.h. */
#include "net/proto/space.h"

#include "base/config/config.h"
#include "base/text.h"

/* Rounds up to KiB, or to MiB for a large size, because the sizes are estimates. */
static void format_about(uint64_t size_bytes, char out[CONFIG_NUMBER_BYTES])
{
    bool is_large = size_bytes >= MIB(16);
    uint64_t unit_bytes = is_large ? MIB(1) : KIB(1);
    uint64_t count = size_bytes / unit_bytes + (size_bytes % unit_bytes != 0);

    (void)text_format(
        out, CONFIG_NUMBER_BYTES, "%llu%s", (unsigned long long)count, is_large ? "MiB" : "KiB");
}

void space_purged_text(uint64_t purged_bytes, uint64_t max_storage_bytes, uint64_t retention_ms,
    char out[SPACE_PURGED_TEXT_BYTES])
{
    char purged[CONFIG_NUMBER_BYTES], retention[CONFIG_NUMBER_BYTES];
    char counted[CONFIG_NUMBER_BYTES] = "those above half of the limit";

    if (purged_bytes == 0) {
        (void)text_format(out, SPACE_PURGED_TEXT_BYTES, "none of its bytes are purged");
        return;
    }
    format_about(purged_bytes, purged);
    if (max_storage_bytes != 0 && purged_bytes > max_storage_bytes)
        format_about(purged_bytes - max_storage_bytes, counted);
    else if (max_storage_bytes != 0)
        (void)text_format(counted, sizeof(counted), "none");
    config_format_duration_ms(retention_ms, retention);
    (void)text_format(out, SPACE_PURGED_TEXT_BYTES,
        "about %s are purged or deleted, of which %s count: older messages in the same shards keep "
        "them on disk, at most for the retention of %s",
        purged, counted, retention);
}

void space_report_encode(struct writer *out, const struct space_report *report)
{
    writer_copy(out, report->node.bytes, sizeof(report->node.bytes));
    writer_u64_le(out, report->free_bytes);
    writer_u32_le(out, (uint32_t)report->segments.size_bytes);
    if (report->segments.size_bytes > 0)
        writer_copy(out, report->segments.base, report->segments.size_bytes);
    writer_u64_le(out, report->file_bytes);
}

enum status space_report_decode(struct bytes in, struct space_report *out, uint32_t *segment_count)
{
    struct reader rest = { in };
    struct space_report report = { 0 };
    struct space_segment segment;
    uint32_t size_bytes, count = 0;

    TRY(reader_copy(&rest, report.node.bytes, sizeof(report.node.bytes)));
    TRY(reader_u64_le(&rest, &report.free_bytes));
    TRY(reader_u32_le(&rest, &size_bytes));
    TRY(reader_bytes(&rest, size_bytes, &report.segments));
    if (reader_left(&rest) > 0)
        TRY(reader_u64_le(&rest, &report.file_bytes));
    for (rest.rest = report.segments; reader_left(&rest) > 0; count++) {
        if (count == BILL_TALLIES_MAX || BILL_TAKE(&rest, BILL_SEGMENT, segment) != STATUS_OK)
            return STATUS_INVALID;
    }
    *out = report;
    *segment_count = count;
    return STATUS_OK;
}
