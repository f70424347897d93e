/* The service over rpc in the simulated backend: creates that wait for the serving nodes, barriers
 * that share an entry, status, a full disk. */
#include "base/tests/event_spy.h"
#include "base/text.h"
#include "meta/state/audit.h"
#include "meta/state/store/store.h"
#include "meta/tests/meta_desk.h"
#include "meta/node/metadata_node_private.h"
#include "net/tests/net_fixture.h"

/* Goal: a create waits until the serving nodes have its index, one second at most. */
Test(service, creates_wait_for_the_serving_nodes)
{
    struct meta_fixture fixture;
    struct call create = { .is_done = false };
    struct metadata_node_status status;

    meta_fixture_init(&fixture, 4);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 1)), STATUS_OK);
    join(&fixture, META_ROLE_COMPUTE, 0x30);
    create.meta.command = meta_fixture_topic(1, "t", 1);
    call_begin(&fixture, &create, META_COMMAND);
    run_ms(&fixture, 300);
    cr_assert(!create.is_done, "answered before the node has seen it");
    metadata_node_status(fixture.voter, &status);
    uint64_t index = status.raft.applied_index;     /* of the create */
    cr_assert(renew(&fixture, 0x30, 1, index - 1)); /* not far enough */
    run_ms(&fixture, 100);
    cr_assert(!create.is_done);
    cr_assert(renew(&fixture, 0x30, 1, index));
    run_ms(&fixture, 20);
    cr_assert(create.is_done);
    cr_assert_eq(create.meta.status, STATUS_OK);

    create.meta.command = meta_fixture_topic(1, "u", 1);
    create.is_done = false;
    fixture.config.create_wait_ms = 0; /* of the next start; this one waits a second */
    cr_assert(renew(&fixture, 0x30, 1, 1000));
    meta_fixture_crash(&fixture);
    cr_assert(meta_fixture_start(&fixture));
    fixture.config.create_wait_ms = 1000;
    meta_fixture_crash(&fixture);
    cr_assert(meta_fixture_start(&fixture));
    uint64_t begun_ns = env_sim_now_ns(fixture.world);
    call_begin(&fixture, &create, META_COMMAND);
    cr_assert_eq(call_wait(&fixture, &create), STATUS_OK);
    uint64_t took_ms = (env_sim_now_ns(fixture.world) - begun_ns) / 1000000u;
    cr_assert(took_ms >= 1000 && took_ms < 1600, "%lu ms", (unsigned long)took_ms);
    meta_fixture_deinit(&fixture);
}

/* Goal: a refusal is shown in plain words, also to a retry, while the state keeps the bytes that
 * earlier versions store. Otherwise voters of two versions would have different hashes. */
Test(service, a_refusal_is_reworded_but_stored_unchanged)
{
    static const char stored[] =
        "topic t is there with other settings (type 1, permission 3, 1 queues)";
    static struct meta_fixture_answer heard;
    struct meta_fixture fixture;
    struct meta_command other = meta_fixture_topic(1, "t", 2);
    struct bytes remembered;

    meta_fixture_init(&fixture, 4);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 1)), STATUS_OK);
    cr_assert_eq(command(&fixture, meta_fixture_topic(1, "t", 1)), STATUS_OK);
    memset(other.request, 7, sizeof(other.request));
    for (unsigned attempt = 0; attempt < 2; attempt++) {
        meta_fixture_command(&fixture, &other, &heard);
        cr_assert_eq(heard.status, STATUS_CONFLICT);
        cr_assert_str_eq(heard.text, "topic t already exists with different settings "
                                     "(type NORMAL, permission read-write, 1 queue)");
        cr_assert_eq(heard.row_count, 1);
    }
    struct store *store = fixture.voter->store;
    cr_assert_eq(
        store_request_get(store, store_scratch(store), other.request, &remembered), STATUS_OK);
    cr_assert_not_null(memmem(remembered.base, remembered.size_bytes, stored, strlen(stored)));
    meta_fixture_deinit(&fixture);
}

static void log_keep(void *context, enum log_level level, const char *line, size_t size_bytes)
{
    char *text = (char *)context;
    size_t used = strlen(text);

    if (level == LOG_INFO && strstr(line, "operator.command") != NULL && used + size_bytes < 4096)
        memcpy(text + used, line, size_bytes);
}

