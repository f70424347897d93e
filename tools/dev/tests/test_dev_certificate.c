/* Goal: certificates of a dev cluster are made again when they need to be, and then alone. Method:
 * a folder in /tmp and a wall clock that is moved; files are copied, mixed up and cut. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "net/tls_certificate.h"
#include "tools/admin/admin_file.h"
#include "tools/dev/dev_certificate.h"

#define DAY_MS 86400000

static struct admin admin;
static struct dev_cluster cluster;
static char dir[] = "/tmp/tidectl-XXXXXX";
static struct env_ops ops;
static const struct env_ops *real;
static int64_t ahead_days;

static uint64_t wall_ms(struct env *env)
{
    return (uint64_t)((int64_t)real->wall_ms(env) + ahead_days * DAY_MS);
}

static void setup(void)
{
    const struct env_uv_options options = { .log_level = LOG_ERROR };

    cr_assert_eq(env_uv_create(&options, &admin.env), STATUS_OK);
    admin.mem = admin.env->mem;
    real = admin.env->ops;
    ops = *real;
    ops.wall_ms = wall_ms;
    admin.env->ops = &ops;
    cr_assert_not_null(mkdtemp(dir));
    (void)text_copy(cluster.dir, sizeof(cluster.dir), bytes_from_text(dir));
    (void)dev_node_add(&admin, &cluster, META_ROLE_META);
    (void)dev_node_add(&admin, &cluster, META_ROLE_COMPUTE);
    dev_cluster_place(&cluster);
    cr_assert_eq(dev_certificate_make(&admin, &cluster, true), ADMIN_DONE);
}

static void teardown(void)
{
    char command[64];

    (void)snprintf(command, sizeof(command), "rm -rf %s", dir);
    cr_assert_eq(system(command), 0);
    admin.env->ops = real;
    env_uv_destroy(admin.env); /* asserts that no memory is left */
}

TestSuite(dev_certificate, .init = setup, .fini = teardown);

#define ALL 5u /* the operator's, and node and public of meta-1 and compute-1 */

static uint64_t ends_ms(const char *name)
{
    struct tls_certificate certificate;
    char path[DEV_PATH_BYTES], *text;
    size_t text_bytes;

    dev_path(&cluster, path, sizeof(path), "%s", name);
    cr_assert_eq(admin_file_load(&admin, path, &text, &text_bytes), STATUS_OK, "%s", path);
    cr_assert_eq(tls_certificate_read(bytes_make(text, text_bytes), &certificate), STATUS_OK);
    mem_free(admin.mem, text);
    return certificate.ends_ms;
}

Test(dev_certificate, renewed_at_two_thirds_for_years)
{
    static const struct {
        int64_t day;
        unsigned renewed;
    } looks[] = { { 0, 0 }, { 19, 0 }, { 20, ALL }, { 30, 0 }, { 45, ALL }, { 400, ALL },
        { 2440, ALL }, { 5000, ALL } };

    for (unsigned i = 0; i < ARRAY_COUNT(looks); i++) {
        ahead_days = looks[i].day;
        cr_assert_eq(dev_certificate_renew(&admin, &cluster), looks[i].renewed, "look %u", i);
        cr_assert_gt(ends_ms("operator/node.pem"), wall_ms(admin.env) + 10ull * DAY_MS);
        cr_assert_gt(ends_ms("compute-1/tls/public.pem"), wall_ms(admin.env) + 10ull * DAY_MS);
        cr_assert_gt(ends_ms("ca.pem"), wall_ms(admin.env) + 1000ull * DAY_MS);
        cr_assert_eq(ends_ms("meta-1/tls/ca.pem"), ends_ms("ca.pem"));
    }
}

/* Made while the clock was a year ahead: not valid today. */
Test(dev_certificate, after_a_wrong_clock)
{
    ahead_days = 400;
    cr_assert_eq(dev_certificate_renew(&admin, &cluster), ALL);
    ahead_days = 0;
    cr_assert_eq(dev_certificate_renew(&admin, &cluster), ALL);
    cr_assert_eq(dev_certificate_renew(&admin, &cluster), 0);
    cr_assert_lt(ends_ms("operator/node.pem"), wall_ms(admin.env) + 31ull * DAY_MS);
}

static void copy(const char *from, const char *to)
{
    char command[256];

    (void)snprintf(command, sizeof(command), "cp %s/%s %s/%s", dir, from, dir, to);
    cr_assert_eq(system(command), 0);
}

/* A new mtime makes nothing young, and an old one nothing old; a mixed pair is made again. */
Test(dev_certificate, files_do_not_tell_their_age)
{
    char command[256];

    (void)snprintf(command, sizeof(command), "find %s -type f -exec touch -d 2001-01-01 {} +", dir);
    cr_assert_eq(system(command), 0);
    cr_assert_eq(dev_certificate_renew(&admin, &cluster), 0);
    copy("operator/node.key", "meta-1/tls/node.key");
    cr_assert_eq(dev_certificate_renew(&admin, &cluster), 1);
    copy("ca.key", "compute-1/tls/public.pem"); /* not a certificate */
    cr_assert_eq(dev_certificate_renew(&admin, &cluster), 1);
    copy("operator/node.pem", "meta-1/tls/ca.pem");
    cr_assert_eq(dev_certificate_renew(&admin, &cluster), 0); /* the node's own was good */
    cr_assert_eq(ends_ms("meta-1/tls/ca.pem"), ends_ms("ca.pem"));
    ahead_days = 25;
    (void)snprintf(command, sizeof(command), "find %s -type f -exec touch {} +", dir);
    cr_assert_eq(system(command), 0);
    cr_assert_eq(dev_certificate_renew(&admin, &cluster), ALL);
}

/* The first add makes a certificate and ends before the supervisor hears of it. The second draws
 * another uuid for the same name: a node with two identities would be refused by its peers. */
Test(dev_certificate, an_interrupted_add_keeps_its_identity)
{
    char first[DEV_ORDER_BYTES], second[DEV_ORDER_BYTES];
    struct dev_node *node = dev_node_add(&admin, &cluster, META_ROLE_COMPUTE);
    const struct uuid certified = node->uuid;

    cr_assert_eq(dev_certificate_join(&admin, &cluster, node, first), ADMIN_DONE);
    cluster.node_count--;
    node = dev_node_add(&admin, &cluster, META_ROLE_COMPUTE);
    cr_assert_not(uuid_equal(node->uuid, certified));
    cr_assert_eq(dev_certificate_join(&admin, &cluster, node, second), ADMIN_DONE);
    cr_expect(uuid_equal(node->uuid, certified));
    cr_expect_str_eq(second, first);
}
