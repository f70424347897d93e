/* QueryOffset, GetOffset, UpdateOffset over the wire. Goal: the queue that the route named is
 * asked, by the code of the protocol when it is not there, and the owner's outcome is told. */
#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"

static struct compute_fixture r;
static struct asked asked;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
}

static V2(MessageQueue) * make_queue(const char *topic, const char *broker_name, int id)
{
    V2(MessageQueue) *queue = (V2(MessageQueue) *)arena_alloc(&r.arena, sizeof(*queue));
    V2(Broker) *broker = (V2(Broker) *)arena_alloc(&r.arena, sizeof(*broker));

    *queue = (V2(MessageQueue))V2_INIT(MESSAGE_QUEUE);
    *broker = (V2(Broker))V2_INIT(BROKER);
    broker->name = (char *)(uintptr_t)broker_name;
    queue->topic = make_resource(&r, topic);
    queue->id = id;
    queue->broker = broker_name == NULL ? NULL : broker;
    return queue;
}

static int query(V2(QueryOffsetRequest) * request)
{
    ask(&r, &asked, "QueryOffset", &request->base);
    return asked_code(&asked, 0);
}

static int64_t offset_of_answer(void)
{
    return ((V2(QueryOffsetResponse) *)asked_unpack(
                &asked, 0, &apache__rocketmq__v2__query_offset_response__descriptor))
        ->offset;
}

/* Topic `orders` has 8 queues from shard 1 on: queue i / 4 of shard (1 + i) % 4. */
Test(grpc_offset, the_queue_that_the_route_names, .init = open_fixture)
{
    static const struct {
        const char *topic, *broker;
        int id, code;
        uint32_t queue;
    } cases[] = {
        { "orders", "default-s1", 0, 20000, 0 },
        { "orders", "default-s0", 0, 20000, 3 },
        { "orders", "default-s2", 1, 20000, 5 },
        { "orders", "default-s2", 2, 40000, 0 },
        { "orders", "default-s2", -1, 40000, 0 },
        { "orders", "default-s4", 0, 40000, 0 },
        { "orders", "default-s99999999999", 0, 40000, 0 },
        { "orders", "virtual-broker", 0, 40000, 0 },
        { "orders", NULL, 0, 40000, 0 },
        { "one", "default-s1", 0, 20000, 0 },
        { "one", "default-s2", 0, 40000, 0 },
        { "%DLQ%g", "default-s3", 0, 20000, 3 },
        { "nothing", "default-s1", 0, 40402, 0 },
        { "", "default-s1", 0, 40002, 0 },
        { "writes", "default-s1", 0, 40300, 0 },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        V2(QueryOffsetRequest) request = V2_INIT(QUERY_OFFSET_REQUEST);

        fake_reads.offset = 40 + i;
        request.message_queue = make_queue(cases[i].topic, cases[i].broker, cases[i].id);
        request.query_offset_policy = V2_ENUM(QUERY_OFFSET_POLICY__END);
        cr_assert_eq(query(&request), cases[i].code, "case %u: %s", i, asked_message(&asked, 0));
        if (cases[i].code != 20000)
            continue;
        cr_assert_eq(offset_of_answer(), 40 + i);
        cr_assert_eq(fake_reads.last_query.queue, cases[i].queue, "case %u", i);
        cr_assert_eq(fake_reads.last_query.kind, SHARD_OFFSET_MAX);
    }
    V2(QueryOffsetRequest) none = V2_INIT(QUERY_OFFSET_REQUEST);
    cr_assert_eq(query(&none), 40002);
    compute_fixture_close(&r);
}

