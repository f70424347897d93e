/* Telemetry, Heartbeat, NotifyClientTermination over the wire. Goal: every SDK starts (HEADERS at
 * once, settings answered with status OK, again after 1.5 s), a failed start says why, state
 * outlives streams. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/text.h"
#include "compute/gateway/grpc/grpc_private.h"
#include "compute/tests/compute_fixture.h"
#include "net/grpc/grpc.h"

static struct compute_fixture r;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
}

static V2(TelemetryCommand) * make_settings(bool is_producer, const char *topic, const char *group)
{
    V2(TelemetryCommand) *command = (V2(TelemetryCommand) *)arena_alloc(&r.arena, sizeof(*command));
    V2(Settings) *settings = (V2(Settings) *)arena_alloc(&r.arena, sizeof(*settings));
    V2(Publishing) *publishing = (V2(Publishing) *)arena_alloc(&r.arena, sizeof(*publishing));
    V2(Subscription) *subscription =
        (V2(Subscription) *)arena_alloc(&r.arena, sizeof(*subscription));
    V2(Resource) **topics = (V2(Resource) **)arena_alloc(&r.arena, sizeof(*topics));

    *command = (V2(TelemetryCommand))V2_INIT(TELEMETRY_COMMAND);
    apache__rocketmq__v2__settings__init(settings);
    command->command_case = V2_ENUM(TELEMETRY_COMMAND__COMMAND_SETTINGS);
    command->settings = settings;
    settings->has_client_type_case = V2_ENUM(SETTINGS__HAS_CLIENT_TYPE_CLIENT_TYPE);
    settings->client_type =
        is_producer ? V2_ENUM(CLIENT_TYPE__PRODUCER) : V2_ENUM(CLIENT_TYPE__PUSH_CONSUMER);
    settings->request_timeout = make_duration(&r, 7000);
    topics[0] = make_resource(&r, topic);
    if (is_producer) {
        *publishing = (V2(Publishing))V2_INIT(PUBLISHING);
        publishing->n_topics = 1;
        publishing->topics = topics;
        settings->pub_sub_case = V2_ENUM(SETTINGS__PUB_SUB_PUBLISHING);
        settings->publishing = publishing;
    } else {
        *subscription = (V2(Subscription))V2_INIT(SUBSCRIPTION);
        subscription->group = make_resource(&r, group);
        settings->pub_sub_case = V2_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION);
        settings->subscription = subscription;
    }
    return command;
}

static void say(struct asked *stream, V2(TelemetryCommand) * command)
{
    size_t size_bytes = grpc_packed_bytes(&command->base);
    void *packed = arena_alloc(&r.arena, size_bytes + 1);

    grpc_pack(&command->base, packed);
    grpc_client_send(stream->call, bytes_make(packed, size_bytes));
}

static V2(TelemetryCommand) * heard(struct asked *stream, unsigned i)
{
    return (V2(TelemetryCommand) *)asked_unpack(
        stream, i, &apache__rocketmq__v2__telemetry_command__descriptor);
}

static int heartbeat(const char *client_id, int type, const char *group)
{
    const struct caller caller = { .client_id = client_id };
    V2(HeartbeatRequest) request = V2_INIT(HEARTBEAT_REQUEST);
    struct asked asked;

    request.client_type = (V2(ClientType))type;
    request.group = group == NULL ? NULL : make_resource(&r, group);
    ask_start(&r, &asked, "Heartbeat", &request.base, &caller, 3000);
    ask_wait(&asked);
    return asked_code(&asked, 0);
}

static int goodbye(const char *client_id)
{
    const struct caller caller = { .client_id = client_id };
    V2(NotifyClientTerminationRequest) request = V2_INIT(NOTIFY_CLIENT_TERMINATION_REQUEST);
    struct asked asked;

    ask_start(&r, &asked, "NotifyClientTermination", &request.base, &caller, 3000);
    ask_wait(&asked);
    return asked_code(&asked, 0);
}

/* Opens a stream, says its settings, and expects their answer. */
static void start(struct asked *stream, const char *client_id, bool is_producer)
{
    /* The producers of these tests are Node.js clients, and the consumers name no language. */
    const struct caller caller = { .client_id = client_id,
        .language = is_producer ? "HTTP" : NULL };

    ask_stream(&r, stream, "Telemetry", &caller);
    say(stream, make_settings(is_producer, "orders", "g"));
    compute_fixture_run_ms(&r, 200);
    cr_assert_eq(stream->frame_count, 1);
    cr_assert_eq(asked_code(stream, 0), 20000);
}

