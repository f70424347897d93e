/* Goal: each message becomes due once, in order and never early, unless it was recalled,
 * whatever happens to the log's time, its owner and its old blocks. Method: a core with its log in
 * memory; cases, then drawn stories beside a model. */
#include "base/prng.h"
#include "compute/shard/core/retention/hold.h"
#include "compute/shard/core/tests/timer_harness.h"

TestSuite(core_timer, .init = begin, .fini = end);

Test(core_timer, due_to_the_millisecond_and_in_the_past_at_once)
{
    cr_expect_eq(send_at(1, START_MS).timer, 0, "an offset of its queue");
    cr_expect_neq(send_at(2, START_MS + 2).timer & SHARD_TIMER_BIT, 0);
    (void)send_at(3, START_MS + 1);
    work_at(START_MS);
    cr_expect_eq(due_count(), 1);
    cr_expect_eq(core_due_at_ms(&harness.core), START_MS + 1);
    work_at(START_MS + 1);
    cr_expect_eq(due_count(), 2);
    work_at(START_MS + 2);
    cr_expect_eq(due_count(), 3);
    cr_expect_eq(harness.core.state.queue_count, 1, "its page has gone");
}

Test(core_timer, a_log_that_is_ahead_makes_nothing_early)
{
    set_time(START_MS + 30000);
    (void)send_at(1, START_MS + 31000);
    harness.now_ms = START_MS;
    take_over();
    (void)send_at(2, START_MS + 10000); /* the log's time has passed it */
    work_at(START_MS + 9999);
    cr_expect_eq(due_count(), 0);
    work_at(START_MS + 30999);
    cr_expect_eq(due_count(), 1);
    work_at(START_MS + 31000);
    cr_expect_eq(due_count(), 2);
}

Test(core_timer, time_that_is_set_back_moves_no_due_time)
{
    struct shard_recall fired = send_at(1, START_MS + 600000);

    (void)send_at(2, START_MS + 900000);
    work_at(START_MS + 700000);
    set_time(START_MS);
    cr_assert(core_dispatch_set_back(&harness.core));
    cr_expect_eq(recall(fired), STATUS_EXPIRED, "it is out, whatever the clock says");
    work_at(START_MS + 899999);
    cr_expect_eq(due_count(), 1);
    work_at(START_MS + 900000);
    cr_expect_eq(due_count(), 2);
}

Test(core_timer, recall)
{
    struct shard_recall first = send_at(1, START_MS + 100), late = send_at(2, START_MS + 100);

    cr_expect_eq(send_at(1, START_MS + 100).timer, first.timer, "a resend");
    cr_expect_eq(recall(first), STATUS_OK);
    take_over();
    cr_expect_eq(recall(first), STATUS_OK, "once more");
    struct shard_recall again = send_at(1, START_MS + 100);
    cr_expect_neq(again.timer, first.timer, "no resend any more");
    cr_expect_eq(recall(first), STATUS_OK, "and that is not what the old handle names");
    cr_expect_eq(send_at(1, START_MS + 100).timer, again.timer);
    cr_expect_eq(recall(send_at(3, START_MS)), STATUS_EXPIRED);
    set_time(START_MS + 100);
    cr_expect_eq(recall(late), STATUS_EXPIRED);
    work_at(START_MS + 100);
    cr_expect_eq(due_count(), 3);
}

Test(core_timer, an_old_handle_names_nothing_in_a_later_page)
{
    struct shard_recall old = send_at(1, START_MS + 600000);

    work_at(START_MS + 600000);
    set_time(START_MS);
    cr_assert(core_dispatch_set_back(&harness.core));
    (void)send_at(2, START_MS + 600000);
    cr_expect_eq(recall(old), STATUS_EXPIRED);
    cr_expect_eq(timer_fold_waiting(&harness.core.state), 1);
}

