/* How many nodes: what flags say, what is refused, and that a cluster keeps its shape. */
#include <criterion/criterion.h>

#include "base/env_uv/env_uv.h"
#include "base/text.h"
#include "tools/admin/tests/args_fixture.h"
#include "tools/dev/dev_count.h"

static const struct admin_flag flags[] = {
    ADMIN_FLAG(BOOL, "replicated", "", ""),
    ADMIN_FLAG(BOOL, "elastic", "", ""),
    ADMIN_FLAG(NUMBER, "meta", "N", ""),
    ADMIN_FLAG(NUMBER, "storage", "N", ""),
    ADMIN_FLAG(NUMBER, "compute", "N", ""),
    { 0 },
};

static struct admin admin;

static void parse(struct admin_args *args, const char *const *words)
{
    int count = 0;

    while (words[count] != NULL)
        count++;
    args_from(args, flags, NULL, count, (const char *const *)words);
}

static int counts_of(const char *const *words, struct dev_count *out)
{
    struct admin_args args;

    parse(&args, words);
    return dev_count_parse(&admin, &args, out);
}

Test(dev_count, flags)
{
    static const char *const none[] = { NULL };
    static const char *const replicated[] = { "--replicated", "--compute", "1", NULL };
    static const char *const refused[][3] = { { "--storage", "0", NULL }, { "--meta", "2", NULL },
        { "--compute", "17", NULL }, { "--compute", "15", NULL } };
    struct dev_count count = { { 0 } };

    cr_assert_eq(counts_of(none, &count), ADMIN_DONE);
    cr_assert_eq(count.roles[META_ROLE_META], 1);
    cr_assert_eq(count.roles[META_ROLE_STORAGE], 1);
    cr_assert_eq(count.roles[META_ROLE_COMPUTE], 1);
    cr_assert_eq(counts_of(replicated, &count), ADMIN_DONE);
    cr_assert_eq(count.roles[META_ROLE_STORAGE], 3);
    cr_assert_eq(count.roles[META_ROLE_COMPUTE], 1, "a number goes before --replicated");
    for (size_t i = 0; i < ARRAY_COUNT(refused); i++)
        cr_expect_eq(counts_of(refused[i], &count), ADMIN_USAGE, "%s", refused[i][0]);
}

/* Goal: three storage nodes carry three copies; a cluster that is there is resumed by flags that
 * agree with it or say nothing, and by no others. */
Test(dev_count, shape_is_kept)
{
    static const char *const none[] = { NULL };
    static const char *const same[] = { "--storage", "3", NULL };
    static const char *const other[] = { "--compute", "2", NULL };
    static const char *const replicated[] = { "--replicated", NULL };
    struct dev_cluster cluster = { .dir = "/d" };
    struct dev_count count = { { 0 } };
    struct admin_args args;
    uint8_t replicas, quorum;
    const struct env_uv_options options = { .log_level = LOG_ERROR };

    cr_assert_eq(env_uv_create(&options, &admin.env), STATUS_OK);
    admin.mem = admin.env->mem;
    cr_assert_eq(counts_of(same, &count), ADMIN_DONE);
    dev_count_make(&admin, &count, &cluster);
    cr_assert_eq(cluster.node_count, 5);
    dev_count_replicas(&cluster, &replicas, &quorum);
    cr_assert_eq(replicas, 3);
    cr_assert_eq(quorum, 2);
    parse(&args, none);
    cr_assert_eq(dev_count_compare(&admin, &args, &cluster), ADMIN_DONE);
    parse(&args, same);
    cr_assert_eq(dev_count_compare(&admin, &args, &cluster), ADMIN_DONE);
    parse(&args, other);
    cr_assert_eq(dev_count_compare(&admin, &args, &cluster), ADMIN_CONFLICT);
    parse(&args, replicated);
    cr_assert_eq(
        dev_count_compare(&admin, &args, &cluster), ADMIN_CONFLICT, "one voter is not three");
    cluster.node_count = 0;
    cr_assert_eq(dev_count_parse(&admin, &args, &count), ADMIN_DONE);
    dev_count_make(&admin, &count, &cluster);
    (void)dev_node_add(&admin, &cluster, META_ROLE_COMPUTE);
    cr_assert_eq(dev_count_compare(&admin, &args, &cluster), ADMIN_DONE, "one was added since");
    cluster.node_count = 0;
    count = (struct dev_count){ { 0, 1, 1, 1 } };
    dev_count_make(&admin, &count, &cluster);
    dev_count_replicas(&cluster, &replicas, &quorum);
    cr_assert_eq(replicas, 1);
    cr_assert_eq(quorum, 1);
    env_uv_destroy(admin.env);
}
