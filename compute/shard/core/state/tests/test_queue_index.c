/* Goal: whatever is looked up lies at or behind the entry that is found, in bounded memory, also
 * after trims. Method: long runs against the plain truth; encoded forms cut and bent. */
#include <criterion/criterion.h>

#include "compute/shard/core/state/queue_index.h"

/* Offset i lies in block i / 3. */
static void fill(struct queue_index *index, struct mem *mem, uint64_t count, uint64_t raw_step)
{
    for (uint64_t i = 0; i < count; i++) {
        struct queue_index_entry entry = { i, i / 3, 1000 + i, 0 };

        queue_index_add(index, mem, &entry, i * raw_step);
    }
}

Test(queue_index, entries_are_sparse_and_never_too_late)
{
    static const struct {
        uint64_t count, raw_step, entries_min, entries_max;
    } cases[] = {
        { 1, 10, 1, 1 },
        { 2, 10, 1, 1 },
        { 1000, 10, 50, 64 },
        { 1000, 100 << 10, 300, 334 }, /* 64 KiB of log between two messages: each block */
        { QUEUE_INDEX_ENTRIES_MAX * 40ull, 10, QUEUE_INDEX_ENTRIES_MAX / 2,
            QUEUE_INDEX_ENTRIES_MAX },
    };

    for (size_t c = 0; c < ARRAY_COUNT(cases); c++) {
        struct mem mem;
        struct queue_index index = { 0 };

        mem_init(&mem, 0);
        fill(&index, &mem, cases[c].count, cases[c].raw_step);
        cr_expect_geq(index.count, cases[c].entries_min, "case %zu: %u", c, index.count);
        cr_expect_leq(index.count, cases[c].entries_max, "case %zu: %u", c, index.count);
        for (uint64_t i = 0; i < cases[c].count; i += 1 + cases[c].count / 1000) {
            const struct queue_index_entry *entry = queue_index_find(&index, i);

            cr_assert_neq(entry, NULL);
            cr_assert_leq(entry->offset, i);
            cr_assert_leq(entry->position, i / 3);
            entry = queue_index_find_time(&index, 1000 + i);
            cr_assert(i == 0 ? entry == NULL : entry->time_ms < 1000 + i);
        }
        queue_index_deinit(&index, &mem);
        mem_deinit(&mem);
    }
}

Test(queue_index, trim_keeps_what_is_left_reachable)
{
    struct mem mem;
    struct queue_index index = { 0 };

    mem_init(&mem, 0);
    cr_expect_eq(queue_index_find(&index, 5), NULL);
    fill(&index, &mem, 1000, 10);
    for (uint64_t position = 0; position < 333; position += 7) {
        queue_index_trim(&index, position);
        for (uint64_t i = 3 * position; i < 1000; i += 13) {
            const struct queue_index_entry *entry = queue_index_find(&index, i);

            cr_assert_neq(entry, NULL, "position %lu offset %lu", position, i);
            cr_assert_leq(entry->position, i / 3);
            cr_assert_geq(entry->position, position, "a trimmed block is named");
        }
        cr_assert_leq(queue_index_first(&index)->offset, 3 * position);
    }
    fill(&index, &mem, 0, 0);
    queue_index_deinit(&index, &mem);
    mem_deinit(&mem);
}

Test(queue_index, encoded_and_back_or_refused)
{
    static uint8_t buffer[64 << 10];
    struct mem mem;
    struct queue_index index = { 0 }, again;
    struct writer out = writer_make(buffer, sizeof(buffer));

    mem_init(&mem, 0);
    fill(&index, &mem, 1000, 10);
    queue_index_encode(&out, &index);
    cr_assert(!out.failed);
    cr_assert_leq(out.used_bytes, queue_index_bytes(&index));
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(queue_index_decode(&in, &mem, &again), STATUS_OK);
    cr_expect_eq(again.count, index.count);
    cr_expect_eq(again.last_raw_bytes, index.last_raw_bytes);
    cr_expect_eq(queue_index_find(&again, 500)->position, queue_index_find(&index, 500)->position);
    queue_index_deinit(&again, &mem);
    for (size_t cut = 0; cut < out.used_bytes; cut++) {
        in = (struct reader){ bytes_make(buffer, cut) };
        cr_assert_neq(queue_index_decode(&in, &mem, &again), STATUS_OK, "cut %zu", cut);
    }
    buffer[0] = 99; /* a shift that nobody reaches */
    in = (struct reader){ writer_slice(&out) };
    cr_expect_eq(queue_index_decode(&in, &mem, &again), STATUS_INVALID);
    queue_index_deinit(&index, &mem);
    mem_deinit(&mem);
}

static void add(struct queue_index *index, struct mem *mem, uint64_t from, uint64_t end)
{
    for (uint64_t i = from; i < end; i++)
        queue_index_add(index, mem, &(struct queue_index_entry){ i, i, i, 0 }, i << 20);
}

/* Entries [at, at + 16) of those that it has. */
static void page_out(struct queue_index *index, struct mem *mem, uint32_t at)
{
    struct queue_index_entry page[16];

    memcpy(page, queue_index_first(index) + at, sizeof(page));
    queue_index_page_out(index, mem, page, 16, 1000000);
}

/* Its last messages were lost in a gap, and new ones will have their offsets. */
Test(queue_index, no_link_to_a_page_that_goes_beyond_the_queue)
{
    const struct queue_index_entry page[] = { { 5, 5, 5, 0 }, { 18, 18, 18, 0 } };
    struct queue_index index = { 0 };
    struct mem mem;

    mem_init(&mem, 0);
    add(&index, &mem, 0, 6);
    queue_index_page_out(&index, &mem, page, 2, 30);
    cr_expect_eq(queue_index_level(queue_index_last(&index)), 0);
    queue_index_deinit(&index, &mem);
    mem_deinit(&mem);
}

Test(queue_index, thinning_keeps_links_and_pages_give_trimmed_space_back)
{
    struct queue_index index = { 0 };
    struct mem mem;

    mem_init(&mem, 0);
    add(&index, &mem, 0, 30000);
    queue_index_trim(&index, 14000);
    for (uint32_t i = 0; i < 1000; i++)
        page_out(&index, &mem, i);
    cr_expect_lt(index.capacity, 9 * index.count);
    add(&index, &mem, 30000, 30000 + QUEUE_INDEX_ENTRIES_MAX);
    cr_assert_eq(index.shift, 1);
    for (uint32_t i = 0; i < 1000; i++)
        cr_assert_eq(queue_index_level(queue_index_first(&index) + i), 1);
    queue_index_deinit(&index, &mem);
    mem_deinit(&mem);
}
