/* Finds the words that may follow on a command line. The scripts of `tidectl completion` call
 *
 *     tidectl __complete WORD... CURRENT
 *
 * with the words before the cursor, of which the last one is incomplete or empty. So the three
 * shells share one implementation, and an installed script never gets out of date. */
#pragma once

#include "tools/tidectl/tool.h"

#define CLI_COMPLETE_WORD  "__complete"
#define CLI_COMPLETE_FILES 10 /* an exit code: the shell is to complete the name of a file */

/* Prints a line for each candidate: the word, and after a tab its description if it has one.
 * Returns 0 or CLI_COMPLETE_FILES. It reorders `argv`, and prints no errors. */
int cli_complete_run(struct admin *admin, int argc, char **argv);
