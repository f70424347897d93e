/* The leader's duties over rpc in the simulated backend: silence, and ownership that moves. */
#include "meta/tests/meta_desk.h"
#include "meta/node/metadata_node_private.h"

/* Goal: silence loses a node, its shards go to one that lives, and stay there when it comes back.
 */
Test(reconcile, silent_nodes_lose_their_shards)
{
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 1);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 1)), STATUS_OK);
    cr_assert_eq(acquire(&fixture, 0x30), STATUS_NOT_FOUND);
    join(&fixture, META_ROLE_COMPUTE, 0x30);
    run_ms(&fixture, 50); /* the shard that had nobody gets the first one that lives */
    cr_assert_eq(acquire(&fixture, 0x30), STATUS_OK, "%s", answer.text);
    join(&fixture, META_ROLE_COMPUTE, 0x31);
    for (int i = 0; i < 30; i++) { /* 3 s: longer than the silence of 1.5 s */
        cr_assert(renew(&fixture, 0x30, 1, 0));
        cr_assert(renew(&fixture, 0x31, 1, 0));
        run_ms(&fixture, 100);
    }
    cr_assert_eq(acquire(&fixture, 0x31), STATUS_NOT_OWNER);
    for (int i = 0; i < 17; i++) {
        cr_assert(renew(&fixture, 0x31, 1, 0)); /* 0x30 is silent now */
        run_ms(&fixture, 100);
    }
    cr_assert_eq(acquire(&fixture, 0x31), STATUS_OK, "%s", answer.text);
    cr_assert_eq(first_row().shard.epoch, 2);
    cr_assert(!renew(&fixture, 0x30, 1, 0), "a lost node has to register");
    join(&fixture, META_ROLE_COMPUTE, 0x30);
    run_ms(&fixture, 300);
    cr_assert_eq(acquire(&fixture, 0x30), STATUS_NOT_OWNER); /* sticky */
    meta_fixture_deinit(&fixture);
}

/* Goal: nobody else lives: the shard stays with the lost node, which takes it again. */
Test(reconcile, a_node_that_returns_keeps_its_shards)
{
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 2);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    join(&fixture, META_ROLE_COMPUTE, 0x30);
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 1)), STATUS_OK);
    cr_assert_eq(acquire(&fixture, 0x30), STATUS_OK, "%s", answer.text);
    run_ms(&fixture, 2000);
    cr_assert(!renew(&fixture, 0x30, 1, 0));
    cr_assert_eq(
        command(&fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 0x30, 1)),
        STATUS_OK);
    cr_assert_eq(acquire(&fixture, 0x30), STATUS_OK, "%s", answer.text);
    /* A leader that starts anew gives everybody a fresh time. */
    meta_fixture_crash(&fixture);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    run_ms(&fixture, 1000);
    cr_assert(renew(&fixture, 0x30, 1, 0));
    meta_fixture_deinit(&fixture);
}

static enum status ready(struct meta_fixture *fixture, uint8_t byte, uint64_t shard)
{
    return command(fixture, (struct meta_command){ .type = META_SHARD_READY,
                                .shard = { shard },
                                .owner = { meta_fixture_uuid(byte), 1 } });
}

/* Goal: a draining node gives its shards away while it still renews. */
Test(reconcile, a_draining_node_gives_its_shards_away)
{
    struct meta_fixture fixture;
    struct call call = { .is_done = false };

    meta_fixture_init(&fixture, 3);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    join(&fixture, META_ROLE_COMPUTE, 0x30);
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 1)), STATUS_OK);
    call.meta.renew.node = (struct owner_id){ meta_fixture_uuid(0x30), 1 };
    call.meta.renew.state = META_NODE_DRAINING;
    call_begin(&fixture, &call, META_RENEW);
    cr_assert_eq(call_wait(&fixture, &call), STATUS_OK);
    run_ms(&fixture, 100);
    cr_assert_eq(acquire(&fixture, 0x30), STATUS_OK, "%s", answer.text); /* nobody else is there */
    join(&fixture, META_ROLE_COMPUTE, 0x31);
    run_ms(&fixture, 100);
    cr_assert_eq(acquire(&fixture, 0x31), STATUS_NOT_OWNER); /* it is the standby */
    cr_assert_eq(ready(&fixture, 0x31, 1), STATUS_OK, "%s", answer.text);
    cr_assert_eq(acquire(&fixture, 0x30), STATUS_NOT_OWNER);
    cr_assert_eq(acquire(&fixture, 0x31), STATUS_OK, "%s", answer.text);
    meta_fixture_deinit(&fixture);
}

struct state_of {
    struct uuid node;
    uint8_t state;
};

