/* See dev_elastic.h. */
#include "tools/dev/dev_elastic.h"

#include <inttypes.h>
#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/env_uv/env_uv_host.h"
#include "base/text.h"
#include "net/proto/space.h"
#include "tools/admin/admin_meta.h"
#include "tools/dev/dev_certificate.h"
#include "tools/dev/dev_count.h"
#include "tools/dev/dev_supervisor.h"

#define LOOK_NS      500000000u /* at the processes, where the row does not change */
#define ORDER_MS     5000u
#define PAUSE_MS_MIN 250u /* between two attempts to bring a node that is named all the time */
#define PAUSE_MS_MAX 30000u
#define STORAGE_MS   1000u /* between two questions about storage nodes */
#define CORES_A_NODE 2u /* the loop of a compute node, and its workers */

/* ---- flags ----------------------------------------------------------------------------------- */

/* A limit below the number of nodes is valid: it only stops further growth. */
static int parse_max_storage(struct admin *admin, const struct admin_args *args,
    uint64_t last_count, struct dev_cluster *cluster)
{
    uint64_t compute_count =
        u64_max(cluster->elastic.min_compute, dev_role_count(cluster, META_ROLE_COMPUTE));
    uint64_t most = DEV_NODES_MAX - dev_role_count(cluster, META_ROLE_META) - compute_count;

    cluster->elastic.max_storage =
        admin_args_number(args, "max-storage", u64_min(last_count, most));
    if (cluster->elastic.max_storage > most)
        return admin_fail(admin, ADMIN_USAGE, "--max-storage", NULL,
            "the value must be from 0 to %" PRIu64 ": a dev cluster can have at most %u nodes",
            most, DEV_NODES_MAX);
    return ADMIN_DONE;
}

int dev_elastic_parse(
    struct admin *admin, const struct admin_args *args, struct dev_cluster *cluster)
{
    const struct dev_elastic last = cluster->elastic;
    struct dev_elastic *out = &cluster->elastic;
    static const char *const flags[] = { "node-tps", "max-compute", "max-storage" };
    uint64_t most =
        DEV_NODES_MAX - (cluster->node_count - dev_role_count(cluster, META_ROLE_COMPUTE));
    struct dev_count count;

    ADMIN_TRY(dev_count_parse(admin, args, &count));
    *out = (struct dev_elastic){ 0 };
    for (size_t i = 0; i < ARRAY_COUNT(flags) && !admin_args_has(args, "elastic"); i++) {
        if (admin_args_has(args, flags[i]))
            return admin_fail(
                admin, ADMIN_USAGE, "dev up", NULL, "--%s requires --elastic", flags[i]);
    }
    if (!admin_args_has(args, "elastic"))
        return ADMIN_DONE;
    out->min_compute = count.roles[META_ROLE_COMPUTE];
    if (!admin_args_has(args, "compute"))
        out->min_compute = u64_max(out->min_compute, last.min_compute);
    uint64_t usual = last.max_compute != 0 ? last.max_compute : env_uv_host_core_count("");
    out->max_compute =
        admin_args_number(args, "max-compute", u64_min(u64_max(usual, out->min_compute), most));
    out->node_tps = admin_args_number(args, "node-tps", last.node_tps);
    if (out->max_compute < out->min_compute || out->max_compute > most)
        return admin_fail(admin, ADMIN_USAGE, "--max-compute", NULL,
            "the value must be from %" PRIu64 " to %" PRIu64
            ": at least --compute, and at most %u nodes in the whole cluster",
            out->min_compute, most, DEV_NODES_MAX);
    if (admin_args_has(args, "node-tps") && (out->node_tps < 1 || out->node_tps > CAPACITY_TPS_MAX))
        return admin_fail(admin, ADMIN_USAGE, "--node-tps", NULL, "the value must be from 1 to %u",
            CAPACITY_TPS_MAX);
    return parse_max_storage(admin, args, last.max_storage, cluster);
}

int dev_elastic_compare(
    struct admin *admin, const struct admin_args *args, const struct dev_elastic *running)
{
    const struct {
        const char *flag;
        uint64_t value;
    } numbers[] = { { "max-compute", running->max_compute }, { "node-tps", running->node_tps },
        { "compute", running->min_compute }, { "max-storage", running->max_storage } };
    int code = ADMIN_DONE;

    if (running->max_compute == 0 &&
        (admin_args_has(args, "elastic") || admin_args_has(args, "max-compute") ||
            admin_args_has(args, "node-tps") || admin_args_has(args, "max-storage")))
        return admin_fail(admin, ADMIN_CONFLICT, "--elastic", DEV_HINT_DOWN,
            "the cluster is already running without this flag");
    for (size_t i = 0; i < ARRAY_COUNT(numbers) && admin_args_has(args, "elastic"); i++) {
        if (admin_args_number(args, numbers[i].flag, numbers[i].value) != numbers[i].value)
            code = admin_fail(admin, ADMIN_CONFLICT, "dev up", DEV_HINT_DOWN,
                "the cluster is already running with a different --%s", numbers[i].flag);
    }
    return code;
}

