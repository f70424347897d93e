/* Goal: reads and dead letters reach the owner through another node, and their answers come back,
 * also those that are refusals with an offset. What travels comes back whole, what is cut or bent
 * is refused. */
#include "compute/router/forward_codec.h"

#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"

#define SHARD_ONE 12 /* of topic `one` */

static struct compute_fixture r;
static struct asked asked;
static uint8_t wire[4096];

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 6);
    compute_fixture_second(&r);
    compute_fixture_shard(&r, SHARD_ONE, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 300);
}

static V2(MessageQueue) * make_queue(const char *topic)
{
    V2(MessageQueue) *queue = (V2(MessageQueue) *)arena_alloc(&r.arena, sizeof(*queue));
    V2(Broker) *broker = (V2(Broker) *)arena_alloc(&r.arena, sizeof(*broker));

    *queue = (V2(MessageQueue))V2_INIT(MESSAGE_QUEUE);
    *broker = (V2(Broker))V2_INIT(BROKER);
    broker->name = (char *)(uintptr_t) "default-s1";
    queue->topic = make_resource(&r, topic);
    queue->broker = broker;
    return queue;
}

Test(forward_reads, through_another_node, .init = open_fixture)
{
    V2(QueryOffsetRequest) query = V2_INIT(QUERY_OFFSET_REQUEST);
    V2(UpdateOffsetRequest) update = V2_INIT(UPDATE_OFFSET_REQUEST);
    V2(PullMessageRequest) pull = V2_INIT(PULL_MESSAGE_REQUEST);

    (void)send_one(&r, "one", "x");
    query.message_queue = update.message_queue = pull.message_queue = make_queue("one");
    update.group = pull.group = make_resource(&r, "g");
    fake_reads.offset = 77;
    ask(&r, &asked, "QueryOffset", &query.base);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    cr_assert_eq(((V2(QueryOffsetResponse) *)asked_unpack(
                      &asked, 0, &apache__rocketmq__v2__query_offset_response__descriptor))
                     ->offset,
        77);
    update.offset = 5;
    ask(&r, &asked, "UpdateOffset", &update.base);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    cr_assert_eq(fake_reads.last_set.offset, 5);
    cr_assert_eq(fake_reads.last_set.group.value, 201);
    fake_reads.next_set = STATUS_INVALID;
    ask(&r, &asked, "UpdateOffset", &update.base);
    cr_assert_eq(asked_code(&asked, 0), 40019);
    pull.batch_size = 8;
    ask(&r, &asked, "PullMessage", &pull.base);
    cr_assert_eq(asked.frame_count, 3);
    pull.offset = 1;
    ask(&r, &asked, "PullMessage", &pull.base);
    cr_assert_eq(asked_code(&asked, 0), 40401);
    cr_assert_eq(((V2(PullMessageResponse) *)asked_unpack(
                      &asked, 1, &apache__rocketmq__v2__pull_message_response__descriptor))
                     ->next_offset,
        1, "a refusal says where to go on");
    cr_assert_geq(r.second.node->metrics.forward_served_count, 6);
    compute_fixture_close(&r);
}

/* A pull that waits at another node ends with its time. */
Test(forward_reads, a_waiting_pull_ends, .init = open_fixture)
{
    V2(PullMessageRequest) pull = V2_INIT(PULL_MESSAGE_REQUEST);

    pull.message_queue = make_queue("one");
    pull.group = make_resource(&r, "g");
    pull.batch_size = 1;
    pull.long_polling_timeout = make_duration(&r, 1000);
    ask_start(&r, &asked, "PullMessage", &pull.base, NULL, 3000);
    compute_fixture_run_ms(&r, 500);
    cr_assert_eq(fake_reads.waiting_count, 1);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 40401);
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(fake_reads.waiting_count, 0, "it is taken back there");
    compute_fixture_close(&r);
}

