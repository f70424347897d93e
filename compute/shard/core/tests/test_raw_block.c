/* Goal: the directory finds each message while a block grows and after it was loaded, and bytes
 * that are no records do not become a block. */
#include <criterion/criterion.h>

#include "compute/shard/core/raw_block.h"

static void put(struct raw_block *block, uint64_t topic, uint32_t queue, uint64_t offset)
{
    struct record_message message = { .topic = { topic },
        .queue = queue,
        .offset = offset,
        .store_time_ms = 100 + offset,
        .body = BYTES_LITERAL("0123456789") };
    const struct record record = {
        .type = RECORD_MESSAGE, .time_ms = message.store_time_ms, .message = message
    };

    (void)raw_block_add(block, &record, record_message_bytes(&message));
}

static struct raw_block *make(struct mem *mem)
{
    struct raw_block *block = raw_block_create(mem, 7, 0);

    for (uint64_t i = 0; i < 1000; i++)
        put(block, 1 + i % 2, (uint32_t)(i % 3), i / 6);
    return block;
}

static void check(const struct raw_block *block)
{
    cr_assert_eq(block->record_count, 1000);
    cr_assert_eq(block->message_count, 1000);
    for (uint64_t offset = 0; offset < 160; offset += 13) {
        int64_t found = raw_block_find(block, 0, (struct topic_id){ 2 }, 1, offset);
        struct record_message message;

        cr_assert_geq(found, 0);
        cr_assert_eq(
            record_message_peek(raw_block_body(block, (uint32_t)found), &message), STATUS_OK);
        cr_assert_eq(message.topic.value, 2);
        cr_assert_eq(message.queue, 1);
        cr_assert_eq(message.offset, offset);
    }
    cr_expect_eq(raw_block_find(block, 0, (struct topic_id){ 2 }, 1, 1000), -1);
    cr_expect_eq(raw_block_find(block, 0, (struct topic_id){ 9 }, 1, 0), -1);
    cr_expect_eq(raw_block_find(block, 1000, (struct topic_id){ 2 }, 1, 0), -1);
}

Test(raw_block, grows_seals_loads)
{
    struct mem mem;
    struct raw_block *block, *again;

    mem_init(&mem, 0);
    block = make(&mem);
    check(block);
    cr_expect_eq(block->first_time_ms, 100);
    cr_expect_eq(block->last_time_ms, 266);
    raw_block_seal(block);
    cr_expect_leq(raw_block_memory_bytes(block),
        sizeof(*block) + block->raw_bytes * 5 / 4 + 1024 * sizeof(struct raw_message));
    uint8_t *raw = (uint8_t *)mem_alloc(&mem, block->raw_bytes);
    memcpy(raw, block->raw, block->raw_bytes);
    cr_assert_eq(raw_block_load(&mem, 7, raw, block->raw_bytes, 1000, &again), STATUS_OK);
    check(again);
    cr_expect_eq(raw_block_ref(again), again);
    raw_block_unref(again);
    raw_block_unref(again);
    raw_block_unref(block);
    mem_deinit(&mem);
}

Test(raw_block, what_is_no_block_is_refused)
{
    static const struct {
        uint32_t cut, record_count;
        uint32_t bend; /* byte to overwrite with 0xFF, + 1 */
        enum status want;
    } cases[] = {
        { 0, 999, 0, STATUS_CORRUPT },
        { 0, 1001, 0, STATUS_CORRUPT },
        { 1, 1000, 0, STATUS_CORRUPT },
        { 0, 1000, 1 + 4, STATUS_VERSION },
        { 0, 1000, 1 + 3, STATUS_CORRUPT },
    };
    struct mem mem;

    mem_init(&mem, 0);
    struct raw_block *block = make(&mem), *again = NULL;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        uint8_t *raw = (uint8_t *)mem_alloc(&mem, block->raw_bytes);

        memcpy(raw, block->raw, block->raw_bytes);
        if (cases[i].bend > 0)
            raw[cases[i].bend - 1] = 0xFF;
        cr_expect_eq(raw_block_load(&mem, 7, raw, block->raw_bytes - cases[i].cut,
                         cases[i].record_count, &again),
            cases[i].want, "case %zu", i);
    }
    cr_expect_eq(again, NULL);
    raw_block_unref(block);
    mem_deinit(&mem);
}
