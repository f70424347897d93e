/* Administration around a recovery of the metadata, with a ledger of what was acknowledged.
 *
 * One program creates instances, topics and groups, adds shards, grows, deletes and recreates
 * topics, and drains a storage node. Another one sends messages to the new topics. After the
 * recovery, every acknowledged message must be delivered by its own topic, unless an administrator
 * has tried to delete that topic. Only the documented limits excuse a loss:
 *
 *  - The surviving voter did not have the message's instance.
 *  - No storage node that the recovery asked had seen the message's topic.
 *  - The instance has grown, and no such node had seen all queues that the topic had at the send.
 *
 * Each instance must also have all shards that its topics name, and each queue that a storage node
 * has seen must be in the same shard as before. No retention may be shorter than such a
 * node has seen. */
#pragma once

#include "cluster-tests/sim/harness/sim_program.h"

struct sim_tenant;
struct store;

struct sim_tenant_figures {
    uint64_t restored_count; /* topics and groups that only the storage nodes had */
    uint64_t owed_count;     /* messages, all of which were delivered */
    uint64_t without_instance_count, without_topic_count,
        without_queue_count; /* excused messages */
    uint64_t regrown_count;  /* instances whose added shards only the storage nodes had */
};

/* Returns when the first instance exists. */
struct sim_tenant *sim_tenant_start(struct sim_world *world);
void sim_tenant_destroy(struct sim_tenant *tenant);
/* Returns the machine of the program that sends commands. */
struct env_sim_node *sim_tenant_machine(const struct sim_tenant *tenant);

/* Notes which rows the voter with this number has. Call it until the recovery. */
void sim_tenant_note_voter(struct sim_tenant *tenant, uint32_t number, struct store *store);
/* Notes which rows this storage node has on its disk. Call it before a recovery asks the node. */
void sim_tenant_note_witness(struct sim_tenant *tenant, const struct sim_node *storage);

/* Checks the ledger, and deletes the instances. `kept` is the number of the surviving voter, and
 * `report` has a line "KIND SUBJECT" for each item, or is empty if the operator got no report.
 * Returns what is wrong, or NULL. */
const char *sim_tenant_end(
    struct sim_tenant *tenant, uint32_t kept, const char *report, struct sim_tenant_figures *out);