/* More nodes are not started unasked: clients would have to reach more ports. */
void dev_elastic_advise(struct admin *admin, const struct dev_cluster *cluster)
{
    uint64_t used = (uint64_t)CORES_A_NODE * dev_role_count(cluster, META_ROLE_COMPUTE);
    uint64_t cores = env_uv_host_core_count("");

    if (cluster->elastic.max_compute == 0 && 2 * used <= cores)
        admin_note(admin,
            "cores                   %" PRIu64 " of %" PRIu64
            " can serve clients; --elastic uses the others when the traffic needs them",
            used, cores);
}

/* ---- the provisioner ------------------------------------------------------------------------- */

struct attempt {
    uint64_t at_ms, pause_ms;
};

struct provisioner {
    struct admin *admin;
    struct admin_meta meta;
    struct dev_cluster cluster;
    struct pool_names desired;
    struct attempt attempts[POOL_NODES_MAX + 1];
    uint64_t storage_at_ms; /* The leader is not asked before this time. */
    struct uuid removed[DEV_NODES_MAX]; /* storage nodes, which cluster.json keeps */
    uint32_t removed_count;
    bool is_changed;
};

int dev_elastic_spawn(const char *program_dir, const struct dev_cluster *cluster)
{
    char program[ADMIN_PATH_BYTES + 16];
    sigset_t none;

    (void)text_format(program, sizeof(program), "%s/tidectl", program_dir);
    pid_t pid = fork();
    if (pid != 0)
        return (int)pid;
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    (void)execl(program, "tidectl", "dev", "provision", "--dir", cluster->dir, (char *)NULL);
    _exit(127);
}

static bool order(const struct provisioner *provisioner, const char *text)
{
    struct json_value *answer =
        dev_supervisor_answer(provisioner->cluster.dir, text, ORDER_MS, NULL);
    bool is_done = json_get_bool(answer, "ok", false);

    json_release(answer);
    return is_done;
}

/* As `dev add`. Why not, or NULL. */
static const char *add(struct provisioner *provisioner, enum meta_role role, const char *name)
{
    struct dev_cluster cluster;
    char error[DEV_ERROR_BYTES], text[DEV_ORDER_BYTES];

    if (dev_cluster_load(provisioner->admin, provisioner->cluster.dir, &cluster, error) !=
        STATUS_OK)
        return "cluster.json cannot be read";
    if (cluster.node_count == DEV_NODES_MAX)
        return "the dev cluster has reached its maximum number of nodes";
    struct dev_node *node = dev_node_add(provisioner->admin, &cluster, role);
    if (strcmp(node->name, name) != 0)
        return "a node with a lower number is missing";
    if (dev_certificate_join(provisioner->admin, &cluster, node, text) != ADMIN_DONE)
        return "the node's certificate cannot be created";
    return order(provisioner, text) ? NULL : "the supervisor did not add the node";
}

/* "" of a node that is not there. */
static const char *state_of(const struct json_value *nodes, const char *name)
{
    for (size_t i = 0; i < json_count(nodes); i++) {
        if (strcmp(json_get_text(json_at(nodes, i), "name", ""), name) == 0)
            return json_get_text(json_at(nodes, i), "state", "");
    }
    return "";
}

static void bring(struct provisioner *provisioner, const struct json_value *nodes, uint32_t ordinal)
{
    struct attempt *attempt = &provisioner->attempts[ordinal];
    uint64_t now_ms = env_now_ms(provisioner->admin->env);
    char name[POOL_NAME_BYTES], start[DEV_ORDER_BYTES], at[TEXT_TIME_BYTES];

    pool_name(ordinal, name);
    (void)text_format(start, sizeof(start), "start %s", name);
    const char *state = state_of(nodes, name), *why = NULL;
    bool is_held = strcmp(state, "held") == 0, is_stopped = strcmp(state, "stopped") == 0;
    if ((state[0] != 0 && !is_held && !is_stopped) || now_ms < attempt->at_ms + attempt->pause_ms)
        return;
    bool was_steady = now_ms > attempt->at_ms + 2 * PAUSE_MS_MAX;
    attempt->pause_ms = was_steady
                            ? PAUSE_MS_MIN
                            : u64_min(u64_max(2 * attempt->pause_ms, PAUSE_MS_MIN), PAUSE_MS_MAX);
    attempt->at_ms = now_ms;
    if (is_held)
        why = "an operator killed or drained the node; it stays down until `tidectl dev start`";
    else if (!is_stopped)
        why = add(provisioner, META_ROLE_COMPUTE, name);
    else if (!order(provisioner, start))
        why = "the supervisor did not start the node";
    text_time(env_wall_ms(provisioner->admin->env), at);
    admin_warn(provisioner->admin);
    if (why != NULL && attempt->pause_ms == PAUSE_MS_MIN)
        admin_note(provisioner->admin, "%s WARN node.not_provisioned node=%s reason=\"%s\"", at,
            name, why);
}

