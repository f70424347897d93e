/* See sim_tenant.h. */
#include "cluster-tests/sim/scenarios/cluster/sim_tenant.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/text.h"
#include "cluster-tests/sim/harness/sim_caller.h"
#include "cluster-tests/sim/scenarios/cold/sim_cold.h"
#include "meta/state/salvage/salvage.h"
#include "net/proto/layout.h"

#define MS             UINT64_C(1000000)
#define WEEK_MS        UINT64_C(604800000)
#define ROWS_MAX       128u
#define MESSAGES_MAX   2048u
#define INSTANCES_MAX  4u
#define FIRST_SHARDS   2u
#define SHARDS_MAX     7u
#define PLACES_MAX     32u /* queues of a topic whose shards are compared */
#define COMMAND_MS     1500u
#define INSIST_MS      20000u
#define DELIVER_MS     30000u
#define WITNESS_HEADER 8u /* storage/witness_file.h */

struct tenant_row { /* an instance, topic or group whose creation was acknowledged */
    enum meta_table table;
    struct tenant_row *instance; /* an instance points to itself */
    char name[24];
    uint64_t id;
    uint64_t witnessed_retention_ms; /* of an instance */
    uint32_t queue_count, witnessed_queue_count;
    uint8_t witnessed_places[PLACES_MAX];
    uint32_t asked_shard_count, witnessed_shard_count; /* of an instance; 0: it has not grown */
    uint32_t held_shard_counts[SIM_NODES_OF_CLUSTER];  /* by the voter's number */
    uint32_t held_by; /* the voters that have it, as bits by their numbers */
    bool is_witnessed;
    bool is_doomed; /* its deletion was tried */
};

struct tenant_message {
    const struct tenant_row *topic;
    uint32_t queue_count; /* of its topic then; 0: it was sent after the recovery */
    bool is_acknowledged, is_owed, is_delivered;
};

struct sim_tenant {
    struct sim_world *world;
    struct sim_program administrator, producer;
    struct prng prng;
    struct admin_meta *meta;
    struct tenant_row rows[ROWS_MAX];
    struct tenant_message messages[MESSAGES_MAX];
    uint32_t row_count, message_count, name_count, instance_count;
    bool is_ending;
    uint32_t kept;
    const char *report;
    struct sim_tenant_figures figures;
    char wrong[200];
};

PRINTF_LIKE(2, 3)
static void fail(struct sim_tenant *tenant, const char *format, ...)
{
    va_list args;

    if (tenant->wrong[0] != 0)
        return;
    va_start(args, format);
    (void)vsnprintf(tenant->wrong, sizeof(tenant->wrong), format, args);
    va_end(args);
}

/* ---- commands -------------------------------------------------------------------------------- */

/* Returns true if the command was acknowledged. `out` then has the id of its row. */
static bool submit(struct sim_tenant *tenant, enum meta_command_type type, struct meta_row row,
    uint64_t limit_ms, uint64_t *out)
{
    struct admin_answer answer;

    admin_meta_command(tenant->meta, &(struct meta_command){ .type = type, .row = row },
        env_now_ns(tenant->meta->admin->env) + limit_ms * MS, &answer);
    if (answer.status == STATUS_OK && out != NULL)
        *out = witness_row_id(&answer.row);
    return answer.status == STATUS_OK;
}

/* Some commands are given up early, so that a deposed leader keeps one that is never repeated. */
static uint64_t draw_limit_ms(struct sim_tenant *tenant)
{
    return tenant->row_count == 0 ? INSIST_MS : prng_chance(&tenant->prng, 400) ? 150 : COMMAND_MS;
}

static struct meta_row row_make(const struct tenant_row *row)
{
    const struct instance_id instance = { row->instance->id };
    const struct bytes name = bytes_from_text(row->name);

    if (row->table == META_TABLE_INSTANCE)
        return (struct meta_row){ .table = row->table,
            .instance = { .id = instance, .name = name, .shard_count = FIRST_SHARDS } };
    if (row->table == META_TABLE_GROUP)
        return (struct meta_row){ .table = row->table,
            .group = { .instance = instance, .name = name } };
    return (struct meta_row){ .table = row->table,
        .topic = { .instance = instance,
            .name = name,
            .type = META_TOPIC_NORMAL,
            .permission = META_PERM_READ_WRITE,
            .queue_count = row->queue_count } };
}

