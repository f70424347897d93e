/* ReceiveMessage over the wire. Goal: frames as every SDK wants them, all fields of a delivered
 * message, polls that end in time, are never lost and never block others. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/text.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;
static struct asked asked;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
}

static V2(ReceiveMessageResponse) * frame(const struct asked *from, unsigned i)
{
    return (V2(ReceiveMessageResponse) *)asked_unpack(
        from, i, &apache__rocketmq__v2__receive_message_response__descriptor);
}

static V2(Message) * message_of(const struct asked *from, unsigned i)
{
    V2(ReceiveMessageResponse) *answer = frame(from, i);

    cr_assert_eq(
        (int)answer->content_case, (int)V2_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_MESSAGE));
    return answer->message;
}

/* The code, and that the frames are Status, messages, delivery_timestamp. */
static int receive(V2(ReceiveMessageRequest) * request, unsigned *count)
{
    ask(&r, &asked, "ReceiveMessage", &request->base);
    cr_assert_geq(asked.frame_count, 2);
    cr_assert_eq((int)frame(&asked, asked.frame_count - 1)->content_case,
        (int)V2_ENUM(RECEIVE_MESSAGE_RESPONSE__CONTENT_DELIVERY_TIMESTAMP));
    *count = asked.frame_count - 2;
    for (unsigned i = 1; i <= *count; i++)
        (void)message_of(&asked, i);
    return asked_code(&asked, 0);
}

Test(grpc_receive, all_fields, .init = open_fixture)
{
    V2(Message) *sent = make_message(&r, "one", "body \xe2\x82\xac");
    V2(SystemProperties) *system = sent->system_properties;
    V2(Message__UserPropertiesEntry)
    entry = V2_INIT(MESSAGE__USER_PROPERTIES_ENTRY), *entries[1] = { &entry };
    char *keys[2] = { (char *)(uintptr_t) "k1", (char *)(uintptr_t) "k \xc3\xa4" };
    Google__Protobuf__Timestamp born = GOOGLE__PROTOBUF__TIMESTAMP__INIT;
    unsigned count;

    entry.key = (char *)(uintptr_t) "pk";
    entry.value = (char *)(uintptr_t) "pv \xf0\x9f\x98\x80";
    sent->user_properties = entries;
    sent->n_user_properties = 1;
    system->keys = keys;
    system->n_keys = 2;
    system->has_tag_case = V2_ENUM(SYSTEM_PROPERTIES__HAS_TAG_TAG);
    system->tag = (char *)(uintptr_t) "T";
    system->has_trace_context_case = V2_ENUM(SYSTEM_PROPERTIES__HAS_TRACE_CONTEXT_TRACE_CONTEXT);
    system->trace_context = (char *)(uintptr_t) "00-ab-cd-01";
    system->body_encoding = V2_ENUM(ENCODING__GZIP);
    system->born_host = (char *)(uintptr_t) "box";
    born.seconds = 1700000000;
    born.nanos = 123000000;
    system->born_timestamp = &born;
    ask(&r, &asked, "SendMessage", &make_send(&r, sent)->base);
    cr_assert_eq(asked_code(&asked, 0), 20000);

    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 16);
    request->message_queue->topic->resource_namespace = (char *)(uintptr_t) "ns";
    cr_assert_eq(receive(request, &count), 20000);
    cr_assert_eq(count, 1);
    V2(Message) *got = message_of(&asked, 1);
    cr_assert_str_eq(got->topic->name, "one");
    cr_assert_str_eq(got->topic->resource_namespace, "ns");
    cr_assert_eq(got->body.len, sent->body.len);
    cr_assert_eq(memcmp(got->body.data, sent->body.data, got->body.len), 0);
    cr_assert_eq(got->n_user_properties, 1);
    cr_assert_str_eq(got->user_properties[0]->key, "pk");
    cr_assert_str_eq(got->user_properties[0]->value, entry.value);
    V2(SystemProperties) *is = got->system_properties;
    cr_assert_str_eq(is->tag, "T");
    cr_assert_eq(is->n_keys, 2);
    cr_assert_str_eq(is->keys[1], keys[1]);
    cr_assert_str_eq(is->message_id, system->message_id);
    cr_assert_str_eq(is->trace_context, "00-ab-cd-01");
    cr_assert_eq((int)is->body_encoding, 2);
    cr_assert_eq((int)is->message_type, 1);
    cr_assert_str_eq(is->born_host, "box");
    cr_assert_eq(is->born_timestamp->seconds, 1700000000);
    cr_assert_eq(is->born_timestamp->nanos, 123000000);
    cr_assert_gt(is->store_timestamp->seconds, 0);
    cr_assert_str_eq(is->store_host, "n1:8081");
    cr_assert_eq((int)is->body_digest->type, 2);
    cr_assert_str_eq(is->body_digest->checksum, "8BF6EBB9B7294A5C2F61CAB951223155");
    cr_assert_eq(is->queue_id, 0);
    cr_assert_eq(is->queue_offset, 0);
    cr_assert_neq(is->has_queue_offset_case, 0);
    cr_assert_eq(is->delivery_attempt, 1);
    cr_assert_neq(is->has_delivery_attempt_case, 0);
    cr_assert_gt(strlen(is->receipt_handle), 50);
    cr_assert(is->invisible_duration->seconds >= 9 && is->invisible_duration->seconds <= 10);
    cr_assert_eq(is->has_message_group_case, 0);
    compute_fixture_close(&r);
}

