/* Goal: the first poll of a group and topic begins in all queues at once, with what is ten minutes
 * old at most; a group that read the topic before is not cut off from what it did not see; nothing
 * is asked twice. Method: polls of old and new groups, answers of shards that know them or not. */
#include "compute/broker/consume/group_start.h"

#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"

#define MINUTE 60000u

static struct compute_fixture r;
static struct asked asked;

static void open_fixture(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 3);
}

static void put_group(const char *name, uint64_t id, uint64_t created_ms)
{
    const struct meta_row row = { .table = META_TABLE_GROUP,
        .group = { .id = { id },
            .instance = { 1 },
            .name = bytes_from_text(name),
            .max_attempts = 16,
            .created_ms = created_ms } };

    fake_meta_put(&row);
    compute_fixture_run_ms(&r, 50);
}

static void poll(const char *topic, const char *group)
{
    ask(&r, &asked, "ReceiveMessage", &make_receive(&r, topic, group, 1)->base);
    cr_assert_eq(asked_code(&asked, 0), 40401);
}

Test(group_start, an_old_group, .init = open_fixture)
{
    uint64_t now_ms = cluster_view_time_ms(r.node->view);

    put_group("old", 900, now_ms - 60 * MINUTE);
    fake_reads.knows_no_group = true;
    poll("orders", "old");
    cr_assert_eq(
        fake_reads.query_count, 16, "each of 8 queues: where it stands, then where to begin");
    cr_assert_eq(fake_reads.last_query.kind, SHARD_OFFSET_GROUP);
    cr_assert_eq(fake_reads.last_query.group.value, 900);
    cr_assert_geq(fake_reads.last_query.time_ms, now_ms - 10 * MINUTE);
    cr_assert_leq(fake_reads.last_query.time_ms, now_ms - 9 * MINUTE);
    poll("orders", "old");
    cr_assert_eq(fake_reads.query_count, 16, "it is known now");
    put_group("new", 901, now_ms - MINUTE);
    poll("orders", "new");
    cr_assert_eq(fake_reads.last_query.time_ms, now_ms - MINUTE, "not before it was made");
    compute_fixture_close(&r);
}

/* After a restart: nothing is written for a group that stands everywhere. */
Test(group_start, a_group_that_reads, .init = open_fixture)
{
    poll("orders", "g");
    cr_assert_eq(fake_reads.query_count, 8);
    cr_assert_eq(fake_reads.last_query.time_ms, 0);
    compute_fixture_close(&r);
}

/* It stands in one queue and not in the others: they have what came since it was there. */
Test(group_start, a_group_that_stands_in_some, .init = open_fixture)
{
    uint64_t now_ms = cluster_view_time_ms(r.node->view);

    put_group("old", 900, now_ms - 60 * MINUTE);
    fake_reads.knows_no_group = true;
    fake_reads.known_queue = 3;
    poll("orders", "old");
    cr_assert_eq(fake_reads.query_count, 24, "another node could be at it: asked twice");
    cr_assert_eq(fake_reads.last_query.time_ms, now_ms - 60 * MINUTE);
    compute_fixture_close(&r);
}

/* No answer: the poll goes on, and the next one asks again. */
Test(group_start, an_owner_is_silent, .init = open_fixture)
{
    fake_reads.next_query = STATUS_TIMEOUT;
    poll("one", "g");
    cr_assert_eq(fake_reads.query_count, 1);
    poll("one", "g");
    cr_assert_eq(fake_reads.query_count, 2);
    poll("one", "g");
    cr_assert_eq(fake_reads.query_count, 2);
    compute_fixture_close(&r);
}

/* One shard has no owner for a moment: its queue would begin at the group's creation, an hour ago.
 */
