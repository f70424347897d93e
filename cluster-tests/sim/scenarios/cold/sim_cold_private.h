/* The shared state of the faults (sim_cold.c) and the final checks (sim_cold_end.c). */
#pragma once

#include "cluster-tests/sim/harness/sim_program.h"
#include "cluster-tests/sim/scenarios/cold/sim_cold_restore.h"
#include "net/proto/point.h"

#define SIM_COLD_DAMAGES_MAX 4u
#define SIM_COLD_PROOF_MS    5000u
#define SIM_COLD_SAMPLES_MAX 1024u
#define SIM_COLD_CREDENTIALS "/credentials"

struct sim_cold_sample {
    uint64_t shard, committed, wall_ms;
};

struct sim_cold_damage {
    struct cold_key key;
    uint8_t *intact;
    size_t size_bytes;
    bool is_silent; /* Only a read of the object shows it. */
    uint64_t at_ms;
    /* The nodes at the last look, as bits: those that had all blocks, and those that were running
     * and had not dropped them. */
    uint64_t holders, undropped;
    bool has_drop; /* a node has been seen without the blocks */
};

struct sim_cold {
    struct sim_world *world;
    struct sim_operator *op;
    struct sim_bucket *bucket;
    struct prng prng;
    uint64_t fault_us, command_us; /* when the next one is due */
    uint32_t corrupt_puts;         /* in a thousand */
    char credentials[160];
    struct sim_cold_damage damages[SIM_COLD_DAMAGES_MAX];
    uint32_t damage_count;

    struct sim_program tidectl;
    const char *keep_local; /* of the next `bucket set`; NULL: the next command is a detach */
    int code;               /* of the last command */
    bool has_bucket;        /* as that command has shown */

    struct sim_cold_sample samples[SIM_COLD_SAMPLES_MAX]; /* the latest ones */
    uint32_t sample_count;

    struct sim_program restorer;
    uint64_t paused_ms; /* the wall time from which the clients have been idle */
    uint64_t point_ms;  /* of the point that is restored; 0: the bucket has not been copied */
    bool is_lost, is_written, is_restored;
    uint32_t kill_count;
    struct sim_cold_restored restored;

    uint64_t seal_index; /* The segments that were sealed up to here have to become cold. */
    uint64_t shards[SIM_SHARDS_MAX];
    uint32_t shard_count;
    char why[160];
    struct sim_cold_ledger ledger;
};

/* Starts `bucket set`, or `bucket detach` if `keep_local` is NULL. */
void sim_cold_command(struct sim_cold *cold, const char *keep_local);
/* Checks that no disk gives up its blocks for objects that have been damaged for some time. */
void sim_cold_copies_look(struct sim_cold *cold);
void sim_cold_points_look(struct sim_cold *cold);
/* Judges the deletion of `gone`, or the newest manifest if that is NULL. */
void sim_cold_points_judge(struct sim_cold *cold, const struct cold_key *gone);
/* Gives the bucket that the session has just set a passphrase, unless it has one. */
void sim_cold_restore_set_key(struct sim_cold *cold, struct admin *admin);
