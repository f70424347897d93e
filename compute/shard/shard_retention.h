/* Trims, which keep a log short.
 *
 * What is older than the instance's retention goes, by whole segments: a TRIM record says it in the
 * log, a command to meta, and storage nodes hear it from there.
 *
 * A trim never passes the checkpoint that a later owner starts from, which is the one that the
 * log's last durable block names. So either the TRIM record is durable first (its own block names
 * the newest one), or, where no record gets through (a full quorum, a segment that cannot be rolled
 * or opened because there are too many), meta is told first and the trim goes only as far as a
 * durable block has named a checkpoint. The record comes later then, from this owner or the next.
 *
 * Nor does it pass a block whose messages outlive retention: core/retention/hold.h.
 * Within a segment, meta is told a position that spares the carriers of the remaining blocks'
 * dictionary (log/log_dictionary.h). The record has the exact position.
 *
 * A beginning of the log that holds only deleted topics and removed messages goes without waiting
 * for its age (net/proto/space.h).
 *
 * When its last message has gone a shard writes nothing more: what else is in its log stays, as
 * long as it is in few segments and blocks. */
#pragma once

#include "compute/shard/log/log_command.h"
#include "compute/shard/shard_load.h"
#include "net/proto/space.h"

#define RETENTION_PARTS 8u /* of a retention: so often it looks, and so long a segment is open */

/* Zeroed. */
struct shard_retention {
    bool is_due;        /* to be looked at in this turn */
    bool is_crowded;    /* so many segments that it begins none by itself */
    uint64_t meta_trim; /* what meta was told, or would have been but for carriers */
    uint64_t row_trim;  /* what the shard's row has for that */
    uint64_t scanned;   /* nothing is held below it, by a scan's durable records */
    uint64_t stuck_ns;  /* since then a trim has waited for `stuck_position`; 0: it does not */

    /* private */
    bool is_on; /* `trim` is usable */
    uint64_t stuck_position;
    bool is_stuck_told;
    uint64_t full_ns;       /* when storage was last seen to be full */
    uint64_t trim_position; /* of the block with the TRIM record */
    struct log_command trim;
    uint64_t trim_wanted;  /* `meta_trim` when that command is done */
    struct shard_load cut; /* reads the first block that a trim leaves */
    struct shard_load reader;
    bool is_first_looked; /* `reader` is at a segment's first block, else at its last */
    struct env_timer look;
    /* Raw bytes of deleted topics and groups. */
    uint64_t deleted_told_bytes; /* as the shard's row has them */
    uint64_t deleted_seen_bytes; /* in the log, at the last look */
    uint64_t deleted_untold_ns;  /* the two have differed since then; 0: they agree */
};

void shard_retention_on_durable(struct shard *shard);
/* Writes a block that names the newest checkpoint, if no other block does. */
void shard_retention_name_checkpoint(struct shard *shard);
/* From the replay on. */
void shard_retention_start(struct shard *shard);
/* How often it looks. */
uint64_t shard_retention_period_ms(const struct shard *shard);
/* It can write records: what meta was told before is one. */
void shard_retention_serve(struct shard *shard);
/* Has something expired? */
void shard_retention_look(struct shard *shard);
/* In a turn: what is to be told to meta. */
void shard_retention_turn(struct shard *shard);
/* See shard_figures. */
uint64_t shard_retention_held_ms(const struct shard *shard);
/* The number of segments has changed, or whether storage has space. */
void shard_retention_count(struct shard *shard);
/* False: something is still in flight. */
bool shard_retention_stop(struct shard *shard);
/* Nothing that has expired is left to do. *oldest_ms as in meta_shard_sleep, in any case. */
bool shard_retention_is_done(struct shard *shard, uint64_t *oldest_ms);
/* The shard's row has the deleted bytes of its log, or the format has no place for them. */
bool shard_retention_is_told(const struct shard *shard);

/* ---- for the node ---------------------------------------------------------------------------- */

/* Compares the deleted bytes of a serving shard's log with its row. Call it regularly. True: they
 * differ, and the leader has to be told *out. */
bool shard_retention_deleted(
    struct shard *shard, const struct meta_shard *row, struct space_deleted *out);
