/* See sim_voters.h. */
#include "cluster-tests/sim/scenarios/cluster/sim_voters.h"

#include "base/assert.h"
#include "base/text.h"
#include "meta/node/metadata_node_private.h"

#define MS           1000000ull
#define PAUSE_US_MAX 700000u
#define CALL_MS_MAX  3000u
#define END_MS       15000u /* for each step after the heal */
#define LOOK_MS      20u

uint32_t sim_voters_spares(const struct sim_options *options)
{
    return options->voters == 0 && options->survivor == 0
               ? 0
               : SIM_VOTERS_HOSTS - (uint32_t)options->meta;
}

void sim_voters_begin(struct sim_voters *voters, struct sim_operator *op)
{
    *voters = (struct sim_voters){ .op = op, .next_us = UINT64_MAX };
    prng_init(&voters->prng, op->world->options.seed ^ 0x707e25u);
    if (op->world->options.voters == 0)
        return;
    voters->next_us = prng_between(&voters->prng, 1, PAUSE_US_MAX);
    while (voters->born_count < op->world->options.meta) {
        voters->born_count++;
        voters->born[voters->born_count] = voters->born_count;
        voters->has_voted[voters->born_count] = true;
    }
}

/* ---- looking --------------------------------------------------------------------------------- */

static struct sim_node *host(const struct sim_voters *voters, uint32_t number)
{
    return sim_world_node(voters->op->world, SIM_META, number);
}

static bool is_in(const struct sim_voters *voters, const struct sim_node *node)
{
    return voters->born[node->number] != 0 && !node->is_removed;
}

/* Its metadata node, if that serves. */
static struct metadata_node *serving(const struct sim_node *node)
{
    bool is_up = node->env != NULL && !node->has_stopped && env_sim_node_is_up(node->machine);

    return is_up && metadata_node_store(node->voter) != NULL ? node->voter : NULL;
}

/* Of the highest term; NULL: nobody leads, or it is changing something. */
static struct metadata_node *leader(const struct sim_voters *voters)
{
    struct metadata_node *found = NULL;
    uint64_t term = 0;

    for (uint32_t number = 1; number <= SIM_VOTERS_HOSTS; number++) {
        struct metadata_node *node = serving(host(voters, number));

        if (node != NULL && raft_node_status(node->raft).is_leader &&
            raft_node_status(node->raft).term > term) {
            found = node;
            term = raft_node_status(node->raft).term;
        }
    }
    return found != NULL && raft_node_may_change(found->raft) ? found : NULL;
}

static void look(struct sim_voters *voters)
{
    struct metadata_node *node = leader(voters);
    struct meta_row row;

    if (node == NULL)
        return;
    const struct raft_voters *members = raft_node_members(node->raft);
    for (uint32_t i = 0; i < members->count && members->list[i].id < SIM_VOTERS_IDS; i++) {
        struct uuid disk = voters_disk(&node->voters, &members->list[i]);
        struct uuid *known = &voters->disks[members->list[i].id];

        if (!uuid_is_zero(*known) && !uuid_equal(*known, disk))
            (void)text_format(voters->wrong, sizeof(voters->wrong), "two disks were voter %llu",
                (unsigned long long)members->list[i].id);
        *known = disk;
        if (!members->list[i].is_standby && !voters->has_voted[members->list[i].id]) {
            voters->has_voted[members->list[i].id] = true;
            voters->op->world->deeds[SIM_DEED_VOTERS]++;
        }
    }
    for (uint32_t number = 1; number <= SIM_VOTERS_HOSTS; number++) {
        struct sim_node *one = host(voters, number);

        if (!is_in(voters, one) ||
            store_node(node->store, store_scratch(node->store), one->uuid, &row) != STATUS_OK ||
            row.node.state != META_NODE_REMOVED)
            continue;
        sim_world_say(one->world, "%s is removed", one->name);
        one->is_removed = true;
        one->world->deeds[SIM_DEED_VOTERS]++;
        voters->leaving &= ~(1u << number);
        if (voters->lost == one)
            voters->lost = NULL;
    }
}

/* ---- doing ----------------------------------------------------------------------------------- */

/* "m1:9701,m4:9701" of those that are in, but for one. */
static void addresses(const struct sim_voters *voters, const struct sim_node *but, char *out)
{
    out[0] = 0;
    for (uint32_t number = 1; number <= SIM_VOTERS_HOSTS; number++) {
        const struct sim_node *node = host(voters, number);
        size_t used = strlen(out);

        if (node != but && is_in(voters, node))
            (void)text_format(out + used, CONFIG_TEXT_BYTES_MAX - used, "%s%s", used > 0 ? "," : "",
                node->meta_config.listen);
    }
}