/* A producer that takes microseconds for milliseconds: clients read no such year. */
Test(grpc_receive, born_in_another_age, .init = open_fixture)
{
    V2(Message) *sent = make_message(&r, "one", "x");
    Google__Protobuf__Timestamp born = GOOGLE__PROTOBUF__TIMESTAMP__INIT;
    unsigned count;

    born.seconds = INT64_C(1700000000000);
    sent->system_properties->born_timestamp = &born;
    ask(&r, &asked, "SendMessage", &make_send(&r, sent)->base);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    cr_assert_eq(receive(make_receive(&r, "one", "g", 16), &count), 20000);
    cr_assert_eq(
        message_of(&asked, 1)->system_properties->born_timestamp->seconds, INT64_C(253402300799));
    compute_fixture_close(&r);
}

Test(grpc_receive, batches_and_attempts, .init = open_fixture)
{
    unsigned count;

    for (unsigned i = 0; i < 40; i++)
        (void)send_one(&r, "one", "x");
    cr_assert_eq(receive(make_receive(&r, "one", "g", 100), &count), 20000);
    cr_assert_eq(count, 32);
    cr_assert_eq(fake_shard.last_message_max, 32);
    cr_assert_eq(receive(make_receive(&r, "one", "g", 0), &count), 20000);
    cr_assert_eq(count, 1);
    cr_assert_eq(receive(make_receive(&r, "one", "g", -5), &count), 20000);
    cr_assert_eq(count, 1);
    cr_assert_eq(receive(make_receive(&r, "one", "g", 32), &count), 20000);
    cr_assert_eq(count, 6);
    cr_assert_eq(receive(make_receive(&r, "one", "g", 32), &count), 40401);
    cr_assert_eq(count, 0);
    compute_fixture_run_ms(&r, 11000); /* nobody acknowledged */
    cr_assert_eq(receive(make_receive(&r, "one", "g", 1), &count), 20000);
    cr_assert_eq(message_of(&asked, 1)->system_properties->delivery_attempt, 2);
    cr_assert_eq(r.node->metrics.receive_message_count, 41);
    compute_fixture_close(&r);
}

/* A C# push consumer takes more than it handles: beyond 2,048 messages it has to give some back
 * first. What it never gives back does not count for ever. */
