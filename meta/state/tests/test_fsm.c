/* The state machine by tables: each command as it should be, and each way in which it should not;
 * what it makes, what it refuses, and that the same commands make the same state. */
#include "base/prng.h"
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"

static struct fsm_heard heard; /* of the last command: tests are processes of their own */

static enum status apply(struct fsm_fixture *fixture, struct meta_command command)
{
    enum status status = fsm_fixture_apply(fixture, &command, &heard);

    fsm_fixture_invariants(fixture);
    return status;
}

static struct meta_command instance(const char *name, uint32_t shards, uint8_t replicas)
{
    struct meta_command command = meta_fixture_instance(name, shards);

    command.row.instance.replicas = replicas;
    command.row.instance.ack_quorum = (uint8_t)(replicas / 2 + 1);
    command.row.instance.receipt_keys[0].id = 1;
    command.row.instance.receipt_keys[0].key[0] = 77;
    return command;
}

static struct meta_command topic(const char *name, uint32_t queues)
{
    struct meta_command command = meta_fixture_topic(1, name, queues);

    command.row.topic.type = META_TOPIC_NORMAL;
    command.row.topic.permission = META_PERM_READ_WRITE;
    return command;
}

static struct meta_command group(const char *name)
{
    struct meta_command command = meta_fixture_group(1, name);

    command.row.group.max_attempts = 16;
    command.row.group.max_renew_ms = 900000;
    return command;
}

static struct meta_command user(const char *access_key, const char *secret)
{
    struct meta_command command = meta_fixture_user(1, access_key);

    command.row.user.secret_key = bytes_from_text(secret);
    return command;
}

static struct meta_command as(struct meta_command command, enum meta_command_type type)
{
    command.type = type;
    return command;
}

static struct meta_command shard_command(
    enum meta_command_type type, uint64_t shard, uint8_t node, uint64_t incarnation)
{
    struct meta_command command = { .type = type };

    command.shard.value = shard;
    command.owner = (struct owner_id){ meta_fixture_uuid(node), incarnation };
    return command;
}

static struct meta_command roll(uint64_t shard, uint64_t epoch, uint64_t segment_epoch,
    uint32_t segment_seq, uint64_t length, bool open_next)
{
    struct meta_command command = shard_command(META_SEGMENT_ROLL, 0, 0x30, 1);

    command.roll.segment = (struct segment_id){ { shard }, segment_epoch, segment_seq };
    command.roll.epoch = epoch;
    command.roll.length = length;
    command.roll.open_next = open_next;
    return command;
}

/* Storage 0x20.., compute 0x30 in its first life, an instance of `shards`; all live. */
static void world(struct fsm_fixture *fixture, unsigned storages, uint32_t shards, uint8_t replicas)
{
    memset(fixture, 0, sizeof(*fixture));
    fsm_fixture_init(fixture);
    for (unsigned i = 0; i < storages; i++) {
        uint8_t byte = (uint8_t)(0x20 + i);
        cr_assert_eq(
            apply(fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, byte, 1)),
            STATUS_OK);
        cr_assert_eq(
            apply(fixture, meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_STORAGE, byte, 1)),
            STATUS_OK);
    }
    cr_assert_eq(apply(fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 0x30, 0)),
        STATUS_OK);
    cr_assert_eq(apply(fixture, meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_COMPUTE, 0x30, 1)),
        STATUS_OK);
    cr_assert_eq(apply(fixture, instance("default", shards, replicas)), STATUS_OK);
}

