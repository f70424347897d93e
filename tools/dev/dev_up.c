/* Making, resuming and starting a cluster; see dev_up.h. */
#include "tools/dev/dev_up.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/text.h"
#include "tools/admin/admin_file.h"
#include "tools/dev/dev_certificate.h"
#include "tools/dev/dev_check.h"
#include "tools/dev/dev_count.h"
#include "tools/dev/dev_elastic.h"
#include "tools/dev/dev_first.h"
#include "tools/dev/dev_probe.h"
#include "tools/dev/dev_settings.h"
#include "tools/dev/dev_spawn.h"
#include "tools/dev/dev_supervisor.h"

#define UP_TIMEOUT_MS   30000u
#define STOP_TIMEOUT_MS 90000u
#define POLL_NS         (4u * 1000 * 1000)
#define JOIN_POLL_MS    20u
#define LOOK_NS         50000000u /* between two looks at the processes */
#define EXITS_MAX       3         /* a node that ended so often will not come */

struct up {
    struct admin *admin;
    const struct admin_args *args;
    const char *program_dir;
    struct dev_cluster cluster;
    struct dev_count count; /* of a new one */
    struct dev_first first;
    uint64_t begun_ns;
    pid_t supervisor;
    int lock;
    struct dev_settings settings;
    bool is_removed[DEV_NODES_MAX];
    bool is_new, is_detached, is_running;
};

/* Reports how long a step has taken since *from_ns, and begins the next step. */
static void step_end(const struct up *up, const char *step, uint64_t *from_ns)
{
    uint64_t now_ns = env_now_ns(up->admin->env);

    admin_note(up->admin, "%-23s %5" PRIu64 " ms", step, (now_ns - *from_ns) / 1000000u);
    *from_ns = now_ns;
}

/* ---- directory ------------------------------------------------------------------------------- */

static int wipe_visit(const char *path, const struct stat *found, int kind, struct FTW *at)
{
    (void)found;
    (void)kind;
    (void)at;
    return remove(path);
}

int dev_up_wipe(struct admin *admin, const char *dir)
{
    if (nftw(dir, wipe_visit, 32, FTW_DEPTH | FTW_PHYS | FTW_MOUNT) == 0 || errno == ENOENT)
        return ADMIN_DONE;
    return admin_fail(
        admin, ADMIN_FAILED, dir, NULL, "cannot delete the directory: %s", strerror(errno));
}

static int make_parents(struct admin *admin, const char *dir)
{
    char path[ADMIN_PATH_BYTES];

    if (!text_copy(path, sizeof(path) - 64, bytes_from_text(dir)))
        return admin_fail(admin, ADMIN_USAGE, "--dir", NULL, "the path is too long");
    for (char *at = path + 1;; at++) {
        if (*at != '/' && *at != 0)
            continue;
        char was = *at;
        *at = 0;
        int code = dev_folder_make(admin, path);
        if (code != ADMIN_DONE || was == 0)
            return code;
        *at = was;
    }
}

/* Who has it already: its process in *pid, and the code is ADMIN_DONE. */
static int take_lock(struct up *up, const char *dir, int *pid)
{
    if (dev_spawn_lock(up->admin, dir, &up->lock, pid) || *pid > 0)
        return ADMIN_DONE;
    return admin_fail(up->admin, ADMIN_DENIED, dir, "choose another directory with --dir",
        "tidemq.lock: %s", errno == ELOOP ? "the file is a symbolic link" : strerror(errno));
}

/* ---- a cluster that runs: it is left alone, and the flags are compared with it --------------- */

/* Until the supervisor answers and the first things are made. */
static int wait_made(struct up *up, int pid, uint64_t *keeper)
{
    const char *dir = admin_dir(up->admin);
    char error[DEV_ERROR_BYTES];
    struct dev_client client;

    do {
        struct json_value *status = dev_supervisor_answer(dir, "status", 1000, NULL);
        bool is_leaving = json_get_bool(status, "goingDown", false);

        *keeper = json_get_u64(status, "supervisor", *keeper);
        json_release(status);
        if (is_leaving)
            return admin_fail(up->admin, ADMIN_CONFLICT, dir, "try again in a moment",
                "the cluster is shutting down");
        if (*keeper != 0 && dev_cluster_load(up->admin, dir, &up->cluster, error) == STATUS_OK &&
            dev_client_load(up->admin, &up->cluster, &client) == STATUS_OK)
            return ADMIN_DONE;
    } while (admin_pause(up->admin, JOIN_POLL_MS, up->first.deadline_ns));
    return admin_fail(up->admin, ADMIN_CONFLICT, dir,
        "see `tidectl dev status`, or choose another directory with --dir",
        "process %d has locked the directory and was not ready in time", pid);
}

