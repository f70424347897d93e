/* Goal: parts of one segment leave in the order in which they were submitted, each answered once,
 * whatever else is in flight; shards share one rpc, and their small blocks close together. */
#include <criterion/criterion.h>

#include "compute/shard/log/tests/log_fixture.h"

Test(storage_link, parts_of_one_segment_keep_their_order_whatever_is_in_flight)
{
    struct fixture fixture;

    log_fixture_open(&fixture, 1);
    log_fixture_fill(&fixture); /* more than the link has in flight */
    cr_expect_eq(fixture.fake->append_count, LOG_FIXTURE_BLOCKS);
    log_fixture_close(&fixture);
}

static void on_announced(struct storage_link_part *part)
{
    (void)part;
    log_fixture_done();
}

Test(storage_link, all_parts_of_a_turn_are_one_rpc_and_each_is_answered)
{
    struct fixture fixture;
    struct storage_link_part parts[3];

    log_fixture_open(&fixture, 2);
    log_fixture_fill(&fixture);
    fixture.fake->append_rpc_count = 0;
    fixture.done_count = 0;
    for (uint32_t i = 0; i < ARRAY_COUNT(parts); i++) { /* two segments, and one nobody knows */
        struct meta_segment row = fixture.fake->segments[0].row;

        row.id.seq = 1 + i;
        if (i == 1)
            fixture.fake->segments[fixture.fake->segment_count++].row = row;
        parts[i] = (struct storage_link_part){ .node = fake_node(0),
            .append = { .segment = row.id,
                .owner = fixture.owner,
                .epoch = row.id.epoch,
                .replica_count = 1,
                .replicas = { fake_node(0) } },
            .done = on_announced };
        storage_link_append(fixture.link, &parts[i]);
    }
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + SECOND_NS);
    cr_expect_eq(fixture.fake->append_rpc_count, 1);
    cr_expect_eq(fixture.done_count, 3);
    cr_expect_eq(parts[0].result.status, STATUS_OK);
    cr_expect_eq(parts[0].result.durable_length, LOG_FIXTURE_BLOCKS);
    cr_expect_eq(parts[1].result.status, STATUS_OK);
    cr_expect_eq(parts[2].result.status, STATUS_NOT_FOUND);

    fixture.fake->is_node_down[0] = true;
    storage_link_append(fixture.link, &parts[0]);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + SECOND_NS);
    cr_expect_eq(status_class(parts[0].status), STATUS_CLASS_UNCERTAIN);
    log_fixture_close(&fixture);
}

/* ---- the round: three shards as members, driven by hand, with the fixture's clock ---- */

static uint32_t asked_again;

static void on_ready(struct append_member *member)
{
    (void)member;
    asked_again++;
}

static void run_us(struct fixture *fixture, uint64_t us)
{
    env_sim_run_until(fixture->world, env_sim_now_ns(fixture->world) + us * 1000);
}

/* Parts of a turn have left: nothing joins that round any more. */
static void flush_turn(struct fixture *fixture)
{
    struct storage_link_part part = { .node = fake_node(0),
        .append = { .segment = fixture->fake->segments[0].row.id,
            .owner = fixture->owner,
            .epoch = fixture->fake->segments[0].row.id.epoch },
        .done = on_announced };

    storage_link_append(fixture->link, &part);
    run_us(fixture, 100);
    while (part.status == STATUS_OK && part.result.durable_length == 0)
        run_us(fixture, 1000);
}

static void members_init(struct append_member *members)
{
    asked_again = 0;
    for (unsigned i = 0; i < 3; i++)
        members[i] = (struct append_member){ .on_ready = on_ready };
}

Test(storage_link, small_blocks_of_a_turn_close_together_and_the_next_ones_when_all_are_durable)
{
    struct fixture fixture;
    struct append_member members[3];

    log_fixture_open(&fixture, 3);
    log_fixture_fill(&fixture);
    members_init(members);
    cr_assert(storage_link_may_close(fixture.link, &members[0], 1));
    uint8_t round = storage_link_closed(fixture.link, &members[0], 1);
    cr_expect(storage_link_may_close(fixture.link, &members[1], 1), "it joins: nothing has left");
    cr_expect_eq(storage_link_closed(fixture.link, &members[1], 1), round);
    cr_expect_not(storage_link_may_close(fixture.link, &members[1], 1), "once a round");
    flush_turn(&fixture);
    cr_expect_not(storage_link_may_close(fixture.link, &members[2], 1));
    cr_expect_not(
        storage_link_may_close(fixture.link, &members[2], 2), "asked twice is refused twice");
    storage_link_durable(fixture.link, &members[0], round);
    cr_expect_eq(asked_again, 0, "one is out still");
    storage_link_durable(fixture.link, &members[1], round);
    cr_expect_eq(asked_again, 2, "the two that were refused");
    cr_expect(storage_link_may_close(fixture.link, &members[2], 2));
    for (unsigned i = 0; i < 3; i++)
        storage_link_leave(fixture.link, &members[i]);
    log_fixture_close(&fixture);
}

