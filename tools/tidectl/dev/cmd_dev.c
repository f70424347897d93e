/* tidectl dev: a cluster on one machine. Here: everything but `up`, by orders to its supervisor. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "base/text.h"
#include "net/rpc/meta_client.h"
#include "tools/tidectl/api/api_serve.h"
#include "tools/tidectl/cli/cli_man.h"
#include "tools/tidectl/dev/dev_certificate.h"
#include "tools/tidectl/dev/dev_check.h"
#include "tools/tidectl/dev/dev_cluster.h"
#include "tools/tidectl/dev/dev_elastic.h"
#include "tools/tidectl/dev/dev_probe.h"
#include "tools/tidectl/dev/dev_spawn.h"
#include "tools/tidectl/dev/dev_supervisor.h"
#include "tools/tidectl/dev/dev_up.h"
#include "tools/tidectl/tool_limit.h"
#include "tools/tidectl/tool_print.h"

#define DOWN_TIMEOUT_MS 90000u /* longer than the supervisor waits for all three roles */
#define KILL_TIMEOUT_MS 15000u
#define FOLLOW_NS       (100u * 1000 * 1000)

static int not_running(const struct dev_cluster *cluster, const char *what)
{
    return tool_fail(TOOL_UNREACHABLE, what, "`tidectl dev up` starts it",
        "the cluster in %s is not running", cluster->dir);
}

/* Sends an order; a refusal is said. *out is the answer or NULL; it lives until the run ends. */
static int order(const struct dev_cluster *cluster, const char *what, const char *text,
    uint64_t timeout_ms, struct json_value **out)
{
    enum status status;

    *out = dev_supervisor_answer(cluster->dir, text, timeout_ms, &status);
    if (status == STATUS_UNAVAILABLE)
        return not_running(cluster, what);
    if (status != STATUS_OK)
        return tool_fail(TOOL_UNCERTAIN, what, "`tidectl dev status` shows what happened",
            "the supervisor did not respond");
    if (!json_get_bool(*out, "ok", false))
        return tool_fail(TOOL_FAILED, what, NULL, "%s",
            json_get_text(*out, "error", "the supervisor refused the request"));
    return TOOL_DONE;
}

/* For -o json. `node` may be NULL. */
static int outcome_print(struct tool *tool, const char *node, const char *outcome)
{
    struct json_value *object = json_make_object();

    if (node != NULL)
        json_put_text(object, "node", node);
    json_put_text(object, "outcome", outcome);
    return tool_print_json(tool, object);
}

static int find_node(
    struct tool *tool, const char *name, struct dev_cluster *cluster, struct dev_node **out)
{
    int code = dev_cluster_open(tool, cluster);

    if (code != TOOL_DONE)
        return code;
    *out = dev_node_find(cluster, name);
    if (*out == NULL)
        return tool_fail(
            TOOL_NOT_FOUND, name, "`tidectl dev status` lists the nodes", "no such node");
    return TOOL_DONE;
}

/* ---- down, status, env ----------------------------------------------------------------------- */

/* Without a supervisor: what a killed one left, if nobody is about to start it again. */
static int end_left(struct tool *tool, struct dev_cluster *cluster)
{
    int lock, pid;

    if (!dev_spawn_lock(tool, cluster->dir, &lock, &pid))
        return tool_fail(TOOL_CONFLICT, cluster->dir, "try again in a moment",
            "process %d has locked the directory and does not accept requests yet", pid);
    tool_say("the cluster is not running");
    int code = dev_spawn_end_left(tool, cluster);
    (void)close(lock);
    return code;
}

static int down(struct tool *tool, const struct tool_args *args)
{
    struct dev_cluster cluster;
    struct json_value *answer = NULL;
    char text[DEV_CONTROL_BYTES];
    bool wipes = tool_args_has(args, "wipe");
    int code = dev_cluster_open(tool, &cluster);

    if (code != TOOL_DONE)
        return code;
    if (tool->is_dry_run)
        return tool_print_dry_run(tool, cluster.dir, wipes ? "stopped and removed" : "stopped");
    if (dev_supervisor_ask(cluster.dir, "status", tool_limit_call_ms(tool, 2000), text) ==
        STATUS_UNAVAILABLE)
        code = end_left(tool, &cluster);
    else
        code = order(&cluster, "dev down", "down",
            tool_limit_call_ms(tool, tool_args_number(args, "timeout", DOWN_TIMEOUT_MS)), &answer);
    if (code == TOOL_DONE && wipes)
        code = dev_up_wipe(cluster.dir);
    if (code != TOOL_DONE || tool->output != TOOL_JSON)
        return code;
    return outcome_print(tool, NULL, wipes ? "removed" : "stopped");
}

