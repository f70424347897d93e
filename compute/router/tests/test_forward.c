/* Requests of clients at a node that does not own the shard: sent, received and acknowledged all
 * the same, held while the shard changes hands, outcome unknown when its owner is gone. And the
 * bytes in between: what was encoded comes back, what was cut off is refused. */
#include "compute/router/forward.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "base/env_sim/env_sim.h"
#include "compute/ownership.h"
#include "compute/router/forward_codec.h"

#include "compute/tests/compute_fixture.h"

#define SHARD_ONE 12 /* of topic `one` */

static struct compute_fixture r;
static struct asked asked, parked;

/* The second node owns the shard of `one`; the client speaks to the first. */
static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 6);
    compute_fixture_second(&r);
    compute_fixture_shard(&r, SHARD_ONE, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 300);
    cr_assert_null(ownership_serving(r.node->ownership, (struct shard_id){ SHARD_ONE }));
    cr_assert_not_null(ownership_serving(r.second.node->ownership, (struct shard_id){ SHARD_ONE }));
}

static uint64_t served_by_second(void)
{
    return r.second.node->metrics.forward_served_count;
}

static const char *receive_one(unsigned frame)
{
    V2(ReceiveMessageResponse) *answer = (V2(ReceiveMessageResponse) *)asked_unpack(
        &asked, frame, &apache__rocketmq__v2__receive_message_response__descriptor);

    return answer->message->system_properties->receipt_handle;
}

static V2(ReceiveMessageRequest) * make_poll(void)
{
    V2(ReceiveMessageRequest) *request = make_receive(&r, "one", "g", 1);

    request->long_polling_timeout = make_duration(&r, 8000);
    return request;
}

static int ack(const char *handle)
{
    V2(AckMessageRequest) request = V2_INIT(ACK_MESSAGE_REQUEST);
    V2(AckMessageEntry) entry = V2_INIT(ACK_MESSAGE_ENTRY);
    V2(AckMessageEntry) * list[] = { &entry };
    static struct asked answer;

    entry.message_id = (char *)(uintptr_t) "m";
    entry.receipt_handle = (char *)(uintptr_t)handle;
    request.topic = make_resource(&r, "one");
    request.group = make_resource(&r, "g");
    request.entries = list;
    request.n_entries = 1;
    ask(&r, &answer, "AckMessage", &request.base);
    return asked_code(&answer, 0);
}

static int invisible(const char *handle, int64_t ms)
{
    V2(ChangeInvisibleDurationRequest) request = V2_INIT(CHANGE_INVISIBLE_DURATION_REQUEST);
    static struct asked answer;

    request.topic = make_resource(&r, "one");
    request.group = make_resource(&r, "g");
    request.receipt_handle = (char *)(uintptr_t)handle;
    request.invisible_duration = make_duration(&r, ms);
    ask(&r, &answer, "ChangeInvisibleDuration", &request.base);
    return asked_code(&answer, 0);
}

Test(forwarder, everything_goes_through_another_node, .init = open_fixture)
{
    for (int64_t i = 0; i < 3; i++)
        cr_assert_eq(send_one(&r, "one", "x"), i);
    cr_assert_eq(served_by_second(), 3);
    ask(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 2)->base);
    cr_assert_eq(asked.frame_count, 4);
    cr_assert_eq(ack(receive_one(1)), 20000);
    cr_assert_eq(ack(receive_one(1)), 20000);
    cr_assert_eq(invisible(receive_one(2), 30000), 20000);
    compute_fixture_run_ms(&r, 11000); /* the second is held back for longer */
    ask(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 8)->base);
    cr_assert_eq(asked.frame_count, 3, "only the third message is there now");
    cr_assert_eq(r.node->metrics.receive_message_count, 3);
    cr_assert_eq(r.node->metrics.forward_uncertain_count, 0);
    compute_fixture_close(&r);
}

/* Metadata called the owner lost, wrongly, and died: what only the owner has is there for clients
 * of every node. */