/* What waits is worth a commit of its own: it does not wait for the one that is out. Never a third.
 */
Test(storage_link, a_second_round_begins_beside_the_first_when_many_wait)
{
    struct fixture fixture;
    struct append_member members[3];

    log_fixture_open(&fixture, 6);
    log_fixture_fill(&fixture);
    members_init(members);
    uint8_t first = storage_link_closed(fixture.link, &members[0], 40);
    flush_turn(&fixture);
    cr_expect_not(storage_link_may_close(fixture.link, &members[1], 20), "not enough");
    cr_expect(storage_link_may_close(fixture.link, &members[2], 20), "enough with the other one's");
    cr_expect_eq(asked_again, 1, "which goes along");
    uint8_t second = storage_link_closed(fixture.link, &members[2], 20);
    cr_expect_neq(second, first);
    cr_expect_eq(storage_link_closed(fixture.link, &members[1], 20), second);
    flush_turn(&fixture);
    cr_expect_not(storage_link_may_close(fixture.link, &members[0], 1000), "two are out");
    cr_expect_eq(storage_link_closed(fixture.link, &members[0], 1), 0, "closed for another reason");
    storage_link_durable(fixture.link, &members[0], first);
    cr_expect(storage_link_may_close(fixture.link, &members[0], 1000));
    for (unsigned i = 0; i < 3; i++)
        storage_link_leave(fixture.link, &members[i]);
    log_fixture_close(&fixture);
}

Test(storage_link, a_silent_shard_holds_the_others_back_once)
{
    struct fixture fixture;
    struct append_member members[3];

    log_fixture_open(&fixture, 4);
    log_fixture_fill(&fixture);
    members_init(members);
    uint8_t silent = storage_link_closed(fixture.link, &members[0], 1);
    flush_turn(&fixture);
    cr_expect_not(storage_link_may_close(fixture.link, &members[1], 1));
    run_us(&fixture, 20000);
    cr_expect_eq(asked_again, 1);
    cr_expect(storage_link_may_close(fixture.link, &members[1], 1));
    uint8_t round = storage_link_closed(fixture.link, &members[1], 1);
    flush_turn(&fixture);
    storage_link_durable(fixture.link, &members[1], round);
    cr_expect(storage_link_may_close(fixture.link, &members[2], 1), "the first one does not count");
    storage_link_durable(fixture.link, &members[0], silent); /* late, and nobody minds */
    for (unsigned i = 0; i < 3; i++)
        storage_link_leave(fixture.link, &members[i]);
    log_fixture_close(&fixture);
}

Test(storage_link, large_rounds_wait_for_their_like_and_small_ones_for_nothing)
{
    struct fixture fixture;
    struct append_member members[3];

    log_fixture_open(&fixture, 5);
    log_fixture_fill(&fixture);
    for (unsigned records = 1; records <= 64; records *= 4) {
        members_init(members);
        for (unsigned i = 0; i < 40; i++) { /* until it is usual */
            storage_link_leave(fixture.link, &members[0]);
            run_us(&fixture, 5000);
            cr_assert(
                storage_link_may_close(fixture.link, &members[0], records), "nothing is usual yet");
            uint8_t round = storage_link_closed(fixture.link, &members[0], records);
            run_us(&fixture, 400);
            storage_link_durable(fixture.link, &members[0], round);
        }
        bool is_large = records > 8;
        cr_expect_eq(
            storage_link_may_close(fixture.link, &members[1], 1), !is_large, "%u", records);
        if (!is_large)
            continue;
        cr_expect(storage_link_may_close(fixture.link, &members[2], records), "enough has come");
        cr_expect_eq(asked_again, 1, "and the first one may go along");
        storage_link_leave(fixture.link, &members[1]);
        cr_expect_not(storage_link_may_close(fixture.link, &members[1], 1));
        run_us(&fixture, 2000);
        cr_expect_eq(asked_again, 2, "it has waited long enough");
        cr_expect(storage_link_may_close(fixture.link, &members[1], 1));
        for (unsigned i = 0; i < 3; i++)
            storage_link_leave(fixture.link, &members[i]);
    }
    log_fixture_close(&fixture);
}

static void open_with_part(struct fixture *fixture, uint64_t seed, struct storage_link_part *part)
{
    log_fixture_open(fixture, seed);
    log_fixture_fill(fixture);
    fixture->fake->append_rpc_count = 0;
    *part = (struct storage_link_part){ .node = fake_node(0),
        .append = { .segment = fixture->fake->segments[0].row.id,
            .owner = fixture->owner,
            .epoch = fixture->fake->segments[0].row.id.epoch },
        .done = on_announced };
}

