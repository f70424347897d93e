/* When the cluster's format rises. Method: a store and a lease by hand, in virtual time. */
#include "meta/state/tests/fsm_fixture.h"
#include "meta/tests/meta_fixture.h"
#include "meta/upgrade.h"

#define STEADY_NS 3000000000ull

static struct fsm_fixture fixture;
static struct lease lease;
static struct upgrade upgrade;
static struct fsm_heard heard;
static struct meta_command command;
static const char *why;

static void apply(struct meta_command wanted)
{
    cr_assert_eq(fsm_fixture_apply(&fixture, &wanted, &heard), STATUS_OK, "%s", heard.text);
}

static void start(uint8_t number, enum meta_role role, const char *name, uint32_t format)
{
    struct meta_command wanted = meta_fixture_node(META_NODE_REGISTER, role, number, 0);

    wanted.row.node.name = bytes_from_text(name);
    wanted.row.node.format = format;
    apply(wanted);
    lease_set(&lease, &heard.rows[0].node, env_now_ns(fixture.env));
}

static void begin(uint32_t format, bool is_auto)
{
    fsm_fixture_init(&fixture);
    fsm_fixture_raise(&fixture, format);
    lease_init(&lease, fixture.env->mem);
    upgrade = (struct upgrade){ .env = fixture.env,
        .store = fixture.store,
        .lease = &lease,
        .steady_ns = STEADY_NS,
        .is_auto = is_auto };
    upgrade_start(&upgrade);
    start(1, META_ROLE_STORAGE, "storage-1", FORMAT_LAST);
    start(2, META_ROLE_COMPUTE, "compute-1", FORMAT_LAST);
}

static void end(void)
{
    lease_deinit(&lease);
    fsm_fixture_deinit(&fixture);
}

/* True: the leader would raise it by itself by now. */
static bool rest(void)
{
    (void)upgrade_look(&upgrade, &command);
    env_sim_run_until(fixture.world, env_sim_now_ns(fixture.world) + STEADY_NS + STEADY_NS / 10);
    return upgrade_look(&upgrade, &command);
}

static enum status finalize(void)
{
    static struct command_scratch scratch;

    command = (struct meta_command){ .type = META_CLUSTER_FINALIZE,
        .row = { .table = META_TABLE_CLUSTER } };
    return upgrade_prepare(&upgrade, &command, &scratch, &why);
}

Test(upgrade, by_itself_it_rises_to_8_and_no_further)
{
    begin(6, false);
    cr_assert(!upgrade_look(&upgrade, &command));
    cr_assert(rest());
    cr_assert_eq(command.type, META_CLUSTER_RAISE);
    apply(command);
    cr_assert_eq(store_format(fixture.store), 8);
    cr_assert(!rest());
    cr_assert_eq(finalize(), STATUS_OK);
    apply(command);
    cr_assert_eq(store_format(fixture.store), FORMAT_LAST);
    cr_assert_eq(finalize(), STATUS_OK);
    apply(command);
    cr_assert_str_eq(heard.text, "unchanged");
    end();
}

Test(upgrade, with_auto_the_leader_finalizes)
{
    begin(8, true);
    cr_assert(rest());
    cr_assert_eq(command.type, META_CLUSTER_FINALIZE);
    cr_assert_eq(command.row.cluster.format, FORMAT_LAST);
    cr_assert_null(upgrade_check("auto"));
    cr_assert_not_null(upgrade_check("yes"));
    end();
}

Test(upgrade, finalize_names_who_is_older_or_away)
{
    begin(8, false);
    start(3, META_ROLE_STORAGE, "storage-2", 8);
    (void)rest();
    cr_assert_eq(finalize(), STATUS_CONFLICT);
    cr_assert_not_null(strstr(why, "storage-2 does not read format"), "%s", why);
    start(3, META_ROLE_STORAGE, "storage-2", FORMAT_LAST);
    cr_assert_eq(finalize(), STATUS_AGAIN);
    lease_find(&lease, meta_fixture_uuid(1))->state = META_NODE_LOST;
    cr_assert_eq(finalize(), STATUS_CONFLICT);
    cr_assert_not_null(strstr(why, "storage-1 is away"), "%s", why);
    lease_find(&lease, meta_fixture_uuid(1))->state = META_NODE_REMOVED;
    lease_find(&lease, meta_fixture_uuid(2))->state = META_NODE_LOST;
    cr_assert_eq(finalize(), STATUS_CONFLICT);
    cr_assert_not_null(strstr(why, "compute-1 is away"), "%s", why);
    start(4, META_ROLE_COMPUTE, "compute-2", FORMAT_LAST);
    (void)rest();
    cr_assert_eq(finalize(), STATUS_OK);

    upgrade_stop(&upgrade);
    cr_assert_eq(finalize(), STATUS_NOT_LEADER);
    upgrade_start(&upgrade); /* a new leader has not missed anybody yet */
    cr_assert_eq(finalize(), STATUS_AGAIN);
    start(4, META_ROLE_COMPUTE, "compute-2", FORMAT_LAST + 1); /* now the leader is older */
    cr_assert_eq(finalize(), STATUS_CONFLICT);
    cr_assert_not_null(strstr(why, "the metadata leader does not read"), "%s", why);
    end();
}