Test(group_start, an_owner_is_away_for_a_moment, .init = open_fixture)
{
    for (unsigned is_beginning = 0; is_beginning < 2; is_beginning++) {
        uint64_t now_ms = cluster_view_time_ms(r.node->view);
        char name[] = { (char)('a' + is_beginning), 0 };

        put_group(name, 900 + is_beginning, now_ms - 60 * MINUTE);
        fake_reads.knows_no_group = true;
        fake_reads.query_count = 0;
        if (is_beginning)
            fake_reads.fail_query_at = 12;
        else
            fake_reads.next_query = STATUS_TIMEOUT;
        poll("orders", name);
        cr_expect_eq(fake_reads.query_count, 24, "%u", fake_reads.query_count);
        cr_expect_geq(fake_reads.last_query.time_ms, now_ms - 10 * MINUTE);
        poll("orders", name);
        cr_expect_eq(fake_reads.query_count, 24, "it is known now");
    }
    compute_fixture_close(&r);
}

/* One shard has no owner for longer than a poll waits. When it is back its queue begins where the
 * others did, by the next look as by a receive that comes first. */
Test(group_start, an_owner_is_away_for_long, .init = open_fixture)
{
    uint64_t now_ms = cluster_view_time_ms(r.node->view), time_ms;

    put_group("old", 900, now_ms - 60 * MINUTE);
    fake_reads.knows_no_group = true;
    fake_reads.silent_queue = 5;
    poll("orders", "old");
    time_ms = fake_reads.last_query.time_ms;
    cr_assert_geq(time_ms, now_ms - 10 * MINUTE);
    cr_expect_eq(fake_reads.last_receive.group_created_ms, time_ms);
    fake_reads.silent_queue = 0;
    fake_reads.known_queue = 3;
    compute_fixture_run_ms(&r, 2000);
    poll("orders", "old");
    cr_expect_eq(fake_reads.last_query.time_ms, time_ms);
    cr_expect_eq(fake_reads.last_receive.group_created_ms, time_ms);
    compute_fixture_close(&r);
}

/* All clocks were a month ahead when the group was made, and are right again: it does not wait for
 * that month to come before it gets what was sent to a topic that is new to it. */
Test(group_start, a_group_made_by_wrong_clocks, .init = open_fixture)
{
    uint64_t now_ms = cluster_view_time_ms(r.node->view);

    put_group("old", 900, now_ms + 30 * 24 * 60 * MINUTE);
    fake_reads.knows_no_group = true;
    poll("orders", "old");
    cr_expect_geq(fake_reads.last_query.time_ms, now_ms - 10 * MINUTE);
    cr_expect_leq(fake_reads.last_query.time_ms, now_ms - 9 * MINUTE);
    cr_expect_leq(fake_reads.last_receive.group_created_ms, now_ms - 9 * MINUTE);
    put_group("some", 901, now_ms + 30 * 24 * 60 * MINUTE);
    fake_reads.known_queue = 3;
    poll("orders", "some");
    cr_expect_leq(fake_reads.last_query.time_ms, now_ms, "what it did not see is its");
    compute_fixture_close(&r);
}

/* It began by wrong clocks, one shard was away, and time was set back since. */
Test(group_start, an_owner_comes_back_to_an_earlier_time, .init = open_fixture)
{
    uint64_t now_ms = cluster_view_time_ms(r.node->view);

    put_group("old", 900, now_ms - 60 * MINUTE);
    fake_reads.knows_no_group = true;
    fake_reads.silent_queue = 5;
    fake_meta.ahead_ms = 30 * 24 * 60 * MINUTE;
    compute_fixture_run_ms(&r, 200);
    poll("orders", "old");
    cr_expect_geq(fake_reads.last_query.time_ms, now_ms + 24 * 60 * MINUTE);
    fake_meta.ahead_ms = 0;
    compute_fixture_run_ms(&r, 200);
    fake_reads.silent_queue = 0;
    fake_reads.known_queue = 3;
    poll("orders", "old");
    cr_expect_leq(fake_reads.last_query.time_ms, now_ms + MINUTE);
    cr_expect_leq(fake_reads.last_receive.group_created_ms, now_ms + MINUTE);
    compute_fixture_close(&r);
}
