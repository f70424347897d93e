/* Goal: with summaries a search reads few blocks, and finds exactly what a scan of the whole log
 * finds: also if summaries or pages are damaged or lost, after the log's time was set back, and in
 * a log that began before format 18. Method: a core with short runs, over a log in memory. */
#include "base/checksum.h"
#include "compute/shard/core/ops/loads/tests/runs_harness.h"

static struct harness h;
static uint32_t format, sent_count;

static void begin(uint32_t first_format, uint32_t run_terms, uint32_t summary_runs)
{
    format = first_format;
    harness_init(&h,
        &(struct shard_limits){
            .cache_bytes_max = 64u << 10, .run_terms = run_terms, .summary_runs = summary_runs });
    search_own(&h, &format, 1);
}

static void end(void)
{
    harness_deinit(&h);
}

TestSuite(summary_search, .fini = end);

/* Each block has `block_count` messages, of three terms each. */
static void send_blocks(uint32_t count, uint32_t block_count)
{
    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t k = 0; k < block_count; k++, sent_count++)
            search_send(&h, 1, sent_count % 2, sent_count, 10);
        h.now_ms++;
        shard_core_index(&h.core);
        runs_summarize(&h);
    }
}

static void forget_blocks(void)
{
    raw_cache_limit(&h.core.cache, 0);
    raw_cache_limit(&h.core.cache, h.core.limits.cache_bytes_max);
    h.load_count = 0;
}

/* ---- the full scan --------------------------------------------------------------------------- */

static bool is_match(const struct search_query *query, const struct record_message *message)
{
    struct reader keys = search_keys(message);
    struct bytes key;
    bool has_text = query->by == SEARCH_BY_ID && bytes_equal(message->message_id, query->text);

    for (uint32_t i = 0; query->by == SEARCH_BY_KEY && i < message->key_count; i++) {
        cr_assert_eq(reader_blob(&keys, 100, &key), STATUS_OK);
        has_text |= bytes_equal(key, query->text);
    }
    return has_text && message->store_time_ms >= query->from_ms &&
           (query->to_ms == 0 || message->store_time_ms <= query->to_ms);
}

/* Hits are compared by their number and by a sum of their places, because their orders differ. */
static uint64_t place_hash(uint64_t position, uint64_t number)
{
    const uint64_t words[] = { position, number };

    return checksum_xxh3(bytes_make(words, sizeof(words)));
}

static uint32_t expect_as_scan(struct search_query query)
{
    uint64_t sum = 0;
    uint32_t count = 0;

    for (uint64_t position = h.core.state.trim; position < h.block_count; position++) {
        struct reader in = { bytes_make(h.blocks[position].raw, h.blocks[position].raw_bytes) };
        struct record_frame frame;
        struct record record;

        for (uint32_t number = 0; record_next(&in, &frame) == STATUS_OK; number++) {
            if (frame.type != RECORD_MESSAGE || record_decode(&frame, &record) != STATUS_OK ||
                !is_match(&query, &record.message))
                continue;
            sum += place_hash(position, number);
            count++;
        }
    }
    for (int is_backward = 0; is_backward <= (query.by == SEARCH_BY_KEY); is_backward++) {
        query.is_backward = is_backward;
        const struct found *found = search_with(&h, query, NULL);
        uint64_t found_sum = 0;

        for (uint32_t i = 0; i < found->count; i++)
            found_sum += place_hash(found->hits[i].position, found->hits[i].number);
        cr_assert(found->count == count && found_sum == sum, "%.*s: %u hits for %u",
            (int)query.text.size_bytes, query.text.base, found->count, count);
        cr_assert_eq(found->effort.unread_count, 0);
    }
    return count;
}

/* Searches for `count` messages by id and by key, and for a common key around their times. */
static void expect_samples(uint32_t count)
{
    uint32_t found_count = 0;

    for (uint32_t i = 0; i <= count; i++) {
        uint32_t number = i * sent_count / count; /* the last one does not exist */
        uint64_t from_ms = HARNESS_START_MS + i * (h.now_ms - HARNESS_START_MS) / count;
        char id[24], key[24];

        (void)text_format(id, sizeof(id), "id-%u", number);
        (void)text_format(key, sizeof(key), "key-%u", number);
        found_count += expect_as_scan(
            (struct search_query){ .by = SEARCH_BY_ID, .text = bytes_from_text(id) });
        found_count += expect_as_scan(
            (struct search_query){ .by = SEARCH_BY_KEY, .text = bytes_from_text(key) });
        found_count += expect_as_scan((struct search_query){ .by = SEARCH_BY_KEY,
            .text = BYTES_LITERAL("tenth-3"),
            .from_ms = from_ms,
            .to_ms = from_ms + 30,
            .hit_max = 5 });
    }
    cr_expect_gt(found_count, count);
}

