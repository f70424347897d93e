/* A cluster on one machine, as its directory says: cluster.json (for scripts too), client.json,
 * ca.pem, and per node NODE/{log,data/,run/,tls/}. cluster.json is written before the first process
 * starts, by whoever holds DIR/tidemq.lock: `dev up` at first, then its supervisor, to whom the
 * lock passes. */
#pragma once

#include "net/proto/meta_rpc.h"
#include "tools/admin/admin.h"

#define DEV_ERROR_BYTES   512
#define DEV_NODES_MAX     16
#define DEV_ADDRESS_BYTES 280
#define DEV_NAME_BYTES    32
#define DEV_ORDER_BYTES   128
#define DEV_PATH_BYTES    (ADMIN_PATH_BYTES + 64)

#define DEV_HINT_DOWN  "run `tidectl dev down` first, or omit the flag"
#define DEV_HINT_RESET "`tidectl dev up --reset` deletes the cluster and creates a new one"

struct dev_node {
    char name[DEV_NAME_BYTES]; /* compute-1 */
    enum meta_role role;
    unsigned number;  /* among those of its role, from 1; by dev_cluster_place() */
    struct uuid uuid; /* in its certificate */
    uint32_t id;      /* given by the metadata service; 0: not known yet */
    int pid;          /* 0: does not run */
    bool is_added;    /* meta: none of the first voters; it joins */
    bool is_held;     /* killed by name: not started again until `dev start` */
    char rpc[DEV_ADDRESS_BYTES], http[DEV_ADDRESS_BYTES];
    char raft[DEV_ADDRESS_BYTES];                            /* meta */
    char grpc[DEV_ADDRESS_BYTES], listen[DEV_ADDRESS_BYTES]; /* compute: for clients, and bound */
};

struct dev_elastic {
    uint64_t min_compute, max_compute; /* 0: the cluster is not elastic */
    uint64_t node_tps;                 /* 0: as the metadata nodes' settings say */
    uint64_t max_storage;              /* 0: no storage node is added by itself */
};

struct dev_cluster {
    char dir[ADMIN_PATH_BYTES]; /* absolute */
    struct uuid uuid;
    uint64_t port_base; /* 0: the well-known ports */
    char advertise[DEV_ADDRESS_BYTES];
    bool allow_clear, is_insecure;
    bool is_container; /* the client port and the console are open on all addresses */
    bool is_single;    /* `dev up` has started it with one compute node, and without --elastic */
    struct dev_elastic elastic;
    struct dev_node nodes[DEV_NODES_MAX];
    unsigned node_count;
    int supervisor_pid; /* 0: none */
};

struct dev_host {
    char name[ENV_HOST_BYTES_MAX];
    bool is_valid, is_v4, is_v6, is_loopback;
};

struct dev_client {
    char access_key[256], secret_key[256];
};

const char *dev_role_name(enum meta_role role);
bool dev_role_parse(const char *name, enum meta_role *out);
unsigned dev_role_count(const struct dev_cluster *cluster, enum meta_role role);
void dev_path(const struct dev_cluster *cluster, char *out, size_t out_bytes, const char *format,
    ...) PRINTF_LIKE(4, 5);
int dev_folder_make(
    struct admin *admin, const char *path); /* if it is not there; an enum admin_code */
struct dev_node *dev_node_find(struct dev_cluster *cluster, const char *name);
/* The compute node that clients are told first; one without an address if there is none. */
const struct dev_node *dev_node_endpoint(const struct dev_cluster *cluster);
/* One more node of a role: name and ports; its uuid is drawn. */
struct dev_node *dev_node_add(
    struct admin *admin, struct dev_cluster *cluster, enum meta_role role);
/* It runs only while the provisioner is asked for it. */
bool dev_node_is_elastic(const struct dev_cluster *cluster, const struct dev_node *node);
/* Addresses of all nodes from port_base and advertise. */
void dev_cluster_place(struct dev_cluster *cluster);

struct dev_host dev_host_of(const char *address); /* of HOST:PORT */
/* Returns false for an elastic cluster. */
bool dev_cluster_has_one_compute(const struct dev_cluster *cluster);
/* Nobody but this machine is told an address or reaches one. */
bool dev_cluster_is_local(const struct dev_cluster *cluster);
/* Where a compute node's clients on this machine reach it, whatever it advertises. */
void dev_node_local(const struct dev_node *node, char *out, size_t out_bytes);

/* NOT_FOUND: no cluster there. CORRUPT: `error` (DEV_ERROR_BYTES) says what is wrong. */
MUST_USE enum status dev_cluster_load(
    struct admin *admin, const char *dir, struct dev_cluster *out, char *error);
MUST_USE enum status dev_cluster_save(struct admin *admin, const struct dev_cluster *cluster);
MUST_USE enum status dev_client_load(
    struct admin *admin, const struct dev_cluster *cluster, struct dev_client *out);
MUST_USE enum status dev_client_save(
    struct admin *admin, const struct dev_cluster *cluster, const struct dev_client *client);
/* Loads the cluster of --dir, or says that there is none. An enum admin_code. */
int dev_cluster_open(struct admin *admin, struct dev_cluster *out);
