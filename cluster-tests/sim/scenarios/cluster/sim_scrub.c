/* See sim_scrub.h. */
#include "cluster-tests/sim/scenarios/cluster/sim_scrub.h"

#include "base/text.h"
#include "cluster-tests/sim/harness/sim_nemesis.h"
#include "net/proto/disk.h"

#define MS         1000000ull
#define PERIOD_MS  4000u
#define ROT_TRIES  12u
#define ROT_US_MAX 1500000u
#define SCRUB_MS   300000u
#define QUIET_MS   15000u /* what a start has found is fetched after ten seconds */

struct call {
    struct rpc_call rpc;
    bool is_done;
    struct disk_state state;
    struct storage_read_result read;
};

struct forgotten {
    struct segment_id ids[ROT_TRIES];
    uint32_t count;
};

void sim_scrub_configure(const struct sim_options *options, struct storage_config *config)
{
    if (options->scrub == 0)
        return;
    config->scrub_period_ms = options->scrub == 1 ? PERIOD_MS : 0;
    config->scrub_rate = MIB(4);
    config->repair_rate = MIB(4);
}

static void run_ms(struct sim_world *world, uint64_t ms)
{
    sim_world_run_until(world, env_sim_now_ns(world->sim) + ms * MS);
}

static void on_answer(struct rpc_call *rpc)
{
    struct call *call = CONTAINER_OF(rpc, struct call, rpc);

    call->is_done = true;
    if (rpc->status == STATUS_OK)
        rpc->status = rpc->method == DISK_SCRUB ? disk_state_decode(rpc->answer, &call->state)
                                                : storage_read_result_decode(
                                                      &(struct reader){ rpc->answer }, &call->read);
}

static enum status ask(struct sim_operator *op, struct uuid node, uint16_t method,
    const struct writer *request, struct call *call)
{
    *call = (struct call){ .rpc = { .method = method,
                               .payload = writer_slice(request),
                               .deadline_ns = env_now_ns(op->world->operator_env) + 5000 * MS,
                               .done = on_answer } };
    rpc_peers_call(op->storage, node, &call->rpc);
    while (!call->is_done)
        run_ms(op->world, 1);
    return call->rpc.status;
}

static enum status ask_scrub(
    struct sim_operator *op, struct uuid node, uint8_t action, struct call *call)
{
    uint8_t bytes[DISK_REQUEST_BYTES];
    struct writer request = writer_make(bytes, sizeof(bytes));

    disk_scrub_encode(&request, &(struct disk_scrub){ .action = action });
    return ask(op, node, DISK_SCRUB, &request, call);
}

static enum status ask_read(struct sim_operator *op, struct uuid node, struct segment_id id,
    uint64_t index, struct call *call)
{
    uint8_t bytes[DISK_REQUEST_BYTES];
    struct writer request = writer_make(bytes, sizeof(bytes));

    storage_read_encode(&request, &(struct storage_read_request){ id, index, MIB(1) });
    return ask(op, node, STORAGE_READ, &request, call);
}

static bool has_another(
    struct sim_operator *op, const struct meta_segment *row, struct uuid node, uint64_t index)
{
    struct call call;

    for (uint8_t i = 0; i < row->replica_count; i++) {
        if (!uuid_equal(row->replicas[i], node) &&
            ask_read(op, row->replicas[i], row->id, index, &call) == STATUS_OK)
            return true;
    }
    return false;
}

static bool is_serving(const struct sim_node *node)
{
    return node->role == SIM_STORAGE && node->env != NULL && !node->has_stopped &&
           env_sim_node_is_up(node->machine) && storage_node_not_ready(node->storage) == NULL;
}

/* NULL: it does not serve, or has no space to mend anything. */
static struct segment_store *store_of(struct sim_node *node)
{
    if (!is_serving(node))
        return NULL;
    return segment_store_is_nearly_full(storage_node_store(node->storage))
               ? NULL
               : storage_node_store(node->storage);
}

void sim_scrub_count(struct sim_node *node)
{
    if (!is_serving(node))
        return;
    uint64_t count = storage_node_store(node->storage)->stats.scrub_mended;
    node->world->deeds[SIM_DEED_MEND] += count - node->mended_count;
    node->mended_count = count;
}