/* Nor is it over before, and what it has passed over is not looked at again. */
Test(forward_reads, a_waiting_pull_says_how_far_it_came, .init = open_fixture)
{
    V2(PullMessageRequest) pull = V2_INIT(PULL_MESSAGE_REQUEST);
    uint64_t begun_ms = compute_fixture_now_ms(&r);

    pull.message_queue = make_queue("one");
    pull.group = make_resource(&r, "g");
    pull.batch_size = 1;
    pull.long_polling_timeout = make_duration(&r, 1000);
    fake_reads.unwanted_below = 40;
    ask_start(&r, &asked, "PullMessage", &pull.base, NULL, 3000);
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 40401);
    cr_assert_eq(((V2(PullMessageResponse) *)asked_unpack(
                      &asked, 1, &apache__rocketmq__v2__pull_message_response__descriptor))
                     ->next_offset,
        40);
    cr_assert_geq(compute_fixture_now_ms(&r) - begun_ms, 1000);
    compute_fixture_run_ms(&r, 100);
    compute_fixture_close(&r);
}

struct decoded {
    struct shard_id shard;
    union {
        union forward_any_op any;
        struct shard_dead dead;
        struct shard_query query;
        struct shard_offset_set set;
        struct shard_pull pull, pulled;
    };
    struct forward_clients clients;
};

static enum status decode(unsigned kind, struct bytes in, struct arena *arena, struct decoded *out)
{
    static const uint16_t methods[] = { FORWARD_DEAD, FORWARD_QUERY, FORWARD_SET, FORWARD_PULL };

    memset(out, 0, sizeof(*out));
    if (kind < 4)
        return forward_codec_request_decode(methods[kind], in, arena, &out->shard, &out->any);
    if (kind > 4)
        return forward_codec_clients_decode(in, arena, &out->clients);
    out->pulled = (struct shard_pull){ .head.kind = SHARD_OP_PULL, .message_max = 2 };
    return forward_codec_answer_decode(in, arena, &out->any.head);
}

static size_t encode(unsigned kind)
{
    static const uint64_t ids[] = { 1, UINT64_MAX };
    static const struct bytes tags[] = { { (const uint8_t *)"red", 3 } };
    const struct record_message message = {
        .message_id = { (const uint8_t *)"id", 2 }, .body = { (const uint8_t *)"b", 1 }, .offset = 4
    };
    const struct shard_retry retry = { 2, 5000, 16, 3, { (const uint8_t *)"orders", 6 } };
    const struct shard_dead dead = { .head.kind = SHARD_OP_DEAD,
        .group = { 2 },
        .topic = { 3 },
        .queue = 4,
        .offset = 5,
        .attempt = 6,
        .retry = retry };
    const struct shard_query query = { .head.kind = SHARD_OP_QUERY,
        .topic = { 3 },
        .queue = 4,
        .kind = SHARD_OFFSET_GROUP,
        .time_ms = 7,
        .group = { 2 } };
    const struct shard_offset_set set = {
        .head.kind = SHARD_OP_OFFSET_SET, .group = { 2 }, .topic = { 3 }, .queue = 4, .offset = 9
    };
    const struct shard_pull pull = { .head.kind = SHARD_OP_PULL,
        .topic = { 3 },
        .queue = 4,
        .offset = 5,
        .message_max = 2,
        .filter.tags = tags,
        .filter.tag_count = 1,
        .is_waiting = true,
        .next_offset = 6,
        .messages = &message,
        .message_count = 1 };
    static const struct forward_clients_of instances[] = { { { 3 }, 1 }, { { 8 }, 1 } };
    const struct forward_clients clients = { .has_receives = kind == 6,
        .has_instances = kind == 7,
        .instance_count = 2,
        .instances = instances,
        .told = { .ids = ids,
            .count = 2,
            .lost_count = kind == 6 ? 2 : 0,
            .period_ms = 60000,
            .first = kind == 6 ? 5 : 0,
            .next = kind == 6 ? 9 : 0,
            .lost = ids } };
    struct writer out = writer_make(wire, sizeof(wire));

    if (kind == 0)
        forward_codec_request_encode(&out, (struct shard_id){ 1 }, &dead.head);
    else if (kind == 1)
        forward_codec_request_encode(&out, (struct shard_id){ 1 }, &query.head);
    else if (kind == 2)
        forward_codec_request_encode(&out, (struct shard_id){ 1 }, &set.head);
    else if (kind == 3)
        forward_codec_request_encode(&out, (struct shard_id){ 1 }, &pull.head);
    else if (kind == 4)
        forward_codec_answer_encode(&out, &pull.head);
    else
        forward_codec_clients_encode(&out, &clients);
    cr_assert_eq(writer_done(&out), STATUS_OK);
    cr_assert_leq(out.used_bytes, FORWARD_HEAD_BYTES);
    return out.used_bytes;
}

