/* Goal: Apache's messages and tables are read exactly, and damaged ones are refused. Method: bytes
 * that are built by hand. */
#include "tools/mirror/apache/apache_message.h"
#include "tools/mirror/apache/tests/apache_fixture.h"
#include "tools/mirror/core/mirror_digest.h"

#define TEXT(text) BYTES_LITERAL(text)
#define EXPECT_TEXT(actual, expected)                                                              \
    cr_expect(bytes_equal_text(actual, expected), "%.*s", (int)(actual).size_bytes, (actual).base)

static struct mem mem;
static struct arena arena;
static uint8_t wire[BODY_BYTES_MAX + 4096];
static struct record_message stored;
static char why[MIRROR_TEXT_BYTES];

static void setup(void)
{
    mem_init(&mem, 0);
    arena_init(&arena, &mem, 1u << 20);
}

static void teardown(void)
{
    arena_deinit(&arena);
    mem_deinit(&mem);
}

TestSuite(apache_message, .init = setup, .fini = teardown);

static enum status convert(struct fixture_message input, enum mirror_kind kind)
{
    struct writer out = writer_make(wire, sizeof(wire));
    struct apache_message message;

    if (input.topic == NULL)
        input.topic = "t";
    apache_fixture_encode(&out, &input);
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(apache_message_next(&in, &message), STATUS_OK);
    cr_assert_eq(apache_message_next(&in, &message), STATUS_END);
    return apache_message_convert(&message, kind, TEXT("named"), &arena, &stored, why);
}

Test(apache_message, what_the_producer_gave_is_kept)
{
    const struct fixture_message input = {
        .properties =
            "UNIQ_KEY\1id\2TAGS\1tag\2KEYS\1k l\2__SHARDINGKEY\1s\2color\1red\2CLUSTER\1C",
        .body = TEXT("packed"),
        .offset = 9,
        .sys_flag = 0x201
    };

    cr_assert_eq(convert(input, MIRROR_TOPIC), STATUS_OK);
    EXPECT_TEXT(stored.message_id, "id");
    EXPECT_TEXT(stored.tag, "tag");
    EXPECT_TEXT(stored.message_group, "s");
    EXPECT_TEXT(stored.born_host, "10.0.0.7:4711");
    EXPECT_TEXT(stored.body, "packed");
    cr_assert(stored.key_count == 2 && stored.property_count == 1);
    EXPECT_TEXT(stored.keys[1], "l");
    EXPECT_TEXT(stored.properties[0].value, "red");
    cr_expect(stored.offset == 9 && stored.born_time_ms == 1000 && stored.store_time_ms == 2000);
    cr_expect(stored.classic.flag == 5 && stored.classic.reconsume_count == 3);
    cr_expect(stored.classic.codec == RECORD_CODEC_ZSTD && stored.classic.serial != 0);
    cr_expect(stored.message_type == META_TOPIC_FIFO && !stored.has_origin_topic);
}

Test(apache_message, a_due_or_committed_message_stays_visible)
{
    struct fixture_message input = { .properties =
                                         "DELAY\0013\2REAL_TOPIC\1t\2REAL_QID\0010\2"
                                         "TIMER_DELIVER_MS\00199999999999999\2POP_CK\1x\2" };

    cr_assert_eq(convert(input, MIRROR_TOPIC), STATUS_OK);
    cr_expect(stored.delivery_time_ms == 0 && stored.property_count == 3);
    EXPECT_TEXT(stored.properties[2].key, "REAL_TOPIC");
    EXPECT_TEXT(stored.properties[0].key, "DELAY");
    EXPECT_TEXT(stored.properties[0].value, "3");
    struct record_message older = stored;
    older.property_count = 0;
    cr_expect_eq(mirror_digest(&stored), mirror_digest(&older), "an older copy still matches");
    cr_expect_eq(stored.message_type, META_TOPIC_NORMAL);
    input = (struct fixture_message){ .properties = "TRAN_MSG\1true\2PGROUP\1p\2", .sys_flag = 8 };
    cr_assert_eq(convert(input, MIRROR_TOPIC), STATUS_OK);
    cr_expect(stored.message_type == META_TOPIC_TRANSACTION && stored.classic.producer_group == 0);
}

