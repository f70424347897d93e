/* Goal: what a living client has stays invisible as long as it lives, up to the delivery's own end;
 * what others have does not; a later owner goes on; a nack ends it; a goodbye gives back. Method:
 * the ticks of a gateway, by hand. */
#include <criterion/criterion.h>

#include "compute/shard/core/core_dispatch.h"
#include "compute/shard/core/custody/core_renew.h"
#include "compute/shard/core/receive/core_ack.h"
#include "compute/shard/core/tests/shard_harness.h"

#define TOPIC     7
#define GROUP     3
#define PERIOD_MS 60000u
#define TICK_MS   (PERIOD_MS / CORE_RENEW_TICKS)
#define CLIENT    0xABCDEF0123456789u

static uint32_t take(struct harness *harness, uint64_t client, uint64_t renew_ms_max)
{
    struct receive_work work;
    struct shard_receive op = { .group = { GROUP },
        .topic = { TOPIC },
        .message_max = 32,
        .invisible_ms = PERIOD_MS,
        .client = client,
        .renew_ms_max = renew_ms_max };
    enum status status = harness_receive(harness, &work, &op);
    uint32_t attempt = status == STATUS_OK ? op.messages[0].attempt : 0;

    core_receive_deinit(&work);
    return attempt;
}

static void ticks(struct harness *harness, uint32_t count, uint64_t client)
{
    for (uint32_t i = 0; i < count; i++) {
        harness->now_ms += TICK_MS;
        shard_core_time(&harness->core, harness->now_ms);
        core_renew_seen(&harness->core,
            &(struct shard_clients){
                .ids = &client, .count = client == 0 ? 0 : 1, .period_ms = PERIOD_MS });
        harness_flush(harness);
    }
}

/* Ticks of a gateway that hears CLIENT, while clients reach these places. */
static void placed_ticks(
    struct harness *harness, uint32_t count, const uint64_t *places, uint32_t place_count)
{
    static const uint64_t client = CLIENT;

    for (uint32_t i = 0; i < count; i++) {
        harness->now_ms += TICK_MS;
        shard_core_time(&harness->core, harness->now_ms);
        core_renew_seen(&harness->core, &(struct shard_clients){ .ids = &client,
                                            .count = 1,
                                            .places = places,
                                            .place_count = place_count,
                                            .period_ms = PERIOD_MS });
        harness_flush(harness);
    }
}

static void expect_replay(struct harness *harness)
{
    harness_flush(harness);
    cr_expect_eq(harness_replay(harness, 0, false), shard_state_hash(&harness->core.state));
}

Test(core_renew, as_long_as_the_client_lives)
{
    struct shard_limits limits = { 0 };
    struct harness harness;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "body", NULL);
    cr_assert_eq(take(&harness, CLIENT, 600000), 1);
    ticks(&harness, 30, CLIENT); /* 300 s */
    cr_expect_eq(take(&harness, 0, 0), 0, "it is still that client's");
    cr_expect_geq(harness.core.renew_count, 7);
    cr_expect_leq(harness.core.renew_count, 10, "not at every tick");
    cr_expect_eq(harness_ack(&harness, GROUP, TOPIC, 0, 0, 1), STATUS_OK, "with the first receipt");
    ticks(&harness, 12, CLIENT);
    cr_expect_eq(take(&harness, 0, 0), 0);
    expect_replay(&harness);
    harness_deinit(&harness);
}

/* Goal: a client acknowledges where it got a message. When that address is gone for good the
 * message comes again in a minute, not after hours; a node that is back in time changes nothing. */
