/* One shard inside: shard.c (operations, turns, answers), shard_life.c (from acquire to closed),
 * shard_roll.c (from segment to segment), shard_retention.c (checkpoints and trims).
 *
 *   ACQUIRING -> FENCING -> REPLAYING -> OPENING -> SERVING <-> ROLLING
 *        (meta)   (storage)   (storage)   (meta)        |
 *                                                       v
 *   any of them --deposed, failed--> OVER         SEALING -> RELEASING   (closing with release)
 *
 * FENCING is skipped when no segment is open. RECOVERING is what log_recover decides inside it.
 * REPLAYING goes on from what a standby has read, if there was one (standby.h). */
#pragma once

#include "base/sm.h"
#include "compute/shard/core/ops/core_interest.h"
#include "compute/shard/core/ops/core_consume.h"
#include "compute/shard/log/log_command.h"
#include "compute/shard/log/log_fence.h"
#include "compute/shard/log/log_replay.h"
#include "compute/shard/log/shard_log.h"
#include "compute/shard/shard.h"
#include "compute/shard/shard_cold.h"
#include "compute/shard/shard_expiry.h"
#include "compute/shard/shard_unread.h"
#include "compute/shard/shard_fetch.h"
#include "compute/shard/shard_summary.h"
#include "compute/shard/shard_timer.h"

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

#define RETENTION_PARTS 8u /* of a retention: so often it looks, and so long a segment is open */

#define SHARD_LINGER_MS 50u /* see shard_linger.c */

/* What an operation waits for: see shard.c. */
enum shard_waiter_state {
    WAITER_APPENDED,
    WAITER_FINISHED,
    WAITER_LOADING,
    WAITER_PARKED,
    WAITER_PACED,
    WAITER_NOWHERE,
};

struct shard {
    struct env *env;
    struct shard_options options;
    struct sm sm;
    uint64_t epoch;
    struct shard_core core;
    struct shard_log log;
    struct segment_map segments;
    struct log_command command; /* ACQUIRE, ROLL, RELEASE: one at a time */
    struct log_fence fence;
    struct log_replay replay;

    /* operations */
    struct shard_waiter *waiters[WAITER_PACED]; /* by state, oldest first */
    uint32_t pull_count;                        /* that are parked */
    struct shard_fetch fetch;
    uint32_t load_bytes_max;   /* packed */
    uint64_t load_log_bytes;   /* the log's `payload_bytes` at the last load */
    uint32_t unreadable_count; /* loads in a row that failed */
    struct env_req turn;
    bool is_turning;
    uint32_t hint_rounds; /* the open block is kept open for who was told of it */
    struct env_timer expiry;
    uint64_t expiry_at_ms;
    uint64_t swept_waiting;   /* 1 + log.durable at the last sweep of filters; 0: no block waited */
    struct env_timer rest;    /* of shard_filter.c */
    struct env_timer measure; /* see shard_state_bytes() */
    bool is_lite_due;         /* the sweep goes on when a block is durable */
    uint64_t given_back_end;  /* log position behind the delivery of a receive that was cancelled */
    uint64_t given_back_ns;   /* when it was */

    struct shard_timers timers;
    struct shard_summary summary;
    struct shard_cold cold;
    struct shard_expiry topic_expiry;
    struct shard_unread unread;
    struct shard_load half_load; /* of half messages that are carried forward */

    /* shard_retention.c */
    bool is_retention_on;    /* retention_reader and trim are usable */
    uint64_t checkpoint_end; /* position of END of the newest one written */
    uint64_t checkpoint_begin;
    bool has_checkpoint_end; /* waits to be durable */
    bool wants_checkpoint;   /* retention needs one */
    uint64_t announced_by;   /* position of a block whose header names it */
    uint64_t trim_limit;     /* a later owner starts here or later: a durable block says so */
    uint64_t held;           /* hold_lowest() by records that are durable: no trim passes it */
    uint64_t held_next;      /* the same when the checkpoint that waits is durable */
    uint64_t scanned;        /* nothing is held below it, by a scan's durable records */
    uint64_t full_ns;        /* when storage was last seen to be full */
    uint64_t stuck_position,
        stuck_ns; /* the block that a trim waits for, and since when; 0: none */
    bool is_stuck_told;
    uint64_t meta_trim;     /* what meta was told */
    uint64_t trim_position; /* of the block with the TRIM record */
    bool is_first_looked;   /* retention_reader: at a segment's first block, else its last */
    bool is_retention_due;  /* to be looked at in this turn */
    bool is_crowded;        /* so many segments that it begins none by itself */
    struct log_command trim;
    struct log_reader retention_reader;
    struct env_timer look;

