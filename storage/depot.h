/* What a storage node does, without its network: append, fence, read, seal, trim over the journal.
 * Everything is answered when it is durable.
 *
 * Life: create -> recover (reads the disk, writes nothing) -> what meta knows (seals, trims,
 * epochs)
 * -> start (journals what recovery found; from here on it serves) -> close. */
#pragma once

#include "storage/journal.h"
#include "storage/journal_recover.h"
#include "storage/core/segment_rules.h"
#include "storage/volume_file.h"

struct depot_options {
    struct env *env;
    const char *dir; /* of the volumes; made if it is not there */
    struct uuid cluster, node, disk;
    uint64_t incarnation;
    uint64_t volume_bytes;
    uint64_t first_volume_bytes;
    uint64_t queue_bytes_limit;
    uint64_t read_bytes_limit;        /* of reads in flight together */
    uint64_t index_bytes_limit;       /* of memory for the places of blocks; 0: none */
    uint32_t files_limit;             /* of open volumes; 0: VOLUME_FILES_MAX */
    uint64_t reserve_bytes;           /* of the file system, kept free */
    uint64_t space_interval_ms;       /* how often space is looked at; 0: never */
    uint64_t volume_idle_ms;          /* a free volume goes back after it; 0: never */
    void (*on_failed)(void *context); /* the disk */
    void *context;
};

struct depot_stats {
    uint64_t appends, appends_refused, fences, reads, read_bytes, reads_corrupt, reads_failed;
    uint64_t seals_ignored, cut_at_boot, corrupt_at_boot, unreadable_at_boot;
    uint64_t moved_bytes, recovered_bytes; /* written: by repair; for an owner that recovers */
    struct metric_histogram append_ns;
};

struct depot;
typedef void (*depot_cb)(struct depot *depot, enum status status, void *context);

struct depot *depot_create(const struct depot_options *options);
/* Of a depot that is closed, or that was never recovered. */
void depot_destroy(struct depot *depot);
/* CORRUPT, DENIED, VERSION, IO: depot_error() says it in a sentence. */
void depot_recover(struct depot *depot, depot_cb done, void *context);
const char *depot_error(const struct depot *depot);
void depot_start(struct depot *depot, depot_cb done, void *context);
/* It is to be closed when it has started: a start that waits for room ends CANCELLED. */
void depot_stop_waiting(struct depot *depot);
/* Commits what is queued (what cannot be any more ends CANCELLED), closes the files. */
void depot_close(struct depot *depot, depot_cb done, void *context);

/* ---- what meta knows: any time after recover ------------------------------------------------- */

/* The fence of a shard is max(journal, meta's epoch) at a boot, and as long as a
 * doubt is open. */
void depot_floor(struct depot *depot, struct shard_id shard, uint64_t epoch, struct owner_id owner);
void depot_seal(struct depot *depot, struct segment_id id, uint64_t length, uint64_t index);
/* Log positions below it are not needed; volumes that hold nothing else are used again. */
void depot_trim(struct depot *depot, struct shard_id shard, uint64_t position);
/* A tombstone: the segment is deleted (I10). */
void depot_delete(struct depot *depot, struct segment_id id);
/* While the cluster's format is the first, a version may come back that would take a moved block
 * for one that was written again after a doubt: nothing moves until then. */
void depot_move_hold(struct depot *depot, bool is_held);
/* A snapshot of metadata: what it has, between begin and end. What it does not name any more is
 * deleted at its end. */
void depot_names_begin(struct depot *depot);
void depot_names_shard(
    struct depot *depot, struct shard_id shard, uint64_t epoch, uint32_t next_seq);
void depot_names_segment(struct depot *depot, struct segment_id id);
void depot_names_end(struct depot *depot);
/* Shards of deleted instances (depot_shards.c): one that is gone, the highest id of such a shard,
 * and that all changes of an index were told. Their segments are deleted then, and who writes to
 * them is FENCED. */
void depot_shards_remove(struct depot *depot, struct shard_id id);
void depot_shards_deleted_max(struct depot *depot, uint64_t id);
void depot_shards_settle(struct depot *depot);
struct depot_expected {
    struct segment_id id;
    uint64_t base;
    uint64_t sealed_length; /* 0: open */
    uint8_t replica_count;
    const struct uuid *replicas;
};
/* A segment that meta gave to this node before this life. If the journal does not know it, a loss
 * that the boot found may have been the whole of it: then "nothing" is no answer. */
void depot_doubt_expect(struct depot *depot, const struct depot_expected *what);
/* The node cannot prove what it holds (restored disk, failed disk): all it has and all it does not
 * know is LIMBO. Between recover and start. */
void depot_doubt(struct depot *depot);
/* Meta has named all of them: what is still unknown was never here. */
void depot_doubt_settle(struct depot *depot);
/* In doubt, and meta has not: who appends or fences has to wait. */
bool depot_doubt_is_open(const struct depot *depot);

/* ---- serving --------------------------------------------------------------------------------- */

struct depot_append;
typedef void (*depot_append_cb)(struct depot_append *op);

struct depot_append {
    const struct storage_append_part *parts; /* in, borrowed until done() */
    uint32_t part_count;                     /* in, at most STORAGE_PARTS_MAX */
    struct storage_append_result *results;   /* out: part_count of them, the caller's memory */
    bool is_repair;                          /* in: no owner sent it */
    depot_append_cb done;                    /* in: last touch */
    void *context;

    /* private */
    struct depot *depot;
    struct depot_part *items;
    uint32_t pending_count;
    uint64_t start_ns;
    struct env_req req;
};