/* `kept`: what the supervisor says of it, or NULL. */
static struct json_value *node_json(
    const struct tool *tool, const struct dev_node *node, const struct json_value *kept)
{
    struct json_value *object = json_make_object();
    char reason[256] = "stopped";
    bool is_ready = json_get_u64(kept, "pid", 0) > 0 && dev_probe_ready(node->http, 500, reason);

    json_put_text(object, "name", node->name);
    json_put_text(object, "role", dev_role_name(node->role));
    json_put_text(object, "state", json_get_text(kept, "state", "stopped"));
    json_put_u64(object, "pid", json_get_u64(kept, "pid", 0));
    if (tool->output == TOOL_JSON)
        json_put_bool(object, "ready", is_ready);
    else
        json_put_text(object, "ready", is_ready ? "yes" : reason);
    json_put_u64(object, "exits", json_get_u64(kept, "exits", 0));
    if (node->role == META_ROLE_COMPUTE)
        json_put_text(object, "grpc", node->grpc);
    json_put_text(object, "rpc", node->rpc);
    json_put_text(object, "http", node->http);
    return object;
}

static void address_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    tool_table_cell(table, "%s", json_get_text(row, "grpc", json_get_text(row, key, "")));
}

static void metrics_cell(struct tool_table *table, const struct json_value *row, const char *key)
{
    tool_table_cell(table, "http://%s/metrics", json_get_text(row, key, ""));
}

static const struct tool_column columns[] = {
    { "NODE", "name", NULL },
    { "STATE", "state", NULL },
    { "PID", "pid", tool_cell_limit },
    { "READY", "ready", NULL },
    { "ADDRESS", "rpc", address_cell },
    { "METRICS", "http", metrics_cell },
    { "EXITS", "exits", NULL },
    { 0 },
};

static int status(struct tool *tool, const struct tool_args *args)
{
    struct dev_cluster cluster;
    int code = dev_cluster_open(tool, &cluster);

    (void)args;
    if (code != TOOL_DONE)
        return code;
    struct json_value *answer =
        dev_supervisor_answer(cluster.dir, "status", tool_limit_call_ms(tool, 5000), NULL);
    struct json_value *object = json_make_object(), *nodes = json_make_array();
    json_put_text(object, "dir", cluster.dir);
    json_put_u64(object, "supervisor", json_get_u64(answer, "supervisor", 0));
    if (cluster.elastic.max_compute != 0)
        json_put_u64(object, "provisioner", json_get_u64(answer, "provisioner", 0));
    for (unsigned i = 0; i < cluster.node_count; i++)
        json_append(
            nodes, node_json(tool, &cluster.nodes[i], json_at(json_get(answer, "nodes"), i)));
    json_put(object, "nodes", nodes);
    code = tool_print(tool, columns, object, "nodes");
    return answer != NULL ? code : not_running(&cluster, "dev status");
}

static int print_environment(struct tool *tool, const struct tool_args *args)
{
    struct dev_cluster cluster;
    struct dev_client client;
    int code = dev_cluster_open(tool, &cluster);

    (void)args;
    if (code != TOOL_DONE)
        return code;
    if (dev_client_load(tool, &cluster, &client) != STATUS_OK)
        return tool_fail(TOOL_NOT_FOUND, "client.json", "`tidectl dev up` writes it",
            "the file is missing or invalid: the cluster may never have been ready");
    const char *endpoint = dev_node_endpoint(&cluster)->grpc;
    char ca[DEV_PATH_BYTES];
    dev_path(&cluster, ca, sizeof(ca), "ca.pem");
    const char *const variables[][2] = { { "TIDEMQ_ENDPOINT", endpoint },
        { "NAMESRV_ADDR", endpoint }, { "TIDEMQ_ACCESS_KEY", client.access_key },
        { "TIDEMQ_SECRET_KEY", client.secret_key }, { "TIDEMQ_CA", ca },
        { "TIDEMQ_DIR", cluster.dir } };
    if (tool->output == TOOL_JSON) {
        struct json_value *object = json_make_object();

        for (size_t i = 0; i < ARRAY_COUNT(variables); i++)
            json_put_text(object, variables[i][0], variables[i][1]);
        return tool_print_json(tool, object);
    }
    for (size_t i = 0; i < ARRAY_COUNT(variables); i++)
        printf("export %s='%s'\n", variables[i][0], variables[i][1]);
    return TOOL_DONE;
}