Test(grpc_receive, what_a_client_has, .init = open_fixture)
{
    static const struct caller hoarder = { .language = "DOTNET" };
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 32);
    struct session *session =
        session_touch(r.node->sessions, (struct instance_id){ 1 }, BYTES_LITERAL("client-1"));
    uint64_t began_ms;

    request->auto_renew = true;
    request->long_polling_timeout = make_duration(&r, 20000);
    for (unsigned i = 0; i < 40; i++)
        (void)send_one(&r, "one", "x");
    session->held_ns = env_now_ns(r.node->env);
    session->held_count = 2040;
    ask_start(&r, &asked, "ReceiveMessage", &request->base, &hoarder, 23000);
    ask_wait(&asked);
    cr_assert_eq(fake_shard.last_message_max, 8);
    cr_assert_eq(session->held_count, 2048);

    began_ms = compute_fixture_now_ms(&r);
    ask_start(&r, &asked, "ReceiveMessage", &request->base, &hoarder, 23000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 40401);
    cr_assert_geq(compute_fixture_now_ms(&r) - began_ms, 900, "it asks again at once");

    ask(&r, &asked, "ReceiveMessage", &request->base); /* others count for themselves */
    cr_assert_eq(fake_shard.last_message_max, 32);
    session->held_count = 2048;
    compute_fixture_run_ms(&r, 60000);
    session->held_ns = env_now_ns(r.node->env) - UINT64_C(600000000000);
    ask_start(&r, &asked, "ReceiveMessage", &request->base, &hoarder, 23000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    cr_assert_eq(session->held_count, 1056);
    compute_fixture_close(&r);
}

/* All queues of the topic by one poll, whatever broker and queue it names. */
Test(grpc_receive, gathers, .init = open_fixture)
{
    static const char *const brokers[] = { "default-s2", "virtual-broker", "", "default-s99999",
        "default-s2" };
    unsigned total = 0, count;

    for (unsigned i = 0; i < 20; i++)
        (void)send_one(&r, "orders", "x");
    for (unsigned i = 0; i < 60 && total < 20; i++) {
        V2(ReceiveMessageRequest) *request = make_receive(&r, "orders", "g", 2);
        V2(Broker) *broker = (V2(Broker) *)arena_alloc(&r.arena, sizeof(*broker));

        *broker = (V2(Broker))V2_INIT(BROKER);
        broker->name = (char *)(uintptr_t)brokers[i % ARRAY_COUNT(brokers)];
        request->message_queue->broker = broker;
        request->message_queue->id = -1;
        cr_assert_eq(receive(request, &count), 20000);
        total += count;
    }
    cr_assert_eq(total, 20);
    compute_fixture_close(&r);
}

Test(grpc_receive, refusals, .init = open_fixture)
{
    static const struct {
        const char *topic, *group, *filter;
        int64_t invisible_ms; /* -1: absent */
        bool auto_renew;
        int filter_type, code;
    } cases[] = {
        { "one", "g", "*", 10000, false, 1, 40401 },
        { "no topic", "g", "*", 10000, false, 1, 40002 },
        { "nowhere", "g", "*", 10000, false, 1, 40402 },
        { "one", "no group", "*", 10000, false, 1, 40003 },
        { "one", "gfifo", "*", 10000, false, 1, 50500 },
        { "writes", "g", "*", 10000, false, 1, 40300 },
        { "one", "g", "a|b", 10000, false, 1, 40010 },
        { "one", "g", "a > 1", 10000, false, 2, 50500 },
        { "one", "g", "*", 9999, false, 1, 40011 },
        { "one", "g", "*", 12 * 3600000 + 1, false, 1, 40011 },
        { "one", "g", "*", -1, false, 1, 40011 },
        { "one", "g", "*", -1, true, 1, 40401 },
        { "one", "g", "*", 1, true, 1, 40401 },
    };
    unsigned count;

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        V2(ReceiveMessageRequest) *request = make_receive(&r, cases[i].topic, cases[i].group, 16);
        V2(FilterExpression) filter = V2_INIT(FILTER_EXPRESSION);

        filter.type = (V2(FilterType))cases[i].filter_type;
        filter.expression = (char *)(uintptr_t)cases[i].filter;
        request->filter_expression = &filter;
        request->auto_renew = cases[i].auto_renew;
        request->invisible_duration =
            cases[i].invisible_ms < 0 ? NULL : make_duration(&r, cases[i].invisible_ms);
        cr_assert_eq(
            receive(request, &count), cases[i].code, "case %u: %s", i, asked_message(&asked, 0));
    }
    cr_assert_eq(fake_shard.last_invisible_ms, 60000); /* a push delivery's */
    V2(ReceiveMessageRequest) *bare = make_receive(&r, "one", "g", 16);
    bare->message_queue = NULL;
    cr_assert_eq(receive(bare, &count), 40002);
    compute_fixture_close(&r);
}

