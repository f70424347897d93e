/* Goal: the requests that a client has sent just before it closed are carried out if their effect
 * outlasts the connection, and only for a limited time. Method: a client that does not read, so
 * that the node has paused its connection and learns of the close from a failed write. */
#include "base/env_sim/env_sim.h"
#include "compute/gateway/port.h"
#include "compute/gateway/remoting/remoting.h"
#include "compute/gateway/remoting/tests/classic_fixture.h"
#include "net/proto/ask.h"
#include "net/proto/member.h"

#define ONE_WAY  2
#define JAVA_4_9 407

static struct classic_link leaver;
static unsigned ask_counts[ASK_LOCK_RELEASE + 1];

static enum status on_ask(UNUSED struct shard_id shard, struct shard_ask *op)
{
    if (op->verb < ARRAY_COUNT(ask_counts))
        ask_counts[op->verb]++;
    op->answer = op->verb == ASK_LOCK_RELEASE ? BYTES_LITERAL("\1") : BYTES_NONE;
    return STATUS_OK;
}

static void begin(void)
{
    classic_begin();
    fake_reads.on_ask = on_ask;
}

TestSuite(remoting_close, .init = begin, .fini = classic_end);

static void write_signed(struct classic_request request)
{
    request.access_key = "AK";
    classic_write(&leaver, request);
}

/* Fills the way to the client with answers, until the node reads no more requests. */
static void stall(void)
{
    const struct compute_metrics *metrics = classic.r.node->broker.metrics;
    uint64_t expected_count = metrics->remoting_count;

    conn_read_pause(leaver.end.conn);
    for (unsigned round = 0; metrics->remoting_count == expected_count; round++) {
        cr_assert_lt(round, 1000);
        for (unsigned i = 0; i < 100; i++, expected_count++)
            write_signed(classic_about(105, "AK", "orders"));
        compute_fixture_run_ms(&classic.r, 50);
    }
}

static void connect_and_stall(struct tls_context *tls)
{
    classic_connect(&leaver, 8080, tls);
    stall();
}

/* The node is paused until the reset has arrived, so that its next write fails. */
static void leave(void)
{
    compute_fixture_run_ms(&classic.r, 50);
    env_sim_node_pause(
        net_fixture_node(0), (compute_fixture_now_ms(&classic.r) + 20) * UINT64_C(1000000));
    classic_disconnect(&leaver);
    compute_fixture_run_ms(&classic.r, 500);
}

static struct classic_request commit(const char *offset)
{
    return (struct classic_request){ .code = 15,
        .fields = {
            "commitOffset", offset, "consumerGroup", "g", "queueId", "0", "topic", "one" } };
}

static struct classic_request send_of(int flag, bool is_go)
{
    return (struct classic_request){ .code = 310,
        .flag = flag,
        .is_go = is_go,
        .fields = { "a", "p", "b", "one", "e", "0" },
        .body = "last" };
}

static struct classic_request lock(int code)
{
    return (struct classic_request){ .code = code,
        .body = "{\"consumerGroup\":\"g\",\"clientId\":\"a\",\"mqSet\":[{\"queueId\":0,"
                "\"topic\":\"one\"}]}" };
}

Test(remoting_close, commits_sends_and_releases_are_carried_out)
{
    cr_assert_eq(classic_call(classic_about(105, "AK", "one")), 0);
    uint32_t connection_count = port_connection_count(classic.r.node->port);
    for (unsigned round = 1; round <= 2; round++) {
        connect_and_stall(round == 1 ? NULL : classic.r.client_tls);
        write_signed(commit("1"));
        write_signed(send_of(ONE_WAY, false));
        compute_fixture_run_ms(&classic.r, 50);
        write_signed(lock(42));
        write_signed(commit("2"));
        leave();
        cr_expect_eq(fake_reads.set_count, 2 * round);
        cr_expect_eq(fake_reads.last_set.offset, 2);
        cr_expect_eq(fake_shard.send_count, round);
        cr_expect_eq(ask_counts[ASK_LOCK_RELEASE], round);
        cr_expect_eq(port_connection_count(classic.r.node->port), connection_count);
    }
}