Test(storage_link, parts_wait_for_blocks_that_are_with_a_worker)
{
    struct fixture fixture;
    struct storage_link_part part;

    open_with_part(&fixture, 6, &part);
    storage_link_packs(fixture.link);
    storage_link_packs(fixture.link);
    storage_link_append(fixture.link, &part);
    run_us(&fixture, 1000);
    cr_expect_eq(fixture.fake->append_rpc_count, 0);
    storage_link_packed(fixture.link);
    run_us(&fixture, 1000);
    cr_expect_eq(fixture.fake->append_rpc_count, 0);
    storage_link_packed(fixture.link);
    run_us(&fixture, 1000000);
    cr_expect_eq(fixture.fake->append_rpc_count, 1);
    log_fixture_close(&fixture);
}

/* Many shards are busy with large blocks: before one is packed the next one has begun. */
Test(storage_link, parts_do_not_wait_for_ever_newer_blocks)
{
    struct fixture fixture;
    struct storage_link_part part;

    open_with_part(&fixture, 7, &part);
    storage_link_packs(fixture.link);
    storage_link_append(fixture.link, &part);
    for (unsigned i = 0; i < 100; i++) {
        run_us(&fixture, 1000);
        storage_link_packs(fixture.link);
        storage_link_packed(fixture.link);
        if (i == 3)
            cr_expect_eq(fixture.fake->append_rpc_count, 0, "blocks of its own turn go with it");
        if (i == 10)
            cr_expect_eq(fixture.fake->append_rpc_count, 1);
    }
    storage_link_packed(fixture.link);
    run_us(&fixture, 1000000);
    cr_expect_eq(fixture.fake->append_rpc_count, 1);
    log_fixture_close(&fixture);
}

/* The loss of a zone makes many nodes silent at once, and readers must avoid each of them. */
Test(storage_link, every_silent_node_is_remembered)
{
    const struct meta_segment segment = { .replica_count = 3,
        .replicas = { { { 0xA1 } }, { { 0xA2 } }, { { 0xA3 } } } };
    struct fixture fixture;

    log_fixture_open(&fixture, 5);
    cr_expect_eq(storage_link_first_replica(fixture.link, &segment, 1), 1);
    storage_link_note_silent(fixture.link, segment.replicas[1]);
    for (uint8_t i = 0; i < 20; i++)
        storage_link_note_silent(fixture.link, (struct uuid){ { 0xB0, i } });
    cr_expect_eq(storage_link_first_replica(fixture.link, &segment, 1), 2);
    cr_expect_eq(storage_link_first_replica(fixture.link, &segment, 0), 2, "the silent one is last");
    run_us(&fixture, 1000);
    storage_link_note_silent(fixture.link, segment.replicas[2]);
    cr_expect_eq(storage_link_first_replica(fixture.link, &segment, 1), 0);
    storage_link_note_silent(fixture.link, segment.replicas[0]);
    cr_expect_eq(storage_link_first_replica(fixture.link, &segment, 0), 1, "the oldest note");
    log_fixture_close(&fixture);
}

static struct {
    struct storage_link_follower follower;
    struct storage_link *link;
    struct storage_link_part part;
    unsigned call_count;
} rider;

static void on_flush(UNUSED struct storage_link_follower *follower)
{
    rider.call_count++;
    storage_link_append(rider.link, &rider.part);
}

Test(storage_link, a_follower_shares_the_rpc_of_one_later_flush)
{
    struct fixture fixture;

    log_fixture_open(&fixture, 2);
    log_fixture_fill(&fixture);
    rider.link = fixture.link;
    rider.follower.on_flush = on_flush;
    rider.part = (struct storage_link_part){ .node = fake_node(0),
        .append = { .segment = fixture.fake->segments[0].row.id,
            .owner = fixture.owner,
            .epoch = fixture.fake->segments[0].row.id.epoch },
        .done = on_announced };
    rider.part.append.segment.seq++;
    storage_link_follow(fixture.link, &rider.follower);
    flush_turn(&fixture);
    run_us(&fixture, 2000 * STORAGE_LINK_FOLLOW_MS);
    cr_assert_eq(rider.call_count, 0, "that flush was too early, and no other one came");
    fixture.fake->append_rpc_count = fixture.done_count = 0;
    flush_turn(&fixture);
    cr_expect_eq(fixture.fake->append_rpc_count, 1);
    cr_expect_eq(fixture.done_count, 2);
    flush_turn(&fixture);
    cr_expect_eq(rider.call_count, 1);
    log_fixture_close(&fixture);
}
