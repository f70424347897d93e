/* Goal: a reader with a tag filter gets exactly what a scan gives, and loads few blocks for it.
 * Method: a shard core with its log in memory. A new owner has an empty cache, and the test loads
 * what the planner asks for. A model of the tags that were sent gives the expected offsets. */
#include "compute/shard/core/ops/loads/load_reads.h"
#include "compute/shard/core/ops/core_filter.h"
#include "compute/shard/core/classic/core_read.h"
#include "compute/shard/core/state/runs/hint.h"
#include "compute/shard/core/state/runs/tag_list.h"
#include "compute/shard/core/ops/loads/tests/runs_harness.h"

#define TOPIC        7
#define GROUP        3
#define COUNT        4000u
#define BLOCK_COUNT  (COUNT / 4)
#define RUN_MESSAGES 400u
#define RUN_COUNT    (COUNT / RUN_MESSAGES)

static struct harness h;
static uint32_t format;
static const char *tags[COUNT];
static bool are_hints_lost;

static void set_up(void)
{
    format = FORMAT_READS;
    harness_init(&h, &(struct shard_limits){ .run_terms = RUN_MESSAGES, .summary_runs = 4 });
    search_own(&h, &format, 1);
}

static void tear_down(void)
{
    harness_deinit(&h);
}

TestSuite(core_tags, .init = set_up, .fini = tear_down);

static const char *mixed(uint32_t offset)
{
    if (offset % 101 == 50)
        return "rare";
    if (offset % 211 == 3)
        return "other";
    return offset % 4 == 0 ? NULL : "usual";
}

static const char *mostly_none(uint32_t offset)
{
    return offset % 900 == 1 ? "rare" : NULL;
}

static const char *none(UNUSED uint32_t offset)
{
    return NULL;
}

static const char *all_different(uint32_t offset)
{
    static char texts[COUNT][8];

    (void)text_format(texts[offset], sizeof(texts[offset]), "%u", offset);
    return texts[offset];
}

/* Sends COUNT messages in blocks of `block_messages`. */
static void send_all(const char *(*tag_of)(uint32_t), size_t body_bytes, uint32_t block_messages)
{
    char body[1024] = "";

    memset(body, 'x', body_bytes);
    for (uint32_t i = 0; i < COUNT; i++) {
        tags[i] = tag_of(i);
        cr_assert_eq(harness_send(&h, TOPIC, 0, body, tags[i]), i);
        if (i % block_messages == block_messages - 1)
            search_turn(&h);
    }
    runs_summarize(&h);
}

static void forget_blocks(void)
{
    runs_fail_over(&h, &format);
    h.load_count = 0;
}

static void load_planned(struct shard_waiter *waiter)
{
    struct load_plan plan;

    if (waiter->load_position == SHARD_NO_POSITION)
        return;
    load_reads_plan(&h.core, waiter, &plan);
    const struct load_list *list = plan.hints.count > 0 ? &plan.hints : &plan.blocks;
    if (plan.hints.count > 0 && are_hints_lost)
        return;
    for (uint32_t i = 0; i < list->count; i++)
        harness_load(&h, list->positions[i]);
}

static struct filter filter_of(const char *tag, struct bytes *bytes)
{
    *bytes = bytes_from_text(tag);
    return (struct filter){ .tags = bytes, .tag_count = 1 };
}

/* Checks that `offset` is the first match from *next on, and moves *next behind it. */
static void expect(const char *tag, uint64_t *next, uint64_t offset)
{
    while (*next < COUNT && (tags[*next] == NULL || strcmp(tags[*next], tag) != 0))
        ++*next;
    cr_assert_eq(offset, *next, "got offset %llu, not %llu", (unsigned long long)offset,
        (unsigned long long)*next);
    ++*next;
}