static int differs(struct admin *admin, const char *flag, const char *running, const char *asked)
{
    return admin_fail(admin, ADMIN_CONFLICT, flag, DEV_HINT_DOWN,
        "the cluster runs with %s, not %s", running[0] == 0 ? "none" : running,
        asked[0] == 0 ? "none" : asked);
}

/* Every difference is said. */
static int compare(
    struct admin *admin, const struct admin_args *args, const struct dev_cluster *cluster)
{
    const char *advertise = admin_args_text(args, "advertise", cluster->advertise);
    uint64_t port_base = admin_args_number(args, "port-base", cluster->port_base);
    char running[32], asked[32];
    int code = dev_count_compare(admin, args, cluster);

    (void)text_format(running, sizeof(running), "%" PRIu64, cluster->port_base);
    (void)text_format(asked, sizeof(asked), "%" PRIu64, port_base);
    if (admin_args_has(args, "reset"))
        code = admin_fail(admin, ADMIN_CONFLICT, "--reset", "run `tidectl dev down` first",
            "the cluster is running");
    if (port_base != cluster->port_base)
        code = differs(
            admin, "--port-base", cluster->port_base == 0 ? "the default ports" : running, asked);
    if (strcmp(advertise, cluster->advertise) != 0)
        code = differs(admin, "--advertise", cluster->advertise, advertise);
    if (dev_elastic_compare(admin, args, &cluster->elastic) != ADMIN_DONE)
        code = ADMIN_CONFLICT;
    if (admin_args_has(args, "allow-clear") && !cluster->allow_clear)
        code = admin_fail(admin, ADMIN_CONFLICT, "--allow-clear", DEV_HINT_DOWN,
            "the cluster is already running without this flag");
    if (admin_args_has(args, "insecure") && !cluster->is_insecure)
        code = admin_fail(admin, ADMIN_CONFLICT, "--insecure", DEV_HINT_DOWN,
            "the cluster is already running without this flag");
    return code;
}

static void say_container(struct admin *admin, const struct dev_cluster *cluster)
{
    admin_note(admin,
        "classic routes          name %s; if clients cannot reach that, first request "
        "http://HOST:MAPPED_PORT/rocketmq/nsaddr from their host",
        cluster->advertise);
    admin_note(admin,
        "WARNING: this cluster is open. Anyone who can reach its ports can read, change "
        "and delete all its data. Use it only for development and tests.");
}

/* What is open beyond the default, a line each. */
static void say_open(struct admin *admin, const struct dev_cluster *cluster)
{
    if (cluster->is_container) {
        say_container(admin, cluster);
        return;
    }
    if (cluster->advertise[0] != 0)
        admin_note(admin,
            "advertised              %s  (kept for later starts; --advertise= removes it)",
            cluster->advertise);
    if (cluster->elastic.max_compute != 0)
        admin_note(admin,
            "elastic                 %" PRIu64 " to %" PRIu64
            " compute nodes, depending on the traffic",
            cluster->elastic.min_compute, cluster->elastic.max_compute);
    if (cluster->elastic.max_storage != 0)
        admin_note(admin,
            "elastic storage         up to %" PRIu64 " storage nodes, as the disks fill",
            cluster->elastic.max_storage);
    if (cluster->elastic.max_compute > 1 && !dev_cluster_is_local(cluster))
        admin_note(admin,
            "further nodes           each adds 100 to the port; clients must be able to reach "
            "these ports");
    if (cluster->elastic.max_compute == 0 && !dev_cluster_is_local(cluster) &&
        dev_role_count(cluster, META_ROLE_COMPUTE) > 1)
        admin_note(admin,
            "further nodes           on loopback: other machines need --elastic, or an "
            "instance with --route access-point");
    if (cluster->allow_clear)
        admin_note(
            admin, "allow-clear             credentials may cross the network in clear text");
    if (cluster->is_insecure)
        admin_note(admin, "insecure                no credentials are required");
}

