/* Core. Decides: an event in, records in the open block and an answer out. It is the only author of
 * records; each is folded when it is written, so the state is that of the log's tail, and an answer
 * waits (in shard.c) until the block with its last record is durable. No I/O, no callback, time is
 * given.
 *
 * Blocks: one is open; shard_core_close() ends it; what is full ends by itself. Closed ones wait to
 * be taken by the log. A block's position in the log is known when it opens: positions never
 * change. */
#pragma once

#include "compute/shard/core/operation.h"
#include "compute/shard/core/ops/core_cut.h"
#include "compute/shard/core/raw_block.h"
#include "compute/shard/core/stall.h"
#include "compute/shard/core/state/checkpoint.h"
#include "compute/shard/core/state/timers/timer_merge.h"

#define SHARD_PENDING_BYTES_DEFAULT      (32u << 20)
#define SHARD_CACHE_BYTES_DEFAULT        (32u << 20)
#define SHARD_UNACKED_DEFAULT            20000u
#define SHARD_LITE_TOPICS_DEFAULT        25000u
#define SHARD_LITE_SUBSCRIPTIONS_DEFAULT 100000u
#define SHARD_SEGMENT_BYTES_DEFAULT      (256u << 20)
#define SHARD_TROUBLE_MS_DEFAULT         30000u
#define SHARD_CHECKPOINT_BYTES_DEFAULT   (8u << 20)
#define SHARD_INDEX_ENTRIES_DEFAULT      131072u
#define SHARD_COMPRESS_INLINE_DEFAULT    (16u << 10)
#define SHARD_FIRST_CHECK_MS_DEFAULT     6000u
#define SHARD_CHECK_MS_DEFAULT           30000u
#define SHARD_TRANSACTIONS_DEFAULT       100000u
#define SHARD_CHECK_COUNT_DEFAULT        15u
#define TIMER_NEAR_MS_DEFAULT            4200000u /* a page's hour, and time to walk its chain */
/* Message ids do not compress, and there are as many as messages: a checkpoint that has them comes
 * less often. */
#define SHARD_IDS_CHECKPOINT_SHARE 64u
/* A block is a page of the journal at least, and a next owner reads them all: few messages a second
 * make a short log that takes long. */
#define SHARD_BLOCK_LOG_BYTES  4096u
#define SHARD_SCAN_MAX         2048u      /* messages looked at before the loop gets its turn */
#define SHARD_ANSWER_BYTES_MAX (8u << 20) /* for the lists of an answer's messages */
#define SHARD_YOUNG_MS         3600000u
#define SHARD_UNREADABLE_MS    5000u
#define SHARD_AHEAD_MS         60000u /* more than that is no drift of clocks */
#define SHARD_CANCEL_MS        1000u  /* what nobody waits for is visible again after it */

struct core_client {
    uint64_t id;
    uint64_t seen_ms;
};

struct interest_set {
    struct topic_id topic;
    struct group_id group;
    struct shard_interest *parked; /* oldest first */
    uint32_t parked_count;
};

/* See hold.h. Not of the log. */
struct hold_scan {
    uint64_t position;                  /* chains were looked into below it */
    uint64_t carried_bytes, read_bytes; /* in this round */
    uint64_t end;         /* of the round that is over: nothing is held below it; 0: one goes on */
    uint64_t written_end; /* log position behind the records that say so */
    uint64_t retry_ms;    /* cluster time before which no round begins */
};

/* See core_timer_is_unreadable(). */
struct timer_patience {
    uint64_t position;      /* of the block that failed last */
    uint64_t since_ms;      /* reads have failed since then, although writes worked; 0: none has */
    uint64_t probe_ms;      /* when that was looked at last */
    uint64_t written_bytes; /* state.raw_bytes behind the record that probes writes */
};

enum due_phase { DUE_IDLE, DUE_PREPARING, DUE_FIRING, DUE_SORTING, DUE_ENDING };

/* The burst that is sorted before its time, or was looked at last. */
struct due_burst {
    struct topic_id topic;
    uint64_t first_ms; /* when its first message is due */
    uint64_t end;      /* the blocks from this position on are newer than the preparation */
    uint32_t page;     /* the next spot is in this page or a later one, */
    uint64_t position; /* at this position or behind it */
    bool has_sorted;
};

