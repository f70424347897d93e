/* Goal: nodes never hold more than a quota together, whatever is lost or late; shares follow
 * demand; a refusal is allowed only with proof. Method: the core alone, with nodes that are a few
 * numbers. */
#include "meta/elastic/core/shares.h"

#include <criterion/criterion.h>

#include "base/prng.h"

#define LIMIT 1000u
#define NODES 4u

static struct mem mem;
static struct shares *shares;
static struct quota_claim claims[NODES];
static uint64_t serials[NODES], now_ms = 5000;
static unsigned paused = NODES;  /* its clients have gone elsewhere */
static unsigned earlier = NODES; /* what it wants was offered most of a second ago */
static bool is_lost, has_died, has_excess;

static void begin(void)
{
    mem_init(&mem, 0);
    shares = shares_create(&mem, NULL);
    for (unsigned i = 0; i < NODES; i++)
        claims[i] = (struct quota_claim){
            .key = { QUOTA_INSTANCE_SEND, 1 }, .limit = LIMIT, .largest = 1, .weight = 500
        };
}

static void end(void)
{
    shares_destroy(shares);
    mem_deinit(&mem);
}

static struct quota_grant ask(unsigned node, uint32_t wanted)
{
    struct quota_grant grant = { .share = 0 };
    struct quota_answer answer = { .grants = &grant, .has_excess = has_excess };
    const struct quota_report report = { .node.incarnation = node + 1,
        .serial = ++serials[node],
        .claim_count = 1,
        .claims = &claims[node] };

    claims[node].wanted = wanted;
    claims[node].recent = node == earlier ? 0 : wanted;
    claims[node].usable = node == paused ? claims[node].used : wanted;
    (void)shares_report(shares, &report, true, now_ms, &answer);
    if (!is_lost)
        claims[node].share = grant.share;
    return grant;
}

static bool is_dead(struct owner_id node, void *context)
{
    (void)context;
    return has_died && node.incarnation == 1;
}

Test(shares, a_burst_gets_what_an_idle_node_holds_and_is_not_refused_meanwhile, .init = begin,
    .fini = end)
{
    cr_assert_eq(ask(0, 0).share, 500);
    struct quota_grant grant = ask(1, 1500);
    cr_assert_eq(grant.share, 500);
    cr_assert_not(grant.is_over, "more is on its way");
    cr_assert_eq(ask(0, 0).share, 0);
    cr_assert_eq(ask(1, 1500).share, 500, "the other one may not have heard");
    (void)ask(0, 0);
    grant = ask(1, 1500);
    cr_assert_eq(claims[1].used = grant.share, LIMIT);
    cr_assert_not(grant.is_over, "not before it is used");
    grant = ask(1, 1500);
    cr_assert(grant.is_over);
    cr_assert_eq(grant.rate, 1500);
}

Test(shares, an_old_report_proves_nothing, .init = begin, .fini = end)
{
    claims[0].used = ask(0, 1500).share;
    (void)ask(0, 1500);
    cr_assert(ask(1, 1).is_over);
    now_ms += QUOTA_FRESH_MS + 1;
    cr_assert_not(ask(1, 1).is_over);
}

static void settle(const uint32_t *wanted)
{
    for (unsigned i = 0; i < 4 * NODES; i++)
        (void)ask(i % NODES, wanted[i % NODES]);
}

Test(shares, sends_are_divided_by_demand_in_whole_requests, .init = begin, .fini = end)
{
    settle((const uint32_t[]){ 200, 400, 1400, 0 });
    cr_assert(claims[0].share == 100 && claims[1].share == 200 && claims[2].share == 700);
    for (unsigned i = 0; i < NODES; i++)
        claims[i].largest = 500;
    settle((const uint32_t[]){ 500, 500, 500, 500 });
    unsigned whole = 0;
    for (unsigned i = 0; i < NODES; i++)
        whole += claims[i].share / 500;
    cr_assert_eq(whole, 2, "four quarters would admit nothing");
}

Test(shares, what_a_node_cannot_use_now_goes_to_one_that_can, .init = begin, .fini = end)
{
    paused = 0;
    claims[0].used = 100;
    settle((const uint32_t[]){ 1200, 1000, 0, 0 });
    cr_assert(claims[0].share == 100 && claims[1].share == 900);
}

Test(shares, one_large_request_at_a_time_may_exceed_the_limit, .init = begin, .fini = end)
{
    earlier = 0;
    claims[0].used = 700;
    claims[1].largest = claims[2].largest = 400;
    (void)ask(0, 700);
    cr_assert_not(ask(1, 400).may_exceed, "not before the format has it");
    has_excess = true;
    (void)ask(0, 700);
    (void)ask(0, 700);
    cr_assert(ask(1, 400).may_exceed);
    cr_assert_not(ask(2, 400).may_exceed, "the other one may have used it");
    claims[1].used = 400;
    cr_assert_not(ask(1, 400).may_exceed);
    cr_assert_not(ask(2, 400).may_exceed, "it has");
    claims[0].used = claims[0].share = 300;
    (void)ask(0, 300);
    cr_assert(ask(2, 400).may_exceed);
    earlier = NODES;
    (void)ask(0, 300);
    cr_assert_not(ask(2, 400).may_exceed, "more than 80 percent were offered");
}