/* Damages every `nth` block with a record of this type, or empties it as if it was given up. */
static void spoil(enum record_type type, uint32_t nth, bool is_lost)
{
    for (uint64_t position = 0, seen = 0; position < h.block_count; position++) {
        struct harness_block *block = &h.blocks[position];

        if (!runs_block_has(&h, position, type) || seen++ % nth != 0)
            continue;
        if (is_lost)
            block->raw_bytes = block->record_count = 0;
        else
            block->raw[block->raw_bytes - 1 - seen % 8] ^= 0x10;
    }
    forget_blocks();
}

/* Returns the blocks that a search for an absent key loads, without those of false matches. */
static uint64_t absent_loads(void)
{
    forget_blocks();
    const struct found *found = search_for(&h, SEARCH_BY_KEY, "absent", 0);

    cr_assert_eq(found->count, 0);
    return h.load_count - u64_min(h.load_count, found->effort.block_count);
}

/* ---- tests ----------------------------------------------------------------------------------- */

Test(summary_search, an_absent_key_in_16384_runs_needs_two_reads_for_256_runs)
{
    begin(FORMAT_READS, 21, 0);
    send_blocks(16384, 7);
    cr_assert_eq(h.core.summary_count, 64);
    cr_expect_leq(absent_loads(), 150);
    send_blocks(255, 7); /* the most runs that have no summary */
    cr_expect_leq(absent_loads(), 500);
    expect_samples(2);
    spoil(RECORD_SUMMARY_PAGE, 17, false);
    spoil(RECORD_SUMMARY, 31, true);
    expect_samples(2);
}

/* A log with several owners, checkpoints and pages in each summary. */
static void send_history(void)
{
    for (uint32_t i = 0; i < 8; i++) {
        send_blocks(40, 5);
        if (i % 3 == 0)
            search_checkpoint(&h);
        if (i % 2 == 0)
            runs_fail_over(&h, &format);
    }
}

Test(summary_search, damaged_and_lost_hints_only_cost_reads)
{
    begin(FORMAT_READS, 40, 8);
    send_history();
    shard_core_trim(&h.core, h.block_count / 10);
    uint64_t loads = absent_loads();
    expect_samples(20);
    for (int round = 0; round < 4; round++) {
        spoil(round % 2 == 0 ? RECORD_SUMMARY_PAGE : RECORD_SUMMARY, round < 2 ? 3 : 1, round >= 2);
        expect_samples(20);
    }
    cr_expect_gt(absent_loads(), 2 * loads);
}

Test(summary_search, an_unreadable_hint_is_no_missing_message)
{
    struct summary summary;

    begin(FORMAT_READS, 40, 8);
    send_blocks(25, 5);
    struct run entry = h.core.state.runs.runs[0];
    harness_load(&h, entry.summary);
    cr_assert_eq(
        core_run_summary(&entry, shard_core_block(&h.core, entry.summary), &summary), STATUS_OK);
    cr_assert_gt(summary.page_count, 1);
    send_blocks(10, 5);
    for (uint32_t i = 0; i <= summary.page_count; i++) {
        forget_blocks();
        shard_core_mark_unreadable(
            &h.core, i < summary.page_count ? summary.pages[i] : entry.summary, STATUS_CORRUPT);
        expect_as_scan(
            (struct search_query){ .by = SEARCH_BY_KEY, .text = BYTES_LITERAL("tenth-3") });
    }
}

Test(summary_search, a_log_from_before_the_format_is_summarized_too)
{
    begin(FORMAT_TYPES - 1, 40, 8);
    send_blocks(3, 5);
    format = FORMAT_READS - 1;
    send_history();
    cr_assert_eq(h.core.summary_count, 0);
    uint64_t loads = absent_loads();
    expect_samples(10);
    format = FORMAT_READS;
    send_blocks(10, 5);
    cr_expect_lt(absent_loads(), loads / 3);
    expect_samples(20);
    spoil(RECORD_SUMMARY, 2, false);
    expect_samples(10);
}

