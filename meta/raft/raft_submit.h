/* Proposals on their way into the log, and their ends. Of raft_node.c, which calls it. */
#pragma once

#include "meta/raft/raft_node_private.h"

void raft_submit_end(struct raft_node *node, struct raft_proposal **list,
    struct raft_proposal *proposal, enum status status);
/* What was submitted ends with the one, what was not with the other. */
void raft_submit_end_all(struct raft_node *node, enum status submitted, enum status staged);
void raft_submit_refuse(struct raft_node *node); /* what must not be submitted ends */
void raft_submit_staged(struct raft_node *node); /* the rest, as one event */