/* The access key is the instance's name. */
static bool user_create(
    struct sim_tenant *tenant, const struct tenant_row *instance, uint64_t limit_ms)
{
    const struct meta_row user = { .table = META_TABLE_USER,
        .user = { .instance = { instance->id },
            .access_key = bytes_from_text(instance->name),
            .secret_key = BYTES_LITERAL(SIM_SECRET_KEY),
            .enabled = true } };

    return submit(tenant, META_USER_CREATE, user, limit_ms, NULL);
}

/* `instance` is NULL for an instance, and `name` is NULL for a new name. */
static void create(
    struct sim_tenant *tenant, enum meta_table table, struct tenant_row *instance, const char *name)
{
    ASSERT(tenant->row_count < ROWS_MAX);
    struct tenant_row *row = &tenant->rows[tenant->row_count];
    enum meta_command_type type = table == META_TABLE_INSTANCE ? META_INSTANCE_CREATE
                                  : table == META_TABLE_TOPIC  ? META_TOPIC_CREATE
                                                               : META_GROUP_CREATE;

    *row = (struct tenant_row){
        .table = table, .instance = instance != NULL ? instance : row, .queue_count = 1
    };
    if (name != NULL)
        (void)text_format(row->name, sizeof(row->name), "%s", name);
    else
        (void)text_format(row->name, sizeof(row->name), "late-%u", ++tenant->name_count);
    bool is_made = submit(tenant, type, row_make(row), draw_limit_ms(tenant), &row->id);
    sim_world_say(tenant->world, "create %s %s: id %llu", meta_row_table_name(table), row->name,
        (unsigned long long)row->id);
    tenant->row_count += is_made;
    if (is_made && table == META_TABLE_INSTANCE)
        (void)user_create(tenant, row, COMMAND_MS);
}

static bool grow(struct sim_tenant *tenant, struct tenant_row *topic, uint32_t queue_count)
{
    struct meta_row row = row_make(topic);

    row.topic.queue_count = queue_count;
    if (!submit(tenant, META_TOPIC_UPDATE, row, tenant->is_ending ? INSIST_MS : COMMAND_MS, NULL))
        return false;
    topic->queue_count = queue_count;
    return true;
}

/* The next topic begins in a new shard, and so do the queues that old topics get. */
static void add_shards(struct sim_tenant *tenant, struct tenant_row *instance)
{
    struct meta_command command = {
        .type = META_INSTANCE_UPDATE, .position = META_SETS_SHARDS, .row = row_make(instance)
    };
    struct admin_answer answer;

    instance->asked_shard_count = u32_max(instance->asked_shard_count, FIRST_SHARDS) +
                                  (uint32_t)prng_between(&tenant->prng, 1, 2);
    command.row.instance.shard_count = instance->asked_shard_count;
    admin_meta_command(tenant->meta, &command,
        env_now_ns(tenant->meta->admin->env) + draw_limit_ms(tenant) * MS, &answer);
    sim_world_say(tenant->world, "grow %s to %u shards: %s", instance->name,
        instance->asked_shard_count, status_name(answer.status));
}

/* Each retention is longer than all before it. */
static void raise_retention(struct sim_tenant *tenant, const struct tenant_row *instance)
{
    struct meta_row row = row_make(instance);

    row.instance.shard_count = 0;
    row.instance.retention_ms = WEEK_MS + sim_world_now_ms(tenant->world);
    (void)submit(tenant, META_INSTANCE_UPDATE, row, COMMAND_MS, NULL);
}

/* A drain moves sealed segments to the fourth storage node. */
static void drain(struct sim_tenant *tenant, bool drains)
{
    const struct meta_row row = { .table = META_TABLE_NODE,
        .node = { .uuid = sim_world_node(tenant->world, SIM_STORAGE, 1)->uuid,
            .role = META_ROLE_STORAGE,
            .mark = drains ? META_MARK_DRAIN : META_MARK_NONE } };

    if (tenant->world->options.storage > 3)
        (void)submit(
            tenant, META_STORAGE_DRAIN, row, tenant->is_ending ? INSIST_MS : COMMAND_MS, NULL);
}

