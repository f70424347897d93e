/* Three voters and a client on the simulated machine, faults drawn by a seed, and what must hold
 * whatever they are:
 *  - all voters apply the same entries (the chains of their logs are equal, index by index)
 *  - at equal indexes their states have equal hashes
 *  - a term has one leader
 *  - what a voter has said to others (a vote, entries it holds) it still knows after any power cut
 *  - nothing is applied that is not durable there
 *  - a command that was answered stands in the log where its answer said, with its request id, and
 *    only there
 *  - a barrier's index is at or behind all that was answered before it was asked for
 *  - when faults end, with one voter dead for good, the others take commands again within a minute,
 *    and in the end all that live hold the same */
#pragma once

#include "base/prng.h"
#include "meta/raft/raft_node_private.h"
#include "meta/tests/meta_fixture.h"
#include "meta/node/metadata_node_private.h"

#define VOTERS              3
#define VOTERS_OPS_MAX      2048
#define VOTERS_INFLIGHT_MAX 4
#define VOTERS_LOG_MAX      4096
#define VOTERS_TERMS_MAX    4096

struct voters_one {
    struct voters_fixture *fixture;
    struct env_sim_node *node;
    struct env *env;
    struct meta_config config;
    struct metadata_node *voter; /* NULL: down */
    bool is_told, is_open, is_failed, is_closed;
    bool may_fail;                  /* a fault that ends it was put in */
    uint64_t seen;                  /* applied index that was checked */
    uint64_t voted_term, voted_for; /* the last vote that anybody heard of */
    uint64_t held_term, held_index; /* entries it said to hold, to the leader of that term */
    bool is_checked;                /* since its start */
    uint64_t installs;              /* since its start */
    char reason[1024];
};

struct voters_op {
    struct meta_client_call call;
    struct voters_fixture *fixture;
    bool is_done;
    uint64_t floor; /* answered when it was asked */
    char name[24];
};

struct voters_fixture {
    uint64_t seed;
    struct prng prng;
    struct env_sim_world *world;
    struct env_sim_node *client;
    struct env *client_env;
    struct meta_client *meta;
    bool is_client_closed;
    struct uuid cluster;
    struct voters_one ones[VOTERS];
    struct voters_op ops[VOTERS_OPS_MAX];
    uint32_t op_count, inflight;
    uint64_t answered; /* highest index that was answered */
    uint32_t chains[VOTERS_LOG_MAX];
    uint64_t hashes[VOTERS_LOG_MAX];
    uint8_t requests[VOTERS_LOG_MAX][16];
    uint64_t last; /* highest index anybody has applied */
    uint64_t leaders[VOTERS_TERMS_MAX];
    /* what happened */
    unsigned acked, refused, uncertain, barriers, crashes, cuts, installs, elections;
};

struct voters_fixture *voters_fixture_create(uint64_t seed);
void voters_fixture_destroy(struct voters_fixture *fixture);
void voters_fixture_start(
    struct voters_fixture *fixture, unsigned number); /* power on; does not wait */
void voters_fixture_crash(struct voters_fixture *fixture, unsigned number);
void voters_fixture_kill(struct voters_fixture *fixture, unsigned number);
/* One event of the world, and all checks. */
void voters_fixture_step(struct voters_fixture *fixture);
/* Until there is a leader that has registered all that live; false: not within `ns`. */
bool voters_fixture_settle(struct voters_fixture *fixture, uint64_t ns);
void voters_fixture_issue(struct voters_fixture *fixture, uint32_t inflight_max); /* a drawn one */
void voters_fixture_heal(struct voters_fixture *fixture);  /* all links pass */
int voters_fixture_leader(struct voters_fixture *fixture); /* -1: none */
void voters_fixture_print(
    struct voters_fixture *fixture); /* where each is: for a seed that failed */
/* Answered commands are where they were said to be. */
void voters_fixture_check_answers(struct voters_fixture *fixture);