static void say_held(struct up *up)
{
    const struct dev_cluster *cluster = &up->cluster;

    for (const struct dev_node *node = cluster->nodes; node < cluster->nodes + cluster->node_count;
        node++) {
        if (node->is_held && !dev_node_is_elastic(cluster, node) &&
            !dev_first_is_removed(&up->first, node))
            admin_note(up->admin, "WARNING: %s is stopped. `tidectl dev start %s` starts it.",
                node->name, node->name);
    }
}

/* `pid` has the directory's lock: another `dev up`, or a supervisor that may take no orders. */
static int join(struct up *up, int pid)
{
    const struct dev_cluster *cluster = &up->cluster;
    char reason[256] = "";
    uint64_t keeper = 0;

    ADMIN_TRY(wait_made(up, pid, &keeper));
    int code = compare(up->admin, up->args, cluster);
    if (up->settings.is_given &&
        dev_settings_compare(up->admin, &up->settings, cluster) != ADMIN_DONE)
        code = ADMIN_CONFLICT;
    int region = dev_first_region(&up->first, admin_args_text(up->args, "region", NULL), true);
    if (code != ADMIN_DONE || region != ADMIN_DONE)
        return code != ADMIN_DONE ? code : region;
    for (const struct dev_node *node = cluster->nodes; node < cluster->nodes + cluster->node_count;
         node++) {
        if (node->role == META_ROLE_COMPUTE && !node->is_held &&
            !dev_node_is_elastic(cluster, node) &&
            !dev_up_wait_ready(up->admin, node->http, up->first.deadline_ns, reason))
            return admin_fail(up->admin, ADMIN_UNREACHABLE, node->name,
                "see `tidectl dev logs NODE`",
                "the cluster is running, but this node is not ready: %s", reason);
    }
    admin_note(up->admin,
        "already running         the supervisor is process %" PRIu64
        "; `tidectl dev down` stops the cluster",
        keeper);
    say_held(up);
    say_open(up->admin, cluster);
    return ADMIN_DONE;
}

/* ---- settings -------------------------------------------------------------------------------- */

/* A container's address changes between starts, so it is never remembered. */
static void advertise_container(struct dev_cluster *cluster)
{
    char host[ENV_HOST_BYTES_MAX];

    dev_cluster_place(cluster);
    dev_probe_own_address(host, sizeof(host));
    (void)text_format(cluster->advertise, sizeof(cluster->advertise), "%s%s", host,
        strrchr(dev_node_endpoint(cluster)->listen, ':'));
}

/* What the flags say now goes before what the directory remembers. */
static int apply_flags(struct up *up)
{
    struct dev_cluster *cluster = &up->cluster;
    const char *advertise =
        admin_args_text(up->args, "advertise", cluster->is_container ? "" : cluster->advertise);

    cluster->port_base = admin_args_number(up->args, "port-base", cluster->port_base);
    if (cluster->port_base != 0 && (cluster->port_base < 1024 || cluster->port_base > 65000))
        return admin_fail(
            up->admin, ADMIN_USAGE, "--port-base", NULL, "the value must be from 1024 to 65000");
    if (advertise[0] != 0 && !dev_host_of(advertise).is_valid)
        return admin_fail(up->admin, ADMIN_USAGE, "--advertise",
            "for example, mq.example.com:8081 or [2001:db8::1]:8081",
            "\"%s\" is not a valid HOST:PORT", advertise);
    if (advertise != cluster->advertise)
        (void)text_copy(cluster->advertise, sizeof(cluster->advertise), bytes_from_text(advertise));
    /* What opens the cluster holds for the start that asks for it. */
    if (cluster->allow_clear && !admin_args_has(up->args, "allow-clear"))
        admin_note(up->admin, "note: --allow-clear of the last start no longer applies");
    cluster->allow_clear = admin_args_has(up->args, "allow-clear");
    cluster->is_insecure = admin_args_has(up->args, "insecure");
    cluster->is_container = admin_args_has(up->args, "container");
    if (cluster->is_container && cluster->advertise[0] == 0)
        advertise_container(cluster);
    if (cluster->is_insecure && !cluster->is_container && !dev_cluster_is_local(cluster))
        return admin_fail(up->admin, ADMIN_USAGE, "--insecure",
            "--advertise= removes the advertised address",
            "without credentials, any host that can reach %s could read and write messages",
            cluster->advertise);
    if (cluster->elastic.max_compute != 0 && !admin_args_has(up->args, "elastic"))
        admin_note(up->admin,
            "note: --elastic of the last start no longer applies: all compute nodes run");
    int code = dev_elastic_parse(up->admin, up->args, cluster);
    if (dev_settings_number(&up->settings, META_ROLE_META, "node-tps") != 0) {
        if (admin_args_has(up->args, "node-tps"))
            return admin_fail(up->admin, ADMIN_USAGE, "--node-tps", "use only one of them",
                "the file of --config also sets node-tps");
        cluster->elastic.node_tps = 0; /* a value from an earlier start would override the file */
    }
    cluster->is_single = dev_cluster_has_one_compute(cluster);
    dev_cluster_place(cluster);
    return code;
}

