/* Goal: the node's settings become the limits of its shards, whose own tests show what each limit
 * does. Method: values that all differ, read back from the options of a fake shard. */
#include <criterion/criterion.h>

#include "compute/ownership.h"
#include "compute/tests/compute_fixture.h"
#include "compute/tests/fake_shard_private.h"

Test(compute_settings, reach_the_shards)
{
    static struct compute_fixture fixture;

    compute_fixture_config(&fixture);
    fixture.config.pending_bytes = MIB(3);
    fixture.config.segment_bytes = MIB(5);
    fixture.config.transaction_limit = 17;
    fixture.config.transaction_parked_limit = 19;
    fixture.config.index_entries = 19;
    fixture.config.search_run_terms = 31;
    fixture.config.search_summary_runs = 37;
    fixture.config.timer_near_ms = 23000;
    fixture.config.trouble_ms = 29000;
    compute_fixture_open(&fixture, 5);
    const struct shard *shard = ownership_shard(fixture.node->ownership, (struct shard_id){ 12 });
    cr_assert_not_null(shard);
    const struct shard_limits *limits = &shard->options.limits;
    cr_expect_eq(limits->pending_bytes_max, MIB(3));
    cr_expect_eq(limits->segment_bytes_max, MIB(5));
    cr_expect_eq(limits->transaction_open_max, 17);
    cr_expect_eq(limits->transaction_parked_max, 19);
    cr_expect_eq(limits->index_entries, 19);
    cr_expect_eq(limits->run_terms, 31);
    cr_expect_eq(limits->summary_runs, 37);
    cr_expect_eq(limits->timer_near_ms, 23000);
    cr_expect_eq(limits->trouble_ms_max, 29000);
    compute_fixture_close(&fixture);
}
