/* Goal: gRPC clients can use what classic clients have made: MIXED topics, and messages that have
 * no encoding and whose texts are not UTF-8. Method: requests to the fixture's node. */
#include <apache/rocketmq/v2/admin.pb-c.h>
#include <criterion/criterion.h>

#include "compute/gateway/grpc/grpc_private.h"
#include "compute/tests/compute_fixture.h"
#include "net/proto/format.h"

static struct compute_fixture r;
static struct asked asked;

static void set_up(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    compute_fixture_format(FORMAT_CLASSIC);
    compute_fixture_topic("mixed", 190, META_TOPIC_MIXED, META_PERM_READ_WRITE, 4);
    compute_fixture_run_ms(&r, 50);
}

static void tear_down(void)
{
    compute_fixture_close(&r);
}

Test(grpc_mixed, a_route_accepts_four_types, .init = set_up, .fini = tear_down)
{
    V2(QueryRouteRequest) request = V2_INIT(QUERY_ROUTE_REQUEST);

    request.topic = make_resource(&r, "mixed");
    ask(&r, &asked, "QueryRoute", &request.base);
    const V2(QueryRouteResponse) *route = (const V2(QueryRouteResponse) *)asked_unpack(
        &asked, 0, PB_DESCRIPTOR(query_route_response));
    cr_assert_eq(route->n_message_queues, 4);
    for (size_t i = 0; i < route->n_message_queues; i++) {
        cr_assert_eq(route->message_queues[i]->n_accept_message_types, 4);
        for (int k = 0; k < 4; k++)
            cr_expect_eq((int)route->message_queues[i]->accept_message_types[k], k + 1);
    }
}

Test(grpc_mixed, the_admin_api_names_no_type, .init = set_up, .fini = tear_down)
{
    V2(DescribeTopicStatusRequest) request = V2_INIT(DESCRIBE_TOPIC_STATUS_REQUEST);
    V2(AdminSendMessageRequest) send = V2_INIT(ADMIN_SEND_MESSAGE_REQUEST);

    request.topic = send.topic = make_resource(&r, "mixed");
    ask(&r, &asked, "Admin/DescribeTopicStatus", &request.base);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    const V2(DescribeTopicStatusResponse) *status =
        (const V2(DescribeTopicStatusResponse) *)asked_unpack(
            &asked, 0, PB_DESCRIPTOR(describe_topic_status_response));
    cr_expect_eq((int)status->topic_message_type, 0);
    send.system_properties = make_message(&r, "mixed", "x")->system_properties;
    send.system_properties->message_type = V2_ENUM(MESSAGE_TYPE__TRANSACTION);
    ask(&r, &asked, "Admin/AdminSendMessage", &send.base);
    cr_expect_not_null(strstr(asked_message(&asked, 0), "no producer would commit"));
}

Test(grpc_mixed, a_classic_message_becomes_valid_protobuf, .init = set_up, .fini = tear_down)
{
    struct record_property property = { BYTES_LITERAL("k"), BYTES_LITERAL("\xff\xc3\xa4\xc3") };
    const struct record_message stored = { .message_id = BYTES_LITERAL("id"),
        .message_type = META_TOPIC_DELAY,
        .body = BYTES_LITERAL("body"),
        .properties = &property,
        .property_count = 1,
        .classic.serial = 1 };
    struct grpc_op op = { .base.broker = &r.node->broker };
    const V2(Message) *message = grpc_messages_make(&op, &r.arena, &stored);

    cr_expect_str_eq(message->user_properties[0]->value, "?\xc3\xa4?");
    cr_expect_eq((int)message->system_properties->body_encoding, (int)V2_ENUM(ENCODING__IDENTITY));
    cr_expect_eq((int)message->system_properties->message_type, (int)V2_ENUM(MESSAGE_TYPE__DELAY));
}