static int load_or_make(struct up *up, const char *dir)
{
    char error[DEV_ERROR_BYTES] = "";
    enum status status = dev_cluster_load(up->admin, dir, &up->cluster, error);

    if (status == STATUS_OK)
        return dev_count_compare(up->admin, up->args, &up->cluster);
    if (status != STATUS_NOT_FOUND)
        return admin_fail(up->admin, ADMIN_FAILED, dir, DEV_HINT_RESET,
            "cluster.json cannot be used: %s", error[0] != 0 ? error : status_text(status));
    up->is_new = true;
    up->cluster.uuid = admin_secret_uuid(up->admin);
    dev_count_make(up->admin, &up->count, &up->cluster);
    return ADMIN_DONE;
}

static int begin_anew(struct up *up, const char *dir)
{
    char error[DEV_ERROR_BYTES];
    int code = ADMIN_DONE, pid = 0;

    if (dev_cluster_load(up->admin, dir, &up->cluster, error) == STATUS_OK)
        code = dev_spawn_end_left(up->admin, &up->cluster);
    if (code == ADMIN_DONE)
        code = dev_up_wipe(up->admin, dir); /* the lock goes with it, and is taken again */
    if (code == ADMIN_DONE)
        code = make_parents(up->admin, dir);
    (void)close(up->lock);
    ADMIN_TRY(code);
    ADMIN_TRY(take_lock(up, dir, &pid));
    if (pid > 0)
        return admin_fail(up->admin, ADMIN_CONFLICT, dir, NULL,
            "process %d has locked the directory in the meantime", pid);
    return ADMIN_DONE;
}

static int prepare(struct up *up)
{
    const char *dir = admin_dir(up->admin);
    int pid = 0;

    if (admin_args_has(up->args, "container") && !admin_args_has(up->args, "insecure"))
        return admin_fail(up->admin, ADMIN_USAGE, "--container", "add --insecure to accept this",
            "any host that can reach the ports could read, change and delete all data");
    ADMIN_TRY(dev_count_parse(up->admin, up->args, &up->count));
    ADMIN_TRY(dev_settings_read(up->admin, up->args, &up->settings));
    ADMIN_TRY(dev_check_programs(up->admin, up->program_dir));
    ADMIN_TRY(make_parents(up->admin, dir));
    ADMIN_TRY(admin_dir_check(up->admin, dir));
    struct admin_contents contents = admin_dir_contents(dir);
    if (contents.has_some && !contents.has_lock) /* even a start that was cut off leaves that */
        return admin_fail(up->admin, ADMIN_CONFLICT, dir, "choose an empty directory with --dir",
            "the directory is not empty and contains no cluster");
    ADMIN_TRY(take_lock(up, dir, &pid));
    up->is_running = pid > 0;
    if (up->is_running && admin_args_has(up->args, "container"))
        return admin_fail(up->admin, ADMIN_CONFLICT, dir, "stop it, or use another volume",
            "a cluster is already running in this directory, possibly in another container");
    if (up->is_running)
        return join(up, pid);
    if (admin_args_has(up->args, "reset"))
        ADMIN_TRY(begin_anew(up, dir));
    ADMIN_TRY(load_or_make(up, dir));
    ADMIN_TRY(dev_spawn_end_left(up->admin, &up->cluster));
    ADMIN_TRY(apply_flags(up));
    ADMIN_TRY(dev_check_space(up->admin, dir));
    ADMIN_TRY(dev_check_ports(up->admin, &up->cluster));
    ADMIN_TRY(dev_certificate_make(up->admin, &up->cluster, up->is_new));
    ADMIN_TRY(dev_settings_write(up->admin, &up->settings, &up->cluster));
    enum status status = dev_cluster_save(up->admin, &up->cluster);
    if (status != STATUS_OK)
        return admin_fail(
            up->admin, admin_code_of(status), dir, NULL, "cluster.json: %s", status_text(status));
    return ADMIN_DONE;
}