Test(grpc_session, producer_and_consumer_start, .init = open_fixture)
{
    struct asked producer, consumer;

    start(&producer, "p", true);
    V2(TelemetryCommand) *command = heard(&producer, 0);
    cr_assert_eq((int)command->command_case, (int)V2_ENUM(TELEMETRY_COMMAND__COMMAND_SETTINGS));
    cr_assert_eq((int)command->settings->pub_sub_case, (int)V2_ENUM(SETTINGS__PUB_SUB_PUBLISHING));
    cr_assert_str_eq(command->settings->publishing->topics[0]->name, "orders");
    cr_assert_eq(command->settings->publishing->max_body_size, 4194304);
    cr_assert_eq(command->settings->request_timeout->seconds, 7);
    start(&consumer, "c", false);
    command = heard(&consumer, 0);
    cr_assert_eq(
        (int)command->settings->pub_sub_case, (int)V2_ENUM(SETTINGS__PUB_SUB_SUBSCRIPTION));
    cr_assert_str_eq(command->settings->subscription->group->name, "g");
    cr_assert_eq((int)command->settings->client_type, 2);
    struct session *session =
        session_find(r.node->sessions, (struct instance_id){ 1 }, BYTES_LITERAL("c"));
    cr_assert_eq(session->kind, SESSION_PUSH);
    cr_assert_eq(session->group.value, 201);
    cr_assert_eq(session->request_timeout_ms, 7000);

    compute_fixture_run_ms(&r, 2000); /* said again once, byte by byte; to Node only */
    cr_assert_eq(consumer.frame_count, 1);
    cr_assert_eq(producer.frame_count, 2);
    cr_assert(bytes_equal(producer.frames[0], producer.frames[1]));
    compute_fixture_run_ms(&r, 5000);
    cr_assert_eq(producer.frame_count, 2);
    say(&producer, make_settings(true, "orders", NULL)); /* every five minutes */
    compute_fixture_run_ms(&r, 3000);
    cr_assert_eq(producer.frame_count, 3);

    cr_assert_eq(heartbeat("p", 1, NULL), 20000);
    cr_assert_eq(heartbeat("c", 2, "g"), 20000);
    cr_assert_eq(heartbeat("c", 2, NULL), 40003);
    cr_assert_eq(heartbeat("c", 4, "g"), 40015);
    cr_assert_eq(goodbye("p"), 20000);
    cr_assert_eq(goodbye("p"), 20000, "it is gone: what it wanted");
    grpc_client_half_close(producer.call);
    ask_wait(&producer);
    cr_assert_eq(producer.grpc_code, 0);
    compute_fixture_close(&r);
    cr_assert(consumer.is_done);
}

/* State outlives the stream: Go and Python do not open another one for minutes. */
Test(grpc_session, a_stream_through_a_proxy_is_never_silent_for_long, .init = open_fixture)
{
    struct asked stream;

    ask_stream(&r, &stream, "Telemetry", &(struct caller){ .is_proxied = true });
    say(&stream, make_settings(false, "orders", "g"));
    compute_fixture_run_ms(&r, 60000);
    cr_assert_eq(stream.frame_count, 3);
    cr_assert(bytes_equal(stream.frames[0], stream.frames[2]));
    compute_fixture_close(&r);
}

static void count_connected(struct session *session, void *context)
{
    *(unsigned *)context += session_is_connected(session);
}

/* The bill and transaction checks ask whether a client is connected. */
Test(grpc_session, a_proxys_connection_does_not_keep_a_client_connected, .init = open_fixture)
{
    V2(HeartbeatRequest) request = V2_INIT(HEARTBEAT_REQUEST);
    struct asked asked;

    request.client_type = V2_ENUM(CLIENT_TYPE__PRODUCER);
    for (unsigned round = 0; round < 2; round++) {
        unsigned before = 0, after = 0;

        ask_start(
            &r, &asked, "Heartbeat", &request.base, &(struct caller){ .is_proxied = true }, 3000);
        ask_wait(&asked);
        compute_fixture_run_ms(&r, 31000);
        session_each(r.node->sessions, count_connected, &before);
        compute_fixture_run_ms(&r, 11000);
        session_each(r.node->sessions, count_connected, &after);
        cr_assert(before == 1 && after == 0, "round %u: %u, then %u", round, before, after);
    }
    compute_fixture_close(&r);
}

