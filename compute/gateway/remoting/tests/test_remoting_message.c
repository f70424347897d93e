/* Goal: a classic message keeps all that its producer gave it, in the bytes that clients expect.
 * Method: known bytes, and tables. */
#include <criterion/criterion.h>

#include "base/text.h"
#include "compute/gateway/remoting/message/remoting_encode.h"
#include "compute/gateway/remoting/message/remoting_intake.h"
#include "net/proto/meta_rpc.h"

#define NOW_MS 1000000u

static struct mem mem;
static struct arena arena;
static struct record_message message;
static struct refusal why;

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

TestSuite(remoting_message, .init = begin, .fini = end);

/* `text` has '=' and ';' in place of the separators. */
static bool read_properties(const char *text)
{
    struct bytes copy = arena_copy(&arena, bytes_from_text(text));

    for (uint8_t *at = (uint8_t *)(uintptr_t)copy.base; *at != 0; at++)
        *at = *at == '=' ? 1 : *at == ';' ? 2 : *at;
    message = (struct record_message){ 0 };
    const struct remoting_reading reading = { .now_ms = NOW_MS, .topic = BYTES_LITERAL("orders") };

    return remoting_message_read_properties(copy, &reading, &arena, &message, &why);
}

static struct bytes encode(const struct remoting_delivery *delivery)
{
    size_t size_bytes = remoting_message_bytes(delivery, &message);
    struct writer out = writer_make(arena_space(&arena, size_bytes), size_bytes);

    (void)remoting_message_encode(&out, delivery, &message);
    cr_assert_not(out.failed);
    return writer_slice(&out);
}

Test(remoting_message, system_properties_become_fields)
{
    cr_assert(
        read_properties("KEYS=a b;UNIQ_KEY=id;empty=;lone;WAIT=true;TAGS=t;x=1;POP_CK=f;y=2"));
    cr_expect(bytes_equal_text(message.message_id, "id") && bytes_equal_text(message.tag, "t"));
    cr_assert_eq(message.key_count, 2);
    cr_expect(bytes_equal_text(message.keys[1], "b"));
    cr_assert_eq(message.property_count, 2);
    cr_expect(bytes_equal_text(message.properties[1].value, "2"));
    cr_expect_not(read_properties("x=\xff"));
}

Test(remoting_message, types_and_delays)
{
    static const struct {
        const char *properties;
        uint8_t type; /* 0: it is refused */
        uint64_t time_ms;
    } cases[] = {
        { "", META_TOPIC_NORMAL, 0 },
        { "__SHARDINGKEY=k", META_TOPIC_FIFO, 0 },
        { "SHARDING_KEY=k", META_TOPIC_FIFO, 0 },
        { "DELAY=2;__SHARDINGKEY=k", META_TOPIC_DELAY, NOW_MS + 5000 },
        { "DELAY=99;TIMER_DELAY_MS=7", META_TOPIC_DELAY, NOW_MS + 7200000 },
        { "DELAY=0;TIMER_DELAY_MS=7", META_TOPIC_DELAY, NOW_MS + 7 },
        { "TIMER_DELAY_SEC=3", META_TOPIC_DELAY, NOW_MS + 3000 },
        { "__STARTDELIVERTIME=1000001", META_TOPIC_DELAY, NOW_MS + 1 },
        { "TIMER_DELIVER_MS=5", META_TOPIC_NORMAL, 0 },
        { "TIMER_DELAY_SEC=soon", 0, 0 },
        { "TIMER_DELIVER_MS=5;__STARTDELIVERTIME=soon", META_TOPIC_NORMAL, 0 },
        /* A received message is sent again: to its own topic, as it is, and with a new delay. */
        { "TIMER_DELAY_SEC=3;TIMER_ENQUEUE_MS=5;TIMER_OUT_MS=3005;REAL_TOPIC=orders",
            META_TOPIC_DELAY, NOW_MS + 3000 },
        { "TIMER_DELAY_SEC=3;TIMER_ENQUEUE_MS=5;TIMER_OUT_MS=3005", META_TOPIC_NORMAL, 0 },
        { "TIMER_DELAY_SEC=4;TIMER_ENQUEUE_MS=5;TIMER_OUT_MS=3005", META_TOPIC_DELAY,
            NOW_MS + 4000 },
        { "TRAN_MSG=true;PGROUP=p;DELAY=3", META_TOPIC_TRANSACTION, 0 },
        { "TRAN_MSG=true;PGROUP=p;CHECK_IMMUNITY_TIME_IN_SECONDS=2", META_TOPIC_TRANSACTION, 2000 },
        { "TRAN_MSG=true", 0, 0 },
    };

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        cr_assert_eq(read_properties(cases[i].properties), cases[i].type != 0, "case %u", i);
        cr_expect(cases[i].type == 0 || (message.message_type == cases[i].type &&
                                            message.delivery_time_ms == cases[i].time_ms),
            "case %u", i);
    }
}

