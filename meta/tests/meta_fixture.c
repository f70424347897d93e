/* See meta_fixture.h. */
#include "meta/tests/meta_fixture.h"

#include "base/text.h"

#define META_FIXTURE_PORT 9701

struct fixture_call {
    struct env_req req;
    bool is_done;
};

struct fixture_command {
    struct meta_client_call call;
    struct meta_fixture_answer *answer;
    bool is_done;
};

void meta_fixture_init(struct meta_fixture *fixture, uint64_t seed)
{
    struct env_sim_options options;
    struct meta_client_options meta = { 0 };

    memset(fixture, 0, sizeof(*fixture));
    sql_process_init();
    env_sim_options_default(&options, seed);
    options.disk_delay_us_min = 20;
    options.disk_delay_us_max = 400;
    options.log_level = LOG_ERROR;
    fixture->world = env_sim_create(&options);
    fixture->node = env_sim_node_add(fixture->world, "m");
    fixture->client = env_sim_node_add(fixture->world, "c");
    fixture->client_env = env_sim_node_start(fixture->client);
    config_defaults(&meta_config_table, &fixture->config);
    (void)text_copy(
        fixture->config.data, sizeof(fixture->config.data), BYTES_LITERAL(META_FIXTURE_DIR));
    (void)text_copy(
        fixture->config.listen, sizeof(fixture->config.listen), BYTES_LITERAL("m:9701"));
    fixture->config.bootstrap = true;
    fixture->config.replicas = fixture->config.ack_quorum = 1;
    fixture->cluster = meta_fixture_uuid(0xC1);
    meta.env = fixture->client_env;
    meta.address_count = 1;
    (void)text_copy(meta.addresses[0].host, sizeof(meta.addresses[0].host), BYTES_LITERAL("m"));
    meta.addresses[0].port = META_FIXTURE_PORT;
    meta.cluster = fixture->cluster;
    fixture->meta = meta_client_create(&meta);
}

static void on_client_closed(void *context)
{
    ((struct meta_fixture *)context)->is_client_closed = true;
}

void meta_fixture_deinit(struct meta_fixture *fixture)
{
    if (fixture->voter != NULL)
        meta_fixture_close(fixture);
    meta_client_close(fixture->meta, on_client_closed, fixture);
    cr_assert(meta_fixture_wait(fixture, &fixture->is_client_closed));
    env_sim_destroy(fixture->world);
}

static void on_open(void *context, enum status status, const char *reason)
{
    struct meta_fixture *fixture = (struct meta_fixture *)context;

    cr_assert(!fixture->is_told);
    fixture->is_told = true;
    fixture->is_open = status == STATUS_OK;
    fixture->status = status;
    (void)text_copy(fixture->reason, sizeof(fixture->reason), bytes_from_text(reason));
}

static void on_failed(void *context, const char *reason)
{
    struct meta_fixture *fixture = (struct meta_fixture *)context;

    cr_assert(fixture->is_open);
    fixture->is_failed = true;
    (void)text_copy(fixture->reason, sizeof(fixture->reason), bytes_from_text(reason));
}

bool meta_fixture_start(struct meta_fixture *fixture)
{
    struct metadata_node_options options = { .config = &fixture->config,
        .cluster = fixture->cluster,
        .on_open = on_open,
        .on_failed = on_failed,
        .context = fixture };
    uint64_t until_ns = env_sim_now_ns(fixture->world) + META_FIXTURE_WAIT_NS;

    if (!env_sim_node_is_up(fixture->node))
        fixture->env = env_sim_node_start(fixture->node);
    options.env = fixture->env;
    fixture->is_told = fixture->is_open = fixture->is_failed = false;
    fixture->reason[0] = 0;
    fixture->voter = metadata_node_create(&options);
    while (!fixture->is_told && env_sim_node_is_up(fixture->node) &&
           env_sim_now_ns(fixture->world) < until_ns && env_sim_step(fixture->world)) {
    }
    if (!env_sim_node_is_up(fixture->node))
        fixture->voter = NULL;
    else
        cr_assert(fixture->is_told, "it neither opened nor said why not");
    return fixture->is_told && fixture->is_open && fixture->voter != NULL;
}

static void on_closed(void *context)
{
    ((struct meta_fixture *)context)->is_closed = true;
}

void meta_fixture_close(struct meta_fixture *fixture)
{
    cr_assert_not_null(fixture->voter);
    fixture->is_closed = false;
    metadata_node_close(fixture->voter, on_closed);
    cr_assert(meta_fixture_wait(fixture, &fixture->is_closed));
    fixture->voter = NULL;
    env_sim_node_kill(fixture->node);
}

void meta_fixture_crash(struct meta_fixture *fixture)
{
    if (env_sim_node_is_up(fixture->node))
        env_sim_node_crash(fixture->node);
    fixture->voter = NULL;
}

bool meta_fixture_wait(struct meta_fixture *fixture, const bool *flag)
{
    return env_sim_run_while_not(fixture->world, flag, META_FIXTURE_WAIT_NS);
}

