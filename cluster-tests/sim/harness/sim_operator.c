/* See sim_operator.h. */
#include "cluster-tests/sim/harness/sim_operator.h"

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/scenarios/growth/sim_grow.h"
#include "cluster-tests/sim/scenarios/messages/sim_delay.h"
#include "cluster-tests/sim/scenarios/messages/sim_filter.h"

#define COMMAND_MS   5000u
#define SETUP_MS_MAX 60000u
#define DAY_MS       86400000u
#define CHANGED_S    60u /* the least that a retention can be changed to */
#define MS           1000000ull

const char *sim_operator_topic(uint32_t topic, char out[16])
{
    if (topic >= SIM_TOPICS_MAX)
        (void)text_format(out, 16, "%%DLQ%%g%u", topic - SIM_TOPICS_MAX);
    else
        (void)text_format(out, 16, "t%u", topic);
    return out;
}

const char *sim_operator_group(uint32_t group, char out[16])
{
    if (group >= SIM_GROUPS_MAX)
        (void)text_format(out, 16, "auditor");
    else
        (void)text_format(out, 16, "g%u", group);
    return out;
}

/* ---- what meta says ----------------------------------------------------------------------------
 */

static void on_snapshot(void *context)
{
    struct sim_operator *op = (struct sim_operator *)context;

    op->segment_count = 0;
    op->is_listing = true;
}

static void drop_segment(struct sim_operator *op, struct segment_id id)
{
    for (uint32_t i = 0; i < op->segment_count; i++) {
        if (segment_equal(op->segments[i].id, id))
            op->segments[i] = op->segments[--op->segment_count];
    }
}

static void keep_shard(struct sim_operator *op, const struct meta_shard *shard)
{
    uint32_t i = 0;

    while (i < op->shard_count && op->shards[i].id.value != shard->id.value)
        i++;
    ASSERT(i < SIM_SHARDS_MAX);
    const struct meta_shard *before = &op->shards[i];
    /* Where rows were missed, nobody knows which it was. */
    if (i < op->shard_count && !op->is_listing && before->epoch != 0 &&
        shard->epoch == before->epoch + 1) {
        if (uuid_is_zero(before->owner.node))
            op->handovers++;
        else if (!uuid_equal(before->owner.node, shard->owner.node))
            op->failovers++;
    }
    op->shards[i] = *shard;
    op->shard_count = i == op->shard_count ? i + 1 : op->shard_count;
}

static bool is_first_of_epoch(const struct sim_operator *op, struct segment_id id)
{
    for (uint32_t i = 0; i < op->segment_count; i++) {
        const struct segment_id other = op->segments[i].id;

        if (other.shard.value == id.shard.value && other.epoch == id.epoch && other.seq < id.seq)
            return false;
    }
    return true;
}

/* Each new owner has to begin a segment, and time without an owner delays retention. So only the
 * number of the other segments has a bound while faults go on. */
static void count_kept_rolls(struct sim_operator *op, struct shard_id shard)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < op->segment_count; i++) {
        const struct segment_id id = op->segments[i].id;

        count += id.shard.value == shard.value && !is_first_of_epoch(op, id);
    }
    op->kept_rolls_most = u32_max(op->kept_rolls_most, count);
}

static void count_segments(struct sim_operator *op, struct shard_id shard)
{
    uint32_t count = 0;
    uint64_t epochs = 0; /* each began one */

    for (uint32_t i = 0; i < op->segment_count; i++)
        count += op->segments[i].id.shard.value == shard.value;
    for (uint32_t i = 0; i < op->shard_count; i++)
        epochs = op->shards[i].id.value == shard.value ? op->shards[i].epoch : epochs;
    if (op->world->options.retention_s > 0)
        count_kept_rolls(op, shard);
    op->rolls_most = u32_max(op->rolls_most, count - (uint32_t)u64_min(count, epochs));
}

static uint32_t node_of(const struct sim_operator *op, struct uuid uuid)
{
    uint32_t i = 0;

    while (i < op->world->count && !uuid_equal(op->world->nodes[i].uuid, uuid))
        i++;
    ASSERT(i < op->world->count);
    return i;
}

static void keep_storage(struct sim_operator *op, const struct meta_node *node)
{
    uint32_t i = node_of(op, node->uuid);

    op->storages[i] = (enum meta_node_state)node->state;
    op->drained = (op->drained & ~(1u << i)) | (uint32_t)(node->mark == META_MARK_DRAIN) << i;
    op->replaced = (op->replaced & ~(1u << i)) | (uint32_t)!uuid_is_zero(node->replaced_by) << i;
}

bool sim_operator_is_named(const struct sim_operator *op, const struct sim_node *node)
{
    for (uint32_t i = 0; i < op->segment_count; i++) {
        if (meta_segment_place(&op->segments[i], node->uuid) >= 0)
            return true;
    }
    return op->is_listing;
}

