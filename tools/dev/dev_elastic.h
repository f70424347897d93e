/* `dev up --elastic`: its flags, and the provisioner `process`. That is a child of the supervisor
 * which follows the cluster's row and has every compute node started that it names. It stops none:
 * a surplus node ends by itself. One that was killed or drained by name stays down. With
 * --max-storage it also adds the storage nodes that the leader requests. */
#pragma once

#include "tools/admin/admin_command.h"
#include "tools/dev/dev_cluster.h"

/* cluster->elastic by the flags; numbers that are not given are those of the last start, if that
 * was elastic. An enum admin_code. */
int dev_elastic_parse(
    struct admin *admin, const struct admin_args *args, struct dev_cluster *cluster);
/* CONFLICT with a sentence for each flag that differs from what runs. */
int dev_elastic_compare(
    struct admin *admin, const struct admin_args *args, const struct dev_elastic *running);
/* A line, if the cluster's compute nodes cannot use half of this machine's cores. */
void dev_elastic_advise(struct admin *admin, const struct dev_cluster *cluster);
/* The provisioner's process id, or -1. */
int dev_elastic_spawn(const char *program_dir, const struct dev_cluster *cluster);
/* The hidden `dev provision`. */
int dev_elastic_provision(struct admin *admin, const struct admin_args *args);