Test(forwarder, an_owner_that_metadata_lost_wrongly, .init = open_fixture)
{
    struct meta_row lost = { .table = META_TABLE_NODE,
        .node = { .role = META_ROLE_COMPUTE,
            .state = META_NODE_LOST,
            .name = BYTES_LITERAL("compute-2"),
            .rpc = BYTES_LITERAL("n3:9721"),
            .advertise = BYTES_LITERAL("n3:8081"),
            .incarnation = r.second.node->self.incarnation } };

    cr_assert_eq(send_one(&r, "one", "x"), 0);
    net_uuid(CR_SECOND, lost.node.uuid.bytes);
    fake_meta_put(&lost);
    fake_meta.is_silent = true;
    compute_fixture_run_ms(&r, 1000);
    cr_assert_eq(cluster_view_node(r.node->view, lost.node.uuid)->state, META_NODE_LOST);
    cr_assert_eq(send_one(&r, "one", "x"), 1);
    cr_assert_eq(served_by_second(), 2);
    env_sim_cut(net_fixture_node(0), r.second.machine, true); /* the way there is cut for a while */
    compute_fixture_run_ms(&r, 200);
    forward_tell(r.node->forwarder, lost.node.uuid, FORWARD_CLIENTS, BYTES_NONE);
    compute_fixture_run_ms(&r, 12000);
    cr_assert(forward_is_down(r.node->forwarder, lost.node.uuid));
    env_sim_cut(net_fixture_node(0), r.second.machine, false);
    compute_fixture_run_ms(&r, 3000);
    cr_assert_eq(send_one(&r, "one", "x"), 2);
    fake_meta.is_silent = false;
    compute_fixture_close(&r);
}

static struct uuid past_node(uint16_t number)
{
    return (struct uuid){ { 99, (uint8_t)number, (uint8_t)(number >> 8) } };
}

/* Compute nodes that came and went over the years, each with an identity of its own: none of them
 * is tried for ever, and they take no newer node's place. */
static void put_past_node(uint16_t number, enum meta_node_state state)
{
    struct meta_row row = { .table = META_TABLE_NODE,
        .node = { .role = META_ROLE_COMPUTE,
            .state = (uint8_t)state,
            .name = BYTES_LITERAL("compute-past"),
            .rpc = BYTES_LITERAL("n9:9721"),
            .advertise = BYTES_LITERAL("n9:8081"),
            .incarnation = 1 } };

    row.node.uuid = past_node(number);
    fake_meta_put(&row);
}

Test(forwarder, nodes_that_left_for_good)
{
    const uint16_t count = 1100;

    compute_fixture_config(&r);
    compute_fixture_open(&r, 6);
    for (uint16_t i = 0; i < count; i++) { /* half of them were known while they lived */
        put_past_node(i, i < count / 2 ? META_NODE_ACTIVE : META_NODE_LOST);
        if (i == count / 2)
            compute_fixture_run_ms(&r, 100);
    }
    compute_fixture_run_ms(&r, 3000);
    cr_expect(forward_is_down(r.node->forwarder, past_node(0)), "it may come back");
    for (uint16_t i = 0; i < count / 2; i++)
        put_past_node(i, META_NODE_LOST);
    compute_fixture_run_ms(&r, 5000);
    for (uint16_t i = 0; i < count; i++)
        cr_expect_not(forward_is_down(r.node->forwarder, past_node(i)), "%u is still tried", i);
    compute_fixture_second(&r);
    compute_fixture_shard(&r, SHARD_ONE, CR_SECOND, CR_SECOND);
    compute_fixture_run_ms(&r, 300);
    cr_assert_eq(send_one(&r, "one", "x"), 0);
    cr_assert_eq(served_by_second(), 1);
    compute_fixture_close(&r);
}

/* Its successor may have its address, and would be refused there each second. */
Test(forwarder, a_removed_node_is_not_tried, .init = open_fixture)
{
    put_past_node(0, META_NODE_ACTIVE);
    put_past_node(1, META_NODE_REMOVED);
    compute_fixture_run_ms(&r, 3000);
    cr_expect(forward_is_down(r.node->forwarder, past_node(0)), "it may come back");
    put_past_node(0, META_NODE_REMOVED);
    compute_fixture_run_ms(&r, 5000);
    for (uint16_t i = 0; i < 2; i++)
        cr_expect_not(forward_is_down(r.node->forwarder, past_node(i)), "%u is still tried", i);
    compute_fixture_close(&r);
}

