/* `dev up --config FILE`: settings of the nodes, as their own --config takes them, with the role in
 * front. `storage.volume-bytes = 32MiB` is for storage nodes, `log-level = debug` for each role
 * that has it; the role's own line wins. They hold for that start and for nodes that join it:
 * DIR/ROLE.conf has them, and the next `dev up` writes or removes these files. */
#pragma once

#include "tools/admin/admin_command.h"
#include "tools/dev/dev_cluster.h"

struct dev_settings {
    bool is_given;                      /* a file was named */
    char *texts[META_ROLE_COMPUTE + 1]; /* by enum meta_role; NULL: none. From admin->mem */
};

/* An enum admin_code; a refusal names the line. */
int dev_settings_read(struct admin *admin, const struct admin_args *args, struct dev_settings *out);
int dev_settings_write(
    struct admin *admin, const struct dev_settings *settings, const struct dev_cluster *cluster);
/* CONFLICT with a sentence for each difference to what the cluster runs with. */
int dev_settings_compare(
    struct admin *admin, const struct dev_settings *settings, const struct dev_cluster *cluster);
/* The value that the file gives a setting that is a number; 0 if it has no such line. */
uint64_t dev_settings_number(
    const struct dev_settings *settings, enum meta_role role, const char *name);
/* The file of a role, if it has settings. */
bool dev_settings_path(
    const struct dev_cluster *cluster, enum meta_role role, char *out, size_t out_bytes);
/* Returns true if the compute nodes' file gives remoting-ports another value than "auto". */
bool dev_settings_choose_ports(struct admin *admin, const struct dev_cluster *cluster);
