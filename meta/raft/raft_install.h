/* The follower's side of raft_snapshot.h: the order of what becomes durable when is told there. */
#pragma once

#include "meta/raft/raft_node_private.h"

#define RAFT_INSTALL_CHUNK_BYTES (256u << 10)
#define RAFT_INSTALL_NAME        "install.db"

struct raft_install;

struct raft_install *raft_install_create(struct raft_node *node);
void raft_install_destroy(struct raft_install *install); /* idle */
void raft_install_begin(struct raft_install *install, struct raft_update *update);
void raft_install_written(struct raft_install *install);
void raft_install_stop(struct raft_install *install);
bool raft_install_is_idle(const struct raft_install *install);
