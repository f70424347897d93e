/* The flags of `instance create` and `instance update` that let an instance grow. Each int is an
 * enum admin_code. */
#pragma once

#include "tools/admin/admin_command.h"
#include "tools/admin/admin_meta.h"

/* Reads --shards, --route and --auto-queues into the command. */
int instance_growth_read(const struct admin_args *args, struct meta_command *command);
/* Does what has to precede an update: it asks for confirmation, and wakes the instance. */
int instance_growth_prepare(
    struct admin_meta *meta, const struct admin_args *args, const struct meta_command *command);
/* Says what follows from an update. */
void instance_growth_advise(const struct admin_args *args);
