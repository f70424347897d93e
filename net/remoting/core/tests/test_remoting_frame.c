/* Goal: frames are read as Apache's clients write them, and malformed ones are refused. Method:
 * bytes by hand. */
#include <criterion/criterion.h>

#include "base/prng.h"
#include "base/text.h"
#include "base/writer.h"
#include "net/remoting/core/remoting_frame.h"

static struct mem mem;
static struct arena arena;
static struct remoting_frame request;
static uint8_t frame[4096];

static void begin(void)
{
    mem_init(&mem, 0);
    arena_init(&arena, &mem, 8u << 20);
}

static void end(void)
{
    arena_deinit(&arena);
    mem_deinit(&mem);
}

TestSuite(remoting_frame, .init = begin, .fini = end);

static enum status decode(const char *header, const char *body)
{
    struct writer out = writer_make(frame, sizeof(frame));

    writer_u32_be(&out, (uint32_t)(4 + strlen(header) + strlen(body)));
    writer_u32_be(&out, (uint32_t)strlen(header));
    writer_bytes(&out, bytes_from_text(header));
    writer_bytes(&out, bytes_from_text(body));
    return remoting_frame_decode(frame, out.used_bytes, &arena, &request);
}

static bool signs(enum remoting_signing signing, const char *expected)
{
    struct bytes values;

    return remoting_frame_signed(&request, signing, &arena, &values) == STATUS_OK &&
           bytes_equal_text(values, expected);
}

/* C++ writes numbers without quotes, and ends with a line break. */
Test(remoting_frame, json_and_what_is_signed)
{
    cr_assert_eq(decode("{\"code\":105,\"language\":9,\"opaque\":-2147483648,\"new\":[1,{\"]\":2}],"
                        "\"extFields\":{\"topic\":\"T\",\"n\":-8,\"b\":true,\"Signature\":\"s\","
                        "\"AccessKey\":\"AK\",\"__ZONE_NAME\":\"z\",\"none\":null,"
                        "\"SecurityToken\":\"tok\"}, \"flag\" : 2}\n",
                     "body"),
        STATUS_OK);
    cr_expect(request.code == 105 && request.opaque == INT32_MIN && request.flags == 2);
    cr_expect_str_eq(remoting_language_name(request.language), "GO");
    cr_expect(bytes_equal_text(request.body, "body"));
    cr_expect_eq(remoting_frame_number(&request, "n", 0), -8);
    cr_expect(remoting_frame_bool(&request, "b"));
    cr_expect(signs(REMOTING_SIGNS_ALL, "AKtoktrue-8T"));
    cr_expect(signs(REMOTING_SIGNS_WITHOUT_TOKEN, "AKtrue-8T"));
    cr_expect(signs(REMOTING_SIGNS_MARKED_TOPIC, "AKtoktrue-8\1T"));
    cr_expect_not(signs(REMOTING_SIGNS_WITHOUT_QUERY_KIND, "AKtoktrue-8T"), "it has no such field");
}

Test(remoting_frame, escapes)
{
    cr_assert_eq(
        decode("{\"extFields\":{\"i\":\"a\\u0001\\\"\\n\\/\\u00e9\\u8BA2\\ud83d\\ude00\\ud83dx\"}}",
            ""),
        STATUS_OK);
    cr_expect(bytes_equal_text(remoting_frame_field(&request, "i"), "a\1\"\n/é订😀?x"));
}

Test(remoting_frame, a_repeated_field_is_signed_once)
{
    cr_assert_eq(decode("{\"extFields\":{\"a\":\"1\",\"b\":\"2\",\"a\":\"1\"}}", ""), STATUS_OK);
    cr_expect(signs(REMOTING_SIGNS_ALL, "12"));
}