/* Prefers recent rows, because a recovery is about those. Returns NULL if there is none. */
static struct tenant_row *draw_row(struct sim_tenant *tenant, enum meta_table table)
{
    struct tenant_row *found = NULL;

    for (uint32_t i = tenant->row_count; i > 0; i--) {
        struct tenant_row *row = &tenant->rows[i - 1];

        if (row->table != table || row->is_doomed)
            continue;
        found = row;
        if (prng_chance(&tenant->prng, 400))
            break;
    }
    return found;
}

static void act(struct sim_tenant *tenant)
{
    struct tenant_row *topic = draw_row(tenant, META_TABLE_TOPIC);
    struct tenant_row *instance = draw_row(tenant, META_TABLE_INSTANCE);
    uint64_t lot = prng_below(&tenant->prng, 100);
    bool grows = tenant->world->options.seed % 4 != 0 && prng_chance(&tenant->prng, 350);

    if (grows && topic != NULL && topic->instance->asked_shard_count != 0 && lot < 50) {
        (void)grow(tenant, topic, topic->queue_count + 2);
    } else if (grows && instance->asked_shard_count < SHARDS_MAX) {
        add_shards(tenant, instance);
    } else if (topic == NULL || lot < 35) {
        create(tenant, META_TABLE_TOPIC, instance, NULL);
    } else if (lot < 43) {
        raise_retention(tenant, instance);
    } else if (lot < 50) {
        create(tenant, META_TABLE_GROUP, instance, NULL);
    } else if (lot < 59 && tenant->instance_count++ < INSTANCES_MAX) {
        create(tenant, META_TABLE_INSTANCE, NULL, NULL);
    } else if (lot < 70) {
        (void)grow(tenant, topic, topic->queue_count + 1);
    } else if (lot < 85) {
        topic->is_doomed = true;
        sim_world_say(tenant->world, "delete topic %s", topic->name);
        if (submit(tenant, META_TOPIC_DELETE, row_make(topic), COMMAND_MS, NULL) && lot < 78)
            create(tenant, META_TABLE_TOPIC, topic->instance, topic->name);
    } else {
        drain(tenant, lot < 95);
    }
}

/* ---- messages -------------------------------------------------------------------------------- */

/* A compute node that is behind would store a message in an earlier topic of the same name. */
static bool is_ambiguous(const struct sim_tenant *tenant, const struct tenant_row *topic)
{
    const struct sim_world *world = tenant->world;

    for (const struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role != SIM_COMPUTE || node->env == NULL || !env_sim_node_is_up(node->machine))
            continue;
        const struct view_topic *seen = cluster_view_topic(node->compute->view,
            (struct instance_id){ topic->instance->id }, bytes_from_text(topic->name));

        if (seen != NULL && seen->id.value != topic->id)
            return true;
    }
    return false;
}

/* Returns the most queues that a compute node sees in metadata that is not recovered yet. */
static uint32_t unrecovered_queues(const struct sim_tenant *tenant, const struct tenant_row *topic)
{
    const struct sim_world *world = tenant->world;
    uint32_t count = 0;

    for (const struct sim_node *node = world->nodes; node < world->nodes + world->count; node++) {
        if (node->role != SIM_COMPUTE || node->env == NULL || !env_sim_node_is_up(node->machine) ||
            witness_era(meta_client_watch_index(node->compute->meta)) > 0)
            continue;
        const struct view_topic *seen =
            cluster_view_topic_by_id(node->compute->view, (struct topic_id){ topic->id });

        count = u32_max(count, seen != NULL ? seen->write_queue_count : 0);
    }
    return count;
}

static struct tenant_message *send(
    struct sim_tenant *tenant, struct sim_caller *caller, struct tenant_row *topic)
{
    V2(SystemProperties) system = V2_INIT(SYSTEM_PROPERTIES);
    char id[16];

