/* What tidectl does only on a terminal: colour, and a status line that is updated in place. The
 * state is global, because a process has one terminal and tool_fail() has no `struct admin`. */
#pragma once

#include <stdio.h>

enum cli_color { CLI_PLAIN, CLI_BOLD, CLI_GREEN, CLI_YELLOW, CLI_RED };

/* Returns true if `stream` is a terminal that understands escape sequences. */
bool cli_terminal_is_capable(FILE *stream);
/* Returns the size of the terminal, or 80 by 24 if it has none. */
void cli_terminal_size(FILE *stream, unsigned *columns, unsigned *rows);

/* Turns colour on for those of stdout and stderr that are terminals, unless NO_COLOR is set or
 * `is_wanted` is false. Colour is off until the first call. */
void cli_terminal_color_choose(bool is_wanted);
/* These two return the sequences around coloured text, or "" if `stream` has no colour. */
const char *cli_terminal_color_on(FILE *stream, enum cli_color color);
const char *cli_terminal_color_off(FILE *stream, enum cli_color color);

/* Replaces the status line on stderr. Precondition: stderr is a capable terminal. */
void cli_terminal_status_show(const char *line);
/* Erases the status line, if one is shown. */
void cli_terminal_status_erase(void);
