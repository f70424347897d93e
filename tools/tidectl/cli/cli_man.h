/* Writes the manual from the table of commands: the man pages, which are tidectl.1 and a
 * tidectl-NOUN.1 for each noun, and the reference in Markdown. */
#pragma once

#include "tools/tidectl/tool.h"

/* Runs the hidden command `dev man DIR`, which `cmake --install` uses. DIR must exist. */
int cli_man_write(struct admin *admin, const struct admin_args *args);
/* Runs the hidden command `dev reference`, from which tools/gendocs makes
 * docs/reference/cli-commands.md. */
int cli_man_print_reference(struct admin *admin, const struct admin_args *args);