/* Rust's push consumers ask again at once whatever they hear: a refusal takes a second. */
Test(grpc_receive, refusals_of_rust, .init = open_fixture)
{
    static const struct caller rust = { .language = "RUST" };
    static const struct {
        const char *topic, *group;
        enum status status;
        int code;
    } cases[] = {
        { "one", "gfifo", STATUS_OK, 50500 },
        { "nowhere", "g", STATUS_OK, 40402 },
        { "one", "no group", STATUS_OK, 40003 },
        { "one", "g", STATUS_OVERLOAD, 42900 },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        V2(ReceiveMessageRequest) *request = make_receive(&r, cases[i].topic, cases[i].group, 16);
        uint64_t began_ms = compute_fixture_now_ms(&r);

        request->long_polling_timeout = make_duration(&r, 40000);
        fake_shard.next_receive = cases[i].status;
        ask_start(&r, &asked, "ReceiveMessage", &request->base, &rust, 40000);
        ask_wait(&asked);
        cr_assert_eq(asked_code(&asked, 0), cases[i].code, "case %u", i);
        cr_assert_geq(compute_fixture_now_ms(&r) - began_ms, 900, "case %u", i);
        cr_assert_leq(compute_fixture_now_ms(&r) - began_ms, 1100, "case %u", i);
        fake_shard.next_receive = cases[i].status;
        ask_start(&r, &asked, "ReceiveMessage", &request->base, &rust, 40000);
        compute_fixture_run_ms(&r, 300);
        cr_assert(!asked.is_done);
        grpc_client_cancel(asked.call); /* while it is held */
        compute_fixture_run_ms(&r, 100);
    }
    V2(ReceiveMessageRequest) *last = make_receive(&r, "one", "gfifo", 16);
    last->long_polling_timeout = make_duration(&r, 40000);
    ask_start(&r, &asked, "ReceiveMessage", &last->base, &rust, 40000);
    compute_fixture_run_ms(&r, 100);
    compute_node_stop(r.node);
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(asked_code(&asked, 0), 50500);
    compute_fixture_close(&r);
}

/* After some refusals push consumers ask again within 20 ms, for as long as they hear them: Go's
 * after all but "too many requests", the others' after that one. */
Test(grpc_receive, refusals_that_are_repeated, .init = open_fixture)
{
    static const struct {
        const char *language, *topic;
        enum status status;
        bool auto_renew, is_held;
        int code;
    } cases[] = {
        { "GO", "nowhere", STATUS_OK, true, true, 40402 },
        { "GO", "one", STATUS_CORRUPT, true, true, 50001 },
        { "GO", "one", STATUS_OVERLOAD, true, false, 42900 },
        { "GO", "nowhere", STATUS_OK, false, false, 40402 },
        { "JAVA", "one", STATUS_OVERLOAD, true, true, 42900 },
        { "CPP", "one", STATUS_OVERLOAD, true, true, 42900 },
        { "HTTP", "one", STATUS_OVERLOAD, true, true, 42900 },
        { "JAVA", "nowhere", STATUS_OK, true, false, 40402 },
        { "JAVA", "one", STATUS_OVERLOAD, false, false, 42900 },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct caller caller = { .language = cases[i].language };
        V2(ReceiveMessageRequest) *request = make_receive(&r, cases[i].topic, "g", 16);
        uint64_t began_ms = compute_fixture_now_ms(&r);

        request->auto_renew = cases[i].auto_renew;
        request->long_polling_timeout = make_duration(&r, 20000);
        fake_shard.next_receive = cases[i].status;
        ask_start(&r, &asked, "ReceiveMessage", &request->base, &caller, 23000);
        ask_wait(&asked);
        uint64_t took_ms = compute_fixture_now_ms(&r) - began_ms;
        cr_expect_eq(asked_code(&asked, 0), cases[i].code, "case %u", i);
        cr_expect(cases[i].is_held ? took_ms >= 900 && took_ms <= 1100 : took_ms < 200,
            "case %u: %llu ms", i, (unsigned long long)took_ms);
    }
    compute_fixture_close(&r);
}