Test(core_timer, after_a_restore_a_handle_recalls_its_own_message_or_none)
{
    struct shard_recall kept = send_at(1, START_MS + 1000), lost = kept;

    (void)send_at(2, START_MS + 1000);
    lost.timer += 2; /* of the next send, which came after the backup */
    harness.core.limits.restored_ms = START_MS;
    take_over();
    struct shard_recall later = send_at(3, START_MS + 1000);
    (void)send_at(4, START_MS + 1000);
    cr_expect_eq(harness.core.state.timers.page_count, 2);
    checkpoint();
    take_over();
    cr_expect_eq(recall(lost), STATUS_EXPIRED);
    cr_expect_eq(timer_fold_waiting(&harness.core.state), 4);
    cr_expect_eq(recall(kept), STATUS_OK);
    cr_expect_eq(recall(later), STATUS_OK);
    work_at(START_MS + 1000);
    cr_expect_eq(due_count(), 2);
}

Test(core_timer, far_ones_take_no_memory_and_are_not_read_until_they_come_near)
{
    const uint64_t due_ms = START_MS + 40 * DAY_MS, count = 3 * TIMER_PAGE_COUNT;
    struct shard_recall last;

    for (uint64_t i = 0; i < count; i++) {
        last = send_at(i, due_ms + i % 1000);
        if (i % 8 == 0)
            harness_flush(&harness);
    }
    cr_expect_lt(shard_state_memory(&harness.core.state), 2000);
    work_at(due_ms - HOUR_MS);
    cr_expect_eq(harness.load_count, 0);
    cr_expect_eq(recall(last), STATUS_OK);
    work_at(due_ms - 1);
    cr_expect_leq(harness.load_count, count / 8 + 3, "each block once");
    cr_expect_eq(due_count(), 0);
    harness.core.limits.cache_bytes_max = MIB(32); /* for the merge */
    work_at(due_ms + 999);
    cr_expect_eq(due_count(), count - 1);
}

Test(core_timer, a_deleted_topic_takes_its_timers_along)
{
    (void)send_at(1, START_MS + 100);
    (void)send_at(2, START_MS + DAY_MS);
    shard_core_forget(&harness.core, (struct topic_id){ TOPIC }, (struct group_id){ 0 });
    cr_expect_eq(harness.core.state.queue_count, 0);
    cr_expect_eq(hold_lowest(&harness.core.state), UINT64_MAX);
    work_at(START_MS + DAY_MS);
    cr_expect_eq(due_count(), 0);
}

/* Until nothing is to do. No block of the bits in `damaged` can be read. */
static void work_without(uint64_t now_ms, uint64_t damaged)
{
    struct timer_want want;
    enum status status;

    set_time(now_ms);
    while ((status = core_timer_carry(&harness.core, &want)) != STATUS_NOT_FOUND) {
        if (status == STATUS_AGAIN && want.position < 64 && (damaged >> want.position & 1) != 0)
            core_timer_carry_later(&harness.core, &want, STATUS_CORRUPT);
        else if (status == STATUS_AGAIN)
            harness_load(&harness, want.position);
    }
    while (step(core_due_step))
        continue;
}

Test(core_timer, a_walk_passes_one_run_of_damaged_blocks_and_the_next_owner_knows_it)
{
    const uint64_t due_ms = START_MS + DAY_MS;

    for (uint64_t i = 0; i < 9; i++) {
        (void)send_at(i, due_ms);
        harness_flush(&harness);
    }
    take_over();
    work_without(due_ms, 1u << 2 | 1u << 5 | 1u << 6);
    cr_expect_eq(due_count(), 4, "it stands at the second");
    checkpoint();
    uint64_t hash = shard_state_hash(&harness.core.state);
    take_over();
    cr_expect_eq(shard_state_hash(&harness.core.state), hash);
    work_without(due_ms + 10000, 1u << 5 | 1u << 6);
    cr_expect_eq(due_count(), 7);
    cr_expect_eq(hold_lowest(&harness.core.state), 5);
    cr_expect_eq(core_timer_late_ms(&harness.core), 10000);
    harness.blocks[6].raw_bytes = harness.blocks[6].record_count = 0; /* given up */
    work_without(due_ms + 20000, 0);
    cr_expect_eq(due_count(), 8);
    cr_expect_eq(harness.core.state.timers.page_count, 0);
}