Test(remoting_frame, malformed_json)
{
    static const char *const headers[] = { "{\"code\":15", "[]", "{\"code\":}", "{\"a\":1}x",
        "{\"a\":1,}", "{\"a\" 1}", "{\"a\":\"\\q\"}", "{\"a\":\"\\u00\"}", "{\"a\":\"open}",
        "{\"a\":[1}", "{\"extFields\":{\"k\":\"1\",\"k\":\"2\"}}",
        "{\"a\":[[[[[[[[[[[[[[[[[[[]]]]]]]]]]]]]]]]]]]}" };

    for (unsigned i = 0; i < ARRAY_COUNT(headers); i++)
        cr_expect_eq(decode(headers[i], ""), STATUS_INVALID, "%s", headers[i]);
}

/* Returns a text of plain characters, separators and characters that need escapes. */
static struct bytes random_text(struct prng *prng, char out[128])
{
    static const char *const pieces[] = { "a", "bc", "0123456789", "!", "#", "]", "\x7f", "\1",
        "\2", "\n", "\"", "\\", "é", ",", ":", " " };
    struct writer text = writer_make(out, 128);
    size_t kinds = prng_below(prng, 2) == 0 ? 7 : ARRAY_COUNT(pieces);

    for (uint64_t left = prng_below(prng, 12); left > 0; left--)
        writer_bytes(&text, bytes_from_text(pieces[prng_below(prng, kinds)]));
    return writer_slice(&text);
}

/* Goal: the paths that handle eight bytes at once lose nothing. Method: random values, with special
 * characters at every position of a word, are encoded and decoded again. */
Test(remoting_frame, json_round_trip)
{
    static const char *const keys[] = { "b", "a", "ab", "c", "", "properties" };
    char spaces[ARRAY_COUNT(keys)][128];
    struct remoting_out sent;
    struct prng prng;

    prng_init(&prng, 1);
    for (unsigned round = 0; round < 3000; round++) {
        struct writer out = writer_make(frame, sizeof(frame));

        remoting_out_init(&sent, 310);
        for (unsigned i = 0; i < round % (ARRAY_COUNT(keys) + 1); i++)
            remoting_out_put(&sent, keys[i], random_text(&prng, spaces[i]));
        remoting_frame_encode_head(&out, &sent, 1, 0, false);
        bool is_same = out.used_bytes <= remoting_frame_head_bytes(&sent);
        for (size_t at = REMOTING_PREFIX_BYTES; at < out.used_bytes; at++)
            is_same &= frame[at] >= ' ';
        is_same &= remoting_frame_decode(frame, out.used_bytes, &arena, &request) == STATUS_OK &&
                   request.field_count == sent.field_count;
        for (unsigned i = 0; is_same && i < sent.field_count; i++)
            is_same = keys[i][0] == 0 ? bytes_equal(request.fields[0].value, sent.fields[i].value)
                                      : bytes_equal(remoting_frame_field(&request, keys[i]),
                                            sent.fields[i].value);
        if (!is_same)
            cr_assert_fail("round %u", round);
    }
}

/* Goal: the fast path for plain members judges every input as the general path does. Method: a
 * space before each comma forces the general path. Both forms get the same damage. */
