/* Messages of peers become events: in order, while no vote is on its way to disk. An append is cut
 * into parts so that each configuration is the first entry of its RECEIVE (T1), and what we have is
 * not said again. Of raft_node.c, which calls it. */
#pragma once

#include "meta/raft/raft_node_private.h"

#define RAFT_RECEIVE_COUNT_MAX 1024
#define RAFT_RECEIVE_BYTES_MAX (32u << 20)

/* raft_peers_options.on_message; the context is the node. */
bool raft_receive_on_message(void *context, struct raft_received *received);
void raft_receive_some(struct raft_node *node);
void raft_receive_clear(struct raft_node *node);
