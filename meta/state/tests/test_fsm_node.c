/* Goal: an operator's marks hold as long as they should, and the commands of a hand-over change who
 * is desired and nothing else. Method: commands to a state machine, the refused ones too. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static enum status apply(struct meta_command command)
{
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static enum status node(enum meta_command_type type, uint8_t byte, uint64_t incarnation)
{
    return apply(meta_fixture_node(type, META_ROLE_COMPUTE, byte, incarnation));
}

static enum status mark(uint8_t byte, enum meta_node_mark wanted)
{
    struct meta_command command = meta_fixture_node(META_NODE_MARK, META_ROLE_COMPUTE, byte, 0);

    command.row.node.mark = (uint8_t)wanted;
    return apply(command);
}

static enum status make_instance(uint32_t shard_count)
{
    struct meta_command command = meta_fixture_instance("default", shard_count);

    command.row.instance.replicas = command.row.instance.ack_quorum = 1;
    return apply(command);
}

static void begin(void)
{
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, 7);
    cr_assert_eq(
        apply(meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 0x20, 1)), STATUS_OK);
    cr_assert_eq(
        apply(meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_STORAGE, 0x20, 1)), STATUS_OK);
    for (uint8_t byte = 0x30; byte <= 0x31; byte++) {
        cr_assert_eq(node(META_NODE_REGISTER, byte, 0), STATUS_OK);
        cr_assert_eq(node(META_NODE_ACTIVATE, byte, 1), STATUS_OK);
    }
}

static void end(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

static struct meta_shard shard(uint64_t id)
{
    struct arena arena;
    struct meta_row row;

    arena_init(&arena, fixture.env->mem, 1u << 20);
    cr_assert_eq(store_get(fixture.store, &arena, META_TABLE_SHARD, id, 0, &row), STATUS_OK);
    arena_deinit(&arena);
    return row.shard;
}

Test(fsm_node, a_drain_is_for_one_life, .init = begin)
{
    cr_assert_eq(mark(0x30, META_MARK_DRAIN), STATUS_OK);
    cr_assert_eq(heard.rows[0].node.state, META_NODE_DRAINING);
    cr_assert_eq(mark(0x30, META_MARK_DRAIN), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged");
    cr_assert_eq(mark(0x30, META_MARK_CORDON), STATUS_OK);
    cr_assert_eq(heard.rows[0].node.mark, META_MARK_DRAIN);
    cr_assert_eq(mark(0x30, META_MARK_NONE), STATUS_CONFLICT);
    cr_assert_eq(node(META_NODE_LOSE, 0x30, 1), STATUS_OK); /* it only stood still */
    cr_assert_eq(node(META_NODE_REGISTER, 0x30, 1), STATUS_OK);
    cr_assert_eq(node(META_NODE_ACTIVATE, 0x30, 1), STATUS_OK);
    cr_assert_eq(heard.rows[0].node.state, META_NODE_DRAINING);
    for (uint64_t life = 2; life <= 3; life++) {
        cr_assert_eq(node(META_NODE_REGISTER, 0x30, 0), STATUS_OK);
        cr_assert_eq(node(META_NODE_ACTIVATE, 0x30, life), STATUS_OK);
        cr_assert_eq(heard.rows[0].node.state, META_NODE_ACTIVE);
        cr_assert_eq(heard.rows[0].node.mark, META_MARK_CORDON);
    }
    cr_assert_eq(mark(0x30, META_MARK_NONE), STATUS_OK);
    cr_assert_lt(meta_row_format(&heard.rows[0]), 7);
    end();
}

Test(fsm_node, somebody_has_to_take_over, .init = begin)
{
    cr_assert_eq(mark(0x39, META_MARK_CORDON), STATUS_NOT_FOUND);
    cr_assert_eq(mark(0x20, META_MARK_CORDON), STATUS_INVALID);
    cr_assert_eq(mark(0x31, META_MARK_CORDON), STATUS_OK);
    cr_assert_eq(mark(0x30, META_MARK_DRAIN), STATUS_CONFLICT);
    cr_assert_not_null(strstr(heard.text, "uncordon"));
    cr_assert_eq(mark(0x31, META_MARK_DRAIN), STATUS_OK);
    cr_assert_eq(mark(0x30, META_MARK_DRAIN), STATUS_CONFLICT);
    cr_assert_not_null(strstr(heard.text, "start another"));
    end();
}

