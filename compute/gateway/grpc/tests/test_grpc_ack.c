/* AckMessage and ChangeInvisibleDuration over the wire. Goal: only receipts of ours, for what the
 * request names, count; the code that stops an SDK's retries is given exactly when it should. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "compute/tests/compute_fixture.h"
#include "net/grpc/grpc_server.h"

#define HANDLES_MAX 8

static struct compute_fixture r;
static struct asked asked;
static char handles[HANDLES_MAX][RECEIPT_TEXT_BYTES];

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
}

/* Sends and receives `count` messages; their receipts. */
static void deliver(unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        (void)send_one(&r, "one", "x");
    ask(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", (int)count)->base);
    cr_assert_eq(asked.frame_count, count + 2);
    for (unsigned i = 0; i < count; i++) {
        V2(ReceiveMessageResponse) *frame = (V2(ReceiveMessageResponse) *)asked_unpack(
            &asked, i + 1, &apache__rocketmq__v2__receive_message_response__descriptor);

        snprintf(handles[i], sizeof(handles[i]), "%s",
            frame->message->system_properties->receipt_handle);
    }
}

static V2(AckMessageRequest) * make_ack(const char *topic, const char *group, unsigned count)
{
    V2(AckMessageRequest) *request =
        (V2(AckMessageRequest) *)arena_alloc(&r.arena, sizeof(*request));
    V2(AckMessageEntry) *entries =
        (V2(AckMessageEntry) *)arena_alloc(&r.arena, (count + 1) * sizeof(*entries));
    V2(AckMessageEntry) **list =
        (V2(AckMessageEntry) **)arena_alloc(&r.arena, (count + 1) * sizeof(*list));

    *request = (V2(AckMessageRequest))V2_INIT(ACK_MESSAGE_REQUEST);
    request->topic = make_resource(&r, topic);
    request->group = make_resource(&r, group);
    for (unsigned i = 0; i < count; i++) {
        entries[i] = (V2(AckMessageEntry))V2_INIT(ACK_MESSAGE_ENTRY);
        entries[i].message_id = (char *)(uintptr_t) "m";
        entries[i].receipt_handle = handles[i % HANDLES_MAX];
        list[i] = &entries[i];
    }
    request->entries = list;
    request->n_entries = count;
    return request;
}

/* The common code; *entry_codes of each. */
static int ack(V2(AckMessageRequest) * request, int entry_codes[HANDLES_MAX])
{
    ask(&r, &asked, "AckMessage", &request->base);
    V2(AckMessageResponse) *answer = (V2(AckMessageResponse) *)asked_unpack(
        &asked, 0, &apache__rocketmq__v2__ack_message_response__descriptor);
    for (unsigned i = 0; i < answer->n_entries && entry_codes != NULL; i++) {
        entry_codes[i] = (int)answer->entries[i]->status->code;
        cr_assert_str_eq(answer->entries[i]->receipt_handle, request->entries[i]->receipt_handle);
        cr_assert_str_eq(answer->entries[i]->message_id, "m");
    }
    if ((int)answer->status->code == 20000 || (int)answer->status->code == 30000)
        cr_assert_eq(answer->n_entries, request->n_entries);
    return (int)answer->status->code;
}

Test(grpc_ack, one_many_and_again, .init = open_fixture)
{
    int codes[HANDLES_MAX];

    deliver(5);
    cr_assert_eq(ack(make_ack("one", "g", 1), codes), 20000);
    cr_assert_eq(ack(make_ack("one", "g", 5), codes), 20000); /* the first for the second time */
    for (unsigned i = 0; i < 5; i++)
        cr_assert_eq(codes[i], 20000);
    cr_assert_eq(r.node->metrics.ack_count, 6);
    cr_assert_eq(r.node->metrics.ack_ns.count, 2);
    compute_fixture_run_ms(&r, 11000); /* none of them comes back */
    ask(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 32)->base);
    cr_assert_eq(asked_code(&asked, 0), 40401);
    compute_fixture_close(&r);
}

