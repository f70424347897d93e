/* Core. The values of the settings that are "auto", which follow the disk and its journal. */
#pragma once

#include "base/base.h"

#define DISK_SIZING_VOLUME_BYTES MIB(64)

/* Returns the size of a new volume. Each volume lists all others, so the size doubles for every
 * 1,024 volumes that the journal has, as long as the result is within `limit_bytes`. */
uint64_t disk_sizing_volume_bytes(
    uint64_t usual_bytes, uint32_t volume_count, uint64_t limit_bytes);
/* Returns the bytes per second that fill the disk in half a day, within limits. */
uint64_t disk_sizing_repair_rate(uint64_t disk_bytes);
/* Returns the bytes per second that read the journal in half of the scrub's period. The result
 * rises only as far as `repair_rate`, so that a short period cannot take the whole disk. */
uint64_t disk_sizing_scrub_rate(uint64_t journal_bytes, uint64_t period_ms, uint64_t repair_rate);
