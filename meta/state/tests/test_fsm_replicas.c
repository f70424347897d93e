/* Goal: a sealed segment's replicas change by the rules of the model seglog_repair. Method: one
 * shard with a sealed and an open segment on three of four storage nodes. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

static struct fsm_fixture fixture; /* tests are processes of their own */
static struct fsm_heard heard;
static const struct segment_id sealed = { { 1 }, 1, 1 }, open = { { 1 }, 1, 2 };

static enum status apply(struct meta_command command)
{
    enum status status = fsm_fixture_apply(&fixture, &command, &heard);

    fsm_fixture_invariants(&fixture);
    return status;
}

static enum status node(enum meta_command_type type, uint8_t uuid)
{
    return apply(meta_fixture_node(type, META_ROLE_STORAGE, uuid, 1));
}

static void add(uint8_t uuid)
{
    cr_assert_eq(node(META_NODE_REGISTER, uuid), STATUS_OK);
    cr_assert_eq(node(META_NODE_ACTIVATE, uuid), STATUS_OK);
}

static struct meta_command of_owner(enum meta_command_type type)
{
    return (struct meta_command){
        .type = type, .shard = { 1 }, .epoch = 1, .owner = { meta_fixture_uuid(0x30), 1 }
    };
}

static enum status roll(struct segment_id segment, uint64_t length)
{
    struct meta_command command = of_owner(META_SEGMENT_ROLL);

    command.roll =
        (struct meta_roll){ .segment = segment, .epoch = 1, .length = length, .open_next = true };
    return apply(command);
}

static enum status change(enum meta_command_type type, struct segment_id id, uint8_t incoming,
    uint8_t outgoing, uint64_t set_index)
{
    struct meta_command command = { .type = type,
        .row = { .table = META_TABLE_SEGMENT, .segment = { .id = id, .set_index = set_index } } };

    if (incoming != 0)
        command.row.segment.incoming = meta_fixture_uuid(incoming);
    if (outgoing != 0)
        command.row.segment.outgoing = meta_fixture_uuid(outgoing);
    return apply(command);
}

static uint64_t begin(uint64_t set_index)
{
    cr_assert_eq(change(META_SEGMENT_COPY, sealed, 0x23, 0x21, set_index), STATUS_OK);
    cr_assert_eq(heard.rows[0].segment.set_index, fixture.index);
    return fixture.index;
}

static void world(void)
{
    struct meta_command instance = meta_fixture_instance("default", 1);

    instance.row.instance.replicas = 3;
    instance.row.instance.ack_quorum = 2;
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, META_ZONE_FORMAT);
    for (uint8_t i = 0; i < 3; i++)
        add(0x20 + i);
    (void)apply(meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 0x30, 0));
    cr_assert_eq(
        apply(meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_COMPUTE, 0x30, 1)), STATUS_OK);
    cr_assert_eq(apply(instance), STATUS_OK);
    cr_assert_eq(apply(of_owner(META_SHARD_ACQUIRE)), STATUS_OK);
    cr_assert_eq(roll((struct segment_id){ { 1 }, 0, 0 }, 0), STATUS_OK);
    cr_assert_eq(roll(sealed, 5), STATUS_OK);
    add(0x23);
}

static void end(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_replicas, .init = world, .fini = end);

Test(fsm_replicas, a_report_swaps_in_place_and_only_once)
{
    const struct meta_segment *row = &heard.rows[0].segment;
    uint64_t index = begin(0);
    int place = meta_segment_place(row, meta_fixture_uuid(0x21));

    cr_assert_eq(change(META_SEGMENT_COPIED, sealed, 0x23, 0, index), STATUS_OK);
    cr_assert_eq(meta_segment_place(row, meta_fixture_uuid(0x23)), place);
    cr_assert_eq(meta_segment_place(row, meta_fixture_uuid(0x21)), -1);
    cr_assert(uuid_is_zero(row->incoming) && uuid_is_zero(row->outgoing));
    cr_assert_eq(row->set_index, index + 1);
    cr_assert_eq(change(META_SEGMENT_COPIED, sealed, 0x23, 0, index), STATUS_OK);
    cr_assert_eq(row->set_index, index + 1);
}

