/* Goal: only the owner that a certificate names fences in its name; other roles, other nodes,
 * replayed and stale requests change nothing and hear why. Method: the service over TLS on the
 * simulated network, callers with each certificate. */
#include <criterion/criterion.h>

#include "base/tests/event_spy.h"
#include "net/proto/backup.h"
#include "net/rpc/rpc_client.h"
#include "net/tests/net_fixture.h"
#include "storage/storage_service.h"
#include "storage/tests/segment_store_fixture.h"

#define PORT 9711

struct service_fixture {
    struct segment_store_fixture store;
    struct net_pki pki;
    struct storage_service service;
    struct rpc_server *server;
    struct env *client_env;
    bool is_closed, is_done;
    enum status status; /* of the last call */
    struct storage_fence_result result;
};

static void set_flag(void *flag)
{
    *(bool *)flag = true;
}

static void on_done(struct rpc_call *call)
{
    struct service_fixture *fixture = (struct service_fixture *)call->context;
    struct reader in = { call->answer };
    uint16_t count;

    fixture->is_done = true;
    fixture->status = call->status;
    if (call->status != STATUS_OK || call->method != STORAGE_FENCE)
        return;
    cr_assert_eq(storage_parts_decode_begin(&in, &count), STATUS_OK);
    cr_assert_eq(storage_fence_result_decode(&in, &fixture->result), STATUS_OK);
}

static struct tls_context *server_open(struct service_fixture *fixture)
{
    const struct net_identity storage = { .role = TLS_ROLE_STORAGE };
    struct tls_context *tls = net_context(&fixture->pki, fixture->store.env, &storage);
    struct rpc_server_options options = {
        .env = fixture->store.env, .address = { .host = "n1", .port = PORT }, .tls = tls
    };

    net_uuid(1, options.cluster_uuid);
    fixture->service =
        (struct storage_service){ .env = fixture->store.env, .store = fixture->store.store };
    cr_assert_eq(rpc_server_open(&options, &fixture->server, NULL), STATUS_OK);
    storage_service_attach(&fixture->service, fixture->server);
    return tls;
}

/* One call from a node whose certificate says `role` and node 07..07. */
static enum status call(
    struct service_fixture *fixture, enum tls_role role, uint16_t method, struct bytes payload)
{
    const struct net_identity identity = { .role = role };
    struct tls_context *tls = net_context(&fixture->pki, fixture->client_env, &identity);
    struct rpc_client_options options = { .env = fixture->client_env,
        .address = { .host = "n1", .port = PORT },
        .tls = tls,
        .expected_role = TLS_ROLE_STORAGE };
    struct rpc_call rpc = { .method = method,
        .payload = payload,
        .deadline_ns = env_now_ns(fixture->client_env) + 3000000000u,
        .done = on_done,
        .context = fixture };
    bool is_closed = false;

    net_uuid(1, options.cluster_uuid);
    struct rpc_client *client = rpc_client_create(&options);
    fixture->is_done = false;
    rpc_client_call(client, &rpc);
    cr_assert(segment_store_fixture_wait(&fixture->store, &fixture->is_done));
    rpc_client_close(client, set_flag, &is_closed);
    cr_assert(segment_store_fixture_wait(&fixture->store, &is_closed));
    tls_context_destroy(tls);
    return fixture->status;
}

static enum status fence(
    struct service_fixture *fixture, enum tls_role role, uint8_t node, uint64_t epoch)
{
    uint8_t bytes[512];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct storage_fence_part part = {
        .shard = { 5 }, .epoch = epoch, .owner = { .incarnation = 1 }
    };

    net_uuid(node, part.owner.node.bytes);
    storage_parts_encode_begin(&out, 1);
    storage_fence_encode_part(&out, &part);
    return call(fixture, role, STORAGE_FENCE, writer_slice(&out));
}

