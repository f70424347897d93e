/* Goal: a push delivery whose answer did not reach its client keeps its invisible time and is not
 * renewed; one that arrived is left alone, however its connection ends later. Method: the answer
 * leaves the node while nothing passes to the client, or while the client goes away. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;
static struct asked asked;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    fake_shard.last_change_ms = UINT64_MAX; /* nothing was said of any delivery */
}

static void ask_push_as(const struct caller *caller, unsigned count)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 16);

    for (unsigned i = 0; i < count; i++)
        (void)send_one(&r, "one", "x");
    request->auto_renew = true;
    ask_start(&r, &asked, "ReceiveMessage", &request->base, caller, 60000);
}

static void ask_push(unsigned count)
{
    ask_push_as(NULL, count);
}

/* The answer is on its way, and has not arrived. */
static void wait_until_sent(void)
{
    for (unsigned i = 0; i < 1000 && r.node->metrics.receive_count == 0; i++)
        compute_fixture_run_ms(&r, 1);
    cr_assert_eq(r.node->metrics.receive_count, 1);
}

Test(grpc_given, arrived, .init = open_fixture)
{
    ask_push(3);
    ask_wait(&asked);
    compute_fixture_run_ms(&r, 25000);
    cr_assert_eq(fake_shard.last_change_ms, UINT64_MAX);
    compute_fixture_disconnect(&r);
    compute_fixture_run_ms(&r, 5000);
    cr_assert_eq(
        fake_shard.last_change_ms, UINT64_MAX, "it has them, whatever its connection does");
    compute_fixture_close(&r);
}

/* A network that takes everything and brings nothing: the connection looks alive. */
Test(grpc_given, no_answer_to_the_ping, .init = open_fixture)
{
    ask_push(2);
    compute_fixture_run_ms(&r, 1);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), true);
    wait_until_sent();
    compute_fixture_run_ms(&r, 15000);
    cr_assert_eq(fake_shard.last_change_ms, UINT64_MAX, "a slow client is not a lost one");
    compute_fixture_run_ms(&r, 7000);
    cr_assert(fake_shard.last_change_ms > 35000 && fake_shard.last_change_ms <= 41000, "%llu ms",
        (unsigned long long)fake_shard.last_change_ms);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), false);
    compute_fixture_close(&r);
}

Test(grpc_given, the_connection_ends_first, .init = open_fixture)
{
    ask_push(2);
    compute_fixture_run_ms(&r, 1);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), true);
    wait_until_sent();
    compute_fixture_disconnect(&r);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), false);
    compute_fixture_run_ms(&r, 2000);
    cr_assert(fake_shard.last_change_ms > 55000 && fake_shard.last_change_ms <= 60000, "%llu ms",
        (unsigned long long)fake_shard.last_change_ms);
    compute_fixture_close(&r);
}

/* Just before the wait for the PING is over, and the shard is slow to take them back. */
Test(grpc_given, the_connection_ends_late, .init = open_fixture)
{
    ask_push(2);
    compute_fixture_run_ms(&r, 1);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), true);
    wait_until_sent();
    compute_fixture_run_ms(&r, 19000);
    fake_shard.answer_ms = 3000;
    compute_fixture_disconnect(&r);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), false);
    compute_fixture_run_ms(&r, 10000);
    cr_assert(fake_shard.last_change_ms > 35000 && fake_shard.last_change_ms <= 41000, "%llu ms",
        (unsigned long long)fake_shard.last_change_ms);
    cr_assert_eq(fake_shard.change_count, 2, "each once");
    fake_shard.answer_ms = 0;
    compute_fixture_close(&r);
}

/* Nobody takes them back at first: the shard moves. */
Test(grpc_given, told_until_it_is_heard, .init = open_fixture)
{
    ask_push(1);
    compute_fixture_run_ms(&r, 1);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), true);
    wait_until_sent();
    fake_shard.is_held = true;
    fake_shard_depose((struct shard_id){ 12 });
    compute_fixture_disconnect(&r);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), false);
    compute_fixture_run_ms(&r, 4000);
    cr_assert_eq(fake_shard.last_change_ms, UINT64_MAX);
    fake_shard_serve();
    compute_fixture_run_ms(&r, 8000);
    cr_assert_neq(fake_shard.last_change_ms, UINT64_MAX);
    compute_fixture_close(&r);
}