/* ---- faults ---------------------------------------------------------------------------------- */

static uint64_t order_timeout_ms(struct tool *tool, const struct tool_args *args)
{
    return tool_limit_call_ms(tool, tool_args_number(args, "timeout", KILL_TIMEOUT_MS));
}

static int kill_node(struct tool *tool, const struct tool_args *args)
{
    const char *name = args->words[0];
    const char *signal_name = tool_args_text(args, "signal", "KILL");
    struct dev_cluster cluster;
    struct dev_node *node;
    struct json_value *answer = NULL;
    char text[DEV_ORDER_BYTES];
    int code = find_node(tool, name, &cluster, &node);

    if (code != TOOL_DONE)
        return code;
    if (dev_control_signal(signal_name) == 0)
        return tool_fail(TOOL_USAGE, "--signal", "use KILL, TERM, STOP or CONT",
            "\"%s\" is not a supported signal", signal_name);
    if (tool->is_dry_run) {
        (void)text_format(text, sizeof(text), "sent the signal %s", signal_name);
        return tool_print_dry_run(tool, name, text);
    }
    (void)text_format(text, sizeof(text), "kill %s %s", node->name, signal_name);
    code = order(&cluster, name, text, order_timeout_ms(tool, args), &answer);
    if (code == TOOL_DONE && tool->output == TOOL_JSON)
        return outcome_print(tool, name,
            json_get_bool(answer, "leaving", false)     ? "leaving"
            : json_get_bool(answer, "unchanged", false) ? "unchanged"
                                                        : "signalled");
    if (code == TOOL_DONE && json_get_bool(answer, "leaving", false))
        printf("%s is leaving: it hands over its shards and forwards requests for its remaining "
               "clients; `tidectl dev status` shows when it has stopped\n",
            name);
    else if (code == TOOL_DONE)
        printf("%s %s\n", name,
            json_get_bool(answer, "unchanged", false) ? "unchanged: the node was not running"
                                                      : signal_name);
    return code;
}

/* Has the supervisor start a node, waits until it is ready, and says `done` with the time since
 * `begun_ns`. */
static int bring(struct tool *tool, const struct tool_args *args, const struct dev_cluster *cluster,
    const struct dev_node *node, const char *text, const char *done, uint64_t begun_ns)
{
    struct json_value *answer;
    char reason[256] = "";
    int code = order(cluster, node->name, text, order_timeout_ms(tool, args), &answer);

    if (code != TOOL_DONE)
        return code;
    if (!tool_args_has(args, "no-wait") &&
        !dev_up_wait_ready(tool, node->http, tool_deadline_ns(tool), reason))
        return tool_fail(TOOL_UNREACHABLE, node->name, "see `tidectl dev logs NODE`",
            "the node was started, but was not ready in time: %s", reason);
    if (tool->output == TOOL_JSON)
        return outcome_print(
            tool, node->name, json_get_bool(answer, "unchanged", false) ? "unchanged" : done);
    printf("%s %s %" PRIu64 " ms\n", node->name,
        json_get_bool(answer, "unchanged", false) ? "unchanged: the node is already running" : done,
        (env_now_ns(tool->env) - begun_ns) / 1000000u);
    return TOOL_DONE;
}

/* With --no-wait the supervisor tries until the port is free. */
static int check_ports(const struct tool_args *args, const struct dev_node *node)
{
    if (tool_args_has(args, "no-wait"))
        return TOOL_DONE;
    return dev_check_node_ports(node, "with --no-wait, the node starts when the port is free; `dev "
                                      "up --port-base` moves all ports");
}

/* No process of it has its ports, and none is about to. */
static bool stays_down(const struct dev_cluster *cluster, const struct dev_node *node)
{
    struct json_value *status =
        dev_supervisor_answer(cluster->dir, "status", KILL_TIMEOUT_MS, NULL);
    const struct json_value *kept =
        json_at(json_get(status, "nodes"), (size_t)(node - cluster->nodes));
    bool is_down =
        json_get_u64(kept, "pid", 0) == 0 && strcmp(json_get_text(kept, "state", ""), "held") == 0;

    json_release(status);
    return is_down;
}