Test(grpc_ack, bad_receipts, .init = open_fixture)
{
    int codes[HANDLES_MAX];
    const struct caller stranger = { .access_key = "AK2", .secret_key = "SK2" };

    deliver(3);
    handles[1][20] = handles[1][20] == 'A' ? 'B' : 'A'; /* forged */
    snprintf(handles[2], sizeof(handles[2]), "an invented one");
    cr_assert_eq(ack(make_ack("one", "g", 3), codes), 30000);
    cr_assert_eq(codes[0], 20000);
    cr_assert_eq(codes[1], 40013);
    cr_assert_eq(codes[2], 40013);
    handles[1][0] = 0;
    cr_assert_eq(ack(make_ack("one", "g", 2), codes), 30000);

    deliver(1); /* not of the group, or not of the topic that the request names */
    cr_assert_eq(ack(make_ack("one", "gfixed", 1), codes), 40013);
    cr_assert_eq(ack(make_ack("one", "nobody", 1), codes), 40013);
    cr_assert_eq(ack(make_ack("orders", "g", 1), codes), 40013);
    cr_assert_eq(ack(make_ack("nowhere", "g", 1), NULL), 40402);
    ask_start(&r, &asked, "AckMessage", &make_ack("one", "g", 1)->base, &stranger, 3000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 40402); /* his instance has no such topic */
    cr_assert_eq(ack(make_ack("one", "g", 1), codes), 20000);
    compute_fixture_close(&r);
}

/* The other instance has a topic of the same name: someone else's receipt stays someone else's. */
Test(grpc_ack, another_instances_receipt, .init = open_fixture)
{
    const struct caller stranger = { .access_key = "AK2", .secret_key = "SK2" };
    const struct meta_row topic = { .table = META_TABLE_TOPIC,
        .topic = { .id = { 900 },
            .instance = { 2 },
            .name = BYTES_LITERAL("one"),
            .type = 1,
            .permission = 3,
            .queue_count = 1 } };
    const struct meta_row group = { .table = META_TABLE_GROUP,
        .group = { .id = { 901 }, .instance = { 2 }, .name = BYTES_LITERAL("g") } };

    fake_meta_put(&topic);
    fake_meta_put(&group);
    deliver(1);
    ask_start(&r, &asked, "AckMessage", &make_ack("one", "g", 1)->base, &stranger, 3000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 40013);
    cr_assert_eq(ack(make_ack("one", "g", 1), NULL), 20000);
    compute_fixture_close(&r);
}

Test(grpc_ack, expired, .init = open_fixture)
{
    deliver(1);
    compute_fixture_run_ms(&r, 10500);
    cr_assert_eq(ack(make_ack("one", "g", 1), NULL), 40013);
    compute_fixture_close(&r);
}

/* Python's push consumers lose a place of their cache with each refused receipt. To a simple
 * consumer, and to its user, the refusal says something. */
