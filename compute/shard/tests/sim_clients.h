/* Clients of one shard in simulation, and what they may see: each sends, receives, acknowledges and
 * changes invisible times at random, and every answer is checked against all answers before:
 *  - an ok send's offset names its value for ever; what is delivered was sent, with equal bytes
 *  - an acknowledged delivery never comes back to a receive that was submitted after the answer
 *  - no message is delivered again before the invisible time of an answered delivery is over
 *  - attempts grow
 * An operation that a crash swallowed, or that ended uncertain, may have happened or not. */
#pragma once

#include "base/env_sim/env_sim.h"
#include "base/prng.h"
#include "compute/shard/shard.h"
#include "compute/shard/shard_private.h"

#define CLIENTS       8u
#define CLIENT_QUEUES 3u
#define CLIENT_VALUES 20000u
#define CLIENT_TOPIC  77u
#define CLIENT_GROUP  5u
#define INVISIBLE_MS  1500u

struct client_value {
    bool is_ok;            /* its send was answered OK */
    bool is_named;         /* queue and offset are known */
    bool is_acked;         /* an ack was answered OK */
    bool is_ack_uncertain; /* an ack may have happened */
    uint32_t queue;
    uint64_t offset;
    uint32_t size_bytes;
    uint32_t attempt;         /* highest seen */
    uint64_t hidden_until_ns; /* by an answered delivery; 0: none */
    uint64_t acked_ns;
};

struct clients;

struct client {
    struct clients *clients;
    uint32_t number;
    bool is_busy;
    bool is_cancelled; /* its receive */
    bool is_acking;
    uint64_t submitted_ns;
    struct env_timer timer;
    struct shard_send send;
    struct record_message message;
    uint8_t *body; /* of the node's memory */
    char id[32];
    uint32_t value;
    struct shard_receive receive;
    struct shard_ack ack;
    struct shard_invisible invisible;
    struct shard_interest interest;
    /* what it holds */
    uint32_t held_value;
    bool has_held;
    uint32_t held_attempt;
};

struct clients {
    struct env_sim_world *world;
    struct prng prng;
    struct env *env;     /* of the node now; NULL: down */
    struct shard *shard; /* NULL: none */
    bool only_drain;     /* no new sends */
    uint32_t body_bytes_max;
    uint32_t extra_pause_us; /* after each operation, for long stories */
    uint32_t value_count;
    struct client_value values[CLIENT_VALUES];
    uint64_t named_by_offset[CLIENT_QUEUES][CLIENT_VALUES]; /* value + 1 */
    struct client client[CLIENTS];
    uint64_t sends_ok, sends_uncertain, sends_refused, sends_full, received, acks_ok, redelivered,
        empty;
    uint64_t last_ok_ns; /* of any answer */
};

struct clients *clients_create(struct env_sim_world *world, uint64_t seed);
void clients_destroy(struct clients *clients);
/* The node has started and its shard serves: go. */
void clients_start(struct clients *clients, struct env *env, struct shard *shard);
/* The node is gone: what was on the way is uncertain. */
void clients_stop(struct clients *clients);
/* All ok sends were acknowledged: after a drain. */
void clients_check_all_acked(const struct clients *clients);
bool clients_are_drained(const struct clients *clients);
