/* The supervisor: one thread, one poll(2), no state but its processes; see dev_supervisor.h. */
#include "tools/dev/dev_supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/text.h"
#include "tools/dev/dev_certificate.h"
#include "tools/dev/dev_elastic.h"
#include "tools/dev/dev_probe.h"
#include "tools/dev/dev_spawn.h"

#define VOTER_WAIT_MS   150u
#define RESTART_MS_MIN  100u
#define RESTART_MS_MAX  5000u
#define STEADY_MS       10000u /* who lived so long begins with RESTART_MS_MIN again */
#define KILL_AFTER_MS   10000u
#define FLUSH_MS        30000u /* a compute node first stores its buffered one-way sends */
#define ANSWER_AFTER_MS 12000u /* a killed process that does not go: said so */
#define DOWN_WAITERS    8
#define CLOCK_MS        2000u  /* how often the wall clock is compared with the other one */
#define CLOCK_STEP_MS   60000u /* ... and from when on it has been set */
#define LOOK_MS         60000u /* how often certificates are looked at */

/* The answers to an order. */
#define DONE         "{\"ok\":true}"
#define UNCHANGED    "{\"ok\":true,\"unchanged\":true}"
#define LEAVING      "{\"ok\":true,\"leaving\":true}"
#define REFUSED(why) "{\"ok\":false,\"error\":\"" why "\"}"

enum node_state { RUNNING, AGAIN, HELD, STOPPED };
static const char *const state_names[] = { "running", "starting-again", "held", "stopped" };

struct kept {
    struct dev_node *node;
    enum node_state state;
    uint64_t since_ms, restart_at_ms, restart_ms;
    unsigned exit_count;
    int exit_status; /* as waitpid(2) gave it; 0 before the first */
    int waiter;      /* connection that waits for the end of the process, or -1 */
    uint64_t waiter_until_ms;
    bool is_leaving; /* it was asked to end, and may hand over and forward for a while */
};

struct supervisor {
    struct admin *admin;
    const char *program_dir; /* borrowed */
    struct dev_cluster cluster;
    struct kept kept[DEV_NODES_MAX];
    int listener, signals;
    int provisioner; /* its process, or 0 */
    uint64_t provisioner_at_ms;
    bool is_going_down;
    enum meta_role going; /* whose turn it is */
    uint64_t kill_at_ms;
    uint64_t look_at_ms;      /* at the certificates */
    uint64_t wall_ms, own_ms; /* both clocks at that time */
    int waiters[DOWN_WAITERS];
    unsigned waiter_count;
};

static uint64_t now_ms(const struct supervisor *supervisor)
{
    return env_now_ms(supervisor->admin->env);
}

static void note(const struct supervisor *supervisor, const char *event, const struct kept *kept,
    const char *detail)
{
    char at[TEXT_TIME_BYTES];

    text_time(env_wall_ms(supervisor->admin->env), at);
    admin_note(supervisor->admin, "%s INFO %s node=%s pid=%d %s", at, event,
        kept == NULL ? "-" : kept->node->name, kept == NULL ? (int)getpid() : kept->node->pid,
        detail);
}

static void save(struct supervisor *supervisor)
{
    enum status status = dev_cluster_save(supervisor->admin, &supervisor->cluster);

    if (status != STATUS_OK) /* a full disk: the processes go on, the file is a little old */
        note(supervisor, "cluster_json.failed", NULL, status_text(status));
}

/* ---- processes ------------------------------------------------------------------------------- */

/* A node that finds no metadata service asks again a tenth of a second later. One voter alone
 * serves sooner than that. */
static void wait_for_only_voter(struct supervisor *supervisor, const struct dev_node *node)
{
    uint64_t until_ms = now_ms(supervisor) + VOTER_WAIT_MS;
    char reason[256];

    if (node->role != META_ROLE_META || dev_role_count(&supervisor->cluster, META_ROLE_META) != 1)
        return;
    while (!dev_probe_ready(node->http, VOTER_WAIT_MS, reason) && now_ms(supervisor) < until_ms)
        (void)poll(NULL, 0, 2);
}

static void node_start(struct supervisor *supervisor, struct kept *kept)
{
    kept->since_ms = now_ms(supervisor);
    kept->node->pid =
        dev_spawn(supervisor->admin, supervisor->program_dir, &supervisor->cluster, kept->node);
    kept->node->is_held = false;
    kept->state = kept->node->pid > 0 ? RUNNING : AGAIN;
    if (kept->state == AGAIN) {
        kept->node->pid = 0;
        kept->restart_ms = RESTART_MS_MAX;
        kept->restart_at_ms = kept->since_ms + kept->restart_ms;
    }
    note(supervisor, kept->state == RUNNING ? "node.started" : "node.fork_failed", kept, "");
}