Test(fsm, nodes_and_their_lives)
{
    struct fsm_fixture fixture;

    world(&fixture, 1, 1, 1);
    /* A compute node is given its incarnation; asking with it again is the same life. */
    apply(&fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 0x31, 0));
    cr_assert_eq(heard.status, STATUS_OK);
    cr_assert_eq(heard.rows[0].node.incarnation, 1);
    cr_assert_eq(heard.rows[0].node.state, META_NODE_JOINING);
    uint32_t id = heard.rows[0].node.id;
    apply(&fixture, meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_COMPUTE, 0x31, 1));
    cr_assert_eq(heard.rows[0].node.state, META_NODE_ACTIVE);
    apply(&fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 0x31, 1));
    cr_assert_eq(heard.rows[0].node.state, META_NODE_ACTIVE);
    cr_assert_eq(heard.rows[0].node.id, id);
    apply(&fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 0x31, 0));
    cr_assert_eq(heard.rows[0].node.incarnation, 2);
    cr_assert_eq(heard.rows[0].node.state, META_NODE_JOINING);
    cr_assert_eq(apply(&fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 0x31, 1)),
        STATUS_FENCED);
    cr_assert_eq(apply(&fixture, meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_COMPUTE, 0x31, 1)),
        STATUS_FENCED);
    /* Storage proves its own: a higher one is a new life, a lower one a restored disk. */
    cr_assert_eq(apply(&fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 0x20, 5)),
        STATUS_OK);
    cr_assert_eq(heard.rows[0].node.incarnation, 5);
    cr_assert_eq(apply(&fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 0x20, 4)),
        STATUS_FENCED);
    cr_assert_not_null(strstr(heard.text, "incarnation 4 is over, 5 registered since"));
    struct meta_command disk = meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 0x20, 6);
    disk.row.node.disk = meta_fixture_uuid(0xD1);
    cr_assert_eq(apply(&fixture, disk), STATUS_OK);
    disk.row.node.disk = meta_fixture_uuid(0xD2);
    cr_assert_eq(apply(&fixture, disk), STATUS_CONFLICT);
    cr_assert_eq(apply(&fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 0x20, 6)),
        STATUS_CONFLICT);
    /* Lost, and back in the same life. */
    cr_assert_eq(apply(&fixture, meta_fixture_node(META_NODE_LOSE, META_ROLE_STORAGE, 0x20, 5)),
        STATUS_FENCED);
    cr_assert_eq(
        apply(&fixture, meta_fixture_node(META_NODE_LOSE, META_ROLE_STORAGE, 0x20, 6)), STATUS_OK);
    cr_assert_eq(heard.rows[0].node.state, META_NODE_LOST);
    disk.row.node.disk = meta_fixture_uuid(0xD1);
    cr_assert_eq(apply(&fixture, disk), STATUS_OK);
    cr_assert_eq(heard.rows[0].node.state, META_NODE_JOINING);
    cr_assert_eq(apply(&fixture, meta_fixture_node(META_NODE_LOSE, META_ROLE_STORAGE, 0x77, 1)),
        STATUS_NOT_FOUND);
    struct meta_command bare = { .type = META_NODE_REGISTER };
    cr_assert_eq(apply(&fixture, bare), STATUS_INVALID);
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

Test(fsm, cluster_is_named_once)
{
    struct fsm_fixture fixture = { 0 };
    struct meta_command init = { .type = META_CLUSTER_INIT };

    fsm_fixture_init(&fixture);
    init.row.table = META_TABLE_CLUSTER;
    cr_assert_eq(apply(&fixture, init), STATUS_INVALID);
    init.row.cluster.uuid = meta_fixture_uuid(1);
    cr_assert_eq(apply(&fixture, init), STATUS_OK);
    cr_assert_eq(apply(&fixture, init), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged");
    init.row.cluster.uuid = meta_fixture_uuid(2);
    cr_assert_eq(apply(&fixture, init), STATUS_CONFLICT);
    fsm_fixture_deinit(&fixture);
}

Test(fsm, instances_make_their_shards)
{
    static const struct {
        const char *name;
        uint32_t shards;
        uint8_t replicas, quorum;
        enum status status;
    } cases[] = {
        { "a", 4, 3, 2, STATUS_OK },
        { "a", 4, 3, 2, STATUS_OK }, /* unchanged */
        { "a", 5, 3, 2, STATUS_CONFLICT },
        { "", 4, 1, 1, STATUS_INVALID },
        { "b%", 4, 1, 1, STATUS_INVALID },
        { "b", 0, 1, 1, STATUS_INVALID },
        { "b", 257, 1, 1, STATUS_INVALID },
        { "b", 4, 0, 1, STATUS_INVALID },
        { "b", 4, 3, 1, STATUS_INVALID }, /* no majority */
        { "b", 4, 2, 3, STATUS_INVALID },
        { "b", 1, 1, 1, STATUS_OK },
    };
    struct fsm_fixture fixture;
    struct arena arena;
    struct meta_row row;

    world(&fixture, 1, 1, 1);
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        struct meta_command command = instance(cases[i].name, cases[i].shards, cases[i].replicas);
        command.row.instance.ack_quorum = cases[i].quorum;
        cr_assert_eq(apply(&fixture, command), cases[i].status, "case %u: %s", i, heard.text);
        if (cases[i].status == STATUS_OK)
            cr_assert_eq(heard.rows[0].instance.receipt_keys[0].key[0], 0, "secrets stay inside");
    }
    arena_init(&arena, fixture.env->mem, 1 << 20);
    for (uint64_t id = 1; id <= 6; id++) { /* 1 + 4 + 1 shards, all to the one live node */
        cr_assert_eq(store_get(fixture.store, &arena, META_TABLE_SHARD, id, 0, &row), STATUS_OK);
        cr_assert(uuid_equal(row.shard.desired, meta_fixture_uuid(0x30)));
        cr_assert_eq(row.shard.epoch, 0);
    }
    cr_assert_eq(store_get(fixture.store, &arena, META_TABLE_SHARD, 7, 0, &row), STATUS_NOT_FOUND);
    cr_assert_eq(store_get(fixture.store, &arena, META_TABLE_INSTANCE, 2, 0, &row), STATUS_OK);
    cr_assert_eq(row.instance.receipt_keys[0].key[0], 77);
    arena_deinit(&arena);
    fsm_fixture_deinit(&fixture);
}