/* NULL: the node does not have it, or could not mend it. */
static const struct segment *segment_of(struct sim_node *node, struct segment_id id)
{
    struct segment_store *store = store_of(node);

    return store == NULL ? NULL : segment_table_find(&store->table, id);
}

/* UINT64_MAX: it has no block. */
static uint64_t draw_block(struct sim_node *node, struct segment_id id, struct prng *prng)
{
    const struct segment *segment = segment_of(node, id);
    uint64_t draw = prng_below(prng, UINT32_MAX);

    if (segment == NULL || segment_effective_length(segment) <= segment->first)
        return UINT64_MAX;
    return segment->first + draw % (segment_effective_length(segment) - segment->first);
}

static bool rot(struct sim_node *node, struct segment_id id, uint64_t index)
{
    const struct segment *segment = segment_of(node, id);
    struct segment_place place;
    char path[64];

    if (segment == NULL || index < segment->first || index >= segment->durable ||
        segment_find(segment, index, &place) != STATUS_OK)
        return false;
    (void)text_format(path, sizeof(path), "/data/journal/%08x.vol", place.volume->number);
    enum status status =
        env_sim_disk_rot(node->machine, path, place.row.position, place.row.bytes, 1);
    sim_world_say(node->world, "%s: block %llu of segment %u of shard %llu rots: %s", node->name,
        (unsigned long long)index, id.seq, (unsigned long long)id.shard.value, status_name(status));
    return status == STATUS_OK;
}

void sim_scrub_begin(struct sim_scrub *scrub, struct sim_operator *op)
{
    const struct sim_options *options = &op->world->options;

    *scrub = (struct sim_scrub){ .op = options->scrub != 0 && options->replicas >= 3 ? op : NULL };
    prng_init(&scrub->prng, options->seed ^ 0x20775u);
}

uint64_t sim_scrub_step(struct sim_nemesis *nemesis, uint64_t now_us)
{
    struct sim_scrub *scrub = &nemesis->scrub;
    struct sim_node *node = &nemesis->world->nodes[nemesis->atlas];

    if (scrub->op == NULL)
        return UINT64_MAX;
    if (now_us < scrub->next_us)
        return scrub->next_us;
    if (scrub->op->segment_count > 0) {
        struct segment_id id =
            scrub->op->segments[prng_below(&scrub->prng, scrub->op->segment_count)].id;

        nemesis->has_lied |= rot(node, id, draw_block(node, id, &scrub->prng));
    }
    scrub->next_us = now_us + prng_between(&scrub->prng, 1, ROT_US_MAX);
    return scrub->next_us;
}

/* One that can be mended, and is not bad yet. */
static void rot_good_block(struct sim_operator *op, struct sim_node *node, struct prng *prng)
{
    const struct meta_segment row = op->segments[prng_below(prng, op->segment_count)];
    uint64_t index = draw_block(node, row.id, prng);
    struct call call;

    if (index != UINT64_MAX && has_another(op, &row, node->uuid, index) &&
        ask_read(op, node->uuid, row.id, index, &call) == STATUS_OK)
        (void)rot(node, row.id, index);
}

/* Where no row names the disk that may lie, another one takes its part. */
static struct sim_node *choose_liar(struct sim_operator *op, struct sim_nemesis *nemesis)
{
    struct sim_node *nodes = op->world->nodes;

    for (uint32_t i = 0; i < op->world->count; i++) {
        if (!sim_operator_is_named(op, &nodes[nemesis->atlas]) &&
            sim_operator_is_named(op, &nodes[i]))
            nemesis->atlas = i;
    }
    return &nodes[nemesis->atlas];
}

/* A scrub stops short of damage that a reader has found in an open segment, and only the node's
 * memory says where that is. What a kill makes it forget is left to the next scrub. */
