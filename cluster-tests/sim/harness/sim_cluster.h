/* Three simulated machines: a metadata node, a storage node, and an owner of one shard with its
 * clients (compute/shard/tests/sim_clients.h, which check every answer). Real rpc over simulated
 * streams, clear text. Each machine is cut off its power, or killed, at any moment, and starts
 * again on its disk. */
#pragma once

#include "base/env_sim/env_sim.h"
#include "base/prng.h"
#include "compute/shard/tests/sim_clients.h"
#include "meta/node/metadata_node.h"
#include "net/rpc/meta_client.h"
#include "net/proto/storage_rpc.h"
#include "net/rpc/rpc_peers.h"
#include "storage/storage_node.h"

enum sim_role { SIM_META, SIM_STORAGE, SIM_OWNER, SIM_ROLES };

struct sim_cluster {
    struct env_sim_world *world;
    struct prng prng;
    struct env_sim_node *machine[SIM_ROLES];
    struct env *env[SIM_ROLES]; /* NULL: down */
    struct clients *clients;

    struct meta_config meta_config;
    struct metadata_node *voter;
    bool is_meta_open;
    char meta_reason[512];

    struct storage_config storage_config;
    struct storage_node *storage;
    bool is_storage_stopped;
    char storage_reason[512];

    struct meta_client *meta;
    struct rpc_peers *storage_peers;
    struct storage_link *link;
    struct shard *shard;
    struct shard_limits limits;
    struct meta_client_call call, renew;
    struct env_timer timer, renew_timer;
    uint64_t incarnation, shard_id;
    bool is_instance_made, is_serving, is_over;
    enum status over_reason;
    uint64_t owner_started_ns, serve_ns_max;
    uint32_t served_count;
};

struct sim_cluster *sim_cluster_create(uint64_t seed, const struct shard_limits *limits);
void sim_cluster_destroy(struct sim_cluster *cluster);
void sim_cluster_start(struct sim_cluster *cluster, enum sim_role role);
/* is_cut: a power cut, what was not synced may go; else kill -9. */
void sim_cluster_stop(struct sim_cluster *cluster, enum sim_role role, bool is_cut);
void sim_cluster_run_ms(struct sim_cluster *cluster, uint64_t ms);
/* The shard serves; an owner that was deposed or gave up starts again meanwhile. */
bool sim_cluster_wait_serving(struct sim_cluster *cluster, uint64_t limit_ms);
/* All machines up, no new sends: until all that was acknowledged is received and done. */
void sim_cluster_drain(struct sim_cluster *cluster);