static void open_fixture_of_format(void)
{
    const struct meta_row cluster = { .table = META_TABLE_CLUSTER, .cluster = { .format = 4 } };

    open_fixture();
    fake_meta_put(&cluster);
    compute_fixture_run_ms(&r, 100);
}

/* Owners hear of an answer when it has arrived, and not before. */
Test(grpc_given, owners_hear_what_arrived, .init = open_fixture_of_format)
{
    ask_push(2);
    compute_fixture_run_ms(&r, 1);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), true);
    wait_until_sent();
    uint64_t number = fake_reads.last_receive.receive;
    cr_assert_neq(number, 0);
    compute_fixture_run_ms(&r, 11000);
    cr_expect_eq(fake_reads.seen_next, number, "under way");
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), false);
    ask_wait(&asked);
    compute_fixture_run_ms(&r, 10000);
    cr_expect_gt(fake_reads.seen_next, number);
    cr_expect_eq(fake_reads.seen_lost, 0);
    compute_fixture_close(&r);
}

/* The shard's answer was lost on its way here: nobody has what it may have given. */
Test(grpc_given, owners_hear_what_is_uncertain, .init = open_fixture_of_format)
{
    fake_shard.next_receive = STATUS_DISCONNECTED;
    ask_push(0);
    compute_fixture_run_ms(&r, 1000);
    uint64_t number = fake_reads.last_receive.receive;
    cr_assert_neq(number, 0);
    compute_fixture_run_ms(&r, 10000);
    cr_expect_neq(fake_reads.seen_lost, 0);
    cr_expect_leq(fake_reads.seen_lost, number);
    cr_expect_gt(fake_reads.seen_next, fake_reads.seen_lost);
    compute_fixture_close(&r);
}

/* The client gave the call up while the answer was on its way: it is there, and answers the PING,
 * but has no use for the messages. */
Test(grpc_given, the_client_gave_up_first, .init = open_fixture)
{
    ask_push(2);
    compute_fixture_run_ms(&r, 1);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), true);
    wait_until_sent();
    grpc_client_cancel(asked.call);
    compute_fixture_run_ms(&r, 1000);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), false);
    compute_fixture_run_ms(&r, 3000);
    cr_assert(fake_shard.last_change_ms > 50000 && fake_shard.last_change_ms <= 60000, "%llu ms",
        (unsigned long long)fake_shard.last_change_ms);
    compute_fixture_close(&r);
}

/* A client that stands still with an answer: others' messages are renewed all the same. */
Test(grpc_given, a_frozen_client_holds_nobody_up, .init = open_fixture_of_format)
{
    ask_push(2);
    compute_fixture_run_ms(&r, 1);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), true);
    wait_until_sent();
    uint64_t number = fake_reads.last_receive.receive;
    compute_fixture_run_ms(&r, 35000);
    cr_expect_gt(fake_reads.seen_next, number);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), false);
    compute_fixture_close(&r);
}

/* What a C# push consumer has is counted, and what never came there is not: or it gets fewer
 * messages for long after some connections broke. */
Test(grpc_given, what_was_lost_is_not_held, .init = open_fixture)
{
    static const struct caller hoarder = { .language = "DOTNET" };
    const struct session *session;

    ask_push_as(&hoarder, 3);
    ask_wait(&asked);
    session = session_find(r.node->sessions, (struct instance_id){ 1 }, BYTES_LITERAL("client-1"));
    cr_assert_eq(session->held_count, 3);
    r.node->metrics.receive_count = 0;
    ask_push_as(&hoarder, 2);
    compute_fixture_run_ms(&r, 1);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), true);
    wait_until_sent();
    cr_assert_eq(session->held_count, 5);
    compute_fixture_disconnect(&r);
    env_sim_cut(net_fixture_node(0), net_fixture_node(1), false);
    compute_fixture_run_ms(&r, 2000);
    cr_assert_eq(session->held_count, 3);
    compute_fixture_close(&r);
}