Test(remoting_frame, plain_members_match_the_general_path)
{
    static const char *const members[] = { "\"b\":\"1\"", "\"c\":\"\"", "\"\":\"x\"", "\"b\":\"2\"",
        "\"a\":\"long enough for a word\"", "\"d\":\"\\u0001\"", "\"\\u0065\":\"3\"", "\"f\":4",
        "\"g\":null", "\"h\" :\"5\"", "\"i\"\"6\"", "\"j\":", "\"k\":\"\\q\"", "" };
    struct prng prng;

    prng_init(&prng, 1);
    for (unsigned round = 0; round < 3000; round++) {
        const char *chosen[3];
        char header[256], seen[2][256];

        for (unsigned i = 0; i < ARRAY_COUNT(chosen); i++)
            chosen[i] = members[prng_below(&prng, ARRAY_COUNT(members))];
        size_t cut_bytes = round % 2 == 0 ? 0 : prng_below(&prng, strlen(chosen[2]) + 3);
        for (unsigned form = 0; form < 2; form++) {
            const char *comma = form == 0 ? "," : " ,";
            struct bytes values = BYTES_LITERAL("refused");

            (void)text_format(header, sizeof(header), "{\"extFields\":{%s%s%s%s%s}}", chosen[0],
                comma, chosen[1], comma, chosen[2]);
            header[strlen(header) - cut_bytes] = 0;
            if (decode(header, "\"}}") == STATUS_OK)
                cr_assert_eq(remoting_frame_signed(&request, REMOTING_SIGNS_ALL, &arena, &values),
                    STATUS_OK);
            (void)text_copy(seen[form], sizeof(seen[form]), values);
        }
        if (strcmp(seen[0], seen[1]) != 0)
            cr_assert_fail("%s: \"%s\" instead of \"%s\"", header, seen[0], seen[1]);
    }
}

Test(remoting_frame, an_answer_in_json)
{
    struct writer out = writer_make(frame, sizeof(frame));
    struct remoting_out answer;

    remoting_out_init(&answer, REMOTING_SYSTEM_BUSY);
    answer.remark = BYTES_LITERAL("\"a\\\né\xff");
    answer.body = BYTES_LITERAL("abc");
    remoting_out_put_number(&answer, "n", INT64_MIN);
    remoting_out_put(&answer, "t", BYTES_NONE);
    remoting_frame_encode_head(&out, &answer, INT32_MIN, REMOTING_FLAG_RESPONSE, false);
    cr_expect(bytes_equal_text(bytes_after(writer_slice(&out), 8),
        "{\"code\":2,\"language\":\"JAVA\",\"version\":479,\"opaque\":-2147483648,\"flag\":1,"
        "\"remark\":\"\\\"a\\\\\\u000aé?\",\"extFields\":{\"n\":\"-9223372036854775808\",\"t\":"
        "\"\"}}"));
    cr_expect_eq(frame[3], out.used_bytes - 4 + 3);
}

/* Apache's own classes made these bytes. */
Test(remoting_frame, binary)
{
    static const char hex[] =
        "0000002d0100002900690001df000000010000000000000000000000140005746f7069"
        "6300000009546f70696354657374";
    const size_t size_bytes = sizeof(hex) / 2;
    uint8_t again[256];
    struct writer out = writer_make(again, sizeof(again));
    struct remoting_prefix prefix;
    struct remoting_out same;

    cr_assert_eq(text_parse_hex(BYTES_LITERAL(hex), frame, size_bytes), STATUS_OK);
    cr_expect_eq(remoting_frame_prefix(bytes_make(frame, 7), &prefix), STATUS_AGAIN);
    cr_assert_eq(remoting_frame_prefix(bytes_make(frame, 8), &prefix), STATUS_OK);
    cr_assert_eq(prefix.frame_bytes, size_bytes);
    cr_assert_eq(remoting_frame_decode(frame, size_bytes, &arena, &request), STATUS_OK);
    cr_expect(request.is_binary && request.code == 105 && request.opaque == 1);
    cr_expect(bytes_equal_text(remoting_frame_field(&request, "topic"), "TopicTest"));
    remoting_out_init(&same, 105);
    remoting_out_put(&same, "topic", BYTES_LITERAL("TopicTest"));
    remoting_frame_encode_head(&out, &same, 1, 0, true);
    cr_expect(bytes_equal(writer_slice(&out), bytes_make(frame, size_bytes)));
    frame[size_bytes - 10]++; /* the value is longer than the fields */
    cr_expect_eq(remoting_frame_decode(frame, size_bytes, &arena, &request), STATUS_INVALID);
    frame[4] = 2;
    cr_expect_eq(remoting_frame_prefix(bytes_make(frame, 8), &prefix), STATUS_INVALID);
}

