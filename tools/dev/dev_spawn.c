/* See dev_spawn.h. */
#include "tools/dev/dev_spawn.h"

#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/text.h"
#include "tools/dev/dev_count.h"
#include "tools/dev/dev_settings.h"
#include "tools/dev/dev_supervisor.h"

#define WORDS_MAX   40
#define WORD_BYTES         DEV_PATH_BYTES
#define LEFT_KILL_AFTER_NS (10ull * 1000 * 1000 * 1000)
#define LEFT_GIVE_UP_NS    (12ull * 1000 * 1000 * 1000)
#define LEFT_POLL_NS       (10u * 1000 * 1000)
#define CMDLINE_BYTES      8192
#define PROCESS_EXITING    0x4u /* PF_EXITING, among the flags of /proc/PID/stat */

struct command_line {
    char words[WORDS_MAX][WORD_BYTES];
    char *argv[WORDS_MAX + 1];
    unsigned count;
};

bool dev_spawn_program(const char *program_dir, enum meta_role role, char *out, size_t out_bytes)
{
    return text_format(out, out_bytes, "%s/tidemq-%s", program_dir, dev_role_name(role)) &&
           access(out, X_OK) == 0;
}

static void word(struct command_line *line, const char *text)
{
    ASSERT(line->count < WORDS_MAX);
    bool fits = text_copy(line->words[line->count], WORD_BYTES, bytes_from_text(text));
    ASSERT(fits);
    line->argv[line->count] = line->words[line->count];
    line->argv[++line->count] = NULL;
}

static void pair(struct command_line *line, const char *name, const char *value)
{
    word(line, name);
    word(line, value);
}

static void number(struct command_line *line, const char *name, uint64_t value)
{
    char text[24];

    (void)text_format(text, sizeof(text), "%" PRIu64, value);
    if (value != 0)
        pair(line, name, text);
}

static bool has_grown(const struct dev_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->node_count; i++) {
        if (cluster->nodes[i].is_added)
            return true;
    }
    return false;
}

/* Adds --http, and what else differs in a container. */
static void line_expose(
    struct command_line *line, const struct dev_cluster *cluster, const struct dev_node *node)
{
    char everywhere[DEV_ADDRESS_BYTES];
    bool is_open = cluster->is_container && node->role != META_ROLE_STORAGE;

    (void)text_format(everywhere, sizeof(everywhere), "0.0.0.0%s", strrchr(node->http, ':'));
    pair(line, "--http", is_open && node->role == META_ROLE_META ? everywhere : node->http);
    if (is_open)
        word(line, "--dev-container");
    if (is_open && node->role == META_ROLE_COMPUTE) /* Clients reach only the first node. */
        pair(line, "--remoting-advertise", cluster->advertise);
}

static void line_make(struct command_line *line, struct admin *admin, const char *program_dir,
    const struct dev_cluster *cluster, const struct dev_node *node)
{
    char text[DEV_PATH_BYTES], meta[DEV_PATH_BYTES];

    (void)dev_spawn_program(program_dir, node->role, text, sizeof(text));
    word(line, text);
    pair(line, "--name", node->name);
    dev_path(cluster, text, sizeof(text), "%s/tls", node->name);
    pair(line, "--tls", text);
    line_expose(line, cluster, node);
    if (dev_settings_path(cluster, node->role, text, sizeof(text)))
        pair(line, "--config", text);
    dev_count_meta(cluster, false, meta, sizeof(meta));
    dev_path(cluster, text, sizeof(text), "%s/data", node->name);
    switch (node->role) {
    case META_ROLE_META:
        pair(line, "--data", text);
        pair(line, "--listen", node->rpc);
        pair(line, "--raft", node->raft);
        word(line, "--console-open-changes");
        dev_count_meta(cluster, true, text, sizeof(text));
        if (!node->is_added) {
            pair(line, "--voters", text);
            number(line, "--voter", node->number);
        }
        if (has_grown(cluster)) /* an emptied first voter must not make the cluster anew */
            pair(line, "--join", meta);
        if (cluster->elastic.max_compute != 0)
            pair(line, "--provisioner", pool_provisioner_name(POOL_PROCESS));
        number(line, "--min-compute", cluster->elastic.min_compute);
        number(line, "--max-compute", cluster->elastic.max_compute);
        number(line, "--node-tps", cluster->elastic.node_tps);
        number(line, "--max-storage", cluster->elastic.max_storage);
        if (!node->is_added) { /* it matters only until the directory is made */
            word(line, "--bootstrap");
            text_hex(cluster->uuid.bytes, sizeof(cluster->uuid.bytes), false, text);
            pair(line, "--cluster", text);
        }
        break;
    case META_ROLE_STORAGE:
        pair(line, "--data", text);
        pair(line, "--listen", node->rpc);
        pair(line, "--meta", meta);
        break;
    case META_ROLE_COMPUTE:
        pair(line, "--meta", meta);
        pair(line, "--listen", node->listen);
        pair(line, "--rpc", node->rpc);
        pair(line, "--advertise", node->grpc);
        /* Listed ports are the first node's. With "auto", each node opens its own VIP port. */
        if (node->number > 1 && dev_settings_choose_ports(admin, cluster))
            pair(line, "--remoting-ports", "none");
        if (cluster->allow_clear || cluster->is_container)
            word(line, "--allow-clear");
        if (cluster->is_insecure)
            word(line, "--insecure");
        break;
    }
}

