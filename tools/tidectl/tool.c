/* Hosts the admin library on a terminal; see tool.h. */
#include "tools/tidectl/tool.h"

#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/text.h"
#include "tools/admin/admin_text.h"
#include "tools/tidectl/cli/cli_terminal.h"

#define ALARM_MS 2000u /* after the limit; a command that ends by itself has a better message */

/* Its error is printed before anything that happens later, so that stderr keeps the order. */
static struct admin *attached;

/* Prints one line on stderr. The line may quote text from users, so it is escaped. */
static void line_print(const char *prefix, const char *text)
{
    char shown[ADMIN_LINE_BYTES];

    admin_text_escape(text, true, shown, sizeof(shown));
    cli_terminal_status_erase();
    if (prefix == NULL)
        (void)fprintf(stderr, "%s\n", shown);
    else
        (void)fprintf(stderr, "%s%s%s %s\n", cli_terminal_color_on(stderr, CLI_RED), prefix,
            cli_terminal_color_off(stderr, CLI_RED), shown);
}

static void advice_print(void)
{
    if (attached == NULL || attached->advice[0] == 0)
        return;
    (void)fflush(stdout);
    line_print(NULL, attached->advice);
    attached->advice[0] = 0;
}

static void error_print(const struct admin_error *error)
{
    char line[ADMIN_LINE_BYTES];

    advice_print();
    admin_error_format(error, line);
    (void)fflush(stdout);
    line_print("tidectl:", line);
}

void tool_report(struct admin *admin)
{
    advice_print();
    if (admin != NULL)
        admin_warn(admin);
}

int tool_fail(enum admin_code code, const char *what, const char *hint, const char *why, ...)
{
    struct admin_error error = { .code = code };
    char reason[ADMIN_LINE_BYTES];
    va_list values;

    va_start(values, why);
    (void)vsnprintf(reason, sizeof(reason), why, values);
    va_end(values);
    (void)text_format(error.text, sizeof(error.text), "%s: %s", what, reason);
    (void)text_format(error.hint, sizeof(error.hint), "%s", hint != NULL ? hint : "");
    tool_report(attached);
    error_print(&error);
    return (int)code;
}

void tool_say(const char *format, ...)
{
    char line[ADMIN_LINE_BYTES];
    va_list values;

    va_start(values, format);
    (void)vsnprintf(line, sizeof(line), format, values);
    va_end(values);
    tool_report(attached);
    line_print(NULL, line);
}

static int confirm(const struct admin_args *args, const char *what, const char *hint,
    const char *loss, const char *question, bool is_final)
{
    char answer[8] = "", shown[ADMIN_LINE_BYTES];

    if (admin_args_has(args, "yes"))
        return ADMIN_DONE;
    if (!isatty(STDIN_FILENO))
        return tool_fail(ADMIN_USAGE, what, hint, "%s%s: add --yes to confirm", loss,
            is_final ? ". This cannot be undone" : "");
    admin_text_escape(question, true, shown, sizeof(shown));
    (void)fprintf(stderr, "%s?%s [y/N] ", shown, is_final ? " This cannot be undone." : "");
    if (fgets(answer, sizeof(answer), stdin) == NULL || (answer[0] != 'y' && answer[0] != 'Y'))
        return tool_fail(ADMIN_FAILED, what, NULL, "nothing was changed");
    return ADMIN_DONE;
}

int tool_confirm(const struct admin_args *args, const char *what, const char *hint,
    const char *loss, const char *question)
{
    return confirm(args, what, hint, loss, question, true);
}

int tool_confirm_reversible(const struct admin_args *args, const char *what, const char *hint,
    const char *loss, const char *question)
{
    return confirm(args, what, hint, loss, question, false);
}

/* ---- the host -------------------------------------------------------------------------------- */

static void loop_run(struct env *env)
{
    admin_warn(attached);
    env_uv_run(env);
}

static void on_note(const char *text)
{
    admin_warn(attached);
    line_print(NULL, text);
}

static void on_progress(const char *line)
{
    if (line != NULL)
        cli_terminal_status_show(line);
    else
        cli_terminal_status_erase();
}

static void on_alarm(UNUSED int signal)
{
    static const char text[] = "tidectl: --timeout: the command did not end in time (hint: a "
                               "change may or may not have happened: check before you retry)\n";

    (void)!write(STDERR_FILENO, text, sizeof(text) - 1);
    _exit(ADMIN_UNCERTAIN);
}

/* A command that is blocked outside the event loop does not notice its time limit. */
static void on_limit(struct admin *admin)
{
    uint64_t left_ns = admin->end_ns - u64_min(env_now_ns(admin->env), admin->end_ns);
    uint64_t after_ms = left_ns / 1000000u + ALARM_MS;
    const struct sigaction action = { .sa_handler = on_alarm };
    const struct itimerval timer = { .it_value = { .tv_sec = (time_t)(after_ms / 1000),
                                         .tv_usec = (suseconds_t)(after_ms % 1000 * 1000) } };

    (void)sigaction(SIGALRM, &action, NULL);
    (void)setitimer(ITIMER_REAL, &timer, NULL);
}

void tool_attach(struct admin *admin)
{
    attached = admin;
    admin->host = (struct admin_host){ .run = loop_run,
        .stop = env_uv_stop,
        .on_note = on_note,
        .on_warning = error_print,
        .on_progress = cli_terminal_is_capable(stderr) ? on_progress : NULL,
        .on_limit = on_limit };
}