Test(grpc_offset, policies, .init = open_fixture)
{
    V2(QueryOffsetRequest) request = V2_INIT(QUERY_OFFSET_REQUEST);
    Google__Protobuf__Timestamp time = GOOGLE__PROTOBUF__TIMESTAMP__INIT;

    request.message_queue = make_queue("one", "default-s1", 0);
    cr_assert_eq(query(&request), 20000);
    cr_assert_eq(fake_reads.last_query.kind, SHARD_OFFSET_MIN);
    request.query_offset_policy = V2_ENUM(QUERY_OFFSET_POLICY__TIMESTAMP);
    cr_assert_eq(query(&request), 40000);
    request.timestamp = &time;
    time.seconds = -1;
    cr_assert_eq(query(&request), 40000);
    time.seconds = 5;
    time.nanos = 70000000;
    cr_assert_eq(query(&request), 20000);
    cr_assert_eq(fake_reads.last_query.kind, SHARD_OFFSET_TIME);
    cr_assert_eq(fake_reads.last_query.time_ms, 5070);
    request.query_offset_policy = (Apache__Rocketmq__V2__QueryOffsetPolicy)9;
    cr_assert_eq(query(&request), 40000);
    compute_fixture_close(&r);
}

Test(grpc_offset, of_a_group, .init = open_fixture)
{
    static const struct {
        enum status status;
        int get, update;
    } cases[] = {
        { STATUS_OK, 20000, 20000 }, { STATUS_NOT_FOUND, 40404, 40013 },
        { STATUS_INVALID, 40000, 40019 }, { STATUS_OVERLOAD, 42900, 42900 },
        { STATUS_TIMEOUT, 20000, 50400 }, /* only a query is repeated */
        { STATUS_NOT_OWNER, 20000, 20000 }, /* asked again */
    };
    V2(GetOffsetRequest) get = V2_INIT(GET_OFFSET_REQUEST);
    V2(UpdateOffsetRequest) update = V2_INIT(UPDATE_OFFSET_REQUEST);

    get.message_queue = update.message_queue = make_queue("one", "default-s1", 0);
    get.group = update.group = make_resource(&r, "g");
    update.offset = 12;
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        fake_reads.next_query = cases[i].status;
        ask(&r, &asked, "GetOffset", &get.base);
        cr_assert_eq(asked_code(&asked, 0), cases[i].get, "case %u", i);
        fake_reads.next_set = cases[i].status;
        ask(&r, &asked, "UpdateOffset", &update.base);
        cr_assert_eq(asked_code(&asked, 0), cases[i].update, "case %u", i);
    }
    cr_assert_eq(fake_reads.last_query.kind, SHARD_OFFSET_GROUP);
    cr_assert_eq(fake_reads.last_query.group.value, 201);
    cr_assert_eq(fake_reads.last_set.offset, 12);
    update.offset = -1;
    ask(&r, &asked, "UpdateOffset", &update.base);
    cr_assert_eq(asked_code(&asked, 0), 40019);
    update.group = get.group = NULL;
    ask(&r, &asked, "UpdateOffset", &update.base);
    cr_assert_eq(asked_code(&asked, 0), 40003);
    ask(&r, &asked, "GetOffset", &get.base);
    cr_assert_eq(asked_code(&asked, 0), 40003);
    compute_fixture_close(&r);
}

/* Asked while nobody owns the shard: held, and answered when somebody does, or in time. */
Test(grpc_offset, held, .init = open_fixture)
{
    V2(QueryOffsetRequest) request = V2_INIT(QUERY_OFFSET_REQUEST);
    static struct asked held;

    request.message_queue = make_queue("one", "default-s1", 0);
    fake_shard.is_held = true;
    fake_shard_depose((struct shard_id){ 12 });
    compute_fixture_run_ms(&r, 300);
    ask_start(&r, &held, "QueryOffset", &request.base, NULL, 3000);
    compute_fixture_run_ms(&r, 500);
    cr_assert(!held.is_done);
    fake_shard_serve();
    ask_wait(&held);
    cr_assert_eq(asked_code(&held, 0), 20000);
    fake_shard.is_held = true;
    fake_shard_depose((struct shard_id){ 12 });
    compute_fixture_run_ms(&r, 300);
    ask_start(&r, &held, "QueryOffset", &request.base, NULL, 1000);
    ask_wait(&held);
    cr_assert_eq(asked_code(&held, 0), 50001);
    compute_fixture_close(&r);
}