/* Whichever block was lost and given up, before or behind the checkpoint, the messages of all
 * others come. */
Test(core_timer, a_lost_block_takes_only_its_own)
{
    for (uint64_t round = 0; round < 20; round++) {
        uint64_t lost = round / 4, due_ms = START_MS + (round % 2 == 0 ? 100 : DAY_MS);

        end();
        begin();
        for (uint64_t i = 0; i < 5; i++) {
            (void)send_at(i, due_ms);
            harness_flush(&harness);
        }
        if (round % 4 < 2)
            checkpoint();
        harness.blocks[lost].raw_bytes = harness.blocks[lost].record_count = 0;
        if (round % 4 < 2) {
            take_over();
        } else {
            shard_state_deinit(&harness.core.state);
            shard_state_init(&harness.core.state, &harness.mem, false);
            raw_cache_deinit(&harness.core.cache);
            harness.core.state.has_gap = true;
            for (uint64_t i = 0; i < 5; i++)
                cr_assert_eq(shard_state_fold(&harness.core.state,
                                 bytes_make(harness.blocks[i].raw, harness.blocks[i].raw_bytes),
                                 harness.blocks[i].record_count, i),
                    STATUS_OK);
            harness.core.state.has_gap = false;
        }
        work_at(due_ms);
        cr_expect_eq(due_count(), 4, "round %u", (unsigned)round);
        cr_expect_eq(harness.core.state.timers.page_count, 0, "round %u", (unsigned)round);
    }
}

/* ---- drawn stories --------------------------------------------------------------------------- */

#define VALUES 1500u

struct story {
    struct prng prng;
    struct shard_recall sent[VALUES];
    bool is_over[VALUES]; /* due or recalled */
    uint64_t count, read_position;
    struct timer_key last; /* that became due */
    bool is_ordered;       /* no read fails */
};

/* What the log has made due since the last look. */
static void read_log(struct story *story)
{
    harness_flush(&harness);
    for (; story->read_position < harness.block_count; story->read_position++) {
        const struct harness_block *block = &harness.blocks[story->read_position];
        struct reader in = { bytes_make(block->raw, block->raw_bytes) };
        struct record_frame frame;
        struct record record;
        uint64_t value;

        while (record_next(&in, &frame) == STATUS_OK) {
            cr_assert_eq(record_decode(&frame, &record), STATUS_OK);
            if (record.type != RECORD_DUE)
                continue;
            memcpy(&value, record.message.body.base, sizeof(value));
            cr_assert(!story->is_over[value]);
            cr_assert_geq(record.message.store_time_ms, story->sent[value].due_ms);
            story->is_over[value] = true;
            const struct timer_key key = { story->sent[value].due_ms, value };
            cr_assert(!story->is_ordered || timer_key_is_before(story->last, key));
            story->last = key;
        }
    }
}

static void scan_step(void)
{
    harness.core.scan.end = 0;
    (void)step(hold_scan);
}

/* The block that is wanted next cannot be read, this once. */
static void fail_in_step(void)
{
    struct timer_want want;

    if (core_timer_carry(&harness.core, &want) == STATUS_AGAIN)
        core_timer_carry_later(&harness.core, &want, STATUS_CORRUPT);
}