    /* shard_roll.c */
    uint64_t segment_ns;    /* when the open one was opened */
    uint64_t segment_ms;    /* the log's time then */
    uint64_t segment_lives; /* of its replicas then */
    uint64_t asked_lives;   /* of its replicas, when they were last asked how they are */
    uint64_t rolling_ns;    /* when the roll that is under way began */
    bool is_evicted;        /* one of its nodes leaves, and there is a spare */
    bool is_aged;           /* it is time for the next */
    uint64_t tidied_ns;     /* when it was rolled for its nodes' sake last, and how often */
    uint32_t tidied_count;
    uint32_t misplaced;    /* replicas, as bits, that could lie in a further zone */
    uint64_t misplaced_ns; /* since then there are some, without a break; 0: there are none */
    bool is_spreading;     /* for long enough: the next roll leaves them */
    uint64_t spread_ns;    /* when it was rolled for the zones last, and how often */
    uint32_t spread_count;
    struct meta_client_call probe; /* is meta there? before a voluntary roll */
    bool is_probing;
    uint64_t probe_at_ns;     /* not before */
    struct env_timer trouble; /* a replica does not follow */
    bool is_troubled, is_urgent;
    struct uuid next_set[REPLICAS_MAX]; /* of the roll that has begun */
    uint8_t next_count;                 /* 0: meta chooses */
    uint64_t left_ns;                   /* when it rolled away from a replica last; 0: never */
    uint32_t vain_count;                /* rolls in a row that could only give the same set */
    uint32_t refused_count;             /* rolls in a row that meta refused */

    /* shard_linger.c */
    uint64_t awaited_end; /* 1 + the position of the last block that an operation has waited for */
    uint64_t linger_end;  /* 1 + the position of the last block that has lingered */
    uint64_t linger_until_ns;
    struct env_timer linger;

    /* shard_pace.c */
    uint64_t paced_bytes; /* of the loaded blocks that answers hold while they wait */
    bool is_hurried;      /* the open block has more than records of groups that catch up */

    /* shard_sleep.c */
    bool is_used;     /* by a client, since that was looked at */
    uint64_t used_ns; /* 0: never */
    bool is_idle;     /* at the last look */
    bool is_asleep;
    struct bill_buffer gauges; /* the snapshot for its row; empty: it does not fit */
    uint64_t gauges_at;        /* 1 + the log's raw_bytes when that was made; 0: never */

    /* shard_meter.c: raw bytes of deleted topics and groups */
    uint64_t deleted_told_bytes; /* as the shard's row has them */
    uint64_t deleted_seen_bytes; /* in the log, at the last look */
    uint64_t deleted_untold_ns;  /* the two have differed since then; 0: they agree */

    /* life */
    uint64_t started_ns, acquired_ns, fenced_ns, replayed_ns, opened_ns;
    struct meta_segment open_row; /* what ACQUIRE said is open */
    bool has_open_row, has_open_segment;
    uint64_t end;               /* log position where the log ended when it was acquired */
    struct shard_report report; /* why it did not open; state 0: nothing to say */
    bool is_log_on, is_replaying, is_fencing, is_reader_on;
    bool is_closing, is_release, is_abandoned;
    bool is_log_idle;
    uint64_t release_until_ns;
    struct env_timer close_timer;
    void (*closed)(void *context);
    void *closed_context;
};

static inline struct shard_op *shard_op_of(struct shard_waiter *waiter)
{
    return CONTAINER_OF(waiter, struct shard_op, wait);
}

/* Whether it takes messages for a group: a receive, or the pull of a classic consumer. */
static inline bool shard_waiter_is_consumer(struct shard_waiter *waiter)
{
    return waiter->kind == SHARD_OP_RECEIVE ||
           (waiter->kind == SHARD_OP_PULL &&
               shard_pull_has_group((const struct shard_pull *)shard_op_of(waiter)));
}