Test(storage_service, who_may_fence)
{
    static struct service_fixture fixture;
    uint8_t bytes[64];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct storage_read_request read = { .segment = fixture_segment(5, 1, 1), .bytes_max = 1 };

    segment_store_fixture_open(&fixture.store, 1);
    cr_assert(segment_store_fixture_boot(&fixture.store));
    fixture.client_env = env_sim_node_start(env_sim_node_add(fixture.store.world, "n2"));
    net_pki_open(&fixture.pki, fixture.store.env);
    struct tls_context *tls = server_open(&fixture);
    storage_read_encode(&out, &read);

    cr_assert_eq(fence(&fixture, TLS_ROLE_COMPUTE, 8, 3), STATUS_DENIED, "in another's name");
    cr_assert_eq(fence(&fixture, TLS_ROLE_META, 7, 3), STATUS_DENIED);
    cr_assert_eq(fence(&fixture, TLS_ROLE_STORAGE, 7, 3), STATUS_DENIED);
    cr_assert_eq(fence(&fixture, TLS_ROLE_OPERATOR, 7, 3), STATUS_DENIED);
    cr_assert_eq(fixture.service.refused, 1, "the others were refused before");
    cr_assert_eq(call(&fixture, TLS_ROLE_META, STORAGE_READ, writer_slice(&out)), STATUS_DENIED);
    cr_assert_eq(
        call(&fixture, TLS_ROLE_STORAGE, STORAGE_READ, writer_slice(&out)), STATUS_NOT_FOUND);

    cr_assert_eq(fence(&fixture, TLS_ROLE_COMPUTE, 7, 3), STATUS_OK);
    cr_assert_eq(fixture.result.status, STATUS_OK);
    cr_assert_eq(fixture.result.epoch, 3, "nobody has fenced before");
    cr_assert_eq(fence(&fixture, TLS_ROLE_COMPUTE, 7, 3), STATUS_OK);
    cr_assert_eq(fixture.result.status, STATUS_OK, "the same again says the same");
    cr_assert_eq(fence(&fixture, TLS_ROLE_COMPUTE, 7, 2), STATUS_OK);
    cr_assert_eq(fixture.result.status, STATUS_FENCED, "an old one");
    cr_assert_eq(fixture.result.epoch, 3);

    rpc_server_close(fixture.server, set_flag, &fixture.is_closed);
    cr_assert(segment_store_fixture_wait(&fixture.store, &fixture.is_closed));
    tls_context_destroy(tls);
    net_pki_close(&fixture.pki);
    segment_store_fixture_close(&fixture.store);
    segment_store_fixture_free(&fixture.store);
    EXPECT_EVENT("storage_service.owner_refused");
}

