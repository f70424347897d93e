/* Goal: the leader begins, paces and cancels changes of replicas, also those of a leader before it.
 * Method: a real metadata node. The test plays an owner and five storage nodes, follows the rows,
 * and reports a copy when it chooses to. */
#include "meta/replicas/core/replica_plan.h"
#include "meta/tests/meta_desk.h"
#include "net/proto/copies.h"
#include "net/proto/space.h"
#include "net/proto/witness.h"

#define SEALED  40u
#define NODES   5u
#define FIRST   0x20u
#define COMPUTE 0x30u

static struct meta_fixture fixture;
static struct meta_segment rows[SEALED + 2]; /* by seq; state 0: there is none */
static uint8_t states[NODES];
static uint32_t alive, draining; /* storage nodes, as bits */

static void on_begin(UNUSED void *context)
{
}

static void on_index(
    UNUSED uint64_t index, UNUSED uint64_t time_ms, UNUSED bool is_snapshot, UNUSED void *context)
{
}

static void on_row(const struct meta_row *row, UNUSED void *context)
{
    if (row->table == META_TABLE_SEGMENT)
        rows[row->segment.id.seq] = row->deleted ? (struct meta_segment){ 0 } : row->segment;
    if (row->table == META_TABLE_NODE && row->node.role == META_ROLE_STORAGE)
        states[row->node.uuid.bytes[0] - FIRST] = row->node.state;
}

static void report(uint8_t node)
{
    struct bill_buffer segments = { .mem = fixture.client_env->mem };
    uint8_t bytes[4096];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct call call = { .is_done = false };

    for (uint32_t seq = 1; seq <= SEALED; seq++) {
        struct bill_tally tally = { 1, seq, MIB(1) };

        if (meta_segment_place(&rows[seq], meta_fixture_uuid(node)) >= 0)
            BILL_PUT(&segments, BILL_SEGMENT, tally);
    }
    space_report_encode(&out, &(struct space_report){ meta_fixture_uuid(node), MIB(1000),
                                  bill_buffer_bytes(&segments), 0 });
    bill_buffer_free(&segments);
    call.meta.payload = writer_slice(&out);
    call_begin(&fixture, &call, META_SPACE);
    (void)call_wait(&fixture, &call);
}

static bool renew_storage(uint8_t node)
{
    struct call call = { .meta.renew = { .node = { meta_fixture_uuid(FIRST + node), 1 },
                             .state = draining >> node & 1 ? META_NODE_DRAINING : META_NODE_ACTIVE,
                             .format = FORMAT_LAST } };

    call_begin(&fixture, &call, META_RENEW);
    cr_assert_eq(call_wait(&fixture, &call), STATUS_OK);
    return call.meta.renew_result.is_known;
}

/* A restarted voter waits until the storage nodes confirm that its data is current. */
static void vouch(uint8_t node)
{
    uint8_t bytes[WITNESS_REPORT_BYTES];
    struct writer out = writer_make(bytes, sizeof(bytes));
    struct call call = { .is_done = false };

    witness_report_encode(&out, &(struct witness_report){ .node = meta_fixture_uuid(FIRST + node),
                                    .role = META_ROLE_STORAGE });
    call.meta.payload = writer_slice(&out);
    call_begin(&fixture, &call, (enum meta_method)WITNESS_REPORT);
    cr_assert_eq(call_wait(&fixture, &call), STATUS_OK);
}

static void live_s(uint32_t seconds)
{
    for (uint32_t i = 0; i < 2 * seconds; i++) {
        for (uint8_t k = 0; k < NODES; k++) {
            if ((alive >> k & 1) != 0 && renew_storage(k))
                report(FIRST + k);
        }
        (void)renew(&fixture, COMPUTE, 1, UINT64_MAX);
        run_ms(&fixture, 500);
    }
}

static void add(uint8_t node)
{
    join(&fixture, META_ROLE_STORAGE, FIRST + node);
    alive |= 1u << node;
}

static uint32_t count_of(uint8_t node, bool is_incoming)
{
    struct uuid uuid = meta_fixture_uuid(FIRST + node);
    uint32_t count = 0;

    for (uint32_t seq = 1; seq <= SEALED; seq++)
        count += is_incoming ? uuid_equal(rows[seq].incoming, uuid)
                             : meta_segment_place(&rows[seq], uuid) >= 0;
    return count;
}

