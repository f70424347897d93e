/* See sim_scrub.h. */
#include "cluster-tests/sim/sim_scrub.h"

#include "base/text.h"
#include "net/proto/disk.h"

#define MS        1000000ull
#define PERIOD_MS 4000u
#define ROT_TRIES 12u
#define SCRUB_MS  300000u
#define QUIET_MS  15000u /* what a start has found is fetched after ten seconds */

struct call {
    struct rpc_call rpc;
    bool is_done;
    struct disk_state state;
    struct storage_read_result read;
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

/* NULL: it does not serve, or has no space to mend anything. */
static struct segment_store *store_of(struct sim_node *node)
{
    if (node->env == NULL || node->has_stopped || storage_node_not_ready(node->storage) != NULL)
        return NULL;
    return segment_store_is_nearly_full(storage_node_store(node->storage))
               ? NULL
               : storage_node_store(node->storage);
}

static void rot_block(struct sim_operator *op, struct sim_node *node, struct prng *prng)
{
    const struct meta_segment row = op->segments[prng_below(prng, op->segment_count)];
    uint64_t draw = prng_below(prng, UINT32_MAX);
    struct segment_store *store = store_of(node);
    const struct segment *segment =
        store == NULL ? NULL : segment_table_find(&store->table, row.id);
    struct segment_place place;
    struct call call;
    char path[64];

    if (segment == NULL || segment_effective_length(segment) <= segment->first)
        return;
    uint64_t index = segment->first + draw % (segment_effective_length(segment) - segment->first);
    if (!has_another(op, &row, node->uuid, index) ||
        ask_read(op, node->uuid, row.id, index, &call) != STATUS_OK)
        return;
    store = store_of(node); /* time has passed */
    segment = store == NULL ? NULL : segment_table_find(&store->table, row.id);
    if (segment == NULL || index < segment->first || index >= segment->durable ||
        segment_find(segment, index, &place) != STATUS_OK)
        return;
    (void)text_format(path, sizeof(path), "/data/journal/%08x.vol", place.volume->number);
    enum status status =
        env_sim_disk_rot(node->machine, path, place.row.position, place.row.bytes, 1);
    sim_world_say(op->world, "%s: block %llu of segment %u of shard %llu rots: %s", node->name,
        (unsigned long long)index, row.id.seq, (unsigned long long)row.id.shard.value,
        status_name(status));
}

/* One that has begun after now. False: none has ended in time. */
static bool wait_for_scrub(struct sim_operator *op, struct sim_node *node, struct prng *prng)
{
    bool is_asked = op->world->options.scrub == 2;
    struct call call;

    if (ask_scrub(op, node->uuid, is_asked ? DISK_START : DISK_LOOK, &call) != STATUS_OK)
        return false;
    uint64_t number = u64_max(call.state.running.number, call.state.last.number) + !is_asked;
    if (is_asked) {
        run_ms(op->world, prng_between(prng, 50, 1000));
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
    struct segment_store *store = store_of(node);
    const struct segment *segment =
        store == NULL ? NULL : segment_table_find(&store->table, row.id);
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
    struct sim_node *node = &world->nodes[nemesis->atlas];
    struct prng prng;

    if (world->options.scrub == 0 || world->options.no_repair != 0 || store_of(node) == NULL ||
        store_of(node)->format < DISK_FORMAT)
        return NULL;
    prng_init(&prng, world->options.seed ^ 0x5c2bb125u);
    nemesis->has_lied = true;
    for (uint32_t i = 0; i < ROT_TRIES && op->segment_count > 0; i++)
        rot_block(op, node, &prng);
    if (!wait_for_scrub(op, node, &prng))
        return "no scrub has come to its end";
    run_ms(world, QUIET_MS);
    for (uint32_t i = 0; i < op->segment_count; i++) {
        if (!is_whole(op, node, op->segments[i]))
            return op->text;
    }
    return NULL;
}
