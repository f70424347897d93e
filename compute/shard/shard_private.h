/* One shard inside: what all of its parts share, and the state of each part. A part's header says
 * what it does, and which of its fields the others may use. shard.c has the functions below. */
#pragma once

#include "base/sm.h"
#include "compute/shard/log/shard_log.h"
#include "compute/shard/shard.h"
#include "compute/shard/shard_checkpoint.h"
#include "compute/shard/shard_cold.h"
#include "compute/shard/shard_expiry.h"
#include "compute/shard/shard_fetch.h"
#include "compute/shard/shard_life.h"
#include "compute/shard/shard_linger.h"
#include "compute/shard/shard_load.h"
#include "compute/shard/shard_op.h"
#include "compute/shard/shard_pace.h"
#include "compute/shard/shard_retention.h"
#include "compute/shard/shard_roll.h"
#include "compute/shard/shard_sleep.h"
#include "compute/shard/shard_summary.h"
#include "compute/shard/shard_timer.h"
#include "compute/shard/shard_unread.h"

struct shard {
    struct env *env;
    struct shard_options options;
    struct sm sm; /* enum shard_state_name */
    bool is_closing;
    uint64_t epoch;
    struct shard_core core;
    struct shard_log log;
    bool is_log_on;
    struct segment_map segments;
    struct meta_segment open_row; /* the segment that meta has called open last */
    struct log_command command;   /* ACQUIRE, ROLL, RELEASE: one at a time */

    /* turns */
    struct env_req turn;
    bool is_turning;
    uint32_t hint_rounds; /* the open block is kept open for who was told of it */
    struct env_timer expiry;
    uint64_t expiry_at_ms;
    struct env_timer measure; /* see shard_state_bytes() */
    uint64_t measure_rested_ms;
    uint64_t swept_waiting; /* 1 + log.durable at the last sweep of filters; 0: no block waited */
    bool is_lite_due;       /* the sweep goes on when a block is durable */

    /* parts */
    struct shard_ops ops;
    struct shard_pacing pacing;
    struct shard_linger linger;
    struct shard_loads loads;
    struct shard_fetch fetch;
    struct shard_timers timers;
    struct shard_summary summary;
    struct shard_checkpoint checkpoint;
    struct shard_retention retention;
    struct shard_expiry topic_expiry;
    struct shard_unread unread;
    struct shard_cold cold;
    struct shard_roll roll;
    struct shard_sleep sleep;
    struct shard_life life;
};

void shard_turn_later(struct shard *shard);
uint64_t shard_time_ms(struct shard *shard);
void shard_look_at_time(struct shard *shard); /* the core knows it afterwards */
/* True: records can be written, and the core knows what time it is. */
bool shard_may_decide(struct shard *shard);
/* The log's callback: all blocks before `durable` are. */
void shard_on_durable(struct shard_log *log, uint64_t durable, uint64_t raw_bytes);
