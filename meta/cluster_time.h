/* Cluster time, as the leader keeps it. It runs with our monotonic clock and follows the
 * median of the nodes' clocks by a thousandth of what passes: an invisible time does not end early
 * because clocks were set. A median further away than CLUSTER_TIME_STEP_MS is not followed: either
 * the clocks are wrong or cluster time is, and a person has to say which. */
#pragma once

#include "meta/lease.h"
#include "meta/state/store/store.h"

#define CLUSTER_TIME_STEP_MS 60000
#define CLUSTER_TIME_SHARE   1000 /* of the time that passes, one part is for following */

struct cluster_time {
    bool is_known;     /* else it may be as late as the last stamp is old */
    bool has_clocks;   /* enough of them are there now; else `apart_ms` is what they said last */
    bool is_apart;     /* the clocks: a step waits for a person */
    int64_t apart_ms;  /* the clocks' median less cluster time */
    int64_t base_ms;   /* cluster time less our monotonic clock */
    uint64_t since_ms; /* our monotonic clock when it followed last */
};

/* A new leader knows the last command's stamp. */
void cluster_time_begin(struct cluster_time *time, uint64_t now_ms, uint64_t stamp_ms);
/* What it is, from now on: nodes told it that heard it from the leader before, nobody lived through
 * the time since the last stamp, or a person said so. */
void cluster_time_set(struct cluster_time *time, uint64_t now_ms, int64_t base_ms);
/* `clock_base_ms`: the clocks' median less our monotonic clock. */
void cluster_time_follow(struct cluster_time *time, uint64_t now_ms, int64_t clock_base_ms);
/* Too few clocks are there to follow. What passes then is not saved up. */
void cluster_time_miss(struct cluster_time *time, uint64_t now_ms);
uint64_t cluster_time_ms(const struct cluster_time *time, uint64_t now_ms);

/* The clock of a metadata node: the rules above, fed with what the nodes tell in their renewals. */
struct cluster_clock {
    struct env *env;     /* in, borrowed as the next two */
    struct store *store; /* has the last command's stamp */
    struct lease *lease; /* has the nodes' clocks */
    uint64_t silence_ns; /* in: a clock that was told before that does not count */
    bool is_leading;     /* else it knows the last stamp alone */
    struct cluster_time time;
    uint64_t learning_until_ms; /* on our monotonic clock: the nodes may still correct the time */
    uint64_t latest_ms;         /* that was told or stamped while we lead */
    bool is_setting;            /* a person sets it: nobody hears of it before it is so */
    bool has_guessed;           /* it took the time from clocks of which no two agreed */
    bool is_own_apart;          /* our wall clock from the others' */
    uint64_t apart_ms;          /* the nodes' clocks from cluster time, either way */
};

void cluster_clock_start(struct cluster_clock *clock); /* we lead from now on */
void cluster_clock_look(struct cluster_clock *clock);  /* at the nodes' clocks, now and then */
/* Never before the last command's stamp; 0: we do not lead and have applied nothing yet. */
uint64_t cluster_clock_ms(struct cluster_clock *clock);
bool cluster_clock_is_known(const struct cluster_clock *clock); /* so that nodes may go by it */
/* Around META_CLUSTER_TIME: what follows it in the log is stamped with the new time already. */
MUST_USE enum status cluster_clock_set_begin(struct cluster_clock *clock, const char **why);
void cluster_clock_set_end(struct cluster_clock *clock, enum status status);