Test(apache_message, ipv6_hosts_long_topics_and_missing_ids)
{
    const struct fixture_message input = {
        .properties = "", .sys_flag = 0x30, .has_long_topic = true
    };

    cr_assert_eq(convert(input, MIRROR_TOPIC), STATUS_OK);
    EXPECT_TEXT(stored.born_host, "[2001:db8::a00:7]:4711");
    EXPECT_TEXT(stored.message_id, "20010DB800000000000000000A000007000012670000000000001234");
}

Test(apache_message, a_long_id_stays_a_property)
{
    char properties[400] = "UNIQ_KEY\1";

    memset(properties + strlen(properties), 'k', 300);
    cr_assert_eq(convert((struct fixture_message){ .properties = properties }, MIRROR_TOPIC),
        STATUS_OK, "%s", why);
    cr_expect_eq(stored.message_id.size_bytes, 32);
    cr_assert_eq(stored.property_count, 1);
    EXPECT_TEXT(stored.properties[0].key, "UNIQ_KEY");
    cr_expect_eq(stored.properties[0].value.size_bytes, 300);
}

Test(apache_message, the_fields_of_a_grpc_producer_come_back)
{
    const struct fixture_message input = { .properties = "__BORNHOST\1web-1\2TRACE_CONTEXT\1ctx\2",
        .body = TEXT("\x1f\x8b\x08\0\0\0\0\0\0\x03\x03\0\0\0\0\0\0\0\0\0"),
        .sys_flag = 1 };

    cr_assert_eq(convert(input, MIRROR_TOPIC), STATUS_OK);
    EXPECT_TEXT(stored.born_host, "web-1");
    EXPECT_TEXT(stored.trace_context, "ctx");
    cr_expect(stored.has_trace_context && stored.property_count == 0);
    cr_expect(stored.body_encoding == 2 && stored.classic.codec == RECORD_CODEC_NONE);
}

Test(apache_message, only_retries_and_dead_letters_name_a_first_topic)
{
    const struct fixture_message retry = { .properties = "RETRY_TOPIC\1first\2" };

    cr_assert_eq(convert(retry, MIRROR_DEAD), STATUS_OK);
    EXPECT_TEXT(stored.origin_topic, "first");
    cr_expect(stored.has_origin_topic);
    cr_assert_eq(convert(retry, MIRROR_TOPIC), STATUS_OK);
    cr_expect(!stored.has_origin_topic && stored.origin_topic.size_bytes == 0);
    cr_assert_eq(convert((struct fixture_message){ .properties = "" }, MIRROR_RETRY), STATUS_OK);
    EXPECT_TEXT(stored.origin_topic, "named");
}

Test(apache_message, a_dead_letter_of_a_pop_consumer_names_its_first_topic)
{
    static const char *const rows[][2] = { { "RETRY_TOPIC\1%RETRY%a_b_c_d", "c_d" },
        { "RETRY_TOPIC\1%RETRY%a_b+c_d", "c_d" }, { "RETRY_TOPIC\1a_b_c", "a_b_c" },
        { "RETRY_TOPIC\1%RETRY%a_b", "%RETRY%a_b" }, { "RETRY_TOPIC\1%RETRY%a_b_", "%RETRY%a_b_" },
        { "RETRY_TOPIC\1%RETRY%a_bc_d", "%RETRY%a_bc_d" } };

    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        const struct fixture_message letter = { .topic = "%DLQ%a_b", .properties = rows[i][0] };

        cr_assert_eq(convert(letter, MIRROR_DEAD), STATUS_OK);
        cr_expect(bytes_equal_text(stored.origin_topic, rows[i][1]), "row %zu", i);
    }
}