Test(remoting_close, an_acknowledgement_is_carried_out)
{
    const struct classic_request pop = { .code = 200050,
        .access_key = "AK",
        .fields = { "consumerGroup", "g", "exp", "*", "invisibleTime", "20000", "pollTime", "100",
            "topic", "one" } };
    char checkpoint[128];

    (void)send_one(&classic.r, "one", "hello");
    cr_assert_eq(classic_call(pop), 0, "%s", classic.heard.remark);
    struct bytes body = classic.heard.body;
    const char *first = (const char *)memmem(body.base, body.size_bytes, "POP_CK\1", 7);
    cr_assert_not_null(first);
    (void)text_copy(
        checkpoint, sizeof(checkpoint), bytes_make(first + 7, strcspn(first + 7, "\2")));
    connect_and_stall(NULL);
    write_signed((struct classic_request){ .code = 200051,
        .fields = { "consumerGroup", "g", "extraInfo", checkpoint, "topic", "one" } });
    leave();
    compute_fixture_run_ms(&classic.r, 21000);
    cr_expect_eq(classic_call(pop), 19);
}

/* Other clients repeat a send that got no answer, and a late copy would break their order. */
Test(remoting_close, only_a_send_of_go_may_be_one_way_without_its_flag)
{
    connect_and_stall(NULL);
    write_signed(send_of(0, false));
    write_signed(send_of(0, true));
    leave();
    cr_expect_eq(fake_shard.send_count, 1);
}

Test(remoting_close, receives_locks_and_heartbeats_are_not_carried_out)
{
    connect_and_stall(NULL);
    write_signed((struct classic_request){
        .code = 34, .body = "{\"clientID\":\"a\",\"consumerDataSet\":[{\"groupName\":\"g\"}]}" });
    write_signed(lock(41));
    write_signed((struct classic_request){ .code = 11,
        .fields = { "consumerGroup", "g", "queueId", "0", "queueOffset", "0", "topic", "one" } });
    write_signed((struct classic_request){ .code = 200050,
        .fields = { "consumerGroup", "g", "invisibleTime", "5000", "topic", "one" } });
    write_signed(commit("1"));
    leave();
    cr_expect_eq(fake_reads.set_count, 1);
    cr_expect_eq(ask_counts[ASK_MEMBER_JOIN] + ask_counts[ASK_LOCK_TAKE], 0);
    cr_expect_eq(fake_reads.pull_count + fake_shard.receive_count, 0);
}

Test(remoting_close, a_lock_that_still_waits_for_its_group_is_not_taken)
{
    struct classic_request request = lock(41);

    request.body = "{\"consumerGroup\":\"new\",\"clientId\":\"a\",\"mqSet\":[{\"queueId\":0,"
                   "\"topic\":\"one\"}]}";
    classic_connect(&leaver, 8080, NULL);
    fake_meta.is_watch_held = true;
    write_signed(request);
    compute_fixture_run_ms(&classic.r, 50);
    classic_disconnect(&leaver);
    compute_fixture_run_ms(&classic.r, 50);
    fake_meta.is_watch_held = false;
    fake_meta_tell();
    compute_fixture_run_ms(&classic.r, 500);
    cr_expect_eq(fake_meta.group_count, 1);
    cr_expect_eq(ask_counts[ASK_LOCK_TAKE], 0);
}

Test(remoting_close, the_member_leaves_with_the_connection)
{
    classic_connect(&leaver, 8080, NULL);
    write_signed((struct classic_request){
        .code = 34, .body = "{\"clientID\":\"a\",\"consumerDataSet\":[{\"groupName\":\"g\"}]}" });
    compute_fixture_run_ms(&classic.r, 1000);
    cr_assert_eq(ask_counts[ASK_MEMBER_JOIN], 1);
    stall();
    leave();
    cr_expect_eq(ask_counts[ASK_MEMBER_LEAVE], 1);
}

/* Each request of an unknown user pauses the connection until the metadata service times out. */
Test(remoting_close, the_time_for_the_last_requests_is_limited)
{
    struct classic_request request = commit("1");

    cr_assert_eq(classic_call(classic_about(105, "AK", "one")), 0);
    uint32_t connection_count = port_connection_count(classic.r.node->port);
    classic_connect(&leaver, 8080, NULL);
    fake_meta.is_silent = true;
    request.access_key = "UNKNOWN";
    for (unsigned i = 0; i < REMOTING_STRANGER_MAX / 2; i++)
        classic_write(&leaver, request);
    leave();
    compute_fixture_run_ms(&classic.r, 8000);
    cr_expect_eq(port_connection_count(classic.r.node->port), connection_count + 1);
    compute_fixture_run_ms(&classic.r, REMOTING_LAST_MS);
    cr_expect_eq(port_connection_count(classic.r.node->port), connection_count);
    cr_expect_eq(fake_reads.set_count, 0);
    fake_meta.is_silent = false;
}