Test(fsm_node, new_shards_avoid_a_cordoned_node, .init = begin)
{
    cr_assert_eq(mark(0x30, META_MARK_CORDON), STATUS_OK);
    cr_assert_eq(make_instance(4), STATUS_OK);
    for (uint64_t id = 1; id <= 4; id++)
        cr_assert(uuid_equal(shard(id).desired, meta_fixture_uuid(0x31)));
    end();
}

static enum status batch(enum meta_command_type type, struct uuid to)
{
    static const uint8_t ids[24] = { [0] = 1, [8] = 99, [16] = 2 }; /* there is no shard 99 */

    return apply(
        (struct meta_command){ .type = type, .desired = to, .shards = bytes_make(ids, 24) });
}

static enum status ask(enum meta_command_type type, uint8_t byte)
{
    return apply((struct meta_command){
        .type = type, .shard = { 1 }, .owner = { meta_fixture_uuid(byte), 1 } });
}

Test(fsm_node, only_the_standby_says_that_it_is_ready, .init = begin)
{
    const struct uuid first = meta_fixture_uuid(0x30), second = meta_fixture_uuid(0x31);

    cr_assert_eq(make_instance(2), STATUS_OK);
    cr_assert_eq(batch(META_SHARD_MOVE, meta_fixture_uuid(0x39)), STATUS_NOT_FOUND);
    cr_assert_eq(batch(META_SHARD_MOVE, (struct uuid){ { 0 } }), STATUS_NOT_FOUND);
    cr_assert_eq(batch(META_SHARD_MOVE, first), STATUS_OK);
    cr_assert_eq(ask(META_SHARD_ACQUIRE, 0x30), STATUS_OK);
    cr_assert_eq(ask(META_SHARD_READY, 0x31), STATUS_NOT_OWNER);
    cr_assert_eq(batch(META_SHARD_STANDBY, second), STATUS_OK);
    cr_assert_eq(ask(META_SHARD_ACQUIRE, 0x31), STATUS_NOT_OWNER);
    cr_assert_eq(ask(META_SHARD_FOLLOW, 0x30), STATUS_NOT_OWNER);
    uint64_t hash = store_hash(fixture.store);
    cr_assert_eq(ask(META_SHARD_FOLLOW, 0x31), STATUS_OK);
    cr_assert_eq(store_hash(fixture.store), hash);
    cr_assert_eq(ask(META_SHARD_READY, 0x31), STATUS_OK);
    cr_assert(uuid_equal(shard(1).desired, second));
    cr_assert(uuid_is_zero(shard(1).standby));
    cr_assert(uuid_equal(shard(1).owner.node, first));
    cr_assert_eq(shard(1).epoch, 1);
    cr_assert_eq(batch(META_SHARD_STANDBY, (struct uuid){ { 0 } }), STATUS_OK);
    cr_assert(uuid_is_zero(shard(2).standby));
    cr_assert(uuid_equal(shard(2).desired, first));
    end();
}

Test(fsm_node, a_batch_has_whole_ids_and_a_limit)
{
    static const uint8_t ids[8 * (META_BATCH_SHARDS_MAX + 1)] = { 0 };
    const size_t sizes[] = { sizeof(ids) - 8, sizeof(ids), 7 };

    for (size_t i = 0; i < ARRAY_COUNT(sizes); i++) {
        struct meta_command command = { .type = META_SHARD_MOVE,
            .shards = bytes_make(ids, sizes[i]) };
        uint8_t bytes[META_COMMAND_BYTES_MAX];
        struct writer out = writer_make(bytes, sizeof(bytes));

        meta_command_encode(&out, &command);
        cr_assert(!out.failed);
        struct reader in = { writer_slice(&out) };
        cr_assert_eq(meta_command_decode(&in, &command) == STATUS_OK, i == 0);
        command.type = META_SHARD_ASSIGN; /* no earlier version reads a list, in any command */
        cr_assert_eq(meta_command_format(&command), 7);
    }
}
