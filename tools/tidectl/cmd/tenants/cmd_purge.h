/* `tidectl topic purge`: asks for confirmation, and prints what was removed and spared. */
#pragma once

#include "tools/admin/tenants/admin_purge.h"

int cmd_purge_run(struct admin *admin, const struct admin_args *args);
