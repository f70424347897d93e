/* Core. The state of one step of a search, which the files core_search*.c share. */
#pragma once

#include "compute/shard/core/admin/core_search_back.h"
#include "compute/shard/core/state/runs/summary.h"

#define SEARCH_STEP_ANSWER_BYTES (512u << 10) /* no further hit above it */
#define SEARCH_RECORD_BYTES_LIKE 64u /* so many bytes beside a body cost as much as a record */

/* The summary that the step is passing through. */
struct search_chain {
    uint64_t position;   /* of its block; 0: none */
    bool is_readable;    /* if not, the other fields mean nothing */
    uint32_t term_index; /* `may_have` is complete for the terms before it */
    bool may_have[SUMMARY_RUNS_MAX];
    struct summary summary;
};

struct search {
    struct shard_core *core; /* borrowed */
    struct ask_work *work;   /* borrowed */
    bool is_begun;
    bool is_surveying;
    struct search_place surveyed; /* the queue where the survey goes on */
    uint64_t time_floor;          /* by time: all blocks before it are too old */
    bool is_past_begin;           /* by time: no index page moves it any more */
    struct search_query query;
    struct search_cursor cursor;
    struct search_effort effort;
    uint32_t terms[SEARCH_PLACES_MAX];
    uint32_t term_count;
    uint32_t hit_count, load_count;
    uint64_t raw_bytes;
    uint64_t counted_block; /* 1 + the position of the last block in `raw_bytes` */
    uint64_t turn_records;
    uint64_t reach_ms; /* backward or by time: the store time of the last message that was read */

    uint64_t lost_block; /* 1 + the position of the last block of which every copy is bad */
    struct search_chain chain;

    /* Of a backward search. */
    struct core_search_back back;
    uint32_t miss_count;   /* blocks in a row without a message of the topic */
    uint32_t pause_count;  /* so many of them are read before the next leap */
    uint64_t streak_count; /* blocks that were read since the last long leap */
    uint64_t behind_count; /* the next load begins so many blocks early */
};

static inline uint64_t search_floor(const struct search *search)
{
    return u64_max(search->query.floor, search->core->state.trim);
}

static inline uint64_t search_log_end(const struct shard_core *core)
{
    return core->next_position + (core->open != NULL ? 1 : 0);
}

static inline bool search_is_page_full(const struct search *search)
{
    return search->hit_count >= search->query.hit_max ||
           search->work->answer.used_bytes >= SEARCH_STEP_ANSWER_BYTES;
}

static inline bool search_is_forward_by_time(const struct search *search)
{
    return search->query.by == SEARCH_BY_TIME && !search->query.is_backward;
}

/* core_search_hit.c */
bool core_search_matches(const struct search *search, const struct record *record);
/* Returns true if a timer or a half message has not become due, been recalled or been decided. */
bool core_search_is_waiting(const struct shard_state *state, const struct record *record);
/* Adds the record of `hit` to the answer; a long body is cut. */
MUST_USE enum status core_search_hit_add(
    struct search *search, struct search_hit hit, const struct record *record);
/* Notes that the log is this owner's from here on. */
void core_search_owner_change(struct search *search, const struct record_owner *owner);

/* core_search_scan.c */
/* Gets a block of a run. Returns OK and NULL if every copy of the block is bad. */
MUST_USE enum status core_search_block(
    struct search *search, uint64_t position, const struct raw_block **out);
/* Gets a block that the search can do without. Returns OK and NULL if it cannot be read now. */
MUST_USE enum status core_search_hint_block(
    struct search *search, uint64_t position, const struct raw_block **out);
/* Returns the bytes of a record that are read one by one: keys and properties, or its entries. */
size_t core_search_cost_bytes(const struct record_frame *frame, const struct record *record);
/* Reads on in the first block of the cursor's run. */
MUST_USE enum status core_search_scan_step(struct search *search);

/* core_search_time.c */
/* Looks at one queue of the shard, before the first block is read. */
void core_search_time_survey(struct search *search, const struct shard_queue *queue);
void core_search_time_begin(struct search *search);
/* Moves the cursor to the first block that may have the next message of a queue. */
void core_search_time_leap(struct search *search);
void core_search_time_pass(struct search *search, const struct record_message *message);

/* core_search_newest.c */
/* Reads on in the last block of the cursor's run, or leaps back. */
MUST_USE enum status core_search_newest_step(struct search *search);
/* Takes out of the run what is trimmed, too old, or not before the query's bound. */
void core_search_newest_settle(struct search *search);

/* core_search_chain.c */
/* Sets the cursor to the open run. */
void core_search_chain_begin(struct search *search);
/* Moves the cursor to an older run. Precondition: the cursor's run is done, and is not the last. */
MUST_USE enum status core_search_chain_step(struct search *search);
/* Returns the highest known store time of the runs that are left, or 0. */
uint64_t core_search_chain_left_ms(const struct search *search);

/* core_search_standing.c */
void core_search_standings_write(struct search *search);
