/* See sim_secrets.h. One command is in flight at a time, and is repeated with its request id until
 * it is answered: so each user's secret is known. */
#include "cluster-tests/sim/scenarios/cluster/sim_secrets.h"

#include <stdarg.h>

#include "base/text.h"
#include "cluster-tests/sim/harness/sim_tls.h"
#include "meta/security/seal.h"
#include "meta/state/fsm_seal.h"

#define MS           1000000ull
#define CALL_MS      1000u
#define PATIENCE_MS  20000u
#define STORM_MS_MAX 6000u
#define UNKNOWN_CALL 0x7fff /* no port has this method: who is let in hears that */
#define BEFORE       "plain-secret-"
#define AFTER        "later-secret-"

PRINTF_LIKE(2, 3)
static void wrong(struct sim_secrets *secrets, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    if (secrets->why[0] == 0)
        (void)vsnprintf(secrets->why, sizeof(secrets->why), format, args);
    va_end(args);
}

static const char *verdict(const struct sim_secrets *secrets)
{
    return secrets->why[0] == 0 ? secrets->rotation.why : secrets->why;
}

static void wait_ms(struct sim_world *world, uint64_t ms)
{
    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * MS);
}

static bool has(struct bytes bytes, const char *text)
{
    return bytes.size_bytes > 0 && memmem(bytes.base, bytes.size_bytes, text, strlen(text)) != NULL;
}

/* NULL: it does not serve. */
static struct store *store_of(const struct sim_node *node)
{
    return node->role == SIM_META && node->env != NULL && env_sim_node_is_up(node->machine)
               ? metadata_node_store(node->voter)
               : NULL;
}

static struct fsm_seal seal_of(const struct sim_node *node)
{
    struct store *store = store_of(node);
    struct fsm_seal seal;

    return store != NULL && fsm_seal_read(store, store_scratch(store), &seal) == STATUS_OK
               ? seal
               : (struct fsm_seal){ 0 };
}

/* ---- disks ----------------------------------------------------------------------------------- */

static bool holds_key(struct sim_node *node, uint64_t fingerprint)
{
    struct mem *mem = node->world->operator_env->mem;
    struct seal_file file;
    uint8_t *base;
    size_t size_bytes;

    if (env_sim_disk_read(node->machine, "/meta/" SEAL_FILE_NAME, mem, &base, &size_bytes) !=
        STATUS_OK)
        return false;
    bool is_there = seal_file_decode(bytes_make(base, size_bytes), &file) == STATUS_OK &&
                    seal_file_find(&file, fingerprint) != NULL;
    mem_free(mem, base);
    return is_there;
}

/* Once for each key, as soon as it is seen in force: later a disk may be emptied. */
static void check_majority(struct sim_secrets *secrets)
{
    struct sim_world *world = secrets->op->world;

    for (uint32_t i = 0; i < world->options.meta; i++) {
        struct fsm_seal seal = seal_of(&world->nodes[i]);
        uint32_t count = 0;

        if (seal.phase < FSM_SEAL_IN_FORCE || seal.fingerprint == secrets->checked_fingerprint)
            continue;
        secrets->checked_fingerprint = seal.fingerprint;
        for (uint32_t k = 0; k < world->options.meta; k++)
            count +=
                holds_key(&world->nodes[k], seal.fingerprint) || world->nodes[k].has_other_disk;
        if (2 * count <= world->options.meta)
            wrong(secrets, "a key is in force that %u voters have on disk", count);
    }
}

static void check_files(struct sim_secrets *secrets)
{
    static const char *const paths[] = { "/meta/state.db", "/meta/state.db-wal", "/meta/raft.db",
        "/meta/raft.db-wal", "/meta/snapshot.db", "/meta/install.db" };
    struct sim_world *world = secrets->op->world;
    struct mem *mem = world->operator_env->mem;

    for (uint32_t i = 0; i < world->options.meta * ARRAY_COUNT(paths); i++) {
        const struct sim_node *node = &world->nodes[i / ARRAY_COUNT(paths)];
        const char *path = paths[i % ARRAY_COUNT(paths)];
        uint8_t *base;
        size_t size_bytes;

        if (env_sim_disk_read(node->machine, path, mem, &base, &size_bytes) != STATUS_OK)
            continue;
        struct bytes bytes = bytes_make(base, size_bytes);
        if (has(bytes, AFTER) || (world->options.secrets == 1 && has(bytes, SIM_SECRET_KEY)))
            wrong(secrets, "%s of %s shows a secret", path, node->name);
        mem_free(mem, base);
    }
}

static bool open_visit(void *context, const struct meta_row *row)
{
    *(bool *)context |= meta_row_has_secrets(row);
    return true;
}