    ASSERT(tenant->message_count < MESSAGES_MAX);
    struct tenant_message *message = &tenant->messages[tenant->message_count];
    (void)text_format(id, sizeof(id), "%u", tenant->message_count++);
    system.message_id = id;
    system.message_type = V2_ENUM(MESSAGE_TYPE__NORMAL);
    message->topic = topic;
    caller->access_key = topic->instance->name;
    uint32_t queue_count = unrecovered_queues(tenant, topic);
    message->is_acknowledged = sim_caller_send(caller, topic->name, &system);
    message->queue_count = u32_max(queue_count, unrecovered_queues(tenant, topic));
    sim_world_say(tenant->world, "message %s to %s: %s", id, topic->name,
        message->is_acknowledged ? "stored" : "failed");
    return message;
}

static void produce(struct sim_program *program)
{
    struct sim_tenant *tenant = CONTAINER_OF(program, struct sim_tenant, producer);
    struct sim_caller *caller = sim_caller_create(program, tenant->world, &tenant->prng);

    while (!tenant->is_ending && tenant->message_count < MESSAGES_MAX / 2) {
        struct tenant_row *topic = draw_row(tenant, META_TABLE_TOPIC);

        if (topic != NULL && !is_ambiguous(tenant, topic))
            (void)send(tenant, caller, topic);
        sim_program_sleep(program, prng_between(&tenant->prng, 1, 300));
    }
}

/* ---- what the voters and the storage nodes have ---------------------------------------------- */

static struct bytes name_of(const struct meta_row *row)
{
    if (row->table == META_TABLE_INSTANCE)
        return row->instance.name;
    return row->table == META_TABLE_TOPIC ? row->topic.name : row->group.name;
}

static bool is_same(const struct tenant_row *row, const struct meta_row *other)
{
    return other != NULL && other->table == row->table && witness_row_id(other) == row->id &&
           bytes_equal_text(name_of(other), row->name);
}

void sim_tenant_note_voter(struct sim_tenant *tenant, uint32_t number, struct store *store)
{
    struct meta_row found;

    for (struct tenant_row *row = tenant->rows; row < tenant->rows + tenant->row_count; row++) {
        bool has =
            store_get(store, store_scratch(store), row->table, row->id, 0, &found) == STATUS_OK &&
            is_same(row, &found);

        row->held_by = (row->held_by & ~(1u << number)) | (uint32_t)has << number;
        if (has && row->table == META_TABLE_INSTANCE)
            row->held_shard_counts[number] = found.instance.shard_count;
    }
}

static uint8_t place_of(const struct meta_topic *topic, uint32_t queue)
{
    return (uint8_t)layout_shard(layout_of_topic(topic, FIRST_SHARDS), queue);
}

static void note_witnessed(struct tenant_row *row, const struct meta_row *found)
{
    row->is_witnessed = true;
    if (row->table == META_TABLE_INSTANCE) {
        ASSERT(found->instance.retention_ms != 0);
        row->witnessed_retention_ms =
            u64_max(row->witnessed_retention_ms, found->instance.retention_ms);
    }
    if (row->table == META_TABLE_INSTANCE && found->instance.initial_shard_count != 0)
        row->witnessed_shard_count =
            u32_max(row->witnessed_shard_count, found->instance.shard_count);
    if (row->table != META_TABLE_TOPIC || found->topic.queue_count <= row->witnessed_queue_count)
        return;
    row->witnessed_queue_count = found->topic.queue_count;
    for (uint32_t queue = 0; queue < PLACES_MAX; queue++)
        row->witnessed_places[queue] = place_of(&found->topic, queue);
}

void sim_tenant_note_witness(struct sim_tenant *tenant, const struct sim_node *storage)
{
    struct mem *mem = tenant->world->operator_env->mem;
    struct witness_holdings holdings;
    struct meta_row found;
    size_t size_bytes;
    uint8_t *bytes;

    if (env_sim_disk_read(storage->machine, "/data/witness", mem, &bytes, &size_bytes) != STATUS_OK)
        return;
    ASSERT(witness_holdings_decode(
               bytes_after(bytes_make(bytes, size_bytes), WITNESS_HEADER), &holdings) == STATUS_OK);
    for (struct reader in = { holdings.rows }; reader_left(&in) > 0;) {
        ASSERT(meta_row_decode(&in, &found) == STATUS_OK);
        for (struct tenant_row *row = tenant->rows; row < tenant->rows + tenant->row_count; row++) {
            if (is_same(row, &found))
                note_witnessed(row, &found);
        }
    }
    mem_free(mem, bytes);
}