/* Until the leader wants no more; how many there were. */
static uint32_t copy_all(void)
{
    uint32_t count = 0, before;

    do {
        before = count;
        live_s(2);
        for (uint32_t seq = 1; seq <= SEALED; seq++) {
            if (!uuid_is_zero(rows[seq].incoming))
                count += command(&fixture, (struct meta_command){ .type = META_SEGMENT_COPIED,
                                               .row = { .table = META_TABLE_SEGMENT,
                                                   .segment = rows[seq] } }) == STATUS_OK;
        }
    } while (count > before);
    return count;
}

static void on_copies(struct meta_client_call *call)
{
    cr_assert_eq(call->status, STATUS_OK);
    cr_assert_eq(copies_decode(call->result, (struct copies *)call->context), STATUS_OK);
    on_done(call);
}

static struct copies ask(void)
{
    struct copies copies;
    struct call call = { .meta = { .method = META_COPIES,
                             .deadline_ns = env_now_ns(fixture.client_env) + 3000000000ull,
                             .done = on_copies,
                             .context = &copies } };

    meta_client_call(fixture.meta, &call.meta);
    (void)call_wait(&fixture, &call);
    return copies;
}

static struct meta_command of_owner(enum meta_command_type type)
{
    return (struct meta_command){
        .type = type, .shard = { 1 }, .epoch = 1, .owner = { meta_fixture_uuid(COMPUTE), 1 }
    };
}

/* SEALED segments and an open one, on the first three nodes. */
static void world(uint64_t repair_after_ms, uint64_t slack_bytes)
{
    static const struct meta_client_watch_handlers handlers = { on_begin, on_row, on_index, NULL };
    struct meta_command instance = meta_fixture_instance("default", 1);

    meta_fixture_init(&fixture, 1);
    fixture.config.repair_after_ms = repair_after_ms;
    fixture.config.rebalance_slack_bytes = slack_bytes;
    fixture.config.create_wait_ms = 0;
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    meta_client_watch(fixture.meta, &handlers, false);
    for (uint8_t i = 0; i < 3; i++)
        add(i);
    join(&fixture, META_ROLE_COMPUTE, COMPUTE);
    instance.row.instance.replicas = 3;
    instance.row.instance.ack_quorum = 2;
    cr_assert_eq(command(&fixture, instance), STATUS_OK);
    cr_assert_eq(acquire(&fixture, COMPUTE), STATUS_OK);
    for (uint32_t seq = 0; seq <= SEALED; seq++) {
        struct meta_command roll = of_owner(META_SEGMENT_ROLL);

        roll.roll = (struct meta_roll){
            .segment = { { 1 }, seq != 0, seq }, .epoch = 1, .length = seq != 0, .open_next = true
        };
        cr_assert_eq(command(&fixture, roll), STATUS_OK, "%s", answer.text);
    }
    live_s(2);
}

static void drain(uint8_t node, int successor)
{
    struct meta_command wanted =
        meta_fixture_node(META_STORAGE_DRAIN, META_ROLE_STORAGE, FIRST + node, 0);

    wanted.row.node.mark = META_MARK_DRAIN;
    if (successor >= 0)
        wanted.row.node.replaced_by = meta_fixture_uuid((uint8_t)(FIRST + (unsigned)successor));
    cr_assert_eq(command(&fixture, wanted), STATUS_OK, "%s", answer.text);
}

static void end(void)
{
    meta_fixture_close(&fixture);
    meta_fixture_deinit(&fixture);
}

TestSuite(replicator, .fini = end);

Test(replicator, a_lost_node_is_repaired_after_its_time_when_there_is_a_place)
{
    world(20000, MIB(1000));
    alive &= ~2u;
    live_s(15);
    cr_assert_eq(ask().blocked_count, 0);
    live_s(10);
    cr_assert_eq(ask().blocked_count, SEALED);
    add(3);
    live_s(3);
    cr_assert_eq(count_of(3, true), REPLICA_CHANGES_MAX);
    cr_assert_not(ask().is_settled);
    cr_assert_eq(copy_all(), SEALED);
    cr_assert_eq(count_of(1, false), 0);
    cr_assert(ask().is_settled);
}

Test(replicator, with_repair_after_0_it_waits_for_the_removal)
{
    world(0, MIB(1000));
    add(3);
    alive &= ~2u;
    live_s(100);
    cr_assert_eq(copy_all(), 0);
    cr_assert_eq(
        command(&fixture, meta_fixture_node(META_NODE_REMOVE, META_ROLE_STORAGE, FIRST + 1, 1)),
        STATUS_OK);
    cr_assert_eq(copy_all(), SEALED);
}