/* A poll at one node, a message at another; then the shard moves under a parked poll. */
Test(forwarder, parked_polls_hear_of_it, .init = open_fixture)
{
    ask_start(&r, &parked, "ReceiveMessage", &make_poll()->base, NULL, 9000);
    compute_fixture_run_ms(&r, 200);
    cr_assert(!parked.is_done);
    cr_assert_eq(r.node->metrics.poll_parked, 1);
    (void)send_one(&r, "one", "x");
    ask_wait(&parked);
    cr_assert_eq(asked_code(&parked, 0), 20000);

    for (unsigned i = 0; i < 2; i++) {
        uint8_t owner = i == 0 ? CR_NODE : CR_SECOND; /* home, and away again */

        ask_start(&r, &parked, "ReceiveMessage", &make_poll()->base, NULL, 9000);
        compute_fixture_run_ms(&r, 200);
        compute_fixture_shard(&r, SHARD_ONE, 0, owner);
        compute_fixture_run_ms(&r, 400);
        cr_assert(!parked.is_done);
        (void)send_one(&r, "one", "x");
        ask_wait(&parked);
        cr_assert_eq(asked_code(&parked, 0), 20000, "move %u", i);
    }
    compute_fixture_close(&r);
}

static void on_ready(struct forward_interest *interest)
{
    (*(uint32_t *)interest->at.context)++;
}

/* More polls wait at one node than the other one has space for: messages are sent, received and
 * acknowledged all the same, and who finds no space asks now and then. */
static void park_more_than(uint32_t fixture)
{
    const uint32_t count = fixture + 16848, batch = 1000;
    struct forward_interest *polls = (struct forward_interest *)calloc(count, sizeof(*polls));
    uint32_t ready = 0;

    for (uint32_t i = 0; i < count; i++) {
        polls[i] = (struct forward_interest){ .shard = { SHARD_ONE },
            .at = { .group = { 999 }, .topic = { 999 }, .context = &ready },
            .ready = on_ready };
        forward_interest_add(r.node->forwarder, &polls[i]);
        if (i % batch == 0)
            compute_fixture_run_ms(&r, 5);
    }
    compute_fixture_run_ms(&r, 6000);
    cr_expect_gt(ready, 0);
    cr_expect_lt(ready, 10000, "not all at once");
    compute_fixture_run_ms(&r, 5000);
    cr_expect_gt(ready, 10000);
    cr_expect_lt(ready, 20000);
    ask_start(&r, &asked, "ReceiveMessage", &make_poll()->base, NULL, 9000);
    compute_fixture_run_ms(&r, 100);
    (void)send_one(&r, "one", "x");
    ask_wait(&asked);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    cr_expect_eq(ack(receive_one(1)), 20000);
    for (uint32_t i = 0; i < count; i++)
        forward_interest_remove(&polls[i]);
    compute_fixture_close(&r);
    free(polls);
}

Test(forwarder, parked_polls_leave_fixture, .init = open_fixture)
{
    fake_meta_put(&(struct meta_row){ .table = META_TABLE_INSTANCE,
        .deleted = true,
        .instance = { .id = { 2 }, .name = BYTES_LITERAL("other") } });
    compute_fixture_run_ms(&r, 50);
    park_more_than(49152);
}

Test(forwarder, parked_polls_of_one_instance_leave_half, .init = open_fixture)
{
    park_more_than(49152 / 2);
}

static void on_pull_refused(struct shard_op *op)
{
    *(uint32_t *)op->context += op->status == STATUS_OVERLOAD;
}

/* Parked pulls count like parked polls. One that finds no space is refused, and sends go on. */
Test(forwarder, parked_pulls_leave_space, .init = open_fixture)
{
    const uint32_t count = 49152 / 2 + 10;
    struct shard_pull *pulls = (struct shard_pull *)calloc(count, sizeof(*pulls));
    struct forward_call *calls = (struct forward_call *)calloc(count, sizeof(*calls));
    uint32_t refused = 0;

    for (uint32_t i = 0; i < count; i++) {
        pulls[i] = (struct shard_pull){
            .head = { .kind = SHARD_OP_PULL, .done = on_pull_refused, .context = &refused },
            .topic = { 999 },
            .message_max = 1,
            .is_waiting = true,
            .mode = SHARD_PULL_BROADCAST
        };
        forward_submit(r.node->forwarder, &calls[i], r.second.node->self.uuid,
            (struct shard_id){ SHARD_ONE }, &pulls[i].head, 0);
        if (i % 1000 == 0)
            compute_fixture_run_ms(&r, 5);
    }
    compute_fixture_run_ms(&r, 100);
    cr_expect_eq(refused, 10);
    cr_expect_eq(fake_reads.waiting_count, count - 10);
    (void)send_one(&r, "one", "x");
    for (uint32_t i = 0; i < count; i++)
        forward_cancel(&calls[i]);
    compute_fixture_run_ms(&r, 100);
    cr_expect_eq(fake_reads.waiting_count, 0);
    compute_fixture_close(&r);
    free(calls);
    free(pulls);
}

