/* node.id: comes back, each flipped bit is found, and a power cut leaves the old one or the new
 * one. */
#include <criterion/criterion.h>

#include "base/checksum.h"
#include "base/env_sim/env_sim.h"
#include "base/writer.h"
#include "net/program/node_identity.h"

struct fixture {
    struct env_sim_world *world;
    struct env_sim_node *node;
    struct env *env;
    struct env_req req;
    struct node_identity_op op;
    bool is_done;
    enum status status;
};

static void on_req(struct env_req *req)
{
    CONTAINER_OF(req, struct fixture, req)->is_done = true;
}

static void on_done(struct node_identity_op *op, enum status status)
{
    struct fixture *fixture = (struct fixture *)op->context;

    fixture->is_done = true;
    fixture->status = status;
}

static void init(struct fixture *fixture, uint64_t seed)
{
    struct env_sim_options options;

    memset(fixture, 0, sizeof(*fixture));
    env_sim_options_default(&options, seed);
    fixture->world = env_sim_create(&options);
    fixture->node = env_sim_node_add(fixture->world, "n");
    fixture->env = env_sim_node_start(fixture->node);
    env_dir_make(fixture->env, &fixture->req, "/d", on_req);
    cr_assert(env_sim_run_while_not(fixture->world, &fixture->is_done, 1000000000u));
    fixture->is_done = false;
    env_dir_sync(fixture->env, &fixture->req, "/", on_req);
    cr_assert(env_sim_run_while_not(fixture->world, &fixture->is_done, 1000000000u));
}

/* TIMEOUT: the power went. */
static enum status run(struct fixture *fixture, bool is_write, uint64_t incarnation)
{
    memset(&fixture->op, 0, sizeof(fixture->op));
    fixture->op.context = fixture;
    fixture->op.identity = (struct node_identity){ .role = 2,
        .cluster = { { 1 } },
        .node = { { 2 } },
        .disk = { { 3 } },
        .incarnation = incarnation };
    fixture->is_done = false;
    if (is_write)
        node_identity_write(&fixture->op, fixture->env, "/d", on_done);
    else
        node_identity_read(&fixture->op, fixture->env, "/d", on_done);
    while (!fixture->is_done && env_sim_node_is_up(fixture->node))
        cr_assert(env_sim_step(fixture->world));
    return fixture->is_done ? fixture->status : STATUS_TIMEOUT;
}

Test(node_identity, bytes)
{
    struct node_identity identity = { .role = 3,
        .cluster = { { 1, 2 } },
        .node = { { 3, 4 } },
        .disk = { { 5, 6 } },
        .incarnation = 7 };
    struct node_identity back;
    uint8_t bytes[NODE_IDENTITY_BYTES + 1] = { 0 };

    node_identity_encode(&identity, bytes);
    struct bytes whole = bytes_make(bytes, NODE_IDENTITY_BYTES);
    cr_assert_eq(node_identity_decode(whole, &back), STATUS_OK);
    cr_assert_eq(back.role, 3);
    cr_assert_eq(back.incarnation, 7);
    cr_assert(uuid_equal(back.disk, identity.disk));
    for (size_t size = 0; size <= sizeof(bytes); size++)
        cr_assert_eq(node_identity_decode(bytes_make(bytes, size), &back) == STATUS_OK,
            size == NODE_IDENTITY_BYTES);
    for (size_t bit = 0; bit < (size_t)NODE_IDENTITY_BYTES * 8; bit++) {
        bytes[bit / 8] ^= (uint8_t)(1u << (bit % 8));
        cr_assert_eq(node_identity_decode(whole, &back), STATUS_CORRUPT, "bit %zu", bit);
        bytes[bit / 8] ^= (uint8_t)(1u << (bit % 8));
    }
    bytes[8] = NODE_IDENTITY_VERSION + 1;
    cr_assert_eq(node_identity_decode(bytes_make(bytes, sizeof(bytes)), &back), STATUS_VERSION);
    struct writer crc = writer_make(bytes + NODE_IDENTITY_BYTES - 4, 4);
    writer_u32_le(&crc, crc32c(0, bytes, NODE_IDENTITY_BYTES - 4));
    cr_assert_eq(node_identity_decode(whole, &back), STATUS_VERSION);
}

Test(node_identity, a_power_cut_leaves_the_old_or_the_new)
{
    unsigned cut = 0, kept = 0;

    for (uint64_t seed = 1; seed <= 120; seed++) {
        struct fixture fixture;

        init(&fixture, seed);
        cr_assert_eq(run(&fixture, false, 0), STATUS_NOT_FOUND);
        cr_assert_eq(run(&fixture, true, 1), STATUS_OK);
        env_sim_crash_at_disk_op(fixture.node, 1 + seed % 6);
        bool is_acked = run(&fixture, true, 2) == STATUS_OK;
        cut += !is_acked;
        if (env_sim_node_is_up(fixture.node))
            env_sim_node_crash(fixture.node);
        env_sim_crash_at_disk_op(fixture.node, 0);
        fixture.env = env_sim_node_start(fixture.node);
        cr_assert_eq(run(&fixture, false, 0), STATUS_OK);
        uint64_t incarnation = fixture.op.identity.incarnation;
        cr_assert(
            incarnation == 2 || (incarnation == 1 && !is_acked), "seed %lu", (unsigned long)seed);
        kept += incarnation == 1;
        env_sim_destroy(fixture.world);
    }
    cr_assert_gt(cut, 20);
    cr_assert_gt(kept, 10);
}

Test(node_identity, a_full_disk_is_said)
{
    struct fixture fixture;

    init(&fixture, 1);
    env_sim_disk_limit(fixture.node, 1);
    cr_assert_eq(run(&fixture, true, 1), STATUS_FULL);
    env_sim_disk_limit(fixture.node, 0);
    cr_assert_eq(run(&fixture, true, 1), STATUS_OK);
    env_sim_disk_fail(fixture.node, 2);
    cr_assert_eq(run(&fixture, true, 2), STATUS_IO);
    cr_assert_eq(run(&fixture, false, 0), STATUS_OK);
    cr_assert_eq(fixture.op.identity.incarnation, 1);
    env_sim_destroy(fixture.world);
}

/* Goal: a node can start, again and again, on a disk that others have filled, also where the power
 * goes as it does. */
Test(node_identity, a_full_disk_takes_the_next_start)
{
    unsigned kept = 0;

    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct fixture fixture;

        init(&fixture, seed);
        cr_assert_eq(run(&fixture, true, 1), STATUS_OK);
        env_sim_disk_limit(fixture.node, 1);
        for (uint64_t start = 2; start < 5; start++) {
            env_sim_node_crash(fixture.node);
            fixture.env = env_sim_node_start(fixture.node);
            cr_assert_eq(run(&fixture, true, start), STATUS_OK, "start %lu", (unsigned long)start);
            cr_assert_eq(run(&fixture, false, 0), STATUS_OK);
            cr_assert_eq(fixture.op.identity.incarnation, start);
        }
        env_sim_crash_at_disk_op(fixture.node, 1 + seed % 4);
        (void)run(&fixture, true, 5);
        if (env_sim_node_is_up(fixture.node))
            env_sim_node_crash(fixture.node);
        env_sim_crash_at_disk_op(fixture.node, 0);
        fixture.env = env_sim_node_start(fixture.node);
        cr_assert_eq(run(&fixture, false, 0), STATUS_OK);
        cr_assert_geq(fixture.op.identity.incarnation, 4);
        kept += fixture.op.identity.incarnation == 4;
        env_sim_destroy(fixture.world);
    }
    cr_assert(kept > 5 && kept < 55);
}