void dev_spawn_log_to(const char *path)
{
    int nothing = open("/dev/null", O_RDONLY);
    int log = open(path, O_WRONLY | O_APPEND | O_CREAT, 0600);

    if (nothing < 0 || log < 0 || dup2(nothing, 0) < 0 || dup2(log, 1) < 0 || dup2(log, 2) < 0)
        _exit(127);
    (void)close(nothing);
    (void)close(log);
}

NO_RETURN static void child_run(
    const struct dev_cluster *cluster, const struct dev_node *node, struct command_line *line)
{
    char path[DEV_PATH_BYTES];
    sigset_t none;

    dev_path(cluster, path, sizeof(path), "%s/log", node->name);
    dev_spawn_log_to(path);
    (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
    (void)signal(SIGPIPE, SIG_DFL);
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    (void)setpgid(0, 0); /* a terminal's Ctrl-C is for the supervisor to pass on, in order */
    (void)execv(line->argv[0], line->argv);
    (void)dprintf(2, "%s cannot be started\n", line->argv[0]);
    _exit(127);
}

int dev_spawn(struct admin *admin, const char *program_dir, const struct dev_cluster *cluster,
    const struct dev_node *node)
{
    struct command_line *line = (struct command_line *)mem_alloc(admin->mem, sizeof(*line));
    char path[DEV_PATH_BYTES];

    line_make(line, admin, program_dir, cluster, node);
    pid_t pid = fork();
    if (pid == 0)
        child_run(cluster, node, line);
    mem_free(admin->mem, line);
    if (pid < 0)
        return -1;
    dev_path(cluster, path, sizeof(path), "%s/run/pid", node->name);
    int file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (file >= 0) { /* for people; cluster.json is what counts */
        (void)dprintf(file, "%d\n", (int)pid);
        (void)close(file);
    }
    return (int)pid;
}

/* ---- what a killed supervisor left ----------------------------------------------------------- */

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
    dev_path(cluster, wanted, sizeof(wanted), "%s/tls", node->name);
    /* A zombie has no words. */
    return got > 0 && memmem(words, (size_t)got, wanted, strlen(wanted)) != NULL;
}

/* A process of ours that has lost its command line, but keeps its ports and locks until its last
 * thread has left the kernel. With a sync under way that takes as long as the disk does. */
static bool is_ending(int pid)
{
    char path[64], state = 0;
    unsigned flags = 0, threads = 0;

    (void)text_format(path, sizeof(path), "/proc/%d/stat", pid);
    FILE *file = pid > 0 ? fopen(path, "re") : NULL;
    if (file == NULL)
        return false;
    int count = fscanf(file,
        "%*d (tide%*[^)]) %c %*s %*s %*s %*s %*s %u %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %u",
        &state, &flags, &threads);
    (void)fclose(file);
    return count == 3 && (flags & PROCESS_EXITING) != 0 && (state != 'Z' || threads > 1);
}

bool dev_spawn_lock(struct admin *admin, const char *dir, int *lock, int *pid)
{
    uint64_t deadline_ns = env_now_ns(admin->env) + LEFT_GIVE_UP_NS;

    if (dev_supervisor_lock(dir, lock, pid))
        return true;
    while (is_ending(*pid) && env_now_ns(admin->env) < deadline_ns)
        (void)admin_wait(admin, env_now_ns(admin->env) + LEFT_POLL_NS);
    return dev_supervisor_lock(dir, lock, pid);
}

/* How many are left; each of them gets the signal (0: none). */
static unsigned left_signal(const struct dev_cluster *cluster, int signal)
{
    unsigned count = 0;

    for (unsigned i = 0; i < cluster->node_count; i++) {
        if (!is_node(cluster, &cluster->nodes[i])) {
            count += is_ending(cluster->nodes[i].pid);
            continue;
        }
        count++;
        (void)kill(cluster->nodes[i].pid, signal);
        if (signal == SIGTERM)
            (void)kill(cluster->nodes[i].pid, SIGCONT);
    }
    return count;
}

int dev_spawn_end_left(struct admin *admin, struct dev_cluster *cluster)
{
    uint64_t begun_ns = env_now_ns(admin->env);
    bool is_killed = false;

    if (left_signal(cluster, SIGTERM) > 0)
        admin_note(admin, "stopping the processes that a killed supervisor left behind");
    while (left_signal(cluster, 0) > 0) {
        uint64_t waited_ns = env_now_ns(admin->env) - begun_ns;

        if (waited_ns >= LEFT_GIVE_UP_NS)
            return admin_fail(admin, ADMIN_FAILED, cluster->dir,
                "`ps` shows what they are waiting for",
                "some processes of this cluster do not exit");
        if (waited_ns >= LEFT_KILL_AFTER_NS && !is_killed) {
            (void)left_signal(cluster, SIGKILL);
            is_killed = true;
        }
        (void)admin_wait(admin, env_now_ns(admin->env) + LEFT_POLL_NS);
    }
    for (unsigned i = 0; i < cluster->node_count; i++)
        cluster->nodes[i].pid = 0;
    return ADMIN_DONE;
}
