/* A simulated cluster that can grow to hundreds of nodes. The nodes run the production code with
 * the default settings. Each role is spread evenly over three zones. */
#pragma once

#include "base/env_sim/env_sim.h"
#include "compute/compute_node.h"
#include "meta/node/metadata_node.h"
#include "net/rpc/meta_client.h"
#include "storage/storage_node.h"

#define SCALE_ZONES         3u
#define SCALE_VOTERS        3u
#define SCALE_NODES_MAX     300u
#define SCALE_CREATORS      32u
#define SCALE_SECRET_KEY    "simulated-secret"
#define SCALE_TOPIC         "orders"
#define SCALE_GROUP         "readers"
#define SCALE_NAME_FORMAT   "tenant%u" /* of an instance, and its access key */
#define SCALE_CLIENTS_INDEX 0u         /* the machine of the clients and the operator */
#define SCALE_EXIT_STUCK    3
#define SCALE_EXIT_WRONG    4
#define SCALE_NS_PER_MS     UINT64_C(1000000)

struct scale_size {
    uint32_t compute_count, storage_count, instance_count;
};

struct scale_node {
    struct scale_cluster *cluster; /* borrowed */
    enum meta_role role;
    uint32_t number; /* from 1 within its role */
    uint32_t zone;
    char host[16];
    struct uuid uuid;
    struct env_sim_node *machine;
    struct env *env; /* NULL while the node is down */
    union {
        struct metadata_node *voter;
        struct storage_node *storage;
        struct compute_node *compute;
    };
    union {
        struct meta_config meta_config;
        struct storage_config storage_config;
        struct compute_config compute_config;
    };
};

/* Creates one instance after the other, each with its user, topic and group. */
struct scale_creator {
    struct scale_cluster *cluster; /* borrowed */
    struct meta_client_call call;
    uint32_t step;
    struct instance_id instance;
    char name[32];
    bool has_quota;
};

struct scale_cluster {
    struct env_sim_world *sim;
    uint64_t seed;
    struct env *clients_env;
    struct uuid uuid;
    struct scale_size size;
    uint32_t shard_count; /* of each instance */
    /* Node i is node i + 1 of the simulated world. The voters come first. */
    struct scale_node nodes[SCALE_NODES_MAX];
    uint32_t node_count;
    struct meta_client *operator_client;
    struct scale_creator creators[SCALE_CREATORS];
    uint32_t begun_count, created_count; /* instances */
};

/* Prints why the run has failed, and ends the process with that exit status. */
NO_RETURN PRINTF_LIKE(3, 4) void scale_cluster_fail(
    const struct scale_cluster *cluster, int exit_status, const char *format, ...);

/* Starts the voters. */
void scale_cluster_init(
    struct scale_cluster *cluster, const struct env_sim_options *options, uint32_t shard_count);
void scale_cluster_deinit(struct scale_cluster *cluster);
/* Adds nodes and instances, and returns when all instances exist. */
void scale_cluster_grow(struct scale_cluster *cluster, struct scale_size size);
/* The zone loses its power. Its connections become silent, and are not reset. */
void scale_cluster_lose_zone(struct scale_cluster *cluster, uint32_t zone);
void scale_cluster_restore_zone(struct scale_cluster *cluster, uint32_t zone);

void scale_cluster_run(struct scale_cluster *cluster, uint64_t duration_ms);
uint64_t scale_cluster_now_ms(const struct scale_cluster *cluster);
/* Precondition: the cluster has this node. */
struct scale_node *scale_cluster_node(
    struct scale_cluster *cluster, enum meta_role role, uint32_t number);
/* Returns the voter that leads, or NULL. */
struct scale_node *scale_cluster_leader(struct scale_cluster *cluster);
/* Returns true if each shard is served by a running node, and none of them is stalled. */
bool scale_cluster_serves(struct scale_cluster *cluster);
/* Returns true if all shards are served, and all compute nodes serve about equally many. */
bool scale_cluster_is_even(struct scale_cluster *cluster);
/* Returns true if each segment that is open or has blocks has a replica in every zone. Only then
 * can the cluster lose any zone. */
bool scale_cluster_spans_zones(struct scale_cluster *cluster);