/* ---- supervisor ------------------------------------------------------------------------------ */

NO_RETURN static void supervisor_run(struct up *up)
{
    char path[DEV_PATH_BYTES], program[ADMIN_PATH_BYTES + 16], lock[16];

    dev_path(&up->cluster, path, sizeof(path), "supervisor.log");
    dev_spawn_log_to(path);
    (void)setsid();
    if (fcntl(up->lock, F_SETFD, 0) != 0)
        _exit(127);
    (void)text_format(program, sizeof(program), "%s/tidectl", up->program_dir);
    (void)text_format(lock, sizeof(lock), "%d", up->lock);
    (void)execl(program, "tidectl", "dev", "supervise", "--dir", up->cluster.dir, "--lock", lock,
        up->is_detached ? (char *)NULL : "--with-parent", (char *)NULL);
    _exit(127);
}

static int start(struct up *up)
{
    up->supervisor = fork();
    if (up->supervisor == 0)
        supervisor_run(up);
    (void)close(up->lock);
    if (up->supervisor < 0)
        return admin_fail(up->admin, ADMIN_FAILED, "dev up", NULL, "cannot create a process: %s",
            strerror(errno));
    return ADMIN_DONE;
}

/* ---- waiting --------------------------------------------------------------------------------- */

/* The last line of a node's log that is not an event below ERROR: what it said when it gave up. */
static void last_words(const struct up *up, const char *node, char *out, size_t out_bytes)
{
    char path[DEV_PATH_BYTES], line[1024];

    out[0] = 0;
    dev_path(&up->cluster, path, sizeof(path), "%s/log", node);
    FILE *file = fopen(path, "re");
    while (file != NULL && fgets(line, sizeof(line), file) != NULL) {
        line[strcspn(line, "\n")] = 0;
        if (strncmp(line, "tidemq-", 7) == 0 || strstr(line, " ERROR ") != NULL || out[0] == 0)
            (void)text_copy(out, out_bytes, bytes_from_text(line));
    }
    if (file != NULL)
        (void)fclose(file);
}

/* Metadata never takes a removed node back, so it ends at each start: it is held down, and
 * the cluster starts without it. */
static bool hold_if_removed(struct up *up, unsigned index)
{
    const struct dev_node *node = &up->cluster.nodes[index];
    char order[DEV_ORDER_BYTES];

    if (up->is_removed[index] || node->role == META_ROLE_META ||
        !dev_first_is_removed(&up->first, node))
        return up->is_removed[index];
    up->is_removed[index] = true;
    (void)text_format(order, sizeof(order), "kill %s KILL", node->name);
    json_release(dev_supervisor_answer(up->cluster.dir, order, STOP_TIMEOUT_MS, NULL));
    admin_note(up->admin,
        "note: %s was removed and stays down; `tidectl dev add %s` creates a new node", node->name,
        node->role == META_ROLE_STORAGE ? "storage" : "compute");
    return true;
}

/* A node that ends again and again, or no supervisor at all. An enum admin_code. */
static int look_at_processes(struct up *up)
{
    char words[600];
    int code = ADMIN_DONE;

    if (waitpid(up->supervisor, NULL, WNOHANG) != 0)
        return admin_fail(up->admin, ADMIN_FAILED, up->cluster.dir,
            "supervisor.log in this directory says why", "the supervisor exited");
    /* Without an answer it is still coming. */
    struct json_value *status = dev_supervisor_answer(up->cluster.dir, "status", 1000, NULL);
    for (unsigned i = 0; code == ADMIN_DONE && i < up->cluster.node_count; i++) {
        const char *name = up->cluster.nodes[i].name;
        uint64_t exits = json_get_u64(json_at(json_get(status, "nodes"), i), "exits", 0);

        if (exits == 0 || hold_if_removed(up, i) || exits < EXITS_MAX)
            continue;
        last_words(up, name, words, sizeof(words));
        code = admin_fail(up->admin, ADMIN_FAILED, name,
            "`tidectl dev logs NODE` shows the whole log", "the node keeps exiting: %s", words);
    }
    json_release(status);
    return code;
}

