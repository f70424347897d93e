/* Ending what a killed supervisor left; see dev_left.h. */
#include "tools/tidectl/dev/dev_left.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "base/text.h"

#define LEFT_KILL_AFTER_NS (10ull * 1000 * 1000 * 1000)
#define LEFT_GIVE_UP_NS    (12ull * 1000 * 1000 * 1000)
#define LEFT_POLL_NS       (10u * 1000 * 1000)
#define CMDLINE_BYTES      8192

/* Pids are used again, so the command line is looked at too. */
static bool is_node(const struct dev_cluster *cluster, const struct dev_node *node)
{
    char path[64], words[CMDLINE_BYTES], wanted[DEV_PATH_BYTES];

    if (node->pid <= 0)
        return false;
    (void)text_format(path, sizeof(path), "/proc/%d/cmdline", node->pid);
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return false;
    ssize_t got = read(file, words, sizeof(words) - 1);
    (void)close(file);
    if (got <= 0)
        return false; /* a zombie has no words */
    for (ssize_t i = 0; i < got; i++) {
        if (words[i] == 0)
            words[i] = ' ';
    }
    words[got] = 0;
    dev_path(cluster, wanted, sizeof(wanted), "%s/tls", node->name);
    return strstr(words, wanted) != NULL;
}

/* How many are left; each of them gets the signal (0: none). */
static unsigned left_signal(const struct dev_cluster *cluster, int signal)
{
    unsigned count = 0;

    for (unsigned i = 0; i < cluster->node_count; i++) {
        if (!is_node(cluster, &cluster->nodes[i]))
            continue;
        count++;
        (void)kill(cluster->nodes[i].pid, signal);
        if (signal == SIGTERM)
            (void)kill(cluster->nodes[i].pid, SIGCONT);
    }
    return count;
}

int dev_left_end(struct tool *tool, struct dev_cluster *cluster)
{
    uint64_t begun_ns = env_now_ns(tool->env);
    bool is_killed = false;

    if (left_signal(cluster, SIGTERM) > 0)
        tool_say("ending the processes that a killed supervisor left");
    while (left_signal(cluster, 0) > 0) {
        uint64_t waited_ns = env_now_ns(tool->env) - begun_ns;

        if (waited_ns >= LEFT_GIVE_UP_NS)
            return tool_fail(TOOL_FAILED, cluster->dir, "`ps` shows what they wait for",
                "processes of this cluster do not end");
        if (waited_ns >= LEFT_KILL_AFTER_NS && !is_killed) {
            (void)left_signal(cluster, SIGKILL);
            is_killed = true;
        }
        (void)tool_wait(tool, env_now_ns(tool->env) + LEFT_POLL_NS);
    }
    for (unsigned i = 0; i < cluster->node_count; i++)
        cluster->nodes[i].pid = 0;
    return TOOL_DONE;
}