/* See core_due.h. Not of the log. */
struct shard_due {
    enum due_phase phase;
    struct topic_id topic; /* whose turn it is, as topic_timers() */
    struct timer_merge merge;
    uint64_t written_bytes;  /* in this turn */
    uint64_t at_ms;          /* the turn has no work before then */
    uint64_t again_ms;       /* ENDING: the topic's next turn does not come before then */
    struct timer_key sorted; /* SORTING: of the message that was written last */
    enum due_phase after_sorting;
    struct due_burst burst;
    struct timer_patience fire_patience, walk_patience;
    uint64_t work_count; /* messages that were read or written for timers; it bounds a turn */
};

/* See core_page.h. Not of the log. */
struct page_pass {
    uint32_t share; /* of entries, for each queue; 0: no pass goes on */
    bool is_over;
    struct topic_id topic; /* the next record begins with this queue */
    uint32_t queue;
    uint64_t page_count; /* written, in this pass or the last */
};

/* With the index page in that block, the walk that stopped at `position` may leap. */
struct wanted_page {
    uint64_t position;
    uint64_t page; /* 1 + its position; 0: none */
};

/* How far a pull or a receive has come with filling its batch: load_reads.h. */
struct batch_fill {
    uint32_t load_count;
    uint64_t end; /* 1 + the position of the block that it waited for last */
};

struct shard_core {
    struct mem *mem;
    const char *bug;            /* base/bug.h */
    struct shard_limits limits; /* resolved: no zero */
    struct shard_state state;
    struct raw_cache cache;
    uint64_t now_ms;          /* the log's time: never falls, but by shard_core_set_back() */
    uint64_t ahead_ms;        /* it is so far ahead of cluster time */
    uint64_t clock_ms;        /* cluster time when `ahead_ms` was looked at last; 0: not yet */
    uint64_t cluster_ms;      /* the leader's time now: timers go by it; it may fall a little */
    uint64_t since_ms;        /* the log's time when this owner began to serve */
    const uint64_t *drift_ms; /* borrowed: see shard_options */
    const uint32_t *format;   /* borrowed: see shard_options */
    uint64_t retention_ms;    /* 0: for ever */
    uint64_t kept_ms;         /* the time that retention goes by: shard_core_keep(); 0: now */
    uint64_t kept_at_ns;
    /* The shortest retention of a topic that has messages here and one of its own; 0: none. */
    uint64_t topic_retention_ms;
    uint64_t slept_to_ms; /* it came so far while the shard slept, which is no pause */
    uint64_t carry_below; /* a trim waits for what is held below this position: hold.h */
    uint32_t age_count;   /* records that were written to say it */
    bool is_full;         /* storage has no space: sends are refused */
    bool is_tight;        /* or it had none lately: what is held is carried by `scan` */
    struct hold_scan scan;
    struct shard_due due;
    enum shard_restriction restriction;
    bool is_reserve_used;      /* the instance may store no more dead letters */
    struct sent_ids sent_back; /* see core_sent_back.h */

    struct record_rules rules; /* the instance's; unit_bytes 0: not told */
    uint64_t metered_block;    /* 1 + position of the last one whose METER names them */

    struct raw_block *open;                 /* NULL: none */
    struct raw_block *closed, *closed_last; /* a reference each, by next_closed */
    uint64_t next_position;                 /* of the next block to open */
    uint32_t usual_bytes;                   /* of the larger recent blocks, and a little */
    uint64_t open_bytes_max; /* where the open block ends, if it is above the target */
    uint64_t pending_bytes;  /* raw, not durable yet */
    struct core_cut cut;
    uint32_t lingering_count; /* records of the open block that are the commits or usage of pulls */
    uint64_t firm_end;        /* 1 + the position of the last closed block that has other records */

    struct record_owner owner; /* this one; epoch 0: not told */
    bool is_owner_due;         /* no record has named it yet */

    struct wanted_page wanted_page; /* of the last walk that had one */
    uint64_t page_use_count;        /* index pages that walks have read */
    struct page_pass paging;
    struct checkpoint_writer checkpoint;
    uint8_t *part; /* buffer for parts */
    size_t part_bytes;
    uint64_t checkpoint_begin; /* position of the block in which the one being written begins */

