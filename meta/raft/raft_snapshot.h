/* Snapshots for voters that are too far behind for the log. The leader copies its state beside its
 * work, keeps one copy, and lets it be fetched by chunks; a ticket in InstallSnapshot
 * says how to know it. The other side fetches it into a file, proves it by the hash of the state,
 * and only then gives up its own log, in this order, so that a power cut in between goes on:
 *
 *   install.db is durable and proven -> raft.db: snapshot, no entries -> state.db holds it, durable
 *
 * A fetch that does not come to its end changes nothing: the core is started again from disk.
 *
 *   fetch   index u64, offset u64        answer   the bytes at that offset, 256 KiB at most
 *
 *   leader:    IDLE -> CLEARING -> COPYING -> OPENING_FILE -> MEASURING -> READY
 *              READY -> CLOSING_FILE -> CLEARING (for a newer copy) or IDLE (stopped)
 *   follower:  NOTHING -> CLEARING -> MAKING -> FETCHING <-> WRITING_CHUNK -> SYNCING -> SHUTTING
 *              -> NAMING -> WRITING -> NOTHING */
#pragma once

#include "meta/raft/raft_node_private.h"

struct raft_snapshots *raft_snapshot_create(struct raft_node *node);
void raft_snapshot_destroy(struct raft_snapshots *snapshot); /* idle */
/* The core wants it sent; it goes when there is a copy that is new enough. */
void raft_snapshot_send(struct raft_snapshots *snapshot, const struct raft_message *message);
/* raft.db holds the snapshot that is being installed. */
void raft_snapshot_written(struct raft_snapshots *snapshot);
/* rpc_handler of RAFT_METHOD_FETCH; the context is the node. */
void raft_snapshot_on_fetch(struct rpc_request *request, void *context);
/* Nothing new begins; raft_node_turn() is asked for when it is idle. */
void raft_snapshot_stop(struct raft_snapshots *snapshot);
bool raft_snapshot_is_idle(const struct raft_snapshots *snapshot);

/* Unlinks one of the files that SQLite makes for a database. */
#define RAFT_SNAPSHOT_FILES 3
void raft_snapshot_unlink(
    struct env *env, struct env_req *req, const char *path, unsigned number, env_cb done);

/* The follower's side, raft_install.c. */
#define RAFT_INSTALL_CHUNK_BYTES (256u << 10)
#define RAFT_INSTALL_NAME        "install.db"

struct raft_install *raft_install_create(struct raft_node *node);
void raft_install_destroy(struct raft_install *install); /* idle */
/* An update with RAFT_UPDATE_SNAPSHOT: the core's log is void. Takes configuration and chunk. */
void raft_install_begin(struct raft_install *install, struct raft_update *update);
void raft_install_written(struct raft_install *install);
void raft_install_stop(struct raft_install *install);
bool raft_install_is_idle(const struct raft_install *install);
