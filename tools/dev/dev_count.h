/* How many nodes of each role a cluster on one machine has: asked by flags when it is made, and
 * compared with what is there when it is resumed. */
#pragma once

#include "tools/admin/admin_command.h"
#include "tools/dev/dev_cluster.h"

struct dev_count {
    unsigned roles[META_ROLE_COMPUTE + 1]; /* by enum meta_role */
};

/* 1 + 1 + 1; --replicated: 3 + 3 + 2; --meta, --storage, --compute say it one by one. An enum
 * admin_code. */
int dev_count_parse(struct admin *admin, const struct admin_args *args, struct dev_count *out);
void dev_count_make(
    struct admin *admin, const struct dev_count *count, struct dev_cluster *cluster);
/* A cluster that is there keeps its shape: flags that say another one are refused,
 * each with a sentence. */
int dev_count_compare(
    struct admin *admin, const struct admin_args *args, const struct dev_cluster *cluster);
/* "host:port[,host:port]" of all metadata nodes' rpc; `as_voters`: "1@host:port" of raft. */
void dev_count_meta(const struct dev_cluster *cluster, bool as_voters, char *out, size_t out_bytes);
/* Copies of each block, and how many of them are waited for: 3 and 2 where there are three storage
 * nodes, else 1 and 1. */
void dev_count_replicas(const struct dev_cluster *cluster, uint8_t *replicas, uint8_t *quorum);