static int wait_ready(struct up *up, unsigned index)
{
    const struct dev_node *node = &up->cluster.nodes[index];
    char reason[256];

    for (;;) {
        uint64_t look_ns = u64_min(env_now_ns(up->admin->env) + LOOK_NS, up->first.deadline_ns);

        if (up->is_removed[index] || dev_up_wait_ready(up->admin, node->http, look_ns, reason))
            return ADMIN_DONE;
        ADMIN_TRY(look_at_processes(up));
        if (look_ns == up->first.deadline_ns)
            return admin_fail(up->admin, ADMIN_UNREACHABLE, node->name,
                "see `tidectl dev logs NODE`", "the node was not ready in time: %s", reason);
    }
}

bool dev_up_wait_ready(struct admin *admin, const char *address, uint64_t deadline_ns, char *reason)
{
    while (!dev_probe_ready(address, 1000, reason)) {
        if (env_now_ns(admin->env) >= deadline_ns)
            return false;
        (void)admin_wait(admin, env_now_ns(admin->env) + POLL_NS);
    }
    return true;
}

static int wait_role(struct up *up, enum meta_role role)
{
    for (unsigned i = 0; i < up->cluster.node_count; i++) {
        const struct dev_node *node = &up->cluster.nodes[i];

        if (node->role == role && !dev_node_is_elastic(&up->cluster, node))
            ADMIN_TRY(wait_ready(up, i));
    }
    return ADMIN_DONE;
}

static int wait_all(struct up *up)
{
    struct dev_client client;
    uint64_t from_ns = env_now_ns(up->admin->env);
    bool is_made = dev_client_load(up->admin, &up->cluster, &client) == STATUS_OK;

    if (is_made && dev_client_save(up->admin, &up->cluster, &client) != STATUS_OK)
        return admin_fail(up->admin, ADMIN_FAILED, "client.json", NULL, "cannot write the file");
    if (!is_made) {
        ADMIN_TRY(wait_role(up, META_ROLE_META));
        step_end(up, "metadata service ready", &from_ns);
    }
    ADMIN_TRY(wait_role(up, META_ROLE_STORAGE));
    ADMIN_TRY(wait_role(up, META_ROLE_COMPUTE));
    ADMIN_TRY(dev_first_region(&up->first, admin_args_text(up->args, "region", NULL), false));
    if (!is_made) { /* all are there: shards are spread over them */
        step_end(up, "storage, compute ready", &from_ns);
        ADMIN_TRY(dev_first_make(&up->first, &up->settings));
        step_end(up, "instance, user, topic", &from_ns);
    }
    ADMIN_TRY(dev_first_reach(&up->first, is_made));
    step_end(up, "shards are served", &from_ns);
    if (!is_made)
        dev_first_ids(&up->first);
    return ADMIN_DONE;
}

/* ---- the end of it --------------------------------------------------------------------------- */

static void remember_context(struct up *up)
{
    struct admin_context context = { .meta = "" };

    dev_count_meta(&up->cluster, false, context.meta, sizeof(context.meta));
    dev_path(&up->cluster, context.tls, sizeof(context.tls), "operator");
    dev_path(&up->cluster, context.client, sizeof(context.client), "client.json");
    admin_context_write(up->admin, "dev", &context);
}

static void stop(struct admin *admin, const char *dir)
{
    char answer[DEV_CONTROL_BYTES];

    if (dev_supervisor_ask(dir, "down", STOP_TIMEOUT_MS, answer) != STATUS_OK)
        admin_note(admin,
            "note: the supervisor did not respond; `tidectl dev status` shows what is still "
            "running");
}

void dev_up_stay(struct admin *admin, const struct dev_up_result *result)
{
    const sigset_t set = dev_supervisor_signals();
    int signal = 0;

    /* Another process can also end the supervisor, with `dev down`. */
    while (result->supervisor != 0 && waitpid(result->supervisor, NULL, WNOHANG) == 0) {
        (void)sigwait(&set, &signal);
        if (signal == SIGCHLD)
            continue;
        admin_note(admin, "stopping");
        stop(admin, result->dir);
        (void)waitpid(result->supervisor, NULL, 0);
        return;
    }
}

