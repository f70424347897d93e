/* See sim_stale.h. */
#include "cluster-tests/sim/scenarios/cluster/sim_stale.h"

#include "base/text.h"
#include "cluster-tests/sim/harness/sim_nemesis.h"
#include "cluster-tests/sim/scenarios/cluster/sim_tenant.h"
#include "cluster-tests/sim/scenarios/cold/sim_cold.h"
#include "compute/ownership.h"
#include "meta/node/metadata_node_private.h"
#include "meta/raft/raft_node_private.h"
#include "storage/segments/segment_store.h"

#define MS             UINT64_C(1000000)
#define CALL_MS        2000u
#define NOTICE_MS      4000u /* marks reach the disks, and voters raise the alarm */
#define LATE_MS        4000u
#define RECOVER_MS_MAX 45000u
#define ORDER_BYTES    (1u << 20)
#define TOPIC          "forgotten"

enum { SAVE, FAIL_OVER, MAKE_TOPIC, FAIL_OVER_AGAIN, GO_BACK, DONE };

void sim_stale_configure(struct sim_options *options)
{
    if (options->stale == 0)
        return;
    /* A wiped, rotten or failed disk is a second lie, beside the storage node that goes back. */
    options->faults &= ~(UINT64_C(1) << SIM_FAULT_WIPE | UINT64_C(1) << SIM_FAULT_ROT |
                         UINT64_C(1) << SIM_FAULT_DISK);
    /* Rotated secrets and drains are commands that a recovery gives up. */
    options->secrets = options->drains = options->stays_full = 0;
    options->clocks = 1;
    if (options->stale == 3) { /* a fence has to meet the forgotten segments */
        options->storage = 3;
        options->sleep_ms = options->retention_s = 0;
    }
}

void sim_stale_begin(struct sim_stale *stale, struct sim_operator *op)
{
    struct sim_world *world = op->world;

    *stale = (struct sim_stale){ .op = op, .step = DONE, .next_us = UINT64_MAX };
    if (world->options.stale == 0)
        return;
    prng_init(&stale->prng, world->options.seed ^ 0x57a1eu);
    uint32_t count = (uint32_t)world->options.meta,
             first = (uint32_t)prng_below(&stale->prng, count);
    stale->restored = sim_world_node(world, SIM_META, first + 1);
    if (count > 1) {
        stale->lagging = sim_world_node(world, SIM_META, (first + 1) % count + 1);
        stale->current = sim_world_node(world, SIM_META, (first + 2) % count + 1);
    }
    stale->restores_storage = world->options.stale != 3 &&
                              prng_chance(&stale->prng, world->options.stale == 1 ? 900 : 400);
    stale->step = SAVE;
    stale->next_us = prng_between(&stale->prng, 1, world->options.seconds * 100000);
}

static void hold(struct sim_node *node, bool is_held, bool is_cut)
{
    if (node == NULL)
        return;
    node->is_held = is_held;
    if (is_held)
        sim_world_stop(node, is_cut);
}

static void on_topic(struct meta_client_call *call)
{
    struct sim_stale *stale = (struct sim_stale *)call->context;
    struct meta_row row;

    stale->is_calling = false;
    if (call->status == STATUS_OK && !stale->has_gone_back &&
        meta_row_decode(&call->answer.rows, &row) == STATUS_OK && row.table == META_TABLE_TOPIC)
        stale->topic = row.topic.id.value;
}

static void make_topic(struct sim_stale *stale)
{
    stale->is_calling = true;
    stale->call = (struct meta_client_call){ .method = META_COMMAND,
        .command = { .type = META_TOPIC_CREATE,
            .row = { .table = META_TABLE_TOPIC,
                .topic = { .instance = stale->op->instance,
                    .name = BYTES_LITERAL(TOPIC),
                    .type = META_TOPIC_NORMAL,
                    .permission = META_PERM_READ_WRITE,
                    .queue_count = 2 } } },
        .deadline_ns = env_now_ns(stale->op->world->operator_env) + CALL_MS * MS,
        .done = on_topic,
        .context = stale };
    meta_client_call(stale->op->meta, &stale->call);
}

/* The product promises a topic's name only if a storage node that stays has written it down. */
static bool is_topic_witnessed(const struct sim_nemesis *nemesis)
{
    const struct sim_world *world = nemesis->world;
    struct mem *mem = world->operator_env->mem;
    uint32_t count = 0, all_count = 0;

    for (uint32_t i = 0; i < world->count; i++) {
        uint8_t *bytes;
        size_t size_bytes;

        all_count += world->nodes[i].role == SIM_STORAGE;
        if (world->nodes[i].role != SIM_STORAGE ||
            env_sim_disk_read(world->nodes[i].machine, "/data/witness", mem, &bytes, &size_bytes) !=
                STATUS_OK)
            continue;
        count += memmem(bytes, size_bytes, TOPIC, strlen(TOPIC)) != NULL;
        mem_free(mem, bytes);
    }
    return count == all_count;
}

