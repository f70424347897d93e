/* See dev_running.h. */
#include "tools/tidectl/dev/dev_running.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "net/json.h"
#include "tools/tidectl/dev/dev_count.h"
#include "tools/tidectl/dev/dev_elastic.h"
#include "tools/tidectl/dev/dev_first.h"
#include "tools/tidectl/dev/dev_supervisor.h"
#include "tools/tidectl/dev/dev_up.h"

#define POLL_NS (20u * 1000 * 1000)
#define HINT    "`tidectl dev down` first, or leave the flag out"

static bool poll_again(struct tool *tool, uint64_t deadline_ns)
{
    (void)tool_wait(tool, env_now_ns(tool->env) + POLL_NS);
    return env_now_ns(tool->env) < deadline_ns;
}

/* Until the supervisor answers and the first things are made. */
static int wait_made(
    struct tool *tool, int pid, uint64_t deadline_ns, struct dev_cluster *cluster, uint64_t *keeper)
{
    const char *dir = tool_dir(tool);
    char answer[DEV_CONTROL_BYTES], error[TOOL_ERROR_BYTES];
    struct dev_client client;

    do {
        struct json_value *status = NULL;
        bool is_leaving = false;

        if (dev_supervisor_ask(dir, "status", 1000, answer) == STATUS_OK &&
            json_parse(bytes_from_text(answer), &status, error) == STATUS_OK) {
            *keeper = json_get_u64(status, "supervisor", 0);
            is_leaving = json_get_bool(status, "goingDown", false);
        }
        json_release(status);
        if (is_leaving)
            return tool_fail(
                TOOL_CONFLICT, dir, "try again in a moment", "the cluster there is going down");
        if (*keeper != 0 && dev_cluster_load(tool, dir, cluster, error) == STATUS_OK &&
            dev_client_load(tool, cluster, &client) == STATUS_OK)
            return TOOL_DONE;
    } while (poll_again(tool, deadline_ns));
    return tool_fail(TOOL_CONFLICT, dir, "`tidectl dev status` shows it, --dir makes another",
        "process %d has the directory and is not ready in time", pid);
}

static int differs(const char *flag, const char *running, const char *asked)
{
    return tool_fail(TOOL_CONFLICT, flag, HINT, "the cluster runs with %s, not %s",
        running[0] == 0 ? "none" : running, asked[0] == 0 ? "none" : asked);
}

/* Every difference is said. */
static int compare(const struct tool_args *args, const struct dev_cluster *cluster)
{
    const char *advertise = tool_args_text(args, "advertise", cluster->advertise);
    uint64_t port_base = tool_args_number(args, "port-base", cluster->port_base);
    char running[32], asked[32];
    int code = dev_count_compare(args, cluster);

    (void)text_format(running, sizeof(running), "%" PRIu64, cluster->port_base);
    (void)text_format(asked, sizeof(asked), "%" PRIu64, port_base);
    if (tool_args_has(args, "reset"))
        code = tool_fail(TOOL_CONFLICT, "--reset", "`tidectl dev down` first", "the cluster runs");
    if (port_base != cluster->port_base)
        code = differs(
            "--port-base", cluster->port_base == 0 ? "the well-known ports" : running, asked);
    if (strcmp(advertise, cluster->advertise) != 0)
        code = differs("--advertise", cluster->advertise, advertise);
    if (dev_elastic_compare(args, &cluster->elastic) != TOOL_DONE)
        code = TOOL_CONFLICT;
    if (tool_args_has(args, "allow-clear") && !cluster->allow_clear)
        code = tool_fail(TOOL_CONFLICT, "--allow-clear", HINT, "the cluster runs without it");
    if (tool_args_has(args, "insecure") && !cluster->is_insecure)
        code = tool_fail(TOOL_CONFLICT, "--insecure", HINT, "the cluster runs without it");
    return code;
}

void dev_running_say_open(const struct dev_cluster *cluster)
{
    if (cluster->advertise[0] != 0)
        tool_say("advertised              %s  (kept for later starts; --advertise= takes it back)",
            cluster->advertise);
    if (cluster->elastic.max_compute != 0)
        tool_say("elastic                 %" PRIu64 " to %" PRIu64 " compute nodes, by the traffic",
            cluster->elastic.min_compute, cluster->elastic.max_compute);
    if (cluster->elastic.max_compute > 1 && !dev_cluster_is_local(cluster))
        tool_say(
            "further nodes           100 ports above the one before: clients have to reach them");
    if (cluster->allow_clear)
        tool_say("allow-clear             credentials may cross the network in clear text");
    if (cluster->is_insecure)
        tool_say("insecure                no credentials are asked for");
}

int dev_running_join(struct tool *tool, const struct tool_args *args,
    const struct dev_settings *settings, int pid, uint64_t deadline_ns)
{
    struct dev_cluster *cluster = (struct dev_cluster *)mem_alloc(tool->mem, sizeof(*cluster));
    char reason[256] = "";
    uint64_t keeper = 0;
    int code = wait_made(tool, pid, deadline_ns, cluster, &keeper);

    if (code == TOOL_DONE) {
        code = compare(args, cluster);
        if (settings->is_given && dev_settings_compare(tool, settings, cluster) != TOOL_DONE)
            code = TOOL_CONFLICT;
        int region = dev_first_region(tool, args, cluster, true, deadline_ns);
        code = code == TOOL_DONE ? region : code;
    }
    for (unsigned i = 0; code == TOOL_DONE && i < cluster->node_count; i++) {
        const struct dev_node *node = &cluster->nodes[i];

        if (node->role == META_ROLE_COMPUTE && !node->is_held &&
            !dev_node_is_elastic(cluster, node) &&
            !dev_up_wait_ready(tool, node->http, deadline_ns, reason))
            code = tool_fail(TOOL_UNREACHABLE, node->name, "`tidectl dev logs NODE` says more",
                "the cluster runs, but this node is not ready: %s", reason);
    }
    if (code == TOOL_DONE) {
        tool_say("already running         process %" PRIu64
                 " keeps it; `tidectl dev down` stops it",
            keeper);
        dev_running_say_open(cluster);
        printf("%s\n", cluster->dir);
    }
    mem_free(tool->mem, cluster);
    return code;
}