/* On the host that was used longest ago. Half of them have the --voters of the cluster's start. */
static struct sim_node *add(struct sim_voters *voters)
{
    struct sim_node *node = NULL;

    for (uint32_t number = 1; number <= SIM_VOTERS_HOSTS; number++) {
        if (!is_in(voters, host(voters, number)) &&
            (node == NULL || voters->born[number] < voters->born[node->number]))
            node = host(voters, number);
    }
    if (node == NULL || voters->born_count + 1 == SIM_VOTERS_IDS)
        return NULL;
    struct meta_config *config = &node->meta_config;
    sim_world_stop(node, true);
    env_sim_disk_wipe(node->machine);
    voters->born[node->number] = ++voters->born_count;
    node->uuid.bytes[15] = (uint8_t)voters->born_count;
    node->uuid.bytes[14] = 0;
    (void)text_format(config->name, sizeof(config->name), "meta-%u", voters->born_count);
    addresses(voters, node, config->join);
    if (prng_chance(&voters->prng, 500))
        config->voters[0] = 0;
    node->is_absent = node->is_removed = false;
    node->vain_starts = 0;
    sim_world_start(node);
    return node;
}

/* Nobody knows this one alone: a node that has heard of no other could never find them. */
static bool is_spare(const struct sim_voters *voters, const struct sim_node *gone)
{
    const struct sim_world *world = voters->op->world;

    for (const struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        const char *known = node->role == SIM_STORAGE   ? node->storage_config.meta
                            : node->role == SIM_COMPUTE ? node->compute_config.meta
                                                        : node->meta_config.join;
        bool has_other = node->role == SIM_META && (!is_in(voters, node) || node == gone ||
                                                       known[0] == 0 || serving(node) != NULL);

        for (uint32_t number = 1; number <= SIM_VOTERS_HOSTS; number++) {
            const struct sim_node *other = host(voters, number);

            has_other |= other != gone && other != voters->lost && is_in(voters, other) &&
                         (voters->leaving >> number & 1) == 0 && serving(other) != NULL &&
                         strstr(known, other->meta_config.listen) != NULL;
        }
        if (!has_other && !node->has_other_disk)
            return false;
    }
    return true;
}

/* The leader has just said that the others are a majority without it. */
static void lose(struct sim_voters *voters, struct sim_node *node)
{
    struct metadata_node *leading = leader(voters);

    if (leading == NULL || raft_voters_voting_count(raft_node_members(leading->raft)) < 3 ||
        !is_spare(voters, node))
        return;
    sim_world_say(node->world, "%s loses its disk", node->name);
    sim_world_stop(node, true);
    env_sim_disk_wipe(node->machine);
    addresses(voters, node, node->meta_config.join);
    node->is_absent = prng_chance(&voters->prng, 500); /* or it is started, and refused */
    voters->lost = node;
}

static void on_changed(struct meta_client_call *call)
{
    static const char *const names[] = { "", "promote", "remove", "transfer", "snapshot" };
    struct sim_voters *voters = (struct sim_voters *)call->context;
    struct sim_node *node = voters->target;

    voters->target = NULL;
    sim_world_say(node->world, "%s %s%s: %s %.*s", names[voters->change.action], node->name,
        voters->change.is_dry_run ? " (dry)" : "", status_name(call->status),
        (int)call->answer.text.size_bytes, (const char *)call->answer.text.base);
    if (voters->change.action == VOTERS_REMOVE &&
        status_class(call->status) == STATUS_CLASS_FINAL && !call->uncertain)
        voters->leaving &= ~(1u << node->number);
    if (voters->change.is_dry_run && call->status == STATUS_OK && is_in(voters, node))
        lose(voters, node);
}

/* Often for too short a time: the operator goes away in the middle of it. */
static void ask(struct sim_voters *voters, struct sim_node *node, struct voters_change change)
{
    struct writer out = writer_make(voters->payload, sizeof(voters->payload));
    uint64_t call_ms =
        prng_chance(&voters->prng, 700) ? CALL_MS_MAX : prng_between(&voters->prng, 20, 300);

    change.node = node->uuid;
    voters_change_encode(&out, &change);
    voters->change = change;
    voters->target = node;
    if (change.action == VOTERS_REMOVE && !change.is_dry_run)
        voters->leaving |= 1u << node->number;
    voters->call = (struct meta_client_call){ .method = VOTERS_CHANGE,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(node->world->operator_env) + call_ms * MS,
        .done = on_changed,
        .context = voters };
    meta_client_call(voters->op->meta, &voters->call);
}