Test(replicator, the_next_leader_cancels_what_goes_to_a_lost_node)
{
    world(0, MIB(1000));
    add(3);
    drain(0, -1);
    live_s(3);
    cr_assert_gt(count_of(3, true), 0);
    meta_fixture_crash(&fixture);
    alive &= ~8u;
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    for (uint8_t node = 0; node < 3; node++)
        vouch(node);
    live_s(6);
    cr_assert_eq(count_of(3, true), 0);
    add(4);
    cr_assert_eq(copy_all(), SEALED);
    cr_assert_eq(count_of(4, false), SEALED);
}

Test(replicator, copies_that_get_nowhere_make_way_for_the_others)
{
    world(0, MIB(1000));
    add(3);
    drain(0, -1);
    live_s(100);
    cr_assert(uuid_is_zero(rows[1].incoming));
    live_s(30);
    cr_assert_not(uuid_is_zero(rows[1].incoming));
}

/* The newest are begun first, and stall. */
Test(replicator, segments_that_stalled_are_planned_last)
{
    world(0, MIB(1000));
    add(3);
    drain(0, -1);
    live_s(3);
    cr_assert(uuid_is_zero(rows[1].incoming));
    for (uint32_t i = 0; i < 130 && uuid_is_zero(rows[1].incoming); i++)
        live_s(1);
    alive &= ~8u; /* all is cancelled, and planned anew */
    live_s(15);
    cr_assert_eq(count_of(3, true), 0);
    add(4);
    live_s(3);
    for (uint32_t seq = 1; seq <= SEALED - REPLICA_CHANGES_MAX; seq++)
        cr_assert_not(uuid_is_zero(rows[seq].incoming), "%u", seq);
    cr_assert_eq(copy_all(), SEALED);
}

Test(replicator, a_destination_that_stalled_is_passed_over_for_a_while)
{
    world(0, MIB(1000));
    add(3);
    add(4);
    live_s(2);
    drain(0, 3);
    live_s(100);
    cr_assert_eq(count_of(3, true), REPLICA_CHANGES_MAX);
    live_s(30);
    cr_assert_eq(count_of(3, true), 0);
    cr_assert_eq(copy_all(), SEALED);
    cr_assert_eq(count_of(4, false), SEALED);
}

Test(replicator, a_destination_that_takes_no_more_keeps_its_copies_until_it_stalls)
{
    world(0, MIB(1000));
    add(3);
    drain(0, -1);
    live_s(3);
    draining = 8;
    live_s(100);
    cr_assert_eq(states[3], META_NODE_DRAINING);
    cr_assert_eq(count_of(3, true), REPLICA_CHANGES_MAX);
    live_s(30);
    cr_assert_eq(count_of(3, true), 0);
}

Test(replicator, a_replaced_node_is_removed_when_its_last_segment_has_gone)
{
    struct meta_command roll = of_owner(META_SEGMENT_ROLL), trim = of_owner(META_SHARD_TRIM);

    world(0, MIB(1000));
    add(3);
    add(4);
    live_s(2);
    drain(0, 4);
    live_s(2);
    trim.position = SEALED / 2; /* some of them are being copied */
    cr_assert_eq(command(&fixture, trim), STATUS_OK);
    cr_assert_eq(copy_all(), SEALED / 2);
    cr_assert_eq(count_of(4, false), SEALED / 2);
    cr_assert_eq(states[0], META_NODE_ACTIVE); /* the open one names it */
    roll.roll = (struct meta_roll){ .segment = rows[SEALED + 1].id, .epoch = 1 };
    cr_assert_eq(command(&fixture, roll), STATUS_OK);
    live_s(2);
    cr_assert_eq(command(&fixture,
                     (struct meta_command){ .type = META_SEGMENT_COPIED,
                         .row = { .table = META_TABLE_SEGMENT, .segment = rows[SEALED + 1] } }),
        STATUS_OK);
    live_s(2);
    cr_assert_eq(states[0], META_NODE_REMOVED);
}

Test(replicator, a_new_node_gets_its_part_once_unless_that_is_switched_off)
{
    world(0, MIB(1));
    cr_assert_eq(
        command(&fixture, (struct meta_command){ .type = META_STORAGE_REBALANCE }), STATUS_OK);
    add(3);
    cr_assert_eq(copy_all(), 0);
    cr_assert_not(ask().rebalances);
    cr_assert_eq(
        command(&fixture, (struct meta_command){ .type = META_STORAGE_REBALANCE, .position = 1 }),
        STATUS_OK);
    uint32_t count = copy_all();
    cr_assert(count >= 27 && count <= 30, "%u", count);
    cr_assert_eq(count_of(3, false), count);
    live_s(130);
    cr_assert_eq(copy_all(), 0);
}
