/* What is committed and durable here goes to the state machine, in order, once; what the state
 * machine has made durable may leave the log. Of raft_node.c, which calls it. */
#pragma once

#include "meta/raft/raft_node_private.h"

/* A configuration that counts, for the next snapshot. false: it cannot be read, the node failed. */
MUST_USE bool raft_apply_remember(
    struct raft_node *node, uint64_t index, struct bytes configuration);
/* Some entries; asks for another turn if there are more. */
void raft_apply_some(struct raft_node *node);
/* The state machine is durable up to `index`: its row is written if it may be. */
void raft_apply_snapshot(struct raft_node *node, uint64_t index);
void raft_apply_snapshot_written(struct raft_node *node);
