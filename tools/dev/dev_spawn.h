/* The nodes' processes: how one is started, and how those end whose supervisor was killed. */
#pragma once

#include "tools/dev/dev_cluster.h"

/* The pid, or -1. Its output goes to DIR/NODE/log; its pid to DIR/NODE/run/pid; it gets SIGTERM
 * when its parent dies, so that no node is left behind without a supervisor. */
int dev_spawn(struct admin *admin, const char *program_dir, const struct dev_cluster *cluster,
    const struct dev_node *node);
/* In a child process: appends its output to `path`, and gives it no input. Exits on a failure. */
void dev_spawn_log_to(const char *path);
/* Where the role's program lies, and whether it is there. */
bool dev_spawn_program(const char *program_dir, enum meta_role role, char *out, size_t out_bytes);
/* dev_supervisor_lock, but it waits for a holder that was killed and has not ended yet. */
bool dev_spawn_lock(struct admin *admin, const char *dir, int *lock, int *pid);
/* Only whoever holds the directory's lock. Asks what is left to stop, waits, kills after 10 s. A
 * process counts as left when its pid stands in cluster.json and its command line names the node's
 * directory, or it is one of ours that is ending. An enum admin_code. */
int dev_spawn_end_left(struct admin *admin, struct dev_cluster *cluster);