static const struct metadata_node *serving(const struct sim_node *node)
{
    return node->role == SIM_META && node->env != NULL && !node->has_stopped &&
                   node->voter->sm.now == NODE_SERVING
               ? node->voter
               : NULL;
}

/* A copy of a storage node passes for current unless the metadata has a later position of its
 * journal (docs/internals/guarantees.md, "Known gaps"). A recovery distrusts every storage node
 * anyway. */
static bool is_copy_noticed(const struct sim_stale *stale, const struct sim_node *storage)
{
    if (storage->world->options.stale != 1 || stale->current == NULL)
        return true;
    const struct metadata_node *voter = serving(stale->current);
    struct meta_row row;

    return voter != NULL &&
           store_node(voter->store, store_scratch(voter->store), storage->uuid, &row) ==
               STATUS_OK &&
           row.node.journal > stale->saved_journal;
}

static void go_back(struct sim_nemesis *nemesis)
{
    struct sim_stale *stale = &nemesis->stale;
    struct sim_world *world = nemesis->world;
    struct sim_node *atlas = &world->nodes[nemesis->atlas];
    bool is_blackout = world->options.stale == 3 || prng_chance(&stale->prng, 500);
    /* Storage nodes may need longer to start than voters need for an election. */
    uint64_t late_ns = prng_below(&stale->prng, 2) * LATE_MS * MS;

    stale->restores_storage &= is_copy_noticed(stale, atlas);
    sim_world_say(world, "%s goes back in time%s%s", stale->restored->name,
        stale->restores_storage ? ", and so does a storage node" : "",
        is_blackout ? "; all lose power" : "");
    if (!is_topic_witnessed(nemesis) || world->options.stale == 3)
        stale->topic = 0;
    hold(stale->current, true, is_blackout);
    sim_world_stop(stale->restored, is_blackout);
    env_sim_disk_restore(stale->restored->machine);
    for (uint32_t i = 0; i < world->count && is_blackout; i++) {
        struct sim_node *node = &world->nodes[i];

        sim_world_stop(node, true);
        if (node->role != SIM_STORAGE)
            continue;
        node->restart_ns += late_ns;
        if (world->options.stale == 3)
            sim_world_say(world, "the mark of %s rots: %s", node->name,
                status_name(env_sim_disk_rot(node->machine, "/data/witness", 0, 32, 1)));
    }
    if (stale->restores_storage) {
        sim_world_stop(atlas, true);
        env_sim_disk_restore(atlas->machine);
        nemesis->has_lied = true;
    }
    hold(stale->lagging, false, false);
    stale->has_gone_back = true;
}

uint64_t sim_stale_step(struct sim_nemesis *nemesis, uint64_t now_us)
{
    struct sim_stale *stale = &nemesis->stale;
    struct sim_world *world = nemesis->world;
    struct sim_node *atlas = &world->nodes[nemesis->atlas];

    if (world->options.stale == 2 && stale->step == SAVE && stale->tenant == NULL)
        stale->tenant = sim_tenant_start(world);
    if (stale->op == NULL || now_us < stale->next_us)
        return stale->op == NULL ? UINT64_MAX : stale->next_us;
    if (stale->step == SAVE) {
        env_sim_disk_save(stale->restored->machine);
        env_sim_disk_save(atlas->machine);
        stale->saved_journal =
            atlas->env == NULL || atlas->has_stopped ||
                    storage_node_waits_for(atlas->storage) != NULL
                ? UINT64_MAX
                : segment_store_journal_seq(storage_node_store(atlas->storage)) + 1;
        hold(stale->lagging, true, false);
    } else if (stale->step == MAKE_TOPIC) {
        make_topic(stale);
        if (stale->restores_storage) /* each start writes its journal's position down */
            sim_world_stop(atlas, false);
    } else if (stale->step == GO_BACK) {
        go_back(nemesis);
    } else {
        uint64_t number = prng_between(&stale->prng, 1, world->options.compute);

        sim_world_stop(sim_world_node(world, SIM_COMPUTE, (uint32_t)number), false);
    }
    uint64_t most_us = world->options.seconds * 200000; /* so all steps fit into the faults */
    stale->next_us = ++stale->step == DONE
                         ? UINT64_MAX
                         : now_us + prng_between(&stale->prng, most_us / 2, most_us);
    return stale->next_us;
}

/* ---- the operator ---------------------------------------------------------------------------- */

static void wait_ms(struct sim_world *world, uint64_t ms)
{
    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * MS);
}

/* The stale voter with the longest log, if one has raised the alarm. */
static struct sim_node *alarmed_voter(struct sim_world *world)
{
    struct sim_node *best = NULL;
    bool is_alarm = false;

