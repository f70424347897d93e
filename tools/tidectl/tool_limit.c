/* See tool_limit.h. */
#include "tools/tidectl/tool_limit.h"

#include <signal.h>
#include <sys/time.h>
#include <unistd.h>

#define NS_PER_MS UINT64_C(1000000)
#define ALARM_MS  2000u /* after the limit; a command that ends by itself has a better message */

static void on_alarm(UNUSED int signal)
{
    static const char text[] = "tidectl: --timeout: the command did not end in time (hint: a "
                               "change may or may not have happened: check before you retry)\n";

    (void)!write(STDERR_FILENO, text, sizeof(text) - 1);
    _exit(TOOL_UNCERTAIN);
}

static void alarm_set(struct tool *tool)
{
    uint64_t left_ns = tool->end_ns - u64_min(env_now_ns(tool->env), tool->end_ns);
    uint64_t after_ms = left_ns / NS_PER_MS + ALARM_MS;
    const struct sigaction action = { .sa_handler = on_alarm };
    const struct itimerval timer = { .it_value = { .tv_sec = (time_t)(after_ms / 1000),
                                         .tv_usec = (suseconds_t)(after_ms % 1000 * 1000) } };

    (void)sigaction(SIGALRM, &action, NULL);
    (void)setitimer(ITIMER_REAL, &timer, NULL);
}

void tool_limit_start(struct tool *tool)
{
    tool->end_ns = env_now_ns(tool->env) + tool->timeout_ms * NS_PER_MS;
    alarm_set(tool);
}

void tool_limit_extend(struct tool *tool, uint64_t more_ms)
{
    if (tool->end_ns == 0)
        return;
    tool->end_ns += more_ms * NS_PER_MS;
    alarm_set(tool);
}

uint64_t tool_limit_end_ns(const struct tool *tool)
{
    return tool->end_ns == 0 ? UINT64_MAX : tool->end_ns;
}

bool tool_limit_is_over(struct tool *tool)
{
    return env_now_ns(tool->env) >= tool_limit_end_ns(tool);
}

uint64_t tool_limit_call_ns(const struct tool *tool, uint64_t deadline_ns)
{
    if (tool->end_ns == 0)
        return deadline_ns;
    return u64_min(deadline_ns, tool->end_ns + TOOL_LIMIT_GRACE_MS * NS_PER_MS);
}

uint64_t tool_limit_call_ms(struct tool *tool, uint64_t timeout_ms)
{
    uint64_t now_ns = env_now_ns(tool->env);
    uint64_t deadline_ns = tool_limit_call_ns(tool, now_ns + timeout_ms * NS_PER_MS);

    /* To gRPC a timeout of 0 means none. */
    return u64_max((deadline_ns - u64_min(now_ns, deadline_ns)) / NS_PER_MS, 1);
}