static bool state_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct state_of *found = (struct state_of *)context;

    (void)encoded;
    if (uuid_equal(row->node.uuid, found->node))
        found->state = row->node.state;
    return true;
}

/* It renews for `ms`; then its row has to say `row`. */
static void storage_says(struct meta_fixture *fixture, uint8_t byte, enum meta_node_state state,
    enum meta_node_state row, uint64_t ms)
{
    struct state_of found = { .node = meta_fixture_uuid(byte) };
    uint64_t a = 0, b = 0;
    bool is_done;

    for (uint64_t at_ms = 0; at_ms < ms; at_ms += 200) {
        struct call call = { .is_done = false };

        call.meta.renew.node = (struct owner_id){ meta_fixture_uuid(byte), 1 };
        call.meta.renew.state = (uint8_t)state;
        call_begin(fixture, &call, META_RENEW);
        cr_assert_eq(call_wait(fixture, &call), STATUS_OK);
        run_ms(fixture, 200);
    }
    cr_assert_eq(
        store_each(fixture->voter->store, META_TABLE_NODE, &a, &b, state_visit, &found, &is_done),
        STATUS_OK);
    cr_expect_eq(found.state, row, "%u after %lu ms", found.state, ms);
}

/* Goal: a storage node that says it is full, or its disk failed, is marked so that no new segment
 * is placed on it, and is taken again some time after it says the contrary. */
Test(reconcile, a_full_storage_node_leaves_placement)
{
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 31);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    join(&fixture, META_ROLE_STORAGE, 0x20);
    storage_says(&fixture, 0x20, META_NODE_ACTIVE, META_NODE_ACTIVE, 400);
    env_sim_disk_limit(fixture.node, 16u << 20); /* metadata's own disk is full: it can wait */
    run_ms(&fixture, 1000);
    storage_says(&fixture, 0x20, META_NODE_DRAINING, META_NODE_ACTIVE, 400);
    env_sim_disk_limit(fixture.node, 0);
    run_ms(&fixture, 1000);
    storage_says(&fixture, 0x20, META_NODE_DRAINING, META_NODE_DRAINING, 400);
    storage_says(&fixture, 0x20, META_NODE_ACTIVE, META_NODE_ACTIVE, 11000);
    meta_fixture_deinit(&fixture);
}

/* Goal: a node whose connection went and does not come back has no shard any more a moment after it
 * is held to be silent, whenever the leader's next turn would be. */
Test(reconcile, a_lost_connection_moves_shards_at_once)
{
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 6);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    join(&fixture, META_ROLE_COMPUTE, 0x30);
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 1)), STATUS_OK);
    cr_assert_eq(acquire(&fixture, 0x30), STATUS_OK, "%s", answer.text);
    join(&fixture, META_ROLE_COMPUTE, 0x31);
    for (int trial = 0; trial < 10; trial++) {
        uint8_t gone = trial % 2 == 0 ? 0x30 : 0x31, left = trial % 2 == 0 ? 0x31 : 0x30;

        run_ms(&fixture, 100 + (uint64_t)trial * 7);
        cr_assert(renew(&fixture, left, 1, 0));
        lease_suspect(&fixture.voter->reconcile.lease, meta_fixture_uuid(gone),
            env_now_ns(fixture.voter->env));
        run_ms(&fixture, LEASE_SUSPECT_NS / 1000000u + 20);
        cr_assert_eq(acquire(&fixture, left), STATUS_OK, "trial %d: %s", trial, answer.text);
        join(&fixture, META_ROLE_COMPUTE, gone);
    }
    meta_fixture_deinit(&fixture);
}

struct desired {
    struct uuid node;
    uint32_t count;
};

static bool desired_visit(void *context, const struct meta_row *row, struct bytes encoded)
{
    struct desired *desired = (struct desired *)context;

    (void)encoded;
    desired->count += uuid_equal(row->shard.desired, desired->node);
    return true;
}

static uint32_t desired_count(struct meta_fixture *fixture, uint8_t byte)
{
    struct desired desired = { .node = meta_fixture_uuid(byte) };
    uint64_t a = 0, b = 0;
    bool is_done;

    cr_assert_eq(store_each(fixture->voter->store, META_TABLE_SHARD, &a, &b, desired_visit,
                     &desired, &is_done),
        STATUS_OK);
    return desired.count;
}

static void acquire_each(struct meta_fixture *fixture, uint8_t byte)
{
    struct meta_command wanted = { .type = META_SHARD_ACQUIRE };

    wanted.owner = (struct owner_id){ meta_fixture_uuid(byte), 1 };
    for (wanted.shard.value = 1; wanted.shard.value <= 4; wanted.shard.value++)
        cr_assert_neq(status_class(command(fixture, wanted)), STATUS_CLASS_FATAL);
}

