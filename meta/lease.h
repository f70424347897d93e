/* Core: which nodes live. Fed with rows of nodes and their renewals; volatile, at the leader.
 * Liveness only: no safety hangs on it. A new leader restarts all timers. */
#pragma once

#include "base/mem.h"
#include "net/proto/meta_rpc.h"

#define LEASE_NODES_MAX  1024
#define LEASE_SLOTS      (2 * LEASE_NODES_MAX)
#define LEASE_APART_MS   5000
#define LEASE_AGREE_MS   1000
#define LEASE_CLOCK_NS   5000000000u  /* a clock that was set back is believed after it */
#define LEASE_SUSPECT_NS 200000000u   /* a new connection and a renewal by it fit */
#define LEASE_DRAIN_NS   10000000000u /* it has not said that it drains for so long: it does not */
#define LEASE_LATE_MS    1000         /* what a node heard may be as late as its call took */
#define LEASE_STALE_NS   200000000u   /* what waited for us while we stood still has come by then */
#define LEASE_JOURNAL_NS 10000000000u /* so often a living journal is written down */

/* How a compute node compares with the others, see fitness.h. */
enum lease_fitness {
    LEASE_FIT,
    LEASE_AVOIDED,  /* it keeps its shards, and gets more only if no other node can take them */
    LEASE_UNFIT,    /* it loses its shards */
    LEASE_EXCLUDED, /* it loses its shards and its clients */
};

struct lease_node {
    struct uuid uuid;
    uint32_t id;
    uint8_t role;                    /* enum meta_role */
    uint8_t state;                   /* of its row */
    uint64_t incarnation;            /* of its row */
    bool is_cordoned;                /* by its row */
    uint32_t ordinal;                /* of its name, see net/proto/pool.h */
    uint8_t surplus;                 /* of its row */
    struct instance_id dedicated_to; /* of its row */
    bool is_draining;                /* as it says itself */
    uint64_t drained_ns;             /* when it said so last */
    bool is_turning;                 /* its row is about to say the same */
    bool is_reported; /* silence was told; not again until its row or a renewal comes */
    uint64_t renewed_ns;
    uint64_t suspected_ns; /* when its connection went, and no renewal since; 0: no */
    uint64_t watch_index;
    bool has_clock;        /* it has told it since we lead */
    bool is_apart;         /* its clock; told once */
    int64_t clock_base_ms; /* its wall clock less our monotonic one */
    uint64_t clock_ns;     /* when it was told */
    uint64_t first_ns;     /* when it told any first since we lead */
    bool is_fresh;         /* what it told last did not wait in a network for long */
    bool has_time;         /* it lived through what passed since a leader told it cluster time */
    int64_t time_base_ms;  /* that, less our monotonic clock */
    uint32_t format;       /* the last that it reads; 0: not told yet */
    uint64_t journal;      /* how far its journal has come, as it says */
    uint64_t journal_row;  /* and its row */
    uint64_t journal_told; /* what was to be written down last, and when */
    uint64_t journal_ns;
    uint64_t heard_ns;        /* its last renewal or copy of one, also at a follower; 0: none */
    struct meta_links links;  /* as it told them then */
    uint32_t cpu_in_thousand; /* of a core, used by its event loop */
    struct pool_uses uses;    /* as it has told them; they may be above POOL_USE_FULL */
    enum lease_fitness fitness;
    uint64_t worse_ns;   /* since then its links are worse than another node's; 0: they are not */
    uint64_t cut_ns;     /* since then it is cut from a better node; 0: it is not */
    uint64_t avoided_ns; /* it gets no shards until then, although its links are good again */
};

struct lease {
    struct lease_node *nodes; /* by id */
    uint32_t count;
    uint64_t clocks_from_ns; /* what was told before says nothing about the time */

    /* private */
    struct mem *mem;
    uint32_t capacity;
    uint16_t slots[LEASE_SLOTS]; /* a hash table by uuid: the index in `nodes` plus 1, or 0 */
};

void lease_init(struct lease *lease, struct mem *mem);
void lease_deinit(struct lease *lease);
struct lease_node *lease_find(const struct lease *lease, struct uuid uuid); /* or NULL */
/* A node's row as it is now; its silence counts from now if this is another life or state. */
void lease_set(struct lease *lease, const struct meta_node *row, uint64_t now_ns);
void lease_forget(struct lease *lease, struct uuid uuid); /* its row was deleted */
void lease_restart(struct lease *lease, uint64_t now_ns);
/* This process was paused: who was silent meanwhile may not have been, and clocks that were told
 * look as slow as their words are late. */
