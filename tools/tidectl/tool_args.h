/* Words of a command line: flags by a table per command, the rest in order. `--name value`,
 * `--name=value`, `-n value`; flags and other words may be mixed; after `--` nothing is a flag. */
#pragma once

#include "tools/admin/admin_command.h"

struct tool_line {
    struct admin_args args; /* its texts are borrowed from argv */
    bool wants_help;
    char error[ADMIN_ARGS_ERROR_BYTES];
    const char *unknown; /* the flag that no table has, if parsing failed for that */
};

/* Either table may be NULL. Returns INVALID with a sentence in line->error. */
MUST_USE enum status tool_args_parse(struct tool_line *line, const struct admin_flag *own,
    const struct admin_flag *global, int argc, char **argv);

/* Takes the first word out of `argv` that is neither a flag of `global` nor its value: what is left
 * is for tool_args_parse(). NULL: another flag comes first, *stopped (borrowed), or nothing. */
const char *tool_args_take_word(
    const struct admin_flag *global, int *argc, char **argv, const char **stopped);

/* Returns the name of the flag that `typed` ("--queus=8") probably means, or NULL. */
const char *tool_args_suggest(const struct admin_args *args, const char *typed);