Test(shares, no_node_keeps_a_part_of_a_request, .init = begin, .fini = end)
{
    claims[0].used = claims[1].used = 50;
    claims[0].largest = 700;
    claims[1].largest = 750;
    settle((const uint32_t[]){ 750, 800, 0, 0 });
    cr_assert(claims[0].share == 750 || claims[1].share == 800, "%u and %u admit nothing",
        claims[0].share, claims[1].share);
}

Test(shares, receives_are_levelled, .init = begin, .fini = end)
{
    for (unsigned i = 0; i < NODES; i++)
        claims[i].key.kind = QUOTA_INSTANCE_RECEIVE;
    settle((const uint32_t[]){ 100, 500, 5000, 0 });
    cr_assert(claims[0].share == 100 && claims[1].share == 450 && claims[2].share == 450);
}

Test(shares, a_crash_frees_a_share_at_once_and_silence_after_a_second, .init = begin, .fini = end)
{
    for (unsigned round = 0; round < 2; round++) {
        has_died = round == 1;
        claims[1].share = claims[1].used = 0;
        (void)ask(1, 0);
        claims[1].share = 0;
        claims[1].weight = 0;
        (void)ask(1, 0);
        cr_assert_eq(claims[0].used = ask(0, 2000).share, LIMIT);
        shares_expire(shares, now_ms += 200, is_dead, NULL);
        cr_assert_eq(ask(1, 2000).share, has_died ? LIMIT : 0);
        shares_expire(shares, now_ms += 800, is_dead, NULL);
        cr_assert_eq(ask(1, 2000).share, LIMIT);
    }
    shares_expire(shares, now_ms += 60000, is_dead, NULL);
    cr_assert_not(shares_knows(shares, (struct owner_id){ .incarnation = 1 }));
}

Test(shares, freed_units_are_saved_for_the_turn_that_has_waited_longest, .init = begin, .fini = end)
{
    claims[0].used = ask(0, 3000).share;
    claims[1].owed = claims[1].largest = 400;
    cr_assert_eq(ask(1, 400).share, 0);
    now_ms++;
    claims[2].owed = claims[2].largest = 100;
    cr_assert_eq(ask(2, 100).share, 0);
    claims[0].used = claims[0].share = LIMIT - 300;
    (void)ask(0, 3000);
    cr_assert_eq(ask(2, 100).share, 0, "a younger turn took a part of them");
    claims[0].used = claims[0].share = LIMIT - 400;
    (void)ask(0, 3000);
    cr_assert_eq(ask(1, 400).share, 400);
}

Test(shares, never_more_than_the_limit_whatever_is_lost, .init = begin, .fini = end)
{
    struct prng prng;
    uint64_t most = 0;

    prng_init(&prng, 1);
    for (unsigned i = 0; i < 100000; i++) {
        unsigned node = (unsigned)prng_below(&prng, NODES);
        struct quota_claim *claim = &claims[node];
        uint64_t held = 0;

        claim->used = (uint32_t)prng_below(&prng, u32_max(claim->share, claim->used) + 1);
        claim->largest = (uint32_t)prng_below(&prng, 200);
        is_lost = prng_below(&prng, 5) == 0;
        (void)ask(node, (uint32_t)prng_below(&prng, 700));
        for (unsigned k = 0; k < NODES; k++)
            held += u32_max(claims[k].share, claims[k].used);
        cr_assert_leq(held, LIMIT);
        most = u64_max(most, held);
    }
    cr_assert_eq(most, LIMIT);
}

Test(shares, late_reports_are_not_believed_and_seconds_count_once, .init = begin, .fini = end)
{
    struct quota_answer answer = { 0 };
    struct quota_report report = { .node.incarnation = 1, .serial = 5, .second_count = 2 };

    cr_assert_eq(shares_report(shares, &report, true, now_ms, &answer), 0);
    cr_assert_eq(shares_report(shares, &report, true, now_ms, &answer), 2);
    report.serial = serials[0] = 6;
    report.second_count = 3;
    cr_assert_eq(shares_report(shares, &report, true, now_ms, &answer), 2);
    cr_assert_eq(ask(0, 1000).share, LIMIT);
    cr_assert_eq(shares_report(shares, &report, true, now_ms, &answer), 3);
    cr_assert_eq(ask(1, 10).share, 0, "the late one, without a claim, gave nothing back");
    report.serial = 8;
    (void)shares_report(shares, &report, true, now_ms, &answer);
    cr_assert_gt(ask(1, 10).share, 10);
}
