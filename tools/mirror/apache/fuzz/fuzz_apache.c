/* Any bytes as an answer of Apache RocketMQ, read as messages and as each kind of table: no crash
 * and no leak, and every converted message can be stored. */
#include "base/assert.h"
#include "net/crc32.h"
#include "tools/mirror/apache/apache_message.h"
#include "tools/mirror/apache/apache_tables.h"

#define DEPTH_MAX 4

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes);

static void check_stored(const struct record_message *message, struct mem *mem)
{
    size_t size_bytes = record_message_check(message);
    struct writer out = writer_make(mem_alloc(mem, size_bytes + 1), size_bytes);

    record_message_encode(&out, message);
    ASSERT(size_bytes > 0 && !out.failed);
    ASSERT(message->message_id.size_bytes > 0 && message->delivery_time_ms == 0);
    ASSERT(message->classic.producer_group == 0);
    mem_free(mem, out.base);
}

static void read_messages(struct bytes input, struct mem *mem, struct arena *arena)
{
    struct reader in = { input };
    struct apache_message message;
    struct record_message stored;
    char why[MIRROR_TEXT_BYTES];

    while (apache_message_next(&in, &message) == STATUS_OK) {
        /* The fuzzer would seldom find the checksum by itself. */
        message.body_crc = crc32_ieee(message.body) & INT32_MAX;
        if (apache_message_convert(&message, (enum mirror_kind)(message.flag % 3), BYTES_NONE,
                arena, &stored, why) == STATUS_OK)
            check_stored(&stored, mem);
    }
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX limits the depth. */
static void read_tables(struct bytes value, struct arena *arena, unsigned depth)
{
    struct apache_topic_row topic;
    struct apache_bounds bounds;
    struct env_address address;
    struct bytes topic_name, group_name;
    char version[APACHE_VERSION_BYTES];

    if (apache_tables_topic(value, &topic))
        ASSERT(topic.type >= META_TOPIC_NORMAL && topic.type <= META_TOPIC_MIXED);
    ASSERT(apache_tables_group(value).settings.max_attempts > 0);
    if (apache_tables_address(apache_json_word(value), &address))
        ASSERT(address.port != 0);
    apache_tables_version(apache_json_number(value, "version", 0), version);
    (void)apache_json_text(value, arena);
    for (struct apache_json_cursor at = apache_json_enter(value);
        depth < DEPTH_MAX && apache_json_next(&at);) {
        if (apache_tables_bounds(&at, &bounds))
            ASSERT(bounds.min_offset <= bounds.max_offset);
        if (apache_tables_commit_key(at.key, &topic_name, &group_name))
            ASSERT(topic_name.size_bytes + group_name.size_bytes < at.key.size_bytes);
        read_tables(at.value, arena, depth + 1);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes)
{
    struct bytes input = bytes_make(data, size_bytes);
    struct arena arena;
    struct mem mem;

    mem_init(&mem, 0);
    arena_init(&arena, &mem, 1u << 20);
    read_messages(input, &mem, &arena);
    (void)apache_json_is_object(input);
    (void)apache_tables_setting(input, "brokerName");
    read_tables(input, &arena, 0);
    arena_deinit(&arena);
    mem_deinit(&mem);
    return 0;
}
