/* Goal: shards here and elsewhere hear every ten seconds of push consumers that were heard of, not
 * of others, not of those that fell silent; and of one that says goodbye at once. Method: two
 * nodes, a client with settings, time. */
#include "compute/broker/consume/renewal.h"

#include <criterion/criterion.h>

#include "compute/ownership.h"
#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;
static struct asked asked;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 6);
    compute_fixture_second(&r);
    compute_fixture_shard(&r, 12, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 300);
}

static struct session *meet(const char *client_id, enum session_kind kind)
{
    struct session *session =
        session_touch(r.node->sessions, (struct instance_id){ 1 }, bytes_from_text(client_id));

    session->kind = kind;
    return session;
}

Test(renewal, who_lives_is_told_everywhere, .init = open_fixture)
{
    uint64_t id = renewal_client((struct instance_id){ 1 }, bytes_from_text("a"));

    cr_assert_neq(id, renewal_client((struct instance_id){ 2 }, bytes_from_text("a")));
    (void)meet("p", SESSION_PRODUCER);
    (void)meet("s", SESSION_SIMPLE);
    compute_fixture_run_ms(&r, 11000);
    cr_assert_eq(fake_reads.seen_count, 0);
    meet("a", SESSION_PUSH)->poll_count = 1;
    compute_fixture_run_ms(&r, 10500);
    cr_assert_eq(fake_reads.seen_client, id);
    cr_assert_eq(fake_reads.seen_period_ms, 60000);
    cr_assert_eq(fake_reads.seen_places, 2, "of both nodes: %u", fake_reads.seen_places);
    cr_assert_eq(fake_reads.seen_count, 5,
        "four shards of this node, of the second one another: %u", fake_reads.seen_count);
    compute_fixture_run_ms(&r, 50000); /* silent for longer than 40 s */
    unsigned count = fake_reads.seen_count;
    cr_assert_leq(count, 5 * 5);
    compute_fixture_run_ms(&r, 20000);
    cr_assert_eq(fake_reads.seen_count, count);
    compute_fixture_close(&r);
}

/* Goal: deliveries expire if the node that has to take their acknowledgements refuses clients. */
Test(renewal, an_excluded_node_keeps_no_delivery_alive, .init = open_fixture)
{
    compute_fixture_shard(&r, 12, CR_NODE, CR_NODE);
    fake_meta.excluded = r.second.node->self.uuid;
    meet("a", SESSION_PUSH)->poll_count = 1;
    compute_fixture_run_ms(&r, 10500);
    cr_assert_eq(fake_reads.seen_places, 1);
    fake_meta.excluded = (struct uuid){ 0 };
    compute_fixture_run_ms(&r, 10500);
    cr_assert_eq(fake_reads.seen_places, 2);
    compute_fixture_close(&r);
}

/* Goal: however many nodes own shards, each that is there is told. */
Test(renewal, many_owners, .init = open_fixture)
{
    struct meta_row row = { .table = META_TABLE_SHARD, .shard = { .instance = { 1 }, .epoch = 1 } };

    compute_fixture_shard(&r, 12, CR_NODE, CR_NODE);
    for (uint8_t i = 0; i < 100; i++) { /* of nodes that are gone */
        row.shard.id.value = 100 + i;
        row.shard.number = 100 + i;
        net_uuid(100 + i, row.shard.owner.node.bytes);
        net_uuid(100 + i, row.shard.desired.bytes);
        fake_meta_put(&row);
    }
    compute_fixture_shard(&r, 300, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 300);
    cr_assert_eq(ownership_serving_count(r.second.node->ownership), 1);
    meet("a", SESSION_PUSH)->poll_count = 1;
    compute_fixture_run_ms(&r, 10500);
    cr_assert_eq(fake_reads.seen_count, 1 + ownership_serving_count(r.node->ownership));
    compute_fixture_close(&r);
}

/* It was killed: its streams and polls went with its connection. */
Test(renewal, a_client_without_a_connection, .init = open_fixture)
{
    struct session *session = meet("a", SESSION_PUSH);

    session->poll_count = 1;
    compute_fixture_run_ms(&r, 31000);
    unsigned count = fake_reads.seen_count;
    cr_assert_geq(count, 3 * 5, "a poll is parked: it lives");
    session->poll_count = 0;
    compute_fixture_run_ms(&r, 11000);
    cr_assert_eq(fake_reads.seen_count, count);
    (void)meet("a", SESSION_PUSH); /* a heartbeat */
    compute_fixture_run_ms(&r, 10500);
    cr_assert_gt(fake_reads.seen_count, count);
    compute_fixture_close(&r);
}

Test(renewal, a_goodbye_is_told_at_once, .init = open_fixture)
{
    V2(NotifyClientTerminationRequest) goodbye = V2_INIT(NOTIFY_CLIENT_TERMINATION_REQUEST);

    (void)meet("client-1", SESSION_PUSH);
    goodbye.group = make_resource(&r, "g");
    ask(&r, &asked, "NotifyClientTermination", &goodbye.base);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(fake_reads.gone_client,
        renewal_client((struct instance_id){ 1 }, bytes_from_text("client-1")));
    compute_fixture_close(&r);
}

/* Its successor may name a start in a lite topic only if no other subscriber is alive. */
Test(renewal, the_goodbye_of_a_lite_simple_consumer_is_told_too, .init = open_fixture)
{
    V2(NotifyClientTerminationRequest) goodbye = V2_INIT(NOTIFY_CLIENT_TERMINATION_REQUEST);

    meet("client-1", SESSION_SIMPLE)->lite = SESSION_LITE;
    goodbye.group = make_resource(&r, "g");
    ask(&r, &asked, "NotifyClientTermination", &goodbye.base);
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(fake_reads.gone_client,
        renewal_client((struct instance_id){ 1 }, bytes_from_text("client-1")));
    compute_fixture_close(&r);
}

/* `default` has three shards here and one at the second node, `other` one here. Each client is told
 * by two numbers. */
Test(renewal, a_shard_hears_of_its_own_instance_alone, .init = open_fixture)
{
    const struct meta_row cluster = { .table = META_TABLE_CLUSTER, .cluster = { .format = 7 } };
    const struct instance_id other = { 2 };
    struct session *session = session_touch(r.node->sessions, other, bytes_from_text("b"));

    session->kind = SESSION_PUSH;
    session->poll_count = 1;
    compute_fixture_run_ms(&r, 10000);
    cr_assert_eq(fake_reads.seen_count, 5, "the earlier form is sent, and read");
    cr_assert_eq(fake_reads.seen_client_count, 2 + 2, "it does not say whose they are");

    fake_meta_put(&cluster);
    fake_reads.seen_client_count = 0;
    compute_fixture_run_ms(&r, 10000);
    cr_assert_eq(fake_reads.seen_client_count, 2);
    cr_assert_eq(fake_reads.seen_client, renewal_client(other, bytes_from_text("b")));
    meet("a", SESSION_PUSH)->poll_count = 1;
    fake_reads.seen_client_count = 0;
    compute_fixture_run_ms(&r, 10000);
    cr_assert_eq(fake_reads.seen_client_count, 2 + 4 * 2);
    cr_assert_eq(fake_reads.seen_client,
        renewal_client((struct instance_id){ 1 }, bytes_from_text("a")),
        "the second node is the last to hear");

    renewal_goodbye(r.node->renewal, other, bytes_from_text("b"));
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(fake_reads.gone_count, 1);
    renewal_goodbye(r.node->renewal, (struct instance_id){ 1 }, bytes_from_text("a"));
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(fake_reads.gone_count, 1 + 4);
    compute_fixture_close(&r);
}