/* Both live meanwhile. */
static void live_ms(struct meta_fixture *fixture, uint64_t ms)
{
    for (uint64_t i = 0; i < ms; i += 100) {
        cr_assert(renew(fixture, 0x30, 1, 0));
        cr_assert(renew(fixture, 0x31, 1, 0));
        run_ms(fixture, 100);
    }
}

/* Goal: a node that comes gets its part when no shard is on its way, each shard when its standby
 * is ready or has had its time; and then it is quiet. */
Test(reconcile, the_load_is_evened_out)
{
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 5);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    join(&fixture, META_ROLE_COMPUTE, 0x30);
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 4)), STATUS_OK);
    run_ms(&fixture, 100);
    cr_assert_eq(desired_count(&fixture, 0x30), 4);
    join(&fixture, META_ROLE_COMPUTE, 0x31);
    live_ms(&fixture, 500);
    cr_assert_eq(desired_count(&fixture, 0x31), 0, "none was acquired yet: all are on their way");
    acquire_each(&fixture, 0x30);
    live_ms(&fixture, 500);
    cr_assert_eq(desired_count(&fixture, 0x31), 0, "it is the standby of two");
    cr_assert_eq(ready(&fixture, 0x31, 1), STATUS_OK);
    cr_assert_eq(ready(&fixture, 0x31, 2), STATUS_NOT_OWNER);
    cr_assert_eq(desired_count(&fixture, 0x31), 1);
    acquire_each(&fixture, 0x31); /* the one that is its own now */
    live_ms(&fixture, RECONCILE_STANDBY_MS);
    cr_assert_eq(desired_count(&fixture, 0x31), 2);
    acquire_each(&fixture, 0x31);
    uint64_t moved = fixture.voter->reconcile.moved_count;
    live_ms(&fixture, 1000);
    cr_assert_eq(desired_count(&fixture, 0x30), 2);
    cr_assert_eq(fixture.voter->reconcile.moved_count, moved);
    cr_assert_eq(moved, 2);
    meta_fixture_deinit(&fixture);
}

/* Goal: a thousand shards of a node that is lost take a few commands. */
Test(reconcile, a_thousand_shards_move_in_a_batch)
{
    static const char *const names[] = { "one", "two", "three", "four" };
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 6);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    join(&fixture, META_ROLE_COMPUTE, 0x30);
    for (unsigned i = 0; i < ARRAY_COUNT(names); i++) {
        cr_assert(renew(&fixture, 0x30, 1, UINT64_MAX));
        cr_assert_eq(
            command(&fixture, meta_fixture_instance(names[i], 250)), STATUS_OK, "%s", answer.text);
    }
    join(&fixture, META_ROLE_COMPUTE, 0x31);
    cr_assert_eq(desired_count(&fixture, 0x30), 1000);
    uint64_t before = fixture.voter->propose.count;
    lease_suspect(
        &fixture.voter->reconcile.lease, meta_fixture_uuid(0x30), env_now_ns(fixture.voter->env));
    run_ms(&fixture, 500);
    cr_assert_eq(desired_count(&fixture, 0x31), 1000);
    cr_assert_eq(fixture.voter->propose.count - before, 1 + 3, "the loss, and 480 + 480 + 40");
    meta_fixture_deinit(&fixture);
}

/* Goal: a leader that starts anew knows who is cordoned. */
Test(reconcile, a_cordon_outlives_the_leader)
{
    struct meta_command mark = meta_fixture_node(META_NODE_MARK, META_ROLE_COMPUTE, 0x31, 0);
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 7);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    join(&fixture, META_ROLE_COMPUTE, 0x30);
    join(&fixture, META_ROLE_COMPUTE, 0x31);
    mark.row.node.mark = META_MARK_CORDON;
    cr_assert_eq(command(&fixture, mark), STATUS_OK, "%s", answer.text);
    cr_assert(renew(&fixture, 0x30, 1, UINT64_MAX));
    cr_assert(renew(&fixture, 0x31, 1, UINT64_MAX));
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 4)), STATUS_OK);
    acquire_each(&fixture, 0x30);
    meta_fixture_crash(&fixture);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    live_ms(&fixture, 2 * RECONCILE_STANDBY_MS);
    cr_assert_eq(desired_count(&fixture, 0x31), 0);
    mark.row.node.mark = META_MARK_NONE;
    cr_assert_eq(command(&fixture, mark), STATUS_OK, "%s", answer.text);
    live_ms(&fixture, 2 * RECONCILE_STANDBY_MS);
    cr_assert_eq(desired_count(&fixture, 0x31), 2);
    meta_fixture_deinit(&fixture);
}