/* The first metadata node may have been removed, or shut out by a recovery. */
static const char *console_address(struct up *up)
{
    const struct dev_cluster *cluster = &up->cluster;
    char reason[256];

    for (unsigned i = 0; i < cluster->node_count; i++) {
        if (cluster->nodes[i].role == META_ROLE_META &&
            dev_probe_ready(cluster->nodes[i].http, 1000, reason))
            return cluster->nodes[i].http;
    }
    return cluster->nodes[0].http;
}

static int bring_up(struct up *up)
{
    sigset_t set;
    int code = prepare(up);

    if (code != ADMIN_DONE || up->is_running)
        return code;
    (void)sigfillset(&set);
    if (!up->is_detached) /* Ctrl-C while it starts stops it in order, too */
        (void)sigprocmask(SIG_BLOCK, &set, NULL);
    code = start(up);
    if (code == ADMIN_DONE)
        code = wait_all(up);
    if (code != ADMIN_DONE) {
        admin_warn(up->admin); /* stopping can take long */
        stop(up->admin, up->cluster.dir);
        return code;
    }
    remember_context(up);
    step_end(up, "ready", &up->begun_ns);
    admin_note(up->admin, "name server             %s  (also the gRPC endpoint)",
        dev_node_endpoint(&up->cluster)->grpc);
    admin_note(up->admin, "console                 http://%s/", console_address(up));
    say_open(up->admin, &up->cluster);
    dev_elastic_advise(up->admin, &up->cluster);
    return ADMIN_DONE;
}

int dev_up(struct admin *admin, const struct admin_args *args, const char *program_dir,
    struct dev_up_result *out)
{
    struct up *up = (struct up *)mem_alloc(admin->mem, sizeof(*up));

    up->admin = up->first.admin = admin;
    up->first.cluster = &up->cluster;
    up->args = args;
    up->program_dir = program_dir;
    up->begun_ns = env_now_ns(admin->env);
    up->is_detached = admin_args_has(args, "detach");
    up->first.deadline_ns =
        up->begun_ns + admin_args_number(args, "timeout", UP_TIMEOUT_MS) * 1000000u;
    int code = bring_up(up);
    memcpy(out->dir, up->cluster.dir, sizeof(out->dir));
    out->supervisor = up->is_detached ? 0 : up->supervisor;
    mem_free(admin->mem, up);
    return code;
}

const struct admin_flag dev_up_flags[] = {
    ADMIN_FLAG(
        NUMBER, "port-base", "P", "use ports P to P+7; each further node of a role adds 100"),
    ADMIN_FLAG(BOOL, "detach", "", "return when the cluster is ready (default: run until Ctrl-C)"),
    ADMIN_FLAG(TEXT, "advertise", "HOST:PORT", "address at which clients reach the cluster"),
    ADMIN_FLAG(BOOL, "allow-clear", "", "accept credentials without TLS, also from other machines"),
    ADMIN_FLAG(BOOL, "insecure", "", "require no credentials from clients"),
    ADMIN_FLAG(BOOL, "container", "",
        "with --insecure: open the client port and the console to all hosts, for mapped ports"),
    ADMIN_FLAG(TEXT, "config", "FILE",
        "file of node settings: NAME = value for all roles, or ROLE.NAME = value"),
    ADMIN_FLAG(
        TEXT, "region", "NAME", "region of the cluster, such as cn-hangzhou (default: local)"),
    ADMIN_FLAG(BOOL, "reset", "",
        "delete the existing cluster with all its messages, and create a new one"),
    ADMIN_FLAG(BOOL, "replicated", "",
        "run 3 metadata, 3 storage and 2 compute nodes, with three replicas"),
    ADMIN_FLAG(NUMBER, "meta", "N", "number of metadata nodes: 1, 3 or 5 (default 1)"),
    ADMIN_FLAG(NUMBER, "storage", "N", "number of storage nodes (default 1)"),
    ADMIN_FLAG(
        NUMBER, "compute", "N", "number of compute nodes (default 1); with --elastic, the minimum"),
    ADMIN_FLAG(BOOL, "elastic", "", "start and stop compute nodes as the traffic changes"),
    ADMIN_FLAG(NUMBER, "max-compute", "N",
        "with --elastic: maximum number of compute nodes (default: number of cores)"),
    ADMIN_FLAG(NUMBER, "max-storage", "N",
        "with --elastic: add storage nodes up to this number when the disks fill"),
    ADMIN_FLAG(
        NUMBER, "node-tps", "N", "with --elastic: TPS for each compute node (default 25000)"),
    { 0 },
};
