/* What a storage node does, without its network: append, fence, read, seal, trim over the journal.
 * Everything is answered when it is durable.
 *
 *   create -> recover -> what meta knows -> start -> close
 *
 * Recover reads the disk and writes nothing. Start journals what recovery found; from then on the
 * store serves. */
#pragma once

#include "base/fair_share.h"
#include "net/proto/meta_rpc.h"
#include "storage/core/segment_rules.h"
#include "storage/journal/journal_restart.h"
#include "storage/segments/read_span.h"
#include "storage/storage_metrics.h"

struct segment_store_options {
    struct env *env;
    const char *dir; /* of the volumes; made if it is not there */
    struct uuid cluster, node, disk;
    uint64_t incarnation;
    uint64_t volume_bytes;
    uint64_t grown_bytes_max; /* see struct volume_options */
    uint64_t first_volume_bytes;
    uint64_t queue_bytes_limit;
    uint64_t read_bytes_limit;        /* of reads in flight together */
    uint64_t index_bytes_limit;       /* of memory for the places of blocks; 0: none */
    uint32_t files_limit;             /* of open volumes; 0: VOLUME_FILES_MAX */
    uint32_t catalog_span;            /* see journal_catalog.h */
    uint64_t reserve_bytes;           /* of the file system, kept free */
    uint64_t disk_bytes_limit;        /* the file system counts as no larger; 0: none */
    uint64_t space_interval_ms;       /* how often space is looked at; 0: never */
    uint64_t volume_idle_ms;          /* a free volume goes back after it; 0: never */
    void (*on_failed)(void *context); /* the disk */
    void *context;
};

struct segment_store;
typedef void (*segment_store_cb)(struct segment_store *store, enum status status, void *context);

struct segment_store *segment_store_create(const struct segment_store_options *options);
/* Of a segment store that is closed, or that was never recovered. */
void segment_store_destroy(struct segment_store *store);
/* CORRUPT, DENIED, VERSION, IO: `error` says it in a sentence. */
void segment_store_recover(struct segment_store *store, segment_store_cb done, void *context);
void segment_store_start(struct segment_store *store, segment_store_cb done, void *context);
/* Commits what is queued (what cannot be any more ends CANCELLED), closes the files. */
void segment_store_close(struct segment_store *store, segment_store_cb done, void *context);

/* ---- what meta knows: any time after recover ------------------------------------------------- */

/* Meta's epoch is the minimum for the shard's fence (fence holds): at a boot, and as long as
 * segment_store_awaits_meta(). */
void segment_store_raise_epoch(
    struct segment_store *store, struct shard_id shard, uint64_t epoch, struct owner_id owner);
void segment_store_seal(
    struct segment_store *store, struct segment_id id, uint64_t length, uint64_t index);
/* Log positions below it are not needed; volumes that hold nothing else are used again. */
void segment_store_trim(struct segment_store *store, struct shard_id shard, uint64_t position);
/* A tombstone: the segment is deleted. */
void segment_store_delete(struct segment_store *store, struct segment_id id);
/* While the cluster's format is the first, a version may come back that would take a moved block
 * for one that was written again after damage: nothing moves until then. */
void segment_store_move_hold(struct segment_store *store, bool is_held);
/* A snapshot of metadata: what it has, between begin and end. What it does not name any more is
 * deleted at its end. */
void segment_store_names_begin(struct segment_store *store);
void segment_store_names_shard(
    struct segment_store *store, struct shard_id shard, uint64_t epoch, uint32_t next_seq);
/* Notes the instance of a shard that has been named. The second function returns it, or 0. */
void segment_store_names_instance(
    struct segment_store *store, struct shard_id shard, struct instance_id instance);
struct instance_id segment_store_shards_instance(
    const struct segment_store *store, struct shard_id shard);
void segment_store_names_segment(struct segment_store *store, struct segment_id id);
void segment_store_names_end(struct segment_store *store);
/* Shards of deleted instances: one that is gone, the highest id of such a
 * shard, and that all changes of an index were told. Their segments are deleted then, and who
 * writes to them is FENCED. */