static void check_state(struct sim_secrets *secrets, const struct sim_node *node)
{
    struct store *store = store_of(node);
    struct bytes answer;
    uint64_t index = 0;
    bool is_open = false;

    if (seal_of(node).phase != FSM_SEAL_COMPLETE ||
        store_all(store, META_TABLE_USER, open_visit, &is_open) != STATUS_OK ||
        store_all(store, META_TABLE_INSTANCE, open_visit, &is_open) != STATUS_OK || is_open)
        wrong(secrets, "%s has rows whose secrets are not sealed", node->name);
    while (store_request_next(store, store_scratch(store), &index, &answer) == STATUS_OK)
        if (has(answer, BEFORE) || has(answer, AFTER))
            wrong(secrets, "%s remembers an answer with its secret", node->name);
}

/* ---- users ----------------------------------------------------------------------------------- */

static void on_timer(struct env_timer *timer);

static void on_answer(struct meta_client_call *call)
{
    struct sim_secrets *secrets = (struct sim_secrets *)call->context;
    struct meta_row row;

    secrets->is_calling =
        status_class(call->status) != STATUS_CLASS_FINAL && call->status != STATUS_OK;
    if (call->status == STATUS_OK) {
        if (meta_row_decode(&call->answer.rows, &row) != STATUS_OK ||
            !bytes_equal_text(row.user.secret_key, secrets->given))
            wrong(secrets, "the answer about %s shows another secret", secrets->name);
        memcpy(secrets->secrets[secrets->user], secrets->given, sizeof(secrets->given));
    } else if (!secrets->is_calling && call->status != STATUS_CANCELLED) {
        wrong(secrets, "%s was refused: %s", secrets->name, status_name(call->status));
    }
    if (call->status == STATUS_CANCELLED)
        return;
    /* Quick while there is something to get in the way of. */
    uint64_t pause_ms =
        secrets->checked_fingerprint == 0 || secrets->serial < 3 * SIM_SECRETS_USERS ? 2 : 400;
    env_timer_after_ms(secrets->op->world->operator_env, &secrets->timer,
        prng_between(&secrets->prng, secrets->is_calling ? pause_ms : 0, pause_ms), on_timer);
}

static void on_timer(struct env_timer *timer)
{
    struct sim_secrets *secrets = CONTAINER_OF(timer, struct sim_secrets, timer);
    struct sim_operator *op = secrets->op;
    struct meta_command command = secrets->call.command;

    if (secrets->is_stopped && !secrets->is_calling)
        return;
    if (!secrets->is_calling) {
        secrets->user = secrets->serial < SIM_SECRETS_USERS
                            ? secrets->serial
                            : (uint32_t)prng_below(&secrets->prng, SIM_SECRETS_USERS);
        (void)text_format(secrets->name, sizeof(secrets->name), "user%u", secrets->user);
        (void)text_format(secrets->given, sizeof(secrets->given), "%s%u",
            secrets->is_sealing ? AFTER : BEFORE, secrets->serial++);
        command = (struct meta_command){
            .type = secrets->secrets[secrets->user][0] == 0 ? META_USER_CREATE : META_USER_ROTATE,
            .row = { .table = META_TABLE_USER,
                .user = { .instance = { 1 },
                    .access_key = bytes_from_text(secrets->name),
                    .secret_key = bytes_from_text(secrets->given) } }
        };
    }
    secrets->is_calling = true;
    secrets->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = command,
        .deadline_ns = env_now_ns(op->world->operator_env) + CALL_MS * MS,
        .done = on_answer,
        .context = secrets };
    meta_client_call(op->meta, &secrets->call);
}

static void check_view(struct sim_secrets *secrets, const struct sim_node *node)
{
    char name[SIM_SECRETS_BYTES];

    sim_rotation_check_view(&secrets->rotation, node);
    for (uint32_t i = 0; i < SIM_SECRETS_USERS; i++) {
        if (secrets->secrets[i][0] == 0)
            continue;
        (void)text_format(name, sizeof(name), "user%u", i);
        const struct view_user *user =
            cluster_view_user(node->compute->view, bytes_from_text(name));

        if (user == NULL || !user->enabled || strcmp(user->secret_key, secrets->secrets[i]) != 0)
            wrong(secrets, "%s does not have the last secret of %s", node->name, name);
    }
}

/* ---- the upgrade ----------------------------------------------------------------------------- */

static void cut_off(struct sim_world *world, struct sim_node *node, bool is_cut)
{
    for (uint32_t i = 0; i < world->options.meta; i++) {
        if (&world->nodes[i] == node)
            continue;
        env_sim_cut(node->machine, world->nodes[i].machine, is_cut);
        env_sim_cut(world->nodes[i].machine, node->machine, is_cut);
    }
}