static void check(unsigned kind, const struct decoded *out)
{
    switch (kind) {
    case 0:
        cr_assert_eq(out->shard.value, 1);
        cr_assert_eq(out->dead.attempt, 6);
        cr_assert_eq(out->dead.retry.dead_queue, 3);
        cr_assert_eq(out->dead.retry.fixed_ms, 5000);
        cr_assert(bytes_equal_text(out->dead.retry.topic_name, "orders"));
        return;
    case 1:
        cr_assert_eq(out->query.kind, SHARD_OFFSET_GROUP);
        cr_assert_eq(out->query.time_ms, 7);
        cr_assert_eq(out->query.group.value, 2);
        return;
    case 2:
        cr_assert_eq(out->set.offset, 9);
        return;
    case 3:
        cr_assert(out->pull.is_waiting);
        cr_assert(bytes_equal_text(out->pull.filter.tags[0], "red"));
        return;
    case 4:
        cr_assert_eq(out->pulled.next_offset, 6);
        cr_assert_eq(out->pulled.messages[0].offset, 4);
        return;
    default:
        cr_assert_eq(out->clients.told.count, 2);
        cr_assert_eq(out->clients.told.ids[1], UINT64_MAX);
        cr_assert_eq(out->clients.told.period_ms, 60000);
        cr_assert_eq(out->clients.told.next, kind == 6 ? 9 : 0);
        cr_assert_eq(out->clients.told.lost_count, kind == 6 ? 2 : 0);
        cr_assert_eq(out->clients.has_instances, kind == 7);
        cr_assert(kind != 7 || out->clients.instances[1].instance.value == 8);
    }
}

Test(forward_codec_reads, round_trips_and_cuts)
{
    struct decoded out;
    struct arena arena;
    struct mem mem;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, 1u << 20);
    for (unsigned kind = 0; kind < 8; kind++) {
        size_t size_bytes = encode(kind);

        for (size_t cut = 0; cut < size_bytes; cut++)
            cr_assert_neq(decode(kind, bytes_make(wire, cut), &arena, &out), STATUS_OK,
                "kind %u cut at %zu", kind, cut);
        wire[size_bytes] = 0; /* a byte too many */
        cr_assert_neq(decode(kind, bytes_make(wire, size_bytes + 1), &arena, &out), STATUS_OK);
        cr_assert_eq(decode(kind, bytes_make(wire, size_bytes), &arena, &out), STATUS_OK);
        check(kind, &out);
    }
    arena_deinit(&arena);
    mem_deinit(&mem);
}

Test(forward_codec_reads, impossible_numbers)
{
    static const struct {
        unsigned kind;
        size_t at;
        uint8_t value;
    } cases[] = {
        { 1, 20, 7 },               /* kind of offset */
        { 2, 8, 0 },                /* no group */
        { 3, 28, 0 }, { 3, 29, 5 }, /* message_max */
        { 3, 32, 2 },               /* waiting */
        { 4, 8, 3 },                /* more messages than were asked for */
        { 5, 0, 2 }, { 5, 9, 3 },   /* gone; ids that are not there */
        { 0, 54, 1 },               /* a queue of a shard that no instance has */
        { 7, 39, 3 }, { 7, 47, 2 }, /* an instance twice; more clients than there are */
    };
    struct decoded out;
    struct arena arena;
    struct mem mem;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, 1u << 20);
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        size_t size_bytes = encode(cases[i].kind);

        wire[cases[i].at] = cases[i].value;
        cr_assert_neq(decode(cases[i].kind, bytes_make(wire, size_bytes), &arena, &out), STATUS_OK,
            "case %u", i);
    }
    arena_deinit(&arena);
    mem_deinit(&mem);
}