Test(apache_message, what_cannot_be_stored_is_refused)
{
    static uint8_t large[BODY_BYTES_MAX + 1];
    const struct fixture_message damaged[] = { { .properties = "", .has_wrong_crc = true },
        { .properties = "a\1\xff" }, { .properties = "__BORNHOST\1\xff" },
        { .properties = "", .sys_flag = 0x701 }, { .properties = "", .sys_flag = 0x80 } };

    for (size_t i = 0; i < ARRAY_COUNT(damaged); i++)
        cr_expect_eq(convert(damaged[i], MIRROR_TOPIC), STATUS_CORRUPT, "case %zu", i);
    const struct fixture_message input = { .properties = "", .body = { large, sizeof(large) } };
    cr_expect_eq(convert(input, MIRROR_TOPIC), STATUS_TOO_LARGE);
}

Test(apache_message, every_cut_of_a_message_is_invalid)
{
    struct writer out = writer_make(wire, sizeof(wire));
    struct apache_message message;

    apache_fixture_encode(
        &out, &(struct fixture_message){ "t", "a\1b", TEXT("body"), .offset = 1 });
    for (size_t size_bytes = 1; size_bytes < out.used_bytes; size_bytes++) {
        struct reader in = { bytes_make(wire, size_bytes) };

        wire[3] = (uint8_t)size_bytes;
        cr_expect_eq(apache_message_next(&in, &message), STATUS_INVALID);
    }
}

Test(apache_message, json_with_bare_keys_is_read_and_every_cut_is_refused)
{
    struct bytes text = TEXT("{\"a\" : {0:\"x\\\"}\",{\"id\":[1,2]}:-7},\n\"b\":true}");
    struct apache_json_cursor at = apache_json_enter(apache_json_get(text, "a"));

    cr_assert(apache_json_is_object(text) && apache_json_is(text, "b", "true"));
    cr_assert(apache_json_next(&at));
    struct bytes unescaped = apache_json_text(at.value, &arena);
    EXPECT_TEXT(unescaped, "x\"}");
    cr_assert(apache_json_next(&at));
    cr_expect_eq(apache_json_count(apache_json_get(at.key, "id")), 2);
    EXPECT_TEXT(at.value, "-7");
    cr_expect_not(apache_json_next(&at));
    for (size_t size_bytes = 0; size_bytes < text.size_bytes; size_bytes++)
        cr_expect_not(apache_json_is_object(bytes_make(text.base, size_bytes)));
    cr_expect_not(apache_json_is_object(TEXT("{0:[[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]]}")));
}

Test(apache_message, retry_policies_addresses_and_versions)
{
    struct apache_group_row row = apache_tables_group(
        TEXT("{\"groupRetryPolicy\":{\"customizedRetryPolicy\":{\"next\":[500,500]}}}"));
    struct env_address address;
    char version[APACHE_VERSION_BYTES];

    cr_expect(row.settings.retry == META_RETRY_FIXED && row.settings.retry_fixed_ms == 500);
    cr_expect(row.settings.max_attempts == 17 && !row.has_other_retries);
    row = apache_tables_group(
        TEXT("{\"groupRetryPolicy\":{\"customizedRetryPolicy\":{\"next\":[500,900]}}}"));
    cr_expect(row.settings.retry == META_RETRY_LADDER && row.has_other_retries);
    row = apache_tables_group(TEXT("{\"retryMaxTimes\":2147483647}"));
    cr_expect(row.settings.max_attempts == 1000 && row.has_other_retries);

    cr_assert(apache_tables_address(TEXT("fd00:0:0:0:0:0:0:1:10911"), &address));
    cr_expect(strcmp(address.host, "fd00:0:0:0:0:0:0:1") == 0 && address.port == 10911);
    cr_expect_not(apache_tables_address(TEXT("host"), &address));
    apache_tables_version(479, version);
    cr_expect_str_eq(version, "5.3.3");
}