/* Returns the number of pulls that it took. */
static uint32_t pull_all(const char *tag, uint64_t from)
{
    uint64_t next = from;
    uint32_t count = 0;

    for (uint64_t at = from; at < COUNT; count++) {
        struct bytes bytes;
        struct pull_work work;
        struct shard_pull op = { .head.wait.kind = SHARD_OP_PULL,
            .topic = { TOPIC },
            .offset = at,
            .message_max = 5,
            .filter = filter_of(tag, &bytes),
            .work = &work };
        enum status status;

        core_read_pull_init(&work, &op, &h.mem);
        while ((status = core_read_pull(&h.core, &work)) == STATUS_AGAIN)
            load_planned(&op.head.wait);
        cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND);
        harness_flush(&h);
        if (status == STATUS_OK)
            cr_assert_eq(core_read_pull_answer(&work), STATUS_OK);
        for (uint32_t i = 0; i < op.message_count; i++)
            expect(tag, &next, op.messages[i].offset);
        cr_assert_gt(work.at, at);
        at = work.at;
        core_read_pull_deinit(&work);
    }
    expect(tag, &next, COUNT);
    return count;
}

static void receive_all(const char *tag)
{
    uint64_t next = 0;

    for (enum status status = STATUS_OK; status == STATUS_OK;) {
        struct bytes bytes;
        struct receive_work work;
        struct shard_receive op = { .head.wait.kind = SHARD_OP_RECEIVE,
            .group = { GROUP },
            .topic = { TOPIC },
            .message_max = 5,
            .invisible_ms = 10000,
            .filter = filter_of(tag, &bytes),
            .work = &work };

        core_receive_init(&work, &op, &h.mem);
        while ((status = core_dispatch_receive(&h.core, &work)) == STATUS_AGAIN)
            load_planned(&op.head.wait);
        cr_assert(status == STATUS_OK || status == STATUS_NOT_FOUND);
        harness_flush(&h);
        for (uint32_t i = 0; i < work.taken_count; i++)
            expect(tag, &next, work.taken[i].offset);
        core_receive_deinit(&work);
    }
    expect(tag, &next, COUNT);
}

/* Returns the bytes of all blocks with a tag list. */
static uint64_t list_bytes(void)
{
    uint64_t size_bytes = 0;

    for (uint64_t i = 0; i < h.block_count; i++) {
        if (!runs_block_has(&h, i, RECORD_TAGS))
            continue;
        cr_assert_eq(h.blocks[i].record_count, 1);
        size_bytes += h.blocks[i].raw_bytes;
    }
    return size_bytes;
}

/* 40 matches, a list for each run, two summaries, and a few blocks of the open run. */
#define RARE_LOADS_MAX (40 + RUN_COUNT + 2 + 5)

Test(core_tags, a_pull_loads_only_blocks_with_matches)
{
    send_all(mixed, 1000, 4);
    forget_blocks();
    (void)pull_all("rare", 0);
    cr_assert_leq(h.load_count, RARE_LOADS_MAX);
    cr_assert_lt(list_bytes(), h.core.state.raw_bytes / 1000);
}

Test(core_tags, a_receive_loads_only_blocks_with_matches)
{
    send_all(mixed, 1000, 4);
    forget_blocks();
    receive_all("rare");
    cr_assert_leq(h.load_count, RARE_LOADS_MAX);
}

Test(core_tags, any_start_and_any_tag_give_what_a_scan_gives)
{
    static const uint64_t starts[] = { 49, 50, 51, 399, 400, 401, 1599, 1600, 3990, COUNT - 1 };

    send_all(mixed, 1000, 4);
    for (size_t i = 0; i < ARRAY_COUNT(starts); i++) {
        forget_blocks();
        (void)pull_all("rare", starts[i]);
        (void)pull_all("other", starts[i]);
    }
    forget_blocks();
    (void)pull_all("usual", 0);
}

Test(core_tags, a_tag_without_matches_loads_only_lists)
{
    send_all(mixed, 1000, 4);
    forget_blocks();
    cr_assert_leq(pull_all("absent", 0), 2);
    cr_assert_leq(h.load_count, RUN_COUNT + 2);
    forget_blocks();
    receive_all("absent");
    cr_assert_leq(h.load_count, RUN_COUNT + 2);
}

