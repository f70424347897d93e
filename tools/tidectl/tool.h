/* What all commands of tidectl share: their table, and how they talk to a person.
 *
 * A command that the HTTP API has too is an operation of the admin library, and tidectl only prints
 * its result. The other commands run here, and print as they go. */
#pragma once

#include "tools/admin/admin_command.h"
#include "tools/admin/admin_file.h"

struct tool_column;

/* Prints an operation's result for a person. After a failure, the result is partial. */
typedef void (*tool_printer)(
    struct admin *admin, const struct admin_args *args, const struct json_value *result);

/* An entry without a declaration closes a table. */
struct tool_command {
    const struct admin_command *declared;
    /* An operation's result is shown by `print`, or else as a table with these columns. */
    tool_printer print;
    const struct tool_column *columns;
    /* Runs in place of the declared operation, if there is one. Returns an enum admin_code. */
    int (*run)(struct admin *admin, const struct admin_args *args);
};

/* Declares a command that only tidectl has. See ADMIN_COMMAND() for the arguments after `run_`. */
#define TOOL_COMMAND(run_, ...)                                                                    \
    { .declared = &(const struct admin_command)ADMIN_COMMAND(__VA_ARGS__), .run = (run_) }

/* Makes the terminal the host of the process's one session. */
void tool_attach(struct admin *admin);
/* Prints the session's error and advice, if it has any, and clears them. */
void tool_report(struct admin *admin);

/* Prints `tidectl: WHAT: WHY (hint: NEXT STEP)` on stderr, and returns `code`. `hint` may be
 * NULL. */
int tool_fail(enum admin_code code, const char *what, const char *hint, const char *why, ...)
    PRINTF_LIKE(4, 5);
/* Prints progress or a remark on stderr, so that stdout has only what scripts read. */
void tool_say(const char *format, ...) PRINTF_LIKE(1, 2);
/* Asks `question` before a change that cannot be undone, unless --yes is given. Without a terminal,
 * the command is refused with `hint` and `loss`. Returns an enum admin_code. */
int tool_confirm(const struct admin_args *args, const char *what, const char *hint,
    const char *loss, const char *question);
/* The same for a change that can be undone. */
int tool_confirm_reversible(const struct admin_args *args, const char *what, const char *hint,
    const char *loss, const char *question);
