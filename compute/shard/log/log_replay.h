/* Operation: folds the log into a state: the last block's header says where the newest complete
 * checkpoint begins; from there (or from the log's first block) to its end. Two readers take turns,
 * so that a block is on its way while the one before is folded. What was read last goes to the
 * cache.
 *
 * A block that no replica has, and that was given up, is a gap: what it said of deliveries is taken
 * as not said. If a part of the checkpoint may have been in it, the log is folded from its first
 * block on. One that was not given up ends the replay, but not before all like it are found: a
 * person is to see them together. A confirmation (log_sets.h) takes a Raft commit, and thousands
 * of blocks may be missing. All but the first of them therefore share one, at the replay's end.
 *
 * A replay may go on where an earlier one ended, a standby's. That is a short cut and no more: a
 * prefix that is not of this log is dropped, and after any failure the replay begins without it. */
#pragma once

#include "compute/shard/log/log_reader.h"
#include "compute/shard/core/ops/shard_core.h"

#define LOG_REPLAY_LOSSES_MAX 16

/* Log positions [first, end) in one segment, whose blocks no replica has. */
struct log_replay_loss {
    uint64_t first, end;
};

/* How far a core's state and cache have followed the log. */
struct log_prefix {
    uint64_t end;              /* log position behind the last block; 0: there is no prefix */
    struct segment_id segment; /* of that block */
    uint64_t checkpoint;       /* as its header says */
};

struct log_replay {
    struct env *env;                     /* in: borrowed */
    struct storage_link *link;           /* in: borrowed */
    const struct segment_map *segments;  /* in: borrowed */
    struct shard_core *core;             /* in: its state is replaced, its cache filled */
    uint32_t inline_bytes;               /* in */
    uint64_t end;                        /* in: log position behind the last block */
    bool is_prefix;                      /* in: the log may have further blocks behind `end` */
    bool is_quiet;                       /* in: what it cannot read was told before */
    void (*done)(struct log_replay *op); /* in: never inside submit */
    struct log_prefix prefix;            /* in, and out beside OK: what `core` has */
    uint64_t resumed_at;                 /* out: the end of the prefix that was used; 0: none was */
    enum status status;                  /* out: OK, CANCELLED, CORRUPT, VERSION */
    uint64_t checkpoint; /* out: 1 + position where the newest complete one begins; 0: none */
    uint64_t block_count, raw_bytes; /* out */
    uint64_t gap_count;              /* out: blocks that were given up */
    uint32_t loss_count;             /* out, beside CORRUPT: what would have to be given up */
    bool has_more_losses;
    struct log_replay_loss losses[LOG_REPLAY_LOSSES_MAX];

    /* private */
    uint64_t position; /* of the next block to fold */
    uint8_t turn;      /* the reader that has it */
    bool is_looking;   /* for the last block's header */
    uint64_t look;     /* at this position */
    bool is_whole;     /* it began with the log's first block */
    bool is_over, is_cancelled;
    bool has_unconfirmed_loss;
    bool confirms_each_loss; /* Replicas have moved, so a shared confirmation may fail again. */
    uint64_t set_index;      /* of the log's newest replica set, at the first missing block */
    uint64_t ticket;         /* of log_sets_confirm() */
    struct env_timer timer;
    struct log_reader readers[2];
    struct env_req deferred;
};

void log_replay_submit(struct log_replay *op);
/* done still comes. */
void log_replay_cancel(struct log_replay *op);