/* Or, of a metadata node: removed. */
static bool is_drained(const struct kept *kept)
{
    return kept->node->role != META_ROLE_STORAGE && WIFEXITED(kept->exit_status) &&
           WEXITSTATUS(kept->exit_status) == META_DRAINED_EXIT;
}

static void waiter_answer(struct kept *kept, const char *answer)
{
    if (kept->waiter >= 0)
        dev_control_answer(kept->waiter, answer);
    kept->waiter = -1;
}

static void node_died(struct supervisor *supervisor, struct kept *kept, int status)
{
    uint64_t now = now_ms(supervisor);
    char detail[64];

    if (WIFSIGNALED(status))
        (void)text_format(detail, sizeof(detail), "signal=%d", WTERMSIG(status));
    else
        (void)text_format(detail, sizeof(detail), "exit=%d", WEXITSTATUS(status));
    note(supervisor, "node.ended", kept, detail);
    kept->node->pid = 0;
    kept->exit_count++;
    kept->exit_status = status;
    waiter_answer(kept, DONE);
    if (supervisor->is_going_down) {
        kept->state = STOPPED;
    } else if (kept->node->is_held || is_drained(kept)) {
        kept->node->is_held = true;
        kept->state = HELD;
    } else if (dev_node_is_elastic(&supervisor->cluster, kept->node)) {
        kept->state = STOPPED;
    } else {
        kept->restart_ms = now - kept->since_ms > STEADY_MS || kept->restart_ms == 0
                               ? RESTART_MS_MIN
                               : u64_min(kept->restart_ms * 2, RESTART_MS_MAX);
        kept->restart_at_ms = now + kept->restart_ms;
        kept->state = AGAIN;
    }
}

static void children_reap(struct supervisor *supervisor)
{
    bool is_changed = false;
    int status;
    pid_t pid;

    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        if (pid == supervisor->provisioner) {
            char detail[32];

            (void)text_format(detail, sizeof(detail), "wait_status=%d", status);
            note(supervisor, "provisioner.ended", NULL, detail);
            supervisor->provisioner = 0;
        }
        for (unsigned i = 0; i < supervisor->cluster.node_count; i++) {
            if (supervisor->kept[i].node->pid == pid) {
                node_died(supervisor, &supervisor->kept[i], status);
                is_changed = true;
            }
        }
    }
    if (is_changed)
        save(supervisor);
}

static void again_due(struct supervisor *supervisor)
{
    bool is_changed = false;

    for (unsigned i = 0; i < supervisor->cluster.node_count && !supervisor->is_going_down; i++) {
        struct kept *kept = &supervisor->kept[i];

        if (kept->state == AGAIN && kept->restart_at_ms <= now_ms(supervisor)) {
            node_start(supervisor, kept);
            is_changed = true;
        }
        if (kept->waiter_until_ms <= now_ms(supervisor))
            waiter_answer(
                kept, kept->is_leaving
                          ? LEAVING
                          : REFUSED("the process has not exited yet: it waits in the kernel"));
    }
    if (is_changed)
        save(supervisor);
}

static void provisioner_keep(struct supervisor *supervisor)
{
    if (supervisor->cluster.elastic.max_compute == 0 || supervisor->provisioner > 0 ||
        supervisor->is_going_down || now_ms(supervisor) < supervisor->provisioner_at_ms)
        return;
    supervisor->provisioner_at_ms = now_ms(supervisor) + CLOCK_MS;
    supervisor->provisioner = dev_elastic_spawn(supervisor->program_dir, &supervisor->cluster);
}

/* ---- certificates ---------------------------------------------------------------------------- */

/* Their age is the wall clock's: after a step of it they may have ended, or not have begun. */
static bool clock_was_set(const struct supervisor *supervisor)
{
    uint64_t expected_ms = supervisor->wall_ms + now_ms(supervisor) - supervisor->own_ms;
    uint64_t wall_ms = env_wall_ms(supervisor->admin->env);

    return (wall_ms > expected_ms ? wall_ms - expected_ms : expected_ms - wall_ms) > CLOCK_STEP_MS;
}

