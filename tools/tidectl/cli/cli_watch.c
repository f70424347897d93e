/* Collects all output of a refresh before it shows any; see cli_watch.h. */
#include "tools/tidectl/cli/cli_watch.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/text.h"
#include "tools/admin/admin_text.h"
#include "tools/tidectl/cli/cli_terminal.h"
#include "tools/tidectl/tool_commands.h"
#include "tools/tidectl/tool_print.h"

#define READ_BYTES     65536u
#define SCREEN_BYTES   65536u
#define NO_REFRESH_YET (-1)

struct watch {
    struct admin *admin;
    const struct tool_command *command;
    const struct admin_args *args;
    cli_watch_view view;
    bool redraws;
    uint64_t refresh_count;
    struct mem mem;
    char *output; /* of the last refresh */
    size_t output_bytes, output_capacity;
};

static volatile sig_atomic_t last_code = NO_REFRESH_YET;

/* ---- the end --------------------------------------------------------------------------------- */

/* No cleanup is needed: the modes of the terminal are unchanged, and the kernel ends the child. */
static void on_end(int number)
{
    static const char text[] = "tidectl: --timeout: the time ended before the first refresh\n";

    if (number != SIGALRM)
        _exit(ADMIN_DONE);
    if (last_code != NO_REFRESH_YET)
        _exit(last_code);
    (void)!write(STDERR_FILENO, text, sizeof(text) - 1);
    _exit(ADMIN_UNREACHABLE);
}

static void handlers_set(void (*handler)(int))
{
    const struct sigaction action = { .sa_handler = handler };

    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    (void)sigaction(SIGALRM, &action, NULL);
}

static void end_after(uint64_t after_ms)
{
    const struct itimerval timer = { .it_value = { .tv_sec = (time_t)(after_ms / 1000),
                                         .tv_usec = (suseconds_t)(after_ms % 1000 * 1000 + 1) } };

    (void)setitimer(ITIMER_REAL, &timer, NULL);
}

/* ---- one refresh ----------------------------------------------------------------------------- */

static _Noreturn void child_run(const struct watch *watch, const int ends[2], pid_t parent)
{
    handlers_set(SIG_DFL);
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent ||
        dup2(ends[1], STDOUT_FILENO) < 0 || (watch->redraws && dup2(ends[1], STDERR_FILENO) < 0))
        _exit(ADMIN_FAILED);
    (void)close(ends[0]);
    (void)close(ends[1]);
    (void)setvbuf(stdout, NULL, _IOLBF, 0); /* notes on stderr keep their place between the lines */
    int code = watch->view(watch->admin, watch->command, watch->args);
    (void)fflush(stdout);
    _exit(code);
}

static void output_read(struct watch *watch, int descriptor)
{
    for (watch->output_bytes = 0;;) {
        if (watch->output_capacity - watch->output_bytes < READ_BYTES) {
            watch->output_capacity = watch->output_capacity * 2 + READ_BYTES;
            watch->output = (char *)mem_realloc(&watch->mem, watch->output, watch->output_capacity);
        }
        ssize_t count = read(descriptor, watch->output + watch->output_bytes, READ_BYTES);
        if (count == 0 || (count < 0 && errno != EINTR))
            return;
        watch->output_bytes += count > 0 ? (size_t)count : 0;
    }
}

/* Runs the view once. Returns false, with errno set, if it could not be started. */
static bool refresh(struct watch *watch, int *status)
{
    pid_t parent = getpid();
    int ends[2];

    if (pipe(ends) != 0)
        return false;
    pid_t child = fork();
    if (child == 0)
        child_run(watch, ends, parent);
    (void)close(ends[1]);
    if (child > 0)
        output_read(watch, ends[0]);
    (void)close(ends[0]);
    return child > 0 && waitpid(child, status, 0) == child;
}

/* ---- showing it ------------------------------------------------------------------------------ */

static void heading_format(const struct watch *watch, char *out, size_t out_bytes)
{
    char name[ADMIN_COMMAND_NAME_BYTES], now_text[TEXT_TIME_BYTES];
    struct timespec now;

    (void)clock_gettime(CLOCK_REALTIME, &now);
    text_time((uint64_t)now.tv_sec * 1000u + (uint64_t)now.tv_nsec / 1000000u, now_text);
    admin_command_name(watch->admin->command, name);
    (void)text_format(out, out_bytes, "%s  tidectl %s", now_text, name);
}

static size_t lines_count(const char *text, const char *end)
{
    size_t count = 0;

    for (; text < end; text++)
        count += *text == '\n';
    return count;
}

/* Overwrites the last frame row by row. Clearing the screen first would flicker. The last row and
 * the last column stay empty, so that the terminal neither scrolls nor wraps by itself. */
