/* The commands with which a cluster of containers runs by itself: `cluster prepare`, `token keep`
 * and `upgrade pods`. ADR 0031 says why. */
#pragma once

#include "tools/admin/admin_command.h"
#include "tools/admin/admin_meta.h"

extern const struct admin_flag cmd_container_prepare_flags[], cmd_container_keep_flags[];
extern const struct admin_flag cmd_container_upgrade_flags[];
int cmd_container_prepare(struct admin *admin, const struct admin_args *args);
int cmd_container_keep(struct admin *admin, const struct admin_args *args);
int cmd_container_upgrade(struct admin *admin, const struct admin_args *args);

/* A container's first process ignores the signals that it does not handle. */
void cmd_container_end_on_signal(struct admin *admin, enum admin_code code);
