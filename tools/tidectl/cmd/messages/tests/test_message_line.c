/* Goal: a message survives its line, and a bad line gets an error that names its cause.
 * Method: messages and lines made by hand. */
#include "tools/tidectl/cmd/messages/message_line.h"

#include <criterion/criterion.h>

#include "net/body_codec.h"
#include "net/proto/meta_rpc.h"

static struct mem mem;
static struct arena arena;
static struct message_line line;
static char error[MESSAGE_LINE_ERROR_BYTES];

static void setup(void)
{
    mem_init(&mem, 0);
    arena_init(&arena, &mem, 32u << 20);
}

static void teardown(void)
{
    arena_deinit(&arena);
    mem_deinit(&mem);
}

TestSuite(message_line, .init = setup, .fini = teardown);

static bool parses(const char *text)
{
    return message_line_parse(bytes_from_text(text), &arena, &line, error) == STATUS_OK;
}

static void round_trip(const struct record_message *message)
{
    char *text = message_line_format(&mem, message);

    cr_assert(parses(text), "%s", error);
    mem_free(&mem, text);
}

Test(message_line, keeps_every_field_and_every_byte)
{
    const struct bytes keys[] = { BYTES_LITERAL("a b"), BYTES_LITERAL("订单") };
    const struct record_property properties[] = { { BYTES_LITERAL("z"), BYTES_LITERAL("\"") },
        { BYTES_LITERAL("a"), BYTES_LITERAL("") } };
    uint8_t body[256];

    for (size_t i = 0; i < sizeof(body); i++)
        body[i] = (uint8_t)(255 - i);
    for (size_t size_bytes = sizeof(body) - 2; size_bytes <= sizeof(body); size_bytes++) {
        round_trip(&(struct record_message){ .message_type = META_TOPIC_DELAY,
            .message_id = BYTES_LITERAL("01AB"),
            .queue = 5,
            .born_time_ms = 1798000000123,
            .delivery_time_ms = 1798000060001,
            .has_tag = true,
            .tag = BYTES_LITERAL("new"),
            .keys = keys,
            .key_count = 2,
            .properties = properties,
            .property_count = 2,
            .classic = { .serial = 9, .flag = 3 },
            .body = bytes_make(body, size_bytes) });
        cr_expect(bytes_equal(line.message.body, bytes_make(body, size_bytes)));
    }
    cr_expect(line.has_queue && line.queue == 5 && line.is_classic);
    cr_expect(line.message.message_type == META_TOPIC_DELAY && line.message.classic.flag == 3);
    cr_expect(line.message.born_time_ms == 1798000000123);
    cr_expect(line.message.delivery_time_ms == 1798000060001);
    cr_expect(bytes_equal(line.message.message_id, BYTES_LITERAL("01AB")));
    cr_expect(bytes_equal(line.message.tag, BYTES_LITERAL("new")));
    cr_assert(line.message.key_count == 2 && line.message.property_count == 2);
    cr_expect(bytes_equal(line.message.keys[1], keys[1]));
    cr_expect(bytes_equal(line.message.properties[0].value, properties[0].value));
}

Test(message_line, has_the_body_that_a_classic_application_wrote)
{
    const struct bytes plain = BYTES_LITERAL("order order order order");
    struct body_buffer packed;

    cr_assert_eq(body_codec_pack(&mem, BODY_CODEC_ZLIB, plain, &packed), STATUS_OK);
    round_trip(&(struct record_message){ .message_type = META_TOPIC_NORMAL,
        .classic = { .serial = 1, .codec = RECORD_CODEC_ZLIB },
        .body = bytes_make(packed.base, packed.size_bytes) });
    cr_expect(bytes_equal(line.message.body, plain));
    mem_free(&mem, packed.base);
}

