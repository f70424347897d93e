/* tidectl dev: a cluster on one machine. All but `up` give orders to its supervisor. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "base/text.h"
#include "net/rpc/meta_client.h"
#include "tools/admin/admin_limit.h"
#include "tools/api/api_route.h"
#include "tools/api/api_serve.h"
#include "tools/dev/dev_certificate.h"
#include "tools/dev/dev_check.h"
#include "tools/dev/dev_cluster.h"
#include "tools/dev/dev_elastic.h"
#include "tools/dev/dev_probe.h"
#include "tools/dev/dev_spawn.h"
#include "tools/dev/dev_supervisor.h"
#include "tools/dev/dev_up.h"
#include "tools/tidectl/cli/cli_man.h"
#include "tools/tidectl/tool_print.h"

#define DOWN_TIMEOUT_MS 90000u /* longer than the supervisor waits for all three roles */
#define KILL_TIMEOUT_MS 15000u
#define FOLLOW_NS       (100u * 1000 * 1000)

static int not_running(const struct dev_cluster *cluster, const char *what)
{
    return tool_fail(ADMIN_UNREACHABLE, what, "`tidectl dev up` starts it",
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
        return tool_fail(ADMIN_UNCERTAIN, what, "`tidectl dev status` shows what happened",
            "the supervisor did not respond");
    if (!json_get_bool(*out, "ok", false))
        return tool_fail(ADMIN_FAILED, what, NULL, "%s",
            json_get_text(*out, "error", "the supervisor refused the request"));
    return ADMIN_DONE;
}

/* For -o json. `node` may be NULL. */
static int outcome_print(struct admin *admin, const char *node, const char *outcome)
{
    struct json_value *object = json_make_object();

    if (node != NULL)
        json_put_text(object, "node", node);
    json_put_text(object, "outcome", outcome);
    return tool_print_json(admin, object);
}

static int find_node(
    struct admin *admin, const char *name, struct dev_cluster *cluster, struct dev_node **out)
{
    ADMIN_TRY(dev_cluster_open(admin, cluster));
    *out = dev_node_find(cluster, name);
    if (*out == NULL)
        return tool_fail(
            ADMIN_NOT_FOUND, name, "`tidectl dev status` lists the nodes", "no such node");
    return ADMIN_DONE;
}

/* Returns the directory of this program, in which the roles' programs lie too. */
static const char *program_dir(void)
{
    static char path[ADMIN_PATH_BYTES];

    if (path[0] == 0 && readlink("/proc/self/exe", path, sizeof(path) - 1) > 0)
        *strrchr(path, '/') = 0;
    return path;
}

/* ---- up, down, status, env ------------------------------------------------------------------- */

static int up(struct admin *admin, const struct admin_args *args)
{
    struct dev_up_result result;

    ADMIN_TRY(dev_up(admin, args, program_dir(), &result));
    if (tool_is_json()) {
        struct json_value *object = json_make_object();

        json_put_text(object, "dir", result.dir);
        (void)tool_print_json(admin, object);
    } else {
        printf("%s\n", result.dir);
    }
    (void)fflush(stdout);
    dev_up_stay(admin, &result);
    return ADMIN_DONE;
}

/* Without a supervisor: what a killed one left, if nobody is about to start it again. */
static int end_left(struct admin *admin, struct dev_cluster *cluster)
{
    int lock, pid;

    if (!dev_spawn_lock(admin, cluster->dir, &lock, &pid))
        return tool_fail(ADMIN_CONFLICT, cluster->dir, "try again in a moment",
            "process %d has locked the directory and does not accept requests yet", pid);
    tool_say("the cluster is not running");
    int code = dev_spawn_end_left(admin, cluster);
    (void)close(lock);
    return code;
}

static int down(struct admin *admin, const struct admin_args *args)
{
    struct dev_cluster cluster;
    struct json_value *answer = NULL;
    char text[DEV_CONTROL_BYTES];
    bool wipes = admin_args_has(args, "wipe");

    ADMIN_TRY(dev_cluster_open(admin, &cluster));
    if (admin->is_dry_run)
        return tool_print_dry_run(admin, cluster.dir, wipes ? "stopped and removed" : "stopped");
    if (dev_supervisor_ask(cluster.dir, "status", admin_limit_call_ms(admin, 2000), text) ==
        STATUS_UNAVAILABLE)
        ADMIN_TRY(end_left(admin, &cluster));
    else
        ADMIN_TRY(order(&cluster, "dev down", "down",
            admin_limit_call_ms(admin, admin_args_number(args, "timeout", DOWN_TIMEOUT_MS)),
            &answer));
    if (wipes)
        ADMIN_TRY(dev_up_wipe(admin, cluster.dir));
    return tool_is_json() ? outcome_print(admin, NULL, wipes ? "removed" : "stopped") : ADMIN_DONE;
}

/* `kept`: what the supervisor says of it, or NULL. */
static struct json_value *node_json(const struct dev_node *node, const struct json_value *kept)
{
    struct json_value *object = json_make_object();
    char reason[256] = "stopped";
    bool is_ready = json_get_u64(kept, "pid", 0) > 0 && dev_probe_ready(node->http, 500, reason);

    json_put_text(object, "name", node->name);
    json_put_text(object, "role", dev_role_name(node->role));
    json_put_text(object, "state", json_get_text(kept, "state", "stopped"));
    json_put_u64(object, "pid", json_get_u64(kept, "pid", 0));
    if (tool_is_json())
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

static int check_ready(struct admin *admin, const struct dev_cluster *cluster)
{
    struct dev_client client;
    char reason[256];

    for (unsigned i = 0; i < cluster->node_count; i++) {
        const struct dev_node *node = &cluster->nodes[i];

        if (!dev_node_is_elastic(cluster, node) && !dev_probe_ready(node->http, 1000, reason))
            return tool_fail(ADMIN_CHECK_FAILED, node->name, "see `tidectl dev logs NODE`",
                "the node is not ready: %s", reason);
    }
    if (dev_client_load(admin, cluster, &client) != STATUS_OK)
        return tool_fail(ADMIN_CHECK_FAILED, "dev status", "try again in a moment",
            "`dev up` has not created the instance `default` yet");
    return ADMIN_DONE;
}

static int status(struct admin *admin, const struct admin_args *args)
{
    struct dev_cluster cluster;

    ADMIN_TRY(dev_cluster_open(admin, &cluster));
    struct json_value *answer =
        dev_supervisor_answer(cluster.dir, "status", admin_limit_call_ms(admin, 5000), NULL);
    struct json_value *object = json_make_object(), *nodes = json_make_array();
    json_put_text(object, "dir", cluster.dir);
    json_put_u64(object, "supervisor", json_get_u64(answer, "supervisor", 0));
    if (cluster.elastic.max_compute != 0)
        json_put_u64(object, "provisioner", json_get_u64(answer, "provisioner", 0));
    for (unsigned i = 0; i < cluster.node_count; i++)
        json_append(nodes, node_json(&cluster.nodes[i], json_at(json_get(answer, "nodes"), i)));
    json_put(object, "nodes", nodes);
    (void)tool_print(admin, columns, object, "nodes");
    if (answer == NULL)
        return not_running(&cluster, "dev status");
    return admin_args_has(args, "check") ? check_ready(admin, &cluster) : ADMIN_DONE;
}

static int print_environment(struct admin *admin, UNUSED const struct admin_args *args)
{
    struct dev_cluster cluster;
    struct dev_client client;

    ADMIN_TRY(dev_cluster_open(admin, &cluster));
    if (dev_client_load(admin, &cluster, &client) != STATUS_OK)
        return tool_fail(ADMIN_NOT_FOUND, "client.json", "`tidectl dev up` writes it",
            "the file is missing or invalid: the cluster may never have been ready");
    const char *endpoint = dev_node_endpoint(&cluster)->grpc;
    char ca[DEV_PATH_BYTES];
    dev_path(&cluster, ca, sizeof(ca), "ca.pem");
    const char *const variables[][2] = { { "TIDEMQ_ENDPOINT", endpoint },
        { "NAMESRV_ADDR", endpoint }, { "TIDEMQ_ACCESS_KEY", client.access_key },
        { "TIDEMQ_SECRET_KEY", client.secret_key }, { "TIDEMQ_CA", ca },
        { "TIDEMQ_DIR", cluster.dir } };
    if (tool_is_json()) {
        struct json_value *object = json_make_object();

        for (size_t i = 0; i < ARRAY_COUNT(variables); i++)
            json_put_text(object, variables[i][0], variables[i][1]);
        return tool_print_json(admin, object);
    }
    for (size_t i = 0; i < ARRAY_COUNT(variables); i++)
        printf("export %s='%s'\n", variables[i][0], variables[i][1]);
    return ADMIN_DONE;
}

/* ---- faults ---------------------------------------------------------------------------------- */

static uint64_t order_timeout_ms(struct admin *admin, const struct admin_args *args)
{
    return admin_limit_call_ms(admin, admin_args_number(args, "timeout", KILL_TIMEOUT_MS));
}

static int kill_node(struct admin *admin, const struct admin_args *args)
{
    const char *name = args->words[0];
    const char *signal_name = admin_args_text(args, "signal", "KILL");
    struct dev_cluster cluster;
    struct dev_node *node;
    struct json_value *answer = NULL;
    char text[DEV_ORDER_BYTES];

    ADMIN_TRY(find_node(admin, name, &cluster, &node));
    if (dev_control_signal(signal_name) == 0)
        return tool_fail(ADMIN_USAGE, "--signal", "use KILL, TERM, STOP or CONT",
            "\"%s\" is not a supported signal", signal_name);
    if (admin->is_dry_run) {
        (void)text_format(text, sizeof(text), "sent the signal %s", signal_name);
        return tool_print_dry_run(admin, name, text);
    }
    (void)text_format(text, sizeof(text), "kill %s %s", node->name, signal_name);
    ADMIN_TRY(order(&cluster, name, text, order_timeout_ms(admin, args), &answer));
    bool is_leaving = json_get_bool(answer, "leaving", false);
    bool is_unchanged = json_get_bool(answer, "unchanged", false);
    if (tool_is_json())
        return outcome_print(admin, name,
            is_leaving     ? "leaving"
            : is_unchanged ? "unchanged"
                           : "signalled");
    if (is_leaving)
        printf("%s is leaving: it hands over its shards and forwards requests for its remaining "
               "clients; `tidectl dev status` shows when it has stopped\n",
            name);
    else
        printf("%s %s\n", name, is_unchanged ? "unchanged: the node was not running" : signal_name);
    return ADMIN_DONE;
}

/* Has the supervisor start a node, waits until it is ready, and says `done` with the time since
 * `begun_ns`. */
static int bring(struct admin *admin, const struct admin_args *args,
    const struct dev_cluster *cluster, const struct dev_node *node, const char *text,
    const char *done, uint64_t begun_ns)
{
    struct json_value *answer;
    char reason[256] = "";

    ADMIN_TRY(order(cluster, node->name, text, order_timeout_ms(admin, args), &answer));
    if (!admin_args_has(args, "no-wait") &&
        !dev_up_wait_ready(admin, node->http, admin_deadline_ns(admin), reason))
        return tool_fail(ADMIN_UNREACHABLE, node->name, "see `tidectl dev logs NODE`",
            "the node was started, but was not ready in time: %s", reason);
    if (tool_is_json())
        return outcome_print(
            admin, node->name, json_get_bool(answer, "unchanged", false) ? "unchanged" : done);
    printf("%s %s %" PRIu64 " ms\n", node->name,
        json_get_bool(answer, "unchanged", false) ? "unchanged: the node is already running" : done,
        (env_now_ns(admin->env) - begun_ns) / 1000000u);
    return ADMIN_DONE;
}

/* With --no-wait the supervisor tries until the port is free. */
static int check_ports(
    struct admin *admin, const struct admin_args *args, const struct dev_node *node)
{
    if (admin_args_has(args, "no-wait"))
        return ADMIN_DONE;
    return dev_check_node_ports(admin, node,
        "with --no-wait, the node starts when the port is free; `dev "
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

static int start_node(struct admin *admin, const struct admin_args *args)
{
    struct dev_cluster cluster;
    struct dev_node *node;
    char text[DEV_ORDER_BYTES];

    ADMIN_TRY(find_node(admin, args->words[0], &cluster, &node));
    if (stays_down(&cluster, node))
        ADMIN_TRY(check_ports(admin, args, node));
    if (admin->is_dry_run)
        return tool_print_dry_run(admin, node->name, "started");
    (void)text_format(text, sizeof(text), "start %s", node->name);
    return bring(admin, args, &cluster, node, text, "started", env_now_ns(admin->env));
}

static int add_node(struct admin *admin, const struct admin_args *args)
{
    struct dev_cluster cluster;
    enum meta_role role;
    char text[DEV_ORDER_BYTES];
    uint64_t begun_ns = env_now_ns(admin->env);

    if (!dev_role_parse(args->words[0], &role))
        return tool_fail(ADMIN_USAGE, "dev add",
            "use `dev add compute`, `dev add storage` or `dev add meta`", "unknown role %s",
            args->words[0]);
    ADMIN_TRY(dev_cluster_open(admin, &cluster));
    if (cluster.node_count == DEV_NODES_MAX)
        return tool_fail(ADMIN_REFUSED, "dev add", NULL, "a dev cluster can have at most %u nodes",
            DEV_NODES_MAX);
    if (role == META_ROLE_META && dev_role_count(&cluster, role) == META_CLIENT_ADDRESSES_MAX)
        return tool_fail(ADMIN_REFUSED, "dev add", NULL,
            "a dev cluster can have at most %u metadata nodes, including removed ones",
            META_CLIENT_ADDRESSES_MAX);
    struct dev_node *node = dev_node_add(admin, &cluster, role);
    dev_cluster_place(&cluster);
    ADMIN_TRY(check_ports(admin, args, node));
    if (admin->is_dry_run)
        return tool_print_dry_run(admin, node->name, "added");
    ADMIN_TRY(dev_certificate_join(admin, &cluster, node, text));
    return bring(admin, args, &cluster, node, text, "added", begun_ns);
}

static int logs(struct admin *admin, const struct admin_args *args)
{
    struct dev_cluster cluster;
    struct dev_node *node;
    char path[DEV_PATH_BYTES], block[16384];

    ADMIN_TRY(find_node(admin, args->words[0], &cluster, &node));
    dev_path(&cluster, path, sizeof(path), "%s/log", node->name);
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return tool_fail(ADMIN_NOT_FOUND, path, NULL, "%s", strerror(errno));
    (void)signal(SIGPIPE, SIG_DFL); /* `| head` ends it */
    for (;;) {
        ssize_t got = read(file, block, sizeof(block));

        if (got > 0) {
            (void)fwrite(block, 1, (size_t)got, stdout);
            continue;
        }
        (void)fflush(stdout);
        if (got < 0 || !admin_args_has(args, "follow") || admin_limit_is_over(admin))
            break;
        (void)admin_wait(admin, env_now_ns(admin->env) + FOLLOW_NS);
    }
    (void)close(file);
    return ADMIN_DONE;
}

static int supervise(struct admin *admin, const struct admin_args *args)
{
    return dev_supervisor_run(admin, program_dir(), admin_dir(admin),
        (int)admin_args_number(args, "lock", 0), admin_args_has(args, "with-parent"));
}

/* ---- commands -------------------------------------------------------------------------------- */

static const struct admin_flag down_flags[] = {
    ADMIN_FLAG(BOOL, "wipe", "", "also delete the directory, with all messages"),
    { 0 },
};
static const struct admin_flag status_flags[] = {
    ADMIN_FLAG(BOOL, "check", "", "exit with 9 if a node is not ready"),
    { 0 },
};
static const struct admin_flag kill_flags[] = {
    ADMIN_FLAG(TEXT, "signal", "NAME", "KILL (default), TERM, STOP or CONT", .choices = "KILL|TERM|STOP|CONT"),
    { 0 },
};
static const struct admin_flag start_flags[] = {
    ADMIN_FLAG(BOOL, "no-wait", "", "do not wait until the node is ready"),
    { 0 },
};
static const struct admin_flag logs_flags[] = {
    ADMIN_FLAG(BOOL, "follow", "", "keep printing new lines", .letter = 'f'),
    { 0 },
};
static const struct admin_flag supervise_flags[] = {
    ADMIN_FLAG(NUMBER, "lock", "FD", "file descriptor of the directory's lock"),
    ADMIN_FLAG(BOOL, "with-parent", "", "exit when the parent process exits"),
    { 0 },
};

const struct tool_command tool_cmd_dev[] = {
    TOOL_COMMAND(up, "dev", "up", "[--detach] [--dir D] [--port-base P] [--reset]",
        "Create or resume a cluster on this machine, and wait until it accepts messages",
        "tidectl dev up --detach", dev_up_flags, 0, 0, .is_unlimited = true,
        .no_dry_run = "`tidectl dev status` shows the running nodes"),
    TOOL_COMMAND(down, "dev", "down", "[--wipe]",
        "Stop the cluster gracefully: first compute, then storage, then metadata nodes",
        "tidectl dev down", down_flags, 0, 0),
    TOOL_COMMAND(status, "dev", "status", "", "Show the nodes, their processes and their ports",
        "tidectl dev status -o json", status_flags, 0, 0, .is_view = true),
    TOOL_COMMAND(print_environment, "dev", "env", "",
        "Print the endpoint and the credentials as shell exports", "eval \"$(tidectl dev env)\"",
        NULL, 0, 0),
    TOOL_COMMAND(kill_node, "dev", "kill", "NODE [--signal KILL|TERM|STOP|CONT]",
        "Send a signal to a node; a killed node stays down until `dev start`",
        "tidectl dev kill compute-1", kill_flags, 1, 1),
    TOOL_COMMAND(start_node, "dev", "start", "NODE [--no-wait]",
        "Start a stopped node again, with its data", "tidectl dev start compute-1", start_flags, 1,
        1),
    TOOL_COMMAND(add_node, "dev", "add", "compute|storage|meta [--no-wait]",
        "Add a node of the given role to the cluster and start it", "tidectl dev add compute",
        start_flags, 1, 1),
    TOOL_COMMAND(logs, "dev", "logs", "NODE [-f]", "Print the log of a node",
        "tidectl dev logs storage-1 -f", logs_flags, 1, 1,
        .no_json = "log lines consist of key=value pairs"),
    { 0 },
};

static const struct admin_flag console_api_flags[] = {
    ADMIN_FLAG(BOOL, "openapi", "", "print the routes as OpenAPI paths, and serve no request"),
    { 0 },
};

static int console_api(struct admin *admin, const struct admin_args *args)
{
    if (admin_args_has(args, "openapi"))
        return tool_print_json(admin, api_openapi_paths());
    api_serve(admin);
    return ADMIN_DONE;
}

const struct tool_command tool_cmd_hidden[] = {
    TOOL_COMMAND(supervise, "dev", "supervise", "--lock FD",
        "Run the supervisor (internal: `dev up` starts it)", "tidectl dev up", supervise_flags, 0,
        0),
    TOOL_COMMAND(dev_elastic_provision, "dev", "provision", "",
        "Run the provisioner (internal: the supervisor of `dev up --elastic` starts it)",
        "tidectl dev up --elastic", NULL, 0, 0),
    TOOL_COMMAND(console_api, "dev", "console-api", "--meta HOST:PORT --tls DIR",
        "Serve one request of the console's API (internal: a metadata node starts it)",
        "tidectl dev console-api --openapi", console_api_flags, 0, 0),
    TOOL_COMMAND(cli_man_write, "dev", "man", "DIR",
        "Write the man pages into DIR (internal: `cmake --install` runs it)",
        "tidectl dev man /usr/local/share/man/man1", NULL, 1, 1),
    TOOL_COMMAND(cli_man_print_reference, "dev", "reference", "",
        "Print the commands and flags as Markdown (internal: tools/gendocs runs it)",
        "tidectl dev reference", NULL, 0, 0),
    { 0 },
};