Test(grpc_session, stream_ends_state_stays, .init = open_fixture)
{
    struct asked stream;

    start(&stream, "c", false);
    grpc_client_cancel(stream.call);
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(heartbeat("c", 2, "g"), 20000);
    compute_fixture_run_ms(&r, 100000);
    cr_assert_eq(heartbeat("c", 2, "g"), 20000);
    compute_fixture_run_ms(&r, 130000); /* silent for two minutes: gone */
    cr_assert_eq(session_count(r.node->sessions), 0);
    compute_fixture_close(&r);
}

Test(grpc_session, an_updated_clients_stream_outlasts_the_old_secret, .init = open_fixture)
{
    const struct meta_row rotated = { .table = META_TABLE_USER,
        .user = { .id = { 1 },
            .instance = { 1 },
            .access_key = BYTES_LITERAL("AK"),
            .secret_key = BYTES_LITERAL("SK-new"),
            .old_secret_key = BYTES_LITERAL("SK"),
            .old_until_ms = env_wall_ms(r.fixture.env) + 5000,
            .enabled = true } };
    V2(HeartbeatRequest) request = V2_INIT(HEARTBEAT_REQUEST);
    struct asked updated, outdated, asked;

    start(&updated, "updated", true);
    start(&outdated, "outdated", true);
    fake_meta_put(&rotated);
    compute_fixture_run_ms(&r, 100);
    request.client_type = (V2(ClientType))1;
    ask_start(&r, &asked, "Heartbeat", &request.base, &(struct caller){ .client_id = "updated", .secret_key = "SK-new" }, 3000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    cr_assert_eq(heartbeat("outdated", 1, NULL), 20000);
    cr_assert_not(outdated.is_done);
    compute_fixture_run_ms(&r, 10000);
    cr_expect(outdated.is_done);
    cr_expect_not(updated.is_done);
    compute_fixture_close(&r);
}

/* Starts a poll of `client_id` that waits for 20 s. */
static void park(struct asked *poll, const char *client_id)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 16);

    request->long_polling_timeout = make_duration(&r, 20000);
    ask_start(&r, poll, "ReceiveMessage", &request->base,
        &(struct caller){ .client_id = client_id }, 23000);
    compute_fixture_run_ms(&r, 300);
    cr_assert(!poll->is_done);
}

/* Node.js, Java and C++ keep connections with waiting polls after a client has ended: a message
 * that one of them took came back only after its invisible time. */
Test(grpc_session, polls_end_with_their_client, .init = open_fixture)
{
    static struct asked streams[2], gone[2], cut, other;

    park(&gone[0], "c");
    park(&gone[1], "c");
    park(&other, "d");
    cr_assert_eq(goodbye("c"), 20000);
    compute_fixture_run_ms(&r, 100);
    for (unsigned i = 0; i < 2; i++) {
        cr_assert(gone[i].is_done);
        cr_assert_eq(asked_code(&gone[i], 0), 40401);
    }
    cr_assert(!other.is_done);

    start(&streams[0], "e", false);
    start(&streams[1], "e", false);
    park(&cut, "e");
    grpc_client_half_close(streams[1].call);
    compute_fixture_run_ms(&r, 100);
    cr_assert(!cut.is_done, "there is another stream");
    grpc_client_half_close(streams[0].call);
    compute_fixture_run_ms(&r, 100);
    cr_assert(cut.is_done);
    cr_assert_eq(asked_code(&cut, 0), 40401);

    (void)send_one(&r, "one", "x"); /* to who is there */
    compute_fixture_run_ms(&r, 300);
    cr_assert(other.is_done);
    cr_assert_eq(asked_code(&other, 0), 20000);
    compute_fixture_close(&r);
}

static const struct session *session_of(const char *client_id)
{
    return session_find(r.node->sessions, (struct instance_id){ 1 }, bytes_from_text(client_id));
}

/* A node that was restarted knows nobody. Go and Python send their settings again minutes later, C#
 * never: what they say in their calls is enough, and no heartbeat fails meanwhile. */