/* While it changes hands a request is held, at either node; a receipt outlives the change. */
Test(forwarder, held_while_it_changes_hands, .init = open_fixture)
{
    (void)send_one(&r, "one", "x");
    ask(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 1)->base);
    char handle[RECEIPT_TEXT_BYTES];
    (void)snprintf(handle, sizeof(handle), "%s", receive_one(1));

    fake_shard.is_held = true; /* it will not serve at home either, for now */
    compute_fixture_shard(&r, SHARD_ONE, 0, CR_NODE);
    ask_start(
        &r, &parked, "SendMessage", &make_send(&r, make_message(&r, "one", "y"))->base, NULL, 3000);
    compute_fixture_run_ms(&r, 1000);
    cr_assert(!parked.is_done);
    compute_fixture_shard(&r, SHARD_ONE, 0, CR_SECOND); /* ... and goes back before it did */
    compute_fixture_run_ms(&r, 1000);
    cr_assert(!parked.is_done);
    fake_shard_serve();
    ask_wait(&parked);
    cr_assert_eq(asked_code(&parked, 0), 20000);
    cr_assert_eq(ack(handle), 20000);
    cr_assert_eq(ownership_serving_count(r.second.node->ownership), 1);
    compute_fixture_close(&r);
}

/* The owner does not answer any more; a later owner is there. An acknowledgement and a send are
 * asked again, and neither waits for its deadline. */
Test(forwarder, replaced_owner_keeps_nobody_waiting, .init = open_fixture)
{
    (void)send_one(&r, "one", "x");
    ask(&r, &asked, "ReceiveMessage", &make_receive(&r, "one", "g", 1)->base);
    env_sim_cut(net_fixture_node(0), r.second.machine, true);
    env_sim_cut(r.second.machine, net_fixture_node(0), true);
    ask_start(
        &r, &parked, "SendMessage", &make_send(&r, make_message(&r, "one", "y"))->base, NULL, 9000);
    compute_fixture_run_ms(&r, 20);
    uint64_t before_ms = compute_fixture_now_ms(&r);
    compute_fixture_shard(&r, SHARD_ONE, CR_NODE, CR_NODE);
    cr_assert_eq(ack(receive_one(1)), 20000);
    ask_wait(&parked);
    cr_assert_eq(asked_code(&parked, 0), 20000);
    cr_assert_eq(r.node->metrics.send_again_count, 1);
    cr_assert_leq(compute_fixture_now_ms(&r) - before_ms, 1500);
    env_sim_cut(net_fixture_node(0), r.second.machine, false);
    env_sim_cut(r.second.machine, net_fixture_node(0), false);
    compute_fixture_run_ms(&r, 100);
    compute_fixture_close(&r);
}

/* A node that was asked for what it neither has nor expects says so, and the request is held. */
Test(forwarder, one_hop_only, .init = open_fixture)
{
    uint64_t refused = served_by_second(); /* counts what was asked */

    compute_fixture_shard(&r, SHARD_ONE, CR_SECOND, CR_NODE); /* by the row it still owns it */
    compute_fixture_run_ms(&r, 100);
    fake_shard.is_held = true;
    ask_start(
        &r, &parked, "SendMessage", &make_send(&r, make_message(&r, "one", "y"))->base, NULL, 3000);
    compute_fixture_run_ms(&r, 300);
    cr_assert_gt(served_by_second(), refused);
    compute_fixture_shard(&r, SHARD_ONE, 0, CR_NODE);
    compute_fixture_run_ms(&r, 300);
    fake_shard_serve();
    ask_wait(&parked);
    cr_assert_eq(asked_code(&parked, 0), 20000);
    compute_fixture_close(&r);
}

/* ---- bytes ----------------------------------------------------------------------------------- */

static uint8_t wire[8192];