Test(storage_service, read_many_checks_its_list)
{
    static struct service_fixture fixture;
    struct storage_read_many_request list = { fixture_segment(5, 1, 1), 1, 2, { 3, 4 } };
    uint8_t bytes[STORAGE_READ_MANY_BYTES + 8] = { 0 };
    struct writer out = writer_make(bytes, sizeof(bytes));
    const uint16_t method = STORAGE_READ_MANY;

    segment_store_fixture_open(&fixture.store, 1);
    cr_assert(segment_store_fixture_boot(&fixture.store));
    fixture.client_env = env_sim_node_start(env_sim_node_add(fixture.store.world, "n2"));
    net_pki_open(&fixture.pki, fixture.store.env);
    struct tls_context *tls = server_open(&fixture);
    storage_read_many_encode(&out, &list);
    const struct bytes request = writer_slice(&out);

    cr_expect_eq(call(&fixture, TLS_ROLE_COMPUTE, method, request), STATUS_NOT_FOUND);
    cr_expect_eq(call(&fixture, TLS_ROLE_OPERATOR, method, request), STATUS_DENIED);
    for (size_t size_bytes = request.size_bytes - 1; size_bytes <= request.size_bytes + 1;
        size_bytes += 2)
        cr_expect_eq(call(&fixture, TLS_ROLE_COMPUTE, method, bytes_make(bytes, size_bytes)),
            STATUS_INVALID);
    bytes[request.size_bytes - 8] = 3; /* The same index twice. */
    cr_expect_eq(call(&fixture, TLS_ROLE_COMPUTE, method, request), STATUS_INVALID);
    const uint8_t bad_counts[] = { 0, STORAGE_READ_MANY_MAX + 1 };
    for (uint32_t i = 0; i < ARRAY_COUNT(bad_counts); i++) {
        size_t head_bytes = request.size_bytes - 16;

        out = writer_make(bytes + head_bytes - 1, sizeof(bytes) - head_bytes + 1);
        writer_u8(&out, bad_counts[i]);
        for (uint32_t index = 0; index < bad_counts[i]; index++)
            writer_u64_le(&out, index);
        cr_expect_eq(call(&fixture, TLS_ROLE_COMPUTE, method,
                         bytes_make(bytes, head_bytes - 1 + out.used_bytes)),
            STATUS_INVALID);
    }

    rpc_server_close(fixture.server, set_flag, &fixture.is_closed);
    cr_assert(segment_store_fixture_wait(&fixture.store, &fixture.is_closed));
    tls_context_destroy(tls);
    net_pki_close(&fixture.pki);
    segment_store_fixture_close(&fixture.store);
    segment_store_fixture_free(&fixture.store);
}

static enum status restore(struct service_fixture *fixture, enum tls_role role, uint64_t shard,
    uint64_t epoch, struct owner_id owner)
{
    uint8_t bytes[512];
    struct writer out = writer_make(bytes, sizeof(bytes));
    const struct storage_append_part part = { .segment = fixture_segment(shard, epoch, 1),
        .owner = owner,
        .epoch = epoch,
        .replica_count = 1,
        .replicas = { { { 1 } } } };

    storage_parts_encode_begin(&out, 1);
    storage_append_encode_part(&out, &part);
    return call(fixture, role, BACKUP_APPEND, writer_slice(&out));
}

Test(storage_service, a_restore_writes_no_shard_that_is_in_use)
{
    static struct service_fixture fixture;
    const struct owner_id owner = backup_restore_owner(), other = { { { 7 } }, 1 };

    segment_store_fixture_open(&fixture.store, 1);
    cr_assert(segment_store_fixture_boot(&fixture.store));
    fixture.client_env = env_sim_node_start(env_sim_node_add(fixture.store.world, "n2"));
    net_pki_open(&fixture.pki, fixture.store.env);
    struct tls_context *tls = server_open(&fixture);
    segment_store_names_shard(fixture.store.store, (struct shard_id){ 5 }, 0, 1);

    cr_expect_eq(restore(&fixture, TLS_ROLE_COMPUTE, 6, RESTORE_EPOCH, owner), STATUS_DENIED);
    cr_expect_eq(restore(&fixture, TLS_ROLE_OPERATOR, 5, RESTORE_EPOCH, owner), STATUS_DENIED);
    cr_expect_eq(restore(&fixture, TLS_ROLE_OPERATOR, 6, RESTORE_EPOCH + 1, owner), STATUS_DENIED);
    cr_expect_eq(restore(&fixture, TLS_ROLE_OPERATOR, 6, RESTORE_EPOCH, other), STATUS_DENIED);
    cr_expect_eq(fixture.store.store->table.segment_count, 0);
    cr_expect_eq(restore(&fixture, TLS_ROLE_OPERATOR, 6, RESTORE_EPOCH, owner), STATUS_OK);
    cr_expect_eq(fixture.store.store->table.segment_count, 1);

    rpc_server_close(fixture.server, set_flag, &fixture.is_closed);
    cr_assert(segment_store_fixture_wait(&fixture.store, &fixture.is_closed));
    tls_context_destroy(tls);
    net_pki_close(&fixture.pki);
    segment_store_fixture_close(&fixture.store);
    segment_store_fixture_free(&fixture.store);
}
