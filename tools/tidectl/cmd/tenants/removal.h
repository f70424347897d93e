/* Runs a change that may remove messages (tools/admin/tenants/admin_removal.h). At a terminal it
 * asks first, and says how many. A script goes on, and gets a warning unless it gives --yes. */
#pragma once

#include "tools/tidectl/tool.h"

/* Runs the command's operation, and prints its result. Returns an enum admin_code. */
int removal_run(struct admin *admin, const struct admin_args *args, tool_printer print);
/* Returns true if a user at a terminal can answer a question, and has not given --yes. */
bool removal_can_ask(const struct admin *admin, const struct admin_args *args);
/* Runs the operation as a dry run, without its advice. */
int removal_plan(struct admin *admin, const struct admin_args *args, struct json_value **out);
