/* SendMessage over the wire. Goal: each outcome inside gives its code, its entries, and nothing is
 * answered twice or for somebody who went away. Method: a node over fake shards, one client. */
#include <criterion/criterion.h>

#include "base/env_sim/env_sim.h"
#include "compute/broker/clients/recent_sends.h"
#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
}

Test(grpc_send, one_and_a_batch, .init = open_fixture)
{
    struct asked asked;

    cr_assert_eq(send_one(&r, "one", "hello"), 0);
    cr_assert_eq(send_one(&r, "one", "hello"), 1);
    V2(SendMessageRequest) *batch = make_send(&r, make_message(&r, "one", "a"));
    V2(Message) * list[3] = { batch->messages[0], make_message(&r, "one", "b"),
        make_message(&r, "one", "c") };
    batch->n_messages = 3;
    batch->messages = list;
    ask(&r, &asked, "SendMessage", &batch->base);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    V2(SendMessageResponse) *answer = (V2(SendMessageResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__send_message_response__descriptor);
    cr_assert_eq(answer->n_entries, 3);
    for (unsigned i = 0; i < 3; i++) {
        cr_assert_eq((int)answer->entries[i]->status->code, 20000);
        cr_assert_eq(answer->entries[i]->offset, 2 + (int64_t)i);
        cr_assert_str_eq(answer->entries[i]->message_id, list[i]->system_properties->message_id);
        cr_assert_str_eq(answer->entries[i]->transaction_id, "");
    }
    cr_assert_eq(r.node->metrics.send_message_count, 5);
    cr_assert_eq(r.node->metrics.send_ns.count, 3);
    compute_fixture_close(&r);
}

static int send_code(V2(Message) * message)
{
    struct asked asked;

    ask(&r, &asked, "SendMessage", &make_send(&r, message)->base);
    cr_assert_eq(asked.frame_count, 1);
    return asked_code(&asked, 0);
}

Test(grpc_send, refusals, .init = open_fixture)
{
    struct asked asked;
    V2(Message) *message = make_message(&r, "orders", "x");

    message->body.len = 0;
    cr_assert_eq(send_code(message), 41302);
    cr_assert_eq(send_code(make_message(&r, "reads", "x")), 40300);
    cr_assert_eq(send_code(make_message(&r, "fifo", "x")), 40014);
    message = make_message(&r, "orders", "x");
    message->system_properties->has_message_group_case =
        V2_ENUM(SYSTEM_PROPERTIES__HAS_MESSAGE_GROUP_MESSAGE_GROUP);
    message->system_properties->message_group = (char *)(uintptr_t) "g";
    cr_assert_eq(send_code(message), 40014);
    message->topic = make_resource(&r, "fifo"); /* the right type, and it is not built */
    cr_assert_eq(send_code(message), 50500);
    message->system_properties->message_group = (char *)(uintptr_t) ""; /* no group at all */
    message->topic = make_resource(&r, "orders");
    cr_assert_eq(send_code(message), 20000);
    message = make_message(&r, "tx", "x");
    message->system_properties->message_type = V2_ENUM(MESSAGE_TYPE__TRANSACTION);
    cr_assert_eq(send_code(message), 50500);
    cr_assert_eq(fake_shard.send_count, 1);

    unsigned barriers = fake_meta.barrier_count;
    ask(&r, &asked, "SendMessage", &make_send(&r, make_message(&r, "nowhere", "x"))->base);
    cr_assert_eq(asked_code(&asked, 0), 40402);
    cr_assert_not_null(strstr(asked_message(&asked, 0), "tidectl topic create nowhere"));
    cr_assert_null(strstr(asked_message(&asked, 0), "--instance"));
    cr_assert_eq(fake_meta.barrier_count, barriers + 1);

    const struct caller other = { .access_key = "AK2", .secret_key = "SK2" };
    ask_start(&r, &asked, "SendMessage", &make_send(&r, make_message(&r, "nowhere", "x"))->base,
        &other, 3000);
    ask_wait(&asked);
    cr_assert_not_null(strstr(asked_message(&asked, 0), "topic create nowhere --instance other"));
    compute_fixture_close(&r);
}

/* A topic younger than the node's view is found, because its absence is confirmed first. */
Test(grpc_send, young_topic, .init = open_fixture)
{
    struct asked asked;

    fake_meta.is_watch_held = true;
    compute_fixture_topic("young", 500, META_TOPIC_NORMAL, META_PERM_READ_WRITE, 4);
    ask_start(&r, &asked, "SendMessage", &make_send(&r, make_message(&r, "young", "x"))->base, NULL,
        3000);
    compute_fixture_run_ms(&r, 500);
    cr_assert(!asked.is_done);
    fake_meta.is_watch_held = false;
    fake_meta_tell();
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    compute_fixture_close(&r);
}

/* A silent leader: known topics go on, unknown ones are told that nobody could confirm. */
Test(grpc_send, silent_leader, .init = open_fixture)
{
    struct asked asked;

    fake_meta.is_silent = true;
    compute_fixture_run_ms(&r, 5000);
    cr_assert_eq(send_code(make_message(&r, "orders", "x")), 20000);
    ask(&r, &asked, "SendMessage", &make_send(&r, make_message(&r, "nowhere", "x"))->base);
    cr_assert_eq(asked_code(&asked, 0), 50001);
    cr_assert_not_null(strstr(asked_message(&asked, 0), "metadata service"));
    compute_fixture_close(&r);
}

Test(grpc_send, outcomes_inside, .init = open_fixture)
{
    static const struct {
        enum status status;
        int code;
    } cases[] = {
        { STATUS_FULL, 50001 },
        { STATUS_OVERLOAD, 42900 },
        { STATUS_TOO_LARGE, 41300 },
        { STATUS_TIMEOUT, 20000 }, /* sent again: the shard stores an id once */
        { STATUS_DEPOSED, 20000 },
        { STATUS_NOT_OWNER, 20000 }, /* nothing happened there: another shard takes it */
        { STATUS_FENCED, 20000 },
        { STATUS_IO, 50001 },
    };
    struct asked asked;

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        fake_shard.next_send = cases[i].status;
        cr_assert_eq(send_code(make_message(&r, "orders", "x")), cases[i].code, "case %u", i);
    }
    cr_assert_eq(r.node->metrics.send_failed_count, 4);
    cr_assert_eq(r.node->metrics.send_message_count, 4);
    fake_shard.next_send = STATUS_DEPOSED; /* and nobody takes the shard over */
    ask_start(&r, &asked, "SendMessage", &make_send(&r, make_message(&r, "orders", "x"))->base,
        NULL, 1000);
    compute_fixture_run_ms(&r, 20);
    fake_shard.is_held = true;
    fake_shard_depose(fake_shard.last_shard);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 50401);
    compute_fixture_close(&r);
}