static void note_forgotten(struct sim_operator *op, struct sim_node *node, struct forgotten *out)
{
    for (uint32_t i = 0; i < op->segment_count && out->count < ARRAY_COUNT(out->ids); i++) {
        const struct segment *segment = segment_of(node, op->segments[i].id);

        if (segment != NULL && (segment->corrupt_at != SEGMENT_NOT_CORRUPT || segment->has_bad))
            out->ids[out->count++] = segment->id;
    }
}

static bool is_forgotten(const struct forgotten *forgotten, struct segment_id id)
{
    for (uint32_t i = 0; i < forgotten->count; i++) {
        if (segment_equal(forgotten->ids[i], id))
            return true;
    }
    return false;
}

/* One that has begun after now; the node is killed in it if `forgotten` is not NULL. False: none
 * has ended in time. */
static bool wait_for_scrub(
    struct sim_operator *op, struct sim_node *node, struct prng *prng, struct forgotten *forgotten)
{
    bool is_asked = op->world->options.scrub == 2;
    struct call call;

    if (ask_scrub(op, node->uuid, is_asked ? DISK_START : DISK_LOOK, &call) != STATUS_OK)
        return false;
    uint64_t number = u64_max(call.state.running.number, call.state.last.number) + !is_asked;
    if (forgotten != NULL) {
        run_ms(op->world, prng_between(prng, 50, 1000));
        note_forgotten(op, node, forgotten);
        sim_world_stop(node, false);
    }
    for (uint64_t ms = 0; ms < SCRUB_MS; ms += 500) {
        run_ms(op->world, 500);
        if (ask_scrub(op, node->uuid, DISK_LOOK, &call) == STATUS_OK &&
            call.state.last.number >= number)
            return true;
    }
    return false;
}

/* An open segment in which a start has found damage stays so until it is sealed. */
static bool is_whole(struct sim_operator *op, struct sim_node *node, struct meta_segment row)
{
    const struct segment *segment = segment_of(node, row.id);
    struct call call;

    if (segment == NULL || (row.state != META_SEGMENT_SEALED && segment->health != STORAGE_CLEAN))
        return true;
    for (uint64_t index = segment->first, end = segment_effective_length(segment); index < end;) {
        enum status status = ask_read(op, node->uuid, row.id, index, &call);

        if ((status == STATUS_CORRUPT || status == STATUS_IO) &&
            has_another(op, &row, node->uuid, index)) {
            (void)text_format(op->text, sizeof(op->text),
                "after a scrub %s does not give block %llu of segment %u of shard %llu, which "
                "another replica has",
                node->name, (unsigned long long)index, row.id.seq,
                (unsigned long long)row.id.shard.value);
            return false;
        }
        index += status == STATUS_OK ? call.read.count : 1;
    }
    return true;
}

const char *sim_scrub_end(struct sim_operator *op, struct sim_nemesis *nemesis)
{
    struct sim_world *world = op->world;
    struct forgotten forgotten = { .count = 0 };
    struct prng prng;

    if (world->options.scrub == 0 || world->options.no_repair != 0)
        return NULL;
    struct sim_node *node = choose_liar(op, nemesis);
    if (store_of(node) == NULL || store_of(node)->format < DISK_FORMAT)
        return NULL;
    prng_init(&prng, world->options.seed ^ 0x5c2bb125u);
    nemesis->has_lied = true;
    for (uint32_t i = 0; i < ROT_TRIES && op->segment_count > 0; i++)
        rot_good_block(op, node, &prng);
    if (!wait_for_scrub(op, node, &prng, world->options.scrub == 2 ? &forgotten : NULL))
        return "no scrub has come to its end";
    run_ms(world, QUIET_MS);
    for (uint32_t i = 0; i < op->segment_count; i++) {
        if (!is_forgotten(&forgotten, op->segments[i].id) && !is_whole(op, node, op->segments[i]))
            return op->text;
    }
    if (forgotten.count > 0 && !wait_for_scrub(op, node, &prng, NULL))
        return "no second scrub has come to its end";
    for (uint32_t i = 0; i < op->segment_count; i++) {
        if (is_forgotten(&forgotten, op->segments[i].id) && !is_whole(op, node, op->segments[i]))
            return op->text;
    }
    return NULL;
}