/* ---- the judgement --------------------------------------------------------------------------- */

static const struct meta_row *find(const struct sim_tenant *tenant, const struct tenant_row *row)
{
    const struct meta_row *found = admin_view_by_id(&tenant->meta->view, row->table, row->id);

    return is_same(row, found) ? found : NULL;
}

static void judge_shards(
    struct sim_tenant *tenant, const struct tenant_row *row, const struct meta_instance *instance)
{
    const struct admin_view *view = &tenant->meta->view;
    uint64_t ids[SHARDS_PER_INSTANCE_MAX + 1] = { 0 }; /* from index 1 on */
    uint32_t count = 0;

    for (const struct meta_row *shard = view->rows; shard < view->rows + view->count; shard++) {
        if (shard->table != META_TABLE_SHARD || shard->shard.instance.value != row->id)
            continue;
        ids[shard->shard.number + 1] = shard->shard.id.value;
        count++;
    }
    for (uint32_t i = 0; i < instance->shard_count; i++) {
        if (count != instance->shard_count || ids[i + 1] <= ids[i])
            fail(tenant, "the shards of the instance %s are incomplete or out of order", row->name);
    }
    if (count < row->witnessed_shard_count ||
        meta_instance_initial_shards(instance) != FIRST_SHARDS)
        fail(tenant, "the instance %s has lost its growth", row->name);
    tenant->figures.regrown_count +=
        row->witnessed_shard_count > row->held_shard_counts[tenant->kept];
}

static void judge_layout(
    struct sim_tenant *tenant, const struct tenant_row *row, const struct meta_topic *topic)
{
    const struct meta_row *instance = find(tenant, row->instance);

    if (topic->queue_count < row->witnessed_queue_count)
        fail(tenant, "the topic %s has lost queues", row->name);
    if (instance != NULL &&
        layout_shard_end(layout_of_topic(topic, FIRST_SHARDS)) > instance->instance.shard_count)
        fail(tenant, "the topic %s names a shard that does not exist", row->name);
    for (uint32_t queue = 0; queue < u64_min(row->witnessed_queue_count, PLACES_MAX); queue++) {
        if (place_of(topic, queue) != row->witnessed_places[queue])
            fail(tenant, "queue %u of the topic %s has moved", queue, row->name);
    }
}

static void judge_row(struct sim_tenant *tenant, const struct tenant_row *row)
{
    const struct meta_row *found = find(tenant, row);
    const char *table = meta_row_table_name(row->table);
    bool is_held = (row->held_by >> tenant->kept & 1) != 0;
    bool is_promised = is_held || row->id > SALVAGE_MARGIN ||
                       (row->is_witnessed && row->table != META_TABLE_INSTANCE);
    char line[64];

    (void)text_format(line, sizeof(line), "gone %s %s\n", table, row->name);
    if (row->is_doomed)
        return;
    if (found == NULL && is_promised && (row == row->instance || find(tenant, row->instance)))
        fail(tenant, "the %s %s is gone after the recovery", table, row->name);
    if (found == NULL && row->is_witnessed && tenant->report[0] != 0 &&
        strstr(tenant->report, line) == NULL)
        fail(tenant, "the report does not say that the %s %s is gone", table, row->name);
    if (found != NULL && row->table == META_TABLE_INSTANCE) {
        judge_shards(tenant, row, &found->instance);
        if (found->instance.retention_ms < row->witnessed_retention_ms)
            fail(tenant, "the recovery has shortened the retention of %s", row->name);
    }
    if (found != NULL && row->table == META_TABLE_TOPIC)
        judge_layout(tenant, row, &found->topic);
    tenant->figures.restored_count += found != NULL && !is_held && row->id < SALVAGE_MARGIN;
}

