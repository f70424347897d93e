/* One segment as this node has it. Lengths, all counts of blocks from index 0:
 *   first <= durable <= stored
 *   stored   accepted, its last blocks may still be in the journal's queue
 *   durable  covered by commits that returned OK
 * A damaged segment has corrupt_at < durable: the valid prefix ends there.
 *
 * Where its blocks lie is kept in two parts, so that memory does not grow with the blocks that are
 * kept (ADR 0016):
 *   [first, tail_first)   runs (segment_runs.h): one entry for all blocks in one volume; where each
 *                         of them lies is in that volume's footer. A gap between runs is lost.
 *   [tail_first, stored)  the tail: a small entry for each block that is queued or lies in the
 *                         volume that is written */
#pragma once

#include "base/hash.h"
#include "base/status.h"
#include "net/proto/block.h"
#include "net/proto/storage_rpc.h"
#include "storage/core/segment_runs.h"

#define SEGMENT_OPEN        UINT64_MAX /* sealed_length of an open one */
#define SEGMENT_NOT_CORRUPT UINT64_MAX
#define SEGMENT_BLOCKS_MAX  (1u << 24) /* kept at once; more is no segment of ours */

struct segment_table;

struct segment_key {
    uint64_t shard, epoch, seq;
};

/* The schedule of storage/cold/ for one segment. A new upload resets it. Times are env_now_ms(). */
struct segment_cold_plan {
    uint64_t waiting_ms; /* since when it could have been uploaded; 0: it cannot be */
    uint64_t next_ms;    /* no upload or audit begins before */
    uint64_t tell_ms;    /* no command about it is sent before */
    uint64_t checked_ms; /* when an audit last found no damage */
    uint64_t proof_ms;   /* since when a drop waits for a full read; 0: it does not */
    uint64_t alone_ms;   /* when repair last found no replica that has blocks of it */
    /* This node has verified the tails up to `tail_end`, from `tail_ms` on, in that generation. */
    uint64_t tail_end, tail_ms, tail_generation;
    uint64_t tail_listed_ms; /* when it last found them all in a listing */
    /* These two are cluster times. */
    uint64_t read_ms;      /* when this node last began a full read that found no damage */
    uint64_t requested_ms; /* when an operator last asked for an audit */
    uint8_t peers;         /* enum cold_peers, as of `alone_ms` */
    uint8_t audit;         /* enum cold_depth: the audit that is due */
    uint8_t request; /* how far an audit that an operator has asked for is; see cold_audit.c */
    uint8_t failure_count;
    bool is_busy, is_pressed;
    bool is_suspect; /* The bucket may have been replaced since the last audit began. */
};

/* See storage/segments/segment_store_cold.h. Only `upload` is stored; the rest comes from rows. */
struct segment_cold {
    struct upload upload;
    uint64_t trim; /* the index below which the log is trimmed */
    uint32_t damaged_first, damaged_end, damaged_object;
    uint64_t read_ms;      /* as in the row */
    uint64_t restored_for; /* the detach for which the row has this replica's report */
    bool is_released;
    bool is_forgotten; /* the last row had an older upload */
    bool has_locator;
    bool is_recorded; /* the locator has the current upload, or that entry is queued */
    bool is_renewing;
    struct segment_cold_plan plan;
};

struct segment {
    struct segment_id id;
    uint64_t base;
    uint8_t replica_count;
    struct uuid replicas[REPLICAS_MAX];
    uint64_t first;
    uint32_t first_chain; /* at first - 1; 0: as the rows say */
    uint64_t stored, durable;
    uint64_t corrupt_at;
    uint32_t corrupt_chain;  /* at corrupt_at - 1 */
    uint64_t suspect_length; /* 0: none */
    uint64_t lac;            /* highest seen */
    uint64_t durable_upto;   /* recovery: what this node itself said was durable */
    uint64_t sealed_length;
    uint64_t seal_index;
    uint64_t trim_wanted; /* meta's, before the journal takes it; 0: none */
    enum storage_health health;
    bool is_cut;      /* a tail was cut at a boot since it was opened */
    bool is_recorded; /* its SEGMENT entry is durable, or in the volume's TABLE */
    bool is_seal_recorded;
    bool is_unsure;    /* recovery: a damaged commit may have held more of it */
    bool is_deleted;   /* its TRIM is queued: nobody finds it any more */
    bool is_expected;  /* boot: meta names this node for it, the journal does not know it */
    uint64_t snapshot; /* of metadata: the last one that named it */
    bool has_bad;      /* sealed, and a block of it cannot be given; the others can */
    uint64_t bad_at;   /* with has_bad: one that has a place, and is not what it should be */
    uint8_t repair_vain_count; /* no replica had it, so often in a row */
    uint8_t repair_vain_row;   /* bad blocks that were looked for in vain */
    bool is_replica_away;      /* it was not asked then */
    uint64_t repair_ns;   /* what is missing is looked for from then on; 0: it was not missed yet */
    uint64_t repair_from; /* bad blocks below were looked for in vain, since `repair_ns` */
    uint64_t set_index;   /* of the latest row that named this node for it */
    uint64_t made_for; /* the set index that it was copied here for; 0: its owner wrote it here */
    uint64_t lost_first, lost_end; /* blocks that a person gave up, as that row says */
    uint8_t lost_without;          /* replicas, as bits, that were given up with them */
    struct segment_cold cold;

