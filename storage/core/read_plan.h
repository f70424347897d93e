/* Core. Turns pieces of a file into the aligned ranges of one read. A piece that lies shortly after
 * the last range extends it, because a further system call costs more than a small gap. The ranges
 * are read into one buffer, one after the other. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define READ_PLAN_RANGES_MAX 64u
#define READ_PLAN_GAP_BYTES  (32u << 10) /* a larger gap is not read */
#define READ_PLAN_BYTES_MAX  (8u << 20)

struct read_plan_range {
    uint32_t position, size_bytes;
};

/* All zero at first. */
struct read_plan {
    struct read_plan_range ranges[READ_PLAN_RANGES_MAX];
    uint32_t range_count;
    uint32_t size_bytes; /* of all ranges */
};

/* Adds a piece, and returns its place in the buffer in *out_at. Returns false if the plan is full.
 * Precondition: the piece lies in a volume. */
bool read_plan_add(
    struct read_plan *plan, uint32_t position, uint32_t size_bytes, uint32_t *out_at);