Test(core_renew, its_address_is_gone)
{
    static const uint64_t places[] = { 0x1111111122222222u, 0x3333333344444444u };
    struct shard_limits limits = { 0 };
    struct harness harness;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "body", NULL);
    cr_assert_eq(take(&harness, CLIENT ^ places[1], 10800000), 1);
    placed_ticks(&harness, 30, places, 2);
    placed_ticks(&harness, 2, places, 1); /* restarted */
    placed_ticks(&harness, 30, places, 2);
    cr_expect_eq(take(&harness, 0, 0), 0, "it is still that client's");
    placed_ticks(&harness, 6, places, 1);
    cr_expect_eq(take(&harness, CLIENT ^ places[0], 10800000), 2);
    uint64_t client = CLIENT;
    core_renew_gone(&harness.core,
        &(struct shard_clients){ .ids = &client, .count = 1, .places = places, .place_count = 1 });
    harness.now_ms += CORE_RENEW_GONE_MS;
    cr_expect_eq(take(&harness, 0, 0), 3, "a goodbye gives back what it has anywhere");
    expect_replay(&harness);
    harness_deinit(&harness);
}

Test(core_renew, silence_ends_it)
{
    struct shard_limits limits = { 0 };
    struct harness harness;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "body", NULL);
    cr_assert_eq(take(&harness, CLIENT, 600000), 1);
    ticks(&harness, 5, CLIENT);
    ticks(&harness, 2, 77); /* another client lives */
    uint64_t renewed = harness.core.renew_count;
    ticks(&harness, 6, 77);
    cr_expect_leq(harness.core.renew_count, renewed, "nobody renews for the silent one");
    cr_expect_eq(take(&harness, 77, 600000), 2);
    expect_replay(&harness);
    harness_deinit(&harness);
}

Test(core_renew, it_has_an_end_and_a_later_owner_knows_it)
{
    struct shard_limits limits = { .checkpoint_part_bytes = 64 };
    struct harness harness;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "body", NULL);
    cr_assert_eq(take(&harness, CLIENT, 150000), 1);
    ticks(&harness, 8, CLIENT);
    uint64_t begin = harness.block_count + 1;
    while (!core_dispatch_checkpoint_step(&harness.core))
        ;
    harness.checkpoint = begin;
    harness_flush(&harness);
    harness_take_over(&harness);
    shard_core_time(&harness.core, harness.now_ms);
    ticks(&harness, 6, CLIENT); /* 140 s */
    cr_expect_eq(take(&harness, 0, 0), 0, "renewed by the later owner");
    ticks(&harness, 2, CLIENT); /* 160 s */
    cr_expect_eq(take(&harness, 0, 0), 2, "150 s in all");
    expect_replay(&harness);
    harness_deinit(&harness);
}

Test(core_renew, a_nack_ends_it_and_a_goodbye_gives_back)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    struct shard_invisible nack = {
        .group = { GROUP }, .topic = { TOPIC }, .offset = 0, .attempt = 1, .invisible_ms = 30000
    };

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "body", NULL);
    cr_assert_eq(take(&harness, CLIENT, 600000), 1);
    cr_assert_eq(core_ack_invisible(&harness.core, &nack), STATUS_OK);
    ticks(&harness, 4, CLIENT); /* 40 s */
    cr_expect_eq(take(&harness, CLIENT, 600000), 2);
    uint64_t client = CLIENT + 1;
    const struct shard_clients gone = { .ids = &client, .count = 1 };
    core_renew_gone(&harness.core, &gone);
    cr_expect_eq(take(&harness, 0, 0), 0, "another one left");
    client = CLIENT;
    core_renew_gone(&harness.core, &gone);
    harness.now_ms += CORE_RENEW_GONE_MS;
    cr_expect_eq(take(&harness, 0, 0), 3);
    ticks(&harness, 5, CLIENT);
    cr_expect_eq(take(&harness, 0, 0), 0);
    ticks(&harness, 1, CLIENT);
    cr_expect_eq(take(&harness, 0, 0), 4, "the third was not renewed for anybody");
    expect_replay(&harness);
    harness_deinit(&harness);
}

/* What falls silent comes again no sooner than what says that it failed. */
Test(core_renew, an_expiry_uses_the_ladder)
{
    struct shard_limits limits = { 0 };
    struct harness harness;
    uint32_t attempt = 0;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "body", NULL);
    for (uint32_t i = 1; i <= 5; i++) {
        static const uint64_t want_ms[] = { 60000, 60000, 60000, 120000, 180000 };

        attempt = take(&harness, CLIENT, 600000);
        cr_assert_eq(attempt, i);
        harness.now_ms += want_ms[i - 1] - 1;
        cr_assert_eq(take(&harness, CLIENT, 600000), 0, "attempt %u", i);
        harness.now_ms += 1;
    }
    expect_replay(&harness);
    harness_deinit(&harness);
}