Test(grpc_session, without_settings, .init = open_fixture)
{
    static const struct caller receiver = { .client_id = "r" };
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 1);
    struct asked asked;

    cr_assert_eq(heartbeat("p", 1, NULL), 20000);
    cr_assert_eq(session_of("p")->kind, SESSION_PRODUCER);
    cr_assert_eq(heartbeat("c", 2, "g"), 20000);
    cr_assert_eq(session_of("c")->kind, SESSION_PUSH);
    cr_assert_eq(session_of("c")->group.value, 201);
    cr_assert_eq(heartbeat("s", 3, "g"), 20000);
    cr_assert_eq(session_of("s")->kind, SESSION_SIMPLE);
    ask_start(&r, &asked, "ReceiveMessage", &request->base, &receiver, 3000);
    ask_wait(&asked);
    cr_assert_neq(session_of("r")->kind, SESSION_PUSH);
    request->auto_renew = true;
    ask_start(&r, &asked, "ReceiveMessage", &request->base, &receiver, 3000);
    ask_wait(&asked);
    cr_assert_eq(session_of("r")->kind, SESSION_PUSH);
    compute_fixture_close(&r);
}

Test(grpc_session, a_go_push_consumer_stays_one_whatever_its_heartbeats_say, .init = open_fixture)
{
    const struct caller go = { .client_id = "c", .language = "GO" };
    V2(HeartbeatRequest) request = V2_INIT(HEARTBEAT_REQUEST);
    struct asked asked;

    cr_assert_eq(heartbeat("c", V2_ENUM(CLIENT_TYPE__PUSH_CONSUMER), "g"), 20000);
    request.client_type = V2_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER);
    request.group = make_resource(&r, "g");
    ask_start(&r, &asked, "Heartbeat", &request.base, &go, 3000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    cr_assert_eq(session_of("c")->kind, SESSION_PUSH);
    compute_fixture_close(&r);
}

Test(grpc_session, a_heartbeat_needs_no_client_type, .init = open_fixture)
{
    struct asked stream;

    start(&stream, "c", false);
    cr_assert_eq(heartbeat("c", 0, "g"), 20000);
    cr_expect_eq(session_of("c")->kind, SESSION_PUSH, "as its settings say");
    cr_expect_eq(heartbeat("c", 0, "no name"), 40003);
    cr_assert_eq(heartbeat("consumer", 0, "g"), 20000);
    cr_expect(session_of("consumer")->kind == SESSION_UNKNOWN &&
              session_of("consumer")->group.value == 201);
    cr_assert_eq(heartbeat("producer", 0, NULL), 20000);
    cr_expect_eq(session_of("producer")->kind, SESSION_PRODUCER);
    compute_fixture_close(&r);
}

/* It was paused for minutes, and its stream is open all the same: its end still ends the client's
 * polls, or they take messages that nobody reads. */
Test(grpc_session, silent_with_an_open_stream, .init = open_fixture)
{
    static struct asked stream, poll;

    start(&stream, "c", false);
    compute_fixture_run_ms(&r, 130000);
    cr_assert_eq(heartbeat("c", 2, "g"), 20000);
    cr_expect_not_null(session_of("c")->telemetry, "deliveries are renewed for who is connected");
    park(&poll, "c");
    grpc_client_half_close(stream.call);
    compute_fixture_run_ms(&r, 100);
    cr_assert(poll.is_done);
    cr_assert_eq(asked_code(&poll, 0), 40401);
    compute_fixture_run_ms(&r, 130000);
    cr_assert_eq(session_count(r.node->sessions), 0);
    compute_fixture_close(&r);
}

/* Goal: a topic that is closed for writing is told where it is written to: the producer starts, and
 * sends to its other topics. */
Test(grpc_session, a_closed_topic_stops_no_producer, .init = open_fixture)
{
    struct asked stream;

    ask_stream(&r, &stream, "Telemetry", NULL);
    say(&stream, make_settings(true, "reads", NULL));
    compute_fixture_run_ms(&r, 50);
    cr_assert_eq(asked_code(&stream, 0), 20000);
    cr_assert(!stream.is_done);
    compute_fixture_close(&r);
}

