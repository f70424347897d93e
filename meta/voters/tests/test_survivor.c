/* One of three voters continues alone. Method: the voters of the fixture, without its checks of one
 * common log. They have no certificates, so an old voter is recognized by its era alone. */
#include "base/text.h"
#include "meta/tests/voters_fixture.h"

#define SECOND_NS 1000000000ull

#define UNTIL(condition)                                                                           \
    for (uint64_t end_ns = env_sim_now_ns(fixture->world) + 30 * SECOND_NS; !(condition);) {       \
        if (env_sim_now_ns(fixture->world) > end_ns || !env_sim_step(fixture->world))              \
            cr_assert_fail("not in time: " #condition);                                            \
    }

static struct voters_fixture *fixture;
static bool is_done;

static struct metadata_node *voter(unsigned number)
{
    return fixture->ones[number].voter;
}

static void pass(uint64_t seconds)
{
    env_sim_run_until(fixture->world, env_sim_now_ns(fixture->world) + seconds * SECOND_NS);
}

static void set_done(UNUSED void *context)
{
    is_done = true;
}

static void on_done(UNUSED struct meta_client_call *call)
{
    is_done = true;
}

/* Calls one voter. It passes the call on if another voter leads. */
static enum status call_at(unsigned number, struct meta_client_call call)
{
    struct meta_client_options options = {
        .env = fixture->client_env, .cluster = fixture->cluster, .address_count = 1
    };

    (void)text_format(
        options.addresses[0].host, sizeof(options.addresses[0].host), "m%u", number + 1);
    options.addresses[0].port = 9701;
    struct meta_client *client = meta_client_create(&options);
    call.deadline_ns = env_now_ns(fixture->client_env) + 6 * SECOND_NS;
    call.done = on_done;
    is_done = false;
    meta_client_call(client, &call);
    UNTIL(is_done);
    is_done = false;
    meta_client_close(client, set_done, NULL);
    UNTIL(is_done);
    return call.status;
}

static enum status create(unsigned number, const char *instance)
{
    return call_at(number, (struct meta_client_call){ .method = META_COMMAND,
                               .command = meta_fixture_instance(instance, 1) });
}

static bool has(unsigned number, const char *instance)
{
    struct store *store = voter(number)->store;
    struct meta_row row;

    return store_find(store, store_scratch(store), META_TABLE_INSTANCE, 0,
               bytes_from_text(instance), &row) == STATUS_OK;
}

/* `seen` is the mark of a storage node. */
static enum status survive_with(unsigned number, bool is_dry_run, struct witness_mark seen)
{
    uint8_t bytes[3][512];
    struct writer one = writer_make(bytes[0], 512), all = writer_make(bytes[1], 512),
                  out = writer_make(bytes[2], 512);

    witness_holdings_encode(
        &one, &(struct witness_holdings){ .node = meta_fixture_uuid(0x20), .mark = seen });
    writer_blob(&all, writer_slice(&one));
    witness_order_encode(
        &out, &(struct witness_order){ .is_dry_run = is_dry_run, .holdings = writer_slice(&all) });
    return call_at(number,
        (struct meta_client_call){ .method = WITNESS_SURVIVE, .payload = writer_slice(&out) });
}

static enum status survive(unsigned number)
{
    return survive_with(number, false, (struct witness_mark){ 0 });
}

static uint64_t era_of(unsigned number)
{
    return witness_era(raft_node_status(voter(number)->raft).last_index);
}

static bool leads_alone(unsigned number)
{
    return metadata_node_not_ready(voter(number)) == NULL && voter(number)->reconcile.is_leading &&
           raft_node_members(voter(number)->raft)->count == 1;
}

/* Returns the leader of three voters that all have the instance "first". */
static unsigned begin(uint64_t seed)
{
    fixture = voters_fixture_create(seed);
    for (unsigned i = 0; i < VOTERS; i++)
        voters_fixture_start(fixture, i);
    cr_assert(voters_fixture_settle(fixture, 30 * SECOND_NS));
    cr_assert_eq(create(0, "first"), STATUS_OK);
    pass(12); /* the states are durable by then */
    return (unsigned)voters_fixture_leader(fixture);
}

static void lose_all_but(unsigned number)
{
    voters_fixture_crash(fixture, (number + 1) % VOTERS);
    voters_fixture_crash(fixture, (number + 2) % VOTERS);
}

static void cut_off(unsigned number, bool is_cut)
{
    for (unsigned i = 1; i < VOTERS; i++) {
        struct env_sim_node *other = fixture->ones[(number + i) % VOTERS].node;

        env_sim_cut(fixture->ones[number].node, other, is_cut);
        env_sim_cut(other, fixture->ones[number].node, is_cut);
    }
}

static bool is_shut_out(unsigned number)
{
    return fixture->ones[number].is_failed && metadata_node_is_removed(voter(number)) &&
           strstr(fixture->ones[number].reason, "empty this directory") != NULL;
}

Test(survivor, a_healthy_cluster_and_a_second_run_change_nothing)
{
    begin(1);
    for (unsigned i = 0; i < VOTERS; i++)
        cr_assert_eq(survive(i), STATUS_CONFLICT);
    voters_fixture_crash(fixture, 2);
    pass(5);
    cr_assert_eq(survive(0), STATUS_CONFLICT);
    voters_fixture_crash(fixture, 1);
    cr_assert_eq(survive_with(0, true, (struct witness_mark){ 0 }), STATUS_OK);
    cr_assert_eq(era_of(0), 0);
    cr_assert_eq(survive(0), STATUS_OK);
    cr_assert_eq(create(0, "second"), STATUS_OK);
    cr_assert(has(0, "first"));
    cr_assert_eq(survive(0), STATUS_CONFLICT);
    cr_assert_eq(era_of(0), 1);
    voters_fixture_destroy(fixture);
}

Test(survivor, two_old_voters_that_return_together_stop_before_one_leads)
{
    for (unsigned restarts = 0; restarts < 2; restarts++) {
        begin(2 + restarts);
        lose_all_but(0);
        cr_assert_eq(survive(0), STATUS_OK);
        if (restarts == 1) { /* a sole voter opens no Raft port */
            voters_fixture_crash(fixture, 0);
            voters_fixture_start(fixture, 0);
        }
        UNTIL(leads_alone(0));
        uint64_t term = raft_node_status(voter(0)->raft).term;
        voters_fixture_start(fixture, 1);
        voters_fixture_start(fixture, 2);
        for (unsigned i = 1; i < VOTERS; i++) {
            UNTIL(is_shut_out(i) || (voter(i)->raft != NULL && voter(i)->raft->is_leader));
            cr_assert(is_shut_out(i));
        }
        cr_assert_eq(create(0, "second"), STATUS_OK);
        cr_assert_eq(raft_node_status(voter(0)->raft).term, term);
        voters_fixture_destroy(fixture);
    }
}

Test(survivor, a_partitioned_majority_with_a_higher_term_stops_and_deposes_no_leader)
{
    begin(4);
    cut_off(0, true);
    pass(3);
    cr_assert_eq(survive(0), STATUS_OK);
    UNTIL(leads_alone(0));
    uint64_t term = raft_node_status(voter(0)->raft).term;
    for (unsigned i = 1; i < VOTERS; i++) {
        struct raft_node *raft = voter(i)->raft;

        UNTIL(raft_log_is_idle(&raft->log) && !raft->is_voting);
        raft_log_vote(&raft->log, term + 5000, 0);
        raft->is_voting = raft->starts_again = true;
        raft_log_flush(&raft->log);
    }
    cr_assert_eq(create(1, "lost"), STATUS_OK);
    cr_assert_gt(raft_node_status(voter(1)->raft).term, term);
    cut_off(0, false);
    UNTIL(is_shut_out(1) && is_shut_out(2));
    cr_assert_eq(create(0, "second"), STATUS_OK);
    cr_assert_eq(raft_node_status(voter(0)->raft).term, term);
    cr_assert_not(has(0, "lost"));
    voters_fixture_destroy(fixture);
}

/* A connect through a cut hangs in the simulation, as a lookup does at a slow name server. */
Test(survivor, questions_to_a_silent_voter_do_not_pile_up)
{
    begin(7);
    cut_off(0, true);
    pass(30);
    cr_assert_gt(voter(0)->roll_call.round_count, VOTERS);
    cr_assert_eq(voter(0)->roll_call.open_count, VOTERS - 1);
    cut_off(0, false);
    UNTIL(voter(0)->roll_call.open_count == 0);
    voters_fixture_destroy(fixture);
}

Test(survivor, the_tail_of_its_log_is_kept_unless_a_later_leader_was_seen)
{
    for (uint64_t later = 0; later < 2; later++) {
        unsigned leader = begin(5);

        lose_all_but(leader);
        cr_assert_neq(create(leader, "tail"), STATUS_OK);
        struct witness_standing own = voter(leader)->witnesses.standing;
        cr_assert_lt(own.applied.index, own.last.index);
        own.applied.term += later;
        cr_assert_eq(survive_with(leader, false, own.applied), STATUS_OK);
        cr_assert_eq(has(leader, "tail"), later == 0);
        cr_assert_eq(create(leader, "second"), STATUS_OK);
        voters_fixture_destroy(fixture);
    }
}

Test(survivor, a_power_cut_leaves_three_voters_or_the_survivor_alone)
{
    uint32_t counts[2] = { 0 };
    bool was_cut = true;

    for (uint64_t op = 1; was_cut; op++) {
        begin(6);
        lose_all_but(0);
        pass(3);
        env_sim_crash_at_disk_op(fixture->ones[0].node, op);
        bool is_answered = survive(0) == STATUS_OK;
        was_cut = !env_sim_node_is_up(fixture->ones[0].node);
        pass(1);
        voters_fixture_crash(fixture, 0);
        voters_fixture_start(fixture, 0);
        UNTIL(fixture->ones[0].is_told);
        cr_assert(
            fixture->ones[0].is_open, "%llu: %s", (unsigned long long)op, fixture->ones[0].reason);
        uint64_t era = era_of(0);
        cr_assert(era == 1 || !is_answered);
        cr_assert_eq(raft_node_members(voter(0)->raft)->count, era == 1 ? 1 : VOTERS);
        cr_assert_eq(survive(0), era == 1 ? STATUS_CONFLICT : STATUS_OK);
        cr_assert_eq(create(0, "second"), STATUS_OK);
        cr_assert(has(0, "first"));
        counts[era]++;
        voters_fixture_destroy(fixture);
    }
    cr_assert(counts[0] > 0 && counts[1] > 1);
}
