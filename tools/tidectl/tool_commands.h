/* The table of all commands, and how one of them runs. Help, completion, the man pages and the
 * console's API all read this table. */
#pragma once

#include "tools/tidectl/tool.h"

#define TOOL_COMMAND_NAME_BYTES 64

extern const struct tool_flag tool_global_flags[];

/* Returns the commands of the noun at `index`, or NULL behind the last noun. An entry without a
 * noun closes the commands. */
const struct tool_command *tool_commands_at(unsigned index);
/* Returns the commands of `noun`, or NULL. */
const struct tool_command *tool_commands_of(const char *noun);
/* Returns a command, also a hidden one, or NULL. `verb` is "" for a noun that has no verbs. */
const struct tool_command *tool_commands_find(const char *noun, const char *verb);
/* Returns the command that `word` names without a verb, such as `login` or `status`, or NULL. */
const struct tool_command *tool_commands_find_verbless(const char *word);
/* Returns the flags of `command` beside its own: the global ones, and --watch for a view. */
const struct tool_flag *tool_commands_shared_flags(const struct tool_command *command);
/* Writes "topic create" or "login" to `out` (TOOL_COMMAND_NAME_BYTES). */
void tool_commands_name(const struct tool_command *command, char *out);

/* Creates tool->env if it is NULL, and sets tool->mem. Returns an enum tool_exit. */
int tool_commands_start_loop(struct tool *tool, enum log_level log_level);

/* Parses `argv`, which holds the words after the noun and the verb, and runs `command`. Returns an
 * enum tool_exit; a failure has been printed. `argv` must outlive the command.
 *
 * `tool` is all zero, except that the caller may set `actor` and `env`. A command leaves
 * connections and timers on its event loop that point into its stack. So never run that loop again:
 * give each command a new `tool` without `env`, or a process of its own. */
int tool_commands_run(struct tool *tool, const struct tool_command *command, int argc, char **argv);
