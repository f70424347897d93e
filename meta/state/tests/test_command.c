/* Who may send what, and what the leader fills in. */
#include "meta/state/command.h"
#include "net/proto/backup.h"
#include "meta/tests/meta_fixture.h"

static const struct command_defaults defaults = { 4, 3, 2, 1000, 8, 25000, 64,
    CAPACITY_RULES_PUBLISHED, NULL };

struct fixture {
    struct env_sim_world *world;
    struct env *env;
    struct command_scratch scratch;
    const char *why;
};

static void init(struct fixture *fixture)
{
    struct env_sim_options options;

    env_sim_options_default(&options, 1);
    fixture->world = env_sim_create(&options);
    fixture->env = env_sim_node_start(env_sim_node_add(fixture->world, "n"));
}

static enum status prepare(
    struct fixture *fixture, enum tls_role role, uint8_t uuid, struct meta_command *command)
{
    struct tls_peer peer = { .role = role };

    memset(peer.node_uuid, uuid, sizeof(peer.node_uuid));
    return command_prepare(
        fixture->env, &peer, false, &defaults, command, &fixture->scratch, &fixture->why);
}

Test(command, each_role_has_its_own)
{
    static const struct {
        enum meta_command_type type;
        enum meta_table table;
        unsigned roles;
    } cases[] = {
        { META_CLUSTER_INIT, META_TABLE_CLUSTER, 0 },
        { META_NODE_LOSE, META_TABLE_NODE, 0 },
        { META_NODE_REMOVE, META_TABLE_NODE, 1u << TLS_ROLE_OPERATOR },
        { META_SHARD_ASSIGN, (enum meta_table)0, 0 },
        { META_INSTANCE_CREATE, META_TABLE_INSTANCE, 1u << TLS_ROLE_OPERATOR },
        { META_TOPIC_CREATE, META_TABLE_TOPIC, 1u << TLS_ROLE_OPERATOR },
        { META_TOPIC_DELETE, META_TABLE_TOPIC, 1u << TLS_ROLE_OPERATOR },
        { META_GROUP_CREATE, META_TABLE_GROUP, 1u << TLS_ROLE_OPERATOR | 1u << TLS_ROLE_COMPUTE },
        { META_GROUP_DELETE, META_TABLE_GROUP, 1u << TLS_ROLE_OPERATOR },
        { META_USER_CREATE, META_TABLE_USER, 1u << TLS_ROLE_OPERATOR },
        { META_SHARD_ACQUIRE, (enum meta_table)0, 1u << TLS_ROLE_COMPUTE },
        { META_SEGMENT_ROLL, (enum meta_table)0, 1u << TLS_ROLE_COMPUTE },
        { META_SHARD_TRIM, (enum meta_table)0, 1u << TLS_ROLE_COMPUTE },
        { META_SHARD_RELEASE, (enum meta_table)0, 1u << TLS_ROLE_COMPUTE },
    };
    struct fixture fixture;

    init(&fixture);
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        for (enum tls_role role = TLS_ROLE_META; role <= TLS_ROLE_CLIENT_PORT;
             role = (enum tls_role)(role + 1)) {
            struct meta_command command = { .type = cases[i].type };
            bool may = (cases[i].roles & (1u << role)) != 0;

            command.row.table = cases[i].table;
            command.owner.node = meta_fixture_uuid(5);
            cr_assert_eq(prepare(&fixture, role, 5, &command), may ? STATUS_OK : STATUS_DENIED,
                "%s as role %d", meta_command_name(cases[i].type), (int)role);
            cr_assert_eq(strlen(fixture.why) > 0, !may);
        }
    }
    env_sim_destroy(fixture.world);
}

Test(command, nobody_speaks_for_another)
{
    struct fixture fixture;
    struct meta_command command = { .type = META_SHARD_ACQUIRE };

    init(&fixture);
    command.owner.node = meta_fixture_uuid(5);
    cr_assert_eq(prepare(&fixture, TLS_ROLE_COMPUTE, 6, &command), STATUS_DENIED);
    cr_assert_eq(prepare(&fixture, TLS_ROLE_COMPUTE, 5, &command), STATUS_OK);
    command = meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 5, 1);
    cr_assert_eq(prepare(&fixture, TLS_ROLE_STORAGE, 6, &command), STATUS_DENIED);
    cr_assert_eq(prepare(&fixture, TLS_ROLE_COMPUTE, 5, &command), STATUS_DENIED); /* role */
    cr_assert_eq(prepare(&fixture, TLS_ROLE_STORAGE, 5, &command), STATUS_OK);
    command.row.table = META_TABLE_TOPIC;
    cr_assert_eq(prepare(&fixture, TLS_ROLE_STORAGE, 5, &command), STATUS_INVALID);
    command.type = (enum meta_command_type)99;
    cr_assert_eq(prepare(&fixture, TLS_ROLE_OPERATOR, 5, &command), STATUS_UNSUPPORTED);
    env_sim_destroy(fixture.world);
}