static const struct bytes keys[] = { { (const uint8_t *)"k1", 2 }, { (const uint8_t *)"k2", 2 } };
static const struct record_property properties[] = {
    { { (const uint8_t *)"p", 1 }, { (const uint8_t *)"v", 1 } },
};
static const struct record_message full = { .message_id = { (const uint8_t *)"id-1", 4 },
    .tag = { (const uint8_t *)"tag", 3 },
    .has_tag = true,
    .keys = keys,
    .key_count = 2,
    .properties = properties,
    .property_count = 1,
    .body = { (const uint8_t *)"body", 4 },
    .born_host = { (const uint8_t *)"host", 4 },
    .trace_context = { (const uint8_t *)"trace", 5 },
    .has_trace_context = true,
    .message_group = { (const uint8_t *)"mg", 2 },
    .has_message_group = true,
    .born_time_ms = 11,
    .body_encoding = 1,
    .message_type = 2,
    .store_time_ms = 12,
    .queue = 13,
    .offset = 14,
    .attempt = 15,
    .invisible_until_ms = 16 };

static void check_message(const struct record_message *message)
{
    cr_assert(bytes_equal(message->message_id, full.message_id));
    cr_assert(message->has_tag && bytes_equal(message->tag, full.tag));
    cr_assert_eq(message->key_count, 2);
    cr_assert(bytes_equal(message->keys[1], keys[1]));
    cr_assert_eq(message->property_count, 1);
    cr_assert(bytes_equal(message->properties[0].value, properties[0].value));
    cr_assert(bytes_equal(message->body, full.body));
    cr_assert(bytes_equal(message->born_host, full.born_host));
    cr_assert(message->has_trace_context);
    cr_assert(bytes_equal(message->trace_context, full.trace_context));
    cr_assert(message->has_message_group);
    cr_assert(bytes_equal(message->message_group, full.message_group));
    cr_assert_eq(message->born_time_ms, 11);
    cr_assert_eq(message->body_encoding, 1);
    cr_assert_eq(message->message_type, 2);
}

struct decoded {
    struct shard_id shard;
    union {
        union forward_any_op any;
        struct shard_send send;
        struct shard_receive receive, result;
        struct shard_invisible receipt;
    };
    struct shard_interest interest;
};

static enum status decode(unsigned kind, struct bytes in, struct arena *arena, struct decoded *out)
{
    static const uint16_t methods[] = { FORWARD_SEND, FORWARD_RECEIVE, FORWARD_ACK };

    memset(out, 0, sizeof(*out));
    if (kind < 3)
        return forward_codec_request_decode(methods[kind], in, arena, &out->shard, &out->any);
    if (kind == 3)
        return forward_codec_interest_decode(in, arena, &out->shard, &out->interest);
    if (kind == 4)
        out->result = (struct shard_receive){ .head.kind = SHARD_OP_RECEIVE, .message_max = 2 };
    else
        out->send = (struct shard_send){ .head.kind = SHARD_OP_SEND, .message_count = 2 };
    return forward_codec_answer_decode(in, arena, &out->any.head);
}

static size_t encode(unsigned kind)
{
    const struct record_message both[] = { full, full };
    const struct shard_send send = { .head.kind = SHARD_OP_SEND,
        .topic = { 3 },
        .queue = 4,
        .messages = both,
        .message_count = 2,
        .offsets = { 5, 9 },
        .store_time_ms = 6 };
    const struct shard_receive receive = { .head.kind = SHARD_OP_RECEIVE,
        .group = { 2 },
        .topic = { 3 },
        .queue_count = 8,
        .queue_first = 1,
        .queue_step = 4,
        .message_max = 32,
        .bytes_max = 9,
        .invisible_ms = 10,
        .filter.tags = keys,
        .filter.tag_count = 2,
        .retry = { 2, 17, 18, 3, { (const uint8_t *)"orders", 6 } },
        .client = 19,
        .renew_ms_max = 20,
        .group_created_ms = 11,
        .messages = both,
        .message_count = 2,
        .epoch = 21 };
    const struct shard_invisible receipt = { { .kind = SHARD_OP_INVISIBLE }, { 2 }, { 3 }, 4, 5, 6,
        false, false, 7, 0 };
    const struct shard_interest interest = {
        .group = { 2 }, .topic = { 3 }, .filter.tags = keys, .filter.tag_count = 2
    };
    struct writer out = writer_make(wire, sizeof(wire));

    if (kind == 0)
        forward_codec_request_encode(&out, (struct shard_id){ 1 }, &send.head);
    else if (kind == 1)
        forward_codec_request_encode(&out, (struct shard_id){ 1 }, &receive.head);
    else if (kind == 2)
        forward_codec_request_encode(&out, (struct shard_id){ 1 }, &receipt.head);
    else if (kind == 3)
        forward_codec_interest_encode(&out, (struct shard_id){ 1 }, &interest);
    else if (kind == 4)
        forward_codec_answer_encode(&out, &receive.head);
    else
        forward_codec_answer_encode(&out, &send.head);
    cr_assert_eq(writer_done(&out), STATUS_OK);
    if (kind == 0)
        cr_assert_leq(out.used_bytes, forward_codec_request_bytes(&send.head));
    if (kind == 1)
        cr_assert_leq(out.used_bytes, forward_codec_request_bytes(&receive.head));
    if (kind == 4)
        cr_assert_leq(out.used_bytes, forward_codec_answer_bytes(&receive.head));
    return out.used_bytes;
}