/* Spread: eight queues over four shards, whatever queue ids clients name. */
Test(grpc_send, every_queue_gets_some, .init = open_fixture)
{
    unsigned by_shard[CR_SHARDS] = { 0 };

    for (unsigned i = 0; i < 200; i++) {
        V2(Message) *message = make_message(&r, "orders", "x");

        message->system_properties->queue_id = 3;
        cr_assert_eq(send_code(message), 20000);
        by_shard[fake_shard.last_shard.value - 11]++;
    }
    for (unsigned i = 0; i < CR_SHARDS; i++)
        cr_assert_gt(by_shard[i], 20, "shard %u: %u", i, by_shard[i]);
    compute_fixture_close(&r);
}

static void open_held(void)
{
    compute_fixture_config(&r);
    compute_fixture_make(&r, 2);
    fake_shard.is_held = true;
    compute_fixture_run_ms(&r, 50);
    compute_fixture_connect(&r, NULL);
}

/* No shard serves yet: the request is held, and answered when one does. */
Test(grpc_send, held_until_a_shard_serves, .init = open_held)
{
    struct asked first, second;

    ask_start(
        &r, &first, "SendMessage", &make_send(&r, make_message(&r, "one", "a"))->base, NULL, 3000);
    ask_start(
        &r, &second, "SendMessage", &make_send(&r, make_message(&r, "one", "b"))->base, NULL, 1000);
    uint64_t began_ms = compute_fixture_now_ms(&r);
    ask_wait(&second); /* before its deadline */
    uint64_t took_ms = compute_fixture_now_ms(&r) - began_ms;
    cr_assert_eq(second.grpc_code, 0);
    cr_assert_eq(asked_code(&second, 0), 50001);
    cr_assert(took_ms >= 750 && took_ms <= 1000, "%llu ms", (unsigned long long)took_ms);
    cr_assert(!first.is_done);
    fake_shard_serve();
    ask_wait(&first);
    cr_assert_eq(asked_code(&first, 0), 20000);
    compute_fixture_close(&r);
}