Test(command, only_a_restore_brings_a_recall_key_and_none_brings_that_of_receipts)
{
    struct fixture fixture;

    init(&fixture);
    for (unsigned is_restore = 0; is_restore < 2; is_restore++) {
        struct meta_command command = meta_fixture_instance("a", 0);
        struct meta_receipt_key *keys = command.row.instance.receipt_keys;

        command.type = is_restore ? META_RESTORE_INSTANCE : META_INSTANCE_CREATE;
        keys[0] = keys[1] = (struct meta_receipt_key){ BACKUP_KEY_ID, { 7 } };
        cr_assert_eq(prepare(&fixture, TLS_ROLE_OPERATOR, 1, &command), STATUS_OK);
        cr_expect_eq(keys[0].id, 1);
        cr_expect_eq(keys[1].id, is_restore ? BACKUP_KEY_ID : 0);
        cr_expect_eq(keys[1].key[0], is_restore ? 7 : 0);
    }
    env_sim_destroy(fixture.world);
}

Test(command, the_leader_fills_in_what_apply_may_not_draw)
{
    struct fixture fixture;
    struct meta_command command = meta_fixture_instance("a", 0);

    init(&fixture);
    cr_assert_eq(prepare(&fixture, TLS_ROLE_OPERATOR, 1, &command), STATUS_OK);
    cr_assert_eq(command.row.instance.shard_count, 4);
    cr_assert_eq(command.row.instance.replicas, 3);
    cr_assert_eq(command.row.instance.ack_quorum, 2);
    cr_assert_eq(command.row.instance.retention_ms, 1000);
    cr_assert_eq(command.row.instance.receipt_keys[0].id, 1);
    command = meta_fixture_instance("a", 2);
    command.row.instance.replicas = 1;
    cr_assert_eq(prepare(&fixture, TLS_ROLE_OPERATOR, 1, &command), STATUS_OK);
    cr_assert_eq(command.row.instance.shard_count, 2);
    cr_assert_eq(command.row.instance.ack_quorum, 1);
    command = meta_fixture_topic(1, "t", 0);
    cr_assert_eq(prepare(&fixture, TLS_ROLE_OPERATOR, 1, &command), STATUS_OK);
    cr_assert_eq(command.row.topic.queue_count, 8);
    cr_assert_eq(command.row.topic.type, META_TOPIC_NORMAL);
    command = meta_fixture_topic(1, "t", 0);
    command.type = META_TOPIC_UPDATE;
    cr_assert_eq(prepare(&fixture, TLS_ROLE_OPERATOR, 1, &command), STATUS_OK);
    cr_assert_eq(command.row.topic.queue_count, 0); /* as it is */
    command = meta_fixture_user(1, "");
    cr_assert_eq(prepare(&fixture, TLS_ROLE_OPERATOR, 1, &command), STATUS_OK);
    cr_assert_eq(command.row.user.access_key.size_bytes, 20);
    cr_assert_eq(command.row.user.secret_key.size_bytes, 40);
    command = meta_fixture_user(1, "AK");
    command.row.user.secret_key = BYTES_LITERAL("my own secret");
    cr_assert_eq(prepare(&fixture, TLS_ROLE_OPERATOR, 1, &command), STATUS_OK);
    cr_assert(bytes_equal_text(command.row.user.access_key, "AK"));
    cr_assert(bytes_equal_text(command.row.user.secret_key, "my own secret"));
    env_sim_destroy(fixture.world);
}

/* Goal: nothing enters the log that a node of the cluster may not be able to read. */
Test(command, what_is_later_waits_for_the_cluster)
{
    struct fixture fixture;
    struct meta_command command = { .type = META_INSTANCE_UPDATE };

    init(&fixture);
    command.row.table = META_TABLE_INSTANCE;
    cr_assert_eq(command_fit(1, &command, &fixture.scratch, &fixture.why), STATUS_VERSION);
    cr_assert_not_null(strstr(fixture.why, "format 2"));
    cr_assert_eq(command_fit(2, &command, &fixture.scratch, &fixture.why), STATUS_OK);

    command = (struct meta_command){ .type = META_CLUSTER_RAISE };
    command.row.table = META_TABLE_CLUSTER;
    command.row.cluster.format = 2;
    cr_assert_eq(command_fit(1, &command, &fixture.scratch, &fixture.why), STATUS_OK);
    env_sim_destroy(fixture.world);
}

/* Goal: a node says what it reads before it knows the cluster; what the cluster's format has no
 * space for is left out, and a node that cannot read that format is told which version to start. */
