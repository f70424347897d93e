/* Uses only escape sequences of ECMA-48; see cli_terminal.h. */
#include "tools/tidectl/cli/cli_terminal.h"

#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "tools/admin/admin_text.h"

#define STATUS_BYTES 512

static bool stdout_has_color, stderr_has_color, is_status_shown;

bool cli_terminal_is_capable(FILE *stream)
{
    const char *term = getenv("TERM");

    return isatty(fileno(stream)) && term != NULL && term[0] != 0 && strcmp(term, "dumb") != 0;
}

void cli_terminal_size(FILE *stream, unsigned *columns, unsigned *rows)
{
    struct winsize size = { 0 };

    (void)ioctl(fileno(stream), TIOCGWINSZ, &size);
    *columns = size.ws_col > 0 ? size.ws_col : 80;
    *rows = size.ws_row > 0 ? size.ws_row : 24;
}

void cli_terminal_color_choose(bool is_wanted)
{
    const char *no_color = getenv("NO_COLOR");

    is_wanted = is_wanted && (no_color == NULL || no_color[0] == 0);
    stdout_has_color = is_wanted && cli_terminal_is_capable(stdout);
    stderr_has_color = is_wanted && cli_terminal_is_capable(stderr);
}

const char *cli_terminal_color_on(FILE *stream, enum cli_color color)
{
    static const char *const sequences[] = {
        [CLI_PLAIN] = "",
        [CLI_BOLD] = "\033[1m",
        [CLI_GREEN] = "\033[32m",
        [CLI_YELLOW] = "\033[33m",
        [CLI_RED] = "\033[31m",
    };

    return (stream == stderr ? stderr_has_color : stdout_has_color) ? sequences[color] : "";
}

const char *cli_terminal_color_off(FILE *stream, enum cli_color color)
{
    return cli_terminal_color_on(stream, color)[0] != 0 ? "\033[0m" : "";
}

void cli_terminal_status_show(const char *line)
{
    char shown[STATUS_BYTES];
    unsigned columns, rows;

    cli_terminal_size(stderr, &columns, &rows);
    admin_text_escape(line, false, shown, sizeof(shown));
    /* A line that wraps could not be replaced, so the last column stays empty. */
    size_t shown_bytes = admin_text_fit(shown, strlen(shown), columns - 1);
    (void)fprintf(stderr, "\r%.*s\033[K", (int)shown_bytes, shown);
    is_status_shown = true;
}

void cli_terminal_status_erase(void)
{
    if (is_status_shown)
        (void)fputs("\r\033[K", stderr);
    is_status_shown = false;
}