Test(grpc_ack, expired_in_a_push_consumer, .init = open_fixture)
{
    static const struct {
        const char *language;
        enum session_kind kind;
        int code, nack_code;
    } cases[] = {
        { "PYTHON", SESSION_PUSH, 20000, 20000 },
        { "PYTHON", SESSION_SIMPLE, 40013, 40013 },
        { "JAVA", SESSION_PUSH, 40013, 40013 },
        { "GO", SESSION_PUSH, 40013, 20000 },
        { "GO", SESSION_SIMPLE, 40013, 40013 },
        { "DOTNET", SESSION_PUSH, 40013, 40013 },
        { "RUST", SESSION_PUSH, 20000, 20000 },
    };
    struct session *session =
        session_touch(r.node->sessions, (struct instance_id){ 1 }, bytes_from_text("client-1"));
    V2(ChangeInvisibleDurationRequest) nack = V2_INIT(CHANGE_INVISIBLE_DURATION_REQUEST);

    deliver(1);
    compute_fixture_run_ms(&r, 10500);
    nack.topic = make_resource(&r, "one");
    nack.group = make_resource(&r, "g");
    nack.receipt_handle = handles[0];
    nack.invisible_duration = make_duration(&r, 10000);
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct caller caller = { .language = cases[i].language };

        session->kind = cases[i].kind;
        session->held_count = 5;
        session->busy_until_ns = 0; /* the kind is known only from a heartbeat */
        ask_start(&r, &asked, "AckMessage", &make_ack("one", "g", 1)->base, &caller, 3000);
        ask_wait(&asked);
        cr_assert_eq(asked_code(&asked, 0), cases[i].code, "case %u", i);
        ask_start(&r, &asked, "ChangeInvisibleDuration", &nack.base, &caller, 3000);
        ask_wait(&asked);
        cr_assert_eq(asked_code(&asked, 0), cases[i].nack_code, "case %u", i);
    }
    cr_assert_eq(session->held_count, 3, "C#'s are counted");
    ask(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 1)->base);
    cr_assert_eq(asked_code(&asked, 0), 20000, "it comes again all the same");
    compute_fixture_close(&r);
}

/* A node that was restarted knows nobody before their first heartbeat. Python's push consumers go
 * on with what they have meanwhile, and would lose all places of their cache. */
Test(grpc_ack, expired_and_not_known_yet, .init = open_fixture)
{
    const struct caller python = { .language = "PYTHON", .client_id = "p" };
    const struct caller java = { .language = "JAVA", .client_id = "j" };

    deliver(1);
    compute_fixture_run_ms(&r, 10500);
    ask_start(&r, &asked, "AckMessage", &make_ack("one", "g", 1)->base, &python, 3000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    ask_start(&r, &asked, "AckMessage", &make_ack("one", "g", 1)->base, &java, 3000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 40013);
    compute_fixture_close(&r);
}

Test(grpc_ack, shapes, .init = open_fixture)
{
    cr_assert_eq(ack(make_ack("one", "g", 0), NULL), 40000);
    cr_assert_eq(ack(make_ack("one", "g", 257), NULL), 40000);
    cr_assert_eq(ack(make_ack("no topic", "g", 1), NULL), 40002);
    cr_assert_eq(ack(make_ack("one", "no group", 1), NULL), 40003);
    V2(AckMessageRequest) *request = make_ack("one", "g", 1);
    request->group = NULL;
    cr_assert_eq(ack(request, NULL), 40003);
    compute_fixture_close(&r);
}

Test(grpc_ack, outcomes_inside, .init = open_fixture)
{
    static const struct {
        enum status status;
        int code;
    } cases[] = {
        { STATUS_TIMEOUT, 20000 }, /* acknowledging twice is acknowledging once */
        { STATUS_OVERLOAD, 42900 }, { STATUS_NOT_FOUND, 40013 }, { STATUS_FULL, 50001 },
        { STATUS_NOT_OWNER, 20000 }, /* nothing happened: asked again */
    };

    deliver(1);
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        fake_shard.next_ack = cases[i].status;
        cr_assert_eq(ack(make_ack("one", "g", 1), NULL), cases[i].code, "case %u", i);
    }
    compute_fixture_close(&r);
}