static void on_command(struct meta_client_call *call)
{
    struct fixture_command *command = CONTAINER_OF(call, struct fixture_command, call);
    struct meta_fixture_answer *answer = command->answer;

    answer->status = call->status;
    answer->index = call->answer.index;
    answer->row_count = call->answer.row_count;
    (void)text_copy(answer->text, sizeof(answer->text), call->answer.text);
    cr_assert_leq(call->answer.rows.rest.size_bytes, sizeof(answer->bytes));
    if (call->answer.rows.rest.size_bytes > 0)
        memcpy(answer->bytes, call->answer.rows.rest.base, call->answer.rows.rest.size_bytes);
    answer->rows.rest = bytes_make(answer->bytes, call->answer.rows.rest.size_bytes);
    command->is_done = true;
}

void meta_fixture_command(struct meta_fixture *fixture, const struct meta_command *command,
    struct meta_fixture_answer *answer)
{
    struct fixture_command op = { .answer = answer };

    op.call.method = META_COMMAND;
    op.call.command = *command;
    op.call.deadline_ns = env_now_ns(fixture->client_env) + 5000000000ull;
    op.call.done = on_command;
    memset(answer, 0, sizeof(*answer));
    meta_client_call(fixture->meta, &op.call);
    cr_assert(meta_fixture_wait(fixture, &op.is_done));
}

struct uuid meta_fixture_uuid(uint8_t byte)
{
    struct uuid uuid;

    memset(uuid.bytes, byte, sizeof(uuid.bytes));
    return uuid;
}

struct meta_command meta_fixture_instance(const char *name, uint32_t shards)
{
    struct meta_command command = { .type = META_INSTANCE_CREATE };

    command.row.table = META_TABLE_INSTANCE;
    command.row.instance.name = bytes_from_text(name);
    command.row.instance.shard_count = shards;
    return command;
}

struct meta_command meta_fixture_topic(uint64_t instance, const char *name, uint32_t queues)
{
    struct meta_command command = { .type = META_TOPIC_CREATE };

    command.row.table = META_TABLE_TOPIC;
    command.row.topic.instance.value = instance;
    command.row.topic.name = bytes_from_text(name);
    command.row.topic.queue_count = queues;
    return command;
}

struct meta_command meta_fixture_group(uint64_t instance, const char *name)
{
    struct meta_command command = { .type = META_GROUP_CREATE };

    command.row.table = META_TABLE_GROUP;
    command.row.group.instance.value = instance;
    command.row.group.name = bytes_from_text(name);
    return command;
}

struct meta_command meta_fixture_user(uint64_t instance, const char *access_key)
{
    struct meta_command command = { .type = META_USER_CREATE };

    command.row.table = META_TABLE_USER;
    command.row.user.instance.value = instance;
    command.row.user.access_key = bytes_from_text(access_key);
    return command;
}

struct meta_command meta_fixture_node(
    enum meta_command_type type, enum meta_role role, uint8_t byte, uint64_t incarnation)
{
    struct meta_command command = { .type = type };

    command.row.table = META_TABLE_NODE;
    command.row.node.uuid = meta_fixture_uuid(byte);
    command.row.node.role = (uint8_t)role;
    command.row.node.incarnation = incarnation;
    command.row.node.name = BYTES_LITERAL("node");
    command.row.node.rpc = BYTES_LITERAL("n:1");
    command.row.node.version = BYTES_LITERAL("0");
    command.row.node.format = FORMAT_LAST;
    return command;
}

/* ---- files by hand --------------------------------------------------------------------------- */

static void on_call(struct env_req *req)
{
    CONTAINER_OF(req, struct fixture_call, req)->is_done = true;
}

static void wait_ok(struct meta_fixture *fixture, struct fixture_call *call)
{
    cr_assert(meta_fixture_wait(fixture, &call->is_done));
    cr_assert_eq(call->req.status, STATUS_OK, "%s", status_name(call->req.status));
    memset(call, 0, sizeof(*call));
}

void meta_fixture_file_put(
    struct meta_fixture *fixture, const char *name, const void *base, size_t bytes)
{
    struct fixture_call call;
    struct env_file *file;
    char path[ENV_PATH_BYTES_MAX];
    bool was_up = env_sim_node_is_up(fixture->node);
    struct env *env = was_up ? fixture->env : env_sim_node_start(fixture->node);

    fixture->env = env;
    memset(&call, 0, sizeof(call));
    (void)text_format(path, sizeof(path), "%s/%s", META_FIXTURE_DIR, name);
    env_file_open(
        env, &call.req, path, ENV_FILE_READ | ENV_FILE_WRITE | ENV_FILE_CREATE, &file, on_call);
    wait_ok(fixture, &call);
    env_file_truncate(env, &call.req, file, 0, on_call);
    wait_ok(fixture, &call);
    env_file_write(env, &call.req, file, base, bytes, 0, on_call);
    wait_ok(fixture, &call);
    env_file_sync(env, &call.req, file, on_call);
    wait_ok(fixture, &call);
    env_file_close(env, &call.req, file, on_call);
    wait_ok(fixture, &call);
    env_dir_sync(env, &call.req, META_FIXTURE_DIR, on_call);
    wait_ok(fixture, &call);
    if (!was_up)
        env_sim_node_kill(fixture->node);
}

uint8_t *meta_fixture_file_get(
    struct meta_fixture *fixture, struct mem *mem, const char *name, size_t *bytes)
{
    char path[ENV_PATH_BYTES_MAX];
    uint8_t *out;

    (void)text_format(path, sizeof(path), "%s/%s", META_FIXTURE_DIR, name);
    cr_assert_eq(env_sim_disk_read(fixture->node, path, mem, &out, bytes), STATUS_OK);
    return out;
}