/* Faults come when a voter gets to another phase: that is where they hurt. */
static void storm(struct sim_secrets *secrets)
{
    struct sim_world *world = secrets->op->world;
    struct prng *prng = &secrets->prng;
    uint64_t until_ms = sim_world_now_ms(world) + prng_below(prng, STORM_MS_MAX);
    uint32_t count = (uint32_t)world->options.meta;
    uint8_t phases[SIM_NODES_OF_CLUSTER] = { 0 };

    for (; sim_world_now_ms(world) < until_ms; wait_ms(world, 1)) {
        check_majority(secrets);
        for (uint32_t i = 0; i < count; i++) {
            struct sim_node *node = &world->nodes[i], *any = &world->nodes[prng_below(prng, count)];
            struct fsm_seal seal = seal_of(node);

            if (store_of(node) == NULL || seal.phase == phases[i])
                continue;
            phases[i] = seal.phase;
            uint64_t lot = prng_below(prng, 8);
            sim_world_say(world, "%s is in phase %u of sealing", node->name, seal.phase);
            if (lot < 2 && any->env != NULL)
                env_sim_crash_at_disk_op(any->machine, prng_between(prng, 1, 8));
            if (lot == 2 || lot == 3)
                sim_world_stop(node, lot == 2);
            for (uint32_t k = 0; k < count && lot == 4; k++)
                sim_world_stop(&world->nodes[k], true);
            for (uint32_t k = 0; k < count && lot == 5; k++)
                cut_off(world, &world->nodes[k], false);
            if (lot == 5)
                cut_off(world, node, true);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        cut_off(world, &world->nodes[i], false);
        env_sim_crash_at_disk_op(world->nodes[i].machine, 0);
    }
}

static void upgrade(struct sim_secrets *secrets)
{
    const struct meta_row row = { .table = META_TABLE_CLUSTER };
    struct sim_world *world = secrets->op->world;

    for (uint32_t ms = 0; secrets->serial <= SIM_SECRETS_USERS && ms < PATIENCE_MS; ms++)
        wait_ms(world, 1);
    for (uint32_t ms = 0;
        sim_operator_command(secrets->op, &row, META_CLUSTER_FINALIZE) != STATUS_OK; ms += 100) {
        if (ms >= PATIENCE_MS) {
            wrong(secrets, "finalize is refused: %.150s", secrets->op->text);
            return;
        }
        wait_ms(world, 100);
    }
    secrets->is_sealing = true;
    secrets->serial = SIM_SECRETS_USERS;
    storm(secrets);
    check_files(secrets);
}

/* ---- a stolen certificate -------------------------------------------------------------------- */

static const struct uuid thief_uuid = { { 0x0E } };

static void on_call(struct rpc_call *call)
{
    *(bool *)call->context = true;
}

static void on_closed(void *context)
{
    *(bool *)context = true;
}

static struct rpc_client *connect_to(struct sim_node *node, struct tls_context *tls)
{
    static const uint16_t ports[] = { 9701, 9711, 9721 };
    struct rpc_client_options options = {
        .env = node->world->operator_env, .address.port = ports[node->role], .tls = tls
    };

    memcpy(options.address.host, node->name, sizeof(node->name));
    memcpy(options.cluster_uuid, node->world->cluster.bytes, sizeof(options.cluster_uuid));
    return rpc_client_create(&options);
}

static enum status call(
    struct sim_world *world, struct rpc_client *client, uint16_t method, struct bytes payload)
{
    bool is_done = false;
    struct rpc_call rpc = { .method = method,
        .payload = payload,
        .deadline_ns = env_now_ns(world->operator_env) + CALL_MS * MS,
        .done = on_call,
        .context = &is_done };

    rpc_client_call(client, &rpc);
    while (!is_done)
        wait_ms(world, 1);
    return rpc.status;
}

static void disconnect(struct sim_world *world, struct rpc_client *client)
{
    bool is_done = false;

    rpc_client_close(client, on_closed, &is_done);
    while (!is_done)
        wait_ms(world, 1);
}

static void check_refused(struct sim_secrets *secrets)
{
    struct sim_world *world = secrets->op->world;

    for (uint32_t i = 0; i < world->count && secrets->thief_tls != NULL; i++)
        if (call(world, secrets->thief[i], UNKNOWN_CALL, BYTES_NONE) == STATUS_UNSUPPORTED)
            wrong(secrets, "%s lets a revoked certificate in", world->nodes[i].name);
}

static void revoke_thief(struct sim_secrets *secrets)
{
    struct sim_world *world = secrets->op->world;
    uint8_t payload[sizeof(thief_uuid) + 1] = { [sizeof(thief_uuid)] = 1 };

    secrets->thief_tls = sim_tls_other(world, TLS_ROLE_OPERATOR, thief_uuid);
    if (secrets->thief_tls == NULL)
        return;
    for (uint32_t i = 0; i < world->count; i++) {
        secrets->thief[i] = connect_to(&world->nodes[i], secrets->thief_tls);
        if (call(world, secrets->thief[i], UNKNOWN_CALL, BYTES_NONE) == STATUS_UNAUTHENTICATED)
            wrong(secrets, "%s refuses a certificate that is not revoked", world->nodes[i].name);
    }
    memcpy(payload, thief_uuid.bytes, sizeof(thief_uuid));
    const struct meta_command command = { .type = META_OPERATOR_REVOKE,
        .payload = bytes_make(payload, sizeof(payload)) };
    if (sim_operator_submit(secrets->op, &command) != STATUS_OK)
        wrong(secrets, "an operator was not revoked: %.150s", secrets->op->text);
}

static void invent_epoch(struct sim_world *world)
{
    const struct storage_fence_part part = {
        .shard = { 1 }, .epoch = 1ull << 40, .owner = { { { 0x0D } }, 1 }
    };
    struct tls_context *tls = sim_tls_other(world, TLS_ROLE_COMPUTE, part.owner.node);
    uint8_t payload[256];
    struct writer out = writer_make(payload, sizeof(payload));

    storage_parts_encode_begin(&out, 1);
    storage_fence_encode_part(&out, &part);
    for (uint32_t number = 1; number <= world->options.storage; number++) {
        struct rpc_client *client = connect_to(sim_world_node(world, SIM_STORAGE, number), tls);

        (void)call(world, client, STORAGE_FENCE, writer_slice(&out));
        disconnect(world, client);
    }
    if (tls != NULL)
        tls_context_destroy(tls);
}

/* ---- the story ------------------------------------------------------------------------------- */

const char *sim_secrets_begin(struct sim_secrets *secrets, struct sim_operator *op)
{
    struct sim_world *world = op->world;
    const struct sim_options *options = &world->options;

    /* These count users, time their traffic or change the nodes. */
    if (options->secrets == 0 ||
        (options->quota | options->elastic | options->neighbour | options->audit | options->admin |
            options->turnover | options->voters | options->restore) != 0)
        return NULL;
    secrets->op = op;
    secrets->is_sealing = world->options.secrets == 1;
    prng_init(&secrets->prng, world->options.seed ^ 0x5ec2e75u);
    check_majority(secrets);
    invent_epoch(world);
    if (secrets->is_sealing)
        secrets->serial = 3 * SIM_SECRETS_USERS;
    on_timer(&secrets->timer);
    if (!secrets->is_sealing)
        upgrade(secrets);
    sim_rotation_begin(&secrets->rotation, op);
    return verdict(secrets);
}

const char *sim_secrets_settle(struct sim_secrets *secrets)
{
    if (secrets->op == NULL)
        return NULL;
    struct sim_world *world = secrets->op->world;
    secrets->is_stopped = true;
    for (uint32_t ms = 0;
        (!sim_rotation_stop(&secrets->rotation) || secrets->is_calling) && ms < PATIENCE_MS;
        ms += 10)
        wait_ms(world, 10);
    if (!sim_rotation_stop(&secrets->rotation))
        wrong(secrets, "a rotation gets no answer after the heal");
    if (secrets->is_calling)
        wrong(secrets, "%s gets no secret after the heal: %s", secrets->name,
            status_name(secrets->call.status));
    revoke_thief(secrets);
    wait_ms(world, CALL_MS);
    check_refused(secrets);
    check_files(secrets);
    return verdict(secrets);
}

const char *sim_secrets_end(struct sim_secrets *secrets)
{
    if (secrets->op == NULL)
        return NULL;
    struct sim_world *world = secrets->op->world;
    wait_ms(world, 3 * CALL_MS); /* the last to start has heard all */
    check_majority(secrets);
    check_refused(secrets);
    for (uint32_t i = 0; i < world->count; i++) {
        const struct sim_node *node = &world->nodes[i];

        if (store_of(node) != NULL)
            check_state(secrets, node);
        if (node->role == SIM_COMPUTE && node->env != NULL && node->compute->self.is_registered)
            check_view(secrets, node);
        if (secrets->thief[i] != NULL)
            disconnect(world, secrets->thief[i]);
    }
    env_timer_stop(world->operator_env, &secrets->timer);
    sim_rotation_end(&secrets->rotation);
    if (secrets->thief_tls != NULL)
        tls_context_destroy(secrets->thief_tls);
    return verdict(secrets);
}