Test(remoting_frame, limits)
{
    static const char *const prefixes[] = { "\1\0\0\0\0\0\0\x20", "\0\x40\0\0\0\x04\0\x01",
        "\0\0\0\x20\0\0\0\x1d" };
    char header[2048] = "{\"extFields\":{\"a\":1";
    struct remoting_prefix prefix;

    for (unsigned i = 1; i <= REMOTING_FIELDS_MAX; i++) {
        size_t used = strlen(header);

        (void)text_format(header + used, sizeof(header) - used, ",\"k%u\":1}}", i);
        cr_assert_eq(decode(header, ""), i < REMOTING_FIELDS_MAX ? STATUS_OK : STATUS_INVALID);
        header[strlen(header) - 2] = 0;
    }
    for (unsigned i = 0; i < ARRAY_COUNT(prefixes); i++)
        cr_expect_eq(remoting_frame_prefix(bytes_make(prefixes[i], 8), &prefix), STATUS_INVALID);
}

/* The fields are a map at Apache's broker, so only the names around them are matched loosely. */
Test(remoting_frame, names_of_a_json_header_may_have_any_letter_case)
{
    cr_assert_eq(decode("{\"Code\":105,\"LANGUAGE\":\"go\",\"Opaque\":7,\"Flag\":2,\"Version\":9,"
                        "\"Remark\":\"r\",\"ext_fields\":{\"topic\":\"T\",\"QueueId\":1},"
                        "\"codes\":1,\"cod\":2,\"\":3,\"_\":4}",
                     ""),
        STATUS_OK);
    cr_expect(request.code == 105 && request.opaque == 7 && request.flags == 2);
    cr_expect(request.language == REMOTING_LANGUAGE_GO && request.version == 9);
    cr_expect(bytes_equal_text(request.remark, "r"));
    cr_expect(bytes_equal_text(remoting_frame_field(&request, "topic"), "T"));
    cr_expect_eq(remoting_frame_field(&request, "queueId").size_bytes, 0);
}

static bool skim(int code, const char *topic, int flag, const char *language, const char *opaque,
    struct remoting_skim *out)
{
    char header[512];

    (void)text_format(header, sizeof(header),
        "{\"code\":%d,\"extFields\":{\"a\":\"g\",\"i\":\"k\\u0001,\\\"b\\\":\\\"x\\\",\\\"g\\\":"
        "\\\"7\","
        "\"b\":\"%s\",\"c\":\"TBW102\",\"g\":\"1700000000123\",\"h\":\"0\"},\"flag\":%d,"
        "\"language\":\"%s\",\"opaque\":%s,\"serializeTypeCurrentRPC\":\"JSON\",\"version\":479}",
        code, topic, flag, language, opaque);
    cr_assert(decode(header, "") == STATUS_OK || strlen(opaque) > 10);
    return remoting_skim_send(bytes_from_text(header), out);
}

Test(remoting_frame, a_skim_agrees_with_the_decoder_or_gives_up)
{
    struct remoting_skim found;

    cr_assert(skim(310, "orders", 0, "JAVA", "-42", &found));
    cr_expect_eq(found.opaque, request.opaque);
    cr_expect_eq(found.born_ms, 1700000000123);
    cr_expect_not(skim(310, "%RETRY%g", 0, "JAVA", "1", &found), "a consumer's retry");
    cr_expect_not(skim(310, "\\u0025RETRY%g", 0, "JAVA", "1", &found));
    cr_expect_not(skim(310, "orders", 2, "JAVA", "1", &found), "a one-way send");
    cr_expect_not(skim(310, "orders", 0, "GO", "1", &found));
    cr_expect_not(skim(325, "orders", 0, "JAVA", "1", &found), "a reply");
    cr_expect_not(skim(310, "orders", 0, "JAVA", "99999999999", &found));
}