static uint64_t log_wall_ms(void *context)
{
    (void)context;
    return 0;
}

/* Goal: who changed what can be read afterwards, also what was refused; secrets cannot. */
Test(service, changes_by_an_operator_are_logged)
{
    static char lines[4096];
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 6);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    struct log *before = fixture.env->log;
    fixture.env->log = log_create(fixture.env->mem,
        &(struct log_options){
            .level = LOG_INFO, .write = log_keep, .wall_ms = log_wall_ms, .context = lines });
    struct meta_command user = meta_fixture_user(1, "shop");
    user.row.user.secret_key = BYTES_LITERAL("not-to-be-read");
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 1)), STATUS_OK);
    cr_assert_eq(command(&fixture, user), STATUS_OK);
    user.row.user.instance.value = 2;
    user.type = META_USER_DELETE;
    cr_assert_eq(command(&fixture, user), STATUS_NOT_FOUND);
    env_sim_disk_limit(fixture.node, 12u << 20);
    run_ms(&fixture, 1200);
    cr_assert_eq(command(&fixture, meta_fixture_instance("late", 1)), STATUS_FULL);
    log_destroy(fixture.env->log);
    fixture.env->log = before;
    cr_assert_not_null(strstr(lines, "command=instance_create instance=0 name=\"default\" "
                                     "outcome=OK"),
        "%s", lines);
    cr_assert_not_null(
        strstr(lines, "command=user_create instance=1 name=\"shop\" outcome=OK"), "%s", lines);
    cr_assert_not_null(
        strstr(lines, "command=user_delete instance=2 name=\"shop\" outcome=NOT_FOUND"), "%s",
        lines);
    cr_assert_not_null(strstr(lines, "name=\"late\" outcome=FULL"), "%s", lines);
    cr_assert_null(strstr(lines, "not-to-be-read"));
    meta_fixture_deinit(&fixture);
}

/* Goal: barriers of one moment share an entry; each answer is at least what was applied before it,
 * and an index that a watch reaches. */
Test(service, barriers_share_an_entry)
{
    struct meta_fixture fixture;
    struct call calls[20] = { { .is_done = false } };
    struct metadata_node_status before, after;

    meta_fixture_init(&fixture, 5);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 1)), STATUS_OK);
    metadata_node_status(fixture.voter, &before);
    for (unsigned i = 0; i < ARRAY_COUNT(calls); i++)
        call_begin(&fixture, &calls[i], META_BARRIER);
    for (unsigned i = 0; i < ARRAY_COUNT(calls); i++) {
        cr_assert_eq(call_wait(&fixture, &calls[i]), STATUS_OK);
        cr_assert_geq(calls[i].meta.barrier_index, answer.index);
    }
    metadata_node_status(fixture.voter, &after);
    cr_assert_gt(after.raft.last_index, before.raft.last_index);
    cr_assert_lt(after.raft.last_index - before.raft.last_index, 10);
    meta_fixture_deinit(&fixture);
}

Test(service, status_says_who_leads)
{
    struct meta_fixture fixture;
    struct call call = { .is_done = false };
    struct metadata_node_status status;

    meta_fixture_init(&fixture, 6);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    call_begin(&fixture, &call, META_STATUS);
    cr_assert_eq(call_wait(&fixture, &call), STATUS_OK);
    metadata_node_status(fixture.voter, &status);
    cr_assert(uuid_equal(call.meta.status_result.cluster, fixture.cluster));
    cr_assert_eq(call.meta.status_result.node_id, 1);
    cr_assert_eq(call.meta.status_result.leader_id, 1);
    cr_assert_eq(call.meta.status_result.term, status.raft.term);
    cr_assert_eq(call.meta.status_result.state_hash, status.state_hash);
    meta_fixture_deinit(&fixture);
}

/* Goal: the leader's own commands, unreadable bytes and a full disk are refused with a sentence;
 * the disk's refusal ends by itself. */