Test(fsm_replicas, a_report_counts_only_for_its_own_change)
{
    uint64_t first = begin(0);

    cr_assert_eq(change(META_SEGMENT_COPY, sealed, 0, 0, 0), STATUS_CONFLICT);
    cr_assert_eq(change(META_SEGMENT_COPY, sealed, 0, 0, first), STATUS_OK);
    uint64_t cancelled = fixture.index;
    cr_assert_eq(change(META_SEGMENT_COPIED, sealed, 0x23, 0, first), STATUS_CONFLICT);
    cr_assert_eq(change(META_SEGMENT_COPIED, sealed, 0, 0, cancelled), STATUS_CONFLICT);
    uint64_t second = begin(cancelled);
    cr_assert_eq(change(META_SEGMENT_COPIED, sealed, 0x23, 0, first), STATUS_CONFLICT);
    cr_assert_eq(change(META_SEGMENT_COPIED, sealed, 0x24, 0, second), STATUS_CONFLICT);
    cr_assert_eq(change(META_SEGMENT_COPIED, sealed, 0x23, 0, second), STATUS_OK);
}

Test(fsm_replicas, what_is_no_change_of_a_sealed_set_is_refused)
{
    cr_assert_eq(change(META_SEGMENT_COPY, open, 0x23, 0x21, 0), STATUS_CONFLICT);
    cr_assert_eq(change(META_SEGMENT_COPY, sealed, 0x20, 0x21, 0), STATUS_INVALID);
    cr_assert_eq(change(META_SEGMENT_COPY, sealed, 0x23, 0x24, 0), STATUS_INVALID);
    cr_assert_eq(change(META_SEGMENT_COPY, sealed, 0x30, 0x21, 0), STATUS_CONFLICT);
    cr_assert_eq(change(META_SEGMENT_COPY, sealed, 0x23, 0x20, begin(0)), STATUS_CONFLICT);
}

Test(fsm_replicas, a_trim_ends_a_change)
{
    struct meta_command trim = of_owner(META_SHARD_TRIM);
    uint64_t index = begin(0);

    trim.position = 5;
    cr_assert_eq(apply(trim), STATUS_OK);
    cr_assert_eq(change(META_SEGMENT_COPIED, sealed, 0x23, 0, index), STATUS_NOT_FOUND);
}

Test(fsm_replicas, a_node_that_is_gone_takes_no_place)
{
    uint64_t index = begin(0);

    cr_assert_eq(node(META_NODE_LOSE, 0x23), STATUS_OK);
    cr_assert_eq(change(META_SEGMENT_COPIED, sealed, 0x23, 0, index), STATUS_UNAVAILABLE);
    cr_assert_eq(node(META_NODE_REMOVE, 0x23), STATUS_OK);
    cr_assert_eq(change(META_SEGMENT_COPIED, sealed, 0x23, 0, index), STATUS_CONFLICT);
}

Test(fsm_replicas, a_zone_outlasts_a_registration_without_one)
{
    struct meta_command zone = meta_fixture_node(META_NODE_ZONE, META_ROLE_STORAGE, 0x20, 1);

    zone.row.node.zone = BYTES_LITERAL("rack-1");
    cr_assert_eq(apply(zone), STATUS_OK);
    cr_assert_eq(
        apply(meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 0x20, 2)), STATUS_OK);
    cr_assert(bytes_equal_text(heard.rows[0].node.zone, "rack-1"));
    cr_assert_eq(apply(zone), STATUS_FENCED);
}

/* ---- drains ---------------------------------------------------------------------------------- */

static struct meta_command drain(uint8_t uuid, uint8_t successor)
{
    struct meta_command command = meta_fixture_node(META_STORAGE_DRAIN, META_ROLE_STORAGE, uuid, 0);

    command.row.node.mark = META_MARK_DRAIN;
    if (successor != 0)
        command.row.node.replaced_by = meta_fixture_uuid(successor);
    return command;
}