/* Who went away while held is not stored behind his back. */
Test(grpc_send, cancelled_while_held, .init = open_held)
{
    struct asked asked;

    ask_start(
        &r, &asked, "SendMessage", &make_send(&r, make_message(&r, "one", "a"))->base, NULL, 3000);
    compute_fixture_run_ms(&r, 100);
    grpc_client_cancel(asked.call);
    compute_fixture_run_ms(&r, 100);
    fake_shard_serve();
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(fake_shard.send_count, 0);
    compute_fixture_close(&r);
}

/* Who sent the message, as the shard sees it: with the message's id it tells resends. */
static uint64_t client_of(V2(Message) * message, const char *language, uint64_t timeout_ms)
{
    const struct caller caller = { .language = language };
    struct asked asked;

    ask_start(&r, &asked, "SendMessage", &make_send(&r, message)->base, &caller, timeout_ms);
    ask_wait(&asked);
    return fake_shard.last_client;
}

/* An application of the C++ client sends one message object several times, and each has its id.
 * Only what may be the client's own repetition is a resend. */
Test(grpc_send, on_purpose_again, .init = open_fixture)
{
    const struct meta_row format = { .table = META_TABLE_CLUSTER, .cluster = { .format = 2 } };
    V2(Message) *message = make_message(&r, "one", "x"), *other = make_message(&r, "one", "x");

    fake_meta_put(&format);
    compute_fixture_run_ms(&r, 50);
    uint64_t first = client_of(message, "CPP", 3000), second = client_of(message, "CPP", 3000);

    cr_assert_neq(first, second);
    unsigned producer_count = 0;
    for (uint32_t i = 0; i < RECENT_SENDS_SLOTS; i++)
        producer_count += r.node->broker.sends->slots[i].key != 0;
    cr_assert_eq(producer_count, 1, "the topic's list of producers has both sends as one client");
    cr_assert_eq(client_of(other, "CPP", 3000), first);
    cr_assert_eq(client_of(other, "JAVA", 3000), first);
    cr_assert_eq(client_of(other, "JAVA", 3000), first, "others make an id for each send");

    fake_shard.next_send = STATUS_FULL;
    uint64_t third = client_of(message, "CPP", 3000);
    cr_assert_neq(third, second);
    cr_assert_eq(client_of(message, "CPP", 900), third, "it failed: the client repeats it");
    cr_assert_eq(client_of(message, "CPP", 3000), third, "the answer came late, perhaps");
    compute_fixture_disconnect(&r);
    compute_fixture_connect(&r, NULL);
    cr_assert_eq(client_of(message, "CPP", 3000), third, "the answer was lost, perhaps");
    cr_assert_neq(client_of(message, "CPP", 3000), third);
    compute_fixture_close(&r);
}

