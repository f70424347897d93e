/* Goal: only an operator or the console asks, and an order is in the audit under its identity.
 * Method: a compute node over shards of the tests' own, asked by its internal port. */
#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"
#include "net/proto/ask.h"
#include "net/rpc/rpc_client.h"

static struct compute_fixture r;
static unsigned answer_count;
static const char *actor = "";

static void set_flag(void *flag)
{
    *(bool *)flag = true;
}

static void on_done(struct rpc_call *call)
{
    struct reader in = { call->status == STATUS_OK ? call->answer : BYTES_NONE };
    struct ask_answer answer;

    for (answer_count = 0; ask_answer_next(&in, &answer) == STATUS_OK; answer_count++)
        cr_expect(answer.shard == answer_count && bytes_equal(answer.bytes, BYTES_LITERAL("q")));
    set_flag(call->context);
}

static enum status ask_as(enum tls_role role, uint16_t verb, const char *subject)
{
    const struct net_identity identity = { .role = role, .node = 33 };
    struct rpc_client_options options = { .env = r.fixture.client,
        .address = { .host = "n1", .port = 9721 },
        .tls = net_context(&r.pki, r.fixture.client, &identity),
        .expected_role = TLS_ROLE_COMPUTE };
    bool is_over = false, is_closed = false;
    uint8_t bytes[128];
    struct writer out = writer_make(bytes, sizeof(bytes));

    ask_request_encode(&out, &(struct ask_request){ .instance = { 1 },
                                 .shard = ASK_EVERY_SHARD,
                                 .verb = verb,
                                 .note.subject = bytes_from_text(subject),
                                 .bytes = BYTES_LITERAL("q"),
                                 .actor = bytes_from_text(actor) });
    struct rpc_call call = { .method = ASK_OPERATOR,
        .payload = writer_slice(&out),
        .deadline_ns = env_now_ns(r.fixture.client) + 3000000000ull,
        .done = on_done,
        .context = &is_over };
    net_uuid(1, options.cluster_uuid);
    struct rpc_client *client = rpc_client_create(&options);
    rpc_client_call(client, &call);
    fixture_run(&r.fixture, &is_over);
    rpc_client_close(client, set_flag, &is_closed);
    fixture_run(&r.fixture, &is_closed);
    tls_context_destroy(options.tls);
    return call.status;
}

Test(ask_service, is_for_operators)
{
    struct uuid caller;

    compute_fixture_config(&r);
    compute_fixture_open(&r, 9);
    cr_expect_eq(ask_as(TLS_ROLE_OPERATOR, ASK_QUEUES, ""), STATUS_VERSION);
    compute_fixture_format(ASK_FORMAT);
    compute_fixture_run_ms(&r, 100);
    cr_expect_eq(ask_as(TLS_ROLE_OPERATOR, ASK_QUEUES, ""), STATUS_OK);
    cr_expect_eq(answer_count, CR_SHARDS);
    cr_expect_eq(ask_as(TLS_ROLE_COMPUTE, ASK_QUEUES, ""), STATUS_DENIED);
    cr_expect_eq(ask_as(TLS_ROLE_STORAGE, ASK_GROUP_RESET, "g"), STATUS_DENIED);
    cr_expect_eq(ask_as(TLS_ROLE_OPERATOR, ASK_GROUP_RESET, ""), STATUS_INVALID);
    cr_expect_eq(fake_meta.note_count, 0);
    cr_expect_eq(ask_as(TLS_ROLE_OPERATOR, ASK_GROUP_RESET, "g"), STATUS_OK);
    net_uuid(33, caller.bytes);
    cr_expect(fake_meta.note_count == 1 && uuid_equal(fake_meta.note.caller, caller));
    compute_fixture_close(&r);
}

Test(ask_service, a_voter_orders_only_in_a_users_name)
{
    struct uuid voter;

    compute_fixture_config(&r);
    compute_fixture_open(&r, 9);
    compute_fixture_format(FORMAT_CONSOLE);
    compute_fixture_run_ms(&r, 100);
    cr_expect_eq(ask_as(TLS_ROLE_META, ASK_QUEUES, ""), STATUS_OK);
    cr_expect_eq(ask_as(TLS_ROLE_META, ASK_GROUP_RESET, "g"), STATUS_DENIED);
    actor = "AK";
    cr_expect_eq(ask_as(TLS_ROLE_OPERATOR, ASK_GROUP_RESET, "g"), STATUS_DENIED);
    cr_expect_eq(fake_meta.note_count, 0);
    cr_expect_eq(ask_as(TLS_ROLE_META, ASK_GROUP_RESET, "g"), STATUS_OK);
    cr_expect(fake_meta.note_count == 1 && strcmp(fake_meta.note_user, "AK") == 0);
    cr_expect_eq(events_ring_of(&fake_meta.note), EVENTS_USERS);
    actor = "@operator";
    cr_expect_eq(ask_as(TLS_ROLE_META, ASK_GROUP_RESET, "g"), STATUS_OK);
    net_uuid(33, voter.bytes);
    cr_expect(fake_meta.note_count == 2 && strcmp(fake_meta.note_user, "@operator") == 0);
    cr_expect(uuid_equal(fake_meta.note.caller, voter));
    compute_fixture_close(&r);
}

Test(ask_service, a_removed_voter_is_refused)
{
    struct meta_row row = { .table = META_TABLE_NODE,
        .node = { .id = 33, .role = META_ROLE_META, .state = META_NODE_REMOVED } };

    compute_fixture_config(&r);
    compute_fixture_open(&r, 9);
    compute_fixture_format(FORMAT_CONSOLE);
    compute_fixture_run_ms(&r, 100);
    actor = "@operator";
    cr_expect_eq(ask_as(TLS_ROLE_META, ASK_GROUP_RESET, "g"), STATUS_OK);
    net_uuid(33, row.node.uuid.bytes);
    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 100);
    cr_expect_eq(ask_as(TLS_ROLE_META, ASK_GROUP_RESET, "g"), STATUS_UNAUTHENTICATED);
    cr_expect_eq(ask_as(TLS_ROLE_META, ASK_QUEUES, ""), STATUS_UNAUTHENTICATED);
    cr_expect_eq(fake_meta.note_count, 1);
    compute_fixture_close(&r);
}
