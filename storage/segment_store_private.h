/* The inside of a segment store, for segment store*.c alone. */
#pragma once

#include "storage/segment_store.h"
#include "storage/journal_space.h"

enum segment_store_state {
    SEGMENT_STORE_NEW,
    SEGMENT_STORE_RECOVERED,
    SEGMENT_STORE_SERVING,
    SEGMENT_STORE_CLOSING,
    SEGMENT_STORE_CLOSED
};

/* One part of an append or a fence, or a change of the segment store's own, in the journal. */
struct segment_store_part {
    struct journal_item item;
    uint32_t index;  /* of the part */
    uint64_t needed; /* durable length that makes it OK */
    struct segment_store *store;
    struct segment_store_rows rows; /* FENCE: for the chain of an old seal */
};

/* See segment_store_move.c. */
struct segment_store_move {
    bool is_busy, is_due, is_waiting, is_held;
    uint64_t budget_bytes, seen_switched;
    uint64_t round;          /* of volumes filled and segments sealed: what was stuck may move */
    uint64_t round_since_ns; /* another one comes after minutes */
    uint64_t still_since_ns; /* no volume was filled since then */
    bool is_still;           /* for volume_idle_ms */
    struct volume *victim;
    struct segment_id segment; /* where to go on */
    struct segment_store_read read;
    struct journal_item item;
    uint8_t *blocks; /* of `item` */
    struct env_timer timer;
};

struct segment_store {
    struct env *env;
    struct segment_store_options options;
    char dir[ENV_PATH_BYTES_MAX];
    enum segment_store_state state;
    struct volumes volumes;
    struct segment_table table;
    struct journal journal;
    struct journal_recover recover;
    struct journal_tail tail;
    char error[256];
    struct segment_store_move move;
    uint64_t reading_bytes;
    uint32_t reading_count;
    bool is_scanning;      /* a whole volume, for its rows: one at a time */
    uint32_t change_count; /* own items in the journal */
    struct env_space space;
    bool is_space_asked;
    bool is_crowded; /* no space for a further segment: told once */
    bool is_nearly_crowded;
    uint64_t snapshot;                  /* of metadata: counts them */
    bool is_naming;                     /* one is being read */
    bool is_settled;                    /* meta has named all that was ever given to this node */
    bool is_unlisted;                   /* the table had no space for all that meta named */
    struct segment_store_shard *shards; /* that meta has */
    uint64_t deleted_shard_max;
    bool are_shards_changed;
    struct env_timer space_timer;
    struct env_req req, space_req;
    segment_store_cb done;
    void *context;
    struct segment_store_stats stats;
};

/* The same for somebody who comes again: nobody waits for it. */
void segment_store_rows_want(struct segment_store *store, struct volume *volume);
void segment_store_limits(const struct segment_store *store, struct segment_limits *out);
/* For one more that is written to. The last ones are for fences: a new owner has to trim. */
bool segment_store_has_segment_space(const struct segment_store *store);
/* An item of the segment store's own: its memory is the segment store's. */
struct segment_store_part *segment_store_change(
    struct segment_store *store, enum journal_item_type type, struct segment *segment);
void segment_store_mark(struct segment_store *store, struct segment *segment);
void segment_store_shards_add(struct segment_store *store, struct shard_id id);
void segment_store_shards_clear(struct segment_store *store);
bool segment_store_shards_is_deleted(const struct segment_store *store, struct shard_id id);
/* Of all segments of the shard. */
void segment_store_names_trim(
    struct segment_store *store, struct shard_id shard, uint64_t position);
void segment_store_trim_segment(
    struct segment_store *store, struct segment *segment, uint64_t first);
/* Cheap if nothing is to be done: a volume was written or something was trimmed since. */
void segment_store_move_begin(struct segment_store *store);
void segment_store_move_on_timer(struct env_timer *timer);
/* From here on it serves: what was found is marked. */
void segment_store_unverified_begin(struct segment_store *store);