void segment_store_shards_remove(struct segment_store *store, struct shard_id id);
void segment_store_shards_deleted_max(struct segment_store *store, uint64_t id);
bool segment_store_shards_is_named(const struct segment_store *store, struct shard_id id);
void segment_store_shards_settle(struct segment_store *store);
bool segment_store_shards_is_deleted(const struct segment_store *store, struct shard_id id);
struct segment_store_expected {
    struct segment_id id;
    uint64_t base;
    uint64_t sealed_length; /* 0: open */
    uint8_t replica_count;
    const struct uuid *replicas;
};
/* A segment that meta gave to this node before this life. If the journal does not know it, a loss
 * that the boot found may have been the whole of it: then "nothing" is no answer. */
void segment_store_unverified_expect(
    struct segment_store *store, const struct segment_store_expected *what);
/* The node cannot prove what it holds (restored disk, failed disk): all it has and all it does not
 * know is LIMBO. Between recover and start. */
void segment_store_set_unverified(struct segment_store *store);
/* As that, when synced commits are known to be gone. An open segment that has no other replica
 * then reports a loss, so that its shard waits for an operator. */
void segment_store_set_truncated(struct segment_store *store);
/* The directory may be an old copy, and the metadata cannot tell. Open segments then count as cut,
 * so that their recovery waits for all replicas. Between recover and start. */
void segment_store_distrust_tails(struct segment_store *store);
/* Meta has named all of them: what is still unknown was never here. */
void segment_store_unverified_settle(struct segment_store *store);
/* It is unverified, and meta has not named them all: who appends or fences has to wait. */
bool segment_store_awaits_meta(const struct segment_store *store);

/* ---- serving --------------------------------------------------------------------------------- */

struct segment_store_append {
    const struct storage_append_part *parts; /* in, borrowed until done() */
    uint32_t part_count;                     /* in, at most STORAGE_PARTS_MAX */
    struct storage_append_result *results;   /* out: part_count of them, the caller's memory */
    bool is_repair;                          /* in: no owner sent it */
    void (*done)(struct segment_store_append *op); /* in: last touch */
    void *context;

    /* private */
    struct segment_store *store;
    struct segment_store_part *items;
    uint32_t pending_count;
    uint64_t start_ns;
    struct env_req req;
};

void segment_store_append(struct segment_store *store, struct segment_store_append *op);

struct segment_store_fence {
    const struct storage_fence_part *parts; /* in, borrowed until done() */
    uint32_t part_count;
    struct storage_fence_result *results; /* out */
    void (*done)(struct segment_store_fence *op);
    void *context;

    /* private */
    struct segment_store *store;
    struct segment_store_part *items;
    uint32_t pending_count;
    struct env_req req;
};

void segment_store_fence(struct segment_store *store, struct segment_store_fence *op);

/* The rows of a volume, brought into memory (volume.h). */
enum segment_store_rows_step {
    SEGMENT_STORE_ROWS_FOOTER,
    SEGMENT_STORE_ROWS_WHOLE, /* the footer is rotten: all of the volume is read */
    SEGMENT_STORE_ROWS_DISK,  /* does it give anything? */
    SEGMENT_STORE_ROWS_AGAIN, /* what it did not give */
};

struct segment_store_rows {
    struct volume *volume;                       /* in */
    void (*done)(struct segment_store_rows *op); /* in: last touch */
    enum status status;                          /* out: OK, IO, OVERLOAD */

    /* private */
    struct segment_store *store;
    enum segment_store_rows_step step;
    uint64_t size_bytes, read_bytes, step_bytes;
    uint64_t silent_bytes; /* since the disk gave something */
    uint8_t *missed;       /* pages of a whole volume that it did not give: a bit for each */
    bool has_missed;
    struct volume *other; /* that is read to see whether it gives anything */
    struct volume_open open;
    uint8_t *buffer;
    struct env_req req;
};

void segment_store_rows_load(struct segment_store *store, struct segment_store_rows *op);

