/* See shard_cold.h. */
#include "compute/shard/shard_cold.h"

#include "compute/shard/core/retention/hold.h"
#include "compute/shard/shard_private.h"

#define WORTH_BLOCKS  16u /* Releasing fewer does not pay for a checkpoint. */
#define NAMING_BLOCKS 2u  /* An idle shard writes these after a checkpoint. */
#define CARRY_PARTS   4u  /* Carried messages are at most this part of what the shard writes. */

void shard_cold_on_row(struct shard *shard, const struct meta_shard *row, bool has_bucket)
{
    struct shard_cold *cold = &shard->cold;

    cold->floor = u64_max(cold->floor, row->cold_floor);
    if (cold->has_bucket == has_bucket && cold->wanted_floor == row->wanted_floor)
        return;
    cold->has_bucket = has_bucket;
    cold->wanted_floor = row->wanted_floor;
    cold->is_due = true;
    if (shard_is_serving(shard))
        shard_turn_later(shard);
}

/* Returns the last segment boundary at or below that position. */
static uint64_t boundary_below(const struct shard *shard, uint64_t position)
{
    const struct log_segment *segment =
        segment_map_find(&shard->segments, u64_min(position, shard->log.segment.base));

    return segment == NULL ? 0 : segment->row.base;
}

static void on_released(struct log_command *op)
{
    struct shard *shard = CONTAINER_OF(op, struct shard, cold.command);

    shard_turn_later(shard);
    if (op->status != STATUS_OK)
        return;
    shard->cold.floor = u64_max(shard->cold.floor, op->command.position);
    shard->cold.is_due = true;
}

/* Rewrites waiting messages at the end of the log, so that their old segments can leave the disks.
 * The rate is limited, because a disk that holds only such messages would ask for it forever. */
static void carry(struct shard *shard, uint64_t lowest)
{
    struct shard_cold *cold = &shard->cold;
    uint64_t raw_bytes = shard->core.state.raw_bytes, sealed_end = shard->log.segment.base;

    if (cold->carry_below != 0 && lowest >= cold->carry_below) {
        cold->next_carry_bytes = cold->carry_bytes + CARRY_PARTS * (raw_bytes - cold->carry_bytes);
        cold->carry_below = 0;
    }
    if (cold->carry_below != 0 || lowest >= sealed_end || raw_bytes < cold->next_carry_bytes ||
        boundary_below(shard, lowest) >= cold->wanted_floor)
        return;
    cold->carry_bytes = raw_bytes;
    cold->carry_below = sealed_end;
    if (shard->core.carry_below == 0)
        shard->retention.stuck_ns = 0; /* Retention is not waiting for this carry. */
    (void)hold_ask(&shard->core, sealed_end);
    shard_turn_later(shard);
}

/* Has a checkpoint written or named, so that the floor can rise from `safe` to `reachable`. */
static void catch_up(struct shard *shard, uint64_t safe, uint64_t reachable)
{
    uint64_t newest = shard->log.checkpoint == 0 ? 0 : shard->log.checkpoint - 1;
    bool has_news = shard->core.next_position > shard->checkpoint.end + NAMING_BLOCKS;
    /* A segment that ends with the newest checkpoint needs another one. Only one such repeat is
     * allowed, because a checkpoint that fills a segment would ask for the next one forever. */
    bool may_write = has_news || shard->checkpoint.begin > shard->cold.repeat_begin_max;

    if (reachable <= safe || shard->checkpoint.is_pending || shard->log.is_full)
        return;
    if (u64_min(newest, shard->checkpoint.held) >= reachable) {
        shard_retention_name_checkpoint(shard);
    } else if (may_write && (reachable - safe >= WORTH_BLOCKS || safe < shard->cold.wanted_floor)) {
        if (!has_news)
            shard->cold.repeat_begin_max = shard->core.next_position + NAMING_BLOCKS;
        shard->checkpoint.is_wanted = true;
        shard_turn_later(shard);
    }
}

void shard_cold_turn(struct shard *shard)
{
    struct shard_cold *cold = &shard->cold;

    cold->is_due = false;
    if (!cold->has_bucket)
        cold->carry_below = 0;
    if (!cold->has_bucket || shard->is_closing)
        return;
    if (cold->wanted_floor > shard->log.segment.base && shard->log.tail.sent_count > 0 &&
        shard->sm.now == SHARD_SERVING)
        shard_roll_soon(shard);
    uint64_t lowest = hold_lowest(&shard->core.state);
    uint64_t held = BUG(shard->env, floor_passes_timers)
                        ? UINT64_MAX
                        : u64_max(shard->checkpoint.held, shard->retention.scanned);
    uint64_t safe = boundary_below(shard, u64_min(shard->checkpoint.trim_limit, held));
    carry(shard, lowest);
    catch_up(shard, safe, boundary_below(shard, lowest));
    if (safe > cold->floor && log_command_is_idle(&cold->command))
        shard_command(shard, &cold->command,
            &(struct meta_command){ .type = META_SHARD_COOL, .position = safe }, on_released);
}

void shard_cold_start(struct shard *shard)
{
    shard->cold.command.env = shard->env;
    shard->cold.command.meta = shard->options.meta;
    log_command_init(&shard->cold.command);
}

bool shard_cold_stop(struct shard *shard)
{
    log_command_cancel(&shard->cold.command);
    return log_command_is_idle(&shard->cold.command);
}