    for (struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (serving(node) == NULL)
            continue;
        is_alarm |= node->voter->witnesses.stale != 0;
        if (best == NULL || witness_is_before(best->voter->witnesses.standing.last,
                                node->voter->witnesses.standing.last))
            best = node;
    }
    return is_alarm ? best : NULL;
}

static void on_answer(struct rpc_call *call)
{
    struct sim_operator *op = (struct sim_operator *)call->context;
    struct mem *mem = op->world->operator_env->mem;

    op->status = call->status;
    op->answer_bytes = call->answer.size_bytes;
    op->answer = (uint8_t *)mem_realloc(mem, op->answer, call->answer.size_bytes + 1);
    if (call->answer.size_bytes > 0)
        memcpy(op->answer, call->answer.base, call->answer.size_bytes);
    op->is_done = true;
}

static void on_closed(void *context)
{
    ((struct sim_operator *)context)->is_done = true;
}

static enum status call_node(
    struct sim_operator *op, const struct sim_node *node, uint16_t method, struct bytes payload)
{
    struct sim_world *world = op->world;
    struct rpc_client_options options = { .env = world->operator_env,
        .tls = world->operator_tls,
        .address.port = node->role == SIM_META ? 9701 : 9711,
        .expected_role = node->role == SIM_META ? TLS_ROLE_META : TLS_ROLE_STORAGE };

    (void)text_format(options.address.host, sizeof(options.address.host), "%s", node->name);
    memcpy(options.cluster_uuid, world->cluster.bytes, sizeof(options.cluster_uuid));
    struct rpc_client *client = rpc_client_create(&options);
    op->is_done = false;
    op->rpc = (struct rpc_call){ .method = method,
        .payload = payload,
        .deadline_ns = env_now_ns(world->operator_env) + CALL_MS * MS,
        .done = on_answer,
        .context = op };
    rpc_client_call(client, &op->rpc);
    while (!op->is_done)
        wait_ms(world, 1);
    op->is_done = false;
    rpc_client_close(client, on_closed, op);
    while (!op->is_done)
        wait_ms(world, 1);
    return op->status;
}

/* The calls of `tidectl meta recover`. In some seeds the voter loses power in the middle of it. */
static void recover(struct sim_stale *stale, struct sim_node *kept)
{
    struct sim_operator *op = stale->op;
    struct sim_world *world = op->world;
    uint8_t *bytes = (uint8_t *)mem_alloc(world->operator_env->mem, 2 * (size_t)ORDER_BYTES);
    struct writer holdings = writer_make(bytes, ORDER_BYTES),
                  out = writer_make(bytes + ORDER_BYTES, ORDER_BYTES);
    struct witness_order order = { .term = kept->voter->witnesses.standing.term };

    for (const struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role == SIM_STORAGE && stale->tenant != NULL)
            sim_tenant_note_witness(stale->tenant, node);
        if (node->role == SIM_STORAGE &&
            call_node(op, node, WITNESS_HOLDINGS, BYTES_LITERAL("\1")) == STATUS_OK)
            writer_blob(&holdings, bytes_make(op->answer, op->answer_bytes));
    }
    order.holdings = writer_slice(&holdings);
    witness_order_encode(&out, &order);
    if (prng_chance(&stale->prng, 300))
        env_sim_crash_at_disk_op(kept->machine, prng_between(&stale->prng, 1, 60));
    enum status status = call_node(op, kept, WITNESS_RECOVER, writer_slice(&out));
    sim_world_say(world, "meta recover at %s: %s", kept->name, status_name(status));
    wait_ms(world, 100);
    env_sim_crash_at_disk_op(kept->machine, 0);
    wait_ms(world, NOTICE_MS);
    mem_free(world->operator_env->mem, bytes);
}

/* The leader that has vouched for the cluster for the whole time that an alarm would take. */
static const struct metadata_node *sound_leader(struct sim_world *world)
{
    const struct metadata_node *leader = NULL;

    for (uint64_t ms = 0; ms < NOTICE_MS; ms += 100) {
        wait_ms(world, 100);
        leader = NULL;
        for (const struct sim_node *node = world->nodes; node < world->nodes + world->count;
            node++) {
            if (serving(node) != NULL && node->voter->reconcile.is_leading &&
                witness_vouches(&node->voter->witnesses.standing))
                leader = node->voter;
        }
        if (leader == NULL)
            return NULL;
    }
    return leader;
}

static bool has_topic(const struct sim_stale *stale, const struct metadata_node *leader)
{
    struct meta_row row;

    return stale->topic == 0 || (store_get(leader->store, store_scratch(leader->store),
                                     META_TABLE_TOPIC, stale->topic, 0, &row) == STATUS_OK &&
                                    bytes_equal_text(row.topic.name, TOPIC));
}