Test(grpc_session, failed_starts_say_why, .init = open_fixture)
{
    static const struct caller wrong = { .secret_key = "no" }, nameless = { .has_no_id = true };
    struct asked stream;

    ask_stream(&r, &stream, "Telemetry", &wrong);
    ask_wait(&stream);
    cr_assert_eq(stream.grpc_code, 0); /* in order */
    cr_assert_eq(asked_code(&stream, 0), 40100);
    cr_assert_eq((int)heard(&stream, 0)->command_case, 0);

    ask_stream(&r, &stream, "Telemetry", &nameless);
    ask_wait(&stream);
    cr_assert_eq(asked_code(&stream, 0), 40017);

    const struct {
        bool is_producer;
        const char *topic, *group;
        int code;
    } cases[] = {
        { true, "no topic", NULL, 40002 },
        { false, NULL, "no group", 40003 },
    };
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        ask_stream(&r, &stream, "Telemetry", NULL);
        say(&stream, make_settings(cases[i].is_producer, cases[i].topic, cases[i].group));
        ask_wait(&stream);
        cr_assert_eq(asked_code(&stream, 0), cases[i].code, "case %u", i);
        cr_assert_eq(stream.grpc_code, 3);
        cr_assert_str_eq(stream.text, asked_message(&stream, 0)); /* Go shows this one */
    }
    ask_stream(&r, &stream, "Telemetry", NULL);
    grpc_client_send(stream.call, BYTES_LITERAL("\xff\xff\xff garbage"));
    ask_wait(&stream);
    cr_assert_eq(stream.grpc_code, 3);
    ask_stream(&r, &stream, "Telemetry", NULL);
    void *big = arena_alloc(&r.arena, 300000);
    grpc_client_send(stream.call, bytes_make(big, 300000));
    ask_wait(&stream);
    cr_assert_eq(asked_code(&stream, 0), 40000);
    compute_fixture_close(&r);
}

/* Goal: who cannot consume hears it at the start. C++ and Python would wait for ever, C# would
 * start all the same; a simple consumer hears it when it receives. */
Test(grpc_session, ordered_groups, .init = open_fixture)
{
    static const struct {
        const char *language, *version;
        bool is_simple;
        int code;
    } cases[] = {
        { "JAVA", "5.2.1", false, 50500 },
        { "GO", "5.1.4", false, 50500 },
        { "HTTP", "1.0.8", false, 50500 },
        { "RUST", "5.0.0", false, 50500 },
        { "CPP", "5.1.1", false, 20000 },
        { "PYTHON", "5.1.1", false, 20000 },
        { "DOTNET", "5.2.1", false, 20000 },
        { "JAVA", "5.2.1", true, 20000 },
    };
    struct asked stream;

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct caller caller = { .language = cases[i].language, .version = cases[i].version };
        V2(TelemetryCommand) *command = make_settings(false, NULL, "gfifo");

        if (cases[i].is_simple)
            command->settings->client_type = V2_ENUM(CLIENT_TYPE__SIMPLE_CONSUMER);
        ask_stream(&r, &stream, "Telemetry", &caller);
        say(&stream, command);
        compute_fixture_run_ms(&r, 200);
        cr_assert_eq(asked_code(&stream, 0), cases[i].code, "case %u", i);
        cr_assert_eq(stream.is_done, cases[i].code != 20000, "case %u", i);
        if (stream.is_done)
            cr_assert_not_null(strstr(stream.text, "\"gfifo\" is ordered"), "%s", stream.text);
        else
            grpc_client_cancel(stream.call);
        compute_fixture_run_ms(&r, 100);
    }
    compute_fixture_close(&r);
}

/* Opens a stream of a client, says `command`, and tells what it is answered. */
static int start_with(
    struct asked *stream, const struct caller *caller, V2(TelemetryCommand) * command)
{
    ask_stream(&r, stream, "Telemetry", caller);
    say(stream, command);
    compute_fixture_run_ms(&r, 4000);
    return asked_code(stream, 0);
}

/* The clients for Node and Rust give their Telemetry no deadline. */
Test(grpc_session, settings_without_a_deadline_wait_for_their_group, .init = open_fixture)
{
    static struct asked many[BROKER_CREATIONS_MAX + 2];

    fake_meta.is_silent = true;
    for (unsigned i = 0; i < ARRAY_COUNT(many); i++) {
        char id[16];
        const struct caller caller = { .client_id = id };

        (void)snprintf(id, sizeof(id), "client-%u", i);
        ask_stream(&r, &many[i], "Telemetry", &caller);
        say(&many[i], make_settings(false, NULL, "late"));
    }
    compute_fixture_run_ms(&r, 500);
    cr_assert_not_null(r.node->broker.creators);
    fake_meta.is_silent = false;
    compute_fixture_run_ms(&r, 1000);
    for (unsigned i = 0; i < ARRAY_COUNT(many); i++) {
        cr_assert_eq(asked_code(&many[i], 0), 20000, "%u: %s", i, asked_message(&many[i], 0));
        cr_assert_not(many[i].is_done);
    }
    compute_fixture_close(&r);
}

