/* The inside of a depot, for depot*.c alone. */
#pragma once

#include "storage/depot.h"
#include "storage/journal_room.h"

enum depot_state { DEPOT_NEW, DEPOT_RECOVERED, DEPOT_SERVING, DEPOT_CLOSING, DEPOT_CLOSED };

/* One part of an append or a fence, or a change of the depot's own, in the journal. */
struct depot_part {
    struct journal_item item;
    uint32_t index;  /* of the part */
    uint64_t needed; /* durable length that makes it OK */
    struct depot *depot;
    struct depot_rows rows; /* FENCE: for the chain of an old seal */
};

/* See depot_move.c. */
struct depot_move {
    bool is_busy, is_due, is_waiting, is_held;
    uint64_t budget_bytes, seen_switched;
    uint64_t round;          /* of volumes filled and segments sealed: what was stuck may move */
    uint64_t round_since_ns; /* another one comes after minutes */
    uint64_t still_since_ns; /* no volume was filled since then */
    bool is_still;           /* for volume_idle_ms */
    struct volume *victim;
    struct segment_id segment; /* where to go on */
    struct depot_read read;
    struct journal_item item;
    uint8_t *blocks; /* of `item` */
    struct env_timer timer;
};

struct depot {
    struct env *env;
    struct depot_options options;
    char dir[ENV_PATH_BYTES_MAX];
    enum depot_state state;
    struct volumes volumes;
    struct segment_table table;
    struct journal journal;
    struct journal_recover recover;
    struct journal_tail tail;
    char error[256];
    struct depot_move move;
    uint64_t reading_bytes;
    uint32_t reading_count;
    bool is_scanning;      /* a whole volume, for its rows: one at a time */
    uint32_t change_count; /* own items in the journal */
    struct env_space space;
    bool is_space_asked;
    bool is_crowded; /* no room for a further segment: told once */
    bool is_nearly_crowded;
    uint64_t snapshot;          /* of metadata: counts them */
    bool is_naming;             /* one is being read */
    bool is_settled;            /* meta has named all that was ever given to this node */
    bool is_unlisted;           /* the table had no room for all that meta named */
    struct depot_shard *shards; /* that meta has */
    uint64_t deleted_shard_max;
    bool are_shards_changed;
    struct env_timer space_timer;
    struct env_req req, space_req;
    depot_cb done;
    void *context;
    struct depot_stats stats;
};

/* The same for somebody who comes again: nobody waits for it. */
void depot_rows_want(struct depot *depot, struct volume *volume);
void depot_limits(const struct depot *depot, struct segment_limits *out);
/* For one more that is written to. The last ones are for fences: a new owner has to trim. */
bool depot_has_segment_room(const struct depot *depot);
/* An item of the depot's own: its memory is the depot's. */
struct depot_part *depot_change(
    struct depot *depot, enum journal_item_type type, struct segment *segment);
void depot_mark(struct depot *depot, struct segment *segment);
void depot_shards_add(struct depot *depot, struct shard_id id);
void depot_shards_clear(struct depot *depot);
bool depot_shards_is_deleted(const struct depot *depot, struct shard_id id);
/* Of all segments of the shard. */
void depot_names_trim(struct depot *depot, struct shard_id shard, uint64_t position);
void depot_trim_segment(struct depot *depot, struct segment *segment, uint64_t first);
/* Cheap if nothing is to be done: a volume was written or something was trimmed since. */
void depot_move_begin(struct depot *depot);
void depot_move_on_timer(struct env_timer *timer);
/* From here on it serves: what was found is marked. */
void depot_doubt_begin(struct depot *depot);