static int start_node(struct tool *tool, const struct tool_args *args)
{
    struct dev_cluster cluster;
    struct dev_node *node;
    char text[DEV_ORDER_BYTES];
    int code = find_node(tool, args->words[0], &cluster, &node);

    if (code == TOOL_DONE && stays_down(&cluster, node))
        code = check_ports(args, node);
    if (code != TOOL_DONE)
        return code;
    if (tool->is_dry_run)
        return tool_print_dry_run(tool, node->name, "started");
    (void)text_format(text, sizeof(text), "start %s", node->name);
    return bring(tool, args, &cluster, node, text, "started", env_now_ns(tool->env));
}

static int add_node(struct tool *tool, const struct tool_args *args)
{
    struct dev_cluster cluster;
    enum meta_role role;
    char text[DEV_ORDER_BYTES];
    uint64_t begun_ns = env_now_ns(tool->env);

    if (!dev_role_parse(args->words[0], &role))
        return tool_fail(TOOL_USAGE, "dev add",
            "use `dev add compute`, `dev add storage` or `dev add meta`", "unknown role %s",
            args->words[0]);
    int code = dev_cluster_open(tool, &cluster);
    if (code != TOOL_DONE)
        return code;
    if (cluster.node_count == DEV_NODES_MAX)
        return tool_fail(TOOL_REFUSED, "dev add", NULL, "a dev cluster can have at most %u nodes",
            DEV_NODES_MAX);
    if (role == META_ROLE_META && dev_role_count(&cluster, role) == META_CLIENT_ADDRESSES_MAX)
        return tool_fail(TOOL_REFUSED, "dev add", NULL,
            "a dev cluster can have at most %u metadata nodes, including removed ones",
            META_CLIENT_ADDRESSES_MAX);
    struct dev_node *node = dev_node_add(tool, &cluster, role);
    dev_cluster_place(&cluster);
    code = check_ports(args, node);
    if (code == TOOL_DONE && tool->is_dry_run)
        return tool_print_dry_run(tool, node->name, "added");
    if (code == TOOL_DONE)
        code = dev_certificate_join(tool, &cluster, node, text);
    return code != TOOL_DONE ? code : bring(tool, args, &cluster, node, text, "added", begun_ns);
}

static int logs(struct tool *tool, const struct tool_args *args)
{
    struct dev_cluster cluster;
    struct dev_node *node;
    char path[DEV_PATH_BYTES], block[16384];
    int code = find_node(tool, args->words[0], &cluster, &node);

    if (code != TOOL_DONE)
        return code;
    dev_path(&cluster, path, sizeof(path), "%s/log", node->name);
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return tool_fail(TOOL_NOT_FOUND, path, NULL, "%s", strerror(errno));
    (void)signal(SIGPIPE, SIG_DFL); /* `| head` ends it */
    for (;;) {
        ssize_t got = read(file, block, sizeof(block));

        if (got > 0) {
            (void)fwrite(block, 1, (size_t)got, stdout);
            continue;
        }
        (void)fflush(stdout);
        if (got < 0 || !tool_args_has(args, "follow") || tool_limit_is_over(tool))
            break;
        (void)tool_wait(tool, env_now_ns(tool->env) + FOLLOW_NS);
    }
    (void)close(file);
    return TOOL_DONE;
}

static int supervise(struct tool *tool, const struct tool_args *args)
{
    return dev_supervisor_run(tool, tool_dir(tool), (int)tool_args_number(args, "lock", 0),
        tool_args_has(args, "with-parent"));
}

/* ---- commands -------------------------------------------------------------------------------- */