/* Its shard changes hands: the ack is held; before the deadline it is told to come again. */
Test(grpc_ack, held, .init = open_fixture)
{
    struct asked held;

    deliver(1);
    fake_shard.is_held = true;
    fake_shard_depose((struct shard_id){ 12 }); /* queue 0 of a topic with base 1 */
    compute_fixture_run_ms(&r, 50);
    ask_start(&r, &held, "AckMessage", &make_ack("one", "g", 1)->base, NULL, 1000);
    ask_wait(&held);
    cr_assert_eq(held.grpc_code, 0);
    cr_assert_eq(asked_code(&held, 0), 50001);
    ask_start(&r, &held, "AckMessage", &make_ack("one", "g", 1)->base, NULL, 3000);
    compute_fixture_run_ms(&r, 300);
    cr_assert(!held.is_done);
    fake_shard_serve();
    ask_wait(&held);
    cr_assert_eq(asked_code(&held, 0), 20000); /* a receipt outlives its owner */
    fake_shard.is_held = true;
    fake_shard_depose((struct shard_id){ 12 });
    compute_fixture_run_ms(&r, 50);
    ask_start(&r, &held, "AckMessage", &make_ack("one", "g", 1)->base, NULL, 3000);
    compute_fixture_run_ms(&r, 50);
    grpc_client_cancel(held.call); /* while it is held */
    compute_fixture_run_ms(&r, 50);
    ask_start(&r, &held, "AckMessage", &make_ack("one", "g", 1)->base, NULL, 30000);
    compute_fixture_run_ms(&r, 50);
    compute_node_stop(r.node);
    ask_wait(&held);
    cr_assert_eq(asked_code(&held, 0), 50001);
    compute_fixture_close(&r);
}

/* Goal: the first receipt is given up at once; the second is not valid, which this client is told
 * is fine. Each has its own result, and the second goes to no shard. */
Test(grpc_ack, given_up_before_a_bad_receipt, .init = open_fixture)
{
    const struct caller rust = { .language = "RUST" };

    deliver(2);
    snprintf(handles[1], sizeof(handles[1]), "an invented one");
    fake_shard.is_held = true;
    fake_shard_depose((struct shard_id){ 12 });
    compute_fixture_run_ms(&r, 50);
    ask_start(&r, &asked, "AckMessage", &make_ack("one", "g", 2)->base, &rust, 150);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 30000);
    compute_fixture_close(&r);
}

/* One attempt's answer was lost, and then there was nobody to ask again: it may have taken effect,
 * whatever the last attempt says. */
Test(grpc_ack, uncertain_stays, .init = open_fixture)
{
    struct asked uncertain;

    deliver(1);
    fake_shard.next_ack = STATUS_TIMEOUT;
    ask_start(&r, &uncertain, "AckMessage", &make_ack("one", "g", 1)->base, NULL, 1000);
    for (unsigned i = 0; i < 1000 && fake_shard.next_ack != STATUS_OK; i++)
        compute_fixture_run_ms(&r, 1);
    fake_shard.is_held = true;
    fake_shard_depose((struct shard_id){ 12 });
    ask_wait(&uncertain);
    cr_assert_eq(asked_code(&uncertain, 0), 50400);
    compute_fixture_close(&r);
}

/* ---- ChangeInvisibleDuration ----------------------------------------------------------------- */

static int change(int64_t ms, char *handle)
{
    V2(ChangeInvisibleDurationRequest) request = V2_INIT(CHANGE_INVISIBLE_DURATION_REQUEST);

    request.topic = make_resource(&r, "one");
    request.group = make_resource(&r, "g");
    request.receipt_handle = handle;
    request.message_id = (char *)(uintptr_t) "m";
    request.invisible_duration = ms == INT64_MIN ? NULL : make_duration(&r, ms);
    ask(&r, &asked, "ChangeInvisibleDuration", &request.base);
    V2(ChangeInvisibleDurationResponse) *answer =
        (V2(ChangeInvisibleDurationResponse) *)asked_unpack(
            &asked, 0, &apache__rocketmq__v2__change_invisible_duration_response__descriptor);
    if ((int)answer->status->code == 20000)
        snprintf(handle, RECEIPT_TEXT_BYTES, "%s", answer->receipt_handle);
    else /* Python goes on with what it finds here */
        cr_assert_str_eq(answer->receipt_handle, handle);
    return (int)answer->status->code;
}

