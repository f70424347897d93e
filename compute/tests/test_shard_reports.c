/* Goal: an operator hears why a shard is not served, also between two tries of its owner, and an
 * accepted loss makes the owner try at once. Method: a compute node over shards that do not begin.
 */
#include "net/proto/shard_report.h"

#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/ownership.h"
#include "compute/tests/compute_fixture.h"
#include "net/rpc/rpc_client.h"

#define SHARD 12

static struct compute_fixture r;

struct asked_report {
    struct rpc_call call;
    struct shard_report report;
    bool is_over;
};

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 9);
}

static void on_report(struct rpc_call *call)
{
    struct asked_report *asked = CONTAINER_OF(call, struct asked_report, call);

    if (call->status == STATUS_OK)
        call->status = shard_report_decode(call->answer, &asked->report);
    asked->is_over = true;
}

static void on_closed(void *context)
{
    *(bool *)context = true;
}

static enum status ask_as(enum tls_role role, uint64_t shard, struct shard_report *out)
{
    const struct net_identity identity = { .role = role, .node = 33 };
    uint8_t bytes[sizeof(shard)];
    struct writer payload = writer_make(bytes, sizeof(bytes));
    struct asked_report asked = { .call = { .method = SHARD_REPORT, .done = on_report } };
    struct tls_context *tls = net_context(&r.pki, r.fixture.client, &identity);
    struct rpc_client_options options = {
        .env = r.fixture.client, .tls = tls, .expected_role = TLS_ROLE_COMPUTE
    };
    bool is_closed = false;

    net_uuid(1, options.cluster_uuid);
    cr_assert_eq(text_parse_address(BYTES_LITERAL("n1:9721"), options.address.host,
                     sizeof(options.address.host), &options.address.port),
        STATUS_OK);
    writer_u64_le(&payload, shard);
    asked.call.payload = writer_slice(&payload);
    asked.call.deadline_ns = env_now_ns(r.fixture.client) + 3000000000ull;
    struct rpc_client *client = rpc_client_create(&options);
    rpc_client_call(client, &asked.call);
    fixture_run(&r.fixture, &asked.is_over);
    rpc_client_close(client, on_closed, &is_closed);
    fixture_run(&r.fixture, &is_closed);
    tls_context_destroy(tls);
    *out = asked.report;
    return asked.call.status;
}

static void put_row(uint64_t epoch, uint64_t loss_epoch)
{
    struct meta_row row = { .table = META_TABLE_SHARD,
        .shard = { .id = { SHARD },
            .instance = { 1 },
            .number = SHARD - 11,
            .epoch = epoch,
            .loss_epoch = loss_epoch } };

    net_uuid(CR_NODE, row.shard.desired.bytes);
    fake_meta_put(&row);
}

Test(shard_reports, says_why, .init = open_fixture)
{
    struct shard_report report;

    cr_assert_eq(ask_as(TLS_ROLE_OPERATOR, SHARD, &report), STATUS_OK);
    cr_expect_eq(report.state, SHARD_REPORT_SERVES);
    cr_expect_eq(report.shard.value, SHARD);
    cr_expect_eq(ask_as(TLS_ROLE_OPERATOR, 99, &report), STATUS_NOT_OWNER);
    cr_expect_eq(ask_as(TLS_ROLE_COMPUTE, SHARD, &report), STATUS_DENIED);

    fake_shard.is_held = true;
    fake_shard.report = (struct shard_report){ .state = SHARD_REPORT_LOST, .loss_count = 1 };
    fake_shard_depose((struct shard_id){ SHARD });
    compute_fixture_run_ms(&r, 5); /* it waits for its next try */
    cr_assert_null(ownership_shard(r.node->ownership, (struct shard_id){ SHARD }));
    cr_assert_eq(ask_as(TLS_ROLE_OPERATOR, SHARD, &report), STATUS_OK);
    cr_expect_eq(report.state, SHARD_REPORT_LOST);
    fake_shard.report = (struct shard_report){ .state = SHARD_REPORT_OPENS };
    compute_fixture_run_ms(&r, 400);
    cr_assert_not_null(ownership_shard(r.node->ownership, (struct shard_id){ SHARD }));
    cr_assert_eq(ask_as(TLS_ROLE_OPERATOR, SHARD, &report), STATUS_OK);
    cr_expect_eq(report.state, SHARD_REPORT_LOST, "the next try has not come as far yet");
    compute_fixture_close(&r);
}

Test(shard_reports, an_accepted_loss_is_looked_at_once, .init = open_fixture)
{
    const struct shard_id id = { SHARD };
    struct shard_report report;

    put_row(8, 8); /* it serves, but for a block */
    compute_fixture_run_ms(&r, 400);
    cr_expect_eq(fake_shard.close_count, 1);
    cr_assert_not_null(ownership_shard(r.node->ownership, id));
    fake_shard.is_held = true;
    fake_shard.report = (struct shard_report){ .state = SHARD_REPORT_LOST, .loss_count = 1 };
    fake_shard_depose(id);
    compute_fixture_run_ms(&r, 400);
    struct shard *before = ownership_shard(r.node->ownership, id);
    cr_assert_not_null(before);
    unsigned create_count = fake_shard.create_count;
    put_row(9, 8); /* of an earlier epoch: that was looked at */
    compute_fixture_run_ms(&r, 400);
    cr_expect_eq(fake_shard.create_count, create_count);
    fake_shard.report = (struct shard_report){ .state = SHARD_REPORT_OPENS };
    put_row(9, 9);
    compute_fixture_run_ms(&r, 400);
    cr_expect_eq(fake_shard.create_count, create_count + 1);
    cr_assert(ownership_report(r.node->ownership, id, &report));
    cr_expect_eq(report.state, SHARD_REPORT_OPENS, "what was accepted is not shown any more");
    compute_fixture_close(&r);
}