/* Without marks, only a shard that opens can reveal the stale metadata. */
static bool may_be_unnoticed(const struct sim_world *world)
{
    uint64_t count = 0;

    for (const struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role == SIM_COMPUTE && node->env != NULL)
            count += ownership_serving_count(node->compute->ownership);
    }
    return world->options.stale == 3 && count < world->options.shards;
}

/* Equal commands at one index must follow equal histories, even if two leaders had one term. */
static bool has_joined_histories(const struct raft_log *ours, const struct raft_log *theirs)
{
    for (uint64_t index = raft_log_last(ours);; index--) {
        const struct raft_log_entry *a = raft_log_at(ours, index), *b = raft_log_at(theirs, index);

        if (a == NULL)
            return false;
        if (b != NULL && a->type == RAFT_RECORD_COMMAND && a->term == b->term &&
            bytes_equal(a->payload, b->payload) && a->chain != b->chain)
            return true;
    }
}

static void compare_logs(struct sim_stale *stale)
{
    struct sim_world *world = stale->op->world;

    for (struct sim_node *a = world->nodes; a < world->nodes + world->count; a++) {
        for (struct sim_node *b = world->nodes; b < a && serving(a) != NULL; b++)
            stale->has_joined_histories |=
                serving(b) != NULL &&
                has_joined_histories(&a->voter->raft->log, &b->voter->raft->log);
    }
}

/* The operator stays until the cluster is well. Returns its leader, or NULL if that takes too long.
 */
static const struct metadata_node *attend(struct sim_stale *stale, bool may_recover)
{
    struct sim_world *world = stale->op->world;
    uint64_t until_ms = sim_world_now_ms(world) + RECOVER_MS_MAX;

    while (sim_world_now_ms(world) <= until_ms) {
        const struct metadata_node *leader = sound_leader(world);

        compare_logs(stale);
        if (leader != NULL && !stale->is_calling && !may_be_unnoticed(world))
            return leader;
        /* Stale metadata can name a checkpoint that is only in a bucket which it has forgotten. */
        if (leader != NULL && !stale->is_calling)
            sim_cold_set_again(world->cold);
        struct sim_node *kept = may_recover ? alarmed_voter(world) : NULL;
        if (kept != NULL)
            recover(stale, kept);
    }
    return NULL;
}

/* Also destroys the tenant. Returns `wrong` if that is not NULL, and else the tenant's verdict. */
static const char *judge_tenant(struct sim_stale *stale, const char *wrong)
{
    struct sim_tenant_figures figures;

    if (stale->tenant == NULL)
        return wrong;
    if (wrong == NULL)
        wrong = sim_tenant_end(stale->tenant, 0, "", &figures);
    if (wrong != NULL)
        (void)text_format(stale->wrong, sizeof(stale->wrong), "%s", wrong);
    sim_tenant_destroy(stale->tenant);
    stale->tenant = NULL;
    return wrong != NULL ? stale->wrong : NULL;
}

const char *sim_stale_end(struct sim_nemesis *nemesis)
{
    struct sim_stale *stale = &nemesis->stale;
    struct sim_world *world = nemesis->world;
    bool recovers_by_itself = world->options.stale == 1 && stale->current != NULL;

    if (world->options.stale == 0)
        return NULL;
    if (recovers_by_itself) {
        wait_ms(world, prng_below(&stale->prng, NOTICE_MS));
        hold(stale->current, false, false);
    }
    const struct metadata_node *leader = attend(stale, !recovers_by_itself);
    hold(stale->current, false, false);
    /* If nothing has revealed the stale metadata so far, the log has forked. The voter that returns
     * now brings the other history. */
    if (leader != NULL && world->options.stale == 3)
        leader = attend(stale, true);
    if (stale->has_joined_histories)
        return judge_tenant(stale, "a voter has appended one history to another");
    if (leader == NULL)
        return judge_tenant(stale, "the metadata service has not recovered from its stale state");
    return judge_tenant(stale,
        has_topic(stale, leader) ? NULL : "a topic that was made is gone after the recovery");
}

static bool says_any(struct bytes line, const char *const *events, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (memmem(line.base, line.size_bytes, events[i], strlen(events[i])) != NULL)
            return true;
    }
    return false;
}

bool sim_stale_explains(const struct sim_stale *stale, struct bytes line)
{
    static const char *const alarms[] = { " ERROR meta.stale ", " ERROR meta.segment_forgotten ",
        " ERROR voter.forgot " };
    static const char *const forks[] = { " ERROR voter.forked ", " ERROR voter.state_differs ",
        " ERROR voter.outvoted " };

    return stale->has_gone_back &&
           (says_any(line, alarms, ARRAY_COUNT(alarms)) ||
               (stale->op->world->options.stale == 3 && says_any(line, forks, ARRAY_COUNT(forks))));
}