static void act(struct sim_voters *voters)
{
    struct sim_node *node =
        host(voters, (uint32_t)prng_between(&voters->prng, 1, SIM_VOTERS_HOSTS));
    struct metadata_node *leading = leader(voters);
    uint64_t lot = prng_below(&voters->prng, 100);

    if (!is_in(voters, node)) {
        if (lot < 40)
            (void)add(voters);
    } else if (lot < 20) {
        ask(voters, node, (struct voters_change){ .action = VOTERS_PROMOTE });
    } else if (lot < 35) {
        ask(voters, node, (struct voters_change){ .action = VOTERS_TRANSFER });
    } else if (lot < 45 && leading != NULL) {
        ask(voters, node,
            (struct voters_change){
                .action = VOTERS_SNAPSHOT, .index = raft_node_status(leading->raft).commit_index });
    } else if (lot < 65 && voters->lost == NULL && voters->leaving == 0) {
        ask(voters, node, (struct voters_change){ .action = VOTERS_REMOVE, .is_dry_run = true });
    } else if (is_spare(voters, node)) {
        ask(voters, node, (struct voters_change){ .action = VOTERS_REMOVE });
    }
}

uint64_t sim_voters_step(struct sim_voters *voters, uint64_t now_us)
{
    if (voters->op == NULL || voters->next_us == UINT64_MAX)
        return UINT64_MAX;
    look(voters);
    if (now_us >= voters->next_us && voters->target == NULL) {
        act(voters);
        voters->next_us = now_us + prng_between(&voters->prng, 1, PAUSE_US_MAX);
    }
    return now_us + LOOK_MS * 1000u;
}

/* ---- after the heal -------------------------------------------------------------------------- */

static void pause(struct sim_voters *voters)
{
    struct sim_world *world = voters->op->world;

    do
        sim_world_run_until(world, env_sim_now_ns(world->sim) + LOOK_MS * MS);
    while (voters->target != NULL);
    look(voters);
}

/* Asks for it until `is_done`. false: that was not in time, and `wrong` says so. */
static bool bring_about(struct sim_voters *voters, struct sim_node *node, uint8_t action,
    bool (*is_done)(struct sim_voters *voters, struct sim_node *node), const char *what)
{
    uint64_t until_ms = sim_world_now_ms(node->world) + END_MS;

    while (voters->wrong[0] == 0 && !is_done(voters, node)) {
        if (sim_world_now_ms(node->world) > until_ms)
            (void)text_format(voters->wrong, sizeof(voters->wrong), "after the heal, %s %s; %.120s",
                node->name, what, node->reason);
        else if (action != 0)
            ask(voters, node, (struct voters_change){ .action = action });
        pause(voters);
    }
    return voters->wrong[0] == 0;
}

static bool is_removed(UNUSED struct sim_voters *voters, struct sim_node *node)
{
    return node->is_removed;
}

static bool is_ready(UNUSED struct sim_voters *voters, struct sim_node *node)
{
    return node->is_removed ||
           (serving(node) != NULL && metadata_node_not_ready(node->voter) == NULL);
}

static bool is_voter(struct sim_voters *voters, struct sim_node *node)
{
    struct metadata_node *leading = leader(voters);
    const struct raft_voter *member =
        leading == NULL || serving(node) == NULL
            ? NULL
            : raft_voters_of_disk(raft_node_members(leading->raft), node->voter->id.identity.disk);

    return member != NULL && !member->is_standby;
}

static bool is_leader(struct sim_voters *voters, struct sim_node *node)
{
    return serving(node) != NULL && leader(voters) == node->voter;
}

static bool has_caught_up(struct sim_voters *voters, struct sim_node *node)
{
    struct metadata_node *leading = leader(voters);

    return leading != NULL && serving(node) != NULL &&
           raft_node_status(node->voter->raft).applied_index >=
               raft_node_status(leading->raft).commit_index;
}

static bool has_stopped(UNUSED struct sim_voters *voters, struct sim_node *node)
{
    return strstr(node->reason, VOTERS_REMOVED) != NULL;
}

