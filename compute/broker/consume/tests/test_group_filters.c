/* Goal: every shard hears of a filter, but not for each poll; and filters that differ are one
 * event, however many shards find them. */
#include "compute/broker/consume/group_filters.h"

#include <criterion/criterion.h>

#include "compute/tests/compute_fixture.h"
#include "net/proto/ask.h"
#include "net/proto/filter_live.h"

static struct compute_fixture r;
static struct topic_id topic;
static struct group_id group;

static void set_up(void)
{
    compute_fixture_config(&r);
    compute_fixture_open(&r, 1);
    topic.value = 104;
    group.value = 201;
}

static void tear_down(void)
{
    compute_fixture_close(&r);
}

TestSuite(group_filters, .init = set_up, .fini = tear_down);

/* How many shards were told of a poll with this tag. */
static unsigned poll_with(const char *tag)
{
    const struct bytes tags = bytes_from_text(tag);
    unsigned before = fake_reads.ask_count;

    group_filters_polled(
        r.node->filters, group, topic, &(struct filter){ .tags = &tags, .tag_count = 1 });
    compute_fixture_run_ms(&r, 100);
    return fake_reads.ask_count - before;
}

Test(group_filters, shards_are_told_of_each_filter_once_in_a_while)
{
    compute_fixture_format(FORMAT_MESSAGING - 1);
    compute_fixture_run_ms(&r, 100);
    cr_assert_eq(poll_with("a"), 0);
    compute_fixture_format(FORMAT_MESSAGING);
    compute_fixture_run_ms(&r, 100);
    unsigned shard_count = poll_with("a");
    cr_assert_gt(shard_count, 1);
    cr_assert_eq(poll_with("a"), 0);
    cr_assert_eq(poll_with("b"), shard_count);
    compute_fixture_run_ms(&r, FILTER_LIVE_TELL_MS);
    cr_assert_eq(poll_with("a"), shard_count);
}

Test(group_filters, the_node_may_stop_while_it_tells)
{
    compute_fixture_format(FORMAT_MESSAGING);
    compute_fixture_run_ms(&r, 100);
    group_filters_polled(r.node->filters, group, topic, &(struct filter){ 0 });
}

Test(group_filters, filters_that_differ_are_one_event)
{
    fake_reads.differing_topic = topic;
    fake_reads.differing_group = group;
    compute_fixture_run_ms(&r, 10000);
    cr_assert_eq(fake_meta.note_count, 1);
    cr_assert_eq(fake_meta.note.type, EVENTS_GROUP_FILTERS_DIFFER);
    cr_assert_eq(fake_meta.note.to, 2);
}