static V2(TelemetryCommand) * make_sql_settings(void)
{
    V2(TelemetryCommand) *command = make_settings(false, NULL, "g");
    V2(SubscriptionEntry) *entry = (V2(SubscriptionEntry) *)arena_alloc(&r.arena, sizeof(*entry));
    V2(FilterExpression) *filter = (V2(FilterExpression) *)arena_alloc(&r.arena, sizeof(*filter));
    V2(SubscriptionEntry) **list = (V2(SubscriptionEntry) **)arena_alloc(&r.arena, sizeof(*list));

    *filter = (V2(FilterExpression))V2_INIT(FILTER_EXPRESSION);
    filter->type = V2_ENUM(FILTER_TYPE__SQL);
    filter->expression = (char *)(uintptr_t) "a LIKE 'x'";
    *entry = (V2(SubscriptionEntry))V2_INIT(SUBSCRIPTION_ENTRY);
    entry->topic = make_resource(&r, "one");
    entry->expression = filter;
    list[0] = entry;
    command->settings->subscription->n_subscriptions = 1;
    command->settings->subscription->subscriptions = list;
    return command;
}

/* Goal: who would wait for ever at a refusal, or go on without a retry policy, starts, and hears it
 * from its calls; the others hear it at the start. Go 5.1.3 calls itself 5.0.1-rc1 and loops until
 * settings come, Java 5.0.0 waits without a limit, Python for ten seconds since 5.1.2. */
Test(grpc_session, who_cannot_fail_starts, .init = open_fixture)
{
    static const struct {
        const char *language, *version;
        bool is_started;
    } cases[] = {
        { "JAVA", "5.2.1", false },
        { "JAVA", "5.0.0", true },
        { "GO", "5.1.4", false },
        { "GO", "5.0.1-rc1", true },
        { "GO", NULL, true },
        { "HTTP", "1.0.8", false },
        { "RUST", "5.0.0", false },
        { "CPP", "5.1.1", true },
        { "PYTHON", "5.1.2", false },
        { "PYTHON", "5.1.1", true },
        { "PYTHON", "5.0.1.1", true },
        { "PYTHON", "1000.0.0", true },
        { "DOTNET", "5.2.1", true },
    };
    static struct asked streams[ARRAY_COUNT(cases)][4];
    static char names[ARRAY_COUNT(cases)][16];

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        snprintf(names[i], sizeof(names[i]), "client-%u", i);
        const struct caller caller = {
            .language = cases[i].language, .version = cases[i].version, .client_id = names[i]
        };
        struct asked *stream = streams[i];
        bool is_started = cases[i].is_started;

        cr_assert_eq(start_with(&stream[0], &caller, make_sql_settings()),
            is_started ? 20000 : 40010, "case %u", i);
        cr_assert_eq(start_with(&stream[1], &caller, make_settings(false, NULL, "no group")),
            is_started ? 20000 : 40003, "case %u", i);
        fake_meta.is_silent = true; /* a leader is elected */
        cr_assert_eq(start_with(&stream[2], &caller, make_settings(false, NULL, caller.client_id)),
            is_started ? 20000 : 50001, "case %u", i);
        fake_meta.is_silent = false;
        for (unsigned k = 0; k < 3; k++)
            cr_assert_eq(stream[k].is_done, !is_started, "case %u %u", i, k);
        if (!is_started)
            continue;
        const V2(Settings) *settings = heard(&stream[2], 0)->settings;
        cr_assert_eq(settings->backoff_policy->max_attempts, 17);
        cr_assert_gt(settings->backoff_policy->customized_backoff->n_next, 0);
        say(&stream[2], make_settings(false, NULL, caller.client_id)); /* every five minutes */
        compute_fixture_run_ms(&r, 1000);
        cr_assert_eq(asked_code(&stream[2], 1), 20000);
    }
    V2(TelemetryCommand) *lite = make_settings(false, NULL, "g");
    lite->settings->client_type = V2_ENUM(CLIENT_TYPE__LITE_PUSH_CONSUMER);
    const struct caller python = { .language = "PYTHON", .client_id = "p" };
    cr_assert_eq(start_with(&streams[0][3], &python, lite), 20000);
    cr_assert(heard(&streams[0][3], 0)->settings->subscription->fifo, "whatever its group is");
    compute_fixture_close(&r);
}