Test(service, refusals_say_why)
{
    struct meta_fixture fixture;
    struct meta_command lose = meta_fixture_node(META_NODE_LOSE, META_ROLE_COMPUTE, 0x30, 1);

    meta_fixture_init(&fixture, 7);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    cr_assert_eq(command(&fixture, lose), STATUS_DENIED);
    cr_assert_str_eq(answer.text, "only the leader issues this command");
    cr_assert_eq(command(&fixture, meta_fixture_topic(1, "t", 1)), STATUS_NOT_FOUND);
    cr_assert_str_eq(answer.text, "no such instance");
    env_sim_disk_limit(fixture.node, 12u << 20);
    run_ms(&fixture, 1200);
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 1)), STATUS_FULL);
    cr_assert_not_null(strstr(answer.text, "disk is full"));
    env_sim_disk_limit(fixture.node, 0);
    run_ms(&fixture, 1200);
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 1)), STATUS_OK);
    meta_fixture_deinit(&fixture);
}

/* ---- certificates ---------------------------------------------------------------------------- */

#define TLS_PORT 9799

/* What a storage node's certificate (7) may say, by TLS, to the same service. */
struct certified {
    struct meta_fixture *fixture;
    struct meta_client *meta;
    struct call call;
};

static enum status say(struct certified *one, uint16_t method)
{
    one->call.is_done = false;
    one->call.meta.method = method;
    one->call.meta.deadline_ns = env_now_ns(one->fixture->client_env) + 3000000000ull;
    one->call.meta.done = on_done;
    meta_client_call(one->meta, &one->call.meta);
    return call_wait(one->fixture, &one->call);
}

static void set_flag(void *flag)
{
    *(bool *)flag = true;
}

static bool metrics_say(struct env *env, const char *line)
{
    char *page;
    size_t page_bytes;

    metrics_render(env->metrics, env->mem, &page, &page_bytes);
    bool has_it = strstr(page, line) != NULL;
    mem_free(env->mem, page);
    return has_it;
}

/* Goal: a certificate of this cluster speaks for its own node and in its role only; what it tries
 * beyond is refused, counted and said, and changes nothing. */
Test(service, nobody_speaks_for_another)
{
    const struct net_identity meta = { .role = TLS_ROLE_META },
                              storage = { .role = TLS_ROLE_STORAGE };
    struct meta_fixture fixture;
    struct net_pki pki;
    struct rpc_server *server;
    bool is_closed = false, is_server_closed = false;

    meta_fixture_init(&fixture, 11);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    net_pki_open(&pki, fixture.env);
    struct tls_context *tls = net_context(&pki, fixture.env, &meta);
    struct tls_context *client_tls = net_context(&pki, fixture.client_env, &storage);
    struct rpc_server_options options = {
        .env = fixture.env, .address = { .host = "m", .port = TLS_PORT }, .tls = tls
    };
    struct meta_client_options client = { .env = fixture.client_env,
        .addresses = { { .host = "m", .port = TLS_PORT } },
        .address_count = 1,
        .tls = client_tls,
        .cluster = meta_fixture_uuid(1) };
    net_uuid(1, options.cluster_uuid);
    cr_assert_eq(rpc_server_open(&options, &server, NULL), STATUS_OK);
    service_register(fixture.voter, server);
    struct certified one = { .fixture = &fixture, .meta = meta_client_create(&client) };

    one.call.meta.command = meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 7, 1);
    cr_assert_eq(say(&one, META_COMMAND), STATUS_OK);
    one.call.meta.renew.node = (struct owner_id){ meta_fixture_uuid(7), 1 };
    cr_assert_eq(say(&one, META_RENEW), STATUS_OK);
    cr_assert(metrics_say(fixture.env, "tidemq_meta_callers_refused_total 0\n"));

    one.call.meta.renew.node.node = meta_fixture_uuid(8);
    cr_assert_eq(say(&one, META_RENEW), STATUS_DENIED);
    one.call.meta.command = meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 8, 1);
    cr_assert_eq(say(&one, META_COMMAND), STATUS_DENIED);
    one.call.meta.command = meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 7, 1);
    cr_assert_eq(say(&one, META_COMMAND), STATUS_DENIED);
    one.call.meta.command = (struct meta_command){ .type = META_SHARD_ACQUIRE, .shard = { 1 } };
    one.call.meta.command.owner = (struct owner_id){ meta_fixture_uuid(7), 1 };
    cr_assert_eq(say(&one, META_COMMAND), STATUS_DENIED);
    cr_assert(metrics_say(fixture.env, "tidemq_meta_callers_refused_total 4\n"));

    meta_client_close(one.meta, set_flag, &is_closed);
    cr_assert(meta_fixture_wait(&fixture, &is_closed));
    rpc_server_close(server, set_flag, &is_server_closed);
    cr_assert(meta_fixture_wait(&fixture, &is_server_closed));
    tls_context_destroy(client_tls);
    tls_context_destroy(tls);
    net_pki_close(&pki);
    meta_fixture_deinit(&fixture);
    EXPECT_EVENT("service.caller_refused");
}

