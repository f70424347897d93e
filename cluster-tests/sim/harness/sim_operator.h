/* The operator of a simulated cluster: makes instance, topics, groups and user by commands, follows
 * the metadata to know all segments, and reads every replica of every segment at the end. */
#pragma once

#include "cluster-tests/checkers/history.h"
#include "cluster-tests/sim/harness/sim_world.h"
#include "net/rpc/meta_client.h"
#include "net/proto/storage_rpc.h"
#include "net/rpc/rpc_peers.h"

#define SIM_TOPICS_MAX   4
#define SIM_GROUPS_MAX   4 /* and the auditor */
#define SIM_SEGMENTS_MAX 8192
#define SIM_NAMES_MAX    32
#define SIM_SHARDS_MAX   256
#define SIM_ACCESS_KEY   "sim"
#define SIM_SECRET_KEY   "simulated-secret"

struct sim_bill;
struct sim_grow_model;

struct sim_name {
    uint64_t id;
    char name[64];
};

struct sim_operator {
    struct sim_world *world;
    struct meta_client *meta;
    struct rpc_peers *storage;
    struct meta_client_watch_handlers handlers;
    struct meta_client_call call;
    struct rpc_call rpc;
    bool is_done;
    enum status status;
    char text[META_TEXT_BYTES_MAX];
    struct instance_id instance;
    uint64_t judged; /* id of the first instance: shards and names are kept of it alone */
    struct meta_segment *segments; /* those that were not trimmed */
    uint32_t segment_count;
    uint32_t rolls_most;      /* most segments of a shard, less one for every epoch so far */
    uint32_t kept_rolls_most; /* with a retention: less one for every epoch that has a segment */
    struct meta_shard shards[SIM_SHARDS_MAX];
    uint32_t shard_count;
    uint32_t failovers, handovers; /* a shard was taken from another node, or after a release */
    enum meta_node_state storages[SIM_NODES_OF_CLUSTER]; /* by the world's order; as rows say */
    uint32_t drained;                                    /* of these, as bits */
    uint32_t replaced;                                   /* of those: it has a successor */
    uint64_t placed_epochs[SIM_SHARDS_MAX];              /* the last whose first segment was seen */
    bool is_listing;          /* rows of a snapshot: what they say may be old */
    uint32_t misplaced_count; /* segments that a full node got beside a free one */
    char misplaced[160];
    uint32_t foreign_count; /* segments that somebody else than the owner opened */
    char foreign[160];
    struct sim_name topics[SIM_NAMES_MAX], groups[SIM_NAMES_MAX];
    uint32_t topic_count, group_count;
    uint8_t *answer; /* of the last read */
    size_t answer_bytes;
    void (*observer)(const struct meta_row *row, void *context); /* or NULL */
    void *observer_context;
    struct sim_grow_model *growth; /* borrowed; NULL without --grow */
    /* what the replicas hold */
    struct uuid liar;                     /* whose disk lied, or none: it keeps no promise */
    bool wants_all;                       /* of a segment's copies whole, not a quorum */
    uint64_t blocks_read, segments_short; /* closed ones with too few whole copies */
    const char *dictionary_fault;         /* NULL: none */
    char shortage[200];
    uint64_t batches_split; /* blocks that end inside a classic batch */
};

void sim_operator_open(struct sim_operator *op, struct sim_world *world);
void sim_operator_close(struct sim_operator *op);
/* The cluster as clients need it; false: it did not come up, `text` says why. */
bool sim_operator_setup(struct sim_operator *op);
/* An instance with its user, topics and groups; op->instance is its id afterwards. */
bool sim_operator_make(struct sim_operator *op, const char *name, const char *access_key);
/* After the heal: a storage node whose disk failed is started again; one whose disk was emptied is
 * not let in, and removed for ever. */
void sim_operator_replace(struct sim_operator *op);
/* A segment names the node, or that is not known just now. */
bool sim_operator_is_named(const struct sim_operator *op, const struct sim_node *node);
/* Any command, until it is answered for good or the time is over. */
enum status sim_operator_command(
    struct sim_operator *op, const struct meta_row *row, enum meta_command_type type);
enum status sim_operator_submit(struct sim_operator *op, const struct meta_command *command);
/* From SIM_TOPICS_MAX on: the dead letters of the groups. */
const char *sim_operator_topic(uint32_t topic, char out[16]);
const char *sim_operator_group(uint32_t group, char out[16]); /* SIM_GROUPS_MAX: the auditor */
/* The rows with which a topic and a group are made. They point into `name`. */
struct meta_row sim_operator_topic_row(
    const struct sim_operator *op, uint32_t topic, char name[16]);
struct meta_row sim_operator_group_row(
    const struct sim_operator *op, uint32_t group, char name[16]);
/* All messages of all replicas become STORED events; `bill` may be NULL. */
void sim_operator_dump(struct sim_operator *op, struct history *history, struct sim_bill *bill);