static void certificates_look(struct supervisor *supervisor)
{
    char detail[32];

    if (supervisor->is_going_down ||
        (supervisor->look_at_ms > now_ms(supervisor) && !clock_was_set(supervisor)))
        return;
    supervisor->own_ms = now_ms(supervisor);
    supervisor->wall_ms = env_wall_ms(supervisor->admin->env);
    supervisor->look_at_ms = supervisor->own_ms + LOOK_MS;
    unsigned count = dev_certificate_renew(supervisor->admin, &supervisor->cluster);
    if (count == 0)
        return;
    (void)text_format(detail, sizeof(detail), "count=%u", count);
    note(supervisor, "certificates.renewed", NULL, detail);
    if (supervisor->provisioner > 0) /* it reads the operator's when it starts */
        (void)kill(supervisor->provisioner, SIGKILL);
}

/* ---- going down ------------------------------------------------------------------------------ */

/* Signals the nodes whose turn it is (0: only counts them), and returns how many run. */
static unsigned role_signal(const struct supervisor *supervisor, int signal)
{
    unsigned count = 0;

    for (unsigned i = 0; i < supervisor->cluster.node_count; i++) {
        const struct dev_node *node = supervisor->kept[i].node;

        if (node->role != supervisor->going || node->pid <= 0)
            continue;
        count++;
        (void)kill(node->pid, signal);
        if (signal != 0)
            (void)kill(node->pid, SIGCONT); /* one that was stopped by name hears it too */
    }
    return count;
}

static void role_stop(struct supervisor *supervisor, enum meta_role role, uint64_t kill_after_ms)
{
    supervisor->going = role;
    supervisor->kill_at_ms = now_ms(supervisor) + kill_after_ms;
    (void)role_signal(supervisor, SIGTERM);
}

static void down_begin(struct supervisor *supervisor)
{
    if (supervisor->is_going_down)
        return;
    supervisor->is_going_down = true;
    role_stop(supervisor, META_ROLE_COMPUTE, FLUSH_MS + KILL_AFTER_MS);
}

/* True: all are gone. Roles leave one after the other: compute seals what it owns at storage and
 * tells meta, so these two outlive it. */
static bool down_step(struct supervisor *supervisor)
{
    while (role_signal(supervisor, 0) == 0) {
        if (supervisor->going == META_ROLE_META)
            return true;
        role_stop(supervisor,
            supervisor->going == META_ROLE_COMPUTE ? META_ROLE_STORAGE : META_ROLE_META,
            KILL_AFTER_MS);
    }
    if (supervisor->kill_at_ms <= now_ms(supervisor)) {
        (void)role_signal(supervisor, SIGKILL);
        supervisor->kill_at_ms += KILL_AFTER_MS;
    }
    return false;
}

/* ---- orders ---------------------------------------------------------------------------------- */

/* A function for an order returns the answer, or NULL if it has taken over the connection. */

static struct kept *kept_find(struct supervisor *supervisor, const char *name)
{
    const struct dev_node *node = dev_node_find(&supervisor->cluster, name);

    return node == NULL ? NULL : &supervisor->kept[node - supervisor->cluster.nodes];
}

static const char *order_status(struct supervisor *supervisor, int connection)
{
    struct json_value *object = json_make_object();
    struct json_value *nodes = json_make_array();

    json_put_bool(object, "ok", true);
    json_put_u64(object, "supervisor", (uint64_t)getpid());
    json_put_i64(object, "provisioner", supervisor->provisioner);
    json_put_bool(object, "goingDown", supervisor->is_going_down);
    for (unsigned i = 0; i < supervisor->cluster.node_count; i++) {
        const struct kept *kept = &supervisor->kept[i];
        struct json_value *node = json_make_object();

        json_put_text(node, "name", kept->node->name);
        json_put_text(node, "role", dev_role_name(kept->node->role));
        json_put_u64(node, "pid", (uint64_t)kept->node->pid);
        json_put_text(node, "state", state_names[kept->state]);
        json_put_u64(
            node, "upMs", kept->state == RUNNING ? now_ms(supervisor) - kept->since_ms : 0);
        json_put_u64(node, "exits", kept->exit_count);
        json_put_i64(node, "exit",
            WIFSIGNALED(kept->exit_status) ? -WTERMSIG(kept->exit_status)
                                           : WEXITSTATUS(kept->exit_status));
        json_append(nodes, node);
    }
    json_put(object, "nodes", nodes);
    char *text = json_print(supervisor->admin->mem, object, JSON_STYLE_WIRE);
    dev_control_answer(connection, text);
    mem_free(supervisor->admin->mem, text);
    json_release(object);
    return NULL;
}

static const char *order_kill(
    struct supervisor *supervisor, int connection, const char *name, const char *signal_name)
{
    struct kept *kept = kept_find(supervisor, name);
    int signal = dev_control_signal(signal_name);
    bool is_deadly = signal == SIGKILL || signal == SIGTERM;