/* shard.c */
void shard_turn_later(struct shard *shard);
uint64_t shard_time_ms(struct shard *shard);
void shard_look_at_time(struct shard *shard); /* the core knows it afterwards */
void shard_op_wait(struct shard_op *op, enum shard_waiter_state state, enum status status);
struct shard_op *shard_op_leave(struct shard_waiter *waiter); /* wherever it waits */
void shard_op_tell(struct shard_op *op);                      /* the last touch of it */
/* Everything that waits ends: UNCERTAIN where a record was written, NOT_OWNER otherwise. */
void shard_fail_waiting(struct shard *shard);
/* All blocks before `durable` are: who waits for them is answered. */
void shard_on_durable(struct shard_log *log, uint64_t durable, uint64_t raw_bytes);
void shard_op_step(struct shard_op *op); /* the core decides, and it waits for what follows */

/* shard_filter.c */
/* An operation is LOADING with wait.is_resting. */
void shard_filter_rest(struct shard *shard);

/* shard_life.c */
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

/* shard_linger.c */
/* Returns true if the open block should stay open for now. A turn follows when that time ends. */
bool shard_linger(struct shard *shard);

/* shard_loss.c */
/* It ends because nobody can prove that the open segment is whole. */
void shard_loss_fenced(struct shard *shard);
/* ... or because no replica has some of its blocks. */
void shard_loss_replayed(struct shard *shard);
/* While it serves: a block that somebody waits for cannot be read. */
void shard_loss_unreadable(struct shard *shard, uint64_t position, enum status status);
/* It goes on without blocks that were given up. */
void shard_loss_given_up(struct shard *shard);
/* In a turn: reports delayed and half messages that it has ended because their blocks are gone. */
void shard_loss_turn(struct shard *shard);

/* shard_pace.c */
void shard_pace_sent(struct shard *shard, uint32_t message_count);
void shard_pace_appended(struct shard_op *op);         /* it waits for the open block */
bool shard_pace_is_patient(const struct shard *shard); /* that block may wait for a send's */
void shard_pace_closed(struct shard *shard);           /* it has closed */
/* A receive or a pull that is durable. True: it is told later. */
bool shard_pace_holds(struct shard_op *op);
bool shard_pace_is_sending(const struct shard *shard);    /* sends keep coming to its node */
bool shard_pace_has_neighbour(const struct shard *shard); /* those of another instance do */
/* How much the load that begins now may bring, packed. */
uint32_t shard_pace_load_bytes(struct shard *shard);
/* True: no load begins for it now. NULL: for a block that a receive passed over. */
bool shard_pace_defers_load(const struct shard *shard, struct shard_waiter *waiter);
void shard_pace_leave(struct shard_pace *pace, struct shard_waiter *waiter);
/* Those of this shard are told in its next turn. They are durable, so they keep their outcome. */
void shard_pace_release(struct shard *shard);

/* shard_roll.c */
/* There is a new open segment. */
void shard_roll_opened(struct shard *shard);
/* After a turn: is it time to roll? */
void shard_roll_turn(struct shard *shard);
/* Regularly: is the segment old, is a replica's node away? */
void shard_roll_look(struct shard *shard);
/* Seals the open segment behind what is durable. */
void shard_roll_submit(struct shard *shard, bool open_next, log_command_cb done);

/* shard_retention.c */
/* In a turn, before the open block is closed: the next record of a checkpoint, if one is due. */
void shard_checkpoint_write(struct shard *shard);
void shard_checkpoint_on_durable(struct shard *shard);
/* Writes a block that names the newest checkpoint, if no other block does. */
void shard_checkpoint_name(struct shard *shard);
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

/* shard_meter.c */
/* The shard's row has the deleted bytes of its log, or the format has no place for them. */
bool shard_meter_is_told(const struct shard *shard);

/* shard_sleep.c */
/* It is sealed, and about to be released. False: it does not sleep, or was used after all. */
bool shard_sleep_tell(struct shard *shard, struct meta_shard *out);