/* How long an empty poll waits: by its field, by its deadline, by what its settings keep. */
Test(grpc_receive, poll_times, .init = open_fixture)
{
    static const struct {
        int64_t poll_ms; /* -1: absent */
        uint64_t timeout_ms, low_ms, high_ms;
        const char *language;
        bool auto_renew;
    } cases[] = {
        { 0, 3000, 0, 100, NULL, false },
        { 2000, 5000, 1950, 2100, NULL, false },
        { 40000, 40000, 39400, 39600, "RUST", false }, /* both are the same */
        { 40000, 40000, 950, 1100, "RUST", true },
        { 500, 40000, 450, 600, "RUST", true },
        { 5000, 3000, 2400, 2600, NULL, false }, /* little time left: shortened, never refused */
        { 3000, 300, 0, 200, NULL, false },
        { -1, 8000, 4900, 5100, NULL, false }, /* Go: its await time and three seconds */
        { -1, 60000, 19900, 20200, NULL, false },
        { -1, 2000, 0, 100, NULL, false },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 16);
        const struct caller caller = { .language = cases[i].language };
        uint64_t began_ms = compute_fixture_now_ms(&r);

        request->auto_renew = cases[i].auto_renew;
        request->long_polling_timeout =
            cases[i].poll_ms < 0 ? NULL : make_duration(&r, cases[i].poll_ms);
        ask_start(&r, &asked, "ReceiveMessage", &request->base, &caller, cases[i].timeout_ms);
        ask_wait(&asked);
        uint64_t took_ms = compute_fixture_now_ms(&r) - began_ms;
        cr_assert_eq(asked.grpc_code, 0, "case %u: %d", i, asked.grpc_code);
        cr_assert_eq(asked_code(&asked, 0), 40401, "case %u", i);
        cr_assert(took_ms >= cases[i].low_ms && took_ms <= cases[i].high_ms, "case %u: %llu ms", i,
            (unsigned long long)took_ms);
    }
    compute_fixture_close(&r);
}

/* Goal: polls of a Python push consumer do not keep its few threads from its other queues. Since
 * 5.1.2 it polls without threads, and would ask each node often for nothing. */
Test(grpc_receive, polls_of_python_take_turns, .init = open_fixture)
{
    static const struct caller callers[] = {
        { .language = "PYTHON", .version = "5.1.1", .client_id = "p" },
        { .language = "PYTHON", .version = "5.1.2", .client_id = "q" },
        { .language = "JAVA", .client_id = "j" },
    };
    static struct asked polls[ARRAY_COUNT(callers)][6];
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 16);

    request->auto_renew = true;
    request->long_polling_timeout = make_duration(&r, 20000);
    for (unsigned i = 0; i < ARRAY_COUNT(callers); i++) {
        for (unsigned k = 0; k < 6; k++)
            ask_start(&r, &polls[i][k], "ReceiveMessage", &request->base, &callers[i], 23000);
    }
    compute_fixture_run_ms(&r, 1200);
    for (unsigned i = 0; i < ARRAY_COUNT(callers); i++) {
        for (unsigned k = 0; k < 6; k++)
            cr_expect_eq(polls[i][k].is_done, i == 0 && k > 0, "client %u, poll %u", i, k);
    }
    compute_fixture_close(&r);
}

/* A message that comes while a poll is parked is delivered at once, and only to those that match.
 */
Test(grpc_receive, parked_poll_wakes, .init = open_fixture)
{
    struct asked parked;
    V2(ReceiveMessageRequest) *request = make_receive(&r, "orders", "g", 16);

    request->long_polling_timeout = make_duration(&r, 20000);
    ask_start(&r, &parked, "ReceiveMessage", &request->base, NULL, 23000);
    compute_fixture_run_ms(&r, 3000);
    cr_assert(!parked.is_done);
    cr_assert_eq(r.node->metrics.poll_parked, 1);
    (void)send_one(&r, "orders", "x");
    compute_fixture_run_ms(&r, 200);
    cr_assert(parked.is_done);
    cr_assert_eq(asked_code(&parked, 0), 20000);
    cr_assert_eq(r.node->metrics.poll_parked, 0);
    compute_fixture_close(&r);
}

