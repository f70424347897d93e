/* When a shard seals its segment and opens the next: by the segment's size and age, and away from
 * replicas that do not follow, whose nodes leave, or that share a zone without need. */
#pragma once

#include "compute/shard/log/log_command.h"

struct shard;

/* Zeroed. */
struct shard_roll {
    uint64_t segment_ns; /* when the open one was opened */
    uint64_t segment_ms; /* the log's time then */
    bool is_aged;        /* it is time for the next */

    /* private */
    uint64_t segment_lives; /* of its replicas then */
    uint64_t asked_lives;   /* of its replicas, when they were last asked how they are */
    uint64_t rolling_ns;    /* when the roll that is under way began */
    bool is_evicted;        /* one of its nodes leaves, and there is a spare */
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
};

/* There is a new open segment. */
void shard_roll_opened(struct shard *shard);
/* After a turn: is it time to roll? */
void shard_roll_turn(struct shard *shard);
/* Regularly: is the segment old, is a replica's node away? */
void shard_roll_look(struct shard *shard);
/* Seals the open segment behind what is durable. */
void shard_roll_submit(struct shard *shard, bool open_next, log_command_cb done);
/* Ends the open segment, whatever its size and age. */
void shard_roll_soon(struct shard *shard);
/* Returns false if a call is still in flight. */
bool shard_roll_stop(struct shard *shard);
