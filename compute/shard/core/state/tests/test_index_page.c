/* Goal: a PAGES record keeps its bytes for ever, and each of its pages is found. Invalid side: no
 * truncation or changed byte makes a reader leave the record. */
#include <criterion/criterion.h>

#include "compute/shard/core/state/index_page.h"

static uint8_t buffer[RECORD_PAGES_BYTES_MAX];
static struct index_page_writer writer;

static struct raw_block *block_of(struct mem *mem, struct bytes content)
{
    const struct record record = { .type = RECORD_PAGES, .time_ms = 9, .pages = content };
    struct raw_block *block = raw_block_create(mem, 1, 0);

    (void)raw_block_add(block, &record, record_bytes(&record));
    raw_block_seal(block);
    return block;
}

static struct bytes example(void)
{
    const struct queue_index_entry entries[] = { { 5, 2, 100, 40 * 16 + 1 }, { 9, 30, 300, 0 } };

    index_page_begin(&writer, buffer, SIZE_MAX);
    cr_assert(index_page_add(&writer, (struct topic_id){ 7 }, 3, entries, 2));
    return index_page_end(&writer);
}

Test(index_page, its_bytes_stay)
{
    static const uint8_t wanted[] = { 19, 0, 0, 0, 38, 1, 0, 0, 9, 17, 7, 3, 2, 5, 2, 100, 0xe1, 4,
        4, 28, 0xc8, 1, 0, 0, 0, 1, 0 };
    struct index_page page;
    struct mem mem;

    mem_init(&mem, 0);
    struct raw_block *block = block_of(&mem, example());
    cr_assert_eq(block->raw_bytes, sizeof(wanted));
    cr_assert_arr_eq(block->raw, wanted, sizeof(wanted));
    cr_assert(index_page_find(block, (struct topic_id){ 7 }, 3, 5, &page));
    cr_expect_eq(queue_index_page(&page.entries[0]), 40);
    cr_expect_eq(queue_index_level(&page.entries[0]), 1);
    cr_expect_eq(queue_index_level(&page.entries[1]), 0);
    cr_expect_eq(page.entries[1].time_ms, 300);
    raw_block_unref(block);
    mem_deinit(&mem);
}

Test(index_page, each_page_of_a_full_record_is_found_and_no_other)
{
    struct queue_index_entry entries[INDEX_PAGE_ENTRIES_MAX];
    struct index_page page;
    struct mem mem;

    mem_init(&mem, 0);
    for (uint32_t length = 2; length <= INDEX_PAGE_ENTRIES_MAX; length += 14) {
        uint32_t count = 0;

        index_page_begin(&writer, buffer, SIZE_MAX);
        for (;; count++) {
            for (uint64_t i = 0; i < length; i++)
                entries[i] = (struct queue_index_entry){ count % 3 * 100 + i, i << 40, i << 59, 0 };
            if (!index_page_add(
                    &writer, (struct topic_id){ count / 30 }, count / 3 % 10, entries, length))
                break;
        }
        cr_expect_eq(count == INDEX_PAGES_MAX, length == 2);
        struct raw_block *block = block_of(&mem, index_page_end(&writer));
        for (uint32_t i = 0; i <= count; i++) {
            struct topic_id topic = { i / 30 };

            cr_assert_not(index_page_find(block, topic, i / 3 % 10, i % 3 * 100 + 1, &page));
            cr_assert_eq(index_page_find(block, topic, i / 3 % 10, i % 3 * 100, &page), i < count);
            cr_assert(i == count || page.entries[length - 1].offset == i % 3 * 100 + length - 1);
        }
        raw_block_unref(block);
    }
    mem_deinit(&mem);
}

Test(index_page, damaged_content_is_refused_or_is_a_page)
{
    struct bytes content = example();
    struct index_page page;
    uint32_t count, refused_count = 0;

    for (size_t size = 0; size <= content.size_bytes; size++) {
        for (unsigned change = 0; change <= size * 256; change++) {
            uint8_t *copy = (uint8_t *)malloc(size + (size == 0)); /* for the sanitizer */
            memcpy(copy, content.base, size);
            if (change < size * 256)
                copy[change / 256] = (uint8_t)change;
            enum status status = index_page_count(bytes_make(copy, size), &count);
            for (uint32_t i = 0; status == STATUS_OK && i < count; i++) {
                status = index_page_decode(bytes_make(copy, size), i, &page);
                cr_assert(status != STATUS_OK || page.entries[0].offset < page.entries[1].offset);
            }
            refused_count += status != STATUS_OK;
            free(copy);
        }
    }
    cr_expect_gt(refused_count, 1000);
}