static void judge_message(struct sim_tenant *tenant, struct tenant_message *message)
{
    if (!message->is_acknowledged || message->topic->is_doomed)
        return;
    if (find(tenant, message->topic->instance) == NULL)
        tenant->figures.without_instance_count++;
    else if (find(tenant, message->topic) == NULL)
        tenant->figures.without_topic_count++;
    else if (message->topic->instance->asked_shard_count != 0 &&
             message->queue_count > u32_max(message->topic->witnessed_queue_count, 1))
        tenant->figures.without_queue_count++;
    else
        message->is_owed = true;
}

static const struct tenant_message *first_missing(
    const struct sim_tenant *tenant, const struct tenant_row *topic)
{
    for (uint32_t i = 0; i < tenant->message_count; i++) {
        const struct tenant_message *message = &tenant->messages[i];

        if (message->topic == topic && message->is_owed && !message->is_delivered)
            return message;
    }
    return NULL;
}

static void receive(struct sim_tenant *tenant, struct sim_caller *caller, struct tenant_row *topic)
{
    const V2(Message) * got[SIM_CALLER_ANSWERS_MAX];
    char group[] = "reader";
    uint32_t count = sim_caller_receive(caller, topic->name, group, got);
    uint64_t number;

    for (uint32_t i = 0; i < count; i++) {
        if (text_parse_u64(bytes_make(got[i]->body.data, got[i]->body.len), &number) != STATUS_OK ||
            number >= tenant->message_count ||
            strcmp(tenant->messages[number].topic->name, topic->name) != 0)
            fail(tenant, "the topic %s delivers a message of another topic", topic->name);
        else
            tenant->messages[number].is_delivered = true;
    }
}

/* Every topic must take a new message too, also one whose deletion the recovery has undone. */
static void read_topic(struct sim_tenant *tenant, struct sim_caller *caller,
    struct tenant_row *topic, uint32_t queue_count)
{
    uint64_t until_ms = sim_world_now_ms(tenant->world) + DELIVER_MS;
    const struct tenant_message *missing;
    bool is_probed = false;

    /* The operator repeats a change that no storage node had seen. */
    if (queue_count < topic->queue_count && !grow(tenant, topic, topic->queue_count))
        fail(tenant, "the topic %s cannot grow after the recovery", topic->name);
    while (!is_probed && sim_world_now_ms(tenant->world) < until_ms) {
        struct tenant_message *probe = send(tenant, caller, topic);

        is_probed = probe->is_owed = probe->is_acknowledged;
        if (!is_probed)
            sim_program_sleep(caller->program, 500);
    }
    if (!is_probed)
        fail(tenant, "the topic %s takes no message after the recovery", topic->name);
    while ((missing = first_missing(tenant, topic)) != NULL &&
           sim_world_now_ms(tenant->world) < until_ms)
        receive(tenant, caller, topic);
    if (missing != NULL)
        fail(tenant, "the acknowledged message %u of the topic %s is not delivered",
            (unsigned)(missing - tenant->messages), topic->name);
}

/* The operator creates a lost user again, as the report says. */
static void prepare_instance(struct sim_tenant *tenant, struct tenant_row *instance)
{
    const struct tenant_row reader = {
        .table = META_TABLE_GROUP, .instance = instance, .name = "reader"
    };
    const struct instance_id id = { instance->id };

    if (admin_view_find(&tenant->meta->view, META_TABLE_USER, id, instance->name) == NULL &&
        !user_create(tenant, instance, INSIST_MS))
        fail(tenant, "no user can be created in the instance %s", instance->name);
    if (!submit(tenant, META_GROUP_CREATE, row_make(&reader), INSIST_MS, NULL))
        fail(tenant, "no group can be created in the instance %s", instance->name);
}

/* The rest of the run counts on one instance. An unacknowledged command may have made one too. */
static void delete_instances(struct sim_tenant *tenant)
{
    struct tenant_row row = { .table = META_TABLE_INSTANCE, .instance = &row };

    for (uint32_t number = 1; number <= tenant->name_count; number++) {
        (void)text_format(row.name, sizeof(row.name), "late-%u", number);
        const struct meta_row *found =
            admin_view_find(&tenant->meta->view, row.table, (struct instance_id){ 0 }, row.name);

        row.id = found != NULL ? found->instance.id.value : 0;
        if (found != NULL && !submit(tenant, META_INSTANCE_DELETE, row_make(&row), INSIST_MS, NULL))
            fail(tenant, "the instance %s cannot be deleted", row.name);
    }
}

