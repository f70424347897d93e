/* Goal: what the leader decides about a tenant's command before it proposes it. Method: a node in
 * the simulated backend, and commands that arrive together. */
#include "base/text.h"
#include "meta/node/metadata_node_private.h"
#include "meta/tests/meta_desk.h"

static struct meta_fixture fixture;

static void on_open(UNUSED void *context, enum status status, const char *reason)
{
    cr_assert_eq(status, STATUS_OK, "%s", reason);
}

/* The cluster has the last format before FORMAT_TENANTS, and two instances. */
static void begin(void)
{
    meta_fixture_init(&fixture, 1);
    fixture.env = env_sim_node_start(fixture.node);
    fixture.voter = metadata_node_create(&(struct metadata_node_options){ .env = fixture.env,
        .config = &fixture.config,
        .cluster = fixture.cluster,
        .first_format = FORMAT_TENANTS - 1,
        .on_open = on_open,
        .context = &fixture });
    cr_assert_eq(command(&fixture, meta_fixture_instance("shop", 1)), STATUS_OK);
    cr_assert_eq(command(&fixture, meta_fixture_instance("other", 1)), STATUS_OK);
}

static void end(void)
{
    meta_fixture_deinit(&fixture);
}

TestSuite(tenant_commands, .init = begin, .fini = end);

static struct meta_command group(enum meta_command_type type, const char *actor, uint32_t tps)
{
    struct meta_command wanted = meta_fixture_group(1, "reports");

    wanted.type = type;
    wanted.actor = bytes_from_text(actor);
    wanted.row.group.max_receive_tps = tps;
    return wanted;
}

Test(tenant_commands, caps_are_safe_before_the_upgrade_is_finalized)
{
    cr_assert_eq(command(&fixture, group(META_GROUP_CREATE, "@operator", 100)), STATUS_OK);
    cr_expect_eq(command(&fixture, group(META_GROUP_UPDATE, "boss", 0)), STATUS_DENIED);
    cr_expect_eq(command(&fixture, group(META_GROUP_UPDATE, "boss", 101)), STATUS_DENIED);
    cr_expect_eq(command(&fixture, group(META_GROUP_DELETE, "boss", 0)), STATUS_DENIED);
    cr_expect_not_null(strstr(answer.text, "finalized"), "%s", answer.text);
    cr_assert_eq(command(&fixture, group(META_GROUP_UPDATE, "boss", 50)), STATUS_OK);
    cr_expect_eq(first_row().group.cap_ceiling, 0);
    cr_expect_eq(command(&fixture, group(META_GROUP_UPDATE, "boss", 0)), STATUS_DENIED);
    cr_expect_eq(fixture.voter->denied_count, 0, "no certificate is at fault");
    cr_expect_eq(command(&fixture, group(META_GROUP_UPDATE, "@operator", 0)), STATUS_OK);
    cr_expect_eq(command(&fixture, group(META_GROUP_DELETE, "boss", 0)), STATUS_OK);
}

Test(tenant_commands, a_stale_row_does_not_follow_a_new_cap_into_the_log)
{
    struct call cap = { .meta.command = group(META_GROUP_UPDATE, "@operator", 100) };
    struct call stale = { .meta.command = group(META_GROUP_UPDATE, "boss", 0) };

    cr_assert_eq(command(&fixture, group(META_GROUP_CREATE, "boss", 0)), STATUS_OK);
    call_begin(&fixture, &cap, META_COMMAND);
    call_begin(&fixture, &stale, META_COMMAND);
    cr_expect_eq(call_wait(&fixture, &cap), STATUS_OK);
    cr_expect_eq(call_wait(&fixture, &stale), STATUS_DENIED);
}

Test(tenant_commands, a_greedy_instance_gets_a_share_of_the_commands_in_progress)
{
    static struct call calls[1000];
    static char names[ARRAY_COUNT(calls)][16];
    struct call *quiet = &calls[ARRAY_COUNT(calls) - 1];
    uint32_t most_count = 0;

    for (unsigned i = 0; i < ARRAY_COUNT(calls); i++) {
        (void)text_format(names[i], sizeof(names[i]), "group-%u", i);
        calls[i].meta.command = meta_fixture_group(&calls[i] == quiet ? 2 : 1, names[i]);
        call_begin(&fixture, &calls[i], META_COMMAND);
    }
    while (!quiet->is_done && env_sim_step(fixture.world))
        most_count = u32_max(most_count, fixture.voter->commands.request_count);
    cr_expect_eq(quiet->meta.status, STATUS_OK);
    cr_expect_eq(most_count, 512 + 1, "half of the tenants' half, and the quiet one's");
    for (unsigned i = 0; i < ARRAY_COUNT(calls); i++)
        cr_expect_eq(call_wait(&fixture, &calls[i]), STATUS_OK, "a refused command is retried");
    cr_expect_gt(fixture.voter->commands.over_share_count, 0);
    cr_expect_eq(fixture.voter->commands.tenants.total, 0);
}