Test(fsm_replicas, a_drain_leaves_enough_nodes_and_outlasts_a_restart)
{
    struct meta_command dry = drain(0x21, 0), undrain = drain(0x20, 0);

    dry.epoch = 1;
    undrain.row.node.mark = META_MARK_NONE;
    cr_assert_eq(apply(dry), STATUS_OK);
    cr_assert_eq(apply(drain(0x20, 0)), STATUS_OK);
    cr_assert_eq(apply(dry), STATUS_CONFLICT);
    cr_assert_eq(apply(drain(0x21, 0x23)), STATUS_CONFLICT);
    cr_assert_not_null(strstr(heard.text, "add one first"), "%s", heard.text);
    cr_assert_eq(
        apply(meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 0x20, 2)), STATUS_OK);
    cr_assert_eq(
        apply(meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_STORAGE, 0x20, 2)), STATUS_OK);
    cr_assert_eq(heard.rows[0].node.mark, META_MARK_DRAIN);
    cr_assert_eq(heard.rows[0].node.state, META_NODE_ACTIVE);
    cr_assert_eq(apply(undrain), STATUS_OK);
    cr_assert_eq(apply(drain(0x21, 0x23)), STATUS_OK);
}

Test(fsm_replicas, a_successor_is_another_storage_node_that_serves_and_stays)
{
    add(0x24);
    add(0x25);
    cr_assert_eq(node(META_NODE_LOSE, 0x24), STATUS_OK);
    cr_assert_eq(apply(drain(0x25, 0)), STATUS_OK);
    cr_assert_eq(apply(drain(0x20, 0x20)), STATUS_INVALID);
    cr_assert_eq(apply(drain(0x20, 0x30)), STATUS_INVALID);
    cr_assert_eq(apply(drain(0x30, 0x23)), STATUS_INVALID);
    cr_assert_eq(apply(drain(0x20, 0x24)), STATUS_CONFLICT);
    cr_assert_eq(apply(drain(0x20, 0x25)), STATUS_CONFLICT);
    cr_assert_eq(apply(drain(0x20, 0x26)), STATUS_NOT_FOUND);
    cr_assert_eq(apply(drain(0x24, 0x20)), STATUS_OK);
}

Test(fsm_replicas, a_living_node_is_removed_when_no_row_names_it)
{
    cr_assert_eq(node(META_NODE_REMOVE, 0x23), STATUS_CONFLICT);
    uint64_t index = begin(0);
    cr_assert_eq(apply(drain(0x23, 0)), STATUS_OK);
    cr_assert_eq(node(META_NODE_REMOVE, 0x23), STATUS_CONFLICT); /* as incoming */
    cr_assert_eq(change(META_SEGMENT_COPY, sealed, 0, 0, index), STATUS_OK);
    cr_assert_eq(node(META_NODE_REMOVE, 0x23), STATUS_OK);
    cr_assert_eq(apply(drain(0x23, 0)), STATUS_CONFLICT);
}

Test(fsm_replicas, the_leader_removes_no_lost_node_that_holds_something)
{
    struct meta_command command = meta_fixture_node(META_NODE_REMOVE, META_ROLE_STORAGE, 0x21, 1);

    command.epoch = 1;
    cr_assert_eq(node(META_NODE_LOSE, 0x21), STATUS_OK);
    cr_assert_eq(apply(drain(0x21, 0x23)), STATUS_OK);
    cr_assert_eq(apply(command), STATUS_CONFLICT);
    cr_assert_eq(node(META_NODE_REMOVE, 0x21), STATUS_OK);
}

Test(fsm_replicas, a_drained_node_gets_no_segment_although_the_owner_names_it)
{
    struct meta_command command = of_owner(META_SEGMENT_ROLL);

    command.roll = (struct meta_roll){ open, 1, 1, true, 3,
        { meta_fixture_uuid(0x20), meta_fixture_uuid(0x21), meta_fixture_uuid(0x21) } };
    cr_assert_eq(apply(command), STATUS_INVALID);
    command.roll.replicas[2] = meta_fixture_uuid(0x22);
    cr_assert_eq(apply(drain(0x21, 0)), STATUS_OK);
    cr_assert_eq(apply(command), STATUS_OK);
    cr_assert_eq(heard.rows[2].segment.state, META_SEGMENT_OPEN);
    cr_assert_eq(meta_segment_place(&heard.rows[2].segment, meta_fixture_uuid(0x21)), -1);
}
