/* What the files of this folder share: the verbs that have a file of their own, for their nouns'
 * tables, and a few functions. */
#pragma once

#include "tools/tidectl/cmd/cmd.h"
#include "tools/tidectl/tool_print.h"

struct backup_dir;
struct backup_secrets;

/* Ends a command: prints `object` with -o json, and the formatted text otherwise. Releases
 * `object`, and returns ADMIN_DONE. */
int cmd_cluster_print(struct admin *admin, struct json_value *object, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Writes the addresses of the metadata nodes into a context. */
void cmd_login_set_addresses(
    struct admin_context *context, const struct env_address *addresses, uint32_t count);

extern const struct admin_flag cmd_cluster_backup_flags[], cmd_cluster_restore_flags[];
extern const struct tool_column cmd_cluster_backup_columns[]; /* of a survey's instances */
int cmd_cluster_backup(struct admin *admin, const struct admin_args *args);
int cmd_cluster_restore(struct admin *admin, const struct admin_args *args);
/* Asks for the passphrase, and opens the backup's secrets with it. */
int cmd_cluster_backup_unlock(
    const struct admin_args *args, const struct backup_dir *dir, struct backup_secrets *out);

extern const struct admin_flag cmd_storage_scrub_flags[];
int cmd_storage_scrub(struct admin *admin, const struct admin_args *args);
int cmd_storage_drain(struct admin *admin, const struct admin_args *args);
int cmd_storage_undrain(struct admin *admin, const struct admin_args *args);
int cmd_storage_replace(struct admin *admin, const struct admin_args *args);
int cmd_storage_rebalance(struct admin *admin, const struct admin_args *args);

/* With these commands a cluster of containers runs by itself: `cluster prepare`, `token keep` and
 * `upgrade pods`. ADR 0031 says why. */
extern const struct admin_flag cmd_container_prepare_flags[], cmd_container_keep_flags[];
extern const struct admin_flag cmd_container_upgrade_flags[];
int cmd_container_prepare(struct admin *admin, const struct admin_args *args);
int cmd_container_keep(struct admin *admin, const struct admin_args *args);
int cmd_container_upgrade(struct admin *admin, const struct admin_args *args);
/* A container's first process ignores the signals that it does not handle. */
void cmd_container_end_on_signal(struct admin *admin, enum admin_code code);
