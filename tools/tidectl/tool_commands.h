/* The table of all commands, and how one of them runs. Help, completion and the man pages read this
 * table. */
#pragma once

#include "tools/tidectl/tool.h"

extern const struct admin_flag tool_global_flags[];

/* Returns the commands of the noun at `index`, or NULL behind the last noun. */
const struct tool_command *tool_commands_at(unsigned index);
/* Returns the commands of `noun`, or NULL. */
const struct tool_command *tool_commands_of(const char *noun);
/* Returns a command, also a hidden one, or NULL. `verb` is "" for a noun that has no verbs. */
const struct tool_command *tool_commands_find(const char *noun, const char *verb);
/* Returns the command that `word` names without a verb, such as `login` or `status`, or NULL. */
const struct tool_command *tool_commands_find_verbless(const char *word);
/* Returns the flags of `command` beside its own: the global ones, and --watch for a view. */
const struct admin_flag *tool_commands_shared_flags(const struct admin_command *command);

/* Creates admin->env if it is NULL, and sets admin->mem. Returns an enum admin_code. */
int tool_commands_start_loop(struct admin *admin, enum log_level log_level);

/* Runs a command whose arguments are parsed, and prints its result. Precondition: it is
 * admin->command. */
int tool_commands_perform(
    struct admin *admin, const struct tool_command *command, const struct admin_args *args);
/* Parses `argv`, which holds the words after the noun and the verb, and runs `command`. Returns an
 * enum admin_code. `argv` must outlive the command.
 *
 * A command leaves connections and timers on its event loop that point into its stack. So never run
 * that loop again: give each command a new session, or a process of its own. */
int tool_commands_run(struct admin *admin, const struct tool_command *entry, int argc, char **argv);