/* Who is in, but was not born after `last`: removed, one by one. */
static bool remove_older(struct sim_voters *voters, uint32_t last, uint32_t kept_count)
{
    uint32_t count = 0;

    for (uint32_t number = 1; number <= SIM_VOTERS_HOSTS; number++) {
        struct sim_node *node = host(voters, number);

        if (!is_in(voters, node) || voters->born[number] > last)
            continue;
        if (!(count++ < kept_count
                    ? bring_about(voters, node, VOTERS_PROMOTE, is_voter, "is not promoted")
                    : bring_about(voters, node, VOTERS_REMOVE, is_removed, "is not removed") &&
                          bring_about(voters, node, 0, has_stopped, "was removed, and goes on")))
            return false;
    }
    return true;
}

/* A member that is not needed stays down; NULL: there is none. */
static struct sim_node *hold_one(struct sim_voters *voters)
{
    struct metadata_node *leading = leader(voters);

    if (leading == NULL || raft_voters_voting_count(raft_node_members(leading->raft)) < 3)
        return NULL;
    for (uint32_t number = 1; number <= SIM_VOTERS_HOSTS; number++) {
        struct sim_node *node = host(voters, number);

        if (is_in(voters, node) && !is_leader(voters, node)) {
            node->is_held = true;
            sim_world_stop(node, false);
            return node;
        }
    }
    return NULL;
}

/* One member misses the newcomers, and comes back when one of them leads. */
static bool renew(struct sim_voters *voters)
{
    uint32_t last = voters->born_count, count = prng_chance(&voters->prng, 500) ? 1 : 3;
    uint32_t in_count = 0;
    struct sim_world *world = voters->op->world;

    for (uint32_t number = 1; number <= SIM_VOTERS_HOSTS; number++)
        in_count += is_in(voters, host(voters, number));
    if (in_count + count > SIM_VOTERS_HOSTS &&
        !remove_older(voters, last, SIM_VOTERS_HOSTS - count))
        return false;
    struct sim_node *away = hold_one(voters), *node = NULL;
    for (uint32_t i = 0; i < count; i++) {
        node = add(voters);
        if (node == NULL || !bring_about(voters, node, 0, is_ready, "does not join") ||
            !bring_about(voters, node, VOTERS_PROMOTE, is_voter, "is not promoted"))
            return false;
    }
    if (away != NULL && bring_about(voters, node, VOTERS_TRANSFER, is_leader, "does not lead")) {
        away->is_held = false;
        (void)bring_about(voters, away, 0, has_caught_up, "does not catch up");
    }
    sim_world_run_until(world, env_sim_now_ns(world->sim) + 1000 * MS); /* all hear of them */
    return remove_older(voters, last, 0);
}

const char *sim_voters_end(struct sim_voters *voters)
{
    if (voters->op == NULL || voters->next_us == UINT64_MAX)
        return NULL;
    pause(voters);
    bool is_well = voters->lost == NULL ||
                   bring_about(voters, voters->lost, VOTERS_REMOVE, is_removed, "is not removed");
    for (uint32_t number = 1; is_well && number <= SIM_VOTERS_HOSTS; number++) {
        if (is_in(voters, host(voters, number)))
            is_well = bring_about(voters, host(voters, number), 0, is_ready, "is not ready");
    }
    if (is_well)
        (void)renew(voters);
    for (uint32_t number = 1; number <= SIM_VOTERS_HOSTS; number++) {
        struct sim_node *node = host(voters, number);

        node->is_held = false;
        if (node->is_removed) {
            node->is_absent = true;
            sim_world_stop(node, false);
        }
    }
    return voters->wrong[0] != 0 ? voters->wrong : NULL;
}

const char *sim_voters_regrow(struct sim_voters *voters, bool reuses_hosts)
{
    voters->born_count = (uint32_t)voters->op->world->options.meta;
    for (uint32_t number = 1; number <= SIM_VOTERS_HOSTS; number++) {
        bool is_spare_host = number > voters->born_count;

        voters->born[number] = !is_spare_host ? number : reuses_hosts ? UINT32_MAX : 0;
    }
    for (uint32_t i = 0; i < 2; i++) {
        struct sim_node *node = add(voters);

        ASSERT(node != NULL);
        if (!bring_about(voters, node, 0, is_ready, "does not join") ||
            !bring_about(voters, node, VOTERS_PROMOTE, is_voter, "is not promoted"))
            return voters->wrong;
    }
    return NULL;
}