    struct interest_set **interests; /* owned, by (topic, group) */
    uint32_t interest_count, interest_capacity;
    struct shard_interest *firing; /* to be told in this turn */
    uint64_t turn;                 /* of receives that took something */
    bool is_refusing;              /* a receive was refused as OVERLOAD, and it still is */
    bool is_announcing;            /* more deliveries are due than one turn could announce */
    struct sorted_table blocked;   /* core_blocked.c's notes, by group; the items are owned */

    /* What the files of core/classic keep. It is not of the log. */
    struct parked_queue *parked_queues; /* owned: core_park.c's hash table */
    struct pull_work *due_pulls;        /* parked pulls that are to be stepped in this turn */
    struct core_use *uses,
        *uses_by_time;           /* owned: core_use.c's hash table, and the same as a list */
    bool has_classic;            /* there was a use or a retry; until then receives need not look */
    bool is_just_restored;       /* the log has no record from after the restore of its instance */
    uint64_t unmovable_until_ms; /* copies could not be moved: core_retries.c waits */

    /* A block that could not be loaded: passed over, as if it were not there, for a while. */
    uint64_t unreadable_position, unreadable_until_ms;
    enum status unreadable_status;
    struct stall stall;

    /* Clients that gateways said live, by the number that deliveries carry. Not of the log. */
    struct core_client *clients; /* by id */
    uint32_t client_count, client_capacity;
    struct trial_reservation *reservations; /* owned: core_trial.c's list */

    uint64_t message_count, delivery_count, ack_count; /* since it serves */
    uint64_t duplicate_count, dead_count, renew_count;
    uint64_t summary_count, summary_use_count; /* written, and used by searches */
    uint64_t tag_skip_count;                   /* messages that readers passed over by tag lists */
    struct shard_transactions transactions;
    struct shard_state_lost lost_halves;
    struct core_tally *tallies; /* core_tally.c's, by topic */
    uint32_t tally_count;
};

/* The limits with their defaults in place of zeroes. */
struct shard_limits shard_core_limits(const struct shard_limits *limits);
/* The state is empty until replay filled it; `limits` resolved. */
void shard_core_init(struct shard_core *core, struct mem *mem, const struct shard_limits *limits);
void shard_core_deinit(struct shard_core *core);
/* Replay is over: the next block has this position. */
void shard_core_start(struct shard_core *core, uint64_t next_position);
/* Its first record will be an OWNER that says so, and it indexes the log (log_index.h). */
void shard_core_own(struct shard_core *core, uint64_t epoch, const char *name);
/* Ends the open run of blocks with an INDEX, if it is long enough. Only between operations. */
void shard_core_index(struct shard_core *core);
/* Cluster time is `clock_ms`. Where the log is ahead of it, since all clocks were wrong or another
 * owner's was, the log's time does not stand until it is caught up with: nothing would become
 * visible again. It goes on a little slower. */
void shard_core_time(struct shard_core *core, uint64_t clock_ms);
/* The log's time at that cluster time, from now on. */
uint64_t shard_core_time_at(const struct shard_core *core, uint64_t clock_ms);
/* Cluster time was set back: a record says it, and deadlines move with it. False: it was not. */
bool shard_core_set_back(struct shard_core *core);
/* Retention goes by a time that runs at most twice as fast as a monotonic clock (`now_ns`), from
 * that of the log's last record on: all clocks may leap, and a topic must not be empty before
 * somebody sees it. */
void shard_core_keep(struct shard_core *core, uint64_t now_ns);
/* What came before `time_ms` was here for long enough: it goes on from where that has gone. */
void shard_core_skip(struct shard_core *core, uint64_t time_ms);
/* No unexpired message is older than `oldest_ms`, so retention may go on from there. */
void shard_core_skip_gap(struct shard_core *core, uint64_t oldest_ms);
/* An AGE record tells the next owner how far retention has come, where that is much more than the
 * log says; otherwise a quiet shard whose owner changes often would keep its messages for ever.
 * `is_soon`: after some minutes, since this owner may not live for long. */