/* Refused before anybody looks into the request: Python goes on with the receipt all the same. */
Test(grpc_ack, a_refusal_keeps_the_receipt, .init = open_fixture)
{
    const struct caller nobody = { .access_key = "nobody", .language = "PYTHON" };
    const struct caller nameless = { .has_no_id = true, .language = "PYTHON" };
    const struct caller *callers[] = { &nobody, &nobody, &nameless };
    V2(ChangeInvisibleDurationRequest) request = V2_INIT(CHANGE_INVISIBLE_DURATION_REQUEST);

    deliver(1);
    request.topic = make_resource(&r, "one");
    request.group = make_resource(&r, "g");
    request.receipt_handle = handles[0];
    request.invisible_duration = make_duration(&r, 10000);
    for (unsigned i = 0; i < ARRAY_COUNT(callers); i++) {
        fake_meta.is_silent = i == 1;
        ask_start(&r, &asked, "ChangeInvisibleDuration", &request.base, callers[i], 5000);
        ask_wait(&asked);
        V2(ChangeInvisibleDurationResponse) *answer =
            (V2(ChangeInvisibleDurationResponse) *)asked_unpack(
                &asked, 0, &apache__rocketmq__v2__change_invisible_duration_response__descriptor);
        cr_expect_neq(asked_code(&asked, 0), 20000, "case %u", i);
        cr_expect_str_eq(answer->receipt_handle, handles[0], "case %u", i);
    }
    fake_meta.is_silent = false;
    compute_fixture_close(&r);
}

Test(grpc_ack, change_invisible, .init = open_fixture)
{
    static const struct {
        int64_t ms;
        int code;
    } cases[] = { { 12 * 3600000, 20000 }, { 12 * 3600000 + 1, 40011 }, { -1000, 40011 },
        { 50, 20000 } };
    char first[RECEIPT_TEXT_BYTES];

    deliver(1);
    snprintf(first, sizeof(first), "%s", handles[0]);
    cr_assert_eq(change(30000, handles[0]), 20000);
    cr_assert_str_neq(handles[0], first);
    compute_fixture_run_ms(&r, 15000); /* longer than the first ten seconds */
    cr_assert_eq(ack(make_ack("one", "g", 1), NULL), 20000);
    cr_assert_eq(r.node->metrics.invisible_count, 1);
    deliver(1);
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++)
        cr_assert_eq(change(cases[i].ms, handles[0]), cases[i].code, "case %u", i);
    deliver(1);
    cr_assert_eq(change(0, handles[0]), 20000); /* Node's nack */
    ask(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 1)->base);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    cr_assert_eq(change(0, handles[0]), 40013); /* delivered again: the handle is old */
    deliver(1);
    cr_assert_eq(change(INT64_MIN, handles[0]), 20000);
    compute_fixture_close(&r);
}

static int give_up(const char *topic, const char *group, const char *handle)
{
    V2(ForwardMessageToDeadLetterQueueRequest)
    request = V2_INIT(FORWARD_MESSAGE_TO_DEAD_LETTER_QUEUE_REQUEST);

    request.topic = make_resource(&r, topic);
    request.group = make_resource(&r, group);
    request.receipt_handle = (char *)(uintptr_t)handle;
    request.message_id = (char *)(uintptr_t) "m";
    request.delivery_attempt = 1;
    request.max_delivery_attempts = 16;
    ask(&r, &asked, "ForwardMessageToDeadLetterQueue", &request.base);
    return asked_code(&asked, 0);
}