/* A node that says that it is full gets no segment of a new owner as long as another one can take
 * it. */
static void look_at_place(struct sim_operator *op, const struct meta_segment *segment)
{
    uint32_t used = 0, full = UINT32_MAX, free_node = UINT32_MAX;
    uint64_t *placed = &op->placed_epochs[segment->id.shard.value % SIM_SHARDS_MAX];

    if (segment->id.epoch <= *placed) /* its owner may have named the set */
        return;
    *placed = segment->id.epoch;
    if (op->is_listing) /* A snapshot does not show which nodes were full at the time. */
        return;
    for (uint32_t i = 0; i < segment->replica_count; i++) {
        uint32_t node = node_of(op, segment->replicas[i]);

        used |= 1u << node;
        full = op->storages[node] == META_NODE_DRAINING ? node : full;
    }
    for (uint32_t i = 0; i < op->world->count; i++) {
        if (((used | op->drained) >> i & 1) == 0 && op->storages[i] == META_NODE_ACTIVE)
            free_node = i;
    }
    if (segment->state != META_SEGMENT_OPEN || full == UINT32_MAX || free_node == UINT32_MAX)
        return;
    if (op->misplaced_count++ == 0)
        (void)text_format(op->misplaced, sizeof(op->misplaced),
            "shard %llu epoch %llu seq %u is on %s and not on %s",
            (unsigned long long)segment->id.shard.value, (unsigned long long)segment->id.epoch,
            segment->id.seq, op->world->nodes[full].name, op->world->nodes[free_node].name);
}

/* Only the owner of a shard opens segments. */
static void look_at_owner(struct sim_operator *op, const struct meta_segment *segment)
{
    for (uint32_t i = 0; i < op->segment_count; i++) {
        if (segment_equal(op->segments[i].id, segment->id))
            return;
    }
    for (uint32_t i = 0; i < op->shard_count; i++) {
        const struct meta_shard *shard = &op->shards[i];

        if (shard->id.value != segment->id.shard.value || shard->epoch == segment->id.epoch)
            continue;
        if (op->foreign_count++ == 0)
            (void)text_format(op->foreign, sizeof(op->foreign),
                "shard %llu seq %u of epoch %llu was opened in epoch %llu",
                (unsigned long long)shard->id.value, segment->id.seq,
                (unsigned long long)segment->id.epoch, (unsigned long long)shard->epoch);
    }
}

static struct meta_segment *segment_of(struct sim_operator *op, struct segment_id id)
{
    for (uint32_t i = 0; i < op->segment_count; i++) {
        if (segment_equal(op->segments[i].id, id))
            return &op->segments[i];
    }
    ASSERT(op->segment_count < SIM_SEGMENTS_MAX);
    op->segments[op->segment_count].id = id;
    return &op->segments[op->segment_count++];
}

static void keep_name(struct sim_name *names, uint32_t *count, uint64_t id, struct bytes name)
{
    for (uint32_t i = 0; i < *count; i++) {
        if (names[i].id == id)
            return;
    }
    if (*count == SIM_NAMES_MAX)
        return;
    names[*count].id = id;
    (void)text_copy(names[(*count)++].name, sizeof(names[0].name), name);
}

static void on_row(const struct meta_row *row, void *context)
{
    struct sim_operator *op = (struct sim_operator *)context;
    struct env_address address = { .port = 0 };

    if (row->table == META_TABLE_SEGMENT && row->deleted)
        drop_segment(op, row->segment.id);
    if (row->deleted)
        return;
    if (op->growth != NULL)
        sim_grow_model_on_row(op->growth, row);
    if (op->observer != NULL)
        op->observer(row, op->observer_context);
    if (row->table == META_TABLE_SHARD && row->shard.instance.value == op->judged)
        keep_shard(op, &row->shard);
    if (row->table == META_TABLE_NODE && row->node.role == META_ROLE_STORAGE)
        keep_storage(op, &row->node);
    if (row->table == META_TABLE_SEGMENT) {
        look_at_place(op, &row->segment);
        if (!op->is_listing)
            look_at_owner(op, &row->segment);
        *segment_of(op, row->segment.id) = row->segment;
        count_segments(op, row->segment.id.shard);
    }
    if (row->table == META_TABLE_TOPIC && row->topic.instance.value == op->judged)
        keep_name(op->topics, &op->topic_count, row->topic.id.value, row->topic.name);
    if (row->table == META_TABLE_GROUP && row->group.instance.value == op->judged)
        keep_name(op->groups, &op->group_count, row->group.id.value, row->group.name);
    if (row->table == META_TABLE_NODE && row->node.role == META_ROLE_STORAGE &&
        text_parse_address(row->node.rpc, address.host, sizeof(address.host), &address.port) ==
            STATUS_OK)
        rpc_peers_node(op->storage, row->node.uuid, &address);
}

