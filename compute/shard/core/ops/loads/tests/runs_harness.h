/* For tests of summaries: builds them as a shard does, over a log in memory. */
#pragma once

#include "compute/shard/core/ops/loads/core_run.h"
#include "compute/shard/core/admin/core_summary.h"
#include "compute/shard/core/tests/search_harness.h"

/* Gives the work all the blocks that it wants. */
static inline void runs_read(struct harness *harness, struct core_summary *work)
{
    uint64_t position;

    while ((position = core_summary_wanted(work, &harness->core)) != SHARD_NO_POSITION) {
        if (shard_core_block(&harness->core, position) == NULL)
            harness_load(harness, position);
        core_summary_take(work, &harness->core, shard_core_block(&harness->core, position));
    }
}

/* Writes all summaries that are due. */
static inline void runs_summarize(struct harness *harness)
{
    struct core_summary *work;

    harness_flush(harness);
    while ((work = core_summary_create(&harness->core)) != NULL) {
        runs_read(harness, work);
        while (!core_summary_write(work, &harness->core))
            harness_flush(harness);
        harness_flush(harness);
        core_summary_destroy(work);
    }
}

/* A later owner takes over, and has the same state. */
static inline void runs_fail_over(struct harness *harness, const uint32_t *format)
{
    uint64_t epoch = harness->core.owner.epoch;

    harness_flush(harness);
    uint64_t hash = shard_state_hash(&harness->core.state);
    harness_take_over(harness);
    cr_assert_eq(shard_state_hash(&harness->core.state), hash);
    search_own(harness, format, epoch + 1);
}

static inline bool runs_block_has(
    const struct harness *harness, uint64_t position, enum record_type type)
{
    const struct harness_block *block = &harness->blocks[position];
    struct reader in = { bytes_make(block->raw, block->raw_bytes) };
    struct record_frame frame;

    while (record_next(&in, &frame) == STATUS_OK) {
        if (frame.type == type)
            return true;
    }
    return false;
}
