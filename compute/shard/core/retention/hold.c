/* See hold.h. */
#include "compute/shard/core/retention/hold.h"

#include "compute/shard/core/state/timers/timer_fold.h"
#include "compute/shard/core/transaction/core_transaction.h"

#define ROUND_CARRIED_BYTES MIB(2)
#define ROUND_READ_BYTES    MIB(32)
#define PAUSE_MS            1000u /* for storage nodes to hear of a trim, or to come back */
#define CORRUPT_MS          10000u

uint64_t hold_lowest(const struct shard_state *state)
{
    uint64_t lowest = UINT64_MAX;

    lowest = u64_min(lowest, timer_fold_lowest(state));
    lowest = u64_min(lowest, core_transaction_lowest(state));
    return lowest;
}

uint64_t hold_needed(const struct shard_state *state)
{
    uint64_t lowest = hold_lowest(state);

    for (uint32_t i = 0; i < state->queue_count; i++) {
        const struct queue_index_entry *first = queue_index_first(&state->queues[i]->index);

        if (first != NULL)
            lowest = u64_min(lowest, first->position);
    }
    return lowest;
}

bool hold_ask(struct shard_core *core, uint64_t position)
{
    bool is_held = hold_lowest(&core->state) < position;

    core->carry_below = is_held ? position : 0;
    core->state.timers.look_ms = 0;
    return is_held;
}

static void round_end(struct shard_core *core, uint64_t position, uint64_t pause_ms)
{
    core_timer_let_go(core, position);
    core->scan = (struct hold_scan){ .position = core->scan.position,
        .end = u64_min(position, hold_lowest(&core->state)),
        .written_end = core->next_position + (core->open != NULL),
        .retry_ms = core->cluster_ms + pause_ms };
}

/* Not for long, if time was set back. */
static bool is_paused(const struct shard_core *core)
{
    return core->scan.retry_ms > core->cluster_ms &&
           core->scan.retry_ms - core->cluster_ms <= CORRUPT_MS;
}

enum status hold_scan(struct shard_core *core, struct timer_want *want)
{
    struct hold_scan *scan = &core->scan;
    uint64_t before_bytes = core->state.raw_bytes, load_position;

    if (core->carry_below == 0 || scan->end != 0 || is_paused(core))
        return STATUS_NOT_FOUND;
    uint64_t position = u64_min(core_timer_oldest(core, u64_max(scan->position, core->state.trim)),
        u64_min(core_transaction_lowest(&core->state), core->carry_below));
    bool is_much = scan->carried_bytes >= ROUND_CARRIED_BYTES;
    if (position == core->carry_below || is_much || scan->read_bytes >= ROUND_READ_BYTES) {
        round_end(core, position, is_much && core->is_full ? PAUSE_MS : 0);
        return STATUS_NOT_FOUND;
    }
    struct raw_block *block = shard_core_block(core, position);
    *want = (struct timer_want){ NULL, position, true };
    if (block == NULL && position >= core->state.trim)
        return STATUS_AGAIN;
    if (block != NULL)
        scan->read_bytes += u64_max(raw_block_ref(block)->raw_bytes, SHARD_BLOCK_LOG_BYTES);
    enum status status = core_transaction_carry(core, position + 1, &load_position);
    if (status == STATUS_OK) {
        core_timer_carry_block(core, position);
        scan->position = u64_max(scan->position, position + 1);
    }
    if (block != NULL)
        raw_block_unref(block);
    scan->carried_bytes += core->state.raw_bytes - before_bytes;
    return status == STATUS_OK || status == STATUS_AGAIN ? STATUS_OK : STATUS_NOT_FOUND;
}

void hold_scan_later(struct shard_core *core, const struct timer_want *want, enum status status)
{
    round_end(core, want->position, status == STATUS_CORRUPT ? CORRUPT_MS : PAUSE_MS);
}