/* ---- which answers arrived ------------------------------------------------------------ */

#define RECEIVE 1000u /* the number of the first one */

static void take_numbered(struct harness *harness, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        struct receive_work work;
        struct shard_receive op = { .group = { GROUP },
            .topic = { TOPIC },
            .message_max = 1,
            .invisible_ms = PERIOD_MS,
            .client = CLIENT,
            .receive = RECEIVE + i,
            .renew_ms_max = 600000 };

        cr_assert_eq(harness_receive(harness, &work, &op), STATUS_OK);
        core_receive_deinit(&work);
    }
}

/* Ticks of the gateway that gave them, or of another one. */
static void told_ticks(struct harness *harness, uint32_t count, uint64_t first, uint64_t next,
    const uint64_t *lost, uint32_t lost_count)
{
    static const uint64_t client = CLIENT;

    for (uint32_t i = 0; i < count; i++) {
        harness->now_ms += TICK_MS;
        shard_core_time(&harness->core, harness->now_ms);
        core_renew_seen(&harness->core, &(struct shard_clients){ .ids = &client,
                                            .count = 1,
                                            .period_ms = PERIOD_MS,
                                            .first = first,
                                            .next = next,
                                            .lost = lost,
                                            .lost_count = lost_count });
        harness_flush(harness);
    }
}

/* Its gateway died, and its client lives on at another one. */
Test(core_renew, what_may_not_have_arrived_comes_again)
{
    struct shard_limits limits = { 0 };
    struct harness harness;

    harness_init(&harness, &limits);
    (void)harness_send(&harness, TOPIC, 0, "body", NULL);
    take_numbered(&harness, 1);
    told_ticks(&harness, 5, 7, 900, NULL, 0);
    cr_expect_eq(take(&harness, 77, 600000), 0, "before its time");
    told_ticks(&harness, 1, 7, 900, NULL, 0);
    cr_expect_eq(take(&harness, 77, 600000), 2);
    expect_replay(&harness);
    harness_deinit(&harness);
}

/* Three were given: the first arrived, the second did not, of the third nothing is known yet. */
Test(core_renew, what_arrived_is_renewed_whatever_becomes_of_its_gateway)
{
    for (uint32_t i = 0; i < 2; i++) {
        struct shard_limits limits = { .checkpoint_part_bytes = 64 };
        const uint64_t lost[] = { RECEIVE + 1 };
        struct harness harness;

        harness_init(&harness, &limits);
        for (uint32_t k = 0; k < 3; k++)
            (void)harness_send(&harness, TOPIC, 0, "body", NULL);
        take_numbered(&harness, 3);
        told_ticks(&harness, 1, RECEIVE, RECEIVE + 2, lost, 1);
        if (i == 1) { /* a later owner has only the log, and its checkpoint */
            uint64_t begin = harness.block_count + 1;

            while (!core_dispatch_checkpoint_step(&harness.core))
                ;
            harness.checkpoint = begin;
            harness_flush(&harness);
            harness_take_over(&harness);
            shard_core_time(&harness.core, harness.now_ms);
        }
        told_ticks(&harness, 8, 7, 900, NULL, 0); /* that gateway is gone */
        const struct consumption *group = shard_state_consumption(
            &harness.core.state, (struct group_id){ GROUP }, (struct topic_id){ TOPIC }, 0);
        cr_assert_gt(consumption_find(group, 0)->by_time.key, harness.now_ms, "renewed");
        cr_expect_leq(consumption_find(group, 1)->by_time.key, harness.now_ms);
        cr_expect_leq(consumption_find(group, 2)->by_time.key, harness.now_ms);
        expect_replay(&harness);
        harness_deinit(&harness);
    }
}