Test(grpc_receive, tags_reach_the_shard, .init = open_fixture)
{
    V2(FilterExpression) filter = V2_INIT(FILTER_EXPRESSION);
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 16);
    V2(Message) *message = make_message(&r, "one", "x");
    unsigned count;

    filter.expression = (char *)(uintptr_t) "A || B";
    request->filter_expression = &filter;
    (void)send_one(&r, "one", "untagged");
    cr_assert_eq(receive(request, &count), 40401);
    cr_assert_eq(fake_shard.last_tag_count, 2);
    message->system_properties->has_tag_case = V2_ENUM(SYSTEM_PROPERTIES__HAS_TAG_TAG);
    message->system_properties->tag = (char *)(uintptr_t) "B";
    ask(&r, &asked, "SendMessage", &make_send(&r, message)->base);
    cr_assert_eq(receive(request, &count), 20000);
    cr_assert_eq(count, 1);
    compute_fixture_close(&r);
}

/* So many polls of a client wait; the next is not refused, since clients would ask again at once,
 * but finds nothing after a second. Another client is not concerned, and the places come back with
 * the polls. */
Test(grpc_receive, poll_limit_per_client, .init = open_fixture)
{
    static struct asked many[8];
    const struct caller other = { .client_id = "client-2" };
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 16);

    r.config.poll_limit_per_client = 4;
    request->long_polling_timeout = make_duration(&r, 5000);
    for (unsigned i = 0; i < 5; i++)
        ask_start(&r, &many[i], "ReceiveMessage", &request->base, NULL, 10000);
    compute_fixture_run_ms(&r, 900);
    cr_assert(!many[4].is_done);
    compute_fixture_run_ms(&r, 200);
    cr_assert(many[4].is_done);
    cr_assert_eq(asked_code(&many[4], 0), 40401);
    ask_start(&r, &many[7], "ReceiveMessage", &request->base, NULL, 10000);
    compute_fixture_run_ms(&r, 100);
    grpc_client_cancel(many[7].call); /* while it is held */
    ask_start(&r, &many[5], "ReceiveMessage", &request->base, &other, 10000);
    compute_fixture_run_ms(&r, 200);
    cr_assert(!many[5].is_done);
    grpc_client_cancel(many[0].call);
    compute_fixture_run_ms(&r, 200);
    ask_start(&r, &many[6], "ReceiveMessage", &request->base, NULL, 10000);
    compute_fixture_run_ms(&r, 6000);
    for (unsigned i = 1; i < 7; i++)
        cr_assert(many[i].is_done);
    cr_assert_eq(asked_code(&many[6], 0), 40401);
    for (unsigned i = 0; i < 5; i++)
        ask_start(&r, &many[i], "ReceiveMessage", &request->base, NULL, 10000);
    compute_fixture_run_ms(&r, 100);
    compute_node_stop(r.node);
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(asked_code(&many[4], 0), 40401, "held polls end with the others");
    compute_fixture_close(&r);
}

/* The client goes away while its poll is in a shard: what it was given comes back. */
Test(grpc_receive, cancelled_in_a_shard, .init = open_fixture)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 16);
    unsigned count;

    (void)send_one(&r, "one", "x");
    fake_shard.answer_ms = 300;
    ask_start(&r, &asked, "ReceiveMessage", &request->base, NULL, 3000);
    compute_fixture_run_ms(&r, 100);
    grpc_client_cancel(asked.call);
    compute_fixture_run_ms(&r, 1500);
    fake_shard.answer_ms = 1;
    cr_assert_geq(fake_shard.cancel_count, 1);
    cr_assert_eq(receive(request, &count), 20000);
    compute_fixture_close(&r);
}

Test(grpc_receive, groups_on_first_use, .init = open_fixture)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "fresh", 16);
    static struct asked many[4];
    unsigned count;

    for (unsigned i = 0; i < 4; i++) /* all at once */
        ask_start(&r, &many[i], "ReceiveMessage", &request->base, NULL, 3000);
    for (unsigned i = 0; i < 4; i++) {
        ask_wait(&many[i]);
        cr_assert_eq(asked_code(&many[i], 0), 40401, "%s", asked_message(&many[i], 0));
    }
    unsigned created = fake_meta.group_count;
    cr_assert_geq(created, 1);
    cr_assert_eq(receive(request, &count), 40401);
    cr_assert_eq(fake_meta.group_count, created);

    fake_meta.group_status = STATUS_EXISTS; /* another node was first */
    cr_assert_eq(receive(make_receive(&r, "one", "fresh2", 16), &count), 40401);
    fake_meta.refuses_groups = true;
    cr_assert_eq(receive(make_receive(&r, "one", "fresh3", 16), &count), 40003);
    cr_assert_not_null(strstr(asked_message(&asked, 0), "no such name"));
    r.config.auto_create_group = false;
    cr_assert_eq(receive(make_receive(&r, "one", "fresh4", 16), &count), 40403);
    cr_assert_not_null(strstr(asked_message(&asked, 0), "tidectl group create fresh4"));
    compute_fixture_close(&r);
}

