/* Writes the man pages from the table of commands: tidectl.1, and tidectl-NOUN.1 for each noun. */
#pragma once

#include "tools/tidectl/tool.h"

/* Runs the hidden command `dev man DIR`, which `cmake --install` uses. DIR must exist. */
int cli_man_write(struct admin *admin, const struct admin_args *args);