Test(grpc_ack, given_up, .init = open_fixture)
{
    static const struct {
        enum status status;
        int code;
    } outcomes[] = {
        { STATUS_OK, 20000 },
        { STATUS_EXPIRED, 20000 }, /* or the client would ask for ever */
        { STATUS_NOT_FOUND, 20000 },
        { STATUS_FULL, 50001 },
        { STATUS_OVERLOAD, 42900 },
        { STATUS_NOT_OWNER, 20000 },
    };

    deliver(1);
    for (unsigned i = 0; i < ARRAY_COUNT(outcomes); i++) {
        fake_reads.next_dead = outcomes[i].status;
        cr_assert_eq(give_up("one", "g", handles[0]), outcomes[i].code, "case %u", i);
    }
    cr_assert_eq(fake_reads.dead_count, 7);
    cr_assert_eq(r.node->metrics.dead_count, 2);
    cr_assert_eq(fake_reads.last_dead.attempt, 1);
    cr_assert_eq(fake_reads.last_dead.retry.dead_queue, 1, "of the shard that has it");
    cr_assert_str_eq(fake_reads.last_origin, "one");
    cr_assert_eq(give_up("orders", "g", handles[0]), 40013);
    cr_assert_eq(give_up("one", "gfixed", handles[0]), 40013);
    cr_assert_eq(give_up("one", "g", ""), 40013);
    cr_assert_eq(give_up("one", "", handles[0]), 40003);
    cr_assert_eq(give_up("", "g", handles[0]), 40002);
    cr_assert_eq(fake_reads.dead_count, 7, "what is not ours goes nowhere");
    compute_fixture_close(&r);
}

/* Push consumers repeat whatever is not INVALID_RECEIPT_HANDLE each second, thousands of them at
 * once: that is what these calls say when the topic, or its group's dead letters, went away. */
Test(grpc_ack, a_deleted_topic, .init = open_fixture)
{
    struct meta_row row = { .table = META_TABLE_TOPIC, .deleted = true };
    const struct view_topic *topic =
        cluster_view_topic(r.node->view, (struct instance_id){ 1 }, BYTES_LITERAL("one"));
    int codes[HANDLES_MAX];

    deliver(2);
    row.topic.id = topic->id;
    row.topic.instance = topic->instance;
    row.topic.name = BYTES_LITERAL("one");
    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 300);
    cr_assert_eq(ack(make_ack("one", "g", 2), codes), 40013);
    cr_assert_eq(codes[0], 40013);
    cr_assert_eq(codes[1], 40013);
    cr_assert_eq(change(30000, handles[0]), 40013);
    cr_assert_eq(give_up("one", "g", handles[0]), 20000); /* repeated after all but OK */
    (void)snprintf(handles[0], sizeof(handles[0]), "none of ours");
    cr_assert_eq(ack(make_ack("one", "g", 1), NULL), 40402);
    compute_fixture_close(&r);
}

/* Another node has delivered a message with `row`, which this node's watch has not brought yet. */
static void ack_ahead_of_the_view(const struct meta_row *row, const char *topic, const char *group)
{
    const struct view_instance *instance =
        cluster_view_instance(r.node->view, (struct instance_id){ 1 });
    struct receipt receipt;

    deliver(1);
    cr_assert_eq(ack(make_ack("missing", "g", 1), NULL), 40402); /* It caches a barrier. */
    cr_assert_eq(receipt_decode(NULL, bytes_from_text(handles[0]), instance->id,
                     instance->receipt_keys, &receipt),
        STATUS_OK);
    if (row->table == META_TABLE_TOPIC)
        receipt.topic = row->topic.id;
    else
        receipt.group = row->group.id;
    receipt_encode(NULL, &receipt, instance->receipt_keys, handles[0]);
    fake_meta.is_watch_held = true;
    fake_meta_put(row);
    ask_start(&r, &asked, "AckMessage", &make_ack(topic, group, 1)->base, NULL, 3000);
    compute_fixture_run_ms(&r, 300);
    cr_expect_not(asked.is_done, "%s %s", topic, group);
    fake_shard.next_ack = STATUS_OVERLOAD; /* This code proves that the shard was asked. */
    fake_meta.is_watch_held = false;
    fake_meta_tell();
    ask_wait(&asked);
    cr_expect_eq(asked_code(&asked, 0), 42900, "%s %s", topic, group);
}

