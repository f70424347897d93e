/* Core. The values of the settings that are "auto", which depend on the size of the disk. */
#pragma once

#include <stdint.h>

/* Each volume lists all others, so a large disk needs fewer and larger ones. A restart holds a
 * whole volume in memory, so volumes do not grow beyond `memory_bytes`. */
uint64_t disk_sizing_volume_bytes(uint64_t disk_bytes, uint64_t memory_bytes);
/* Returns the bytes per second that fill the disk in half a day, within limits. */
uint64_t disk_sizing_repair_rate(uint64_t disk_bytes);
/* Returns the bytes per second that read the journal in half of the scrub's period. The result
 * rises only as far as `repair_rate`, so that a short period cannot take the whole disk. */
uint64_t disk_sizing_scrub_rate(uint64_t journal_bytes, uint64_t period_ms, uint64_t repair_rate);
