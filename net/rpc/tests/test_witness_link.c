/* A witness reports to every voter, and takes a later mark only from a voter that has its own. The
 * metadata client and its connections are replaced by two voters that the test answers for. */
#include "base/tests/sim_fixture.h"
#include "net/proto/probe.h"
#include "net/rpc/witness_link.h"

#define VOTERS 2u

struct rpc_client {
    bool is_up;
    struct rpc_call *call;
    struct witness_report heard;
};

static struct rpc_client voters[VOTERS];
static struct witness_link link;
static struct sim sim;

struct rpc_client *meta_client_place(UNUSED const struct meta_client *meta, uint32_t place)
{
    return place < VOTERS ? &voters[place] : NULL;
}

struct uuid meta_client_place_node(UNUSED const struct meta_client *meta, uint32_t place)
{
    return (struct uuid){ { (uint8_t)(place < VOTERS ? place + 1 : 0) } };
}

uint64_t meta_client_watch_index(UNUSED const struct meta_client *meta)
{
    return 0;
}

bool rpc_client_is_up(const struct rpc_client *client)
{
    return client->is_up;
}

void rpc_client_call(struct rpc_client *client, struct rpc_call *call)
{
    cr_assert_eq(witness_report_decode(call->payload, &client->heard), STATUS_OK);
    client->call = call;
}

static void pass(uint64_t ms)
{
    env_sim_run_until(sim.world, env_sim_now_ns(sim.world) + ms * 1000000u);
}

static void answer(struct rpc_client *voter, struct witness_standing standing)
{
    uint8_t bytes[WITNESS_STANDING_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct rpc_call *call = voter->call;

    cr_assert_not_null(call);
    witness_standing_encode(&out, &standing);
    voter->call = NULL;
    call->answer = writer_slice(&out);
    call->done(call);
}

static void begin(void)
{
    sim_open(&sim, 1);
    voters[0].is_up = voters[1].is_up = true;
    link = (struct witness_link){ .env = sim.env,
        .report = { .role = META_ROLE_STORAGE, .mark = { 50, 2, 1 } },
        .period_ms = 500 };
    witness_link_start(&link);
    pass(20);
}

static void end(void)
{
    witness_link_stop(&link);
    sim_close(&sim);
}

Test(witness_link, only_a_voter_that_vouches_advances_the_mark, .init = begin, .fini = end)
{
    cr_assert(voters[0].heard.mark.index == 50 && voters[1].heard.mark.index == 50);
    answer(&voters[0],
        (struct witness_standing){ .applied = { 60, 3, 1 }, .is_leader = true, .is_forked = true });
    answer(&voters[1], (struct witness_standing){ .applied = { 40, 2, 1 } });
    cr_assert_eq(link.report.mark.index, 50);
    cr_assert_not(witness_link_has_leader(&link));
    pass(20);
    answer(&voters[0], (struct witness_standing){
                           .applied = { 61, 3, 1 }, .is_leader = true, .has_leader = true });
    cr_assert_eq(link.report.mark.index, 61);
    cr_assert(witness_link_has_leader(&link));
    pass(3000);
    cr_assert_not(witness_link_has_leader(&link));
}

Test(witness_link, a_voter_that_stays_silent_is_a_cut_link, .init = begin, .fini = end)
{
    uint8_t bytes[512];
    struct writer out = writer_make(bytes, sizeof(bytes));
    char label[PROBE_LABEL_BYTES];
    struct probe probe;

    for (int i = 0; i < 50; i++) {
        if (voters[0].call != NULL)
            answer(&voters[0], (struct witness_standing){ .is_leader = true, .has_leader = true });
        pass(100);
    }
    writer_u64_le(&out, 0);
    witness_link_put_cuts(&link, &out);
    cr_assert_eq(probe_decode(writer_slice(&out), &probe), STATUS_OK);
    for (uint32_t i = 0; i < VOTERS; i++) {
        probe_label(meta_client_place_node(NULL, i), label);
        cr_assert_eq(probe_gauge(&probe, PROBE_LINK_CUT, label, 0), i);
    }
}