Test(command, a_node_reads_what_the_cluster_writes)
{
    struct fixture fixture;
    struct meta_command command = meta_fixture_node(META_NODE_REGISTER, META_ROLE_STORAGE, 5, 1);

    init(&fixture);
    command.row.node.format = 2;
    cr_assert_eq(command_fit(1, &command, &fixture.scratch, &fixture.why), STATUS_OK);
    cr_assert_eq(command.row.node.format, 0);
    command.row.node.format = 2;
    cr_assert_eq(command_fit(2, &command, &fixture.scratch, &fixture.why), STATUS_OK);
    cr_assert_eq(command.row.node.format, 2);
    cr_assert_eq(command_fit(3, &command, &fixture.scratch, &fixture.why), STATUS_VERSION);
    cr_assert_not_null(strstr(fixture.why, "start a later version"));
    command.row.node.format = 0; /* the first version does not say it */
    cr_assert_eq(command_fit(2, &command, &fixture.scratch, &fixture.why), STATUS_VERSION);
    env_sim_destroy(fixture.world);
}

Test(command, a_name_with_a_namespace_asks_for_the_upgrade)
{
    struct meta_command wanted = { .type = META_GROUP_CREATE,
        .row = { .table = META_TABLE_GROUP, .group = { .name = BYTES_LITERAL("ns%g") } } };
    struct command_scratch texts;
    const char *reason = "";

    cr_expect_eq(command_fit(FORMAT_CLASSIC, &wanted, &texts, &reason), STATUS_OK);
    cr_assert_eq(command_fit(FORMAT_MESSAGING, &wanted, &texts, &reason), STATUS_VERSION);
    cr_expect_not_null(strstr(reason, "needs format 14"), "%s", reason);
    wanted.row.group.name = BYTES_LITERAL("no name in any format");
    cr_expect_eq(command_fit(FORMAT_MESSAGING, &wanted, &texts, &reason), STATUS_OK);
}

Test(command, only_a_voter_names_an_actor_and_only_for_what_the_console_does)
{
    static const struct {
        enum meta_command_type type;
        enum meta_table table;
        bool is_of_console;
    } cases[] = {
        { META_TOPIC_CREATE, META_TABLE_TOPIC, true },
        { META_GROUP_CREATE, META_TABLE_GROUP, true },
        { META_GROUP_DELETE, META_TABLE_GROUP, true },
        { META_USER_ROTATE, META_TABLE_USER, true },
        { META_USER_ACCESS, META_TABLE_USER, true },
        { META_INSTANCE_DELETE, META_TABLE_INSTANCE, false },
        { META_NODE_REGISTER, META_TABLE_NODE, false },
        { META_NODE_REMOVE, META_TABLE_NODE, false },
        { META_TOKEN_CREATE, (enum meta_table)0, false },
        { META_OPERATOR_REVOKE, (enum meta_table)0, false },
    };
    struct fixture fixture;

    init(&fixture);
    for (unsigned i = 0; i < ARRAY_COUNT(cases); i++) {
        for (enum tls_role role = TLS_ROLE_META; role <= TLS_ROLE_CLIENT_PORT;
            role = (enum tls_role)(role + 1)) {
            struct meta_command command = { .type = cases[i].type, .actor = BYTES_LITERAL("AK") };
            bool may = cases[i].is_of_console && role == TLS_ROLE_META;

            command.row.table = cases[i].table;
            cr_expect_eq(prepare(&fixture, role, 5, &command), may ? STATUS_OK : STATUS_DENIED,
                "%s as role %d", meta_command_name(cases[i].type), (int)role);
        }
    }
    env_sim_destroy(fixture.world);
}

Test(command, an_actor_needs_its_format)
{
    struct meta_command command = meta_fixture_topic(1, "orders", 8), decoded;
    struct command_scratch scratch;
    uint8_t bytes[META_COMMAND_BYTES_MAX];
    struct writer out = writer_make(bytes, sizeof(bytes));
    const char *why = "";

    cr_expect_eq(command_fit(FORMAT_CONSOLE - 1, &command, &scratch, &why), STATUS_OK);
    command.actor = BYTES_LITERAL("AK");
    cr_expect_eq(command_fit(FORMAT_CONSOLE - 1, &command, &scratch, &why), STATUS_VERSION);
    cr_expect_not_null(strstr(why, "upgrade finalize"));
    cr_expect_eq(command_fit(FORMAT_CONSOLE, &command, &scratch, &why), STATUS_OK);
    meta_command_encode(&out, &command);
    struct reader in = { writer_slice(&out) };
    cr_assert_eq(meta_command_decode(&in, &decoded), STATUS_OK);
    cr_expect(bytes_equal_text(decoded.actor, "AK"));
    cr_expect(bytes_equal_text(decoded.row.topic.name, "orders"));
}
