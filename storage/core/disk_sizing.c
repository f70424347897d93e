/* See disk_sizing.h. */
#include "storage/core/disk_sizing.h"

#include "storage/core/journal_format.h"

#define GROWTH_VOLUMES  1024u
#define REPAIR_SECONDS  (12u * 3600u)
#define REPAIR_RATE_MIN MIB(64)
#define REPAIR_RATE_MAX MIB(512)
#define SCRUB_RATE_MIN  MIB(8)

uint64_t disk_sizing_volume_bytes(uint64_t usual_bytes, uint32_t volume_count, uint64_t limit_bytes)
{
    uint64_t size_bytes = usual_bytes;

    limit_bytes = u64_min(limit_bytes, JOURNAL_VOLUME_BYTES_MAX);
    for (uint32_t i = volume_count / GROWTH_VOLUMES; i > 0 && 2 * size_bytes <= limit_bytes; i--)
        size_bytes *= 2;
    return size_bytes;
}

uint64_t disk_sizing_repair_rate(uint64_t disk_bytes)
{
    return u64_min(u64_max(disk_bytes / REPAIR_SECONDS, REPAIR_RATE_MIN), REPAIR_RATE_MAX);
}

uint64_t disk_sizing_scrub_rate(uint64_t journal_bytes, uint64_t period_ms, uint64_t repair_rate)
{
    uint64_t needed = period_ms == 0 ? 0 : journal_bytes / u64_max(period_ms / 2000, 1);

    return u64_max(u64_min(needed, repair_rate), SCRUB_RATE_MIN);
}