struct segment_store_read {
    struct storage_read_request request; /* in */
    bool is_quiet;                       /* in: a bad block is not marked */
    bool may_share; /* in: its bytes may come from another read, so it does not test the disk */
    void (*done)(struct segment_store_read *op); /* in: last touch */
    void *context;
    enum status status;                /* out: OK, AGAIN, CORRUPT, NOT_FOUND, IO, OVERLOAD */
    struct storage_read_result result; /* out; blocks are valid until done() returns */

    /* private */
    struct segment_store *store;
    struct volume *volume;
    struct instance_id instance;
    uint64_t position, span_bytes, block_bytes;
    uint32_t count;
    bool is_repeated;
    bool is_alone;  /* the bytes of another read were no help */
    bool has_given; /* It has shared the range that it read, and needs no second admission. */
    struct read_span *span; /* that it is reading for others too */
    struct read_span_waiter waiter;
    uint8_t *buffer;
    struct segment_store_rows rows;
    struct volume_open open;
    struct env_req req;
};

void segment_store_read(struct segment_store *store, struct segment_store_read *op);

/* ---- what is missing of sealed segments ------------------------------------------------------ */

struct segment_store_missing {
    struct segment_id id;
    uint64_t index, end;
    uint8_t replica_count;
    struct uuid replicas[REPLICAS_MAX];
    bool is_mend;     /* one block that is not marked as bad, perhaps of an open segment */
    bool is_uploaded; /* this node can read the blocks from the bucket */
    uint8_t given_up; /* those of them, as bits, that nobody waits for */
    bool is_away;     /* in, when it was in vain: one of them could not be asked */
    bool is_hole;     /* in, when it was in vain: one of them may have blocks behind it */
    uint64_t bad_end; /* in, when it was in vain: where the damage in the bucket ends, or 0 */
};

/* A sealed segment that was given to this node: if it never heard of it, all of it is missing. */
void segment_store_repair_expect(
    struct segment_store *store, const struct segment_store_expected *what);
/* What comes after *missing, in the same segment first; all zero: anything. False: nothing, or not
 * yet. */
bool segment_store_repair_next(struct segment_store *store, struct segment_store_missing *missing);
void segment_store_repair_later(
    struct segment_store *store, struct segment_id id, uint64_t wait_ms);
/* No replica gives it. The next bad block's turn comes; when all had theirs, they are asked again
 * after longer and longer waits: each question is a line in their logs. */
void segment_store_repair_in_vain(
    struct segment_store *store, const struct segment_store_missing *missing);

/* Blocks from `index` on, as another replica gave them. */
struct segment_store_repair {
    struct segment_store_missing what; /* in */
    struct bytes blocks;               /* in: borrowed until done(); out: those that it took */
    uint32_t bytes_max;                /* in: it takes no further block then; 0: all */
    void (*done)(struct segment_store_repair *op); /* in: last touch */
    void *context;
    enum status status; /* out: OK, AGAIN (later), CORRUPT (not what is missing), FULL ... */
    uint32_t count;     /* out: of `blocks` */

    /* private */
    struct segment_store *store;
    uint64_t damaged_generation; /* of the volume with the bad block; 0: not known */
    struct storage_append_part part;
    struct storage_append_result result;
    struct segment_store_append append;
    struct journal_item item;
    struct env_req req;
};

void segment_store_repair(struct segment_store *store, struct segment_store_repair *op);

/* ---- a sealed segment's replicas change: segment_store_copy.c ---- */

/* Any version of a segment's row, of any voter, any time after recover. */
void segment_store_copy_row(struct segment_store *store, const struct meta_segment *row);
/* Begins the copies that can begin now. */
void segment_store_copy_begin(struct segment_store *store);
/* A copy that is whole and durable, with the version that it was made for. False: there is none.
 * The same one comes again after `again_ms`, until a later row is there. */
bool segment_store_copy_take_whole(
    struct segment_store *store, uint64_t again_ms, struct segment_id *id, uint64_t *set_index);

/* ---- to look at ------------------------------------------------------------------------------ */

enum segment_store_state {
    SEGMENT_STORE_NEW,
    SEGMENT_STORE_RECOVERED,
    SEGMENT_STORE_SERVING,
    SEGMENT_STORE_CLOSING,
    SEGMENT_STORE_CLOSED
};

