/* Goal: only an operator hears a commit position, and only from a node that serves the shard.
 * Method: a compute node over shards of the tests' own, asked by its internal port. */
#include <criterion/criterion.h>

#include "compute/ownership.h"
#include "compute/tests/compute_fixture.h"
#include "net/proto/backup.h"
#include "net/rpc/rpc_client.h"

#define SHARD 12

static struct compute_fixture r;
static struct backup_committed committed;

static void set_flag(void *flag)
{
    *(bool *)flag = true;
}

static void on_done(struct rpc_call *call)
{
    struct reader in = { call->answer };

    if (call->status == STATUS_OK)
        call->status = BACKUP_TAKE(&in, committed);
    set_flag(call->context);
}

static enum status ask_as(enum tls_role role, struct bytes payload)
{
    const struct net_identity identity = { .role = role, .node = 33 };
    struct rpc_client_options options = { .env = r.fixture.client,
        .address = { .host = "n1", .port = 9721 },
        .tls = net_context(&r.pki, r.fixture.client, &identity),
        .expected_role = TLS_ROLE_COMPUTE };
    bool is_over = false, is_closed = false;
    struct rpc_call call = { .method = BACKUP_COMMITTED,
        .payload = payload,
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

Test(committed, is_told_by_who_serves_to_an_operator)
{
    const uint64_t own = SHARD, other = 99;
    struct shard_figures figures;

    compute_fixture_config(&r);
    compute_fixture_open(&r, 9);
    cr_assert_eq(ask_as(TLS_ROLE_OPERATOR, BACKUP_BYTES(own)), STATUS_OK);
    shard_figures(ownership_serving(r.node->ownership, (struct shard_id){ SHARD }), &figures);
    cr_expect(committed.epoch == figures.epoch && committed.position == figures.lac);
    cr_expect_eq(ask_as(TLS_ROLE_COMPUTE, BACKUP_BYTES(own)), STATUS_DENIED);
    cr_expect_eq(ask_as(TLS_ROLE_OPERATOR, BACKUP_BYTES(other)), STATUS_NOT_OWNER);
    cr_expect_eq(ask_as(TLS_ROLE_OPERATOR, BYTES_LITERAL("short")), STATUS_INVALID);
    fake_shard.is_held = true;
    fake_shard_depose((struct shard_id){ SHARD });
    cr_expect_eq(ask_as(TLS_ROLE_OPERATOR, BACKUP_BYTES(own)), STATUS_NOT_OWNER);
    compute_fixture_close(&r);
}