static void frame_draw(const struct watch *watch, const char *heading)
{
    const char *at = watch->output, *end = at + watch->output_bytes;
    unsigned columns, rows;

    cli_terminal_size(stdout, &columns, &rows);
    for (unsigned row = 1; watch->refresh_count == 0 && row < rows; row++)
        printf("\n"); /* moves what the screen showed into the scrollback */
    printf("\033[H%.*s\033[K\n\033[K\n", (int)admin_text_fit(heading, strlen(heading), columns - 1),
        heading);
    for (unsigned row = 2; at < end && row + 2 < rows; row++) {
        const char *line_end = (const char *)memchr(at, '\n', (size_t)(end - at));
        size_t line_bytes = (size_t)((line_end != NULL ? line_end : end) - at);
        size_t shown_bytes = admin_text_fit(at, line_bytes, columns - 1);

        printf("%.*s\033[K\n", (int)shown_bytes, at);
        at += shown_bytes + (at + shown_bytes == line_end);
    }
    if (at < end) /* the cut may be inside coloured text */
        printf("%s(%zu more lines)\033[K\n", cli_terminal_color_off(stdout, CLI_BOLD),
            lines_count(at, end));
    printf("\033[J");
}

/* Returns false if the output cannot be written. */
static bool show(const struct watch *watch)
{
    char heading[TEXT_TIME_BYTES + ADMIN_COMMAND_NAME_BYTES + 16];

    heading_format(watch, heading, sizeof(heading));
    if (watch->redraws) {
        frame_draw(watch, heading);
    } else {
        if (!tool_is_json() && watch->output_bytes > 0)
            printf("%s%s\n", watch->refresh_count > 0 ? "\n" : "", heading);
        (void)fwrite(watch->output, 1, watch->output_bytes, stdout);
    }
    return fflush(stdout) == 0 && ferror(stdout) == 0;
}

/* Waiting does not repair a wrong name or a missing right in the first refresh. */
static bool is_mistake(const struct watch *watch, int code)
{
    return watch->refresh_count == 0 &&
           (code == ADMIN_USAGE || code == ADMIN_NOT_FOUND || code == ADMIN_DENIED);
}

static int loop(struct watch *watch, uint64_t interval_ms)
{
    const struct timespec pause = { .tv_sec = (time_t)(interval_ms / 1000),
        .tv_nsec = (long)(interval_ms % 1000 * 1000000) };

    for (;; watch->refresh_count++) {
        int status = 0;

        if (!refresh(watch, &status))
            return tool_fail(
                ADMIN_FAILED, "--watch", NULL, "cannot run a refresh: %s", strerror(errno));
        if (!WIFEXITED(status))
            return tool_fail(ADMIN_FAILED, "--watch", "run the command without --watch",
                "a refresh was ended by signal %d", WTERMSIG(status));
        if (is_mistake(watch, WEXITSTATUS(status))) {
            (void)fwrite(watch->output, 1, watch->output_bytes, stdout);
            return WEXITSTATUS(status);
        }
        last_code = WEXITSTATUS(status);
        if (!show(watch))
            return errno == EPIPE ? ADMIN_DONE
                                  : tool_fail(ADMIN_FAILED, "--watch", NULL,
                                        "cannot write the output: %s", strerror(errno));
        (void)nanosleep(&pause, NULL);
    }
}

int cli_watch_run(struct admin *admin, const struct tool_command *command,
    const struct admin_args *args, cli_watch_view view)
{
    static char screen[SCREEN_BYTES]; /* a frame reaches the terminal in one write */
    struct watch watch = { .admin = admin,
        .command = command,
        .args = args,
        .view = view,
        .redraws = !tool_is_json() && cli_terminal_is_capable(stdout) };
    uint64_t interval_ms = admin_args_number(args, "interval", CLI_WATCH_INTERVAL_MS);

    if (interval_ms < CLI_WATCH_INTERVAL_MS_MIN || interval_ms > CLI_WATCH_INTERVAL_MS_MAX)
        return tool_fail(ADMIN_USAGE, "--interval", NULL, "the value must be from 100ms to 24h");
    (void)setvbuf(stdout, screen, _IOFBF, sizeof(screen));
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGCHLD, SIG_DFL); /* if the parent ignored it, waitpid() would get no status */
    handlers_set(on_end);
    if (admin_args_has(args, "timeout"))
        end_after(admin->timeout_ms);
    mem_init(&watch.mem, UINT64_MAX);
    int code = loop(&watch, interval_ms);
    mem_free(&watch.mem, watch.output);
    mem_deinit(&watch.mem);
    return code;
}
