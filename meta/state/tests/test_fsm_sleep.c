/* Goal: nothing gives a sleeping shard an owner, what its last one said stays for as long as it is
 * true, and only the cluster's uptime is age. Method: commands to a state machine. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "net/proto/sleep.h"

#define NODE  0x30
#define SHARD 4 /* the second of the second instance */

static struct fsm_fixture fixture;
static struct fsm_heard heard;

static enum status apply(struct meta_command command)
{
    return fsm_fixture_apply(&fixture, &command, &heard);
}

static void begin(void)
{
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, SLEEP_FORMAT);
    cr_assert_eq(
        apply(meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, NODE, 0)), STATUS_OK);
    cr_assert_eq(
        apply(meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_COMPUTE, NODE, 1)), STATUS_OK);
    for (unsigned i = 0; i < 2; i++) {
        struct meta_command command = meta_fixture_instance(i == 0 ? "other" : "shop", 2);

        command.row.instance.replicas = command.row.instance.ack_quorum = 1;
        command.row.instance.is_asleep = true;
        cr_assert_eq(apply(command), STATUS_OK);
        cr_assert(!heard.rows[0].instance.is_asleep, "nobody makes one that sleeps");
    }
}

static void end(void)
{
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

TestSuite(fsm_sleep, .init = begin, .fini = end);

static struct meta_shard shard(uint64_t id)
{
    struct arena arena;
    struct meta_row row;

    arena_init(&arena, fixture.env->mem, 1u << 16);
    cr_assert_eq(store_get(fixture.store, &arena, META_TABLE_SHARD, id, 0, &row), STATUS_OK);
    arena_deinit(&arena);
    return row.shard;
}

static enum status lead(enum meta_command_type type, uint64_t uptime_ms, uint64_t time_ms)
{
    return apply((struct meta_command){
        .type = type, .shard = { SHARD }, .position = uptime_ms, .time_ms = time_ms });
}

static enum status own(enum meta_command_type type, uint64_t epoch)
{
    struct meta_command command = {
        .type = type, .shard = { SHARD }, .owner = { meta_fixture_uuid(NODE), 1 }, .epoch = epoch
    };

    if (type == META_SHARD_SLEEP)
        command.row = (struct meta_row){ .table = META_TABLE_SHARD,
            .shard.sleep = { .kept_ms = 50000, .oldest_ms = 40000, .metered = 7 } };
    return apply(command);
}

Test(fsm_sleep, a_sleeping_shard_gets_no_owner)
{
    static const uint8_t ids[8] = { SHARD };
    struct meta_command move = { .shard = { SHARD }, .desired = meta_fixture_uuid(NODE) };

    cr_assert_eq(lead(META_INSTANCE_WAKE, 0, 0), STATUS_CONFLICT);
    cr_assert_eq(lead(META_INSTANCE_SLEEP, 0, 0), STATUS_OK);
    cr_assert_eq(lead(META_INSTANCE_SLEEP, 0, 0), STATUS_CONFLICT);
    cr_assert(!shard(2).is_asleep && shard(3).is_asleep && shard(4).is_asleep);
    cr_assert_eq(own(META_SHARD_ACQUIRE, 0), STATUS_NOT_OWNER);
    move.type = META_SHARD_ASSIGN;
    cr_assert_eq(apply(move), STATUS_OK);
    move.shards = bytes_make(ids, sizeof(ids));
    move.type = META_SHARD_MOVE;
    cr_assert_eq(apply(move), STATUS_OK);
    move.type = META_SHARD_STANDBY;
    cr_assert_eq(apply(move), STATUS_OK);
    cr_assert(uuid_is_zero(shard(SHARD).desired) && uuid_is_zero(shard(SHARD).standby));
    cr_assert_eq(lead(META_INSTANCE_WAKE, 0, 0), STATUS_OK);
    cr_assert_eq(own(META_SHARD_ACQUIRE, 0), STATUS_OK);
    cr_assert_eq(apply((struct meta_command){ .type = META_INSTANCE_WAKE, .shard = { 99 } }),
        STATUS_NOT_FOUND);
}

Test(fsm_sleep, uptime_is_age_and_a_leap_is_not)
{
    cr_assert_eq(own(META_SHARD_ACQUIRE, 0), STATUS_OK);
    cr_assert_eq(lead(META_INSTANCE_SLEEP, 1000, 50000), STATUS_OK);
    cr_assert(!shard(SHARD).sleep.is_sealed);
    cr_assert_eq(own(META_SHARD_SLEEP, 2), STATUS_FENCED);
    cr_assert_eq(own(META_SHARD_SLEEP, 1), STATUS_OK);
    cr_assert_eq(sleep_metered(&heard.rows[0].shard), 7);
    cr_assert(uuid_is_zero(shard(SHARD).owner.node));
    cr_assert_eq(lead(META_INSTANCE_WAKE, 4000, 900000000), STATUS_OK);
    cr_assert_eq(shard(SHARD).sleep.kept_ms, 50000 + 2 * 3000);
    cr_assert(!shard(SHARD).sleep.is_sealed);
}

Test(fsm_sleep, a_wake_overtakes_the_owner)
{
    cr_assert_eq(own(META_SHARD_ACQUIRE, 0), STATUS_OK);
    cr_assert_eq(lead(META_INSTANCE_SLEEP, 0, 0), STATUS_OK);
    cr_assert_eq(lead(META_INSTANCE_WAKE, 0, 0), STATUS_OK);
    cr_assert_eq(own(META_SHARD_SLEEP, 1), STATUS_OK);
    cr_assert(uuid_is_zero(shard(SHARD).owner.node));
    cr_assert(!shard(SHARD).is_asleep && !shard(SHARD).sleep.is_sealed);
}

Test(fsm_sleep, the_ids_of_an_instances_shards_need_not_be_consecutive)
{
    const struct meta_row added = { .table = META_TABLE_SHARD,
        .shard = { .id = { 5 }, .instance = { 1 }, .number = 2, .next_seq = 1 } };
    struct store *store = fixture.store;
    struct meta_row row;

    cr_assert_eq(
        store_get(store, store_scratch(store), META_TABLE_INSTANCE, 1, 0, &row), STATUS_OK);
    row.instance.shard_count++;
    cr_assert(store_begin(store) == STATUS_OK && store_put(store, &row) == STATUS_OK &&
              store_put(store, &added) == STATUS_OK &&
              store_commit(store, ++fixture.index, 1) == STATUS_OK);
    cr_assert_eq(
        apply((struct meta_command){ .type = META_INSTANCE_SLEEP, .shard = { 5 } }), STATUS_OK);
    cr_expect(shard(1).is_asleep && shard(2).is_asleep && shard(5).is_asleep);
    cr_expect(!shard(3).is_asleep && !shard(4).is_asleep);
    cr_assert_eq(
        apply((struct meta_command){ .type = META_INSTANCE_WAKE, .shard = { 1 } }), STATUS_OK);
    cr_expect_not(shard(5).is_asleep);
}