Test(fsm, topics)
{
    struct fsm_fixture fixture;
    struct meta_command other;

    world(&fixture, 1, 4, 1);
    cr_assert_eq(apply(&fixture, topic("orders", 6)), STATUS_OK);
    cr_assert_eq(heard.rows[0].topic.shard_base, 0);
    cr_assert_eq(apply(&fixture, topic("orders", 6)), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged");
    cr_assert_eq(heard.rows[0].topic.id.value, 1);
    cr_assert_eq(apply(&fixture, topic("orders", 7)), STATUS_CONFLICT);
    cr_assert_eq(heard.row_count, 1); /* what is there */
    cr_assert_eq(apply(&fixture, topic("second", 3)), STATUS_OK);
    cr_assert_eq(heard.rows[0].topic.shard_base, 2); /* goes on where the first ended */
    cr_assert_eq(apply(&fixture, topic("%DLQ%g", 1)), STATUS_INVALID);
    cr_assert_eq(apply(&fixture, topic("none", 0)), STATUS_INVALID);
    cr_assert_eq(apply(&fixture, topic("many", 4097)), STATUS_INVALID);
    other = topic("elsewhere", 1);
    other.row.topic.instance.value = 9;
    cr_assert_eq(apply(&fixture, other), STATUS_NOT_FOUND);
    other = topic("x", 1);
    other.row.topic.type = 0;
    cr_assert_eq(apply(&fixture, other), STATUS_INVALID);
    /* Queues are added, never taken away; type stays. */
    cr_assert_eq(apply(&fixture, as(topic("orders", 8), META_TOPIC_UPDATE)), STATUS_OK);
    cr_assert_eq(heard.rows[0].topic.queue_count, 8);
    cr_assert_eq(apply(&fixture, as(topic("orders", 2), META_TOPIC_UPDATE)), STATUS_CONFLICT);
    cr_assert_eq(apply(&fixture, as(topic("orders", 5000), META_TOPIC_UPDATE)), STATUS_INVALID);
    other = as(topic("orders", 0), META_TOPIC_UPDATE);
    other.row.topic.type = META_TOPIC_FIFO;
    cr_assert_eq(apply(&fixture, other), STATUS_CONFLICT);
    cr_assert_eq(apply(&fixture, as(topic("absent", 8), META_TOPIC_UPDATE)), STATUS_NOT_FOUND);
    cr_assert_not_null(strstr(heard.text, "with: tidectl topic create absent"));
    cr_assert_eq(apply(&fixture, as(topic("orders", 0), META_TOPIC_DELETE)), STATUS_OK);
    cr_assert(heard.rows[0].deleted);
    cr_assert_eq(apply(&fixture, as(topic("orders", 0), META_TOPIC_DELETE)), STATUS_NOT_FOUND);
    cr_assert_eq(apply(&fixture, topic("orders", 6)), STATUS_OK);
    cr_assert_eq(heard.rows[0].topic.id.value, 3); /* never an old id again */
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

/* Below the format no message group has a queue yet. */
Test(fsm, message_groups_stay_in_the_queues_before_the_first_growth)
{
    struct fsm_fixture fixture;
    struct meta_command steps = topic("steps", 4);

    world(&fixture, 1, 4, 1);
    steps.row.topic.type = META_TOPIC_FIFO;
    cr_assert_eq(apply(&fixture, steps), STATUS_OK);
    cr_assert_eq(apply(&fixture, topic("orders", 4)), STATUS_OK);
    steps.row.topic.queue_count = 5;
    cr_assert_eq(apply(&fixture, as(steps, META_TOPIC_UPDATE)), STATUS_OK);
    cr_assert_eq(heard.rows[0].topic.ordered_queue_count, 0);
    fsm_fixture_raise(&fixture, FORMAT_TYPES);
    for (uint32_t queues = 6; queues < 8; queues++) {
        steps.row.topic.queue_count = queues;
        cr_assert_eq(apply(&fixture, as(steps, META_TOPIC_UPDATE)), STATUS_OK);
        cr_assert_eq(heard.rows[0].topic.ordered_queue_count, 5);
    }
    cr_assert_eq(apply(&fixture, as(topic("orders", 8), META_TOPIC_UPDATE)), STATUS_OK);
    cr_assert_eq(heard.rows[0].topic.ordered_queue_count, 0);
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

Test(fsm, groups_and_users)
{
    struct fsm_fixture fixture;
    struct meta_command other;

    world(&fixture, 1, 1, 1);
    cr_assert_eq(apply(&fixture, group("g")), STATUS_OK);
    cr_assert_eq(apply(&fixture, group("g")), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged");
    other = group("g");
    other.row.group.max_attempts = 3;
    cr_assert_eq(apply(&fixture, other), STATUS_CONFLICT);
    cr_assert_eq(heard.rows[0].group.max_attempts, 16);
    cr_assert_eq(apply(&fixture, as(other, META_GROUP_UPDATE)), STATUS_OK);
    cr_assert_eq(heard.rows[0].group.max_attempts, 3);
    other.row.group.fifo = true;
    cr_assert_eq(apply(&fixture, as(other, META_GROUP_UPDATE)), STATUS_CONFLICT);
    other = group("h");
    other.row.group.max_attempts = 0;
    cr_assert_eq(apply(&fixture, other), STATUS_INVALID);
    other = group("h");
    other.row.group.retry = META_RETRY_FIXED;
    cr_assert_eq(apply(&fixture, other), STATUS_INVALID);
    other.row.group.retry_fixed_ms = 10000;
    cr_assert_eq(apply(&fixture, other), STATUS_OK);
    cr_assert_eq(apply(&fixture, group("CID_RMQ_SYS_x")), STATUS_INVALID);
    cr_assert_eq(apply(&fixture, as(group("absent"), META_GROUP_UPDATE)), STATUS_NOT_FOUND);
    cr_assert_eq(apply(&fixture, as(group("g"), META_GROUP_DELETE)), STATUS_OK);
    cr_assert_eq(apply(&fixture, as(group("g"), META_GROUP_DELETE)), STATUS_NOT_FOUND);

    cr_assert_eq(apply(&fixture, user("AK", "secret-one")), STATUS_OK);
    cr_assert(bytes_equal_text(heard.rows[0].user.secret_key, "secret-one"));
    cr_assert(heard.rows[0].user.enabled);
    cr_assert_eq(apply(&fixture, user("AK", "secret-two")), STATUS_EXISTS);
    cr_assert_eq(heard.row_count, 0);
    cr_assert_eq(apply(&fixture, user("A K", "secret-two")), STATUS_INVALID);
    cr_assert_eq(apply(&fixture, user("AK2", "short")), STATUS_INVALID);
    cr_assert_eq(apply(&fixture, as(user("AK", "secret-two"), META_USER_ROTATE)), STATUS_OK);
    cr_assert(bytes_equal_text(heard.rows[0].user.secret_key, "secret-two"));
    cr_assert_eq(apply(&fixture, as(user("NO", "secret-two"), META_USER_ROTATE)), STATUS_NOT_FOUND);
    cr_assert_eq(apply(&fixture, as(user("AK", ""), META_USER_DELETE)), STATUS_OK);
    cr_assert_eq(heard.rows[0].user.secret_key.size_bytes, 0);
    cr_assert_eq(apply(&fixture, as(user("AK", ""), META_USER_DELETE)), STATUS_NOT_FOUND);
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

Test(fsm, ownership)
{
    struct fsm_fixture fixture;
    struct meta_command assign = { .type = META_SHARD_ASSIGN, .shard = { 1 } };

    world(&fixture, 1, 2, 1);
    apply(&fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_COMPUTE, 0x31, 0));
    cr_assert_eq(apply(&fixture, shard_command(META_SHARD_ACQUIRE, 9, 0x30, 1)), STATUS_NOT_FOUND);
    cr_assert_eq(apply(&fixture, shard_command(META_SHARD_ACQUIRE, 1, 0x77, 1)), STATUS_NOT_FOUND);
    cr_assert_eq(apply(&fixture, shard_command(META_SHARD_ACQUIRE, 1, 0x30, 2)), STATUS_FENCED);
    cr_assert_eq(apply(&fixture, shard_command(META_SHARD_ACQUIRE, 1, 0x31, 1)), STATUS_NOT_OWNER);
    cr_assert_eq(apply(&fixture, shard_command(META_SHARD_ACQUIRE, 1, 0x30, 1)), STATUS_OK);
    cr_assert_eq(heard.rows[0].shard.epoch, 1);
    cr_assert_eq(heard.row_count, 1);
    cr_assert_eq(apply(&fixture, shard_command(META_SHARD_ACQUIRE, 1, 0x30, 1)), STATUS_OK);
    cr_assert_eq(heard.rows[0].shard.epoch, 2); /* each acquire is an epoch */

    assign.desired = meta_fixture_uuid(0x20);
    cr_assert_eq(apply(&fixture, assign), STATUS_NOT_FOUND); /* a storage node */
    assign.desired = meta_fixture_uuid(0x31);
    cr_assert_eq(apply(&fixture, assign), STATUS_OK);
    cr_assert_eq(apply(&fixture, assign), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged");
    cr_assert_eq(apply(&fixture, shard_command(META_SHARD_ACQUIRE, 1, 0x30, 1)), STATUS_NOT_OWNER);
    cr_assert_eq(apply(&fixture, shard_command(META_SHARD_ACQUIRE, 1, 0x31, 1)), STATUS_OK);
    cr_assert_eq(heard.rows[0].shard.epoch, 3);

    struct meta_command release = shard_command(META_SHARD_RELEASE, 1, 0x30, 1);
    release.epoch = 2;
    cr_assert_eq(apply(&fixture, release), STATUS_FENCED);
    release = shard_command(META_SHARD_RELEASE, 1, 0x31, 1);
    release.epoch = 3;
    cr_assert_eq(apply(&fixture, release), STATUS_OK);
    cr_assert(uuid_is_zero(heard.rows[0].shard.owner.node));
    cr_assert_eq(apply(&fixture, release), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged");
    fsm_fixture_deinit(&fixture);
}

Test(fsm, rolls_decide_a_seal_once)
{
    struct fsm_fixture fixture;

    world(&fixture, 1, 1, 1);
    cr_assert_eq(apply(&fixture, shard_command(META_SHARD_ACQUIRE, 1, 0x30, 1)), STATUS_OK);
    cr_assert_eq(apply(&fixture, roll(1, 1, 0, 0, 0, false)), STATUS_INVALID);
    cr_assert_eq(apply(&fixture, roll(1, 2, 0, 0, 0, true)), STATUS_FENCED);
    cr_assert_eq(apply(&fixture, roll(1, 1, 1, 1, 5, true)), STATUS_NOT_FOUND);
    cr_assert_eq(apply(&fixture, roll(1, 1, 0, 0, 0, true)), STATUS_OK);
    cr_assert_eq(heard.row_count, 2);
    cr_assert_eq(heard.rows[1].segment.id.seq, 1);
    cr_assert_eq(heard.rows[1].segment.base, 0);
    cr_assert_eq(heard.rows[1].segment.replica_count, 1);
    cr_assert(uuid_equal(heard.rows[1].segment.replicas[0], meta_fixture_uuid(0x20)));
    cr_assert_eq(apply(&fixture, roll(1, 1, 0, 0, 0, true)), STATUS_OK); /* again: as stored */
    cr_assert_str_eq(heard.text, "unchanged");
    cr_assert_eq(heard.rows[1].segment.id.seq, 1);

    cr_assert_eq(apply(&fixture, roll(1, 1, 1, 1, 40, true)), STATUS_OK);
    cr_assert_eq(heard.row_count, 3);
    cr_assert_eq(heard.rows[1].segment.state, META_SEGMENT_SEALED);
    cr_assert_eq(heard.rows[1].segment.length, 40);
    cr_assert_eq(heard.rows[2].segment.base, 40);
    cr_assert_eq(heard.rows[2].segment.state, META_SEGMENT_OPEN);
    cr_assert_eq(apply(&fixture, roll(1, 1, 1, 1, 40, true)), STATUS_OK);
    cr_assert_eq(heard.rows[2].segment.base, 40);
    cr_assert_eq(apply(&fixture, roll(1, 1, 1, 1, 41, true)), STATUS_CONFLICT);
    cr_assert_eq(apply(&fixture, roll(1, 1, 2, 2, 7, true)), STATUS_NOT_FOUND); /* wrong epoch */

    /* Seal only, then the same seal opens the next; a successor that moved on is a conflict. */
    cr_assert_eq(apply(&fixture, roll(1, 1, 1, 2, 7, false)), STATUS_OK);
    cr_assert_eq(heard.row_count, 2);
    cr_assert_eq(apply(&fixture, roll(1, 1, 1, 2, 7, false)), STATUS_OK);
    cr_assert_eq(apply(&fixture, roll(1, 1, 1, 2, 7, true)), STATUS_OK);
    cr_assert_eq(heard.rows[2].segment.base, 47);
    cr_assert_eq(apply(&fixture, roll(1, 1, 1, 3, 0, true)), STATUS_OK); /* an empty one */
    cr_assert_eq(heard.rows[2].segment.base, 47);
    cr_assert_eq(apply(&fixture, roll(1, 1, 1, 2, 7, true)), STATUS_CONFLICT);

    /* The next epoch seals what the last one left open. */
    cr_assert_eq(apply(&fixture, shard_command(META_SHARD_ACQUIRE, 1, 0x30, 1)), STATUS_OK);
    cr_assert_eq(heard.row_count, 5);
    cr_assert_eq(apply(&fixture, roll(1, 1, 1, 4, 9, true)), STATUS_FENCED);
    cr_assert_eq(apply(&fixture, roll(1, 2, 0, 0, 0, true)), STATUS_CONFLICT);
    cr_assert_eq(apply(&fixture, roll(1, 2, 1, 4, 9, true)), STATUS_OK);
    cr_assert_eq(heard.rows[2].segment.id.epoch, 2);
    cr_assert_eq(heard.rows[2].segment.base, 56);
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

Test(fsm, trims_take_whole_sealed_segments)
{
    struct fsm_fixture fixture;
    struct meta_command trim = shard_command(META_SHARD_TRIM, 1, 0x30, 1);

    world(&fixture, 1, 2, 1);
    apply(&fixture, shard_command(META_SHARD_ACQUIRE, 2, 0x30, 1));
    apply(&fixture, roll(2, 1, 0, 0, 0, true)); /* another shard, behind the first by key */
    apply(&fixture, shard_command(META_SHARD_ACQUIRE, 1, 0x30, 1));
    apply(&fixture, roll(1, 1, 0, 0, 0, true));
    apply(&fixture, roll(1, 1, 1, 1, 10, true));
    cr_assert_eq(apply(&fixture, roll(1, 1, 1, 2, 10, true)), STATUS_OK);
    trim.epoch = 2;
    trim.position = 10;
    cr_assert_eq(apply(&fixture, trim), STATUS_FENCED);
    trim.epoch = 1;
    trim.position = 9;
    cr_assert_eq(apply(&fixture, trim), STATUS_OK);
    apply(&fixture, shard_command(META_SHARD_ACQUIRE, 1, 0x30, 1));
    cr_assert_eq(heard.row_count, 4);
    cr_assert_eq(heard.rows[0].shard.trim, 9);
    trim.epoch = 2;
    trim.position = 25;
    cr_assert_eq(apply(&fixture, trim), STATUS_OK);
    trim.position = 20;
    cr_assert_eq(apply(&fixture, trim), STATUS_OK);
    cr_assert_str_eq(heard.text, "unchanged"); /* never back */
    apply(&fixture, shard_command(META_SHARD_ACQUIRE, 1, 0x30, 1));
    cr_assert_eq(heard.row_count, 2);
    cr_assert_eq(heard.rows[1].segment.id.seq, 3);
    cr_assert_eq(apply(&fixture, roll(1, 3, 1, 1, 10, true)), STATUS_NOT_FOUND);
    cr_assert_eq(apply(&fixture, roll(1, 3, 1, 3, 30, false)), STATUS_OK);
    trim.epoch = 3;
    trim.position = 50;
    cr_assert_eq(apply(&fixture, trim), STATUS_OK); /* all of it */
    cr_assert_eq(apply(&fixture, roll(1, 3, 0, 0, 0, true)), STATUS_OK);
    cr_assert_eq(heard.rows[1].segment.base, 50); /* goes on where the log ended */
    fsm_fixture_reopen(&fixture);
    fsm_fixture_deinit(&fixture);
}

Test(fsm, segments_are_placed_on_live_nodes_first)
{
    struct fsm_fixture fixture;
    struct meta_command chosen;

    world(&fixture, 2, 1, 3);
    apply(&fixture, shard_command(META_SHARD_ACQUIRE, 1, 0x30, 1));
    cr_assert_eq(apply(&fixture, roll(1, 1, 0, 0, 0, true)), STATUS_UNAVAILABLE);
    cr_assert_not_null(strstr(heard.text, "2 storage nodes of 2 are live"), "%s", heard.text);
    apply(&fixture, meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 0x22, 1));
    cr_assert_eq(apply(&fixture, roll(1, 1, 0, 0, 0, true)), STATUS_UNAVAILABLE); /* joining */
    apply(&fixture, meta_fixture_node(META_NODE_ACTIVATE, META_ROLE_STORAGE, 0x22, 1));
    apply(&fixture, meta_fixture_node(META_NODE_LOSE, META_ROLE_STORAGE, 0x20, 1));
    /* The refused roll may be asked again with its request id: it was not remembered. */
    cr_assert_eq(apply(&fixture, roll(1, 1, 0, 0, 0, true)), STATUS_OK); /* quorum 2 of 3 live */
    cr_assert_eq(heard.rows[1].segment.replica_count, 3);
    cr_assert(uuid_equal(heard.rows[1].segment.replicas[2], meta_fixture_uuid(0x20)));
    apply(&fixture, meta_fixture_node(META_NODE_LOSE, META_ROLE_STORAGE, 0x21, 1));
    apply(&fixture, meta_fixture_node(META_NODE_LOSE, META_ROLE_STORAGE, 0x22, 1));
    cr_assert_eq(apply(&fixture, roll(1, 1, 1, 1, 5, true)), STATUS_UNAVAILABLE);
    cr_assert_str_eq(heard.text, "no storage node is live");
    cr_assert_eq(apply(&fixture, roll(1, 1, 1, 1, 5, false)), STATUS_OK); /* sealing needs none */
    chosen = roll(1, 1, 1, 1, 5, true);
    chosen.roll.replica_count = 3;
    chosen.roll.replicas[0] = chosen.roll.replicas[1] = meta_fixture_uuid(0x20);
    chosen.roll.replicas[2] = meta_fixture_uuid(0x21);
    cr_assert_eq(apply(&fixture, chosen), STATUS_INVALID); /* one twice */
    chosen.roll.replicas[1] = meta_fixture_uuid(0x22);
    cr_assert_eq(apply(&fixture, chosen), STATUS_OK);
    fsm_fixture_deinit(&fixture);
}

Test(fsm, a_repeated_command_gets_its_first_answer)
{
    struct fsm_fixture fixture = { .max_requests = 4 };
    struct fsm_heard first;
    struct meta_command command = instance("default", 1, 1);

    fsm_fixture_init(&fixture);
    memset(command.request, 9, sizeof(command.request));
    cr_assert_eq(fsm_fixture_apply(&fixture, &command, &first), STATUS_OK);
    cr_assert_eq(apply(&fixture, command), STATUS_OK);
    cr_assert_str_eq(heard.text, ""); /* not "unchanged": it is the first answer */
    cr_assert_arr_eq(heard.bytes, first.bytes, 64);

    struct meta_command made = user("AK", "secret-one");
    memset(made.request, 8, sizeof(made.request));
    cr_assert_eq(apply(&fixture, made), STATUS_OK);
    made.row.user.secret_key = BYTES_LITERAL("secret-two"); /* drawn again by the leader */
    cr_assert_eq(apply(&fixture, made), STATUS_OK);
    cr_assert(bytes_equal_text(heard.rows[0].user.secret_key, "secret-one"));
    made.row.user.access_key = BYTES_LITERAL("A K");
    memset(made.request, 7, sizeof(made.request));
    cr_assert_eq(apply(&fixture, made), STATUS_INVALID);
    made.row.user.access_key = BYTES_LITERAL("AK3");
    cr_assert_eq(apply(&fixture, made), STATUS_INVALID); /* a refusal is remembered too */

    for (int i = 0; i < 4; i++)
        apply(&fixture, topic("t", 1));
    fsm_fixture_reopen(&fixture); /* the bounded table is in the hash */
    cr_assert_eq(apply(&fixture, command), STATUS_OK);
    cr_assert_str_eq(
        heard.text, "unchanged"); /* forgotten: it is done again, and changes nothing */
    fsm_fixture_deinit(&fixture);
}

Test(fsm, a_repeated_acquire_gets_its_epoch_or_is_fenced)
{
    struct fsm_fixture fixture;
    struct meta_command acquire = shard_command(META_SHARD_ACQUIRE, 1, 0x30, 1);

    world(&fixture, 1, 1, 1);
    memset(acquire.request, 5, sizeof(acquire.request));
    cr_assert_eq(apply(&fixture, acquire), STATUS_OK);
    cr_assert_eq(apply(&fixture, roll(1, 1, 0, 0, 0, true)), STATUS_OK);
    cr_assert_eq(apply(&fixture, acquire), STATUS_OK);
    cr_assert_eq(heard.rows[0].shard.epoch, 1);
    cr_assert_eq(heard.row_count, 2); /* read again: the owner has opened one meanwhile */
    cr_assert_eq(apply(&fixture, shard_command(META_SHARD_ACQUIRE, 1, 0x30, 1)), STATUS_OK);
    cr_assert_eq(apply(&fixture, acquire), STATUS_FENCED);
    fsm_fixture_deinit(&fixture);
}

Test(fsm, damaged_and_unknown_entries_stop_it)
{
    struct fsm_fixture fixture = { 0 };
    struct fsm_answer answer;
    struct meta_command command = instance("default", 1, 1);
    uint8_t bytes[META_COMMAND_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));

    fsm_fixture_init(&fixture);
    meta_command_encode(&out, &command);
    cr_assert_eq(store_begin(fixture.store), STATUS_OK);
    cr_assert_eq(
        fsm_apply(fixture.fsm, 1, bytes_make(bytes, out.used_bytes - 1), &answer), STATUS_CORRUPT);
    cr_assert_eq(
        fsm_apply(fixture.fsm, 1, bytes_make(bytes, out.used_bytes + 1), &answer), STATUS_CORRUPT);
    bytes[0]++;
    cr_assert_eq(fsm_apply(fixture.fsm, 1, writer_slice(&out), &answer), STATUS_VERSION);
    fsm_fixture_deinit(&fixture);
}

/* A command of any kind, mostly a sensible one. */
static struct meta_command draw(struct prng *prng)
{
    static const char *const names[] = { "a", "b", "c", "d", "%x", "" };
    const char *name = names[prng_below(prng, ARRAY_COUNT(names))];
    uint64_t shard = prng_between(prng, 1, 5), epoch = prng_between(prng, 1, 6);
    uint32_t seq = (uint32_t)prng_below(prng, 5);
    uint8_t node = (uint8_t)prng_between(prng, 0x30, 0x31);
    struct meta_command command;

    switch (prng_below(prng, 12)) {
    case 0:
        return instance(name, (uint32_t)prng_between(prng, 1, 3), 1);
    case 1:
        return topic(name, (uint32_t)prng_below(prng, 4));
    case 2:
        return as(topic(name, (uint32_t)prng_below(prng, 6)),
            prng_chance(prng, 500) ? META_TOPIC_UPDATE : META_TOPIC_DELETE);
    case 3:
        return group(name);
    case 4:
        return as(user(name, "secret-one"),
            (enum meta_command_type)prng_between(prng, META_USER_CREATE, META_USER_DELETE));
    case 5:
        return meta_fixture_node(
            (enum meta_command_type)prng_between(prng, META_NODE_REGISTER, META_NODE_LOSE),
            prng_chance(prng, 500) ? META_ROLE_COMPUTE : META_ROLE_STORAGE,
            (uint8_t)prng_between(prng, 0x20, 0x31), prng_below(prng, 3));
    case 6:
        command = shard_command(META_SHARD_ASSIGN, shard, node, 1);
        command.desired = meta_fixture_uuid(node);
        return command;
    case 7:
    case 8:
        return shard_command(META_SHARD_ACQUIRE, shard, node, prng_between(prng, 1, 2));
    case 9:
        command = shard_command(
            prng_chance(prng, 700) ? META_SHARD_TRIM : META_SHARD_RELEASE, shard, node, 1);
        command.epoch = epoch;
        command.position = prng_below(prng, 60);
        return command;
    default:
        command = roll(shard, epoch, seq == 0 ? 0 : prng_between(prng, 1, 6), seq, seq * 3,
            prng_chance(prng, 800));
        command.owner.node = meta_fixture_uuid(node);
        return command;
    }
}

/* Goal: the same commands give the same state, byte for byte of the hash, and the invariants hold
 * after each. Method: 8 seeds of 400 commands, each run twice; a reopened store proves its hash in
 * between. */
Test(fsm, the_same_commands_make_the_same_state)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        uint64_t hashes[2];
        unsigned accepted = 0;

        for (unsigned run = 0; run < 2; run++) {
            struct fsm_fixture fixture;
            struct prng prng;

            prng_init(&prng, seed);
            world(&fixture, 1, 4, 1);
            for (unsigned i = 0; i < 400; i++) {
                accepted += apply(&fixture, draw(&prng)) == STATUS_OK;
                if (run == 1 && i % 100 == 99)
                    fsm_fixture_reopen(&fixture);
            }
            hashes[run] = store_hash(fixture.store);
            fsm_fixture_deinit(&fixture);
        }
        cr_assert_eq(hashes[0], hashes[1]);
        cr_assert_gt(accepted, 80);
    }
}