Test(summary_search, a_time_range_skips_runs_also_after_the_time_was_set_back)
{
    begin(FORMAT_READS, 40, 8);
    uint64_t wrong_ms = h.now_ms += 10 * SHARD_AHEAD_MS;
    send_blocks(100, 5);
    h.now_ms = HARNESS_START_MS;
    shard_core_time(&h.core, h.now_ms);
    cr_assert(core_dispatch_set_back(&h.core));
    send_history();
    struct search_query query = { .by = SEARCH_BY_KEY,
        .text = BYTES_LITERAL("tenth-3"),
        .from_ms = wrong_ms + 10,
        .to_ms = wrong_ms + 19 };
    cr_expect_eq(expect_as_scan(query), 5);
    cr_expect_lt(search_with(&h, query, NULL)->effort.filter_count, 12);
    expect_samples(10);
    spoil(RECORD_SUMMARY, 1, true);
    cr_expect_eq(expect_as_scan(query), 5);
}

Test(summary_search, runs_from_before_the_format_are_found_after_the_time_was_set_back)
{
    begin(FORMAT_READS - 1, 40, SUMMARY_RUNS_MAX);
    uint64_t wrong_ms = h.now_ms += 10 * SHARD_AHEAD_MS;
    send_blocks(100, 5);
    h.now_ms = HARNESS_START_MS;
    shard_core_time(&h.core, h.now_ms);
    cr_assert(core_dispatch_set_back(&h.core));
    send_blocks(20, 5);
    format = FORMAT_READS;
    send_blocks(10, 5);
    struct search_query query = { .by = SEARCH_BY_KEY,
        .text = BYTES_LITERAL("tenth-3"),
        .from_ms = wrong_ms + 10,
        .to_ms = wrong_ms + 19 };
    cr_expect_eq(expect_as_scan(query), 5);
}

Test(summary_search, a_story_keeps_its_deliveries_and_owners)
{
    const struct search_query query = {
        .by = SEARCH_BY_PLACE, .place_count = 1, .places = { { { 1 }, 0, 0 } }
    };
    struct shard_receive op = {
        .group = { 7 }, .topic = { 1 }, .message_max = 1, .invisible_ms = 1000
    };
    struct receive_work work;

    begin(FORMAT_READS, 40, 8);
    send_blocks(30, 5);
    cr_assert_eq(harness_receive(&h, &work, &op), STATUS_OK);
    core_receive_deinit(&work);
    send_history();
    struct found with = *search_with(&h, query, NULL);
    spoil(RECORD_SUMMARY, 1, true);
    const struct found *without = search_with(&h, query, NULL);
    cr_assert_eq(with.count, 1 + 4, "a delivery and four owners");
    cr_assert_eq(without->count, with.count);
    for (uint32_t i = 0; i < with.count; i++)
        cr_expect(with.hits[i].position == without->hits[i].position &&
                  with.hits[i].owner.epoch == without->hits[i].owner.epoch);
    cr_expect_lt(2 * with.effort.filter_count, without->effort.filter_count);
}

Test(summary_search, a_new_owner_begins_again_and_passes_a_lost_index)
{
    begin(FORMAT_READS, 40, 256);
    send_blocks(30, 5);
    h.core.limits.summary_runs = 8;
    struct core_summary *work = core_summary_create(&h.core);
    runs_read(&h, work);
    cr_assert_not(core_summary_write(work, &h.core));
    core_summary_destroy(work);
    runs_fail_over(&h, &format);
    work = core_summary_create(&h.core);
    core_summary_take(work, &h.core, NULL);
    runs_read(&h, work);
    while (!core_summary_write(work, &h.core))
        harness_flush(&h);
    core_summary_destroy(work);
    harness_flush(&h);
    cr_assert_neq(h.core.state.runs.runs[0].summary, 0);
    expect_samples(sent_count);
}

Test(summary_search, a_step_tells_the_time_that_it_has_reached)
{
    uint8_t request[256];
    struct writer out = writer_make(request, sizeof(request));
    struct search_page page;
    struct bytes answer;
    struct arena arena;

    begin(FORMAT_READS, 40, 8);
    send_blocks(200, 5);
    search_query_encode(
        &out, &(struct search_query){
                  .by = SEARCH_BY_ID, .text = BYTES_LITERAL("id-500"), .hit_max = 1 });
    cr_assert_eq(harness_ask(&h, ASK_SEARCH, writer_slice(&out), &answer), STATUS_OK);
    arena_init(&arena, &h.mem, MIB(1));
    cr_assert_eq(search_page_decode(answer, &arena, &page), STATUS_OK);
    cr_expect(page.reach.time_ms >= HARNESS_START_MS + 100 &&
              page.reach.time_ms <= HARNESS_START_MS + 100 + 24); /* its summary's end */
    arena_deinit(&arena);
}