void depot_append(struct depot *depot, struct depot_append *op);

struct depot_fence;
typedef void (*depot_fence_cb)(struct depot_fence *op);

struct depot_fence {
    const struct storage_fence_part *parts; /* in, borrowed until done() */
    uint32_t part_count;
    struct storage_fence_result *results; /* out */
    depot_fence_cb done;
    void *context;

    /* private */
    struct depot *depot;
    struct depot_part *items;
    uint32_t pending_count;
    struct env_req req;
};

void depot_fence(struct depot *depot, struct depot_fence *op);

/* The rows of a volume, brought into memory (volume_rows.h). */
struct depot_rows;
typedef void (*depot_rows_cb)(struct depot_rows *op);

enum depot_rows_step {
    DEPOT_ROWS_FOOTER,
    DEPOT_ROWS_WHOLE, /* the footer is rotten: all of the volume is read */
    DEPOT_ROWS_DISK,  /* does it give anything? */
    DEPOT_ROWS_AGAIN, /* what it did not give */
};

struct depot_rows {
    struct volume *volume; /* in */
    depot_rows_cb done;    /* in: last touch */
    void *context;
    enum status status; /* out: OK, IO, OVERLOAD */

    /* private */
    struct depot *depot;
    enum depot_rows_step step;
    uint64_t size_bytes, read_bytes, step_bytes;
    uint64_t silent_bytes; /* since the disk gave something */
    uint8_t *missed;       /* pages of a whole volume that it did not give: a bit for each */
    bool has_missed;
    struct volume *other; /* that is read to see whether it gives anything */
    struct volume_open open;
    uint8_t *buffer;
    struct env_req req;
};

void depot_rows_load(struct depot *depot, struct depot_rows *op);

struct depot_read;
typedef void (*depot_read_cb)(struct depot_read *op);

struct depot_read {
    struct storage_read_request request; /* in */
    depot_read_cb done;                  /* in: last touch */
    void *context;
    enum status status;                /* out: OK, AGAIN, CORRUPT, NOT_FOUND, IO, OVERLOAD */
    struct storage_read_result result; /* out; blocks are valid until done() returns */

    /* private */
    struct depot *depot;
    struct segment_id segment;
    struct volume *volume;
    uint64_t position, span_bytes;
    uint32_t count;
    bool is_repeated;
    uint8_t *buffer, *answer;
    struct depot_rows rows;
    struct volume_open open;
    struct env_req req;
};

void depot_read(struct depot *depot, struct depot_read *op);

/* ---- what is missing of sealed segments ------------------------------------------------------ */

struct depot_missing {
    struct segment_id id;
    uint64_t index, end;
    uint8_t replica_count;
    struct uuid replicas[REPLICAS_MAX];
    bool is_away; /* in, when it was in vain: one of them could not be asked */
};

/* A sealed segment that was given to this node: if it never heard of it, all of it is missing. */
void depot_repair_expect(struct depot *depot, const struct depot_expected *what);
/* What comes after *missing, in the same segment first; all zero: anything. False: nothing, or not
 * yet. */
bool depot_repair_next(struct depot *depot, struct depot_missing *missing);
void depot_repair_later(struct depot *depot, struct segment_id id, uint64_t wait_ms);
/* No replica gives it. The next bad block's turn comes; when all had theirs, they are asked again
 * after longer and longer waits: each question is a line in their logs. */
void depot_repair_in_vain(struct depot *depot, const struct depot_missing *missing);

struct depot_repair;
typedef void (*depot_repair_cb)(struct depot_repair *op);

/* Blocks from `index` on, as another replica gave them. */
struct depot_repair {
    struct depot_missing what; /* in */
    struct bytes blocks;       /* in: whole ones, borrowed until done() */
    depot_repair_cb done;      /* in: last touch */
    void *context;
    enum status status; /* out: OK, AGAIN (later), CORRUPT (not what is missing), FULL ... */

    /* private */
    struct depot *depot;
    uint32_t count;
    struct storage_append_part part;
    struct storage_append_result result;
    struct depot_append append;
    struct journal_item item;
    struct env_req req;
};

void depot_repair(struct depot *depot, struct depot_repair *op);

const struct depot_stats *depot_stats(const struct depot *depot);
const struct journal_stats *depot_journal_stats(const struct depot *depot);
bool depot_is_failed(const struct depot *depot);
bool depot_is_full(const struct depot *depot);
/* A write takes, or just took, JOURNAL_SLOW_NS. */
bool depot_is_slow(const struct depot *depot);
/* It holds nearly as many segments as it may. */
bool depot_is_nearly_crowded(const struct depot *depot);
bool depot_is_nearly_full(const struct depot *depot);
/* What new blocks may take, in volumes and beside them. UINT64_MAX: not known. */
uint64_t depot_room_bytes(const struct depot *depot);
struct depot_gauges {
    uint32_t segments_max;
    uint64_t volumes, journal_bytes, queue_bytes, segments, blocks, corrupt_segments, free_bytes;
    uint64_t filled_bytes, recycled, returned, index_bytes;
};
void depot_gauges(const struct depot *depot, struct depot_gauges *out);
/* Simulation compares it with what it knows. */
struct segment_table *depot_table(struct depot *depot);
const struct journal_scan *depot_scan(const struct depot *depot);
/* Its journal's last durable commit; 0: none. */
uint64_t depot_journal_seq(const struct depot *depot);
bool depot_was_torn(const struct depot *depot);