Test(core_tags, runs_without_any_tag_are_passed_over)
{
    send_all(mostly_none, 1000, 4);
    forget_blocks();
    (void)pull_all("rare", 0);
    cr_assert_leq(h.load_count, 5 + RUN_COUNT + 2);
}

Test(core_tags, a_message_for_another_live_filter_waits)
{
    struct bytes bytes;
    const struct filter other = filter_of("other", &bytes);

    send_all(mixed, 1000, 4);
    forget_blocks();
    cr_assert_not_null(core_filter_polled(&h.core, (struct topic_id){ TOPIC },
        (struct group_id){ GROUP }, &other, filter_id(&other)));
    receive_all("rare");
    cr_assert_lt(h.load_count, BLOCK_COUNT / 10);
    receive_all("other");
}

Test(core_tags, a_live_filter_for_all_tags_forbids_skipping)
{
    send_all(mixed, 1000, 4);
    forget_blocks();
    cr_assert_not_null(core_filter_polled(
        &h.core, (struct topic_id){ TOPIC }, (struct group_id){ GROUP }, &(struct filter){ 0 }, 0));
    receive_all("rare");
    cr_assert_eq(h.core.tag_skip_count, 0);
    receive_all("usual");
}

Test(core_tags, a_reader_scans_if_lists_cannot_be_loaded)
{
    send_all(mixed, 1000, 4);
    forget_blocks();
    are_hints_lost = true;
    (void)pull_all("rare", 0);
    forget_blocks();
    receive_all("rare");
}

Test(core_tags, a_reader_scans_if_lists_are_damaged)
{
    send_all(mixed, 1000, 4);
    for (uint64_t i = 0; i < h.block_count; i++) {
        if (runs_block_has(&h, i, RECORD_TAGS))
            h.blocks[i].raw[h.blocks[i].raw_bytes - 1 - i % 16] ^= 1;
    }
    forget_blocks();
    (void)pull_all("rare", 0);
    cr_assert_eq(h.core.tag_skip_count, 0);
}

Test(core_tags, a_run_that_an_owner_left_open_is_scanned)
{
    for (uint32_t i = 0; i < COUNT; i++) {
        tags[i] = mixed(i);
        (void)harness_send(&h, TOPIC, 0, "body", tags[i]);
        search_turn(&h);
        if (i % 1000 == 700)
            search_checkpoint(&h);
        if (i % 1000 == 900)
            runs_fail_over(&h, &format);
    }
    forget_blocks();
    (void)pull_all("rare", 0);
    cr_assert_gt(h.core.tag_skip_count, COUNT / 2);
}

Test(core_tags, no_list_without_tags)
{
    send_all(none, 1000, 4);
    cr_assert_eq(list_bytes(), 0);
}

Test(core_tags, no_list_before_the_format)
{
    format = FORMAT_READS - 1;
    send_all(mixed, 1000, 4);
    cr_assert_eq(list_bytes(), 0);
}

Test(core_tags, no_list_that_would_be_too_large)
{
    send_all(all_different, 10, 100);
    cr_assert_eq(list_bytes(), 0);
}

/* Otherwise new messages would get offsets that the list describes. */
Test(core_tags, offsets_of_a_list_are_not_given_again_after_a_gap)
{
    struct shard_state state;
    uint64_t position = 0;

    send_all(mixed, 1000, 4);
    while (!runs_block_has(&h, position, RECORD_TAGS))
        position++;
    shard_state_init(&state, &h.mem, false);
    for (uint64_t i = 0; i <= position; i++) {
        state.has_gap |= i == position - 3;
        if (!state.has_gap || i == position)
            cr_assert_eq(
                shard_state_fold(&state, bytes_make(h.blocks[i].raw, h.blocks[i].raw_bytes),
                    h.blocks[i].record_count, i),
                STATUS_OK);
    }
    cr_assert_eq(
        shard_state_queue(&state, (struct topic_id){ TOPIC }, 0)->next_offset, RUN_MESSAGES);
    shard_state_deinit(&state);
}
