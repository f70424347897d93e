/* Goal: a cluster is `local` until it is told a region of the leader's list, keeps what it was
 * told, and writes none of it below format 7. Method: commands over rpc, and a power cut. */
#include "base/text.h"
#include "meta/state/command.h"
#include "meta/tests/meta_desk.h"

static struct meta_command region(const char *name)
{
    return (struct meta_command){ .type = META_CLUSTER_REGION,
        .row = { .table = META_TABLE_CLUSTER, .cluster = { .region = bytes_from_text(name) } } };
}

Test(fsm_cluster_region, one_of_the_list)
{
    static const char *const unknown[] = { "", "cn", "cn-hangzhou-1", "Local",
        "local,cn-hangzhou" };
    struct meta_fixture fixture;

    meta_fixture_init(&fixture, 1);
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    cr_assert_eq(command(&fixture, region("local")), STATUS_OK);
    cr_assert_str_eq(answer.text, "unchanged");
    for (size_t i = 0; i < ARRAY_COUNT(unknown); i++) {
        cr_assert_eq(command(&fixture, region(unknown[i])), STATUS_INVALID, "%s", unknown[i]);
        cr_assert_not_null(strstr(answer.text, fixture.config.regions), "%s", answer.text);
    }
    cr_assert_eq(command(&fixture, region("us-east-1")), STATUS_OK);
    meta_fixture_crash(&fixture);
    (void)text_copy(fixture.config.regions, sizeof(fixture.config.regions),
        BYTES_LITERAL("us-east-1 , ,attic"));
    cr_assert(meta_fixture_start(&fixture), "%s", fixture.reason);
    cr_assert_eq(command(&fixture, region("us-east-1")), STATUS_OK);
    cr_assert_str_eq(answer.text, "unchanged");
    cr_assert_eq(command(&fixture, region("")), STATUS_INVALID);
    cr_assert_eq(command(&fixture, region("cn-hangzhou")), STATUS_INVALID);
    cr_assert_eq(command(&fixture, region("attic")), STATUS_OK);
    struct meta_row row = first_row();
    cr_assert(bytes_equal_text(row.cluster.region, "attic"));
    cr_assert_eq(row.cluster.format, FORMAT_LAST);
    meta_fixture_deinit(&fixture);
}

Test(fsm_cluster_region, not_before_its_format)
{
    struct meta_command commands[] = { region("cn-hangzhou"),
        { .type = META_INSTANCE_DELETE, .row = { .table = META_TABLE_INSTANCE } } };
    struct command_scratch scratch;
    const char *why;

    for (size_t i = 0; i < ARRAY_COUNT(commands); i++) {
        cr_assert_eq(command_fit(6, &commands[i], &scratch, &why), STATUS_VERSION);
        cr_assert_eq(command_fit(7, &commands[i], &scratch, &why), STATUS_OK);
    }
}