static void judge(struct sim_tenant *tenant, struct sim_caller *caller)
{
    struct tenant_row *end = tenant->rows + tenant->row_count;

    drain(tenant, false);
    if (admin_meta_view(tenant->meta, admin_deadline_ns(tenant->meta->admin)) != STATUS_OK) {
        fail(tenant, "the metadata cannot be read after the recovery");
        return;
    }
    for (struct tenant_row *row = tenant->rows; row < end; row++)
        judge_row(tenant, row);
    for (uint32_t i = 0; i < tenant->message_count; i++) {
        judge_message(tenant, &tenant->messages[i]);
        tenant->figures.owed_count += tenant->messages[i].is_owed;
    }
    for (struct tenant_row *row = tenant->rows; row < end && tenant->wrong[0] == 0; row++) {
        const struct meta_row *found = find(tenant, row);

        if (found != NULL && row->table == META_TABLE_INSTANCE)
            prepare_instance(tenant, row);
        else if (found != NULL && row->table == META_TABLE_TOPIC)
            read_topic(tenant, caller, row, found->topic.queue_count);
    }
    delete_instances(tenant);
}

/* ---- the course ------------------------------------------------------------------------------ */

static void administer(struct sim_program *program)
{
    struct sim_tenant *tenant = CONTAINER_OF(program, struct sim_tenant, administrator);

    tenant->meta = sim_program_connect(program, tenant->world);
    if (admin_meta_view(tenant->meta, admin_deadline_ns(program->admin)) == STATUS_OK)
        create(tenant, META_TABLE_INSTANCE, NULL, NULL);
    if (tenant->row_count == 0) {
        fail(tenant, "the tenant's first instance cannot be created");
        return;
    }
    while (!tenant->is_ending || sim_program_runs(&tenant->producer)) {
        if (!tenant->is_ending && tenant->row_count < ROWS_MAX)
            act(tenant);
        sim_program_sleep(program, prng_between(&tenant->prng, 1, 500));
    }
    judge(tenant, sim_caller_create(program, tenant->world, &tenant->prng));
}

static void wait_a_moment(struct sim_tenant *tenant)
{
    sim_world_run_until(tenant->world, env_sim_now_ns(tenant->world->sim) + 20 * MS);
}

struct sim_tenant *sim_tenant_start(struct sim_world *world)
{
    struct sim_tenant *tenant =
        (struct sim_tenant *)mem_alloc(world->operator_env->mem, sizeof(*tenant));

    tenant->world = world;
    prng_init(&tenant->prng, world->options.seed ^ 0x7e4a47u);
    sim_program_init(&tenant->administrator, world, "administrator");
    sim_program_init(&tenant->producer, world, "producer");
    sim_program_start(&tenant->administrator, administer);
    while (tenant->row_count == 0 && sim_program_runs(&tenant->administrator))
        wait_a_moment(tenant);
    sim_program_start(&tenant->producer, produce);
    return tenant;
}

void sim_tenant_destroy(struct sim_tenant *tenant)
{
    sim_program_deinit(&tenant->producer);
    sim_program_deinit(&tenant->administrator);
    mem_free(tenant->world->operator_env->mem, tenant);
}

struct env_sim_node *sim_tenant_machine(const struct sim_tenant *tenant)
{
    return tenant->administrator.machine;
}

const char *sim_tenant_end(
    struct sim_tenant *tenant, uint32_t kept, const char *report, struct sim_tenant_figures *out)
{
    ASSERT(!tenant->is_ending);
    sim_cold_mend(tenant->world->cold); /* Readers wait for a forgotten or damaged bucket. */
    tenant->kept = kept;
    tenant->report = report;
    tenant->is_ending = true;
    while (sim_program_runs(&tenant->administrator))
        wait_a_moment(tenant);
    *out = tenant->figures;
    return tenant->wrong[0] != 0 ? tenant->wrong : NULL;
}