static bool audit_visit(void *context, UNUSED uint64_t key, struct bytes row)
{
    char *text = (char *)context;
    struct events_record record;

    cr_assert_eq(events_record_decode(row, &record), STATUS_OK);
    (void)text_format(text + strlen(text), 64, "%02x:%.*s:%s ", record.caller.bytes[0],
        (int)record.user.size_bytes, record.user.size_bytes > 0 ? (const char *)record.user.base : "",
        status_name((enum status)record.status));
    return true;
}

/* Returns "caller:user:outcome " for each record of a ring. */
static const char *audit_of(struct meta_fixture *fixture, enum events_ring ring)
{
    static char text[1024];
    const struct bill_keys keys = { audit_ring_kind(ring), 0, UINT64_MAX };

    text[0] = 0;
    cr_assert_eq(
        store_item_each(metadata_node_store(fixture->voter), &keys, audit_visit, text), STATUS_OK);
    return text;
}

/* Goal: the audit names the console's user, and no other certificate can put a name there. */
Test(service, only_a_voter_names_the_user_of_a_command)
{
    static const struct {
        enum tls_role role;
        const char *actor, *topic;
        enum status status;
    } cases[] = {
        { TLS_ROLE_META, "@operator", "a", STATUS_OK },
        { TLS_ROLE_META, "AK", "b", STATUS_OK },
        { TLS_ROLE_META, "AK", "bad name", STATUS_INVALID },
        { TLS_ROLE_META, "", "c", STATUS_DENIED },
        { TLS_ROLE_OPERATOR, "AK", "c", STATUS_DENIED },
        { TLS_ROLE_STORAGE, "AK", "c", STATUS_DENIED },
    };
    struct meta_fixture fixture;
    struct net_pki pki;
    struct rpc_server *server;
    bool is_server_closed = false;

    meta_fixture_init(&fixture, 12);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    cr_assert_eq(command(&fixture, meta_fixture_instance("shop", 1)), STATUS_OK);
    net_pki_open(&pki, fixture.env);
    struct rpc_server_options options = { .env = fixture.env,
        .address = { .host = "m", .port = TLS_PORT },
        .tls = net_context(&pki, fixture.env, &(struct net_identity){ .role = TLS_ROLE_META }) };
    net_uuid(1, options.cluster_uuid);
    cr_assert_eq(rpc_server_open(&options, &server, NULL), STATUS_OK);
    service_register(fixture.voter, server);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct net_identity identity = { .role = cases[i].role };
        struct meta_client_options client = { .env = fixture.client_env,
            .addresses = { { .host = "m", .port = TLS_PORT } },
            .address_count = 1,
            .tls = net_context(&pki, fixture.client_env, &identity),
            .cluster = meta_fixture_uuid(1) };
        struct certified one = { .fixture = &fixture, .meta = meta_client_create(&client) };
        bool is_closed = false;

        one.call.meta.command = meta_fixture_topic(1, cases[i].topic, 8);
        one.call.meta.command.actor = bytes_from_text(cases[i].actor);
        cr_expect_eq(say(&one, META_COMMAND), cases[i].status, "case %zu", i);
        meta_client_close(one.meta, set_flag, &is_closed);
        cr_assert(meta_fixture_wait(&fixture, &is_closed));
        tls_context_destroy(client.tls);
    }
    run_ms(&fixture, 100); /* a refusal is recorded after its answer */
    cr_expect_str_eq(audit_of(&fixture, EVENTS_AUDIT), "07:@operator:OK 07::DENIED ");
    cr_expect_str_eq(audit_of(&fixture, EVENTS_USERS), "00:AK:OK 00:AK:INVALID ");
    rpc_server_close(server, set_flag, &is_server_closed);
    cr_assert(meta_fixture_wait(&fixture, &is_server_closed));
    tls_context_destroy(options.tls);
    net_pki_close(&pki);
    meta_fixture_deinit(&fixture);
}