Test(grpc_ack, a_node_that_is_behind_refuses_no_receipt, .init = open_fixture)
{
    const struct meta_row topic = { .table = META_TABLE_TOPIC,
        .topic = { .id = { 900 },
            .instance = { 1 },
            .name = BYTES_LITERAL("new"),
            .type = META_TOPIC_NORMAL,
            .permission = META_PERM_READ_WRITE,
            .queue_count = 1 } };
    const struct meta_row group = { .table = META_TABLE_GROUP,
        .group = { .id = { 900 }, .instance = { 1 }, .name = BYTES_LITERAL("new") } };

    ack_ahead_of_the_view(&topic, "new", "g");
    ack_ahead_of_the_view(&group, "one", "new");
    compute_fixture_close(&r);
}

/* What push consumers give back: Node.js says milliseconds where it means seconds, C++ what chance
 * left in its memory, Python a second if the group's times grow. A simple consumer says itself how
 * long. */
Test(grpc_ack, nacks_of_push_consumers, .init = open_fixture)
{
    static const struct {
        const char *language;
        enum session_kind kind;
        int64_t wanted_ms;
        uint64_t expected_ms;
    } cases[] = {
        { "HTTP", SESSION_SIMPLE, 10, 10 },
        { "HTTP", SESSION_PUSH, 10, 10000 },
        { "HTTP", SESSION_PUSH, 20000, 20000 },
        { "CPP", SESSION_SIMPLE, 1000, 1000 },
        { "CPP", SESSION_PUSH, 1000, 10000 },
        { "CPP", SESSION_PUSH, 30000, 10000 },
        { "PYTHON", SESSION_SIMPLE, 1000, 1000 },
        { "PYTHON", SESSION_PUSH, 1000, 10000 },
        { "JAVA", SESSION_PUSH, 1000, 1000 },
    };
    struct session *session =
        session_touch(r.node->sessions, (struct instance_id){ 1 }, bytes_from_text("client-1"));

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct caller caller = { .language = cases[i].language };
        V2(ChangeInvisibleDurationRequest) request = V2_INIT(CHANGE_INVISIBLE_DURATION_REQUEST);

        deliver(1);
        request.topic = make_resource(&r, "one");
        request.group = make_resource(&r, "g");
        request.receipt_handle = handles[0];
        request.invisible_duration = make_duration(&r, cases[i].wanted_ms);
        session->kind = cases[i].kind;
        ask_start(&r, &asked, "ChangeInvisibleDuration", &request.base, &caller, 3000);
        ask_wait(&asked);
        cr_assert_eq(asked_code(&asked, 0), 20000);
        cr_assert_eq(fake_shard.last_change_ms, cases[i].expected_ms, "case %u: %u ms", i,
            (unsigned)fake_shard.last_change_ms);
    }
    compute_fixture_close(&r);
}

static void ask_as(const char *language, const char *rpc, const void *request)
{
    ask_start(&r, &asked, rpc, (const struct ProtobufCMessage *)request,
        &(struct caller){ .language = language }, 3000);
    ask_wait(&asked);
}

/* Go's Ack() returns nil after every result code, so the call itself must fail. */
Test(grpc_ack, go_gets_errors_as_failed_calls, .init = open_fixture)
{
    deliver(2);
    ask_as("GO", "AckMessage", make_ack("missing", "g", 1));
    cr_expect_eq(asked.grpc_code, GRPC_INVALID_ARGUMENT);
    cr_expect_not_null(strstr(asked.text, "40402: "));
    fake_shard.next_ack = STATUS_CORRUPT;
    ask_as("GO", "AckMessage", make_ack("one", "g", 1));
    cr_expect_eq(asked.grpc_code, GRPC_INTERNAL);
    ask_as("GO", "AckMessage", make_ack("one", "g", 1));
    cr_expect_eq(asked_code(&asked, 0), 20000);

    memcpy(handles[0], handles[1], sizeof(handles[0]));
    compute_fixture_run_ms(&r, 10500);
    ask_as("GO", "AckMessage", make_ack("one", "g", 1));
    cr_expect_eq(asked.grpc_code, GRPC_INVALID_ARGUMENT);
    cr_expect_not_null(strstr(asked.text, "40013: "));
    compute_fixture_close(&r);
}