/* Go sends these one-way without the flag. An unread answer would make its close drop the requests
 * that its kernel has not sent yet. A tool sends no heartbeats, and may wait for the answer. */
Test(remoting_close, the_commits_and_decisions_of_a_go_client_get_no_answer)
{
    struct classic_request request = commit("1");
    const struct classic_request decision = { .code = 37, .access_key = "AK", .is_go = true };

    request.access_key = "AK";
    request.is_go = true;
    cr_assert_eq(classic_call(request), 0);
    cr_assert_eq(classic_call((struct classic_request){
                     .code = 34, .access_key = "AK", .body = "{\"clientID\":\"a\"}" }),
        0);
    classic_write(&classic.first, request);
    classic_write(&classic.first, decision);
    compute_fixture_run_ms(&classic.r, 500);
    cr_expect_eq(fake_reads.set_count, 2);
    cr_expect_not(classic_has_frame(&classic.first));
    request.is_go = false;
    cr_expect_eq(classic_call(request), 0);
}

static void use_stable_address(uint64_t linger_min_ms)
{
    classic.r.config.linger_min_ms = linger_min_ms;
    (void)text_copy(classic.r.config.remoting_advertise,
        sizeof(classic.r.config.remoting_advertise), BYTES_LITERAL("lb:1"));
}

static struct classic_request from_java(int code)
{
    struct classic_request request = classic_about(code, "AK", "orders");

    request.version = JAVA_4_9;
    return request;
}

/* Lets the node linger for so long. Returns how many connections it has released in all. */
static uint64_t released_after_ms(uint64_t ms)
{
    compute_fixture_run_ms(&classic.r, ms);
    port_release_clients(classic.r.node->port, 0);
    compute_fixture_run_ms(&classic.r, 100);
    return classic.r.node->broker.metrics->remoting_released_count;
}

/* Behind a stable address, nothing else would lead a busy client away from a leaving node. */
Test(remoting_close, a_leaving_node_resets_connections_only_behind_a_stable_address)
{
    classic.r.config.linger_min_ms = 4000;
    cr_assert_eq(classic_call(from_java(105)), 0);
    cr_assert_eq(released_after_ms(10000), 0);
    use_stable_address(4000);
    classic_connect(&leaver, 8080, NULL);
    write_signed(from_java(105));
    cr_assert_eq(classic_hear(&leaver), 0);
    cr_expect_eq(released_after_ms(1500), 1, "a new connection stays for half of linger-min");
    cr_expect(classic.first.end.is_closed);
    cr_expect_eq(classic.first.end.reason, STATUS_DISCONNECTED);
    cr_expect_eq(released_after_ms(500), 2);
    classic_disconnect(&leaver);
}

Test(remoting_close, a_leaving_node_waits_for_a_pause_and_then_for_a_quiet_moment)
{
    use_stable_address(20000);
    classic_connect(&leaver, 8080, NULL);
    compute_fixture_run_ms(&classic.r, 100);
    for (unsigned i = 0; i < 28; i++) { /* 14 s */
        write_signed(from_java(105));
        cr_assert_eq(classic_hear(&leaver), 0);
        cr_assert_eq(released_after_ms(400), 0, "after %u requests", i);
    }
    write_signed(from_java(105));
    compute_fixture_run_ms(&classic.r, 900);
    write_signed(from_java(105));
    cr_expect_eq(released_after_ms(100), 1);
    classic_disconnect(&leaver);
}

Test(remoting_close, a_leaving_node_keeps_clients_that_would_not_retry)
{
    struct classic_request request = classic_about(105, "AK", "orders");

    use_stable_address(0);
    request.is_go = true;
    cr_assert_eq(classic_call(request), 0);
    classic_connect(&leaver, 8080, NULL);
    request = from_java(10);
    request.flag = ONE_WAY;
    write_signed(request);
    cr_expect_eq(released_after_ms(20000), 0);
    cr_expect_eq(released_after_ms(20000), 1, "the one-way send was long ago");
    cr_expect(leaver.end.is_closed);
    classic_disconnect(&leaver);
}