bool shard_core_age(struct shard_core *core, bool is_soon);
static inline uint64_t shard_core_shortest_retention_ms(const struct shard_core *core)
{
    return core->topic_retention_ms != 0 ? core->topic_retention_ms : core->retention_ms;
}
/* Messages stored before it are not given any more, whether they were trimmed yet or not. */
uint64_t shard_core_expired_ms(const struct shard_core *core);

/* Gives the record its time, appends it and folds it. Returns the position of its block. */
uint64_t shard_core_write(struct shard_core *core, struct record *record);
/* The same for the MESSAGE of a send, which has its time, a size and a sent_ids_key() already. */
void shard_core_write_sent(
    struct shard_core *core, const struct record *record, size_t size_bytes, uint64_t key);
/* The same for the ACK of one delivery. Those of one queue in one millisecond share a record. */
uint64_t shard_core_write_ack(struct shard_core *core, const struct record_receipt *delivery);
/* Writes these accounts, which replace those of the same topics and groups. */
void shard_core_write_accounts(
    struct shard_core *core, const struct account *accounts, uint32_t count);
/* What records may be written. */
static inline uint32_t shard_core_format(const struct shard_core *core)
{
    return core->format == NULL ? FORMAT_FIRST : *core->format;
}
/* Of one group in one queue: with so many it gets no fresh message. See core_gate.h. */
static inline uint32_t shard_core_unacked_max(const struct shard_core *core)
{
    if (core->restriction == SHARD_UNRESTRICTED)
        return core->limits.unacked_max;
    return core->restriction == SHARD_NO_GROWTH
               ? 1
               : (uint32_t)u64_min(core->limits.unacked_max, RECEIVE_MESSAGES_MAX);
}
void shard_core_rules(struct shard_core *core, struct record_rules rules);
/* By what usage is counted now; unit_bytes 0: it is not. */
static inline struct record_rules shard_core_metering(const struct shard_core *core)
{
    return shard_core_format(core) >= BILL_FORMAT ? core->rules : (struct record_rules){ 0 };
}
/* shard_core_barrier() for a pull that hands these out. */
uint64_t shard_core_pulled(struct shard_core *core, struct record_units units);
/* The next records, of at most `size_bytes` together, are in one block if one may be so large. */
void shard_core_batch(struct shard_core *core, uint64_t size_bytes);
/* Position of the block that has the record written last. */
uint64_t shard_core_position(const struct shard_core *core);
/* More than what waits for durability allows: OVERLOAD. Small records have a reserve. */
bool shard_core_is_overloaded(const struct shard_core *core, uint64_t more_bytes, bool is_send);
/* A record that says nothing: when it is durable, this owner still was one after it. Its block's
 * position. */
uint64_t shard_core_barrier(struct shard_core *core);

/* Ends the open block, if it has a record. */
void shard_core_close(struct shard_core *core);
/* The oldest closed block, the caller's reference; NULL: none. */
struct raw_block *shard_core_take(struct shard_core *core);
/* A block by position, open, closed or cached; NULL: it has to be loaded. */
struct raw_block *shard_core_block(struct shard_core *core, uint64_t position);
/* Notes that the block at `position` cannot be loaded. Step the operations that wait for it. */
void shard_core_mark_unreadable(struct shard_core *core, uint64_t position, enum status status);
/* Why a block that is not in memory should not be loaded now: a load of it just failed, or this
 * step skips its segment (stall.h). AGAIN: it should. */
MUST_USE enum status shard_core_unreadable(const struct shard_core *core, uint64_t position);

/* Enough log since the newest complete checkpoint, whoever wrote it: a multiple of its size. */
bool shard_core_wants_checkpoint(const struct shard_core *core);
/* Writes the next record of a checkpoint: BEGIN, a part, or END (true). */
bool shard_core_checkpoint_step(struct shard_core *core);
/* Metadata has it no longer. Nothing where nothing is known of it. */
void shard_core_forget(struct shard_core *core, struct topic_id topic, struct group_id group);
/* A TRIM record: blocks below `position` are gone. core_loss_trim() also counts the losses. */
void shard_core_trim(struct shard_core *core, uint64_t position);