/* One of two filters is refused; the other topic is consumed. C# makes the time until the next
 * delivery from these settings, and it is taken as it comes (grpc_ack.c, ack_invisible_ms). */
Test(grpc_session, refused_settings_keep_the_retry_of_the_group, .init = open_fixture)
{
    const struct caller caller = { .language = "DOTNET", .client_id = "net" };
    struct meta_row row = { .table = META_TABLE_GROUP,
        .group = { .id = { 900 },
            .instance = { 1 },
            .name = BYTES_LITERAL("fast"),
            .max_attempts = 3,
            .retry = META_RETRY_FIXED,
            .retry_fixed_ms = 1000 } };
    V2(TelemetryCommand) *command = make_sql_settings();
    static struct asked stream;

    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 50);
    command->settings->subscription->group = make_resource(&r, "fast");
    ask_stream(&r, &stream, "Telemetry", &caller);
    say(&stream, command);
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(asked_code(&stream, 0), 20000);
    const V2(RetryPolicy) *policy = heard(&stream, 0)->settings->backoff_policy;
    cr_expect_eq(policy->max_attempts, 3);
    cr_expect_eq(policy->customized_backoff->next[0]->seconds, 1);
    compute_fixture_close(&r);
}

/* An access key younger than the view: confirmed; settings that came meanwhile are not lost, and of
 * several the last counts. */
Test(grpc_session, a_push_consumer_is_sent_the_changed_settings_of_its_group, .init = open_fixture)
{
    struct meta_row row = { .table = META_TABLE_GROUP,
        .group = { .id = { 201 },
            .instance = { 1 },
            .name = BYTES_LITERAL("g"),
            .max_attempts = 100,
            .retry = META_RETRY_FIXED,
            .retry_fixed_ms = 9000 } };
    struct asked consumer, producer;

    start(&consumer, "consumer", false);
    start(&producer, "producer", true);
    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(consumer.frame_count, 2);
    cr_expect_eq(asked_code(&consumer, 1), 20000);
    const V2(Settings) *settings = heard(&consumer, 1)->settings;
    cr_expect_eq(settings->backoff_policy->max_attempts, 100);
    cr_expect_eq(settings->backoff_policy->customized_backoff->next[0]->seconds, 9);
    cr_expect_str_eq(settings->subscription->group->name, "g");

    row.group.max_receive_tps = 5;
    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 100);
    cr_expect_eq(consumer.frame_count, 2, "clients do not know this setting");
    cr_expect_eq(producer.frame_count, 1);
    compute_fixture_close(&r);
}

Test(grpc_session, changed_settings_still_name_the_collector, .init = open_fixture)
{
    const struct meta_row row = { .table = META_TABLE_GROUP,
        .group = {
            .id = { 201 }, .instance = { 1 }, .name = BYTES_LITERAL("g"), .max_attempts = 100 } };
    struct asked consumer;

    (void)text_copy(r.config.client_metrics_collector, sizeof(r.config.client_metrics_collector),
        BYTES_LITERAL("otel.example:4317"));
    start(&consumer, "consumer", false);
    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(consumer.frame_count, 2);
    for (uint32_t i = 0; i < 2; i++) {
        const V2(Metric) *metric = heard(&consumer, i)->settings->metric;

        cr_assert(metric->on);
        cr_expect_str_eq(metric->endpoints->addresses[0]->host, "otel.example");
    }
    compute_fixture_close(&r);
}

Test(grpc_session, young_user, .init = open_fixture)
{
    const struct caller young = { .access_key = "NEW", .secret_key = "S", .client_id = "n" };
    const struct meta_row row = { .table = META_TABLE_USER,
        .user = { .id = { 77 },
            .instance = { 1 },
            .access_key = BYTES_LITERAL("NEW"),
            .secret_key = BYTES_LITERAL("S"),
            .enabled = true } };
    struct asked stream;

    fake_meta.is_watch_held = true;
    fake_meta_put(&row);
    ask_stream(&r, &stream, "Telemetry", &young);
    say(&stream, make_settings(true, "one", NULL));
    say(&stream, make_settings(true, "orders", NULL));
    compute_fixture_run_ms(&r, 300);
    cr_assert_eq(stream.frame_count, 0);
    fake_meta.is_watch_held = false;
    fake_meta_tell();
    compute_fixture_run_ms(&r, 300);
    cr_assert_eq(stream.frame_count, 1);
    cr_assert_str_eq(heard(&stream, 0)->settings->publishing->topics[0]->name, "orders");
    compute_fixture_close(&r);
}

