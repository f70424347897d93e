/* Goal: a delayed message of the source reaches the target's queue exactly once, unless it was
 * recalled, wherever the mirror or the source stops. Method: two shard cores, and a mirror that
 * keeps nothing between its steps. */
#include "compute/shard/core/mirror/tests/standby_harness.h"
#include "compute/shard/core/retention/hold.h"

TestSuite(core_dormant, .init = begin, .fini = end);

static void recall(struct shard_recall handle)
{
    cr_assert_eq(core_timer_recall(&source.core, &handle), STATUS_OK);
}

/* `expected` has one digit for each value from 0 on. */
static void expect_values(const char *expected)
{
    uint8_t counts[16];
    char text[sizeof(counts) + 1] = "";

    count_values(counts, strlen(expected));
    for (size_t i = 0; i < strlen(expected); i++)
        text[i] = (char)('0' + counts[i]);
    cr_assert_str_eq(text, expected);
}

static void switch_at(uint64_t now_ms)
{
    is_switched = true;
    set_time(now_ms);
    work(&target);
}

Test(core_dormant, a_copied_timer_fires_only_after_the_switch)
{
    (void)send_at(&source, 0, START_MS + 1000);
    (void)send_at(&source, 1, START_MS + 3 * DAY_MS);
    copy_timers();
    set_time(START_MS + 4 * DAY_MS);
    work(&target);
    take_over(&target, true);
    work(&target);
    cr_assert_eq(queue_end(&target), 0);
    cr_assert_eq(waiting(&target), 2);
    cr_assert_eq(core_timer_late_ms(&target.core), 0);
    cr_assert(core_dormant_has_any(&target.core));
    switch_at(START_MS + 4 * DAY_MS);
    expect_values("11");
    cr_assert(!core_dormant_has_any(&target.core));
}

Test(core_dormant, a_timer_ends_with_the_copy_of_its_message_and_not_before)
{
    (void)send_at(&source, 0, START_MS + 1000);
    (void)send_at(&source, 1, START_MS + 2000);
    copy_timers();
    set_time(START_MS + 3000);
    work(&source);
    copy_timers();
    cr_assert_eq(waiting(&target), 2);
    copy_messages(1);
    cr_assert_eq(waiting(&target), 1);
    switch_at(START_MS + 4000);
    expect_values("11");
}

Test(core_dormant, a_recall_ends_the_copy_but_not_the_same_message_sent_again)
{
    const struct shard_recall first = send_at(&source, 0, START_MS + 1000);
    const struct shard_recall second = send_at(&source, 1, START_MS + 1000);

    copy_timers();
    recall(first);
    recall(second);
    (void)send_at(&source, 1, START_MS + 1000);
    take_over(&target, true);
    copy_timers();
    switch_at(START_MS + 2000);
    expect_values("01");
}

Test(core_dormant, a_repeated_or_late_request_changes_nothing)
{
    static uint8_t space[4096];
    bool has_more;

    (void)send_at(&source, 0, START_MS + 1000);
    const struct shard_recall handle = send_at(&source, 1, START_MS + 2 * HOUR_MS);
    struct bytes request = read_timers(writer_make(space, sizeof(space)), &has_more);
    cr_assert_eq(give_timers(request), STATUS_OK);
    cr_assert_eq(give_timers(request), STATUS_OK);
    cr_assert_eq(waiting(&target), 2);
    recall(handle);
    copy_timers();
    cr_assert_eq(give_timers(request), STATUS_OK);
    switch_at(START_MS + DAY_MS);
    expect_values("10");
}

Test(core_dormant, a_timer_whose_message_has_overtaken_it_is_left_out)
{
    static uint8_t space[4096];
    bool has_more;

    (void)send_at(&source, 0, START_MS + 1000);
    (void)send_at(&source, 1, START_MS + 5000);
    struct bytes request = read_timers(writer_make(space, sizeof(space)), &has_more);
    set_time(START_MS + 1000);
    work(&source);
    copy_messages(9);
    cr_assert_eq(give_timers(request), STATUS_OK);
    switch_at(START_MS + 5000);
    expect_values("11");
}

Test(core_dormant, after_a_planned_switch_the_first_cluster_to_fire_wins)
{
    (void)send_at(&source, 0, START_MS + 1000);
    (void)send_at(&source, 1, START_MS + 2000);
    copy_timers();
    switch_at(START_MS);
    (void)send_at(&source, 2, START_MS + 2000);
    (void)send_at(&target, 3, START_MS + 2000);
    copy_timers();
    set_time(START_MS + 1000);
    work(&source);
    copy_messages(9);
    set_time(START_MS + 2000);
    work(&target);
    expect_values("1111");
    set_time(START_MS + 6 * DAY_MS);
    shard_core_trim(&target.core, 0);
    take_over(&target, true);
    work(&source);
    copy_messages(9);
    expect_values("1111");
    set_time(START_MS + 8 * DAY_MS);
    shard_core_trim(&target.core, 0);
    cr_assert_eq(target.core.state.timers.page_count, 0);
}

static void expire_log(struct harness *shard)
{
    harness_flush(shard);
    uint64_t position = shard->core.next_position;
    (void)hold_ask(&shard->core, position);
    work(shard);
    cr_assert_geq(hold_lowest(&shard->core.state), position);
    shard->core.carry_below = 0;
    shard_core_trim(&shard->core, position);
    take_over(shard, true);
}