/* The connection breaks while sends are in a shard: they come back to nobody. */
Test(grpc_send, connection_gone_in_flight, .init = open_fixture)
{
    struct asked asked[8];

    fake_shard.answer_ms = 500;
    for (unsigned i = 0; i < 8; i++)
        ask_start(&r, &asked[i], "SendMessage",
            &make_send(&r, make_message(&r, "orders", "a"))->base, NULL, 3000);
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(fake_shard.send_count, 8);
    compute_fixture_disconnect(&r);
    compute_fixture_run_ms(&r, 1000);
    cr_assert_eq(r.node->metrics.send_message_count, 8);
    compute_fixture_connect(&r, NULL);
    fake_shard.answer_ms = 1;
    cr_assert_eq(send_code(make_message(&r, "orders", "x")), 20000);
    compute_fixture_close(&r);
}

/* The deadline passes while a shard is busy: the client hears of it, the message may be there. */
Test(grpc_send, deadline_in_flight, .init = open_fixture)
{
    struct asked asked;

    fake_shard.answer_ms = 5000;
    ask_start(&r, &asked, "SendMessage", &make_send(&r, make_message(&r, "orders", "a"))->base,
        NULL, 1000);
    ask_wait(&asked);
    cr_assert_eq(asked.grpc_code, 4);
    compute_fixture_run_ms(&r, 6000);
    compute_fixture_close(&r);
}

/* Its client has retried such a send elsewhere, longer ago than the shard remembers. */
Test(grpc_send, a_send_that_waited_for_a_paused_node, .init = open_fixture)
{
    struct asked asked;

    cr_assert_eq(send_one(&r, "one", "hello"), 0);
    env_sim_node_pause(net_fixture_node(0), (compute_fixture_now_ms(&r) + 20000) * 1000000u);
    ask_start(
        &r, &asked, "SendMessage", &make_send(&r, make_message(&r, "one", "a"))->base, NULL, 30000);
    ask_wait(&asked);
    cr_expect_eq(asked_code(&asked, 0), 50001);
    compute_fixture_run_ms(&r, 2000);
    cr_expect_eq(send_one(&r, "one", "hello"), 1);
    compute_fixture_close(&r);
}

/* A node that leaves answers what is held in gRPC's words, at once. */
Test(grpc_send, leaving, .init = open_held)
{
    struct asked asked;

    ask_start(
        &r, &asked, "SendMessage", &make_send(&r, make_message(&r, "one", "a"))->base, NULL, 30000);
    compute_fixture_run_ms(&r, 100);
    compute_node_stop(r.node);
    ask_wait(&asked);
    cr_assert_eq(asked.grpc_code, 14);
    cr_assert_not_null(strstr(asked.text, "leaving"));
    compute_fixture_close(&r);
}

Test(grpc_send, a_bad_message_refuses_its_batch_and_says_what_to_do, .init = open_fixture)
{
    V2(Message) * list[2] = { make_message(&r, "orders", "a"), make_message(&r, "orders", "b") };
    V2(SystemProperties) *second = list[1]->system_properties;
    V2(SendMessageRequest) *batch = make_send(&r, list[0]);
    char group[65] = "g";
    struct asked asked;

    batch->n_messages = 2;
    batch->messages = list;
    second->has_message_group_case = V2_ENUM(SYSTEM_PROPERTIES__HAS_MESSAGE_GROUP_MESSAGE_GROUP);
    second->message_group = group;
    ask(&r, &asked, "SendMessage", &batch->base);
    cr_expect_eq(asked_code(&asked, 0), 40014);
    cr_expect_str_eq(asked_message(&asked, 0),
        "message 2 is of type FIFO, topic \"orders\" takes "
        "NORMAL: send it to a topic of type FIFO (TopicMessageType validate failed, the expected "
        "type is NORMAL, but actual type is FIFO)");
    memset(group, 'g', sizeof(group) - 1);
    ask(&r, &asked, "SendMessage", &batch->base);
    cr_expect_eq(asked_code(&asked, 0), 40006);
    cr_expect_not_null(strstr(asked_message(&asked, 0), "longer than 63 bytes"));
    cr_expect_eq(fake_shard.send_count, 0);
    compute_fixture_close(&r);
}