    if (kept == NULL || signal == 0)
        return kept == NULL ? REFUSED("no such node") : REFUSED("no such signal");
    if (is_deadly)
        kept->node->is_held = true;
    if (kept->node->pid <= 0) {
        kept->state = is_deadly ? HELD : kept->state;
        save(supervisor);
        return is_deadly ? UNCHANGED : REFUSED("the node is not running");
    }
    if (kill(kept->node->pid, signal) != 0)
        return REFUSED("cannot send the signal to the process");
    if (!is_deadly)
        return DONE;
    (void)kill(kept->node->pid, SIGCONT); /* one that was stopped by name hears it too */
    waiter_answer(kept, DONE);
    kept->waiter = connection;
    kept->is_leaving = signal == SIGTERM;
    kept->waiter_until_ms = now_ms(supervisor) + ANSWER_AFTER_MS;
    return NULL;
}

/* A node that is still leaving starts when it is gone. */
static const char *order_start(struct supervisor *supervisor, struct kept *kept)
{
    char program[DEV_PATH_BYTES];

    if (kept == NULL)
        return REFUSED("no such node");
    if (kept->node->pid > 0 && !kept->node->is_held)
        return UNCHANGED;
    if (!dev_spawn_program(supervisor->program_dir, kept->node->role, program, sizeof(program)))
        return REFUSED(
            "its program was moved or deleted; run `tidectl dev down` and `tidectl dev up`");
    kept->node->is_held = false;
    kept->restart_ms = 0;
    if (kept->node->pid <= 0)
        node_start(supervisor, kept);
    save(supervisor);
    return kept->node->pid > 0 ? DONE : REFUSED("cannot create a process");
}

/* One more node of a role, with the certificate that the caller has made for this uuid. */
static const char *order_add(
    struct supervisor *supervisor, const char *role_name, const char *uuid_hex)
{
    struct dev_cluster *cluster = &supervisor->cluster;
    enum meta_role role;
    struct uuid uuid;

    if (!dev_role_parse(role_name, &role) || uuid_hex == NULL ||
        text_parse_hex(bytes_from_text(uuid_hex), uuid.bytes, sizeof(uuid.bytes)) != STATUS_OK ||
        cluster->node_count == DEV_NODES_MAX)
        return REFUSED("unknown role, or the cluster has reached its maximum number of nodes");
    for (unsigned i = 0; i < cluster->node_count; i++) {
        if (uuid_equal(cluster->nodes[i].uuid, uuid))
            return REFUSED("another command has just added this node");
    }
    struct kept *kept = &supervisor->kept[cluster->node_count];
    struct dev_node *node = dev_node_add(supervisor->admin, cluster, role);
    node->uuid = uuid;
    node->is_added = role == META_ROLE_META;
    dev_cluster_place(cluster);
    *kept = (struct kept){ .node = node, .waiter = -1 };
    return order_start(supervisor, kept);
}

static const char *order_ids(struct supervisor *supervisor, char *pairs)
{
    char *rest = NULL;

    for (char *pair = strtok_r(pairs, " ", &rest); pair != NULL;
         pair = strtok_r(NULL, " ", &rest)) {
        char *equals = strchr(pair, '=');
        uint64_t id;

        if (equals == NULL || text_parse_u64(bytes_from_text(equals + 1), &id) != STATUS_OK)
            continue;
        *equals = 0;
        struct kept *kept = kept_find(supervisor, pair);
        if (kept != NULL)
            kept->node->id = (uint32_t)id;
    }
    save(supervisor);
    return DONE;
}

static const char *order_take(struct supervisor *supervisor, int connection, char *line)
{
    char *rest = NULL;
    const char *verb = strtok_r(line, " ", &rest);

    if (verb == NULL)
        verb = "";
    if (strcmp(verb, "status") == 0)
        return order_status(supervisor, connection);
    if (strcmp(verb, "down") == 0) {
        down_begin(supervisor);
        if (supervisor->waiter_count == DOWN_WAITERS)
            return DONE;
        supervisor->waiters[supervisor->waiter_count++] = connection;
        return NULL;
    }
    if (supervisor->is_going_down)
        return REFUSED("the cluster is shutting down");
    if (strcmp(verb, "ids") == 0)
        return order_ids(supervisor, rest);
    char *name = strtok_r(NULL, " ", &rest);
    if (name == NULL)
        name = line;
    if (strcmp(verb, "kill") == 0)
        return order_kill(supervisor, connection, name, strtok_r(NULL, " ", &rest));
    if (strcmp(verb, "start") == 0)
        return order_start(supervisor, kept_find(supervisor, name));
    if (strcmp(verb, "add") == 0)
        return order_add(supervisor, name, strtok_r(NULL, " ", &rest));
    return REFUSED("unknown request");
}

