/* See sim_replace.h. */
#include "cluster-tests/sim/scenarios/cluster/sim_replace.h"

#include "base/text.h"
#include "net/proto/replacement.h"
#include "net/rpc/enrol_client.h"
#include "net/tls_certificate.h"

#define MS       UINT64_C(1000000)
#define CALL_MS  2000u
#define DOWN_MS  20000u
#define LIMIT_MS 90000u

struct namesake {
    struct sim_node *node;
    struct enrol_client client;
    char *key;
    bool is_busy, has_joined;
};

struct replace {
    struct sim_operator *op;
    struct sim_world *world;
    const struct enrol_token *token;
    struct namesake lost, down;
    struct meta_client_call call;
    struct replacement_answer answer;
    bool is_calling;
};

static void run_ms(struct replace *replace, uint64_t ms)
{
    sim_world_run_until(replace->world, env_sim_now_ns(replace->world->sim) + ms * MS);
}

static void on_enrolled(struct enrol_client *client)
{
    struct namesake *namesake = CONTAINER_OF(client, struct namesake, client);

    namesake->is_busy = false;
    namesake->has_joined = client->status == STATUS_OK;
}

static void enrol(struct replace *replace, struct namesake *namesake)
{
    struct enrol_client *client = &namesake->client;
    struct env *env = replace->world->operator_env;

    if (namesake->is_busy || namesake->has_joined)
        return;
    *client = (struct enrol_client){ .env = env,
        .token = *replace->token,
        .name = bytes_from_text(namesake->node->storage_config.name),
        .holding = { .key = bytes_from_text(namesake->key) },
        .deadline_ns = env_now_ns(env) + CALL_MS * MS,
        .done = on_enrolled };
    for (uint32_t i = 1; i <= replace->world->options.meta; i++) {
        struct env_address *address = &client->addresses[client->address_count++];

        (void)text_format(address->host, sizeof(address->host), "%s",
            sim_world_node(replace->world, SIM_META, i)->name);
        address->port = 9701;
    }
    namesake->is_busy = true;
    enrol_client_start(client);
}

static void on_answer(struct meta_client_call *call)
{
    struct replace *replace = CONTAINER_OF(call, struct replace, call);
    struct reader in = { call->result };

    replace->is_calling = false;
    if (call->status != STATUS_OK ||
        reader_copy(&in, &replace->answer, sizeof(replace->answer)) != STATUS_OK)
        replace->answer.state = REPLACEMENT_NONE;
}

/* One round of the pods and the provisioner. Returns the leader's verdict on the lost node. */
static uint8_t look(struct replace *replace)
{
    enrol(replace, &replace->lost);
    if (replace->down.node->is_held)
        enrol(replace, &replace->down);
    run_ms(replace, 500);
    replace->call = (struct meta_client_call){ .method = REPLACEMENT_ASK,
        .payload = bytes_from_text(replace->lost.node->storage_config.name),
        .deadline_ns = env_now_ns(replace->world->operator_env) + CALL_MS * MS,
        .done = on_answer };
    replace->is_calling = true;
    meta_client_call(replace->op->meta, &replace->call);
    while (replace->is_calling)
        run_ms(replace, 1);
    return replace->answer.state;
}

static bool share_a_segment(const struct replace *replace)
{
    for (uint32_t i = 0; i < replace->op->segment_count; i++) {
        const struct meta_segment *segment = &replace->op->segments[i];

        if (segment->replica_count == 3 && !segment->is_released &&
            meta_segment_place(segment, replace->lost.node->uuid) >= 0 &&
            meta_segment_place(segment, replace->down.node->uuid) >= 0)
            return true;
    }
    return false;
}

static const char *wait_while_both_are_down(struct replace *replace)
{
    struct sim_world *world = replace->world;
    uint64_t until_ms = sim_world_now_ms(world) + DOWN_MS;

    replace->down.node->is_held = true;
    sim_world_stop(replace->down.node, true);
    run_ms(replace, DOWN_MS / 2); /* The leader has to miss it first. */
    replace->lost.node->is_held = true;
    sim_world_stop(replace->lost.node, true);
    env_sim_disk_wipe(replace->lost.node->machine);
    for (until_ms += DOWN_MS / 2; sim_world_now_ms(world) < until_ms;) {
        uint8_t state = look(replace);

        /* A queued node is called safe as soon as it is its turn. */
        if ((state == REPLACEMENT_SAFE || state == REPLACEMENT_QUEUED) && share_a_segment(replace))
            return "a removal is called safe although a segment would keep one replica";
    }
    replace->down.node->is_held = false;
    sim_world_stop(
        sim_world_node(world, SIM_META, 1 + (uint32_t)(world->options.seed % world->options.meta)),
        false);
    return replace->lost.has_joined ? "a newcomer got the name of a node that was not removed"
                                    : NULL;
}

static const char *replace_lost(struct replace *replace)
{
    uint64_t until_ms = sim_world_now_ms(replace->world) + LIMIT_MS;

    while (!replace->lost.has_joined) {
        if (sim_world_now_ms(replace->world) > until_ms)
            return "a node with a new disk does not replace its old self";
        if (look(replace) == REPLACEMENT_SAFE)
            (void)sim_operator_command(replace->op,
                &(struct meta_row){ .table = META_TABLE_NODE,
                    .node = { .uuid = replace->answer.node, .role = replace->answer.role } },
                META_NODE_REMOVE);
    }
    sim_world_say(replace->world, "%s has replaced its old self", replace->lost.node->name);
    return replace->down.has_joined ? "a newcomer got the name of a node that was not removed"
                                    : NULL;
}

const char *sim_replace_run(struct sim_operator *op, const struct enrol_token *token)
{
    struct sim_world *world = op->world;
    struct mem *mem = world->operator_env->mem;
    uint32_t count = (uint32_t)world->options.storage;
    uint32_t first = (uint32_t)(world->options.seed % count);

    for (uint32_t i = 1; i <= count; i++) {
        const struct sim_node *node = sim_world_node(world, SIM_STORAGE, i);

        if (node->is_held || node->has_other_disk)
            return NULL; /* A fault has already cost a disk, and a second one may cost messages. */
    }
    struct replace replace = { .op = op,
        .world = world,
        .token = token,
        .lost = { sim_world_node(world, SIM_STORAGE, 1 + first), .key = tls_key_create(mem) },
        .down = { sim_world_node(world, SIM_STORAGE, 1 + (first + 1) % count),
            .key = tls_key_create(mem) } };
    const char *wrong = wait_while_both_are_down(&replace);

    if (wrong == NULL)
        wrong = replace_lost(&replace);
    while (replace.lost.is_busy || replace.down.is_busy)
        run_ms(&replace, 100);
    mem_free(mem, replace.lost.key);
    mem_free(mem, replace.down.key);
    return wrong;
}