Test(message_line, the_largest_bodies_fit_the_limit_of_a_line)
{
    static uint8_t body[BODY_BYTES_MAX];
    static const uint8_t fills[] = { '"', 1 };

    for (size_t i = 0; i < sizeof(fills); i++) {
        memset(body, fills[i], sizeof(body));
        round_trip(&(struct record_message){
            .message_type = META_TOPIC_NORMAL, .body = bytes_make(body, sizeof(body)) });
        cr_expect(bytes_equal(line.message.body, bytes_make(body, sizeof(body))));
    }
}

Test(message_line, a_tag_that_is_no_text_is_not_changed_silently)
{
    cr_expect_null(message_line_format(
        &mem, &(struct record_message){ .has_tag = true, .tag = BYTES_LITERAL("\xff") }));
}

Test(message_line, reads_what_people_write)
{
    cr_assert(parses("\xEF\xBB\xBF { \"type\": \"Fifo\", \"messageGroup\": \"g\", \"tag\": null, "
                     "\"properties\": {\"n\": 7}, \"bodyBase64\": \"-_8\"} \t"));
    cr_expect(line.message.message_type == META_TOPIC_FIFO && !line.message.has_tag);
    cr_expect(bytes_equal(line.message.properties[0].value, BYTES_LITERAL("7")));
    cr_expect(bytes_equal(line.message.body, BYTES_LITERAL("\xfb\xff")));
    cr_assert(parses("{\"priority\": 0, \"body\": \"[[[{\\\"\"}"));
    cr_expect(line.message.message_type == META_TOPIC_PRIORITY && !line.has_type);
    cr_expect(message_line_is_empty(BYTES_LITERAL(" \t")));
    cr_expect(message_line_is_empty(BYTES_LITERAL("\xEF\xBB\xBF# orders")));
    cr_expect(message_line_is_empty(BYTES_LITERAL("  // orders")));
    cr_expect_not(message_line_is_empty(BYTES_LITERAL("/")));
}

Test(message_line, names_what_is_wrong)
{
    static const char *const cases[][2] = {
        { "[{\"body\": \"x\"}]", "one JSON object" },
        { "{\"body\": \"x\"", "invalid JSON" },
        { "{\"body\": \"x\", \"body\": \"y\"}", "duplicate" },
        { "{\"body\": \"\\u0000\"}", "write such a body as" },
        { "{\"tag\": \"x\"}", "either \"body\" or" },
        { "{\"body\": \"x\", \"bodyBase64\": \"eA\"}", "either \"body\" or" },
        { "{\"body\": \"\"}", "no body" },
        { "{\"body\": {\"a\": 1}}", "\"body\" must be a string" },
        { "{\"body\": {\"a\": [1]}}", "nested deeper" },
        { "{\"bodyBase64\": \"eA=x\"}", "not valid base64" },
        { "{\"bodyBase64\": \"eAeAe\"}", "not valid base64" },
        { "{\"body\": \"x\", \"key\": \"k\"}", "\"key\" is unknown" },
        { "{\"bodyBegin\": \"x\"}", "\"bodyBegin\" is unknown" },
        { "{\"body\": \"x\", \"keys\": \"k\"}", "array of strings" },
        { "{\"body\": \"x\", \"keys\": [1]}", "array of strings" },
        { "{\"body\": \"x\", \"properties\": {\"a\": 1.5}}", "object of strings" },
        { "{\"body\": \"x\", \"type\": \"ordered\"}", "is not a type" },
        { "{\"body\": \"x\", \"type\": \"fifo\"}", "needs \"messageGroup\"" },
        { "{\"body\": \"x\", \"messageGroup\": \"g\", \"priority\": 1}", "cannot have" },
        { "{\"body\": \"x\", \"priority\": -1}", "whole number" },
        { "{\"body\": \"x\", \"deliveryTime\": \"-5m\"}", "must be a time" },
        { "{\"body\": \"x\", \"classic\": \"yes\"}", "true or false" },
        { "{\"body\": \"x\", \"tag\": \"a|b\"}", "a tag must not" },
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        cr_expect_not(parses(cases[i][0]), "%s", cases[i][0]);
        cr_expect_not_null(strstr(error, cases[i][1]), "%s: %s", cases[i][0], error);
    }
}