void lease_stood_still(struct lease *lease, uint64_t now_ns);
/* false: not known in this life, or lost or removed; it has to register again. */
bool lease_renew(struct lease *lease, const struct meta_renew *renew, uint64_t now_ns);
/* Any voter notes that the node reaches it, whatever the node's state is. */
void lease_hear(struct lease *lease, const struct meta_renew *renew, uint64_t now_ns);
/* Its connection went: a dead process, or a moment's trouble. From now on a shorter silence is
 * enough (a false alarm costs an epoch); the next renewal ends it. */
void lease_suspect(struct lease *lease, struct uuid uuid, uint64_t now_ns);
/* A node that was silent for `silence_ns`, or for LEASE_SUSPECT_NS since it was suspected; told
 * once; NULL: none. */
struct lease_node *lease_next_silent(struct lease *lease, uint64_t now_ns, uint64_t silence_ns);
/* When the next one is silent if nothing is heard; UINT64_MAX: nobody is looked at. */
uint64_t lease_silent_at_ns(const struct lease *lease, uint64_t silence_ns);
/* What was told had no effect: tell it again if it is still so. */
void lease_tell_again(struct lease *lease, struct uuid uuid, uint64_t incarnation);
/* A storage node that says that it drains and whose row does not, or the other way round for
 * LEASE_DRAIN_NS; told once; NULL: none. */
struct lease_node *lease_next_turned(struct lease *lease, uint64_t now_ns);
/* A storage node whose journal has gone on since that was written down last; told once in
 * LEASE_JOURNAL_NS, and when it is gone; NULL: none. */
struct lease_node *lease_next_grown(struct lease *lease, uint64_t now_ns);
/* It was not written down: of a node that is gone it is told again at once. */
void lease_note_again(struct lease *lease, struct uuid uuid, uint64_t incarnation);
/* The median of clocks, as a wall clock's distance from our monotonic one: `own_base_ms` and those
 * of the nodes that renewed within `silence_ns`. False: fewer than three clocks, or fewer than half
 * of those that serve have spoken yet: nobody can be outvoted. */
MUST_USE bool lease_clock(const struct lease *lease, int64_t own_base_ms, uint64_t now_ns,
    uint64_t silence_ns, int64_t *out_base_ms);
/* The middle of the largest group of clocks that differ by LEASE_AGREE_MS at most, of equal ones
 * the nearest to the median, and measured like it. False: it is not most of all nodes, those that
 * have not come yet included. `out_count` is the size of that group. */
MUST_USE bool lease_clocks_agree(const struct lease *lease, int64_t own_base_ms, uint64_t now_ns,
    uint64_t silence_ns, int64_t *out_base_ms, uint32_t *out_count);
/* Cluster time as the nodes know it that heard it from a leader before us, less our monotonic
 * clock: the latest within LEASE_LATE_MS of their median, for an answer may have come late to some,
 * and a person may have set it back without others. How many they are; 0 with `all_spoke`: nobody
 * lived through the time since. A node whose clock is behind the fastest one may only have been cut
 * off from us: then its word is as old, and it is asked again. So is one whose clock is ahead of
 * ours: that says nothing of how old its word is. */
uint32_t lease_time(
    const struct lease *lease, int64_t own_base_ms, int64_t *out_base_ms, bool *all_spoke);
/* A node whose clock has come to lie further than LEASE_APART_MS from `base_ms`, or back within it,
 * since it was told last; NULL: none. */
struct lease_node *lease_next_apart(struct lease *lease, int64_t base_ms);
/* Metadata nodes that were not removed. */
uint32_t lease_voter_count(const struct lease *lease);
/* Storage and compute nodes that were not removed, dead ones too: where there are two, three clocks
 * are there whenever anything is served. */
uint32_t lease_other_count(const struct lease *lease);
/* The last format that every node reads: `own` is the leader's. Nodes that were removed do not
 * count, nor compute nodes that are lost while others serve, for these hold nothing. Of a metadata
 * or storage node that is lost, or all compute nodes, nobody knows in which version it comes back:
 * the first format. */
uint32_t lease_format(const struct lease *lease, uint32_t own);
/* All serving compute nodes have applied at least this; UINT64_MAX: there are none. */
uint64_t lease_watched_index(const struct lease *lease);