static void on_index(uint64_t index, uint64_t time_ms, bool is_snapshot, void *context)
{
    (void)index;
    (void)time_ms;
    (void)is_snapshot;
    ((struct sim_operator *)context)->is_listing = false;
}

void sim_operator_open(struct sim_operator *op, struct sim_world *world)
{
    struct env *env = world->operator_env;
    struct meta_client_options meta = {
        .env = env, .tls = world->operator_tls, .cluster = world->cluster
    };
    const struct rpc_peers_options storage = {
        .env = env, .role = TLS_ROLE_STORAGE, .tls = world->operator_tls, .cluster = world->cluster
    };

    memset(op, 0, sizeof(*op));
    op->world = world;
    op->judged = 1;
    op->segments =
        (struct meta_segment *)mem_alloc(env->mem, SIM_SEGMENTS_MAX * sizeof(*op->segments));
    for (uint32_t i = 0; i < world->options.meta; i++) {
        struct env_address *address = &meta.addresses[meta.address_count++];

        (void)text_format(address->host, sizeof(address->host), "%sm%u", world->prefix, i + 1);
        address->port = 9701;
    }
    op->meta = meta_client_create(&meta);
    op->storage = rpc_peers_create(&storage);
    op->handlers = (struct meta_client_watch_handlers){
        .on_snapshot_begin = on_snapshot, .on_row = on_row, .on_index = on_index, .context = op
    };
    meta_client_watch(op->meta, &op->handlers, false);
}

static void on_closed(void *context)
{
    ((struct sim_operator *)context)->is_done = true;
}

static void wait_done(struct sim_operator *op)
{
    while (!op->is_done)
        sim_world_run_until(op->world, env_sim_now_ns(op->world->sim) + MS);
}

void sim_operator_close(struct sim_operator *op)
{
    struct mem *mem = op->world->operator_env->mem;

    op->is_done = false;
    meta_client_close(op->meta, on_closed, op);
    wait_done(op);
    op->is_done = false;
    rpc_peers_close(op->storage, on_closed, op);
    wait_done(op);
    mem_free(mem, op->segments);
    mem_free(mem, op->answer);
}

/* ---- commands ----------------------------------------------------------------------------------
 */

static void on_command(struct meta_client_call *call)
{
    struct sim_operator *op = (struct sim_operator *)call->context;
    struct meta_row row;

    op->status = call->status;
    op->is_done = true;
    (void)text_copy(op->text, sizeof(op->text), call->answer.text);
    for (uint32_t i = 0; call->status == STATUS_OK && i < call->answer.row_count; i++) {
        if (meta_row_decode(&call->answer.rows, &row) == STATUS_OK &&
            row.table == META_TABLE_INSTANCE)
            op->instance = row.instance.id;
    }
}

/* Until it is done or the time is over. */
enum status sim_operator_submit(struct sim_operator *op, const struct meta_command *command)
{
    uint64_t until_ms = sim_world_now_ms(op->world) + SETUP_MS_MAX;

    do {
        op->is_done = false;
        op->call = (struct meta_client_call){ .method = META_COMMAND,
            .command = *command,
            .deadline_ns = env_now_ns(op->world->operator_env) + COMMAND_MS * MS,
            .done = on_command,
            .context = op };
        meta_client_call(op->meta, &op->call);
        wait_done(op);
    } while (op->status != STATUS_OK && status_class(op->status) != STATUS_CLASS_FINAL &&
             sim_world_now_ms(op->world) < until_ms);
    return op->status;
}

static bool command(
    struct sim_operator *op, const struct meta_row *row, enum meta_command_type type)
{
    (void)sim_operator_submit(op, &(struct meta_command){ .type = type, .row = *row });
    return op->status == STATUS_OK || op->status == STATUS_EXISTS;
}

struct meta_row sim_operator_topic_row(const struct sim_operator *op, uint32_t topic, char name[16])
{
    const struct sim_options *options = &op->world->options;
    struct meta_row row = { .table = META_TABLE_TOPIC,
        .topic = { .instance = op->instance,
            .name = bytes_from_text(sim_operator_topic(topic, name)),
            .type = options->fifo != 0                         ? META_TOPIC_FIFO
                    : topic == 0 && options->transactions != 0 ? META_TOPIC_TRANSACTION
                    : sim_delay_is_topic(options, topic)       ? META_TOPIC_DELAY
                                                               : META_TOPIC_NORMAL,
            .permission = META_PERM_READ_WRITE,
            .queue_count = (uint32_t)options->queues } };