static const struct tool_flag up_flags[] = {
    { "port-base", 0, TOOL_FLAG_NUMBER, "P",
        "use ports P to P+7; each further node of a role adds 100" },
    { "detach", 0, TOOL_FLAG_BOOL, "",
        "return when the cluster is ready (default: run until Ctrl-C)" },
    { "advertise", 0, TOOL_FLAG_TEXT, "HOST:PORT", "address at which clients reach the cluster" },
    { "allow-clear", 0, TOOL_FLAG_BOOL, "",
        "accept credentials without TLS, also from other machines" },
    { "insecure", 0, TOOL_FLAG_BOOL, "", "require no credentials from clients" },
    { "config", 0, TOOL_FLAG_TEXT, "FILE",
        "file of node settings: NAME = value for all roles, or ROLE.NAME = value" },
    { "region", 0, TOOL_FLAG_TEXT, "NAME",
        "region of the cluster, such as cn-hangzhou (default: local)" },
    { "reset", 0, TOOL_FLAG_BOOL, "",
        "delete the existing cluster with all its messages, and create a new one" },
    { "replicated", 0, TOOL_FLAG_BOOL, "",
        "run 3 metadata, 3 storage and 2 compute nodes, with three replicas" },
    { "meta", 0, TOOL_FLAG_NUMBER, "N", "number of metadata nodes: 1, 3 or 5 (default 1)" },
    { "storage", 0, TOOL_FLAG_NUMBER, "N", "number of storage nodes (default 1)" },
    { "compute", 0, TOOL_FLAG_NUMBER, "N",
        "number of compute nodes (default 1); with --elastic, the minimum" },
    { "elastic", 0, TOOL_FLAG_BOOL, "", "start and stop compute nodes as the traffic changes" },
    { "max-compute", 0, TOOL_FLAG_NUMBER, "N",
        "with --elastic: maximum number of compute nodes (default: number of cores)" },
    { "node-tps", 0, TOOL_FLAG_NUMBER, "N",
        "with --elastic: TPS for each compute node (default 25000)" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag down_flags[] = {
    { "wipe", 0, TOOL_FLAG_BOOL, "", "also delete the directory, with all messages" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag kill_flags[] = {
    { "signal", 0, TOOL_FLAG_TEXT, "NAME", "KILL (default), TERM, STOP or CONT" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag start_flags[] = {
    { "no-wait", 0, TOOL_FLAG_BOOL, "", "do not wait until the node is ready" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag logs_flags[] = {
    { "follow", 'f', TOOL_FLAG_BOOL, "", "keep printing new lines" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};
static const struct tool_flag supervise_flags[] = {
    { "lock", 0, TOOL_FLAG_NUMBER, "FD", "file descriptor of the directory's lock" },
    { "with-parent", 0, TOOL_FLAG_BOOL, "", "exit when the parent process exits" },
    { NULL, 0, TOOL_FLAG_END, NULL, NULL },
};

const struct tool_command tool_cmd_dev[] = {
    { "dev", "up", "[--detach] [--dir D] [--port-base P] [--reset]",
        "Create or resume a cluster on this machine, and wait until it accepts messages",
        "tidectl dev up --detach", up_flags, 0, 0, NULL, dev_up },
    { "dev", "down", "[--wipe]",
        "Stop the cluster gracefully: first compute, then storage, then metadata nodes",
        "tidectl dev down", down_flags, 0, 0, NULL, down },
    { "dev", "status", "", "Show the nodes, their processes and their ports",
        "tidectl dev status -o json", NULL, 0, 0, NULL, status },
    { "dev", "env", "", "Print the endpoint and the credentials as shell exports",
        "eval \"$(tidectl dev env)\"", NULL, 0, 0, NULL, print_environment },
    { "dev", "kill", "NODE [--signal KILL|TERM|STOP|CONT]",
        "Send a signal to a node; a killed node stays down until `dev start`",
        "tidectl dev kill compute-1", kill_flags, 1, 1, NULL, kill_node },
    { "dev", "start", "NODE [--no-wait]", "Start a stopped node again, with its data",
        "tidectl dev start compute-1", start_flags, 1, 1, NULL, start_node },
    { "dev", "add", "compute|storage|meta [--no-wait]",
        "Add a node of the given role to the cluster and start it", "tidectl dev add compute",
        start_flags, 1, 1, NULL, add_node },
    { "dev", "logs", "NODE [-f]", "Print the log of a node", "tidectl dev logs storage-1 -f",
        logs_flags, 1, 1, NULL, logs },
    { 0 },
};

const struct tool_command tool_cmd_hidden[] = {
    { "dev", "supervise", "--lock FD", "Run the supervisor (internal: `dev up` starts it)",
        "tidectl dev up", supervise_flags, 0, 0, NULL, supervise },
    { "dev", "provision", "",
        "Run the provisioner (internal: the supervisor of `dev up --elastic` starts it)",
        "tidectl dev up --elastic", NULL, 0, 0, NULL, dev_elastic_provision },
    { "dev", "console-api", "--meta HOST:PORT --tls DIR",
        "Serve one request of the console's API (internal: a metadata node starts it)",
        "tidectl dev console-api --openapi", api_serve_flags, 0, 0, NULL, api_serve },
    { "dev", "man", "DIR", "Write the man pages into DIR (internal: `cmake --install` runs it)",
        "tidectl dev man /usr/local/share/man/man1", NULL, 1, 1, NULL, cli_man_write },
    { 0 },
};