/* ---- loop ------------------------------------------------------------------------------------ */

static int wait_ms(const struct supervisor *supervisor)
{
    uint64_t now = now_ms(supervisor);
    uint64_t until = now + CLOCK_MS;

    for (unsigned i = 0; i < supervisor->cluster.node_count; i++) {
        const struct kept *kept = &supervisor->kept[i];

        if (kept->state == AGAIN && !supervisor->is_going_down)
            until = u64_min(until, kept->restart_at_ms);
        if (kept->waiter >= 0)
            until = u64_min(until, kept->waiter_until_ms);
    }
    if (supervisor->is_going_down)
        until = u64_min(until, supervisor->kill_at_ms);
    return until <= now ? 0 : (int)(until - now);
}

static void signals_take(struct supervisor *supervisor)
{
    struct signalfd_siginfo info;

    while (read(supervisor->signals, &info, sizeof(info)) == (ssize_t)sizeof(info)) {
        if (info.ssi_signo == SIGTERM || info.ssi_signo == SIGINT)
            down_begin(supervisor);
    }
    children_reap(supervisor);
}

static void connection_take(struct supervisor *supervisor)
{
    char line[1024];
    int connection = accept4(supervisor->listener, NULL, NULL, SOCK_CLOEXEC);

    if (connection < 0)
        return;
    if (!dev_control_read_line(connection, 1000, line, sizeof(line))) {
        (void)close(connection);
        return;
    }
    const char *answer = order_take(supervisor, connection, line);
    if (answer != NULL)
        dev_control_answer(connection, answer);
}

sigset_t dev_supervisor_signals(void)
{
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGCHLD);
    (void)sigaddset(&set, SIGTERM);
    (void)sigaddset(&set, SIGINT);
    (void)sigaddset(&set, SIGHUP);
    return set;
}

int dev_supervisor_run(
    struct admin *admin, const char *program_dir, const char *dir, int lock, bool dies_with_parent)
{
    struct supervisor *supervisor = (struct supervisor *)mem_alloc(admin->mem, sizeof(*supervisor));
    const sigset_t signals = dev_supervisor_signals();
    char error[DEV_ERROR_BYTES];

    supervisor->admin = admin;
    supervisor->program_dir = program_dir;
    if (dev_cluster_load(admin, dir, &supervisor->cluster, error) != STATUS_OK)
        return admin_fail(admin, ADMIN_FAILED, dir, NULL, "cluster.json cannot be read");
    (void)fcntl(lock, F_SETFD, FD_CLOEXEC);
    (void)sigprocmask(SIG_BLOCK, &signals, NULL);
    supervisor->signals = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
    supervisor->listener = dev_control_listen(dir);
    if (supervisor->signals < 0 || supervisor->listener < 0)
        return admin_fail(
            admin, ADMIN_FAILED, dir, NULL, "cannot create control.sock: %s", strerror(errno));
    if (dies_with_parent)
        (void)prctl(PR_SET_PDEATHSIG, SIGTERM);
    supervisor->cluster.supervisor_pid = (int)getpid();
    for (unsigned i = 0; i < supervisor->cluster.node_count; i++) {
        supervisor->kept[i] = (struct kept){ .node = &supervisor->cluster.nodes[i], .waiter = -1 };
        supervisor->kept[i].state = STOPPED;
        supervisor->kept[i].node->pid = 0;
        supervisor->kept[i].node->is_held = false;
        if (!dev_node_is_elastic(&supervisor->cluster, supervisor->kept[i].node))
            node_start(supervisor, &supervisor->kept[i]);
        wait_for_only_voter(supervisor, supervisor->kept[i].node);
    }
    save(supervisor);
    while (!supervisor->is_going_down || !down_step(supervisor)) {
        struct pollfd watched[] = { { supervisor->signals, POLLIN, 0 },
            { supervisor->listener, POLLIN, 0 } };

        provisioner_keep(supervisor);
        (void)poll(watched, ARRAY_COUNT(watched), wait_ms(supervisor));
        signals_take(supervisor);
        if (watched[1].revents != 0)
            connection_take(supervisor);
        certificates_look(supervisor);
        again_due(supervisor);
    }
    supervisor->cluster.supervisor_pid = 0;
    save(supervisor);
    dev_control_unlink(dir);
    note(supervisor, "supervisor.ended", NULL, "");
    (void)close(lock); /* whoever waits for the answer may start again at once */
    for (unsigned i = 0; i < supervisor->waiter_count; i++)
        dev_control_answer(supervisor->waiters[i], DONE);
    return ADMIN_DONE;
}