/* After the loss of a right, each of the three calls ends the client's retries. None of them
 * acknowledges its message or makes a dead letter. */
Test(grpc_ack, a_denied_push_consumer_gives_its_messages_back, .init = open_fixture)
{
    const struct access_rule rule = { ACCESS_TOPIC, ACCESS_SUB, true, BYTES_LITERAL("one"),
        BYTES_NONE };
    uint8_t rules[ACCESS_RULE_BYTES_MAX];
    struct meta_row row = { .table = META_TABLE_USER,
        .user = { .id = { 1 },
            .instance = { 1 },
            .access_key = BYTES_LITERAL("AK"),
            .secret_key = BYTES_LITERAL("SK"),
            .enabled = true,
            .rules = bytes_make(rules, access_rule_encode(&rule, rules)) } };
    V2(ChangeInvisibleDurationRequest) nack = V2_INIT(CHANGE_INVISIBLE_DURATION_REQUEST);
    V2(ForwardMessageToDeadLetterQueueRequest)
    dead = V2_INIT(FORWARD_MESSAGE_TO_DEAD_LETTER_QUEUE_REQUEST);

    deliver(3);
    nack.topic = dead.topic = make_resource(&r, "one");
    nack.group = dead.group = make_resource(&r, "g");
    nack.invisible_duration = make_duration(&r, 3600000);
    nack.receipt_handle = handles[1];
    dead.receipt_handle = handles[2];
    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 50);
    cr_expect_eq(ack(make_ack("one", "g", 1), NULL), 40300, "a simple consumer learns the cause");

    session_find(r.node->sessions, row.user.instance, BYTES_LITERAL("client-1"))->kind =
        SESSION_PUSH;
    cr_expect_eq(ack(make_ack("one", "g", 1), NULL), 40013);
    ask_as("JAVA", "ChangeInvisibleDuration", &nack);
    cr_expect_eq(asked_code(&asked, 0), 40013);
    ask_as("JAVA", "ForwardMessageToDeadLetterQueue", &dead);
    cr_expect_eq(asked_code(&asked, 0), 20000);

    row.user.rules = BYTES_NONE;
    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 50);
    ask(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 3)->base);
    cr_expect_eq(asked.frame_count, 3 + 2);
    compute_fixture_close(&r);
}

Test(grpc_ack, polls_and_acknowledgements_of_one_instance_leave_space_for_another)
{
    static struct asked polls[4], acks[4];
    V2(HeartbeatRequest) heartbeat = V2_INIT(HEARTBEAT_REQUEST);

    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    deliver(1);
    r.node->broker.request_limit = 8;
    fake_shard.is_held = true;
    fake_shard_depose((struct shard_id){ 12 });
    compute_fixture_run_ms(&r, 100);
    for (unsigned i = 0; i < 4; i++) {
        V2(ReceiveMessageRequest) *receive = make_receive(&r, "one", "g", 1);

        receive->long_polling_timeout = make_duration(&r, 15000);
        ask_start(&r, &polls[i], "ReceiveMessage", &receive->base, NULL, 20000);
        ask_start(&r, &acks[i], "AckMessage", &make_ack("one", "g", 1)->base, NULL, 5000);
    }
    compute_fixture_run_ms(&r, 200);
    cr_assert(!polls[3].is_done && !acks[3].is_done, "both kinds wait for the failover");
    heartbeat.client_type = V2_ENUM(CLIENT_TYPE__PRODUCER);
    ask_start(&r, &asked, "Heartbeat", &heartbeat.base,
        &(struct caller){ .access_key = "AK2", .secret_key = "SK2" }, 3000);
    ask_wait(&asked);
    cr_assert_eq(asked.grpc_code, 0, "%s", asked.text);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    compute_fixture_close(&r);
}