/* Returns the properties that a consumer gets with the message. */
static struct bytes delivered(void)
{
    message.classic.serial = 1;
    return bytes_after(encode(&(struct remoting_delivery){ .topic_name = BYTES_LITERAL("t") }), 92);
}

Test(remoting_message, a_consumer_reads_each_property_once_and_as_it_was_sent)
{
    static const struct {
        const char *properties, *key, *value;
    } cases[] = {
        { "DELAY=2", "DELAY", "2" },
        { "DELAY=0", "DELAY", "0" },
        { "DELAY=2;TIMER_DELAY_SEC=3", "TIMER_DELAY_SEC", "" },
        { "TIMER_DELAY_SEC=3", "TIMER_DELAY_SEC", "3" },
        { "TIMER_DELAY_MS=7;TIMER_OUT_MS=1", "TIMER_OUT_MS", "1000007" },
        { "TIMER_DELIVER_MS=5", "TIMER_DELIVER_MS", "5" },
        { "__STARTDELIVERTIME=1000001", "__STARTDELIVERTIME", "1000001" },
        { "KEYS= a  b ", "KEYS", " a  b " },
        { "KEYS= ", "KEYS", " " },
        { "WAIT=false", "WAIT", "false" },
        { "WAIT=true", "WAIT", "true" },
    };
    struct record_property property;

    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        unsigned count = 0;

        cr_assert(read_properties(cases[i].properties));
        for (struct bytes rest = delivered(); remoting_property_next(&rest, &property);) {
            if (!bytes_equal_text(property.key, cases[i].key))
                continue;
            cr_expect(bytes_equal_text(property.value, cases[i].value), "case %u", i);
            count++;
        }
        cr_expect_eq(count, cases[i].value[0] != 0, "case %u", i);
    }
}

Test(remoting_message, a_long_id_is_stored_as_a_hash)
{
    char text[400] = "UNIQ_KEY=", hash[REMOTING_ID_BYTES];
    struct bytes id = bytes_make(memset(text + strlen(text), 'k', 256), 256);

    cr_assert(read_properties(text));
    cr_expect(bytes_equal(message.message_id, remoting_message_stored_id(id, hash)));
    cr_expect_eq(message.message_id.size_bytes, 32);
    cr_expect(bytes_equal(remoting_property_find(delivered(), "UNIQ_KEY"), id));
    cr_expect_eq(remoting_message_stored_id(bytes_after(id, 1), hash).size_bytes, 255);
}

Test(remoting_message, a_delay_takes_no_message_beyond_the_limits)
{
    char *text = (char *)arena_alloc(&arena, REMOTING_PROPERTIES_BYTES_MAX + 1);
    struct writer out = writer_make(text, REMOTING_PROPERTIES_BYTES_MAX);

    writer_bytes(&out, BYTES_LITERAL("TIMER_DELAY_MS=7;"));
    for (unsigned i = 1; i < RECORD_PROPERTIES_MAX; i++)
        writer_bytes(&out, BYTES_LITERAL("k=v;"));
    cr_assert(read_properties(text));
    cr_expect(message.property_count < RECORD_PROPERTIES_MAX && message.delivery_time_ms != 0);
    memset(text, 'v', REMOTING_PROPERTIES_BYTES_MAX);
    memcpy(text, "TIMER_DELAY_MS=7;UNIQ_KEY=id;k=", sizeof("TIMER_DELAY_MS=7;UNIQ_KEY=id;k=") - 1);
    cr_assert(read_properties(text));
    cr_expect(bytes_equal_text(remoting_property_find(delivered(), "UNIQ_KEY"), "id"));
}

