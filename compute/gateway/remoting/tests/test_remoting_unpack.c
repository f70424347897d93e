/* Goal: a compressed body is readable for consumers of both protocols, and a bad one is delivered
 * as it is. Method: bodies that the libraries' own encoders made, through a node with shards in
 * memory. */
#include "compute/broker/consume/unpack.h"
#include "compute/gateway/remoting/tests/classic_fixture.h"

#define PLAIN_BYTES 300 /* "hello " 50 times */

static const char *const packed_hex[] = { [BODY_CODEC_ZLIB] =
                                              "789ccb48cdc9c957c81825892001e7aa6e29",
    [BODY_CODEC_LZ4] = "04224d18604082110000006f68656c6c6f200600ff0f50656c6c6f2000000000",
    [BODY_CODEC_ZSTD] = "28b52ffd602c006d00003068656c6c6f20010023514b11",
    [BODY_CODEC_GZIP] = "1f8b0800000000000203cb48cdc9c957c81825892001c14842592c010000" };

TestSuite(remoting_unpack, .init = classic_begin, .fini = classic_end);

static struct bytes packed(int codec)
{
    size_t size_bytes = strlen(packed_hex[codec]) / 2;
    void *base = arena_alloc(&classic.r.arena, size_bytes);

    cr_assert_eq(text_parse_hex(bytes_from_text(packed_hex[codec]), base, size_bytes), STATUS_OK);
    return bytes_make(base, size_bytes);
}

static void send_compressed(struct bytes body)
{
    cr_assert_eq(classic_call((struct classic_request){ .code = 310,
                     .access_key = "AK",
                     .fields = { "b", "one", "e", "0", "f", "1" },
                     .body = (const char *)body.base,
                     .body_bytes = body.size_bytes }),
        0);
}

static V2(Message) * message_of(const struct asked *asked, unsigned index)
{
    return ((V2(ReceiveMessageResponse) *)asked_unpack(
                asked, 1 + index, &apache__rocketmq__v2__receive_message_response__descriptor))
        ->message;
}

Test(remoting_unpack, limits_and_damage)
{
    struct mem *mem = classic.r.fixture.client->mem;
    struct body_buffer plain;

    for (int codec = BODY_CODEC_ZLIB; codec <= BODY_CODEC_GZIP; codec++) {
        struct bytes body = packed(codec);

        cr_expect_eq((int)body_codec_of(body), codec);
        cr_assert_eq(body_codec_unpack(mem, body, PLAIN_BYTES, &plain), STATUS_OK);
        cr_expect(plain.size_bytes == PLAIN_BYTES && memcmp(plain.base + 294, "hello ", 6) == 0);
        mem_free(mem, plain.base);
        cr_expect_eq(body_codec_unpack(mem, body, PLAIN_BYTES - 1, &plain), STATUS_TOO_LARGE);
        body.size_bytes--;
        cr_expect_eq(body_codec_unpack(mem, body, PLAIN_BYTES, &plain), STATUS_CORRUPT);
    }
}

Test(remoting_unpack, from_classic_to_grpc)
{
    struct asked asked;

    for (int codec = BODY_CODEC_ZLIB; codec <= BODY_CODEC_ZSTD; codec++)
        send_compressed(packed(codec));
    send_compressed(BYTES_LITERAL("not compressed"));
    ask(&classic.r, &asked, "ReceiveMessage", &make_receive(&classic.r, "one", "g", 4)->base);
    cr_assert_eq(asked_code(&asked, 0), 20000);
    for (unsigned i = 0; i < 3; i++)
        cr_expect_eq(message_of(&asked, i)->body.len, PLAIN_BYTES);
    cr_expect_eq(message_of(&asked, 3)->body.len, strlen("not compressed"));
    cr_expect_eq(classic.r.node->broker.metrics->unpack_failed_count, 1);
}

Test(remoting_unpack, an_answer_beyond_the_budget_stays_compressed)
{
    struct mem *mem = classic.r.fixture.client->mem;
    const size_t size_bytes = UNPACK_PLAIN_BYTES / 2 + 1;
    uint8_t *zeroes = (uint8_t *)mem_alloc(mem, size_bytes);
    struct body_buffer body;
    struct asked asked;

    cr_assert_eq(
        body_codec_pack(mem, BODY_CODEC_ZLIB, bytes_make(zeroes, size_bytes), &body), STATUS_OK);
    for (unsigned i = 0; i < 2; i++)
        send_compressed(bytes_make(body.base, body.size_bytes));
    ask(&classic.r, &asked, "ReceiveMessage", &make_receive(&classic.r, "one", "g", 2)->base);
    cr_expect_eq(message_of(&asked, 0)->body.len, size_bytes);
    V2(Message) *second = message_of(&asked, 1);
    cr_expect_eq(second->system_properties->body_encoding, V2_ENUM(ENCODING__GZIP));
    cr_expect_eq(body_codec_of(bytes_make(second->body.data, second->body.len)), BODY_CODEC_GZIP);
    mem_free(mem, body.base);
    mem_free(mem, zeroes);
}

Test(remoting_unpack, from_grpc_to_classic)
{
    V2(Message) *message = make_message(&classic.r, "one", "x");
    struct bytes body = packed(BODY_CODEC_GZIP);
    struct asked asked;

    message->body = (ProtobufCBinaryData){ body.size_bytes, (uint8_t *)(uintptr_t)body.base };
    message->system_properties->body_encoding = V2_ENUM(ENCODING__GZIP);
    ask(&classic.r, &asked, "SendMessage", &make_send(&classic.r, message)->base);
    cr_assert_eq(classic_call((struct classic_request){ .code = 11,
                     .access_key = "AK",
                     .fields = { "consumerGroup", "g", "queueId", "0", "queueOffset", "0", "topic",
                         "one" } }),
        0);
    CLASSIC_EXPECT_HAS("hello hello \3one");
    CLASSIC_EXPECT_FIELD("nextBeginOffset", "1");
    const uint8_t *first = classic.heard.body.base;
    cr_expect_eq((size_t)(first[2] << 8 | first[3]), classic.heard.body.size_bytes);
    cr_expect_eq(memcmp(first + 36, "\0\0\0\0", 4), 0, "its sysFlag names no compression");
    cr_expect_eq(first[86] << 8 | first[87], PLAIN_BYTES);
}