Test(core_dormant, timers_outlive_the_retention_of_both_clusters)
{
    (void)send_at(&source, 0, START_MS + 30 * DAY_MS);
    expire_log(&source);
    (void)send_at(&source, 1, START_MS + 1000);
    copy_timers();
    set_time(START_MS + 3 * DAY_MS);
    expire_log(&target);
    cr_assert_eq(queue_end(&target), 0);
    switch_at(START_MS + 30 * DAY_MS);
    expect_values("11");
}

Test(core_dormant, a_recall_that_retention_has_taken_is_not_missed)
{
    const struct shard_recall handle = send_at(&source, 0, START_MS + 30 * DAY_MS);

    (void)send_at(&source, 1, START_MS + 30 * DAY_MS);
    copy_timers();
    recall(handle);
    expire_log(&source);
    copy_timers();
    switch_at(START_MS + 30 * DAY_MS);
    expect_values("01");
}

Test(core_dormant, more_timers_than_a_page_or_an_answer_takes)
{
    static uint8_t counts[TIMER_PAGE_COUNT + 100];

    for (uint64_t i = 0; i < sizeof(counts); i++) {
        (void)send_at(&source, i, START_MS + 1000 + i % 500);
        if (i % 1000 == 0)
            harness_flush(&source);
    }
    copy_timers();
    cr_assert_eq(waiting(&target), sizeof(counts));
    take_over(&target, true);
    set_time(START_MS + 1100);
    work(&source);
    cr_assert_gt(queue_end(&source), 5000);
    while (queue_end(&target) < 5000) /* a read ends early when it has loaded many blocks */
        copy_messages((uint32_t)(5000 - queue_end(&target)));
    cr_assert_eq(waiting(&target), sizeof(counts) - 5000);
    switch_at(START_MS + 2000);
    count_values(counts, sizeof(counts));
    for (size_t i = 0; i < sizeof(counts); i++)
        cr_assert_eq(counts[i], 1);
}

Test(core_dormant, bad_requests_change_nothing)
{
    static uint8_t space[4096];
    const size_t event_at = sizeof(struct mirror_timer_span) + sizeof(struct mirror_timer_wish);
    const size_t spoiled[] = { offsetof(struct mirror_timer_span, shard) + 1,
        event_at + offsetof(struct mirror_timer, topic),
        event_at + offsetof(struct mirror_timer, due_ms),
        event_at + offsetof(struct mirror_timer, queue) + 2,
        event_at + offsetof(struct mirror_timer, kind) };
    bool has_more;

    (void)send_at(&source, 0, START_MS + 1000);
    struct bytes request = read_timers(writer_make(space, sizeof(space)), &has_more);
    for (size_t size_bytes = 0; size_bytes < request.size_bytes; size_bytes++) {
        if (size_bytes != event_at)
            cr_assert_eq(give_timers(bytes_make(space, size_bytes)), STATUS_INVALID);
    }
    for (size_t i = 0; i < ARRAY_COUNT(spoiled); i++) {
        space[spoiled[i]] ^= 0x10;
        cr_assert_eq(give_timers(request), STATUS_INVALID, "byte %zu", spoiled[i]);
        space[spoiled[i]] ^= 0x10;
    }
    target.core.is_full = true;
    cr_assert_eq(give_timers(request), STATUS_FULL);
    space[sizeof(struct mirror_timer_span) + offsetof(struct mirror_timer_wish, from)] = 1;
    cr_assert_eq(give_timers(request), STATUS_CONFLICT);
    cr_assert_eq(target.core.state.queue_count, 0);
}

Test(core_dormant, the_record_has_its_documented_bytes)
{
    const struct record record = {
        .type = RECORD_DORMANT, .time_ms = 9, .dormant = { RECORD_DORMANT_ADD, 300, { 7 }, 4, 5, 6 }
    };
    const uint8_t expected[] = { 8, 0, 0, 0, 66, 1, 0, 0, 9, 1, 7, 0xac, 2, 4, 5, 6 };
    struct writer out = writer_make(request_bytes, sizeof(request_bytes));
    struct record_frame frame;
    struct record decoded;

    record_encode(&out, &record);
    cr_assert(bytes_equal(writer_slice(&out), bytes_make(expected, sizeof(expected))));
    cr_assert_eq(record_next(&(struct reader){ writer_slice(&out) }, &frame), STATUS_OK);
    cr_assert_eq(record_format(&frame), FORMAT_MIRROR);
    request_bytes[RECORD_HEADER_BYTES + 1] = RECORD_DORMANT_CLEAR + 1;
    cr_assert_eq(record_decode(&frame, &decoded), STATUS_INVALID);
}

/* A pull of the retry queue or a parked poll shows that the group consumes here. */
Test(core_dormant, retries_wake_when_their_group_consumes_here)
{
    static uint8_t space[4096];
    const struct topic_id retries = topic_retry((struct group_id){ 5 });
    const size_t wish_at = sizeof(struct mirror_timer_span);
    struct shard_interest poll = { .group = { 5 }, .topic = TOPIC };
    bool has_more;

    (void)send_at(&source, 0, START_MS + 1000);
    struct bytes request = read_timers(writer_make(space, sizeof(space)), &has_more);
    memcpy(space + wish_at, &retries, sizeof(retries));
    memcpy(space + wish_at + sizeof(struct mirror_timer_wish), &retries, sizeof(retries));
    cr_assert_eq(give_timers(request), STATUS_OK);
    switch_at(START_MS + 2000);
    cr_assert_eq(waiting(&target), 1);
    core_interest_add(&target.core, &poll);
    work(&target);
    cr_assert_eq(waiting(&target), 0);
    core_interest_remove(&target.core, &poll);
}
