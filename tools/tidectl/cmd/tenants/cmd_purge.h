/* `tidectl topic purge`: asks for confirmation, and prints what was removed and spared. */
#pragma once

#include "tools/admin/tenants/admin_purge.h"

int cmd_purge_run(struct admin *admin, const struct admin_args *args);
/* Warns if a new retention removes messages, as a purge does. `wanted_ms` is 0 if none was given.
 * It asks for no confirmation, because existing scripts would wait for the answer. */
void cmd_purge_say_retention(const struct admin *admin, uint64_t before_ms, uint64_t wanted_ms);