Test(forward_codec, round_trips_and_cuts)
{
    struct decoded out;
    struct arena arena;
    struct mem mem;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, MIB(1));
    for (unsigned kind = 0; kind < 6; kind++) {
        size_t size_bytes = encode(kind);

        for (size_t cut = 0; cut < size_bytes; cut++)
            cr_assert_neq(decode(kind, bytes_make(wire, cut), &arena, &out), STATUS_OK,
                "kind %u cut at %zu", kind, cut);
        wire[size_bytes] = 0; /* a byte too many */
        cr_assert_neq(decode(kind, bytes_make(wire, size_bytes + 1), &arena, &out), STATUS_OK);
        cr_assert_eq(decode(kind, bytes_make(wire, size_bytes), &arena, &out), STATUS_OK);
        if (kind == 0) {
            cr_assert_eq(out.send.message_count, 2);
            check_message(&out.send.messages[1]);
        } else if (kind == 1) {
            cr_assert_eq(out.shard.value, 1);
            cr_assert_eq(out.receive.group_created_ms, 11);
            cr_assert_eq(out.receive.queue_step, 4);
            cr_assert_eq(out.receive.client, 19);
            cr_assert_eq(out.receive.renew_ms_max, 20);
            cr_assert_eq(out.receive.retry.attempt_max, 18);
            cr_assert(bytes_equal_text(out.receive.retry.topic_name, "orders"));
            cr_assert(bytes_equal(out.receive.filter.tags[1], keys[1]));
        } else if (kind == 2) {
            cr_assert_eq(out.receipt.head.kind, SHARD_OP_INVISIBLE);
            cr_assert_eq(out.receipt.offset, 5);
            cr_assert_eq(out.receipt.invisible_ms, 7);
        } else if (kind == 3) {
            cr_assert_eq(out.interest.filter.tag_count, 2);
        } else if (kind == 4) {
            check_message(&out.result.messages[0]);
            cr_assert_eq(out.result.epoch, 21);
            cr_assert_eq(out.result.messages[1].attempt, 15);
            cr_assert_eq(out.result.messages[1].offset, 14);
            cr_assert_eq(out.result.messages[1].invisible_until_ms, 16);
        } else {
            cr_assert_eq(out.send.first_offset, 5);
            cr_assert_eq(out.send.offsets[1], 9);
            cr_assert_eq(out.send.queue, 4);
            cr_assert_eq(out.send.store_time_ms, 6);
        }
    }
    arena_deinit(&arena);
    mem_deinit(&mem);
}

/* Numbers that its maker's limits forbid are refused, whatever the lengths say. */
Test(forward_codec, impossible_numbers)
{
    static const struct {
        unsigned kind;
        size_t at;
        uint8_t value;
    } cases[] = {
        { 0, 20, 0 }, { 0, 20, SEND_MESSAGES_MAX + 1 }, /* messages of a send */
        { 1, 32, 0 },                                   /* queue_step */
        { 1, 36, 0 }, { 1, 36, 33 },                    /* message_max */
        { 2, 40, 2 }, { 2, 40, 4 }, /* suspended, and no lite topic; neither an ack nor a change */
        { 4, 8, 0 }, { 4, 8, 3 },   /* more messages than were asked for */
        { 3, 24, 255 },             /* tags that are not there */
    };
    struct decoded out;
    struct arena arena;
    struct mem mem;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, MIB(1));
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        size_t size_bytes = encode(cases[i].kind);

        wire[cases[i].at] = cases[i].value;
        cr_assert_neq(decode(cases[i].kind, bytes_make(wire, size_bytes), &arena, &out), STATUS_OK,
            "case %u", i);
    }
    arena_deinit(&arena);
    mem_deinit(&mem);
}
