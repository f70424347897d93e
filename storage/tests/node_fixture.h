/* A storage node on the simulated network, with a metadata service that says what the test wants,
 * and a client of the node. Clear connections: certificates are net's business. */
#pragma once

#include "base/env_sim/env_sim.h"
#include "net/proto/storage_rpc.h"
#include "net/rpc/rpc_peers.h"
#include "storage/storage_node.h"

#define FIXTURE_ROWS_MAX 16

struct node_fixture {
    struct env_sim_world *world;
    struct env_sim_node *meta_node, *storage_machine, *client_node;
    struct env *meta_env, *storage_env, *client_env;

    /* The metadata service. */
    struct rpc_server *meta;
    struct rpc_request *watch;
    struct meta_row rows[FIXTURE_ROWS_MAX]; /* the snapshot, beside the node's own row */
    uint32_t row_count;
    uint64_t index;
    uint64_t registered_index;  /* what REGISTER is told; 0: one that the snapshot has */
    uint64_t known_incarnation; /* of the node; 0: unknown */
    uint64_t known_journal;
    struct uuid known_disk;
    uint8_t known_state;
    uint32_t registered, activated, renewed;
    bool is_active;
    bool refuse_register;
    bool forget_once;   /* the next renewal is not known */
    uint8_t last_state; /* of the last renewal */

    /* The node. */
    struct storage_config config;
    struct storage_node *node;
    bool is_stopped, is_serving;
    enum status stop_status;
    char stop_reason[1024];

    /* The client. */
    struct rpc_peers *client;
    bool is_called;
    enum status call_status;
    uint8_t answer[1 << 16];
    size_t answer_bytes;
};

extern const struct uuid fixture_cluster_uuid, fixture_node_uuid;

void node_fixture_open(struct node_fixture *fixture, uint64_t seed);
void node_fixture_free(struct node_fixture *fixture);
void node_fixture_meta_start(struct node_fixture *fixture);
void node_fixture_meta_stop(struct node_fixture *fixture);
/* Rows of one more index, to the stream. */
void node_fixture_meta_tell(struct node_fixture *fixture, const struct meta_row *row);
/* Boots the node; until it serves or stopped. True: it serves. */
bool node_fixture_start(struct node_fixture *fixture);
void node_fixture_stop(struct node_fixture *fixture);
void node_fixture_kill(struct node_fixture *fixture);
/* One call; status in call_status, bytes in answer. */
void node_fixture_call(struct node_fixture *fixture, uint16_t method, struct bytes payload);
void node_fixture_run_ms(struct node_fixture *fixture, uint64_t ms);
