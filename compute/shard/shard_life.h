/* From acquire to closed. Each step's callback finds the shard, keeps what it learned and begins
 * the next one; a shard that is over or closing begins none.
 *
 *   ACQUIRING -> FENCING -> REPLAYING -> OPENING -> SERVING <-> ROLLING
 *        (meta)   (storage)   (storage)   (meta)        |
 *                                                       v
 *   any of them --deposed, failed--> OVER         SEALING -> RELEASING   (closing with release)
 *
 * FENCING is skipped when no segment is open. RECOVERING is what log_recover decides inside it.
 * REPLAYING goes on from what a standby has read, if there was one (standby.h). */
#pragma once

#include "compute/shard/log/log_command.h"
#include "compute/shard/log/log_fence.h"
#include "compute/shard/log/log_replay.h"
#include "compute/shard/shard.h"

enum shard_state_name {
    SHARD_ACQUIRING,
    SHARD_FENCING,
    SHARD_REPLAYING,
    SHARD_OPENING,
    SHARD_SERVING,
    SHARD_ROLLING,
    SHARD_SEALING,
    SHARD_RELEASING,
    SHARD_OVER,
};

/* Zeroed. */
struct shard_life {
    uint64_t started_ns, acquired_ns, fenced_ns, replayed_ns, opened_ns;
    bool has_open_row; /* the last answer of meta had an open segment */
    struct log_replay replay;

    /* private */
    struct log_fence fence;
    bool has_open_segment;      /* an earlier owner has left one */
    uint64_t end;               /* log position where the log ended when it was acquired */
    struct shard_report report; /* why it did not open; state 0: nothing to say */
    bool is_replaying, is_fencing;
    bool is_release, is_abandoned;
    bool is_log_idle;
    struct env_timer close_timer;
    void (*closed)(void *context);
    void *closed_context;
};

/* What a slow replica may lack: in memory beside the recent blocks, and half as much at most. */
uint64_t shard_life_ring_bytes(const struct shard *shard);
/* Submits it to meta in this owner's name. */
void shard_command(struct shard *shard, struct log_command *op, const struct meta_command *command,
    log_command_cb done);
void shard_life_over(struct shard *shard, enum status reason);
/* Goes on with closing, from a turn; true: the shard is gone. */
bool shard_life_close_step(struct shard *shard);
/* Rows of a ROLL's answer: the segments as meta stored them. */
MUST_USE enum status shard_life_rows(struct shard *shard, const struct meta_answer *answer);