    /* private */
    uint32_t pending_count; /* items of the journal's queue that name it */
    struct segment_runs runs;
    uint64_t tail_first;
    uint32_t tail_chain;        /* at tail_first - 1 */
    struct volume *tail_volume; /* where the durable ones of the tail lie */
    uint32_t tail_capacity;
    struct volume_row *tail;
    struct segment_key key;
    UT_hash_handle hh;
};

struct segment_place {
    struct volume *volume;
    struct volume_row row;
};

static inline bool segment_is_dropped(const struct segment *segment)
{
    return segment->cold.upload.version != 0 && segment->first >= segment->cold.upload.length;
}

/* Returns the first index that is not trimmed. Unlike `first`, it ignores a drop. */
static inline uint64_t segment_first_needed(const struct segment *segment)
{
    return u64_max(u64_max(segment->cold.upload.first, segment->cold.trim),
        segment_is_dropped(segment) ? 0 : segment->first);
}

/* Returns true if the segment is sealed, and this disk has each of its untrimmed blocks. */
bool segment_has_all(const struct segment *segment);
/* Where a durable block lies. CORRUPT: lost; AGAIN: out->volume's rows have to be loaded. */
MUST_USE enum status segment_find(
    const struct segment *segment, uint64_t index, struct segment_place *out);
/* Chain at `length` - 1; first <= length <= stored. OK, AGAIN: as above; CORRUPT: lost. */
MUST_USE enum status segment_find_chain(
    const struct segment *segment, uint64_t length, uint32_t *chain, struct volume **volume);
/* The same for what is always known: `stored`, the valid length, the tail. */
uint32_t segment_chain(const struct segment *segment, uint64_t length);
/* Bytes of a block of the tail: queued, or in the volume that is written. */
uint32_t segment_tail_bytes(const struct segment *segment, uint64_t index);
/* A further block at `stored`, of which nothing is durable. */
void segment_push(
    struct segment_table *table, struct segment *segment, uint32_t bytes, uint32_t chain);
/* Its place is known: durable, or found by recovery. All of a tail lies in one volume. */
void segment_place(
    struct segment *segment, uint64_t index, struct volume *volume, uint32_t position);
/* The durable part of the tail becomes a run; its volume keeps the rows. */
void segment_fold(struct segment_table *table, struct segment *segment);
/* What was queued will not be written. */
void segment_unqueue(struct segment *segment);
/* Blocks from `length` on are no longer its; `chain` at length - 1. Nothing is queued. */
void segment_cut(struct segment *segment, uint64_t length, uint32_t chain);
/* Blocks up to `length` were here and are lost; it goes on behind them. The tail is folded. */
void segment_skip(struct segment *segment, uint64_t length);
/* Blocks below `first` are let go. At most up to what is durable. */
void segment_trim(struct segment_table *table, struct segment *segment, uint64_t first);
/* The first index below the tail that lies nowhere, or was not found where it should lie;
 * tail_first if there is none. */
uint64_t segment_first_lost(const struct segment *segment, uint64_t from);
/* The first block of a sealed segment from `from` on that is known to be bad or lost;
 * SEGMENT_NOT_CORRUPT if there is none. */
uint64_t segment_first_bad(const struct segment *segment, uint64_t from);
static inline bool segment_is_given_up(const struct segment *segment, uint64_t index)
{
    return index >= segment->lost_first && index < segment->lost_end;
}
/* Returns true if an operator has accepted the loss of all that its damaged upload lacks. */
static inline bool segment_accepts_damage(const struct segment *segment)
{
    return segment->lost_first <= segment->cold.damaged_first &&
           segment->lost_end >= segment->cold.damaged_end;
}
/* The first block of a sealed segment that is known to be bad, or that repair has asked for in
 * vain, and that nobody gave up; SEGMENT_NOT_CORRUPT if there is none. */
uint64_t segment_first_lacked(const struct segment *segment);
/* All up to its seal is durable here, but for what is trimmed or given up. */
bool segment_is_whole(const struct segment *segment);
/* The only replica ends before its seal, and an operator has accepted the loss of all that it
 * lacks. Nothing can be repaired, so the segment needs no more attention. */
bool segment_is_written_off(const struct segment *segment);
/* It goes on at `length`, without the blocks between; those below `first` are trimmed. Nothing is
 * queued. */
void segment_leave_out(
    struct segment_table *table, struct segment *segment, uint64_t first, uint64_t length);
/* The block at `index` could not be validated: the valid prefix ends there. What is behind it stays
 * until the seal says whether it counts. */
void segment_mark_damaged(struct segment *segment, uint64_t index);
/* With nothing queued: where nothing valid is behind it, the damage becomes the segment's end,
 * and the next append goes on there. */
void segment_settle_damage(struct segment *segment);
/* Health is about the tail: a segment that has all up to its seal is clean again. What is sealed is
 * given block by block, whatever is bad before. */
void segment_settle_seal(struct segment *segment);
/* Valid and durable, seal or not. */
uint64_t segment_valid_length(const struct segment *segment);
/* min(valid, SEALED): truncation is logical. */
uint64_t segment_effective_length(const struct segment *segment);
/* Of its durable blocks that are not trimmed, with their headers. Where a trim or a seal falls into
 * the blocks of a full volume, they are taken to be of one size. */
uint64_t segment_local_bytes(const struct segment *segment);
/* The same, but blocks that are only in the bucket count too. */
uint64_t segment_stored_bytes(const struct segment *segment);
void segment_row(const struct segment *segment, struct journal_segment_row *row);
void segment_invariants(const struct segment *segment);