/* A new group takes two trips to the leader: settings that come meanwhile wait, and count. */
Test(grpc_session, settings_while_busy, .init = open_fixture)
{
    struct asked stream;

    ask_stream(&r, &stream, "Telemetry", NULL);
    say(&stream, make_settings(false, NULL, "fresh"));
    say(&stream, make_settings(false, NULL, "fresh2"));
    say(&stream, make_settings(false, NULL, "fresh3"));
    compute_fixture_run_ms(&r, 1000);
    cr_assert_geq(stream.frame_count, 2);
    cr_assert_str_eq(
        heard(&stream, stream.frame_count - 1)->settings->subscription->group->name, "fresh3");
    compute_fixture_close(&r);
}

/* Streams of one client: the newest stands for it, more than four are too many. */
Test(grpc_session, streams_of_one_client, .init = open_fixture)
{
    static struct asked streams[6];

    for (unsigned i = 0; i < 6; i++)
        start(&streams[i], "c", true);
    compute_fixture_run_ms(&r, 200);
    for (unsigned i = 0; i < 6; i++)
        cr_assert_eq(streams[i].is_done, i < 2, "stream %u", i);
    grpc_client_cancel(streams[4].call); /* out of the middle */
    compute_fixture_run_ms(&r, 200);
    cr_assert_eq(heartbeat("c", 1, NULL), 20000);
    cr_assert_eq(goodbye("c"), 20000);
    say(&streams[5], make_settings(true, "orders", NULL));
    compute_fixture_run_ms(&r, 200);
    cr_assert_eq(heartbeat("c", 1, NULL), 20000);
    compute_fixture_close(&r);
}

Test(grpc_session, too_many_clients)
{
    struct asked stream;

    compute_fixture_config(&r);
    r.config.client_limit = 1;
    compute_fixture_open(&r, 1);
    start(&stream, "c1", true);
    ask_stream(&r, &stream, "Telemetry", &(struct caller){ .client_id = "c2" });
    say(&stream, make_settings(true, "orders", NULL));
    ask_wait(&stream);
    cr_assert_eq(asked_code(&stream, 0), 42900);
    compute_fixture_close(&r);
}

/* The node stops: streams end in order, at once. */
Test(grpc_session, stop, .init = open_fixture)
{
    struct asked stream;

    start(&stream, "c", false);
    compute_node_stop(r.node);
    ask_wait(&stream);
    cr_assert_eq(stream.grpc_code, 0);
    compute_fixture_close(&r);
}

/* One invalid filter does not refuse the settings. Node.js hears them only after its last attempt
 * at the route of a missing topic, three seconds after its start. */
Test(grpc_session, one_bad_subscription_does_not_stop_a_start, .init = open_fixture)
{
    static struct asked stream;
    V2(TelemetryCommand) *command = make_sql_settings();
    V2(Subscription) *subscription = command->settings->subscription;
    V2(SubscriptionEntry) valid = V2_INIT(SUBSCRIPTION_ENTRY);
    V2(SubscriptionEntry) * list[] = { subscription->subscriptions[0], &valid };

    valid.topic = make_resource(&r, "orders");
    subscription->subscriptions = list;
    subscription->n_subscriptions = 2;
    cr_assert_eq(start_with(&stream, &(struct caller){ .language = "HTTP" }, command), 20000);
    compute_fixture_run_ms(&r, 3500);
    unsigned missed_count = stream.frame_count;
    compute_fixture_run_ms(&r, 30000);
    cr_expect_gt(stream.frame_count, missed_count);
    cr_expect_eq(stream.frame_count, 11, "the repetitions end");
    compute_fixture_close(&r);
}

/* A client that starts without its group consumes concurrently, even if the group is ordered. */
Test(grpc_session, a_start_without_a_group_counts_as_concurrent, .init = open_fixture)
{
    static struct asked stream;
    const struct caller caller = { .language = "PYTHON", .version = "5.1.1", .client_id = "c" };

    cr_assert_eq(start_with(&stream, &caller, make_settings(false, NULL, "no group")), 20000);
    cr_expect(session_find(r.node->sessions, (struct instance_id){ 1 }, BYTES_LITERAL("c"))
                  ->is_told_concurrent);
    compute_fixture_close(&r);
}