/* Goal: a node whose connection broke, and that says nothing, is lost long before its silence. */
Test(reconcile, a_dead_node_is_found_early)
{
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 6);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    join(&fixture, META_ROLE_COMPUTE, 0x30);
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 1)), STATUS_OK);
    cr_assert_eq(acquire(&fixture, 0x30), STATUS_OK, "%s", answer.text);
    join(&fixture, META_ROLE_COMPUTE, 0x31);
    lease_suspect(&fixture.voter->reconcile.lease, meta_fixture_uuid(0x31),
        env_now_ns(fixture.voter->env)); /* a false alarm */
    cr_assert(renew(&fixture, 0x31, 1, 0));
    lease_suspect(
        &fixture.voter->reconcile.lease, meta_fixture_uuid(0x30), env_now_ns(fixture.voter->env));
    run_ms(&fixture, 450);
    cr_assert_eq(acquire(&fixture, 0x31), STATUS_OK, "%s", answer.text);
    cr_assert(renew(&fixture, 0x31, 1, 0));
    meta_fixture_deinit(&fixture);
}

static void on_noise(struct propose_command *op)
{
    struct meta_fixture *fixture = (struct meta_fixture *)op->context;

    if (fixture->voter->reconcile.lost_count == 0) /* at once again: there is never space */
        propose_submit(&fixture->voter->propose, NULL, op);
}

/* Goal: a silent node is lost although the command that says so was refused. Method: just then the
 * log has no space for one more proposal. */
Test(reconcile, a_refused_loss_is_proposed_again)
{
    static struct propose_command noise[64];
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 4);
    fixture.config.waiting_limit = ARRAY_COUNT(noise);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    join(&fixture, META_ROLE_COMPUTE, 0x30);
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 1)), STATUS_OK);
    join(&fixture, META_ROLE_COMPUTE, 0x31);
    for (unsigned i = 0; i < ARRAY_COUNT(noise); i++) {
        noise[i].command = meta_fixture_topic(1, "t", 1);
        noise[i].done = on_noise;
        noise[i].context = &fixture;
        propose_submit(&fixture.voter->propose, NULL, &noise[i]);
    }
    while (fixture.voter->reconcile.lost_count == 0)
        cr_assert(renew(&fixture, 0x31, 1, 0));
    for (int i = 0; i < 5; i++) {
        cr_assert(renew(&fixture, 0x31, 1, 0));
        run_ms(&fixture, 100);
    }
    cr_assert_eq(acquire(&fixture, 0x31), STATUS_OK, "%s", answer.text);
    meta_fixture_deinit(&fixture);
}

static void say_journal(struct meta_fixture *fixture, uint8_t byte, uint64_t journal)
{
    struct call call = { .is_done = false };

    call.meta.renew.node = (struct owner_id){ meta_fixture_uuid(byte), 1 };
    call.meta.renew.state = META_NODE_ACTIVE;
    call.meta.renew.format = FORMAT_LAST;
    call.meta.renew.journal = journal;
    call_begin(fixture, &call, META_RENEW);
    cr_assert_eq(call_wait(fixture, &call), STATUS_OK);
}

/* Goal: how far a lost storage node's journal had come is written down although that was refused:
 * else a copy from a moment before passes for whole. Method: as above. */
Test(reconcile, a_refused_last_word_is_proposed_again)
{
    static struct propose_command noise[64];
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 5);
    fixture.config.waiting_limit = ARRAY_COUNT(noise);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    cr_assert_eq(command(&fixture, meta_fixture_instance("default", 1)), STATUS_OK);
    join(&fixture, META_ROLE_STORAGE, 0x30);
    for (unsigned i = 0; i < 110; i++) { /* 11 s: it is written down */
        say_journal(&fixture, 0x30, 7);
        run_ms(&fixture, 100);
    }
    const struct lease *lease = &fixture.voter->reconcile.lease;
    const struct lease_node *node = &lease->nodes[lease->count - 1];
    cr_assert_eq(node->journal_row, 7);
    say_journal(&fixture, 0x30, 8);
    run_ms(&fixture, 300);
    say_journal(&fixture, 0x30, 9); /* its last word */
    for (unsigned i = 0; i < ARRAY_COUNT(noise); i++) {
        noise[i].command = meta_fixture_topic(1, "t", 1);
        noise[i].done = on_noise;
        noise[i].context = &fixture;
        propose_submit(&fixture.voter->propose, NULL, &noise[i]);
    }
    run_ms(&fixture, 20000);
    cr_assert_eq(node->state, META_NODE_LOST);
    cr_expect_eq(node->journal_row, 9, "%llu", (unsigned long long)node->journal_row);
    meta_fixture_deinit(&fixture);
}
