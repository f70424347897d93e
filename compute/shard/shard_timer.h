/* The owner's work for timers (core_timer.h, core_due.h): it loads blocks, makes messages due and
 * carries the others forward, a little in each turn. Also the scan of hold.h. */
#pragma once

#include "compute/shard/shard_load.h"

/* One kind of work. It has a window of bytes that are not durable: clients get the rest. */
struct shard_timer_lane {
    struct shard_load load;
    uint64_t written_bytes;
    uint64_t written_end; /* log position behind them */
    bool is_yielding;     /* it has had its share of the loop, and goes on at the timer */
};

struct shard_timers {
    struct shard_timer_lane fire, carry, scan;
    struct shard_load halves;
    struct env_timer timer;
    uint64_t wake_period; /* of cluster time, in which dormant timers were last looked at */
    uint64_t rested_ms;   /* the lanes that yield go on then, by the local clock */
    uint64_t timer_ms;    /* cluster time that it is set for; 0: it is not */
};

/* In a turn, while the shard serves and knows what time it is. */
void shard_timer_turn(struct shard *shard);
/* The same for the half messages that a trim waits for. */
void shard_timer_carry_halves(struct shard *shard);
/* Cluster time at which the shard needs an owner; UINT64_MAX: never. */
uint64_t shard_timer_next_ms(struct shard *shard);
