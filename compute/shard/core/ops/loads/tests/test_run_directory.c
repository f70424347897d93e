/* Goal: the directory knows the run of each block, through summaries, checkpoints, owners and
 * trims; it stays bounded, and refuses damaged bytes. Method: a core with short runs, whose log is
 * searched for the INDEX records. */
#include "compute/shard/core/ops/loads/tests/runs_harness.h"

static struct harness h;
static uint32_t format;

static void open_harness(void)
{
    format = FORMAT_READS;
    harness_init(&h,
        &(struct shard_limits){ .cache_bytes_max = 16u << 10, .run_terms = 9, .summary_runs = 4 });
    search_own(&h, &format, 1);
}

static void close_harness(void)
{
    harness_deinit(&h);
}

TestSuite(run_directory, .init = open_harness, .fini = close_harness);

static void send_some(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        search_send(&h, 1, 0, (uint32_t)h.send_count++, 20);
        h.now_ms++;
        search_turn(&h);
    }
}

static enum status find(uint64_t position, struct run *out)
{
    enum status status = core_run_find(&h.core, position, out);

    if (status != STATUS_AGAIN)
        return status;
    harness_load(&h, out->summary);
    return core_run_find(&h.core, position, out);
}

static void expect_runs_from(uint64_t from)
{
    uint64_t first = 0, last = h.core.state.index.last - 1;
    struct run run;

    for (uint64_t position = 0; position < last; position++) {
        uint64_t end = position + 1;

        first = runs_block_has(&h, position, RECORD_INDEX) ? position : first;
        while (!runs_block_has(&h, end, RECORD_INDEX))
            end++;
        if (position < from)
            continue;
        cr_assert_eq(find(position, &run), STATUS_OK);
        cr_assert(run.first == first && run.end == end);
    }
    cr_expect_eq(find(last, &run), STATUS_NOT_FOUND, "the open run");
}

Test(run_directory, knows_each_run_through_owners_and_a_trim)
{
    for (uint32_t i = 0; i < 12; i++) {
        send_some(17);
        if (i % 3 == 1)
            search_checkpoint(&h);
        if (i % 2 == 1)
            runs_fail_over(&h, &format);
        if (i < 10)
            runs_summarize(&h);
        expect_runs_from(0);
    }
    uint32_t count = h.core.state.runs.count;
    uint64_t trim = h.block_count / 2;
    shard_core_trim(&h.core, trim);
    runs_fail_over(&h, &format);
    cr_expect_lt(h.core.state.runs.count, count);
    cr_expect_gt(h.core.state.runs.runs[0].end, trim);
    expect_runs_from(trim);
    cr_expect_eq(harness_replay(&h, 0, false), shard_state_hash(&h.core.state));
}

Test(run_directory, waits_for_its_format_and_then_covers_the_old_runs)
{
    struct run run;

    format = FORMAT_READS - 1;
    send_some(50);
    search_checkpoint(&h);
    runs_summarize(&h);
    for (uint64_t i = 0; i < h.block_count; i++)
        cr_assert_not(runs_block_has(&h, i, RECORD_RUNS) || runs_block_has(&h, i, RECORD_SUMMARY));
    format = FORMAT_READS;
    send_some(7);
    runs_fail_over(&h, &format);
    cr_expect_eq(find(1, &run), STATUS_NOT_FOUND);
    runs_summarize(&h);
    expect_runs_from(0);
}

Test(run_directory, a_run_knows_its_times_and_its_tag_list)
{
    struct run run;

    send_some(3);
    cr_assert_eq(find(0, &run), STATUS_OK);
    cr_expect(run.from_ms == HARNESS_START_MS && run.to_ms == HARNESS_START_MS + 2);
    cr_expect_not(run.has_tags);
    uint64_t position = shard_core_write(&h.core, &(struct record){ .type = RECORD_TAGS });
    runs_fail_over(&h, &format);
    send_some(20);
    runs_summarize(&h);
    cr_assert_eq(find(position, &run), STATUS_OK);
    cr_expect(run.has_tags && run.to_ms == 0, "it has a list, and no message");
}

Test(run_directory, is_bounded_and_ignores_damaged_content)
{
    struct run_directory full = { .is_on = true }, copy = { 0 };

    for (uint64_t i = 0; i < RUN_DIRECTORY_MAX + 5; i++)
        run_directory_put(&full, &h.mem, &(struct run){ .first = 2 * i, .end = 2 * i + 2 });
    cr_expect(full.count == RUN_DIRECTORY_MAX && full.runs[0].first == 10);
    struct writer content = run_directory_encode(&full, &h.mem);
    run_directory_fold(&copy, &h.mem, bytes_make(content.base, content.used_bytes - 1));
    content.base[100] ^= 1;
    run_directory_fold(&copy, &h.mem, writer_slice(&content));
    cr_expect(copy.is_on && copy.count == 0);
    content.base[100] ^= 1;
    run_directory_fold(&copy, &h.mem, writer_slice(&content));
    cr_expect_eq(run_directory_hash(&copy, 1), run_directory_hash(&full, 1));
    mem_free(&h.mem, content.base);
    run_directory_deinit(&full, &h.mem);
    run_directory_deinit(&copy, &h.mem);
}