/* See segment_store_move.c. */
struct segment_store_move {
    bool is_due, is_waiting, is_held;
    bool is_batch;                 /* the victim is one of a batch */
    uint64_t batch_generation;     /* of the volume that a batch fills */
    uint64_t switched_moved_bytes; /* the statistic, at the last switch */
    bool is_traffic_dense; /* appends alone have filled the last volume, with little padding */
    uint64_t budget_bytes, seen_fresh_bytes, seen_moved_bytes, seen_switched;
    uint64_t still_fresh_bytes; /* the journal's `fresh_bytes` when the node became still */
    uint64_t appended_ns;       /* when the last append came */
    struct gather *gather;      /* owned; NULL: the victim is not being read in one pass */
    uint64_t round;             /* of volumes filled and segments sealed: what was stuck may move */
    uint64_t round_since_ns;    /* another one comes after minutes */
    uint64_t still_since_ns;    /* no volume was filled since then */
    bool is_still;              /* for volume_idle_ms */
    struct volume *victim;      /* pinned; NULL: nothing moves */
    struct segment_id segment;  /* where to go on */
    struct segment_store_read read;
    struct journal_item item;
    uint8_t *blocks; /* of `item` */
    struct env_timer timer;
};

/* The inputs of segment_store_cold_judge(). Times are cluster times. */
struct cold_policy {
    bool trusts_bucket; /* it may hold a segment's only copy */
    bool is_short;      /* of disk space */
    uint64_t time_ms, keep_local_ms;
    uint64_t read_since_ms; /* A full read that began earlier proves nothing. */
};

struct segment_store {
    /* to be read by others */
    struct volumes volumes;
    struct segment_table table;
    struct journal journal;
    struct journal_recover recover;
    struct journal_restart restart;
    struct journal_catalog catalog;
    char error[JOURNAL_ERROR_BYTES];       /* why recover or start failed, for a person */
    bool is_nearly_crowded;                /* it holds nearly as many segments as it may */
    struct storage_metrics stats;          /* its own counters; all: segment_store_metrics() */
    uint64_t cut_at_boot, corrupt_at_boot; /* segments */
    uint32_t format;                       /* in, at any time: the cluster's; 0: not known */
    struct cold_policy cold;               /* in, at any time */

    /* private */
    struct env *env;
    struct segment_store_options options;
    enum segment_store_state state;
    struct journal_tail tail;
    struct journal_item started;
    struct segment_store_move move;
    struct fair_ledger queued, reading; /* bytes by instance, see segment_store_share.c */
    uint32_t reading_count;
    struct read_spans spans;
    bool is_scanning; /* a whole volume, for its rows: one at a time */
    struct env_space space;
    bool is_space_asked;
    bool is_crowded;                    /* no space for a further segment: told once */
    uint64_t snapshot;                  /* of metadata: counts them */
    bool is_naming;                     /* one is being read */
    bool distrusts_tails;               /* of all segments that were opened before this start */
    bool is_settled;                    /* meta has named all that was ever given to this node */
    bool is_unlisted;                   /* the table had no space for all that meta named */
    struct segment_store_shard *shards; /* that meta has */
    struct segment_store_copy *copies;  /* for which meta names this node as incoming */
    bool is_copy_refused;               /* for want of space: told once */
    uint64_t deleted_shard_max;
    bool are_shards_changed;
    struct env_timer space_timer;
    struct env_req req, space_req;
    segment_store_cb done;
    void *context;
};

bool segment_store_is_full(const struct segment_store *store);
bool segment_store_is_nearly_full(const struct segment_store *store);
/* A write takes, or just took, JOURNAL_SLOW_NS. */
bool segment_store_is_slow(const struct segment_store *store);
/* What new blocks may take, in volumes and beside them. UINT64_MAX: not known. */
uint64_t segment_store_space_bytes(const struct segment_store *store);
/* Its journal's last durable commit; 0: none. */
uint64_t segment_store_journal_seq(const struct segment_store *store);
/* What the node knows itself is left zero: counts of requests, limits that are settings. */
void segment_store_metrics(const struct segment_store *store, struct storage_metrics *out);