/* The node's renewals would wait behind them all. */
Test(grpc_receive, many_groups_are_created_some_at_a_time, .init = open_fixture)
{
    static struct asked many[BROKER_CREATIONS_MAX + 20];
    char name[32];

    fake_meta.is_silent = true;
    for (unsigned i = 0; i < ARRAY_COUNT(many); i++) {
        (void)text_format(name, sizeof(name), "fresh-%u", i);
        ask_start(
            &r, &many[i], "ReceiveMessage", &make_receive(&r, "one", name, 16)->base, NULL, 6000);
    }
    compute_fixture_run_ms(&r, 500);
    cr_assert_eq(r.node->broker.creating_count, BROKER_CREATIONS_MAX);
    fake_meta.is_silent = false;
    for (unsigned i = 0; i < ARRAY_COUNT(many); i++) {
        ask_wait(&many[i]);
        cr_assert_eq(asked_code(&many[i], 0), 40401, "%s", asked_message(&many[i], 0));
    }
    cr_assert_eq(r.node->broker.creating_count, 0);
    compute_fixture_close(&r);
}

Test(grpc_receive, outcomes_inside, .init = open_fixture)
{
    static const struct {
        enum status status;
        int code;
    } cases[] = { { STATUS_OVERLOAD, 42900 }, { STATUS_TIMEOUT, 40401 }, { STATUS_FULL, 50001 } };
    unsigned count;

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        fake_shard.next_receive = cases[i].status;
        cr_assert_eq(receive(make_receive(&r, "one", "g", 16), &count), cases[i].code);
        cr_assert_eq(count, 0);
    }
    compute_fixture_close(&r);
}

/* A shard that begins to serve while polls are parked is asked too. */
Test(grpc_receive, shard_comes_later, .init = open_fixture)
{
    struct asked parked;
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 16);

    (void)send_one(&r, "one", "x"); /* in shard 12, whose memory goes with it */
    fake_shard.is_held = true;
    fake_shard_depose((struct shard_id){ 12 });
    compute_fixture_run_ms(&r, 300);
    request->long_polling_timeout = make_duration(&r, 20000);
    ask_start(&r, &parked, "ReceiveMessage", &request->base, NULL, 23000);
    compute_fixture_run_ms(&r, 300);
    cr_assert(!parked.is_done);
    fake_shard_serve();
    compute_fixture_run_ms(&r, 300);
    (void)send_one(&r, "one", "y");
    compute_fixture_run_ms(&r, 300);
    cr_assert(parked.is_done);
    cr_assert_eq(asked_code(&parked, 0), 20000);
    compute_fixture_close(&r);
}

/* The node stops: parked polls are answered empty, at once. */
Test(grpc_receive, stop, .init = open_fixture)
{
    static struct asked parked[3];
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 16);

    request->long_polling_timeout = make_duration(&r, 20000);
    for (unsigned i = 0; i < 3; i++)
        ask_start(&r, &parked[i], "ReceiveMessage", &request->base, NULL, 23000);
    compute_fixture_run_ms(&r, 300);
    uint64_t began_ms = compute_fixture_now_ms(&r);
    compute_node_stop(r.node);
    for (unsigned i = 0; i < 3; i++) {
        ask_wait(&parked[i]);
        cr_assert_eq(parked[i].grpc_code, 0, "%d %s", parked[i].grpc_code, parked[i].text);
        cr_assert_eq(asked_code(&parked[i], 0), 40401);
    }
    cr_assert_lt(compute_fixture_now_ms(&r) - began_ms, 500);
    compute_fixture_close(&r);
}
