/* Goal: a filter has every term of its run and few others, terms stay what they are on disk, and
 * memory has a limit. Method: an index alone, fed as the fold does. */
#include "compute/shard/core/state/log_index.h"

#include <criterion/criterion.h>

static struct mem mem;
static struct log_index under_test;

static void open_index(void)
{
    mem_init(&mem, 0);
    cr_assert_eq(
        log_index_fold(&under_test, &mem, &(struct record){ .type = RECORD_INDEX }, 5, 100),
        STATUS_OK);
}

static void close_index(void)
{
    log_index_deinit(&under_test, &mem);
    mem_deinit(&mem);
}

TestSuite(log_index, .init = open_index, .fini = close_index);

static void add_ids(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        log_index_add_sent(
            &under_test, &mem, &(struct record_message){ .message_id = bytes_make(&i, sizeof(i)) });
}

Test(log_index, a_filter_errs_seldom_and_one_way)
{
    struct record record;
    uint32_t wrong_count = 0;

    add_ids(LOG_INDEX_RUN_TERMS);
    void *filter = log_index_record(&under_test, &mem, &record);
    cr_expect_eq(record.index.previous, 6);
    cr_expect_leq(record.index.filter.size_bytes, 32 * (LOG_INDEX_RUN_TERMS / 10 + 1));
    for (uint32_t i = 0; i < LOG_INDEX_RUN_TERMS + 100000; i++) {
        bool may_have =
            log_index_may_have(record.index.filter, log_index_text_term(bytes_make(&i, sizeof(i))));

        if (i < LOG_INDEX_RUN_TERMS && !may_have)
            cr_assert_fail("%u is missing", i);
        wrong_count += may_have && i >= LOG_INDEX_RUN_TERMS;
    }
    cr_expect_lt(wrong_count, 25);
    mem_free(&mem, filter);
}

Test(log_index, terms_and_filters_never_change)
{
    struct record record;

    cr_expect_eq(log_index_text_term(BYTES_LITERAL("key")), 0xa05165e3);
    cr_expect_eq(log_index_place_term((struct search_place){ { 300 }, 2, 128 }), 0x53e9412d);
    /* The recorded filter has 40 ids in three lines, which the writer now chooses for 20 terms. */
    uint8_t recorded[3 * RECORD_FILTER_LINE_BYTES] = { 0 };
    for (uint32_t first = 0; first < 40; first += 20) {
        under_test.count = 0;
        for (uint32_t i = first; i < first + 20; i++)
            log_index_add_sent(&under_test, &mem,
                &(struct record_message){ .message_id = bytes_make(&i, sizeof(i)) });
        void *filter = log_index_record(&under_test, &mem, &record);
        cr_assert_eq(record.index.filter.size_bytes, sizeof(recorded));
        for (size_t i = 0; i < sizeof(recorded); i++)
            recorded[i] |= record.index.filter.base[i];
        mem_free(&mem, filter);
    }
    cr_expect_eq(log_index_text_term(bytes_make(recorded, sizeof(recorded))), 0xfe52f18d);
}

Test(log_index, a_run_ends_by_terms_bytes_or_blocks)
{
    cr_expect_not(log_index_is_due(
        &under_test, LOG_INDEX_RUN_TERMS, 5 + LOG_INDEX_RUN_BLOCKS, 99 + LOG_INDEX_RUN_BYTES));
    cr_expect(log_index_is_due(&under_test, LOG_INDEX_RUN_TERMS, 6 + LOG_INDEX_RUN_BLOCKS, 100));
    cr_expect(log_index_is_due(&under_test, LOG_INDEX_RUN_TERMS, 5, 100 + LOG_INDEX_RUN_BYTES));
    add_ids(LOG_INDEX_RUN_TERMS);
    cr_expect(log_index_is_due(&under_test, LOG_INDEX_RUN_TERMS, 5, 100));
}

Test(log_index, too_many_terms_give_a_filter_that_may_have_all)
{
    struct record record;

    add_ids(LOG_INDEX_TERMS_MAX + 10);
    cr_expect_eq(under_test.count, LOG_INDEX_TERMS_MAX);
    cr_expect_null(log_index_record(&under_test, &mem, &record));
    cr_expect(log_index_may_have(record.index.filter, 12345));
}

Test(log_index, a_chain_leads_back)
{
    struct record record = { .type = RECORD_INDEX, .index = { .previous = 10 } };

    cr_expect_eq(log_index_fold(&under_test, &mem, &record, 9, 200), STATUS_CORRUPT);
    cr_expect_eq(log_index_fold(&under_test, &mem, &record, 10, 200), STATUS_OK);
}