/* Counts the storage nodes that are members, or may still become members. */
static uint32_t storage_count(
    const struct provisioner *provisioner, const struct dev_cluster *cluster)
{
    uint32_t count = dev_role_count(cluster, META_ROLE_STORAGE);

    for (unsigned i = 0; i < cluster->node_count; i++) {
        for (uint32_t k = 0; k < provisioner->removed_count; k++)
            count -= uuid_equal(cluster->nodes[i].uuid, provisioner->removed[k]);
    }
    return count;
}

/* Adds one node at most. The supervisor keeps it running from then on. */
static void bring_storage(struct provisioner *provisioner)
{
    struct admin *admin = provisioner->admin;
    char error[DEV_ERROR_BYTES], name[DEV_NAME_BYTES], at[TEXT_TIME_BYTES];
    struct admin_answer answer;
    struct dev_cluster cluster;

    if (provisioner->cluster.elastic.max_storage == 0 ||
        env_now_ms(admin->env) < provisioner->storage_at_ms)
        return;
    arena_reset(&provisioner->meta.arena);
    admin_meta_call(&provisioner->meta, META_STORAGE_WISH, BYTES_NONE,
        env_now_ns(admin->env) + LOOK_NS, &answer);
    provisioner->storage_at_ms = env_now_ms(admin->env) + STORAGE_MS;
    uint32_t wanted_count = answer.status == STATUS_OK ? space_wish_decode(answer.result) : 0;
    if (wanted_count == 0 ||
        dev_cluster_load(admin, provisioner->cluster.dir, &cluster, error) != STATUS_OK ||
        storage_count(provisioner, &cluster) >= wanted_count)
        return;
    (void)text_format(
        name, sizeof(name), "storage-%u", dev_role_count(&cluster, META_ROLE_STORAGE) + 1);
    const char *why = add(provisioner, META_ROLE_STORAGE, name);
    admin_warn(admin);
    if (why == NULL)
        return;
    provisioner->storage_at_ms += PAUSE_MS_MAX;
    text_time(env_wall_ms(admin->env), at);
    admin_note(admin, "%s WARN node.not_provisioned node=%s reason=\"%s\"", at, name, why);
}

static void bring_all(struct provisioner *provisioner)
{
    struct json_value *status =
        dev_supervisor_answer(provisioner->cluster.dir, "status", ORDER_MS, NULL);

    for (uint32_t ordinal = 1; ordinal <= POOL_NODES_MAX; ordinal++) {
        if (!pool_names_has(&provisioner->desired, ordinal))
            provisioner->attempts[ordinal] = (struct attempt){ 0 };
        else if (!json_get_bool(status, "goingDown", true))
            bring(provisioner, json_get(status, "nodes"), ordinal);
    }
    if (!json_get_bool(status, "goingDown", true))
        bring_storage(provisioner);
    json_release(status);
}

static void on_snapshot_begin(void *context)
{
    ((struct provisioner *)context)->removed_count = 0;
}

static void note_removed(struct provisioner *provisioner, struct uuid uuid)
{
    for (uint32_t i = 0; i < provisioner->removed_count; i++) {
        if (uuid_equal(provisioner->removed[i], uuid))
            return;
    }
    if (provisioner->removed_count < DEV_NODES_MAX)
        provisioner->removed[provisioner->removed_count++] = uuid;
}

static void on_row(const struct meta_row *row, void *context)
{
    struct provisioner *provisioner = (struct provisioner *)context;

    if (row->table == META_TABLE_NODE && row->node.role == META_ROLE_STORAGE &&
        row->node.state == META_NODE_REMOVED)
        note_removed(provisioner, row->node.uuid);
    if (row->table != META_TABLE_CLUSTER)
        return;
    provisioner->desired = row->cluster.nodes_desired;
    provisioner->is_changed = true;
}

static void on_index(uint64_t index, uint64_t time_ms, bool is_snapshot, void *context)
{
    struct provisioner *provisioner = (struct provisioner *)context;

    (void)index;
    (void)time_ms;
    (void)is_snapshot;
    if (provisioner->is_changed)
        admin_wake(provisioner->admin);
}

int dev_elastic_provision(struct admin *admin, UNUSED const struct admin_args *args)
{
    struct provisioner *provisioner =
        (struct provisioner *)mem_alloc(admin->mem, sizeof(*provisioner));
    const struct meta_client_watch_handlers handlers = { on_snapshot_begin, on_row, on_index,
        provisioner };

    provisioner->admin = admin;
    ADMIN_TRY(dev_cluster_open(admin, &provisioner->cluster));
    ADMIN_TRY(admin_meta_open(admin, &provisioner->meta));
    meta_client_watch(provisioner->meta.client, &handlers, false);
    for (;;) {
        if (!provisioner->is_changed) /* A row may have come during a call to the leader. */
            (void)admin_wait(admin, env_now_ns(admin->env) + LOOK_NS);
        provisioner->is_changed = false;
        bring_all(provisioner);
    }
}