    row.topic.type = sim_filter_topic_type(options, row.topic.type);
    sim_grow_fill(options, topic, &row.topic);
    return row;
}

static bool make_topics(struct sim_operator *op)
{
    const struct sim_options *options = &op->world->options;
    char name[16];

    for (uint32_t i = 0; i < options->topics && !sim_grow_is_late(options, i); i++) {
        const struct meta_row row = sim_operator_topic_row(op, i, name);

        if (!command(op, &row, META_TOPIC_CREATE))
            return false;
    }
    return true;
}

struct meta_row sim_operator_group_row(const struct sim_operator *op, uint32_t group, char name[16])
{
    return (struct meta_row){ .table = META_TABLE_GROUP,
        .group = { .instance = op->instance,
            .name = bytes_from_text(sim_operator_group(group, name)),
            .max_attempts = group == SIM_GROUPS_MAX ? 16 : (uint32_t)op->world->options.attempts,
            .retry = META_RETRY_FIXED,
            .retry_fixed_ms = 2000,
            .fifo = op->world->options.fifo != 0 && group < SIM_GROUPS_MAX,
            .max_renew_ms = 900000 } };
}

static bool make_groups(struct sim_operator *op)
{
    char name[16];

    for (uint32_t i = 0; i <= SIM_GROUPS_MAX; i++) {
        const struct meta_row row = sim_operator_group_row(op, i, name);

        if ((i < op->world->options.groups || i == SIM_GROUPS_MAX) &&
            !command(op, &row, META_GROUP_CREATE))
            return false;
    }
    return true;
}

/* It says so itself, and tries nothing on its own. */
static bool has_failed_disk(const struct sim_node *node)
{
    const char *why = node->role == SIM_STORAGE && node->env != NULL && !node->has_stopped
                          ? storage_node_not_ready(node->storage)
                          : NULL;

    return why != NULL && strstr(why, "disk failed") != NULL;
}

void sim_operator_replace(struct sim_operator *op)
{
    for (uint32_t i = 0; i < op->world->count; i++) {
        struct sim_node *node = &op->world->nodes[i];
        const struct meta_row row = { .table = META_TABLE_NODE,
            .node = { .uuid = node->uuid, .role = META_ROLE_STORAGE } };

        if (has_failed_disk(node))
            sim_world_stop(node, false); /* it starts again, on a disk that is well now */
        if (!node->has_other_disk || node->is_held)
            continue;
        node->is_held = true;
        sim_world_stop(node, false);
        /* Meta has to miss it first. */
        for (uint32_t tries = 0; !command(op, &row, META_NODE_REMOVE) && tries < 100; tries++)
            sim_world_run_until(op->world, env_sim_now_ns(op->world->sim) + 200 * MS);
        sim_world_say(op->world, "%s: %s", node->name, status_name(op->status));
    }
}

static bool change_retention(struct sim_operator *op)
{
    const struct meta_row row = { .table = META_TABLE_INSTANCE,
        .instance = { .name = BYTES_LITERAL("default"),
            .retention_ms = op->world->options.retention_s * 1000 } };

    return command(op, &row, META_INSTANCE_UPDATE);
}

bool sim_operator_make(struct sim_operator *op, const char *name, const char *access_key)
{
    const struct sim_options *options = &op->world->options;
    bool is_changed = options->retention_s >= CHANGED_S;
    const struct meta_row instance = { .table = META_TABLE_INSTANCE,
        .instance = { .name = bytes_from_text(name),
            .shard_count = (uint32_t)options->shards,
            .replicas = (uint8_t)options->replicas,
            .ack_quorum = (uint8_t)options->quorum,
            .retention_ms =
                options->retention_s == 0 || is_changed ? DAY_MS : options->retention_s * 1000 } };

    if (!command(op, &instance, META_INSTANCE_CREATE))
        return false;
    const struct meta_row user = { .table = META_TABLE_USER,
        .user = { .instance = op->instance,
            .access_key = bytes_from_text(access_key),
            .secret_key = BYTES_LITERAL(SIM_SECRET_KEY),
            .enabled = true } };
    return command(op, &user, META_USER_CREATE) && make_topics(op) && make_groups(op);
}

bool sim_operator_setup(struct sim_operator *op)
{
    /* Nodes first: a shard is given to one that lives. */
    sim_world_run_until(op->world, env_sim_now_ns(op->world->sim) + 1500 * MS);
    return sim_operator_make(op, "default", SIM_ACCESS_KEY) &&
           (op->world->options.retention_s < CHANGED_S || change_retention(op));
}

enum status sim_operator_command(
    struct sim_operator *op, const struct meta_row *row, enum meta_command_type type)
{
    (void)command(op, row, type);
    return op->status;
}
