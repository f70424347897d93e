/* The shipped mirror between two simulated clusters (--mirror=2), instead of the usual clients.
 *
 * The usual faults hit both clusters. The mirror is killed, paused and cut from either side. At the
 * source, clients send and consume, and an administrator changes topics, groups and users. The
 * standby's operator adds shards, and runs the command that the mirror names for a topic that was
 * created again. Each run ends with the loss of the source, and with a failover.
 *
 * A run fails in these cases:
 *   - After a calm, the standby's rows, messages, positions, dead letters or users differ from the
 *     source's, or `mirror status --verify` does not agree.
 *   - The number of messages in a copy shrinks, although the operator has not asked for that.
 *   - After a partial switch, a change that was made at the standby is undone.
 *   - After the failover, a group does not get a message that is older than the reported lag,
 *     although it has not consumed the message at the source and the report names no gap for it.
 *   - The standby delivers a message whose recall is older than that lag, or stores one twice. */
#pragma once

#include "cluster-tests/sim/harness/sim_nemesis.h"

struct sim_regions;
struct sim_result;
struct sim_run_options;

/* The kinds of events in a run. A seed draws most of them, and --mirror_with takes their bits. */
enum sim_regions_kind {
    SIM_REGIONS_KILL,       /* 1: the mirror is killed or paused */
    SIM_REGIONS_CUT,        /* 2: it is cut from nodes of one side */
    SIM_REGIONS_DELAY,      /* 4: delayed messages, and recalls */
    SIM_REGIONS_RETRY,      /* 8: consumers fail messages, and some become dead letters */
    SIM_REGIONS_RESEND,     /* 16: dead letters are resent */
    SIM_REGIONS_PROTOCOL,   /* 32: a group changes from the classic protocol to gRPC */
    SIM_REGIONS_RESET,      /* 64: a group's offsets move, in both directions */
    SIM_REGIONS_SETTING,    /* 128: settings of topics and groups, pauses and write queues */
    SIM_REGIONS_PERMIT,     /* 256: a topic's permission changes */
    SIM_REGIONS_RESIZE,     /* 512: a topic gets more queues */
    SIM_REGIONS_TOPIC,      /* 1024: topics are deleted and created again */
    SIM_REGIONS_GROUP,      /* 2048: so are groups */
    SIM_REGIONS_USER,       /* 4096: users and their rules change, go and come again */
    SIM_REGIONS_FEW_SHARDS, /* 8192: the standby may begin with fewer shards than the source */
    SIM_REGIONS_GROW,       /* 16384: the source gets shards, and queues in them */
    SIM_REGIONS_GROW_HERE,  /* 32768: the standby gets shards, and queues after a switch */
    SIM_REGIONS_KIND_COUNT,
};

/* These show that a campaign has tested something. */
struct sim_regions_figures {
    uint64_t kinds[SIM_REGIONS_KIND_COUNT];
    uint64_t compared_count;  /* runs whose clusters were equal after a calm */
    uint64_t partial_count;   /* of these, with a partial switch */
    uint64_t continued_count; /* commands of the standby's operator */
    /* Deliveries after a failover: those that were promised, and of them the special ones. */
    uint64_t owed_count, owed_delayed_count, owed_failed_count, owed_resent_count;
    uint64_t excused_count; /* not promised, because of the reported lag or a gap */
};

/* Sets the options that --mirror=2 implies. */
void sim_regions_draw(struct sim_options *options);
/* With --mirror=2, sets the limits of growth for a metadata node of either cluster. */
void sim_regions_configure(const struct sim_options *options, struct meta_config *config);
/* Adds the standby's cluster. `op` and `nemesis` are the source's, which is set up. */
struct sim_regions *sim_regions_create(
    struct sim_operator *op, struct sim_nemesis *nemesis, const struct sim_run_options *run);
void sim_regions_run(struct sim_regions *regions);
/* Puts the verdict and the figures into `result`, and destroys `regions`. */
void sim_regions_end(struct sim_regions *regions, struct sim_result *result);

void sim_regions_add(struct sim_regions_figures *sum, const struct sim_regions_figures *part);
void sim_regions_print(const struct sim_regions_figures *figures, FILE *out);
