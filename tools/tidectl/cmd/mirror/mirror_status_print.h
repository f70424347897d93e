/* Shows the JSON of `mirror status` to people. */
#pragma once

#include "tools/tidectl/tool.h"

/* `words` are the flags for the `mirror run` that it may suggest. */
void mirror_status_print(struct admin *admin, const struct json_value *status, const char *words);