Test(remoting_message, the_bytes_that_a_consumer_reads)
{
    static const char expected[] =
        "daa320a73610a686000000030000000900000000000000070002801800000007000002010000018bcfe56800"
        "0a000001000015b30000018bcfe568010a00000200002a9f000000020000000000000000"
        "0000000568656c6c6f09546f70696354657374";
    const struct remoting_delivery delivery = {
        .topic_name = BYTES_LITERAL("TopicTest"), .number = 5, .store_host = { 0x0A000002, 10911 }
    };
    char hex[sizeof(expected)];

    cr_assert(read_properties("KEYS=K1 K2;UNIQ_KEY=id;TAGS=TagA;x=1;"));
    cr_assert(remoting_message_read_codec(0x201, &message));
    message.topic.value = 1;
    message.queue = 3;
    message.offset = 7;
    message.classic.flag = 9;
    message.classic.reconsume_count = 2;
    message.born_time_ms = 1700000000000;
    message.store_time_ms = 1700000000001;
    message.born_host = BYTES_LITERAL("10.0.0.1:5555");
    message.body = BYTES_LITERAL("hello");
    struct bytes bytes = encode(&delivery);
    text_hex(bytes.base + 4, sizeof(hex) / 2, false, hex);
    cr_expect_str_eq(hex, expected);
    cr_expect_eq(bytes.base[3], bytes.size_bytes);
    cr_expect(bytes_equal_text(bytes_after(bytes, 4 + sizeof(hex) / 2 + 2),
        "KEYS\1K1 "
        "K2\2TAGS\1TagA\2x\0011\2UNIQ_KEY\1id\2CLUSTER\1DefaultCluster\2TRACE_ON\1true\2"
        "__BORNHOST\00110.0.0.1:5555\2"));
    cr_expect_not(remoting_message_read_codec(0x701, &message));
}

/* Clients read the size as a signed number of 16 bits. */
Test(remoting_message, the_longest_properties_are_delivered_whole)
{
    const struct remoting_delivery delivery = { .topic_name = BYTES_LITERAL("t") };
    char *text = (char *)arena_alloc(&arena, REMOTING_PROPERTIES_BYTES_MAX + 2);

    memset(text, 'v', REMOTING_PROPERTIES_BYTES_MAX + 1);
    memcpy(text, "UNIQ_KEY=id;k=", sizeof("UNIQ_KEY=id;k=") - 1);
    cr_expect_not(read_properties(text));
    text[REMOTING_PROPERTIES_BYTES_MAX - 1] = ';';
    text[REMOTING_PROPERTIES_BYTES_MAX] = 0;
    cr_assert(read_properties(text));
    struct bytes properties = bytes_after(encode(&delivery), 92);
    cr_expect_eq(properties.size_bytes, REMOTING_PROPERTIES_BYTES_MAX);
    cr_expect(bytes_equal(remoting_property_find(properties, "k"), message.properties[0].value));
    cr_expect(bytes_equal_text(remoting_property_find(properties, "UNIQ_KEY"), "id"));
}

Test(remoting_message, physical_offsets)
{
    const uint64_t wrap = UINT64_C(1) << REMOTING_OFFSET_BITS;
    struct remoting_place place =
        remoting_place_of(topic_dead((struct group_id){ 4 }), 16383, 4095, 3 * wrap + 7);
    struct remoting_host host;
    char id[REMOTING_ID_BYTES];

    cr_assert(remoting_place_decode(remoting_place_encode(&place), &place));
    cr_expect(place.kind == REMOTING_PLACE_DEAD && place.number == 16383 && place.queue == 4095);
    cr_expect_eq(remoting_place_widen(place.offset, 3 * wrap + 8), 3 * wrap + 7);
    cr_expect_eq(remoting_place_widen(place.offset, 3 * wrap + 7), 2 * wrap + 7);
    cr_expect_eq(remoting_place_widen(place.offset, 2), 7);
    place.queue = QUEUE_RESENT_FIRST;
    cr_assert(remoting_place_decode(remoting_place_encode(&place), &place));
    cr_expect_eq(place.number, 0, "it must not name queue 0");
    cr_expect_not(remoting_place_decode(-1, &place));
    cr_assert(remoting_host_parse(BYTES_LITERAL("10.1.2.3:10911"), &host));
    remoting_message_id(host, 12345678901, id);
    cr_expect_str_eq(id, "0A01020300002A9F00000002DFDC1C35");
    cr_expect_not(remoting_host_parse(BYTES_LITERAL("10.1.2.256"), &host));
    cr_expect_not(remoting_host_parse(BYTES_LITERAL("broker:1"), &host));
}

Test(remoting_message, an_older_format_stores_no_delay_properties)
{
    cr_assert(read_properties("REAL_TOPIC=a;own=1;TIMER_DELAY_SEC=3;WAIT=false;REAL_TOPIC=b"));
    cr_assert_gt(message.property_count, 4);
    remoting_message_unmark(&message, &arena);
    cr_assert_eq(message.property_count, 1);
    cr_expect(bytes_equal_text(message.properties[0].key, "own"));
    cr_expect_eq(message.delivery_time_ms, NOW_MS + 3000);
}