/* The last record of a step is lost with its owner, as when it began a block of its own. */
static void crash_in_step(struct story *story)
{
    read_log(story);
    if (harness.core.is_tight)
        scan_step();
    else
        (void)step(prng_chance(&story->prng, 500) ? core_timer_carry : core_due_step);
    harness_flush(&harness);
    if (story->read_position < harness.block_count) {
        struct harness_block *block = &harness.blocks[harness.block_count - 1];
        struct reader in = { bytes_make(block->raw, block->raw_bytes) };
        struct record_frame frame;

        while (record_next(&in, &frame) == STATUS_OK && reader_left(&in) > 0)
            continue;
        block->raw_bytes -= (uint32_t)frame.size_bytes;
        block->record_count--;
    }
    take_over();
}

static void trim_all(struct story *story)
{
    read_log(story);
    uint64_t position = harness.block_count;

    set_time(harness.now_ms + 10000); /* blocks that failed are tried again */
    (void)hold_ask(&harness.core, position);
    while (harness.core.is_tight && hold_lowest(&harness.core.state) < position)
        scan_step();
    while (step(core_timer_carry))
        continue;
    cr_assert_geq(hold_lowest(&harness.core.state), position);
    while (harness.core.checkpoint.is_open)
        (void)core_dispatch_checkpoint_step(&harness.core);
    checkpoint();
    shard_core_trim(&harness.core, position);
}

static void story_step(struct story *story)
{
    uint64_t lot = prng_below(&story->prng, 1000), some = prng_below(&story->prng, VALUES);
    uint64_t ahead_ms = 1 + prng_below(&story->prng, UINT64_C(10) << prng_below(&story->prng, 24));

    if (lot < 300) {
        story->sent[story->count] = send_at(story->count, harness.now_ms + ahead_ms);
        story->count++;
    } else if (lot < 400 && some < story->count) {
        bool is_early = story->sent[some].due_ms > harness.now_ms;

        cr_assert_eq(recall(story->sent[some]), is_early ? STATUS_OK : STATUS_EXPIRED);
        story->is_over[some] |= is_early;
    } else if (lot < 500) {
        set_time(harness.now_ms + ahead_ms / 64);
    } else if (lot < 504) {
        read_log(story);
        harness.core.is_tight = !harness.core.is_tight;
        (void)hold_ask(&harness.core, harness.core.is_tight ? harness.block_count : 0);
    } else if (lot < 550 && harness.core.is_tight) {
        scan_step();
    } else if (lot >= 550 && lot < 560 && !story->is_ordered) {
        fail_in_step();
    } else if (lot < 650) {
        (void)step(core_timer_carry);
    } else if (lot < 850) {
        (void)step(core_due_step);
    } else if (lot < 920) {
        read_log(story);
    } else if (lot < 990 && core_dispatch_checkpoint_step(&harness.core)) {
        read_log(story);
        harness.checkpoint = 1 + harness.core.checkpoint_begin;
        cr_assert_eq(harness_replay(&harness, harness.checkpoint - 1, true),
            shard_state_hash(&harness.core.state));
    } else if (lot >= 990 && lot < 998) {
        crash_in_step(story);
    } else if (lot >= 998) {
        trim_all(story);
    }
}

Test(core_timer, drawn_stories)
{
    static struct story story;

    for (uint64_t seed = 1; seed <= 12; seed++) {
        end();
        begin_with((struct shard_limits){ .cache_bytes_max = seed % 3 == 0 ? 2000 : 1,
            .checkpoint_part_bytes = 800,
            .timer_near_ms = seed % 2 == 0 ? 0 : 700000 });
        memset(&story, 0, sizeof(story));
        prng_init(&story.prng, seed);
        story.is_ordered = seed > 6;
        while (story.count < VALUES)
            story_step(&story);
        for (uint64_t hour = 0; hour <= 25; hour++) {
            work_at(harness.now_ms + HOUR_MS);
            read_log(&story);
            for (uint64_t i = 0; i < VALUES; i++)
                cr_assert(story.is_over[i] || story.sent[i].due_ms > harness.now_ms);
        }
        trim_all(&story);
        cr_expect_eq(harness.core.state.timers.page_count, 0);
    }
}
