/* See node_fixture.h. */
#include "storage/tests/node_fixture.h"

#include <criterion/criterion.h>

#include "base/text.h"

const struct uuid fixture_cluster_uuid = { { 0xC1 } }, fixture_node_uuid = { { 0x51 } };

#define WAIT_NS 60000000000ull

/* ---- meta ----------------------------------------------------------------------------------- */

static void meta_answer_row(struct node_fixture *fixture, struct rpc_request *request)
{
    uint8_t bytes[META_ROW_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct meta_row row = { .table = META_TABLE_NODE,
        .node = { .id = 1,
            .uuid = fixture_node_uuid,
            .role = META_ROLE_STORAGE,
            .state = fixture->known_state,
            .incarnation = fixture->known_incarnation,
            .disk = fixture->known_disk } };

    meta_answer_encode_begin(&out, u64_max(fixture->registered_index, 1), BYTES_NONE, 1);
    meta_row_encode(&out, &row);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
}

static void meta_on_command(struct rpc_request *request, void *context)
{
    struct node_fixture *fixture = (struct node_fixture *)context;
    struct reader in = { request->payload };
    struct meta_command command;

    cr_assert_eq(meta_command_decode(&in, &command), STATUS_OK);
    cr_assert(uuid_equal(command.row.node.uuid, fixture_node_uuid));
    if (command.type == META_NODE_REGISTER) {
        fixture->registered++;
        if (fixture->refuse_register || command.row.node.incarnation < fixture->known_incarnation) {
            uint8_t bytes[256];
            struct writer out = writer_make(bytes, sizeof(bytes));

            meta_answer_encode_begin(&out, 1, BYTES_LITERAL("go away"), 0);
            rpc_request_answer(request, STATUS_FENCED, writer_slice(&out));
            return;
        }
        fixture->known_incarnation = command.row.node.incarnation;
        fixture->known_disk = command.row.node.disk;
        fixture->known_journal = command.row.node.journal;
        fixture->known_state = META_NODE_JOINING;
    } else {
        cr_assert_eq(command.type, META_NODE_ACTIVATE);
        cr_assert_eq(command.row.node.incarnation, fixture->known_incarnation);
        fixture->activated++;
        fixture->is_active = true;
        fixture->known_state = META_NODE_ACTIVE;
    }
    meta_answer_row(fixture, request);
}

static void meta_on_renew(struct rpc_request *request, void *context)
{
    struct node_fixture *fixture = (struct node_fixture *)context;
    struct reader in = { request->payload };
    uint8_t bytes[64];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct meta_renew renew;
    struct meta_renew_result result = { .is_known = !fixture->forget_once };

    cr_assert_eq(meta_renew_decode(&in, &renew), STATUS_OK);
    cr_assert_eq(renew.node.incarnation, fixture->known_incarnation);
    fixture->renewed++;
    fixture->last_state = renew.state;
    fixture->known_journal = renew.journal;
    fixture->forget_once = false;
    meta_renew_result_encode(&out, &result);
    rpc_request_answer(request, STATUS_OK, writer_slice(&out));
}

static void meta_item(struct node_fixture *fixture, enum meta_watch_kind kind, uint64_t index,
    const struct meta_row *rows, uint32_t row_count)
{
    uint8_t bytes[8192];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct meta_watch item = { .kind = kind, .index = index, .row_count = row_count };

    meta_watch_encode_begin(&out, &item);
    for (uint32_t i = 0; i < row_count; i++)
        meta_row_encode(&out, &rows[i]);
    cr_assert_eq(writer_done(&out), STATUS_OK);
    cr_assert(rpc_request_item(fixture->watch, writer_slice(&out)));
}

static void meta_on_watch_cancel(struct rpc_request *request)
{
    struct node_fixture *fixture = (struct node_fixture *)request->context;

    fixture->watch = NULL;
    rpc_request_answer(request, STATUS_CANCELLED, BYTES_NONE);
}

static void meta_on_watch(struct rpc_request *request, void *context)
{
    struct node_fixture *fixture = (struct node_fixture *)context;
    struct meta_row self = { .table = META_TABLE_NODE,
        .node = { .uuid = fixture_node_uuid,
            .role = META_ROLE_STORAGE,
            .state = fixture->known_state,
            .incarnation = fixture->known_incarnation,
            .journal = fixture->known_journal } };

    request->context = fixture;
    request->on_cancel = meta_on_watch_cancel;
    fixture->watch = request;
    meta_item(fixture, META_WATCH_SNAPSHOT_BEGIN, fixture->index, NULL, 0);
    if (fixture->known_incarnation > 0)
        meta_item(fixture, META_WATCH_ROWS, fixture->index, &self, 1);
    meta_item(fixture, META_WATCH_ROWS, fixture->index, fixture->rows, fixture->row_count);
    meta_item(fixture, META_WATCH_SNAPSHOT_END, fixture->index, NULL, 0);
}

void node_fixture_meta_tell(struct node_fixture *fixture, const struct meta_row *row)
{
    cr_assert_not_null(fixture->watch);
    meta_item(fixture, META_WATCH_ROWS, ++fixture->index, row, 1);
}

void node_fixture_meta_start(struct node_fixture *fixture)
{
    struct rpc_server_options options = { .address = { .host = "m1", .port = 9701 } };

    fixture->meta_env = env_sim_node_start(fixture->meta_node);
    options.env = fixture->meta_env;
    memcpy(options.cluster_uuid, fixture_cluster_uuid.bytes, sizeof(options.cluster_uuid));
    cr_assert_eq(rpc_server_open(&options, &fixture->meta, NULL), STATUS_OK);
    rpc_server_handle(fixture->meta, META_COMMAND, UINT32_MAX, meta_on_command, fixture);
    rpc_server_handle(fixture->meta, META_RENEW, UINT32_MAX, meta_on_renew, fixture);
    rpc_server_handle(fixture->meta, META_WATCH, UINT32_MAX, meta_on_watch, fixture);
}

void node_fixture_meta_stop(struct node_fixture *fixture)
{
    fixture->watch = NULL;
    env_sim_node_crash(fixture->meta_node);
}

/* ---- the node ------------------------------------------------------------------------------- */

static void fixture_on_stopped(void *context, enum status status, const char *reason)
{
    struct node_fixture *fixture = (struct node_fixture *)context;

    fixture->is_stopped = true;
    fixture->stop_status = status;
    (void)text_copy(fixture->stop_reason, sizeof(fixture->stop_reason), bytes_from_text(reason));
}

static bool fixture_is_settled(struct node_fixture *fixture)
{
    return fixture->is_stopped || storage_node_not_ready(fixture->node) == NULL;
}

bool node_fixture_start(struct node_fixture *fixture)
{
    struct storage_node_options options = {
        .config = &fixture->config,
        .cluster = fixture_cluster_uuid,
        .node = fixture_node_uuid,
        .on_stopped = fixture_on_stopped,
        .context = fixture,
    };
    uint64_t end_ns = env_sim_now_ns(fixture->world) + WAIT_NS;

    if (!env_sim_node_is_up(fixture->storage_machine))
        fixture->storage_env = env_sim_node_start(fixture->storage_machine);
    options.env = fixture->storage_env;
    fixture->is_stopped = false;
    fixture->node = storage_node_create(&options);
    while (!fixture_is_settled(fixture) && env_sim_now_ns(fixture->world) < end_ns)
        cr_assert(env_sim_step(fixture->world));
    if (!fixture->is_stopped)
        return storage_node_not_ready(fixture->node) == NULL;
    storage_node_destroy(fixture->node);
    fixture->node = NULL;
    env_sim_node_kill(fixture->storage_machine); /* the process ends */
    return false;
}

void node_fixture_stop(struct node_fixture *fixture)
{
    storage_node_stop(fixture->node);
    cr_assert(env_sim_run_while_not(fixture->world, &fixture->is_stopped, WAIT_NS));
    storage_node_destroy(fixture->node);
    fixture->node = NULL;
    env_sim_node_kill(fixture->storage_machine); /* the process ends */
}

void node_fixture_kill(struct node_fixture *fixture)
{
    env_sim_node_crash(fixture->storage_machine);
    fixture->node = NULL;
    node_fixture_run_ms(fixture, 50);
}

void node_fixture_run_ms(struct node_fixture *fixture, uint64_t ms)
{
    env_sim_run_until(fixture->world, env_sim_now_ns(fixture->world) + ms * 1000000u);
}

/* ---- the client ----------------------------------------------------------------------------- */

static void fixture_on_call(struct rpc_call *call)
{
    struct node_fixture *fixture = (struct node_fixture *)call->context;

    cr_assert_leq(call->answer.size_bytes, sizeof(fixture->answer));
    fixture->call_status = call->status;
    fixture->answer_bytes = call->answer.size_bytes;
    if (call->answer.size_bytes > 0)
        memcpy(fixture->answer, call->answer.base, call->answer.size_bytes);
    fixture->is_called = true;
}

void node_fixture_call(struct node_fixture *fixture, uint16_t method, struct bytes payload)
{
    struct rpc_call call = { .method = method,
        .payload = payload,
        .deadline_ns = env_now_ns(fixture->client_env) + 5000000000ull,
        .done = fixture_on_call,
        .context = fixture };

    fixture->is_called = false;
    rpc_peers_call(fixture->client, fixture_node_uuid, &call);
    cr_assert(env_sim_run_while_not(fixture->world, &fixture->is_called, WAIT_NS));
}

/* What some tests do to the disk on purpose. */
static bool is_expected(
    UNUSED void *context, UNUSED const struct env_sim_node *node, struct bytes line)
{
    static const char *const names[] = { " ERROR disk.failed ", " ERROR commit.corrupt " };
    bool is_one = false;

    for (size_t i = 0; i < ARRAY_COUNT(names); i++)
        is_one |= memmem(line.base, line.size_bytes, names[i], strlen(names[i])) != NULL;
    return is_one;
}

void node_fixture_open(struct node_fixture *fixture, uint64_t seed)
{
    struct env_sim_options sim;
    struct env_address address = { .host = "n1", .port = 9711 };

    memset(fixture, 0, sizeof(*fixture));
    fixture->index = 10;
    env_sim_options_default(&sim, seed);
    sim.log_level = LOG_ERROR;
    sim.log_expects = is_expected;
    fixture->world = env_sim_create(&sim);
    fixture->meta_node = env_sim_node_add(fixture->world, "m1");
    fixture->storage_machine = env_sim_node_add(fixture->world, "n1");
    fixture->client_node = env_sim_node_add(fixture->world, "c1");
    fixture->client_env = env_sim_node_start(fixture->client_node);
    config_defaults(&storage_config_table, &fixture->config);
    (void)text_copy(fixture->config.data, sizeof(fixture->config.data), BYTES_LITERAL("data"));
    (void)text_copy(fixture->config.meta, sizeof(fixture->config.meta), BYTES_LITERAL("m1:9701"));
    (void)text_copy(
        fixture->config.listen, sizeof(fixture->config.listen), BYTES_LITERAL("n1:9711"));
    fixture->config.volume_bytes = fixture->config.first_volume_bytes = KIB(256);
    struct rpc_peers_options client = {
        .env = fixture->client_env, .role = TLS_ROLE_STORAGE, .cluster = fixture_cluster_uuid
    };
    fixture->client = rpc_peers_create(&client);
    rpc_peers_node(fixture->client, fixture_node_uuid, &address);
    node_fixture_meta_start(fixture);
}

void node_fixture_free(struct node_fixture *fixture)
{
    cr_assert_eq(env_sim_log_errors(fixture->world), 0);
    env_sim_destroy(fixture->world);
}
